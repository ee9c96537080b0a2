//! What a partition knows: its log's ends, its producers, the transactions open on it and who may write them.
//!
//! Everything here follows from the batches of the log, except the grants, which the coordinator gives again when a
//! partition is loaded. The owner lets a turn's batches in one by one, which moves this state, and then writes their
//! bytes at once; should that write fail, it takes the state from the disk again, so nobody learns what was not stored.

mod grants;
mod markers;
mod open;
mod producers;
mod replay;
mod retries;
mod snapshot;

pub use grants::Grant;
pub use markers::{AdminMarker, AppendedMarker, MarkerRequest, MarkerStep};
pub use open::{Aborted, OpenTransaction};
pub use producers::{RETAINED_BATCHES, TxnProtocol};
pub use retries::PendingRetries;
pub use snapshot::{EMPTY_SNAPSHOT_BYTES, InvalidSnapshot};

use grants::{GrantEntry, GrantState, Grants};
use open::OpenTxns;
use producers::{ProducerEntry, Producers, RetainedBatch, check_epoch, check_sequence};

use crate::engine::batch::Header;
use crate::engine::{Epoch, Now, Offset, Producer, Refusal, TransactionalId};

/// One partition's state, without its bytes.
#[derive(Debug, Clone)]
pub struct Partition {
    log_start: Offset,
    log_end: Offset,
    producers: Producers,
    open: OpenTxns,
    grants: Grants,
    pending_retries: PendingRetries,
}

/// A batch that may be acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    /// It was given the offsets from here on; its bytes are to be written.
    Append {
        /// Offset of its first record.
        base_offset: Offset,
    },
    /// It is stored already, maybe not yet synced: to be answered once the high watermark has passed it (T-352).
    Duplicate {
        /// Offset of the first record then.
        base_offset: Offset,
        /// Offset of the last record then.
        last_offset: Offset,
        /// When it arrived: the LogAppendTime to answer on topics that have it, and only there (T-352 R).
        arrived_wall_ms: i64,
    },
}

/// A batch that was not let in, and changed nothing that is stored (T-359, X-95).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NotAdmitted {
    /// For good.
    Refused(Refusal),
    /// The producer has no permission here: the coordinator knows why, and its answer is the client's (T-373).
    Unverified,
    /// The end of its transaction is being decided, or the marker of an earlier one is on its way: the client is told
    /// what it would be for CONCURRENT_TRANSACTIONS (X-98, T-373).
    Deciding,
}

impl From<Refusal> for NotAdmitted {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

/// A producer as tools are shown it (T-830).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerState {
    /// The producer id.
    pub id: i64,
    /// The newest epoch that wrote.
    pub epoch: Epoch,
    /// Sequence of its newest record, -1 for none of this epoch.
    pub last_sequence: i32,
    /// When its newest batch or marker arrived, milliseconds since 1970.
    pub last_timestamp: i64,
    /// Of its newest marker, -1 before the first.
    pub coordinator_epoch: i32,
    /// First offset of its open transaction.
    pub current_txn_start: Option<Offset>,
}

impl Partition {
    /// A partition of which no producer is known yet.
    #[must_use]
    pub fn new(log_start: Offset, log_end: Offset) -> Self {
        Self {
            log_start,
            log_end,
            producers: Producers::new(),
            open: OpenTxns::default(),
            grants: Grants::default(),
            pending_retries: PendingRetries::default(),
        }
    }

    /// Offset of the first record that may be read.
    #[must_use]
    pub fn log_start(&self) -> Offset {
        self.log_start
    }

    /// Offset that the next record gets.
    #[must_use]
    pub fn log_end(&self) -> Offset {
        self.log_end
    }

    /// The log's end as its files have it: at a start, when nothing after a snapshot had to be replayed.
    pub fn set_log_end(&mut self, log_end: Offset) {
        self.log_end = self.log_end.max(log_end);
    }

    /// Moves the log start up. What is known of producers stays (T-542), and so do open transactions (T-541).
    pub fn set_log_start(&mut self, log_start: Offset) {
        self.log_start = self.log_start.max(log_start);
    }

    /// Lets a client's batch in, or says why not. `txn` is the transactional id of the request's header. The batch has
    /// passed `batch::check`.
    ///
    /// On [`Admission::Append`] the log end has moved over the batch, and sequences and open transactions with it.
    ///
    /// # Errors
    /// [`NotAdmitted`]; nothing has changed then, but that later batches of an unknown producer wait for this one.
    pub fn admit(
        &mut self,
        header: &Header,
        txn: Option<&TransactionalId>,
        now: Now,
    ) -> Result<Admission, NotAdmitted> {
        match self.check_batch(header, txn, now) {
            Ok(Some(batch)) => Ok(Admission::Duplicate {
                base_offset: batch.base_offset(),
                last_offset: batch.last_offset,
                arrived_wall_ms: batch.arrived_wall_ms,
            }),
            Ok(None) => {
                let base_offset = self.log_end;
                self.apply_batch(&Header { base_offset, ..*header }, now);
                self.pending_retries.remove(header.producer_id);
                Ok(Admission::Append { base_offset })
            }
            Err(why) => {
                if matches!(why, NotAdmitted::Unverified | NotAdmitted::Deciding) {
                    self.pending_retries.record(header, now);
                }
                Err(why)
            }
        }
    }

