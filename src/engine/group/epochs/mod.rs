//! What consumer groups (KIP-848) and streams groups (KIP-1071) share: members with epochs, to whom the broker assigns
//! *items*, which are partitions or tasks.
//!
//! Every change of members or topics raises the *group epoch* and computes a *target* for each member. Members then move
//! to their targets one heartbeat at a time, and none waits for another:
//!
//! ```text
//!                    the target lacks items                the member reports
//!                    that the member owns                  that it gave them up
//!   an older epoch ──────────────────────────→ revoking ─────────────────────→ the group epoch
//!          └───────────────────────── otherwise ──────────────────────────────────────↑
//! ```
//!
//! At the group epoch, a member gets each item of its target as soon as no other member holds it (G-533).
//!
//! Unlike Kafka, the step that raises the epoch also computes the target. No request is parked, and all that a reply
//! reports is stored first (G-581).

mod liveness;
mod member;
mod membership;
mod offsets;
mod reconcile;
mod rows;

use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;

use super::consumer::ConsumerGroupPolicy;
use super::describe::are_frequent;
use super::{AnyGroup, GroupReply, MemberDeparture};
use crate::catalog::Catalog;
use crate::counts::without;
use crate::shared_map::SharedMap;
use crate::{InstanceId, MemberId, Now, Refusal, ReplyTo};

pub(super) use liveness::{Owed, after};
pub use member::EpochMember;
pub(super) use member::{AWAY, Held};
pub(super) use membership::{FIRST_EPOCH, JOIN, LEAVE};
pub use membership::{HeartbeatError, HeartbeatSender};
pub use rows::MemberRowChanges;

use liveness::Presences;

/// What the members of one type of group have besides their items, and what else differs between the types.
pub trait GroupProtocolKind: Debug + Clone + Eq + Default {
    type Item: Debug + Copy + Ord;
    /// What the group has besides its members.
    type Common: Debug + Clone + Eq + Default;
    /// What is known of a member only in memory.
    type Notes: Debug + Clone + Eq + Default;

    /// Estimates the memory of what a member has sent, and of what follows from that.
    fn stated_bytes(member: &EpochMember<Self>) -> usize;
    fn derived_bytes(member: &EpochMember<Self>) -> usize;

    fn common_bytes(_: &Self::Common) -> usize {
        0
    }

    /// Returns the protocols of a member that has joined with JoinGroup.
    fn classic_protocols(&self) -> Option<&[(String, Bytes)]> {
        None
    }

    /// Whether a member that has missed a reply may report the item as its own.
    fn may_report(member: &EpochMember<Self>, item: Self::Item) -> bool {
        member.held_since(item).is_some()
    }

    /// Computes the targets, and returns whether one has changed.
    fn assign(draft: &mut UncommittedGroup<'_, Self>) -> bool;

    /// Ends a step that may have removed members.
    fn finish_removals(draft: UncommittedGroup<'_, Self>) -> EpochStep;
}

/// A group whose members have epochs. It is cheap to clone, because members are shared and copied when they change.
///
/// The methods for both types, and those of the [`UncommittedGroup`] that makes the changes, are grouped by job:
///
/// - `membership.rs`: who may join, stay and leave.
/// - `reconcile.rs`: new epochs, and a member's way to its target.
/// - `liveness.rs`: the timeouts that remove members.
/// - `offsets.rs`: who may commit and fetch offsets, and when they expire.
/// - `rows.rs`: which rows a step changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EpochGroup<K: GroupProtocolKind> {
    pub(super) epoch: i32,
    /// The wall-clock time at which the last member left. It means nothing while the group has members.
    pub(super) empty_since_ms: i64,
    pub(super) members: SharedMap<MemberId, Arc<EpochMember<K>>>,
    pub(super) common: K::Common,
    /// It has exactly the ids of `members`. Not stored.
    pub(super) presences: Presences<K::Notes>,
    /// The sums of the members' estimates of their memory.
    stated_bytes: usize,
    derived_bytes: usize,
    /// How many members have other items than their target.
    off_target: usize,
    /// The [`GroupStepContext::revision`] that the targets were computed for. Not stored.
    pub(super) assigned_at: Option<u64>,
    /// When the three newest rebalances began, the oldest first, in monotonic milliseconds. Not stored.
    rebalances: [Option<i64>; 3],
    /// When its epoch began, if that was in this run.
    epoch_began_ms: Option<i64>,
}

/// What a step needs to know besides its group.
#[derive(Debug, Clone, Copy)]
pub struct GroupStepContext<'a> {
    pub catalog: &'a Catalog,
    /// A number that changes whenever topics or ACLs do.
    pub revision: u64,
    pub policy: ConsumerGroupPolicy,
    pub now: Now,
}

