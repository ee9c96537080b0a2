//! The write path of a log: append batches atomically, hand out a [`SyncJob`] for them, and record that they are
//! durable.

use std::io::IoSlice;
use std::ops::Range;
use std::sync::Arc;

use crate::engine::batch::{Header, Pieces};
use crate::engine::log::scan::{Expected, check_header};
use crate::engine::log::{OffsetEntry, SegmentSettings, SegmentStats, TimeEntry};
use crate::engine::{Offset, batch};
use crate::store::StoreError;
use crate::store::log::segment::{Segment, path_text};
use crate::store::log::window::as_u64;
use crate::store::log::{FileState, Log};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Appended {
    /// The offset after the last batch.
    pub next_offset: Offset,
    pub bytes: u64,
    /// Whether a new segment was started, which is a good time for a checkpoint.
    pub rolled: bool,
}

/// Batches that go into one segment with one write.
struct SegmentWrite {
    /// The base offset of the new segment, or `None` if the batches continue the current one.
    starts: Option<Offset>,
    batches: Range<usize>,
    position: u64,
    growth: SegmentStats,
    offsets: Vec<OffsetEntry>,
    times: Vec<TimeEntry>,
}

struct AppendPlan {
    runs: Vec<SegmentWrite>,
    headers: Vec<Header>,
}

impl Log {
    /// Appends `batches`, whose offsets and leader epoch are already set, with one write per segment. They are durable
    /// once a later [`SyncJob`] is done. A roll flushes the old segment first, so the existence of a segment proves
    /// that all earlier ones are complete.
    ///
    /// # Errors
    /// A failed append is rolled back, and the error is `Broken` if that fails too. It is `Damaged` if the batches do
    /// not continue the log.
    pub fn append<B: Pieces>(&mut self, batches: &[B], now_ms: i64) -> Result<Appended, StoreError> {
        let growth = self.growth(now_ms)?;
        let plan = self.plan(growth, batches, now_ms)?;
        let mut fresh = Vec::new();
        for run in &plan.runs {
            if let Err(error) = self.write_run(run, batches, &mut fresh) {
                self.undo(&fresh, growth.bytes)?;
                return Err(error);
            }
        }
        Ok(self.commit(plan, fresh))
    }

    /// Whether `bytes` that end with this batch can be appended without reading, creating or flushing a file.
    #[must_use]
    pub fn can_append_inline(&self, last: Option<&Header>, bytes: u64, now_ms: i64) -> bool {
        self.growth.is_some_and(|growth| match last {
            Some(last) => {
                !growth.must_roll(&Header { base_offset: self.next_offset, ..*last }, bytes, &self.settings, now_ms)
            }
            None => growth.bytes.saturating_add(bytes) <= u64::from(self.settings.segment_bytes),
        })
    }

    fn plan<B: Pieces>(&self, growth: SegmentStats, batches: &[B], now_ms: i64) -> Result<AppendPlan, StoreError> {
        let epoch = self.leader_epoch().unwrap_or(0);
        let mut expected = Expected { next_offset: self.next_offset, leader_epoch: epoch };
        let mut plan = AppendPlan { runs: Vec::new(), headers: Vec::with_capacity(batches.len()) };
        let mut run = SegmentWrite::at(growth, None, 0);
        for (at, batch) in batches.iter().enumerate() {
            let [head, rest] = batch.pieces();
            let length = head.len().saturating_add(rest.len());
            let header = Header::read(head).ok_or_else(|| self.invalid_append("not a batch"))?;
            let size = check_header(&header, as_u64(length), expected)
                .map_err(|flaw| self.invalid_append(&format!("batch for {}: {flaw:?}", expected.next_offset)))?;
            if size != length {
                return Err(self.invalid_append("more than one batch in a piece"));
            }
            if run.growth.must_roll(&header, as_u64(size), &self.settings, now_ms) {
                plan.runs.push(run);
                run = SegmentWrite::at(SegmentStats::empty(header.base_offset, now_ms), Some(header.base_offset), at);
            }
            run.add(&header, size, &self.settings);
            expected = Expected::after(&header);
            plan.headers.push(header);
        }
        plan.runs.push(run);
        Ok(plan)
    }

    fn write_run<B: Pieces>(
        &self,
        run: &SegmentWrite,
        batches: &[B],
        fresh: &mut Vec<Arc<Segment>>,
    ) -> Result<(), StoreError> {
        if let Some(base) = run.starts {
            fresh.last().unwrap_or(&self.active).sync()?;
            // The old segment's directory entry must be durable too, because a gap between segments counts as damage.
            self.shared.place.sync_dir()?;
            fresh.push(Arc::new(Segment::create(&self.shared.place, base)?));
        }
        let segment = fresh.last().unwrap_or(&self.active);
        let pieces = batches.get(run.batches.clone()).unwrap_or_default();
        let slices: Vec<IoSlice<'_>> = pieces.iter().flat_map(Pieces::pieces).map(IoSlice::new).collect();
        segment
            .file()?
            .write_at(&slices, run.position)
            .map_err(|error| StoreError::from_write(&path_text(&segment.path()), &error))
    }

