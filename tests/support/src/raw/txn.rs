//! The requests of a transactional producer, in the versions that are offered by default.

use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, EndTxnResponse, InitProducerIdRequest,
    ProducerId, TxnOffsetCommitRequest, WriteTxnMarkersRequest,
};
use oncelog_wire::error_codes::{CONCURRENT_TRANSACTIONS, COORDINATOR_LOAD_IN_PROGRESS};

use super::batch::Pid;
use super::{Client, text};
use crate::child::eventually;

/// The group membership sent with an offset commit. The default claims no membership.
#[derive(Debug, Clone)]
pub struct Member {
    pub generation: i32,
    pub id: String,
    pub instance: Option<String>,
}

impl Default for Member {
    fn default() -> Self {
        Self { generation: -1, id: String::new(), instance: None }
    }
}

/// How long transactions may stay open when a test does not care, in milliseconds.
const TIMEOUT_MS: i32 = 60_000;

/// Builds an InitProducerId v4 request. `now` is the current producer id and epoch.
pub fn init_producer_request(id: Option<&str>, timeout_ms: i32, now: Pid) -> InitProducerIdRequest {
    InitProducerIdRequest::default()
        .with_transactional_id(id.map(|id| text(id).into()))
        .with_transaction_timeout_ms(timeout_ms)
        .with_producer_id(ProducerId(now.id))
        .with_producer_epoch(now.epoch)
}

/// Builds an AddPartitionsToTxn v3 request.
pub fn add_partitions_request(id: &str, producer: Pid, parts: &[(&str, i32)]) -> AddPartitionsToTxnRequest {
    let topic = |(name, part): &(&str, i32)| {
        AddPartitionsToTxnTopic::default().with_name(text(name).into()).with_partitions(vec![*part])
    };
    AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(text(id).into())
        .with_v3_and_below_producer_id(ProducerId(producer.id))
        .with_v3_and_below_producer_epoch(producer.epoch)
        .with_v3_and_below_topics(parts.iter().map(topic).collect())
}

/// Builds an AddOffsetsToTxn v3 request.
pub fn add_offsets_request(id: &str, producer: Pid, group: &str) -> AddOffsetsToTxnRequest {
    AddOffsetsToTxnRequest::default()
        .with_transactional_id(text(id).into())
        .with_producer_id(ProducerId(producer.id))
        .with_producer_epoch(producer.epoch)
        .with_group_id(text(group).into())
}

/// Builds a TxnOffsetCommit v3 request with one offset.
pub fn txn_offset_commit_request(
    id: &str,
    producer: Pid,
    group: &str,
    member: &Member,
    (topic, part, offset): (&str, i32, i64),
) -> TxnOffsetCommitRequest {
    let offset = TxnOffsetCommitRequestPartition::default().with_partition_index(part).with_committed_offset(offset);
    let topic = TxnOffsetCommitRequestTopic::default().with_name(text(topic).into()).with_partitions(vec![offset]);
    TxnOffsetCommitRequest::default()
        .with_transactional_id(text(id).into())
        .with_group_id(text(group).into())
        .with_producer_id(ProducerId(producer.id))
        .with_producer_epoch(producer.epoch)
        .with_generation_id_or_member_epoch(member.generation)
        .with_member_id(text(&member.id))
        .with_group_instance_id(member.instance.as_deref().map(text))
        .with_topics(vec![topic])
}

/// Builds an EndTxn v3 request.
pub fn end_txn_request(id: &str, producer: Pid, commit: bool) -> EndTxnRequest {
    EndTxnRequest::default()
        .with_transactional_id(text(id).into())
        .with_producer_id(ProducerId(producer.id))
        .with_producer_epoch(producer.epoch)
        .with_committed(commit)
}

impl Client {
    /// Sends InitProducerId. Returns the error code and the new producer id and epoch.
    pub fn init_producer(&mut self, id: Option<&str>, timeout_ms: i32) -> (i16, Pid) {
        self.init_producer_as(id, timeout_ms, Pid { id: -1, epoch: -1 })
    }

    /// Sends InitProducerId with the current producer id and epoch (KIP-360).
    pub fn init_producer_as(&mut self, id: Option<&str>, timeout_ms: i32, now: Pid) -> (i16, Pid) {
        let answer = self.call(4, &init_producer_request(id, timeout_ms, now));
        (answer.error_code, Pid { id: answer.producer_id.0, epoch: answer.producer_epoch })
    }

    /// Sends InitProducerId and, like a real client, retries while the previous transaction is ending.
    pub fn owner(&mut self, id: &str) -> Pid {
        self.owner_with_timeout(id, TIMEOUT_MS)
    }

