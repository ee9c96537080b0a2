//! Request counts, latency and errors by API.

use std::fmt::Write;
use std::time::Duration;

use prometheus::{Error, Histogram, IntCounter, IntCounterVec};

use oncelog_engine::Refusal;

use super::series::{Counters, Histograms, Registrar};
use super::{BUCKETS, DeniedResource, LONG_BUCKETS, Metrics, QuotaLabel, seconds};

/// The `api` label for an unsupported API key.
const UNKNOWN: &str = "unknown";

/// Their series of late requests begin at 0, so that `increase` sees the first.
const TRANSACTIONAL_APIS: [&str; 6] =
    ["InitProducerId", "AddPartitionsToTxn", "AddOffsetsToTxn", "Produce", "TxnOffsetCommit", "EndTxn"];

#[derive(Debug)]
struct Api {
    name: &'static str,
    requests: IntCounter,
    duration: Histogram,
}

#[derive(Debug)]
pub(super) struct Requests {
    /// By API key.
    apis: Vec<Option<Api>>,
    unknown: Api,
    errors: IntCounterVec,
    late: IntCounterVec,
    queue: Histogram,
    denials: Counters<DeniedResource>,
    throttled: Histograms<QuotaLabel>,
}

impl Requests {
    pub(super) fn new(registrar: &Registrar, apis: &[(i16, &'static str)]) -> Result<Self, Error> {
        let requests = registrar.open_counters("requests_total", "Requests by type", &["api"])?;
        let help = "Time from reading a request until its response is ready";
        let duration = registrar.open_histograms("request_duration_seconds", help, &["api"], BUCKETS)?;
        // These series are created on first use, because APIs times error codes would be thousands.
        let errors = registrar.open_counters(
            "request_errors_total",
            "Responses with an error code, by request type and error",
            &["api", "error"],
        )?;
        let late = "Transactional requests that their client may have given up, and that count only if it repeats them";
        let late = registrar.open_counters("late_requests_total", late, &["api"])?;
        for name in TRANSACTIONAL_APIS {
            late.get_metric_with_label_values(&[name])?;
        }
        let api = |name: &'static str| -> Result<Api, Error> {
            let requests = requests.get_metric_with_label_values(&[name])?;
            Ok(Api { name, requests, duration: duration.get_metric_with_label_values(&[name])? })
        };
        let of_key = |key: i16| apis.iter().find(|(known, _)| *known == key).map(|(_, name)| api(name)).transpose();
        let known = (0..=apis.iter().map(|(key, _)| *key).max().unwrap_or(0)).map(of_key).collect::<Result<_, _>>()?;
        let queue = "Time that requests waited for memory before they were read (net.request_memory_bytes)";
        let queue = registrar.histogram("request_queue_seconds", queue, BUCKETS)?;
        let denials = "Requests that ACLs denied as a whole or in part, by the type of the first resource denied";
        let denials = registrar.counters("authorization_denials_total", denials, "resource_type")?;
        let throttled = "Throttle times imposed on clients that exceeded a quota";
        let throttled = registrar.histograms("throttle_seconds", throttled, "quota", LONG_BUCKETS)?;
        Ok(Self { apis: known, unknown: api(UNKNOWN)?, errors, late, queue, denials, throttled })
    }

    fn api(&self, key: i16) -> &Api {
        usize::try_from(key).ok().and_then(|key| self.apis.get(key)?.as_ref()).unwrap_or(&self.unknown)
    }
}

/// Formats `ConcurrentTransactions` as `concurrent_transactions`.
fn snake(refusal: Refusal) -> String {
    let mut camel = String::new();
    if write!(camel, "{refusal:?}").is_err() {
        return "other".to_owned();
    }
    let mut snake = String::new();
    for character in camel.chars() {
        if character.is_ascii_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(character.to_ascii_lowercase());
    }
    snake
}

impl Metrics {
    /// Counts a request. `took` is the time from reading it until its response was ready.
    pub fn request_answered(&self, api_key: i16, took: Duration) {
        let api = self.requests.api(api_key);
        api.requests.inc();
        api.duration.observe(took.as_secs_f64());
    }

    /// Counts a request that ACLs denied in whole or in part.
    pub fn request_denied(&self, resource: DeniedResource) {
        self.requests.denials.inc(resource);
    }

    /// Counts an error code in a response.
    pub fn request_refused(&self, api_key: i16, refusal: Refusal) {
        let api = self.requests.api(api_key).name;
        if let Ok(series) = self.requests.errors.get_metric_with_label_values(&[api, &snake(refusal)]) {
            series.inc();
        }
    }

    pub fn late_request(&self, api_key: i16) {
        if let Ok(series) = self.requests.late.get_metric_with_label_values(&[self.requests.api(api_key).name]) {
            series.inc();
        }
    }

    /// Records a throttle time that was imposed on a client.
    pub fn throttled(&self, quota: QuotaLabel, throttle_ms: i32) {
        self.requests.throttled.observe(quota, seconds(throttle_ms.into()));
    }

    /// Records how long a request waited for memory.
    pub fn request_queued(&self, waited: Duration) {
        self.requests.queue.observe(waited.as_secs_f64());
    }
}
