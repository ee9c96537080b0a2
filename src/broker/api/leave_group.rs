//! LeaveGroup (G-455 to G-457).

use kafka_protocol::messages::leave_group_response::MemberResponse;
use kafka_protocol::messages::{LeaveGroupRequest, LeaveGroupResponse};

use oncelog_engine::group::{LeaveReply, LeavingMember};
use oncelog_engine::{GroupId, Refusal};

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};

/// The first version in which several members leave at once, each with its own error code.
const BATCHED: i16 = 3;
/// A client's reason is truncated to this length, as in Kafka.
const REASON_CHARS: usize = 255;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: LeaveGroupRequest = call.decode()?;
    call.trace_group(&request.group_id);
    let mut codes = Codes::new(ctx, call);
    let response = match leave(ctx, call.version, &request).await {
        Err(refusal) => LeaveGroupResponse::default().with_error_code(codes.of(Some(refusal))),
        Ok(left) if call.version < BATCHED => {
            let refusal = left.first().and_then(|left| left.refusal);
            LeaveGroupResponse::default().with_error_code(codes.of(refusal))
        }
        Ok(left) => {
            let member = |left: &LeaveReply| {
                MemberResponse::default()
                    .with_member_id(convert::text(left.leaving.member.as_str()))
                    .with_group_instance_id(convert::instance_text(left.leaving.instance.as_ref()))
                    .with_error_code(codes.of(left.refusal))
            };
            LeaveGroupResponse::default().with_members(left.iter().map(member).collect())
        }
    };
    call.encode(&response)
}

async fn leave(ctx: &Ctx, version: i16, request: &LeaveGroupRequest) -> Result<Vec<LeaveReply>, Refusal> {
    if request.group_id.is_empty() {
        return Err(Refusal::InvalidGroupId);
    }
    ctx.broker.leave(GroupId::from(request.group_id.as_str()), leaving(version, request)).await
}

fn leaving(version: i16, request: &LeaveGroupRequest) -> Vec<LeavingMember> {
    if version < BATCHED {
        return vec![LeavingMember { member: convert::member(&request.member_id), instance: None, reason: None }];
    }
    let one = |member: &kafka_protocol::messages::leave_group_request::MemberIdentity| LeavingMember {
        member: convert::member(&member.member_id),
        instance: convert::instance(member.group_instance_id.as_ref()),
        reason: member.reason.as_ref().map(|reason| reason.chars().take(REASON_CHARS).collect()),
    };
    request.members.iter().map(one).collect()
}
