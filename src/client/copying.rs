//! The requests with which `oncelog import` reads a cluster. None of them changes anything.

use bytes::Bytes;
use kafka_protocol::messages::describe_transactions_response::TransactionState;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{
    BrokerId, DescribeClientQuotasRequest, DescribeTransactionsRequest, FetchRequest, ListConfigResourcesRequest,
    ListTransactionsRequest, OffsetFetchRequest,
};

use oncelog_engine::quota::QuotaChange;
use oncelog_engine::txn::ConsumerOffset;
use oncelog_engine::{Producer, SortedMap, TopicId};

use super::cluster::{RequestRecipient, is_retriable, text};
use super::codes::{OFFSET_OUT_OF_RANGE, TRANSACTIONAL_ID_NOT_FOUND, UNKNOWN_TOPIC_OR_PARTITION};
use super::{ClientError, ClusterClient, ConfigResource, PartitionName, TopicMetadata, topics};

/// The limit for one response. A larger first batch comes whole.
const FETCH_BYTES: i32 = 8 << 20;
const IDS_PER_REQUEST: usize = 500;

/// A transactional id as its coordinator describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionDetails {
    pub id: String,
    /// Kafka's name for the state.
    pub state: String,
    pub producer: Producer,
    pub timeout_ms: i32,
    /// The topics of a transaction that is not complete.
    pub topics: Vec<String>,
}

/// All topics, as one broker knows them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicListing {
    pub cluster_id: Option<String>,
    /// The node ids of all brokers.
    pub brokers: Vec<i32>,
    pub topics: Vec<ListedTopic>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedTopic {
    pub topic: TopicMetadata,
    /// A broker that is too old to have ids gives none.
    pub id: Option<TopicId>,
    /// With an error, partitions may be missing.
    pub error_code: i16,
}

impl ClusterClient {
    pub async fn listing(&mut self, broker: &RequestRecipient) -> Result<TopicListing, ClientError> {
        let node = self.find(broker).await?;
        let response = self.metadata_from(node, 4..=12, None).await?;
        let listed = |metadata: &MetadataResponseTopic| ListedTopic {
            topic: topics::topic(metadata),
            id: (!metadata.topic_id.is_nil()).then(|| TopicId(metadata.topic_id.into_bytes())),
            error_code: metadata.error_code,
        };
        Ok(TopicListing {
            cluster_id: response.cluster_id.as_deref().map(str::to_owned),
            brokers: self.nodes(),
            topics: response.topics.iter().map(listed).collect(),
        })
    }

    /// Returns false only if the broker says that there is no such topic.
    pub async fn has_topic(&mut self, name: &str) -> Result<bool, ClientError> {
        match self.topic(name).await {
            Err(error) if error.code() == Some(UNKNOWN_TOPIC_OR_PARTITION) => Ok(false),
            found => found.map(|_| true),
        }
    }

    /// Returns false only if the leader says that its log does not have the offset. Its high watermark can be lower for a
    /// while after an election or a restart.
    pub async fn reaches(&mut self, part: &PartitionName, offset: i64) -> Result<bool, ClientError> {
        match self.stored_batches(part, offset).await {
            Err(error) if error.code() == Some(OFFSET_OUT_OF_RANGE) => Ok(false),
            fetched => fetched.map(|_| true),
        }
    }

    /// Returns the stored batches from the one that holds `offset` on, with markers and aborted records. The last may be
    /// cut off. The result is `None` if a quota has held them back.
    pub async fn stored_batches(&mut self, part: &PartitionName, offset: i64) -> Result<Option<Bytes>, ClientError> {
        let partition = FetchPartition::default().with_partition(part.index).with_fetch_offset(offset);
        let partitions = vec![partition.with_partition_max_bytes(FETCH_BYTES)];
        let request = FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_max_wait_ms(500)
            .with_min_bytes(1)
            .with_max_bytes(FETCH_BYTES)
            .with_topics(vec![FetchTopic::default().with_topic(text(&part.topic).into()).with_partitions(partitions)]);
        let leader = self.find(&RequestRecipient::Leader(part.clone())).await?;
        let response = self.call_node(leader, 4..=super::reader::LAST_VERSION, &request).await?;
        ClientError::check_code("Fetch", response.error_code, None)?;
        self.mute(leader, response.throttle_time_ms);
        let found = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
        found.iter().try_for_each(|partition| ClientError::check_code("Fetch", partition.error_code, None))?;
        match (found.map(|partition| partition.records.unwrap_or_default()), response.throttle_time_ms) {
            (Some(records), throttle_ms) if !records.is_empty() || throttle_ms <= 0 => Ok(Some(records)),
            (_, 1..) => Ok(None),
            _ => Err(ClientError::protocol("Fetch", "the response omits the partition")),
        }
    }

