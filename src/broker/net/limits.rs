//! The limits and timeouts of listeners and connections.

use oncelog_config::{Config, ListenerName, Net};
use oncelog_wire::frame::FrameLimits;
use std::net::{IpAddr, ToSocketAddrs};
use std::time::Duration;

/// This allows the most elements that may be decoded, in a frame of the greatest length.
const MAX_WORK_BYTES: usize = 384 << 20;
/// What the program takes whatever its budgets are. It matters only to a broker with very little memory.
const FIXED_BYTES: usize = 8 << 20;

#[derive(Debug, Clone)]
pub struct NetLimits {
    pub frame: FrameLimits,
    /// The `net.*` settings. A connection beyond `max_connections` waits (V-142), and one beyond the limit of its address
    /// is closed.
    pub config: Net,
    /// The maximum number of requests in flight on one connection.
    pub max_ahead: u32,
    /// The budget for the memory that decoding allocates.
    pub decoded_bytes: usize,
    /// A frame must arrive within this time plus one second per MiB, because it holds memory of the budget meanwhile.
    pub frame_timeout: Duration,
    /// A client must read a thirtieth of its response in this time, or its connection is closed. This applies only
    /// while other requests wait for response memory, or while the response keeps a deleted file open.
    pub stall: Duration,
    /// How long a client that has half-closed its socket still gets the responses to requests that have started (V-134).
    pub linger: Duration,
    /// The listeners that have their own limit of connections.
    pub of_listeners: Vec<(ListenerName, usize)>,
    /// The listeners that have their own rate of new connections.
    pub rates_of_listeners: Vec<(ListenerName, i64)>,
    /// `net.max_connections_by_ip`, with its names resolved.
    pub of_addresses: Vec<(IpAddr, usize)>,
    /// How long requests in flight may take to finish at shutdown.
    pub drain: Duration,
}

impl Default for NetLimits {
    fn default() -> Self {
        Self::new(&Config::builtin())
    }
}

impl NetLimits {
    pub fn new(config: &Config) -> Self {
        let mut frame = FrameLimits { max_bytes: config.net.max_request_bytes, ..FrameLimits::default() };
        frame.plain_max_bytes = frame.plain_max_bytes.min(frame.max_bytes);
        Self {
            frame,
            config: config.net.clone(),
            of_listeners: config
                .listeners
                .iter()
                .filter_map(|(name, it)| Some((name.clone(), it.max_connections?)))
                .collect(),
            rates_of_listeners: config
                .listeners
                .iter()
                .filter_map(|(name, it)| Some((name.clone(), it.max_connections_per_second?)))
                .collect(),
            of_addresses: resolved(&config.net.max_connections_by_ip),
            max_ahead: 16,
            decoded_bytes: config.memory.decoding_bytes,
            frame_timeout: Duration::from_secs(30),
            stall: Duration::from_secs(10),
            linger: Duration::from_millis(500),
            drain: Duration::from_secs(3),
        }
    }

    /// How many connections this address may have.
    pub(super) fn of_address(&self, address: IpAddr) -> usize {
        let exception = self.of_addresses.iter().find(|(ip, _)| *ip == address.to_canonical());
        exception.map_or(self.config.max_connections_per_ip, |(_, limit)| *limit)
    }

    /// The most that handling one request may allocate. Such a request has the budget for decoding to itself.
    pub(super) fn max_work_bytes(&self) -> usize {
        let [least, most] = [2, 4].map(|times| self.decoded_bytes.saturating_mul(times));
        most.saturating_sub(FIXED_BYTES).max(least).min(MAX_WORK_BYTES)
    }

    /// The time for the TLS handshake and the SASL exchange together (V-147).
    pub(super) fn authentication_timeout(&self) -> Duration {
        Duration::from_millis(self.config.authentication_timeout_ms.unsigned_abs())
    }

    /// A connection without traffic for this long is closed, even if a request is waiting (V-141).
    pub(super) fn idle_timeout(&self) -> Duration {
        Duration::from_millis(self.config.idle_timeout_ms.unsigned_abs())
    }

    /// How many connections may be authenticating at one time.
    pub(super) fn max_unauthenticated(&self) -> usize {
        (self.config.max_connections / 16).clamp(64, 1024)
    }

    /// How long a frame of this length may take to arrive.
    pub(super) fn frame_time(&self, length: usize) -> Duration {
        self.frame_timeout + Duration::from_secs(u64::try_from(length >> 20).unwrap_or(u64::MAX))
    }
}

fn resolved(limits: &[(String, usize)]) -> Vec<(IpAddr, usize)> {
    let mut all = Vec::new();
    for (host, limit) in limits {
        match (host.as_str(), 0).to_socket_addrs() {
            Ok(addresses) => all.extend(addresses.map(|address| (address.ip().to_canonical(), *limit))),
            Err(error) => tracing::warn!("net.max_connections_by_ip does not apply to {host}: {error}"),
        }
    }
    all
}
