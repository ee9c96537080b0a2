//! StreamsGroupDescribe (G-810).

use kafka_protocol::messages::StreamsGroupDescribeRequest;
use kafka_protocol::messages::streams_group_describe_response::{self as wire, DescribedGroup};

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::group::streams::{
    ASSIGNOR, InternalTopic, QueryEndpoint, StreamsGroup, StreamsMember, StreamsTask, Subtopology, TaskIds, TaskLists,
};
use oncelog_engine::{GroupId, Refusal, SortedMap, SortedSet, TopicName};

use super::consumer_group_describe::{GROUPS_AT_ONCE, message};
use super::convert::{self, text};
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::large_responses::ListResponse;
use super::rights::{Rights, split};

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: StreamsGroupDescribeRequest = call.decode()?;
    let rights = call.rights(ctx);
    let mut seen = SortedSet::new();
    let distinct = request.group_ids.iter().filter(|id| seen.insert(*id)).map(|id| GroupId::from(id.as_str()));
    let (ids, denied) = split(distinct.collect::<Vec<_>>(), |id| rights.group(Operation::Describe, id.as_str()));
    let mut codes = Codes::new(ctx, call);
    let mut groups = ListResponse::new(ctx, call);
    let mut entry = |id: &GroupId, found: Result<StreamsGroup, Refusal>| {
        let described = match found.and_then(|it| authorized(rights, it)) {
            Ok(group) => {
                // The status 1 says that no description is stored.
                let mut described =
                    known(&group).with_topology_description_status(request.include_topology_description.into());
                if request.include_authorized_operations {
                    described.authorized_operations = rights.operations(ResourceType::Group, id.as_str());
                }
                described
            }
            Err(refusal) => DescribedGroup::default()
                .with_error_code(codes.of(Some(refusal)))
                .with_error_message(message(id, refusal)),
        };
        described.with_group_id(text(id.as_str()).into())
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

/// The error message says why the group is not ready. Kafka has none then.
fn known(group: &StreamsGroup) -> DescribedGroup {
    let subtopologies = group.topology().subtopologies.iter().map(|stated| subtopology(group, stated)).collect();
    let topology = wire::Topology::default().with_epoch(group.topology().epoch).with_subtopologies(Some(subtopologies));
    DescribedGroup::default()
        .with_error_message(group.not_ready().map(|why| why.to_string().into()))
        .with_group_state(text(group.state_name()))
        .with_group_epoch(group.epoch())
        .with_assignment_epoch(group.epoch())
        .with_topology(Some(topology))
        .with_members(group.members().map(|own| member(group, own)).collect())
        .with_assignor_name(Some(ASSIGNOR.into()))
}

fn pairs(all: &[(String, String)]) -> Vec<wire::KeyValue> {
    all.iter().map(|(key, value)| wire::KeyValue::default().with_key(text(key)).with_value(text(value))).collect()
}

fn subtopology(group: &StreamsGroup, stated: &Subtopology) -> wire::Subtopology {
    // Kafka lists them in the order of their names.
    let names = |all: &[TopicName]| all.iter().collect::<SortedSet<_>>().into_iter().map(convert::topic).collect();
    let internal = |topic: &InternalTopic| {
        wire::TopicInfo::default()
            .with_name(convert::topic(&topic.name))
            .with_partitions(group.layout().partitions_of(&topic.name).unwrap_or(topic.partitions))
            .with_replication_factor(topic.replication_factor)
            .with_topic_configs(pairs(&topic.configs))
    };
    wire::Subtopology::default()
        .with_subtopology_id(text(&stated.id))
        .with_source_topics(names(&stated.sources))
        .with_repartition_sink_topics(names(&stated.repartition_sinks))
        .with_state_changelog_topics(stated.changelogs.iter().map(internal).collect())
        .with_repartition_source_topics(stated.repartition_sources.iter().map(internal).collect())
}

fn member(group: &StreamsGroup, member: &StreamsMember) -> wire::Member {
    let offset = |(task, offset): (&StreamsTask, &i64)| {
        let id = text(&group.topology().subtopologies.get(task.subtopology)?.id);
        Some(wire::TaskOffset::default().with_subtopology_id(id).with_partition(task.partition).with_offset(*offset))
    };
    let offsets = |all: &SortedMap<StreamsTask, i64>| all.iter().filter_map(offset).collect();
    let task_ids = |TaskIds { subtopology, partitions }| {
        wire::TaskIds::default().with_subtopology_id(subtopology.into()).with_partitions(partitions)
    };
    let assignment = |TaskLists { active, standby }| {
        wire::Assignment::default()
            .with_active_tasks(active.into_iter().map(task_ids).collect())
            .with_standby_tasks(standby.into_iter().map(task_ids).collect())
    };
    let endpoint = |own: &QueryEndpoint| wire::Endpoint::default().with_host(text(&own.host)).with_port(own.port);
    wire::Member::default()
        .with_member_id(text(member.id.as_str()))
        .with_member_epoch(member.epoch)
        .with_instance_id(convert::instance_text(member.instance.as_ref()))
        .with_rack_id(member.rack.as_deref().map(text))
        .with_client_id(text(&member.client_id))
        .with_client_host(text(&member.client_host))
        .with_topology_epoch(member.own.topology_epoch)
        .with_process_id(text(&member.own.process))
        .with_user_endpoint(member.own.endpoint.as_ref().map(endpoint))
        .with_client_tags(pairs(&member.own.tags))
        .with_task_offsets(offsets(&member.own.offsets))
        .with_task_end_offsets(offsets(&member.own.end_offsets))
        .with_assignment(assignment(group.lists(member.held())))
        .with_target_assignment(assignment(group.lists(member.target().iter())))
}
