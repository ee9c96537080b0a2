//! Compares compacted logs with a plain list of records, from which a naive model removes what compaction may remove.

mod known;
mod repairs;
mod swaps;

use proptest::prelude::*;

use oncelog_engine::batch::contents::BatchContents;
use oncelog_engine::batch::samples::{attributes, compress};
use oncelog_engine::compaction::CompactionConfig;

use super::*;

const RETENTION_MS: i64 = 100;
const START_MS: i64 = 1_000_000;

const EAGER: CompactionConfig = CompactionConfig {
    min_dirty_ratio: 0.0,
    min_lag_ms: 0,
    max_lag_ms: None,
    delete_retention_ms: RETENTION_MS,
    follow_up_ms: 0,
    segment_bytes: 1500,
    segment_ms: i64::MAX,
    merge_span_ms: None,
};

const LIMITS: PassLimits = PassLimits { map_bytes: 1 << 16, seed: 1, step_bytes: 300, low_free_bytes: 0 };

/// A record as a consumer sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Seen {
    offset: Offset,
    timestamp: i64,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: usize,
}

/// A record in the model.
#[derive(Debug, Clone)]
struct Written {
    seen: Seen,
    /// The producer whose transaction has yet to end.
    open_by: Option<i64>,
    horizon_ms: Option<i64>,
}

#[derive(Debug, Clone)]
pub(super) enum Act {
    /// A transactional producer or none, a codec, and the key of each record with whether it has a value. Key 0 is null.
    Write(Option<i64>, i16, Vec<(u8, bool)>),
    End(i64, Outcome),
    Roll,
    Wait(i64),
    /// Compacts until nothing is due, with this much memory for keys.
    Compact(usize),
    /// Restarts after a kill, with the producer snapshots or without them.
    Restart(bool),
}

pub(super) struct Compacted {
    pub(super) rig: Rig,
    model: Vec<Written>,
    now_ms: i64,
    settings: CompactionConfig,
}

/// Returns keys of many lengths. The long ones differ only in their last byte.
fn key(number: u8) -> Option<Vec<u8>> {
    let length = [0, 1, 31, 32, 33, 200][usize::from(number) % 6];
    (number > 0).then(|| vec![b'k'; length].into_iter().chain((number != 6).then_some(number)).collect())
}

impl Compacted {
    pub(super) fn on(rig: Rig) -> Self {
        Self { rig, model: Vec::new(), now_ms: START_MS, settings: EAGER }
    }

    fn after(acts: &[Act]) -> Self {
        let mut log = Self::on(Rig::new());
        acts.iter().for_each(|act| log.play(act));
        log
    }

    pub(super) fn play(&mut self, act: &Act) {
        match act {
            Act::Write(producer, codec, records) => self.write(*producer, *codec, records),
            Act::End(producer, outcome) => {
                self.rig.append(self.rig.end(*producer, *outcome));
                self.model.retain(|record| record.open_by != Some(*producer) || *outcome == Outcome::Commit);
                self.model.iter_mut().for_each(|record| record.open_by = record.open_by.filter(|by| by != producer));
            }
            Act::Roll => {
                self.rig.sync();
                self.rig.log.roll(0).unwrap();
            }
            Act::Wait(ms) => self.now_ms += ms,
            Act::Compact(map_bytes) => {
                self.rig.write_recovery_point();
                let end = self.clean_end();
                self.compact(PassLimits { map_bytes: *map_bytes, ..LIMITS }).unwrap();
                self.compact_model(end);
            }
            Act::Restart(keeps_snapshots) => {
                self.rig.sync();
                let disk = self.rig.disk.killed();
                for name in names(&disk).iter().filter(|name| name.ends_with(".snapshot") && !keeps_snapshots) {
                    crate::disk::Disk::remove(&disk, &Path::new(DIR).join(name)).unwrap();
                }
                *self = self.on_disk(disk);
                self.rig.epoch += 1;
            }
        }
    }

