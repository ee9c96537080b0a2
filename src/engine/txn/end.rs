//! The end of a transaction: what EndTxn is told, and the one step that every end goes through.
//!
//! What a decision still owes: one marker in each partition of the transaction.
//!
//! An owed row is stored in the same commit as its decision and outlives any crash. What there is to do is read off
//! it, before and after a restart alike; doing it twice does no harm.

use std::collections::BTreeMap;

use super::{Ongoing, Txn, TxnState};
use crate::engine::coordinator::offsets::{OffsetKey, StoredOffset};
use crate::engine::partition::MarkerRequest;
use crate::engine::{Now, Offset, Outcome, PartitionId, Producer, Refusal, TransactionalId};

/// Why a transaction ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum EndCause {
    /// Its producer said so; the epoch stays (T-404).
    Client,
    /// A new owner took the id; the epoch rises so that the old one is fenced at each partition by the marker (T-141).
    NewOwner,
    /// It outlived its timeout (T-603).
    Timeout,
    /// An operator's tool wrote a marker into one of its partitions: then all of it ends, and its producer is fenced.
    Admin,
}

/// What an EndTxn of the classic protocol meets (T-253).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndCheck {
    /// The transaction is open: gather the seals and decide.
    Decide,
    /// This very decision was taken and carried out before: success (T-253 repeat).
    Repeated,
    /// A decision is being carried out: the same one waits a bounded time for it, then both are told
    /// ConcurrentTransactions (T-020; the order's own sentences).
    InProgress {
        /// Whether it is the decision asked for.
        same: bool,
    },
}

/// Judges an EndTxn. `owed`: whether markers of the id's last decision are still to be written.
///
/// # Errors
/// As [`Txn::check_producer`], before anything else; `InvalidTxnState` if nothing was begun or the other decision was
/// carried out.
pub fn check_end(txn: &Txn, claimed: Producer, asked: Outcome, owed: bool) -> Result<EndCheck, Refusal> {
    txn.check_producer(claimed)?;
    match txn.state {
        TxnState::Empty => Err(Refusal::InvalidTxnState),
        TxnState::Ongoing(_) => Ok(EndCheck::Decide),
        TxnState::Ended { outcome, .. } if owed => Ok(EndCheck::InProgress { same: outcome == asked }),
        TxnState::Ended { outcome, .. } if outcome == asked => Ok(EndCheck::Repeated),
        TxnState::Ended { .. } => Err(Refusal::InvalidTxnState),
    }
}

/// A decision taken: the id's next value, and what was open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndStep {
    /// The value to store.
    pub next: Txn,
    /// What every marker carries: the producer's own epoch, or one more where it is to be fenced (T-404).
    pub marker: Producer,
    /// The transaction that ended.
    pub was: Ongoing,
}

/// Ends transaction `number` of the id, judged on the state as it is now: a seal gathered for an earlier one is void.
///
/// # Errors
/// `InvalidTxnState` if that transaction is not open any more.
pub fn end(txn: &Txn, number: u64, outcome: Outcome, cause: EndCause, now: Now) -> Result<EndStep, Refusal> {
    let was = txn.ongoing().filter(|ongoing| ongoing.number == number).ok_or(Refusal::InvalidTxnState)?.clone();
    let (epoch, last_epoch) = match cause {
        EndCause::Client => (txn.producer.epoch, txn.last_epoch),
        EndCause::NewOwner | EndCause::Timeout | EndCause::Admin => (txn.producer.epoch.saturating_add(1), -1),
    };
    let marker = Producer { id: txn.producer.id, epoch };
    let next = Txn {
        producer: marker,
        last_epoch,
        state: TxnState::Ended { outcome, started_wall_ms: was.started_wall_ms },
        ..txn.with(TxnState::Empty, now)
    };
    Ok(EndStep { next, marker, was })
}

/// Longest pause between two tries of one marker, in milliseconds.
pub const RETRY_MAX_MS: i64 = 1_000;
/// First pause after a marker could not be written, in milliseconds.
pub const RETRY_FIRST_MS: i64 = 10;
/// How long a damaged partition may keep an id busy, in milliseconds; then the marker stays parked and the id is free.
pub const PARKED_TIMEOUT_MS: i64 = 5_000;

/// One ended transaction's debt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingMarkers {
    /// Whose.
    pub id: TransactionalId,
    /// The transaction's number, as its grants carry it.
    pub number: u64,
    /// What the markers carry.
    pub marker: Producer,
    /// The decision.
    pub outcome: Outcome,
    /// Each partition, with how far its marker is. `sealed_end` tells this transaction from the next one of the same
    /// epoch after a restart (storage rule 4.3).
    pub parts: BTreeMap<PartitionId, PendingMarker>,
    /// Offsets that a commit carried: stored with the decision, shown to readers once the markers are written.
    pub offsets: Vec<(OffsetKey, StoredOffset)>,
    /// Since when this process owes it, on the monotonic clock.
    pub since_mono_ms: i64,
    /// When it was decided, wall clock.
    pub decided_wall_ms: i64,
}

