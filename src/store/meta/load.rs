//! Reads all rows of `meta.db` at startup.

use oncelog_engine::coordinator::OffsetKey;
use rusqlite::{Connection, Row};

use oncelog_engine::catalog::Topic;
use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::coordinator::rows::{IdCounters, PartitionRow, RecoveryPoint};
use oncelog_engine::coordinator::unfinished::NumberedTxn;
use oncelog_engine::group::GroupRow;
use oncelog_engine::group::consumer::MemberRow;
use oncelog_engine::{GroupId, PartitionId, TopicId, TransactionalId};

use super::body::Owed;
use super::checksum::Checksum;
use super::journal::BesideJournal;
use super::redo::KnownRows;
use super::{MetaDb, body, sql_error};
use crate::StoreError;

impl MetaDb {
    /// Reads all rows. Fails with `Damaged` and the table's name if a row cannot be decoded.
    pub fn load(&self) -> Result<LoadedRows, StoreError> {
        // The recent commits are folded only for the time of reading.
        let failed = |error| sql_error("recent", &error);
        let _rolled_back = self.db.unchecked_transaction().map_err(failed)?;
        if let Some(BesideJournal { recent, .. }) = &self.journal {
            recent
                .fold(&self.db, recent.count(), &mut Checksum::default(), &mut KnownRows::default())
                .map_err(failed)?;
        }
        Tables { db: &self.db }.load()
    }
}

/// The tables of `meta.db` or of a replica.
pub(super) struct Tables<'a> {
    pub(super) db: &'a Connection,
}

