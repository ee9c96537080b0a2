//! Creates and opens a log.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};

use oncelog_engine::compaction::CompactionProgress;
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::log::epochs::partition_metadata;
use oncelog_engine::log::restore_gaps::RestoreGaps;
use oncelog_engine::log::scan::{CrashTail, TailVerdict};
use oncelog_engine::log::segments::{FileKind, parse_file_name};
use oncelog_engine::log::{Incarnations, LeaderEpochs, SegmentSettings, SegmentStats};
use oncelog_engine::{Offset, SortedSet, TopicId};

use crate::StoreError;
use crate::disk::{Disk, FlushMethod, TEMPORARY_SUFFIX, read_file, write_file};
use crate::log::compaction::{PROGRESS_FILE, SwapGate, SwapRemains, read_progress};
use crate::log::continuity::check_sealed;
use crate::log::prefetch::prefetch_for_opening;
use crate::log::reached::store_reached;
use crate::log::reader::Hints;
use crate::log::recover::{ScanOutcome, recover};
use crate::log::recovery_point::replace;
use crate::log::replay::{LogVisitor, replay};
use crate::log::restore_gaps::{parse_gap, recorded_gaps};
use crate::log::retention::remove_saved_bytes;
use crate::log::segment::{Indexes, LogDir, Segment, WALK_BYTES, path_text, remove_if_there};
use crate::log::txn_indexes::{are_complete_or_vouched_for, rebuild};
use crate::log::window::{Walked, as_u64};
use crate::log::{FileState, Log, LogPosition, RecoveryPoint, SharedLog, SnapshotsToKeep};
pub use crate::names::{EPOCHS_FILE, METADATA_FILE};
use crate::names::{PROVEN_END_SUFFIX, saved_from};

/// What `meta.db` and the journal know about a log before it is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogFacts<'a> {
    /// The last stored recovery point.
    pub point: Option<RecoveryPoint>,
    /// The stored log start offset. Segments entirely below it are removed.
    pub log_start: Offset,
    /// Whether the last shutdown was clean, so that file sizes can be trusted without a scan.
    pub clean: bool,
    /// An offset up to which the log was durable, or 0. An invalid batch below it is damage and not a torn tail.
    pub proven_end: Offset,
    /// What a crash can have done to the bytes after the recovery point.
    pub tail: CrashTail,
    /// The leader epochs that this broker has used.
    pub starts: &'a Incarnations,
}

impl<'a> LogFacts<'a> {
    /// For a log of which nothing is known but its row.
    pub fn after_crash(row: &PartitionRow, starts: &'a Incarnations) -> Self {
        Self {
            point: row.point,
            log_start: row.log_start,
            clean: false,
            proven_end: 0,
            tail: CrashTail::MayBeTorn,
            starts,
        }
    }
}

/// The bytes that recovery removed from the end of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TruncatedTail {
    /// The segment's file.
    pub path: PathBuf,
    /// The new length of the file.
    pub position: u64,
    /// The number of bytes removed.
    pub bytes: u64,
    /// `TornTail`, or `Hole` if valid batches followed the invalid one.
    pub verdict: TailVerdict,
    /// The file that preserves the first 16 MiB of the removed bytes, or `None` if the disk is full or replicated.
    pub kept: Option<PathBuf>,
}

/// The state in which the transaction indexes were found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TxnIndexes {
    Intact,
    /// They had missing or wrong entries and were rebuilt from the whole log.
    Rebuilt,
}

/// What happened while a log was opened, for logging and metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogOpenReport {
    pub next_offset: Offset,
    /// The offset of the snapshot that was loaded.
    pub snapshot_at: Option<Offset>,
    /// The number of invalid snapshots that were removed.
    pub rejected_snapshots: u32,
    /// The number of bytes that recovery verified.
    pub scanned_bytes: u64,
    /// Whether the page cache could not be dropped, so that the scan may have read from it.
    pub cache_kept: bool,
    pub aborted: TxnIndexes,
    pub torn: Option<TruncatedTail>,
}

