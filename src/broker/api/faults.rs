//! Fault injection (`faults.enabled`): fails a request with a chosen error, or drops its response.

use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, EndTxnResponse, ProduceRequest, ProduceResponse,
    TxnOffsetCommitRequest,
};
use kafka_protocol::protocol::Decodable;

use super::produce::report_all;
pub use super::refused::can_be_refused as can_inject_error;
use oncelog_runtime::owners::faults::{InjectedFaults, RequestPattern};
use oncelog_wire::Api;
use oncelog_wire::transactions::InitProducerId;

use super::refused::refused;
use super::service::HandledRequest;
use super::{Call, CloseConnection, Ctx, HandlerResult, dispatch, rights};

/// Handles a request and applies any matching fault. A request that is denied in any part triggers no fault.
pub(super) async fn handle(ctx: &Ctx, call: &Call, faults: &InjectedFaults) -> HandlerResult {
    if !faults.affects(call.api.key()) || !rights::allows_all(ctx, call) {
        return dispatch(ctx, call).await;
    }
    let request = RequestPattern {
        api: call.api.key(),
        transactional_id: transactional_id(call),
        client_id: call.client_id.as_deref().map(str::to_owned),
    };
    let clock = ctx.broker.clock();
    if let Some((number, code)) = faults.error_for(&request, clock.now())
        && let Some(refusal) = refused(ctx, call, code).transpose()
        && faults.trigger(number, clock.now())
    {
        if call.api == Api::Produce {
            report_all(ctx, call, code);
        }
        return refusal;
    }
    let handled = dispatch(ctx, call).await?;
    if succeeded(call, &handled) && faults.loses_response(&request, clock.now()) {
        return Err(CloseConnection("an injected fault dropped the response".to_owned()));
    }
    Ok(handled)
}

/// The APIs whose requests name a transactional id.
pub const TRANSACTIONAL: &[Api] = &[
    Api::Produce,
    Api::InitProducerId,
    Api::AddPartitionsToTxn,
    Api::AddOffsetsToTxn,
    Api::TxnOffsetCommit,
    Api::EndTxn,
];

/// The APIs whose responses a fault can drop.
pub const LOSABLE: &[Api] = &[Api::Produce, Api::EndTxn];

/// Returns the transactional id of the request, if it has one.
fn transactional_id(call: &Call) -> Option<String> {
    let id = if call.api == Api::Produce {
        call.decode::<ProduceRequest>().ok()?.transactional_id?
    } else if call.api == Api::InitProducerId {
        return InitProducerId::read(call.version, &call.body()).ok()?.transactional_id.map(str::to_owned);
    } else if call.api == Api::AddPartitionsToTxn {
        let request = call.decode::<AddPartitionsToTxnRequest>().ok()?;
        let first = request.transactions.into_iter().next();
        first.map_or(request.v3_and_below_transactional_id, |first| first.transactional_id)
    } else if call.api == Api::AddOffsetsToTxn {
        call.decode::<AddOffsetsToTxnRequest>().ok()?.transactional_id
    } else if call.api == Api::TxnOffsetCommit {
        call.decode::<TxnOffsetCommitRequest>().ok()?.transactional_id
    } else if call.api == Api::EndTxn {
        call.decode::<EndTxnRequest>().ok()?.transactional_id
    } else {
        return None;
    };
    Some(id.to_string())
}

/// Whether the whole request succeeded. Only the response to such a request may be dropped.
fn succeeded(call: &Call, handled: &HandledRequest) -> bool {
    let Some(mut body) = handled.to_body() else { return false };
    if call.api == Api::EndTxn {
        EndTxnResponse::decode(&mut body, call.version).is_ok_and(|response| response.error_code == 0)
    } else if call.api == Api::Produce {
        ProduceResponse::decode(&mut body, call.version).is_ok_and(|response| {
            response.responses.iter().flat_map(|topic| &topic.partition_responses).all(|part| part.error_code == 0)
        })
    } else {
        false
    }
}
