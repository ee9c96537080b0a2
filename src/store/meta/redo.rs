//! Encodes a commit as a list of numbered statements. SQLite runs the list at once or when it is folded (`recent.rs`), and
//! again from the journal if its write-ahead log has lost the commit. In cluster mode every broker runs it on its replica.

use std::cmp::Reverse;

use rusqlite::types::ValueRef::{Blob, Integer, Null};
use rusqlite::types::{ToSqlOutput, ValueRef};
use rusqlite::{Connection, Error};

use oncelog_engine::coordinator::rows::{ChangedRows, PartitionRow, RowKey, RowValue};
use oncelog_engine::fields::{RowReader, RowWriter};
use oncelog_engine::log::Incarnations;
use oncelog_engine::{SortedMap, SortedSet};

use self::Leaves::{Nothing, OnlyRow, Queried, Row};
use super::checksum::{Checksum, Selection, sum_of, value_of};
use super::{access, body, declarations, quotas, subscriptions};

const VERSION: u8 = 1;

/// A statement's number is stored, so new ones go at the end. From the third to `DropGroupConfigs`, each two put and drop
/// the rows of a table. The later ones are rare, and never enter a single node's journal.
#[derive(Clone, Copy)]
pub(super) enum Statement {
    Marks,
    Unstage,
    PutTopic,
    DropTopic,
    PutPart,
    DropPart,
    PutGroup,
    DropGroup,
    PutOffset,
    DropOffset,
    PutTxn,
    DropTxn,
    PutClient,
    DropClient,
    PutPending,
    DropPending,
    PutMarkers,
    DropMarkers,
    PutMember,
    DropMember,
    PutWindow,
    DropWindow,
    PutGroupConfigs,
    DropGroupConfigs,
    PutAcl,
    DropAcl,
    PutCredential,
    DropCredential,
    PutSaltSecret,
    DropSaltSecret,
    PutQuota,
    DropQuota,
    PutSubscriptionConfig,
    DropSubscription,
    PutStart,
    DropStarts,
    PutBoot,
    RaiseEpoch,
    PutDeclaration,
    DropDeclaration,
    PutDeclaredAccess,
    DropDeclaredAccess,
    PutLifetime,
    DropLifetime,
}

/// A table, and the query that finds the rows which a statement changes, given the statement's first parameters.
type Changed = (&'static str, &'static str);

const MARK: Changed = ("mark", "SELECT * FROM mark");
const TOPIC: Changed = ("topic", "SELECT * FROM topic WHERE id = ?1");
const PART: Changed = ("part", "SELECT * FROM part WHERE part = ?1");
const GRP: Changed = ("grp", "SELECT * FROM grp WHERE id = ?1");
const OFFSET: Changed = ("offset", "SELECT * FROM offset WHERE grp = ?1 AND part = ?2");
const TXN: Changed = ("txn", "SELECT * FROM txn WHERE id = ?1");
const CLIENT: Changed = ("client", "SELECT * FROM client WHERE txn = ?1");
const PENDING: Changed = ("pending", "SELECT * FROM pending WHERE txn = ?1 AND grp = ?2 AND part = ?3");
const OWED: Changed = ("owed", "SELECT * FROM owed WHERE seq = ?1");
const MEMBER: Changed = ("member", "SELECT * FROM member WHERE grp = ?1 AND id = ?2");
const SHARE: Changed = ("share", "SELECT * FROM share WHERE grp = ?1 AND part = ?2");
const GRP_CONFIG: Changed = ("grp_config", "SELECT * FROM grp_config WHERE grp = ?1");
const PENDING_OF_TXN: Changed = ("pending", "SELECT * FROM pending WHERE txn = ?1");
const CREDENTIAL: Changed = ("credential", "SELECT * FROM credential WHERE user = ?1");
const SALT_SECRET: Changed = ("salt_secret", "SELECT * FROM salt_secret");
const SUBSCRIPTION: Changed = ("client_metrics", "SELECT * FROM client_metrics WHERE name = ?1");
const DECLARATION: Changed = ("declaration", "SELECT * FROM declaration WHERE topic = ?1");
const DECLARED_ACCESS: Changed = ("declared_access", "SELECT * FROM declared_access");
const LIFETIME: Changed = ("lifetime", "SELECT * FROM lifetime WHERE setting = ?1");
const START: Changed = ("start", "SELECT * FROM start");
const BOOT: Changed = ("boot", "SELECT * FROM boot");
const QUOTA: Changed =
    ("quota", "SELECT * FROM quota WHERE user_kind = ?1 AND user = ?2 AND client_kind = ?3 AND client_id = ?4");