    fn write(&mut self, producer: Option<i64>, codec: i16, records: &[(u8, bool)]) {
        let base_offset = self.rig.log.next_offset();
        let entry = |(offset, (number, has_value)): (Offset, &(u8, bool))| TestRecord {
            delta_ms: offset * 7 % 11,
            key: key(*number),
            value: has_value.then(|| format!("value {offset}").into_bytes()),
            headers: vec![("name", Some("text")); usize::from(*number % 2)],
        };
        let entries: Vec<TestRecord> = (base_offset..).zip(records).map(entry).collect();
        let sample = self.rig.data(i32::try_from(records.len()).unwrap(), 0, 2000 + base_offset * 13 % 50, producer);
        let mut front = BatchHeader::read(&sample).unwrap();
        front.attributes |= attributes(codec);
        front.max_timestamp = front.base_timestamp + entries.iter().map(|entry| entry.delta_ms).max().unwrap();
        self.rig.append(assemble(&front, &compress(codec, &encode(&entries))));
        for (offset, TestRecord { delta_ms, key, value, headers }) in (base_offset..).zip(entries) {
            let seen = Seen { offset, timestamp: front.base_timestamp + delta_ms, key, value, headers: headers.len() };
            self.model.push(Written { seen, open_by: producer, horizon_ms: None });
        }
    }

    /// Opens the log on another disk, and checks that its producers are what they were (T-558).
    fn on_disk(&self, disk: MemDisk) -> Self {
        let (log, opened, state) = self.rig.reopened(&disk, 0).unwrap();
        let writers = |state: &State| {
            let all = state.0.describe().into_iter().filter(|producer| producer.last_sequence >= 0);
            all.map(|it| (it.id, it.epoch, it.last_sequence, it.current_txn_start)).collect::<Vec<_>>()
        };
        assert_eq!(writers(&state), writers(&self.rig.state));
        assert_eq!((opened.next_offset, opened.aborted), (self.rig.log.next_offset(), TxnIndexes::Intact));
        let Rig { point, epoch, sequences, .. } = &self.rig;
        let rig = Rig { disk, log, state, point: *point, epoch: *epoch, sequences: sequences.clone(), ..Rig::new() };
        Self { rig, model: self.model.clone(), ..*self }
    }

    fn stable(&self) -> Offset {
        self.rig.state.0.first_unstable().unwrap_or(self.rig.log.next_offset())
    }

    /// The last segment boundary below which no transaction is open (T-550).
    fn clean_end(&self) -> Offset {
        self.rig.log.extents().iter().map(|span| span.base).filter(|base| *base <= self.stable()).max().unwrap()
    }

    fn pass(&self, limits: PassLimits) -> Result<Option<CompactionPass>, StoreError> {
        let (reader, producers) = (self.rig.log.reader(), self.rig.state.0.last_writes());
        let need = reader.compaction_need(&self.settings, self.stable(), self.now_ms)?;
        Ok(need.is_due.then(|| {
            CompactionPass::new(reader, self.settings, need.end, self.stable(), producers, limits, self.now_ms)
        }))
    }

    /// Runs passes until none is due, and returns their number.
    fn compact(&mut self, limits: PassLimits) -> Result<usize, StoreError> {
        for passes in 0..2000 {
            let Some(mut pass) = self.pass(limits)? else { return Ok(passes) };
            while let Some(mut change) = next_change(&mut pass)? {
                assert!(self.rig.log.apply(&mut change)?);
            }
        }
        panic!("compaction does not end")
    }

    fn compact_model(&mut self, end: Offset) {
        let (all, now_ms, last) = (self.model.clone(), self.now_ms, self.stable() - 1);
        self.model.retain_mut(|Written { seen, horizon_ms, .. }| {
            let replaces =
                |other: &Written| other.seen.key == seen.key && (seen.offset + 1..end).contains(&other.seen.offset);
            seen.offset >= end
                || seen.key.is_none()
                || !all.iter().any(replaces)
                    && (seen.value.is_some()
                        || now_ms < *horizon_ms.get_or_insert(now_ms + RETENTION_MS)
                        || seen.offset == last)
        });
    }

