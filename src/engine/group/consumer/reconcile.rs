//! Computes the targets, and moves a member toward its own (G-521 to G-533).

use super::member::{ConsumerMember, Held};
use super::{Assignor, ConsumerGroup, ConsumerPolicy, Draft};
use crate::known_bugs::{Bug, is_in};
use crate::{MemberId, PartitionId, SortedSet, sort_by_key};

impl ConsumerGroup {
    /// Returns the assignor that most members ask for (G-524).
    pub(super) fn assignor(&self, policy: ConsumerPolicy) -> Assignor {
        let votes = |assignor| self.members.values().filter(|member| member.vote() == Some(assignor)).count();
        let wins = |other: &Assignor| policy.offers(*other) && votes(*other) > votes(policy.assignor);
        [Assignor::Uniform, Assignor::Range].into_iter().find(wins).unwrap_or(policy.assignor)
    }

    /// Returns the partitions of the member's target that it lacks and that no other member holds.
    pub(super) fn released_to(&self, member: &ConsumerMember) -> SortedSet<PartitionId> {
        let mut free: SortedSet<PartitionId> =
            member.target.iter().filter(|part| !member.assigned.contains_key(part)).copied().collect();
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
    /// Begins a new epoch, because members or subscriptions have changed (G-522).
    pub(super) fn raise_epoch(&mut self) {
        self.assign();
        self.begin_epoch();
    }

    /// Begins a new epoch in a step that cannot be refused. If new topics would make the group grow, they and the new
    /// targets are left to the next heartbeat, which can be.
    pub(super) fn raise_epoch_within_memory(&mut self) {
        let unassigned = self.group.clone();
        self.assign();
        if self.group.bytes() > self.bytes_before {
            self.group = ConsumerGroup { assigned_at: None, ..unassigned };
        }
        self.begin_epoch();
    }

    /// Begins a new epoch if the assignor now gives a different result.
    pub(super) fn reassign(&mut self) {
        if self.assign() {
            self.begin_epoch();
        }
    }

    /// Takes in the topics that were created, grown or deleted since the targets were computed.
    pub(super) fn follow_topics(&mut self) {
        if self.group.assigned_at != Some(self.context.revision) {
            self.reassign();
        }
    }

    fn begin_epoch(&mut self) {
        let group = &mut self.group;
        group.epoch = group.epoch.saturating_add(1);
        group.rebalances = [group.rebalances[1], group.rebalances[2], Some(self.context.now.mono_ms)];
    }

    /// Returns whether a target changed.
    fn assign(&mut self) -> bool {
        let before = self.group.members.clone();
        let mut members: Vec<&ConsumerMember> = before.values().map(|member| &**member).collect();
        // Static members are ordered by instance id, so that a restart under a new member id moves no range (G-551).
        sort_by_key(&mut members, |member| (member.instance.is_none(), member.instance.as_ref()));
        let targets = self.group.assignor(self.context.policy).assign(&members, self.context.catalog);
        self.group.assigned_at = Some(self.context.revision);
        let mut changed = false;
        for (member, target) in members.into_iter().zip(targets).filter(|(member, target)| member.target != *target) {
            self.group.put(ConsumerMember { target, ..member.clone() });
            changed = true;
        }
        changed
    }

    /// Moves a member one step toward its target (G-531, G-532). `owned` is what the member reports. Without it, the
    /// member may still own all that it was given.
    pub(super) fn reconcile(&mut self, id: &MemberId, owned: Option<&SortedSet<PartitionId>>) {
        let epoch = self.group.epoch;
        let Some(member) = self.group.members.get(id).filter(|member| !member.is_reconciled(epoch)) else { return };
        let mut member = ConsumerMember::clone(member);
        let owns_any = |parts: &Held| parts.keys().any(|part| owned.is_none_or(|owned| owned.contains(part)));
        if owns_any(&member.revoking) {
            self.revoke_unsubscribed(&mut member);
            self.group.put(member);
            return;
        }
        let surplus: Held;
        (member.assigned, surplus) =
            std::mem::take(&mut member.assigned).into_iter().partition(|(part, _)| member.target.contains(part));
        let must_revoke = owns_any(&surplus);
        if must_revoke {
            // The epoch stays, so that the member can still commit the offsets of these partitions (G-533).
            member.revoking = surplus;
        } else {
            member.revoking.clear();
            member.epoch = epoch;
            let released = self.group.released_to(&member);
            member.assigned.extend(released.into_iter().map(|part| (part, epoch)));
        }
        self.time_revocation(&member, must_revoke);
        self.group.put(member);
    }

    /// A member that is still revoking gets no new assignment, except that it loses topics that it no longer wants.
    fn revoke_unsubscribed(&self, member: &mut ConsumerMember) {
        let wanted = |(part, _): &(PartitionId, i32)| {
            self.context.catalog.part(*part).is_some_and(|(topic, _)| member.subscribed.covers(&topic.name))
        };
        let (kept, unwanted): (Held, Held) = std::mem::take(&mut member.assigned).into_iter().partition(wanted);
        member.assigned = kept;
        member.revoking.extend(unwanted);
    }
}
