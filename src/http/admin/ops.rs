//! The running broker as operators see it, on the admin port and in the console.

use std::sync::Arc;

use parking_lot::Mutex;

use super::State;
use super::lags::EndsCache;
use super::routes::{Call, Right, Route, RouteResult, get, ok};
use crate::auth::KeyStatus;
use crate::config::{Config, ListenerName};
use crate::engine::access::Operation;
use crate::engine::{Offset, PartitionId, SortedMap};
use crate::http::v1::ListenerView;
use crate::runtime::broker::Broker;
use crate::runtime::history::History;
use crate::runtime::readiness::Readiness;
use crate::telemetry::Traces;

pub(super) const ROUTES: &[Route] =
    &[get("/v1/listeners", Right::OnCluster(Operation::DescribeConfigs), |call| Box::pin(listeners(call)))];

async fn listeners(call: Call) -> RouteResult {
    match call.state {
        State::Running(ops) => ok(&ops.listeners()),
        State::Waiting { .. } => ok(&Vec::<ListenerView>::new()),
    }
}

/// The methods are grouped by job. A scrape calls `gauges` and then `lags`. `transactions`, `faults` and `backup` serve
/// their routes, and `watchdog` runs on a timer.
pub(crate) struct Ops {
    pub(crate) broker: Arc<Broker>,
    pub(crate) config: Arc<Config>,
    /// The port that each listener is bound to.
    pub(crate) bound: Vec<(ListenerName, u16)>,
    pub(super) traces: Option<Arc<Traces>>,
    pub(crate) started_wall_ms: i64,
    /// The high watermarks at the last scrape.
    pub(super) last_high_watermarks: Mutex<SortedMap<PartitionId, Offset>>,
    pub(super) ends_cache: EndsCache,
    /// The transactions that the console displays, or `None` if it is off.
    pub(crate) history: Option<Arc<History>>,
    pub(crate) token_keys: KeyStatus,
}

impl Ops {
    pub(crate) fn new(
        broker: Arc<Broker>,
        config: Arc<Config>,
        bound: Vec<(ListenerName, u16)>,
        traces: Option<Arc<Traces>>,
        history: Option<Arc<History>>,
    ) -> Self {
        let started_wall_ms = broker.clock().now().wall_ms;
        let (last_high_watermarks, ends_cache, token_keys) = Default::default();
        Self { broker, config, bound, traces, started_wall_ms, last_high_watermarks, ends_cache, history, token_keys }
    }

    pub(crate) fn readiness(&self) -> Readiness {
        self.broker.readiness().with_warning(self.token_keys.problem())
    }

    pub(crate) fn listeners(&self) -> Vec<ListenerView> {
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
