//! Decides whether a partition accepts a Produce batch, and which error the client gets otherwise.
//!
//! A transactional batch needs a *grant*, which the coordinator sends to the partition for AddPartitionsToTxn.
//! From version 12 on, Produce adds its partitions itself.
//!
//! INVALID_TXN_STATE has these causes:
//!
//! - The batch is transactional, but the partition is not in an open transaction of its producer. AddPartitionsToTxn
//!   was not sent, or the producer has ended the transaction. `check_grant` finds no grant, the broker asks the
//!   coordinator, and [`TxnMetadata::may_write`](crate::txn::TxnMetadata::may_write) refuses. This is the usual cause.
//! - The batch is not transactional, but its producer has an open transaction here (`check_writer`).
//! - ACLs are enforced, and a non-transactional batch uses a transactional producer's id (`check_ownership`).
//!
//! | Other error | Cause | Check |
//! |---|---|---|
//! | INVALID_PRODUCER_EPOCH | The producer was fenced, for example by a timeout. | `check_epoch`, `check_grant` |
//! | INVALID_PRODUCER_ID_MAPPING | The grant is for another transactional id. | `check_grant` |
//! | OUT_OF_ORDER_SEQUENCE_NUMBER | The sequence is not the next one. | `check_sequence`, `retries.rs` |
//! | OUT_OF_ORDER_SEQUENCE_NUMBER | The sequences are those of an aborted batch. | `check_duplicate` |
//! | OUT_OF_ORDER_SEQUENCE_NUMBER | The sequences are those of a batch with other records. | `batch/repeat.rs` |
//! | KAFKA_STORAGE_ERROR | An earlier batch got this error, and has not been sent again. | `retries.rs` |
//! | NOT_ENOUGH_REPLICAS | The batch may be one that its client has given up. | `check_origin` |
//! | OUT_OF_ORDER_SEQUENCE_NUMBER | The transaction may begin with batches that its client has given up. | `check_origin` |
//! | POLICY_VIOLATION | The partition has too many producers. | `check_limit` |
//!
//! The owner calls `check_limit`, `check_ownership`, `check_origin`, `admit` and `record_origin`, in this order.

use super::PartitionState;
use super::markers::{GrantEntry, GrantState};
use super::producers::{ProducerEntry, RetainedBatch, TxnProtocol};
use super::retries::{PendingRetries, RetryCause};
use crate::batch::{BatchHeader, add_sequence};
use crate::known_bugs::{Bug, is_in};
use crate::txn::late::{ProduceConnections, RequestOrigin};
use crate::{Epoch, Now, Offset, Producer, Refusal, TransactionalId};

/// A batch that may be acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AdmittedBatch {
    /// The batch is new. The caller must write it at this offset.
    Append { base_offset: Offset },
    /// The batch is already stored at these offsets but may not be synced. The response must wait until the high
    /// watermark has passed it (T-352).
    Duplicate {
        base_offset: Offset,
        last_offset: Offset,
        /// When the original arrived. The response does not report it (T-352 R).
        arrived_wall_ms: i64,
    },
}

/// Why a batch was not accepted. No stored state has changed (T-359, X-95).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BatchRefusal {
    Refused(Refusal),
    /// There is no grant for this epoch. The caller asks the coordinator, which sends a grant or the error (T-373).
    Unverified,
    /// The transaction is sealed, or the marker of an earlier one is pending. The caller treats this as
    /// CONCURRENT_TRANSACTIONS (X-98, T-373).
    Deciding,
}

