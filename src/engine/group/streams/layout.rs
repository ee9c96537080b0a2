//! The tasks of a topology with the topics of the moment, or why it has none (G-804).

use std::cmp::Reverse;
use std::fmt;

use super::StreamsTask;
use super::order::flexible_readers;
use super::topology::{CopartitionedTopics, InternalTopic, Subtopology, Topology, at_indexes};
use crate::catalog::{Catalog, CreateTopic};
use crate::{SortedMap, SortedSet, TopicName};

/// How many topics a reason names.
const NAMED_TOPICS: usize = 5;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TaskLayout {
    /// The partitions of each topic, as it has or must have them. It is empty if they cannot be worked out.
    partitions: SortedMap<TopicName, i32>,
    /// The inputs of each subtopology with their partitions, the largest first.
    inputs: Vec<Vec<(TopicName, i32)>>,
    /// The number of tasks of each subtopology. It is empty unless the group is ready.
    tasks: Vec<i32>,
    pub not_ready: Option<TopologyNotReady>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TopologyNotReady {
    MissingSources(SortedSet<TopicName>),
    WrongPartitions(String),
    MissingInternalTopics(SortedSet<TopicName>),
}

/// How the partitions of repartition topics are worked out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// The first writer decides. A co-partition group without a source adopts any count that the topology states.
    Kafka,
    /// That of release 0.3.0: the largest writer decides, and a stated count matters only in its own co-partition group.
    Old,
}

impl TopologyNotReady {
    /// The values of the metric's label.
    pub const REASONS: [&str; 3] = ["missing_source_topics", "wrong_partitions", "missing_internal_topics"];

    /// Returns the code of its status in the protocol, which counts from 1.
    pub fn number(&self) -> i8 {
        match self {
            Self::MissingSources(_) => 1,
            Self::WrongPartitions(_) => 2,
            Self::MissingInternalTopics(_) => 3,
        }
    }

    /// Returns one of [`Self::REASONS`].
    pub fn reason(&self) -> &'static str {
        let [sources, partitions, internal] = Self::REASONS;
        match self {
            Self::MissingSources(_) => sources,
            Self::WrongPartitions(_) => partitions,
            Self::MissingInternalTopics(_) => internal,
        }
    }
}

impl fmt::Display for TopologyNotReady {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, names) = match self {
            Self::MissingSources(names) => ("Source", names),
            Self::MissingInternalTopics(names) => ("Internal", names),
            Self::WrongPartitions(why) => return out.write_str(why),
        };
        let named: Vec<&str> = names.iter().take(NAMED_TOPICS).map(TopicName::as_str).collect();
        write!(out, "{kind} topics are missing: {}", named.join(", "))?;
        match names.len().saturating_sub(NAMED_TOPICS) {
            0 => out.write_str("."),
            more => write!(out, " and {more} more."),
        }
    }
}

impl TaskLayout {
    /// An application goes on with the repartition topics that release 0.3.0 has created, even if Kafka's would differ.
    pub(super) fn of(topology: &Topology, catalog: &Catalog) -> Self {
        let layout = Self::by(Rule::Kafka, &topology.order, topology, catalog);
        if layout.has_wrong_partitions()
            && let Some(order) = &topology.old_order
            && topology.repartition_topics().any(|topic| catalog.topic(topic.name.as_str()).is_some())
        {
            let old = Self::by(Rule::Old, order, topology, catalog);
            if !old.has_wrong_partitions() {
                return old;
            }
        }
        layout
    }

    fn has_wrong_partitions(&self) -> bool {
        matches!(self.not_ready, Some(TopologyNotReady::WrongPartitions(_)))
    }

    fn by(rule: Rule, order: &[usize], topology: &Topology, catalog: &Catalog) -> Self {
        let partitions = match wanted_partitions(rule, order, topology, catalog) {
            Ok(partitions) => partitions,
            Err(why) => return Self { not_ready: Some(why), ..Self::default() },
        };
        let inputs = topology.subtopologies.iter().map(|it| largest_first(it, &partitions)).collect();
        let mut layout = Self { partitions, inputs, ..Self::default() };
        layout.not_ready = layout.check_internal_topics(catalog).err();
        if layout.not_ready.is_none() {
            layout.tasks = topology.subtopologies.iter().map(|it| largest_input(it, &layout.partitions)).collect();
        }
        layout
    }

