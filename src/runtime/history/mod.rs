//! The newest transactions and fencings, for the console. They are kept in bounded memory only, and nothing is decided by
//! them. Owners call in the middle of their turns, so they only append a report to a queue. Reports are applied hundreds
//! at a time, which keeps the maps in one core's cache, or when somebody looks.

mod timeline;
mod timelines;

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

pub use timeline::{InGroup, InPartition, TimedEnd, Timeline};

use crate::clock::Clock;
use crate::engine::batch::Header;
use crate::engine::coordinator::clients::TxnClient;
use crate::engine::txn::{Addition, Ongoing};
use crate::engine::{PartitionId, Producer, TransactionalId};
use crate::metrics::FencingReason;
use crate::runtime::fencing::Fencing;
use crate::runtime::tracks::Moment;
use timelines::{Report, Timelines};

const TRANSACTIONS: usize = 10_000;
const MAX_QUEUED: usize = 1_024;
/// A report with a longer name is applied at once, so that the queue holds little memory.
const LONG_NAME_BYTES: usize = 256;
const FENCINGS: usize = 1_000;
/// Bytes of transactional ids in all fencings together.
const FENCED_ID_BYTES: usize = 256 << 10;

/// What the broker remembers for the console.
pub struct History {
    clock: Clock,
    most_bytes: usize,
    queue: Mutex<Vec<(i64, Report)>>,
    timelines: Mutex<Timelines>,
    fencings: Mutex<VecDeque<PastFencing>>,
}

/// A producer that lost its transactional id.
#[derive(Debug, Clone)]
pub struct PastFencing {
    /// When it happened.
    pub wall_ms: i64,
    /// The id that it lost.
    pub id: TransactionalId,
    /// Why it was fenced.
    pub reason: FencingReason,
    /// The fenced producer.
    pub old: Producer,
    /// The producer id and epoch that replaced it.
    pub new: Producer,
    /// The client that has the id since then.
    pub client: Option<Arc<TxnClient>>,
    /// The operator who asked for it.
    pub operator: Option<String>,
}

impl History {
    /// An empty history whose transactions take at most `most_bytes`.
    #[must_use]
    pub fn new(clock: Clock, most_bytes: usize) -> Self {
        Self { clock, most_bytes, queue: Mutex::default(), timelines: Mutex::default(), fencings: Mutex::default() }
    }

    /// Copies of the newest `most` transactions that are `wanted`, the newest first.
    pub fn timelines(&self, most: usize, wanted: impl Fn(&Timeline) -> bool) -> Vec<Timeline> {
        let all = self.current();
        let newest = all.finished.iter().chain(all.running.values()).rev().map(Box::as_ref);
        newest.filter(|own| wanted(own)).take(most).cloned().collect()
    }

    /// Up to when transactions have been forgotten, if any have.
    pub fn forgotten_wall_ms(&self) -> Option<i64> {
        self.current().forgotten_wall_ms
    }

    /// The fencings of one id or of all, the newest first.
    pub fn fencings(&self, id: Option<&str>) -> Vec<PastFencing> {
        self.fencings.lock().iter().filter(|own| id.is_none_or(|id| own.id.as_str() == id)).cloned().collect()
    }

    /// Remembers a fencing. One that is known is replaced: a zombie that keeps trying does not push the others out, and an
    /// operator's name is added to what the coordinator reported.
    pub fn add_fencing(&self, fencing: PastFencing) {
        let mut all = self.fencings.lock();
        all.retain(|known| (known.old, known.new, known.reason) != (fencing.old, fencing.new, fencing.reason));
        all.push_front(fencing);
        let mut bytes = 0;
        let too_long = all.iter().position(|known| {
            bytes += known.id.as_str().len();
            bytes > FENCED_ID_BYTES
        });
        all.truncate(too_long.unwrap_or(FENCINGS));
    }

