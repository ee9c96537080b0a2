//! Plays the broker's threads in a seeded order, with its real rounds, mailboxes, pools and pending replies.
//!
//! A thread that sleeps runs only after it is woken. No timeout ever ends a wait, so a lost wake-up leaves a client stuck.
//! The clients check their replies, and a power cut after a random step must keep all that they were told.

mod client;

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use tokio::sync::watch;

use oncelog_clock::Clock;
use oncelog_config::Config;
use oncelog_runtime::broker::{Broker, BrokerIdentity};
use oncelog_runtime::harness::build::{HarnessOptions, coordinator_settings};
use oncelog_runtime::harness::{Db, Harness};
use oncelog_runtime::messages::{Outgoing, PartitionMessage};
use oncelog_runtime::owners::coordinator::Coordinator;
use oncelog_runtime::scheduler::inbox::{CoordinatorInbox, InboxBatch};
use oncelog_runtime::scheduler::journal_writer::JournalWriter;
use oncelog_runtime::scheduler::partitions::ThreadPool;
use oncelog_runtime::scheduler::rounds::{ConnectionPlacement, RoundRunner, set_offloaded};
use oncelog_runtime::scheduler::router::{Router, RouterParts};
use oncelog_runtime::scheduler::stalls::StallWatch;
use oncelog_store::faults::{DiskFaults, Operation};
use oncelog_store::journal::JournalFrame;
use oncelog_store::mem_disk::PowerCut;

use crate::dice::Dice;
use crate::run::mount;
use crate::sizes::small_options;
use client::{Acknowledged, Client};

const PARTITIONS: i32 = 4;
const MAX_CLIENTS: u64 = 8;
/// After about this many steps, rounds may begin or cease to leave the owners to their other threads.
const STEPS_BETWEEN_STALLS: u64 = 50;
/// A run that takes more steps goes in circles.
const MAX_STEPS: u64 = 1_000_000;

/// Notes that a task or a thread was woken.
struct Alarm(AtomicBool);

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Alarm {
    fn ringing() -> Arc<Self> {
        Arc::new(Self(AtomicBool::new(true)))
    }

    /// Returns the waker for the next poll, if one is due.
    fn take(self: &Arc<Self>) -> Option<Waker> {
        self.0.swap(false, Ordering::Relaxed).then(|| Waker::from(Arc::clone(self)))
    }
}

/// A connection's own task.
struct Task {
    alarm: Arc<Alarm>,
    /// `None` once it has ended.
    future: Option<Pin<Box<dyn Future<Output = ()>>>>,
}

/// What the rounds' thread does next.
#[derive(Clone, Copy)]
enum RoundsThread {
    Look,
    Sleep,
    ReadRequests,
    RunTurns,
    WriteResponses,
}

enum CoordinatorThread {
    Lend(Box<Coordinator>),
    Sleep,
    TakeBack,
    Turn(InboxBatch),
}

enum JournalThread {
    Look,
    Sleep,
    Write(JournalFrame),
    StandIn(JournalFrame),
}

#[derive(Clone, Copy)]
enum Thread {
    Rounds,
    Coordinator,
    Journal,
    Settler,
    Pool(ThreadPool),
    Task(usize),
}

struct Threads<'a> {
    router: &'a Router,
    faults: DiskFaults,
    runner: RoundRunner<'a>,
    writer: JournalWriter<'a>,
    rounds: RoundsThread,
    rounds_alarm: Arc<Alarm>,
    coordinator: CoordinatorThread,
    journal: JournalThread,
    tasks: Vec<Task>,
}

