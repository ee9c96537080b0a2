//! The checksum of `meta.db`. SQLite checks the shape of its pages, but not their contents.
//!
//! It is the sum of one value for each row, so a commit only subtracts the rows that it replaces and adds the new ones.
//! A row that is damaged when it is read for that takes a wrong value out of the sum, so that damage is noticed too. Startup
//! adds up all rows. Nothing is read from `meta.db` after that, so no answer can come from a damaged row.

use rusqlite::types::{ToSqlOutput, ValueRef};
use rusqlite::{Connection, Error, ErrorCode, OptionalExtension};

use super::sql_error;
use crate::StoreError;

/// Earlier releases do not keep the sum up to date. Each of their startups updates `boot`, and the trigger then
/// discards the sum. This release stores it again in the same commit.
const TABLE: &str = "
    CREATE TABLE IF NOT EXISTS checksum (one INTEGER PRIMARY KEY CHECK (one = 1), sum INTEGER NOT NULL,
                                         commits INTEGER NOT NULL, needed INTEGER NOT NULL);
    CREATE TRIGGER IF NOT EXISTS checksum_outdated AFTER UPDATE ON boot BEGIN DELETE FROM checksum; END";

/// The definitions of the tables count as the rows of this one.
pub(super) const SCHEMA: &str = "sqlite_schema";
/// `birth` is left out because every release changes it to accept a copy, without a startup. Each row of `recent` has its
/// own checksum.
const SUMMED_TABLES: &str =
    "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT IN ('checksum', 'birth', 'recent')";

/// The row of the table `checksum`. A change is made to a copy, which replaces this value once it is committed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Checksum {
    sum: u64,
    /// The number of commits in the life of the database.
    pub(super) commits: u64,
    /// The number of commits that are known to have been written. It is higher if the write-ahead log has lost some.
    pub(super) needed: u64,
}

/// Some rows of a table: a query, and the values whose first ones are its parameters.
#[derive(Clone, Copy)]
pub(super) struct Selection<'a> {
    pub(super) table: &'a str,
    pub(super) query: &'a str,
    pub(super) key: &'a [ValueRef<'a>],
}

