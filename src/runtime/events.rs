//! What is worth telling an operator, said once: a structured log line and a metric each.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::config::Durability;
use crate::engine::access::Principal;
use crate::engine::group::{Departure, DepartureReason};
use crate::engine::txn::end::EndCause;
use crate::engine::{GroupId, Now, Outcome, PartitionId, Producer, Refusal, TransactionalId};
use crate::metrics::{EndReason, FencingReason, Invariant, MarkerError, Metrics, PreviousClient, SequenceError};
use crate::runtime::fencing::{ConnectedClients, Fencing, FencingLog};
use crate::runtime::history::History;
use crate::runtime::tracks::{Moment, TxnTracer};
use crate::runtime::warnings::WarningLog;

/// Most groups whose unguarded offsets are told of.
const UNGUARDED_TOLD: usize = 1_000;

/// Something that happened.
#[derive(Debug, Clone)]
pub enum Event {
    /// A decision is stored.
    Decided {
        /// Whose.
        id: TransactionalId,
        /// Which.
        outcome: Outcome,
        /// Why.
        cause: EndCause,
        /// How long it was open, in milliseconds.
        open_ms: i64,
    },
    /// A transaction is over: its markers are written.
    Completed {
        /// How it ended.
        outcome: Outcome,
        /// Who ended it.
        reason: EndReason,
        /// Time from its first partition, in milliseconds; not known of one that an earlier process decided.
        took_ms: Option<i64>,
    },
    /// A producer lost its id.
    Fenced(Box<Fencing>),
    /// A marker could not be written; it will be tried again.
    MarkerRetried {
        /// Of whose transaction.
        id: TransactionalId,
        /// What the partition said.
        refusal: Refusal,
    },
    /// A transaction found open in a log belongs to nobody.
    Orphan {
        /// Whose.
        producer: Producer,
        /// Where.
        part: PartitionId,
        /// What is promised: in `relaxed` a power cut may take the coordinator's row, and this is what comes of it.
        durability: Durability,
    },
    /// A transaction that the coordinator knows nothing of was ended by an operator's marker.
    EndedByAdminMarker {
        /// Whose.
        producer: Producer,
        /// Where.
        part: PartitionId,
    },
    /// A tool's marker was refused: the coordinator that it believes in is an earlier one (T-407).
    StaleCoordinator {
        /// Whose transaction it would have ended.
        producer: Producer,
        /// Where.
        part: PartitionId,
        /// The epoch it came with.
        coordinator_epoch: i32,
    },
    /// A group has lost a member.
    MemberLost {
        /// Which group.
        group: GroupId,
        /// Who, and why.
        departure: Departure,
    },
    /// Offsets of a group in use came in a transaction that does not say which generation it acts for.
    UnguardedOffsets {
        /// Whose transaction.
        id: TransactionalId,
        /// Whose offsets.
        group: GroupId,
    },
    /// An ACL or a credential was changed.
    AccessChanged {
        /// Who asked for it.
        by: Principal,
        /// What changed, escaped and without secrets.
        change: String,
    },
    /// A transactional id was forgotten.
    IdExpired {
        /// Which.
        id: TransactionalId,
    },
}

/// Where events go.
#[derive(Clone)]
pub struct Events {
    metrics: Arc<Metrics>,
    complaints: Arc<WarningLog>,
    fencings: Arc<FencingLog>,
    tracks: Option<Arc<dyn TxnTracer>>,
    history: Option<Arc<History>>,
    /// Groups whose unguarded offsets have been told of: once is enough.
    unguarded: Arc<Mutex<BTreeSet<GroupId>>>,
}

impl Events {
    /// Events counted in `metrics`.
    #[must_use]
    pub fn new(metrics: Arc<Metrics>) -> Self {
        let (complaints, fencings, unguarded) = (Arc::default(), Arc::default(), Arc::default());
        Self { metrics, complaints, fencings, tracks: None, history: None, unguarded }
    }

    /// The same, with the moments of transactions told to `tracks`.
    #[must_use]
    pub fn with_tracer(self, tracks: Option<Arc<dyn TxnTracer>>) -> Self {
        Self { tracks, ..self }
    }

