//! What has to reach the disk, as a value that another thread can work off.

use std::sync::Arc;

use crate::engine::Offset;
use crate::known_bugs::{Bug, is_in};
use crate::store::StoreError;
use crate::store::log::segment::{LogDir, Segment};
use crate::store::log::{FileState, Log, LogPosition};

/// What was written since the last job. Once it is done, everything below [`end`](Self::end) is on disk.
pub struct SyncJob {
    segment: Arc<Segment>,
    dir: Option<LogDir>,
    end: LogPosition,
}

impl SyncJob {
    /// Syncs. Blocks. Without it, where the whole file system was synced instead, nothing is missing.
    ///
    /// # Errors
    /// [`StoreError::Broken`]: it is not known what is on disk; never to be tried again.
    pub fn run(&self) -> Result<(), StoreError> {
        // Only a segment that is on disk is ever closed, and retention may have removed it since.
        if self.segment.is_open() {
            self.segment.sync()?;
        }
        self.dir.as_ref().filter(|_| !is_in(Bug::HalfReusedBeforeNames)).map_or(Ok(()), LogDir::sync_dir)
    }

    /// The offset below which all is on disk when this job is done.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.end.offset
    }

    /// The same end with its place in the files.
    #[must_use]
    pub fn position(&self) -> LogPosition {
        self.end
    }

    /// Whether a new segment's name has to be flushed too.
    #[must_use]
    pub fn has_new_segment(&self) -> bool {
        self.dir.is_some()
    }

    /// One job for this one and the next of the same log. If they differ in their segment, the older one was flushed
    /// when it was replaced.
    #[must_use]
    pub fn merge(self, later: Self) -> Self {
        Self { dir: later.dir.or(self.dir), ..later }
    }
}

impl Log {
    /// What has been written and not been taken for syncing; `None` when that is nothing. Sealed segments are not among
    /// it: a roll syncs them.
    pub fn take_unsynced(&mut self) -> Option<SyncJob> {
        let taken = self.syncing.back().map_or(self.synced.offset, |mark| mark.offset);
        if taken == self.next_offset && self.dir == FileState::Durable {
            return None;
        }
        self.syncing.push_back(self.end_position());
        let dir = match self.dir {
            FileState::Changed => Some(self.shared.place.clone()),
            FileState::Durable => None,
        };
        self.dir = FileState::Durable;
        Some(SyncJob { segment: Arc::clone(&self.active), dir, end: self.end_position() })
    }

    /// Flushes the active segment, parts of which may be safe only in the journal.
    ///
    /// # Errors
    /// As [`SyncJob::run`].
    pub fn sync_active(&self) -> Result<(), StoreError> {
        self.active.sync()
    }

    /// Notes that the bytes of the job with this end, and of every earlier one, are on disk: in their file or in the journal.
    pub fn record_synced(&mut self, end: Offset) {
        while let Some(mark) = self.syncing.pop_front_if(|mark| mark.offset <= end) {
            self.synced = mark;
        }
    }

    pub(super) fn end_position(&self) -> LogPosition {
        LogPosition { base: self.active.base, pos: self.active.bytes(), offset: self.next_offset }
    }
}