    fn expected(&self) -> Vec<Seen> {
        self.model.iter().map(|record| record.seen.clone()).filter(|seen| seen.offset < self.stable()).collect()
    }

    /// Returns what a read_committed consumer gets that starts at `from` and fetches `max_bytes` at a time.
    fn consume(&self, mut from: Offset, max_bytes: usize) -> Vec<Seen> {
        let (reader, limit, mut seen) = (self.rig.log.reader(), self.stable(), Vec::new());
        while from < limit {
            let read = reader.read(&LogRead { max_bytes, ..request(from, limit) }).unwrap();
            let ReadOutcome::Bytes { bytes, next_offset } = read else { panic!("{read:?} at {from}") };
            assert!(next_offset > from, "C-77: stuck at {from}");
            let mut aborted = reader.aborted(from, next_offset, ReadMode::Block).unwrap().unwrap();
            for batch in split(&bytes) {
                let header = BatchHeader::read(&batch).unwrap();
                let at =
                    aborted.iter().position(|(id, first)| *id == header.producer_id && *first <= header.last_offset());
                match (marker::read(&batch), at) {
                    (Some(marker), Some(at)) if marker.outcome == Some(Outcome::Abort) => drop(aborted.remove(at)),
                    (None, None) => seen.extend(records_of(&batch).into_iter().filter(|seen| seen.offset >= from)),
                    (Some(_) | None, _) => {}
                }
            }
            from = next_offset;
        }
        seen
    }

    fn batches(&self) -> Vec<Vec<u8>> {
        split(&read_all(&self.rig.log.reader(), self.rig.log.next_offset()))
    }

    fn damage(&self, disk: &MemDisk) -> Vec<FileFinding> {
        let facts = LogFacts {
            point: self.rig.point,
            log_start: 0,
            clean: false,
            proven_end: 0,
            tail: CrashTail::MayBeTorn,
            starts: &ANY,
        };
        let found = verify(&(Arc::new(disk.clone()) as _), Path::new(DIR), &facts, &mut |_| {}).unwrap();
        found.findings.into_iter().filter(|finding| finding.kind == FindingKind::Damage).collect()
    }

    fn check(&self) {
        let (expected, middle) = (self.expected(), self.stable() / 2);
        assert_eq!(self.consume(0, usize::MAX), expected);
        assert_eq!(
            self.consume(middle, 1),
            expected.into_iter().filter(|seen| seen.offset >= middle).collect::<Vec<_>>()
        );
        assert_eq!(self.damage(&self.rig.disk), []);
        let stored: Vec<Seen> = self.batches().iter().flat_map(|batch| records_of(batch)).collect();
        let (reader, all) = (self.rig.log.reader(), 0..self.rig.log.next_offset());
        let first_at = |ms: i64| stored.iter().find(|seen| seen.timestamp >= ms).map(|seen| seen.offset);
        let offset = |search: TimestampSearch| search.found().map(|found| found.offset);
        for ms in [0, 2020, 2045, 2058] {
            assert_eq!(offset(reader.offset_for_timestamp(ms, all.clone(), CodecBudget::MAX).unwrap()), first_at(ms));
        }
        let largest = stored.iter().map(|seen| seen.timestamp).max();
        assert_eq!(offset(reader.max_timestamp(all, CodecBudget::MAX).unwrap()), largest.and_then(first_at), "T-522");
    }
}

fn next_change(pass: &mut CompactionPass) -> Result<Option<Box<CompactionChange>>, StoreError> {
    loop {
        match pass.step()? {
            CompactionStep::Read(_) => {}
            CompactionStep::Change(change) => return Ok(Some(change)),
            CompactionStep::Done => return Ok(None),
        }
    }
}

