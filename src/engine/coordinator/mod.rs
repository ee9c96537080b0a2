//! The coordinator's state: transactions, offsets, groups, topics and ACLs.
//!
//! They form one state because their steps depend on each other. For example, checking a group's generation and staging
//! its offset are one step, and deleting a topic removes its staged offsets in the same commit.

pub mod access;
pub mod admin_markers;
mod carriers;
mod causes;
pub mod clients;
mod consumer_groups;
pub mod dead_letters;
pub mod describe;
pub mod diagnosis;
mod expiry;
mod group_configs;
pub mod groups;
pub mod history;
pub mod invariants;
pub mod memory;
pub mod moves;
mod notes;
pub mod offsets;
pub mod overtaking;
pub mod quotas;
pub mod recover;
pub mod reset;
pub mod restore;
pub mod rows;
pub mod share_fetches;
pub mod share_groups;
mod share_ranges;
mod share_wakeups;
pub mod signs;
mod streams_groups;
mod subscriptions;
mod timers;
pub mod topics;
pub mod transactions;
pub mod unfinished;

use std::sync::Arc;

use crate::access::AccessRules;
use crate::catalog::Catalog;
use crate::group::consumer::ConsumerGroupPolicy;
use crate::group::share::{ShareSession, ShareSessionKey, ShareWindow};
use crate::group::{AnyGroup, GroupOverrides};
use crate::layered::{LayeredMap, RowChange};
use crate::txn::TxnMetadata;
use crate::txn::end::PendingMarkers;
use crate::txn::late::LastConnections;
use crate::{GroupId, PartitionId, Refusal, SortedSet, TransactionalId};
use clients::LastClient;
use memory::{StateKind, Usage, group_bytes, offset_bytes, window_bytes};
pub use offsets::OffsetKey;
use offsets::{PendingOffsetMask, StoredOffset};
use rows::{ChangedRows, IdCounters, PartitionRow, RowKey, RowValue};
use share_wakeups::Wakeups;
pub use timers::CoordinatorTimer;
use timers::Timers;

/// Producer ids are reserved in blocks of this size. A block's end is stored before its first id reaches a client.
pub(crate) const PRODUCER_ID_BLOCK: i64 = 1_000;

