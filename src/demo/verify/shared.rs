//! The bootstrap addresses and acknowledged commits that the writers and the reader share.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use oncelog_client::{BootstrapOptions, ClientError, ClusterClient, PartitionName};
use oncelog_engine::SortedMap;

use super::acks::Acks;
use super::checker::{PARTS, Series};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const TOPIC: &str = "demo-verify";
/// Each partition is limited to 64 MiB, which holds a few hours of this load.
const SETTINGS: &[(&str, &str)] =
    &[("segment.bytes", "4194304"), ("retention.bytes", "67108864"), ("retention.ms", "-1")];

pub(super) struct SharedState {
    bootstrap: BootstrapOptions,
    topics_exist: AtomicBool,
    closing: AtomicBool,
    acks: Mutex<Acks>,
    /// The id of the connected cluster, if it differs from the one in the state file.
    other_cluster: Mutex<Option<String>>,
    last_failure: Mutex<Option<String>>,
}

impl SharedState {
    pub(super) fn new(bootstrap: BootstrapOptions, acks: Acks) -> Self {
        Self {
            bootstrap,
            topics_exist: AtomicBool::new(false),
            closing: AtomicBool::new(false),
            acks: Mutex::new(acks),
            other_cluster: Mutex::new(None),
            last_failure: Mutex::new(None),
        }
    }

    /// Returns the partitions that every transaction writes to.
    pub(super) fn parts() -> [PartitionName; PARTS] {
        [0, 1, 2].map(|index| PartitionName::new(TOPIC, index))
    }

    /// Connects, checks the cluster id against the state file, and creates the topic if it may be missing.
    pub(super) async fn connect(&self, client_id: &str) -> Result<ClusterClient, ClientError> {
        let mut cluster = ClusterClient::connect(&self.bootstrap, client_id, REQUEST_TIMEOUT).await?;
        let id = cluster.id().await?;
        let known = self.acks.lock().cluster_id.get_or_insert_with(|| id.clone()).clone();
        if known != id {
            *self.other_cluster.lock() = Some(id.clone());
            return Err(ClientError::Unreachable(format!("cluster {known} was replaced by cluster {id}")));
        }
        if !self.topics_exist.load(Ordering::Relaxed) {
            cluster.ensure_topic(TOPIC, Self::parts().len().try_into().unwrap_or(1), SETTINGS).await?;
            self.topics_exist.store(true, Ordering::Relaxed);
        }
        Ok(cluster)
    }

    /// Records an error. The topic may have been deleted, so the next connection creates it again.
    pub(super) fn failed(&self, failure: &ClientError) {
        self.topics_exist.store(false, Ordering::Relaxed);
        *self.last_failure.lock() = Some(failure.to_string());
    }

    pub(super) fn last_failure(&self) -> Option<String> {
        self.last_failure.lock().clone()
    }

    pub(super) fn other_cluster(&self) -> Option<String> {
        self.other_cluster.lock().clone()
    }

    /// Makes the writers stop after their current transaction.
    pub(super) fn close(&self) {
        self.closing.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Relaxed)
    }

    pub(super) fn acks(&self) -> Acks {
        self.acks.lock().clone()
    }

    pub(super) fn transactional_id(&self, writer: usize) -> String {
        format!("demo-verify-{}-{writer}", self.acks.lock().name)
    }

    /// Returns a series name for a writer's new producer, which has ended any open transaction of the previous
    /// producer.
    pub(super) fn begin(&self, writer: usize) -> String {
        let mut acks = self.acks.lock();
        acks.series.values_mut().filter(|entry| entry.writer == writer).for_each(|entry| entry.finished = true);
        acks.name_series()
    }

    /// Registers the series before a commit is sent, because its records may be visible from then on.
    pub(super) fn before_commit(&self, series: &str, writer: usize) {
        self.acks.lock().series.entry(series.to_owned()).or_insert_with(|| Series::new(writer));
    }

    /// Records that the series' next transaction, with its records at these offsets, was acknowledged.
    pub(super) fn record_ack(&self, series: &str, at: [i64; PARTS]) {
        if let Some(entry) = self.acks.lock().series.get_mut(series) {
            entry.answered = entry.answered.saturating_add(1);
            entry.at = at;
        }
    }

    pub(super) fn series(&self) -> SortedMap<String, Series> {
        self.acks.lock().series.clone()
    }

    /// Drops the series whose records are all below these log start offsets.
    pub(super) fn forget(&self, starts: &[i64; PARTS]) {
        self.acks.lock().forget(starts);
    }
}
