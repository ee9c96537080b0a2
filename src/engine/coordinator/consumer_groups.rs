//! Groups of the consumer protocol (KIP-848): runs the steps of `engine::group::consumer`, and keeps their rows. Streams
//! groups share that.

use super::CoordinatorState;
use super::groups::{GROUPS_ARE_FULL, GroupEffects};
use super::rows::{RowKey, RowValue};
use crate::group::consumer::{ConsumerGroup, ConsumerGroupDescription, HeartbeatOutcome, HeartbeatRequest, MemberRow};
use crate::group::epochs::{EpochStep, GroupStepContext, HeartbeatError, MemberRowChanges};
use crate::group::streams::StreamsGroup;
use crate::group::{AnyGroup, ClassicGroup, GroupConfig, GroupRow, GroupSettings, GroupStep, commit_to_unknown};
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
        let before = self.groups.get(id);
        match before.and_then(AnyGroup::stated_bytes).zip(step.next.stated_bytes()) {
            Some((stated_before, stated)) if stated <= stated_before => {
                self.admit_assignment(id, step.next.bytes().saturating_sub(before.map_or(0, AnyGroup::bytes)))
            }
            None if step.next.classic().is_some()
                && step.next.member_count() <= before.map_or(0, AnyGroup::member_count) =>
            {
                Ok(())
            }
            Some(_) | None => self.admit_group(id, step.next.bytes()),
        }
    }

    /// Applies the step of a member's request if there is room for it.
    pub(super) fn admit_epoch_step(&mut self, id: &GroupId, step: EpochStep) -> Result<GroupEffects, Refusal> {
        self.admit_member(id, &step).map(|()| self.apply_epoch_step(id, step))
    }

    /// Handles one group of ConsumerGroupDescribe (G-571).
    pub fn describe_consumer_group(&self, id: &GroupId) -> Result<ConsumerGroupDescription, Refusal> {
        if id.is_empty() {
            return Err(Refusal::InvalidGroupId);
        }
        Ok(self.consumer_group(id).ok_or(Refusal::GroupIdNotFound)?.describe(&self.catalog, self.policy))
    }

    /// Checks the member that an OffsetFetch names.
    pub fn may_fetch_offsets(&self, id: &GroupId, claim: &MemberClaim) -> Result<(), Refusal> {
        self.groups.get(id).map_or(Ok(()), |group| group.may_fetch(claim))
    }

    /// Checks that the member may use a version of OffsetCommit that cannot report a stale member epoch (O-610).
    pub fn may_commit_without_epochs(&self, id: &GroupId, claim: &MemberClaim) -> Result<(), Refusal> {
        let has_epoch = self.groups.get(id).is_some_and(|group| group.has_member_epoch(claim));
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
    pub(super) fn step_context(&self, now: Now) -> GroupStepContext<'_> {
        GroupStepContext { catalog: &self.catalog, revision: self.revision, policy: self.policy, now }
    }

    pub(super) fn apply_epoch_step(&mut self, id: &GroupId, step: EpochStep) -> GroupEffects {
        let before = self.groups.get(id).filter(|before| before.group_type() == step.next.group_type());
        let is_new =
            |row: &GroupRow| step.next.classic().is_some() || before.and_then(AnyGroup::row).as_ref() != Some(row);
        if let Some(row) = step.next.row().filter(is_new) {
            self.rows.put(RowKey::Group(id.clone()), Some(RowValue::Group(row.encode())));
        }
        if !is_in(Bug::AssignmentNotStored)
            || self.groups.get(id).map(AnyGroup::generation) != Some(step.next.generation())
        {
            self.put_member_rows(id, Some(&step.next));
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
    pub(super) fn put_member_rows(&mut self, id: &GroupId, next: Option<&AnyGroup>) {
        let before = self.groups.get(id);
        let mut rows =
            ConsumerGroup::changed_rows(before.and_then(AnyGroup::consumer), next.and_then(AnyGroup::consumer));
        rows.extend(StreamsGroup::changed_rows(before.and_then(AnyGroup::streams), next.and_then(AnyGroup::streams)));
        // After a conversion, a new row may have the key of an old one.
        let (deleted, written): (MemberRowChanges, MemberRowChanges) =
            rows.into_iter().partition(|(_, body)| body.is_none());
        for (member, body) in deleted.into_iter().chain(written) {
            self.rows.put(RowKey::Member(id.clone(), member), body.map(RowValue::Member));
        }
    }

    /// Restores the groups of all types, and deletes the member rows that an earlier release has left.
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
            let rows = unused.get(&id).map_or(&[][..], Vec::as_slice);
            let of_streams = || StreamsGroup::from_rows(&row, rows.iter().filter_map(MemberRow::streams), now);
            let of_consumers = ConsumerGroup::from_rows(&row, rows, &self.catalog, now).map(AnyGroup::Consumer);
            let group = match of_consumers.or_else(|| of_streams().map(AnyGroup::Streams)) {
                Some(group) => {
                    unused.remove(&id);
                    group
                }
                None => AnyGroup::Classic(ClassicGroup::from_row(row, config, now)),
            };
            self.groups.put(id, group);
        }
        for (id, members) in unused {
            members.iter().for_each(|member| self.rows.put(RowKey::Member(id.clone(), member.id()), None));
        }
    }
}
