//! What an owner does after a failed write, until its memory matches its files again.

use oncelog_engine::Refusal;
use oncelog_engine::partition::RetryCause;
use oncelog_store::StoreError;

use super::{BufferedSeal, SEALED_DAMAGED, TurnBuffer, seal_report};
use crate::messages::{
    CoordinatorMessage, MarkerStatus, Outgoing, PartitionMessage, Reply, SealState, SealedPartition,
};
use crate::owners::partition::ownerless::{reply_damaged, reply_unopened};
use crate::owners::partition::{MemoryState, PartitionOwner, PartitionTurn};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CaughtUp {
    Yes,
    No,
}

impl PartitionOwner {
    /// Refuses every write of the turn and reloads the partition, because memory includes batches that the file lacks.
    /// Every request gets a reply, even if the reload finds damage.
    pub(super) fn after_failed_write(
        &mut self,
        buffer: &mut TurnBuffer,
        error: &StoreError,
        turn: &mut PartitionTurn,
    ) -> Result<(), StoreError> {
        self.warn("append refused", error);
        turn.at_once.extend(buffer.on_failure.drain(..).map(|(to, reply)| Outgoing::Reply(to, reply)));
        let reloaded = self.reload();
        for header in &buffer.sequenced {
            self.engine.pending_retries().record(header, RetryCause::Storage, self.last_turn);
        }
        let result = match reloaded {
            Ok(()) | Err(StoreError::Full(_) | StoreError::Busy(_)) => MarkerStatus::Failed(Refusal::KafkaStorageError),
            Err(StoreError::Damaged(damage)) => {
                turn.damaged = Some(damage);
                MarkerStatus::Parked
            }
            Err(error @ (StoreError::Broken(_) | StoreError::Deposed(_) | StoreError::NewerFormat(_))) => {
                return Err(error);
            }
        };
        if !buffer.decision_ids.is_empty() {
            turn.at_once.push(Outgoing::Coordinator(CoordinatorMessage::MarkersWritten(
                self.part,
                std::mem::take(&mut buffer.decision_ids),
                result,
            )));
        }
        // A seal may have covered batches of the failed write.
        for BufferedSeal { seal, producer_id, end } in &mut buffer.seals {
            *end = self.log.next_offset().min(*end);
            seal.records = self.engine.open_records(*producer_id, *end);
        }
        if turn.damaged.is_some() {
            let seals = buffer.seals.drain(..);
            turn.at_once.extend(seals.map(|BufferedSeal { seal, .. }| seal_report(seal, SEALED_DAMAGED)));
            return Ok(());
        }
        if self.waits_for_space() {
            self.warn("the partition refuses writes until its files can be read again", error);
        }
        buffer.seals.drain(..).for_each(|BufferedSeal { seal, end, .. }| self.report_seal(seal, end, turn));
        Ok(())
    }

    /// Retries a failed reload before a turn. If it fails again, the messages are handled here and the turn is over.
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
            Err(StoreError::Damaged(damage)) => {
                let part = self.part;
                let messages = std::mem::take(messages).into_iter();
                turn.at_once = messages.filter_map(|message| reply_damaged(part, message)).collect();
                turn.damaged = Some(damage);
                Ok(CaughtUp::No)
            }
            Err(error @ (StoreError::Broken(_) | StoreError::Deposed(_) | StoreError::NewerFormat(_))) => Err(error),
        }
    }

    /// Remembers grants and seals for the reload. A seal can report the log end, because the failed write was undone.
    fn handle_on_full_disk(&mut self, message: PartitionMessage, turn: &mut PartitionTurn) {
        match message {
            PartitionMessage::Grant(grant) => self.grant(grant),
            PartitionMessage::Seal { id, producer_id, number, attempt } => {
                self.seal(producer_id, number);
                let end = self.log.next_offset();
                let records = self.engine.open_records(producer_id, end);
                let seal =
                    SealedPartition { id, number, attempt, part: self.part, state: SealState::Requested, records };
                self.report_seal(seal, end, turn);
            }
            PartitionMessage::Unseal { producer_id, number } => self.unseal(producer_id, number),
            // The new start is stored, so it can be published. The reload removes the segments below it.
            PartitionMessage::LogStartStored { log_start, to, .. } => {
                self.source.row.log_start = self.source.row.log_start.max(log_start);
                self.shared.move_log_start(log_start);
                turn.at_once.extend(to.map(|to| Outgoing::Reply(to, Reply::LogStart(log_start))));
            }
            PartitionMessage::Configure(config) => self.configure(config),
            PartitionMessage::Missed(header, cause) => {
                self.engine.pending_retries().record(&header, cause, self.last_turn)
            }
            PartitionMessage::Append(append) => {
                self.engine.pending_retries().record(&append.header, RetryCause::Storage, self.last_turn);
                turn.at_once.extend(reply_unopened(self.part, PartitionMessage::Append(append)));
            }
            message @ (PartitionMessage::ApplyRetention
            | PartitionMessage::DeleteRecords { .. }
            | PartitionMessage::Trim(_)
            | PartitionMessage::LogStartRefused { .. }
            | PartitionMessage::Unlink
            | PartitionMessage::Compact(_)
            | PartitionMessage::WriteMarkers(_)
            | PartitionMessage::AdminMarker { .. }
            | PartitionMessage::Describe(_)
            | PartitionMessage::Idle
            | PartitionMessage::CloseFile
            | PartitionMessage::Load
            | PartitionMessage::Drop
            | PartitionMessage::Close) => turn.at_once.extend(reply_unopened(self.part, message)),
        }
    }

    /// Logs a storage error, with a rate limit.
    pub(in crate::owners::partition) fn warn(&self, what: &'static str, error: &StoreError) {
        self.settings.events.warnings().storage_error(what, self.part, error, self.last_turn);
    }
}
