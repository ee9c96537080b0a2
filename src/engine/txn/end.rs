//! The rules for committing or aborting a transaction, which `runtime/owners/coordinator/end_txn.rs` applies.
//!
//! A transaction commits if three conditions hold, in this order:
//!
//! 1. [`check_end`]: the EndTxn has the current producer id and epoch, and a transaction is open. Version 5
//!    uses [`check_end_by_epoch`].
//! 2. Every partition is sealed, the records are durable, and no timeout, new producer or operator has requested an
//!    abort meanwhile. This involves waiting, so it is `ready_decision` in `runtime/owners/coordinator/end_txn.rs`.
//! 3. [`end`]: the same transaction is still open. Every commit and abort passes through this function.
//!
//! The decision is stored in one commit with its [`PendingMarkers`]. That row drives the remaining work, both before
//! and after a crash, and repeating the work is harmless.

use super::{LAST_EPOCH, OngoingTxn, TxnMetadata, TxnState};
use crate::coordinator::offsets::{OffsetKey, StoredOffset};
use crate::partition::{MarkerRequest, TxnProtocol};
use crate::{Now, Offset, Outcome, PartitionId, Producer, Refusal, SortedMap, TransactionalId};

/// Why a transaction ends. The variant names appear in log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum EndCause {
    /// The producer sent EndTxn. In the classic protocol, the epoch does not change (T-404).
    Client,
    /// A new producer initialized the id. The markers carry a bumped epoch, which fences the old one (T-141).
    NewOwner,
    /// The transaction timed out (T-603).
    Timeout,
    /// An operator aborted it, for example with WriteTxnMarkers. It ends in all partitions, and its producer is fenced.
    Admin,
}

/// How a transaction is to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TxnResolution {
    pub outcome: Outcome,
    pub cause: EndCause,
    /// With `EpochPerTransaction`, the epoch rises and the producer may continue with the new one, whatever the cause.
    pub protocol: TxnProtocol,
}

impl TxnResolution {
    /// An end after which only a producer that requested it with EndTxn may continue.
    pub fn classic(outcome: Outcome, cause: EndCause) -> Self {
        Self { outcome, cause, protocol: TxnProtocol::Classic }
    }
}

/// How to proceed with a valid EndTxn (T-253).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndTxnCheck {
    /// The transaction is open. The caller seals its partitions and then decides.
    Decide,
    /// No transaction is open, but the producer commits or aborts to get a new epoch (T-258). The caller begins an empty one.
    EndEmpty,
    /// The transaction has already completed with this outcome, so the retry succeeds.
    Repeated,
    /// Markers of a decision are pending. A request for the `same` outcome waits for them for a limited time. Otherwise
    /// the client gets CONCURRENT_TRANSACTIONS (T-020).
    InProgress { same: bool },
}

/// Checks whether an EndTxn may commit or abort. `completing` is set while the id waits for markers.
///
/// # Errors
/// The errors of [`TxnMetadata::check_producer`] come first. `InvalidTxnState` means that no transaction was begun, or that it
/// completed with the opposite outcome. `TransactionAbortable` means that it lacks records, and cannot commit.
pub fn check_end(
    txn: &TxnMetadata,
    claimed: Producer,
    requested: Outcome,
    completing: bool,
) -> Result<EndTxnCheck, Refusal> {
    txn.check_producer(claimed)?;
    match txn.state {
        TxnState::Empty => Err(Refusal::InvalidTxnState),
        TxnState::Ongoing(OngoingTxn { lacks_records: true, .. }) if requested == Outcome::Commit => {
            Err(Refusal::TransactionAbortable)
        }
        TxnState::Ongoing(_) => Ok(EndTxnCheck::Decide),
        TxnState::Ended { outcome, .. } if completing => Ok(EndTxnCheck::InProgress { same: outcome == requested }),
        TxnState::Ended { outcome, .. } if outcome == requested => Ok(EndTxnCheck::Repeated),
        TxnState::Ended { .. } => Err(Refusal::InvalidTxnState),
    }
}

