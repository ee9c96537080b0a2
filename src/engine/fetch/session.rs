//! One fetch session (KIP-227): the client's partitions, its position in each, and the offsets last reported to it.
//!
//! A response omits a partition only if it has no records and all of its offsets are unchanged. A partition that has an
//! error or was recreated is always included (F-712, F-713).

use super::{FetchPosition, ReadBounds};
use crate::{PartitionId, Refusal, SortedMap, TopicKey};

/// One partition of a Fetch request. If its topic is given by name, it outlives the recreation of that topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionFetch {
    pub topic: TopicKey,
    pub index: i32,
    pub position: FetchPosition,
    pub max_bytes: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReportedOffsets {
    /// The partition that the name referred to. It changes when the topic is recreated.
    pub part: PartitionId,
    pub bounds: ReadBounds,
}

/// The result of reading one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FetchOutcome {
    Refused,
    Diverged(ReportedOffsets),
    Empty(ReportedOffsets),
    Records(ReportedOffsets),
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SessionPartitions {
    /// The partitions, keyed by the order in which they are read.
    by_order: SortedMap<u64, CachedPartition>,
    by_key: SortedMap<(TopicKey, i32), u64>,
    next_order: u64,
    bytes: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct CachedPartition {
    fetch: PartitionFetch,
    /// `None` if the next response must include the partition.
    reported: Option<ReportedOffsets>,
}

/// The approximate memory of one partition, without its topic's name.
const PARTITION_OVERHEAD_BYTES: usize = 256;

impl SessionPartitions {
    /// If a partition is listed twice, the later entry wins.
    pub fn of(fetches: Vec<PartitionFetch>) -> Self {
        let mut session = Self::default();
        session.apply(fetches, []);
        session
    }

    /// Applies an incremental request (F-709). Known partitions are updated in place, new ones are appended, and then
    /// the `forgotten` ones are removed.
    pub fn apply(&mut self, fetches: Vec<PartitionFetch>, forgotten: impl IntoIterator<Item = (TopicKey, i32)>) {
        for fetch in fetches {
            let name = (fetch.topic.clone(), fetch.index);
            let cached = self.by_key.get(&name).and_then(|order| self.by_order.get_mut(order));
            match cached {
                Some(cached) => cached.fetch = fetch,
                None => {
                    self.bytes = self.bytes.saturating_add(bytes_of(&name.0));
                    self.put(name, CachedPartition { fetch, reported: None });
                }
            }
        }
        for name in forgotten {
            if let Some(order) = self.by_key.remove(&name) {
                self.by_order.remove(&order);
                self.bytes = self.bytes.saturating_sub(bytes_of(&name.0));
            }
        }
    }

    /// Checks that a request refers to topics in the same way as the earlier ones of the session (F-708).
    pub fn check_keys(&self, by_id: bool) -> Result<(), Refusal> {
        match self.partitions().next() {
            Some(first) if matches!(first.topic, TopicKey::Id(_)) != by_id => Err(Refusal::FetchSessionTopicIdError),
            Some(_) | None => Ok(()),
        }
    }

    fn put(&mut self, name: (TopicKey, i32), cached: CachedPartition) {
        let order = self.next_order;
        self.next_order = order.saturating_add(1);
        self.by_key.insert(name, order);
        self.by_order.insert(order, cached);
    }

    /// Returns the partitions in read order.
    pub fn partitions(&self) -> impl ExactSizeIterator<Item = &PartitionFetch> {
        self.by_order.values().map(|cached| &cached.fetch)
    }

    /// Returns for each partition whether an incremental response must include it. `outcomes` is in read order.
    pub fn changed(&self, outcomes: &[FetchOutcome]) -> Vec<bool> {
        let has_changed = |(cached, outcome): (&CachedPartition, &FetchOutcome)| match outcome {
            FetchOutcome::Refused | FetchOutcome::Diverged(_) | FetchOutcome::Records(_) => true,
            FetchOutcome::Empty(reported) => cached.reported != Some(*reported),
        };
        self.by_order.values().zip(outcomes).map(has_changed).collect()
    }

    /// Records what the response reported. An error is reported again for as long as it lasts. Partitions that returned
    /// records move to the end of the read order (F-712).
    pub fn record_response(&mut self, outcomes: &[FetchOutcome]) {
        let mut served = Vec::new();
        for ((order, cached), outcome) in self.by_order.iter_mut().zip(outcomes) {
            cached.reported = match outcome {
                FetchOutcome::Refused => None,
                FetchOutcome::Diverged(reported) | FetchOutcome::Empty(reported) | FetchOutcome::Records(reported) => {
                    Some(*reported)
                }
            };
            if matches!(outcome, FetchOutcome::Records(_)) {
                served.push(*order);
            }
        }
        for order in served {
            if let Some(cached) = self.by_order.remove(&order) {
                self.put((cached.fetch.topic.clone(), cached.fetch.index), cached);
            }
        }
    }

    pub fn len(&self) -> usize {
        self.by_order.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_order.is_empty()
    }

    /// Returns the approximate memory use.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

fn bytes_of(topic: &TopicKey) -> usize {
    match topic {
        TopicKey::Name(name) => name.as_str().len().saturating_add(PARTITION_OVERHEAD_BYTES),
        TopicKey::Id(_) => PARTITION_OVERHEAD_BYTES,
    }
}

#[cfg(test)]
mod tests;
