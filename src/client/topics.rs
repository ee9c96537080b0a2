//! Requests that describe topics: partitions, settings, offsets and sizes.

use std::time::Duration;

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::list_offsets_response::ListOffsetsPartitionResponse;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use kafka_protocol::messages::{
    BrokerId, DescribeConfigsRequest, DescribeLogDirsRequest, ListOffsetsRequest, ListOffsetsResponse, MetadataRequest,
};
use tokio::time::{Instant, sleep};

use oncelog_engine::catalog::ISOLATION_CONFIG;
use oncelog_engine::group::audits::StoredAudit;
use oncelog_engine::log::epochs::topic_id_text;
use oncelog_engine::log::restore_gaps::UnusedOffsets;
use oncelog_engine::{SortedMap, SortedSet, TopicId, history};
use oncelog_wire::HISTORY_BEHIND_TAG;

use super::cluster::{RequestRecipient, text};
use super::codes::{
    GROUP_AUTHORIZATION_FAILED, INVALID_REQUEST, KAFKA_STORAGE_ERROR, TOPIC_AUTHORIZATION_FAILED,
    UNKNOWN_TOPIC_OR_PARTITION,
};
use super::{ClientError, ClusterClient, ConfigResource, Isolation, OffsetSpec, PartitionName};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicMetadata {
    pub name: String,
    pub internal: bool,
    /// The partitions, sorted by index.
    pub partitions: Vec<PartitionMetadata>,
}

