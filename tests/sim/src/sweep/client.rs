//! A client that produces and consumes, and compares everything that it reads with what it was promised.

use std::collections::BTreeMap;

use bytes::Bytes;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::contents::BatchContents;
use oncelog_engine::batch::samples::{TestRecord, assemble, encode, header};
use oncelog_engine::catalog::CreateTopic;
use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::{Offset, Outcome, PartitionId, Producer, Refusal, ReplyTo, TopicId};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::requests::uncompared;
use oncelog_runtime::harness::requests::{at, committed_of, split};
use oncelog_runtime::messages::{Command, Outgoing, PartitionMessage, Reply};
use oncelog_runtime::owners::partition::published::Availability;
use oncelog_store::StoreError;
use oncelog_store::log::{LogRead, ReadMode, ReadOutcome};

use super::broker::{Broker, PAUSE_MS, PAUSES_MAX};
use crate::sizes::small_disk;

const ID: &str = "a";
const GROUP: &str = "g";
const TOPIC: &str = "t";
const KEYS: usize = 3;

/// The key and value at each offset.
type Records = BTreeMap<Offset, (Vec<u8>, Vec<u8>)>;

/// What the broker has promised.
#[derive(Clone, Default)]
pub(super) struct Promises {
    committed: BTreeMap<PartitionId, Records>,
    /// The group's offset in the first partition.
    offset: Option<Offset>,
    /// The log start may move up to this offset.
    pub(super) may_start_at: BTreeMap<PartitionId, Offset>,
    /// Whether a record may be missing if a later one has its key.
    pub(super) is_compacted: bool,
}

pub(super) struct Client {
    pub(super) broker: Broker,
    pub(super) parts: Vec<PartitionId>,
    pub(super) promises: Promises,
    producer: Option<Producer>,
    sequences: BTreeMap<PartitionId, i32>,
    /// The acknowledged records of the open transaction.
    open: BTreeMap<PartitionId, Records>,
    staged: Option<Offset>,
    /// Numbers the records, topics and offsets.
    serial: u8,
}

/// Writing.
impl Client {
    pub(super) fn new(tracing: bool) -> Self {
        Self::of(Broker::on(small_disk(), tracing), Vec::new(), Promises::default())
    }

    pub(super) fn of(broker: Broker, parts: Vec<PartitionId>, promises: Promises) -> Self {
        let (sequences, open) = (BTreeMap::new(), BTreeMap::new());
        Self { broker, parts, promises, producer: None, sequences, open, staged: None, serial: 0 }
    }

    fn next_serial(&mut self) -> u8 {
        self.serial += 1;
        self.serial
    }

    pub(super) fn create_topic(&mut self, partitions: i32) {
        let spec = CreateTopic { partitions: Some(partitions), ..CreateTopic::by_defaults(TOPIC) };
        let id = TopicId([self.next_serial(); 16]);
        self.broker.ask(|harness| harness.send(Command::CreateTopics(vec![(spec.clone(), id)]))).expect("CreateTopics");
        let topic = self.broker.harness.catalog.topic(TOPIC).expect("P1: the topic exists");
        assert_eq!(topic.id, id, "P1: a deleted topic is back");
        self.parts = topic.parts.clone();
    }

    pub(super) fn delete_topic(&mut self) {
        self.broker.ask(|harness| harness.send_delete(TOPIC)).expect("DeleteTopics");
        assert!(self.broker.harness.catalog.topic(TOPIC).is_none(), "P1: the topic is deleted");
        (self.parts, self.promises, self.open, self.staged) = Default::default();
    }

    /// Starts a new producer, which aborts the open transaction.
    fn init(&mut self) -> Producer {
        let producer = match self.broker.ask(|harness| harness.send_init(ID, 600_000)) {
            Ok(Reply::Producer(producer)) => producer,
            other => panic!("InitProducerId: {other:?}"),
        };
        (self.producer, self.sequences, self.open, self.staged) =
            (Some(producer), BTreeMap::new(), BTreeMap::new(), None);
        producer
    }

