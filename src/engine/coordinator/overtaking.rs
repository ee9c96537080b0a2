//! A member's plain commit *overtakes* a transaction if it passes input whose results are not committed yet, as an automatic
//! commit does. An abort would lose that input, so such a commit shares the transaction's fate (T-625):
//!
//! * One that comes after the transaction's offsets is stored with them, and takes effect if they do.
//! * One that came before them is the group's offset already, and an abort takes it back.
//!
//! It is never refused, because a `commitSync` inside the transaction would be repeated for ever.
//!
//! Either write keeps the order of its plain commit. So it never replaces an offset that another transaction has staged since.

use std::sync::Arc;

use super::memory::staged_bytes;
use super::offsets::{Mover, StoredOffset};
use super::rows::{RowKey, RowValue};
use super::{CoordinatorState, OffsetKey};
use crate::history::OffsetMoveCause;
use crate::known_bugs::{Bug, is_in};
use crate::txn::{
    ConsumerOffset, EarlierPlainCommit, LaterPlainCommit, OngoingTxn, OvertakenOffset, StagedOffset, TxnMetadata,
    TxnState,
};
use crate::{GroupId, MemberClaim, Now, Offset, Outcome, PartitionId, Refusal, SortedMap, TransactionalId};

/// Several automatic commits can pass the input of one transaction, so an abort takes back all of a member's that have come
/// within this time, which is the clients' default timeout of a transaction. Older ones belong to work outside transactions.
const RUN_MS: i64 = 60_000;

