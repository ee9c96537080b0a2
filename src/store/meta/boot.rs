//! Opens `meta.db` and records the new incarnation.

use std::path::Path;
use std::sync::Arc;

use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags, OptionalExtension, params};

use oncelog_engine::coordinator::rows::{ChangedRows, RowKey, RowValue};
use oncelog_engine::log::Incarnations;
use oncelog_engine::log::incarnations::IncarnationRange;

use super::checksum::{Checksum, SCHEMA};
use super::failure::write_error;
use super::journal::BesideJournal;
use super::recent;
use super::redo::KnownRows;
use super::{Erasure, MetaDb, RowFormat, WalFile, access, copied, schema, sql_error, truncate_wal};
use crate::StoreError;
use crate::cache::{Eviction, drop_cache, fill_cache, reads_same};
use crate::disk::{DeniedFileUsers, Disk};
use crate::log::dirs_with_records;
use crate::names::{LOCK, META, META_WAL, NEW_META, UNUSED};
use crate::this_boot::BootNotes;

const STARTS: &str = "CREATE TABLE IF NOT EXISTS start (first INTEGER PRIMARY KEY, last INTEGER NOT NULL)";
/// The last client of each transactional id.
const CLIENTS: &str = "CREATE TABLE IF NOT EXISTS client (txn TEXT PRIMARY KEY, body BLOB NOT NULL) WITHOUT ROWID";
/// The members of the groups of the consumer protocol.
const MEMBERS: &str =
    "CREATE TABLE IF NOT EXISTS member (grp TEXT, id TEXT, body BLOB NOT NULL, PRIMARY KEY (grp, id)) WITHOUT ROWID";
/// The progress of share groups, and the configs of groups.
const SHARES: &str = "
    CREATE TABLE IF NOT EXISTS share (grp TEXT, part INTEGER, body BLOB NOT NULL, PRIMARY KEY (grp, part)) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS grp_config (grp TEXT PRIMARY KEY, body BLOB NOT NULL) WITHOUT ROWID";

/// What startup learned from opening `meta.db`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BootFacts {
    /// This incarnation and the earlier ones. The incarnation is the leader epoch of the existing topics.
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

type Opened = (Connection, BootFacts, Checksum);

impl MetaDb {
    /// Opens or creates `meta.db` in `root`, which must be the directory of `disk`. It durably stores a new
    /// incarnation, derived from `wall_ms`, and marks the directory as in use. `fresh_cluster_id` is used only at the
    /// first startup.
    ///
    /// # Errors
    /// Returns `Damaged` for a damaged or foreign file, and for a copy of a directory that was in use.
    pub fn open(
        disk: &Arc<dyn Disk>,
        root: &Path,
        fresh_cluster_id: &str,
        wall_ms: i64,
    ) -> Result<(Self, BootFacts, WalFile), StoreError> {
        let unfinished = Path::new(NEW_META);
        let unwritten = |error| StoreError::from_write(NEW_META, &error);
        if disk.exists(unfinished).map_err(unwritten)? {
            disk.remove(unfinished).map_err(unwritten)?;
        }
        let (db, boot, checksum) = match is_new(&**disk)? {
            true => create(&**disk, root, fresh_cluster_id, wall_ms)?,
            false => reopen(disk, root, fresh_cluster_id, wall_ms)?,
        };
        access::make_private(&**disk, &[META, META_WAL, LOCK], DeniedFileUsers::Others);
        db.execute_batch("PRAGMA synchronous = FULL;").map_err(|e| sql_error("configure", &e))?;
        copied::checkpoint_birth(&db, &**disk)?;
        let wal_file = disk.open(Path::new(META_WAL)).map_err(|e| StoreError::from_write("open meta.db-wal", &e))?;
        disk.sync_dir(Path::new("")).map_err(|e| StoreError::from_sync("data directory", &e))?;
        db.execute_batch("PRAGMA synchronous = NORMAL;").map_err(|e| sql_error("configure", &e))?;
        let wal = WalFile { file: wal_file, has_failed: Arc::default() };
        let disk = Arc::clone(disk);
        let meta = Self {
            db,
            disk,
            written: 0,
            checkpointed: 0,
            measured: 0,
            erasure: Erasure::Needed,
            wal: wal.clone(),
            journal: None,
            redo: None,
            checksum,
            known: KnownRows::default(),
            this_boot: Arc::default(),
        };
        Ok((meta, boot, wal))
    }

