//! Transaction, marker and producer metrics.

use std::time::Duration;

use prometheus::{Error, Gauge, Histogram, IntCounter, IntGauge};

use oncelog_engine::Outcome;

use super::labels::Label;
use super::series::{Counters, Gauges, Histograms, Registrar};
use super::{
    BUCKETS, CommitPhase, EndReason, FaultKind, FencingReason, InvariantLabel, LONG_BUCKETS, MarkerError, MarkerResult,
    Metrics, OperatorAction, PreviousClient, SequenceError, TransactionState, VerifyResult, count, seconds,
};

#[derive(Debug)]
pub(super) struct Transactions {
    open_since: Gauge,
    open_age: Gauge,
    long_timeout_used: Gauge,
    commits_lost: IntCounter,
    lost_commits: IntGauge,
    newest_lost: Gauge,
    unfinished_bytes: IntGauge,
    evictions: IntCounter,
    waiting_history_bytes: IntGauge,
    oldest_entry_age: Gauge,
    dropped_entries: IntCounter,
    late: IntGauge,
    held_back: IntGauge,
    states: Gauges<TransactionState>,
    completed: Counters<(Outcome, EndReason)>,
    duration: Histograms<Outcome>,
    phases: Histograms<CommitPhase>,
    markers_pending: IntGauge,
    marker_oldest: Gauge,
    marker_writes: Counters<(Outcome, MarkerResult)>,
    marker_retries: Counters<MarkerError>,
    pending_offsets: IntGauge,
    coordinator_refused: IntCounter,
    invariants: Counters<InvariantLabel>,
    operator: Counters<OperatorAction>,
    faults: Counters<FaultKind>,
}

#[derive(Debug)]
pub(super) struct Producers {
    fencing: Counters<FencingReason>,
    takeovers: Counters<PreviousClient>,
    duplicates: IntCounter,
    sequence_errors: Counters<SequenceError>,
    verified: Counters<VerifyResult>,
    verification: Histogram,
    unguarded_offsets: IntCounter,
    overtaken: IntCounter,
    producer_ids: IntGauge,
    transactional_ids: IntGauge,
    exhausted_soon: IntGauge,
}

/// The gauge values read from the coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct OpenTxnGauges {
    /// When the oldest open transaction began, in wall-clock milliseconds; `None` when none is open.
    pub oldest_start_ms: Option<i64>,
    /// How long it has been open, in milliseconds.
    pub oldest_age_ms: i64,
    /// Markers that are decided and not yet written.
    pub markers_pending: u64,
    /// How long the oldest of them has been waiting, in milliseconds.
    pub oldest_marker_ms: i64,
    /// Offsets that wait for a decision or its markers.
    pub pending_offsets: u64,
    /// The number of transactional ids.
    pub ids: u64,
    /// The number of ids that have few producer epochs left.
    pub exhausted_soon: u64,
}

/// The lost commits that are neither replayed nor dismissed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LostCommitGauges {
    pub count: u64,
    pub newest_wall_ms: Option<i64>,
    /// The memory of them, and of the other transactions that are kept after a timeout.
    pub kept_bytes: u64,
}

/// The gauge values read from the partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct HeldBackGauges {
    /// Partitions whose last stable offset is below their high watermark.
    pub partitions: u64,
    /// Partitions with a transaction that is older than the maximum timeout (KIP-664).
    pub late: u64,
    /// Producer ids, counted once per partition.
    pub producers: u64,
}

impl Metrics {
    pub fn fenced(&self, reason: FencingReason) {
        self.producers.fencing.inc(reason);
    }

    /// Counts a takeover of a transactional id from another connection.
    pub fn taken_over(&self, previous: PreviousClient) {
        self.producers.takeovers.inc(previous);
    }

    /// Counts a retried batch that was deduplicated.
    pub fn duplicate_batch(&self) {
        self.producers.duplicates.inc();
    }

    /// Counts a transactional offset commit without a generation for a group that is in use.
    pub fn unguarded_offsets(&self) {
        self.producers.unguarded_offsets.inc();
    }

    pub fn transaction_overtaken(&self) {
        self.producers.overtaken.inc();
    }

    /// Counts a batch rejected because of its sequence, epoch or transaction state.
    pub fn sequence_error(&self, error: SequenceError) {
        self.producers.sequence_errors.inc(error);
    }

    /// Records the coordinator's verification of a write for which the partition had no grant.
    pub fn verified(&self, result: VerifyResult, took: Duration) {
        self.producers.verified.inc(result);
        self.producers.verification.observe(took.as_secs_f64());
    }

    /// Counts a transaction whose markers are written. `took` runs from adding its first partition, if that time is
    /// known.
    pub fn transaction_completed(&self, outcome: Outcome, reason: EndReason, took: Option<Duration>) {
        self.transactions.completed.inc((outcome, reason));
        if let Some(took) = took {
            self.transactions.duration.observe(outcome, took.as_secs_f64());
        }
    }

