//! `meta.db` stores transactions, offsets, groups and the catalog in SQLite.
//!
//! One connection writes, with one commit per turn. While the broker serves, SQLite runs with `synchronous=NORMAL`, so
//! a commit writes to the write-ahead log without flushing it. The commit is durable once its copy in the journal is,
//! or after [`WalFile::sync`]. Opening and closing flush what they write.

mod access;
mod body;
mod boot;
mod bytes;
mod copied;
mod failure;
mod inspect;
mod journal;
mod load;
mod redo;
mod schema;

pub use boot::read_cluster_id;
pub use copied::{STOPPED, accept_copy};
pub(crate) use failure::sql_error;
use failure::write_error;
pub use inspect::{InspectedMeta, inspect};

use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rusqlite::Connection;
use rusqlite::config::DbConfig;

use super::cache::{Eviction, drop_cache, reads_same};
use super::disk::{Disk, File, write_and_sync};
use crate::engine::coordinator::rows::Rows;
use crate::engine::log::Incarnations;
use crate::store::StoreError;

/// An idle store checkpoints after this many commits. The simulator uses fewer because its runs are short.
const CHECKPOINT_IDLE_COMMITS: u64 = if cfg!(simulator) { 8 } else { 64 };
/// A write-ahead log of this length is checkpointed even under load. All requests wait a few milliseconds for a
/// checkpoint, but a longer log takes more space and slows startup after a crash.
const CHECKPOINT_FORCED_BYTES: u64 = 12 << 20;
/// Asking SQLite for that length costs about as much as a commit, so it is done once in this many commits.
const MEASURE_COMMITS: u64 = 32;

/// The sizes of the file header and of each frame header in SQLite's write-ahead log.
const WAL_HEADER: i64 = 32;
const WAL_FRAME_HEADER: i64 = 24;

/// The coordinator's interface to its storage.
pub trait CoordinatorStore: Send {
    /// Writes one turn's rows atomically and returns the commit's number, which increases by one each time. The rows
    /// survive a kill at once, and a power failure after the journal or the write-ahead log is flushed.
    ///
    /// # Errors
    /// After `Full`, nothing has changed. After `Broken`, the stored state is unknown.
    fn commit(&mut self, rows: &Rows) -> Result<u64, StoreError>;

    /// Checkpoints the write-ahead log if it is long, or sooner if the coordinator is `idle`.
    fn checkpoint_if_due(&mut self, idle: bool) -> Result<(), StoreError>;

    /// Checkpoints after a commit found the disk full, so that the next commit overwrites the write-ahead log and needs
    /// no new space. Returns false if that frees nothing.
    fn reuse_wal(&mut self) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// Takes the last commit, encoded for the journal. `None` means that the write-ahead log itself must be flushed.
    fn take_redo(&mut self) -> Option<Vec<u8>> {
        None
    }

    /// The last commit's number.
    fn written(&self) -> u64;

    /// Returns the length of the write-ahead log's prefix that holds the commits since the last checkpoint. Neither
    /// that prefix nor the database changes before the next checkpoint.
    fn wal_bytes(&self) -> Result<u64, StoreError> {
        Ok(0)
    }

    /// Records a clean shutdown, removes the journal's files and closes the database. The journal must be settled.
    fn close(self: Box<Self>) -> Result<(), StoreError>;
}

/// What startup learned from opening `meta.db`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Boot {
    /// This incarnation and the earlier ones. The incarnation is the leader epoch of every new batch and marker.
    pub starts: Incarnations,
    /// Whether the previous shutdown was clean.
    pub clean: bool,
    pub found: DirContents,
    /// The cluster id, which is chosen at the first startup.
    pub cluster_id: String,
    pub cache: CacheTrust,
}

/// What the data directory held at startup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DirContents {
    /// This is the first startup.
    Empty,
    /// A broker has run here before.
    Data,
}

/// Whether the database as read is known to match the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CacheTrust {
    /// The page cache was evicted or compared with the device, or the previous shutdown was clean.
    Verified,
    /// The file system can neither evict nor bypass its cache, so the cache was trusted.
    Assumed,
}