macro_rules! of_one_acl {
    ($verb:literal) => {
        concat!(
            $verb,
            " FROM acl WHERE resource_type = ?1 AND pattern = ?2 AND name = ?3 AND principal = ?4 AND host = ?5",
            " AND operation = ?6 AND permission = ?7"
        )
    };
}
const ACL: Changed = ("acl", of_one_acl!("SELECT *"));

/// The row that a statement leaves in its table.
#[derive(Clone, Copy)]
enum Leaves {
    /// Its parameters.
    Row,
    /// Its parameters after the key of the table's only row.
    OnlyRow,
    Nothing,
    /// Whatever the query finds afterwards.
    Queried,
}

const SQL: [(Changed, Leaves, &str); 44] = [
    (MARK, OnlyRow, "UPDATE mark SET producer_ids_end = ?1, next_part = ?2"),
    (PENDING_OF_TXN, Nothing, "DELETE FROM pending WHERE txn = ?1"),
    (TOPIC, Row, "INSERT OR REPLACE INTO topic VALUES (?1, ?2)"),
    (TOPIC, Nothing, "DELETE FROM topic WHERE id = ?1"),
    (PART, Row, "INSERT OR REPLACE INTO part VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)"),
    (PART, Nothing, "DELETE FROM part WHERE part = ?1"),
    (GRP, Row, "INSERT OR REPLACE INTO grp VALUES (?1, ?2)"),
    (GRP, Nothing, "DELETE FROM grp WHERE id = ?1"),
    (OFFSET, Row, "INSERT OR REPLACE INTO offset VALUES (?1, ?2, ?3)"),
    (OFFSET, Nothing, "DELETE FROM offset WHERE grp = ?1 AND part = ?2"),
    (TXN, Row, "INSERT OR REPLACE INTO txn VALUES (?1, ?2)"),
    (TXN, Nothing, "DELETE FROM txn WHERE id = ?1"),
    (CLIENT, Row, "INSERT OR REPLACE INTO client VALUES (?1, ?2)"),
    (CLIENT, Nothing, "DELETE FROM client WHERE txn = ?1"),
    (PENDING, Row, "INSERT OR REPLACE INTO pending VALUES (?1, ?2, ?3, ?4)"),
    (PENDING, Nothing, "DELETE FROM pending WHERE txn = ?1 AND grp = ?2 AND part = ?3"),
    (OWED, Row, "INSERT OR REPLACE INTO owed VALUES (?1, ?2)"),
    (OWED, Nothing, "DELETE FROM owed WHERE seq = ?1"),
    (MEMBER, Row, "INSERT OR REPLACE INTO member VALUES (?1, ?2, ?3)"),
    (MEMBER, Nothing, "DELETE FROM member WHERE grp = ?1 AND id = ?2"),
    (SHARE, Row, "INSERT OR REPLACE INTO share VALUES (?1, ?2, ?3)"),
    (SHARE, Nothing, "DELETE FROM share WHERE grp = ?1 AND part = ?2"),
    (GRP_CONFIG, Row, "INSERT OR REPLACE INTO grp_config VALUES (?1, ?2)"),
    (GRP_CONFIG, Nothing, "DELETE FROM grp_config WHERE grp = ?1"),
    (ACL, Queried, "INSERT OR REPLACE INTO acl VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)"),
    (ACL, Queried, of_one_acl!("DELETE")),
    (CREDENTIAL, Queried, "INSERT OR REPLACE INTO credential VALUES (?1, ?2, ?3, ?4, ?5, ?6)"),
    (CREDENTIAL, Queried, "DELETE FROM credential WHERE user = ?1 AND mechanism = ?2"),
    (SALT_SECRET, Queried, "INSERT OR REPLACE INTO salt_secret VALUES (1, ?1)"),
    (SALT_SECRET, Queried, "DELETE FROM salt_secret"),
    (QUOTA, Queried, "INSERT OR REPLACE INTO quota VALUES (?1, ?2, ?3, ?4, ?5, ?6)"),
    (QUOTA, Queried, "DELETE FROM quota WHERE user_kind = ?1 AND user = ?2 AND client_kind = ?3 AND client_id = ?4"),
    (SUBSCRIPTION, Queried, "INSERT INTO client_metrics VALUES (?1, ?2, ?3)"),
    (SUBSCRIPTION, Queried, "DELETE FROM client_metrics WHERE name = ?1"),
    (START, Queried, "INSERT INTO start VALUES (?1, ?2)"),
    (START, Queried, "DELETE FROM start"),
    (BOOT, Queried, "INSERT OR REPLACE INTO boot VALUES (1, ?1, 0, ?2)"),
    (BOOT, Queried, "UPDATE boot SET incarnation = ?1"),
    (DECLARATION, Row, "INSERT OR REPLACE INTO declaration VALUES (?1, ?2)"),
    (DECLARATION, Nothing, "DELETE FROM declaration WHERE topic = ?1"),
    (DECLARED_ACCESS, Queried, "INSERT OR REPLACE INTO declared_access VALUES (1, ?1)"),
    (DECLARED_ACCESS, Queried, "DELETE FROM declared_access"),
    (LIFETIME, Queried, "INSERT OR REPLACE INTO lifetime VALUES (?1, ?2)"),
    (LIFETIME, Queried, "DELETE FROM lifetime WHERE setting = ?1"),
];

