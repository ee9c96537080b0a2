//! Enforces quotas on Produce and Fetch (KIP-219). A response leaves at once with its throttle time, and `net` reads no
//! further request of the connection until that time has passed (V-161).

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use oncelog_runtime::reading::FetchReader;
use parking_lot::Mutex;
use tokio::time::Instant;

use oncelog_engine::quota::QuotaDirection;
use oncelog_runtime::reading::throttling::QuotaMeter;

use super::ctx::{Call, Ctx};

/// The throttling of one connection.
#[derive(Debug, Default)]
pub struct ConnectionMute {
    until: Mutex<Option<Instant>>,
    /// Whether the last Fetch was throttled, so that the next one has waited for its turn.
    has_fetch_turn: AtomicBool,
}

impl ConnectionMute {
    /// Mutes the connection from now on, unless it is muted for longer already.
    pub fn extend(&self, throttle_ms: i32) {
        if let Ok(throttle_ms @ 1..) = u64::try_from(throttle_ms) {
            let mut until = self.until.lock();
            *until = until.max(Some(Instant::now() + Duration::from_millis(throttle_ms)));
        }
    }

    /// Returns the time until which the next request must stay unread, and forgets it.
    pub fn take(&self) -> Option<Instant> {
        self.until.lock().take()
    }
}

fn meter<'a>(reader: &'a FetchReader, call: &'a Call, direction: QuotaDirection) -> Option<QuotaMeter<'a>> {
    reader.meter(direction, call.peer.principal(), call.client_id.as_deref().unwrap_or_default())
}

fn charge(call: &Call, meter: &QuotaMeter<'_>, bytes: usize) -> i32 {
    let throttle_ms = meter.charge(bytes);
    call.peer.state.mute.extend(throttle_ms);
    throttle_ms
}

/// Counts a Produce request and returns its throttle time. Call it before the append, so that the requests that are
/// pipelined after this one stay in the socket. The request itself is served in any case (V-162).
pub(super) fn produce(ctx: &Ctx, call: &Call) -> i32 {
    meter(ctx.broker.reader(), call, QuotaDirection::Produce).map_or(0, |meter| charge(call, &meter, call.body().len()))
}

/// The quota of one Fetch request, if its client has one.
pub(super) struct FetchQuota<'a> {
    call: &'a Call,
    meter: Option<QuotaMeter<'a>>,
}

impl<'a> FetchQuota<'a> {
    pub(super) fn of(reader: &'a FetchReader, call: &'a Call) -> Self {
        Self { call, meter: meter(reader, call, QuotaDirection::Fetch) }
    }

    /// Returns a throttle time if the request must get no records, because the quota is used up (V-162).
    ///
    /// A connection that has just waited out a throttle time is served even then. Otherwise the others that share its
    /// quota could use it up again each time, and starve it.
    pub(super) fn held_back(&self) -> Option<i32> {
        let meter = self.meter.as_ref()?;
        if self.call.peer.state.mute.has_fetch_turn.swap(false, Ordering::Relaxed) {
            return None;
        }
        Some(self.throttle(meter, 0)).filter(|throttle_ms| *throttle_ms > 0)
    }

    /// A response holds at most one second of the quota, which keeps throttle times short. Its first batch may be larger.
    pub(super) fn max_bytes(&self) -> usize {
        self.meter.as_ref().map_or(usize::MAX, QuotaMeter::bytes_per_second)
    }

    /// Counts the records of the response and returns its throttle time.
    pub(super) fn served(&self, bytes: impl FnOnce() -> usize) -> i32 {
        self.meter.as_ref().map_or(0, |meter| match bytes() {
            0 => 0,
            bytes => self.throttle(meter, bytes),
        })
    }

    fn throttle(&self, meter: &QuotaMeter<'_>, bytes: usize) -> i32 {
        let throttle_ms = charge(self.call, meter, bytes);
        self.call.peer.state.mute.has_fetch_turn.store(throttle_ms > 0, Ordering::Relaxed);
        throttle_ms
    }
}
