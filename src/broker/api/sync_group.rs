//! SyncGroup (G-441 to G-447).

use kafka_protocol::messages::{SyncGroupRequest, SyncGroupResponse};

use oncelog_engine::group::{SyncReply, SyncRequest};
use oncelog_engine::{GroupId, Refusal};

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};

/// The first version that must carry the protocol type and name.
const NAMES_PROTOCOL: i16 = 5;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: SyncGroupRequest = call.decode()?;
    call.trace_group(&request.group_id);
    let group = GroupId::from(request.group_id.as_str());
    let instance_id = request.group_instance_id.as_deref().map(str::to_owned);
    let synced = if is_complete(&request, call.version) {
        let sync = sync(&request);
        drop(request);
        call.parked(ctx, ctx.broker.sync(group.clone(), sync)).await.unwrap_or_else(SyncReply::refused)
    } else {
        SyncReply::refused(Refusal::InconsistentGroupProtocol)
    };
    let response = SyncGroupResponse::default()
        .with_error_code(
            Codes::new(ctx, call).in_group(group.as_str()).of_instance(instance_id.as_deref()).of(synced.refusal),
        )
        .with_protocol_type(synced.protocol_type.as_deref().map(convert::text))
        .with_protocol_name(synced.protocol.as_deref().map(convert::text))
        .with_assignment(synced.assignment);
    call.encode(&response)
}

/// Whether the request has the protocol fields that its version requires. This is checked first of all (G-441).
pub(super) fn is_complete(request: &SyncGroupRequest, version: i16) -> bool {
    version < NAMES_PROTOCOL || request.protocol_type.is_some() && request.protocol_name.is_some()
}

fn sync(request: &SyncGroupRequest) -> SyncRequest {
    let assignment = |assignment: &kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment| {
        (convert::member(&assignment.member_id), convert::copied(&assignment.assignment))
    };
    SyncRequest {
        claim: convert::claim(request.generation_id, &request.member_id, request.group_instance_id.as_ref()),
        protocol_type: request.protocol_type.as_ref().map(ToString::to_string),
        protocol: request.protocol_name.as_ref().map(ToString::to_string),
        assignments: request.assignments.iter().map(assignment).collect(),
    }
}

#[cfg(test)]
mod tests;
