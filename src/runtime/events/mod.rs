//! The event stream. An owner calls [`EventReaders::emit`] once at each point of a transaction's life, and for a few other
//! things that operators need to know. No decision depends on an event.
//!
//! The stream has four readers, which run on the emitting thread:
//!
//! - Metrics, including the phase timing: `events/metrics.rs`.
//! - Log lines: `EventReaders::log` in this file.
//! - Traces, if enabled: [`TxnTracer`], implemented in `telemetry`.
//! - The console's pages, if enabled: [`TxnTimelines`].

pub mod compaction;
pub mod fencing;
mod metrics;
pub mod readiness;
pub mod timelines;
pub mod warnings;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use oncelog_config::Durability;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_engine::coordinator::dead_letters::DeadLetteredRecords;
use oncelog_engine::coordinator::overtaking::OvertakingCommit;
use oncelog_engine::coordinator::unfinished::NumberedTxn;
use oncelog_engine::group::share::letters::DeadLetterOrigin;
use oncelog_engine::group::share::{DeadLetterRange, DeliveryTally, GiveUpCause};
use oncelog_engine::group::{DepartureReason, MemberDeparture};
use oncelog_engine::pauses::{BrokerPause, PauseCause};
use oncelog_engine::txn::end::{EndCause, PendingMarkers};
use oncelog_engine::txn::{OngoingTxn, TxnAddition};
use oncelog_engine::{
    GroupId, Now, Offset, Outcome, PartitionId, Producer, Refusal, SortedSet, TopicName, TransactionalId,
};
use oncelog_metrics::{Metrics, PreviousClient, SequenceError};

use crate::events::fencing::{ConnectedClients, FencingEvent, FencingLog};
use crate::events::timelines::TxnTimelines;
use crate::events::warnings::WarningThrottle;
use crate::messages::MarkerStatus;

/// The limit on groups for which unguarded offsets are logged.
const MAX_UNGUARDED_LOGGED: usize = 1_000;
/// The limit on partitions that [`Event::Decided`] names.
pub(crate) const MAX_NAMED_PARTITIONS: usize = 256;

