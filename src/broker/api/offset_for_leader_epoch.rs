//! OffsetForLeaderEpoch (key 23, versions 2 to 4).

use futures_util::future::join_all;
use kafka_protocol::messages::offset_for_leader_epoch_request::OffsetForLeaderPartition;
use kafka_protocol::messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
use kafka_protocol::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};

use oncelog_engine::access::Operation;
use oncelog_engine::fetch::check_leader_epoch;
use oncelog_engine::{Offset, PartitionId, Refusal};
use oncelog_runtime::owners::partition::readable::whole_bounds;

use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::rights::{Rights, Verdict};

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: OffsetForLeaderEpochRequest = call.decode()?;
    let catalog = ctx.broker.catalog();
    let requested = request.topics.iter().flat_map(|topic| {
        let known = authorize(call.rights(ctx), &topic.topic).map(|()| catalog.topic(&topic.topic));
        topic.partitions.iter().map(move |requested| (known.map(|topic| topic?.part(requested.partition)), requested))
    });
    let ends = join_all(requested.map(|(part, requested)| end(ctx, part, requested))).await;
    let mut codes = Codes::new(ctx, call);
    let mut ends = ends.into_iter();
    let topics = request.topics.into_iter().map(|topic| {
        let requested = topic.partitions.iter().zip(&mut ends);
        let partitions = requested.map(|(requested, end)| {
            let entry = EpochEndOffset::default().with_partition(requested.partition);
            match end {
                Ok((epoch, end)) => entry.with_leader_epoch(epoch).with_end_offset(end),
                Err(refusal) => {
                    entry.with_error_code(codes.of(Some(refusal))).with_leader_epoch(-1).with_end_offset(-1)
                }
            }
        });
        OffsetForLeaderTopicResult::default().with_partitions(partitions.collect()).with_topic(topic.topic)
    });
    let response = OffsetForLeaderEpochResponse::default().with_topics(topics.collect());
    call.encode(&response)
}

/// Finds an epoch's end. The current epoch ends at the high watermark, since no reader has seen more (F-752, T-530).
async fn end(
    ctx: &Ctx,
    part: Result<Option<PartitionId>, Refusal>,
    requested: &OffsetForLeaderPartition,
) -> Result<(i32, Offset), Refusal> {
    let readable =
        ctx.broker.reader().readable_with_acknowledged(part?.ok_or(Refusal::UnknownTopicOrPartition)?).await?;
    let current = readable.leader_epoch();
    check_leader_epoch(requested.current_leader_epoch, current)?;
    let bounds = whole_bounds(&readable.published)?;
    Ok(readable.epoch_end(requested.leader_epoch, current, bounds.high_watermark))
}

/// ClusterAction covers every topic (T-913).
pub(super) fn authorize(rights: Rights<'_>, topic: &str) -> Verdict {
    if rights.allow_on_cluster(Operation::ClusterAction) { Ok(()) } else { rights.topic(Operation::Describe, topic) }
}
