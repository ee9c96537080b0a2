//! The gather before a decision: every listed partition closes the transaction's permission and says where.
//!
//! Gathering decides nothing. The decision is judged on the state at the moment it is stored; a timeout, a new owner or
//! another decision stored meanwhile makes the gather void.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::steps::no_partitions;
use super::{Coordinator, CoordinatorTurn, Step};
use crate::engine::coordinator::clients::TxnClient;
use crate::engine::txn::end::{EndCause, RETRY_FIRST_MS, RETRY_MAX_MS};
use crate::engine::{Now, Offset, Outcome, PartitionId, Refusal, ReplyTo, TransactionalId};
use crate::known_bugs::{Bug, is_in};
use crate::runtime::messages::{Command, CoordinatorMessage, Outgoing, PartitionMessage, Reply, SealState, Sealed};
use crate::runtime::tracks::Moment;

/// One open transaction on its way to a decision.
#[derive(Debug)]
pub(super) struct Ending {
    /// The transaction.
    pub(super) number: u64,
    /// Which gather of it this is.
    round: u64,
    producer_id: i64,
    /// How it stands in each of its partitions.
    pub(super) seals: BTreeMap<PartitionId, SealState>,
    /// Who wants it to end, and how; the first one, unless somebody fences.
    pub(super) requests: Vec<EndRequest>,
    /// The store had no room for the decision: try again then.
    pub(super) retry_mono_ms: Option<i64>,
    tries: u32,
    /// When it was first asked for, on the monotonic clock.
    pub(super) requested_mono_ms: i64,
}

/// Somebody's wish that a transaction end.
#[derive(Debug, Clone)]
pub(super) struct EndRequest {
    /// Who waits for the outcome, with what was asked: a client or a tool. Nobody for a timeout, or a new owner, who is told
    /// to come again.
    pub(super) caller: Option<(ReplyTo, Command)>,
    /// How.
    pub(super) outcome: Outcome,
    /// Why.
    pub(super) cause: EndCause,
    /// The client that takes the id over, if one does.
    pub(super) client: Option<Arc<TxnClient>>,
}

impl Ending {
    /// Which decision could be stored now, if any. Whoever fences comes first. A commit waits until all that was
    /// written is on disk; an abort waits for no disk.
    pub(super) fn ready_decision(&self) -> Option<(Outcome, EndCause)> {
        let want = self.fencing().or_else(|| self.requests.first())?;
        let ready = |state: &SealState| match state {
            SealState::Requested => false,
            SealState::Closed(_) => want.outcome == Outcome::Abort,
            SealState::Durable(_) | SealState::Gone => true,
        };
        self.seals.values().all(ready).then_some((want.outcome, want.cause))
    }

    /// Whoever wants to fence the producer, if anyone does.
    pub(super) fn fencing(&self) -> Option<&EndRequest> {
        self.requests.iter().find(|want| want.cause != EndCause::Client)
    }

    /// Log ends as sealed; `None` for partitions that are gone.
    pub(super) fn log_ends(&self) -> BTreeMap<PartitionId, Option<Offset>> {
        let end = |state: &SealState| match state {
            SealState::Requested | SealState::Gone => None,
            SealState::Closed(end) | SealState::Durable(end) => Some(*end),
        };
        self.seals.iter().map(|(part, state)| (*part, end(state))).collect()
    }
}

impl Coordinator {
    /// Begins the end of transaction `number`, or joins the one under way. From here on the coordinator admits nothing
    /// more for the id. A client's gather does not stop the clock; who fences has no use for it any more.
    pub(super) fn start_seal_round(
        &mut self,
        id: &TransactionalId,
        number: u64,
        want: EndRequest,
        now: Now,
        turn: &mut CoordinatorTurn,
    ) {
        let fences = want.cause != EndCause::Client;
        if let Some(ending) = self.endings.get_mut(id).filter(|ending| ending.number == number) {
            let differs = |have: &EndRequest| have.cause == EndCause::Client && have.outcome != want.outcome;
            if fences {
                self.state.pause_timeout(id);
                self.events.note(&Moment::EndRequested { number, outcome: want.outcome, cause: want.cause });
            }
            if !fences && ending.requests.iter().any(differs) {
                refuse(turn, &want, Refusal::ConcurrentTransactions);
            } else {
                ending.requests.push(want);
                let ready = ending.ready_decision().is_some();
                self.decide_soon(id, ready, turn);
            }
            return;
        }
        let Some((producer_id, parts)) = self.state.txns.get(id).and_then(|txn| {
            let ongoing = txn.ongoing().filter(|ongoing| ongoing.number == number)?;
            Some((txn.producer.id, Arc::clone(&ongoing.parts)))
        }) else {
            refuse(turn, &want, Refusal::ConcurrentTransactions);
            return;
        };
        if fences {
            self.state.pause_timeout(id);
        }
        self.events.note(&Moment::EndRequested { number, outcome: want.outcome, cause: want.cause });
        self.rounds = self.rounds.saturating_add(1);
        let round = self.rounds;
        let unasked = is_in(Bug::DecisionAtReceipt);
        for part in parts.iter().filter(|_| !unasked) {
            let message = PartitionMessage::Seal { id: id.clone(), producer_id, number, round };
            turn.at_once.push(Outgoing::Partition(*part, message));
        }
        let state = if unasked { SealState::Durable(Offset::MAX) } else { SealState::Requested };
        let seals = parts.iter().map(|part| (*part, state)).collect();
        let (wants, asked_mono_ms) = (vec![want], now.mono_ms);
        let ending = Ending {
            number,
            round,
            producer_id,
            seals,
            requests: wants,
            retry_mono_ms: None,
            tries: 0,
            requested_mono_ms: asked_mono_ms,
        };
        self.endings.insert(id.clone(), ending);
        self.decide_soon(id, unasked || no_partitions(&parts), turn);
    }

