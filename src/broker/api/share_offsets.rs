//! DescribeShareGroupOffsets (90), AlterShareGroupOffsets (91) and DeleteShareGroupOffsets (92) (G-708).

use std::sync::Arc;

use futures_util::future::join_all;
use kafka_protocol::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
};
use kafka_protocol::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic;
use kafka_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use kafka_protocol::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup as DescribedGroup,
    DescribeShareGroupOffsetsResponsePartition as DescribedPartition,
    DescribeShareGroupOffsetsResponseTopic as DescribedTopic,
};
use kafka_protocol::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse, DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse,
};
use uuid::Uuid;

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::catalog::{Catalog, Topic};
use oncelog_engine::coordinator::share_groups::ShareProgress;
use oncelog_engine::{PartitionId, Refusal, SortedMap, SortedSet};
use oncelog_runtime::owners::partition::readable::whole_bounds;

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::topic_keys::Named;

/// The most partitions that a request may list. Each costs ten times its size in the response.
const MAX_LISTED: usize = 100_000;

pub(super) async fn describe(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DescribeShareGroupOffsetsRequest = call.decode()?;
    let mut codes = Codes::new(ctx, call);
    let mut seen = SortedSet::new();
    let mut groups = Vec::new();
    let listed = request.groups.iter().flat_map(|group| group.topics.iter().flatten());
    let is_too_long = listed.map(|topic| topic.partitions.len()).sum::<usize>() > MAX_LISTED;
    // A name of a few bytes can produce kilobytes of response, so each group is answered once.
    for group in request.groups.iter().filter(|group| seen.insert(group.group_id.as_str())) {
        let described =
            if is_too_long { Err(Refusal::InvalidRequest) } else { describe_group(ctx, call, group, &mut codes).await };
        let (refusal, topics) = match described {
            Ok(topics) => (None, topics),
            Err(refusal) => (Some(refusal), Vec::new()),
        };
        let described = DescribedGroup::default().with_group_id(group.group_id.clone()).with_topics(topics);
        groups.push(described.with_error_code(codes.of(refusal)));
    }
    call.encode(&DescribeShareGroupOffsetsResponse::default().with_groups(groups))
}

async fn describe_group(
    ctx: &Ctx,
    call: &Call,
    group: &DescribeShareGroupOffsetsRequestGroup,
    codes: &mut Codes<'_>,
) -> Result<Vec<DescribedTopic>, Refusal> {
    let rights = call.rights(ctx);
    rights.group(Operation::Describe, &group.group_id)?;
    let progress = SortedMap::from_iter(ctx.broker.share_progress(group.group_id.as_str().into()).await?);
    let catalog = ctx.broker.catalog();
    let wanted: Vec<(&str, Vec<i32>)> = match &group.topics {
        Some(topics) => topics.iter().map(|topic| (topic.topic_name.as_str(), topic.partitions.clone())).collect(),
        None => {
            started(&catalog, &progress).filter(|(name, _)| rights.may_describe(ResourceType::Topic, name)).collect()
        }
    };
    let mut read = SortedSet::new();
    for (name, indexes) in &wanted {
        if let Some(topic) = catalog.topic(name).filter(|_| rights.may_describe(ResourceType::Topic, name)) {
            read.extend(indexes.iter().filter_map(|index| topic.part(*index)));
        }
    }
    // A lag needs an open partition, and thousands of them would take long to open one after the other.
    let started = progress.iter().filter(|(part, _)| read.contains(*part));
    let lags = started.map(async |(part, progress)| (*part, (progress.start, lag(ctx, *part, progress).await)));
    let lags = SortedMap::from_iter(join_all(lags).await);
    let mut topics = Vec::new();
    for (name, indexes) in wanted {
        let denial = rights.topic(Operation::Describe, name).err();
        let topic = catalog.topic(name).filter(|_| denial.is_none());
        let mut partitions = Vec::new();
        for index in indexes {
            let (start, lag) = match topic.and_then(|topic| lags.get(&topic.part(index)?)) {
                Some((start, lag)) => (*start, lag.unwrap_or(-1)),
                None => (-1, -1),
            };
            let described = DescribedPartition::default().with_partition_index(index).with_start_offset(start);
            partitions.push(described.with_lag(lag).with_error_code(codes.of(denial)));
        }
        let id = topic.map_or(Uuid::nil(), |topic| Uuid::from_bytes(topic.id.0));
        let described = DescribedTopic::default().with_topic_name(convert::text(name).into()).with_topic_id(id);
        topics.push(described.with_partitions(partitions));
    }
    Ok(topics)
}

