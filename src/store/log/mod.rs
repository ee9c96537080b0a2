//! One partition's log: segments of Kafka's own batches, byte for byte, with Kafka's own files beside them.
//!
//! [`Log`] is the owner's end: it appends, says what has to be synced, takes checkpoints. [`LogReader`] is everyone
//! else's: it sees what is written and is bounded by the offsets it is given, never by what is durable; that is for the
//! caller to know. A *recovery point* says how far the log, its indexes and a producer snapshot are on disk; it is kept
//! by the coordinator, and only what lies after it is looked at when the process did not stop in order.

mod aborts;
mod append;
mod checkpoint;
mod ends;
mod entries;
mod extent;
mod leftovers;
mod open;
mod reader;
mod recover;
mod redo;
mod replay;
mod retain;
mod salvage;
mod segment;
mod span;
mod sync;
mod times;
mod verify;
mod window;
mod witness;

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};

use crate::engine::Offset;
use crate::engine::log::{LeaderEpochs, SegmentSettings, SegmentStats};
use crate::engine::partition::Aborted;

pub use crate::engine::coordinator::rows::RecoveryPoint;
pub use aborts::COUNTS_FILE;
pub use append::Appended;
pub use extent::{Extent, Selection};
pub use leftovers::{
    DirOwner, Leftovers, condemn_dir_of, delete_dir_of, dir_owner, dirs_with_records, is_from_unknown_start,
    is_partition, remove_leftovers, write_topic_id,
};
pub use open::{
    EPOCHS_FILE, LogFacts, METADATA_FILE, OpenReport, TruncatedTail, TxnIndexes, delete_dir, remove_condemned,
};
pub use reader::{LogRead, LogReader, ReadOutcome};
pub use redo::Redo;
pub use replay::Replay;
pub use retain::{DroppedSegments, FilesLeft, bytes_of, end_of, may_expire};
pub use salvage::Salvaged;
pub use span::{LogSpan, TxnIndexCopies, span_of};
pub use sync::SyncJob;
pub use times::{TimestampOffset, TimestampSearch};
pub use verify::{Finding, FindingKind, VerifiedLog, verify};

use reader::Hints;
use segment::{LogDir, Segment};

/// Whether a read may wait for the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadMode {
    /// Only what is in memory; the answer may be that nothing is.
    NoWait,
    /// Waits.
    Block,
}

/// A place between two batches of a log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogPosition {
    /// The first offset of the segment.
    pub base: Offset,
    /// The position in the segment's file.
    pub pos: u64,
    /// The offset of the batch that follows.
    pub offset: Offset,
}

/// What owner and readers share.
struct SharedLog {
    place: LogDir,
    /// Never empty; the last one is active.
    segments: RwLock<Arc<Vec<Arc<Segment>>>>,
    epochs: RwLock<LeaderEpochs>,
    hints: Mutex<Hints>,
}

impl SharedLog {
    fn segments(&self) -> Arc<Vec<Arc<Segment>>> {
        Arc::clone(&self.segments.read())
    }
}

/// One partition's log, in the hands of its owner.
pub struct Log {
    settings: SegmentSettings,
    shared: Arc<SharedLog>,
    active: Arc<Segment>,
    /// The active segment's; read from disk at the first append.
    growth: Option<SegmentStats>,
    next_offset: Offset,
    /// Up to here everything is on disk.
    synced: LogPosition,
    /// Ends of the jobs that are not reported done, oldest first.
    syncing: VecDeque<LogPosition>,
    /// A segment was created since the last job.
    dir: FileState,
    epochs_file: FileState,
    /// The file that counts aborted transactions.
    aborted_counts: FileState,
    /// Bytes appended since the last checkpoint.
    unverified_bytes: u64,
    /// Segments that have left the log and whose files are still there, oldest first.
    dropped: VecDeque<Arc<Segment>>,
    snapshots: KeepSnapshots,
}

/// Which snapshots of producers a checkpoint leaves.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum KeepSnapshots {
    /// The newest, and one more should that be unreadable.
    #[default]
    Newest,
    /// All: somebody copies them.
    All,
}

/// Whether something small beside the batches differs from what is on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FileState {
    Durable,
    Changed,
}

impl Log {
    /// The offset that the next batch gets.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.next_offset
    }

    /// Up to here everything is known to be on disk.
    #[must_use]
    pub fn synced_offset(&self) -> Offset {
        self.synced.offset
    }

    /// First offset of the oldest segment.
    #[must_use]
    pub fn first_base(&self) -> Offset {
        self.shared.segments().first().map_or(self.active.base, |segment| segment.base)
    }

    /// Bytes appended since the last checkpoint: what a recovery would have to read.
    #[must_use]
    pub fn unverified_bytes(&self) -> u64 {
        self.unverified_bytes
    }

    /// A reader of this log; it sees what is appended later, too.
    #[must_use]
    pub fn reader(&self) -> LogReader {
        LogReader::new(Arc::clone(&self.shared))
    }

    /// Changes roll and index settings, from the next append on.
    pub fn set_settings(&mut self, settings: SegmentSettings) {
        self.settings = settings;
    }

    /// The highest leader epoch that wrote here.
    #[must_use]
    pub fn leader_epoch(&self) -> Option<i32> {
        self.shared.epochs.read().latest()
    }

    /// Notes an aborted transaction that left data here, in the segment that holds its marker (T-505). Readers see it at
    /// once: to be called before a last stable offset beyond the marker is published. In order of markers.
    pub fn record_aborted(&mut self, aborted: Aborted) {
        let segments = self.shared.segments();
        let holder = segments.iter().rev().find(|segment| segment.base <= aborted.last_offset);
        if let Some(segment) = holder.or(segments.first()) {
            segment.aborted.push(aborted);
            self.aborted_counts = FileState::Changed;
        }
    }
}

#[cfg(test)]
mod tests;
