//! ConsumerGroupHeartbeat (68) and ConsumerGroupDescribe (69). The newer group protocol (KIP-848) is not supported.
//!
//! ApiVersions still lists both, as Kafka does with `group.version=0`. librdkafka waits forever for a broker that lists
//! them, but fails with a clear error when they are refused. Admin tools fall back to classic groups.

use kafka_protocol::messages::consumer_group_describe_response::DescribedGroup;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
};

use super::ctx::{Call, Ctx, refuse};
use super::service::Reply;
use crate::engine::Refusal;

pub(super) fn heartbeat(ctx: &Ctx, call: &Call) -> Reply {
    refuse(ctx, call, Refusal::UnsupportedVersion, |_: ConsumerGroupHeartbeatRequest, code| {
        ConsumerGroupHeartbeatResponse::default().with_error_code(code)
    })
}

pub(super) fn describe(ctx: &Ctx, call: &Call) -> Reply {
    refuse(ctx, call, Refusal::UnsupportedVersion, |request: ConsumerGroupDescribeRequest, code| {
        let group = |id| DescribedGroup::default().with_group_id(id).with_error_code(code);
        ConsumerGroupDescribeResponse::default().with_groups(request.group_ids.into_iter().map(group).collect())
    })
}
