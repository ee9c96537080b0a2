//! What operators see of a running broker without asking for it: the gauges, warnings in the log, and the findings of audits. Both HTTP ports
//! describe transactions and faults with the same code.
//!
//! This crate must not know HTTP, nor who asks.
//!
//! Gauges come from the partitions' published values and from queries to the coordinator. Ages come from stored times, so a
//! restart does not reset them. A value that is not known yet is absent, and not 0. `sampling` says when they are set.

mod audits;
mod ends;
mod faults;
mod gauges;
mod lags;
mod named_ids;
mod replays;
mod sampling;
mod scrapes;
mod services;
mod transactions;
mod watchdog;

use std::sync::Arc;

use futures_util::future::{BoxFuture, join3};
use tokio::sync::{Mutex, watch};

use oncelog_broker::telemetry::BrokerTracer;
use oncelog_config::Config;
use oncelog_runtime::broker::Broker;

pub use faults::{fault_view, probe_report};
pub use replays::RunningReplays;
pub use scrapes::{RenderedMetrics, render};
pub use transactions::{is_visible, named};

/// Watches one run of a broker. A sample calls `gauges`, `lags` and then `services`, and `watchdog` runs on a timer.
pub struct BrokerMonitor {
    broker: Arc<Broker>,
    config: Arc<Config>,
    traces: Option<Arc<BrokerTracer>>,
    pub started_wall_ms: i64,
    pub replays: RunningReplays,
    audits: audits::AuditStatuses,
    ends_cache: ends::EndsCache,
    sampling: sampling::Sampling,
    services: Arc<Mutex<services::ServiceWatch>>,
}

impl BrokerMonitor {
    pub fn new(broker: Arc<Broker>, config: Arc<Config>, traces: Option<Arc<BrokerTracer>>) -> Self {
        Self {
            started_wall_ms: broker.clock().wall_ms(),
            broker,
            config,
            traces,
            replays: RunningReplays::default(),
            audits: audits::AuditStatuses::default(),
            ends_cache: ends::EndsCache::default(),
            sampling: sampling::Sampling::new(),
            services: Arc::default(),
        }
    }

    /// Runs until `stop` becomes true, or its sender is dropped.
    pub fn run(self: Arc<Self>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let work = join3(self.take_samples(), self.open_queued_partitions(), self.watch_open_transactions());
            tokio::select! {
                _ = work => {}
                _ = stop.wait_for(|over| *over) => {}
            }
        })
    }
}
