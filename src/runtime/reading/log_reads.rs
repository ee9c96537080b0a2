//! Reads logs within one memory budget: directly from the page cache, or on a blocking thread from the device.

mod threads;
mod transfer;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use crate::reading::LogSource;
use crate::scheduler::router::Router;
use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use oncelog_engine::batch::{BatchHeader, CodecBudget};
use oncelog_engine::partition::AbortedTxn;
use oncelog_engine::{Offset, PartitionId, Refusal};
use oncelog_store::StoreError;
use oncelog_store::damage_notes::{ReadKind, RepeatableRead};
use oncelog_store::log::repair::repair_advice;
use oncelog_store::log::{LogRead, LogReader, ReadMode, ReadOutcome, TimestampOffset, TimestampSearch};

use crate::owners::partition::published::Availability;
use crate::owners::partition::readable::{ReadFailure, ReadableLog};
use crate::reading::FetchReader;
use threads::ReadThreads;

pub use oncelog_store::log::{BatchDelivery, SkippedBytes};
pub use transfer::{BatchSelector, FileTransfer, ReadAhead, SelectedBatches};

/// A reader waits rather than get less memory than this, unless its request or an eighth of the budget is smaller.
const MIN_RESERVED_BYTES: usize = 1 << 20;

/// The maximum number of threads that wait for the device on behalf of readers.
const BLOCKING_READS: usize = 16;

/// The maximum number of threads in `sendfile`. They have their own limit so that they do not wait for reads.
const SENDING_THREADS: usize = 16;

/// The maximum number of transfers, each of which keeps a file open. Further records are copied.
const TRANSFERS: usize = 256;

/// The memory and thread limits that all readers share.
pub struct ReadLimits {
    memory: Arc<Semaphore>,
    memory_bytes: usize,
    /// In a cluster, the half of `memory` that readers may hold while they wait for downloads.
    cold: Option<Arc<Semaphore>>,
    waiting: AtomicUsize,
    threads: ReadThreads,
    sending: Arc<Semaphore>,
    transfers: Arc<Semaphore>,
    /// Allows one scan of partition sizes at a time, without taking a permit from readers.
    pub(crate) sizes: Arc<Semaphore>,
    /// The number of reads that were refused because no file could be opened.
    refused: AtomicU64,
}

/// Memory that is reserved for a read. Dropping it releases the memory.
#[derive(Debug)]
pub struct ReservedMemory(Option<OwnedSemaphorePermit>);

impl From<OwnedSemaphorePermit> for ReservedMemory {
    fn from(permits: OwnedSemaphorePermit) -> Self {
        Self(Some(permits))
    }
}

/// The right to hold memory while waiting for downloads. Consumers of cached records get the rest.
#[derive(Debug)]
pub struct DownloadPermit(ReservedMemory);

impl DownloadPermit {
    pub fn bytes(&self) -> usize {
        self.0.bytes()
    }
}

