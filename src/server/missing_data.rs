//! Waits for a data directory that is missing after a self-restart, because it was moved or its volume unmounted.
//! Starting on the empty path would look to clients as if all records were lost.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

use oncelog_config::Config;
use oncelog_http::admin::{self, AdminAuthenticator, AdminState};
use oncelog_metrics::Metrics;
use oncelog_store::disk::Disk;
use oncelog_store::meta::{accept_copy, read_cluster_id};
use oncelog_store::os_disk::OsDisk;

use super::StartError;
use super::fingerprint::{DirFingerprint, TreeDigest};
use super::http_ports::http_tls;
use super::sockets::bind;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A copy counts as complete after this many polls without a change, which is five seconds.
const STABLE_POLLS: u32 = 20;
/// The listen backlog of the admin port.
const BACKLOG: u32 = 64;

/// Returns when the previous process's data is back at `data_dir`. Until then only the admin port is served.
pub(super) async fn wait_for_data(config: &Config, fingerprint: DirFingerprint) -> Result<(), StartError> {
    let mut watch = DirWatcher { root: &config.data_dir, fingerprint, last: None, stable_polls: 0 };
    let Some(why) = watch.absence() else { return Ok(()) };
    tracing::error!("{why}");
    let metrics = Metrics::new(config, &[]).map_err(|error| StartError(format!("metrics: {error}")))?;
    metrics.hide_state();
    let reported = Arc::new(Mutex::new(why));
    let state = AdminState::Waiting { metrics: Arc::new(metrics), why: Arc::clone(&reported), member: None };
    let failed = |error: io::Error| StartError(format!("admin.bind = {}: {error}", config.admin.bind));
    // Certificates in the data directory are missing too. The port is never served without its TLS.
    let gate = http_tls("admin", config.admin.tls.as_ref()).map(|tls| AdminAuthenticator::new(config, tls, None));
    let listener = bind("admin.bind", &config.admin.bind)?.listen(BACKLOG).map_err(failed)?;
    let admin = listener.local_addr().map_err(failed)?;
    tracing::info!(%admin, data_dir = %config.data_dir.display(), "waiting for the data directory");
    let waiting = async {
        while let Some(why) = watch.absence() {
            let before = std::mem::replace(&mut *reported.lock(), why.clone());
            if before != why {
                tracing::error!("{why}");
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let (_serving, ended) = watch::channel(false);
    let serving = async {
        match gate {
            Ok(gate) => admin::serve(listener, state, gate, ended).await,
            Err(why) => {
                tracing::warn!("the admin port is closed until the data directory is back: {why}");
                drop(listener);
                std::future::pending().await
            }
        }
    };
    // Leaving the `select!` drops the server, which frees the port for startup.
    tokio::select! {
        () = waiting => {}
        () = serving => {}
    }
    tracing::info!("the data directory is back");
    Ok(())
}

struct DirWatcher<'a> {
    root: &'a Path,
    fingerprint: DirFingerprint,
    /// The contents of a copy at the last poll.
    last: Option<TreeDigest>,
    /// The number of consecutive polls without a change.
    stable_polls: u32,
}

impl DirWatcher<'_> {
    /// Returns a message if the data is still missing. Other problems are left for startup to report.
    fn absence(&mut self) -> Option<String> {
        let disk = OsDisk::existing(self.root);
        let identity = disk.as_ref().map(Disk::identity);
        if identity.is_ok_and(|found| found.is_ok_and(|found| found == self.fingerprint.identity)) {
            return None;
        }
        let found = match read_cluster_id(self.root) {
            Ok(Some(found)) if found == self.fingerprint.cluster_id && !self.fingerprint.went_away => return None,
            Err(_) if !self.fingerprint.went_away => return None,
            Ok(Some(found)) if found == self.fingerprint.cluster_id => match self.copy_problem(disk.as_ref().ok()) {
                Some(problem) => problem.to_owned(),
                None => format!("a copy is there that cannot be opened ({})", accept_copy(self.root).err()?),
            },
            Ok(Some(found)) => format!("the data of another broker ({found}) is there"),
            Ok(None) => "there are none".to_owned(),
            // An incomplete copy also causes this error.
            Err(error) => format!("what is there cannot be read ({error})"),
        };
        self.fingerprint.went_away = true;
        Some(format!(
            "data_dir = {} does not hold the data of this broker (cluster id {}) any more, {found}: move or mount \
             the directory back and the broker continues; to copy it, stop the broker first. Restart it to begin \
             with what is there",
            self.root.display(),
            self.fingerprint.cluster_id
        ))
    }

    /// Returns why a copy cannot be used yet. Opening an incomplete copy would lose the records that are still to come.
    fn copy_problem(&mut self, copy: Option<&OsDisk>) -> Option<&'static str> {
        let found = copy.and_then(|disk| TreeDigest::of(disk));
        self.stable_polls = if found == self.last { self.stable_polls.saturating_add(1) } else { 0 };
        self.last = found;
        match (self.fingerprint.logs, found) {
            (None, _) | (_, None) => Some("a copy is there, and it may be incomplete"),
            (Some(logs), Some(tree)) if !logs.are_in(&tree.logs) => Some("an incomplete copy is there"),
            (Some(_), Some(_)) if self.stable_polls < STABLE_POLLS => Some("a copy is there that changed a moment ago"),
            (Some(_), Some(_)) if !copy.is_some_and(|copy| self.fingerprint.is_older_than(copy)) => {
                Some("a copy is there that was begun while this broker still wrote")
            }
            (Some(_), Some(_)) => None,
        }
    }
}
