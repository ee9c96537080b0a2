//! Group membership. Each request looks up its group, runs the step from `engine::group`, and applies the result.

use super::offsets::OffsetKey;
use super::rows::{RowKey, RowValue};
use super::{CoordinatorState, ReachedLimit};
use crate::group::{
    AnyGroup, CONSUMER, ClassicGroup, GroupConfig, GroupReply, GroupStep, GroupSubscription, JoinReply, JoinRequest,
    LeaveReply, LeavingMember, MemberDeparture, SyncReply, SyncRequest, join_unknown,
};
use crate::{GroupId, MemberClaim, MemberId, Now, Refusal, ReplyTo, SortedSet, TopicName};

/// The message for a heartbeat that a limit has refused.
pub(super) const GROUPS_ARE_FULL: &str = "The broker has reached groups.max_groups or memory.state_bytes.";

/// The replies to send and the departures to log once a group's step is stored.
#[derive(Debug, Default)]
pub struct GroupEffects {
    pub replies: Vec<(ReplyTo, GroupReply)>,
    pub departures: Vec<(GroupId, MemberDeparture)>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GroupTopics {
    /// The topics that the members subscribe to. It is empty if their metadata cannot be parsed.
    pub topics: SortedSet<TopicName>,
    pub has_members: bool,
    pub assigned: AssignmentMode,
}

/// How a group's consumers get their partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AssignmentMode {
    /// The members, present or past, use the consumer protocol to share all partitions of their topics.
    ByGroup,
    /// Every member of a share group has all partitions of its topics. One counts once it has a start offset.
    Shared,
    /// Each consumer assigns partitions to itself. The group only stores offsets.
    #[default]
    ByMember,
}

impl GroupTopics {
    pub(super) fn of(group: &AnyGroup) -> Self {
        let topics = match group.subscription() {
            GroupSubscription::Topics(topics) => topics,
            GroupSubscription::Unknown => SortedSet::new(),
        };
        let assigned = match group.share() {
            Some(_) => AssignmentMode::Shared,
            None if group.protocol_type() == CONSUMER || group.streams().is_some() => AssignmentMode::ByGroup,
            None => AssignmentMode::ByMember,
        };
        Self { topics, has_members: !group.is_empty(), assigned }
    }
}

impl GroupEffects {
    fn reply(reply: ReplyTo, answer: impl Into<GroupReply>) -> Self {
        Self { replies: vec![(reply, answer.into())], departures: Vec::new() }
    }
}

impl CoordinatorState {
    pub fn join(
        &mut self,
        id: &GroupId,
        join: &JoinRequest,
        reply: ReplyTo,
        config: &GroupConfig,
        now: Now,
    ) -> GroupEffects {
        let refused = |refusal| GroupEffects::reply(reply, JoinReply::refused(refusal, join.member.clone()));
        if id.is_empty() {
            return refused(Refusal::InvalidGroupId);
        }
        if let Some(classic) = self.groups.get(id).and_then(|group| group.vacated(now)) {
            let step = classic.join(join, reply, config, now);
            return self.admit_group(id, step.next.bytes()).map_or_else(refused, |()| self.join_vacated(id, step));
        }
        let admitted = match self.groups.get(id) {
            Some(AnyGroup::Classic(group)) => self.admit_step(id, group.join(join, reply, config, now)),
            Some(AnyGroup::Consumer(group)) => {
                self.admit_epoch_step(id, group.join(join, reply, config, self.step_context(now)))
            }
            Some(AnyGroup::Share(_) | AnyGroup::Streams(_)) => {
                Ok(GroupEffects::reply(reply, JoinReply::refused(Refusal::InconsistentGroupProtocol, "".into())))
            }
            None => match join_unknown(join, reply, config, now) {
                Ok(step) => self.admit_step(id, step),
                Err(answer) => Ok(GroupEffects::reply(reply, answer)),
            },
        };
        admitted.unwrap_or_else(refused)
    }

