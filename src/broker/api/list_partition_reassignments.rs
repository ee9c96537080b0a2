//! ListPartitionReassignments (46). No reassignment is ever in progress (M-242).

use kafka_protocol::messages::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};

use super::{Call, Ctx, HandlerResult};

pub(super) fn handle(_ctx: &Ctx, call: &Call) -> HandlerResult {
    call.decode::<ListPartitionReassignmentsRequest>()?;
    call.encode(&ListPartitionReassignmentsResponse::default())
}
