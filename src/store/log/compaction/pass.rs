//! One pass over a log, in steps that are short enough to stop or to pause between any two.

use std::sync::Arc;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::thin::each_record;
use oncelog_engine::compaction::{
    BatchFate, CompactedBatchFacts, CompactionConfig, CompactionFilter, CompactionKeyMap, CompactionProgress,
    CompactionRules, FilterError, LastWrite, SupersededRecords,
};
use oncelog_engine::log::segments::relative;
use oncelog_engine::{Offset, SortedMap};

use super::output::Output;
use super::overflow::Overflow;
use super::runs::Runs;
use super::source::{AbortedLookup, Batches};
use super::swap::{CompactionChange, Replacement};
use crate::StoreError;
use crate::disk::File;
use crate::log::LogReader;
use crate::log::segment::Segment;
use crate::log::window::as_u64;

/// At most this many segments become one in a pass. That bounds the open files, and the owner's work in a swap.
const MAX_MERGED: usize = 32;

/// The resources of a pass.
#[derive(Debug, Clone, Copy)]
pub struct PassLimits {
    /// The memory for keys.
    pub map_bytes: usize,
    /// A random number for the hash of keys.
    pub seed: u64,
    /// A step ends once it has read this much.
    pub step_bytes: u64,
    /// The free disk space below which records are refused.
    pub low_free_bytes: u64,
}

#[derive(Debug)]
pub enum CompactionStep {
    /// The step has read this many bytes.
    Read(u64),
    /// The owner must apply this change before the next step. If it does not, the pass must be dropped, because it
    /// removes tombstones and markers only after the records that they refer to.
    Change(Box<CompactionChange>),
    Done,
}

pub struct CompactionPass {
    reader: LogReader,
    settings: CompactionConfig,
    limits: PassLimits,
    /// The log's segments when the pass began.
    segments: Arc<Vec<Arc<Segment>>>,
    before: CompactionProgress,
    /// The segment boundary below which the pass may work.
    end: Offset,
    /// The end of the last segment that is known to have gaps.
    gaps_end: Offset,
    rules: CompactionRules,
    /// The offset at which the map was full, once it has been.
    full_at: Option<Offset>,
    has_mapped_again: bool,
    /// See [`Overflow::firsts`].
    firsts: SortedMap<Offset, i64>,
    aborted: AbortedLookup,
    filter: CompactionFilter,
    phase: Phase,
    /// The position in `segments` of the segment that is being read, or that is next.
    at: usize,
    batches: Option<Batches>,
    /// The files of the last replaced segments. Closing a deleted file frees its blocks, which the owner must not wait for.
    replaced: Vec<Arc<dyn File>>,
}

enum Phase {
    Mapping,
    /// The map was full, so the log is read from its start.
    Numbering(Box<Overflow>),
    Merging(Box<Overflow>),
    /// Holds the merge that is being read, if one is begun.
    Sifting(Option<Box<Merge>>),
    /// Holds a change for the next step, and the phase after it.
    Changing(Box<CompactionChange>, Box<Phase>),
    Done,
}

/// Consecutive segments that become one.
struct Merge {
    first: usize,
    /// The filter as it was before the merge.
    filter: CompactionFilter,
    /// Most segments of a compacted log do not change. So nothing is written until a change shows, and the merge is then
    /// read again from its start.
    output: Option<Output>,
    files: Vec<Arc<dyn File>>,
}

impl CompactionPass {
    /// Begins a pass up to the segment boundary `end`. Below it, all transactions must be complete, their markers and a
    /// recovery point must be durable, and `producers` must be current. `stable` is the last stable offset.
    pub fn new(
        reader: LogReader,
        settings: CompactionConfig,
        end: Offset,
        stable: Offset,
        producers: SortedMap<i64, LastWrite>,
        limits: PassLimits,
        now_ms: i64,
    ) -> Self {
        let segments = reader.shared.segments();
        let before = *reader.shared.progress.lock();
        let rules = CompactionRules {
            map: CompactionKeyMap::new(limits.map_bytes, limits.seed),
            superseded: SupersededRecords::default(),
            map_end: end,
            clean_end: before.clean_end,
            stable,
            producers,
            now_ms,
            delete_retention_ms: settings.delete_retention_ms,
            follow_up_ms: settings.follow_up_ms,
        };
        Self {
            at: first_dirty(&segments, &before),
            rules,
            full_at: None,
            has_mapped_again: false,
            firsts: SortedMap::new(),
            reader,
            settings,
            limits,
            segments,
            before,
            gaps_end: before.gaps_end,
            end,
            aborted: AbortedLookup::default(),
            filter: CompactionFilter::default(),
            phase: Phase::Mapping,
            batches: None,
            replaced: Vec::new(),
        }
    }

