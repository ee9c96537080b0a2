//! Brings the files that describe a log in line with its repaired segments.

use std::path::PathBuf;

use oncelog_engine::compaction::CompactionProgress;
use oncelog_engine::log::epochs::partition_metadata;
use oncelog_engine::log::segments::{FileKind, file_name, parse_file_name};
use oncelog_engine::log::{GapEntry, IndexEntry, LeaderEpochs};
use oncelog_engine::partition::PartitionState;
use oncelog_engine::{Now, Offset, TopicId};

use super::files::{read_small, stored_progress};
use super::pieces::window;
use super::rewrite::create_dir;
use crate::StoreError;
use crate::log::directory::read_text;
use crate::log::open::{DirListing, list};
use crate::log::recovery_point::{replace, snapshots};
use crate::log::replay::read_snapshot;
use crate::log::segment::{LogDir, remove_if_there};
use crate::log::window::{Peeked, Walked, as_u64};
use crate::log::{LogFacts, RecoveryPoint, TxnIndexTrimmer};
use crate::names::{COUNTS_FILE, EPOCHS_FILE, METADATA_FILE, PROGRESS_FILE};

pub(super) fn prepare_dir(location: &LogDir, topic: TopicId) -> Result<(), StoreError> {
    create_dir(location)?;
    put_text(location, METADATA_FILE, &partition_metadata(topic))
}

/// The state of a replay of the whole log.
struct Replayed {
    engine: PartitionState,
    epochs: LeaderEpochs,
    point: Option<RecoveryPoint>,
    /// The position that has the recovery point's offset, as a segment and a byte.
    synced_at: Option<(Offset, u64)>,
}

/// Rewrites what differs from a replay of the batches below `end`, and returns the recovery point with its new position.
/// Valid snapshots stay, because they know the sequence numbers of lost batches.
pub(super) fn rebuild(
    location: &LogDir,
    facts: &LogFacts<'_>,
    end: Offset,
    gaps_end: Offset,
    damaged: &[PathBuf],
) -> Result<Option<RecoveryPoint>, StoreError> {
    let bases: Vec<Offset> = DirListing::of(location, facts)?.bases.into_iter().collect();
    let first = bases.first().copied().unwrap_or(0);
    let active = bases.last().copied().unwrap_or(0);
    let listed_end = remove_invalid_snapshots(location)?.max(facts.point.map_or(0, |point| point.snapshot_at));
    let engine = PartitionState::new(first, first);
    let epochs = LeaderEpochs::default();
    let mut replayed = Replayed { engine, epochs, point: facts.point, synced_at: None };
    let mut indexes = TxnIndexTrimmer::default();
    for base in &bases {
        let (aborted, gaps) = replayed.segment(location, *base, end)?;
        put(location, *base, FileKind::TransactionIndex, &indexes.trim(*base, &aborted, Some(listed_end)))?;
        // A segment without a list gets none, because nothing confirms the base offsets that it would vouch for.
        let is_listed = *base < gaps_end.min(active) && read_small(location, *base, FileKind::Gaps)?.is_some();
        put(location, *base, FileKind::Gaps, if is_listed { &gaps } else { &[] })?;
    }
    put_text(location, COUNTS_FILE, &indexes.counts())?;
    if replayed.epochs.latest().is_some() || damaged.contains(&location.dir.join(EPOCHS_FILE)) {
        put_text(location, EPOCHS_FILE, &replayed.epochs.to_text())?;
    }
    if stored_progress(location)?.is_none_or(|stored| stored.gaps_end.max(stored.clean_end) > active) {
        // Compaction starts over.
        match gaps_end.min(active) {
            0 => remove_if_there(&*location.disk, &location.dir.join(PROGRESS_FILE))?,
            gaps_end => put_text(
                location,
                PROGRESS_FILE,
                &CompactionProgress { gaps_end, ..CompactionProgress::default() }.to_text(),
            )?,
        }
    }
    for (base, kind) in list(location)?.iter().filter_map(|name| parse_file_name(name)) {
        let path = location.path(base, kind);
        if matches!(kind, FileKind::OffsetIndex | FileKind::TimeIndex) && damaged.contains(&path) {
            // Neither is of use without the other.
            remove_if_there(&*location.disk, &location.path(base, FileKind::OffsetIndex))?;
            remove_if_there(&*location.disk, &location.path(base, FileKind::TimeIndex))?;
        }
    }
    location.sync_dir()?;
    let moved = |point| {
        let Some((active_base, synced_pos)) = replayed.synced_at else { return point };
        RecoveryPoint { active_base, synced_pos, ..point }
    };
    Ok(facts.point.map(moved))
}

impl Replayed {
    /// Returns the contents of the segment's transaction index and list of gaps.
    fn segment(&mut self, location: &LogDir, base: Offset, end: Offset) -> Result<(Vec<u8>, Vec<u8>), StoreError> {
        let mut window = window(location, base)?;
        let mut aborted = Vec::new();
        let mut gaps = Vec::new();
        let mut pos = 0_u64;
        let mut reached = base;
        self.pass(base, pos, reached);
        while reached < end
            && let Walked::Batch(header, size) = window.walk(pos)?
        {
            let control = match header.is_control().then(|| window.view(pos, size)).transpose()? {
                Some(Peeked::Bytes(bytes)) => Some(bytes),
                Some(Peeked::Short | Peeked::WouldBlock) | None => None,
            };
            self.engine.replay(&header, control, Now::default()).inspect(|entry| entry.encode(&mut aborted));
            self.epochs.record(header.leader_epoch, header.base_offset);
            let gap = GapEntry::new(base, pos, header.base_offset).filter(|_| header.base_offset != reached);
            gap.inspect(|entry| entry.encode(&mut gaps));
            pos = pos.saturating_add(as_u64(size));
            reached = header.next_offset();
            self.pass(base, pos, reached);
        }
        self.engine.expire(Now::default(), 0);
        GapEntry::new(base, pos, reached).inspect(|entry| entry.encode(&mut gaps));
        Ok((aborted, gaps))
    }

    /// The end of a segment and the start of the next have the same offset. The point stays in the one that it names.
    fn pass(&mut self, base: Offset, pos: u64, offset: Offset) {
        if let Some(point) = self.point.filter(|point| point.synced_offset == offset)
            && (self.synced_at.is_none() || point.active_base == base)
        {
            self.synced_at = Some((base, pos));
        }
    }
}

/// Returns the offset of the newest valid snapshot, or 0.
fn remove_invalid_snapshots(location: &LogDir) -> Result<Offset, StoreError> {
    let mut newest = 0;
    for offset in snapshots(location)? {
        match PartitionState::new(0, 0).restore(&read_snapshot(location, offset)?, Now::default()) {
            Ok(()) => newest = newest.max(offset),
            Err(_) => remove_if_there(&*location.disk, &location.path(offset, FileKind::Snapshot))?,
        }
    }
    Ok(newest)
}

/// Gives an index this content. An empty one has no file.
fn put(location: &LogDir, base: Offset, kind: FileKind, content: &[u8]) -> Result<(), StoreError> {
    match read_small(location, base, kind)? {
        Some(_) if content.is_empty() => remove_if_there(&*location.disk, &location.path(base, kind)),
        found if found.as_deref().unwrap_or_default() == content => Ok(()),
        Some(_) | None => replace(location, &file_name(base, kind), content),
    }
}

fn put_text(location: &LogDir, name: &str, text: &str) -> Result<(), StoreError> {
    if read_text(&*location.disk, &location.dir.join(name))? == text {
        return Ok(());
    }
    replace(location, name, text.as_bytes())
}
