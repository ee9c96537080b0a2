//! The `meta.db` of a broker in cluster mode. It changes only by the commits of the cluster's journal, on the leader too.
//!
//! It is a cache, so nothing is flushed and it has no write-ahead log. Between two calls its file is a complete database,
//! which a checkpoint copies.

use std::path::Path;
use std::sync::Arc;

use rusqlite::{Connection, ErrorCode, OptionalExtension};

use oncelog_engine::access::AccessRules;
use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::coordinator::rows::ChangedRows;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::log::Incarnations;

use super::boot::{create_tables, open_file, ranges};
use super::checksum::{Checksum, unreadable};
use super::load::Tables;
use super::redo::{self, KnownRows};
use super::{accept_copy, access, quotas, schema, subscriptions};
use crate::StoreError;
use crate::names::META;

/// Fewer are not worth a rewrite.
const LEAST_FREE_PAGES: i64 = 32;

pub struct MetaReplica {
    db: Connection,
    checksum: Checksum,
    has_bad_commit: bool,
}

/// What a new leader starts from.
pub struct LeaderStartup {
    pub rows: LoadedRows,
    pub starts: Incarnations,
    /// Stores the new incarnation. It must be the leader's first commit.
    pub commit: Vec<u8>,
}

/// What a follower needs in order to greet clients and log them in.
#[derive(Debug, Default)]
pub struct FollowerAccessRules {
    pub access: Arc<AccessRules>,
    /// That of the last leader.
    pub incarnation: i32,
}

/// Encodes a commit for [`MetaReplica::apply`].
pub fn encode_commit(number: u64, rows: &ChangedRows) -> Result<Vec<u8>, StoreError> {
    if is_in(Bug::AccessRowsLeftOut) && !rows.changes().all(|(key, _)| super::is_journaled(key)) {
        return encode_commit(number, &ChangedRows::default());
    }
    redo::encode(number, rows).map_err(broken)
}

/// Whatever goes wrong with a cache, a restart replaces it.
fn broken(error: impl std::fmt::Display) -> StoreError {
    StoreError::Broken(format!("the replica of meta.db in the cache: {error}"))
}

/// Whether the same statements could succeed on another machine.
fn is_local_failure(error: &rusqlite::Error) -> bool {
    use ErrorCode::{CannotOpen, DatabaseCorrupt, DiskFull, NotADatabase, OutOfMemory, ReadOnly, SystemIoFailure};
    let local = [CannotOpen, DatabaseCorrupt, DiskFull, NotADatabase, OutOfMemory, ReadOnly, SystemIoFailure];
    error.sqlite_error_code().is_some_and(|code| local.contains(&code))
}

fn connect(root: &Path) -> Result<Connection, StoreError> {
    let db = open_file(&root.join(META)).map_err(broken)?;
    let settings = "PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF; PRAGMA temp_store = MEMORY;
                    PRAGMA cell_size_check = ON; PRAGMA secure_delete = ON";
    db.execute_batch(settings).map_err(broken)?;
    db.set_prepared_statement_cache_capacity(96);
    Ok(db)
}

impl MetaReplica {
    /// Creates the replica of an empty cluster in `root`.
    pub fn create(root: &Path) -> Result<Self, StoreError> {
        Self::complete(connect(root)?, "")
    }

    /// Turns the copy of a single node's `meta.db` in `root` into a replica, and returns its cluster id. No journal may
    /// hold commits that the copy lacks.
    pub fn adopt(root: &Path) -> Result<String, StoreError> {
        accept_copy(root)?;
        // Leaving the write-ahead log's mode moves all its commits into the file.
        let db = connect(root)?;
        schema::check(&db)?;
        Checksum::verify(&db)?;
        let id = db.query_row("SELECT cluster FROM boot", [], |row| row.get(0)).map_err(unreadable)?;
        // A cluster's files are always as a crash leaves them, and an export of them is no copy of a running broker.
        Self::complete(db, "UPDATE boot SET clean = 0; DROP TABLE IF EXISTS birth").map(|_| id)
    }

    /// Creates the tables that the commits of every format expect.
    fn complete(mut db: Connection, changes: &str) -> Result<Self, StoreError> {
        let mut checksum = Checksum::default();
        schema::create(&mut db).map_err(broken)?;
        let created = create_tables(&db).and_then(|()| {
            [access::TABLES, quotas::TABLE, subscriptions::TABLE, changes]
                .into_iter()
                .try_for_each(|it| db.execute_batch(it))?;
            checksum.recompute(&db)?;
            checksum.store(&db)
        });
        created.map_err(broken)?;
        Ok(Self { db, checksum, has_bad_commit: false })
    }

    /// Opens and verifies a checkpoint's copy in `root`.
    pub fn open(root: &Path) -> Result<Self, StoreError> {
        let db = connect(root)?;
        schema::refuse_newer(&db)?;
        schema::check(&db)?;
        let checksum = Checksum::verify(&db)?.ok_or_else(|| broken("its checksum is missing"))?;
        Ok(Self { db, checksum, has_bad_commit: false })
    }

    /// Runs commits in one transaction, and writes only the last change of each row.
    pub fn apply(&mut self, commits: &[impl AsRef<[u8]>]) -> Result<(), StoreError> {
        let mut statements = Vec::new();
        for commit in commits {
            let Some((_, own)) = redo::split(commit.as_ref()) else {
                self.has_bad_commit = true;
                return Err(broken("a commit has an unknown version"));
            };
            statements.extend_from_slice(own);
        }
        if statements.is_empty() {
            return Ok(());
        }
        self.checksum.commits = self.checksum.commits.saturating_add(commits.len() as u64);
        self.execute(&statements).inspect_err(|error| self.has_bad_commit |= !is_local_failure(error)).map_err(broken)
    }

