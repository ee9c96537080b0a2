//! The coordinator's owner: takes messages in order, decides on one state, stores once, answers after.
//!
//! A turn is: take in what others report (in memory only) → run the steps on the upper layer → one commit → the upper
//! layer becomes the state → outgoing messages. A outgoing message that rests on this commit or an earlier one is *held* until the commit is
//! flushed; the exceptions leave at once: an add's grants and answer (its row is written, and the transaction's first
//! Produce waits for the flush), unless a partition is in a transaction for the first time ever; seals; and the success
//! of an EndTxn whose markers are on disk.

mod access;
mod administration;
pub(in crate::runtime) mod answers;
pub mod ending;
mod fencing;
mod forced;
pub mod inbox;
mod phases;
pub mod steps;
mod tools;
pub mod wait;
pub mod work;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::engine::catalog::Defaults;
use crate::engine::coordinator::reset::ResetSummary;
use crate::engine::coordinator::rows::{PartitionRow, RecoveryPoint};
use crate::engine::coordinator::{CoordinatorState, Timer};
use crate::engine::group;
use crate::engine::partition::MarkerRequest;
use crate::engine::txn::Addition;
use crate::engine::txn::end::EndCause;
use crate::engine::{GroupId, Now, Offset, Outcome, PartitionId, Producer, Refusal, ReplyTo, TopicId, TransactionalId};
use crate::known_bugs::{Bug, is_in};
use crate::runtime::events::{Event, Events};
use crate::runtime::faults::Faults;
use crate::runtime::messages::{Command, CoordinatorMessage, MoveLogStart, Outgoing, PartitionMessage, Reply};
use crate::runtime::tracks::Moment;
use crate::store::StoreError;
use crate::store::meta::CoordinatorStore;
use ending::{EndRequest, Ending};
use phases::Phases;
use wait::WaitingRequest;

/// What the coordinator's owner is told once.
#[derive(Debug, Clone)]
pub struct CoordinatorSettings {
    /// The coordinator epoch that markers carry: this start's number.
    pub incarnation: i32,
    /// Upper limit of a transaction's timeout, in milliseconds.
    pub max_timeout_ms: i32,
    /// Idle transactional ids are forgotten after this, in milliseconds.
    pub id_expiration_ms: i64,
    /// Committed offsets of idle groups are forgotten after this, in milliseconds.
    pub offsets_retention_ms: i64,
    /// How often idle ids and offsets are looked at, in milliseconds.
    pub upkeep_ms: i64,
    /// Limits of groups.
    pub groups: group::GroupConfig,
    /// What a topic gets that does not say.
    pub topics: Defaults,
}

/// The owner. A plain value: whoever drives it carries its messages.
pub struct Coordinator {
    pub(crate) state: CoordinatorState,
    store: Box<dyn CoordinatorStore>,
    settings: CoordinatorSettings,
    events: Events,
    endings: BTreeMap<TransactionalId, Ending>,
    /// Decisions being carried out, as far as metrics tell of them.
    phases: BTreeMap<u64, Phases>,
    /// Transactions whose end a step of this turn began.
    ending_this_turn: BTreeSet<u64>,
    /// Gathers so far.
    rounds: u64,
    /// Partitions whose first permission ever rests on a row that is not flushed yet: others wait with it.
    first_unflushed: BTreeSet<PartitionId>,
    waiting: BTreeMap<TransactionalId, Vec<WaitingRequest>>,
    /// Decided ends whose last change of stage has not been looked at.
    progressed: BTreeSet<u64>,
    /// Debts on disk everywhere, to be forgotten with the next commit.
    completed: BTreeSet<u64>,
    remove_by_mono_ms: Option<i64>,
    next_upkeep_mono_ms: i64,
    disk_full: Option<String>,
    /// The process stops: nobody is to wait.
    stopping: bool,
    /// Faults that somebody tests an application with, where they are switched on.
    faults: Option<Arc<Faults>>,
}

/// How far a turn's commit must have come.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FlushLevel {
    /// As far as `durability` asks of any answer.
    #[default]
    Configured,
    /// On disk under `durability = "relaxed"` too: files go when it is stored, and their loss is not to be met by a row
    /// that still counts on them.
    Disk,
}

