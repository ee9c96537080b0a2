//! The thread that writes the journal, the one that settles it, and when each of them wakes.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::{GroupCommit, State};
use crate::runtime::router::Router;
use crate::store::StoreError;
use crate::store::journal::Group;

/// Entries that nobody waits for go with the next group, or after this long.
const LAZY: Duration = Duration::from_millis(100);
/// Files are settled after this long even if little was written.
const SETTLE: Duration = Duration::from_secs(5);

/// The longest wait for a group to fill.
const LINGER: Duration = Duration::from_millis(4);
/// With fewer transactions under way no group waits to fill.
const LINGER_TRANSACTIONS: usize = 8;

/// What the writer is asked to do.
#[derive(Default)]
pub(super) struct Demand {
    /// The highest entry that somebody waits for.
    entry: u64,
    /// The number of [`Batching`] guards that exist.
    batching: usize,
    /// Waiters that have come since the last group was taken.
    waiters: usize,
    /// While the writer lingers, the number of waiters that wakes it.
    enough: usize,
    is_closed: bool,
}

/// While it exists the writer is not woken, so that all entries of one request or turn get into the same group.
pub struct Batching<'a>(&'a GroupCommit);

impl Drop for Batching<'_> {
    /// The end of any guard wakes the writer, so guards that overlap cannot keep it asleep.
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.demand.batching -= 1;
        if state.is_awaited() && state.demand.waiters >= state.demand.enough {
            drop(state);
            self.0.writer.notify_one();
        }
    }
}

impl State {
    fn is_awaited(&self) -> bool {
        self.demand.entry > self.journal.last_taken()
    }
}

impl GroupCommit {
    /// See [`Batching`]. It must not be held across anything that waits.
    #[must_use]
    pub fn batching(&self) -> Batching<'_> {
        self.state.lock().demand.batching += 1;
        Batching(self)
    }

    pub(super) fn demand(&self, entry: u64) {
        let mut state = self.state.lock();
        state.demand.entry = state.demand.entry.max(entry);
        state.demand.waiters += 1;
        if state.demand.batching == 0 && state.demand.waiters >= state.demand.enough {
            drop(state);
            self.writer.notify_one();
        }
    }

    /// The last entry that was waited for, if nobody waits any more.
    #[must_use]
    pub fn idle_at(&self) -> Option<u64> {
        let entry = self.state.lock().demand.entry;
        (self.waiters.position() >= entry).then_some(entry)
    }

    /// Ends both threads. The writer first writes what it can.
    pub fn close(&self) {
        self.state.lock().demand.is_closed = true;
        self.writer.notify_one();
        self.settler.notify_one();
    }

    /// Writes groups until [`close`](Self::close).
    ///
    /// # Errors
    /// `Broken`.
    pub fn run_writer(&self, router: &Router) -> Result<(), StoreError> {
        let mut buffer = Vec::new();
        while let Some(group) = self.await_group()
            && router.failure().is_none()
        {
            let began = self.clock.exact();
            self.write(&group, &mut buffer, |outbox| router.deliver_all(outbox))?;
            self.linger(self.clock.exact().saturating_sub(began));
        }
        Ok(())
    }

    /// A flush costs as much CPU as a transaction. So when groups follow each other without a pause, and most transactions
    /// are busy elsewhere, the next group waits a little for them. Open transactions that are idle count too.
    fn linger(&self, last_write: Duration) {
        let (transactions, mut state) = (self.transactions(), self.state.lock());
        let enough = transactions * 2 / 3;
        if transactions >= LINGER_TRANSACTIONS && state.is_awaited() && state.demand.waiters < enough {
            state.demand.enough = enough;
            self.writer.wait_for(&mut state, LINGER.min(last_write * 8));
            state.demand.enough = 0;
        }
    }

    /// How many transactions were under way after the coordinator's last turn.
    pub(in crate::runtime) fn transactions(&self) -> usize {
        self.transactions.load(Ordering::Relaxed)
    }

    pub(in crate::runtime) fn set_transactions(&self, count: usize) {
        self.transactions.store(count, Ordering::Relaxed);
    }

    fn await_group(&self) -> Option<Group> {
        let mut state = self.state.lock();
        let (mut is_overdue, mut has_stalled) = (false, false);
        loop {
            if state.journal.is_settlement_due() {
                self.settler.notify_one();
            }
            if state.is_awaited() || is_overdue || state.demand.is_closed {
                let group = state.journal.next_group();
                if group.is_some() || state.demand.is_closed {
                    state.demand.waiters = 0;
                    return group;
                }
                if state.is_awaited() && !std::mem::replace(&mut has_stalled, true) {
                    self.metrics.journal_stalled();
                }
            }
            is_overdue = self.writer.wait_for(&mut state, LAZY).timed_out();
        }
    }

    /// Settles the journal and grows its files until [`close`](Self::close).
    ///
    /// # Errors
    /// `Broken`.
    pub fn run_settler(&self) -> Result<(), StoreError> {
        let mut is_growing = false;
        loop {
            let mut state = self.state.lock();
            let is_idle = !(is_growing || state.demand.is_closed || state.journal.is_settlement_due());
            let is_overdue = is_idle && self.settler.wait_for(&mut state, SETTLE).timed_out();
            if state.demand.is_closed {
                return Ok(());
            }
            let settles = (is_overdue || state.journal.is_settlement_due()) && !state.journal.must_grow();
            drop(state);
            if settles {
                self.settle()?;
            }
            is_growing = self.extend()?;
            self.writer.notify_one();
        }
    }
}
