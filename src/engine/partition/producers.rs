//! A partition's state for each producer: its epoch, its latest batches and its open transaction (T-350).

use crate::batch::{BatchHeader, add_sequence};
use crate::txn::late::ProduceConnections;
use crate::{Epoch, Now, Offset, SortedMap};

/// The number of batches per producer that are kept to detect duplicates (T-350).
pub const RETAINED_BATCHES: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TxnProtocol {
    /// `transaction.version` 0 and 1: one epoch for many transactions.
    Classic,
    /// `transaction.version` 2 (KIP-890): every transaction has its own epoch.
    EpochPerTransaction,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RetainedBatch {
    pub(super) last_sequence: i32,
    pub(super) last_offset: Offset,
    pub(super) offset_delta: i32,
    /// The broker's time at arrival, which is the batch's LogAppendTime.
    pub(super) arrived_wall_ms: i64,
    /// Whether its transaction is known to have committed. Snapshots leave this out, so after one is loaded a late copy is
    /// refused. Nobody waits for its answer.
    pub(super) is_committed: bool,
}

impl RetainedBatch {
    pub(super) fn base_offset(&self) -> Offset {
        self.last_offset.saturating_sub(i64::from(self.offset_delta))
    }

    /// Sequences wrap at 2^31, so the delta is subtracted by adding its negation (T-351).
    pub(super) fn base_sequence(&self) -> i32 {
        add_sequence(self.last_sequence, self.offset_delta.wrapping_neg())
    }
}

/// The newest batches of one producer and epoch, newest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct RecentBatches([Option<RetainedBatch>; RETAINED_BATCHES]);

impl RecentBatches {
    pub(super) fn push(&mut self, batch: RetainedBatch) {
        self.0.copy_within(..RETAINED_BATCHES - 1, 1);
        if let Some(first) = self.0.first_mut() {
            *first = Some(batch);
        }
    }

    pub(super) fn newest(&self) -> Option<&RetainedBatch> {
        self.iter().next()
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &RetainedBatch> {
        self.0.iter().flatten()
    }

    /// Records the commit of the transaction that began at offset `first`.
    pub(super) fn commit_from(&mut self, first: Offset) {
        self.0.iter_mut().flatten().for_each(|batch| batch.is_committed |= batch.last_offset >= first);
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProducerEntry {
    pub(super) epoch: Epoch,
    pub(super) recent: RecentBatches,
    /// The coordinator epoch of the newest marker, or -1.
    pub(super) coordinator_epoch: i32,
    /// When the newest batch or marker arrived. Idle time is measured on the monotonic clock (T-611 R).
    pub(super) arrived: Now,
    /// The first offset of the open transaction.
    pub(super) open: Option<Offset>,
    /// Snapshots keep only whether it is doubted.
    pub(super) carrier: ProduceConnections,
}

impl ProducerEntry {
    pub(super) fn new(epoch: Epoch, arrived: Now) -> Self {
        Self {
            epoch,
            recent: RecentBatches::default(),
            coordinator_epoch: -1,
            arrived,
            open: None,
            carrier: ProduceConnections::NEW,
        }
    }

    /// Adopts the epoch of a stored batch or marker. A new epoch clears the retained batches (T-356, T-408).
    pub(super) fn set_epoch(&mut self, epoch: Epoch) {
        if self.epoch != epoch {
            self.epoch = epoch;
            self.recent.clear();
            self.carrier = ProduceConnections::NEW;
        }
    }

    /// Whether late batches may make up the open transaction, and this one does not just repeat them. A client has no more
    /// batches under way than are retained, so a further one shows that it has had a response.
    pub(super) fn may_hold_late_batches_besides(&self, header: &BatchHeader) -> bool {
        let first = self.recent.iter().find(|batch| self.open == Some(batch.base_offset()));
        first.is_some() && (first != self.recent.newest() || first != self.duplicate_of(header))
    }

    /// Returns the retained batch with the same epoch and the same first and last sequence (T-352).
    pub(super) fn duplicate_of(&self, header: &BatchHeader) -> Option<&RetainedBatch> {
        if header.producer_epoch != self.epoch {
            return None;
        }
        let base = header.base_sequence;
        let last = header.last_sequence();
        self.recent.iter().find(|batch| batch.last_sequence == last && batch.base_sequence() == base)
    }
}

pub(super) type Producers = SortedMap<i64, ProducerEntry>;
