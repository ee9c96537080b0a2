//! What the steps of a turn do besides changing rows. It is collected while they run, and carried out after their commit.

use std::sync::Arc;

use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_engine::coordinator::overtaking::OvertakingCommit;
use oncelog_engine::coordinator::reset::BrokerResetSummary;
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::probe::ProbeObservation;
use oncelog_engine::txn::OngoingTxn;
use oncelog_engine::txn::end::TxnResolution;
use oncelog_engine::{GroupId, Now, PartitionId, Producer, Refusal, ReplyTo, TopicId, TransactionalId};

use super::end_txn::SealAttempt;
use super::waiting::WaitingRequest;
use super::{Coordinator, CoordinatorTurn, KEPT_ITEMS};
use crate::audit::{AuditLines, ChangeAuthor};
use crate::events::fencing::FencingEvent;
use crate::events::{Event, TxnDecision};
use crate::messages::{Outgoing, Reply};

/// The effects of some steps. They are applied only after the steps are stored.
#[derive(Debug, Default)]
pub(super) struct Effects {
    /// Messages that need the commit written, but not flushed.
    pub(super) at_once: Vec<Outgoing>,
    /// Messages that wait for the flush.
    pub(super) held: Vec<Outgoing>,
    pub(super) heartbeats: Vec<Outgoing>,
    /// See [`CoordinatorTurn::concerns_groups`].
    pub(super) concerns_groups: bool,
    pub(super) after_commit: Vec<AfterCommit>,
    /// While a command with an author runs, what it has changed.
    pub(super) audited: Option<Vec<String>>,
    /// That command's author.
    pub(super) author: Option<Box<ChangeAuthor>>,
    /// For each step with an action, the lengths of the three lists after it. The messages of a step precede those of its
    /// actions, and follow those of an earlier step's actions.
    step_ends: Vec<[usize; 3]>,
}

impl Effects {
    pub(super) fn end_step(&mut self) {
        if self.after_commit.len() > self.step_ends.last().map_or(0, |[.., actions]| *actions) {
            self.step_ends.push([self.at_once.len(), self.held.len(), self.after_commit.len()]);
        }
    }

    pub(super) fn reply(&mut self, to: ReplyTo, reply: Reply) {
        self.held.push(Outgoing::Reply(to, reply));
    }

    pub(super) fn reply_result(&mut self, to: ReplyTo, result: Result<(), Refusal>) {
        self.reply(to, result.map_or_else(Reply::Refused, |()| Reply::Done));
    }

    pub(super) fn emit(&mut self, event: Event<'static>) {
        self.after_commit.push(AfterCommit::Emit(event));
    }

    pub(super) fn fenced(&mut self, fencing: FencingEvent) {
        self.after_commit.push(AfterCommit::Fenced(Box::new(fencing)));
    }
}

#[derive(Debug, Default)]
pub(super) struct CatalogChange {
    pub(super) created: Vec<(PartitionId, PartitionRow)>,
    pub(super) deleted: Vec<PartitionId>,
    pub(super) changed: Vec<TopicId>,
}

