//! Group commit: everything that waits for the disk waits here, in the order of the journal's entries.
//!
//! * The coordinator queues a commit before it sends anything that depends on it. So a transaction's records follow the
//!   row that allowed them, its markers follow its decision, and one flush covers both.
//! * A partition queues the batches of a small append. It flushes a large one in its own file, and then queues only the new
//!   log end.
//! * Readers see an append, and its producer gets a response, when the entry is on disk.
//!
//! In cluster mode the journal here has no files. Owners send their changes to the cluster's journal themselves, an entry
//! only stands for "all that was sent so far", and writing a frame means to confirm that.

mod settling;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use crate::waiting::wakeup::ThreadWakeup;
use parking_lot::{Condvar, Mutex};

use oncelog_clock::Clock;
use oncelog_config::Durability;
use oncelog_engine::PartitionId;
use oncelog_engine::batch::BatchWithOffsets;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_metrics::{Metrics, SyncedFile};
use oncelog_store::StoreError;
use oncelog_store::disk::{Disk, FlushRoute};
use oncelog_store::journal::{Journal, JournalFrame};
use oncelog_store::space::DiskSpace;

use crate::messages::{Outgoing, PartitionMessage};
use crate::owners::coordinator::{CoordinatorTurn, FlushLevel};
use crate::owners::partition::PendingFlush;
use crate::owners::partition::published::{Availability, PartitionView, SharedPartition};
use crate::waiting::flush_queue::FlushQueue;
use crate::waiting::progress::Progress;

/// Entries without a waiter are written with the next frame, or after this long.
const LAZY: Duration = Duration::from_millis(100);
/// For this long after a transaction, a partition's small appends are not uploaded, because the next one would wait for them.
const TRANSACTIONAL_MS: i64 = 60_000;

/// Flushes every commit that `meta.db` has written so far. In cluster mode, confirms all that was sent.
pub type FlushRows = Arc<dyn Fn() -> Result<(), StoreError> + Send + Sync>;

/// The storage that group commit uses besides the journal.
pub struct CommitStorage {
    pub disk: Arc<dyn Disk>,
    pub space: Arc<DiskSpace>,
    pub flush_rows: FlushRows,
    pub durability: Durability,
    pub is_replicated: bool,
}

/// The journal and its waiters. The methods form three groups, in the order in which an entry passes them:
///
/// 1. Queueing, called after an owner's turn: [`commit`](Self::commit), [`append`](Self::append) and
///    [`flushed`](Self::flushed).
/// 2. Writing, on the writer's thread: `scheduler/journal_writer.rs` calls [`write`](Self::write).
/// 3. Settling, in `settling.rs` and on the settler's thread: [`run_settler`](Self::run_settler) calls [`write_back`](Self::write_back),
///    [`flush_next_log`](Self::flush_next_log), [`flush_settlement`](Self::flush_settlement), [`extend`](Self::extend) and [`erase`](Self::erase).
///
/// Tests and the simulator run no threads, and call the single steps in any order. Every error is fatal.
pub struct GroupCommit {
    storage: CommitStorage,
    clock: Clock,
    metrics: Arc<Metrics>,
    state: Mutex<State>,
    waiters: FlushQueue<Waiter>,
    writer: ThreadWakeup,
    settler: Condvar,
    decided_mono_ms: AtomicI64,
    is_writing: AtomicBool,
    pub(crate) writing_journal: Progress,
    /// The flushes of large appends.
    pub(crate) flushing_logs: Progress,
}

struct State {
    journal: Journal,
    /// The entry of the coordinator's last commit.
    rows_entry: u64,
    /// The entry of its last commit that concerns groups.
    groups_entry: u64,
    demand: Demand,
    /// When the erasure that has not begun yet was requested.
    next_erasure_wall_ms: Option<i64>,
    /// The same for the one that is under way.
    erasure_wall_ms: Option<i64>,
}

impl State {
    fn is_awaited(&self) -> bool {
        self.demand.entry > self.journal.last_taken()
    }

    fn is_flush_due(&self) -> bool {
        self.journal.is_settlement_due() || self.journal.is_write_back_due()
    }

    fn is_erasing(&self) -> bool {
        self.erasure_wall_ms.is_some() || self.next_erasure_wall_ms.is_some()
    }
}

/// The state that decides when the writer wakes.
#[derive(Default)]
struct Demand {
    /// The highest entry that has a waiter.
    entry: u64,
    /// The number of [`BatchingGuard`] guards that exist.
    batching: usize,
    is_closed: bool,
}

enum Waiter {
    Outgoing(Outgoing),
    /// A partition, and what its readers may see.
    View(Arc<SharedPartition>, PartitionView),
}