    /// Makes every leader epoch up to `highest` count as one of this directory's, for logs that another broker has written.
    pub fn adopt_epochs(&mut self, highest: i32) -> Result<(), StoreError> {
        let db = &self.db;
        let mut checksum = self.checksum;
        let adopted = db.unchecked_transaction().and_then(|transaction| {
            checksum.change_tables(db, &["boot", "start"], || {
                // Without ranges, the next startup takes all numbers up to the incarnation for used.
                db.execute("DELETE FROM start", [])?;
                db.execute("UPDATE boot SET incarnation = max(incarnation, ?1)", [highest])?;
                db.execute_batch("UPDATE birth SET incarnation = (SELECT incarnation FROM boot)")
            })?;
            checksum.store(db).and_then(|()| transaction.commit())
        });
        adopted.map_err(|error| write_error(&*self.disk, "adopt the leader epochs", &error))?;
        self.checksum = checksum;
        Ok(())
    }
}

/// Whether the directory holds nothing that a broker could have used.
fn is_new(disk: &dyn Disk) -> Result<bool, StoreError> {
    let failed = |error| StoreError::from_read("data directory", &error);
    let is_unused = |name: &String| UNUSED.contains(&name.as_str());
    Ok(!disk.exists(Path::new(META)).map_err(failed)?
        && disk.list(Path::new("")).map_err(failed)?.iter().all(is_unused))
}

/// Builds the first database under another name, where it needs no protection against crashes and so only one flush. The
/// caller flushes its name.
fn create(disk: &dyn Disk, root: &Path, cluster_id: &str, wall_ms: i64) -> Result<Opened, StoreError> {
    let new = Path::new(NEW_META);
    let unwritten = |error| StoreError::from_write(NEW_META, &error);
    let failed = |error: rusqlite::Error| write_error(disk, "create", &error);
    let mut db = open_file(&root.join(new)).map_err(failed)?;
    db.execute_batch("PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF").map_err(failed)?;
    schema::create(&mut db)?;
    let (boot, checksum) = begin(&mut db, new, None, cluster_id, wall_ms, disk)?;
    db.execute_batch("PRAGMA journal_mode = WAL").map_err(failed)?;
    let file = disk.open(new).map_err(unwritten)?;
    db.close().map_err(|(_, error)| failed(error))?;
    file.sync_data().map_err(|error| StoreError::from_sync(NEW_META, &error))?;
    disk.rename(new, Path::new(META)).map_err(unwritten)?;
    Ok((connect(&root.join(META)).map_err(failed)?, boot, checksum))
}

/// Checks what is there, and stores the new incarnation without a flush.
fn reopen(disk: &Arc<dyn Disk>, root: &Path, fresh_cluster_id: &str, wall_ms: i64) -> Result<Opened, StoreError> {
    // This must precede the open, because an overlay file system gives a file a new birth time on the first write.
    let evidence = copied::DirEvidence::of(&**disk)?;
    let left_running = evidence.has_log;
    let mut cache = CacheTrust::Verified;
    for file in [META, META_WAL].into_iter().filter(|_| left_running) {
        if verify_cache(disk, Path::new(file))? == CacheTrust::Assumed {
            cache = CacheTrust::Assumed;
        }
    }
    let mut db = connect(&root.join(META)).map_err(|e| sql_error("open meta.db", &e))?;
    copied::refuse(&db, root, evidence)?;
    schema::check(&db)?;
    // This comes before the checkpoint, which would copy a damaged write-ahead log into the database.
    let mut stored = Checksum::verify(&db)?;
    let left = BesideJournal::read(&db)?;
    if left_running {
        truncate_wal(&db, &**disk)?;
    }
    db.execute_batch("PRAGMA synchronous = NORMAL;").map_err(|e| sql_error("configure", &e))?;
    schema::create(&mut db)?;
    if let Some(mut left) = left {
        left.fold(&db, &**disk, Checksum::beside_journal(stored.as_mut())?)?;
    }
    copied::mark_copy(&db, &**disk, evidence, wall_ms)?;
    if evidence.was_stopped() {
        copied::remove_stop_file(&**disk)?;
    }
    let (boot, checksum) = begin(&mut db, Path::new(META), stored, fresh_cluster_id, wall_ms, &**disk)?;
    Ok((db, BootFacts { cache, ..boot }, checksum))
}

