//! Compares the transactions that a broker answered with the records that it still has.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

/// Each transaction writes one record to each of so many partitions.
pub(super) const PARTS: usize = 3;
/// Stretches that are told in full.
const TOLD: usize = 20;
/// Gaps that are remembered of one series in one partition; an application of gigabytes may have lost every other record.
const MOST_GAPS: usize = 10_000;

/// What a record says of its transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Note {
    pub(super) series: String,
    /// The transaction's number in its series.
    pub(super) n: u64,
    /// Where the series' transaction before this one is in the same partition; -1 for the first. By this it is known of a
    /// record that is not there whether the log's start has passed it.
    pub(super) before: i64,
    /// Whether its transaction is to be aborted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) aborted: bool,
}

/// Transactions of one producer, numbered from 1 on. The next one begins when the commit of this one was answered, so at most one
/// more was committed than the broker said.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Series {
    pub(super) writer: usize,
    /// How many commits were answered.
    pub(super) answered: u64,
    /// Where the records of the last one are; -1 before the first.
    pub(super) at: [i64; PARTS],
    /// Whether nothing is open any more: a later producer has the same transactional id.
    #[serde(skip)]
    pub(super) settled: bool,
}

impl Series {
    pub(super) const fn new(writer: usize) -> Self {
        Self { writer, answered: 0, at: [-1; PARTS], settled: false }
    }

    /// Whether the log's start has passed all that is known to have been written.
    pub(super) fn is_gone(&self, starts: &[i64; PARTS]) -> bool {
        self.settled && self.answered > 0 && self.at.iter().zip(starts).all(|(at, start)| at < start)
    }
}

/// Numbers from one to another, both included.
type Stretch = (u64, u64);

/// What was read of one series in one partition.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Trace {
    /// The number that was read last; 0 before the first.
    last: u64,
    /// Up to here the log's start may have taken them.
    taken: u64,
    missing: Vec<Stretch>,
}

impl Trace {
    /// Notes a record, and says whether it is the first with its number.
    fn see(&mut self, n: u64, before: i64, start: i64) -> bool {
        if n <= self.last {
            return false;
        }
        if before >= 0 && before < start {
            self.taken = n.saturating_sub(1);
        } else if n > self.last.saturating_add(1) {
            self.miss(n.saturating_sub(1), start);
        }
        self.last = n;
        true
    }

    /// Notes that nothing was read from the last record up to this number.
    fn miss(&mut self, to: u64, start: i64) {
        // Where the log begins later, it is only known of the last one that it should be there.
        let from = if self.last > 0 || start == 0 { self.last.saturating_add(1) } else { to };
        if self.last == 0 {
            self.taken = from.saturating_sub(1);
        }
        if self.missing.len() < MOST_GAPS {
            self.missing.push((from, to));
        }
    }

    /// Notes what should have come behind the last record.
    fn end(&mut self, top: u64, at: i64, start: i64) {
        if self.last >= top {
            return;
        }
        if self.last == 0 && start > 0 && at < start {
            self.taken = top;
        } else {
            self.miss(top, start);
        }
    }

    fn misses(&self, n: u64) -> bool {
        let next = self.missing.partition_point(|(from, _)| *from <= n);
        next.checked_sub(1).and_then(|index| self.missing.get(index)).is_some_and(|(_, to)| n <= *to)
    }
}

/// What became of the transactions.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Findings {
    pub(super) answered: u64,
    /// Answered ones of which the log's start has taken at least a part.
    pub(super) taken: u64,
    /// Answered ones that are in no partition.
    pub(super) lost: u64,
    /// Those that are in some of their partitions only.
    pub(super) torn: u64,
    /// Records that are there again.
    pub(super) twice: u64,
    /// Records of aborted transactions that a `read_committed` reader was given.
    pub(super) aborted: u64,
    /// What is wrong, by name.
    pub(super) told: Vec<String>,
}

impl Findings {
    pub(super) const fn are_good(&self) -> bool {
        self.lost == 0 && self.torn == 0 && self.twice == 0 && self.aborted == 0
    }

    fn tell(&mut self, what: String) {
        if self.told.len() < TOLD {
            self.told.push(what);
        } else if self.told.len() == TOLD {
            self.told.push("… and more".to_owned());
        }
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let none = |count: u64| if count == 0 { "none".to_owned() } else { count.to_string() };
        let (lost, twice, torn) = (none(self.lost), none(self.twice), none(self.torn));
        write!(f, "{} transactions answered, {lost} lost, {twice} twice, {torn} torn", self.answered)?;
        if self.aborted > 0 {
            write!(f, ", {} shown although aborted", self.aborted)?;
        }
        if self.taken > 0 {
            write!(f, "; {} of them are older than what the topic keeps", self.taken)?;
        }
        Ok(())
    }
}

