//! StreamsGroupHeartbeat (G-801 to G-809).

use std::sync::Arc;

use kafka_protocol::messages::{
    self, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, streams_group_heartbeat_request as request,
    streams_group_heartbeat_response as response,
};

use oncelog_engine::access::Operation;
use oncelog_engine::group::GroupType;
use oncelog_engine::group::epochs::{HeartbeatError, HeartbeatSender};
use oncelog_engine::group::streams::{
    CopartitionedTopics, InternalTopic, OwnedTasks, QueryEndpoint, StatedTopology, StreamsGroup, StreamsReply,
    StreamsRequest, Subtopology, TaskIds, TaskOffset, TopicCreation, Topology,
};
use oncelog_engine::{GroupId, Refusal, SortedMap, SortedSet, TopicName};

use super::convert::{self, text};
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::rights::{Rights, Verdict};

/// The value of a rebalance timeout that has not changed.
const UNCHANGED: i32 = -1;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: StreamsGroupHeartbeatRequest = call.decode()?;
    call.trace_group(&request.group_id);
    let group = request.group_id.clone();
    let response = respond(ctx, call, request).await.unwrap_or_else(|error| {
        let code = Codes::new(ctx, call).in_group(&group).because(error.refusal, error.message.as_deref());
        StreamsGroupHeartbeatResponse::default().with_error_code(code).with_error_message(error.message.map(Into::into))
    });
    call.encode(&response)
}

/// A member needs Read on its group, and Describe on every topic of its topology.
pub(super) fn authorize(rights: Rights<'_>, request: &StreamsGroupHeartbeatRequest) -> Verdict {
    rights.group(Operation::Read, &request.group_id)?;
    for subtopology in request.topology.iter().flat_map(|topology| &topology.subtopologies) {
        let internal = subtopology.repartition_source_topics.iter().chain(&subtopology.state_changelog_topics);
        let internal = internal.map(|topic| &topic.name);
        let mut names = subtopology.source_topics.iter().chain(&subtopology.repartition_sink_topics).chain(internal);
        names.try_for_each(|name| rights.topic(Operation::Describe, name))?;
    }
    Ok(())
}

async fn respond(
    ctx: &Ctx,
    call: &Call,
    request: StreamsGroupHeartbeatRequest,
) -> Result<StreamsGroupHeartbeatResponse, HeartbeatError> {
    if !ctx.config.groups.offers(GroupType::Streams) {
        let message =
            "group.protocol=streams is switched off by groups.protocols (group.coordinator.rebalance.protocols).";
        return Err(HeartbeatError::new(Refusal::UnsupportedVersion, message));
    }
    let group = GroupId::from(request.group_id.as_str());
    let member_id = request.member_id.clone();
    let may_create = |name: &str| call.rights(ctx).cluster_or_topic(Operation::Create, name).is_ok();
    let reply = ctx.broker.streams_heartbeat(group, heartbeat(call, request)?, &call.author(), may_create).await?;
    Ok(to_response(reply).with_member_id(member_id))
}

fn invalid(message: &str) -> HeartbeatError {
    HeartbeatError::new(Refusal::InvalidRequest, message)
}

fn heartbeat(call: &Call, request: StreamsGroupHeartbeatRequest) -> Result<StreamsRequest, HeartbeatError> {
    let task_ids =
        |ids: request::TaskIds| TaskIds { subtopology: ids.subtopology_id.to_string(), partitions: ids.partitions };
    let tasks = |all: Vec<request::TaskIds>| all.into_iter().map(task_ids).collect();
    let owned = match (request.active_tasks, request.standby_tasks, request.warmup_tasks) {
        (None, None, None) => None,
        (Some(active), Some(mut standby), Some(warmup)) => {
            standby.extend(warmup);
            Some(OwnedTasks { active: tasks(active), standby: tasks(standby) })
        }
        (_, _, _) => return Err(invalid("A heartbeat must have all three lists of tasks, or none.")),
    };
    let offset = |request::TaskOffset { subtopology_id, partition, offset, .. }| TaskOffset {
        subtopology: subtopology_id.to_string(),
        partition,
        offset,
    };
    let offsets = |all: Vec<request::TaskOffset>| all.into_iter().map(offset).collect();
    Ok(StreamsRequest {
        sender: HeartbeatSender {
            member: convert::member(&request.member_id),
            epoch: request.member_epoch,
            instance: convert::instance(request.instance_id.as_ref()),
            rack: request.rack_id.as_deref().map(str::to_owned),
            client_id: call.client_id.as_deref().unwrap_or_default().to_owned(),
            client_host: format!("/{}", call.peer.address.ip().to_canonical()),
            rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|ms| *ms != UNCHANGED),
        },
        topology: request.topology.map(topology).transpose()?.map(Arc::new),
        owned,
        process: request.process_id.as_deref().map(Arc::from),
        endpoint: request.user_endpoint.map(|own| QueryEndpoint { host: own.host.to_string(), port: own.port }),
        tags: request.client_tags.map(|tags| pairs(&tags).into()),
        offsets: request.task_offsets.map(offsets),
        end_offsets: request.task_end_offsets.map(offsets),
        endpoint_epoch: request.endpoint_information_epoch,
        shuts_down: request.shutdown_application,
        creation: TopicCreation::NotTried,
    })
}

