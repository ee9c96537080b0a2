//! Responses to requests that are denied as a whole. They match Kafka's, and only echo the request.

use kafka_protocol::messages::alter_client_quotas_response::{EntityData, EntryData};
use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use kafka_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::delete_acls_response::DeleteAclsFilterResult;
use kafka_protocol::messages::describe_user_scram_credentials_response::DescribeUserScramCredentialsResult;
use kafka_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use kafka_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse, AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse,
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, CreateAclsRequest, CreateAclsResponse,
    DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest, DescribeAclsResponse, DescribeClientQuotasRequest,
    DescribeClientQuotasResponse, DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeQuorumRequest,
    DescribeQuorumResponse, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    ElectLeadersRequest, ElectLeadersResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    LeaveGroupResponse, ListConfigResourcesRequest, ListConfigResourcesResponse, ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse, UnregisterBrokerRequest, UnregisterBrokerResponse, UpdateFeaturesRequest,
    UpdateFeaturesResponse,
};
use kafka_protocol::protocol::{Encodable, StrBytes};

use oncelog_engine::SortedSet;

use super::DENIED;
use crate::api::refused::refused;
use crate::api::{Call, Ctx, HandlerResult};

fn message() -> Option<StrBytes> {
    Some(StrBytes::from_static_str(DENIED))
}

/// Builds the API's usual error response. It is empty if the request has no entry that could carry the code.
pub(super) fn as_usual<Response: Encodable + Default>(ctx: &Ctx, call: &Call, code: i16) -> HandlerResult {
    refused(ctx, call, code)?.map_or_else(|| call.encode(&Response::default()), Ok)
}

pub(super) fn join_group(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    call.decode::<JoinGroupRequest>()?;
    // Before version 7 the name of the protocol cannot be null.
    let protocol = (call.version < 7).then(StrBytes::new);
    call.encode(&JoinGroupResponse::default().with_error_code(code).with_generation_id(-1).with_protocol_name(protocol))
}

pub(super) fn leave_group(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    call.decode::<LeaveGroupRequest>()?;
    call.encode(&LeaveGroupResponse::default().with_error_code(code))
}

pub(super) fn describe_acls(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    call.decode::<DescribeAclsRequest>()?;
    call.encode(&DescribeAclsResponse::default().with_error_code(code).with_error_message(message()))
}

pub(super) fn create_acls(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    let request: CreateAclsRequest = call.decode()?;
    let result = AclCreationResult::default().with_error_code(code).with_error_message(message());
    call.encode(&CreateAclsResponse::default().with_results(vec![result; request.creations.len()]))
}

pub(super) fn delete_acls(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    let request: DeleteAclsRequest = call.decode()?;
    let result = DeleteAclsFilterResult::default().with_error_code(code).with_error_message(message());
    call.encode(&DeleteAclsResponse::default().with_filter_results(vec![result; request.filters.len()]))
}

pub(super) fn describe_user_scram_credentials(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    let request: DescribeUserScramCredentialsRequest = call.decode()?;
    let result = DescribeUserScramCredentialsResult::default().with_error_code(code).with_error_message(message());
    let results = vec![result; request.users.map_or(0, |users| users.len())];
    let response = DescribeUserScramCredentialsResponse::default().with_error_code(code).with_error_message(message());
    call.encode(&response.with_results(results))
}

pub(super) fn alter_user_scram_credentials(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    let request: AlterUserScramCredentialsRequest = call.decode()?;
    let deleted = request.deletions.into_iter().map(|deletion| deletion.name);
    let users: SortedSet<_> = deleted.chain(request.upsertions.into_iter().map(|upsertion| upsertion.name)).collect();
    let result = AlterUserScramCredentialsResult::default().with_error_code(code).with_error_message(message());
    let results = users.into_iter().map(|user| result.clone().with_user(user));
    call.encode(&AlterUserScramCredentialsResponse::default().with_results(results.collect()))
}

pub(super) fn describe_client_quotas(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    call.decode::<DescribeClientQuotasRequest>()?;
    let response = DescribeClientQuotasResponse::default().with_error_code(code).with_error_message(message());
    call.encode(&response.with_entries(None))
}

