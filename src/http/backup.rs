//! `/v1/backup/…`: what `oncelog backup` asks while it copies the files of a broker that serves.

use serde::{Deserialize, Serialize};

use super::v1::decoded;

/// What is wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupStep {
    /// Say what there is at this moment, and keep it.
    Begin,
    /// It goes on.
    Renew {
        /// Which backup.
        backup: i64,
        /// `meta.db` is copied, and may change again.
        meta_copied: bool,
    },
    /// Everything is copied, or nothing more will be.
    End {
        /// Which backup.
        backup: i64,
    },
}

/// What came of it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum BackupResponse {
    /// It has begun.
    Begun(Box<BackupStart>),
    /// It was held all the time until now.
    Held(BackupLease),
}

/// A moment, and what belongs to it.
#[derive(Debug, Serialize, Deserialize)]
pub struct BackupStart {
    /// Which backup this is: to be said with all that follows.
    pub backup: i64,
    /// It is over if nothing is heard of it for so long.
    pub lease_ms: i64,
    /// The moment, wall clock.
    pub moment_unix_ms: i64,
    /// How long everything stood still for it.
    pub pause_ms: f64,
    /// The cluster's id.
    pub cluster_id: String,
    /// The release that wrote the files.
    pub release: String,
    /// Where they are.
    pub data_dir: String,
    /// What that directory has in common with no other.
    pub identity: String,
    /// How much of the front of `meta.db-wal` belongs to the moment.
    pub meta_log_bytes: u64,
    /// Partitions that have files.
    pub partitions: Vec<PartitionFiles>,
}

/// A partition's files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionFiles {
    /// The directory's name.
    pub dir: String,
    /// The topic's id, as Kafka's tools print it.
    pub topic_id: String,
    /// First offset of the oldest segment.
    pub first: i64,
    /// First offset of the segment that is written to.
    pub active: i64,
    /// How much of the front of that one belongs to the moment.
    pub bytes: u64,
    /// The log's end; `null` of a partition that has not been used since the start.
    pub end: Option<i64>,
}

/// What is known of a backup that is still held.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct BackupLease {
    /// Segments whose end was cut off since the moment; a crash had torn it.
    pub cut: Vec<CutSegment>,
}

/// A segment that is to be cut in the copy too.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CutSegment {
    /// The partition's directory.
    pub dir: String,
    /// Its topic.
    pub topic_id: String,
    /// First offset of the segment.
    pub base: i64,
    /// Where it ends.
    pub bytes: u64,
}

impl BackupStep {
    /// Reads the last piece of an address, and its query.
    ///
    /// # Errors
    /// What is not understood.
    pub(super) fn of(name: &str, query: &str) -> Result<Self, String> {
        let (mut backup, mut meta_copied) = (None, false);
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (parameter, value) = pair.split_once('=').unwrap_or((pair, ""));
            match parameter {
                "backup" => backup = decoded(value)?.parse().ok(),
                "meta_copied" => meta_copied = value == "true",
                _ => return Err(format!("{parameter} is not a parameter: backup and meta_copied are")),
            }
        }
        let which = || backup.ok_or_else(|| format!("{name} needs backup=… with the number that begin answered"));
        match name {
            "begin" => Ok(Self::Begin),
            "renew" => Ok(Self::Renew { backup: which()?, meta_copied }),
            "end" => Ok(Self::End { backup: which()? }),
            _ => Err(format!("{name} is not known: begin, renew and end are")),
        }
    }

    /// The address at which it is asked for.
    #[must_use]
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
            assert_eq!(BackupStep::of(name, query), Ok(step));
        }
        for (name, query) in [("end", ""), ("renew", "backup=x"), ("stop", "backup=1"), ("end", "backup=1&force=1")] {
            assert!(BackupStep::of(name, query).is_err(), "{name}?{query}");
        }
    }
}
