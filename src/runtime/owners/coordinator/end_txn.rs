//! The end of a transaction, from the request to the reply. The sections of this file follow the steps below.
//!
//! **A transaction may commit** when three checks pass: `engine::txn::end::check_end` accepts the request,
//! [`Ending::ready_decision`] finds its records on disk in every partition and no request that fences its producer, and
//! it is still open when [`Coordinator::decide`] runs. With `durability = "relaxed"`, "on disk" means only written,
//! here and below.
//!
//! `api/end_txn.rs` decodes an EndTxn and calls `Broker::end_txn`. The `Router` registers a pending reply and puts the
//! command into the coordinator's `CoordinatorInbox`, and [`Coordinator::turn`] dispatches it to this file.
//!
//! 1. **Validate.** `CoordinatorState::check_end` checks the producer id, the epoch and the transaction's state. The usual
//!    EndTxn passes that check in `early_end.rs`, and goes straight to step 2. Every other one reaches `end_txn`, where a
//!    repeat of a completed decision succeeds. A timeout, a new producer (`open_txn.rs`) and an operator (`operator.rs`) join at
//!    `request_end` with an abort that raises the epoch. From here on nothing can be added to the transaction.
//! 2. **Seal.** `start_seal_attempt` sends `Seal` to each partition. `PartitionOwner::handle` closes the grant, so no
//!    later batch belongs to the transaction. The partition reports its log end to `on_sealed`, and whether the log is
//!    on disk up to there. Seals decide nothing and can be undone. An idle partition that has flushed the
//!    transaction's records is sealed without messages, so steps 1 to 3 usually take one turn (`early_end.rs`).
//! 3. **Decide.** `decide` calls `CoordinatorState::decide`, and `store_steps` writes the outcome, the transaction's
//!    offsets, the list of pending markers and the history's entry in one SQLite commit. That commit is the point of no return.
//!    Then `on_decided` makes the request wait for the markers. On a full disk, `on_decision_refused` runs instead.
//!    What only records or explains a decision is in `observers.rs`.
//! 4. **Write markers.** `send_markers` adds them to the turn. `GroupCommit::commit` queues the decision in the journal
//!    before it releases them to `PartitionOwner::write_marker`, so one flush normally covers both. Readers then see
//!    the new last stable offset, and the partition reports to `on_marker_result`. After a crash, `runtime/recovery/mod.rs`
//!    writes the markers that are still pending.
//! 5. **Complete and reply.** `complete_decisions` frees the id and publishes the offsets. `reply_to_waiting` sends the
//!    reply, which `Router::deliver` hands to `Broker::end_txn`. The next decision's commit removes the list of markers.
//!
//! Steps 2 to 5 emit [`Event`]s, which log lines, metrics, traces and the console's timelines read. For a commit
//! the order is `EndRequested`, `SealedPartition`, `Decided`, `MarkerRequested`, `MarkerAppended`, `MarkerReported`,
//! `Completed`, `Finished`.

use std::sync::Arc;

use smallvec::SmallVec;

use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::sorted::MapEntry;
use oncelog_engine::txn::end::{
    EndCause, EndTxnCheck, MarkerState, PendingMarkers, RETRY_FIRST_MS, RETRY_MAX_MS, TxnResolution, after_failure,
};
use oncelog_engine::txn::lost::{AbortedBy, TxnRecordRange};
use oncelog_engine::txn::{OngoingTxn, TxnAddition, TxnClaim, TxnMetadata};
use oncelog_engine::{Now, Offset, Outcome, PartitionId, Producer, Refusal, ReplyTo, SortedMap, TransactionalId};

use super::history::EntrySpace;
use super::waiting::{OnCompletion, WaitingRequest};
use super::{AfterCommit, Coordinator, CoordinatorTurn, Effects, Step, TrySeal};
use crate::audit::ChangeAuthor;
use crate::events::{Event, TxnDecision};
use crate::messages::CoordinatorFault;
use crate::messages::{
    Command, CoordinatorMessage, DecisionIds, MarkerStatus, Outgoing, PartitionMessage, Reply, SealReport, SealState,
    SealedPartition,
};

