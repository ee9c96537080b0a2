//! The coordinator owns transactions, groups, offsets, topics and ACLs, and is the only writer of `meta.db`.
//!
//! [`Coordinator::turn`] handles all messages that have arrived:
//!
//! 1. `accept` records the reports of partitions in memory, and makes a [`Step`] of each request. An ordinary EndTxn is
//!    sealed here, so that its step is the decision. `add_due_steps` adds the timers.
//! 2. `store_steps` runs the steps on an uncommitted layer over the state, and stores their rows in one commit. If the
//!    commit fails, the layer is discarded.
//! 3. `apply` (`effects.rs`) executes the [`Effects`] of the steps, and `send_markers` requests the markers that are due.
//!
//! All times in a turn are [serving time](oncelog_engine::pauses), which stands still while the broker does.
//!
//! An outgoing message that depends on this commit or an earlier one is *held* until the commit is flushed. These are
//! sent at once instead:
//!
//! - The grants and the reply for AddPartitionsToTxn or AddOffsetsToTxn, unless a partition joins its first transaction
//!   ever. The row is written, and the transaction's first Produce waits for its flush.
//! - Seals.
//! - The success reply to an EndTxn whose markers are on disk.
//!
//! The reply to a Heartbeat is held only for the commits that can matter to a group, which those of transactions cannot.
//! In cluster mode the replies to additions and to Heartbeats are held like all others.

pub(crate) mod admin;
mod audit;
mod dispatch;
mod early_end;
mod effects;
mod end_txn;
mod groups;
mod history;
mod observers;
mod open_txn;
mod operator;
mod probing;
mod share;
mod waiting;

use std::sync::Arc;

use oncelog_engine::coordinator::OffsetKey;
use smallvec::SmallVec;

use oncelog_config::Config;
use oncelog_engine::catalog::TopicDefaults;
use oncelog_engine::coordinator::rows::{PartitionRow, RecoveryPoint};
use oncelog_engine::coordinator::{CoordinatorState, CoordinatorTimer, ReachedLimit};
use oncelog_engine::group::AnyGroup;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::partition::MarkerRequest;
use oncelog_engine::pauses::{BrokerStall, PauseFreeClock};
use oncelog_engine::{
    GroupId, Now, Offset, PartitionId, Refusal, ReplyTo, SortedMap, SortedSet, TransactionalId, group,
};
use oncelog_store::StoreError;
use oncelog_store::meta::CoordinatorStore;

use crate::events::{Event, EventReaders};
use crate::messages::{Command, CoordinatorMessage, MoveLogStart, Outgoing, PartitionMessage, Reply, SealReport};
use crate::owners::faults::InjectedFaults;
use early_end::EarlierSteps;
use effects::{AfterCommit, CatalogChange, Effects};
use end_txn::Ending;
use history::{EntrySpace, HistoryProgress};
use waiting::WaitingRequest;

/// The delay before a group's timer runs again after a full disk.
const GROUP_RETRY_MS: i64 = 1_000;

/// A request that deletes topics or groups ends its turn after about this many rows, and continues in another.
const ROWS_PER_TURN: usize = 1_000;

/// The lists of a turn are kept for the next one, with room for at most this many items.
const KEPT_ITEMS: usize = 1_024;

/// How long the removal of a completed decision, or of a written entry, waits to share the commit of the next decision.
const REMOVE_DELAY_MS: i64 = 1_000;

#[derive(Debug, Clone)]
pub struct CoordinatorSettings {
    /// The number of this startup. Markers carry it as the coordinator epoch.
    pub incarnation: i32,
    pub config: Config,
    pub groups: group::GroupConfig,
    pub topics: TopicDefaults,
}

impl CoordinatorSettings {
    pub fn new(config: &Config, incarnation: i32, topics: TopicDefaults) -> Self {
        Self { incarnation, config: config.clone(), groups: config.groups.config(), topics }
    }
}

