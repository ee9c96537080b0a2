//! Copies a partition's files as of the backup point while the broker keeps writing to them.
//!
//! Offset and time indexes may be ahead of the copy, as after a crash. Indexes of aborted transactions are cut to
//! match, because recovery cannot do that.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_admin_api::BackupPartition;
use oncelog_engine::log::epochs::{read_partition_metadata, read_topic_id};
use oncelog_engine::log::segments::{FileKind, deleted_dir, file_name, parse_file_name};
use oncelog_engine::{SortedSet, TopicId};
use oncelog_store::disk::Disk;
use oncelog_store::log::TxnIndexTrimmer;
use oncelog_store::names::{BackupTreatment, COUNTS_FILE, METADATA_FILE, PROVEN_END_SUFFIX, partition_file};
use oncelog_store::os_disk::OsDisk;

use super::copy::{CancelCheck, copy, read, write};
use super::manifest::BackupFile;

/// How segments get into the backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Segments {
    /// A closed segment shares the broker's blocks where that is possible, and so shares their damage.
    Linked,
    CopiedElsewhere,
    CopiedToBrokersDisk,
}

impl Segments {
    pub(super) fn copied(root: &Path, target: &Path) -> Result<Self, String> {
        let device =
            |path: &Path| path.metadata().map(|it| it.dev()).map_err(|why| format!("{}: {why}", path.display()));
        Ok(if device(root)? == device(target)? { Self::CopiedToBrokersDisk } else { Self::CopiedElsewhere })
    }
}

/// Whether a copy of `bytes` leaves twice the space below which the broker refuses records by default.
pub(super) fn leaves_room(bytes: u64, free_bytes: u64, capacity_bytes: u64) -> bool {
    free_bytes >= bytes.saturating_add((capacity_bytes / 10).min(512 << 20))
}

pub(super) struct PartitionCopy<'a> {
    segments: Segments,
    files: &'a BackupPartition,
    from: Arc<OsDisk>,
    to: OsDisk,
    pub(super) copied: Vec<BackupFile>,
}

impl<'a> PartitionCopy<'a> {
    /// Finds the partition under `root`, even if a deletion has renamed it, and creates its directory under `target`.
    pub(super) fn new(
        root: &Path,
        target: &Path,
        files: &'a BackupPartition,
        segments: Segments,
    ) -> Result<Self, String> {
        let dir = &files.dir;
        let topic =
            read_topic_id(&files.topic_id).ok_or_else(|| format!("{dir}: {} is not a topic id", files.topic_id))?;
        let condemned = deleted_dir(dir, u128::from_be_bytes(topic.0));
        let from = open_topic_dir(&root.join(dir), topic).or_else(|error| {
            let is_denied = error.kind() == io::ErrorKind::PermissionDenied;
            if is_denied { Err(error) } else { open_topic_dir(&root.join(&condemned), topic) }
        });
        let from = from.map_err(|error| unreadable_message(dir, error.kind()))?;
        let to = OsDisk::new(&target.join(dir)).map_err(|error| format!("{dir} cannot be created: {error}"))?;
        Ok(Self { segments, files, from: Arc::new(from), to, copied: Vec::new() })
    }

    /// Copies all files except producer snapshots that are newer than the backup point. Snapshots are read before the
    /// transaction indexes, so that the indexes hold every aborted transaction below each snapshot.
    pub(super) fn run(&mut self, check_active: CancelCheck<'_>) -> Result<(), String> {
        let names = self.from.list(Path::new("")).map_err(|error| format!("{}: {error}", self.files.dir))?;
        let first = self.files.first;
        let active = self.files.active;
        let found: Vec<(i64, FileKind)> = names.iter().filter_map(|name| parse_file_name(name)).collect();
        let of = |wanted: FileKind| found.iter().filter(move |(_, kind)| *kind == wanted).map(|(base, _)| *base);
        for offset in of(FileKind::Snapshot).filter(|offset| self.files.end.is_none_or(|end| *offset <= end)) {
            self.copy_small(&file_name(offset, FileKind::Snapshot))?;
        }
        // The backup gets its own record of where an open log ends.
        let is_outdated = |name: &str| self.files.end.is_some() && name.ends_with(PROVEN_END_SUFFIX);
        let whole =
            names.iter().filter(|name| partition_file(name) == Some(BackupTreatment::Whole) && !is_outdated(name));
        for name in whole.collect::<Vec<_>>() {
            self.copy_small(name)?;
        }
        let segments: SortedSet<i64> = of(FileKind::Log).filter(|base| (first..=active).contains(base)).collect();
        // Verifying the copy names any other segment that is missing.
        if self.files.end.is_none() && !segments.contains(&active) {
            return Err(format!("{}/{} is not there any more", self.files.dir, file_name(active, FileKind::Log)));
        }
        self.copy_txn_indexes(&segments)?;
        for base in segments {
            check_active()?;
            self.copy_small(&file_name(base, FileKind::OffsetIndex))?;
            self.copy_small(&file_name(base, FileKind::TimeIndex))?;
            self.copy_small(&file_name(base, FileKind::Gaps))?;
            let name = PathBuf::from(file_name(base, FileKind::Log));
            if base < active && self.segments == Segments::Linked {
                self.link_or_copy(&name, check_active)?
            } else {
                self.copy_file(&name, (base == active).then_some(self.files.bytes), check_active)?
            }
        }
        Ok(())
    }

