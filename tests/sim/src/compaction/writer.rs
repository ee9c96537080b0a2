//! A producer of keyed records that sends one request at a time, and starts over after any refusal.

use bytes::Bytes;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::samples::{TestRecord, assemble, encode, header};
use oncelog_engine::{Offset, Outcome, PartitionId, Producer, ReplyTo};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::requests::uncompared;
use oncelog_runtime::messages::Reply;

use crate::dice::Dice;

/// The value of every record in a transaction that its writer will abort.
pub(super) const ABORTED: &[u8] = b"aborted";
pub(super) const TIMEOUT_MS: i32 = 10_000;
const KEYS: u64 = 12;
const RECORDS: i32 = 3;

#[derive(Clone, Copy)]
enum Asked {
    Init,
    Add,
    Produce,
    End,
}

pub(super) struct Writer {
    /// The transactional id, if the writer uses transactions.
    name: Option<&'static str>,
    producer: Option<Producer>,
    sequence: i32,
    outcome: Outcome,
    asked: Option<(Asked, ReplyTo)>,
    /// The acknowledged offsets of the open transaction.
    offsets: Vec<Offset>,
}

impl Writer {
    pub(super) fn new(name: Option<&'static str>) -> Self {
        Self { name, producer: None, sequence: 0, outcome: Outcome::Commit, asked: None, offsets: Vec::new() }
    }

    pub(super) fn disconnect(&mut self) {
        *self = Self::new(self.name);
    }

    /// Handles the reply, if there is one, and sends the next request. Returns the offsets that are now known as committed.
    pub(super) fn act(&mut self, harness: &mut Harness, part: PartitionId, dice: &mut Dice) -> Vec<Offset> {
        let answered = match self.asked {
            Some((_, to)) if !harness.has_reply(to) => return Vec::new(),
            asked => asked.map(|(asked, to)| (asked, uncompared(harness.take_reply(to)))),
        };
        let next = match answered {
            Some((Asked::Init, Reply::Producer(producer))) => {
                self.producer = Some(producer);
                Asked::Add
            }
            Some((Asked::Add, Reply::Done)) => Asked::Produce,
            Some((Asked::Produce, Reply::Produced(produced))) => {
                self.offsets.extend(produced.base_offset..produced.base_offset + i64::from(RECORDS));
                self.sequence += RECORDS;
                if self.name.is_some() && dice.once_in(2) { Asked::End } else { Asked::Produce }
            }
            Some((Asked::End, Reply::Done)) => Asked::Add,
            Some(_) | None => {
                self.disconnect();
                if self.name.is_some() { Asked::Init } else { Asked::Produce }
            }
        };
        let is_over = self.name.is_none() || matches!(next, Asked::Add);
        let ended = if is_over { std::mem::take(&mut self.offsets) } else { Vec::new() };
        let committed = if self.outcome == Outcome::Commit { ended } else { Vec::new() };
        let to = match (next, self.name.zip(self.producer)) {
            (Asked::Init, _) => harness.send_init(self.name.unwrap(), TIMEOUT_MS),
            (Asked::Add, Some((name, producer))) => {
                self.outcome = dice.pick(&[Outcome::Commit, Outcome::Commit, Outcome::Abort]);
                harness.send_add(name, producer, &[part])
            }
            (Asked::End, Some((name, producer))) => harness.send_end(name, producer, self.outcome),
            _ => self.produce(harness, part, dice),
        };
        self.asked = Some((next, to));
        committed
    }

    fn produce(&self, harness: &mut Harness, part: PartitionId, dice: &mut Dice) -> ReplyTo {
        let entry = |_| {
            let value = match self.outcome {
                Outcome::Abort => Some(ABORTED.to_vec()),
                Outcome::Commit => (!dice.once_in(4)).then(|| dice.draw().to_be_bytes().to_vec()),
            };
            // Some keys are rare, so that old records and tombstones stay for several passes.
            let keys = if dice.once_in(5) { 8 * KEYS } else { KEYS };
            TestRecord { key: Some(dice.roll(keys).to_string().into_bytes()), value, ..TestRecord::default() }
        };
        let entries: Vec<TestRecord> = (0..RECORDS).map(entry).collect();
        let front = self.producer.map_or(header(RECORDS), |producer| BatchHeader {
            attributes: 0x10,
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            base_sequence: self.sequence,
            ..header(RECORDS)
        });
        harness.send_batch(Bytes::from(assemble(&front, &encode(&entries))), self.name, part)
    }
}
