//! An application like Flink. It repeats a commit until it has an answer, and never writes a record again.
//! One with a group also sends an offset, which is the serial number of its transaction. If it is a member of that
//! group, it sometimes commits the offset of a lost commit plainly, as a consumer does that closes.

use std::collections::BTreeMap;

use bytes::Bytes;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::samples::{TestRecord, assemble, encode, header};
use oncelog_engine::{MemberClaim, Outcome, PartitionId, Producer, Refusal, ReplyTo};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::messages::{Command, Reply};

use super::Record;
use crate::dice::Dice;

pub(super) const TIMEOUT_MS: i32 = 400;

/// The refusals of a commit that are final.
const FENCED: [Refusal; 4] = [
    Refusal::ProducerFenced,
    Refusal::InvalidProducerEpoch,
    Refusal::InvalidProducerIdMapping,
    Refusal::InvalidTxnState,
];

/// One transaction.
#[derive(Debug)]
pub(super) struct Work {
    pub(super) producer: Producer,
    /// The partition of each record.
    pub(super) parts: Vec<PartitionId>,
    pub(super) has_sent_commit: bool,
    pub(super) group: Option<&'static str>,
}

pub(super) enum Ended {
    Committed(u64),
    Lost(Producer, u64),
    /// A plain commit of the lost commit's offset was acknowledged.
    Skipped(u64),
}

#[derive(Clone, Copy)]
enum Next {
    Init,
    Add,
    AddGroup(&'static str),
    Stage(&'static str),
    /// The record with this index.
    Produce(usize),
    /// An operator aborts the transaction just before its commit.
    OperatorsAbort,
    /// Not before this time.
    Commit(i64),
    PlainCommit,
}

pub(super) struct Application {
    name: &'static str,
    group: Option<&'static str>,
    pub(super) member: Option<MemberClaim>,
    producer: Producer,
    sequences: BTreeMap<PartitionId, i32>,
    serial: usize,
    next: Next,
    asked: Option<ReplyTo>,
    /// Whether a restore has happened since its producer was made. Its commit is then refused for that reason.
    has_seen_restore: bool,
}

impl Application {
    pub(super) fn new(name: &'static str, group: Option<&'static str>) -> Self {
        let producer = Producer { id: -1, epoch: -1 };
        let sequences = BTreeMap::new();
        Self {
            name,
            group,
            member: None,
            producer,
            sequences,
            serial: 0,
            next: Next::Init,
            asked: None,
            has_seen_restore: false,
        }
    }

    /// Sends its last request again.
    pub(super) fn reconnect(&mut self) {
        self.asked = None;
    }

    pub(super) fn see_restore(&mut self) {
        self.has_seen_restore = true;
    }

    /// Sends a request, or handles the reply to one.
    pub(super) fn act(
        &mut self,
        harness: &mut Harness,
        parts: &[PartitionId],
        works: &mut Vec<Work>,
        dice: &mut Dice,
    ) -> Option<Ended> {
        let Some(to) = self.asked else {
            self.asked = self.send(harness, parts, works);
            return None;
        };
        let reply = harness.has_reply(to).then(|| harness.take_reply(to))?;
        self.asked = None;
        let mut ended = None;
        self.next = match (self.next, reply) {
            (Next::Init, Reply::Producer(producer)) => {
                *self = Self { producer, member: self.member.take(), ..Self::new(self.name, self.group) };
                Next::Add
            }
            (Next::Add, Reply::Done) => {
                self.serial = works.len();
                let parts = (0..=dice.roll(4)).map(|_| dice.pick(parts)).collect();
                works.push(Work { producer: self.producer, parts, has_sent_commit: false, group: self.group });
                self.group.map_or(Next::Produce(0), Next::AddGroup)
            }
            (Next::AddGroup(group), Reply::Done) => Next::Stage(group),
            (Next::Stage(_), Reply::Done) => Next::Produce(0),
            (Next::Produce(index), Reply::Produced(_) | Reply::Duplicate(_)) => {
                let parts = &works[self.serial].parts;
                *self.sequences.entry(parts[index]).or_default() += 1;
                match dice.roll(12) {
                    _ if index + 1 < parts.len() => Next::Produce(index + 1),
                    0 => Next::Init,
                    1..=7 => Next::Commit(harness.now.mono_ms + dice.ms(2 * i64::from(TIMEOUT_MS))),
                    8 => Next::OperatorsAbort,
                    _ => Next::Commit(0),
                }
            }
            (Next::OperatorsAbort, _) => Next::Commit(0),
            (Next::Commit(_), Reply::Done) => {
                ended = Some(Ended::Committed(self.serial as u64));
                Next::Add
            }
            (Next::Commit(_), Reply::Refused(refusal)) if FENCED.contains(&refusal) => {
                ended = Some(Ended::Lost(self.producer, self.serial as u64)).filter(|_| !self.has_seen_restore);
                if self.member.is_some() && self.serial % 3 == 1 { Next::PlainCommit } else { Next::Init }
            }
            (Next::PlainCommit, Reply::Done) if !self.has_seen_restore => {
                ended = Some(Ended::Skipped(self.serial as u64));
                Next::Init
            }
            (Next::Commit(_), _) => self.next,
            _ => Next::Init,
        };
        ended
    }

    fn send(&self, harness: &mut Harness, parts: &[PartitionId], works: &mut [Work]) -> Option<ReplyTo> {
        Some(match self.next {
            Next::Init => harness.send_init(self.name, TIMEOUT_MS),
            Next::Add => harness.send_add(self.name, self.producer, parts),
            Next::AddGroup(group) => harness.send_add_group(self.name, self.producer, group),
            Next::Stage(group) => {
                harness.send_stage(self.name, self.producer, group, (parts[0], self.serial.try_into().unwrap()))
            }
            Next::PlainCommit => {
                harness.send_commit_as(self.member.clone()?, self.group?, parts[0], self.serial.try_into().unwrap())
            }
            Next::Produce(index) => self.produce(harness, works[self.serial].parts[index], index),
            Next::OperatorsAbort => harness.send(Command::AbortTxn { id: self.name.into(), seen: Default::default() }),
            Next::Commit(at_mono_ms) if harness.now.mono_ms < at_mono_ms => return None,
            Next::Commit(_) => {
                works[self.serial].has_sent_commit = true;
                harness.send_end(self.name, self.producer, Outcome::Commit)
            }
        })
    }

    fn produce(&self, harness: &mut Harness, part: PartitionId, index: usize) -> ReplyTo {
        let front = BatchHeader {
            attributes: 0x10,
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            base_sequence: self.sequences.get(&part).copied().unwrap_or(0),
            ..header(1)
        };
        let key = Some(Record { serial: self.serial as u64, index }.key());
        let entry = TestRecord { key, value: Some(b"value".to_vec()), ..TestRecord::default() };
        harness.send_batch(Bytes::from(assemble(&front, &encode(&[entry]))), Some(self.name), part)
    }
}
