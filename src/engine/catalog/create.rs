//! Validates topic creation, by CreateTopics (M-220) or automatically by Metadata (M-210).

use std::sync::Arc;

use crate::catalog::settings::excerpt;
use crate::catalog::{
    Catalog, CatalogError, NameCase, ReplicationPolicy, Topic, TopicDefaults, TopicReplicas, TopicSettings, names,
};
use crate::log::segments::JOURNAL_TOPIC;
use crate::{Refusal, SortedMap, SortedSet, history};

#[cfg(test)]
mod tests;

/// The maximum number of partitions that one request may create (M-221).
pub const MAX_NEW_PARTITIONS: i64 = 10_000;

/// One topic of a CreateTopics request, not yet validated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateTopic {
    pub name: String,
    /// `None` or -1 selects the broker's default (M-229).
    pub partitions: Option<i32>,
    /// -1 selects the broker's default (M-229).
    pub replication_factor: i16,
    /// The replicas of each partition, in request order. Empty if the broker assigns them.
    pub assignments: Vec<(i32, Vec<i32>)>,
    /// The brokers that a cluster had registered at the time of the request. Only they may be in `assignments`.
    pub registered: Arc<[i32]>,
    /// A null value is rejected.
    pub configs: Vec<(String, Option<String>)>,
    /// Whether to run the same checks without creating the topic (M-227).
    pub validate_only: bool,
    pub by: TopicCreator,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TopicCreator {
    Client,
    /// The broker itself, which may use the names of internal topics (M-211).
    Broker,
}

impl CreateTopic {
    /// Returns a request that uses all of the broker's defaults (M-229).
    pub fn by_defaults(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            partitions: None,
            replication_factor: -1,
            assignments: Vec::new(),
            registered: Arc::default(),
            configs: Vec::new(),
            validate_only: false,
            by: TopicCreator::Client,
        }
    }

    /// Returns the request for `__consumer_offsets`, which tools expect to exist (M-211). The topic stays empty,
    /// because offsets are stored in `meta.db`.
    pub fn offsets() -> Self {
        let compact = ("cleanup.policy".to_owned(), Some("compact".to_owned()));
        Self {
            partitions: Some(1),
            configs: vec![compact],
            by: TopicCreator::Broker,
            ..Self::by_defaults(names::OFFSETS)
        }
    }

    fn requested_partitions(&self, defaults: &TopicDefaults) -> i64 {
        match (self.assignments.len(), self.partitions) {
            (0, None | Some(-1)) => i64::from(defaults.partitions),
            (0, Some(count)) => i64::from(count.max(0)),
            (assigned, _) => i64::try_from(assigned).unwrap_or(i64::MAX),
        }
    }
}

/// A validated new topic. Its topic id and partition ids are not assigned yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicPlan {
    /// At least 1.
    pub partitions: i32,
    pub settings: TopicSettings,
    /// `None` on a single node.
    pub replicas: Option<Arc<TopicReplicas>>,
}

/// Whether Metadata may create missing topics. The broker's setting, the request's flag and the caller's ACLs must all
/// allow it (M-210).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AutoCreate {
    Allowed,
    Forbidden,
}

/// The result of looking up a topic for Metadata (M-206).
#[derive(Debug, Clone)]
pub enum MetadataLookup {
    Exists(Arc<Topic>),
    /// The caller must create the topic and then respond with its full metadata (M-213).
    Create(TopicPlan),
}

impl Catalog {
    /// Validates a CreateTopics request and returns one result per name, in order of first appearance (M-220). Unlike
    /// Kafka, it accepts only the first of two new names that collide (M-225). `permit` authorizes each name.
    pub fn plan_create(
        &self,
        specs: &[CreateTopic],
        permit: impl Fn(&str) -> Result<(), CatalogError>,
        defaults: &TopicDefaults,
    ) -> Vec<(String, Result<TopicPlan, CatalogError>)> {
        let requested = specs.iter().fold(0_i64, |sum, spec| sum.saturating_add(spec.requested_partitions(defaults)));
        let mut taken = TakenNames::default();
        let plan = |spec: &CreateTopic| {
            let planned = self.plan_one(spec, &permit, defaults)?;
            taken.take(&spec.name, defaults.case).map(|()| planned)
        };
        plan_each(specs, |spec| &spec.name, requested, plan)
    }

    fn plan_one(
        &self,
        spec: &CreateTopic,
        permit: impl Fn(&str) -> Result<(), CatalogError>,
        defaults: &TopicDefaults,
    ) -> Result<TopicPlan, CatalogError> {
        check_not_reserved(self, spec, defaults)?;
        permit(&spec.name)?;
        self.check_create(spec, defaults)
    }

