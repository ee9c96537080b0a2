//! DeleteRecords (21) advances a partition's log start offset (T-540 to T-542, M-246).

use futures_util::future::join_all;
use kafka_protocol::messages::delete_records_request::DeleteRecordsTopic;
use kafka_protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use kafka_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse, TopicName};

use oncelog_engine::access::Operation;
use oncelog_engine::catalog::{Catalog, is_internal};
use oncelog_engine::{Offset, PartitionId, Refusal, SortedMap};

use super::ctx::{Call, Codes, Ctx, HandlerResult};

#[cfg(test)]
mod tests;

/// Kafka Streams deletes the records that it has read from these topics twice a minute, which the audit log leaves out.
const STREAMS_SUFFIX: &str = "-repartition";

/// Partitions succeed or fail independently. The timeout is ignored, and the response waits until they are stored.
pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DeleteRecordsRequest = call.decode()?;
    let catalog = ctx.broker.catalog();
    let requested = distinct(&request.topics);
    let partitions = requested.iter().flat_map(|(topic, partitions)| {
        let topic = call.rights(ctx).topic(Operation::Delete, topic).map(|()| *topic);
        partitions.iter().map(move |(at, offset)| (topic, *at, *offset))
    });
    let author = call.author();
    let delete = |(topic, index, offset): (Result<&TopicName, Refusal>, i32, Offset)| {
        let part = topic.and_then(|topic| deletable(ctx, &catalog, topic, index));
        let by = topic.is_ok_and(|topic| !topic.ends_with(STREAMS_SUFFIX)).then_some(&author);
        async move { ctx.broker.delete_records(by, part?, offset).await }
    };
    let mut deleted = join_all(partitions.map(delete)).await.into_iter();
    let mut codes = Codes::new(ctx, call);
    let mut partition_result = |index: &i32| {
        let deleted = deleted.next().unwrap_or(Err(Refusal::NotLeaderOrFollower));
        DeleteRecordsPartitionResult::default()
            .with_partition_index(*index)
            .with_low_watermark(deleted.unwrap_or(-1))
            .with_error_code(codes.of(deleted.err()))
    };
    let topics = requested.iter().map(|(topic, partitions)| {
        let partitions = partitions.keys().map(&mut partition_result).collect();
        DeleteRecordsTopicResult::default().with_name((*topic).clone()).with_partitions(partitions)
    });
    call.encode(&DeleteRecordsResponse::default().with_topics(topics.collect()))
}

/// Removes duplicate partitions. The last offset in the request wins.
fn distinct(topics: &[DeleteRecordsTopic]) -> SortedMap<&TopicName, SortedMap<i32, Offset>> {
    let mut requested: SortedMap<&TopicName, SortedMap<i32, Offset>> = SortedMap::new();
    for topic in topics {
        let partitions = topic.partitions.iter().map(|partition| (partition.partition_index, partition.offset));
        requested.entry(&topic.name).or_default().extend(partitions);
    }
    requested
}

/// Resolves the partition and checks that clients may delete its records.
fn deletable(ctx: &Ctx, catalog: &Catalog, topic: &str, index: i32) -> Result<PartitionId, Refusal> {
    if is_internal(topic) {
        return Err(Refusal::InvalidTopic);
    }
    let topic = catalog.topic(topic).ok_or(Refusal::UnknownTopicOrPartition)?;
    let part = topic.part(index).ok_or(Refusal::UnknownTopicOrPartition)?;
    ctx.broker.may_delete_records(topic).map(|()| part)
}
