//! Runs the coordinator's turns, either on its own thread or on the sender's.
//!
//! With few transactions open, waking a thread takes longer than a turn, so the sender of a transaction's request runs
//! the turn itself. With many, the coordinator's thread batches their requests into one commit. The thread that runs a
//! turn takes the owner out of the inbox until the turn's messages are delivered, which keeps them in order.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};

use super::Coordinator;
use crate::clock::Clock;
use crate::runtime::messages::{Command, CoordinatorMessage};
use crate::runtime::router::Router;
use crate::store::StoreError;
use crate::store::meta::CoordinatorStore;

/// Limits the messages of one turn, and so how long the first of them waits for the last.
const MESSAGES_MAX: usize = 512;
/// After this long without a message, the coordinator counts as idle and the store may do maintenance.
const IDLE_MS: u16 = 200;
/// Senders run turns while at most this many transactions are active.
const INLINE_TRANSACTIONS: usize = 4;
/// A sender runs at most this many turns in a row. An EndTxn needs two.
const INLINE_TURNS: usize = 3;

/// Holds the coordinator's messages, and the coordinator itself between turns.
pub struct Inbox {
    state: Mutex<InboxState>,
    changed: Condvar,
    clock: Clock,
}

#[derive(Default)]
struct InboxState {
    messages: VecDeque<CoordinatorMessage>,
    owner: Option<Box<Coordinator>>,
    /// When the thread's current wait times out.
    wakes_mono_ms: i64,
    /// Counts the turns that senders ran.
    inline_turns: u64,
    has_failed: bool,
}

/// Whether a message belongs to an ordinary transaction and is quick to handle.
fn is_light(message: &CoordinatorMessage) -> bool {
    matches!(
        message,
        CoordinatorMessage::Sealed(_)
            | CoordinatorMessage::MarkersWritten(..)
            | CoordinatorMessage::Request(_, Command::Add { .. } | Command::StageOffsets(_) | Command::EndTxn { .. })
    )
}

impl InboxState {
    fn take_messages(&mut self) -> Vec<CoordinatorMessage> {
        self.messages.drain(..self.messages.len().min(MESSAGES_MAX)).collect()
    }
}

impl Inbox {
    /// Creates an inbox whose messages wait until [`run`](Self::run) is called.
    pub fn new(clock: Clock) -> Self {
        Self { state: Mutex::default(), changed: Condvar::new(), clock }
    }

    /// Queues a message. The caller must call [`run_or_wake`](Self::run_or_wake) after its last one.
    pub fn push(&self, message: CoordinatorMessage) {
        self.state.lock().messages.push_back(message);
    }

    /// Runs turns for light messages on the calling thread, and wakes the coordinator's thread for all others.
    pub fn run_or_wake(&self, router: &Router) {
        let mut state = self.state.lock();
        for _ in 0..INLINE_TURNS {
            let has_few = router.partitions.commits().transactions() <= INLINE_TRANSACTIONS;
            if !has_few || state.owner.is_none() || state.messages.is_empty() || !state.messages.iter().all(is_light) {
                break;
            }
            let now = self.clock.now();
            // Timers and a full disk can mean long work.
            let is_quick = |owner: &mut Box<Coordinator>| {
                owner.disk_full_reason().is_none() && owner.deadline_mono_ms().is_none_or(|at| at > now.mono_ms)
            };
            let Some(mut owner) = state.owner.take_if(|owner| router.partitions.allows_inline(now) && is_quick(owner))
            else {
                break;
            };
            let messages = state.take_messages();
            let result = MutexGuard::unlocked(&mut state, || {
                turn(&mut owner, messages, &self.clock, router).map_err(|error| router.broken(&error))
            });
            router.partitions.ran_inline(now);
            state.inline_turns += 1;
            state.has_failed |= result.is_err();
            if state.has_failed
                || owner.deadline_mono_ms().unwrap_or(i64::MAX) < state.wakes_mono_ms
                || state.wakes_mono_ms == i64::MAX
            {
                self.changed.notify_one();
            }
            state.owner = result.is_ok().then_some(owner);
        }
        // If another thread has the owner, that thread checks for messages when its turn ends.
        if state.owner.is_some() && !state.messages.is_empty() {
            drop(state);
            self.changed.notify_one();
        }
    }

    /// Runs turns until `Stop` arrives. Returns the store for a clean shutdown, or `None` if storage failed.
    pub fn run(&self, owner: Coordinator, router: &Router) -> Option<Box<dyn CoordinatorStore>> {
        let (mut owner, backups) = (Box::new(owner), router.partitions.backups());
        loop {
            let (messages, idle);
            (owner, messages, idle) = self.wait_for_work(owner)?;
            let stop = messages.iter().any(|message| matches!(message, CoordinatorMessage::Stop));
            let result = turn(&mut owner, messages, &self.clock, router)
                .and_then(|()| backups.capture(&owner, &self.clock, router))
                .and_then(|()| if backups.keeps_meta() { Ok(()) } else { owner.maintain(idle) });
            if let Err(error) = result {
                router.broken(&error);
                return None;
            }
            if stop {
                return Some(owner.into_store());
            }
        }
    }

    /// Lends the owner to senders until a message or deadline needs this thread. The flag is true after an idle period.
    fn wait_for_work(&self, owner: Box<Coordinator>) -> Option<(Box<Coordinator>, Vec<CoordinatorMessage>, bool)> {
        let (deadline, idle) = (owner.deadline_mono_ms(), Duration::from_millis(IDLE_MS.into()));
        let wait = deadline.and_then(|at| self.clock.sleep_until(at)).map_or(idle, |until| until.min(idle));
        let wakes_mono_ms = deadline.unwrap_or(i64::MAX).min(self.clock.mono_ms().saturating_add(IDLE_MS.into()));
        let mut state = self.state.lock();
        (state.owner, state.wakes_mono_ms, state.inline_turns) = (Some(owner), wakes_mono_ms, 0);
        let was_quiet = state.messages.is_empty() && self.changed.wait_for(&mut state, wait).timed_out();
        // From here on a sender that returns the owner wakes this thread.
        state.wakes_mono_ms = i64::MAX;
        self.changed.wait_while(&mut state, |state| state.owner.is_none() && !state.has_failed);
        Some((state.owner.take()?, state.take_messages(), was_quiet && wait == idle && state.inline_turns == 0))
    }
}

fn turn(
    owner: &mut Coordinator,
    messages: Vec<CoordinatorMessage>,
    clock: &Clock,
    router: &Router,
) -> Result<(), StoreError> {
    let now = clock.now();
    let turn = owner.turn(messages, now)?;
    // This is set before any reply is sent, so that a refused client can be given the reason.
    router.set_disk_full(owner.disk_full_reason());
    let commits = router.partitions.commits();
    commits.set_transactions(owner.state.active_transactions());
    if !turn.markers.is_empty() {
        commits.set_decided(now.mono_ms);
    }
    let _one_flush = commits.batching();
    router.deliver_all(commits.commit(turn));
    Ok(())
}
