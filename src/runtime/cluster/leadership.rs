//! What a running broker knows about its lead, and the work that keeps it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::report;
use crate::config::{Cluster, DatabaseReplication};
use crate::metrics::Metrics;
use crate::runtime::broker::Broker;
use crate::runtime::messages::Command;
use crate::store::StoreError;
use crate::store::cluster::Writer;

const NO_STANDBY: &str = "the database has no synchronous standby, so losing its machine loses acknowledged records: set \
                          synchronous_standby_names, or cluster.database_replication if that is intended";

pub struct Leadership {
    pub writer: Arc<Writer>,
    lease_ms: i64,
    wants_standby: bool,
    lacks_standby: AtomicBool,
    /// Why the last step of a checkpoint has failed, if it has.
    checkpoint_problem: Mutex<Option<String>>,
    lease_passed: Notify,
}

impl Leadership {
    pub fn new(writer: Arc<Writer>, settings: &Cluster) -> Self {
        let (lease_ms, wants_standby) =
            (settings.lease_ms, settings.database_replication == DatabaseReplication::Standby);
        Self {
            writer,
            lease_ms,
            wants_standby,
            lacks_standby: AtomicBool::new(false),
            checkpoint_problem: Mutex::new(None),
            lease_passed: Notify::new(),
        }
    }

    /// Whether no append has succeeded for a lease, so that another broker may be leading. Safety does not depend on this.
    /// It only sends clients to look for that broker.
    pub fn is_cut_off(&self) -> bool {
        self.writer.mirror().now().mono_ms.saturating_sub(self.writer.renewed_mono_ms()) > self.lease_ms
    }

    /// Resolves with the reason at a [`check_lease`](Self::check_lease) that finds this broker cut off.
    pub async fn cut_off(&self) -> String {
        loop {
            self.lease_passed.notified().await;
            if let Some(why) = self.outage() {
                return why;
            }
        }
    }

    /// Call this often, on a thread that never waits for the database.
    pub fn check_lease(&self) {
        if self.is_cut_off() {
            self.lease_passed.notify_waiters();
        }
    }

    /// Confirms a group unless one was confirmed since `seen`, and returns the new position. Followers then see that this
    /// leader lives.
    pub fn heartbeat(&self, seen: i64) -> Result<i64, StoreError> {
        if self.writer.position() == seen {
            self.writer.confirm()?;
        }
        Ok(self.writer.position())
    }

    /// Renews this broker's row, and exports the state. An outage is left to the appends to report.
    pub fn announce(&self, metrics: &Metrics) -> Result<(), StoreError> {
        let answer = self.writer.announce();
        let roster = answer.iter().next();
        report(self.writer.mirror(), roster, metrics);
        metrics.set_leading(!self.is_cut_off(), self.writer.journal_bytes());
        let lacks = roster.map(|roster| self.wants_standby && !roster.has_synchronous_standby);
        if lacks.is_some_and(|lacks| !self.lacks_standby.swap(lacks, Ordering::Relaxed) && lacks) {
            tracing::warn!("{NO_STANDBY}");
        }
        self.writer.check()
    }

    pub(super) fn set_checkpoint_problem(&self, why: Option<String>) {
        match (std::mem::replace(&mut *self.checkpoint_problem.lock(), why.clone()), why) {
            (None, Some(why)) => tracing::warn!(why, "a checkpoint cannot go on, and is tried again"),
            (Some(_), None) => tracing::info!("checkpoints work again"),
            (None, None) | (Some(_), Some(_)) => {}
        }
    }

    pub fn checkpoint_problem(&self) -> Option<String> {
        self.checkpoint_problem.lock().clone()
    }

    /// Why the broker cannot serve, if it cannot.
    pub fn outage(&self) -> Option<String> {
        let why = || self.writer.outage().unwrap_or_else(|| "it does not confirm commits".to_owned());
        self.is_cut_off().then(|| format!("this broker is cut off from the database: {}", why()))
    }

    /// Returns the warnings for the operator.
    pub fn alarms(&self) -> Vec<String> {
        let checkpoint =
            self.checkpoint_problem().map(|why| format!("the journal grows, because a checkpoint cannot go on: {why}"));
        checkpoint
            .into_iter()
            .chain(self.lacks_standby.load(Ordering::Relaxed).then(|| NO_STANDBY.to_owned()))
            .collect()
    }
}

impl Broker {
    /// In cluster mode, waits for a group that is formed after this call. An answer that a deposed leader could get wrong,
    /// such as a log's end or "out of range", must wait for that. Returns false if the broker is stopping.
    pub async fn confirm_lead(&self) -> bool {
        self.leadership().is_none() || Box::pin(self.request(Command::Confirm)).await.is_ok()
    }
}
