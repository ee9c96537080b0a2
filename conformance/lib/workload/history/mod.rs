//! Records writes, acknowledgements and reads, and checks them against the broker's guarantees.
//!
//! This module does no I/O. It detects duplicates, divergence and decreasing offsets immediately. [`History::check`]
//! detects the other anomalies when the clients are paused.

mod anomaly;
mod check;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub use anomaly::{Anomaly, AnomalyKind};
pub use check::Rest;

/// The maximum number of anomalies to print.
pub const PRINTED: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// The processors' input, which holds only non-transactional records.
    In,
    /// The topic that all clients except the feeders write to.
    Out,
}

impl Topic {
    pub fn name(self) -> &'static str {
        match self {
            Self::In => "in",
            Self::Out => "out",
        }
    }

    pub fn of(name: &str) -> Self {
        if name == Self::In.name() { Self::In } else { Self::Out }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Part {
    pub topic: Topic,
    pub number: i32,
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic.name(), self.number)
    }
}

/// A record's unique value: its attempt and its index in that attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Value {
    pub attempt: usize,
    pub n: usize,
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.attempt, self.n)
    }
}

impl Value {
    /// Parses a payload, which is the value followed by a space and padding.
    pub fn of(payload: &str) -> Option<Self> {
        let (attempt, n) = payload.split(' ').next()?.split_once('.')?;
        Some(Self { attempt: attempt.parse().ok()?, n: n.parse().ok()? })
    }
}

/// An isolation level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum View {
    Committed,
    Uncommitted,
}

/// The kind of records that an attempt writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Non-transactional records.
    Plain,
    /// Records of one transaction.
    Transaction,
    /// Records deliberately sent with a stale epoch.
    Fenced,
}

/// The outcome of an attempt, as its client knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KnownOutcome {
    /// Unknown, for example after a lost response. Either all records are visible or none.
    Nothing,
    Committed,
    /// The abort was acknowledged, or no commit was requested.
    Aborted,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ack {
    None,
    /// The record was acknowledged. The offset is `None` if the response had none.
    At(Option<i64>),
}

#[derive(Debug, Clone)]
struct Write {
    part: Part,
    ack: Ack,
    /// The partition and offset of the input record that produced this one.
    source: Option<(i32, i64)>,
}

#[derive(Debug, Clone)]
struct Attempt {
    who: String,
    kind: Kind,
    reported: KnownOutcome,
    writes: Vec<Write>,
    /// An offset of the client's own group, staged with the transaction.
    mark: Option<i64>,
    round: u32,
}

#[derive(Debug, Default)]
pub struct History {
    round: u32,
    attempts: Vec<Attempt>,
    /// The value that readers saw at each offset.
    log: BTreeMap<(Part, i64), Value>,
    places: BTreeMap<Value, (Part, i64)>,
    /// The offsets returned to `read_committed` readers.
    shown: BTreeSet<(Part, i64)>,
    /// The offsets that the long-running consumers received since the last check.
    live: BTreeSet<(View, Part, i64)>,
    /// The highest end offset seen in each view of each partition.
    ends: BTreeMap<(View, Part), i64>,
    /// The highest committed offsets, by group and partition.
    offsets: BTreeMap<(String, i32), i64>,
    /// The visible result of each record that was read.
    results: BTreeMap<(i32, i64), Value>,
    /// Offsets of a client's own group that follow from its visible transactions.
    marks: BTreeMap<String, i64>,
    /// The number of attempts already checked.
    checked: usize,
    processed: BTreeMap<i32, i64>,
    anomalies: Vec<Anomaly>,
}

/// The totals of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Count {
    pub transactions: usize,
    pub committed: usize,
    pub aborted: usize,
    pub records: usize,
}

/// Events from writers.
impl History {
    /// Sets the round that later events belong to.
    pub fn enter_round(&mut self, round: u32) {
        self.round = round;
    }

    /// Starts an attempt and returns its number.
    pub fn begin(&mut self, who: &str, kind: Kind) -> usize {
        let (reported, round) = (KnownOutcome::Nothing, self.round);
        self.attempts.push(Attempt { who: who.to_owned(), kind, reported, writes: Vec::new(), mark: None, round });
        self.attempts.len() - 1
    }

    /// Registers a record before it is sent, and returns its value.
    pub fn write(&mut self, attempt: usize, part: Part, source: Option<(i32, i64)>) -> Value {
        let writes = &mut self.attempts[attempt].writes;
        writes.push(Write { part, ack: Ack::None, source });
        Value { attempt, n: writes.len() - 1 }
    }

    pub fn part_of(&self, value: Value) -> Part {
        self.attempts[value.attempt].writes[value.n].part
    }

    pub fn acknowledged(&mut self, value: Value, offset: Option<i64>) {
        self.attempts[value.attempt].writes[value.n].ack = Ack::At(offset);
    }

    /// Records that the attempt stages this offset for its client's own group.
    pub fn stage(&mut self, attempt: usize, offset: i64) {
        self.attempts[attempt].mark = Some(offset);
    }

    pub fn end(&mut self, attempt: usize, reported: KnownOutcome) {
        self.attempts[attempt].reported = reported;
    }

