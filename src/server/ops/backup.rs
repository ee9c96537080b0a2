//! Backups, for the command that makes them.

use std::path::Path;

use super::Ops;
use crate::engine::log::epochs::topic_id_text;
use crate::http::backup::{BackupLease, BackupResponse, BackupStart, BackupStep, CutSegment, PartitionFiles};
use crate::http::v1::{OpsError, Requester, SHUTTING_DOWN};
use crate::runtime::backup::{BackupFiles, BackupPoint, BackupRefusal, LEASE_MS, TailCut};
use crate::store::disk::Disk;
use crate::store::os_disk::OsDisk;

impl Ops {
    /// Does it, and says who asked for it.
    pub(super) async fn carry_out_backup(&self, step: BackupStep, who: Requester) -> Result<BackupResponse, OpsError> {
        let Requester { operator, address } = who;
        match step {
            BackupStep::Begin => {
                let moment = self.broker.begin_backup().await.map_err(not_held)?;
                let (backup, pause_ms) = (moment.number, moment.pause.as_secs_f64() * 1_000.0);
                tracing::info!(backup, ?operator, address, pause_ms, "a backup begins");
                match self.begun(moment) {
                    Ok(begun) => Ok(BackupResponse::Begun(Box::new(begun))),
                    Err(why) => {
                        self.broker.end_backup(backup).map_err(not_held)?;
                        Err(OpsError::Unavailable(why))
                    }
                }
            }
            BackupStep::Renew { backup, meta_copied } => {
                self.broker.renew_backup(backup, meta_copied).map_err(not_held)?;
                Ok(BackupResponse::Held(BackupLease::default()))
            }
            BackupStep::End { backup } => {
                let cut = self.broker.end_backup(backup).map_err(not_held)?;
                tracing::info!(backup, ?operator, "a backup ends");
                Ok(BackupResponse::Held(BackupLease { cut: cut.into_iter().map(shown_cut).collect() }))
            }
        }
    }

    fn begun(&self, moment: BackupPoint) -> Result<BackupStart, String> {
        let BackupPoint { number, wall_ms, pause, log_bytes, parts } = moment;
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
            partitions: parts.into_iter().map(shown).collect(),
        })
    }
}

fn shown(BackupFiles { dir, topic, span }: BackupFiles) -> PartitionFiles {
    PartitionFiles {
        dir: text(&dir),
        topic_id: topic_id_text(topic),
        first: span.first,
        active: span.active,
        bytes: span.bytes,
        end: span.end,
    }
}

fn shown_cut(TailCut { dir, topic, base, position }: TailCut) -> CutSegment {
    CutSegment { dir: text(&dir), topic_id: topic_id_text(topic), base, bytes: position }
}

fn text(dir: &Path) -> String {
    dir.display().to_string()
}

fn not_held(why: BackupRefusal) -> OpsError {
    match why {
        BackupRefusal::Busy => OpsError::Conflict(
            "another backup is being made; one whose command was killed ends by itself within 30 s".to_owned(),
        ),
        BackupRefusal::NotIdle => OpsError::Unavailable(
            "partitions did not come to rest, as when large ones are opened after a crash: try again later".to_owned(),
        ),
        BackupRefusal::Expired => OpsError::Conflict(
            "this backup is over: the broker has restarted, had no room for what it kept, or did not hear of it for 30 s"
                .to_owned(),
        ),
        BackupRefusal::Unreadable(why) => OpsError::Unavailable(format!("{why}; a backup would lack this partition")),
        BackupRefusal::Stopping => OpsError::Unavailable(SHUTTING_DOWN.to_owned()),
    }
}