pub(super) fn alter_client_quotas(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    let request: AlterClientQuotasRequest = call.decode()?;
    let entries = request.entries.into_iter().map(|entry| {
        let entity = entry
            .entity
            .into_iter()
            .map(|one| EntityData::default().with_entity_type(one.entity_type).with_entity_name(one.entity_name));
        EntryData::default().with_error_code(code).with_error_message(message()).with_entity(entity.collect())
    });
    call.encode(&AlterClientQuotasResponse::default().with_entries(entries.collect()))
}

pub(super) fn list_config_resources(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    call.decode::<ListConfigResourcesRequest>()?;
    call.encode(&ListConfigResourcesResponse::default().with_error_code(code))
}

pub(super) fn describe_log_dirs(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    call.decode::<DescribeLogDirsRequest>()?;
    // Before version 3 the response has no top-level code and is just empty (S-910).
    let code = if call.version < 3 { 0 } else { code };
    call.encode(&DescribeLogDirsResponse::default().with_error_code(code))
}

pub(super) fn alter_replica_log_dirs(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    let request: AlterReplicaLogDirsRequest = call.decode()?;
    let partition =
        |index| AlterReplicaLogDirPartitionResult::default().with_partition_index(index).with_error_code(code);
    let topics = request.dirs.into_iter().flat_map(|dir| dir.topics).map(|topic| {
        let partitions = topic.partitions.into_iter().map(partition).collect();
        AlterReplicaLogDirTopicResult::default().with_topic_name(topic.name).with_partitions(partitions)
    });
    call.encode(&AlterReplicaLogDirsResponse::default().with_results(topics.collect()))
}

pub(super) fn elect_leaders(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    let request: ElectLeadersRequest = call.decode()?;
    let partition = |index| PartitionResult::default().with_partition_id(index).with_error_code(code);
    let topics = request.topic_partitions.into_iter().flatten().map(|topic| {
        let partitions = topic.partitions.into_iter().map(partition).collect();
        ReplicaElectionResult::default().with_topic(topic.topic).with_partition_result(partitions)
    });
    let response = ElectLeadersResponse::default().with_replica_election_results(topics.collect());
    call.encode(&response.with_error_code(if call.version == 0 { 0 } else { code }))
}

pub(super) fn alter_partition_reassignments(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    let request: AlterPartitionReassignmentsRequest = call.decode()?;
    let partition = |index| ReassignablePartitionResponse::default().with_partition_index(index).with_error_code(code);
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|requested| partition(requested.partition_index)).collect();
        ReassignableTopicResponse::default().with_name(topic.name).with_partitions(partitions)
    });
    let response = AlterPartitionReassignmentsResponse::default().with_error_code(code).with_error_message(message());
    call.encode(&response.with_responses(topics.collect()))
}

pub(super) fn list_partition_reassignments(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    let request: ListPartitionReassignmentsRequest = call.decode()?;
    let partition = |index| OngoingPartitionReassignment::default().with_partition_index(index);
    let topics = request.topics.into_iter().flatten().map(|topic| {
        let partitions = topic.partition_indexes.into_iter().map(partition).collect();
        OngoingTopicReassignment::default().with_name(topic.name).with_partitions(partitions)
    });
    let response = ListPartitionReassignmentsResponse::default().with_error_code(code).with_error_message(message());
    call.encode(&response.with_topics(topics.collect()))
}

pub(super) fn describe_quorum(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    call.decode::<DescribeQuorumRequest>()?;
    call.encode(&DescribeQuorumResponse::default().with_error_code(code))
}

pub(super) fn update_features(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    call.decode::<UpdateFeaturesRequest>()?;
    call.encode(&UpdateFeaturesResponse::default().with_error_code(code).with_error_message(message()))
}

pub(super) fn unregister_broker(_: &Ctx, call: &Call, code: i16) -> HandlerResult {
    call.decode::<UnregisterBrokerRequest>()?;
    call.encode(&UnregisterBrokerResponse::default().with_error_code(code).with_error_message(message()))
}
