//! Runs the coordinator's turns: those of ordinary transactions in rounds, and all others on its own thread.
//!
//! The thread that runs a turn takes the owner out of the inbox until the turn's messages are delivered, which keeps
//! them in order.

use std::collections::VecDeque;
use std::time::Duration;

use crate::waiting::wakeup::ThreadWakeup;
use parking_lot::{Mutex, MutexGuard};

use oncelog_clock::Clock;
use oncelog_engine::Now;
use oncelog_store::StoreError;
use oncelog_store::meta::CoordinatorStore;

use crate::messages::{Command, CoordinatorMessage};
use crate::owners::coordinator::Coordinator;
use crate::scheduler::rounds::Urgency;
use crate::scheduler::router::Router;
use crate::scheduler::stalls::StallWatch;

/// Limits the messages of one turn, and so how long the first of them waits for the last.
const MESSAGES_MAX: usize = 512;
/// A request that names more partitions is left to the coordinator's thread.
const LIGHT_PARTITIONS: usize = 128;
/// After this long without a message, the coordinator counts as idle and the store may do maintenance.
const IDLE_MS: u16 = 200;

/// Holds the coordinator's messages, and the coordinator itself between turns.
pub struct CoordinatorInbox {
    state: Mutex<InboxState>,
    changed: ThreadWakeup,
    clock: Clock,
    pub stalls: StallWatch,
}

#[derive(Default)]
struct InboxState {
    messages: Messages,
    owner: Option<Box<Coordinator>>,
    /// The owner's next deadline.
    due_mono_ms: i64,
    /// When the thread's current wait times out.
    wakes_mono_ms: i64,
    /// Counts the turns that rounds ran.
    round_turns: u64,
    has_failed: bool,
}

#[derive(Default)]
struct Messages {
    queue: VecDeque<CoordinatorMessage>,
    /// How many of them are not [light](is_light).
    heavy: usize,
    /// Whether any is not an EndTxn, which cannot be answered before the next flush anyway.
    is_urgent: bool,
    /// An empty list whose memory the next turn uses again.
    spare: Vec<CoordinatorMessage>,
}

/// Whether a message belongs to an ordinary transaction or commit of offsets, and is quick to handle. Some clients send a
/// Heartbeat before each commit.
fn is_light(message: &CoordinatorMessage) -> bool {
    let CoordinatorMessage::Request(_, command) = message else {
        return matches!(
            message,
            CoordinatorMessage::Sealed(_) | CoordinatorMessage::MarkersWritten(..) | CoordinatorMessage::Confirmed(_)
        );
    };
    let command = if let Command::Audited(_, command) = &**command { &**command } else { &**command };
    matches!(command, Command::EndTxn { .. } | Command::Heartbeat(..) | Command::Confirm | Command::History(_))
        || matches!(command, Command::Add { addition, .. } if addition.parts().len() <= LIGHT_PARTITIONS)
        || matches!(command, Command::StageOffsets(stage) if stage.offsets.len() <= LIGHT_PARTITIONS)
        || matches!(command, Command::CommitOffsets(commit) if commit.offsets.len() <= LIGHT_PARTITIONS)
}

fn is_end_txn(message: &CoordinatorMessage) -> bool {
    matches!(message, CoordinatorMessage::Request(_, command) if matches!(**command, Command::EndTxn { .. }))
}

impl Messages {
    fn push(&mut self, message: CoordinatorMessage) {
        self.heavy += usize::from(!is_light(&message));
        self.is_urgent |= !is_end_txn(&message);
        self.queue.push_back(message);
    }

    fn are_light(&self) -> bool {
        self.heavy == 0
    }

    fn urgency(&self) -> Urgency {
        if self.is_urgent { Urgency::Now } else { Urgency::NextFlush }
    }

