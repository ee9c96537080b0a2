//! A reader's handle on a partition. Readers use the published view and the files, and bypass the owner.

use std::sync::Arc;

use tokio::sync::watch;

use oncelog_engine::fetch::{Isolation, ReadBounds};
use oncelog_engine::log::restore_gaps::UnusedOffsets;
use oncelog_engine::{Offset, PartitionId, Refusal};
use oncelog_store::StoreError;
use oncelog_store::log::LogReader;

use crate::owners::partition::published::{Availability, PartitionView, SharedPartition, TailWithoutRecords};
use crate::owners::partition::subscriptions::PartitionSubscribers;

/// A view of a partition, and the files that belong to it.
#[derive(Clone)]
pub struct ReadableLog {
    /// The view is taken once and used for the whole read (T-503).
    pub published: PartitionView,
    pub(crate) part: PartitionId,
    shared: Arc<SharedPartition>,
    reader: Option<LogReader>,
    /// The [`layout`](Self::layout) when the view was taken.
    first_layout: u64,
}

impl ReadableLog {
    /// Takes the files before the view, so the view is valid as long as the files have not been replaced.
    pub(crate) fn of(part: PartitionId, shared: Arc<SharedPartition>) -> Self {
        let reader = shared.reader();
        let first_layout = reader.as_ref().map_or(0, LogReader::layout);
        Self { published: shared.published(), part, shared, reader, first_layout }
    }

    /// Returns a number that changes whenever compaction replaces segments. Records and aborted transactions belong
    /// together only if it is the same before and after both are read, because compaction removes both.
    pub fn layout(&self) -> u64 {
        self.reader.as_ref().map_or(0, LogReader::layout)
    }

    /// Whether compaction has replaced segments since the view was taken.
    pub fn was_compacted(&self) -> bool {
        self.layout() != self.first_layout
    }

    pub fn part(&self) -> PartitionId {
        self.part
    }

    pub fn leader_epoch(&self) -> i32 {
        self.shared.leader_epoch
    }

    /// Whether a follower has opened the log again, so that only a new handle gets later records.
    pub fn is_retired(&self) -> bool {
        self.shared.is_retired()
    }

    /// Whether all records below `offset` are in the log, although they may not be published yet.
    pub fn has_written(&self, offset: Offset) -> bool {
        self.reader.as_ref().is_some_and(|reader| offset <= reader.written_end())
    }

    /// Whether all records below `offset` are acknowledged with `acks=1`, although they may not be published yet.
    pub fn has_acknowledged(&self, offset: Offset) -> bool {
        offset <= self.shared.acknowledged_end()
    }

    /// Returns the first offset from `from` on that is not known to be hidden, if the topic hides aborted batches.
    pub fn skip_hidden(&self, from: Offset) -> Offset {
        self.reader.as_ref().map_or(from, |reader| reader.skip_hidden(from))
    }

    /// Whether the position is inside a gap that refuses a Fetch (T-754).
    pub fn refuses(&self, position: Offset, log_start: Offset) -> bool {
        self.reader.as_ref().is_some_and(|reader| reader.refuses(position, log_start))
    }

    /// Returns the high watermark from which on a position is valid. That is lower for a position in a hidden gap (T-756).
    pub fn needed_end(&self, position: Offset) -> Offset {
        self.reader.as_ref().map_or(position, |reader| reader.visible_end(position, 0))
    }

    pub fn unused(&self) -> UnusedOffsets {
        self.shared.unused()
    }

    pub(crate) fn tail(&self) -> TailWithoutRecords {
        self.shared.tail.lock().clone()
    }

    pub(crate) fn set_tail(&self, tail: TailWithoutRecords) {
        *self.shared.tail.lock() = tail;
    }

    /// The view of this moment, which can be later than [`published`](Self::published).
    pub fn latest(&self) -> PartitionView {
        self.shared.published()
    }

    pub fn subscribers(&self) -> &Arc<PartitionSubscribers> {
        &self.shared.subscribers
    }

    pub fn watch(&self) -> watch::Receiver<PartitionView> {
        self.shared.watch()
    }

