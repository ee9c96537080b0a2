//! The limits and timeouts of listeners and connections.

use crate::wire::frame::FrameLimits;
use std::time::Duration;

#[derive(Debug, Clone)]
pub struct NetLimits {
    pub frame: FrameLimits,
    /// The limit on admitted connections over all listeners. Further connections wait (V-142).
    pub max_connections: usize,
    /// The limit on connections from one address. Further connections are closed. 0 means no limit.
    pub max_connections_per_ip: usize,
    /// The maximum length of a frame before authentication.
    pub unauthenticated_bytes: usize,
    /// Time for the TLS handshake and the SASL exchange together (V-147).
    pub authentication_timeout: Duration,
    /// The maximum number of requests in flight on one connection.
    pub max_ahead: u32,
    /// The budget for request frames over all listeners. Sockets are not read while it is full.
    pub in_flight_bytes: usize,
    /// The budget for the memory that decoding allocates.
    pub decoded_bytes: usize,
    /// A connection without traffic for this long is closed, even if a request is waiting (V-141).
    pub idle_timeout: Duration,
    /// A frame must arrive within this time plus one second per MiB, because it holds memory of the budget meanwhile.
    pub frame_timeout: Duration,
    /// A client must read a thirtieth of its response in this time, or its connection is closed. This applies only
    /// while other requests wait for response memory, or while the response keeps a deleted file open.
    pub stall: Duration,
    /// How long a client that has half-closed its socket still gets the responses to requests that have started (V-134).
    pub linger: Duration,
    /// How long requests in flight may take to finish at shutdown.
    pub drain: Duration,
}

impl Default for NetLimits {
    fn default() -> Self {
        Self {
            frame: FrameLimits::default(),
            max_connections: 10_000,
            max_connections_per_ip: 0,
            unauthenticated_bytes: 512 << 10,
            authentication_timeout: Duration::from_secs(10),
            max_ahead: 16,
            in_flight_bytes: 256 << 20,
            decoded_bytes: 128 << 20,
            idle_timeout: Duration::from_secs(600),
            frame_timeout: Duration::from_secs(30),
            stall: Duration::from_secs(10),
            linger: Duration::from_millis(500),
            drain: Duration::from_secs(3),
        }
    }
}

impl NetLimits {
    /// How many connections may be authenticating at one time.
    pub(super) fn max_unauthenticated(&self) -> usize {
        (self.max_connections / 16).clamp(64, 1024)
    }

    /// How long a frame of this length may take to arrive.
    pub(super) fn frame_time(&self, length: usize) -> Duration {
        self.frame_timeout + Duration::from_secs(u64::try_from(length >> 20).unwrap_or(u64::MAX))
    }
}
