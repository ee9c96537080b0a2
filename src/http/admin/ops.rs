//! The running broker as operators see it, on the admin port and in the console.

use std::sync::Arc;

use hyper::StatusCode;
use tokio::sync::Semaphore;

use oncelog_admin_api::ListenerView;
use oncelog_auth::TokenKeyStatus;
use oncelog_broker::telemetry::BrokerTracer;
use oncelog_config::{Config, ListenerName};
use oncelog_engine::access::Operation;
use oncelog_monitoring::BrokerMonitor;
use oncelog_runtime::broker::Broker;
use oncelog_runtime::events::readiness::Readiness;
use oncelog_runtime::events::timelines::TxnTimelines;

use crate::ApiError;
use crate::ApiReply;
use crate::routes::{BOTH, Budget, HttpRoute, Site, bounded};

pub(super) const ROUTES: &[HttpRoute] = &[BOTH.get("/v1/listeners", |site, caller, _, _| {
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

/// What the handlers of both ports work with. `transactions`, `lost_commits`, `whole`, `history`, `faults` and `backup` add their methods.
pub struct BrokerOps {
    pub broker: Arc<Broker>,
    pub config: Arc<Config>,
    /// The port that each listener is bound to.
    pub bound: Vec<(ListenerName, u16)>,
    pub monitor: Arc<BrokerMonitor>,
    /// The transactions that the console displays, or `None` if it is off.
    pub timelines: Option<Arc<TxnTimelines>>,
    pub(super) history_scans: Arc<Semaphore>,
    pub token_keys: TokenKeyStatus,
    pub(crate) budget: Budget,
}

impl BrokerOps {
    pub fn new(
        broker: Arc<Broker>,
        config: Arc<Config>,
        bound: Vec<(ListenerName, u16)>,
        traces: Option<Arc<BrokerTracer>>,
        timelines: Option<Arc<TxnTimelines>>,
    ) -> Self {
        Self {
            budget: Budget::of(config.memory.answer_bytes),
            monitor: Arc::new(BrokerMonitor::new(Arc::clone(&broker), Arc::clone(&config), traces)),
            broker,
            config,
            bound,
            timelines,
            history_scans: Arc::new(Semaphore::new(super::history::MAX_SCANS)),
            token_keys: TokenKeyStatus::default(),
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