impl TopicMetadata {
    pub fn parts(&self) -> impl Iterator<Item = PartitionName> {
        self.partitions.iter().map(|partition| PartitionName::new(&self.name, partition.index))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionMetadata {
    pub index: i32,
    /// The leader's node id. It is negative while there is no leader.
    pub leader: i32,
    pub replicas: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicSetting {
    pub name: String,
    /// `None` if the broker hides the value.
    pub value: Option<String>,
    pub source: SettingOrigin,
}

/// The level at which a setting was configured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingOrigin {
    Topic,
    Broker,
    Default,
}

const BROKER_RESOURCE: i8 = 4;

/// Kafka reports a topic that it is creating like one that it will not create, so only time tells them apart.
const CREATION_WAIT: Duration = Duration::from_secs(2);

impl ClusterClient {
    /// Returns the cluster id, which stays the same as long as the cluster's data exists.
    pub async fn id(&mut self) -> Result<String, ClientError> {
        let id = self.metadata(None).await?.cluster_id;
        id.map(|id| id.to_string()).ok_or_else(|| ClientError::protocol("Metadata", "the response has no cluster id"))
    }

    /// Returns all topics, sorted by name.
    pub async fn topics(&mut self) -> Result<Vec<TopicMetadata>, ClientError> {
        let response = self.fetch_metadata(None).await?;
        let mut topics: Vec<TopicMetadata> = response.topics.iter().map(topic).collect();
        topics.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(topics)
    }

    /// Returns those of the partitions that exist. Lists of topics leave the history out, so that is asked for by its name.
    pub async fn existing(&mut self, parts: &SortedSet<PartitionName>) -> Result<Vec<PartitionName>, ClientError> {
        let mut topics = self.topics().await?;
        if parts.iter().any(|part| &*part.topic == history::TOPIC) {
            match self.topic(history::TOPIC).await {
                Err(failure) if failure.code() == Some(UNKNOWN_TOPIC_OR_PARTITION) => {}
                found => topics.push(found?),
            }
        }
        let found: SortedSet<PartitionName> = topics.iter().flat_map(TopicMetadata::parts).collect();
        Ok(parts.intersection(&found).cloned().collect())
    }

    pub async fn topic(&mut self, name: &str) -> Result<TopicMetadata, ClientError> {
        let response = self.metadata(Some(name)).await?;
        let metadata =
            response.topics.first().ok_or_else(|| ClientError::protocol("Metadata", "the response omits the topic"))?;
        ClientError::check_code("Metadata", metadata.error_code, None)?;
        Ok(topic(metadata))
    }

    /// Returns the id as Kafka prints it.
    pub async fn topic_id(&mut self, name: &str) -> Result<String, ClientError> {
        let named = MetadataRequestTopic::default().with_name(Some(text(name).into()));
        let request = MetadataRequest::default().with_topics(Some(vec![named])).with_allow_auto_topic_creation(false);
        let found = self.call(&RequestRecipient::AnyBroker, 10..=12, &request).await?.topics.pop();
        let found = found.ok_or_else(|| ClientError::protocol("Metadata", "the response omits the topic"))?;
        ClientError::check_code("Metadata", found.error_code, None)?;
        Ok(topic_id_text(TopicId(found.topic_id.into_bytes())))
    }

    /// Asks the partition's leader for its topic, so the answer is no older than the last fetch. The id is all zeros if the
    /// broker is too old to tell it.
    pub async fn topic_from_leader(&mut self, part: &PartitionName) -> Result<(TopicId, TopicMetadata), ClientError> {
        let recipient = RequestRecipient::Leader(part.clone());
        let leader = self.find(&recipient).await?;
        let named = MetadataRequestTopic::default().with_name(Some(text(&part.topic).into()));
        let response = self.metadata_from(leader, 4..=12, Some(vec![named])).await;
        let found = response.inspect_err(|_| self.forget(&recipient))?.topics.pop();
        let found = found.ok_or_else(|| ClientError::protocol("Metadata", "the response omits the topic"))?;
        ClientError::check_code("Metadata", found.error_code, None)?;
        Ok((TopicId(found.topic_id.into_bytes()), topic(&found)))
    }

    /// Works like [`Self::topic`], but lets the broker create a missing topic, as producers do.
    pub async fn topic_to_write(&mut self, name: &str) -> Result<TopicMetadata, ClientError> {
        let named = MetadataRequestTopic::default().with_name(Some(text(name).into()));
        let request = MetadataRequest::default().with_topics(Some(vec![named])).with_allow_auto_topic_creation(true);
        self.call(&RequestRecipient::AnyBroker, 4..=9, &request).await?;
        let deadline = Instant::now() + CREATION_WAIT;
        loop {
            match self.topic(name).await {
                Err(failure) if failure.may_pass() && Instant::now() < deadline => sleep(CREATION_WAIT / 20).await,
                found => return found,
            }
        }
    }

    /// Returns all settings of a topic, sorted by name.
    pub async fn settings(&mut self, topic: &str) -> Result<Vec<TopicSetting>, ClientError> {
        self.settings_of(ConfigResource::Topic, topic).await
    }

    /// Returns none if the user may not describe the topic's configs, which neither reading nor writing requires.
    pub async fn visible_settings(&mut self, topic: &str) -> Result<Vec<TopicSetting>, ClientError> {
        match self.settings(topic).await {
            Err(failure) if failure.code() == Some(TOPIC_AUTHORIZATION_FAILED) => Ok(Vec::new()),
            settings => settings,
        }
    }

    /// Whether the topic's `isolation.level` hides aborted and open records from every consumer. Without the right to
    /// describe its configs, that is not known.
    pub async fn shows_only_committed(&mut self, topic: &str) -> Result<bool, ClientError> {
        let hides = |setting: &TopicSetting| {
            setting.name == ISOLATION_CONFIG && setting.value.as_deref() == Some("read_committed")
        };
        Ok(self.visible_settings(topic).await?.iter().any(hides))
    }

    /// Returns all settings of a group. Its own have the origin [`SettingOrigin::Topic`].
    pub async fn group_settings(&mut self, group: &str) -> Result<Vec<TopicSetting>, ClientError> {
        self.settings_of(ConfigResource::Group, group).await
    }

    /// Returns none if the broker has no configs of groups, or the user may not describe them.
    pub async fn stored_audits(&mut self, group: &str) -> Result<Vec<StoredAudit>, ClientError> {
        match self.group_settings(group).await {
            Err(failure) if matches!(failure.code(), Some(GROUP_AUTHORIZATION_FAILED | INVALID_REQUEST)) => {
                Ok(Vec::new())
            }
            all => Ok(StoredAudit::all_in(&all?.into_iter().filter_map(|it| Some((it.name, it.value?))).collect())),
        }
    }

    pub async fn settings_of(&mut self, of: ConfigResource, name: &str) -> Result<Vec<TopicSetting>, ClientError> {
        self.describe_configs(&RequestRecipient::AnyBroker, of as i8, name).await
    }

    /// Returns the settings of the broker that takes admin requests.
    pub async fn broker_settings(&mut self) -> Result<Vec<TopicSetting>, ClientError> {
        let node = self.controller().await?;
        self.describe_configs(&RequestRecipient::Node(node), BROKER_RESOURCE, &node.to_string()).await
    }

    async fn describe_configs(
        &mut self,
        recipient: &RequestRecipient,
        kind: i8,
        name: &str,
    ) -> Result<Vec<TopicSetting>, ClientError> {
        const API: &str = "DescribeConfigs";
        let resource = DescribeConfigsResource::default().with_resource_type(kind).with_resource_name(text(name));
        let request = DescribeConfigsRequest::default().with_resources(vec![resource.with_configuration_keys(None)]);
        let response = self.call(recipient, 1..=4, &request).await?;
        let result =
            response.results.first().ok_or_else(|| ClientError::protocol(API, "the response omits the topic"))?;
        ClientError::check_code(API, result.error_code, result.error_message.as_ref())?;
        let mut settings: Vec<TopicSetting> = result.configs.iter().map(setting).collect();
        settings.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(settings)
    }

    /// Looks up an offset in each partition. Partitions without such an offset are omitted.
    pub async fn offsets(
        &mut self,
        parts: &[PartitionName],
        isolation: Isolation,
        at: OffsetSpec,
    ) -> Result<SortedMap<PartitionName, i64>, ClientError> {
        self.offsets_except(None, parts, isolation, at).await
    }

    /// Works like [`Self::offsets`], but omits damaged partitions, so that the others can still be displayed.
    pub async fn readable_offsets(
        &mut self,
        parts: &[PartitionName],
        isolation: Isolation,
        at: OffsetSpec,
    ) -> Result<SortedMap<PartitionName, i64>, ClientError> {
        self.offsets_except(Some(KAFKA_STORAGE_ERROR), parts, isolation, at).await
    }

    /// Returns the offsets that restores have left unused, for the partitions that can be read. Only oncelog has any.
    pub async fn unused_offsets(
        &mut self,
        parts: &[PartitionName],
    ) -> Result<SortedMap<PartitionName, UnusedOffsets>, ClientError> {
        let ask = |led: &[&PartitionName]| {
            let request = request(led, Isolation::ReadUncommitted, OffsetSpec::End);
            request.with_unknown_tagged_field(UnusedOffsets::TAG, bytes::Bytes::new())
        };
        let mut unused = SortedMap::new();
        for (part, found) in self.list_offsets(Some(KAFKA_STORAGE_ERROR), parts, &ask).await? {
            let field = found.unknown_tagged_fields.get(&UnusedOffsets::TAG);
            unused.insert(part, field.map(|bytes| UnusedOffsets::decode(bytes)).unwrap_or_default());
        }
        Ok(unused)
    }

    /// Returns the end of the history, and whether entries of earlier decisions are missing because it cannot be written.
    pub(super) async fn history_end(&mut self, part: &PartitionName) -> Result<(i64, bool), ClientError> {
        let ask = |led: &[&PartitionName]| {
            let request = request(led, Isolation::ReadUncommitted, OffsetSpec::End);
            request.with_unknown_tagged_field(HISTORY_BEHIND_TAG, bytes::Bytes::new())
        };
        let found = self.list_offsets(None, std::slice::from_ref(part), &ask).await?.pop();
        let (_, found) = found.ok_or_else(|| ClientError::protocol("ListOffsets", "the history has no end"))?;
        Ok((found.offset, found.unknown_tagged_fields.contains_key(&HISTORY_BEHIND_TAG)))
    }

    /// Moves each of the high watermarks past the hidden gap of a restore that follows it.
    pub async fn next_offsets(
        &mut self,
        mut ends: SortedMap<PartitionName, i64>,
    ) -> Result<SortedMap<PartitionName, i64>, ClientError> {
        let parts: Vec<PartitionName> = ends.keys().cloned().collect();
        for (part, unused) in self.unused_offsets(&parts).await? {
            if let Some(end) = ends.get_mut(&part) {
                *end = unused.next_offset(*end);
            }
        }
        Ok(ends)
    }

    /// Omits the partitions that return the error code `without`.
    async fn offsets_except(
        &mut self,
        without: Option<i16>,
        parts: &[PartitionName],
        isolation: Isolation,
        at: OffsetSpec,
    ) -> Result<SortedMap<PartitionName, i64>, ClientError> {
        let found = self.list_offsets(without, parts, &|led| request(led, isolation, at)).await?;
        Ok(found.into_iter().map(|(part, found)| (part, found.offset)).collect())
    }

    async fn list_offsets(
        &mut self,
        without: Option<i16>,
        parts: &[PartitionName],
        request: &(dyn Fn(&[&PartitionName]) -> ListOffsetsRequest + Sync),
    ) -> Result<Vec<(PartitionName, ListOffsetsPartitionResponse)>, ClientError> {
        let mut by_leader: SortedMap<i32, Vec<&PartitionName>> = SortedMap::new();
        for part in parts {
            by_leader.entry(self.find(&RequestRecipient::Leader(part.clone())).await?).or_default().push(part);
        }
        let mut offsets = Vec::new();
        for led in by_leader.values() {
            let Some(first) = led.first() else { continue };
            let request = request(led);
            let code = |response: &ListOffsetsResponse| {
                let mut codes =
                    response.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
                codes.find(|code| *code != 0 && Some(*code) != without).unwrap_or(0)
            };
            let response =
                self.call_with_retry(&RequestRecipient::Leader((*first).clone()), 2..=7, &request, code).await?;
            let found = response
                .topics
                .iter()
                .flat_map(|topic| topic.partitions.iter().map(|partition| (&topic.name, partition)));
            let found = found.filter(|(_, partition)| partition.offset >= 0);
            offsets.extend(
                found.map(|(topic, partition)| {
                    (PartitionName::new(topic, partition.partition_index), partition.clone())
                }),
            );
        }
        Ok(offsets)
    }

    /// Returns the log size of each topic that a broker reports, in bytes. Only the largest replica of a partition
    /// counts.
    pub async fn sizes(&mut self) -> Result<SortedMap<String, i64>, ClientError> {
        self.metadata(None).await?;
        let mut parts: SortedMap<PartitionName, i64> = SortedMap::new();
        for node in self.nodes() {
            let request = DescribeLogDirsRequest::default().with_topics(None);
            let response = self.call(&RequestRecipient::Node(node), 0..=4, &request).await?;
            for topic in response.results.iter().flat_map(|dir| &dir.topics) {
                for partition in topic.partitions.iter().filter(|partition| !partition.is_future_key) {
                    let size = parts.entry(PartitionName::new(&topic.name, partition.partition_index)).or_default();
                    *size = partition.partition_size.max(*size);
                }
            }
        }
        let mut topics = SortedMap::new();
        for (part, size) in parts {
            let sum: &mut i64 = topics.entry(part.topic.to_string()).or_default();
            *sum = sum.saturating_add(size);
        }
        Ok(topics)
    }
}

pub(super) fn topic(metadata: &MetadataResponseTopic) -> TopicMetadata {
    let partition = |partition: &MetadataResponsePartition| PartitionMetadata {
        index: partition.partition_index,
        leader: partition.leader_id.0,
        replicas: partition.replica_nodes.len(),
    };
    let mut partitions: Vec<PartitionMetadata> = metadata.partitions.iter().map(partition).collect();
    partitions.sort_by_key(|partition| partition.index);
    let name = metadata.name.as_ref().map(|name| name.to_string()).unwrap_or_default();
    TopicMetadata { name, internal: metadata.is_internal, partitions }
}

fn setting(config: &DescribeConfigsResourceResult) -> TopicSetting {
    let source = match config.config_source {
        1 | 8 => SettingOrigin::Topic,
        2..=4 => SettingOrigin::Broker,
        _ => SettingOrigin::Default,
    };
    TopicSetting { name: config.name.to_string(), value: config.value.as_ref().map(ToString::to_string), source }
}

fn request(parts: &[&PartitionName], isolation: Isolation, at: OffsetSpec) -> ListOffsetsRequest {
    let timestamp = match at {
        OffsetSpec::Start => -2,
        OffsetSpec::End => -1,
        OffsetSpec::Since(unix_ms) => unix_ms,
    };
    let mut topics: SortedMap<&str, Vec<ListOffsetsPartition>> = SortedMap::new();
    for part in parts {
        let partition = ListOffsetsPartition::default().with_partition_index(part.index).with_timestamp(timestamp);
        topics.entry(&part.topic).or_default().push(partition);
    }
    let topic =
        |(name, partitions)| ListOffsetsTopic::default().with_name(text(name).into()).with_partitions(partitions);
    ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_isolation_level(isolation.level())
        .with_topics(topics.into_iter().map(topic).collect())
}
