//! Detects a data directory that was copied file by file. The copy of a stopped broker starts as a restore does, because
//! that broker may have run again. The copy of a running one is refused.
//!
//! The files of such a copy are from different times, and their content does not always show it, since an outdated log
//! looks like an idle one. A copied file has a new birth time, so startup records the birth time of `meta.db` inside
//! `meta.db`. A volume snapshot keeps birth times and is consistent.
//!
//! A copy that is written back over the original files keeps their inodes and birth times. To detect that, a clean
//! shutdown creates the file [`STOPPED`], and the next startup removes it. If the file exists but `meta.db` has no
//! record of that shutdown, older files were written back.

use std::io;
use std::path::Path;

use rusqlite::{Connection, OptionalExtension, params};
use rustix::io::Errno;

use oncelog_engine::log::loss::RestoreLossNote;

use super::boot::open_existing;
use super::checksum::Checksum;
use super::failure::write_error;
use super::{checkpoint, journal, sql_error, wal_bytes};
use crate::StoreError;
use crate::disk::{Disk, read_file, replace_file, size_if_there};
use crate::names::META;
pub use crate::names::STOPPED;
use crate::os_disk::OsDisk;
use crate::{restored, this_boot};

/// Older releases ignore this table. After one has run, the incarnation here differs from that in `boot` and the row is
/// not used.
const BIRTH: &str =
    "CREATE TABLE IF NOT EXISTS birth (one INTEGER PRIMARY KEY CHECK (one = 1), incarnation INTEGER NOT NULL,
                                                        born_ns INTEGER NOT NULL)";

/// The facts that are read from the directory before `meta.db` is opened.
#[derive(Debug, Clone, Copy)]
pub(super) struct DirEvidence {
    /// The birth time of `meta.db`.
    born_ns: Option<i64>,
    /// Whether the write-ahead log has content, which it never has after a clean shutdown.
    pub(super) has_log: bool,
    /// The incarnation in [`STOPPED`].
    stopped: Option<i32>,
}

impl DirEvidence {
    /// A failed call is an error, because its default would skip the checks that follow an unclean shutdown.
    pub(super) fn of(disk: &dyn Disk) -> Result<Self, StoreError> {
        let born_ns = match disk.created_ns(Path::new(META)) {
            Err(error) if matches!(Errno::from_io_error(&error), Some(Errno::IO | Errno::NOMEM)) => {
                return Err(StoreError::from_read(META, &error));
            }
            // The file is new, or the system does not allow the call.
            born_ns => born_ns.ok().flatten(),
        };
        let log_bytes = size_if_there(disk, Path::new("meta.db-wal"));
        let log_bytes = log_bytes.map_err(|error| StoreError::from_read("meta.db-wal", &error))?;
        Ok(Self { born_ns, has_log: log_bytes.is_some_and(|bytes| bytes > 0), stopped: stopped(disk)? })
    }

    pub(super) fn was_stopped(self) -> bool {
        self.stopped.is_some()
    }
}

fn stopped(disk: &dyn Disk) -> Result<Option<i32>, StoreError> {
    match read_file(disk, Path::new(STOPPED), 16) {
        Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).trim_end().parse().ok()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(StoreError::from_read(STOPPED, &error)),
    }
}

/// Writes [`STOPPED`] after the clean shutdown is durable in `meta.db`. A failure, such as a full disk, only disables
/// the detection of files that are written back.
pub(super) fn write_stop_file(incarnation: i32, disk: &dyn Disk) {
    // Copy detection is off on a file system without birth times.
    if disk.created_ns(Path::new(META)).ok().flatten().is_some() {
        drop(replace_file(disk, Path::new(STOPPED), format!("{incarnation}\n").as_bytes()));
    }
}

