use std::path::Path;
use std::sync::atomic::{AtomicI64, Ordering};

use tempfile::TempDir;

use oncelog_clock::Clock;
use oncelog_cluster::memory::{BucketFault, JournalFault, MemJournal, MemObjects};
use oncelog_cluster::{
    CheckpointRun, ClaimResult, JournalFollower, LeaderWriter, RestoreRequest, export, leave, restore,
};
use oncelog_config::Config;
use oncelog_engine::Now;
use oncelog_server::BackEnds;
use oncelog_store::StoreError;
use oncelog_store::mem_disk::MemDisk;

use super::*;

type OnPause = Box<dyn FnMut(i64) + Send>;

/// Time passes only in pauses.
#[derive(Default)]
struct Paused {
    mono_ms: AtomicI64,
    /// Runs after each pause, with the time.
    on_pause: Mutex<Option<OnPause>>,
}

impl ClusterTiming for Paused {
    fn now(&self) -> Now {
        let mono_ms = self.mono_ms.load(Ordering::Relaxed);
        Now { mono_ms, wall_ms: mono_ms }
    }

    fn pause(&self, ms: u64) {
        self.mono_ms.fetch_add(ms.cast_signed(), Ordering::Relaxed);
        if let Some(act) = &mut *self.on_pause.lock() {
            act(self.now().mono_ms);
        }
    }
}

#[derive(Default)]
struct Bench {
    journal: MemJournal,
    objects: MemObjects,
    timing: Arc<Paused>,
    said: Arc<Mutex<Vec<String>>>,
    caches: Vec<TempDir>,
}

impl Bench {
    fn say(&self) -> Say {
        let said = Arc::clone(&self.said);
        Arc::new(move |line| said.lock().push(line.to_owned()))
    }

    fn setup(&mut self) -> ClusterSetup {
        let journal = self.journal.clone();
        let plain =
            BackEnds { connect: Arc::new(move || Box::new(journal.clone())), objects: Arc::new(self.objects.clone()) };
        self.caches.push(TempDir::new().unwrap());
        let dir: &Path = self.caches.last().unwrap().path();
        let setup = plain.setup(&Config::builtin(), dir, &Clock::system()).unwrap();
        waiting_with(ClusterSetup { timing: self.timing.clone(), ..setup }, self.say())
    }

    /// Creates a cluster with a checkpoint, and returns its leader.
    fn lead(&mut self) -> Arc<LeaderWriter> {
        let ClaimResult::Won(writer) = Box::new(JournalFollower::start(&self.setup()).unwrap()).claim().unwrap() else {
            panic!("nobody leads")
        };
        let mut checkpoint = CheckpointRun::begin(&writer).unwrap();
        while checkpoint.step(&writer).unwrap().is_none() {}
        writer
    }

    fn has_waited(&self) -> bool {
        self.said.lock().iter().any(|line| line.starts_with("waiting up to"))
    }
}

#[test]
fn a_call_waits_as_long_as_its_error_may_pass() {
    const NEVER: i64 = i64::MAX;
    // The last column is the time at which the call fails, if it does.
    for (has_answered, outage, ends_ms, fails_ms) in [
        (false, Outage::Busy, 120_000, None),
        (false, Outage::Unreachable, 5_000, None),
        (true, Outage::Unreachable, 600_000, None),
        (false, Outage::Unreachable, NEVER, Some(12_500)),
        (true, Outage::Busy, NEVER, Some(902_500)),
        (true, Outage::Lasting, 1, Some(0)),
    ] {
        let bench = Bench::default();
        let waiter = Waiter::new("the bucket", bench.timing.clone(), bench.say());
        if has_answered {
            waiter.repeat(|| Ok(())).unwrap();
        }
        let error = Unavailable { why: "it fails".to_owned(), outage };
        let outcome = waiter.repeat(|| if bench.timing.now().mono_ms < ends_ms { Err(error.clone()) } else { Ok(()) });
        let failure = outcome.err().map(|error| (error.outage, bench.timing.now().mono_ms));
        assert_eq!(failure, fails_ms.map(|ms| (Outage::Lasting, ms)), "{outage:?} until {ends_ms}");
        assert_eq!(bench.has_waited(), outage != Outage::Lasting);
        let said = bench.said.lock();
        assert_eq!(said.last().is_some_and(|line| line == "the bucket responds again"), fails_ms.is_none());
        assert!(said.len() <= 32, "{said:?}");
    }
}

/// Each call of each command fails once, with and without having taken effect.
#[test]
fn commands_outlast_a_failure_of_any_call() {
    type Command = fn(&ClusterSetup) -> Result<(), StoreError>;
    let commands: [(&str, Command); 3] = [
        ("export", |setup| export(setup, None, &MemDisk::default(), &|_| {}).map(drop)),
        ("restore", |setup| restore(setup, RestoreRequest::default(), &|_| {}).map(drop)),
        ("leave", |setup| leave(setup, RestoreRequest::default(), &|_| {}).map(drop)),
    ];
    let faults = [
        (JournalFault::Refused, BucketFault::Pass),
        (JournalFault::AnswerLost, BucketFault::Pass),
        (JournalFault::Pass, BucketFault::AnswerLost),
    ];
    for (name, command) in commands {
        for (of_journal, of_bucket) in faults {
            for call in 0.. {
                let mut bench = Bench::default();
                bench.lead().resign().unwrap();
                for _ in 0..call {
                    bench.journal.inject(JournalFault::Pass);
                    bench.objects.inject(BucketFault::Pass);
                }
                bench.journal.inject(of_journal);
                bench.objects.inject(of_bucket);
                command(&bench.setup())
                    .unwrap_or_else(|error| panic!("{name}, {of_journal:?} at call {call}: {error}"));
                if !bench.has_waited() {
                    assert!(call > 2, "{name} has met no fault");
                    break;
                }
            }
        }
    }
}

#[test]
fn a_journal_that_brokers_use_is_not_replaced_again() {
    let mut bench = Bench::default();
    let row = |number| FrameRow { at: FramePosition { number, writer: 1, lap: 0 }, body: Bytes::new() };
    let mut broker = bench.journal.clone();
    // The first call fails, and this is what it has left by the time of the second.
    *bench.timing.on_pause.lock() = Some(Box::new(move |_| {
        broker.recreate("id", &row(7)).unwrap();
        assert_eq!(broker.append(row(7).at, &row(8)), Ok(true));
    }));
    bench.journal.inject(JournalFault::Refused);
    (bench.setup().connect)().recreate("id", &row(7)).unwrap();
    assert_eq!(bench.journal.positions(), [row(7).at, row(8).at]);
}

#[test]
fn a_leader_that_waits_for_the_database_too_is_not_taken_for_dead() {
    let mut bench = Bench::default();
    let leader = bench.lead();
    let journal = bench.journal.clone();
    // The database is away from the first lease until 2.5 s, and the leader appends again after that.
    *bench.timing.on_pause.lock() = Some(Box::new(move |mono_ms| {
        journal.set_away(mono_ms < 2_500);
        if mono_ms > 2_500 {
            leader.confirm().unwrap();
        }
    }));
    let request = RestoreRequest { lease_ms: 1_000, ..RestoreRequest::default() };
    let refusal = restore(&bench.setup(), request, &|_| {}).unwrap_err();
    assert!(refusal.to_string().contains("a broker is leading"), "{refusal}");
}