impl From<Refusal> for BatchRefusal {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl PartitionState {
    /// Accepts or refuses a batch that has passed `batch::check`. `txn` is the request's transactional id.
    ///
    /// [`AdmittedBatch::Append`] has advanced the log end and the producer's sequence, and may have opened a transaction.
    /// An error changes only the [`PendingRetries`].
    pub fn admit(
        &mut self,
        header: &BatchHeader,
        txn: Option<&TransactionalId>,
        protocol: TxnProtocol,
        now: Now,
    ) -> Result<AdmittedBatch, BatchRefusal> {
        match self.check_batch(header, txn, protocol, now) {
            Ok(Some(batch)) => Ok(AdmittedBatch::Duplicate {
                base_offset: batch.base_offset(),
                last_offset: batch.last_offset,
                arrived_wall_ms: batch.arrived_wall_ms,
            }),
            Ok(None) => {
                let base_offset = self.log_end;
                self.apply_batch(&BatchHeader { base_offset, ..*header }, now);
                self.pending_retries.remove(header.producer_id);
                Ok(AdmittedBatch::Append { base_offset })
            }
            Err(BatchRefusal::Refused(Refusal::OutOfOrderSequence))
                if self.pending_retries.follows_storage_error(header, now) =>
            {
                Err(Refusal::KafkaStorageError.into())
            }
            Err(error) => {
                if matches!(error, BatchRefusal::Unverified | BatchRefusal::Deciding) {
                    self.pending_retries.record(header, RetryCause::Other, now);
                }
                Err(error)
            }
        }
    }

    /// Runs the checks in order. Returns the stored batch if this one is a duplicate.
    fn check_batch(
        &mut self,
        header: &BatchHeader,
        txn: Option<&TransactionalId>,
        protocol: TxnProtocol,
        now: Now,
    ) -> Result<Option<RetainedBatch>, BatchRefusal> {
        let Some(producer) = header.producer() else { return Ok(None) };
        let entry = self.producers.get(&producer.id);
        check_epoch(entry, producer.epoch)?;
        let grant_state = self.check_grant(header, producer, txn)?;
        if let Some(entry) = entry
            && let Some(batch) = entry.duplicate_of(header)
        {
            check_duplicate(entry, header, batch)?;
            return Ok(Some(*batch));
        }
        check_writer(entry, header, grant_state, protocol)?;
        if entry.is_none() && self.pending_retries.holds_back(header, now) {
            return Err(Refusal::OutOfOrderSequence.into());
        }
        Ok(None)
    }

    /// Whether a transactional batch has a grant that is not sealed.
    pub fn has_open_grant(&self, header: &BatchHeader, txn: Option<&TransactionalId>) -> bool {
        header.producer().is_some_and(|producer| self.check_grant(header, producer, txn) == Ok(Some(GrantState::Open)))
    }

    /// Returns the state of a transactional batch's grant, or `None` if the batch is not transactional.
    fn check_grant(
        &self,
        header: &BatchHeader,
        producer: Producer,
        txn: Option<&TransactionalId>,
    ) -> Result<Option<GrantState>, BatchRefusal> {
        if !header.is_transactional() {
            return Ok(None);
        }
        let Some(GrantEntry { grant, state }) = self.grants.get(producer.id) else {
            return Err(BatchRefusal::Unverified);
        };
        if producer.epoch < grant.producer.epoch {
            return Err(Refusal::InvalidProducerEpoch.into());
        }
        if txn != Some(&grant.txn) {
            return Err(Refusal::InvalidProducerIdMapping.into());
        }
        if producer.epoch > grant.producer.epoch {
            return Err(BatchRefusal::Unverified);
        }
        Ok(Some(*state))
    }

    /// Protects a transactional producer's epoch and sequences from non-transactional batches, which need no ACL on the
    /// transactional id. Kafka does not check this.
    ///
    /// # Errors
    /// `InvalidTxnState`, if a non-transactional batch uses a producer id that has a grant or a marker here.
    pub fn check_ownership(&self, header: &BatchHeader) -> Result<(), BatchRefusal> {
        let Some(producer) = header.producer().filter(|_| !header.is_transactional()) else { return Ok(()) };
        let has_marker = self.producers.get(&producer.id).is_some_and(|entry| entry.coordinator_epoch >= 0);
        if has_marker || self.grants.get(producer.id).is_some() {
            return Err(Refusal::InvalidTxnState.into());
        }
        Ok(())
    }

