//! The rows of `meta.db` that a turn changes. The last change of a key wins.

use std::sync::Arc;

use super::clients::LastClient;
use super::history::HistoryRow;
use super::offsets::StoredOffset;
use crate::access::{Acl, DeclaredAccess, SaltSecret, ScramCredential, ScramMechanism};
use crate::catalog::TopicSettings;
use crate::client_metrics::MetricsSubscription;
use crate::group::GroupOverrides;
use crate::group::share::ShareWindowRow;
use crate::quota::{QuotaEntity, QuotaRates};
use crate::txn::end::PendingMarkers;
use crate::txn::lost::UnfinishedTxn;
use crate::txn::{StagedOffset, TxnMetadata};
use crate::{GroupId, MemberId, Offset, PartitionId, SortedMap, SortedSet, TopicId, TransactionalId};

/// Counters for ids that are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct IdCounters {
    /// The exclusive end of the reserved producer ids. After a restart, allocation continues at or above it.
    pub producer_ids_end: i64,
    /// The next producer id to allocate. It is not stored.
    pub next_producer_id: i64,
    pub next_part: i64,
}

/// Where a partition's recovery starts. Everything below it is on disk and has been verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct RecoveryPoint {
    /// Base offset of the active segment.
    pub active_base: Offset,
    /// Bytes of that segment known to be on disk.
    pub synced_pos: u64,
    /// The log end offset at `synced_pos`.
    pub synced_offset: Offset,
    /// Offset of the producer snapshot to start from.
    pub snapshot_at: Offset,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionRow {
    pub topic: TopicId,
    /// The partition's number within the topic.
    pub index: i32,
    pub log_start: Offset,
    /// Whether the partition was ever added to a transaction. If not, startup does not scan it for open ones.
    pub transactional: bool,
    /// `None` if nothing was ever written.
    pub point: Option<RecoveryPoint>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum RowKey {
    IdCounters,
    /// The highest leader epoch in use. The next incarnation starts from it.
    LeaderEpoch,
    Topic(TopicId),
    /// The configs that `create_topics` has last declared for the topic.
    Declaration(TopicId),
    Part(PartitionId),
    Group(GroupId),
    Member(GroupId, MemberId),
    GroupConfigs(GroupId),
    Offset(GroupId, PartitionId),
    /// The progress of a share group in a partition.
    Window(GroupId, PartitionId),
    Txn(TransactionalId),
    Client(TransactionalId),
    Pending(TransactionalId, GroupId, PartitionId),
    PendingMarkers(u64),
    /// Its number comes from the same sequence as decision ids.
    Unfinished(u64),
    /// So does this one.
    History(u64),
    Acl(Arc<Acl>),
    Credential(String, ScramMechanism),
    SaltSecret,
    DeclaredAccess,
    /// The value in force of a setting that deletes data, by the setting's key.
    Lifetime(String),
    Quota(QuotaEntity),
    /// A subscription to client metrics, by name.
    Subscription(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RowValue {
    IdCounters(IdCounters),
    LeaderEpoch(i32),
    /// A topic, encoded by the catalog.
    Topic(Vec<u8>),
    Declaration(TopicSettings),
    Part(PartitionRow),
    /// A group, encoded by the group engine.
    Group(Vec<u8>),
    /// A member of a group of the consumer protocol, encoded by the group engine.
    Member(Vec<u8>),
    GroupConfigs(Arc<GroupOverrides>),
    Offset(StoredOffset),
    Window(ShareWindowRow),
    /// A transactional id. Its staged offsets are separate rows.
    Txn(TxnMetadata),
    Client(LastClient),
    /// An offset staged by an open transaction.
    Pending(StagedOffset),
    PendingMarkers(PendingMarkers),
    Unfinished(Arc<UnfinishedTxn>),
    History(HistoryRow),
    /// An ACL. All of it is in the key.
    Acl,
    Credential(ScramCredential),
    /// The secret of the salts of unknown users.
    SaltSecret(SaltSecret),
    DeclaredAccess(DeclaredAccess),
    Lifetime(String),
    Quota(QuotaRates),
    Subscription(Arc<MetricsSubscription>),
}

/// The changes of one turn.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct ChangedRows {
    unstaged: SortedSet<TransactionalId>,
    changes: SortedMap<RowKey, Option<RowValue>>,
}

impl ChangedRows {
    /// Writes a row, or deletes it if `value` is `None`.
    pub fn put(&mut self, key: RowKey, value: Option<RowValue>) {
        self.changes.insert(key, value);
    }

    /// Deletes all staged offsets of an id, including this turn's. Offsets staged after this call are kept.
    pub fn unstage(&mut self, id: &TransactionalId) {
        self.changes.retain(|key, _| !matches!(key, RowKey::Pending(txn, _, _) if txn == id));
        self.unstaged.insert(id.clone());
    }

    /// Returns the row that is written under `key`, if there is one.
    pub fn get(&self, key: &RowKey) -> Option<&RowValue> {
        self.changes.get(key)?.as_ref()
    }

    /// Returns the ids whose staged offsets the store must delete before it applies `changes`.
    pub fn unstaged(&self) -> impl Iterator<Item = &TransactionalId> {
        self.unstaged.iter()
    }

    /// Returns the rows to write (`Some`) or delete (`None`).
    pub fn changes(&self) -> impl Iterator<Item = (&RowKey, Option<&RowValue>)> {
        self.changes.iter().map(|(key, value)| (key, value.as_ref()))
    }

    /// Whether a change may affect the members of a group or their assignments.
    pub fn concern_groups(&self) -> bool {
        use RowKey::{Client, History, Offset, Pending, PendingMarkers, Txn};
        !self
            .changes
            .keys()
            .all(|key| matches!(key, Txn(_) | Client(_) | Pending(..) | PendingMarkers(_) | History(_) | Offset(..)))
    }

    pub fn len(&self) -> usize {
        self.changes.len().saturating_add(self.unstaged.len())
    }

    pub fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.unstaged.is_empty()
    }

    pub fn clear(&mut self) {
        if !self.is_empty() {
            self.unstaged.clear();
            self.changes.drain(|_, _| {});
        }
    }
}
