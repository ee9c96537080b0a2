//! A transaction on one partition: its grant, its seal and its marker.
//!
//! 1. `grant` lets the producer append transactional batches. `produce.rs` checks each batch against the grant.
//! 2. `seal` stops further batches, so that the coordinator decides on a fixed set of records.
//! 3. `apply_marker` appends the commit or abort marker and removes the grant. The last stable offset can then advance.

use super::PartitionState;
use super::open::AbortedTxn;
use super::producers::{ProducerEntry, RetainedBatch, TxnProtocol};
use crate::sorted::MapEntry;
use crate::txn::late::LastConnection;
use crate::txn::lost::TxnRecordRange;
use crate::{Epoch, Now, Offset, Outcome, Producer, Refusal, SortedMap, TransactionalId};

/// Allows a producer to write one transaction to this partition. The coordinator sends it before it responds to
/// AddPartitionsToTxn (T-381 to T-383).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteGrant {
    /// A Produce that names another transactional id is refused (T-316 R).
    pub txn: TransactionalId,
    pub producer: Producer,
    /// The transaction's number. It increases with each transaction.
    pub txn_no: u64,
    /// When the transaction began at the coordinator. A restart does not change it.
    pub started_wall_ms: i64,
    /// Decides which connections may have given their batches up.
    pub carrier: LastConnection,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct GrantEntry {
    pub(super) grant: WriteGrant,
    pub(super) state: GrantState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GrantState {
    Open,
    /// The outcome is being decided, and new batches are refused.
    Sealed,
}

/// One grant for each producer id.
#[derive(Debug, Clone, Default)]
pub(super) struct Grants(SortedMap<i64, GrantEntry>);

impl Grants {
    pub(super) fn get(&self, producer_id: i64) -> Option<&GrantEntry> {
        self.0.get(&producer_id)
    }

    /// Ignores a grant for the same or an earlier transaction, so that a repeated grant cannot undo a seal.
    fn insert(&mut self, grant: WriteGrant) {
        match self.0.entry(grant.producer.id) {
            MapEntry::Occupied(known) if known.grant.txn_no >= grant.txn_no => {}
            MapEntry::Occupied(known) => *known = GrantEntry { grant, state: GrantState::Open },
            MapEntry::Vacant(place) => {
                place.insert(GrantEntry { grant, state: GrantState::Open });
            }
        }
    }

    /// Returns whether there is such a grant.
    fn set_state(&mut self, producer_id: i64, txn_no: u64, state: GrantState) -> bool {
        let known = self.0.get_mut(&producer_id).filter(|known| known.grant.txn_no == txn_no);
        known.map(|known| known.state = state).is_some()
    }

    /// Removes the grant if it belongs to the marker's transaction or has a lower epoch.
    fn close(&mut self, marker: Producer, txn_no: Option<u64>) {
        let ends = |known: &GrantEntry| txn_no == Some(known.grant.txn_no) || known.grant.producer.epoch < marker.epoch;
        if let Some(kept) = self.0.remove(&marker.id).filter(|known| !ends(known)) {
            self.0.insert(marker.id, kept);
        }
    }
}

/// The coordinator's request to write the marker of a stored decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MarkerRequest {
    /// The producer id and epoch that the marker carries (T-404).
    pub producer: Producer,
    pub outcome: Outcome,
    pub coordinator_epoch: i32,
    /// The log end at the seal. The transaction is below it, and the producer's next one starts at or above it.
    /// `Offset::MAX` ends any open transaction of the producer, which is used for orphans.
    pub sealed_end: Offset,
    /// The number of the transaction whose grant is removed, if it is known.
    pub txn_no: Option<u64>,
    /// Whether the marker may already be in the log, which is the case after a restart and on a retry.
    pub redo: bool,
}

/// A marker that an admin tool requests with WriteTxnMarkers (T-840).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AdminMarker {
    pub producer: Producer,
    pub outcome: Outcome,
    /// It must not be below that of the producer's last marker (T-407).
    pub coordinator_epoch: i32,
    /// Selects the rule for the producer epoch (T-406).
    pub protocol: TxnProtocol,
}

