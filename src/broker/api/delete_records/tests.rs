use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::protocol::StrBytes;

use super::distinct;

/// As in Kafka, a repeated partition is truncated once, at the last offset in the request.
#[test]
fn repeated_partitions() {
    let topic = |name: &'static str, partitions: &[(i32, i64)]| {
        let partition = |(index, offset): &(i32, i64)| {
            DeleteRecordsPartition::default().with_partition_index(*index).with_offset(*offset)
        };
        DeleteRecordsTopic::default()
            .with_name(StrBytes::from_static_str(name).into())
            .with_partitions(partitions.iter().map(partition).collect())
    };
    let requested = [topic("b", &[(1, 5), (0, 9), (1, 4)]), topic("a", &[]), topic("b", &[(0, 3), (2, -1)])];
    let found: Vec<(&str, Vec<(i32, i64)>)> = distinct(&requested)
        .into_iter()
        .map(|(name, partitions)| (name.as_str(), partitions.into_iter().collect()))
        .collect();
    assert_eq!(found, [("a", vec![]), ("b", vec![(0, 3), (1, 4), (2, -1)])], "M-246");
}