    /// Does the next piece of work. It only reads the log's own files, so an error of any kind leaves them intact. The
    /// pass must be dropped after one.
    pub fn step(&mut self) -> Result<CompactionStep, StoreError> {
        if !self.reader.shared.location.disk.can_replace_open_files() {
            let why = "data_dir is on SMB, which cannot replace a segment safely: move it to a local disk or NFS";
            return Err(StoreError::Busy(why.to_owned()));
        }
        if !matches!(self.phase, Phase::Changing(..)) {
            self.replaced.clear();
        }
        let mut read = 0_u64;
        while read < self.limits.step_bytes {
            let step = match std::mem::replace(&mut self.phase, Phase::Done) {
                Phase::Mapping => self.map_batch().or_else(|error| self.without_runs(error))?,
                Phase::Numbering(overflow) => self.number_batch(overflow).or_else(|error| self.without_runs(error))?,
                Phase::Merging(overflow) => self.merge(overflow)?,
                Phase::Sifting(Some(merge)) => self.sift_batch(merge)?,
                Phase::Sifting(None) => self.begin_merge(),
                Phase::Changing(change, next) => {
                    self.phase = *next;
                    return Ok(CompactionStep::Change(change));
                }
                Phase::Done => CompactionStep::Done,
            };
            match step {
                CompactionStep::Read(bytes) => read = read.saturating_add(bytes),
                CompactionStep::Change(change) => {
                    let next = std::mem::replace(&mut self.phase, Phase::Done);
                    self.phase = Phase::Changing(change, Box::new(next));
                    break;
                }
                CompactionStep::Done => return Ok(CompactionStep::Done),
            }
        }
        Ok(CompactionStep::Read(read))
    }

    /// Whether retention has removed a segment that the pass has yet to finish. An error then does not mean damage.
    pub fn is_overtaken(&self) -> bool {
        self.segments.get(self.at).is_some_and(|segment| segment.base < self.reader.first_base())
    }

    /// Returns the segment at position `at` and its end, if it is below `limit` and the end of the pass.
    fn segment(&self, at: usize, limit: Offset) -> Option<(&Arc<Segment>, Offset)> {
        let segment = self.segments.get(at)?;
        let next = self.segments.get(at.saturating_add(1))?;
        (segment.base < limit && next.base <= self.end).then_some((segment, next.base))
    }

    /// Takes the reader of the current segment, and opens it if necessary.
    fn take_batches(&mut self) -> Result<Option<Batches>, StoreError> {
        if let Some(batches) = self.batches.take() {
            return Ok(Some(batches));
        }
        self.segment(self.at, self.end).map(|(segment, end)| Batches::new(&self.reader, segment, end)).transpose()
    }

    fn put_back(&mut self, batches: Batches) {
        if batches.has_gaps {
            self.gaps_end = self.gaps_end.max(batches.end);
        }
        if batches.is_done() {
            self.at = self.at.saturating_add(1);
        } else {
            self.batches = Some(batches);
        }
    }

    fn map_batch(&mut self) -> Result<CompactionStep, StoreError> {
        let Some(mut batches) = self.take_batches()? else { return Ok(self.end_mapping(self.end)) };
        let header = batches.advance()?;
        let dirty_from = self.before.clean_end;
        let mut full_at = None;
        if header.last_offset() >= dirty_from && !header.is_control() && !self.aborted.holds(&self.reader, &header)? {
            let map = &mut self.rules.map;
            let mapped = each_record(batches.bytes()?, &header, |record| {
                let is_wanted = full_at.is_none() && record.offset >= dirty_from;
                if is_wanted && record.key.is_some_and(|key| !map.insert(&key, record.offset)) {
                    full_at = Some(record.offset);
                }
            });
            mapped.map_err(|error| {
                batches.chain.segment.damaged(batches.pos, &FilterError::Records(error).to_string())
            })?;
        }
        match full_at {
            Some(offset) if self.full_at.replace(offset).is_some() => return Ok(self.end_mapping(offset)),
            Some(_) => return self.begin_numbering(&batches),
            None => {}
        }
        self.put_back(batches);
        self.phase = Phase::Mapping;
        Ok(read_of(&header))
    }

