//! The state in which each API is at its worst.

use oncelog_wire::Api;

use crate::loads::Load::{self, *};

pub(crate) struct Row {
    /// Each list of loads fills a new broker, which then gets the API's largest requests.
    pub(crate) states: &'static [&'static [Load]],
    /// The value of the request's one-byte fields, which are flags and types.
    pub(crate) byte: u8,
    /// The version to send, if not the highest.
    pub(crate) version: Option<i16>,
}

const fn on(states: &'static [&'static [Load]]) -> Row {
    Row { states, byte: 0, version: None }
}

const fn with(byte: u8, states: &'static [&'static [Load]]) -> Row {
    Row { states, byte, version: None }
}

const TOPIC: u8 = 2;
const ANY: u8 = 1;

/// The match has no wildcard, so an API that lacks a row does not compile.
pub(crate) const fn row(api: Api) -> Row {
    match api {
        Api::Produce => Row { version: Some(12), ..on(&[&[Compressed], &[Producers], &[Topics]]) },
        Api::Fetch => on(&[&[Partitions, Polls]]),
        Api::Metadata => with(1, &[&[], &[LongTopics]]),
        Api::ListOffsets | Api::OffsetForLeaderEpoch | Api::DeleteRecords | Api::DescribeLogDirs => {
            on(&[&[Partitions]])
        }
        Api::CreateTopics => on(&[&[Topics], &[Partitions, Offsets, Ids]]),
        Api::CreatePartitions | Api::ElectLeaders | Api::AlterPartitionReassignments | Api::AlterReplicaLogDirs => {
            on(&[&[Partitions]])
        }
        Api::DeleteTopics => Row { version: Some(5), ..on(&[&[Topics, Offsets], &[Partitions, Offsets]]) },
        Api::DescribeTopicPartitions | Api::ListConfigResources => on(&[&[LongTopics, GroupConfigs]]),
        Api::DescribeConfigs => with(TOPIC, &[&[Topics], &[Configs]]),
        Api::AlterConfigs => with(TOPIC, &[&[Topics]]),
        Api::IncrementalAlterConfigs => with(32, &[&[GroupConfigs]]),
        Api::OffsetCommit => on(&[&[LongOffsets], &[Groups]]),
        Api::OffsetFetch => on(&[&[LongOffsets], &[LongTopics, Offsets]]),
        Api::OffsetDelete | Api::DeleteGroups => on(&[&[Partitions, Offsets]]),
        Api::JoinGroup => on(&[&[Members], &[Rebalance]]),
        Api::SyncGroup | Api::Heartbeat | Api::LeaveGroup | Api::DescribeGroups => on(&[&[LargeMembers]]),
        Api::ListGroups => on(&[&[Groups], &[LongGroups]]),
        Api::ConsumerGroupHeartbeat => on(&[&[Subscriptions], &[Consumers], &[LateTopic]]),
        Api::ConsumerGroupDescribe => on(&[&[LongTopics, Patterns]]),
        Api::StreamsGroupHeartbeat | Api::StreamsGroupDescribe => on(&[&[Topologies], &[StreamThreads]]),
        Api::InitProducerId | Api::ListTransactions => on(&[&[Ids], &[LongIds]]),
        Api::AddPartitionsToTxn => Row { version: Some(3), ..on(&[&[Partitions, Transactions]]) },
        Api::EndTxn => on(&[&[Markers], &[Partitions, Markers]]),
        Api::WriteTxnMarkers | Api::DescribeTransactions => on(&[&[LongTopics, Transactions]]),
        Api::AddOffsetsToTxn | Api::TxnOffsetCommit => on(&[&[StagedOffsets]]),
        Api::DescribeProducers => on(&[&[Producers]]),
        Api::CreateAcls => with(3, &[&[Acls]]),
        Api::DescribeAcls | Api::DeleteAcls => with(ANY, &[&[Acls], &[LongAcls]]),
        Api::DescribeUserScramCredentials | Api::AlterUserScramCredentials => with(1, &[&[Users]]),
        Api::DescribeClientQuotas | Api::AlterClientQuotas => on(&[&[Quotas]]),
        Api::ShareGroupHeartbeat | Api::ShareGroupDescribe => on(&[&[Partitions, ShareMembers]]),
        Api::ShareFetch | Api::ShareAcknowledge => on(&[&[Partitions, ShareSessions]]),
        Api::DescribeShareGroupOffsets | Api::AlterShareGroupOffsets | Api::DeleteShareGroupOffsets => {
            on(&[&[Partitions, ShareOffsets]])
        }
        Api::GetTelemetrySubscriptions | Api::PushTelemetry => on(&[&[Telemetry]]),
        Api::FindCoordinator
        | Api::ApiVersions
        | Api::SaslHandshake
        | Api::SaslAuthenticate
        | Api::CreateDelegationToken
        | Api::RenewDelegationToken
        | Api::ExpireDelegationToken
        | Api::DescribeDelegationToken
        | Api::ListPartitionReassignments
        | Api::DescribeQuorum
        | Api::UpdateFeatures
        | Api::DescribeCluster
        | Api::UnregisterBroker => on(&[&[]]),
    }
}
