//! What a partition's owner is sent.

use bytes::Bytes;

use crate::engine::batch::check::TimestampType;
use crate::engine::batch::{Header, marker};
use crate::engine::log::{Retention, SegmentSettings};
use crate::engine::partition::{AdminMarker, Grant, MarkerRequest};
use crate::engine::{Offset, ReplyTo, TransactionalId};

/// To a partition's owner.
#[derive(Debug)]
pub enum PartitionMessage {
    /// Store one batch.
    Append(Box<Append>),
    /// A batch was refused on its way here, and its producer may send it again.
    Missed(Box<Header>),
    /// A transaction may write here.
    Grant(Grant),
    /// Close a transaction's permission, at this place of the mailbox.
    Seal {
        /// Its id.
        id: TransactionalId,
        /// Its producer id.
        producer_id: i64,
        /// Its number.
        number: u64,
        /// Which gather asks.
        round: u64,
    },
    /// No decision came of the seal: the permission is open again.
    Unseal {
        /// Its producer id.
        producer_id: i64,
        /// Its number.
        number: u64,
    },
    /// Write these markers; all of one commit travel in one message.
    WriteMarkers(Vec<(u64, MarkerRequest)>),
    /// Write a marker that a tool asks for; the coordinator has nothing against it.
    AdminMarker {
        /// The marker.
        mark: AdminMarker,
        /// Who waits.
        to: ReplyTo,
    },
    /// DescribeProducers.
    Describe(ReplyTo),
    /// The topic wants its logs kept otherwise, from the next append on.
    Configure(PartitionConfig),
    /// Let go what has expired, by what the topic wants when this is read: the sweep may have looked before a change.
    ApplyRetention,
    /// DeleteRecords: everything below this offset goes; -1 for all that readers may have.
    DeleteRecords {
        /// The first offset that stays.
        offset: Offset,
        /// Who waits.
        to: ReplyTo,
    },
    /// The log is on disk up to a snapshot's place: the snapshot is to be written, then the log start moved.
    Trim(Box<Trim>),
    /// A new log start is on disk: what lies below it goes.
    LogStartStored {
        /// The log start.
        log_start: Offset,
        /// Who waits.
        to: Option<ReplyTo>,
    },
    /// A new log start found no room: everything stays as it is.
    LogStartRefused {
        /// Who waits.
        to: Option<ReplyTo>,
    },
    /// Remove more files of segments that have left the log.
    Unlink,
    /// Make the partition ready to be read.
    Load,
    /// Its topic is deleted.
    Drop,
    /// Write what a clean stop writes.
    Close,
}

impl PartitionMessage {
    /// The bytes that it appends, if it asks nothing else of the disk.
    #[must_use]
    pub fn light_bytes(&self) -> Option<usize> {
        match self {
            Self::Grant(_) | Self::Seal { .. } | Self::Unseal { .. } | Self::Missed(_) => Some(0),
            Self::Append(append) => Some(append.batch.len()),
            Self::WriteMarkers(orders) => Some(orders.len() * marker::MARKER_BYTES),
            Self::AdminMarker { .. }
            | Self::Describe(_)
            | Self::Configure(_)
            | Self::ApplyRetention
            | Self::DeleteRecords { .. }
            | Self::Trim(_)
            | Self::LogStartStored { .. }
            | Self::LogStartRefused { .. }
            | Self::Unlink
            | Self::Load
            | Self::Drop
            | Self::Close => None,
        }
    }
}

/// How a topic wants its partitions' logs kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionConfig {
    /// Segment and index settings in effect.
    pub log: SegmentSettings,
    /// Whose timestamps the topic keeps.
    pub timestamp_type: TimestampType,
    /// What goes by age or size, if anything does.
    pub retention: Option<Retention>,
}

/// A log start on its way up over whole segments. What is known of producers must outlive their records (T-542), so a
/// snapshot comes first.
#[derive(Debug)]
pub struct Trim {
    /// The new log start.
    pub log_start: Offset,
    /// The producers.
    pub snapshot: Vec<u8>,
    /// The log end that the snapshot stands for.
    pub at: Offset,
    /// Who waits.
    pub to: Option<ReplyTo>,
}

/// One batch on its way into a partition.
#[derive(Debug)]
pub struct Append {
    /// Who waits; nobody with acks=0.
    pub to: Option<ReplyTo>,
    /// The batch's header, checked.
    pub header: Header,
    /// Its bytes, exactly one batch.
    pub batch: Bytes,
    /// The transactional id that the request named.
    pub id: Option<TransactionalId>,
    /// Whether the answer must wait for the disk: acks=all; transactional batches always do.
    pub durable: bool,
    /// Whose timestamps the topic keeps.
    pub timestamp_type: TimestampType,
}
