//! The result of an audit, as the command and the console show it.

use serde::Serialize;

use oncelog_engine::SortedMap;

use super::balance::{Balance, IdCounts, Tally};
use super::counting::CountedSides;
use super::partitions::{AuditSide, AuditedPartition};
use super::rule::{ExpectedResults, IdMatch};
use super::{FindingVerdict, GroupAudit};
use crate::{LineageError, counted, instant};

/// Further findings and doubts are only counted.
const LISTED_FINDINGS: usize = 1_000;
const LISTED_DOUBTS: usize = 10;

#[derive(Debug, Clone, Default, Serialize)]
pub struct AuditReport {
    pub group: String,
    /// 1 if there is a finding, 3 if something is unverified or there is no rule, and else 0.
    pub exit_code: u8,
    /// The flags of the rule that was checked, with its topics.
    pub rule: Option<String>,
    /// Where the window begins, unless that is the beginning of the logs.
    pub since_unix_ms: Option<i64>,
    /// The inputs and the results within the window.
    pub passed: u64,
    pub waiting: u64,
    pub results: u64,
    /// The sums of the findings' counts, also of those that are not listed.
    pub totals: SortedMap<FindingVerdict, u64>,
    pub findings: Vec<AuditFinding>,
    /// What else is unverified, in sentences.
    pub doubts: Vec<String>,
    pub summary: Vec<String>,
    pub suggestions: Vec<SuggestedRule>,
}

/// An id whose counts do not balance, or a range of offsets.
#[derive(Debug, Clone, Serialize)]
pub struct AuditFinding {
    pub verdict: FindingVerdict,
    pub id: Option<String>,
    /// How many results are missing or extra, or how many offsets it is about.
    pub count: u64,
    /// The latest records with this id, as `TOPIC:PARTITION:OFFSET`, or the first offset of the range.
    pub inputs: Vec<String>,
    pub results: Vec<String>,
    pub why: String,
    /// The number of the last transaction that `why` names.
    pub transaction: Option<i64>,
}

#[derive(Debug, Clone, Serialize)]
pub struct SuggestedRule {
    pub command: String,
    pub flags: Vec<(&'static str, String)>,
    /// How well it fits the sample.
    pub fit: String,
}

impl Balance {
    /// Returns the verdict with its count.
    pub(super) fn verdict(self) -> Option<(FindingVerdict, u64)> {
        match self {
            Self::Even => None,
            Self::Missing(count) => Some((FindingVerdict::Missing, count)),
            Self::Extra(count) => Some((FindingVerdict::Extra, count)),
            Self::BeforeStart | Self::MaybeMissing | Self::MaybeExtra | Self::MaybeExempt => {
                Some((FindingVerdict::Unverified, 1))
            }
        }
    }
}

impl CountedSides {
    pub(super) fn finding(&self, counts: &IdCounts, balance: Balance) -> Option<AuditFinding> {
        let (verdict, count) = balance.verdict()?;
        let caveat = match balance {
            Balance::Even | Balance::Missing(_) | Balance::Extra(_) => "",
            Balance::BeforeStart => "; the service may have been meant to start later, which --since says",
            Balance::MaybeMissing => "; a result may be among the records that are gone or unread",
            Balance::MaybeExtra => "; an input may be among the records that are gone or unread",
            Balance::MaybeExempt => {
                "; either one is a duplicate, or --results-where must leave out those of other inputs"
            }
        };
        let copy = if counts.waiting_copies > 0 { "; a copy is waiting" } else { "" };
        let why = format!("{}{caveat}{copy}", describe(counts));
        let places = |all: &[Tally]| all.iter().filter_map(|tally| Some(self.place(tally)?.to_string())).collect();
        let (inputs, results) = (places(&counts.input_places), places(&counts.result_places));
        let id = Some(str::from_utf8(&counts.id).map_or_else(|_| counts.id.escape_ascii().to_string(), str::to_owned));
        Some(AuditFinding { verdict, id, count, inputs, results, why, transaction: None })
    }

