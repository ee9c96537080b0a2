//! Builds responses that carry only an error code, for requests that are denied or hit by an injected fault. Some APIs
//! have a top-level code, and others have one for each entry of the request.

mod admin;
mod groups;
mod records;
#[cfg(test)]
mod tests;

use kafka_protocol::messages::{
    AddOffsetsToTxnResponse, AlterShareGroupOffsetsResponse, ApiVersionsResponse, ConsumerGroupHeartbeatResponse,
    DeleteShareGroupOffsetsResponse, DescribeClusterResponse, EndTxnResponse, HeartbeatResponse,
    InitProducerIdResponse, ListGroupsResponse, ListTransactionsResponse, OffsetDeleteResponse,
    ShareGroupHeartbeatResponse, SyncGroupResponse,
};

use super::service::Handled;
use super::{Call, Close, Ctx, HandlerResult};
use crate::wire::Api;
use crate::wire::share::ShareResponse;

/// A response, or `None` if the request has no entry that could carry a code. `Err` closes the connection, because the
/// request cannot be decoded or has acks=0.
type ErrorResponse = Result<Option<Handled>, Close>;

type BuildResponse = fn(&Ctx, &Call, i16) -> ErrorResponse;

/// Whether [`refused`] supports this API.
pub fn can_be_refused(api: Api) -> bool {
    builder(api).is_some()
}

/// Builds a response to `call` that carries `code`.
pub(super) fn refused(ctx: &Ctx, call: &Call, code: i16) -> ErrorResponse {
    builder(call.api).map_or(Ok(None), |build| build(ctx, call, code))
}

/// Builds a response that has only a top-level code.
macro_rules! top_level {
    ($response:expr) => {
        |_, call, code| call.encode(&$response.with_error_code(code)).map(Some)
    };
}

/// Returns `None` for the security APIs, disabled features and some APIs that only admin tools use.
#[expect(clippy::too_many_lines, reason = "a table: one line for each request")]
fn builder(api: Api) -> Option<BuildResponse> {
    let build: BuildResponse = match api {
        Api::Produce => |_, call, code| records::produce(call, code),
        Api::Fetch => |_, call, code| records::fetch(call, code),
        Api::ListOffsets => |_, call, code| records::list_offsets(call, code),
        Api::OffsetForLeaderEpoch => |_, call, code| records::offset_for_leader_epoch(call, code),
        Api::Metadata => records::metadata,
        Api::DeleteRecords => |_, call, code| records::delete_records(call, code),
        Api::AddPartitionsToTxn => |_, call, code| records::add_partitions_to_txn(call, code),
        Api::WriteTxnMarkers => |_, call, code| records::write_txn_markers(call, code),
        Api::DescribeProducers => |_, call, code| records::describe_producers(call, code),
        Api::OffsetCommit => |_, call, code| groups::offset_commit(call, code),
        Api::OffsetFetch => |_, call, code| groups::offset_fetch(call, code),
        Api::TxnOffsetCommit => |_, call, code| groups::txn_offset_commit(call, code),
        Api::FindCoordinator => |_, call, code| groups::find_coordinator(call, code),
        Api::JoinGroup => |_, call, code| groups::join_group(call, code),
        Api::LeaveGroup => |_, call, code| groups::leave_group(call, code),
        Api::DescribeGroups => |_, call, code| groups::describe_groups(call, code),
        Api::ConsumerGroupDescribe => |_, call, code| groups::consumer_group_describe(call, code),
        Api::ConsumerGroupHeartbeat => top_level!(ConsumerGroupHeartbeatResponse::default()),
        Api::ShareGroupHeartbeat => top_level!(ShareGroupHeartbeatResponse::default()),
        Api::ShareFetch | Api::ShareAcknowledge => |_, call, error_code| {
            let response = ShareResponse { error_code, ..ShareResponse::default() };
            Ok(Some(Handled::Response(response.write(call.api, call.version))))
        },
        Api::AlterShareGroupOffsets => top_level!(AlterShareGroupOffsetsResponse::default()),
        Api::DeleteShareGroupOffsets => top_level!(DeleteShareGroupOffsetsResponse::default()),
        Api::DeleteGroups => |_, call, code| groups::delete_groups(call, code),
        Api::OffsetDelete => top_level!(OffsetDeleteResponse::default()),
        Api::CreateTopics => |_, call, code| admin::create_topics(call, code),
        Api::DeleteTopics => |_, call, code| admin::delete_topics(call, code),
        Api::CreatePartitions => |_, call, code| admin::create_partitions(call, code),
        Api::AlterConfigs => |_, call, code| admin::alter_configs(call, code),
        Api::IncrementalAlterConfigs => |_, call, code| admin::incremental_alter_configs(call, code),
        Api::DescribeConfigs => |_, call, code| admin::describe_configs(call, code),
        Api::DescribeLogDirs => |ctx, call, code| admin::describe_log_dirs(ctx, call, code).map(Some),
        Api::DescribeTransactions => |_, call, code| admin::describe_transactions(call, code),
        Api::SyncGroup => top_level!(SyncGroupResponse::default()),
        Api::Heartbeat => top_level!(HeartbeatResponse::default()),
        Api::ListGroups => top_level!(ListGroupsResponse::default()),
        Api::ApiVersions => top_level!(ApiVersionsResponse::default()),
        Api::InitProducerId => {
            top_level!(InitProducerIdResponse::default().with_producer_id((-1).into()).with_producer_epoch(-1))
        }
        Api::AddOffsetsToTxn => top_level!(AddOffsetsToTxnResponse::default()),
        Api::EndTxn => top_level!(EndTxnResponse::default()),
        Api::DescribeCluster => top_level!(DescribeClusterResponse::default()),
        Api::ListTransactions => top_level!(ListTransactionsResponse::default()),
        Api::SaslHandshake
        | Api::SaslAuthenticate
        | Api::DescribeAcls
        | Api::CreateAcls
        | Api::DeleteAcls
        | Api::CreateDelegationToken
        | Api::RenewDelegationToken
        | Api::ExpireDelegationToken
        | Api::DescribeDelegationToken
        | Api::DescribeUserScramCredentials
        | Api::AlterUserScramCredentials
        | Api::DescribeClientQuotas
        | Api::AlterClientQuotas
        | Api::GetTelemetrySubscriptions
        | Api::PushTelemetry
        | Api::ElectLeaders
        | Api::AlterPartitionReassignments
        | Api::ListPartitionReassignments
        | Api::AlterReplicaLogDirs
        | Api::DescribeQuorum
        | Api::UpdateFeatures
        | Api::UnregisterBroker
        | Api::ListConfigResources
        | Api::ShareGroupDescribe
        | Api::DescribeShareGroupOffsets
        | Api::DescribeTopicPartitions => return None,
    };
    Some(build)
}

/// Builds the response, unless no entry carries the code.
fn unless_empty<T>(carriers: Vec<T>, response: impl FnOnce(Vec<T>) -> HandlerResult) -> ErrorResponse {
    if carriers.is_empty() { Ok(None) } else { response(carriers).map(Some) }
}