/// The contents of `meta.db` in memory, with indexes and timers.
///
/// [`Self::load`] builds it at startup. Each turn of the coordinator then does the following:
///
/// 1. It runs steps for its messages and for the timers that are [`Self::due`]. Their changes stay uncommitted.
/// 2. It writes [`Self::rows`] to the store in one commit.
/// 3. It calls [`Self::commit`], or [`Self::discard`] if the write failed. Only then may a step's result be sent.
///
/// The methods are grouped by job:
///
/// | Job | Module |
/// |---|---|
/// | A transaction from InitProducerId to its last marker | [`transactions`] |
/// | Aborted transactions whose commit may still come, and lost commits | [`unfinished`] |
/// | Entries that wait for the topic `__transactions` | [`history`] |
/// | The moves of offsets that the history records | [`moves`] |
/// | Group membership | [`groups`], `consumer_groups`, `streams_groups` |
/// | Share groups | [`share_groups`], [`share_fetches`], [`dead_letters`], `share_ranges`, `share_wakeups` |
/// | Configs of groups | `group_configs` |
/// | Committed offsets | [`offsets`] |
/// | Plain commits that overtake a transaction | [`overtaking`] |
/// | Topics and partition rows | [`topics`] |
/// | ACLs and users | `access` |
/// | Quotas, and subscriptions to client metrics | [`quotas`], `subscriptions` |
/// | WriteTxnMarkers | [`admin_markers`] |
/// | Wiping the broker between tests | [`reset`] |
/// | Views for operators | [`describe`], [`diagnosis`], [`signs`], `causes` |
/// | Which client uses an id | [`clients`] |
/// | Requests that arrive late | `carriers` |
/// | The memory that the state takes | [`memory`] |
/// | Expiry of ids and offsets | `expiry` |
/// | Startup | [`recover`] |
/// | Fencing clients after a restore | [`restore`] |
/// | What no change may do | [`invariants`] |
/// | Deadlines | `timers` |
/// | Commit and discard, limits | this file |
#[derive(Debug, Default)]
pub struct CoordinatorState {
    pub txns: LayeredMap<TransactionalId, TxnMetadata>,
    /// The transactional id of each current producer id.
    owners: LayeredMap<i64, TransactionalId>,
    clients: LayeredMap<TransactionalId, LastClient>,
    carriers: LayeredMap<TransactionalId, LastConnections>,
    pub pending_markers: LayeredMap<u64, PendingMarkers>,
    /// The decision id (the key of `pending_markers`) of each transactional id that waits for its markers.
    completing: LayeredMap<TransactionalId, u64>,
    unfinished: unfinished::Unfinished,
    history: history::History,
    offsets: LayeredMap<OffsetKey, StoredOffset>,
    /// For each offset, the number of transactions that have staged or decided a value that is not visible yet (T-821).
    pending: LayeredMap<OffsetKey, u32>,
    /// The keys of the committed `offsets` and `windows`, by partition.
    by_part: SortedSet<(PartitionId, GroupId)>,
    masks: LayeredMap<OffsetKey, PendingOffsetMask>,
    pub groups: LayeredMap<GroupId, AnyGroup>,
    group_configs: LayeredMap<GroupId, Arc<GroupOverrides>>,
    windows: LayeredMap<OffsetKey, ShareWindow>,
    /// The sum of [`ShareWindow::fragments`] for each group, and under `None` for all.
    fragments: LayeredMap<Option<GroupId>, usize>,
    /// The keys of the committed `windows` that owe dead letters.
    owing: SortedSet<OffsetKey>,
    wakeups: Wakeups,
    sweep: expiry::Sweep,
    share_sessions: LayeredMap<ShareSessionKey, ShareSession>,
    parts: LayeredMap<PartitionId, PartitionRow>,
    id_counters: LayeredMap<(), IdCounters>,
    /// The leader epoch of new topics, once a deletion has raised it above the incarnation.
    raised_epoch: LayeredMap<(), i32>,
    catalog: Arc<Catalog>,
    next_catalog: Option<Arc<Catalog>>,
    access: Arc<AccessRules>,
    next_access: Option<Arc<AccessRules>>,
    /// Counts the commits that changed `catalog` or `access`, so that a group can tell when to look at them again.
    revision: u64,
    limits: CoordinatorLimits,
    policy: ConsumerGroupPolicy,
    usage: Usage,
    /// The growth that this turn's steps were allowed.
    admitted: Usage,
    reached_limit: Option<(ReachedLimit, String)>,
    next_order: u64,
    /// The decisions below this number were loaded at startup.
    first_order_of_run: u64,
    /// The first producer id of this run, if its startup has fenced all clients.
    first_id_after_restore: Option<i64>,
    observed: notes::Observed,
    rows: ChangedRows,
    timers: Timers,
}

/// Limits on what clients can make the coordinator store. 0 means no limit.
///
/// A limit refuses only new entries and never evicts. Evicting a transactional id would end its fencing, and evicting a
/// group would lose its offsets. A data directory that exceeds a limit is still loaded in full.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CoordinatorLimits {
    /// Groups, with or without members.
    pub groups: usize,
    /// Transactional ids, in any state.
    pub transactional_ids: usize,
    pub acls: usize,
    /// Users with a credential.
    pub users: usize,
    pub state_bytes: usize,
    /// The subscriptions and assignments of one classic group, which are stored in one row.
    pub classic_group_bytes: Option<usize>,
    pub portions: WorkPerTurn,
}

/// How much of a long job is done at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorkPerTurn {
    /// A turn of a sweep ends after about this many ids, groups and offsets.
    pub visits_per_turn: usize,
    /// The most dead letters in one batch, and the most ranges, which are stored with it.
    pub letters_per_batch: i64,
    /// The fencing after a restore commits after this many rows, so that a commit does not grow with the state.
    pub rows_per_commit: usize,
    /// While this much waits for the history, further records are dropped. Decisions wait from half of it.
    pub waiting_history_bytes: usize,
}

