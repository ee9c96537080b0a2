//! Recognizes the requests that a close of their connection does not cancel, by their first bytes (V-134).
//!
//! A client sends these and may close at once. None of them can join a transaction or change a consumer's committed
//! offsets, so they do no harm if they are applied late.

use bytes::Bytes;

use super::cursor::{Cursor, Width};
use super::frame::LENGTH_BYTES;
use super::{Api, Malformed, header};

/// The client instance id and the subscription id, with which a PushTelemetry begins.
const TELEMETRY_IDS_BYTES: usize = 16 + 4;

/// Whether the request is a Produce with `acks=0` outside a transaction, or ends a membership, a share session or a
/// subscription to metrics.
pub fn outlives_close(api: Api, version: i16, body: &[u8]) -> bool {
    matches!(classify(api, version, Cursor::new(body)), Ok(true))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "canceling is safe for every request")]
fn classify(api: Api, version: i16, mut body: Cursor<'_>) -> Result<bool, Malformed> {
    let width = if api.is_flexible(version) { Width::Compact } else { Width::Short };
    match api {
        Api::Produce => Ok(body.length(width)?.is_none() && body.i16()? == 0),
        Api::LeaveGroup => Ok(true),
        // These begin with the group id, the member id and an epoch, which is negative in the member's last request.
        Api::ConsumerGroupHeartbeat
        | Api::StreamsGroupHeartbeat
        | Api::ShareGroupHeartbeat
        | Api::ShareFetch
        | Api::ShareAcknowledge => {
            for _ in 0..2 {
                let length = body.length(width)?;
                body.take(length.unwrap_or(0))?;
            }
            Ok(body.i32()? < 0)
        }
        Api::PushTelemetry => {
            body.take(TELEMETRY_IDS_BYTES)?;
            let [terminating] = body.exactly()?;
            Ok(terminating != 0)
        }
        _ => Ok(false),
    }
}

/// Whether any of the complete frames at the start of `stream` [outlives a close](outlives_close).
pub fn any_outlives_close(stream: &[u8]) -> bool {
    let mut cursor = Cursor::new(stream);
    let mut frames = std::iter::from_fn(|| {
        let length = u32::from_be_bytes(cursor.exactly::<LENGTH_BYTES>().ok()?);
        cursor.take(usize::try_from(length).ok()?).ok()
    });
    frames.any(|frame| {
        let mut front = Cursor::new(frame);
        let mut body = Bytes::copy_from_slice(frame);
        let (Ok(key), Ok(version)) = (front.i16(), front.i16()) else { return false };
        let Some(api) = Api::from_key(key) else { return false };
        header::take_request(api, version, &mut body, None).is_ok() && outlives_close(api, version, &body)
    })
}
