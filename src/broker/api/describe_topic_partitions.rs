//! DescribeTopicPartitions (75) returns topic metadata in pages (KIP-966).

use std::sync::Arc;

use kafka_protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition as ResponsePartition,
    DescribeTopicPartitionsResponseTopic as ResponseTopic,
};
use kafka_protocol::messages::{DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::catalog::{AutoCreate, Catalog, MetadataLookup, Topic};
use oncelog_engine::{Refusal, SortedSet};

use super::convert::topic as wire_name;
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::metadata::visible;
use super::nodes::{self, Placement};
use super::rights::split;

/// The first partition of a page. If the topic does not exist, the page begins with the next topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct PageStart {
    topic: String,
    partition: i32,
}

type TopicLookup = (StrBytes, Result<Arc<Topic>, Refusal>);

pub(super) fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DescribeTopicPartitionsRequest = call.decode()?;
    let mut codes = Codes::new(ctx, call);
    let names: SortedSet<StrBytes> = request.topics.into_iter().map(|topic| topic.name.0).collect();
    let start = request
        .cursor
        .map(|cursor| PageStart { topic: cursor.topic_name.to_string(), partition: cursor.partition_index });
    let start = start.unwrap_or_default();
    if !is_valid_cursor(&start, &names) {
        let code = codes.of(Some(Refusal::InvalidRequest));
        let topics = names.into_iter().map(|name| absent(name, code)).collect();
        return call.encode(&DescribeTopicPartitionsResponse::default().with_topics(topics));
    }
    let catalog = ctx.broker.catalog();
    let capacity = usize::try_from(request.response_partition_limit)
        .unwrap_or(0)
        .clamp(1, ctx.config.net.max_described_partitions);
    let rights = call.rights(ctx);
    let all_topics = names.is_empty();
    let names = names.into_iter().filter(|name| name.as_str() >= start.topic.as_str());
    let (names, denied) = split(names, |name| rights.topic(Operation::Describe, name));
    let placement = Placement::on(ctx, nodes::ids(ctx, call));
    let (mut topics, next) = if all_topics {
        let all = visible(rights, catalog.iter_from(&start.topic))
            .map(|topic| (wire_name(&topic.name).0, Ok(Arc::clone(topic))));
        page(all, &start, capacity, &placement, &mut codes)
    } else {
        page(named(ctx, &catalog, names), &start, capacity, &placement, &mut codes)
    };
    for topic in &mut topics {
        let name = topic.name.as_ref().map_or("", |name| name.as_str());
        topic.topic_authorized_operations = rights.operations(ResourceType::Topic, name);
    }
    topics.extend(denied.into_iter().map(|(name, refusal)| absent(name, codes.of(Some(refusal)))));
    call.encode(&DescribeTopicPartitionsResponse::default().with_topics(topics).with_next_cursor(next))
}

/// A cursor needs a non-negative partition and, if the request lists topics, one of those topics (M-236).
fn is_valid_cursor(start: &PageStart, names: &SortedSet<StrBytes>) -> bool {
    let is_first = *start == PageStart::default();
    is_first || (start.partition >= 0 && (names.is_empty() || names.contains(start.topic.as_bytes())))
}

fn named<'a>(ctx: &'a Ctx, catalog: &'a Catalog, names: Vec<StrBytes>) -> impl Iterator<Item = TopicLookup> + use<'a> {
    names.into_iter().map(move |name| {
        let found = match catalog.lookup(&name, AutoCreate::Forbidden, ctx.broker.defaults()) {
            Ok(MetadataLookup::Exists(topic)) => Ok(topic),
            Ok(MetadataLookup::Create(_)) => Err(Refusal::UnknownTopicOrPartition),
            Err(refusal) => Err(refusal),
        };
        (name, found)
    })
}

/// Builds a page of at most `capacity` partitions, and the cursor of the next page if there is one.
fn page(
    found: impl Iterator<Item = TopicLookup>,
    start: &PageStart,
    mut capacity: usize,
    placement: &Placement,
    codes: &mut Codes<'_>,
) -> (Vec<ResponseTopic>, Option<Cursor>) {
    let mut topics = Vec::new();
    for (name, found) in found {
        let first = if name.as_str() == start.topic { start.partition } else { 0 };
        if capacity == 0 {
            return (topics, Some(cursor(name, first)));
        }
        let topic = match found {
            Ok(topic) => topic,
            Err(refusal) => {
                topics.push(absent(name, codes.of(Some(refusal))));
                continue;
            }
        };
        let rest = first..topic.partition_count();
        let indexes: Vec<i32> = rest.clone().take(capacity).collect();
        capacity = capacity.saturating_sub(indexes.len());
        let next = rest.start.saturating_add(i32::try_from(indexes.len()).unwrap_or(i32::MAX));
        topics.push(present(&topic, indexes, placement));
        if next < rest.end {
            return (topics, Some(cursor(name, next)));
        }
    }
    (topics, None)
}

fn cursor(name: StrBytes, partition: i32) -> Cursor {
    Cursor::default().with_topic_name(name.into()).with_partition_index(partition)
}

/// The leader is always in sync, so the lists of eligible leader replicas are empty (M-237).
fn present(topic: &Topic, partitions: Vec<i32>, placement: &Placement) -> ResponseTopic {
    let partition = |index| {
        let replicas = placement.replicas(topic, index);
        ResponsePartition::default()
            .with_partition_index(index)
            .with_leader_id(placement.leader())
            .with_leader_epoch(topic.leader_epoch(placement.incarnation))
            .with_replica_nodes(replicas.all)
            .with_isr_nodes(replicas.in_sync)
            .with_offline_replicas(replicas.offline)
            .with_eligible_leader_replicas(Some(Vec::new()))
            .with_last_known_elr(Some(Vec::new()))
    };
    ResponseTopic::default()
        .with_name(Some(wire_name(&topic.name)))
        .with_topic_id(uuid::Uuid::from_bytes(topic.id.0))
        .with_is_internal(topic.is_internal())
        .with_partitions(partitions.into_iter().map(partition).collect())
}

fn absent(name: StrBytes, code: i16) -> ResponseTopic {
    ResponseTopic::default().with_name(Some(name.into())).with_error_code(code)
}
