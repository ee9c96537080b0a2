//! The bootstrap addresses, topics and counters that the demo's tasks share.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Interval, MissedTickBehavior, interval};

use oncelog_client::{BootstrapOptions, ClientError, ClusterClient, ConfigResource, KafkaProducer, PartitionName};
use oncelog_engine::SortedMap;
use oncelog_engine::group::audits::{AuditConfigKey, DEFAULT_RULE_NAME};

use super::counters::Counters;

/// This is long enough for JoinGroup, which waits for the other members.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// The demo may run for weeks, so each partition is limited to 16 MiB.
const SETTINGS: &[(&str, &str)] = &[("segment.bytes", "1048576"), ("retention.bytes", "16777216")];

const ORDERS: (&str, i32) = ("demo-orders", 3);
const PAYMENTS: (&str, i32) = ("demo-payments", 3);
const INVOICES: (&str, i32) = ("demo-invoices", 3);
const LEDGER: (&str, i32) = ("demo-ledger", 1);
const AUDIT: (&str, i32) = ("demo-audit", 1);

/// What the services of the shop promise. The broker checks that, and so finds the lost order unasked.
const RULES: [(&str, &str); 2] = [
    ("demo-settlement", "--match trace --inputs demo-orders --results demo-invoices"),
    ("demo-booking", "--match key --inputs demo-invoices --results demo-ledger"),
];

pub(super) struct Workload {
    bootstrap: BootstrapOptions,
    topics_exist: AtomicBool,
    /// The timeout of each transactional id that the demo has taken.
    timeouts_ms: Mutex<SortedMap<&'static str, i32>>,
    pub(super) counters: Counters,
    pub(super) orders: Vec<PartitionName>,
    pub(super) payments: Vec<PartitionName>,
    pub(super) invoices: Vec<PartitionName>,
    pub(super) ledger: Vec<PartitionName>,
    pub(super) audit: Vec<PartitionName>,
}

impl Workload {
    pub(super) fn new(bootstrap: BootstrapOptions) -> Self {
        let parts = |(name, count): (&str, i32)| (0..count).map(|index| PartitionName::new(name, index)).collect();
        Self {
            bootstrap,
            topics_exist: AtomicBool::new(false),
            timeouts_ms: Mutex::default(),
            counters: Counters::default(),
            orders: parts(ORDERS),
            payments: parts(PAYMENTS),
            invoices: parts(INVOICES),
            ledger: parts(LEDGER),
            audit: parts(AUDIT),
        }
    }

    /// Connects, and creates the topics and the rules if they may be missing.
    pub(super) async fn connect(&self, client_id: &str) -> Result<ClusterClient, ClientError> {
        let mut cluster = ClusterClient::connect(&self.bootstrap, client_id, REQUEST_TIMEOUT).await?;
        if !self.topics_exist.load(Ordering::Relaxed) {
            for (name, count) in [ORDERS, PAYMENTS, INVOICES, LEDGER, AUDIT] {
                cluster.ensure_topic(name, count, SETTINGS).await?;
            }
            for (group, rule) in RULES {
                let key = AuditConfigKey::Rule.of(DEFAULT_RULE_NAME);
                match cluster.alter_settings(ConfigResource::Group, group, &[(&key, Some(rule))]).await {
                    // The load also runs for a user who may not configure groups, and on a broker that stores no rules.
                    Err(failure) if failure.code().is_some() => {}
                    stored => stored?,
                }
            }
            self.topics_exist.store(true, Ordering::Relaxed);
        }
        Ok(cluster)
    }

    pub(super) async fn producer(&self, id: &'static str, timeout_ms: i32) -> Result<KafkaProducer, ClientError> {
        let producer = KafkaProducer::transactional(self.connect(id).await?, id, timeout_ms).await?;
        self.timeouts_ms.lock().insert(id, timeout_ms);
        Ok(producer)
    }

    /// Takes each id over, so that no transaction blocks consumers and times out after the demo has ended.
    pub(super) async fn abort_open_transactions(&self) -> Result<(), ClientError> {
        let taken = self.timeouts_ms.lock().clone();
        for (id, timeout_ms) in taken {
            self.producer(id, timeout_ms).await?;
        }
        Ok(())
    }

    /// Records an unexpected error. The topics may have been deleted, so the next connection creates them again.
    pub(super) fn failed(&self, failure: &ClientError) {
        self.topics_exist.store(false, Ordering::Relaxed);
        self.counters.failed(failure);
    }
}

/// Selects partitions round-robin.
pub(super) fn pick(parts: &[PartitionName], n: usize) -> PartitionName {
    parts.get(n.checked_rem(parts.len()).unwrap_or(0)).cloned().unwrap_or_else(|| PartitionName::new("", 0))
}

/// Returns an interval that does not catch up on missed ticks.
pub(super) fn every(period: Duration) -> Interval {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}
