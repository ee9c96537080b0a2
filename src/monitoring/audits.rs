//! Checks the stored audit rules all the time, and stores what it has found before anybody is shown it.
//!
//! It reads as a Kafka client within the process, on one thread that serves nobody else, and rests four times as long as it works.
//! While there is no rule, it only waits for a change of a group's configs.

use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use oncelog_broker::net::NetworkState;
use oncelog_client::ClusterClient;
use oncelog_config::ListenerName;
use oncelog_engine::access::Principal;
use oncelog_engine::group::GroupOverrides;
use oncelog_engine::group::audits::{AUDIT_CLIENT_ID, AuditCheckpoint, AuditState, AuditStatus, StoredAudit};
use oncelog_engine::{GroupId, SortedMap};
use oncelog_lineage::audit::{RuleWatch, WatchTerms};
use oncelog_lineage::{LineageCaller, LineageError, LineageReader, LineageSpaceLimits};
use oncelog_payload::RegistryClient;
use oncelog_runtime::waiting::futures::blocking;

use super::BrokerMonitor;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const PIPE_BYTES: usize = 64 << 10;
const SORTING_BYTES: usize = 16 << 20;
const SCHEMA_CACHE_BYTES: usize = 1 << 20;
/// The open ids of all rules, and of one. Each takes 56 bytes in memory, and a round holds those of its rule up to four times.
const OPEN_IDS: usize = 128 << 10;
const OPEN_IDS_OF_A_RULE: usize = 48 << 10;
/// The same for the ids that are stored, each in less than 80 bytes.
const STORED_IDS: usize = 32 << 10;
const STORED_IDS_OF_A_RULE: usize = 2 << 10;
/// A check that finds nothing new still stores its time this often.
const STORE_EVERY_MS: i64 = 60_000;
const NO_LEDGER: &str = "null";
const WORK_SLICE: Duration = Duration::from_millis(5);
const RESTS_PER_WORK: u32 = 4;

/// The stored status of each rule, by its group and its name.
pub(super) type AuditStatuses = Mutex<SortedMap<(GroupId, String), AuditStatus>>;

struct WatchedRule {
    stored: StoredAudit,
    watch: RuleWatch,
    stored_ledger: String,
    due: Instant,
}

struct AuditChecker {
    monitor: Arc<BrokerMonitor>,
    network: Arc<NetworkState>,
    listener: ListenerName,
    registry: Option<Arc<RegistryClient>>,
    rules: SortedMap<(GroupId, String), WatchedRule>,
    stop: watch::Receiver<bool>,
}

impl BrokerMonitor {
    /// Runs until `stop` becomes true, or its sender is dropped.
    pub fn check_audit_rules(
        self: Arc<Self>,
        network: Arc<NetworkState>,
        listener: ListenerName,
        stop: watch::Receiver<bool>,
    ) -> BoxFuture<'static, ()> {
        Box::pin(self.run_checks(network, listener, stop))
    }

    async fn run_checks(
        self: Arc<Self>,
        network: Arc<NetworkState>,
        listener: ListenerName,
        mut stop: watch::Receiver<bool>,
    ) {
        let monitor = Arc::clone(&self);
        let mut checker =
            AuditChecker { monitor, network, listener, registry: None, rules: SortedMap::new(), stop: stop.clone() };
        let pause = self.audit_interval() / 5;
        loop {
            let answered = tokio::select! {
                answered = self.broker.audited_groups() => answered,
                _ = stop.wait_for(|over| *over) => return,
            };
            let has_none = answered.as_ref().is_ok_and(Vec::is_empty);
            match answered {
                Ok(groups) => checker.take_rules(groups),
                // An outage has its own warning, and the rules show how long they have not been checked.
                Err(refusal) => tracing::debug!(%refusal, "the audit rules are not known yet, and are asked for again"),
            }
            if checker.rules.values().any(|rule| rule.is_due()) {
                // The pass ends soon after a stop, and must not outlive the broker.
                let runtime = Handle::current();
                let pass = blocking(move || {
                    runtime.block_on(checker.pass_until_stop());
                    checker
                });
                let Ok(returned) = pass.await else { return };
                checker = returned;
            }
            tokio::select! {
                () = sleep(pause), if !has_none => {}
                () = self.broker.group_configs_changed(), if has_none => {}
                _ = stop.wait_for(|over| *over) => return,
            }
        }
    }

    fn audit_interval(&self) -> Duration {
        Duration::from_millis(self.config.groups.audit_interval_ms.unsigned_abs())
    }

    pub(super) fn set_audit_gauges(&self) {
        if let Err(error) = self.broker.metrics().set_audits(&self.audits.lock(), self.broker.clock().wall_ms()) {
            tracing::warn!(%error, "cannot export the findings of audits");
        }
    }
}

