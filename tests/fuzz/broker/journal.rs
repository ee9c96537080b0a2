//! Fuzzes journal replay into a log and a `meta.db` that have lost all writes since startup.

use std::fs;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use oncelog_engine::batch::{BatchHeader, BatchWithOffsets};
use oncelog_engine::coordinator::rows::{ChangedRows, PartitionRow, RowKey, RowValue};
use oncelog_engine::{PartitionId, TopicId};
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::journal::{self, BLOCK_BYTES, FILES, OpenedJournal};
use oncelog_store::log::Log;
use oncelog_store::mem_disk::{MemDisk, PowerCut};
use oncelog_store::meta::{CoordinatorStore, MetaDb};
use oncelog_store::space::{DiskSpace, SpaceLimits};

use super::meta::{every_row, open, state};
use super::segments::{DIR, SETTINGS, batch};
use super::{Choices, Seeds, random_choices};

/// A frame's header has its checksum at bytes 4 to 8, and ends with the length of its content.
const HEADER_BYTES: usize = 44;
const PART: PartitionId = PartitionId(1);
const TOPIC: TopicId = TopicId([7; 16]);

/// All rows, and the bytes of the log.
type Contents = (String, Vec<u8>);

/// A broker that lost power after some frames of one block each.
struct Crashed {
    dir: tempfile::TempDir,
    meta_files: [(&'static str, Vec<u8>); 2],
    disk: MemDisk,
    /// The frames without their padding.
    frames: Vec<Vec<u8>>,
    /// The contents after each frame.
    states: Vec<Contents>,
}

static CRASHED: LazyLock<Crashed> = LazyLock::new(|| {
    let (dir, disk) = (tempfile::tempdir().unwrap(), MemDisk::default());
    let (mut meta, OpenedJournal { mut journal, .. }) = start(dir.path(), &disk, 1).unwrap();
    let meta_files = ["meta.db", "meta.db-wal"].map(|name| (name, fs::read(dir.path().join(name)).unwrap()));
    let mut log = Log::create(Arc::new(disk.clone()), Path::new(DIR), TOPIC, 1, SETTINGS).unwrap();
    disk.sync_all().unwrap();
    let part = PartitionRow { topic: TOPIC, index: 0, log_start: 0, transactional: true, point: None };
    let all_rows = [vec![(RowKey::Part(PART), RowValue::Part(part))], every_row()].concat();
    let mut states = Vec::new();
    for (commit, kind) in all_rows.chunks(2).zip([8, 4, 6, 0]) {
        let mut rows = ChangedRows::default();
        commit.iter().for_each(|(key, value)| rows.put(key.clone(), Some(value.clone())));
        meta.commit(&rows).unwrap();
        journal.add_rows(meta.take_redo());
        let batch = batch(kind, log.next_offset());
        log.append(std::slice::from_ref(&batch), 0).unwrap();
        let header = BatchHeader::read(&batch).unwrap();
        let batch = BatchWithOffsets::new(batch.into(), header.base_offset, header.leader_epoch);
        journal.add_batches(PART, log.take_unsynced().unwrap(), vec![batch]);
        let frame = journal.next_frame().unwrap();
        frame.write(&mut Vec::new()).unwrap();
        journal.written(&frame);
        states.push(contents(&meta, &disk));
    }
    let file = disk.content(Path::new(FILES[0])).unwrap();
    let length = |block: &[u8]| u32::from_be_bytes(*block[..HEADER_BYTES].last_chunk().unwrap()) as usize;
    let frames = file.chunks(BLOCK_BYTES).map(|block| block[..HEADER_BYTES + length(block)].to_vec());
    Crashed { dir, meta_files, disk, frames: frames.take(states.len()).collect(), states }
});

fn start(root: &Path, disk: &MemDisk, id: u64) -> Result<(MetaDb, OpenedJournal), StoreError> {
    let (mut meta, disk): (_, Arc<dyn Disk>) = (open(root).unwrap(), Arc::new(disk.clone()));
    let started = journal::start(&disk, &DiskSpace::new(Arc::clone(&disk), SpaceLimits::OFF), &mut meta, id, 1 << 20)?;
    Ok((meta, started))
}

fn contents(meta: &MetaDb, disk: &MemDisk) -> Contents {
    (state(meta), disk.content(&Path::new(DIR).join("00000000000000000000.log")).unwrap())
}

/// Sets the length and the checksum, so that the damage reaches the decoders of entries and commits.
fn repair(frame: &mut Vec<u8>) {
    frame.resize(frame.len().clamp(HEADER_BYTES, BLOCK_BYTES), 0);
    let length = (frame.len() - HEADER_BYTES) as u32;
    frame[HEADER_BYTES - 4..HEADER_BYTES].copy_from_slice(&length.to_be_bytes());
    let checksum = crc32c::crc32c(&frame[8..]);
    frame[4..8].copy_from_slice(&checksum.to_be_bytes());
}

pub(crate) fn check(input: &[u8]) {
    let Crashed { dir, meta_files, disk, frames, states } = &*CRASHED;
    let mut choices = Choices(input);
    let (is_repaired, index) = (choices.below(4) > 0, choices.below(frames.len()));
    let mut frame = frames[index].clone();
    (0..choices.below(4)).for_each(|_| choices.damage(&mut frame));
    if is_repaired {
        repair(&mut frame);
    }
    frame.resize(BLOCK_BYTES, 0);
    let disk = disk.crash(PowerCut::LoseAll);
    disk.open(Path::new(FILES[0])).unwrap().write_through(&frame, (index * BLOCK_BYTES) as u64).unwrap();
    meta_files.iter().for_each(|(name, bytes)| fs::write(dir.path().join(name), bytes).unwrap());
    let recover = |disk: &MemDisk, id| start(dir.path(), disk, id).map(|(meta, _)| contents(&meta, disk));
    let found = recover(&disk, 2);
    if frame.starts_with(&frames[index]) {
        assert_eq!(found.as_ref().ok(), states.last());
    } else if !is_repaired && index + 1 == frames.len() {
        assert_eq!(found.as_ref().ok(), states.get(index - 1), "a torn last frame is dropped whole");
    } else if !is_repaired {
        assert!(found.is_err(), "a flushed frame is lost without an error");
    }
    match found {
        Ok(found) => assert_eq!(recover(&disk.crash(PowerCut::LoseAll), 3).unwrap(), found, "the next start differs"),
        Err(error) => assert!(matches!(error, StoreError::Damaged(_)), "{error:?}"),
    }
}

pub(crate) fn seeds() -> Seeds {
    random_choices(100, 60)
}
