//! Schedules the [`EmergencySnapshot`], or *rescue*, which saves the leader's confirmed state to the bucket. The leader
//! takes one when the database has been unavailable for a lease, and before it exits during such an outage.

use std::sync::Arc;

use oncelog_cluster::EmergencySnapshot;
use oncelog_store::StoreError;

use super::Leadership;

const POLL_MS: u64 = 100;
const RETRY_MS: u64 = 1_000;
/// A leader that is exiting gives up after this many failures in a row, because a supervisor may be waiting to restart
/// it.
const LAST_TRIES: u32 = 3;

pub struct EmergencySnapshotter {
    leadership: Arc<Leadership>,
    running: Option<EmergencySnapshot>,
    /// How many steps have failed in a row.
    failures: u32,
}

impl EmergencySnapshotter {
    pub fn new(leadership: Arc<Leadership>) -> Self {
        Self { leadership, running: None, failures: 0 }
    }

    /// Runs one step if any is due, and returns the pause in milliseconds before the next call.
    pub fn step(&mut self) -> u64 {
        let writer = &self.leadership.writer;
        // Drop a running snapshot if the database has confirmed newer frames. The snapshot is outdated, and pins chunks
        // in the cache.
        self.running.take_if(|rescue| rescue.at().number < writer.position());
        let is_away = self.leadership.is_cut_off() && writer.check().is_ok();
        if !is_away || !self.has_unsaved() {
            return POLL_MS;
        }
        match self.try_step() {
            Ok(()) => 0,
            Err(error) if self.failures == 1 => {
                tracing::warn!(%error, "what the database has confirmed cannot be saved to the bucket, and is tried again");
                RETRY_MS
            }
            Err(_) => RETRY_MS,
        }
    }

    /// Call this when the broker has stopped leading, before the process exits. It blocks until the state is saved or
    /// saving has failed.
    pub fn finish(&mut self) {
        if !self.leadership.writer.may_be_last_copy(self.leadership.is_cut_off()) {
            return;
        }
        self.failures = 0;
        while self.has_unsaved() {
            match self.try_step() {
                Ok(()) => {}
                Err(error) if self.failures >= LAST_TRIES => {
                    let risk = "if the database is lost, so is all since the last checkpoint";
                    return tracing::error!(%error, "this leader ends without having saved its state: {risk}");
                }
                Err(_) => self.leadership.writer.replicated_state().pause(RETRY_MS),
            }
        }
    }

    /// Whether there is confirmed state that no snapshot has. Before the first checkpoint there is none, because no
    /// client has been served.
    fn has_unsaved(&self) -> bool {
        !self.leadership.is_saved() && self.leadership.writer.replicated_state().counts().last_checkpoint.is_some()
    }

    fn try_step(&mut self) -> Result<(), StoreError> {
        let stepped = self.upload();
        self.failures = if stepped.is_ok() { 0 } else { self.failures.saturating_add(1) };
        stepped
    }

    fn upload(&mut self) -> Result<(), StoreError> {
        let writer = &self.leadership.writer;
        let Some(rescue) = &mut self.running else {
            self.running = Some(EmergencySnapshot::begin(writer)?);
            return Ok(());
        };
        if rescue.step(writer)? {
            let position = rescue.at().number;
            tracing::warn!(
                position,
                "the database cannot be used, so all that it has confirmed is saved in the bucket"
            );
            self.leadership.note_saved(position);
            self.running = None;
        }
        Ok(())
    }
}
