//! Keeps the transactions that ended without their producer, so that a late commit is noticed and can be replayed.
//!
//! The rules for one of them are in [`crate::txn::lost`].

use std::sync::Arc;

use super::rows::{RowKey, RowValue};
use super::{CoordinatorState, ReachedLimit};
use crate::known_bugs::{Bug, is_in};
use crate::layered::Layered;
use crate::txn::lost::{Stage, TxnRecords, UnfinishedTxn, replay_id, replayed_by};
use crate::txn::{Txn, TxnClaim};
use crate::{Now, PartitionId, Producer, Refusal, TransactionalId};

/// They may take one part in this many of `memory.state_bytes`, beside the state that it limits.
const SHARE: usize = 16;

/// A kept transaction and its number, which is higher than those of earlier ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Numbered {
    pub number: u64,
    pub txn: Arc<UnfinishedTxn>,
}

#[derive(Debug, Default)]
pub(super) struct Unfinished {
    all: Layered<u64, Arc<UnfinishedTxn>>,
    by_producer: Layered<Producer, u64>,
    bytes: Layered<(), usize>,
    /// None below this number may be evicted, so the search for one to evict begins here.
    evict_from: u64,
}

impl Unfinished {
    pub(super) fn commit(&mut self) {
        if self.all.has_changes() {
            self.all.commit();
            self.by_producer.commit();
            self.bytes.commit();
        }
    }

    pub(super) fn discard(&mut self) {
        self.all.discard();
        self.by_producer.discard();
        self.bytes.discard();
        self.evict_from = 0;
    }

    fn bytes(&self) -> usize {
        self.bytes.get(&()).copied().unwrap_or(0)
    }

    pub(super) fn put(&mut self, number: u64, txn: Arc<UnfinishedTxn>) {
        if self.all.get(&number).is_none() {
            self.bytes.put((), self.bytes().saturating_add(txn.bytes()));
            self.by_producer.put(txn.producer, number);
        }
        if may_evict(&txn) {
            self.evict_from = self.evict_from.min(number);
        }
        self.all.put(number, txn);
    }

    fn remove(&mut self, number: u64) {
        let Some(txn) = self.all.get(&number).cloned() else { return };
        self.bytes.put((), self.bytes().saturating_sub(txn.bytes()));
        self.by_producer.remove(txn.producer);
        self.all.remove(number);
    }

    fn next_to_evict(&mut self) -> Option<u64> {
        let later = self.all.range(self.evict_from, |_| true);
        let found = later.filter(|(_, txn)| may_evict(txn)).map(|(number, _)| *number).next();
        self.evict_from = found.unwrap_or(u64::MAX);
        found
    }
}

/// An application that sent offsets repeats its work, and its lost commits must not crowd out those that need a replay.
fn may_evict(txn: &UnfinishedTxn) -> bool {
    !txn.is_lost() || txn.has_offsets
}

impl CoordinatorState {
    /// Keeps the transaction that was open in `before` and that this turn has aborted. `stage` says why. One without
    /// records has nothing to lose. At the limit the oldest others make room, but no lost commit without offsets does.
    pub fn keep_unfinished(
        &mut self,
        id: &TransactionalId,
        before: &Txn,
        stage: Stage,
        records: &dyn Fn(PartitionId) -> TxnRecords,
        now: Now,
    ) {
        let Some(open) = before.ongoing().filter(|_| replayed_by(id).is_none()) else { return };
        let parts = open.parts.iter().map(|part| (*part, records(*part)));
        let txn = UnfinishedTxn {
            id: id.clone(),
            producer: before.producer,
            started_wall_ms: open.started_wall_ms,
            aborted_wall_ms: now.wall_ms,
            has_offsets: !open.groups.is_empty(),
            parts: parts.filter(|(_, records)| *records != TxnRecords::None).collect(),
            stage,
        };
        if !txn.parts.is_empty() && self.make_room_for(&txn) {
            let number = self.next_order();
            self.put_unfinished(number, txn);
        }
    }

