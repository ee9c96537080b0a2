//! The newest transactions and fencings, for the console. They are kept in bounded memory only, and nothing is decided by
//! them. Owners call in the middle of their turns, so a lock is held just for a lookup or a copy.

mod timeline;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;

pub use timeline::{End, InGroup, InPartition, Timeline};

use crate::clock::Clock;
use crate::engine::batch::Header;
use crate::engine::ledger::clients::Client;
use crate::engine::txn::{Addition, Ongoing};
use crate::engine::{PartId, Producer, TransactionalId};
use crate::metrics::FencingReason;
use crate::runtime::fencing::Fencing;
use crate::runtime::tracks::Moment;

const TRANSACTIONS: usize = 10_000;
const FENCINGS: usize = 1_000;
/// Bytes of transactional ids in all fencings together.
const FENCED_ID_BYTES: usize = 256 << 10;

/// What the broker remembers for the console.
pub struct History {
    clock: Clock,
    most_bytes: usize,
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
    pub client: Option<Arc<Client>>,
    /// The operator who asked for it.
    pub operator: Option<String>,
}

#[derive(Default)]
struct Timelines {
    /// Those that are not over, by transaction number. Boxed, so that the map moves pointers while the lock is held.
    running: BTreeMap<u64, Box<Timeline>>,
    /// The number of each producer's undecided transaction.
    by_producer: BTreeMap<i64, u64>,
    /// The number of the transaction of each decision whose markers are pending.
    by_decision: BTreeMap<u64, u64>,
    /// The oldest first.
    over: VecDeque<Box<Timeline>>,
    bytes: usize,
    /// When the newest of the forgotten transactions began.
    forgotten_wall_ms: Option<i64>,
}

/// The three ways in which owners name a transaction.
#[derive(Clone, Copy)]
enum Key {
    Number(u64),
    Producer(i64),
    Decision(u64),
}

impl Timelines {
    fn find(&mut self, key: Key) -> Option<&mut Timeline> {
        let number = match &key {
            Key::Number(number) => number,
            Key::Producer(id) => self.by_producer.get(id)?,
            Key::Decision(seq) => self.by_decision.get(seq)?,
        };
        self.running.get_mut(number).map(Box::as_mut)
    }

    /// Forgets the oldest transactions that are over. False if the running ones take all the room.
    fn make_room(&mut self, most_bytes: usize) -> bool {
        while self.bytes >= most_bytes || self.over.len() > TRANSACTIONS {
            let Some(oldest) = self.over.pop_front() else { return false };
            self.forgotten_wall_ms = self.forgotten_wall_ms.max(Some(oldest.began_wall_ms));
            self.bytes = self.bytes.saturating_sub(oldest.bytes());
        }
        true
    }

    fn finish(&mut self, number: u64, now_us: i64) {
        if let Some(mut timeline) = self.running.remove(&number) {
            timeline.over_us = Some(now_us.saturating_sub(timeline.began_mono_us));
            self.over.push_back(timeline);
        }
    }
}

impl History {
    /// An empty history whose transactions take at most `most_bytes`.
    #[must_use]
    pub fn new(clock: Clock, most_bytes: usize) -> Self {
        Self { clock, most_bytes, timelines: Mutex::default(), fencings: Mutex::default() }
    }

    /// Copies of the newest `most` transactions that are `wanted`, the newest first.
    pub fn timelines(&self, most: usize, wanted: impl Fn(&Timeline) -> bool) -> Vec<Timeline> {
        let all = self.timelines.lock();
        let newest = all.over.iter().chain(all.running.values()).rev().map(Box::as_ref);
        newest.filter(|own| wanted(own)).take(most).cloned().collect()
    }

    /// Up to when transactions have been forgotten, if any have.
    pub fn forgotten_wall_ms(&self) -> Option<i64> {
        self.timelines.lock().forgotten_wall_ms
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
        self.insert(number, Timeline::new(id, producer, wall_ms, self.now_us()));
    }

