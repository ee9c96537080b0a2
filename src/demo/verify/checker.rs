//! Compares the transactions that a broker acknowledged with the records that it still has.

use std::fmt;

use serde::{Deserialize, Serialize};

use oncelog_engine::{SortedMap, SortedSet};

/// Each transaction writes one record to each of this many partitions.
pub(super) const PARTS: usize = 3;
/// The maximum number of problems that are listed individually.
const MAX_PROBLEMS: usize = 20;
/// Limits the gaps kept per series and partition, because a large log may have lost every other record.
const MAX_GAPS: usize = 10_000;

/// The value of a record, which identifies its transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TxnTag {
    pub(super) series: String,
    /// The transaction's number in its series.
    pub(super) n: u64,
    /// The offset of the series' previous record in this partition, or -1 for the first. It shows whether retention
    /// explains a missing record.
    pub(super) before: i64,
    /// Whether its transaction is to be aborted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) aborted: bool,
}

/// The transactions of one producer, numbered from 1. Each starts after the previous commit was acknowledged, so at
/// most one is committed without an acknowledgment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Series {
    pub(super) writer: usize,
    /// The number of acknowledged commits.
    pub(super) answered: u64,
    /// The offsets of the last acknowledged transaction's records, or -1 before the first.
    pub(super) at: [i64; PARTS],
    /// Whether a later producer has taken the transactional id, so that no transaction of this series is open.
    #[serde(skip)]
    pub(super) finished: bool,
}

impl Series {
    pub(super) const fn new(writer: usize) -> Self {
        Self { writer, answered: 0, at: [-1; PARTS], finished: false }
    }

    /// Returns whether retention has deleted all acknowledged records of a finished series.
    pub(super) fn is_gone(&self, starts: &[i64; PARTS]) -> bool {
        self.finished && self.answered > 0 && self.at.iter().zip(starts).all(|(at, start)| at < start)
    }
}

/// An inclusive range of transaction numbers.
type TxnRange = (u64, u64);

/// The transactions of one series that were found in one partition.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Coverage {
    /// The number that was read last; 0 before the first.
    last: u64,
    /// Retention may have deleted the transactions up to this number.
    expired: u64,
    missing: Vec<TxnRange>,
}

impl Coverage {
    /// Adds a record. Returns false if it is a duplicate.
    fn add(&mut self, n: u64, before: i64, start: i64) -> bool {
        if n <= self.last {
            return false;
        }
        if before >= 0 && before < start {
            self.expired = n.saturating_sub(1);
        } else if n > self.last.saturating_add(1) {
            self.miss(n.saturating_sub(1), start);
        }
        self.last = n;
        true
    }

    /// Marks the transactions after the last record, up to `to`, as missing.
    fn miss(&mut self, to: u64, start: i64) {
        // If retention has moved the log start and nothing was read yet, only `to` is known to be missing.
        let from = if self.last > 0 || start == 0 { self.last.saturating_add(1) } else { to };
        if self.last == 0 {
            self.expired = from.saturating_sub(1);
        }
        if self.missing.len() < MAX_GAPS {
            self.missing.push((from, to));
        }
    }

    /// Accounts for the transactions up to `top` that should have followed the last record.
    fn end(&mut self, top: u64, at: i64, start: i64) {
        if self.last >= top {
            return;
        }
        if self.last == 0 && start > 0 && at < start {
            self.expired = top;
        } else {
            self.miss(top, start);
        }
    }

    fn misses(&self, n: u64) -> bool {
        let next = self.missing.partition_point(|(from, _)| *from <= n);
        next.checked_sub(1).and_then(|index| self.missing.get(index)).is_some_and(|(_, to)| n <= *to)
    }
}

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Findings {
    pub(super) answered: u64,
    /// Acknowledged transactions that retention has deleted, at least in part.
    pub(super) expired: u64,
    /// Acknowledged transactions that are in no partition.
    pub(super) lost: u64,
    /// Transactions that are in only some of their partitions.
    pub(super) torn: u64,
    /// Duplicate records.
    pub(super) twice: u64,
    /// Records of aborted transactions that a `read_committed` reader was given.
    pub(super) aborted: u64,
    /// A description of each problem.
    pub(super) problems: Vec<String>,
}

impl Findings {
    pub(super) const fn are_good(&self) -> bool {
        self.lost == 0 && self.torn == 0 && self.twice == 0 && self.aborted == 0
    }

    fn report(&mut self, what: String) {
        if self.problems.len() < MAX_PROBLEMS {
            self.problems.push(what);
        } else if self.problems.len() == MAX_PROBLEMS {
            self.problems.push("… and more".to_owned());
        }
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let none = |count: u64| if count == 0 { "none".to_owned() } else { count.to_string() };
        let lost = none(self.lost);
        let twice = none(self.twice);
        let torn = none(self.torn);
        write!(f, "{} transactions acknowledged, {lost} lost, {twice} twice, {torn} torn", self.answered)?;
        if self.aborted > 0 {
            write!(f, ", {} visible although aborted", self.aborted)?;
        }
        if self.expired > 0 {
            write!(f, "; {} of them are older than what the topic keeps", self.expired)?;
        }
        Ok(())
    }
}

