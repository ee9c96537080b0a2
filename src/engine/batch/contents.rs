//! Decodes the keys, values and headers of a stored batch for display.

use std::borrow::Cow;

use super::decompress::{ByteSource, CodecBudget, Decompressed, Plain, RecordsError};
use super::records::{varint, varlong};
use super::{BatchHeader, HEADER_BYTES};
use crate::Offset;

/// The records of one batch, uncompressed.
pub struct BatchContents<'a> {
    header: BatchHeader,
    bytes: Cow<'a, [u8]>,
}

/// One record, borrowed from its batch.
#[derive(Debug, Clone, Copy)]
pub struct StoredRecord<'a> {
    pub offset: Offset,
    /// Milliseconds since 1970, as a consumer sees them.
    pub timestamp: i64,
    pub key: Option<&'a [u8]>,
    /// `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    /// Its uncompressed size in bytes.
    pub size: usize,
    headers: &'a [u8],
}

impl<'a> BatchContents<'a> {
    /// Decompresses one complete batch if necessary. Fails with `OverBudget` beyond `max_bytes` of output.
    pub fn of(batch: &'a [u8], max_bytes: usize) -> Result<Self, RecordsError> {
        let header = BatchHeader::read(batch).ok_or(RecordsError::Record)?;
        let payload = header.size().and_then(|size| batch.get(HEADER_BYTES..size)).ok_or(RecordsError::Record)?;
        if header.codec() == 0 {
            return Ok(Self { header, bytes: Cow::Borrowed(payload) });
        }
        let mut source =
            Decompressed::new(header.codec(), payload, CodecBudget { output_bytes: max_bytes, ..CodecBudget::MAX })?;
        let mut bytes = Vec::new();
        while let Some(piece) = source.piece()? {
            bytes.extend_from_slice(piece);
        }
        Ok(Self { header, bytes: Cow::Owned(bytes) })
    }

    /// The uncompressed size in bytes.
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Iterates over the records. Items after the first error are meaningless.
    pub fn records(&self) -> impl Iterator<Item = Result<StoredRecord<'_>, RecordsError>> {
        let mut source = Plain::new(&self.bytes);
        (0..self.header.count).map(move |_| StoredRecord::read(&mut source, &self.header))
    }
}

impl<'a> StoredRecord<'a> {
    fn read(source: &mut Plain<'a>, header: &BatchHeader) -> Result<Self, RecordsError> {
        let whole = field(source)?.ok_or(RecordsError::Record)?;
        let mut record = Plain::new(whole);
        record.byte()?;
        let timestamp = header.record_timestamp(varlong(&mut record)?);
        let offset = header.base_offset.saturating_add(varint(&mut record)?.into());
        let key = field(&mut record)?;
        let value = field(&mut record)?;
        varint(&mut record)?;
        let headers = whole.get(record.taken()..).ok_or(RecordsError::Record)?;
        Ok(Self { offset, timestamp, key, value, size: whole.len(), headers })
    }

    /// The name and value of each header. Their sizes were checked before the batch was stored.
    pub fn headers(&self) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + use<'a> {
        let mut source = Plain::new(self.headers);
        std::iter::from_fn(move || Some((field(&mut source).ok()??, field(&mut source).ok()?)))
    }
}

fn field<'a>(source: &mut Plain<'a>) -> Result<Option<&'a [u8]>, RecordsError> {
    match varint(source)? {
        -1 => Ok(None),
        length => source.take(usize::try_from(length).map_err(|_| RecordsError::Record)?).map(Some),
    }
}
