//! Requests that wait a short bounded time for a decision to be carried out.
//!
//! Not every client retries ConcurrentTransactions well, and none has to meet it in ordinary traffic (C-27, C-28): who
//! comes while markers are being written waits for them, and is told 51 only when they take long.

use super::{Coordinator, CoordinatorTurn, Step};
use crate::engine::txn::end::{MarkerState, PendingMarkers};
use crate::engine::{Now, Outcome, Refusal, ReplyTo, TransactionalId};
use crate::runtime::faults::CoordinatorFault;
use crate::runtime::messages::{Command, Outgoing, Reply};

/// How long a client's request waits for a decision to be carried out, in milliseconds.
pub(super) const WAIT_MS: i64 = 500;
/// How long a tool's does. One that asked again would find a newer epoch than the one it knows.
const ADMIN_WAIT_MS: i64 = 20_000;

/// How long this request waits for a decision to be carried out, in milliseconds.
pub(super) fn max_wait_ms(command: &Command) -> i64 {
    if matches!(command, Command::WriteMarkers { .. } | Command::AbortTxn { .. } | Command::Fault(_)) {
        ADMIN_WAIT_MS
    } else {
        WAIT_MS
    }
}

/// A request that waits for the end of its id's last transaction.
#[derive(Debug)]
pub(super) struct WaitingRequest {
    /// Who.
    pub(super) to: ReplyTo,
    /// For what.
    pub(super) how: OnCompletion,
    /// Until when, on the monotonic clock.
    pub(super) until_mono_ms: i64,
}

/// What a waiting request is to get when the decision is over.
#[derive(Debug)]
pub(super) enum OnCompletion {
    /// It asked for this very decision: success.
    Succeed {
        /// The decision.
        outcome: Outcome,
        /// The request.
        command: Command,
    },
    /// It is judged again.
    Retry(Command),
}

impl Coordinator {
    /// The id's decision is over: who waited for it is answered, or judged again in this turn.
    pub(super) fn reply_to_waiting(
        &mut self,
        id: &TransactionalId,
        outcome: Outcome,
        turn: &mut CoordinatorTurn,
        steps: &mut Vec<Step>,
    ) {
        for waiting in self.waiting.remove(id).unwrap_or_default() {
            match waiting.how {
                OnCompletion::Succeed { outcome: asked, command } if asked == outcome => {
                    let answer = if self.has_deferred_marker(&command) {
                        Reply::Refused(Refusal::KafkaStorageError)
                    } else {
                        Reply::Done
                    };
                    turn.at_once.push(Outgoing::Reply(waiting.to, answer));
                }
                OnCompletion::Succeed { command, .. } | OnCompletion::Retry(command) => {
                    steps.push(Step::Request(waiting.to, command))
                }
            }
        }
    }

    /// Whether a tool asked for a marker in a partition that the decision has left behind, for it is damaged.
    fn has_deferred_marker(&self, command: &Command) -> bool {
        if let Command::AbortTxn { id } | Command::Fault(CoordinatorFault::TimeOut(id)) = command {
            let left = |owed: &PendingMarkers| {
                owed.id == *id && owed.parts.values().any(|part| part.state == MarkerState::Deferred)
            };
            return self.state.pending_decisions().any(|(_, owed)| left(owed));
        }
        let Command::WriteMarkers { mark, parts } = command else { return false };
        let judged = |part| self.state.check_admin_marker(mark, part);
        parts.iter().any(|(part, _)| judged(*part) == Err(Refusal::KafkaStorageError))
    }

    /// Who waited long enough is told to come again.
    pub(super) fn expire_waiting(&mut self, now: Now, turn: &mut CoordinatorTurn) {
        self.waiting.retain(|_, all| {
            all.retain(|waiting| {
                let stays = waiting.until_mono_ms > now.mono_ms;
                if !stays {
                    let refused = Reply::Refused(Refusal::ConcurrentTransactions);
                    turn.held.push(Outgoing::Reply(waiting.to, refused));
                }
                stays
            });
            !all.is_empty()
        });
    }

    /// The process stops: whoever waits, or wants an end that is not decided, is told to look for the coordinator.
    pub(super) fn refuse_unfinished(&mut self, turn: &mut CoordinatorTurn) {
        self.refuse_waiters(turn);
        let wanting = self.endings.values_mut().flat_map(|ending| std::mem::take(&mut ending.requests));
        for to in wanting.filter_map(|want| want.caller.map(|(to, _)| to)) {
            turn.held.push(Outgoing::Reply(to, Reply::Refused(Refusal::NotCoordinator)));
        }
        self.endings.clear();
    }

    /// Who waits for a decision that is being carried out.
    pub(super) fn refuse_waiters(&mut self, turn: &mut CoordinatorTurn) {
        for waiting in std::mem::take(&mut self.waiting).into_values().flatten() {
            turn.held.push(Outgoing::Reply(waiting.to, Reply::Refused(Refusal::NotCoordinator)));
        }
    }
}