impl Checksum {
    /// Reads the stored row. There is none if the last startup was that of an earlier release.
    pub(super) fn read(db: &Connection) -> Result<Option<Self>, StoreError> {
        let decode = |row: &rusqlite::Row<'_>| {
            let number = |column| row.get(column).map(i64::cast_unsigned);
            Ok(Self { sum: number(0)?, commits: number(1)?, needed: number(2)? })
        };
        let exists = "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'checksum')";
        if !db.query_row(exists, [], |row| row.get::<_, bool>(0)).map_err(unreadable)? {
            return Ok(None);
        }
        db.query_row("SELECT sum, commits, needed FROM checksum", [], decode).optional().map_err(unreadable)
    }

    /// Checks every page and every row without changing anything, and returns the stored row.
    pub(super) fn verify(db: &Connection) -> Result<Option<Self>, StoreError> {
        // Unlike `quick_check`, this also finds keys that are out of order, and so a key that is there twice.
        let verdict: String = db.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0)).map_err(unreadable)?;
        if verdict != "ok" {
            return Err(damaged(&verdict.replace('\n', " ")));
        }
        match Self::read(db)? {
            Some(stored) if stored.sum != sum_of_all(db).map_err(unreadable)? => {
                Err(damaged("its rows do not match their checksum"))
            }
            stored => Ok(stored),
        }
    }

    /// Only an earlier release deletes the row, and none of them opens a database that has the table `recent` in use.
    pub(super) fn beside_journal(stored: Option<&mut Self>) -> Result<&mut Self, StoreError> {
        stored.ok_or_else(|| damaged("its checksum is missing"))
    }

    /// Creates the table if it is missing.
    pub(super) fn create_table(db: &Connection) -> Result<(), Error> {
        db.execute_batch(TABLE)
    }

    /// Returns the copy that the next commit changes.
    pub(super) fn of_next_commit(self) -> Self {
        Self { commits: self.commits.saturating_add(1), ..self }
    }

    /// Takes the rows as they are.
    pub(super) fn recompute(&mut self, db: &Connection) -> Result<(), Error> {
        sum_of_all(db).map(|sum| self.sum = sum)
    }

    pub(super) fn subtract(&mut self, table: &str, row: &[ValueRef<'_>]) {
        self.sum = self.sum.wrapping_sub(value_of(table, row));
    }

    /// Replaces what some rows count for.
    pub(super) fn exchange(&mut self, before: u64, after: u64) {
        self.sum = self.sum.wrapping_sub(before).wrapping_add(after);
    }

    /// Each value must have the type of its column, because SQLite would convert it otherwise.
    pub(super) fn add(&mut self, table: &str, row: &[ValueRef<'_>]) {
        self.sum = self.sum.wrapping_add(value_of(table, row));
    }

    /// Runs a change that affects only these tables, which it may create. It reads them twice, so they must be small.
    pub(super) fn change_tables<T>(
        &mut self,
        db: &Connection,
        tables: &[&str],
        change: impl FnOnce() -> Result<T, Error>,
    ) -> Result<T, Error> {
        let add = |sum: u64, table: &&str| match *table == SCHEMA || db.table_exists(None, *table)? {
            true => Ok(sum.wrapping_add(sum_of_table(db, table)?)),
            false => Ok::<_, Error>(sum),
        };
        let before = tables.iter().try_fold(0, add)?;
        let result = change()?;
        self.sum = self.sum.wrapping_sub(before).wrapping_add(tables.iter().try_fold(0, add)?);
        Ok(result)
    }

    /// Writes the row. This must be the last change of the caller's transaction.
    pub(super) fn store(&self, db: &Connection) -> Result<(), Error> {
        let values = [self.sum, self.commits, self.needed].map(u64::cast_signed);
        db.prepare_cached("INSERT OR REPLACE INTO checksum VALUES (1, ?1, ?2, ?3)")?.execute(values).map(drop)
    }

    /// Returns a message if commits are missing.
    pub(super) fn lost_commits(&self) -> Option<String> {
        let why = "meta.db-wal is damaged or is an older copy: it has lost its last commits, and no journal has them. Restore \
                   a backup. To start without them, which can tear transactions and take back committed offsets, run \
                   `oncelog verify --accept-copy --even-damaged` on the data directory";
        (self.needed > self.commits).then(|| why.to_owned())
    }
}

fn sum_of_all(db: &Connection) -> Result<u64, Error> {
    let tables: Vec<String> = db.prepare(SUMMED_TABLES)?.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
    let add = |sum: u64, table: &str| Ok(sum.wrapping_add(sum_of_table(db, table)?));
    tables.iter().map(String::as_str).chain([SCHEMA]).try_fold(0, add)
}

fn sum_of_table(db: &Connection, table: &str) -> Result<u64, Error> {
    // The root pages are left out, so that `VACUUM` keeps the sum. The integrity check finds a wrong one.
    let columns = if table == SCHEMA { "type, name, tbl_name, sql" } else { "*" };
    let query = format!("SELECT {columns} FROM \"{}\"", table.replace('"', "\"\""));
    sum_of(db, Selection { table, query: &query, key: &[] })
}

pub(super) fn sum_of(db: &Connection, rows: Selection<'_>) -> Result<u64, Error> {
    let mut statement = db.prepare_cached(rows.query)?;
    for (index, value) in (1..=statement.parameter_count()).zip(rows.key) {
        statement.raw_bind_parameter(index, ToSqlOutput::Borrowed(*value))?;
    }
    let columns = statement.column_count();
    let mut found = statement.raw_query();
    let mut sum = 0_u64;
    while let Some(row) = found.next()? {
        let mut values = Vec::with_capacity(columns);
        (0..columns).try_for_each(|column| row.get_ref(column).map(|value| values.push(value)))?;
        sum = sum.wrapping_add(value_of(rows.table, &values));
    }
    Ok(sum)
}

/// A row's value is 2³² plus the CRC-32C of its table's name and its columns, so the sum counts the rows too.
pub(super) fn value_of(table: &str, row: &[ValueRef<'_>]) -> u64 {
    let mut bytes = Vec::with_capacity(256);
    bytes.extend_from_slice(table.as_bytes());
    for value in row {
        let (tag, number, rest): (u8, u64, &[u8]) = match *value {
            ValueRef::Null => (0, 0, &[]),
            ValueRef::Integer(number) => (1, number.cast_unsigned(), &[]),
            ValueRef::Text(text) => (2, text.len() as u64, text),
            ValueRef::Blob(blob) => (3, blob.len() as u64, blob),
            ValueRef::Real(number) => (4, number.to_bits(), &[]),
        };
        bytes.push(tag);
        bytes.extend_from_slice(&number.to_be_bytes());
        bytes.extend_from_slice(rest);
    }
    1 << 32 | u64::from(crc32c::crc32c(&bytes))
}

/// A damaged schema makes sound statements fail in many ways. Only the system's own errors are not damage.
pub(super) fn unreadable(error: Error) -> StoreError {
    match error.sqlite_error_code() {
        Some(ErrorCode::SystemIoFailure | ErrorCode::OutOfMemory | ErrorCode::CannotOpen | ErrorCode::DiskFull) => {
            sql_error("check", &error)
        }
        Some(_) | None => damaged(&error.to_string()),
    }
}

pub(super) fn damaged(what: &str) -> StoreError {
    StoreError::damaged(format!("meta.db: {what}. The damage is in this file or in meta.db-wal: restore a backup"))
}
