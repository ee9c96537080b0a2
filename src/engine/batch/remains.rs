//! What a damaged batch still tells, and the batches that `oncelog repair` puts in its place.

use std::ops::Range;

use super::marker::{self, MARKER_BYTES, TxnMarker};
use super::thin::header_only;
use super::{BatchHeader, HEADER_BYTES, checksum, field, put};
use crate::{Offset, Outcome, Producer};

/// The bytes at the front of a batch that the checksum does not cover: base offset, length, leader epoch and version.
pub const FRONT_BYTES: usize = 17;
const SUMMED_FROM: usize = FRONT_BYTES + 4;
/// The polynomial of CRC-32C, with its lowest power in the highest bit.
const POLYNOMIAL: u32 = 0x82F6_3B78;

/// Encodes the fields that the checksum does not cover.
pub fn front(header: &BatchHeader) -> [u8; FRONT_BYTES] {
    let mut bytes = [0; FRONT_BYTES];
    super::patch(&mut bytes, header.base_offset, header.leader_epoch);
    put(&mut bytes, 8, &header.batch_length.to_be_bytes());
    put(&mut bytes, 16, &header.magic.to_be_bytes());
    bytes
}

/// Returns the batch as it is if one flipped bit explains its wrong checksum.
///
/// Wider damage passes for one bit with a chance of the batch's bits in 2^32. That is enough to trust the header of the
/// result, and all of a marker, but records need a second source.
pub fn unflip(batch: &[u8]) -> Option<Vec<u8>> {
    let stored = u32::from_be_bytes(field(batch, FRONT_BYTES)?);
    let found = checksum(batch);
    let mut mended = batch.to_vec();
    if (stored ^ found).count_ones() <= 1 {
        put(&mut mended, FRONT_BYTES, &found.to_be_bytes());
        return Some(mended);
    }
    // A CRC is linear, so a flipped bit changes it by a value that depends only on the bit's distance from the end.
    let mut change = POLYNOMIAL;
    for byte in mended.get_mut(SUMMED_FROM..)?.iter_mut().rev() {
        for bit in (0..8).rev() {
            if change == stored ^ found {
                *byte ^= 1 << bit;
                return Some(mended);
            }
            change = (change >> 1) ^ if change & 1 == 1 { POLYNOMIAL } else { 0 };
        }
    }
    None
}

/// Returns the marker of one of `producers` that has the checksum which the damaged bytes still hold.
pub fn marker_by_checksum(damaged: &[u8], producers: &[Producer], leader_epoch: i32) -> Option<[u8; MARKER_BYTES]> {
    let header = BatchHeader::read(damaged).filter(|_| damaged.len() == MARKER_BYTES)?;
    let stored_epoch = i32::from_be_bytes(field(damaged, 73)?);
    let bumped = producers.iter().map(|producer| Producer { epoch: producer.epoch.saturating_add(1), ..*producer });
    let producers = producers.iter().copied().chain(bumped).chain(header.producer());
    let markers = producers.flat_map(|producer| {
        let ending = move |outcome| {
            [stored_epoch, leader_epoch].map(|coordinator_epoch| TxnMarker { producer, outcome, coordinator_epoch })
        };
        [Outcome::Abort, Outcome::Commit].into_iter().flat_map(ending)
    });
    let stamps = [header.base_timestamp, header.max_timestamp].map(|wall_ms| [(wall_ms, false), (wall_ms, true)]);
    let written = |marker: TxnMarker| {
        let stamps = stamps.into_iter().flatten();
        stamps.map(move |(wall_ms, log_append_time)| marker::write(&marker, 0, leader_epoch, wall_ms, log_append_time))
    };
    markers.flat_map(written).find(|bytes| checksum(bytes) == header.crc)
}

/// Returns a batch without records or producer that takes up `offsets`, of which there must be 1 to 2^31. Clients read
/// across it as they do across a batch that compaction has emptied.
pub fn gap(offsets: &Range<Offset>, leader_epoch: i32, max_timestamp: i64) -> Vec<u8> {
    let delta = offsets.end.saturating_sub(offsets.start).saturating_sub(1);
    let mut bytes = [0; HEADER_BYTES];
    super::patch(&mut bytes, offsets.start, leader_epoch);
    put(&mut bytes, 16, &[2]);
    put(&mut bytes, 23, &i32::try_from(delta).unwrap_or(i32::MAX).to_be_bytes());
    put(&mut bytes, 35, &max_timestamp.to_be_bytes());
    // The producer id, its epoch and the sequence are all -1.
    put(&mut bytes, 43, &[0xff; 14]);
    BatchHeader::read(&bytes).map(|header| header_only(&bytes, &header)).unwrap_or_default()
}

/// Returns as many batches of [`gap`] as it takes for `offsets`. Only the first has the timestamp, so the others are
/// fillers and need no segments of their own.
pub fn gaps(offsets: Range<Offset>, leader_epoch: i32, max_timestamp: i64) -> impl Iterator<Item = Vec<u8>> {
    let Range { start: first, end } = offsets;
    (first..end).step_by(i32::MAX as usize).map(move |start| {
        let offsets = start..end.min(start.saturating_add(i32::MAX.into()));
        gap(&offsets, leader_epoch, if start == first { max_timestamp } else { -1 })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::samples::{TestRecord, assemble, encode, header};
    use crate::log::scan::{ExpectedBatch, check_batch};

    #[test]
    fn every_flipped_bit_under_the_checksum_is_found_and_no_pair_passes_for_one() {
        let sound = assemble(&header(1), &encode(&[TestRecord { value: Some(vec![7; 40]), ..TestRecord::default() }]));
        for bit in FRONT_BYTES * 8..sound.len() * 8 {
            let mut damaged = sound.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(unflip(&damaged).as_ref(), Some(&sound), "bit {bit}");
            damaged[30] ^= 1;
            assert!(damaged == sound || unflip(&damaged).is_none(), "bit {bit} and another");
        }
    }

    #[test]
    fn a_marker_is_recognized_by_its_checksum_alone() {
        let producer = Producer { id: 9, epoch: 3 };
        for (outcome, epoch, wiped) in
            [(Outcome::Commit, 3, 43..78), (Outcome::Abort, 4, 35..78), (Outcome::Abort, 3, 21..35)]
        {
            let marker = TxnMarker { producer: Producer { epoch, ..producer }, outcome, coordinator_epoch: 5 };
            let sound = marker::write(&marker, 0, 5, 1234, false);
            let mut damaged = sound;
            damaged[wiped].fill(0x55);
            assert_eq!(marker_by_checksum(&damaged, &[producer], 5), Some(sound));
            damaged[18] ^= 1;
            assert_eq!(marker_by_checksum(&damaged, &[producer], 5), None);
        }
    }

    #[test]
    fn a_gap_is_a_valid_batch_without_records() {
        let (header, size) =
            check_batch(&gap(&(7..19), 3, 99), ExpectedBatch { next_offset: 7, leader_epoch: 3 }).unwrap();
        assert_eq!((size, header.next_offset(), header.count, header.producer()), (HEADER_BYTES, 19, 0, None));
        assert_eq!((header.attributes, header.max_timestamp, header.base_sequence), (0, 99, -1));
    }
}
