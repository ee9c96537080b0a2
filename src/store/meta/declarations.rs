//! The table of what `create_topics` has last declared for each topic. It is created by the commit that first needs it,
//! also in a replica, so that a cluster in an earlier format keeps a `meta.db` of that format.

use rusqlite::Connection;

use oncelog_engine::catalog::TopicSettings;
use oncelog_engine::{SortedMap, TopicId};

use super::checksum::{Checksum, SCHEMA};
use super::load::Tables;
use super::{schema, sql_error};
use crate::StoreError;

const NAME: &str = "declaration";
const TABLE: &str = "CREATE TABLE declaration (topic BLOB PRIMARY KEY, body BLOB NOT NULL) WITHOUT ROWID";

pub(super) fn create_table(db: &Connection, checksum: &mut Checksum) -> rusqlite::Result<()> {
    if db.table_exists(None, NAME)? {
        return Ok(());
    }
    checksum.change_tables(db, &[SCHEMA], || db.execute_batch(TABLE))?;
    schema::migrate(db)
}

impl Tables<'_> {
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
}
