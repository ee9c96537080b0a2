//! Transactions within the coordinator: the steps of `engine::txn` joined with what they touch elsewhere.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::limits::LimitKind;
use super::offsets::OffsetKey;
use super::rows::{IdCounters, RowKey, RowValue};
use super::{CoordinatorState, PRODUCER_ID_BLOCK};
use crate::engine::txn::end::{EndCause, EndCheck, check_end, end};
use crate::engine::txn::end::{MarkerState, PendingMarker, PendingMarkers};
use crate::engine::txn::init::{InitRequest, InitStep, init};
use crate::engine::txn::{Addition, ConsumerOffset, StagedOffset, Txn, TxnClaim, TxnState};
use crate::engine::{GroupId, Now, Offset, Outcome, PartitionId, Producer, Refusal, TransactionalId};

/// Permission to write, as the partition is to be told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddedPartitions {
    /// The transaction's number.
    pub number: u64,
    /// Partitions that were not in it before.
    pub parts: Vec<PartitionId>,
    /// Whether one of them never was part of any transaction: its first permission must wait until that is on disk, for
    /// a start looks for open transactions only where it knows that there may be some.
    pub first_ever: Vec<PartitionId>,
}

/// An InitProducerId's outcome within the coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InitOutcome {
    /// The id is owned by this producer now.
    Ready(Producer),
    /// This open transaction must be ended first.
    AbortFirst {
        /// Its number.
        number: u64,
    },
}

impl CoordinatorState {
    /// A producer id never handed out before, also not before any crash (T-132 R).
    pub fn allocate_producer_id(&mut self) -> i64 {
        let marks = self.id_counters();
        let id = marks.next_producer_id;
        let next = IdCounters { next_producer_id: id.saturating_add(1), ..marks };
        if next.next_producer_id > marks.producer_ids_end {
            let producer_ids_end = marks.producer_ids_end.saturating_add(PRODUCER_ID_BLOCK);
            self.put_id_counters(IdCounters { producer_ids_end, ..next });
        } else {
            self.id_counters.put((), next);
        }
        id
    }

    /// InitProducerId with a transactional id; its timeout has been checked.
    ///
    /// # Errors
    /// `InvalidRequest` for "" (T-106); `ConcurrentTransactions` while a decision of the id is being carried out
    /// (T-112); `PolicyViolation` for a new id at the limit; as [`init`].
    pub fn init_producer(
        &mut self,
        id: &TransactionalId,
        request: InitRequest,
        now: Now,
    ) -> Result<InitOutcome, Refusal> {
        if id.is_empty() {
            return Err(Refusal::InvalidRequest);
        }
        if self.is_completing(id) {
            return Err(Refusal::ConcurrentTransactions);
        }
        let before = self.txns.get(id).cloned();
        if before.is_none() {
            self.check_limit(LimitKind::TransactionalIds, id.as_str())?;
        }
        let needs_fresh = before.as_ref().is_none_or(|txn| txn.producer.epoch >= crate::engine::txn::LAST_EPOCH);
        let fresh = if needs_fresh { self.id_counters().next_producer_id } else { -1 };
        match init(before.as_ref(), request, fresh, now)? {
            InitStep::Owned { next, used_fresh } => {
                if used_fresh {
                    self.allocate_producer_id();
                }
                let producer = next.producer;
                self.put_txn(id, next);
                Ok(InitOutcome::Ready(producer))
            }
            InitStep::AbortFirst => {
                let number = before.as_ref().and_then(Txn::ongoing).map_or(0, |ongoing| ongoing.number);
                Ok(InitOutcome::AbortFirst { number })
            }
        }
    }