/// The segments of a log that is being opened.
pub(super) struct LogFiles {
    pub(super) location: LogDir,
    pub(super) segments: Vec<Arc<Segment>>,
    pub(super) next_offset: Offset,
}

impl Log {
    /// Durably creates an empty log at offset 0, overwriting the remains of an interrupted creation. Fails with
    /// `Damaged` if the directory already holds batches.
    pub fn create(
        disk: Arc<dyn Disk>,
        dir: &Path,
        topic: TopicId,
        leader_epoch: i32,
        settings: SegmentSettings,
    ) -> Result<Self, StoreError> {
        let location = LogDir { disk, dir: dir.to_path_buf() };
        match location.disk.create_dir(dir) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => refuse_batches(&location)?,
            Err(error) => return Err(StoreError::from_write(&path_text(dir), &error)),
        }
        let segment = Arc::new(Segment::create(&location, 0)?);
        let mut epochs = LeaderEpochs::default();
        epochs.record(leader_epoch, 0);
        let epochs_path = dir.join(EPOCHS_FILE);
        write_file(&*location.disk, &epochs_path, epochs.to_text().as_bytes())
            .map_err(|error| error.of_file(&path_text(&epochs_path)))?;
        // This file comes last, because a creation is repeated while it is missing. Its flush covers all three names.
        replace(&location, METADATA_FILE, partition_metadata(topic).as_bytes())?;
        sync_parent(&*location.disk, dir)?;
        let found = LogFiles { location, segments: vec![segment], next_offset: 0 };
        Ok(Self::assemble(found, epochs, Some(SegmentStats::empty(0, 0)), settings))
    }

    /// Opens a log and rebuilds its producer state through `visitor`.
    ///
    /// After a clean shutdown, only the end of each segment is checked (`continuity.rs`). Otherwise everything after
    /// the recovery point is flushed, evicted from the page cache, read back and verified, and a torn tail is truncated
    /// (`recover.rs`). The accepted bytes are durable on return. A crash during recovery is harmless, because every
    /// step can be repeated.
    ///
    /// # Errors
    /// Returns `Damaged`, with file and position, if data that was durable is missing or wrong. Nothing is truncated
    /// then.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        settings: SegmentSettings,
        facts: LogFacts<'_>,
        visitor: &mut dyn LogVisitor,
    ) -> Result<(Self, LogOpenReport), StoreError> {
        prefetch_for_opening(&*disk, dir, facts.point);
        let location = LogDir { disk, dir: dir.to_path_buf() };
        let listing = DirListing::of(&location, &facts)?;
        let facts = LogFacts { proven_end: facts.proven_end.max(listing.proven_end), ..facts };
        let refused = |error| store_proven_end(&location, &facts, facts.proven_end, error);
        let segments = find_segments(&location, &listing, &facts).map_err(refused)?;
        let mut found = LogFiles { location: location.clone(), segments, next_offset: 0 };
        let trusted = trusted_end(&found, &facts)?.filter(|end| *end >= listing.proven_end);
        if trusted.is_none() || facts.point.is_none() {
            // A crash or a full disk may have interrupted the creation before the directory entries were durable.
            found.location.sync_dir()?;
            sync_parent(&*found.location.disk, dir)?;
        }
        check_sealed(&found.segments, &facts, trusted).map_err(refused)?;
        let recovered = match trusted {
            Some(next_offset) => ScanOutcome::untouched(next_offset),
            None => recover(&found.segments, &facts, &settings).map_err(refused)?,
        };
        listing.remove_obsolete(&found.location)?;
        found.next_offset = recovered.next_offset;
        // A crash can interrupt a log's creation before this file is written.
        let stored = read_epochs(&found)?;
        let mut epochs = stored.clone().map_or_else(|| collect_epochs(&found), Ok)?;
        epochs.cut(found.next_offset.max(1));
        let aborted = match are_complete_or_vouched_for(&found, facts.point)? {
            true => TxnIndexes::Intact,
            false => TxnIndexes::Rebuilt,
        };
        let (snapshot_at, rejected_snapshots) = replay(&found, &mut epochs, visitor)?;
        if aborted == TxnIndexes::Rebuilt {
            rebuild(&found)?;
        }
        let changed = stored.as_ref() != Some(&epochs);
        let opened = LogOpenReport {
            next_offset: found.next_offset,
            snapshot_at,
            rejected_snapshots,
            scanned_bytes: recovered.scanned_bytes,
            cache_kept: recovered.cache_kept,
            aborted,
            torn: recovered.torn,
        };
        let mut log = Self::assemble(found, epochs, recovered.stats, settings);
        *log.shared.progress.lock() = listing.progress;
        *log.shared.restore_gaps.write() = listing.restore_gaps;
        // Until the next recovery point, another startup would have to scan these bytes again.
        log.unverified_bytes = opened.scanned_bytes;
        if changed {
            log.epochs_file = FileState::Changed;
        }
        if opened.aborted == TxnIndexes::Rebuilt {
            // The stored counts are wrong even if no index has entries left to write.
            log.aborted_counts = FileState::Changed;
        }
        log.add_missing_checksums()?;
        Ok((log, opened))
    }

    fn assemble(found: LogFiles, epochs: LeaderEpochs, stats: Option<SegmentStats>, settings: SegmentSettings) -> Self {
        // Both callers pass at least one segment.
        let active = match found.segments.last() {
            Some(segment) => Arc::clone(segment),
            None => Arc::new(Segment::new(&found.location, 0, 0, &Indexes::New)),
        };
        let aborts_pending = found.segments.iter().any(|segment| segment.aborted.is_pending());
        let aborted_counts = if aborts_pending { FileState::Changed } else { FileState::Durable };
        let synced = LogPosition { base: active.base, pos: active.bytes(), offset: found.next_offset };
        let shared = SharedLog {
            location: found.location,
            segments: RwLock::new(Arc::new(found.segments)),
            epochs: RwLock::new(epochs),
            restore_gaps: RwLock::default(),
            hints: Mutex::new(Hints::default()),
            progress: Mutex::default(),
            gate: SwapGate::default(),
            written_end: found.next_offset.into(),
        };
        Self {
            settings,
            shared: Arc::new(shared),
            active,
            stats,
            next_offset: found.next_offset,
            synced,
            syncing: VecDeque::new(),
            dir: FileState::Durable,
            epochs_file: FileState::Durable,
            aborted_counts,
            unverified_bytes: 0,
            dropped: VecDeque::new(),
            snapshots: SnapshotsToKeep::default(),
            overdue: None,
            unfinished_swap: SwapRemains::default(),
        }
    }
}

