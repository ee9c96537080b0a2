//! Transactions that the broker has aborted although their producer may still commit them (T-620 to T-623).
//!
//! ```text
//! timeout or operator           the commit arrives          a replay commits
//! ───────────────────→ Aborted ─────────────────────→ Lost ──────────────────→ Replayed
//! ```
//!
//! An application such as Flink counts records as written before it commits them, and never writes them again. Only a
//! *replay* brings them back: it copies their batches into a new transaction, whose id is that of the lost commit's number.
//!
//! An application that sends offsets reads its input again. Its transaction is forgotten once the group has committed them (T-624).

use crate::batch::{BatchHeader, add_sequence};
use crate::coordinator::OffsetKey;
use crate::known_bugs::{Bug, is_in};
use crate::{Offset, PartitionId, Producer, TransactionalId};

/// Begins the transactional ids of replays, which no client may take.
const REPLAY_PREFIX: &str = "__replay-";

/// The memory of a kept transaction with its indexes, and of each of its partitions and offsets. Startup holds their rows too.
const TXN_BYTES: usize = 384;
const PART_BYTES: usize = 64;
const OFFSET_BYTES: usize = 96;

/// Where a transaction's records are in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TxnRecordRange {
    None,
    /// The offsets of the first and the last one. Other producers' records may lie between them.
    Between {
        first: Offset,
        last: Offset,
    },
    /// The partition was damaged or deleted when the transaction ended.
    Unknown,
}

/// An offset that a transaction had staged when it was aborted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AbortedOffset {
    pub key: OffsetKey,
    pub offset: Offset,
    /// The position of the abort in the order of all offset writes. Release 0.4.0 stored that of the offset.
    pub order: u64,
}

/// A transaction that ended without its producer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnfinishedTxn {
    pub id: TransactionalId,
    /// The producer of its batches. The abort has raised the epoch, so no other transaction of it can follow.
    pub producer: Producer,
    pub started_wall_ms: i64,
    pub aborted_wall_ms: i64,
    /// Whether its application reads the input again. It does not once a plain commit has overtaken the offsets.
    pub has_offsets: bool,
    /// It can be empty despite `has_offsets`: the producer had only added the group, a plain commit may have overtaken
    /// the offsets before a restart, or release 0.3.0 wrote the row.
    pub offsets: Vec<AbortedOffset>,
    /// The partitions in which it has or may have records.
    pub parts: Vec<(PartitionId, TxnRecordRange)>,
    pub stage: LostCommitStage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LostCommitStage {
    /// A restore has aborted it, and may have taken some of its records.
    Restored,
    /// No commit has arrived since the abort.
    Aborted(AbortedBy),
    Lost {
        commit_wall_ms: i64,
    },
    Replayed {
        commit_wall_ms: i64,
        replayed_wall_ms: i64,
    },
}

/// A takeover is not among these, because the new producer usually repeats the work of the old one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AbortedBy {
    Timeout,
    Operator,
}

/// Why a transaction is not replayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplayRefusal {
    Restored,
    NoCommit,
    Replayed,
    HasOffsets,
    /// Not all of its records are in this partition any more.
    Gone(PartitionId),
}

impl UnfinishedTxn {
    pub fn is_lost(&self) -> bool {
        matches!(self.stage, LostCommitStage::Lost { .. })
    }

    /// Whether its records may be missing for good unless an operator acts.
    pub fn may_need_operator(&self) -> bool {
        !self.has_offsets && !matches!(self.stage, LostCommitStage::Replayed { .. })
    }

    pub fn bytes(&self) -> usize {
        let id_bytes = self.id.as_str().len().saturating_mul(2);
        let mut bytes = TXN_BYTES.saturating_add(id_bytes).saturating_add(self.parts.len().saturating_mul(PART_BYTES));
        for aborted in &self.offsets {
            let group_bytes = aborted.key.group.as_str().len().saturating_mul(2);
            bytes = bytes.saturating_add(OFFSET_BYTES).saturating_add(group_bytes);
        }
        bytes
    }

