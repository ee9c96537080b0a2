//! Classifies a length-prefixed frame by its first eight bytes, before any memory is allocated for it.

use super::apis::Api;

/// How long a frame may be (V-101).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FrameLimits {
    /// The limit for a Produce request, like Kafka's `socket.request.max.bytes`.
    pub max_bytes: usize,
    /// The limit for every other request, since only records need long frames.
    pub plain_max_bytes: usize,
}

impl Default for FrameLimits {
    fn default() -> Self {
        Self { max_bytes: 100 << 20, plain_max_bytes: 16 << 20 }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameKind {
    /// A supported API and version.
    Request(Api, i16),
    /// An ApiVersions request of an unknown version. Its body is ignored (V-120).
    UnknownApiVersions,
    /// An oversized Produce request of this version. It is read without its records and refused.
    LongProduce(i16),
}

impl FrameKind {
    pub const fn api(self) -> Api {
        match self {
            Self::Request(api, _) => api,
            Self::UnknownApiVersions => Api::ApiVersions,
            Self::LongProduce(_) => Api::Produce,
        }
    }
}

/// Why a frame is not a supported request. The connection is closed without a response (V-101, V-104).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    #[error("an HTTP request on the Kafka port; metrics and health have a port of their own")]
    Http,
    #[error("a TLS handshake on a listener without TLS; the client's security.protocol must be PLAINTEXT here")]
    Tls,
    #[error("a PROXY protocol header; only a listener's proxy_bind takes one, so point the proxy to that port")]
    Proxy,
    #[error("a frame of negative length {0}")]
    Negative(i32),
    #[error("a frame of {length} bytes; {limit} are allowed")]
    TooLong { length: usize, limit: usize },
    #[error("a frame of {0} bytes, too short for a request")]
    TooShort(usize),
    #[error("a request with the unknown API key {0}")]
    UnknownApi(i16),
    #[error("{api} in version {version}, which is not offered")]
    UnsupportedVersion { api: Api, version: i16 },
}

/// The size of a frame's length prefix.
pub const LENGTH_BYTES: usize = 4;

/// An oversized Produce request gets a response up to this length. A longer one closes the connection.
const MAX_REFUSED_BYTES: usize = 1 << 30;

/// The size of the shortest request: API key, version, correlation id and the length of the client id.
const SHORTEST_BYTES: usize = 10;

/// Parses and checks a frame's length prefix. [`classify`] then applies the limit of its API.
pub fn length(first: [u8; LENGTH_BYTES], limits: &FrameLimits) -> Result<usize, FrameError> {
    let declared = i32::from_be_bytes(first);
    let Ok(length) = usize::try_from(declared) else {
        return Err(FrameError::Negative(declared));
    };
    if length < SHORTEST_BYTES {
        return Err(FrameError::TooShort(length));
    }
    if length > limits.max_bytes
        && let Some(foreign) = foreign_protocol(first)
    {
        return Err(foreign);
    }
    if length > limits.max_bytes.max(MAX_REFUSED_BYTES) {
        return Err(FrameError::TooLong { length, limit: limits.max_bytes });
    }
    Ok(length)
}

/// Classifies a frame by the API key and version that follow its length prefix.
pub fn classify(first: [u8; 4], length: usize, limits: &FrameLimits) -> Result<FrameKind, FrameError> {
    let [key_high, key_low, version_high, version_low] = first;
    let key = i16::from_be_bytes([key_high, key_low]);
    let version = i16::from_be_bytes([version_high, version_low]);
    let api = Api::from_key(key).ok_or(FrameError::UnknownApi(key))?;
    let limit = if api == Api::Produce { limits.max_bytes } else { limits.plain_max_bytes };
    if length > limit && api == Api::Produce && api.serves(version) {
        return Ok(FrameKind::LongProduce(version));
    }
    if length > limit {
        return Err(FrameError::TooLong { length, limit });
    }
    if api.serves(version) {
        return Ok(FrameKind::Request(api, version));
    }
    if api == Api::ApiVersions {
        return Ok(FrameKind::UnknownApiVersions);
    }
    Err(FrameError::UnsupportedVersion { api, version })
}

/// Recognizes other protocols by their first bytes. Read as a length, each prefix exceeds a hundred million.
fn foreign_protocol(first: [u8; LENGTH_BYTES]) -> Option<FrameError> {
    match &first {
        b"GET " | b"POST" | b"HEAD" | b"PUT " | b"DELE" | b"OPTI" | b"PATC" | b"CONN" | b"PRI " => {
            Some(FrameError::Http)
        }
        [0x16, 0x03, ..] => Some(FrameError::Tls),
        b"PROX" | b"\r\n\r\n" => Some(FrameError::Proxy),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
