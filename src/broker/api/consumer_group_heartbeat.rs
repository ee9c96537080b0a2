//! ConsumerGroupHeartbeat (G-511 to G-542).

use std::sync::Arc;

use kafka_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use oncelog_engine::group::GroupType;
use oncelog_engine::group::consumer::{HeartbeatReply, HeartbeatRequest, TopicParts};
use oncelog_engine::group::epochs::HeartbeatSender;
use oncelog_engine::{GroupId, Refusal, TopicId, TopicName};

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};

/// The value of a rebalance timeout that has not changed.
const UNCHANGED: i32 = -1;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: ConsumerGroupHeartbeatRequest = call.decode()?;
    call.trace_group(&request.group_id);
    let group = GroupId::from(request.group_id.as_str());
    let instance_id = request.instance_id.clone();
    let codes = || Codes::new(ctx, call).in_group(group.as_str()).of_instance(instance_id.as_deref());
    if !ctx.config.groups.offers(GroupType::Consumer) {
        let message =
            "group.protocol=consumer is switched off by groups.protocols (group.coordinator.rebalance.protocols).";
        return refuse(call, codes(), Refusal::UnsupportedVersion, Some(message.to_owned()));
    }
    let mut heartbeat = heartbeat(call, request);
    // From version 1 on, the client chooses its member id.
    if call.version == 0 && heartbeat.sender.epoch == 0 && heartbeat.sender.member.is_empty() {
        heartbeat.sender.member = ctx.broker.new_member_id("consumer");
    }
    let permissions = || ctx.broker.reader().permissions(call.peer.principal(), call.peer.address.ip());
    match ctx.broker.consumer_heartbeat(group.clone(), heartbeat, permissions).await {
        Ok(reply) => {
            call.peer.state.last_member.set(group.clone(), reply.member.clone());
            call.encode(&to_response(reply))
        }
        Err(error) => refuse(call, codes(), error.refusal, error.message),
    }
}

fn refuse(call: &Call, mut codes: Codes<'_>, refusal: Refusal, message: Option<String>) -> HandlerResult {
    let code = codes.because(refusal, message.as_deref());
    let response = ConsumerGroupHeartbeatResponse::default().with_error_code(code);
    call.encode(&response.with_error_message(message.map(StrBytes::from_string)))
}

fn heartbeat(call: &Call, request: ConsumerGroupHeartbeatRequest) -> HeartbeatRequest {
    let owned = request.topic_partitions.map(|topics| {
        topics.into_iter().map(|topic| (TopicId(topic.topic_id.into_bytes()), topic.partitions)).collect()
    });
    let names = request.subscribed_topic_names;
    HeartbeatRequest {
        sender: HeartbeatSender {
            member: convert::member(&request.member_id),
            epoch: request.member_epoch,
            instance: convert::instance(request.instance_id.as_ref()),
            rack: request.rack_id.as_deref().map(str::to_owned),
            client_id: call.client_id.as_deref().unwrap_or_default().to_owned(),
            client_host: format!("/{}", call.peer.address.ip().to_canonical()),
            rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|ms| *ms != UNCHANGED),
        },
        names: names.map(|names| names.iter().map(|name| TopicName::from(name.as_str())).collect()),
        pattern: request.subscribed_topic_regex.as_deref().map(Arc::from),
        assignor: request.server_assignor.as_deref().map(str::to_owned),
        owned,
        viewer: Arc::default(),
        matched: None,
    }
}

fn to_response(reply: HeartbeatReply) -> ConsumerGroupHeartbeatResponse {
    let topic = |topic: TopicParts| {
        TopicPartitions::default().with_topic_id(Uuid::from_bytes(topic.id.0)).with_partitions(topic.indexes)
    };
    let assignment =
        |topics: Vec<TopicParts>| Assignment::default().with_topic_partitions(topics.into_iter().map(topic).collect());
    ConsumerGroupHeartbeatResponse::default()
        .with_member_id(Some(convert::text(reply.member.as_str())))
        .with_member_epoch(reply.epoch)
        .with_heartbeat_interval_ms(reply.interval_ms)
        .with_assignment(reply.assignment.map(assignment))
}
