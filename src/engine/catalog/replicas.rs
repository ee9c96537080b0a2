//! The replicas that clients are shown. A cluster's copies are those of its database and its bucket, so these lists
//! decide nothing. Tools compare them with what they have asked for, and Java consumers read only from a listed replica.

use crate::catalog::{CatalogError, CreateTopic};
use crate::{Refusal, SortedMap, SortedSet, TopicId};

/// Of a longer list in a request only the length is kept, so that it fits into the memory that a partition counts for.
const MAX_LISTED: usize = 64;

/// What clients have asked for as the replicas of a topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicReplicas {
    /// `None` stands for all brokers.
    pub factor: Option<usize>,
    /// The node ids of the partitions that have a list of their own.
    pub assigned: SortedMap<i32, Vec<i32>>,
}

/// New lists for partitions of one topic, which [`ReplicaBrokers::check_reassignment`] has accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reassignment {
    pub topic: TopicId,
    pub lists: Vec<(i32, Vec<i32>)>,
    /// The brokers at the time of the request, from which the lists that clients saw until then follow.
    pub brokers: Box<ReplicaBrokers>,
}

/// The brokers from which replicas are chosen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaBrokers {
    pub leader: i32,
    /// The leader, the other members, and the brokers that have stopped and are not unregistered yet.
    pub registered: SortedSet<i32>,
    /// Whether consumers are sent to followers, so that every broker must be a replica of every partition.
    pub are_all_replicas: bool,
}

impl TopicReplicas {
    pub fn requested(spec: &CreateTopic) -> Self {
        let listed = spec.assignments.first().map(|(_, nodes)| nodes.len());
        let factor = listed.or_else(|| usize::try_from(spec.replication_factor).ok());
        Self { factor, assigned: SortedMap::new() }.with(spec.assignments.iter().cloned())
    }

    /// Replaces the lists of these partitions.
    #[must_use]
    pub fn with(mut self, lists: impl IntoIterator<Item = (i32, Vec<i32>)>) -> Self {
        for (index, nodes) in lists {
            if nodes.len() <= MAX_LISTED {
                self.assigned.insert(index, nodes);
            } else {
                self.assigned.remove(&index);
            }
        }
        self
    }
}

impl ReplicaBrokers {
    /// Returns the replicas of a partition. The leader is always among them, and no broker that is not registered.
    pub fn replicas_of(&self, requested: Option<&TopicReplicas>, index: i32) -> Vec<i32> {
        let assigned = requested.and_then(|it| it.assigned.get(&index));
        let wanted = assigned.map(Vec::len).or(requested.and_then(|it| it.factor));
        let count = wanted.filter(|_| !self.are_all_replicas).unwrap_or(usize::MAX).min(self.registered.len());
        let mut replicas: Vec<i32> =
            assigned.into_iter().flatten().copied().filter(|node| self.registered.contains(node)).collect();
        if !replicas.contains(&self.leader) {
            replicas.insert(0, self.leader);
        }
        // The partitions of a topic begin at different brokers, so that each broker is a replica of some.
        let first = usize::try_from(index).unwrap_or(0).checked_rem(self.registered.len()).unwrap_or(0);
        for node in self.registered.iter().skip(first).chain(&self.registered) {
            if replicas.len() < count && !replicas.contains(node) {
                replicas.push(*node);
            }
        }
        replicas.truncate(count);
        replicas
    }

    /// Accepts only a list that [`replicas_of`](Self::replicas_of) would then return as it is (M-241).
    pub fn check_reassignment(&self, wanted: &[i32]) -> Result<(), CatalogError> {
        let distinct: SortedSet<i32> = wanted.iter().copied().collect();
        let unknown = wanted.iter().find(|node| !self.registered.contains(node));
        let message = if self.registered.len() == 1 && wanted != [self.leader] {
            "The only replica must be on this broker.".to_owned()
        } else if let Some(unknown) = unknown {
            format!("The broker {unknown} is not registered.")
        } else if distinct.len() < wanted.len() || wanted.len() > MAX_LISTED {
            format!("A partition may have up to {MAX_LISTED} replicas, each on another broker.")
        } else if !distinct.contains(&self.leader) {
            format!("Broker {} leads every partition, so it must be a replica.", self.leader)
        } else if self.are_all_replicas && distinct.len() < self.registered.len() {
            "Every broker must be a replica, because consumers read from brokers by rack or by partition.".to_owned()
        } else {
            return Ok(());
        };
        Err(CatalogError::new(Refusal::InvalidReplicaAssignment, message))
    }
}

#[cfg(test)]
mod tests {
    use super::{ReplicaBrokers, TopicReplicas};

    fn brokers(leader: i32, registered: &[i32], are_all_replicas: bool) -> ReplicaBrokers {
        ReplicaBrokers { leader, registered: registered.iter().copied().collect(), are_all_replicas }
    }

    #[test]
    fn a_partition_shows_what_was_asked_for_as_far_as_there_are_brokers() {
        let factor = |count| Some(TopicReplicas { factor: Some(count), ..TopicReplicas::default() });
        let assigned = |nodes: &[i32]| Some(TopicReplicas::default().with([(0, nodes.to_vec())]));
        for (brokers, requested, index, expected) in [
            (brokers(2, &[1, 2, 3], false), None, 0, &[2, 1, 3][..]),
            (brokers(2, &[1, 2, 3], false), Some(TopicReplicas::default()), 2, &[2, 3, 1]),
            (brokers(2, &[1, 2, 3], false), factor(1), 0, &[2]),
            (brokers(2, &[1, 2, 3], false), factor(2), 0, &[2, 1]),
            (brokers(2, &[1, 2, 3], false), factor(2), 1, &[2, 3]),
            (brokers(2, &[1, 2], false), factor(3), 0, &[2, 1]),
            (brokers(2, &[1, 2, 3], true), factor(1), 0, &[2, 1, 3]),
            (brokers(2, &[1, 2, 3], false), assigned(&[3, 2]), 0, &[3, 2]),
            (brokers(2, &[1, 2, 3], false), assigned(&[3, 2]), 3, &[2, 1, 3]),
            (brokers(1, &[1, 2, 3], false), assigned(&[3, 2]), 0, &[1, 3]),
            (brokers(2, &[1, 2], false), assigned(&[3, 2]), 0, &[2, 1]),
            (brokers(2, &[1, 2, 3], true), assigned(&[3, 2]), 0, &[3, 2, 1]),
        ] {
            assert_eq!(brokers.replicas_of(requested.as_ref(), index), expected, "{brokers:?} {requested:?} {index}");
        }
    }

    /// M-241
    #[test]
    fn a_reassignment_is_accepted_only_if_it_would_be_shown() {
        let lists = [&[][..], &[2], &[1], &[3, 2], &[2, 2], &[2, 4], &[3, 1, 2], &[1, 3]];
        for (are_all_replicas, accepted) in [(false, 3), (true, 1)] {
            let brokers = brokers(2, &[1, 2, 3], are_all_replicas);
            for wanted in lists.iter().filter(|wanted| brokers.check_reassignment(wanted).is_ok()) {
                assert_eq!(
                    brokers.replicas_of(Some(&TopicReplicas::default().with([(5, wanted.to_vec())])), 5),
                    *wanted
                );
            }
            assert_eq!(lists.iter().filter(|wanted| brokers.check_reassignment(wanted).is_ok()).count(), accepted);
        }
    }
}