    /// AddPartitionsToTxn or AddOffsetsToTxn.
    ///
    /// # Errors
    /// T-212, in its order: unknown id, a decision being carried out, other producer id, other epoch.
    pub fn add_to_txn(
        &mut self,
        claimed: TxnClaim<'_>,
        addition: &Addition,
        now: Now,
    ) -> Result<AddedPartitions, Refusal> {
        let TxnClaim { id, producer } = claimed;
        let txn = self.txn(id)?;
        if self.is_completing(id) {
            return Err(Refusal::ConcurrentTransactions);
        }
        let txn = txn.clone();
        let had: BTreeSet<PartitionId> = txn.ongoing().map(|ongoing| (*ongoing.parts).clone()).unwrap_or_default();
        let fresh_number = self.next_order();
        let next = txn.add(producer, addition, fresh_number, now)?;
        let number = next.as_ref().unwrap_or(&txn).ongoing().map_or(0, |ongoing| ongoing.number);
        let parts: Vec<PartitionId> = match addition {
            Addition::Parts(parts) => parts.difference(&had).copied().collect(),
            Addition::Group(_) => Vec::new(),
        };
        let mut first_ever: Vec<PartitionId> = parts.clone();
        first_ever.retain(|part| self.flag_transactional(*part));
        if let Some(next) = next {
            self.put_txn(id, next);
        }
        Ok(AddedPartitions { number, parts, first_ever })
    }

    /// Whether a producer may write to a partition within its transaction; the transaction's number if so.
    ///
    /// # Errors
    /// T-222 and T-385, with our order: unknown id or other producer id, other epoch, a decision being carried out,
    /// not in the transaction.
    pub fn verify_partition(&self, claimed: TxnClaim<'_>, part: PartitionId) -> Result<u64, Refusal> {
        let TxnClaim { id, producer } = claimed;
        let txn = self.txn(id)?;
        txn.check_producer(producer)?;
        if self.is_completing(id) {
            return Err(Refusal::ConcurrentTransactions);
        }
        txn.may_write(producer, part).map(|ongoing| ongoing.number)
    }

    /// Whether offsets of `group` may join the transaction: TxnOffsetCommit's first half (T-242). The group's own
    /// fencing comes after it, in the same step.
    ///
    /// # Errors
    /// As [`CoordinatorState::verify_partition`], for the group.
    pub fn may_stage(&self, claimed: TxnClaim<'_>, group: &GroupId) -> Result<(), Refusal> {
        let TxnClaim { id, producer } = claimed;
        let txn = self.txn(id)?;
        txn.check_producer(producer)?;
        if self.is_completing(id) {
            return Err(Refusal::ConcurrentTransactions);
        }
        txn.may_stage(producer, group)
    }

    /// TxnOffsetCommit's second half: the offsets join the transaction, invisible to readers (T-247).
    ///
    /// # Errors
    /// As [`CoordinatorState::may_stage`].
    pub fn stage_offsets(
        &mut self,
        claimed: TxnClaim<'_>,
        group: &GroupId,
        offsets: Vec<(PartitionId, ConsumerOffset)>,
        now: Now,
    ) -> Result<(), Refusal> {
        let TxnClaim { id, producer } = claimed;
        self.may_stage(claimed, group)?;
        let txn = self.txn(id)?.clone();
        let mut staged = Vec::with_capacity(offsets.len());
        for (part, position) in offsets {
            let offset = StagedOffset { order: self.next_order(), position };
            let key: OffsetKey = (group.clone(), part);
            if !txn.ongoing().is_some_and(|ongoing| ongoing.staged.contains_key(&key)) {
                self.add_pending(&key);
            }
            let row = RowKey::Pending(id.clone(), group.clone(), part);
            self.rows.put(row, Some(RowValue::Pending(offset.clone())));
            staged.push((part, offset));
        }
        let next = txn.stage(producer, group, staged, now)?;
        self.txns.put(id.clone(), next);
        Ok(())
    }

