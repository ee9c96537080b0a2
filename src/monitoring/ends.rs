//! Finds the start and end offsets of partitions, also of those that have not been loaded since startup.

use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

use oncelog_engine::{PartitionId, SortedMap, SortedSet};
use oncelog_runtime::broker::log_ends::LogEnds;

use super::BrokerMonitor;

/// How many partitions are opened concurrently to find their end offsets.
const OPENED_AT_ONCE: usize = 4;
/// How long a caller waits for partitions to be opened.
const OPEN_TIMEOUT: Duration = Duration::from_millis(500);

/// The cached offsets of unloaded partitions, and the queue of partitions that must be opened to find theirs.
#[derive(Default)]
pub(super) struct EndsCache {
    /// These offsets cannot change until the partition is loaded.
    unloaded: Mutex<SortedMap<PartitionId, LogEnds>>,
    queued: watch::Sender<SortedSet<PartitionId>>,
}

impl BrokerMonitor {
    /// Opens the queued partitions, a few at a time.
    pub(super) async fn open_queued_partitions(&self) {
        let mut queued = self.ends_cache.queued.subscribe();
        let first = |queued: watch::Ref<'_, SortedSet<PartitionId>>| {
            Vec::from_iter(queued.iter().take(OPENED_AT_ONCE).copied())
        };
        while let Ok(batch) = queued.wait_for(|queued| !queued.is_empty()).await.map(first) {
            // A partition that is damaged or lacks disk space reports that itself. The next sample queues it again.
            drop(join_all(batch.iter().map(|part| self.broker.reader().readable(*part))).await);
            self.ends_cache.queued.send_modify(|queued| queued.retain(|part| !batch.contains(part)));
        }
    }

    /// Returns the start and end offsets of partitions. Those that are not known in time are omitted, and are opened in
    /// the background.
    pub async fn ends_of(&self, parts: Vec<PartitionId>) -> SortedMap<PartitionId, LogEnds> {
        let mut ends = self.known_ends(&parts);
        let unknown = |ends: &SortedMap<PartitionId, LogEnds>| -> Vec<PartitionId> {
            parts.iter().filter(|part| !ends.contains_key(part)).copied().collect()
        };
        let unloaded = unknown(&ends);
        if unloaded.is_empty() {
            return ends;
        }
        let found = self.broker.closed_ends(unloaded).await;
        self.ends_cache.unloaded.lock().extend(found.iter().map(|(part, ends)| (*part, ends.clone())));
        ends.extend(found);
        let unknown = unknown(&ends);
        if !unknown.is_empty() {
            self.open(&unknown).await;
            ends.extend(self.known_ends(&unknown));
        }
        ends
    }

    /// Has partitions opened, and waits a moment for that.
    pub async fn open(&self, parts: &[PartitionId]) {
        self.open_soon(parts.iter().copied());
        let mut queued = self.ends_cache.queued.subscribe();
        drop(timeout(OPEN_TIMEOUT, queued.wait_for(SortedSet::is_empty)).await);
    }

    /// Queues partitions to be opened in the background.
    pub fn open_soon(&self, parts: impl IntoIterator<Item = PartitionId>) {
        self.ends_cache.queued.send_modify(|queued| queued.extend(parts));
    }

    /// Returns the published offsets of open partitions, and the cached offsets of those that were never loaded.
    pub(super) fn known_ends(&self, parts: &[PartitionId]) -> SortedMap<PartitionId, LogEnds> {
        let partitions = &self.broker.router().partitions;
        let mut unloaded = self.ends_cache.unloaded.lock();
        let known = |part: &PartitionId| {
            let slot = partitions.slot(*part)?;
            if slot.shared.is_unloaded() {
                return Some((*part, unloaded.get(part)?.clone()));
            }
            unloaded.remove(part);
            Some((*part, LogEnds::served(&slot.shared)?))
        };
        parts.iter().filter_map(known).collect()
    }
}
