//! The table of subscriptions to client metrics, with a row for each config. Like those in `access.rs`, it is created by
//! the commit that first needs it.

use std::sync::Arc;

use rusqlite::Connection;

use super::{Meta, sql_error};
use crate::engine::SortedMap;
use crate::engine::client_metrics::Subscription;
use crate::engine::coordinator::rows::{RowKey, RowValue, Rows};
use crate::store::StoreError;

const NAME: &str = "client_metrics";
const TABLE: &str = "
    CREATE TABLE IF NOT EXISTS client_metrics (name TEXT, key TEXT, value TEXT NOT NULL,
        PRIMARY KEY (name, key)) WITHOUT ROWID";

/// Writes the subscriptions among `rows` inside the caller's transaction.
pub(super) fn write(db: &Connection, rows: &Rows) -> Result<(), rusqlite::Error> {
    for change in rows.changes() {
        let (RowKey::Subscription(name), row) = change else { continue };
        db.execute_batch(TABLE)?;
        db.execute("DELETE FROM client_metrics WHERE name = ?1", [name])?;
        let Some(RowValue::Subscription(subscription)) = row else { continue };
        for (key, value) in subscription.configs() {
            db.execute("INSERT INTO client_metrics VALUES (?1, ?2, ?3)", [name, key, value])?;
        }
    }
    Ok(())
}

impl Meta {
    pub(super) fn load_subscriptions(&self) -> Result<Vec<(String, Arc<Subscription>)>, StoreError> {
        if !self.db.table_exists(None, NAME).map_err(|error| sql_error(NAME, &error))? {
            return Ok(Vec::new());
        }
        let mut by_name: SortedMap<String, SortedMap<String, String>> = SortedMap::new();
        for (name, key, value) in self.rows(NAME, "SELECT * FROM client_metrics", |row| row.try_into().map(Some))? {
            by_name.entry(name).or_default().insert(key, value);
        }
        let validated = by_name.into_iter().map(|(name, configs)| match Subscription::of(configs) {
            Ok(subscription) => Ok((name, Arc::new(subscription))),
            Err(why) => Err(StoreError::Damaged(format!("meta.db: {name:?} in table {NAME}: {}", why.message))),
        });
        validated.collect()
    }
}
