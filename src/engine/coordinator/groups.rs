//! Groups within the coordinator: their steps, their rows, and the offsets committed under their eye.

use std::collections::BTreeSet;

use super::CoordinatorState;
use super::limits::LimitKind;
use super::rows::{RowKey, RowValue};
use crate::engine::group::{
    Departure, Group, GroupConfig, GroupReply, GroupStep, JoinReply, JoinRequest, LeaveReply, LeavingMember, OffsetAge,
    Subscription, SyncReply, SyncRequest, commit_to_unknown, join_unknown,
};
use crate::engine::txn::{ConsumerOffset, TxnClaim};
use crate::engine::{GroupId, MemberClaim, Now, PartitionId, Refusal, ReplyTo, TopicName};

/// What follows from a group's step.
#[derive(Debug, Default)]
pub struct GroupEffects {
    /// Whom to tell what.
    pub replies: Vec<(ReplyTo, GroupReply)>,
    /// Members that the group has lost.
    pub departures: Vec<(GroupId, Departure)>,
}

/// What a group reads.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GroupTopics {
    /// Topics that its members subscribe to, as far as they say it.
    pub topics: BTreeSet<TopicName>,
    /// Whether it has any.
    pub has_members: bool,
    /// Who says which partitions are read.
    pub assigned: AssignmentMode,
}

/// Who says which partitions of its topics a group reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AssignmentMode {
    /// The group: its members are consumers that share all of them, or were when it last had any.
    ByGroup,
    /// Each consumer for itself; the group only keeps its offsets.
    #[default]
    ByMember,
}

impl GroupTopics {
    pub(super) fn of(group: &Group) -> Self {
        let topics = match group.subscription() {
            Subscription::Topics(topics) => topics,
            Subscription::Unknown => BTreeSet::new(),
        };
        let assigned =
            if group.protocol_type() == "consumer" { AssignmentMode::ByGroup } else { AssignmentMode::ByMember };
        Self { topics, has_members: !group.is_empty(), assigned }
    }
}

impl GroupEffects {
    fn reply(reply: ReplyTo, answer: impl Into<GroupReply>) -> Self {
        Self { replies: vec![(reply, answer.into())], departures: Vec::new() }
    }
}

impl CoordinatorState {
    /// JoinGroup.
    pub fn join(
        &mut self,
        id: &GroupId,
        join: &JoinRequest,
        (reply, limits): (ReplyTo, &GroupConfig),
        now: Now,
    ) -> GroupEffects {
        if id.is_empty() {
            let refused = JoinReply::refused(Refusal::InvalidGroupId, join.member.clone());
            return GroupEffects::reply(reply, refused);
        }
        match self.groups.get(id) {
            Some(group) => {
                let step = group.join(join, reply, limits, now);
                self.apply_step(id, step)
            }
            None => match join_unknown(join, reply, limits, now) {
                Ok(step) => match self.check_limit(LimitKind::Groups, id.as_str()) {
                    Ok(()) => self.apply_step(id, step),
                    Err(refusal) => GroupEffects::reply(reply, JoinReply::refused(refusal, join.member.clone())),
                },
                Err(answer) => GroupEffects::reply(reply, answer),
            },
        }
    }

    /// SyncGroup.
    pub fn sync(&mut self, id: &GroupId, sync: &SyncRequest, reply: ReplyTo, now: Now) -> GroupEffects {
        let unknown = if id.is_empty() { Refusal::InvalidGroupId } else { Refusal::UnknownMemberId };
        match self.groups.get(id).filter(|_| !id.is_empty()) {
            Some(group) => {
                let step = group.sync(sync, reply, now);
                self.apply_step(id, step)
            }
            None => GroupEffects::reply(reply, SyncReply::refused(unknown)),
        }
    }

    /// Heartbeat.
    pub fn heartbeat(&mut self, id: &GroupId, claim: &MemberClaim, reply: ReplyTo, now: Now) -> GroupEffects {
        let unknown = if id.is_empty() { Refusal::InvalidGroupId } else { Refusal::UnknownMemberId };
        match self.groups.get(id).filter(|_| !id.is_empty()) {
            Some(group) => {
                let step = group.heartbeat(claim, reply, now);
                self.apply_step(id, step)
            }
            None => GroupEffects::reply(reply, GroupReply::Heartbeat(Err(unknown))),
        }
    }