impl Tables<'_> {
    pub(super) fn load(&self) -> Result<LoadedRows, StoreError> {
        let marks = self.rows("mark", "SELECT producer_ids_end, next_part FROM mark", |row| {
            let producer_ids_end = row.get(0)?;
            let next_part = row.get(1)?;
            Ok(Some(IdCounters { producer_ids_end, next_producer_id: producer_ids_end, next_part }))
        })?;
        let LoadedRows { topics, parts, .. } = self.load_catalog()?;
        let LoadedRows { pending_markers, unfinished, history, .. } = self.load_owed()?;
        Ok(LoadedRows {
            id_counters: marks.first().copied().unwrap_or_default(),
            topics,
            parts,
            groups: self.rows("grp", "SELECT id, body FROM grp", |row| {
                let group = GroupRow::decode(row.get_ref(1)?.as_blob()?);
                let id = GroupId::from(row.get_ref(0)?.as_str()?);
                Ok(group.map(|group| (id, group)))
            })?,
            members: self.rows("member", "SELECT grp, id, body FROM member", |row| {
                let group = GroupId::from(row.get_ref(0)?.as_str()?);
                let member = MemberRow::decode(row.get_ref(1)?.as_str()?.into(), row.get_ref(2)?.as_blob()?);
                Ok(member.map(|member| (group, member)))
            })?,
            offsets: self.rows("offset", "SELECT grp, part, body FROM offset", |row| {
                let key = OffsetKey { group: GroupId::from(row.get_ref(0)?.as_str()?), part: PartitionId(row.get(1)?) };
                Ok(body::committed(row.get_ref(2)?.as_blob()?).map(|committed| (key, committed)))
            })?,
            group_configs: self.rows("grp_config", "SELECT grp, body FROM grp_config", |row| {
                let id = GroupId::from(row.get_ref(0)?.as_str()?);
                Ok(body::group_configs(row.get_ref(1)?.as_blob()?).map(|configs| (id, configs.into())))
            })?,
            windows: self.rows("share", "SELECT grp, part, body FROM share", |row| {
                let key = OffsetKey { group: GroupId::from(row.get_ref(0)?.as_str()?), part: PartitionId(row.get(1)?) };
                Ok(body::window(row.get_ref(2)?.as_blob()?).map(|window| (key, window)))
            })?,
            txns: self.rows("txn", "SELECT id, body FROM txn", |row| {
                let id = TransactionalId::from(row.get_ref(0)?.as_str()?);
                Ok(body::txn(row.get_ref(1)?.as_blob()?).map(|txn| (id, txn)))
            })?,
            clients: self.rows("client", "SELECT txn, body FROM client", |row| {
                let id = TransactionalId::from(row.get_ref(0)?.as_str()?);
                Ok(body::client(row.get_ref(1)?.as_blob()?).map(|client| (id, client)))
            })?,
            pending: self.rows("pending", "SELECT txn, grp, part, body FROM pending", |row| {
                let id = TransactionalId::from(row.get_ref(0)?.as_str()?);
                let key = OffsetKey { group: GroupId::from(row.get_ref(1)?.as_str()?), part: PartitionId(row.get(2)?) };
                Ok(body::staged(row.get_ref(3)?.as_blob()?).map(|staged| (id, key, staged)))
            })?,
            pending_markers,
            unfinished,
            history,
            ..self.load_rules()?
        })
    }

    fn load_owed(&self) -> Result<LoadedRows, StoreError> {
        let rows = self.rows("owed", "SELECT seq, body FROM owed ORDER BY seq", |row| {
            let number = row.get::<_, i64>(0)?.cast_unsigned();
            Ok(body::owed(number, row.get_ref(1)?.as_blob()?).map(|owed| (number, owed)))
        })?;
        let mut loaded = LoadedRows::default();
        for (number, owed) in rows {
            match owed {
                Owed::Markers(markers) => loaded.pending_markers.push((number, markers)),
                Owed::Unfinished(txn) => loaded.unfinished.push(NumberedTxn { number, txn: txn.into() }),
                Owed::History(row) => loaded.history.push((number, row)),
            }
        }
        Ok(loaded)
    }

    pub(super) fn load_catalog(&self) -> Result<LoadedRows, StoreError> {
        let mut declarations = self.load_declarations()?;
        let declare = |topic: Topic| Topic { declared: declarations.remove(&topic.id), ..topic };
        let topics =
            self.rows("topic", "SELECT body FROM topic", |row| Ok(Topic::decode(row.get_ref(0)?.as_blob()?).ok()))?;
        Ok(LoadedRows {
            topics: topics.into_iter().map(declare).collect(),
            parts: self.rows("part", "SELECT * FROM part", |row| Ok(Some(part(row)?)))?,
            ..LoadedRows::default()
        })
    }

    pub(super) fn load_rules(&self) -> Result<LoadedRows, StoreError> {
        Ok(LoadedRows {
            quotas: self.load_quotas()?,
            subscriptions: self.load_subscriptions()?,
            declared_access: self.load_declared_access()?,
            lifetimes: self.load_lifetimes()?,
            ..self.load_access()?
        })
    }

    pub(super) fn rows<T>(
        &self,
        table: &str,
        sql: &str,
        mut decode: impl FnMut(&Row<'_>) -> Result<Option<T>, rusqlite::Error>,
    ) -> Result<Vec<T>, StoreError> {
        let mut statement = self.db.prepare(sql).map_err(|error| sql_error(table, &error))?;
        let mut found = statement.query([]).map_err(|error| sql_error(table, &error))?;
        let mut rows = Vec::new();
        while let Some(row) = found.next().map_err(|error| sql_error(table, &error))? {
            let unreadable = || format!("meta.db: a row of table {table} cannot be read");
            let decoded = decode(row).map_err(|error| StoreError::damaged(format!("{}: {error}", unreadable())))?;
            rows.push(decoded.ok_or_else(|| StoreError::damaged(unreadable()))?);
        }
        Ok(rows)
    }
}

fn part(row: &Row<'_>) -> Result<(PartitionId, PartitionRow), rusqlite::Error> {
    let active_base: Option<i64> = row.get("active_base")?;
    let point = match active_base {
        None => None,
        Some(active_base) => Some(RecoveryPoint {
            active_base,
            synced_pos: row.get::<_, i64>("synced_pos")?.cast_unsigned(),
            synced_offset: row.get("synced_offset")?,
            snapshot_at: row.get("snapshot_at")?,
        }),
    };
    let topic = TopicId(row.get("topic")?);
    let index = row.get("number")?;
    let log_start = row.get("log_start")?;
    let transactional = row.get("transactional")?;
    Ok((PartitionId(row.get("part")?), PartitionRow { topic, index, log_start, transactional, point }))
}
