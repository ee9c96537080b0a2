//! From version 12 on, Produce adds its partitions to the transaction (T-371, T-376).
//!
//! The add precedes the append, and the connection's later requests wait for it. Otherwise a pipelined batch could use
//! the new grant first, and its sequence error would fail the transaction.

use oncelog_engine::PartitionId;
use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::txn::TxnAddition;
use oncelog_engine::txn::late::RequestOrigin;
use oncelog_runtime::broker::ValidatedBatch;
use oncelog_runtime::messages::TxnSender;
use oncelog_wire::codes;
use oncelog_wire::produce::ProduceRequest;

use super::Validated;
use crate::api::{Call, Ctx};

/// Whether the coordinator must be asked. It need not be if every partition already has the transaction's grant. Each
/// partition checks its grant again when it appends, so one that is sealed meanwhile admits nothing.
pub(super) fn is_needed(ctx: &Ctx, call: &Call, request: &ProduceRequest<'_>, validated: &[Validated]) -> bool {
    let partitions = &ctx.broker.router().partitions;
    let may_lack_grant = |validated: &Validated| match validated {
        Validated::Accepted(part, batch) => {
            batch.header.is_transactional() && !partitions.has_open_grant(*part, &batch.header, batch.id.as_ref())
        }
        Validated::Unfinished(_) => true,
        Validated::Refused(_) => false,
    };
    let may_add = call.api.txn_protocol(call.version) == TxnProtocol::EpochPerTransaction;
    may_add && request.transactional_id.is_some() && validated.iter().any(may_lack_grant)
}

/// Adds the partitions of the transactional batches in one step, or refuses all of those batches.
pub(super) async fn add(ctx: &Ctx, call: &Call, origin: RequestOrigin, validated: &mut [Validated]) {
    let first = validated.iter().find_map(transactional);
    let Some((id, producer)) = first.and_then(|(_, batch)| batch.id.clone().zip(batch.header.producer())) else {
        return;
    };
    let addition = TxnAddition::of_parts(validated.iter().filter_map(transactional).map(|(part, _)| part));
    let sender = call.client().map(|client| TxnSender { client, origin });
    let Err(refusal) = ctx.broker.add(id, producer, addition, sender, true).await else { return };
    for one in validated {
        let Some((part, batch)) = transactional(one) else { continue };
        if codes::is_retriable(call.code(refusal)) {
            ctx.broker.report_missed(part, &batch.header, super::retry::cause_of(call.code(refusal)));
        }
        *one = Validated::Refused(refusal.into());
    }
}

fn transactional(validated: &Validated) -> Option<(PartitionId, &ValidatedBatch)> {
    match validated {
        Validated::Accepted(part, batch) if batch.header.is_transactional() => Some((*part, batch)),
        Validated::Accepted(..) | Validated::Refused(_) | Validated::Unfinished(_) => None,
    }
}
