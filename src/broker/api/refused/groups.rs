//! Error responses for the group and offset APIs.

use std::iter::repeat;

use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;
use kafka_protocol::messages::describe_groups_response::DescribedGroup;
use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::leave_group_response::MemberResponse;
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponseTopic,
};
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DeleteGroupsRequest, DeleteGroupsResponse,
    DescribeGroupsRequest, DescribeGroupsResponse, FindCoordinatorRequest, FindCoordinatorResponse, JoinGroupRequest,
    JoinGroupResponse, LeaveGroupRequest, LeaveGroupResponse, OffsetCommitRequest, OffsetFetchRequest,
    OffsetFetchResponse, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse, TxnOffsetCommitRequest,
    consumer_group_describe_response, streams_group_describe_response,
};
use kafka_protocol::protocol::StrBytes;

use super::{ErrorResponse, unless_empty};
use crate::api::{Call, find_coordinator, offset_commit, offset_fetch, txn_offset_commit};

/// The first version of OffsetFetch with a top-level error code (O-621).
const TOP_LEVEL_CODE_SINCE: i16 = 2;
/// The first version of JoinGroup with a nullable protocol name.
const JOIN_WITHOUT_PROTOCOL: i16 = 7;

pub(super) fn offset_commit(call: &Call, code: i16) -> ErrorResponse {
    let request: OffsetCommitRequest = call.decode()?;
    unless_empty(request.topics, |topics| offset_commit::respond(call, topics, &mut repeat(code)))
}

pub(super) fn txn_offset_commit(call: &Call, code: i16) -> ErrorResponse {
    let request: TxnOffsetCommitRequest = call.decode()?;
    unless_empty(request.topics, |topics| txn_offset_commit::respond(call, topics, &mut repeat(code)))
}

pub(super) fn offset_fetch(call: &Call, code: i16) -> ErrorResponse {
    let request: OffsetFetchRequest = call.decode()?;
    if call.version >= offset_fetch::BATCHED {
        let group = |id| OffsetFetchResponseGroup::default().with_group_id(id).with_error_code(code);
        let groups = request.groups.into_iter().map(|requested| group(requested.group_id)).collect();
        return unless_empty(groups, |groups| call.encode(&OffsetFetchResponse::default().with_groups(groups)));
    }
    if call.version >= TOP_LEVEL_CODE_SINCE {
        return call.encode(&OffsetFetchResponse::default().with_error_code(code)).map(Some);
    }
    let topics = request.topics.unwrap_or_default().into_iter().map(|topic| {
        let partition = |index| {
            OffsetFetchResponsePartition::default()
                .with_partition_index(index)
                .with_committed_offset(-1)
                .with_metadata(Some(StrBytes::new()))
                .with_error_code(code)
        };
        let partitions = topic.partition_indexes.into_iter().map(partition).collect();
        OffsetFetchResponseTopic::default().with_name(topic.name).with_partitions(partitions)
    });
    unless_empty(topics.collect(), |topics| call.encode(&OffsetFetchResponse::default().with_topics(topics)))
}

pub(super) fn find_coordinator(call: &Call, code: i16) -> ErrorResponse {
    let request: FindCoordinatorRequest = call.decode()?;
    if call.version < find_coordinator::BATCHED {
        let no_coordinator = FindCoordinatorResponse::default().with_node_id((-1).into()).with_port(-1);
        return call.encode(&no_coordinator.with_error_code(code)).map(Some);
    }
    let coordinator =
        |key| Coordinator::default().with_key(key).with_node_id((-1).into()).with_port(-1).with_error_code(code);
    let coordinators = request.coordinator_keys.into_iter().map(coordinator).collect();
    let response = |coordinators| call.encode(&FindCoordinatorResponse::default().with_coordinators(coordinators));
    unless_empty(coordinators, response)
}

pub(super) fn join_group(call: &Call, code: i16) -> ErrorResponse {
    let request: JoinGroupRequest = call.decode()?;
    let protocol = (call.version < JOIN_WITHOUT_PROTOCOL).then(StrBytes::new);
    let response = JoinGroupResponse::default()
        .with_error_code(code)
        .with_generation_id(-1)
        .with_protocol_name(protocol)
        .with_member_id(request.member_id);
    call.encode(&response).map(Some)
}

/// Later versions also have a code for each member, but clients check the top-level code first.
pub(super) fn leave_group(call: &Call, code: i16) -> ErrorResponse {
    let request: LeaveGroupRequest = call.decode()?;
    let member = |member: kafka_protocol::messages::leave_group_request::MemberIdentity| {
        MemberResponse::default()
            .with_member_id(member.member_id)
            .with_group_instance_id(member.group_instance_id)
            .with_error_code(code)
    };
    let members = request.members.into_iter().map(member).collect();
    call.encode(&LeaveGroupResponse::default().with_error_code(code).with_members(members)).map(Some)
}

pub(super) fn describe_groups(call: &Call, code: i16) -> ErrorResponse {
    let request: DescribeGroupsRequest = call.decode()?;
    let group = |id| DescribedGroup::default().with_group_id(id).with_error_code(code);
    let groups = request.groups.into_iter().map(group).collect();
    unless_empty(groups, |groups| call.encode(&DescribeGroupsResponse::default().with_groups(groups)))
}

pub(super) fn consumer_group_describe(call: &Call, code: i16) -> ErrorResponse {
    let request: ConsumerGroupDescribeRequest = call.decode()?;
    let group =
        |id| consumer_group_describe_response::DescribedGroup::default().with_group_id(id).with_error_code(code);
    let groups = request.group_ids.into_iter().map(group).collect();
    unless_empty(groups, |groups| call.encode(&ConsumerGroupDescribeResponse::default().with_groups(groups)))
}

pub(super) fn streams_group_describe(call: &Call, code: i16) -> ErrorResponse {
    let request: StreamsGroupDescribeRequest = call.decode()?;
    let group = |id| streams_group_describe_response::DescribedGroup::default().with_group_id(id).with_error_code(code);
    let groups = request.group_ids.into_iter().map(group).collect();
    unless_empty(groups, |groups| call.encode(&StreamsGroupDescribeResponse::default().with_groups(groups)))
}

pub(super) fn delete_groups(call: &Call, code: i16) -> ErrorResponse {
    let request: DeleteGroupsRequest = call.decode()?;
    let group = |id| DeletableGroupResult::default().with_group_id(id).with_error_code(code);
    let groups = request.groups_names.into_iter().map(group).collect();
    unless_empty(groups, |groups| call.encode(&DeleteGroupsResponse::default().with_results(groups)))
}
