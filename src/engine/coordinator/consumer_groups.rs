//! Groups of the consumer protocol (KIP-848): runs the steps of `engine::group::consumer`, and keeps their rows.

use super::CoordinatorState;
use super::groups::{GROUPS_ARE_FULL, GroupEffects};
use super::rows::{RowKey, RowValue};
use crate::group::consumer::{ConsumerDescription, ConsumerGroup, HeartbeatOutcome, HeartbeatRequest, MemberRow};
use crate::group::epochs::{EpochStep, HeartbeatError, StepContext};
use crate::group::{AnyGroup, Group, GroupConfig, GroupRow, GroupSettings, GroupStep, commit_to_unknown};
use crate::known_bugs::{Bug, is_in};
use crate::{GroupId, MemberClaim, Now, Refusal, SortedMap};

impl CoordinatorState {
    /// Handles ConsumerGroupHeartbeat.
    pub fn consumer_heartbeat(
        &mut self,
        id: &GroupId,
        request: &HeartbeatRequest,
        config: &GroupConfig,
        now: Now,
    ) -> (HeartbeatOutcome, GroupEffects) {
        let refused = |refusal, message| {
            (HeartbeatOutcome::Refused(HeartbeatError::new(refusal, message)), GroupEffects::default())
        };
        if id.is_empty() {
            return refused(Refusal::InvalidRequest, "The group id is empty.");
        }
        let GroupSettings { consumer_session_timeout_ms, consumer_heartbeat_interval_ms, .. } =
            self.group_settings(id, config);
        let config = GroupConfig { consumer_session_timeout_ms, consumer_heartbeat_interval_ms, ..*config };
        let (outcome, step) = ConsumerGroup::heartbeat(self.groups.get(id), request, &config, self.step_context(now));
        let Some(step) = step else { return (outcome, GroupEffects::default()) };
        match self.admit_member(id, &step) {
            Ok(()) => (outcome, self.apply_epoch_step(id, step)),
            Err(refusal) => refused(refusal, GROUPS_ARE_FULL),
        }
    }

    /// Checks that there is room for what a member's request brings, or for the new partitions of its topics.
    pub(super) fn admit_member(&mut self, id: &GroupId, step: &EpochStep) -> Result<(), Refusal> {
        match self.consumer_group(id).zip(step.next.consumer()) {
            Some((before, after)) if after.stated_bytes() <= before.stated_bytes() => {
                self.admit_assignment(id, after.bytes().saturating_sub(before.bytes()))
            }
            None if step.next.classic().is_some()
                && step.next.member_count() <= self.groups.get(id).map_or(0, AnyGroup::member_count) =>
            {
                Ok(())
            }
            Some(_) | None => self.admit_group(id, step.next.bytes()),
        }
    }

    /// Applies the step of a classic member's request if there is room for it.
    pub(super) fn admit_epoch_step(&mut self, id: &GroupId, step: EpochStep) -> Result<GroupEffects, Refusal> {
        self.admit_member(id, &step).map(|()| self.apply_epoch_step(id, step))
    }

    /// Handles one group of ConsumerGroupDescribe (G-571).
    pub fn describe_consumer_group(&self, id: &GroupId) -> Result<ConsumerDescription, Refusal> {
        if id.is_empty() {
            return Err(Refusal::InvalidGroupId);
        }
        Ok(self.consumer_group(id).ok_or(Refusal::GroupIdNotFound)?.describe(&self.catalog, self.policy))
    }

    /// Checks the member that an OffsetFetch names. A classic group does not check it (O-627, O-628).
    pub fn may_fetch_offsets(&self, id: &GroupId, claim: &MemberClaim) -> Result<(), Refusal> {
        self.consumer_group(id).map_or(Ok(()), |group| group.may_fetch(claim))
    }

