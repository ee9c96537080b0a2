//! Builds timelines from what owners report, and forgets the oldest.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use super::{TRANSACTIONS, TimedEnd, Timeline};
use crate::engine::txn::end::EndCause;
use crate::engine::{GroupId, Offset, Outcome, PartitionId, Producer, TransactionalId};
use crate::runtime::messages::MarkerStatus;

/// What an owner reported of a transaction.
pub(super) enum Report {
    Begun { number: u64, id: TransactionalId, producer: Producer, wall_ms: i64 },
    Partition { producer_id: i64, part: PartitionId },
    Group { producer_id: i64, group: GroupId, offsets: usize },
    Wrote { producer_id: i64, part: PartitionId, offsets: Range<Offset> },
    EndRequested { number: u64, outcome: Outcome, cause: EndCause },
    Sealed { number: u64, part: PartitionId },
    Decided { number: u64, seq: Option<u64>, outcome: Outcome, cause: EndCause, partitions: usize },
    MarkerReported { seq: u64, part: PartitionId, result: MarkerStatus },
    Finished { seq: u64 },
}

#[derive(Default)]
pub(super) struct Timelines {
    /// Those that are not over, by transaction number. Boxed, so that the map moves only pointers.
    pub(super) running: BTreeMap<u64, Box<Timeline>>,
    /// The number of each producer's undecided transaction.
    pub(super) by_producer: BTreeMap<i64, u64>,
    /// The number of the transaction of each decision whose markers are pending.
    pub(super) by_decision: BTreeMap<u64, u64>,
    /// The oldest first.
    pub(super) finished: VecDeque<Box<Timeline>>,
    pub(super) bytes: usize,
    /// When the newest of the forgotten transactions began.
    pub(super) forgotten_wall_ms: Option<i64>,
}

/// The three ways in which owners name a transaction.
#[derive(Clone, Copy)]
enum Key {
    Number(u64),
    Producer(i64),
    Decision(u64),
}

impl Timelines {
    /// Takes a report that came at `now_us`.
    pub(super) fn apply(&mut self, report: Report, now_us: i64, most_bytes: usize) {
        match report {
            Report::Begun { number, id, producer, wall_ms } => {
                self.insert(number, Timeline::new(id, producer, wall_ms, now_us), most_bytes)
            }
            Report::Partition { producer_id, part } => {
                self.grow(producer_id, now_us, most_bytes, |own, at_us| own.add_part(part, at_us));
            }
            Report::Group { producer_id, group, offsets } => {
                self.grow(producer_id, now_us, most_bytes, |own, at_us| own.add_group(&group, offsets, at_us));
            }
            Report::Wrote { producer_id, part, offsets } => {
                self.change(Key::Producer(producer_id), now_us, |own, at_us| own.add_records(part, offsets, at_us));
            }
            Report::EndRequested { number, outcome, cause } => {
                self.change(Key::Number(number), now_us, |own, at_us| {
                    own.requested = Some(TimedEnd { at_us, outcome, cause })
                });
            }
            Report::Sealed { number, part } => self.change(Key::Number(number), now_us, |own, at_us| {
                own.sealed_us = Some(at_us);
                own.part(part).into_iter().for_each(|part| part.sealed_us = Some(at_us));
            }),
            Report::Decided { number, seq, outcome, cause, partitions } => {
                let Some(own) = self.running.get_mut(&number) else { return };
                own.decided = Some(TimedEnd { at_us: now_us.saturating_sub(own.began_mono_us), outcome, cause });
                own.partitions = partitions;
                self.by_producer.remove(&own.producer.id);
                match seq {
                    Some(seq) => self.by_decision.extend([(seq, number)]),
                    None => self.finish(number, now_us),
                }
            }
            Report::MarkerReported { seq, part, result } => self.change(Key::Decision(seq), now_us, |own, at_us| {
                own.flushed_us = own.flushed_us.or((result == MarkerStatus::Synced).then_some(at_us));
                own.part(part).into_iter().for_each(|part| part.marker = Some((at_us, result)));
            }),
            Report::Finished { seq } => {
                if let Some(number) = self.by_decision.remove(&seq) {
                    self.finish(number, now_us);
                }
            }
        }
    }

    pub(super) fn insert(&mut self, number: u64, timeline: Timeline, most_bytes: usize) {
        if self.evict(most_bytes) {
            self.bytes += timeline.bytes();
            self.by_producer.insert(timeline.producer.id, number);
            self.running.insert(number, Box::new(timeline));
        }
    }

    /// A change that may take more memory.
    fn grow(&mut self, producer_id: i64, now_us: i64, most_bytes: usize, change: impl FnOnce(&mut Timeline, i64)) {
        let has_room = self.evict(most_bytes);
        let Some(timeline) = self.find(Key::Producer(producer_id)).filter(|_| has_room) else { return };
        let (before, at_us) = (timeline.bytes(), now_us.saturating_sub(timeline.began_mono_us));
        change(timeline, at_us);
        self.bytes += timeline.bytes().saturating_sub(before);
    }

    fn change(&mut self, key: Key, now_us: i64, change: impl FnOnce(&mut Timeline, i64)) {
        if let Some(timeline) = self.find(key) {
            let at_us = now_us.saturating_sub(timeline.began_mono_us);
            change(timeline, at_us);
        }
    }

    fn find(&mut self, key: Key) -> Option<&mut Timeline> {
        let number = match &key {
            Key::Number(number) => number,
            Key::Producer(id) => self.by_producer.get(id)?,
            Key::Decision(seq) => self.by_decision.get(seq)?,
        };
        self.running.get_mut(number).map(Box::as_mut)
    }

    /// Forgets the oldest transactions that are over. False if the running ones take all the room.
    fn evict(&mut self, most_bytes: usize) -> bool {
        while self.bytes >= most_bytes || self.finished.len() > TRANSACTIONS {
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