    /// An internal topic is never grown, because that would move its keys.
    fn check_internal_topics(&self, catalog: &Catalog) -> Result<(), TopologyNotReady> {
        let mut missing = SortedSet::new();
        for (name, wanted) in &self.partitions {
            match catalog.topic(name.as_str()).map(|topic| topic.partition_count()) {
                None => _ = missing.insert(name.clone()),
                Some(found) if found != *wanted => {
                    return Err(TopologyNotReady::WrongPartitions(format!(
                        "The internal topic {name} has {found} partitions instead of {wanted}. Reset the application."
                    )));
                }
                Some(_) => {}
            }
        }
        if missing.is_empty() { Ok(()) } else { Err(TopologyNotReady::MissingInternalTopics(missing)) }
    }

    pub fn partitions_of(&self, topic: &TopicName) -> Option<i32> {
        self.partitions.get(topic).copied()
    }

    /// Iterates over the topics in which a task has a partition to read.
    pub fn inputs_of(&self, task: StreamsTask) -> impl Iterator<Item = &TopicName> {
        let inputs = self.inputs.get(task.subtopology).into_iter().flatten();
        inputs.take_while(move |(_, count)| task.partition < *count).map(|(name, _)| name)
    }

    pub fn tasks(&self) -> impl Iterator<Item = StreamsTask> + '_ {
        let of = |(subtopology, count): (usize, &i32)| {
            (0..*count).map(move |partition| StreamsTask { subtopology, partition })
        };
        self.tasks.iter().enumerate().flat_map(of)
    }

    pub(super) fn has(&self, task: StreamsTask) -> bool {
        self.tasks.get(task.subtopology).is_some_and(|count| (0..*count).contains(&task.partition))
    }

    /// Returns the requests that create the missing internal topics.
    pub(super) fn creations(&self, topology: &Topology) -> Vec<CreateTopic> {
        let Some(TopologyNotReady::MissingInternalTopics(missing)) = &self.not_ready else { return Vec::new() };
        let internal = topology.subtopologies.iter().flat_map(|it| it.repartition_sources.iter().chain(&it.changelogs));
        let by_name: SortedMap<&TopicName, &InternalTopic> = internal.map(|topic| (&topic.name, topic)).collect();
        let creation = |topic: &&InternalTopic| CreateTopic {
            partitions: self.partitions_of(&topic.name),
            replication_factor: if topic.replication_factor == 0 { -1 } else { topic.replication_factor },
            configs: topic.configs.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect(),
            ..CreateTopic::by_defaults(topic.name.as_str())
        };
        missing.iter().filter_map(|name| by_name.get(name)).map(creation).collect()
    }
}

fn largest_first(subtopology: &Subtopology, partitions: &SortedMap<TopicName, i32>) -> Vec<(TopicName, i32)> {
    let counted = |name: &TopicName| Some((name.clone(), *partitions.get(name)?));
    let mut inputs: Vec<(TopicName, i32)> = subtopology.inputs().filter_map(counted).collect();
    inputs.sort_by_key(|(_, count)| Reverse(*count));
    inputs
}

fn largest_input(subtopology: &Subtopology, partitions: &SortedMap<TopicName, i32>) -> i32 {
    subtopology.inputs().filter_map(|name| partitions.get(name)).copied().max().unwrap_or(0)
}

