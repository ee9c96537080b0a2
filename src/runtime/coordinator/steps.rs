//! One step: a command on the state of this turn, and what follows from it once it is stored.

use std::collections::BTreeSet;

use super::ending::EndRequest;
use super::fencing::client_of;
use super::wait::{OnCompletion, WAIT_MS, WaitingRequest};
use super::{AfterCommit, Coordinator, Effects, Step};
use crate::engine::coordinator::rows::PartitionRow;
use crate::engine::coordinator::transactions::InitOutcome;
use crate::engine::partition::Grant;
use crate::engine::txn::end::{EndCause, EndCheck};
use crate::engine::txn::init::{InitRequest, check_timeout};
use crate::engine::txn::{Addition, Txn, TxnClaim};
use crate::engine::{Now, Outcome, PartitionId, Producer, Refusal, ReplyTo, TransactionalId};
use crate::runtime::events::Event;
use crate::runtime::messages::{
    Command, CoordinatorMessage, MoveLogStart, Outgoing, PartitionMessage, Reply, StageOffsets,
};

/// Whether a transaction writes to no partition: there is nothing to seal.
pub(super) fn no_partitions(parts: &BTreeSet<PartitionId>) -> bool {
    parts.is_empty()
}

impl Coordinator {
    /// Runs a step on the upper layer. A refusal is an effect like any other: it may rest on what this turn stores.
    pub(super) fn run(&mut self, step: &Step, now: Now) -> Effects {
        let mut effects = Effects::default();
        match step {
            Step::Request(to, command) => self.dispatch(*to, command, now, &mut effects),
            Step::Decide(id) => self.decide(id, now, &mut effects),
            Step::TimeOut(id) => {
                if let Some(number) = self.state.txns.get(id).and_then(Txn::ongoing).map(|ongoing| ongoing.number) {
                    let want =
                        EndRequest { caller: None, outcome: Outcome::Abort, cause: EndCause::Timeout, client: None };
                    self.request_end(id, number, want, &mut effects);
                }
            }
            Step::GroupTimer(id) => effects.reply_group(self.state.expire_group(id, now)),
            Step::RemoveCompleted(seq) => self.state.remove_pending_markers(*seq),
            Step::Checkpoint(part, point, log_start) => {
                if let Some(stands) = self.state.part(*part).copied() {
                    let log_start = stands.log_start.max(*log_start);
                    self.state.put_part(*part, PartitionRow { point: Some(*point), log_start, ..stands });
                }
            }
            Step::MoveLogStart(moved) => self.move_log_start(moved, &mut effects),
            Step::Upkeep => {
                for id in self.state.expire_ids(self.settings.id_expiration_ms, now) {
                    effects.after_commit.push(AfterCommit::Emit(Event::IdExpired { id }));
                }
                self.state.expire_offsets(self.settings.offsets_retention_ms, now);
            }
            Step::Stop => effects.reply_group(self.state.stop_groups()),
        }
        if let Some((limit, name)) = self.state.take_reached_limit() {
            self.events.warnings().limit_reached(limit, &name, now);
        }
        effects
    }

    /// The log start only ever rises: a checkpoint that was taken before it moved may come behind it.
    fn move_log_start(&mut self, moved: &MoveLogStart, effects: &mut Effects) {
        let MoveLogStart { part, log_start, point, to } = *moved;
        let Some(stands) = self.state.part(part).copied() else {
            // Its topic was deleted meanwhile.
            let gone = Reply::Refused(Refusal::UnknownTopicOrPartition);
            effects.held.extend(to.map(|to| Outgoing::Reply(to, gone)));
            return;
        };
        let row = PartitionRow { point: point.or(stands.point), log_start: stands.log_start.max(log_start), ..stands };
        self.state.put_part(part, row);
        effects.held.push(Outgoing::Partition(part, PartitionMessage::LogStartStored { log_start, to }));
    }

