//! Why connections end, and how often that is worth a line in the log.

use super::denial::ConnectionDenial;
use crate::api::service::Peer;
use crate::wire::frame::FrameError;
use crate::wire::{Api, Malformed};
use parking_lot::Mutex;
use rustix::io::Errno;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;
use tokio::time::Instant;

/// Why a connection is over.
#[derive(Debug, thiserror::Error)]
pub enum CloseReason {
    /// The client closed it.
    #[error("the client closed the connection")]
    ClientClosed,
    /// It broke.
    #[error("the connection broke: {0}")]
    Broken(io::Error),
    /// Nothing went over it for too long (V-141).
    #[error("nothing came or went for {0:?}")]
    Idle(Duration),
    /// The broker stops.
    #[error("the broker stops")]
    Stopping,
    /// A frame began and did not arrive in time.
    #[error("a frame did not arrive within {0:?}")]
    SlowFrame(Duration),
    /// It does not take its answer, and others wait for the memory or it keeps a deleted file open.
    #[error("the client does not read its answer, which holds memory that others wait for or a deleted file")]
    SlowReader,
    /// The bytes are no request to us (V-101, V-104).
    #[error("{0}")]
    BadFrame(#[from] FrameError),
    /// The request is not what it claims to be (V-104).
    #[error("{api} in version {version} from client {client:?} does not decode: {why}")]
    Malformed {
        /// What it claims to ask.
        api: Api,
        /// In which version.
        version: i16,
        /// The client's name for itself, cut short.
        client: String,
        /// What is wrong with it.
        why: Malformed,
    },
    /// The service asked for it ([`crate::api::service::Reply::Close`]), or the rest of an answer cannot be read.
    #[error("{0}")]
    Refused(Cow<'static, str>),
    /// An answer is longer than a frame can say.
    #[error("an answer to {0} is longer than a frame can be")]
    ResponseTooLong(Api),
    /// The listener does not let the client in, or not any longer.
    #[error("{0}")]
    Denied(#[from] ConnectionDenial),
}

impl CloseReason {
    /// A read failed. Many clients close TLS without announcing it; frames have lengths, so nothing is cut short unseen.
    pub(super) fn from_read_error(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::UnexpectedEof { Self::ClientClosed } else { Self::Broken(error) }
    }

    /// A word for it, from a fixed list: a label of metrics and logs.
    #[must_use]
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
            Self::Malformed { .. } => "malformed",
            Self::Refused(_) => "refused",
            Self::ResponseTooLong(_) => "long_answer",
            Self::Denied(denial) => denial.labels().0,
        }
    }

    /// Whether it is the ordinary course of things.
    const fn is_ordinary(&self) -> bool {
        match self {
            Self::ClientClosed | Self::Broken(_) | Self::Idle(_) | Self::Stopping => true,
            Self::SlowFrame(_)
            | Self::SlowReader
            | Self::BadFrame(_)
            | Self::Malformed { .. }
            | Self::Refused(_)
            | Self::Denied(_)
            | Self::ResponseTooLong(_) => false,
        }
    }
}

/// How long a cause stays silent after a line about it.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Writes why connections ended: one line for a connection, and of one cause not more than one line in ten seconds,
/// which then says how many it stands for.
#[derive(Debug, Default)]
pub(super) struct ConnectionLog {
    heard: Mutex<BTreeMap<&'static str, LogWindow>>,
}

#[derive(Debug)]
struct LogWindow {
    last: Instant,
    silenced: u64,
}

impl ConnectionLog {
    pub(super) fn connection_ended(&self, peer: &Peer, end: &CloseReason) {
        let (listener, address, cause) = (peer.listener.as_str(), peer.address, end.cause());
        if end.is_ordinary() {
            tracing::debug!(listener, %address, cause, "connection closed: {end}");
        } else if let Some(silenced) = self.should_log(cause, Instant::now()) {
            tracing::warn!(listener, %address, cause, silenced, "connection closed: {end}");
        }
    }

    pub(super) fn long_request(&self, peer: &Peer, bytes: usize, limit: usize) {
        if let Some(silenced) = self.should_log("long_request", Instant::now()) {
            let (listener, address) = (peer.listener.as_str(), peer.address);
            tracing::warn!(
                listener, %address, silenced,
                "a Produce request of {bytes} bytes is refused: net.max_request_bytes is {limit}"
            );
        }
    }

    pub(super) fn full(&self, listener: &str, connections: usize) {
        if let Some(silenced) = self.should_log("full", Instant::now()) {
            tracing::warn!(listener, silenced, "new connections wait: net.max_connections is {connections}");
        }
    }

    pub(super) fn accept_failed(&self, listener: &str, error: &io::Error) {
        if let Some(silenced) = self.should_log("accept", Instant::now()) {
            let full = matches!(Errno::from_io_error(error), Some(Errno::MFILE));
            let advice = if full { ": raise the limit for this process (ulimit -n, LimitNOFILE=)" } else { "" };
            tracing::warn!(listener, silenced, "cannot accept a connection: {error}{advice}");
        }
    }

    /// Whether a line about this cause may be written now, and how many were left out since the last.
    fn should_log(&self, cause: &'static str, now: Instant) -> Option<u64> {
        let mut heard = self.heard.lock();
        match heard.get_mut(cause) {
            Some(earlier) if now.duration_since(earlier.last) < LOG_INTERVAL => {
                earlier.silenced = earlier.silenced.saturating_add(1);
                None
            }
            Some(earlier) => {
                earlier.last = now;
                Some(std::mem::take(&mut earlier.silenced))
            }
            None => {
                heard.insert(cause, LogWindow { last: now, silenced: 0 });
                Some(0)
            }
        }
    }
}

#[cfg(test)]
mod tests;
