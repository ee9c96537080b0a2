//! Kafka's v2 record batches.
//!
//! Batches are stored byte for byte. A normal append changes only the base offset and the leader epoch, which the
//! checksum does not cover.

mod assigned;
pub mod build;
pub mod check;
pub mod contents;
mod decompress;
pub mod headers;
pub mod marker;
pub mod recompress;
pub mod records;
pub mod remains;
pub mod repeat;
#[allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    clippy::arithmetic_side_effects,
    reason = "only tests, the simulator and the fuzz targets use it, and a panic fails them"
)]
#[cfg(any(test, feature = "testing"))]
pub mod samples;
pub mod thin;

pub use assigned::{BatchPieces, BatchWithOffsets};
pub use decompress::{CodecBudget, RecordsError, decompress_whole};

use std::ops::Range;

use crate::{Offset, Producer};

/// Bytes of a v2 batch before its records.
pub const HEADER_BYTES: usize = 61;

/// Bytes before the part that `batchLength` counts: base offset and the length itself.
pub const LENGTH_PREFIX_BYTES: usize = 12;

/// The checksum covers a batch from this byte on.
pub const CHECKSUMMED_FROM: usize = 21;

const TRANSACTIONAL: i16 = 1 << 4;
const CONTROL: i16 = 1 << 5;
const LOG_APPEND_TIME: i16 = 1 << 3;
const DELETE_HORIZON: i16 = 1 << 6;

/// The fields of a v2 batch header. Reading them does not validate them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchHeader {
    pub base_offset: Offset,
    /// Bytes after the length field.
    pub batch_length: i32,
    /// The partition's leader epoch when it was appended.
    pub leader_epoch: i32,
    /// Format version; 2 is the only one stored.
    pub magic: i8,
    /// CRC-32C of everything from the attributes on.
    pub crc: u32,
    /// Codec and flags.
    pub attributes: i16,
    /// Last offset minus base offset.
    pub last_offset_delta: i32,
    /// Timestamp that the records' deltas count from; the delete horizon when bit 6 is set.
    pub base_timestamp: i64,
    pub max_timestamp: i64,
    /// Producer id, -1 for none.
    pub producer_id: i64,
    /// Producer epoch, -1 for none.
    pub producer_epoch: i16,
    /// Sequence of the first record, -1 for none.
    pub base_sequence: i32,
    /// Number of records.
    pub count: i32,
}

impl BatchHeader {
    /// Reads the header at the front of `bytes`; `None` if there are fewer than 61 bytes.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        Some(Self {
            base_offset: i64::from_be_bytes(field(bytes, 0)?),
            batch_length: i32::from_be_bytes(field(bytes, 8)?),
            leader_epoch: i32::from_be_bytes(field(bytes, 12)?),
            magic: i8::from_be_bytes(field(bytes, 16)?),
            crc: u32::from_be_bytes(field(bytes, 17)?),
            attributes: i16::from_be_bytes(field(bytes, 21)?),
            last_offset_delta: i32::from_be_bytes(field(bytes, 23)?),
            base_timestamp: i64::from_be_bytes(field(bytes, 27)?),
            max_timestamp: i64::from_be_bytes(field(bytes, 35)?),
            producer_id: i64::from_be_bytes(field(bytes, 43)?),
            producer_epoch: i16::from_be_bytes(field(bytes, 51)?),
            base_sequence: i32::from_be_bytes(field(bytes, 53)?),
            count: i32::from_be_bytes(field(bytes, 57)?),
        })
    }

    /// Returns the size of the whole batch, or `None` if the length field is too small for a v2 batch.
    pub fn size(&self) -> Option<usize> {
        let size = usize::try_from(self.batch_length).ok()?.checked_add(LENGTH_PREFIX_BYTES)?;
        (size >= HEADER_BYTES).then_some(size)
    }

    pub fn last_offset(&self) -> Offset {
        self.base_offset.saturating_add(i64::from(self.last_offset_delta))
    }

    /// Offset after the last record.
    pub fn next_offset(&self) -> Offset {
        self.last_offset().saturating_add(1)
    }

    /// Compression codec, 0 for none.
    pub fn codec(&self) -> i16 {
        self.attributes & 0x7
    }

    pub fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL != 0
    }

    /// Whether the batch is a control batch (a marker).
    pub fn is_control(&self) -> bool {
        self.attributes & CONTROL != 0
    }

    /// Whether the timestamps are the broker's.
    pub fn is_log_append_time(&self) -> bool {
        self.attributes & LOG_APPEND_TIME != 0
    }

    /// The timestamp of a record with this delta; in a batch of LogAppendTime, the batch's own (T-345).
    pub(crate) fn record_timestamp(&self, delta: i64) -> i64 {
        if self.is_log_append_time() { self.max_timestamp } else { self.base_timestamp.wrapping_add(delta) }
    }

    /// The timestamp of the first record. Where compaction has replaced that, it is the largest timestamp.
    pub fn first_timestamp(&self) -> i64 {
        if self.has_delete_horizon() || self.count == 0 { self.max_timestamp } else { self.record_timestamp(0) }
    }

    /// Whether the base timestamp is a delete horizon (left by compaction).
    pub fn has_delete_horizon(&self) -> bool {
        self.attributes & DELETE_HORIZON != 0
    }

    pub fn producer(&self) -> Option<Producer> {
        (self.producer_id >= 0).then_some(Producer { id: self.producer_id, epoch: self.producer_epoch })
    }

    /// Sequence of the last record, wrapped at 2^31 (T-351); -1 where the batch has none.
    pub fn last_sequence(&self) -> i32 {
        if self.base_sequence < 0 { -1 } else { add_sequence(self.base_sequence, self.last_offset_delta) }
    }
}

