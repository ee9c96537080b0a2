//! What a follower of a cluster does with each request. It runs no owner, and never answers from old state.

use kafka_protocol::messages::FetchRequest;

use oncelog_config::{Config, Reads};
use oncelog_engine::Refusal;
use oncelog_engine::fetch::replicas::REPLICA_VERSION;
use oncelog_runtime::cluster::FollowerAccessRules;
use oncelog_wire::fetch_response::FetchResponseWriter;
use oncelog_wire::share::{ShareFetchRecords, SharePartition, ShareResponse};
use oncelog_wire::{Api, codes};

use super::api_versions::LeaderFacts;
use super::ctx::{Call, CloseConnection};
use super::refused::refused_without_broker;
use super::service::HandledRequest;
use super::{api_versions, sasl};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    /// The follower answers, as it does SASL on a listener that has it.
    Local,
    /// Clients ask every broker and add the answers up, so the follower's is empty.
    Empty,
    /// Clients look for the partition's leader after this error.
    NotLeader,
    NotCoordinator,
    /// The leader answers. If its tunnel breaks, the client's connection is closed.
    Forward,
    /// The same, but the request is safe to send to the next leader again.
    Lookup,
}

pub(crate) const fn route(api: Api) -> Route {
    match api {
        Api::ApiVersions | Api::SaslHandshake | Api::SaslAuthenticate => Route::Local,
        Api::ListGroups | Api::ListTransactions => Route::Empty,
        Api::Produce
        | Api::Fetch
        | Api::ListOffsets
        | Api::OffsetForLeaderEpoch
        | Api::DeleteRecords
        | Api::WriteTxnMarkers
        | Api::ShareFetch
        | Api::ShareAcknowledge => Route::NotLeader,
        Api::AddPartitionsToTxn
        | Api::AddOffsetsToTxn
        | Api::EndTxn
        | Api::TxnOffsetCommit
        | Api::DescribeTransactions
        | Api::OffsetCommit
        | Api::OffsetDelete
        | Api::JoinGroup
        | Api::SyncGroup
        | Api::Heartbeat
        | Api::LeaveGroup
        | Api::DescribeGroups
        | Api::DeleteGroups
        | Api::ConsumerGroupHeartbeat
        | Api::ConsumerGroupDescribe
        | Api::StreamsGroupHeartbeat
        | Api::StreamsGroupDescribe
        | Api::ShareGroupHeartbeat
        | Api::AlterShareGroupOffsets
        | Api::DeleteShareGroupOffsets => Route::NotCoordinator,
        // librdkafka never repeats an OffsetFetch after NOT_COORDINATOR, and its consumer then stays idle.
        Api::Metadata | Api::FindCoordinator | Api::OffsetFetch => Route::Lookup,
        // An idempotent producer asks any broker for its id.
        Api::InitProducerId
        | Api::CreateTopics
        | Api::DeleteTopics
        | Api::CreatePartitions
        | Api::AlterConfigs
        | Api::IncrementalAlterConfigs
        | Api::DescribeConfigs
        | Api::ListConfigResources
        | Api::DescribeLogDirs
        | Api::DescribeProducers
        | Api::DescribeCluster
        | Api::DescribeQuorum
        | Api::DescribeTopicPartitions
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
        | Api::UpdateFeatures
        | Api::UnregisterBroker
        | Api::ShareGroupDescribe
        | Api::DescribeShareGroupOffsets => Route::Forward,
    }
}

/// Whether the leader may have sent this Fetch to a follower. Any other client has taken the follower for the leader.
pub(crate) fn is_for_follower(call: &Call, config: &Config) -> bool {
    let has_rack = || call.decode::<FetchRequest>().is_ok_and(|request| !request.rack_id.is_empty());
    call.api == Api::Fetch && call.version >= REPLICA_VERSION && (config.cluster.reads == Reads::Spread || has_rack())
}