    fn begin_numbering(&mut self, Batches { chain, .. }: &Batches) -> Result<CompactionStep, StoreError> {
        self.rules.map = CompactionKeyMap::new(0, self.limits.seed);
        let runs = Runs::create(&chain.segment.location, chain.segment.base, self.limits.low_free_bytes)?;
        self.at = self.first_segment();
        self.phase = Phase::Numbering(Box::new(Overflow::new(runs, &self.limits)));
        Ok(CompactionStep::Read(0))
    }

    fn number_batch(&mut self, mut overflow: Box<Overflow>) -> Result<CompactionStep, StoreError> {
        let Some(mut batches) = self.take_batches()? else { return self.end_numbering(overflow, self.end) };
        let header = batches.advance()?;
        let counts = !header.is_control() && !self.aborted.holds(&self.reader, &header)?;
        if !overflow.add(&mut batches, &header, counts)? {
            return self.end_numbering(overflow, header.base_offset);
        }
        self.put_back(batches);
        self.phase = Phase::Numbering(overflow);
        Ok(read_of(&header))
    }

    fn end_numbering(&mut self, mut overflow: Box<Overflow>, reached: Offset) -> Result<CompactionStep, StoreError> {
        if Some(reached) <= self.full_at {
            return Ok(self.map_again());
        }
        overflow.close()?;
        self.rules.map_end = reached;
        self.phase = Phase::Merging(overflow);
        Ok(CompactionStep::Read(0))
    }

    /// On a full disk, a pass that covers fewer keys may still free some space.
    fn without_runs(&mut self, error: StoreError) -> Result<CompactionStep, StoreError> {
        if matches!(error, StoreError::Full(_)) && self.full_at.is_some() && !self.has_mapped_again {
            Ok(self.map_again())
        } else {
            Err(error)
        }
    }

    /// Goes back to the map, and this time as far as that reaches. The next pass continues from there.
    fn map_again(&mut self) -> CompactionStep {
        self.rules.map = CompactionKeyMap::new(self.limits.map_bytes, self.limits.seed);
        self.at = first_dirty(&self.segments, &self.before);
        self.phase = Phase::Mapping;
        self.has_mapped_again = true;
        CompactionStep::Read(0)
    }

    fn merge(&mut self, mut overflow: Box<Overflow>) -> Result<CompactionStep, StoreError> {
        if let Some(bytes) = overflow.merge()? {
            self.phase = Phase::Merging(overflow);
            return Ok(CompactionStep::Read(bytes));
        }
        self.rules.superseded = overflow.superseded;
        self.firsts = overflow.firsts;
        Ok(self.end_mapping(self.rules.map_end))
    }

    fn end_mapping(&mut self, map_end: Offset) -> CompactionStep {
        self.at = self.first_segment();
        self.rules.map_end = map_end;
        self.phase = Phase::Sifting(None);
        CompactionStep::Read(0)
    }

    /// Retention may have deleted the oldest segments meanwhile, and could do so during every attempt.
    fn first_segment(&self) -> usize {
        let first_base = self.reader.first_base();
        self.segments.partition_point(|segment| segment.base < first_base)
    }

    /// Begins the next merge, or returns the pass's last change if there is none.
    fn begin_merge(&mut self) -> CompactionStep {
        if self.segment(self.at, self.rules.map_end).is_some() {
            let merge = Merge { first: self.at, filter: self.filter.clone(), output: None, files: Vec::new() };
            self.phase = Phase::Sifting(Some(Box::new(merge)));
            return CompactionStep::Read(0);
        }
        let clean_end = self.rules.map_end.max(self.before.clean_end);
        let goal_end = self.end.saturating_add(self.filter.keeps_last.into());
        let progress =
            CompactionProgress { clean_end, goal_end, horizon_ms: self.filter.horizon_ms, ..self.progress() };
        CompactionStep::Change(Box::new(CompactionChange::new(&self.reader, progress, None)))
    }

