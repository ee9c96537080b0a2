//! Validates CreatePartitions (M-234) and DeleteTopics (M-232).

use std::sync::Arc;

use crate::catalog::create::{MAX_NEW_PARTITIONS, check_brokers, no_such_topic, plan_each, too_many_partitions};
use crate::catalog::{Catalog, CatalogError, Topic, TopicDefaults};
use crate::{PartitionId, Refusal, TopicId};

/// One topic of a CreatePartitions request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrowTopic {
    pub name: String,
    /// The new total number of partitions.
    pub count: i32,
    /// The replicas of each new partition, or `None` if the broker assigns them.
    pub assignments: Option<Vec<Vec<i32>>>,
    /// The brokers that a cluster had registered at the time of the request. Only they may be in `assignments`.
    pub registered: Arc<[i32]>,
}

impl GrowTopic {
    /// Returns a request that leaves the replicas to the broker.
    pub fn to(name: &str, count: i32) -> Self {
        Self { name: name.to_owned(), count, assignments: None, registered: Arc::default() }
    }
}

impl Catalog {
    /// Validates a CreatePartitions request and returns the number of partitions to add per name, in order of first
    /// appearance (M-234). The total has the same limit as in CreateTopics (M-221).
    pub fn plan_grow(&self, specs: &[GrowTopic], defaults: &TopicDefaults) -> Vec<(String, Result<i32, CatalogError>)> {
        let added = |spec: &GrowTopic| {
            let current = self.topic(&spec.name)?.partition_count();
            Some(i64::from(spec.count.saturating_sub(current).max(0)))
        };
        let requested = specs.iter().filter_map(added).fold(0, i64::saturating_add);
        plan_each(specs, |spec| &spec.name, requested, |spec| self.check_grow(spec, defaults))
    }

    /// Validates growing a topic to `count` partitions and returns the number to add.
    pub(crate) fn check_grow(&self, spec: &GrowTopic, defaults: &TopicDefaults) -> Result<i32, CatalogError> {
        let GrowTopic { name, count, assignments, registered } = spec;
        let topic = self.topic(name).ok_or_else(|| no_such_topic(name))?;
        if topic.is_history() {
            return Err(CatalogError::new(Refusal::InvalidRequest, format!("The topic {name} has one partition.")));
        }
        let current = topic.partition_count();
        let added = count.saturating_sub(current);
        if added == 0 {
            return Err(CatalogError::new(
                Refusal::InvalidPartitions,
                format!("Topic already has {current} partition(s)."),
            ));
        }
        if added < 0 {
            let message = format!("The topic {name} has {current} partition(s); {count} would not be an increase.");
            return Err(CatalogError::new(Refusal::InvalidPartitions, message));
        }
        if i64::from(added) > MAX_NEW_PARTITIONS {
            return Err(too_many_partitions(i64::from(added)));
        }
        self.check_case(name, defaults.case)?;
        let Some(assignments) = assignments else {
            return Ok(added);
        };
        if i32::try_from(assignments.len()) != Ok(added) {
            let message = format!("{added} partition(s) are added, but {} are assigned.", assignments.len());
            return Err(CatalogError::new(Refusal::InvalidReplicaAssignment, message));
        }
        assignments.iter().try_for_each(|brokers| check_brokers(brokers, registered, defaults))?;
        Ok(added)
    }

    /// Returns the topic to delete. Unlike in Kafka, deleting an internal topic is INVALID_REQUEST (M-232).
    pub(crate) fn check_delete(&self, name: &str) -> Result<&Arc<Topic>, CatalogError> {
        deletable(self.topic(name).ok_or_else(|| no_such_topic(name))?)
    }

    /// Like [`Self::check_delete`], by topic id (M-232).
    pub(crate) fn check_delete_by_id(&self, id: TopicId) -> Result<&Arc<Topic>, CatalogError> {
        let unknown = || CatalogError::new(Refusal::UnknownTopicId, "No topic has this id.");
        deletable(self.topic_by_id(id).ok_or_else(unknown)?)
    }
}

fn deletable(topic: &Arc<Topic>) -> Result<&Arc<Topic>, CatalogError> {
    if topic.is_internal() && !topic.is_history() {
        let message = format!("The topic {} is internal.", topic.name);
        return Err(CatalogError::new(Refusal::InvalidRequest, message));
    }
    Ok(topic)
}

impl Topic {
    /// Returns the topic with the replicas of the partitions that are added next, if it keeps any. Without `lists`, they
    /// get those of the first partition.
    #[must_use]
    pub fn with_new_replicas(&self, added: i32, lists: &[Vec<i32>]) -> Self {
        let Some(replicas) = self.replicas.as_deref() else { return self.clone() };
        let lists = lists.iter().chain(replicas.assigned.get(&0).into_iter().cycle()).cloned();
        let numbered = (self.partition_count()..self.partition_count().saturating_add(added)).zip(lists);
        Self { replicas: Some(Arc::new(replicas.clone().with(numbered))), ..self.clone() }
    }

    /// Returns the topic with these partitions appended (M-234).
    #[must_use]
    pub fn grown(&self, added: impl IntoIterator<Item = PartitionId>) -> Self {
        let mut topic = self.clone();
        topic.parts.extend(added);
        topic
    }
}
