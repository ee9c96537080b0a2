//! `/v1/backup/…`, which `oncelog backup` calls while it copies a running broker's files.

use std::path::Path;

use serde::{Deserialize, Serialize};

use oncelog_engine::access::Operation;
use oncelog_engine::log::epochs::topic_id_text;
use oncelog_runtime::owners::backup::{BackupFiles, BackupPoint, BackupRefusal, LEASE_MS, TailCut, identity_of};

use super::Ops;
use crate::ApiError;
use crate::console::ApiResult;
use crate::query::{Parameter, Query, decoded};
use crate::routes::{ADMIN, Audit, Route, Sent, Site, change};
use crate::v1::{Requester, SHUTTING_DOWN};

/// Kafka has no such request, so a backup needs Alter on the cluster, which can grant all other rights.
pub(super) const ROUTES: &[Route] = &[ADMIN.post("/v1/backup/{step..}", |site, caller, [step, ..], sent| {
    change(
        Audit::new("backup", step).only_if_denied(),
        caller.needs_on_cluster(Operation::Alter),
        execute(site, step, sent),
    )
})];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupStep {
    /// Takes a snapshot of the file sizes, and keeps the files from being deleted.
    Begin,
    /// Extends the lease.
    Renew {
        backup: i64,
        /// `meta.db` has been copied and may change again.
        meta_copied: bool,
    },
    /// Releases the files, because the copy is complete or was abandoned.
    End { backup: i64 },
}

/// The snapshot that a backup copies.
#[derive(Debug, Serialize, Deserialize)]
pub struct BackupStart {
    /// The backup's id, which later requests must include.
    pub backup: i64,
    /// The backup expires unless it is renewed within this time.
    pub lease_ms: i64,
    /// The time of the snapshot.
    pub moment_unix_ms: i64,
    /// How long writes were paused for the snapshot.
    pub pause_ms: f64,
    pub cluster_id: String,
    /// The release that wrote the files.
    pub release: String,
    pub data_dir: String,
    /// A value that is unique to the data directory.
    pub identity: String,
    /// The length of `meta.db-wal` at the snapshot.
    pub meta_log_bytes: u64,
    /// Partitions that have files.
    pub partitions: Vec<PartitionFiles>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionFiles {
    /// The directory's name.
    pub dir: String,
    /// The topic's id, as Kafka's tools print it.
    pub topic_id: String,
    /// The base offset of the oldest segment.
    pub first: i64,
    /// The base offset of the active segment.
    pub active: i64,
    /// The length of the active segment at the snapshot.
    pub bytes: u64,
    /// The log end offset, or `null` if the partition has not been used since startup.
    pub end: Option<i64>,
}

/// The state of a backup whose lease is valid.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct BackupLease {
    /// The segments that were truncated since the snapshot, because a crash had left a torn write.
    pub cut: Vec<CutSegment>,
}

/// A segment that must be truncated in the copy too.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CutSegment {
    /// The partition's directory.
    pub dir: String,
    pub topic_id: String,
    /// The base offset of the segment.
    pub base: i64,
    /// The length after truncation.
    pub bytes: u64,
}

impl BackupStep {
    /// Parses the last path segment and the query string.
    fn of(name: &str, query: Query<'_>) -> Result<Self, String> {
        let mut backup = None;
        let mut meta_copied = false;
        for Parameter { name: parameter, written } in query.0 {
            let value = written.unwrap_or_default();
            match parameter {
                "backup" => backup = decoded(value)?.parse().ok(),
                "meta_copied" => meta_copied = value == "true",
                _ => return Err(format!("{parameter} is not a parameter: use backup or meta_copied")),
            }
        }
        let which = || backup.ok_or_else(|| format!("{name} needs backup=… with the number that begin returned"));
        match name {
            "begin" => Ok(Self::Begin),
            "renew" => Ok(Self::Renew { backup: which()?, meta_copied }),
            "end" => Ok(Self::End { backup: which()? }),
            _ => Err(format!("{name} is not known: use begin, renew or end")),
        }
    }