    /// LeaveGroup; of an unknown group nobody can leave (G-456).
    pub fn leave(&mut self, id: &GroupId, leaving: &[LeavingMember], reply: ReplyTo, now: Now) -> GroupEffects {
        match self.groups.get(id) {
            Some(group) => {
                let step = group.leave(leaving, reply, now);
                self.apply_step(id, step)
            }
            None => {
                let unknown = |entry: &LeavingMember| LeaveReply {
                    leaving: entry.clone(),
                    refusal: Some(Refusal::UnknownMemberId),
                };
                GroupEffects::reply(reply, GroupReply::Left(leaving.iter().map(unknown).collect()))
            }
        }
    }

    /// A group's timers.
    pub fn expire_group(&mut self, id: &GroupId, now: Now) -> GroupEffects {
        match self.groups.get(id).and_then(|group| group.expire(now)) {
            Some(step) => self.apply_step(id, step),
            None => GroupEffects::default(),
        }
    }

    /// The process stops: everyone parked in any group is told to look for the coordinator (G-484).
    pub fn stop_groups(&mut self) -> GroupEffects {
        let ids: Vec<GroupId> = self.groups.iter().map(|(id, _)| id.clone()).collect();
        let mut all = GroupEffects::default();
        for id in ids {
            if let Some(step) = self.groups.get(&id).map(Group::stop) {
                all.replies.extend(self.apply_step(&id, step).replies);
            }
        }
        all
    }

    /// OffsetCommit: the group's check and the positions in one step.
    ///
    /// # Errors
    /// O-606, O-607, or `PolicyViolation` for a new group at the limit; then nothing is committed.
    pub fn commit_offsets(
        &mut self,
        id: &GroupId,
        claim: &MemberClaim,
        offsets: &[(PartitionId, ConsumerOffset)],
        retention_ms: Option<i64>,
        now: Now,
    ) -> Result<(), Refusal> {
        match self.groups.get(id) {
            Some(group) => {
                group.may_commit(claim)?;
                let step = group.record_commit(claim, now);
                self.apply_step(id, step);
            }
            None => {
                let group = commit_to_unknown(claim, false, now)?;
                self.create_group(id, group)?;
            }
        }
        let expires = retention_ms.map(|retention| now.wall_ms.saturating_add(retention));
        for (part, position) in offsets {
            self.commit_offset((id.clone(), *part), position.clone(), expires, now);
        }
        Ok(())
    }

    /// TxnOffsetCommit: the transaction's check, then the group's, then the staging, in one step: no rebalance can
    /// come between (T-241 rows 8 to 11).
    ///
    /// # Errors
    /// T-242, T-244, or `PolicyViolation` for a new group at the limit; then nothing is staged.
    pub fn stage_for_group(
        &mut self,
        claimed: TxnClaim<'_>,
        group_id: &GroupId,
        claim: &MemberClaim,
        offsets: Vec<(PartitionId, ConsumerOffset)>,
        now: Now,
    ) -> Result<(), Refusal> {
        self.may_stage(claimed, group_id)?;
        match self.groups.get(group_id) {
            Some(group) => group.may_stage(claim)?,
            None => {
                let group = commit_to_unknown(claim, false, now)?;
                self.create_group(group_id, group)?;
            }
        }
        self.stage_offsets(claimed, group_id, offsets, now)
    }

    /// What groups read, up to `most` from an id on.
    #[must_use]
    pub fn group_topics(&self, from: Option<&GroupId>, most: usize) -> Vec<(GroupId, GroupTopics)> {
        let from = from.cloned().unwrap_or_else(|| GroupId::from(""));
        self.groups.range(from, |_| true).take(most).map(|(id, group)| (id.clone(), GroupTopics::of(group))).collect()
    }

    /// Whether a TxnOffsetCommit of `claim` goes unchecked into a group that has members.
    #[must_use]
    pub fn is_unguarded(&self, group: &GroupId, claim: &MemberClaim) -> bool {
        self.groups.get(group).is_some_and(|group| group.is_unguarded(claim))
    }

