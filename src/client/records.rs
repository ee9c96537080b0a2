//! Encodes uncompressed record batches, and decodes record values as text.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::engine::batch::{HEADER_BYTES, Header, LENGTH_PREFIX_BYTES, checksum};

const TRANSACTIONAL: i16 = 1 << 4;

#[derive(Debug, Clone, Default)]
pub struct Record {
    pub key: Option<Vec<u8>>,
    /// `None` for a tombstone.
    pub value: Option<Vec<u8>>,
    pub headers: Vec<(String, Option<Vec<u8>>)>,
}

impl From<String> for Record {
    fn from(value: String) -> Self {
        Self { value: Some(value.into_bytes()), ..Self::default() }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Batch {
    /// The producer id, epoch and base sequence. All are -1 for a plain producer.
    pub(super) producer: (i64, i16, i32),
    pub(super) transactional: bool,
    /// The timestamp of all records, in Unix milliseconds.
    pub(super) wall_ms: i64,
    pub(super) records: Vec<Record>,
}

impl Batch {
    /// Returns `None` if the records are too large for one batch.
    pub(super) fn encode(&self) -> Option<Bytes> {
        let records = self.records()?;
        let count = i32::try_from(self.records.len()).ok()?;
        let (id, epoch, sequence) = self.producer;
        let mut checked = BytesMut::new();
        checked.put_i16(if self.transactional { TRANSACTIONAL } else { 0 });
        checked.put_i32(count.saturating_sub(1));
        checked.put_i64(self.wall_ms);
        checked.put_i64(self.wall_ms);
        checked.put_i64(id);
        checked.put_i16(epoch);
        checked.put_i32(sequence);
        checked.put_i32(count);
        checked.put_slice(&records);
        // The leader epoch, magic and CRC take 9 bytes between the length and the checksummed part.
        let length = i32::try_from(checked.len().saturating_add(9)).ok()?;
        let mut batch = BytesMut::new();
        batch.put_i64(0);
        batch.put_i32(length);
        batch.put_i32(-1);
        batch.put_i8(2);
        batch.put_u32(crc32c::crc32c(&checked));
        batch.put_slice(&checked);
        Some(batch.freeze())
    }

    fn records(&self) -> Option<BytesMut> {
        let mut all = BytesMut::new();
        for (delta, Record { key, value, headers }) in (0_i32..).zip(&self.records) {
            let mut record = BytesMut::new();
            record.put_i8(0);
            put_varint(&mut record, 0);
            put_varint(&mut record, delta);
            put_field(&mut record, key.as_deref())?;
            put_field(&mut record, value.as_deref())?;
            put_varint(&mut record, i32::try_from(headers.len()).ok()?);
            for (name, value) in headers {
                put_field(&mut record, Some(name.as_bytes()))?;
                put_field(&mut record, value.as_deref())?;
            }
            put_field(&mut all, Some(&record))?;
        }
        Some(all)
    }
}

/// Splits the first batch off `bytes` and verifies its CRC. Returns `None` if the batch is incomplete.
pub(super) fn next(bytes: &mut Bytes) -> Result<Option<(Header, Bytes)>, &'static str> {
    let Some(header) = Header::read(bytes) else { return Ok(None) };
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

/// Returns the offsets and values of a data batch, or an empty list if it is compressed.
pub(super) fn values(header: &Header, batch: &Bytes) -> Result<Vec<(i64, String)>, &'static str> {
    if header.codec() != 0 {
        return Ok(Vec::new());
    }
    let mut rest = batch.slice(HEADER_BYTES.min(batch.len())..);
    let mut values = Vec::new();
    for _ in 0..header.count.max(0) {
        values.push(value(&mut rest, header.base_offset).ok_or("a record goes beyond its batch")?);
    }
    Ok(values)
}

fn value(rest: &mut Bytes, base_offset: i64) -> Option<(i64, String)> {
    let mut record = split(rest)??;
    record.try_get_i8().ok()?;
    varint(&mut record)?;
    let offset = base_offset.saturating_add(varint(&mut record)?);
    split(&mut record)?;
    let value = split(&mut record)?.unwrap_or_default();
    Some((offset, String::from_utf8_lossy(&value).into_owned()))
}

/// Reads a length-prefixed field. Returns `Some(None)` for null, and `None` if the field is malformed.
fn split(from: &mut Bytes) -> Option<Option<Bytes>> {
    match varint(from)? {
        -1 => Some(None),
        length => {
            let length = usize::try_from(length).ok()?;
            (length <= from.len()).then(|| Some(from.split_to(length)))
        }
    }
}

fn put_field(out: &mut BytesMut, bytes: Option<&[u8]>) -> Option<()> {
    put_varint(out, bytes.map_or(Ok(-1), |bytes| i32::try_from(bytes.len())).ok()?);
    out.put_slice(bytes.unwrap_or_default());
    Some(())
}

fn put_varint(out: &mut BytesMut, value: i32) {
    let mut rest = ((value << 1) ^ (value >> 31)).cast_unsigned();
    while rest >= 0x80 {
        out.put_u8(rest.to_le_bytes()[0] | 0x80);
        rest >>= 7;
    }
    out.put_u8(rest.to_le_bytes()[0]);
}

/// Reads a zigzag varint of up to 64 bits, which timestamps need.
fn varint(from: &mut Bytes) -> Option<i64> {
    let mut value = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = from.try_get_u8().ok()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some((value >> 1).cast_signed() ^ (value & 1).cast_signed().wrapping_neg());
        }
    }
    None
}

const _: () = assert!(LENGTH_PREFIX_BYTES + 9 + 40 == HEADER_BYTES);

#[cfg(test)]
mod tests;
