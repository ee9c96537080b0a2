//! OffsetCommit (O-601 to O-617).

use kafka_protocol::messages::offset_commit_request::OffsetCommitRequestTopic;
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition as PartitionResult, OffsetCommitResponseTopic as TopicResult,
};
use kafka_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse};

use super::commit_entries::{CommitEntries, CommitEntry};
use super::convert;
use super::ctx::{Call, Codes, Ctx};
use super::service::Reply;
use super::topic_keys::{Named, echoed};
use crate::engine::access::Operation;
use crate::engine::txn::ConsumerOffset;
use crate::engine::{GroupId, PartitionId};
use crate::runtime::messages::CommitOffsets;

/// This value selects the broker's retention time. Only versions 2 to 4 can send another (O-617).
const NO_RETENTION: i64 = -1;

/// The first version that members of the consumer protocol may use (O-610).
const MEMBER_EPOCHS_SINCE: i16 = 9;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> Reply {
    let request: OffsetCommitRequest = match call.decode() {
        Ok(request) => request,
        Err(reply) => return reply,
    };
    let catalog = ctx.broker.catalog();
    let find = |name| Named::spelled(call, name).find(&catalog, call.rights(ctx), Operation::Read);
    let mut entries = CommitEntries::of(named(&request.topics), ctx.config.groups.offset_metadata_max_bytes, find);
    let verdict = match entries.take_accepted() {
        None => Ok(()),
        Some(offsets) => ctx.broker.commit_offsets(commit(&request, offsets, call.version)).await,
    };
    let (mut codes, mut verdicts) = (Codes::new(ctx, call), entries.verdicts(verdict));
    let results = request.topics.into_iter().map(|topic| {
        let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
        let result = |(index, verdict)| {
            PartitionResult::default().with_partition_index(index).with_error_code(codes.of(verdict))
        };
        let partitions = indexes.zip(verdicts.by_ref()).map(result).collect();
        let (name, id) = echoed(call, topic.name);
        TopicResult::default().with_name(name).with_topic_id(id).with_partitions(partitions)
    });
    call.encode(&OffsetCommitResponse::default().with_topics(results.collect()))
}

fn named(topics: &[OffsetCommitRequestTopic]) -> impl Iterator<Item = CommitEntry<'_>> {
    topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| CommitEntry {
            topic: topic.name.as_str(),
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
