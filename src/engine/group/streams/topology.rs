//! A topology as the client states it, and the checks that need no topics (G-803).

use super::order;
use crate::catalog::{check_name, is_internal};
use crate::group::consumer::MAX_NAMES;
use crate::{SortedMap, SortedSet, TopicName};

/// Clients number their subtopologies. An id is repeated for each task in responses, so it must be short.
const MAX_ID_BYTES: usize = 16;

/// A topic that the broker creates for the application.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InternalTopic {
    pub name: TopicName,
    /// 0 if it follows from the topology.
    pub partitions: i32,
    /// 0 and -1 select the broker's default.
    pub replication_factor: i16,
    pub configs: Vec<(String, String)>,
}

/// Inputs that must have one number of partitions, by their positions in the subtopology's lists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopartitionedTopics {
    pub sources: Vec<i16>,
    pub repartition_sources: Vec<i16>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Subtopology {
    pub id: String,
    pub sources: Vec<TopicName>,
    pub repartition_sources: Vec<InternalTopic>,
    pub repartition_sinks: Vec<TopicName>,
    pub changelogs: Vec<InternalTopic>,
    pub copartitioned: Vec<CopartitionedTopics>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StatedTopology {
    pub epoch: i32,
    pub subtopologies: Vec<Subtopology>,
}

/// A topology that has passed the checks.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Topology {
    pub epoch: i32,
    /// In the order of their ids.
    pub subtopologies: Vec<Subtopology>,
    /// The one subtopology that reads each input. So there are no more tasks than partitions.
    readers: SortedMap<TopicName, usize>,
    /// The order in which the subtopologies decide the partitions of the repartition topics that they write.
    pub(super) order: Vec<usize>,
    /// That order in release 0.3.0, which refuses a topology without one.
    pub(super) old_order: Option<Vec<usize>>,
    bytes: usize,
}

impl Subtopology {
    /// Iterates over the topics that it reads.
    pub fn inputs(&self) -> impl Iterator<Item = &TopicName> + Clone {
        self.sources.iter().chain(self.repartition_sources.iter().map(|topic| &topic.name))
    }

    pub fn topics(&self) -> impl Iterator<Item = &TopicName> {
        self.inputs().chain(&self.repartition_sinks).chain(self.changelogs.iter().map(|topic| &topic.name))
    }

    /// Iterates over the repartition topics that it reads, and whose partitions their writers decide.
    pub(super) fn flexible_inputs(&self) -> impl Iterator<Item = &TopicName> {
        self.repartition_sources.iter().filter(|topic| topic.partitions == 0).map(|topic| &topic.name)
    }

    pub fn is_stateful(&self) -> bool {
        !self.changelogs.is_empty()
    }

    fn check(&self) -> Result<(), String> {
        let id = &self.id;
        if id.len() > MAX_ID_BYTES {
            return Err(format!("The id of a subtopology may have {MAX_ID_BYTES} bytes."));
        }
        if let Some(name) = self.topics().find(|name| check_name(name.as_str()).is_err() || is_internal(name.as_str()))
        {
            return Err(format!("A topology may not use the topic name {:.255}.", name.as_str()));
        }
        if let Some(changelog) = self.changelogs.iter().find(|changelog| changelog.partitions != 0) {
            return Err(format!(
                "The changelog {} has a number of partitions, which its tasks decide.",
                changelog.name
            ));
        }
        if let Some(topic) = self.repartition_sources.iter().find(|topic| topic.partitions < 0) {
            return Err(format!("The repartition topic {} has a negative number of partitions.", topic.name));
        }
        if self.inputs().next().is_none() {
            return Err(format!("Subtopology {id} reads no topic."));
        }
        let are_within =
            |indexes: &[i16], count| indexes.iter().all(|at| usize::try_from(*at).is_ok_and(|at| at < count));
        let is_valid = |group: &CopartitionedTopics| {
            are_within(&group.sources, self.sources.len())
                && are_within(&group.repartition_sources, self.repartition_sources.len())
        };
        if !self.copartitioned.iter().all(is_valid) {
            return Err(format!("A co-partition group of subtopology {id} names a topic that it lacks."));
        }
        Ok(())
    }

    /// Returns the names in each co-partition group.
    fn joined_topics(&self) -> SortedSet<Vec<TopicName>> {
        let names = |group: &CopartitionedTopics| {
            let sources = at_indexes(&self.sources, &group.sources);
            let internal = at_indexes(&self.repartition_sources, &group.repartition_sources);
            let names: SortedSet<&TopicName> = sources.chain(internal.map(|topic| &topic.name)).collect();
            names.into_iter().cloned().collect()
        };
        self.copartitioned.iter().map(names).collect()
    }