/// The open database. Its methods are grouped by job, in the order in which they are called:
///
/// 1. Open (`boot.rs`): `open` refuses an inconsistent copy, migrates the schema and stores the new incarnation.
/// 2. Recover (`journal.rs`): `journal_id`, `catch_up`, then `set_journal_id`. `catch_up` replays lost commits and ends
///    with `load` (`load.rs`), which reads all rows.
/// 3. Commit (this file), in each turn: `commit`, called through [`StoreWithReserve`], then `take_redo` for the
///    journal. `redo.rs` and `access.rs` turn the rows into SQL.
/// 4. Checkpoint (this file): `checkpoint_if_due` between turns, and `reuse_wal` on a full disk. A backup reads
///    `wal_bytes`.
/// 5. Shut down (this file): `close`.
pub struct Meta {
    db: Connection,
    disk: Arc<dyn Disk>,
    written: u64,
    /// The last commit that a checkpoint has moved into the database.
    moved: u64,
    /// The last commit after which the write-ahead log was measured.
    measured: u64,
    wal: WalFile,
    is_journaled: bool,
    redo: Option<Vec<u8>>,
}

/// A handle through which another thread flushes the write-ahead log.
#[derive(Clone)]
pub struct WalFile {
    file: Arc<dyn File>,
    /// The system reports a failed flush to one caller only, and every later one must fail too.
    has_failed: Arc<Mutex<bool>>,
}

impl WalFile {
    /// Flushes every commit written so far. A failure is `Broken` and permanent.
    pub fn sync(&self) -> Result<(), StoreError> {
        let mut has_failed = self.has_failed.lock();
        let synced =
            if *has_failed { Err(std::io::Error::other("an earlier sync failed")) } else { self.file.sync_data() };
        *has_failed = synced.is_err();
        synced.map_err(|error| StoreError::from_sync("meta.db-wal", &error))
    }
}