    /// Whether [`apply`](Self::apply) has failed at a commit that no replica can run.
    pub fn has_met_a_bad_commit(&self) -> bool {
        self.has_bad_commit
    }

    fn execute(&mut self, statements: &[u8]) -> Result<(), rusqlite::Error> {
        let db = self.db.transaction()?;
        let last_decision = db.prepare_cached("SELECT max(seq) FROM owed")?.query_row([], |row| row.get(0))?;
        let needed = redo::last_changes(statements, last_decision)?;
        redo::execute(&db, &needed, &mut self.checksum, &mut KnownRows::default())?;
        self.checksum.store(&db)?;
        db.commit()
    }

    /// Gives the pages of deleted rows back once they are a third of the file. That rewrites it.
    pub fn shrink_if_sparse(&self) -> Result<(), StoreError> {
        let count = |name| self.db.pragma_query_value(None, name, |row| row.get::<_, i64>(0)).map_err(broken);
        let free_pages = count("freelist_count")?;
        if free_pages < LEAST_FREE_PAGES || 3 * free_pages < count("page_count")? {
            return Ok(());
        }
        // The journal would hold the old pages in memory. After a failure the cache is emptied anyway.
        self.db.execute_batch("PRAGMA journal_mode = OFF; VACUUM; PRAGMA journal_mode = MEMORY").map_err(broken)
    }

    /// Checks every page and row as they are in the file, so that no damage of the cache reaches the bucket or a client.
    pub fn verify(&self) -> Result<(), StoreError> {
        self.db.execute_batch("PRAGMA shrink_memory").map_err(broken)?;
        match Checksum::verify(&self.db) {
            Ok(stored) if stored == Some(self.checksum) => Ok(()),
            Ok(_) | Err(StoreError::Damaged(_)) => Err(broken("its rows do not match their checksum")),
            Err(error) => Err(broken(error)),
        }
    }

    pub fn load(&self) -> Result<LoadedRows, StoreError> {
        self.verify()?;
        Tables { db: &self.db }.load()
    }

    pub fn client_rules(&self) -> Result<FollowerAccessRules, StoreError> {
        let mut rows = Tables { db: &self.db }.load_rules().map_err(broken)?;
        Ok(FollowerAccessRules { access: Arc::new(rows.take_access()), incarnation: self.leaders_incarnation()? })
    }

    /// Reads only the topics and their partitions, and the incarnations that a take-over would have.
    pub fn logs(&self, wall_ms: i64) -> Result<(LoadedRows, Incarnations), StoreError> {
        Ok((Tables { db: &self.db }.load_catalog().map_err(broken)?, self.next_starts(wall_ms)?))
    }

    /// That with which the last leader has started, or 0.
    pub fn leaders_incarnation(&self) -> Result<i32, StoreError> {
        Ok(ranges(&self.db).map_err(broken)?.last().map_or(0, |range| range.last))
    }

    /// The highest leader epoch in use. The deletion of a topic raises it above the leader's incarnation.
    fn highest_epoch(&self) -> Result<Option<i32>, StoreError> {
        self.db.query_row("SELECT incarnation FROM boot", [], |row| row.get(0)).optional().map_err(broken)
    }

    fn next_starts(&self, wall_ms: i64) -> Result<Incarnations, StoreError> {
        Ok(Incarnations::take_over(ranges(&self.db).map_err(broken)?, self.highest_epoch()?, wall_ms))
    }

    /// Reads all rows and chooses the next incarnation, without storing it.
    pub fn startup(&self, cluster_id: &str, wall_ms: i64) -> Result<LeaderStartup, StoreError> {
        let rows = self.load()?;
        let starts = self.next_starts(wall_ms)?;
        Ok(LeaderStartup { rows, commit: redo::encode_startup(&starts, cluster_id), starts })
    }
}

#[cfg(test)]
mod tests {
    use oncelog_engine::access::DeclaredAccess;
    use oncelog_engine::coordinator::rows::{RowKey, RowValue};

    use super::*;

    /// The release before must still open the checkpoints of a cluster that is not upgraded.
    #[test]
    fn a_copy_has_the_format_of_its_newest_table() {
        let root = tempfile::tempdir().unwrap();
        let mut replica = MetaReplica::create(root.path()).unwrap();
        let version = |replica: &MetaReplica| replica.db.pragma_query_value(None, "user_version", |row| row.get(0));
        assert_eq!(version(&replica), Ok(1));
        let mut rows = ChangedRows::default();
        rows.put(RowKey::DeclaredAccess, Some(RowValue::DeclaredAccess(DeclaredAccess::default())));
        replica.apply(&[encode_commit(1, &rows).unwrap()]).unwrap();
        assert_eq!(version(&replica), Ok(4));
    }

    #[test]
    fn a_copy_of_a_newer_release_is_no_damage() {
        let root = tempfile::tempdir().unwrap();
        MetaReplica::create(root.path()).unwrap().db.pragma_update(None, "user_version", 99).unwrap();
        assert!(matches!(MetaReplica::open(root.path()), Err(StoreError::NewerFormat(_))));
    }
}
