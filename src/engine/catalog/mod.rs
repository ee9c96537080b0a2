//! The topics, their partitions and their configs.
//!
//! A [`Catalog`] is an immutable snapshot. The coordinator builds the next one with [`Catalog::with`] or
//! [`Catalog::without`], stores the change, and only then publishes it. Readers may briefly use the previous snapshot.

mod alter;
mod broker;
mod change;
mod create;
mod declare;
mod describe;
mod grow;
mod keys;
mod names;
mod replicas;
mod row;
mod settings;
mod topic;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use crate::counts::without;
use crate::shared_map::SharedMap;
use crate::{PartitionId, Refusal, TopicId, TopicName, history};

pub use alter::{AlterOp, ConfigAlteration};
pub use broker::{BrokerConfigLevels, ReplicationPolicy, TopicDefaults, broker_default};
pub use change::{ChangeConfigs, ConfigChange};
pub use create::{AutoCreate, CreateTopic, MAX_NEW_PARTITIONS, MetadataLookup, TopicCreator, TopicPlan};
pub use declare::{DeclarationStorage, DeclaredTopicsPlan, TopicDifference};
pub use describe::{ConfigEntry, ConfigSource, ConfigSynonym, ConfigType, ConfigValue, ResourceKind};
pub use grow::GrowTopic;
pub use names::{BadName, CLUSTER_METADATA, MAX_NAME_LENGTH, NameCase, OFFSETS, check_name, is_internal};
pub use replicas::{Reassignment, ReplicaBrokers, TopicReplicas};
pub use row::DamagedCatalogRow;
pub use settings::{CleanupPolicy, ISOLATION_CONFIG, LogSettings, StricterCleanup, TopicSettings};
pub use topic::{Topic, is_valid_topic_id};

/// The error code and message for a rejected topic or config request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CatalogError {
    pub refusal: Refusal,
    pub message: String,
}

impl CatalogError {
    fn new(refusal: Refusal, message: impl Into<String>) -> Self {
        Self { refusal, message: message.into() }
    }
}

/// A snapshot of all topics. Clones share their unchanged parts, so cloning is cheap even with many topics.
///
/// This file has the lookups and updates. Before an update, the coordinator validates the request with a method from:
///
/// - `create.rs`: CreateTopics and automatic creation
/// - `grow.rs`: CreatePartitions and DeleteTopics
/// - `change.rs`: AlterConfigs and IncrementalAlterConfigs
///
/// `declare.rs` turns `create_topics` into such requests at startup, and `describe.rs` serves DescribeConfigs.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    by_name: SharedMap<TopicName, Arc<Topic>>,
    by_id: SharedMap<TopicId, Arc<Topic>>,
    /// Holds the topic's id instead of the topic, so that a config change does not touch this map.
    parts: SharedMap<PartitionId, (TopicId, i32)>,
    /// Maps each name, with '.' replaced by '_', to the real name, to detect collisions (M-201).
    flattened: SharedMap<TopicName, TopicName>,
    /// The names that are not all in lower case, by [`names::case_key`].
    capitalized: SharedMap<TopicName, TopicName>,
    /// The sum of [`text_bytes`].
    text_bytes: usize,
}

/// Estimates the memory that copies of a topic's name take. An open partition keeps about eleven copies, in the paths
/// of its files. Counting eight is close enough for a name of up to 128 bytes. The bytes beyond that count twice, so
/// that a long name is not underestimated.
pub fn name_bytes(name: &str, partitions: usize) -> usize {
    const ORDINARY_NAME_BYTES: usize = 128;
    let counted = name.len().saturating_add(name.len().saturating_sub(ORDINARY_NAME_BYTES));
    counted.saturating_mul(8).saturating_mul(partitions)
}

/// Estimates the memory of a topic's name and configs.
fn text_bytes(topic: &Topic) -> usize {
    let configs = topic.declared.iter().chain([&topic.settings]).map(TopicSettings::bytes);
    configs.fold(name_bytes(topic.name.as_str(), topic.parts.len()), usize::saturating_add)
}