    /// Records the duration of one phase of a commit or abort.
    pub fn phase(&self, phase: CommitPhase, took: Duration) {
        self.transactions.phases.observe(phase, took.as_secs_f64());
    }

    pub fn marker_written(&self, outcome: Outcome, result: MarkerResult) {
        self.transactions.marker_writes.inc((outcome, result));
    }

    pub fn marker_retried(&self, error: MarkerError) {
        self.transactions.marker_retries.inc(error);
    }

    /// Counts a `meta.db` commit that failed because the disk was full.
    pub fn coordinator_refused(&self) {
        self.transactions.coordinator_refused.inc();
    }

    pub fn invariant_violated(&self, invariant: InvariantLabel) {
        self.transactions.invariants.inc(invariant);
    }

    /// Counts an injected fault that took effect.
    pub fn fault(&self, kind: FaultKind) {
        self.transactions.faults.inc(kind);
    }

    pub fn operator_acted(&self, action: OperatorAction) {
        self.transactions.operator.inc(action);
    }

    /// Sets the number of transactional ids in each state. Unlisted states become 0.
    pub fn set_transactions(&self, counts: &[(TransactionState, i64)]) {
        for state in TransactionState::ALL {
            let count = counts.iter().filter(|(named, _)| named == state).map(|(_, count)| count).sum();
            self.transactions.states.set(*state, count);
        }
    }

    pub fn set_open(&self, open: &OpenTxnGauges) {
        let gauges = &self.transactions;
        gauges.open_since.set(open.oldest_start_ms.map_or(0.0, seconds));
        gauges.open_age.set(open.oldest_start_ms.map_or(0.0, |_| seconds(open.oldest_age_ms)));
        gauges.markers_pending.set(count(open.markers_pending));
        gauges.marker_oldest.set(seconds(open.oldest_marker_ms));
        gauges.pending_offsets.set(count(open.pending_offsets));
        self.producers.transactional_ids.set(count(open.ids));
        self.producers.exhausted_soon.set(count(open.exhausted_soon));
    }

    /// Counts a commit that has arrived after a timeout aborted its transaction.
    pub fn commit_lost(&self) {
        self.transactions.commits_lost.inc();
    }

    pub fn unfinished_evicted(&self) {
        self.transactions.evictions.inc();
    }

    pub fn set_lost_commits(&self, lost: &LostCommitGauges) {
        self.transactions.lost_commits.set(count(lost.count));
        self.transactions.newest_lost.set(lost.newest_wall_ms.map_or(0.0, seconds));
        self.transactions.unfinished_bytes.set(count(lost.kept_bytes));
    }

    pub fn set_waiting_history_bytes(&self, bytes: u64) {
        self.transactions.waiting_history_bytes.set(count(bytes));
    }

    /// `None` means that the history cannot be read.
    pub fn set_oldest_entry_age(&self, age_ms: Option<i64>) {
        self.transactions.oldest_entry_age.set(age_ms.map_or(f64::NAN, seconds));
    }

    pub fn history_entry_dropped(&self) {
        self.transactions.dropped_entries.inc();
    }

    pub fn set_long_timeout_used(&self, share: f64) {
        self.transactions.long_timeout_used.set(share);
    }

    pub fn set_held_back(&self, held: &HeldBackGauges) {
        self.transactions.held_back.set(count(held.partitions));
        self.transactions.late.set(count(held.late));
        self.producers.producer_ids.set(count(held.producers));
    }
}

