//! What the cleaner and a partition's owner say to each other.

use oncelog_engine::compaction::LastWrite;
use oncelog_engine::{Offset, SortedMap};
use oncelog_store::StoreError;
use oncelog_store::log::{CompactionChange, LogReader};
use std::fmt;
use std::sync::mpsc::Sender;

/// A job's request to an owner. A partition that cannot serve it drops it, and the job then ends.
#[derive(Debug)]
pub enum CompactionRequest {
    /// Makes the sealed segments safe to rewrite. With `rolls`, the active segment is sealed first.
    Prepare {
        rolls: bool,
        to: Sender<CompactionAnswer>,
    },
    Apply {
        change: Box<CompactionChange>,
        to: Sender<CompactionAnswer>,
    },
}

/// An owner's answer. An unused change returns to the job, so that the owner does not wait for its files to be removed.
#[derive(Debug)]
pub enum CompactionAnswer {
    Prepared(PreparedCompaction),
    Applied,
    /// A backup is copying the files.
    Later(Box<CompactionChange>),
    /// The change failed, or without an error, the log is no longer the one that the pass has read.
    Refused(Box<CompactionChange>, Option<StoreError>),
}

pub struct PreparedCompaction {
    pub reader: LogReader,
    /// The last stable offset.
    pub stable: Offset,
    /// Below this offset all transactions are complete, and a power cut changes nothing about that.
    pub durably_stable: Offset,
    pub producers: SortedMap<i64, LastWrite>,
}

impl fmt::Debug for PreparedCompaction {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Prepared").field("stable", &self.stable).finish_non_exhaustive()
    }
}
