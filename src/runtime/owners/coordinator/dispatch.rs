//! Passes each command to the method that decides it.

use std::sync::Arc;

use oncelog_engine::txn::end::{EndCause, TxnResolution};
use oncelog_engine::txn::init::InitRequest;
use oncelog_engine::txn::late::RequestKind;
use oncelog_engine::txn::{TxnAddition, TxnClaim};
use oncelog_engine::{Now, Producer, Refusal, ReplyTo};

use super::{Coordinator, Effects};
use crate::messages::{Command, Reply};

impl Coordinator {
    pub(super) fn dispatch(&mut self, to: ReplyTo, command: &Arc<Command>, now: Now, effects: &mut Effects) {
        if let Err(refusal) = self.check_origin(command) {
            return effects.reply(to, Reply::Refused(refusal));
        }
        match &**command {
            Command::InitProducer { id: None, .. } => {
                let id = self.state.allocate_producer_id();
                effects.reply(to, Reply::Producer(Producer { id, epoch: 0 }));
            }
            Command::InitProducer { id: Some(id), timeout_ms, expected, .. } => {
                let init = InitRequest { timeout_ms: *timeout_ms, expected: *expected };
                self.init_producer(to, command, id, init, now, effects);
            }
            Command::Add { id, producer, addition, .. } => {
                self.add_to_txn(to, command, TxnClaim { id, producer: *producer }, addition, now, effects);
            }
            Command::Confirm => effects.reply(to, Reply::Done),
            Command::Verify { id, producer, part } => {
                self.verify_partition(to, command, TxnClaim { id, producer: *producer }, *part, now, effects);
            }
            Command::ForbidCommit { id, number } => {
                self.state.forbid_commit(id, *number);
                effects.reply(to, Reply::Done);
            }
            Command::Reconnected { id, producer, client } => {
                self.record_reconnect(TxnClaim { id, producer: *producer }, client, now);
            }
            Command::StageOffsets(stage) => self.stage_offsets(to, command, stage, now, effects),
            Command::EndTxn { id, producer, outcome, protocol, .. } => {
                let requested = TxnResolution { outcome: *outcome, cause: EndCause::Client, protocol: *protocol };
                self.end_txn(to, command, TxnClaim { id, producer: *producer }, requested, now, effects)
            }
            Command::WriteMarkers { mark, parts } => self.write_admin_markers(mark, parts, now, effects),
            Command::Join(id, join) => {
                self.observe_join(id, join.member.is_empty(), effects);
                effects.reply_group(self.state.join(id, join, to, &self.settings.groups, now));
            }
            Command::Sync(id, sync) => effects.reply_group(self.state.sync(id, sync, to, now)),
            Command::Heartbeat(id, claim) => effects.reply_group(self.state.heartbeat(id, claim, to, now)),
            Command::RenewSession(id, member) => self.state.renew_session(id, member, now),
            Command::Leave(id, leaving) => effects.reply_group(self.state.leave(id, leaving, to, now)),
            Command::ConsumerHeartbeat(id, request) => self.consumer_heartbeat(to, id, request, now, effects),
            Command::StreamsHeartbeat(id, request) => self.streams_heartbeat(to, id, request, now, effects),
            Command::Share(command) => self.share(to, command, now, effects),
            Command::History(command) => self.serve_history(to, command, effects),
            Command::CommitOffsets(commit) => {
                let committed = self.commit_offsets(commit, now, effects);
                effects.reply_result(to, committed);
            }
            Command::FetchOffsets { group, member, parts, require_stable } => {
                effects.reply(to, self.fetch_offsets(group, member.as_ref(), parts.as_deref(), *require_stable));
            }
            Command::DeleteGroups(ids) => self.delete_groups(to, ids, now, effects),
            Command::DeleteOffsets(group, parts) => self.delete_offsets(to, group, parts, now, effects),
            Command::LimitState(bytes) => {
                self.state.limit_state(*bytes);
                effects.at_once.push(crate::messages::Outgoing::Reply(to, Reply::Done));
            }
            Command::ResetOffsets(id, resets) => self.reset_offsets(to, id, resets, now, effects),
            Command::AbortTxn { id, seen } if self.state.describe_txn(id).is_ok_and(|txn| !seen.is(&txn)) => {
                effects.reply(to, Reply::Refused(Refusal::ProducerFenced));
            }
            Command::AbortTxn { id, .. } => self.abort_on_request(to, command, id, EndCause::Admin, now, effects),
            Command::DismissLostCommit(number) => effects.reply_result(to, self.state.dismiss_lost_commit(*number)),
            Command::Fault(fault) => self.inject_fault(to, command, fault, now, effects),
            Command::Query(query) => effects.reply(to, self.query(query, now)),
            Command::Audited(author, command) => self.run_audited(to, author, command, now, effects),
            Command::ChangeAccess(change) => self.change_access(to, change, effects),
            Command::CreateTopics(specs) => self.create_topics(to, specs, effects),
            Command::DeleteTopics(keys) => self.delete_topics(to, keys, now, effects),
            Command::GrowTopics { specs, validate_only } => self.grow_topics(to, specs, *validate_only, effects),
            Command::StoreDeclarations(specs) => self.store_declarations(to, specs, effects),
            Command::StoreAudit(checkpoint) => effects.reply_result(to, self.state.store_audit(checkpoint)),
            Command::Reassign(reassignment) => self.reassign(to, reassignment, effects),
            Command::ChangeConfigs { resources, validate_only } => {
                self.change_configs(to, resources, *validate_only, effects);
            }
        }
    }

    /// Refuses a client's request that may be late. A request that has waited is checked again, because its client may
    /// have gone on meanwhile. An implicit addition is left to the check of its batch.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other command acts on a transaction for a producer")]
    pub(super) fn check_origin(&mut self, command: &Command) -> Result<(), Refusal> {
        let (id, producer, kind, sender) = match command {
            Command::InitProducer { id: Some(id), client, .. } => (id, None, RequestKind::Init, client),
            Command::Add { id, producer, addition, client, is_implicit: false } => {
                let kind = if matches!(addition, TxnAddition::Group(_)) {
                    RequestKind::AddOffsets
                } else {
                    RequestKind::AddPartitions
                };
                (id, Some(*producer), kind, client)
            }
            Command::EndTxn { id, producer, outcome, client, .. } => {
                (id, Some(*producer), RequestKind::End(*outcome), client)
            }
            Command::StageOffsets(stage) => (&stage.id, Some(stage.producer), RequestKind::Offsets, &stage.client),
            _ => return Ok(()),
        };
        sender.as_ref().map_or(Ok(()), |sender| self.state.check_origin(id, producer, kind, sender.origin))
    }
}
