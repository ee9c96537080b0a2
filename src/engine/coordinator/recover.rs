//! Startup: builds the state from the stored rows and reconciles it with the open transactions in the logs.

use std::sync::Arc;

use super::CoordinatorState;
use super::clients::LastClient;
use super::history::HistoryRow;
use super::offsets::{OffsetKey, StoredOffset};
use super::rows::{IdCounters, PartitionRow, RowKey};
use super::unfinished::NumberedTxn;
use crate::access::{AccessRules, Acl, DeclaredAccess, SaltSecret, ScramCredential, ScramMechanism};
use crate::catalog::{Catalog, Topic};
use crate::client_metrics::MetricsSubscription;
use crate::group::consumer::MemberRow;
use crate::group::share::ShareWindowRow;
use crate::group::{GroupConfig, GroupOverrides, GroupRow};
use crate::quota::{QuotaEntity, QuotaRates};
use crate::txn::end::{MarkerState, PendingMarkers};
use crate::txn::lost::replayed_by;
use crate::txn::{OngoingTxn, StagedOffset, TxnMetadata, TxnState};
use crate::{Epoch, GroupId, Now, PartitionId, Producer, SortedMap, TransactionalId};

/// Every row of `meta.db`, decoded.
#[derive(Debug, Default)]
pub struct LoadedRows {
    pub id_counters: IdCounters,
    pub topics: Vec<Topic>,
    pub parts: Vec<(PartitionId, PartitionRow)>,
    pub groups: Vec<(GroupId, GroupRow)>,
    /// The members of the groups of the consumer protocol.
    pub members: Vec<(GroupId, MemberRow)>,
    pub offsets: Vec<(OffsetKey, StoredOffset)>,
    pub group_configs: Vec<(GroupId, Arc<GroupOverrides>)>,
    pub windows: Vec<(OffsetKey, ShareWindowRow)>,
    pub txns: Vec<(TransactionalId, TxnMetadata)>,
    pub clients: Vec<(TransactionalId, LastClient)>,
    /// Staged offsets.
    pub pending: Vec<(TransactionalId, OffsetKey, StagedOffset)>,
    pub pending_markers: Vec<(u64, PendingMarkers)>,
    pub unfinished: Vec<NumberedTxn>,
    pub history: Vec<(u64, HistoryRow)>,
    pub acls: Vec<Acl>,
    /// Credentials, each with its user.
    pub credentials: Vec<(String, ScramMechanism, ScramCredential)>,
    /// The secret that was stored with the first credential.
    pub salt_secret: Option<SaltSecret>,
    pub declared_access: Option<DeclaredAccess>,
    pub lifetimes: SortedMap<String, String>,
    pub quotas: Vec<(QuotaEntity, QuotaRates)>,
    pub subscriptions: Vec<(String, Arc<MetricsSubscription>)>,
}

impl LoadedRows {
    /// Moves the ACLs, credentials, quotas and subscriptions into a snapshot.
    pub fn take_access(&mut self) -> AccessRules {
        let mut access = AccessRules::of(self.acls.drain(..), self.credentials.drain(..));
        access.set_secret(self.salt_secret.take());
        access.declared = self.declared_access.take().unwrap_or_default();
        access.lifetimes = std::mem::take(&mut self.lifetimes).into();
        self.quotas.drain(..).for_each(|(entity, rates)| access.quotas.set(entity, rates));
        self.subscriptions.drain(..).for_each(|(name, subscription)| access.subscriptions.set(name, subscription));
        access
    }
}

/// How a transaction that is open in a partition's log relates to the coordinator's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReconciledTxn {
    /// The coordinator has it open, with the same epoch and with this partition.
    Known,
    /// The row that added the partition was lost before it was flushed. The partition has been added again.
    Reopened,
    /// No transactional id has this producer and epoch, which breaks an invariant. The caller must write an abort
    /// marker with the id and epoch in `marker`.
    Orphan { marker: Producer },
}

