//! A group's members, and which of them holds which instance id.

use std::sync::Arc;

use bytes::Bytes;

use crate::counts::without;
use crate::shared_map::SharedMap;
use crate::{InstanceId, MemberId, SortedMap, SortedSet, TopicName};

/// A member of a group (G-401).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClassicMember {
    pub id: MemberId,
    /// Its instance id, if it is static.
    pub instance: Option<InstanceId>,
    pub client_id: String,
    pub client_host: String,
    pub session_timeout_ms: i32,
    /// The time allowed to rejoin and to sync.
    pub rebalance_timeout_ms: i32,
    /// The supported protocols in order of preference, each with opaque metadata.
    pub protocols: Vec<(String, Bytes)>,
    pub assignment: Bytes,
    /// The position in the order of arrival. A static member's replacement inherits it.
    pub join_order: u64,
}

impl ClassicMember {
    /// Returns empty bytes if the member does not support `protocol`.
    pub fn metadata(&self, protocol: &str) -> Bytes {
        self.protocols.iter().find(|(name, _)| name == protocol).map(|(_, bytes)| bytes.clone()).unwrap_or_default()
    }

    /// Estimates its memory. It is rounded up, so that a rebalance seldom makes a member grow.
    fn bytes(&self) -> usize {
        let instance = self.instance.as_ref().map_or("", InstanceId::as_str);
        let own = member_bytes(&[self.id.as_str(), instance, &self.client_id], &self.protocols);
        let indexed: usize = self.protocols.iter().map(|(name, _)| name.len()).sum();
        own.saturating_add(indexed)
            .saturating_add(self.assignment.len().saturating_mul(2))
            .max(4 << 10)
            .next_power_of_two()
    }

    /// The size of its subscriptions and its assignment.
    fn payload_bytes(&self) -> usize {
        self.protocols.iter().map(|(_, metadata)| metadata.len()).fold(self.assignment.len(), usize::saturating_add)
    }

    fn protocol_names(&self) -> SortedSet<&str> {
        self.protocols.iter().map(|(name, _)| name.as_str()).collect()
    }
}

/// Estimates the memory of a member of any type of group. Texts count twice, because startup holds their rows too.
pub(super) fn member_bytes(texts: &[&str], protocols: &[(String, Bytes)]) -> usize {
    let protocols =
        protocols.iter().map(|(name, metadata)| name.len().saturating_add(metadata.len()).saturating_add(64));
    texts.iter().map(|text| text.len()).chain(protocols).fold(512, usize::saturating_add).saturating_mul(2)
}

/// Estimates the memory of the topic names in a subscription.
pub(super) fn names_bytes(names: &SortedSet<TopicName>) -> usize {
    names.iter().map(|name| name.as_str().len().saturating_add(64)).fold(0, usize::saturating_add).saturating_mul(2)
}

pub(super) type Members = SortedMap<MemberId, Arc<ClassicMember>>;

/// A set of members that a step can change without copying it.
pub(super) type MemberSet = SharedMap<MemberId, ()>;

/// The members, with the indexes that let one of them join without a look at the others.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Roster {
    members: SharedMap<MemberId, Arc<ClassicMember>>,
    statics: SharedMap<InstanceId, MemberId>,
    by_arrival: SharedMap<(u64, MemberId), ()>,
    /// How many members support each protocol.
    supporters: SharedMap<Arc<str>, usize>,
    /// The estimated memory of the members.
    bytes: usize,
    payload_bytes: usize,
}

