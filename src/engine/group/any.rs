//! A group of any type, for the code that need not know which.

use super::consumer::{ConsumerGroup, ConsumerGroupPolicy};
use super::offsets::claims_nothing;
use super::share::{SHARE, ShareGroup};
use super::streams::{STREAMS, StreamsGroup};
use super::{
    AwaitedMember, CONSUMER, ClassicGroup, CommitKind, GroupDescription, GroupListing, GroupRow, GroupSubscription,
    OffsetAge,
};
use crate::catalog::Catalog;
use crate::{MemberClaim, MemberId, Now, PartitionId, Refusal, TopicName};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AnyGroup {
    Classic(ClassicGroup),
    Consumer(ConsumerGroup),
    Share(ShareGroup),
    Streams(StreamsGroup),
}

/// The types that ListGroups reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupType {
    Classic,
    Consumer,
    Share,
    Streams,
}

impl GroupType {
    pub const ALL: [Self; 4] = [Self::Classic, Self::Consumer, Self::Share, Self::Streams];

    pub fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
        }
    }
}

/// Calls a method that all types of group have.
macro_rules! of_any {
    ($any:expr, $group:ident => $call:expr) => {
        match $any {
            AnyGroup::Classic($group) => $call,
            AnyGroup::Consumer($group) => $call,
            AnyGroup::Share($group) => $call,
            AnyGroup::Streams($group) => $call,
        }
    };
}

/// Views.
impl AnyGroup {
    pub fn classic(&self) -> Option<&ClassicGroup> {
        match self {
            Self::Classic(group) => Some(group),
            Self::Consumer(_) | Self::Share(_) | Self::Streams(_) => None,
        }
    }

    /// Estimates the memory of its members.
    pub fn bytes(&self) -> usize {
        of_any!(self, group => group.bytes())
    }

    pub fn consumer(&self) -> Option<&ConsumerGroup> {
        match self {
            Self::Classic(_) | Self::Share(_) | Self::Streams(_) => None,
            Self::Consumer(group) => Some(group),
        }
    }

    pub fn share(&self) -> Option<&ShareGroup> {
        match self {
            Self::Classic(_) | Self::Consumer(_) | Self::Streams(_) => None,
            Self::Share(group) => Some(group),
        }
    }

    pub fn streams(&self) -> Option<&StreamsGroup> {
        match self {
            Self::Classic(_) | Self::Consumer(_) | Self::Share(_) => None,
            Self::Streams(group) => Some(group),
        }
    }

    /// The part of [`Self::bytes`] that the members have sent, if they have epochs.
    pub(crate) fn stated_bytes(&self) -> Option<usize> {
        self.consumer().map(ConsumerGroup::stated_bytes).or_else(|| self.streams().map(StreamsGroup::stated_bytes))
    }

    /// Returns its row in the table of groups, which a share group lacks.
    pub(crate) fn row(&self) -> Option<GroupRow> {
        match self {
            Self::Classic(group) => Some(GroupRow::clone(group.row())),
            Self::Consumer(group) => Some(group.row()),
            Self::Streams(group) => Some(group.row()),
            Self::Share(_) => None,
        }
    }

    /// Returns the classic group that a JoinGroup finds in place of an empty one whose members had epochs.
    pub(crate) fn vacated(&self, now: Now) -> Option<ClassicGroup> {
        self.consumer().map_or_else(|| self.streams()?.vacated(now), |group| group.vacated(now))
    }

    pub fn group_type(&self) -> GroupType {
        match self {
            Self::Classic(_) => GroupType::Classic,
            Self::Consumer(_) => GroupType::Consumer,
            Self::Share(_) => GroupType::Share,
            Self::Streams(_) => GroupType::Streams,
        }
    }

    pub fn is_empty(&self) -> bool {
        of_any!(self, group => group.is_empty())
    }

    pub fn member_count(&self) -> usize {
        of_any!(self, group => group.member_count())
    }