/// What a turn sends.
#[derive(Debug, Default)]
pub struct CoordinatorTurn {
    /// Leaves now.
    pub at_once: Vec<Outgoing>,
    /// Leaves when all commits so far are on disk.
    pub held: Vec<Outgoing>,
    /// The markers to be written, which must not become durable before those commits.
    pub markers: BTreeMap<PartitionId, Vec<(u64, MarkerRequest)>>,
    /// How many commits the turn made. It is more than one only on a full disk.
    pub commits: u64,
    /// The last of them, encoded for the journal.
    pub redo: Option<Vec<u8>>,
    /// How far the commits must have come for `held` to leave.
    pub needs: FlushLevel,
}

/// One step of a turn.
#[derive(Debug, Clone)]
enum Step {
    /// A request.
    Request(ReplyTo, Command),
    /// Everything a decision needs has been gathered.
    Decide(TransactionalId),
    /// An open transaction outlived its timeout.
    TimeOut(TransactionalId),
    /// A group's timer is due.
    GroupTimer(GroupId),
    /// A debt is paid everywhere.
    RemoveCompleted(u64),
    /// A partition's recovery point, and its first offset.
    Checkpoint(PartitionId, RecoveryPoint, Offset),
    /// A partition's new first offset.
    MoveLogStart(MoveLogStart),
    /// Expiry of ids and offsets.
    Upkeep,
    /// The last step: everyone who is parked is told to go elsewhere.
    Stop,
}

impl Step {
    /// Whether a commit comes of it in any case, for paid debts to go with.
    fn always_commits(&self) -> bool {
        match self {
            Self::Decide(_) | Self::Checkpoint(..) | Self::MoveLogStart(_) => true,
            Self::Request(_, command) => matches!(command, Command::Add { .. } | Command::StageOffsets(_)),
            Self::TimeOut(_) | Self::GroupTimer(_) | Self::RemoveCompleted(_) | Self::Upkeep | Self::Stop => false,
        }
    }
}

/// What follows from a step once it is stored.
#[derive(Debug, Default)]
struct Effects {
    /// Posts that need only be written, not flushed.
    pub(super) at_once: Vec<Outgoing>,
    /// Posts that wait for the flush.
    pub(super) held: Vec<Outgoing>,
    /// Something to do in the owner's own memory.
    pub(super) after_commit: Vec<AfterCommit>,
}

/// What became of topics and partitions.
#[derive(Debug, Default)]
struct CatalogChange {
    created: Vec<(PartitionId, PartitionRow)>,
    deleted: Vec<PartitionId>,
    changed: Vec<TopicId>,
}

/// A change of the owner's memory, made only after the commit.
#[derive(Debug)]
enum AfterCommit {
    /// A transaction has begun; only traces and the history are told.
    Begun { id: TransactionalId, number: u64, producer: Producer },
    /// Partitions, a group, or so many offsets of a group have joined a transaction; only the history is told.
    Added { producer: Producer, addition: Addition, offsets: usize },
    /// Begin, or join, the end of an open transaction.
    StartEnding { id: TransactionalId, number: u64, want: EndRequest },
    /// A decision is stored.
    Decided { id: TransactionalId, seq: Option<u64>, outcome: Outcome, cause: EndCause, took_ms: i64 },
    /// The request waits until the id's decision is carried out.
    Wait { id: TransactionalId, waiting: WaitingRequest },
    /// The gather is void: what was open is not any more.
    Void(TransactionalId),
    /// The catalog changed.
    Catalog(CatalogChange),
    /// Everything is gone.
    Reset(ResetSummary),
    /// Answered behind what was said before it.
    Reply(ReplyTo, Reply),
    /// Say it: log line and metric.
    Emit(Event),
}

