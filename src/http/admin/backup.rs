//! `/v1/backup/…`, which `oncelog backup` calls while it copies a running broker's files.

use std::path::Path;

use oncelog_admin_api::{BackupLease, BackupPartition, BackupSnapshot, BackupStep, TruncatedSegment};
use oncelog_engine::access::Operation;
use oncelog_engine::log::epochs::topic_id_text;
use oncelog_runtime::owners::backup::{BackupFiles, BackupPoint, BackupRefusal, LEASE_MS, TailTruncation, identity_of};

use super::BrokerOps;
use crate::ApiError;
use crate::ApiResult;
use crate::caller::Requester;
use crate::query::{Parameter, Query, decoded};
use crate::response::SHUTTING_DOWN;
use crate::routes::{ADMIN, Audit, HttpRoute, Sent, Site, change};

/// Kafka has no such request, so a backup needs Alter on the cluster, which can grant all other rights.
pub(super) const ROUTES: &[HttpRoute] = &[ADMIN.post("/v1/backup/{step..}", |site, caller, [step, ..], sent| {
    change(
        Audit::new("backup", step).only_if_denied(),
        caller.needs_on_cluster(Operation::Alter),
        execute(site, step, sent),
    )
})];

/// Parses the last path segment and the query string.
fn parse_step(name: &str, query: Query<'_>) -> Result<BackupStep, String> {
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
        "begin" => Ok(BackupStep::Begin),
        "renew" => Ok(BackupStep::Renew { backup: which()?, meta_copied }),
        "end" => Ok(BackupStep::End { backup: which()? }),
        _ => Err(format!("{name} is not known: use begin, renew or end")),
    }
}

/// Executes one step. The beginning and the end are logged with the operator's name.
async fn execute(site: &Site, name: &str, sent: Sent<'_>) -> ApiResult {
    let Requester { operator, address } = sent.requester;
    let step = parse_step(name, sent.query()?).map_err(ApiError::invalid)?;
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

impl BrokerOps {
    fn describe_snapshot(&self, snapshot: BackupPoint) -> Result<BackupSnapshot, String> {
        let BackupPoint { number, wall_ms, pause, log_bytes, parts } = snapshot;
        let root = &self.config.data_dir;
        let failed = |error: std::io::Error| format!("{}: {error}", root.display());
        let identity = identity_of(root).map_err(failed)?;
        Ok(BackupSnapshot {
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

fn partition_files(BackupFiles { dir, topic, span }: BackupFiles) -> BackupPartition {
    BackupPartition {
        dir: text(&dir),
        topic_id: topic_id_text(topic),
        first: span.first,
        active: span.active,
        bytes: span.bytes,
        end: span.end,
    }
}

fn cut_segment(TailTruncation { dir, topic, base, position }: TailTruncation) -> TruncatedSegment {
    TruncatedSegment { dir: text(&dir), topic_id: topic_id_text(topic), base, bytes: position }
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
            assert_eq!(parse_step(name, Query::of(query)), Ok(step));
        }
        for (name, query) in [("end", ""), ("renew", "backup=x"), ("stop", "backup=1"), ("end", "backup=1&force=1")] {
            assert!(parse_step(name, Query::of(query)).is_err(), "{name}?{query}");
        }
    }
}
