//! AddPartitionsToTxn (T-210 to T-215).

mod batched;

use std::sync::Arc;

use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult as PartitionResult, AddPartitionsToTxnTopicResult as TopicResult,
};
use kafka_protocol::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::rights::Verdict;
use super::traces::TraceFact;
use crate::engine::access::Operation;
use crate::engine::catalog::{Catalog, is_internal};
use crate::engine::coordinator::clients::TxnClient;
use crate::engine::txn::Addition;
use crate::engine::{PartitionId, Producer, Refusal, SortedSet, TransactionalId};

/// The first version that lists several transactions (T-215).
pub(super) const BATCHED: i16 = 4;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: AddPartitionsToTxnRequest = call.decode()?;
    if call.version >= BATCHED {
        return call.encode(&batched::respond(ctx, call, request.transactions).await);
    }
    let topics = request.v3_and_below_topics;
    let id = TransactionalId::from(request.v3_and_below_transactional_id.as_str());
    let producer = convert::producer(request.v3_and_below_producer_id, request.v3_and_below_producer_epoch);
    call.trace(TraceFact::Transaction(id.as_str()));
    call.trace(TraceFact::Producer(producer));
    call.trace_partitions(named(&topics));
    let authorize = call.rights(ctx).topics(Operation::Write);
    let verdicts = match resolve_all(&ctx.broker.catalog(), named(&topics), authorize) {
        Err(verdicts) => verdicts,
        Ok(found) => add(ctx, id, producer, &found, call.client()).await,
    };
    let results = results(topics, verdicts, &mut Codes::new(ctx, call));
    call.encode(&AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(results))
}

/// The coordinator answers once, and that answer applies to every partition (T-212).
async fn add(
    ctx: &Ctx,
    id: TransactionalId,
    producer: Producer,
    parts: &[PartitionId],
    client: Option<Arc<TxnClient>>,
) -> Vec<Option<Refusal>> {
    let verdict = ctx.broker.add_to_txn(id, producer, Addition::Parts(parts.iter().copied().collect()), client).await;
    vec![verdict.err(); parts.len()]
}

fn results(
    topics: Vec<AddPartitionsToTxnTopic>,
    verdicts: Vec<Option<Refusal>>,
    codes: &mut Codes<'_>,
) -> Vec<TopicResult> {
    let mut verdicts = verdicts.into_iter();
    let results = topics.into_iter().map(|topic| {
        let result = |(index, verdict)| {
            PartitionResult::default().with_partition_index(index).with_partition_error_code(codes.of(verdict))
        };
        let partitions = topic.partitions.into_iter().zip(verdicts.by_ref()).map(result).collect();
        TopicResult::default().with_name(topic.name).with_results_by_partition(partitions)
    });
    results.collect()
}

fn named(topics: &[AddPartitionsToTxnTopic]) -> impl Iterator<Item = (&str, i32)> {
    topics.iter().flat_map(|topic| topic.partitions.iter().map(|index| (topic.name.as_str(), *index)))
}

/// Resolves all partitions, or returns an error for each, because one failure prevents adding any (T-211). Internal
/// topics are denied whether they exist or not.
fn resolve_all<'a>(
    catalog: &Catalog,
    named: impl Iterator<Item = (&'a str, i32)>,
    mut authorize: impl FnMut(&'a str) -> Verdict,
) -> Result<Vec<PartitionId>, Vec<Option<Refusal>>> {
    let find = |(topic, index)| {
        if is_internal(topic) {
            return Err(Refusal::TopicAuthorizationFailed);
        }
        authorize(topic)?;
        catalog.part_id(topic, index).ok_or(Refusal::UnknownTopicOrPartition)
    };
    let found: Vec<Result<PartitionId, Refusal>> = named.map(find).collect();
    let distinct: SortedSet<Refusal> = found.iter().filter_map(|found| found.err()).collect();
    if distinct.is_empty() {
        return Ok(found.into_iter().flatten().collect());
    }
    Err(found.into_iter().map(|found| Some(found.err().unwrap_or(Refusal::OperationNotAttempted))).collect())
}

#[cfg(test)]
mod tests;
