//! Tests that compare a log on a simulated disk with a plain list of the appended batches.

mod append;
mod bytes_read;
mod compact;
mod crash;
mod damage;
mod dump;
mod flips;
mod indexes;
mod interrupted_recovery;
mod killed;
mod lifecycle;
mod read;
mod recovery;
mod retain;

use std::path::Path;
use std::sync::{Arc, LazyLock};

use oncelog_engine::batch::CodecBudget;
use oncelog_engine::batch::samples::{TestRecord, assemble, encode, header};
use oncelog_engine::batch::{BatchHeader, marker};
use oncelog_engine::dice::{Dice, one_seed, seeds};
use oncelog_engine::log::Incarnations;
use oncelog_engine::partition::{AbortedTxn, PartitionState};
use oncelog_engine::{Now, Outcome, Producer, SortedMap, TopicId};

use super::*;
use crate::StoreError;
use crate::mem_disk::MemDisk;

/// Accepts every leader epoch.
static ANY: LazyLock<Incarnations> = LazyLock::new(|| Incarnations::up_to(i32::MAX));

const DIR: &str = "t-0";
const TOPIC: TopicId = TopicId([7; 16]);

/// The sizes are so small that every test rolls and every read uses index entries.
const SETTINGS: SegmentSettings = SegmentSettings {
    segment_bytes: 4000,
    segment_index_bytes: 10 << 20,
    index_interval_bytes: 200,
    segment_ms: i64::MAX,
};

/// Adapts a partition's state to [`LogVisitor`].
struct State(PartitionState);

impl State {
    fn new() -> Self {
        Self(PartitionState::new(0, 0))
    }
}

impl LogVisitor for State {
    fn snapshot(&mut self, bytes: &[u8]) -> bool {
        self.0.restore(bytes, Now::default()).is_ok()
    }

    fn batch(&mut self, header: &BatchHeader, control: Option<&[u8]>) -> Option<AbortedTxn> {
        self.0.replay(header, control, Now::default())
    }
}

struct Rig {
    disk: MemDisk,
    log: Log,
    state: State,
    /// All appended batches.
    batches: Vec<Vec<u8>>,
    aborted: Vec<AbortedTxn>,
    point: Option<RecoveryPoint>,
    /// The leader epoch of new batches.
    epoch: i32,
    sequences: SortedMap<i64, i32>,
}

impl Rig {
    fn new() -> Self {
        Self::on(MemDisk::default())
    }

    fn on(disk: MemDisk) -> Self {
        let log = Log::create(Arc::new(disk.clone()), Path::new(DIR), TOPIC, 1, SETTINGS).unwrap();
        Self {
            disk,
            log,
            state: State::new(),
            batches: Vec::new(),
            aborted: Vec::new(),
            point: None,
            epoch: 1,
            sequences: SortedMap::new(),
        }
    }

    /// Builds the next batch, with `records` records of `value_bytes` each and consecutive timestamps from `at_ms`.
    fn data(&mut self, records: i32, value_bytes: usize, at_ms: i64, producer: Option<i64>) -> Vec<u8> {
        let entry = |at| TestRecord { delta_ms: at, value: Some(vec![b'v'; value_bytes]), ..TestRecord::default() };
        let payload = encode(&(0..i64::from(records)).map(entry).collect::<Vec<_>>());
        let mut front = header(records);
        front.base_offset = self.log.next_offset();
        front.leader_epoch = self.epoch;
        front.base_timestamp = at_ms;
        front.max_timestamp = at_ms + i64::from(records) - 1;
        if let Some(id) = producer {
            let sequence = self.sequences.entry(id).or_default();
            front.producer_id = id;
            front.producer_epoch = 0;
            front.base_sequence = *sequence;
            front.attributes = 1 << 4;
            *sequence += records;
        }
        assemble(&front, &payload)
    }

    fn end(&self, producer: i64, outcome: Outcome) -> Vec<u8> {
        let producer = Producer { id: producer, epoch: 0 };
        let marker = marker::TxnMarker { producer, outcome, coordinator_epoch: 1 };
        marker::write(&marker, self.log.next_offset(), self.epoch, 1000, false).to_vec()
    }

    fn append(&mut self, bytes: Vec<u8>) -> AppendResult {
        let appended = self.log.append(std::slice::from_ref(&bytes), 0).unwrap();
        self.took(bytes);
        appended
    }

    fn took(&mut self, bytes: Vec<u8>) {
        if let Some(aborted) = self.state.batch(&BatchHeader::read(&bytes).unwrap(), Some(&bytes)) {
            self.log.record_aborted(aborted);
            self.aborted.push(aborted);
        }
        self.batches.push(bytes);
    }