/// Records and their reservation, which is released when the last slice of them is dropped.
struct ReservedBytes {
    bytes: Bytes,
    _share: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for ReservedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl ReadLimits {
    /// `memory_bytes` limits the records of all responses that are not sent yet.
    pub fn of(memory_bytes: usize) -> Self {
        let memory_bytes = memory_bytes.min(Semaphore::MAX_PERMITS);
        Self {
            memory: Arc::new(Semaphore::new(memory_bytes)),
            memory_bytes,
            cold: None,
            waiting: AtomicUsize::new(0),
            threads: ReadThreads::new(BLOCKING_READS),
            sending: Arc::new(Semaphore::new(SENDING_THREADS)),
            transfers: Arc::new(Semaphore::new(TRANSFERS)),
            sizes: Arc::new(Semaphore::new(1)),
            refused: AtomicU64::new(0),
        }
    }

    /// Lets this many more readers wait on a thread, because a download takes much longer than a device.
    #[must_use]
    pub(crate) fn with_downloads(self, threads: usize) -> Self {
        self.threads.add(threads);
        Self { cold: Some(Arc::new(Semaphore::new(self.memory_bytes.div_ceil(2)))), ..self }
    }

    /// Returns how much of `wanted` a reader should reserve. That is at most half of the free memory, so that a few large
    /// reads cannot block all others, and makes it wait only if less than the minimum is free.
    pub fn fair_share(&self, wanted: usize) -> usize {
        self.share_of(&self.memory, wanted)
    }

    fn share_of(&self, memory: &Semaphore, wanted: usize) -> usize {
        let least = MIN_RESERVED_BYTES.min(self.memory_bytes / 8);
        wanted.min((memory.available_permits() / 2).max(least))
    }

    /// Shrinks `reserved` to what it may hold during downloads, unless the reader has to wait for its turn.
    pub fn try_cold_turn(&self, reserved: &mut ReservedMemory) -> Option<DownloadPermit> {
        let cold = self.cold.as_ref()?;
        let bytes = self.share_of(cold, reserved.bytes());
        let permits = Arc::clone(cold).try_acquire_many_owned(self.permits(bytes)).ok()?;
        drop(reserved.split(reserved.bytes() - bytes));
        Some(DownloadPermit(ReservedMemory::from(permits)))
    }

    /// The caller must hold no reservation, and then reserves the turn's bytes.
    pub async fn cold_turn(&self, wanted: usize) -> DownloadPermit {
        let Some(cold) = &self.cold else { return DownloadPermit(ReservedMemory(None)) };
        let permits = self.permits(self.share_of(cold, wanted));
        DownloadPermit(ReservedMemory(Arc::clone(cold).acquire_many_owned(permits).await.ok()))
    }

    /// Like [`reserve_exact`](Self::reserve_exact), but returns `None` instead of waiting.
    pub fn try_reserve_exact(&self, bytes: usize) -> Option<ReservedMemory> {
        let permits = Arc::clone(&self.memory).try_acquire_many_owned(self.permits(bytes));
        permits.ok().map(|permits| ReservedMemory(Some(permits)))
    }

    fn permits(&self, bytes: usize) -> u32 {
        u32::try_from(bytes.min(self.memory_bytes)).unwrap_or(u32::MAX)
    }

    /// Reserves `bytes`, or the whole budget if that is smaller. To avoid deadlock the caller must hold no reservation.
    pub async fn reserve_exact(&self, bytes: usize) -> ReservedMemory {
        if let Some(reserved) = self.try_reserve_exact(bytes) {
            return reserved;
        }
        let _waiting = Waiting::among(&self.waiting);
        // The semaphore is never closed, so this cannot fail.
        ReservedMemory(Arc::clone(&self.memory).acquire_many_owned(self.permits(bytes)).await.ok())
    }

    pub fn reserved_bytes(&self) -> usize {
        self.memory_bytes.saturating_sub(self.memory.available_permits())
    }

    /// How many readers wait for memory that others hold.
    pub fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }

    pub fn free_bytes(&self) -> usize {
        self.memory.available_permits()
    }
}

/// Counts a reader as waiting until it is dropped.
struct Waiting<'a>(&'a AtomicUsize);

impl<'a> Waiting<'a> {
    fn among(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl ReservedMemory {
    pub fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, OwnedSemaphorePermit::num_permits)
    }

    /// Tries to grow the reservation to `bytes` without waiting.
    pub fn grow_to(&mut self, bytes: usize) -> bool {
        let Some(held) = &mut self.0 else { return false };
        let missing = bytes.saturating_sub(held.num_permits());
        let Ok(missing) = u32::try_from(missing) else { return false };
        match Arc::clone(held.semaphore()).try_acquire_many_owned(missing) {
            Ok(more) => {
                held.merge(more);
                true
            }
            Err(_) => false,
        }
    }

    /// Releases the memory. A reader must do so before it waits for another reservation.
    pub fn release(&mut self) {
        self.0 = None;
    }

    /// Moves as much of the reservation as `bytes` needs into the returned value.
    pub fn bind(&mut self, bytes: Bytes) -> Bytes {
        if bytes.is_empty() {
            return bytes;
        }
        let share = self.split(bytes.len());
        Bytes::from_owner(ReservedBytes { bytes, _share: share })
    }

    /// Like [`bind`](Self::bind), with the whole reservation.
    pub(crate) fn bind_all(&mut self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(ReservedBytes { bytes, _share: self.0.take() })
    }

    fn split(&mut self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        self.0.as_mut().and_then(|held| held.split(bytes.min(held.num_permits())))
    }
}

/// The part of a partition to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadRange {
    /// The first offset to read. The whole batch that contains it is returned.
    pub from: Offset,
    /// The exclusive upper offset.
    pub limit: Offset,
    pub max_bytes: usize,
    /// Whether to return the first batch even if it exceeds `max_bytes`.
    pub at_least_one: bool,
    pub reserved_bytes: usize,
}

impl ReadRange {
    fn request(&self, mode: ReadMode) -> LogRead {
        let Self { from, limit, max_bytes, at_least_one, reserved_bytes } = *self;
        LogRead { from, limit, max_bytes, at_least_one, memory_bytes: reserved_bytes, mode }
    }
}

/// Whole batches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadBatches {
    /// Empty if no batch is within the limits.
    pub bytes: Bytes,
    /// The offset after the last batch, or the requested offset if there is none.
    pub next_offset: Offset,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReadPortion {
    Batches(ReadBatches),
    /// The first batch must be returned but exceeds the reserved memory, so only its header was read.
    Larger(BatchHeader),
}