    /// Includes the indexes, the layout and the row.
    fn bytes(&self) -> usize {
        let names = self.topics().map(|name| name.as_str().len().saturating_mul(3).saturating_add(320));
        let internal = self.repartition_sources.iter().chain(&self.changelogs);
        let indexes = |group: &CopartitionedTopics| group.sources.len().saturating_add(group.repartition_sources.len());
        let groups = self.copartitioned.iter().map(|group| indexes(group).saturating_mul(4).saturating_add(128));
        let own = self.id.len().saturating_mul(2).saturating_add(256);
        names.chain(internal.map(|topic| pairs_bytes(&topic.configs))).chain(groups).fold(own, usize::saturating_add)
    }
}

/// Iterates over the topics that a co-partition group names in one list.
pub(super) fn at_indexes<'a, T>(topics: &'a [T], indexes: &'a [i16]) -> impl Iterator<Item = &'a T> + Clone {
    indexes.iter().filter_map(|index| topics.get(usize::try_from(*index).ok()?))
}

pub(super) fn pairs_bytes(pairs: &[(String, String)]) -> usize {
    let each = pairs.iter().map(|(key, value)| key.len().saturating_add(value.len()).saturating_add(64));
    each.fold(0, usize::saturating_add).saturating_mul(2)
}

impl Topology {
    /// # Errors
    /// The message for STREAMS_INVALID_TOPOLOGY.
    pub fn checked(StatedTopology { epoch, mut subtopologies }: StatedTopology) -> Result<Self, String> {
        if subtopologies.iter().flat_map(Subtopology::topics).count() > MAX_NAMES {
            return Err(format!("The topology names more than {MAX_NAMES} topics."));
        }
        subtopologies.iter().try_for_each(Subtopology::check)?;
        subtopologies.sort_by(|one, other| one.id.cmp(&other.id));
        if let Some((twice, _)) = subtopologies.iter().zip(subtopologies.iter().skip(1)).find(|(a, b)| a.id == b.id) {
            return Err(format!("Two subtopologies have the id {}.", twice.id));
        }
        let mut readers = SortedMap::new();
        for (position, subtopology) in subtopologies.iter().enumerate() {
            if let Some(name) = subtopology.inputs().find(|name| readers.insert((*name).clone(), position).is_some()) {
                return Err(format!("The topic {name} is read twice."));
            }
        }
        let order = order::as_in_kafka(&subtopologies)?;
        let old_order = order::writers_first(&subtopologies);
        let bytes = subtopologies.iter().map(Subtopology::bytes).fold(0, usize::saturating_add);
        Ok(Self { epoch, subtopologies, readers, order, old_order, bytes })
    }

    /// Estimates its memory.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn inputs(&self) -> impl Iterator<Item = &TopicName> {
        self.readers.keys()
    }

    pub fn topics(&self) -> impl Iterator<Item = &TopicName> {
        self.subtopologies.iter().flat_map(Subtopology::topics)
    }

    pub(super) fn repartition_topics(&self) -> impl Iterator<Item = &InternalTopic> + Clone {
        self.subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_sources)
    }

    pub(super) fn reader_of(&self, topic: &TopicName) -> Option<usize> {
        self.readers.get(topic).copied()
    }

    pub(super) fn position_of(&self, id: &str) -> Option<usize> {
        self.subtopologies.binary_search_by(|subtopology| subtopology.id.as_str().cmp(id)).ok()
    }

    /// Whether both describe the same work, whatever their epochs. Clients list topics in any order, and the configs of internal topics apply
    /// only when they are created.
    pub(super) fn is_same_as(&self, other: &Self) -> bool {
        let facts = |subtopology: &Subtopology| {
            let internal = subtopology.repartition_sources.iter().chain(&subtopology.changelogs);
            let counts: SortedMap<TopicName, i32> =
                internal.map(|topic| (topic.name.clone(), topic.partitions)).collect();
            let sinks: SortedSet<TopicName> = subtopology.repartition_sinks.iter().cloned().collect();
            (subtopology.id.clone(), counts, sinks, subtopology.joined_topics())
        };
        self.readers == other.readers && self.subtopologies.iter().map(facts).eq(other.subtopologies.iter().map(facts))
    }
}
