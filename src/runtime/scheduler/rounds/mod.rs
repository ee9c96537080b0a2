//! Runs small requests in rounds, on one thread that also waits for the sockets.
//!
//! A thread switch takes longer than most turns, and a commit or a write costs about the same for one request as for
//! ten. So a *round* takes everything that is ready through these steps together:
//!
//! 1. The connections read their requests and put messages into mailboxes.
//! 2. The coordinator seals the transactions that end, and stores all additions and decisions in one commit.
//! 3. Each partition writes its batches and markers with one call. Then the journal's writer is woken, so that one flush
//!    covers the round.
//! 4. The connections write the responses that need no flush.
//!
//! While the journal flushes for several producers, the turns that would only wait for the next flush are held back. That
//! flush then needs one write for each partition, however many rounds have read its requests.
//!
//! The journal's writer runs the round after a flush itself if both threads are otherwise idle, which spares a lone
//! producer two thread switches for each transaction.
//!
//! A round only takes work that is short and waits for no disk. All other work uses the other cores, by the
//! [scheduler's table](super).

mod member;
pub mod offload;

use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Poll, Waker};
use std::time::Duration;

use oncelog_engine::known_bugs::{Bug, is_in};
use parking_lot::{Mutex, MutexGuard};
use std::task::Context;
use tokio::runtime::{Handle, Runtime};

use oncelog_clock::Clock;

use crate::scheduler::gathering::{CommitWaiterCount, Counts};
use crate::scheduler::inbox::CoordinatorInbox;
use crate::scheduler::partitions::PartitionSlot;
use crate::scheduler::router::Router;
use crate::waiting::progress::Progress;
pub use member::ConnectionPlacement;
use member::Member;
use offload::{LoadWatch, Reading};

/// A round takes at most this many connections, and twice as many partitions.
const MAX_CONNECTIONS: usize = 64;
/// A write to the page cache can stall. After turns that take this long, rounds leave all turns to the other threads
/// for ten times that duration.
const STALL_MS: i64 = 50;

/// The work that waits for the next round.
#[derive(Default)]
pub struct RoundQueue {
    pub commit_waiters: CommitWaiterCount,
    queue: Mutex<Queue>,
    runtimes: OnceLock<Runtimes>,
    /// Until then, turns are left to the other threads. See [`STALL_MS`].
    stalled_mono_ms: AtomicI64,
    /// Whether rounds take no connections and no turns of the coordinator. See [`offload`].
    is_offloaded: AtomicBool,
    /// No socket is read while a turn of a round waits for the disk.
    pub(crate) running_turns: Progress,
}

struct Runtimes {
    /// That of the rounds' thread.
    own: Handle,
    /// The connections' timers and blocking work stay with this one.
    workers: Handle,
}

#[derive(Default)]
struct Queue {
    connections: Vec<Arc<Member>>,
    partitions: Vec<Arc<PartitionSlot>>,
    /// The highest urgency among the partitions, if there is any.
    partitions_due: Option<Urgency>,
    coordinator_due: Option<Urgency>,
    /// Whether the journal is flushing a frame that several turns share.
    is_flushing: bool,
    thread: Thread,
}

/// Whether a turn gains anything by running before the journal's current flush has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    /// Nobody sees the effect of its messages before the next flush.
    NextFlush,
    Now,
}

#[derive(Default)]
enum Thread {
    /// It has not started or was told to stop, so nothing is queued.
    #[default]
    Absent,
    Asleep(Waker),
    /// It sleeps on, because another thread runs the next round.
    Replaced(Waker),
    Awake,
}

impl Queue {
    fn may_run(&self, due: Option<Urgency>) -> bool {
        due.is_some_and(|urgency| urgency == Urgency::Now || !self.is_flushing)
    }

    fn has_turns(&self) -> bool {
        self.may_run(self.coordinator_due) || self.may_run(self.partitions_due)
    }

    /// Returns whether the coordinator's turn is to run now.
    fn take_coordinator(&mut self) -> bool {
        self.may_run(self.coordinator_due) && self.coordinator_due.take().is_some()
    }

    /// Moves the partitions into an empty list, if their turns are to run now.
    fn take_partitions(&mut self, into: &mut Vec<Arc<PartitionSlot>>) {
        if self.may_run(self.partitions_due) {
            self.partitions_due = None;
            std::mem::swap(into, &mut self.partitions);
        }
    }

    /// Lets the turns that are queued run, even if another flush begins first.
    fn release_turns(&mut self) {
        self.is_flushing = false;
        self.coordinator_due = self.coordinator_due.and(Some(Urgency::Now));
        self.partitions_due = self.partitions_due.and(Some(Urgency::Now));
    }

    fn is_empty(&self) -> bool {
        self.connections.is_empty() && !self.has_turns()
    }
}