/// The check for EndTxn version 5, whose epoch identifies one transaction (T-255, T-256). A copy that arrives after the
/// next transaction has begun gets `ProducerFenced` and ends nothing.
pub(crate) fn check_end_by_epoch(
    txn: &TxnMetadata,
    claimed: Producer,
    requested: Outcome,
    completing: bool,
) -> Result<EndTxnCheck, Refusal> {
    match txn.state {
        // Clients take `InvalidTxnState` for a bug of theirs, while Kafka Streams recovers from being fenced (T-607f).
        TxnState::Ended { outcome: Outcome::Abort, .. }
            if requested == Outcome::Commit && !completing && is_previous(txn, claimed) =>
        {
            Err(Refusal::ProducerFenced)
        }
        TxnState::Ended { .. } if is_previous(txn, claimed) => check_end(txn, txn.producer, requested, completing),
        TxnState::Ongoing(_) => check_end(txn, claimed, requested, completing),
        TxnState::Empty | TxnState::Ended { .. } => {
            txn.check_producer(claimed)?;
            Ok(if completing { EndTxnCheck::InProgress { same: false } } else { EndTxnCheck::EndEmpty })
        }
    }
}

/// Whether the current producer is the successor of `claimed`. A fenced producer has no successor (T-609 R).
fn is_previous(txn: &TxnMetadata, claimed: Producer) -> bool {
    let id = if claimed.epoch == LAST_EPOCH { txn.previous_producer_id } else { txn.producer.id };
    claimed.epoch >= 0 && claimed == Producer { id, epoch: txn.last_epoch }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndTxnStep {
    /// The state to store.
    pub next: TxnMetadata,
    /// The producer id and epoch for the markers. Only a classic EndTxn keeps the epoch (T-404).
    pub marker: Producer,
    /// The transaction that ended.
    pub was: OngoingTxn,
}

/// Ends transaction `number`. If the producer is to continue but has no epoch left, it gets the `fresh` producer id
/// (T-257).
///
/// # Errors
/// `InvalidTxnState` if that transaction is no longer open. A stale seal attempt must not end a later transaction.
pub fn end(
    txn: &TxnMetadata,
    number: u64,
    resolution: TxnResolution,
    fresh: i64,
    now: Now,
) -> Result<EndTxnStep, Refusal> {
    let TxnResolution { outcome, cause, protocol } = resolution;
    let was = txn.ongoing().filter(|ongoing| ongoing.number == number).ok_or(Refusal::InvalidTxnState)?.clone();
    let continues = protocol == TxnProtocol::EpochPerTransaction;
    let (epoch, last_epoch) = match cause {
        _ if continues => (txn.producer.epoch.saturating_add(1), txn.producer.epoch),
        EndCause::Client => (txn.producer.epoch, txn.last_epoch),
        EndCause::NewOwner | EndCause::Timeout | EndCause::Admin => (txn.producer.epoch.saturating_add(1), -1),
    };
    let marker = Producer { id: txn.producer.id, epoch };
    let next = TxnMetadata {
        producer: if continues && epoch > LAST_EPOCH { Producer { id: fresh, epoch: 0 } } else { marker },
        last_epoch,
        state: TxnState::Ended { outcome, started_wall_ms: was.started_wall_ms },
        ..txn.with(TxnState::Empty, now)
    };
    Ok(EndTxnStep { next, marker, was })
}

/// The longest backoff between two attempts to write a marker.
pub const RETRY_MAX_MS: i64 = 1_000;
/// The backoff after the first failure.
pub const RETRY_FIRST_MS: i64 = 10;
/// How long a damaged partition may block a transactional id before its marker is deferred.
pub(crate) const PARKED_TIMEOUT_MS: i64 = 5_000;

/// A decided transaction and the markers that it still needs, one in each of its partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingMarkers {
    pub id: TransactionalId,
    /// The transaction's number, as in its grants.
    pub number: u64,
    /// The producer id and epoch that the markers carry.
    pub marker: Producer,
    pub outcome: Outcome,
    pub parts: SortedMap<PartitionId, PendingMarker>,
    /// The offsets of a commit. They are stored with the decision and become visible once the markers are written.
    pub offsets: Vec<(OffsetKey, StoredOffset)>,
    /// The time of the decision, or of startup if the row was recovered.
    pub since_mono_ms: i64,
    pub decided_wall_ms: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PendingMarker {
    /// The partition's log end at the seal. All of the transaction's records are below it. After a restart, this
    /// distinguishes the transaction from the next one with the same epoch.
    pub sealed_end: Offset,
    pub state: MarkerState,
}

/// The progress of one marker. It is not stored. Code compares the variants, so their order matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MarkerState {
    /// The marker is to be requested at `at_mono_ms`. `tries` counts the failed attempts.
    Due { at_mono_ms: i64, tries: u32 },
    /// The request has been sent to the partition.
    Requested { tries: u32 },
    /// The partition is damaged. The marker is retried at the next startup, and the id is blocked for now.
    Parked,
    /// The marker is still parked after [`PARKED_TIMEOUT_MS`] and no longer blocks the id.
    Deferred,
    /// The marker is on disk, or the partition was deleted.
    Synced,
}