fn portion(readable: &ReadableLog, range: ReadRange, outcome: ReadOutcome) -> Result<ReadPortion, Refusal> {
    let view = &readable.published;
    let reaches_damage = view.availability == Availability::Damaged && range.limit >= view.last_stable;
    match outcome {
        ReadOutcome::Bytes { .. } if readable.starts_after(range.from) => Err(Refusal::OffsetOutOfRange),
        // Compaction has removed all that lies before the damage. Without an error, the reader would wait for ever.
        ReadOutcome::Bytes { bytes, .. } if bytes.is_empty() && range.at_least_one && reaches_damage => {
            Err(Refusal::KafkaStorageError)
        }
        ReadOutcome::Bytes { bytes, next_offset } => Ok(ReadPortion::Batches(ReadBatches { bytes, next_offset })),
        ReadOutcome::TooLarge(header) => Ok(ReadPortion::Larger(header)),
        ReadOutcome::Gone => Err(Refusal::OffsetOutOfRange),
        ReadOutcome::WouldBlock => Err(Refusal::KafkaStorageError),
    }
}

/// A record found by its timestamp.
pub type TimestampMatch = Option<TimestampOffset>;

impl FetchReader {
    pub fn reads(&self) -> &ReadLimits {
        &self.reads
    }

    /// Reads whole batches of one segment. Like the other reads here, it fails with `OffsetOutOfRange` if the first
    /// offset was deleted meanwhile, and with `KafkaStorageError` if the files cannot be read.
    pub async fn read(&self, readable: &ReadableLog, range: ReadRange) -> Result<ReadPortion, Refusal> {
        let at = RepeatableRead::batch(range.from);
        let cached = readable.reader()?.read(&range.request(ReadMode::NoWait));
        let mut outcome = self.checked(readable, at, cached).await?;
        if outcome == ReadOutcome::WouldBlock {
            outcome = self.blocking(readable, at, move |reader| reader.read(&range.request(ReadMode::Block))).await?;
        }
        portion(readable, range, outcome)
    }

    /// Returns the producer id and first offset of the aborted transactions that overlap `from..upper`, ordered by
    /// first offset (T-513). If this fails, the records must not be returned either.
    pub async fn aborted(
        &self,
        readable: &ReadableLog,
        from: Offset,
        upper: Offset,
    ) -> Result<Vec<(i64, Offset)>, Refusal> {
        self.aborted_entries(readable, from, upper).await.map(|entries| AbortedTxn::listed(&entries))
    }

    /// Returns the index entries for [`aborted`](Self::aborted).
    pub async fn aborted_entries(
        &self,
        readable: &ReadableLog,
        from: Offset,
        upper: Offset,
    ) -> Result<Vec<AbortedTxn>, Refusal> {
        let at = RepeatableRead { from, kind: ReadKind::Records { until: upper } };
        let read = move |reader: &LogReader, mode| reader.aborted_entries(from, upper, mode);
        let mut found = self.checked(readable, at, read(&readable.reader()?, ReadMode::NoWait)).await?;
        if found.is_none() {
            found = self.blocking(readable, at, move |reader| read(reader, ReadMode::Block)).await?;
        }
        // Check this last, because an index that was deleted during the read would hide aborted transactions.
        if readable.starts_after(from) {
            return Err(Refusal::OffsetOutOfRange);
        }
        found.ok_or(Refusal::KafkaStorageError)
    }

    /// Finds the first record within the range whose timestamp is at least `wanted` (T-526).
    pub async fn find_time(
        &self,
        readable: &ReadableLog,
        wanted: i64,
        within: Range<Offset>,
    ) -> Result<TimestampMatch, Refusal> {
        let at = RepeatableRead { from: within.start, kind: ReadKind::Time { wanted_ms: wanted } };
        self.seek(readable, at, move |reader, reach| reader.offset_for_timestamp(wanted, within.clone(), reach)).await
    }

    /// Finds the earliest record with the largest timestamp, if it is within the range (T-522).
    pub async fn find_latest_time(
        &self,
        readable: &ReadableLog,
        within: Range<Offset>,
    ) -> Result<TimestampMatch, Refusal> {
        let at = RepeatableRead { from: within.start, kind: ReadKind::LatestTime };
        self.seek(readable, at, move |reader, reach| reader.max_timestamp(within.clone(), reach)).await
    }