/// The result of one request or timer. The caller must store what differs in `next` before it sends a reply.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct EpochStep {
    /// It is a classic group if only classic members are left (G-565).
    pub next: AnyGroup,
    /// The replies to requests of the classic protocol.
    pub replies: Vec<(ReplyTo, GroupReply)>,
    pub departures: Vec<MemberDeparture>,
}

/// A step in the making. Dropping it changes nothing.
pub struct UncommittedGroup<'a, K: GroupProtocolKind> {
    pub(super) group: EpochGroup<K>,
    /// The group's memory when the step began.
    bytes_before: usize,
    pub(super) context: GroupStepContext<'a>,
    pub(super) replies: Vec<(ReplyTo, GroupReply)>,
    pub(super) departures: Vec<MemberDeparture>,
}

impl<K: GroupProtocolKind> EpochGroup<K> {
    pub(super) fn new(epoch: i32, now: Now) -> Self {
        Self {
            epoch,
            empty_since_ms: now.wall_ms,
            members: SharedMap::default(),
            common: K::Common::default(),
            presences: Presences::default(),
            stated_bytes: 0,
            derived_bytes: 0,
            off_target: 0,
            assigned_at: None,
            rebalances: [None; 3],
            epoch_began_ms: None,
        }
    }

    /// Returns the group at its next epoch, which has no members.
    pub(crate) fn without_members(&self, now: Now) -> Self {
        Self { common: self.common.clone(), ..Self::new(self.epoch.saturating_add(1), now) }
    }

    pub fn epoch(&self) -> i32 {
        self.epoch
    }

    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub fn member_count(&self) -> usize {
        self.members.len()
    }

    /// Whether it has members, and has begun three rebalances within the last minute.
    pub fn keeps_rebalancing(&self, now: Now) -> bool {
        !self.is_empty() && are_frequent(self.rebalances, now)
    }

    /// Estimates its memory.
    pub fn bytes(&self) -> usize {
        self.stated_bytes().saturating_add(self.derived_bytes)
    }

    /// The part of [`Self::bytes`] that the members have sent.
    pub(crate) fn stated_bytes(&self) -> usize {
        self.stated_bytes.saturating_add(K::common_bytes(&self.common))
    }

    pub(super) fn draft<'a>(&self, context: GroupStepContext<'a>) -> UncommittedGroup<'a, K> {
        UncommittedGroup {
            group: self.clone(),
            bytes_before: self.bytes(),
            context,
            replies: Vec::new(),
            departures: Vec::new(),
        }
    }

    pub(super) fn holder(&self, instance: &InstanceId) -> Option<&Arc<EpochMember<K>>> {
        self.members.values().find(|member| member.instance.as_ref() == Some(instance))
    }

    /// Returns the member if it is in the group and holds the instance id (G-516).
    pub(super) fn member(&self, id: &MemberId, instance: Option<&InstanceId>) -> Result<&Arc<EpochMember<K>>, Refusal> {
        match (self.members.get(id), instance) {
            (Some(member), None) => Ok(member),
            (Some(member), Some(_)) if member.instance.as_ref() == instance => Ok(member),
            (_, Some(instance)) if self.holder(instance).is_some() => Err(Refusal::FencedInstanceId),
            (_, _) => Err(Refusal::UnknownMemberId),
        }
    }

    /// Adds or replaces a member. An unchanged one keeps its identity, which tells that its row need not be written.
    pub(super) fn put(&mut self, member: EpochMember<K>) {
        let known = self.members.get(&member.id).cloned();
        if known.as_deref() == Some(&member) {
            return;
        }
        self.stated_bytes = self.stated_bytes.saturating_add(K::stated_bytes(&member));
        self.derived_bytes = self.derived_bytes.saturating_add(K::derived_bytes(&member));
        self.off_target = self.off_target.saturating_add(member.is_off_target().into());
        if let Some(replaced) = known {
            self.discount(&replaced);
        }
        self.members.insert(member.id.clone(), Arc::new(member));
    }

    pub(super) fn take(&mut self, id: &MemberId) -> Option<Arc<EpochMember<K>>> {
        let member = Arc::clone(self.members.get(id)?);
        self.presences.remove(id);
        self.members.remove(id);
        self.discount(&member);
        Some(member)
    }

    fn discount(&mut self, member: &EpochMember<K>) {
        self.stated_bytes = without(self.stated_bytes, K::stated_bytes(member));
        self.derived_bytes = without(self.derived_bytes, K::derived_bytes(member));
        self.off_target = self.off_target.saturating_sub(member.is_off_target().into());
    }
}