impl Waiter {
    fn release(self, outbox: &mut Vec<Outgoing>) {
        match self {
            Self::Outgoing(outgoing) => outbox.push(outgoing),
            Self::View(shared, view) => publish_flushed(&shared, view, outbox),
        }
    }
}

/// Publishes a view that has reached the disk, then releases the messages that waited for it. In this order, a client
/// that gets its reply can read what it wrote.
pub(crate) fn publish_flushed(shared: &SharedPartition, view: PartitionView, outbox: &mut Vec<Outgoing>) {
    shared.publish(view);
    shared.flush_queue.advance(u64::try_from(view.high_watermark).unwrap_or(0), outbox);
}

/// A partition has at most one flush in flight. Appends that are written meanwhile go into the next one.
#[derive(Default)]
pub(crate) struct Flushes {
    is_in_flight: bool,
    waiting: Option<PendingFlush>,
    /// The last entry of the journal that the partition's appends depend on.
    last_entry: u64,
    /// In cluster mode, when an append last left a transaction open.
    transaction_mono_ms: Option<i64>,
}

/// While it exists the writer is not woken, so that all entries of one round get into the same frame.
pub struct BatchingGuard<'a>(&'a GroupCommit);

impl Drop for BatchingGuard<'_> {
    /// The end of any guard wakes the writer, so guards that overlap cannot keep it asleep.
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.demand.batching -= 1;
        if state.is_awaited() {
            drop(state);
            self.0.writer.notify();
        }
    }
}

/// Queueing.
impl GroupCommit {
    /// The journal must be empty.
    pub fn new(journal: Journal, storage: CommitStorage, clock: Clock, metrics: Arc<Metrics>) -> Self {
        let state = Mutex::new(State {
            journal,
            rows_entry: 0,
            groups_entry: 0,
            demand: Demand::default(),
            next_erasure_wall_ms: None,
            erasure_wall_ms: None,
        });
        Self {
            storage,
            clock,
            metrics,
            state,
            waiters: FlushQueue::new(0),
            writer: ThreadWakeup::default(),
            settler: Condvar::new(),
            decided_mono_ms: AtomicI64::new(i64::MIN),
            is_writing: AtomicBool::new(false),
            writing_journal: Progress::default(),
            flushing_logs: Progress::default(),
        }
    }

