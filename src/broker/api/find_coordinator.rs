//! FindCoordinator (T-201 to T-209): this broker coordinates everything.

use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::Refusal;
use oncelog_engine::access::Operation;
use oncelog_engine::catalog::{CreateTopic, OFFSETS};

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::rights::{Rights, Verdict};

/// The key type of a group.
const GROUP: i8 = 0;
/// The key type of a transactional id.
const TRANSACTION: i8 = 1;

/// The first version that looks up several keys at once (T-208).
pub(super) const BATCHED: i16 = 4;

/// The coordinator's address, or an error.
#[derive(Clone)]
struct CoordinatorAddress {
    code: i16,
    message: Option<StrBytes>,
    node_id: i32,
    host: StrBytes,
    port: i32,
}

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: FindCoordinatorRequest = call.decode()?;
    let rights = call.rights(ctx);
    let is_allowed = |key: &StrBytes| authorize(rights, request.key_type, key).is_ok();
    let is_any_allowed = rights.are_unrestricted() || keys(&request, call.version).iter().any(is_allowed);
    if is_any_allowed && request.key_type == GROUP && ctx.broker.catalog().topic(OFFSETS).is_none() {
        create_offsets_topic(ctx).await;
    }
    let found = address(ctx, call, request.key_type);
    let mut codes = Codes::new(ctx, call);
    let mut address_of = |key: &str| match authorize(rights, request.key_type, key) {
        Ok(()) => found.clone(),
        Err(refusal) => no_coordinator(codes.of(Some(refusal)), None),
    };
    if call.version < BATCHED {
        let address = address_of(&request.key);
        let response = FindCoordinatorResponse::default()
            .with_error_code(address.code)
            .with_error_message(address.message)
            .with_node_id(address.node_id.into())
            .with_host(address.host)
            .with_port(address.port);
        return call.encode(&response);
    }
    let coordinators = request.coordinator_keys.into_iter().map(|key| {
        let address = address_of(&key);
        Coordinator::default()
            .with_key(key)
            .with_error_code(address.code)
            .with_error_message(address.message)
            .with_node_id(address.node_id.into())
            .with_host(address.host)
            .with_port(address.port)
    });
    call.encode(&FindCoordinatorResponse::default().with_coordinators(coordinators.collect()))
}

/// Creates the offsets topic for the first group, as Kafka does (M-211). Nothing depends on the topic, so a failure is
/// only logged and the next request tries again.
async fn create_offsets_topic(ctx: &Ctx) {
    let created = ctx.broker.create_topics(None, vec![CreateTopic::offsets()]).await;
    let refused = created.map(|created| created.into_iter().find_map(|(_, result)| result.err()));
    match refused {
        Ok(None | Some((Refusal::TopicAlreadyExists, _))) => {}
        Ok(Some((refusal, why))) => tracing::debug!(?refusal, why, "cannot create {OFFSETS} yet"),
        Err(refusal) => tracing::debug!(?refusal, "cannot create {OFFSETS} yet"),
    }
}

/// Every key has the same coordinator. An empty key is accepted here and refused by InitProducerId (T-209).
fn address(ctx: &Ctx, call: &Call, key_type: i8) -> CoordinatorAddress {
    match check_key_type(key_type) {
        Ok(()) => {
            let (host, port) = ctx.address_for(&call.peer.listener);
            CoordinatorAddress {
                code: 0,
                message: None,
                node_id: ctx.broker.identity().node_id,
                host: convert::text(host),
                port: i32::from(port),
            }
        }
        Err(refusal) => no_coordinator(
            Codes::new(ctx, call).of(Some(refusal)),
            Some("Only groups and transactional ids have a coordinator."),
        ),
    }
}

/// Only groups and transactional ids have a coordinator. The key type of share partitions is for other brokers (T-202,
/// T-203, G-590).
fn check_key_type(key_type: i8) -> Result<(), Refusal> {
    match key_type {
        GROUP | TRANSACTION => Ok(()),
        _ => Err(Refusal::InvalidRequest),
    }
}

fn no_coordinator(code: i16, message: Option<&'static str>) -> CoordinatorAddress {
    CoordinatorAddress {
        code,
        message: message.map(StrBytes::from_static_str),
        node_id: -1,
        host: StrBytes::new(),
        port: -1,
    }
}

pub(super) fn keys(request: &FindCoordinatorRequest, version: i16) -> &[StrBytes] {
    if version < BATCHED { std::slice::from_ref(&request.key) } else { &request.coordinator_keys }
}

/// Requires Describe on the group or transactional id (T-903). `check_key_type` refuses other key types.
pub(super) fn authorize(rights: Rights<'_>, key_type: i8, key: &str) -> Verdict {
    match key_type {
        GROUP => rights.group(Operation::Describe, key),
        TRANSACTION => rights.transactional_id(Operation::Describe, key),
        _ => Ok(()),
    }
}