impl Coordinator {
    /// The owner of `coordinator`, storing into `store`.
    #[must_use]
    pub fn new(
        state: CoordinatorState,
        store: Box<dyn CoordinatorStore>,
        settings: CoordinatorSettings,
        events: Events,
    ) -> Self {
        for (id, txn, ongoing) in state.open_transactions() {
            let (number, producer, found_since_wall_ms) = (ongoing.number, txn.producer, Some(ongoing.started_wall_ms));
            events.note(&Moment::Begun { number, id, producer, found_since_wall_ms });
            events.history().inspect(|history| history.found_open(id, producer, ongoing));
            events.connected().expected.add(id, producer);
        }
        let phases = Phases::inherited(&state);
        Self {
            state,
            store,
            settings,
            events,
            endings: BTreeMap::new(),
            phases,
            ending_this_turn: BTreeSet::new(),
            rounds: 0,
            first_unflushed: BTreeSet::new(),
            waiting: BTreeMap::new(),
            progressed: BTreeSet::new(),
            completed: BTreeSet::new(),
            remove_by_mono_ms: None,
            next_upkeep_mono_ms: 0,
            disk_full: None,
            stopping: false,
            faults: None,
        }
    }

    /// One turn.
    ///
    /// # Errors
    /// `Broken` or `Damaged`: it is not known what is stored; the process starts over, nobody is answered.
    pub fn turn(&mut self, messages: Vec<CoordinatorMessage>, now: Now) -> Result<CoordinatorTurn, StoreError> {
        self.events.log_suppressed(now);
        let (mut turn, written_before) = (CoordinatorTurn::default(), self.store.written());
        let mut steps = Vec::with_capacity(messages.len());
        for message in messages {
            self.accept(message, now, &mut turn, &mut steps);
        }
        // A request that was on its way when it was said that the process stops waits for nobody either.
        if self.stopping && steps.iter().any(|step| matches!(step, Step::Request(..))) {
            steps.push(Step::Stop);
        }
        self.complete_decisions(now, &mut turn, &mut steps);
        self.state.commit();
        self.add_due_steps(now, &mut turn, &mut steps);
        let mut decided = BTreeSet::new();
        steps.retain(|step| !matches!(step, Step::Decide(id) if !decided.insert(id.clone())));
        let access = Arc::clone(self.state.access());
        let effects = self.store_steps(&steps, now)?;
        self.publish_access(&access, &mut turn);
        let mut changes = administration::changes(&effects);
        // Files are made and removed by what these say; a row that a power cut took back would leave files that nobody knows.
        if changes.is_some() || steps.iter().any(|step| matches!(step, Step::MoveLogStart(_))) {
            turn.needs = FlushLevel::Disk;
        }
        for effect in effects {
            self.apply(effect, now, &mut changes, &mut turn);
        }
        if self.stopping {
            self.refuse_waiters(&mut turn);
        }
        self.ending_this_turn.clear();
        self.send_markers(now, &mut turn);
        self.state.commit();
        (turn.commits, turn.redo) = (self.store.written() - written_before, self.store.take_redo());
        if is_in(Bug::AnswerBeforeStore) {
            let (answers, held) = turn.held.into_iter().partition(|outgoing| matches!(outgoing, Outgoing::Reply(..)));
            turn.held = held;
            turn.at_once.extend::<Vec<Outgoing>>(answers);
        }
        Ok(turn)
    }

    /// The next moment at which a turn is due without a message, on the monotonic clock.
    #[must_use]
    pub fn deadline_mono_ms(&self) -> Option<i64> {
        let own = self.state.deadline_mono_ms();
        let waits = self.waiting.values().flatten().map(|waiting| waiting.until_mono_ms).min();
        let retries = self.endings.values().filter_map(|ending| ending.retry_mono_ms).min();
        [own, waits, retries, self.remove_by_mono_ms, Some(self.next_upkeep_mono_ms)].into_iter().flatten().min()
    }

    /// Why the coordinator refuses to store, while it does: the disk is full.
    #[must_use]
    pub fn disk_full_reason(&self) -> Option<&str> {
        self.disk_full.as_deref()
    }

