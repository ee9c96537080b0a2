//! Updates the metrics from the event stream, and times the phases of a transaction's end.
//!
//! `prepare` lasts from `EndRequested` to `Decided`, `markers` until `Completed`, and `complete` until `Finished`.

use std::time::Duration;

use parking_lot::Mutex;

use oncelog_config::Durability;
use oncelog_engine::coordinator::dead_letters::DeadLetteredRecords;
use oncelog_engine::group::share::DeadLetterRange;
use oncelog_engine::txn::end::{EndCause, MarkerState, PendingMarkers};
use oncelog_engine::{Now, Outcome, PartitionId, Refusal, SortedMap};
use oncelog_metrics::{
    CommitPhase, EndReason, FencingReason, GivenUpFate, InvariantLabel, MarkerError, MarkerResult, Metrics,
};

use super::{Event, TxnDecision};
use crate::messages::MarkerStatus;

/// The timers of the decisions with pending markers, by decision id. Only the coordinator's events take the lock, so it
/// is never contended.
pub(super) type PhaseTimers = Mutex<SortedMap<u64, PhaseTimer>>;

pub(super) struct PhaseTimer {
    outcome: Outcome,
    reason: EndReason,
    /// How long the transaction was open before its decision, or `None` if an earlier process decided it.
    open_ms: Option<i64>,
    decided_mono_ms: i64,
    completed_mono_ms: Option<i64>,
}

impl PhaseTimer {
    fn new(outcome: Outcome, reason: EndReason, open_ms: Option<i64>, decided_mono_ms: i64) -> Self {
        Self { outcome, reason, open_ms, decided_mono_ms, completed_mono_ms: None }
    }

    /// Counts the transaction as completed on the first call, and returns the time of that call.
    fn complete(&mut self, metrics: &Metrics, now: Now) -> i64 {
        *self.completed_mono_ms.get_or_insert_with(|| {
            let markers_ms = now.mono_ms.saturating_sub(self.decided_mono_ms);
            if self.open_ms.is_some() {
                metrics.phase(CommitPhase::Markers, millis(markers_ms));
            }
            let total = self.open_ms.map(|open_ms| millis(open_ms.saturating_add(markers_ms)));
            metrics.transaction_completed(self.outcome, self.reason, total);
            now.mono_ms
        })
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "each reader of the stream picks the events that it needs")]
#[inline(always)]
pub(super) fn record(metrics: &Metrics, timers: &PhaseTimers, event: &Event<'_>) {
    match *event {
        Event::Decided {
            decision: TxnDecision { decision_id, outcome, cause, open_ms, sealing_ms, now, .. }, ..
        } => {
            metrics.phase(CommitPhase::Prepare, millis(sealing_ms));
            let reason = end_reason(cause);
            if let Some(decision_id) = decision_id {
                timers.lock().insert(decision_id, PhaseTimer::new(outcome, reason, Some(open_ms), now.mono_ms));
            } else {
                metrics.transaction_completed(outcome, reason, Some(millis(open_ms)));
            }
        }
        Event::MarkerReported { part, result, pending: Some(pending), .. } => {
            count_marker(metrics, pending, part, result)
        }
        Event::EntryDropped { .. } => metrics.history_entry_dropped(),
        Event::DeliveriesEnded { tally } => metrics.deliveries_ended(tally),
        Event::GivenUp(ref given_up) => {
            let (_, DeadLetteredRecords { runs, dropped }) = &**given_up;
            let fate = if dropped.is_some() { GivenUpFate::Dropped } else { GivenUpFate::DeadLetter };
            metrics.records_given_up(fate, DeadLetterRange::records(runs).unsigned_abs());
        }
        Event::Completed { decision_id, now } => {
            if let Some(timer) = timers.lock().get_mut(&decision_id) {
                timer.complete(metrics, now);
            }
        }
        Event::Finished { decision_id, all_synced: true, now, .. } => {
            let Some(mut timer) = timers.lock().remove(&decision_id) else { return };
            let completed_mono_ms = timer.complete(metrics, now);
            metrics.phase(CommitPhase::Complete, millis(now.mono_ms.saturating_sub(completed_mono_ms)));
        }
        Event::FoundDecided { decision_id, pending } => {
            let timer = PhaseTimer::new(pending.outcome, EndReason::Failover, None, pending.since_mono_ms);
            timers.lock().insert(decision_id, timer);
        }
        Event::CompletedAtStartup { outcome } => metrics.transaction_completed(outcome, EndReason::Failover, None),
        Event::Fenced { fencing, previous } => {
            if !fencing.is_idle_takeover() {
                metrics.fenced(fencing.reason);
                metrics.id_fenced(&fencing.id, fencing.old, fencing.now.mono_ms);
            }
            if let Some(previous) = previous {
                metrics.taken_over(previous);
            }
        }
        Event::CommitLost(_) => metrics.commit_lost(),
        Event::Orphan { durability: Durability::Strict, .. } => {
            metrics.invariant_violated(InvariantLabel::OrphanTransaction)
        }
        Event::StaleCoordinator { .. } => metrics.fenced(FencingReason::StaleCoordinatorEpoch),
        Event::UnguardedOffsets { .. } => metrics.unguarded_offsets(),
        Event::Overtaken { .. } => metrics.transaction_overtaken(),
        Event::IdExpired { .. } => metrics.fenced(FencingReason::IdExpired),
        _ => {}
    }
}

fn count_marker(metrics: &Metrics, pending: &PendingMarkers, part: PartitionId, result: MarkerStatus) {
    if let MarkerStatus::Failed(refusal) = result {
        let is_full = refusal == Refusal::KafkaStorageError;
        metrics.marker_retried(if is_full { MarkerError::StorageFull } else { MarkerError::Other });
    }
    let Some(before) = pending.parts.get(&part).map(|marker| marker.state) else { return };
    match result {
        MarkerStatus::Synced if before < MarkerState::Synced => {
            metrics.marker_written(pending.outcome, MarkerResult::Ok)
        }
        MarkerStatus::Synced | MarkerStatus::Gone => {}
        MarkerStatus::Failed(_) => metrics.marker_written(pending.outcome, MarkerResult::Error),
        MarkerStatus::Parked => {
            metrics.marker_written(pending.outcome, MarkerResult::Error);
            metrics.marker_retried(MarkerError::PartitionDamaged);
        }
    }
}

fn end_reason(cause: EndCause) -> EndReason {
    match cause {
        EndCause::Client => EndReason::Client,
        EndCause::NewOwner => EndReason::Fenced,
        EndCause::Timeout => EndReason::Timeout,
        EndCause::Admin => EndReason::Admin,
    }
}

fn millis(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}
