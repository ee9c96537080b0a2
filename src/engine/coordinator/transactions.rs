//! The coordinator's steps for a transaction, in the order in which they happen:
//!
//! 1. InitProducerId: `init_producer`.
//! 2. While it is open: `add_to_txn`, `verify_partition` (for a Produce without a grant) and `stage_for_group`.
//! 3. EndTxn: `check_end` says whether it may end. After the partitions are sealed, `decide` commits or aborts it.
//! 4. Markers: `set_marker_state`, `complete_if_ready` and `remove_pending_markers`.
//!
//! The rules for a single id are in [`crate::txn`]. This module applies them and updates rows and offsets.

use std::sync::Arc;

use smallvec::SmallVec;

use super::expiry::Sweep;
use super::memory::{StateKind, id_bytes, open_bytes, staged_bytes};
use super::offsets::{LastOffsetMove, Mover, OffsetKey, PendingOffsetMask, StoredOffset, moved_wall_ms};
use super::rows::{IdCounters, RowKey, RowValue};
use super::{CoordinatorState, LimitKind, PRODUCER_ID_BLOCK};
use crate::group::{ClassicGroup, commit_to_unknown};
use crate::known_bugs::{Bug, is_in};
use crate::partition::TxnProtocol;
use crate::txn::end::{
    EndTxnCheck, MarkerState, PendingMarker, PendingMarkers, TxnResolution, check_end, check_end_by_epoch, end,
};
use crate::txn::init::{InitProducerStep, InitRequest, init};
use crate::txn::{
    ConsumerOffset, LAST_EPOCH, OngoingTxn, OvertakenOffset, StagedOffset, TxnAddition, TxnClaim, TxnMetadata, TxnState,
};
use crate::{
    GroupId, MemberClaim, Now, Offset, Outcome, PartitionId, Producer, Refusal, SortedMap, SortedSet, TransactionalId,
};

/// The result of [`CoordinatorState::add_to_txn`], from which the partitions' grants are built.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddedPartitions {
    /// The transaction's number.
    pub number: u64,
    pub started_wall_ms: i64,
    /// Whether this addition is the first of its transaction.
    pub begins: bool,
    /// The partitions that were not in the transaction before.
    pub parts: SmallVec<[PartitionId; 4]>,
    /// Those of `parts` that were never in any transaction. Their grants must wait until the partition's
    /// `transactional` flag is on disk, because startup scans only flagged partitions for open transactions.
    pub first_ever: Vec<PartitionId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InitProducerOutcome {
    /// This producer now owns the id.
    Ready(Producer),
    /// The open transaction with this number must be aborted first.
    AbortFirst { number: u64 },
}

/// Initializing and expiring ids.
impl CoordinatorState {
    /// Handles InitProducerId with a transactional id. The caller has validated the timeout.
    ///
    /// # Errors
    /// `InvalidRequest` for an empty id (T-106), `ConcurrentTransactions` while markers are pending (T-112),
    /// `PolicyViolation` for a new id at the limit, and the errors of [`Self::check_replay_id`] and [`init`].
    pub fn init_producer(
        &mut self,
        id: &TransactionalId,
        request: InitRequest,
        now: Now,
    ) -> Result<InitProducerOutcome, Refusal> {
        if id.is_empty() {
            return Err(Refusal::InvalidRequest);
        }
        if self.is_completing(id) {
            return Err(Refusal::ConcurrentTransactions);
        }
        self.check_replay_id(id)?;
        let before = self.txns.get(id).cloned();
        if before.is_none() {
            self.check_limit(LimitKind::TransactionalIds, id.as_str())?;
            self.admit(StateKind::TransactionalIds, id_bytes(id), id.as_str())?;
        }
        let needs_fresh = before.as_ref().is_none_or(|txn| txn.producer.epoch >= LAST_EPOCH);
        let fresh = if needs_fresh { self.id_counters().next_producer_id } else { -1 };
        match init(before.as_ref(), request, fresh, now)? {
            InitProducerStep::Owned { next, used_fresh } => {
                if used_fresh {
                    self.allocate_producer_id();
                }
                let producer = next.producer;
                self.put_txn(id, next);
                Ok(InitProducerOutcome::Ready(producer))
            }
            InitProducerStep::AbortFirst => {
                let number = before.as_ref().and_then(TxnMetadata::ongoing).map_or(0, |ongoing| ongoing.number);
                Ok(InitProducerOutcome::AbortFirst { number })
            }
        }
    }

