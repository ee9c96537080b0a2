//! Exports spans through a bounded queue and a thread that sends batches, and counts the spans that are lost.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use opentelemetry::{Context, Key, KeyValue, Value};
use opentelemetry_otlp::{SpanExporter as Otlp, WithExportConfig, WithHttpConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{
    BatchConfigBuilder, BatchSpanProcessor, Sampler, SdkTracerProvider, Span, SpanData, SpanExporter, SpanProcessor,
};

use oncelog_config::{CollectorEndpoint, Ratio};

use super::collector::Collector;

/// How long shutdown waits for the collector to accept the remaining spans.
pub(super) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);
/// The default queue length in spans, which amounts to a few megabytes.
const QUEUE: usize = 4_096;
const QUEUE_VARIABLE: &str = "OTEL_BSP_MAX_QUEUE_SIZE";

#[derive(Debug, Default)]
pub(super) struct SpanCounts {
    queued: AtomicUsize,
    dropped: AtomicU64,
    /// Whether the last export failed. Only changes of this flag are logged.
    unreachable: AtomicBool,
}

impl SpanCounts {
    pub(super) fn queued(&self) -> usize {
        self.queued.load(Ordering::Relaxed)
    }

    /// Returns the number of spans dropped and transactions left untraced since the last call.
    pub(super) fn take_dropped(&self) -> u64 {
        self.dropped.swap(0, Ordering::Relaxed)
    }

    pub(super) fn add_dropped(&self, count: usize) {
        self.dropped.fetch_add(u64::try_from(count).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    fn enter(&self, capacity: usize) -> bool {
        let entered = self.queued.fetch_add(1, Ordering::Relaxed) < capacity;
        if !entered {
            self.leave(1);
            self.add_dropped(1);
        }
        entered
    }

    fn leave(&self, count: usize) {
        self.queued.fetch_sub(count, Ordering::Relaxed);
    }

    fn sent(&self, count: usize, result: &OTelSdkResult) {
        if let Err(error) = result {
            self.add_dropped(count);
            if !self.unreachable.swap(true, Ordering::Relaxed) {
                tracing::warn!(%error, "the collector of traces cannot be reached; logged once per outage");
            }
        } else if self.unreachable.swap(false, Ordering::Relaxed) {
            tracing::info!("the collector of traces can be reached again");
        }
    }
}

/// Builds the pipeline that sends spans to `endpoint`. It honors the applicable `OTEL_…` variables.
pub(super) fn provider(
    endpoint: &CollectorEndpoint,
    ratio: Option<Ratio>,
    counts: &Arc<SpanCounts>,
) -> Result<SdkTracerProvider, String> {
    let cannot = |error: String| format!("traces cannot be sent to {endpoint}: {error}");
    let client = Collector::new(endpoint.as_str()).map_err(cannot)?;
    let exporter = Otlp::builder()
        .with_http()
        .with_http_client(client)
        .with_endpoint(endpoint.as_str())
        .build()
        .map_err(|error| cannot(error.to_string()))?;
    let capacity = std::env::var(QUEUE_VARIABLE).ok().and_then(|set| set.trim().parse().ok()).unwrap_or(QUEUE);
    let counting = CountingExporter { exporter, counts: Arc::clone(counts) };
    let config = BatchConfigBuilder::default().with_max_queue_size(capacity).build();
    let batches = BatchSpanProcessor::builder(counting).with_batch_config(config).build();
    let queue = Queue { batches, capacity, counts: Arc::clone(counts) };
    let mut provider = SdkTracerProvider::builder().with_resource(resource()).with_span_processor(queue);
    if let Some(ratio) = ratio {
        let sampler = Sampler::ParentBased(Box::new(Sampler::TraceIdRatioBased(ratio.share())));
        provider = provider.with_sampler(sampler);
    }
    Ok(provider.build())
}

/// Describes this service. `OTEL_SERVICE_NAME` and `OTEL_RESOURCE_ATTRIBUTES` take precedence.
fn resource() -> Resource {
    let configured = Resource::builder().build();
    let defaults = [
        ("service.name", "oncelog".to_owned()),
        ("service.version", env!("CARGO_PKG_VERSION").to_owned()),
        ("service.instance.id", uuid::Uuid::new_v4().to_string()),
    ];
    let is_unset = |value: Option<Value>| value.is_none_or(|value| value.as_str().starts_with("unknown_service"));
    let missing = defaults.into_iter().filter(|(key, _)| is_unset(configured.get(&Key::from_static_str(key))));
    let missing = missing.map(|(key, value)| KeyValue::new(key, value));
    Resource::builder().with_attributes(missing.collect::<Vec<_>>()).build()
}

/// Accepts finished spans without blocking, and counts those that do not fit.
#[derive(Debug)]
struct Queue {
    batches: BatchSpanProcessor,
    capacity: usize,
    counts: Arc<SpanCounts>,
}

impl SpanProcessor for Queue {
    fn on_start(&self, span: &mut Span, context: &Context) {
        self.batches.on_start(span, context);
    }

    fn on_end(&self, span: SpanData) {
        if self.counts.enter(self.capacity) {
            self.batches.on_end(span);
        }
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.batches.force_flush()
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.batches.shutdown_with_timeout(timeout)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.batches.set_resource(resource);
    }
}

/// Sends batches and records each result in [`SpanCounts`].
#[derive(Debug)]
struct CountingExporter {
    exporter: Otlp,
    counts: Arc<SpanCounts>,
}

impl SpanExporter for CountingExporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let count = batch.len();
        let result = self.exporter.export(batch).await;
        self.counts.leave(count);
        self.counts.sent(count, &result);
        result
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.exporter.shutdown_with_timeout(timeout)
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.exporter.force_flush()
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.exporter.set_resource(resource);
    }
}

#[cfg(test)]
mod tests;
