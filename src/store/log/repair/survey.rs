//! Walks a damaged log, and tells its sound batches from the holes between them.
//!
//! No checksum covers a batch's base offset or leader epoch. A wrong one is put right if the batch's neighbors and the
//! log's other files leave only one possibility. A batch whose offsets stay in doubt becomes part of a hole.

use std::collections::VecDeque;
use std::ops::Range;

use oncelog_engine::Offset;
use oncelog_engine::batch::{BatchHeader, HEADER_BYTES};
use oncelog_engine::log::segments::is_filler;
use oncelog_engine::log::{Incarnations, LeaderEpochs};

use super::pieces::{Piece, Pieces, Stored, is_verified, read};
use crate::StoreError;
use crate::log::RecoveryPoint;
use crate::log::open::size_of_segment;
use crate::log::segment::LogDir;
use crate::log::verify::GapList;
use crate::log::window::as_u64;

/// The number of later batches that a batch is compared with.
const LOOKAHEAD: usize = 2;

/// Bytes that are no valid batches, offsets that no batch has, or both.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Hole {
    /// The base offset of the segment that has the bytes. If there are none, the segment may be missing.
    pub(super) segment: Offset,
    pub(super) bytes: Range<u64>,
    /// The end is `Offset::MAX` in the last segment if no batch follows.
    pub(super) offsets: Range<Offset>,
    pub(super) before: Option<BatchHeader>,
    /// The next batch of the same segment.
    pub(super) after: Option<BatchHeader>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Found {
    Batch(Stored),
    /// The last thing found in a log is always a hole, which has no bytes if the log ends with a batch.
    Hole(Hole),
}

/// What the files beside the segments say.
#[derive(Clone)]
pub(super) struct Layout {
    pub(super) location: LogDir,
    pub(super) bases: Vec<Offset>,
    /// Compaction may have removed batches below this offset.
    pub(super) gaps_end: Offset,
    pub(super) epochs: LeaderEpochs,
    /// `epochs` is complete below this offset.
    pub(super) epochs_end: Offset,
    pub(super) starts: Incarnations,
    /// The log is known to have been flushed up to this offset.
    pub(super) reached: Offset,
    pub(super) point: Option<RecoveryPoint>,
}

enum Ahead {
    Piece(Piece),
    /// The end of a segment, with its size.
    End(u64),
}

pub(super) struct Survey {
    layout: Layout,
    /// The index in `bases` of the segment that is being read, and its reader.
    reading: (usize, Option<Pieces>),
    ahead: VecDeque<Ahead>,
    /// The index of the segment that the front of `ahead` belongs to.
    at: usize,
    /// The gaps of that segment, once they are read.
    gaps: Option<GapList>,
    next_offset: Offset,
    last: Option<BatchHeader>,
    /// The invalid bytes since the last batch.
    invalid: Option<Range<u64>>,
    /// The position of a batch whose offsets conflict with those of its predecessor, when either may be wrong.
    doubted: Option<u64>,
    found: VecDeque<Found>,
}

impl Layout {
    pub(super) fn is_known(&self, epoch: i32) -> bool {
        epoch == 0 || self.starts.contains(epoch)
    }

    /// The leader epoch that `leader-epoch-checkpoint` has for an offset.
    pub(super) fn filed_epoch(&self, offset: Offset) -> Option<i32> {
        self.epochs.at(offset).filter(|_| offset < self.epochs_end).map(|(epoch, _)| epoch)
    }

    /// The leader epoch for a batch that is put in a hole. A broker refuses a log whose last epoch it has never had.
    pub(super) fn epoch_in(&self, hole: &Hole, offset: Offset) -> i32 {
        let filed = self.filed_epoch(offset).filter(|epoch| self.fits(hole, *epoch));
        let earliest = || self.starts.ranges().first().map_or(self.starts.current(), |range| range.first);
        filed.or(hole.before.or(hole.after).map(|header| header.leader_epoch)).unwrap_or_else(earliest)
    }

    /// Whether a batch in the hole can have this leader epoch.
    pub(super) fn fits(&self, hole: &Hole, epoch: i32) -> bool {
        let is_ordered = hole.before.is_none_or(|before| before.leader_epoch <= epoch)
            && hole.after.is_none_or(|after| epoch <= after.leader_epoch);
        is_ordered && self.is_known(epoch)
    }
}

impl Survey {
    pub(super) fn new(layout: Layout) -> Self {
        let next_offset = layout.bases.first().copied().unwrap_or(0);
        let reading = (0, None);
        let ahead = VecDeque::new();
        let found = VecDeque::new();
        Self { layout, reading, ahead, at: 0, gaps: None, next_offset, last: None, invalid: None, doubted: None, found }
    }