pub(super) fn encode(number: u64, rows: &ChangedRows) -> Result<Vec<u8>, Error> {
    let mut out = RowWriter::with_capacity(VERSION, rows.len().saturating_add(1).saturating_mul(128));
    out.u64(number);
    rows.unstaged().for_each(|id| add(&mut out, Statement::Unstage, &[id.as_str().into()]));
    for (key, value) in rows.changes() {
        match value {
            Some(value) => put(&mut out, key, value)?,
            None => remove(&mut out, key),
        }
    }
    Ok(out.finish())
}

/// Encodes the commit with which a leader of a cluster begins its incarnation.
pub(super) fn encode_startup(starts: &Incarnations, cluster_id: &str) -> Vec<u8> {
    let mut out = RowWriter::versioned(VERSION);
    add(out.u64(0), Statement::DropStarts, &[]);
    for range in starts.ranges() {
        add(&mut out, Statement::PutStart, &[Integer(range.first.into()), Integer(range.last.into())]);
    }
    add(&mut out, Statement::PutBoot, &[Integer(starts.current().into()), cluster_id.into()]);
    out.finish()
}

/// Returns the number of an encoded commit, and its statements.
pub(super) fn split(commit: &[u8]) -> Option<(u64, &[u8])> {
    let mut from = RowReader::versioned(commit, VERSION)?;
    Some((from.u64()?, from.rest()))
}

const fn parameters(sql: &str) -> usize {
    let mut rest = sql.as_bytes();
    let mut count = 0;
    while let [first, others @ ..] = rest {
        if *first == b'?' {
            count += 1;
        }
        rest = others;
    }
    count
}

/// How many parameters of each statement are the key of its rows, and how many it has in all.
#[expect(clippy::indexing_slicing, reason = "the compiler evaluates it")]
const PARAMETERS: [(usize, usize); SQL.len()] = {
    let mut counts = [(0, 0); SQL.len()];
    let mut at = 0;
    while at < SQL.len() {
        let ((_, key_query), _, sql) = SQL[at];
        counts[at] = (parameters(key_query), parameters(sql));
        at += 1;
    }
    counts
};

/// A statement in its encoding.
struct Encoded<'a> {
    number: u8,
    bytes: &'a [u8],
    key: &'a [u8],
}

