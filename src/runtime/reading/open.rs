//! Opens a partition for a reader.

use crate::messages::{Outgoing, PartitionMessage};
use crate::owners::partition::published::{Availability, SharedPartition};
use crate::owners::partition::readable::{ReadableLog, bounds};
use crate::reading::FetchReader;
use crate::reading::LogSource;
use oncelog_engine::{PartitionId, Refusal};
use std::sync::Arc;
use std::time::Duration;

/// How long a reader waits for a partition to open before it gets a retriable error. After a full disk, only a new
/// request makes the partition try again.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// The shortest wait. Most partitions open within it, which saves the client a retry.
const MIN_OPEN_TIMEOUT: Duration = Duration::from_millis(200);
/// How long a reader waits for the flush of acknowledged records before it gets a retriable error.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);

impl FetchReader {
    /// Returns a handle for reading, and loads the partition if necessary.
    ///
    /// # Errors
    /// Those of [`bounds`], and `NotLeaderOrFollower` if the partition does not open in time.
    pub async fn readable(&self, part: PartitionId) -> Result<ReadableLog, Refusal> {
        self.readable_within(part, OPEN_TIMEOUT).await
    }

    /// Like [`readable`](Self::readable), with a view that has every record that was acknowledged before the call (T-532).
    pub async fn readable_with_acknowledged(&self, part: PartitionId) -> Result<ReadableLog, Refusal> {
        self.await_acknowledged(part).await?;
        self.readable(part).await
    }

    /// Waits until the high watermark has passed every record that was acknowledged before the call.
    pub(crate) async fn await_acknowledged(&self, part: PartitionId) -> Result<(), Refusal> {
        if let Some(shared) = self.shared(part) {
            let end = shared.acknowledged_end();
            let mut watch = shared.watch();
            let flushed = watch.wait_for(|now| now.availability != Availability::Open || now.high_watermark >= end);
            let is_flushed = tokio::select! {
                biased;
                flushed = flushed => flushed.is_ok(),
                () = tokio::time::sleep(FLUSH_TIMEOUT) => false,
                () = self.stopping() => false,
            };
            if !is_flushed {
                return Err(Refusal::NotLeaderOrFollower);
            }
        }
        Ok(())
    }

    /// Like [`readable`](Self::readable), but waits only until `timeout` or shutdown, so that one partition does not
    /// delay the others in a request.
    pub async fn readable_within(&self, part: PartitionId, timeout: Duration) -> Result<ReadableLog, Refusal> {
        if let Some(readable) = self.readable_now(part) {
            return readable;
        }
        let shared = self.shared(part).ok_or(Refusal::UnknownTopicOrPartition)?;
        let mut watch = shared.watch();
        if let LogSource::Own { router, .. } = &self.logs {
            router.deliver(Outgoing::Partition(part, PartitionMessage::Load));
        }
        let loaded = watch.wait_for(|now| now.availability != Availability::Unloaded);
        let opened = tokio::select! {
            loaded = loaded => loaded.is_ok(),
            () = tokio::time::sleep(timeout.clamp(MIN_OPEN_TIMEOUT, OPEN_TIMEOUT)) => false,
            () = self.stopping() => false,
        };
        let readable = ReadableLog::of(part, shared);
        if !opened || readable.published.availability == Availability::Unloaded {
            return Err(Refusal::NotLeaderOrFollower);
        }
        bounds(&readable.published).map(|_| readable)
    }

    /// Like [`readable`](Self::readable), but returns `None` instead of waiting.
    pub fn readable_now(&self, part: PartitionId) -> Option<Result<ReadableLog, Refusal>> {
        let Some(shared) = self.shared(part) else { return Some(Err(Refusal::UnknownTopicOrPartition)) };
        let readable = ReadableLog::of(part, shared);
        let loaded = readable.published.availability != Availability::Unloaded;
        loaded.then(|| bounds(&readable.published).map(|_| readable))
    }

    fn shared(&self, part: PartitionId) -> Option<Arc<SharedPartition>> {
        match &self.logs {
            LogSource::Own { router, .. } => router.partitions.slot(part).map(|slot| Arc::clone(&slot.shared)),
            LogSource::Followed(membership) => membership.logs.want(part),
        }
    }
}
