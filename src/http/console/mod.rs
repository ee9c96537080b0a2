//! The console's port: its pages, and the JSON API of them. All work here is started by a request, so an unused
//! console costs nothing.
//!
//! It is not the admin port, because that one is often open to a whole network for its metrics, and because health
//! probes must not wait for browsers.
//!
//! Records are read with memory of their own, so a browser never delays a consumer. Changes use the same commands as
//! Kafka requests, and records are sent through an in-process connection with the user's principal.

mod access;
mod broker;
mod counts;
mod export;
pub(super) mod files;
mod group_changes;
mod groups;
pub(super) mod guard;
mod items;
mod lineage;
mod live;
mod outcomes;
pub(super) mod port;
mod quotas;
mod records;
mod scan;
mod send;
mod share_groups;
mod sign_in;
mod streams_groups;
mod topic_changes;
mod topics;
mod transactions;

use std::sync::Arc;

use hyper::StatusCode;
use serde::Serialize;
use serde_json::json;
use tokio::sync::{Mutex, Semaphore};

use oncelog_broker::net::NetworkState;
use oncelog_clock::Clock;
use oncelog_config::Config;
use oncelog_engine::catalog::Topic;
use oncelog_engine::{PartitionId, Refusal};
use oncelog_payload::RegistryClient;
use oncelog_runtime::broker::Broker;
use oncelog_runtime::events::timelines::TxnTimelines;
use oncelog_runtime::owners::partition::published::PartitionView;

use super::admin::BrokerOps;
use super::routes::HttpRoute;
use super::{ApiError, ApiReply, ApiResult};
pub use port::serve;
pub(crate) use sign_in::NEEDS_SESSION;

const TIMELINES_BYTES: usize = 5 << 20;

pub(crate) const ROUTES: &[&[HttpRoute]] = &[
    sign_in::ROUTES,
    access::ROUTES,
    broker::ROUTES,
    export::ROUTES,
    group_changes::ROUTES,
    groups::ROUTES,
    lineage::ROUTES,
    live::ROUTES,
    quotas::ROUTES,
    records::ROUTES,
    send::ROUTES,
    topic_changes::ROUTES,
    topics::ROUTES,
    transactions::ROUTES,
];

/// The state of the console's API.
///
/// A request passes `port`, and reaches the module of its resource: `broker`, `topics` (with `counts`),
/// `topic_changes`, `groups` (with `share_groups`), `group_changes`, `transactions`, `access`, `quotas`, `send`, `export`,
/// `lineage`, `records` or `live`. The last two read rows with `scan`, and then find each row's transaction with `outcomes`.
pub struct Console {
    pub(crate) ops: Arc<BrokerOps>,
    broker: Arc<Broker>,
    network: Arc<NetworkState>,
    scans: records::Scans,
    streams: Arc<Semaphore>,
    exports: Arc<Semaphore>,
    ended_exports: Mutex<export::Ended>,
    registry: Option<Arc<RegistryClient>>,
    counts: counts::Counts,
    sizes: Mutex<Option<topics::Sizes>>,
    /// Locked from choosing a transactional id until its transaction is open, so that no two requests choose the same
    /// id.
    sending: Mutex<()>,
    sent: Mutex<send::Responses>,
    /// Locked during a redrive, so that only one holds records in memory.
    redriving: Mutex<()>,
    /// Locked during an audit and during a trace, for the same reason.
    auditing: Mutex<()>,
    tracing: Mutex<()>,
}

/// Returns empty timelines whose limit fits the broker's memory.
pub fn timelines(config: &Config, clock: &Clock) -> Arc<TxnTimelines> {
    Arc::new(TxnTimelines::new(clock.clone(), TIMELINES_BYTES.min(memory_bytes(config) / 128)))
}

fn registry(settings: &oncelog_config::Console, memory_bytes: usize) -> Result<Option<Arc<RegistryClient>>, String> {
    let cache_bytes = (memory_bytes / 512).clamp(256 << 10, 4 << 20);
    settings.registry.as_ref().map(|registry| RegistryClient::new(registry, cache_bytes).map(Arc::new)).transpose()
}

/// Fails if the schema registry's settings are unusable. It sends no request.
pub fn check_registry(settings: &oncelog_config::Console) -> Result<(), String> {
    registry(settings, 0).map(drop)
}

