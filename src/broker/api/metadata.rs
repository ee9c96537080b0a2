//! Metadata (3) describes the broker and its topics, and auto-creates missing topics.

use std::sync::Arc;

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::catalog::{AutoCreate, Catalog, CreateTopic, MetadataLookup, Topic};
use oncelog_engine::{Refusal, SortedMap, SortedSet, TopicId};
use oncelog_runtime::audit::ChangeAuthor;

use super::ctx::{Call, CloseConnection, Codes, Ctx, HandlerResult};
use super::nodes::{self, Node, Placement};
use super::rights::Rights;

#[cfg(test)]
mod tests;

/// The first version that accepts topic ids. Versions 10 and 11 have the field but must not use it (M-205).
const TOPIC_IDS_SINCE: i16 = 12;

const PARTITION_BYTES: usize = 256;

#[derive(Debug, PartialEq, Eq)]
enum TopicSelection {
    All,
    /// The listed topics, without duplicates.
    Listed(Vec<RequestedTopic>),
    /// The request uses a topic id or a null name in a version that forbids it, so all of it is refused.
    Invalid,
}

/// A topic as the client identifies it. An id takes precedence over a name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum RequestedTopic {
    Name(StrBytes),
    Id(TopicId),
    Neither,
}

impl RequestedTopic {
    fn name(&self) -> Option<&str> {
        match self {
            Self::Name(name) => Some(name),
            Self::Id(_) | Self::Neither => None,
        }
    }
}

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: MetadataRequest = call.decode()?;
    ctx.note_application(call);
    let mut codes = Codes::new(ctx, call);
    let (mut response, placement) = cluster(ctx, call);
    let rights = call.rights(ctx);
    response.topics = match select_topics(&request, call.version) {
        TopicSelection::Invalid => {
            return call.encode(&invalid_response(request, codes.of(Some(Refusal::InvalidRequest))));
        }
        TopicSelection::All => {
            visible(rights, ctx.broker.catalog().iter()).map(|topic| describe_topic(topic, &placement)).collect()
        }
        TopicSelection::Listed(requested) => {
            let found = find(ctx, &call.author(), rights, &requested, auto_create(ctx, &request)).await;
            let described = requested.into_iter().zip(found).map(|(requested, found)| match found {
                // This tells its readers that the history is off (T-632).
                Ok(topic) if topic.is_history() && !ctx.broker.defaults().has_history => {
                    describe_topic(&topic, &placement).with_is_internal(false)
                }
                Ok(topic) => describe_topic(&topic, &placement),
                Err(refusal) => {
                    let code = match requested.name().filter(|_| !call.is_own_command()) {
                        Some(name) => codes.at(name, None, refusal, None),
                        None => codes.of(Some(refusal)),
                    };
                    absent(requested, code)
                }
            });
            described.collect()
        }
    };
    if request.include_topic_authorized_operations {
        let denied = call.code(Refusal::TopicAuthorizationFailed);
        for topic in response.topics.iter_mut().filter(|topic| topic.error_code != denied) {
            let name = topic.name.as_ref().map_or("", |name| name.as_str());
            topic.topic_authorized_operations = rights.operations(ResourceType::Topic, name);
        }
    }
    if request.include_cluster_authorized_operations {
        response.cluster_authorized_operations = rights.cluster_operations();
    }
    call.encode(&response)
}

/// Estimates the memory that the existing topics take in the response.
pub(super) fn response_bytes(ctx: &Ctx, call: &Call) -> Result<usize, CloseConnection> {
    let catalog = ctx.broker.catalog();
    let partitions = match select_topics(&call.decode()?, call.version) {
        TopicSelection::Invalid => 0,
        TopicSelection::All => catalog.partition_count().saturating_add(catalog.len()),
        TopicSelection::Listed(requested) => {
            let found = requested.iter().filter_map(|requested| match requested {
                RequestedTopic::Name(name) => catalog.topic(name),
                RequestedTopic::Id(id) => catalog.topic_by_id(*id),
                RequestedTopic::Neither => None,
            });
            found.map(|topic| topic.parts.len()).sum()
        }
    };
    Ok(partitions.saturating_mul(PARTITION_BYTES))
}