/// The owner of the coordinator's state. It has no thread of its own: the scheduler's `CoordinatorInbox` or a test calls
/// [`turn`](Self::turn).
///
/// This file has the turn, and `dispatch.rs` passes each command on. The other methods are grouped by job:
///
/// - `open_txn.rs`: InitProducerId, AddPartitionsToTxn, the check of a Produce without a grant, TxnOffsetCommit.
/// - `end_txn.rs`: the end of a transaction, from the request through seals, decision and markers to the reply.
/// - `early_end.rs`: the EndTxn requests that are sealed and decided in one turn.
/// - `observers.rs`: all that records or explains a decision.
/// - `history.rs`: the records of decisions, moves and fencings, and the requests of the history's writer.
/// - `waiting.rs`: the requests that wait until a decision is complete.
/// - `operator.rs`: aborts by an operator, WriteTxnMarkers and injected faults. Aborts continue in `end_txn.rs`.
/// - `groups.rs`: group membership and committed offsets.
/// - `probing.rs`: the probe, which tests applications.
/// - `share.rs`: share groups.
/// - `admin.rs`: topics, log starts, ACLs, credentials and read-only queries.
/// - `audit.rs`: the log lines about changes by admin requests.
pub struct Coordinator {
    pub state: CoordinatorState,
    store: Box<dyn CoordinatorStore>,
    settings: CoordinatorSettings,
    events: EventReaders,
    clock: PauseFreeClock,
    endings: SortedMap<TransactionalId, Ending>,
    /// The numbers of the transactions that a step of this turn has requested to end.
    ending_this_turn: SortedSet<u64>,
    /// The number of this turn, from 1.
    turns: u64,
    /// Empty lists whose memory the next turn uses again.
    spare_effects: Effects,
    spare_steps: Vec<Step>,
    /// The number of seal attempts started so far.
    attempts: u64,
    /// Partitions whose `transactional` flag, or the retirement of whose last marker, is not flushed yet. All their grants
    /// wait for that flush.
    first_unflushed: SortedSet<PartitionId>,
    /// The markers without a known end that startup could not write, by partition and decision. Until they are written and
    /// retired their partition gets no grant, because the next startup would let them end the transaction that follows.
    unretired: SortedSet<(PartitionId, u64)>,
    /// The written markers whose retirement is not stored yet.
    retiring: Vec<(PartitionId, u64)>,
    waiting: SortedMap<TransactionalId, SmallVec<[WaitingRequest; 1]>>,
    /// In cluster mode, the decisions that may not be confirmed yet. A partition that writes no marker reports without a group.
    unconfirmed: SortedSet<u64>,
    /// The decisions with marker reports that `complete_decisions` has not checked yet.
    progressed: Vec<u64>,
    /// The decisions whose markers are all on disk. Their rows are removed with a later commit.
    completed: Vec<u64>,
    remove_by_mono_ms: Option<i64>,
    next_upkeep_mono_ms: i64,
    /// The dead-letter writer, while it waits for dead letters.
    dead_letter_writer: Option<ReplyTo>,
    history: HistoryProgress,
    disk_full: Option<String>,
    phase: Phase,
    faults: Option<Arc<InjectedFaults>>,
}

/// How far shutdown has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Running,
    /// No group member may be left waiting.
    Draining,
    /// No request may be left waiting.
    Stopping,
}

/// How durable a turn's commit must be before its held messages are sent.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FlushLevel {
    /// As the `durability` setting requires.
    #[default]
    Configured,
    /// Flushed even with `durability = "relaxed"`. For example, files are deleted after such a commit, and a power cut
    /// must not bring back a row that refers to them.
    Disk,
}

/// Given a partition, a producer id and a transaction's number, seals that grant at once if it can. See
/// [`PartitionLifecycle::try_seal`](crate::owners::partition::lifecycle::PartitionLifecycle::try_seal).
pub type TrySeal<'a> = dyn FnMut(PartitionId, i64, u64) -> Option<SealReport> + 'a;