    /// Returns a producer id that no client has had, even before a crash (T-132 R).
    pub fn allocate_producer_id(&mut self) -> i64 {
        let counters = self.id_counters();
        let id = counters.next_producer_id;
        let next = IdCounters { next_producer_id: id.saturating_add(1), ..counters };
        if next.next_producer_id > counters.producer_ids_end {
            let producer_ids_end = id.saturating_add(PRODUCER_ID_BLOCK);
            self.put_id_counters(IdCounters { producer_ids_end, ..next });
        } else {
            self.id_counters.put((), next);
        }
        id
    }

    /// Removes and returns the ids that have been idle for `expiration_ms` (T-612).
    pub(crate) fn expire_ids(&mut self, expiration_ms: i64, now: Now) -> Vec<TransactionalId> {
        let oldest = now.wall_ms.saturating_sub(expiration_ms);
        let from = if let Sweep::Ids(from) = &self.sweep { from.clone() } else { "".into() };
        let mut rest = self.txns.committed_keys(from);
        let idle: Vec<(TransactionalId, i64)> = (rest.by_ref().take(self.portions().visits_per_turn))
            .filter_map(|id| Some((id, self.txns.get(id)?)))
            .filter(|(id, txn)| {
                txn.ongoing().is_none() && txn.updated_wall_ms <= oldest && self.completing.get(*id).is_none()
            })
            .map(|(id, txn)| (id.clone(), txn.producer.id))
            .collect();
        self.sweep = { rest }.next().map_or(Sweep::Finished, |id| Sweep::Ids(id.clone()));
        for (id, producer_id) in &idle {
            self.owners.remove(*producer_id);
            self.txns.remove(id.clone());
            self.rows.put(RowKey::Txn(id.clone()), None);
            self.remove_client(id);
        }
        idle.into_iter().map(|(id, _)| id).collect()
    }
}

/// An open transaction.
impl CoordinatorState {
    /// Handles AddPartitionsToTxn and AddOffsetsToTxn. The checks follow Kafka's order (T-212): unknown id, pending
    /// markers, wrong producer id, wrong epoch.
    pub fn add_to_txn(
        &mut self,
        claimed: TxnClaim<'_>,
        addition: &TxnAddition,
        now: Now,
    ) -> Result<AddedPartitions, Refusal> {
        let TxnClaim { id, producer } = claimed;
        let txn = self.txn(id)?;
        if self.is_completing(id) {
            return Err(Refusal::ConcurrentTransactions);
        }
        self.check_replay_id(id)?;
        let txn = txn.clone();
        let is_new = |part: &PartitionId| txn.ongoing().is_none_or(|ongoing| !ongoing.parts.contains(part));
        let fresh_number = self.next_order();
        let next = txn.add(producer, addition, fresh_number, now)?;
        let growth = next.as_ref().map_or(0, |next| open_bytes(id, next).saturating_sub(open_bytes(id, &txn)));
        self.admit_open(id, growth)?;
        let open = next.as_ref().unwrap_or(&txn).ongoing();
        let (number, started_wall_ms) = open.map_or((0, now.wall_ms), |open| (open.number, open.started_wall_ms));
        let mut parts = SmallVec::new();
        let mut first_ever = Vec::new();
        for part in addition.parts().copied().filter(is_new) {
            parts.push(part);
            if self.flag_transactional(part) {
                first_ever.push(part);
            }
        }
        if let Some(next) = next {
            self.replace_txn(id, Some(txn.producer.id), next);
        } else {
            self.renew_replay(id, now);
        }
        Ok(AddedPartitions { number, started_wall_ms, begins: txn.ongoing().is_none(), parts, first_ever })
    }

