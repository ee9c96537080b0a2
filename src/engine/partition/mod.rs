//! A partition's state: log start and end, producers, open transactions and grants.
//!
//! The state can be rebuilt from the log, except for the grants, which the coordinator sends again. The owner applies a
//! turn's batches to the state one by one and then writes them together. If that write fails, it reloads the state from
//! disk, so no client observes a batch that was not stored.

mod markers;
mod open;
mod produce;
mod producers;
mod retries;
mod snapshot;

pub use markers::{AdminMarker, AppendedMarker, MarkerRequest, MarkerStep, WriteGrant};
pub use open::{AbortedTxn, OpenTransaction};
pub use produce::{AdmittedBatch, BatchRefusal};
pub use producers::{RETAINED_BATCHES, TxnProtocol};
pub use retries::{PendingRetries, RetryCause};
pub use snapshot::{EMPTY_SNAPSHOT_BYTES, InvalidSnapshot};

use markers::Grants;
use open::OpenTxns;
use producers::{ProducerEntry, Producers};

use crate::batch::{BatchHeader, marker};
use crate::compaction::LastWrite;
use crate::{Epoch, Now, Offset, SortedMap};

/// One partition's state, without its records. The methods are grouped by job:
///
/// 1. Loading: `restore` (`snapshot.rs`) reads a producer snapshot, and `replay` applies the batches after it.
/// 2. Produce (`produce.rs`): `admit` and the other checks of a batch.
/// 3. Transactions (`markers.rs`): `grant`, then `seal`, then `apply_marker`.
/// 4. Offsets, listings and the expiry of producers (this file).
#[derive(Debug, Clone)]
pub struct PartitionState {
    log_start: Offset,
    log_end: Offset,
    producers: Producers,
    open: OpenTxns,
    grants: Grants,
    pending_retries: PendingRetries,
}

/// One entry of DescribeProducers (T-830).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerState {
    pub id: i64,
    pub epoch: Epoch,
    /// The sequence of the newest record, or -1 if this epoch has none.
    pub last_sequence: i32,
    /// When the newest batch or marker arrived, in milliseconds since 1970.
    pub last_timestamp: i64,
    /// The coordinator epoch of the newest marker, or -1.
    pub coordinator_epoch: i32,
    /// The first offset of the open transaction.
    pub current_txn_start: Option<Offset>,
}

impl PartitionState {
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

    /// Applies a batch from the log during recovery, in log order and without checks (T-714). `control` holds the bytes
    /// of a control batch. Returns the index entry if the batch aborts a transaction.
    ///
    /// The log has no arrival times, so `now` is used. At worst, a producer expires late.
    pub fn replay(&mut self, header: &BatchHeader, control: Option<&[u8]>, now: Now) -> Option<AbortedTxn> {
        if !header.is_control() {
            self.apply_batch(header, now);
            return None;
        }
        self.log_end = self.log_end.max(header.next_offset());
        // A marker that compaction has emptied, or one of an unknown type, ends nothing (T-403, T-714).
        let marker = control.and_then(marker::read)?;
        let producer = header.producer()?;
        let outcome = marker.outcome?;
        let closes = self.end_transaction(producer, outcome, marker.coordinator_epoch, now);
        self.aborted_by(outcome, producer.id, closes, header.base_offset)
    }

    pub fn log_start(&self) -> Offset {
        self.log_start
    }

    /// Returns the offset that the next record gets.
    pub fn log_end(&self) -> Offset {
        self.log_end
    }

    /// Raises the log end to that of the files. Loading needs this when no batch follows the snapshot.
    pub fn set_log_end(&mut self, log_end: Offset) {
        self.log_end = self.log_end.max(log_end);
    }

    /// Raises the log start. Producers (T-542) and open transactions (T-541) are kept.
    pub fn set_log_start(&mut self, log_start: Offset) {
        self.log_start = self.log_start.max(log_start);
    }

    /// Returns the first offset of the earliest open transaction, but at least the log start (T-501, T-541 R). The last
    /// stable offset is the minimum of this and the high watermark.
    pub fn first_unstable(&self) -> Option<Offset> {
        self.open.earliest().map(|first| first.max(self.log_start))
    }

    /// Returns the open transactions, earliest first.
    pub fn open_transactions(&self) -> impl Iterator<Item = OpenTransaction> {
        self.open.iter()
    }

    /// Returns all known producers, ordered by id (T-830).
    pub fn describe(&self) -> Vec<ProducerState> {
        let describe = |(id, entry): (&i64, &ProducerEntry)| ProducerState {
            id: *id,
            epoch: entry.epoch,
            last_sequence: entry.recent.newest().map_or(-1, |batch| batch.last_sequence),
            last_timestamp: entry.arrived.wall_ms,
            coordinator_epoch: entry.coordinator_epoch,
            current_txn_start: entry.open,
        };
        self.producers.iter().map(describe).collect()
    }

    /// Returns the batch or marker that compaction must keep for each producer (T-555).
    pub fn last_writes(&self) -> SortedMap<i64, LastWrite> {
        let last = |entry: &ProducerEntry| {
            entry.recent.newest().map_or(LastWrite::Marker(entry.epoch), |batch| LastWrite::Batch(batch.last_offset))
        };
        self.producers.iter().map(|(id, entry)| (*id, last(entry))).collect()
    }

    /// Removes producers that have been idle for `expiration_ms` and have no open transaction (T-362).
    pub fn expire(&mut self, now: Now, expiration_ms: i64) {
        self.producers.retain(|_, entry| {
            entry.open.is_some() || now.mono_ms.saturating_sub(entry.arrived.mono_ms) < expiration_ms
        });
    }

    pub fn producer_count(&self) -> usize {
        self.producers.len()
    }
}

#[cfg(test)]
mod tests;
