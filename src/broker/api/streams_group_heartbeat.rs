//! StreamsGroupHeartbeat (G-801 to G-809).

use std::sync::Arc;

use oncelog_engine::access::Operation;
use oncelog_engine::group::GroupType;
use oncelog_engine::group::epochs::{HeartbeatError, Sender};
use oncelog_engine::group::streams::{
    Copartitioned, Creation, Endpoint, InternalTopic, OwnedTasks, StatedTopology, StreamsGroup, StreamsReply,
    StreamsRequest, Subtopology, TaskIds, TaskOffset, Topology,
};
use oncelog_engine::{GroupId, Refusal, SortedMap, SortedSet, TopicName};
use oncelog_wire::streams::{self as wire, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::rights::{Rights, Verdict};

/// The value of a rebalance timeout that has not changed.
const UNCHANGED: i32 = -1;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: StreamsGroupHeartbeatRequest = call.decode()?;
    let group = request.group_id.clone();
    let response = respond(ctx, call, request).await.unwrap_or_else(|error| {
        let code = Codes::new(ctx, call).in_group(&group).because(error.refusal, error.message.as_deref());
        StreamsGroupHeartbeatResponse::refused(code, error.message)
    });
    call.encode(&response)
}

/// A member needs Read on its group, and Describe on every topic of its topology.
pub(super) fn authorize(rights: Rights<'_>, request: &StreamsGroupHeartbeatRequest) -> Verdict {
    rights.group(Operation::Read, &request.group_id)?;
    for subtopology in request.topology.iter().flat_map(|topology| &topology.subtopologies) {
        let internal = subtopology.repartition_sources.iter().chain(&subtopology.changelogs).map(|topic| &topic.name);
        let mut names = subtopology.sources.iter().chain(&subtopology.repartition_sinks).chain(internal);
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
    Ok(to_response(member_id, reply))
}

fn invalid(message: &str) -> HeartbeatError {
    HeartbeatError::new(Refusal::InvalidRequest, message)
}

fn heartbeat(call: &Call, request: StreamsGroupHeartbeatRequest) -> Result<StreamsRequest, HeartbeatError> {
    let tasks = |all: Vec<wire::TaskIds>| {
        all.into_iter().map(|wire::TaskIds { subtopology, partitions }| TaskIds { subtopology, partitions }).collect()
    };
    let owned = match (request.active_tasks, request.standby_tasks, request.warmup_tasks) {
        (None, None, None) => None,
        (Some(active), Some(mut standby), Some(warmup)) => {
            standby.extend(warmup);
            Some(OwnedTasks { active: tasks(active), standby: tasks(standby) })
        }
        (_, _, _) => return Err(invalid("A heartbeat must have all three lists of tasks, or none.")),
    };
    let offset = |wire::TaskOffset { subtopology, partition, offset }| TaskOffset { subtopology, partition, offset };
    let offsets = |all: Vec<wire::TaskOffset>| all.into_iter().map(offset).collect();
    Ok(StreamsRequest {
        sender: Sender {
            member: request.member_id.into(),
            epoch: request.member_epoch,
            instance: request.instance_id.map(Into::into),
            rack: request.rack_id,
            client_id: call.client_id.as_deref().unwrap_or_default().to_owned(),
            client_host: format!("/{}", call.peer.address.ip().to_canonical()),
            rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|ms| *ms != UNCHANGED),
        },
        topology: request.topology.map(topology).transpose()?.map(Arc::new),
        owned,
        process: request.process_id.map(Arc::from),
        endpoint: request.endpoint.map(|wire::Endpoint { host, port }| Endpoint { host, port }),
        tags: request.client_tags.map(|tags| pairs(tags).into()),
        offsets: request.task_offsets.map(offsets),
        end_offsets: request.task_end_offsets.map(offsets),
        endpoint_epoch: request.endpoint_epoch,
        shuts_down: request.shuts_down,
        creation: Creation::NotTried,
    })
}

fn pairs(all: Vec<wire::KeyValue>) -> Vec<(String, String)> {
    all.into_iter().map(|pair| (pair.key, pair.value)).collect()
}

fn topology(wire::Topology { epoch, subtopologies }: wire::Topology) -> Result<Topology, HeartbeatError> {
    if subtopologies.iter().any(|subtopology| !subtopology.source_patterns.is_empty()) {
        return Err(invalid("A streams group cannot read topics by pattern. Use group.protocol=classic."));
    }
    let names = |all: Vec<String>| all.into_iter().map(TopicName::from).collect();
    let internal = |topic: wire::InternalTopic| InternalTopic {
        name: topic.name.into(),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        configs: pairs(topic.configs),
    };
    let group =
        |wire::Copartitioned { sources, repartition_sources, .. }| Copartitioned { sources, repartition_sources };
    let subtopology = |stated: wire::Subtopology| Subtopology {
        id: stated.id,
        sources: names(stated.sources),
        repartition_sources: stated.repartition_sources.into_iter().map(internal).collect(),
        repartition_sinks: names(stated.repartition_sinks),
        changelogs: stated.changelogs.into_iter().map(internal).collect(),
        copartitioned: stated.copartitioned.into_iter().map(group).collect(),
    };
    let stated = StatedTopology { epoch, subtopologies: subtopologies.into_iter().map(subtopology).collect() };
    Topology::checked(stated).map_err(|why| HeartbeatError::new(Refusal::StreamsInvalidTopology, why))
}

pub(super) fn task_ids(all: Vec<TaskIds>) -> Vec<wire::TaskIds> {
    all.into_iter().map(|TaskIds { subtopology, partitions }| wire::TaskIds { subtopology, partitions }).collect()
}

pub(super) fn endpoint(Endpoint { host, port }: &Endpoint) -> wire::Endpoint {
    wire::Endpoint { host: host.clone(), port: *port }
}

/// The list of statuses is never null, because a client would then keep its last one.
fn to_response(member_id: String, reply: StreamsReply) -> StreamsGroupHeartbeatResponse {
    let statuses = reply.statuses.into_iter().map(|status| wire::Status { code: status.code, detail: status.detail });
    let mut response = StreamsGroupHeartbeatResponse {
        member_id,
        member_epoch: reply.epoch,
        statuses: Some(statuses.collect()),
        endpoint_epoch: reply.endpoint_epoch,
        endpoints: reply.endpoints_of.as_deref().map(endpoints),
        ..StreamsGroupHeartbeatResponse::refused(0, None)
    };
    if let Some(settings) = reply.settings {
        response.heartbeat_interval_ms = settings.heartbeat_interval_ms;
        response.task_offset_interval_ms = settings.task_offset_interval_ms;
        response.recovery_lag = settings.recovery_lag;
    }
    if let Some(tasks) = reply.tasks {
        response.active_tasks = Some(task_ids(tasks.active));
        response.standby_tasks = Some(task_ids(tasks.standby));
        response.warmup_tasks = Some(Vec::new());
    }
    response
}

fn endpoints(group: &StreamsGroup) -> Vec<wire::EndpointPartitions> {
    let topics = |all: SortedMap<TopicName, SortedSet<i32>>| {
        let each = all.into_iter().map(|(topic, partitions)| wire::TopicPartitions {
            topic: topic.to_string(),
            partitions: partitions.into_iter().collect(),
        });
        each.collect()
    };
    let each = group.endpoints().into_iter().map(|(own, served)| wire::EndpointPartitions {
        endpoint: endpoint(own),
        active: topics(served.active),
        standby: topics(served.standby),
    });
    each.collect()
}
