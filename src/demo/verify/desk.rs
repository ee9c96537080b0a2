//! What writers and the reader share: where the broker is, and what it has answered.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::account::Account;
use super::judge::{PARTS, Series};
use crate::client::{Bootstrap, ClientError, Cluster, PartitionName};

/// How long one answer may take.
const PATIENCE: Duration = Duration::from_secs(15);
const TOPIC: &str = "demo-verify";
/// Old segments go when a partition has more than 64 MiB: some hours of this load.
const SETTINGS: &[(&str, &str)] =
    &[("segment.bytes", "4194304"), ("retention.bytes", "67108864"), ("retention.ms", "-1")];

pub(super) struct Desk {
    bootstrap: Bootstrap,
    /// Whether the topic is there, as far as is known.
    made: AtomicBool,
    closing: AtomicBool,
    account: Mutex<Account>,
    /// The cluster that answers now, if it is not the account's.
    stranger: Mutex<Option<String>>,
    last_failure: Mutex<Option<String>>,
}

impl Desk {
    pub(super) fn new(bootstrap: Bootstrap, account: Account) -> Self {
        Self {
            bootstrap,
            made: AtomicBool::new(false),
            closing: AtomicBool::new(false),
            account: Mutex::new(account),
            stranger: Mutex::new(None),
            last_failure: Mutex::new(None),
        }
    }

    /// Each transaction writes to all of these.
    pub(super) fn parts() -> [PartitionName; PARTS] {
        [0, 1, 2].map(|index| PartitionName::new(TOPIC, index))
    }

    /// A connection to the cluster whose answers are remembered, which has the topic.
    pub(super) async fn connect(&self, client_id: &str) -> Result<Cluster, ClientError> {
        let mut cluster = Cluster::connect(&self.bootstrap, client_id, PATIENCE).await?;
        let id = cluster.id().await?;
        let known = self.account.lock().cluster_id.get_or_insert_with(|| id.clone()).clone();
        if known != id {
            *self.stranger.lock() = Some(id.clone());
            return Err(ClientError::Unreachable(format!("cluster {known} is not there any more, but {id}")));
        }
        if !self.made.load(Ordering::Relaxed) {
            cluster.ensure_topic(TOPIC, Self::parts().len().try_into().unwrap_or(1), SETTINGS).await?;
            self.made.store(true, Ordering::Relaxed);
        }
        Ok(cluster)
    }

    /// Something did not come about, and is begun again. Perhaps the topic is gone.
    pub(super) fn failed(&self, failure: &ClientError) {
        self.made.store(false, Ordering::Relaxed);
        *self.last_failure.lock() = Some(failure.to_string());
    }

    pub(super) fn last_failure(&self) -> Option<String> {
        self.last_failure.lock().clone()
    }

    /// The id of the cluster that answers in place of the account's.
    pub(super) fn stranger(&self) -> Option<String> {
        self.stranger.lock().clone()
    }

    /// Lets writers finish the transaction that they are at, and begin no other.
    pub(super) fn close(&self) {
        self.closing.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Relaxed)
    }

    pub(super) fn account(&self) -> Account {
        self.account.lock().clone()
    }

    pub(super) fn transactional_id(&self, writer: usize) -> String {
        format!("demo-verify-{}-{writer}", self.account.lock().name)
    }

    /// This writer has a new producer, which has ended all that the one before left open; gives the name of its series.
    pub(super) fn begin(&self, writer: usize) -> String {
        let mut account = self.account.lock();
        account.series.values_mut().filter(|own| own.writer == writer).for_each(|own| own.settled = true);
        account.name_series()
    }

    /// A commit is to be asked for, after which the series' next transaction may be there.
    pub(super) fn asks(&self, series: &str, writer: usize) {
        self.account.lock().series.entry(series.to_owned()).or_insert_with(|| Series::new(writer));
    }

    /// The commit of the series' next transaction, whose records are there, was answered.
    pub(super) fn answered(&self, series: &str, at: [i64; PARTS]) {
        if let Some(own) = self.account.lock().series.get_mut(series) {
            (own.answered, own.at) = (own.answered.saturating_add(1), at);
        }
    }

    pub(super) fn series(&self) -> BTreeMap<String, Series> {
        self.account.lock().series.clone()
    }

    /// Partitions begin here now.
    pub(super) fn forget(&self, starts: &[i64; PARTS]) {
        self.account.lock().forget(starts);
    }
}
