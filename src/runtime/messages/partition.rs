//! The messages that a partition's owner receives.

use bytes::Bytes;

use oncelog_engine::batch::check::TimestampType;
use oncelog_engine::batch::{BatchHeader, marker};
use oncelog_engine::log::{RetentionLimits, SegmentSettings};
use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::partition::{AdminMarker, MarkerRequest, RetryCause, WriteGrant};
use oncelog_engine::txn::late::RequestOrigin;
use oncelog_engine::{Offset, ReplyTo, TransactionalId};
use oncelog_store::log::RecoveryPoint;

use crate::messages::CompactionRequest;

#[derive(Debug)]
pub enum PartitionMessage {
    Append(Box<AppendRequest>),
    /// A batch was refused before it reached the partition, and its producer may send it again.
    Missed(Box<BatchHeader>, RetryCause),
    /// Allows a transaction to write to the partition.
    Grant(WriteGrant),
    /// Closes the grant of transaction `number`. Batches that are after this message in the mailbox are refused.
    Seal {
        id: TransactionalId,
        producer_id: i64,
        number: u64,
        attempt: u64,
    },
    /// Reopens the grant, because the decision could not be stored.
    Unseal {
        producer_id: i64,
        number: u64,
    },
    /// Writes markers, each given with its decision id.
    WriteMarkers(Vec<(u64, MarkerRequest)>),
    /// Writes a marker for a WriteTxnMarkers request that the coordinator has validated.
    AdminMarker {
        mark: AdminMarker,
        to: ReplyTo,
    },
    /// DescribeProducers.
    Describe(ReplyTo),
    /// Applies new topic settings from the next append on.
    Configure(PartitionConfig),
    /// Deletes expired segments. The owner uses its current settings, which may have changed since the retention check.
    ApplyRetention,
    /// Nothing was appended for a while. The owner writes a recovery point if that is worth it.
    Idle,
    /// Files run short, and this partition has not used its own for a while.
    CloseFile,
    /// Deletes all records below `offset`. An offset of -1 means the high watermark.
    DeleteRecords {
        offset: Offset,
        to: ReplyTo,
    },
    /// The log is on disk up to the snapshot's offset. The owner writes the snapshot and then moves the log start.
    Trim(Box<LogTrim>),
    /// The new log start is on disk, so the data below it can be deleted.
    LogStartStored {
        log_start: Offset,
        /// The recovery point that was stored with it.
        point: Option<RecoveryPoint>,
        to: Option<ReplyTo>,
    },
    /// The new log start could not be stored because the disk is full. Nothing is deleted.
    LogStartRefused {
        to: Option<ReplyTo>,
    },
    /// Removes more files of segments that are no longer part of the log.
    Unlink,
    Compact(Box<CompactionRequest>),
    /// Opens the partition so that it can be read.
    Load,
    /// The topic was deleted.
    Drop,
    /// Prepares the files for a clean shutdown.
    Close,
}

impl PartitionMessage {
    /// Whether it makes no difference to this message if a seal of the producer overtakes it. That holds for the producer's
    /// own grant too, because the owner remembers the seal.
    pub(crate) fn may_follow_seal_of(&self, sealed: i64) -> bool {
        matches!(self, Self::Grant(_))
            || matches!(self, Self::Append(append) if append.header.producer_id != sealed)
            || matches!(self, Self::Seal { producer_id, .. } if *producer_id != sealed)
            || matches!(self, Self::WriteMarkers(all) if all.iter().all(|(_, marker)| marker.producer.id != sealed))
    }

    /// Whether the message has no effect that anybody sees before a flush.
    pub(crate) fn awaits_flush(&self) -> bool {
        matches!(self, Self::WriteMarkers(_))
            || matches!(self, Self::Append(append) if append.durable || append.header.is_transactional())
    }

    /// Returns how many bytes the message appends, or `None` if it may need other disk work.
    pub(crate) fn light_bytes(&self) -> Option<usize> {
        match self {
            Self::Grant(_) | Self::Seal { .. } | Self::Unseal { .. } | Self::Missed(..) => Some(0),
            Self::Append(append) => Some(append.batch.len()),
            Self::WriteMarkers(orders) => Some(orders.len() * marker::MARKER_BYTES),
            Self::AdminMarker { .. }
            | Self::Describe(_)
            | Self::Configure(_)
            | Self::ApplyRetention
            | Self::Idle
            | Self::CloseFile
            | Self::DeleteRecords { .. }
            | Self::Trim(_)
            | Self::LogStartStored { .. }
            | Self::LogStartRefused { .. }
            | Self::Unlink
            | Self::Compact(_)
            | Self::Load
            | Self::Drop
            | Self::Close => None,
        }
    }
}

/// The topic settings that a partition's owner needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionConfig {
    pub log: SegmentSettings,
    pub timestamp_type: TimestampType,
    /// `None` if no segments are deleted by age or size.
    pub retention: Option<RetentionLimits>,
}

/// A move of the log start past whole segments. Producer state must outlive the deleted records (T-542), so a snapshot
/// is written first.
#[derive(Debug)]
pub struct LogTrim {
    pub log_start: Offset,
    /// The encoded producer state.
    pub snapshot: Vec<u8>,
    /// The log end at which the snapshot was taken.
    pub at: Offset,
    pub to: Option<ReplyTo>,
}

/// A request to store one validated batch.
#[derive(Debug)]
pub struct AppendRequest {
    /// `None` if no reply is needed.
    pub to: Option<ReplyTo>,
    pub header: BatchHeader,
    pub batch: Bytes,
    /// The transactional id that the request named.
    pub id: Option<TransactionalId>,
    /// Whether the reply waits for the disk (acks=all). The reply to a transactional batch always does.
    pub durable: bool,
    pub timestamp_type: TimestampType,
    pub protocol: TxnProtocol,
    /// Absent for a batch that the broker itself writes.
    pub origin: Option<RequestOrigin>,
}