    /// Runs the checks that depend on neither the rest of the request nor ACLs, in Kafka's order (M-222 to M-224).
    pub(crate) fn check_create(&self, spec: &CreateTopic, defaults: &TopicDefaults) -> Result<TopicPlan, CatalogError> {
        check_not_reserved(self, spec, defaults)?;
        self.check_new_name(&spec.name)?;
        self.check_case(&spec.name, defaults.case)?;
        let settings = TopicSettings::of(&spec.configs, &defaults.levels)?;
        let partitions = if spec.assignments.is_empty() {
            check_counts(spec, defaults)?
        } else {
            check_assignments(spec, defaults)?
        };
        let replicas =
            (defaults.replication == ReplicationPolicy::Cluster).then(|| Arc::new(TopicReplicas::requested(spec)));
        Ok(TopicPlan { partitions, settings, replicas })
    }

    /// Looks up a topic for Metadata (M-206, M-210, M-211). Internal topics are never auto-created.
    ///
    /// An invalid or colliding name is INVALID_TOPIC_EXCEPTION. A missing topic that may not be created is
    /// UNKNOWN_TOPIC_OR_PARTITION.
    pub fn lookup(
        &self,
        name: &str,
        auto_create: AutoCreate,
        defaults: &TopicDefaults,
    ) -> Result<MetadataLookup, Refusal> {
        if let Some(topic) = self.topic(name) {
            return Ok(MetadataLookup::Exists(Arc::clone(topic)));
        }
        names::check_name(name).map_err(|_| Refusal::InvalidTopic)?;
        let reserved = names::is_internal(name) || name == names::CLUSTER_METADATA || name == history::TOPIC;
        match auto_create {
            AutoCreate::Allowed if !reserved => {}
            AutoCreate::Allowed | AutoCreate::Forbidden => return Err(Refusal::UnknownTopicOrPartition),
        }
        let planned = self.check_create(&CreateTopic::by_defaults(name), defaults);
        planned.map(MetadataLookup::Create).map_err(|refused| refused.refusal)
    }

    /// Requires a valid name that neither exists nor collides (M-222).
    fn check_new_name(&self, name: &str) -> Result<(), CatalogError> {
        names::check_name(name).map_err(|bad| CatalogError::new(Refusal::InvalidTopic, bad.to_string()))?;
        if self.topic(name).is_some() {
            return Err(CatalogError::new(Refusal::TopicAlreadyExists, format!("Topic '{name}' already exists.")));
        }
        match self.colliding(name) {
            Some(existing) => Err(collides(name, existing.as_str())),
            None => Ok(()),
        }
    }

    /// Requires that new partitions of this topic get directories of their own on the volume (M-222).
    pub(super) fn check_case(&self, name: &str, case: NameCase) -> Result<(), CatalogError> {
        match self.confused_with(name, case) {
            Some(existing) => Err(confused(name, existing.as_str())),
            None if case.confuses(name, JOURNAL_TOPIC) => Err(confused(name, "the broker's journal")),
            None => Ok(()),
        }
    }
}

/// The names that a request has been granted so far, in the forms in which they can collide.
#[derive(Default)]
struct TakenNames {
    flattened: SortedSet<String>,
    lowered: SortedSet<String>,
}

impl TakenNames {
    /// Reserves a name, unless it collides with an earlier one (M-225).
    fn take(&mut self, name: &str, case: NameCase) -> Result<(), CatalogError> {
        let other = "another topic of this request";
        let lowered = name.to_ascii_lowercase();
        if case == NameCase::Ignored && self.lowered.contains(&lowered) {
            return Err(confused(name, other));
        }
        if !self.flattened.insert(names::flattened(name)) {
            return Err(collides(name, other));
        }
        self.lowered.insert(lowered);
        Ok(())
    }
}

fn confused(name: &str, existing: &str) -> CatalogError {
    let message = format!(
        "Topic '{name}' collides with {existing}: the names differ only in case, which the broker's volume ignores."
    );
    CatalogError::new(Refusal::InvalidTopic, message)
}

fn collides(name: &str, existing: &str) -> CatalogError {
    let message = format!("Topic '{name}' collides with {existing}: the names differ only in '.' and '_'.");
    CatalogError::new(Refusal::InvalidTopic, message)
}

/// Returns one result per name, in order of first appearance. A name that appears twice is refused, and all are if the
/// request asks for too many new partitions.
pub(super) fn plan_each<S, T>(
    specs: &[S],
    name: fn(&S) -> &str,
    requested_partitions: i64,
    mut plan: impl FnMut(&S) -> Result<T, CatalogError>,
) -> Vec<(String, Result<T, CatalogError>)> {
    let mut is_repeated: SortedMap<&str, bool> = SortedMap::new();
    for spec in specs {
        is_repeated.entry(name(spec)).and_modify(|is_repeated| *is_repeated = true).or_default();
    }
    let mut results = Vec::new();
    for spec in specs {
        let result = match is_repeated.remove(name(spec)) {
            None => continue,
            Some(_) if requested_partitions > MAX_NEW_PARTITIONS => Err(too_many_partitions(requested_partitions)),
            Some(true) => Err(CatalogError::new(Refusal::InvalidRequest, "Duplicate topic name.")),
            Some(false) => plan(spec),
        };
        results.push((name(spec).to_owned(), result));
    }
    results
}

