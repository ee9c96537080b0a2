//! Request and response headers (V-102, V-103).

use oncelog_engine::refusal::Refusal;

use super::apis::Api;
use super::codes;
use super::cursor::{Cursor, Malformed, Width};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::sync::Arc;

/// The maximum number of tagged fields in a header. Current clients send none, but newer ones may.
const HEADER_TAGS: u32 = 64;

/// The size of the API key and version, which `frame::classify` has already checked.
const KEY_AND_VERSION_BYTES: usize = 4;

/// The fields of a request header after the API key and version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestHeader {
    pub correlation_id: i32,
    /// The client id is not a compact string even in flexible versions (V-102).
    pub client_id: Option<Arc<str>>,
}

/// Removes the header from a frame that has no length prefix, and leaves the body in `frame`. The client id shares
/// `usual_id` if they are equal.
pub fn take_request(
    api: Api,
    version: i16,
    frame: &mut Bytes,
    usual_id: Option<&Arc<str>>,
) -> Result<RequestHeader, Malformed> {
    let mut cursor = Cursor::new(frame);
    cursor.take(KEY_AND_VERSION_BYTES)?;
    let correlation_id = cursor.i32()?;
    let client_id = match cursor.length(Width::Short)? {
        Some(length) => Some(match (cursor.take(length)?, usual_id) {
            (bytes, Some(usual)) if usual.as_bytes() == bytes => Arc::clone(usual),
            (bytes, _) => str::from_utf8(bytes).map_err(|_| Malformed::NotUtf8)?.into(),
        }),
        None => None,
    };
    if api.is_flexible(version) {
        cursor.skip_tags(&mut HEADER_TAGS.clone())?;
    }
    let taken = frame.len() - cursor.remaining();
    frame.advance(taken);
    Ok(RequestHeader { correlation_id, client_id })
}

/// Reads only the correlation id of a frame.
pub fn correlation_id(frame: &[u8]) -> Result<i32, Malformed> {
    let mut cursor = Cursor::new(frame);
    cursor.take(KEY_AND_VERSION_BYTES)?;
    cursor.i32()
}

/// Builds the length prefix and header with which a request's body is sent on. Returns `None` if a length overflows.
pub fn request_head(api: Api, version: i16, header: &RequestHeader, body_bytes: usize) -> Option<Vec<u8>> {
    let mut head = Vec::new();
    let client_id = header.client_id.as_deref();
    head.put_i16(api.key());
    head.put_i16(version);
    head.put_i32(header.correlation_id);
    head.put_i16(client_id.map_or(Ok(-1), |id| i16::try_from(id.len())).ok()?);
    head.put_slice(client_id.unwrap_or_default().as_bytes());
    head.put_bytes(0, api.is_flexible(version).into());
    let length = i32::try_from(head.len().checked_add(body_bytes)?).ok()?;
    Some([&length.to_be_bytes(), head.as_slice()].concat())
}

/// Appends the length prefix and header of a response. Returns `None` if the length overflows the prefix (V-136).
pub fn put_response(out: &mut Vec<u8>, api: Api, version: i16, correlation_id: i32, body_bytes: usize) -> Option<()> {
    let tags = api.has_response_tags(version);
    let length = i32::try_from(body_bytes.checked_add(if tags { 5 } else { 4 })?).ok()?;
    out.extend_from_slice(&length.to_be_bytes());
    out.extend_from_slice(&correlation_id.to_be_bytes());
    if tags {
        out.push(0);
    }
    Some(())
}

/// Encodes the response to an ApiVersions request of an unknown version. It is a version 0 body with
/// UNSUPPORTED_VERSION and the range of ApiVersions, so the client can retry on the same connection (V-120, KIP-511).
pub fn unsupported_api_versions() -> Bytes {
    let range = Api::ApiVersions.versions();
    let mut body = BytesMut::with_capacity(12);
    body.put_i16(codes::code(Refusal::UnsupportedVersion));
    body.put_i32(1);
    body.put_i16(Api::ApiVersions.key());
    body.put_i16(range.listed);
    body.put_i16(range.highest);
    body.freeze()
}

#[cfg(test)]
mod tests;
