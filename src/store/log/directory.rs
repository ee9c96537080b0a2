//! Partition directories: which topic owns one, and how those of deleted topics are removed.
//!
//! A directory is first *condemned*, which means durably renamed to a name that no partition can have. Its files are
//! deleted afterward.

use std::io;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use oncelog_engine::log::epochs::{partition_metadata, read_partition_metadata};
use oncelog_engine::log::segments::{FileKind, deleted_dir, is_deleted_dir, parse_file_name};
use oncelog_engine::log::{Incarnations, LeaderEpochs};
use oncelog_engine::{SortedMap, SortedSet, TopicId};

use crate::StoreError;
use crate::disk::{Disk, read_file};
use crate::log::open::{EPOCHS_FILE, METADATA_FILE, sync_parent};
use crate::log::recovery_point::replace;
use crate::log::segment::{LogDir, path_text, remove_if_there};

/// Keeps a directory from being deleted and created again between the check of its owner and its rename.
static DELETING: Mutex<()> = Mutex::new(());

/// The topic that a partition directory belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DirOwner {
    /// There is no such directory.
    Absent,
    /// The directory has no topic id, because its creation was interrupted or the file was lost.
    Unknown,
    Topic(TopicId),
}

/// What startup did with directories that belong to no partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeftoverDirs {
    pub removed: Vec<String>,
    /// Directories that could not be removed, or that may belong to a topic that `meta.db` has lost.
    pub kept: Vec<String>,
}

/// Reads a directory's owner from its `partition.metadata`.
pub fn dir_owner(disk: &dyn Disk, dir: &Path) -> Result<DirOwner, StoreError> {
    if !disk.exists(dir).map_err(|error| StoreError::from_read(&path_text(dir), &error))? {
        return Ok(DirOwner::Absent);
    }
    let text = read_text(disk, &dir.join(METADATA_FILE))?;
    Ok(read_partition_metadata(&text).map_or(DirOwner::Unknown, DirOwner::Topic))
}

/// Rewrites a directory's `partition.metadata` durably.
pub fn write_topic_id(disk: std::sync::Arc<dyn Disk>, dir: &Path, topic: TopicId) -> Result<(), StoreError> {
    let location = LogDir { disk, dir: dir.to_path_buf() };
    replace(&location, METADATA_FILE, partition_metadata(topic).as_bytes())?;
    location.sync_dir()
}

/// Removes a partition directory if it belongs to `topic`, and returns whether it did. A directory with another or an
/// unknown owner stays, because a new topic may have the same name by now.
pub fn delete_dir_of(disk: &dyn Disk, dir: &Path, topic: TopicId) -> Result<bool, StoreError> {
    let Some(condemned) = condemn_dir_of(disk, dir, topic)? else { return Ok(false) };
    remove_condemned(disk, &condemned)?;
    Ok(true)
}

/// Runs only the rename of [`delete_dir_of`]. Returns the new name for [`remove_condemned`].
pub fn condemn_dir_of(disk: &dyn Disk, dir: &Path, topic: TopicId) -> Result<Option<PathBuf>, StoreError> {
    let _one_at_a_time = DELETING.lock();
    if dir_owner(disk, dir)? != DirOwner::Topic(topic) {
        return Ok(None);
    }
    condemn_dir(disk, dir, u128::from_be_bytes(topic.0))
}

/// Removes a partition directory. Readers can finish with the files that they have open. After a failure,
/// [`remove_condemned`] removes the rest later.
pub fn delete_dir(disk: &dyn Disk, dir: &Path, unique: u128) -> Result<(), StoreError> {
    condemn_dir(disk, dir, unique)?.map_or(Ok(()), |condemned| remove_condemned(disk, &condemned))
}

/// Durably renames a partition directory, so that it cannot reappear after a crash. `unique` distinguishes it from
/// earlier directories of the same name. Returns `None` if the directory does not exist.
fn condemn_dir(disk: &dyn Disk, dir: &Path, unique: u128) -> Result<Option<PathBuf>, StoreError> {
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    let condemned = dir.with_file_name(deleted_dir(&name, unique));
    match disk.rename(dir, &condemned) {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(StoreError::from_write(&path_text(dir), &error)),
    }
    sync_parent(disk, dir)?;
    Ok(Some(condemned))
}

