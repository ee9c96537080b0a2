//! The table of quotas. Like those in `access.rs`, it is created by the commit that first needs it.

use rusqlite::Row;
use rusqlite::types::ValueRef::{Integer, Null};

use oncelog_engine::fields::RowWriter;
use oncelog_engine::quota::{EntityName, QuotaEntity, QuotaRates};

use super::load::Tables;
use super::redo::{Statement, add};
use super::sql_error;
use crate::StoreError;

pub(super) const TABLE: &str = "
    CREATE TABLE IF NOT EXISTS quota (user_kind INTEGER, user TEXT, client_kind INTEGER, client_id TEXT,
        producer_byte_rate INTEGER, consumer_byte_rate INTEGER,
        PRIMARY KEY (user_kind, user, client_kind, client_id)) WITHOUT ROWID";

pub(super) fn encode(out: &mut RowWriter, entity: &QuotaEntity, rates: Option<&QuotaRates>) {
    let (user_kind, user) = columns(&entity.user);
    let (client_kind, client_id) = columns(&entity.client_id);
    let key = [Integer(user_kind.into()), user.into(), Integer(client_kind.into()), client_id.into()];
    let Some(rates) = rates else { return add(out, Statement::DropQuota, &key) };
    let rates = [rates.produce, rates.fetch].map(|rate| rate.map_or(Null, Integer));
    add(out, Statement::PutQuota, &[key.as_slice(), &rates].concat());
}

fn columns(name: &EntityName) -> (u8, &str) {
    match name {
        EntityName::Absent => (0, ""),
        EntityName::Default => (1, ""),
        EntityName::Exactly(name) => (2, name),
    }
}

fn name(kind: u8, name: String) -> Option<EntityName> {
    match kind {
        0 => Some(EntityName::Absent),
        1 => Some(EntityName::Default),
        2 => Some(EntityName::Exactly(name.into())),
        _ => None,
    }
}

fn quota(row: &Row<'_>) -> Option<(QuotaEntity, QuotaRates)> {
    let (user_kind, user, client_kind, client_id, produce, fetch) = row.try_into().ok()?;
    let entity = QuotaEntity { user: name(user_kind, user)?, client_id: name(client_kind, client_id)? };
    let rates = QuotaRates { produce, fetch };
    (entity.parts().next().is_some() && rates.values().all(|(_, rate)| rate > 0)).then_some((entity, rates))
}

impl Tables<'_> {
    pub(super) fn load_quotas(&self) -> Result<Vec<(QuotaEntity, QuotaRates)>, StoreError> {
        if !self.db.table_exists(None, "quota").map_err(|error| sql_error("quota", &error))? {
            return Ok(Vec::new());
        }
        self.rows("quota", "SELECT * FROM quota", |row| Ok(quota(row)))
    }
}
