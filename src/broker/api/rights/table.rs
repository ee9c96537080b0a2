//! The rights that each API requires. The match has no wildcard, so a new API does not compile without a row.

use kafka_protocol::messages as kafka;

use oncelog_engine::Refusal;
use oncelog_engine::access::Operation::{
    Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs, IdempotentWrite, Read, Write,
};
use oncelog_engine::access::ResourceType;
use oncelog_wire::Api;
use oncelog_wire::transactions::InitProducerId;

use super::{Rights, Verdict, denied};
use crate::api::ctx::undecodable;
use crate::api::topic_keys::Named;
use crate::api::{
    Call, CloseConnection, Ctx, HandlerResult, add_partitions_to_txn, delete_topics, find_coordinator, offset_fetch,
    offset_for_leader_epoch, produce, share_fetch, streams_group_heartbeat, sync_group,
};

/// Decodes a request and checks it.
type Check = fn(Rights<'_>) -> Result<Verdict, CloseConnection>;

/// Builds the response to a denied request.
type BuildDenial = fn(&Ctx, &Call, i16) -> HandlerResult;

/// One row of the table.
pub(super) struct RequiredRights {
    /// The check that must pass before the handler is called.
    pub(super) whole: Option<(Check, BuildDenial)>,
    /// A copy of the handler's checks for each entry. Fault injection runs it, because a fault replaces the handler.
    pub(super) each: Option<Check>,
}

/// The response holds nothing that ACLs protect.
const NOTHING: RequiredRights = RequiredRights { whole: None, each: None };

/// Every principal may send the request, and the handler omits resources that the principal may not describe.
const FILTERED: RequiredRights = NOTHING;

fn whole(check: Check, response: BuildDenial) -> RequiredRights {
    RequiredRights { whole: Some((check, response)), each: None }
}

fn each(check: Check) -> RequiredRights {
    RequiredRights { whole: None, each: Some(check) }
}

impl RequiredRights {
    fn and_each(self, check: Check) -> Self {
        Self { each: Some(check), ..self }
    }
}

/// A [`Check`] of the decoded request.
macro_rules! of {
    ($message:ident, |$rights:ident, $request:ident| $verdict:expr) => {
        |$rights| $rights.call.decode().map(|$request: kafka::$message| $verdict)
    };
}

/// A [`Check`] of every entry in one of the request's lists.
macro_rules! all {
    ($message:ident . $list:ident, |$rights:ident, $entry:ident| $verdict:expr) => {
        of!($message, |$rights, request| request.$list.iter().try_for_each(|$entry| $verdict))
    };
}

#[expect(clippy::too_many_lines, reason = "a table: one row for each request")]
pub(super) fn needs(api: Api) -> RequiredRights {
    match api {
        Api::Produce => each(|may| {
            let body = may.call.body();
            let catalog = may.reader.catalog();
            let request = produce::read(may.call, &body)?;
            let mut topics = request.topics.iter().map(|topic| produce::named(may.call, topic));
            Ok(produce::authorize(may, &request)
                .and_then(|()| topics.try_for_each(|topic| topic.authorize(&catalog, may, Write))))
        }),
        Api::Fetch => each(all!(FetchRequest.topics, |may, topic| {
            Named::of(may.call, &topic.topic, topic.topic_id).authorize(&may.reader.catalog(), may, Read)
        })),
        Api::ListOffsets => each(all!(ListOffsetsRequest.topics, |may, topic| may.topic(Describe, &topic.name))),
        Api::OffsetForLeaderEpoch => each(all!(OffsetForLeaderEpochRequest.topics, |may, topic| {
            offset_for_leader_epoch::authorize(may, &topic.topic)
        })),
        Api::DeleteRecords => each(all!(DeleteRecordsRequest.topics, |may, topic| may.topic(Delete, &topic.name))),
        Api::DescribeProducers => {
            each(all!(DescribeProducersRequest.topics, |may, topic| may.topic(Read, &topic.name)))
        }

        Api::Metadata => each(of!(MetadataRequest, |may, request| {
            request.topics.iter().flatten().try_for_each(|topic| match &topic.name {
                Some(name) if topic.topic_id.is_nil() => may.topic(Describe, name),
                Some(_) | None => may.topic_ids(),
            })
        })),
        Api::DescribeTopicPartitions => {
            each(all!(DescribeTopicPartitionsRequest.topics, |may, topic| may.topic(Describe, &topic.name)))
        }
        Api::CreateTopics => {
            each(all!(CreateTopicsRequest.topics, |may, topic| may.cluster_or_topic(Create, &topic.name)))
        }
        Api::DeleteTopics => each(of!(DeleteTopicsRequest, |may, request| {
            delete_topics::authorize_all(&may.reader.catalog(), may, request)
        })),
        Api::CreatePartitions => each(all!(CreatePartitionsRequest.topics, |may, topic| may.topic(Alter, &topic.name))),
        Api::DescribeConfigs => each(all!(DescribeConfigsRequest.resources, |may, one| {
            may.configs(DescribeConfigs, one.resource_type, &one.resource_name)
        })),
        Api::AlterConfigs => each(all!(AlterConfigsRequest.resources, |may, one| {
            may.configs(AlterConfigs, one.resource_type, &one.resource_name)
        })),
        Api::IncrementalAlterConfigs => each(all!(IncrementalAlterConfigsRequest.resources, |may, one| {
            may.configs(AlterConfigs, one.resource_type, &one.resource_name)
        })),

        Api::FindCoordinator => each(of!(FindCoordinatorRequest, |may, request| {
            let keys = find_coordinator::keys(&request, may.call.version);
            keys.iter().try_for_each(|key| find_coordinator::authorize(may, request.key_type, key))
        })),
        Api::JoinGroup => {
            whole(of!(JoinGroupRequest, |may, request| may.group(Read, &request.group_id)), denied::join_group)
        }
        Api::SyncGroup => whole(
            of!(SyncGroupRequest, |may, request| {
                if !sync_group::is_complete(&request, may.call.version) {
                    return Err(Refusal::InconsistentGroupProtocol);
                }
                may.group(Read, &request.group_id)
            }),
            denied::as_usual::<kafka::SyncGroupResponse>,
        ),
        Api::Heartbeat => whole(
            of!(HeartbeatRequest, |may, request| may.group(Read, &request.group_id)),
            denied::as_usual::<kafka::HeartbeatResponse>,
        ),
        Api::LeaveGroup => {
            whole(of!(LeaveGroupRequest, |may, request| may.group(Read, &request.group_id)), denied::leave_group)
        }
        Api::ConsumerGroupHeartbeat => whole(
            of!(ConsumerGroupHeartbeatRequest, |may, request| {
                may.group(Read, &request.group_id)?;
                request.subscribed_topic_names.iter().flatten().try_for_each(|name| may.topic(Describe, name))
            }),
            denied::as_usual::<kafka::ConsumerGroupHeartbeatResponse>,
        ),
        Api::ConsumerGroupDescribe => {
            each(all!(ConsumerGroupDescribeRequest.group_ids, |may, group| may.group(Describe, group)))
        }
        Api::OffsetCommit => whole(
            of!(OffsetCommitRequest, |may, request| may.group(Read, &request.group_id)),
            denied::as_usual::<kafka::OffsetCommitResponse>,
        )
        .and_each(all!(OffsetCommitRequest.topics, |may, topic| {
            Named::of(may.call, &topic.name, topic.topic_id).authorize(&may.reader.catalog(), may, Read)
        })),
        Api::OffsetFetch => each(of!(OffsetFetchRequest, |may, request| {
            offset_fetch::authorize_all(&may.reader.catalog(), may, may.call.version, request)
        })),
        Api::OffsetDelete => whole(
            of!(OffsetDeleteRequest, |may, request| may.group(Delete, &request.group_id)),
            denied::as_usual::<kafka::OffsetDeleteResponse>,
        )
        .and_each(all!(OffsetDeleteRequest.topics, |may, topic| may.topic(Read, &topic.name))),
        Api::DescribeGroups => each(all!(DescribeGroupsRequest.groups, |may, group| may.group(Describe, group))),
        Api::DeleteGroups => each(all!(DeleteGroupsRequest.groups_names, |may, group| may.group(Delete, group))),

        Api::StreamsGroupHeartbeat => whole(
            of!(StreamsGroupHeartbeatRequest, |may, request| streams_group_heartbeat::authorize(may, &request)),
            denied::as_usual::<kafka::StreamsGroupHeartbeatResponse>,
        ),
        Api::StreamsGroupDescribe => {
            each(all!(StreamsGroupDescribeRequest.group_ids, |may, group| may.group(Describe, group)))
        }

        Api::ShareGroupHeartbeat => whole(
            of!(ShareGroupHeartbeatRequest, |may, request| {
                may.group(Read, &request.group_id)?;
                request.subscribed_topic_names.iter().flatten().try_for_each(|name| may.topic(Describe, name))
            }),
            denied::as_usual::<kafka::ShareGroupHeartbeatResponse>,
        ),
        Api::ShareGroupDescribe => {
            each(all!(ShareGroupDescribeRequest.group_ids, |may, group| may.group(Describe, group)))
        }
        Api::ShareFetch | Api::ShareAcknowledge => whole(
            |may| share_fetch::decode(may.call).map(|request| may.group(Read, &request.group)),
            denied::as_usual::<kafka::ShareFetchResponse>,
        )
        .and_each(|may| {
            let topics = share_fetch::decode(may.call)?.topics;
            let catalog = may.reader.catalog();
            Ok(topics.iter().try_for_each(|(id, _)| Named::ById(*id).authorize(&catalog, may, Read)))
        }),
        Api::DescribeShareGroupOffsets => each(all!(DescribeShareGroupOffsetsRequest.groups, |may, group| {
            may.group(Describe, &group.group_id)?;
            group.topics.iter().flatten().try_for_each(|topic| may.topic(Describe, &topic.topic_name))
        })),
        Api::AlterShareGroupOffsets => whole(
            of!(AlterShareGroupOffsetsRequest, |may, request| may.group(Read, &request.group_id)),
            denied::as_usual::<kafka::AlterShareGroupOffsetsResponse>,
        )
        .and_each(all!(AlterShareGroupOffsetsRequest.topics, |may, topic| may.topic(Read, &topic.topic_name))),
        Api::DeleteShareGroupOffsets => whole(
            of!(DeleteShareGroupOffsetsRequest, |may, request| may.group(Delete, &request.group_id)),
            denied::as_usual::<kafka::DeleteShareGroupOffsetsResponse>,
        )
        .and_each(all!(DeleteShareGroupOffsetsRequest.topics, |may, topic| may.topic(Read, &topic.topic_name))),

        Api::InitProducerId => whole(
            |may| {
                let body = may.call.body();
                Ok(match InitProducerId::read(may.call.version, &body).map_err(undecodable)?.transactional_id {
                    Some(id) => may.transactional_id(Write, id),
                    None if may.permissions.allows_any(Write, ResourceType::Topic) => Ok(()),
                    None => may.cluster(IdempotentWrite),
                })
            },
            denied::as_usual::<kafka::InitProducerIdResponse>,
        ),
        Api::AddPartitionsToTxn => whole(
            of!(AddPartitionsToTxnRequest, |may, request| {
                if may.call.version >= add_partitions_to_txn::BATCHED {
                    return may.cluster(ClusterAction);
                }
                may.transactional_id(Write, &request.v3_and_below_transactional_id)
            }),
            denied::as_usual::<kafka::AddPartitionsToTxnResponse>,
        )
        .and_each(all!(AddPartitionsToTxnRequest.v3_and_below_topics, |may, topic| may.topic(Write, &topic.name))),
        Api::AddOffsetsToTxn => whole(
            of!(AddOffsetsToTxnRequest, |may, request| {
                may.transactional_id(Write, &request.transactional_id)?;
                may.group(Read, &request.group_id)
            }),
            denied::as_usual::<kafka::AddOffsetsToTxnResponse>,
        ),
        Api::TxnOffsetCommit => whole(
            of!(TxnOffsetCommitRequest, |may, request| {
                may.transactional_id(Write, &request.transactional_id)?;
                may.group(Read, &request.group_id)
            }),
            denied::as_usual::<kafka::TxnOffsetCommitResponse>,
        )
        .and_each(all!(TxnOffsetCommitRequest.topics, |may, topic| {
            Named::of(may.call, &topic.name, topic.topic_id).authorize(&may.reader.catalog(), may, Read)
        })),
        Api::EndTxn => whole(
            of!(EndTxnRequest, |may, request| may.transactional_id(Write, &request.transactional_id)),
            denied::as_usual::<kafka::EndTxnResponse>,
        ),
        Api::DescribeTransactions => {
            each(all!(DescribeTransactionsRequest.transactional_ids, |may, id| may.transactional_id(Describe, id)))
        }
        Api::WriteTxnMarkers => whole(
            |may| Ok(if may.allow_on_cluster(ClusterAction) { Ok(()) } else { may.cluster(Alter) }),
            denied::as_usual::<kafka::WriteTxnMarkersResponse>,
        ),

        Api::DescribeAcls => whole(|may| Ok(may.cluster(Describe)), denied::describe_acls),
        Api::CreateAcls => whole(|may| Ok(may.cluster(Alter)), denied::create_acls),
        Api::DeleteAcls => whole(|may| Ok(may.cluster(Alter)), denied::delete_acls),
        Api::DescribeUserScramCredentials => {
            whole(|may| Ok(may.cluster(Describe)), denied::describe_user_scram_credentials)
        }
        Api::AlterUserScramCredentials => whole(|may| Ok(may.cluster(Alter)), denied::alter_user_scram_credentials),
        Api::DescribeClientQuotas => whole(|may| Ok(may.cluster(DescribeConfigs)), denied::describe_client_quotas),
        Api::AlterClientQuotas => whole(|may| Ok(may.cluster(AlterConfigs)), denied::alter_client_quotas),
        Api::GetTelemetrySubscriptions | Api::PushTelemetry => NOTHING,
        Api::ListConfigResources => whole(|may| Ok(may.cluster(DescribeConfigs)), denied::list_config_resources),
        Api::DescribeLogDirs => whole(|may| Ok(may.cluster(Describe)), denied::describe_log_dirs),
        Api::AlterReplicaLogDirs => whole(|may| Ok(may.cluster(Alter)), denied::alter_replica_log_dirs),
        Api::ElectLeaders => whole(|may| Ok(may.cluster(Alter)), denied::elect_leaders),
        Api::AlterPartitionReassignments => whole(|may| Ok(may.cluster(Alter)), denied::alter_partition_reassignments),
        Api::ListPartitionReassignments => whole(|may| Ok(may.cluster(Describe)), denied::list_partition_reassignments),
        Api::DescribeQuorum => whole(|may| Ok(may.cluster(Describe)), denied::describe_quorum),
        Api::UpdateFeatures => whole(|may| Ok(may.cluster(Alter)), denied::update_features),
        Api::UnregisterBroker => whole(|may| Ok(may.cluster(Alter)), denied::unregister_broker),

        Api::ListGroups | Api::ListTransactions | Api::DescribeCluster => FILTERED,
        // Delegation tokens are off, and are refused for every principal.
        Api::ApiVersions
        | Api::SaslHandshake
        | Api::SaslAuthenticate
        | Api::CreateDelegationToken
        | Api::RenewDelegationToken
        | Api::ExpireDelegationToken
        | Api::DescribeDelegationToken => NOTHING,
    }
}
