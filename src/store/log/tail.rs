//! Tells a write that a kill interrupted from a damaged batch.

use oncelog_engine::batch::{BatchHeader, HEADER_BYTES};
use oncelog_engine::log::scan::{ExpectedBatch, check_header};

use crate::StoreError;
use crate::log::segment::WALK_BYTES;
use crate::log::window::{Peeked, Window, as_u64};

/// The position in a batch from which its checksum covers it.
const SUMMED_FROM: u64 = 21;
/// A batch begins with its base offset.
const OFFSET_BYTES: usize = 8;

/// Whether the bytes from `pos` on are the front of a batch that continues the log. A kill can leave nothing else.
pub(super) fn is_unfinished(window: &mut Window, pos: u64, expected: ExpectedBatch) -> Result<bool, StoreError> {
    let left = window.end().saturating_sub(pos);
    let header = match window.view(pos, HEADER_BYTES)? {
        Peeked::Bytes(bytes) => BatchHeader::read(bytes),
        Peeked::Short | Peeked::WouldBlock => None,
    };
    let Some(header) = header else { return Ok(left < as_u64(HEADER_BYTES)) };
    let is_short = check_header(&header, u64::MAX, expected).is_ok_and(|size| as_u64(size) > left);
    Ok(is_short && !ends_earlier(window, pos, &header)?)
}

/// Whether the batch is complete and only its length, which no checksum covers, is wrong. Its checksum then matches at
/// a place where the next batch begins or the file ends.
fn ends_earlier(window: &mut Window, pos: u64, header: &BatchHeader) -> Result<bool, StoreError> {
    let next = header.next_offset().to_be_bytes();
    let mut from = pos.saturating_add(SUMMED_FROM);
    let mut sum = 0;
    while from < window.end() {
        let left = usize::try_from(window.end() - from).unwrap_or(usize::MAX);
        let step = left.min(WALK_BYTES);
        let Peeked::Bytes(bytes) = window.view(from, left.min(WALK_BYTES + OFFSET_BYTES))? else { break };
        let mut summed = 0;
        for at in 0..step {
            let (before, after) = bytes.split_at(at);
            // The next batch may be cut short anywhere.
            if after.iter().zip(&next).all(|(found, wanted)| found == wanted) {
                let (_, unsummed) = before.split_at(summed);
                sum = crc32c::crc32c_append(sum, unsummed);
                summed = at;
                if sum == header.crc {
                    return Ok(true);
                }
            }
        }
        sum = crc32c::crc32c_append(sum, bytes.get(summed..step).unwrap_or_default());
        from += as_u64(step);
    }
    Ok(sum == header.crc)
}
