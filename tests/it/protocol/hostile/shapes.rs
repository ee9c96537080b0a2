//! The prefix of each API's request, up to the field where a false length does the most harm.

use bytes::{BufMut, BytesMut};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AlterClientQuotasRequest, AlterConfigsRequest,
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, AlterShareGroupOffsetsRequest,
    AlterUserScramCredentialsRequest, ApiVersionsRequest, ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest,
    CreateAclsRequest, CreateDelegationTokenRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteAclsRequest,
    DeleteGroupsRequest, DeleteRecordsRequest, DeleteShareGroupOffsetsRequest, DeleteTopicsRequest,
    DescribeAclsRequest, DescribeClientQuotasRequest, DescribeClusterRequest, DescribeConfigsRequest,
    DescribeDelegationTokenRequest, DescribeGroupsRequest, DescribeLogDirsRequest, DescribeProducersRequest,
    DescribeQuorumRequest, DescribeShareGroupOffsetsRequest, DescribeTopicPartitionsRequest,
    DescribeTransactionsRequest, DescribeUserScramCredentialsRequest, ElectLeadersRequest, EndTxnRequest,
    ExpireDelegationTokenRequest, FetchRequest, FindCoordinatorRequest, HeartbeatRequest,
    IncrementalAlterConfigsRequest, InitProducerIdRequest, JoinGroupRequest, LeaveGroupRequest,
    ListConfigResourcesRequest, ListGroupsRequest, ListOffsetsRequest, ListPartitionReassignmentsRequest,
    ListTransactionsRequest, MetadataRequest, OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest,
    OffsetForLeaderEpochRequest, ProduceRequest, RenewDelegationTokenRequest, SaslAuthenticateRequest,
    SaslHandshakeRequest, ShareGroupDescribeRequest, ShareGroupHeartbeatRequest, SyncGroupRequest,
    TxnOffsetCommitRequest, UnregisterBrokerRequest, UpdateFeaturesRequest, WriteTxnMarkersRequest,
};
use kafka_protocol::protocol::Encodable;
use oncelog_wire::Api;

/// The kind of a request's first count or length, with the valid body bytes that precede it.
pub(super) enum Weak {
    /// The count of an array.
    Array(Vec<u8>),
    /// The length of a string.
    Text(Vec<u8>),
    /// The version has neither.
    Nowhere,
}

