//! Replays the journal into `meta.db`, which stores the id of the journal in use and the number of the last applied
//! commit.
//!
//! `user_version` tells whether a journal is in use ([`schema`]).

use std::sync::Arc;

use rusqlite::types::ValueRef::Integer;
use rusqlite::{Connection, ErrorCode};

use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::known_bugs::{Bug, is_in};

use super::checksum::{Checksum, SCHEMA, unreadable};
use super::failure::write_error;
use super::recent::Recent;
use super::redo::{self, KnownRows};
use super::schema::{self, Version};
use super::{MetaDb, restart_wal, sql_error};
use crate::StoreError;
use crate::disk::Disk;
use crate::journal::{JournaledRows, StoredJournal};
use crate::this_boot::BootNotesFile;

#[derive(Clone, Copy)]
struct JournalRow {
    id: u64,
    /// The number of the last commit that is in the tables, so that a fold and a replay skip those up to it.
    applied: u64,
}

impl JournalRow {
    fn read(db: &Connection) -> rusqlite::Result<Self> {
        let row = db.query_row("SELECT id, applied FROM journal", [], |row| Ok([row.get(0)?, row.get(1)?]));
        let [id, applied] = row?.map(i64::cast_unsigned);
        Ok(Self { id, applied })
    }

    fn set_applied(self, db: &Connection, applied: u64, checksum: &mut Checksum) -> rusqlite::Result<Self> {
        let columns = |applied: u64| [1, self.id, applied].map(|number| Integer(number.cast_signed()));
        db.prepare_cached("UPDATE journal SET applied = ?1 WHERE one = 1")?.execute([applied.cast_signed()])?;
        checksum.subtract("journal", &columns(self.applied));
        checksum.add("journal", &columns(applied));
        Ok(Self { applied, ..self })
    }
}

/// The id of the journal in use.
pub(super) fn id(db: &Connection) -> Result<Option<u64>, rusqlite::Error> {
    if !Version::of(db)?.has_journal() {
        return Ok(None);
    }
    db.query_row("SELECT id FROM journal", [], |row| Ok(Some(row.get::<_, i64>(0)?.cast_unsigned())))
}

/// What `meta.db` holds only while a journal is in use.
pub(super) struct BesideJournal {
    row: JournalRow,
    pub(super) recent: Recent,
}

/// A change that shares the transaction of a fold.
pub(super) type Change<'a> = dyn Fn(&mut Checksum, &mut KnownRows) -> Result<(), rusqlite::Error> + 'a;

impl BesideJournal {
    /// Verifies what the last process has left, without changing anything.
    pub(super) fn read(db: &Connection) -> Result<Option<Self>, StoreError> {
        if !Version::of(db).map_err(unreadable)?.has_recent() {
            return Ok(None);
        }
        let row = JournalRow::read(db).map_err(unreadable)?;
        Ok(Some(Self { row, recent: Recent::read(db, row.applied)? }))
    }

