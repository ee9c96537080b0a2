//! EndTxn commits or aborts a transaction (T-251 to T-260).
//!
//! `Broker::end_txn` passes the request to the coordinator, which seals the partitions, stores the decision and has the
//! markers written. `runtime/coordinator/end_txn.rs` describes those steps.

use kafka_protocol::messages::{EndTxnRequest, EndTxnResponse};

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::traces::TraceFact;
use crate::engine::{Outcome, TransactionalId};

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: EndTxnRequest = call.decode()?;
    let id = TransactionalId::from(request.transactional_id.as_str());
    let producer = convert::producer(request.producer_id, request.producer_epoch);
    let outcome = if request.committed { Outcome::Commit } else { Outcome::Abort };
    call.trace(TraceFact::Transaction(&request.transactional_id));
    call.trace(TraceFact::Producer(producer));
    let verdict = ctx.broker.end_txn(id, producer, outcome, call.api.txn_protocol(call.version), call.client()).await;
    if outcome == Outcome::Abort && verdict == Ok(producer) {
        ctx.broker.aborts().record(producer.id, call.peer.connection);
    }
    let response = EndTxnResponse::default();
    call.encode(&match verdict {
        Ok(next) => response.with_producer_id(next.id.into()).with_producer_epoch(next.epoch),
        Err(refusal) => response.with_error_code(Codes::new(ctx, call).of(Some(refusal))),
    })
}
