//! UnregisterBroker (64) takes a broker that has stopped out of the lists of replicas.

use kafka_protocol::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};

use oncelog_engine::Refusal;
use oncelog_runtime::audit::AuditLines;

use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::nodes;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: UnregisterBrokerRequest = call.decode()?;
    let unregistered = unregister(ctx, call, request.broker_id.0).await;
    let ((), code, message) = Codes::new(ctx, call).split(unregistered);
    call.encode(&UnregisterBrokerResponse::default().with_error_code(code).with_error_message(message))
}

async fn unregister(ctx: &Ctx, call: &Call, node: i32) -> Result<(), (Refusal, String)> {
    let registered = nodes::brokers(ctx).registered;
    if !registered.contains(&node) {
        return Err((Refusal::BrokerIdNotRegistered, format!("Broker ID {node} is not currently registered")));
    }
    let Some(leadership) = ctx.broker.leadership().filter(|_| registered.len() > 1) else {
        return Err((Refusal::InvalidRequest, "This is the only broker of the cluster.".to_owned()));
    };
    if leadership.membership.view().members.iter().any(|member| member.node == node) {
        return Err((Refusal::InvalidRequest, "This broker is running. Stop it first.".to_owned()));
    }
    if !leadership.unregister(node).await {
        return Err((Refusal::RequestTimedOut, "The broker cannot be unregistered at present.".to_owned()));
    }
    let changes = vec![format!("broker unregistered: node {node}")];
    AuditLines { author: call.author(), changes, before_wall_ms: None }.write();
    Ok(())
}