    /// DeleteGroups of one group: with it go its offsets, those that transactions carry for it included (T-824, T-825).
    /// A transaction that was to commit them stays open, and its commit brings nothing back.
    ///
    /// # Errors
    /// G-465: `GroupIdNotFound`, `NonEmptyGroup`.
    pub fn delete_group(&mut self, id: &GroupId) -> Result<(), Refusal> {
        self.groups.get(id).ok_or(Refusal::GroupIdNotFound)?.may_delete()?;
        for part in self.parts_with_offsets(id) {
            self.remove_offset(&(id.clone(), part));
        }
        self.groups.remove(id.clone());
        self.rows.put(RowKey::Group(id.clone()), None);
        Ok(())
    }

    /// OffsetDelete, each partition by itself. That there was no offset is no mistake.
    ///
    /// # Errors
    /// G-466: of the whole `InvalidGroupId`, `GroupIdNotFound`, `NonEmptyGroup`; of a partition
    /// `UnknownTopicOrPartition`, `GroupSubscribedToTopic`.
    pub fn delete_offsets(&mut self, id: &GroupId, parts: &[PartitionId]) -> Result<Vec<Result<(), Refusal>>, Refusal> {
        if id.is_empty() {
            return Err(Refusal::InvalidGroupId);
        }
        let group = self.groups.get(id).ok_or(Refusal::GroupIdNotFound)?;
        group.may_delete_offsets()?;
        let subscription = group.subscription();
        let verdicts: Vec<Result<(), Refusal>> = (parts.iter())
            .map(|part| {
                let (topic, _) = self.catalog().part(*part).ok_or(Refusal::UnknownTopicOrPartition)?;
                if subscription.covers(&topic.name) { Err(Refusal::GroupSubscribedToTopic) } else { Ok(()) }
            })
            .collect();
        for (part, _) in parts.iter().zip(&verdicts).filter(|(_, verdict)| verdict.is_ok()) {
            self.remove_offset(&(id.clone(), *part));
        }
        Ok(verdicts)
    }

    /// Forgets what groups have left behind long enough (O-641 to O-644), and groups that nothing is left of.
    pub fn expire_offsets(&mut self, retention_ms: i64, now: Now) {
        let ids: Vec<GroupId> = self.groups.iter().map(|(id, _)| id.clone()).collect();
        for id in ids {
            for part in self.expired_offsets(&id, retention_ms, now) {
                self.remove_offset(&(id.clone(), part));
            }
            let empty = self.parts_with_offsets(&id).is_empty();
            if empty && self.groups.get(&id).is_some_and(Group::is_removable) {
                self.groups.remove(id.clone());
                self.rows.put(RowKey::Group(id), None);
            }
        }
    }

    fn expired_offsets(&self, id: &GroupId, retention_ms: i64, now: Now) -> Vec<PartitionId> {
        let Some(group) = self.groups.get(id) else { return Vec::new() };
        let old = self.stored_offsets(id).filter(|(part, committed)| {
            let Some((topic, _)) = self.catalog().part(*part) else { return true };
            let age = OffsetAge { committed_ms: committed.at_wall_ms, expires_ms: committed.expires_wall_ms };
            group.is_offset_expired(&topic.name, age, retention_ms, now) && !self.is_pending(&(id.clone(), *part))
        });
        old.map(|(part, _)| part).collect()
    }

    fn apply_step(&mut self, id: &GroupId, step: GroupStep) -> GroupEffects {
        if step.row_changed {
            self.rows.put(RowKey::Group(id.clone()), Some(RowValue::Group(step.next.row().encode())));
        }
        self.groups.put(id.clone(), step.next);
        let departures = step.departures.into_iter().map(|departure| (id.clone(), departure)).collect();
        GroupEffects { replies: step.replies, departures }
    }

    fn create_group(&mut self, id: &GroupId, group: Group) -> Result<(), Refusal> {
        self.check_limit(LimitKind::Groups, id.as_str())?;
        self.rows.put(RowKey::Group(id.clone()), Some(RowValue::Group(group.row().encode())));
        self.groups.put(id.clone(), group);
        Ok(())
    }
}
