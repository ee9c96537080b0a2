//! A tool's marker: ended as a whole by a decision, waited for, or sent on to the partition.

use super::ending::EndRequest;
use super::wait::{OnCompletion, WaitingRequest, max_wait_ms};
use super::{AfterCommit, Coordinator, Effects};
use crate::engine::coordinator::admin_markers::AdminMarkerAction;
use crate::engine::partition::AdminMarker;
use crate::engine::txn::TxnState;
use crate::engine::txn::end::EndCause;
use crate::engine::{Now, Outcome, PartitionId, Refusal, ReplyTo, TransactionalId};
use crate::runtime::messages::{Command, Outgoing, PartitionMessage, Reply};

impl Coordinator {
    /// One marker for one partition. It goes on to the partition at once, not when this turn's rows are flushed: a permission
    /// that a later turn gives there must come behind it.
    pub(super) fn write_marker(
        &mut self,
        (part, to): (PartitionId, ReplyTo),
        mark: &AdminMarker,
        now: Now,
        effects: &mut Effects,
    ) {
        let command = Command::WriteMarkers { mark: *mark, parts: vec![(part, to)] };
        match self.state.check_admin_marker(mark, part) {
            Ok(AdminMarkerAction::PartitionOnly) => {
                effects.at_once.push(Outgoing::Partition(part, PartitionMessage::AdminMarker { mark: *mark, to }));
            }
            Ok(AdminMarkerAction::AbortTransaction { id, number }) => {
                let asked = Some((to, command));
                let want = EndRequest { caller: asked, outcome: mark.outcome, cause: EndCause::Admin, client: None };
                self.request_end(&id, number, want, effects);
            }
            Ok(AdminMarkerAction::InProgress { id }) => {
                let until_mono_ms = now.mono_ms.saturating_add(max_wait_ms(&command));
                let how = OnCompletion::Succeed { outcome: mark.outcome, command };
                effects.after_commit.push(AfterCommit::Wait { id, waiting: WaitingRequest { to, how, until_mono_ms } });
            }
            Err(refusal) => effects.reply(to, Reply::Refused(refusal)),
        }
    }

    /// An open transaction is aborted, and its producer fenced. One whose abort is being carried out is waited for; where
    /// nothing is open there is nothing to abort.
    pub(super) fn abort_on_request(
        &mut self,
        to: ReplyTo,
        command: &Command,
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
                let asked = Some((to, command.clone()));
                self.request_end(
                    id,
                    number,
                    EndRequest { caller: asked, outcome: Outcome::Abort, cause, client: None },
                    effects,
                );
            }
            (None, true, TxnState::Ended { outcome: Outcome::Abort, .. }) => {
                let until_mono_ms = now.mono_ms.saturating_add(max_wait_ms(command));
                let how = OnCompletion::Succeed { outcome: Outcome::Abort, command: command.clone() };
                effects
                    .after_commit
                    .push(AfterCommit::Wait { id: id.clone(), waiting: WaitingRequest { to, how, until_mono_ms } });
            }
            (None, _, _) => effects.reply(to, Reply::Refused(Refusal::InvalidTxnState)),
        }
    }
}
