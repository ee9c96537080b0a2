//! The tables of ACLs and credentials.
//!
//! The commit that first needs them creates them, so a broker without security settings never has them. They are not a
//! migration: a release that does not know them still opens the file.

use std::path::Path;

use rusqlite::Row;
use rusqlite::types::ValueRef::{self, Blob, Integer};

use oncelog_engine::access::{
    Acl, Operation, PatternType, Permission, ResourceType, SaltSecret, ScramCredential, ScramMechanism,
};
use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::fields::RowWriter;

use super::load::Tables;
use super::redo::{Statement, add};
use super::sql_error;
use crate::StoreError;
use crate::disk::{DeniedFileUsers, Disk};

pub(super) const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS acl (resource_type INTEGER, pattern INTEGER, name TEXT, principal TEXT, host TEXT,
        operation INTEGER, permission INTEGER,
        PRIMARY KEY (resource_type, pattern, name, principal, host, operation, permission)) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS credential (user TEXT, mechanism INTEGER, iterations INTEGER NOT NULL, salt BLOB NOT NULL,
        stored_key BLOB NOT NULL, server_key BLOB NOT NULL, PRIMARY KEY (user, mechanism)) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS salt_secret (one INTEGER PRIMARY KEY CHECK (one = 1), secret BLOB NOT NULL);";

/// SQLite creates its files with the mode 0644, as earlier releases did with the lock. Every other file is closed from
/// its creation. Some volumes have no file modes, or belong to another user, so a failure is only a warning.
pub(super) fn make_private(disk: &dyn Disk, files: &[&str], outsiders: DeniedFileUsers) {
    for file in files {
        if let Err(error) = disk.make_private(Path::new(file), outsiders)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!(file, %error, "the mode of this file cannot be changed; restrict access to data_dir");
        }
    }
}

pub(super) fn encode_acl(out: &mut RowWriter, statement: Statement, acl: &Acl) {
    let Acl { resource_type, pattern, name, principal, host, operation, permission } = acl;
    let [resource_type, pattern, operation, permission] =
        [resource_type.code(), pattern.code(), operation.code(), permission.code()].map(|code| Integer(code.into()));
    let [name, principal, host] = [name, principal, host].map(|text| ValueRef::from(text.as_str()));
    add(out, statement, &[resource_type, pattern, name, principal, host, operation, permission]);
}

pub(super) fn encode_credential(
    out: &mut RowWriter,
    user: &str,
    mechanism: ScramMechanism,
    row: Option<&ScramCredential>,
) {
    let user = user.into();
    let mechanism = Integer(mechanism.code().into());
    let Some(ScramCredential { iterations, salt, stored_key, server_key }) = row else {
        return add(out, Statement::DropCredential, &[user, mechanism]);
    };
    let columns = [user, mechanism, Integer((*iterations).into()), Blob(salt), Blob(stored_key), Blob(server_key)];
    add(out, Statement::PutCredential, &columns);
}

impl Tables<'_> {
    /// Reads ACLs and credentials. An unreadable row fails startup, because it may be a Deny.
    pub(super) fn load_access(&self) -> Result<LoadedRows, StoreError> {
        let exists = "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name IN ('acl', 'credential', 'salt_secret'))";
        if !self.db.query_row(exists, [], |row| row.get::<_, bool>(0)).map_err(|error| sql_error("acl", &error))? {
            return Ok(LoadedRows::default());
        }
        let secret = |row: &Row<'_>| Ok(row.get(0).ok().map(SaltSecret));
        Ok(LoadedRows {
            acls: self.rows("acl", "SELECT * FROM acl", |row| Ok(acl(row)))?,
            credentials: self.rows("credential", "SELECT * FROM credential", |row| Ok(credential(row)))?,
            salt_secret: self.rows("salt_secret", "SELECT secret FROM salt_secret", secret)?.pop(),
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