impl<'a> Encoded<'a> {
    fn take(from: &mut RowReader<'a>) -> Option<Self> {
        let bytes = from.rest();
        let number = from.u8()?;
        let (in_key, in_all) = *PARAMETERS.get(usize::from(number))?;
        let key = skip_values(from, in_key)?;
        skip_values(from, in_all - in_key)?;
        Some(Self { number, bytes: bytes.get(..bytes.len() - from.rest().len())?, key })
    }

    fn is(&self, statement: Statement) -> bool {
        self.number == statement as u8
    }
}

fn statements_of(commit: &[u8]) -> RowReader<'_> {
    let (_, statements) = split(commit).unwrap_or_default();
    RowReader::new(statements)
}

/// Whether a commit has one of the rare statements, which change ACLs, credentials, quotas, subscriptions, declarations
/// or the epoch.
pub fn changes_rules(commit: &[u8]) -> bool {
    let mut from = statements_of(commit);
    std::iter::from_fn(|| Encoded::take(&mut from)).any(|it| it.number > Statement::DropGroupConfigs as u8)
}

pub fn deletes_topic(commit: &[u8]) -> bool {
    let mut from = statements_of(commit);
    std::iter::from_fn(|| Encoded::take(&mut from)).any(|it| it.is(Statement::DropTopic))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CatalogChange {
    None,
    /// A recovery point or a log start.
    Partitions,
    /// A topic, or perhaps the epoch.
    Topics,
}

pub fn catalog_change(commit: &[u8]) -> CatalogChange {
    let mut from = statements_of(commit);
    let change = |number: u8| match number {
        _ if number == Statement::PutPart as u8 || number == Statement::DropPart as u8 => CatalogChange::Partitions,
        _ if number == Statement::PutTopic as u8 || number == Statement::DropTopic as u8 => CatalogChange::Topics,
        _ if number > Statement::DropGroupConfigs as u8 => CatalogChange::Topics,
        _ => CatalogChange::None,
    };
    std::iter::from_fn(|| Encoded::take(&mut from)).map(|it| change(it.number)).fold(CatalogChange::None, Ord::max)
}

/// Returns the bytes that it has skipped.
#[inline(always)]
fn skip_values<'a>(from: &mut RowReader<'a>, count: usize) -> Option<&'a [u8]> {
    let bytes = from.rest();
    (0..count).try_for_each(|_| value(from).map(drop))?;
    bytes.get(..bytes.len() - from.rest().len())
}

/// Returns the statements without those whose effect a later one undoes. It also leaves out the removal of a decision
/// above `last_decision`, the highest one in its table.
pub(super) fn last_changes(statements: &[u8], last_decision: Option<i64>) -> Result<Vec<u8>, Error> {
    let mut from = RowReader::new(statements);
    let mut all = Vec::new();
    while !from.is_empty() {
        all.push(Encoded::take(&mut from).ok_or(Error::InvalidQuery)?);
    }
    let mut changed = SortedSet::new();
    let mut decisions = SortedSet::new();
    let mut unstaged = SortedSet::new();
    let mut is_needed = |statement: &Encoded<'_>, key| {
        if statement.number > Statement::DropGroupConfigs as u8 {
            return true;
        }
        if statement.is(Statement::PutMarkers) || statement.is(Statement::DropMarkers) {
            let id = value(&mut RowReader::new(key)).and_then(|id| id.as_i64_or_null().unwrap_or(None));
            // The ids fall, so reversed they are added at the end.
            return decisions.insert(Reverse(id)) && (statement.is(Statement::PutMarkers) || id <= last_decision);
        }
        if statement.is(Statement::Unstage) {
            return unstaged.insert(key);
        }
        let is_staged = statement.is(Statement::PutPending) || statement.is(Statement::DropPending);
        let is_unstaged = is_staged && skip_values(&mut RowReader::new(key), 1).is_some_and(|id| unstaged.contains(id));
        // Keys mostly differ at their end, so few comparisons get past it.
        let end = key.last_chunk().copied().map(u64::from_le_bytes);
        !is_unstaged && changed.insert((end, statement.number / 2, key))
    };
    let needed: Vec<&[u8]> = all.iter().rev().filter(|it| is_needed(it, it.key)).map(|it| it.bytes).collect();
    Ok(needed.into_iter().rev().collect::<Vec<_>>().concat())
}

