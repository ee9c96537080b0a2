//! The memory of large responses without records, from when they are built until they are sent.

use crate::reading::log_reads::{Reads, Reserved};

/// A kind of request with a pool of its own, so that a client that does not read delays no other kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    /// Lists and descriptions, whose size follows from the broker's state.
    Reports,
    /// Metadata and OffsetFetch, which clients need in order to work.
    Lookups,
    Others,
}

pub struct ResponseMemory {
    reports: Reads,
    lookups: Reads,
    produce: Reads,
    others: Reads,
    pool_bytes: usize,
}

impl ResponseMemory {
    pub fn of(answer_bytes: usize) -> Self {
        let pool_bytes = answer_bytes / 2;
        let pool = || Reads::of(pool_bytes);
        Self { reports: pool(), lookups: pool(), produce: Reads::of(usize::MAX), others: pool(), pool_bytes }
    }

    /// Reserves `bytes`, but only a little more than half of the pool. A lane thus has one response of any size at a
    /// time, and a few slow readers of smaller ones do not hold it up.
    pub async fn reserve(&self, lane: Lane, bytes: usize) -> Reserved {
        self.pool(lane).reserve_exact(self.counted(bytes)).await
    }

    /// Like [`reserve`](Self::reserve), but returns `None` instead of waiting.
    pub fn try_reserve(&self, lane: Lane, bytes: usize) -> Option<Reserved> {
        self.pool(lane).try_reserve_exact(self.counted(bytes))
    }

    fn counted(&self, bytes: usize) -> usize {
        bytes.min((self.pool_bytes / 2).saturating_add(1))
    }

    /// Counts a response to Produce at once. If it waited, those pipelined after it would keep their memory meanwhile.
    pub async fn count_produce(&self, bytes: usize) -> Reserved {
        self.produce.reserve_exact(bytes).await
    }

    /// Whether so many responses to Produce are unread that no request may add a large one.
    pub fn is_full_of_produce(&self) -> bool {
        self.produce.reserved_bytes() > self.pool_bytes
    }

    /// How many requests wait for memory in the lane.
    pub fn waiting(&self, lane: Lane) -> usize {
        self.pool(lane).waiting()
    }

    pub fn has_waiters(&self) -> bool {
        [Lane::Reports, Lane::Lookups, Lane::Others].into_iter().any(|lane| self.waiting(lane) > 0)
            || self.is_full_of_produce()
    }

    fn pool(&self, lane: Lane) -> &Reads {
        match lane {
            Lane::Reports => &self.reports,
            Lane::Lookups => &self.lookups,
            Lane::Others => &self.others,
        }
    }
}
