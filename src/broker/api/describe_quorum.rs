//! DescribeQuorum (55) reports this broker as the leader, and all brokers as voters (M-219).

use kafka_protocol::messages::describe_quorum_request::TopicData as RequestTopic;
use kafka_protocol::messages::describe_quorum_response::{Listener, Node, PartitionData, ReplicaState, TopicData};
use kafka_protocol::messages::{BrokerId, DescribeQuorumRequest, DescribeQuorumResponse};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::Refusal;
use oncelog_engine::catalog::CLUSTER_METADATA;

use super::convert::text;
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::nodes;

/// The first version that reports the nodes' listeners.
const NODES_SINCE: i16 = 2;

pub(super) fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DescribeQuorumRequest = call.decode()?;
    if !is_metadata_partition(&request.topics) {
        let code = Codes::new(ctx, call).of(Some(Refusal::UnknownTopicOrPartition));
        let topics = request.topics.into_iter().map(|topic| unknown(topic, code)).collect();
        return call.encode(&DescribeQuorumResponse::default().with_topics(topics));
    }
    let members = nodes::all(ctx, call);
    let topic = TopicData::default()
        .with_topic_name(StrBytes::from_static_str(CLUSTER_METADATA).into())
        .with_partitions(vec![quorum(ctx, &members)]);
    let nodes = members.into_iter().filter(|_| call.version >= NODES_SINCE).map(|it| node(it, call)).collect();
    call.encode(&DescribeQuorumResponse::default().with_topics(vec![topic]).with_nodes(nodes))
}

fn node(nodes::Node { id, host, port, .. }: nodes::Node, call: &Call) -> Node {
    // The Java client accepts only uppercase listener names.
    let name = text(&call.peer.listener.as_str().to_uppercase());
    let listener = Listener::default().with_name(name).with_host(host).with_port(port);
    Node::default().with_node_id(id).with_listeners(vec![listener])
}

/// Kafka describes the quorum only if the request names the metadata partition and nothing else.
fn is_metadata_partition(topics: &[RequestTopic]) -> bool {
    let [topic] = topics else { return false };
    topic.topic_name.as_str() == CLUSTER_METADATA && matches!(&topic.partitions[..], [one] if one.partition_index == 0)
}

/// `meta.db` replaces Kafka's metadata log. The incarnation is reported as that log's end, because it only rises.
fn quorum(ctx: &Ctx, members: &[nodes::Node]) -> PartitionData {
    let identity = ctx.broker.identity();
    let node = BrokerId(identity.node_id);
    let end = i64::from(identity.incarnation);
    let now = ctx.broker.clock().now();
    let voter = ReplicaState::default()
        .with_log_end_offset(end)
        .with_last_fetch_timestamp(now.wall_ms)
        .with_last_caught_up_timestamp(now.wall_ms);
    PartitionData::default()
        .with_leader_id(node)
        .with_leader_epoch(identity.incarnation)
        .with_high_watermark(end)
        .with_current_voters(members.iter().map(|member| voter.clone().with_replica_id(member.id)).collect())
}

fn unknown(topic: RequestTopic, code: i16) -> TopicData {
    let partition = |index| PartitionData::default().with_partition_index(index).with_error_code(code);
    let partitions = topic.partitions.iter().map(|requested| partition(requested.partition_index)).collect();
    TopicData::default().with_topic_name(topic.topic_name).with_partitions(partitions)
}
