//! DescribeProducers (T-830).

use kafka_protocol::messages::describe_producers_response::{
    PartitionResponse, ProducerState as ResponseProducer, TopicResponse,
};
use kafka_protocol::messages::{DescribeProducersRequest, DescribeProducersResponse};

use oncelog_engine::access::Operation;
use oncelog_engine::catalog::check_name;
use oncelog_engine::partition::ProducerState;
use oncelog_engine::{Refusal, SortedSet};

use super::ctx::{Call, Codes, Ctx, HandlerResult};

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DescribeProducersRequest = call.decode()?;
    // Duplicates are skipped, because each would add the whole list of producers to the response.
    let mut codes = Codes::new(ctx, call);
    let mut seen = SortedSet::new();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let mut partitions = Vec::new();
        for index in topic.partition_indexes {
            if seen.insert((topic.name.clone(), index)) {
                let described = describe(ctx, call, &topic.name, index).await;
                let code = codes.of(described.as_ref().err().copied());
                let producers = described.unwrap_or_default().iter().map(to_response).collect();
                let partition = PartitionResponse::default().with_partition_index(index).with_error_code(code);
                partitions.push(partition.with_active_producers(producers));
            }
        }
        topics.push(TopicResponse::default().with_name(topic.name).with_partitions(partitions));
    }
    call.encode(&DescribeProducersResponse::default().with_topics(topics))
}

async fn describe(ctx: &Ctx, call: &Call, topic: &str, index: i32) -> Result<Vec<ProducerState>, Refusal> {
    if check_name(topic).is_err() {
        return Err(Refusal::InvalidTopic);
    }
    call.rights(ctx).topic(Operation::Read, topic)?;
    let part = ctx.broker.catalog().part_id(topic, index).ok_or(Refusal::UnknownTopicOrPartition)?;
    ctx.broker.describe_producers(part).await
}

fn to_response(producer: &ProducerState) -> ResponseProducer {
    ResponseProducer::default()
        .with_producer_id(producer.id.into())
        .with_producer_epoch(i32::from(producer.epoch))
        .with_last_sequence(producer.last_sequence)
        .with_last_timestamp(producer.last_timestamp)
        .with_coordinator_epoch(producer.coordinator_epoch)
        .with_current_txn_start_offset(producer.current_txn_start.unwrap_or(-1))
}
