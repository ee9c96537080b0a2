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

/// The work that keeps the journal small.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Upkeep {
    Checkpoint,
    Trim,
}

impl Upkeep {
    const ALL: [Self; 2] = [Self::Checkpoint, Self::Trim];

    /// What to say when it begins to fail, and when it works again.
    fn phrases(self) -> (&'static str, &'static str) {
        match self {
            Self::Checkpoint => ("a checkpoint cannot go on", "checkpoints work again"),
            Self::Trim => ("trimming fails", "the journal is trimmed again"),
        }
    }
}

pub struct Leadership {
    pub writer: Arc<Writer>,
    lease_ms: i64,
    wants_standby: bool,
    lacks_standby: AtomicBool,
    checkpoint_problem: Mutex<Option<String>>,
    trim_problem: Mutex<Option<String>>,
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
            trim_problem: Mutex::new(None),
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

    fn problem_of(&self, upkeep: Upkeep) -> &Mutex<Option<String>> {
        match upkeep {
            Upkeep::Checkpoint => &self.checkpoint_problem,
            Upkeep::Trim => &self.trim_problem,
        }
    }

    pub(super) fn set_problem(&self, upkeep: Upkeep, why: Option<String>) {
        let (fails, works) = upkeep.phrases();
        match (std::mem::replace(&mut *self.problem_of(upkeep).lock(), why.clone()), why) {
            (None, Some(why)) => tracing::warn!(why, "{fails}, and is tried again"),
            (Some(_), None) => tracing::info!("{works}"),
            (None, None) | (Some(_), Some(_)) => {}
        }
    }

    /// Why the last step of that work has failed, if it has.
    pub fn problem(&self, upkeep: Upkeep) -> Option<String> {
        self.problem_of(upkeep).lock().clone()
    }

    /// Why the broker cannot serve, if it cannot.
    pub fn outage(&self) -> Option<String> {
        let why = || self.writer.outage().unwrap_or_else(|| "it does not confirm commits".to_owned());
        self.is_cut_off().then(|| format!("this broker is cut off from the database: {}", why()))
    }

    /// Returns the warnings for the operator.
    pub fn alarms(&self) -> Vec<String> {
        let grows = |upkeep: Upkeep| {
            self.problem(upkeep).map(|why| format!("the journal grows, because {}: {why}", upkeep.phrases().0))
        };
        let standby = self.lacks_standby.load(Ordering::Relaxed).then(|| NO_STANDBY.to_owned());
        Upkeep::ALL.into_iter().filter_map(grows).chain(standby).collect()
    }
}

impl Broker {
    /// In cluster mode, waits for a group that is formed after this call. An answer that a deposed leader could get wrong,
    /// such as a log's end or "out of range", must wait for that. Returns false if the broker is stopping.
    pub async fn confirm_lead(&self) -> bool {
        self.leadership().is_none() || Box::pin(self.request(Command::Confirm)).await.is_ok()
    }
}
