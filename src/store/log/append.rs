//! The write path of a log: append batches atomically, hand out a [`SyncJob`] for them, and record that they are
//! durable.

use std::io::IoSlice;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use smallvec::SmallVec;

use oncelog_engine::batch::{BatchHeader, BatchPieces};
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::log::scan::{ExpectedBatch, check_header};
use oncelog_engine::log::{OffsetEntry, SegmentSettings, SegmentStats, TimeEntry};
use oncelog_engine::partition::AbortedTxn;
use oncelog_engine::{Offset, batch};

use crate::StoreError;
use crate::disk::{FlushRoute, FlushedAppends};
use crate::log::segment::{Handle, LogDir, Segment, path_text};
use crate::log::window::as_u64;
use crate::log::{FileState, Log, LogPosition, ReadMode};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendResult {
    /// The offset after the last batch.
    pub next_offset: Offset,
    pub bytes: u64,
    /// Whether a new segment was started.
    pub rolled: bool,
}

/// The flush of everything written since the previous job. Any thread can run it.
#[derive(Clone)]
pub struct SyncJob {
    segment: Arc<Segment>,
    dir: Option<LogDir>,
    end: LogPosition,
}

/// Batches that go into one segment with one write.
struct SegmentWrite {
    /// The base offset of the new segment, or `None` if the batches continue the current one.
    starts: Option<Offset>,
    batches: Range<usize>,
    position: u64,
    stats: SegmentStats,
    offsets: SmallVec<[OffsetEntry; 4]>,
    times: SmallVec<[TimeEntry; 4]>,
}

struct AppendPlan {
    /// The writes before each roll.
    earlier: Vec<SegmentWrite>,
    last: SegmentWrite,
    /// The leader epochs that begin, each with its first offset.
    epochs: Vec<(i32, Offset)>,
    next_offset: Offset,
}

impl Log {
    /// Appends `batches`, whose offsets and leader epoch are already set, with one write per segment. They are durable
    /// once a later [`SyncJob`] is done. A roll flushes the old segment first, so the existence of a segment proves
    /// that all earlier ones are complete.
    ///
    /// # Errors
    /// A failed append is rolled back, and the error is `Broken` if that fails too. It is `Damaged` if the batches do
    /// not continue the log.
    pub fn append<B: BatchPieces>(&mut self, batches: &[B], now_ms: i64) -> Result<AppendResult, StoreError> {
        let stats = self.stats(now_ms)?;
        let earlier = Vec::new();
        let last = SegmentWrite::at(stats, None, 0);
        let epochs = Vec::new();
        let mut plan = AppendPlan { earlier, last, epochs, next_offset: self.next_offset };
        self.plan(&mut plan, batches, now_ms)?;
        self.shared.written_end.store(plan.next_offset, Ordering::Release);
        let mut created = Vec::new();
        for run in plan.earlier.iter().chain([&plan.last]) {
            if let Err(error) = self.write_run(run, batches, &mut created) {
                self.shared.written_end.store(self.next_offset, Ordering::Release);
                self.undo(&created, stats.bytes)?;
                return Err(error);
            }
        }
        Ok(self.commit(&plan, created))
    }

    /// Whether `bytes` that end with this batch can be appended without opening, reading, creating or flushing a file.
    pub fn can_append_inline(&self, last: Option<&BatchHeader>, bytes: u64, now_ms: i64) -> bool {
        self.stats.is_some() && self.active.is_open() && !self.would_roll(last, bytes, now_ms)
    }

    /// Whether `bytes` that end with this batch are known to start a new segment.
    pub fn would_roll(&self, last: Option<&BatchHeader>, bytes: u64, now_ms: i64) -> bool {
        self.stats.is_some_and(|stats| match last {
            _ if self.is_overdue(&stats) => true,
            Some(last) => {
                stats.must_roll(&BatchHeader { base_offset: self.next_offset, ..*last }, bytes, &self.settings, now_ms)
            }
            None => stats.bytes.saturating_add(bytes) > u64::from(self.settings.segment_bytes),
        })
    }

