//! Every metric, in one place: name, kind, help, labels. Call sites say what happened and never name a label.
//!
//! No transactional id, producer id, client id, principal or host is ever a label: those are in the log and at
//! `/v1/transactions`. Topics and groups are, by name, so many and no more; the others share one series.

mod groups;
mod labels;
mod requests;
mod security;
mod series;
mod storage;
mod topics;
mod traffic;
mod transactions;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use prometheus::proto::MetricType;
use prometheus::{Encoder, Error, Gauge, IntCounter, IntGauge, Registry, TextEncoder};

pub use groups::{GroupGauges, GroupLag};
pub use labels::{
    AuthenticationResult, ConnectionRefusal, Credential, DeniedResource, EndReason, FaultKind, FencingReason,
    GroupState, Invariant, LagTo, MarkerError, MarkerResult, OperatorAction, Phase, PreviousClient, SequenceError,
    SyncedFile, TransactionState, Verified,
};
pub use security::CertificateExpiry;
pub use storage::{DiskGauges, LogSizes};
pub use topics::StableLag;
pub use traffic::TopicTraffic;
pub use transactions::{HeldBack, OpenTransactions};

use crate::config::{Config, Durability, ListenerName, MarkerSync};
use crate::engine::{GroupId, Refusal, TopicName};
use groups::Groups;
use requests::Requests;
use security::Security;
use series::{Counters, Gauges, Registrar};
use storage::Storage;
use topics::ByTopic;
use traffic::Traffic;
use transactions::{Producers, Transactions};

/// The content type of [`Metrics::render`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Seconds, for what a disk or a request takes.
const BUCKETS: &[f64] =
    &[0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// Seconds, for what a transaction takes.
const LONG_BUCKETS: &[f64] = &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0, 900.0];

/// The process goes on when the broker starts itself over, so its own start time does not tell.
const STARTED: &str = "When the broker last started, as a Unix timestamp";

const WRONG_LISTENERS: &str =
    "Connections from other machines to a listener that advertises an address of this machine only";

/// The broker's metrics. One for the process, shared by reference.
#[derive(Debug)]
pub struct Metrics {
    registry: Registry,
    /// Whether gauges of the broker's state are left out: a 0 that nobody has looked for would say that all is well.
    hides_state: AtomicBool,
    ready: IntGauge,
    started: Gauge,
    start: Gauge,
    lag: ByTopic,
    traffic: Traffic,
    transactions: Transactions,
    producers: Producers,
    requests: Requests,
    security: Security,
    connections: Gauges<ListenerName>,
    wrong_listeners: Counters<ListenerName>,
    topics: IntGauge,
    partitions: IntGauge,
    groups: Groups,
    fetches: Fetches,
    storage: Storage,
    trace_spans_dropped: IntCounter,
}

/// What consumers are given.
#[derive(Debug)]
struct Fetches {
    sessions: IntGauge,
    evicted: IntCounter,
    told_evicted: Mutex<u64>,
    held: IntCounter,
    aborted_ranges: IntCounter,
}