    /// Folds all recent commits. On a full disk it takes fewer at a time and checkpoints between them, so that it needs
    /// no longer a write-ahead log than the largest of them would alone.
    pub(super) fn fold(&mut self, db: &Connection, disk: &dyn Disk, stored: &mut Checksum) -> Result<(), StoreError> {
        let mut count = self.recent.count();
        while count > 0 {
            let folded = change_tables(db, Some(self), count, stored, &mut KnownRows::default(), None);
            match folded.map_err(|error| write_error(disk, "fold of the recent commits", &error)) {
                Ok(()) => count = count.min(self.recent.count()),
                Err(StoreError::Full(_)) if restart_wal(db, disk)? => {}
                Err(StoreError::Full(_)) if count > 1 => count /= 2,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// Folds the oldest `count` recent commits and makes a further `commit`, in one transaction. After a failure, only `known`
/// has changed.
pub(super) fn change_tables(
    db: &Connection,
    beside: Option<&mut BesideJournal>,
    count: usize,
    stored: &mut Checksum,
    known: &mut KnownRows,
    commit: Option<&Change<'_>>,
) -> Result<(), rusqlite::Error> {
    let transaction = db.unchecked_transaction()?;
    let mut checksum = *stored;
    let commits = count as u64 + u64::from(commit.is_some());
    checksum.commits = checksum.commits.saturating_add(commits);
    beside.iter().try_for_each(|beside| beside.recent.fold(db, count, &mut checksum, known))?;
    commit.map_or(Ok(()), |commit| commit(&mut checksum, known))?;
    let row = beside.as_ref().map(|beside| beside.row.set_applied(db, beside.row.applied + commits, &mut checksum));
    let row = row.transpose()?;
    checksum.store(db)?;
    transaction.commit()?;
    *stored = checksum;
    if let Some((beside, row)) = beside.zip(row) {
        beside.row = row;
        beside.recent.folded(count);
    }
    Ok(())
}

/// Stores that no journal is in use. All commits must be folded, and the caller must have begun a transaction.
pub(super) fn retire(db: &Connection) -> Result<(), rusqlite::Error> {
    let version = Version::of(db)?;
    if version.has_recent() {
        db.execute_batch("DELETE FROM recent")?;
    }
    version.at_rest().store(db)
}

fn begin(db: &Connection, id: u64) -> Result<(), rusqlite::Error> {
    db.execute_batch(
        "CREATE TABLE IF NOT EXISTS journal (one INTEGER PRIMARY KEY CHECK (one = 1), id INTEGER NOT NULL,
             applied INTEGER NOT NULL);
         DELETE FROM recent",
    )?;
    db.execute("INSERT OR REPLACE INTO journal VALUES (1, ?1, 0)", [id.cast_signed()])?;
    schema::BESIDE_JOURNAL.store(db)
}

impl MetaDb {
    /// Runs the journal's commits that the database lacks.
    fn redo_lost(&mut self, journal_groups: &StoredJournal) -> Result<(), StoreError> {
        let failed = |error: rusqlite::Error| write_error(&*self.disk, "replay of the journal", &error);
        let refused = |error: rusqlite::Error| match error.sqlite_error_code() {
            // `Unknown` is SQLite's code for a statement that it cannot prepare, such as one for a missing table.
            None | Some(ErrorCode::ConstraintViolation | ErrorCode::TypeMismatch | ErrorCode::Unknown) => {
                StoreError::damaged(format!("the journal holds a commit that meta.db cannot take: {error}"))
            }
            Some(_) => failed(error),
        };
        let transaction = self.db.transaction().map_err(failed)?;
        let mut row = JournalRow::read(&transaction).map_err(failed)?;
        let mut checksum = self.checksum;
        let mut known = KnownRows::default();
        journal_groups.each_redo(|commit| match redo::split(commit) {
            // SQLite may be ahead of the journal, and writing an older row over a newer one could undo a decision.
            Some((number, _)) if number <= row.applied && !is_in(Bug::OldRowsOverNew) => Ok(()),
            Some((number, statements)) if number <= row.applied.saturating_add(1) => {
                checksum.commits = checksum.commits.saturating_add(u64::from(number > row.applied));
                redo::execute(&transaction, statements, &mut checksum, &mut known).map_err(refused)?;
                row = row.set_applied(&transaction, row.applied.max(number), &mut checksum).map_err(refused)?;
                Ok(())
            }
            Some(_) | None => Err(StoreError::damaged(format!(
                "meta.db ends with commit {} and the journal does not continue from there: meta.db-wal has lost \
                 what was flushed, or is an older copy. Put the right one back, or restore a backup",
                row.applied
            ))),
        })?;
        if checksum != self.checksum {
            checksum.store(&transaction).map_err(failed)?;
        }
        transaction.commit().map_err(failed)?;
        self.checksum = checksum;
        Ok(())
    }

    /// This counts as a commit, because the journal's groups are not found without it.
    fn store_journal_id(&mut self, id: Option<u64>) -> Result<(), rusqlite::Error> {
        let mut checksum = self.checksum.of_next_commit();
        let db = self.db.transaction()?;
        checksum.change_tables(&db, &[SCHEMA, "journal"], || id.map_or_else(|| retire(&db), |id| begin(&db, id)))?;
        checksum.store(&db)?;
        db.commit()?;
        self.checksum = checksum;
        Ok(())
    }
}

impl JournaledRows for MetaDb {
    fn journal_id(&self) -> Result<Option<u64>, StoreError> {
        id(&self.db).map_err(|error| sql_error("journal", &error))
    }

    fn catch_up(&mut self, journal_groups: &StoredJournal) -> Result<LoadedRows, StoreError> {
        if self.journal_id()?.is_some() {
            self.redo_lost(journal_groups)?;
        }
        self.checksum.lost_commits().map_or_else(|| self.load(), |why| Err(StoreError::damaged(why)))
    }

    fn set_journal_id(&mut self, id: Option<u64>) -> Result<(), StoreError> {
        self.store_journal_id(id).map_err(|error| write_error(&*self.disk, "journal", &error))?;
        self.journal = id.map(|id| BesideJournal { row: JournalRow { id, applied: 0 }, recent: Recent::default() });
        self.wal.sync()
    }

    fn count_commits_in(&mut self, this_boot: &Arc<BootNotesFile>) -> Result<(), StoreError> {
        self.this_boot = Arc::clone(this_boot);
        this_boot.record_commits(self.checksum.commits)
    }
}
