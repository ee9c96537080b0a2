//! What the cleaner has found and done, for operators. No decision depends on it.

use parking_lot::Mutex;

use oncelog_engine::{PartitionId, SortedMap};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum CompactionPhase {
    /// Too little is dirty, or it is too young.
    #[default]
    Waiting,
    Due,
    Running,
    /// The last pass has failed, and will be tried again.
    Failed,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CompactionStatus {
    pub phase: CompactionPhase,
    /// The size of the sealed segments that no pass has cleaned yet.
    pub dirty_bytes: u64,
    /// What the running pass has read.
    pub read_bytes: u64,
    /// The end of the last pass since startup, and what it has removed.
    pub finished_wall_ms: Option<i64>,
    pub freed_bytes: u64,
}

/// It has an entry for each partition of a compacted topic that the cleaner has looked at.
#[derive(Debug, Default)]
pub struct CompactionStatuses(Mutex<SortedMap<PartitionId, CompactionStatus>>);

impl CompactionStatuses {
    pub fn of(&self, part: PartitionId) -> Option<CompactionStatus> {
        self.0.lock().get(&part).copied()
    }

    pub(crate) fn update(&self, part: PartitionId, change: &dyn Fn(CompactionStatus) -> CompactionStatus) {
        let mut all = self.0.lock();
        let status = all.entry(part).or_default();
        *status = change(*status);
    }

    pub(crate) fn keep_only(&self, parts: &[PartitionId]) {
        let mut all = self.0.lock();
        *all = parts.iter().filter_map(|part| Some((*part, *all.get(part)?))).collect();
    }
}
