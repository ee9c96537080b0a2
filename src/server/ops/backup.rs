//! Handles the requests of `oncelog backup`.

use std::path::Path;

use super::Ops;
use crate::engine::log::epochs::topic_id_text;
use crate::http::backup::{BackupLease, BackupResponse, BackupStart, BackupStep, CutSegment, PartitionFiles};
use crate::http::v1::{OpsError, Requester, SHUTTING_DOWN};
use crate::runtime::backup::{BackupFiles, BackupPoint, BackupRefusal, LEASE_MS, TailCut};
use crate::store::disk::Disk;
use crate::store::os_disk::OsDisk;

impl Ops {
    /// Executes one step. The beginning and the end are logged with the operator's name.
    pub(super) async fn execute_backup_step(
        &self,
        step: BackupStep,
        requester: Requester,
    ) -> Result<BackupResponse, OpsError> {
        let Requester { operator, address } = requester;
        match step {
            BackupStep::Begin => {
                let snapshot = self.broker.begin_backup().await.map_err(backup_error)?;
                let (backup, pause_ms) = (snapshot.number, snapshot.pause.as_secs_f64() * 1_000.0);
                tracing::info!(backup, ?operator, address, pause_ms, "a backup begins");
                match self.describe_snapshot(snapshot) {
                    Ok(start) => Ok(BackupResponse::Begun(Box::new(start))),
                    Err(why) => {
                        self.broker.end_backup(backup).map_err(backup_error)?;
                        Err(OpsError::Unavailable(why))
                    }
                }
            }
            BackupStep::Renew { backup, meta_copied } => {
                self.broker.renew_backup(backup, meta_copied).map_err(backup_error)?;
                Ok(BackupResponse::Held(BackupLease::default()))
            }
            BackupStep::End { backup } => {
                let cut = self.broker.end_backup(backup).map_err(backup_error)?;
                tracing::info!(backup, ?operator, "a backup ends");
                Ok(BackupResponse::Held(BackupLease { cut: cut.into_iter().map(cut_segment).collect() }))
            }
        }
    }

    fn describe_snapshot(&self, snapshot: BackupPoint) -> Result<BackupStart, String> {
        let BackupPoint { number, wall_ms, pause, log_bytes, parts } = snapshot;
        let root = &self.config.data_dir;
        let failed = |error: std::io::Error| format!("{}: {error}", root.display());
        let identity = OsDisk::existing(root).and_then(|disk| disk.identity()).map_err(failed)?;
        Ok(BackupStart {
            backup: number,
            lease_ms: LEASE_MS,
            moment_unix_ms: wall_ms,
            pause_ms: pause.as_secs_f64() * 1_000.0,
            cluster_id: self.broker.identity().cluster_id.clone(),
            release: env!("CARGO_PKG_VERSION").to_owned(),
            data_dir: std::path::absolute(root).map_err(failed)?.display().to_string(),
            identity,
            meta_log_bytes: log_bytes,
            partitions: parts.into_iter().map(partition_files).collect(),
        })
    }
}

fn partition_files(BackupFiles { dir, topic, span }: BackupFiles) -> PartitionFiles {
    PartitionFiles {
        dir: text(&dir),
        topic_id: topic_id_text(topic),
        first: span.first,
        active: span.active,
        bytes: span.bytes,
        end: span.end,
    }
}

fn cut_segment(TailCut { dir, topic, base, position }: TailCut) -> CutSegment {
    CutSegment { dir: text(&dir), topic_id: topic_id_text(topic), base, bytes: position }
}

fn text(dir: &Path) -> String {
    dir.display().to_string()
}

fn backup_error(why: BackupRefusal) -> OpsError {
    match why {
        BackupRefusal::Busy => OpsError::Conflict(
            "another backup is being made; one whose command was killed ends by itself within 30 s".to_owned(),
        ),
        BackupRefusal::NotIdle => OpsError::Unavailable(
            "partitions could not be paused, as when large ones are opened after a crash: try again later".to_owned(),
        ),
        BackupRefusal::Expired => OpsError::Conflict(
            "this backup is over: the broker has restarted, ran out of disk space, or received no renewal for 30 s"
                .to_owned(),
        ),
        BackupRefusal::Unreadable(why) => OpsError::Unavailable(format!("{why}; a backup would lack this partition")),
        BackupRefusal::Stopping => OpsError::Unavailable(SHUTTING_DOWN.to_owned()),
    }
}
