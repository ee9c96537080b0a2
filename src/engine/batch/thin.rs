//! Removes records from a stored batch, for compaction.
//!
//! Records are streamed, so a batch is never decompressed as a whole. What identifies the batch stays as it is: its
//! offsets, its producer and its sequence numbers (T-555).

use std::io::{BufWriter, Write};

use ring::digest::{Context, SHA256};

use super::decompress::{ByteSource, CodecBudget, Decompressed, Plain, RecordsError};
use super::recompress::{Bounded, CODEC, CompressionType, RecompressedBatch, Stopped, encode};
use super::records::{varint, varlong};
use super::{BatchHeader, DELETE_HORIZON, HEADER_BYTES, LENGTH_PREFIX_BYTES, checksum, put};
use crate::Offset;

const DIGEST_BYTES: usize = 32;

/// Identifies a record key. A key of up to 32 bytes stands for itself, and a longer one is replaced by its SHA-256.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyId([u8; DIGEST_BYTES + 1]);

impl KeyId {
    /// The first byte of a digest. For a short key, the first byte is its length.
    const DIGESTED: u8 = 0xff;

    /// Returns the encoded id. No id is a prefix of another.
    pub fn bytes(&self) -> &[u8] {
        Self::at_front(&self.0)
    }

    /// Returns the encoded id with which `bytes` begin.
    pub fn at_front(bytes: &[u8]) -> &[u8] {
        let length = bytes.first().map_or(0, |first| usize::from(*first).min(DIGEST_BYTES));
        bytes.get(..=length).unwrap_or_default()
    }

    fn read(source: &mut impl ByteSource, length: usize) -> Result<Self, RecordsError> {
        let mut id = [0; DIGEST_BYTES + 1];
        if length > DIGEST_BYTES {
            let mut digest = Context::new(&SHA256);
            source.pieces(length, |piece| {
                digest.update(piece);
                Ok::<_, RecordsError>(())
            })?;
            put(&mut id, 0, &[Self::DIGESTED]);
            put(&mut id, 1, digest.finish().as_ref());
        } else {
            put(&mut id, 0, &[u8::try_from(length).unwrap_or_default()]);
            let mut at = 1_usize;
            source.pieces(length, |piece| {
                put(&mut id, at, piece);
                at = at.saturating_add(piece.len());
                Ok::<_, RecordsError>(())
            })?;
        }
        Ok(Self(id))
    }
}

/// What compaction needs to know about a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyedRecord {
    pub offset: Offset,
    pub timestamp: i64,
    pub key: Option<KeyId>,
    pub has_value: bool,
}

/// Passes each record of one complete batch to `take`.
pub fn each_record(batch: &[u8], header: &BatchHeader, take: impl FnMut(&KeyedRecord)) -> Result<(), RecordsError> {
    let payload = batch.get(HEADER_BYTES..).ok_or(RecordsError::Record)?;
    match header.codec() {
        0 => read_all(&mut Plain::new(payload), header, take),
        codec => read_all(&mut Decompressed::new(codec, payload, CodecBudget::MAX)?, header, take),
    }
}

fn read_all(
    source: &mut impl ByteSource,
    header: &BatchHeader,
    mut take: impl FnMut(&KeyedRecord),
) -> Result<(), RecordsError> {
    for _ in 0..header.count {
        let front = RecordFront::read(source)?;
        let offset = header.base_offset.saturating_add(varint(source)?.into());
        let key = match varint(source)? {
            -1 => None,
            length => Some(KeyId::read(source, usize::try_from(length).map_err(|_| RecordsError::Record)?)?),
        };
        let has_value = varint(source)? >= 0;
        source.skip(front.left(source)?)?;
        take(&KeyedRecord { offset, timestamp: header.record_timestamp(front.delta_ms), key, has_value });
    }
    Ok(())
}

/// The fields of a record up to its timestamp.
struct RecordFront {
    attributes: u8,
    delta_ms: i64,
    /// The position in the stream at which the record ends.
    end: usize,
}

impl RecordFront {
    fn read(source: &mut impl ByteSource) -> Result<Self, RecordsError> {
        let size = usize::try_from(varint(source)?).map_err(|_| RecordsError::Record)?;
        let end = source.taken().saturating_add(size);
        Ok(Self { attributes: source.byte()?, delta_ms: varlong(source)?, end })
    }

    fn left(&self, source: &impl ByteSource) -> Result<usize, RecordsError> {
        self.end.checked_sub(source.taken()).ok_or(RecordsError::Record)
    }
}

/// The records of a batch that stay.
#[derive(Debug, Default)]
pub struct KeptRecords {
    /// One bit for each record of the batch.
    bits: Vec<u8>,
    records: usize,
    count: i32,
    max_timestamp: Option<i64>,
}

