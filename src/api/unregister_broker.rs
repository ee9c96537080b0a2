//! UnregisterBroker (64) is always refused, because the only broker cannot unregister itself.

use kafka_protocol::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use kafka_protocol::protocol::StrBytes;

use super::ctx::{Call, Codes, Ctx, HandlerResult};
use crate::engine::Refusal;

pub(super) fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: UnregisterBrokerRequest = call.decode()?;
    let (refusal, message) = if request.broker_id.0 == ctx.broker.identity().node_id {
        (Refusal::InvalidRequest, "This is the only broker of the cluster.".to_owned())
    } else {
        (Refusal::BrokerIdNotRegistered, format!("Broker ID {} is not currently registered", request.broker_id.0))
    };
    let response = UnregisterBrokerResponse::default().with_error_code(Codes::new(ctx, call).of(Some(refusal)));
    call.encode(&response.with_error_message(Some(StrBytes::from_string(message))))
}
