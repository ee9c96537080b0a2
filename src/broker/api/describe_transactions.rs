//! DescribeTransactions (T-801 to T-803).

use kafka_protocol::messages::DescribeTransactionsRequest;
use kafka_protocol::messages::describe_transactions_response::{TopicData, TransactionState};

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::catalog::Catalog;
use oncelog_engine::coordinator::describe::TxnDescription;
use oncelog_engine::{SortedSet, TransactionalId};

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::large_responses::ListResponse;
use super::rights::split;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DescribeTransactionsRequest = call.decode()?;
    let ids = distinct(request.transactional_ids.iter().map(|id| id.as_str()));
    let rights = call.rights(ctx);
    let (ids, denied) = split(ids, |id| rights.transactional_id(Operation::Describe, id.as_str()));
    let described = if ids.is_empty() { Ok(Vec::new()) } else { ctx.broker.describe_txns(ids.clone()).await };
    let described = match described {
        Ok(described) => described,
        Err(refusal) => ids.into_iter().map(|id| Err((id, refusal))).collect(),
    };
    let catalog = ctx.broker.catalog();
    let mut codes = Codes::new(ctx, call);
    let mut states = ListResponse::new(ctx, call);
    for described in described.into_iter().chain(denied.into_iter().map(Err)) {
        let admitted = |one: TxnDescription| states.admit(0).map_err(|refusal| (one.id.clone(), refusal)).map(|()| one);
        let state = match described.and_then(admitted) {
            Ok(described) => {
                let mut state = to_response(&catalog, described);
                state.topics.retain(|topic| rights.may_describe(ResourceType::Topic, &topic.topic));
                state
            }
            Err((id, refusal)) => TransactionState::default()
                .with_error_code(codes.of(Some(refusal)))
                .with_transactional_id(convert::text(id.as_str()).into()),
        };
        states.push(&state)?;
    }
    Ok(states.finish())
}

/// Removes duplicates and keeps the order, because each would add a whole list of partitions to the response.
fn distinct<'a>(ids: impl Iterator<Item = &'a str>) -> Vec<TransactionalId> {
    let mut seen = SortedSet::new();
    ids.filter(|id| seen.insert(*id)).map(TransactionalId::from).collect()
}

fn to_response(catalog: &Catalog, described: TxnDescription) -> TransactionState {
    let topics = convert::by_topic(catalog, described.parts.into_iter().map(|part| (part, ())));
    let topics = topics.into_iter().map(|(name, parts)| {
        TopicData::default().with_topic(convert::topic(&name)).with_partitions(parts.into_keys().collect())
    });
    TransactionState::default()
        .with_transactional_id(convert::text(described.id.as_str()).into())
        .with_transaction_state(described.state.name().into())
        .with_transaction_timeout_ms(described.timeout_ms)
        .with_transaction_start_time_ms(described.started_wall_ms)
        .with_producer_id(described.producer.id.into())
        .with_producer_epoch(described.producer.epoch)
        .with_topics(topics.collect())
}

#[cfg(test)]
mod tests;
