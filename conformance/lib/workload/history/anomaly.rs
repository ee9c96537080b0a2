//! Violations of the broker's guarantees.

use std::fmt;

use super::{Ack, History, Part};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AnomalyKind {
    /// A record that was acknowledged, committed or read earlier is missing.
    LostWrite,
    /// An aborted or uncommitted record was returned as committed.
    AbortedRead,
    /// A value is stored at two offsets.
    Duplicate,
    /// Only some records of a transaction are visible.
    Torn,
    /// A committed offset, high watermark or last stable offset decreased.
    WentBack,
    /// An offset held two different values, or a record is not at its acknowledged offset.
    Divergent,
    /// A group committed past records whose results are missing.
    OffsetsWithoutRecords,
    /// A result is visible without its offset commit, or an input has two results.
    RecordsWithoutOffsets,
    /// A transaction or last stable offset is stuck while clients are paused, or a client hangs.
    Stuck,
    /// A record was stored with a stale epoch.
    FencedWrite,
    /// A consumer skipped a visible record.
    Missed,
    /// A share group got a record after an acknowledged accept.
    Redelivered,
    /// The broker's history of transactions differs from what `read_committed` consumers got.
    Misrecorded,
    /// The broker exited, failed to start, or returned a fatal error instead of a retriable one.
    Broker,
}

#[derive(Debug, Clone)]
pub struct Anomaly {
    pub what: AnomalyKind,
    /// The round in which it was found.
    pub round: u32,
    pub detail: String,
    /// The copies of a duplicate whose producer is not in `detail` yet. Consumers do not see it.
    pub(super) unnamed: Vec<(Part, i64)>,
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "round {}: {:?}: {}", self.round, self.what, self.detail)
    }
}

impl History {
    /// Returns the places of duplicates that [`name_producer`](Self::name_producer) has not been given.
    pub fn unnamed_copies(&self) -> Vec<(Part, i64)> {
        self.anomalies.iter().flat_map(|anomaly| anomaly.unnamed.clone()).collect()
    }

    /// Adds the producer of a copy to the reports of its duplicate.
    pub fn name_producer(&mut self, part: Part, offset: i64, id: i64, epoch: i16) {
        for anomaly in &mut self.anomalies {
            if anomaly.unnamed.contains(&(part, offset)) {
                anomaly.unnamed.retain(|place| *place != (part, offset));
                anomaly.detail.push_str(&format!("; {part} {offset} is from producer {id} with epoch {epoch}"));
            }
        }
    }

    pub(super) fn describe(&self, number: usize) -> String {
        let Some(attempt) = self.attempts.get(number) else { return format!("no attempt {number}") };
        let mut text = format!(
            "attempt {number} of {} in round {}, {:?}, reported {:?}",
            attempt.who, attempt.round, attempt.kind, attempt.reported
        );
        if let Some(mark) = attempt.mark {
            text.push_str(&format!(", staged {mark}"));
        }
        for (n, write) in attempt.writes.iter().enumerate() {
            let value = super::Value { attempt: number, n };
            let ack = match write.ack {
                Ack::None => String::new(),
                Ack::At(None) => " acknowledged".to_owned(),
                Ack::At(Some(offset)) => format!(" acknowledged at {offset}"),
            };
            let seen = match self.places.get(&value) {
                None => "never seen".to_owned(),
                Some(place) if self.shown.contains(place) => format!("committed at {}", place.1),
                Some(place) => format!("uncommitted at {}", place.1),
            };
            let source = write.source.map(|(part, offset)| format!(" from in-{part} {offset}")).unwrap_or_default();
            text.push_str(&format!("; {value} to {}{source}{ack}, {seen}", write.part));
        }
        text
    }
}