impl Transactions {
    pub(super) fn new(registrar: &Registrar, max_timeout_ms: i64) -> Result<Self, Error> {
        let since = "When the oldest open transaction started, as a Unix timestamp; 0 if none is open";
        let age = "Age of the oldest open transaction; 0 if none is open";
        let late = "Partitions with a transaction that has been open for longer than any timeout allows";
        let oldest = "How long the oldest pending commit or abort marker has been waiting to be written";
        let retries = "Failed attempts to write a commit or abort marker, which are retried";
        let refused = "Writes to meta.db that failed because the disk was full, and were retried";
        let duration = "Duration of transactions, from the first partition added to the last marker written";
        let phases = "Duration of each phase of a commit or abort; the phase markers includes the flush";
        let max_timeout = registrar.gauge(
            "transaction_max_timeout_seconds",
            "Longest transaction timeout that a producer may request (transactions.max_timeout_ms)",
        )?;
        max_timeout.set(seconds(max_timeout_ms));
        Ok(Self {
            open_since: registrar.gauge("transaction_oldest_open_start_timestamp_seconds", since)?,
            open_age: registrar.gauge("transaction_open_age_seconds_max", age)?,
            long_timeout_used: registrar.gauge(
                "transaction_long_timeout_used_ratio",
                "Largest fraction of its timeout that an open transaction has used, among transactions whose timeout exceeds transactions.max_timeout_ms",
            )?,
            commits_lost: registrar
                .counter("late_commits_total", "Commits that arrived after a timeout or an operator had aborted their transaction, except where the application had already repeated the work")?,
            lost_commits: registrar.int_gauge("lost_commits", "Commits that arrived after a timeout or an operator had aborted their transaction, carried no consumer offsets, and are neither replayed nor dismissed")?,
            newest_lost: registrar.gauge(
                "lost_commit_newest_timestamp_seconds",
                "When the newest lost commit without consumer offsets arrived, as a Unix timestamp; 0 if there is none",
            )?,
            unfinished_bytes: registrar.int_gauge(
                "timed_out_transactions_bytes",
                "Memory used to remember where the records of timed-out transactions are, and of those that an operator has aborted, at most a sixteenth of memory.state_bytes",
            )?,
            evictions: registrar.counter("timed_out_transactions_evicted_total", "Times that the broker lacked the memory to remember an aborted transaction whose commit may be lost")?,
            waiting_history_bytes: registrar.int_gauge(
                "history_waiting_bytes",
                "Memory of the entries that are kept in meta.db until they are on disk in the topic __transactions",
            )?,
            oldest_entry_age: registrar.gauge(
"history_oldest_entry_age_seconds",
"Age of the oldest record in the topic __transactions: 0 if it has none, and NaN if it cannot be read",
)?,
            dropped_entries: registrar.counter(
                "history_entries_dropped_total",
                "Transactions that have no entry in the topic __transactions, because there was no space for it",
            )?,
            late: registrar.int_gauge("partitions_with_late_transactions", late)?,
            held_back: registrar.int_gauge(
                "partitions_held_back",
                "Partitions where an open transaction blocks read_committed consumers",
            )?,
            states: registrar.gauges("transactions", "Transactional ids by the state of their transaction", "state")?,
            completed: registrar.pairs(
                "transactions_completed_total",
                "Finished transactions, by outcome and reason",
                ["outcome", "reason"],
            )?,
            duration: registrar.histograms("transaction_duration_seconds", duration, "outcome", LONG_BUCKETS)?,
            phases: registrar.histograms("transaction_commit_phase_seconds", phases, "phase", BUCKETS)?,
            markers_pending: registrar
                .int_gauge("transaction_markers_pending", "Commit and abort markers that are not written yet")?,
            marker_oldest: registrar.gauge("transaction_marker_oldest_pending_seconds", oldest)?,
            marker_writes: registrar.pairs(
                "transaction_marker_writes_total",
                "Attempts to write a commit or abort marker",
                ["type", "result"],
            )?,
            marker_retries: registrar.counters("transaction_marker_write_retries_total", retries, "error")?,
            pending_offsets: registrar.int_gauge(
                "pending_transactional_offset_commits",
                "Offsets committed in transactions that have not finished yet",
            )?,
            coordinator_refused: registrar.counter("transaction_log_append_retries_total", refused)?,
            invariants: registrar.counters(
                "invariant_violations_total",
                "Internal consistency checks that failed, each a bug in oncelog",
                "invariant",
            )?,
            faults: registrar.counters("faults_total", "Injected faults that took effect, in tests", "fault")?,
            operator: registrar.counters(
                "operator_actions_total",
                "Operators' actions on transactions and lost commits, through the admin port or the console",
                "action",
            )?,
        })
    }
}

impl Producers {
    pub(super) fn new(registrar: &Registrar) -> Result<Self, Error> {
        let duplicates = "Duplicate batches that were detected by sequence number and not appended again";
        let verified = "Times a partition asked the coordinator whether a producer has an open transaction";
        let unguarded = "Transactional offset commits that did not name the generation of their consumer group";
        let soon = "Transactional ids with fewer than 1000 producer epochs left";
        let takeovers = "Transactional ids taken over from another connection, by the state of the previous client";
        Ok(Self {
            takeovers: registrar.counters("transactional_id_takeovers_total", takeovers, "previous")?,
            fencing: registrar.counters("fencing_events_total", "Producers fenced, by reason", "reason")?,
            duplicates: registrar.counter("producer_duplicate_batches_total", duplicates)?,
            sequence_errors: registrar.counters(
                "producer_sequence_errors_total",
                "Batches refused because of their sequence number, producer epoch or transaction state",
                "error",
            )?,
            verified: registrar.counters("transaction_verifications_total", verified, "result")?,
            verification: registrar.histogram(
                "transaction_verification_seconds",
                "Time that the coordinator took to check whether a producer has an open transaction",
                BUCKETS,
            )?,
            unguarded_offsets: registrar.counter("unguarded_transactional_offset_commits_total", unguarded)?,
            overtaken: registrar.counter(
                "transactions_overtaken_total",
                "Times a group member's plain offset commit passed input whose transaction had not committed yet",
            )?,
            producer_ids: registrar.int_gauge(
                "producer_ids",
                "Producers whose sequence numbers are kept, counted once in each partition",
            )?,
            transactional_ids: registrar.int_gauge("transactional_ids", "Transactional ids that the broker knows")?,
            exhausted_soon: registrar.int_gauge("producer_epochs_near_exhaustion", soon)?,
        })
    }
}
