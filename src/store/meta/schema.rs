//! The first tables of `meta.db`, and its version. A release refuses a version that it does not know.

use rusqlite::Connection;

use super::sql_error;
use crate::StoreError;

/// "oncelog" as SQLite's application id: `OnCe`.
const APPLICATION_ID: i64 = 0x4F6E_4365;

/// The other tables are created by the startup or the commit that first needs them.
const FIRST_TABLES: &str = "
     CREATE TABLE format (component TEXT PRIMARY KEY, writes INTEGER NOT NULL, reads_from INTEGER NOT NULL) WITHOUT ROWID;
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
     CREATE TABLE owed (seq INTEGER PRIMARY KEY, body BLOB NOT NULL);";

/// SQLite's `user_version`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Version(i64);

/// The kinds of rows, by the release that has introduced them. A single node may store all of them. A cluster may store
/// those of its format, so that it can go back to the release before until `oncelog cluster upgrade` is run.
///
/// Ask `can_store` of the coordinator's store or of the `Broker` before a commit has a new kind of row. If that row has a
/// table of its own, the statement that creates the table must also call [`migrate`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowFormat {
    /// Declarations, groups that are on record, and the history's moves and takeovers.
    Release070,
    /// Transactions that an operator has aborted, the history's moves by an abort, and the values of the settings that delete.
    Release080,
}

impl RowFormat {
    pub const LATEST: Self = Self::Release080;

    /// The first format of a cluster that has these rows.
    pub const fn of_cluster(self) -> u8 {
        match self {
            Self::Release070 => 3,
            Self::Release080 => 4,
        }
    }

    const fn at_rest(self) -> Version {
        match self {
            Self::Release070 => Version(4),
            Self::Release080 => Version(6),
        }
    }

    const fn beside_journal(self) -> Version {
        match self {
            Self::Release070 => Version(5),
            Self::Release080 => Version(7),
        }
    }
}

const EMPTY: Version = Version(0);
const FIRST_AT_REST: Version = Version(1);
const FIRST_WITHOUT_RECENT: Version = Version(2);
const FIRST_BESIDE_JOURNAL: Version = Version(3);
pub(super) const BESIDE_JOURNAL: Version = RowFormat::LATEST.beside_journal();

impl Version {
    pub(super) fn of(db: &Connection) -> rusqlite::Result<Self> {
        db.query_row("PRAGMA user_version", [], |row| row.get(0)).map(Self)
    }

    pub(super) fn has_journal(self) -> bool {
        self == FIRST_WITHOUT_RECENT || self.has_recent()
    }

    pub(super) fn has_recent(self) -> bool {
        [FIRST_BESIDE_JOURNAL, RowFormat::Release070.beside_journal(), BESIDE_JOURNAL].contains(&self)
    }

    /// The format stays, so that the backup of an earlier release's broker remains one that this broker can open.
    pub(super) fn at_rest(self) -> Self {
        let newest_first = [RowFormat::Release080.at_rest(), RowFormat::Release070.at_rest()];
        newest_first.into_iter().find(|at_rest| *at_rest <= self).unwrap_or(FIRST_AT_REST)
    }

    pub(super) fn store(self, db: &Connection) -> rusqlite::Result<()> {
        db.pragma_update(None, "user_version", self.0)
    }
}

/// Moves the database to at least this format, within the caller's transaction. No row has to change for that.
pub(super) fn migrate(db: &Connection, format: RowFormat) -> rusqlite::Result<()> {
    let before = Version::of(db)?;
    before.max(if before.has_journal() { format.beside_journal() } else { format.at_rest() }).store(db)
}

fn version(db: &Connection) -> Result<Version, StoreError> {
    Version::of(db).map_err(|error| sql_error("version", &error))
}

fn unknown_version(Version(version): Version) -> String {
    let known = BESIDE_JOURNAL.0;
    format!("meta.db has version {version} and this release knows {known}; start the newer release that wrote it")
}

/// For a copy whose bytes are verified, so that a high version cannot be damage.
pub(super) fn refuse_newer(db: &Connection) -> Result<(), StoreError> {
    let version = version(db)?;
    if version > BESIDE_JOURNAL { Err(StoreError::NewerFormat(unknown_version(version))) } else { Ok(()) }
}

/// Fails with `Damaged` if the file belongs to another program or a newer release.
pub(super) fn check(db: &Connection) -> Result<(), StoreError> {
    let version = version(db)?;
    let application: i64 =
        db.query_row("PRAGMA application_id", [], |row| row.get(0)).map_err(|e| sql_error("application id", &e))?;
    if version > EMPTY && application != APPLICATION_ID {
        return Err(StoreError::damaged("meta.db belongs to another program".to_owned()));
    }
    if !(EMPTY..=BESIDE_JOURNAL).contains(&version) {
        return Err(StoreError::damaged(unknown_version(version)));
    }
    Ok(())
}

/// Gives an empty database its first tables.
pub(super) fn create(db: &mut Connection) -> Result<(), StoreError> {
    if version(db)? != EMPTY {
        return Ok(());
    }
    let created = db.transaction().and_then(|transaction| {
        transaction.execute_batch(FIRST_TABLES)?;
        transaction.pragma_update(None, "application_id", APPLICATION_ID)?;
        FIRST_AT_REST.store(&transaction)?;
        transaction.commit()
    });
    created.map_err(|error| sql_error("migration", &error))
}
