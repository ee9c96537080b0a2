//! Keeps a partition's directory apart from the journal's files and from the directories of other topics.
//!
//! [`partition_dir`] gives every partition a name of its own. Two cases remain: earlier releases gave the topic
//! `journal` the names of the journal's files, and some volumes take names that differ only in case for the same.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use oncelog_engine::catalog::{NameCase, Topic};
use oncelog_engine::log::segments::{JOURNAL_PARTITIONS, JOURNAL_TOPIC, partition_dir};
use oncelog_engine::{PartitionId, SortedMap};

use super::directory::{DirOwner, dir_owner};
use crate::StoreError;
use crate::disk::Disk;

/// `meta.db` in the other case.
const PROBE: &str = "META.DB";

/// Finds out how the volume compares names, without writing to it. `meta.db` must exist.
pub fn case_of(disk: &dyn Disk) -> Result<NameCase, StoreError> {
    let is_found = disk.exists(Path::new(PROBE)).map_err(|error| StoreError::from_read(PROBE, &error))?;
    Ok(if is_found && !is_listed(disk, PROBE)? { NameCase::Ignored } else { NameCase::Distinguished })
}

/// Returns where a partition is in a data directory or backup, even if only an earlier release has opened that.
pub fn stored_dir(disk: &dyn Disk, topic: &str, index: i32) -> Result<PathBuf, StoreError> {
    let earlier = if topic == JOURNAL_TOPIC { earlier_dir(disk, index)? } else { None };
    Ok(PathBuf::from(earlier.unwrap_or_else(|| partition_dir(topic, index))))
}

/// Durably moves the partitions that an earlier release has put at the names of the journal's files. Each is moved by
/// one rename, so a crash leaves it whole under either name.
pub fn free_journal_names(disk: &dyn Disk) -> Result<(), StoreError> {
    for index in JOURNAL_PARTITIONS {
        let Some(from) = earlier_dir(disk, index)? else { continue };
        let to = partition_dir(JOURNAL_TOPIC, index);
        // An earlier release has run since the last move, so what is at the new name is older. It is set aside under a
        // name that no partition has, where startup removes it if its topic was deleted.
        if is_dir(disk, &to)? {
            let aside = |number: u32| format!("{JOURNAL_TOPIC}+{number}-{index}");
            let mut number = 1;
            while is_dir(disk, &aside(number))? {
                number += 1;
            }
            rename(disk, &to, &aside(number))?;
        }
        rename(disk, &from, &to)?;
        tracing::info!(from, to, "moved a partition's directory, because the journal needs its name");
    }
    Ok(())
}

/// Returns the name of a topic or directory that takes a name of the journal's files, because the volume ignores case.
/// Only an earlier release, or a broker on another volume, can have created it.
pub fn in_way_of_journal(disk: &dyn Disk, topics: &[Topic]) -> Result<Option<String>, StoreError> {
    for name in JOURNAL_PARTITIONS.map(journal_file) {
        if is_dir(disk, &name)? {
            return Ok(Some(name));
        }
    }
    match topics.iter().find(|topic| NameCase::Ignored.confuses(topic.name.as_str(), JOURNAL_TOPIC)) {
        Some(topic) if case_of(disk)? == NameCase::Ignored => Ok(Some(topic.name.to_string())),
        Some(_) | None => Ok(None),
    }
}

/// Returns the partitions whose directory is also that of another topic, each with a message for the operator. They
/// must not be opened or replayed, which would destroy the other's log. A directory stays with the topic that it holds,
/// or else goes to the oldest partition.
pub fn displaced(disk: &dyn Disk, topics: &[Topic]) -> Result<SortedMap<PartitionId, String>, StoreError> {
    let mut alike: SortedMap<String, Vec<&Topic>> = SortedMap::new();
    for topic in topics {
        alike.entry(topic.name.as_str().to_ascii_lowercase()).or_default().push(topic);
    }
    alike.retain(|_, topics| topics.len() > 1);
    let mut displaced = SortedMap::new();
    if alike.is_empty() || case_of(disk)? == NameCase::Distinguished {
        return Ok(displaced);
    }
    let mut claims: SortedMap<String, Vec<(PartitionId, &Topic)>> = SortedMap::new();
    for topic in alike.into_values().flatten() {
        for (index, part) in topic.numbered_parts() {
            let dir = partition_dir(topic.name.as_str(), index).to_ascii_lowercase();
            claims.entry(dir).or_default().push((part, topic));
        }
    }
    for (dir, mut claims) in claims.into_iter().filter(|(_, claims)| claims.len() > 1) {
        let owner = dir_owner(disk, Path::new(&dir))?;
        claims.sort_by_key(|(part, topic)| (owner != DirOwner::Topic(topic.id), *part));
        let Some(((_, keeper), others)) = claims.split_first() else { continue };
        for (part, topic) in others {
            let name = &topic.name;
            let keeper = &keeper.name;
            let why = format!(
                "{dir}: the volume ignores case, so the topic {name} cannot have this directory beside the topic \
                 {keeper}: delete {name}, or move data_dir to a volume that tells case apart"
            );
            displaced.insert(*part, why);
        }
    }
    Ok(displaced)
}

fn journal_file(index: i32) -> String {
    format!("{JOURNAL_TOPIC}-{index}")
}

/// Returns the directory that an earlier release has made for a partition of the topic `journal`, if it must move.
fn earlier_dir(disk: &dyn Disk, index: i32) -> Result<Option<String>, StoreError> {
    let name = journal_file(index);
    Ok((JOURNAL_PARTITIONS.contains(&index) && is_dir(disk, &name)? && is_listed(disk, &name)?).then_some(name))
}

/// Whether the data directory has a directory of this name, and not a file or nothing.
pub fn is_dir(disk: &dyn Disk, name: &str) -> Result<bool, StoreError> {
    match disk.list(Path::new(name)) {
        Ok(_) => Ok(true),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(false),
        Err(error) => Err(StoreError::from_read(name, &error)),
    }
}

/// Whether the data directory has this name in exactly this case.
fn is_listed(disk: &dyn Disk, name: &str) -> Result<bool, StoreError> {
    let names = disk.list(Path::new("")).map_err(|error| StoreError::from_read("data directory", &error))?;
    Ok(names.iter().any(|listed| listed == name))
}

fn rename(disk: &dyn Disk, from: &str, to: &str) -> Result<(), StoreError> {
    disk.rename(Path::new(from), Path::new(to)).map_err(|error| StoreError::from_write(from, &error))?;
    disk.sync_dir(Path::new("")).map_err(|error| StoreError::from_sync("data directory", &error))
}
