//! Replays the journal into `meta.db`, which stores the id of the journal in use and the number of the last applied
//! commit.
//!
//! While a journal is in use, `user_version` is 2, so that a release that cannot replay it refuses the directory.

use rusqlite::{Connection, ErrorCode};

use super::failure::write_error;
use super::{Meta, redo, set_applied, sql_error};
use crate::engine::coordinator::recover::LoadedRows;
use crate::known_bugs::{Bug, is_in};
use crate::store::StoreError;
use crate::store::journal::{JournaledRows, StoredJournal};

/// `user_version` while a journal is in use. A later migration must skip this number.
pub(super) const VERSION: i64 = 2;

/// The id of the journal in use.
pub(super) fn id(db: &Connection) -> Result<Option<u64>, rusqlite::Error> {
    if db.query_row("PRAGMA user_version", [], |row| row.get::<_, i64>(0))? != VERSION {
        return Ok(None);
    }
    db.query_row("SELECT id FROM journal", [], |row| Ok(Some(row.get::<_, i64>(0)?.cast_unsigned())))
}

/// Stores that no journal is in use.
pub(super) fn retire(db: &Connection) -> Result<(), rusqlite::Error> {
    db.execute_batch("PRAGMA user_version = 1")
}

fn begin(db: &mut Connection, id: u64) -> Result<(), rusqlite::Error> {
    let transaction = db.transaction()?;
    transaction.execute_batch(
        "CREATE TABLE IF NOT EXISTS journal (one INTEGER PRIMARY KEY CHECK (one = 1), id INTEGER NOT NULL,
             applied INTEGER NOT NULL)",
    )?;
    transaction.execute("INSERT OR REPLACE INTO journal VALUES (1, ?1, 0)", [id.cast_signed()])?;
    transaction.pragma_update(None, "user_version", VERSION)?;
    transaction.commit()
}

impl JournaledRows for Meta {
    fn journal_id(&self) -> Result<Option<u64>, StoreError> {
        id(&self.db).map_err(|error| sql_error("journal", &error))
    }

    fn catch_up(&mut self, journal_groups: &StoredJournal) -> Result<LoadedRows, StoreError> {
        if self.journal_id()?.is_none() {
            return self.load();
        }
        let failed = |error: rusqlite::Error| write_error(&*self.disk, "replay of the journal", &error);
        let refused = |error: rusqlite::Error| match error.sqlite_error_code() {
            None | Some(ErrorCode::ConstraintViolation | ErrorCode::TypeMismatch) => {
                StoreError::Damaged(format!("the journal holds a commit that meta.db cannot take: {error}"))
            }
            Some(_) => failed(error),
        };
        let transaction = self.db.transaction().map_err(failed)?;
        let applied = transaction.query_row("SELECT applied FROM journal", [], |row| row.get::<_, i64>(0));
        let mut applied = applied.map_err(failed)?.cast_unsigned();
        journal_groups.each_redo(|commit| match redo::number(commit) {
            // SQLite may be ahead of the journal, and writing an older row over a newer one could undo a decision.
            Some(number) if number <= applied && !is_in(Bug::OldRowsOverNew) => Ok(()),
            Some(number) if number <= applied.saturating_add(1) => {
                applied = applied.max(number);
                redo::execute(&transaction, commit).and_then(|()| set_applied(&transaction, applied)).map_err(refused)
            }
            Some(_) | None => Err(StoreError::Damaged(format!(
                "meta.db ends with commit {applied} and the journal does not continue from there: meta.db-wal has lost \
                 what was flushed, or is an older copy. Put the right one back, or restore a backup"
            ))),
        })?;
        transaction.commit().map_err(failed)?;
        self.load()
    }

    fn set_journal_id(&mut self, id: Option<u64>) -> Result<(), StoreError> {
        let stored = match id {
            Some(id) => begin(&mut self.db, id),
            None => retire(&self.db),
        };
        stored.map_err(|error| write_error(&*self.disk, "journal", &error))?;
        self.is_journaled = id.is_some();
        self.wal.sync()
    }
}