/// A marker that has been applied to the state. The caller must write its bytes at `offset`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendedMarker {
    pub offset: Offset,
    /// The first offset of the transaction that it closes. A marker is written even if none is open (T-405).
    pub closes: Option<Offset>,
    /// The entry for the transaction index, if the marker aborts a transaction (T-505).
    pub aborted: Option<AbortedTxn>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MarkerStep {
    Write(AppendedMarker),
    /// The marker is already in the log.
    AlreadyDone,
    /// A higher epoch has written here, so any open transaction is a different one. The caller treats
    /// the marker as written (T-413).
    Fenced,
}

impl PartitionState {
    /// Accepts a grant. Repeating it changes nothing. It also corrects the start time of a transaction that was
    /// recovered from the log, which does not record that time.
    pub fn grant(&mut self, grant: WriteGrant) {
        let entry = self.producers.get(&grant.producer.id).filter(|entry| entry.epoch == grant.producer.epoch);
        if let Some(first) = entry.and_then(|entry| entry.open) {
            self.open.set_start(first, grant.started_wall_ms);
        }
        self.grants.insert(grant);
    }

    /// Takes over the grants, with their seals, and the carriers of batches from the state before a reload.
    pub fn take_grants_of(&mut self, before: &Self) {
        for (id, known) in &before.producers {
            if let Some(entry) = self.producers.get_mut(id).filter(|entry| entry.epoch == known.epoch) {
                entry.carrier.take_connection_of(known.carrier);
            }
        }
        for GrantEntry { grant, state } in before.grants.0.values() {
            self.grant(grant.clone());
            self.grants.set_state(grant.producer.id, grant.txn_no, *state);
        }
    }

    /// Backdates the producer's open transaction to the start time that the coordinator has stored.
    pub fn set_txn_start(&mut self, producer_id: i64, wall_ms: i64) {
        if let Some(first) = self.producers.get(&producer_id).and_then(|entry| entry.open) {
            self.open.set_start(first, wall_ms);
        }
    }

    /// Closes the transaction's grant to new batches, so that all of its records are below the log end. Returns false
    /// and changes nothing if there is no such grant.
    pub fn seal(&mut self, producer_id: i64, txn_no: u64) -> bool {
        self.grants.set_state(producer_id, txn_no, GrantState::Sealed)
    }

    /// Returns the number of the transaction for which the producer has a grant.
    pub fn granted_txn(&self, producer_id: i64) -> Option<u64> {
        self.grants.get(producer_id).map(|known| known.grant.txn_no)
    }

    /// Whether all records of the producer's open transaction are below `offset`.
    pub fn is_transaction_below(&self, producer_id: i64, offset: Offset) -> bool {
        let open = self.producers.get(&producer_id).filter(|entry| entry.open.is_some());
        open.is_none_or(|entry| entry.recent.newest().is_some_and(|batch| batch.last_offset < offset))
    }

    /// Returns where the records of the producer's open transaction are. Only those below `end` count, because memory
    /// has the batches of a failed write until the log is read again.
    pub fn open_records(&self, producer_id: i64, end: Offset) -> TxnRecordRange {
        let Some(ProducerEntry { open: Some(first), recent, .. }) = self.producers.get(&producer_id) else {
            return TxnRecordRange::None;
        };
        if *first >= end {
            return TxnRecordRange::None;
        }
        let between = |batch: &RetainedBatch| TxnRecordRange::Between { first: *first, last: batch.last_offset };
        recent.iter().find(|batch| batch.last_offset < end).map_or(TxnRecordRange::Unknown, between)
    }

    /// Reopens the grant after the decision could not be stored.
    pub fn unseal(&mut self, producer_id: i64, txn_no: u64) {
        self.grants.set_state(producer_id, txn_no, GrantState::Open);
    }

    /// Applies a marker from the coordinator. The transaction's grant is removed in every case.
    pub fn apply_marker(&mut self, request: &MarkerRequest, now: Now) -> MarkerStep {
        self.grants.close(request.producer, request.txn_no);
        let entry = self.producers.get(&request.producer.id);
        if check_marker_epoch(entry, request.producer.epoch, TxnProtocol::Classic).is_err() {
            return MarkerStep::Fenced;
        }
        match entry.and_then(|entry| entry.open) {
            // This is the producer's next transaction, which may have the same epoch and is not decided yet.
            Some(first) if first >= request.sealed_end => return MarkerStep::AlreadyDone,
            Some(_) => {}
            None if request.redo && entry.is_some_and(|entry| entry.epoch == request.producer.epoch) => {
                return MarkerStep::AlreadyDone;
            }
            // Nothing is open, but the first attempt still writes the marker (T-405). On a retry, an unseen epoch
            // proves that the marker is missing, and it is needed to fence the producer (T-404).
            None => {}
        }
        MarkerStep::Write(self.append_marker(request.producer, request.outcome, request.coordinator_epoch, now))
    }

