//! The memory of a request that may wait for records, for a rebalance, or for its turn to build a large response.
//!
//! Such a request must not keep the budgets that other requests queue for. Before it waits, it exchanges them for memory
//! of a pool that nothing queues for.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::large_responses::REPORTS;
use crate::wire::Api;

/// A request of up to this size needs nothing of the pool. A connection has one at a time, and connections are limited.
const SMALL_BYTES: usize = 16 << 10;

/// Whether requests of this API get a [`Lease`].
pub fn is_leased(api: Api) -> bool {
    [Api::Fetch, Api::ShareFetch, Api::JoinGroup, Api::SyncGroup, Api::Metadata, Api::OffsetFetch].contains(&api)
        || REPORTS.contains(&api)
}

/// Its memory is released on drop.
#[derive(Debug)]
pub struct Lease {
    bytes: usize,
    waiting: Arc<Semaphore>,
    held: Mutex<Held>,
}

#[derive(Debug)]
enum Held {
    /// The memory for the frame and for decoding it.
    Working {
        _permits: [Option<OwnedSemaphorePermit>; 2],
    },
    Waiting {
        _permit: Option<OwnedSemaphorePermit>,
    },
}

impl Lease {
    /// The request will need `bytes` of `waiting` while it waits.
    pub fn new(permits: [Option<OwnedSemaphorePermit>; 2], bytes: usize, waiting: Arc<Semaphore>) -> Self {
        Self { bytes, waiting, held: Mutex::new(Held::Working { _permits: permits }) }
    }

    pub fn is_small(&self) -> bool {
        self.bytes <= SMALL_BYTES
    }

    /// Gives all memory back. The request must have dropped its frame and what it had decoded.
    pub fn release(&self) {
        *self.held.lock() = Held::Waiting { _permit: None };
    }

    /// Returns false, and keeps the budgets, if the pool has no room for the request.
    pub fn begin_waiting(&self) -> bool {
        let mut held = self.held.lock();
        if matches!(*held, Held::Working { .. }) {
            let bytes = if self.is_small() { 0 } else { u32::try_from(self.bytes).unwrap_or(u32::MAX) };
            let Ok(permit) = Arc::clone(&self.waiting).try_acquire_many_owned(bytes) else { return false };
            *held = Held::Waiting { _permit: Some(permit) };
        }
        true
    }
}