/// One partition's part of the debt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PendingMarker {
    /// The partition's log end when it was sealed: all of the transaction lies below.
    pub sealed_end: Offset,
    /// How far its marker is.
    pub state: MarkerState,
}

/// How far one marker is. Only `Synced` is ever relied on after a crash, and then the row is gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MarkerState {
    /// To be asked for, not before this moment of the monotonic clock, after `tries` failures.
    Due {
        /// Earliest moment.
        at_mono_ms: i64,
        /// Failures so far.
        tries: u32,
    },
    /// The partition has the letter.
    Requested {
        /// Failures so far.
        tries: u32,
    },
    /// The partition cannot take it: damaged. Kept for ever, asked again at the next start. Its id is busy for a while.
    Parked,
    /// Parked so long that its id is free again.
    Deferred,
    /// On disk, or the partition is gone.
    Synced,
}

impl PendingMarkers {
    /// Whether every marker is on disk: the row may be forgotten.
    #[must_use]
    pub fn all_synced(&self) -> bool {
        self.parts.values().all(|part| part.state == MarkerState::Synced)
    }

    /// How long it has been owed, over any restart, in milliseconds.
    #[must_use]
    pub fn age_ms(&self, now: Now) -> i64 {
        now.ms_since(self.decided_wall_ms, self.since_mono_ms)
    }

    /// Gives up on markers that have been parked long enough. True if there were any.
    pub fn defer_parked(&mut self, now_mono_ms: i64) -> bool {
        if now_mono_ms < self.since_mono_ms.saturating_add(PARKED_TIMEOUT_MS) {
            return false;
        }
        let parked = self.parts.values_mut().filter(|part| part.state == MarkerState::Parked);
        parked.map(|part| part.state = MarkerState::Deferred).count() > 0
    }

    /// Whether the transaction is over for its producer: every marker is on disk, but for
    /// those of damaged partitions that were given up.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.parts.values().all(|part| match part.state {
            MarkerState::Synced | MarkerState::Deferred => true,
            MarkerState::Parked | MarkerState::Due { .. } | MarkerState::Requested { .. } => false,
        })
    }

    /// Partitions to ask now.
    pub fn due(&self, now_mono_ms: i64) -> impl Iterator<Item = (PartitionId, PendingMarker)> + '_ {
        self.parts.iter().filter_map(move |(part, owed)| match owed.state {
            MarkerState::Due { at_mono_ms, .. } if at_mono_ms <= now_mono_ms => Some((*part, *owed)),
            MarkerState::Due { .. }
            | MarkerState::Requested { .. }
            | MarkerState::Parked
            | MarkerState::Deferred
            | MarkerState::Synced => None,
        })
    }

    /// What the partition is asked to write. `redo`: the marker may be in its log already.
    #[must_use]
    pub fn request(&self, part: &PendingMarker, coordinator_epoch: i32, redo: bool) -> MarkerRequest {
        MarkerRequest {
            producer: self.marker,
            outcome: self.outcome,
            coordinator_epoch,
            sealed_end: part.sealed_end,
            txn_no: Some(self.number),
            redo,
        }
    }

    /// The next moment at which something is due.
    #[must_use]
    pub fn deadline_mono_ms(&self) -> Option<i64> {
        let retries = self.parts.values().filter_map(|part| match part.state {
            MarkerState::Due { at_mono_ms, .. } => Some(at_mono_ms),
            MarkerState::Parked => Some(self.since_mono_ms.saturating_add(PARKED_TIMEOUT_MS)),
            MarkerState::Requested { .. } | MarkerState::Deferred | MarkerState::Synced => None,
        });
        retries.min()
    }
}

/// The stage after a failed try: doubling pauses, never a busy loop (C-135).
#[must_use]
pub fn after_failure(stage: MarkerState, now_mono_ms: i64) -> MarkerState {
    let tries = match stage {
        MarkerState::Due { tries, .. } | MarkerState::Requested { tries } => tries.saturating_add(1),
        MarkerState::Parked | MarkerState::Deferred | MarkerState::Synced => return stage,
    };
    let pause = RETRY_FIRST_MS.saturating_mul(1_i64.checked_shl(tries.saturating_sub(1).min(10)).unwrap_or(1));
    MarkerState::Due { at_mono_ms: now_mono_ms.saturating_add(pause.min(RETRY_MAX_MS)), tries }
}
