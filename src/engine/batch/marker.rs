//! Encodes and decodes commit and abort markers.

use super::decompress::{ByteSource, Plain};
use super::records::{varint, varlong};
use super::{BatchHeader, HEADER_BYTES, LENGTH_PREFIX_BYTES, checksum, put};
use crate::{Offset, Outcome, Producer};

/// The size of an encoded marker (T-401).
pub const MARKER_BYTES: usize = 78;

/// The transactional and control bits.
const ATTRIBUTES: i16 = 0x30;
const LOG_APPEND_TIME: i16 = 0x08;

/// Length 16, attributes, both deltas 0, key of 4 bytes with version 0.
const RECORD_FRONT: [u8; 7] = [0x20, 0, 0, 0, 0x08, 0, 0];
/// Value of 6 bytes with version 0.
const VALUE_FRONT: [u8; 3] = [0x0C, 0, 0];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TxnMarker {
    /// The transaction's producer id, with the epoch that the marker carries (T-404).
    pub producer: Producer,
    pub outcome: Outcome,
    /// The coordinator epoch in the value (T-407).
    pub coordinator_epoch: i32,
}

/// The content of a control batch (T-403).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DecodedMarker {
    /// `None` for an unknown control type, which consumers skip.
    pub outcome: Option<Outcome>,
    pub coordinator_epoch: i32,
}

/// Encodes a complete control batch, including its checksum (T-401).
pub fn write(
    marker: &TxnMarker,
    base_offset: Offset,
    leader_epoch: i32,
    wall_ms: i64,
    log_append_time: bool,
) -> [u8; MARKER_BYTES] {
    let mut bytes = [0; MARKER_BYTES];
    let attributes = if log_append_time { ATTRIBUTES | LOG_APPEND_TIME } else { ATTRIBUTES };
    let length = i32::try_from(MARKER_BYTES.saturating_sub(LENGTH_PREFIX_BYTES)).unwrap_or_default();
    let kind: i16 = match marker.outcome {
        Outcome::Abort => 0,
        Outcome::Commit => 1,
    };
    put(&mut bytes, 0, &base_offset.to_be_bytes());
    put(&mut bytes, 8, &length.to_be_bytes());
    put(&mut bytes, 12, &leader_epoch.to_be_bytes());
    put(&mut bytes, 16, &[2]);
    put(&mut bytes, 21, &attributes.to_be_bytes());
    put(&mut bytes, 27, &wall_ms.to_be_bytes());
    put(&mut bytes, 35, &wall_ms.to_be_bytes());
    put(&mut bytes, 43, &marker.producer.id.to_be_bytes());
    put(&mut bytes, 51, &marker.producer.epoch.to_be_bytes());
    put(&mut bytes, 53, &(-1_i32).to_be_bytes());
    put(&mut bytes, 57, &1_i32.to_be_bytes());
    put(&mut bytes, HEADER_BYTES, &RECORD_FRONT);
    put(&mut bytes, 68, &kind.to_be_bytes());
    put(&mut bytes, 70, &VALUE_FRONT);
    put(&mut bytes, 73, &marker.coordinator_epoch.to_be_bytes());
    let crc = checksum(&bytes);
    put(&mut bytes, 17, &crc.to_be_bytes());
    bytes
}

/// Returns the marker that a topic sends in the place of hidden batches up to `offset`, when it has nothing else to send
/// (T-519). It ends no transaction and is never stored. A batch without records would not do, because kafkajs stays before it.
pub fn placeholder(offset: Offset, leader_epoch: i32) -> [u8; MARKER_BYTES] {
    let marker = TxnMarker { producer: Producer { id: -1, epoch: -1 }, outcome: Outcome::Abort, coordinator_epoch: -1 };
    write(&marker, offset, leader_epoch, -1, false)
}

pub fn is_placeholder(header: &BatchHeader, batch: &[u8]) -> bool {
    header.is_control() && batch == placeholder(header.base_offset, header.leader_epoch)
}

/// Decodes a control batch. Returns `None` for any other batch, for one that compaction emptied, and for an invalid key
/// or value. A newer version is read as the newest known one (T-403).
pub fn read(batch: &[u8]) -> Option<DecodedMarker> {
    let header = BatchHeader::read(batch)?;
    if !header.is_control() || header.codec() != 0 || header.count < 1 {
        return None;
    }
    let mut record = Plain::new(batch.get(HEADER_BYTES..header.size()?)?);
    // The fields have no fixed positions, because a compacted marker's timestamp is relative to the delete horizon.
    varint(&mut record).ok()?;
    record.byte().ok()?;
    varlong(&mut record).ok()?;
    varint(&mut record).ok()?;
    let (key_version, key) = versioned(&mut record)?;
    let (value_version, value) = versioned(&mut record)?;
    if key_version < 0 || value_version < 0 {
        return None;
    }
    let outcome = match i16::from_be_bytes(*key.first_chunk()?) {
        0 => Some(Outcome::Abort),
        1 => Some(Outcome::Commit),
        _ => None,
    };
    Some(DecodedMarker { outcome, coordinator_epoch: i32::from_be_bytes(*value.first_chunk()?) })
}

/// Reads a field and splits off its two-byte version.
fn versioned<'a>(record: &mut Plain<'a>) -> Option<(i16, &'a [u8])> {
    let length = usize::try_from(varint(record).ok()?).ok()?;
    let (version, rest) = record.take(length).ok()?.split_first_chunk()?;
    Some((i16::from_be_bytes(*version), rest))
}

#[cfg(test)]
mod tests;
