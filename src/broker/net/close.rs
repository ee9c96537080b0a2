//! The reasons for closing a connection, and the rate-limited log that reports them.

use oncelog_auth::AuthError;
use oncelog_config::{Mechanism, SecurityProtocol};
use oncelog_metrics::ConnectionRefusal;
use oncelog_wire::frame::FrameError;
use oncelog_wire::{Api, Malformed};

use crate::api::service::{ClientPeer, MAY_BE_LATE};
use parking_lot::Mutex;
use rustix::io::Errno;
use std::borrow::Cow;
use std::io;
use std::time::Duration;
use tokio::time::Instant;

use oncelog_engine::SortedMap;

#[derive(Debug, thiserror::Error)]
pub enum CloseReason {
    #[error("the client closed the connection")]
    ClientClosed,
    #[error("the connection broke: {0}")]
    Broken(io::Error),
    /// The idle timeout passed (V-141).
    #[error("the connection was idle for {0:?}")]
    Idle(Duration),
    #[error("the broker is shutting down")]
    Stopping,
    #[error("a frame did not arrive within {0:?}")]
    SlowFrame(Duration),
    #[error("the client is not reading its response, which holds memory that others need or keeps a deleted file open")]
    SlowReader,
    /// The frame is not a Kafka request that this broker serves (V-101, V-104).
    #[error("{0}")]
    BadFrame(#[from] FrameError),
    /// The header or body does not match the API and version (V-104).
    #[error("{api} in version {version} from client {client:?} does not decode: {why}")]
    Malformed {
        api: Api,
        version: i16,
        /// The client id, truncated for the log.
        client: String,
        why: Malformed,
    },
    #[error(
        "{api} from client {client:?} has too many entries or too long names for memory.decoding_bytes; send it in parts, or give the broker more memory"
    )]
    TooLarge { api: Api, client: String },
    /// A handler returned [`crate::api::service::HandledRequest::Close`], or the rest of a response cannot be read from its
    /// file.
    #[error("{0}")]
    Refused(Cow<'static, str>),
    #[error("the response to {0} exceeds the maximum frame length")]
    ResponseTooLong(Api),
    #[error("{0}")]
    Denied(#[from] ConnectionDenial),
}

impl CloseReason {
    /// Classifies a failed read. Many clients close TLS without `close_notify`. That counts as a normal close, because
    /// frames have lengths and a truncated one is always detected.
    pub(super) fn from_read_error(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::UnexpectedEof { Self::ClientClosed } else { Self::Broken(error) }
    }

    /// Whether the client has closed its socket. Its system resets the connection if a response is unread or arrives later.
    pub(super) fn is_hangup(&self) -> bool {
        if let Self::Broken(error) = self {
            return matches!(error.kind(), io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe);
        }
        matches!(self, Self::ClientClosed)
    }

    /// Whether the client may fare better on its next connection without a change of its settings.
    pub(super) const fn may_pass(&self) -> bool {
        use ConnectionDenial::{Displaced, NoKeys, Timeout};
        matches!(self, Self::Stopping | Self::Refused(_) | Self::Denied(Displaced | NoKeys | Timeout(_)))
    }

    /// Returns the label for metrics and logs.
    pub const fn cause(&self) -> &'static str {
        match self {
            Self::ClientClosed => "left",
            Self::Broken(_) => "broken",
            Self::Idle(_) => "idle",
            Self::Stopping => "stopping",
            Self::SlowFrame(_) => "slow_frame",
            Self::SlowReader => "slow_reader",
            Self::BadFrame(FrameError::Http) => "http",
            Self::BadFrame(FrameError::Tls) => "tls",
            Self::BadFrame(FrameError::Proxy) => "proxy_header",
            Self::BadFrame(FrameError::Negative(_) | FrameError::TooLong { .. } | FrameError::TooShort(_)) => {
                "frame_length"
            }
            Self::BadFrame(FrameError::UnknownApi(_)) => "unknown_api",
            Self::BadFrame(FrameError::UnsupportedVersion { .. }) => "unsupported_version",
            Self::Malformed { .. } | Self::TooLarge { .. } => "malformed",
            Self::Refused(_) => "refused",
            Self::ResponseTooLong(_) => "long_answer",
            Self::Denied(denial) => denial.labels().0,
        }
    }

    /// Whether this close is routine, and so is logged only at debug level.
    fn is_ordinary(&self) -> bool {
        match self {
            Self::Refused(why) => why == MAY_BE_LATE,
            Self::ClientClosed | Self::Broken(_) | Self::Idle(_) | Self::Stopping => true,
            Self::SlowFrame(_)
            | Self::SlowReader
            | Self::BadFrame(_)
            | Self::Malformed { .. }
            | Self::TooLarge { .. }
            | Self::Denied(_)
            | Self::ResponseTooLong(_) => false,
        }
    }
}

