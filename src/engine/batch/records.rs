//! Iterates over the records of a batch without copying keys or values.

use super::decompress::{ByteSource, CodecBudget, Decompressed, Plain, RecordsError};
use super::{BatchHeader, HEADER_BYTES};

/// The metadata of one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordMeta {
    /// The offset relative to the batch's base offset.
    pub offset_delta: i32,
    /// Milliseconds since 1970, or -1 for none. With LogAppendTime it is the batch's timestamp (T-345).
    pub timestamp: i64,
    pub key: FieldLength,
    /// A null value is a tombstone.
    pub value: FieldLength,
}

/// The length of a key or value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldLength {
    Null,
    Bytes(usize),
}

/// The iterator of [`records`]. It ends after the first error.
pub struct RecordIter<'a> {
    header: BatchHeader,
    left: i32,
    bytes: Bytes<'a>,
}

enum Bytes<'a> {
    Plain(Plain<'a>),
    Compressed(Decompressed<'a>),
    /// The decoder could not be opened. The iterator yields this error once.
    Broken(RecordsError),
}

/// Iterates over the first batch in `batch`, compressed or not. A truncated header yields no records.
pub fn records(batch: &[u8], budget: CodecBudget) -> RecordIter<'_> {
    let Some(header) = BatchHeader::read(batch) else {
        return RecordIter { header: NO_HEADER, left: 0, bytes: Bytes::Broken(RecordsError::Record) };
    };
    let payload = batch.get(HEADER_BYTES..header.size().unwrap_or(HEADER_BYTES)).unwrap_or_default();
    let bytes = match header.codec() {
        0 => Bytes::Plain(Plain::new(payload)),
        codec => Decompressed::new(codec, payload, budget).map_or_else(Bytes::Broken, Bytes::Compressed),
    };
    RecordIter { left: header.count, header, bytes }
}

impl Iterator for RecordIter<'_> {
    type Item = Result<RecordMeta, RecordsError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.left <= 0 {
            return None;
        }
        self.left = self.left.saturating_sub(1);
        let read = match &mut self.bytes {
            Bytes::Plain(source) => read_record(source, &self.header),
            Bytes::Compressed(source) => read_record(source, &self.header),
            Bytes::Broken(why) => Err(*why),
        };
        if read.is_err() {
            self.left = 0;
        }
        Some(read)
    }
}

const NO_HEADER: BatchHeader = BatchHeader {
    base_offset: -1,
    batch_length: 0,
    leader_epoch: -1,
    magic: 2,
    crc: 0,
    attributes: 0,
    last_offset_delta: -1,
    base_timestamp: -1,
    max_timestamp: -1,
    producer_id: -1,
    producer_epoch: -1,
    base_sequence: -1,
    count: 0,
};

/// Reads one record and checks it against its declared sizes (T-336).
#[inline(always)]
pub(super) fn read_record<S: ByteSource>(source: &mut S, header: &BatchHeader) -> Result<RecordMeta, RecordsError> {
    let size = usize::try_from(varint(source)?).map_err(|_| RecordsError::Record)?;
    let start = source.taken();
    source.byte()?;
    let delta = varlong(source)?;
    let offset_delta = varint(source)?;
    let key = skip_field(source, size)?;
    let value = skip_field(source, size)?;
    let headers = varint(source)?;
    if headers < 0 {
        return Err(RecordsError::Record);
    }
    for _ in 0..headers {
        if skip_field(source, size)? == FieldLength::Null {
            return Err(RecordsError::Record);
        }
        skip_field(source, size)?;
    }
    if source.taken().saturating_sub(start) != size {
        return Err(RecordsError::Record);
    }
    Ok(RecordMeta { offset_delta, timestamp: header.record_timestamp(delta), key, value })
}

/// Skips a length-prefixed field.
#[inline(always)]
fn skip_field<S: ByteSource>(source: &mut S, limit: usize) -> Result<FieldLength, RecordsError> {
    match varint(source)? {
        -1 => Ok(FieldLength::Null),
        length => {
            let length = usize::try_from(length).map_err(|_| RecordsError::Record)?;
            if length > limit {
                return Err(RecordsError::Record);
            }
            source.skip(length)?;
            Ok(FieldLength::Bytes(length))
        }
    }
}

/// Reads a zigzag-encoded 32-bit integer.
#[inline(always)]
pub(super) fn varint<S: ByteSource>(source: &mut S) -> Result<i32, RecordsError> {
    let [low @ .., _, _, _, _] = unsigned(source, u32::BITS)?.to_le_bytes();
    let value = u32::from_le_bytes(low);
    Ok((value >> 1).cast_signed() ^ (value & 1).cast_signed().wrapping_neg())
}

/// Reads a zigzag-encoded 64-bit integer.
#[inline(always)]
pub(super) fn varlong<S: ByteSource>(source: &mut S) -> Result<i64, RecordsError> {
    let value = unsigned(source, u64::BITS)?;
    Ok((value >> 1).cast_signed() ^ (value & 1).cast_signed().wrapping_neg())
}

/// Reads seven bits from each byte, in at most as many bytes as `bits` need. Nearly all values have one or two.
#[inline(always)]
fn unsigned<S: ByteSource>(source: &mut S, bits: u32) -> Result<u64, RecordsError> {
    let first = u64::from(source.byte()?);
    if first < 0x80 {
        return Ok(first);
    }
    let mut byte = u64::from(source.byte()?);
    let mut shift = 7_u32;
    let mut value = first & 0x7f;
    while byte >= 0x80 {
        value |= (byte & 0x7f).wrapping_shl(shift);
        shift = shift.wrapping_add(7);
        if shift >= bits {
            return Err(RecordsError::Record);
        }
        byte = u64::from(source.byte()?);
    }
    Ok(value | byte.wrapping_shl(shift))
}

#[cfg(test)]
mod tests;