/// Returns the follower's own answer, or `None` if the leader must answer. That includes a request without any entry that
/// could carry an error. `leaders_version` is the leader's `transactions.version`, if it is known.
pub(crate) fn answer(
    call: &Call,
    config: &Config,
    rules: &FollowerAccessRules,
    leaders_version: Option<i16>,
) -> Option<HandledRequest> {
    let code_of = |refusal| call.code(refusal);
    let answered = match (route(call.api), call.api) {
        (Route::Local, Api::ApiVersions) => {
            let transaction_version = leaders_version.unwrap_or(config.transactions.version);
            let leader = LeaderFacts { access: &rules.access, incarnation: rules.incarnation, transaction_version };
            api_versions::respond(call, config, &leader, &code_of).map(Some)
        }
        (Route::Local, _) => sasl::respond(call, &code_of).map(Some),
        (Route::Empty, _) => refused_without_broker(call, codes::NONE),
        (Route::NotLeader, Api::Fetch) => fetch(call),
        (Route::NotLeader, Api::ShareFetch | Api::ShareAcknowledge) => share(call).map(Some),
        (Route::NotLeader, _) => refused_without_broker(call, code_of(Refusal::NotLeaderOrFollower)),
        (Route::NotCoordinator, _) => refused_without_broker(call, code_of(Refusal::NotCoordinator)),
        (Route::Forward | Route::Lookup, _) => Ok(None),
    };
    answered.unwrap_or_else(|close| Some(close.into()))
}

/// Returns what a request gets instead of a closed connection when no leader answers it. FindCoordinator needs such an
/// answer, because aiokafka gives up for good if that request's connection closes.
pub(crate) fn answer_without_leader(call: &Call) -> Option<HandledRequest> {
    match (route(call.api), call.api) {
        (_, Api::OffsetFetch) => refuse(call, Refusal::CoordinatorLoadInProgress),
        (Route::Empty, _) | (_, Api::FindCoordinator) => refuse(call, Refusal::CoordinatorNotAvailable),
        (Route::NotCoordinator, _) => refuse(call, Refusal::NotCoordinator),
        (Route::Local | Route::NotLeader | Route::Forward | Route::Lookup, _) => None,
    }
}

/// Answers a request that has one error code for the whole.
pub(crate) fn refuse(call: &Call, refusal: Refusal) -> Option<HandledRequest> {
    refused_without_broker(call, call.code(refusal)).unwrap_or_else(|close| Some(close.into()))
}

/// A request within a session may list few of its partitions, so the client must first send a full one.
fn fetch(call: &Call) -> Result<Option<HandledRequest>, CloseConnection> {
    let request: FetchRequest = call.decode()?;
    let whole = match request {
        FetchRequest { session_epoch: 1.., .. } => {
            FetchResponseWriter::refusal(call.version, call.code(Refusal::FetchSessionIdNotFound))
        }
        FetchRequest { topics, .. } if topics.is_empty() => FetchResponseWriter::begin(call.version, 0, 0, 0).end(),
        FetchRequest { .. } => return refused_without_broker(call, call.code(Refusal::NotLeaderOrFollower)),
    };
    Ok(Some(HandledRequest::Response(whole)))
}

/// Java refreshes its metadata only for the error of a partition.
fn share(call: &Call) -> Result<HandledRequest, CloseConnection> {
    let request = super::share_fetch::decode(call)?;
    let error_code = call.code(Refusal::NotLeaderOrFollower);
    let partition =
        |SharePartition { index, .. }| ShareFetchRecords { index, error_code, ..ShareFetchRecords::default() };
    let response = if call.api == Api::ShareFetch && request.epoch == 0 {
        let topics = request.topics.into_iter().map(|(id, all)| (id, all.into_iter().map(partition).collect()));
        ShareResponse { topics: topics.collect(), ..ShareResponse::default() }
    } else {
        ShareResponse { error_code: call.code(Refusal::ShareSessionNotFound), ..ShareResponse::default() }
    };
    Ok(HandledRequest::Response(response.write(call.api, call.version)))
}