/// Walks whole batches, each with its position.
pub fn walk(bytes: &[u8]) -> impl Iterator<Item = (BatchHeader, Range<usize>)> {
    let mut at = 0_usize;
    std::iter::from_fn(move || {
        let header = BatchHeader::read(bytes.get(at..)?)?;
        let end = at.checked_add(header.size()?).filter(|end| *end <= bytes.len())?;
        Some((header, std::mem::replace(&mut at, end)..end))
    })
}

/// Returns a copy of a stored batch as another producer would send it. The records and their times stay as they are.
pub fn sent_by(batch: &[u8], producer: Producer, sequence: i32) -> Vec<u8> {
    let mut copy = batch.to_vec();
    patch(&mut copy, 0, -1);
    put(&mut copy, 43, &producer.id.to_be_bytes());
    put(&mut copy, 51, &producer.epoch.to_be_bytes());
    put(&mut copy, 53, &sequence.to_be_bytes());
    let crc = checksum(&copy);
    put(&mut copy, 17, &crc.to_be_bytes());
    copy
}

/// Adds to a sequence number, which wraps from `i32::MAX` to 0 (T-351).
pub fn add_sequence(sequence: i32, delta: i32) -> i32 {
    sequence.wrapping_add(delta) & i32::MAX
}

/// Sets the base offset and leader epoch of the first batch in `bytes`. The checksum covers neither. A field that does
/// not fit in `bytes` is skipped.
pub fn patch(bytes: &mut [u8], base_offset: Offset, leader_epoch: i32) {
    put(bytes, 0, &base_offset.to_be_bytes());
    put(bytes, 12, &leader_epoch.to_be_bytes());
}

/// Applies LogAppendTime (T-345): sets attribute bit 3 and the maximum timestamp, and recomputes the checksum. Record
/// deltas are unchanged, because consumers then use the maximum timestamp for every record. `head` is the header and
/// `rest` is the remainder of the batch.
pub(crate) fn stamp_log_append_time(head: &mut [u8], rest: &[u8], wall_ms: i64) {
    let Some(attributes) = field(head, 21).map(i16::from_be_bytes) else {
        return;
    };
    put(head, 21, &(attributes | LOG_APPEND_TIME).to_be_bytes());
    put(head, 35, &wall_ms.to_be_bytes());
    let crc = crc32c::crc32c_append(checksum(head), rest);
    put(head, 17, &crc.to_be_bytes());
}

/// Returns the CRC-32C from the attributes to the end of the batch, or 0 if `batch` is too short.
pub fn checksum(batch: &[u8]) -> u32 {
    batch.get(CHECKSUMMED_FROM..).map_or(0, crc32c::crc32c)
}

#[inline]
fn field<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..at.checked_add(N)?)?.try_into().ok()
}

#[inline(always)]
fn put(bytes: &mut [u8], at: usize, value: &[u8]) {
    if let Some(target) = bytes.get_mut(at..at.saturating_add(value.len())) {
        target.copy_from_slice(value);
    }
}
