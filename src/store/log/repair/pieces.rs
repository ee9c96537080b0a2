//! Cuts a damaged segment into the batches whose checksums match and the bytes between them.

use std::ops::Range;

use oncelog_engine::batch::{self, BatchHeader, HEADER_BYTES, LENGTH_PREFIX_BYTES, marker};
use oncelog_engine::log::scan::check_shape;
use oncelog_engine::log::segments::FileKind;
use oncelog_engine::{Offset, Outcome};

use crate::StoreError;
use crate::log::recover::next_candidate;
use crate::log::segment::{LogDir, WALK_BYTES, path_text};
use crate::log::window::{Peeked, Window, as_u64};

/// A length field is believed only up to this size, so that a wrong one cannot exhaust memory.
pub(super) const MAX_BATCH_BYTES: u64 = 256 << 20;

/// A batch with a matching checksum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Stored {
    /// The base offset of the segment.
    pub(super) segment: Offset,
    pub(super) bytes: Range<u64>,
    /// The header as it should be.
    pub(super) header: BatchHeader,
    /// Whether the file has other values in the fields that the checksum does not cover.
    pub(super) is_mended: bool,
    /// What the batch decides, if it is a marker.
    pub(super) outcome: Option<Outcome>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Piece {
    Batch(Stored),
    Invalid(Range<u64>),
}

pub(super) struct Pieces {
    window: Window,
    segment: Offset,
    pos: u64,
}

impl Pieces {
    pub(super) fn open(location: &LogDir, segment: Offset) -> Result<Self, StoreError> {
        Ok(Self { window: window(location, segment)?, segment, pos: 0 })
    }

    pub(super) fn size(&self) -> u64 {
        self.window.end()
    }

    pub(super) fn next(&mut self) -> Result<Option<Piece>, StoreError> {
        let start = self.pos;
        if start >= self.size() {
            return Ok(None);
        }
        let (piece, end) = match self.batch_at(start)? {
            Some(batch) => (Piece::Batch(batch.clone()), batch.bytes.end),
            None => self.next_start(start).map(|end| (Piece::Invalid(start..end), end))?,
        };
        self.pos = end;
        Ok(Some(piece))
    }

    fn header_at(&mut self, pos: u64) -> Result<Option<BatchHeader>, StoreError> {
        Ok(match self.window.view(pos, HEADER_BYTES)? {
            Peeked::Bytes(bytes) => BatchHeader::read(bytes),
            Peeked::Short | Peeked::WouldBlock => None,
        })
    }

    /// Reads a batch even if its version is wrong or one bit of its length is.
    fn batch_at(&mut self, pos: u64) -> Result<Option<Stored>, StoreError> {
        let Some(found) = self.header_at(pos)? else { return Ok(None) };
        for flip in [0].into_iter().chain((0..i32::BITS).map(|bit| 1 << bit)) {
            let header = BatchHeader { magic: 2, batch_length: found.batch_length ^ flip, ..found };
            let Some(end) = self.end_of(pos, &header) else { continue };
            // Looking for the successor first saves a checksum over each wrong length.
            if flip != 0 && !self.may_follow(end)? {
                continue;
            }
            let Peeked::Bytes(bytes) = self.window.view(pos, header.size().unwrap_or(0))? else { continue };
            if batch::checksum(bytes) == header.crc {
                let outcome = outcome_of(bytes, &header);
                return Ok(Some(Stored {
                    segment: self.segment,
                    bytes: pos..end,
                    header,
                    is_mended: header != found,
                    outcome,
                }));
            }
        }
        Ok(None)
    }

    /// Where the batch ends, if its header has a valid shape whatever its base offset is.
    fn end_of(&self, pos: u64, header: &BatchHeader) -> Option<u64> {
        let left = self.size().saturating_sub(pos).min(MAX_BATCH_BYTES);
        check_shape(&BatchHeader { base_offset: 0, ..*header }, left).ok().map(|size| pos.saturating_add(as_u64(size)))
    }