    /// What an EndTxn meets, judged now; the open transaction's number comes with `Decide`.
    ///
    /// # Errors
    /// T-253: unknown id; as [`check_end`].
    pub fn check_end(&self, claimed: TxnClaim<'_>, outcome: Outcome) -> Result<(EndCheck, u64), Refusal> {
        let TxnClaim { id, producer } = claimed;
        let txn = self.txn(id)?;
        let verdict = check_end(txn, producer, outcome, self.is_completing(id))?;
        Ok((verdict, txn.ongoing().map_or(0, |ongoing| ongoing.number)))
    }

    /// The decision: ends transaction `number` of `id` on the state as it is now. Its row, its offsets and its debt go
    /// into one commit, which is the point of no return. Gives the debt's key, if any marker is owed.
    ///
    /// # Errors
    /// `InvalidTxnState` if that transaction is not open any more: what was gathered for it is void.
    pub fn decide(
        &mut self,
        id: &TransactionalId,
        number: u64,
        (outcome, cause): (Outcome, EndCause),
        sealed: &BTreeMap<PartitionId, Option<Offset>>,
        now: Now,
    ) -> Result<Option<u64>, Refusal> {
        let txn = self.txn(id)?;
        let ended = end(txn, number, outcome, cause, now)?;
        let mut offsets = Vec::new();
        for (key, staged) in ended.was.staged.iter() {
            match outcome {
                Outcome::Commit => offsets.push((key.clone(), self.decide_offset(key.clone(), staged.clone(), now))),
                Outcome::Abort => self.drop_pending(key),
            }
        }
        self.rows.unstage(id);
        self.put_txn(id, ended.next);
        let due = MarkerState::Due { at_mono_ms: now.mono_ms, tries: 0 };
        let parts: BTreeMap<PartitionId, PendingMarker> = (ended.was.parts.iter())
            .filter_map(|part| {
                let end = sealed.get(part).copied().flatten()?;
                Some((*part, PendingMarker { sealed_end: end, state: due }))
            })
            .collect();
        if parts.is_empty() {
            for (key, committed) in &offsets {
                self.publish_offset(key, committed);
            }
            return Ok(None);
        }
        let seq = self.next_order();
        let (id_owed, marker) = (id.clone(), ended.marker);
        let (since_mono_ms, decided_wall_ms) = (now.mono_ms, now.wall_ms);
        let owed =
            PendingMarkers { id: id_owed, number, marker, outcome, parts, offsets, since_mono_ms, decided_wall_ms };
        self.rows.put(RowKey::PendingMarkers(seq), Some(RowValue::PendingMarkers(owed.clone())));
        self.pending_markers.put(seq, owed);
        self.completing.put(id.clone(), seq);
        Ok(Some(seq))
    }

    /// Moves one marker of a debt on. In memory only: a crash finds the row as the decision left it.
    pub fn set_marker_state(&mut self, seq: u64, part: PartitionId, stage: MarkerState) {
        let Some(mut owed) = self.pending_markers.get(&seq).cloned() else { return };
        let Some(entry) = owed.parts.get_mut(&part) else { return };
        if entry.state < stage || matches!(stage, MarkerState::Due { .. }) {
            entry.state = stage;
        }
        self.pending_markers.put(seq, owed);
    }

    /// Lets go of an id whose decision is over, and shows its offsets. True if that happened now. Markers parked long
    /// enough hold nothing up any more, each by itself.
    pub fn complete_if_ready(&mut self, seq: u64, now: Now) -> bool {
        let Some(mut owed) = self.pending_markers.get(&seq).cloned() else { return false };
        if owed.defer_parked(now.mono_ms) {
            self.pending_markers.put(seq, owed.clone());
        }
        if !owed.is_complete() || self.completing.get(&owed.id) != Some(&seq) {
            return false;
        }
        for (key, committed) in &owed.offsets {
            self.publish_offset(key, committed);
        }
        self.completing.remove(owed.id);
        true
    }

    /// Forgets a debt whose every marker is on disk: with this commit or any later one (storage rule C).
    pub fn remove_pending_markers(&mut self, seq: u64) {
        self.pending_markers.remove(seq);
        self.rows.put(RowKey::PendingMarkers(seq), None);
    }