/// The minimum time between two warnings with the same cause.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Logs connection problems. Warnings are rate-limited by cause, and each reports how many were suppressed.
#[derive(Debug, Default)]
pub(super) struct ConnectionLog {
    windows: Mutex<SortedMap<&'static str, LogWindow>>,
}

#[derive(Debug)]
struct LogWindow {
    last: Instant,
    silenced: u64,
}

impl ConnectionLog {
    pub(super) fn connection_ended(&self, peer: &ClientPeer, reason: &CloseReason) {
        let listener = peer.listener.as_str();
        let address = peer.address;
        let cause = reason.cause();
        if reason.is_ordinary() {
            tracing::debug!(listener, %address, cause, "connection closed: {reason}");
        } else if let Some(silenced) = self.should_log(cause, Instant::now()) {
            tracing::warn!(listener, %address, cause, silenced, "connection closed: {reason}");
        }
    }

    pub(super) fn tunnel_refused(&self, address: std::net::SocketAddr, error: &io::Error) {
        if let Some(silenced) = self.should_log("tunnel", Instant::now()) {
            tracing::warn!(%address, silenced, "a connection to cluster.bind is not from a known member: {error}");
        }
    }

    pub(super) fn long_request(&self, peer: &ClientPeer, bytes: usize, limit: usize) {
        if let Some(silenced) = self.should_log("long_request", Instant::now()) {
            let listener = peer.listener.as_str();
            let address = peer.address;
            tracing::warn!(
                listener, %address, silenced,
                "a Produce request of {bytes} bytes is refused: net.max_request_bytes is {limit}"
            );
        }
    }

    pub(super) fn full(&self, listener: &str, setting: &str, connections: impl std::fmt::Display) {
        if let Some(silenced) = self.should_log("full", Instant::now()) {
            tracing::warn!(listener, silenced, "new connections wait: {setting} is {connections}");
        }
    }

    pub(super) fn accept_failed(&self, listener: &str, error: &io::Error) {
        if let Some(silenced) = self.should_log("accept", Instant::now()) {
            let full = matches!(Errno::from_io_error(error), Some(Errno::MFILE));
            let advice = if full { ": raise the limit for this process (ulimit -n, LimitNOFILE=)" } else { "" };
            tracing::warn!(listener, silenced, "cannot accept a connection: {error}{advice}");
        }
    }

    /// Returns the number of lines suppressed since the last one, or `None` if this line is suppressed too.
    fn should_log(&self, cause: &'static str, now: Instant) -> Option<u64> {
        let mut windows = self.windows.lock();
        match windows.get_mut(cause) {
            Some(earlier) if now.duration_since(earlier.last) < LOG_INTERVAL => {
                earlier.silenced = earlier.silenced.saturating_add(1);
                None
            }
            Some(earlier) => {
                earlier.last = now;
                Some(std::mem::take(&mut earlier.silenced))
            }
            None => {
                windows.insert(cause, LogWindow { last: now, silenced: 0 });
                Some(0)
            }
        }
    }
}

