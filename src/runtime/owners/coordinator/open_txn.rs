//! A producer's requests before EndTxn: taking a transactional id, adding partitions and staging offsets.
//!
//! A partition accepts a transactional batch only with a *grant*, which `add_to_txn` sends. A Produce that finds no
//! grant comes to `verify_partition`, which is the usual source of INVALID_TXN_STATE.

use std::sync::Arc;

use oncelog_engine::coordinator::clients::{ClientRowState, LastClient, TxnClient};
use oncelog_engine::coordinator::transactions::{AddedPartitions, InitProducerOutcome};
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::partition::{TxnProtocol, WriteGrant};
use oncelog_engine::txn::end::EndCause;
use oncelog_engine::txn::init::{InitRequest, check_timeout};
use oncelog_engine::txn::lost::replayed_by;
use oncelog_engine::txn::{TxnAddition, TxnClaim, TxnMetadata};
use oncelog_engine::{Now, PartitionId, Producer, Refusal, ReplyTo, TransactionalId};
use oncelog_metrics::FencingReason;

use super::end_txn::EndRequest;
use super::{AfterCommit, Coordinator, CoordinatorTurn, Effects, FlushLevel};
use crate::events::Event;
use crate::events::fencing::FencingEvent;
use crate::messages::{Command, CoordinatorMessage, Outgoing, PartitionMessage, Reply, StageOffsets, TxnSender};

impl Coordinator {
    /// InitProducerId with a transactional id. An open transaction is aborted first, and the client is told to retry.
    pub(super) fn init_producer(
        &mut self,
        to: ReplyTo,
        command: &Arc<Command>,
        id: &TransactionalId,
        init: InitRequest,
        now: Now,
        effects: &mut Effects,
    ) {
        if let Err(refusal) = self.check_init(command, id, init, now) {
            effects.reply(to, Reply::Refused(refusal));
            return;
        }
        let old = self.state.txns.get(id).map(|txn| txn.producer);
        match self.state.init_producer(id, init, now) {
            Ok(InitProducerOutcome::Ready(new)) => {
                self.record_new_producer(command, init, TxnClaim { id, producer: new }, old, now, effects);
                effects.reply(to, Reply::Producer(new));
            }
            Ok(InitProducerOutcome::AbortFirst { number }) => {
                let client = client_of(command).cloned();
                let mut resolution = self.abort_for(EndCause::NewOwner);
                if init.expected.is_some() {
                    // The producer is aborting its own transaction, and will retry with the same epoch (T-144).
                    resolution.protocol = self.settings.config.transactions.protocol();
                }
                self.request_end(id, number, EndRequest { caller: None, resolution, client, author: None }, effects);
                effects.reply(to, Reply::Refused(Refusal::ConcurrentTransactions));
            }
            Err(Refusal::ConcurrentTransactions) => self.wait(to, command, id, now, effects),
            Err(refusal) => {
                if let Some(producer) = init.expected.filter(|producer| self.state.is_from_before_restore(*producer)) {
                    self.report_stale_producer(command, TxnClaim { id, producer }, refusal, now, effects);
                }
                effects.reply(to, Reply::Refused(refusal));
            }
        }
    }

    /// Only the broker itself may take the id of a replay, whose timeout has no limit.
    fn check_init(&self, command: &Command, id: &TransactionalId, init: InitRequest, now: Now) -> Result<(), Refusal> {
        let is_replay = replayed_by(id).is_some();
        if id.is_empty() || is_replay && client_of(command).is_some() {
            return Err(Refusal::InvalidRequest);
        }
        let max_ms =
            if is_replay { i32::MAX } else { self.settings.config.transactions.max_timeout_ms_of(id.as_str()) };
        if init.timeout_ms > max_ms {
            self.events.warnings().timeout_refused(id, init.timeout_ms, max_ms, now);
        }
        check_timeout(init.timeout_ms, max_ms)
    }

