//! JoinGroup (G-411 to G-427).

use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::{JoinGroupRequest, JoinGroupResponse};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::group::{JoinReply, JoinRequest, JoinVersion, JoinedMember};
use oncelog_engine::{GroupId, MemberId};

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};

/// The maximum length of a member id's prefix. A full client id plus the suffix could exceed the limit for strings.
const PREFIX_CHARS: usize = 255;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: JoinGroupRequest = call.decode()?;
    call.trace_group(&request.group_id);
    let fresh_member = ctx.broker.new_member_id(&member_id_prefix(call, &request));
    let join = join(call, &request, fresh_member);
    let group = GroupId::from(request.group_id.as_str());
    let instance_id = request.group_instance_id.as_deref().map(str::to_owned);
    let member = join.member.clone();
    drop(request);
    let joined = call.parked(ctx, ctx.broker.join(group.clone(), join)).await;
    let joined = joined.unwrap_or_else(|refusal| JoinReply::refused(refusal, member));
    let code = Codes::new(ctx, call).in_group(group.as_str()).of_instance(instance_id.as_deref()).of(joined.refusal);
    call.encode(&to_response(&joined, call.version).with_error_code(code))
}

/// Returns the prefix of a new member id, which is the instance id or else the client id (G-414).
fn member_id_prefix(call: &Call, request: &JoinGroupRequest) -> String {
    let name = request.group_instance_id.as_deref().or(call.client_id.as_deref()).unwrap_or("");
    name.chars().take(PREFIX_CHARS).collect()
}

fn join(call: &Call, request: &JoinGroupRequest, fresh_member: MemberId) -> JoinRequest {
    let protocols = request.protocols.iter();
    let protocols =
        protocols.map(|protocol| (protocol.name.to_string(), convert::copied(&protocol.metadata))).collect();
    // Version 0 has no rebalance timeout (G-415).
    let rebalance_timeout_ms =
        if call.version == 0 { request.session_timeout_ms } else { request.rebalance_timeout_ms };
    JoinRequest {
        member: convert::member(&request.member_id),
        instance: convert::instance(request.group_instance_id.as_ref()),
        client_id: call.client_id.as_deref().unwrap_or_default().to_owned(),
        client_host: format!("/{}", call.peer.address.ip().to_canonical()),
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms,
        protocol_type: request.protocol_type.to_string(),
        protocols,
        version: JoinVersion::of(call.version),
        fresh_member,
    }
}

/// Builds the response without its error code (G-417, G-420).
fn to_response(joined: &JoinReply, version: i16) -> JoinGroupResponse {
    // Before version 7 the protocol name cannot be null.
    let protocol_name = joined.protocol.as_deref().map(convert::text);
    let protocol_name = if version < 7 { protocol_name.or(Some(StrBytes::new())) } else { protocol_name };
    JoinGroupResponse::default()
        .with_generation_id(joined.generation)
        .with_protocol_type(joined.protocol_type.as_deref().map(convert::text))
        .with_protocol_name(protocol_name)
        .with_leader(convert::text(joined.leader.as_str()))
        .with_skip_assignment(joined.skip_assignment && version >= 9)
        .with_member_id(convert::text(joined.member.as_str()))
        .with_members(joined.members.iter().map(response_member).collect())
}

fn response_member(member: &JoinedMember) -> JoinGroupResponseMember {
    JoinGroupResponseMember::default()
        .with_member_id(convert::text(member.member.as_str()))
        .with_group_instance_id(convert::instance_text(member.instance.as_ref()))
        .with_metadata(member.metadata.clone())
}

#[cfg(test)]
mod tests;