/// A body in which every field is empty or has its default value.
pub(super) fn default_body(api: Api, version: i16) -> Vec<u8> {
    match api {
        Api::InitProducerId if version == 6 => [default_body(api, 5).as_slice(), &[0, 0]].concat(),
        Api::Produce => encoded::<ProduceRequest>(version),
        Api::Fetch => encoded::<FetchRequest>(version),
        Api::ListOffsets => encoded::<ListOffsetsRequest>(version),
        Api::Metadata => encoded::<MetadataRequest>(version),
        Api::OffsetCommit => encoded::<OffsetCommitRequest>(version),
        Api::OffsetFetch => encoded::<OffsetFetchRequest>(version),
        Api::FindCoordinator => encoded::<FindCoordinatorRequest>(version),
        Api::JoinGroup => encoded::<JoinGroupRequest>(version),
        Api::Heartbeat => encoded::<HeartbeatRequest>(version),
        Api::LeaveGroup => encoded::<LeaveGroupRequest>(version),
        Api::SyncGroup => encoded::<SyncGroupRequest>(version),
        Api::DescribeGroups => encoded::<DescribeGroupsRequest>(version),
        Api::ListGroups => encoded::<ListGroupsRequest>(version),
        Api::SaslHandshake => encoded::<SaslHandshakeRequest>(version),
        Api::ApiVersions => encoded::<ApiVersionsRequest>(version),
        Api::CreateTopics => encoded::<CreateTopicsRequest>(version),
        Api::DeleteTopics => encoded::<DeleteTopicsRequest>(version),
        Api::DeleteRecords => encoded::<DeleteRecordsRequest>(version),
        Api::InitProducerId => encoded::<InitProducerIdRequest>(version),
        Api::OffsetForLeaderEpoch => encoded::<OffsetForLeaderEpochRequest>(version),
        Api::AddPartitionsToTxn => encoded::<AddPartitionsToTxnRequest>(version),
        Api::AddOffsetsToTxn => encoded::<AddOffsetsToTxnRequest>(version),
        Api::EndTxn => encoded::<EndTxnRequest>(version),
        Api::WriteTxnMarkers => encoded::<WriteTxnMarkersRequest>(version),
        Api::TxnOffsetCommit => encoded::<TxnOffsetCommitRequest>(version),
        Api::DescribeAcls => encoded::<DescribeAclsRequest>(version),
        Api::CreateAcls => encoded::<CreateAclsRequest>(version),
        Api::DeleteAcls => encoded::<DeleteAclsRequest>(version),
        Api::DescribeConfigs => encoded::<DescribeConfigsRequest>(version),
        Api::AlterConfigs => encoded::<AlterConfigsRequest>(version),
        Api::AlterReplicaLogDirs => encoded::<AlterReplicaLogDirsRequest>(version),
        Api::DescribeLogDirs => encoded::<DescribeLogDirsRequest>(version),
        Api::SaslAuthenticate => encoded::<SaslAuthenticateRequest>(version),
        Api::CreatePartitions => encoded::<CreatePartitionsRequest>(version),
        Api::CreateDelegationToken => encoded::<CreateDelegationTokenRequest>(version),
        Api::RenewDelegationToken => encoded::<RenewDelegationTokenRequest>(version),
        Api::ExpireDelegationToken => encoded::<ExpireDelegationTokenRequest>(version),
        Api::DescribeDelegationToken => encoded::<DescribeDelegationTokenRequest>(version),
        Api::DeleteGroups => encoded::<DeleteGroupsRequest>(version),
        Api::ElectLeaders => encoded::<ElectLeadersRequest>(version),
        Api::IncrementalAlterConfigs => encoded::<IncrementalAlterConfigsRequest>(version),
        Api::AlterPartitionReassignments => encoded::<AlterPartitionReassignmentsRequest>(version),
        Api::ListPartitionReassignments => encoded::<ListPartitionReassignmentsRequest>(version),
        Api::OffsetDelete => encoded::<OffsetDeleteRequest>(version),
        Api::DescribeClientQuotas => encoded::<DescribeClientQuotasRequest>(version),
        Api::GetTelemetrySubscriptions => {
            encoded::<kafka_protocol::messages::GetTelemetrySubscriptionsRequest>(version)
        }
        Api::PushTelemetry => encoded::<kafka_protocol::messages::PushTelemetryRequest>(version),
        Api::AlterClientQuotas => encoded::<AlterClientQuotasRequest>(version),
        Api::DescribeUserScramCredentials => encoded::<DescribeUserScramCredentialsRequest>(version),
        Api::AlterUserScramCredentials => encoded::<AlterUserScramCredentialsRequest>(version),
        Api::DescribeQuorum => encoded::<DescribeQuorumRequest>(version),
        Api::UpdateFeatures => encoded::<UpdateFeaturesRequest>(version),
        Api::DescribeCluster => encoded::<DescribeClusterRequest>(version),
        Api::DescribeProducers => encoded::<DescribeProducersRequest>(version),
        Api::UnregisterBroker => encoded::<UnregisterBrokerRequest>(version),
        Api::DescribeTransactions => encoded::<DescribeTransactionsRequest>(version),
        Api::ListTransactions => encoded::<ListTransactionsRequest>(version),
        Api::ConsumerGroupHeartbeat => encoded::<ConsumerGroupHeartbeatRequest>(version),
        Api::ConsumerGroupDescribe => encoded::<ConsumerGroupDescribeRequest>(version),
        Api::ListConfigResources => encoded::<ListConfigResourcesRequest>(version),
        Api::DescribeTopicPartitions => encoded::<DescribeTopicPartitionsRequest>(version),
        Api::ShareGroupHeartbeat => encoded::<ShareGroupHeartbeatRequest>(version),
        Api::ShareGroupDescribe => encoded::<ShareGroupDescribeRequest>(version),
        Api::ShareFetch => [share_front(api, version), &[1, 1, 0]].concat(),
        Api::ShareAcknowledge => [share_front(api, version), &[1, 0]].concat(),
        Api::StreamsGroupHeartbeat => encoded::<kafka_protocol::messages::StreamsGroupHeartbeatRequest>(version),
        Api::StreamsGroupDescribe => encoded::<kafka_protocol::messages::StreamsGroupDescribeRequest>(version),
        Api::DescribeShareGroupOffsets => encoded::<DescribeShareGroupOffsetsRequest>(version),
        Api::AlterShareGroupOffsets => encoded::<AlterShareGroupOffsetsRequest>(version),
        Api::DeleteShareGroupOffsets => encoded::<DeleteShareGroupOffsetsRequest>(version),
    }
}

/// The fields before the topics of a ShareFetch or ShareAcknowledge, all null or zero.
fn share_front(api: Api, version: i16) -> &'static [u8] {
    match (api == Api::ShareFetch, version) {
        (true, 1) => &[0; 26],
        (true, _) => &[0; 28],
        (false, 1) => &[0; 6],
        (false, _) => &[0; 7],
    }
}

fn encoded<R: Encodable + Default>(version: i16) -> Vec<u8> {
    let mut body = BytesMut::new();
    R::default().encode(&mut body, version).unwrap();
    body.to_vec()
}

