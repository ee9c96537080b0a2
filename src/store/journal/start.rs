//! The journal's part of a start: replay the old one, then begin a new one.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::halves::{Halves, remove_files};
use super::replay::{ReplayedLog, replay};
use super::{Journal, StoredJournal};
use crate::engine::PartitionId;
use crate::engine::coordinator::recover::LoadedRows;
use crate::store::StoreError;
use crate::store::disk::Disk;
use crate::store::space::Space;

/// The journal takes at most one part in so many of the disk.
const DISK_DIVISOR: u64 = 50;

/// What the journal needs of `meta.db`. Every method can fail as a commit does.
pub trait JournaledRows {
    /// The id of the journal that was in use when the last process ended.
    fn journal_id(&self) -> Result<Option<u64>, StoreError>;
    /// Applies the commits that the store lacks, and returns all rows.
    fn catch_up(&mut self, recorded: &StoredJournal) -> Result<LoadedRows, StoreError>;
    /// Stores on disk which journal is in use from now on. This retires the one before.
    fn set_journal_id(&mut self, id: Option<u64>) -> Result<(), StoreError>;
}

/// The state after a replay.
pub struct OpenedJournal {
    /// The new, empty journal.
    pub journal: Journal,
    /// Every row of `meta.db`.
    pub rows: LoadedRows,
    /// The logs that the old journal named.
    pub logs: BTreeMap<PartitionId, ReplayedLog>,
}

/// Replays what the last process left and begins a journal of up to `bytes`; with 0 it has no files. `id` must be new,
/// and clients must not be able to guess it.
///
/// # Errors
/// `Damaged` if the old journal is; `Full` if even the reserve leaves no room for what it holds; `Broken`.
pub fn start(
    disk: &Arc<dyn Disk>,
    space: &Space,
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
    bytes: u64,
) -> Result<OpenedJournal, StoreError> {
    let before = store.journal_id()?;
    let recorded = before.map(|id| StoredJournal::read(&**disk, id)).transpose()?.unwrap_or_default();
    let rows = store.catch_up(&recorded)?;
    let logs = replay(disk, &recorded, &rows)?;
    let limit = disk.capacity_bytes().map_or(bytes, |capacity| bytes.min(capacity / DISK_DIVISOR));
    let halves = match (bytes > 0).then(|| Halves::open(&**disk, id, limit, before.is_some())).transpose() {
        Err(StoreError::Full(why)) => {
            tracing::warn!(why, "no room for the journal: commits are as safe but slower until the next start");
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
    Ok(OpenedJournal { journal: Journal { halves, ..Journal::default() }, rows, logs })
}