fn open_with(path: &Path, flags: OpenFlags) -> Result<Connection, rusqlite::Error> {
    // SQLite turns its shared lock into an exclusive one, which SMB refuses. The directory's lock protects the file.
    if path.parent().is_some_and(crate::os_disk::is_on_smb) {
        return Connection::open_with_flags_and_vfs(path, flags, c"unix-none");
    }
    Connection::open_with_flags(path, flags)
}

pub(super) fn open_file(path: &Path) -> Result<Connection, rusqlite::Error> {
    let db = open_with(path, OpenFlags::default())?;
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
    // A commit changes a few short rows and writes each of their pages whole. An existing file keeps its page size.
    db.execute_batch("PRAGMA page_size = 1024; PRAGMA locking_mode = EXCLUSIVE")?;
    Ok(db)
}

fn connect(path: &Path) -> Result<Connection, rusqlite::Error> {
    let db = open_file(path)?;
    db.execute_batch(
        "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0;
         PRAGMA journal_size_limit = -1; PRAGMA temp_store = MEMORY; PRAGMA cell_size_check = ON;
         PRAGMA mmap_size = 0; PRAGMA foreign_keys = OFF; PRAGMA secure_delete = ON;",
    )?;
    db.set_prepared_statement_cache_capacity(96);
    Ok(db)
}

/// Flushes and evicts a file after an unclean shutdown, because the page cache may hold bytes that a failed flush lost.
/// If the cache cannot be evicted, it must match the device.
fn verify_cache(disk: &Arc<dyn Disk>, path: &Path) -> Result<CacheTrust, StoreError> {
    let name = path.display();
    let failed = |error: std::io::Error| StoreError::from_read(&name.to_string(), &error);
    let file = disk.open(path).map_err(failed)?;
    file.sync_data().map_err(|e| StoreError::from_sync(&name.to_string(), &e))?;
    match drop_cache(&file).map_err(failed)? {
        // SQLite reads every page next, in the order of its trees. Each would be a separate read from the device.
        Eviction::Dropped => fill_cache(&*file).map(|()| CacheTrust::Verified).map_err(failed),
        Eviction::Cached => Ok(CacheTrust::Assumed),
        Eviction::Bypassed(past) if reads_same(&*file, &*past).map_err(failed)? => Ok(CacheTrust::Verified),
        Eviction::Bypassed(_) => Err(StoreError::damaged(format!(
            "{name}: the page cache holds data that never reached the disk and could not be evicted; drop the page cache \
             (write 1 to /proc/sys/vm/drop_caches) or restart the machine, then start again"
        ))),
    }
}

/// Reads the cluster id from a directory's `meta.db`, if there is one, without changing it.
pub fn read_cluster_id(root: &Path) -> Result<Option<String>, StoreError> {
    let Some(db) = open_existing(root)? else { return Ok(None) };
    let found = db.query_row("SELECT cluster FROM boot", [], |row| row.get(0)).optional();
    found.map_err(|error| sql_error("cluster id", &error))
}

/// Opens `meta.db`, if it exists, without the steps of startup. Reading through the connection changes nothing.
pub(super) fn open_existing(root: &Path) -> Result<Option<Connection>, StoreError> {
    let path = root.join("meta.db");
    if !std::fs::exists(&path).map_err(|error| StoreError::from_read("meta.db", &error))? {
        return Ok(None);
    }
    let failed = |error: rusqlite::Error| sql_error("open meta.db", &error);
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let db = open_with(&path, flags).map_err(failed)?;
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true).map_err(failed)?;
    // Without this, SQLite creates a shared-memory file.
    db.execute_batch("PRAGMA locking_mode = EXCLUSIVE").map_err(failed)?;
    // Accepting a copy deletes its recent commits, and no later erasure reaches a free page.
    db.execute_batch("PRAGMA secure_delete = ON").map_err(failed)?;
    Ok(Some(db))
}

