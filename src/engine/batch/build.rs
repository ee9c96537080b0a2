//! Encodes uncompressed record batches.

use bytes::{BufMut, Bytes};

use super::thin::push_zigzag;
use super::{CHECKSUMMED_FROM, HEADER_BYTES, LENGTH_PREFIX_BYTES, TRANSACTIONAL};

/// What a record with a short key has besides its value.
const USUAL_OVERHEAD_BYTES: usize = 48;

#[derive(Debug, Clone, Default)]
pub struct UnencodedRecord {
    pub key: Option<Vec<u8>>,
    /// `None` for a tombstone.
    pub value: Option<Vec<u8>>,
    /// The name and the value of each header.
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// In Unix milliseconds. `None` stands for the time at which the record is sent.
    pub timestamp_ms: Option<i64>,
}

impl From<String> for UnencodedRecord {
    fn from(value: String) -> Self {
        Self { value: Some(value.into_bytes()), ..Self::default() }
    }
}

#[derive(Debug, Clone)]
pub struct UnencodedBatch<Records = Vec<UnencodedRecord>> {
    /// The producer id, epoch and base sequence. All are -1 for a plain producer.
    pub producer: (i64, i16, i32),
    pub transactional: bool,
    /// The timestamp of the records that have none, in Unix milliseconds.
    pub wall_ms: i64,
    pub records: Records,
}

impl<Records: AsRef<[UnencodedRecord]>> UnencodedBatch<Records> {
    /// Returns `None` if the records are too large for one batch.
    pub fn encode(&self) -> Option<Bytes> {
        let records = self.records.as_ref();
        let mut timestamps = records.iter().map(|record| record.timestamp_ms.unwrap_or(self.wall_ms));
        let first_ms = timestamps.next().unwrap_or(self.wall_ms);
        let count = i32::try_from(records.len()).ok()?;
        let (id, epoch, sequence) = self.producer;
        let mut batch = vec![0; CHECKSUMMED_FROM];
        batch.put_i16(if self.transactional { TRANSACTIONAL } else { 0 });
        batch.put_i32(count.saturating_sub(1));
        batch.put_i64(first_ms);
        batch.put_i64(timestamps.fold(first_ms, i64::max));
        batch.put_i64(id);
        batch.put_i16(epoch);
        batch.put_i32(sequence);
        batch.put_i32(count);
        put_records(&mut batch, records, first_ms, self.wall_ms)?;
        let length = i32::try_from(batch.len().saturating_sub(LENGTH_PREFIX_BYTES)).ok()?;
        let (mut front, checked) = batch.split_at_mut_checked(CHECKSUMMED_FROM)?;
        front.put_i64(0);
        front.put_i32(length);
        front.put_i32(-1);
        front.put_i8(2);
        front.put_u32(crc32c::crc32c(checked));
        Some(batch.into())
    }
}

fn put_records(batch: &mut Vec<u8>, records: &[UnencodedRecord], first_ms: i64, wall_ms: i64) -> Option<()> {
    let value_bytes = records.iter().map(|record| record.value.as_ref().map_or(0, Vec::len));
    let mut record = Vec::with_capacity(value_bytes.clone().max().unwrap_or(0).saturating_add(USUAL_OVERHEAD_BYTES));
    batch.reserve(value_bytes.map(|bytes| bytes.saturating_add(USUAL_OVERHEAD_BYTES)).sum());
    for (delta, UnencodedRecord { key, value, headers, timestamp_ms }) in (0..).zip(records) {
        record.clear();
        record.push(0);
        push_zigzag(&mut record, timestamp_ms.unwrap_or(wall_ms).checked_sub(first_ms)?);
        push_zigzag(&mut record, delta);
        put_field(&mut record, key.as_deref())?;
        put_field(&mut record, value.as_deref())?;
        push_zigzag(&mut record, i32::try_from(headers.len()).ok()?.into());
        for (name, value) in headers {
            put_field(&mut record, Some(name))?;
            put_field(&mut record, value.as_deref())?;
        }
        put_field(batch, Some(&record))?;
    }
    Some(())
}

fn put_field(out: &mut Vec<u8>, bytes: Option<&[u8]>) -> Option<()> {
    push_zigzag(out, bytes.map_or(Ok(-1), |bytes| i32::try_from(bytes.len())).ok()?.into());
    out.put_slice(bytes.unwrap_or_default());
    Some(())
}

const _: () = assert!(CHECKSUMMED_FROM + 40 == HEADER_BYTES);
