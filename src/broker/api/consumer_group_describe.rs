//! ConsumerGroupDescribe (G-571).

use kafka_protocol::messages::ConsumerGroupDescribeRequest;
use kafka_protocol::messages::consumer_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::group::GroupType;
use oncelog_engine::group::consumer::{ConsumerGroupDescription, ConsumerMemberDescription, TopicParts};
use oncelog_engine::{GroupId, Refusal};

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::describe_groups::distinct;
use super::large_responses::{ListResponse, TOO_LARGE};
use super::rights::{Rights, split};

/// The coordinator describes this many groups in a turn.
pub(super) const GROUPS_AT_ONCE: usize = 8;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: ConsumerGroupDescribeRequest = call.decode()?;
    let rights = call.rights(ctx);
    let (ids, denied) = split(distinct(&request.group_ids), |id| rights.group(Operation::Describe, id.as_str()));
    let mut codes = Codes::new(ctx, call);
    let mut groups = ListResponse::new(ctx, call);
    let mut entry = |id: &GroupId, described: Result<ConsumerGroupDescription, Refusal>| {
        let group = match described.and_then(|group| authorized(rights, group)) {
            Ok(group) if request.include_authorized_operations => {
                known(group).with_authorized_operations(rights.operations(ResourceType::Group, id.as_str()))
            }
            Ok(group) => known(group),
            Err(refusal) => DescribedGroup::default()
                .with_error_code(codes.of(Some(refusal)))
                .with_error_message(message(id, refusal)),
        };
        group.with_group_id(convert::text(id.as_str()).into())
    };
    denied.into_iter().try_for_each(|(id, refusal)| groups.push(&entry(&id, Err(refusal))))?;
    for some in ids.chunks(GROUPS_AT_ONCE) {
        let described = match groups.admit(0) {
            Ok(()) => ctx.broker.describe_consumer_groups(some.to_vec()).await,
            Err(refusal) => Err(refusal),
        };
        for (id, described) in some.iter().zip(described.unwrap_or_else(|refusal| vec![Err(refusal); some.len()])) {
            let described = groups.admit(0).and(described);
            groups.push(&entry(id, described))?;
        }
    }
    Ok(groups.finish())
}

/// One assigned topic that the principal may not describe hides the whole group (S-919).
fn authorized(rights: Rights<'_>, group: ConsumerGroupDescription) -> Result<ConsumerGroupDescription, Refusal> {
    let mut topics = group.members.iter().flat_map(|member| member.assigned.iter().chain(&member.target));
    topics.try_for_each(|topic| rights.topic(Operation::Describe, topic.name.as_str()))?;
    Ok(group)
}

pub(super) fn message(id: &GroupId, refusal: Refusal) -> Option<StrBytes> {
    let text = if refusal == Refusal::GroupIdNotFound {
        // A longer message could exceed the limit for strings.
        format!("Group {:.255} not found, or it is of another type.", id.as_str())
    } else if refusal == Refusal::TopicAuthorizationFailed {
        "The group reads a topic that you may not describe.".to_owned()
    } else if refusal == Refusal::PolicyViolation {
        TOO_LARGE.to_owned()
    } else {
        return None;
    };
    Some(StrBytes::from_string(text))
}

fn known(group: ConsumerGroupDescription) -> DescribedGroup {
    DescribedGroup::default()
        .with_group_state(StrBytes::from_static_str(group.state))
        .with_group_epoch(group.epoch)
        .with_assignment_epoch(group.epoch)
        .with_assignor_name(StrBytes::from_static_str(group.assignor.name()))
        .with_members(group.members.into_iter().map(member).collect())
}

/// The member's type is encoded from version 1 on.
fn member(member: ConsumerMemberDescription) -> Member {
    Member::default()
        .with_member_id(convert::text(member.member.as_str()))
        .with_instance_id(convert::instance_text(member.instance.as_ref()))
        .with_rack_id(member.rack.map(StrBytes::from_string))
        .with_member_epoch(member.epoch)
        .with_client_id(StrBytes::from_string(member.client_id))
        .with_client_host(StrBytes::from_string(member.client_host))
        .with_subscribed_topic_names(member.names.iter().map(convert::topic).collect())
        .with_subscribed_topic_regex(Some(convert::text(member.pattern.as_deref().unwrap_or_default())))
        .with_assignment(assignment(member.assigned))
        .with_target_assignment(assignment(member.target))
        .with_member_type(match member.protocol {
            GroupType::Classic => 0,
            GroupType::Consumer | GroupType::Share | GroupType::Streams => 1,
        })
}

fn assignment(topics: Vec<TopicParts>) -> Assignment {
    let topic = |topic: TopicParts| {
        TopicPartitions::default()
            .with_topic_id(Uuid::from_bytes(topic.id.0))
            .with_topic_name(convert::topic(&topic.name))
            .with_partitions(topic.indexes)
    };
    Assignment::default().with_topic_partitions(topics.into_iter().map(topic).collect())
}