    /// What was gathered for is not open any more: who asked is judged again.
    pub(super) fn void_seal_round(&mut self, id: &TransactionalId, turn: &mut CoordinatorTurn) {
        let Some(Ending { number, requests: wants, .. }) = self.endings.remove(id) else { return };
        self.events.note(&Moment::Undone { number });
        for (to, command) in wants.into_iter().filter_map(|want| want.caller) {
            turn.at_once.push(Outgoing::Coordinator(CoordinatorMessage::Request(to, command)));
        }
    }

    /// A decision that is ready while a turn is being carried out is taken in the next one, at once.
    fn decide_soon(&mut self, id: &TransactionalId, ready: bool, turn: &mut CoordinatorTurn) {
        if ready {
            if let Some(ending) = self.endings.get_mut(id) {
                ending.retry_mono_ms = Some(i64::MIN);
            }
            turn.at_once.push(Outgoing::Coordinator(CoordinatorMessage::Wake));
        }
    }

    /// A partition's answer to a seal. Gives the decision that it makes possible.
    pub(super) fn on_sealed(&mut self, Sealed { id, number, round, part, state }: Sealed) -> Option<Step> {
        let asked = |ending: &&mut Ending| ending.number == number && ending.round == round;
        let ending = self.endings.get_mut(&id).filter(asked)?;
        let seal = ending.seals.get_mut(&part)?;
        if !matches!(seal, SealState::Durable(_)) {
            *seal = state;
            if matches!(state, SealState::Durable(_) | SealState::Gone) {
                self.events.note(&Moment::Sealed { number, part });
            }
        }
        ending.ready_decision().map(|_| Step::Decide(id))
    }

    /// The decision found no room in the store. Who asked for it is told to ask again. The permissions are opened if only
    /// clients or operators did, before whoever waited for the end is judged again; a timeout, a new owner or a tool keeps its seal and
    /// is tried again with a pause.
    pub(super) fn on_decision_refused(&mut self, id: &TransactionalId, now: Now) -> Vec<Outgoing> {
        let Some(mut ending) = self.endings.remove(id) else { return Vec::new() };
        self.events.note(&Moment::Undone { number: ending.number });
        // Who is refused, a client or an operator, must not find it done afterwards.
        let stays = |want: &EndRequest| {
            let asks = want
                .caller
                .as_ref()
                .is_some_and(|(_, command)| matches!(command, Command::AbortTxn { .. } | Command::Fault(_)));
            want.cause != EndCause::Client && !asks
        };
        let (mut stay, gone): (Vec<EndRequest>, Vec<EndRequest>) =
            std::mem::take(&mut ending.requests).into_iter().partition(stays);
        let mut outbox: Vec<Outgoing> = (stay.iter_mut().filter_map(|want| want.caller.take()))
            .chain(gone.into_iter().filter_map(|want| want.caller))
            .map(|(to, _)| Outgoing::Reply(to, Reply::Refused(Refusal::NotCoordinator)))
            .collect();
        ending.requests = stay;
        if ending.requests.is_empty() {
            self.state.resume_timeout(id);
            let (producer_id, number) = (ending.producer_id, ending.number);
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

fn refuse(turn: &mut CoordinatorTurn, want: &EndRequest, refusal: Refusal) {
    if let Some((to, _)) = &want.caller {
        turn.held.push(Outgoing::Reply(*to, Reply::Refused(refusal)));
    }
}
