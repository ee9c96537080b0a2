//! `oncelog group audit`: counts a group's inputs and results, and lists the ids that do not balance.

use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::ops::ControlFlow;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use oncelog_clock::Clock;
use oncelog_config::{ConfigFlags, SchemaRegistry};
use oncelog_engine::history::READER_CLIENT_ID;
use oncelog_lineage::audit::{
    self, AuditFinding, AuditQuestion, AuditReport, AuditRule, ExpectedResults, FindingVerdict, IdMatch, RepairCounts,
    RepairScope, within_ms,
};
use oncelog_lineage::{LineageCaller, LineageError, LineageReader, LineageSpaceLimits};
use oncelog_payload::{FieldCondition, RegistryClient};
use oncelog_tools::progress::ProgressLine;

use super::broker::{BrokerArgs, block_on};
use super::consume::output::{Registered, SCHEMA_CACHE_BYTES};
use super::names::GroupName;
use super::stored_rules::StoredRuleArgs;
use super::table::{escape, json, table, warn, word};
use super::values;

const MEMORY_BYTES: usize = 96 << 20;

const AFTER_HELP: &str = "\
Exit codes:
  0  the rule holds, or with --offsets-only, no offset was skipped or repeated
  1  results are missing or extra, or offsets were skipped or repeated
  2  the audit could not be made
  3  something is unverified, or there is no rule

Without the flags of a rule, the group's stored rules are used.

With --missing, 0 means that each missing input is printed or has a copy waiting, and 3 that some may be left.";

#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
#[command(next_help_heading = "Rule")]
pub(crate) struct RuleArgs {
    /// What an input and its result have in common: key, trace, header:NAME, or a field such as order.id. Write A=B if the
    /// input has it in A and the result in B
    #[arg(long = "match", value_name = "ID")]
    matching: Option<IdMatch>,
    /// The topics in which a result may be (default: the one topic that the group writes and does not read)
    #[arg(long, value_name = "TOPIC,…", value_delimiter = ',', value_parser = NonEmptyStringValueParser::new())]
    results: Vec<String>,
    /// The input topics (default: those in which the group has offsets, and which it does not write)
    #[arg(long, value_name = "TOPIC,…", value_delimiter = ',', value_parser = NonEmptyStringValueParser::new())]
    inputs: Vec<String>,
    /// Only inputs with this field must have a result; may be repeated
    #[arg(long = "where", value_name = "FIELD=VALUE", requires = "matching")]
    conditions: Vec<FieldCondition>,
    /// Only records with this field count as results; may be repeated
    #[arg(long = "results-where", value_name = "FIELD=VALUE", requires = "matching")]
    result_conditions: Vec<FieldCondition>,
    /// How many results each input has: one (the default), some (one or more), or at-most-one
    #[arg(long, value_name = "COUNT", requires = "matching")]
    expect: Option<ExpectedResults>,
    /// How long a result may follow its offset, such as 10s (default: 1m for results outside transactions, else 0)
    #[arg(long, value_name = "DURATION", requires = "matching", value_parser = within_ms)]
    within: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(after_help = AFTER_HELP)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
pub(crate) struct Audit {
    #[command(flatten)]
    name: GroupName,
    /// Count only what happened since a time such as 2026-12-24T18:00:00Z, or since an age such as 24h
    #[arg(long, alias = "from", value_name = "TIME", value_parser = values::time_or_age)]
    since: Option<i64>,
    /// Count only what was written until this time or age
    #[arg(long, value_name = "TIME", value_parser = values::time_or_age)]
    until: Option<i64>,
    /// Check no rule, but only that no reset and no deletion has skipped or repeated input, as for an aggregation
    #[arg(long, conflicts_with_all = ["matching", "results"])]
    offsets_only: bool,
    /// Print only the inputs whose results are missing, as copies for `oncelog produce TOPIC --json`; --missing=TOPIC
    /// chooses among several input topics
    #[arg(long, value_name = "TOPIC", conflicts_with = "offsets_only", num_args = 0..=1, require_equals = true)]
    missing: Option<Option<String>>,
    /// With --missing, print the copies although other groups read the topic, and will get them too
    #[arg(long, requires = "missing")]
    allow_other_groups: bool,
    /// Take the results from a shell command that prints the id of each on a line, such as a query of a database
    #[arg(long, value_name = "COMMAND", requires = "matching", conflicts_with_all = ["results", "result_conditions"])]
    results_command: Option<String>,
    /// Decode Avro and Protobuf with this registry (default: console.schema_registry)
    #[arg(long, value_name = "URL")]
    schema_registry: Option<String>,
    #[command(flatten)]
    rule: RuleArgs,
    #[command(flatten)]
    stored: StoredRuleArgs,
}

impl RuleArgs {
    pub(super) fn rule(&self) -> AuditRule {
        let Self { matching, results, inputs, conditions, result_conditions, expect, within } = self.clone();
        AuditRule {
            matching,
            inputs,
            results,
            conditions,
            result_conditions,
            expect: expect.unwrap_or_default(),
            within_ms: within,
        }
    }
}

impl Audit {
    /// Returns the output and the exit code.
    pub(crate) fn run(&self, broker: &BrokerArgs, as_json: bool, flags: ConfigFlags) -> Result<(String, u8), String> {
        if self.since.zip(self.until).is_some_and(|(since, until)| since > until) {
            return Err("--since is later than --until".to_owned());
        }
        let command = self.results_command.as_deref().unwrap_or_default();
        let list = |each: &mut dyn FnMut(&[u8]) -> Result<(), LineageError>| list_results(command, each);
        let question = AuditQuestion {
            listed_results: self.results_command.as_ref().map(|_| &list as _),
            since_unix_ms: self.since,
            until_unix_ms: self.until,
            is_offsets_only: self.offsets_only,
            ..AuditQuestion::new(&self.name, self.rule.rule())
        };
        if let Some(output) = self.stored.change(broker, &question, as_json)? {
            return Ok((output, 0));
        }
        let registry = find_registry(self.schema_registry.as_deref(), flags)?;
        if self.missing.is_some() {
            return Ok((String::new(), self.print_missing(broker, registry.as_ref(), &question)?));
        }
        let reports = ask(broker, registry.as_ref(), "auditing", async |reader, caller| {
            let mut reports = Vec::new();
            for stored in question.stored_rules(reader, self.stored.name.as_deref()).await? {
                let mut report = audit::audit(reader, &question.by_stored(&stored)?, caller).await?;
                let status = stored.status.map_or("not checked yet".to_owned(), |status| status.to_string());
                report.summary.push(format!("The broker's own check of the stored rule {:?}: {status}.", stored.name));
                reports.push(report);
            }
            if reports.is_empty() {
                reports.push(audit::audit(reader, &question, caller).await?);
            }
            Ok(reports)
        })?;
        let mut output = String::new();
        for report in &reports {
            output += &if as_json { json(report)? } else { text(report) };
            if report.rule.is_none() && !self.offsets_only && !as_json {
                output += &advice(report);
            }
        }
        let code = [1, 3].into_iter().find(|code| reports.iter().any(|report| report.exit_code == *code));
        Ok((output, code.unwrap_or(0)))
    }