/// What the rows that were written last count for in the checksum, by table and key. It spares a commit from reading each
/// row that it replaces. It must be emptied when a commit fails.
#[derive(Default)]
pub(super) struct KnownRows(SortedMap<Vec<u8>, u64>);

const MAX_KNOWN_ROWS: usize = 2_048;
const MAX_KNOWN_KEY_BYTES: usize = 128;

impl KnownRows {
    /// Records a row's new value, which is `None` for a deleted row, and returns the one before if it is known.
    fn replace(&mut self, key: &[u8], value: Option<u64>) -> Option<u64> {
        let Some(value) = value else { return self.0.remove(key) };
        if let Some(known) = self.0.get_mut(key) {
            return Some(std::mem::replace(known, value));
        }
        if self.0.len() >= MAX_KNOWN_ROWS {
            self.0.clear();
        }
        if key.len() <= MAX_KNOWN_KEY_BYTES {
            self.0.insert(key.to_vec(), value);
        }
        None
    }
}

/// Returns how many parameters are the key, for the tables that every transaction writes. No statement changes their rows
/// other than by that key.
fn key_columns(table: &str) -> Option<usize> {
    match table {
        "txn" | "owed" | "client" => Some(1),
        "offset" => Some(2),
        _ => None,
    }
}

/// Runs encoded statements inside the caller's transaction.
pub(super) fn execute(
    db: &Connection,
    statements: &[u8],
    checksum: &mut Checksum,
    known: &mut KnownRows,
) -> Result<(), Error> {
    let mut from = RowReader::new(statements);
    let mut values = Vec::with_capacity(9);
    let mut key = Vec::with_capacity(MAX_KNOWN_KEY_BYTES);
    let mut next = from.u8();
    while let Some(number) = next {
        let ((table, query), leaves, sql) = SQL.get(usize::from(number)).ok_or(Error::InvalidQuery)?;
        if number >= Statement::PutDeclaration as u8 {
            declarations::create_tables(db, checksum)?;
        }
        if number >= Statement::PutLifetime as u8 {
            declarations::create_lifetimes(db, checksum)?;
        }
        let mut statement = db.prepare_cached(sql)?;
        let key_columns = key_columns(table);
        while next == Some(number) {
            values.clear();
            key.clear();
            let row = from.rest();
            for index in 1..=statement.parameter_count() {
                let value = value(&mut from).ok_or(Error::InvalidQuery)?;
                statement.raw_bind_parameter(index, ToSqlOutput::Borrowed(value))?;
                values.push(value);
                if Some(index) == key_columns {
                    key.extend_from_slice(table.as_bytes());
                    key.extend_from_slice(row.split_at(row.len() - from.rest().len()).0);
                }
            }
            let after = matches!(leaves, Row).then(|| value_of(table, &values));
            let before = match key_columns.and_then(|_| known.replace(&key, after)) {
                Some(before) => before,
                None => sum_of(db, Selection { table, query, key: &values })?,
            };
            checksum.exchange(before, after.unwrap_or(0));
            match (statement.raw_execute()?, leaves) {
                (1.., OnlyRow) => checksum.add(table, &[&[Integer(1)], values.as_slice()].concat()),
                (_, Queried) => checksum.exchange(0, sum_of(db, Selection { table, query, key: &values })?),
                (_, Row | OnlyRow | Nothing) => {}
            }
            next = from.u8();
        }
    }
    Ok(())
}

