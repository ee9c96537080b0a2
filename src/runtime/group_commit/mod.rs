//! Group commit: everything that waits for the disk waits here, in the order of the journal's entries.
//!
//! * The coordinator queues a commit before it sends anything that rests on it. So a transaction's records are behind the row that
//!   let it write, and its markers are behind the decision, and one flush covers both.
//! * A partition queues a small append as it is. It flushes a large one in its own file, and then queues only the new end.
//! * Readers see an append, and its producer is answered, when the entry is on disk.
//!
//! The methods here are single steps that tests and the simulator call in any order. `threads` calls them in the broker.

mod threads;

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use parking_lot::{Condvar, Mutex};

use crate::clock::Clock;
use crate::config::Durability;
use crate::engine::PartitionId;
use crate::known_bugs::{Bug, is_in};
use crate::metrics::{Metrics, SyncedFile};
use crate::runtime::coordinator::{CoordinatorTurn, FlushLevel};
use crate::runtime::messages::{Outgoing, PartitionMessage};
use crate::runtime::partition::PendingFlush;
use crate::runtime::partition::published::{Availability, Published, SharedPartition};
use crate::store::StoreError;
use crate::store::disk::Disk;
use crate::store::flush_queue::FlushQueue;
use crate::store::journal::{Group, Journal};
use crate::store::space::{Space, SpaceLevel};
use threads::Demand;

/// From this many files on, one flush of the whole file system is cheaper than one for each.
const SYNC_ALL_FILES: usize = 32;

/// Flushes every commit that `meta.db` has written so far.
pub type FlushRows = Box<dyn Fn() -> Result<(), StoreError> + Send + Sync>;

/// What group commit works with besides the journal.
pub struct CommitStorage {
    /// The data directory.
    pub disk: Arc<dyn Disk>,
    /// Its free space.
    pub space: Arc<Space>,
    /// Flushes `meta.db`.
    pub flush_rows: FlushRows,
    /// Whether answers wait for the disk.
    pub durability: Durability,
}

/// The journal and those that wait for it.
pub struct GroupCommit {
    storage: CommitStorage,
    clock: Clock,
    metrics: Arc<Metrics>,
    state: Mutex<State>,
    waiters: FlushQueue<Waiter>,
    writer: Condvar,
    settler: Condvar,
    /// How many transactions are under way.
    transactions: AtomicUsize,
}

struct State {
    journal: Journal,
    /// The entry of the coordinator's last commit.
    rows_entry: u64,
    demand: Demand,
}

enum Waiter {
    Outgoing(Outgoing),
    /// A partition, and what its readers may see.
    View(Arc<SharedPartition>, Published),
}

impl Waiter {
    fn release(self, outbox: &mut Vec<Outgoing>) {
        match self {
            Self::Outgoing(outgoing) => outbox.push(outgoing),
            Self::View(shared, view) => outbox.append(&mut shared.synced(view)),
        }
    }
}

impl GroupCommit {
    /// Group commit over an empty journal.
    #[must_use]
    pub fn new(journal: Journal, storage: CommitStorage, clock: Clock, metrics: Arc<Metrics>) -> Self {
        let state = Mutex::new(State { journal, rows_entry: 0, demand: Demand::default() });
        Self {
            storage,
            clock,
            metrics,
            state,
            waiters: FlushQueue::new(0),
            writer: Condvar::new(),
            settler: Condvar::new(),
            transactions: AtomicUsize::new(0),
        }
    }

    /// Takes a turn of the coordinator, and returns the outgoing messages that may leave now.
    #[must_use]
    pub fn commit(&self, turn: CoordinatorTurn) -> Vec<Outgoing> {
        let CoordinatorTurn { mut at_once, mut held, markers, commits, redo, needs } = turn;
        let mut state = self.state.lock();
        if commits > 0 && (self.storage.durability == Durability::Strict || needs == FlushLevel::Disk) {
            state.rows_entry = state.journal.add_rows(redo.filter(|_| commits == 1 && needs == FlushLevel::Configured));
        }
        for (part, orders) in markers {
            // A marker may be written before its decision is on disk only where a start could remove it again.
            let is_safe = state.journal.tracks_end(part) || is_in(Bug::MarkerIntoUnknownLog);
            if is_safe { &mut at_once } else { &mut held }
                .push(Outgoing::Partition(part, PartitionMessage::WriteMarkers(orders)));
        }
        let (entry, mut outbox) = (state.rows_entry, Vec::new());
        drop(state);
        held.into_iter().for_each(|outgoing| self.wait(entry, Waiter::Outgoing(outgoing), &mut outbox));
        outbox.append(&mut at_once);
        outbox
    }

    /// Takes what a partition's turn has written, before its next turn begins. Posts that may leave are added to `outgoing messages`.
    /// If a flush is returned, the caller runs it and then calls [`flushed`](Self::flushed).
    #[must_use]
    pub fn append(
        &self,
        shared: &Arc<SharedPartition>,
        written: PendingFlush,
        outbox: &mut Vec<Outgoing>,
    ) -> Option<PendingFlush> {
        let mut flushes = shared.flushes.lock();
        if flushes.is_in_flight && !(is_in(Bug::SmallOvertakesLarge) && written.batches.is_some()) {
            // An entry vouches for everything before it, so this append has to wait.
            flushes.waiting = Some(match flushes.waiting.take() {
                Some(before) => before.merge(written),
                None => written,
            });
            return None;
        }
        let flush = self.queue_if_small(shared, written, &mut flushes.last_entry, outbox);
        flushes.is_in_flight |= flush.is_some();
        flush
    }

