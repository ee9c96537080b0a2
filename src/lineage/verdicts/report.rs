//! The result of an audit, as the command and the console show it.

use serde::Serialize;

use oncelog_engine::Offset;

use super::Audit;
use super::reasons::Verdict;

#[derive(Debug, Clone, Serialize)]
pub struct Report {
    pub group: String,
    /// 1 if input was lost or repeated, 3 if that is not known, and else 0.
    pub exit_code: u8,
    pub ranges: Vec<Row>,
    /// Why the history may lack some of the audited time.
    pub gaps: Vec<String>,
    pub transactions: u64,
    /// The committed inputs that were read.
    pub records: u64,
    pub records_without_result: u64,
    pub summary: Vec<String>,
}

#[derive(Debug, Clone, Serialize)]
pub struct Row {
    /// `None` if the user may not see it.
    pub topic: Option<String>,
    pub partition: i32,
    pub first_offset: Offset,
    pub last_offset: Offset,
    pub verdict: Verdict,
    pub why: Option<String>,
    /// `None` if they were not counted.
    pub records: Option<u64>,
    /// The number of the transaction that `why` names.
    pub transaction: Option<i64>,
}

impl Audit {
    /// `gaps` are those that only the caller knows of.
    pub fn report(mut self, mut gaps: Vec<String>) -> Report {
        self.settle_all();
        let declared = self.scope.declared.as_ref();
        let mut lanes: Vec<_> = self.lanes.into_values().collect();
        lanes.sort_by(|one, other| one.source.topic.cmp(&other.source.topic));
        let has_lost_topic = lanes.iter().any(|lane| lane.is_lost);
        let mut ranges = Vec::new();
        for mut lane in lanes {
            lane.settle_gone(self.scope.is_whole);
            ranges.extend(lane.ledger.0.iter().filter(|segment| segment.counts).map(|segment| Row {
                topic: Some(lane.source.topic.clone()),
                partition: lane.source.partition,
                first_offset: segment.offsets.start,
                last_offset: segment.offsets.end - 1,
                verdict: segment.reason.verdict(),
                why: segment.reason.explain(declared),
                records: segment.records,
                transaction: segment.reason.transaction(),
            }));
        }
        gaps.extend(self.gaps.iter().map(|(number, gap)| {
            format!("Transactions may be missing at number {number}, because {}.", gap.explanation())
        }));
        let worst = ranges.iter().map(|row| row.verdict).chain(gaps.first().map(|_| Verdict::NotOnRecord)).max();
        let mut report = Report {
            group: self.scope.group.clone(),
            exit_code: worst.map_or(0, Verdict::exit_code),
            ranges,
            gaps,
            transactions: self.totals.commits,
            records: self.totals.inputs,
            records_without_result: self.totals.inputs_without_result,
            summary: Vec::new(),
        };
        report.summary = report.sentences(declared.map(ToString::to_string), has_lost_topic);
        report
    }
}

impl Report {
    fn sentences(&self, mark: Option<String>, has_lost_topic: bool) -> Vec<String> {
        let mut all = vec![format!(
            "{} committed {}.",
            counted(self.transactions, "transaction"),
            counted(self.records, "input")
        )];
        for (verdict, predicate) in [
            (Verdict::NoResult, "No result"),
            (Verdict::Skipped, "Skipped"),
            (Verdict::Again, "Processed again"),
            (Verdict::Unverified, "Unverified"),
            (Verdict::NotOnRecord, "Not on record"),
        ] {
            let rows = || self.ranges.iter().filter(|row| row.verdict == verdict);
            let offsets = |row: &Row| (row.last_offset - row.first_offset + 1).unsigned_abs();
            let count: u64 = rows().map(|row| row.records.unwrap_or_else(|| offsets(row))).sum();
            let amount = match counted(count, "record") {
                _ if verdict == Verdict::Unverified && has_lost_topic => "an unknown number of records".to_owned(),
                exact if rows().all(|row| row.records.is_some()) => exact,
                most => format!("up to {most}"),
            };
            all.extend((count > 0).then(|| format!("{predicate}: {amount}.")));
        }
        let lacking = self.records_without_result;
        all.extend(match mark {
            Some(mark) if self.exit_code == 0 => Some(format!("Each input has one result with its {mark}.")),
            Some(_) => None,
            None if lacking > 0 && lacking < self.records / 2 => Some(format!(
                "\"once\" speaks of offsets: {lacking} of the inputs had no result with their trace id or key. If each must \
                 have one, --match lists them."
            )),
            None => Some("\"once\" speaks of offsets. With --match, each input must also have a result.".to_owned()),
        });
        all
    }
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
