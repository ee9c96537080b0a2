//! The record of client requests and acknowledgments. An acknowledgment counts as soon as it leaves the broker, even if
//! it never arrives.

use std::collections::BTreeMap;

use oncelog_engine::{Offset, Outcome, PartitionId, Producer};

use crate::connections::ConnectionId;
use crate::edge::{ClientId, Request, is_acks_one};

/// A batch that a client created. Its records contain its number.
#[derive(Debug, Clone)]
pub struct Batch {
    pub of: Origin,
    pub part: PartitionId,
    pub producer: Option<Producer>,
    /// Its first sequence number.
    pub sequence: i32,
    pub records: i32,
    /// The acknowledged offset.
    pub acked: Option<Offset>,
}

/// The origin of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A transaction attempt.
    Attempt(usize),
    Idempotent,
    /// A non-idempotent producer, whose batch may be stored twice if it is sent twice.
    Plain,
}

/// One attempted transaction. It consumes `from..to` of an input partition and writes batches.
#[derive(Debug, Clone)]
pub struct Attempt {
    /// Its transactional id.
    pub id: String,
    pub producer: Producer,
    /// The group whose offsets it commits.
    pub group: String,
    /// The partition it consumes.
    pub input: PartitionId,
    pub from: Offset,
    pub to: Offset,
    /// Its batches, by number.
    pub batches: Vec<u64>,
    /// The requested outcome. A client never requests both.
    pub asked: Option<Outcome>,
    /// The acknowledged outcome.
    pub reported: Option<Outcome>,
    /// The producer that its EndTxn returned.
    pub successor: Option<Producer>,
    /// Whether an operator's abort was acknowledged.
    pub aborted: bool,
    /// Whether a batch was refused for having other records than the stored one, before an outcome was requested.
    pub lacks_records: bool,
}

#[derive(Debug, Default)]
pub struct History {
    /// Every batch, by number.
    pub batches: Vec<Batch>,
    /// Every attempt, by number.
    pub attempts: Vec<Attempt>,
    /// The newest producer handed out for each transactional id.
    pub owners: BTreeMap<String, Producer>,
    /// The transactional id of every producer id and epoch ever handed out.
    pub handed_out: BTreeMap<Producer, String>,
    /// The connection of each client's last successful InitProducerId.
    pub initialized: BTreeMap<ClientId, ConnectionId>,
    /// Group offsets that were fetched or whose commit was acknowledged.
    pub positions: BTreeMap<(String, PartitionId), Offset>,
    /// The offsets of the acknowledgments that a restore has taken back, by batch. Such a batch may be gone, but its
    /// transaction is not whole without it.
    taken_back: BTreeMap<u64, Offset>,
}

/// What the broker had promised when a backup was taken.
#[derive(Debug)]
pub struct Promises {
    /// By batch.
    acked: Vec<Option<Offset>>,
    /// By attempt.
    reported: Vec<Option<Outcome>>,
    positions: BTreeMap<(String, PartitionId), Offset>,
}

impl Promises {
    /// Leaves out the batches with `acks=1`, for a backup that has only what was flushed.
    pub fn forget_written(&mut self, history: &History) {
        for (number, acked) in (0..).zip(&mut self.acked) {
            if is_acks_one(number, history.of(number).producer) {
                *acked = None;
            }
        }
    }
}

impl History {
    /// Records a new batch and returns its number.
    pub fn batch(&mut self, batch: Batch) -> u64 {
        self.batches.push(batch);
        u64::try_from(self.batches.len()).unwrap() - 1
    }

    #[must_use]
    pub fn of(&self, number: u64) -> &Batch {
        &self.batches[usize::try_from(number).unwrap()]
    }

    /// Records an acknowledgment. A retry must get the same offset (C-61).
    pub fn acked(&mut self, number: u64, at: Offset) {
        let batch = &mut self.batches[usize::try_from(number).unwrap()];
        if batch.of != Origin::Plain
            && let Some(before) = batch.acked
        {
            assert_eq!(before, at, "P5: batch {number} is answered with two offsets: {batch:?}");
        }
        batch.acked = batch.acked.or(Some(at));
    }

    /// Records a power cut or failed flush. A batch with `acks=1` is only guaranteed to survive a kill.
    pub fn may_lose_written(&mut self) {
        for (_, batch) in (0..).zip(&mut self.batches).filter(|(number, batch)| is_acks_one(*number, batch.producer)) {
            batch.acked = None;
        }
    }

    #[must_use]
    pub fn promises(&self) -> Promises {
        Promises {
            acked: self.batches.iter().map(|batch| batch.acked).collect(),
            reported: self.attempts.iter().map(|attempt| attempt.reported).collect(),
            positions: self.positions.clone(),
        }
    }