/// Why a listener refuses a connection. The messages tell the operator what to change.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionDenial {
    /// Either side refused the TLS handshake.
    #[error("the TLS handshake failed: {why} (this listener's security.protocol is {})", .protocol.as_str())]
    Tls { why: String, protocol: SecurityProtocol },
    #[error("a TLS handshake on a listener without TLS; the client's security.protocol must be SASL_PLAINTEXT here")]
    UnexpectedTls,
    /// Another request arrived instead of SaslHandshake (S-803).
    #[error("{api} was sent before authentication; the client's security.protocol must be {} here", .protocol.as_str())]
    Unauthenticated { api: Api, protocol: SecurityProtocol },
    /// The request is not valid in this state of the exchange (S-804).
    #[error("{0} does not fit at this point of the SASL exchange")]
    OutOfOrder(Api),
    #[error("a frame of {0} bytes during authentication is longer than net.max_unauthenticated_bytes")]
    LongFrame(usize),
    /// The named mechanism is not enabled (S-807).
    #[error("the client asks for the SASL mechanism {0:?}, which is not in this listener's sasl.mechanisms")]
    Mechanism(String),
    /// The credential is refused (S-806).
    #[error("authentication with {} failed: {failure}", .mechanism.as_str())]
    Failed { mechanism: Mechanism, failure: AuthError },
    #[error("{}", AuthError::NoKeys)]
    NoKeys,
    /// The client re-authenticated with another principal or mechanism (S-816).
    #[error("the client tried to change {0} during re-authentication")]
    Changed(&'static str),
    /// A request arrived after the session had expired (S-817).
    #[error(
        "the session has expired (sasl.max_reauth_ms, or the token's lifetime) and the client did not re-authenticate"
    )]
    Expired,
    #[error("its user was deleted")]
    UserDeleted,
    /// Authentication took too long (V-147).
    #[error("the client was not admitted within {0:?} (net.authentication_timeout_ms)")]
    Timeout(Duration),
    #[error("too many connections have not authenticated yet, and this one made room for a newer one")]
    Displaced,
    #[error("this address has {0} connections already (net.max_connections_per_ip)")]
    AddressLimit(usize),
    #[error("this address is not among this listener's proxy_sources, so it may not use the port of proxy_bind")]
    UnknownProxy,
    #[error("no valid PROXY header has arrived on the port of proxy_bind; direct clients must use the port of bind")]
    NoProxyHeader,
}

impl ConnectionDenial {
    /// Returns the labels for the log and for metrics. The log is rate-limited for each label separately.
    pub const fn labels(&self) -> (&'static str, ConnectionRefusal) {
        match self {
            Self::Tls { .. } => ("tls_handshake", ConnectionRefusal::Tls),
            Self::UnexpectedTls => ("tls", ConnectionRefusal::Protocol),
            Self::Unauthenticated { .. } => ("unauthenticated", ConnectionRefusal::Protocol),
            Self::OutOfOrder(_) => ("sasl_order", ConnectionRefusal::Protocol),
            Self::LongFrame(_) => ("frame_length", ConnectionRefusal::Protocol),
            Self::Mechanism(_) => ("sasl_mechanism", ConnectionRefusal::Protocol),
            Self::Failed { .. } | Self::Changed(_) => ("credentials", ConnectionRefusal::Credentials),
            Self::NoKeys => ("token_keys", ConnectionRefusal::TokenKeys),
            Self::Expired | Self::UserDeleted => ("session_expired", ConnectionRefusal::Expired),
            Self::Timeout(_) => ("authentication_timeout", ConnectionRefusal::Timeout),
            Self::Displaced => ("displaced", ConnectionRefusal::Displaced),
            Self::UnknownProxy => ("unknown_proxy", ConnectionRefusal::Protocol),
            Self::NoProxyHeader => ("no_proxy_header", ConnectionRefusal::Protocol),
            Self::AddressLimit(_) => ("address_limit", ConnectionRefusal::AddressLimit),
        }
    }
}

#[cfg(test)]
mod tests;
