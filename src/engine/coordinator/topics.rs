//! Creates, grows, reconfigures and deletes topics, and keeps the rows of their partitions.

use std::sync::Arc;

use super::CoordinatorState;
use super::offsets::OffsetKey;
use super::rows::{IdCounters, PartitionRow, RowKey, RowValue};
use crate::catalog::{Catalog, CreateTopic, Topic, TopicPlan, TopicSettings};
use crate::log::incarnations::epoch_by_clock;
use crate::{GroupId, Now, PartitionId, Refusal, SortedSet, TopicId, TopicName};

impl CoordinatorState {
    /// Creates a topic that the catalog has validated. Its partitions get new ids.
    pub fn create_topic(&mut self, id: TopicId, name: &str, planned: TopicPlan) -> Vec<(PartitionId, PartitionRow)> {
        let created = self.create_partitions(id, 0, planned.partitions);
        let parts = created.iter().map(|(part, _)| *part).collect();
        let raised_epoch = self.raised_epoch.get(&()).copied();
        let TopicPlan { settings, replicas, .. } = planned;
        self.put_topic(Topic {
            id,
            name: TopicName::from(name),
            parts,
            settings,
            declared: None,
            raised_epoch,
            replicas,
        });
        created
    }

    /// Appends partitions to a topic (M-234). Transactions and readers of the existing ones are not affected.
    pub fn grow_topic(&mut self, topic: &Topic, added: i32) -> Vec<(PartitionId, PartitionRow)> {
        let created = self.create_partitions(topic.id, topic.partition_count(), added);
        self.put_topic(topic.grown(created.iter().map(|(part, _)| *part)));
        created
    }

    /// Replaces the settings with ones that the catalog has validated. Returns true if they changed.
    pub fn set_topic_settings(&mut self, topic: &Topic, settings: TopicSettings) -> bool {
        let differs = topic.settings != settings;
        if differs {
            self.put_topic(Topic { settings, ..topic.clone() });
        }
        differs
    }

    /// Stores the configs that `create_topics` declares for an existing topic. Returns true if they are new.
    pub fn store_declaration(&mut self, spec: &CreateTopic) -> bool {
        let configs = spec.declaration();
        let outdated = self.catalog().topic(&spec.name).filter(|topic| topic.declared.as_ref() != Some(&configs));
        let Some(topic) = outdated.map(Arc::clone) else { return false };
        self.rows.put(RowKey::Declaration(topic.id), Some(RowValue::Declaration(configs.clone())));
        self.next_catalog = Some(Arc::new(self.catalog().with(Topic { declared: Some(configs), ..(*topic).clone() })));
        true
    }

    /// A cluster in an earlier format has no declarations, and must not get the statement that deletes one.
    pub(super) fn remove_topic_rows(&mut self, topic: &Topic) {
        self.rows.put(RowKey::Topic(topic.id), None);
        if topic.declared.is_some() {
            self.rows.put(RowKey::Declaration(topic.id), None);
        }
    }

    /// Gives partitions of a topic other replicas (M-241).
    pub fn reassign(&mut self, topic: &Topic, lists: impl IntoIterator<Item = (i32, Vec<i32>)>) {
        let replicas = topic.replicas.as_deref().cloned().unwrap_or_default().with(lists);
        self.put_topic(Topic { replicas: Some(Arc::new(replicas)), ..topic.clone() });
    }

    fn create_partitions(&mut self, topic: TopicId, first: i32, count: i32) -> Vec<(PartitionId, PartitionRow)> {
        let counters = self.id_counters();
        let end = counters.next_part.saturating_add(i64::from(count));
        self.put_id_counters(IdCounters { next_part: end, ..counters });
        let mut created = Vec::new();
        for (index, part) in (first..).zip((counters.next_part..end).map(PartitionId)) {
            let row = PartitionRow { topic, index, log_start: 0, transactional: false, point: None };
            self.put_part(part, row);
            created.push((part, row));
        }
        created
    }

    fn put_topic(&mut self, topic: Topic) {
        self.rows.put(RowKey::Topic(topic.id), Some(RowValue::Topic(topic.encode())));
        self.next_catalog = Some(Arc::new(self.catalog().with(topic)));
    }