    /// Checks a transactional Produce for which the partition has no grant, and returns the transaction's number.
    ///
    /// # Errors
    /// In this order (T-222, T-385):
    /// - `InvalidProducerIdMapping`: the id is unknown or has another producer id.
    /// - `ProducerFenced`: the epoch differs. Produce reports this as INVALID_PRODUCER_EPOCH.
    /// - `ConcurrentTransactions`: markers of the previous transaction are pending.
    /// - `InvalidTxnState` (INVALID_TXN_STATE): no transaction is open, or the partition was not added to it.
    pub fn verify_partition(&self, claimed: TxnClaim<'_>, part: PartitionId) -> Result<u64, Refusal> {
        let TxnClaim { id, producer } = claimed;
        let txn = self.txn(id)?;
        txn.check_producer(producer)?;
        if self.is_completing(id) {
            return Err(Refusal::ConcurrentTransactions);
        }
        txn.may_write(producer, part).map(|ongoing| ongoing.number)
    }

    /// Handles TxnOffsetCommit: checks the transaction, checks the member, and stages the offsets. This is one step, so
    /// no rebalance can come in between (T-241 rows 8 to 11).
    ///
    /// # Errors
    /// T-242, T-244, or `PolicyViolation` at a limit. Nothing is staged then.
    pub fn stage_for_group(
        &mut self,
        claimed: TxnClaim<'_>,
        group_id: &GroupId,
        claim: &MemberClaim,
        offsets: Vec<(PartitionId, ConsumerOffset)>,
        now: Now,
    ) -> Result<(), Refusal> {
        let new = self.check_staging(claimed, group_id, claim, &offsets, now)?;
        let staged = offsets.iter().map(|(_, position)| staged_bytes(claimed.id, group_id, position));
        self.admit_open(claimed.id, staged.fold(0, usize::saturating_add))?;
        self.admit_offsets(group_id, &offsets)?;
        new.map_or(Ok(()), |group| self.create_group(group_id, group))?;
        self.stage_offsets(claimed, group_id, claim, offsets, now)
    }

    /// Checks the transaction and the member of a TxnOffsetCommit. Returns the group to create, if it does not exist.
    pub fn check_staging(
        &self,
        claimed: TxnClaim<'_>,
        group_id: &GroupId,
        claim: &MemberClaim,
        offsets: &[(PartitionId, ConsumerOffset)],
        now: Now,
    ) -> Result<Option<ClassicGroup>, Refusal> {
        self.may_stage(claimed, group_id)?;
        match self.groups.get(group_id) {
            Some(group) => group.may_stage(claim, offsets.iter().map(|(part, _)| *part), self.catalog()).map(|()| None),
            None => commit_to_unknown(claim, false, now).map(Some),
        }
    }

    /// Checks that `group` was added to the producer's open transaction (T-242). The errors are those of
    /// [`Self::verify_partition`].
    pub(crate) fn may_stage(&self, claimed: TxnClaim<'_>, group: &GroupId) -> Result<(), Refusal> {
        let TxnClaim { id, producer } = claimed;
        let txn = self.txn(id)?;
        txn.check_producer(producer)?;
        if self.is_completing(id) {
            return Err(Refusal::ConcurrentTransactions);
        }
        txn.may_stage(producer, group)
    }