impl WatchedRule {
    fn is_due(&self) -> bool {
        self.watch.is_in_round() || self.due <= Instant::now()
    }
}

impl AuditChecker {
    fn take_rules(&mut self, groups: Vec<(GroupId, Arc<GroupOverrides>)>) {
        let mut earlier = std::mem::take(&mut self.rules);
        let mut statuses = self.monitor.audits.lock();
        for (group, configs) in groups {
            for stored in StoredAudit::all_in(configs.configs()) {
                let key = (group.clone(), stored.name.clone());
                // A rule that has lost its status has been replaced, perhaps by an equal one.
                let is_same =
                    |rule: &WatchedRule| rule.stored.rule == stored.rule && rule.stored.status == stored.status;
                let rule = match earlier.remove(&key).filter(is_same) {
                    Some(rule) if rule.stored.accepted == stored.accepted => rule,
                    Some(rule) => WatchedRule { stored, due: Instant::now(), ..rule },
                    None => {
                        let ledger = configs.audit_ledger(&stored.name).unwrap_or(NO_LEDGER);
                        let watch =
                            RuleWatch::new(group.as_str(), &stored, ledger, self.monitor.broker.clock().wall_ms());
                        statuses.insert(key.clone(), watch.status().clone());
                        WatchedRule { stored, watch, stored_ledger: ledger.to_owned(), due: Instant::now() }
                    }
                };
                self.rules.insert(key, rule);
            }
        }
        statuses.retain(|key, _| self.rules.contains_key(key));
    }

    async fn pass_until_stop(&mut self) {
        let mut stop = self.stop.clone();
        let due: Vec<_> = self.rules.iter().filter(|(_, rule)| rule.is_due()).map(|(key, _)| key.clone()).collect();
        let pass = async {
            let resumed = Cell::new(Instant::now());
            let stop = self.stop.clone();
            let rest = |_: u64, _: u64| {
                let worked = resumed.get().elapsed();
                if worked >= WORK_SLICE && !*stop.borrow() {
                    // A longer slice has waited for a disk or a bucket.
                    std::thread::sleep(worked.min(10 * WORK_SLICE) * RESTS_PER_WORK);
                    resumed.set(Instant::now());
                }
            };
            for key in due {
                self.check(key, &LineageCaller { progress: &rest, ..LineageCaller::QUIET }).await;
                rest(0, 0);
            }
        };
        tokio::select! {
            () = Box::pin(pass) => {}
            _ = stop.wait_for(|over| *over) => {}
        }
    }