    /// Checks all that can be told without reading the records (T-622). An application that has sent offsets reads its input
    /// again, so a replay of its transaction has to be `forced`.
    pub fn check_replay(&self, forced: bool) -> Result<(), ReplayRefusal> {
        match self.stage {
            LostCommitStage::Restored => Err(ReplayRefusal::Restored),
            LostCommitStage::Aborted(_) => Err(ReplayRefusal::NoCommit),
            LostCommitStage::Replayed { .. } => Err(ReplayRefusal::Replayed),
            LostCommitStage::Lost { .. } if self.has_offsets && !forced => Err(ReplayRefusal::HasOffsets),
            LostCommitStage::Lost { .. } => Ok(()),
        }
    }
}

pub fn replay_id(number: u64) -> TransactionalId {
    format!("{REPLAY_PREFIX}{number}").into()
}

/// Returns the number of the lost commit that a transaction of this id replays.
pub fn replayed_by(id: &TransactionalId) -> Option<u64> {
    id.as_str().strip_prefix(REPLAY_PREFIX)?.parse().ok()
}

/// Picks a transaction's batches from those of one partition, and notices if retention, compaction or a repair has
/// taken any. Sequence numbers have no gaps, and the offsets of both ends are known.
#[derive(Debug)]
pub struct TxnBatchPicker {
    producer: Producer,
    last: Offset,
    next: Expected,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expected {
    First(Offset),
    Sequence(i32),
    Nothing,
    /// A batch is missing.
    Gap,
}

impl TxnBatchPicker {
    pub fn new(producer: Producer, first: Offset, last: Offset) -> Self {
        Self { producer, last, next: Expected::First(first) }
    }

    /// Whether the batch is one of the transaction. It must be shown all batches from the first to the last offset.
    pub fn picks(&mut self, header: &BatchHeader) -> bool {
        if header.producer() != Some(self.producer) || !header.is_transactional() || header.is_control() {
            return false;
        }
        let follows = match self.next {
            Expected::First(offset) => header.base_offset == offset,
            Expected::Sequence(sequence) => header.base_sequence == sequence,
            Expected::Nothing | Expected::Gap => false,
        };
        let is_whole = header.count == header.last_offset_delta.saturating_add(1);
        self.next = match follows && is_whole {
            false => Expected::Gap,
            true if header.last_offset() == self.last => Expected::Nothing,
            true => Expected::Sequence(add_sequence(header.last_sequence(), 1)),
        };
        header.count > 0
    }

    pub fn has_all(&self) -> bool {
        self.next == Expected::Nothing || is_in(Bug::ReplayOfRemains)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::samples::header;

    #[test]
    fn a_missing_batch_is_noticed() {
        let producer = Producer { id: 7, epoch: 3 };
        // A batch has two offsets, and is given by its offset, its epoch, its sequence and its number of records.
        for (what, batches, picked, has_all) in [
            ("all", &[(10, 3, 4, 2), (12, 2, 0, 2), (14, 3, 6, 2), (18, 3, 8, 2)][..], 3, true),
            ("sequences wrap", &[(10, 3, i32::MAX - 1, 2), (18, 3, 0, 2)], 2, true),
            ("no first", &[(14, 3, 6, 2), (18, 3, 8, 2)], 2, false),
            ("no middle", &[(10, 3, 4, 2), (18, 3, 8, 2)], 2, false),
            ("no last", &[(10, 3, 4, 2), (14, 3, 6, 2)], 2, false),
            ("emptied", &[(10, 3, 4, 2), (18, 3, 6, 0)], 1, false),
            ("thinned", &[(10, 3, 4, 1), (18, 3, 6, 2)], 2, false),
            ("nothing", &[], 0, false),
        ] {
            let mut picker = TxnBatchPicker::new(producer, 10, 19);
            let stored = batches.iter().map(|&(base_offset, producer_epoch, base_sequence, count)| BatchHeader {
                attributes: 0x10,
                producer_id: producer.id,
                base_offset,
                producer_epoch,
                base_sequence,
                count,
                ..header(2)
            });
            assert_eq!(stored.filter(|header| picker.picks(header)).count(), picked, "{what}");
            assert_eq!(picker.has_all(), has_all, "T-622: {what}");
        }
    }
}