#[inline(always)]
pub(super) fn add(out: &mut RowWriter, statement: Statement, values: &[ValueRef<'_>]) {
    out.u8(statement as u8);
    for value in values {
        match *value {
            // No column holds a real number.
            Null | ValueRef::Real(_) => out.u8(0),
            Integer(number) => out.u8(1).i64(number),
            ValueRef::Text(text) => out.u8(2).blob(text),
            Blob(bytes) => out.u8(3).blob(bytes),
        };
    }
}

/// Adds a statement whose last parameter is a body.
fn add_with_body(out: &mut RowWriter, statement: Statement, key: &[ValueRef<'_>], body: impl FnOnce(&mut RowWriter)) {
    add(out, statement, key);
    out.u8(3).blob_of(body);
}

#[inline(always)]
fn value<'a>(from: &mut RowReader<'a>) -> Option<ValueRef<'a>> {
    match from.u8()? {
        0 => Some(Null),
        1 => from.i64().map(Integer),
        2 => from.blob().map(ValueRef::Text),
        3 => from.blob().map(Blob),
        _ => None,
    }
}

fn put(out: &mut RowWriter, key: &RowKey, value: &RowValue) -> Result<(), Error> {
    match (key, value) {
        (RowKey::IdCounters, RowValue::IdCounters(marks)) => {
            add(out, Statement::Marks, &[Integer(marks.producer_ids_end), Integer(marks.next_part)])
        }
        (RowKey::Topic(id), RowValue::Topic(body)) => add(out, Statement::PutTopic, &[Blob(&id.0), Blob(body)]),
        (RowKey::Declaration(id), RowValue::Declaration(configs)) => {
            add(out, Statement::PutDeclaration, &[Blob(&id.0), Blob(&configs.encode())]);
        }
        (RowKey::Part(part), RowValue::Part(row)) => put_part(out, part.0, row),
        (RowKey::Group(id), RowValue::Group(body)) => add(out, Statement::PutGroup, &[id.as_str().into(), Blob(body)]),
        (RowKey::Member(group, id), RowValue::Member(body)) => {
            add(out, Statement::PutMember, &[group.as_str().into(), id.as_str().into(), Blob(body)]);
        }
        (RowKey::Offset(group, part), RowValue::Offset(committed)) => {
            let key = [group.as_str().into(), Integer(part.0)];
            add_with_body(out, Statement::PutOffset, &key, |out| body::put_committed(out, committed));
        }
        (RowKey::Window(group, part), RowValue::Window(row)) => {
            add(out, Statement::PutWindow, &[group.as_str().into(), Integer(part.0), Blob(&body::window_bytes(row))]);
        }
        (RowKey::GroupConfigs(group), RowValue::GroupConfigs(configs)) => {
            add(out, Statement::PutGroupConfigs, &[group.as_str().into(), Blob(&body::group_configs_bytes(configs))]);
        }
        (RowKey::Txn(id), RowValue::Txn(txn)) => {
            add_with_body(out, Statement::PutTxn, &[id.as_str().into()], |out| body::put_txn(out, txn));
        }
        (RowKey::Client(id), RowValue::Client(client)) => {
            add(out, Statement::PutClient, &[id.as_str().into(), Blob(&body::client_bytes(client))])
        }
        (RowKey::Pending(txn, group, part), RowValue::Pending(staged)) => {
            let key = [txn.as_str().into(), group.as_str().into(), Integer(part.0)];
            add_with_body(out, Statement::PutPending, &key, |out| body::put_staged(out, staged));
        }
        (RowKey::PendingMarkers(decision_id), RowValue::PendingMarkers(markers)) => {
            let key = [Integer(decision_id.cast_signed())];
            add_with_body(out, Statement::PutMarkers, &key, |out| body::put_pending_markers(out, markers));
        }
        (RowKey::Unfinished(number), RowValue::Unfinished(txn)) => {
            let key = [Integer(number.cast_signed())];
            add_with_body(out, Statement::PutMarkers, &key, |out| body::put_unfinished(out, txn));
        }
        (RowKey::History(order), RowValue::History(row)) => {
            let key = [Integer(order.cast_signed())];
            add_with_body(out, Statement::PutMarkers, &key, |out| body::put_history(out, row));
        }
        (RowKey::LeaderEpoch, RowValue::LeaderEpoch(epoch)) => {
            add(out, Statement::RaiseEpoch, &[Integer((*epoch).into())]);
        }
        (RowKey::Acl(acl), RowValue::Acl) => access::encode_acl(out, Statement::PutAcl, acl),
        (RowKey::Credential(user, mechanism), RowValue::Credential(credential)) => {
            access::encode_credential(out, user, *mechanism, Some(credential));
        }
        (RowKey::Quota(entity), RowValue::Quota(rates)) => quotas::encode(out, entity, Some(rates)),
        (RowKey::Subscription(name), RowValue::Subscription(row)) => subscriptions::encode(out, name, Some(row)),
        (RowKey::DeclaredAccess, RowValue::DeclaredAccess(declared)) => {
            add(out, Statement::PutDeclaredAccess, &[Blob(declared.as_bytes())]);
        }
        (RowKey::Lifetime(key), RowValue::Lifetime(value)) => {
            add(out, Statement::PutLifetime, &[key.as_str().into(), value.as_str().into()]);
        }
        (RowKey::SaltSecret, RowValue::SaltSecret(secret)) => add(out, Statement::PutSaltSecret, &[Blob(&secret.0)]),
        (key, _) => return Err(Error::InvalidParameterName(format!("{key:?} with another kind of row"))),
    }
    Ok(())
}

