//! A process that has started itself over and does not find its data: the volume was unmounted, or the directory moved. It
//! waits for them and says so, for a broker begun in the empty place would look as if all records were lost.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

use super::fingerprint::{DirFingerprint, TreeDigest};
use super::http_ports::http_tls;
use super::{StartError, bind};
use crate::config::Config;
use crate::http::backup::{BackupResponse, BackupStep};
use crate::http::faults::{FaultRequest, FaultResponse, FaultView};
use crate::http::v1::{
    Action, ActionReport, BlockedPartition, Filter, ListenerView, OpsError, Page, Requester, Transaction,
};
use crate::http::{Admin, Caller, Gate, Pending, Readiness};
use crate::metrics::Metrics;
use crate::store::disk::Disk;
use crate::store::meta::{accept_copy, read_cluster_id};
use crate::store::os_disk::OsDisk;

/// Between two looks.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Looks in a row that must find a copy as it was before it counts as whole: five seconds.
const STABLE_POLLS: u32 = 20;
/// Connections to the admin port that may wait to be accepted.
const BACKLOG: u32 = 64;

/// Returns when the data that the process had are where `data_dir` says. Until then the admin port is served, and nothing else.
///
/// # Errors
/// One sentence, if the admin port cannot be served.
pub(super) async fn wait_for_data(config: &Config, known: DirFingerprint) -> Result<(), StartError> {
    let mut watch = DirWatcher { root: &config.data_dir, known, last: None, still: 0 };
    let Some(why) = watch.absence() else { return Ok(()) };
    tracing::error!("{why}");
    let metrics = Metrics::new(config, &[]).map_err(|error| StartError(format!("metrics: {error}")))?;
    metrics.hide_state();
    let absent = Arc::new(WaitingAdmin { metrics, why: Mutex::new(why) });
    let failed = |error: io::Error| StartError(format!("admin.bind = {}: {error}", config.admin.bind));
    // Certificates that lie in the data directory went away with it. The port is never served without its TLS.
    let gate = http_tls("admin", config.admin.tls.as_ref()).map(|tls| Gate::new(config, tls, None));
    let listener = bind("admin.bind", &config.admin.bind)?.listen(BACKLOG).map_err(failed)?;
    let admin = listener.local_addr().map_err(failed)?;
    tracing::info!(%admin, data_dir = %config.data_dir.display(), "waiting for the data directory");
    let waiting = async {
        while let Some(why) = watch.absence() {
            let before = std::mem::replace(&mut *absent.why.lock(), why.clone());
            if before != why {
                tracing::error!("{why}");
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let (_serving, ended) = watch::channel(false);
    let serving = async {
        match gate {
            Ok(gate) => crate::http::serve(listener, Arc::clone(&absent) as Arc<dyn Admin>, gate, ended).await,
            Err(why) => {
                tracing::warn!("the admin port is closed until the data directory is back: {why}");
                drop(listener);
                std::future::pending().await
            }
        }
    };
    // What comes first ends the other, and with it the use of the port.
    tokio::select! {
        () = waiting => {}
        () = serving => {}
    }
    tracing::info!("the data directory is back");
    Ok(())
}

/// Looks at the place where the data were.
struct DirWatcher<'a> {
    root: &'a Path,
    known: DirFingerprint,
    /// What a copy held at the last look.
    last: Option<TreeDigest>,
    /// Looks in a row since which it has not changed.
    still: u32,
}

impl DirWatcher<'_> {
    /// Why the data cannot be opened, if it is for their absence. All else is for the start to say.
    fn absence(&mut self) -> Option<String> {
        let there = OsDisk::existing(self.root);
        let identity = there.as_ref().map(Disk::identity);
        if identity.is_ok_and(|found| found.is_ok_and(|found| found == self.known.identity)) {
            return None;
        }
        let found = match read_cluster_id(self.root) {
            Ok(Some(found)) if found == self.known.cluster_id && !self.known.went_away => return None,
            Err(_) if !self.known.went_away => return None,
            Ok(Some(found)) if found == self.known.cluster_id => match self.copy_problem(there.as_ref().ok()) {
                Some(wants) => wants.to_owned(),
                None => format!("a copy is there that cannot be opened ({})", accept_copy(self.root).err()?),
            },
            Ok(Some(found)) => format!("those of another one ({found}) are there"),
            Ok(None) => "there are none".to_owned(),
            // Half a copy looks like this too.
            Err(error) => format!("what is there cannot be read ({error})"),
        };
        self.known.went_away = true;
        Some(format!(
            "data_dir = {} does not hold the data of this broker (cluster id {}) any more, {found}: move or mount the directory \
             back and the broker goes on; to copy it, stop the broker first. Restart it to begin with what is there",
            self.root.display(),
            self.known.cluster_id
        ))
    }

    /// What a copy of the data still wants. Opened half-way it would lose the records that come later.
    fn copy_problem(&mut self, copy: Option<&OsDisk>) -> Option<&'static str> {
        let found = copy.and_then(|disk| TreeDigest::of(disk));
        self.still = if found == self.last { self.still.saturating_add(1) } else { 0 };
        self.last = found;
        match (self.known.logs, found) {
            (None, _) | (_, None) => Some("a copy is there, and it is not known whether it is whole"),
            (Some(logs), Some(tree)) if !logs.are_in(&tree.logs) => Some("a copy is there that is not whole"),
            (Some(_), Some(_)) if self.still < STABLE_POLLS => Some("a copy is there that changed a moment ago"),
            (Some(_), Some(_)) if !copy.is_some_and(|copy| self.known.is_older_than(copy)) => {
                Some("a copy is there that was begun while this broker still wrote")
            }
            (Some(_), Some(_)) => None,
        }
    }
}

/// The admin port of a broker without data.
struct WaitingAdmin {
    metrics: Metrics,
    why: Mutex<String>,
}

impl Admin for WaitingAdmin {
    fn readiness(&self) -> Readiness {
        Readiness { ready: false, reasons: vec![self.why.lock().clone()] }
    }

    fn before_scrape(&self) -> Pending<'_, ()> {
        Box::pin(async {})
    }

    fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    fn transactions(&self, _: Filter, _: Caller) -> Pending<'_, Result<Page<Transaction>, OpsError>> {
        Box::pin(async { Err(OpsError::Unavailable(self.why.lock().clone())) })
    }

    fn transaction(&self, _: String) -> Pending<'_, Result<Transaction, OpsError>> {
        Box::pin(async { Err(OpsError::Unavailable(self.why.lock().clone())) })
    }

    fn blocked(&self, _: Caller) -> Pending<'_, Result<Page<BlockedPartition>, OpsError>> {
        Box::pin(async { Err(OpsError::Unavailable(self.why.lock().clone())) })
    }

    fn listeners(&self) -> Vec<ListenerView> {
        Vec::new()
    }

    fn act(&self, _: Action, _: String, _: Requester, _: Caller) -> Pending<'_, Result<ActionReport, OpsError>> {
        Box::pin(async { Err(OpsError::Unavailable(self.why.lock().clone())) })
    }

    fn backup(&self, _: BackupStep, _: Requester) -> Pending<'_, Result<BackupResponse, OpsError>> {
        Box::pin(async { Err(OpsError::Unavailable(self.why.lock().clone())) })
    }

    fn faults(&self) -> Option<Page<FaultView>> {
        Some(Page { total: 0, items: Vec::new() })
    }

    fn fault(&self, _: FaultRequest, _: Requester) -> Pending<'_, Result<FaultResponse, OpsError>> {
        Box::pin(async { Err(OpsError::Unavailable(self.why.lock().clone())) })
    }
}