    /// Adds offsets to the open transaction. Consumers do not see them yet (T-247).
    pub fn stage_offsets(
        &mut self,
        claimed: TxnClaim<'_>,
        group: &GroupId,
        claim: &MemberClaim,
        offsets: Vec<(PartitionId, ConsumerOffset)>,
        now: Now,
    ) -> Result<(), Refusal> {
        let TxnClaim { id, producer } = claimed;
        self.may_stage(claimed, group)?;
        let txn = self.txn(id)?.clone();
        let mut staged = Vec::with_capacity(offsets.len());
        for (part, position) in offsets {
            let mut offset = StagedOffset::new(self.next_order(), position);
            let key: OffsetKey = OffsetKey { group: group.clone(), part };
            match txn.ongoing().and_then(|ongoing| ongoing.staged.get(&key)) {
                None => self.add_pending(&key),
                // The new offset replaces a later plain commit like any other write, but an abort must still go back.
                Some(replaced) => {
                    let kept = |earlier| Box::new(OvertakenOffset { earlier: Some(earlier), later: None });
                    offset.overtaken = replaced.earlier_commit().map(kept);
                }
            }
            let row = RowKey::Pending(id.clone(), group.clone(), part);
            self.rows.put(row, Some(RowValue::Pending(offset.clone())));
            offset.member = claim.has_generation().then(|| claim.member.clone());
            staged.push((part, offset));
        }
        let next = txn.stage(producer, group, staged, now)?;
        self.txns.put(id.clone(), next);
        Ok(())
    }

    /// Lets transaction `number` only abort, if it is still open (T-352a).
    pub fn forbid_commit(&mut self, id: &TransactionalId, number: u64) {
        if let Some(mut txn) = self.txns.get(id).cloned()
            && let TxnState::Ongoing(open) = &mut txn.state
            && open.number == number
            && !is_in(Bug::CommitWithoutRefusedBatch)
        {
            open.lacks_records = true;
            self.put_txn(id, txn);
        }
    }

    /// Removes these staged offsets from every open transaction (T-824).
    pub(super) fn unstage_keys(&mut self, keys: &SortedSet<OffsetKey>) {
        let staging = self.open_transactions().filter(|(_, _, open)| open.staged.keys().any(|key| keys.contains(key)));
        for (id, mut txn) in staging.map(|(id, txn, _)| (id.clone(), txn.clone())).collect::<Vec<_>>() {
            let TxnState::Ongoing(ongoing) = &mut txn.state else { continue };
            for (key, _) in Arc::make_mut(&mut ongoing.staged).take_where(|key, _| keys.contains(key)) {
                self.drop_pending(&key);
                self.rows.put(RowKey::Pending(id.clone(), key.group, key.part), None);
            }
            self.txns.put(id, txn);
        }
    }

    pub(super) fn add_pending(&mut self, key: &OffsetKey) {
        let count = self.pending.get(key).copied().unwrap_or(0);
        self.pending.put(key.clone(), count.saturating_add(1));
    }

    fn drop_pending(&mut self, key: &OffsetKey) {
        match self.pending.get(key).copied() {
            Some(count @ 2..) => self.pending.put(key.clone(), count.saturating_sub(1)),
            Some(_) | None => self.pending.remove(key.clone()),
        }
    }
}

/// Ending a transaction, in call order.
impl CoordinatorState {
    /// Checks an EndTxn with [`check_end`] (T-253). Also returns the open transaction's number, or 0 if none is open.
    pub fn check_end(
        &self,
        claimed: TxnClaim<'_>,
        outcome: Outcome,
        protocol: TxnProtocol,
    ) -> Result<(EndTxnCheck, u64), Refusal> {
        let TxnClaim { id, producer } = claimed;
        let txn = self.txn(id)?;
        let check = match protocol {
            TxnProtocol::Classic => check_end(txn, producer, outcome, self.is_completing(id))?,
            TxnProtocol::EpochPerTransaction => check_end_by_epoch(txn, producer, outcome, self.is_completing(id))?,
        };
        Ok((check, txn.ongoing().map_or(0, |ongoing| ongoing.number)))
    }

    /// Stops the transaction's timer while an abort that fences its producer is in progress.
    pub fn pause_timeout(&mut self, id: &TransactionalId) {
        self.timers.change_txn(id, self.txns.committed(id), None);
    }