    /// When the transaction began that a debt is of, wall clock; if its id has gone on since, no later than it was decided.
    #[must_use]
    pub fn decided_txn_start_ms(&self, seq: u64, owed: &PendingMarkers) -> i64 {
        match self.txns.get(&owed.id).map(|txn| &txn.state) {
            Some(TxnState::Ended { started_wall_ms, .. }) if self.pending_decision(&owed.id) == Some(seq) => {
                *started_wall_ms
            }
            Some(_) | None => owed.decided_wall_ms,
        }
    }

    /// Whether a decision of the id is still being carried out (T-020).
    #[must_use]
    pub fn is_completing(&self, id: &TransactionalId) -> bool {
        self.completing.get(id).is_some()
    }

    /// The debt of an id's last decision, while it is being carried out.
    #[must_use]
    pub fn pending_decision(&self, id: &TransactionalId) -> Option<u64> {
        self.completing.get(id).copied()
    }

    /// Removes one staged offset from every open transaction (T-824).
    pub(super) fn unstage_key(&mut self, key: &OffsetKey) {
        let carriers: Vec<(TransactionalId, Txn)> = (self.txns.iter())
            .filter(|(_, txn)| txn.ongoing().is_some_and(|ongoing| ongoing.staged.contains_key(key)))
            .map(|(id, txn)| (id.clone(), txn.clone()))
            .collect();
        for (id, mut txn) in carriers {
            if let TxnState::Ongoing(ongoing) = &mut txn.state {
                Arc::make_mut(&mut ongoing.staged).remove(key);
            }
            self.rows.put(RowKey::Pending(id.clone(), key.0.clone(), key.1), None);
            self.txns.put(id, txn);
            self.drop_pending(key);
        }
    }

    /// The id's value.
    ///
    /// # Errors
    /// `InvalidProducerIdMapping` for an id never initialised or expired (T-212 row 3), `InvalidRequest` for "".
    pub fn txn(&self, id: &TransactionalId) -> Result<&Txn, Refusal> {
        if id.is_empty() {
            return Err(Refusal::InvalidRequest);
        }
        self.txns.get(id).ok_or(Refusal::InvalidProducerIdMapping)
    }

    /// The transactional id that owns a producer id now.
    #[must_use]
    pub fn owner_of(&self, producer_id: i64) -> Option<&TransactionalId> {
        self.owners.get(&producer_id)
    }

    /// Forgets ids idle for `expiration_ms` (T-612). Gives those that went.
    pub fn expire_ids(&mut self, expiration_ms: i64, now: Now) -> Vec<TransactionalId> {
        let oldest = now.wall_ms.saturating_sub(expiration_ms);
        let idle: Vec<(TransactionalId, i64)> = (self.txns.iter())
            .filter(|(id, txn)| {
                txn.ongoing().is_none() && txn.updated_wall_ms <= oldest && self.completing.get(*id).is_none()
            })
            .map(|(id, txn)| (id.clone(), txn.producer.id))
            .collect();
        for (id, producer_id) in &idle {
            self.owners.remove(*producer_id);
            self.txns.remove(id.clone());
            self.rows.put(RowKey::Txn(id.clone()), None);
            self.remove_client(id);
        }
        idle.into_iter().map(|(id, _)| id).collect()
    }

    pub(super) fn put_txn(&mut self, id: &TransactionalId, next: Txn) {
        let before = self.txns.get(id).map(|txn| txn.producer.id);
        if before != Some(next.producer.id) {
            if let Some(before) = before {
                self.owners.remove(before);
            }
            self.owners.put(next.producer.id, id.clone());
        }
        self.rows.put(RowKey::Txn(id.clone()), Some(RowValue::Txn(next.clone())));
        self.txns.put(id.clone(), next);
    }
}
