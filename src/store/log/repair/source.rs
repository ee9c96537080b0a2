//! Finds the batches of a hole in a backup.
//!
//! Equal offsets do not make equal batches. After a restore, a log gives the same offsets to other records, and a batch
//! from before a compaction may hold records whose tombstones or abort markers are gone.

use std::ops::Range;

use oncelog_engine::Offset;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::recompress::RecompressedBatch;
use oncelog_engine::batch::remains::FRONT_BYTES;
use oncelog_engine::batch::thin::{KeptRecords, each_record, thin};

use super::pieces::{Stored, read, with_front};
use super::survey::{Found, Hole, Layout, Survey};
use crate::StoreError;

const OTHER_HISTORY: &str = "the backup has other records at these offsets, so it is of another history of the log";
const COMPACTED: &str = "compaction has changed these offsets since the backup";
const DAMAGED: &str = "the backup is damaged there too";
pub(super) const ABSENT: &str = "the backup does not have them";

/// A partition in a backup. Holes must be looked up in the order of their offsets, so that each cursor reads it once.
#[expect(clippy::struct_excessive_bools, reason = "the two facts are independent")]
pub(super) struct BackupSource {
    pub(super) layout: Layout,
    /// Whether both logs are compacted equally far.
    is_compacted_alike: bool,
    /// Whether the logs are known to differ at an earlier offset.
    has_diverged: bool,
    /// This cursor checks a hole before the other one fills it.
    checking: Survey,
    taking: Survey,
}

/// The next thing that a backup has for a hole.
pub(super) enum Offer {
    Batch(Stored),
    /// The backup has no batch at these offsets, though the log may have had one.
    Lacks(Range<Offset>, &'static str),
}

impl BackupSource {
    pub(super) fn new(layout: Layout, is_compacted_alike: bool) -> Self {
        let checking = Survey::new(layout.clone());
        let taking = Survey::new(layout.clone());
        Self { layout, is_compacted_alike, has_diverged: false, checking, taking }
    }

    /// Returns the base offset of the segment that has `offset`, unless the backup ends before it.
    pub(super) fn segment_with(&self, offset: Offset) -> Result<Option<Offset>, StoreError> {
        let mut survey = Survey::new(self.layout.clone());
        skip_below(&mut survey, offset)?;
        Ok(match survey.next()? {
            Some(Found::Batch(batch)) => Some(batch.segment).filter(|segment| *segment <= offset),
            Some(Found::Hole(_)) | None => None,
        })
    }

    /// Returns the header of `batch` if the backup has that batch, or the one from which compaction made it.
    pub(super) fn confirm(
        &mut self,
        batch: &[u8],
        within: &Range<Offset>,
    ) -> Result<Result<BatchHeader, &'static str>, StoreError> {
        let Some(header) = BatchHeader::read(batch) else { return Ok(Err(ABSENT)) };
        let identity = |it: &BatchHeader| (it.last_offset_delta, it.producer_id, it.producer_epoch, it.base_sequence);
        // In a compacted log the batch's own base offset may be what is wrong, by one bit.
        let is_near = |it: &BatchHeader| (it.base_offset ^ header.base_offset).count_ones() <= 1;
        let is_within = |it: &BatchHeader| within.start <= it.base_offset && it.next_offset() <= within.end;
        let mut has_others = false;
        skip_below(&mut self.checking, within.start)?;
        while let Some(found) = next_below(&mut self.checking, within.end)? {
            match found {
                Found::Batch(found) if identity(&found.header) == identity(&header) && is_near(&found.header) => {
                    let original =
                        with_front(&read(&self.layout.location, found.segment, &found.bytes)?, &found.header);
                    let base_offset = found.header.base_offset;
                    let leader_epoch = found.header.leader_epoch;
                    let placed = BatchHeader { base_offset, leader_epoch, ..header };
                    if is_within(&placed) && is_made_from(&with_front(batch, &placed), &original) {
                        return Ok(Ok(placed));
                    }
                    has_others = true;
                }
                Found::Batch(_) => has_others = true,
                Found::Hole(theirs) if theirs.bytes.is_empty() => {}
                Found::Hole(_) => return Ok(Err(DAMAGED)),
            }
        }
        self.has_diverged |= has_others;
        Ok(Err(if has_others { OTHER_HISTORY } else { ABSENT }))
    }

    /// Whether the backup has a batch with this header. Its file of leader epochs must agree, because a segment that is a
    /// hard link has our damage too.
    pub(super) fn has(&mut self, header: &BatchHeader) -> Result<bool, StoreError> {
        skip_below(&mut self.checking, header.base_offset)?;
        let is_filed = self.layout.epochs.at(header.base_offset).is_some_and(|(epoch, _)| epoch == header.leader_epoch);
        Ok(is_filed && matches!(self.checking.peek()?, Some(Found::Batch(found)) if found.header == *header))
    }

