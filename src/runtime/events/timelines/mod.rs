//! Keeps recent transactions and fencings for the console, in bounded memory. No decision depends on them.
//!
//! Owners emit events in the middle of their turns, so recording one only appends a report to a queue. Reports are
//! applied when the console reads, or hundreds at a time, which keeps the maps in one core's cache.

mod builder;
mod timeline;

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

pub use timeline::{TimelineEnd, TimelineGroup, TimelinePartition, TxnTimeline};

use oncelog_clock::Clock;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_engine::txn::end::EndCause;
use oncelog_engine::txn::{OngoingTxn, TxnAddition};
use oncelog_engine::{Offset, Outcome, PartitionId, Producer, TransactionalId};
use oncelog_metrics::{FencingReason, PreviousClient};

use crate::events::fencing::FencingEvent;
use crate::events::{Event, TxnDecision};
use builder::{Builder, Report};

const MAX_TRANSACTIONS: usize = 10_000;
const MAX_QUEUED: usize = 1_024;
/// A report with a longer name or list is applied at once, so that the queue holds little memory.
const LONG_NAME_BYTES: usize = 256;
const MAX_FENCINGS: usize = 1_000;
/// The limit on the total length of the transactional ids in all stored fencings.
const FENCED_ID_BYTES: usize = 256 << 10;

pub struct TxnTimelines {
    clock: Clock,
    max_bytes: usize,
    queue: Mutex<Vec<(i64, Report)>>,
    builder: Mutex<Builder>,
    fencings: Mutex<VecDeque<PastFencing>>,
}

/// A producer that lost its transactional id.
#[derive(Debug, Clone)]
pub struct PastFencing {
    pub wall_ms: i64,
    pub id: TransactionalId,
    pub reason: FencingReason,
    /// The fenced producer.
    pub old: Producer,
    /// The producer id and epoch that replaced it.
    pub new: Producer,
    pub old_client: Option<Arc<TxnClient>>,
    /// The client that took over the id.
    pub client: Option<Arc<TxnClient>>,
    /// The operator who requested the fencing.
    pub operator: Option<String>,
}

impl TxnTimelines {
    /// The timelines will use at most `max_bytes`.
    pub fn new(clock: Clock, max_bytes: usize) -> Self {
        Self { clock, max_bytes, queue: Mutex::default(), builder: Mutex::default(), fencings: Mutex::default() }
    }

    /// Returns copies of up to `limit` transactions that pass `filter`, newest first.
    pub fn newest(&self, limit: usize, filter: impl Fn(&TxnTimeline) -> bool) -> Vec<TxnTimeline> {
        let all = self.current();
        let newest = all.finished.iter().chain(all.running.values()).rev().map(Box::as_ref);
        newest.filter(|entry| filter(entry)).take(limit).cloned().collect()
    }

    /// Returns when the newest evicted transaction began.
    pub fn forgotten_wall_ms(&self) -> Option<i64> {
        self.current().forgotten_wall_ms
    }

    /// Returns the fencings of one id or of all ids, newest first.
    pub fn fencings(&self, id: Option<&str>) -> Vec<PastFencing> {
        self.fencings.lock().iter().filter(|entry| id.is_none_or(|id| entry.id.as_str() == id)).cloned().collect()
    }

