//! CreateTopics (19).

use std::sync::Arc;

use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use kafka_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::catalog::{
    ConfigEntry, ConfigValue, CreateTopic, TopicCreator, TopicDefaults, TopicReplicas, TopicSettings, check_name,
};
use oncelog_engine::{Refusal, SortedMap};
use oncelog_runtime::messages::CreatedTopic;

use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::rights::{DENIED, split};

#[cfg(test)]
mod tests;

/// The first version whose response has the settings, partition count and replication factor (M-226).
const SETTINGS_SINCE: i16 = 5;

/// The request's timeout is ignored, because the topics exist before the response is sent (M-228).
pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: CreateTopicsRequest = call.decode()?;
    let rights = call.rights(ctx);
    let (requested, denied) = split(request.topics, |topic| rights.cluster_or_topic(Operation::Create, &topic.name));
    let denied = denied_once(denied.into_iter().map(|(topic, refusal)| (topic.name.to_string(), refusal)));
    let brokers = super::nodes::brokers(ctx);
    let registered = brokers.registered.iter().copied().collect();
    let specs: Vec<CreateTopic> =
        requested.iter().map(|topic| spec(topic, &registered, request.validate_only)).collect();
    let given = if call.version >= SETTINGS_SINCE { given(&specs) } else { SortedMap::new() };
    let replicas: SortedMap<String, TopicReplicas> =
        specs.iter().map(|spec| (spec.name.clone(), TopicReplicas::requested(spec))).collect();
    let results =
        if specs.is_empty() { Ok(Vec::new()) } else { ctx.broker.create_topics(Some(&call.author()), specs).await };
    let results = match results {
        Ok(results) => results,
        Err(_stopping) => requested.iter().map(|topic| (topic.name.to_string(), Err(unavailable()))).collect(),
    };
    let mut codes = Codes::new(ctx, call);
    let hides_settings = |name: &str| {
        call.version >= SETTINGS_SINCE && !rights.allow(Operation::DescribeConfigs, ResourceType::Topic, name)
    };
    // This is what Metadata shows, which may differ from what was requested (M-230).
    let factor = |name: &str| i16::try_from(brokers.replicas_of(replicas.get(name), 0).len()).unwrap_or(i16::MAX);
    let topics = results.into_iter().chain(denied).map(|(name, result)| match result {
        Ok(created) if hides_settings(&name) => {
            bare(&created).with_topic_config_error_code(call.code(Refusal::TopicAuthorizationFailed))
        }
        Ok(created) => success(created, given.get(&name).map_or(&[], Vec::as_slice), ctx.broker.defaults())
            .with_replication_factor(factor(&name)),
        // A valid name is refused only for a collision, and that message names the other topic.
        Err((Refusal::InvalidTopic, _)) if !rights.are_unrestricted() && check_name(&name).is_ok() => {
            let message = format!("Topic '{name}' collides with another: the names differ only in '.' and '_'.");
            failure(name, codes.of(Some(Refusal::InvalidTopic)), message)
        }
        Err((refusal, message)) => {
            let code = codes.at(&name, None, refusal, Some(&message));
            failure(name, code, message)
        }
    });
    let response = CreateTopicsResponse::default().with_topics(topics.collect());
    call.encode(&response)
}

/// Returns one result for each denied name. As in Kafka, a duplicate is reported as invalid, not as denied (M-221).
pub(super) fn denied_once<T>(
    denied: impl Iterator<Item = (String, Refusal)>,
) -> SortedMap<String, Result<T, (Refusal, String)>> {
    let mut results = SortedMap::new();
    for (name, refusal) in denied {
        let (refusal, message) = if results.contains_key(&name) {
            (Refusal::InvalidRequest, "Duplicate topic name.")
        } else {
            (refusal, DENIED)
        };
        results.insert(name, Err((refusal, message.to_owned())));
    }
    results
}

fn unavailable() -> (Refusal, String) {
    // Admin clients do not expect coordinator errors here, but they can retry REQUEST_TIMED_OUT.
    (Refusal::RequestTimedOut, "The broker cannot create topics at present.".to_owned())
}

fn spec(topic: &CreatableTopic, registered: &Arc<[i32]>, validate_only: bool) -> CreateTopic {
    let brokers = |ids: &[kafka_protocol::messages::BrokerId]| ids.iter().map(|id| id.0).collect();
    CreateTopic {
        name: topic.name.to_string(),
        partitions: Some(topic.num_partitions),
        replication_factor: topic.replication_factor,
        assignments: topic.assignments.iter().map(|one| (one.partition_index, brokers(&one.broker_ids))).collect(),
        registered: Arc::clone(registered),
        configs: (topic.configs.iter())
            .map(|config| (config.name.to_string(), config.value.as_ref().map(ToString::to_string)))
            .collect(),
        validate_only,
        by: TopicCreator::Client,
    }
}

type RequestedConfigs = Vec<(String, Option<String>)>;

/// Returns the requested settings by topic name. Duplicate names do not matter, because they are never created.
fn given(specs: &[CreateTopic]) -> SortedMap<String, RequestedConfigs> {
    specs.iter().map(|spec| (spec.name.clone(), spec.configs.clone())).collect()
}

/// Builds the result for a created topic, with its settings (M-226, M-227).
fn success(
    created: CreatedTopic,
    given: &[(String, Option<String>)],
    defaults: &TopicDefaults,
) -> CreatableTopicResult {
    let settings = TopicSettings::of(given, &defaults.levels).unwrap_or_default();
    let configs = settings.describe(None, defaults).into_iter().map(config).collect();
    bare(&created).with_num_partitions(created.partitions).with_configs(Some(configs))
}

/// A created topic without its counts and settings.
fn bare(created: &CreatedTopic) -> CreatableTopicResult {
    CreatableTopicResult::default()
        .with_name(StrBytes::from_string(created.name.as_str().to_owned()).into())
        .with_topic_id(uuid::Uuid::from_bytes(created.id.0))
        .with_error_message(None)
}

fn config(entry: ConfigEntry) -> CreatableTopicConfigs {
    let (value, is_sensitive) = match entry.value {
        ConfigValue::Text(text) => (Some(StrBytes::from_string(text)), false),
        ConfigValue::Absent => (None, false),
        ConfigValue::Secret => (None, true),
    };
    CreatableTopicConfigs::default()
        .with_name(StrBytes::from_string(entry.name))
        .with_value(value)
        .with_read_only(entry.read_only)
        .with_config_source(entry.source.code())
        .with_is_sensitive(is_sensitive)
}

fn failure(name: String, code: i16, message: String) -> CreatableTopicResult {
    CreatableTopicResult::default()
        .with_name(StrBytes::from_string(name).into())
        .with_error_code(code)
        .with_error_message(Some(StrBytes::from_string(message)))
}
