//! The table of quotas. Like those in `access.rs`, it is created by the commit that first needs it.

use rusqlite::Row;
use rusqlite::types::ValueRef::{Integer, Null};

use oncelog_engine::fields::Writer;
use oncelog_engine::quota::{Entity, Name, Rates};

use super::load::Tables;
use super::redo::{Statement, add};
use super::sql_error;
use crate::StoreError;

pub(super) const TABLE: &str = "
    CREATE TABLE IF NOT EXISTS quota (user_kind INTEGER, user TEXT, client_kind INTEGER, client_id TEXT,
        producer_byte_rate INTEGER, consumer_byte_rate INTEGER,
        PRIMARY KEY (user_kind, user, client_kind, client_id)) WITHOUT ROWID";

pub(super) fn encode(out: &mut Writer, entity: &Entity, rates: Option<&Rates>) {
    let (user_kind, user) = columns(&entity.user);
    let (client_kind, client_id) = columns(&entity.client_id);
    let key = [Integer(user_kind.into()), user.into(), Integer(client_kind.into()), client_id.into()];
    let Some(rates) = rates else { return add(out, Statement::DropQuota, &key) };
    let rates = [rates.produce, rates.fetch].map(|rate| rate.map_or(Null, Integer));
    add(out, Statement::PutQuota, &[key.as_slice(), &rates].concat());
}

fn columns(name: &Name) -> (u8, &str) {
    match name {
        Name::Absent => (0, ""),
        Name::Default => (1, ""),
        Name::Exactly(name) => (2, name),
    }
}

fn name(kind: u8, name: String) -> Option<Name> {
    match kind {
        0 => Some(Name::Absent),
        1 => Some(Name::Default),
        2 => Some(Name::Exactly(name.into())),
        _ => None,
    }
}

fn quota(row: &Row<'_>) -> Option<(Entity, Rates)> {
    let (user_kind, user, client_kind, client_id, produce, fetch) = row.try_into().ok()?;
    let entity = Entity { user: name(user_kind, user)?, client_id: name(client_kind, client_id)? };
    let rates = Rates { produce, fetch };
    (entity.parts().next().is_some() && rates.values().all(|(_, rate)| rate > 0)).then_some((entity, rates))
}

impl Tables<'_> {
    pub(super) fn load_quotas(&self) -> Result<Vec<(Entity, Rates)>, StoreError> {
        if !self.db.table_exists(None, "quota").map_err(|error| sql_error("quota", &error))? {
            return Ok(Vec::new());
        }
        self.rows("quota", "SELECT * FROM quota", |row| Ok(quota(row)))
    }
}
