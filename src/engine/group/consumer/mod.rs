//! Groups of the consumer protocol (KIP-848), in which the broker assigns the partitions.
//!
//! Every change of members, subscriptions or topics raises the *group epoch* and computes a *target* for each member.
//! Members then move to their targets one heartbeat at a time, and none waits for another:
//!
//! ```text
//!                    the target lacks partitions           the member reports
//!                    that the member owns                  that it gave them up
//!   an older epoch ──────────────────────────→ revoking ─────────────────────→ the group epoch
//!          └───────────────────────── otherwise ──────────────────────────────────────↑
//! ```
//!
//! At the group epoch, a member gets each partition of its target as soon as no other member holds it (G-533).
//!
//! Unlike Kafka, the step that raises the epoch also computes the target, so a group is never Assigning. No request is
//! parked, and all that a reply reports is stored first (G-581).

mod assignors;
mod classic_members;
mod describe;
mod embedded;
mod heartbeat;
mod liveness;
mod member;
mod migration;
mod offsets;
mod pattern;
mod reconcile;
mod rows;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use super::{AnyGroup, Departure, GroupReply};
use crate::catalog::Catalog;
use crate::shared_map::SharedMap;
use crate::{InstanceId, MemberId, Now, Refusal, ReplyTo};

pub use assignors::Assignor;
pub use describe::{ConsumerDescription, ConsumerMemberDescription};
pub use heartbeat::{HeartbeatError, HeartbeatOutcome, HeartbeatReply, HeartbeatRequest, MatchedTopics};
pub use member::TopicParts;
pub use pattern::Pattern;
pub use rows::MemberRow;

use liveness::Presences;
use member::ConsumerMember;

/// The most topics that a member may name. The coordinator looks all of them up for each assignment.
pub(super) const MAX_NAMES: usize = 10_000;

/// A group of the consumer protocol. It is cheap to clone, because members are shared and copied when they change.
///
/// Its methods, and those of the `Draft` that makes the changes, are grouped by job:
///
/// - `heartbeat.rs`: ConsumerGroupHeartbeat, with which a member joins, subscribes and leaves.
/// - `reconcile.rs`: new targets from `assignors.rs`, and a member's way to its target.
/// - `liveness.rs`: the timeouts that remove members.
/// - `offsets.rs`: who may commit and fetch offsets, and when they expire.
/// - `classic_members.rs`: JoinGroup, SyncGroup, Heartbeat and LeaveGroup in such a group.
/// - `migration.rs`: the conversion from and to a classic group.
/// - `describe.rs` and `rows.rs`: the views for operators, and the stored format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerGroup {
    epoch: i32,
    /// The wall-clock time at which the last member left. It means nothing while the group has members.
    empty_since_ms: i64,
    members: SharedMap<MemberId, Arc<ConsumerMember>>,
    /// It has exactly the ids of `members`. Not stored.
    presences: Presences,
    /// The sums of the members' estimates of their memory.
    stated_bytes: usize,
    derived_bytes: usize,
    /// The [`StepContext::revision`] that the targets were computed for. Not stored.
    assigned_at: Option<u64>,
    /// When the three newest epochs began, the oldest first, in monotonic milliseconds. Not stored.
    rebalances: [Option<i64>; 3],
}

/// What a step needs to know besides its group.
#[derive(Debug, Clone, Copy)]
pub struct StepContext<'a> {
    pub catalog: &'a Catalog,
    /// A number that changes whenever topics or ACLs do.
    pub revision: u64,
    pub policy: ConsumerPolicy,
    pub now: Now,
}

/// What the broker's settings allow all groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ConsumerPolicy {
    /// It is used unless more members ask for another.
    pub assignor: Assignor,
    pub has_no_other_assignor: bool,
    pub migration: Migration,
}

/// Whether a group with members may change to the consumer protocol, and back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Migration {
    #[default]
    Bidirectional,
    Upgrade,
    Downgrade,
    Disabled,
}

impl ConsumerPolicy {
    fn offers(self, assignor: Assignor) -> bool {
        assignor == self.assignor || !self.has_no_other_assignor
    }

    fn allows(self, direction: Migration) -> bool {
        [Migration::Bidirectional, direction].contains(&self.migration)
    }
}

