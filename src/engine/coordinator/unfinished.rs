//! Keeps the transactions that ended without their producer, so that a late commit is noticed and can be replayed.
//!
//! The rules for one of them are in [`crate::txn::lost`].

use std::sync::Arc;

use super::rows::{RowKey, RowValue};
use super::{CoordinatorState, OffsetKey, ReachedLimit};
use crate::known_bugs::{Bug, is_in};
use crate::layered::LayeredMap;
use crate::txn::lost::{AbortedOffset, LostCommitStage, TxnRecordRange, UnfinishedTxn, replay_id, replayed_by};
use crate::txn::{TxnClaim, TxnMetadata, TxnState};
use crate::{Now, Offset, PartitionId, Producer, Refusal, SortedMap, TransactionalId};

/// They may take one part in this many of `memory.state_bytes`, beside the state that it limits.
const SHARE: usize = 16;

/// A kept transaction and its number, which is higher than those of earlier ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NumberedTxn {
    pub number: u64,
    pub txn: Arc<UnfinishedTxn>,
}

#[derive(Debug, Default)]
pub(super) struct Unfinished {
    all: LayeredMap<u64, Arc<UnfinishedTxn>>,
    by_producer: LayeredMap<Producer, u64>,
    /// Each of their offsets, with their number.
    by_offset: LayeredMap<(OffsetKey, Offset, u64), ()>,
    bytes: LayeredMap<(), usize>,
    /// For each rank, a number below which none has that rank, so that the search for one to evict begins there.
    evict_from: SortedMap<Rank, u64>,
    /// The offset below which compaction has removed all aborted records, as the cleaner has reported it in this run.
    clean_ends: SortedMap<PartitionId, Offset>,
}

impl Unfinished {
    pub(super) fn commit(&mut self) {
        if self.all.has_changes() {
            self.all.commit();
            self.by_producer.commit();
            self.by_offset.commit();
            self.bytes.commit();
        }
    }

    pub(super) fn discard(&mut self) {
        self.all.discard();
        self.by_producer.discard();
        self.by_offset.discard();
        self.bytes.discard();
        self.evict_from.clear();
    }

    fn bytes(&self) -> usize {
        self.bytes.get(&()).copied().unwrap_or(0)
    }

    pub(super) fn put(&mut self, number: u64, txn: Arc<UnfinishedTxn>) {
        if self.all.get(&number).is_none() {
            self.bytes.put((), self.bytes().saturating_add(txn.bytes()));
            self.by_producer.put(txn.producer, number);
            for aborted in &txn.offsets {
                self.by_offset.put((aborted.key.clone(), aborted.offset, number), ());
            }
        }
        if let Some(from) = self.evict_from.get_mut(&Rank::of(&txn)) {
            *from = number.min(*from);
        }
        self.all.put(number, txn);
    }

    fn remove(&mut self, number: u64) {
        let Some(txn) = self.all.get(&number).cloned() else { return };
        self.bytes.put((), self.bytes().saturating_sub(txn.bytes()));
        self.by_producer.remove(txn.producer);
        for aborted in &txn.offsets {
            self.by_offset.remove((aborted.key.clone(), aborted.offset, number));
        }
        self.all.remove(number);
    }

    fn oldest_of(&mut self, rank: Rank) -> Option<u64> {
        let from = self.evict_from.get(&rank).copied().unwrap_or(0);
        let found = self.all.range(from, |_| true).find(|(_, txn)| Rank::of(txn) == rank).map(|(number, _)| *number);
        self.evict_from.insert(rank, found.unwrap_or(u64::MAX));
        found
    }

    fn next_to_evict(&mut self, newcomer: &UnfinishedTxn) -> Option<u64> {
        match self.oldest_of(Rank::Harmless) {
            None if newcomer.may_need_operator() => self.oldest_of(Rank::AwaitsCommit),
            found => found,
        }
    }
}

/// The order in which transactions are evicted. None makes room for one of a lower rank.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// Its application repeats the work, or it has been replayed.
    Harmless,
    AwaitsCommit,
    /// It is never evicted.
    AwaitsOperator,
}

impl Rank {
    fn of(txn: &UnfinishedTxn) -> Self {
        if !txn.may_need_operator() {
            Self::Harmless
        } else if txn.is_lost() {
            Self::AwaitsOperator
        } else {
            Self::AwaitsCommit
        }
    }
}

