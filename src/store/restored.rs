//! The mark on data that a restore, or a fail-over of a cluster's database, may have taken back in time.
//!
//! Clients that lived through the restore have been told things that the data no longer has. A startup that finds the mark
//! fences them (`runtime/recovery/restored.rs`), and removes it before it serves anybody. The mark is an empty directory, because
//! a cluster replicates directories, but no top-level files.
//!
//! Beside the mark, a restore leaves a note on what it has lost, from which that startup makes the gaps in the offsets. Earlier
//! releases know only the mark, and need it to be empty.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use oncelog_engine::log::loss::RestoreLossNote;

use super::StoreError;
use super::disk::{Disk, TEMPORARY_SUFFIX, read_file, replace_file};
use super::names::{LOSS_NOTES, RESTORED, is_loss_note};

/// Whether restored or moved data has all that clients were told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreCompleteness {
    /// Nothing was acknowledged after this state, so clients may go on as after a restart.
    Final,
    MayLackWrites,
}

pub fn is_marked(disk: &dyn Disk) -> Result<bool, StoreError> {
    disk.exists(Path::new(RESTORED)).map_err(|error| StoreError::from_read(RESTORED, &error))
}

/// Sets the mark durably. It may be there already. A note comes first, or startup takes the loss for unknown.
pub fn mark(disk: &dyn Disk) -> Result<(), StoreError> {
    create_dir(disk, RESTORED)
}

/// Removes the mark durably, so that no later startup fences the clients that have come since.
pub fn unmark(disk: &dyn Disk) -> Result<(), StoreError> {
    disk.remove_dir(Path::new(RESTORED)).map_err(|error| StoreError::from_write(RESTORED, &error))?;
    flush_names(disk)
}

pub fn path_of(note: &RestoreLossNote) -> PathBuf {
    Path::new(LOSS_NOTES).join(format!("{:020}", note.number))
}

/// Stores a note durably, in the place of one with its number.
pub fn put_note(disk: &dyn Disk, note: &RestoreLossNote) -> Result<(), StoreError> {
    create_dir(disk, LOSS_NOTES)?;
    replace_file(disk, &path_of(note), &note.encode()).map_err(|error| error.of_file(LOSS_NOTES))
}

/// Returns the notes, oldest first. A damaged one counts as that of an unknown loss.
pub fn notes(disk: &dyn Disk) -> Result<Vec<RestoreLossNote>, StoreError> {
    let mut notes = Vec::new();
    for name in note_names(disk)?.unwrap_or_default().into_iter().filter(|name| !name.ends_with(TEMPORARY_SUFFIX)) {
        let bytes = read_file(disk, &Path::new(LOSS_NOTES).join(&name), u64::MAX);
        let bytes = bytes.map_err(|error| StoreError::from_read(LOSS_NOTES, &error))?;
        notes.push(RestoreLossNote::decode(&bytes).unwrap_or_else(|| {
            tracing::warn!("{LOSS_NOTES}/{name} is damaged, so the gaps of its restore are estimated");
            RestoreLossNote::unknown(name.parse().unwrap_or(0))
        }));
    }
    Ok(notes)
}

/// Removes all notes but `kept`, durably. If it is interrupted, the newest ones remain, which decide over the others.
pub fn remove_notes(disk: &dyn Disk, kept: Option<&RestoreLossNote>) -> Result<(), StoreError> {
    let Some(names) = note_names(disk)? else { return Ok(()) };
    let dir = Path::new(LOSS_NOTES);
    let failed = |error| StoreError::from_write(LOSS_NOTES, &error);
    for path in names.iter().map(|name| dir.join(name)).filter(|path| kept.is_none_or(|kept| *path != path_of(kept))) {
        disk.remove(&path).map_err(failed)?;
        disk.sync_dir(dir).map_err(|error| StoreError::from_sync(LOSS_NOTES, &error))?;
    }
    if kept.is_none() {
        disk.remove_dir(dir).map_err(failed)?;
    }
    flush_names(disk)
}

fn note_names(disk: &dyn Disk) -> Result<Option<Vec<String>>, StoreError> {
    match disk.list(Path::new(LOSS_NOTES)) {
        Ok(names) => Ok(Some(names.into_iter().filter(|name| is_loss_note(name)).collect())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(StoreError::from_read(LOSS_NOTES, &error)),
    }
}

fn create_dir(disk: &dyn Disk, name: &str) -> Result<(), StoreError> {
    match disk.create_dir(Path::new(name)) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(StoreError::from_write(name, &error)),
        Ok(()) | Err(_) => flush_names(disk),
    }
}

fn flush_names(disk: &dyn Disk) -> Result<(), StoreError> {
    disk.sync_dir(Path::new("")).map_err(|error| StoreError::from_sync("data directory", &error))
}