    /// Deletes topics with their partitions and their committed and staged offsets (T-824, O-645). Open transactions
    /// still list the partitions. A deleted partition counts as sealed and needs no marker.
    ///
    /// Committed offsets and windows beyond what fits in a turn are left to a sweep. Nobody sees them meanwhile, because
    /// a partition's id is never used again.
    pub fn delete_topics(&mut self, topics: &[Arc<Topic>]) {
        let gone: SortedSet<PartitionId> = topics.iter().flat_map(|topic| topic.parts.iter().copied()).collect();
        let unindexed = self.offsets.uncommitted_keys().chain(self.windows.uncommitted_keys());
        let unindexed = unindexed.chain(self.pending.iter().map(|(key, _)| key)).filter(|key| gone.contains(&key.part));
        let mut indexed = gone
            .iter()
            .flat_map(|part| self.groups_in(*part).map(|group| OffsetKey { group: group.clone(), part: *part }));
        let mut keys: Vec<OffsetKey> =
            indexed.by_ref().take(self.portions().visits_per_turn).chain(unindexed.cloned()).collect();
        if { indexed }.next().is_some() {
            self.begin_sweep();
        }
        keys.iter().for_each(|key| self.remove_window(key.clone()));
        keys.retain(|key| self.offsets.get(key).is_some() || self.is_pending(key));
        self.remove_offsets(keys);
        for part in gone {
            self.remove_part(part);
        }
        for topic in topics {
            self.remove_topic_rows(topic);
            self.next_catalog = Some(Arc::new(self.catalog().without(&topic.name)));
        }
    }

    pub(super) fn has_part(&self, part: PartitionId) -> bool {
        self.parts.get(&part).is_some()
    }

    /// Iterates over the groups with a committed offset or a window in the partition, as of the last commit.
    fn groups_in(&self, part: PartitionId) -> impl Iterator<Item = &GroupId> {
        self.by_part.range((part, GroupId::from(""))..).take_while(move |(of, _)| *of == part).map(|(_, group)| group)
    }

    /// Raises the leader epoch of the topics that are created from now on. This follows a deletion, so that a consumer
    /// learns that its position belongs to another log even if the new one is longer (M-239).
    ///
    /// It never goes ahead of the clock, because a restored directory would then get a lower epoch.
    pub fn raise_epoch(&mut self, incarnation: i32, now: Now) {
        let before = self.raised_epoch.get(&()).copied().unwrap_or(incarnation);
        let epoch = epoch_by_clock(now.wall_ms);
        if epoch > before {
            self.raised_epoch.put((), epoch);
            self.rows.put(RowKey::LeaderEpoch, Some(RowValue::LeaderEpoch(epoch)));
        }
    }

    pub fn deletable(&self, name: &str) -> Result<Arc<Topic>, Refusal> {
        self.unless_recorded_in(self.catalog().check_delete(name).map_err(|refused| refused.refusal)?)
    }

    pub fn deletable_by_id(&self, id: TopicId) -> Result<Arc<Topic>, Refusal> {
        self.unless_recorded_in(self.catalog().check_delete_by_id(id).map_err(|refused| refused.refusal)?)
    }

    /// The history can be deleted only while it is off (T-634).
    fn unless_recorded_in(&self, topic: &Arc<Topic>) -> Result<Arc<Topic>, Refusal> {
        if topic.is_history() && self.recording().is_some() {
            Err(Refusal::InvalidRequest)
        } else {
            Ok(Arc::clone(topic))
        }
    }

    /// Returns the catalog without this turn's changes.
    pub fn stored_catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    pub fn part(&self, part: PartitionId) -> Option<&PartitionRow> {
        self.parts.get(&part)
    }

    pub fn all_parts(&self) -> impl Iterator<Item = (PartitionId, &PartitionRow)> {
        self.parts.iter().map(|(part, row)| (*part, row))
    }

    pub fn put_part(&mut self, part: PartitionId, row: PartitionRow) {
        self.rows.put(RowKey::Part(part), Some(RowValue::Part(row)));
        self.parts.put(part, row);
    }

    pub(super) fn remove_part(&mut self, part: PartitionId) {
        self.rows.put(RowKey::Part(part), None);
        self.parts.remove(part);
    }

    /// Flags the partition to be scanned for open transactions after a crash. The flag is stored in the commit that
    /// adds the partition to a transaction. Returns true if it was not set before.
    pub(super) fn flag_transactional(&mut self, part: PartitionId) -> bool {
        let Some(row) = self.parts.get(&part).copied().filter(|row| !row.transactional) else { return false };
        self.put_part(part, PartitionRow { transactional: true, ..row });
        true
    }
}
