//! The lease under which the broker keeps the files that a backup needs. A thread renews it until the copy is done.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::Mutex;
use serde::de::DeserializeOwned;

use oncelog_admin_api::client::{AdminEndpoint, AdminError, AdminRequest, RESPONSE_TIMEOUT, call_admin};
use oncelog_admin_api::{BackupLease, BackupSnapshot, BackupStep};

const RENEW_INTERVAL: Duration = Duration::from_secs(5);
/// How long the broker may take to find a consistent point in time.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(120);
/// How long the broker may take to delete the files that it kept for the backup.
const END_TIMEOUT: Duration = Duration::from_secs(60);

/// How to reach the broker's admin port.
#[derive(Clone)]
pub struct AdminAccess {
    pub port: AdminEndpoint,
    /// The name of the operator, which is sent with each request.
    pub operator: String,
}

pub(super) struct Lease {
    admin: AdminAccess,
    backup: i64,
    /// The reason why a renewal failed.
    failure: Arc<Mutex<Option<String>>>,
    interrupted: Arc<AtomicBool>,
    renewing: Option<(Sender<()>, JoinHandle<()>)>,
}

impl Lease {
    /// Asks the broker to begin a backup. A signal sets `interrupted` to cancel it.
    pub(super) fn begin(admin: &AdminAccess, interrupted: Arc<AtomicBool>) -> Result<(Self, BackupSnapshot), String> {
        let begun: BackupSnapshot = send_step(admin, BackupStep::Begin, BEGIN_TIMEOUT)?;
        let backup = begun.backup;
        let failure = Arc::new(Mutex::new(None));
        let (end, ended) = channel::<()>();
        let thread_admin = admin.clone();
        let thread_failure = Arc::clone(&failure);
        let renewing = std::thread::spawn(move || {
            while ended.recv_timeout(RENEW_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let renewed = send_step::<BackupLease>(
                    &thread_admin,
                    BackupStep::Renew { backup, meta_copied: false },
                    RESPONSE_TIMEOUT,
                );
                if let Err(why) = renewed {
                    *thread_failure.lock() = Some(why);
                    return;
                }
            }
        });
        let admin = admin.clone();
        Ok((Self { admin, backup, failure, interrupted, renewing: Some((end, renewing)) }, begun))
    }

    /// Fails if the backup was interrupted or the lease was lost.
    pub(super) fn check_active(&self) -> Result<(), String> {
        if self.interrupted.load(Ordering::Relaxed) {
            return Err("interrupted".to_owned());
        }
        let failure = self.failure.lock().clone();
        failure
            .map_or(Ok(()), |why| Err(format!("the broker no longer holds the backup, so the copy is removed: {why}")))
    }

    /// Reports that `meta.db` is copied, so that the broker may checkpoint it again.
    pub(super) fn release_meta(&self) -> Result<(), String> {
        let step = BackupStep::Renew { backup: self.backup, meta_copied: true };
        send_step::<BackupLease>(&self.admin, step, RESPONSE_TIMEOUT).map(drop)
    }

    /// Ends the lease. The copy is valid only if this succeeds, which proves that the lease held throughout.
    pub(super) fn end(mut self) -> Result<BackupLease, String> {
        self.stop_renewing();
        send_step(&self.admin, BackupStep::End { backup: self.backup }, END_TIMEOUT)
    }

    fn stop_renewing(&mut self) {
        if let Some((end, renewing)) = self.renewing.take() {
            drop(end);
            // The thread reports its error through `failure`.
            drop(renewing.join());
        }
    }
}

impl Drop for Lease {
    /// Ends an abandoned lease, so that the broker need not wait for it to expire.
    fn drop(&mut self) {
        if self.renewing.is_some() {
            self.stop_renewing();
            drop(send_step::<BackupLease>(&self.admin, BackupStep::End { backup: self.backup }, RESPONSE_TIMEOUT));
        }
    }
}

fn send_step<T: DeserializeOwned>(admin: &AdminAccess, step: BackupStep, timeout: Duration) -> Result<T, String> {
    let request = AdminRequest { method: "POST", path: &step.path(), operator: Some(&admin.operator) };
    let body = call_admin(&admin.port, &request, timeout).map_err(AdminError::with_advice)?.success()?;
    serde_json::from_str(&body).map_err(|error| format!("the broker's response is invalid: {error}"))
}