    /// Begins a transaction in all partitions, and writes its first record.
    pub(super) fn begin(&mut self, part: usize, bytes: usize) {
        let producer = self.producer.unwrap_or_else(|| self.init());
        let add = |client: &mut Self, producer| {
            let parts = client.parts.clone();
            client.broker.ask(|harness| harness.send_add(ID, producer, &parts)).expect("AddPartitionsToTxn");
        };
        add(self, producer);
        let restarts = self.broker.restarts;
        if let Err(refusal) = self.try_produce(part, bytes) {
            // A failed flush may lose an AddPartitionsToTxn that no acknowledged write depends on.
            assert!(self.broker.restarts > restarts, "an open transaction is refused: {refusal:?}");
            let producer = self.init();
            add(self, producer);
            self.produce(part, bytes);
        }
    }

    pub(super) fn produce(&mut self, part: usize, bytes: usize) {
        self.try_produce(part, bytes).expect("an open transaction is refused");
    }

    fn try_produce(&mut self, part: usize, bytes: usize) -> Result<(), Refusal> {
        let (part, producer, serial) = (self.parts[part], self.producer.expect("a producer"), self.next_serial());
        let sequence = *self.sequences.entry(part).or_default();
        let (key, value) = (vec![u8::try_from(sequence as usize % KEYS).unwrap()], vec![serial; bytes]);
        let (producer_id, producer_epoch) = (producer.id, producer.epoch);
        let front = BatchHeader { attributes: 0x10, producer_id, producer_epoch, base_sequence: sequence, ..header(1) };
        let entry = TestRecord { key: Some(key.clone()), value: Some(value.clone()), ..TestRecord::default() };
        let batch = Bytes::from(assemble(&front, &encode(&[entry])));
        for _ in 0..PAUSES_MAX {
            match uncompared(self.broker.ask(|harness| harness.send_batch(batch.clone(), Some(ID), part))?) {
                Reply::Produced(produced) => {
                    self.sequences.insert(part, sequence + 1);
                    self.open.entry(part).or_default().insert(produced.base_offset, (key, value));
                    return Ok(());
                }
                Reply::Unverified => drop(self.broker.ask(|harness| harness.send_verify(ID, producer, part))?),
                other => panic!("Produce: {other:?}"),
            }
        }
        panic!("P6: a grant never arrives");
    }

    /// Adds an offset to the open transaction.
    pub(super) fn stage(&mut self) {
        let (producer, part, offset) = (self.producer.expect("a producer"), self.parts[0], self.next_serial().into());
        let add = |harness: &mut Harness| harness.send_add_group(ID, producer, GROUP);
        let stage = |harness: &mut Harness| -> ReplyTo { harness.send_stage(ID, producer, GROUP, (part, offset)) };
        // A failed flush may lose the first of the two requests.
        let staged = (0..2).any(|_| self.broker.ask(add).and_then(|_| self.broker.ask(stage)).is_ok());
        assert!(staged, "an offset is refused");
        self.staged = Some(offset);
    }

    pub(super) fn end(&mut self, outcome: Outcome) {
        let producer = self.producer.expect("a producer");
        self.broker.ask(|harness| harness.send_end(ID, producer, outcome)).expect("EndTxn");
        let (records, staged) = (std::mem::take(&mut self.open), self.staged.take());
        if outcome == Outcome::Commit {
            for (part, records) in records {
                self.promises.committed.entry(part).or_default().extend(records);
            }
            self.promises.offset = staged.or(self.promises.offset);
        }
    }

    /// Runs a transaction with one record for each pair of a partition and a size.
    pub(super) fn transact(&mut self, records: &[(usize, usize)], outcome: Outcome) {
        self.begin(records[0].0, records[0].1);
        records[1..].iter().for_each(|(part, bytes)| self.produce(*part, *bytes));
        self.end(outcome);
    }
}

