//! What happens to a transaction, moment by moment, told to whoever keeps traces of them.
//!
//! Owners only say that a moment has come. They do not wait for whoever listens, and nothing they do depends on it.

use crate::engine::txn::end::EndCause;
use crate::engine::{Outcome, PartitionId, Producer, TopicName, TransactionalId};
use crate::metrics::FencingReason;
use crate::runtime::messages::MarkerStatus;

/// A moment in the life of a transaction, told when it has come.
#[derive(Debug, Clone, Copy)]
pub enum Moment<'a> {
    /// It has begun, or was found open by a start; that is stored.
    Begun {
        /// Its number.
        number: u64,
        /// Whose.
        id: &'a TransactionalId,
        /// Who holds the id.
        producer: Producer,
        /// When it began, by the wall clock, if that was before this moment.
        found_since_wall_ms: Option<i64>,
    },
    /// Somebody wants it to end; its partitions are being sealed.
    EndRequested {
        /// Its number.
        number: u64,
        /// How it is to end.
        outcome: Outcome,
        /// Why.
        cause: EndCause,
    },
    /// All of it that lies in this partition is on disk.
    Sealed {
        /// Its number.
        number: u64,
        /// Where.
        part: PartitionId,
    },
    /// No decision came of the gather: there was no room for it, or it was void.
    Undone {
        /// Its number.
        number: u64,
    },
    /// The decision is stored; on disk it is when its first marker is asked for.
    Decided {
        /// Its number.
        number: u64,
        /// What is owed, if a marker is.
        debt: Option<u64>,
        /// How it ended.
        outcome: Outcome,
        /// Why.
        cause: EndCause,
        /// Where it was; no more than [`MAX_NAMED_PARTITIONS`].
        places: &'a [NamedPartition],
        /// In how many partitions.
        partitions: usize,
    },
    /// A partition has the order for its marker: the decision is on disk.
    MarkerRequested {
        /// For which debt.
        debt: u64,
        /// Where.
        part: PartitionId,
    },
    /// The marker is in the log's file.
    MarkerAppended {
        /// For which debt.
        debt: u64,
        /// Where.
        part: PartitionId,
    },
    /// The coordinator heard how it went with a marker.
    MarkerReported {
        /// For which debt.
        debt: u64,
        /// Where.
        part: PartitionId,
        /// How it went.
        result: MarkerStatus,
    },
    /// Nothing more is to come: every marker is on disk, but for those of damaged partitions that were given up.
    Finished {
        /// Which debt is paid.
        debt: u64,
    },
    /// A producer of the id was fenced.
    Fenced {
        /// Whose id.
        id: &'a TransactionalId,
        /// The producer that holds it no longer.
        old: Producer,
        /// Who holds it, or what fences at the partitions.
        new: Producer,
        /// Why.
        reason: FencingReason,
    },
}

/// Partitions of a transaction that are told of one by one.
pub const MAX_NAMED_PARTITIONS: usize = 256;

/// A partition by its names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedPartition {
    /// Its id.
    pub part: PartitionId,
    /// Its topic.
    pub topic: TopicName,
    /// Its index in the topic.
    pub index: i32,
}

/// Keeps traces of transactions. Called by owners in the middle of their turns, so it must not wait.
pub trait TxnTracer: Send + Sync {
    /// A moment has come.
    fn note(&self, moment: &Moment<'_>);

    /// Whether this transaction is followed: nothing is gathered for one that is not.
    fn follows(&self, number: u64) -> bool;

    /// The trace of the id's latest transaction, as log lines name it, while there is one.
    fn trace_id(&self, id: &TransactionalId) -> Option<String>;
}
