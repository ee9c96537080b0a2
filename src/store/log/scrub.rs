//! Reads a whole log from the device and verifies it, so that damage is found before a consumer needs the records.

use std::path::Path;
use std::sync::Arc;

use oncelog_engine::Offset;

use crate::StoreError;
use crate::cache::bypass_cache;
use crate::disk::Disk;
use crate::log::chain::Chain;
use crate::log::open::{DirListing, LogFacts, LogFiles, load_epochs, size_of_segment};
use crate::log::segment::{Indexes, LogDir, Segment, WALK_BYTES, path_text};
use crate::log::window::{Window, as_u64};
use crate::log::{LogReader, ReadMode, SharedLog};

/// Verifies the segments that overlap some offsets, in short steps. It changes nothing, and leaves the page cache alone.
pub struct SegmentScrub {
    reader: LogReader,
    /// An offset in the first segment that is not finished.
    from: Offset,
    limit: Offset,
    /// The offset of the batch that is being verified.
    reached: Offset,
    current: Option<(Chain, Window)>,
    /// The log's layout when the current segment was opened.
    layout: u64,
}

impl SegmentScrub {
    /// `limit` must be a batch boundary that the log has reached.
    pub fn new(reader: LogReader, from: Offset, limit: Offset) -> Self {
        Self { reader, from, limit, reached: from, current: None, layout: 0 }
    }

    /// Prepares the scrub of a log that is not open, up to its recovery point. Nothing keeps the files from changing, so
    /// an error proves no damage until the opened log has it too.
    pub fn of_unopened(
        disk: Arc<dyn Disk>,
        dir: &Path,
        facts: &LogFacts<'_>,
        from: Offset,
    ) -> Result<Self, StoreError> {
        let location = LogDir { disk, dir: dir.to_path_buf() };
        let listing = DirListing::of(&location, facts)?;
        listing.check_start(&location, facts.log_start)?;
        let segment = |base: &Offset| {
            let size = size_of_segment(&location, *base)?;
            Ok(Arc::new(Segment::new(&location, *base, size, &Indexes::Found { aborted: false })))
        };
        let segments = listing.bases.iter().map(segment).collect::<Result<_, StoreError>>()?;
        let limit = facts.point.map_or(0, |point| point.synced_offset);
        let found = LogFiles { location, segments, next_offset: limit };
        let epochs = load_epochs(&found)?;
        Ok(Self::new(SharedLog::read_only(found, epochs, listing), from, limit))
    }

    /// An offset from which another scrub would repeat no finished segment.
    pub fn resumes_at(&self) -> Offset {
        self.from
    }

    /// After an error, the offset of the batch that could not be read.
    pub fn reached(&self) -> Offset {
        self.reached
    }

    /// Verifies at least one batch, and no more once `step_bytes` are reached. Returns their size, or `None` when the
    /// scrub is done.
    pub fn step(&mut self, step_bytes: u64) -> Result<Option<u64>, StoreError> {
        let first_base = self.reader.first_base();
        if first_base > self.from {
            self.from = first_base;
            self.current = None;
        }
        if self.from >= self.limit {
            return Ok(None);
        }
        if self.current.is_none() {
            self.layout = self.reader.steady(ReadMode::Block, || 0, || Ok(self.reader.layout()))?;
        }
        match self.verify(step_bytes) {
            Ok(bytes) => Ok(Some(bytes)),
            // Files are read by name, and retention or compaction has taken this one away.
            Err(_) if self.reader.layout() != self.layout || self.reader.first_base() > self.from => Ok(Some(0)),
            Err(error) => {
                self.reader.forget_checks();
                Err(error)
            }
        }
    }

    fn verify(&mut self, step_bytes: u64) -> Result<u64, StoreError> {
        self.reached = self.from;
        let (mut chain, mut window) = self.current.take().map_or_else(|| self.open(), Ok)?;
        let end = chain.end.map_or(self.limit, |end| end.min(self.limit));
        let mut bytes = 0_u64;
        while chain.reached < end {
            self.reached = chain.reached;
            if bytes >= step_bytes {
                self.current = Some((chain, window));
                return Ok(bytes);
            }
            let Some((header, size)) = chain.next_verified(&mut window)? else {
                let why = format!("the segment ends at offset {}, though the log continues to {end}", chain.reached);
                return Err(chain.segment.damaged(chain.pos, &why));
            };
            chain.pass(&header, size);
            bytes = bytes.saturating_add(as_u64(size));
        }
        self.from = end;
        Ok(bytes)
    }

    fn open(&self) -> Result<(Chain, Window), StoreError> {
        let log = &self.reader.shared;
        let segments = log.segments();
        let at = segments.partition_point(|segment| segment.base <= self.from);
        let Some(segment) = at.checked_sub(1).and_then(|at| segments.get(at)) else {
            let dir = path_text(&log.location.dir);
            return Err(StoreError::damaged(format!(
                "{dir} at byte 0: the segment with offset {} is missing",
                self.from
            )));
        };
        let file = segment.open_apart()?;
        let gaps_end = log.progress.lock().gaps_end;
        let direct = bypass_cache(&file).map_err(|error| StoreError::from_read(&path_text(&segment.path()), &error))?;
        let chain = Chain::new(log, segment, file, segments.get(at).map(|next| next.base), gaps_end)?;
        let window = match direct {
            Some(direct) => Window::new(direct, segment.path(), segment.bytes(), WALK_BYTES),
            None => chain.window(WALK_BYTES),
        };
        Ok((chain, window))
    }
}