    /// Checks that the member may use a version of OffsetCommit that cannot report a stale member epoch (O-610).
    pub fn may_commit_without_epochs(&self, id: &GroupId, claim: &MemberClaim) -> Result<(), Refusal> {
        let has_epoch = self.consumer_group(id).is_some_and(|group| group.has_member_epoch(claim));
        if has_epoch { Err(Refusal::UnsupportedVersion) } else { Ok(()) }
    }

    /// The later versions have an error of their own for a group that does not exist (O-606).
    pub fn may_commit_with_epochs(&self, id: &GroupId, claim: &MemberClaim, now: Now) -> Result<(), Refusal> {
        if self.groups.get(id).is_some() { Ok(()) } else { commit_to_unknown(claim, true, now).map(drop) }
    }

    fn consumer_group(&self, id: &GroupId) -> Option<&ConsumerGroup> {
        self.groups.get(id)?.consumer()
    }

    /// Groups see the topics as of the last commit, because that is what `revision` counts.
    pub(super) fn step_context(&self, now: Now) -> StepContext<'_> {
        StepContext { catalog: &self.catalog, revision: self.revision, policy: self.policy, now }
    }

    pub(super) fn apply_epoch_step(&mut self, id: &GroupId, step: EpochStep) -> GroupEffects {
        let row = match &step.next {
            AnyGroup::Classic(group) => Some(GroupRow::clone(group.row())),
            AnyGroup::Consumer(group) => {
                Some(group.row()).filter(|row| self.consumer_group(id).is_none_or(|before| before.row() != *row))
            }
            AnyGroup::Share(_) => None,
        };
        if let Some(row) = row {
            self.rows.put(RowKey::Group(id.clone()), Some(RowValue::Group(row.encode())));
        }
        if !is_in(Bug::AssignmentNotStored)
            || self.consumer_group(id).map(ConsumerGroup::epoch) != step.next.consumer().map(ConsumerGroup::epoch)
        {
            self.put_member_rows(id, step.next.consumer());
        }
        self.groups.put(id.clone(), step.next);
        let departures = step.departures.into_iter().map(|departure| (id.clone(), departure)).collect();
        GroupEffects { replies: step.replies, departures }
    }

    /// Applies a JoinGroup to a group without members. The group becomes classic unless the request was refused.
    pub(super) fn join_vacated(&mut self, id: &GroupId, step: GroupStep) -> GroupEffects {
        if step.next.is_removable() {
            return GroupEffects { replies: step.replies, departures: Vec::new() };
        }
        self.put_member_rows(id, None);
        self.apply_step(id, GroupStep { row_changed: true, ..step })
    }

    /// Writes the member rows that differ between the present group and `next`.
    pub(super) fn put_member_rows(&mut self, id: &GroupId, next: Option<&ConsumerGroup>) {
        for (member, body) in ConsumerGroup::changed_rows(self.consumer_group(id), next) {
            self.rows.put(RowKey::Member(id.clone(), member), body.map(RowValue::Member));
        }
    }

    /// Restores the groups of both types, and deletes the member rows that an earlier release has left behind.
    pub(super) fn load_groups(
        &mut self,
        groups: Vec<(GroupId, GroupRow)>,
        members: Vec<(GroupId, MemberRow)>,
        config: &GroupConfig,
        now: Now,
    ) {
        let mut unused: SortedMap<GroupId, Vec<MemberRow>> = SortedMap::new();
        for (id, member) in members {
            unused.entry(id).or_default().push(member);
        }
        for (id, row) in groups {
            let group = match unused.get(&id).and_then(|rows| ConsumerGroup::from_rows(&row, rows, &self.catalog, now))
            {
                Some(group) => {
                    unused.remove(&id);
                    AnyGroup::Consumer(group)
                }
                None => AnyGroup::Classic(Group::from_row(row, config, now)),
            };
            self.groups.put(id, group);
        }
        for (id, members) in unused {
            members.iter().for_each(|member| self.rows.put(RowKey::Member(id.clone(), member.id()), None));
        }
    }
}