    /// Applies a step that brings members, metadata or assignments, if there is room for them.
    fn admit_step(&mut self, id: &GroupId, step: GroupStep) -> Result<GroupEffects, Refusal> {
        let before = self.groups.get(id).and_then(AnyGroup::classic).map_or(0, ClassicGroup::payload_bytes);
        if self.limits.classic_group_bytes.is_some_and(|most| step.next.payload_bytes() > most.max(before)) {
            self.reached_limit = Some((ReachedLimit::ClassicGroupBytes, id.as_str().to_owned()));
            return Err(Refusal::PolicyViolation);
        }
        self.admit_group(id, step.next.bytes()).map(|()| self.apply_step(id, step))
    }

    pub fn sync(&mut self, id: &GroupId, sync: &SyncRequest, reply: ReplyTo, now: Now) -> GroupEffects {
        let unknown = if id.is_empty() { Refusal::InvalidGroupId } else { Refusal::UnknownMemberId };
        let admitted = match self.groups.get(id).filter(|_| !id.is_empty()) {
            Some(AnyGroup::Classic(group)) => self.admit_step(id, group.sync(sync, reply, now)),
            Some(AnyGroup::Consumer(group)) => {
                self.admit_epoch_step(id, group.sync(sync, reply, self.step_context(now)))
            }
            Some(AnyGroup::Share(_) | AnyGroup::Streams(_)) | None => Err(unknown),
        };
        admitted.unwrap_or_else(|refusal| GroupEffects::reply(reply, SyncReply::refused(refusal)))
    }

    pub fn heartbeat(&mut self, id: &GroupId, claim: &MemberClaim, reply: ReplyTo, now: Now) -> GroupEffects {
        let unknown = if id.is_empty() { Refusal::InvalidGroupId } else { Refusal::UnknownMemberId };
        match self.groups.get(id).filter(|_| !id.is_empty()) {
            Some(AnyGroup::Classic(group)) => self.apply_step(id, group.heartbeat(claim, reply, now)),
            Some(AnyGroup::Consumer(group)) => {
                let admitted = self.admit_epoch_step(id, group.classic_heartbeat(claim, reply, self.step_context(now)));
                admitted.unwrap_or_else(|refusal| GroupEffects::reply(reply, GroupReply::Heartbeat(Err(refusal))))
            }
            Some(AnyGroup::Share(_) | AnyGroup::Streams(_)) | None => {
                GroupEffects::reply(reply, GroupReply::Heartbeat(Err(unknown)))
            }
        }
    }

    /// Starts a member's session again, and changes nothing else.
    pub fn renew_session(&mut self, id: &GroupId, member: &MemberId, now: Now) {
        if let Some(renewed) = self.groups.get(id).and_then(|group| group.with_renewed_session(member, now)) {
            self.groups.put(id.clone(), renewed);
        }
    }

    /// Handles LeaveGroup. If the group does not exist, every entry gets `UnknownMemberId` (G-456).
    pub fn leave(&mut self, id: &GroupId, leaving: &[LeavingMember], reply: ReplyTo, now: Now) -> GroupEffects {
        match self.groups.get(id) {
            Some(AnyGroup::Classic(group)) => self.apply_step(id, group.leave(leaving, reply, now)),
            Some(AnyGroup::Consumer(group)) => {
                self.apply_epoch_step(id, group.leave(leaving, reply, self.step_context(now)))
            }
            Some(AnyGroup::Streams(group)) => {
                self.apply_epoch_step(id, group.leave(leaving, reply, self.step_context(now)))
            }
            Some(AnyGroup::Share(_)) | None => {
                let unknown = |entry: &LeavingMember| LeaveReply {
                    leaving: entry.clone(),
                    refusal: Some(Refusal::UnknownMemberId),
                };
                GroupEffects::reply(reply, GroupReply::Left(leaving.iter().map(unknown).collect()))
            }
        }
    }

