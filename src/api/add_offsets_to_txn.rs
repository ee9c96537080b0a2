//! AddOffsetsToTxn (T-231, T-232). The group does not have to exist.

use kafka_protocol::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::traces::TraceFact;
use crate::engine::GroupId;
use crate::engine::txn::Addition;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: AddOffsetsToTxnRequest = call.decode()?;
    let id = call.transactional_id(&request.transactional_id);
    let producer = convert::producer(request.producer_id, request.producer_epoch);
    let group = GroupId::from(request.group_id.as_str());
    call.trace(TraceFact::Transaction(&request.transactional_id));
    call.trace(TraceFact::Producer(producer));
    let verdict = ctx.broker.add_to_txn(id, producer, Addition::Group(group), call.client()).await;
    let code = Codes::new(ctx, call).of(verdict.err());
    call.encode(&AddOffsetsToTxnResponse::default().with_error_code(code))
}
