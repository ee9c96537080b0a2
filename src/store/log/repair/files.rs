//! Reads the files beside a log's segments, any of which may be damaged too.

use std::io;

use oncelog_engine::compaction::CompactionProgress;
use oncelog_engine::log::segments::{FileKind, parse_file_name};
use oncelog_engine::log::{IndexEntry, LeaderEpochs};
use oncelog_engine::partition::{AbortedTxn, PartitionState};
use oncelog_engine::{Now, Offset};

use super::outcomes::Evidence;
use super::pieces::{Piece, Pieces};
use super::source::BackupSource;
use super::survey::Layout;
use crate::StoreError;
use crate::disk::read_file;
use crate::log::directory::read_text;
use crate::log::open::{DirListing, list, proven_end};
use crate::log::recovery_point::snapshots;
use crate::log::replay::read_snapshot;
use crate::log::segment::{LogDir, path_text};
use crate::log::txn_indexes::read_counts;
use crate::log::verify::GapList;
use crate::log::{CrashTail, LogFacts};
use crate::names::{EPOCHS_FILE, PROGRESS_FILE};

pub(super) struct Files {
    pub(super) layout: Layout,
    progress: Option<CompactionProgress>,
    pub(super) evidence: Evidence,
}

impl Files {
    pub(super) fn read(location: LogDir, facts: &LogFacts<'_>) -> Result<Self, StoreError> {
        let synced = facts.point.map_or(0, |point| point.synced_offset);
        let reached = synced.max(facts.proven_end).max(facts.log_start);
        let epochs = LeaderEpochs::default();
        let starts = facts.starts.clone();
        let point = facts.point;
        let mut layout =
            Layout { location, bases: Vec::new(), gaps_end: 0, epochs, epochs_end: synced, starts, reached, point };
        let LogDir { disk, dir } = &layout.location;
        if !disk.exists(dir).map_err(|error| StoreError::from_read(&path_text(dir), &error))? {
            return Ok(Self { layout, progress: None, evidence: Evidence::default() });
        }
        let names = list(&layout.location)?;
        layout.reached = reached.max(proven_end(&names));
        layout.epochs = LeaderEpochs::from_text(&read_text(&**disk, &dir.join(EPOCHS_FILE))?).unwrap_or_default();
        layout.bases = DirListing::of(&layout.location, facts)?.bases.into_iter().collect();
        let progress = stored_progress(&layout.location)?;
        layout.gaps_end = progress.map_or_else(|| compacted_end(&layout), |progress| Ok(progress.gaps_end))?;
        let evidence = evidence(&layout.location, &names, layout.bases.first().copied().unwrap_or(0), facts)?;
        Ok(Self { layout, progress, evidence })
    }

    /// Opens the same log in a backup.
    pub(super) fn source(&self, location: LogDir) -> Result<BackupSource, StoreError> {
        let starts = &self.layout.starts;
        let tail = CrashTail::MayBeTorn;
        let facts = LogFacts { point: None, log_start: 0, clean: false, proven_end: 0, tail, starts };
        let Self { mut layout, progress, .. } = Self::read(location, &facts)?;
        // A backup's file of leader epochs is as old as the log's recovery point, which is unknown here.
        layout.epochs_end = layout.epochs.entries().last().map_or(0, |(_, start)| start.saturating_add(1));
        let is_compacted_alike = self.layout.bases.is_empty() || progress.is_some() && progress == self.progress;
        Ok(BackupSource::new(layout, is_compacted_alike))
    }
}

/// Unlike the broker, this accepts progress that is ahead of the segments, because the last ones may be missing.
pub(super) fn stored_progress(location: &LogDir) -> Result<Option<CompactionProgress>, StoreError> {
    Ok(CompactionProgress::from_text(&read_text(&*location.disk, &location.dir.join(PROGRESS_FILE))?))
}

/// Finds the end of the last compacted segment when `compaction-checkpoint` does not tell. Nothing but compaction
/// leaves ascending batches with offsets missing between them.
fn compacted_end(layout: &Layout) -> Result<Offset, StoreError> {
    for (base, end) in layout.bases.iter().zip(layout.bases.iter().skip(1)).rev() {
        let mut pieces = Pieces::open(&layout.location, *base)?;
        if matches!(GapList::read(&layout.location, *base, pieces.size())?, GapList::Valid { .. }) {
            return Ok(*end);
        }
        let mut reached = Some(*base);
        let mut has_gap = false;
        let mut ascends = true;
        let mut follows_damage = false;
        while let Some(piece) = pieces.next()? {
            let Piece::Batch(batch) = piece else {
                reached = None;
                follows_damage = true;
                continue;
            };
            // The damage may extend into this batch's base offset, which then proves no gap.
            if std::mem::take(&mut follows_damage) {
                continue;
            }
            has_gap |= reached.is_some_and(|reached| reached < batch.header.base_offset);
            ascends &= reached.is_none_or(|reached| reached <= batch.header.base_offset);
            reached = Some(batch.header.next_offset());
        }
        if has_gap && ascends && reached.is_none_or(|reached| reached == *end) {
            return Ok(*end);
        }
    }
    Ok(0)
}

fn evidence(location: &LogDir, names: &[String], first: Offset, facts: &LogFacts<'_>) -> Result<Evidence, StoreError> {
    let mut found = Evidence { listed_end: facts.point.map_or(0, |point| point.snapshot_at), ..Evidence::default() };
    for offset in snapshots(location)? {
        let mut state = PartitionState::new(0, 0);
        if state.restore(&read_snapshot(location, offset)?, Now::default()).is_ok() {
            found.snapshots.insert(offset, state.open_transactions().map(|open| (open.producer.id, open)).collect());
        }
    }
    let counts = read_counts(location)?;
    let files = names.iter().filter_map(|name| parse_file_name(name));
    for (base, _) in files.filter(|(_, kind)| *kind == FileKind::TransactionIndex) {
        if !counts.contains_key(&base) {
            found.listed_end = found.listed_end.min(base);
        }
    }
    // The counts of segments that retention has deleted stay until the next abort.
    let first = first.min(facts.log_start);
    for (base, counted) in counts.into_iter().filter(|(base, _)| *base >= first) {
        let bytes = read_small(location, base, FileKind::TransactionIndex)?.unwrap_or_default();
        let length = usize::try_from(counted.entries).unwrap_or(usize::MAX).saturating_mul(AbortedTxn::BYTES);
        // Entries after the counted ones have no checksum, and may be a torn write.
        match bytes.get(..length).filter(|bytes| counted.sum.is_none_or(|sum| sum == crc32c::crc32c(bytes))) {
            Some(bytes) => {
                let entries = bytes.chunks_exact(AbortedTxn::BYTES).filter_map(AbortedTxn::decode);
                found.aborted.extend(entries.map(|entry| ((entry.producer_id, entry.last_offset), entry)));
            }
            None => found.listed_end = found.listed_end.min(base),
        }
    }
    Ok(found)
}

/// Reads an index, or returns `None` if there is no such file.
pub(super) fn read_small(location: &LogDir, base: Offset, kind: FileKind) -> Result<Option<Vec<u8>>, StoreError> {
    let path = location.path(base, kind);
    match read_file(&*location.disk, &path, u64::MAX) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        bytes => bytes.map(Some).map_err(|error| StoreError::from_read(&path_text(&path), &error)),
    }
}