/// The output of one turn.
#[derive(Debug, Default)]
pub struct CoordinatorTurn {
    /// Messages to send now.
    pub at_once: Vec<Outgoing>,
    /// Messages to send when all commits so far are on disk.
    pub held: Vec<Outgoing>,
    /// Replies to send when the last commit that [concerns groups](Self::concerns_groups) is on disk.
    pub heartbeats: Vec<Outgoing>,
    /// Whether the turn has stored more than transactions and offsets.
    pub concerns_groups: bool,
    /// The markers to write in each partition, with their decision ids. They must follow those commits in the journal.
    pub markers: SortedMap<PartitionId, Vec<(u64, MarkerRequest)>>,
    /// Those of these partitions that belong to a wide transaction. See [`Outgoing::Background`].
    pub background: SortedSet<PartitionId>,
    /// How many commits the turn made. It is more than one only on a full disk.
    pub commits: u64,
    /// The last commit, encoded for the journal.
    pub redo: Option<Vec<u8>>,
    pub needs: FlushLevel,
}

/// A unit of work in a turn. On a full disk each step is stored or refused separately.
#[derive(Debug, Clone)]
enum Step {
    Request(ReplyTo, Arc<Command>),
    /// The transaction's seals allow a decision.
    Decide(TransactionalId, EntrySpace),
    TimeOut(TransactionalId),
    GroupTimer(GroupId),
    /// A record lock of a share group has timed out.
    LockTimer(OffsetKey),
    /// Removes the row of a decision whose markers are all on disk.
    RemoveCompleted(u64),
    /// Removes the rows of the entries that are on disk in the history.
    RemoveWritten,
    /// Stores that a marker without a known end is on disk.
    RetireMarker(u64, PartitionId),
    /// Stores a partition's recovery point and log start.
    Checkpoint(PartitionId, RecoveryPoint, Offset),
    MoveLogStart(MoveLogStart),
    /// Expires idle transactional ids and offsets.
    Upkeep,
    /// Replies `NotCoordinator` to waiting group members.
    Stop,
}

impl Coordinator {
    pub fn new(
        state: CoordinatorState,
        store: Box<dyn CoordinatorStore>,
        settings: CoordinatorSettings,
        events: EventReaders,
    ) -> Self {
        for (id, txn, ongoing) in state.open_transactions() {
            events.emit(&Event::FoundOpen { id, producer: txn.producer, ongoing });
            events.connected().expected.add(id, txn.producer);
        }
        for (decision_id, pending) in state.pending_decisions().filter(|(_, pending)| state.is_completing(&pending.id))
        {
            events.emit(&Event::FoundDecided { decision_id, pending });
        }
        Self {
            unretired: state.markers_without_end().collect(),
            retiring: Vec::new(),
            state,
            store,
            settings,
            events,
            clock: PauseFreeClock::default(),
            endings: SortedMap::new(),
            ending_this_turn: SortedSet::new(),
            turns: 0,
            spare_effects: Effects::default(),
            spare_steps: Vec::new(),
            attempts: 0,
            first_unflushed: SortedSet::new(),
            waiting: SortedMap::new(),
            unconfirmed: SortedSet::new(),
            progressed: Vec::new(),
            completed: Vec::new(),
            remove_by_mono_ms: None,
            next_upkeep_mono_ms: 0,
            dead_letter_writer: None,
            history: HistoryProgress::default(),
            disk_full: None,
            phase: Phase::Running,
            faults: None,
        }
    }

