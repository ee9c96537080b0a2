//! An operator's interventions: aborts, WriteTxnMarkers and injected faults. An abort continues in `end_txn.rs`.

use std::sync::Arc;

use oncelog_engine::catalog::TopicPlan;
use oncelog_engine::coordinator::admin_markers::AdminMarkerAction;
use oncelog_engine::coordinator::reset::BrokerResetSummary;
use oncelog_engine::partition::AdminMarker;
use oncelog_engine::txn::TxnState;
use oncelog_engine::txn::end::{EndCause, MarkerState};
use oncelog_engine::{Now, Outcome, PartitionId, Refusal, ReplyTo, TopicId, TransactionalId};

use super::end_txn::EndRequest;
use super::waiting::WaitingRequest;
use super::{AfterCommit, CatalogChange, Coordinator, CoordinatorTurn, Effects};
use crate::audit::requested_markers;
use crate::events::Event;
use crate::messages::CoordinatorFault;
use crate::messages::{Command, Outgoing, PartitionMessage, Reply};
use crate::owners::faults::InjectedFaults;

impl Coordinator {
    /// Aborts the id's open transaction and fences its producer. If an abort is already in progress, waits for that.
    pub(super) fn abort_on_request(
        &mut self,
        to: ReplyTo,
        command: &Arc<Command>,
        id: &TransactionalId,
        cause: EndCause,
        now: Now,
        effects: &mut Effects,
    ) {
        let txn = match self.state.txn_for_admin(id) {
            Ok(txn) => txn,
            Err(refusal) => return effects.reply(to, Reply::Refused(refusal)),
        };
        match (txn.ongoing().map(|ongoing| ongoing.number), self.state.is_completing(id), &txn.state) {
            (Some(number), _, _) => {
                let caller = Some((to, command.clone()));
                let request = EndRequest {
                    caller,
                    resolution: self.abort_for(cause),
                    client: None,
                    author: effects.author.clone(),
                };
                self.request_end(id, number, request, effects);
            }
            (None, true, TxnState::Ended { outcome: Outcome::Abort, .. }) => {
                let waiting = WaitingRequest::for_outcome(to, Outcome::Abort, command.clone(), now);
                effects.after_commit.push(AfterCommit::Wait { id: id.clone(), waiting });
            }
            (None, _, _) => effects.reply(to, Reply::Refused(Refusal::InvalidTxnState)),
        }
    }

    /// The audit line does not wait for the markers, because an abort also takes effect if its request times out.
    pub(super) fn write_admin_markers(
        &mut self,
        mark: &AdminMarker,
        parts: &[(PartitionId, ReplyTo)],
        now: Now,
        effects: &mut Effects,
    ) {
        let mut accepted = Vec::new();
        for &(part, to) in parts {
            match self.write_admin_marker(part, to, mark, now, effects) {
                Ok(()) => accepted.push(part),
                Err(refusal) => effects.reply(to, Reply::Refused(refusal)),
            }
        }
        if !accepted.is_empty() {
            let id = self.state.owner_of(mark.producer.id);
            effects.audit(|| Some(requested_markers(self.state.catalog(), mark, id, &accepted)));
        }
    }

    /// WriteTxnMarkers for one partition. A marker that concerns only the partition is sent without waiting for the
    /// flush, because a grant from a later turn must arrive after it.
    fn write_admin_marker(
        &mut self,
        part: PartitionId,
        to: ReplyTo,
        mark: &AdminMarker,
        now: Now,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        let command = Arc::new(Command::WriteMarkers { mark: *mark, parts: vec![(part, to)] });
        match self.state.check_admin_marker(mark, part)? {
            AdminMarkerAction::PartitionOnly => {
                effects.at_once.push(Outgoing::Partition(part, PartitionMessage::AdminMarker { mark: *mark, to }));
            }
            AdminMarkerAction::AbortTransaction { id, number } => {
                let caller = Some((to, command));
                let request = EndRequest {
                    caller,
                    resolution: self.abort_for(EndCause::Admin),
                    client: None,
                    author: effects.author.clone(),
                };
                self.request_end(&id, number, request, effects);
            }
            AdminMarkerAction::InProgress { id } => {
                let waiting = WaitingRequest::for_outcome(to, mark.outcome, command, now);
                effects.after_commit.push(AfterCommit::Wait { id, waiting });
            }
        }
        Ok(())
    }

    #[must_use]
    pub fn with_faults(self, faults: Option<Arc<InjectedFaults>>) -> Self {
        Self { faults, ..self }
    }

    pub(super) fn inject_fault(
        &mut self,
        to: ReplyTo,
        command: &Arc<Command>,
        fault: &CoordinatorFault,
        now: Now,
        effects: &mut Effects,
    ) {
        match fault {
            CoordinatorFault::TimeOut(id) => self.abort_on_request(to, command, id, EndCause::Timeout, now, effects),
            CoordinatorFault::ReleaseMarkers(decision_ids) => {
                decision_ids.iter().for_each(|decision_id| self.reschedule_markers(*decision_id, now.mono_ms));
                effects.reply(to, Reply::Done);
            }
            CoordinatorFault::Reset(declared) => self.reset(to, declared, now, effects),
        }
    }

    /// Deletes all topics, groups, offsets and open transactions in this turn's commit. Waiting group members get
    /// `NotCoordinator`. Declared topics are created in the same commit, because otherwise a client could auto-create
    /// one with default settings in between.
    fn reset(&mut self, to: ReplyTo, declared: &[(TopicId, String, TopicPlan)], now: Now, effects: &mut Effects) {
        effects.reply_group(self.state.stop_groups());
        let summary = self.state.reset();
        if !summary.parts.is_empty() {
            self.state.raise_epoch(self.settings.incarnation, now);
        }
        let partitions =
            declared.iter().flat_map(|(id, name, planned)| self.state.create_topic(*id, name, planned.clone()));
        let created: Vec<_> = partitions.collect();
        if !summary.parts.is_empty() || !created.is_empty() {
            let deleted = summary.parts.clone();
            effects.after_commit.push(AfterCommit::Catalog(CatalogChange {
                created,
                deleted,
                ..CatalogChange::default()
            }));
        }
        effects.after_commit.push(AfterCommit::Reset(summary.clone()));
        effects.after_commit.push(AfterCommit::Reply(to, Reply::Reset(Box::new(summary))));
    }

    /// Runs the requests again that were waiting for a transaction that the reset deleted.
    pub(super) fn on_reset(&mut self, summary: BrokerResetSummary, now: Now, turn: &mut CoordinatorTurn) {
        for (id, number) in summary.open {
            self.void_seal_attempt(&id, turn);
            self.events.emit(&Event::Discarded { number });
            turn.at_once.extend(self.retry_waiting(&id));
        }
        for (id, number, decision_id) in summary.decisions {
            self.events.emit(&Event::Finished { number, decision_id, all_synced: true, now });
            turn.at_once.extend(self.retry_waiting(&id));
        }
    }

    /// Sets the due time of the markers that have not been requested yet.
    pub(super) fn reschedule_markers(&mut self, decision_id: u64, at_mono_ms: i64) {
        let Some(pending) = self.state.pending_markers.get(&decision_id) else { return };
        let unsent = pending.parts.iter().filter(|(_, part)| matches!(part.state, MarkerState::Due { tries: 0, .. }));
        let parts: Vec<_> = unsent.map(|(part, _)| *part).collect();
        for part in parts {
            self.state.set_marker_state(decision_id, part, MarkerState::Due { at_mono_ms, tries: 0 });
        }
    }
}