/// Each method runs a thread's next step, and returns false if the thread is asleep.
impl Threads<'_> {
    fn step(&mut self, thread: Thread) -> bool {
        match thread {
            Thread::Rounds => self.step_rounds(),
            Thread::Coordinator => self.step_coordinator(),
            Thread::Journal => self.step_journal(),
            Thread::Settler => self.step_settler(),
            Thread::Pool(pool) => self.step_pool(pool),
            Thread::Task(index) => self.step_task(index),
        }
    }

    fn step_rounds(&mut self) -> bool {
        self.rounds = match self.rounds {
            RoundsThread::Sleep if self.rounds_alarm.take().is_none() => return false,
            RoundsThread::Sleep | RoundsThread::Look => {
                let waker = Waker::from(Arc::clone(&self.rounds_alarm));
                match self.router.rounds.poll_work(&Context::from_waker(&waker)) {
                    Poll::Ready(_) => RoundsThread::ReadRequests,
                    Poll::Pending => RoundsThread::Sleep,
                }
            }
            RoundsThread::ReadRequests => {
                self.runner.poll_connections();
                RoundsThread::RunTurns
            }
            RoundsThread::RunTurns => {
                self.runner.run_turns();
                RoundsThread::WriteResponses
            }
            RoundsThread::WriteResponses => {
                self.runner.poll_connections();
                RoundsThread::Look
            }
        };
        true
    }

    fn step_coordinator(&mut self) -> bool {
        let inbox = &self.router.coordinator;
        self.coordinator = match std::mem::replace(&mut self.coordinator, CoordinatorThread::Sleep) {
            CoordinatorThread::Lend(owner) => {
                // A notification reaches only a thread that sleeps already.
                inbox.wakeup().take_notification();
                if inbox.begin_wait(owner, self.router) {
                    CoordinatorThread::Sleep
                } else {
                    CoordinatorThread::TakeBack
                }
            }
            CoordinatorThread::Sleep if !inbox.wakeup().take_notification() => return false,
            CoordinatorThread::Sleep | CoordinatorThread::TakeBack => {
                CoordinatorThread::Turn(inbox.end_wait().unwrap())
            }
            CoordinatorThread::Turn(turn) => CoordinatorThread::Lend(inbox.run_turn(turn, self.router).unwrap()),
        };
        true
    }

    fn step_journal(&mut self) -> bool {
        let commits = self.router.partitions.commits();
        self.journal = match std::mem::replace(&mut self.journal, JournalThread::Sleep) {
            JournalThread::Sleep if !commits.writer_wakeup().take_notification() => return false,
            JournalThread::Sleep | JournalThread::Look => {
                commits.writer_wakeup().take_notification();
                let frame = if commits.is_awaited() { commits.next_frame() } else { None };
                let Some(frame) = frame else { return true };
                self.writer.begin(&frame);
                JournalThread::Write(frame)
            }
            JournalThread::Write(frame) => {
                if self.writer.write(&frame).unwrap() {
                    JournalThread::StandIn(frame)
                } else {
                    JournalThread::Look
                }
            }
            JournalThread::StandIn(frame) => {
                self.writer.stand_in(&frame);
                JournalThread::Look
            }
        };
        true
    }

    fn step_settler(&mut self) -> bool {
        let commits = self.router.partitions.commits();
        if !commits.is_settlement_due() {
            return false;
        }
        commits.settle().unwrap();
        while commits.extend_or_erase().unwrap() {}
        true
    }

    fn step_pool(&mut self, pool: ThreadPool) -> bool {
        self.faults.start_recording();
        let has_worked = self.router.partitions.work_once(pool, self.router).unwrap();
        // A thread that goes on flushing would never be free while its partition is busy.
        if let [.., (Operation::Sync, first), (Operation::Sync, second)] = &self.faults.recorded()[..] {
            assert_ne!(first, second, "one job of {pool:?} has flushed a log twice");
        }
        has_worked
    }

    fn step_task(&mut self, index: usize) -> bool {
        let Task { alarm, future } = &mut self.tasks[index];
        let Some(waker) = alarm.take() else { return false };
        future.take_if(|future| future.as_mut().poll(&mut Context::from_waker(&waker)).is_ready());
        true
    }
}

/// Returns the broker and its coordinator, recovered from what the harness has stored.
fn start(harness: &mut Harness, clock: &Clock) -> (Arc<Broker>, Coordinator) {
    harness.disk = harness.disk.killed();
    harness.owner = None;
    harness.parts.clear();
    let (partitions, coordinator) = harness.recover(false).unwrap();
    let parts = RouterParts {
        coordinator: CoordinatorInbox::new(clock.clone(), StallWatch::new(None)),
        catalog: watch::Sender::new(Arc::clone(&harness.catalog)),
        access: Arc::default(),
        metrics: Arc::clone(harness.part_settings.events.metrics()),
        add_partitions: Box::new(|_, _| panic!("no client creates a topic")),
        on_broken: Box::new(|error| panic!("{error}")),
    };
    let router = Arc::new(Router::new(Arc::new(partitions), parts));
    router.rounds.open_without_thread();
    let identity = BrokerIdentity { cluster_id: "simulated".to_owned(), node_id: 0, incarnation: harness.incarnation };
    let defaults = coordinator_settings(&harness.options, harness.incarnation).topics;
    (Arc::new(Broker::new(router, None, clock.clone(), identity, defaults, &Config::builtin())), coordinator)
}

