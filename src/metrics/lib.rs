//! The Prometheus metrics. All names, HELP lines and labels are defined in this module, and other code only calls
//! methods of [`Metrics`].
//!
//! This crate must not know who reports to it.
//!
//! # Adding a metric
//!
//! `journal_stalls` in `storage.rs` is a short example to copy.
//!
//! 1. Pick the file for the subject from the list at [`Metrics`], and add a field to its struct:
//!    `journal_stalls: IntCounter`.
//! 2. Register it in that struct's `new`: `registrar.counter("journal_stalls_total", "HELP text")`. `series.rs` has the
//!    other types and adds the prefix `oncelog_`. A counter's name must end in `_total`. For a label, add an enum to
//!    `labels.rs`, re-export it below, and use `counters`, `gauges` or `histograms`.
//! 3. Add a method to `impl Metrics` in the same file: `journal_stalled` for an event, or `set_…` for a gauge.
//! 4. Call it. Count an event where it happens, but not in `engine`, which has no side effects. Set a gauge of the
//!    broker's state in `src/monitoring/gauges.rs`, which runs for each sample. Gauges are hidden during startup unless
//!    `is_always_valid` lists them.
//! 5. Add a row to `each_event_updates_its_series` in `tests.rs`, and run `cargo test -p oncelog-metrics`.
//! 6. Add a panel in `dashboards/source/` and run `dashboards/generate`.
//! 7. Run `conformance/run observe check --write`. It updates `conformance/observe/metrics.md`, and fails for a metric
//!    that is on no dashboard.
//!
//! # Label cardinality
//!
//! Producer ids, principals and hosts are never labels. They appear in the log and at `/v1/transactions`. Up to 200 topics
//! and 200 groups get their own series, and the rest share `(other)`. Transactional ids and client ids are labels only in
//! `ids.rs`, and for the consumers that read aborted records, whose number their caller bounds. `software.rs` bounds the
//! names of client libraries.

mod audits;
mod by_group;
mod cluster;
mod compaction;
mod damage;
mod groups;
mod ids;
mod labels;
mod pairs;
mod requests;
mod rounds;
mod security;
mod series;
mod services;
mod software;
mod storage;
mod streams;
mod topics;
mod traffic;
mod transactions;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use prometheus::proto::MetricType;
use prometheus::{Encoder, Error, Gauge, IntCounter, IntGauge, Registry, TextEncoder};

pub use cluster::ClusterGauges;
pub use groups::{GroupGauges, GroupLag};
pub use ids::{MAX_NAMED_IDS, OldTransaction};
pub use labels::{
    AuthenticationResult, BucketBytes, BucketOperation, CallResult, CommitPhase, ConnectionRefusal, CredentialKind,
    DeliveryResult, DeniedResource, EndReason, FaultKind, FencingReason, FollowerResult, GivenUpFate, GroupKind,
    GroupState, InvariantLabel, KeptState, LagTo, MarkerError, MarkerResult, OperatorAction, PreviousClient,
    QuotaLabel, SampledPart, SequenceError, ServiceProblem, SyncedFile, TransactionState, VerifyResult,
};
pub use security::CertificateExpiry;
pub use services::ServiceGauges;
pub use storage::{DiskGauges, LogSizes};
pub use topics::StableLag;
pub use traffic::TopicTraffic;
pub use transactions::{HeldBackGauges, LostCommitGauges, OpenTxnGauges};

use audits::Audits;
use by_group::ByGroup;
use cluster::Cluster;
use compaction::Compaction;
use damage::Damage;
use groups::Groups;
use ids::Ids;
use oncelog_config::{BuildFacts, Config, ListenerName};
use requests::Requests;
use rounds::Rounds;
use security::Security;
use series::{Counters, Gauges, Registrar};
use services::Services;
use software::Software;
use storage::Storage;
use streams::Streams;
use topics::{ByTopic, OTHER};
use traffic::Traffic;
use transactions::{Producers, Transactions};

use oncelog_engine::{SortedSet, TopicName};

