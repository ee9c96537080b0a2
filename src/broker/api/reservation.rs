//! The memory of a request that may wait for records, for a rebalance, or for its turn to build a large response.
//!
//! Such a request must not keep the budgets that other requests queue for. Before it waits, it exchanges them for memory
//! of a pool that nothing queues for.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use oncelog_wire::Api;

use super::large_responses::REPORTS;

/// A request of up to this size needs nothing of the pool. A connection has one at a time, and connections are limited.
const SMALL_BYTES: usize = 16 << 10;

/// Whether requests of this API get a [`MemoryReservation`].
pub(crate) fn has_reservation(api: Api) -> bool {
    [Api::Fetch, Api::ShareFetch, Api::JoinGroup, Api::SyncGroup, Api::Metadata, Api::OffsetFetch].contains(&api)
        || REPORTS.contains(&api)
}

/// What a request waits for. Each cause has its own pool, because long polls can fill theirs for good.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wait {
    Records,
    Memory,
}

/// The memory of all waiting requests.
#[derive(Debug)]
pub struct WaitingRequestMemory {
    records: (Arc<Semaphore>, usize),
    memory: (Arc<Semaphore>, usize),
}

impl WaitingRequestMemory {
    pub fn of(decoding_bytes: usize) -> Self {
        let pool = |bytes: usize| (Arc::new(Semaphore::new(bytes)), bytes);
        let bytes = decoding_bytes.min(Semaphore::MAX_PERMITS);
        Self { records: pool(bytes), memory: pool(bytes / 2) }
    }

    /// A request that is larger than its pool takes all of it.
    fn take(&self, wait: Wait, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let (free, size) = match wait {
            Wait::Records => &self.records,
            Wait::Memory => &self.memory,
        };
        Arc::clone(free).try_acquire_many_owned(u32::try_from(bytes.min(*size)).unwrap_or(u32::MAX)).ok()
    }
}

/// Its memory is released on drop.
#[derive(Debug)]
pub struct MemoryReservation {
    bytes: usize,
    pools: Arc<WaitingRequestMemory>,
    held: Mutex<Held>,
}

#[derive(Debug)]
enum Held {
    /// The memory for the frame and for decoding it.
    Working {
        _permits: [Option<OwnedSemaphorePermit>; 2],
    },
    Waiting {
        wait: Wait,
        _permit: OwnedSemaphorePermit,
    },
    Nothing,
}

impl MemoryReservation {
    /// The request will need `bytes` of a pool while it waits.
    pub fn new(permits: [Option<OwnedSemaphorePermit>; 2], bytes: usize, pools: Arc<WaitingRequestMemory>) -> Self {
        Self { bytes, pools, held: Mutex::new(Held::Working { _permits: permits }) }
    }

    pub fn is_small(&self) -> bool {
        self.bytes <= SMALL_BYTES
    }

    /// Gives all memory back. The request must have dropped its frame and what it had decoded.
    pub fn release(&self) {
        *self.held.lock() = Held::Nothing;
    }

    /// Returns false, and keeps what it holds, if the pool has no room for the request.
    pub(crate) fn begin_waiting(&self, wait: Wait) -> bool {
        let mut held = self.held.lock();
        let has_room = match &*held {
            Held::Working { .. } => false,
            Held::Waiting { wait: before, .. } => *before == wait || wait == Wait::Memory,
            Held::Nothing => true,
        };
        if !has_room {
            let Some(permit) = self.pools.take(wait, if self.is_small() { 0 } else { self.bytes }) else {
                return false;
            };
            *held = Held::Waiting { wait, _permit: permit };
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_polls_leave_room_for_requests_that_wait_for_memory() {
        let (pools, budget) = (Arc::new(WaitingRequestMemory::of(1 << 20)), Arc::new(Semaphore::new(3)));
        let reservation = || {
            MemoryReservation::new([Arc::clone(&budget).try_acquire_owned().ok(), None], 1 << 20, Arc::clone(&pools))
        };
        let (poll, first, second) = (reservation(), reservation(), reservation());
        assert!(poll.begin_waiting(Wait::Records) && poll.begin_waiting(Wait::Memory));
        assert!(!first.begin_waiting(Wait::Records) && first.begin_waiting(Wait::Memory));
        assert!(!first.begin_waiting(Wait::Records) && !second.begin_waiting(Wait::Memory));
        assert_eq!(budget.available_permits(), 2);
        drop(poll);
        assert!(first.begin_waiting(Wait::Records) && second.begin_waiting(Wait::Memory));
        assert_eq!(budget.available_permits(), 3);
    }
}
