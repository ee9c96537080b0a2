//! Reading past the owners: from memory at once, from the device on other threads, within one allowance of memory.

mod transfer;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::engine::batch::{CodecBudget, Header};
use crate::engine::{Offset, PartitionId, Refusal};
use crate::runtime::broker::Broker;
use crate::runtime::readable::{ReadFailure, Readable};
use crate::store::StoreError;
use crate::store::log::{LogRead, LogReader, ReadMode, ReadOutcome, TimestampOffset, TimestampSearch};

pub use transfer::{Selected, Transfer};

/// A reader is not sent away with room for less than this, unless it asks for less or an eighth of all there is comes to
/// less: it waits instead.
const MIN_RESERVED_BYTES: usize = 1 << 20;

/// Threads that wait for the device on behalf of readers at one time.
const BLOCKING_READS: usize = 16;

/// Threads that send from files at one time. They are counted apart, so that they do not queue behind the device.
const SENDING_THREADS: usize = 16;

/// Transfers at one time, each of which keeps a file open. Further records are copied.
const TRANSFERS: usize = 256;

/// What all readers share.
pub struct Reads {
    memory: Arc<Semaphore>,
    memory_bytes: usize,
    /// Readers that wait for memory.
    waiting: AtomicUsize,
    pub(super) blocking: Arc<Semaphore>,
    sending: Arc<Semaphore>,
    transfers: Arc<Semaphore>,
    /// Looks at the sizes of all partitions: one at a time, and readers do not wait behind it.
    pub(super) sizes: Arc<Semaphore>,
    /// Reads that were refused because no file could be opened.
    refused: AtomicU64,
}

/// Memory set apart for what is about to be read; given back when dropped.
#[derive(Debug)]
pub struct Reserved(Option<OwnedSemaphorePermit>);

impl From<OwnedSemaphorePermit> for Reserved {
    fn from(permits: OwnedSemaphorePermit) -> Self {
        Self(Some(permits))
    }
}

/// Records with the memory they are counted by: given back when the last slice of them is dropped.
struct ReservedBytes {
    bytes: Bytes,
    _share: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for ReservedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Reads {
    /// Reads whose records take so much memory on their way to clients, all together.
    #[must_use]
    pub fn of(memory_bytes: usize) -> Self {
        let memory_bytes = memory_bytes.min(Semaphore::MAX_PERMITS);
        Self {
            memory: Arc::new(Semaphore::new(memory_bytes)),
            memory_bytes,
            waiting: AtomicUsize::new(0),
            blocking: Arc::new(Semaphore::new(BLOCKING_READS)),
            sending: Arc::new(Semaphore::new(SENDING_THREADS)),
            transfers: Arc::new(Semaphore::new(TRANSFERS)),
            sizes: Arc::new(Semaphore::new(1)),
            refused: AtomicU64::new(0),
        }
    }

    /// Sets up to `wanted` bytes apart. Takes half of what is there if that is enough to go on with, so that few readers
    /// with great wishes do not hold up all others; waits only while there is next to nothing.
    pub async fn reserve(&self, wanted: usize) -> Reserved {
        let free = self.memory.available_permits();
        let least = MIN_RESERVED_BYTES.min(self.memory_bytes / 8);
        self.reserve_exact(wanted.min((free / 2).max(least))).await
    }

    /// Sets `bytes` apart, or all there is: what is larger than that is read alone. Whoever waits here holds nothing of it.
    pub async fn reserve_exact(&self, bytes: usize) -> Reserved {
        let bytes = u32::try_from(bytes.min(self.memory_bytes)).unwrap_or(u32::MAX);
        if let Ok(permits) = Arc::clone(&self.memory).try_acquire_many_owned(bytes) {
            return Reserved(Some(permits));
        }
        let _waiting = Waiting::among(&self.waiting);
        // The semaphore is never closed, so an error cannot come; were it to, the bytes would only go uncounted.
        Reserved(Arc::clone(&self.memory).acquire_many_owned(bytes).await.ok())
    }

    /// How many readers wait for memory that others hold.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }

    /// Bytes that no reader holds.
    #[must_use]
    pub fn free_bytes(&self) -> usize {
        self.memory.available_permits()
    }
}

/// Counted among those who wait, until it is dropped.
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

impl Reserved {
    /// How many bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, OwnedSemaphorePermit::num_permits)
    }