// ---- 1. Validate ----

#[derive(Debug, Clone)]
pub(super) struct EndRequest {
    /// The waiting caller and its command. A timeout has no caller, and a new producer is told to retry instead.
    pub(super) caller: Option<(ReplyTo, Arc<Command>)>,
    pub(super) resolution: TxnResolution,
    /// The client that is taking over the transactional id, if any.
    pub(super) client: Option<Arc<TxnClient>>,
    /// The operator who asks for an abort.
    pub(super) author: Option<Box<ChangeAuthor>>,
}

impl Coordinator {
    /// Validates a client's EndTxn (T-253).
    pub(super) fn end_txn(
        &mut self,
        to: ReplyTo,
        command: &Arc<Command>,
        claimed: TxnClaim<'_>,
        resolution: TxnResolution,
        now: Now,
        effects: &mut Effects,
    ) {
        let id = claimed.id;
        let outcome = resolution.outcome;
        let request = || EndRequest { caller: Some((to, command.clone())), resolution, client: None, author: None };
        let checked = self.state.check_end(claimed, outcome, resolution.protocol);
        // Version 5 is told to retry while the abort's markers are pending, and its client may not live to do that.
        if outcome == Outcome::Commit && !matches!(checked, Ok((EndTxnCheck::Decide, _))) {
            if let Some(lost) = self.state.note_refused_commit(claimed, now) {
                effects.emit(Event::CommitLost(lost));
            } else if self.state.was_aborted_by_restore(claimed) {
                effects.emit(Event::CommitAfterRestore { id: id.clone(), now });
            }
        }
        match checked {
            Ok((EndTxnCheck::Decide, number)) => self.request_end(id, number, request(), effects),
            Ok((EndTxnCheck::EndEmpty, _)) => {
                match self.add(command, claimed, &TxnAddition::of_parts([]), now, effects) {
                    Ok(begun) => self.request_end(id, begun.number, request(), effects),
                    Err(refusal) => effects.reply(to, Reply::Refused(refusal)),
                }
            }
            Ok((EndTxnCheck::Repeated, _)) => effects.reply(to, success(command, || self.producer_of(id))),
            Ok((EndTxnCheck::InProgress { same: true }, _)) => {
                let waiting = WaitingRequest::for_outcome(to, outcome, command.clone(), now);
                effects.after_commit.push(AfterCommit::Wait { id: id.clone(), waiting });
            }
            Ok((EndTxnCheck::InProgress { same: false }, _)) => {
                effects.reply(to, Reply::Refused(Refusal::ConcurrentTransactions));
            }
            Err(refusal) => {
                self.report_stale_producer(command, claimed, refusal, now, effects);
                effects.reply(to, Reply::Refused(refusal));
            }
        }
    }

    /// Aborts a transaction that has outlived its timeout.
    pub(super) fn time_out(&mut self, id: &TransactionalId, effects: &mut Effects) {
        if let Some(number) = self.state.txns.get(id).and_then(TxnMetadata::ongoing).map(|ongoing| ongoing.number) {
            let request =
                EndRequest { caller: None, resolution: self.abort_for(EndCause::Timeout), client: None, author: None };
            self.request_end(id, number, request, effects);
        }
    }

    /// Returns an abort that the producer did not request. Only after a timeout can it continue (T-607e).
    pub(super) fn abort_for(&self, cause: EndCause) -> TxnResolution {
        let protocol = if cause == EndCause::Timeout {
            self.settings.config.transactions.protocol()
        } else {
            TxnProtocol::Classic
        };
        TxnResolution { outcome: Outcome::Abort, cause, protocol }
    }

    /// Starts every end of a transaction. Later steps of this turn must already see the id as ending, or they could
    /// send a grant that arrives after the seals.
    pub(super) fn request_end(
        &mut self,
        id: &TransactionalId,
        number: u64,
        request: EndRequest,
        effects: &mut Effects,
    ) {
        self.ending_this_turn.insert(number);
        effects.after_commit.push(AfterCommit::StartEnding(SealAttempt { id: id.clone(), number, request }));
    }

