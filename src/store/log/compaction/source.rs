//! The input of a pass: verified batches, and whether their transactions were aborted.

use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::partition::AbortedTxn;

use crate::StoreError;
use crate::log::chain::{Chain, Next};
use crate::log::segment::{Segment, WALK_BYTES, path_text};
use crate::log::window::{Peeked, Window};
use crate::log::{LogReader, ReadMode};

/// The aborted transactions are loaded for this many offsets at a time, which bounds their memory.
const ABORTED_OFFSETS: i64 = 1 << 15;

/// Reads one sealed segment. Every batch is verified, because rewriting it would give damage a valid checksum.
pub(super) struct Batches {
    /// Its position is after the batch that was last returned.
    pub(super) chain: Chain,
    window: Window,
    /// The position of the batch that was last returned.
    pub(super) pos: u64,
    /// The offset at which the next segment begins.
    pub(super) end: Offset,
    /// Whether offsets were missing before a batch.
    pub(super) has_gaps: bool,
    /// The numbers of the current batch's records, counted from the segment's first.
    pub(super) records: std::ops::Range<i64>,
}

impl Batches {
    pub(super) fn new(reader: &LogReader, segment: &Arc<Segment>, end: Offset) -> Result<Self, StoreError> {
        let file = segment.open_apart()?;
        // Readahead would keep the disk busy while the cleaner rests, and commits would wait for its large requests.
        file.stop_readahead().map_err(|error| StoreError::from_read(&path_text(&segment.path()), &error))?;
        // The progress file may be lost, so any segment may have gaps. A damaged base offset still shows in one that has
        // none, as an overlap with the next batch or segment.
        let chain = Chain::new(&reader.shared, segment, file, Some(end), end)?;
        Ok(Self { window: chain.window(WALK_BYTES), chain, pos: 0, end, has_gaps: false, records: 0..0 })
    }

    /// Whether the segment's last batch has been returned.
    pub(super) fn is_done(&self) -> bool {
        self.chain.reached >= self.end
    }

    /// Moves to the next batch and returns its header.
    pub(super) fn advance(&mut self) -> Result<BatchHeader, StoreError> {
        self.pos = self.chain.pos;
        if let Next::Batch(header, size) = self.chain.next(&mut self.window)? {
            // The window then holds the very bytes that were verified. A second read could return others.
            let Peeked::Bytes(batch) = self.window.view(self.pos, size)? else {
                return Err(self.chain.segment.damaged(self.pos, "cannot be read"));
            };
            self.chain.verify_bytes(&header, batch)?;
            self.has_gaps |= header.base_offset != self.chain.reached;
            self.chain.pass(&header, size);
            self.records = self.records.end..self.records.end.saturating_add(header.count.max(0).into());
            if self.is_done() == (self.chain.pos == self.window.end()) {
                return Ok(header);
            }
        }
        let why = format!("the segment does not end at offset {}, where the log continues", self.end);
        Err(self.chain.segment.damaged(self.pos, &why))
    }

    /// Returns the current batch.
    pub(super) fn bytes(&mut self) -> Result<&[u8], StoreError> {
        let size = usize::try_from(self.chain.pos.saturating_sub(self.pos)).unwrap_or(usize::MAX);
        match self.window.view(self.pos, size)? {
            Peeked::Bytes(bytes) => Ok(bytes),
            Peeked::Short | Peeked::WouldBlock => Err(self.chain.segment.damaged(self.pos, "cannot be read")),
        }
    }
}

/// Looks batches up in the transaction indexes of the whole log, including the active segment's (T-557).
#[derive(Default)]
pub(super) struct AbortedLookup {
    offsets: std::ops::Range<Offset>,
    /// The transactions that touch `offsets`, sorted by producer and marker.
    entries: Vec<AbortedTxn>,
}

impl AbortedLookup {
    pub(super) fn holds(&mut self, reader: &LogReader, header: &BatchHeader) -> Result<bool, StoreError> {
        let producer_id = header.producer_id;
        let offset = header.base_offset;
        if !header.is_transactional() {
            return Ok(false);
        }
        if !self.offsets.contains(&offset) {
            let offsets = offset..offset.saturating_add(ABORTED_OFFSETS);
            let found = reader.aborted_entries(offsets.start, offsets.end, ReadMode::Block)?;
            self.entries = found.ok_or_else(|| StoreError::Busy("a transaction index cannot be read".to_owned()))?;
            self.entries.sort_unstable_by_key(|entry| (entry.producer_id, entry.last_offset));
            self.offsets = offsets;
        }
        let at = self.entries.partition_point(|entry| (entry.producer_id, entry.last_offset) < (producer_id, offset));
        Ok(self.entries.get(at).is_some_and(|entry| entry.holds(producer_id, offset)))
    }
}