    /// Runs the group's timers that are due.
    pub fn expire_group(&mut self, id: &GroupId, now: Now) -> GroupEffects {
        let effects = match self.groups.get(id) {
            Some(AnyGroup::Classic(group)) => group.expire(now).map(|step| self.apply_step(id, step)),
            Some(AnyGroup::Consumer(group)) => {
                group.expire(self.step_context(now)).map(|step| self.apply_epoch_step(id, step))
            }
            Some(AnyGroup::Streams(group)) => {
                group.expire(self.step_context(now)).map(|step| self.apply_epoch_step(id, step))
            }
            Some(AnyGroup::Share(group)) => Some(self.apply_share_step(id, group.expire(now))),
            None => None,
        };
        effects.unwrap_or_default()
    }

    /// Replies NOT_COORDINATOR to the parked requests of all groups, at shutdown (G-484) or before a reset.
    pub fn stop_groups(&mut self) -> GroupEffects {
        let ids: Vec<GroupId> = self.groups.iter().map(|(id, _)| id.clone()).collect();
        let mut all = GroupEffects::default();
        for id in ids {
            if let Some(step) = self.groups.get(&id).and_then(AnyGroup::classic).map(ClassicGroup::stop) {
                all.replies.extend(self.apply_step(&id, step).replies);
            }
        }
        all
    }

    /// Returns the topics of up to `limit` groups, starting at `from`.
    pub fn group_topics(&self, from: Option<&GroupId>, limit: usize) -> Vec<(GroupId, GroupTopics)> {
        let from = from.cloned().unwrap_or_else(|| GroupId::from(""));
        self.groups.range(from, |_| true).take(limit).map(|(id, group)| (id.clone(), GroupTopics::of(group))).collect()
    }

    /// Whether a TxnOffsetCommit with this claim escapes the group's fencing. See [`AnyGroup::is_unguarded`].
    pub fn is_unguarded(&self, group: &GroupId, claim: &MemberClaim) -> bool {
        self.groups.get(group).is_some_and(|group| group.is_unguarded(claim))
    }

    /// Deletes an empty group (G-465) and its offsets, including staged ones (T-824, T-825). A transaction that staged
    /// them stays open, and its commit does not restore them.
    pub fn delete_group(&mut self, id: &GroupId) -> Result<(), Refusal> {
        self.groups.get(id).ok_or(Refusal::GroupIdNotFound)?.may_delete()?;
        self.remove_offsets(
            self.parts_with_offsets(id).into_iter().map(|part| OffsetKey { group: id.clone(), part }).collect(),
        );
        self.remove_group(id);
        Ok(())
    }

    pub(super) fn remove_group(&mut self, id: &GroupId) {
        self.put_member_rows(id, None);
        for part in self.windows_of(id).map(|(part, _)| part).collect::<Vec<_>>() {
            self.remove_window(OffsetKey { group: id.clone(), part });
        }
        self.groups.remove(id.clone());
        self.observed.overtakings.remove(id);
        self.observed.exits.remove(id);
        self.observed.last_topics.remove(id);
        self.take_off_record(id);
        self.rows.put(RowKey::Group(id.clone()), None);
    }

    pub(super) fn apply_step(&mut self, id: &GroupId, step: GroupStep) -> GroupEffects {
        if step.row_changed {
            self.rows.put(RowKey::Group(id.clone()), Some(RowValue::Group(step.next.row().encode())));
        }
        self.groups.put(id.clone(), AnyGroup::Classic(step.next));
        let departures = step.departures.into_iter().map(|departure| (id.clone(), departure)).collect();
        GroupEffects { replies: step.replies, departures }
    }

    pub(super) fn create_group(&mut self, id: &GroupId, group: ClassicGroup) -> Result<(), Refusal> {
        self.admit_group(id, group.bytes())?;
        self.rows.put(RowKey::Group(id.clone()), Some(RowValue::Group(group.row().encode())));
        self.groups.put(id.clone(), AnyGroup::Classic(group));
        Ok(())
    }
}
