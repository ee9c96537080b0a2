//! Replays the old journal at startup and then opens a new one.

use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::error::DataDamage;
use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::{PartitionId, SortedMap};

use super::replay::{ReplayedLog, replay};
use super::{FILES, Halves, Journal, StoredJournal};
use crate::StoreError;
use crate::disk::Disk;
use crate::log::{displaced, free_journal_names, in_way_of_journal, is_dir};
use crate::space::DiskSpace;
use crate::this_boot::BootNotesFile;

/// The journal uses at most the disk's size divided by this.
const DISK_DIVISOR: u64 = 50;

/// The journal's interface to `meta.db`. Every method can fail in the same ways as a commit.
pub trait JournaledRows {
    /// The id of the journal that was in use when the last process ended.
    fn journal_id(&self) -> Result<Option<u64>, StoreError>;
    /// Applies the commits that the store lacks, and returns all rows.
    fn catch_up(&mut self, stored: &StoredJournal) -> Result<LoadedRows, StoreError>;
    /// Records durably which journal is in use from now on. This retires the previous one.
    fn set_journal_id(&mut self, id: Option<u64>) -> Result<(), StoreError>;
    /// Makes the store record each commit there, so that a startup after a kill notices if one is lost.
    fn count_commits_in(&mut self, _this_boot: &Arc<BootNotesFile>) -> Result<(), StoreError> {
        Ok(())
    }
}

/// The state after a replay.
pub struct OpenedJournal {
    /// The new, empty journal.
    pub journal: Journal,
    /// Every row of `meta.db`.
    pub rows: LoadedRows,
    /// The logs that had entries in the old journal, and those that must not be opened.
    pub logs: SortedMap<PartitionId, ReplayedLog>,
    pub this_boot: Arc<BootNotesFile>,
}

impl OpenedJournal {
    /// The state of a cluster's new leader, which has nothing to replay.
    pub fn without_files(rows: LoadedRows) -> Self {
        Self { journal: Journal::default(), rows, logs: SortedMap::new(), this_boot: Arc::default() }
    }
}

/// Replays the old journal and opens a new one of up to `bytes`. With 0 bytes it has no files. `id` must be new, and
/// clients must not be able to guess it.
///
/// # Errors
/// Returns `Damaged` if the old journal is damaged, and `Full` if replay lacks disk space even with the reserve.
pub fn start(
    disk: &Arc<dyn Disk>,
    space: &DiskSpace,
    store: &mut dyn JournaledRows,
    id: u64,
    bytes: u64,
) -> Result<OpenedJournal, StoreError> {
    match attempt(disk, store, id, bytes) {
        Err(StoreError::Full(_)) if space.spend_reserve()? => attempt(disk, store, id, bytes),
        started => started,
    }
}

fn attempt(
    disk: &Arc<dyn Disk>,
    store: &mut dyn JournaledRows,
    id: u64,
    mut bytes: u64,
) -> Result<OpenedJournal, StoreError> {
    free_journal_names(&**disk)?;
    let before = store.journal_id()?;
    let stored = before.map(|id| StoredJournal::read(&**disk, id)).transpose()?.unwrap_or_default();
    let rows = store.catch_up(&stored)?;
    let mut logs = replay(disk, &stored, &rows)?;
    for (part, why) in displaced(&**disk, &rows.topics)? {
        logs.entry(part).or_default().damage = Some(DataDamage::of_content(why));
    }
    if bytes > 0
        && let Some(name) = in_way_of_journal(&**disk, &rows.topics)?
    {
        let until = "commits are as safe but slower until the topic is deleted and the broker starts again";
        tracing::warn!(name, "the volume ignores case, so a topic takes the names of the journal's files: {until}");
        bytes = 0;
    }
    let limit = disk.capacity_bytes().map_or(bytes, |capacity| bytes.min(capacity / DISK_DIVISOR));
    let halves = match (bytes > 0).then(|| Halves::open(&**disk, id, limit, before.is_some())).transpose() {
        Err(StoreError::Full(why)) => {
            tracing::warn!(why, "no disk space for the journal: commits are as safe but slower until the next start");
            None
        }
        halves => halves?,
    };
    if halves.is_none() && before.is_some() {
        store.set_journal_id(None)?;
    }
    match halves {
        Some(_) => store.set_journal_id(Some(id))?,
        None => remove_files(&**disk)?,
    }
    let this_boot = Arc::new(BootNotesFile::begin(disk, rows.id_counters.next_part)?);
    store.count_commits_in(&this_boot)?;
    Ok(OpenedJournal { journal: Journal { halves, ..Journal::default() }, rows, logs, this_boot })
}

/// Removes the journal's files. `meta.db` must already record durably that no journal is in use.
pub fn remove_files(disk: &dyn Disk) -> Result<(), StoreError> {
    FILES.into_iter().try_for_each(|name| match disk.remove(Path::new(name)) {
        // On a volume that ignores case, this may be a partition of the topic `Journal`.
        Err(error) if error.kind() != io::ErrorKind::NotFound && matches!(is_dir(disk, name), Ok(true)) => Ok(()),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(StoreError::from_write(name, &error)),
        Ok(()) | Err(_) => Ok(()),
    })
}