    /// Skips the segments that end at or below `offset`.
    pub(super) fn skip_to(&mut self, offset: Offset) {
        let at = self.layout.bases.partition_point(|base| *base <= offset).saturating_sub(1);
        if let Some(base) = self.layout.bases.get(at).copied().filter(|_| at > self.at) {
            *self = Self { reading: (at, None), at, next_offset: base, ..Self::new(self.layout.clone()) };
        }
    }

    pub(super) fn peek(&mut self) -> Result<Option<&Found>, StoreError> {
        while self.found.is_empty() {
            self.read_ahead()?;
            if self.gaps.is_none() && !self.ahead.is_empty() {
                let location = &self.layout.location;
                let base = self.segment();
                self.gaps = Some(GapList::read(location, base, size_of_segment(location, base)?)?);
            }
            match self.ahead.pop_front() {
                Some(Ahead::Piece(Piece::Batch(batch))) if self.may_be_lowered(&batch)? => self.reject(batch.bytes),
                Some(Ahead::Piece(Piece::Batch(batch))) => self.batch(batch),
                Some(Ahead::Piece(Piece::Invalid(bytes))) => self.reject(bytes),
                Some(Ahead::End(size)) => self.end_segment(size),
                None => break,
            }
        }
        Ok(self.found.front())
    }

    pub(super) fn next(&mut self) -> Result<Option<Found>, StoreError> {
        self.peek()?;
        Ok(self.found.pop_front())
    }

    /// Consecutive invalid pieces are joined, so the queue stays short.
    fn read_ahead(&mut self) -> Result<(), StoreError> {
        while self.later().nth(LOOKAHEAD).is_none() {
            let (at, reader) = &mut self.reading;
            let Some(base) = self.layout.bases.get(*at) else { break };
            let pieces = match reader {
                Some(pieces) => pieces,
                None => reader.insert(Pieces::open(&self.layout.location, *base)?),
            };
            match (pieces.next()?, self.ahead.back_mut()) {
                (Some(Piece::Invalid(more)), Some(Ahead::Piece(Piece::Invalid(bytes)))) => bytes.end = more.end,
                (Some(piece), _) => self.ahead.push_back(Ahead::Piece(piece)),
                (None, _) => {
                    self.ahead.push_back(Ahead::End(pieces.size()));
                    self.reading = (at.saturating_add(1), None);
                }
            }
        }
        Ok(())
    }

    /// The batches that have been read and not judged.
    fn later(&self) -> impl Iterator<Item = &Stored> {
        self.ahead.iter().filter_map(|ahead| match ahead {
            Ahead::Piece(Piece::Batch(batch)) => Some(batch),
            Ahead::Piece(Piece::Invalid(_)) | Ahead::End(_) => None,
        })
    }

    fn segment(&self) -> Offset {
        self.layout.bases.get(self.at).copied().unwrap_or(0)
    }

    fn segment_end(&self) -> Option<Offset> {
        self.layout.bases.get(self.at.saturating_add(1)).copied()
    }

    fn reject(&mut self, bytes: Range<u64>) {
        self.invalid = Some(self.invalid.take().map_or(bytes.start, |earlier| earlier.start)..bytes.end);
    }

    fn batch(&mut self, mut batch: Stored) {
        let is_doubted = self.doubted.take() == Some(batch.bytes.start);
        let base_offset = if is_doubted { None } else { self.place(&batch) };
        let Some(base_offset) = base_offset else { return self.reject(batch.bytes) };
        let placed = BatchHeader { base_offset, ..batch.header };
        let header = BatchHeader { leader_epoch: self.leader_epoch(&placed), ..placed };
        batch.is_mended = batch.is_mended || header != batch.header;
        batch.header = header;
        let start = self.start_at(batch.bytes.start, self.next_offset);
        if self.invalid.is_some() || start.is_some_and(|start| start < base_offset) {
            self.hole(batch.bytes.start, base_offset, Some(header));
        }
        self.next_offset = header.next_offset();
        self.last = Some(header);
        self.found.push_back(Found::Batch(batch));
    }

    /// Even a compacted segment ends where the next begins.
    fn end_segment(&mut self, size: u64) {
        let end = self.segment_end().unwrap_or(Offset::MAX);
        if self.invalid.is_some() || self.next_offset < end {
            self.hole(size, end, None);
        }
        self.at = self.at.saturating_add(1);
        self.gaps = None;
        self.next_offset = end;
        self.doubted = None;
    }

