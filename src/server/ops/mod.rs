//! What the admin port shows and does, and what the edge's counters tell.

mod backup;
mod console;
mod faults;
mod gauges;
mod held;
mod lags;
mod late;
mod transactions;
mod watcher;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

pub(super) use console::{Console, history};
pub(super) use lags::open_queued_partitions;
pub(super) use late::watch_open_transactions;
pub(super) use watcher::ConnectionObserver;

use lags::Ends;

use crate::config::{Config, ListenerName};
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
use crate::telemetry::Traces;

/// The broker as the admin port sees it.
pub(super) struct Ops {
    pub(super) broker: Arc<Broker>,
    pub(super) config: Arc<Config>,
    /// The port each listener got.
    bound: Vec<(ListenerName, u16)>,
    traces: Option<Arc<Traces>>,
    /// When the broker started, wall clock.
    started_wall_ms: i64,
    /// Watermarks at the last look.
    ends: Mutex<BTreeMap<PartitionId, Offset>>,
    ends_known: Ends,
    history: Option<Arc<History>>,
}

impl Ops {
    /// `bound`: the port each listener got.
    pub(super) fn new(
        broker: Arc<Broker>,
        config: Arc<Config>,
        (bound, traces): (Vec<(ListenerName, u16)>, Option<Arc<Traces>>),
    ) -> Self {
        let started_wall_ms = broker.clock().now().wall_ms;
        Self {
            broker,
            config,
            bound,
            traces,
            started_wall_ms,
            ends: Mutex::default(),
            ends_known: Ends::default(),
            history: None,
        }
    }

    /// The same, with what is remembered for the console.
    pub(super) fn with_history(self, history: Option<Arc<History>>) -> Self {
        Self { history, ..self }
    }
}

impl Admin for Ops {
    fn readiness(&self) -> Readiness {
        let router = self.broker.router();
        let mut reasons = router.partitions.damages();
        reasons.extend(router.failure().map(str::to_owned));
        reasons.extend(
            router.disk_full_reason().map(|why| format!("the ledger cannot store: {why}; make room on the disk")),
        );
        // Too little room for records is no reason to take a broker away that serves all else: it is told as a warning.
        let ready = reasons.is_empty();
        reasons.extend(router.partitions.space().alarms());
        if self.broker.simulates_full_disk() {
            reasons.push("a full disk is pretended: a fault was asked for (/v1/faults)".to_owned());
        }
        Readiness { ready, reasons }
    }

    fn before_scrape(&self) -> Pending<'_, ()> {
        Box::pin(async {
            self.broker.metrics().set_ready(self.readiness().ready);
            if let Some(traces) = &self.traces {
                self.broker.metrics().trace_spans_dropped(traces.take_dropped());
            }
            self.show_partitions();
            let Ok(gauges) = self.broker.gauges().await else { return };
            self.show_coordinator(&gauges);
            if self.show_lags().await {
                self.broker.metrics().show_state();
            }
        })
    }

    fn metrics(&self) -> &Metrics {
        self.broker.metrics()
    }

    fn transactions(&self, filter: Filter, caller: Caller) -> Pending<'_, Result<Page<Transaction>, OpsError>> {
        Box::pin(async move { self.list(filter, &caller).await.ok_or_else(|| self.silent(&caller)) })
    }

    fn transaction(&self, id: String) -> Pending<'_, Result<Transaction, OpsError>> {
        Box::pin(self.show(id))
    }

    fn blocked(&self, caller: Caller) -> Pending<'_, Result<Page<BlockedPartition>, OpsError>> {
        Box::pin(async move { self.held_back(&caller.permissions).await.ok_or_else(|| self.silent(&caller)) })
    }

    fn listeners(&self) -> Vec<ListenerView> {
        let shown = |(name, port): &(ListenerName, u16)| {
            let listener = self.config.listener(name)?;
            Some(ListenerView {
                name: name.as_str().to_owned(),
                bind: format!("{}:{port}", listener.bind.host),
                advertised: listener.advertised.at(*port).to_string(),
            })
        };
        self.bound.iter().filter_map(shown).collect()
    }

    fn act(
        &self,
        action: Action,
        id: String,
        who: Requester,
        caller: Caller,
    ) -> Pending<'_, Result<ActionReport, OpsError>> {
        Box::pin(async move { self.carry_out(action, id, who, &caller).await })
    }

    fn backup(&self, step: BackupStep, who: Requester) -> Pending<'_, Result<BackupResponse, OpsError>> {
        Box::pin(self.carry_out_backup(step, who))
    }

    fn faults(&self) -> Option<Page<FaultView>> {
        self.faults_shown()
    }

    fn fault(&self, wanted: FaultRequest, who: Requester) -> Pending<'_, Result<FaultResponse, OpsError>> {
        Box::pin(self.carry_out_fault(wanted, who))
    }
}
