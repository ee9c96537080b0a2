//! What is changed by administrators: topics, their settings, and whole groups.

use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    CreateTopicsRequest, DeleteGroupsRequest, DeleteGroupsResponse, DeleteTopicsRequest, IncrementalAlterConfigsRequest,
};

use super::cluster::{Recipient, text};
use super::{ClientError, Cluster, TOPIC};

const TOPIC_ALREADY_EXISTS: i16 = 36;
const NOT_CONTROLLER: i16 = 41;

const SET: i8 = 0;
const DELETE: i8 = 1;

/// How long the broker may take, in milliseconds.
const WITHIN_MS: i32 = 10_000;

impl Cluster {
    /// Makes a topic. Partitions of -1 are as many as the broker gives a topic by itself.
    ///
    /// # Errors
    /// As [`Cluster::call`], or refused.
    pub async fn create_topic(
        &mut self,
        name: &str,
        partitions: i32,
        settings: &[(&str, &str)],
    ) -> Result<(), ClientError> {
        let setting = |(name, value): &(&str, &str)| {
            CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
        };
        let topic = CreatableTopic::default()
            .with_name(text(name).into())
            .with_num_partitions(partitions)
            .with_replication_factor(-1)
            .with_configs(settings.iter().map(setting).collect());
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(WITHIN_MS);
        let whom = self.controller().await?;
        let answer = self.call_node(whom, 4..=7, &request).await?;
        let own =
            answer.topics.first().ok_or_else(|| ClientError::protocol("CreateTopics", "the topic is left out"))?;
        ClientError::check_code("CreateTopics", own.error_code, own.error_message.as_ref())
    }

    /// Makes a topic unless there is one of that name.
    ///
    /// # Errors
    /// As [`Cluster::create_topic`].
    pub async fn ensure_topic(
        &mut self,
        name: &str,
        partitions: i32,
        settings: &[(&str, &str)],
    ) -> Result<(), ClientError> {
        match self.create_topic(name, partitions, settings).await {
            Err(failure) if failure.code() == Some(TOPIC_ALREADY_EXISTS) => Ok(()),
            made => made,
        }
    }

    /// Removes a topic.
    ///
    /// # Errors
    /// As [`Cluster::create_topic`].
    pub async fn delete_topic(&mut self, name: &str) -> Result<(), ClientError> {
        let names = vec![text(name).into()];
        let request = DeleteTopicsRequest::default().with_topic_names(names).with_timeout_ms(WITHIN_MS);
        let whom = self.controller().await?;
        let answer = self.call_node(whom, 1..=5, &request).await?;
        let own =
            answer.responses.first().ok_or_else(|| ClientError::protocol("DeleteTopics", "the topic is left out"))?;
        ClientError::check_code("DeleteTopics", own.error_code, own.error_message.as_ref())
    }

    /// Gives a topic these settings, all or none; `None` takes the topic's own value away.
    ///
    /// # Errors
    /// As [`Cluster::create_topic`].
    pub async fn alter_topic(&mut self, name: &str, settings: &[(&str, Option<&str>)]) -> Result<(), ClientError> {
        const WHAT: &str = "IncrementalAlterConfigs";
        let setting = |(name, value): &(&str, Option<&str>)| {
            let setting = AlterableConfig::default().with_name(text(name)).with_value(value.map(text));
            setting.with_config_operation(if value.is_some() { SET } else { DELETE })
        };
        let resource = AlterConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(text(name))
            .with_configs(settings.iter().map(setting).collect());
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let answer = self.call(&Recipient::AnyBroker, 0..=1, &request).await?;
        let own = answer.responses.first().ok_or_else(|| ClientError::protocol(WHAT, "the topic is left out"))?;
        ClientError::check_code(WHAT, own.error_code, own.error_message.as_ref())
    }

    /// Removes a group with its offsets.
    ///
    /// # Errors
    /// As [`Cluster::call_with_retry`].
    pub async fn delete_group(&mut self, group: &str) -> Result<(), ClientError> {
        let request = DeleteGroupsRequest::default().with_groups_names(vec![text(group).into()]);
        let code =
            |answer: &DeleteGroupsResponse| answer.results.first().map_or(NOT_CONTROLLER, |result| result.error_code);
        self.call_with_retry(&Recipient::Group(group.to_owned()), 0..=2, &request, code).await.map(drop)
    }

    /// The node that changes topics; brokers that pass such requests on may name any.
    async fn controller(&mut self) -> Result<i32, ClientError> {
        Ok(self.metadata(None).await?.controller_id.0)
    }
}