/// Describes the brokers, and returns those of every partition.
pub(super) fn cluster(ctx: &Ctx, call: &Call) -> (MetadataResponse, Placement) {
    let nodes::Listed { serving, lingering } = nodes::with_lingering(ctx, call);
    let placement = Placement::on(ctx, serving.iter().map(|node| node.id).collect());
    let identity = ctx.broker.identity();
    let node = BrokerId(identity.node_id);
    let broker = |Node { id, host, port, rack }| {
        MetadataResponseBroker::default().with_node_id(id).with_host(host).with_port(port.into()).with_rack(rack)
    };
    let response = MetadataResponse::default()
        .with_brokers(serving.into_iter().chain(lingering).map(broker).collect())
        .with_cluster_id(Some(StrBytes::from_string(identity.cluster_id.clone())))
        .with_controller_id(node);
    (response, placement)
}

/// The topics that the principal may describe.
pub(super) fn visible<'a>(
    rights: Rights<'_>,
    topics: impl Iterator<Item = &'a Arc<Topic>>,
) -> impl Iterator<Item = &'a Arc<Topic>> {
    let topics = rights.may_describe_any(ResourceType::Topic).then_some(topics).into_iter().flatten();
    topics.filter(move |topic| !topic.is_history() && rights.may_describe(ResourceType::Topic, topic.name.as_str()))
}

/// Determines which topics the request selects (M-204, M-205, M-207).
fn select_topics(request: &MetadataRequest, version: i16) -> TopicSelection {
    let topics = match &request.topics {
        None => return TopicSelection::All,
        Some(topics) if topics.is_empty() && version == 0 => return TopicSelection::All,
        Some(topics) => topics,
    };
    if version < TOPIC_IDS_SINCE && topics.iter().any(|topic| !topic.topic_id.is_nil() || topic.name.is_none()) {
        return TopicSelection::Invalid;
    }
    let mut seen = SortedSet::new();
    TopicSelection::Listed(
        topics.iter().map(requested_topic).filter(|requested| seen.insert(requested.clone())).collect(),
    )
}

/// Echoes every requested topic with the same error, and omits the cluster's details.
fn invalid_response(request: MetadataRequest, code: i16) -> MetadataResponse {
    let topic = |requested: MetadataRequestTopic| {
        let topic = MetadataResponseTopic::default().with_topic_id(requested.topic_id).with_error_code(code);
        topic.with_name(Some(requested.name.unwrap_or_default()))
    };
    let topics = request.topics.unwrap_or_default().into_iter().map(topic).collect();
    MetadataResponse::default().with_topics(topics)
}

fn requested_topic(topic: &MetadataRequestTopic) -> RequestedTopic {
    match &topic.name {
        _ if !topic.topic_id.is_nil() => RequestedTopic::Id(TopicId(topic.topic_id.into_bytes())),
        Some(name) => RequestedTopic::Name(name.0.clone()),
        None => RequestedTopic::Neither,
    }
}

/// Both broker and client must allow auto-creation (M-210). Before version 4 the client's flag is true (M-207).
fn auto_create(ctx: &Ctx, request: &MetadataRequest) -> AutoCreate {
    if ctx.config.topics.auto_create && request.allow_auto_topic_creation {
        AutoCreate::Allowed
    } else {
        AutoCreate::Forbidden
    }
}