    /// Makes the next append start a new segment.
    pub fn roll_at_next_append(&mut self) {
        self.overdue = Some(self.active.base);
    }

    fn is_overdue(&self, stats: &SegmentStats) -> bool {
        self.overdue == Some(stats.base) && stats.bytes > 0
    }

    /// Adds an aborted transaction to the index of the segment that holds its marker (T-505). Readers see it at once.
    /// Call this in marker order, and before a last stable offset beyond the marker is published.
    pub fn record_aborted(&mut self, aborted: AbortedTxn) {
        let segments = self.shared.segments();
        let holder = segments.iter().rev().find(|segment| segment.base <= aborted.last_offset);
        if let Some(segment) = holder.or(segments.first()) {
            segment.aborted.push(aborted);
            self.aborted_counts = FileState::Changed;
        }
    }

    /// Returns a job for the bytes that no earlier job covers. It never includes older segments, because a roll
    /// flushes them.
    pub fn take_unsynced(&mut self) -> Option<SyncJob> {
        let taken = self.syncing.back().map_or(self.synced.offset, |position| position.offset);
        if taken == self.next_offset && self.dir == FileState::Durable {
            return None;
        }
        self.syncing.push_back(self.end_position());
        let dir = match self.dir {
            FileState::Changed => Some(self.shared.location.clone()),
            FileState::Durable => None,
        };
        self.dir = FileState::Durable;
        Some(SyncJob { segment: Arc::clone(&self.active), dir, end: self.end_position() })
    }

    /// Flushes the active segment, parts of which may be durable only in the journal. A cluster's journal needs no such
    /// help, and the flush would send it bytes that are on their way to the bucket.
    pub fn sync_active(&self) -> Result<(), StoreError> {
        if self.active.disk().is_replicated() { Ok(()) } else { self.active.sync_if_open() }
    }

    /// Closes the log's files until their next use. The flush comes first, because sync jobs and the journal take
    /// a closed segment for durable. A cluster's logs have no files of their own.
    pub fn close_file(&self) -> Result<(), StoreError> {
        if !self.active.disk().is_replicated() {
            self.active.sync_if_open()?;
            self.shared.segments().iter().for_each(|segment| segment.close_file());
        }
        Ok(())
    }

    /// Records that all jobs up to `end` are durable, in their segment or in the journal.
    pub fn record_synced(&mut self, end: Offset) {
        while let Some(position) = self.syncing.pop_front_if(|position| position.offset <= end) {
            self.synced = position;
        }
    }

    pub(super) fn end_position(&self) -> LogPosition {
        LogPosition { base: self.active.base, pos: self.active.bytes(), offset: self.next_offset }
    }

    fn plan<B: BatchPieces>(&self, plan: &mut AppendPlan, batches: &[B], now_ms: i64) -> Result<(), StoreError> {
        let mut epoch = self.leader_epoch();
        let mut expected = ExpectedBatch { next_offset: self.next_offset, leader_epoch: epoch.unwrap_or(0) };
        let AppendPlan { earlier, last: run, epochs, next_offset } = plan;
        for (at, batch) in batches.iter().enumerate() {
            let [head, rest] = batch.pieces();
            let length = head.len().saturating_add(rest.len());
            let header = BatchHeader::read(head).ok_or_else(|| self.invalid_append("not a batch"))?;
            let size = check_header(&header, as_u64(length), expected)
                .map_err(|flaw| self.invalid_append(&format!("batch for {}: {flaw:?}", expected.next_offset)))?;
            if size != length {
                return Err(self.invalid_append("more than one batch in a buffer"));
            }
            if self.is_overdue(&run.stats) || run.stats.must_roll(&header, as_u64(size), &self.settings, now_ms) {
                let next =
                    SegmentWrite::at(SegmentStats::empty(header.base_offset, now_ms), Some(header.base_offset), at);
                earlier.push(std::mem::replace(run, next));
            }
            run.add(&header, size, &self.settings);
            expected = ExpectedBatch::after(&header);
            if epoch.replace(header.leader_epoch) != epoch {
                epochs.push((header.leader_epoch, header.base_offset));
            }
        }
        *next_offset = expected.next_offset;
        Ok(())
    }

