//! The settler flushes the files whose changes are durable only in the journal, so that the journal can reuse its space.
//! It also grows and erases the journal. It works in small steps, because frames wait for the same disk.

use std::time::Duration;

use parking_lot::MutexGuard;

use oncelog_metrics::SyncedFile;
use oncelog_store::StoreError;
use oncelog_store::disk::FlushMethod;
use oncelog_store::journal::{JournalPressure, JournalSettlement};
use oncelog_store::space::SpaceLevel;

use super::GroupCommit;

/// Files are settled after this long even if little was written.
const SETTLE: Duration = Duration::from_secs(5);
/// The pause between two writes of an erasure, which leaves the disk to the frames.
const ERASE: Duration = Duration::from_millis(10);
/// The same after the flush of a log, and after a write that grows the journal.
const PACE: Duration = Duration::from_millis(3);
/// More logs than this cannot be flushed one by one before a journal under pressure is full.
const HURRIED_LOGS: usize = 256;

impl GroupCommit {
    /// Settles the journal, and grows and erases its files, until [`close`](Self::close).
    pub fn run_settler(&self) -> Result<(), StoreError> {
        let mut is_growing = false;
        loop {
            let mut state = self.state.lock();
            let is_idle = !(is_growing || state.demand.is_closed || state.is_flush_due());
            let pause = if state.is_erasing() { ERASE } else { SETTLE };
            let is_overdue = is_idle && self.settler.wait_for(&mut state, pause).timed_out() && pause == SETTLE;
            if state.demand.is_closed {
                return Ok(());
            }
            let settles = (is_overdue || state.journal.is_settlement_due()) && !state.journal.must_grow();
            drop(state);
            if settles {
                self.settle_gradually()?;
            }
            is_growing = self.extend_or_erase()?;
            if self.write_back()? || is_growing {
                self.pause();
            }
        }
    }

    /// Flushes one log at a time, so that a frame waits for one short flush at most. If that is too slow for the
    /// journal, the rest is flushed at once.
    fn settle_gradually(&self) -> Result<(), StoreError> {
        let Some(mut settlement) = self.next_settlement() else { return Ok(()) };
        while self.has_time_for(&settlement) && self.flush_next_log(&mut settlement)? {
            self.pause();
            if self.write_back()? {
                self.pause();
            }
        }
        self.flush_settlement(&settlement)
    }

    fn has_time_for(&self, settlement: &JournalSettlement) -> bool {
        match self.pressure() {
            JournalPressure::Low => true,
            JournalPressure::High => settlement.logs.len() <= HURRIED_LOGS,
            JournalPressure::Full => false,
        }
    }

    fn pressure(&self) -> JournalPressure {
        let state = self.state.lock();
        if state.demand.is_closed { JournalPressure::Full } else { state.journal.pressure() }
    }

    fn pause(&self) {
        if self.pressure() == JournalPressure::Low {
            std::thread::sleep(PACE);
        }
    }

    /// Flushes a log that has many new bytes, unless a settlement is urgent. Returns whether it did.
    pub fn write_back(&self) -> Result<bool, StoreError> {
        if self.pressure() != JournalPressure::Low {
            return Ok(false);
        }
        let Some(job) = self.state.lock().journal.next_write_back() else { return Ok(false) };
        self.timed(SyncedFile::Log, || job.run())?;
        Ok(true)
    }

    /// Flushes one log of a settlement. Returns false if none was left.
    pub fn flush_next_log(&self, settlement: &mut JournalSettlement) -> Result<bool, StoreError> {
        let Some(job) = settlement.logs.pop() else { return Ok(false) };
        self.timed(SyncedFile::Log, || job.run())?;
        Ok(true)
    }

    /// Ends a step of the settler, and wakes the writer. Returns whether the journal is growing.
    pub fn extend_or_erase(&self) -> Result<bool, StoreError> {
        let is_growing = self.extend()?;
        if !is_growing {
            self.erase()?;
        }
        self.writer.notify();
        Ok(is_growing)
    }