    /// Whether the id's transaction is being sealed, has pending markers, or has an end request from earlier in this
    /// turn.
    pub(super) fn is_ending(&self, id: &TransactionalId) -> bool {
        self.is_sealing(id) || self.state.is_completing(id)
    }

    /// Like [`is_ending`](Self::is_ending), but only up to the decision.
    fn is_sealing(&self, id: &TransactionalId) -> bool {
        let is_sealing = |open: &OngoingTxn| {
            self.ending_this_turn.contains(&open.number)
                || self.endings.get(id).is_some_and(|ending| ending.number == open.number)
        };
        let is_any = !self.ending_this_turn.is_empty() || self.endings.contains_key(id);
        is_any && self.state.txns.get(id).and_then(TxnMetadata::ongoing).is_some_and(is_sealing)
    }

    pub(super) fn is_being_fenced(&self, id: &TransactionalId) -> bool {
        self.endings.get(id).is_some_and(|ending| ending.fencing().is_some())
    }
}

// ---- 2. Seal ----

/// A validated request to end transaction `number`.
#[derive(Debug)]
pub(super) struct SealAttempt {
    pub(super) id: TransactionalId,
    pub(super) number: u64,
    pub(super) request: EndRequest,
}

/// An open transaction between the first request to end it and the decision.
#[derive(Debug)]
pub(super) struct Ending {
    pub(super) number: u64,
    /// Identifies the seal attempt, so that late reports from an abandoned attempt are ignored.
    attempt: u64,
    producer_id: i64,
    pub(super) seals: SortedMap<PartitionId, SealReport>,
    /// The requests to end the transaction. The first one sets the outcome, unless a later one fences the producer.
    requests: SmallVec<[EndRequest; 1]>,
    /// The last turn that was given a `Decide` step.
    deciding_turn: u64,
    /// When to attempt the decision without a further seal report, for example after a full disk.
    pub(super) retry_mono_ms: Option<i64>,
    tries: u32,
    pub(super) requested_mono_ms: i64,
}

impl Coordinator {
    /// Seals the transaction in all its partitions, or joins the attempt in progress. Returns the attempt if its decision
    /// is ready. The transaction's timeout keeps running during a client's request, and is paused by a request that fences.
    pub(super) fn start_seal_attempt(
        &mut self,
        SealAttempt { id, number, request }: SealAttempt,
        now: Now,
        try_seal: &mut TrySeal<'_>,
        turn: &mut CoordinatorTurn,
    ) -> Option<&mut Ending> {
        if self.endings.get(&id).is_some_and(|ending| ending.number == number) {
            return self.join_seal_attempt(&id, request, turn);
        }
        let Some((producer_id, parts)) = self.state.txns.get(&id).and_then(|txn| {
            let ongoing = txn.ongoing().filter(|ongoing| ongoing.number == number)?;
            Some((txn.producer.id, Arc::clone(&ongoing.parts)))
        }) else {
            refuse(turn, &request, Refusal::ConcurrentTransactions);
            return None;
        };
        let TxnResolution { outcome, cause, .. } = request.resolution;
        if cause != EndCause::Client {
            self.state.pause_timeout(&id);
        }
        self.events.emit(&Event::EndRequested { number, outcome, cause });
        self.attempts = self.attempts.saturating_add(1);
        let attempt = self.attempts;
        let mut seals = SortedMap::new();
        for &part in parts.iter() {
            let unknown = |state| SealReport { state, records: TxnRecordRange::Unknown };
            let report = if is_in(Bug::DecisionAtReceipt) {
                Some(unknown(SealState::Durable(Offset::MAX)))
            } else {
                try_seal(part, producer_id, number)
            };
            seals.extend([(part, report.unwrap_or(unknown(SealState::Requested)))]);
            if report.is_some() {
                self.events.emit(&Event::Sealed { number, part });
            } else {
                let seal = PartitionMessage::Seal { id: id.clone(), producer_id, number, attempt };
                turn.at_once.push(Outgoing::Partition(part, seal));
            }
        }
        let ending = Ending {
            number,
            attempt,
            producer_id,
            seals,
            requests: [request].into(),
            deciding_turn: 0,
            retry_mono_ms: None,
            tries: 0,
            requested_mono_ms: now.mono_ms,
        };
        let ending = match self.endings.entry(id) {
            MapEntry::Vacant(place) => place.insert(ending),
            MapEntry::Occupied(stale) => {
                *stale = ending;
                stale
            }
        };
        Some(ending).filter(|ending| ending.ready_decision().is_some())
    }