impl Default for WorkPerTurn {
    fn default() -> Self {
        Self { visits_per_turn: 1_000, letters_per_batch: 500, rows_per_commit: 2_000, waiting_history_bytes: 8 << 20 }
    }
}

/// A limit whose Kafka response has no field for an error message, so the log has to explain the refusal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LimitKind {
    Groups,
    TransactionalIds,
}

/// The limit that has refused a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReachedLimit {
    Count(LimitKind),
    Bytes(StateKind),
    ClassicGroupBytes,
    /// An aborted transaction whose commit may still come is forgotten. Nothing is refused.
    Unfinished,
}

impl CoordinatorState {
    /// Returns the changes that must be stored before [`Self::commit`].
    pub fn rows(&self) -> &ChangedRows {
        &self.rows
    }

    pub fn portions(&self) -> WorkPerTurn {
        self.limits.portions
    }

    /// Returns the catalog, including this turn's changes.
    pub fn catalog(&self) -> &Arc<Catalog> {
        self.next_catalog.as_ref().unwrap_or(&self.catalog)
    }

    /// Returns the next number of the sequence that orders offset writes, transactions and decisions. After a restart
    /// it continues above every stored number.
    fn next_order(&mut self) -> u64 {
        let order = self.next_order;
        self.next_order = order.saturating_add(1);
        order
    }

    pub fn id_counters(&self) -> IdCounters {
        self.id_counters.get(&()).copied().unwrap_or_default()
    }

    fn put_id_counters(&mut self, counters: IdCounters) {
        self.id_counters.put((), counters);
        self.rows.put(RowKey::IdCounters, Some(RowValue::IdCounters(counters)));
    }

    /// Makes this turn's changes permanent and updates the timers. The rows must have been stored.
    pub fn commit(&mut self) {
        self.rows.clear();
        self.admitted = Usage::default();
        self.txns.commit_with(&mut |id, before, txn| {
            self.usage.change_txn(&id, before.as_ref(), txn);
            self.timers.change_txn(&id, before.as_ref(), txn);
        });
        self.pending_markers.commit_with(&mut |decision_id, _, pending| {
            self.timers.markers.set(decision_id, pending.and_then(PendingMarkers::deadline_mono_ms));
        });
        self.update_marker_timers();
        self.share_sessions.commit();
        if self.groups.has_changes() || self.group_configs.has_changes() {
            self.commit_groups();
        }
        if self.offsets.has_changes() || self.windows.has_changes() || self.fragments.has_changes() {
            self.commit_offsets_and_windows();
        }
        self.owners.commit();
        self.clients.commit();
        self.carriers.commit();
        self.completing.commit();
        self.unfinished.commit();
        self.history.commit();
        self.pending.commit();
        self.masks.commit();
        self.parts.commit();
        self.id_counters.commit();
        self.raised_epoch.commit();
        if self.next_catalog.is_some() || self.next_access.is_some() {
            self.revision = self.revision.wrapping_add(1);
        }
        if let Some(catalog) = self.next_catalog.take() {
            self.catalog = catalog;
        }
        if let Some(access) = self.next_access.take() {
            self.access = access;
        }
    }

    fn commit_groups(&mut self) {
        for RowChange { key: id, before, exists } in self.groups.commit_changes() {
            let group = self.groups.get(&id);
            let [old, new] =
                [before.as_ref(), group].map(|group| group.map_or(0, |group| group_bytes(&id, group.bytes())));
            self.usage.change(StateKind::Groups, old, new);
            let at = group.and_then(AnyGroup::deadline);
            let is_empty = group.is_some_and(AnyGroup::is_empty);
            if before.is_none()
                || !exists
                || before.as_ref().map(AnyGroup::group_type) != group.map(AnyGroup::group_type)
            {
                self.note_for_wakeups(&id, None);
            }
            if let Some(before) = before.filter(|it| is_empty && !it.is_empty()) {
                self.note_last_topics(&id, &before);
            }
            self.timers.groups.set(CoordinatorTimer::Group(id), at);
        }
        for RowChange { key: id, before, .. } in self.group_configs.commit_changes() {
            let sizes = [before.as_ref(), self.group_configs.get(&id)];
            let [old, new] = sizes.map(|configs| configs.map_or(0, |configs| memory::configs_bytes(&id, configs)));
            self.usage.change(StateKind::Groups, old, new);
            self.note_for_wakeups(&id, None);
        }
    }