pub(super) fn too_many_partitions(requested: i64) -> CatalogError {
    let message = format!(
        "The request asks for {requested} new partitions; at most {MAX_NEW_PARTITIONS} are allowed per request."
    );
    CatalogError::new(Refusal::PolicyViolation, message)
}

/// Rejects the name of Kafka's metadata log (M-221) and those of internal topics that do not exist yet. A client's
/// topic with such a name would be mistaken for the internal one.
fn check_not_reserved(catalog: &Catalog, spec: &CreateTopic, defaults: &TopicDefaults) -> Result<(), CatalogError> {
    let name = spec.name.as_str();
    let is_brokers = names::is_internal(name) || name == history::TOPIC && defaults.has_history;
    let kept = is_brokers && spec.by == TopicCreator::Client && catalog.topic(name).is_none();
    let reserved = name == names::CLUSTER_METADATA || kept;
    if reserved {
        return Err(CatalogError::new(Refusal::InvalidRequest, format!("The topic name {name} is reserved.")));
    }
    Ok(())
}

/// Validates the partition count and the replication factor (M-224, M-229, M-230).
fn check_counts(spec: &CreateTopic, defaults: &TopicDefaults) -> Result<i32, CatalogError> {
    let factor = spec.replication_factor;
    if factor == 0 || factor < -1 {
        let message = format!("The replication factor {factor} is neither positive nor -1.");
        return Err(CatalogError::new(Refusal::InvalidReplicationFactor, message));
    }
    let partitions = match spec.partitions {
        None | Some(-1) => defaults.partitions,
        Some(count) if count > 0 => count,
        Some(count) => {
            let message = format!("The number of partitions {count} is neither positive nor -1.");
            return Err(CatalogError::new(Refusal::InvalidPartitions, message));
        }
    };
    if i64::from(partitions) > MAX_NEW_PARTITIONS {
        return Err(too_many_partitions(i64::from(partitions)));
    }
    match defaults.replication {
        ReplicationPolicy::Refuse if factor > 1 => {
            let message = format!(
                "Unable to replicate the partition {factor} time(s): The target replication factor of {factor} cannot \
                 be reached because only 1 broker(s) are registered. With topics.accept_replication_factor = true, \
                 the broker creates such a topic with one replica."
            );
            Err(CatalogError::new(Refusal::InvalidReplicationFactor, message))
        }
        ReplicationPolicy::Refuse | ReplicationPolicy::Clamp | ReplicationPolicy::Cluster => Ok(partitions),
    }
}

/// Validates a manual replica assignment and returns the partition count (M-224).
fn check_assignments(spec: &CreateTopic, defaults: &TopicDefaults) -> Result<i32, CatalogError> {
    if spec.replication_factor != -1 {
        return Err(not_both("the replication factor"));
    }
    if !matches!(spec.partitions, None | Some(-1)) {
        return Err(not_both("the number of partitions"));
    }
    let mut numbers = SortedSet::new();
    for (number, brokers) in &spec.assignments {
        if !numbers.insert(*number) {
            return Err(bad_assignment(format!("Partition {number} is assigned twice.")));
        }
        check_brokers(brokers, &spec.registered, defaults)?;
    }
    // The set is sorted, and must be exactly 0 to n - 1.
    if (0..).zip(&numbers).any(|(expected, number)| expected != *number) {
        return Err(bad_assignment("The partitions assigned do not count up from 0 without a gap.".to_owned()));
    }
    i32::try_from(numbers.len()).map_err(|_| too_many_partitions(i64::MAX))
}

fn not_both(what: &str) -> CatalogError {
    let message = format!("An assignment of partitions was given, so {what} has to be -1.");
    CatalogError::new(Refusal::InvalidRequest, message)
}

fn bad_assignment(message: String) -> CatalogError {
    CatalogError::new(Refusal::InvalidReplicaAssignment, message)
}

/// Validates one partition's replicas, which must be different brokers that exist (M-224).
pub(super) fn check_brokers(brokers: &[i32], registered: &[i32], defaults: &TopicDefaults) -> Result<(), CatalogError> {
    if brokers.is_empty() {
        return Err(bad_assignment("A partition is assigned to no broker.".to_owned()));
    }
    let mut seen = SortedSet::new();
    for broker in brokers {
        let is_known = match defaults.replication {
            ReplicationPolicy::Refuse => *broker == defaults.node_id,
            ReplicationPolicy::Clamp => *broker >= 0,
            ReplicationPolicy::Cluster => registered.contains(broker),
        };
        if !is_known {
            return Err(bad_assignment(format!("The broker {broker} is not registered.")));
        }
        if !seen.insert(broker) {
            return Err(bad_assignment(format!("A partition is assigned to broker {broker} twice.")));
        }
    }
    Ok(())
}

/// Truncates the name, which can have any length.
pub(super) fn no_such_topic(name: &str) -> CatalogError {
    CatalogError::new(Refusal::UnknownTopicOrPartition, format!("The topic '{}' does not exist.", excerpt(name)))
}