    fn make_room_for(&mut self, txn: &UnfinishedTxn) -> bool {
        let limit = self.unfinished_limit_bytes();
        while limit > 0 && self.unfinished.bytes().saturating_add(txn.bytes()) > limit {
            let oldest = if txn.bytes() <= limit { self.unfinished.next_to_evict() } else { None };
            let forgotten = oldest.and_then(|number| self.unfinished(number)).map_or(&txn.id, |oldest| &oldest.id);
            self.reached_limit = Some((ReachedLimit::Unfinished, forgotten.to_string()));
            let Some(oldest) = oldest else { return false };
            self.forget_unfinished(oldest);
        }
        true
    }

    /// Handles a commit that is refused. If a timeout has aborted its transaction, the commit is lost, and is returned
    /// the first time (T-621).
    pub fn note_refused_commit(&mut self, claimed: TxnClaim<'_>, now: Now) -> Option<Numbered> {
        let number = *self.unfinished.by_producer.get(&claimed.producer)?;
        let txn = self.unfinished(number).filter(|txn| txn.id == *claimed.id && txn.stage == Stage::TimedOut)?;
        let lost = UnfinishedTxn { stage: Stage::Lost { commit_wall_ms: now.wall_ms }, ..UnfinishedTxn::clone(txn) };
        if is_in(Bug::LostCommitNotStored) {
            self.unfinished.put(number, Arc::new(lost));
            return None;
        }
        Some(Numbered { number, txn: self.put_unfinished(number, lost) })
    }

    /// Whether a restore has aborted this producer's transaction.
    pub fn was_aborted_by_restore(&self, claimed: TxnClaim<'_>) -> bool {
        let txn = self.unfinished.by_producer.get(&claimed.producer).and_then(|number| self.unfinished(*number));
        txn.is_some_and(|txn| txn.id == *claimed.id && txn.stage == Stage::Restored)
    }

    /// Checks that an id may get a new producer or add partitions, if it is that of a replay. The new producer fences every earlier
    /// attempt, and none follows the one that commits. So a lost commit is replayed once (T-623).
    pub fn check_replay_id(&self, id: &TransactionalId) -> Result<(), Refusal> {
        let is_open = |number| self.unfinished(number).is_some_and(|txn| txn.is_lost());
        if replayed_by(id).is_none_or(is_open) { Ok(()) } else { Err(Refusal::InvalidTxnState) }
    }

    /// Marks a lost commit as replayed, if `id` is that of its replay. It is stored with the decision to commit.
    pub(super) fn note_commit(&mut self, id: &TransactionalId, now: Now) {
        let Some(number) = replayed_by(id) else { return };
        let Some(txn) = self.unfinished(number) else { return };
        let Stage::Lost { commit_wall_ms } = txn.stage else { return };
        let stage = Stage::Replayed { commit_wall_ms, replayed_wall_ms: now.wall_ms };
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

    /// Forgets those whose records are all deleted, once they are older than an idle transactional id may get. Until
    /// then, a late commit is still reported.
    pub(super) fn expire_unfinished(&mut self, expiration_ms: i64, now: Now) {
        let exists = |(part, records): &(PartitionId, TxnRecords)| match (self.part(*part), records) {
            (Some(row), TxnRecords::Between { last, .. }) => row.log_start <= *last,
            (None, _) | (_, TxnRecords::None | TxnRecords::Unknown) => false,
        };
        let oldest = now.wall_ms.saturating_sub(expiration_ms);
        let old = self.unfinished.all.iter().filter(|(_, txn)| txn.aborted_wall_ms <= oldest);
        let gone = old.filter(|(_, txn)| !txn.parts.iter().any(exists)).map(|(number, _)| *number);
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

    pub fn all_unfinished(&self) -> impl Iterator<Item = Numbered> {
        self.unfinished.all.iter().map(|(number, txn)| Numbered { number: *number, txn: Arc::clone(txn) })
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
