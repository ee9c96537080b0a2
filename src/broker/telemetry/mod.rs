//! Sets up logging to standard error, and tracing if a collector is configured.

mod collector;
mod escaping;
mod export;
mod level;
mod request;
mod throttle;
mod traceparent;
mod transactions;

use std::io::{self, IsTerminal};
use std::sync::Arc;

use opentelemetry::trace::TracerProvider;
use opentelemetry_sdk::trace::{SdkTracer, SdkTracerProvider};
use tracing::{Metadata, Subscriber};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt;
use tracing_subscriber::fmt::writer::MakeWriterExt;
use tracing_subscriber::layer::{Layer, SubscriberExt};
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt;

use escaping::EscapedJson;
use export::SpanCounts;
pub use level::{LevelError, LogLevel, TemporaryLevel};
use oncelog_config::{Config, Log, LogFormat};
pub use request::{BrokerTracer, stage};
use throttle::Throttle;

/// The target of spans that are sent to the collector. Log lines do not show these spans.
const SENT: &str = "oncelog::sent";
/// The OpenTelemetry instrumentation scope.
const SCOPE: &str = "oncelog";

/// The running exporter, if any. Call [`finish`](Self::finish) after everything else has stopped.
pub struct TraceExporter {
    tracing: Option<(SdkTracerProvider, Arc<BrokerTracer>)>,
    counts: Arc<SpanCounts>,
}

/// Starts logging and tracing for the whole process. Call it once, before anything logs.
///
/// # Errors
/// Fails if `log.level` is invalid, the exporter cannot be created, or logging was already started.
pub fn init(config: &Config) -> Result<TraceExporter, String> {
    let log = &config.log;
    let filter = LogLevel::install(&log.level).map_err(|error| format!("log.level {:?}: {error}", log.level))?;
    let counts = Arc::new(SpanCounts::default());
    let cannot = |error| format!("logging cannot start: {error}");
    let throttle =
        Throttle::start(log.max_lines_per_second).map_err(|error| format!("logging cannot start: {error}"))?;
    let Some(endpoint) = &config.tracing.endpoint else {
        let lines = lines(log, throttle, false).with_filter(filter);
        tracing_subscriber::registry().with(lines).try_init().map_err(cannot)?;
        return Ok(TraceExporter { tracing: None, counts });
    };
    let provider = export::provider(endpoint, config.tracing.sample_ratio, &counts)?;
    let tracer = provider.tracer(SCOPE);
    let lines =
        lines(log, throttle, true).with_filter(filter).with_filter(filter_fn(|metadata| metadata.target() != SENT));
    tracing_subscriber::registry().with(lines).with(spans(tracer.clone())).try_init().map_err(cannot)?;
    tracing::info!(%endpoint, "traces are sent");
    let traces = Arc::new(BrokerTracer::new(tracer, Arc::clone(&counts)));
    Ok(TraceExporter { tracing: Some((provider, traces)), counts })
}

/// Builds the layer that writes log lines as text or JSON. With `in_spans`, a JSON line names its current span.
fn lines<S>(log: &Log, throttle: Arc<Throttle>, in_spans: bool) -> Box<dyn Layer<S> + Send + Sync>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
{
    let admits = move |line: &Metadata<'_>| throttle.admits(line);
    // A line that cannot be written is dropped. Reporting it would write to the same closed pipe, and that panics.
    let lines = fmt::layer().log_internal_errors(false);
    match log.format {
        LogFormat::Text => {
            let has_colors = io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|it| it.is_empty());
            Box::new(lines.with_writer(MakeWriterExt::with_filter(io::stderr, admits)).with_ansi(has_colors))
        }
        LogFormat::Json => {
            let lines = lines.with_writer(MakeWriterExt::with_filter(|| EscapedJson(io::stderr()), admits));
            Box::new(lines.json().flatten_event(true).with_current_span(in_spans).with_span_list(!in_spans))
        }
    }
}

/// Builds the layer that passes our spans, and the lines logged inside them, to OpenTelemetry.
fn spans<S>(tracer: SdkTracer) -> impl Layer<S>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
{
    tracing_opentelemetry::layer()
        .with_tracer(tracer)
        .with_location(false)
        .with_threads(false)
        .with_tracked_inactivity(false)
        .with_context_activation(false)
        .with_filter(filter_fn(|metadata| {
            if metadata.is_span() { metadata.target() == SENT } else { *metadata.level() <= tracing::Level::INFO }
        }))
}

impl TraceExporter {
    /// Returns `None` if tracing is off.
    pub fn traces(&self) -> Option<Arc<BrokerTracer>> {
        self.tracing.as_ref().map(|(_, traces)| Arc::clone(traces))
    }

    /// Sends the remaining spans, with a timeout. This blocks, so it must not run on an async worker thread.
    pub fn finish(self) {
        let Some((provider, traces)) = self.tracing else { return };
        traces.stop();
        if let Err(error) = provider.shutdown_with_timeout(export::SHUTDOWN_TIMEOUT) {
            let lost = self.counts.queued();
            tracing::warn!(%error, lost, "traces not delivered before the end");
        }
    }
}