    /// See [`oncelog_store::journal::Journal::is_settlement_due`].
    pub fn is_settlement_due(&self) -> bool {
        self.state.lock().journal.is_settlement_due()
    }

    /// Flushes the files of all frames written so far. Only one thread may do so at a time.
    pub fn settle(&self) -> Result<(), StoreError> {
        self.next_settlement().map_or(Ok(()), |settlement| self.flush_settlement(&settlement))
    }

    /// See [`oncelog_store::journal::Journal::next_settlement`].
    pub fn next_settlement(&self) -> Option<JournalSettlement> {
        self.state.lock().journal.next_settlement()
    }

    /// Flushes the remaining files of a settlement, and completes it. Logs may be written meanwhile.
    pub fn flush_settlement(&self, settlement: &JournalSettlement) -> Result<(), StoreError> {
        let disk = &self.storage.disk;
        let sync_all = || disk.sync_all().map_err(|error| StoreError::from_sync("data directory", &error));
        let has_many = FlushMethod::of(&**disk, settlement.logs.len()) == FlushMethod::Together;
        // A flush of the whole file system can fail because of another program's file. Our files are then flushed one
        // by one, which still reports their own errors. So are those of all later settlements, because the failure may
        // have hit a log that is not in this one.
        if !has_many || self.timed(SyncedFile::Log, sync_all).is_err() {
            settlement.logs.iter().try_for_each(|job| self.timed(SyncedFile::Log, || job.run()))?;
        }
        if settlement.flushes_rows {
            self.timed(SyncedFile::MetaDb, &*self.storage.flush_rows)?;
        }
        self.state.lock().journal.settled(settlement);
        Ok(())
    }

    /// Grows the idle journal file by one step if needed, and returns whether it tried. A full disk is not an error.
    pub fn extend(&self) -> Result<bool, StoreError> {
        let Some(extension) = self.state.lock().journal.next_extension() else { return Ok(false) };
        let written = match (self.storage.space.level() == SpaceLevel::Ample).then(|| extension.write()) {
            Some(Ok(())) => Some(&extension),
            None | Some(Err(StoreError::Full(_) | StoreError::Busy(_))) => None,
            Some(Err(error)) => return Err(error),
        };
        self.state.lock().journal.extended(written);
        Ok(true)
    }

    /// Has the settler overwrite all that the journal's files hold now.
    pub fn request_erasure(&self, wall_ms: i64) {
        self.state.lock().next_erasure_wall_ms = Some(wall_ms);
        self.settler.notify_one();
    }

    #[cfg(any(test, feature = "testing"))]
    pub fn is_erasing(&self) -> bool {
        self.state.lock().is_erasing()
    }

    /// Takes one step of a requested erasure. If the disk is full, the rest is left to the next request.
    pub fn erase(&self) -> Result<(), StoreError> {
        let mut state = self.state.lock();
        if !state.journal.is_erasing() {
            if let Some(wall_ms) = state.erasure_wall_ms {
                self.metrics.set_journal_erased_until(wall_ms);
            }
            state.erasure_wall_ms = state.next_erasure_wall_ms.take();
            if state.erasure_wall_ms.is_some() {
                state.journal.begin_erasure();
            }
        }
        let Some(zeros) = state.journal.next_erasure() else { return Ok(()) };
        match MutexGuard::unlocked(&mut state, || zeros.write()) {
            Ok(()) => state.journal.erased(Some(&zeros)),
            Err(error @ (StoreError::Full(_) | StoreError::Busy(_))) => {
                state.journal.erased(None);
                state.erasure_wall_ms = None;
                drop(state);
                tracing::warn!(%error, "the journal keeps its old records until the next check of retention");
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Ends both threads. The writer first writes what it can.
    pub fn close(&self) {
        self.state.lock().demand.is_closed = true;
        self.writer.notify();
        self.settler.notify_one();
    }
}
