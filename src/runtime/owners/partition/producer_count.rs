//! Counts the producers that all open partitions remember.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A producer's entry in one partition, with its share of a snapshot.
const PRODUCER_BYTES: usize = 1 << 10;

/// The longest interval between checks for idle producers at a limit of producers.
const EXPIRY_AT_LIMIT_MS: i64 = 10_000;

/// The interval between checks for idle producers.
pub(crate) fn expiry_interval_ms(configured_ms: i64, is_at_limit: bool) -> i64 {
    if is_at_limit { configured_ms.min(EXPIRY_AT_LIMIT_MS) } else { configured_ms }
}

/// Whether the total leaves no room for more transactional producers. They may go a quarter beyond the limit, so that
/// idempotent ones cannot shut them out.
pub(crate) fn excludes_transactions(total: &AtomicUsize, state_bytes: usize) -> bool {
    total.load(Ordering::Relaxed).saturating_mul(PRODUCER_BYTES) >= state_bytes.saturating_add(state_bytes / 4)
}

/// Whether the total has reached the limit for idempotent producers.
pub fn is_full(total: &AtomicUsize, state_bytes: usize) -> bool {
    total.load(Ordering::Relaxed) >= state_bytes / PRODUCER_BYTES
}

/// One partition's part of the total, which it gives back when it is dropped.
pub(super) struct ProducerCount {
    total: Arc<AtomicUsize>,
    own: usize,
}

impl ProducerCount {
    pub(super) fn new(total: &Arc<AtomicUsize>, own: usize) -> Self {
        total.fetch_add(own, Ordering::Relaxed);
        Self { total: Arc::clone(total), own }
    }

    pub(super) fn set(&mut self, own: usize) {
        if own != self.own {
            self.total.fetch_add(own.wrapping_sub(std::mem::replace(&mut self.own, own)), Ordering::Relaxed);
        }
    }

    /// Returns how many producers this partition may have. That is one at least, so that every partition can be written.
    pub(super) fn limit(&self, max_ids: usize, state_bytes: usize) -> usize {
        let others = self.total.load(Ordering::Relaxed).saturating_sub(self.own);
        (state_bytes / PRODUCER_BYTES).saturating_sub(others).min(max_ids).max(1)
    }
}

impl Drop for ProducerCount {
    fn drop(&mut self) {
        self.set(0);
    }
}