impl Roster {
    pub(super) fn of(members: &Members) -> Self {
        let mut roster = Self::default();
        members.values().for_each(|member| roster.insert(Arc::clone(member)));
        roster
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn payload_bytes(&self) -> usize {
        self.payload_bytes
    }

    pub(super) fn shared(&self) -> Arc<Members> {
        Arc::new(self.iter().map(|member| (member.id.clone(), Arc::clone(member))).collect())
    }

    pub(super) fn len(&self) -> usize {
        self.members.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(super) fn get(&self, id: &MemberId) -> Option<&Arc<ClassicMember>> {
        self.members.get(id)
    }

    pub(super) fn contains(&self, id: &MemberId) -> bool {
        self.members.contains_key(id)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<ClassicMember>> {
        self.members.values()
    }

    pub(super) fn ids(&self) -> MemberSet {
        self.members.keys().map(|id| (id.clone(), ())).collect()
    }

    /// Returns the member that holds an instance id.
    pub(super) fn holder(&self, instance: &InstanceId) -> Option<&MemberId> {
        self.statics.get(instance)
    }

    pub(super) fn next_join_order(&self) -> u64 {
        self.by_arrival.last_key_while(|_| true).map_or(0, |(order, _)| order.saturating_add(1))
    }

    pub(super) fn put(&mut self, member: ClassicMember) {
        self.remove(&member.id);
        self.insert(Arc::new(member));
    }

    fn insert(&mut self, member: Arc<ClassicMember>) {
        self.bytes = self.bytes.saturating_add(member.bytes());
        self.payload_bytes = self.payload_bytes.saturating_add(member.payload_bytes());
        if let Some(instance) = &member.instance {
            self.statics.insert(instance.clone(), member.id.clone());
        }
        for name in member.protocol_names() {
            self.supporters.insert(name.into(), self.supporters_of(name).saturating_add(1));
        }
        self.by_arrival.insert((member.join_order, member.id.clone()), ());
        self.members.insert(member.id.clone(), member);
    }

    pub(super) fn remove(&mut self, id: &MemberId) {
        let Some(member) = self.members.take(id) else { return };
        self.bytes = without(self.bytes, member.bytes());
        self.payload_bytes = without(self.payload_bytes, member.payload_bytes());
        if let Some(instance) = &member.instance {
            self.statics.remove(instance);
        }
        for name in member.protocol_names() {
            match self.supporters_of(name).saturating_sub(1) {
                0 => self.supporters.remove(name),
                rest => self.supporters.insert(name.into(), rest),
            }
        }
        self.by_arrival.remove(&(member.join_order, id.clone()));
    }

    /// Sets all assignments. A member that is not listed gets an empty one, and unknown ids are ignored (G-444).
    pub(super) fn assign(&mut self, assignments: &[(MemberId, Bytes)]) {
        let given: SortedMap<&MemberId, &Bytes> = assignments.iter().map(|(id, bytes)| (id, bytes)).collect();
        for member in self.members.clone().values() {
            let assignment = given.get(&member.id).map(|bytes| (*bytes).clone()).unwrap_or_default();
            if member.assignment != assignment {
                self.members
                    .insert(member.id.clone(), Arc::new(ClassicMember { assignment, ..ClassicMember::clone(member) }));
            }
        }
        self.bytes = self.iter().map(|member| member.bytes()).sum();
        self.payload_bytes = self.iter().map(|member| member.payload_bytes()).sum();
    }

    /// Returns the longest rebalance timeout of all members (G-416).
    pub(super) fn rebalance_timeout_ms(&self) -> i64 {
        self.iter().map(|m| i64::from(m.rebalance_timeout_ms)).max().unwrap_or(0)
    }

    fn supporters_of(&self, protocol: &str) -> usize {
        self.supporters.get(protocol).copied().unwrap_or(0)
    }

    /// Whether every member supports the protocol.
    fn is_common(&self, protocol: &str) -> bool {
        self.supporters.get(protocol) == Some(&self.len())
    }

    /// Whether one of `protocols` is supported by every member (G-413).
    pub(super) fn all_support_one_of(&self, protocols: &[(String, Bytes)]) -> bool {
        protocols.iter().any(|(name, _)| self.is_common(name))
    }

    /// Chooses the protocol. Each member votes for its first choice among the common ones, and the leader's preference
    /// breaks a tie (G-432).
    pub(super) fn elect(&self, leader: &MemberId) -> Arc<str> {
        let mut votes: SortedMap<&str, usize> = SortedMap::new();
        for member in self.iter() {
            if let Some((name, _)) = member.protocols.iter().find(|(name, _)| self.is_common(name)) {
                let count = votes.entry(name).or_default();
                *count = count.saturating_add(1);
            }
        }
        let most = votes.values().max().copied();
        let preferred = self.get(leader).map(|m| m.protocols.as_slice()).unwrap_or_default();
        let winner = preferred.iter().map(|(name, _)| name.as_str()).find(|name| votes.get(name).copied() == most);
        Arc::from(
            winner
                .or_else(|| self.supporters.keys().map(|name| &**name).find(|name| self.is_common(name)))
                .unwrap_or_default(),
        )
    }
}