    fn dispatch(&mut self, to: ReplyTo, command: &Command, now: Now, effects: &mut Effects) {
        match command {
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
            Command::Verify { id, producer, part } => {
                match self.state.verify_partition(TxnClaim { id, producer: *producer }, *part) {
                    Ok(_) if self.is_ending(id) => {
                        effects.reply(to, Reply::Refused(Refusal::ConcurrentTransactions));
                    }
                    Ok(number) => {
                        let waits = self.first_unflushed.contains(part);
                        let leaves = if waits { &mut effects.held } else { &mut effects.at_once };
                        leaves.push(self.grant(TxnClaim { id, producer: *producer }, number, *part, now));
                        leaves.push(Outgoing::Reply(to, Reply::Done));
                    }
                    Err(refusal) => effects.reply(to, Reply::Refused(refusal)),
                }
            }
            Command::Reconnected { id, producer, client } => {
                self.record_reconnect(TxnClaim { id, producer: *producer }, client, now);
            }
            Command::StageOffsets(stage) => self.stage_offsets(to, command, stage, now, effects),
            Command::EndTxn { id, producer, outcome, .. } => {
                self.end_txn(to, command, TxnClaim { id, producer: *producer }, *outcome, now, effects)
            }
            Command::WriteMarkers { mark, parts } => {
                parts.iter().for_each(|(part, to)| self.write_marker((*part, *to), mark, now, effects));
            }
            Command::Join(..)
            | Command::Sync(..)
            | Command::Heartbeat(..)
            | Command::Leave(..)
            | Command::CommitOffsets(_)
            | Command::FetchOffsets { .. } => self.ask_group(to, command, now, effects),
            Command::DeleteGroups(ids) => self.delete_groups(to, ids, effects),
            Command::DeleteOffsets(group, parts) => self.delete_offsets(to, group, parts, effects),
            Command::ResetOffsets(id, resets) => effects.reply_result(to, self.state.reset_offsets(id, resets, now)),
            Command::AbortTxn { id } => self.abort_on_request(to, command, id, EndCause::Admin, now, effects),
            Command::Fault(force) => self.force(to, command, force, now, effects),
            Command::Query(show) => effects.reply(to, self.query(show, now)),
            Command::ChangeAccess(by, change) => self.change_access(to, by, change, effects),
            Command::CreateTopics(specs) => self.create_topics(to, specs, effects),
            Command::DeleteTopics(keys) => self.delete_topics(to, keys, effects),
            Command::GrowTopics { specs, validate_only } => self.grow_topics(to, specs, *validate_only, effects),
            Command::ChangeConfigs { resources, validate_only } => {
                self.change_configs(to, resources, *validate_only, effects);
            }
        }
    }

    fn init_producer(
        &mut self,
        to: ReplyTo,
        command: &Command,
        id: &TransactionalId,
        init: InitRequest,
        now: Now,
        effects: &mut Effects,
    ) {
        let named = if id.is_empty() { Err(Refusal::InvalidRequest) } else { Ok(()) };
        if let Err(refusal) = named.and_then(|()| check_timeout(init.timeout_ms, self.settings.max_timeout_ms)) {
            effects.reply(to, Reply::Refused(refusal));
            return;
        }
        let old = self.state.txns.get(id).map(|txn| txn.producer);
        match self.state.init_producer(id, init, now) {
            Ok(InitOutcome::Ready(new)) => {
                self.record_new_producer(command, init, id, old, new, now, effects);
                effects.reply(to, Reply::Producer(new));
            }
            Ok(InitOutcome::AbortFirst { number }) => {
                let client = client_of(command).cloned();
                let want = EndRequest { caller: None, outcome: Outcome::Abort, cause: EndCause::NewOwner, client };
                self.request_end(id, number, want, effects);
                effects.reply(to, Reply::Refused(Refusal::ConcurrentTransactions));
            }
            Err(Refusal::ConcurrentTransactions) => self.wait(to, command, id, now, effects),
            Err(refusal) => effects.reply(to, Reply::Refused(refusal)),
        }
    }

