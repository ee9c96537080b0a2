//! The transactions that are open on a partition, in the order in which they hold back the last stable offset.

use crate::{Offset, Producer, SortedMap};

/// A transaction that has records in this partition and no marker yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OpenTransaction {
    pub producer: Producer,
    pub first_offset: Offset,
    /// When the transaction began. If the coordinator does not know it, this is when its first record arrived or was
    /// recovered.
    pub started_wall_ms: i64,
}

/// An entry of the transaction index, which lists aborted transactions (T-505).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AbortedTxn {
    pub producer_id: i64,
    pub first_offset: Offset,
    /// The offset of the abort marker.
    pub last_offset: Offset,
    /// First offset of the earliest other transaction still open, or the offset after the marker (T-506).
    pub last_stable_offset: Offset,
}

/// The open transactions by first offset, which is unique.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct OpenTxns(SortedMap<Offset, TxnStart>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct TxnStart {
    producer: Producer,
    wall_ms: i64,
}

impl OpenTxns {
    /// Returns false if another transaction already begins at `first`.
    pub(super) fn begin(&mut self, producer: Producer, first: Offset, wall_ms: i64) -> bool {
        self.0.insert(first, TxnStart { producer, wall_ms }).is_none()
    }

    /// Backdates the start time of the transaction that begins at `first`.
    pub(super) fn set_start(&mut self, first: Offset, wall_ms: i64) {
        if let Some(begun) = self.0.get_mut(&first) {
            begun.wall_ms = begun.wall_ms.min(wall_ms);
        }
    }

    pub(super) fn end(&mut self, first: Offset) {
        self.0.remove(&first);
    }

    pub(super) fn earliest(&self) -> Option<Offset> {
        self.0.first_key_value().map(|(first, _)| *first)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = OpenTransaction> {
        self.0.iter().map(|(first, begun)| OpenTransaction {
            producer: begun.producer,
            first_offset: *first,
            started_wall_ms: begun.wall_ms,
        })
    }
}
