//! The logs from which a follower serves Fetch requests. [`LogFollower`](super::LogFollower) opens and updates them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use oncelog_cluster::members::ServedReads;
use oncelog_engine::catalog::Catalog;
use oncelog_engine::{PartitionId, SortedMap};

use crate::owners::partition::published::{Availability, PartitionView, SharedPartition};

/// The partitions that consumers have fetched from this follower. Their number is bounded by the partitions in the
/// catalog.
#[derive(Default)]
pub struct FollowedLogs {
    pub(super) state: Mutex<FollowedState>,
    served_bytes: AtomicU64,
}

#[derive(Default)]
pub(super) struct FollowedState {
    pub(super) catalog: Arc<Catalog>,
    pub(super) incarnation: i32,
    pub(super) wanted: SortedMap<PartitionId, Wanted>,
}

pub(super) struct Wanted {
    pub(super) shared: Arc<SharedPartition>,
    /// Whether a consumer has fetched this partition since idle logs were last closed.
    pub(super) is_used: bool,
}

impl FollowedState {
    pub(super) fn leader_epoch(&self, part: PartitionId) -> Option<i32> {
        Some(self.catalog.part(part)?.0.leader_epoch(self.incarnation))
    }

    /// Closes a partition's log, which fails the reads in progress. The next Fetch has the log opened again.
    pub(super) fn void(&mut self, part: PartitionId) {
        if let Some(it) = self.wanted.remove(&part) {
            it.shared.publish(PartitionView::unavailable(Availability::Gone));
        }
    }
}

impl FollowedLogs {
    pub fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.state.lock().catalog)
    }

    /// Returns a partition, and asks the `LogFollower` to open its log if the log is closed. Returns `None` for a
    /// partition that is not in the follower's catalog.
    pub fn want(&self, part: PartitionId) -> Option<Arc<SharedPartition>> {
        let mut state = self.state.lock();
        let leader_epoch = state.leader_epoch(part)?;
        let unopened = || Wanted { shared: Arc::new(SharedPartition::unloaded(leader_epoch)), is_used: true };
        let wanted = state.wanted.entry(part).or_insert_with(unopened);
        wanted.is_used = true;
        Some(Arc::clone(&wanted.shared))
    }

    pub fn count_served(&self, bytes: u64) {
        self.served_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn served(&self) -> ServedReads {
        let partitions = u32::try_from(self.state.lock().wanted.len()).unwrap_or(u32::MAX);
        ServedReads { partitions, bytes: self.served_bytes.load(Ordering::Relaxed) }
    }
}
