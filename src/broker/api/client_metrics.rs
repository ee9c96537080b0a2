//! GetTelemetrySubscriptions (71) and PushTelemetry (72), with which clients report their own metrics (KIP-714, A-381).
//!
//! Only a push that a subscription asked for leaves state.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kafka_protocol::messages::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse, PushTelemetryRequest, PushTelemetryResponse,
};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use oncelog_engine::Refusal;
use oncelog_engine::batch::{RecordsError, decompress_whole};
use oncelog_engine::client_metrics::{ClientInstance, MetricsReport};
use oncelog_wire::otlp;

use super::ctx::{Call, Codes, Ctx, HandlerResult};

/// Zstd, lz4, gzip and snappy, in the order of preference.
const CODECS: [i8; 4] = [4, 3, 1, 2];
const UNCOMPRESSED: i8 = 0;

/// How much of a client id a report keeps.
const CLIENT_ID_CHARS: usize = 255;

pub(super) fn subscriptions(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: GetTelemetrySubscriptionsRequest = call.decode()?;
    let id = Some(request.client_instance_id).filter(|id| !id.is_nil()).unwrap_or_else(new_instance_id);
    let requested = ctx.broker.access().subscriptions.requested(&instance(call, id));
    let response = GetTelemetrySubscriptionsResponse::default()
        .with_client_instance_id(id)
        .with_subscription_id(requested.subscription_id)
        .with_accepted_compression_types(CODECS.to_vec())
        .with_push_interval_ms(requested.interval_ms)
        .with_telemetry_max_bytes(i32::try_from(ctx.config.net.max_telemetry_bytes).unwrap_or(i32::MAX))
        // Only the last push is kept, so it has to hold totals.
        .with_delta_temporality(false)
        .with_requested_metrics(requested.metrics.into_iter().map(StrBytes::from_string).collect());
    call.encode(&response)
}

/// An id whose text begins with a dash would look like a flag on a command line.
fn new_instance_id() -> Uuid {
    loop {
        let id = Uuid::new_v4();
        if !URL_SAFE_NO_PAD.encode(id).starts_with('-') {
            return id;
        }
    }
}

pub(super) async fn push(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: PushTelemetryRequest = call.decode()?;
    let refusal = accept(ctx, call, request).await.err();
    let code = Codes::new(ctx, call).of(refusal);
    call.encode(&PushTelemetryResponse::default().with_error_code(code))
}

async fn accept(ctx: &Ctx, call: &Call, request: PushTelemetryRequest) -> Result<(), Refusal> {
    if request.client_instance_id.is_nil() {
        return Err(Refusal::InvalidRequest);
    }
    let client = instance(call, request.client_instance_id);
    let principal = call.peer.principal();
    let requested = ctx.broker.access().subscriptions.requested(&client);
    let now = ctx.broker.clock().now();
    ctx.broker.client_reports().admit(&client.id, principal, &requested, request.terminating, now)?;
    if request.subscription_id != requested.subscription_id {
        return Err(Refusal::UnknownSubscriptionId);
    }
    if requested.metrics.is_empty() {
        return Ok(());
    }
    let is_terminating = request.terminating;
    let max_bytes = ctx.config.net.max_telemetry_bytes;
    // A small compressed push can take too long to decode for a network thread.
    let read = move |_| {
        let mut data_points = 0;
        Some(
            payload(&request, max_bytes)
                .and_then(|bytes| otlp::read(&bytes, |_| data_points += 1).map(|()| (bytes, data_points))),
        )
    };
    let (payload, data_points) =
        ctx.broker.reader().codec_pool().work(read).await.unwrap_or(Err(Refusal::InvalidRecord))?;
    ctx.broker.client_reports().insert(MetricsReport {
        client: ClientInstance { client_id: client.client_id.chars().take(CLIENT_ID_CHARS).collect(), ..client },
        principal: principal.clone(),
        subscription_id: requested.subscription_id,
        interval_ms: requested.interval_ms,
        received: now,
        is_terminating,
        payload,
        data_points,
    });
    Ok(())
}

/// Returns a copy of the uncompressed metrics, which does not keep the frame alive.
fn payload(request: &PushTelemetryRequest, max_bytes: usize) -> Result<Box<[u8]>, Refusal> {
    let codec = request.compression_type;
    let bytes = &*request.metrics;
    if codec != UNCOMPRESSED && !CODECS.contains(&codec) {
        return Err(Refusal::UnsupportedCompressionType);
    } else if bytes.len() > max_bytes {
        return Err(Refusal::TelemetryTooLarge);
    } else if codec == UNCOMPRESSED || bytes.is_empty() {
        return Ok(bytes.into());
    }
    decompress_whole(codec.into(), bytes, max_bytes).map(Vec::into_boxed_slice).map_err(|error| match error {
        RecordsError::OverBudget => Refusal::TelemetryTooLarge,
        RecordsError::UnknownCodec | RecordsError::Compression | RecordsError::Record => Refusal::InvalidRecord,
    })
}

fn instance(call: &Call, id: Uuid) -> ClientInstance {
    let (software_name, software_version) = call.peer.state.software.get().cloned().unwrap_or_default();
    ClientInstance {
        id: URL_SAFE_NO_PAD.encode(id),
        client_id: call.client_id.as_deref().unwrap_or_default().to_owned(),
        software_name,
        software_version,
        source_address: call.peer.address.ip().to_canonical().to_string(),
        source_port: call.peer.address.port().to_string(),
    }
}