    /// The batch that this one repeats, if it does.
    fn check_batch(
        &mut self,
        header: &Header,
        txn: Option<&TransactionalId>,
        now: Now,
    ) -> Result<Option<RetainedBatch>, NotAdmitted> {
        let Some(producer) = header.producer() else { return Ok(None) };
        let entry = self.producers.get(&producer.id);
        check_epoch(entry, producer.epoch)?;
        let permission = self.check_grant(header, producer, txn)?;
        if let Some(batch) = entry.and_then(|entry| entry.duplicate_of(header)) {
            return Ok(Some(*batch));
        }
        check_writer(entry, header, permission)?;
        if entry.is_none() && self.pending_retries.holds_back(header, now) {
            return Err(Refusal::OutOfOrderSequence.into());
        }
        Ok(None)
    }

    /// Batches that were refused before this partition could judge them.
    pub fn pending_retries(&mut self) -> &mut PendingRetries {
        &mut self.pending_retries
    }

    /// The permission that a transactional batch needs; `None` for another batch, which needs none.
    fn check_grant(
        &self,
        header: &Header,
        producer: Producer,
        txn: Option<&TransactionalId>,
    ) -> Result<Option<GrantState>, NotAdmitted> {
        if !header.is_transactional() {
            return Ok(None);
        }
        let Some(GrantEntry { grant, state }) = self.grants.get(producer.id) else {
            return Err(NotAdmitted::Unverified);
        };
        if producer.epoch < grant.producer.epoch {
            return Err(Refusal::InvalidProducerEpoch.into());
        }
        if txn != Some(&grant.txn) {
            return Err(Refusal::InvalidProducerIdMapping.into());
        }
        if producer.epoch > grant.producer.epoch {
            return Err(NotAdmitted::Unverified);
        }
        Ok(Some(*state))
    }

