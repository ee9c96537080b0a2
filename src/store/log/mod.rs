//! A partition's log: segments, indexes and snapshots in Kafka's own file formats.
//!
//! The partition's owner writes through [`Log`], and other threads read through [`LogReader`]. A *recovery point*
//! records how far the log, its indexes and a producer snapshot are durable. The coordinator stores it in `meta.db`.
//! After an unclean shutdown, only the bytes after that point are verified. A segment is *sealed* once it has a
//! successor, which is unrelated to the seal of a transaction.

mod append;
mod chain;
mod checked;
mod committed;
mod compaction;
mod continuity;
mod directory;
mod extent;
mod follow;
mod gaps;
mod index_file;
mod locate;
mod open;
mod placement;
mod prefetch;
mod reached;
mod reader;
mod recover;
mod recovery_point;
mod redo;
pub mod repair;
mod replay;
mod restore_gaps;
mod retention;
mod salvage;
mod scrub;
mod segment;
mod span;
mod tail;
mod timestamps;
mod traffic;
mod txn_indexes;
mod verify;
mod window;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;

use parking_lot::{Mutex, RwLock};

use oncelog_engine::Offset;
use oncelog_engine::compaction::CompactionProgress;
use oncelog_engine::log::restore_gaps::RestoreGaps;
use oncelog_engine::log::{LeaderEpochs, SegmentSettings, SegmentStats};

pub use append::{AppendResult, SyncJob};
pub use committed::{BatchDelivery, SkippedBytes};
pub use compaction::{
    CompactionChange, CompactionPass, CompactionStep, PROGRESS_FILE, PassLimits, SegmentSwapSizes, estimate_need,
    is_swap_file,
};
pub use directory::{
    DirOwner, LeftoverDirs, condemn_dir_of, delete_dir, delete_dir_of, dir_owner, dirs_with_records,
    is_from_unknown_start, is_partition, remove_condemned, remove_leftovers, write_topic_id,
};
pub use extent::{BatchSelection, SegmentExtent};
pub use oncelog_engine::coordinator::rows::RecoveryPoint;
pub use oncelog_engine::log::scan::CrashTail;
pub use open::{EPOCHS_FILE, LogFacts, LogOpenReport, METADATA_FILE, TruncatedTail, TxnIndexes};
pub use placement::{case_of, displaced, free_journal_names, in_way_of_journal, is_dir, stored_dir};
pub use prefetch::{prefetch_for_opening, uncached_for_opening};
pub use reader::{LogRead, LogReader, ReadOutcome};
pub use redo::LogRedo;
pub use replay::LogVisitor;
pub use restore_gaps::restore_gaps_of;
pub use retention::{
    DroppedSegments, UndeletedFiles, begins_before, bytes_of, end_of, has_deleted_segment, may_expire,
    unverified_bytes_of,
};
pub use salvage::SalvagedLog;
pub use scrub::SegmentScrub;
pub use span::{LogSpan, TxnIndexTrimmer, span_of};
pub use timestamps::{TimestampOffset, TimestampSearch};
pub use traffic::{LastWrite, last_write};
pub use txn_indexes::COUNTS_FILE;
pub use verify::{FileFinding, FindingKind, VerifiedLog, verify};

use compaction::{SwapGate, SwapRemains};
use reader::Hints;
use segment::{LogDir, Segment};

/// Whether a read may wait for the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadMode {
    /// The read uses only cached data and may report that it would block.
    NoWait,
    Block,
}

/// A position between two batches of a log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogPosition {
    /// The first offset of the segment.
    pub base: Offset,
    /// The position in the segment's file.
    pub pos: u64,
    /// The offset of the batch that follows.
    pub offset: Offset,
}

/// The state that the owner shares with the readers.
struct SharedLog {
    location: LogDir,
    /// The list is never empty, and its last segment is the active one.
    segments: RwLock<Arc<Vec<Arc<Segment>>>>,
    epochs: RwLock<LeaderEpochs>,
    /// They change only before the log has a reader.
    restore_gaps: RwLock<RestoreGaps>,
    hints: Mutex<Hints>,
    progress: Mutex<CompactionProgress>,
    gate: SwapGate,
    /// No batch that was appended ends above this offset.
    written_end: AtomicI64,
}

