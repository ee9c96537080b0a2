//! ListTransactions (T-811, T-812, T-814).

use kafka_protocol::messages::list_transactions_response::TransactionState;
use kafka_protocol::messages::{ListTransactionsRequest, ListTransactionsResponse};
use kafka_protocol::protocol::StrBytes;

use super::convert;
use super::ctx::{Call, Codes, Ctx};
use super::service::Reply;
use crate::engine::access::ResourceType;
use crate::engine::coordinator::describe::{KafkaTxnState, TxnDescription};

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> Reply {
    let request: ListTransactionsRequest = match call.decode() {
        Ok(request) => request,
        Err(reply) => return reply,
    };
    let (filter, unknown) = Filter::of(request);
    let rights = call.rights(ctx);
    if !rights.may_describe_any(ResourceType::TransactionalId) {
        return call.encode(&ListTransactionsResponse::default().with_unknown_state_filters(unknown));
    }
    let (listed, refusal) = match ctx.broker.list_txns().await {
        Ok(listed) => (listed, None),
        Err(refusal) => (Vec::new(), Some(refusal)),
    };
    let visible =
        listed.iter().filter(|described| rights.may_describe(ResourceType::TransactionalId, described.id.as_str()));
    let states = visible.filter(|described| filter.keeps(described)).map(|described| {
        TransactionState::default()
            .with_transactional_id(convert::text(described.id.as_str()).into())
            .with_producer_id(described.producer.id.into())
            .with_transaction_state(described.state.name().into())
    });
    let response = ListTransactionsResponse::default()
        .with_error_code(Codes::new(ctx, call).of(refusal))
        .with_unknown_state_filters(unknown)
        .with_transaction_states(states.collect());
    call.encode(&response)
}

/// States that are valid in a filter, although no transactional id is ever reported in them (T-011).
const NEVER_REPORTED: [&str; 2] = ["Dead", "PrepareEpochFence"];

/// A transactional id is listed if it matches both fields.
#[derive(Debug, PartialEq, Eq)]
struct Filter {
    /// `None` matches every state. The list is empty, and matches nothing, if no requested state can occur.
    states: Option<Vec<KafkaTxnState>>,
    /// `None` matches every producer id.
    producer_ids: Option<Vec<i64>>,
}

impl Filter {
    /// Returns the filter and the unknown state names.
    fn of(request: ListTransactionsRequest) -> (Self, Vec<StrBytes>) {
        let named = |name: &str| KafkaTxnState::ALL.into_iter().find(|state| state.name() == name);
        let states = request.state_filters.iter().filter_map(|name| named(name)).collect();
        let mut producer_ids: Vec<i64> = request.producer_id_filters.iter().map(|id| id.0).collect();
        producer_ids.sort_unstable();
        let filter = Self {
            states: Some(states).filter(|_| !request.state_filters.is_empty()),
            producer_ids: Some(producer_ids).filter(|ids| !ids.is_empty()),
        };
        let is_unknown = |name: &StrBytes| named(name).is_none() && !NEVER_REPORTED.contains(&name.as_str());
        let unknown = request.state_filters.into_iter().filter(is_unknown).collect();
        (filter, unknown)
    }

    fn keeps(&self, described: &TxnDescription) -> bool {
        let has_state = self.states.as_ref().is_none_or(|states| states.contains(&described.state));
        let has_id = self.producer_ids.as_ref().is_none_or(|ids| ids.binary_search(&described.producer.id).is_ok());
        has_state && has_id
    }
}

#[cfg(test)]
mod tests;