    pub fn state_name(&self) -> &'static str {
        of_any!(self, group => group.state_name())
    }

    pub fn keeps_rebalancing(&self, now: Now) -> bool {
        match self {
            Self::Classic(group) => group.keeps_rebalancing(now),
            Self::Consumer(group) => group.keeps_rebalancing(now),
            Self::Streams(group) => group.keeps_rebalancing(now),
            Self::Share(_) => false,
        }
    }

    /// Returns the members that it has waited for longer than is usual. A share group waits for none.
    pub(crate) fn waits(&self, now: Now) -> Vec<AwaitedMember> {
        match self {
            Self::Classic(group) => group.waits(now),
            Self::Consumer(group) => group.waits(now),
            Self::Streams(group) => group.waits(now),
            Self::Share(_) => Vec::new(),
        }
    }

    /// Returns the earliest deadline of the group's timers, in monotonic milliseconds.
    pub fn deadline(&self) -> Option<i64> {
        of_any!(self, group => group.deadline())
    }

    /// Returns the generation or the group epoch.
    pub fn generation(&self) -> i32 {
        match self {
            Self::Classic(group) => group.generation(),
            Self::Consumer(group) => group.epoch(),
            Self::Share(group) => group.epoch(),
            Self::Streams(group) => group.epoch(),
        }
    }

    pub fn protocol_type(&self) -> &str {
        match self {
            Self::Classic(group) => group.protocol_type(),
            Self::Consumer(_) => CONSUMER,
            Self::Share(_) => SHARE,
            Self::Streams(_) => STREAMS,
        }
    }

    pub fn listing(&self) -> GroupListing {
        let protocol_type = self.protocol_type().to_owned();
        GroupListing { state: self.state_name(), protocol_type, group_type: self.group_type() }
    }

    pub fn describe(&self, catalog: &Catalog, policy: ConsumerGroupPolicy) -> GroupDescription {
        match self {
            Self::Classic(group) => group.describe(),
            Self::Consumer(group) => group.describe_as_classic(catalog, policy),
            Self::Share(group) => group.describe_as_classic(),
            Self::Streams(group) => group.seen_with(catalog).describe_as_classic(catalog),
        }
    }

    pub fn subscription(&self) -> GroupSubscription {
        match self {
            Self::Classic(group) => group.subscription(),
            Self::Consumer(group) => GroupSubscription::Topics(group.subscribed_topics()),
            Self::Share(group) => GroupSubscription::Topics(group.subscribed_topics()),
            Self::Streams(group) => GroupSubscription::Topics(group.subscribed_topics()),
        }
    }
}

/// Sessions.
impl AnyGroup {
    /// Returns `None` for the types of group whose clients send no EndTxn over the connection of their heartbeats.
    pub(crate) fn with_renewed_session(&self, member: &MemberId, now: Now) -> Option<Self> {
        let mut next = self.clone();
        match &mut next {
            Self::Classic(group) => group.restart_session(member, now),
            Self::Consumer(group) => group.restart_session(member, now),
            Self::Share(_) | Self::Streams(_) => return None,
        }
        Some(next)
    }
}

/// Rules for offsets and deletion.
impl AnyGroup {
    /// Checks the member of a TxnOffsetCommit for these partitions (T-244, T-245).
    pub(crate) fn may_stage(
        &self,
        claim: &MemberClaim,
        parts: impl Iterator<Item = PartitionId>,
        catalog: &Catalog,
    ) -> Result<(), Refusal> {
        match self {
            Self::Classic(group) => group.may_stage(claim),
            Self::Consumer(_) | Self::Streams(_) if claims_nothing(claim) => Ok(()),
            Self::Consumer(group) => group.may_commit(CommitKind::Transactional, claim, parts),
            Self::Streams(group) => group.may_commit(CommitKind::Transactional, claim, parts, catalog),
            Self::Share(_) => Err(Refusal::GroupIdNotFound),
        }
    }

    /// Checks the member that an OffsetFetch names. A classic group does not check it (O-627, O-628).
    pub(crate) fn may_fetch(&self, claim: &MemberClaim) -> Result<(), Refusal> {
        match self {
            Self::Classic(_) | Self::Share(_) => Ok(()),
            Self::Consumer(group) => group.may_fetch(claim),
            Self::Streams(group) => group.may_fetch(claim),
        }
    }

    /// Whether the claim is that of a member with an epoch of its own.
    pub(crate) fn has_member_epoch(&self, claim: &MemberClaim) -> bool {
        self.consumer().is_some_and(|group| group.has_member_epoch(claim))
            || self.streams().is_some_and(|group| group.has_member_epoch(claim))
    }

    /// Whether the group has members and the request has no group metadata. Nothing then stops a consumer from
    /// committing offsets for partitions that it has lost (T-244).
    pub fn is_unguarded(&self, claim: &MemberClaim) -> bool {
        !self.is_empty() && claims_nothing(claim)
    }

    pub(crate) fn is_offset_expired(&self, topic: &TopicName, offset: OffsetAge, retention_ms: i64, now: Now) -> bool {
        match self {
            Self::Classic(group) => group.is_offset_expired(topic, offset, retention_ms, now),
            Self::Consumer(group) => group.is_offset_expired(topic, offset, retention_ms, now),
            Self::Streams(group) => group.is_offset_expired(topic, offset, retention_ms, now),
            Self::Share(_) => false,
        }
    }

    /// Whether the group may be removed once it has no committed or pending offsets.
    pub(crate) fn is_removable(&self) -> bool {
        self.classic().map_or_else(|| self.is_empty(), ClassicGroup::is_removable)
    }

    /// Checks that DeleteGroups may delete the group (G-465).
    pub(crate) fn may_delete(&self) -> Result<(), Refusal> {
        if self.is_empty() { Ok(()) } else { Err(Refusal::NonEmptyGroup) }
    }

    pub(crate) fn may_delete_offsets(&self) -> Result<(), Refusal> {
        match self {
            Self::Classic(group) => group.may_delete_offsets(),
            Self::Consumer(_) | Self::Streams(_) => Ok(()),
            Self::Share(_) => Err(Refusal::GroupIdNotFound),
        }
    }
}
