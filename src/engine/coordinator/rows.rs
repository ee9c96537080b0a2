//! What a turn changes on disk: rows by key, the last change of a key winning.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::clients::LastClient;
use super::offsets::StoredOffset;
use crate::engine::access::{Acl, SaltSecret, ScramCredential, ScramMechanism};
use crate::engine::txn::end::PendingMarkers;
use crate::engine::txn::{StagedOffset, Txn};
use crate::engine::{GroupId, Offset, PartitionId, TopicId, TransactionalId};

/// High-water marks of what is handed out once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct IdCounters {
    /// No producer id at or above this was ever handed out before the last start.
    pub producer_ids_end: i64,
    /// The next producer id to hand out; below `producer_ids_end`, in memory only.
    pub next_producer_id: i64,
    /// The next partition's id.
    pub next_part: i64,
}

/// Where a partition's recovery starts: everything below is on disk and was scanned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct RecoveryPoint {
    /// Base offset of the active segment.
    pub active_base: Offset,
    /// Bytes of that segment known to be on disk.
    pub synced_pos: u64,
    /// The log's end there.
    pub synced_offset: Offset,
    /// Offset of the producer snapshot to start from.
    pub snapshot_at: Offset,
}

/// A partition as `meta.db` knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionRow {
    /// Its topic.
    pub topic: TopicId,
    /// Its number within the topic.
    pub index: i32,
    /// First offset that readers may have.
    pub log_start: Offset,
    /// Whether it ever was part of a transaction; one that was not is never scanned for open ones.
    pub transactional: bool,
    /// Where recovery starts; `None` while nothing was ever written.
    pub point: Option<RecoveryPoint>,
}

/// A row's place.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum RowKey {
    IdCounters,
    Topic(TopicId),
    Part(PartitionId),
    Group(GroupId),
    Offset(GroupId, PartitionId),
    Txn(TransactionalId),
    Client(TransactionalId),
    Pending(TransactionalId, GroupId, PartitionId),
    PendingMarkers(u64),
    Acl(Arc<Acl>),
    Credential(String, ScramMechanism),
    SaltSecret,
}

/// A row's content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RowValue {
    /// What is handed out once.
    IdCounters(IdCounters),
    /// A topic, encoded by the catalog.
    Topic(Vec<u8>),
    /// A partition.
    Part(PartitionRow),
    /// A group, encoded by the group engine.
    Group(Vec<u8>),
    /// A committed offset.
    Offset(StoredOffset),
    /// A transactional id; its staged offsets are rows of their own.
    Txn(Txn),
    /// The client that last spoke for a transactional id.
    Client(LastClient),
    /// An offset staged by an open transaction.
    Pending(StagedOffset),
    /// A decision's debt.
    PendingMarkers(PendingMarkers),
    /// An ACL. All of it is in the key.
    Acl,
    /// A user's credential for one mechanism.
    Credential(ScramCredential),
    /// The secret behind the salts of unknown users.
    SaltSecret(SaltSecret),
}

/// The changes of one turn.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Rows {
    unstaged: BTreeSet<TransactionalId>,
    changes: BTreeMap<RowKey, Option<RowValue>>,
}

impl Rows {
    /// Writes or removes one row.
    pub fn put(&mut self, key: RowKey, value: Option<RowValue>) {
        self.changes.insert(key, value);
    }

    /// Removes every staged offset of an id, those of this turn too. Later ones of the same turn stand.
    pub fn unstage(&mut self, id: &TransactionalId) {
        self.changes.retain(|key, _| !matches!(key, RowKey::Pending(txn, _, _) if txn == id));
        self.unstaged.insert(id.clone());
    }

    /// Ids whose staged offsets go, before `changes` are applied.
    pub fn unstaged(&self) -> impl Iterator<Item = &TransactionalId> {
        self.unstaged.iter()
    }

    /// Rows to write (`Some`) or remove.
    pub fn changes(&self) -> impl Iterator<Item = (&RowKey, Option<&RowValue>)> {
        self.changes.iter().map(|(key, value)| (key, value.as_ref()))
    }

    /// Whether there is nothing to store.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.unstaged.is_empty()
    }

    /// Forgets everything: stored, or refused.
    pub fn clear(&mut self) {
        self.changes.clear();
        self.unstaged.clear();
    }
}
