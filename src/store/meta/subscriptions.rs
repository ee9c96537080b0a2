//! The table of subscriptions to client metrics, with a row for each config. Like those in `access.rs`, it is created by
//! the commit that first needs it.

use std::sync::Arc;

use oncelog_engine::SortedMap;
use oncelog_engine::client_metrics::MetricsSubscription;
use oncelog_engine::fields::RowWriter;

use super::load::Tables;
use super::redo::{Statement, add};
use super::sql_error;
use crate::StoreError;

const NAME: &str = "client_metrics";
pub(super) const TABLE: &str = "
    CREATE TABLE IF NOT EXISTS client_metrics (name TEXT, key TEXT, value TEXT NOT NULL,
        PRIMARY KEY (name, key)) WITHOUT ROWID";

pub(super) fn encode(out: &mut RowWriter, name: &str, subscription: Option<&MetricsSubscription>) {
    add(out, Statement::DropSubscription, &[name.into()]);
    for (key, value) in subscription.into_iter().flat_map(MetricsSubscription::configs) {
        add(out, Statement::PutSubscriptionConfig, &[name.into(), key.as_str().into(), value.as_str().into()]);
    }
}

impl Tables<'_> {
    pub(super) fn load_subscriptions(&self) -> Result<Vec<(String, Arc<MetricsSubscription>)>, StoreError> {
        if !self.db.table_exists(None, NAME).map_err(|error| sql_error(NAME, &error))? {
            return Ok(Vec::new());
        }
        let mut by_name: SortedMap<String, SortedMap<String, String>> = SortedMap::new();
        for (name, key, value) in self.rows(NAME, "SELECT * FROM client_metrics", |row| row.try_into().map(Some))? {
            by_name.entry(name).or_default().insert(key, value);
        }
        let validated = by_name.into_iter().map(|(name, configs)| match MetricsSubscription::of(configs) {
            Ok(subscription) => Ok((name, Arc::new(subscription))),
            Err(why) => Err(StoreError::damaged(format!("meta.db: {name:?} in table {NAME}: {}", why.message))),
        });
        validated.collect()
    }
}