    /// Returns a group's committed offsets with their leader epochs and metadata, without those of open transactions.
    pub async fn positions(&mut self, group: &str) -> Result<SortedMap<PartitionName, ConsumerOffset>, ClientError> {
        let request = OffsetFetchRequest::default().with_group_id(text(group).into()).with_topics(None);
        let recipient = RequestRecipient::Group(group.to_owned());
        let response = self.call_with_retry(&recipient, 2..=7, &request, |response| response.error_code).await?;
        let mut positions = SortedMap::new();
        for (topic, one) in response.topics.iter().flat_map(|it| it.partitions.iter().map(move |one| (it, one))) {
            ClientError::check_code("OffsetFetch", one.error_code, None)?;
            let metadata = one.metadata.as_deref().unwrap_or_default().to_owned();
            let position =
                ConsumerOffset { offset: one.committed_offset, leader_epoch: one.committed_leader_epoch, metadata };
            positions.insert(PartitionName::new(&topic.name, one.partition_index), position);
        }
        positions.retain(|_, position| position.offset >= 0);
        Ok(positions)
    }

    /// Returns the groups that have configs, or `None` if the broker is too old or the user may not list them.
    pub async fn configured_groups(&mut self) -> Result<Option<Vec<String>>, ClientError> {
        let request = ListConfigResourcesRequest::default().with_resource_types(vec![ConfigResource::Group as i8]);
        match self.call(&RequestRecipient::AnyBroker, 1..=1, &request).await {
            Ok(response) if response.error_code == 0 => {
                Ok(Some(response.config_resources.iter().map(|it| it.resource_name.to_string()).collect()))
            }
            Ok(response) if is_retriable(response.error_code) => {
                Err(ClientError::Refused { what: "ListConfigResources", code: response.error_code })
            }
            Err(error) if error.may_pass() || matches!(error, ClientError::TimedOut { .. }) => Err(error),
            Ok(_) | Err(_) => Ok(None),
        }
    }

    /// Returns the transactional ids of all coordinators in order, or `None` if the brokers are too old to list them.
    pub async fn transactions(&mut self) -> Result<Option<Vec<TransactionDetails>>, ClientError> {
        self.metadata(None).await?;
        let mut all = Vec::new();
        for coordinator in self.nodes().into_iter().map(RequestRecipient::Node) {
            if !self.serves::<ListTransactionsRequest>(&coordinator).await? {
                return Ok(None);
            }
            let request = ListTransactionsRequest::default();
            let listed = self.call_with_retry(&coordinator, 0..=0, &request, |response| response.error_code).await?;
            for some in listed.transaction_states.chunks(IDS_PER_REQUEST) {
                let ids = some.iter().map(|listed| listed.transactional_id.clone()).collect();
                let request = DescribeTransactionsRequest::default().with_transactional_ids(ids);
                let mut described = self.call(&coordinator, 0..=0, &request).await?.transaction_states;
                if described.len() < some.len() {
                    return Err(ClientError::protocol("DescribeTransactions", "the response omits a transactional id"));
                }
                described.retain(|one| one.error_code != TRANSACTIONAL_ID_NOT_FOUND);
                all.extend(described.into_iter().map(details).collect::<Result<Vec<_>, _>>()?);
            }
        }
        all.sort_by(|one, other| one.id.cmp(&other.id));
        Ok(Some(all))
    }

    /// Returns each quota as the change that would set it. A broker that is too old to list them gives `None`.
    pub async fn quotas(&mut self) -> Result<Option<Vec<QuotaChange>>, ClientError> {
        if !self.serves::<DescribeClientQuotasRequest>(&RequestRecipient::AnyBroker).await? {
            return Ok(None);
        }
        let response = self.call(&RequestRecipient::AnyBroker, 0..=1, &DescribeClientQuotasRequest::default()).await?;
        ClientError::check_code("DescribeClientQuotas", response.error_code, None)?;
        let omitted = || ClientError::protocol("DescribeClientQuotas", "the response has no list of quotas");
        let mut all = Vec::new();
        for entry in response.entries.ok_or_else(omitted)? {
            let parts = entry
                .entity
                .iter()
                .map(|it| (it.entity_type.to_string(), it.entity_name.as_deref().map(str::to_owned)));
            let entity: Vec<_> = parts.collect();
            let operations = entry.values.iter().map(|value| vec![(value.key.to_string(), Some(value.value))]);
            all.extend(operations.map(|operations| QuotaChange { entity: entity.clone(), operations }));
        }
        Ok(Some(all))
    }
}

fn details(described: TransactionState) -> Result<TransactionDetails, ClientError> {
    ClientError::check_code("DescribeTransactions", described.error_code, None)?;
    Ok(TransactionDetails {
        id: described.transactional_id.to_string(),
        state: described.transaction_state.to_string(),
        producer: Producer { id: described.producer_id.0, epoch: described.producer_epoch },
        timeout_ms: described.transaction_timeout_ms,
        topics: described.topics.iter().map(|topic| topic.topic.to_string()).collect(),
    })
}
