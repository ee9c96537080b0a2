//! What there is: topics, their partitions and settings, and where partitions begin and end.

use std::collections::BTreeMap;

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use kafka_protocol::messages::{BrokerId, DescribeConfigsRequest, ListOffsetsRequest, ListOffsetsResponse};

use super::cluster::{Recipient, text};
use super::{ClientError, Cluster, Isolation, OffsetSpec, PartitionName, TOPIC};

/// A topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    /// Its name.
    pub name: String,
    /// Whether it is the brokers' own.
    pub internal: bool,
    /// Its partitions in order.
    pub partitions: Vec<Partition>,
}

impl Topic {
    /// Its partitions by their names.
    pub fn parts(&self) -> impl Iterator<Item = PartitionName> {
        self.partitions.iter().map(|own| PartitionName::new(&self.name, own.index))
    }
}

/// A partition, and who has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partition {
    /// Its number.
    pub index: i32,
    /// The node that serves it; negative while none does.
    pub leader: i32,
    /// How many nodes keep it.
    pub replicas: usize,
}

/// A setting of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// Its name.
    pub name: String,
    /// Its value, unless the broker keeps it secret.
    pub value: Option<String>,
    /// Who set it.
    pub source: SettingOrigin,
}

/// Who set a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingOrigin {
    /// It was set for this topic.
    Topic,
    /// It was set for the brokers.
    Broker,
    /// Nobody: it is the default.
    Default,
}

const KAFKA_STORAGE_ERROR: i16 = 56;

impl Cluster {
    /// The cluster's own id, which stays for as long as its data do.
    ///
    /// # Errors
    /// As [`Cluster::call`].
    pub async fn id(&mut self) -> Result<String, ClientError> {
        let own = self.metadata(None).await?.cluster_id;
        own.map(|id| id.to_string()).ok_or_else(|| ClientError::protocol("Metadata", "the cluster does not say its id"))
    }

    /// All topics, by name.
    ///
    /// # Errors
    /// As [`Cluster::call`].
    pub async fn topics(&mut self) -> Result<Vec<Topic>, ClientError> {
        let answer = self.fetch_metadata(None).await?;
        let mut topics: Vec<Topic> = answer.topics.iter().map(topic).collect();
        topics.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(topics)
    }

    /// One topic.
    ///
    /// # Errors
    /// As [`Cluster::call`], or refused, as when there is none of this name.
    pub async fn topic(&mut self, name: &str) -> Result<Topic, ClientError> {
        let answer = self.metadata(Some(name)).await?;
        let own = answer.topics.first().ok_or_else(|| ClientError::protocol("Metadata", "the topic is left out"))?;
        ClientError::check_code("Metadata", own.error_code, None)?;
        Ok(topic(own))
    }

    /// All settings of a topic, by name.
    ///
    /// # Errors
    /// As [`Cluster::call`], or refused.
    pub async fn settings(&mut self, topic: &str) -> Result<Vec<Setting>, ClientError> {
        const WHAT: &str = "DescribeConfigs";
        let resource = DescribeConfigsResource::default().with_resource_type(TOPIC).with_resource_name(text(topic));
        let request = DescribeConfigsRequest::default().with_resources(vec![resource.with_configuration_keys(None)]);
        let answer = self.call(&Recipient::AnyBroker, 1..=4, &request).await?;
        let own = answer.results.first().ok_or_else(|| ClientError::protocol(WHAT, "the topic is left out"))?;
        ClientError::check_code(WHAT, own.error_code, own.error_message.as_ref())?;
        let mut settings: Vec<Setting> = own.configs.iter().map(setting).collect();
        settings.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(settings)
    }

    /// Where these partitions begin or end, or have their first record of a time; those that have none are left out.
    ///
    /// # Errors
    /// As [`Cluster::call_with_retry`].
    pub async fn offsets(
        &mut self,
        parts: &[PartitionName],
        isolation: Isolation,
        at: OffsetSpec,
    ) -> Result<BTreeMap<PartitionName, i64>, ClientError> {
        self.offsets_but(None, parts, isolation, at).await
    }

    /// The same for people to see: a partition whose files are damaged is left out, so that the others can be shown.
    ///
    /// # Errors
    /// As [`Cluster::call_with_retry`].
    pub async fn readable_offsets(
        &mut self,
        parts: &[PartitionName],
        isolation: Isolation,
        at: OffsetSpec,
    ) -> Result<BTreeMap<PartitionName, i64>, ClientError> {
        self.offsets_but(Some(KAFKA_STORAGE_ERROR), parts, isolation, at).await
    }

    /// Partitions that answer with the error `without` are left out.
    async fn offsets_but(
        &mut self,
        without: Option<i16>,
        parts: &[PartitionName],
        isolation: Isolation,
        at: OffsetSpec,
    ) -> Result<BTreeMap<PartitionName, i64>, ClientError> {
        let mut by_leader: BTreeMap<i32, Vec<&PartitionName>> = BTreeMap::new();
        for part in parts {
            by_leader.entry(self.find(&Recipient::Leader(part.clone())).await?).or_default().push(part);
        }
        let mut offsets = BTreeMap::new();
        for own in by_leader.values() {
            let Some(first) = own.first() else { continue };
            let request = request(own, isolation, at);
            let code = |answer: &ListOffsetsResponse| {
                let mut codes = answer.topics.iter().flat_map(|topic| &topic.partitions).map(|own| own.error_code);
                codes.find(|code| *code != 0 && Some(*code) != without).unwrap_or(0)
            };
            let answer = self.call_with_retry(&Recipient::Leader((*first).clone()), 2..=7, &request, code).await?;
            let found = answer.topics.iter().flat_map(|topic| topic.partitions.iter().map(|own| (&topic.name, own)));
            let found = found.filter(|(_, own)| own.offset >= 0);
            offsets.extend(found.map(|(topic, own)| (PartitionName::new(topic, own.partition_index), own.offset)));
        }
        Ok(offsets)
    }
}

fn topic(own: &MetadataResponseTopic) -> Topic {
    let partition = |own: &MetadataResponsePartition| Partition {
        index: own.partition_index,
        leader: own.leader_id.0,
        replicas: own.replica_nodes.len(),
    };
    let mut partitions: Vec<Partition> = own.partitions.iter().map(partition).collect();
    partitions.sort_by_key(|partition| partition.index);
    let name = own.name.as_ref().map(|name| name.to_string()).unwrap_or_default();
    Topic { name, internal: own.is_internal, partitions }
}

fn setting(own: &DescribeConfigsResourceResult) -> Setting {
    let source = match own.config_source {
        1 => SettingOrigin::Topic,
        2..=4 => SettingOrigin::Broker,
        _ => SettingOrigin::Default,
    };
    Setting { name: own.name.to_string(), value: own.value.as_ref().map(ToString::to_string), source }
}

fn request(parts: &[&PartitionName], isolation: Isolation, at: OffsetSpec) -> ListOffsetsRequest {
    let timestamp = match at {
        OffsetSpec::Start => -2,
        OffsetSpec::End => -1,
        OffsetSpec::Since(unix_ms) => unix_ms,
    };
    let mut topics: BTreeMap<&str, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for part in parts {
        let own = ListOffsetsPartition::default().with_partition_index(part.index).with_timestamp(timestamp);
        topics.entry(&part.topic).or_default().push(own);
    }
    let topic =
        |(name, partitions)| ListOffsetsTopic::default().with_name(text(name).into()).with_partitions(partitions);
    ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_isolation_level(isolation.level())
        .with_topics(topics.into_iter().map(topic).collect())
}