impl CoordinatorState {
    /// Builds the state from the stored rows. Transaction timeouts restart at `now`, unlike in Kafka (T-704).
    pub fn load(mut loaded: LoadedRows, groups: &GroupConfig, now: Now) -> Self {
        let access = Arc::new(loaded.take_access());
        let mut coordinator = Self { catalog: Arc::new(Catalog::of(loaded.topics)), access, ..Self::default() };
        let counters = IdCounters { next_producer_id: loaded.id_counters.producer_ids_end, ..loaded.id_counters };
        coordinator.id_counters.put((), counters);
        for (part, row) in loaded.parts {
            coordinator.parts.put(part, row);
        }
        coordinator.load_groups(loaded.groups, loaded.members, groups, now);
        for (id, configs) in loaded.group_configs {
            coordinator.group_configs.put(id, configs);
        }
        coordinator.load_windows(loaded.windows);
        for (key, committed) in loaded.offsets {
            coordinator.advance_order_past(committed.order);
            coordinator.offsets.put(key, committed);
        }
        coordinator.load_txns(loaded.txns, now);
        coordinator.load_clients(loaded.clients);
        for (id, key, staged) in loaded.pending {
            coordinator.load_staged(id, key, staged);
        }
        for (decision_id, mut decision) in loaded.pending_markers {
            coordinator.advance_order_past(decision_id.max(decision.number));
            decision.since_mono_ms = now.mono_ms;
            if decision.decided_wall_ms < 0 {
                // Older releases did not store this time. The id's row has it, since that row does not change while
                // markers are pending.
                decision.decided_wall_ms =
                    coordinator.txns.get(&decision.id).map_or(now.wall_ms, |txn| txn.updated_wall_ms);
            }
            for part in decision.parts.values_mut() {
                part.state = MarkerState::Due { at_mono_ms: now.mono_ms, tries: 0 };
            }
            // The row outlives its decision's completion, without which no next transaction could have begun.
            if coordinator.txns.get(&decision.id).is_none_or(|txn| txn.ongoing().is_none()) {
                coordinator.completing.put(decision.id.clone(), decision_id);
            }
            coordinator.pending_markers.put(decision_id, decision);
        }
        for NumberedTxn { number, txn } in loaded.unfinished {
            coordinator.advance_order_past(number);
            coordinator.unfinished.put(number, txn);
        }
        coordinator.load_history(loaded.history);
        coordinator.first_order_of_run = coordinator.next_order;
        coordinator.count_decided_offsets();
        let cleanup = coordinator.rows.clone();
        coordinator.commit();
        coordinator.rows = cleanup;
        coordinator
    }

    /// Counts the offsets of each id's latest decision as pending. Earlier decisions of the id are skipped: they had
    /// completed before its next transaction began, even if their rows still exist.
    fn count_decided_offsets(&mut self) {
        let last = self.completing.iter().filter_map(|(_, decision_id)| self.pending_markers.get(decision_id));
        let keys: Vec<OffsetKey> =
            last.flat_map(|decision| decision.offsets.iter().map(|(key, _)| key.clone())).collect();
        for key in &keys {
            self.add_pending(key);
        }
    }

    fn load_txns(&mut self, mut txns: Vec<(TransactionalId, TxnMetadata)>, now: Now) {
        self.owners = txns.iter().map(|(id, txn)| (txn.producer.id, id.clone())).collect();
        for (id, txn) in &mut txns {
            if replayed_by(id).is_some() {
                // A replay ends with its process, and must not hold consumers back.
                txn.timeout_ms = 1;
            }
            self.usage.change_txn(id, None, Some(txn));
            let TxnState::Ongoing(ongoing) = &mut txn.state else { continue };
            ongoing.since_mono_ms = now.mono_ms;
            self.advance_order_past(ongoing.number);
            self.timers.change_txn(id, None, Some(txn));
        }
        self.txns = txns.into_iter().collect();
    }

    /// Attaches a staged offset to its open transaction, or deletes the row if the id has none.
    fn load_staged(&mut self, id: TransactionalId, key: OffsetKey, staged: StagedOffset) {
        self.advance_order_past(staged.later_commit().map_or(staged.order, |later| later.order));
        let open = self.txns.get(&id).cloned().filter(|txn| txn.ongoing().is_some());
        let Some(mut txn) = open else {
            self.rows.put(RowKey::Pending(id, key.group, key.part), None);
            return;
        };
        if let TxnState::Ongoing(ongoing) = &mut txn.state {
            Arc::make_mut(&mut ongoing.groups).insert(key.group.clone());
            Arc::make_mut(&mut ongoing.staged).insert(key.clone(), staged);
        }
        self.add_pending(&key);
        self.txns.put(id, txn);
    }

    pub(super) fn advance_order_past(&mut self, order: u64) {
        self.next_order = self.next_order.max(order.saturating_add(1));
    }

    /// Compares a transaction that is open in `part`'s log with the state, and reopens it if only its row was lost.
    /// This runs before any request is read, so that no orphan can hold back a last stable offset.
    pub fn reconcile(&mut self, open: Producer, part: PartitionId, now: Now) -> ReconciledTxn {
        let Some(id) = self.owner_of(open.id).cloned() else {
            return ReconciledTxn::Orphan { marker: Producer { id: open.id, epoch: open.epoch.saturating_add(1) } };
        };
        let Some(txn) = self.txns.get(&id).cloned() else {
            return ReconciledTxn::Orphan { marker: Producer { id: open.id, epoch: open.epoch.saturating_add(1) } };
        };
        if txn.producer.epoch != open.epoch {
            let epoch: Epoch = txn.producer.epoch.max(open.epoch);
            return ReconciledTxn::Orphan { marker: Producer { id: open.id, epoch } };
        }
        if txn.ongoing().is_some_and(|ongoing| ongoing.parts.contains(&part)) {
            return ReconciledTxn::Known;
        }
        let number = self.next_order();
        let mut ongoing = txn.ongoing().cloned().unwrap_or_else(|| OngoingTxn::new(number, now));
        Arc::make_mut(&mut ongoing.parts).insert(part);
        self.put_txn(&id, TxnMetadata { state: TxnState::Ongoing(ongoing), updated_wall_ms: now.wall_ms, ..txn });
        ReconciledTxn::Reopened
    }
}