    /// Whether a batch may end here.
    fn may_follow(&mut self, pos: u64) -> Result<bool, StoreError> {
        Ok(self.header_at(pos)?.is_none_or(|next| next.magic == 2 && next.base_offset >= self.segment))
    }

    /// Finds where the invalid bytes at `pos` end.
    ///
    /// The records may hold bytes that are valid batches themselves. So the damaged batch's own length comes first, and
    /// a batch that only a search has found must lead to the file's end or to a header that continues it.
    fn next_start(&mut self, pos: u64) -> Result<u64, StoreError> {
        if let Some(header) =
            self.header_at(pos)?.filter(|header| header.magic == 2 && header.base_offset >= self.segment)
            && let Some(size) = header.size()
            && let Some(end) = pos.checked_add(as_u64(size)).filter(|end| *end <= self.size())
            && self.continues(end, header.base_offset.saturating_add(1))?
        {
            return Ok(end);
        }
        let mut from = pos.saturating_add(as_u64(LENGTH_PREFIX_BYTES));
        while let Some(found) = next_candidate(&mut self.window, from, self.segment)? {
            if let Some(header) = self.header_at(found)?
                && let Some(end) = self.end_of(found, &header)
                && self.continues(end, header.next_offset())?
                && self.batch_at(found)?.is_some()
            {
                return Ok(found);
            }
            from = found.saturating_add(1);
        }
        Ok(self.size())
    }

    /// Whether the file ends at `pos`, or has a header there with a base offset of at least `offset`.
    fn continues(&mut self, pos: u64, offset: Offset) -> Result<bool, StoreError> {
        let near = offset..offset.saturating_add(i32::MAX.into());
        let fits = |next: BatchHeader| near.contains(&next.base_offset) && check_shape(&next, u64::MAX).is_ok();
        Ok(pos == self.size() || self.header_at(pos)?.is_some_and(fits))
    }
}

/// What the batch decides, if it is a marker. `header` counts instead of the front of `bytes`.
pub(super) fn outcome_of(bytes: &[u8], header: &BatchHeader) -> Option<Outcome> {
    header.is_control().then(|| marker::read(&with_front(bytes, header))?.outcome)?
}

/// Returns the batch with the values of `header` in the fields that the checksum does not cover.
pub(super) fn with_front(bytes: &[u8], header: &BatchHeader) -> Vec<u8> {
    [&batch::remains::front(header), bytes.get(batch::remains::FRONT_BYTES..).unwrap_or_default()].concat()
}

pub(super) fn window(location: &LogDir, segment: Offset) -> Result<Window, StoreError> {
    let path = location.path(segment, FileKind::Log);
    let failed = |error| StoreError::from_read(&path_text(&path), &error);
    let file = location.disk.open(&path).map_err(failed)?;
    let size = file.size().map_err(failed)?;
    Ok(Window::new(file, path, size, WALK_BYTES))
}

/// Reads these bytes of a segment, or as many as it has.
pub(super) fn read(location: &LogDir, segment: Offset, bytes: &Range<u64>) -> Result<Vec<u8>, StoreError> {
    let path = location.path(segment, FileKind::Log);
    let mut found = vec![0; usize::try_from(bytes.end.saturating_sub(bytes.start)).unwrap_or(0)];
    let count = location.disk.open(&path).and_then(|file| file.read_at(&mut found, bytes.start));
    found.truncate(count.map_err(|error| StoreError::from_read(&path_text(&path), &error))?);
    Ok(found)
}

/// See [`File::is_verified`](crate::disk::File::is_verified).
pub(super) fn is_verified(location: &LogDir, segment: Offset, bytes: &Range<u64>) -> Result<bool, StoreError> {
    let path = location.path(segment, FileKind::Log);
    let file = location.disk.open(&path).map_err(|error| StoreError::from_read(&path_text(&path), &error))?;
    Ok(file.is_verified(bytes))
}