    fn commit_offsets_and_windows(&mut self) {
        let mut added_or_removed = Vec::new();
        for RowChange { key, before, exists } in self.offsets.commit_changes() {
            let sizes = [before.as_ref(), self.offsets.get(&key)];
            let [old, new] = sizes.map(|stored| stored.map_or(0, |stored| offset_bytes(&key.group, &stored.position)));
            self.usage.change(StateKind::Offsets, old, new);
            if before.is_some() != exists {
                added_or_removed.push(key);
            }
        }
        for RowChange { key, before, exists } in self.windows.commit_changes() {
            let [old, new] = [before.is_some(), exists].map(|exists| if exists { window_bytes(&key.group) } else { 0 });
            self.usage.change(StateKind::Offsets, old, new);
            self.note_for_wakeups(&key.group, Some(key.part));
            if before.is_some() != exists {
                added_or_removed.push(key.clone());
            }
            if self.windows.get(&key).is_some_and(ShareWindow::owes_letters) {
                self.owing.insert(key.clone());
            } else {
                self.owing.remove(&key);
            }
            let at = self.windows.get(&key).and_then(ShareWindow::deadline);
            self.timers.groups.set(CoordinatorTimer::Locks(key), at);
        }
        for key in added_or_removed {
            if self.offsets.get(&key).is_some() || self.windows.get(&key).is_some() {
                self.by_part.insert((key.part, key.group));
            } else {
                self.by_part.remove(&(key.part, key.group));
            }
        }
        if self.fragments.commit_changes().iter().any(|change| change.before > Some(self.fragments_of(&change.key))) {
            self.note_free_ranges();
        }
    }

    /// Drops this turn's changes after the store refused them. Numbers taken from `next_order` stay unused.
    pub fn discard(&mut self) {
        self.rows.clear();
        self.admitted = Usage::default();
        self.txns.discard();
        self.pending_markers.discard();
        self.groups.discard();
        self.windows.discard();
        self.group_configs.discard();
        self.fragments.discard();
        self.share_sessions.discard();
        self.owners.discard();
        self.clients.discard();
        self.carriers.discard();
        self.completing.discard();
        self.unfinished.discard();
        self.history.discard();
        self.offsets.discard();
        self.pending.discard();
        self.masks.discard();
        self.parts.discard();
        self.id_counters.discard();
        self.raised_epoch.discard();
        self.next_catalog = None;
        self.next_access = None;
    }

    #[must_use]
    pub fn with_limits(self, limits: CoordinatorLimits) -> Self {
        Self { limits, ..self }
    }

    #[must_use]
    pub fn with_policy(self, policy: ConsumerGroupPolicy) -> Self {
        Self { policy, ..self }
    }

    /// Returns the limit that refused the last step, if one did, and the name that was refused.
    pub fn take_reached_limit(&mut self) -> Option<(ReachedLimit, String)> {
        self.reached_limit.take()
    }

    /// Checks that one more entry fits, counting those that this turn has added.
    fn check_limit(&mut self, limit: LimitKind, name: &str) -> Result<(), Refusal> {
        let CoordinatorLimits { groups, transactional_ids, .. } = self.limits;
        let reached = match limit {
            LimitKind::Groups => groups > 0 && self.groups.has_at_least(groups),
            LimitKind::TransactionalIds => transactional_ids > 0 && self.txns.has_at_least(transactional_ids),
        };
        if reached {
            self.reached_limit = Some((ReachedLimit::Count(limit), name.to_owned()));
            return Err(Refusal::PolicyViolation);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
