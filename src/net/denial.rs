//! Why a listener refuses a connection, in words that say what to change.

use std::time::Duration;

use crate::auth::AuthError;
use crate::config::{Mechanism, Protocol};
use crate::metrics::ConnectionRefusal;
use crate::wire::Api;

/// Why a connection is refused.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionDenial {
    /// Either side refused the TLS handshake.
    #[error("the TLS handshake failed: {why} (this listener's security.protocol is {})", .protocol.as_str())]
    Tls {
        /// A sentence.
        why: String,
        /// The listener's protocol.
        protocol: Protocol,
    },
    /// TLS on a SASL_PLAINTEXT listener.
    #[error("a TLS handshake on a listener without TLS; the client's security.protocol must be SASL_PLAINTEXT here")]
    UnexpectedTls,
    /// A request in place of SaslHandshake (S-803).
    #[error("{api} was sent before authentication; the client's security.protocol must be {} here", .protocol.as_str())]
    Unauthenticated {
        /// What was asked.
        api: Api,
        /// The listener's protocol.
        protocol: Protocol,
    },
    /// A request that the exchange has no place for (S-804).
    #[error("{0} does not fit at this point of the SASL exchange")]
    OutOfOrder(Api),
    /// A frame of this many bytes is too long for authentication.
    #[error("a frame of {0} bytes during authentication is longer than net.max_unauthenticated_bytes")]
    LongFrame(usize),
    /// The named mechanism is not enabled (S-807).
    #[error("the client asks for the SASL mechanism {0:?}, which is not in this listener's sasl.mechanisms")]
    Mechanism(String),
    /// The credential is refused (S-806).
    #[error("authentication with {} failed: {failure}", .mechanism.as_str())]
    Failed {
        /// What the client tried.
        mechanism: Mechanism,
        /// Why it failed.
        failure: AuthError,
    },
    /// Re-authentication with another principal or mechanism (S-816).
    #[error("the client tried to change {0} during re-authentication")]
    Changed(&'static str),
    /// A request after the end of the session (S-817).
    #[error(
        "the session has expired (sasl.max_reauth_ms, or the token's lifetime) and the client did not re-authenticate"
    )]
    Expired,
    /// Authentication took too long (V-147).
    #[error("the client was not admitted within {0:?} (net.authentication_timeout_ms)")]
    Timeout(Duration),
    /// Too many connections have not authenticated.
    #[error("too many connections have not authenticated yet, and this one made room for a newer one")]
    Displaced,
    /// The address has this many connections.
    #[error("this address has {0} connections already (net.max_connections_per_ip)")]
    AddressLimit(usize),
}

impl ConnectionDenial {
    /// Its label in the log, which is limited for each label separately, and in metrics.
    #[must_use]
    pub const fn labels(&self) -> (&'static str, ConnectionRefusal) {
        match self {
            Self::Tls { .. } => ("tls_handshake", ConnectionRefusal::Tls),
            Self::UnexpectedTls => ("tls", ConnectionRefusal::Protocol),
            Self::Unauthenticated { .. } => ("unauthenticated", ConnectionRefusal::Protocol),
            Self::OutOfOrder(_) => ("sasl_order", ConnectionRefusal::Protocol),
            Self::LongFrame(_) => ("frame_length", ConnectionRefusal::Protocol),
            Self::Mechanism(_) => ("sasl_mechanism", ConnectionRefusal::Protocol),
            Self::Failed { .. } | Self::Changed(_) => ("credentials", ConnectionRefusal::Credentials),
            Self::Expired => ("session_expired", ConnectionRefusal::Expired),
            Self::Timeout(_) => ("authentication_timeout", ConnectionRefusal::Timeout),
            Self::Displaced => ("displaced", ConnectionRefusal::Displaced),
            Self::AddressLimit(_) => ("address_limit", ConnectionRefusal::AddressLimit),
        }
    }
}