/// Queueing. If a method returns false, the caller passes the work to another thread.
impl RoundQueue {
    pub(crate) fn offer_partition(&self, slot: &Arc<PartitionSlot>, urgency: Urgency) -> bool {
        self.offer(|queue| {
            queue.partitions_due = queue.partitions_due.max(Some(urgency));
            push_below(&mut queue.partitions, slot, 2 * MAX_CONNECTIONS)
        })
    }

    pub(crate) fn offer_coordinator(&self, urgency: Urgency) -> bool {
        !self.is_offloaded.load(Ordering::Relaxed)
            && self.offer(|queue| {
                queue.coordinator_due = queue.coordinator_due.max(Some(urgency));
                true
            })
    }

    /// Keeps the partitions that are queued from waiting for a flush, because one may have got an urgent message.
    pub(crate) fn hurry_partitions(&self) {
        self.offer(|queue| {
            queue.partitions_due = queue.partitions_due.and(Some(Urgency::Now));
            true
        });
    }

    /// Holds back the turns of [`Urgency::NextFlush`] until [`end_flush`](Self::end_flush).
    pub(crate) fn begin_flush(&self) {
        self.queue.lock().is_flushing = true;
    }

    pub(crate) fn end_flush(&self) {
        self.offer(|queue| {
            queue.release_turns();
            true
        });
    }

    fn offer_connection(&self, member: &Arc<Member>) -> bool {
        !self.is_offloaded.load(Ordering::Relaxed)
            && self.offer(|queue| push_below(&mut queue.connections, member, MAX_CONNECTIONS))
    }

    fn offer(&self, add: impl FnOnce(&mut Queue) -> bool) -> bool {
        let mut queue = self.queue.lock();
        if matches!(queue.thread, Thread::Absent) || !add(&mut queue) {
            return false;
        }
        if matches!(queue.thread, Thread::Asleep(_)) && !queue.is_empty() {
            wake(queue, Thread::Awake);
        }
        true
    }
}

fn wake(mut queue: MutexGuard<'_, Queue>, next: Thread) {
    if let Thread::Asleep(waker) | Thread::Replaced(waker) = std::mem::replace(&mut queue.thread, next) {
        drop(queue);
        waker.wake();
    }
}

fn push_below<T>(list: &mut Vec<Arc<T>>, item: &Arc<T>, limit: usize) -> bool {
    let fits = list.len() < limit;
    if fits {
        list.push(Arc::clone(item));
    }
    fits
}

/// The thread.
impl RoundQueue {
    /// Accepts work from now on. `runtime` must be passed to [`run`] next.
    pub fn open(&self, runtime: &Runtime, workers: Handle) {
        self.runtimes.get_or_init(|| Runtimes { own: runtime.handle().clone(), workers });
        self.queue.lock().thread = Thread::Awake;
    }

    /// The runtime with which sockets should be registered, so that a request wakes no other thread.
    pub fn runtime(&self) -> Option<&Handle> {
        self.runtimes.get().map(|runtimes| &runtimes.own)
    }

    /// Accepts no more work. The thread ends after what is queued, and its sockets fail from then on.
    pub fn close(&self) {
        let mut queue = self.queue.lock();
        queue.release_turns();
        wake(queue, Thread::Absent);
    }

    /// Whether every small request that has been read has had its turns.
    pub(crate) fn is_idle(&self, coordinator: &CoordinatorInbox) -> bool {
        let is_coordinator_done = !self.is_offloaded.load(Ordering::Relaxed) || coordinator.is_idle();
        is_coordinator_done && !matches!(self.queue.lock().thread, Thread::Awake)
    }

    /// Keeps the thread asleep, if it is. The caller must then call [`RoundRunner::stand_in`].
    pub(crate) fn replace_thread(&self) -> bool {
        let mut queue = self.queue.lock();
        queue.thread = match std::mem::take(&mut queue.thread) {
            Thread::Asleep(waker) => Thread::Replaced(waker),
            other @ (Thread::Absent | Thread::Replaced(_) | Thread::Awake) => other,
        };
        matches!(queue.thread, Thread::Replaced(_))
    }

    /// Is ready when there is work, and with false if there will be none.
    pub fn poll_work(&self, context: &Context<'_>) -> Poll<bool> {
        let mut queue = self.queue.lock();
        if !queue.is_empty() || matches!(queue.thread, Thread::Absent) {
            return Poll::Ready(!queue.is_empty());
        }
        queue.thread = Thread::Asleep(context.waker().clone());
        Poll::Pending
    }

    /// Accepts work for a caller that plays the thread.
    #[cfg(any(test, feature = "testing"))]
    pub fn open_without_thread(&self) {
        self.queue.lock().thread = Thread::Awake;
    }

    /// Begins or ends the time after a stalled round, for a caller whose clock stands still.
    #[cfg(any(test, feature = "testing"))]
    pub fn set_stalled(&self, is_stalled: bool) {
        self.stalled_mono_ms.store(if is_stalled { i64::MAX } else { 0 }, Ordering::Relaxed);
    }
}

