//! One fetch session (KIP-227): the client's partitions, its position in each, and the offsets last reported to it.
//!
//! A response omits a partition only if it has no records and all of its offsets are unchanged. A partition that has an
//! error or was recreated is always included (F-712, F-713).

use super::{FetchPosition, ReadBounds};
use crate::counts::without;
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
pub struct LastFetchedOffsets {
    /// The partition that the name referred to. It changes when the topic is recreated.
    pub part: PartitionId,
    pub bounds: ReadBounds,
}

/// The result of reading one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FetchOutcome {
    Refused,
    Diverged(LastFetchedOffsets),
    Empty(LastFetchedOffsets),
    Records(LastFetchedOffsets),
}

/// A partition's *order* is its place in the order of reading. No order is used twice.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FetchSessionParts<W = ()> {
    /// What the caller keeps between two requests in order to learn which partitions have changed.
    pub watch: W,
    by_order: SortedMap<u64, CachedPartition>,
    by_key: SortedMap<(TopicKey, i32), u64>,
    next_order: u64,
    bytes: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct CachedPartition {
    fetch: PartitionFetch,
    /// `None` if the next response must include the partition.
    reported: Option<LastFetchedOffsets>,
}

/// The approximate memory of one partition, with its part of the watch and without its topic's name.
const PARTITION_OVERHEAD_BYTES: usize = 320;

impl<W: Default> FetchSessionParts<W> {
    /// If a partition is listed twice, the later entry wins.
    pub fn of(fetches: Vec<PartitionFetch>) -> Self {
        let mut session = Self::default();
        session.apply(fetches, []);
        session
    }

    /// Applies an incremental request (F-709). Known partitions are updated in place, new ones are appended, and then
    /// the `forgotten` ones are removed. Returns the orders of all these partitions.
    pub fn apply(
        &mut self,
        fetches: Vec<PartitionFetch>,
        forgotten: impl IntoIterator<Item = (TopicKey, i32)>,
    ) -> Vec<u64> {
        let mut orders = Vec::with_capacity(fetches.len());
        for fetch in fetches {
            let name = (fetch.topic.clone(), fetch.index);
            if let Some(order) = self.by_key.get(&name)
                && let Some(cached) = self.by_order.get_mut(order)
            {
                cached.fetch = fetch;
                orders.push(*order);
            } else {
                self.bytes = self.bytes.saturating_add(bytes_of(&name.0));
                orders.push(self.put(name, CachedPartition { fetch, reported: None }));
            }
        }
        for name in forgotten {
            if let Some(order) = self.by_key.remove(&name) {
                self.by_order.remove(&order);
                self.bytes = without(self.bytes, bytes_of(&name.0));
                orders.push(order);
            }
        }
        orders
    }

    /// Checks that a request refers to topics in the same way as the earlier ones of the session (F-708).
    pub fn check_keys(&self, by_id: bool) -> Result<(), Refusal> {
        match self.partitions().next() {
            Some(first) if matches!(first.topic, TopicKey::Id(_)) != by_id => Err(Refusal::FetchSessionTopicIdError),
            Some(_) | None => Ok(()),
        }
    }

    fn put(&mut self, name: (TopicKey, i32), cached: CachedPartition) -> u64 {
        let order = self.next_order;
        self.next_order = order.saturating_add(1);
        self.by_key.insert(name, order);
        self.by_order.insert(order, cached);
        order
    }

    /// Returns the partitions in read order.
    pub fn partitions(&self) -> impl ExactSizeIterator<Item = &PartitionFetch> {
        self.by_order.values().map(|cached| &cached.fetch)
    }

    pub fn orders(&self) -> Vec<u64> {
        self.by_order.keys().copied().collect()
    }

    pub fn get(&self, order: u64) -> Option<&PartitionFetch> {
        self.by_order.get(&order).map(|cached| &cached.fetch)
    }

    /// Whether an incremental response must include the partition.
    pub fn must_report(&self, order: u64, outcome: FetchOutcome) -> bool {
        match outcome {
            FetchOutcome::Refused | FetchOutcome::Diverged(_) | FetchOutcome::Records(_) => true,
            FetchOutcome::Empty(now) => self.by_order.get(&order).is_some_and(|cached| cached.reported != Some(now)),
        }
    }

    /// Records what the response reported, and returns the partition's order from now on. An error is reported again for as
    /// long as it lasts. A partition that returned records moves to the end (F-712).
    pub fn record(&mut self, order: u64, outcome: FetchOutcome) -> u64 {
        if let Some(cached) = self.by_order.get_mut(&order) {
            cached.reported = match outcome {
                FetchOutcome::Refused => None,
                FetchOutcome::Diverged(reported) | FetchOutcome::Empty(reported) | FetchOutcome::Records(reported) => {
                    Some(reported)
                }
            };
        }
        if matches!(outcome, FetchOutcome::Records(_))
            && let Some(cached) = self.by_order.remove(&order)
        {
            return self.put((cached.fetch.topic.clone(), cached.fetch.index), cached);
        }
        order
    }

    /// Records a response that has all partitions, in read order.
    pub fn record_response(&mut self, outcomes: &[FetchOutcome]) {
        for (order, outcome) in self.orders().into_iter().zip(outcomes) {
            self.record(order, *outcome);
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