/// Removes [`STOPPED`] durably. This must precede the commit that clears the clean-shutdown flag.
pub(super) fn remove_stop_file(disk: &dyn Disk) -> Result<(), StoreError> {
    match disk.remove(Path::new(STOPPED)) {
        Ok(()) => disk.sync_dir(Path::new("")).map_err(|error| StoreError::from_sync("data directory", &error)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(StoreError::from_write(STOPPED, &error)),
    }
}

/// Fails with `Damaged` and advice if the directory is a copy of one that was in use. This must run before any change.
pub(super) fn refuse(db: &Connection, root: &Path, evidence: DirEvidence) -> Result<(), StoreError> {
    let last = db.query_row("SELECT incarnation, clean FROM boot", [], |row| {
        Ok((row.get::<_, i32>(0)?, row.get::<_, bool>(1)?))
    });
    let is_clean = matches!(last, Ok((_, true)));
    if let (Ok((incarnation, false)), Some(stopped)) = (last, evidence.stopped)
        && incarnation <= stopped
    {
        return Err(StoreError::damaged(format!(
            "data_dir = {root} holds files from different times: a copy that was made while a broker ran was put back over the \
             files of that broker, which was stopped later. Empty the directory before you put a copy there, and make copies \
             with `oncelog backup`, or of a stopped broker; to start on the files as they are, accept them with \
             `oncelog verify --accept-copy {root}`",
            root = root.display()
        )));
    }
    if is_copy(db, evidence) && (evidence.has_log || !is_clean) {
        return Err(StoreError::damaged(format!(
            "the files in data_dir = {root} were copied one by one while a broker used them, or after it was killed, so they may \
             be from different times. Copy a running broker with `oncelog backup`, or stop it first; if none was running when \
             this copy was made, accept it with `oncelog verify --accept-copy {root}`",
            root = root.display()
        )));
    }
    Ok(())
}

/// A missing table proves nothing, and the later steps of startup report any other problem with the file.
fn is_copy(db: &Connection, evidence: DirEvidence) -> bool {
    let stored =
        db.query_row("SELECT born_ns FROM birth JOIN boot USING (incarnation)", [], |row| row.get::<_, i64>(0));
    stored.ok().zip(evidence.born_ns).is_some_and(|(stored, found)| stored != found)
}

/// Marks a copy as restored, unless a command has. This must precede the commit that records the new birth time.
///
/// It does not matter whether the copy has an open transaction. A producer may have begun one after the copy was made, and
/// would commit the rest of it here.
pub(super) fn mark_copy(
    db: &Connection,
    disk: &dyn Disk,
    evidence: DirEvidence,
    wall_ms: i64,
) -> Result<(), StoreError> {
    if !is_copy(db, evidence) || restored::is_marked(disk)? {
        return Ok(());
    }
    tracing::warn!(
        "the data directory is a copy, which may lack what the broker acknowledged later, so it is treated as restored. When \
         you move a directory, run `oncelog verify --accept-copy --final` before its first start, and nobody is fenced"
    );
    restored::put_note(disk, &RestoreLossNote::unknown(wall_ms))?;
    restored::mark(disk)
}

/// Records the birth time of `meta.db` as part of the startup commit.
pub(super) fn record_birth(
    transaction: &Connection,
    incarnation: i32,
    file: &Path,
    disk: &dyn Disk,
) -> Result<(), rusqlite::Error> {
    transaction.execute_batch(BIRTH)?;
    match disk.created_ns(file) {
        Ok(Some(born_ns)) => {
            transaction.execute("INSERT OR REPLACE INTO birth VALUES (1, ?1, ?2)", params![incarnation, born_ns])
        }
        Ok(None) | Err(_) => transaction.execute("DELETE FROM birth", []),
    }
    .map(drop)
}

/// Checkpoints the startup commit before clients are served. The birth time must be in the database file itself,
/// because the write-ahead log is reused and a copy may have a newer log than its database.
pub(super) fn checkpoint_birth(db: &Connection, disk: &dyn Disk) -> Result<(), StoreError> {
    checkpoint(db, disk, "PASSIVE")?;
    let failed = |error: rusqlite::Error| write_error(disk, "birth", &error);
    let stored = db.query_row("SELECT born_ns FROM birth", [], |row| row.get(0)).optional().map_err(failed)?;
    // Some file systems change the birth time on a write. There, every startup after a kill would be refused.
    if stored.is_some() && disk.created_ns(Path::new(META)).ok().flatten() != stored {
        db.execute("DELETE FROM birth", []).map_err(failed)?;
    }
    Ok(())
}

/// How `meta.db` relates to the file on which a broker was started last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetaOrigin {
    Same,
    Copied,
    /// No broker has recorded a birth time, or this file system has none.
    Unknown,
}