    /// Makes it at least `bytes`, if that is to be had at once.
    #[must_use]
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

    /// Gives all of it back, for whoever is about to wait for another one.
    pub fn release(&mut self) {
        self.0 = None;
    }

    /// Lets the part that `bytes` take go with them.
    #[must_use]
    pub fn bind(&mut self, bytes: Bytes) -> Bytes {
        if bytes.is_empty() {
            return bytes;
        }
        let share = self.split(bytes.len());
        Bytes::from_owner(ReservedBytes { bytes, _share: share })
    }

    fn split(&mut self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        self.0.as_mut().and_then(|held| held.split(bytes.min(held.num_permits())))
    }
}

/// What to read of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadRange {
    /// The first offset wanted; the batch that holds it comes whole.
    pub from: Offset,
    /// Nothing at or above this offset.
    pub limit: Offset,
    /// Not more bytes than this.
    pub max_bytes: usize,
    /// Whether the first batch comes even if it alone is larger.
    pub at_least_one: bool,
    /// Memory that is set apart for it.
    pub reserved_bytes: usize,
}

impl ReadRange {
    fn request(&self, how: ReadMode) -> LogRead {
        let Self { from, limit, max_bytes, at_least_one, reserved_bytes: room } = *self;
        LogRead { from, limit, max_bytes, at_least_one, memory_bytes: room, mode: how }
    }
}

/// Whole batches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batches {
    /// Their bytes; none when there is nothing within the limits.
    pub bytes: Bytes,
    /// The offset after the last of them, or the offset asked for when there are none.
    pub next_offset: Offset,
}

/// What a read came to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Portion {
    /// What there is within the limits.
    Batches(Batches),
    /// There is one batch that must come whole, and no room for it: only its header was read.
    Larger(Header),
}

fn portion(readable: &Readable, from: Offset, outcome: ReadOutcome) -> Result<Portion, Refusal> {
    match outcome {
        ReadOutcome::Bytes { .. } if readable.starts_after(from) => Err(Refusal::OffsetOutOfRange),
        ReadOutcome::Bytes { bytes, next_offset } => Ok(Portion::Batches(Batches { bytes, next_offset })),
        ReadOutcome::TooLarge(header) => Ok(Portion::Larger(header)),
        ReadOutcome::Gone => Err(Refusal::OffsetOutOfRange),
        ReadOutcome::WouldBlock => Err(Refusal::KafkaStorageError),
    }
}

/// A record found by its timestamp.
pub type TimestampMatch = Option<TimestampOffset>;

impl Broker {
    /// The allowance of memory that readers share.
    #[must_use]
    pub fn reads(&self) -> &Reads {
        &self.reads
    }

    /// Reads whole batches of one segment.
    ///
    /// # Errors
    /// `OffsetOutOfRange` when they were removed just now; `KafkaStorageError`.
    pub async fn read(&self, readable: &Readable, span: ReadRange) -> Result<Portion, Refusal> {
        let mut outcome =
            self.check_read(readable, span.from, readable.reader()?.read(&span.request(ReadMode::NoWait)))?;
        if outcome == ReadOutcome::WouldBlock {
            outcome =
                self.blocking(readable, span.from, move |reader| reader.read(&span.request(ReadMode::Block))).await?;
        }
        portion(readable, span.from, outcome)
    }

    /// The aborted transactions that a reader who is given `from..upper` must know of: producer id and first offset,
    /// in order of first offset (T-513).
    ///
    /// # Errors
    /// `KafkaStorageError`: without them the records may not be shown. `OffsetOutOfRange` when `from` was removed just now.
    pub async fn aborted(
        &self,
        readable: &Readable,
        from: Offset,
        upper: Offset,
    ) -> Result<Vec<(i64, Offset)>, Refusal> {
        let mut found = self.check_read(readable, from, readable.reader()?.aborted(from, upper, ReadMode::NoWait))?;
        if found.is_none() {
            found = self.blocking(readable, from, move |reader| reader.aborted(from, upper, ReadMode::Block)).await?;
        }
        // Looked at last: an index may have gone while it was read, and with it the word that a transaction was aborted.
        if readable.starts_after(from) {
            return Err(Refusal::OffsetOutOfRange);
        }
        found.ok_or(Refusal::KafkaStorageError)
    }

