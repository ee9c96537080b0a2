//! Recovery of a partition: the input writes a log, stops it or cuts the power, and damages its files.

use std::hint::black_box;
use std::path::Path;
use std::sync::Arc;

use oncelog_engine::batch::marker::{self, TxnMarker};
use oncelog_engine::batch::{BatchHeader, CodecBudget, samples};
use oncelog_engine::log::{Incarnations, SegmentSettings};
use oncelog_engine::partition::{AbortedTxn, PartitionState};
use oncelog_engine::{Now, Outcome, Producer, TopicId};
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::log::{CrashTail, FindingKind, Log, LogFacts, LogRead, LogVisitor, ReadMode, ReadOutcome, verify};
use oncelog_store::mem_disk::{MemDisk, PowerCut};

use super::batches::payload;
use super::{Choices, Seeds, random_choices};

pub(crate) const DIR: &str = "t-0";
pub(crate) const SETTINGS: SegmentSettings = SegmentSettings {
    segment_bytes: 800,
    segment_index_bytes: 1 << 20,
    index_interval_bytes: 150,
    segment_ms: i64::MAX,
};

struct State(PartitionState);

impl LogVisitor for State {
    fn snapshot(&mut self, bytes: &[u8]) -> bool {
        self.0.restore(bytes, Now::default()).is_ok()
    }

    fn batch(&mut self, header: &BatchHeader, control: Option<&[u8]>) -> Option<AbortedTxn> {
        self.0.replay(header, control, Now::default())
    }
}

/// A record of the writes to the log.
#[derive(Default)]
struct History {
    batches: Vec<(BatchHeader, Vec<u8>)>,
    aborted: Vec<AbortedTxn>,
}

pub(crate) fn check(input: &[u8]) {
    let mut choices = Choices(input);
    let starts = Incarnations::up_to(1);
    let mut how = LogFacts {
        point: None,
        log_start: 0,
        clean: false,
        proven_end: 0,
        tail: CrashTail::MayBeTorn,
        starts: &starts,
    };
    let (memory, history) = write(&mut choices, &mut how);
    let cuts = [PowerCut::LoseNothing, PowerCut::LoseAll, PowerCut::Seed(choices.byte().into())];
    let cut = choices.pick(&cuts);
    let memory = memory.crash(cut);
    let damaged: Vec<String> = (0..choices.below(4)).map(|_| damage(&memory, &mut choices)).collect();
    let intact = |kind: &str| !damaged.iter().any(|name| name.contains(kind));
    let disk: Arc<dyn Disk> = Arc::new(memory.clone());
    let verified = verify(&disk, Path::new(DIR), &how, &mut |_| ());
    // Sectors that arrive out of order leave a hole, which `verify` cannot tell from damage.
    if damaged.is_empty() && (how.clean || !matches!(cut, PowerCut::Seed(_))) {
        let findings = verified.unwrap().findings;
        assert!(findings.iter().all(|finding| finding.kind != FindingKind::Damage), "{findings:?}");
    }
    let log = match open(&memory, how) {
        Err(StoreError::Damaged(_)) if !damaged.is_empty() => return,
        opened => opened.unwrap(),
    };
    let (reader, end) = (log.reader(), log.next_offset());
    assert!(end >= how.proven_end, "synced records are lost without an error: {damaged:?}");
    for (header, written) in history.batches.iter().filter(|(header, _)| header.base_offset < end) {
        let from = header.last_offset();
        let wish = LogRead {
            from,
            limit: end,
            max_bytes: 1,
            at_least_one: true,
            memory_bytes: 1 << 20,
            mode: ReadMode::Block,
        };
        // Below the recovery point, reads rely on neighboring headers, and damage in several places can make those agree.
        let is_checked = intact(".log") || how.point.is_none();
        match reader.read(&wish) {
            Ok(ReadOutcome::Bytes { bytes, .. }) if is_checked => {
                assert_eq!(bytes.get(16..), written.get(16..), "offset {from}: {damaged:?}");
            }
            other => assert!(!damaged.is_empty(), "offset {from}: {other:?}"),
        }
    }
    drop(black_box(reader.offset_for_timestamp(end / 2, 0..end, CodecBudget::INLINE)));
    drop(black_box(reader.max_timestamp(0..end, CodecBudget::INLINE)));
    let listed = reader.aborted(0, end, ReadMode::Block);
    if intact(".log") && intact("txnindex") {
        let kept = history.aborted.iter().filter(|aborted| aborted.last_offset < end);
        let mut expected: Vec<_> = kept.map(|aborted| (aborted.producer_id, aborted.first_offset)).collect();
        expected.sort_by_key(|(_, first_offset)| *first_offset);
        assert_eq!(listed.unwrap(), Some(expected), "{damaged:?}");
    }
    if intact(".log") {
        let again = open(&memory.crash(PowerCut::LoseAll), how).unwrap();
        assert_eq!(again.next_offset(), end, "what recovery accepted was not on disk: {damaged:?}");
    }
}

