//! The owner's part in compaction. The cleaner does all the reading and writing of records on its own thread.
//!
//! 1. `Prepare` stores a recovery point, by the same steps that move the log start (`trim.rs`). Recovery and journal replay
//!    rely on positions in the files only from that point on, so the segments below it may be rewritten.
//! 2. Each `Apply` swaps one rewritten segment in, which takes a few renames and flushes of the directory.

use std::sync::mpsc::Sender;

use oncelog_engine::{Now, Offset};
use oncelog_store::StoreError;
use oncelog_store::log::{CompactionChange, RecoveryPoint};

use super::PartitionOwner;
use super::turn::TurnBuffer;
use crate::messages::CompactionAnswer;
use crate::messages::CompactionRequest;
use crate::messages::PreparedCompaction;

/// A `Prepare` that waits for its recovery point. Dropping it tells the cleaner that there will be none.
pub(super) struct Preparing {
    /// The log end when the request arrived.
    at: Offset,
    prepared: PreparedCompaction,
    to: Sender<CompactionAnswer>,
}

impl PartitionOwner {
    pub(super) fn compact(
        &mut self,
        request: CompactionRequest,
        now: Now,
        buffer: &mut TurnBuffer,
    ) -> Result<(), StoreError> {
        match request {
            CompactionRequest::Prepare { rolls, to } => {
                if rolls {
                    self.roll_soon(now, buffer)?;
                }
                let reader = self.log.reader();
                let stable = self.stable_end();
                let producers = self.engine.last_writes();
                let prepared = PreparedCompaction { reader, stable, durably_stable: stable, producers };
                self.preparing = Some(Preparing { at: self.engine.log_end(), prepared, to });
                self.store_point(buffer);
            }
            // The send fails only if the cleaner has stopped.
            CompactionRequest::Apply { change, to } => drop(to.send(self.apply(change)?)),
        }
        Ok(())
    }

    /// A log can roll between two appends only if all of it is on disk. A busy one rolls with its next append.
    pub(super) fn roll_soon(&mut self, now: Now, buffer: &TurnBuffer) -> Result<(), StoreError> {
        if !buffer.batches.is_empty() || self.shared.synced_end() < self.engine.log_end() {
            self.log.roll_at_next_append();
            return Ok(());
        }
        match self.log.roll(now.wall_ms) {
            Ok(()) => {}
            Err(error) if error.is_fatal() => return Err(error),
            Err(error) => {
                self.warn("no new segment", &error);
            }
        }
        Ok(())
    }

    /// Answers `Prepare` once a recovery point that covers it is durable in `meta.db`.
    pub(super) fn point_stored(&mut self, point: RecoveryPoint) {
        if let Some(Preparing { mut prepared, to, .. }) =
            self.preparing.take_if(|wanted| wanted.at <= point.snapshot_at)
        {
            prepared.durably_stable = prepared.stable.min(point.active_base);
            // The send fails only if the cleaner has given up.
            drop(to.send(CompactionAnswer::Prepared(prepared)));
        }
    }

    fn apply(&mut self, mut change: Box<CompactionChange>) -> Result<CompactionAnswer, StoreError> {
        if self.settings.backups.is_active() {
            return Ok(CompactionAnswer::Later(change));
        }
        match self.log.apply(&mut change) {
            Ok(true) => Ok(CompactionAnswer::Applied),
            Ok(false) => Ok(CompactionAnswer::Refused(change, None)),
            Err(error) if error.is_fatal() => Err(error),
            Err(error) => Ok(CompactionAnswer::Refused(change, Some(error))),
        }
    }
}