impl Meta {
    /// Opens or creates `meta.db` in `root`, which must be the directory of `disk`. It durably stores a new
    /// incarnation, derived from `wall_ms`, and marks the directory as in use. `fresh_cluster_id` is used only at the
    /// first startup.
    ///
    /// # Errors
    /// Returns `Damaged` for a corrupt or foreign file, and for a copy of a directory that was in use.
    pub fn open(
        disk: &Arc<dyn Disk>,
        root: &Path,
        (fresh_cluster_id, wall_ms): (&str, i64),
    ) -> Result<(Self, Boot, WalFile), StoreError> {
        let (path, wal) = (PathBuf::from("meta.db"), PathBuf::from("meta.db-wal"));
        // This must precede the open, because an overlay file system gives a file a new birth time on the first write.
        let seen = copied::DirEvidence::of(&**disk);
        let left_running = seen.has_log;
        let mut cache = CacheTrust::Verified;
        for file in [&path, &wal].into_iter().filter(|_| left_running) {
            if verify_cache(disk, file)? == CacheTrust::Assumed {
                cache = CacheTrust::Assumed;
            }
        }
        let mut db = Connection::open(root.join(&path)).map_err(|e| sql_error("open meta.db", &e))?;
        db.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true).map_err(|e| sql_error("configure", &e))?;
        // A commit changes a few short rows and writes each of their pages whole. An existing file keeps its page size.
        db.pragma_update(None, "page_size", 1024).map_err(|e| sql_error("configure", &e))?;
        db.execute_batch("PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0;
             PRAGMA journal_size_limit = -1; PRAGMA temp_store = MEMORY; PRAGMA cell_size_check = ON;
             PRAGMA mmap_size = 0; PRAGMA foreign_keys = OFF;",
        )
        .map_err(|e| sql_error("configure", &e))?;
        db.set_prepared_statement_cache_capacity(64);
        copied::refuse(&db, root, seen)?;
        if left_running {
            truncate_wal(&db, &**disk)?;
            let verdict: String = db
                .query_row("PRAGMA quick_check(1)", [], |row| row.get(0))
                .map_err(|e| sql_error("quick_check", &e))?;
            if verdict != "ok" {
                return Err(StoreError::Damaged(format!("meta.db: {verdict}")));
            }
        }
        // `checkpoint_birth` below flushes the commits before it.
        db.execute_batch("PRAGMA synchronous = NORMAL;").map_err(|e| sql_error("configure", &e))?;
        schema::migrate(&mut db)?;
        if seen.was_stopped() {
            copied::remove_stop_file(&**disk)?;
        }
        let boot = Boot { cache, ..boot::begin(&mut db, (fresh_cluster_id, wall_ms), &**disk)? };
        db.execute_batch("PRAGMA synchronous = FULL;").map_err(|e| sql_error("configure", &e))?;
        copied::checkpoint_birth(&db, &**disk)?;
        let wal_file = disk.open(&wal).map_err(|e| StoreError::from_write("open meta.db-wal", &e))?;
        disk.sync_dir(Path::new("")).map_err(|e| StoreError::from_sync("data directory", &e))?;
        db.execute_batch("PRAGMA synchronous = NORMAL;").map_err(|e| sql_error("configure", &e))?;
        let wal = WalFile { file: wal_file, has_failed: Arc::default() };
        let disk = Arc::clone(disk);
        Ok((
            Self { db, disk, written: 0, moved: 0, measured: 0, wal: wal.clone(), is_journaled: false, redo: None },
            boot,
            wal,
        ))
    }

    /// Writes the rows in one SQLite transaction, which may still be open after a failure.
    fn apply(&mut self, rows: &Rows) -> Result<(), rusqlite::Error> {
        let number = self.written.saturating_add(1);
        let commit = redo::encode(number, rows)?;
        self.db.prepare_cached("BEGIN")?.raw_execute()?;
        let has_access = access::write(&self.db, &*self.disk, rows)?;
        redo::execute(&self.db, &commit)?;
        if self.is_journaled {
            journal::set_applied(&self.db, number)?;
        }
        self.db.prepare_cached("COMMIT")?.raw_execute()?;
        self.redo = (self.is_journaled && !has_access).then_some(commit);
        Ok(())
    }
}

impl CoordinatorStore for Meta {
    fn take_redo(&mut self) -> Option<Vec<u8>> {
        self.redo.take()
    }

    fn commit(&mut self, rows: &Rows) -> Result<u64, StoreError> {
        let applied = self.apply(rows).map_err(|error| write_error(&*self.disk, "commit", &error));
        if !self.db.is_autocommit() {
            self.db
                .execute_batch("ROLLBACK")
                .map_err(|error| StoreError::Broken(format!("meta.db: rollback: {error}")))?;
        }
        applied?;
        self.written = self.written.saturating_add(1);
        Ok(self.written)
    }

    fn checkpoint_if_due(&mut self, idle: bool) -> Result<(), StoreError> {
        let mut is_due = idle && self.written.saturating_sub(self.moved) >= CHECKPOINT_IDLE_COMMITS;
        if self.written.saturating_sub(self.measured) >= MEASURE_COMMITS {
            self.measured = self.written;
            is_due |= self.wal_bytes()? >= CHECKPOINT_FORCED_BYTES;
        }
        if !is_due {
            return Ok(());
        }
        self.moved = self.written;
        checkpoint(&self.db, &*self.disk, "RESTART")
    }

