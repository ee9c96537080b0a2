//! `oncelog trace`: prints a record's way through all services.

use clap::Args;

use oncelog_config::ConfigFlags;
use oncelog_engine::RecordLocation;
use oncelog_lineage::trace::{self, HopOutcome, RecordTrace, TraceHop, TraceRule, TracedRecord};

use super::audit::{RuleArgs, ask, find_registry};
use super::broker::BrokerArgs;
use super::table::{escape, instant, json, warn, word};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub(crate) struct Trace {
    /// The record, such as orders:0:41, or with --key only its topic
    #[arg(value_name = "TOPIC[:PARTITION:OFFSET]")]
    record: String,
    /// Follow the topic's committed records with this key, at most the latest ten
    #[arg(long, allow_hyphen_values = true)]
    key: Option<String>,
    /// Go from a result back to its origin
    #[arg(long)]
    back: bool,
    /// Print JSON
    #[arg(long, short = 'J')]
    json: bool,
    /// Apply the rule only to this group (default: to every group)
    #[arg(long, value_name = "GROUP", requires = "matching")]
    group: Option<String>,
    /// Decode Avro and Protobuf with this registry (default: console.schema_registry)
    #[arg(long, value_name = "URL")]
    schema_registry: Option<String>,
    #[command(flatten)]
    rule: RuleArgs,
    #[command(flatten)]
    broker: BrokerArgs,
}

impl Trace {
    pub(crate) fn run(&self, flags: ConfigFlags) -> Result<String, String> {
        let named = match (&self.key, self.record.contains(':')) {
            (None, true) => Some(self.record.parse::<RecordLocation>()?),
            (Some(_), false) => None,
            (None, false) | (Some(_), true) => {
                return Err("name the record either as TOPIC:PARTITION:OFFSET, or as TOPIC --key KEY".to_owned());
            }
        };
        let rule = TraceRule { group: self.group.clone(), rule: self.rule.rule() };
        let registry = find_registry(self.schema_registry.as_deref(), flags)?;
        let (ways, count) = ask(&self.broker, registry.as_ref(), "searching", async |reader, caller| {
            let (places, count) = match &self.key {
                Some(key) => trace::find(reader, &self.record, key, caller).await?,
                None => (Vec::from_iter(named), 1),
            };
            let mut ways = Vec::new();
            for place in &places {
                let way = if self.back {
                    trace::back(reader, place, &rule, caller).await
                } else {
                    trace::forward(reader, place, &rule, caller).await
                };
                ways.push(way?);
            }
            Ok((ways, count))
        })?;
        if count == 0 {
            return Err(format!("no committed record of {:?} has this key", self.record));
        } else if count > ways.len() as u64 {
            warn(&format!("{count} records have this key, and these are the latest {}", ways.len()));
        }
        if rule.rule.matching.is_none() && ways.iter().any(|way| has_passed(&way.record)) {
            warn(
                "to learn which results are a record's own, or that one is missing, give a rule such as --match order_id",
            );
        }
        if self.json { json(&ways) } else { Ok(ways.iter().map(text).collect::<Vec<_>>().join("\n")) }
    }
}

fn has_passed(record: &TracedRecord) -> bool {
    record.hops.iter().any(|hop| hop.outcome == HopOutcome::Passed || hop.records.iter().any(has_passed))
}

fn text(RecordTrace { record, notes }: &RecordTrace) -> String {
    let mut lines = Vec::new();
    add_stop(record, "", &mut lines);
    lines.iter().chain(notes).map(|line| escape(line) + "\n").collect()
}

fn add_stop(
    TracedRecord { topic, partition, offset, key, hops, end, .. }: &TracedRecord,
    indent: &str,
    lines: &mut Vec<String>,
) {
    let key = key.as_ref().map(|key| format!("  key {key}")).unwrap_or_default();
    lines.push(format!("{indent}{topic}:{partition}:{offset}{key}"));
    for hop in hops {
        lines.push(format!("{indent}  {}", describe(hop)));
        let inner = format!("{indent}    ");
        hop.records.iter().for_each(|stop| add_stop(stop, &inner, lines));
        lines.extend((hop.more > 0).then(|| format!("{inner}and {} more, which are not followed", hop.more)));
    }
    lines.extend(end.iter().map(|why| format!("{indent}  {why}")));
}

fn describe(hop: &TraceHop) -> String {
    let group = hop.group.as_ref().map(|group| format!("{group}: ")).unwrap_or_default();
    let id = hop.transactional_id.as_deref().unwrap_or_default();
    let transaction =
        hop.transaction.zip(hop.at_unix_ms).map(|(number, ms)| format!(" in {number} ({id}, {})", instant(ms)));
    format!("{group}{}{}: {}", word(hop.outcome), transaction.unwrap_or_default(), hop.why)
}
