//! `oncelog group audit`: says for each range of a group's input whether it was processed exactly once.

use clap::Args;

use oncelog_clock::Clock;
use oncelog_engine::history::READER_CLIENT_ID;
use oncelog_lineage::marks::Matching;
use oncelog_lineage::verdicts::{Report, Row};
use oncelog_lineage::{Asker, Failure, Question, Reader};
use oncelog_tools::progress::ProgressLine;

use super::broker::{BrokerArgs, block_on};
use super::names::GroupName;
use super::table::{escape, json, table};
use super::values;

const MEMORY_BYTES: usize = 96 << 20;

const AFTER_HELP: &str = "\
Exit codes:
  0  each range is `once`, `waiting` or `before its start`
  1  input was `skipped`, processed `again`, or has `no result`
  2  the audit could not be made
  3  input is `unverified` or `not on record`";

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Audit {
    #[command(flatten)]
    name: GroupName,
    /// Count only what happened since a time such as 2026-12-24T18:00:00Z, or since an age such as 24h
    #[arg(long, alias = "from", value_name = "TIME", value_parser = values::time_or_age)]
    since: Option<i64>,
    /// Count only what happened until this time or age
    #[arg(long, value_name = "TIME", value_parser = values::time_or_age)]
    until: Option<i64>,
    /// Declare that each input has one result with the same `trace` id, `key`, or JSON field such as order.id, and check that
    #[arg(long = "match", value_name = "trace|key|FIELD")]
    declared: Option<Matching>,
}

impl Audit {
    /// Returns the output and the exit code.
    pub(crate) fn run(&self, broker: &BrokerArgs, as_json: bool) -> Result<(String, u8), String> {
        let question = Question {
            group: self.name.to_string(),
            since_unix_ms: self.since,
            until_unix_ms: self.until,
            declared: self.declared.clone(),
        };
        if self.since.zip(self.until).is_some_and(|(since, until)| since > until) {
            return Err("--since is later than --until".to_owned());
        }
        let report =
            ask(broker, "auditing", async |reader, asker| oncelog_lineage::audit(reader, &question, asker).await)?;
        Ok((if as_json { json(&report)? } else { text(&report) }, report.exit_code))
    }
}

/// Runs an audit or a trace, and shows its progress.
pub(super) fn ask<T>(
    broker: &BrokerArgs,
    doing: &str,
    work: impl AsyncFnOnce(&mut Reader, &Asker<'_>) -> Result<T, Failure>,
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
    // Whoever may read the history through the Kafka port gets its entries whole.
    let asker = Asker { sees: &|_, _| true, progress: &progress };
    let answer = block_on(Box::pin(async {
        let cluster = broker.connect_as(READER_CLIENT_ID, broker.timeout).await?;
        work(&mut Reader::new(cluster, MEMORY_BYTES), &asker).await.map_err(|failure| failure.to_string())
    }));
    display.erase();
    answer?
}

fn text(report: &Report) -> String {
    let cells = |row: &Row| {
        let Row { first_offset: first, last_offset: last, .. } = row;
        let word = row.verdict.word();
        vec![
            format!("{}-{}", escape(row.topic.as_deref().unwrap_or_default()), row.partition),
            if first == last { first.to_string() } else { format!("{first}-{last}") },
            row.why.as_ref().map_or_else(|| word.to_owned(), |why| format!("{word}: {}", escape(why))),
        ]
    };
    let sentences = report.gaps.iter().chain(&report.summary).map(|sentence| escape(sentence) + "\n");
    table(&report.ranges.iter().map(cells).collect::<Vec<_>>()) + &sentences.collect::<String>()
}