    fn write_run<B: BatchPieces>(
        &self,
        run: &SegmentWrite,
        batches: &[B],
        created: &mut Vec<Arc<Segment>>,
    ) -> Result<(), StoreError> {
        if let Some(base) = run.starts {
            created.last().unwrap_or(&self.active).sync()?;
            // The old segment's directory entry must be durable too, because a gap between segments counts as damage.
            self.shared.location.sync_dir()?;
            created.push(Arc::new(Segment::create(&self.shared.location, base)?));
        }
        let segment = created.last().unwrap_or(&self.active);
        let pieces = batches.get(run.batches.clone()).unwrap_or_default();
        let mut slices = SmallVec::<[IoSlice<'_>; 12]>::new();
        for [head, rest] in pieces.iter().map(BatchPieces::pieces) {
            slices.push(IoSlice::new(head));
            slices.push(IoSlice::new(rest));
        }
        segment
            .file()?
            .write_at(&slices, run.position)
            .map_err(|error| StoreError::from_write(&path_text(&segment.path()), &error))
    }

    /// Rolls back a failed append. New segments are removed durably before the old one is truncated. Otherwise a crash
    /// could bring one back, and the gap before it would count as damage.
    fn undo(&self, created: &[Arc<Segment>], bytes: u64) -> Result<(), StoreError> {
        for segment in created.iter().rev() {
            segment.remove().map_err(|error| StoreError::Broken(format!("rolling back an append: {error}")))?;
        }
        if !created.is_empty() {
            self.shared.location.sync_dir()?;
        }
        let path = path_text(&self.active.path());
        self.active
            .file()?
            .truncate(bytes)
            .map_err(|error| StoreError::Broken(format!("rolling back an append: {path}: {error}")))
    }

    /// Updates the state in memory after all writes have succeeded.
    fn commit(&mut self, plan: &AppendPlan, created: Vec<Arc<Segment>>) -> AppendResult {
        // Readers compare a batch with the epochs, so those come first.
        for &(epoch, offset) in &plan.epochs {
            if self.shared.epochs.write().record(epoch, offset) {
                self.epochs_file = FileState::Changed;
            }
        }
        let rolled = !created.is_empty();
        if rolled {
            let list: Vec<_> = self.shared.segments().iter().cloned().chain(created.iter().cloned()).collect();
            self.dir = FileState::Changed;
            *self.shared.segments.write() = Arc::new(list);
        }
        let mut created = created.into_iter();
        let mut written = 0_u64;
        for run in plan.earlier.iter().chain([&plan.last]) {
            if run.starts.is_some() {
                self.close_time_index();
                self.active.close_file();
                self.active = created.next().unwrap_or_else(|| Arc::clone(&self.active));
            }
            written = written.saturating_add(run.stats.bytes.saturating_sub(run.position));
            self.grow(run);
        }
        self.next_offset = plan.next_offset;
        self.unverified_bytes = self.unverified_bytes.saturating_add(written);
        AppendResult { next_offset: self.next_offset, bytes: written, rolled }
    }

    fn grow(&mut self, run: &SegmentWrite) {
        run.offsets.iter().for_each(|entry| self.active.offsets.push(*entry));
        run.times.iter().for_each(|entry| self.active.times.push(*entry));
        self.active.set_largest(run.stats.largest);
        self.active.checked.add_written(run.position..run.stats.bytes);
        self.active.set_bytes(run.stats.bytes);
        self.stats = Some(run.stats);
    }

    /// Adds the closing entry to the active segment's time index. This must precede a roll and the recovery point of a
    /// clean shutdown, because the largest timestamp is then read from the index alone. Appends may continue.
    pub fn close_time_index(&mut self) {
        let Some(stats) = self.stats else { return };
        let closing = stats.closing_entry();
        if let Some(entry) = closing {
            self.active.times.push(entry);
        }
        self.stats = Some(stats.with_time(closing));
    }

    /// Returns the active segment's size and index state. After a clean shutdown, the first call reads it from the
    /// files.
    fn stats(&mut self, now_ms: i64) -> Result<SegmentStats, StoreError> {
        if let Some(stats) = self.stats {
            return Ok(stats);
        }
        let segment = &self.active;
        let mut stats = SegmentStats::empty(segment.base, now_ms);
        stats.bytes = segment.bytes();
        if stats.bytes > 0 {
            let mut window = segment.window(stats.bytes, batch::HEADER_BYTES)?;
            if let super::window::Walked::Batch(header, _) = window.walk(0)? {
                stats.first_timestamp = Some(header.max_timestamp).filter(|timestamp| *timestamp >= 0);
            }
            stats.largest = segment.largest()?;
            stats.offset_entries = segment.offsets.last(segment.disk())?.0;
            let (entries, last) = segment.times.last(segment.disk())?;
            stats.time_entries = entries;
            stats.last_time = last.map(|entry| entry.timestamp);
        }
        self.stats = Some(stats);
        Ok(stats)
    }

    fn invalid_append(&self, why: &str) -> StoreError {
        StoreError::damaged(format!("{}: cannot append: {why}", path_text(&self.active.path())))
    }
}

impl SyncJob {
    /// Flushes the segment, and the directory if needed. A flush of the whole file system can replace this call. A
    /// failure is `Broken` and must never be retried.
    pub fn run(&self) -> Result<(), StoreError> {
        self.segment.sync_if_open()?;
        self.dir.as_ref().filter(|_| !is_in(Bug::HalfReusedBeforeNames)).map_or(Ok(()), LogDir::sync_dir)
    }