    /// Adds the findings to the totals, and lists those with the lowest offsets.
    fn list(&mut self, report: &mut AuditReport) -> Result<(), LineageError> {
        let mut listed = Vec::new();
        let mut worst = None;
        self.each_id(&mut |counts, balance| {
            let Some((verdict, count)) = balance.verdict() else { return Ok(()) };
            *report.totals.entry(verdict).or_default() += count;
            let rank = (verdict, counts.input_places.last().or(counts.result_places.last()).copied());
            if worst.is_none_or(|worst| rank < worst) {
                listed.push((rank, counts.clone(), balance));
            }
            if listed.len() == 2 * LISTED_FINDINGS {
                listed.sort_by_key(|(rank, ..)| *rank);
                worst = listed.drain(LISTED_FINDINGS..).next().map(|(rank, ..)| rank);
            }
            Ok(())
        })?;
        listed.sort_by_key(|(rank, ..)| *rank);
        let findings =
            listed.iter().take(LISTED_FINDINGS).filter_map(|(_, counts, balance)| self.finding(counts, *balance));
        report.findings.extend(findings);
        Ok(())
    }
}

pub(super) fn describe(counts: &IdCounts) -> String {
    let results = counted(counts.results.all, "result");
    match (counts.inputs.all, counts.inputs.all - counts.passed) {
        (0, _) => format!("{results} and no committed input"),
        (inputs, 0) => format!("{} and {results}", counted(inputs, "input")),
        (inputs, others) => {
            format!("{}, {others} of them waiting or outside --where, and {results}", counted(inputs, "input"))
        }
    }
}

impl GroupAudit<'_> {
    pub(super) async fn report_counts(
        &mut self,
        matching: &IdMatch,
        sides: &mut CountedSides,
    ) -> Result<AuditReport, LineageError> {
        let totals = &sides.totals;
        let mut report = AuditReport {
            rule: Some(self.visible_rule().to_string()),
            since_unix_ms: sides.window.since_ms.filter(|ms| *ms < i64::MAX),
            passed: totals.passed,
            waiting: totals.waiting,
            results: totals.results,
            doubts: self.doubts(matching, sides),
            ..self.report_offsets(&sides.partitions).await?
        };
        let since = report.since_unix_ms.map(|ms| format!(" since {}", instant(ms))).unwrap_or_default();
        let reason = sides.window.shortened_by.as_ref().filter(|_| !since.is_empty());
        let reason = reason.map(|topic| format!(", because {topic} has lost earlier records")).unwrap_or_default();
        let until = self.question.until_unix_ms.map(|ms| format!(" until {}", instant(ms))).unwrap_or_default();
        report.summary.push(format!(
            "Counted {}, {} waiting, and {}{until}{since}{reason}.",
            counted(totals.passed, "passed input"),
            totals.waiting,
            counted(totals.results, "result")
        ));
        if totals.repeating_ids > 0 && self.rule.expect != ExpectedResults::Some {
            let ids = counted(totals.repeating_ids, "id");
            report.summary.push(format!(
                "Several inputs share {ids}, so only counts were checked: a loss and a duplicate of one id cancel."
            ));
        }
        if sides.has_imbalance() && !sides.totals.pairs_nothing() {
            sides.list(&mut report)?;
        }
        report.conclude(true);
        if report.exit_code == 0 && report.passed + report.results > 0 {
            let results = match self.rule.expect {
                ExpectedResults::One => "one result",
                ExpectedResults::Some => "a result",
                ExpectedResults::AtMostOne => "at most one result",
            };
            let which = if self.rule.conditions.is_empty() { "" } else { " that meets --where" };
            let but = if self.question.accepted.note.is_empty() { "" } else { ", except where that is accepted" };
            report.summary.push(format!("Each passed input{which} has {results}, and each result has its input{but}."));
        }
        let note = Some(&self.question.accepted.note).filter(|note| !note.is_empty());
        report.summary.extend(note.map(|note| format!("Accepted findings are left out. The last note is {note:?}.")));
        Ok(report)
    }

