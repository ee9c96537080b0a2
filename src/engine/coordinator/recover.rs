//! The coordinator from its rows, and what partitions found in their logs compared with it.

use std::sync::Arc;

use super::clients::LastClient;
use super::offsets::{OffsetKey, StoredOffset};
use super::rows::{IdCounters, PartitionRow, RowKey, RowValue};
use super::{CoordinatorState, Timer};
use crate::engine::access::{Access, Acl, SaltSecret, ScramCredential, ScramMechanism};
use crate::engine::catalog::{Catalog, Topic};
use crate::engine::group::{Group, GroupConfig, GroupRow};
use crate::engine::txn::end::{MarkerState, PendingMarkers};
use crate::engine::txn::{Ongoing, StagedOffset, Txn, TxnState};
use crate::engine::{Epoch, GroupId, Now, PartitionId, Producer, TransactionalId};

/// Every row of `meta.db`, decoded.
#[derive(Debug, Default)]
pub struct LoadedRows {
    /// What is handed out once.
    pub id_counters: IdCounters,
    /// Topics.
    pub topics: Vec<Topic>,
    /// Partitions.
    pub parts: Vec<(PartitionId, PartitionRow)>,
    /// Groups.
    pub groups: Vec<(GroupId, GroupRow)>,
    /// Committed offsets.
    pub offsets: Vec<(OffsetKey, StoredOffset)>,
    /// Transactional ids.
    pub txns: Vec<(TransactionalId, Txn)>,
    /// The clients that last spoke for them.
    pub clients: Vec<(TransactionalId, LastClient)>,
    /// Staged offsets.
    pub pending: Vec<(TransactionalId, OffsetKey, StagedOffset)>,
    /// Debts of decisions.
    pub pending_markers: Vec<(u64, PendingMarkers)>,
    /// ACLs.
    pub acls: Vec<Acl>,
    /// Credentials, each with its user.
    pub credentials: Vec<(String, ScramMechanism, ScramCredential)>,
    /// The secret that was stored with the first credential.
    pub salt_secret: Option<SaltSecret>,
}

/// What a transaction found open in a partition's log is to the coordinator (storage rule 4.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reconciled {
    /// Its id is Ongoing with that epoch and lists the partition.
    Known,
    /// Its registration was lost with an unsynced row; it is Ongoing again.
    Reopened,
    /// Nobody's. It must be closed with an abort marker of this epoch; an invariant was broken.
    Orphan {
        /// What the marker must carry.
        marker: Producer,
    },
}

impl CoordinatorState {
    /// The state that the rows say. Timeouts count again from `now` (the order, against T-704).
    #[must_use]
    pub fn load(loaded: LoadedRows, groups: &GroupConfig, now: Now) -> Self {
        let mut coordinator = Self { catalog: Arc::new(Catalog::of(loaded.topics)), ..Self::default() };
        let mut access = Access::of(loaded.acls, loaded.credentials);
        access.set_secret(loaded.salt_secret);
        coordinator.access = Arc::new(access);
        let marks = IdCounters { next_producer_id: loaded.id_counters.producer_ids_end, ..loaded.id_counters };
        coordinator.id_counters.put((), marks);
        for (part, row) in loaded.parts {
            coordinator.parts.put(part, row);
        }
        for (id, row) in loaded.groups {
            coordinator.groups.put(id, Group::from_row(row, groups, now));
        }
        for (key, committed) in loaded.offsets {
            coordinator.advance_order_past(committed.order);
            coordinator.offsets.put(key, committed);
        }
        coordinator.load_txns(loaded.txns, now);
        coordinator.load_clients(loaded.clients);
        for (id, key, staged) in loaded.pending {
            coordinator.load_staged(id, key, staged);
        }
        for (seq, mut owed) in loaded.pending_markers {
            coordinator.advance_order_past(seq.max(owed.number));
            owed.since_mono_ms = now.mono_ms;
            if owed.decided_wall_ms < 0 {
                // A row of a release that did not store it: an id does not change while its markers are owed.
                owed.decided_wall_ms = coordinator.txns.get(&owed.id).map_or(now.wall_ms, |txn| txn.updated_wall_ms);
            }
            for part in owed.parts.values_mut() {
                part.state = MarkerState::Due { at_mono_ms: now.mono_ms, tries: 0 };
            }
            coordinator.completing.put(owed.id.clone(), seq);
            coordinator.pending_markers.put(seq, owed);
        }
        coordinator.count_decided_offsets();
        let cleaning = coordinator.rows.clone();
        coordinator.commit();
        coordinator.rows = cleaning;
        coordinator
    }

    /// The offsets of a decision count among what is pending until the decision is over. An id's older one was over, though
    /// not all of it was written, when the id began what its last one is about.
    fn count_decided_offsets(&mut self) {
        let last = self.completing.iter().filter_map(|(_, seq)| self.pending_markers.get(seq));
        let keys: Vec<OffsetKey> = last.flat_map(|owed| owed.offsets.iter().map(|(key, _)| key.clone())).collect();
        for key in &keys {
            self.add_pending(key);
        }
    }

