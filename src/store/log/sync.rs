//! What has to reach the disk, as a value that another thread can work off.

use std::sync::Arc;

use crate::engine::Offset;
use crate::known_bugs::{Bug, is_in};
use crate::store::StoreError;
use crate::store::log::segment::{LogDir, Segment};
use crate::store::log::{FileState, Log, LogPosition};

/// The flush of everything written since the previous job. Any thread can run it.
pub struct SyncJob {
    segment: Arc<Segment>,
    dir: Option<LogDir>,
    end: LogPosition,
}

impl SyncJob {
    /// Flushes the segment, and the directory if needed. A flush of the whole file system can replace this call. A
    /// failure is `Broken` and must never be retried.
    pub fn run(&self) -> Result<(), StoreError> {
        // A closed segment is already durable, and retention may have removed it since.
        if self.segment.is_open() {
            self.segment.sync()?;
        }
        self.dir.as_ref().filter(|_| !is_in(Bug::HalfReusedBeforeNames)).map_or(Ok(()), LogDir::sync_dir)
    }

    /// The offset below which the log is durable when this job is done.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.end.offset
    }

    /// The job's end as a position in the files.
    #[must_use]
    pub fn position(&self) -> LogPosition {
        self.end
    }

    /// Whether the directory must be flushed too.
    #[must_use]
    pub fn has_new_segment(&self) -> bool {
        self.dir.is_some()
    }

    /// Combines this job with the next one of the same log. If their segments differ, the roll has flushed the older
    /// one.
    #[must_use]
    pub fn merge(self, later: Self) -> Self {
        Self { dir: later.dir.or(self.dir), ..later }
    }
}

impl Log {
    /// Returns a job for the bytes that no earlier job covers. It never includes sealed segments, because a roll
    /// flushes them.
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

    /// Flushes the active segment, parts of which may be durable only in the journal.
    pub fn sync_active(&self) -> Result<(), StoreError> {
        self.active.sync()
    }

    /// Records that all jobs up to `end` are durable, in their segment or in the journal.
    pub fn record_synced(&mut self, end: Offset) {
        while let Some(mark) = self.syncing.pop_front_if(|mark| mark.offset <= end) {
            self.synced = mark;
        }
    }

    pub(super) fn end_position(&self) -> LogPosition {
        LogPosition { base: self.active.base, pos: self.active.bytes(), offset: self.next_offset }
    }
}
