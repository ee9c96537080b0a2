//! The [`Broker`] methods with which `oncelog backup` begins, renews and ends a backup.

use crate::broker::Broker;
use crate::messages::CoordinatorMessage;
use crate::owners::backup::{BackupFilesLookup, BackupPoint, BackupRefusal, TailTruncation};
use crate::scheduler::router::Router;
use oncelog_engine::{PartitionId, SortedMap};
use std::sync::Arc;
use std::time::Duration;

/// The pause between attempts to capture. Many are allowed, because a turn that recovers a partition can be slow.
const PAUSE: Duration = Duration::from_millis(25);
const TRIES: u32 = 2_000;
/// Bounds the wait for the coordinator's thread, which never replies after shutdown.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

impl Broker {
    /// Begins a backup. The files that it needs stay until it [ends](Self::end_backup).
    pub async fn begin_backup(&self) -> Result<BackupPoint, BackupRefusal> {
        if self.leadership().is_some() {
            return Err(BackupRefusal::Cluster);
        }
        let router = Arc::clone(self.router());
        let number = router.partitions.backups().begin(self.clock().now())?;
        let taken = self.request_capture(number).await;
        if taken.is_err() {
            self.end_backup(number)?;
        }
        taken
    }

    async fn request_capture(&self, number: i64) -> Result<BackupPoint, BackupRefusal> {
        let router = Arc::clone(self.router());
        // There may be thousands of unopened partitions. Their files do not change, so list them before blocking
        // writes.
        let unopened = crate::waiting::futures::blocking(move || unopened(&router)).await;
        let unopened = Arc::new(unopened.map_err(|_| BackupRefusal::Stopping)?);
        for _ in 0..TRIES {
            let taken = self.router().partitions.backups().request(number, Arc::clone(&unopened));
            self.router().to_coordinator(CoordinatorMessage::Wake);
            let taken = tokio::time::timeout(REPLY_TIMEOUT, taken).await.map_err(|_| BackupRefusal::Stopping)?;
            if let Some(taken) = taken.map_err(|_| BackupRefusal::Stopping)? {
                return taken.map_err(BackupRefusal::Unreadable);
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(BackupRefusal::NotIdle)
    }

    /// Renews the lease. With `meta_copied`, `meta.db` may change again. After an error the copy is unusable.
    pub fn renew_backup(&self, number: i64, meta_copied: bool) -> Result<(), BackupRefusal> {
        self.router().partitions.backups().renew(number, meta_copied, self.clock().now())
    }

    /// Ends a backup and returns the tails that were truncated since its point. After an error the copy is unusable.
    pub fn end_backup(&self, number: i64) -> Result<Vec<TailTruncation>, BackupRefusal> {
        let router = Arc::clone(self.router());
        let mut ended = router.partitions.backups().end(number)?;
        let cuts = std::mem::take(&mut ended.cuts);
        // Large files take long to remove, so the caller does not wait.
        drop(crate::waiting::futures::blocking(move || ended.remove_retained(|part| router.unlink_kept_files(part))));
        Ok(cuts)
    }
}

/// Lists the files of the partitions that have not been opened since startup.
fn unopened(router: &Router) -> SortedMap<PartitionId, BackupFilesLookup> {
    let starts = router.partitions.starts();
    let slots = router.partitions.all().into_iter();
    slots.filter_map(|(part, slot)| Some((part, router.partitions.unopened(&slot)?.locate(starts)))).collect()
}
