//! Starts the background threads of a broker. `shutdown` stops them.

use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, TryRecvError, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use oncelog_runtime::scheduler::journal_writer;
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle};

use oncelog_clock::Clock;
use oncelog_cluster::ReplicatedState;
use oncelog_config::{Config, Offload};
use oncelog_runtime::background::compaction::cleaner::LogCleaner;
use oncelog_runtime::background::damage_watcher::DamageWatcher;
use oncelog_runtime::background::disk_space::SpaceMonitor;
use oncelog_runtime::background::reclaiming;
use oncelog_runtime::background::retention::{self};
use oncelog_runtime::background::scrubber::LogScrubber;
use oncelog_runtime::cluster::transfers;
use oncelog_runtime::messages::CoordinatorMessage;
use oncelog_runtime::owners::coordinator::Coordinator;
use oncelog_runtime::scheduler::partitions::ThreadPool;
use oncelog_runtime::scheduler::rounds;
use oncelog_runtime::scheduler::router::Router;
use oncelog_runtime::waiting::sleeper::SweepMessage;
use oncelog_runtime::waiting::sleeper::SweepSleeper;
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::space::DiskSpace;

use super::{StartError, Threads, open_files};

/// The size of the pool for partition turns and flushes. Its threads mostly wait for the disk, and file systems benefit
/// from this many concurrent flushes.
const PARTITION_THREADS: usize = 16;
/// The allocator keeps memory for each thread, so the pool has at most one for this much of the memory limit.
const BYTES_PER_THREAD: i64 = 16 << 20;
/// Opening a partition keeps a core busy in the kernel, so more threads than this would crowd out commits.
const FILE_THREADS: usize = 3;
/// With 16 threads in place of these, the p99 of the load `beside-rolls` is twice as high.
const ROLL_THREADS: usize = 4;
/// The polling interval of the disk space thread when a test controls the clock.
const MANUAL_CLOCK_POLL: Duration = Duration::from_millis(50);

impl Threads {
    /// Starts the threads of the rounds, the coordinator, the journal, the partition pool and retention.
    pub(super) fn spawn(
        owner: Coordinator,
        config: &Config,
        clock: &Clock,
        router: &Arc<Router>,
    ) -> Result<Self, StartError> {
        let rounds = spawn_rounds(router, clock, config.net.offload)?;
        let store = Arc::new(Mutex::new(None));
        let coordinator = {
            let router = Arc::clone(router);
            let store = Arc::clone(&store);
            thread("coordinator", move || *store.lock() = router.coordinator.run(owner, &router))?
        };
        let spawn = |name, run: fn(&Router, &Clock) -> Result<(), StoreError>| {
            let router = Arc::clone(router);
            let clock = clock.clone();
            thread(name, move || run(&router, &clock).unwrap_or_else(|error| router.broken(&error)))
        };
        let journal = [
            spawn("journal", journal_writer::run)?,
            spawn("settle", |router, _| router.partitions.commits().run_settler())?,
        ];
        let affordable = usize::try_from(config.memory.limit_bytes / BYTES_PER_THREAD).ok().filter(|count| *count > 0);
        let threads = affordable.map_or(PARTITION_THREADS, |count| count.clamp(4, PARTITION_THREADS));
        let run_pool = |name, pool, threads| {
            let router = Arc::clone(router);
            thread(name, move || router.partitions.run_pool(pool, &router, threads)).map(|thread| (pool, thread))
        };
        // They end in this order, because each may leave a turn to the last one.
        let mut pools = vec![run_pool("files", ThreadPool::Files, FILE_THREADS)?];
        if config.cluster.is_enabled {
            pools.push(run_pool("cold-logs", ThreadPool::Cold, transfers(config).download_threads)?);
        } else {
            pools.push(run_pool("rolls", ThreadPool::Rolls, ROLL_THREADS)?);
        }
        pools.push(run_pool("partitions", ThreadPool::Turns, threads)?);
        let (sweeps, messages) = channel();
        let sweeper = {
            let clock = clock.clone();
            let router = Arc::clone(router);
            let levels = config.broker_levels();
            let interval_ms = config.topics.retention_check_interval_ms;
            thread("retention", move || {
                retention::drive(&messages, &levels, interval_ms, &clock, &router, open_files::are_short)
            })?
        };
        let waker = Arc::downgrade(router);
        let woken = sweeps.clone();
        clock.subscribe(Box::new(move || {
            if let Some(router) = waker.upgrade() {
                router.to_coordinator(CoordinatorMessage::Wake);
            }
            // The send fails only after shutdown.
            drop(woken.send(SweepMessage::Wake));
        }));
        let router = Arc::clone(router);
        let sleepers = Vec::new();
        Ok(Self { router, rounds, coordinator, store, journal, pools, sweeper, sweeps, sleepers, space_monitor: None })
    }

