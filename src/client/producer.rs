//! A producer: plain, idempotent or transactional. One request is in flight at a time.

use std::ops::RangeInclusive;

use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, EndTxnRequest,
    InitProducerIdRequest, ProduceRequest, ProduceResponse, ProducerId, TxnOffsetCommitRequest,
    TxnOffsetCommitResponse,
};

use oncelog_clock::Clock;
use oncelog_engine::batch::build::{UnencodedBatch, UnencodedRecord};
use oncelog_engine::{SortedMap, SortedSet};

use super::cluster::{RequestRecipient, text};
use super::{ClientError, ClusterClient, GroupMembership, PartitionName};

/// The code used when a response omits the requested partition.
const UNKNOWN_SERVER_ERROR: i16 = -1;
const PRODUCE_VERSIONS: RangeInclusive<i16> = 3..=9;

pub struct KafkaProducer {
    cluster: ClusterClient,
    clock: Clock,
    id: Option<String>,
    /// The producer id and epoch. Both are -1 for a plain producer.
    identity: oncelog_engine::Producer,
    /// The sequence of the next batch.
    sequences: SortedMap<PartitionName, i32>,
    /// Partitions of the open transaction.
    added: SortedSet<PartitionName>,
    /// When the first of them was added.
    began_mono_ms: i64,
    timeout_ms: i32,
}

impl KafkaProducer {
    /// Creates a producer without idempotence: a batch that is sent twice may be stored twice.
    pub fn plain(cluster: ClusterClient) -> Self {
        Self {
            cluster,
            clock: Clock::system(),
            id: None,
            identity: oncelog_engine::Producer { id: -1, epoch: -1 },
            sequences: SortedMap::new(),
            added: SortedSet::new(),
            began_mono_ms: 0,
            timeout_ms: 0,
        }
    }

    pub async fn idempotent(cluster: ClusterClient) -> Result<Self, ClientError> {
        let mut producer = Self::plain(cluster);
        producer.init(0).await?;
        Ok(producer)
    }

    /// Creates a transactional producer. This fences the id's previous producer and aborts its open transaction.
    pub async fn transactional(cluster: ClusterClient, id: &str, timeout_ms: i32) -> Result<Self, ClientError> {
        let mut producer = Self { id: Some(id.to_owned()), timeout_ms, ..Self::plain(cluster) };
        producer.init(timeout_ms).await?;
        Ok(producer)
    }

