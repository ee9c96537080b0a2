//! The deadlines of the coordinator's state. They follow from its committed rows and the progress of their markers.

use super::CoordinatorState;
use super::offsets::OffsetKey;
use crate::txn::TxnMetadata;
use crate::txn::end::PendingMarkers;
use crate::{GroupId, SortedMap, SortedSet, TransactionalId};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum CoordinatorTimer {
    /// The timeout of an open transaction.
    Txn(TransactionalId),
    /// The next retry or timeout of a decision's pending markers, by decision id.
    Markers(u64),
    /// The earliest deadline of a group.
    Group(GroupId),
    /// The earliest record lock of a share group in a partition.
    Locks(OffsetKey),
}

/// Every transaction sets and clears the first two kinds, so they have cheaper lists of their own.
#[derive(Debug, Default)]
pub(super) struct Timers {
    /// A transaction's row has its deadline, so this needs no index.
    pub(super) txns: SortedSet<(i64, TransactionalId)>,
    pub(super) markers: Deadlines<u64>,
    /// The decisions whose deadline may have moved with the progress of a marker.
    pub(super) moved_markers: SortedMap<u64, ()>,
    pub(super) groups: Deadlines<CoordinatorTimer>,
}

#[derive(Debug)]
pub(super) struct Deadlines<K> {
    by_time: SortedSet<(i64, K)>,
    by_key: SortedMap<K, i64>,
}

impl<K> Default for Deadlines<K> {
    fn default() -> Self {
        Self { by_time: SortedSet::new(), by_key: SortedMap::new() }
    }
}

impl<K: Ord + Clone> Deadlines<K> {
    pub(super) fn set(&mut self, key: K, at: Option<i64>) {
        let before = match at {
            Some(at) => self.by_key.insert(key.clone(), at),
            None => self.by_key.remove(&key),
        };
        if before != at {
            before.map(|before| self.by_time.remove(&(before, key.clone())));
            at.map(|at| self.by_time.insert((at, key)));
        }
    }
}

fn due<K>(by_time: &SortedSet<(i64, K)>, now_mono_ms: i64) -> impl Iterator<Item = &K> {
    by_time.iter().take_while(move |(at, _)| *at <= now_mono_ms).map(|(_, key)| key)
}

fn earliest<K>(by_time: &SortedSet<(i64, K)>) -> Option<i64> {
    by_time.iter().next().map(|(at, _)| *at)
}

impl Timers {
    /// `before` must be the committed row, if its timer may be set.
    pub(super) fn change_txn(
        &mut self,
        id: &TransactionalId,
        before: Option<&TxnMetadata>,
        after: Option<&TxnMetadata>,
    ) {
        let [before, after] = [before, after].map(|txn| txn?.deadline_mono_ms());
        before.filter(|_| before != after).map(|at| self.txns.remove(&(at, id.clone())));
        after.map(|at| self.txns.insert((at, id.clone())));
    }
}

impl CoordinatorState {
    /// Returns the earliest deadline of all timers.
    pub fn deadline_mono_ms(&self) -> Option<i64> {
        let Timers { txns, markers, groups, .. } = &self.timers;
        [earliest(txns), earliest(&markers.by_time), earliest(&groups.by_time)].into_iter().flatten().min()
    }

    /// Returns the ids that may have an open transaction, without visiting the idle ones.
    pub(super) fn active_ids(&self) -> SortedSet<&TransactionalId> {
        self.timers.txns.iter().map(|(_, id)| id).chain(self.txns.uncommitted_keys()).collect()
    }

    /// Returns the expired timers without clearing them. A timer stays due until its state changes.
    pub fn due(&self, now_mono_ms: i64) -> Vec<CoordinatorTimer> {
        if self.deadline_mono_ms().is_none_or(|at| at > now_mono_ms) {
            return Vec::new();
        }
        let txns = due(&self.timers.txns, now_mono_ms).cloned().map(CoordinatorTimer::Txn);
        let groups = due(&self.timers.groups.by_time, now_mono_ms).cloned();
        txns.chain(self.due_decisions(now_mono_ms).map(CoordinatorTimer::Markers)).chain(groups).collect()
    }

    /// Returns the decision ids among [`Self::due`].
    pub fn due_decisions(&self, now_mono_ms: i64) -> impl Iterator<Item = u64> {
        due(&self.timers.markers.by_time, now_mono_ms).copied()
    }

    /// Reschedules the timer of a group or of its locks, whose step could not be stored. A later change of its state
    /// overrides this.
    pub fn postpone(&mut self, timer: CoordinatorTimer, at_mono_ms: i64) {
        self.timers.groups.set(timer, Some(at_mono_ms));
    }

    pub(super) fn update_marker_timers(&mut self) {
        let Timers { markers, moved_markers, .. } = &mut self.timers;
        moved_markers.drain(|id, ()| {
            markers.set(id, self.pending_markers.committed(&id).and_then(PendingMarkers::deadline_mono_ms));
        });
    }

    #[cfg(test)]
    pub(crate) fn timer_deadline(&self, timer: &CoordinatorTimer) -> Option<i64> {
        match timer {
            CoordinatorTimer::Txn(id) => self.timers.txns.iter().find(|(_, known)| known == id).map(|(at, _)| *at),
            CoordinatorTimer::Markers(decision_id) => self.timers.markers.by_key.get(decision_id).copied(),
            CoordinatorTimer::Group(_) | CoordinatorTimer::Locks(_) => self.timers.groups.by_key.get(timer).copied(),
        }
    }
}
