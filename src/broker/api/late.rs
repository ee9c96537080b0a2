//! The connection's side of the rule on late requests, which [`oncelog_engine::txn::late`] explains. It gives each
//! request its origin, and remembers, counts and logs the refusals.

use oncelog_engine::Refusal;
use oncelog_engine::quirks::{FRANZ_GO, batch_style};
use oncelog_engine::txn::late::{ClientRetryStyle, RequestArrival, RequestFingerprint, RequestOrigin};
use oncelog_runtime::messages::TxnSender;
use oncelog_wire::Api;

use super::ctx::{Call, CloseConnection, Ctx};
use super::refusal_log;
use super::service::MAY_BE_LATE;

/// Returns the fingerprints of a request. It runs only after a refusal.
pub(super) type Prints<'a> = &'a (dyn Fn() -> Vec<RequestFingerprint> + Sync);

/// Client ids are no evidence, because applications choose them. KafkaJS, aiokafka, kafka-python 2 and old Sarama name no
/// software, and send versions from before the flexible ones. Only old franz-go sends the newest Produce without a name.
fn style(call: &Call) -> ClientRetryStyle {
    match (call.peer.state.software.get(), call.api, call.version) {
        (Some((name, version)), Api::Produce, _) => batch_style(name, version),
        (None, Api::Produce, 12..) => ClientRetryStyle::KeepsBatches,
        (None, api, version) if version < api.versions().flexible => ClientRetryStyle::Serial,
        _ => ClientRetryStyle::Pipelined,
    }
}

/// Whether the client must show that it is alive by connecting again. KafkaJS repeats an addition on the same connection
/// after a timeout too, so both copies can be late. A connection that has had no response stays open, because the next one
/// would be no better.
fn must_reconnect(call: &Call) -> bool {
    (call.api, call.version) == (Api::AddPartitionsToTxn, 1)
        && style(call) == ClientRetryStyle::Serial
        && !call.peer.state.presence.resets()
}

/// Returns what a request that may be late is refused with. After `CONCURRENT_TRANSACTIONS`, franz-go waits 20 ms, or
/// half a second in a failover. After the usual code it doubles its backoff, which a failover has already raised to a second.
#[cold]
pub(super) fn refusal_for(call: &Call) -> Refusal {
    let is_franz_go = call.peer.state.software.get().is_some_and(|(name, _)| name == FRANZ_GO);
    let knows_code = matches!(call.api, Api::AddPartitionsToTxn | Api::AddOffsetsToTxn | Api::EndTxn);
    if is_franz_go && knows_code { Refusal::ConcurrentTransactions } else { Refusal::MayBeLate }
}

/// Call this before the request's first wait.
pub(super) fn origin(ctx: &Ctx, call: &Call, prints: Prints<'_>) -> RequestOrigin {
    let arrival = RequestArrival {
        connection: call.peer.connection,
        tick: ctx.broker.next_tick(),
        style: style(call),
        is_produce: call.api == Api::Produce,
    };
    call.peer.state.presence.liveness().arrive(arrival, prints)
}

pub(super) fn sender(ctx: &Ctx, call: &Call, prints: Prints<'_>) -> Option<TxnSender> {
    Some(TxnSender { client: call.client()?, origin: origin(ctx, call, prints) })
}

/// Call this with the request's refusal, if it has one, before the response leaves.
#[inline]
pub(super) fn note(
    ctx: &Ctx,
    call: &Call,
    id: &str,
    refusal: Option<Refusal>,
    prints: Prints<'_>,
) -> Result<(), CloseConnection> {
    if refusal == Some(Refusal::MayBeLate) { note_late(ctx, call, id, prints) } else { Ok(()) }
}

#[cold]
fn note_late(ctx: &Ctx, call: &Call, id: &str, prints: Prints<'_>) -> Result<(), CloseConnection> {
    ctx.broker.metrics().late_request(call.api.key());
    refusal_log::log_late(ctx.broker.reader(), call, id);
    if must_reconnect(call) { Err(CloseConnection(MAY_BE_LATE.to_owned())) } else { expect_repeat(ctx, call, prints) }
}

/// Call this before a retriable error leaves, so that the request's repeat is known as one.
#[cold]
pub(super) fn expect_repeat(ctx: &Ctx, call: &Call, prints: Prints<'_>) -> Result<(), CloseConnection> {
    let is_remembered = call.peer.state.presence.liveness().refuse(ctx.broker.take_tick(), prints());
    if is_remembered { Ok(()) } else { Err(CloseConnection(MAY_BE_LATE.to_owned())) }
}
