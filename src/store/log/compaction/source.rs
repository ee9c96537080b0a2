//! The input of a pass: verified batches, and whether their transactions were aborted.

use std::sync::Arc;

use crate::engine::Offset;
use crate::engine::batch::Header;
use crate::engine::log::scan::Expected;
use crate::engine::partition::Aborted;
use crate::store::StoreError;
use crate::store::disk::File;
use crate::store::log::recover::verify_batch;
use crate::store::log::segment::{Segment, WALK_BYTES, path_text};
use crate::store::log::window::{View, Window, as_u64};
use crate::store::log::{LogReader, ReadMode};

/// The aborted transactions are loaded for this many offsets at a time, which bounds their memory.
const ABORTED_OFFSETS: i64 = 1 << 15;

/// Opens a segment's file without leaving it open in the segment, because a log may have thousands.
pub(super) fn open(segment: &Segment) -> Result<Arc<dyn File>, StoreError> {
    let path = segment.path();
    segment.disk().open(&path).map_err(|error| StoreError::from_read(&path_text(&path), &error))
}

pub(super) fn window(segment: &Segment, file: Arc<dyn File>, capacity: usize) -> Window {
    Window::new(file, segment.path(), segment.bytes(), capacity)
}

/// Reads one sealed segment. Every batch is verified, because rewriting it would give damage a valid checksum.
pub(super) struct Batches {
    pub(super) segment: Arc<Segment>,
    pub(super) file: Arc<dyn File>,
    window: Window,
    /// The position of the batch that was last returned.
    pub(super) pos: u64,
    next_pos: u64,
    expected: Expected,
    /// The offset at which the next segment begins.
    pub(super) end: Offset,
    /// Whether offsets were missing before a batch.
    pub(super) has_gaps: bool,
}

impl Batches {
    pub(super) fn new(segment: &Arc<Segment>, end: Offset) -> Result<Self, StoreError> {
        let file = open(segment)?;
        // Readahead would keep the disk busy while the cleaner rests, and commits would wait behind its large requests.
        file.stop_readahead().map_err(|error| StoreError::from_read(&path_text(&segment.path()), &error))?;
        let window = window(segment, Arc::clone(&file), WALK_BYTES);
        let expected = Expected { next_offset: segment.base, leader_epoch: 0 };
        Ok(Self { segment: Arc::clone(segment), file, window, pos: 0, next_pos: 0, expected, end, has_gaps: false })
    }

    /// Whether the segment's last batch has been returned.
    pub(super) fn is_done(&self) -> bool {
        self.expected.next_offset >= self.end
    }

    /// Moves to the next batch and returns its header.
    pub(super) fn advance(&mut self) -> Result<Header, StoreError> {
        self.pos = self.next_pos;
        // The progress file may be lost, so a gap is accepted anywhere. A damaged base offset still shows in a segment
        // without gaps, as an overlap with the next batch or segment.
        let expected = self.expected.across_gap(self.window.walk(self.pos)?.base_offset(), self.end);
        self.has_gaps |= expected != self.expected;
        let (header, size) = verify_batch(&mut self.window, self.pos, Some(expected))?
            .map_err(|flaw| self.segment.damaged(self.pos, &format!("{flaw:?}")))?;
        self.next_pos = self.pos.saturating_add(as_u64(size));
        self.expected = Expected::after(&header);
        if header.next_offset() > self.end || self.is_done() != (self.next_pos == self.window.end()) {
            let why = format!("the segment does not end at offset {}, where the log continues", self.end);
            return Err(self.segment.damaged(self.pos, &why));
        }
        Ok(header)
    }

    /// Returns the current batch.
    pub(super) fn bytes(&mut self) -> Result<&[u8], StoreError> {
        let size = usize::try_from(self.next_pos.saturating_sub(self.pos)).unwrap_or(usize::MAX);
        match self.window.view(self.pos, size)? {
            View::Bytes(bytes) => Ok(bytes),
            View::Short | View::WouldBlock => Err(self.segment.damaged(self.pos, "cannot be read")),
        }
    }
}

/// Looks batches up in the transaction indexes of the whole log, including the active segment's (T-557).
#[derive(Default)]
pub(super) struct AbortedLookup {
    offsets: std::ops::Range<Offset>,
    /// The transactions that touch `offsets`, sorted by producer and marker.
    entries: Vec<Aborted>,
}

impl AbortedLookup {
    pub(super) fn holds(&mut self, reader: &LogReader, header: &Header) -> Result<bool, StoreError> {
        let (producer_id, offset) = (header.producer_id, header.base_offset);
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
