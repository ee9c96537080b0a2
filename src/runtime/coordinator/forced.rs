//! Faults that somebody tests an application with, as far as they are the coordinator's.

use std::sync::Arc;

use super::{AfterCommit, CatalogChange, Coordinator, CoordinatorTurn, Effects};
use crate::engine::catalog::TopicPlan;
use crate::engine::coordinator::reset::ResetSummary;
use crate::engine::txn::end::{EndCause, MarkerState};
use crate::engine::{Now, Outcome, ReplyTo, TopicId, TransactionalId};
use crate::runtime::faults::{CoordinatorFault, Faults};
use crate::runtime::messages::{Command, Reply};
use crate::runtime::tracks::Moment;

impl Coordinator {
    /// The same owner, which meets these faults.
    #[must_use]
    pub fn with_faults(self, faults: Option<Arc<Faults>>) -> Self {
        Self { faults, ..self }
    }

    pub(super) fn force(
        &mut self,
        to: ReplyTo,
        command: &Command,
        force: &CoordinatorFault,
        now: Now,
        effects: &mut Effects,
    ) {
        match force {
            CoordinatorFault::TimeOut(id) => self.abort_on_request(to, command, id, EndCause::Timeout, now, effects),
            CoordinatorFault::ReleaseMarkers(debts) => {
                debts.iter().for_each(|debt| self.reschedule_markers(*debt, now.mono_ms));
                effects.reply(to, Reply::Done);
            }
            CoordinatorFault::Reset(declared) => self.reset(to, declared, effects),
        }
    }

    /// Topics and all that names them, groups and open transactions go with this turn's commit. Whoever is parked in a group
    /// is told to look for the coordinator, and finds that there is no such group. Declared topics are made in the same
    /// commit: a client that asks for one in between would have it made by the defaults.
    fn reset(&mut self, to: ReplyTo, declared: &[(TopicId, String, TopicPlan)], effects: &mut Effects) {
        effects.reply_group(self.state.stop_groups());
        let emptied = self.state.reset();
        let made = declared.iter().flat_map(|(id, name, planned)| self.state.create_topic(*id, name, planned.clone()));
        let created: Vec<_> = made.collect();
        if !emptied.parts.is_empty() || !created.is_empty() {
            let deleted = emptied.parts.clone();
            effects.after_commit.push(AfterCommit::Catalog(CatalogChange {
                created,
                deleted,
                ..CatalogChange::default()
            }));
        }
        effects.after_commit.push(AfterCommit::Reset(emptied.clone()));
        effects.after_commit.push(AfterCommit::Reply(to, Reply::Reset(Box::new(emptied))));
    }

    /// Who waited for the end of a transaction that is gone is judged by what stands now.
    pub(super) fn on_reset(&mut self, emptied: ResetSummary, now: Now, turn: &mut CoordinatorTurn) {
        for (id, number) in emptied.open {
            self.void_seal_round(&id, turn);
            let (outcome, cause) = (Outcome::Abort, EndCause::Admin);
            self.events.note(&Moment::Decided { number, debt: None, outcome, cause, places: &[], partitions: 0 });
            turn.at_once.extend(self.retry_waiting(&id));
        }
        for (id, debt) in emptied.decisions {
            self.phases_done(debt, now);
            self.events.note(&Moment::Finished { debt });
            turn.at_once.extend(self.retry_waiting(&id));
        }
    }

    /// A commit is stored. If a fault waits for it, its markers are due later: all who depend on them see what they would
    /// see on a slow disk.
    pub(super) fn apply_marker_fault(&mut self, id: &TransactionalId, debt: Option<u64>, outcome: Outcome, now: Now) {
        let (Some(faults), Some(debt), Outcome::Commit) = (&self.faults, debt, outcome) else { return };
        if let Some(until_mono_ms) = faults.hold_markers(id, debt, now) {
            self.reschedule_markers(debt, until_mono_ms);
        }
    }

    /// Markers that nobody has been asked for yet are due at this moment.
    fn reschedule_markers(&mut self, debt: u64, at_mono_ms: i64) {
        let Some(owed) = self.state.pending_markers.get(&debt) else { return };
        let unasked = owed.parts.iter().filter(|(_, part)| matches!(part.state, MarkerState::Due { tries: 0, .. }));
        let parts: Vec<_> = unasked.map(|(part, _)| *part).collect();
        parts
            .into_iter()
            .for_each(|part| self.state.set_marker_state(debt, part, MarkerState::Due { at_mono_ms, tries: 0 }));
    }
}
