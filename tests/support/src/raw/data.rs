//! Produce, Fetch and ListOffsets.

use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::AbortedTransaction;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    BrokerId, FetchRequest, FetchResponse, ListOffsetsRequest, OffsetForLeaderEpochRequest, ProduceRequest,
    ProduceResponse,
};

use super::batch::{self, Batch, Stored};
use super::{Client, text};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Isolation {
    ReadUncommitted = 0,
    ReadCommitted = 1,
}

/// The Produce result of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Appended {
    pub code: i16,
    pub base_offset: i64,
    pub log_append_time: i64,
    pub log_start: i64,
}

/// The Fetch result of one partition.
#[derive(Debug, Clone)]
pub struct Fetched {
    pub code: i16,
    pub high_watermark: i64,
    pub last_stable: i64,
    pub log_start: i64,
    /// Producer ids and first offsets of aborted transactions.
    pub aborted: Option<Vec<(i64, i64)>>,
    pub records: Bytes,
}

/// The beginning of a partition, for [`Client::list_offsets`].
pub const EARLIEST: i64 = -2;
/// The end of a partition.
pub const LATEST: i64 = -1;

/// Builds a Produce v9 request with one batch.
pub fn produce_request(topic: &str, part: i32, txn: Option<&str>, records: Vec<u8>) -> ProduceRequest {
    let data = PartitionProduceData::default().with_index(part).with_records(Some(Bytes::from(records)));
    let topic = TopicProduceData::default().with_name(text(topic).into()).with_partition_data(vec![data]);
    ProduceRequest::default()
        .with_transactional_id(txn.map(|id| text(id).into()))
        .with_acks(-1)
        .with_timeout_ms(30_000)
        .with_topic_data(vec![topic])
}

/// With `min_bytes` of 0, a Fetch waits this long only for a partition to open, which can be slow on a busy machine.
pub const OPEN_WAIT_MS: i32 = 3_000;

/// Builds a sessionless Fetch v12 request for one partition that does not wait for data.
pub fn fetch_request(topic: &str, part: i32, offset: i64, isolation: Isolation) -> FetchRequest {
    let part =
        FetchPartition::default().with_partition(part).with_fetch_offset(offset).with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(text(topic).into()).with_partitions(vec![part]);
    FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(OPEN_WAIT_MS)
        .with_min_bytes(0)
        .with_max_bytes(8 << 20)
        .with_isolation_level(isolation as i8)
        .with_session_id(0)
        .with_session_epoch(-1)
        .with_topics(vec![topic])
}

/// Builds a ListOffsets v8 request for one partition.
pub fn list_offsets_request(topic: &str, part: i32, timestamp: i64, isolation: Isolation) -> ListOffsetsRequest {
    let part = ListOffsetsPartition::default().with_partition_index(part).with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default().with_name(text(topic).into()).with_partitions(vec![part]);
    ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_isolation_level(isolation as i8)
        .with_topics(vec![topic])
}

impl Appended {
    /// Reads a single-partition response.
    pub fn of(answer: &ProduceResponse) -> Self {
        let result = &answer.responses[0].partition_responses[0];
        Self {
            code: result.error_code,
            base_offset: result.base_offset,
            log_append_time: result.log_append_time_ms,
            log_start: result.log_start_offset,
        }
    }
}

impl Client {
    /// Produces a batch with acks=all.
    pub fn produce(&mut self, topic: &str, part: i32, txn: Option<&str>, batch: &Batch) -> Appended {
        self.produce_bytes(topic, part, txn, batch.bytes())
    }

    /// Produces arbitrary bytes with acks=all.
    pub fn produce_bytes(&mut self, topic: &str, part: i32, txn: Option<&str>, records: Vec<u8>) -> Appended {
        Appended::of(&self.call(9, &produce_request(topic, part, txn, records)))
    }

    pub fn fetch(&mut self, topic: &str, part: i32, offset: i64, isolation: Isolation) -> Fetched {
        Fetched::of(&self.call(12, &fetch_request(topic, part, offset, isolation)))
    }