/// An action outside the layered state. It cannot be rolled back, so it runs only after the commit.
#[derive(Debug)]
pub(super) enum AfterCommit {
    /// Starts or joins a seal attempt.
    StartEnding(SealAttempt),
    Decided {
        id: TransactionalId,
        decision: TxnDecision,
        resolution: TxnResolution,
        /// The id's producer right after the decision. A later step of the turn may replace it.
        next: Producer,
        /// The group for which the metrics count the transaction.
        group: Option<GroupId>,
    },
    /// Counts an abort for the diagnosis of groups.
    Aborted(TransactionalId, Box<OngoingTxn>),
    /// Makes a request wait until the id's decision is complete.
    Wait {
        id: TransactionalId,
        waiting: WaitingRequest,
    },
    /// Drops a seal attempt whose transaction is no longer open.
    Void(TransactionalId),
    Retired(PartitionId, u64),
    Catalog(CatalogChange),
    Reset(BrokerResetSummary),
    /// Sends a reply after the messages of earlier actions, such as a catalog update.
    Reply(ReplyTo, Reply),
    /// Sends audit lines, and then the replies of their command.
    Audit {
        lines: Box<AuditLines>,
        deletes_topics: bool,
        replies: Vec<Outgoing>,
    },
    Fenced(Box<FencingEvent>),
    Overtaken(Box<OvertakingCommit>),
    /// Tells the probe, if it is armed.
    Observed {
        group: GroupId,
        client: Option<Arc<TxnClient>>,
        observation: ProbeObservation,
    },
    Emit(Event<'static>),
}

impl Coordinator {
    pub(super) fn apply(
        &mut self,
        mut effects: Effects,
        now: Now,
        changes: &mut Option<CatalogChange>,
        turn: &mut CoordinatorTurn,
    ) {
        let mut at_once = effects.at_once.drain(..);
        let mut held = effects.held.drain(..);
        let mut actions = effects.after_commit.drain(..);
        let mut done = [0; 3];
        for end in effects.step_ends.drain(..).chain([[usize::MAX; 3]]) {
            at_once.by_ref().take(end[0] - done[0]).for_each(|outgoing| turn.at_once.push(outgoing));
            held.by_ref().take(end[1] - done[1]).for_each(|outgoing| turn.held.push(outgoing));
            actions.by_ref().take(end[2] - done[2]).for_each(|action| self.act(action, now, changes, turn));
            done = end;
        }
        drop((at_once, held, actions));
        turn.heartbeats.append(&mut effects.heartbeats);
        turn.concerns_groups |= effects.concerns_groups;
        if effects.at_once.capacity() + effects.held.capacity() + effects.after_commit.capacity() <= KEPT_ITEMS {
            self.spare_effects = effects;
        }
    }

    fn act(&mut self, action: AfterCommit, now: Now, changes: &mut Option<CatalogChange>, turn: &mut CoordinatorTurn) {
        match action {
            AfterCommit::StartEnding(attempt) => self.seal_after_commit(attempt, now, turn),
            AfterCommit::Decided { id, decision, resolution, next, group } => {
                self.events.metrics().transaction_decided(&id, group.as_ref(), decision.outcome, decision.open_ms);
                self.observe_stored_decision(&id, decision);
                self.on_decided(&id, decision, resolution, next, turn)
            }
            AfterCommit::Aborted(id, open) => self.state.count_abort(&id, &open, now),
            AfterCommit::Wait { id, waiting } => self.waiting.entry(id).or_default().push(waiting),
            AfterCommit::Void(id) => self.void_seal_attempt(&id, turn),
            AfterCommit::Retired(part, decision_id) => self.on_retired(part, decision_id, turn),
            AfterCommit::Catalog(_) => {
                let Some(all) = changes.take() else { return };
                if let Some(mut probe) = self.probe() {
                    probe.note_deleted(&all.deleted);
                }
                turn.held.extend(self.cancel_markers(&all.deleted));
                turn.held.push(self.catalog_update(all));
            }
            AfterCommit::Reset(summary) => self.on_reset(summary, now, turn),
            AfterCommit::Reply(to, reply) => turn.held.push(Outgoing::Reply(to, reply)),
            AfterCommit::Audit { lines, replies, .. } => {
                turn.held.push(Outgoing::Audit(lines));
                turn.held.extend(replies);
            }
            AfterCommit::Fenced(fencing) => self.on_fenced(&fencing),
            AfterCommit::Overtaken(overtaking) => self.on_overtaken(&overtaking),
            AfterCommit::Observed { group, client, observation } => self.on_observed(&group, client, observation),
            AfterCommit::Emit(event) => {
                if let Event::MemberLost { group, departure } = &event
                    && departure.members_left == 0
                {
                    self.state.count_exit(group, now);
                }
                self.events.emit(&event);
            }
        }
    }
}
