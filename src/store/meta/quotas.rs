//! The table of quotas. Like those in `access.rs`, it is created by the commit that first needs it.

use rusqlite::types::ValueRef::Integer;
use rusqlite::{Connection, Row, params};

use super::checksum::{Checksum, SCHEMA, Selection};
use super::{Meta, sql_error};
use crate::engine::coordinator::rows::{RowKey, RowValue, Rows};
use crate::engine::quota::{Entity, Name, Rates};
use crate::store::StoreError;

const TABLE: &str = "
    CREATE TABLE IF NOT EXISTS quota (user_kind INTEGER, user TEXT, client_kind INTEGER, client_id TEXT,
        producer_byte_rate INTEGER, consumer_byte_rate INTEGER,
        PRIMARY KEY (user_kind, user, client_kind, client_id)) WITHOUT ROWID";

/// Writes the quotas among `rows` inside the caller's transaction.
pub(super) fn write(db: &Connection, rows: &Rows, checksum: &mut Checksum) -> Result<(), rusqlite::Error> {
    if rows.changes().any(|(key, _)| matches!(key, RowKey::Quota(_))) {
        checksum.change_tables(db, &[SCHEMA], || db.execute_batch(TABLE))?;
    }
    for change in rows.changes() {
        let (RowKey::Quota(entity), value) = change else { continue };
        let ((user_kind, user), (client_kind, client_id)) = (columns(&entity.user), columns(&entity.client_id));
        let query = "SELECT * FROM quota WHERE user_kind = ?1 AND user = ?2 AND client_kind = ?3 AND client_id = ?4";
        let key = &[Integer(user_kind.into()), user.into(), Integer(client_kind.into()), client_id.into()];
        checksum.change_rows(db, Selection { table: "quota", query, key }, &|| {
            if let Some(RowValue::Quota(Rates { produce, fetch })) = value {
                let mut put = db.prepare_cached("INSERT OR REPLACE INTO quota VALUES (?1, ?2, ?3, ?4, ?5, ?6)")?;
                put.execute(params![user_kind, user, client_kind, client_id, produce, fetch])
            } else {
                let sql =
                    "DELETE FROM quota WHERE user_kind = ?1 AND user = ?2 AND client_kind = ?3 AND client_id = ?4";
                db.prepare_cached(sql)?.execute(params![user_kind, user, client_kind, client_id])
            }
        })?;
    }
    Ok(())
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

impl Meta {
    pub(super) fn load_quotas(&self) -> Result<Vec<(Entity, Rates)>, StoreError> {
        if !self.db.table_exists(None, "quota").map_err(|error| sql_error("quota", &error))? {
            return Ok(Vec::new());
        }
        self.rows("quota", "SELECT * FROM quota", |row| Ok(quota(row)))
    }
}