    /// In cluster mode, sends the job's bytes without waiting. If it returns false, the job must be [run](Self::run), which
    /// also reports any error.
    pub fn send(&self) -> bool {
        let Ok(Handle::File(file)) = self.segment.handle(ReadMode::NoWait) else { return false };
        file.send(self.end.pos).is_ok_and(|is_sent| is_sent)
    }

    /// Says whether the job must be [run](Self::run), without waiting.
    pub fn route(&self, appends: FlushedAppends) -> FlushRoute {
        let Ok(Handle::File(file)) = self.segment.handle(ReadMode::NoWait) else { return FlushRoute::Sync };
        file.flush_route(self.end.pos, appends)
    }

    /// The offset below which the log is durable when this job is done.
    pub fn end(&self) -> Offset {
        self.end.offset
    }

    /// The job's end as a position in the files.
    pub fn position(&self) -> LogPosition {
        self.end
    }

    /// Whether the directory must be flushed too.
    pub fn has_new_segment(&self) -> bool {
        self.dir.is_some()
    }

    /// Combines this job with the next one of the same log. If their segments differ, the roll has flushed the older
    /// one.
    pub fn merge(self, later: Self) -> Self {
        Self { dir: later.dir.or(self.dir), ..later }
    }
}

impl SegmentWrite {
    fn at(stats: SegmentStats, starts: Option<Offset>, first: usize) -> Self {
        let offsets = SmallVec::new();
        let times = SmallVec::new();
        Self { starts, batches: first..first, position: stats.bytes, stats, offsets, times }
    }

    fn add(&mut self, header: &BatchHeader, size: usize, settings: &SegmentSettings) {
        let (stats, offset, time) = self.stats.with(header, as_u64(size), settings.index_interval_bytes);
        self.stats = stats;
        if let Some(entry) = offset {
            self.offsets.push(entry);
        }
        if let Some(entry) = time {
            self.times.push(entry);
        }
        self.batches.end += 1;
    }
}