    fn reuse_wal(&mut self) -> Result<bool, StoreError> {
        if self.wal_bytes()? == 0 {
            return Ok(false);
        }
        match checkpoint(&self.db, &*self.disk, "RESTART") {
            Ok(()) => {
                self.moved = self.written;
                Ok(true)
            }
            // The database file itself would have to grow, so the log cannot be reused.
            Err(StoreError::Full(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn written(&self) -> u64 {
        self.written
    }

    fn wal_bytes(&self) -> Result<u64, StoreError> {
        let failed = |error| sql_error("length of the log", &error);
        let frames = |row: &rusqlite::Row<'_>| Ok((row.get::<_, i64>(1)?, row.get::<_, i64>(2)?));
        // `NOOP` only counts the frames in the log and those that are already checkpointed.
        let (frames, moved) = self.db.query_row("PRAGMA wal_checkpoint(NOOP)", [], frames).map_err(failed)?;
        if frames <= moved {
            // The next commit writes over them.
            return Ok(0);
        }
        let page: i64 = self.db.query_row("PRAGMA page_size", [], |row| row.get(0)).map_err(failed)?;
        let bytes = frames.saturating_mul(page.saturating_add(WAL_FRAME_HEADER)).saturating_add(WAL_HEADER);
        u64::try_from(bytes)
            .map_err(|_| StoreError::Broken(format!("meta.db: a log of {frames} frames of {page} bytes")))
    }

    fn close(self: Box<Self>) -> Result<(), StoreError> {
        let Self { db, disk, .. } = *self;
        let failed = |error: rusqlite::Error| write_error(&*disk, "close", &error);
        db.execute_batch("PRAGMA synchronous = FULL; BEGIN; UPDATE boot SET clean = 1;").map_err(failed)?;
        journal::retire(&db).and_then(|()| db.execute_batch("COMMIT")).map_err(failed)?;
        crate::store::journal::remove_files(&*disk)?;
        let incarnation = db.query_row("SELECT incarnation FROM boot", [], |row| row.get(0)).map_err(failed)?;
        truncate_wal(&db, &*disk)?;
        db.close().map_err(|(_, e)| sql_error("close", &e))?;
        copied::write_stop_file(incarnation, &*disk);
        Ok(())
    }
}

/// Flushes and evicts a file after an unclean shutdown, because the page cache may hold bytes that a failed flush lost.
/// If the cache cannot be evicted, it must match the device.
fn verify_cache(disk: &Arc<dyn Disk>, path: &Path) -> Result<CacheTrust, StoreError> {
    let name = path.display();
    let failed = |error: std::io::Error| StoreError::from_read(&name.to_string(), &error);
    let file = disk.open(path).map_err(failed)?;
    file.sync_data().map_err(|e| StoreError::from_sync(&name.to_string(), &e))?;
    match drop_cache(&file).map_err(failed)? {
        Eviction::Dropped => Ok(CacheTrust::Verified),
        Eviction::Cached => Ok(CacheTrust::Assumed),
        Eviction::Bypassed(past) if reads_same(&*file, &*past).map_err(failed)? => Ok(CacheTrust::Verified),
        Eviction::Bypassed(_) => Err(StoreError::Damaged(format!(
            "{name}: memory holds what never reached the disk, and the system does not let go of it; drop the page cache \
             (write 1 to /proc/sys/vm/drop_caches) or restart the machine, then start again"
        ))),
    }
}

/// Moves the write-ahead log into the database and truncates it. SQLite does not flush the truncation, so a power cut could
/// bring back the front of the log, whose old pages would then replace newer ones. Its header is therefore erased first.
fn truncate_wal(db: &Connection, disk: &dyn Disk) -> Result<(), StoreError> {
    checkpoint(db, disk, "RESTART")?;
    let erased = disk.open(Path::new("meta.db-wal")).and_then(|log| write_and_sync(&*log, &[0; 32], 0));
    match erased.map_err(|error| StoreError::from_write("meta.db-wal", &error)) {
        // On a full copy-on-write file system only the truncation frees space, and there it is atomic.
        Ok(()) | Err(StoreError::Full(_)) => checkpoint(db, disk, "TRUNCATE"),
        Err(error) => Err(error),
    }
}

fn checkpoint(db: &Connection, disk: &dyn Disk, mode: &str) -> Result<(), StoreError> {
    let done = db.query_row(&format!("PRAGMA wal_checkpoint({mode})"), [], |_| Ok(()));
    done.map_err(|error| write_error(disk, "checkpoint", &error))
}

#[cfg(test)]
mod tests;