impl Metrics {
    /// Registers everything. `apis` holds the key and Kafka's name of every API that is served.
    ///
    /// # Errors
    /// A name that is malformed or given twice: a mistake in this file.
    pub fn new(config: &Config, apis: &[(i16, &'static str)]) -> Result<Self, Error> {
        let table = Registrar(Registry::new());
        register_info(&table, config)?;
        #[cfg(target_os = "linux")]
        table.0.register(Box::new(prometheus::process_collector::ProcessCollector::for_self()))?;
        let folded = "Times a topic or group was counted as (other) because 200 others have series of their own";
        let listeners = listeners(config);
        let dropped = table.counter("metrics_series_dropped_total", folded)?;
        Ok(Self {
            ready: table.int_gauge("ready", "1 while the broker can serve all clients")?,
            started: table.gauge("start_time_seconds", STARTED)?,
            start: table.gauge("start_duration_seconds", "Duration of the last start, including recovery")?,
            lag: ByTopic::new(&table, dropped.clone())?,
            traffic: Traffic::new(&table, dropped.clone())?,
            transactions: Transactions::new(&table, config.transactions.max_timeout_ms)?,
            producers: Producers::new(&table)?,
            requests: Requests::new(&table, apis)?,
            security: Security::new(&table)?,
            connections: table.gauges_named("connections", "Open client connections", "listener", &listeners)?,
            wrong_listeners: table.counters_named(
                "wrong_door_connections_total",
                WRONG_LISTENERS,
                "listener",
                &listeners,
            )?,
            topics: table.int_gauge("topics", "Number of topics")?,
            partitions: table.int_gauge("partitions", "Number of partitions of all topics")?,
            groups: Groups::new(&table, dropped)?,
            fetches: Fetches::new(&table)?,
            storage: Storage::new(&table)?,
            trace_spans_dropped: table
                .counter("trace_spans_dropped_total", "Trace spans that did not reach the collector")?,
            hides_state: AtomicBool::new(false),
            registry: table.0,
        })
    }

    /// Leaves gauges of the broker's state out until there is something to show.
    pub fn hide_state(&self) {
        self.hides_state.store(true, Ordering::Release);
    }

    /// All gauges have been set.
    pub fn show_state(&self) {
        self.hides_state.store(false, Ordering::Release);
    }

    /// Spans were lost: no room in the queue, or no collector.
    pub fn trace_spans_dropped(&self, count: u64) {
        self.trace_spans_dropped.inc_by(count);
    }

    /// Sets whether clients can be served.
    pub fn set_ready(&self, is_ready: bool) {
        self.ready.set(i64::from(is_ready));
    }

    /// The start is over: it took so long, and this is the wall time.
    pub fn started(&self, took: Duration, wall_ms: i64) {
        self.start.set(took.as_secs_f64());
        self.started.set(seconds(wall_ms));
    }

    /// Sets how many topics and partitions there are.
    pub fn set_catalog(&self, topics: u64, partitions: u64) {
        self.topics.set(count(topics));
        self.partitions.set(count(partitions));
    }

    /// The counters of a topic, to be kept by whoever counts.
    #[must_use]
    pub fn topic(&self, name: &TopicName) -> Arc<TopicTraffic> {
        self.traffic.topic(name)
    }

    /// Another number says that the counters of a topic may be others than before.
    #[must_use]
    pub fn topic_generation(&self) -> u64 {
        self.traffic.generation()
    }

    /// Forgets the counters of topics that are gone.
    pub fn keep_topics(&self, exists: impl Fn(&TopicName) -> bool) {
        self.traffic.keep(exists);
    }

    /// Sets how many groups are in each state, and how many members they have.
    pub fn set_groups(&self, states: &[(GroupState, u64)], members: u64) {
        self.groups.set(states, members);
    }

    /// Replaces the lag of all groups. Groups beyond the cap share one series.
    ///
    /// # Errors
    /// Never for what is registered here; the library's own check of label counts.
    pub fn set_group_lag(&self, lags: Vec<(GroupId, GroupGauges)>) -> Result<(), Error> {
        self.groups.fill(lags)
    }

    /// Sets how many fetch sessions there are, and how many gave way to others since the start.
    pub fn set_fetch_sessions(&self, sessions: u64, evicted: u64) {
        self.fetches.sessions.set(count(sessions));
        let mut told = self.fetches.told_evicted.lock();
        self.fetches.evicted.inc_by(evicted.saturating_sub(*told));
        *told = evicted.max(*told);
    }

    /// A read_committed reader was given nothing though there are records above the last stable offset.
    pub fn fetch_held(&self) {
        self.fetches.held.inc();
    }

    /// So many aborted transactions were named to a read_committed reader.
    pub fn aborted_ranges(&self, ranges: u64) {
        self.fetches.aborted_ranges.inc_by(ranges);
    }

    /// Replaces the last-stable-offset lag of all topics. Topics beyond the cap share one series.
    ///
    /// # Errors
    /// Never for what is registered here; the library's own check of label counts.
    pub fn set_stable_lag(&self, lags: Vec<(TopicName, StableLag)>) -> Result<(), Error> {
        self.lag.fill(lags)
    }

    /// A request of that API key was answered, `took` after it was read.
    pub fn request_answered(&self, api_key: i16, took: Duration) {
        self.requests.answered(api_key, took);
    }

    /// A request was denied, as a whole or in part.
    pub fn request_denied(&self, resource: DeniedResource) {
        self.requests.denials.inc(resource);
    }

    /// An answer of that API key carried an error.
    pub fn request_refused(&self, api_key: i16, refusal: Refusal) {
        self.requests.refused(api_key, refusal);
    }

    /// A connection was opened.
    pub fn connection_opened(&self, listener: &ListenerName) {
        self.connections.add(listener, 1);
    }

    /// A connection was closed.
    pub fn connection_closed(&self, listener: &ListenerName) {
        self.connections.add(listener, -1);
    }

    /// A frame waited for so long until there was room for it in memory.
    pub fn request_queued(&self, waited: Duration) {
        self.requests.queued(waited);
    }

    /// A connection came from another machine through a listener whose clients are told to connect to their own.
    pub fn wrong_listener(&self, listener: &ListenerName) {
        self.wrong_listeners.inc(listener);
    }

    /// How long the start took, recovery included.
    #[must_use]
    pub fn start_seconds(&self) -> f64 {
        self.start.get()
    }

    /// A listener's open connections, and how many since the start were given an address that they cannot reach.
    #[must_use]
    pub fn connections_of(&self, listener: &ListenerName) -> (i64, u64) {
        (self.connections.get(listener), self.wrong_listeners.get(listener))
    }

    /// Everything as Prometheus reads it; its type is [`CONTENT_TYPE`].
    ///
    /// # Errors
    /// A family without series, which the library will not write.
    pub fn render(&self) -> Result<Vec<u8>, Error> {
        let mut families = self.lag.with_lock(|| self.groups.with_lock(|| self.registry.gather()));
        if self.hides_state.load(Ordering::Acquire) {
            families.retain(|family| family.get_field_type() != MetricType::GAUGE || is_always_valid(family.name()));
        }
        let mut text = Vec::new();
        TextEncoder::new().encode(&families, &mut text)?;
        Ok(text)
    }
}

impl Fetches {
    fn new(table: &Registrar) -> Result<Self, Error> {
        let held = "Partitions for which a read_committed fetch returned nothing because of an open transaction";
        Ok(Self {
            sessions: table.int_gauge("fetch_sessions", "Open fetch sessions")?,
            evicted: table.counter("fetch_sessions_evicted_total", "Fetch sessions closed to make room for others")?,
            told_evicted: Mutex::new(0),
            held: table.counter("read_committed_fetches_held_total", held)?,
            aborted_ranges: table.counter(
                "aborted_ranges_sent_total",
                "Aborted transactions that read_committed consumers were told to skip",
            )?,
        })
    }
}

/// The values of the label `listener`: those that are open, and the two whose series exist everywhere, so that a dashboard
/// finds them.
fn listeners(config: &Config) -> BTreeSet<ListenerName> {
    let always = [ListenerName::External, ListenerName::Internal];
    always.into_iter().chain(config.listeners.iter().map(|(name, _)| name.clone())).collect()
}

/// What stays as it is for the life of the process.
fn register_info(table: &Registrar, config: &Config) -> Result<(), Error> {
    let version = env!("CARGO_PKG_VERSION");
    let revision = option_env!("ONCELOG_REVISION").unwrap_or("unknown");
    let rustc = env!("ONCELOG_RUSTC");
    let labels = [("version", version), ("revision", revision), ("rustc", rustc)];
    table.info("build_info", "Version, revision and compiler of the broker", &labels)?;
    let durability = match config.durability {
        Durability::Strict => "strict",
        Durability::Relaxed => "relaxed",
    };
    let marker_sync = match config.marker_sync {
        MarkerSync::Answer => "answer",
        MarkerSync::Redo => "redo",
    };
    let labels = [("durability", durability), ("marker_sync", marker_sync)];
    table.info("durability_info", "Settings that decide what is on disk when a request is acknowledged", &labels)
}

/// Gauges that are right though nobody has looked: settings, and what is counted where it happens.
fn is_always_valid(name: &str) -> bool {
    const ALWAYS: [&str; 3] = ["oncelog_ready", "oncelog_connections", "oncelog_transaction_max_timeout_seconds"];
    name.starts_with("process_") || name.ends_with("_info") || ALWAYS.contains(&name)
}

/// Milliseconds in seconds.
#[expect(clippy::cast_precision_loss, reason = "a gauge is a float; exact for any date")]
fn seconds(ms: i64) -> f64 {
    ms as f64 / 1000.0
}

fn count(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests;