fn open(disk: &MemDisk, how: LogFacts<'_>) -> Result<Log, StoreError> {
    let mut state = State(PartitionState::new(0, 0));
    Log::open(Arc::new(disk.clone()), Path::new(DIR), SETTINGS, how, &mut state).map(|(log, _)| log)
}

fn write(choices: &mut Choices<'_>, how: &mut LogFacts<'_>) -> (MemDisk, History) {
    let disk = MemDisk::default();
    let mut log = Log::create(Arc::new(disk.clone()), Path::new(DIR), TopicId([7; 16]), 1, SETTINGS).unwrap();
    let (mut state, mut history) = (State(PartitionState::new(0, 0)), History::default());
    for _ in 0..choices.below(20) {
        let batch = batch(choices.byte(), log.next_offset());
        let header = BatchHeader::read(&batch).unwrap();
        log.append(std::slice::from_ref(&batch), 0).unwrap();
        if let Some(aborted) = state.batch(&header, Some(&batch)) {
            log.record_aborted(aborted);
            history.aborted.push(aborted);
        }
        history.batches.push((header, batch));
        let then = choices.below(12);
        if then >= 9 {
            let job = log.take_unsynced().unwrap();
            job.run().unwrap();
            log.record_synced(job.end());
        }
        if then == 11 {
            how.point = log.write_recovery_point(&state.0.snapshot(), log.next_offset()).unwrap();
        }
    }
    how.proven_end = log.synced_offset();
    if choices.below(4) == 0 {
        (how.clean, how.proven_end) = (true, log.next_offset());
        how.point = Some(log.close(&state.0.snapshot()).unwrap());
    }
    (disk, history)
}

pub(crate) fn batch(choice: u8, base_offset: i64) -> Vec<u8> {
    let (producer, count) = (Producer { id: i64::from(choice % 2), epoch: 0 }, i32::from(choice / 16 % 3) + 1);
    let end = |outcome| marker::write(&TxnMarker { producer, outcome, coordinator_epoch: 1 }, base_offset, 1, 0, false);
    let (base_timestamp, max_timestamp) = (base_offset, base_offset + i64::from(count) - 1);
    let plain = BatchHeader { base_offset, leader_epoch: 1, base_timestamp, max_timestamp, ..samples::header(count) };
    let header = match choice / 2 % 8 {
        0 | 1 => return end(Outcome::Abort).to_vec(),
        2 => return end(Outcome::Commit).to_vec(),
        3 => plain,
        _ => BatchHeader { attributes: 1 << 4, producer_id: producer.id, producer_epoch: 0, base_sequence: 0, ..plain },
    };
    samples::assemble(&header, &payload(count))
}

/// Damages or removes one file and returns its name.
fn damage(disk: &MemDisk, choices: &mut Choices<'_>) -> String {
    let name = choices.pick(&disk.list(Path::new(DIR)).unwrap());
    let path = Path::new(DIR).join(&name);
    if choices.below(8) == 7 {
        disk.remove(&path).unwrap();
        disk.sync_dir(Path::new(DIR)).unwrap();
    } else {
        disk.damage(&path, |file| choices.damage(file)).unwrap();
    }
    name
}

pub(crate) fn seeds() -> Seeds {
    random_choices(40, 100)
}