/// The mere presence of the row shows no start, because a backup with a damaged write-ahead log may expose the original
/// broker's row.
pub(super) fn birth(db: &Connection, evidence: DirEvidence) -> MetaOrigin {
    let stored = db.query_row("SELECT born_ns FROM birth", [], |row| row.get::<_, i64>(0));
    match (stored, evidence.born_ns) {
        (Ok(stored), Some(found)) if stored == found => MetaOrigin::Same,
        (Ok(_), Some(_)) => MetaOrigin::Copied,
        (Err(_), _) | (_, None) => MetaOrigin::Unknown,
    }
}

/// Lets the next startup accept the directory at `root` even if it was copied while in use, or has lost commits. It no
/// longer counts as a copy, so the caller must have marked it as restored unless it is final.
/// No process may have it open.
pub fn accept_copy(root: &Path) -> Result<(), StoreError> {
    let failed = |error: rusqlite::Error| sql_error("accept a copy", &error);
    let has_log = std::fs::metadata(root.join("meta.db-wal")).is_ok_and(|log| log.len() > 0);
    let Some(db) = open_existing(root)? else { return Ok(()) };
    let disk = OsDisk::existing(root).map_err(|error| StoreError::from_read("data directory", &error))?;
    // A copy can lack any write, even if it was put over the original files.
    this_boot::forget(&disk)?;
    remove_stop_file(&disk)?;
    // A backup has no journal and needs none: whatever is in the journal was written to its own file first.
    let has_journal = crate::journal::FILES.iter().any(|name| root.join(name).exists());
    match fold_recent(&db, &disk) {
        Ok(()) if !has_journal && journal::id(&db).map_err(failed)?.is_some() => {
            let transaction = db.unchecked_transaction().map_err(failed)?;
            journal::retire(&db).and_then(|()| transaction.commit()).map_err(failed)?;
        }
        // The damage stays as it is, for startup and `oncelog verify` to report.
        Ok(()) | Err(StoreError::Damaged(_)) => {}
        Err(error) => return Err(error),
    }
    if let Some(mut checksum) = Checksum::read(&db)?.filter(|checksum| checksum.lost_commits().is_some()) {
        checksum.needed = 0;
        checksum.store(&db).map_err(failed)?;
    }
    let known = "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'birth')";
    if !db.query_row(known, [], |row| row.get::<_, bool>(0)).map_err(failed)? {
        return Ok(());
    }
    db.execute("DELETE FROM birth", []).map_err(failed)?;
    if !has_log {
        // The write-ahead log must stay empty, as the clean shutdown left it.
        db.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(())).map_err(failed)?;
    }
    db.close().map_err(|(_, error)| failed(error))
}

fn fold_recent(db: &Connection, disk: &dyn Disk) -> Result<(), StoreError> {
    let Some(mut left) = journal::BesideJournal::read(db)? else { return Ok(()) };
    left.fold(db, disk, Checksum::beside_journal(Checksum::read(db)?.as_mut())?)
}

/// Accepts the copy that a backup has just made, whose write-ahead log must have `log_bytes` of valid frames. If it has
/// fewer, the original is damaged, and the copy is marked so that `oncelog verify` and startup report the lost commits.
pub fn accept_backup(root: &Path, log_bytes: u64) -> Result<(), StoreError> {
    let Some(db) = open_existing(root)? else { return Ok(()) };
    let is_whole = Checksum::read(&db)?.is_none() || wal_bytes(&db)? >= log_bytes;
    drop(db);
    accept_copy(root)?;
    let Some(db) = open_existing(root)?.filter(|_| !is_whole) else { return Ok(()) };
    let Some(mut checksum) = Checksum::read(&db)? else { return Ok(()) };
    checksum.needed = checksum.commits.saturating_add(1);
    checksum.store(&db).map_err(|error| sql_error("mark a damaged copy", &error))
}

#[cfg(test)]
mod tests;
