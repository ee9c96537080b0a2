//! `backup.json` lists the files of a backup. It is written last, so its presence proves that the backup finished.

use std::io::IoSlice;
use std::path::Path;

use serde::{Deserialize, Serialize};

use oncelog_engine::SortedSet;
use oncelog_store::disk::{Disk, read_file};

use super::META;
use super::copy::describe;

pub(super) const NAME: &str = "backup.json";
/// The version of the format that is written, and the newest that is read.
const FORMAT: u32 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Manifest {
    pub(super) format: u32,
    /// The release of the broker.
    pub(super) release: String,
    pub(super) cluster_id: String,
    /// The wall-clock time whose state the backup holds.
    pub(super) moment_unix_ms: i64,
    pub(super) partitions: usize,
    /// All files except the manifest itself.
    pub(super) files: Vec<BackupFile>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BackupFile {
    /// The path relative to the backup directory.
    pub(super) path: String,
    pub(super) bytes: u64,
    /// `None` for a closed segment that was linked and not read. Each of its batches has its own checksum.
    pub(super) crc32c: Option<u32>,
}

impl Manifest {
    pub(super) fn new(release: String, cluster_id: String, moment_unix_ms: i64, partitions: usize) -> Self {
        Self { format: FORMAT, release, cluster_id, moment_unix_ms, partitions, files: Vec::new() }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).sum()
    }

    pub(super) fn timestamp(&self) -> String {
        let time = jiff::Timestamp::from_millisecond(self.moment_unix_ms);
        time.map_or_else(|_| format!("{} ms", self.moment_unix_ms), |time| format!("{time:.0}"))
    }

    /// Writes the manifest into the backup and flushes it.
    pub(super) fn write(&self, to: &dyn Disk) -> Result<(), String> {
        let failed = |error: std::io::Error| format!("{NAME} cannot be written: {error}");
        let mut text = serde_json::to_vec_pretty(self).map_err(|error| format!("{NAME} cannot be written: {error}"))?;
        text.push(b'\n');
        let file = to.create(Path::new(NAME)).map_err(failed)?;
        file.write_at(&[IoSlice::new(&text)], 0).and_then(|()| file.sync_data()).map_err(failed)?;
        to.sync_dir(Path::new("")).map_err(failed)
    }

    pub(super) fn read(from: &dyn Disk, label: &Path) -> Result<Self, String> {
        let label = label.display();
        let bytes = read_file(from, Path::new(NAME), u64::MAX).map_err(|error| {
            if error.kind() == std::io::ErrorKind::NotFound {
                format!("{label} has no {NAME}: it is not a backup, or the backup was never finished")
            } else {
                format!("{label}/{NAME} cannot be read: {error}")
            }
        })?;
        let found: Self =
            serde_json::from_slice(&bytes).map_err(|error| format!("{label}/{NAME} is not understood: {error}"))?;
        if found.format > FORMAT {
            let release = &found.release;
            return Err(format!("{label} was made by a newer release: restore it with that one ({release})"));
        }
        found.check().map_err(|why| format!("{label}/{NAME} is not what oncelog backup wrote: {why}"))?;
        Ok(found)
    }

    /// Checks that no path leaves the directory and that no file that startup needs is left out.
    fn check(&self) -> Result<(), String> {
        if let Some(file) = self.files.iter().find(|file| !is_plain(&file.path)) {
            return Err(format!("{:?} is not a broker's file", file.path));
        }
        if !self.files.iter().any(|file| file.path == META) {
            return Err(format!("{META} is not among the files"));
        }
        // Each partition has at least its active segment.
        let dirs: SortedSet<&str> = self.files.iter().filter_map(|file| Some(file.path.split_once('/')?.0)).collect();
        if dirs.len() != self.partitions {
            return Err(format!("it has files of {} partitions, and names {}", dirs.len(), self.partitions));
        }
        Ok(())
    }
}

/// Whether the path has the form `file` or `directory/file`.
fn is_plain(path: &str) -> bool {
    let is_name = |name: &str| !matches!(name, "" | "." | "..") && !name.contains('\0');
    path.split('/').count() <= 2 && path.split('/').all(is_name)
}

/// Lists the files that are missing or differ from `backup.json` in length or checksum. Each message begins with the
/// file's name. Linked segments are compared by length only. `label` names the directory in errors.
///
/// Returns `None` if there is no `backup.json`, and fails if it is unreadable or invalid.
pub fn differences(disk: &dyn Disk, label: &Path) -> Result<Option<Vec<String>>, String> {
    let is_there = disk.exists(Path::new(NAME)).map_err(|error| format!("{}/{NAME}: {error}", label.display()))?;
    if !is_there {
        return Ok(None);
    }
    let files = Manifest::read(disk, label)?.files;
    Ok(Some(files.iter().filter_map(|file| difference(disk, file)).collect()))
}

/// Describes the problem if the file is missing or has the wrong length.
pub(super) fn length_mismatch(disk: &dyn Disk, BackupFile { path, bytes, .. }: &BackupFile) -> Option<String> {
    match disk.size(Path::new(path)) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Some(format!("{path} is missing")),
        Err(error) => Some(format!("{path} cannot be read: {error}")),
        Ok(found) if found != *bytes => Some(format!("{path} has {found} bytes and had {bytes}")),
        Ok(_) => None,
    }
}

/// Describes how a file differs from its manifest entry. A file without a checksum is not read.
pub(super) fn difference(disk: &dyn Disk, file: &BackupFile) -> Option<String> {
    let found = length_mismatch(disk, file);
    if found.is_some() {
        return found;
    }
    let BackupFile { path, crc32c, .. } = file;
    let wanted = (*crc32c)?;
    match describe(disk, Path::new(path)) {
        Ok(Some(found)) if found.crc32c == Some(wanted) => None,
        Ok(_) => Some(format!("{path} is not what was saved: its checksum differs")),
        Err(why) => Some(why),
    }
}
