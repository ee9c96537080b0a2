//! The tables of ACLs and credentials.
//!
//! The commit that first needs them creates them, so a broker without security settings never has them. They are not a
//! migration: a release that does not know them still opens the file.

use std::path::Path;

use rusqlite::types::ValueRef::{self, Integer};
use rusqlite::{Connection, Row, params};

use super::checksum::{Checksum, SCHEMA, Selection};
use super::{Meta, sql_error};
use crate::engine::access::{
    Acl, Operation, PatternType, Permission, ResourceType, SaltSecret, ScramCredential, ScramMechanism,
};
use crate::engine::coordinator::recover::LoadedRows;
use crate::engine::coordinator::rows::{RowKey, RowValue, Rows};
use crate::store::StoreError;
use crate::store::disk::Disk;

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS acl (resource_type INTEGER, pattern INTEGER, name TEXT, principal TEXT, host TEXT,
        operation INTEGER, permission INTEGER,
        PRIMARY KEY (resource_type, pattern, name, principal, host, operation, permission)) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS credential (user TEXT, mechanism INTEGER, iterations INTEGER NOT NULL, salt BLOB NOT NULL,
        stored_key BLOB NOT NULL, server_key BLOB NOT NULL, PRIMARY KEY (user, mechanism)) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS salt_secret (one INTEGER PRIMARY KEY CHECK (one = 1), secret BLOB NOT NULL);";

/// Writes the ACLs and credentials among `rows` inside the caller's transaction.
pub(super) fn write(
    db: &Connection,
    disk: &dyn Disk,
    rows: &Rows,
    checksum: &mut Checksum,
) -> Result<(), rusqlite::Error> {
    let is_secret = |key: &RowKey| matches!(key, RowKey::Credential(..) | RowKey::SaltSecret);
    if !rows.changes().any(|(key, _)| is_secret(key) || matches!(key, RowKey::Acl(_))) {
        return Ok(());
    }
    if rows.changes().any(|(key, _)| is_secret(key)) {
        make_private(disk);
    }
    checksum.change_tables(db, &[SCHEMA], || db.execute_batch(TABLES))?;
    for (key, value) in rows.changes() {
        if let RowKey::Acl(acl) = key {
            write_acl(db, acl, value.is_some(), checksum)?;
        } else if let RowKey::Credential(user, mechanism) = key {
            let (query, key) = ("SELECT * FROM credential WHERE user = ?1", &[user.as_str().into()]);
            checksum.change_rows(db, Selection { table: "credential", query, key }, &|| match value {
                Some(RowValue::Credential(credential)) => upsert_credential(db, user, *mechanism, credential),
                Some(_) | None => db.execute(
                    "DELETE FROM credential WHERE user = ?1 AND mechanism = ?2",
                    params![user, mechanism.code()],
                ),
            })?;
        } else if *key == RowKey::SaltSecret {
            checksum.change_tables(db, &["salt_secret"], || match value {
                Some(RowValue::SaltSecret(secret)) => {
                    db.execute("INSERT OR REPLACE INTO salt_secret VALUES (1, ?1)", [secret.0])
                }
                Some(_) | None => db.execute("DELETE FROM salt_secret", []),
            })?;
        }
    }
    Ok(())
}

/// A stored credential lets its reader guess the password offline. Some volumes have no file modes, or belong to
/// another user, so a failure is only a warning.
fn make_private(disk: &dyn Disk) {
    for file in ["meta.db", "meta.db-wal"] {
        if let Err(error) = disk.make_private(Path::new(file)) {
            tracing::warn!(file, %error, "this file holds credentials and its mode cannot be changed; restrict access to data_dir");
        }
    }
}

macro_rules! of_one_acl {
    ($verb:literal) => {
        concat!(
            $verb,
            " FROM acl WHERE resource_type = ?1 AND pattern = ?2 AND name = ?3 AND principal = ?4 AND host = ?5",
            " AND operation = ?6 AND permission = ?7"
        )
    };
}

fn write_acl(db: &Connection, acl: &Acl, exists: bool, checksum: &mut Checksum) -> Result<(), rusqlite::Error> {
    let Acl { resource_type, pattern, name, principal, host, operation, permission } = acl;
    let [resource_type, pattern, operation, permission] =
        [resource_type.code(), pattern.code(), operation.code(), permission.code()].map(|code| Integer(code.into()));
    let [name, principal, host] = [name, principal, host].map(|text| ValueRef::from(text.as_str()));
    let key = [resource_type, pattern, name, principal, host, operation, permission];
    let sql =
        if exists { "INSERT OR REPLACE INTO acl VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)" } else { of_one_acl!("DELETE") };
    let change = || db.prepare_cached(sql)?.execute(key.map(rusqlite::types::ToSqlOutput::Borrowed));
    checksum.change_rows(db, Selection { table: "acl", query: of_one_acl!("SELECT *"), key: &key }, &change)
}

fn upsert_credential(
    db: &Connection,
    user: &str,
    mechanism: ScramMechanism,
    credential: &ScramCredential,
) -> Result<usize, rusqlite::Error> {
    let ScramCredential { iterations, salt, stored_key, server_key } = credential;
    let mut upsert = db.prepare_cached("INSERT OR REPLACE INTO credential VALUES (?1, ?2, ?3, ?4, ?5, ?6)")?;
    upsert.execute(params![user, mechanism.code(), iterations, salt, stored_key, server_key])
}

impl Meta {
    /// Reads ACLs and credentials. An unreadable row fails startup, because it may be a Deny.
    pub(super) fn load_access(&self) -> Result<LoadedRows, StoreError> {
        let exists = "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name IN ('acl', 'credential', 'salt_secret'))";
        if !self.db.query_row(exists, [], |row| row.get::<_, bool>(0)).map_err(|error| sql_error("acl", &error))? {
            return Ok(LoadedRows::default());
        }
        let secret = |row: &Row<'_>| Ok(row.get(0).ok().map(SaltSecret));
        let salt_secret = self.rows("salt_secret", "SELECT secret FROM salt_secret", secret)?.pop();
        if salt_secret.is_some() {
            // The files may be copies that were made with a wider mode.
            make_private(&*self.disk);
        }
        Ok(LoadedRows {
            acls: self.rows("acl", "SELECT * FROM acl", |row| Ok(acl(row)))?,
            credentials: self.rows("credential", "SELECT * FROM credential", |row| Ok(credential(row)))?,
            salt_secret,
            ..LoadedRows::default()
        })
    }
}

fn acl(row: &Row<'_>) -> Option<Acl> {
    let (resource_type, pattern, name, principal, host, operation, permission) = row.try_into().ok()?;
    let acl = Acl {
        resource_type: ResourceType::from_code(resource_type)?,
        pattern: PatternType::from_code(pattern)?,
        name,
        principal,
        host,
        operation: Operation::from_code(operation)?,
        permission: Permission::from_code(permission)?,
    };
    acl.check().is_ok().then_some(acl)
}

fn credential(row: &Row<'_>) -> Option<(String, ScramMechanism, ScramCredential)> {
    let (user, mechanism, iterations, salt, stored_key, server_key) = row.try_into().ok()?;
    let mechanism = ScramMechanism::from_code(mechanism)?;
    let credential = ScramCredential { iterations, salt, stored_key, server_key };
    credential.check(mechanism).is_ok().then_some((user, mechanism, credential))
}
