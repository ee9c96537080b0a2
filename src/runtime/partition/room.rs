//! An owner on a full disk: a marker is written from what was set aside; and where there is not even room to read the
//! partition again after a write that failed, its owner waits, takes nothing, and forgets no permission.

use super::lifecycle::{reply_damaged, reply_unopened};
use super::{PartitionOwner, PartitionTurn};
use crate::engine::Now;
use crate::runtime::messages::{Outgoing, PartitionMessage, Reply, SealState, Sealed};
use crate::store::StoreError;

/// How an owner's memory stands to its files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MemoryState {
    /// It holds what they hold.
    InSync,
    /// It took in what could not be written, and there was no room to read the files again.
    Ahead,
}

impl PartitionOwner {
    /// Before a turn: reads the files again if that is still to be done. Gives the turn there is instead if it cannot be.
    ///
    /// # Errors
    /// `Broken`.
    pub(super) fn catch_up(
        &mut self,
        messages: &mut Vec<PartitionMessage>,
        turn: &mut PartitionTurn,
    ) -> Result<CaughtUp, StoreError> {
        if self.memory == MemoryState::InSync {
            return Ok(CaughtUp::Yes);
        }
        match self.reload() {
            Ok(()) => Ok(CaughtUp::Yes),
            Err(StoreError::Full(_) | StoreError::Busy(_)) => {
                for message in std::mem::take(messages) {
                    self.handle_on_full_disk(message, turn);
                }
                Ok(CaughtUp::No)
            }
            Err(StoreError::Damaged(why)) => {
                let part = self.part;
                let messages = std::mem::take(messages).into_iter();
                turn.at_once = messages.filter_map(|message| reply_damaged(part, message)).collect();
                turn.damaged = Some(why);
                Ok(CaughtUp::No)
            }
            Err(error @ StoreError::Broken(_)) => Err(error),
        }
    }

    /// Permissions are remembered for the time after. Where the log ends is known: what could not be written was undone.
    fn handle_on_full_disk(&mut self, message: PartitionMessage, turn: &mut PartitionTurn) {
        match message {
            PartitionMessage::Grant(grant) => {
                self.grants.retain(|have| have.producer.id != grant.producer.id);
                self.grants.push(grant);
            }
            PartitionMessage::Seal { id, producer_id, number, round } => {
                self.sealed.insert((producer_id, number));
                let asked = Sealed { id, number, round, part: self.part, state: SealState::Requested };
                self.report_seals(vec![(asked, self.log.next_offset())], turn);
            }
            PartitionMessage::Unseal { producer_id, number } => {
                self.sealed.remove(&(producer_id, number));
            }
            // It is on disk, so readers may know; what lies below it goes when the files are read again.
            PartitionMessage::LogStartStored { log_start, to } => {
                self.source.row.log_start = self.source.row.log_start.max(log_start);
                self.shared.move_log_start(log_start);
                turn.at_once.extend(to.map(|to| Outgoing::Reply(to, Reply::LogStart(log_start))));
            }
            PartitionMessage::Configure(keeping) => self.configure(keeping),
            PartitionMessage::Missed(header) => self.engine.pending_retries().record(&header, self.last_turn),
            PartitionMessage::Append(append) => {
                self.engine.pending_retries().record(&append.header, self.last_turn);
                turn.at_once.extend(reply_unopened(self.part, PartitionMessage::Append(append)));
            }
            message @ (PartitionMessage::ApplyRetention
            | PartitionMessage::DeleteRecords { .. }
            | PartitionMessage::Trim(_)
            | PartitionMessage::LogStartRefused { .. }
            | PartitionMessage::Unlink
            | PartitionMessage::WriteMarkers(_)
            | PartitionMessage::AdminMarker { .. }
            | PartitionMessage::Describe(_)
            | PartitionMessage::Load
            | PartitionMessage::Drop
            | PartitionMessage::Close) => turn.at_once.extend(reply_unopened(self.part, message)),
        }
    }

    /// Whether the owner waits for room.
    #[must_use]
    pub fn waits_for_space(&self) -> bool {
        self.memory == MemoryState::Ahead
    }

    /// One turn, and its sync, at once: for markers that are owed before anybody is served.
    ///
    /// # Errors
    /// As [`turn`](Self::turn).
    pub fn turn_to_disk(&mut self, messages: Vec<PartitionMessage>, now: Now) -> Result<PartitionTurn, StoreError> {
        let mut turn = self.turn(messages, now)?;
        // What a start wrote is on disk before the debt is forgotten, however little is promised later.
        self.sync_written()?;
        // The journal does not know a log that has not been served yet, so no start will cut these markers.
        if let Some(syncing) = turn.sync.take() {
            syncing.job.run()?;
            turn.at_once.extend(self.shared.synced(syncing.view));
        }
        Ok(turn)
    }

    /// Shows readers the partition as it is; all of it is on disk.
    pub fn publish(&self) {
        self.shared.publish(self.view());
    }
}

/// Whether an owner can go on with its turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CaughtUp {
    /// It can.
    Yes,
    /// All messages are answered as far as they can be.
    No,
}