    /// Returns the progress to store while the pass is under way. Its goal makes an interrupted pass start again.
    fn progress(&self) -> CompactionProgress {
        CompactionProgress { goal_end: self.end.max(self.before.goal_end), gaps_end: self.gaps_end, ..self.before }
    }

    fn sift_batch(&mut self, mut merge: Box<Merge>) -> Result<CompactionStep, StoreError> {
        let Some(mut batches) = self.take_batches()? else { return Ok(CompactionStep::Done) };
        let header = batches.advance()?;
        let merges = batches.is_done() && self.merges_next(&merge, &batches, &header)?;
        let is_aborted = self.aborted.holds(&self.reader, &header)?;
        let first_record =
            self.firsts.get(&batches.chain.segment.base).map(|first| first.saturating_add(batches.records.start));
        let place = CompactedBatchFacts { is_aborted, ends_segment: batches.is_done() && !merges, first_record };
        let fate = self.filter.apply(batches.bytes()?, &header, place, &self.rules);
        let fate = fate.map_err(|error| batches.chain.segment.damaged(batches.pos, &error.to_string()))?;
        // A rewritten segment has no transaction index, because no aborted record is left below its end (T-554).
        let has_index_entry = is_aborted && header.is_control();
        match (&mut merge.output, fate) {
            (None, BatchFate::Kept) if !merges && !has_index_entry => {}
            (None, _) => {
                let location = &batches.chain.segment.location;
                let base = batches.chain.segment.base;
                merge.output = Some(Output::create(location, base, self.limits.low_free_bytes)?);
                self.filter = merge.filter.clone();
                self.phase = Phase::Sifting(Some(merge));
                return Ok(read_of(&header));
            }
            (Some(output), BatchFate::Kept) => output.append(batches.bytes()?)?,
            (Some(output), BatchFate::Rewritten(bytes)) => output.append(&bytes)?,
            (Some(_), BatchFate::Dropped) => {}
        }
        if batches.is_done() {
            merge.files.push(Arc::clone(&batches.chain.file));
        }
        let end = batches.end;
        self.put_back(batches);
        if place.ends_segment {
            return Ok(self.end_merge(*merge, end)?.unwrap_or(read_of(&header)));
        }
        self.phase = Phase::Sifting(Some(merge));
        Ok(read_of(&header))
    }

    /// Whether the next segment joins the merge. `last` is the last batch of the current one.
    fn merges_next(&self, merge: &Merge, batches: &Batches, last: &BatchHeader) -> Result<bool, StoreError> {
        let next = self.segment(self.at.saturating_add(1), self.rules.map_end);
        let (Some(first), Some((next, end))) = (self.segments.get(merge.first), next) else { return Ok(false) };
        let so_far = merge.output.as_ref().map_or(batches.pos, Output::bytes);
        let bytes = so_far.saturating_add(last.size().map_or(0, as_u64)).saturating_add(next.bytes());
        if bytes > self.settings.segment_bytes
            || merge.files.len().saturating_add(2) > MAX_MERGED
            || relative(end, first.base).is_none()
        {
            return Ok(false);
        }
        let (Some(span_ms), now_ms) = (self.settings.merge_span_ms, self.rules.now_ms) else { return Ok(true) };
        Ok(next.written_ms(now_ms)?.saturating_sub(first.first_ms(now_ms)?) <= span_ms)
    }

    fn end_merge(&mut self, merge: Merge, end: Offset) -> Result<Option<CompactionStep>, StoreError> {
        self.phase = Phase::Sifting(None);
        let Some(output) = merge.output else { return Ok(None) };
        let old = self.segments.get(merge.first..self.at).unwrap_or_default().to_vec();
        let replacement = Replacement { old, end, stats: output.finish()? };
        self.replaced = merge.files;
        self.gaps_end = self.gaps_end.max(end);
        Ok(Some(CompactionStep::Change(Box::new(CompactionChange::new(
            &self.reader,
            self.progress(),
            Some(replacement),
        )))))
    }
}

fn first_dirty(segments: &[Arc<Segment>], progress: &CompactionProgress) -> usize {
    segments.partition_point(|segment| segment.base <= progress.clean_end).saturating_sub(1)
}

fn read_of(header: &BatchHeader) -> CompactionStep {
    CompactionStep::Read(header.size().map_or(0, as_u64))
}
