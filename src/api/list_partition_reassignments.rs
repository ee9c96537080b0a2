//! ListPartitionReassignments (46). A single broker never has a reassignment in progress (M-242).

use kafka_protocol::messages::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};

use super::service::Reply;
use super::{Call, Ctx};

pub(super) fn handle(_ctx: &Ctx, call: &Call) -> Reply {
    match call.decode::<ListPartitionReassignmentsRequest>() {
        Ok(_) => call.encode(&ListPartitionReassignmentsResponse::default()),
        Err(close) => close,
    }
}
