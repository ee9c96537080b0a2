//! A group of either protocol, for the code that need not know which.

use super::consumer::ConsumerGroup;
use super::offsets::claims_nothing;
use super::{CONSUMER, Group, GroupDescription, GroupListing, OffsetAge, Subscription};
use crate::engine::catalog::Catalog;
use crate::engine::{MemberClaim, Now, PartitionId, Refusal, TopicName};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AnyGroup {
    Classic(Group),
    Consumer(ConsumerGroup),
}

/// The values of a client's `group.protocol`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupType {
    Classic,
    Consumer,
}

impl GroupType {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
        }
    }
}

/// Calls a method that both types of group have.
macro_rules! either {
    ($any:expr, $group:ident => $call:expr) => {
        match $any {
            AnyGroup::Classic($group) => $call,
            AnyGroup::Consumer($group) => $call,
        }
    };
}

/// Views.
impl AnyGroup {
    #[must_use]
    pub fn classic(&self) -> Option<&Group> {
        match self {
            Self::Classic(group) => Some(group),
            Self::Consumer(_) => None,
        }
    }

    #[must_use]
    pub fn consumer(&self) -> Option<&ConsumerGroup> {
        match self {
            Self::Classic(_) => None,
            Self::Consumer(group) => Some(group),
        }
    }

    #[must_use]
    pub fn group_type(&self) -> GroupType {
        match self {
            Self::Classic(_) => GroupType::Classic,
            Self::Consumer(_) => GroupType::Consumer,
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        either!(self, group => group.is_empty())
    }

    #[must_use]
    pub fn member_count(&self) -> usize {
        either!(self, group => group.member_count())
    }

    #[must_use]
    pub fn state_name(&self) -> &'static str {
        either!(self, group => group.state_name())
    }

    #[must_use]
    pub fn keeps_rebalancing(&self, now: Now) -> bool {
        either!(self, group => group.keeps_rebalancing(now))
    }

    /// Returns the earliest deadline of the group's timers, in monotonic milliseconds.
    #[must_use]
    pub fn deadline(&self) -> Option<i64> {
        either!(self, group => group.deadline())
    }

    /// Returns the generation or the group epoch.
    #[must_use]
    pub fn generation(&self) -> i32 {
        match self {
            Self::Classic(group) => group.generation(),
            Self::Consumer(group) => group.epoch(),
        }
    }

    #[must_use]
    pub fn protocol_type(&self) -> &str {
        self.classic().map_or(CONSUMER, Group::protocol_type)
    }

    #[must_use]
    pub fn listing(&self) -> GroupListing {
        let protocol_type = self.protocol_type().to_owned();
        GroupListing { state: self.state_name(), protocol_type, group_type: self.group_type() }
    }

    #[must_use]
    pub fn describe(&self, catalog: &Catalog) -> GroupDescription {
        match self {
            Self::Classic(group) => group.describe(),
            Self::Consumer(group) => group.describe_as_classic(catalog),
        }
    }

    #[must_use]
    pub fn subscription(&self) -> Subscription {
        match self {
            Self::Classic(group) => group.subscription(),
            Self::Consumer(group) => Subscription::Topics(group.subscribed_topics()),
        }
    }
}

/// Rules for offsets and deletion.
impl AnyGroup {
    /// Checks the member of a TxnOffsetCommit for these partitions (T-244, T-245).
    pub fn may_stage(&self, claim: &MemberClaim, parts: impl Iterator<Item = PartitionId>) -> Result<(), Refusal> {
        match self {
            Self::Classic(group) => group.may_stage(claim),
            Self::Consumer(_) if claims_nothing(claim) => Ok(()),
            Self::Consumer(group) => group.may_commit(claim, parts),
        }
    }

    /// Whether the group has members and the request has no group metadata. Nothing then stops a consumer from
    /// committing offsets for partitions that it has lost (T-244).
    #[must_use]
    pub fn is_unguarded(&self, claim: &MemberClaim) -> bool {
        !self.is_empty() && claims_nothing(claim)
    }

    #[must_use]
    pub fn is_offset_expired(&self, topic: &TopicName, offset: OffsetAge, retention_ms: i64, now: Now) -> bool {
        either!(self, group => group.is_offset_expired(topic, offset, retention_ms, now))
    }

    /// Whether the group may be removed once it has no committed or pending offsets.
    #[must_use]
    pub fn is_removable(&self) -> bool {
        self.classic().map_or_else(|| self.is_empty(), Group::is_removable)
    }

    /// Checks that DeleteGroups may delete the group (G-465).
    pub fn may_delete(&self) -> Result<(), Refusal> {
        if self.is_empty() { Ok(()) } else { Err(Refusal::NonEmptyGroup) }
    }

    pub fn may_delete_offsets(&self) -> Result<(), Refusal> {
        self.classic().map_or(Ok(()), Group::may_delete_offsets)
    }
}