    /// See [`BatchingGuard`]. It must not be held across a flush. Other waiters are delayed by [`LAZY`] at most.
    pub(crate) fn batching(&self) -> BatchingGuard<'_> {
        self.state.lock().demand.batching += 1;
        BatchingGuard(self)
    }

    /// Queues the commits of a coordinator's turn, and returns the messages that may be sent now.
    #[must_use]
    pub fn commit(&self, turn: CoordinatorTurn) -> Vec<Outgoing> {
        let CoordinatorTurn {
            mut at_once,
            mut held,
            heartbeats,
            concerns_groups,
            markers,
            background,
            commits,
            redo,
            needs,
        } = turn;
        let mut state = self.state.lock();
        // A deposed leader's state is outdated, and only a frame that is formed from now on shows that it is not deposed.
        let is_replicated = self.storage.is_replicated;
        let needs_lead =
            is_replicated && !(held.is_empty() && heartbeats.is_empty() || is_in(Bug::ReadWithoutNewFrame));
        if needs_lead || commits > 0 && (self.storage.durability == Durability::Strict || needs == FlushLevel::Disk) {
            state.rows_entry = state.journal.add_rows(redo.filter(|_| commits == 1 && needs == FlushLevel::Configured));
        }
        if concerns_groups || needs_lead {
            state.groups_entry = state.rows_entry;
        }
        for (part, requests) in markers {
            // A marker may be written before its decision is on disk only if recovery could truncate it again.
            // In a cluster, no prefix of the journal has a marker without its decision.
            let is_safe = state.journal.tracks_end(part) || is_replicated || is_in(Bug::MarkerIntoUnknownLog);
            let send = if background.contains(&part) { Outgoing::Background } else { Outgoing::Partition };
            if is_safe { &mut at_once } else { &mut held }.push(send(part, PartitionMessage::WriteMarkers(requests)));
        }
        let entry = state.rows_entry;
        let groups_entry = state.groups_entry;
        let mut outbox = Vec::new();
        drop(state);
        for outgoing in held {
            self.wait(entry, Waiter::Outgoing(outgoing), &mut outbox);
        }
        for reply in heartbeats {
            self.wait(groups_entry, Waiter::Outgoing(reply), &mut outbox);
        }
        if outbox.is_empty() {
            return at_once;
        }
        outbox.append(&mut at_once);
        outbox
    }

    /// Queues what a partition's turn wrote. Call it before the next turn begins. Messages that may be sent now are
    /// added to `outbox`. If a flush is returned, the caller runs it and then calls [`flushed`](Self::flushed).
    pub fn append(
        &self,
        shared: &Arc<SharedPartition>,
        written: PendingFlush,
        outbox: &mut Vec<Outgoing>,
    ) -> Option<PendingFlush> {
        let mut flushes = shared.flushes.lock();
        if flushes.is_in_flight && !(is_in(Bug::SmallOvertakesLarge) && written.batches.is_some()) {
            // An entry implies that the log before it is on disk, so this append waits for the running flush.
            flushes.waiting = Some(match flushes.waiting.take() {
                Some(before) => before.merge(written, self.storage.disk.sizes().entry_bytes),
                None => written,
            });
            return None;
        }
        let flush = self.queue_if_small(shared, written, &mut flushes, outbox);
        flushes.is_in_flight |= flush.is_some();
        flush
    }

    /// Records a successful flush, and returns the partition's next one.
    pub fn flushed(
        &self,
        shared: &Arc<SharedPartition>,
        done: &PendingFlush,
        outbox: &mut Vec<Outgoing>,
    ) -> Option<PendingFlush> {
        let mut flushes = shared.flushes.lock();
        if self.storage.is_replicated {
            flushes.last_entry = self.state.lock().journal.add_rows(None);
        } else if shared.published().availability != Availability::Gone {
            let entry = self.state.lock().journal.add_end(done.part, done.job.position());
            // Other batches need not wait for this entry. They depend on nothing in `meta.db`, and recovery
            // keeps them unless they follow a marker that it truncates.
            if done.needs_rows {
                flushes.last_entry = entry;
            }
        }
        self.wait(flushes.last_entry, Waiter::View(Arc::clone(shared), done.view), outbox);
        let next = flushes.waiting.take();
        let next = next.and_then(|next| self.queue_if_small(shared, next, &mut flushes, outbox));
        flushes.is_in_flight = next.is_some();
        next
    }

    fn queue_if_small(
        &self,
        shared: &Arc<SharedPartition>,
        mut written: PendingFlush,
        flushes: &mut Flushes,
        outbox: &mut Vec<Outgoing>,
    ) -> Option<PendingFlush> {
        if self.storage.is_replicated {
            return self.send_if_small(shared, written, flushes, outbox);
        }
        let is_gone = shared.published().availability == Availability::Gone;
        let mut state = self.state.lock();
        let fits =
            |batches: &Vec<BatchWithOffsets>| !is_gone && state.journal.accepts(BatchWithOffsets::size_of(batches));
        let Some(batches) = written.batches.take().filter(fits) else { return Some(written) };
        flushes.last_entry = state.journal.add_batches(written.part, written.job, batches);
        drop(state);
        self.wait(flushes.last_entry, Waiter::View(Arc::clone(shared), written.view), outbox);
        None
    }

    #[cold]
    fn send_if_small(
        &self,
        shared: &Arc<SharedPartition>,
        mut written: PendingFlush,
        flushes: &mut Flushes,
        outbox: &mut Vec<Outgoing>,
    ) -> Option<PendingFlush> {
        let mono_ms = self.clock.mono_ms();
        if written.view.oldest_open.is_some() {
            flushes.transaction_mono_ms = Some(mono_ms);
        }
        let has_transactions = flushes.transaction_mono_ms.is_some_and(|last_ms| mono_ms < last_ms + TRANSACTIONAL_MS);
        // Asking for the route counts the bytes towards the database's rate.
        let goes_to_bucket =
            |it: &PendingFlush| !it.needs_rows && matches!(it.route(), FlushRoute::Upload(_)) && !has_transactions;
        if written.batches.take().is_none() || goes_to_bucket(&written) || !written.job.send() {
            return Some(written);
        }
        flushes.last_entry = self.state.lock().journal.add_rows(None);
        self.wait(flushes.last_entry, Waiter::View(Arc::clone(shared), written.view), outbox);
        None
    }

    /// In cluster mode a flush only sends. A pool thread that flushes outside group commit calls this before it publishes.
    pub(crate) fn confirm_sent(&self) -> Result<(), StoreError> {
        if self.storage.is_replicated { (self.storage.flush_rows)() } else { Ok(()) }
    }

    fn wait(&self, entry: u64, waiter: Waiter, outbox: &mut Vec<Outgoing>) {
        match self.waiters.wait(entry, waiter) {
            Some(waiter) => waiter.release(outbox),
            None => self.demand(entry),
        }
    }

    fn demand(&self, entry: u64) {
        let mut state = self.state.lock();
        state.demand.entry = state.demand.entry.max(entry);
        if state.demand.batching == 0 {
            drop(state);
            self.writer.notify();
        }
    }

    /// Releases a deleted partition's file.
    pub fn forget(&self, part: PartitionId) {
        let file = self.state.lock().journal.forget(part);
        drop(file);
    }

    /// Whether entries are queued, with or without waiters.
    pub fn has_queued(&self) -> bool {
        let state = self.state.lock();
        state.journal.last_taken() < state.journal.last_entry()
    }

    /// Returns the last awaited entry, or `None` if it is not on disk yet.
    pub(crate) fn idle_at(&self) -> Option<u64> {
        let entry = self.state.lock().demand.entry;
        (self.waiters.position() >= entry).then_some(entry)
    }

    /// When the coordinator last sent the markers of a commit or an abort.
    pub(crate) fn decided_mono_ms(&self) -> i64 {
        self.decided_mono_ms.load(Ordering::Relaxed)
    }

    pub(crate) fn set_decided(&self, mono_ms: i64) {
        self.decided_mono_ms.store(mono_ms, Ordering::Relaxed);
    }
}

