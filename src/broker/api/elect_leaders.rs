//! ElectLeaders (43). The single broker already leads every partition (M-240).

use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use kafka_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::Refusal;
use oncelog_engine::catalog::Catalog;

use super::convert::topic as wire_name;
use super::ctx::{Call, Codes, Ctx, HandlerResult};

/// The election types are 0 (preferred) and 1 (unclean).
const KINDS: std::ops::RangeInclusive<i8> = 0..=1;

pub(super) fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: ElectLeadersRequest = call.decode()?;
    let mut codes = Codes::new(ctx, call);
    let catalog = ctx.broker.catalog();
    let is_kind = KINDS.contains(&request.election_type);
    let requested = request.topic_partitions.unwrap_or_else(|| all(&catalog));
    let results = requested.into_iter().map(|requested| {
        let topic = catalog.topic(&requested.topic);
        let partition = |index| {
            let (refusal, message) = match topic.and_then(|topic| topic.part(index)) {
                _ if !is_kind => (Refusal::InvalidRequest, "There is no such kind of election.".to_owned()),
                Some(_) => (Refusal::ElectionNotNeeded, "The only broker already leads the partition.".to_owned()),
                None => (
                    Refusal::UnknownTopicOrPartition,
                    format!("No such partition as {:.100}-{index}", requested.topic.as_str()),
                ),
            };
            PartitionResult::default()
                .with_partition_id(index)
                .with_error_code(codes.of(Some(refusal)))
                .with_error_message(Some(StrBytes::from_string(message)))
        };
        let partitions = requested.partitions.into_iter().map(partition).collect();
        ReplicaElectionResult::default().with_topic(requested.topic).with_partition_result(partitions)
    });
    let response = ElectLeadersResponse::default().with_replica_election_results(results.collect());
    let refused = (!is_kind).then_some(Refusal::InvalidRequest);
    call.encode(&response.with_error_code(codes.of(refused)))
}

/// For a null list, Kafka returns every topic with the partitions that changed or failed. Here there are none.
fn all(catalog: &Catalog) -> Vec<TopicPartitions> {
    catalog.listed().map(|topic| TopicPartitions::default().with_topic(wire_name(&topic.name))).collect()
}