impl SharedLog {
    /// Returns a reader of files that no [`Log`] owns.
    fn read_only(found: open::LogFiles, epochs: LeaderEpochs, listing: open::DirListing) -> LogReader {
        LogReader::new(Arc::new(Self {
            location: found.location,
            segments: RwLock::new(Arc::new(found.segments)),
            epochs: RwLock::new(epochs),
            restore_gaps: RwLock::new(listing.restore_gaps),
            hints: Mutex::default(),
            progress: Mutex::new(listing.progress),
            gate: SwapGate::default(),
            written_end: found.next_offset.into(),
        }))
    }

    fn segments(&self) -> Arc<Vec<Arc<Segment>>> {
        Arc::clone(&self.segments.read())
    }
}

/// The writing side of a partition's log. Its methods are grouped by job, in the order in which the owner calls them:
///
/// 1. Open (`open.rs`): `create` or `open`, after [`LogRedo`] has applied the journal. If the log is damaged,
///    `open_damaged` (`salvage.rs`) returns a reader for its intact prefix. After a restore, `leave_gap` follows
///    (`restore_gaps.rs`), for which `peak_rate` (`traffic.rs`) gives the estimate.
/// 2. Write (`append.rs`), in each turn: `append`, `record_aborted` for each abort marker, then `take_unsynced`.
///    `record_synced` follows once that job's bytes are durable. An idle log may `close_file`.
/// 3. Write a recovery point (`recovery_point.rs`), periodically: `write_recovery_point` returns a new recovery point. At shutdown, `close_time_index`
///    precedes the last one.
/// 4. Delete old segments (`retention.rs`): `expired`, `roll` if the active segment has expired too, and a recovery point.
///    Once the new log start is durable, `drop_below` and then `unlink`.
/// 5. Compact (`compaction/swap.rs`): `apply` for each change that a [`CompactionPass`] has prepared on another thread.
///
/// A backup calls `span` and `keep_snapshots` (`span.rs`), and a follower only `open` and `follow` (`follow.rs`). This file has the accessors.
pub struct Log {
    settings: SegmentSettings,
    shared: Arc<SharedLog>,
    active: Arc<Segment>,
    /// The active segment's size and index state. After a clean shutdown, the first append reads it from disk.
    stats: Option<SegmentStats>,
    next_offset: Offset,
    /// Everything before this position is durable, in its segment or in the journal.
    synced: LogPosition,
    /// The end positions of the outstanding sync jobs, oldest first.
    syncing: VecDeque<LogPosition>,
    /// `Changed` if a segment was created since the last sync job.
    dir: FileState,
    epochs_file: FileState,
    /// The state of [`COUNTS_FILE`].
    aborted_counts: FileState,
    unverified_bytes: u64,
    /// Segments that have left the log but whose files are not deleted yet, oldest first.
    dropped: VecDeque<Arc<Segment>>,
    snapshots: SnapshotsToKeep,
    /// The base offset of a segment that must not get another batch.
    overdue: Option<Offset>,
    unfinished_swap: SwapRemains,
}

/// Which producer snapshots a recovery point keeps.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotsToKeep {
    /// The newest one and one fallback.
    #[default]
    Newest,
    /// All of them, because a backup is copying them.
    All,
}

/// Whether a directory or a small file has changes that are not durable yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FileState {
    Durable,
    Changed,
}

impl Log {
    /// The offset that the next batch gets.
    pub fn next_offset(&self) -> Offset {
        self.next_offset
    }

    /// The offset below which the log is known to be durable.
    pub fn synced_offset(&self) -> Offset {
        self.synced.offset
    }

    /// The base offset of the oldest segment.
    pub(crate) fn first_base(&self) -> Offset {
        self.shared.segments().first().map_or(self.active.base, |segment| segment.base)
    }

    /// The number of bytes after the last recovery point, which recovery would have to verify.
    pub fn unverified_bytes(&self) -> u64 {
        self.unverified_bytes
    }

    /// Returns a reader, which also sees later appends.
    pub fn reader(&self) -> LogReader {
        LogReader::new(Arc::clone(&self.shared))
    }

    /// Changes roll and index settings, from the next append on.
    pub fn set_settings(&mut self, settings: SegmentSettings) {
        self.settings = settings;
    }

    /// The highest leader epoch in the log.
    pub fn leader_epoch(&self) -> Option<i32> {
        self.shared.epochs.read().latest()
    }
}

#[cfg(test)]
mod tests;
