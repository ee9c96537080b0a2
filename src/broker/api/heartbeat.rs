//! Heartbeat (G-451).

use kafka_protocol::messages::{HeartbeatRequest, HeartbeatResponse};

use oncelog_engine::{GroupId, Refusal};

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: HeartbeatRequest = call.decode()?;
    call.trace_group(&request.group_id);
    let claim = convert::claim(request.generation_id, &request.member_id, request.group_instance_id.as_ref());
    let group = GroupId::from(request.group_id.as_str());
    let member = claim.member.clone();
    let verdict = ctx.broker.heartbeat(group.clone(), claim).await;
    if matches!(verdict, Ok(()) | Err(Refusal::RebalanceInProgress)) {
        call.peer.state.last_member.set(group, member);
    }
    let code = Codes::new(ctx, call)
        .in_group(&request.group_id)
        .of_instance(request.group_instance_id.as_deref())
        .of(verdict.err());
    call.encode(&HeartbeatResponse::default().with_error_code(code))
}
