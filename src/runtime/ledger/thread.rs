//! Runs the ledger's turns: on its own thread, or on the sender's.
//!
//! With few transactions open, waking a thread takes longer than a turn, so the sender of a transaction's request runs the
//! turn itself. With many, the thread gathers their requests into one commit. The thread that runs a turn takes the owner out of
//! the inbox until the turn's posts are delivered, so turns and their posts stay in order.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};

use super::LedgerOwner;
use crate::clock::Clock;
use crate::runtime::post::{Command, LedgerLetter};
use crate::runtime::router::Router;
use crate::store::StoreError;
use crate::store::meta::LedgerStore;

/// Most letters of one turn: bounds how long the first of them waits for the last.
const LETTERS_MAX: usize = 512;
/// Silence after which quiet work is done, in milliseconds.
const IDLE_MS: u16 = 200;
/// Senders run turns while at most this many transactions are under way.
const INLINE_TRANSACTIONS: usize = 4;
/// A sender runs at most this many turns in a row. An EndTxn needs two.
const INLINE_TURNS: usize = 3;

/// The ledger's letters, and its owner while no turn runs.
pub struct Inbox {
    state: Mutex<State>,
    changed: Condvar,
    clock: Clock,
}

#[derive(Default)]
struct State {
    letters: VecDeque<LedgerLetter>,
    owner: Option<Box<LedgerOwner>>,
    /// When the thread wakes by itself.
    wakes_mono_ms: i64,
    /// Counts the turns that senders ran.
    inline_turns: u64,
    has_ended: bool,
}

/// Whether a letter is a step of an ordinary transaction, which takes little time.
fn is_light(letter: &LedgerLetter) -> bool {
    matches!(
        letter,
        LedgerLetter::Sealed(_)
            | LedgerLetter::Marked(..)
            | LedgerLetter::Ask(_, Command::Add { .. } | Command::StageOffsets(_) | Command::EndTxn { .. })
    )
}

impl State {
    fn take_letters(&mut self) -> Vec<LedgerLetter> {
        self.letters.drain(..self.letters.len().min(LETTERS_MAX)).collect()
    }
}

impl Inbox {
    /// An inbox whose letters wait until [`drive`](Self::drive) is called.
    #[must_use]
    pub fn new(clock: Clock) -> Self {
        Self { state: Mutex::default(), changed: Condvar::new(), clock }
    }

    /// Adds a letter. The caller must call [`work_off`](Self::work_off) after its last one.
    pub fn push(&self, letter: LedgerLetter) {
        self.state.lock().letters.push_back(letter);
    }

    /// Runs the turns for light letters here, and wakes the thread for everything else.
    pub fn work_off(&self, router: &Router) {
        let mut state = self.state.lock();
        for _ in 0..INLINE_TURNS {
            let has_few = router.partitions.commits().transactions() <= INLINE_TRANSACTIONS;
            if !has_few || state.owner.is_none() || state.letters.is_empty() || !state.letters.iter().all(is_light) {
                break;
            }
            let now = self.clock.now();
            // Timers and a full disk can mean long work.
            let is_quick = |owner: &mut Box<LedgerOwner>| {
                owner.refuses().is_none() && owner.deadline_mono_ms().is_none_or(|at| at > now.mono_ms)
            };
            let Some(mut owner) = state.owner.take_if(|owner| router.partitions.allows_inline(now) && is_quick(owner))
            else {
                break;
            };
            let letters = state.take_letters();
            let result = MutexGuard::unlocked(&mut state, || {
                turn(&mut owner, letters, &self.clock, router).map_err(|error| router.broken(&error))
            });
            router.partitions.ran_inline(now);
            state.inline_turns += 1;
            state.has_ended |= result.is_err();
            if state.has_ended
                || owner.deadline_mono_ms().unwrap_or(i64::MAX) < state.wakes_mono_ms
                || state.wakes_mono_ms == i64::MAX
            {
                self.changed.notify_one();
            }
            state.owner = result.is_ok().then_some(owner);
        }
        // If the owner is away, the thread that has it looks at the letters when it is done.
        if state.owner.is_some() && !state.letters.is_empty() {
            drop(state);
            self.changed.notify_one();
        }
    }

    /// Drives the owner until it is told to stop. Gives the store back for a clean stop; `None` if storage failed.
    pub fn drive(&self, owner: LedgerOwner, router: &Router) -> Option<Box<dyn LedgerStore>> {
        let (mut owner, backups) = (Box::new(owner), router.partitions.backups());
        loop {
            let (letters, idle);
            (owner, letters, idle) = self.gather(owner)?;
            let stop = letters.iter().any(|letter| matches!(letter, LedgerLetter::Stop));
            let result = turn(&mut owner, letters, &self.clock, router)
                .and_then(|()| backups.take_moment(&owner, &self.clock, router))
                .and_then(|()| if backups.keeps_meta() { Ok(()) } else { owner.tidy(idle) });
            if let Err(error) = result {
                router.broken(&error);
                return None;
            }
            if stop {
                return Some(owner.into_store());
            }
        }
    }

    /// Leaves the owner to senders until a letter or a deadline needs the thread. Also says whether the ledger was idle.
    fn gather(&self, owner: Box<LedgerOwner>) -> Option<(Box<LedgerOwner>, Vec<LedgerLetter>, bool)> {
        let (deadline, idle) = (owner.deadline_mono_ms(), Duration::from_millis(IDLE_MS.into()));
        let wait = deadline.and_then(|at| self.clock.sleep_until(at)).map_or(idle, |until| until.min(idle));
        let wakes_mono_ms = deadline.unwrap_or(i64::MAX).min(self.clock.now().mono_ms.saturating_add(IDLE_MS.into()));
        let mut state = self.state.lock();
        (state.owner, state.wakes_mono_ms, state.inline_turns) = (Some(owner), wakes_mono_ms, 0);
        let was_quiet = state.letters.is_empty() && self.changed.wait_for(&mut state, wait).timed_out();
        // From here on a sender that returns the owner wakes this thread.
        state.wakes_mono_ms = i64::MAX;
        self.changed.wait_while(&mut state, |state| state.owner.is_none() && !state.has_ended);
        Some((state.owner.take()?, state.take_letters(), was_quiet && wait == idle && state.inline_turns == 0))
    }
}

fn turn(owner: &mut LedgerOwner, letters: Vec<LedgerLetter>, clock: &Clock, router: &Router) -> Result<(), StoreError> {
    let turn = owner.turn(letters, clock.now())?;
    // Before any answer, so that a client that is refused can be told why.
    router.set_refusing(owner.refuses());
    let commits = router.partitions.commits();
    commits.set_transactions(owner.ledger.transactions_under_way());
    let _one_flush = commits.batching();
    router.deliver_all(commits.commit(turn));
    Ok(())
}