/// The content type of [`Metrics::render`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The bucket bounds for disk and request latency, in seconds.
const BUCKETS: &[f64] =
    &[0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// The bucket bounds for transaction duration, in seconds.
const LONG_BUCKETS: &[f64] = &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0, 900.0];

/// `process_start_time_seconds` does not change when the broker restarts itself, so this is a separate metric.
const STARTED: &str = "When the broker last started, as a Unix timestamp";

const WRONG_LISTENERS: &str = "Connections from other machines to a listener that advertises a loopback address";

/// The broker's metrics, shared by the whole process. Each file has the metrics of one subject and their methods:
///
/// - `transactions.rs`: transactions, markers, producers and fencing
/// - `ids.rs`: the series that name a transactional id
/// - `requests.rs`: request counts, latency, errors and throttling
/// - `rounds.rs`: how often the owners run
/// - `storage.rs`: logs, the journal, fsync and disk space
/// - `compaction.rs`: log compaction
/// - `cluster.rs`: the database, the bucket and the cache in cluster mode
/// - `damage.rs`: the scrub and damaged partitions
/// - `groups.rs`: consumer groups and their lag
/// - `services.rs`: the age of each group's lag, and its diagnosis
/// - `audits.rs`: the findings of stored audit rules
/// - `by_group.rs`: transactions by group
/// - `topics.rs`: last stable offset lag by topic
/// - `traffic.rs`: records and bytes by topic
/// - `security.rs`: authentication and certificates
/// - `software.rs`: connections by the software of their clients
/// - this file: startup, topic counts, connections, fetches, and [`Metrics::render`]
#[derive(Debug)]
pub struct Metrics {
    registry: Registry,
    /// Whether state gauges are omitted. Before they are first set, their 0 would falsely look healthy.
    hides_state: AtomicBool,
    ready: IntGauge,
    sample_ages: series::Gauges<SampledPart>,
    started: Gauge,
    start: Gauge,
    lag: ByTopic,
    traffic: Traffic,
    transactions: Transactions,
    producers: Producers,
    ids: Ids,
    requests: Requests,
    security: Security,
    software: Software,
    connections: Gauges<ListenerName>,
    wrong_listeners: Counters<ListenerName>,
    topics: IntGauge,
    partitions: IntGauge,
    groups: Groups,
    services: Services,
    audits: Audits,
    by_group: ByGroup,
    streams: Streams,
    fetches: Fetches,
    rounds: Rounds,
    storage: Storage,
    compaction: Compaction,
    damage: Damage,
    cluster: Option<Cluster>,
    trace_spans_dropped: IntCounter,
}

#[derive(Debug)]
struct Fetches {
    sessions: IntGauge,
    evicted: IntCounter,
    counted_evictions: Mutex<u64>,
    held: IntCounter,
    aborted_ranges: IntCounter,
    aborted_records: pairs::PairFamily<IntCounter>,
}