    fn add_to_txn(
        &mut self,
        to: ReplyTo,
        command: &Command,
        claimed: TxnClaim<'_>,
        addition: &Addition,
        now: Now,
        effects: &mut Effects,
    ) {
        let TxnClaim { id, producer } = claimed;
        if self.is_ending(id) {
            self.wait(to, command, id, now, effects);
            return;
        }
        let begins = self.events.is_recorded() && self.state.txns.get(id).is_some_and(|txn| txn.ongoing().is_none());
        match self.state.add_to_txn(claimed, addition, now) {
            Ok(granted) => {
                client_of(command).into_iter().for_each(|client| self.state.record_client(id, client, now));
                if begins {
                    effects.after_commit.push(AfterCommit::Begun { id: id.clone(), number: granted.number, producer });
                }
                if self.events.history().is_some() {
                    effects.after_commit.push(AfterCommit::Added { producer, addition: addition.clone(), offsets: 0 });
                }
                self.first_unflushed.extend(granted.first_ever.iter().copied());
                // The row that says that a partition holds transactions must be on disk before its log can, whoever's
                // add it came with: a start would not look for an open one there. An add that is repeated is answered
                // behind the permissions that are on their way from the first.
                let waits = addition.parts().any(|part| self.first_unflushed.contains(part));
                let leaves = if waits { &mut effects.held } else { &mut effects.at_once };
                let parts = granted.parts.into_iter();
                leaves.extend(parts.map(|part| self.grant(claimed, granted.number, part, now)));
                leaves.push(Outgoing::Reply(to, Reply::Done));
                if !granted.first_ever.is_empty() {
                    effects.held.push(Outgoing::Coordinator(CoordinatorMessage::FirstFlushed(granted.first_ever)));
                }
            }
            Err(refusal) => {
                self.report_stale_producer(command, claimed, refusal, now, effects);
                effects.reply(to, Reply::Refused(refusal));
            }
        }
    }

    /// Whose the id is comes before whether its end is being decided: who is fenced is told so, not to come again
    /// (T-222, T-607c).
    fn stage_offsets(&mut self, to: ReplyTo, command: &Command, stage: &StageOffsets, now: Now, effects: &mut Effects) {
        let StageOffsets { id, producer, group, claim, offsets, .. } = stage;
        let owned = self.state.txn(id).and_then(|txn| txn.check_producer(*producer));
        if owned.is_ok() && self.is_ending(id) {
            self.wait(to, command, id, now, effects);
            return;
        }
        let claimed = TxnClaim { id, producer: *producer };
        let staged = owned.and_then(|()| self.state.stage_for_group(claimed, group, claim, offsets.clone(), now));
        match staged {
            Err(refusal) => self.report_stale_producer(command, claimed, refusal, now, effects),
            Ok(()) if self.state.is_unguarded(group, claim) => {
                let unguarded = Event::UnguardedOffsets { id: id.clone(), group: group.clone() };
                effects.after_commit.push(AfterCommit::Emit(unguarded));
            }
            Ok(()) => {}
        }
        if staged.is_ok() && self.events.history().is_some() {
            let addition = Addition::Group(group.clone());
            effects.after_commit.push(AfterCommit::Added { producer: *producer, addition, offsets: offsets.len() });
        }
        effects.reply_result(to, staged);
    }