fn records_of(batch: &[u8]) -> Vec<Seen> {
    let contents = BatchContents::of(batch, usize::MAX).unwrap();
    let seen = contents.records().map(Result::unwrap).map(|record| Seen {
        offset: record.offset,
        timestamp: record.timestamp,
        key: record.key.map(<[u8]>::to_vec),
        value: record.value.map(<[u8]>::to_vec),
        headers: record.headers().count(),
    });
    seen.collect()
}

fn names(disk: &MemDisk) -> Vec<String> {
    crate::disk::Disk::list(disk, Path::new(DIR)).unwrap()
}

/// A fixed history with every codec, tombstones, and transactions that cross segments. All of them end.
pub(super) fn history(rounds: u8) -> Vec<Act> {
    let mut acts = Vec::new();
    for round in 0..rounds {
        let (producer, codec) = (i64::from(round % 3), i16::from(round % 6));
        acts.push(Act::Write(Some(producer), codec, vec![(1 + round % 5, true), (1 + round % 7, round % 4 != 1)]));
        acts.push(Act::Write(None, codec, vec![(round % 9, round % 5 != 3), (20 + round, true)]));
        acts.extend((round % 2 == 1).then_some(Act::Roll));
        acts.push(Act::End((producer + 2) % 3, if round % 3 == 1 { Outcome::Abort } else { Outcome::Commit }));
    }
    acts.extend((0..3).map(|producer| Act::End(producer, Outcome::Commit)).chain([Act::Roll]));
    acts
}

/// The kill loses the entry that the roll added to the time index, and the second startup does not scan the segment.
#[test]
fn a_segment_that_recovery_has_indexed_keeps_its_largest_timestamp() {
    // With some of these lengths, the largest timestamp comes after the last regular entry of the index.
    for batches in 1..=24 {
        let writes = vec![Act::Write(None, 0, vec![(0, true)]); batches];
        let mut log = Compacted::after(&[writes, vec![Act::Roll, Act::Restart(true)]].concat());
        log.rig.write_recovery_point();
        log.play(&Act::Restart(true));
        log.check();
    }
}

fn act() -> impl Strategy<Value = Act> {
    let records = prop::collection::vec((0..12_u8, prop::bool::weighted(0.75)), 1..6);
    let outcome = prop::sample::select(vec![Outcome::Commit, Outcome::Abort]);
    prop_oneof![
        10 => (prop::option::of(0..3_i64), 0..6_i16, records).prop_map(|(by, codec, all)| Act::Write(by, codec, all)),
        9 => (0..3_i64, outcome).prop_map(|(producer, outcome)| Act::End(producer, outcome)),
        4 => Just(Act::Roll),
        2 => (0..2 * RETENTION_MS).prop_map(Act::Wait),
        3 => prop::sample::select(vec![16, 64, 200, 1 << 16]).prop_map(Act::Compact),
        1 => any::<bool>().prop_map(Act::Restart),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_compacted_log_equals_the_model(acts in prop::collection::vec(act(), 20..90)) {
        let mut log = Compacted::on(Rig::new());
        for act in acts.iter().chain(&[Act::Wait(RETENTION_MS), Act::Compact(200), Act::Restart(false)]) {
            log.play(act);
            if matches!(act, Act::Compact(_) | Act::Restart(_)) {
                log.check();
            }
        }
    }
}

#[test]
fn no_segment_is_replaced_on_a_disk_that_would_lose_it() {
    let mut log = Compacted::on(Rig::on(MemDisk::like_smb()));
    log.play(&Act::Write(None, 0, vec![(1, true), (1, true)]));
    log.play(&Act::Roll);
    log.rig.write_recovery_point();
    assert!(matches!(log.compact(LIMITS), Err(StoreError::Busy(why)) if why.contains("SMB")));
    assert_eq!(log.consume(0, 1 << 20), log.expected());
}