    /// Records a restore, after which only these promises hold. Returns how many acknowledgments it takes back.
    pub fn go_back_to(&mut self, promises: &Promises) -> usize {
        let mut taken_back = 0;
        for (at, batch) in self.batches.iter_mut().enumerate() {
            let kept = promises.acked.get(at).copied().flatten();
            if let (Some(offset), None) = (batch.acked, kept) {
                self.taken_back.insert(u64::try_from(at).unwrap(), offset);
                taken_back += 1;
            }
            batch.acked = kept;
        }
        for (at, attempt) in self.attempts.iter_mut().enumerate() {
            attempt.reported = promises.reported.get(at).copied().flatten();
        }
        self.positions.clone_from(&promises.positions);
        taken_back
    }

    /// Returns the offset with which the batch was acknowledged, even if a restore has taken that back.
    #[must_use]
    pub fn ever_acked(&self, number: u64) -> Option<Offset> {
        self.of(number).acked.or_else(|| self.taken_back.get(&number).copied())
    }

    /// Records a successful EndTxn.
    pub fn reported(&mut self, attempt: usize, outcome: Outcome) {
        let attempt = &mut self.attempts[attempt];
        assert_eq!(attempt.asked, Some(outcome), "P2: {attempt:?} is told {outcome:?}");
        assert!(!attempt.aborted || outcome == Outcome::Abort, "P2: {attempt:?} was aborted by an operator");
        assert!(!attempt.lacks_records || outcome == Outcome::Abort, "T-352a: {attempt:?} lacks a refused batch");
        attempt.reported = Some(outcome);
    }

    /// Returns the matching attempt that an operator's abort must find open. Such an attempt has a stored batch and no
    /// requested outcome.
    #[must_use]
    pub fn open(&self, is_meant: impl Fn(&Attempt, &Batch) -> bool) -> Option<usize> {
        self.attempts.iter().rposition(|attempt| {
            let mut batches = attempt.batches.iter().map(|number| self.of(*number));
            attempt.asked.is_none() && batches.any(|batch| batch.acked.is_some() && is_meant(attempt, batch))
        })
    }

    /// Records that an operator's abort was acknowledged.
    pub fn aborted(&mut self, attempt: usize) {
        let attempt = &mut self.attempts[attempt];
        attempt.aborted |= attempt.asked.is_none();
    }

    pub fn lacks_records(&mut self, attempt: usize) {
        let attempt = &mut self.attempts[attempt];
        attempt.lacks_records |= attempt.asked.is_none();
    }

    /// Returns a request with the sequences of this batch, and other records.
    pub fn reuse_sequences(&mut self, given_up: &Request) -> Request {
        let mut next = given_up.clone();
        let Request::Produce { batch, .. } = &mut next else { panic!("{given_up:?} has no sequences") };
        *batch = self.batch(Batch { acked: None, ..self.of(*batch).clone() });
        if let Origin::Attempt(attempt) = self.of(*batch).of {
            self.attempts[attempt].batches.push(*batch);
        }
        next
    }

    /// Records a successful InitProducerId.
    pub fn owner(&mut self, id: &str, producer: Producer) {
        let mut epochs =
            self.handed_out.range(Producer { epoch: 0, ..producer }..=Producer { epoch: i16::MAX, ..producer });
        if let Some((_, other)) = epochs.find(|(_, other)| *other != id) {
            panic!("P4: producer id {} is handed out twice: to {other} and to {id}", producer.id);
        }
        if let Some(other) = self.handed_out.insert(producer, id.to_owned()) {
            panic!("P4: {producer:?} is told to {id} and was told to {other}");
        }
        if let Some(before) = self.owners.insert(id.to_owned(), producer) {
            let newer = producer.id != before.id || producer.epoch > before.epoch;
            assert!(newer, "P4: {id} is told {producer:?} after {before:?}");
        }
    }

    /// Records the producer that an EndTxn returned. It must be new, and a retry must get the same one.
    pub fn successor(&mut self, attempt: usize, next: Producer) {
        let attempt = &mut self.attempts[attempt];
        match attempt.successor.replace(next) {
            Some(before) => assert_eq!(before, next, "P4: {attempt:?} has two successors"),
            None => {
                let id = attempt.id.clone();
                self.owner(&id, next);
            }
        }
    }

    /// Whether a newer producer has been handed out for this id.
    #[must_use]
    pub fn is_fenced(&self, id: &str, producer: Producer) -> bool {
        self.owners.get(id).is_some_and(|owner| owner.id != producer.id || owner.epoch > producer.epoch)
    }

    /// Records a fetched or acknowledged group offset. It must never decrease, even across a crash.
    pub fn position(&mut self, group: &str, part: PartitionId, at: Offset) {
        let before = self.positions.entry((group.to_owned(), part)).or_insert(at);
        assert!(*before <= at, "P1, P7: {group} is at {at} of {part:?} and was at {before}");
        *before = at;
    }
}
