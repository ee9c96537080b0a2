//! Requests that create and delete topics, delete records and groups, and change settings and quotas.

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    AlterClientQuotasRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteGroupsRequest, DeleteGroupsResponse,
    DeleteRecordsRequest, DeleteRecordsResponse, DeleteTopicsRequest, IncrementalAlterConfigsRequest,
};

use oncelog_engine::quota::QuotaChange;

use super::cluster::{RequestRecipient, text};
use super::codes::{NOT_CONTROLLER, TOPIC_ALREADY_EXISTS};
use super::{ClientError, ClusterClient, ConfigResource, PartitionName};

const SET: i8 = 0;
const DELETE: i8 = 1;

const TIMEOUT_MS: i32 = 10_000;

impl ClusterClient {
    /// Creates a topic. A partition count of -1 selects the broker's default.
    pub async fn create_topic(
        &mut self,
        name: &str,
        partitions: i32,
        settings: &[(&str, &str)],
    ) -> Result<(), ClientError> {
        self.create_replicated_topic(name, partitions, -1, settings).await
    }

    /// The same with a replication factor, for which -1 selects the default too.
    pub async fn create_replicated_topic(
        &mut self,
        name: &str,
        partitions: i32,
        replicas: i16,
        settings: &[(&str, &str)],
    ) -> Result<(), ClientError> {
        let setting = |(name, value): &(&str, &str)| {
            CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
        };
        let topic = CreatableTopic::default()
            .with_name(text(name).into())
            .with_num_partitions(partitions)
            .with_replication_factor(replicas)
            .with_configs(settings.iter().map(setting).collect());
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
        let controller = self.controller().await?;
        let response = self.call_node(controller, 4..=7, &request).await?;
        let result = response
            .topics
            .first()
            .ok_or_else(|| ClientError::protocol("CreateTopics", "the response omits the topic"))?;
        ClientError::check_code("CreateTopics", result.error_code, result.error_message.as_ref())
    }

    /// Creates a topic unless it exists.
    pub async fn ensure_topic(
        &mut self,
        name: &str,
        partitions: i32,
        settings: &[(&str, &str)],
    ) -> Result<(), ClientError> {
        match self.create_topic(name, partitions, settings).await {
            Err(failure) if failure.code() == Some(TOPIC_ALREADY_EXISTS) => Ok(()),
            result => result,
        }
    }

    /// Raises the number of a topic's partitions to `total`.
    pub async fn add_partitions(&mut self, name: &str, total: i32) -> Result<(), ClientError> {
        const API: &str = "CreatePartitions";
        let topic =
            CreatePartitionsTopic::default().with_name(text(name).into()).with_count(total).with_assignments(None);
        let request = CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
        let controller = self.controller().await?;
        let response = self.call_node(controller, 0..=3, &request).await?;
        let result =
            response.results.first().ok_or_else(|| ClientError::protocol(API, "the response omits the topic"))?;
        ClientError::check_code(API, result.error_code, result.error_message.as_ref())
    }

    pub async fn delete_topic(&mut self, name: &str) -> Result<(), ClientError> {
        let names = vec![text(name).into()];
        let request = DeleteTopicsRequest::default().with_topic_names(names).with_timeout_ms(TIMEOUT_MS);
        let controller = self.controller().await?;
        let response = self.call_node(controller, 1..=5, &request).await?;
        let result = response
            .responses
            .first()
            .ok_or_else(|| ClientError::protocol("DeleteTopics", "the response omits the topic"))?;
        ClientError::check_code("DeleteTopics", result.error_code, result.error_message.as_ref())
    }

    /// Deletes the records before an offset, or all for `None`. Returns the new log start offset.
    pub async fn delete_records(&mut self, part: &PartitionName, before: Option<i64>) -> Result<i64, ClientError> {
        let partition =
            DeleteRecordsPartition::default().with_partition_index(part.index).with_offset(before.unwrap_or(-1));
        let topic = DeleteRecordsTopic::default().with_name(text(&part.topic).into()).with_partitions(vec![partition]);
        let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
        let first = |response: &DeleteRecordsResponse| response.topics.first()?.partitions.first().cloned();
        let code = |response: &DeleteRecordsResponse| first(response).map_or(0, |result| result.error_code);
        let response = self.call_with_retry(&RequestRecipient::Leader(part.clone()), 0..=2, &request, code).await?;
        let result = first(&response)
            .ok_or_else(|| ClientError::protocol("DeleteRecords", "the response omits the partition"))?;
        Ok(result.low_watermark)
    }

    /// Changes the settings of a topic or group atomically. `None` resets a setting to its default.
    pub async fn alter_settings(
        &mut self,
        of: ConfigResource,
        name: &str,
        settings: &[(&str, Option<&str>)],
    ) -> Result<(), ClientError> {
        const API: &str = "IncrementalAlterConfigs";
        let setting = |(name, value): &(&str, Option<&str>)| {
            let setting = AlterableConfig::default().with_name(text(name)).with_value(value.map(text));
            setting.with_config_operation(if value.is_some() { SET } else { DELETE })
        };
        let resource = AlterConfigsResource::default()
            .with_resource_type(of as i8)
            .with_resource_name(text(name))
            .with_configs(settings.iter().map(setting).collect());
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let response = self.call(&RequestRecipient::AnyBroker, 0..=1, &request).await?;
        let result =
            response.responses.first().ok_or_else(|| ClientError::protocol(API, "the response omits the resource"))?;
        ClientError::check_code(API, result.error_code, result.error_message.as_ref())
    }

    pub async fn alter_quota(&mut self, QuotaChange { entity, operations }: &QuotaChange) -> Result<(), ClientError> {
        const API: &str = "AlterClientQuotas";
        let part = |(kind, name): &(String, Option<String>)| {
            EntityData::default().with_entity_type(text(kind)).with_entity_name(name.as_deref().map(text))
        };
        let operation = |(key, rate): &(String, Option<f64>)| {
            OpData::default().with_key(text(key)).with_value(rate.unwrap_or(0.0)).with_remove(rate.is_none())
        };
        let entry = EntryData::default().with_entity(entity.iter().map(part).collect());
        let entries = vec![entry.with_ops(operations.iter().map(operation).collect())];
        let response = self
            .call(&RequestRecipient::AnyBroker, 0..=1, &AlterClientQuotasRequest::default().with_entries(entries))
            .await?;
        let result =
            response.entries.first().ok_or_else(|| ClientError::protocol(API, "the response omits the quota"))?;
        ClientError::check_code(API, result.error_code, result.error_message.as_ref())
    }

    /// Deletes a group and its offsets.
    pub async fn delete_group(&mut self, group: &str) -> Result<(), ClientError> {
        let request = DeleteGroupsRequest::default().with_groups_names(vec![text(group).into()]);
        let code = |response: &DeleteGroupsResponse| {
            response.results.first().map_or(NOT_CONTROLLER, |result| result.error_code)
        };
        self.call_with_retry(&RequestRecipient::Group(group.to_owned()), 0..=2, &request, code).await.map(drop)
    }

    /// Returns the controller's node id. Brokers that forward admin requests may report any node.
    pub(super) async fn controller(&mut self) -> Result<i32, ClientError> {
        Ok(self.metadata(None).await?.controller_id.0)
    }
}
