//! TxnOffsetCommit (T-241 to T-244).

use std::time::Duration;

use kafka_protocol::messages::txn_offset_commit_request::TxnOffsetCommitRequestTopic;
use kafka_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition as PartitionResult, TxnOffsetCommitResponseTopic as TopicResult,
};
use kafka_protocol::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};

use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::txn::ConsumerOffset;
use oncelog_engine::txn::late::RequestFingerprint;
use oncelog_engine::{GroupId, Outcome, PartitionId, Refusal};
use oncelog_runtime::messages::{StageOffsets, TxnSender};
use oncelog_wire::codes::is_retriable;

use super::commit_entries::{CommitEntries, CommitEntry};
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::topic_keys::Named;
use super::traces::TraceFact;
use super::{convert, late};

/// A client drops the results that still linger when it aborts, and the audit of `oncelog run --chaos` needs them.
const PROBE_PAUSE: Duration = Duration::from_millis(250);

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: TxnOffsetCommitRequest = call.decode()?;
    call.trace_group(&request.group_id);
    let catalog = ctx.broker.catalog();
    call.trace(TraceFact::Transaction(&request.transactional_id));
    call.trace(TraceFact::Producer(convert::producer(request.producer_id, request.producer_epoch)));
    call.trace_partitions(named(call, &request.topics).map(|one| (one.topic.name(&catalog), one.index)));
    let mut entries = CommitEntries::check(ctx, call, named(call, &request.topics));
    let prints = || {
        let offsets = named(call, &request.topics).map(|one| (one.topic, one.index, one.offset));
        vec![RequestFingerprint::of((call.api.key(), request.transactional_id.as_str()), offsets)]
    };
    let sender = late::sender(ctx, call, &prints);
    let mut verdict = match entries.take_accepted() {
        None => Ok(()),
        Some(_) if request.group_id.is_empty() => Err(Refusal::InvalidGroupId),
        Some(offsets) => ctx.broker.stage_offsets(stage(&request, offsets, call, sender)).await,
    };
    late::note(ctx, call, &request.transactional_id, verdict.err(), &prints)?;
    if entries
        .verdicts(verdict)
        .flatten()
        .any(|refusal| refusal != Refusal::MayBeLate && is_retriable(call.code(refusal)))
    {
        late::expect_repeat(ctx, call, &prints)?;
    }
    if verdict == Err(Refusal::IllegalGeneration) && is_first_probed(ctx, &request.group_id) {
        Box::pin(tokio::time::sleep(PROBE_PAUSE)).await;
    }
    // Only the probe refuses version 0 like this. aiokafka then aborts without an EndTxn, and its next transaction would
    // commit the aborted records (T-626).
    if call.version == 0 && verdict == Err(Refusal::IllegalGeneration) {
        let id = call.transactional_id(&request.transactional_id);
        let producer = convert::producer(request.producer_id, request.producer_epoch);
        let aborted = Box::pin(ctx.broker.end_txn(id, producer, Outcome::Abort, TxnProtocol::Classic, None)).await;
        verdict = aborted.and(verdict);
    }
    let mut codes = Codes::new(ctx, call)
        .in_group(&request.group_id)
        .of_instance(request.group_instance_id.as_deref())
        .in_transaction(Some(&request.transactional_id));
    respond(call, request.topics, &mut entries.verdicts(verdict).map(|verdict| codes.of(verdict)))
}

/// The probe may not have noted its refusal yet.
fn is_first_probed(ctx: &Ctx, group: &str) -> bool {
    let Some(probe) = ctx.broker.faults().and_then(|faults| faults.probe()) else { return false };
    let first = probe.open.get(&GroupId::from(group)).and_then(|trial| trial.first_refusal.as_ref());
    first.is_none_or(|(_, at_ms)| {
        u128::from(ctx.broker.clock().now().wall_ms.abs_diff(*at_ms)) < PROBE_PAUSE.as_millis()
    })
}

/// `codes` has the error code of each partition, in request order.
pub(super) fn respond(
    call: &Call,
    topics: Vec<TxnOffsetCommitRequestTopic>,
    codes: &mut dyn Iterator<Item = i16>,
) -> HandlerResult {
    let result = |(index, code)| PartitionResult::default().with_partition_index(index).with_error_code(code);
    let results = topics.into_iter().map(|topic| {
        let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
        let partitions = indexes.zip(&mut *codes).map(result).collect();
        TopicResult::default().with_name(topic.name).with_topic_id(topic.topic_id).with_partitions(partitions)
    });
    call.encode(&TxnOffsetCommitResponse::default().with_topics(results.collect()))
}

fn named<'a>(call: &Call, topics: &'a [TxnOffsetCommitRequestTopic]) -> impl Iterator<Item = CommitEntry<'a>> {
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

/// Versions 0 to 2 carry no member id or generation, so the group cannot fence them (T-244).
fn stage(
    request: &TxnOffsetCommitRequest,
    offsets: Vec<(PartitionId, ConsumerOffset)>,
    call: &Call,
    client: Option<TxnSender>,
) -> StageOffsets {
    StageOffsets {
        id: call.transactional_id(&request.transactional_id),
        producer: convert::producer(request.producer_id, request.producer_epoch),
        group: GroupId::from(request.group_id.as_str()),
        claim: convert::claim(
            request.generation_id_or_member_epoch,
            &request.member_id,
            request.group_instance_id.as_ref(),
        ),
        offsets,
        protocol: call.api.txn_protocol(call.version),
        client,
    }
}