pub(super) fn sync_parent(disk: &dyn Disk, dir: &Path) -> Result<(), StoreError> {
    let parent = dir.parent().unwrap_or(Path::new(""));
    disk.sync_dir(parent).map_err(|error| StoreError::from_sync(&path_text(parent), &error))
}

pub(super) fn list(location: &LogDir) -> Result<Vec<String>, StoreError> {
    location.disk.list(&location.dir).map_err(|error| StoreError::from_read(&path_text(&location.dir), &error))
}

fn refuse_batches(location: &LogDir) -> Result<(), StoreError> {
    for (base, kind) in list(location)?.iter().filter_map(|name| parse_file_name(name)) {
        let path = location.path(base, kind);
        let size = location.disk.size(&path).map_err(|error| StoreError::from_read(&path_text(&path), &error))?;
        if kind == FileKind::Log && (size > 0 || base > 0) {
            return Err(StoreError::damaged(format!("{}: there is a log already", path_text(&location.dir))));
        }
    }
    Ok(())
}

/// The files in a log's directory, by kind.
#[derive(Default)]
pub(super) struct DirListing {
    /// The base offsets of the segments that belong to the log.
    pub(super) bases: SortedSet<Offset>,
    /// All index files, including those without a segment.
    others: Vec<(Offset, FileKind)>,
    /// The segments entirely below the log start.
    below: Vec<Offset>,
    temporaries: Vec<String>,
    /// The `.torn` and `.removed` files.
    saved: Vec<String>,
    /// The proven end that earlier startups stored (`reached.rs`).
    proven_end: Offset,
    remains: SwapRemains,
    pub(super) progress: CompactionProgress,
    pub(super) restore_gaps: RestoreGaps,
}