    fn take(&mut self) -> Vec<CoordinatorMessage> {
        let mut taken = std::mem::take(&mut self.spare);
        taken.extend(self.queue.drain(..self.queue.len().min(MESSAGES_MAX)));
        self.is_urgent &= !self.queue.is_empty();
        if !self.are_light() {
            self.heavy -= taken.iter().filter(|message| !is_light(message)).count();
        }
        taken
    }
}

impl CoordinatorInbox {
    /// Creates an inbox whose messages wait until [`run`](Self::run) is called.
    pub fn new(clock: Clock, stalls: StallWatch) -> Self {
        Self { state: Mutex::default(), changed: ThreadWakeup::default(), clock, stalls }
    }

    /// Queues a message. The caller must call [`request_turn`](Self::request_turn) after its last one.
    pub fn push(&self, message: CoordinatorMessage) {
        self.state.lock().messages.push(message);
    }

    /// Has the next round take the messages if all are light, and otherwise the coordinator's thread.
    pub(crate) fn request_turn(&self, router: &Router) {
        let state = self.state.lock();
        let are_light = state.messages.are_light();
        let urgency = state.messages.urgency();
        drop(state);
        if !(are_light && router.rounds.offer_coordinator(urgency)) {
            self.changed.notify();
        }
    }

    /// Whether every message has had its turn.
    pub(crate) fn is_idle(&self) -> bool {
        let state = self.state.lock();
        state.owner.is_some() && state.messages.queue.is_empty()
    }

    /// Gives the turn that was offered to a round to the coordinator's thread.
    pub(crate) fn wake_thread(&self) {
        // That thread may have made the offer itself, and releases the lock only when it waits.
        drop(self.state.lock());
        self.changed.notify();
    }

    /// Runs a turn on the calling thread, unless it could be long.
    pub(crate) fn turn_in_round(&self, now: Now, router: &Router) {
        let mut state = self.state.lock();
        // If the coordinator's thread has the owner, it checks for messages when its turn ends.
        if state.owner.is_none() || state.messages.queue.is_empty() {
            return;
        }
        // Timers can mean long work.
        let InboxState { owner, messages, due_mono_ms, .. } = &mut *state;
        let is_quick = |owner: &mut Box<Coordinator>| {
            let is_light = messages.are_light() && !messages.queue.iter().any(|message| owner.may_assign(message));
            is_light && *due_mono_ms > now.mono_ms && owner.commits_quickly()
        };
        let Some(mut owner) = owner.take_if(is_quick) else {
            self.changed.notify();
            return;
        };
        let mut messages = state.messages.take();
        let result = MutexGuard::unlocked(&mut state, || {
            turn(&mut owner, &mut messages, now, router).map_err(|error| router.broken(&error))
        });
        state.messages.spare = messages;
        state.round_turns += 1;
        state.has_failed |= result.is_err();
        state.due_mono_ms = owner.deadline_mono_ms().unwrap_or(i64::MAX);
        state.owner = result.is_ok().then_some(owner);
        let is_left = !state.messages.queue.is_empty() && !router.rounds.offer_coordinator(Urgency::Now);
        if is_left || state.has_failed || state.due_mono_ms < state.wakes_mono_ms || state.wakes_mono_ms == i64::MAX {
            self.changed.notify();
        }
    }
}

/// What the coordinator's thread takes out of the inbox for one turn.
pub struct InboxBatch {
    owner: Box<Coordinator>,
    messages: Vec<CoordinatorMessage>,
    /// Whether nothing has happened for [`IDLE_MS`].
    is_idle: bool,
}

/// The coordinator's thread.
impl CoordinatorInbox {
    /// Runs turns until `Stop` arrives. Returns the store for a clean shutdown, or `None` if storage failed.
    pub fn run(&self, owner: Coordinator, router: &Router) -> Option<Box<dyn CoordinatorStore>> {
        let mut owner = Box::new(owner);
        loop {
            let next = self.wait_for_turn(owner, router)?;
            let stops = next.messages.iter().any(|message| matches!(message, CoordinatorMessage::Stop));
            owner = self.run_turn(next, router).inspect_err(|error| router.broken(error)).ok()?;
            if stops {
                return Some(owner.into_store());
            }
        }
    }