    /// AddPartitionsToTxn and AddOffsetsToTxn. The first addition begins the transaction.
    pub(super) fn add_to_txn(
        &mut self,
        to: ReplyTo,
        command: &Arc<Command>,
        claimed: TxnClaim<'_>,
        addition: &TxnAddition,
        now: Now,
        effects: &mut Effects,
    ) {
        let id = claimed.id;
        if self.is_ending(id) {
            self.wait(to, command, id, now, effects);
            return;
        }
        match self.add(command, claimed, addition, now, effects) {
            Ok(granted) => {
                self.first_unflushed.extend(granted.first_ever.iter().copied());
                // Startup looks for open transactions only in partitions that are flagged as transactional. The flag
                // must therefore be on disk before any grant is sent, even if another request set it. Holding the reply
                // also keeps a repeated request after the grants of the first one.
                let waits = !self.first_unflushed.is_empty()
                    && addition.parts().any(|part| self.first_unflushed.contains(part));
                let outbox = if waits { &mut effects.held } else { &mut effects.at_once };
                for part in granted.parts.iter().filter(|part| self.may_grant(**part)) {
                    outbox.push(self.grant(claimed, granted.number, granted.started_wall_ms, *part));
                }
                // A cluster's cache does not survive a kill, so there the client waits until the row is confirmed.
                let is_held = self.settings.config.cluster.is_enabled
                    && matches!(**command, Command::Add { is_implicit: false, .. })
                    && !is_in(Bug::AdditionNotConfirmed);
                if is_held || waits { &mut effects.held } else { &mut effects.at_once }
                    .push(Outgoing::Reply(to, Reply::Done));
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

    /// Adds partitions or a group to the state, and reports that. The caller sends the grants and the reply.
    pub(super) fn add(
        &mut self,
        command: &Command,
        claimed: TxnClaim<'_>,
        addition: &TxnAddition,
        now: Now,
        effects: &mut Effects,
    ) -> Result<AddedPartitions, Refusal> {
        let TxnClaim { id, producer } = claimed;
        let added = self.state.add_to_txn(claimed, addition, now)?;
        if let Some(client) = client_of(command) {
            self.state.record_client(id, client, now);
        }
        if added.begins && self.events.is_recorded() {
            effects.emit(Event::Begun { id: id.clone(), number: added.number, producer, now });
        }
        if self.events.has_timelines() {
            effects.emit(Event::Added { producer, addition: addition.clone(), offsets: Box::default() });
        }
        Ok(added)
    }

    /// Handles a transactional Produce for which the partition has no grant. If the partition is in the producer's open
    /// transaction, the grant is sent again. If it is not, the Produce gets INVALID_TXN_STATE.
    pub(super) fn verify_partition(
        &self,
        to: ReplyTo,
        command: &Command,
        claimed: TxnClaim<'_>,
        part: PartitionId,
        now: Now,
        effects: &mut Effects,
    ) {
        match self.state.verify_partition(claimed, part) {
            Ok(_) if self.is_ending(claimed.id) || !self.may_grant(part) => {
                effects.reply(to, Reply::Refused(Refusal::ConcurrentTransactions));
            }
            Ok(number) => {
                let waits = self.first_unflushed.contains(&part);
                let outbox = if waits { &mut effects.held } else { &mut effects.at_once };
                let open = self.state.txns.get(claimed.id).and_then(TxnMetadata::ongoing);
                outbox.push(self.grant(claimed, number, open.map_or(now.wall_ms, |open| open.started_wall_ms), part));
                outbox.push(Outgoing::Reply(to, Reply::Done));
            }
            Err(refusal) => {
                if self.state.is_from_before_restore(claimed.producer) {
                    self.report_stale_producer(command, claimed, refusal, now, effects);
                }
                effects.reply(to, Reply::Refused(refusal));
            }
        }
    }

    fn may_grant(&self, part: PartitionId) -> bool {
        self.unretired.is_empty() || self.unretired.range((part, 0)..=(part, u64::MAX)).next().is_none()
    }

    /// Lets the partition have grants again once the retirement of its last such marker is on disk.
    pub(super) fn on_retired(&mut self, part: PartitionId, decision_id: u64, turn: &mut CoordinatorTurn) {
        if self.unretired.remove(&(part, decision_id)) && self.may_grant(part) {
            self.first_unflushed.insert(part);
            turn.needs = FlushLevel::Disk;
            turn.held.push(Outgoing::Coordinator(CoordinatorMessage::FirstFlushed(vec![part])));
        }
    }

    /// TxnOffsetCommit. The producer is checked first, so a fenced producer gets that error rather than being told to
    /// retry (T-222, T-607c).
    pub(super) fn stage_offsets(
        &mut self,
        to: ReplyTo,
        command: &Arc<Command>,
        stage: &StageOffsets,
        now: Now,
        effects: &mut Effects,
    ) {
        let StageOffsets { id, producer, group, claim, offsets, .. } = stage;
        let owned = self.state.txn(id).and_then(|txn| txn.check_producer(*producer));
        if owned.is_ok() && self.is_ending(id) {
            self.wait(to, command, id, now, effects);
            return;
        }
        let claimed = TxnClaim { id, producer: *producer };
        let added = owned.and_then(|()| match stage.protocol {
            TxnProtocol::Classic => Ok(()),
            TxnProtocol::EpochPerTransaction => {
                self.add(command, claimed, &TxnAddition::Group(group.clone()), now, effects).map(drop)
            }
        });
        let staged = added.and_then(|()| self.stage_unless_probed(stage, now, effects));
        match staged {
            Err(refusal) => self.report_stale_producer(command, claimed, refusal, now, effects),
            Ok(()) if self.state.is_unguarded(group, claim) => {
                effects.emit(Event::UnguardedOffsets { id: id.clone(), group: group.clone() });
            }
            Ok(()) => {}
        }
        if staged.is_ok()
            && let Some(overtaking) = self.state.note_earlier_commits(id, group, claim, offsets, now)
        {
            effects.after_commit.push(AfterCommit::Overtaken(Box::new(overtaking)));
        }
        if staged.is_ok() && self.events.has_timelines() {
            let addition = TxnAddition::Group(group.clone());
            let offsets = offsets.iter().map(|(part, position)| (*part, position.offset)).collect();
            effects.emit(Event::Added { producer: *producer, addition, offsets });
        }
        effects.reply_result(to, staged);
    }

    /// Records the client that took an id with no open transaction. A producer that sends its current epoch is
    /// recovering, so it does not count as a takeover.
    fn record_new_producer(
        &mut self,
        command: &Command,
        init: InitRequest,
        TxnClaim { id, producer: new }: TxnClaim<'_>,
        old: Option<Producer>,
        now: Now,
        effects: &mut Effects,
    ) {
        let Command::InitProducer { client: Some(TxnSender { client, origin }), .. } = command else {
            if let Some(old) = old
                && let Some(author) = &effects.author
            {
                let old_client = self.state.client_of(id).cloned();
                let reason = FencingReason::Admin;
                let fencing =
                    FencingEvent { id: id.clone(), old, new, reason, old_client, new_client: None, aborts: false, now };
                self.record_fencing(&fencing, Some(author));
            }
            return self.state.record_fenced(id);
        };
        self.state.record_origin(id, *origin);
        if init.expected.is_some() {
            return self.state.record_client(id, client, now);
        }
        if let Some(mut probe) = self.probe() {
            probe.note_new_producer(id);
        }
        let before = self.record_takeover(id, client, now);
        if let (Some(old), Some(before)) = (old, before) {
            let id = id.clone();
            let reason = FencingReason::InitProducerId;
            let old_client = Some(before);
            let new_client = Some(Arc::clone(client));
            let fencing = FencingEvent { id, old, new, reason, old_client, new_client, aborts: false, now };
            self.record_fencing(&fencing, None);
            effects.fenced(fencing);
        }
    }

    pub(super) fn record_takeover(
        &mut self,
        id: &TransactionalId,
        client: &Arc<TxnClient>,
        now: Now,
    ) -> Option<LastClient> {
        let connected = self.events.connected();
        self.state.record_takeover(id, client, &|before| connected.has(before), now)
    }

    /// Records the new address of a client whose transaction was open at startup.
    pub(super) fn record_reconnect(
        &mut self,
        TxnClaim { id, producer }: TxnClaim<'_>,
        client: &Arc<TxnClient>,
        now: Now,
    ) {
        if self.state.txns.get(id).is_some_and(|txn| txn.producer == producer) {
            self.state.record_client(id, client, now);
        }
    }

    /// Reports a request that was refused because its producer had been fenced.
    pub(super) fn report_stale_producer(
        &self,
        command: &Command,
        claimed: TxnClaim<'_>,
        refusal: Refusal,
        now: Now,
        effects: &mut Effects,
    ) {
        let TxnClaim { id, producer: old } = claimed;
        let is_stale = matches!(refusal, Refusal::ProducerFenced | Refusal::InvalidProducerIdMapping);
        let reason = if is_stale && self.state.is_from_before_restore(old) {
            FencingReason::Restore
        } else if refusal == Refusal::ProducerFenced {
            FencingReason::StaleEpoch
        } else {
            return;
        };
        let new = self.state.txns.get(id).map_or(old, |txn| txn.producer);
        let holder = self.state.client_of(id).filter(|holder| holder.owns_id);
        let stale_client = |client: &Arc<TxnClient>| LastClient {
            client: Arc::clone(client),
            seen_wall_ms: now.wall_ms,
            owns_id: false,
            takeover: None,
            row_state: ClientRowState::InMemory,
        };
        let old_client = client_of(command).map(stale_client);
        let new_client = holder.map(|holder| Arc::clone(&holder.client));
        effects.fenced(FencingEvent { id: id.clone(), old, new, reason, old_client, new_client, aborts: false, now });
    }

    fn grant(
        &self,
        TxnClaim { id, producer }: TxnClaim<'_>,
        txn_no: u64,
        started_wall_ms: i64,
        part: PartitionId,
    ) -> Outgoing {
        let carrier = self.state.carrier_of_batches(id);
        let grant = WriteGrant { txn: id.clone(), producer, txn_no, started_wall_ms, carrier };
        Outgoing::Partition(part, PartitionMessage::Grant(grant))
    }
}

fn client_of(command: &Command) -> Option<&Arc<TxnClient>> {
    match command {
        Command::InitProducer { client, .. }
        | Command::Add { client, .. }
        | Command::EndTxn { client, .. }
        | Command::StageOffsets(StageOffsets { client, .. }) => client.as_ref().map(|sender| &sender.client),
        Command::Reconnected { client, .. } => Some(client),
        Command::Verify { .. }
        | Command::ForbidCommit { .. }
        | Command::Confirm
        | Command::WriteMarkers { .. }
        | Command::AbortTxn { .. }
        | Command::DismissLostCommit(_)
        | Command::Fault(_)
        | Command::LimitState(_)
        | Command::Query(_)
        | Command::Join(..)
        | Command::Sync(..)
        | Command::Heartbeat(..)
        | Command::RenewSession(..)
        | Command::Leave(..)
        | Command::ConsumerHeartbeat(..)
        | Command::StreamsHeartbeat(..)
        | Command::Share(_)
        | Command::History(_)
        | Command::CommitOffsets(_)
        | Command::FetchOffsets { .. }
        | Command::DeleteGroups(_)
        | Command::DeleteOffsets(..)
        | Command::ResetOffsets(..)
        | Command::CreateTopics(_)
        | Command::DeleteTopics(_)
        | Command::GrowTopics { .. }
        | Command::StoreDeclarations(_)
        | Command::StoreAudit(_)
        | Command::Reassign(_)
        | Command::ChangeAccess(_)
        | Command::Audited(..)
        | Command::ChangeConfigs { .. } => None,
    }
}