/// Checks the records of all partitions. Each partition must be added in order, from its start to its end.
pub(super) struct Checker {
    series: SortedMap<String, (Series, [Coverage; PARTS])>,
    findings: Findings,
}

impl Checker {
    /// `known` must be a snapshot from before the end offsets were requested.
    pub(super) fn new(known: SortedMap<String, Series>) -> Self {
        let series = known.into_iter().map(|(name, series)| (name, (series, <[Coverage; PARTS]>::default()))).collect();
        Self { series, findings: Findings::default() }
    }

    /// Adds a record of partition `part`, whose log start offset is `start`. Unknown series are ignored.
    pub(super) fn add(&mut self, part: usize, start: i64, offset: i64, tag: &TxnTag) {
        let Some((_, coverages)) = self.series.get_mut(&tag.series) else { return };
        let Some(coverage) = coverages.get_mut(part) else { return };
        let what = format!("{}/{}", tag.series, tag.n);
        if tag.aborted {
            self.findings.aborted = self.findings.aborted.saturating_add(1);
            self.findings.report(format!("{what} is shown at offset {offset} of partition {part}, and was aborted"));
        } else if !coverage.add(tag.n, tag.before, start) {
            self.findings.twice = self.findings.twice.saturating_add(1);
            self.findings.report(format!("{what} is duplicated at offset {offset} of partition {part}"));
        }
    }

    /// Returns the result, after all partitions were read up to `ends`.
    pub(super) fn finish(mut self, starts: &[i64; PARTS], ends: &[i64; PARTS]) -> Findings {
        let shorter = |series: &Series| series.at.iter().zip(ends).any(|(at, end)| at >= end);
        if self.series.values().any(|(series, _)| shorter(series)) {
            let why = "the log ends before records that were acknowledged: the topic was recreated, or the data \
                       directory is an older copy. If that was intended, remove the file of this command (--state)";
            self.findings.report(why.to_owned());
        }
        for (name, (series, coverages)) in std::mem::take(&mut self.series) {
            self.check_series(&name, &series, coverages, starts);
        }
        self.findings
    }

    fn check_series(&mut self, name: &str, series: &Series, mut coverages: [Coverage; PARTS], starts: &[i64; PARTS]) {
        let read = coverages.iter().map(|coverage| coverage.last).max().unwrap_or(0);
        // Partitions are read at different times, so a running series is checked only up to its last acknowledgment.
        let top = if series.finished { read.max(series.answered) } else { series.answered };
        for ((coverage, at), start) in coverages.iter_mut().zip(series.at).zip(starts) {
            coverage.end(top, at, *start);
        }
        let findings = &mut self.findings;
        findings.answered = findings.answered.saturating_add(series.answered);
        for (from, to) in ranges(&coverages, series.answered, top) {
            let count = to.saturating_sub(from).saturating_add(1);
            let missing = coverages.iter().filter(|coverage| coverage.misses(from)).count();
            let expired =
                coverages.iter().filter(|coverage| from <= coverage.expired && !coverage.misses(from)).count();
            let which = if from == to { format!("{name}/{from}") } else { format!("{name}/{from} to {to}") };
            if missing > 0 && missing.saturating_add(expired) < PARTS {
                findings.torn = findings.torn.saturating_add(count);
                findings.report(format!("{which}: torn, {missing} of {PARTS} partitions do not have it"));
            } else if missing > 0 && from <= series.answered {
                findings.lost = findings.lost.saturating_add(count);
                findings.report(format!("{which}: lost, the commit was acknowledged"));
            } else if expired > 0 && from <= series.answered {
                findings.expired = findings.expired.saturating_add(count);
            }
        }
    }
}

/// Splits the numbers up to `top` into ranges whose transactions all have the same status.
fn ranges(coverages: &[Coverage], answered: u64, top: u64) -> Vec<TxnRange> {
    let mut cuts = SortedSet::from([1, answered.saturating_add(1), top.saturating_add(1)]);
    for coverage in coverages {
        cuts.insert(coverage.expired.saturating_add(1));
        cuts.extend(coverage.missing.iter().flat_map(|(from, to)| [*from, to.saturating_add(1)]));
    }
    let cuts: Vec<u64> = cuts.into_iter().filter(|cut| *cut <= top.saturating_add(1)).collect();
    cuts.iter().zip(cuts.iter().skip(1)).map(|(from, next)| (*from, next.saturating_sub(1))).collect()
}

#[cfg(test)]
mod tests;
