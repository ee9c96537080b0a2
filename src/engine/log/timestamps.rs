//! Searches a batch by timestamp.

use crate::Offset;
use crate::batch::records::records;
use crate::batch::{BatchHeader, CodecBudget, RecordsError};

/// Returns the timestamp and offset of the first record with a timestamp of at least `wanted` and an offset of at least
/// `from` (T-526, F-763). Fails if the batch cannot be read that far within `budget`.
pub fn first_at_or_after(
    batch: &[u8],
    wanted: i64,
    from: Offset,
    budget: CodecBudget,
) -> Result<Option<(i64, Offset)>, RecordsError> {
    let Some(header) = BatchHeader::read(batch) else {
        return Ok(None);
    };
    for record in records(batch, budget) {
        let record = record?;
        let offset = header.base_offset.saturating_add(i64::from(record.offset_delta));
        if record.timestamp >= wanted && offset >= from {
            return Ok(Some((record.timestamp, offset)));
        }
    }
    Ok(None)
}
