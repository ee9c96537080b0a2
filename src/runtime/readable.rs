//! A reader's handle on a partition. Readers use the published view and the files, and bypass the owner.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use oncelog_engine::fetch::{Isolation, ReadBounds};
use oncelog_engine::{Offset, PartitionId, Refusal};
use oncelog_store::StoreError;
use oncelog_store::log::LogReader;

use crate::broker::Broker;
use crate::messages::{Outgoing, PartitionMessage};
use crate::partition::published::{Availability, Published, SharedPartition};

/// How long a reader waits for a partition to open before it gets a retriable error. After a full disk, only a new
/// request makes the partition try again.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// The shortest wait. Most partitions open within it, which saves the client a retry.
const MIN_OPEN_TIMEOUT: Duration = Duration::from_millis(200);

/// A view of a partition, and the files that belong to it.
#[derive(Clone)]
pub struct Readable {
    /// The view is taken once and used for the whole read (T-503).
    pub published: Published,
    pub(super) part: PartitionId,
    shared: Arc<SharedPartition>,
    reader: Option<LogReader>,
    /// The [`layout`](Self::layout) when the view was taken.
    first_layout: u64,
}

impl Readable {
    /// Takes the files before the view, so the view is valid as long as the files have not been replaced.
    pub(super) fn of(part: PartitionId, shared: Arc<SharedPartition>) -> Self {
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

    pub fn watch(&self) -> watch::Receiver<Published> {
        self.shared.watch()
    }

    /// The largest epoch of the log that is not above `requested`, and where it ends; see
    /// [`LeaderEpochs::end_of`](oncelog_engine::log::LeaderEpochs::end_of) (F-752).
    pub fn epoch_end(&self, requested: i32, current: i32, end: Offset) -> (i32, Offset) {
        self.reader.as_ref().map_or((-1, -1), |reader| reader.epoch_end(requested, current, end))
    }

    /// Whether the log start has passed `offset` by now. A new start is published before any file is deleted, so
    /// `false` proves that an earlier read was complete.
    pub(super) fn starts_after(&self, offset: Offset) -> bool {
        self.shared.published().log_start > offset
    }

    /// Whether an offset was deleted since the view was taken, by itself or with its partition.
    pub(super) fn has_lost(&self, offset: Offset) -> bool {
        self.starts_after(offset) || self.shared.published().availability == Availability::Gone
    }

    /// The files as they were when the view was taken.
    pub(super) fn reader(&self) -> Result<LogReader, Refusal> {
        self.reader.clone().ok_or(Refusal::KafkaStorageError)
    }

    /// Checks a finished read against concurrent changes. Its result is void if the partition was deleted (a new topic
    /// may use the directory) or reloaded. A failure below the new log start is not damage. All three changes are
    /// published before any file changes.
    pub(super) fn validate_read<T>(&self, from: Offset, done: Result<T, StoreError>) -> Result<T, ReadFailure> {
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
    pub(super) fn is_replaced(&self) -> bool {
        match (&self.reader, self.shared.reader()) {
            (Some(then), Some(now)) => !then.is_same(&now),
            (Some(_) | None, None) => false,
            (None, Some(_)) => true,
        }
    }
}

#[derive(Debug)]
pub(super) enum ReadFailure {
    /// The data was deleted or replaced. This does not indicate damage.
    Refused(Refusal),
    /// The files of the view cannot be read.
    Failed(StoreError),
}

/// Returns the readable offsets of a view. In a damaged partition they end at the damage.
///
/// # Errors
/// `UnknownTopicOrPartition` if the partition is deleted, and `KafkaStorageError` if nothing can be read.
pub fn bounds(view: &Published) -> Result<ReadBounds, Refusal> {
    let Published { log_start, high_watermark, last_stable, .. } = *view;
    match view.availability {
        Availability::Damaged if high_watermark >= 0 => Ok(ReadBounds { log_start, high_watermark, last_stable }),
        Availability::Open => Ok(ReadBounds { log_start, high_watermark, last_stable }),
        Availability::Damaged | Availability::Unloaded => Err(Refusal::KafkaStorageError),
        Availability::Gone => Err(Refusal::UnknownTopicOrPartition),
    }
}

/// Like [`bounds`], but refuses a damaged partition, because its true end is unknown.
pub fn whole_bounds(view: &Published) -> Result<ReadBounds, Refusal> {
    match view.availability {
        Availability::Damaged => Err(Refusal::KafkaStorageError),
        Availability::Open | Availability::Unloaded | Availability::Gone => bounds(view),
    }
}

/// Like [`bounds`], but refuses a read at or above the limit of a damaged partition with `KafkaStorageError`. The
/// client must neither wait for records there nor take its offset to be out of range.
pub fn bounds_at(view: &Published, from: Offset, isolation: Isolation) -> Result<ReadBounds, Refusal> {
    let bounds = bounds(view)?;
    let is_damaged = view.availability == Availability::Damaged;
    if is_damaged && from >= bounds.limit(isolation) { Err(Refusal::KafkaStorageError) } else { Ok(bounds) }
}

impl Broker {
    /// Returns a handle for reading, and loads the partition if necessary.
    ///
    /// # Errors
    /// Those of [`bounds`], and `NotLeaderOrFollower` if the partition does not open in time.
    pub async fn readable(&self, part: PartitionId) -> Result<Readable, Refusal> {
        self.readable_within(part, OPEN_TIMEOUT).await
    }

    /// Like [`readable`](Self::readable), but waits only until `timeout` or shutdown, so that one partition does not
    /// delay the others in a request.
    pub async fn readable_within(&self, part: PartitionId, timeout: Duration) -> Result<Readable, Refusal> {
        if let Some(readable) = self.readable_now(part) {
            return readable;
        }
        let shared = self.shared(part).ok_or(Refusal::UnknownTopicOrPartition)?;
        let mut watch = shared.watch();
        if self.followed().is_none() {
            self.router().deliver(Outgoing::Partition(part, PartitionMessage::Load));
        }
        let loaded = watch.wait_for(|now| now.availability != Availability::Unloaded);
        let opened = tokio::select! {
            loaded = loaded => loaded.is_ok(),
            () = tokio::time::sleep(timeout.clamp(MIN_OPEN_TIMEOUT, OPEN_TIMEOUT)) => false,
            () = self.stopping() => false,
        };
        let readable = Readable::of(part, shared);
        if !opened || readable.published.availability == Availability::Unloaded {
            return Err(Refusal::NotLeaderOrFollower);
        }
        bounds(&readable.published).map(|_| readable)
    }

    /// Like [`readable`](Self::readable), but returns `None` instead of waiting.
    pub fn readable_now(&self, part: PartitionId) -> Option<Result<Readable, Refusal>> {
        let Some(shared) = self.shared(part) else { return Some(Err(Refusal::UnknownTopicOrPartition)) };
        let readable = Readable::of(part, shared);
        let loaded = readable.published.availability != Availability::Unloaded;
        loaded.then(|| bounds(&readable.published).map(|_| readable))
    }

    fn shared(&self, part: PartitionId) -> Option<Arc<SharedPartition>> {
        match self.followed() {
            Some(followed) => followed.want(part),
            None => self.router().partitions.slot(part).map(|slot| Arc::clone(&slot.shared)),
        }
    }

    /// Returns the published log start, or -1 if the partition is not served (T-318).
    pub fn log_start(&self, part: PartitionId) -> Offset {
        self.router().partitions.slot(part).map_or(-1, |slot| slot.shared.published().log_start)
    }
}
