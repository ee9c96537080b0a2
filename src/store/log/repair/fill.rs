//! Decides what goes into each hole of a log.

use std::ops::Range;

use oncelog_engine::batch::marker::{self, MARKER_BYTES, TxnMarker};
use oncelog_engine::batch::remains::{FRONT_BYTES, front, gap, marker_by_checksum, unflip};
use oncelog_engine::batch::thin::header_only;
use oncelog_engine::batch::{BatchHeader, HEADER_BYTES, LENGTH_PREFIX_BYTES};
use oncelog_engine::log::scan::{CrashTail, ExpectedBatch};
use oncelog_engine::log::segments::FileKind;
use oncelog_engine::{Offset, Outcome, Producer, SortedMap};

use super::files::Files;
use super::outcomes::Outcomes;
use super::pieces::{MAX_BATCH_BYTES, Stored, outcome_of, read, window, with_front};
use super::rewrite::{Edit, Part};
use super::source::{BackupSource, Offer};
use super::survey::{Found, Hole, Survey};
use super::{LogRepairPlan, LossPolicy, RepairInputs, RepairKind, RepairStep};
use crate::StoreError;
use crate::log::recover::next_valid_batch;
use crate::log::tail::is_unfinished;
use crate::log::window::as_u64;

/// If the end of a log is lost and only a lower bound of it is known, this many more offsets are left unused. A log has
/// at most 128 MiB above its recovery point, and a record takes seven bytes before compression.
const UNKNOWN_END_OFFSETS: Offset = 1_000_000_000;

/// The indexes of a segment hold offsets relative to its base in 31 bits.
const SEGMENT_OFFSETS: Offset = i32::MAX as Offset;

/// Lost offsets, whose batches are encoded once all markers are known.
struct Loss {
    /// The number of the edit.
    edit: usize,
    /// The number of its part.
    part: usize,
    offsets: Range<Offset>,
    hole: Hole,
}

struct Planner<'a> {
    files: &'a Files,
    state: &'a RepairInputs<'a>,
    source: Option<BackupSource>,
    outcomes: Outcomes<'a>,
    losses: Vec<Loss>,
    plan: LogRepairPlan,
}

pub(super) fn plan(
    files: &Files,
    state: &RepairInputs<'_>,
    source: Option<BackupSource>,
) -> Result<LogRepairPlan, StoreError> {
    let plan = LogRepairPlan { gaps_end: files.layout.gaps_end, ..LogRepairPlan::default() };
    let outcomes = Outcomes::new(&files.evidence, state);
    let mut planner = Planner { files, state, source, outcomes, losses: Vec::new(), plan };
    planner.missing_front()?;
    let mut survey = Survey::new(files.layout.clone());
    while let Some(found) = survey.next()? {
        if planner.ends_before(&found)? {
            break;
        }
        match found {
            Found::Batch(batch) if !files.layout.is_known(batch.header.leader_epoch) => {
                let why = "it was written by a later start than meta.db knows of: put the newer meta.db back";
                return Ok(LogRepairPlan::refused(why.to_owned()));
            }
            Found::Batch(batch) => planner.batch(&batch)?,
            Found::Hole(hole) => planner.hole(hole)?,
        }
    }
    planner.missing_active();
    Ok(planner.finish())
}