    fn copy_txn_indexes(&mut self, segments: &SortedSet<i64>) -> Result<(), String> {
        let mut indexes =
            TxnIndexTrimmer::of(Arc::clone(&self.from) as _).map_err(|error| format!("{}: {error}", self.files.dir))?;
        for base in segments {
            let name = file_name(*base, FileKind::TransactionIndex);
            if let Some(list) = read(&*self.from, Path::new(&name))? {
                let kept = indexes.trim(*base, &list, self.files.end);
                self.put(&name, &kept)?;
            }
        }
        if indexes.is_empty() { Ok(()) } else { self.put(COUNTS_FILE, indexes.counts().as_bytes()) }
    }

    /// Copies a file with one read. A missing file is skipped, because opening the log can do without it.
    fn copy_small(&mut self, name: &str) -> Result<(), String> {
        read(&*self.from, Path::new(name))?.map_or(Ok(()), |content| self.put(name, &content))
    }

    fn put(&mut self, name: &str, content: &[u8]) -> Result<(), String> {
        let copied = write(&self.to, Path::new(name), content)?;
        self.record(copied);
        Ok(())
    }

    /// The file of a closed segment is never written again, so a hard link or a reflink keeps its content.
    fn link_or_copy(&mut self, name: &Path, check_active: CancelCheck<'_>) -> Result<(), String> {
        let shared = self.from.link(name, &self.to, name).or_else(|_| self.from.reflink(name, &self.to, name));
        if shared.is_err() {
            return self.copy_file(name, None, check_active);
        }
        let bytes = self.to.size(name).map_err(|error| format!("{}: {error}", name.display()))?;
        self.record(BackupFile { path: name.display().to_string(), bytes, crc32c: None });
        Ok(())
    }

    fn copy_file(&mut self, name: &Path, bytes: Option<u64>, check_active: CancelCheck<'_>) -> Result<(), String> {
        let has_room = || Ok(leaves_room(self.from.size(name)?, self.to.free_bytes()?, self.to.capacity_bytes()?));
        if self.segments == Segments::CopiedToBrokersDisk
            && !has_room().map_err(|error: io::Error| format!("{}/{}: {error}", self.files.dir, name.display()))?
        {
            let remedy = "name a directory on another disk, or give --link and move the backup there at once";
            return Err(format!("the backup would fill the broker's disk, so none was made: {remedy}"));
        }
        let copied = copy(&*self.from, &self.to, name, name, bytes, check_active)?;
        self.record(copied);
        Ok(())
    }

    fn record(&mut self, copied: BackupFile) {
        self.copied.push(BackupFile { path: format!("{}/{}", self.files.dir, copied.path), ..copied });
    }
}

/// Opens the directory unless it belongs to another topic. Without a topic id, the directory's name is trusted.
fn open_topic_dir(dir: &Path, topic: TopicId) -> io::Result<OsDisk> {
    let found = OsDisk::read_only(dir)?;
    if let Err(error) = found.open(Path::new(METADATA_FILE))
        && error.kind() != io::ErrorKind::NotFound
    {
        return Err(error);
    }
    let text = read(&found, Path::new(METADATA_FILE)).map_err(io::Error::other)?.unwrap_or_default();
    let named = read_partition_metadata(&String::from_utf8_lossy(&text));
    if named.is_none_or(|named| named == topic) { Ok(found) } else { Err(io::ErrorKind::NotFound.into()) }
}

pub(super) fn unreadable_message(dir: &str, why: io::ErrorKind) -> String {
    if why == io::ErrorKind::PermissionDenied {
        format!("{dir}: permission denied: run it as the broker's user")
    } else if why == io::ErrorKind::NotFound {
        format!("{dir} is not there any more")
    } else {
        format!("{dir} cannot be read: {why}")
    }
}
