//! `meta.db` stores transactions, offsets, groups and the catalog in SQLite.
//!
//! One connection writes, with one commit per turn. While the broker serves, SQLite runs with `synchronous=NORMAL`, so
//! a commit writes to the write-ahead log without flushing it. The commit is durable once its copy in the journal is,
//! or after [`WalFile::sync`]. Opening and closing flush what they write.
//!
//! The file is opened exclusively, so SQLite needs no shared memory and runs unchanged on the simulated disk.

mod access;
mod body;
mod boot;
mod checksum;
mod copied;
mod declarations;
mod failure;
mod inspect;
mod journal;
mod load;
mod quotas;
mod recent;
mod redo;
mod replica;
mod schema;
mod subscriptions;

pub use boot::{BootFacts, CacheTrust, DirContents, read_cluster_id};
use checksum::{Checksum, SCHEMA};
pub use copied::{MetaOrigin, STOPPED, accept_backup, accept_copy};
pub(crate) use failure::sql_error;
use failure::write_error;
pub use inspect::{InspectedMeta, inspect};
use journal::{BesideJournal, change_tables};
pub use redo::{CatalogChange, catalog_change, changes_rules, deletes_topic};
pub use replica::{FollowerAccessRules, LeaderStartup, MetaReplica, encode_commit};
pub use schema::RowFormat;

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use rusqlite::Connection;

use oncelog_engine::coordinator::rows::{ChangedRows, RowKey};

use super::disk::{DeniedFileUsers, Disk, File, write_and_sync};
use super::space::{DiskSpace, SpaceLevel};
use super::this_boot::BootNotesFile;
use crate::StoreError;

