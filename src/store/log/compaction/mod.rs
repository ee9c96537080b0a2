//! Compaction of a log's files.
//!
//! A [`CompactionPass`] runs on any thread. It reads sealed segments and writes their replacement beside them. Only the log's
//! owner changes the log, by applying each [`CompactionChange`] that the pass hands out (`swap.rs`).
//!
//! A rewritten segment keeps the name of the first segment that it replaces, and the last batch of the last one. Each
//! segment therefore still ends where the next begins, and a missing or truncated file is detected as in any other log.
//! Only segments below the stored recovery point are rewritten, which neither journal replay nor recovery scans.

mod output;
mod overflow;
mod pass;
mod runs;
mod source;
mod swap;

use std::path::Path;
use std::sync::Arc;

pub use pass::{CompactionPass, CompactionStep, PassLimits};
pub use swap::{CompactionChange, SegmentSwapSizes, is_swap_file};
pub(super) use swap::{SwapGate, SwapRemains};

use oncelog_engine::Offset;
use oncelog_engine::batch::HEADER_BYTES;
use oncelog_engine::compaction::{CompactionConfig, CompactionNeed, CompactionProgress, SegmentTimes};

use super::directory::read_text;
use super::retention::{list_segments, modified_ms};
use super::segment::{Indexes, LogDir, Segment, path_text};
use super::window::Walked;
use super::{LogReader, ReadMode};
use crate::StoreError;
use crate::disk::Disk;
pub use crate::names::PROGRESS_FILE;

/// Reads a log's progress. If the file is missing, invalid or ahead of the segments, compaction starts over. Unless it is
/// missing, any sealed segment may then have gaps.
pub(super) fn read_progress(location: &LogDir, active_base: Offset) -> Result<CompactionProgress, StoreError> {
    let path = location.dir.join(PROGRESS_FILE);
    if !location.disk.exists(&path).map_err(|error| StoreError::from_read(&path_text(&path), &error))? {
        return Ok(CompactionProgress::default());
    }
    let stored = CompactionProgress::from_text(&read_text(&*location.disk, &path)?);
    let unknown = CompactionProgress { gaps_end: active_base, ..CompactionProgress::default() };
    Ok(stored.filter(|stored| stored.gaps_end.max(stored.clean_end) <= active_base).unwrap_or(unknown))
}

impl LogReader {
    /// Returns what compaction has to do, given that all transactions below `stable` are complete. It blocks.
    pub fn compaction_need(
        &self,
        settings: &CompactionConfig,
        stable: Offset,
        now_ms: i64,
    ) -> Result<CompactionNeed, StoreError> {
        self.steady(ReadMode::Block, CompactionNeed::default, || {
            let segments = self.shared.segments();
            let progress = *self.shared.progress.lock();
            let spans = super::retention::spans(&segments, Offset::MAX);
            settings.need(&spans, &Times { segments: &segments, now_ms }, &progress, stable, now_ms)
        })
    }
}

/// Estimates [`LogReader::compaction_need`] for a log that is not open, as if no transaction were open in it.
pub fn estimate_need(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    settings: &CompactionConfig,
    now_ms: i64,
) -> Result<CompactionNeed, StoreError> {
    let location = LogDir { disk: Arc::clone(disk), dir: dir.to_path_buf() };
    let spans = list_segments(&**disk, dir)?;
    let Some(active) = spans.last() else { return Ok(CompactionNeed::default()) };
    let progress = if spans.len() > 1 { read_progress(&location, active.base)? } else { CompactionProgress::default() };
    let indexes = Indexes::Found { aborted: false };
    let segments: Vec<_> =
        spans.iter().map(|span| Arc::new(Segment::new(&location, span.base, span.bytes, &indexes))).collect();
    settings.need(&spans, &Times { segments: &segments, now_ms }, &progress, Offset::MAX, now_ms)
}

struct Times<'a> {
    segments: &'a [Arc<Segment>],
    now_ms: i64,
}

impl SegmentTimes for Times<'_> {
    type Error = StoreError;

    fn first_ms(&self, at: usize) -> Result<i64, StoreError> {
        self.segments.get(at).map_or(Ok(self.now_ms), |segment| segment.first_ms(self.now_ms))
    }

    fn newest_ms(&self, at: usize) -> Result<i64, StoreError> {
        self.segments.get(at).map_or(Ok(self.now_ms), |segment| segment.written_ms(self.now_ms))
    }

    fn modified_ms(&self, at: usize) -> Result<i64, StoreError> {
        self.segments.get(at).map_or(Ok(self.now_ms), |segment| modified_ms(segment.disk(), &segment.path()))
    }
}

impl Segment {
    /// Returns the largest timestamp of the first batch, or the file's modification time if that is missing or in the
    /// future.
    fn first_ms(&self, now_ms: i64) -> Result<i64, StoreError> {
        match self.window_on(self.open_apart()?, HEADER_BYTES).walk(0)? {
            Walked::Batch(header, _) if (0..=now_ms).contains(&header.max_timestamp) => Ok(header.max_timestamp),
            Walked::Batch(..) | Walked::End | Walked::WouldBlock | Walked::Flawed(_) => {
                modified_ms(self.disk(), &self.path())
            }
        }
    }
}
