//! AlterPartitionReassignments (45). The only valid assignment is the one that every partition has: a replica on each broker (M-241).

use kafka_protocol::messages::alter_partition_reassignments_request::ReassignablePartition;
use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, BrokerId};
use kafka_protocol::protocol::StrBytes;

use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::nodes;
use crate::engine::Refusal;

pub(super) fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: AlterPartitionReassignmentsRequest = call.decode()?;
    let mut codes = Codes::new(ctx, call);
    let (catalog, nodes) = (ctx.broker.catalog(), nodes::ids(ctx, call));
    let responses = request.topics.into_iter().map(|requested| {
        let topic = catalog.topic(&requested.name);
        let partition = |partition: &ReassignablePartition| {
            let exists = topic.is_some_and(|topic| topic.part(partition.partition_index).is_some());
            let refused = check(exists, partition.replicas.as_deref(), &nodes).err();
            ReassignablePartitionResponse::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(codes.of(refused.map(|(refusal, _)| refusal)))
                .with_error_message(refused.map(|(_, message)| StrBytes::from_static_str(message)))
        };
        let partitions = requested.partitions.iter().map(partition).collect();
        ReassignableTopicResponse::default().with_name(requested.name.clone()).with_partitions(partitions)
    });
    let responses = responses.collect();
    let response = AlterPartitionReassignmentsResponse::default().with_responses(responses);
    call.encode(&response.with_allow_replication_factor_change(request.allow_replication_factor_change))
}

/// A null replica list cancels a reassignment in progress.
fn check(exists: bool, replicas: Option<&[BrokerId]>, nodes: &[BrokerId]) -> Result<(), (Refusal, &'static str)> {
    match replicas {
        _ if !exists => Err((Refusal::UnknownTopicOrPartition, "There is no such partition.")),
        None => Err((Refusal::NoReassignmentInProgress, "The partition is not being moved.")),
        Some(wanted) if wanted.len() == nodes.len() && nodes.iter().all(|node| wanted.contains(node)) => Ok(()),
        Some(_) if nodes.len() > 1 => Err((Refusal::InvalidReplicaAssignment, "Every broker must be a replica.")),
        Some(_) => Err((Refusal::InvalidReplicaAssignment, "The only replica must be on this broker.")),
    }
}