    fn join_seal_attempt(
        &mut self,
        id: &TransactionalId,
        request: EndRequest,
        turn: &mut CoordinatorTurn,
    ) -> Option<&mut Ending> {
        let ending = self.endings.get_mut(id)?;
        let TxnResolution { outcome, cause, .. } = request.resolution;
        let differs = |earlier: &EndRequest| {
            earlier.resolution.cause == EndCause::Client && earlier.resolution.outcome != outcome
        };
        if cause != EndCause::Client {
            self.state.pause_timeout(id);
            self.events.emit(&Event::EndRequested { number: ending.number, outcome, cause });
        } else if ending.requests.iter().any(differs) {
            refuse(turn, &request, Refusal::ConcurrentTransactions);
            return None;
        }
        ending.requests.push(request);
        Some(ending).filter(|ending| ending.ready_decision().is_some())
    }

    /// Starts a seal attempt after the turn's commit. It uses messages only, because this turn's grants and other messages
    /// have not reached the partitions yet. A decision that is ready gets another turn.
    pub(super) fn seal_after_commit(&mut self, attempt: SealAttempt, now: Now, turn: &mut CoordinatorTurn) {
        if let Some(ending) = self.start_seal_attempt(attempt, now, &mut |_, _, _| None, turn) {
            ending.retry_mono_ms = Some(i64::MIN);
            turn.at_once.push(Outgoing::Coordinator(CoordinatorMessage::Wake));
        }
    }

    /// Records a partition's seal report, and returns the `Decide` step if the decision is now ready.
    pub(super) fn on_sealed(
        &mut self,
        SealedPartition { id, number, attempt, part, state, records }: SealedPartition,
    ) -> Option<Step> {
        let is_current = |ending: &&mut Ending| ending.number == number && ending.attempt == attempt;
        let ending = self.endings.get_mut(&id).filter(is_current)?;
        let seal = ending.seals.get_mut(&part)?;
        if !matches!(seal.state, SealState::Durable(_)) {
            *seal = SealReport { state, records };
            if matches!(state, SealState::Durable(_) | SealState::Gone) {
                self.events.emit(&Event::Sealed { number, part });
            }
        }
        (ending.ready_decision().is_some() && ending.enter_turn(self.turns))
            .then_some(Step::Decide(id, EntrySpace::Assumed))
    }

    /// Drops a seal attempt whose transaction is no longer open. Its requests are validated again in the next turn.
    pub(super) fn void_seal_attempt(&mut self, id: &TransactionalId, turn: &mut CoordinatorTurn) {
        let Some(Ending { number, requests, .. }) = self.endings.remove(id) else { return };
        self.events.emit(&Event::SealAttemptAbandoned { number });
        for (to, command) in requests.into_iter().filter_map(|request| request.caller) {
            turn.at_once.push(Outgoing::Coordinator(CoordinatorMessage::Request(to, command)));
        }
    }
}

fn refuse(turn: &mut CoordinatorTurn, request: &EndRequest, refusal: Refusal) {
    if let Some((to, _)) = &request.caller {
        turn.held.push(Outgoing::Reply(*to, Reply::Refused(refusal)));
    }
}

// ---- 3. Decide ----

