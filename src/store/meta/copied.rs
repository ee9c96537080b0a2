//! Recognises a directory that was copied file by file while a broker used it.
//!
//! Each file of such a copy is of another moment, and what they hold does not always show it: an older log looks like one to
//! which nothing was written since. What no copy takes along is the time at which its files were made, so a start notes that
//! of `meta.db` in `meta.db`. Snapshots of a volume keep the time, and are of one moment.
//!
//! A copy that is put back over the old files takes their place in the same inodes, and the time fits. What it does not replace
//! is a file that it does not have: a clean stop makes one, and the next start removes it. Beside a `meta.db` that knows
//! nothing of that stop it tells that files of an earlier moment were put back.

use std::io;
use std::path::Path;

use rusqlite::{Connection, OptionalExtension, params};

use super::boot::open_existing;
use super::failure::write_error;
use super::{checkpoint, journal, sql_error};
use crate::store::StoreError;
use crate::store::disk::{Disk, replace_file};
use crate::store::os_disk::OsDisk;

/// Releases that know nothing of it pass over the table, and leave another incarnation in `boot` than is noted here.
const BIRTH: &str =
    "CREATE TABLE IF NOT EXISTS birth (one INTEGER PRIMARY KEY CHECK (one = 1), incarnation INTEGER NOT NULL,
                                                        born_ns INTEGER NOT NULL)";

const META: &str = "meta.db";

/// Holds the number of the start that ended in order. It is there only between a clean stop and the next start.
pub const STOPPED: &str = "stopped";

/// What the directory shows of itself before `meta.db` is opened.
#[derive(Debug, Clone, Copy)]
pub(super) struct DirEvidence {
    /// When `meta.db` was made.
    born_ns: Option<i64>,
    /// Whether a write-ahead log lies beside it, as never after a clean stop.
    pub(super) has_log: bool,
    /// The start that [`STOPPED`] names.
    stopped: Option<i32>,
}

impl DirEvidence {
    pub(super) fn of(disk: &dyn Disk) -> Self {
        Self {
            born_ns: disk.created_ns(Path::new(META)).ok().flatten(),
            has_log: disk.size(Path::new("meta.db-wal")).is_ok_and(|size| size > 0),
            stopped: stopped(disk),
        }
    }

    pub(super) fn was_stopped(self) -> bool {
        self.stopped.is_some()
    }
}

fn stopped(disk: &dyn Disk) -> Option<i32> {
    let mut bytes = [0; 16];
    let count = disk.open(Path::new(STOPPED)).and_then(|file| file.read_at(&mut bytes, 0)).ok()?;
    std::str::from_utf8(bytes.get(..count)?).ok()?.trim_end().parse().ok()
}

/// Notes that the start with this number has ended in order, when `meta.db` says so on disk. Without the note, as on a full disk,
/// a copy that is put back over the files is not recognised, and all else is as with it.
pub(super) fn write_stop_file(incarnation: i32, disk: &dyn Disk) {
    // Where the file system does not tell when a file was made, no copy is recognised.
    if disk.created_ns(Path::new(META)).ok().flatten().is_some() {
        drop(replace_file(disk, Path::new(STOPPED), format!("{incarnation}\n").as_bytes()));
    }
}

