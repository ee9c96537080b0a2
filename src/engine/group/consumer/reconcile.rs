//! Computes the targets, and moves a member toward its own (G-521 to G-533).

use super::member::ConsumerMember;
use super::{ConsumerAssignor, ConsumerGroup, ConsumerGroupPolicy, Draft};
use crate::group::epochs::Held;
use crate::known_bugs::{Bug, is_in};
use crate::{MemberId, PartitionId, SortedSet};

impl ConsumerGroup {
    /// Returns the assignor that most members ask for (G-524).
    pub(super) fn assignor(&self, policy: ConsumerGroupPolicy) -> ConsumerAssignor {
        let votes = |assignor| self.members.values().filter(|member| member.vote() == Some(assignor)).count();
        let wins = |other: &ConsumerAssignor| policy.offers(*other) && votes(*other) > votes(policy.assignor);
        [ConsumerAssignor::Uniform, ConsumerAssignor::Range].into_iter().find(wins).unwrap_or(policy.assignor)
    }

    /// Returns the partitions of the member's target that it lacks and that no other member holds.
    pub(super) fn released_to(&self, member: &ConsumerMember) -> SortedSet<PartitionId> {
        let mut free = member.lacking();
        for other in self.members.values().filter(|other| other.id != member.id) {
            if free.is_empty() {
                break;
            }
            for part in
                other.assigned.keys().chain(other.revoking.keys().filter(|_| !is_in(Bug::RevokedPartitionReassigned)))
            {
                free.remove(part);
            }
        }
        free
    }
}

impl Draft<'_> {
    /// Takes in the topics that were created, grown or deleted since the targets were computed.
    pub(super) fn follow_topics(&mut self) {
        if self.group.assigned_at != Some(self.context.revision) {
            self.reassign();
        }
    }

    /// Returns whether a target changed.
    pub(super) fn assign(&mut self) -> bool {
        let before = self.group.members.clone();
        let mut members: Vec<&ConsumerMember> = before.values().map(|member| &**member).collect();
        // Static members are ordered by instance id, so that a restart under a new member id moves no range (G-551).
        members.sort_by_key(|member| (member.instance.is_none(), member.instance.as_ref()));
        let targets = self.group.assignor(self.context.policy).assign(&members, self.context.catalog);
        self.group.assigned_at = Some(self.context.revision);
        self.set_targets(&members, targets)
    }

    /// Moves a member one step toward its target.
    pub(super) fn reconcile(&mut self, id: &MemberId, owned: Option<&SortedSet<PartitionId>>) {
        let epoch = self.group.epoch;
        let Some(member) = self.group.members.get(id).filter(|member| !member.is_reconciled(epoch)) else { return };
        let mut member = ConsumerMember::clone(member);
        if member.is_still_revoking(owned) {
            self.revoke_unsubscribed(&mut member);
        } else {
            self.advance(&mut member, owned, ConsumerGroup::released_to);
        }
        self.group.put(member);
    }

    /// A member that is still revoking gets no new assignment, except that it loses topics that it no longer wants.
    fn revoke_unsubscribed(&self, member: &mut ConsumerMember) {
        let wanted = |(part, _): &(PartitionId, i32)| {
            self.context.catalog.part(*part).is_some_and(|(topic, _)| member.own.subscribed.covers(&topic.name))
        };
        let (kept, unwanted): (Held<_>, Held<_>) = std::mem::take(&mut member.assigned).into_iter().partition(wanted);
        member.assigned = kept;
        member.revoking.extend(unwanted);
    }
}