    /// The largest epoch of the log that is not above `requested`, and where it ends; see
    /// [`LeaderEpochs::end_of`](oncelog_engine::log::LeaderEpochs::end_of) (F-752).
    pub fn epoch_end(&self, requested: i32, current: i32, end: Offset) -> (i32, Offset) {
        self.reader.as_ref().map_or((-1, -1), |reader| reader.epoch_end(requested, current, end))
    }

    /// Whether the log start has passed `offset` by now. A new start is published before any file is deleted, so
    /// `false` proves that an earlier read was complete.
    pub(crate) fn starts_after(&self, offset: Offset) -> bool {
        self.shared.published().log_start > offset
    }

    /// Whether an offset was deleted since the view was taken, by itself or with its partition.
    pub(crate) fn has_lost(&self, offset: Offset) -> bool {
        self.starts_after(offset) || self.shared.published().availability == Availability::Gone
    }

    /// The files as they were when the view was taken.
    pub(crate) fn reader(&self) -> Result<LogReader, Refusal> {
        self.reader.clone().ok_or(Refusal::KafkaStorageError)
    }

    /// Checks a finished read against concurrent changes. Its result is void if the partition was deleted (a new topic
    /// may use the directory) or reloaded. A failure below the new log start is not damage. All three changes are
    /// published before any file changes.
    pub(crate) fn validate_read<T>(&self, from: Offset, done: Result<T, StoreError>) -> Result<T, ReadFailure> {
        let now = self.shared.published();
        if now.availability == Availability::Gone {
            return Err(ReadFailure::Refused(Refusal::UnknownTopicOrPartition));
        }
        if self.is_replaced() {
            return Err(ReadFailure::Refused(Refusal::KafkaStorageError));
        }
        match done {
            Err(StoreError::Damaged(_)) if now.log_start > from => Err(ReadFailure::Refused(Refusal::OffsetOutOfRange)),
            done => done.map_err(ReadFailure::Failed),
        }
    }

    /// Whether the partition was reloaded or quarantined since the view was taken, so that its indexes may have
    /// changed. The owner publishes the new reader before it changes them.
    pub(crate) fn is_replaced(&self) -> bool {
        match (&self.reader, self.shared.reader()) {
            (Some(then), Some(now)) => !then.is_same(&now),
            (Some(_) | None, None) => false,
            (None, Some(_)) => true,
        }
    }
}

#[derive(Debug)]
pub(crate) enum ReadFailure {
    /// The data was deleted or replaced. This does not indicate damage.
    Refused(Refusal),
    /// The files of the view cannot be read.
    Failed(StoreError),
}

/// Returns the readable offsets of a view. In a damaged partition they end at the damage.
///
/// # Errors
/// `UnknownTopicOrPartition` if the partition is deleted, and `KafkaStorageError` if nothing can be read.
pub fn bounds(view: &PartitionView) -> Result<ReadBounds, Refusal> {
    let PartitionView { log_start, high_watermark, last_stable, .. } = *view;
    match view.availability {
        Availability::Damaged if high_watermark >= 0 => Ok(ReadBounds { log_start, high_watermark, last_stable }),
        Availability::Open => Ok(ReadBounds { log_start, high_watermark, last_stable }),
        Availability::Damaged | Availability::Unloaded => Err(Refusal::KafkaStorageError),
        Availability::Gone => Err(Refusal::UnknownTopicOrPartition),
    }
}

/// Like [`bounds`], but refuses a damaged partition, because its true end is unknown.
pub fn whole_bounds(view: &PartitionView) -> Result<ReadBounds, Refusal> {
    match view.availability {
        Availability::Damaged => Err(Refusal::KafkaStorageError),
        Availability::Open | Availability::Unloaded | Availability::Gone => bounds(view),
    }
}

/// Like [`bounds`], but refuses a read at or above the limit of a damaged partition with `KafkaStorageError`. The
/// client must neither wait for records there nor take its offset to be out of range.
pub fn bounds_at(view: &PartitionView, from: Offset, isolation: Isolation) -> Result<ReadBounds, Refusal> {
    let bounds = bounds(view)?;
    let is_damaged = view.availability == Availability::Damaged;
    if is_damaged && from >= bounds.limit(isolation) { Err(Refusal::KafkaStorageError) } else { Ok(bounds) }
}
