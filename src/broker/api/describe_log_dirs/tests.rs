use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::PartitionId;

use super::{requested, topics};
use crate::api::convert::tests::catalog;

#[test]
fn each_existing_partition_is_selected_once() {
    let topic = |(name, indexes): &(&'static str, &[i32])| {
        DescribableLogDirTopic::default()
            .with_topic(StrBytes::from_static_str(name).into())
            .with_partitions(indexes.to_vec())
    };
    let check = |topics: Option<&[(&'static str, &[i32])]>, expected: &[i64]| {
        let topics: Option<Vec<_>> = topics.map(|topics| topics.iter().map(topic).collect());
        let found: Vec<i64> = requested(&catalog(), topics.as_deref()).into_iter().map(|part| part.0).collect();
        assert_eq!(found, expected, "M-243: {topics:?}");
    };
    check(None, &[1, 2, 7]);
    check(Some(&[]), &[]);
    check(Some(&[("b", &[0, 1, -1]), ("none", &[0]), ("a", &[1]), ("a", &[1, 0])]), &[1, 2, 7]);
}

#[test]
fn a_deleted_topic_is_left_out() {
    let actual = topics(&catalog(), vec![(PartitionId(7), u64::MAX), (PartitionId(99), 1), (PartitionId(2), 5)]);
    let actual: Vec<_> = actual.iter().map(|topic| (topic.name.as_str(), topic.partitions[0].partition_size)).collect();
    assert_eq!(actual, [("a", 5), ("b", i64::MAX)]);
}