    fn hole(&mut self, pos: u64, end: Offset, after: Option<BatchHeader>) {
        let segment = self.segment();
        let bytes = self.invalid.take().unwrap_or(pos..pos);
        let start = self.start_at(bytes.start, self.next_offset).map_or(self.next_offset, |start| start.min(end));
        self.found.push_back(Found::Hole(Hole { segment, bytes, offsets: start..end, before: self.last, after }));
    }

    /// The base offset of the batch at `pos` if the one before it ends at `reached`. It is unknown in a compacted segment
    /// that has no list of its gaps.
    fn start_at(&self, pos: u64, reached: Offset) -> Option<Offset> {
        let listed = self.gaps.as_ref().and_then(|gaps| gaps.base_offset(pos, reached));
        listed.or((self.segment() >= self.layout.gaps_end).then_some(reached))
    }

    /// The base offset of what comes `steps` pieces after the batch being judged, unless invalid bytes are in between.
    fn follower(&self, steps: usize) -> Option<Offset> {
        let is_batch = |ahead: &Ahead| matches!(ahead, Ahead::Piece(Piece::Batch(_)));
        match self.ahead.get(steps).filter(|_| self.ahead.iter().take(steps).all(is_batch))? {
            Ahead::Piece(Piece::Batch(batch)) => Some(batch.header.base_offset),
            Ahead::Piece(Piece::Invalid(_)) => None,
            Ahead::End(_) => self.segment_end(),
        }
    }

    /// Whether the batch fits between `start` and `end`, and in its segment, if it begins at `base`.
    fn has_room(&self, header: &BatchHeader, base: Offset, start: Offset, end: Option<Offset>) -> bool {
        let indexed_end = if is_filler(header) { Offset::MAX } else { self.segment().saturating_add(1 << 31) };
        let limit = indexed_end.min(self.segment_end().unwrap_or(Offset::MAX));
        base >= start && BatchHeader { base_offset: base, ..*header }.next_offset() <= limit.min(end.unwrap_or(limit))
    }

    /// The base offsets that differ from the batch's own in one bit and have room.
    fn other_bases(&self, header: &BatchHeader, start: Offset, end: Option<Offset>) -> Vec<Offset> {
        let flipped = (0..Offset::BITS).map(|bit| header.base_offset ^ (1 << bit));
        flipped.filter(|base| self.has_room(header, *base, start, end)).collect()
    }

    /// Whether zeros before the batch may extend into its base offset, so that 400 reads as 144 or as 0.
    fn may_be_lowered(&self, Stored { segment, header, bytes, .. }: &Stored) -> Result<bool, StoreError> {
        let Some(invalid) = &self.invalid else { return Ok(false) };
        let location = &self.layout.location;
        let own = header.base_offset;
        let expected = self.offset_after(invalid, own)?;
        if expected == Some(own) || is_verified(location, *segment, bytes)? {
            return Ok(false);
        }
        // Most sound batches end with one zero byte, so that byte counts only if another offset is expected.
        let least_zeros = if expected.is_some() { 1 } else { 2 };
        let before = read(location, *segment, &(bytes.start.saturating_sub(least_zeros)..bytes.start))?;
        if before.iter().any(|byte| *byte != 0) {
            return Ok(false);
        }
        let follower = self.follower(0);
        // The batch leaves no offset for the invalid bytes, and nothing confirms that.
        if own == self.next_offset && follower.is_none() {
            return Ok(true);
        }
        let kept_bytes = (Offset::BITS - own.leading_zeros()).div_ceil(8);
        let lowest_other = own.saturating_add(Offset::saturating_pow(256, kept_bytes));
        // The recovery point limits only the offsets of the batches before it.
        let later_point =
            self.layout.point.filter(|point| (*segment, bytes.end) <= (point.active_base, point.synced_pos));
        let end = follower.or(later_point.map(|point| point.synced_offset));
        Ok(self.has_room(header, lowest_other, self.next_offset, end))
    }

    /// The base offset of the next batch, which claims `own`, if the invalid bytes are one batch whose header tells.
    fn offset_after(&self, invalid: &Range<u64>, own: Offset) -> Result<Option<Offset>, StoreError> {
        let head = invalid.start..invalid.start.saturating_add(as_u64(HEADER_BYTES));
        let Some(header) = BatchHeader::read(&read(&self.layout.location, self.segment(), &head)?) else {
            return Ok(None);
        };
        // Zeros that begin in the header's offsets cover its timestamps too.
        if header.size().map(as_u64) != Some(invalid.end - invalid.start) || header.max_timestamp == 0 {
            return Ok(None);
        }
        // The damage may be in the last offset delta, which the count repeats unless the segment is compacted.
        let counted_end = header.base_offset.saturating_add(header.count.into());
        if self.segment() >= self.layout.gaps_end && header.count > 0 && counted_end == own {
            return Ok(Some(own));
        }
        Ok(self.start_at(invalid.end, header.next_offset()))
    }