    /// Starts the cleaner, the reclaimer, the scrubber and the watcher of damage.
    pub(super) fn spawn_sleepers(
        &mut self,
        config: &Config,
        clock: &Clock,
        disk: Arc<dyn Disk>,
        space: Arc<DiskSpace>,
        replicated_state: Option<Arc<ReplicatedState>>,
    ) -> Result<(), StartError> {
        let sleeper = || {
            let (sender, messages) = channel();
            let woken = sender.clone();
            // The send fails only after the thread has ended.
            clock.subscribe(Box::new(move || drop(woken.send(SweepMessage::Wake))));
            (sender, SweepSleeper::new(clock.clone(), messages))
        };
        let (sender, waits) = sleeper();
        let began_mono_ms = clock.now().mono_ms;
        let cleaner = LogCleaner::new(config, Arc::clone(&self.router), waits);
        self.sleepers.push((sender, thread("cleaner", move || cleaner.run(began_mono_ms))?));
        let local =
            Arc::clone(replicated_state.as_ref().map_or(&disk, |replicated_state| replicated_state.cache_disk()));
        if let Some(reclaimer) = local.reclaimer() {
            let (sender, waits) = sleeper();
            let woken = sender.clone();
            reclaimer.start(Box::new(move || drop(woken.send(SweepMessage::Wake))));
            let disk = Arc::clone(&local);
            let router = Arc::clone(&self.router);
            self.sleepers
                .push((sender, thread("reclaimer", move || reclaiming::run(&*disk, &space, &router, &waits))?));
        }
        let (sender, waits) = sleeper();
        let scrubber =
            LogScrubber::new(config.storage.clone(), disk, replicated_state, Arc::clone(&self.router), waits);
        self.sleepers.push((sender, thread("scrubber", move || scrubber.run())?));
        let (sender, waits) = sleeper();
        let watcher = DamageWatcher::new(Arc::clone(&self.router), waits, sender.clone());
        self.sleepers.push((sender, thread("damage-watcher", move || watcher.run())?));
        Ok(())
    }

    /// Measures the disk once before clients are served, then periodically on a new thread.
    pub(super) fn spawn_space_monitor(&mut self, space: Arc<DiskSpace>, clock: &Clock) -> Result<(), StartError> {
        let mut watch = SpaceMonitor::new(space, self.sweeps.clone());
        let router = Arc::clone(&self.router);
        let clock = clock.clone();
        let mut next = watch.measure(clock.now(), &router);
        let (stop, stopped) = channel();
        let thread = thread("disk-space", move || {
            loop {
                let wait = clock.sleep_until(next).unwrap_or(MANUAL_CLOCK_POLL);
                if !matches!(stopped.recv_timeout(wait), Err(RecvTimeoutError::Timeout)) {
                    return;
                }
                next = watch.turn(clock.now(), &router, &|| stopped.try_recv() == Err(TryRecvError::Disconnected));
            }
        })?;
        self.space_monitor = Some((stop, thread));
        Ok(())
    }
}

/// Returns when the rounds accept work.
fn spawn_rounds(router: &Arc<Router>, clock: &Clock, offload: Offload) -> Result<JoinHandle<()>, StartError> {
    let router = Arc::clone(router);
    let clock = clock.clone();
    let workers = Handle::current();
    rounds::set_offloaded(&router, offload == Offload::Always);
    let is_watched = offload == Offload::Auto && workers.metrics().num_workers() >= rounds::offload::LEAST_CORES;
    let (opened, is_open) = channel();
    // The runtime is built on its thread, because async code must not drop one.
    let thread = thread("rounds", move || match Builder::new_current_thread().enable_io().build() {
        Ok(runtime) => {
            router.rounds.open(&runtime, workers);
            drop(opened);
            rounds::run(&runtime, router, clock, is_watched.then_some(thread_cpu));
        }
        // The send fails only if startup has panicked.
        Err(error) => drop(opened.send(error)),
    })?;
    is_open.recv().map_or(Ok(thread), |error| Err(StartError(format!("thread rounds cannot start: {error}"))))
}

/// A thread whose time cannot be read never looks busy.
fn thread_cpu() -> Duration {
    let used_us =
        getrusage(UsageWho::RUSAGE_THREAD).map(|used| (used.user_time() + used.system_time()).num_microseconds());
    Duration::from_micros(used_us.map_or(0, i64::unsigned_abs))
}

/// Runs blocking work on a thread that the process does not wait for when it exits.
pub(super) async fn on_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StartError> {
    let (done, result) = tokio::sync::oneshot::channel();
    // The send fails only if the caller has given up.
    let running = thread(name, move || drop(done.send(work())))?;
    // Dropping a handle detaches its thread, and glibc can crash if that thread ends at the same moment.
    let running = std::mem::ManuallyDrop::new(running);
    let result = result.await;
    let joined = std::mem::ManuallyDrop::into_inner(running).join();
    joined.ok().and(result.ok()).ok_or_else(|| StartError(format!("thread {name} ended with a panic")))
}

pub(super) fn thread(name: &str, work: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>, StartError> {
    std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(work)
        .map_err(|error| StartError(format!("thread {name} cannot start: {error}")))
}