impl CoordinatorState {
    /// Keeps the transaction that was open in `before` and that this turn has aborted. `stage` says why. One without
    /// records has nothing to lose, and one that lacks some must not be replayed.
    /// At the limit, others make room in the order of their rank and age.
    pub fn keep_unfinished(
        &mut self,
        id: &TransactionalId,
        before: &TxnMetadata,
        stage: LostCommitStage,
        records: &dyn Fn(PartitionId) -> TxnRecordRange,
        now: Now,
    ) {
        let Some(open) = before.ongoing().filter(|open| replayed_by(id).is_none() && !open.lacks_records) else {
            return;
        };
        let parts = open.parts.iter().map(|part| (*part, records(*part)));
        let number = self.next_order();
        let mut offsets = Vec::new();
        // The group has skipped the input of an overtaken transaction, so no later commit shows a repetition.
        let has_offsets = !open.groups.is_empty() && !self.is_overtaken(open);
        // In doubt, it stays listed too, but a replay must be forced.
        if has_offsets && !self.may_be_overtaken(open) {
            offsets.reserve_exact(open.staged.len());
            for (key, staged) in open.staged.iter() {
                offsets.push(AbortedOffset { key: key.clone(), offset: staged.position.offset, order: number });
            }
        }
        let txn = UnfinishedTxn {
            id: id.clone(),
            producer: before.producer,
            started_wall_ms: open.started_wall_ms,
            aborted_wall_ms: now.wall_ms,
            has_offsets,
            offsets,
            parts: parts.filter(|(_, records)| *records != TxnRecordRange::None).collect(),
            stage,
        };
        if !txn.parts.is_empty() && self.make_room_for(&txn) {
            self.put_unfinished(number, txn);
        }
    }

    /// A member's plain commit is about to take the group to `offset`. The kept transactions whose offsets it passes lose
    /// them, because their input is not read again.
    pub(super) fn overtake_unfinished(&mut self, key: &OffsetKey, offset: Offset) {
        let first = (key.clone(), self.reached_offset(key).saturating_add(1), 0);
        let passed = self.unfinished.by_offset.range(first, |(other, sent, _)| other == key && *sent <= offset);
        for number in passed.map(|((.., number), ())| *number).collect::<Vec<_>>() {
            let Some(txn) = self.unfinished(number) else { continue };
            let overtaken = UnfinishedTxn { has_offsets: false, offsets: Vec::new(), ..UnfinishedTxn::clone(txn) };
            self.unfinished.remove(number);
            self.put_unfinished(number, overtaken);
        }
    }

    fn make_room_for(&mut self, txn: &UnfinishedTxn) -> bool {
        let limit = self.unfinished_limit_bytes();
        while limit > 0 && self.unfinished.bytes().saturating_add(txn.bytes()) > limit {
            let oldest = if txn.bytes() <= limit { self.unfinished.next_to_evict(txn) } else { None };
            let forgotten = oldest.and_then(|number| self.unfinished(number)).map_or(txn, Arc::as_ref);
            if forgotten.may_need_operator() || forgotten.is_lost() && !self.is_repeated(forgotten) {
                self.reached_limit = Some((ReachedLimit::Unfinished, forgotten.id.to_string()));
            }
            let Some(oldest) = oldest else { return false };
            self.forget_unfinished(oldest);
        }
        true
    }

    /// Handles a commit that is refused. If a timeout or an operator has aborted its transaction, the commit is lost, and is
    /// returned the first time (T-621).
    pub fn note_refused_commit(&mut self, claimed: TxnClaim<'_>, now: Now) -> Option<NumberedTxn> {
        let number = *self.unfinished.by_producer.get(&claimed.producer)?;
        let txn = self
            .unfinished(number)
            .filter(|txn| txn.id == *claimed.id && matches!(txn.stage, LostCommitStage::Aborted(_)))?;
        if self.is_repeated(txn) {
            return None;
        }
        let lost =
            UnfinishedTxn { stage: LostCommitStage::Lost { commit_wall_ms: now.wall_ms }, ..UnfinishedTxn::clone(txn) };
        if is_in(Bug::LostCommitNotStored) {
            self.unfinished.put(number, Arc::new(lost));
            return None;
        }
        Some(NumberedTxn { number, txn: self.put_unfinished(number, lost) })
    }

    /// Whether the application has done the work of an aborted transaction again (T-624). Its groups must have reached all
    /// of its offsets, and have committed one of them since the abort. The others may be those of partitions without new input.
    pub fn is_repeated(&self, txn: &UnfinishedTxn) -> bool {
        let mut has_later_commit = false;
        for aborted in &txn.offsets {
            match self.offsets.get(&aborted.key) {
                Some(stored) if stored.position.offset >= aborted.offset => {
                    has_later_commit |= stored.order > aborted.order;
                }
                Some(_) | None => return false,
            }
        }
        has_later_commit && matches!(txn.stage, LostCommitStage::Aborted(_) | LostCommitStage::Lost { .. })
    }

    /// Whether a restore has aborted this producer's transaction.
    pub fn was_aborted_by_restore(&self, claimed: TxnClaim<'_>) -> bool {
        let txn = self.unfinished.by_producer.get(&claimed.producer).and_then(|number| self.unfinished(*number));
        txn.is_some_and(|txn| txn.id == *claimed.id && txn.stage == LostCommitStage::Restored)
    }

    /// Checks that an id may get a new producer or add partitions, if it is that of a replay. The new producer fences every earlier
    /// attempt, and none follows the one that commits. So a lost commit is replayed once (T-623).
    pub fn check_replay_id(&self, id: &TransactionalId) -> Result<(), Refusal> {
        let is_open = |number| self.unfinished(number).is_some_and(|txn| txn.is_lost());
        if replayed_by(id).is_none_or(is_open) { Ok(()) } else { Err(Refusal::InvalidTxnState) }
    }

