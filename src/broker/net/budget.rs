//! The memory budget that the requests of all connections share.
//!
//! A request takes memory in this order, which rules out deadlock:
//!
//! 1. The frame.
//! 2. The decoded request.
//! 3. A codec slot and then the recompressed batch, or the records of a Fetch response, or the memory of another large
//!    response (`api/large_responses.rs`). These have budgets of their own.

use super::limits::NetLimits;
use crate::api::reservation::{MemoryReservation, WaitingRequestMemory};
use bytes::{Bytes, BytesMut};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Requests up to this size have their own pools, so that a few large ones cannot delay every heartbeat and commit.
const SHORT_FRAME_BYTES: usize = 64 << 10;

/// Before authentication, frames up to this length are not counted, because such connections are limited in number.
const SHORT_LOGIN_BYTES: usize = 16 << 10;
/// The size of the pool for longer frames before authentication.
const LONG_LOGINS_BYTES: usize = 2 << 20;

/// Counts request bytes in flight. A connection that finds the budget full waits, and stops reading requests.
#[derive(Debug)]
pub struct RequestBudget {
    short: BytePool,
    long: BytePool,
    decoded_short: BytePool,
    decoded: BytePool,
    /// For the requests that wait with a [`MemoryReservation`].
    waiting: Arc<WaitingRequestMemory>,
    logins: BytePool,
}

/// A part of the budget with its own queue of waiters.
#[derive(Debug)]
pub(super) struct BytePool {
    free: Arc<Semaphore>,
    bytes: usize,
}

/// Reserved bytes, which are released on drop.
#[derive(Debug)]
pub(super) struct BudgetPermit(Option<OwnedSemaphorePermit>);

/// What a request holds until its response is built.
pub(super) enum RequestMemory {
    Decoded {
        _permit: BudgetPermit,
        /// `None` if the frame's permit is bound to its bytes.
        _frame: Option<BudgetPermit>,
    },
    Reserved(Arc<MemoryReservation>),
}

impl RequestBudget {
    pub fn new(limits: &NetLimits) -> Self {
        let short = (limits.config.request_memory_bytes / 4).max(SHORT_FRAME_BYTES);
        let long = limits.config.request_memory_bytes.saturating_sub(short).max(SHORT_FRAME_BYTES);
        Self {
            short: BytePool::of(short),
            long: BytePool::of(long),
            decoded_short: BytePool::of((limits.decoded_bytes / 4).max(SHORT_FRAME_BYTES)),
            decoded: BytePool::of(limits.decoded_bytes),
            waiting: Arc::new(WaitingRequestMemory::of(limits.decoded_bytes)),
            logins: BytePool::of(LONG_LOGINS_BYTES),
        }
    }

    /// Reserves memory for a frame of a connection that has not authenticated.
    pub(super) async fn unauthenticated(&self, bytes: usize) -> BudgetPermit {
        if bytes <= SHORT_LOGIN_BYTES { BudgetPermit(None) } else { self.logins.take(bytes).await }
    }

    pub(super) fn for_frame(&self, bytes: usize) -> &BytePool {
        if bytes <= SHORT_FRAME_BYTES { &self.short } else { &self.long }
    }

    /// The pool for the memory that decoding allocates. The caller already holds the frame's permit and needs no third
    /// one, so these waits cannot deadlock.
    pub(super) fn for_decoding(&self, bytes: usize) -> &BytePool {
        if bytes <= SHORT_FRAME_BYTES { &self.decoded_short } else { &self.decoded }
    }

    /// Combines the permits of a request that may wait. What it keeps meanwhile is larger than its decoded form.
    pub(super) fn reservation(
        &self,
        permits: [BudgetPermit; 2],
        frame_bytes: usize,
        decoded_bytes: usize,
    ) -> RequestMemory {
        let bytes = decoded_bytes.saturating_add(frame_bytes).saturating_mul(2);
        RequestMemory::Reserved(Arc::new(MemoryReservation::new(
            permits.map(|permit| permit.0),
            bytes,
            Arc::clone(&self.waiting),
        )))
    }

    /// Returns the free bytes of the pools for short and long frames, and for decoding small and large requests.
    pub fn free_bytes(&self) -> [usize; 4] {
        [&self.short, &self.long, &self.decoded_short, &self.decoded].map(|pool| pool.free.available_permits())
    }
}

impl BytePool {
    fn of(bytes: usize) -> Self {
        let bytes = bytes.min(Semaphore::MAX_PERMITS);
        Self { free: Arc::new(Semaphore::new(bytes)), bytes }
    }

    /// A request larger than the pool takes all of it.
    fn permits(&self, bytes: usize) -> u32 {
        u32::try_from(bytes.min(self.bytes)).unwrap_or(u32::MAX)
    }

    /// Reserves bytes in arrival order. The semaphore is never closed.
    pub(super) async fn take(&self, bytes: usize) -> BudgetPermit {
        BudgetPermit(Arc::clone(&self.free).acquire_many_owned(self.permits(bytes)).await.ok())
    }

    /// This overtakes nobody, because the first waiter is given all bytes that become free.
    pub(super) fn try_take(&self, bytes: usize) -> Option<BudgetPermit> {
        Arc::clone(&self.free).try_acquire_many_owned(self.permits(bytes)).ok().map(|permit| BudgetPermit(Some(permit)))
    }
}

/// A frame and its permit. The permit is released when the last slice of the frame is dropped.
struct BudgetedFrame {
    bytes: BytesMut,
    _permit: BudgetPermit,
}

impl AsRef<[u8]> for BudgetedFrame {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl BudgetPermit {
    pub(super) fn bind(self, bytes: BytesMut) -> Bytes {
        Bytes::from_owner(BudgetedFrame { bytes, _permit: self })
    }
}
