//! CreatePartitions (37).

use std::sync::Arc;

use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::{CreatePartitionsRequest, CreatePartitionsResponse};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::Refusal;
use oncelog_engine::access::Operation;
use oncelog_engine::catalog::GrowTopic;

use super::create_topics::denied_once;
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::rights::split;

#[cfg(test)]
mod tests;

/// The request's timeout is ignored, because the partitions exist before the response is sent.
pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: CreatePartitionsRequest = call.decode()?;
    let (requested, denied) = split(request.topics, |topic| call.rights(ctx).topic(Operation::Alter, &topic.name));
    let denied = denied_once(denied.into_iter().map(|(topic, refusal)| (topic.name.to_string(), refusal)));
    let registered = super::nodes::brokers(ctx).registered.iter().copied().collect();
    let specs: Vec<GrowTopic> = requested.iter().map(|topic| spec(topic, &registered)).collect();
    let grown = if specs.is_empty() {
        Ok(Vec::new())
    } else {
        ctx.broker.grow_topics(Some(&call.author()), specs, request.validate_only).await
    };
    let grown: Vec<_> = match grown {
        Ok(grown) => grown.into_iter().map(|(name, result)| (name, result.map_err(reason))).collect(),
        Err(refusal) => {
            requested.iter().map(|topic| (topic.name.to_string(), Err(unavailable(ctx, refusal)))).collect()
        }
    };
    let mut codes = Codes::new(ctx, call);
    let results = grown.into_iter().chain(denied).map(|(name, grown)| {
        let ((), code, message) = codes.split(grown);
        topic_result(name).with_error_code(code).with_error_message(message)
    });
    call.encode(&CreatePartitionsResponse::default().with_results(results.collect()))
}

fn reason(refused: oncelog_engine::catalog::CatalogError) -> (Refusal, String) {
    (refused.refusal, refused.message)
}

fn unavailable(ctx: &Ctx, refusal: Refusal) -> (Refusal, String) {
    if refusal == Refusal::KafkaStorageError {
        return (refusal, ctx.broker.low_space_reason().to_owned());
    }
    // Admin clients do not expect coordinator errors here, but they can retry REQUEST_TIMED_OUT.
    (Refusal::RequestTimedOut, "The broker cannot create partitions at present.".to_owned())
}

fn spec(topic: &CreatePartitionsTopic, registered: &Arc<[i32]>) -> GrowTopic {
    let assignments = topic
        .assignments
        .as_ref()
        .map(|assignments| assignments.iter().map(|one| one.broker_ids.iter().map(|id| id.0).collect()).collect());
    GrowTopic { name: topic.name.to_string(), count: topic.count, assignments, registered: Arc::clone(registered) }
}

fn topic_result(name: String) -> CreatePartitionsTopicResult {
    CreatePartitionsTopicResult::default().with_name(StrBytes::from_string(name).into()).with_error_message(None)
}
