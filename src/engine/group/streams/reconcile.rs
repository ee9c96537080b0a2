//! Follows the topics, and moves a member toward its target without closing a store that it will need (G-806).

use std::sync::Arc;

use super::{AssignedTask, Draft, StreamsGroup, StreamsMember, StreamsTask, TaskLayout, TaskRole, assignor};
use crate::group::epochs::Held;
use crate::known_bugs::{Bug, is_in};
use crate::{MemberId, SortedSet};

impl StreamsGroup {
    /// Returns what the member lacks and may get. No task has two active owners, or two holders in one process.
    fn released_to(&self, member: &StreamsMember) -> SortedSet<AssignedTask> {
        let mut free = member.lacking();
        for other in self.members.values().filter(|other| other.id != member.id) {
            if free.is_empty() {
                break;
            }
            let shares_directory = other.own.process == member.own.process && !is_in(Bug::TaskTwiceInProcess);
            let revoking = other.revoking.keys().filter(|_| !is_in(Bug::RevokedTaskReassigned));
            for duty in other.assigned.keys().chain(revoking) {
                if shares_directory || duty.role == TaskRole::Active {
                    free.remove(&duty.task.in_role(TaskRole::Active));
                }
                if shares_directory {
                    free.remove(&duty.task.in_role(TaskRole::Standby));
                }
            }
        }
        free
    }

    /// A static member that returns in another process inherits no task that a thread of that process has.
    pub(super) fn drop_tasks_of_its_process(&self, member: &mut StreamsMember) {
        if member.assigned.is_empty() {
            return;
        }
        let siblings = self.members().filter(|other| other.id != member.id && other.own.process == member.own.process);
        let taken: SortedSet<StreamsTask> = siblings.flat_map(StreamsMember::held).map(|duty| duty.task).collect();
        member.assigned.retain(|duty, _| !taken.contains(&duty.task));
    }

    /// Whether each task of the layout, and no other, is in a target.
    fn has_targets_for_layout(&self) -> bool {
        let layout = &self.common.layout;
        let active =
            || self.members.values().flat_map(|member| &member.target).filter(|it| it.role == TaskRole::Active);
        active().count() == layout.tasks().count() && active().all(|duty| layout.has(duty.task))
    }
}

impl Draft<'_> {
    /// Takes in the topics that were created, grown or deleted. Returns whether the targets must be computed again.
    pub(super) fn follow_topics(&mut self) -> bool {
        if self.group.assigned_at == Some(self.context.revision) {
            return false;
        }
        self.group.assigned_at = Some(self.context.revision);
        let layout = TaskLayout::of(&self.group.common.topology, self.context.catalog);
        if layout != *self.group.common.layout {
            self.group.common.layout = Arc::new(layout);
            self.group.common.failed_creation = None;
            self.raise_endpoint_epoch();
        }
        !self.group.has_targets_for_layout()
    }

    pub(super) fn assign(&mut self) -> bool {
        self.follow_topics();
        let before = self.group.members.clone();
        let members: Vec<&StreamsMember> = before.values().map(|member| &**member).collect();
        let application = &self.group.common;
        let tasks: SortedSet<StreamsTask> =
            application.layout.tasks().filter(|_| application.delayed_until_ms.is_none()).collect();
        let stateful: Vec<StreamsTask> = tasks.iter().copied().filter(|task| self.group.is_stateful(*task)).collect();
        let targets = assignor::assign(&members, &tasks, &stateful, application.standbys.into());
        self.set_targets(&members, targets)
    }

    /// A client keeps a store open if one answer changes its task's role. Otherwise a store in memory would be restored
    /// from the start.
    pub(super) fn reconcile(&mut self, id: &MemberId, owned: Option<&SortedSet<AssignedTask>>) {
        let epoch = self.group.epoch;
        let is_due = |member: &&Arc<StreamsMember>| !member.is_reconciled(epoch) && !member.is_still_revoking(owned);
        let Some(member) = self.group.members.get(id).filter(is_due) else { return };
        let mut member = StreamsMember::clone(member);
        let is_promoted = |(duty, _): &(AssignedTask, i32)| {
            duty.role == TaskRole::Standby && member.target.contains(&duty.task.in_role(TaskRole::Active))
        };
        let (mut promoted, others): (Held<AssignedTask>, Held<AssignedTask>) =
            member.assigned.clone().into_iter().partition(is_promoted);
        member.assigned = others;
        self.advance(&mut member, owned, StreamsGroup::released_to);
        promoted.retain(|duty, _| !member.assigned.contains_key(&duty.task.in_role(TaskRole::Active)));
        let revoked = member.revoking.keys().filter(|duty| duty.role == TaskRole::Active);
        let demoted =
            revoked.map(|duty| duty.task.in_role(TaskRole::Standby)).filter(|duty| member.target.contains(duty));
        let demoted: Held<AssignedTask> = demoted.map(|duty| (duty, member.epoch)).collect();
        member.assigned.extend(promoted.into_iter().chain(demoted));
        self.group.put(member);
    }
}
