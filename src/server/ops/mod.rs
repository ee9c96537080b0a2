//! The backends of the admin port and the console, and the connection metrics.

mod backup;
mod console;
mod faults;
mod gauges;
mod lags;
mod observer;
mod transactions;
mod watchdog;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

pub(super) use console::{Console, history};
pub(super) use lags::open_queued_partitions;
pub(super) use observer::ConnectionObserver;
pub(super) use watchdog::watch_open_transactions;

use lags::EndsCache;

use crate::config::{Config, ListenerName};
use crate::engine::client_metrics::Report;
use crate::engine::{Offset, PartitionId};
use crate::http::backup::{BackupResponse, BackupStep};
use crate::http::faults::{FaultRequest, FaultResponse, FaultView};
use crate::http::v1::{
    Action, ActionReport, BlockedPartition, Filter, ListenerView, OpsError, Page, Requester, Transaction,
};
use crate::http::{Admin, Caller, Pending, Readiness};
use crate::metrics::Metrics;
use crate::runtime::broker::Broker;
use crate::runtime::history::History;
use crate::store::log::repair::REPAIR_ADVICE;
use crate::telemetry::Traces;

/// Implements [`Admin`] for a running broker.
///
/// The methods are grouped by job. A scrape calls `gauges` and then `lags`. Each `/v1` route calls one of
/// `transactions`, `faults` and `backup`. `watchdog` runs on a timer.
pub(super) struct Ops {
    pub(super) broker: Arc<Broker>,
    pub(super) config: Arc<Config>,
    /// The port that each listener is bound to.
    bound: Vec<(ListenerName, u16)>,
    traces: Option<Arc<Traces>>,
    started_wall_ms: i64,
    /// The high watermarks at the last scrape.
    last_high_watermarks: Mutex<BTreeMap<PartitionId, Offset>>,
    ends_cache: EndsCache,
    history: Option<Arc<History>>,
}

impl Ops {
    pub(super) fn new(
        broker: Arc<Broker>,
        config: Arc<Config>,
        bound: Vec<(ListenerName, u16)>,
        traces: Option<Arc<Traces>>,
    ) -> Self {
        let started_wall_ms = broker.clock().now().wall_ms;
        Self {
            broker,
            config,
            bound,
            traces,
            started_wall_ms,
            last_high_watermarks: Mutex::default(),
            ends_cache: EndsCache::default(),
            history: None,
        }
    }

    /// Attaches the transaction history that the console displays.
    pub(super) fn with_history(self, history: Option<Arc<History>>) -> Self {
        Self { history, ..self }
    }
}

impl Admin for Ops {
    fn readiness(&self) -> Readiness {
        let router = self.broker.router();
        let mut reasons = router.partitions.damages();
        reasons.extend((!reasons.is_empty()).then(|| REPAIR_ADVICE.to_owned()));
        reasons.extend(router.failure().map(str::to_owned));
        reasons.extend(
            router.disk_full_reason().map(|why| format!("the coordinator cannot store: {why}; free some disk space")),
        );
        // Low disk space is only a warning, because the broker still serves everything except new records.
        let ready = reasons.is_empty();
        reasons.extend(router.partitions.space().alarms());
        if self.broker.simulates_full_disk() {
            reasons.push("a full disk is simulated by an injected fault (/v1/faults)".to_owned());
        }
        Readiness { ready, reasons }
    }

    fn before_scrape(&self) -> Pending<'_, ()> {
        Box::pin(async {
            self.broker.metrics().set_ready(self.readiness().ready);
            if let Some(traces) = &self.traces {
                self.broker.metrics().trace_spans_dropped(traces.take_dropped());
            }
            self.set_partition_gauges();
            let Ok(gauges) = self.broker.gauges().await else { return };
            self.set_coordinator_gauges(&gauges);
            if self.set_lag_gauges().await {
                self.broker.metrics().show_state();
            }
        })
    }

    fn metrics(&self) -> &Metrics {
        self.broker.metrics()
    }

    fn transactions(&self, filter: Filter, caller: Caller) -> Pending<'_, Result<Page<Transaction>, OpsError>> {
        Box::pin(
            async move { self.list_transactions(filter, &caller).await.ok_or_else(|| self.no_reply_error(&caller)) },
        )
    }

    fn transaction(&self, id: String) -> Pending<'_, Result<Transaction, OpsError>> {
        Box::pin(self.describe_transaction(id))
    }

    fn blocked(&self, caller: Caller) -> Pending<'_, Result<Page<BlockedPartition>, OpsError>> {
        Box::pin(async move {
            self.blocked_partitions(&caller.permissions).await.ok_or_else(|| self.no_reply_error(&caller))
        })
    }

    fn listeners(&self) -> Vec<ListenerView> {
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

    fn client_reports(&self) -> Vec<Arc<Report>> {
        self.broker.client_reports().current(self.broker.clock().now())
    }

    fn act(
        &self,
        action: Action,
        id: String,
        requester: Requester,
        caller: Caller,
    ) -> Pending<'_, Result<ActionReport, OpsError>> {
        Box::pin(async move { self.execute_action(action, id, requester, &caller).await })
    }

    fn backup(&self, step: BackupStep, requester: Requester) -> Pending<'_, Result<BackupResponse, OpsError>> {
        Box::pin(self.execute_backup_step(step, requester))
    }

    fn faults(&self) -> Option<Page<FaultView>> {
        self.active_faults()
    }

    fn fault(&self, request: FaultRequest, requester: Requester) -> Pending<'_, Result<FaultResponse, OpsError>> {
        Box::pin(self.execute_fault(request, requester))
    }
}