    /// The same, with transactions and fencings remembered in `history`.
    #[must_use]
    pub fn with_history(self, history: Option<Arc<History>>) -> Self {
        Self { history, ..self }
    }

    /// What the console shows of recent transactions; `None` where it is off.
    #[must_use]
    pub fn history(&self) -> Option<&History> {
        self.history.as_deref()
    }

    /// Whether traces or the history are kept: what only they need is not gathered otherwise.
    #[must_use]
    pub fn is_recorded(&self) -> bool {
        self.tracks.is_some() || self.history.is_some()
    }

    /// Whether anybody keeps a trace of this transaction.
    #[must_use]
    pub fn is_traced(&self, number: u64) -> bool {
        self.tracks.as_ref().is_some_and(|tracks| tracks.follows(number))
    }

    /// A moment of a transaction has come.
    pub fn note(&self, moment: &Moment<'_>) {
        if let Some(tracks) = &self.tracks {
            tracks.note(moment);
        }
        if let Some(history) = &self.history {
            history.note(moment);
        }
    }

    fn say_unguarded(&self, id: &TransactionalId, group: &GroupId) {
        let mut told = self.unguarded.lock();
        if told.len() >= UNGUARDED_TOLD || !told.insert(group.clone()) {
            return;
        }
        tracing::warn!(
            transactional_id = ?id.as_str(), group = ?group.as_str(),
            "a transaction commits offsets of a group that has members, without the group's generation: an instance that \
             has lost its partitions is not stopped from committing for them, and records can count twice. Send the \
             consumer's group metadata with the offsets, or use one transactional.id for each input partition"
        );
    }

    fn trace_id(&self, id: &TransactionalId) -> Option<String> {
        self.tracks.as_ref().and_then(|tracks| tracks.trace_id(id))
    }

    /// The metrics themselves.
    #[must_use]
    pub fn metrics(&self) -> &Arc<Metrics> {
        &self.metrics
    }

    /// Where it is said what storage refuses.
    #[must_use]
    pub fn warnings(&self) -> &WarningLog {
        &self.complaints
    }

    /// The connections by which it is judged whether a client that lost its id is still there.
    #[must_use]
    pub fn connected(&self) -> Arc<ConnectedClients> {
        Arc::clone(&self.fencings.connected)
    }

    /// Says what was left out so far, once nothing more of its kind comes. To be called now and again.
    pub fn log_suppressed(&self, now: Now) {
        self.fencings.log_suppressed(now);
    }

    /// An id changed hands with nothing open is no fencing to the metrics, for whoever had it may be long gone.
    fn fenced(&self, fencing: &Fencing) {
        let Fencing { id, old, new, reason, aborts, .. } = fencing;
        let counts = *reason != FencingReason::InitProducerId || *aborts;
        if counts {
            self.metrics.fenced(*reason);
            self.note(&Moment::Fenced { id, old: *old, new: *new, reason: *reason });
        }
        let previous = self.fencings.previous(fencing);
        if counts || previous == Some(PreviousClient::Connected) {
            self.history().inspect(|history| history.fenced(fencing));
        }
        previous.into_iter().for_each(|previous| self.metrics.taken_over(previous));
        self.fencings.log(fencing, previous, self.trace_id(id).as_deref());
    }

    /// A producer's batch was refused.
    pub fn count_refused_batch(&self, refusal: Refusal) {
        sequence_error(refusal).into_iter().for_each(|error| self.metrics.sequence_error(error));
    }

