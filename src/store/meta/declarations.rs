//! The tables of what the settings have last declared: the configs of each topic, the users and ACLs, and how long data is kept.
//! They are created by the commit that first needs one, also in a replica, so that a cluster in an earlier format keeps a `meta.db` of that format.

use rusqlite::Connection;

use oncelog_engine::access::DeclaredAccess;
use oncelog_engine::catalog::TopicSettings;
use oncelog_engine::{SortedMap, TopicId};

use super::checksum::{Checksum, SCHEMA};
use super::load::Tables;
use super::{RowFormat, schema, sql_error};
use crate::StoreError;

const NAME: &str = "declaration";
const ACCESS: &str = "declared_access";
const LIFETIME: &str = "lifetime";
const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS declaration (topic BLOB PRIMARY KEY, body BLOB NOT NULL) WITHOUT ROWID;
    CREATE TABLE declared_access (one INTEGER PRIMARY KEY CHECK (one = 1), digests BLOB NOT NULL);";

pub(super) fn create_tables(db: &Connection, checksum: &mut Checksum) -> rusqlite::Result<()> {
    if db.table_exists(None, ACCESS)? {
        return Ok(());
    }
    checksum.change_tables(db, &[SCHEMA], || db.execute_batch(TABLES))?;
    schema::migrate(db, RowFormat::Release070)
}

pub(super) fn create_lifetimes(db: &Connection, checksum: &mut Checksum) -> rusqlite::Result<()> {
    if db.table_exists(None, LIFETIME)? {
        return Ok(());
    }
    let table = "CREATE TABLE lifetime (setting TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID";
    checksum.change_tables(db, &[SCHEMA], || db.execute_batch(table))?;
    schema::migrate(db, RowFormat::Release080)
}

impl Tables<'_> {
    pub(super) fn load_lifetimes(&self) -> Result<SortedMap<String, String>, StoreError> {
        if !self.db.table_exists(None, LIFETIME).map_err(|error| sql_error(LIFETIME, &error))? {
            return Ok(SortedMap::new());
        }
        let rows = self.rows(LIFETIME, "SELECT * FROM lifetime", |row| Ok(Some((row.get(0)?, row.get(1)?))))?;
        Ok(rows.into_iter().collect())
    }

    pub(super) fn load_declarations(&self) -> Result<SortedMap<TopicId, TopicSettings>, StoreError> {
        if !self.db.table_exists(None, NAME).map_err(|error| sql_error(NAME, &error))? {
            return Ok(SortedMap::new());
        }
        let rows = self.rows(NAME, "SELECT topic, body FROM declaration", |row| {
            let topic = TopicId(row.get(0)?);
            Ok(TopicSettings::decode(row.get_ref(1)?.as_blob()?).ok().map(|configs| (topic, configs)))
        })?;
        Ok(rows.into_iter().collect())
    }

    pub(super) fn load_declared_access(&self) -> Result<Option<DeclaredAccess>, StoreError> {
        if !self.db.table_exists(None, ACCESS).map_err(|error| sql_error(ACCESS, &error))? {
            return Ok(None);
        }
        let decode = |row: &rusqlite::Row<'_>| Ok(DeclaredAccess::decode(row.get_ref(0)?.as_blob()?));
        Ok(self.rows(ACCESS, "SELECT digests FROM declared_access", decode)?.pop())
    }
}