impl Ending {
    /// Returns the decision if the seals allow it now. A commit needs all of the transaction's records on disk. An
    /// abort only needs every grant closed.
    fn ready_decision(&self) -> Option<TxnResolution> {
        let request = self.fencing().or_else(|| self.requests.first())?;
        let ready = |seal: &SealReport| match seal.state {
            SealState::Requested => false,
            SealState::Closed(_) => request.resolution.outcome == Outcome::Abort,
            SealState::Durable(_) | SealState::Gone => true,
        };
        // Reports mostly come in order, so from the back the search ends at once.
        self.seals.values().rev().all(ready).then_some(request.resolution)
    }

    /// Returns the first abort that the producer did not request. One that fences it for good takes precedence over one
    /// after which it may continue.
    pub(super) fn fencing(&self) -> Option<&EndRequest> {
        let aborts = self.requests.iter().filter(|request| request.resolution.cause != EndCause::Client);
        aborts.min_by_key(|request| request.resolution.protocol == TxnProtocol::EpochPerTransaction)
    }

    /// Returns the first reason for the abort that makes a later commit a lost one. A new producer may have come too while it
    /// was being decided.
    pub(super) fn aborted_by(&self) -> Option<AbortedBy> {
        self.requests.iter().find_map(|request| match request.resolution.cause {
            EndCause::Timeout => Some(AbortedBy::Timeout),
            EndCause::Admin => Some(AbortedBy::Operator),
            EndCause::Client | EndCause::NewOwner => None,
        })
    }

    /// Returns false if the turn has a `Decide` step for this transaction already.
    pub(super) fn enter_turn(&mut self, turn: u64) -> bool {
        std::mem::replace(&mut self.deciding_turn, turn) != turn
    }

    pub(super) fn records(&self, part: PartitionId) -> TxnRecordRange {
        self.seals.get(&part).map_or(TxnRecordRange::Unknown, |seal| seal.records)
    }

    /// Returns a partition's log end at its seal, or `None` if it was deleted.
    fn log_end(&self, part: PartitionId) -> Option<Offset> {
        match self.seals.get(&part)?.state {
            SealState::Requested | SealState::Gone => None,
            SealState::Closed(end) | SealState::Durable(end) => Some(end),
        }
    }
}

impl Coordinator {
    /// Commits or aborts the transaction. This uses the current state, so the seal attempt is void if the transaction has
    /// ended in another way since the request.
    pub(super) fn decide(&mut self, id: &TransactionalId, space: EntrySpace, now: Now, effects: &mut Effects) {
        if self.postpones_decision(id, now) {
            return;
        }
        let Some(resolution) = self.endings.get(id).and_then(Ending::ready_decision) else { return };
        if (resolution.outcome == Outcome::Commit || self.state.abort_takes_back(id)) && space == EntrySpace::Assumed {
            self.put_groups_on_record(id, now);
        }
        let Some(ending) = self.endings.get(id) else { return };
        let mut before = self.before_decision(id, ending, resolution, now, effects);
        let group = before.group.take();
        match self.state.decide(id, ending.number, resolution, &|part| ending.log_end(part), now) {
            Ok(decision_id) => {
                let decision = self.observe_decision(id, before, decision_id, space, effects);
                let next = self.producer_of(id);
                effects.after_commit.push(AfterCommit::Decided { id: id.clone(), decision, resolution, next, group });
            }
            Err(_) => effects.after_commit.push(AfterCommit::Void(id.clone())),
        }
    }

