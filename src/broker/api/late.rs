//! The connection's side of the rule on late requests, which [`oncelog_engine::txn::late`] explains. It gives each
//! request its origin, and remembers, counts and logs the refusals.

use oncelog_engine::Refusal;
use oncelog_engine::quirks::FRANZ_GO;
use oncelog_engine::txn::late::{Fingerprint, LATE, Origin, Retry};
use oncelog_runtime::messages::TxnSender;
use oncelog_wire::Api;

use super::ctx::{Call, Close, Ctx};
use super::refusal_log;
use super::service::{MAY_BE_LATE, Peer};

/// Returns the fingerprints of a request. It runs only after a refusal.
pub(super) type Prints<'a> = &'a (dyn Fn() -> Vec<Fingerprint> + Sync);

/// Whether a client may fail its transaction after any error for this request, as KafkaJS does. It is known by naming no
/// software, and by its versions.
pub(crate) fn is_never_repeated(peer: &Peer, api: Api, version: i16) -> bool {
    matches!(api, Api::AddOffsetsToTxn | Api::TxnOffsetCommit | Api::EndTxn)
        && version == 1
        && peer.state.software.get().is_none()
}

/// Whether the client must show that it is alive by connecting again, instead of by a repeat.
fn must_reconnect(call: &Call) -> bool {
    match call.peer.state.software.get() {
        // After an error code for a batch, franz-go waits up to 5 s for new metadata. It reconnects within 250 ms.
        Some((name, _)) => name == FRANZ_GO && call.api == Api::Produce,
        // KafkaJS repeats these on the same connection after a timeout too, so both copies can be late. A connection
        // that has had no response stays open, because the next one would be no better.
        None => {
            matches!((call.api, call.version), (Api::Produce, ..=7) | (Api::AddPartitionsToTxn, 1))
                && !call.peer.state.presence.resets()
        }
    }
}

/// Call this before the request's first wait.
pub(super) fn origin(ctx: &Ctx, call: &Call, prints: Prints<'_>) -> Origin {
    let retry = if is_never_repeated(&call.peer, call.api, call.version) { Retry::Never } else { Retry::Repeats };
    call.peer.state.presence.liveness().arrive(ctx.broker.next_tick(), retry, prints)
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
) -> Result<(), Close> {
    if refusal == Some(LATE) { note_late(ctx, call, id, prints) } else { Ok(()) }
}

#[cold]
fn note_late(ctx: &Ctx, call: &Call, id: &str, prints: Prints<'_>) -> Result<(), Close> {
    ctx.broker.metrics().late_request(call.api.key());
    refusal_log::log_late(ctx.broker.reader(), call, id);
    let is_remembered =
        !must_reconnect(call) && call.peer.state.presence.liveness().refuse(ctx.broker.take_tick(), prints());
    if is_remembered { Ok(()) } else { Err(Close(MAY_BE_LATE.to_owned())) }
}
