//! The records that a share group has given up, on their way to its dead-letter topic (G-709).
//!
//! They are written exactly once without a transaction, so that consumers at either isolation level agree. A
//! [`PendingDeadLetters`] is stored before its batch is appended, and names the batch's producer id and epoch. After a crash the same
//! batch is sent again, and the partition takes it for the duplicate of an idempotent producer.

use std::ops::Range;
use std::sync::Arc;

use super::{RecordState, ShareWindow, finished, length};
use crate::{Offset, PartitionId, Producer};

/// How many ranges a window remembers for operators.
const REMEMBERED_RUNS: usize = 8;

/// Why a group has given a record up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GiveUpCause {
    Rejected,
    /// It was released or abandoned at the delivery limit.
    Exhausted,
}

impl GiveUpCause {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Rejected => "rejected",
            Self::Exhausted => "exhausted",
        }
    }
}

/// Consecutive records that were given up in the same way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadLetterRange {
    pub offsets: Range<Offset>,
    pub deliveries: i16,
    pub cause: GiveUpCause,
}

impl DeadLetterRange {
    pub fn records(runs: &[Self]) -> i64 {
        runs.iter().map(|run| length(&run.offsets)).sum()
    }

    /// Appends a run, and joins it with the last one if it continues that.
    pub fn push(self, runs: &mut Vec<Self>) {
        match runs.last_mut() {
            Some(last)
                if (last.offsets.end, last.deliveries, last.cause)
                    == (self.offsets.start, self.deliveries, self.cause) =>
            {
                last.offsets.end = self.offsets.end;
            }
            Some(_) | None => runs.push(self),
        }
    }
}

/// One batch of dead letters, which may or may not be in its partition. Its base sequence is 0.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingDeadLetters {
    pub to: PartitionId,
    pub producer: Producer,
    pub runs: Vec<DeadLetterRange>,
}

/// What became of records that were given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GiveUpFate {
    Lettered,
    /// The group had no usable dead-letter topic.
    Dropped,
}

/// What a window has given up since its start offset was set.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GivenUpCounts {
    pub lettered: i64,
    pub dropped: i64,
    /// The newest comes last.
    pub latest: Vec<(DeadLetterRange, GiveUpFate)>,
    pub pending_batch: Option<PendingDeadLetters>,
}

impl ShareWindow {
    /// Returns the records that are given up but not done yet.
    pub fn dead(&self) -> impl Iterator<Item = DeadLetterRange> {
        self.runs_in(self.start()..self.end).filter_map(|(offsets, state)| match *state {
            RecordState::Dead { deliveries, cause } => Some(DeadLetterRange { offsets, deliveries, cause }),
            RecordState::Available { .. } | RecordState::Acquired { .. } | RecordState::Done { .. } => None,
        })
    }

    pub fn owes_letters(&self) -> bool {
        self.pending_batch().is_some() || self.runs.values().any(|state| matches!(state, RecordState::Dead { .. }))
    }

    pub fn pending_batch(&self) -> Option<&PendingDeadLetters> {
        self.given_up.pending_batch.as_ref()
    }

    pub(crate) fn set_pending_batch(&mut self, pending_batch: Option<PendingDeadLetters>) {
        Arc::make_mut(&mut self.given_up).pending_batch = pending_batch;
    }

    /// Whether all of these records are given up and not done.
    pub(crate) fn has_dead(&self, runs: &[DeadLetterRange]) -> bool {
        let mut dead = self.dead().peekable();
        runs.iter().all(|wanted| {
            while dead.next_if(|run| run.offsets.end < wanted.offsets.end).is_some() {}
            dead.peek().is_some_and(|run| run.offsets.start <= wanted.offsets.start)
        })
    }

    /// Makes records that were given up done.
    pub(crate) fn bury(&mut self, runs: &[DeadLetterRange], fate: GiveUpFate) {
        for run in runs {
            for (offsets, state) in self.cut_out(run.offsets.clone()) {
                if matches!(state, RecordState::Dead { .. }) {
                    self.runs.insert(offsets.start, finished(&offsets));
                }
            }
        }
        self.tidy();
        let GivenUpCounts { lettered, dropped, latest, .. } = Arc::make_mut(&mut self.given_up);
        let count = if fate == GiveUpFate::Lettered { lettered } else { dropped };
        *count = count.saturating_add(DeadLetterRange::records(runs));
        let newest = runs.iter().skip(runs.len().saturating_sub(REMEMBERED_RUNS));
        latest.extend(newest.map(|run| (run.clone(), fate)));
        latest.drain(..latest.len().saturating_sub(REMEMBERED_RUNS));
    }

    pub(super) fn restore_dead(&mut self, runs: &[DeadLetterRange]) {
        for DeadLetterRange { offsets, deliveries, cause } in runs.iter().cloned() {
            for (run, _) in self.cut_out(offsets) {
                self.runs.insert(run.start, RecordState::Dead { deliveries, cause });
            }
        }
    }
}
