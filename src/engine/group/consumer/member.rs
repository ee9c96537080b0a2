//! A member of a group of the consumer protocol.

use std::sync::Arc;

use bytes::Bytes;

use super::Assignor;
use crate::catalog::Catalog;
use crate::group::Member;
use crate::group::roster::{member_bytes, names_bytes};
use crate::{InstanceId, MemberId, PartitionId, SortedMap, SortedSet, TopicId, TopicName};

/// The epoch of a static member that has left and is expected back (G-535).
pub(super) const AWAY: i32 = -2;

/// Partitions, each with the member epoch at which the member got it (O-612).
pub(super) type Held = SortedMap<PartitionId, i32>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ConsumerMember {
    pub(super) id: MemberId,
    pub(super) instance: Option<InstanceId>,
    /// Only shown, because all partitions are on one node.
    pub(super) rack: Option<String>,
    pub(super) client_id: String,
    pub(super) client_host: String,
    pub(super) session_timeout_ms: i32,
    /// The time allowed to give up partitions.
    pub(super) rebalance_timeout_ms: i32,
    pub(super) protocol: MemberProtocol,
    pub(super) subscribed: Arc<Subscribed>,
    pub(super) epoch: i32,
    /// The epoch that the member still has if it missed the reply with `epoch` (G-515).
    pub(super) previous_epoch: i32,
    /// What the member has been told to consume.
    pub(super) assigned: Held,
    /// What it has been told to give up, and may still be consuming.
    pub(super) revoking: Held,
    /// What it will have at the group epoch.
    pub(super) target: SortedSet<PartitionId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum MemberProtocol {
    Consumer {
        /// The member's vote.
        assignor: Option<Assignor>,
    },
    Classic {
        /// The protocols of its JoinGroup, which it needs again when the group becomes classic.
        protocols: Vec<(String, Bytes)>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) struct Subscribed {
    /// The topics need not exist (G-541).
    pub(super) names: SortedSet<TopicName>,
    pub(super) pattern: Option<Arc<str>>,
    /// The topics that match the pattern and that the member may describe (G-542).
    pub(super) matched: SortedSet<TopicName>,
}

impl Subscribed {
    pub(super) fn topics(&self) -> impl Iterator<Item = &TopicName> {
        self.names.union(&self.matched)
    }

    pub(super) fn covers(&self, topic: &TopicName) -> bool {
        self.names.contains(topic) || self.matched.contains(topic)
    }
}

impl ConsumerMember {
    /// Returns a member that has no subscription and no partitions yet.
    pub(super) fn new(id: MemberId) -> Self {
        Self {
            id,
            instance: None,
            rack: None,
            client_id: String::new(),
            client_host: String::new(),
            session_timeout_ms: 0,
            rebalance_timeout_ms: 0,
            protocol: MemberProtocol::Consumer { assignor: None },
            subscribed: Arc::default(),
            epoch: 0,
            previous_epoch: 0,
            assigned: Held::new(),
            revoking: Held::new(),
            target: SortedSet::new(),
        }
    }

    /// Estimates the memory of what the member has sent.
    pub(super) fn stated_bytes(&self) -> usize {
        let optional =
            [self.instance.as_ref().map(InstanceId::as_str), self.rack.as_deref(), self.subscribed.pattern.as_deref()];
        let [instance, rack, pattern] = optional.map(Option::unwrap_or_default);
        let texts = [self.id.as_str(), &self.client_id, instance, rack, pattern];
        let own = member_bytes(&texts, self.classic_protocols().unwrap_or_default());
        // The metadata of a classic member changes with its partitions, which must not count as growth.
        own.max(2 << 10).next_power_of_two().saturating_add(names_bytes(&self.subscribed.names))
    }

    /// Estimates the memory of its matched topics and its partitions. What it holds follows its target.
    pub(super) fn derived_bytes(&self) -> usize {
        self.target.len().saturating_mul(128).saturating_add(self.subscribed.matched.len().saturating_mul(32))
    }

    pub(super) fn is_classic(&self) -> bool {
        self.classic_protocols().is_some()
    }

    pub(super) fn classic_protocols(&self) -> Option<&[(String, Bytes)]> {
        match &self.protocol {
            MemberProtocol::Classic { protocols } => Some(protocols),
            MemberProtocol::Consumer { .. } => None,
        }
    }

    pub(super) fn vote(&self) -> Option<Assignor> {
        match &self.protocol {
            MemberProtocol::Consumer { assignor } => *assignor,
            MemberProtocol::Classic { .. } => None,
        }
    }

    /// Returns the epoch at which the member got a partition that it may still be consuming.
    pub(super) fn held_since(&self, part: PartitionId) -> Option<i32> {
        self.assigned.get(&part).or_else(|| self.revoking.get(&part)).copied()
    }

    /// Whether the member has exactly its target.
    pub(super) fn is_reconciled(&self, group_epoch: i32) -> bool {
        // At the group epoch, a member has nothing but partitions of its target.
        self.epoch == group_epoch && self.assigned.len() == self.target.len()
    }

    pub(super) fn to_classic(&self, join_order: u64, assignment: Bytes) -> Member {
        Member {
            id: self.id.clone(),
            instance: self.instance.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            session_timeout_ms: self.session_timeout_ms,
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            protocols: self.classic_protocols().unwrap_or_default().to_vec(),
            assignment,
            join_order,
        }
    }
}

/// Some partitions of one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicParts {
    pub id: TopicId,
    pub name: TopicName,
    pub indexes: Vec<i32>,
}

/// Groups partitions by topic, in the order of the names. Partitions of deleted topics are left out.
pub(super) fn by_topic<'a>(parts: impl IntoIterator<Item = &'a PartitionId>, catalog: &Catalog) -> Vec<TopicParts> {
    let mut topics: SortedMap<&TopicName, TopicParts> = SortedMap::new();
    for (topic, index) in parts.into_iter().filter_map(|part| catalog.part(*part)) {
        let empty = || TopicParts { id: topic.id, name: topic.name.clone(), indexes: Vec::new() };
        topics.entry(&topic.name).or_insert_with(empty).indexes.push(index);
    }
    topics.values_mut().for_each(|topic| topic.indexes.sort_unstable());
    topics.into_values().collect()
}
