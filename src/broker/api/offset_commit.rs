//! OffsetCommit (O-601 to O-617).

use kafka_protocol::messages::offset_commit_request::OffsetCommitRequestTopic;
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition as PartitionResult, OffsetCommitResponseTopic as TopicResult,
};
use kafka_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse};

use oncelog_engine::quirks::is_default_client_id;
use oncelog_engine::txn::ConsumerOffset;
use oncelog_engine::{GroupId, PartitionId};
use oncelog_runtime::audit::{ChangeAuthor, CommitterConsumes};
use oncelog_runtime::messages::CommitOffsets;

use super::commit_entries::{CommitEntries, CommitEntry};
use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::topic_keys::Named;

/// This value selects the broker's retention time. Only versions 2 to 4 can send another (O-617).
const NO_RETENTION: i64 = -1;

/// The first version that members of the consumer protocol may use (O-610).
const MEMBER_EPOCHS_SINCE: i16 = 9;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: OffsetCommitRequest = call.decode()?;
    call.trace_group(&request.group_id);
    let mut entries = CommitEntries::check(ctx, call, named(call, &request.topics));
    let verdict = match entries.take_accepted() {
        None => Ok(()),
        Some(offsets) => {
            ctx.broker
                .commit_offsets(author(ctx, call, &request).as_ref(), commit(&request, offsets, call.version))
                .await
        }
    };
    let mut codes = Codes::new(ctx, call).in_group(&request.group_id).of_instance(request.group_instance_id.as_deref());
    respond(call, request.topics, &mut entries.verdicts(verdict).map(|verdict| codes.of(verdict)))
}

/// A commit without a generation is that of an admin client, or of a consumer that assigns its partitions itself.
fn author(ctx: &Ctx, call: &Call, request: &OffsetCommitRequest) -> Option<ChangeAuthor> {
    if request.generation_id_or_member_epoch >= 0 {
        return None;
    }
    let client_id = call.client_id.as_deref();
    if !ctx.broker.reader().consumers().contains(call.peer.address.ip(), client_id) {
        return Some(call.author());
    }
    // Its idle connection for Fetch is closed after a while, if it reads from a follower.
    call.count_as_consumer(ctx.broker.reader());
    let consuming = if is_default_client_id(client_id.unwrap_or_default()) {
        CommitterConsumes::Perhaps
    } else {
        CommitterConsumes::Yes
    };
    Some(ChangeAuthor { consuming, ..call.author() })
}

/// `codes` has the error code of each partition, in request order.
pub(super) fn respond(
    call: &Call,
    topics: Vec<OffsetCommitRequestTopic>,
    codes: &mut dyn Iterator<Item = i16>,
) -> HandlerResult {
    let result = |(index, code)| PartitionResult::default().with_partition_index(index).with_error_code(code);
    let results = topics.into_iter().map(|topic| {
        let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
        let partitions = indexes.zip(&mut *codes).map(result).collect();
        TopicResult::default().with_name(topic.name).with_topic_id(topic.topic_id).with_partitions(partitions)
    });
    call.encode(&OffsetCommitResponse::default().with_topics(results.collect()))
}

fn named<'a>(call: &Call, topics: &'a [OffsetCommitRequestTopic]) -> impl Iterator<Item = CommitEntry<'a>> {
    topics.iter().flat_map(|topic| {
        let named = Named::of(call, &topic.name, topic.topic_id);
        topic.partitions.iter().map(move |partition| CommitEntry {
            topic: named,
            index: partition.partition_index,
            offset: partition.committed_offset,
            leader_epoch: partition.committed_leader_epoch,
            metadata: partition.committed_metadata.as_deref(),
        })
    })
}

fn commit(request: &OffsetCommitRequest, offsets: Vec<(PartitionId, ConsumerOffset)>, version: i16) -> CommitOffsets {
    let generation = request.generation_id_or_member_epoch;
    CommitOffsets {
        group: GroupId::from(request.group_id.as_str()),
        claim: convert::claim(generation, &request.member_id, request.group_instance_id.as_ref()),
        offsets,
        retention_ms: Some(request.retention_time_ms).filter(|retention| *retention != NO_RETENTION),
        knows_member_epochs: version >= MEMBER_EPOCHS_SINCE,
    }
}