    /// Starts the timeout again, if `id` is that of a replay. A replay may so take any time, while one that has failed stops
    /// blocking consumers. The start of a timeout is never stored.
    pub(super) fn renew_replay(&mut self, id: &TransactionalId, now: Now) {
        if replayed_by(id).is_some()
            && let Some(mut txn) = self.txns.get(id).cloned()
            && let TxnState::Ongoing(open) = &mut txn.state
        {
            open.since_mono_ms = now.mono_ms;
            self.txns.put(id.clone(), txn);
        }
    }

    /// Marks a lost commit as replayed, if `id` is that of its replay. It is stored with the decision to commit.
    pub(super) fn note_commit(&mut self, id: &TransactionalId, now: Now) {
        let Some(number) = replayed_by(id) else { return };
        let Some(txn) = self.unfinished(number) else { return };
        let LostCommitStage::Lost { commit_wall_ms } = txn.stage else { return };
        let stage = LostCommitStage::Replayed { commit_wall_ms, replayed_wall_ms: now.wall_ms };
        let replayed = UnfinishedTxn { stage, ..UnfinishedTxn::clone(txn) };
        if is_in(Bug::ReplayNotStored) {
            return self.unfinished.put(number, Arc::new(replayed));
        }
        self.put_unfinished(number, replayed);
    }

    /// Forgets a lost commit that an operator does not want replayed. It fails with `ConcurrentTransactions` while a
    /// replay is open, which could still commit.
    pub fn dismiss_lost_commit(&mut self, number: u64) -> Result<(), Refusal> {
        if !self.unfinished(number).is_some_and(|txn| txn.is_lost()) {
            return Err(Refusal::InvalidTxnState);
        }
        if self.txn(&replay_id(number)).is_ok_and(|replay| replay.ongoing().is_some()) {
            return Err(Refusal::ConcurrentTransactions);
        }
        self.forget_unfinished(number);
        Ok(())
    }

    /// Takes note of how far these partitions are compacted. Their own files store that.
    pub fn note_clean_ends(&mut self, ends: Vec<(PartitionId, Offset)>) {
        self.unfinished.clean_ends.extend(ends);
    }

    fn has_records(&self, txn: &UnfinishedTxn) -> bool {
        txn.parts.iter().any(|(part, records)| match (self.part(*part), records) {
            (Some(row), TxnRecordRange::Between { last, .. }) => {
                let clean_end = self.unfinished.clean_ends.get(part).copied().unwrap_or(0);
                row.log_start.max(clean_end) <= *last
            }
            (None, _) | (_, TxnRecordRange::None | TxnRecordRange::Unknown) => false,
        })
    }

    /// Forgets those whose work was repeated. Those whose records are all deleted or compacted go once they are older than an
    /// idle transactional id may get. Until then, a late commit is still reported. One that awaits an operator stays.
    pub(super) fn expire_unfinished(&mut self, expiration_ms: i64, now: Now) {
        self.unfinished.clean_ends.retain(|part, _| self.parts.committed(part).is_some());
        let oldest = now.wall_ms.saturating_sub(expiration_ms);
        let is_old = |txn: &UnfinishedTxn| txn.aborted_wall_ms <= oldest && Rank::of(txn) != Rank::AwaitsOperator;
        let is_over = |txn: &UnfinishedTxn| self.is_repeated(txn) || is_old(txn) && !self.has_records(txn);
        let gone = self.unfinished.all.iter().filter(|(_, txn)| is_over(txn)).map(|(number, _)| *number);
        for number in gone.take(self.portions().visits_per_turn).collect::<Vec<_>>() {
            self.forget_unfinished(number);
        }
    }

    pub(super) fn forget_all_unfinished(&mut self) {
        for number in self.all_unfinished().map(|kept| kept.number).collect::<Vec<_>>() {
            self.forget_unfinished(number);
        }
    }

    pub fn unfinished(&self, number: u64) -> Option<&Arc<UnfinishedTxn>> {
        self.unfinished.all.get(&number)
    }

    pub fn all_unfinished(&self) -> impl Iterator<Item = NumberedTxn> {
        self.unfinished.all.iter().map(|(number, txn)| NumberedTxn { number: *number, txn: Arc::clone(txn) })
    }

    pub fn unfinished_bytes(&self) -> usize {
        self.unfinished.bytes()
    }

    /// 0 means no limit.
    pub fn unfinished_limit_bytes(&self) -> usize {
        self.limits.state_bytes / SHARE
    }

    fn put_unfinished(&mut self, number: u64, txn: UnfinishedTxn) -> Arc<UnfinishedTxn> {
        let txn = Arc::new(txn);
        self.rows.put(RowKey::Unfinished(number), Some(RowValue::Unfinished(Arc::clone(&txn))));
        self.unfinished.put(number, Arc::clone(&txn));
        txn
    }

    fn forget_unfinished(&mut self, number: u64) {
        self.rows.put(RowKey::Unfinished(number), None);
        self.unfinished.remove(number);
    }
}
