//! The fingerprint of a data directory. A process that restarts itself passes it on, so that the next one can recognize
//! the directory or a complete copy of it.

use std::io;
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use oncelog_engine::Now;
use oncelog_engine::log::segments::{FileKind, parse_file_name};
use oncelog_store::disk::Disk;
use oncelog_store::journal::{FILES, is_journal_file};
use oncelog_store::log::is_partition;

/// The data directory of this process.
pub(super) struct ServedDir {
    cluster_id: String,
    identity: String,
    disk: Arc<dyn Disk>,
}

impl ServedDir {
    pub(super) fn new(cluster_id: &str, disk: &Arc<dyn Disk>) -> Self {
        let identity = disk.identity().unwrap_or_default();
        Self { cluster_id: cluster_id.to_owned(), identity, disk: Arc::clone(disk) }
    }

    /// Takes the fingerprint. It lists the files only if the directory has moved, because a failed disk may hang.
    pub(super) fn fingerprint(&self, now: Now) -> DirFingerprint {
        let disk = &*self.disk;
        let is_moved = disk.is_in_place().is_ok_and(|is_in_place| !is_in_place);
        // An emptied directory no longer shows what it held.
        let is_emptied = disk.exists(Path::new("meta.db")).is_ok_and(|exists| !exists);
        let logs = if is_moved && !is_emptied { TreeDigest::of(disk).map(|tree| tree.logs) } else { None };
        let cluster_id = self.cluster_id.clone();
        let identity = self.identity.clone();
        DirFingerprint { cluster_id, identity, went_away: is_moved || is_emptied, logs, left_ms: now.wall_ms }
    }
}

/// Identifies the data directory of the previous process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DirFingerprint {
    pub(super) cluster_id: String,
    /// See [`Disk::identity`].
    pub(super) identity: String,
    /// Whether the directory was moved or emptied. If so, its path may now hold an incomplete copy.
    pub(super) went_away: bool,
    /// The directory's logs, if it was moved and could still be listed.
    pub(super) logs: Option<LogsDigest>,
    /// The wall-clock time at which the process stopped writing.
    pub(super) left_ms: i64,
}

/// How far the clock of file systems may be behind.
const TICK_MS: i64 = 10;

impl DirFingerprint {
    /// Whether the copies of `meta.db` and the journal were created after the last write. Logs are compared by size.
    pub(super) fn is_older_than(&self, copy: &dyn Disk) -> bool {
        ["meta.db", "meta.db-wal"].iter().chain(&FILES).all(|name| match copy.created_ns(Path::new(name)) {
            Ok(Some(born_ns)) => born_ns / 1_000_000 >= self.left_ms.saturating_sub(TICK_MS),
            Ok(None) | Err(_) => true,
        })
    }
}

/// A summary of the files that hold records: segments and the journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct LogsDigest {
    /// A checksum of the names, which would be too long for an environment variable.
    names: u32,
    files: u64,
    bytes: u64,
}

impl LogsDigest {
    /// Whether `copy` has the same files as these logs, and at least as many bytes.
    pub(super) fn are_in(&self, copy: &Self) -> bool {
        (self.names, self.files) == (copy.names, copy.files) && self.bytes <= copy.bytes
    }
}

/// A summary of all files in a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct TreeDigest {
    pub(super) logs: LogsDigest,
    /// A checksum of all names, sizes and times.
    state: u32,
}

impl TreeDigest {
    /// Returns `None` if the directory cannot be read.
    pub(super) fn of(disk: &dyn Disk) -> Option<Self> {
        let mut tree = Self::default();
        for name in disk.list(Path::new("")).ok()? {
            let path = Path::new(&name);
            tree.add(disk, path, is_journal_file(&name));
            let files = match disk.list(path) {
                // A digest without this partition would accept a copy that lacks it.
                Err(error) if is_partition(&name) && error.kind() != io::ErrorKind::NotADirectory => return None,
                files => files.unwrap_or_default(),
            };
            for file in files {
                let is_log = is_partition(&name) && matches!(parse_file_name(&file), Some((_, FileKind::Log)));
                tree.add(disk, &path.join(file), is_log);
            }
        }
        Some(tree)
    }

    fn add(&mut self, disk: &dyn Disk, path: &Path, is_log: bool) {
        let size = disk.size(path).unwrap_or(0);
        let modified_ms = disk.modified_ms(path).unwrap_or(0);
        let name = path.as_os_str().as_encoded_bytes();
        for part in [name, &[0], &size.to_be_bytes(), &modified_ms.to_be_bytes()] {
            self.state = crc32c::crc32c_append(self.state, part);
        }
        // An empty segment counts too, because its name holds the partition's next offset.
        if is_log {
            self.logs.names = crc32c::crc32c_append(crc32c::crc32c_append(self.logs.names, name), &[0]);
            self.logs.files = self.logs.files.saturating_add(1);
            self.logs.bytes = self.logs.bytes.saturating_add(size);
        }
    }
}

#[cfg(test)]
mod tests;
