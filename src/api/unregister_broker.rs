//! UnregisterBroker (64) is always refused, because a broker is registered for just as long as it runs.

use kafka_protocol::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use kafka_protocol::protocol::StrBytes;

use super::ctx::{Call, Codes, Ctx, HandlerResult};
use crate::engine::Refusal;

pub(super) fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: UnregisterBrokerRequest = call.decode()?;
    let nodes = super::nodes::ids(ctx, call);
    let (refusal, message) = if nodes == [request.broker_id] {
        (Refusal::InvalidRequest, "This is the only broker of the cluster.".to_owned())
    } else if nodes.contains(&request.broker_id) {
        (Refusal::InvalidRequest, "This broker is running. It leaves the cluster when it stops.".to_owned())
    } else {
        (Refusal::BrokerIdNotRegistered, format!("Broker ID {} is not currently registered", request.broker_id.0))
    };
    let response = UnregisterBrokerResponse::default().with_error_code(Codes::new(ctx, call).of(Some(refusal)));
    call.encode(&response.with_error_message(Some(StrBytes::from_string(message))))
}