    /// Restores the original deadline after that abort was abandoned.
    pub fn resume_timeout(&mut self, id: &TransactionalId) {
        self.timers.change_txn(id, None, self.txns.committed(id));
    }

    /// Commits or aborts transaction `number` of `id`. Its row, its offsets and its pending markers are stored in one
    /// commit, after which the outcome cannot change.
    ///
    /// `sealed` gives each partition's log end at its seal, or `None` if the partition was deleted. Returns the decision
    /// id, or `None` if there is no marker to write.
    ///
    /// # Errors
    /// `InvalidTxnState` if that transaction is no longer open, which voids its seal attempt.
    pub fn decide(
        &mut self,
        id: &TransactionalId,
        number: u64,
        resolution: TxnResolution,
        sealed: &dyn Fn(PartitionId) -> Option<Offset>,
        now: Now,
    ) -> Result<Option<u64>, Refusal> {
        let outcome = resolution.outcome;
        let txn = self.txn(id)?;
        let before = txn.producer.id;
        let ended = end(txn, number, resolution, self.id_counters().next_producer_id, now)?;
        if ended.next.producer.id != ended.marker.id {
            self.allocate_producer_id();
        }
        let mut offsets = Vec::new();
        for (key, staged) in ended.was.staged.iter() {
            match outcome {
                Outcome::Commit => {
                    offsets.push((key.clone(), self.decide_offset(id, key.clone(), staged.clone(), now)))
                }
                Outcome::Abort => self.drop_pending(key),
            }
        }
        if !ended.was.staged.is_empty() {
            self.rows.unstage(id);
        }
        self.replace_txn(id, Some(before), ended.next);
        if outcome == Outcome::Commit {
            self.note_commit(id, now);
        }
        let due = MarkerState::Due { at_mono_ms: now.mono_ms, tries: 0 };
        let parts: SortedMap<PartitionId, PendingMarker> = (ended.was.parts.iter())
            .filter_map(|part| {
                let end = sealed(*part)?;
                Some((*part, PendingMarker { sealed_end: end, state: due }))
            })
            .collect();
        if parts.is_empty() {
            for (key, committed) in &offsets {
                self.publish_offset(key, committed);
            }
            return Ok(None);
        }
        let decision_id = self.next_order();
        let marker = ended.marker;
        let since_mono_ms = now.mono_ms;
        let decided_wall_ms = now.wall_ms;
        let decision =
            PendingMarkers { id: id.clone(), number, marker, outcome, parts, offsets, since_mono_ms, decided_wall_ms };
        self.rows.put(RowKey::PendingMarkers(decision_id), Some(RowValue::PendingMarkers(decision.clone())));
        self.pending_markers.put(decision_id, decision);
        self.completing.put(id.clone(), decision_id);
        Ok(Some(decision_id))
    }

    /// Stores a staged offset at the commit decision, unless a later write has replaced it (T-823). Consumers see the
    /// old value until [`Self::publish_offset`].
    fn decide_offset(&mut self, id: &TransactionalId, key: OffsetKey, staged: StagedOffset, now: Now) -> StoredOffset {
        // Without its offset, a service that has been away would repeat or skip all of its input (O-641a).
        let committed =
            StoredOffset { expires_wall_ms: Some(i64::MAX), ..StoredOffset::new(staged.order, staged.position, now) };
        let before = self.offsets.get(&key).cloned();
        let mask = match self.masks.get(&key).cloned() {
            Some(mask) => PendingOffsetMask { holders: mask.holders.saturating_add(1), ..mask },
            None => PendingOffsetMask { visible: before.clone(), holders: 1, deleted_at: None },
        };
        self.masks.put(key.clone(), mask);
        if before.as_ref().is_none_or(|before| before.order < committed.order) {
            let wall_ms = moved_wall_ms(before.as_ref(), &committed);
            let last_move = LastOffsetMove { wall_ms, by: Mover::Transaction(id.clone()), is_in_run: false };
            self.store_offset(key, committed.clone(), last_move);
        } else if let Some(later) = self.offsets.get_mut(&key)
            && let Mover::Member { from: from @ 0.., .. } = &mut later.last_move.by
        {
            // A later plain commit stays, and no abort may take it back to before this transaction (T-625).
            *from = committed.position.offset.max(*from);
        }
        committed
    }

