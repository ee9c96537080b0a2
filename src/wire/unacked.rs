//! Recognizes a Produce with `acks=0` and no transactional id by its first bytes. Its client expects no response and
//! may close the connection at once, so it is the one request that a close does not cancel (V-134).

use bytes::Bytes;

use super::cursor::{Cursor, Width};
use super::frame::LENGTH_BYTES;
use super::{Api, header};

/// Whether this is the body of such a Produce.
pub fn is_body(version: i16, body: &[u8]) -> bool {
    let width = if Api::Produce.is_flexible(version) { Width::Compact } else { Width::Short };
    let mut cursor = Cursor::new(body);
    matches!(cursor.length(width), Ok(None)) && matches!(cursor.i16(), Ok(0))
}

/// Whether any of the complete frames at the start of `stream` is such a Produce.
pub fn is_among(stream: &[u8]) -> bool {
    let mut cursor = Cursor::new(stream);
    let mut frames = std::iter::from_fn(|| {
        let length = u32::from_be_bytes(cursor.exactly::<LENGTH_BYTES>().ok()?);
        cursor.take(usize::try_from(length).ok()?).ok()
    });
    frames.any(|frame| {
        let mut front = Cursor::new(frame);
        let mut body = Bytes::copy_from_slice(frame);
        let (Ok(key), Ok(version)) = (front.i16(), front.i16()) else { return false };
        key == Api::Produce.key()
            && header::take_request(Api::Produce, version, &mut body, None).is_ok()
            && is_body(version, &body)
    })
}