fn wanted_partitions(
    rule: Rule,
    order: &[usize],
    topology: &Topology,
    catalog: &Catalog,
) -> Result<SortedMap<TopicName, i32>, TopologyNotReady> {
    let mut partitions = SortedMap::new();
    let mut missing = SortedSet::new();
    for name in topology.subtopologies.iter().flat_map(|subtopology| &subtopology.sources) {
        match catalog.topic(name.as_str()) {
            Some(topic) => _ = partitions.insert(name.clone(), topic.partition_count()),
            None => _ = missing.insert(name.clone()),
        }
    }
    if !missing.is_empty() {
        return Err(TopologyNotReady::MissingSources(missing));
    }
    let stated = topology.repartition_topics().filter(|topic| topic.partitions > 0);
    partitions.extend(stated.clone().map(|topic| (topic.name.clone(), topic.partitions)));
    let flexible = flexible_readers(&topology.subtopologies);
    for subtopology in order.iter().filter_map(|position| topology.subtopologies.get(*position)) {
        let largest = largest_input(subtopology, &partitions);
        for sink in subtopology.repartition_sinks.iter().filter(|sink| flexible.contains_key(sink)) {
            let count = partitions.entry(sink.clone()).or_insert(largest);
            if rule == Rule::Old {
                *count = largest.max(*count);
            }
        }
    }
    // The two extremes stand for all stated counts, so that the work does not grow with the groups times the topics.
    let extremes = [stated.clone().min_by_key(|it| it.partitions), stated.max_by_key(|it| it.partitions)];
    let binding: Vec<&InternalTopic> = extremes.into_iter().flatten().filter(|_| rule == Rule::Kafka).collect();
    // As in Kafka, what a co-partition group changes is not passed on to later topics.
    for subtopology in &topology.subtopologies {
        for group in &subtopology.copartitioned {
            copartition(subtopology, group, &binding, catalog, &mut partitions)?;
        }
    }
    let mut changelogs: SortedMap<TopicName, i32> = SortedMap::new();
    for subtopology in &topology.subtopologies {
        let tasks = largest_input(subtopology, &partitions);
        for InternalTopic { name, .. } in &subtopology.changelogs {
            // A table's source can be its own changelog.
            if let Some(count) = partitions.get(name) {
                if *count < tasks {
                    return Err(TopologyNotReady::WrongPartitions(format!(
                        "The topic {name} is the changelog of {tasks} tasks, but has {count} partitions."
                    )));
                }
                continue;
            }
            let count = changelogs.entry(name.clone()).or_default();
            *count = tasks.max(*count);
        }
    }
    partitions.extend(changelogs);
    Ok(partitions)
}

/// Sources and stated counts must agree, and the other repartition topics adopt that. In a group without a source, so must
/// the topics in `binding`. Without any of these the largest count wins, and a topic that exists counts as it is.
fn copartition(
    subtopology: &Subtopology,
    group: &CopartitionedTopics,
    binding: &[&InternalTopic],
    catalog: &Catalog,
    partitions: &mut SortedMap<TopicName, i32>,
) -> Result<(), TopologyNotReady> {
    let sources = at_indexes(&subtopology.sources, &group.sources);
    let internal = at_indexes(&subtopology.repartition_sources, &group.repartition_sources);
    let binding = if group.sources.is_empty() && !group.repartition_sources.is_empty() { binding } else { &[] };
    let counted = |name| Some((name, *partitions.get(name)?));
    let stated = internal.clone().filter(|topic| topic.partitions > 0).chain(binding.iter().copied());
    let mut fixed = sources.chain(stated.map(|topic| &topic.name)).filter_map(counted);
    let first = fixed.next();
    if let Some((one, count)) = first
        && let Some((other, differing)) = fixed.find(|(_, other)| *other != count)
    {
        return Err(TopologyNotReady::WrongPartitions(format!(
            "A join needs the topics {one} and {other} to agree, but they have {count} and {differing} partitions."
        )));
    }
    let present = |topic: &InternalTopic| match catalog.topic(topic.name.as_str()) {
        Some(existing) => Some(existing.partition_count()),
        None => partitions.get(&topic.name).copied(),
    };
    if let Some(count) = first.map(|(_, count)| count).or_else(|| internal.clone().filter_map(present).max()) {
        partitions.extend(internal.map(|topic| (topic.name.clone(), count)));
    }
    Ok(())
}