    /// Records a marker's progress. The state moves only forward, or back to `Due` for a retry. It is not stored, so
    /// every marker is due again after a crash.
    pub fn set_marker_state(&mut self, decision_id: u64, part: PartitionId, state: MarkerState) {
        let Some(decision) = self.pending_markers.get_mut_unstored(&decision_id) else { return };
        let Some(entry) = decision.parts.get_mut(&part) else { return };
        if entry.state < state || matches!(state, MarkerState::Due { .. }) {
            if entry.state.has_deadline() || state.has_deadline() {
                self.timers.moved_markers.insert(decision_id, ());
            }
            entry.state = state;
        }
    }

    /// See [`PendingMarkers::set_due_requested`]. The decision must be committed.
    pub fn set_due_markers_requested(&mut self, decision_id: u64, now: Now) {
        if let Some(decision) = self.pending_markers.get_mut_unstored(&decision_id) {
            decision.set_due_requested(now.mono_ms);
            self.timers.markers.set(decision_id, decision.deadline_mono_ms());
        }
    }

    /// Whether a startup that repeated the marker could end the producer's next transaction, because that may begin below
    /// `sealed_end`. A partition that was damaged at the seal has reported no end. An abort does not wait for the disk, so
    /// a power cut before this run may have left the log shorter than its end.
    fn lacks_end(&self, decision_id: u64, decision: &PendingMarkers, marker: &PendingMarker) -> bool {
        let may_be_shorter = decision.outcome == Outcome::Abort && decision_id < self.first_order_of_run;
        marker.sealed_end == Offset::MAX || may_be_shorter && marker.sealed_end > 0
    }

    /// Whether such a marker is on disk.
    pub fn must_retire_marker(&self, decision_id: u64, part: PartitionId) -> bool {
        let Some(decision) = self.pending_markers.get(&decision_id) else { return false };
        let written = decision.parts.get(&part).filter(|marker| marker.state == MarkerState::Synced);
        written.is_some_and(|marker| self.lacks_end(decision_id, decision, marker))
    }

    /// Returns the partition and decision of each marker that still has to be retired.
    pub fn markers_without_end(&self) -> impl Iterator<Item = (PartitionId, u64)> {
        self.pending_decisions().flat_map(move |(decision_id, decision)| {
            let parts = decision.parts.iter().filter(move |(_, marker)| self.lacks_end(decision_id, decision, marker));
            parts.map(move |(part, _)| (*part, decision_id))
        })
    }

    /// Stores that the marker ends no further transaction. The row may stay for long if another partition is damaged.
    pub fn retire_marker(&mut self, decision_id: u64, part: PartitionId) {
        let Some(mut decision) = self.pending_markers.get(&decision_id).cloned() else { return };
        decision.parts.entry(part).and_modify(|marker| marker.sealed_end = 0);
        self.rows.put(RowKey::PendingMarkers(decision_id), Some(RowValue::PendingMarkers(decision.clone())));
        self.pending_markers.put(decision_id, decision);
    }

    /// Frees the transactional id and publishes its offsets if every marker is synced or deferred. Returns true if this
    /// call completed the transaction.
    pub fn complete_if_ready(&mut self, decision_id: u64, now: Now) -> bool {
        let Some(decision) = self.pending_markers.get_mut_unstored(&decision_id) else { return false };
        if decision.defer_parked(now.mono_ms) {
            self.timers.moved_markers.insert(decision_id, ());
        }
        if !decision.is_complete() || self.completing.get(&decision.id) != Some(&decision_id) {
            return false;
        }
        let id = decision.id.clone();
        let offsets = decision.offsets.clone();
        for (key, committed) in &offsets {
            self.publish_offset(key, committed);
        }
        self.completing.remove_unstored(&id);
        true
    }