    /// Finishes the seal attempt after its decision is stored. Requests for this outcome now wait for the markers, and
    /// the others are validated again.
    pub(super) fn on_decided(
        &mut self,
        id: &TransactionalId,
        decision: TxnDecision,
        resolution: TxnResolution,
        next: Producer,
        turn: &mut CoordinatorTurn,
    ) {
        let TxnDecision { decision_id, outcome, now, .. } = decision;
        let mut ending = self.endings.remove(id);
        for request in ending.iter_mut().flat_map(|ending| &mut ending.requests) {
            let Some((to, command)) = request.caller.take() else { continue };
            // Any abort satisfies an operator. A client succeeds only if the decision was its own.
            let requested = request.resolution;
            let same = requested.outcome == outcome && (requested.cause != EndCause::Client || requested == resolution);
            match (same, decision_id) {
                (true, None) => turn.held.push(Outgoing::Reply(to, success(&command, || next))),
                (true, Some(_)) => {
                    let waiting = WaitingRequest::for_outcome(to, outcome, command, now);
                    self.waiting.entry(id.clone()).or_default().push(waiting);
                }
                (false, _) => turn.at_once.push(Outgoing::Coordinator(CoordinatorMessage::Request(to, command))),
            }
        }
        match decision_id {
            None => turn.at_once.extend(self.retry_waiting(id)),
            Some(decision_id) if self.settings.config.cluster.is_enabled && !is_in(Bug::CompletedBeforeConfirmed) => {
                self.unconfirmed.insert(decision_id);
                turn.held.push(Outgoing::Coordinator(CoordinatorMessage::Confirmed(decision_id)));
            }
            Some(_) => {}
        }
        if let (Some(faults), Some(decision_id), Outcome::Commit) = (&self.faults, decision_id, outcome)
            && let Some(until_mono_ms) = faults.hold_markers(id, decision_id, self.clock.real_time(now))
        {
            // An injected fault delays the markers. Clients see the same as with a slow disk.
            self.reschedule_markers(decision_id, until_mono_ms - self.clock.paused_ms());
        }
    }

    /// Handles a decision that could not be stored because the disk is full. All callers are told to retry.
    ///
    /// If only clients or operators requested the end, the grants are reopened, and then the waiting requests run
    /// again. After a timeout, a new producer or WriteTxnMarkers, the seals stay and the decision is retried with
    /// backoff.
    pub(super) fn on_decision_refused(&mut self, id: &TransactionalId, now: Now) -> Vec<Outgoing> {
        let Some(mut ending) = self.endings.remove(id) else { return Vec::new() };
        self.events.emit(&Event::SealAttemptAbandoned { number: ending.number });
        // A client or operator that is refused must not find later that its request took effect.
        let is_kept = |request: &EndRequest| {
            let is_operator = request
                .caller
                .as_ref()
                .is_some_and(|(_, command)| matches!(**command, Command::AbortTxn { .. } | Command::Fault(_)));
            request.resolution.cause != EndCause::Client && !is_operator
        };
        let (mut kept, dropped): (Vec<EndRequest>, Vec<EndRequest>) =
            std::mem::take(&mut ending.requests).into_iter().partition(is_kept);
        let mut outbox: Vec<Outgoing> = (kept.iter_mut().filter_map(|request| request.caller.take()))
            .chain(dropped.into_iter().filter_map(|request| request.caller))
            .map(|(to, _)| Outgoing::Reply(to, Reply::Refused(Refusal::NotCoordinator)))
            .collect();
        ending.requests = kept.into();
        if ending.requests.is_empty() {
            self.state.resume_timeout(id);
            let producer_id = ending.producer_id;
            let number = ending.number;
            let unseal =
                |part: &PartitionId| Outgoing::Partition(*part, PartitionMessage::Unseal { producer_id, number });
            outbox.extend(ending.seals.keys().map(unseal));
            outbox.extend(self.retry_waiting(id));
            return outbox;
        }
        let pause = RETRY_FIRST_MS.saturating_mul(1 << ending.tries.min(10)).min(RETRY_MAX_MS);
        ending.tries = ending.tries.saturating_add(1);
        ending.retry_mono_ms = Some(now.mono_ms.saturating_add(pause));
        self.endings.insert(id.clone(), ending);
        outbox
    }
}

// ---- 4. Write markers ----

/// A transaction with more partitions is *wide*. Writing its markers would hold the coordinator for too long.
const WIDE_PARTITIONS: usize = 128;