    pub(super) fn fenced(&self, fencing: &Fencing) {
        let Fencing { old, new, reason, now, .. } = *fencing;
        let (id, client) = (fencing.id.clone(), fencing.new_client.clone());
        self.add_fencing(PastFencing { wall_ms: now.wall_ms, id, reason, old, new, client, operator: None });
    }

    pub(super) fn begun(&self, number: u64, id: TransactionalId, producer: Producer, wall_ms: i64) {
        self.report(Report::Begun { number, id, producer, wall_ms });
    }

    /// Of a transaction that was open at the start only the beginning and the partitions are known.
    pub(super) fn found_open(&self, id: &TransactionalId, producer: Producer, open: &Ongoing) {
        let began_us = self.now_us().saturating_sub(open.age_ms(self.clock.now()).saturating_mul(1_000));
        let mut timeline = Timeline::new(id.clone(), producer, open.started_wall_ms, began_us);
        open.parts.iter().for_each(|part| timeline.add_part(*part, 0));
        self.current().insert(open.number, Timeline { records: None, ..timeline }, self.most_bytes);
    }

    pub(super) fn added(&self, producer_id: i64, addition: &Addition, offsets: usize) {
        match addition {
            Addition::Parts(parts) => {
                parts.iter().for_each(|&part| self.report(Report::Partition { producer_id, part }))
            }
            Addition::Group(group) => {
                self.report(Report::Group { producer_id, group: group.clone(), offsets });
            }
        }
    }

    /// These batches are in the partition's file, at the offsets that their headers name.
    pub(super) fn wrote(&self, part: PartitionId, batches: &[Header]) {
        for batch in batches.iter().filter(|batch| batch.is_transactional()) {
            self.report(Report::Wrote {
                producer_id: batch.producer_id,
                part,
                offsets: batch.base_offset..batch.next_offset(),
            });
        }
    }

    /// Takes the moments of a transaction's end.
    pub(super) fn note(&self, moment: &Moment<'_>) {
        self.report(match *moment {
            Moment::EndRequested { number, outcome, cause } => Report::EndRequested { number, outcome, cause },
            Moment::Sealed { number, part } => Report::Sealed { number, part },
            Moment::Decided { number, debt: seq, outcome, cause, partitions, .. } => {
                Report::Decided { number, seq, outcome, cause, partitions }
            }
            Moment::MarkerReported { debt: seq, part, result } => Report::MarkerReported { seq, part, result },
            Moment::Finished { debt: seq } => Report::Finished { seq },
            Moment::Begun { .. }
            | Moment::MarkerRequested { .. }
            | Moment::Undone { .. }
            | Moment::MarkerAppended { .. }
            | Moment::Fenced { .. } => return,
        });
    }

    fn report(&self, report: Report) {
        let limit = if matches!(&report, Report::Begun { id, .. } if id.as_str().len() > LONG_NAME_BYTES)
            || matches!(&report, Report::Group { group, .. } if group.as_str().len() > LONG_NAME_BYTES)
        {
            0
        } else if matches!(report, Report::Wrote { .. }) {
            // Partitions have many threads and the coordinator has one, so they do the work if they can.
            MAX_QUEUED / 2
        } else {
            MAX_QUEUED
        };
        let (now_us, mut queue) = (self.now_us(), self.queue.lock());
        queue.push((now_us, report));
        if queue.len() >= limit {
            drop(queue);
            drop(self.current());
        }
    }

    /// The timelines with all reports so far. Their lock is taken first, so that reports are applied in order.
    fn current(&self) -> MutexGuard<'_, Timelines> {
        let (mut all, empty) = (self.timelines.lock(), Vec::with_capacity(MAX_QUEUED));
        let queued = std::mem::replace(&mut *self.queue.lock(), empty);
        queued.into_iter().for_each(|(at_us, report)| all.apply(report, at_us, self.most_bytes));
        all
    }

    fn now_us(&self) -> i64 {
        i64::try_from(self.clock.exact().as_micros()).unwrap_or(i64::MAX)
    }
}

#[cfg(test)]
mod tests;