    /// Of a transaction that was open at the start only the beginning and the partitions are known.
    pub(super) fn found_open(&self, id: &TransactionalId, producer: Producer, open: &Ongoing) {
        let began_us = self.now_us().saturating_sub(open.age_ms(self.clock.now()).saturating_mul(1_000));
        let mut timeline = Timeline::new(id.clone(), producer, open.started_wall_ms, began_us);
        open.parts.iter().for_each(|part| timeline.add_part(*part, 0));
        self.insert(open.number, Timeline { records: None, ..timeline });
    }

    fn insert(&self, number: u64, timeline: Timeline) {
        let mut all = self.timelines.lock();
        if all.make_room(self.most_bytes) {
            all.bytes += timeline.bytes();
            all.by_producer.insert(timeline.producer.id, number);
            all.running.insert(number, Box::new(timeline));
        }
    }

    pub(super) fn added(&self, producer_id: i64, addition: &Addition, offsets: usize) {
        let (now_us, mut all) = (self.now_us(), self.timelines.lock());
        let has_room = all.make_room(self.most_bytes);
        let Some(timeline) = all.find(Key::Producer(producer_id)).filter(|_| has_room) else { return };
        let (before, at_us) = (timeline.bytes(), now_us.saturating_sub(timeline.began_mono_us));
        match addition {
            Addition::Parts(parts) => parts.iter().for_each(|part| timeline.add_part(*part, at_us)),
            Addition::Group(group) => timeline.add_group(group, offsets, at_us),
        }
        all.bytes += timeline.bytes().saturating_sub(before);
    }

    /// These batches are in the partition's file, at the offsets that their headers name.
    pub(super) fn wrote(&self, part: PartId, batches: &[Header]) {
        for batch in batches.iter().filter(|batch| batch.is_transactional()) {
            let offsets = batch.base_offset..batch.next_offset();
            self.change(Key::Producer(batch.producer_id), |own, at_us| own.add_records(part, offsets, at_us));
        }
    }

    /// Takes the moments of a transaction's end.
    pub(super) fn note(&self, moment: &Moment<'_>) {
        match *moment {
            Moment::Asked { number, outcome, cause } => {
                self.change(Key::Number(number), |own, at_us| own.asked = Some(End { at_us, outcome, cause }));
            }
            Moment::Sealed { number, part } => self.change(Key::Number(number), |own, at_us| {
                own.sealed_us = Some(at_us);
                own.part(part).into_iter().for_each(|part| part.sealed_us = Some(at_us));
            }),
            Moment::Decided { number, debt, outcome, cause, partitions, .. } => {
                let (now_us, mut all) = (self.now_us(), self.timelines.lock());
                let Some(own) = all.find(Key::Number(number)) else { return };
                own.decided = Some(End { at_us: now_us.saturating_sub(own.began_mono_us), outcome, cause });
                own.partitions = partitions;
                let producer_id = own.producer.id;
                all.by_producer.remove(&producer_id);
                match debt {
                    Some(seq) => all.by_decision.extend([(seq, number)]),
                    None => all.finish(number, now_us),
                }
            }
            Moment::Ordered { debt, .. } => {
                self.change(Key::Decision(debt), |own, at_us| own.flushed_us = own.flushed_us.or(Some(at_us)));
            }
            Moment::Marked { debt, part, result } => self.change(Key::Decision(debt), |own, at_us| {
                own.part(part).into_iter().for_each(|part| part.marker = Some((at_us, result)));
            }),
            Moment::Over { debt } => {
                let (now_us, mut all) = (self.now_us(), self.timelines.lock());
                if let Some(number) = all.by_decision.remove(&debt) {
                    all.finish(number, now_us);
                }
            }
            Moment::Begun { .. } | Moment::Undone { .. } | Moment::Appended { .. } | Moment::Fenced { .. } => {}
        }
    }

    fn change(&self, key: Key, change: impl FnOnce(&mut Timeline, i64)) {
        let now_us = self.now_us();
        if let Some(timeline) = self.timelines.lock().find(key) {
            let at_us = now_us.saturating_sub(timeline.began_mono_us);
            change(timeline, at_us);
        }
    }

    fn now_us(&self) -> i64 {
        i64::try_from(self.clock.exact().as_micros()).unwrap_or(i64::MAX)
    }
}

#[cfg(test)]
mod tests;
