//! Splits fetched record batches.

use bytes::Bytes;

use oncelog_engine::batch::{BatchHeader, checksum};

/// Splits the first batch off `bytes` and verifies its CRC. Returns `None` if the batch is incomplete.
pub(super) fn next(bytes: &mut Bytes) -> Result<Option<(BatchHeader, Bytes)>, &'static str> {
    let Some(header) = BatchHeader::read(bytes) else { return Ok(None) };
    let size = header.size().ok_or("a batch has no length")?;
    if header.magic != 2 {
        return Err("a batch is not of format 2");
    }
    if bytes.len() < size {
        return Ok(None);
    }
    let batch = bytes.split_to(size);
    if checksum(&batch) != header.crc { Err("a batch has a wrong checksum") } else { Ok(Some((header, batch))) }
}

#[cfg(test)]
mod tests;