    /// Refuses a transactional batch that may be late, or that shows that stored ones may have been (T-261). One without a
    /// grant is left to [`Self::admit`].
    pub fn check_origin(&mut self, header: &BatchHeader, origin: RequestOrigin, now: Now) -> Result<(), BatchRefusal> {
        let is_own = |known: &&GrantEntry| header.is_transactional() && header.producer() == Some(known.grant.producer);
        let Some(known) = self.grants.get(header.producer_id).filter(is_own) else { return Ok(()) };
        let entry = self.producers.get(&header.producer_id).filter(|entry| entry.epoch == header.producer_epoch);
        let carrier = entry.map_or(ProduceConnections::NEW, |entry| entry.carrier);
        let checked = carrier.check(known.grant.carrier, origin);
        checked.inspect_err(|_| self.pending_retries.record(header, RetryCause::Other, now))?;
        match entry {
            Some(entry) if carrier.fails_on_switch(origin) && entry.may_hold_late_batches_besides(header) => {
                Err(Refusal::OutOfOrderSequence.into())
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Returns the open transaction if this refused batch begins where one of its batches does. Its client has then given
    /// that one up, and may commit although the refusal leaves records out (T-352a).
    pub fn contradicted_txn(&self, header: &BatchHeader, refusal: Refusal) -> Option<u64> {
        let entry = self.producers.get(&header.producer_id).filter(|entry| entry.epoch == header.producer_epoch)?;
        let first = entry.open.filter(|_| refusal == Refusal::OutOfOrderSequence && header.is_transactional())?;
        let is_replaced =
            |batch: &RetainedBatch| batch.last_offset >= first && batch.base_sequence() == header.base_sequence;
        self.granted_txn(header.producer_id).filter(|_| entry.recent.iter().any(is_replaced))
    }

    /// Records the connection of a batch that [`Self::admit`] has accepted.
    pub fn record_origin(&mut self, header: &BatchHeader, origin: RequestOrigin) {
        if header.is_transactional()
            && let Some(entry) = self.producers.get_mut(&header.producer_id)
        {
            entry.carrier.carry(origin);
        }
    }

    /// Refuses a new idempotent producer at the limit. No producer is evicted, because its retries would then be stored
    /// twice. Transactional producers pass, because `Broker::admit_producer` has applied the limit before their grant.
    pub fn check_limit(&self, header: &BatchHeader, max_ids: usize) -> Result<(), BatchRefusal> {
        let is_new = |producer: Producer| !self.producers.contains_key(&producer.id);
        if self.is_at_limit(max_ids) && !header.is_transactional() && header.producer().is_some_and(is_new) {
            return Err(Refusal::PolicyViolation.into());
        }
        Ok(())
    }

    /// Whether the partition remembers producers, and not this one.
    pub fn knows_only_others(&self, producer: Producer) -> bool {
        !self.producers.is_empty() && !self.producers.contains_key(&producer.id)
    }

    /// Whether `max_ids` producers or more are known. 0 means no limit.
    pub fn is_at_limit(&self, max_ids: usize) -> bool {
        max_ids > 0 && self.producers.len() >= max_ids
    }

    /// Advances the log end and the producer's entry over a new or replayed batch, which may open a transaction.
    pub(super) fn apply_batch(&mut self, header: &BatchHeader, now: Now) {
        self.log_end = self.log_end.max(header.next_offset());
        let Some(producer) = header.producer() else { return };
        let entry = self.producers.entry(producer.id).or_insert_with(|| ProducerEntry::new(producer.epoch, now));
        entry.set_epoch(producer.epoch);
        entry.arrived = now;
        if header.base_sequence >= 0 {
            entry.recent.push(RetainedBatch {
                last_sequence: header.last_sequence(),
                last_offset: header.last_offset(),
                offset_delta: header.last_offset_delta,
                arrived_wall_ms: now.wall_ms,
                is_committed: false,
            });
        }
        // A batch that compaction has emptied belongs to a finished transaction (T-550, T-555).
        if header.is_transactional() && header.count > 0 && entry.open.is_none() {
            entry.open = Some(header.base_offset);
            let grant = self.grants.get(producer.id).map(|known| &known.grant);
            let began = grant.filter(|grant| grant.producer == producer).map(|grant| grant.started_wall_ms);
            self.open.begin(producer, header.base_offset, began.map_or(now.wall_ms, |began| began.min(now.wall_ms)));
        }
    }

    /// Lets the owner record batches that it refuses before they reach [`Self::admit`].
    pub fn pending_retries(&mut self) -> &mut PendingRetries {
        &mut self.pending_retries
    }
}

/// Refuses a transactional batch whose sequences match one that is neither in the open transaction nor committed
/// (T-377 R). It may hold new records, which would be acknowledged and never stored: librdkafka reuses sequences after
/// an abort if it has not seen their acknowledgments, and another user may have sent them before the first grant.
fn check_duplicate(entry: &ProducerEntry, header: &BatchHeader, stored: &RetainedBatch) -> Result<(), Refusal> {
    let is_open = entry.open.is_some_and(|first| stored.last_offset >= first);
    let is_copy = !header.is_transactional() || is_open || stored.is_committed || is_in(Bug::AbortedBatchRepeated);
    if is_copy { Ok(()) } else { Err(Refusal::OutOfOrderSequence) }
}

/// Checks a batch that is not a duplicate against the seal, the sequence and the producer's open transaction.
fn check_writer(
    entry: Option<&ProducerEntry>,
    header: &BatchHeader,
    grant_state: Option<GrantState>,
    protocol: TxnProtocol,
) -> Result<(), BatchRefusal> {
    let open = entry.and_then(|entry| entry.open.map(|_| entry.epoch));
    match grant_state {
        Some(GrantState::Sealed) => return Err(BatchRefusal::Deciding),
        // This is defensive, because a grant follows the previous transaction's markers. A batch must never join a
        // transaction of another epoch.
        Some(GrantState::Open) if open.is_some_and(|epoch| epoch != header.producer_epoch) => {
            return Err(BatchRefusal::Deciding);
        }
        Some(GrantState::Open) | None => {}
    }
    let opens = grant_state.filter(|_| open.is_none()).map(|_| protocol);
    check_sequence(entry, header, opens)?;
    if grant_state.is_none() && open.is_some() {
        return Err(Refusal::InvalidTxnState.into());
    }
    Ok(())
}

/// Refuses an epoch below the producer's latest one (T-353).
fn check_epoch(entry: Option<&ProducerEntry>, epoch: Epoch) -> Result<(), Refusal> {
    match entry {
        Some(entry) if epoch < entry.epoch => Err(Refusal::InvalidProducerEpoch),
        Some(_) | None => Ok(()),
    }
}

/// Checks that the batch starts with the next sequence (T-354, T-355). `opens` is set if the batch opens a transaction
/// here. The caller has already handled duplicates and lower epochs.
pub(super) fn check_sequence(
    entry: Option<&ProducerEntry>,
    header: &BatchHeader,
    opens: Option<TxnProtocol>,
) -> Result<(), Refusal> {
    let expected = match entry {
        Some(entry) if entry.epoch >= 0 => {
            let newest = entry.recent.newest().filter(|_| entry.epoch == header.producer_epoch);
            newest.map_or(0, |batch| add_sequence(batch.last_sequence, 1))
        }
        // The producer's state may have expired, so any sequence is accepted. An epoch that was created for this
        // transaction must still start at 0.
        Some(_) | None => match opens {
            Some(TxnProtocol::EpochPerTransaction) => 0,
            Some(TxnProtocol::Classic) | None => return Ok(()),
        },
    };
    if header.base_sequence == expected { Ok(()) } else { Err(Refusal::OutOfOrderSequence) }
}