    async fn init(&mut self, timeout_ms: i32) -> Result<(), ClientError> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(self.id.as_deref().map(|id| text(id).into()))
            .with_transaction_timeout_ms(timeout_ms);
        let recipient = self.id.clone().map_or(RequestRecipient::AnyBroker, RequestRecipient::Transactions);
        let response =
            self.cluster.call_with_retry(&recipient, 0..=4, &request, |response| response.error_code).await?;
        self.identity = oncelog_engine::Producer { id: response.producer_id.0, epoch: response.producer_epoch };
        Ok(())
    }

    /// Sends one batch and returns its base offset. A transactional producer first adds the partition to its
    /// transaction.
    pub async fn send(
        &mut self,
        part: &PartitionName,
        values: Vec<impl Into<UnencodedRecord>>,
    ) -> Result<i64, ClientError> {
        self.add_once(part).await?;
        self.send_unannounced(part, values).await
    }

    /// Sends a batch to each of these partitions, in one request for each leader, and returns their results. It retries
    /// nothing. A batch without an `Ok` keeps its sequence, so it is safe to send again.
    pub async fn send_each(
        &mut self,
        topic: &str,
        batches: &[(i32, &[UnencodedRecord])],
    ) -> Result<Vec<Result<(), ClientError>>, ClientError> {
        let answered = self.deliver_each(topic, batches).await;
        let mut results = Vec::new();
        for (index, records) in batches {
            let part = PartitionName::new(topic, *index);
            let code = answered.as_ref().ok().and_then(|codes| codes.get(index).copied());
            let result = ClientError::check_code("Produce", code.unwrap_or(UNKNOWN_SERVER_ERROR), None);
            match result {
                Ok(()) => self.skip(&part, i32::try_from(records.len()).unwrap_or(0)),
                Err(_) => self.cluster.forget(&RequestRecipient::Leader(part)),
            }
            results.push(result);
        }
        answered.map(|_| results)
    }

    /// Returns the error code of each partition.
    async fn deliver_each(
        &mut self,
        topic: &str,
        batches: &[(i32, &[UnencodedRecord])],
    ) -> Result<SortedMap<i32, i16>, ClientError> {
        let mut by_leader: SortedMap<i32, Vec<PartitionProduceData>> = SortedMap::new();
        for (index, records) in batches {
            let part = PartitionName::new(topic, *index);
            self.add_once(&part).await?;
            let data = self.encode(&part, records)?;
            by_leader.entry(self.cluster.find(&RequestRecipient::Leader(part)).await?).or_default().push(data);
        }
        let mut codes = SortedMap::new();
        for (leader, data) in by_leader {
            let request = self.request(topic, data);
            let response = self.cluster.call_node(leader, PRODUCE_VERSIONS, &request).await?;
            self.cluster.mute(leader, response.throttle_time_ms);
            let partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
            codes.extend(partitions.map(|partition| (partition.index, partition.error_code)));
        }
        Ok(codes)
    }

    /// Sends one batch without AddPartitionsToTxn. The demo calls this to imitate a faulty producer.
    pub async fn send_unannounced(
        &mut self,
        part: &PartitionName,
        values: Vec<impl Into<UnencodedRecord>>,
    ) -> Result<i64, ClientError> {
        let records: Vec<UnencodedRecord> = values.into_iter().map(Into::into).collect();
        let offset = self.deliver(part, self.encode(part, &records)?).await?;
        self.skip(part, i32::try_from(records.len()).unwrap_or(0));
        Ok(offset)
    }

    /// Sends the same batch twice, like a producer that lost the first response. Returns both base offsets.
    pub async fn send_twice(&mut self, part: &PartitionName, values: Vec<String>) -> Result<(i64, i64), ClientError> {
        let records: Vec<UnencodedRecord> = values.into_iter().map(Into::into).collect();
        let again = self.encode(part, &records)?;
        let first = self.send(part, records).await?;
        Ok((first, self.deliver(part, again).await?))
    }

    pub fn cluster(&mut self) -> &mut ClusterClient {
        &mut self.cluster
    }

    /// Returns the producer epoch, or -1 for a plain producer.
    pub fn epoch(&self) -> i16 {
        self.identity.epoch
    }

    /// Advances the next sequence number by `by`, which may be negative.
    pub fn skip(&mut self, part: &PartitionName, by: i32) {
        let next = self.sequences.entry(part.clone()).or_insert(0);
        *next = next.wrapping_add(by) & i32::MAX;
    }

    /// Makes the partition's next batch.
    fn encode(&self, part: &PartitionName, records: &[UnencodedRecord]) -> Result<PartitionProduceData, ClientError> {
        let oncelog_engine::Producer { id, epoch } = self.identity;
        let sequence = if id < 0 { -1 } else { self.sequences.get(part).copied().unwrap_or(0) };
        let wall_ms = self.clock.now().wall_ms;
        let batch =
            UnencodedBatch { producer: (id, epoch, sequence), transactional: self.id.is_some(), wall_ms, records };
        let bytes = batch.encode().ok_or_else(|| ClientError::protocol("Produce", "the batch is too large"))?;
        Ok(PartitionProduceData::default().with_index(part.index).with_records(Some(bytes)))
    }

    fn request(&self, topic: &str, data: Vec<PartitionProduceData>) -> ProduceRequest {
        let topic = TopicProduceData::default().with_name(text(topic).into()).with_partition_data(data);
        ProduceRequest::default()
            .with_transactional_id(self.id.as_deref().map(|id| text(id).into()))
            .with_acks(-1)
            .with_timeout_ms(10_000)
            .with_topic_data(vec![topic])
    }

    async fn deliver(&mut self, part: &PartitionName, data: PartitionProduceData) -> Result<i64, ClientError> {
        let request = self.request(&part.topic, vec![data]);
        fn answer(response: &ProduceResponse) -> Option<&PartitionProduceResponse> {
            response.responses.first()?.partition_responses.first()
        }
        let code = |response: &ProduceResponse| answer(response).map_or(UNKNOWN_SERVER_ERROR, |it| it.error_code);
        let recipient = RequestRecipient::Leader(part.clone());
        let response = self.cluster.call_with_retry(&recipient, PRODUCE_VERSIONS, &request, code).await?;
        let leader = self.cluster.find(&recipient).await?;
        self.cluster.mute(leader, response.throttle_time_ms);
        Ok(answer(&response).map_or(-1, |partition| partition.base_offset))
    }

    async fn add_once(&mut self, part: &PartitionName) -> Result<(), ClientError> {
        if self.id.is_none() || self.added.contains(part) { Ok(()) } else { self.add(part).await }
    }

    async fn add(&mut self, part: &PartitionName) -> Result<(), ClientError> {
        if self.added.is_empty() {
            self.began_mono_ms = self.clock.now().mono_ms;
        }
        let recipient = self.coordinator()?;
        let oncelog_engine::Producer { id, epoch } = self.identity;
        let topic =
            AddPartitionsToTxnTopic::default().with_name(text(&part.topic).into()).with_partitions(vec![part.index]);
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(text(self.id.as_deref().unwrap_or_default()).into())
            .with_v3_and_below_producer_id(ProducerId(id))
            .with_v3_and_below_producer_epoch(epoch)
            .with_v3_and_below_topics(vec![topic]);
        let code = |response: &AddPartitionsToTxnResponse| {
            let results = response.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
            first_error(results.map(|result| result.partition_error_code))
        };
        self.cluster.call_with_retry(&recipient, 0..=3, &request, code).await?;
        self.added.insert(part.clone());
        Ok(())
    }

    /// Adds a group's offsets to the open transaction. `member` is the consumer that commits them.
    pub async fn send_offsets(
        &mut self,
        group: &str,
        member: Option<&GroupMembership>,
        offsets: &[(PartitionName, i64)],
    ) -> Result<(), ClientError> {
        let recipient = self.coordinator()?;
        let oncelog_engine::Producer { id, epoch } = self.identity;
        let transactional_id = text(self.id.as_deref().unwrap_or_default());
        let request = AddOffsetsToTxnRequest::default()
            .with_transactional_id(transactional_id.clone().into())
            .with_producer_id(ProducerId(id))
            .with_producer_epoch(epoch)
            .with_group_id(text(group).into());
        self.cluster.call_with_retry(&recipient, 0..=3, &request, |response| response.error_code).await?;
        let topic = |(part, offset): &(PartitionName, i64)| {
            let partition = TxnOffsetCommitRequestPartition::default().with_partition_index(part.index);
            let partition = partition.with_committed_offset(*offset).with_committed_metadata(Some(text("")));
            TxnOffsetCommitRequestTopic::default().with_name(text(&part.topic).into()).with_partitions(vec![partition])
        };
        let (generation, member) = member.map_or((-1, ""), GroupMembership::generation_and_id);
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(transactional_id.into())
            .with_group_id(text(group).into())
            .with_producer_id(ProducerId(id))
            .with_producer_epoch(epoch)
            .with_generation_id_or_member_epoch(generation)
            .with_member_id(text(member))
            .with_topics(offsets.iter().map(topic).collect());
        let code = |response: &TxnOffsetCommitResponse| {
            first_error(
                response.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code),
            )
        };
        let recipient = RequestRecipient::Group(group.to_owned());
        self.cluster.call_with_retry(&recipient, 3..=3, &request, code).await.map(drop)
    }

    /// Whether a partition has been added since the last transaction ended.
    pub fn is_in_transaction(&self) -> bool {
        !self.added.is_empty()
    }

    /// Commits or aborts the transaction.
    pub async fn end(&mut self, commit: bool) -> Result<(), ClientError> {
        let recipient = self.coordinator()?;
        let oncelog_engine::Producer { id, epoch } = self.identity;
        let request = EndTxnRequest::default()
            .with_transactional_id(text(self.id.as_deref().unwrap_or_default()).into())
            .with_producer_id(ProducerId(id))
            .with_producer_epoch(epoch)
            .with_committed(commit);
        self.cluster.call_with_retry(&recipient, 0..=3, &request, |response| response.error_code).await?;
        self.added.clear();
        Ok(())
    }

    /// Like [`Self::end`], for records that nobody would miss. The broker reports a commit after the timeout as lost, and calls
    /// for an operator. So an old transaction first adds a partition again, which is refused if it has timed out.
    pub async fn end_unless_timed_out(&mut self, commit: bool) -> Result<(), ClientError> {
        let age_ms = self.clock.now().mono_ms.saturating_sub(self.began_mono_ms);
        let first = self.added.iter().next().cloned();
        if age_ms >= i64::from(self.timeout_ms / 2)
            && let Some(part) = first
        {
            self.add(&part).await?;
        }
        self.end(commit).await
    }

    fn coordinator(&self) -> Result<RequestRecipient, ClientError> {
        let none = || ClientError::protocol("AddPartitionsToTxn", "the producer has no transactional id");
        self.id.clone().map(RequestRecipient::Transactions).ok_or_else(none)
    }
}

/// Returns the first nonzero error code, or 0.
fn first_error(codes: impl Iterator<Item = i16>) -> i16 {
    codes.into_iter().find(|code| *code != 0).unwrap_or(0)
}