    /// Applies an admin tool's marker if its epochs are valid (T-406, T-407). An error changes nothing.
    ///
    /// A marker that would end a granted transaction gets `ConcurrentTransactions`. Only the coordinator may end that
    /// transaction, because it must end the same way in all of its partitions (T-846 R).
    pub fn apply_admin_marker(&mut self, marker: &AdminMarker, now: Now) -> Result<AppendedMarker, Refusal> {
        let entry = self.producers.get(&marker.producer.id);
        check_marker_epoch(entry, marker.producer.epoch, marker.protocol)?;
        if entry.is_some_and(|entry| marker.coordinator_epoch < entry.coordinator_epoch) {
            return Err(Refusal::TransactionCoordinatorFenced);
        }
        let ends = |known: &GrantEntry| known.grant.producer.epoch <= marker.producer.epoch;
        if self.grants.get(marker.producer.id).is_some_and(ends) {
            return Err(Refusal::ConcurrentTransactions);
        }
        Ok(self.append_marker(marker.producer, marker.outcome, marker.coordinator_epoch, now))
    }

    fn append_marker(
        &mut self,
        producer: Producer,
        outcome: Outcome,
        coordinator_epoch: i32,
        now: Now,
    ) -> AppendedMarker {
        let offset = self.log_end;
        self.log_end = offset.saturating_add(1);
        let closes = self.end_transaction(producer, outcome, coordinator_epoch, now);
        AppendedMarker { offset, closes, aborted: self.aborted_by(outcome, producer.id, closes, offset) }
    }

    /// Adopts a marker's epochs and closes the producer's transaction (T-408). Returns its first offset, if one was
    /// open.
    pub(super) fn end_transaction(
        &mut self,
        producer: Producer,
        outcome: Outcome,
        coordinator_epoch: i32,
        now: Now,
    ) -> Option<Offset> {
        let entry = self.producers.entry(producer.id).or_insert_with(|| ProducerEntry::new(producer.epoch, now));
        entry.set_epoch(producer.epoch);
        entry.coordinator_epoch = coordinator_epoch;
        entry.arrived = now;
        // Only an abort can leave batches behind that were never stored.
        entry.carrier.is_doubted = outcome == Outcome::Abort;
        let first = entry.open.take()?;
        if outcome == Outcome::Commit {
            entry.recent.commit_from(first);
        }
        self.open.end(first);
        Some(first)
    }

    /// Returns the transaction index entry if the marker at offset `marker` aborted a transaction (T-505, T-506).
    pub(super) fn aborted_by(
        &self,
        outcome: Outcome,
        producer_id: i64,
        closes: Option<Offset>,
        marker: Offset,
    ) -> Option<AbortedTxn> {
        match outcome {
            Outcome::Commit => None,
            Outcome::Abort => Some(AbortedTxn {
                producer_id,
                first_offset: closes?,
                last_offset: marker,
                last_stable_offset: self.open.earliest().unwrap_or(marker.saturating_add(1)),
            }),
        }
    }
}

/// Checks a marker's epoch against the producer's latest one (T-406).
fn check_marker_epoch(entry: Option<&ProducerEntry>, marker: Epoch, protocol: TxnProtocol) -> Result<(), Refusal> {
    let known = entry.map_or(-1, |entry| entry.epoch);
    let idle = entry.is_none_or(|entry| entry.open.is_none());
    let fits = match protocol {
        TxnProtocol::Classic => marker >= known,
        // An equal epoch means a repeated marker, unless a later transaction is open under that epoch. No later
        // transaction can use the maximum epoch.
        TxnProtocol::EpochPerTransaction => marker > known || marker == known && (idle || marker == Epoch::MAX),
    };
    if fits { Ok(()) } else { Err(Refusal::InvalidProducerEpoch) }
}

#[cfg(test)]
mod tests;
