//! Runs the coordinator's turns: those of ordinary transactions in rounds, and all others on its own thread.
//!
//! The thread that runs a turn takes the owner out of the inbox until the turn's messages are delivered, which keeps
//! them in order.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};

use super::Coordinator;
use crate::clock::Clock;
use crate::engine::Now;
use crate::runtime::messages::{Command, CoordinatorMessage, StageOffsets};
use crate::runtime::router::Router;
use crate::store::StoreError;
use crate::store::meta::CoordinatorStore;

/// Limits the messages of one turn, and so how long the first of them waits for the last.
const MESSAGES_MAX: usize = 512;
/// A request that names more partitions is left to the coordinator's thread.
const LIGHT_PARTITIONS: usize = 128;
/// After this long without a message, the coordinator counts as idle and the store may do maintenance.
const IDLE_MS: u16 = 200;

/// Holds the coordinator's messages, and the coordinator itself between turns.
pub struct Inbox {
    state: Mutex<InboxState>,
    changed: Condvar,
    clock: Clock,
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

/// When a round's turn handles the requests that add to a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Additions {
    /// If there is an EndTxn, they are left for the turn that decides it, so that both share a commit.
    AfterSeals,
    Now,
}

#[derive(Default)]
struct Messages {
    queue: VecDeque<CoordinatorMessage>,
    /// How many of them are not [light](is_light).
    heavy: usize,
}

/// Whether a message belongs to an ordinary transaction and is quick to handle. Some clients send a Heartbeat before each
/// commit.
fn is_light(message: &CoordinatorMessage) -> bool {
    let CoordinatorMessage::Request(_, command) = message else {
        return matches!(message, CoordinatorMessage::Sealed(_) | CoordinatorMessage::MarkersWritten(..));
    };
    matches!(&**command, Command::EndTxn { .. } | Command::Heartbeat(..))
        || matches!(&**command, Command::Add { addition, .. } if addition.parts().len() <= LIGHT_PARTITIONS)
        || matches!(&**command, Command::StageOffsets(stage) if stage.offsets.len() <= LIGHT_PARTITIONS)
}

fn adding_producer(message: &CoordinatorMessage) -> Option<i64> {
    let CoordinatorMessage::Request(_, command) = message else { return None };
    let (Command::Add { producer, .. } | Command::StageOffsets(StageOffsets { producer, .. })) = &**command else {
        return None;
    };
    Some(producer.id)
}

fn ending_producer(message: &CoordinatorMessage) -> Option<i64> {
    let CoordinatorMessage::Request(_, command) = message else { return None };
    let Command::EndTxn { producer, .. } = &**command else { return None };
    Some(producer.id)
}

impl Messages {
    fn push(&mut self, message: CoordinatorMessage) {
        self.heavy += usize::from(!is_light(&message));
        self.queue.push_back(message);
    }

    fn are_light(&self) -> bool {
        self.heavy == 0
    }

    fn take(&mut self, additions: Additions) -> Vec<CoordinatorMessage> {
        if additions == Additions::AfterSeals && self.may_postpone_additions() {
            let mut taken = Vec::with_capacity(self.queue.len());
            for _ in 0..self.queue.len() {
                match self.queue.pop_front() {
                    Some(message) if adding_producer(&message).is_some() => self.queue.push_back(message),
                    message => taken.extend(message),
                }
            }
            return taken;
        }
        let taken: Vec<CoordinatorMessage> = self.queue.drain(..self.queue.len().min(MESSAGES_MAX)).collect();
        if !self.are_light() {
            self.heavy -= taken.iter().filter(|message| !is_light(message)).count();
        }
        taken
    }

    /// A producer's own requests keep their order. An addition that it has given up must not follow its abort, or it
    /// would begin a transaction that nobody ends.
    fn may_postpone_additions(&self) -> bool {
        let mut ending = self.queue.iter().filter_map(ending_producer).peekable();
        let adds = |producer| self.queue.iter().any(|message| adding_producer(message) == Some(producer));
        self.are_light() && self.queue.len() <= MESSAGES_MAX && ending.peek().is_some() && !ending.any(adds)
    }
}

impl Inbox {
    /// Creates an inbox whose messages wait until [`run`](Self::run) is called.
    pub fn new(clock: Clock) -> Self {
        Self { state: Mutex::default(), changed: Condvar::new(), clock }
    }

    /// Queues a message. The caller must call [`request_turn`](Self::request_turn) after its last one.
    pub fn push(&self, message: CoordinatorMessage) {
        self.state.lock().messages.push(message);
    }

    /// Has the next round take the messages if all are light, and otherwise the coordinator's thread.
    pub fn request_turn(&self, router: &Router) {
        let are_light = self.state.lock().messages.are_light();
        if !(are_light && router.rounds.offer_coordinator()) {
            self.changed.notify_one();
        }
    }

    /// Gives the turn that was offered to a round to the coordinator's thread.
    pub(in crate::runtime) fn wake_thread(&self) {
        // That thread may have made the offer itself, and releases the lock only when it waits.
        drop(self.state.lock());
        self.changed.notify_one();
    }

