//! The memory that requests in flight may take, over all connections.

use super::limits::NetLimits;
use bytes::{Bytes, BytesMut};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Frames up to this length have a lane of their own, so that few long frames cannot hold up every heartbeat.
const SHORT_FRAME_BYTES: usize = 64 << 10;

/// Before authentication, a frame up to this length waits for nobody: there are only so many such connections.
const SHORT_LOGIN_BYTES: usize = 16 << 10;
/// What the longer ones share.
const LONG_LOGINS_BYTES: usize = 2 << 20;

/// Counts request bytes in flight. Whoever finds it full waits, and while it waits does not read its socket.
#[derive(Debug)]
pub struct RequestBudget {
    short: BytePool,
    long: BytePool,
    decoded: BytePool,
    logins: BytePool,
}

/// Bytes that are waited for by themselves.
#[derive(Debug)]
struct BytePool {
    free: Arc<Semaphore>,
    bytes: usize,
}

/// A part of the budget, given back when dropped.
#[derive(Debug)]
pub(super) struct BudgetPermit(#[expect(dead_code, reason = "held for its drop")] Option<OwnedSemaphorePermit>);

impl RequestBudget {
    /// A budget of the sizes in `limits`.
    #[must_use]
    pub fn new(limits: &NetLimits) -> Self {
        let short = (limits.in_flight_bytes / 4).max(SHORT_FRAME_BYTES);
        let long = limits.in_flight_bytes.saturating_sub(short).max(SHORT_FRAME_BYTES);
        Self {
            short: BytePool::of(short),
            long: BytePool::of(long),
            decoded: BytePool::of(limits.decoded_bytes),
            logins: BytePool::of(LONG_LOGINS_BYTES),
        }
    }

    /// Waits for room for a frame of a connection that has not authenticated.
    pub(super) async fn unauthenticated(&self, bytes: usize) -> BudgetPermit {
        if bytes <= SHORT_LOGIN_BYTES { BudgetPermit(None) } else { self.logins.take(bytes).await }
    }

    /// Waits for room for a frame.
    pub(super) async fn frame(&self, bytes: usize) -> BudgetPermit {
        let lane = if bytes <= SHORT_FRAME_BYTES { &self.short } else { &self.long };
        lane.take(bytes).await
    }

    /// Waits for room for what decoding allocates. Asked for with the frame's share in hand; whoever holds both needs
    /// no more, so nobody waits in a circle.
    pub(super) async fn decoded(&self, bytes: usize) -> BudgetPermit {
        self.decoded.take(bytes).await
    }

    /// Bytes that are free: of short frames, of long ones, and of what decoding allocates.
    #[must_use]
    pub fn free_bytes(&self) -> [usize; 3] {
        [&self.short, &self.long, &self.decoded].map(|lane| lane.free.available_permits())
    }
}

impl BytePool {
    fn of(bytes: usize) -> Self {
        let bytes = bytes.min(Semaphore::MAX_PERMITS);
        Self { free: Arc::new(Semaphore::new(bytes)), bytes }
    }

    /// First come, first served; what is longer than the lane passes alone. The semaphore is never closed, so an error
    /// cannot come; were it to, the request would only go uncounted.
    async fn take(&self, bytes: usize) -> BudgetPermit {
        let permits = u32::try_from(bytes.min(self.bytes)).unwrap_or(u32::MAX);
        BudgetPermit(Arc::clone(&self.free).acquire_many_owned(permits).await.ok())
    }
}

/// A frame's bytes together with its share: the share goes back when the last slice of the frame is dropped, wherever
/// that slice has gone.
struct BudgetedFrame {
    bytes: BytesMut,
    _share: BudgetPermit,
}

impl AsRef<[u8]> for BudgetedFrame {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl BudgetPermit {
    pub(super) fn bind(self, bytes: BytesMut) -> Bytes {
        Bytes::from_owner(BudgetedFrame { bytes, _share: self })
    }
}
