//! ShareGroupHeartbeat (76) and ShareGroupDescribe (77) (G-701, G-702).

use std::sync::Arc;

use kafka_protocol::messages::share_group_describe_response::{self as described, DescribedGroup};
use kafka_protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use kafka_protocol::messages::{ShareGroupDescribeRequest, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::catalog::Catalog;
use oncelog_engine::group::consumer::{HeartbeatReply, TopicParts};
use oncelog_engine::group::share::{ASSIGNOR, ShareHeartbeat, ShareMember};
use oncelog_engine::{GroupId, Refusal, TopicName};

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::describe_groups::distinct;
use super::large_responses::{ListResponse, TOO_LARGE};

pub(super) async fn heartbeat(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: ShareGroupHeartbeatRequest = call.decode()?;
    call.trace_group(&request.group_id);
    let names = request.subscribed_topic_names.as_ref();
    let heartbeat = ShareHeartbeat {
        member: convert::member(&request.member_id),
        epoch: request.member_epoch,
        rack: request.rack_id.as_deref().map(str::to_owned),
        client_id: call.client_id.as_deref().unwrap_or_default().to_owned(),
        client_host: format!("/{}", call.peer.address.ip().to_canonical()),
        names: names.map(|names| Arc::new(names.iter().map(|name| TopicName::from(name.as_str())).collect())),
    };
    call.encode(&match ctx.broker.share_heartbeat(request.group_id.as_str().into(), heartbeat).await {
        Ok(reply) => answered(reply),
        Err(error) => ShareGroupHeartbeatResponse::default()
            .with_error_code(
                Codes::new(ctx, call).in_group(&request.group_id).because(error.refusal, error.message.as_deref()),
            )
            .with_error_message(error.message.map(StrBytes::from_string)),
    })
}

fn answered(HeartbeatReply { member, epoch, interval_ms, assignment }: HeartbeatReply) -> ShareGroupHeartbeatResponse {
    let topic = |TopicParts { id, indexes, .. }| {
        TopicPartitions::default().with_topic_id(Uuid::from_bytes(id.0)).with_partitions(indexes)
    };
    let topics = assignment.map(|topics| topics.into_iter().map(topic).collect());
    ShareGroupHeartbeatResponse::default()
        .with_member_id(Some(convert::text(member.as_str())))
        .with_member_epoch(epoch)
        .with_heartbeat_interval_ms(interval_ms)
        .with_assignment(topics.map(|topics| Assignment::default().with_topic_partitions(topics)))
}

pub(super) async fn describe(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: ShareGroupDescribeRequest = call.decode()?;
    let mut codes = Codes::new(ctx, call);
    let mut groups = ListResponse::new(ctx, call);
    for id in distinct(&request.group_ids) {
        let group = match describe_one(ctx, call, &id, &mut groups).await {
            Ok(group) if request.include_authorized_operations => {
                group.with_authorized_operations(call.rights(ctx).operations(ResourceType::Group, id.as_str()))
            }
            Ok(group) => group,
            Err(refusal) => {
                let message = format!("Group {:.255} not found, or it is not a share group.", id.as_str());
                let message = (refusal == Refusal::GroupIdNotFound).then(|| StrBytes::from_string(message));
                let message =
                    message.or((refusal == Refusal::PolicyViolation).then_some(StrBytes::from_static_str(TOO_LARGE)));
                DescribedGroup::default().with_error_code(codes.of(Some(refusal))).with_error_message(message)
            }
        };
        groups.push(&group.with_group_id(convert::text(id.as_str()).into()))?;
    }
    Ok(groups.finish())
}

/// One subscribed topic that the principal may not describe hides the whole group (S-919).
async fn describe_one(
    ctx: &Ctx,
    call: &Call,
    id: &GroupId,
    list: &mut ListResponse<'_>,
) -> Result<DescribedGroup, Refusal> {
    let rights = call.rights(ctx);
    rights.group(Operation::Describe, id.as_str())?;
    if id.is_empty() {
        return Err(Refusal::InvalidGroupId);
    }
    let group = ctx.broker.share_group(id.clone()).await?;
    let catalog = ctx.broker.catalog();
    group.subscribed_topics().iter().try_for_each(|name| rights.topic(Operation::Describe, name.as_str()))?;
    // Every member lists all partitions of its topics, which are built and then encoded.
    let topics = group.members().flat_map(|member| member.names.iter()).filter_map(|name| catalog.topic(name.as_str()));
    list.admit(
        topics
            .map(|topic| {
                topic.parts.len().saturating_mul(8).saturating_add(topic.name.as_str().len().saturating_mul(2))
            })
            .sum(),
    )?;
    Ok(DescribedGroup::default()
        .with_group_state(StrBytes::from_static_str(group.state_name()))
        .with_group_epoch(group.epoch())
        .with_assignment_epoch(group.epoch())
        .with_assignor_name(StrBytes::from_static_str(ASSIGNOR))
        .with_members(group.members().map(|one| member(one, &catalog)).collect()))
}

fn member(member: &ShareMember, catalog: &Catalog) -> described::Member {
    let topics = member.assignment(catalog).into_iter().map(|TopicParts { id, name, indexes }| {
        let topic = described::TopicPartitions::default().with_topic_id(Uuid::from_bytes(id.0));
        topic.with_topic_name(convert::topic(&name)).with_partitions(indexes)
    });
    described::Member::default()
        .with_member_id(convert::text(member.id.as_str()))
        .with_rack_id(member.rack.as_deref().map(convert::text))
        .with_member_epoch(member.epoch)
        .with_client_id(convert::text(&member.client_id))
        .with_client_host(convert::text(&member.client_host))
        .with_subscribed_topic_names(member.names.iter().map(convert::topic).collect())
        .with_assignment(described::Assignment::default().with_topic_partitions(topics.collect()))
}