/// It may be called at any time, because what is queued still runs in its round.
pub fn set_offloaded(router: &Router, is_offloaded: bool) {
    router.rounds.is_offloaded.store(is_offloaded, Ordering::Relaxed);
    router.metrics().set_rounds_offloaded(is_offloaded);
}

/// Runs rounds until [`RoundQueue::close`]. Given the CPU time of the calling thread, it offloads that thread while it is busy.
pub fn run(runtime: &Runtime, router: Arc<Router>, clock: Clock, thread_cpu: Option<fn() -> Duration>) {
    let rounds = Arc::clone(&router.rounds);
    // This is a task, because waking the future of `block_on` takes a system call even on its own thread. It has no
    // budget, which would run out in the middle of a round.
    let task = runtime.spawn(tokio::task::coop::unconstrained(async move {
        let mut runner = RoundRunner::new(&router, &clock);
        let mut watch = LoadWatch::default();
        while poll_fn(|context| router.rounds.poll_work(context)).await {
            runner.round();
            if let Some(thread_cpu) = thread_cpu
                && let mono_ms = clock.mono_ms()
                && watch.is_due(mono_ms)
            {
                let Counts { connections, arrived: requests, .. } = router.rounds.commit_waiters.counts();
                set_offloaded(&router, watch.judge(Reading { mono_ms, cpu: thread_cpu(), requests, connections }));
            }
            if !router.rounds.queue.lock().is_empty() {
                // The requests that have arrived meanwhile join the next round.
                tokio::task::yield_now().await;
            }
        }
    }));
    if let Err(error) = runtime.block_on(task) {
        tracing::error!(%error, "internal error: the thread that runs small requests has ended");
        rounds.close();
    }
}

/// Runs rounds on one thread. Its lists are empty between steps, and are swapped with those of the queue.
pub struct RoundRunner<'a> {
    router: &'a Router,
    clock: &'a Clock,
    connections: Vec<Arc<Member>>,
    partitions: Vec<Arc<PartitionSlot>>,
}

impl<'a> RoundRunner<'a> {
    pub fn new(router: &'a Router, clock: &'a Clock) -> Self {
        Self { router, clock, connections: Vec::new(), partitions: Vec::new() }
    }

    /// Runs one round after [`RoundQueue::replace_thread`], and leaves all further work to that thread.
    pub(crate) fn stand_in(&mut self) {
        self.round();
        let mut queue = self.router.rounds.queue.lock();
        match &queue.thread {
            Thread::Replaced(waker) if queue.is_empty() || is_in(Bug::StandInLeavesWork) => {
                queue.thread = Thread::Asleep(waker.clone())
            }
            Thread::Replaced(_) => wake(queue, Thread::Awake),
            Thread::Absent | Thread::Asleep(_) | Thread::Awake => {}
        }
    }

    /// Only the rounds' thread may call this, or the one that has [replaced](RoundQueue::replace_thread) it.
    pub(crate) fn round(&mut self) {
        let _context = self.router.rounds.runtimes.get().map(|runtimes| runtimes.workers.enter());
        self.poll_connections();
        self.run_turns();
        self.poll_connections();
    }

    pub fn poll_connections(&mut self) {
        std::mem::swap(&mut self.connections, &mut self.router.rounds.queue.lock().connections);
        self.connections.drain(..).for_each(|member| member.poll_in_round());
    }

    pub fn run_turns(&mut self) {
        let router = self.router;
        if !router.rounds.queue.lock().has_turns() {
            return;
        }
        let now = self.clock.now();
        let _one_flush = router.partitions.commits().batching();
        if now.mono_ms < router.rounds.stalled_mono_ms.load(Ordering::Relaxed) {
            return self.pass_on();
        }
        if router.rounds.queue.lock().take_coordinator() {
            router.coordinator.turn_in_round(now, router);
        }
        router.rounds.queue.lock().take_partitions(&mut self.partitions);
        router.rounds.running_turns.during(self.clock, || {
            self.partitions.drain(..).for_each(|slot| router.partitions.turn_in_round(&slot, now, router));
        });
        let ended_mono_ms = self.clock.mono_ms();
        let took_ms = ended_mono_ms - now.mono_ms;
        router.metrics().round_ran();
        if took_ms >= STALL_MS {
            router.metrics().round_stalled();
            router.rounds.stalled_mono_ms.store(ended_mono_ms + 10 * took_ms.min(1_000), Ordering::Relaxed);
        }
    }

    fn pass_on(&mut self) {
        let mut queue = self.router.rounds.queue.lock();
        queue.take_partitions(&mut self.partitions);
        let has_coordinator = queue.take_coordinator();
        drop(queue);
        self.partitions.drain(..).for_each(|slot| self.router.partitions.queue_turn(&slot));
        if has_coordinator {
            self.router.coordinator.wake_thread();
        }
    }
}

#[cfg(test)]
mod tests;
