//! The memory of large responses without records, from when they are built until they are sent.

use crate::reading::log_reads::{ReadLimits, ReservedMemory};

/// A kind of request with a pool of its own, so that a client that does not read delays no other kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResponsePool {
    /// Lists and descriptions, whose size follows from the broker's state.
    Reports,
    /// Metadata and OffsetFetch, which clients need in order to work.
    Lookups,
    Others,
}

pub struct ResponseMemory {
    reports: ReadLimits,
    lookups: ReadLimits,
    produce: ReadLimits,
    others: ReadLimits,
    pool_bytes: usize,
}

impl ResponseMemory {
    pub fn of(answer_bytes: usize) -> Self {
        let pool_bytes = answer_bytes / 2;
        let pool = || ReadLimits::of(pool_bytes);
        Self { reports: pool(), lookups: pool(), produce: ReadLimits::of(usize::MAX), others: pool(), pool_bytes }
    }

    /// Reserves `bytes`, but only a little more than half of the pool. A lane thus has one response of any size at a
    /// time, and a few slow readers of smaller ones do not hold it up.
    pub async fn reserve(&self, lane: ResponsePool, bytes: usize) -> ReservedMemory {
        self.pool(lane).reserve_exact(self.counted(bytes)).await
    }

    /// Like [`reserve`](Self::reserve), but returns `None` instead of waiting.
    pub fn try_reserve(&self, lane: ResponsePool, bytes: usize) -> Option<ReservedMemory> {
        self.pool(lane).try_reserve_exact(self.counted(bytes))
    }

    fn counted(&self, bytes: usize) -> usize {
        bytes.min((self.pool_bytes / 2).saturating_add(1))
    }

    /// Counts a response to Produce at once. If it waited, those pipelined after it would keep their memory meanwhile.
    pub async fn count_produce(&self, bytes: usize) -> ReservedMemory {
        self.produce.reserve_exact(bytes).await
    }

    /// Whether so many responses to Produce are unread that no request may add a large one.
    pub fn is_full_of_produce(&self) -> bool {
        self.produce.reserved_bytes() > self.pool_bytes
    }

    /// How many requests wait for memory in the lane.
    pub fn waiting(&self, lane: ResponsePool) -> usize {
        self.pool(lane).waiting()
    }

    pub fn has_waiters(&self) -> bool {
        [ResponsePool::Reports, ResponsePool::Lookups, ResponsePool::Others]
            .into_iter()
            .any(|lane| self.waiting(lane) > 0)
            || self.is_full_of_produce()
    }

    fn pool(&self, lane: ResponsePool) -> &ReadLimits {
        match lane {
            ResponsePool::Reports => &self.reports,
            ResponsePool::Lookups => &self.lookups,
            ResponsePool::Others => &self.others,
        }
    }
}
