//! Converts SQLite's errors to [`StoreError`].

use std::io::{self, IoSlice};
use std::path::Path;

use rusqlite::{Error, ErrorCode, ffi};

use crate::StoreError;
use crate::disk::Disk;
use crate::names::PROBE;

/// The probe is larger than any single write of SQLite.
const PROBE_BYTES: usize = 64 << 10;

/// A full disk is `Full`, since SQLite has rolled back. A corrupt file is `Damaged`, and anything else is `Broken`.
pub(crate) fn sql_error(what: &str, error: &Error) -> StoreError {
    let text = format!("meta.db: {what}: {error}");
    match error.sqlite_error_code() {
        Some(ErrorCode::DiskFull) => StoreError::Full(text),
        Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => StoreError::damaged(text),
        Some(_) | None => StoreError::Broken(text),
    }
}

/// Classifies the error of a write. SQLite rolls back on an exceeded quota too, but reports it as an I/O error. A probe
/// write tells the two apart.
pub(super) fn write_error(disk: &dyn Disk, what: &str, error: &Error) -> StoreError {
    let failed_write = error.sqlite_error().is_some_and(|error| error.extended_code == ffi::SQLITE_IOERR_WRITE);
    let full = failed_write.then(|| probe(disk).err()).flatten();
    let full = full.map(|why| StoreError::from_write(&format!("meta.db: {what}"), &why));
    full.filter(|error| matches!(error, StoreError::Full(_))).unwrap_or_else(|| sql_error(what, error))
}

fn probe(disk: &dyn Disk) -> io::Result<()> {
    let path = Path::new(PROBE);
    let file = disk.create(path)?;
    let written = file.write_at(&[IoSlice::new(&[0; PROBE_BYTES])], 0);
    disk.remove(path)?;
    written
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::{DiskFault, DiskFaultRule, Operation};
    use crate::mem_disk::MemDisk;

    #[test]
    fn an_exceeded_quota_is_a_full_disk() {
        let kind = |error: &StoreError| match error {
            StoreError::Full(_) => "full",
            StoreError::Busy(_) => "busy",
            StoreError::Damaged(_) => "damaged",
            StoreError::Broken(_) => "broken",
            StoreError::Deposed(_) | StoreError::NewerFormat(_) => panic!("{error}"),
        };
        for (code, fault, want) in [
            (ffi::SQLITE_FULL, None, "full"),
            (ffi::SQLITE_IOERR_WRITE, Some(DiskFault::NoSpace), "full"),
            (ffi::SQLITE_IOERR_WRITE, Some(DiskFault::Io), "broken"),
            (ffi::SQLITE_IOERR_WRITE, None, "broken"),
            (ffi::SQLITE_IOERR_FSYNC, Some(DiskFault::NoSpace), "broken"),
            (ffi::SQLITE_CORRUPT, Some(DiskFault::NoSpace), "damaged"),
        ] {
            let disk = MemDisk::default();
            if let Some(fault) = fault {
                disk.faults().add(DiskFaultRule::once(Operation::Write, PROBE, fault));
            }
            let error = Error::SqliteFailure(ffi::Error::new(code), None);
            assert_eq!(kind(&write_error(&disk, "commit", &error)), want, "{code}, {fault:?}");
            assert!(!disk.exists(Path::new(PROBE)).unwrap(), "{code}, {fault:?}: nothing is left");
        }
    }
}