    /// Takes a flush that has succeeded, and returns the partition's next one.
    #[must_use]
    pub fn flushed(
        &self,
        shared: &Arc<SharedPartition>,
        done: &PendingFlush,
        outbox: &mut Vec<Outgoing>,
    ) -> Option<PendingFlush> {
        let mut flushes = shared.flushes.lock();
        if shared.published().availability != Availability::Gone {
            let entry = self.state.lock().journal.add_end(done.part, done.job.position());
            // Other batches rest on no row, and a start keeps them unless an unproven marker lies before them.
            if done.is_transactional {
                flushes.last_entry = entry;
            }
        }
        self.wait(flushes.last_entry, Waiter::View(Arc::clone(shared), done.view), outbox);
        let next = flushes.waiting.take();
        let next = next.and_then(|next| self.queue_if_small(shared, next, &mut flushes.last_entry, outbox));
        flushes.is_in_flight = next.is_some();
        next
    }

    fn queue_if_small(
        &self,
        shared: &Arc<SharedPartition>,
        mut written: PendingFlush,
        last_entry: &mut u64,
        outbox: &mut Vec<Outgoing>,
    ) -> Option<PendingFlush> {
        let is_gone = shared.published().availability == Availability::Gone;
        let mut state = self.state.lock();
        let Some(batches) = written.batches.take().filter(|batches| !is_gone && state.journal.accepts(batches.len()))
        else {
            return Some(written);
        };
        *last_entry = state.journal.add_batches(written.part, written.job, batches);
        drop(state);
        self.wait(*last_entry, Waiter::View(Arc::clone(shared), written.view), outbox);
        None
    }

    fn wait(&self, entry: u64, waiter: Waiter, outbox: &mut Vec<Outgoing>) {
        match self.waiters.wait(entry, waiter) {
            Some(waiter) => waiter.release(outbox),
            None => self.demand(entry),
        }
    }

    /// Lets go of a deleted partition's file.
    pub fn forget(&self, part: PartitionId) {
        let file = self.state.lock().journal.forget(part);
        drop(file);
    }

    /// Whether entries are queued, even if nobody waits for them.
    #[must_use]
    pub fn has_queued(&self) -> bool {
        let state = self.state.lock();
        state.journal.last_taken() < state.journal.last_entry()
    }

    /// See [`Journal::next_group`].
    #[must_use]
    pub fn next_group(&self) -> Option<Group> {
        self.state.lock().journal.next_group()
    }

    /// Writes a group, publishes all of its partitions, and then delivers what waited for it.
    ///
    /// # Errors
    /// `Broken`.
    pub fn write(
        &self,
        group: &Group,
        buffer: &mut Vec<u8>,
        mut deliver: impl FnMut(Vec<Outgoing>),
    ) -> Result<(), StoreError> {
        if group.flushes_rows {
            self.timed(SyncedFile::MetaDb, &self.storage.flush_rows)?;
        }
        if group.has_file() {
            let written = match self.timed(SyncedFile::Journal, || group.write(buffer)) {
                Err(StoreError::Full(_)) if self.storage.space.spend_reserve()? => group.write(buffer),
                written => written,
            };
            // The entries are in their files and cannot be refused any more.
            written.map_err(|error| match error {
                StoreError::Full(why) | StoreError::Busy(why) | StoreError::Damaged(why) | StoreError::Broken(why) => {
                    StoreError::Broken(why)
                }
            })?;
        }
        self.state.lock().journal.written(group);
        self.waiters.advance_with(group.last_entry, |waiters| {
            let mut outbox = Vec::with_capacity(waiters.len());
            waiters.into_iter().for_each(|waiter| waiter.release(&mut outbox));
            deliver(outbox);
        });
        Ok(())
    }

    /// See [`Journal::is_settlement_due`].
    #[must_use]
    pub fn is_settlement_due(&self) -> bool {
        self.state.lock().journal.is_settlement_due()
    }

    /// Flushes the files of all groups written so far. Only one thread may do so at a time.
    ///
    /// # Errors
    /// `Broken`.
    pub fn settle(&self) -> Result<(), StoreError> {
        let Some(settlement) = self.state.lock().journal.next_settlement() else { return Ok(()) };
        let disk = &self.storage.disk;
        let sync_all = || disk.sync_all().map_err(|error| StoreError::from_sync("data directory", &error));
        let has_many = settlement.logs.len() >= SYNC_ALL_FILES && disk.trusts_sync_all();
        // The failure may concern another program's file. Each of our descriptors still reports its own.
        if !has_many || self.timed(SyncedFile::Log, sync_all).is_err() {
            settlement.logs.iter().try_for_each(|job| self.timed(SyncedFile::Log, || job.run()))?;
        }
        if settlement.flushes_rows {
            self.timed(SyncedFile::MetaDb, &self.storage.flush_rows)?;
        }
        self.state.lock().journal.settled(&settlement);
        Ok(())
    }

    /// Grows the idle half by one step if it should grow, and says whether it tried.
    ///
    /// # Errors
    /// `Broken`. Without room the half just stays shorter.
    pub fn extend(&self) -> Result<bool, StoreError> {
        let Some(extension) = self.state.lock().journal.next_extension() else { return Ok(false) };
        let written = match (self.storage.space.level() == SpaceLevel::Ample).then(|| extension.write()) {
            Some(Ok(())) => Some(&extension),
            None | Some(Err(StoreError::Full(_) | StoreError::Busy(_))) => None,
            Some(Err(error)) => return Err(error),
        };
        self.state.lock().journal.extended(written);
        Ok(true)
    }

    /// Runs a flush and counts it.
    pub(super) fn timed(
        &self,
        file: SyncedFile,
        flush: impl FnOnce() -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let began = self.clock.exact();
        flush()?;
        self.metrics.synced(file, self.clock.exact().saturating_sub(began));
        Ok(())
    }
}
