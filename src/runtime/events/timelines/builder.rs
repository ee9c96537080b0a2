//! Builds timelines from queued reports, and evicts the oldest.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use oncelog_engine::txn::end::EndCause;
use oncelog_engine::{GroupId, Offset, Outcome, PartitionId, Producer, SortedMap, SortedSet, TransactionalId};

use super::{MAX_TRANSACTIONS, TimelineEnd, TxnTimeline};
use crate::messages::MarkerStatus;

/// The part of an event that a timeline needs, in a small owned form that can wait in the queue.
pub(super) enum Report {
    Begun { number: u64, id: TransactionalId, producer: Producer, wall_ms: i64 },
    Partitions { producer_id: i64, parts: Arc<SortedSet<PartitionId>> },
    Group { producer_id: i64, group: GroupId, offsets: Box<[(PartitionId, Offset)]> },
    Wrote { producer_id: i64, part: PartitionId, offsets: Range<Offset> },
    EndRequested { number: u64, outcome: Outcome, cause: EndCause },
    Sealed { number: u64, part: PartitionId },
    Decided { number: u64, has_markers: bool, outcome: Outcome, cause: EndCause, partitions: usize },
    MarkerReported { number: u64, part: PartitionId, result: MarkerStatus },
    Finished { number: u64 },
}

#[derive(Default)]
pub(super) struct Builder {
    /// Unfinished transactions by number. They are boxed so that the map moves only pointers.
    pub(super) running: SortedMap<u64, Box<TxnTimeline>>,
    /// The number of each producer's undecided transaction.
    pub(super) by_producer: SortedMap<i64, u64>,
    /// Finished transactions, oldest first.
    pub(super) finished: VecDeque<Box<TxnTimeline>>,
    pub(super) bytes: usize,
    /// When the newest evicted transaction began.
    pub(super) forgotten_wall_ms: Option<i64>,
}

/// The two ways in which events identify a transaction.
#[derive(Clone, Copy)]
enum Key {
    Number(u64),
    Producer(i64),
}

impl Builder {
    /// Applies a report that was queued at `now_us`.
    pub(super) fn apply(&mut self, report: Report, now_us: i64, max_bytes: usize) {
        match report {
            Report::Begun { number, id, producer, wall_ms } => {
                self.insert(number, TxnTimeline::new(id, producer, wall_ms, now_us), max_bytes)
            }
            Report::Partitions { producer_id, parts } => self.grow(producer_id, now_us, max_bytes, |txn, at_us| {
                parts.iter().for_each(|part| txn.add_part(*part, at_us));
            }),
            Report::Group { producer_id, group, offsets } => {
                self.grow(producer_id, now_us, max_bytes, |txn, at_us| txn.add_group(&group, &offsets, at_us));
            }
            Report::Wrote { producer_id, part, offsets } => {
                self.change(Key::Producer(producer_id), now_us, |txn, at_us| txn.add_records(part, offsets, at_us));
            }
            Report::EndRequested { number, outcome, cause } => {
                self.change(Key::Number(number), now_us, |txn, at_us| {
                    txn.requested = Some(TimelineEnd { at_us, outcome, cause })
                });
            }
            Report::Sealed { number, part } => self.change(Key::Number(number), now_us, |txn, at_us| {
                txn.sealed_us = Some(at_us);
                if let Some(part) = txn.part(part) {
                    part.sealed_us = Some(at_us);
                }
            }),
            Report::Decided { number, has_markers, outcome, cause, partitions } => {
                let Some(txn) = self.running.get_mut(&number) else { return };
                txn.decided = Some(TimelineEnd { at_us: now_us.saturating_sub(txn.began_mono_us), outcome, cause });
                txn.partitions = partitions;
                self.by_producer.remove(&txn.producer.id);
                if !has_markers {
                    self.finish(number, now_us);
                }
            }
            Report::MarkerReported { number, part, result } => {
                self.change(Key::Number(number), now_us, |txn, at_us| {
                    txn.flushed_us = txn.flushed_us.or((result == MarkerStatus::Synced).then_some(at_us));
                    if let Some(part) = txn.part(part) {
                        part.marker = Some((at_us, result));
                    }
                })
            }
            Report::Finished { number } => self.finish(number, now_us),
        }
    }

    pub(super) fn insert(&mut self, number: u64, timeline: TxnTimeline, max_bytes: usize) {
        if self.evict(max_bytes) {
            self.bytes += timeline.bytes();
            self.by_producer.insert(timeline.producer.id, number);
            self.running.insert(number, Box::new(timeline));
        }
    }

    /// Applies a change that may need more memory, unless none can be freed.
    fn grow(&mut self, producer_id: i64, now_us: i64, max_bytes: usize, change: impl FnOnce(&mut TxnTimeline, i64)) {
        let has_memory = self.evict(max_bytes);
        let Some(timeline) = self.find(Key::Producer(producer_id)) else { return };
        if !has_memory {
            timeline.is_whole = false;
            return;
        }
        let before = timeline.bytes();
        let at_us = now_us.saturating_sub(timeline.began_mono_us);
        change(timeline, at_us);
        self.bytes += timeline.bytes().saturating_sub(before);
    }

    fn change(&mut self, key: Key, now_us: i64, change: impl FnOnce(&mut TxnTimeline, i64)) {
        if let Some(timeline) = self.find(key) {
            let at_us = now_us.saturating_sub(timeline.began_mono_us);
            change(timeline, at_us);
        }
    }

    fn find(&mut self, key: Key) -> Option<&mut TxnTimeline> {
        let number = match &key {
            Key::Number(number) => number,
            Key::Producer(id) => self.by_producer.get(id)?,
        };
        self.running.get_mut(number).map(Box::as_mut)
    }

    /// Evicts the oldest finished transactions. Returns false if the running ones use all the memory.
    fn evict(&mut self, max_bytes: usize) -> bool {
        while self.bytes >= max_bytes || self.finished.len() > MAX_TRANSACTIONS {
            let Some(oldest) = self.finished.pop_front() else { return false };
            self.forgotten_wall_ms = self.forgotten_wall_ms.max(Some(oldest.began_wall_ms));
            self.bytes = self.bytes.saturating_sub(oldest.bytes());
        }
        true
    }

    fn finish(&mut self, number: u64, now_us: i64) {
        if let Some(mut timeline) = self.running.remove(&number) {
            timeline.finished_us = Some(now_us.saturating_sub(timeline.began_mono_us));
            self.finished.push_back(timeline);
        }
    }
}
