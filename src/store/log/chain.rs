//! Checks a segment's batches one after another. Every byte that a reader gets has passed through here.
//!
//! The checksum leaves out a batch's base offset, length, leader epoch and version. A wrong length fails the checksum.
//! The base offset must continue the batch before it, and the epoch must be the one that the log has recorded.

use std::ops::Range;
use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::log::scan::{BatchFlaw, check_shape, check_sum};

use crate::StoreError;
use crate::disk::File;
use crate::log::gaps::Gaps;
use crate::log::index_file::Lookup;
use crate::log::open::EPOCHS_FILE;
use crate::log::segment::Segment;
use crate::log::window::{Walked, Window, as_u64};
use crate::log::{ReadMode, SharedLog};

/// A position in a segment, and what the batch there must look like.
pub(super) struct Chain {
    pub(super) segment: Arc<Segment>,
    pub(super) file: Arc<dyn File>,
    pub(super) pos: u64,
    /// The offset after the batch that ends at `pos`.
    pub(super) reached: Offset,
    /// The offset at which the next segment begins.
    pub(super) end: Option<Offset>,
    log: Arc<SharedLog>,
    gaps: Gaps,
    /// The leader epoch of the last batch.
    epoch: i32,
    /// The offsets that have that epoch.
    epoch_offsets: Range<Offset>,
}

/// What follows a [`Chain`]'s position.
pub(super) enum Next {
    /// A header that fits, and the size of its batch. The checksum is not verified yet.
    Batch(BatchHeader, usize),
    End,
    WouldBlock,
}

impl Chain {
    /// Begins at the front of a segment. Without a list of its gaps, it may have some only if it begins below
    /// `gaps_end`. It blocks.
    pub(super) fn new(
        log: &Arc<SharedLog>,
        segment: &Arc<Segment>,
        file: Arc<dyn File>,
        end: Option<Offset>,
        gaps_end: Offset,
    ) -> Result<Self, StoreError> {
        let gaps = Gaps::of(segment, Arc::clone(&file), end, gaps_end)?;
        Ok(Self::with(log, segment, file, end, gaps))
    }

    /// Like [`new`](Self::new), for a reader. Checking a compacted segment may block.
    pub(super) fn for_read(
        log: &Arc<SharedLog>,
        segment: &Arc<Segment>,
        file: Arc<dyn File>,
        end: Option<Offset>,
        mode: ReadMode,
    ) -> Result<Lookup<Self>, StoreError> {
        let gaps_end = log.progress.lock().gaps_end;
        if segment.base >= gaps_end && (end.is_none() || segment.gaps.is_new()) {
            let gaps = Gaps::nowhere(Arc::clone(&file), end);
            return Ok(Lookup::Found(Self::with(log, segment, file, end, gaps)));
        }
        match mode {
            ReadMode::NoWait => Ok(Lookup::WouldBlock),
            ReadMode::Block => Self::new(log, segment, file, end, gaps_end).map(Lookup::Found),
        }
    }

    fn with(
        log: &Arc<SharedLog>,
        segment: &Arc<Segment>,
        file: Arc<dyn File>,
        end: Option<Offset>,
        gaps: Gaps,
    ) -> Self {
        let log = Arc::clone(log);
        let reached = segment.base;
        Self { segment: Arc::clone(segment), file, pos: 0, reached, end, log, gaps, epoch: 0, epoch_offsets: 0..0 }
    }

    pub(super) fn window(&self, capacity: usize) -> Window {
        self.segment.window_on(Arc::clone(&self.file), capacity)
    }

    /// Reads and checks the header at this position.
    pub(super) fn next(&mut self, window: &mut Window) -> Result<Next, StoreError> {
        match window.walk(self.pos)? {
            Walked::Batch(header, _) => self.check(&header).map(|size| Next::Batch(header, size)),
            Walked::End => Ok(Next::End),
            Walked::WouldBlock => Ok(Next::WouldBlock),
            Walked::Flawed(flaw) => Err(self.flawed(flaw)),
        }
    }

    /// Like [`next`](Self::next) with the checksum, through a window that blocks. Returns `None` at the end.
    pub(super) fn next_verified(&mut self, window: &mut Window) -> Result<Option<(BatchHeader, usize)>, StoreError> {
        match self.next(window)? {
            Next::End => Ok(None),
            Next::Batch(header, size) if self.verify(window, &header, size)? == Lookup::Found(()) => {
                Ok(Some((header, size)))
            }
            Next::Batch(..) | Next::WouldBlock => Err(self.segment.damaged(self.pos, "cannot be read")),
        }
    }

    /// Checks the header of the batch at this position, and returns the size of the batch.
    pub(super) fn check(&mut self, header: &BatchHeader) -> Result<usize, StoreError> {
        let left = self.segment.bytes().saturating_sub(self.pos);
        let size = check_shape(header, left).map_err(|flaw| self.flawed(flaw))?;
        let base_offset = self.gaps.base_offset(&self.segment, self.pos, self.reached, header, size)?;
        if header.base_offset != base_offset || self.end.is_some_and(|end| header.next_offset() > end) {
            return Err(self.flawed(BatchFlaw::WrongOffset));
        }
        if header.leader_epoch != self.epoch || !self.epoch_offsets.contains(&base_offset) {
            let unrecorded = (header.leader_epoch, base_offset..header.next_offset());
            let (epoch, offsets) = self.log.epochs.read().at(base_offset).unwrap_or(unrecorded);
            self.epoch = epoch;
            self.epoch_offsets = offsets;
        }
        if header.leader_epoch != self.epoch {
            let found = header.leader_epoch;
            let recorded = self.epoch;
            let why = format!(
                "the batch at offset {base_offset} has leader epoch {found}, but {EPOCHS_FILE} has {recorded}; either may be damaged"
            );
            return Err(self.segment.damaged(self.pos, &why));
        }
        Ok(size)
    }

    /// Verifies the checksum of the batch at this position, which the caller has read.
    pub(super) fn verify_bytes(&self, header: &BatchHeader, batch: &[u8]) -> Result<(), StoreError> {
        check_sum(header, batch).map_err(|flaw| self.flawed(flaw))
    }

    /// Verifies the checksum of the batch at this position, with no more memory than the window has.
    pub(super) fn verify(
        &self,
        window: &mut Window,
        header: &BatchHeader,
        size: usize,
    ) -> Result<Lookup<()>, StoreError> {
        window.verify(self.pos, header, size)
    }

    /// Moves past the batch at this position.
    pub(super) fn pass(&mut self, header: &BatchHeader, size: usize) {
        self.pos = self.pos.saturating_add(as_u64(size));
        self.reached = header.next_offset();
    }

    fn flawed(&self, flaw: BatchFlaw) -> StoreError {
        self.segment.damaged(self.pos, &format!("{flaw:?} in the batch at offset {}", self.reached))
    }
}
