//! Encodes uncompressed record batches.

use bytes::{BufMut, Bytes, BytesMut};

use super::thin::push_zigzag;
use super::{HEADER_BYTES, LENGTH_PREFIX_BYTES, TRANSACTIONAL};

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
pub struct Batch {
    /// The producer id, epoch and base sequence. All are -1 for a plain producer.
    pub producer: (i64, i16, i32),
    pub transactional: bool,
    /// The timestamp of the records that have none, in Unix milliseconds.
    pub wall_ms: i64,
    pub records: Vec<Record>,
}

impl Batch {
    /// Returns `None` if the records are too large for one batch.
    pub fn encode(&self) -> Option<Bytes> {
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

    fn records(&self, first_ms: i64) -> Option<Vec<u8>> {
        let mut all = Vec::new();
        for (delta, Record { key, value, headers, timestamp_ms }) in (0..).zip(&self.records) {
            let mut record = Vec::new();
            record.put_i8(0);
            push_zigzag(&mut record, timestamp_ms.unwrap_or(self.wall_ms).checked_sub(first_ms)?);
            push_zigzag(&mut record, delta);
            put_field(&mut record, key.as_deref())?;
            put_field(&mut record, value.as_deref())?;
            push_zigzag(&mut record, i32::try_from(headers.len()).ok()?.into());
            for (name, value) in headers {
                put_field(&mut record, Some(name))?;
                put_field(&mut record, value.as_deref())?;
            }
            put_field(&mut all, Some(&record))?;
        }
        Some(all)
    }
}

fn put_field(out: &mut Vec<u8>, bytes: Option<&[u8]>) -> Option<()> {
    push_zigzag(out, bytes.map_or(Ok(-1), |bytes| i32::try_from(bytes.len())).ok()?.into());
    out.put_slice(bytes.unwrap_or_default());
    Some(())
}

const _: () = assert!(LENGTH_PREFIX_BYTES + 9 + 40 == HEADER_BYTES);
