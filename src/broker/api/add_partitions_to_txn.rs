//! AddPartitionsToTxn (T-210 to T-215).

mod batched;

use std::sync::Arc;

use kafka_protocol::messages::AddPartitionsToTxnRequest;
use smallvec::SmallVec;

use oncelog_engine::access::Operation;
use oncelog_engine::catalog::{Catalog, Topic, is_internal};
use oncelog_engine::txn::TxnAddition;
use oncelog_engine::txn::late::RequestFingerprint;
use oncelog_engine::{PartitionId, Refusal};
use oncelog_wire::transactions::AddPartitions;

use super::ctx::{Call, Codes, Ctx, HandlerResult, undecodable};
use super::late;
use super::rights::Verdict;
use super::service::HandledRequest;
use super::traces::TraceFact;

/// The first version that lists several transactions (T-215).
pub(super) const BATCHED: i16 = 4;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    if call.version >= BATCHED {
        let request: AddPartitionsToTxnRequest = call.decode()?;
        return call.encode(&Box::pin(batched::respond(ctx, call, request.transactions)).await);
    }
    let body = call.body();
    let request = AddPartitions::read(call.version, &body).map_err(undecodable)?;
    call.trace(TraceFact::Transaction(request.transactional_id));
    call.trace(TraceFact::Producer(request.producer));
    call.trace_partitions(request.partitions());
    let found = resolve_all(&ctx.broker.catalog(), request.partitions(), call.rights(ctx).topics(Operation::Write));
    let mut codes = Codes::new(ctx, call).in_transaction(Some(request.transactional_id));
    Ok(HandledRequest::of_body(match found {
        Err(verdicts) => {
            let mut refused = request.partitions().zip(verdicts);
            request.response(call.version, || match refused.next() {
                Some(((topic, index), Some(refusal))) => codes.at(topic, Some(index), refusal, None),
                Some((_, None)) | None => codes.of(None),
            })
        }
        Ok(found) => {
            let id = call.transactional_id(request.transactional_id);
            let addition = TxnAddition::of_parts(found);
            let prints =
                || vec![RequestFingerprint::of((call.api.key(), request.transactional_id), request.partitions())];
            let sender = late::sender(ctx, call, &prints);
            // The coordinator answers once, and that answer applies to every partition (T-212).
            let verdict = ctx.broker.add_to_txn(id, request.producer, addition, sender).await;
            late::note(ctx, call, request.transactional_id, verdict.err(), &prints)?;
            request.response(call.version, || codes.of(verdict.err()))
        }
    }))
}

/// Resolves all partitions, or returns an error for each, because one failure prevents adding any (T-211). Internal
/// topics are denied whether they exist or not.
fn resolve_all<'a>(
    catalog: &Catalog,
    named: impl Iterator<Item = (&'a str, i32)> + Clone,
    mut authorize: impl FnMut(&'a str) -> Verdict,
) -> Result<SmallVec<[PartitionId; 4]>, Vec<Option<Refusal>>> {
    let mut last: Option<&Arc<Topic>> = None;
    let mut find = |(topic, index)| {
        if is_internal(topic) {
            return Err(Refusal::TopicAuthorizationFailed);
        }
        authorize(topic)?;
        last = last.filter(|last| last.name.as_str() == topic).or_else(|| catalog.topic(topic));
        if last.is_some_and(|topic| topic.is_history()) {
            return Err(Refusal::TopicAuthorizationFailed);
        }
        last.and_then(|topic| topic.part(index)).ok_or(Refusal::UnknownTopicOrPartition)
    };
    let mut found = SmallVec::new();
    match named.clone().try_for_each(|one| find(one).map(|part| found.push(part))) {
        Ok(()) => Ok(found),
        Err(_) => Err(named.map(|one| Some(find(one).err().unwrap_or(Refusal::OperationNotAttempted))).collect()),
    }
}

#[cfg(test)]
mod tests;