    /// Says it.
    pub fn emit(&self, event: &Event) {
        match event {
            Event::Decided { id, outcome, cause, open_ms } => {
                if *cause != EndCause::Client {
                    let trace_id = self.trace_id(id);
                    tracing::info!(
                        transactional_id = ?id.as_str(), ?outcome, ?cause, open_ms, trace_id, "transaction ended by the broker"
                    );
                }
            }
            Event::Completed { outcome, reason, took_ms } => {
                self.metrics.transaction_completed(*outcome, *reason, took_ms.map(whole_ms));
            }
            Event::Fenced(fencing) => self.fenced(fencing),
            Event::MarkerRetried { id, refusal } => {
                let full = *refusal == Refusal::KafkaStorageError;
                self.metrics.marker_retried(if full { MarkerError::StorageFull } else { MarkerError::Other });
                let trace_id = self.trace_id(id);
                tracing::warn!(
                    transactional_id = ?id.as_str(), error = %refusal, trace_id,
                    "commit or abort marker not written, trying again: the transaction stays committed or aborted"
                );
            }
            Event::Orphan { producer, part, durability } => {
                if *durability == Durability::Strict {
                    self.metrics.invariant_violated(Invariant::OrphanTransaction);
                }
                tracing::error!(
                    producer_id = producer.id,
                    epoch = producer.epoch,
                    part = part.0,
                    "open transaction without an owner found in a log; closed with an abort marker"
                );
            }
            Event::EndedByAdminMarker { producer, part } => {
                let (producer_id, epoch) = (producer.id, producer.epoch);
                tracing::warn!(producer_id, epoch, part = part.0, "open transaction ended by an operator's marker");
            }
            Event::StaleCoordinator { producer, part, coordinator_epoch } => {
                self.metrics.fenced(FencingReason::StaleCoordinatorEpoch);
                stale_coordinator(*producer, *part, *coordinator_epoch);
            }
            Event::AccessChanged { by, change } => {
                tracing::info!(target: "oncelog::audit", by = ?by.as_str(), "{change}")
            }
            Event::MemberLost { group, departure } => member_lost(group, departure),
            Event::UnguardedOffsets { id, group } => {
                self.metrics.unguarded_offsets();
                self.say_unguarded(id, group);
            }
            Event::IdExpired { id } => {
                self.metrics.fenced(FencingReason::IdExpired);
                tracing::info!(transactional_id = ?id.as_str(), "transactional id forgotten after its idle time");
            }
        }
    }
}

fn stale_coordinator(Producer { id, epoch }: Producer, part: PartitionId, coordinator_epoch: i32) {
    let (producer_id, part) = (id, part.0);
    tracing::info!(producer_id, epoch, part, coordinator_epoch, "marker of an earlier coordinator refused");
}

/// A member that went by itself is no trouble; one that was silent may have records half processed.
fn member_lost(group: &GroupId, Departure { member, reason: why, silent_ms, members_left }: &Departure) {
    let (group, member_id) = (group.as_str(), member.id.as_str());
    let (client_id, host) = (&*member.client_id, member.client_host.trim_start_matches('/'));
    match why {
        DepartureReason::Left(reason) => tracing::info!(
            ?group,
            ?member_id,
            ?client_id,
            host,
            reason = reason.as_deref(),
            members_left,
            "a member left its group"
        ),
        DepartureReason::SessionTimedOut
        | DepartureReason::DidNotRejoin
        | DepartureReason::DidNotSync
        | DepartureReason::GroupFull => {
            tracing::warn!(?group, ?member_id, ?client_id, host, ?why, silent_ms, members_left, "a group lost a member")
        }
    }
}

/// Who ended a transaction, as metrics name it.
#[must_use]
pub fn end_reason(cause: EndCause) -> EndReason {
    match cause {
        EndCause::Client => EndReason::Client,
        EndCause::NewOwner => EndReason::Fenced,
        EndCause::Timeout => EndReason::Timeout,
        EndCause::Admin => EndReason::Admin,
    }
}

/// Milliseconds of the monotonic clock as a duration.
#[must_use]
pub fn whole_ms(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

/// What a batch is counted under that is refused so, if it is for its sequence, epoch or transaction.
#[must_use]
pub fn sequence_error(refusal: Refusal) -> Option<SequenceError> {
    const NAMES: [(Refusal, SequenceError); 5] = [
        (Refusal::OutOfOrderSequence, SequenceError::OutOfOrder),
        (Refusal::InvalidProducerEpoch, SequenceError::InvalidEpoch),
        (Refusal::InvalidProducerIdMapping, SequenceError::UnknownProducer),
        (Refusal::InvalidTxnState, SequenceError::InvalidTxnState),
        (Refusal::ConcurrentTransactions, SequenceError::Concurrent),
    ];
    NAMES.iter().find(|(name, _)| *name == refusal).map(|(_, error)| *error)
}