    /// Takes out `messages`, handles them and all due timers, and returns the messages to send.
    ///
    /// # Errors
    /// After `Broken` or `Damaged` the stored state is unknown. The caller must send no reply and restart the process.
    pub fn turn(
        &mut self,
        messages: &mut Vec<CoordinatorMessage>,
        now: Now,
        try_seal: &mut TrySeal<'_>,
    ) -> Result<CoordinatorTurn, StoreError> {
        let now = self.clock.serving_time(now);
        self.turns += 1;
        self.history.began_wall_ms.get_or_insert(now.wall_ms);
        self.events.log_suppressed(now);
        let mut turn = CoordinatorTurn::default();
        let written_before = self.store.written();
        let mut steps = std::mem::take(&mut self.spare_steps);
        // An ordinary request leads to a reply and messages for two partitions. Growing the list would cost more.
        turn.at_once.reserve_exact(3 * messages.len());
        let mut earlier = EarlierSteps::default();
        for message in messages.drain(..) {
            self.accept(message, now, try_seal, &mut turn, &mut steps, &mut earlier);
        }
        // A request that arrives after shutdown has begun must not be left waiting either.
        if self.phase != Phase::Running && steps.iter().any(|step| matches!(step, Step::Request(..))) {
            steps.push(Step::Stop);
        }
        self.complete_decisions(now, &mut turn, &mut steps);
        self.state.commit();
        self.add_due_steps(now, &mut turn, &mut steps);
        let access = Arc::clone(self.state.access());
        let effects = self.store_steps(&steps, now)?;
        self.publish_access(&access, &mut turn);
        let mut changes = admin::catalog_changes(&effects);
        // These rows cause files to be created or deleted. If a power cut lost them, rows and files would disagree.
        if changes.is_some() || steps.iter().any(|step| matches!(step, Step::MoveLogStart(_))) {
            turn.needs = FlushLevel::Disk;
        }
        steps.clear();
        steps.shrink_to(KEPT_ITEMS);
        self.spare_steps = steps;
        for effect in effects {
            self.apply(effect, now, &mut changes, &mut turn);
        }
        if self.phase == Phase::Stopping {
            self.refuse_waiters(&mut turn);
        }
        let woken = self.state.wake_share_fetches(&self.settings.groups);
        let dead_letter_writer = self.dead_letter_writer.take_if(|_| self.state.owes_letters());
        turn.held.extend(woken.into_iter().chain(dead_letter_writer).map(|to| Outgoing::Reply(to, Reply::Done)));
        self.wake_history_writer(&mut turn);
        if self.remove_by_mono_ms.is_none() && self.has_written_rows() {
            self.remove_by_mono_ms = Some(now.mono_ms.saturating_add(REMOVE_DELAY_MS));
        }
        if self.state.is_sweeping() {
            self.next_upkeep_mono_ms = now.mono_ms;
        }
        self.ending_this_turn.clear();
        self.send_markers(now, &mut turn);
        self.state.commit();
        turn.commits = self.store.written() - written_before;
        turn.redo = self.store.take_redo();
        if is_in(Bug::AnswerBeforeStore) {
            let (replies, held) = turn.held.into_iter().partition(|outgoing| matches!(outgoing, Outgoing::Reply(..)));
            turn.held = held;
            turn.at_once.extend::<Vec<Outgoing>>(replies);
        }
        Ok(turn)
    }

    /// Takes what the broker has been waiting for until `now`. Call it before the turn.
    pub fn note_stalls(&mut self, now: Now, stalls: impl IntoIterator<Item = BrokerStall>) {
        if let Some(pause) = self.clock.observe(now.mono_ms, stalls) {
            self.events.paused(pause);
        }
    }

    pub fn clock(&self) -> &PauseFreeClock {
        &self.clock
    }

    /// Returns when the next turn is due if no message arrives. During a pause no deadline comes nearer.
    pub fn deadline_mono_ms(&self) -> Option<i64> {
        if self.clock.is_paused() {
            return None;
        }
        let timers = self.state.deadline_mono_ms();
        let waits = self.waiting.values().flatten().map(|waiting| waiting.until_mono_ms).min();
        let retries = self.endings.values().filter_map(|ending| ending.retry_mono_ms).min();
        let all = [timers, waits, retries, self.remove_by_mono_ms, Some(self.next_upkeep_mono_ms)];
        all.into_iter().flatten().min().map(|at| at.saturating_add(self.clock.paused_ms()))
    }

    /// Returns the store's error text while commits fail because the disk is full.
    pub(crate) fn disk_full_reason(&self) -> Option<&str> {
        self.disk_full.as_deref()
    }

    /// Whether the next commit is expected to wait for no disk.
    pub(crate) fn commits_quickly(&self) -> bool {
        self.disk_full.is_none() && !self.store.next_commit_flushes()
    }

