//! A member of a group of the consumer protocol.

use std::sync::Arc;

use bytes::Bytes;

use super::ConsumerAssignor;
use crate::catalog::Catalog;
use crate::group::epochs::{EpochMember, GroupProtocolKind};
use crate::group::roster::{member_bytes, names_bytes};
use crate::{InstanceId, PartitionId, SortedMap, SortedSet, TopicId, TopicName};

pub(super) type ConsumerMember = EpochMember<TopicSubscriber>;

/// What a member has stated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicSubscriber {
    pub(super) protocol: MemberProtocol,
    pub(super) subscribed: Arc<Subscribed>,
}

impl Default for TopicSubscriber {
    fn default() -> Self {
        Self { protocol: MemberProtocol::Consumer { assignor: None }, subscribed: Arc::default() }
    }
}

/// The last match of a member's pattern.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PatternMatch {
    /// The revision of topics and ACLs that it was matched against.
    pub(super) revision: Option<u64>,
    /// The [viewer](super::HeartbeatRequest::viewer) of that match.
    pub(super) viewer: Option<Arc<str>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum MemberProtocol {
    Consumer {
        /// The member's vote.
        assignor: Option<ConsumerAssignor>,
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
    /// Estimates the memory of what the member has sent.
    pub(super) fn stated_bytes(&self) -> usize {
        let optional = [
            self.instance.as_ref().map(InstanceId::as_str),
            self.rack.as_deref(),
            self.own.subscribed.pattern.as_deref(),
        ];
        let [instance, rack, pattern] = optional.map(Option::unwrap_or_default);
        let texts = [self.id.as_str(), &self.client_id, instance, rack, pattern];
        let own = member_bytes(&texts, self.own.classic_protocols().unwrap_or_default());
        // The metadata of a classic member changes with its partitions, which must not count as growth.
        own.max(2 << 10).next_power_of_two().saturating_add(names_bytes(&self.own.subscribed.names))
    }

    pub(super) fn vote(&self) -> Option<ConsumerAssignor> {
        match &self.own.protocol {
            MemberProtocol::Consumer { assignor } => *assignor,
            MemberProtocol::Classic { .. } => None,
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
pub(in crate::group) fn by_topic<'a>(
    parts: impl IntoIterator<Item = &'a PartitionId>,
    catalog: &Catalog,
) -> Vec<TopicParts> {
    let mut topics: SortedMap<&TopicName, TopicParts> = SortedMap::new();
    for (topic, index) in parts.into_iter().filter_map(|part| catalog.part(*part)) {
        let empty = || TopicParts { id: topic.id, name: topic.name.clone(), indexes: Vec::new() };
        topics.entry(&topic.name).or_insert_with(empty).indexes.push(index);
    }
    topics.values_mut().for_each(|topic| topic.indexes.sort_unstable());
    topics.into_values().collect()
}