    async fn check(&mut self, key: (GroupId, String), caller: &LineageCaller<'_>) {
        let monitor = Arc::clone(&self.monitor);
        let terms = WatchTerms {
            wall_ms: &|| monitor.broker.clock().wall_ms(),
            random: uuid::Uuid::new_v4().into_bytes(),
            most_ids: (OPEN_IDS / self.rules.len()).min(OPEN_IDS_OF_A_RULE),
            stored_ids: (STORED_IDS / self.rules.len()).min(STORED_IDS_OF_A_RULE),
        };
        let Some(mut rule) = self.rules.remove(&key) else { return };
        if !rule.watch.is_in_round() {
            rule.due = Instant::now() + monitor.audit_interval();
        }
        let stepped = self.step(&mut rule, caller, &terms).await.map_err(|failure| failure.to_string());
        let status = rule.watch.status().clone();
        let stored = match stepped {
            Ok(()) => self.store(&key, &mut rule, &terms).await,
            Err(why) => Err(why),
        };
        let shown = match stored {
            Ok(()) => status,
            Err(why) => {
                // The check goes back to what is stored.
                let now_ms = monitor.broker.clock().wall_ms();
                rule.watch = RuleWatch::new(key.0.as_str(), &rule.stored, &rule.stored_ledger, now_ms);
                let before = monitor.audits.lock().get(&key).cloned().unwrap_or_default();
                let state = if before.state == AuditState::Broken { before.state } else { AuditState::Failing };
                AuditStatus { state, why: Some(why), ..before }
            }
        };
        let before = monitor.audits.lock().insert(key.clone(), shown.clone());
        if before.is_none_or(|before| before.state != shown.state)
            && ![AuditState::Holds, AuditState::Waiting].contains(&shown.state)
        {
            tracing::warn!(
                group = key.0.as_str(),
                rule = key.1,
                status = shown.to_string(),
                "an audit needs attention"
            );
        }
        self.rules.insert(key, rule);
    }

    /// Each step has a connection of its own, so that none inherits a response which another has given up.
    async fn step(
        &mut self,
        rule: &mut WatchedRule,
        caller: &LineageCaller<'_>,
        terms: &WatchTerms<'_>,
    ) -> Result<(), LineageError> {
        let config = &self.monitor.config;
        if let Some(settings) = config.console.registry.as_ref().filter(|_| self.registry.is_none()) {
            let registry = RegistryClient::new(settings, SCHEMA_CACHE_BYTES).map_err(LineageError::Unanswerable)?;
            self.registry = Some(Arc::new(registry));
        }
        let limits = LineageSpaceLimits::in_data_dir(&config.data_dir, SORTING_BYTES)?;
        let (client, server) = tokio::io::duplex(PIPE_BYTES);
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let serving = Box::pin(self.network.serve_local(server, address, self.listener.clone(), Principal::operator()));
        let asking = async {
            let cluster = ClusterClient::over(client, AUDIT_CLIENT_ID, REQUEST_TIMEOUT).await?;
            let mut reader = LineageReader::new(cluster, self.registry.as_ref(), limits);
            rule.watch.step(&mut reader, caller, &rule.stored.accepted, terms).await;
            Ok(())
        };
        tokio::join!(asking, serving).0
    }

    async fn store(
        &self,
        key: &(GroupId, String),
        rule: &mut WatchedRule,
        terms: &WatchTerms<'_>,
    ) -> Result<(), String> {
        let status = rule.watch.status();
        let ledger = rule.watch.checkpoint(terms).unwrap_or_else(|| rule.stored_ledger.clone());
        let is_stored = |stored: &AuditStatus| {
            status.checked_unix_ms - stored.checked_unix_ms < STORE_EVERY_MS
                && *stored == AuditStatus { checked_unix_ms: stored.checked_unix_ms, ..status.clone() }
        };
        if ledger == rule.stored_ledger && rule.stored.status.as_ref().is_some_and(is_stored) {
            return Ok(());
        }
        let checkpoint = AuditCheckpoint {
            group: key.0.clone(),
            name: key.1.clone(),
            rule: rule.stored.rule.clone(),
            status: serde_json::json!(status).to_string(),
            ledger: ledger.clone(),
        };
        let stored = self.monitor.broker.store_audit(checkpoint).await;
        stored.map_err(|refusal| format!("the findings cannot be stored: {refusal}"))?;
        rule.stored.status = Some(status.clone());
        rule.stored_ledger = ledger;
        Ok(())
    }
}
