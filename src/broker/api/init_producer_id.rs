//! InitProducerId (T-101 to T-149).

use kafka_protocol::messages::InitProducerIdResponse;

use oncelog_engine::txn::init::expected_producer;
use oncelog_engine::txn::late::RequestFingerprint;
use oncelog_engine::{Producer, Refusal, TransactionalId};
use oncelog_wire::transactions::InitProducerId;

use super::ctx::{Call, Codes, Ctx, HandlerResult, undecodable};
use super::late::{self, Prints};
use super::traces::TraceFact;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let body = call.body();
    let request = InitProducerId::read(call.version, &body).map_err(undecodable)?;
    let id = request.transactional_id.map(|id| call.transactional_id(id));
    if let Some(id) = &id {
        call.trace(TraceFact::Transaction(id.as_str()));
    }
    let name = id.as_ref().map_or("", TransactionalId::as_str);
    let prints = || vec![RequestFingerprint::of((call.api.key(), name), [request.producer.epoch])];
    // Two-phase commit (KIP-939) is refused as by a Kafka broker that has not enabled it (T-107, T-108).
    let outcome = match &id {
        Some(_) if request.enables_two_phases => Err(Refusal::TransactionalIdAuthorizationFailed),
        Some(_) if request.keeps_prepared => Err(Refusal::UnsupportedVersion),
        Some(_) | None => init(ctx, call, &request, id.as_ref(), &prints).await,
    };
    late::note(ctx, call, name, outcome.err().filter(|_| id.is_some()), &prints)?;
    if let Ok(producer) = outcome {
        call.trace(TraceFact::Producer(producer));
    }
    let assigned = outcome.unwrap_or(Producer { id: -1, epoch: -1 });
    ctx.note_application(call);
    let code = Codes::new(ctx, call).in_transaction(id.as_ref().map(TransactionalId::as_str)).of(outcome.err());
    let response = InitProducerIdResponse::default()
        .with_error_code(code)
        .with_producer_id(assigned.id.into())
        .with_producer_epoch(assigned.epoch);
    call.encode(&response)
}

async fn init(
    ctx: &Ctx,
    call: &Call,
    request: &InitProducerId<'_>,
    id: Option<&TransactionalId>,
    prints: Prints<'_>,
) -> Result<Producer, Refusal> {
    let pair = expected_producer(request.producer.id, request.producer.epoch)?;
    let timeout_ms = request.timeout_ms;
    match id {
        None => ctx.broker.init_producer(None, timeout_ms, None, None).await.map_err(without_coordinator),
        Some(id) if id.is_empty() => Err(Refusal::InvalidRequest),
        Some(id) => ctx.broker.init_producer(Some(id.clone()), timeout_ms, pair, late::sender(ctx, call, prints)).await,
    }
}

/// An idempotent producer has no coordinator. After NOT_COORDINATOR, some clients would look one up without having a
/// transactional id, so they get a code that only causes a retry (T-105).
fn without_coordinator(refusal: Refusal) -> Refusal {
    if refusal == Refusal::NotCoordinator { Refusal::CoordinatorLoadInProgress } else { refusal }
}