impl MarkerState {
    /// The number of failed attempts to write a marker that is still tried.
    pub fn tries(self) -> u32 {
        match self {
            Self::Due { tries, .. } | Self::Requested { tries } => tries,
            Self::Parked | Self::Deferred | Self::Synced => 0,
        }
    }

    /// Whether an attempt to write the marker has failed, and none has succeeded since.
    pub(crate) fn has_failed(self) -> bool {
        self.tries() > 0 || matches!(self, Self::Parked | Self::Deferred)
    }

    /// See [`PendingMarkers::deadline_mono_ms`].
    pub(crate) fn has_deadline(self) -> bool {
        match self {
            Self::Due { .. } | Self::Parked => true,
            Self::Requested { .. } | Self::Deferred | Self::Synced => false,
        }
    }

    fn is_due(self, now_mono_ms: i64) -> bool {
        matches!(self, Self::Due { at_mono_ms, .. } if at_mono_ms <= now_mono_ms)
    }
}

impl PendingMarkers {
    /// Whether every marker is on disk, so that the row may be deleted.
    pub fn all_synced(&self) -> bool {
        self.parts.values().all(|part| part.state == MarkerState::Synced)
    }

    /// Returns the time since the decision, across restarts.
    pub fn age_ms(&self, now: Now) -> i64 {
        now.ms_since(self.decided_wall_ms, self.since_mono_ms)
    }

    /// Defers the parked markers once their timeout has passed, and returns whether it has.
    pub(crate) fn defer_parked(&mut self, now_mono_ms: i64) -> bool {
        let has_passed = now_mono_ms >= self.since_mono_ms.saturating_add(PARKED_TIMEOUT_MS);
        if has_passed {
            let parked = self.parts.values_mut().filter(|part| part.state == MarkerState::Parked);
            parked.for_each(|part| part.state = MarkerState::Deferred);
        }
        has_passed
    }

    /// Whether every marker is on disk or deferred, so that the producer may begin its next transaction.
    pub fn is_complete(&self) -> bool {
        self.parts.values().all(|part| match part.state {
            MarkerState::Synced | MarkerState::Deferred => true,
            MarkerState::Parked | MarkerState::Due { .. } | MarkerState::Requested { .. } => false,
        })
    }

    /// Returns the markers to request now.
    pub fn due(&self, now_mono_ms: i64) -> impl Iterator<Item = (PartitionId, PendingMarker)> + '_ {
        let due = self.parts.iter().filter(move |(_, marker)| marker.state.is_due(now_mono_ms));
        due.map(|(part, marker)| (*part, *marker))
    }

    /// Records that those markers were requested.
    pub(crate) fn set_due_requested(&mut self, now_mono_ms: i64) {
        for marker in self.parts.values_mut().filter(|marker| marker.state.is_due(now_mono_ms)) {
            marker.state = MarkerState::Requested { tries: marker.state.tries() };
        }
    }

    /// Builds the request for one partition. `redo` means that the marker may already be in its log.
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

    /// Returns the time of the next attempt or of a parked marker's timeout.
    pub fn deadline_mono_ms(&self) -> Option<i64> {
        let retries = self.parts.values().filter_map(|part| match part.state {
            MarkerState::Due { at_mono_ms, .. } => Some(at_mono_ms),
            MarkerState::Parked => Some(self.since_mono_ms.saturating_add(PARKED_TIMEOUT_MS)),
            MarkerState::Requested { .. } | MarkerState::Deferred | MarkerState::Synced => None,
        });
        retries.min()
    }
}

/// Returns the state after a failed attempt. The backoff doubles, so retries never become a busy loop (C-135).
pub fn after_failure(state: MarkerState, now_mono_ms: i64) -> MarkerState {
    let tries = match state {
        MarkerState::Due { tries, .. } | MarkerState::Requested { tries } => tries.saturating_add(1),
        MarkerState::Parked | MarkerState::Deferred | MarkerState::Synced => return state,
    };
    let pause = RETRY_FIRST_MS.saturating_mul(1_i64.checked_shl(tries.saturating_sub(1).min(10)).unwrap_or(1));
    MarkerState::Due { at_mono_ms: now_mono_ms.saturating_add(pause.min(RETRY_MAX_MS)), tries }
}
