//! The migrations of `meta.db`. Each is one transaction, and `user_version` counts those that have run.

use rusqlite::Connection;

use super::{journal, sql_error};
use crate::StoreError;

/// "oncelog" as SQLite's application id: `OnCe`.
const APPLICATION_ID: i64 = 0x4F6E_4365;

/// One script per version, in order. A released script must never be edited.
const MIGRATIONS: &[&str] = &[
    "CREATE TABLE format (component TEXT PRIMARY KEY, writes INTEGER NOT NULL, reads_from INTEGER NOT NULL) WITHOUT ROWID;
     INSERT INTO format VALUES ('meta', 1, 1), ('log', 2, 2), ('snapshot', 1, 1);
     CREATE TABLE boot (one INTEGER PRIMARY KEY CHECK (one = 1), incarnation INTEGER NOT NULL, clean INTEGER NOT NULL,
                        cluster TEXT NOT NULL);
     CREATE TABLE mark (one INTEGER PRIMARY KEY CHECK (one = 1), producer_ids_end INTEGER NOT NULL,
                        next_part INTEGER NOT NULL);
     INSERT INTO mark VALUES (1, 0, 0);
     CREATE TABLE topic (id BLOB PRIMARY KEY, body BLOB NOT NULL) WITHOUT ROWID;
     CREATE TABLE part (part INTEGER PRIMARY KEY, topic BLOB NOT NULL, number INTEGER NOT NULL,
                        log_start INTEGER NOT NULL, transactional INTEGER NOT NULL,
                        active_base INTEGER, synced_pos INTEGER, synced_offset INTEGER, snapshot_at INTEGER);
     CREATE TABLE grp (id TEXT PRIMARY KEY, body BLOB NOT NULL) WITHOUT ROWID;
     CREATE TABLE offset (grp TEXT, part INTEGER, body BLOB NOT NULL, PRIMARY KEY (grp, part)) WITHOUT ROWID;
     CREATE TABLE txn (id TEXT PRIMARY KEY, body BLOB NOT NULL) WITHOUT ROWID;
     CREATE TABLE pending (txn TEXT, grp TEXT, part INTEGER, body BLOB NOT NULL,
                           PRIMARY KEY (txn, grp, part)) WITHOUT ROWID;
     CREATE TABLE owed (seq INTEGER PRIMARY KEY, body BLOB NOT NULL);",
];

fn version(db: &Connection) -> Result<i64, StoreError> {
    db.query_row("PRAGMA user_version", [], |row| row.get(0)).map_err(|error| sql_error("version", &error))
}

fn unknown_version(version: i64) -> String {
    format!(
        "meta.db has version {version} and this release knows {}; start the newer release that wrote it",
        journal::VERSION
    )
}

/// For a copy whose bytes are verified, so that a high version cannot be damage.
pub(super) fn refuse_newer(db: &Connection) -> Result<(), StoreError> {
    let version = version(db)?;
    if version > journal::VERSION { Err(StoreError::NewerFormat(unknown_version(version))) } else { Ok(()) }
}

/// Returns the number of migrations that have run. Fails with `Damaged` if the file belongs to another program or a
/// newer release.
pub(super) fn check(db: &Connection) -> Result<usize, StoreError> {
    let version = version(db)?;
    let application: i64 =
        db.query_row("PRAGMA application_id", [], |row| row.get(0)).map_err(|e| sql_error("application id", &e))?;
    if version > 0 && application != APPLICATION_ID {
        return Err(StoreError::damaged("meta.db belongs to another program".to_owned()));
    }
    if !(0..=journal::VERSION).contains(&version) {
        return Err(StoreError::damaged(unknown_version(version)));
    }
    Ok(usize::try_from(version).unwrap_or(usize::MAX))
}

/// Runs the migrations after the first `done`.
pub(super) fn migrate(db: &mut Connection, done: usize) -> Result<(), StoreError> {
    for (number, script) in MIGRATIONS.iter().enumerate().skip(done) {
        let transaction = db.transaction().map_err(|e| sql_error("migration", &e))?;
        transaction.execute_batch(script).map_err(|e| sql_error("migration", &e))?;
        let next = i64::try_from(number).unwrap_or(i64::MAX).saturating_add(1);
        transaction
            .execute_batch(&format!("PRAGMA application_id = {APPLICATION_ID}; PRAGMA user_version = {next};"))
            .map_err(|e| sql_error("migration", &e))?;
        transaction.commit().map_err(|e| sql_error("migration", &e))?;
    }
    Ok(())
}