/// The result of one request or timer. The caller must store what differs in `next` before it sends a reply.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct ConsumerStep {
    /// It is a classic group if only classic members are left (G-565).
    pub next: AnyGroup,
    /// The replies to requests of the classic protocol.
    pub replies: Vec<(ReplyTo, GroupReply)>,
    pub departures: Vec<Departure>,
}

/// A step in the making. Dropping it changes nothing.
struct Draft<'a> {
    group: ConsumerGroup,
    /// The group's memory when the step began.
    bytes_before: usize,
    context: StepContext<'a>,
    replies: Vec<(ReplyTo, GroupReply)>,
    departures: Vec<Departure>,
}

impl ConsumerGroup {
    fn new(epoch: i32, now: Now) -> Self {
        Self {
            epoch,
            empty_since_ms: now.wall_ms,
            members: SharedMap::default(),
            presences: Presences::default(),
            stated_bytes: 0,
            derived_bytes: 0,
            assigned_at: None,
            rebalances: [None; 3],
        }
    }

    /// Returns the group at its next epoch, which has no members.
    pub(crate) fn without_members(&self, now: Now) -> Self {
        Self::new(self.epoch.saturating_add(1), now)
    }

    pub fn epoch(&self) -> i32 {
        self.epoch
    }

    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Estimates the memory of its members.
    pub fn bytes(&self) -> usize {
        self.stated_bytes.saturating_add(self.derived_bytes)
    }

    /// The part of [`Self::bytes`] that the members have sent.
    pub(crate) fn stated_bytes(&self) -> usize {
        self.stated_bytes
    }

    fn draft<'a>(&self, context: StepContext<'a>) -> Draft<'a> {
        Draft { group: self.clone(), bytes_before: self.bytes(), context, replies: Vec::new(), departures: Vec::new() }
    }

    fn holder(&self, instance: &InstanceId) -> Option<&Arc<ConsumerMember>> {
        self.members.values().find(|member| member.instance.as_ref() == Some(instance))
    }

    /// Returns the member if it is in the group and holds the instance id (G-516).
    fn member(&self, id: &MemberId, instance: Option<&InstanceId>) -> Result<&Arc<ConsumerMember>, Refusal> {
        match (self.members.get(id), instance) {
            (Some(member), None) => Ok(member),
            (Some(member), Some(_)) if member.instance.as_ref() == instance => Ok(member),
            (_, Some(instance)) if self.holder(instance).is_some() => Err(Refusal::FencedInstanceId),
            (_, _) => Err(Refusal::UnknownMemberId),
        }
    }

    /// Adds or replaces a member. An unchanged one keeps its identity, which tells that its row need not be written.
    fn put(&mut self, mut member: ConsumerMember) {
        let known = self.members.get(&member.id);
        if known.is_some_and(|known| **known == member) {
            return;
        }
        // Equal subscriptions are shared, which saves memory and lets the assignors treat their members as one cohort.
        if !known.is_some_and(|known| Arc::ptr_eq(&known.subscribed, &member.subscribed))
            && let Some(alike) = self.members.values().find(|other| other.subscribed == member.subscribed)
        {
            member.subscribed = Arc::clone(&alike.subscribed);
        }
        self.insert(member);
    }

    fn insert(&mut self, member: ConsumerMember) {
        self.stated_bytes = self.stated_bytes.saturating_add(member.stated_bytes());
        self.derived_bytes = self.derived_bytes.saturating_add(member.derived_bytes());
        if let Some(replaced) = self.members.get(&member.id).cloned() {
            self.discount(&replaced);
        }
        self.members.insert(member.id.clone(), Arc::new(member));
    }

    fn take(&mut self, id: &MemberId) -> Option<Arc<ConsumerMember>> {
        let member = Arc::clone(self.members.get(id)?);
        self.presences.remove(id);
        self.members.remove(id);
        self.discount(&member);
        Some(member)
    }

    fn discount(&mut self, member: &ConsumerMember) {
        self.stated_bytes = self.stated_bytes.saturating_sub(member.stated_bytes());
        self.derived_bytes = self.derived_bytes.saturating_sub(member.derived_bytes());
    }
}

impl Draft<'_> {
    fn finish(self) -> ConsumerStep {
        let next = match self.group.downgraded(self.context) {
            Some(classic) => AnyGroup::Classic(classic),
            None => AnyGroup::Consumer(self.group),
        };
        ConsumerStep { next, replies: self.replies, departures: self.departures }
    }
}
