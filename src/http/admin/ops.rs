//! The running broker as operators see it, on the admin port and in the console.

use std::sync::Arc;

use hyper::StatusCode;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use oncelog_admin_api::ListenerView;
use oncelog_auth::KeyStatus;
use oncelog_broker::telemetry::Traces;
use oncelog_config::{Config, ListenerName};
use oncelog_engine::access::Operation;
use oncelog_engine::{Offset, PartitionId, SortedMap};
use oncelog_runtime::broker::Broker;
use oncelog_runtime::events::readiness::Readiness;
use oncelog_runtime::events::timelines::Timelines;

use super::lags::EndsCache;
use super::lost_commits::RunningReplays;
use super::scrapes::Scrapes;
use super::services::Watch;
use crate::ApiError;
use crate::ApiReply;
use crate::routes::{BOTH, Budget, Route, Site, bounded};

pub(super) const ROUTES: &[Route] = &[BOTH.get("/v1/listeners", |site, caller, _, _| {
    bounded(caller.needs_on_cluster(Operation::DescribeConfigs), async move {
        let listeners = site.ops().map_or_else(|_| Vec::new(), |ops| ops.listeners());
        match site {
            Site::Admin(_) => site.reply(listeners),
            // An array has no field for the broker's time.
            Site::Console(_) => {
                Ok(ApiReply::Json(StatusCode::OK, serde_json::to_vec(&listeners).map_err(ApiError::internal)?))
            }
        }
    })
})];

/// The methods are grouped by job. A scrape calls `gauges`, `lags` and then `services`. `transactions`, `faults` and `backup` serve
/// their routes, and `watchdog` runs on a timer.
pub struct Ops {
    pub broker: Arc<Broker>,
    pub config: Arc<Config>,
    /// The port that each listener is bound to.
    pub bound: Vec<(ListenerName, u16)>,
    pub(super) traces: Option<Arc<Traces>>,
    pub started_wall_ms: i64,
    /// The high watermarks at the last scrape.
    pub(super) last_high_watermarks: Mutex<SortedMap<PartitionId, Offset>>,
    pub(super) ends_cache: EndsCache,
    pub(super) scrapes: Scrapes,
    pub(super) watch: Arc<tokio::sync::Mutex<Watch>>,
    pub(super) replays: RunningReplays,
    /// The transactions that the console displays, or `None` if it is off.
    pub timelines: Option<Arc<Timelines>>,
    pub(super) history_scans: Arc<Semaphore>,
    pub token_keys: KeyStatus,
    pub(crate) budget: Budget,
}

impl Ops {
    pub fn new(
        broker: Arc<Broker>,
        config: Arc<Config>,
        bound: Vec<(ListenerName, u16)>,
        traces: Option<Arc<Traces>>,
        timelines: Option<Arc<Timelines>>,
    ) -> Self {
        let started_wall_ms = broker.clock().now().wall_ms;
        let (last_high_watermarks, ends_cache, replays, token_keys) = Default::default();
        Self {
            budget: Budget::of(config.memory.answer_bytes),
            broker,
            config,
            bound,
            traces,
            started_wall_ms,
            last_high_watermarks,
            ends_cache,
            scrapes: Scrapes::default(),
            watch: Arc::default(),
            replays,
            timelines,
            history_scans: Arc::new(Semaphore::new(super::history::MAX_SCANS)),
            token_keys,
        }
    }

    pub fn readiness(&self) -> Readiness {
        self.broker.readiness().with_warning(self.token_keys.problem())
    }

    pub fn listeners(&self) -> Vec<ListenerView> {
        let view = |(name, port): &(ListenerName, u16)| {
            let listener = self.config.listener(name)?;
            Some(ListenerView {
                name: name.as_str().to_owned(),
                bind: format!("{}:{port}", listener.bind.host),
                advertised: listener.advertised.at(*port).to_string(),
            })
        };
        self.bound.iter().filter_map(view).collect()
    }
}