/// A write-ahead log of this length is checkpointed even under load. All requests wait a few milliseconds for a
/// checkpoint, but a longer log takes more space and slows startup after a crash.
const CHECKPOINT_FORCED_BYTES: u64 = 12 << 20;
/// Asking SQLite for that length costs about as much as a commit, so under load it is done once in this many commits.
const MEASURE_COMMITS: u64 = 32;
/// An erasure leaves the write-ahead log up to this much of its space, in which commits go on when the disk is full.
const KEPT_WAL_BYTES: usize = 1 << 20;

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
    fn commit(&mut self, rows: &ChangedRows) -> Result<u64, StoreError>;

    /// Checkpoints the write-ahead log if it is long, or sooner if the coordinator is `idle`.
    fn checkpoint_if_due(&mut self, idle: bool) -> Result<(), StoreError>;

    /// Has a later [`checkpoint_if_due`](Self::checkpoint_if_due) remove the copies of deleted and replaced rows.
    fn request_erasure(&mut self) {}

    /// Checkpoints after a commit found the disk full, so that the next commit overwrites the write-ahead log and needs
    /// no new space. Returns false if that frees nothing.
    fn reuse_wal(&mut self) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// SQLite flushes the header of its write-ahead log in the first commit after a checkpoint.
    fn next_commit_flushes(&self) -> bool {
        false
    }

    /// Takes the last commit, encoded for the journal. `None` means that the write-ahead log itself must be flushed.
    fn take_redo(&mut self) -> Option<Vec<u8>> {
        None
    }

    /// If the store keeps the state before a topic's deletion, returns the time that selects it for the last such commit.
    fn before_deletion_wall_ms(&self) -> Option<i64> {
        None
    }

    /// Whether a commit may have these kinds of rows. A cluster's may not, until it is upgraded to their format.
    fn can_store(&self, _rows: RowFormat) -> bool {
        true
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

/// The open database. Its methods are grouped by job, in the order in which they are called:
///
/// 1. Open (`boot.rs`): `open` refuses an inconsistent copy and damage (`checksum.rs`), migrates the schema and stores
///    the new incarnation.
/// 2. Recover (`journal.rs`): `journal_id`, `catch_up`, then `set_journal_id`. `catch_up` replays lost commits and ends
///    with `load` (`load.rs`), which reads all rows.
/// 3. Commit (this file), in each turn: `commit`, called through [`StoreWithReserve`], then `take_redo` for the
///    journal. `redo.rs` turns the rows into SQL, and `recent.rs` takes the small commits.
/// 4. Checkpoint (this file): `checkpoint_if_due` between turns, and `reuse_wal` on a full disk. A backup reads
///    `wal_bytes`. After `request_erasure`, a checkpoint also erases old rows.
/// 5. Shut down (this file): `close`.
pub struct MetaDb {
    db: Connection,
    disk: Arc<dyn Disk>,
    written: u64,
    /// The last commit that a checkpoint has moved into the database.
    checkpointed: u64,
    /// The last commit after which the write-ahead log was measured.
    measured: u64,
    erasure: Erasure,
    wal: WalFile,
    journal: Option<BesideJournal>,
    redo: Option<Vec<u8>>,
    /// The stored row, which does not count the recent commits.
    checksum: Checksum,
    known: redo::KnownRows,
    this_boot: Arc<BootNotesFile>,
}

/// SQLite overwrites a row that it deletes, but copies stay in the write-ahead log and in the slots of `recent`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Erasure {
    /// Nothing was committed since the last one.
    Done,
    Needed,
    /// It waits for an idle moment or a checkpoint that is due anyway, so that requests get no further pause.
    Requested,
    /// Neither has come before the next request.
    Overdue,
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

impl MetaDb {
    /// Writes the rows in one SQLite transaction, which may still be open after a failure.
    fn apply(&mut self, rows: &ChangedRows) -> Result<(), rusqlite::Error> {
        let number = self.written.saturating_add(1);
        let commit = redo::encode(number, rows)?;
        let (_, statements) = redo::split(&commit).ok_or(rusqlite::Error::InvalidQuery)?;
        let is_journaled = rows.changes().all(|(key, _)| is_journaled(key));
        let has_redo = is_journaled && self.journal.is_some();
        let db = &self.db;
        let disk = &*self.disk;
        let folds = self.recent_commits();
        match &mut self.journal {
            Some(BesideJournal { recent, .. }) if is_journaled && recent.has_room_for(statements, disk) => {
                recent.commit(db, number, statements, &disk.sizes())?;
            }
            beside => {
                let commit = |checksum: &mut Checksum, known: &mut redo::KnownRows| {
                    if !is_journaled {
                        prepare_unjournaled(db, disk, rows, checksum)?;
                    }
                    redo::execute(db, statements, checksum, known)
                };
                change_tables(db, beside.as_mut(), folds, &mut self.checksum, &mut self.known, Some(&commit))?;
            }
        }
        self.redo = has_redo.then_some(commit);
        Ok(())
    }

    fn recent_commits(&self) -> usize {
        self.journal.as_ref().map_or(0, |beside| beside.recent.count())
    }

    /// This may checkpoint.
    fn fold(&mut self) -> Result<(), StoreError> {
        self.known = redo::KnownRows::default();
        self.journal.as_mut().map_or(Ok(()), |beside| beside.fold(&self.db, &*self.disk, &mut self.checksum))
    }

    /// After a failure, the next request tries again.
    fn erase(&mut self) -> Result<(), StoreError> {
        self.erasure = Erasure::Needed;
        self.fold()?;
        if let Some(beside) = &self.journal {
            let blanked = beside.recent.blank(&self.db, &self.disk.sizes());
            blanked.map_err(|error| write_error(&*self.disk, "erasure of the recent commits", &error))?;
        }
        self.checkpointed = self.written;
        let length = self.wal.file.size().map_err(|error| StoreError::from_read("meta.db-wal", &error))?;
        truncate_wal(&self.db, &*self.disk)?;
        // SQLite takes a log of zeros for an empty one, and writes over it.
        let zeros = vec![0; usize::try_from(length).unwrap_or(usize::MAX).min(KEPT_WAL_BYTES)];
        let kept = self.wal.file.write_at(&[IoSlice::new(&zeros)], 0);
        kept.map_err(|error| StoreError::from_write("meta.db-wal", &error))?;
        self.erasure = Erasure::Done;
        Ok(())
    }

    fn mark_clean(&self) -> Result<(), StoreError> {
        let db = &self.db;
        let mut checksum = self.checksum;
        let marked = db.unchecked_transaction().and_then(|transaction| {
            checksum.change_tables(db, &["boot"], || db.execute_batch("UPDATE boot SET clean = 1"))?;
            checksum.store(db)?;
            journal::retire(db).and_then(|()| transaction.commit())
        });
        marked.map_err(|error| write_error(&*self.disk, "close", &error))
    }
}

/// Creates the tables that the rows are the first to need.
fn prepare_unjournaled(
    db: &Connection,
    disk: &dyn Disk,
    rows: &ChangedRows,
    checksum: &mut Checksum,
) -> rusqlite::Result<()> {
    let has = |is_kind: fn(&RowKey) -> bool| rows.changes().any(|(key, _)| is_kind(key));
    let has_secret = has(|key| matches!(key, RowKey::Credential(..) | RowKey::SaltSecret));
    // The salt secret comes with the first credential, whose reader could guess its password offline.
    if has(|key| matches!(key, RowKey::SaltSecret)) {
        access::make_private(disk, &[crate::names::META, crate::names::META_WAL], DeniedFileUsers::OthersAndGroup);
    }
    for (is_needed, tables) in [
        (has_secret || has(|key| matches!(key, RowKey::Acl(_))), access::TABLES),
        (has(|key| matches!(key, RowKey::Quota(_))), quotas::TABLE),
        (has(|key| matches!(key, RowKey::Subscription(_))), subscriptions::TABLE),
    ] {
        if is_needed {
            checksum.change_tables(db, &[SCHEMA], || db.execute_batch(tables))?;
        }
    }
    boot::keep_birth(db, rows)
}

impl CoordinatorStore for MetaDb {
    fn commit(&mut self, rows: &ChangedRows) -> Result<u64, StoreError> {
        if self.erasure == Erasure::Done {
            self.erasure = Erasure::Needed;
        }
        let applied = self.apply(rows).map_err(|error| write_error(&*self.disk, "commit", &error));
        if applied.is_err() {
            self.known = redo::KnownRows::default();
        }
        if !self.db.is_autocommit() {
            self.db
                .execute_batch("ROLLBACK")
                .map_err(|error| StoreError::Broken(format!("meta.db: rollback: {error}")))?;
        }
        applied?;
        self.this_boot.record_commits(self.checksum.commits.saturating_add(self.recent_commits() as u64))?;
        self.written = self.written.saturating_add(1);
        Ok(self.written)
    }

    fn next_commit_flushes(&self) -> bool {
        self.checkpointed == self.written
    }

    fn take_redo(&mut self) -> Option<Vec<u8>> {
        self.redo.take()
    }

    fn checkpoint_if_due(&mut self, idle: bool) -> Result<(), StoreError> {
        let mut is_due = idle && self.written.saturating_sub(self.checkpointed) >= self.disk.sizes().idle_commits;
        if self.written.saturating_sub(self.measured) >= if idle { 1 } else { MEASURE_COMMITS } {
            self.measured = self.written;
            is_due |= self.wal_bytes()? >= CHECKPOINT_FORCED_BYTES;
        }
        if self.erasure == Erasure::Overdue || self.erasure == Erasure::Requested && (idle || is_due) {
            return self.erase();
        }
        if !is_due {
            return Ok(());
        }
        self.checkpointed = self.written;
        checkpoint(&self.db, &*self.disk, "RESTART")
    }

    fn request_erasure(&mut self) {
        self.erasure = match self.erasure {
            Erasure::Done => Erasure::Done,
            Erasure::Needed => Erasure::Requested,
            Erasure::Requested | Erasure::Overdue => Erasure::Overdue,
        };
    }

    fn reuse_wal(&mut self) -> Result<bool, StoreError> {
        // A commit that has to fold the recent ones may not fit into the log, although it would alone.
        let had_frames = self.wal_bytes()? > 0;
        let had_commits = self.recent_commits();
        match self.fold() {
            Ok(()) | Err(StoreError::Full(_)) => {}
            Err(error) => return Err(error),
        }
        let is_empty = restart_wal(&self.db, &*self.disk)? || self.wal_bytes()? == 0;
        if is_empty {
            self.checkpointed = self.written;
        }
        Ok(had_frames && is_empty || self.recent_commits() < had_commits)
    }

    fn written(&self) -> u64 {
        self.written
    }

    fn wal_bytes(&self) -> Result<u64, StoreError> {
        wal_bytes(&self.db)
    }

    fn close(mut self: Box<Self>) -> Result<(), StoreError> {
        self.fold()?;
        self.db.execute_batch("PRAGMA synchronous = FULL").map_err(|error| sql_error("close", &error))?;
        match self.mark_clean() {
            Err(StoreError::Full(_)) if restart_wal(&self.db, &*self.disk)? => self.mark_clean()?,
            marked => marked?,
        }
        let Self { db, disk, .. } = *self;
        let failed = |error: rusqlite::Error| write_error(&*disk, "close", &error);
        crate::journal::remove_files(&*disk)?;
        let incarnation = db.query_row("SELECT incarnation FROM boot", [], |row| row.get(0)).map_err(failed)?;
        truncate_wal(&db, &*disk)?;
        db.close().map_err(|(_, e)| sql_error("close", &e))?;
        copied::write_stop_file(incarnation, &*disk);
        Ok(())
    }
}

/// Whether the row may enter the journal. Secrets must not, and a startup picks its incarnation before it replays that.
fn is_journaled(key: &RowKey) -> bool {
    match key {
        RowKey::Acl(_)
        | RowKey::Credential(..)
        | RowKey::SaltSecret
        | RowKey::Quota(_)
        | RowKey::Subscription(_)
        | RowKey::Declaration(_)
        | RowKey::DeclaredAccess
        | RowKey::Lifetime(_)
        | RowKey::LeaderEpoch => false,
        RowKey::IdCounters
        | RowKey::Topic(_)
        | RowKey::Part(_)
        | RowKey::Group(_)
        | RowKey::Member(..)
        | RowKey::GroupConfigs(_)
        | RowKey::Offset(..)
        | RowKey::Window(..)
        | RowKey::Txn(_)
        | RowKey::Client(_)
        | RowKey::Pending(..)
        | RowKey::PendingMarkers(_)
        | RowKey::Unfinished(_)
        | RowKey::History(_) => true,
    }
}

/// See [`CoordinatorStore::wal_bytes`].
fn wal_bytes(db: &Connection) -> Result<u64, StoreError> {
    let failed = |error| sql_error("length of the log", &error);
    let frames = |row: &rusqlite::Row<'_>| Ok((row.get::<_, i64>(1)?, row.get::<_, i64>(2)?));
    // `NOOP` only counts the frames in the log and those that are already checkpointed.
    let (frames, checkpointed) = db.query_row("PRAGMA wal_checkpoint(NOOP)", [], frames).map_err(failed)?;
    if frames <= checkpointed {
        // The next commit writes over them.
        return Ok(0);
    }
    let page: i64 = db.query_row("PRAGMA page_size", [], |row| row.get(0)).map_err(failed)?;
    let bytes = frames.saturating_mul(page.saturating_add(WAL_FRAME_HEADER)).saturating_add(WAL_HEADER);
    u64::try_from(bytes).map_err(|_| StoreError::Broken(format!("meta.db: a log of {frames} frames of {page} bytes")))
}

/// Checkpoints, so that the next commit overwrites the write-ahead log. Returns false if that frees nothing.
fn restart_wal(db: &Connection, disk: &dyn Disk) -> Result<bool, StoreError> {
    if wal_bytes(db)? == 0 {
        return Ok(false);
    }
    match checkpoint(db, disk, "RESTART") {
        // The database file itself would have to grow, so the log cannot be reused.
        Err(StoreError::Full(_)) => Ok(false),
        done => done.map(|()| true),
    }
}

/// Moves the write-ahead log into the database and truncates it. SQLite does not flush the truncation, so a power cut
/// could bring back the front of the log, whose old pages would then replace newer ones. Its header is therefore erased
/// first.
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

/// Whether a commit may use the reserve. That is so for rows that can end a transaction, revoke access or delete data.
/// A client whose offset or topic does not fit can retry.
fn may_use_reserve(rows: &ChangedRows) -> bool {
    let is_essential = |key: &RowKey| match key {
        RowKey::Txn(_) | RowKey::PendingMarkers(_) | RowKey::Unfinished(_) | RowKey::Part(_) => true,
        // A startup stores its gap and its declarations before it serves.
        RowKey::History(_) | RowKey::Declaration(_) | RowKey::DeclaredAccess | RowKey::Lifetime(_) => true,
        // A Deny or a new password revokes access, which has to work on a full disk too.
        RowKey::Acl(_) | RowKey::Credential(..) | RowKey::SaltSecret => true,
        // A quota slows down the client that is filling the disk.
        RowKey::Quota(_) => true,
        RowKey::IdCounters
        | RowKey::LeaderEpoch
        | RowKey::Topic(_)
        | RowKey::Group(_)
        | RowKey::Member(..)
        | RowKey::GroupConfigs(_)
        | RowKey::Offset(..)
        | RowKey::Window(..)
        | RowKey::Client(_)
        | RowKey::Subscription(_)
        | RowKey::Pending(..) => false,
    };
    rows.unstaged().next().is_some() || rows.changes().any(|(key, row)| row.is_none() || is_essential(key))
}

/// Returns true while a backup is copying `meta.db`, which must not be checkpointed then.
pub type IsPinnedByBackup = Box<dyn Fn() -> bool + Send>;

/// A store that retries a commit on a full disk, first by reusing the write-ahead log and then with the reserve.
pub struct StoreWithReserve {
    store: Box<dyn CoordinatorStore>,
    space: Arc<DiskSpace>,
    is_pinned: IsPinnedByBackup,
}

impl StoreWithReserve {
    pub fn new(store: Box<dyn CoordinatorStore>, space: Arc<DiskSpace>, is_pinned: IsPinnedByBackup) -> Self {
        Self { store, space, is_pinned }
    }
}

impl CoordinatorStore for StoreWithReserve {
    fn commit(&mut self, rows: &ChangedRows) -> Result<u64, StoreError> {
        let mut stored = self.store.commit(rows);
        if matches!(stored, Err(StoreError::Full(_))) && !(self.is_pinned)() && self.store.reuse_wal()? {
            stored = self.store.commit(rows);
        }
        match stored {
            Err(StoreError::Full(_)) if may_use_reserve(rows) && self.space.spend_reserve()? => self.store.commit(rows),
            stored => stored,
        }
    }

    fn checkpoint_if_due(&mut self, idle: bool) -> Result<(), StoreError> {
        self.store.checkpoint_if_due(idle)
    }

    /// An erasure gives up the space of the write-ahead log for a moment, and might not get it back on a full disk.
    fn request_erasure(&mut self) {
        if self.space.level() == SpaceLevel::Ample {
            self.store.request_erasure();
        }
    }

    fn reuse_wal(&mut self) -> Result<bool, StoreError> {
        self.store.reuse_wal()
    }

    fn next_commit_flushes(&self) -> bool {
        self.store.next_commit_flushes()
    }

    fn take_redo(&mut self) -> Option<Vec<u8>> {
        self.store.take_redo()
    }

    fn before_deletion_wall_ms(&self) -> Option<i64> {
        self.store.before_deletion_wall_ms()
    }

    fn can_store(&self, rows: RowFormat) -> bool {
        self.store.can_store(rows)
    }

    fn written(&self) -> u64 {
        self.store.written()
    }

    fn wal_bytes(&self) -> Result<u64, StoreError> {
        self.store.wal_bytes()
    }

    fn close(self: Box<Self>) -> Result<(), StoreError> {
        self.store.close()
    }
}

#[cfg(test)]
mod tests;