    fn doubts(&self, matching: &IdMatch, sides: &CountedSides) -> Vec<String> {
        let CountedSides { totals, window, .. } = sides;
        let source =
            |one: &AuditedPartition| if one.side == AuditSide::Inputs { &matching.input } else { &matching.result };
        let mut all: Vec<String> =
            sides.partitions.iter().filter_map(|one| one.doubt(source(one), totals.exceeding_ids > 0)).collect();
        if all.len() > LISTED_DOUBTS {
            let more = all.split_off(LISTED_DOUBTS).len();
            all.push(format!("So it is for {}.", counted(more as u64, "more partition")));
        }
        let gone =
            window.shortened_by.as_ref().map(|topic| format!("Records of {topic} are deleted or compacted away"));
        all.extend(match (gone, totals.passed) {
            (Some(gone), 0) => Some(format!("{gone}, and no passed input is known to be newer.")),
            (Some(gone), _) => {
                self.question.since_unix_ms.map(|_| format!("{gone} that may belong to the audited time."))
            }
            (None, 0) if totals.waiting > 0 => Some("Input is waiting, and the group has passed none.".to_owned()),
            (None, 0) if totals.results > 0 && !self.is_listed() => {
                Some("There are results, but no passed input fits the rule and the time.".to_owned())
            }
            (None, _) => None,
        });
        if totals.pairs_nothing() {
            all.push(format!("No result has the id of any input, so the rule with `{matching}` does not fit."));
        }
        let counts_repeats = totals.repeating_ids > 0 && self.rule.expect == ExpectedResults::One;
        if self.is_listed() && window.are_inputs_cut && counts_repeats {
            all.push("Ids repeat, so the results of deleted input may stand in for missing ones.".to_owned());
        }
        // Streams and Quix name so the topics through which a service passes records to itself.
        let mut read = self.committed.keys().map(|part| &*part.topic).filter(|name| !name.contains("repartition"));
        let is_left_out =
            |name: &&str| self.question.rule.inputs.is_empty() && self.rule.inputs.iter().all(|it| it != name);
        all.extend(
            read.find(is_left_out)
                .map(|name| format!("The group reads and writes {name}, which is left out: give --inputs.")),
        );
        all
    }

    /// Begins a report with what the offsets show.
    pub(super) async fn report_offsets(
        &mut self,
        partitions: &[AuditedPartition],
    ) -> Result<AuditReport, LineageError> {
        let mut report = AuditReport { group: self.question.group.clone(), ..AuditReport::default() };
        for input in partitions.iter().filter(|one| one.side == AuditSide::Inputs && one.unread.is_none()) {
            for finding in self.moved_offsets(input).await?.into_iter().chain(self.deleted_unread(input)) {
                *report.totals.entry(finding.verdict).or_default() += finding.count;
                report.findings.extend(Some(finding).filter(|_| report.findings.len() < LISTED_FINDINGS));
            }
        }
        Ok(report)
    }
}

impl AuditReport {
    /// `is_enough` says whether what was checked is what the user wants.
    pub(super) fn conclude(&mut self, is_enough: bool) {
        self.findings.sort_by_key(|finding| finding.verdict);
        self.exit_code = match self.totals.keys().next() {
            Some(
                FindingVerdict::Missing | FindingVerdict::Extra | FindingVerdict::Skipped | FindingVerdict::Repeated,
            ) => 1,
            None if is_enough && self.doubts.is_empty() => 0,
            Some(FindingVerdict::Unverified) | None => 3,
        };
        for (verdict, count) in &self.totals {
            self.summary.push(match verdict {
                FindingVerdict::Missing => format!("Missing: {}.", counted(*count, "result")),
                FindingVerdict::Extra => format!("Extra: {}.", counted(*count, "result")),
                FindingVerdict::Skipped => format!("Skipped: {}.", counted(*count, "offset")),
                FindingVerdict::Repeated => format!("Repeated: {}.", counted(*count, "offset")),
                FindingVerdict::Unverified => format!("Unverified ids or offsets: {count}."),
            });
        }
        if self.findings.iter().map(|finding| finding.count).sum::<u64>() < self.totals.values().sum() {
            self.summary.push(format!("Only the first {} findings are listed.", self.findings.len()));
        }
    }
}