    pub fn run_turn(&self, next: InboxBatch, router: &Router) -> Result<Box<Coordinator>, StoreError> {
        let InboxBatch { mut owner, mut messages, is_idle } = next;
        turn(&mut owner, &mut messages, self.clock.now(), router)?;
        let backups = router.partitions.backups();
        backups.capture(&owner, &self.clock, &|unopened| router.partitions.files(unopened))?;
        if !backups.keeps_meta() {
            owner.maintain(is_idle)?;
        }
        Ok(owner)
    }

    /// Lends the owner to rounds until a message or deadline needs this thread.
    fn wait_for_turn(&self, owner: Box<Coordinator>, router: &Router) -> Option<InboxBatch> {
        let idle = Duration::from_millis(IDLE_MS.into());
        let until_deadline = owner.deadline_mono_ms().and_then(|at| self.clock.sleep_until(at));
        let wait = until_deadline.map_or(idle, |until| until.min(idle));
        let mut state = self.state.lock();
        let may_sleep = self.lend(&mut state, owner, router);
        let was_quiet = may_sleep && self.changed.condvar().wait_for(&mut state, wait).timed_out();
        self.take_back(state, was_quiet && wait == idle)
    }

    /// Returns whether the thread may sleep, because no message needs it.
    fn lend(&self, state: &mut InboxState, owner: Box<Coordinator>, router: &Router) -> bool {
        state.due_mono_ms = owner.deadline_mono_ms().unwrap_or(i64::MAX);
        state.wakes_mono_ms = state.due_mono_ms.min(self.clock.mono_ms().saturating_add(IDLE_MS.into()));
        state.owner = Some(owner);
        state.round_turns = 0;
        state.messages.queue.is_empty() || state.messages.are_light() && router.rounds.offer_coordinator(Urgency::Now)
    }

    /// Waits until no round has the owner. Returns `None` if a round's turn has failed.
    fn take_back(&self, mut state: MutexGuard<'_, InboxState>, has_slept_long: bool) -> Option<InboxBatch> {
        // From here on a round that returns the owner wakes this thread.
        state.wakes_mono_ms = i64::MAX;
        self.changed.condvar().wait_while(&mut state, |state| state.owner.is_none() && !state.has_failed);
        let is_idle = has_slept_long && state.round_turns == 0;
        Some(InboxBatch { owner: state.owner.take()?, messages: state.messages.take(), is_idle })
    }
}

/// The two halves of the thread's wait, for the simulator.
#[cfg(any(test, feature = "testing"))]
impl CoordinatorInbox {
    /// Returns whether the thread now sleeps until its [`wakeup`](Self::wakeup).
    pub fn begin_wait(&self, owner: Box<Coordinator>, router: &Router) -> bool {
        let mut state = self.state.lock();
        self.lend(&mut state, owner, router) && state.due_mono_ms > self.clock.mono_ms()
    }

    pub fn end_wait(&self) -> Option<InboxBatch> {
        self.take_back(self.state.lock(), false)
    }

    pub fn wakeup(&self) -> &ThreadWakeup {
        &self.changed
    }
}

fn turn(
    owner: &mut Coordinator,
    messages: &mut Vec<CoordinatorMessage>,
    now: Now,
    router: &Router,
) -> Result<(), StoreError> {
    if !router.coordinator.clock.is_manual() {
        router.coordinator.stalls.before_turn(owner, now, router);
    }
    let turn = owner
        .turn(messages, now, &mut |part, producer_id, number| router.partitions.try_seal(part, producer_id, number))?;
    router.metrics().coordinator_turned();
    // This is set before any reply is sent, so that a refused client can be given the reason.
    router.set_disk_full(owner.disk_full_reason());
    let commits = router.partitions.commits();
    if !turn.markers.is_empty() {
        commits.set_decided(now.mono_ms);
    }
    router.deliver_all(commits.commit(turn));
    Ok(())
}
