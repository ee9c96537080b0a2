//! EndTxn commits or aborts a transaction (T-251 to T-260).
//!
//! `Broker::end_txn` passes the request to the coordinator, which seals the partitions, stores the decision and has the
//! markers written. `runtime/owners/coordinator/end_txn.rs` describes those steps.

use std::pin::pin;

use oncelog_engine::Outcome;
use oncelog_engine::txn::late::RequestFingerprint;
use oncelog_wire::transactions::EndTxn;

use super::ctx::{Call, Codes, Ctx, HandlerResult, undecodable};
use super::service::HandledRequest;
use super::traces::TraceFact;
use super::{late, waiting_member};

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let body = call.body();
    let EndTxn { transactional_id, producer, outcome } = EndTxn::read(call.version, &body).map_err(undecodable)?;
    let id = call.transactional_id(transactional_id);
    call.trace(TraceFact::Transaction(transactional_id));
    call.trace(TraceFact::Producer(producer));
    let prints = || vec![RequestFingerprint::of((call.api.key(), transactional_id), [outcome == Outcome::Commit])];
    let sender = late::sender(ctx, call, &prints);
    let ending = ctx.broker.end_txn(id, producer, outcome, call.api.txn_protocol(call.version), sender);
    let verdict = waiting_member::keep_during(ctx, call, pin!(ending)).await;
    late::note(ctx, call, transactional_id, verdict.err(), &prints)?;
    let verdict =
        verdict.map_err(|refusal| Codes::new(ctx, call).in_transaction(Some(transactional_id)).of(Some(refusal)));
    Ok(HandledRequest::of_body(EndTxn::response(call.version, verdict)))
}
