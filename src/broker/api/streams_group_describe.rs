//! StreamsGroupDescribe (G-810).

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::group::streams::{
    ASSIGNOR, InternalTopic, StreamsGroup, StreamsMember, Subtopology, Task, TaskLists,
};
use oncelog_engine::{GroupId, Refusal, SortedMap, SortedSet, TopicName};
use oncelog_wire::streams::{self as wire, DescribedGroup, NO_OPERATIONS, StreamsGroupDescribeRequest};

use super::consumer_group_describe::{GROUPS_AT_ONCE, message};
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::large_responses::ListResponse;
use super::rights::{Rights, split};
use super::streams_group_heartbeat::{endpoint, task_ids};

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: StreamsGroupDescribeRequest = call.decode()?;
    let rights = call.rights(ctx);
    let mut seen = SortedSet::new();
    let distinct = request.group_ids.iter().filter(|id| seen.insert(*id)).map(|id| GroupId::from(id.as_str()));
    let (ids, denied) = split(distinct.collect::<Vec<_>>(), |id| rights.group(Operation::Describe, id.as_str()));
    let mut codes = Codes::new(ctx, call);
    let mut groups = ListResponse::new(ctx, call);
    let mut entry =
        |id: &GroupId, found: Result<StreamsGroup, Refusal>| match found.and_then(|it| authorized(rights, it)) {
            Ok(group) => DescribedGroup {
                group_id: id.to_string(),
                authorized_operations: match request.wants_operations {
                    true => rights.operations(ResourceType::Group, id.as_str()),
                    false => NO_OPERATIONS,
                },
                description_status: request.wants_description.into(),
                ..known(&group)
            },
            Err(refusal) => {
                let message = message(id, refusal).map(|text| text.to_string());
                DescribedGroup::refused(id.to_string(), codes.of(Some(refusal)), message)
            }
        };
    denied.into_iter().try_for_each(|(id, refusal)| groups.push(&entry(&id, Err(refusal))))?;
    for some in ids.chunks(GROUPS_AT_ONCE) {
        let found = match groups.admit(0) {
            Ok(()) => ctx.broker.describe_streams_groups(some.to_vec()).await,
            Err(refusal) => Err(refusal),
        };
        for (id, found) in some.iter().zip(found.unwrap_or_else(|refusal| vec![Err(refusal); some.len()])) {
            let found = groups.admit(0).and(found);
            groups.push(&entry(id, found))?;
        }
    }
    Ok(groups.finish())
}

/// One topic of the topology that the principal may not describe hides the whole group.
fn authorized(rights: Rights<'_>, group: StreamsGroup) -> Result<StreamsGroup, Refusal> {
    group.topology().topics().try_for_each(|topic| rights.topic(Operation::Describe, topic.as_str()))?;
    Ok(group)
}

fn known(group: &StreamsGroup) -> DescribedGroup {
    let subtopologies = group.topology().subtopologies.iter().map(|stated| subtopology(group, stated));
    DescribedGroup {
        error_message: group.not_ready().map(ToString::to_string),
        state: group.state_name().to_owned(),
        epoch: group.epoch(),
        assignment_epoch: group.epoch(),
        topology: Some(wire::DescribedTopology {
            epoch: group.topology().epoch,
            subtopologies: Some(subtopologies.collect()),
        }),
        members: group.members().map(|own| member(group, own)).collect(),
        assignor: Some(ASSIGNOR.to_owned()),
        ..DescribedGroup::default()
    }
}

fn pairs(all: &[(String, String)]) -> Vec<wire::KeyValue> {
    all.iter().cloned().map(|(key, value)| wire::KeyValue { key, value }).collect()
}

fn subtopology(group: &StreamsGroup, stated: &Subtopology) -> wire::DescribedSubtopology {
    // Kafka lists them in the order of their names.
    let names = |all: &[TopicName]| all.iter().collect::<SortedSet<_>>().into_iter().map(ToString::to_string).collect();
    let internal = |topic: &InternalTopic| wire::InternalTopic {
        name: topic.name.to_string(),
        partitions: group.layout().partitions_of(&topic.name).unwrap_or(topic.partitions),
        replication_factor: topic.replication_factor,
        configs: pairs(&topic.configs),
    };
    wire::DescribedSubtopology {
        id: stated.id.clone(),
        sources: names(&stated.sources),
        repartition_sinks: names(&stated.repartition_sinks),
        changelogs: stated.changelogs.iter().map(internal).collect(),
        repartition_sources: stated.repartition_sources.iter().map(internal).collect(),
    }
}

fn member(group: &StreamsGroup, member: &StreamsMember) -> wire::DescribedMember {
    let offset = |(task, offset): (&Task, &i64)| {
        let subtopology = group.topology().subtopologies.get(task.subtopology)?.id.clone();
        Some(wire::TaskOffset { subtopology, partition: task.partition, offset: *offset })
    };
    let offsets = |all: &SortedMap<Task, i64>| all.iter().filter_map(offset).collect();
    let assignment = |TaskLists { active, standby }| wire::Assignment {
        active: task_ids(active),
        standby: task_ids(standby),
        warmup: Vec::new(),
    };
    wire::DescribedMember {
        member_id: member.id.to_string(),
        member_epoch: member.epoch,
        instance_id: member.instance.as_ref().map(ToString::to_string),
        rack_id: member.rack.clone(),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        topology_epoch: member.own.topology_epoch,
        process_id: member.own.process.to_string(),
        endpoint: member.own.endpoint.as_ref().map(endpoint),
        client_tags: pairs(&member.own.tags),
        task_offsets: offsets(&member.own.offsets),
        task_end_offsets: offsets(&member.own.end_offsets),
        assignment: assignment(group.lists(member.held())),
        target: assignment(group.lists(member.target().iter())),
        is_classic: false,
    }
}
