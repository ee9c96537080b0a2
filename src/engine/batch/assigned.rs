//! A batch on its way into the log. Only its header is changed there, so only the header is copied: the records are the
//! very bytes that came.

use bytes::Bytes;

use super::{HEADER_BYTES, patch, stamp_log_append_time};
use crate::engine::Offset;

/// A batch with its place in the log.
#[derive(Debug, Clone)]
pub struct AssignedBatch {
    head: Vec<u8>,
    records: Bytes,
}

impl AssignedBatch {
    /// The batch with this base offset and leader epoch.
    #[must_use]
    pub fn new(batch: &Bytes, base_offset: Offset, leader_epoch: i32) -> Self {
        let at = batch.len().min(HEADER_BYTES);
        let mut head = batch.get(..at).unwrap_or_default().to_vec();
        patch(&mut head, base_offset, leader_epoch);
        Self { head, records: batch.slice(at..) }
    }

    /// The same with the broker's time; see [`stamp_log_append_time`].
    #[must_use]
    pub fn stamped(mut self, wall_ms: i64) -> Self {
        stamp_log_append_time(&mut self.head, &self.records, wall_ms);
        self
    }
}

/// A batch that is written in one or two pieces, the first of which holds its header.
pub trait Pieces {
    /// The pieces; the second may be empty.
    fn pieces(&self) -> [&[u8]; 2];
}

impl<B: AsRef<[u8]>> Pieces for B {
    fn pieces(&self) -> [&[u8]; 2] {
        [self.as_ref(), &[]]
    }
}

impl Pieces for AssignedBatch {
    fn pieces(&self) -> [&[u8]; 2] {
        [&self.head, &self.records]
    }
}