    /// Makes a decided offset visible once its markers are written.
    fn publish_offset(&mut self, key: &OffsetKey, committed: &StoredOffset) {
        self.drop_pending(key);
        let Some(mask) = self.masks.get(key).cloned() else { return };
        if mask.holders <= 1 {
            self.masks.remove(key.clone());
            return;
        }
        let newest = mask.visible.as_ref().map(|visible| visible.order).max(mask.deleted_at);
        let newer = newest.is_none_or(|order| order < committed.order);
        let visible = if newer { Some(committed.clone()) } else { mask.visible };
        self.masks.put(key.clone(), PendingOffsetMask { visible, holders: mask.holders.saturating_sub(1), ..mask });
    }

    /// Deletes a decision's row. All of its markers must be on disk. The deletion may be flushed at any later time,
    /// because repeating the markers after a crash is harmless.
    pub fn remove_pending_markers(&mut self, decision_id: u64) {
        self.pending_markers.remove(decision_id);
        self.rows.put(RowKey::PendingMarkers(decision_id), None);
    }
}

/// Access to transactions and decisions.
impl CoordinatorState {
    /// Looks up an id for a producer's request. An unknown or expired id gets `InvalidProducerIdMapping` (T-212 row 3).
    pub fn txn(&self, id: &TransactionalId) -> Result<&TxnMetadata, Refusal> {
        if id.is_empty() {
            return Err(Refusal::InvalidRequest);
        }
        self.txns.get(id).ok_or(Refusal::InvalidProducerIdMapping)
    }

    pub(super) fn put_txn(&mut self, id: &TransactionalId, next: TxnMetadata) {
        self.replace_txn(id, self.txns.get(id).map(|txn| txn.producer.id), next);
    }

    /// `before` is the id's producer id so far.
    fn replace_txn(&mut self, id: &TransactionalId, before: Option<i64>, next: TxnMetadata) {
        if before != Some(next.producer.id) {
            if let Some(before) = before {
                self.owners.remove(before);
            }
            self.owners.put(next.producer.id, id.clone());
        }
        self.rows.put(RowKey::Txn(id.clone()), Some(RowValue::Txn(next.clone())));
        self.txns.put(id.clone(), next);
    }

    /// Returns the transactional id whose current producer id this is.
    pub fn owner_of(&self, producer_id: i64) -> Option<&TransactionalId> {
        self.owners.get(&producer_id)
    }

    pub fn open_transactions(&self) -> impl Iterator<Item = (&TransactionalId, &TxnMetadata, &OngoingTxn)> {
        self.txns.iter().filter_map(|(id, txn)| txn.ongoing().map(|ongoing| (id, txn, ongoing)))
    }

    /// Whether the id still waits for the markers of its last decision (T-020).
    pub fn is_completing(&self, id: &TransactionalId) -> bool {
        self.completing.get(id).is_some()
    }

    /// Returns the id of that decision.
    pub(crate) fn pending_decision(&self, id: &TransactionalId) -> Option<u64> {
        self.completing.get(id).copied()
    }

    /// Returns the decisions that have pending markers, oldest first.
    pub fn pending_decisions(&self) -> impl Iterator<Item = (u64, &PendingMarkers)> {
        self.pending_markers.iter().map(|(decision_id, decision)| (*decision_id, decision))
    }

    /// Returns the wall-clock start of a decided transaction, or the time of the decision if the id has moved on.
    pub fn decided_txn_start_ms(&self, decision_id: u64, decision: &PendingMarkers) -> i64 {
        match self.txns.get(&decision.id).map(|txn| &txn.state) {
            Some(TxnState::Ended { started_wall_ms, .. })
                if self.pending_decision(&decision.id) == Some(decision_id) =>
            {
                *started_wall_ms
            }
            Some(_) | None => decision.decided_wall_ms,
        }
    }
}