/// Something that has happened in an owner. The variants up to `Finished` are a transaction's life, in order.
///
/// A transaction is identified by its `number` up to the decision, and by its `decision_id` afterwards. Variants that
/// are queued until a commit own their data, and the others borrow it.
#[derive(Debug, Clone)]
pub enum Event<'a> {
    /// A transaction's first addition is stored. Emitted only if [`EventReaders::is_recorded`].
    Begun { number: u64, id: TransactionalId, producer: Producer, now: Now },
    /// Partitions, a group or offsets of a group were added. Emitted only if [`EventReaders::has_timelines`].
    Added { producer: Producer, addition: TxnAddition, offsets: Box<[(PartitionId, Offset)]> },
    /// These batches are in the partition's file, at the offsets in their headers. Not all are transactional.
    BatchesAppended { part: PartitionId, batches: &'a [BatchHeader] },
    /// A seal attempt has started, or a request that fences the producer has joined it.
    EndRequested { number: u64, outcome: Outcome, cause: EndCause },
    /// All of the transaction's records in this partition are on disk, or the partition was deleted.
    Sealed { number: u64, part: PartitionId },
    /// The seal attempt led to no decision, because the disk was full or the transaction was no longer open.
    SealAttemptAbandoned { number: u64 },
    /// The decision is stored, but may not be flushed yet. `named` is empty unless the transaction is traced.
    Decided { id: &'a TransactionalId, decision: TxnDecision, named: &'a [NamedPartition] },
    /// A partition has received the request for its marker.
    MarkerRequested { decision_id: u64, part: PartitionId },
    /// The marker is in the partition's file.
    MarkerAppended { decision_id: u64, part: PartitionId },
    /// The coordinator has received a marker's result. `pending` is the decision's state before this report.
    MarkerReported { decision_id: u64, part: PartitionId, result: MarkerStatus, pending: Option<&'a PendingMarkers> },
    /// The transaction is over for its producer, and the id is free.
    Completed { decision_id: u64, now: Now },
    /// No marker is in progress any more. `all_synced` is false if one was deferred for a damaged partition.
    Finished { number: u64, decision_id: u64, all_synced: bool, now: Now },

    /// A transaction was open at startup. This takes the place of `Begun`.
    FoundOpen { id: &'a TransactionalId, producer: Producer, ongoing: &'a OngoingTxn },
    /// Startup could not complete a decision of an earlier process.
    FoundDecided { decision_id: u64, pending: &'a PendingMarkers },
    /// Startup has completed a decision of an earlier process.
    CompletedAtStartup { outcome: Outcome },
    /// A reset has deleted an open transaction. Its timeline shows it as an operator's abort.
    Discarded { number: u64 },
    /// A producer lost its id or used an old epoch. `previous` comes from [`EventReaders::previous_client`].
    Fenced { fencing: &'a FencingEvent, previous: Option<PreviousClient> },
    /// A commit has arrived after a timeout or an operator had aborted its transaction.
    CommitLost(NumberedTxn),
    /// A commit was refused because a restore had aborted its transaction.
    CommitAfterRestore { id: TransactionalId, now: Now },
    /// A log held an open transaction unknown to the coordinator. With relaxed durability a power cut can cause this.
    Orphan { producer: Producer, part: PartitionId, durability: Durability },
    /// An operator's marker ended a transaction unknown to the coordinator.
    EndedByAdminMarker { producer: Producer, part: PartitionId },
    /// An operator's marker was refused because its coordinator epoch is outdated (T-407).
    StaleCoordinator { producer: Producer, part: PartitionId, coordinator_epoch: i32 },
    /// A transaction staged offsets for a group with members, without the group's generation.
    UnguardedOffsets { id: TransactionalId, group: GroupId },
    /// A member's plain commit has overtaken the transaction of `client`. Only a group's first one is logged.
    Overtaken {
        overtaking: &'a OvertakingCommit,
        topic: &'a TopicName,
        index: i32,
        client: Option<&'a TxnClient>,
        is_first: bool,
    },
    /// A decision is stored without its entry for the history.
    EntryDropped { now: Now },
    /// An idle transactional id was removed.
    IdExpired { id: TransactionalId },
    /// A member left its group or was removed from it.
    MemberLost { group: GroupId, departure: MemberDeparture },
    /// Records of a share group were acknowledged or taken back.
    DeliveriesEnded { tally: DeliveryTally },
    /// Records that a share group has given up are in its dead-letter topic, or are dropped.
    GivenUp(Box<(DeadLetterOrigin, DeadLetteredRecords)>),
}

/// A stored decision to commit or abort transaction `number`.
#[derive(Debug, Clone, Copy)]
pub struct TxnDecision {
    pub number: u64,
    /// `None` if no marker is needed. The transaction is then finished, and no further event follows.
    pub decision_id: Option<u64>,
    pub outcome: Outcome,
    pub cause: EndCause,
    pub partitions: usize,
    /// The time from the transaction's beginning to the decision.
    pub open_ms: i64,
    /// The time from the first request to end the transaction to the decision.
    pub sealing_ms: i64,
    pub now: Now,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedPartition {
    pub part: PartitionId,
    pub topic: TopicName,
    pub index: i32,
}

/// Builds traces of transactions. Owners call it in the middle of their turns, so it must not block.
pub trait TxnTracer: Send + Sync {
    fn record(&self, event: &Event<'_>);

    /// Whether transaction `number` is being traced.
    fn is_traced(&self, number: u64) -> bool;

    /// Returns the trace id of the id's latest transaction for log lines, while that trace is open.
    fn trace_id(&self, id: &TransactionalId) -> Option<String>;
}

/// The readers of the event stream. All clones share them.
#[derive(Clone)]
pub struct EventReaders {
    metrics: Arc<Metrics>,
    timers: Arc<metrics::PhaseTimers>,
    warnings: Arc<WarningThrottle>,
    fencings: Arc<FencingLog>,
    tracer: Option<Arc<dyn TxnTracer>>,
    timelines: Option<Arc<TxnTimelines>>,
    /// The groups whose unguarded offsets have been logged. Each is logged once.
    unguarded: Arc<Mutex<SortedSet<GroupId>>>,
}

impl EventReaders {
    pub fn new(metrics: Arc<Metrics>) -> Self {
        let (timers, warnings, fencings, unguarded) = Default::default();
        Self { metrics, timers, warnings, fencings, tracer: None, timelines: None, unguarded }
    }

    /// Uses a registry of connections that is older than the broker, because a follower has clients already.
    #[must_use]
    pub fn with_connected(self, connected: Arc<ConnectedClients>) -> Self {
        Self { fencings: Arc::new(FencingLog::of(connected)), ..self }
    }

    #[must_use]
    pub fn with_tracer(self, tracer: Option<Arc<dyn TxnTracer>>) -> Self {
        Self { tracer, ..self }
    }

    #[must_use]
    pub fn with_timelines(self, timelines: Option<Arc<TxnTimelines>>) -> Self {
        Self { timelines, ..self }
    }

    pub(crate) fn paused(&self, BrokerPause { cause, duration_ms }: BrokerPause) {
        self.metrics.paused(cause);
        let why = match cause {
            PauseCause::Process => "its process did not run, or waited for the disk",
            PauseCause::Disk => "it waited for the disk",
            PauseCause::Database => "it waited for the database",
        };
        tracing::warn!(
            duration_ms,
            "the broker stood still for {:.1} s, because {why}; sessions and transactions get that time back",
            Duration::from_millis(duration_ms.unsigned_abs()).as_secs_f64()
        );
    }

    /// Passes an event to every reader. It is part of each caller, where only the code for that kind of event remains.
    #[inline(always)]
    pub(crate) fn emit(&self, event: &Event<'_>) {
        metrics::record(&self.metrics, &self.timers, event);
        // A log line looks up its trace id, so it must be written before the event closes that trace.
        self.log(event);
        if let Some(tracer) = &self.tracer {
            tracer.record(event);
        }
        if let Some(timelines) = &self.timelines {
            timelines.record(event);
        }
    }

    pub(crate) fn has_tracer(&self) -> bool {
        self.tracer.is_some()
    }

    /// Whether the console's timelines are kept.
    pub(crate) fn has_timelines(&self) -> bool {
        self.timelines.is_some()
    }

    /// Whether traces or timelines are kept. If not, owners skip the work that only those need.
    pub(crate) fn is_recorded(&self) -> bool {
        self.tracer.is_some() || self.timelines.is_some()
    }

    pub fn is_traced(&self, number: u64) -> bool {
        self.tracer.as_ref().is_some_and(|tracer| tracer.is_traced(number))
    }

    pub fn metrics(&self) -> &Arc<Metrics> {
        &self.metrics
    }

    pub fn warnings(&self) -> &WarningThrottle {
        &self.warnings
    }

    pub fn connected(&self) -> Arc<ConnectedClients> {
        Arc::clone(&self.fencings.connected)
    }

    /// Classifies the client that held the id before a takeover. Returns `None` if no other client took the id.
    pub(crate) fn previous_client(&self, fencing: &FencingEvent) -> Option<PreviousClient> {
        self.fencings.previous(fencing)
    }

    pub(crate) fn count_refused_batch(&self, refusal: Refusal) {
        if let Some(error) = sequence_error(refusal) {
            self.metrics.sequence_error(error);
        }
    }

    /// Logs how many fencing lines the rate limit has suppressed. Call it periodically.
    pub(crate) fn log_suppressed(&self, now: Now) {
        self.fencings.log_suppressed(now);
    }

    #[inline(never)]
    #[expect(clippy::wildcard_enum_match_arm, reason = "each reader of the stream picks the events that it needs")]
    fn log(&self, event: &Event<'_>) {
        match event {
            Event::Decided { id, decision, .. } if decision.cause != EndCause::Client => {
                let TxnDecision { outcome, cause, open_ms, .. } = decision;
                let trace_id = self.trace_id(id);
                tracing::info!(
                    transactional_id = id.as_str(),
                    ?outcome,
                    ?cause,
                    open_ms,
                    trace_id,
                    "transaction ended by the broker"
                );
            }
            Event::MarkerReported { result: MarkerStatus::Failed(refusal), pending: Some(pending), .. } => {
                let trace_id = self.trace_id(&pending.id);
                tracing::warn!(
                    transactional_id = pending.id.as_str(), error = %refusal, trace_id,
                    "commit or abort marker not written, trying again: the transaction stays committed or aborted"
                );
            }
            Event::Fenced { fencing, previous } => {
                self.fencings.log(fencing, *previous, self.trace_id(&fencing.id).as_deref());
            }
            Event::CommitLost(NumberedTxn { number, txn }) if txn.has_offsets => tracing::info!(
                transactional_id = txn.id.as_str(),
                number,
                "a commit was refused, because a timeout or an operator had aborted its transaction. It carried offsets, so \
                 its application most likely reads its input again"
            ),
            Event::CommitLost(NumberedTxn { number, txn }) => tracing::warn!(
                transactional_id = txn.id.as_str(),
                number,
                partitions = txn.parts.len(),
                has_offsets = txn.has_offsets,
                "a commit was lost, because a timeout or an operator had aborted its transaction. Most applications \
                 write such records again. If this one does not, like Flink, `oncelog txn replay` can write them"
            ),
            Event::CommitAfterRestore { id, now } => self.warnings.commit_after_restore(id, *now),
            Event::EntryDropped { now } => self.warnings.entry_dropped(*now),
            Event::Orphan { producer, part, .. } => tracing::error!(
                producer_id = producer.id,
                epoch = producer.epoch,
                part = part.0,
                "open transaction without an owner found in a log; closed with an abort marker"
            ),
            Event::EndedByAdminMarker { producer, part } => {
                let producer_id = producer.id;
                let epoch = producer.epoch;
                tracing::warn!(producer_id, epoch, part = part.0, "open transaction ended by an operator's marker");
            }
            Event::StaleCoordinator { producer, part, coordinator_epoch } => {
                let producer_id = producer.id;
                let epoch = producer.epoch;
                let part = part.0;
                tracing::info!(producer_id, epoch, part, coordinator_epoch, "marker of an earlier coordinator refused");
            }
            Event::UnguardedOffsets { id, group } => self.log_unguarded(id, group),
            Event::Overtaken { overtaking, topic, index, client, is_first: true } => tracing::warn!(
                group = overtaking.key.group.as_str(),
                transactional_id = overtaking.id.as_str(),
                client_id = client.and_then(|client| client.client_id.as_deref()),
                topic = topic.as_str(),
                partition = index,
                committed_offset = overtaking.committed,
                transaction_offset = overtaking.sent,
                "a plain offset commit overtook a transaction, and now shares its outcome; the broker cannot recognize \
                 every such commit, and the others lose input at an abort or a crash; set enable.auto.commit=false, and \
                 commit offsets only in the transaction"
            ),
            Event::IdExpired { id } => {
                tracing::info!(transactional_id = id.as_str(), "idle transactional id expired");
            }
            Event::MemberLost { group, departure } => log_member_lost(group, departure),
            Event::GivenUp(given_up) => {
                let (origin, buried) = &**given_up;
                log_dropped(origin, buried);
            }
            _ => {}
        }
    }

    fn log_unguarded(&self, id: &TransactionalId, group: &GroupId) {
        let mut logged = self.unguarded.lock();
        if logged.len() >= MAX_UNGUARDED_LOGGED || !logged.insert(group.clone()) {
            return;
        }
        tracing::warn!(
            transactional_id = id.as_str(),
            group = group.as_str(),
            "a transaction commits offsets of a group that has members, without the group's generation: an instance \
             that has lost its partitions is not stopped from committing for them, and records can count twice. Send \
             the consumer's group metadata with the offsets, or use one transactional.id for each input partition"
        );
    }

    fn trace_id(&self, id: &TransactionalId) -> Option<String> {
        self.tracer.as_ref().and_then(|tracer| tracer.trace_id(id))
    }
}

/// A member that leaves is routine. One that is removed gets a warning, because it may have half-processed records.
fn log_member_lost(
    group: &GroupId,
    MemberDeparture { member, reason: why, silent_ms, members_left }: &MemberDeparture,
) {
    let group = group.as_str();
    let member_id = member.id.as_str();
    let instance_id = member.instance.as_ref().map(|id| id.as_str());
    let client_id = &*member.client_id;
    let host = member.client_host.trim_start_matches('/');
    match why {
        DepartureReason::Left(reason) => tracing::info!(
            group,
            member_id,
            instance_id,
            client_id,
            host,
            reason = reason.as_deref(),
            members_left,
            "a member left its group"
        ),
        DepartureReason::SessionTimedOut
        | DepartureReason::DidNotRejoin
        | DepartureReason::DidNotSync
        | DepartureReason::DidNotRevoke
        | DepartureReason::GroupFull => {
            tracing::warn!(
                group,
                member_id,
                instance_id,
                client_id,
                host,
                ?why,
                silent_ms,
                members_left,
                "a group lost a member"
            )
        }
    }
}

/// This line is the only trace of the records, so it has no rate limit of its own.
fn log_dropped(
    DeadLetterOrigin { group, topic, partition, .. }: &DeadLetterOrigin,
    DeadLetteredRecords { runs, dropped }: &DeadLetteredRecords,
) {
    let Some(why) = dropped else { return };
    let group = group.as_str();
    let topic = topic.as_str();
    for cause in [GiveUpCause::Rejected, GiveUpCause::Exhausted] {
        let runs: Vec<DeadLetterRange> = runs.iter().filter(|run| run.cause == cause).cloned().collect();
        let range = |run: &DeadLetterRange| match (run.offsets.start, run.offsets.end - 1) {
            (first, last) if first == last => first.to_string(),
            (first, last) => format!("{first}-{last}"),
        };
        if !runs.is_empty() {
            let records = DeadLetterRange::records(&runs);
            let offsets = runs.iter().map(range).collect::<Vec<_>>().join(",");
            tracing::warn!(
                group, topic, partition, %offsets, records, cause = cause.name(),
                "a share group gave up on records, and they have no dead letters because {why}"
            );
        }
    }
}

/// Returns the metric label for a batch that was refused because of its sequence, epoch or transaction.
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