    /// The first record within the range whose timestamp is at least `wanted` (T-526).
    ///
    /// # Errors
    /// `KafkaStorageError`, `OffsetOutOfRange` where the first of the range was removed just now.
    pub async fn find_time(
        &self,
        readable: &Readable,
        wanted: i64,
        within: Range<Offset>,
    ) -> Result<TimestampMatch, Refusal> {
        let from = within.start;
        self.seek(readable, from, move |reader, reach| reader.offset_for_timestamp(wanted, within.clone(), reach)).await
    }

    /// The earliest record that holds the largest timestamp, if it lies within the range (T-522).
    ///
    /// # Errors
    /// As [`find_time`](Self::find_time).
    pub async fn find_latest_time(
        &self,
        readable: &Readable,
        within: Range<Offset>,
    ) -> Result<TimestampMatch, Refusal> {
        let from = within.start;
        self.seek(readable, from, move |reader, reach| reader.max_timestamp(within.clone(), reach)).await
    }

    /// Looks for a record; where a batch takes long to be unpacked, among those that do.
    async fn seek(
        &self,
        readable: &Readable,
        from: Offset,
        seek: impl Fn(&LogReader, CodecBudget) -> Result<TimestampSearch, StoreError> + Send + Sync + 'static,
    ) -> Result<TimestampMatch, Refusal> {
        let seek = Arc::new(seek);
        let at_once = Arc::clone(&seek);
        let mut sought = self.blocking(readable, from, move |reader| at_once(reader, CodecBudget::INLINE)).await?;
        if sought == TimestampSearch::BeyondReach {
            let reader = readable.reader()?;
            let long = self.codec_pool().work(move |reach| match seek(&reader, reach) {
                Ok(TimestampSearch::BeyondReach) => None,
                done => Some(done),
            });
            sought = self.check_read(readable, from, long.await.unwrap_or(Ok(TimestampSearch::BeyondReach)))?;
        }
        if sought == TimestampSearch::BeyondReach { Err(Refusal::KafkaStorageError) } else { Ok(sought.found()) }
    }

    /// The leader epoch in which the record at `offset` was written, if there is one.
    ///
    /// # Errors
    /// `KafkaStorageError`, `OffsetOutOfRange` where it was removed just now.
    pub async fn epoch_at(&self, readable: &Readable, offset: Offset) -> Result<Option<i32>, Refusal> {
        self.blocking(readable, offset, move |reader| reader.epoch_at(offset)).await
    }

    /// Runs what waits for the device on another thread. A caller that goes away leaves it to end by itself, still
    /// counted among those that run.
    async fn blocking<T: Send + 'static>(
        &self,
        readable: &Readable,
        from: Offset,
        work: impl FnOnce(&LogReader) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, Refusal> {
        let reader = readable.reader()?;
        let turn = Arc::clone(&self.reads.blocking).acquire_owned().await;
        let done = tokio::task::spawn_blocking(move || {
            let done = work(&reader);
            drop(turn);
            done
        });
        match done.await {
            Ok(done) => self.check_read(readable, from, done),
            Err(error) => {
                tracing::error!(%error, "a read was given up");
                Err(Refusal::KafkaStorageError)
            }
        }
    }

    /// What a read from `from` came to.
    pub(super) fn check_read<T>(
        &self,
        readable: &Readable,
        from: Offset,
        done: Result<T, StoreError>,
    ) -> Result<T, Refusal> {
        readable.validate_read(from, done).map_err(|unread| match unread {
            ReadFailure::Refused(refusal) => refusal,
            ReadFailure::Failed(error) => self.unreadable(readable.part, error),
        })
    }

    /// A place that cannot be read is told once, by readiness and in the log: readers will come to it again and again.
    pub(super) fn unreadable(&self, part: PartitionId, error: StoreError) -> Refusal {
        match error {
            // That passes, and says nothing of the partition.
            StoreError::Full(why) | StoreError::Busy(why) => {
                let before = self.reads.refused.fetch_add(1, Ordering::Relaxed);
                if before.saturating_add(1).is_power_of_two() {
                    tracing::warn!(part = part.0, why, before, "a read is refused for now");
                }
            }
            StoreError::Damaged(why) => {
                if self.router().partitions.record_unreadable(part, &why) {
                    tracing::error!(part = part.0, why, "a place of a partition cannot be read");
                }
            }
            StoreError::Broken(_) => self.router().broken(&error),
        }
        Refusal::KafkaStorageError
    }
}

#[cfg(test)]
mod tests;