/// Removes a condemned directory and its files.
pub fn remove_condemned(disk: &dyn Disk, dir: &Path) -> Result<(), StoreError> {
    let failed = |error: io::Error| StoreError::from_write(&path_text(dir), &error);
    for name in disk.list(dir).map_err(failed)? {
        remove_if_there(disk, &dir.join(name))?;
    }
    disk.remove_dir(dir).map_err(failed)
}

/// Finishes interrupted deletions at startup, before any partition is opened. It removes condemned directories and
/// those of unknown topics. `known` maps each partition's directory to its topic, and those are checked when they are
/// opened.
///
/// A lost or outdated `meta.db` lacks topics that still exist. Unknown topics are therefore kept if no topic is known
/// at all, or if any of their directories was written by an incarnation that is not in `starts`.
pub fn remove_leftovers(
    disk: &dyn Disk,
    starts: &Incarnations,
    known: &SortedMap<String, TopicId>,
) -> Result<LeftoverDirs, StoreError> {
    let root = Path::new("");
    let names = disk.list(root).map_err(|error| StoreError::from_read("data directory", &error))?;
    let mut leftovers = LeftoverDirs::default();
    for name in names.iter().filter(|name| is_deleted_dir(name)) {
        // A failure is harmless, because no partition needs this name and the next startup tries again.
        match remove_condemned(disk, Path::new(name)) {
            Ok(()) => leftovers.removed.push(name.clone()),
            Err(_) => leftovers.kept.push(name.clone()),
        }
    }
    let topics: SortedSet<TopicId> = known.values().copied().collect();
    let mut unknown = Vec::new();
    for name in names.iter().filter(|name| is_partition(name) && !known.contains_key(*name)) {
        if let Ok(DirOwner::Topic(topic)) = dir_owner(disk, Path::new(name))
            && !topics.contains(&topic)
        {
            unknown.push((name, topic));
        }
    }
    let foreign = |(name, _): &(&String, TopicId)| is_from_unknown_start(disk, Path::new(name), starts);
    if known.is_empty() || unknown.iter().any(foreign) {
        leftovers.kept.extend(unknown.into_iter().map(|(name, _)| name.clone()));
        return Ok(leftovers);
    }
    for (name, topic) in unknown {
        delete_dir_of(disk, Path::new(name), topic)?;
        leftovers.removed.push(name.clone());
    }
    Ok(leftovers)
}

/// Whether the directory's last leader epoch is unreadable or not in `starts`. `meta.db` may then be older than the
/// log.
pub fn is_from_unknown_start(disk: &dyn Disk, dir: &Path, starts: &Incarnations) -> bool {
    latest_epoch(disk, dir).is_none_or(|epoch| !starts.is_earlier(epoch))
}

/// Returns the names of the partition directories that hold records.
pub fn dirs_with_records(disk: &dyn Disk) -> Result<Vec<String>, StoreError> {
    let list = |dir: &Path| disk.list(dir).map_err(|error| StoreError::from_read(&path_text(dir), &error));
    let mut found = Vec::new();
    for dir in list(Path::new(""))?.into_iter().filter(|name| is_partition(name)) {
        let is_log = |name: &String| matches!(parse_file_name(name), Some((_, FileKind::Log)));
        let failed = |error| StoreError::from_read(&dir, &error);
        let names = match disk.list(Path::new(&dir)) {
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => continue,
            names => names.map_err(failed)?,
        };
        let sizes = names.iter().filter(|name| is_log(name)).map(|name| disk.size(&Path::new(&dir).join(name)));
        if sizes.sum::<io::Result<u64>>().map_err(failed)? > 0 {
            found.push(dir);
        }
    }
    Ok(found)
}

/// Whether a name has the form `topic-index`.
pub fn is_partition(name: &str) -> bool {
    let parts = name.rsplit_once('-');
    parts.is_some_and(|(topic, index)| !topic.is_empty() && index.parse::<u32>().is_ok())
}

fn latest_epoch(disk: &dyn Disk, dir: &Path) -> Option<i32> {
    let text = read_text(disk, &dir.join(EPOCHS_FILE));
    text.map_or(None, |text| LeaderEpochs::from_text(&text)?.latest())
}

/// Reads a small text file. The result is empty if the file is missing or is not UTF-8.
pub(super) fn read_text(disk: &dyn Disk, path: &Path) -> Result<String, StoreError> {
    match read_file(disk, path, 1 << 20) {
        Ok(bytes) => Ok(String::from_utf8(bytes).unwrap_or_default()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        Err(error) => Err(StoreError::from_read(&path_text(path), &error)),
    }
}