impl Coordinator {
    /// Requests the markers that are due, grouped by partition.
    pub(super) fn send_markers(&mut self, now: Now, turn: &mut CoordinatorTurn) {
        let has_injected_failure =
            self.faults.as_ref().is_some_and(|faults| faults.fails_markers(self.clock.real_time(now)));
        for decision_id in self.state.due_decisions(now.mono_ms).collect::<SmallVec<[u64; 8]>>() {
            let Some(pending) = self.state.pending_markers.get(&decision_id) else { continue };
            let is_wide = pending.parts.len() > WIDE_PARTITIONS;
            let send = if is_wide { Outgoing::Background } else { Outgoing::Partition };
            for (part, marker) in pending.due(now.mono_ms) {
                if has_injected_failure {
                    let failed = MarkerStatus::Failed(Refusal::KafkaStorageError);
                    let report =
                        CoordinatorMessage::MarkersWritten(part, DecisionIds::from_iter([decision_id]), failed);
                    turn.held.push(Outgoing::Coordinator(report));
                    continue;
                }
                let request = pending.request(&marker, self.settings.incarnation, marker.state.tries() > 0);
                if self.first_unflushed.contains(&part) {
                    // This marker must wait for its decision's flush, because startup removes a marker without a
                    // decision only from partitions that are stored as transactional.
                    let message = PartitionMessage::WriteMarkers(vec![(decision_id, request)]);
                    turn.held.push(send(part, message));
                    continue;
                }
                if is_wide {
                    turn.background.insert(part);
                }
                turn.markers.entry(part).or_insert_with(|| Vec::with_capacity(4)).push((decision_id, request));
            }
            self.state.set_due_markers_requested(decision_id, now);
        }
    }

    /// Records a partition's report on its markers. A failed marker is retried with backoff, and the decision is final.
    pub(super) fn on_marker_result(&mut self, part: PartitionId, decision_ids: &[u64], result: MarkerStatus, now: Now) {
        for decision_id in decision_ids {
            let pending = self.state.pending_markers.get(decision_id);
            self.events.emit(&Event::MarkerReported { decision_id: *decision_id, part, result, pending });
            let state = match result {
                MarkerStatus::Synced | MarkerStatus::Gone => MarkerState::Synced,
                MarkerStatus::Parked => MarkerState::Parked,
                MarkerStatus::Failed(_) => {
                    let Some(marker) = pending.and_then(|pending| pending.parts.get(&part)) else { continue };
                    after_failure(marker.state, now.mono_ms)
                }
            };
            self.state.set_marker_state(*decision_id, part, state);
            self.progressed.push(*decision_id);
        }
    }

    /// Reports the pending markers of deleted partitions as gone. A damaged partition would never report this itself,
    /// because its markers are not requested again.
    pub(super) fn cancel_markers(&self, deleted: &[PartitionId]) -> Vec<Outgoing> {
        let pending_in = |part: &PartitionId| -> DecisionIds {
            let decisions = self.state.pending_decisions().filter(|(_, pending)| pending.parts.contains_key(part));
            decisions.map(|(decision_id, _)| decision_id).collect()
        };
        let gone =
            |(part, ids)| Outgoing::Coordinator(CoordinatorMessage::MarkersWritten(part, ids, MarkerStatus::Gone));
        deleted.iter().map(|part| (*part, pending_in(part))).filter(|(_, ids)| !ids.is_empty()).map(gone).collect()
    }
}

// ---- 5. Complete and reply ----

/// EndTxn version 5 returns the producer for the next transaction (T-257).
fn success(command: &Command, next: impl FnOnce() -> Producer) -> Reply {
    let bumps = matches!(command, Command::EndTxn { protocol: TxnProtocol::EpochPerTransaction, .. });
    if bumps { Reply::Producer(next()) } else { Reply::Done }
}