    pub fn count(&self) -> Count {
        let count = |which: &dyn Fn(&Attempt) -> bool| {
            self.attempts.iter().filter(|attempt| attempt.kind == Kind::Transaction && which(attempt)).count()
        };
        Count {
            transactions: count(&|_| true),
            committed: count(&|attempt| attempt.reported == KnownOutcome::Committed),
            aborted: count(&|attempt| attempt.reported == KnownOutcome::Aborted),
            records: self.log.len(),
        }
    }

    pub fn anomalies(&self) -> &[Anomaly] {
        &self.anomalies
    }
}

/// Events from readers.
impl History {
    /// Records that a long-running consumer received a record.
    pub fn consumed(&mut self, view: View, part: Part, offset: i64, payload: &str) {
        self.live.insert((view, part, offset));
        self.saw(view, part, offset, payload);
    }

    /// Records a complete read of an offset range. Records seen there earlier must still be present.
    pub fn read(&mut self, view: View, part: Part, (from, to): (i64, i64), records: &[(i64, String)]) {
        for (offset, payload) in records {
            self.saw(view, part, *offset, payload);
        }
        let now: BTreeSet<i64> = records.iter().map(|(offset, _)| *offset).collect();
        let range = (part, from)..(part, to);
        let known = self.log.range(range).map(|((_, offset), value)| (*offset, *value));
        let known = known.filter(|(offset, _)| view == View::Uncommitted || self.shown.contains(&(part, *offset)));
        let gone: Vec<_> = known.filter(|(offset, _)| !now.contains(offset)).collect();
        for (offset, value) in gone {
            let place = format!("{value} at {part} {offset} was seen before and is not given to {view:?} any more");
            self.wrong(AnomalyKind::LostWrite, Some(value), place);
        }
    }

    /// Returns the highest end offset seen so far. Later requests must not return less.
    pub fn known_end(&self, view: View, part: Part) -> i64 {
        self.ends.get(&(view, part)).copied().unwrap_or(0)
    }

    /// Records a last stable offset or high watermark. `known` is the highest one seen before the request.
    pub fn ends_at(&mut self, view: View, part: Part, (known, end): (i64, i64)) {
        let highest = self.ends.entry((view, part)).or_default();
        *highest = end.max(*highest);
        if end < known {
            self.wrong(AnomalyKind::WentBack, None, format!("the {view:?} end of {part} was {known} and is {end}"));
        }
    }

    /// Returns the highest committed offset seen so far, or -1.
    pub fn known_committed(&self, group: &str, number: i32) -> i64 {
        self.offsets.get(&(group.to_owned(), number)).copied().unwrap_or(-1)
    }

    /// Records an OffsetFetch result. `known` is the highest one seen before the request.
    pub fn record_committed(&mut self, group: &str, number: i32, known: i64, offset: i64) {
        let highest = self.offsets.entry((group.to_owned(), number)).or_insert(-1);
        *highest = offset.max(*highest);
        if offset < known {
            self.wrong(
                AnomalyKind::WentBack,
                None,
                format!("{group} stood at {known} of in-{number} and is at {offset}"),
            );
        }
    }

    /// Records an anomaly.
    pub fn wrong(&mut self, what: AnomalyKind, value: Option<Value>, detail: String) {
        let about = value.map(|value| format!("; {}", self.describe(value.attempt))).unwrap_or_default();
        self.anomalies.push(Anomaly {
            what,
            round: self.round,
            detail: format!("{detail}{about}"),
            unnamed: Vec::new(),
        });
    }

    fn saw(&mut self, view: View, part: Part, offset: i64, payload: &str) {
        let known = Value::of(payload).filter(|value| {
            let attempt = self.attempts.get(value.attempt);
            attempt.is_some_and(|attempt| attempt.writes.get(value.n).is_some_and(|write| write.part == part))
        });
        let Some(value) = known else {
            let start: String = payload.chars().take(20).collect();
            return self.wrong(
                AnomalyKind::Divergent,
                None,
                format!("{part} {offset} holds {start:?}, sent there by nobody"),
            );
        };
        let there = *self.log.entry((part, offset)).or_insert(value);
        if there != value {
            self.wrong(AnomalyKind::Divergent, Some(value), format!("{part} {offset} was {there} and is {value}"));
        }
        let place = *self.places.entry(value).or_insert((part, offset));
        if place != (part, offset) {
            let about = self.describe(value.attempt);
            let detail = format!("{value} is at {part} {offset} and at {} {}; {about}", place.0, place.1);
            let unnamed = vec![place, (part, offset)];
            self.anomalies.push(Anomaly { what: AnomalyKind::Duplicate, round: self.round, detail, unnamed });
        }
        if view == View::Committed && self.shown.insert((part, offset)) {
            self.showed(value, part, offset);
        }
    }

    /// Handles the first `read_committed` read of a record.
    fn showed(&mut self, value: Value, part: Part, offset: i64) {
        let attempt = &self.attempts[value.attempt];
        let (kind, reported, source) = (attempt.kind, attempt.reported, attempt.writes[value.n].source);
        if kind == Kind::Transaction && (reported == KnownOutcome::Aborted || value.attempt < self.checked) {
            self.wrong(
                AnomalyKind::AbortedRead,
                Some(value),
                format!("{value} is shown as committed at {part} {offset}"),
            );
        }
        let Some(source) = source else { return };
        let result = *self.results.entry(source).or_insert(value);
        if result != value {
            let detail = format!("in-{} {} has two results, {result} and {value}", source.0, source.1);
            self.wrong(AnomalyKind::RecordsWithoutOffsets, Some(value), detail);
        }
    }
}