    /// Like `owner`, with the longest timeout that a broker allows by default. It is for transactions that stay open during slow work.
    pub fn patient_owner(&mut self, id: &str) -> Pid {
        self.owner_with_timeout(id, 900_000)
    }

    fn owner_with_timeout(&mut self, id: &str, timeout_ms: i32) -> Pid {
        eventually("the end of the previous transaction", || match self.init_producer(Some(id), timeout_ms) {
            (0, producer) => Some(producer),
            (CONCURRENT_TRANSACTIONS | COORDINATOR_LOAD_IN_PROGRESS, _) => None,
            (code, _) => panic!("InitProducerId of {id}: error {code}"),
        })
    }

    /// Sends AddPartitionsToTxn and returns the error codes in the order of `parts`.
    pub fn add_partitions(&mut self, id: &str, producer: Pid, parts: &[(&str, i32)]) -> Vec<i16> {
        let answer = self.call(3, &add_partitions_request(id, producer, parts));
        let results = answer.results_by_topic_v3_and_below;
        let code = |(name, part): &(&str, i32)| {
            let topics = results.iter().filter(|topic| topic.name.as_str() == *name);
            let mut parts = topics.flat_map(|topic| &topic.results_by_partition);
            parts.find(|result| result.partition_index == *part).unwrap().partition_error_code
        };
        parts.iter().map(code).collect()
    }

    pub fn add_offsets(&mut self, id: &str, producer: Pid, group: &str) -> i16 {
        self.call(3, &add_offsets_request(id, producer, group)).error_code
    }

    pub fn txn_offset_commit(
        &mut self,
        id: &str,
        producer: Pid,
        group: &str,
        member: &Member,
        (topic, part, offset): (&str, i32, i64),
    ) -> i16 {
        let request = txn_offset_commit_request(id, producer, group, member, (topic, part, offset));
        self.call(3, &request).topics[0].partitions[0].error_code
    }

    pub fn end_txn(&mut self, id: &str, producer: Pid, commit: bool) -> i16 {
        self.call(3, &end_txn_request(id, producer, commit)).error_code
    }

    /// Sends WriteTxnMarkers with coordinator epoch 0 and returns the error codes in the order of `parts`.
    pub fn write_markers(&mut self, producer: Pid, commit: bool, parts: &[(&str, i32)]) -> Vec<i16> {
        self.write_markers_of(producer, commit, 0, parts)
    }

    /// Like `write_markers`, with an explicit coordinator epoch.
    pub fn write_markers_of(
        &mut self,
        producer: Pid,
        commit: bool,
        coordinator_epoch: i32,
        parts: &[(&str, i32)],
    ) -> Vec<i16> {
        let topic = |(name, part): &(&str, i32)| {
            WritableTxnMarkerTopic::default().with_name(text(name).into()).with_partition_indexes(vec![*part])
        };
        let marker = WritableTxnMarker::default()
            .with_producer_id(ProducerId(producer.id))
            .with_producer_epoch(producer.epoch)
            .with_transaction_result(commit)
            .with_coordinator_epoch(coordinator_epoch)
            .with_topics(parts.iter().map(topic).collect());
        let answer = self.call(1, &WriteTxnMarkersRequest::default().with_markers(vec![marker]));
        assert_eq!(answer.markers[0].producer_id.0, producer.id, "T-409");
        let named = parts.iter().zip(&answer.markers[0].topics).map(|((name, part), topic)| {
            assert_eq!((topic.name.as_str(), topic.partitions[0].partition_index), (*name, *part), "T-409");
            topic.partitions[0].error_code
        });
        named.collect()
    }

    /// Sends EndTxn and, like a real client, retries while markers are being written, or if the request may be late.
    #[track_caller]
    pub fn end_txn_retrying(&mut self, id: &str, producer: Pid, commit: bool) -> i16 {
        self.end_retrying_in(3, id, producer, commit).error_code
    }

    /// Like `end_txn_retrying`, in this version and with the whole response.
    #[track_caller]
    pub fn end_retrying_in(&mut self, version: i16, id: &str, producer: Pid, commit: bool) -> EndTxnResponse {
        let request = end_txn_request(id, producer, commit);
        eventually("the end of the transaction", || {
            let response = self.call(version, &request);
            let is_retried = matches!(response.error_code, CONCURRENT_TRANSACTIONS | COORDINATOR_LOAD_IN_PROGRESS);
            (!is_retried).then_some(response)
        })
    }

    /// Like `end_txn_retrying`, but panics at an error.
    #[track_caller]
    pub fn end_txn_surely(&mut self, id: &str, producer: Pid, commit: bool) {
        assert_eq!(self.end_txn_retrying(id, producer, commit), 0, "EndTxn of {id}");
    }
}