/// Returns the position where a false length does the most harm in this version.
pub(super) fn weak_spot(api: Api, version: i16) -> Weak {
    let text: &[u8] = if api.is_flexible(version) { &[1] } else { &[0, 0] };
    let null: &[u8] = if api.is_flexible(version) { &[0] } else { &[0xff, 0xff] };
    let since = |first: i16, bytes: &'static [u8]| if version >= first { bytes } else { &[] };
    let null_since = |first: i16| if version >= first { null } else { &[] };
    let front: Vec<&[u8]> = match api {
        Api::Produce => vec![null, &[0, 1], &[0; 4]],
        Api::Fetch if version >= 15 => vec![&[0; 4], &[0; 4], &[0, 1, 0, 0], &[0], &[0; 4], &[0xff; 4]],
        Api::Fetch => vec![&[0xff; 4], &[0; 4], &[0; 4], &[0, 1, 0, 0], &[0], since(7, &[0; 4]), since(7, &[0xff; 4])],
        Api::ListOffsets => vec![&[0xff; 4], since(2, &[0])],
        Api::Metadata
        | Api::CreateTopics
        | Api::DeleteTopics
        | Api::DescribeGroups
        | Api::AlterConfigs
        | Api::IncrementalAlterConfigs
        | Api::CreatePartitions
        | Api::DeleteGroups
        | Api::DeleteRecords
        | Api::DescribeConfigs
        | Api::DescribeLogDirs
        | Api::DescribeProducers
        | Api::DescribeTransactions
        | Api::ListTransactions
        | Api::WriteTxnMarkers
        | Api::SaslAuthenticate
        | Api::CreateAcls
        | Api::DeleteAcls
        | Api::AlterReplicaLogDirs
        | Api::RenewDelegationToken
        | Api::ExpireDelegationToken
        | Api::DescribeDelegationToken
        | Api::DescribeClientQuotas
        | Api::AlterClientQuotas
        | Api::DescribeUserScramCredentials
        | Api::AlterUserScramCredentials
        | Api::DescribeQuorum
        | Api::ConsumerGroupDescribe
        | Api::ShareGroupDescribe
        | Api::StreamsGroupDescribe
        | Api::DescribeShareGroupOffsets
        | Api::DescribeTopicPartitions => vec![],
        Api::StreamsGroupHeartbeat => vec![text, text, &[0; 8], null, null, &[0; 4], &[0xff]],
        Api::ShareGroupHeartbeat => vec![text, text, &[0; 4], null],
        Api::ShareFetch | Api::ShareAcknowledge => vec![share_front(api, version)],
        Api::ListConfigResources if version >= 1 => vec![],
        Api::CreateDelegationToken => vec![null_since(3), null_since(3)],
        Api::ElectLeaders => vec![since(1, &[0])],
        Api::AlterPartitionReassignments => vec![&[0; 4], since(1, &[1])],
        Api::ListPartitionReassignments | Api::UpdateFeatures => vec![&[0; 4]],
        Api::ConsumerGroupHeartbeat => vec![text, text, &[0; 4], null, null, &[0; 4]],
        Api::OffsetCommit => {
            let retention: &[u8] = if version <= 4 { &[0xff; 8] } else { &[] };
            vec![text, &[0xff; 4], text, null_since(7), retention]
        }
        Api::OffsetFetch if version >= 8 => vec![],
        Api::OffsetFetch => vec![text],
        Api::FindCoordinator if version >= 4 => vec![&[0]],
        Api::JoinGroup => vec![text, &[0; 4], since(1, &[0; 4]), text, null_since(5), text],
        Api::LeaveGroup if version >= 3 => vec![text],
        Api::ListGroups if version >= 4 => vec![],
        Api::OffsetDelete | Api::AlterShareGroupOffsets | Api::DeleteShareGroupOffsets => vec![text],
        Api::SyncGroup => vec![text, &[0; 4], text, null_since(3), null_since(5), null_since(5)],
        Api::OffsetForLeaderEpoch => vec![since(3, &[0xff; 4])],
        Api::AddPartitionsToTxn if version >= 4 => vec![],
        Api::AddPartitionsToTxn => vec![text, &[0; 8], &[0; 2]],
        Api::TxnOffsetCommit => {
            let member = if version >= 3 { text } else { &[] };
            vec![text, text, &[0; 8], &[0; 2], since(3, &[0xff; 4]), member, null_since(3)]
        }
        Api::ApiVersions if version < 3 => return Weak::Nowhere,
        Api::ListGroups | Api::DescribeCluster | Api::UnregisterBroker | Api::ListConfigResources => {
            return Weak::Nowhere;
        }
        Api::GetTelemetrySubscriptions => return Weak::Nowhere,
        Api::PushTelemetry => vec![&[0; 22]],
        Api::DescribeAcls => return Weak::Text(vec![0]),
        Api::FindCoordinator
        | Api::LeaveGroup
        | Api::Heartbeat
        | Api::SaslHandshake
        | Api::ApiVersions
        | Api::InitProducerId
        | Api::AddOffsetsToTxn
        | Api::EndTxn => return Weak::Text(Vec::new()),
    };
    let mut bytes = Vec::new();
    for part in front {
        bytes.put_slice(part);
    }
    Weak::Array(bytes)
}