impl KeptRecords {
    /// Records the fate of the batch's next record.
    pub fn push(&mut self, record: &KeyedRecord, stays: bool) {
        if self.records.is_multiple_of(8) {
            self.bits.push(0);
        }
        if let Some(last) = self.bits.last_mut().filter(|_| stays) {
            *last |= 1 << (self.records % 8);
            self.count = self.count.saturating_add(1);
            self.max_timestamp = self.max_timestamp.max(Some(record.timestamp));
        }
        self.records = self.records.saturating_add(1);
    }

    pub fn count(&self) -> i32 {
        self.count
    }

    fn has(&self, index: usize) -> bool {
        self.bits.get(index / 8).is_some_and(|byte| byte & (1 << (index % 8)) != 0)
    }
}

/// Returns the batch with only its `survivors`, in its own codec and in at most `max_bytes`. A new delete horizon
/// replaces the base timestamp, and every record keeps its timestamp (T-552).
pub fn thin(
    batch: &[u8],
    header: &BatchHeader,
    survivors: &KeptRecords,
    horizon_ms: Option<i64>,
    max_bytes: usize,
) -> Result<RecompressedBatch, RecordsError> {
    let (front, payload) = batch.split_at_checked(HEADER_BYTES).ok_or(RecordsError::Record)?;
    let base_timestamp = horizon_ms.unwrap_or(header.base_timestamp);
    let shift_ms = header.base_timestamp.wrapping_sub(base_timestamp);
    let mut write = |to: &mut dyn Write| {
        let mut to = BufWriter::new(to);
        match header.codec() {
            0 => copy(&mut Plain::new(payload), survivors, shift_ms, &mut to)?,
            codec => copy(&mut Decompressed::new(codec, payload, CodecBudget::MAX)?, survivors, shift_ms, &mut to)?,
        }
        // A flush would end the encoder's block.
        to.into_inner().map(drop).map_err(|_| Stopped::Full)
    };
    let sink = Bounded { bytes: front.to_vec(), max_bytes };
    let bytes = match encode(CompressionType::of_codec(header.codec()), &mut write, sink) {
        Ok(sink) => sink.bytes,
        Err(Stopped::Broken(broken)) => return Err(broken),
        Err(Stopped::Full) => return Ok(RecompressedBatch::TooLarge),
    };
    let attributes = header.attributes | horizon_ms.map_or(0, |_| DELETE_HORIZON);
    let max_timestamp = survivors.max_timestamp.unwrap_or(header.max_timestamp);
    let thinned = BatchHeader { attributes, base_timestamp, max_timestamp, count: survivors.count, ..*header };
    Ok(RecompressedBatch::Batch(sealed(bytes, &thinned)))
}

/// Returns the batch without any record (T-555).
pub fn header_only(batch: &[u8], header: &BatchHeader) -> Vec<u8> {
    let attributes = header.attributes & !(CODEC | DELETE_HORIZON);
    let front = batch.get(..HEADER_BYTES).unwrap_or_default().to_vec();
    sealed(front, &BatchHeader { attributes, base_timestamp: -1, count: 0, ..*header })
}

/// Writes the fields that compaction changes, the length and the checksum.
fn sealed(mut bytes: Vec<u8>, header: &BatchHeader) -> Vec<u8> {
    let length = i32::try_from(bytes.len().saturating_sub(LENGTH_PREFIX_BYTES)).unwrap_or(i32::MAX);
    put(&mut bytes, 8, &length.to_be_bytes());
    put(&mut bytes, 21, &header.attributes.to_be_bytes());
    put(&mut bytes, 27, &header.base_timestamp.to_be_bytes());
    put(&mut bytes, 35, &header.max_timestamp.to_be_bytes());
    put(&mut bytes, 57, &header.count.to_be_bytes());
    let crc = checksum(&bytes);
    put(&mut bytes, 17, &crc.to_be_bytes());
    bytes
}

fn copy(
    source: &mut impl ByteSource,
    survivors: &KeptRecords,
    shift_ms: i64,
    to: &mut impl Write,
) -> Result<(), Stopped> {
    let mut length = Vec::new();
    let mut fields = Vec::new();
    for index in 0..survivors.records {
        let front = RecordFront::read(source)?;
        let left = front.left(source)?;
        if !survivors.has(index) {
            source.skip(left)?;
            continue;
        }
        fields.clear();
        fields.push(front.attributes);
        push_zigzag(&mut fields, front.delta_ms.wrapping_add(shift_ms));
        length.clear();
        push_zigzag(&mut length, i32::try_from(fields.len().saturating_add(left)).map_err(|_| Stopped::Full)?.into());
        to.write_all(&length)?;
        to.write_all(&fields)?;
        source.pieces(left, |piece| to.write_all(piece).map_err(Stopped::from))?;
    }
    Ok(())
}

pub(super) fn push_zigzag(bytes: &mut Vec<u8>, value: i64) {
    let mut rest = (value.wrapping_shl(1) ^ (value >> 63)).cast_unsigned();
    loop {
        let [low, ..] = rest.to_le_bytes();
        rest >>= 7;
        if rest == 0 {
            return bytes.push(low);
        }
        bytes.push(low | 0x80);
    }
}
