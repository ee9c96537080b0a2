//! The mark on data that a restore, or a fail-over of a cluster's database, may have taken back in time.
//!
//! Clients that lived through the restore have been told things that the data no longer has. A startup that finds the mark
//! fences them (`runtime/recovery/restored.rs`), and removes it before it serves anybody. The mark is an empty directory, because
//! a cluster replicates directories, but no top-level files.

use std::io::ErrorKind;
use std::path::Path;

use super::StoreError;
use super::disk::Disk;
use super::names::RESTORED;

/// Whether restored or moved data has all that clients were told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Completeness {
    /// Nothing was acknowledged after this state, so clients may go on as after a restart.
    Final,
    MayLackWrites,
}

pub fn is_marked(disk: &dyn Disk) -> Result<bool, StoreError> {
    disk.exists(Path::new(RESTORED)).map_err(|error| StoreError::from_read(RESTORED, &error))
}

/// Sets the mark durably. It may be there already.
pub fn mark(disk: &dyn Disk) -> Result<(), StoreError> {
    match disk.create_dir(Path::new(RESTORED)) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(StoreError::from_write(RESTORED, &error)),
        Ok(()) | Err(_) => flush_names(disk),
    }
}

/// Removes the mark durably, so that no later startup fences the clients that have come since.
pub fn unmark(disk: &dyn Disk) -> Result<(), StoreError> {
    disk.remove_dir(Path::new(RESTORED)).map_err(|error| StoreError::from_write(RESTORED, &error))?;
    flush_names(disk)
}

fn flush_names(disk: &dyn Disk) -> Result<(), StoreError> {
    disk.sync_dir(Path::new("")).map_err(|error| StoreError::from_sync("data directory", &error))
}