/// Stores the new incarnation and the present format, and clears the clean-shutdown flag, in one commit. Fails with
/// `Damaged` if there are logs with records but `meta.db` is new.
fn begin(
    db: &mut Connection,
    file: &Path,
    stored: Option<Checksum>,
    fresh_cluster_id: &str,
    wall_ms: i64,
    disk: &dyn Disk,
) -> Result<(BootFacts, Checksum), StoreError> {
    let notes = BootNotes::read(disk)?;
    let failed = |error: rusqlite::Error| write_error(disk, "boot", &error);
    let transaction = db.transaction().map_err(failed)?;
    let found = transaction.query_row("SELECT incarnation, clean, cluster FROM boot", [], |row| {
        Ok((Some(row.get::<_, i32>(0)?), row.get(1)?, row.get(2)?))
    });
    let (before, clean, cluster_id) = match found {
        Ok(found) => found,
        Err(rusqlite::Error::QueryReturnedNoRows) => {
            refuse_orphaned_logs(disk)?;
            (None, true, fresh_cluster_id.to_owned())
        }
        Err(error) => return Err(failed(error)),
    };
    let mut checksum = expected(stored, notes.as_ref(), clean);
    let starts = checksum.change_tables(&transaction, &[SCHEMA, "boot", "start"], || {
        create_tables(&transaction)?;
        schema::migrate(&transaction, RowFormat::LATEST)?;
        let starts = Incarnations::begin(ranges(&transaction)?, before, wall_ms);
        store(&transaction, &starts, &cluster_id)?;
        copied::record_birth(&transaction, starts.current(), file, disk).map(|()| starts)
    });
    let starts = starts.map_err(failed)?;
    if stored.is_none() {
        checksum.recompute(&transaction).map_err(failed)?;
    }
    checksum.store(&transaction).map_err(failed)?;
    transaction.commit().map_err(failed)?;
    let found = if before.is_none() { DirContents::Empty } else { DirContents::Data };
    Ok((BootFacts { starts, clean, found, cluster_id, cache: CacheTrust::Verified }, checksum))
}

/// Adds to the stored checksum row how many commits the database must hold.
///
/// SQLite takes a damaged frame for the end of its write-ahead log, and drops every commit from there on. After a mere
/// kill, the notes of this boot show that. Their count is stored, so that a reboot does not make the loss acceptable.
pub(super) fn expected(stored: Option<Checksum>, notes: Option<&BootNotes>, clean: bool) -> Checksum {
    let mut checksum = stored.unwrap_or_default();
    let written = notes.map_or(0, |notes| notes.commits);
    // A clean shutdown leaves no write-ahead log, and an earlier release counts no commits.
    let count = if stored.is_some() && !clean { &mut checksum.needed } else { &mut checksum.commits };
    *count = written.max(*count);
    checksum
}

/// Creates the tables that the first release did not have, if they are missing.
pub(super) fn create_tables(db: &Connection) -> Result<(), rusqlite::Error> {
    [STARTS, CLIENTS, MEMBERS, SHARES, recent::TABLE].into_iter().try_for_each(|table| db.execute_batch(table))?;
    Checksum::create_table(db)
}

pub(super) fn ranges(db: &Connection) -> Result<Vec<IncarnationRange>, rusqlite::Error> {
    let mut rows = db.prepare("SELECT first, last FROM start ORDER BY first")?;
    let ranges = rows.query_map([], |row| Ok(IncarnationRange { first: row.get(0)?, last: row.get(1)? }))?;
    ranges.collect()
}

fn store(db: &Connection, starts: &Incarnations, cluster_id: &str) -> Result<(), rusqlite::Error> {
    db.execute("DELETE FROM start", [])?;
    let mut insert = db.prepare("INSERT INTO start VALUES (?1, ?2)")?;
    for IncarnationRange { first, last } in starts.ranges() {
        insert.execute([first, last])?;
    }
    db.execute(
        "INSERT INTO boot VALUES (1, ?1, 0, ?2) ON CONFLICT (one) DO UPDATE SET incarnation = ?1, clean = 0",
        params![starts.current(), cluster_id],
    )?;
    Ok(())
}

/// A raised leader epoch among `rows` replaces the stored incarnation, so that every release starts from it. The birth time
/// counts only with that incarnation.
pub(super) fn keep_birth(db: &Connection, rows: &ChangedRows) -> Result<(), rusqlite::Error> {
    let Some(RowValue::LeaderEpoch(epoch)) = rows.get(&RowKey::LeaderEpoch) else { return Ok(()) };
    db.execute("UPDATE birth SET incarnation = ?1", [epoch]).map(drop)
}

/// A new `meta.db` next to existing records means that the real one was lost, along with their topics and producers.
fn refuse_orphaned_logs(disk: &dyn Disk) -> Result<(), StoreError> {
    let found = dirs_with_records(disk)?;
    let Some(first) = found.first() else { return Ok(()) };
    let others = match found.len() {
        1 => String::new(),
        many => format!(" and {} more", many.saturating_sub(1)),
    };
    Err(StoreError::damaged(format!(
        "meta.db is missing or empty, but {first}{others} hold records; put the meta.db that belongs to them back, or move \
         them away to start with nothing"
    )))
}