/// Writing.
impl GroupCommit {
    /// Whether somebody waits for an entry that is in no frame yet.
    pub fn is_awaited(&self) -> bool {
        self.state.lock().is_awaited()
    }

    #[cfg(any(test, feature = "testing"))]
    pub fn writer_wakeup(&self) -> &ThreadWakeup {
        &self.writer
    }

    /// Returns `None` after [`close`](Self::close).
    pub(crate) fn await_frame(&self) -> Option<JournalFrame> {
        let mut state = self.state.lock();
        let mut is_overdue = false;
        let mut has_stalled = false;
        loop {
            if state.is_flush_due() {
                self.settler.notify_one();
            }
            // An erasure needs frames of its own, and its wake-ups keep the wait below from timing out.
            let serves_erasure = state.journal.is_erasing() && state.demand.batching == 0;
            if state.is_awaited() || is_overdue || state.demand.is_closed || serves_erasure {
                let frame = state.journal.next_frame();
                if frame.is_some() || state.demand.is_closed {
                    return frame;
                }
                if state.is_awaited() && !std::mem::replace(&mut has_stalled, true) {
                    self.metrics.journal_stalled();
                }
            }
            is_overdue = self.writer.condvar().wait_for(&mut state, LAZY).timed_out();
        }
    }

    pub(crate) fn is_replicated(&self) -> bool {
        self.storage.is_replicated
    }

    /// Sleeps until a turn has queued a waiter, or for `pause`.
    pub(crate) fn await_turn(&self, pause: Duration) {
        self.writer.condvar().wait_for(&mut self.state.lock(), pause);
    }

    /// Whether the writer has a frame under way, or gathers for the next. A cluster's frame that another thread formed now
    /// would only keep that one waiting.
    pub fn is_writing(&self) -> bool {
        self.is_writing.load(Ordering::Relaxed)
    }

    pub(crate) fn set_writing(&self, is_writing: bool) {
        self.is_writing.store(is_writing, Ordering::Relaxed);
    }

    /// See [`Journal::next_frame`].
    pub fn next_frame(&self) -> Option<JournalFrame> {
        self.state.lock().journal.next_frame()
    }

    /// Writes a frame, publishes the views of all its partitions, and then delivers the messages that waited for it.
    pub fn write(
        &self,
        frame: &JournalFrame,
        buffer: &mut Vec<u8>,
        mut deliver: impl FnMut(Vec<Outgoing>),
    ) -> Result<(), StoreError> {
        if frame.last_entry < self.waiters.position() {
            return Err(StoreError::broken_invariant(&"a frame of the journal has overtaken another"));
        }
        self.writing_journal.during(&self.clock, || self.flush_frame(frame, buffer))?;
        self.state.lock().journal.written(frame);
        self.waiters.advance_with(frame.last_entry, |waiters| {
            let mut outbox = Vec::with_capacity(2 * waiters.len());
            for waiter in waiters.drain(..) {
                waiter.release(&mut outbox);
            }
            deliver(outbox);
        });
        Ok(())
    }

    fn flush_frame(&self, frame: &JournalFrame, buffer: &mut Vec<u8>) -> Result<(), StoreError> {
        if frame.flushes_rows && !(self.storage.is_replicated && is_in(Bug::ReplyBeforeConfirm)) {
            self.timed(SyncedFile::MetaDb, &*self.storage.flush_rows)?;
        }
        if frame.has_file() {
            let written = match self.timed(SyncedFile::Journal, || frame.write(buffer)) {
                Err(StoreError::Full(_)) if self.storage.space.spend_reserve()? => frame.write(buffer),
                written => written,
            };
            // The entries are in their files and cannot be refused any more.
            written.map_err(|error| StoreError::Broken(error.why().to_owned()))?;
        }
        Ok(())
    }

    /// Runs a flush and counts it.
    pub(crate) fn timed(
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