/// Reading.
impl Client {
    /// Reads a partition through the failing disk. A consumer may get an error, but never a gap or a wrong record.
    /// Returns whether it reached the last stable offset.
    pub(super) fn consume(&mut self, part: usize) -> bool {
        let part = self.parts[part];
        self.broker.harness.deliver(Outgoing::Partition(part, PartitionMessage::Load));
        self.broker.wait(0);
        let shared = &self.broker.harness.parts[&part].shared;
        let (view, Some(reader)) = (shared.published(), shared.reader()) else { return false };
        if view.log_start < 0 {
            return false;
        }
        reader.close_sealed_files();
        let (mut from, limit, mode) = (view.log_start, view.last_stable, ReadMode::Block);
        while from < limit {
            let read = LogRead { from, limit, max_bytes: 1 << 20, at_least_one: true, memory_bytes: usize::MAX, mode };
            let fetch = || Ok::<_, StoreError>((reader.read(&read)?, reader.aborted(from, limit, mode)?));
            let Ok((outcome, aborted)) = fetch() else {
                assert!(self.broker.faults.struck() > 0, "a read fails, and no call has failed");
                return false;
            };
            let ReadOutcome::Bytes { bytes, next_offset } = outcome else {
                panic!("P1: a consumer of {part:?} is told that offset {from} is deleted: {view:?}");
            };
            assert!(next_offset > from, "P6: a consumer of {part:?} gets neither records nor an error at {from}");
            let (mut batches, mut found) = (Vec::new(), Records::new());
            split(&bytes, &mut batches);
            for batch in committed_of(batches, aborted.expect("the read blocks")) {
                let bytes = assemble(&batch.header, &batch.payload);
                let contents = BatchContents::of(&bytes, usize::MAX).unwrap();
                let records = contents.records().map(Result::unwrap).filter(|record| record.offset >= from);
                found.extend(records.map(|at| (at.offset, (at.key.unwrap().to_vec(), at.value.unwrap().to_vec()))));
            }
            self.promises.check(part, from..next_offset, &found);
            from = next_offset;
        }
        true
    }

    /// Waits until every partition is served without an open transaction, and checks all records and the offset.
    pub(super) fn check_everything(&mut self) {
        for (index, part) in self.parts.clone().into_iter().enumerate() {
            let is_served = |client: &mut Self| {
                client.broker.harness.deliver(Outgoing::Partition(part, PartitionMessage::Load));
                client.broker.wait(0);
                let view = client.broker.harness.published(part);
                view.availability == Availability::Open && view.last_stable == view.high_watermark
            };
            let mut pauses = 0;
            while !is_served(self) {
                pauses += 1;
                assert!(pauses < PAUSES_MAX, "P6: {part:?} is stuck: {:?}", self.broker.harness.published(part));
                self.broker.wait(PAUSE_MS);
            }
            let (view, promises) = (self.broker.harness.published(part), &self.promises);
            let last = promises.committed.get(&part).and_then(|records| records.keys().next_back());
            assert!(last.is_none_or(|last| *last < view.last_stable), "P1: {part:?} ends before {last:?}: {view:?}");
            assert!(view.log_start <= promises.may_start_at.get(&part).copied().unwrap_or(0), "P1: {part:?} {view:?}");
            assert!(self.consume(index), "P6: {part:?} cannot be read");
        }
        let wanted = self.promises.offset.map_or(OffsetLookup::Absent, |offset| OffsetLookup::At(at(offset)));
        assert_eq!(self.broker.harness.offset(GROUP, self.parts[0], true), wanted, "P2: the group's offset");
    }
}

impl Promises {
    /// Checks what a `read_committed` consumer found in a range of offsets.
    fn check(&self, part: PartitionId, offsets: std::ops::Range<Offset>, found: &Records) {
        let none = Records::new();
        let committed = self.committed.get(&part).unwrap_or(&none);
        for (offset, record) in found {
            assert!(committed.get(offset) == Some(record), "P3, P5: {part:?} shows an uncommitted record at {offset}");
        }
        for (offset, (key, _)) in committed.range(offsets) {
            let is_replaced = self.is_compacted && committed.range(offset + 1..).any(|(_, (later, _))| later == key);
            assert!(found.contains_key(offset) || is_replaced, "P1, P2: {part:?} lacks the record at {offset}");
        }
    }
}