fn memory_bytes(config: &Config) -> usize {
    usize::try_from(config.memory.limit_bytes).ok().filter(|bytes| *bytes > 0).unwrap_or(usize::MAX)
}

impl Console {
    pub fn new(ops: Arc<BrokerOps>, network: Arc<NetworkState>) -> Self {
        Self {
            broker: Arc::clone(&ops.broker),
            scans: records::Scans::within(memory_bytes(&ops.config)),
            streams: Arc::new(Semaphore::new(live::MAX_STREAMS)),
            exports: Arc::new(Semaphore::new(export::MAX_EXPORTS)),
            ended_exports: Mutex::default(),
            // Startup has checked it, but in a cluster its CA file may have changed before this broker leads.
            registry: registry(&ops.config.console, memory_bytes(&ops.config)).unwrap_or_else(|why| {
                tracing::warn!("{why}");
                None
            }),
            counts: counts::Counts::default(),
            sizes: Mutex::default(),
            sending: Mutex::default(),
            sent: Mutex::default(),
            redriving: Mutex::default(),
            auditing: Mutex::default(),
            tracing: Mutex::default(),
            ops,
            network,
        }
    }

    fn reply(&self, body: impl Serialize) -> ApiResult {
        Ok(ApiReply::Json(StatusCode::OK, self.json(body)?))
    }

    fn done(&self) -> ApiResult {
        self.reply(json!({ "done": true }))
    }

    /// Adds the broker's time to every response, because pages compute ages from it.
    pub(crate) fn json(&self, body: impl Serialize) -> Result<Vec<u8>, ApiError> {
        #[derive(Serialize)]
        struct Stamped<T> {
            now_unix_ms: i64,
            #[serde(flatten)]
            body: T,
        }
        serde_json::to_vec(&Stamped { now_unix_ms: self.now_ms(), body }).map_err(ApiError::internal)
    }

    fn now_ms(&self) -> i64 {
        self.broker.clock().now().wall_ms
    }

    fn is_held_long(&self, view: &PartitionView) -> bool {
        view.is_held_long(self.now_ms())
    }

    fn topic(&self, name: &str) -> Result<Arc<Topic>, ApiError> {
        self.broker
            .catalog()
            .topic(name)
            .cloned()
            .ok_or_else(|| ApiError::unknown(format!("There is no topic {name}.")))
    }

    fn part(&self, topic: &str, index: i32) -> Result<PartitionId, ApiError> {
        self.topic(topic)?.part(index).ok_or_else(|| ApiError::unknown(format!("{topic} has no partition {index}.")))
    }

    /// One partition of a topic or all of them, with their indexes.
    fn parts(&self, topic: &str, index: Option<i32>) -> Result<Vec<(i32, PartitionId)>, ApiError> {
        match index {
            Some(index) => Ok(vec![(index, self.part(topic, index)?)]),
            None => Ok(self.topic(topic)?.numbered_parts().collect()),
        }
    }

    /// Runs file reads and slow work on a thread that serves no Kafka client.
    async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let console = Arc::clone(self);
        oncelog_runtime::waiting::futures::blocking(move || work(&console)).await.map_err(ApiError::internal)
    }
}

impl From<Refusal> for ApiError {
    #[expect(clippy::wildcard_enum_match_arm, reason = "errors that the console does not expect are reported by name")]
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::UnknownTopicOrPartition => Self::unknown("The topic has just been deleted."),
            Refusal::GroupIdNotFound => Self::unknown("There is no such group."),
            Refusal::OffsetOutOfRange => Self::unavailable("Records were deleted while they were read; try again."),
            Refusal::KafkaStorageError => {
                Self::unavailable("The partition is damaged, or the broker cannot use its disk or its bucket.")
            }
            Refusal::NotLeaderOrFollower => Self::unavailable("The partition is not open yet; try again."),
            Refusal::NotCoordinator => Self::unavailable("The broker is stopping, or its disk is full."),
            Refusal::NonEmptyGroup => Self::conflict("The group has running members. Stop them first."),
            Refusal::UnstableOffsetCommit => {
                Self::conflict("The group's offsets have changed meanwhile. Look at them again.")
            }
            _ => Self::conflict(format!("The broker refused it with {refusal}.")),
        }
    }
}
