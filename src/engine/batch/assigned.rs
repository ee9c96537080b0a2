//! Prepares a batch for the log. An append changes only the header, so the records are not copied.

use bytes::{Buf, Bytes};

use super::marker::MARKER_BYTES;
use super::{HEADER_BYTES, patch, stamp_log_append_time};
use crate::Offset;

/// A batch with its base offset and leader epoch assigned.
#[derive(Debug, Clone)]
pub struct BatchWithOffsets {
    head: [u8; HEADER_BYTES],
    records: Records,
}

#[derive(Debug, Clone)]
enum Records {
    Shared(Bytes),
    /// A marker's record is too short to be worth an allocation.
    Marker([u8; MARKER_BYTES - HEADER_BYTES]),
}

impl Records {
    #[inline]
    fn bytes(&self) -> &[u8] {
        match self {
            Self::Shared(bytes) => bytes,
            Self::Marker(bytes) => bytes,
        }
    }
}

impl BatchWithOffsets {
    /// `batch` must be valid, and so at least as long as a header.
    pub fn new(mut batch: Bytes, base_offset: Offset, leader_epoch: i32) -> Self {
        let mut head = batch.first_chunk().copied().unwrap_or([0; HEADER_BYTES]);
        patch(&mut head, base_offset, leader_epoch);
        batch.advance(batch.len().min(HEADER_BYTES));
        Self { head, records: Records::Shared(batch) }
    }

    /// The marker has its offset and leader epoch already.
    pub fn marker(marker: &[u8; MARKER_BYTES]) -> Self {
        let mut head = [0; _];
        let mut record = [0; _];
        let mut from = marker.as_slice();
        from.copy_to_slice(&mut head);
        from.copy_to_slice(&mut record);
        Self { head, records: Records::Marker(record) }
    }

    /// Returns the size of all these batches.
    pub fn size_of(batches: &[Self]) -> usize {
        batches
            .iter()
            .fold(0, |sum: usize, batch| sum.saturating_add(HEADER_BYTES).saturating_add(batch.records.bytes().len()))
    }

    /// Applies [`stamp_log_append_time`].
    #[must_use]
    pub fn stamped(mut self, wall_ms: i64) -> Self {
        stamp_log_append_time(&mut self.head, self.records.bytes(), wall_ms);
        self
    }
}

/// A batch that is written in one or two pieces, the first of which holds its header.
pub trait BatchPieces {
    /// The second piece may be empty.
    fn pieces(&self) -> [&[u8]; 2];
}

impl<B: AsRef<[u8]>> BatchPieces for B {
    fn pieces(&self) -> [&[u8]; 2] {
        [self.as_ref(), &[]]
    }
}

impl BatchPieces for BatchWithOffsets {
    fn pieces(&self) -> [&[u8]; 2] {
        [&self.head, self.records.bytes()]
    }
}
