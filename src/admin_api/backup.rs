//! The steps of `/v1/backup/…`, and what the broker tells the command that copies its files.

use serde::{Deserialize, Serialize};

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
pub struct BackupSnapshot {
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
    pub partitions: Vec<BackupPartition>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPartition {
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
    pub cut: Vec<TruncatedSegment>,
}

/// A segment that must be truncated in the copy too.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TruncatedSegment {
    /// The partition's directory.
    pub dir: String,
    pub topic_id: String,
    /// The base offset of the segment.
    pub base: i64,
    /// The length after truncation.
    pub bytes: u64,
}

impl BackupStep {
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
