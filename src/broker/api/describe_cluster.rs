//! DescribeCluster (60) reports the brokers.

use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::{BrokerId, DescribeClusterRequest, DescribeClusterResponse};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::Refusal;

use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::nodes::{self, Node};

/// The response has the advertised address of the listener that received the request (M-218).
pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DescribeClusterRequest = call.decode()?;
    if let Err((refusal, message)) = check_endpoint(request.endpoint_type) {
        let mut codes = Codes::new(ctx, call);
        let code = codes.of(Some(refusal));
        let message = Some(StrBytes::from_static_str(message));
        return call.encode(&DescribeClusterResponse::default().with_error_code(code).with_error_message(message));
    }
    let identity = ctx.broker.identity();
    let broker = |Node { id, host, port, rack }| {
        DescribeClusterBroker::default().with_broker_id(id).with_host(host).with_port(port.into()).with_rack(rack)
    };
    let mut response = DescribeClusterResponse::default()
        .with_cluster_id(StrBytes::from_string(identity.cluster_id.clone()))
        .with_controller_id(BrokerId(identity.node_id))
        .with_brokers(nodes::all(ctx, call).into_iter().map(broker).collect());
    if request.include_cluster_authorized_operations {
        response.cluster_authorized_operations = call.rights(ctx).cluster_operations();
    }
    call.encode(&response)
}

/// Accepts only the broker endpoint type, which is implied in version 0 (M-216, M-217).
fn check_endpoint(endpoint_type: i8) -> Result<(), (Refusal, &'static str)> {
    match endpoint_type {
        1 => Ok(()),
        2 => Err((Refusal::MismatchedEndpointType, "This is a listener for clients, not for controllers.")),
        _ => Err((Refusal::UnsupportedEndpointType, "There is no such endpoint type.")),
    }
}

#[cfg(test)]
mod tests;
