use oncelog_engine::catalog::{Catalog, Topic, TopicSettings};
use oncelog_engine::{PartitionId, TopicId, TopicName};

use super::by_topic;

/// A catalog in which topic "a" has the partition ids 1 and 2, and topic "b" has 7.
pub(in crate::api) fn catalog() -> Catalog {
    let topic = |name: &str, number: u8, parts: &[i64]| Topic {
        id: TopicId([number; 16]),
        name: TopicName::from(name),
        parts: parts.iter().copied().map(PartitionId).collect(),
        settings: TopicSettings::default(),
        raised_epoch: None,
        declared: None,
        replicas: None,
    };
    Catalog::of([topic("a", 1, &[1, 2]), topic("b", 2, &[7])])
}

#[test]
fn by_topic_groups_partitions_and_omits_deleted_ones() {
    let parts = [(PartitionId(7), 'x'), (PartitionId(2), 'y'), (PartitionId(99), 'z'), (PartitionId(1), 'w')];
    let topics = by_topic(&catalog(), parts);
    let actual: Vec<(&str, Vec<(i32, char)>)> = topics
        .iter()
        .map(|(name, parts)| (name.as_str(), parts.iter().map(|(index, value)| (*index, *value)).collect()))
        .collect();
    assert_eq!(actual, [("a", vec![(0, 'w'), (1, 'y')]), ("b", vec![(0, 'x')])]);
}
