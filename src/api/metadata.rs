//! Metadata (3): where everything is, and topics made by being mentioned.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse};
use kafka_protocol::protocol::StrBytes;

use super::codes::Codes;
use super::rights::Rights;
use super::service::Reply;
use super::{Call, Ctx};
use crate::engine::access::{Operation, ResourceType};
use crate::engine::catalog::{AutoCreate, Catalog, CreateTopic, MetadataLookup, Topic};
use crate::engine::{Refusal, TopicId};
use crate::runtime::broker::Identity;

#[cfg(test)]
mod tests;

/// The first version that may ask for a topic by its id; versions 10 and 11 have room for one and take none (M-205).
const ASKS_BY_ID_SINCE: i16 = 12;

/// What is asked for.
#[derive(Debug, PartialEq, Eq)]
enum TopicSelection {
    /// Every topic there is.
    All,
    /// These, each named once.
    Listed(Vec<RequestedTopic>),
    /// What this version does not have: nothing else of the request is answered.
    Invalid,
}

/// One topic, by what the client knows of it. An id stands before a name.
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

pub(super) async fn answer(ctx: &Ctx, call: &Call) -> Reply {
    let request: MetadataRequest = match call.decode() {
        Ok(request) => request,
        Err(close) => return close,
    };
    let mut codes = Codes::new(ctx, call);
    let (mut response, rights) = (cluster(ctx, call), call.rights(ctx));
    response.topics = match asked(&request, call.version) {
        TopicSelection::Invalid => return call.encode(&nonsense(request, codes.of(Some(Refusal::InvalidRequest)))),
        TopicSelection::All => {
            visible(rights, ctx.broker.catalog().iter()).map(|topic| complete(topic, ctx.broker.identity())).collect()
        }
        TopicSelection::Listed(wanted) => {
            let found = find(ctx, rights, &wanted, auto_create(ctx, &request)).await;
            let shown = wanted.into_iter().zip(found).map(|(wanted, found)| match found {
                Ok(topic) => complete(&topic, ctx.broker.identity()),
                Err(refusal) => absent(wanted, codes.of(Some(refusal))),
            });
            shown.collect()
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

/// The one broker, at the address of the listener the request came by (M-209).
pub(super) fn cluster(ctx: &Ctx, call: &Call) -> MetadataResponse {
    let identity = ctx.broker.identity();
    let node = BrokerId(identity.node_id);
    let (host, port) = ctx.address_for(&call.peer.listener);
    let broker = MetadataResponseBroker::default()
        .with_node_id(node)
        .with_host(StrBytes::from_string(host.to_owned()))
        .with_port(i32::from(port));
    MetadataResponse::default()
        .with_brokers(vec![broker])
        .with_cluster_id(Some(StrBytes::from_string(identity.cluster_id.clone())))
        .with_controller_id(node)
}

/// The topics that the principal may describe.
pub(super) fn visible<'a>(
    rights: Rights<'_>,
    topics: impl Iterator<Item = &'a Arc<Topic>>,
) -> impl Iterator<Item = &'a Arc<Topic>> {
    let topics = rights.may_describe_any(ResourceType::Topic).then_some(topics).into_iter().flatten();
    topics.filter(move |topic| rights.may_describe(ResourceType::Topic, topic.name.as_str()))
}

/// M-204, M-205, M-207.
fn asked(request: &MetadataRequest, version: i16) -> TopicSelection {
    let topics = match &request.topics {
        None => return TopicSelection::All,
        Some(topics) if topics.is_empty() && version == 0 => return TopicSelection::All,
        Some(topics) => topics,
    };
    if version < ASKS_BY_ID_SINCE && topics.iter().any(|topic| !topic.topic_id.is_nil() || topic.name.is_none()) {
        return TopicSelection::Invalid;
    }
    let mut seen = BTreeSet::new();
    TopicSelection::Listed(topics.iter().map(wanted).filter(|wanted| seen.insert(wanted.clone())).collect())
}

/// Every topic as it was named, with the same error, and nothing of the cluster.
fn nonsense(request: MetadataRequest, code: i16) -> MetadataResponse {
    let topic = |asked: MetadataRequestTopic| {
        let topic = MetadataResponseTopic::default().with_topic_id(asked.topic_id).with_error_code(code);
        topic.with_name(Some(asked.name.unwrap_or_default()))
    };
    let topics = request.topics.unwrap_or_default().into_iter().map(topic).collect();
    MetadataResponse::default().with_topics(topics)
}

fn wanted(topic: &MetadataRequestTopic) -> RequestedTopic {
    match &topic.name {
        _ if !topic.topic_id.is_nil() => RequestedTopic::Id(TopicId(topic.topic_id.into_bytes())),
        Some(name) => RequestedTopic::Name(name.0.clone()),
        None => RequestedTopic::Neither,
    }
}

/// M-210. Below version 4 the request has no such flag and the codec reads it as true (M-207).
fn auto_create(ctx: &Ctx, request: &MetadataRequest) -> AutoCreate {
    if ctx.config.topics.auto_create && request.allow_auto_topic_creation {
        AutoCreate::Allowed
    } else {
        AutoCreate::Forbidden
    }
}

/// These topics, in their order; those that are to be made are there when this comes back (M-213). Only a name makes one.
async fn find(
    ctx: &Ctx,
    rights: Rights<'_>,
    wanted: &[RequestedTopic],
    auto_create: AutoCreate,
) -> Vec<Result<Arc<Topic>, Refusal>> {
    let look = |catalog: &Catalog, auto_create| {
        let one = |wanted: &RequestedTopic| match wanted {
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
        wanted.iter().map(one).collect::<Vec<_>>()
    };
    let first = look(&ctx.broker.catalog(), auto_create);
    let missing = wanted.iter().zip(&first).filter(|(_, found)| matches!(found, Ok(MetadataLookup::Create(_))));
    let specs: Vec<CreateTopic> =
        missing.filter_map(|(wanted, _)| wanted.name()).map(CreateTopic::by_defaults).collect();
    if specs.is_empty() {
        return first.into_iter().map(|found| found.and_then(existing)).collect();
    }
    let refused = make(ctx, specs).await;
    // Looked up again, for another client may have made the same topic a moment before, and that one serves as well.
    let mut now = look(&ctx.broker.catalog(), AutoCreate::Forbidden).into_iter();
    let again = wanted.iter().zip(first).map(|(wanted, before)| match (before, now.next()) {
        (Err(refusal), _) => Err(refusal),
        (Ok(_), Some(Ok(MetadataLookup::Exists(topic)))) => Ok(topic),
        (Ok(_), _) => {
            let told = wanted.name().and_then(|name| refused.get(name)).copied();
            Err(told.unwrap_or(Refusal::UnknownTopicOrPartition))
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

/// Makes topics, and says what those that were not made are told. A client that does not know better comes again for
/// all of these but the name that no topic can have.
async fn make(ctx: &Ctx, specs: Vec<CreateTopic>) -> BTreeMap<String, Refusal> {
    let names: Vec<String> = specs.iter().map(|spec| spec.name.clone()).collect();
    match ctx.broker.create_topics(specs).await {
        Ok(made) => {
            let no_room = made.iter().filter(|(_, result)| matches!(result, Err((Refusal::KafkaStorageError, _))));
            for (topic, _) in no_room {
                tracing::warn!(topic, "not made at its first use: too little room on the disk");
            }
            let refused = made.into_iter().filter_map(|(name, result)| result.err().map(|(why, _)| (name, told(why))));
            refused.collect()
        }
        Err(_stopping) => names.into_iter().map(|name| (name, Refusal::LeaderNotAvailable)).collect(),
    }
}

fn told(refusal: Refusal) -> Refusal {
    if refusal == Refusal::InvalidTopic { refusal } else { Refusal::UnknownTopicOrPartition }
}

/// M-208: the one broker leads every partition and is its only replica.
fn complete(topic: &Topic, identity: &Identity) -> MetadataResponseTopic {
    let node = BrokerId(identity.node_id);
    let partition = |(index, _)| {
        MetadataResponsePartition::default()
            .with_partition_index(index)
            .with_leader_id(node)
            .with_leader_epoch(identity.incarnation)
            .with_replica_nodes(vec![node])
            .with_isr_nodes(vec![node])
    };
    MetadataResponseTopic::default()
        .with_name(Some(StrBytes::from_string(topic.name.as_str().to_owned()).into()))
        .with_topic_id(uuid::Uuid::from_bytes(topic.id.0))
        .with_is_internal(topic.is_internal())
        .with_partitions(topic.numbered_parts().map(partition).collect())
}

/// Named as the client named it (M-206).
fn absent(wanted: RequestedTopic, code: i16) -> MetadataResponseTopic {
    let topic = MetadataResponseTopic::default().with_error_code(code);
    match wanted {
        RequestedTopic::Name(name) => topic.with_name(Some(name.into())),
        RequestedTopic::Id(id) => topic.with_name(None).with_topic_id(uuid::Uuid::from_bytes(id.0)),
        RequestedTopic::Neither => topic.with_name(None),
    }
}
