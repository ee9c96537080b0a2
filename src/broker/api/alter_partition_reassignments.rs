//! AlterPartitionReassignments (45). No records move, so a reassignment is complete when it is stored (M-241).

use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse};

use oncelog_engine::Refusal;
use oncelog_engine::catalog::{Reassignment, ReplicaBrokers, Topic};

use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::nodes;

type Refused = (Refusal, String);

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: AlterPartitionReassignmentsRequest = call.decode()?;
    let catalog = ctx.broker.catalog();
    let brokers = nodes::brokers(ctx);
    let may_change_factor = request.allow_replication_factor_change;
    let mut codes = Codes::new(ctx, call);
    let mut responses = Vec::new();
    for ReassignableTopic { name, partitions, .. } in request.topics {
        let topic = catalog.topic(&name).map(|topic| &**topic);
        let checked: Vec<_> = partitions.iter().map(|it| check(topic, it, &brokers, may_change_factor)).collect();
        let lists: Vec<(i32, Vec<i32>)> = checked.iter().flatten().cloned().collect();
        let stored = match topic.filter(|_| ctx.broker.leadership().is_some() && !lists.is_empty()) {
            Some(topic) => {
                let reassignment = Reassignment { topic: topic.id, lists, brokers: Box::new(brokers.clone()) };
                ctx.broker.reassign(&call.author(), reassignment).await
            }
            None => Ok(()),
        };
        let results = partitions.iter().zip(checked).map(|(partition, checked)| {
            let ((), code, message) = codes.split(checked.and(stored.map_err(unstored)));
            let response = ReassignablePartitionResponse::default().with_partition_index(partition.partition_index);
            response.with_error_code(code).with_error_message(message)
        });
        responses.push(ReassignableTopicResponse::default().with_name(name).with_partitions(results.collect()));
    }
    let response = AlterPartitionReassignmentsResponse::default().with_responses(responses);
    call.encode(&response.with_allow_replication_factor_change(may_change_factor))
}

/// Returns the partition's number and its new replicas. A null list cancels a reassignment in progress.
fn check(
    topic: Option<&Topic>,
    partition: &ReassignablePartition,
    brokers: &ReplicaBrokers,
    may_change_factor: bool,
) -> Result<(i32, Vec<i32>), Refused> {
    let index = partition.partition_index;
    let topic = topic.filter(|topic| topic.part(index).is_some()).ok_or_else(no_such_partition)?;
    let Some(wanted) = &partition.replicas else {
        return Err((Refusal::NoReassignmentInProgress, "The partition is not being moved.".to_owned()));
    };
    let wanted: Vec<i32> = wanted.iter().map(|id| id.0).collect();
    brokers.check_reassignment(&wanted).map_err(|refused| (refused.refusal, refused.message))?;
    if !may_change_factor && wanted.len() != brokers.replicas_of(topic.replicas.as_deref(), index).len() {
        return Err((Refusal::InvalidReplicationFactor, "The request forbids another replication factor.".to_owned()));
    }
    Ok((index, wanted))
}

fn no_such_partition() -> Refused {
    (Refusal::UnknownTopicOrPartition, "There is no such partition.".to_owned())
}

fn unstored(refusal: Refusal) -> Refused {
    if refusal == Refusal::UnknownTopicOrPartition {
        return no_such_partition();
    }
    // Admin clients do not expect coordinator errors here, but they can retry REQUEST_TIMED_OUT.
    (Refusal::RequestTimedOut, "The broker cannot store a reassignment at present.".to_owned())
}
