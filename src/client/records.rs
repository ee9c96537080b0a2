//! Encodes uncompressed record batches, and splits fetched ones.

use bytes::{BufMut, Bytes, BytesMut};

use crate::engine::batch::{HEADER_BYTES, Header, LENGTH_PREFIX_BYTES, checksum};

const TRANSACTIONAL: i16 = 1 << 4;

#[derive(Debug, Clone, Default)]
pub struct Record {
    pub key: Option<Vec<u8>>,
    /// `None` for a tombstone.
    pub value: Option<Vec<u8>>,
    /// The name and the value of each header.
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// In Unix milliseconds. `None` stands for the time at which the record is sent.
    pub timestamp_ms: Option<i64>,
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
    /// The timestamp of the records that have none, in Unix milliseconds.
    pub(super) wall_ms: i64,
    pub(super) records: Vec<Record>,
}

impl Batch {
    /// Returns `None` if the records are too large for one batch.
    pub(super) fn encode(&self) -> Option<Bytes> {
        let mut timestamps = self.records.iter().map(|record| record.timestamp_ms.unwrap_or(self.wall_ms));
        let first_ms = timestamps.next().unwrap_or(self.wall_ms);
        let records = self.records(first_ms)?;
        let count = i32::try_from(self.records.len()).ok()?;
        let (id, epoch, sequence) = self.producer;
        let mut checked = BytesMut::new();
        checked.put_i16(if self.transactional { TRANSACTIONAL } else { 0 });
        checked.put_i32(count.saturating_sub(1));
        checked.put_i64(first_ms);
        checked.put_i64(timestamps.fold(first_ms, i64::max));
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

    fn records(&self, first_ms: i64) -> Option<BytesMut> {
        let mut all = BytesMut::new();
        for (delta, Record { key, value, headers, timestamp_ms }) in (0..).zip(&self.records) {
            let mut record = BytesMut::new();
            record.put_i8(0);
            put_varint(&mut record, timestamp_ms.unwrap_or(self.wall_ms).checked_sub(first_ms)?);
            put_varint(&mut record, delta);
            put_field(&mut record, key.as_deref())?;
            put_field(&mut record, value.as_deref())?;
            put_varint(&mut record, i32::try_from(headers.len()).ok()?.into());
            for (name, value) in headers {
                put_field(&mut record, Some(name))?;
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

fn put_field(out: &mut BytesMut, bytes: Option<&[u8]>) -> Option<()> {
    put_varint(out, bytes.map_or(Ok(-1), |bytes| i32::try_from(bytes.len())).ok()?.into());
    out.put_slice(bytes.unwrap_or_default());
    Some(())
}

fn put_varint(out: &mut BytesMut, value: i64) {
    let mut rest = ((value << 1) ^ (value >> 63)).cast_unsigned();
    while rest >= 0x80 {
        out.put_u8(rest.to_le_bytes()[0] | 0x80);
        rest >>= 7;
    }
    out.put_u8(rest.to_le_bytes()[0]);
}

const _: () = assert!(LENGTH_PREFIX_BYTES + 9 + 40 == HEADER_BYTES);

#[cfg(test)]
mod tests;