/// Plays one seed, and panics at a violation. Returns the number of steps.
pub fn run(seed: u64) -> u64 {
    let mut dice = Dice::new(seed);
    let journal_bytes = dice.pick(&[0, 96 << 10, 1 << 20, 1 << 20]);
    let options = HarnessOptions { journal_bytes, segment_bytes: dice.pick(&[1_500, 1 << 20]), ..small_options() };
    let mut harness = Harness::on(options, Db::Simulated { mount, wal: None });
    let parts = harness.topic("t", PARTITIONS);
    let clock = Clock::manual(harness.now.wall_ms);
    let (broker, coordinator) = start(&mut harness, &clock);
    let router = broker.router();

    let acknowledged = Acknowledged::default();
    let mut tasks = Vec::new();
    for number in 0..=dice.roll(MAX_CLIENTS) {
        let placement = Arc::new(ConnectionPlacement::default());
        let client =
            Client::new(number, dice.draw(), Arc::clone(&broker), Arc::clone(&placement), acknowledged.clone());
        let served = Arc::clone(&router.rounds).serve(placement, Box::pin(client.run(parts.clone())));
        tasks.push(Task { alarm: Alarm::ringing(), future: Some(Box::pin(served)) });
    }
    let mut all = vec![Thread::Rounds, Thread::Coordinator, Thread::Journal, Thread::Settler];
    all.extend([ThreadPool::Turns, ThreadPool::Files, ThreadPool::Rolls].map(Thread::Pool));
    all.extend((0..tasks.len()).map(Thread::Task));
    // Some threads get many more turns than others, as on a busy machine or with a slow disk.
    let lots: Vec<Thread> = all.iter().flat_map(|thread| vec![*thread; dice.pick(&[1, 3, 20])]).collect();
    let mut threads = Threads {
        router,
        faults: harness.disk.faults().clone(),
        runner: RoundRunner::new(router, &clock),
        writer: JournalWriter::new(router, &clock),
        rounds: RoundsThread::Look,
        rounds_alarm: Arc::new(Alarm(AtomicBool::new(false))),
        coordinator: CoordinatorThread::Lend(Box::new(coordinator)),
        journal: JournalThread::Look,
        tasks,
    };

    let has_stalls = dice.once_in(3);
    let offloads = dice.once_in(2);
    let mut steps = 0;
    let mut power_cut = None;
    while threads.tasks.iter().any(|task| task.future.is_some()) {
        if has_stalls && dice.once_in(STEPS_BETWEEN_STALLS) {
            router.rounds.set_stalled(dice.once_in(2));
        }
        if offloads && dice.once_in(STEPS_BETWEEN_STALLS) {
            set_offloaded(router, dice.once_in(2));
        }
        let first = dice.index(lots.len());
        let has_stepped = lots.iter().cycle().skip(first).take(lots.len()).any(|thread| threads.step(*thread));
        assert!(has_stepped, "every thread sleeps after {steps} steps, although a client waits");
        steps += 1;
        assert!(steps < MAX_STEPS, "the threads go in circles");
        // Each step is as likely as any other to be the one that is kept.
        if dice.once_in(steps) {
            power_cut = Some((harness.disk.crash(PowerCut::LoseAll), acknowledged.ends()));
        }
    }
    drop(threads);
    drop(broker);

    let (disk, ends) = power_cut.expect("the first step is always kept");
    harness.restart(disk, 0);
    for (part, end) in ends {
        harness.deliver(Outgoing::Partition(part, PartitionMessage::Load));
        harness.run_until_idle();
        let kept = harness.high_watermark(part);
        assert!(kept >= end, "{part:?} ends at {kept} after a power cut, although {end} was acknowledged");
    }
    steps
}
