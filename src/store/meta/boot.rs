//! Opens `meta.db` and records the new incarnation.

use std::path::Path;

use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags, OptionalExtension, params};

use super::failure::write_error;
use super::{Boot, CacheTrust, DirContents, copied, sql_error};
use crate::engine::log::Incarnations;
use crate::engine::log::incarnations::Range;
use crate::store::StoreError;
use crate::store::disk::Disk;
use crate::store::log::dirs_with_records;

/// This table is not a migration, so older releases can still open the file. They ignore it and count on from the
/// number in `boot`.
const STARTS: &str = "CREATE TABLE IF NOT EXISTS start (first INTEGER PRIMARY KEY, last INTEGER NOT NULL)";
/// The last client of each transactional id. Older releases ignore this table too.
const CLIENTS: &str = "CREATE TABLE IF NOT EXISTS client (txn TEXT PRIMARY KEY, body BLOB NOT NULL) WITHOUT ROWID";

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
    let db = Connection::open_with_flags(path, flags).map_err(failed)?;
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true).map_err(failed)?;
    // Without this, SQLite creates a shared-memory file.
    db.execute_batch("PRAGMA locking_mode = EXCLUSIVE").map_err(failed)?;
    Ok(Some(db))
}

/// Stores the new incarnation and clears the clean-shutdown flag in one commit. Fails with `Damaged` if there are logs
/// with records but `meta.db` is new.
pub(super) fn begin(
    db: &mut Connection,
    (fresh_cluster_id, wall_ms): (&str, i64),
    disk: &dyn Disk,
) -> Result<Boot, StoreError> {
    let failed = |error: rusqlite::Error| write_error(disk, "boot", &error);
    let step = db.transaction().map_err(failed)?;
    let found = step.query_row("SELECT incarnation, clean, cluster FROM boot", [], |row| {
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
    step.execute_batch(STARTS).map_err(failed)?;
    step.execute_batch(CLIENTS).map_err(failed)?;
    let starts = Incarnations::begin(ranges(&step).map_err(failed)?, before, wall_ms);
    store(&step, &starts, &cluster_id).map_err(failed)?;
    copied::record_birth(&step, starts.current(), disk).map_err(failed)?;
    step.commit().map_err(failed)?;
    let found = if before.is_none() { DirContents::Empty } else { DirContents::Data };
    Ok(Boot { starts, clean, found, cluster_id, cache: CacheTrust::Verified })
}

fn ranges(db: &Connection) -> Result<Vec<Range>, rusqlite::Error> {
    let mut rows = db.prepare("SELECT first, last FROM start ORDER BY first")?;
    let ranges = rows.query_map([], |row| Ok(Range { first: row.get(0)?, last: row.get(1)? }))?;
    ranges.collect()
}

fn store(db: &Connection, starts: &Incarnations, cluster_id: &str) -> Result<(), rusqlite::Error> {
    db.execute("DELETE FROM start", [])?;
    let mut insert = db.prepare("INSERT INTO start VALUES (?1, ?2)")?;
    for Range { first, last } in starts.ranges() {
        insert.execute([first, last])?;
    }
    db.execute(
        "INSERT INTO boot VALUES (1, ?1, 0, ?2) ON CONFLICT (one) DO UPDATE SET incarnation = ?1, clean = 0",
        params![starts.current(), cluster_id],
    )?;
    Ok(())
}

/// A new `meta.db` next to existing records means that the real one was lost, along with their topics and producers.
fn refuse_orphaned_logs(disk: &dyn Disk) -> Result<(), StoreError> {
    let found = dirs_with_records(disk)?;
    let Some(first) = found.first() else { return Ok(()) };
    let others = match found.len() {
        1 => String::new(),
        many => format!(" and {} more", many.saturating_sub(1)),
    };
    Err(StoreError::Damaged(format!(
        "meta.db is missing or empty, but {first}{others} hold records; put the meta.db that belongs to them back, or move \
         them away to start with nothing"
    )))
}