impl DirListing {
    /// Lists the directory without changing it. A segment below the log start still belongs to the log until a durable
    /// snapshot covers its producers (C-64).
    pub(super) fn of(location: &LogDir, facts: &LogFacts<'_>) -> Result<Self, StoreError> {
        let mut found = Self::default();
        let names = list(location)?;
        for name in names.iter().cloned() {
            match parse_file_name(&name) {
                Some((base, FileKind::Log)) => {
                    found.bases.insert(base);
                }
                Some((
                    base,
                    kind @ (FileKind::OffsetIndex | FileKind::TimeIndex | FileKind::TransactionIndex | FileKind::Gaps),
                )) => {
                    found.others.push((base, kind));
                }
                Some((_, FileKind::Snapshot)) => {}
                None if name.ends_with(TEMPORARY_SUFFIX) => found.temporaries.push(name),
                None if saved_from(&name).is_some() => found.saved.push(name),
                None => {}
            }
        }
        found.proven_end = proven_end(&names);
        found.restore_gaps = recorded_gaps(&names);
        let bases: Vec<Offset> = found.bases.iter().copied().collect();
        found.remains = SwapRemains::find(location, &names, &bases)?;
        found.bases.retain(|base| !found.remains.superseded.contains(base));
        if names.iter().any(|name| name == PROGRESS_FILE) {
            found.progress = read_progress(location, bases.last().copied().unwrap_or(0))?;
        }
        let covered = facts.log_start.min(facts.point.map_or(0, |point| point.snapshot_at));
        let kept_from = found.bases.range(..=covered).next_back().or(found.bases.first()).copied();
        found.below = found.bases.range(..kept_from.unwrap_or(0)).copied().collect();
        found.bases.retain(|base| Some(*base) >= kept_from);
        Ok(found)
    }

    /// Fails if the segment that holds the log start is missing.
    pub(super) fn check_start(&self, location: &LogDir, log_start: Offset) -> Result<(), StoreError> {
        let gap = self.bases.first().is_some_and(|first| *first > log_start);
        if gap { Err(missing(location, log_start)) } else { Ok(()) }
    }

    pub(super) fn has(&self, base: Offset, kind: FileKind) -> bool {
        self.others.contains(&(base, kind))
    }

    /// Removes the files that do not belong to the log. A damaged log must keep them, because an operator may restore
    /// what is missing.
    fn remove_obsolete(&self, location: &LogDir) -> Result<(), StoreError> {
        self.remains.remove(location)?;
        for name in &self.temporaries {
            remove_if_there(&*location.disk, &location.dir.join(name))?;
        }
        for base in &self.below {
            remove_if_there(&*location.disk, &location.path(*base, FileKind::Log))?;
        }
        for (base, kind) in self.others.iter().filter(|(base, _)| !self.bases.contains(base)) {
            remove_if_there(&*location.disk, &location.path(*base, *kind))?;
        }
        remove_saved_bytes(location, &self.saved, self.bases.first().copied().unwrap_or(0))
    }
}

fn find_segments(
    location: &LogDir,
    listing: &DirListing,
    facts: &LogFacts<'_>,
) -> Result<Vec<Arc<Segment>>, StoreError> {
    if listing.bases.is_empty() {
        return create_first_segment(location, facts);
    }
    listing.check_start(location, facts.log_start)?;
    let segment = |base: &Offset| {
        let size = size_of_segment(location, *base)?;
        let aborted = listing.has(*base, FileKind::TransactionIndex);
        Ok(Arc::new(Segment::new(location, *base, size, &Indexes::Found { aborted })))
    };
    listing.bases.iter().map(segment).collect()
}

pub(super) fn size_of_segment(location: &LogDir, base: Offset) -> Result<u64, StoreError> {
    let path = location.path(base, FileKind::Log);
    location.disk.size(&path).map_err(|error| StoreError::from_read(&path_text(&path), &error))
}