/// Takes the records of all partitions, each from its start to its end, and judges.
pub(super) struct Judge {
    series: BTreeMap<String, (Series, [Trace; PARTS])>,
    findings: Findings,
}

impl Judge {
    /// One that knows these series, as they were before the ends of the partitions were asked for.
    pub(super) fn new(known: BTreeMap<String, Series>) -> Self {
        let series = known.into_iter().map(|(name, own)| (name, (own, <[Trace; PARTS]>::default()))).collect();
        Self { series, findings: Findings::default() }
    }

    /// A record of the partition with this number, whose log now begins at `start`. Series that are not known are somebody else's.
    pub(super) fn see(&mut self, (part, start): (usize, i64), offset: i64, note: &Note) {
        let Some((_, traces)) = self.series.get_mut(&note.series) else { return };
        let Some(trace) = traces.get_mut(part) else { return };
        let what = format!("{}/{}", note.series, note.n);
        if note.aborted {
            self.findings.aborted = self.findings.aborted.saturating_add(1);
            self.findings.tell(format!("{what} is shown at offset {offset} of partition {part}, and was aborted"));
        } else if !trace.see(note.n, note.before, start) {
            self.findings.twice = self.findings.twice.saturating_add(1);
            self.findings.tell(format!("{what} is there again at offset {offset} of partition {part}"));
        }
    }

    /// The verdict, when all partitions were read to these ends.
    pub(super) fn judge(mut self, starts: &[i64; PARTS], ends: &[i64; PARTS]) -> Findings {
        let shorter = |own: &Series| own.at.iter().zip(ends).any(|(at, end)| at >= end);
        if self.series.values().any(|(own, _)| shorter(own)) {
            let why = "the log ends before records that were answered: the topic was deleted and made again, or the data \
                       directory is an older copy. If that was intended, remove the file of this command (--state)";
            self.findings.tell(why.to_owned());
        }
        for (name, (series, traces)) in std::mem::take(&mut self.series) {
            self.weigh(&name, &series, traces, starts);
        }
        self.findings
    }

    fn weigh(&mut self, name: &str, series: &Series, mut traces: [Trace; PARTS], starts: &[i64; PARTS]) {
        let read = traces.iter().map(|trace| trace.last).max().unwrap_or(0);
        // Of a series that goes on, partitions were read at different times.
        let top = if series.settled { read.max(series.answered) } else { series.answered };
        for ((trace, at), start) in traces.iter_mut().zip(series.at).zip(starts) {
            trace.end(top, at, *start);
        }
        let findings = &mut self.findings;
        findings.answered = findings.answered.saturating_add(series.answered);
        for (from, to) in stretches(&traces, series.answered, top) {
            let count = to.saturating_sub(from).saturating_add(1);
            let missing = traces.iter().filter(|trace| trace.misses(from)).count();
            let taken = traces.iter().filter(|trace| from <= trace.taken && !trace.misses(from)).count();
            let which = if from == to { format!("{name}/{from}") } else { format!("{name}/{from} to {to}") };
            if missing > 0 && missing.saturating_add(taken) < PARTS {
                findings.torn = findings.torn.saturating_add(count);
                findings.tell(format!("{which}: torn, {missing} of {PARTS} partitions do not have it"));
            } else if missing > 0 && from <= series.answered {
                findings.lost = findings.lost.saturating_add(count);
                findings.tell(format!("{which}: lost, the commit was answered"));
            } else if taken > 0 && from <= series.answered {
                findings.taken = findings.taken.saturating_add(count);
            }
        }
    }
}

/// The numbers up to `top`, cut wherever something changes.
fn stretches(traces: &[Trace], answered: u64, top: u64) -> Vec<Stretch> {
    let mut cuts = BTreeSet::from([1, answered.saturating_add(1), top.saturating_add(1)]);
    for trace in traces {
        cuts.insert(trace.taken.saturating_add(1));
        cuts.extend(trace.missing.iter().flat_map(|(from, to)| [*from, to.saturating_add(1)]));
    }
    let cuts: Vec<u64> = cuts.into_iter().filter(|cut| *cut <= top.saturating_add(1)).collect();
    cuts.iter().zip(cuts.iter().skip(1)).map(|(from, next)| (*from, next.saturating_sub(1))).collect()
}

#[cfg(test)]
mod tests;
