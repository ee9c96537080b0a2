//! Groups of the consumer protocol (KIP-848), in which the broker assigns the partitions.
//!
//! [`epochs`] has the rules that they share with streams groups.

mod assignors;
mod classic_members;
mod describe;
mod embedded;
mod heartbeat;
mod member;
mod migration;
mod offsets;
mod pattern;
mod reconcile;
mod rows;
#[cfg(test)]
pub(super) mod tests;

use std::sync::Arc;

use bytes::Bytes;

use super::AnyGroup;
use super::epochs::{self, EpochGroup, EpochStep, GroupProtocolKind};
use crate::{Now, PartitionId, SortedSet};

pub use assignors::ConsumerAssignor;
pub use describe::{ConsumerGroupDescription, ConsumerMemberDescription};
pub(super) use embedded::encode_assignment;
pub use heartbeat::{HeartbeatOutcome, HeartbeatReply, HeartbeatRequest, MatchedTopics};
pub(super) use member::by_topic;
pub use member::{PatternMatch, TopicParts, TopicSubscriber};
pub use pattern::TopicPattern;
pub use rows::MemberRow;
pub(super) use rows::wrapped;

use member::{ConsumerMember, MemberProtocol, Subscribed};

/// The most topics that a member may name. The coordinator looks all of them up for each assignment.
pub(super) const MAX_NAMES: usize = 10_000;

/// A group of the consumer protocol. Its own methods, and those of its `UncommittedGroup`, are grouped by job:
///
/// - `heartbeat.rs`: ConsumerGroupHeartbeat, with which a member joins, subscribes and leaves.
/// - `reconcile.rs`: new targets from `assignors.rs`, and which partitions are free.
/// - `offsets.rs`: who may commit offsets, and when they expire.
/// - `classic_members.rs`: JoinGroup, SyncGroup, Heartbeat and LeaveGroup in such a group.
/// - `migration.rs`: the conversion from and to a classic group.
/// - `describe.rs` and `rows.rs`: the views for operators, and the stored format.
pub type ConsumerGroup = EpochGroup<TopicSubscriber>;
type Draft<'a> = epochs::UncommittedGroup<'a, TopicSubscriber>;

/// What the broker's settings allow all groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ConsumerGroupPolicy {
    /// It is used unless more members ask for another.
    pub assignor: ConsumerAssignor,
    pub has_no_other_assignor: bool,
    pub migration: ProtocolMigration,
}

/// Whether a group with members may change to the consumer protocol, and back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ProtocolMigration {
    #[default]
    Bidirectional,
    Upgrade,
    Downgrade,
    Disabled,
}

impl ConsumerGroupPolicy {
    fn offers(self, assignor: ConsumerAssignor) -> bool {
        assignor == self.assignor || !self.has_no_other_assignor
    }

    fn allows(self, direction: ProtocolMigration) -> bool {
        [ProtocolMigration::Bidirectional, direction].contains(&self.migration)
    }
}

impl GroupProtocolKind for TopicSubscriber {
    type Item = PartitionId;
    type Common = ();
    type Notes = PatternMatch;

    fn stated_bytes(member: &ConsumerMember) -> usize {
        member.stated_bytes()
    }

    /// Counts its matched topics and its partitions. What it holds follows its target.
    fn derived_bytes(member: &ConsumerMember) -> usize {
        member.target.len().saturating_mul(128).saturating_add(member.own.subscribed.matched.len().saturating_mul(32))
    }

    fn classic_protocols(&self) -> Option<&[(String, Bytes)]> {
        match &self.protocol {
            MemberProtocol::Classic { protocols } => Some(protocols),
            MemberProtocol::Consumer { .. } => None,
        }
    }

    fn assign(draft: &mut Draft<'_>) -> bool {
        draft.assign()
    }

    /// A group that becomes classic keeps its epoch, because its members have that as their generation.
    fn finish_removals(mut draft: Draft<'_>) -> EpochStep {
        if !draft.departures.is_empty() && !draft.group.can_downgrade(draft.context.policy) {
            draft.raise_epoch_within_memory();
        }
        draft.finish()
    }
}

impl ConsumerGroup {
    /// Puts a member whose subscription may be new. Equal subscriptions are shared, which saves memory and lets the
    /// assignors treat their members as one cohort.
    fn put_subscriber(&mut self, mut member: ConsumerMember) {
        let known = self.members.get(&member.id);
        let is_kept = |known: &Arc<ConsumerMember>| Arc::ptr_eq(&known.own.subscribed, &member.own.subscribed);
        if !known.is_some_and(|known| is_kept(known) || **known == member)
            && let Some(alike) = self.members.values().find(|other| other.own.subscribed == member.own.subscribed)
        {
            member.own.subscribed = Arc::clone(&alike.own.subscribed);
        }
        self.put(member);
    }

    /// Adds members that were loaded or converted.
    fn adopt_all(&mut self, members: Vec<ConsumerMember>, now: Now) {
        let mut subscriptions: SortedSet<Arc<Subscribed>> = SortedSet::new();
        for mut member in members {
            member.own.subscribed = subscriptions.get(&member.own.subscribed).cloned().unwrap_or(member.own.subscribed);
            subscriptions.insert(Arc::clone(&member.own.subscribed));
            self.adopt(member, now);
        }
    }
}

impl Draft<'_> {
    fn finish(self) -> EpochStep {
        let next = match self.group.downgraded(self.context) {
            Some(classic) => AnyGroup::Classic(classic),
            None => AnyGroup::Consumer(self.group),
        };
        EpochStep { next, replies: self.replies, departures: self.departures }
    }
}