/// Finishes an interrupted creation. Fails if the log is known to have held records.
fn create_first_segment(location: &LogDir, facts: &LogFacts<'_>) -> Result<Vec<Arc<Segment>>, StoreError> {
    let known_end = facts.point.map_or(0, |point| point.synced_offset).max(facts.proven_end).max(facts.log_start);
    if known_end > 0 {
        return Err(missing(location, facts.log_start));
    }
    let segment = Segment::create(location, 0)?;
    location.sync_dir()?;
    Ok(vec![Arc::new(segment)])
}

fn missing(location: &LogDir, offset: Offset) -> StoreError {
    StoreError::damaged(format!("{} at byte 0: the segment with offset {offset} is missing", path_text(&location.dir)))
}

/// Returns the log's end if the shutdown was clean and the file size confirms it. `None` means that a scan is needed.
fn trusted_end(found: &LogFiles, facts: &LogFacts<'_>) -> Result<Option<Offset>, StoreError> {
    let Some(active) = found.segments.last().filter(|_| facts.clean) else {
        return Ok(None);
    };
    let Some(point) = facts.point else {
        let empty = found.segments.len() == 1 && active.bytes() == 0;
        return Ok(empty.then_some(active.base));
    };
    // A clean shutdown writes recovery points only for the partitions that were in use. The point of any other may predate an earlier
    // crash, and the bytes after it still need recovery.
    match (active.base, active.bytes()).cmp(&(point.active_base, point.synced_pos)) {
        Ordering::Equal => Ok(Some(point.synced_offset)),
        Ordering::Greater => Ok(None),
        Ordering::Less => {
            let why = format!(
                "after a clean stop the log must reach byte {} of the segment at offset {}",
                point.synced_pos, point.active_base
            );
            Err(active.damaged(active.bytes(), &why))
        }
    }
}

/// Loads the leader epochs. If their file is missing or invalid, they are rebuilt from all batch headers.
pub(super) fn load_epochs(found: &LogFiles) -> Result<LeaderEpochs, StoreError> {
    read_epochs(found)?.map_or_else(|| collect_epochs(found), Ok)
}

fn read_epochs(found: &LogFiles) -> Result<Option<LeaderEpochs>, StoreError> {
    let path = found.location.dir.join(EPOCHS_FILE);
    let bytes = match read_file(&*found.location.disk, &path, u64::MAX) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Err(error) => return Err(StoreError::from_read(&path_text(&path), &error)),
    };
    Ok(LeaderEpochs::from_text(&String::from_utf8(bytes).unwrap_or_default()))
}

fn collect_epochs(found: &LogFiles) -> Result<LeaderEpochs, StoreError> {
    let mut epochs = LeaderEpochs::default();
    for segment in &found.segments {
        let mut window = segment.window(segment.bytes(), WALK_BYTES)?;
        let mut pos = 0_u64;
        while let Walked::Batch(header, size) = window.walk(pos)? {
            epochs.record(header.leader_epoch, header.base_offset);
            pos = pos.saturating_add(as_u64(size));
        }
    }
    Ok(epochs)
}

/// Returns the offset in the name of a `.reached` file.
pub(super) fn parse_proven_end(name: &str) -> Option<Offset> {
    name.strip_suffix(PROVEN_END_SUFFIX)?.parse().ok()
}

/// Returns the offset up to which these files of a log prove that it was durable. A gap is recorded only after its fillers,
/// and would hide the records of a log that was cut back into it.
pub(super) fn proven_end(names: &[String]) -> Offset {
    let end = |name: &String| parse_proven_end(name).or_else(|| Some(parse_gap(name)?.marker));
    names.iter().filter_map(end).max().unwrap_or(0)
}

/// Stores `end` for a log that was found damaged, so that every later startup reports the damage too. Returns the error
/// to report.
pub(super) fn store_proven_end(location: &LogDir, facts: &LogFacts<'_>, end: Offset, error: StoreError) -> StoreError {
    if !matches!(error, StoreError::Damaged(_)) || end <= facts.point.map_or(0, |point| point.synced_offset) {
        return error;
    }
    match store_reached(location, facts.point, end, FlushMethod::Each) {
        Err(broken) if broken.is_fatal() => broken,
        // A lack of resources must not hide the damage.
        Ok(()) | Err(_) => error,
    }
}
