//! Compares the messages that are read and written in place with the codec, in every version.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, PartitionProduceResponse, TopicProduceResponse,
};
use kafka_protocol::messages::{self, TopicName};
use kafka_protocol::protocol::{Encodable, StrBytes};
use uuid::Uuid;

use oncelog_engine::{Outcome, Producer};

use crate::produce::{PartitionResponse, ProduceRequest};
use crate::transactions::{AddOffsets, AddPartitions, EndTxn};
use crate::{Api, Malformed};

const PRODUCER: Producer = Producer { id: 1 << 40, epoch: 300 };
/// The length of each topic's name and its number of partitions. From 127 on, a compact length takes two bytes.
const TOPICS: [(usize, i32); 5] = [(1, 2), (0, 0), (126, 127), (127, 126), (20_000, 1)];

fn encoded(message: &impl Encodable, version: i16) -> Bytes {
    let mut bytes = BytesMut::new();
    message.encode(&mut bytes, version).unwrap();
    bytes.freeze()
}

fn name(length: usize) -> TopicName {
    StrBytes::from("t".repeat(length)).into()
}

fn id() -> messages::TransactionalId {
    StrBytes::from("zähler").into()
}

#[test]
fn add_offsets_agrees_with_the_codec() {
    for version in 0..=Api::AddOffsetsToTxn.versions().highest {
        let request = messages::AddOffsetsToTxnRequest::default()
            .with_transactional_id(id())
            .with_producer_id(PRODUCER.id.into())
            .with_producer_epoch(PRODUCER.epoch)
            .with_group_id(StrBytes::from("readers").into());
        let wanted = AddOffsets { transactional_id: "zähler", producer: PRODUCER, group: "readers" };
        assert_eq!(AddOffsets::read(version, &encoded(&request, version)), Ok(wanted));
        let response = messages::AddOffsetsToTxnResponse::default().with_error_code(90);
        assert_eq!(AddOffsets::response(version, 90), encoded(&response, version));
    }
}

#[test]
fn end_txn_agrees_with_the_codec() {
    for version in 0..=Api::EndTxn.versions().highest {
        for outcome in [Outcome::Commit, Outcome::Abort] {
            let request = messages::EndTxnRequest::default()
                .with_transactional_id(id())
                .with_producer_id(PRODUCER.id.into())
                .with_producer_epoch(PRODUCER.epoch)
                .with_committed(outcome == Outcome::Commit);
            let mut body = encoded(&request, version).to_vec();
            assert_eq!(
                EndTxn::read(version, &body),
                Ok(EndTxn { transactional_id: "zähler", producer: PRODUCER, outcome })
            );
            body[3] = 0xff;
            assert_eq!(EndTxn::read(version, &body), Err(Malformed::NotUtf8));
        }
        let response = messages::EndTxnResponse::default();
        assert_eq!(EndTxn::response(version, Err(90)), encoded(&response.clone().with_error_code(90), version));
        let response = response.with_producer_id(PRODUCER.id.into()).with_producer_epoch(PRODUCER.epoch);
        assert_eq!(EndTxn::response(version, Ok(PRODUCER)), encoded(&response, version));
    }
}

#[test]
fn add_partitions_agrees_with_the_codec() {
    for version in 0..=3 {
        let topics = TOPICS.map(|(length, count)| {
            let topic = AddPartitionsToTxnTopic::default().with_unknown_tagged_field(9, "new".into());
            topic.with_name(name(length)).with_partitions((0..count).collect())
        });
        let request = messages::AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(id())
            .with_v3_and_below_producer_id(PRODUCER.id.into())
            .with_v3_and_below_producer_epoch(PRODUCER.epoch)
            .with_v3_and_below_topics(topics.into());
        let body = encoded(&request, version);
        let read = AddPartitions::read(version, &body).unwrap();
        assert_eq!((read.transactional_id, read.producer), ("zähler", PRODUCER));
        let named = TOPICS.into_iter().flat_map(|(length, count)| (0..count).map(move |index| (length, index)));
        assert!(read.partitions().map(|(name, index)| (name.len(), index)).eq(named));

        let (mut ours, mut theirs) = (-1_i16.., -1_i16..);
        let results = TOPICS.map(|(length, count)| {
            let results = (0..count).zip(&mut theirs).map(|(index, code)| {
                AddPartitionsToTxnPartitionResult::default().with_partition_index(index).with_partition_error_code(code)
            });
            AddPartitionsToTxnTopicResult::default()
                .with_name(name(length))
                .with_results_by_partition(results.collect())
        });
        let response =
            messages::AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(results.into());
        assert_eq!(read.response(version, || ours.next().unwrap()), encoded(&response, version));
    }
}

/// Odd partitions are refused.
fn results(index: i32) -> (PartitionResponse, PartitionProduceResponse) {
    let message = (index % 2 == 1).then(|| "why".repeat(index as usize));
    let bad_records: Vec<_> = message.iter().flat_map(|why| [(4, None), (5, Some(why.clone()))]).collect();
    let bad = bad_records.iter().cloned().map(|(index, why)| {
        BatchIndexAndErrorMessage::default().with_batch_index(index).with_batch_index_error_message(why.map(Into::into))
    });
    let theirs = PartitionProduceResponse::default()
        .with_index(index)
        .with_error_code(87)
        .with_base_offset(index.into())
        .with_log_append_time_ms(2)
        .with_log_start_offset(3)
        .with_record_errors(bad.collect())
        .with_error_message(message.clone().map(Into::into));
    (
        PartitionResponse {
            code: 87,
            base_offset: index.into(),
            append_time_ms: 2,
            log_start: 3,
            bad_records,
            message,
        },
        theirs,
    )
}

#[test]
fn produce_agrees_with_the_codec() {
    let records = |index: i32| usize::try_from(index - 1).ok().map(|count| Bytes::from("ab".repeat(count)));
    for (version, id) in
        (3..=Api::Produce.versions().highest).flat_map(|version| [(version, None), (version, Some(id()))])
    {
        let topics = TOPICS.map(|(length, count)| {
            let partition = |index| PartitionProduceData::default().with_index(index).with_records(records(index));
            let mut partitions: Vec<_> = (0..count).map(partition).collect();
            partitions.iter_mut().take(1).for_each(|first| first.unknown_tagged_fields = [(1, "new".into())].into());
            let topic = TopicProduceData::default().with_name(name(length)).with_unknown_tagged_field(9, "new".into());
            topic.with_topic_id(Uuid::from_u128(length as u128)).with_partition_data(partitions)
        });
        let request = messages::ProduceRequest::default().with_transactional_id(id.clone()).with_acks(-1);
        let body = encoded(&request.with_topic_data(topics.into()), version);
        let read = ProduceRequest::read(version, &body).unwrap();
        assert_eq!((read.transactional_id, read.acks), (id.map(|_| "zähler"), -1));
        assert!(read.partitions().all(|partition| read.records(partition) == records(partition.index)));

        let topics = TOPICS.map(|(length, count)| {
            let topic = TopicProduceResponse::default().with_name(name(length));
            let partitions = (0..count).map(|index| results(index).1).collect();
            topic.with_topic_id(Uuid::from_u128(length as u128)).with_partition_responses(partitions)
        });
        let response = messages::ProduceResponse::default().with_responses(topics.into()).with_throttle_time_ms(6);
        let ours = read.response(version, read.partitions().map(|partition| results(partition.index).0), 6);
        assert_eq!(ours, encoded(&response, version), "{version}");
    }
}