fn pairs(all: &[request::KeyValue]) -> Vec<(String, String)> {
    all.iter().map(|pair| (pair.key.to_string(), pair.value.to_string())).collect()
}

fn topology(request::Topology { epoch, subtopologies, .. }: request::Topology) -> Result<Topology, HeartbeatError> {
    if subtopologies.iter().any(|subtopology| !subtopology.source_topic_regex.is_empty()) {
        return Err(invalid("A streams group cannot read topics by pattern. Use group.protocol=classic."));
    }
    let names = |all: &[messages::TopicName]| all.iter().map(|name| name.as_str().into()).collect();
    let internal = |topic: &request::TopicInfo| InternalTopic {
        name: topic.name.as_str().into(),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        configs: pairs(&topic.topic_configs),
    };
    let group = |group: request::CopartitionGroup| CopartitionedTopics {
        sources: group.source_topics,
        repartition_sources: group.repartition_source_topics,
    };
    let subtopology = |stated: request::Subtopology| Subtopology {
        id: stated.subtopology_id.to_string(),
        sources: names(&stated.source_topics),
        repartition_sources: stated.repartition_source_topics.iter().map(internal).collect(),
        repartition_sinks: names(&stated.repartition_sink_topics),
        changelogs: stated.state_changelog_topics.iter().map(internal).collect(),
        copartitioned: stated.copartition_groups.into_iter().map(group).collect(),
    };
    let stated = StatedTopology { epoch, subtopologies: subtopologies.into_iter().map(subtopology).collect() };
    Topology::checked(stated).map_err(|why| HeartbeatError::new(Refusal::StreamsInvalidTopology, why))
}

fn task_ids(all: Vec<TaskIds>) -> Vec<response::TaskIds> {
    let each = all.into_iter().map(|TaskIds { subtopology, partitions }| {
        response::TaskIds::default().with_subtopology_id(subtopology.into()).with_partitions(partitions)
    });
    each.collect()
}

/// The list of statuses is never null, because a client would then keep its last one.
fn to_response(reply: StreamsReply) -> StreamsGroupHeartbeatResponse {
    let statuses = reply.statuses.into_iter().map(|status| {
        response::Status::default().with_status_code(status.code).with_status_detail(status.detail.into())
    });
    let mut response = StreamsGroupHeartbeatResponse::default()
        .with_member_epoch(reply.epoch)
        .with_status(Some(statuses.collect()))
        .with_endpoint_information_epoch(reply.endpoint_epoch)
        .with_partitions_by_user_endpoint(reply.endpoints_of.as_deref().map(endpoints));
    if let Some(settings) = reply.settings {
        response.heartbeat_interval_ms = settings.heartbeat_interval_ms;
        response.task_offset_interval_ms = settings.task_offset_interval_ms;
        response.acceptable_recovery_lag = settings.recovery_lag;
    }
    if let Some(tasks) = reply.tasks {
        response.active_tasks = Some(task_ids(tasks.active));
        response.standby_tasks = Some(task_ids(tasks.standby));
        response.warmup_tasks = Some(Vec::new());
    }
    response
}

fn endpoints(group: &StreamsGroup) -> Vec<response::EndpointToPartitions> {
    let topics = |all: SortedMap<TopicName, SortedSet<i32>>| {
        let each = all.into_iter().map(|(topic, partitions)| {
            let partitions = partitions.into_iter().collect();
            response::TopicPartition::default().with_topic(convert::topic(&topic)).with_partitions(partitions)
        });
        each.collect()
    };
    let each = group.endpoints().into_iter().map(|(own, served)| {
        response::EndpointToPartitions::default()
            .with_user_endpoint(response::Endpoint::default().with_host(text(&own.host)).with_port(own.port))
            .with_active_partitions(topics(served.active))
            .with_standby_partitions(topics(served.standby))
    });
    each.collect()
}