impl Metrics {
    /// Registers all metrics. `apis` has the key and name of every supported API. Fails only if a metric name is
    /// malformed or duplicated.
    pub fn new(config: &Config, apis: &[(i16, &'static str)]) -> Result<Self, Error> {
        let registrar = Registrar(Registry::new());
        register_info(&registrar, config)?;
        #[cfg(target_os = "linux")]
        registrar.0.register(Box::new(prometheus::process_collector::ProcessCollector::for_self()))?;
        let folded = "Times a topic or group was counted as (other) because 200 others have series of their own";
        let listeners = listeners(config);
        let dropped = registrar.counter("metrics_series_dropped_total", folded)?;
        Ok(Self {
            ready: registrar.int_gauge("ready", "1 while the broker can serve all clients")?,
            sample_ages: registrar.gauges(
                "sample_age_seconds",
                "Age of the sample from which a part of the gauges is taken",
                "part",
            )?,
            started: registrar.gauge("start_time_seconds", STARTED)?,
            start: registrar.gauge("start_duration_seconds", "Duration of the last startup, including recovery")?,
            lag: ByTopic::new(&registrar, dropped.clone())?,
            traffic: Traffic::new(&registrar, dropped.clone())?,
            transactions: Transactions::new(&registrar, config.transactions.max_timeout_ms)?,
            producers: Producers::new(&registrar)?,
            ids: Ids::new(&registrar)?,
            requests: Requests::new(&registrar, apis)?,
            security: Security::new(&registrar)?,
            software: Software::new(&registrar)?,
            connections: registrar.gauges_named("connections", "Open client connections", "listener", &listeners)?,
            wrong_listeners: registrar.counters_named(
                "wrong_door_connections_total",
                WRONG_LISTENERS,
                "listener",
                &listeners,
            )?,
            topics: registrar.int_gauge("topics", "Number of topics")?,
            partitions: registrar.int_gauge("partitions", "Number of partitions of all topics")?,
            groups: Groups::new(&registrar, dropped)?,
            services: Services::new(&registrar)?,
            audits: Audits::new(&registrar)?,
            by_group: ByGroup::new(&registrar)?,
            streams: Streams::new(&registrar)?,
            fetches: Fetches::new(&registrar)?,
            rounds: Rounds::new(&registrar)?,
            storage: Storage::new(&registrar)?,
            compaction: Compaction::new(&registrar)?,
            damage: Damage::new(&registrar)?,
            cluster: config.cluster.is_enabled.then(|| Cluster::new(&registrar, &config.cluster)).transpose()?,
            trace_spans_dropped: registrar
                .counter("trace_spans_dropped_total", "Trace spans that did not reach the collector")?,
            hides_state: AtomicBool::new(false),
            registry: registrar.0,
        })
    }

    /// Omits the state gauges until [`Self::show_state`] is called.
    pub fn hide_state(&self) {
        self.hides_state.store(true, Ordering::Release);
    }

    /// Exports the state gauges. Call it after they have all been set.
    pub fn show_state(&self) {
        self.hides_state.store(false, Ordering::Release);
    }

    /// Counts spans that were lost to a full queue or an unreachable collector.
    pub fn trace_spans_dropped(&self, count: u64) {
        self.trace_spans_dropped.inc_by(count);
    }

    pub fn set_ready(&self, is_ready: bool) {
        self.ready.set(i64::from(is_ready));
    }

    pub fn set_sample_age(&self, part: SampledPart, age: Duration) {
        self.sample_ages.set(part, count(age.as_secs()));
    }

    /// Records the duration of startup and the time at which it finished.
    pub fn started(&self, took: Duration, wall_ms: i64) {
        self.start.set(took.as_secs_f64());
        self.started.set(seconds(wall_ms));
    }

    pub fn set_catalog(&self, topics: u64, partitions: u64) {
        self.topics.set(count(topics));
        self.partitions.set(count(partitions));
    }

    /// Sets the number of fetch sessions. `evicted` is the total since startup.
    pub fn set_fetch_sessions(&self, sessions: u64, evicted: u64) {
        self.fetches.sessions.set(count(sessions));
        let mut counted = self.fetches.counted_evictions.lock();
        self.fetches.evicted.inc_by(evicted.saturating_sub(*counted));
        *counted = evicted.max(*counted);
    }

    /// Counts a read_committed fetch that got nothing although records exist above the last stable offset.
    pub fn fetch_held(&self) {
        self.fetches.held.inc();
    }

    /// Counts the aborted transactions listed in a Fetch response.
    pub fn aborted_ranges(&self, ranges: u64) {
        self.fetches.aborted_ranges.inc_by(ranges);
    }

    /// Counts aborted records that a consumer was sent, by its topic and client id, or among the others.
    pub fn aborted_records_read(&self, reader: Option<(&TopicName, &str)>, records: u64) {
        let labels = reader.map_or([OTHER; 2], |(topic, client_id)| [topic.as_str(), client_id]);
        if let Ok(series) = self.fetches.aborted_records.get(labels) {
            series.inc_by(records);
        }
    }

    pub fn forget_aborted_reader(&self, topic: &TopicName, client_id: &str) {
        self.fetches.aborted_records.retain(|labels| *labels != [topic.as_str(), client_id]);
    }

    pub fn connection_opened(&self, listener: &ListenerName) {
        self.connections.add(listener, 1);
    }

    pub fn connection_closed(&self, listener: &ListenerName) {
        self.connections.add(listener, -1);
    }

    /// Counts a connection from another machine to a listener that advertises a loopback address.
    pub fn wrong_listener(&self, listener: &ListenerName) {
        self.wrong_listeners.inc(listener);
    }

    /// Returns the duration of startup, including recovery.
    pub fn start_seconds(&self) -> f64 {
        self.start.get()
    }

    /// Returns a listener's open connections, and the total of those that were advertised an unreachable address.
    pub fn connections_of(&self, listener: &ListenerName) -> (i64, u64) {
        (self.connections.get(listener), self.wrong_listeners.get(listener))
    }

    /// Encodes all metrics in the Prometheus text format ([`CONTENT_TYPE`]).
    pub fn render(&self) -> Result<Vec<u8>, Error> {
        let _services = self.services.filling.lock();
        let _audits = self.audits.filling.lock();
        let _software = self.software.filling.lock();
        let gather = || self.streams.with_lock(|| self.ids.with_lock(|| self.registry.gather()));
        let mut families = self.lag.with_lock(|| self.groups.with_lock(gather));
        if self.hides_state.load(Ordering::Acquire) {
            families.retain(|family| family.get_field_type() != MetricType::GAUGE || is_always_valid(family.name()));
        }
        let mut text = Vec::new();
        TextEncoder::new().encode(&families, &mut text)?;
        Ok(text)
    }
}

impl Fetches {
    fn new(registrar: &Registrar) -> Result<Self, Error> {
        let held = "Partitions for which a read_committed fetch returned nothing because of an open transaction";
        let aborted_records = registrar.open_pairs(
            "aborted_records_read_total",
            "Aborted records sent to consumers; to hide them, set isolation.level=read_committed in the consumer or on the topic",
            ["topic", "client_id"],
IntCounter::with_opts,
        )?;
        aborted_records.get([OTHER; 2])?;
        Ok(Self {
            aborted_records,
            sessions: registrar.int_gauge("fetch_sessions", "Open fetch sessions")?,
            evicted: registrar
                .counter("fetch_sessions_evicted_total", "Fetch sessions evicted from the full session cache")?,
            counted_evictions: Mutex::new(0),
            held: registrar.counter("read_committed_fetches_held_total", held)?,
            aborted_ranges: registrar.counter(
                "aborted_ranges_sent_total",
                "Aborted transactions listed in Fetch responses to read_committed consumers",
            )?,
        })
    }
}

/// Returns the values of the `listener` label. `external` and `internal` are always included for dashboards.
fn listeners(config: &Config) -> SortedSet<ListenerName> {
    let always = [ListenerName::External, ListenerName::Internal];
    always.into_iter().chain(config.listeners.iter().map(|(name, _)| name.clone())).collect()
}

/// Registers the constant `_info` gauges.
fn register_info(registrar: &Registrar, config: &Config) -> Result<(), Error> {
    let version = env!("CARGO_PKG_VERSION");
    let BuildFacts { revision, rustc } = config.build;
    let labels = [("version", version), ("revision", revision), ("rustc", rustc)];
    registrar.info("build_info", "Version, revision and compiler of the broker", &labels)?;
    let labels = [("durability", config.durability.as_str()), ("marker_sync", "answer")];
    registrar.info(
        "durability_info",
        "What is on disk when a request is acknowledged; marker_sync is always answer",
        &labels,
    )
}

/// Whether a gauge is correct before the broker's state is first read: a constant, or one that events keep current.
fn is_always_valid(name: &str) -> bool {
    const ALWAYS: [&str; 5] = [
        "oncelog_ready",
        "oncelog_sample_age_seconds",
        "oncelog_connections",
        "oncelog_client_connections",
        "oncelog_transaction_max_timeout_seconds",
    ];
    name.starts_with("process_")
        || name.starts_with("oncelog_cluster_")
        || name.starts_with("oncelog_certificate_")
        || name.ends_with("_info")
        || ALWAYS.contains(&name)
}

#[expect(clippy::cast_precision_loss, reason = "a gauge is a float; exact for any date")]
fn seconds(ms: i64) -> f64 {
    ms as f64 / 1000.0
}

fn count(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests;