    /// Runs a turn on the calling thread, unless it could be long.
    pub(in crate::runtime) fn turn_in_round(&self, additions: Additions, now: Now, router: &Router) {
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
            self.changed.notify_one();
            return;
        };
        let messages = state.messages.take(additions);
        let result = MutexGuard::unlocked(&mut state, || {
            turn(&mut owner, messages, now, router).map_err(|error| router.broken(&error))
        });
        state.round_turns += 1;
        state.has_failed |= result.is_err();
        state.due_mono_ms = owner.deadline_mono_ms().unwrap_or(i64::MAX);
        state.owner = result.is_ok().then_some(owner);
        let is_left = !state.messages.queue.is_empty() && !router.rounds.offer_coordinator();
        if is_left || state.has_failed || state.due_mono_ms < state.wakes_mono_ms || state.wakes_mono_ms == i64::MAX {
            self.changed.notify_one();
        }
    }

    /// Runs turns until `Stop` arrives. Returns the store for a clean shutdown, or `None` if storage failed.
    pub fn run(&self, owner: Coordinator, router: &Router) -> Option<Box<dyn CoordinatorStore>> {
        let (mut owner, backups) = (Box::new(owner), router.partitions.backups());
        loop {
            let (messages, idle);
            (owner, messages, idle) = self.wait_for_work(owner, router)?;
            let stop = messages.iter().any(|message| matches!(message, CoordinatorMessage::Stop));
            let result = turn(&mut owner, messages, self.clock.now(), router)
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

    /// Lends the owner to rounds until a message or deadline needs this thread. The flag is true after an idle period.
    fn wait_for_work(
        &self,
        owner: Box<Coordinator>,
        router: &Router,
    ) -> Option<(Box<Coordinator>, Vec<CoordinatorMessage>, bool)> {
        let (deadline, idle) = (owner.deadline_mono_ms(), Duration::from_millis(IDLE_MS.into()));
        let wait = deadline.and_then(|at| self.clock.sleep_until(at)).map_or(idle, |until| until.min(idle));
        let due_mono_ms = deadline.unwrap_or(i64::MAX);
        let wakes_mono_ms = due_mono_ms.min(self.clock.mono_ms().saturating_add(IDLE_MS.into()));
        let mut state = self.state.lock();
        (state.owner, state.round_turns) = (Some(owner), 0);
        (state.due_mono_ms, state.wakes_mono_ms) = (due_mono_ms, wakes_mono_ms);
        let may_wait =
            state.messages.queue.is_empty() || state.messages.are_light() && router.rounds.offer_coordinator();
        let was_quiet = may_wait && self.changed.wait_for(&mut state, wait).timed_out();
        // From here on a round that returns the owner wakes this thread.
        state.wakes_mono_ms = i64::MAX;
        self.changed.wait_while(&mut state, |state| state.owner.is_none() && !state.has_failed);
        let was_idle = was_quiet && wait == idle && state.round_turns == 0;
        Some((state.owner.take()?, state.messages.take(Additions::Now), was_idle))
    }
}

fn turn(
    owner: &mut Coordinator,
    messages: Vec<CoordinatorMessage>,
    now: Now,
    router: &Router,
) -> Result<(), StoreError> {
    let turn = owner.turn(messages, now)?;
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::partition::TxnProtocol;
    use crate::engine::txn::Addition;
    use crate::engine::{Outcome, Producer, ReplyTo};

    /// A character names the request (add, end or query), and a digit its producer.
    fn message(at: usize, name: &str) -> CoordinatorMessage {
        let (id, producer) = ("id".into(), Producer { id: name[1..].parse().unwrap(), epoch: 0 });
        let command = match &name[..1] {
            "a" => Command::Add { id, producer, addition: Addition::Group("g".into()), client: None },
            "e" => {
                Command::EndTxn { id, producer, outcome: Outcome::Abort, protocol: TxnProtocol::Classic, client: None }
            }
            _ => Command::Query(crate::runtime::messages::StateQuery::Gauges),
        };
        CoordinatorMessage::Request(ReplyTo(at as u64), command.into())
    }

    fn position(message: &CoordinatorMessage) -> usize {
        let CoordinatorMessage::Request(to, _) = message else { panic!("{message:?}") };
        usize::try_from(to.0).unwrap()
    }

    #[test]
    fn additions_wait_only_for_the_end_of_other_producers() {
        for (queued, first, second) in [
            ("a1 e2 a3 e4", "e2 e4", "a1 a3"),
            ("a1 a2", "a1 a2", ""),
            ("a1 e2 e1", "a1 e2 e1", ""),
            ("a1 q0 e2", "a1 q0 e2", ""),
        ] {
            let (names, mut messages) = (queued.split(' ').collect::<Vec<_>>(), Messages::default());
            names.iter().enumerate().for_each(|(at, name)| messages.push(message(at, name)));
            assert_eq!(messages.are_light(), !queued.contains('q'));
            let taken = [Additions::AfterSeals, Additions::Now].map(|additions| {
                messages
                    .take(additions)
                    .into_iter()
                    .map(|message| names[position(&message)])
                    .collect::<Vec<_>>()
                    .join(" ")
            });
            assert_eq!((taken, messages.are_light()), ([first, second].map(str::to_owned), true), "{queued}");
        }
    }
}
