//! AddOffsetsToTxn (T-231, T-232). The group does not have to exist.

use oncelog_engine::txn::TxnAddition;
use oncelog_engine::txn::late::RequestFingerprint;
use oncelog_wire::transactions::AddOffsets;

use super::ctx::{Call, Codes, Ctx, HandlerResult, undecodable};
use super::service::HandledRequest;
use super::traces::TraceFact;
use super::{late, stuck_producer};

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let body = call.body();
    let AddOffsets { transactional_id, producer, group } =
        AddOffsets::read(call.version, &body).map_err(undecodable)?;
    let id = call.transactional_id(transactional_id);
    call.trace(TraceFact::Transaction(transactional_id));
    call.trace(TraceFact::Producer(producer));
    let prints = || vec![RequestFingerprint::of((call.api.key(), transactional_id), [group])];
    let sender = late::sender(ctx, call, &prints);
    let verdict = ctx.broker.add_to_txn(id.clone(), producer, TxnAddition::Group(group.into()), sender).await;
    late::note(ctx, call, transactional_id, verdict.err(), &prints)?;
    if verdict.is_ok() {
        stuck_producer::await_offsets(&call.peer.state, id);
    }
    call.trace_group(group);
    let code = Codes::new(ctx, call).in_group(group).in_transaction(Some(transactional_id)).of(verdict.err());
    Ok(HandledRequest::of_body(AddOffsets::response(call.version, code)))
}
