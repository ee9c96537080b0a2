//! OffsetDelete (47).

use kafka_protocol::messages::offset_delete_request::OffsetDeleteRequestTopic;
use kafka_protocol::messages::offset_delete_response::{
    OffsetDeleteResponsePartition as PartitionResult, OffsetDeleteResponseTopic as TopicResult,
};
use kafka_protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};

use oncelog_engine::access::Operation;
use oncelog_engine::catalog::Catalog;
use oncelog_engine::{GroupId, PartitionId, Refusal};

use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::rights::Rights;

#[cfg(test)]
mod tests;

/// The group is validated even if the request has no valid partition (G-466).
pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: OffsetDeleteRequest = call.decode()?;
    let parts = known(&ctx.broker.catalog(), call.rights(ctx), &request.topics);
    let group = GroupId::from(request.group_id.as_str());
    let deleted = ctx.broker.delete_offsets(&call.author(), group, parts.iter().copied().flatten().collect()).await;
    let mut codes = Codes::new(ctx, call);
    let response = match deleted {
        Ok(deleted) => {
            let mut verdicts = verdicts(&parts, deleted).into_iter();
            let results = request.topics.into_iter().map(|topic| {
                let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
                let result = |(index, verdict)| {
                    PartitionResult::default().with_partition_index(index).with_error_code(codes.of(verdict))
                };
                let partitions = indexes.zip(verdicts.by_ref()).map(result).collect();
                TopicResult::default().with_name(topic.name).with_partitions(partitions)
            });
            OffsetDeleteResponse::default().with_topics(results.collect())
        }
        Err(refusal) => OffsetDeleteResponse::default().with_error_code(codes.of(Some(refusal))),
    };
    call.encode(&response)
}

/// Authorizes and resolves every partition, in request order.
fn known(
    catalog: &Catalog,
    rights: Rights<'_>,
    topics: &[OffsetDeleteRequestTopic],
) -> Vec<Result<PartitionId, Refusal>> {
    let named = topics.iter().flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)));
    let mut authorize = rights.topics(Operation::Read);
    let parts = named.map(|(topic, partition)| {
        authorize(topic.name.as_str())?;
        catalog.part_id(&topic.name, partition.partition_index).ok_or(Refusal::UnknownTopicOrPartition)
    });
    parts.collect()
}

/// Returns each partition's error in request order. `deleted` has results only for the resolved partitions.
fn verdicts(parts: &[Result<PartitionId, Refusal>], deleted: Vec<Result<(), Refusal>>) -> Vec<Option<Refusal>> {
    let mut deleted = deleted.into_iter();
    let verdict = |part: &Result<PartitionId, Refusal>| match part {
        Err(refusal) => Some(*refusal),
        Ok(_) => deleted.next().and_then(Result::err),
    };
    parts.iter().map(verdict).collect()
}
