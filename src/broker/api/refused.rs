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
    ShareGroupHeartbeatResponse, StreamsGroupHeartbeatResponse, SyncGroupResponse,
};

use oncelog_wire::Api;
use oncelog_wire::share::ShareResponse;

use super::service::HandledRequest;
use super::{Call, CloseConnection, Ctx, HandlerResult};

/// A response, or `None` if the request has no entry that could carry a code. `Err` closes the connection, because the
/// request cannot be decoded or has acks=0.
type ErrorResponse = Result<Option<HandledRequest>, CloseConnection>;

type BuildResponse = fn(&Call, i16) -> ErrorResponse;

/// Whether [`refused`] supports this API.
pub fn can_be_refused(api: Api) -> bool {
    builder(api).is_some() || matches!(api, Api::Metadata | Api::DescribeLogDirs)
}

/// Builds a response to `call` that carries `code`.
pub(super) fn refused(ctx: &Ctx, call: &Call, code: i16) -> ErrorResponse {
    if call.api == Api::Metadata {
        return records::metadata(ctx, call, code);
    }
    if call.api == Api::DescribeLogDirs {
        return admin::describe_log_dirs(ctx, call, code).map(Some);
    }
    refused_without_broker(call, code)
}

/// Like [`refused`], for the responses that follow from the request alone.
pub(super) fn refused_without_broker(call: &Call, code: i16) -> ErrorResponse {
    builder(call.api).map_or(Ok(None), |build| build(call, code))
}

/// Builds a response that has only a top-level code.
macro_rules! top_level {
    ($response:expr) => {
        |call, code| call.encode(&$response.with_error_code(code)).map(Some)
    };
}

/// Returns `None` for the security APIs, disabled features, some APIs that only admin tools use, and those that
/// describe the broker.
fn builder(api: Api) -> Option<BuildResponse> {
    let build: BuildResponse = match api {
        Api::Produce => records::produce,
        Api::Fetch => records::fetch,
        Api::ListOffsets => records::list_offsets,
        Api::OffsetForLeaderEpoch => records::offset_for_leader_epoch,
        Api::DeleteRecords => records::delete_records,
        Api::AddPartitionsToTxn => records::add_partitions_to_txn,
        Api::WriteTxnMarkers => records::write_txn_markers,
        Api::DescribeProducers => records::describe_producers,
        Api::OffsetCommit => groups::offset_commit,
        Api::OffsetFetch => groups::offset_fetch,
        Api::TxnOffsetCommit => groups::txn_offset_commit,
        Api::FindCoordinator => groups::find_coordinator,
        Api::JoinGroup => groups::join_group,
        Api::LeaveGroup => groups::leave_group,
        Api::DescribeGroups => groups::describe_groups,
        Api::ConsumerGroupDescribe => groups::consumer_group_describe,
        Api::ConsumerGroupHeartbeat => top_level!(ConsumerGroupHeartbeatResponse::default()),
        Api::StreamsGroupHeartbeat => top_level!(StreamsGroupHeartbeatResponse::default()),
        Api::StreamsGroupDescribe => groups::streams_group_describe,
        Api::ShareGroupHeartbeat => top_level!(ShareGroupHeartbeatResponse::default()),
        Api::ShareFetch | Api::ShareAcknowledge => |call, error_code| {
            let response = ShareResponse { error_code, ..ShareResponse::default() };
            Ok(Some(HandledRequest::Response(response.write(call.api, call.version))))
        },
        Api::AlterShareGroupOffsets => top_level!(AlterShareGroupOffsetsResponse::default()),
        Api::DeleteShareGroupOffsets => top_level!(DeleteShareGroupOffsetsResponse::default()),
        Api::DeleteGroups => groups::delete_groups,
        Api::OffsetDelete => top_level!(OffsetDeleteResponse::default()),
        Api::CreateTopics => admin::create_topics,
        Api::DeleteTopics => admin::delete_topics,
        Api::CreatePartitions => admin::create_partitions,
        Api::AlterConfigs => admin::alter_configs,
        Api::IncrementalAlterConfigs => admin::incremental_alter_configs,
        Api::DescribeConfigs => admin::describe_configs,
        Api::DescribeTransactions => admin::describe_transactions,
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
        Api::Metadata
        | Api::DescribeLogDirs
        | Api::SaslHandshake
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