    /// Returns the path and query string of this request.
    pub fn path(&self) -> String {
        match self {
            Self::Begin => "/v1/backup/begin".to_owned(),
            Self::Renew { backup, meta_copied } => {
                format!("/v1/backup/renew?backup={backup}&meta_copied={meta_copied}")
            }
            Self::End { backup } => format!("/v1/backup/end?backup={backup}"),
        }
    }
}

/// Executes one step. The beginning and the end are logged with the operator's name.
async fn execute(site: &Site, name: &str, sent: Sent<'_>) -> ApiResult {
    let Requester { operator, address } = sent.requester;
    let step = BackupStep::of(name, sent.query()?).map_err(ApiError::invalid)?;
    let ops = site.ops()?;
    match step {
        BackupStep::Begin => {
            let snapshot = ops.broker.begin_backup().await.map_err(backup_error)?;
            let backup = snapshot.number;
            let pause_ms = snapshot.pause.as_secs_f64() * 1_000.0;
            tracing::info!(backup, operator, address, pause_ms, "a backup begins");
            match ops.describe_snapshot(snapshot) {
                Ok(start) => site.reply(start),
                Err(why) => {
                    ops.broker.end_backup(backup).map_err(backup_error)?;
                    Err(ApiError::unavailable(why))
                }
            }
        }
        BackupStep::Renew { backup, meta_copied } => {
            ops.broker.renew_backup(backup, meta_copied).map_err(backup_error)?;
            site.reply(BackupLease::default())
        }
        BackupStep::End { backup } => {
            let cut = ops.broker.end_backup(backup).map_err(backup_error)?;
            tracing::info!(backup, operator, "a backup ends");
            site.reply(BackupLease { cut: cut.into_iter().map(cut_segment).collect() })
        }
    }
}

impl Ops {
    fn describe_snapshot(&self, snapshot: BackupPoint) -> Result<BackupStart, String> {
        let BackupPoint { number, wall_ms, pause, log_bytes, parts } = snapshot;
        let root = &self.config.data_dir;
        let failed = |error: std::io::Error| format!("{}: {error}", root.display());
        let identity = identity_of(root).map_err(failed)?;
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

fn backup_error(why: BackupRefusal) -> ApiError {
    match why {
        BackupRefusal::Busy => {
            ApiError::conflict("another backup is being made; one whose command was killed ends by itself within 30 s")
        }
        BackupRefusal::NotIdle => ApiError::unavailable(
            "partitions could not be paused, as when large ones are opened after a crash: try again later",
        ),
        BackupRefusal::Expired => ApiError::conflict(
            "this backup is over: the broker has restarted, ran out of disk space, or received no renewal for 30 s",
        ),
        BackupRefusal::Unreadable(why) => ApiError::unavailable(format!("{why}; a backup would lack this partition")),
        BackupRefusal::Cluster => ApiError::conflict(
            "a broker in cluster mode has no files to copy: the checkpoints in its bucket are the backup, and `oncelog cluster export` writes an ordinary one",
        ),
        BackupRefusal::Stopping => ApiError::unavailable(SHUTTING_DOWN),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_read_as_they_are_written() {
        for step in [
            BackupStep::Begin,
            BackupStep::Renew { backup: 7, meta_copied: true },
            BackupStep::Renew { backup: 7, meta_copied: false },
            BackupStep::End { backup: -1 },
        ] {
            let path = step.path();
            let (path, query) = path.split_once('?').unwrap_or((&path, ""));
            let name = path.strip_prefix("/v1/backup/").unwrap();
            assert_eq!(BackupStep::of(name, Query::of(query)), Ok(step));
        }
        for (name, query) in [("end", ""), ("renew", "backup=x"), ("stop", "backup=1"), ("end", "backup=1&force=1")] {
            assert!(BackupStep::of(name, Query::of(query)).is_err(), "{name}?{query}");
        }
    }
}