    /// Returns the batch's true base offset, or `None` if that is in doubt.
    fn place(&mut self, Stored { header, bytes, .. }: &Stored) -> Option<Offset> {
        let own = header.base_offset;
        let start = self.next_offset;
        let follower = self.follower(0);
        let Some(exact) = self.start_at(bytes.start, start).filter(|_| self.invalid.is_none()) else {
            return self.place_in_gap(header);
        };
        // A segment with a list of its gaps still has its length, so nothing was cut out of it.
        let is_listed = matches!(self.gaps, Some(GapList::Valid { .. }));
        let is_continued = !is_listed && follower == Some(header.next_offset());
        if own == exact || (own ^ exact).count_ones() == 1 && !is_continued {
            return self.has_room(header, exact, start, None).then_some(exact);
        }
        // Whole batches may have been cut out before this one.
        (is_continued && self.has_room(header, own, exact, None)).then_some(own)
    }

    /// Places a batch after invalid bytes or in a compacted segment, where it may begin anywhere.
    fn place_in_gap(&mut self, header: &BatchHeader) -> Option<Offset> {
        let own = header.base_offset;
        let start = self.next_offset;
        let follower = self.follower(0);
        let others = || self.other_bases(header, start, follower);
        let next = match self.ahead.front() {
            Some(Ahead::Piece(Piece::Batch(next))) => Some(next),
            Some(Ahead::Piece(Piece::Invalid(_)) | Ahead::End(_)) | None => None,
        };
        if self.has_room(header, own, start, follower) {
            // Either the next segment is missing, or the last batch of this one has moved down.
            let would_end =
                |base: &Offset| Some(BatchHeader { base_offset: *base, ..*header }.next_offset()) == follower;
            let is_in_doubt = next.is_none() && self.invalid.is_none() && others().iter().any(would_end);
            return (!is_in_doubt).then_some(own);
        }
        let others = others();
        if let Some(next) = next.filter(|_| self.has_room(header, own, start, None)) {
            if others.is_empty() {
                return Some(own);
            }
            if !self.other_bases(&next.header, header.next_offset(), self.follower(1)).is_empty() {
                self.doubted = Some(next.bytes.start);
                return None;
            }
        }
        let ends_segment = |base: &&Offset| {
            next.is_some() || Some(BatchHeader { base_offset: **base, ..*header }.next_offset()) == follower
        };
        let mut others = others.iter().filter(ends_segment);
        others.next().copied().filter(|_| others.next().is_none() && self.invalid.is_none())
    }

    /// Returns the batch's true leader epoch. One that `meta.db` does not know stays unless a flipped bit explains it.
    fn leader_epoch(&self, header: &BatchHeader) -> i32 {
        let layout = &self.layout;
        let own = header.leader_epoch;
        let floor = self.last.map_or(0, |last| last.leader_epoch);
        let filed = layout.filed_epoch(header.base_offset);
        if own == floor && filed.is_none_or(|filed| filed == own) {
            return own;
        }
        let later: Vec<&BatchHeader> = self.later().map(|batch| &batch.header).collect();
        let epochs = later.iter().map(|header| header.leader_epoch);
        let ceiling = epochs.clone().find(|epoch| *epoch >= floor && layout.is_known(*epoch)).unwrap_or(i32::MAX);
        let is_possible = |epoch: &i32| (floor..=ceiling).contains(epoch) && layout.is_known(*epoch);
        let is_one_bit = |epoch: &i32| (own ^ epoch).count_ones() == 1;
        // The file has no checksum either. If it is wrong, it is usually wrong for a neighbor too.
        let agrees = |it: &BatchHeader| layout.filed_epoch(it.base_offset).is_none_or(|filed| filed == it.leader_epoch);
        if let Some(filed) = filed
            && (filed == own && own >= floor
                || is_possible(&filed)
                    && (is_one_bit(&filed) || !is_possible(&own))
                    && self.last.iter().chain(later.first().copied()).all(agrees))
        {
            return filed;
        }
        if is_possible(&own) || own >= floor && epochs.clone().any(|epoch| epoch == own) {
            return own;
        }
        let neighbors = [floor, ceiling].into_iter().filter(|epoch| *epoch != 0);
        let flipped = neighbors.chain((0..i32::BITS).map(|bit| own ^ (1 << bit)));
        let is_foreign = own > floor && ceiling == i32::MAX;
        flipped.filter(is_one_bit).find(is_possible).unwrap_or(if is_foreign { own } else { floor })
    }
}