impl Planner<'_> {
    /// Fills the offsets between the log start and the first segment.
    fn missing_front(&mut self) -> Result<(), StoreError> {
        let log_start = self.state.facts.log_start;
        let first = self.files.layout.bases.first().copied();
        if first.is_some_and(|first| first <= log_start) {
            return Ok(());
        }
        // The log may start inside a batch, so the backup's segment is taken from its front.
        let theirs = self.source.as_ref().map(|source| source.segment_with(log_start)).transpose()?.flatten();
        let segment = theirs.unwrap_or(log_start);
        let offsets = segment..first.unwrap_or(Offset::MAX);
        self.hole(Hole { segment, bytes: 0..0, offsets, before: None, after: None })
    }

    /// Adds an empty segment if the active one was empty and is missing, or if the log would end with a compacted one.
    fn missing_active(&mut self) {
        let end = self.plan.end;
        let edits = &mut self.plan.edits.0;
        let last = self.files.layout.bases.last().copied().max(edits.last().map(|edit| edit.segment)).unwrap_or(0);
        let is_named = self.state.facts.point.is_some_and(|point| point.active_base == end);
        if last < end && (is_named || last < self.plan.gaps_end) {
            let needs = edits.last().map_or(LossPolicy::Refuse, |edit| edit.needs);
            edits.push(Edit { segment: end, bytes: 0..0, with: Vec::new(), needs });
            self.note(end, 0, end..end, RepairKind::InPlace);
        }
    }

    /// Whether the log ends here with a write that a crash left unfinished, which the next startup removes. After a
    /// power cut, valid batches may follow it. They go too, because a marker among them may lack its decision.
    fn ends_before(&mut self, found: &Found) -> Result<bool, StoreError> {
        let (segment, pos, offset, is_last) = match found {
            Found::Batch(batch) if !batch.is_mended => return Ok(false),
            Found::Batch(batch) => (batch.segment, batch.bytes.start, batch.header.base_offset, false),
            Found::Hole(hole) => (hole.segment, hole.bytes.start, hole.offsets.start, hole.after.is_none()),
        };
        if Some(&segment) != self.files.layout.bases.last() || offset < self.files.layout.reached {
            return Ok(false);
        }
        let mut window = window(&self.files.layout.location, segment)?;
        match self.state.facts.tail {
            _ if pos == window.end() => {}
            CrashTail::AsWritten => {
                let expected = ExpectedBatch { next_offset: offset, leader_epoch: 0 };
                return Ok(is_last && is_unfinished(&mut window, pos, expected)?);
            }
            // The last hole may have a valid batch whose offsets are in doubt.
            CrashTail::MayBeTorn if is_last && next_valid_batch(&mut window, pos, offset)?.is_none() => {}
            CrashTail::MayBeTorn if !self.state.is_transactional => return Ok(false),
            CrashTail::MayBeTorn => {
                let bytes = pos..window.end();
                self.plan.edits.0.push(Edit { segment, bytes, with: Vec::new(), needs: LossPolicy::Accept });
                self.note(segment, pos, offset..offset, RepairKind::Truncated);
                self.note_unnamed(offset..Offset::MAX);
            }
        }
        Ok(true)
    }

    /// Whether the backup has the batch as it is stored. The difference is then the fault of another file.
    fn is_confirmed(&mut self, batch: &Stored) -> Result<bool, StoreError> {
        let Some(source) = &mut self.source else { return Ok(false) };
        let head = batch.bytes.start..batch.bytes.start.saturating_add(as_u64(HEADER_BYTES));
        let stored = BatchHeader::read(&read(&self.files.layout.location, batch.segment, &head)?);
        let stored = stored.filter(|stored| stored.base_offset == batch.header.base_offset);
        stored.map_or(Ok(false), |stored| source.has(&stored))
    }

    fn batch(&mut self, batch: &Stored) -> Result<(), StoreError> {
        let Stored { segment, header, .. } = *batch;
        if batch.is_mended && !self.is_confirmed(batch)? {
            let bytes = batch.bytes.start..batch.bytes.start.saturating_add(as_u64(FRONT_BYTES));
            let with = vec![Part::Bytes(front(&header).to_vec())];
            self.plan.edits.0.push(Edit { segment, bytes, with, needs: LossPolicy::Refuse });
            self.note(segment, batch.bytes.start, header.base_offset..header.next_offset(), RepairKind::InPlace);
        }
        self.outcomes.batch(&header, batch.outcome);
        self.plan.end = header.next_offset();
        Ok(())
    }

    /// Adds to the list for the operator, where neighbors of one kind are joined.
    fn note(&mut self, segment: Offset, pos: u64, offsets: Range<Offset>, kind: RepairKind) {
        match self.plan.mends.last_mut() {
            Some(last) if last.kind == kind && last.offsets.end >= offsets.start => {
                last.offsets.end = last.offsets.end.max(offsets.end);
            }
            Some(_) | None => {
                let place = (self.files.layout.location.path(segment, FileKind::Log), pos);
                self.plan.mends.push(RepairStep { place, offsets, kind });
            }
        }
    }

    /// Adds offsets that are lost together with the headers of their batches.
    fn note_unnamed(&mut self, offsets: Range<Offset>) {
        if !self.state.is_transactional {
            return;
        }
        match self.plan.unnamed.last_mut() {
            Some(last) if last.end >= offsets.start => last.end = last.end.max(offsets.end),
            Some(_) | None => self.plan.unnamed.push(offsets),
        }
    }

    fn hole(&mut self, mut hole: Hole) -> Result<(), StoreError> {
        let first = self.plan.edits.0.len();
        let start = hole.offsets.start;
        let segment = hole.segment;
        let bytes = hole.bytes.clone();
        self.plan.edits.0.push(Edit { segment, bytes, with: Vec::new(), needs: LossPolicy::Refuse });
        let is_log_end = hole.offsets.end == Offset::MAX;
        while self.take_remains(&mut hole)? {}
        if is_log_end {
            hole.offsets.end = self.log_end(&hole);
        }
        // In a compacted segment, offsets without bytes are missing only at the end.
        let is_compacted = hole.segment < self.plan.gaps_end && hole.bytes.is_empty() && hole.after.is_some();
        if !hole.offsets.is_empty() && !is_compacted {
            self.take_backup(&hole, is_log_end)?;
            self.plan.end = hole.offsets.end;
        } else if !hole.bytes.is_empty() {
            self.note(segment, hole.bytes.start, hole.offsets.start..hole.offsets.start, RepairKind::InPlace);
        }
        let mut mends = self.plan.mends.iter().rev().take_while(|mend| mend.offsets.end > start);
        let needs = if mends.any(|mend| matches!(mend.kind, RepairKind::Lost(_))) {
            LossPolicy::Accept
        } else {
            LossPolicy::Refuse
        };
        self.plan.edits.0.iter_mut().skip(first).for_each(|edit| edit.needs = needs);
        Ok(())
    }

    /// Returns an offset that the log had not passed, for a hole at its end.
    fn log_end(&self, hole: &Hole) -> Offset {
        let facts = &self.state.facts;
        let start = hole.offsets.start;
        let snapshots = self.files.evidence.snapshots.keys().copied();
        let known = snapshots.fold(self.files.layout.reached, Offset::max).max(start);
        let is_at_point = facts.point.is_some_and(|point| {
            // A clean shutdown stores no point for a damaged log, so bytes beyond the point outweigh it.
            let hole_end = (hole.segment, hole.bytes.end);
            let point_end = (point.active_base, point.synced_pos);
            point.synced_offset == known && (hole_end == point_end || facts.clean && hole_end < point_end)
        });
        let is_whole = hole.bytes.is_empty() && known == start;
        if is_at_point || is_whole { known } else { known.saturating_add(UNKNOWN_END_OFFSETS) }
    }

    /// Deals with the first batch of the hole if its header can be trusted, and takes it out of the hole.
    fn take_remains(&mut self, hole: &mut Hole) -> Result<bool, StoreError> {
        let layout = &self.files.layout;
        let start = hole.bytes.start;
        if hole.bytes.is_empty() {
            return Ok(false);
        }
        let head = start..hole.bytes.end.min(start.saturating_add(as_u64(HEADER_BYTES)));
        let size = BatchHeader::read(&read(&layout.location, hole.segment, &head)?).and_then(|header| header.size());
        let size = size.map(as_u64).filter(|size| *size <= (hole.bytes.end - start).min(MAX_BATCH_BYTES));
        let size = size.or(Some(hole.bytes.end - start).filter(|size| *size == as_u64(MARKER_BYTES)));
        let Some(bytes) = size.map(|size| start..start.saturating_add(size)) else { return Ok(false) };
        let damaged = read(&layout.location, hole.segment, &bytes)?;
        let epoch = layout.epoch_in(hole, hole.offsets.start);
        let by_checksum = || marker_by_checksum(&damaged, &self.outcomes.open_producers(), epoch).map(Vec::from);
        let Some(batch) = unflip(&damaged).or_else(by_checksum) else { return Ok(false) };
        let Some(header) = self.place_remains(hole, &damaged, &batch) else { return Ok(false) };
        // If the checksum was right in a compacted segment, it is the batch's offsets that are in doubt.
        let is_adrift = hole.segment < self.plan.gaps_end && damaged.get(FRONT_BYTES..) == batch.get(FRONT_BYTES..);
        let has_records = !header.is_control() && header.count > 0;
        let within = hole.offsets.start..if is_adrift { hole.offsets.end } else { header.next_offset() };
        let source = self.source.as_mut().filter(|_| has_records || is_adrift);
        let (header, kind) = match source.map(|source| source.confirm(&batch, &within)).transpose()? {
            Some(Ok(confirmed)) => (confirmed, RepairKind::FromBackup),
            found if has_records => (header, RepairKind::Lost(found.and_then(Result::err))),
            Some(Err(_)) | None => (header, RepairKind::InPlace),
        };
        let mut batch = with_front(&batch, &header);
        let mut offsets = header.base_offset..header.next_offset();
        if matches!(kind, RepairKind::Lost(_)) {
            if is_adrift {
                offsets = hole.offsets.start..hole.after.map_or(offsets.end, |_| hole.offsets.end);
            }
            batch = header_only(&batch, &header);
            self.outcomes.emptied(&header);
        } else {
            self.outcomes.batch(&header, outcome_of(&batch, &header));
        }
        self.note(hole.segment, start, offsets, kind);
        self.push(Part::Bytes(batch));
        hole.bytes.start = bytes.end;
        hole.offsets.start = header.next_offset();
        hole.before = Some(header);
        self.plan.end = header.next_offset();
        Ok(true)
    }

    /// Returns the header of `batch`, which is `damaged` put right, with the fields that no checksum covers.
    fn place_remains(&self, hole: &Hole, damaged: &[u8], batch: &[u8]) -> Option<BatchHeader> {
        let layout = &self.files.layout;
        let stored = BatchHeader::read(damaged)?;
        let summed = BatchHeader::read(batch)?;
        let fits = |base: &Offset| {
            *base >= hole.offsets.start
                && BatchHeader { base_offset: *base, ..summed }.next_offset() <= hole.offsets.end
        };
        // In a compacted segment, a batch whose offsets are in doubt goes first, which leaves room for all that follows.
        let is_compacted = hole.segment < layout.gaps_end;
        let own = Some(stored.base_offset).filter(|_| is_compacted && damaged != batch);
        let base_offset = own.into_iter().chain([hole.offsets.start]).find(fits)?;
        let is_only_batch = as_u64(batch.len()) == hole.bytes.end - hole.bytes.start;
        // A stray batch of another place has a valid checksum too, and a marker is believed without a second source.
        let is_here = stored.base_offset == base_offset || is_compacted || is_only_batch && damaged != batch;
        let own_epoch = Some(stored.leader_epoch).filter(|epoch| layout.fits(hole, *epoch));
        let leader_epoch = own_epoch.unwrap_or_else(|| layout.epoch_in(hole, base_offset));
        let batch_length = i32::try_from(batch.len().saturating_sub(LENGTH_PREFIX_BYTES)).ok()?;
        let is_valid = summed.last_offset_delta >= 0 && summed.count >= 0;
        (is_here && is_valid).then_some(BatchHeader { base_offset, leader_epoch, batch_length, magic: 2, ..summed })
    }

    /// Fills the hole from the backup, and gives up the rest.
    fn take_backup(&mut self, hole: &Hole, is_log_end: bool) -> Result<(), StoreError> {
        let Some(mut source) = self.source.take() else { return self.lose(hole, hole.offsets.clone(), None) };
        let mut rest = hole.offsets.clone();
        let hole = &mut hole.clone();
        if let Some(why) = source.objection(&self.files.layout, hole)? {
            self.lose(hole, rest.clone(), Some(why))?;
            rest.start = rest.end;
        }
        while !rest.is_empty()
            && let Some(offer) = source.offer(&rest)?
        {
            rest.start = match offer {
                Offer::Lacks(offsets, why) => self.lose(hole, offsets.clone(), Some(why)).map(|()| offsets.end)?,
                Offer::Batch(batch) => {
                    // A gap after this batch must not have a lower leader epoch.
                    hole.before = Some(batch.header);
                    self.put_back(hole, &source, &batch, rest.start)?
                }
            };
        }
        if is_log_end || hole.offsets.start < source.layout.gaps_end {
            self.plan.gaps_end = self.plan.gaps_end.max(source.layout.gaps_end.min(hole.offsets.end));
        }
        self.source = Some(source);
        Ok(())
    }

    /// Takes a batch of the backup for the offsets from `reached` on, and returns the offset after it.
    fn put_back(
        &mut self,
        hole: &Hole,
        source: &BackupSource,
        batch: &Stored,
        reached: Offset,
    ) -> Result<Offset, StoreError> {
        if hole.after.is_none() && batch.segment == reached {
            self.start_segment(reached);
        }
        self.push(match batch.is_mended {
            true => {
                Part::Bytes(with_front(&read(&source.layout.location, batch.segment, &batch.bytes)?, &batch.header))
            }
            false => Part::Backup(batch.segment, batch.bytes.clone()),
        });
        self.outcomes.batch(&batch.header, batch.outcome);
        self.note(hole.segment, hole.bytes.start, reached..batch.header.next_offset(), RepairKind::FromBackup);
        Ok(batch.header.next_offset())
    }

    fn lose(&mut self, hole: &Hole, offsets: Range<Offset>, why: Option<&'static str>) -> Result<(), StoreError> {
        self.note(hole.segment, hole.bytes.start, offsets.clone(), RepairKind::Lost(why));
        let data = self.lone_data_batch(hole)?.filter(|_| offsets == hole.offsets);
        if let Some((header, bytes)) = data.as_ref().filter(|(header, _)| self.outcomes.is_next(header)) {
            self.outcomes.emptied(header);
            self.push(Part::Bytes(header_only(bytes, header)));
            return Ok(());
        }
        self.note_unnamed(offsets.clone());
        // Offsets that had no marker are no place for one either.
        self.outcomes.lose(if data.is_some() { offsets.end..offsets.end } else { offsets.clone() });
        let mut start = offsets.start;
        while start < offsets.end {
            // A missing segment is replaced by a new one, so that the one before it need not be rewritten.
            let is_untouched =
                self.plan.edits.0.last().is_some_and(|edit| edit.bytes.is_empty() && edit.with.is_empty());
            let segment = self.plan.edits.0.last().map_or(start, |edit| edit.segment);
            let is_full = offsets.end - segment > SEGMENT_OFFSETS;
            if hole.after.is_none() && (is_untouched || is_full) {
                self.start_segment(start);
            }
            let end = offsets.end.min(start.saturating_add(SEGMENT_OFFSETS));
            self.push(Part::Bytes(Vec::new()));
            let edits = &self.plan.edits.0;
            let edit = edits.len().saturating_sub(1);
            let part = edits.last().map_or(0, |edit| edit.with.len().saturating_sub(1));
            self.losses.push(Loss { edit, part, offsets: start..end, hole: hole.clone() });
            start = end;
        }
        Ok(())
    }

    /// Returns the header of the hole's bytes if they are one batch that cannot be a marker. Its length and its offsets
    /// then both match the hole, though its other fields may be wrong.
    fn lone_data_batch(&self, hole: &Hole) -> Result<Option<(BatchHeader, Vec<u8>)>, StoreError> {
        let layout = &self.files.layout;
        let size = hole.bytes.end - hole.bytes.start;
        let head = hole.bytes.start..hole.bytes.end.min(hole.bytes.start.saturating_add(as_u64(HEADER_BYTES)));
        let bytes = if head.is_empty() { Vec::new() } else { read(&layout.location, hole.segment, &head)? };
        let fits = |header: &BatchHeader| {
            let is_marker_sized = header.last_offset_delta == 0 && (as_u64(MARKER_BYTES)..96).contains(&size);
            header.size().map(as_u64) == Some(size)
                && (header.base_offset..header.next_offset()) == hole.offsets
                && header.magic == 2
                && layout.fits(hole, header.leader_epoch)
                && !header.is_control()
                && !is_marker_sized
        };
        Ok(BatchHeader::read(&bytes).filter(fits).map(|header| (header, bytes)))
    }

    /// Makes further parts go to the segment at `base`.
    fn start_segment(&mut self, base: Offset) {
        let edits = &mut self.plan.edits.0;
        if edits.last().is_some_and(|edit| edit.segment != base) {
            edits.pop_if(|edit| edit.bytes.is_empty() && edit.with.is_empty());
            edits.push(Edit { segment: base, bytes: 0..0, with: Vec::new(), needs: LossPolicy::Refuse });
        }
    }

    fn push(&mut self, part: Part) {
        let Some(edit) = self.plan.edits.0.last_mut() else { return };
        match (edit.with.last_mut(), part) {
            (Some(Part::Backup(segment, bytes)), Part::Backup(next, more))
                if (*segment, bytes.end) == (next, more.start) =>
            {
                bytes.end = more.end;
            }
            (_, part) => edit.with.push(part),
        }
    }

    fn finish(self) -> LogRepairPlan {
        let Self { files, state, outcomes, losses, mut plan, .. } = self;
        let resolved = outcomes.finish();
        let synced = state.facts.point.map_or(0, |point| point.synced_offset);
        for loss in &losses {
            let part = plan.edits.0.get_mut(loss.edit).and_then(|edit| edit.with.get_mut(loss.part));
            if let Some(part) = part {
                *part = Part::Bytes(loss.encode(files, &resolved.markers, synced));
            }
        }
        plan.markers = resolved.markers.iter().map(|(at, (producer, outcome))| (*at, producer.id, *outcome)).collect();
        plan.incomplete = resolved.incomplete;
        plan.unknown = resolved.unknown;
        // An outcome that is still unknown can make another marker needless.
        plan.obstacle = resolved.unplaced.first().filter(|_| plan.unknown.is_empty()).map(|id| {
            format!(
                "its files disagree on the transactions of producer id {id}: the lost offsets have no room for a marker"
            )
        });
        plan
    }
}

impl Loss {
    /// Returns the markers with gaps between them. A batch must end at `synced`, the offset of the recovery point.
    fn encode(&self, files: &Files, markers: &SortedMap<Offset, (Producer, Outcome)>, synced: Offset) -> Vec<u8> {
        let Self { offsets, hole, .. } = self;
        let wall_ms = hole.before.or(hole.after).map_or(-1, |header| header.max_timestamp);
        let mut bytes = Vec::new();
        let mut start = offsets.start;
        let mut epoch = 0;
        while start < offsets.end {
            epoch = files.layout.epoch_in(hole, start).max(epoch);
            match markers.range(start..offsets.end).next() {
                Some((at, (producer, outcome))) if *at == start => {
                    let marker = TxnMarker { producer: *producer, outcome: *outcome, coordinator_epoch: epoch };
                    bytes.extend(marker::write(&marker, start, epoch, wall_ms, false));
                    start = start.saturating_add(1);
                }
                next => {
                    let end = next.map_or(offsets.end, |(at, _)| *at);
                    let end = if (start.saturating_add(1)..end).contains(&synced) { synced } else { end };
                    bytes.extend(gap(&(start..end), epoch, wall_ms));
                    start = end;
                }
            }
        }
        bytes
    }
}