impl Coordinator {
    /// Completes the decisions whose markers are on disk or deferred. This frees the id, publishes the transaction's
    /// offsets and replies to the waiting requests.
    ///
    /// A marker for a damaged partition is first *parked*, which keeps the id busy. After `PARKED_TIMEOUT_MS` it is
    /// *deferred* to the next startup, so that the producer can continue.
    pub(super) fn complete_decisions(&mut self, now: Now, turn: &mut CoordinatorTurn, steps: &mut Vec<Step>) {
        // The timers add the decisions whose parked markers are now due to be deferred.
        self.progressed.extend(self.state.due_decisions(now.mono_ms));
        let mut progressed = std::mem::take(&mut self.progressed);
        progressed.sort_unstable();
        progressed.dedup();
        for decision_id in progressed.drain(..) {
            let Some(pending) = self.state.pending_markers.get(&decision_id) else { continue };
            let id = pending.id.clone();
            let outcome = pending.outcome;
            let all_synced = pending.all_synced();
            let number = pending.number;
            let completed = self.state.complete_if_ready(decision_id, now);
            if completed {
                self.events.emit(&Event::Completed { decision_id, now });
                let outbox = if self.unconfirmed.contains(&decision_id) { &mut turn.held } else { &mut turn.at_once };
                self.reply_to_waiting(&id, outcome, outbox, steps);
            }
            // A deferred marker may never be written, so traces and timelines do not wait for it.
            if all_synced || completed && self.is_deferred(decision_id) {
                self.events.emit(&Event::Finished { number, decision_id, all_synced, now });
            }
            if all_synced {
                self.completed.push(decision_id);
            }
        }
        self.progressed = progressed;
    }

    fn producer_of(&self, id: &TransactionalId) -> Producer {
        self.state.txns.get(id).map_or(Producer { id: -1, epoch: -1 }, |txn| txn.producer)
    }

    fn is_deferred(&self, decision_id: u64) -> bool {
        let pending = self.state.pending_markers.get(&decision_id);
        pending.is_some_and(|pending| pending.parts.values().any(|part| part.state == MarkerState::Deferred))
    }

    /// Replies to the requests that waited for this outcome, and runs the other waiting requests again in this turn.
    fn reply_to_waiting(
        &mut self,
        id: &TransactionalId,
        outcome: Outcome,
        outbox: &mut Vec<Outgoing>,
        steps: &mut Vec<Step>,
    ) {
        for waiting in self.waiting.remove(id).unwrap_or_default() {
            match waiting.on_completion {
                OnCompletion::Succeed { outcome: requested, command } if requested == outcome => {
                    let reply = if self.has_deferred_marker(&command) {
                        Reply::Refused(Refusal::KafkaStorageError)
                    } else {
                        // The id's producer cannot change while its markers are pending.
                        success(&command, || self.producer_of(id))
                    };
                    outbox.push(Outgoing::Reply(waiting.to, reply));
                }
                OnCompletion::Succeed { command, .. } | OnCompletion::Retry(command) => {
                    steps.push(Step::Request(waiting.to, command))
                }
            }
        }
    }

    /// Whether an operator's request covers a marker that was deferred because its partition is damaged.
    fn has_deferred_marker(&self, command: &Command) -> bool {
        if let Command::AbortTxn { id, .. } | Command::Fault(CoordinatorFault::TimeOut(id)) = command {
            let is_deferred = |pending: &PendingMarkers| {
                pending.id == *id && pending.parts.values().any(|part| part.state == MarkerState::Deferred)
            };
            return self.state.pending_decisions().any(|(_, pending)| is_deferred(pending));
        }
        let Command::WriteMarkers { mark, parts } = command else { return false };
        let check = |part| self.state.check_admin_marker(mark, part);
        parts.iter().any(|(part, _)| check(*part) == Err(Refusal::KafkaStorageError))
    }

    /// At shutdown, replies `NotCoordinator` to all requests that wait for a decision or for its markers.
    pub(super) fn refuse_unfinished(&mut self, turn: &mut CoordinatorTurn) {
        self.refuse_waiters(turn);
        let undecided = self.endings.values_mut().flat_map(|ending| std::mem::take(&mut ending.requests));
        for to in undecided.filter_map(|request| request.caller.map(|(to, _)| to)) {
            turn.held.push(Outgoing::Reply(to, Reply::Refused(Refusal::NotCoordinator)));
        }
        self.endings.clear();
    }
}
