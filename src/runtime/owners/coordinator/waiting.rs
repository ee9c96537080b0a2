//! The requests that wait until their transactional id's decision is complete. `end_txn.rs` replies to them then.

use std::sync::Arc;

use oncelog_engine::{Now, Outcome, Refusal, ReplyTo, TransactionalId};

use super::{AfterCommit, Coordinator, CoordinatorTurn, Effects};
use crate::messages::{Command, CoordinatorMessage, Outgoing, Reply};

/// How long a client's request waits for a decision to complete before it gets `ConcurrentTransactions`. Some clients
/// retry that error badly, so ordinary traffic should never see it (C-27, C-28).
const WAIT_MS: i64 = 500;

/// An operator's request waits longer, because its retry would find a newer epoch than the one it knows.
const ADMIN_WAIT_MS: i64 = 20_000;

/// How long an EndTxn waits for markers that are merely slow. A client that never repeats it would report a stored commit
/// as failed. Most clients give a request 30 s.
const SLOW_MARKERS_MS: i64 = 25_000;

/// A request that waits until its transactional id's decision is complete.
#[derive(Debug)]
pub(super) struct WaitingRequest {
    pub(super) to: ReplyTo,
    pub(super) on_completion: OnCompletion,
    /// When it is told to retry, unless its wait is extended then.
    pub(super) until_mono_ms: i64,
    /// Until when its wait is extended while no marker has failed.
    latest_mono_ms: i64,
}

impl WaitingRequest {
    /// A request that has asked for `outcome`, which is the decision or is about to be.
    pub(super) fn for_outcome(to: ReplyTo, outcome: Outcome, command: Arc<Command>, now: Now) -> Self {
        let is_client = matches!(*command, Command::EndTxn { .. });
        Self {
            to,
            on_completion: OnCompletion::Succeed { outcome, command },
            until_mono_ms: now.mono_ms.saturating_add(if is_client { WAIT_MS } else { ADMIN_WAIT_MS }),
            latest_mono_ms: now.mono_ms.saturating_add(if is_client { SLOW_MARKERS_MS } else { ADMIN_WAIT_MS }),
        }
    }
}

#[derive(Debug)]
pub(super) enum OnCompletion {
    /// The request asked for `outcome`, and succeeds if that was the decision.
    Succeed { outcome: Outcome, command: Arc<Command> },
    /// The request runs again.
    Retry(Arc<Command>),
}

impl Coordinator {
    /// Makes a request wait for the id's decision to complete, and then run again.
    pub(super) fn wait(
        &self,
        to: ReplyTo,
        command: &Arc<Command>,
        id: &TransactionalId,
        now: Now,
        effects: &mut Effects,
    ) {
        let until_mono_ms = now.mono_ms.saturating_add(WAIT_MS);
        let on_completion = OnCompletion::Retry(command.clone());
        let waiting = WaitingRequest { to, on_completion, until_mono_ms, latest_mono_ms: until_mono_ms };
        effects.after_commit.push(AfterCommit::Wait { id: id.clone(), waiting });
    }

    /// Sends the id's waiting requests back to the coordinator, to run again in the next turn.
    pub(super) fn retry_waiting(&mut self, id: &TransactionalId) -> Vec<Outgoing> {
        let again = |waiting: WaitingRequest| {
            let (OnCompletion::Succeed { command, .. } | OnCompletion::Retry(command)) = waiting.on_completion;
            Outgoing::Coordinator(CoordinatorMessage::Request(waiting.to, command))
        };
        self.waiting.remove(id).unwrap_or_default().into_iter().map(again).collect()
    }

    /// Tells the requests that have waited too long to retry.
    pub(super) fn expire_waiting(&mut self, now: Now, turn: &mut CoordinatorTurn) {
        self.waiting.retain(|id, all| {
            all.retain(|waiting| {
                if waiting.until_mono_ms <= now.mono_ms && !self.state.has_failed_marker(id) {
                    waiting.until_mono_ms = now.mono_ms.saturating_add(WAIT_MS).min(waiting.latest_mono_ms);
                }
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

    pub(super) fn refuse_waiters(&mut self, turn: &mut CoordinatorTurn) {
        for waiting in std::mem::take(&mut self.waiting).into_values().flatten() {
            turn.held.push(Outgoing::Reply(waiting.to, Reply::Refused(Refusal::NotCoordinator)));
        }
    }
}