    /// Returns the reason why the backup's batches must not go into the hole, if there is one.
    pub(super) fn objection(&mut self, ours: &Layout, hole: &Hole) -> Result<Option<&'static str>, StoreError> {
        let is_compacted = hole.offsets.start < ours.gaps_end.max(self.layout.gaps_end);
        let differs = |ours: Option<BatchHeader>, theirs: &BatchHeader| {
            let identity =
                |it: &BatchHeader| (it.leader_epoch, it.last_offset_delta, (!is_compacted).then_some(it.crc));
            let is_comparable = |ours: &BatchHeader| ours.base_offset == theirs.base_offset && ours.count > 0;
            ours.filter(is_comparable).is_some_and(|ours| identity(&ours) != identity(theirs))
        };
        let from = hole.before.filter(|before| before.next_offset() > ours.gaps_end);
        skip_below(&mut self.checking, from.map_or(hole.offsets.start, |before| before.base_offset))?;
        let mut bytes = 0_u64;
        let mut is_whole = true;
        let mut is_foreign = self.has_diverged;
        while let Some(found) = next_below(&mut self.checking, hole.offsets.end)? {
            match found {
                Found::Batch(Stored { header, .. }) if header.next_offset() <= hole.offsets.start => {
                    is_foreign |= differs(hole.before, &header);
                }
                Found::Batch(batch) => {
                    let BatchHeader { base_offset, leader_epoch, .. } = batch.header;
                    is_foreign |= base_offset < hole.offsets.start
                        || batch.header.next_offset() > hole.offsets.end
                        || !ours.fits(hole, leader_epoch)
                        || ours.filed_epoch(base_offset).is_some_and(|filed| filed != leader_epoch);
                    bytes = bytes.saturating_add(batch.bytes.end - batch.bytes.start);
                }
                Found::Hole(_) => is_whole = false,
            }
        }
        if let Some(Found::Batch(next)) = self.checking.peek()? {
            is_foreign |= differs(hole.after, &next.header);
        }
        self.has_diverged = is_foreign;
        let size = hole.bytes.end - hole.bytes.start;
        Ok(match (is_foreign, is_compacted) {
            (true, _) => Some(OTHER_HISTORY),
            (false, true) => (!self.is_compacted_alike && (size == 0 || size != bytes)).then_some(COMPACTED),
            (false, false) => {
                let is_inside = hole.after.is_some() && size > 0 && bytes > 0;
                (is_whole && is_inside && size != bytes).then_some(OTHER_HISTORY)
            }
        })
    }

    /// Returns what the backup has first for these offsets. `None` means that compaction has removed all of them.
    pub(super) fn offer(&mut self, offsets: &Range<Offset>) -> Result<Option<Offer>, StoreError> {
        let first = self.layout.bases.first().copied().unwrap_or(Offset::MAX);
        if offsets.start < first {
            return Ok(Some(Offer::Lacks(offsets.start..first.min(offsets.end), ABSENT)));
        }
        skip_below(&mut self.taking, offsets.start)?;
        Ok(match self.taking.peek()? {
            Some(Found::Batch(batch)) if batch.header.base_offset < offsets.end => Some(Offer::Batch(batch.clone())),
            Some(Found::Hole(hole)) if hole.offsets.start < offsets.end => {
                let why = if hole.bytes.is_empty() { ABSENT } else { DAMAGED };
                Some(Offer::Lacks(offsets.start..hole.offsets.end.min(offsets.end), why))
            }
            Some(Found::Batch(_) | Found::Hole(_)) => None,
            None => Some(Offer::Lacks(offsets.clone(), ABSENT)),
        })
    }
}

fn offsets_of(found: &Found) -> Range<Offset> {
    match found {
        Found::Batch(batch) => batch.header.base_offset..batch.header.next_offset(),
        Found::Hole(hole) => hole.offsets.clone(),
    }
}

fn skip_below(survey: &mut Survey, offset: Offset) -> Result<(), StoreError> {
    survey.skip_to(offset);
    while survey.peek()?.is_some_and(|found| offsets_of(found).end <= offset) {
        survey.next()?;
    }
    Ok(())
}

fn next_below(survey: &mut Survey, end: Offset) -> Result<Option<Found>, StoreError> {
    if survey.peek()?.is_some_and(|found| offsets_of(found).start < end) { survey.next() } else { Ok(None) }
}

/// Whether `batch` is `original`, or is what compaction makes of it when it keeps the same records.
fn is_made_from(batch: &[u8], original: &[u8]) -> bool {
    if batch.get(FRONT_BYTES..) == original.get(FRONT_BYTES..) {
        return true;
    }
    let (Some(header), Some(before)) = (BatchHeader::read(batch), BatchHeader::read(original)) else { return false };
    let mut kept = Vec::new();
    let mut survivors = KeptRecords::default();
    let read = each_record(batch, &header, |record| kept.push(record.offset)).and_then(|()| {
        each_record(original, &before, |record| survivors.push(record, kept.binary_search(&record.offset).is_ok()))
    });
    let horizon_ms = header.has_delete_horizon().then_some(header.base_timestamp);
    let again = read.and_then(|()| thin(original, &before, &survivors, horizon_ms, batch.len().saturating_mul(2)));
    matches!(again, Ok(RecompressedBatch::Batch(again)) if again == batch)
}