    fn end_txn(
        &mut self,
        to: ReplyTo,
        command: &Command,
        claimed: TxnClaim<'_>,
        outcome: Outcome,
        now: Now,
        effects: &mut Effects,
    ) {
        let id = claimed.id;
        match self.state.check_end(claimed, outcome) {
            Ok((EndCheck::Decide, number)) => {
                let asked = Some((to, command.clone()));
                let want = EndRequest { caller: asked, outcome, cause: EndCause::Client, client: None };
                self.request_end(id, number, want, effects);
            }
            Ok((EndCheck::Repeated, _)) => effects.reply(to, Reply::Done),
            Ok((EndCheck::InProgress { same: true }, _)) => {
                let until_mono_ms = now.mono_ms.saturating_add(WAIT_MS);
                let how = OnCompletion::Succeed { outcome, command: command.clone() };
                let waiting = WaitingRequest { to, how, until_mono_ms };
                effects.after_commit.push(AfterCommit::Wait { id: id.clone(), waiting });
            }
            Ok((EndCheck::InProgress { same: false }, _)) => {
                effects.reply(to, Reply::Refused(Refusal::ConcurrentTransactions));
            }
            Err(refusal) => {
                self.report_stale_producer(command, claimed, refusal, now, effects);
                effects.reply(to, Reply::Refused(refusal));
            }
        }
    }

    /// The decision itself, on the state as it is now.
    fn decide(&mut self, id: &TransactionalId, now: Now, effects: &mut Effects) {
        let Some((number, (outcome, cause), sealed)) = self.endings.get(id).and_then(|ending| {
            let decision = ending.ready_decision()?;
            Some((ending.number, decision, ending.log_ends()))
        }) else {
            return;
        };
        let open = self.state.txns.get(id).and_then(Txn::ongoing);
        let took_ms = open.map_or(0, |open| open.age_ms(now));
        let before = self.state.txns.get(id).map(|txn| txn.producer);
        let Ok(seq) = self.state.decide(id, number, (outcome, cause), &sealed, now) else {
            effects.after_commit.push(AfterCommit::Void(id.clone()));
            return;
        };
        before.into_iter().for_each(|old| self.record_fencing_abort(id, old, cause, now, effects));
        effects.after_commit.push(AfterCommit::Decided { id: id.clone(), seq, outcome, cause, took_ms });
    }

    /// Whether an end of the id's transaction is under way, as of this step: gathered for, wanted by an earlier step of
    /// this turn, or owed.
    fn is_ending(&self, id: &TransactionalId) -> bool {
        let open = self.state.txns.get(id).and_then(Txn::ongoing).map(|ongoing| ongoing.number);
        let gathering = self.endings.get(id).is_some_and(|ending| Some(ending.number) == open);
        gathering || open.is_some_and(|number| self.ending_this_turn.contains(&number)) || self.state.is_completing(id)
    }

    /// An end begins with this step: later steps of the turn find the id closed, for the seals go out before anything
    /// that they could let in.
    pub(super) fn request_end(&mut self, id: &TransactionalId, number: u64, want: EndRequest, effects: &mut Effects) {
        self.ending_this_turn.insert(number);
        effects.after_commit.push(AfterCommit::StartEnding { id: id.clone(), number, want });
    }

    /// The permission that a partition needs.
    fn grant(&self, TxnClaim { id, producer }: TxnClaim<'_>, txn_no: u64, part: PartitionId, now: Now) -> Outgoing {
        let open = self.state.txns.get(id).and_then(Txn::ongoing);
        let started_wall_ms = open.map_or(now.wall_ms, |open| open.started_wall_ms);
        Outgoing::Partition(part, PartitionMessage::Grant(Grant { txn: id.clone(), producer, txn_no, started_wall_ms }))
    }

    /// The request waits a short bounded time for the id's decision, then is judged again.
    fn wait(&self, to: ReplyTo, command: &Command, id: &TransactionalId, now: Now, effects: &mut Effects) {
        let until_mono_ms = now.mono_ms.saturating_add(WAIT_MS);
        let waiting = WaitingRequest { to, how: OnCompletion::Retry(command.clone()), until_mono_ms };
        effects.after_commit.push(AfterCommit::Wait { id: id.clone(), waiting });
    }
}

impl Effects {
    pub(super) fn reply(&mut self, to: ReplyTo, answer: Reply) {
        self.held.push(Outgoing::Reply(to, answer));
    }

    pub(super) fn reply_result(&mut self, to: ReplyTo, result: Result<(), Refusal>) {
        self.reply(to, result.map_or_else(Reply::Refused, |()| Reply::Done));
    }
}