    /// Returns the offset and value of every record from this offset on that is visible at this isolation level.
    pub fn read_from(
        &mut self,
        (topic, part): (&str, i32),
        mut offset: i64,
        isolation: Isolation,
    ) -> Vec<(i64, String)> {
        let mut records = Vec::new();
        loop {
            let fetched = self.fetch(topic, part, offset, isolation);
            assert_eq!(fetched.code, 0, "Fetch of {topic}-{part} at {offset}");
            let Some(last) = fetched.batches().last().map(|batch| batch.last_offset) else {
                assert!(offset >= fetched.last_stable, "F-738: an empty answer for {topic}-{part} at {offset}");
                return records;
            };
            records.extend(fetched.shown(isolation).into_iter().filter(|(at, _)| *at >= offset));
            offset = last + 1;
        }
    }

    /// Returns the values of all visible records in the partition.
    pub fn read_all(&mut self, topic: &str, part: i32, isolation: Isolation) -> Vec<String> {
        let (code, start, _) = self.list_offsets(topic, part, EARLIEST, Isolation::ReadUncommitted);
        assert_eq!(code, 0, "ListOffsets of {topic}-{part}");
        self.read_from((topic, part), start, isolation).into_iter().map(|(_, value)| value).collect()
    }

    /// Returns the error code, offset and timestamp.
    pub fn list_offsets(&mut self, topic: &str, part: i32, timestamp: i64, isolation: Isolation) -> (i16, i64, i64) {
        let answer = self.call(8, &list_offsets_request(topic, part, timestamp, isolation));
        let result = &answer.topics[0].partitions[0];
        (result.error_code, result.offset, result.timestamp)
    }

    /// Returns the offset at which a leader epoch ends in partition 0.
    pub fn epoch_end(&mut self, topic: &str, epoch: i32) -> i64 {
        let partition = OffsetForLeaderPartition::default().with_leader_epoch(epoch);
        let topic = OffsetForLeaderTopic::default().with_topic(text(topic).into()).with_partitions(vec![partition]);
        let response = self.call(4, &OffsetForLeaderEpochRequest::default().with_topics(vec![topic]));
        response.topics[0].partitions[0].end_offset
    }
}

impl Fetched {
    /// Reads a single-partition response.
    pub fn of(answer: &FetchResponse) -> Self {
        assert_eq!(answer.error_code, 0, "Fetch");
        let result = &answer.responses[0].partitions[0];
        let pairs =
            |list: &Vec<AbortedTransaction>| list.iter().map(|txn| (txn.producer_id.0, txn.first_offset)).collect();
        Self {
            code: result.error_code,
            high_watermark: result.high_watermark,
            last_stable: result.last_stable_offset,
            log_start: result.log_start_offset,
            aborted: result.aborted_transactions.as_ref().map(pairs),
            records: result.records.clone().unwrap_or_default(),
        }
    }

    pub fn batches(&self) -> Vec<Stored> {
        batch::read(self.records.clone())
    }

    /// Returns the records that a consumer would deliver. It skips markers and, under `read_committed`, aborted
    /// records.
    pub fn shown(&self, isolation: Isolation) -> Vec<(i64, String)> {
        let mut begins = self.aborted.clone().unwrap_or_default();
        begins.sort_by_key(|(_, first)| *first);
        let mut begins = begins.into_iter().peekable();
        let mut aborting = std::collections::BTreeSet::new();
        let mut records = Vec::new();
        for batch in self.batches() {
            while let Some((id, _)) = begins.next_if(|(_, first)| *first <= batch.last_offset) {
                aborting.insert(id);
            }
            match batch.marker {
                Some(commits) => {
                    if !commits {
                        aborting.remove(&batch.producer.id);
                    }
                }
                None if isolation == Isolation::ReadCommitted
                    && batch.transactional
                    && aborting.contains(&batch.producer.id) => {}
                None => records.extend(batch.records),
            }
        }
        records
    }
}