/// Returns the partitions in which the group has a start offset, by topic.
fn started<'a>(
    catalog: &'a Catalog,
    progress: &SortedMap<PartitionId, ShareProgress>,
) -> impl Iterator<Item = (&'a str, Vec<i32>)> {
    let mut topics: SortedMap<&str, Vec<i32>> = SortedMap::new();
    for (topic, index) in progress.keys().filter_map(|part| catalog.part(*part)) {
        topics.entry(topic.name.as_str()).or_default().push(index);
    }
    topics.into_iter()
}

async fn lag(ctx: &Ctx, part: PartitionId, progress: &ShareProgress) -> Result<i64, Refusal> {
    let log = ctx.broker.reader().readable_with_acknowledged(part).await?;
    let bounds = whole_bounds(&log.published)?;
    Ok(progress.lag(bounds.log_start, bounds.high_watermark, &log.unused()))
}

pub(super) async fn alter(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: AlterShareGroupOffsetsRequest = call.decode()?;
    let catalog = ctx.broker.catalog();
    let mut codes = Codes::new(ctx, call);
    let mut starts = Vec::new();
    let mut responses = Vec::new();
    for requested in request.topics {
        let topic = Named::ByName(&requested.topic_name).find(&catalog, call.rights(ctx), Operation::Read);
        let partitions = requested.partitions.iter().map(|one| {
            let part = topic.and_then(|topic| topic.part(one.partition_index).ok_or(Refusal::UnknownTopicOrPartition));
            let part = part.and_then(|part| if one.start_offset < 0 { Err(Refusal::InvalidRequest) } else { Ok(part) });
            starts.extend(part.map(|part| (part, one.start_offset)));
            let partition = AlterShareGroupOffsetsResponsePartition::default();
            partition.with_partition_index(one.partition_index).with_error_code(codes.of(part.err()))
        });
        let response = AlterShareGroupOffsetsResponseTopic::default().with_partitions(partitions.collect());
        responses.push(response.with_topic_name(requested.topic_name).with_topic_id(uuid_of(topic)));
    }
    call.encode(&match ctx.broker.set_start_offsets(&call.author(), request.group_id.as_str().into(), starts).await {
        Ok(()) => AlterShareGroupOffsetsResponse::default().with_responses(responses),
        Err(refusal) => AlterShareGroupOffsetsResponse::default().with_error_code(codes.of(Some(refusal))),
    })
}

pub(super) async fn delete(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DeleteShareGroupOffsetsRequest = call.decode()?;
    let catalog = ctx.broker.catalog();
    let mut codes = Codes::new(ctx, call);
    let mut topics = SortedMap::new();
    let mut responses = Vec::new();
    for requested in request.topics {
        let topic = Named::ByName(&requested.topic_name).find(&catalog, call.rights(ctx), Operation::Read);
        topics.extend(topic.map(|topic| (topic.id, topic)));
        let response = DeleteShareGroupOffsetsResponseTopic::default().with_error_code(codes.of(topic.err()));
        responses.push(response.with_topic_name(requested.topic_name).with_topic_id(uuid_of(topic)));
    }
    let parts = topics.values().flat_map(|topic| topic.parts.iter().copied()).collect();
    call.encode(&match ctx.broker.delete_start_offsets(&call.author(), request.group_id.as_str().into(), parts).await {
        Ok(()) => DeleteShareGroupOffsetsResponse::default().with_responses(responses),
        Err(refusal) => DeleteShareGroupOffsetsResponse::default().with_error_code(codes.of(Some(refusal))),
    })
}

fn uuid_of(topic: Result<&Arc<Topic>, Refusal>) -> Uuid {
    topic.map_or(Uuid::nil(), |topic| Uuid::from_bytes(topic.id.0))
}