    /// Work for quiet moments.
    ///
    /// # Errors
    /// `Broken`.
    pub fn maintain(&mut self, idle: bool) -> Result<(), StoreError> {
        match self.store.checkpoint_if_due(idle) {
            Err(StoreError::Full(_) | StoreError::Busy(_)) | Ok(()) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// What of the store's write-ahead log is to be copied with the database.
    ///
    /// # Errors
    /// `Broken`.
    pub fn wal_bytes(&self) -> Result<u64, StoreError> {
        self.store.wal_bytes()
    }

    /// The store, for a clean stop.
    #[must_use]
    pub fn into_store(self) -> Box<dyn CoordinatorStore> {
        self.store
    }

    fn accept(&mut self, message: CoordinatorMessage, now: Now, turn: &mut CoordinatorTurn, steps: &mut Vec<Step>) {
        match message {
            CoordinatorMessage::Request(to, command) => steps.push(Step::Request(to, command)),
            CoordinatorMessage::Sealed(sealed) => {
                if let Some(step) = self.on_sealed(sealed) {
                    steps.push(step);
                }
            }
            CoordinatorMessage::MarkersWritten(part, debts, result) => self.on_marker_result(part, &debts, result, now),
            CoordinatorMessage::Checkpoint(part, point, log_start) => {
                steps.push(Step::Checkpoint(part, point, log_start))
            }
            CoordinatorMessage::MoveLogStart(moved) => steps.push(Step::MoveLogStart(moved)),
            CoordinatorMessage::FirstFlushed(parts) => self.first_unflushed.retain(|part| !parts.contains(part)),
            CoordinatorMessage::Wake => {}
            CoordinatorMessage::SpaceAvailable => self.disk_full = None,
            CoordinatorMessage::PrepareStop | CoordinatorMessage::Stop => {
                self.stopping = true;
                self.refuse_unfinished(turn);
                steps.push(Step::Stop);
            }
        }
    }

    fn add_due_steps(&mut self, now: Now, turn: &mut CoordinatorTurn, steps: &mut Vec<Step>) {
        for who in self.state.due(now.mono_ms) {
            match who {
                Timer::Txn(id) if self.is_being_fenced(&id) => self.state.pause_timeout(&id),
                Timer::Txn(id) => steps.push(Step::TimeOut(id)),
                Timer::Markers(_) => {}
                Timer::Group(id) => steps.push(Step::GroupTimer(id)),
            }
        }
        let again: Vec<TransactionalId> = (self.endings.iter())
            .filter(|(_, ending)| ending.retry_mono_ms.is_some_and(|at| at <= now.mono_ms))
            .map(|(id, _)| id.clone())
            .collect();
        steps.extend(again.into_iter().map(Step::Decide));
        self.expire_waiting(now, turn);
        if now.mono_ms >= self.next_upkeep_mono_ms {
            self.next_upkeep_mono_ms = now.mono_ms.saturating_add(self.settings.upkeep_ms);
            steps.push(Step::Upkeep);
        }
        if !self.completed.is_empty() {
            let by = *self.remove_by_mono_ms.get_or_insert(now.mono_ms.saturating_add(REMOVE_DELAY_MS));
            if by <= now.mono_ms || steps.iter().any(Step::always_commits) {
                self.remove_by_mono_ms = None;
                steps.extend(std::mem::take(&mut self.completed).into_iter().map(Step::RemoveCompleted));
            }
        }
    }

    fn is_being_fenced(&self, id: &TransactionalId) -> bool {
        self.endings.get(id).is_some_and(|ending| ending.fencing().is_some())
    }

    /// Stores all steps in one commit. If there is no room, each is tried once alone, and what then finds none is
    /// refused: nothing changed for it.
    fn store_steps(&mut self, steps: &[Step], now: Now) -> Result<Vec<Effects>, StoreError> {
        let effects: Vec<Effects> = steps.iter().map(|step| self.run(step, now)).collect();
        if self.state.rows().is_empty() {
            self.state.commit();
            return Ok(effects);
        }
        match self.store.commit(self.state.rows()) {
            Ok(_) => {
                self.state.commit();
                self.disk_full = None;
                Ok(effects)
            }
            Err(StoreError::Full(why) | StoreError::Busy(why)) => {
                self.state.discard();
                self.ending_this_turn.clear();
                self.events.metrics().coordinator_refused();
                self.disk_full = Some(why);
                self.store_one_by_one(steps, now)
            }
            Err(error @ (StoreError::Broken(_) | StoreError::Damaged(_))) => Err(error),
        }
    }

    fn store_one_by_one(&mut self, steps: &[Step], now: Now) -> Result<Vec<Effects>, StoreError> {
        // What a refused decision gives up leaves before anything that another step begins again: a permission that is opened
        // behind the seal of the next gathering would admit what its end does not know of.
        let (mut undone, mut all) = (Vec::new(), Vec::with_capacity(steps.len()));
        let why = self.disk_full.take();
        for step in steps {
            let effects = self.run(step, now);
            let stored = if self.state.rows().is_empty() { Ok(0) } else { self.store.commit(self.state.rows()) };
            match stored {
                Ok(_) => {
                    self.state.commit();
                    all.push(effects);
                }
                Err(StoreError::Full(_) | StoreError::Busy(_)) => {
                    self.state.discard();
                    self.disk_full.clone_from(&why);
                    let refused = self.refuse(step, now);
                    let first = matches!(step, Step::Decide(_));
                    if first { &mut undone } else { &mut all }.push(refused);
                }
                Err(error @ (StoreError::Broken(_) | StoreError::Damaged(_))) => return Err(error),
            }
        }
        undone.append(&mut all);
        Ok(undone)
    }

    /// A step that found no room: the client is told to ask again; what nobody asked for is tried again later.
    fn refuse(&mut self, step: &Step, now: Now) -> Effects {
        let mut effects = Effects::default();
        match step {
            Step::Request(to, Command::ChangeAccess(..)) => effects.reply_result(*to, Err(Refusal::KafkaStorageError)),
            Step::Request(to, _) => effects.held.push(Outgoing::Reply(*to, Reply::Refused(Refusal::NotCoordinator))),
            Step::Decide(id) => effects.at_once = self.on_decision_refused(id, now),
            Step::RemoveCompleted(seq) => {
                self.completed.insert(*seq);
            }
            Step::GroupTimer(id) => {
                self.state.postpone(Timer::Group(id.clone()), now.mono_ms.saturating_add(GROUP_RETRY_MS));
            }
            Step::MoveLogStart(MoveLogStart { part, to, .. }) => {
                effects.held.push(Outgoing::Partition(*part, PartitionMessage::LogStartRefused { to: *to }));
            }
            Step::TimeOut(_) | Step::Checkpoint(..) | Step::Upkeep | Step::Stop => {}
        }
        effects
    }

    fn apply(&mut self, effects: Effects, now: Now, changes: &mut Option<CatalogChange>, turn: &mut CoordinatorTurn) {
        turn.at_once.extend(effects.at_once);
        turn.held.extend(effects.held);
        for then in effects.after_commit {
            match then {
                AfterCommit::Begun { id, number, producer } => {
                    self.events.note(&Moment::Begun { number, id: &id, producer, found_since_wall_ms: None });
                    self.events.history().inspect(|history| history.begun(number, id, producer, now.wall_ms));
                }
                AfterCommit::Added { producer, addition, offsets } => {
                    self.events.history().inspect(|history| history.added(producer.id, &addition, offsets));
                }
                AfterCommit::StartEnding { id, number, want } => self.start_seal_round(&id, number, want, now, turn),
                AfterCommit::Decided { id, seq, outcome, cause, took_ms } => {
                    self.events.emit(&Event::Decided { id: id.clone(), outcome, cause, open_ms: took_ms });
                    self.begin_phases(&id, seq, outcome, cause, took_ms, now);
                    self.on_decided(&id, seq, outcome, cause, now, turn);
                    self.apply_marker_fault(&id, seq, outcome, now);
                }
                AfterCommit::Wait { id, waiting } => self.waiting.entry(id).or_default().push(waiting),
                AfterCommit::Void(id) => self.void_seal_round(&id, turn),
                AfterCommit::Catalog(_) => {
                    let Some(all) = changes.take() else { continue };
                    turn.held.extend(self.cancel_markers(&all.deleted));
                    turn.held.push(self.catalog_update(all));
                }
                AfterCommit::Reset(emptied) => self.on_reset(emptied, now, turn),
                AfterCommit::Reply(to, answer) => turn.held.push(Outgoing::Reply(to, answer)),
                AfterCommit::Emit(event) => self.events.emit(&event),
            }
        }
    }
}

/// How long a group's timer that found no room waits for its next try, in milliseconds.
const GROUP_RETRY_MS: i64 = 1_000;
/// How long a paid debt waits for another commit to go with, in milliseconds.
const REMOVE_DELAY_MS: i64 = 1_000;