/// Removes the note of the last stop, before `meta.db` says that a process runs here.
///
/// # Errors
/// As any write.
pub(super) fn remove_stop_file(disk: &dyn Disk) -> Result<(), StoreError> {
    match disk.remove(Path::new(STOPPED)) {
        Ok(()) => disk.sync_dir(Path::new("")).map_err(|error| StoreError::from_sync("data directory", &error)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(StoreError::from_write(STOPPED, &error)),
    }
}

/// Refuses a copy of a directory that was in use, before anything in it is changed.
///
/// # Errors
/// `Damaged`, with the way out.
pub(super) fn refuse(db: &Connection, root: &Path, seen: DirEvidence) -> Result<(), StoreError> {
    let last = db.query_row("SELECT incarnation, clean FROM boot", [], |row| {
        Ok((row.get::<_, i32>(0)?, row.get::<_, bool>(1)?))
    });
    if let (Ok((incarnation, false)), Some(stopped)) = (last, seen.stopped)
        && incarnation <= stopped
    {
        return Err(StoreError::Damaged(format!(
            "data_dir = {root} holds files of different moments: a copy that was made while a broker ran was put back over the \
             files of that broker, which was stopped later. Empty the directory before you put a copy there, and make copies \
             with `oncelog backup`, or of a stopped broker; to start on the files as they are, accept them with \
             `oncelog verify --accept-copy {root}`",
            root = root.display()
        )));
    }
    let noted = db.query_row("SELECT born_ns, clean FROM birth JOIN boot USING (incarnation)", [], |row| {
        Ok((row.get::<_, i64>(0)?, row.get::<_, bool>(1)?))
    });
    // Without the table nothing is known. What else may be wrong with the file is for the rest of the start to say.
    match (noted, seen.born_ns) {
        (Ok((noted, clean)), Some(found)) if noted != found && (seen.has_log || !clean) => {
            Err(StoreError::Damaged(format!(
                "the files in data_dir = {root} were copied one by one while a broker used them, or after it was killed, so they may \
             be of different moments. Copy a running broker with `oncelog backup`, or stop it first; if none was running when \
             this copy was made, accept it with `oncelog verify --accept-copy {root}`",
                root = root.display()
            )))
        }
        _ => Ok(()),
    }
}

/// Notes when the file was made, in the commit that begins a start.
pub(super) fn record_birth(step: &Connection, incarnation: i32, disk: &dyn Disk) -> Result<(), rusqlite::Error> {
    step.execute_batch(BIRTH)?;
    match disk.created_ns(Path::new(META)) {
        Ok(Some(born_ns)) => {
            step.execute("INSERT OR REPLACE INTO birth VALUES (1, ?1, ?2)", params![incarnation, born_ns])
        }
        Ok(None) | Err(_) => step.execute("DELETE FROM birth", []),
    }
    .map(drop)
}

/// Moves what the start has noted into the database itself, before anybody is served: the write-ahead log is written over
/// from its beginning now and then, and a copy may have a newer one than its database.
///
/// # Errors
/// As [`write_error`].
pub(super) fn checkpoint_birth(db: &Connection, disk: &dyn Disk) -> Result<(), StoreError> {
    checkpoint(db, disk, "PASSIVE")?;
    let failed = |error: rusqlite::Error| write_error(disk, "birth", &error);
    let noted = db.query_row("SELECT born_ns FROM birth", [], |row| row.get(0)).optional().map_err(failed)?;
    // The file has been written to since. A file system that calls that its birth would have every start after a kill refused.
    if noted.is_some() && disk.created_ns(Path::new(META)).ok().flatten() != noted {
        db.execute("DELETE FROM birth", []).map_err(failed)?;
    }
    Ok(())
}

/// Whether a start has noted itself in this very file. In a backup whose log is damaged the note of the broker that was copied
/// may show again.
pub(super) fn birth_matches(db: &Connection, seen: DirEvidence) -> bool {
    // Without the table none has.
    let noted = db.query_row("SELECT born_ns FROM birth", [], |row| row.get::<_, i64>(0));
    noted.is_ok_and(|noted| seen.born_ns == Some(noted))
}

/// Accepts the directory at `root` as it is, also where it is a copy of one that was in use: the next start does not refuse
/// it. Nothing may have it open.
///
/// # Errors
/// As [`sql_error`].
pub fn accept_copy(root: &Path) -> Result<(), StoreError> {
    let failed = |error: rusqlite::Error| sql_error("accept a copy", &error);
    let has_log = std::fs::metadata(root.join("meta.db-wal")).is_ok_and(|log| log.len() > 0);
    let Some(db) = open_existing(root)? else { return Ok(()) };
    remove_stop_file(&OsDisk::existing(root).map_err(|error| StoreError::from_read("data directory", &error))?)?;
    // A backup has no journal and needs none: whatever is in the journal was written to its own file first.
    let has_journal = crate::store::journal::FILES.iter().any(|name| root.join(name).exists());
    if !has_journal && journal::id(&db).map_err(failed)?.is_some() {
        journal::retire(&db).map_err(failed)?;
    }
    let known = "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'birth')";
    if !db.query_row(known, [], |row| row.get::<_, bool>(0)).map_err(failed)? {
        return Ok(());
    }
    db.execute("DELETE FROM birth", []).map_err(failed)?;
    if !has_log {
        // After a clean stop there is none, and it is to stay like that.
        db.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(())).map_err(failed)?;
    }
    db.close().map_err(|(_, error)| failed(error))
}

#[cfg(test)]
mod tests;