/// A group counts as mended after this long without an overtaking.
const REMEMBERED_MS: i64 = 86_400_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OvertakingCommit {
    pub key: OffsetKey,
    pub id: TransactionalId,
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

    /// Returns the partitions in which an OffsetCommit overtakes an open transaction, each with its id. If it overtakes
    /// several, that is the one which has got furthest.
    ///
    /// # Errors
    /// `PolicyViolation` if open transactions have no memory left for these offsets.
    pub(super) fn overtaken_by_commit(
        &mut self,
        group: &GroupId,
        claim: &MemberClaim,
        offsets: &[(PartitionId, ConsumerOffset)],
    ) -> Result<SortedMap<PartitionId, TransactionalId>, Refusal> {
        let is_pending = |part: &PartitionId| self.is_pending(&OffsetKey { group: group.clone(), part: *part });
        let pending: SortedMap<PartitionId, &ConsumerOffset> =
            offsets.iter().filter(|(part, _)| is_pending(part)).map(|(part, position)| (*part, position)).collect();
        if pending.is_empty() || !claim.has_generation() || is_in(Bug::LaterCommitStoredAtOnce) {
            return Ok(SortedMap::new());
        }
        let mut found: SortedMap<PartitionId, (Offset, TransactionalId, usize)> = SortedMap::new();
        for id in self.active_ids() {
            let Some(open) = self.txns.get(id).and_then(TxnMetadata::ongoing) else { continue };
            for (key, staged) in open.staged.iter().filter(|(key, _)| key.group == *group) {
                let Some(position) = pending.get(&key.part) else { continue };
                let sent = staged.position.offset;
                // Another member has read the input itself, so its commit does not depend on this transaction.
                let is_same_member = staged.member.as_ref().is_none_or(|member| *member == claim.member);
                let is_passed = self.offset_after_abort(key, staged) < sent && sent <= position.offset;
                if is_same_member && is_passed && found.get(&key.part).is_none_or(|(other, ..)| *other < sent) {
                    found.insert(key.part, (sent, id.clone(), staged_bytes(id, group, position)));
                }
            }
        }
        found.values().try_for_each(|(_, id, bytes)| self.admit_open(id, *bytes))?;
        Ok(found.into_iter().map(|(part, (_, id, _))| (part, id)).collect())
    }

    /// Returns the plain commit that an abort would take back, unless the offset has been written since.
    fn commit_to_take_back(&self, key: &OffsetKey, staged: &StagedOffset) -> Option<EarlierPlainCommit> {
        staged.earlier_commit().filter(|earlier| self.offsets.get(key).is_some_and(|it| it.order == earlier.order))
    }

    fn offset_after_abort(&self, key: &OffsetKey, staged: &StagedOffset) -> Offset {
        self.commit_to_take_back(key, staged).map_or_else(|| self.reached_offset(key), |earlier| earlier.from)
    }

    /// Stores a plain commit with the id's offset for this key. Adds the transaction to `found` unless it is there, or the
    /// commit only repeats an earlier one.
    pub(super) fn store_with_transaction(
        &mut self,
        id: &TransactionalId,
        key: OffsetKey,
        later: LaterPlainCommit,
        found: &mut Vec<OvertakingCommit>,
        now: Now,
    ) {
        let Some(staged) = self.txns.get(id).and_then(TxnMetadata::ongoing).and_then(|open| open.staged.get(&key))
        else {
            return;
        };
        let committed = later.position.offset;
        let before = staged.later_commit().map_or_else(|| self.reached_offset(&key), |it| it.position.offset);
        if before < committed && found.iter().all(|other| other.id != *id) {
            found.push(OvertakingCommit {
                key: key.clone(),
                id: id.clone(),
                sent: staged.position.offset,
                committed,
                now,
            });
        }
        self.change_overtaken(id, key, |overtaken| overtaken.later = Some(later));
    }

    fn change_overtaken(&mut self, id: &TransactionalId, key: OffsetKey, change: impl FnOnce(&mut OvertakenOffset)) {
        let Some(TxnMetadata { state: TxnState::Ongoing(open), .. }) = self.txns.get_mut(id) else { return };
        let Some(staged) = Arc::make_mut(&mut open.staged).get_mut(&key) else { return };
        change(staged.overtaken.get_or_insert_default());
        let row = StagedOffset { member: None, ..staged.clone() };
        self.rows.put(RowKey::Pending(id.clone(), key.group, key.part), Some(RowValue::Pending(row)));
    }

    /// Call this after the id's open transaction has staged these offsets. If plain commits had passed them all, this stores
    /// what an abort must take back, and returns the first such partition.
    pub fn note_earlier_commits(
        &mut self,
        id: &TransactionalId,
        group: &GroupId,
        claim: &MemberClaim,
        offsets: &[(PartitionId, ConsumerOffset)],
        now: Now,
    ) -> Option<OvertakingCommit> {
        // A plain commit that is older than the transaction can be has passed other work.
        let longest_ms = self.txns.get(id).map_or(RUN_MS, |txn| RUN_MS.max(txn.timeout_ms.into()));
        let mut passed = Vec::new();
        for (part, position) in offsets {
            let key = OffsetKey { group: group.clone(), part: *part };
            let sent = position.offset;
            let committed = self.reached_offset(&key);
            if sent > committed {
                return None;
            }
            let Some(stored) = self.offsets.get(&key) else { continue };
            // Spring makes a partition's first commit when it is assigned.
            let Mover::Member { from: from @ 0.., generation, .. } = stored.last_move.by else { continue };
            // A later member may go back on purpose to input that an earlier application has committed.
            let is_same_member = if claim.has_generation() {
                claim.generation == generation
            } else {
                self.groups.get(group).is_some_and(|now| now.generation() == generation)
            };
            if from < sent && is_same_member && now.wall_ms.saturating_sub(stored.last_move.wall_ms) < longest_ms {
                let earlier = EarlierPlainCommit { order: stored.order, from };
                passed.push((OvertakingCommit { key, id: id.clone(), sent, committed, now }, earlier));
            }
        }
        for (overtaking, earlier) in passed.iter().filter(|_| !is_in(Bug::EarlierCommitKept)) {
            self.change_overtaken(id, overtaking.key.clone(), |overtaken| overtaken.earlier = Some(*earlier));
        }
        passed.into_iter().next().map(|(first, _)| first)
    }

    /// Whether an abort of the id's transaction would take an offset back.
    pub fn abort_takes_back(&self, id: &TransactionalId) -> bool {
        let open = self.txns.get(id).and_then(TxnMetadata::ongoing);
        open.is_some_and(|open| open.staged.iter().any(|(key, staged)| self.commit_to_take_back(key, staged).is_some()))
    }

    /// Lets the plain commits that have overtaken this transaction share its outcome. Call it after the decision. The moves go
    /// on record with the cause `recorded`, if there is one.
    pub fn settle_overtaken(
        &mut self,
        ended: &OngoingTxn,
        outcome: Outcome,
        recorded: Option<OffsetMoveCause>,
        now: Now,
    ) {
        for group in ended.groups.iter() {
            let overtaken =
                ended.staged.iter().filter(|(key, staged)| key.group == *group && staged.overtaken.is_some());
            let overtaken: Vec<_> = overtaken.collect();
            let before = self.offsets_before(group, &mut overtaken.iter().map(|(key, _)| key.part));
            for (key, staged) in overtaken {
                match outcome {
                    Outcome::Commit => self.apply_later_commit(key, staged, now),
                    Outcome::Abort => self.take_back(key, staged, now),
                }
            }
            if let Some(cause) = recorded {
                self.record_moves(before, cause, None, now);
            }
        }
    }

    fn apply_later_commit(&mut self, key: &OffsetKey, staged: &StagedOffset, now: Now) {
        let is_last = |later: &&LaterPlainCommit| self.offsets.get(key).is_none_or(|stored| stored.order < later.order);
        if let Some(LaterPlainCommit { order, generation, position }) = staged.later_commit().filter(is_last) {
            self.commit_offset(key.clone(), StoredOffset::new(*order, position.clone(), now), Some(*generation));
        }
    }

    fn take_back(&mut self, key: &OffsetKey, staged: &StagedOffset, now: Now) {
        if let Some(EarlierPlainCommit { order, from }) = self.commit_to_take_back(key, staged) {
            let position = ConsumerOffset { offset: from, leader_epoch: -1, metadata: String::new() };
            self.commit_offset(key.clone(), StoredOffset::new(order, position, now), None);
        }
    }

    /// Remembers an overtaking whose turn is stored. Returns whether it is its group's first.
    pub fn note_overtaking(&mut self, overtaking: &OvertakingCommit) -> bool {
        let OvertakingCommit { key: OffsetKey { group, .. }, id, now, .. } = overtaking;
        let is_first = self.last_overtaking(group, *now).is_none();
        let name_bytes = group.as_str().len().saturating_mul(2).saturating_add(id.as_str().len());
        self.observed.overtakings.put(group.clone(), overtaking.clone(), name_bytes);
        is_first
    }

    /// Whether the group has skipped this aborted transaction's input all the same, as by a partition's first commit.
    pub(super) fn is_overtaken(&self, open: &OngoingTxn) -> bool {
        let has_plain_move =
            open.staged.iter().any(|(key, _)| matches!(self.mover_of(key), Some(Mover::Member { .. })));
        self.moves_nothing(open) && has_plain_move
    }

    /// Whether a commit from before this run may have overtaken the transaction. The stored offsets do not say which
    /// commits were plain.
    pub(super) fn may_be_overtaken(&self, open: &OngoingTxn) -> bool {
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

    fn moves_nothing(&self, open: &OngoingTxn) -> bool {
        open.staged.iter().all(|(key, staged)| staged.position.offset <= self.reached_offset(key))
    }

    pub(super) fn last_overtaking(&self, group: &GroupId, now: Now) -> Option<&OvertakingCommit> {
        let last = self.observed.overtakings.get(group);
        last.filter(|last| now.mono_ms.saturating_sub(last.now.mono_ms) < REMEMBERED_MS)
    }

    /// Returns who counts as having moved the offset once a member has committed it.
    pub(super) fn mover_of_plain_commit(&self, key: &OffsetKey, next: &StoredOffset, generation: i32) -> Mover {
        let begins = |from| Mover::Member { from, since_wall_ms: next.at_wall_ms, generation };
        let Some(stored) = self.offsets.get(key) else { return begins(-1) };
        let (before, offset) = (stored.position.offset, next.position.offset);
        let Mover::Member { from, since_wall_ms, generation: earlier } = stored.last_move.by else {
            return match before == offset {
                false => begins(before),
                true if stored.order < self.first_order_of_run => begins(-1),
                true => stored.last_move.by.clone(),
            };
        };
        let is_recent = earlier == generation && next.at_wall_ms.saturating_sub(since_wall_ms) < RUN_MS;
        let goes_on = is_recent && (0..before).contains(&from) && before < offset;
        // Java's automatic commits repeat an unchanged offset.
        if goes_on || before == offset { Mover::Member { from, since_wall_ms, generation } } else { begins(before) }
    }

    fn mover_of(&self, key: &OffsetKey) -> Option<&Mover> {
        Some(&self.offsets.get(key)?.last_move.by)
    }
}