    /// Stores a fencing and replaces an equal one. That way a retrying zombie does not evict the others, and an
    /// operator's name can be added to the coordinator's report.
    pub fn add_fencing(&self, fencing: PastFencing) {
        let mut all = self.fencings.lock();
        all.retain(|known| (known.old, known.new, known.reason) != (fencing.old, fencing.new, fencing.reason));
        all.push_front(fencing);
        let mut bytes = 0;
        let too_long = all.iter().position(|known| {
            bytes += known.id.as_str().len();
            bytes > FENCED_ID_BYTES
        });
        all.truncate(too_long.unwrap_or(MAX_FENCINGS));
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "each reader of the stream picks the events that it needs")]
    #[inline(always)]
    pub(crate) fn record(&self, event: &Event<'_>) {
        match *event {
            Event::Begun { number, ref id, producer, now } => {
                self.report(Report::Begun { number, id: id.clone(), producer, wall_ms: now.wall_ms })
            }
            Event::FoundOpen { id, producer, ongoing } => self.found_open(id, producer, ongoing),
            Event::Added { producer, ref addition, ref offsets } => self.added(producer.id, addition, offsets),
            Event::BatchesAppended { part, batches } => self.wrote(part, batches),
            Event::EndRequested { number, outcome, cause } => {
                self.report(Report::EndRequested { number, outcome, cause })
            }
            Event::Sealed { number, part } => self.report(Report::Sealed { number, part }),
            Event::Decided {
                decision: TxnDecision { number, decision_id, outcome, cause, partitions, .. }, ..
            } => {
                self.report(Report::Decided { number, has_markers: decision_id.is_some(), outcome, cause, partitions });
            }
            Event::Discarded { number } => {
                let outcome = Outcome::Abort;
                let cause = EndCause::Admin;
                self.report(Report::Decided { number, has_markers: false, outcome, cause, partitions: 0 });
            }
            Event::MarkerReported { part, result, pending: Some(pending), .. } => {
                self.report(Report::MarkerReported { number: pending.number, part, result })
            }
            Event::Finished { number, .. } => self.report(Report::Finished { number }),
            Event::Fenced { fencing, previous }
                if !fencing.is_idle_takeover() || previous == Some(PreviousClient::Connected) =>
            {
                self.fenced(fencing)
            }
            _ => {}
        }
    }

    fn fenced(&self, fencing: &FencingEvent) {
        let FencingEvent { old, new, reason, now, .. } = *fencing;
        let id = fencing.id.clone();
        let client = fencing.new_client.clone();
        let old_client = fencing.old_client.as_ref().map(|last| Arc::clone(&last.client));
        self.add_fencing(PastFencing {
            wall_ms: now.wall_ms,
            id,
            reason,
            old,
            new,
            old_client,
            client,
            operator: None,
        });
    }

    /// Records a transaction that was open at startup. Only its start time and partitions are known.
    fn found_open(&self, id: &TransactionalId, producer: Producer, open: &OngoingTxn) {
        let age_ms = open.age_ms(self.clock.now());
        let began_us = self.now_us().saturating_sub(age_ms.saturating_mul(1_000));
        let mut timeline = TxnTimeline::new(id.clone(), producer, open.started_wall_ms, began_us);
        open.parts.iter().for_each(|part| timeline.add_part(*part, 0));
        self.current().insert(open.number, TxnTimeline { records: None, is_whole: false, ..timeline }, self.max_bytes);
    }

    fn added(&self, producer_id: i64, addition: &TxnAddition, offsets: &[(PartitionId, Offset)]) {
        match addition {
            TxnAddition::Parts(parts) => self.report(Report::Partitions { producer_id, parts: Arc::clone(parts) }),
            TxnAddition::Group(group) => {
                self.report(Report::Group { producer_id, group: group.clone(), offsets: offsets.into() });
            }
        }
    }

    fn wrote(&self, part: PartitionId, batches: &[BatchHeader]) {
        for batch in batches.iter().filter(|batch| batch.is_transactional()) {
            self.report(Report::Wrote {
                producer_id: batch.producer_id,
                part,
                offsets: batch.base_offset..batch.next_offset(),
            });
        }
    }

    #[inline(always)]
    fn report(&self, report: Report) {
        let limit = if matches!(&report, Report::Begun { id, .. } if id.as_str().len() > LONG_NAME_BYTES)
            || matches!(&report, Report::Group { group, offsets, .. } if group.as_str().len() + size_of_val(&**offsets) > LONG_NAME_BYTES)
            || matches!(&report, Report::Partitions { parts, .. } if parts.len() * size_of::<PartitionId>() > LONG_NAME_BYTES)
        {
            0
        } else if matches!(report, Report::Wrote { .. }) {
            // Partitions have many threads and the coordinator has one, so partitions drain the queue first.
            MAX_QUEUED / 2
        } else {
            MAX_QUEUED
        };
        let now_us = self.now_us();
        let mut queue = self.queue.lock();
        queue.push((now_us, report));
        if queue.len() >= limit {
            drop(queue);
            drop(self.current());
        }
    }

    /// Applies all queued reports and returns the timelines. Their lock is taken first to keep the reports in order.
    fn current(&self) -> MutexGuard<'_, Builder> {
        let mut all = self.builder.lock();
        let empty = Vec::with_capacity(MAX_QUEUED);
        let queued = std::mem::replace(&mut *self.queue.lock(), empty);
        for (at_us, report) in queued {
            all.apply(report, at_us, self.max_bytes);
        }
        all
    }

    fn now_us(&self) -> i64 {
        self.clock.latest_us()
    }
}

#[cfg(test)]
mod tests;