fn put_part(out: &mut RowWriter, part: i64, row: &PartitionRow) {
    let columns = [
        Integer(part),
        Blob(&row.topic.0),
        Integer(row.index.into()),
        Integer(row.log_start),
        Integer(row.transactional.into()),
    ];
    let point = row.point.map_or([Null; 4], |point| {
        [point.active_base, point.synced_pos.cast_signed(), point.synced_offset, point.snapshot_at].map(Integer)
    });
    add(out, Statement::PutPart, &[columns.as_slice(), &point].concat());
}

fn remove(out: &mut RowWriter, key: &RowKey) {
    match key {
        RowKey::Topic(id) => add(out, Statement::DropTopic, &[Blob(&id.0)]),
        RowKey::Declaration(id) => add(out, Statement::DropDeclaration, &[Blob(&id.0)]),
        RowKey::Part(part) => add(out, Statement::DropPart, &[Integer(part.0)]),
        RowKey::Group(id) => add(out, Statement::DropGroup, &[id.as_str().into()]),
        RowKey::Member(group, id) => add(out, Statement::DropMember, &[group.as_str().into(), id.as_str().into()]),
        RowKey::Offset(group, part) => add(out, Statement::DropOffset, &[group.as_str().into(), Integer(part.0)]),
        RowKey::Window(group, part) => add(out, Statement::DropWindow, &[group.as_str().into(), Integer(part.0)]),
        RowKey::GroupConfigs(group) => add(out, Statement::DropGroupConfigs, &[group.as_str().into()]),
        RowKey::Txn(id) => add(out, Statement::DropTxn, &[id.as_str().into()]),
        RowKey::Client(id) => add(out, Statement::DropClient, &[id.as_str().into()]),
        RowKey::Pending(txn, group, part) => {
            add(out, Statement::DropPending, &[txn.as_str().into(), group.as_str().into(), Integer(part.0)])
        }
        RowKey::PendingMarkers(number) | RowKey::Unfinished(number) | RowKey::History(number) => {
            add(out, Statement::DropMarkers, &[Integer(number.cast_signed())])
        }
        RowKey::Acl(acl) => access::encode_acl(out, Statement::DropAcl, acl),
        RowKey::Credential(user, mechanism) => access::encode_credential(out, user, *mechanism, None),
        RowKey::DeclaredAccess => add(out, Statement::DropDeclaredAccess, &[]),
        RowKey::SaltSecret => add(out, Statement::DropSaltSecret, &[]),
        RowKey::Quota(entity) => quotas::encode(out, entity, None),
        RowKey::Subscription(name) => subscriptions::encode(out, name, None),
        RowKey::Lifetime(key) => add(out, Statement::DropLifetime, &[key.as_str().into()]),
        RowKey::IdCounters | RowKey::LeaderEpoch => {}
    }
}
