//! Notices when a member's plain commit *overtakes* a transaction (T-625): the group's offset passes input whose results
//! are not committed yet, so an abort or a crash loses that input.

use super::offsets::Mover;
use super::{CoordinatorState, OffsetKey};
use crate::txn::{ConsumerOffset, Ongoing, Txn};
use crate::{GroupId, MemberClaim, Now, Offset, PartitionId, SortedMap, TransactionalId};

/// A group counts as mended after this long without an overtaking.
const REMEMBERED_MS: i64 = 86_400_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overtaking {
    pub key: OffsetKey,
    pub id: TransactionalId,
    /// The transaction's number.
    pub number: u64,
    /// The offset in the transaction.
    pub sent: Offset,
    /// The offset of the plain commit.
    pub committed: Offset,
    pub now: Now,
}

impl CoordinatorState {
    /// Returns the offset that the group has, or will have once all markers are written. A missing one counts as 0.
    pub fn reached_offset(&self, key: &OffsetKey) -> Offset {
        self.offsets.get(key).map_or(0, |stored| stored.position.offset.max(0))
    }

    /// Returns the open transactions that an OffsetCommit is about to overtake.
    pub fn overtaken_by_commit(
        &self,
        group: &GroupId,
        claim: &MemberClaim,
        offsets: &[(PartitionId, ConsumerOffset)],
        now: Now,
    ) -> Vec<Overtaking> {
        let mut moved = SortedMap::new();
        for (part, position) in offsets {
            let key = OffsetKey { group: group.clone(), part: *part };
            if self.is_pending(&key) && position.offset > self.reached_offset(&key) {
                moved.insert(key, position.offset);
            }
        }
        let mut found = Vec::new();
        if moved.is_empty() || !claim.has_generation() {
            return found;
        }
        for id in self.active_ids() {
            let Some(open) = self.txns.get(id).and_then(Txn::ongoing) else { continue };
            for (key, staged) in open.staged.iter() {
                let Some(&committed) = moved.get(key) else { continue };
                let sent = staged.position.offset;
                if self.reached_offset(key) < sent && sent <= committed {
                    found.push(Overtaking {
                        key: key.clone(),
                        id: id.clone(),
                        number: open.number,
                        sent,
                        committed,
                        now,
                    });
                    break;
                }
            }
        }
        found
    }

    /// Tells whether a plain commit had overtaken the id's open transaction before it sent these offsets.
    pub fn overtaken_before_staging(
        &self,
        id: &TransactionalId,
        group: &GroupId,
        claim: &MemberClaim,
        offsets: &[(PartitionId, ConsumerOffset)],
        now: Now,
    ) -> Option<Overtaking> {
        let mut found = None;
        for (part, position) in offsets {
            let key = OffsetKey { group: group.clone(), part: *part };
            let sent = position.offset;
            let committed = self.reached_offset(&key);
            if sent > committed {
                return None;
            }
            // Spring makes a partition's first commit when it is assigned.
            let Some(&Mover::Member { from: from @ 0.., generation }) = self.mover_of(&key) else { continue };
            // A later member may go back on purpose to input that an earlier application has committed.
            let is_same_member = if claim.has_generation() {
                claim.generation == generation
            } else {
                self.groups.get(group).is_some_and(|now| now.generation() == generation)
            };
            if from < sent && is_same_member && found.is_none() {
                let number = self.txns.get(id)?.ongoing()?.number;
                found = Some(Overtaking { key, id: id.clone(), number, sent, committed, now });
            }
        }
        found
    }

    /// Remembers an overtaking whose turn is stored. Returns whether it is its group's first.
    pub fn note_overtaking(&mut self, overtaking: &Overtaking) -> bool {
        let Overtaking { key: OffsetKey { group, .. }, id, number, now, .. } = overtaking;
        let is_first = self.last_overtaking(group, *now).is_none();
        let name_bytes = group.as_str().len().saturating_mul(2).saturating_add(id.as_str().len());
        self.observed.overtakings.put(group.clone(), overtaking.clone(), name_bytes);
        if self.txns.get(id).and_then(Txn::ongoing).is_some_and(|open| open.number == *number) {
            self.observed.overtaken.insert(*number);
        }
        is_first
    }

    /// Whether the group has skipped this transaction's input. Unlike the warning, this counts a partition's first commit.
    pub(super) fn is_overtaken(&self, open: &Ongoing) -> bool {
        let has_plain_move =
            open.staged.iter().any(|(key, _)| matches!(self.mover_of(key), Some(Mover::Member { .. })));
        self.moves_nothing(open) && has_plain_move || self.observed.overtaken.contains(&open.number)
    }

    /// Whether a commit from before this run may have overtaken the transaction. The stored offsets do not say which
    /// commits were plain.
    pub(super) fn may_be_overtaken(&self, open: &Ongoing) -> bool {
        let moves_nothing = self.moves_nothing(open);
        for (key, staged) in open.staged.iter() {
            let Some(stored) = self.offsets.get(key) else { continue };
            let is_passed = stored.order > staged.order && stored.position.offset >= staged.position.offset;
            // A consumer may repeat its commit in this run, which gives the offset a new order.
            let spans_startup = stored.order.min(staged.order) < self.first_order_of_run;
            if spans_startup && (is_passed || moves_nothing) {
                return true;
            }
        }
        false
    }

    fn moves_nothing(&self, open: &Ongoing) -> bool {
        open.staged.iter().all(|(key, staged)| staged.position.offset <= self.reached_offset(key))
    }

    pub(super) fn last_overtaking(&self, group: &GroupId, now: Now) -> Option<&Overtaking> {
        let last = self.observed.overtakings.get(group);
        last.filter(|last| now.mono_ms.saturating_sub(last.now.mono_ms) < REMEMBERED_MS)
    }

    /// Returns who counts as having moved the offset once a member has committed it.
    pub(super) fn mover_of_plain_commit(&self, key: &OffsetKey, offset: Offset, generation: i32) -> Mover {
        let Some(stored) = self.offsets.get(key) else { return Mover::Member { from: -1, generation } };
        if stored.position.offset != offset {
            return Mover::Member { from: stored.position.offset, generation };
        }
        // Java's automatic commits repeat an unchanged offset.
        match &stored.last_move.by {
            Mover::Member { from, .. } => Mover::Member { from: *from, generation },
            _ if stored.order < self.first_order_of_run => Mover::Member { from: -1, generation },
            earlier @ (Mover::Unknown | Mover::Transaction(_)) => earlier.clone(),
        }
    }

    fn mover_of(&self, key: &OffsetKey) -> Option<&Mover> {
        Some(&self.offsets.get(key)?.last_move.by)
    }
}