impl Catalog {
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.by_name.get(name)
    }

    pub fn history(&self) -> Option<&Arc<Topic>> {
        self.topic(history::TOPIC).filter(|topic| topic.is_history())
    }

    /// The topic of this id (M-202).
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.by_id.get(&id)
    }

    /// The topic a partition belongs to, and the partition's number in it.
    pub fn part(&self, part: PartitionId) -> Option<(&Arc<Topic>, i32)> {
        let (id, index) = self.parts.get(&part)?;
        Some((self.by_id.get(id)?, *index))
    }

    /// Returns `None` if the topic or the partition does not exist.
    pub fn part_id(&self, name: &str, index: i32) -> Option<PartitionId> {
        self.topic(name)?.part(index)
    }

    /// All topics in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_name.iter().map(|(_, topic)| topic)
    }

    /// All topics but the history, which only a client that names it may find. A loop on a pattern would feed itself (T-634).
    pub fn listed(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.iter().filter(|topic| !topic.is_history())
    }

    /// The numbers of the [`listed`](Self::listed) topics and of their partitions.
    pub fn listed_counts(&self) -> (usize, usize) {
        let hidden = usize::from(self.history().is_some());
        (self.len().saturating_sub(hidden), self.partition_count().saturating_sub(hidden))
    }

    /// The topics whose name is `name` or greater, in the order of their names (M-235).
    pub fn iter_from<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Arc<Topic>> + use<'a> {
        self.by_name.iter_from(name).map(|(_, topic)| topic)
    }

    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn partition_count(&self) -> usize {
        self.parts.len()
    }

    pub(crate) fn text_bytes(&self) -> usize {
        self.text_bytes
    }

    /// Returns a catalog with `topic` added. It replaces any topic with the same name or id, including its partitions.
    #[must_use]
    pub fn with(&self, topic: Topic) -> Self {
        let mut next = self.clone();
        next.put(Arc::new(topic));
        next
    }

    /// Builds a catalog without intermediate snapshots, for startup.
    pub fn of(topics: impl IntoIterator<Item = Topic>) -> Self {
        let mut catalog = Self::default();
        for topic in topics {
            catalog.put(Arc::new(topic));
        }
        catalog
    }

    /// Returns a catalog without the named topic, which need not exist.
    #[must_use]
    pub fn without(&self, name: &TopicName) -> Self {
        let mut next = self.clone();
        if let Some(topic) = self.by_name.get(name) {
            next.drop_topic(topic);
        }
        next
    }

    fn put(&mut self, topic: Arc<Topic>) {
        if let Some(old) = self.by_name.get(&topic.name).cloned() {
            self.drop_replaced(&old, &topic);
        }
        if let Some(old) = self.by_id.get(&topic.id).cloned() {
            self.drop_replaced(&old, &topic);
        }
        for (index, part) in topic.numbered_parts() {
            if self.parts.get(&part) != Some(&(topic.id, index)) {
                self.parts.insert(part, (topic.id, index));
            }
        }
        self.flattened.insert(TopicName::from(names::flattened(topic.name.as_str())), topic.name.clone());
        if let Some(key) = names::case_key(topic.name.as_str()) {
            self.capitalized.insert(TopicName::from(key), topic.name.clone());
        }
        let replaced = self.by_name.get(&topic.name).map_or(0, |old| text_bytes(old));
        self.text_bytes = without(self.text_bytes, replaced).saturating_add(text_bytes(&topic));
        self.by_id.insert(topic.id, Arc::clone(&topic));
        self.by_name.insert(topic.name.clone(), topic);
    }

    /// Removes `old`, unless `new` is the same topic and keeps all its partitions. `put` then only overwrites it.
    fn drop_replaced(&mut self, old: &Topic, new: &Topic) {
        let continues = old.id == new.id && old.name == new.name && new.parts.starts_with(&old.parts);
        if !continues {
            self.drop_topic(old);
        }
    }

    fn drop_topic(&mut self, topic: &Topic) {
        self.text_bytes = without(self.text_bytes, text_bytes(topic));
        self.by_name.remove(&topic.name);
        self.by_id.remove(&topic.id);
        for part in &topic.parts {
            self.parts.remove(part);
        }
        if let Some(key) = names::case_key(topic.name.as_str()) {
            self.capitalized.remove(key.as_str());
        }
        let flattened = names::flattened(topic.name.as_str());
        if self.flattened.get(flattened.as_str()) == Some(&topic.name) {
            self.flattened.remove(flattened.as_str());
        }
    }

    /// An existing topic other than `name` whose metrics would collide with its own (M-201).
    fn colliding(&self, name: &str) -> Option<&TopicName> {
        self.flattened.get(names::flattened(name).as_str()).filter(|existing| existing.as_str() != name)
    }

    /// An existing topic other than `name` whose directories the volume would take for its own.
    fn confused_with(&self, name: &str, case: NameCase) -> Option<&TopicName> {
        let lower = name.to_ascii_lowercase();
        // One of the first two may be `name` itself.
        let capitalized = self.capitalized.iter_from(lower.as_str()).take(2).map(|(_, name)| name);
        let mut candidates = self.topic(&lower).map(|topic| &topic.name).into_iter().chain(capitalized);
        candidates.find(|other| case.confuses(name, other.as_str()))
    }
}
