//! A Produce that its client has given up (V-134), or may have (T-261).

use oncelog_engine::Refusal;
use oncelog_engine::txn::late::RequestFingerprint;
use oncelog_runtime::messages::ProducedBatch;
use oncelog_wire::last_requests::outlives_close;
use oncelog_wire::produce::ProduceRequest;

use super::{ProduceError, validate};
use crate::api::ctx::CloseConnection;
use crate::api::service::HandledRequest;
use crate::api::{Call, Ctx, late};

/// Fails with what becomes of the request if its connection is known to be closed.
pub(super) fn check_connection(call: &Call) -> Result<(), HandledRequest> {
    let is_given_up = call.peer.state.presence.is_gone() && !outlives_close(call.api, call.version, &call.body());
    if is_given_up { Err(HandledRequest::Nothing) } else { Ok(()) }
}

/// Each batch has its own fingerprint, because clients regroup the batches that they repeat.
pub(super) fn prints(request: &ProduceRequest<'_>) -> Vec<RequestFingerprint> {
    let batches = request.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |data| (topic, data)));
    let prints = batches.filter_map(|(topic, data)| {
        let header = validate::header(data.records)?;
        let sequence = (header.producer_id, header.producer_epoch, header.base_sequence);
        Some(RequestFingerprint::of((topic.name, topic.id, data.index), [sequence]))
    });
    prints.collect()
}

/// Notes the batches that were refused as late, if there are any.
pub(super) fn note_late(
    ctx: &Ctx,
    call: &Call,
    request: &ProduceRequest<'_>,
    stored: &[Result<ProducedBatch, ProduceError>],
) -> Result<(), CloseConnection> {
    let mut refusals = stored.iter().filter_map(|stored| Some(stored.as_ref().err()?.refusal));
    let id = request.transactional_id.unwrap_or_default();
    late::note(ctx, call, id, refusals.find(|refusal| *refusal == Refusal::MayBeLate), &|| prints(request))
}

#[cfg(test)]
mod tests;