    fn load_txns(&mut self, mut txns: Vec<(TransactionalId, Txn)>, now: Now) {
        self.owners = txns.iter().map(|(id, txn)| (txn.producer.id, id.clone())).collect();
        for (id, txn) in &mut txns {
            let TxnState::Ongoing(ongoing) = &mut txn.state else { continue };
            ongoing.since_mono_ms = now.mono_ms;
            self.advance_order_past(ongoing.number);
            self.open_count = self.open_count.saturating_add(1);
            self.set_deadline(Timer::Txn(id.clone()), txn.deadline_mono_ms());
        }
        self.txns = txns.into_iter().collect();
    }

    /// A staged offset belongs to its id's open transaction; one whose id has none is a leftover and goes.
    fn load_staged(&mut self, id: TransactionalId, key: OffsetKey, staged: StagedOffset) {
        self.advance_order_past(staged.order);
        let open = self.txns.get(&id).cloned().filter(|txn| txn.ongoing().is_some());
        let Some(mut txn) = open else {
            self.rows.put(RowKey::Pending(id, key.0, key.1), None);
            return;
        };
        if let TxnState::Ongoing(ongoing) = &mut txn.state {
            Arc::make_mut(&mut ongoing.groups).insert(key.0.clone());
            Arc::make_mut(&mut ongoing.staged).insert(key.clone(), staged);
        }
        self.add_pending(&key);
        self.txns.put(id, txn);
    }

    fn advance_order_past(&mut self, order: u64) {
        self.next_order = self.next_order.max(order.saturating_add(1));
    }

    /// Compares a transaction that `part`'s log holds open with the coordinator, and takes it up again where only its row
    /// was lost. Run before any listener opens, so that no last stable offset can hang on an orphan.
    pub fn reconcile(&mut self, open: Producer, part: PartitionId, now: Now) -> Reconciled {
        let Some(id) = self.owner_of(open.id).cloned() else {
            return Reconciled::Orphan { marker: Producer { id: open.id, epoch: open.epoch.saturating_add(1) } };
        };
        let Some(txn) = self.txns.get(&id).cloned() else {
            return Reconciled::Orphan { marker: Producer { id: open.id, epoch: open.epoch.saturating_add(1) } };
        };
        if txn.producer.epoch != open.epoch {
            let epoch: Epoch = txn.producer.epoch.max(open.epoch);
            return Reconciled::Orphan { marker: Producer { id: open.id, epoch } };
        }
        if txn.ongoing().is_some_and(|ongoing| ongoing.parts.contains(&part)) {
            return Reconciled::Known;
        }
        let number = self.next_order();
        let mut ongoing = txn.ongoing().cloned().unwrap_or_else(|| Ongoing::new(number, now));
        Arc::make_mut(&mut ongoing.parts).insert(part);
        self.put_txn(&id, Txn { state: TxnState::Ongoing(ongoing), updated_wall_ms: now.wall_ms, ..txn });
        Reconciled::Reopened
    }

    /// What the partition is to be remembered by.
    #[must_use]
    pub fn part(&self, part: PartitionId) -> Option<&PartitionRow> {
        self.parts.get(&part)
    }

    /// Every partition.
    pub fn all_parts(&self) -> impl Iterator<Item = (PartitionId, &PartitionRow)> {
        self.parts.iter().map(|(part, row)| (*part, row))
    }

    /// Writes a partition's row.
    pub fn put_part(&mut self, part: PartitionId, row: PartitionRow) {
        self.rows.put(RowKey::Part(part), Some(RowValue::Part(row)));
        self.parts.put(part, row);
    }

    /// Removes a partition's row.
    pub(super) fn remove_part(&mut self, part: PartitionId) {
        self.rows.put(RowKey::Part(part), None);
        self.parts.remove(part);
    }

    /// Notes, in the commit that lets a transaction write to it, that the partition must be scanned for open
    /// transactions after a crash. True if it was not known before.
    pub(super) fn flag_transactional(&mut self, part: PartitionId) -> bool {
        let Some(row) = self.parts.get(&part).copied().filter(|row| !row.transactional) else { return false };
        self.put_part(part, PartitionRow { transactional: true, ..row });
        true
    }

    /// Every open transaction with its id, for the grants of a start.
    pub fn open_transactions(&self) -> impl Iterator<Item = (&TransactionalId, &Txn, &Ongoing)> {
        self.txns.iter().filter_map(|(id, txn)| txn.ongoing().map(|ongoing| (id, txn, ongoing)))
    }

    /// Debts, oldest first.
    pub fn pending_decisions(&self) -> impl Iterator<Item = (u64, &PendingMarkers)> {
        self.pending_markers.iter().map(|(seq, owed)| (*seq, owed))
    }

    /// Whether something waits for a moment under this name (tests).
    #[must_use]
    pub fn timer_deadline(&self, who: &Timer) -> Option<i64> {
        self.deadline_of.get(who).copied()
    }
}