    fn append_data(&mut self, records: i32, value_bytes: usize, producer: Option<i64>) {
        let bytes = self.data(records, value_bytes, 1000 + self.log.next_offset(), producer);
        self.append(bytes);
    }

    fn sync(&mut self) {
        if let Some(job) = self.log.take_unsynced() {
            job.run().unwrap();
            self.log.record_synced(job.end());
        }
    }

    fn write_recovery_point(&mut self) {
        self.sync();
        let snapshot = self.state.0.snapshot();
        self.point = self.log.write_recovery_point(&snapshot, self.log.next_offset()).unwrap();
        assert!(self.point.is_some());
    }

    /// Opens the log on `disk` as after an unclean shutdown.
    fn reopened(&self, disk: &MemDisk, proven_end: Offset) -> Result<(Log, LogOpenReport, State), StoreError> {
        open(
            disk,
            LogFacts {
                point: self.point,
                log_start: 0,
                clean: false,
                proven_end,
                tail: CrashTail::MayBeTorn,
                starts: &ANY,
            },
        )
    }

    fn close(self) -> (MemDisk, Vec<Vec<u8>>, Vec<AbortedTxn>, RecoveryPoint) {
        let snapshot = self.state.0.snapshot();
        let point = self.log.close(&snapshot).unwrap();
        (self.disk, self.batches, self.aborted, point)
    }
}

fn clean_facts(point: Option<RecoveryPoint>) -> LogFacts<'static> {
    LogFacts { point, log_start: 0, clean: true, proven_end: 0, tail: CrashTail::MayBeTorn, starts: &ANY }
}

fn open(disk: &MemDisk, facts: LogFacts<'_>) -> Result<(Log, LogOpenReport, State), StoreError> {
    let mut state = State::new();
    let (log, opened) = Log::open(Arc::new(disk.clone()), Path::new(DIR), SETTINGS, facts, &mut state)?;
    Ok((log, opened, state))
}

fn request(from: Offset, limit: Offset) -> LogRead {
    LogRead { from, limit, max_bytes: usize::MAX, at_least_one: true, memory_bytes: usize::MAX, mode: ReadMode::Block }
}

/// All bytes of the log, read from the front.
fn read_all(reader: &LogReader, end: Offset) -> Vec<u8> {
    let (mut all, mut from) = (Vec::new(), reader.first_base());
    while from < end {
        let ReadOutcome::Bytes { bytes, next_offset } = reader.read(&request(from, end)).unwrap() else {
            panic!("cannot read at {from}")
        };
        assert!(next_offset > from, "stuck at {from}");
        all.extend(bytes);
        from = next_offset;
    }
    all
}

/// Computes the expected aborted transactions by brute force.
fn aborted_oracle(aborted: &[AbortedTxn], from: Offset, upper: Offset) -> Vec<(i64, Offset)> {
    let mut list: Vec<_> = aborted
        .iter()
        .filter(|entry| entry.last_offset >= from && entry.first_offset < upper)
        .map(|entry| (entry.first_offset, entry.producer_id))
        .collect();
    list.sort_unstable();
    list.into_iter().map(|(first, id)| (id, first)).collect()
}

/// Splits bytes into whole batches.
fn split(mut bytes: &[u8]) -> Vec<Vec<u8>> {
    let mut batches = Vec::new();
    while let Some(header) = BatchHeader::read(bytes) {
        let (batch, rest) = bytes.split_at(header.size().unwrap());
        batches.push(batch.to_vec());
        bytes = rest;
    }
    assert!(bytes.is_empty());
    batches
}

/// Appends interleaved transactions of three producers over several segments, and aborts some.
fn busy(rig: &mut Rig, rounds: usize, mut seed: u64) {
    let mut begun = [false; 4];
    for _ in 0..rounds {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let draw = usize::try_from(seed >> 33).unwrap();
        let producer = draw % 4;
        let id = i64::try_from(producer).unwrap();
        match draw / 4 % 3 {
            0 if begun[producer] => {
                let outcome = if draw / 12 % 2 == 0 { Outcome::Abort } else { Outcome::Commit };
                let bytes = rig.end(id, outcome);
                rig.append(bytes);
                begun[producer] = false;
            }
            1 => rig.append_data(1 + i32::try_from(draw / 12 % 5).unwrap(), draw / 60 % 90, None),
            _ => {
                rig.append_data(1 + i32::try_from(draw / 12 % 3).unwrap(), draw / 60 % 90, Some(id));
                begun[producer] = true;
            }
        }
    }
}
