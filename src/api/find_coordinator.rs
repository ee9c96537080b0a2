//! FindCoordinator (T-201 to T-209): this broker coordinates everything.

use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use kafka_protocol::protocol::StrBytes;

use super::codes::Codes;
use super::ctx::{Call, Ctx};
use super::rights::{Rights, Verdict};
use super::service::Reply;
use super::words;
use crate::engine::Refusal;
use crate::engine::access::Operation;
use crate::engine::catalog::{CreateTopic, OFFSETS};

/// The kind of key that names a group.
const GROUP: i8 = 0;
/// The kind of key that names a transactional id.
const TRANSACTION: i8 = 1;

/// First version that asks for many keys at once (T-208).
pub(super) const BATCHED: i16 = 4;

/// Where a client is to turn, or nowhere.
#[derive(Clone)]
struct CoordinatorAddress {
    code: i16,
    message: Option<StrBytes>,
    node_id: i32,
    host: StrBytes,
    port: i32,
}

pub(super) async fn answer(ctx: &Ctx, call: &Call) -> Reply {
    let request: FindCoordinatorRequest = match call.decode() {
        Ok(request) => request,
        Err(reply) => return reply,
    };
    let rights = call.rights(ctx);
    let is_allowed = |key: &StrBytes| authorize(rights, request.key_type, key).is_ok();
    let is_any_allowed = rights.are_unrestricted() || keys(&request, call.version).iter().any(is_allowed);
    if is_any_allowed && request.key_type == GROUP && ctx.broker.catalog().topic(OFFSETS).is_none() {
        make_offsets_topic(ctx).await;
    }
    let (found, mut codes) = (place(ctx, call, request.key_type), Codes::new(ctx, call));
    let mut place_of = |key: &str| match authorize(rights, request.key_type, key) {
        Ok(()) => found.clone(),
        Err(refusal) => nowhere(codes.of(Some(refusal)), None),
    };
    if call.version < BATCHED {
        let place = place_of(&request.key);
        let response = FindCoordinatorResponse::default()
            .with_error_code(place.code)
            .with_error_message(place.message)
            .with_node_id(place.node_id.into())
            .with_host(place.host)
            .with_port(place.port);
        return call.encode(&response);
    }
    let coordinators = request.coordinator_keys.into_iter().map(|key| {
        let place = place_of(&key);
        Coordinator::default()
            .with_key(key)
            .with_error_code(place.code)
            .with_error_message(place.message)
            .with_node_id(place.node_id.into())
            .with_host(place.host)
            .with_port(place.port)
    });
    call.encode(&FindCoordinatorResponse::default().with_coordinators(coordinators.collect()))
}

/// As in Kafka, the topic is there when the first group is (M-211). Nothing depends on it, so the client is answered anyway,
/// and the next one asks again.
async fn make_offsets_topic(ctx: &Ctx) {
    let made = ctx.broker.create_topics(vec![CreateTopic::offsets()]).await;
    let refused = made.map(|made| made.into_iter().find_map(|(_, result)| result.err()));
    match refused {
        Ok(None | Some((Refusal::TopicAlreadyExists, _))) => {}
        Ok(Some((refusal, why))) => tracing::debug!(?refusal, why, "there is no {OFFSETS} yet"),
        Err(refusal) => tracing::debug!(?refusal, "there is no {OFFSETS} yet"),
    }
}

/// The same for every key, even an empty one: InitProducerId is who refuses that (T-209).
fn place(ctx: &Ctx, call: &Call, key_type: i8) -> CoordinatorAddress {
    match check_key_type(key_type) {
        Ok(()) => {
            let (host, port) = ctx.address_for(&call.peer.listener);
            CoordinatorAddress {
                code: 0,
                message: None,
                node_id: ctx.broker.identity().node_id,
                host: words::text(host),
                port: i32::from(port),
            }
        }
        Err(refusal) => nowhere(
            Codes::new(ctx, call).of(Some(refusal)),
            Some("Only groups and transactional ids have a coordinator."),
        ),
    }
}

/// Groups and transactional ids have a coordinator; share groups do not exist here (T-202, T-203, G-590).
fn check_key_type(key_type: i8) -> Result<(), Refusal> {
    match key_type {
        GROUP | TRANSACTION => Ok(()),
        _ => Err(Refusal::InvalidRequest),
    }
}

fn nowhere(code: i16, message: Option<&'static str>) -> CoordinatorAddress {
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

/// T-903. Any other kind of key is refused as invalid.
pub(super) fn authorize(rights: Rights<'_>, key_type: i8, key: &str) -> Verdict {
    match key_type {
        GROUP => rights.group(Operation::Describe, key),
        TRANSACTION => rights.transactional_id(Operation::Describe, key),
        _ => Ok(()),
    }
}
