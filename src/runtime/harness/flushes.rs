//! The steps that the journal's two threads and the pool's flushes perform in the real broker.

use std::sync::Arc;

use oncelog_engine::PartitionId;
use oncelog_store::StoreError;
use oncelog_store::journal::FILES;

use super::Harness;
use crate::messages::{CoordinatorMessage, Outgoing};
use crate::owners::group_commit::GroupCommit;

impl Harness {
    pub fn commits(&self) -> &GroupCommit {
        &self.part_settings.commits
    }

    /// Whether the journal's writer has work that cannot wait.
    pub fn is_frame_due(&self) -> bool {
        self.frame.is_some() || self.commits().idle_at().is_none()
    }

    /// Takes a frame unless one is taken, so that later entries go into the next. Returns whether there is one now.
    pub fn take_frame(&mut self) -> bool {
        if self.frame.is_none() {
            self.frame = self.commits().next_frame();
        }
        self.frame.is_some()
    }

    /// Writes the frame that was taken, or else the next one. A full journal is settled first.
    pub fn write_frame(&mut self) {
        if !self.take_frame() && self.commits().has_queued() {
            self.settle();
            assert!(self.take_frame() || self.broken.is_some(), "the journal is settled and still takes no frame");
        }
        let Some(frame) = self.frame.take().filter(|_| self.broken.is_none()) else { return };
        let mut outbox = Vec::new();
        let written = self.commits().write(&frame, &mut Vec::new(), |left| outbox.extend(left));
        if self.survives(written) {
            self.record(|| format!("frame {}", frame.last_entry));
            for outgoing in outbox {
                self.deliver(outgoing);
            }
        }
    }

    /// Writes all entries, including those without waiters.
    pub fn write_queued(&mut self) {
        while self.broken.is_none() && (self.frame.is_some() || self.commits().has_queued()) {
            self.write_frame();
        }
    }

    /// Takes a settlement unless one is taken, so that later frames go into the next.
    pub fn take_settlement(&mut self) {
        if self.settlement.is_none() {
            self.settlement = self.commits().next_settlement();
        }
    }

    /// Flushes one log of the settlement that was taken.
    pub fn flush_next_log(&mut self) {
        if let Some(mut settlement) = self.settlement.take().filter(|_| self.broken.is_none())
            && self.survives(self.commits().flush_next_log(&mut settlement).map(drop))
        {
            self.record(|| "settle one log".to_owned());
            self.settlement = Some(settlement);
        }
    }

    /// Flushes a log that has many new bytes, and returns whether there was one.
    pub fn write_back(&mut self) -> bool {
        if self.broken.is_some() {
            return false;
        }
        let flushed = self.commits().write_back();
        let was_due = !matches!(flushed, Ok(false));
        if was_due && self.survives(flushed.map(drop)) {
            self.record(|| "write back".to_owned());
        }
        was_due
    }

    /// Flushes the files of the settlement that was taken.
    pub fn flush_settlement(&mut self) {
        if let Some(settlement) = self.settlement.take().filter(|_| self.broken.is_none())
            && self.survives(self.commits().flush_settlement(&settlement))
        {
            self.record(|| "settle".to_owned());
        }
    }

    /// Flushes the files of all frames written so far.
    pub fn settle(&mut self) {
        self.flush_settlement();
        if self.broken.is_none() && self.survives(self.commits().settle()) {
            self.record(|| "settle".to_owned());
        }
    }

    /// Grows the idle half of the journal by one step, if it should grow.
    pub fn extend(&mut self) {
        if self.broken.is_some() || self.settlement.is_some() {
            return;
        }
        let tried = self.commits().extend();
        let is_full = tried.as_ref().is_err_and(|error| is_journal_full(&error.to_string()));
        assert!(!is_full, "a half that cannot grow must stay as it is: {tried:?}");
        if !matches!(tried, Ok(false)) && self.survives(tried.map(drop)) {
            self.record(|| "extend".to_owned());
        }
    }

    /// Asks the journal and `meta.db` to erase their old copies, as a check of retention does.
    pub fn request_erasure(&mut self) {
        self.commits().request_erasure(self.now.wall_ms);
        self.deliver(Outgoing::Coordinator(CoordinatorMessage::Erase));
    }

    /// Takes the settler's next step of an erasure, and lets the writer take a frame that it needs.
    pub fn erase(&mut self) {
        let is_due = self.broken.is_none() && self.settlement.is_none() && self.commits().is_erasing();
        if is_due && self.survives(self.commits().erase()) {
            self.record(|| "erase".to_owned());
            self.take_frame();
        }
    }

    /// Requests an erasure, and runs it until it ends or the process does.
    pub fn erase_all(&mut self) {
        self.request_erasure();
        self.run_until_idle();
        self.write_queued();
        self.tidy();
        for _ in 0..1_000 {
            if self.broken.is_some() || !self.commits().is_erasing() {
                return;
            }
            self.flush_settlement();
            if self.commits().is_settlement_due() {
                self.settle();
            }
            self.erase();
            self.run_until_idle();
        }
        panic!("the erasure of the journal is stuck");
    }

    /// Flushes a partition's own file, if it has an append that the journal did not take.
    pub fn sync_part(&mut self, part: PartitionId) {
        let Some(entry) = self.parts.get_mut(&part).filter(|_| self.broken.is_none()) else { return };
        let Some(syncing) = entry.sync.take() else { return };
        let shared = Arc::clone(&entry.shared);
        let mut outbox = Vec::new();
        if !self.survives(syncing.job.run()) {
            return;
        }
        let next = self.commits().flushed(&shared, &syncing, &mut outbox);
        self.parts.get_mut(&part).expect("a partition").sync = next;
        self.record(|| format!("sync {} published {:?}", part.0, shared.published()));
        for outgoing in outbox {
            self.deliver(outgoing);
        }
    }

    /// Whether the process is still running after a step with this result.
    fn survives(&mut self, result: Result<(), StoreError>) -> bool {
        if let Err(error) = result {
            self.fail(&error.to_string());
            return false;
        }
        !self.lost_power()
    }
}

/// Whether the process stopped because a journal write hit a full disk. Only a copy-on-write file system refuses an
/// overwrite, and by then the entries cannot be undone.
pub fn is_journal_full(why: &str) -> bool {
    FILES.iter().any(|name| why.contains(name)) && why.to_lowercase().contains("space")
}