    /// Rolls back a failed append. New segments are removed durably before the old one is truncated. Otherwise a crash
    /// could bring one back, and the gap before it would count as damage.
    fn undo(&self, fresh: &[Arc<Segment>], bytes: u64) -> Result<(), StoreError> {
        for segment in fresh.iter().rev() {
            segment.remove().map_err(|error| StoreError::Broken(format!("taking back an append: {error}")))?;
        }
        if !fresh.is_empty() {
            self.shared.place.sync_dir()?;
        }
        let path = path_text(&self.active.path());
        self.active
            .file()?
            .truncate(bytes)
            .map_err(|error| StoreError::Broken(format!("taking back an append: {path}: {error}")))
    }

    /// Updates the state in memory after all writes have succeeded.
    fn commit(&mut self, plan: AppendPlan, fresh: Vec<Arc<Segment>>) -> Appended {
        let before = self.shared.segments();
        let rolled = !fresh.is_empty();
        if rolled {
            let list: Vec<_> = before.iter().cloned().chain(fresh.iter().cloned()).collect();
            self.dir = FileState::Changed;
            *self.shared.segments.write() = Arc::new(list);
        }
        let mut fresh = fresh.into_iter();
        let mut written = 0_u64;
        for run in plan.runs {
            if run.starts.is_some() {
                self.seal();
                self.active = fresh.next().unwrap_or_else(|| Arc::clone(&self.active));
            }
            written = written.saturating_add(run.growth.bytes.saturating_sub(run.position));
            self.grow(run);
        }
        {
            let mut epochs = self.shared.epochs.write();
            for header in &plan.headers {
                if epochs.record(header.leader_epoch, header.base_offset) {
                    self.epochs_file = FileState::Changed;
                }
            }
        }
        self.next_offset = plan.headers.last().map_or(self.next_offset, Header::next_offset);
        self.unverified_bytes = self.unverified_bytes.saturating_add(written);
        Appended { next_offset: self.next_offset, bytes: written, rolled }
    }

    fn grow(&mut self, run: SegmentWrite) {
        run.offsets.into_iter().for_each(|entry| self.active.offsets.push(entry));
        run.times.into_iter().for_each(|entry| self.active.times.push(entry));
        self.active.set_largest(run.growth.largest);
        self.active.set_bytes(run.growth.bytes);
        self.growth = Some(run.growth);
    }

    /// Adds the closing entry to the active segment's time index. This must precede a roll and the checkpoint of a
    /// clean shutdown, because the largest timestamp is then read from the index alone. Appends may continue.
    pub fn seal(&mut self) {
        let Some(growth) = self.growth else { return };
        let closing = growth.closing_entry();
        if let Some(entry) = closing {
            self.active.times.push(entry);
        }
        self.growth = Some(growth.with_time(closing));
    }

    /// Returns the active segment's size and index state. After a clean shutdown, the first call reads it from the
    /// files.
    fn growth(&mut self, now_ms: i64) -> Result<SegmentStats, StoreError> {
        if let Some(growth) = self.growth {
            return Ok(growth);
        }
        let segment = &self.active;
        let mut growth = SegmentStats::empty(segment.base, now_ms);
        growth.bytes = segment.bytes();
        if growth.bytes > 0 {
            let mut window = segment.window(growth.bytes, batch::HEADER_BYTES)?;
            if let super::window::Walked::Batch(header, _) = window.walk(0)? {
                growth.first_timestamp = Some(header.max_timestamp).filter(|timestamp| *timestamp >= 0);
            }
            growth.largest = segment.largest()?;
            growth.offset_entries = segment.offsets.last(segment.disk())?.0;
            let (entries, last) = segment.times.last(segment.disk())?;
            growth.time_entries = entries;
            growth.last_time = last.map(|entry| entry.timestamp);
        }
        self.growth = Some(growth);
        Ok(growth)
    }

    fn invalid_append(&self, why: &str) -> StoreError {
        StoreError::Damaged(format!("{}: cannot append: {why}", path_text(&self.active.path())))
    }
}

impl SegmentWrite {
    fn at(growth: SegmentStats, starts: Option<Offset>, first: usize) -> Self {
        Self { starts, batches: first..first, position: growth.bytes, growth, offsets: Vec::new(), times: Vec::new() }
    }

    fn add(&mut self, header: &Header, size: usize, settings: &SegmentSettings) {
        let (growth, offset, time) = self.growth.with(header, as_u64(size), settings.index_interval_bytes);
        self.growth = growth;
        self.offsets.extend(offset);
        self.times.extend(time);
        self.batches.end += 1;
    }
}