    fn print_missing(
        &self,
        broker: &BrokerArgs,
        registry: Option<&SchemaRegistry>,
        question: &AuditQuestion<'_>,
    ) -> Result<u8, String> {
        let mut out = BufWriter::new(io::stdout().lock());
        let mut written = Ok(());
        let mut print = |line: &[u8]| {
            written = out.write_all(line);
            if written.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        let topic = self.missing.as_ref().and_then(Option::as_deref);
        let scope = RepairScope { topic, allows_other_groups: self.allow_other_groups };
        let (report, RepairCounts { printed, waiting, ambiguous, other_topics }) =
            ask(broker, registry, "auditing", async |reader, caller| {
                let question = &match &question.stored_rules(reader, self.stored.name.as_deref()).await?[..] {
                    [] => question.clone(),
                    [stored] => question.by_stored(stored)?,
                    [..] => {
                        return Err(LineageError::Unanswerable("the group has several rules: give --rule".to_owned()));
                    }
                };
                audit::missing_inputs(reader, question, caller, scope, &mut print).await
            })?;
        written.and_then(|()| out.flush()).map_err(|error| format!("cannot write to standard output: {error}"))?;
        warn(&format!("missing inputs that are printed: {printed}"));
        report.summary.first().filter(|_| report.since_unix_ms.is_some()).into_iter().for_each(|window| warn(window));
        if printed > 0 && !other_topics.is_empty() {
            warn(&format!("the group also writes {other_topics:?}, where a copy may get a second result"));
        }
        if waiting > 0 {
            warn(&format!("left out, because their copies are waiting: {waiting}"));
        }
        if ambiguous > 0 {
            warn(&format!(
                "left out, because an id repeats or shares its record, so a copy could repeat a result: {ambiguous}"
            ));
        }
        let is_sure = report.doubts.is_empty()
            && !report.totals.keys().any(|it| matches!(it, FindingVerdict::Unverified | FindingVerdict::Skipped));
        if !is_sure {
            warn("more may be missing: the audit without --missing lists what is deleted or unverified");
        }
        Ok(if is_sure && ambiguous == 0 { 0 } else { 3 })
    }
}

/// Its standard error is the user's, so that a failure explains itself.
fn list_results(command: &str, each: &mut dyn FnMut(&[u8]) -> Result<(), LineageError>) -> Result<(), LineageError> {
    let failed =
        |why: &dyn std::fmt::Display| LineageError::Unanswerable(format!("--results-command has failed: {why}"));
    let mut child =
        Command::new("sh").args(["-c", command]).stdout(Stdio::piped()).spawn().map_err(|error| failed(&error))?;
    let lines = child.stdout.take().into_iter().flat_map(|out| BufReader::new(out).lines());
    let listed = (1..).zip(lines).try_for_each(|(number, line)| {
        let line = line.map_err(|error| failed(&format!("line {number}: {error}")))?;
        match line.trim_start_matches('\u{feff}').trim() {
            "" => Ok(()),
            id => each(id.as_bytes()),
        }
    });
    let status = child.wait().map_err(|error| failed(&error))?;
    listed.and(if status.success() { Ok(()) } else { Err(failed(&status)) })
}

pub(super) fn find_registry(named: Option<&str>, flags: ConfigFlags) -> Result<Option<SchemaRegistry>, String> {
    Ok(match Registered::find(named, flags).map_err(|error| error.to_string())? {
        Registered::At(registry) => Some(registry),
        // Records that need it are then unverified, and the report says so.
        Registered::Absent | Registered::Unknown(_) | Registered::Unwanted => None,
    })
}

pub(super) fn lineage_reader(
    cluster: oncelog_client::ClusterClient,
    registry: Option<&SchemaRegistry>,
) -> Result<LineageReader, String> {
    let registry =
        registry.map(|settings| RegistryClient::new(settings, SCHEMA_CACHE_BYTES).map(Arc::new)).transpose()?;
    let limits =
        LineageSpaceLimits { memory_bytes: MEMORY_BYTES, spill_dir: std::env::temp_dir(), spill_bytes: u64::MAX };
    Ok(LineageReader::new(cluster, registry.as_ref(), limits))
}

/// Runs an audit or a trace, and shows its progress.
pub(super) fn ask<T>(
    broker: &BrokerArgs,
    registry: Option<&SchemaRegistry>,
    doing: &str,
    work: impl AsyncFnOnce(&mut LineageReader, &LineageCaller<'_>) -> Result<T, LineageError>,
) -> Result<T, String> {
    const QUIET_MS: i64 = 1_000;
    let clock = Clock::system();
    let began_ms = clock.mono_ms();
    let display = ProgressLine::new(clock.clone());
    let progress = |done, total| {
        if clock.mono_ms() - began_ms >= QUIET_MS {
            display.share(doing, done, total, &format!("{total} records"));
        }
    };
    let waits = |time: Duration| {
        display.erase();
        warn(&format!("waiting {} s for results that may follow their offsets (--within)", time.as_secs()));
    };
    // Whoever may read the history through the Kafka port gets its entries whole.
    let caller = LineageCaller { progress: &progress, waits: &waits, ..LineageCaller::QUIET };
    let answer = block_on(Box::pin(async {
        let mut reader = lineage_reader(broker.connect_as(READER_CLIENT_ID, broker.timeout).await?, registry)?;
        work(&mut reader, &caller).await.map_err(|failure| match failure {
            LineageError::Spill(_) => format!("{failure}; TMPDIR names their folder"),
            LineageError::History(_) | LineageError::Client(_) | LineageError::Unanswerable(_) => failure.to_string(),
        })
    }));
    display.erase();
    answer?
}

pub(super) fn finding_cells(AuditFinding { verdict, id, inputs, results, why, .. }: &AuditFinding) -> Vec<String> {
    let is_about_results = *verdict == FindingVerdict::Extra && !results.is_empty() || inputs.is_empty();
    let places = if is_about_results { results } else { inputs }.join(",");
    [&*word(verdict), id.as_deref().unwrap_or("-"), if places.is_empty() { "-" } else { &places }, why]
        .map(escape)
        .into()
}

fn text(report: &AuditReport) -> String {
    let rule = report.rule.as_ref().map(|rule| format!("Rule: {rule}"));
    let sentences = rule.iter().chain(&report.doubts).chain(&report.summary).map(|sentence| escape(sentence) + "\n");
    table(&report.findings.iter().map(finding_cells).collect::<Vec<_>>()) + &sentences.collect::<String>()
}

fn advice(report: &AuditReport) -> String {
    let rules = report.suggestions.iter().map(|rule| format!("  {}  # {}\n", escape(&rule.command), rule.fit));
    let how = if report.suggestions.is_empty() {
        "No rule was checked, and none fits the latest records. State one with --match and --results.\n"
    } else {
        "No rule was checked. If the service promises what fits its latest records, check that with:\n"
    };
    format!("{how}{}If a check of the offsets is all that you want, give --offsets-only.\n", rules.collect::<String>())
}
