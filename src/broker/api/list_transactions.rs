//! ListTransactions (T-811 to T-814).

use std::sync::Arc;

use kafka_protocol::messages::list_transactions_response::TransactionState;
use kafka_protocol::messages::{ListTransactionsRequest, ListTransactionsResponse};
use kafka_protocol::protocol::StrBytes;
use regex_lite::{Regex, RegexBuilder};

use oncelog_engine::Refusal;
use oncelog_engine::access::ResourceType;
use oncelog_engine::coordinator::describe::{KafkaTxnState, TxnDescription};

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: ListTransactionsRequest = call.decode()?;
    let pattern = request.transactional_id_pattern.clone();
    let (filter, unknown) = Filter::of(request, ctx.broker.clock().now().wall_ms);
    let (listed, refusal) = match list(ctx, call, &filter, pattern.as_deref()).await {
        Ok(listed) => (listed, None),
        Err(refusal) => (Vec::new(), Some(refusal)),
    };
    let states = listed.iter().map(|described| {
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

async fn list(ctx: &Ctx, call: &Call, filter: &Filter, pattern: Option<&str>) -> Result<Vec<TxnDescription>, Refusal> {
    let pattern = pattern.filter(|pattern| !pattern.is_empty()).map(whole_match).transpose()?;
    let rights = call.rights(ctx);
    if !rights.may_describe_any(ResourceType::TransactionalId) {
        return Ok(Vec::new());
    }
    let mut listed = ctx.broker.list_txns().await?;
    listed.retain(|one| filter.keeps(one) && rights.may_describe(ResourceType::TransactionalId, one.id.as_str()));
    match pattern {
        Some(pattern) => matching(ctx, pattern, listed).await,
        None => Ok(listed),
    }
}

/// The bytes of ids that are matched before other work gets the codec slot.
const ID_BYTES_AT_ONCE: usize = 16 << 10;

/// One long id can take a tenth of a second to match, which is too long for a network thread.
async fn matching(ctx: &Ctx, pattern: Regex, listed: Vec<TxnDescription>) -> Result<Vec<TxnDescription>, Refusal> {
    let pattern = Arc::new(pattern);
    let mut rest = listed.into_iter();
    let mut found = Vec::new();
    while rest.len() > 0 {
        let mut some = Vec::new();
        let mut bytes = 0;
        while bytes < ID_BYTES_AT_ONCE
            && let Some(one) = rest.next()
        {
            bytes += one.id.as_str().len();
            some.push(one);
        }
        let pattern = Arc::clone(&pattern);
        let work = move |_| Some(Vec::from_iter(some.iter().filter(|one| pattern.is_match(one.id.as_str())).cloned()));
        found.extend(ctx.broker.reader().codec_pool().work(work).await.ok_or(Refusal::CoordinatorNotAvailable)?);
    }
    Ok(found)
}

/// The maximum size of a compiled pattern. It bounds the time that matching takes for each byte of an id.
const MAX_PATTERN_BYTES: usize = 32 << 10;

/// Compiles a pattern that must match a whole id (T-813).
fn whole_match(pattern: &str) -> Result<Regex, Refusal> {
    let compile = |pattern: &str| RegexBuilder::new(pattern).size_limit(MAX_PATTERN_BYTES).build();
    // A pattern such as `a)|(b` is invalid, but would be valid inside the group.
    compile(pattern).and_then(|_| compile(&format!("^(?:{pattern})$"))).or(Err(Refusal::InvalidRegularExpression))
}

/// States that are valid in a filter, although no transactional id is ever reported in them (T-011).
const NEVER_REPORTED: [&str; 2] = ["Dead", "PrepareEpochFence"];

/// A transactional id is listed if it matches all fields.
#[derive(Debug, PartialEq, Eq)]
struct Filter {
    /// `None` matches every state. The list is empty, and matches nothing, if no requested state can occur.
    states: Option<Vec<KafkaTxnState>>,
    /// `None` matches every producer id.
    producer_ids: Option<Vec<i64>>,
    /// The id's last transaction must have begun before this time. An id without one counts as begun in 1970 (T-812).
    begun_before_wall_ms: Option<i64>,
}

impl Filter {
    /// Returns the filter and the unknown state names.
    fn of(request: ListTransactionsRequest, now_wall_ms: i64) -> (Self, Vec<StrBytes>) {
        let named = |name: &str| KafkaTxnState::ALL.into_iter().find(|state| state.name() == name);
        let states = request.state_filters.iter().filter_map(|name| named(name)).collect();
        let mut producer_ids: Vec<i64> = request.producer_id_filters.iter().map(|id| id.0).collect();
        producer_ids.sort_unstable();
        let filter = Self {
            states: Some(states).filter(|_| !request.state_filters.is_empty()),
            producer_ids: Some(producer_ids).filter(|ids| !ids.is_empty()),
            begun_before_wall_ms: (request.duration_filter >= 0)
                .then(|| now_wall_ms.saturating_sub(request.duration_filter)),
        };
        let is_unknown = |name: &StrBytes| named(name).is_none() && !NEVER_REPORTED.contains(&name.as_str());
        let unknown = request.state_filters.into_iter().filter(is_unknown).collect();
        (filter, unknown)
    }

    fn keeps(&self, described: &TxnDescription) -> bool {
        let has_state = self.states.as_ref().is_none_or(|states| states.contains(&described.state));
        let has_id = self.producer_ids.as_ref().is_none_or(|ids| ids.binary_search(&described.producer.id).is_ok());
        has_state && has_id && self.begun_before_wall_ms.is_none_or(|before| described.started_wall_ms < before)
    }
}

#[cfg(test)]
mod tests;