    /// Searches for a record. If a batch is slow to decompress, the search is repeated in the codec pool.
    async fn seek(
        &self,
        readable: &ReadableLog,
        at: RepeatableRead,
        seek: impl Fn(&LogReader, CodecBudget) -> Result<TimestampSearch, StoreError> + Send + Sync + 'static,
    ) -> Result<TimestampMatch, Refusal> {
        let seek = Arc::new(seek);
        let at_once = Arc::clone(&seek);
        let mut sought = self.blocking(readable, at, move |reader| at_once(reader, CodecBudget::INLINE)).await?;
        if sought == TimestampSearch::BeyondReach {
            let reader = readable.reader()?;
            let long = self.codec_pool().work(move |reach| match seek(&reader, reach) {
                Ok(TimestampSearch::BeyondReach) => None,
                done => Some(done),
            });
            sought = self.checked(readable, at, long.await.unwrap_or(Ok(TimestampSearch::BeyondReach))).await?;
        }
        if sought == TimestampSearch::BeyondReach { Err(Refusal::KafkaStorageError) } else { Ok(sought.found()) }
    }

    /// Returns the leader epoch of the record at `offset`, if there is one.
    pub async fn epoch_at(&self, readable: &ReadableLog, offset: Offset) -> Result<Option<i32>, Refusal> {
        self.blocking(readable, RepeatableRead::batch(offset), move |reader| reader.epoch_at(offset)).await
    }

    /// Runs a read on a blocking thread.
    async fn blocking<T: Send + 'static>(
        &self,
        readable: &ReadableLog,
        at: RepeatableRead,
        work: impl FnOnce(&LogReader) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, Refusal> {
        let reader = readable.reader()?;
        let done = self.reads.threads.run(move || work(&reader)).await;
        self.checked(readable, at, done.ok_or(Refusal::KafkaStorageError)?).await
    }

    /// Like [`check_read`](Self::check_read), and stores new damage before the client hears of it.
    async fn checked<T>(
        &self,
        readable: &ReadableLog,
        at: RepeatableRead,
        done: Result<T, StoreError>,
    ) -> Result<T, Refusal> {
        let refusal = match self.check_read(readable, at, done) {
            Ok(done) => return Ok(done),
            Err(refusal) => refusal,
        };
        if let Some(router) = self.router_with_new_damage() {
            Box::pin(self.store_damages(Arc::clone(router))).await;
        }
        Err(refusal)
    }

    /// A follower records no damage.
    pub(crate) fn router_with_new_damage(&self) -> Option<&Arc<Router>> {
        match &self.logs {
            LogSource::Own { router, .. } => router.partitions.damages().awaits_store().then_some(router),
            LogSource::Followed(_) => None,
        }
    }

    async fn store_damages(&self, router: Arc<Router>) {
        if self.reads.threads.run(move || router.store_damages()).await.is_none() {
            tracing::error!("the task that stores damage failed");
        }
    }

    /// Validates a finished read, and reports a storage error.
    pub(crate) fn check_read<T>(
        &self,
        readable: &ReadableLog,
        at: RepeatableRead,
        done: Result<T, StoreError>,
    ) -> Result<T, Refusal> {
        readable.validate_read(at.from, done).map_err(|failure| match failure {
            ReadFailure::Refused(refusal) => refusal,
            ReadFailure::Failed(error) => self.unreadable(readable.part, at, error),
        })
    }

    /// Reports a read error. Damage is logged only once per place, because clients keep retrying. In cluster
    /// mode, a read whose download has not ended yet gives `RequestTimedOut`. A follower leaves it to the leader, which
    /// may have the records or reach the bucket.
    pub(crate) fn unreadable(&self, part: PartitionId, at: RepeatableRead, error: StoreError) -> Refusal {
        let logged_count = || {
            Some(self.reads.refused.fetch_add(1, Ordering::Relaxed))
                .filter(|before| before.saturating_add(1).is_power_of_two())
        };
        match (error, &self.logs) {
            // These errors are temporary and do not indicate damage.
            (StoreError::Full(why) | StoreError::Busy(why), _) => {
                if let Some(before) = logged_count() {
                    tracing::warn!(part = part.0, why, before, "a read is refused for now");
                }
                if self.leadership().is_some() {
                    return Refusal::RequestTimedOut;
                }
            }
            (error, LogSource::Followed(_)) => {
                if let Some(before) = logged_count() {
                    let why = error.why();
                    tracing::warn!(
                        part = part.0,
                        why,
                        before,
                        "this follower cannot read a log, and leaves that to the leader"
                    );
                }
            }
            (StoreError::Damaged(damage), LogSource::Own { router, leadership }) => {
                if router.partitions.damages().record(part, at, &damage) {
                    let advice = repair_advice(leadership.is_some());
                    tracing::error!(part = part.0, why = damage.why, "part of a partition cannot be read; {advice}");
                }
            }
            (error, LogSource::Own { router, .. }) => router.broken(&error),
        }
        Refusal::KafkaStorageError
    }
}

#[cfg(test)]
mod tests;