    /// Whether the message is a Heartbeat that may compute an assignment, as one to a group of the consumer protocol can.
    pub(crate) fn may_assign(&self, message: &CoordinatorMessage) -> bool {
        let CoordinatorMessage::Request(_, command) = message else { return false };
        let Command::Heartbeat(group, _) = &**command else { return false };
        matches!(self.state.groups.get(group), Some(AnyGroup::Consumer(_)))
    }

    /// Lets the store do maintenance between turns. A full or busy store is not an error here.
    pub fn maintain(&mut self, idle: bool) -> Result<(), StoreError> {
        match self.store.checkpoint_if_due(idle) {
            Err(StoreError::Full(_) | StoreError::Busy(_)) | Ok(()) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns how many bytes of the write-ahead log a backup must copy with the database.
    pub fn wal_bytes(&self) -> Result<u64, StoreError> {
        self.store.wal_bytes()
    }

    pub(crate) fn into_store(self) -> Box<dyn CoordinatorStore> {
        self.store
    }

    fn accept(
        &mut self,
        message: CoordinatorMessage,
        now: Now,
        try_seal: &mut TrySeal<'_>,
        turn: &mut CoordinatorTurn,
        steps: &mut Vec<Step>,
        earlier: &mut EarlierSteps,
    ) {
        match message {
            CoordinatorMessage::Request(to, command) => match self.early_end(to, &command, steps, earlier, now) {
                Some(end) => steps.extend(self.seal_early(end, now, try_seal, turn)),
                None => steps.push(Step::Request(to, command)),
            },
            CoordinatorMessage::Sealed(sealed) => {
                if let Some(step) = self.on_sealed(sealed) {
                    steps.push(step);
                }
            }
            CoordinatorMessage::MarkersWritten(part, decision_ids, result) => {
                self.on_marker_result(part, &decision_ids, result, now);
                for &decision_id in decision_ids.iter().filter(|id| self.state.must_retire_marker(**id, part)) {
                    self.retiring.push((part, decision_id));
                }
            }
            CoordinatorMessage::RecoveryPoint(part, point, log_start) => {
                steps.push(Step::Checkpoint(part, point, log_start))
            }
            CoordinatorMessage::MoveLogStart(moved) => steps.extend(self.accept_log_start(moved)),
            CoordinatorMessage::FirstFlushed(parts) => self.first_unflushed.retain(|part| !parts.contains(part)),
            CoordinatorMessage::Confirmed(decision_id) => drop(self.unconfirmed.remove(&decision_id)),
            CoordinatorMessage::Compacted(ends) => self.state.note_clean_ends(ends),
            CoordinatorMessage::Wake => {}
            CoordinatorMessage::SpaceAvailable => self.disk_full = None,
            CoordinatorMessage::Erase => self.store.request_erasure(),
            CoordinatorMessage::PrepareStop => {
                self.phase = self.phase.max(Phase::Draining);
                steps.push(Step::Stop);
            }
            CoordinatorMessage::RefuseUnfinished | CoordinatorMessage::Stop => {
                self.phase = Phase::Stopping;
                self.refuse_unfinished(turn);
                steps.push(Step::Stop);
            }
        }
    }

    fn add_due_steps(&mut self, now: Now, turn: &mut CoordinatorTurn, steps: &mut Vec<Step>) {
        for timer in self.state.due(now.mono_ms) {
            match timer {
                CoordinatorTimer::Txn(id) if self.is_being_fenced(&id) => self.state.pause_timeout(&id),
                CoordinatorTimer::Txn(id) => steps.push(Step::TimeOut(id)),
                CoordinatorTimer::Markers(_) => {}
                CoordinatorTimer::Group(id) => steps.push(Step::GroupTimer(id)),
                CoordinatorTimer::Locks(key) => steps.push(Step::LockTimer(key)),
            }
        }
        for (id, ending) in &mut self.endings {
            if ending.retry_mono_ms.is_some_and(|at| at <= now.mono_ms) && ending.enter_turn(self.turns) {
                steps.push(Step::Decide(id.clone(), EntrySpace::Assumed));
            }
        }
        steps.extend(self.retiring.drain(..).map(|(part, decision_id)| Step::RetireMarker(decision_id, part)));
        self.add_history_trims(turn, steps);
        self.expire_waiting(now, turn);
        if now.mono_ms >= self.next_upkeep_mono_ms {
            let config = &self.settings.config;
            let interval_ms = config.groups.offsets_retention_check_interval_ms;
            self.next_upkeep_mono_ms =
                now.mono_ms.saturating_add(interval_ms.min(config.transactions.id_check_interval_ms));
            if !self.state.is_sweeping() {
                self.state.begin_sweep();
            }
            steps.push(Step::Upkeep);
        }
        if !self.completed.is_empty() || self.remove_by_mono_ms.is_some() {
            let by = *self.remove_by_mono_ms.get_or_insert(now.mono_ms.saturating_add(REMOVE_DELAY_MS));
            // A decision needs a commit anyway.
            if by <= now.mono_ms || steps.iter().any(|step| matches!(step, Step::Decide(..))) {
                self.remove_by_mono_ms = None;
                steps.extend(self.completed.drain(..).map(Step::RemoveCompleted));
                steps.extend(self.has_written_rows().then_some(Step::RemoveWritten));
            }
        }
    }

    fn store_rows(&mut self) -> Result<u64, StoreError> {
        self.state.check_changes().map_err(|broken| StoreError::broken_invariant(&broken))?;
        self.store.commit(self.state.rows())
    }

    /// Runs all steps and stores them in one commit. If the disk is full, each step is tried once more alone, and a
    /// step that still fails is refused and changes nothing.
    fn store_steps(&mut self, steps: &[Step], now: Now) -> Result<SmallVec<[Effects; 1]>, StoreError> {
        let mut effects = self.run_all(steps, now);
        if self.state.rows().is_empty() {
            self.state.commit();
            return Ok([effects].into());
        }
        match self.store_rows() {
            Ok(_) => {
                self.state.commit();
                self.disk_full = None;
                self.date_deletions(&mut effects);
                Ok([effects].into())
            }
            Err(StoreError::Full(reason) | StoreError::Busy(reason)) => {
                self.state.discard();
                self.ending_this_turn.clear();
                self.events.metrics().coordinator_refused();
                self.disk_full = Some(reason);
                self.store_one_by_one(steps, now).map(SmallVec::from_vec)
            }
            Err(
                error @ (StoreError::Damaged(_)
                | StoreError::Broken(_)
                | StoreError::Deposed(_)
                | StoreError::NewerFormat(_)),
            ) => Err(error),
        }
    }

    fn store_one_by_one(&mut self, steps: &[Step], now: Now) -> Result<Vec<Effects>, StoreError> {
        // The `Unseal` of a refused decision must be sent before another step starts a new seal attempt. A grant reopened
        // after the new seal would admit batches that the next decision does not cover.
        let mut undone = Vec::new();
        let mut all = Vec::with_capacity(steps.len());
        let reason = self.disk_full.take();
        for step in steps {
            let mut effects = self.run_all(std::slice::from_ref(step), now);
            let mut stored = if self.state.rows().is_empty() { Ok(0) } else { self.store_rows() };
            if let (Step::Decide(id, _), Err(StoreError::Full(_))) = (step, &stored)
                && self.state.recording().is_some()
            {
                // A decision must not fail for its entry (T-632).
                self.state.discard();
                effects = self.run_all(&[Step::Decide(id.clone(), EntrySpace::Lacking)], now);
                stored = self.store_rows();
            }
            match stored {
                Ok(_) => {
                    self.state.commit();
                    self.date_deletions(&mut effects);
                    all.push(effects);
                }
                Err(StoreError::Full(_) | StoreError::Busy(_)) => {
                    self.state.discard();
                    self.disk_full.clone_from(&reason);
                    let refused = self.refuse(step, now);
                    let first = matches!(step, Step::Decide(..));
                    if first { &mut undone } else { &mut all }.push(refused);
                }
                Err(
                    error @ (StoreError::Damaged(_)
                    | StoreError::Broken(_)
                    | StoreError::Deposed(_)
                    | StoreError::NewerFormat(_)),
                ) => return Err(error),
            }
        }
        undone.append(&mut all);
        Ok(undone)
    }

    fn run_all(&mut self, steps: &[Step], now: Now) -> Effects {
        let mut effects = std::mem::take(&mut self.spare_effects);
        steps.iter().for_each(|step| self.run(step, now, &mut effects));
        effects.concerns_groups = self.state.rows().concern_groups();
        effects
    }

    /// Runs a step on the uncommitted layer. A refusal is held like any reply, because it may depend on this turn's
    /// rows.
    fn run(&mut self, step: &Step, now: Now, effects: &mut Effects) {
        match step {
            Step::Request(to, command) => self.dispatch(*to, command, now, effects),
            Step::Decide(id, space) => self.decide(id, *space, now, effects),
            Step::TimeOut(id) => self.time_out(id, effects),
            Step::GroupTimer(id) => effects.reply_group(self.state.expire_group(id, now)),
            Step::LockTimer(key) => self.expire_locks(key, now, effects),
            Step::RemoveCompleted(decision_id) => self.state.remove_pending_markers(*decision_id),
            Step::RemoveWritten => self.state.remove_written_rows(self.history.written_end),
            Step::RetireMarker(decision_id, part) => {
                self.state.retire_marker(*decision_id, *part);
                effects.after_commit.push(AfterCommit::Retired(*part, *decision_id));
            }
            Step::Checkpoint(part, point, log_start) => {
                if let Some(stored) = self.state.part(*part).copied() {
                    let log_start = stored.log_start.max(*log_start);
                    self.state.put_part(*part, PartitionRow { point: Some(*point), log_start, ..stored });
                }
            }
            Step::MoveLogStart(moved) => self.move_log_start(moved, effects),
            Step::Upkeep => {
                let config = &self.settings.config;
                let retention_ms = i64::from(config.groups.offsets_retention_minutes).saturating_mul(60_000);
                for id in self.state.sweep(config.transactions.id_expiration_ms, retention_ms, now) {
                    effects.emit(Event::IdExpired { id });
                }
            }
            Step::Stop => effects.reply_group(self.state.stop_groups()),
        }
        if let Some((limit, name)) = self.state.take_reached_limit() {
            if matches!(limit, ReachedLimit::Unfinished) {
                self.events.metrics().unfinished_evicted();
            }
            self.events.warnings().limit_reached(limit, &name, now);
        }
        (0..self.state.take_dropped_records()).for_each(|_| effects.emit(Event::EntryDropped { now }));
        effects.end_step();
    }

    /// Handles a step that could not be stored. A client is told to retry, and internal work is tried again later.
    fn refuse(&mut self, step: &Step, now: Now) -> Effects {
        let mut effects = Effects::default();
        match step {
            Step::Request(to, command) if command.changes_access() => {
                effects.reply_result(*to, Err(Refusal::KafkaStorageError));
            }
            Step::Request(to, _) => effects.held.push(Outgoing::Reply(*to, Reply::Refused(Refusal::NotCoordinator))),
            Step::Decide(id, _) => effects.at_once = self.on_decision_refused(id, now),
            Step::RemoveCompleted(decision_id) => {
                self.completed.push(*decision_id);
            }
            Step::GroupTimer(id) => {
                self.state.postpone(CoordinatorTimer::Group(id.clone()), now.mono_ms.saturating_add(GROUP_RETRY_MS));
            }
            Step::LockTimer(key) => {
                self.state.postpone(CoordinatorTimer::Locks(key.clone()), now.mono_ms.saturating_add(GROUP_RETRY_MS));
            }
            Step::MoveLogStart(MoveLogStart { part, to, .. }) => {
                effects.held.push(Outgoing::Partition(*part, PartitionMessage::LogStartRefused { to: *to }));
            }
            Step::RetireMarker(decision_id, part) => self.retiring.push((*part, *decision_id)),
            Step::TimeOut(_) | Step::RemoveWritten | Step::Checkpoint(..) | Step::Upkeep | Step::Stop => {}
        }
        effects
    }
}