    /// Adds a batch that is to be stored, or is: the log end, its producer's entry, and the transaction it may open.
    fn apply_batch(&mut self, header: &Header, now: Now) {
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
            });
        }
        // What compaction left as a header belongs to a transaction that is over (T-550, T-555).
        if header.is_transactional() && header.count > 0 && entry.open.is_none() {
            entry.open = Some(header.base_offset);
            let grant = self.grants.get(producer.id).map(|known| &known.grant);
            let began = grant.filter(|grant| grant.producer == producer).map(|grant| grant.started_wall_ms);
            self.open.begin(producer, header.base_offset, began.map_or(now.wall_ms, |began| began.min(now.wall_ms)));
        }
    }

    /// Takes the coordinator's permission for a transaction. A repeat changes nothing. What the log already holds of the
    /// transaction was found by a start, or by a reload, which do not know when it began.
    pub fn grant(&mut self, grant: Grant) {
        if self.producers.get(&grant.producer.id).is_some_and(|entry| entry.epoch == grant.producer.epoch) {
            self.set_txn_start(grant.producer.id, grant.started_wall_ms);
        }
        self.grants.insert(grant);
    }

    /// The coordinator says when the transaction began that a producer has open here.
    pub fn set_txn_start(&mut self, producer_id: i64, wall_ms: i64) {
        if let Some(first) = self.producers.get(&producer_id).and_then(|entry| entry.open) {
            self.open.set_start(first, wall_ms);
        }
    }

    /// Closes the permission of a transaction, at this place among all that comes to the partition, and gives the log
    /// end: what of the transaction lies below it is all there is. Without such a grant there is nothing to close.
    pub fn seal(&mut self, producer_id: i64, txn_no: u64) -> Offset {
        self.grants.set_state(producer_id, txn_no, GrantState::Sealed);
        self.log_end
    }

    /// Opens the permission again: the decision could not be stored.
    pub fn unseal(&mut self, producer_id: i64, txn_no: u64) {
        self.grants.set_state(producer_id, txn_no, GrantState::Open);
    }

    /// Whether all that the producer's open transaction has written here lies below `offset`.
    #[must_use]
    pub fn is_transaction_below(&self, producer_id: i64, offset: Offset) -> bool {
        let open = self.producers.get(&producer_id).filter(|entry| entry.open.is_some());
        open.is_none_or(|entry| entry.recent.newest().is_some_and(|batch| batch.last_offset < offset))
    }

    /// First offset that is not decided, at least the log start (T-501, T-541 R). The last stable offset is the lesser
    /// of it and the high watermark.
    #[must_use]
    pub fn first_unstable(&self) -> Option<Offset> {
        self.open.earliest().map(|first| first.max(self.log_start))
    }

    /// The open transactions, earliest first.
    pub fn open_transactions(&self) -> impl Iterator<Item = OpenTransaction> {
        self.open.iter()
    }

    /// All producers that are known, by id (T-830).
    #[must_use]
    pub fn describe(&self) -> Vec<ProducerState> {
        let shown = |(id, entry): (&i64, &ProducerEntry)| ProducerState {
            id: *id,
            epoch: entry.epoch,
            last_sequence: entry.recent.newest().map_or(-1, |batch| batch.last_sequence),
            last_timestamp: entry.arrived.wall_ms,
            coordinator_epoch: entry.coordinator_epoch,
            current_txn_start: entry.open,
        };
        self.producers.iter().map(shown).collect()
    }

    /// Forgets producers of which nothing came for `expiration_ms` and that have no open transaction (T-362).
    pub fn expire(&mut self, now: Now, expiration_ms: i64) {
        self.producers.retain(|_, entry| {
            entry.open.is_some() || now.mono_ms.saturating_sub(entry.arrived.mono_ms) < expiration_ms
        });
    }

    /// Whether `max_ids` producers or more are known. 0 means no limit.
    #[must_use]
    pub fn is_at_limit(&self, max_ids: usize) -> bool {
        max_ids > 0 && self.producers.len() >= max_ids
    }

    /// Checks that there is room for the batch's producer. No producer is evicted for it, because the retries of that
    /// one would then be stored twice. Transactional producers always pass: the coordinator limits their number, and
    /// their markers have to be written in any case.
    ///
    /// # Errors
    /// `PolicyViolation` for a new idempotent producer at the limit.
    pub fn check_limit(&self, header: &Header, max_ids: usize) -> Result<(), NotAdmitted> {
        let is_new = |producer: Producer| !self.producers.contains_key(&producer.id);
        if self.is_at_limit(max_ids) && !header.is_transactional() && header.producer().is_some_and(is_new) {
            return Err(Refusal::PolicyViolation.into());
        }
        Ok(())
    }

    /// Keeps batches without the transactional flag, which need no right on a transactional id, away from the epoch and
    /// the sequences of a transactional producer. Kafka does not check this.
    ///
    /// # Errors
    /// `InvalidTxnState` for such a batch under a producer id that has a grant or a marker here. One that came earlier
    /// cannot be recognised, so a transactional batch may repeat only a batch of its own transaction and otherwise gets
    /// `OutOfOrderSequence`: it would be acknowledged without being stored.
    pub fn check_ownership(&self, header: &Header, txn: Option<&TransactionalId>) -> Result<(), NotAdmitted> {
        let Some(producer) = header.producer() else { return Ok(()) };
        let entry = self.producers.get(&producer.id);
        if !header.is_transactional() {
            let has_marker = entry.is_some_and(|entry| entry.coordinator_epoch >= 0);
            if has_marker || self.grants.get(producer.id).is_some() {
                return Err(Refusal::InvalidTxnState.into());
            }
        } else if let Some(entry) = entry
            && let Some(stored) = entry.duplicate_of(header)
            && entry.open.is_none_or(|first| stored.last_offset < first)
            && self.check_grant(header, producer, txn).is_ok()
        {
            return Err(Refusal::OutOfOrderSequence.into());
        }
        Ok(())
    }

    /// How many producers are known.
    #[must_use]
    pub fn producer_count(&self) -> usize {
        self.producers.len()
    }
}

/// The rules that a batch must pass which is no repeat: seal, sequence, and whose transaction is open.
fn check_writer(
    entry: Option<&ProducerEntry>,
    header: &Header,
    permission: Option<GrantState>,
) -> Result<(), NotAdmitted> {
    let open = entry.and_then(|entry| entry.open.map(|_| entry.epoch));
    match permission {
        Some(GrantState::Sealed) => return Err(NotAdmitted::Deciding),
        // A transaction is granted when the markers of the one before are appended, so this is but caution: nothing
        // may ever join a transaction of another epoch.
        Some(GrantState::Open) if open.is_some_and(|epoch| epoch != header.producer_epoch) => {
            return Err(NotAdmitted::Deciding);
        }
        Some(GrantState::Open) | None => {}
    }
    let opens = permission.filter(|_| open.is_none()).map(|_| TxnProtocol::Classic);
    check_sequence(entry, header, opens)?;
    if permission.is_none() && open.is_some() {
        return Err(Refusal::InvalidTxnState.into());
    }
    Ok(())
}

#[cfg(test)]
mod tests;