/// Looks up the topics in order. Only topics requested by name are auto-created, and they exist on return (M-213).
async fn find(
    ctx: &Ctx,
    by: &ChangeAuthor,
    rights: Rights<'_>,
    requested: &[RequestedTopic],
    auto_create: AutoCreate,
) -> Vec<Result<Arc<Topic>, Refusal>> {
    let look_up = |catalog: &Catalog, auto_create| {
        let one = |requested: &RequestedTopic| match requested {
            RequestedTopic::Name(name) => {
                rights.topic(Operation::Describe, name)?;
                if matches!(auto_create, AutoCreate::Allowed) && catalog.topic(name).is_none() {
                    rights.cluster_or_topic(Operation::Create, name)?;
                }
                catalog.lookup(name, auto_create, ctx.broker.defaults())
            }
            RequestedTopic::Id(id) => {
                rights.topic_ids()?;
                let topic = catalog.topic_by_id(*id).ok_or(Refusal::UnknownTopicId)?;
                rights
                    .topic(Operation::Describe, topic.name.as_str())
                    .map(|()| MetadataLookup::Exists(Arc::clone(topic)))
            }
            RequestedTopic::Neither => Err(Refusal::InvalidRequest),
        };
        requested.iter().map(one).collect::<Vec<_>>()
    };
    let first = look_up(&ctx.broker.catalog(), auto_create);
    let missing = requested.iter().zip(&first).filter(|(_, found)| matches!(found, Ok(MetadataLookup::Create(_))));
    let specs: Vec<CreateTopic> =
        missing.filter_map(|(requested, _)| requested.name()).map(CreateTopic::by_defaults).collect();
    if specs.is_empty() {
        return first.into_iter().map(|found| found.and_then(existing)).collect();
    }
    let refused = create(ctx, by, specs).await;
    // Look the topics up again, because another client may have created one of them first.
    let mut now = look_up(&ctx.broker.catalog(), AutoCreate::Forbidden).into_iter();
    let again = requested.iter().zip(first).map(|(requested, before)| match (before, now.next()) {
        (Err(refusal), _) => Err(refusal),
        (Ok(_), Some(Ok(MetadataLookup::Exists(topic)))) => Ok(topic),
        (Ok(_), _) => {
            let reported = requested.name().and_then(|name| refused.get(name)).copied();
            Err(reported.unwrap_or(Refusal::UnknownTopicOrPartition))
        }
    });
    again.collect()
}

fn existing(named: MetadataLookup) -> Result<Arc<Topic>, Refusal> {
    match named {
        MetadataLookup::Exists(topic) => Ok(topic),
        MetadataLookup::Create(_) => Err(Refusal::UnknownTopicOrPartition),
    }
}

/// Creates topics and returns the errors of those that failed. Clients retry all of these except an invalid name.
async fn create(ctx: &Ctx, by: &ChangeAuthor, specs: Vec<CreateTopic>) -> SortedMap<String, Refusal> {
    let names: Vec<String> = specs.iter().map(|spec| spec.name.clone()).collect();
    match ctx.broker.create_topics(Some(by), specs).await {
        Ok(created) => {
            let disk_full = created.iter().filter(|(_, result)| matches!(result, Err((Refusal::KafkaStorageError, _))));
            for (topic, _) in disk_full {
                tracing::warn!(topic, "cannot auto-create the topic: {}", ctx.broker.low_space_reason());
            }
            let refused = created
                .into_iter()
                .filter_map(|(name, result)| result.err().map(|(why, _)| (name, auto_create_error(why))));
            refused.collect()
        }
        Err(_stopping) => names.into_iter().map(|name| (name, Refusal::LeaderNotAvailable)).collect(),
    }
}

fn auto_create_error(refusal: Refusal) -> Refusal {
    if refusal == Refusal::InvalidTopic { refusal } else { Refusal::UnknownTopicOrPartition }
}

/// This broker leads every partition (M-208).
fn describe_topic(topic: &Topic, placement: &Placement) -> MetadataResponseTopic {
    let partition = |(index, _)| {
        let replicas = placement.replicas(topic, index);
        MetadataResponsePartition::default()
            .with_partition_index(index)
            .with_leader_id(placement.leader())
            .with_leader_epoch(topic.leader_epoch(placement.incarnation))
            .with_replica_nodes(replicas.all)
            .with_isr_nodes(replicas.in_sync)
            .with_offline_replicas(replicas.offline)
    };
    MetadataResponseTopic::default()
        .with_name(Some(StrBytes::from_string(topic.name.as_str().to_owned()).into()))
        .with_topic_id(uuid::Uuid::from_bytes(topic.id.0))
        .with_is_internal(topic.is_internal())
        .with_partitions(topic.numbered_parts().map(partition).collect())
}

/// Builds an error entry that identifies the topic as the client did (M-206).
fn absent(requested: RequestedTopic, code: i16) -> MetadataResponseTopic {
    let topic = MetadataResponseTopic::default().with_error_code(code);
    match requested {
        RequestedTopic::Name(name) => topic.with_name(Some(name.into())),
        RequestedTopic::Id(id) => topic.with_name(None).with_topic_id(uuid::Uuid::from_bytes(id.0)),
        RequestedTopic::Neither => topic.with_name(None),
    }
}
