//! Runs `cluster restore` without `--skip-leader-check` in simulated time, beside the server's own [`BucketHeartbeat`] and [`Checkpointer`].
//!
//! It must take a cluster only if its leader has ended, whatever database and clock the command has.

use std::sync::Arc;

use parking_lot::Mutex;

use oncelog_cluster::memory::MemJournal;
use oncelog_cluster::{
    Bucket, ClaimResult, ClusterSetup, ClusterTiming, JournalFollower, LeaderIntervals, LeaderWriter, RestoreRequest,
    leave, restore,
};
use oncelog_config::Config;
use oncelog_engine::Now;
use oncelog_metrics::Metrics;
use oncelog_runtime::cluster::{BucketHeartbeat, CheckpointSchedule, Checkpointer, ClusterMembership, Leadership};

use super::process::{LEASE_MS, SimTiming};
use super::{Cluster, ID, KILLED, Rates};
use crate::dice::Dice;
use crate::vfs;

const TICK_MS: i64 = 500;
const DAY_MS: i64 = 86_400_000;
const RUNNING: &str = "is running on another database";
const CUT_OFF: &str = "waits for its database";
const UNSIGNED: &str = "no readable sign of life";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Release {
    This,
    /// Its leaders give no signs.
    Earlier,
}

/// What has become of the leader when the command begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Idle,
    CutOff,
    /// It is killed, and a follower takes over as late as it can.
    Replaced(Release),
    Killed,
    Resigned,
}

/// The database that the command is given.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Given {
    Empty,
    /// A copy from the last moment before the leader's fate.
    Copy,
    Own,
}

/// Each with a part of the refusal, or `None` if the restore must succeed.
const CASES: [(Release, Fate, Given, Option<&str>); 16] = [
    (Release::This, Fate::Idle, Given::Empty, Some(RUNNING)),
    (Release::This, Fate::Idle, Given::Copy, Some(RUNNING)),
    (Release::This, Fate::Idle, Given::Own, Some("a broker is leading")),
    (Release::This, Fate::CutOff, Given::Empty, Some(CUT_OFF)),
    (Release::This, Fate::CutOff, Given::Own, Some(CUT_OFF)),
    (Release::This, Fate::Replaced(Release::This), Given::Empty, Some(RUNNING)),
    (Release::This, Fate::Replaced(Release::This), Given::Copy, Some(RUNNING)),
    (Release::This, Fate::Replaced(Release::Earlier), Given::Empty, Some(RUNNING)),
    (Release::This, Fate::Killed, Given::Empty, None),
    (Release::This, Fate::Killed, Given::Own, None),
    (Release::This, Fate::Resigned, Given::Empty, None),
    (Release::This, Fate::Resigned, Given::Own, None),
    (Release::Earlier, Fate::Idle, Given::Empty, Some(UNSIGNED)),
    (Release::Earlier, Fate::Idle, Given::Copy, Some(UNSIGNED)),
    (Release::Earlier, Fate::Killed, Given::Empty, Some(UNSIGNED)),
    (Release::Earlier, Fate::Resigned, Given::Own, None),
];

struct Leader {
    leadership: Arc<Leadership>,
    checkpointer: Checkpointer,
    bucket_heartbeat: Option<BucketHeartbeat>,
    sign_mono_ms: i64,
}

struct Successor {
    follower: Box<JournalFollower>,
    release: Release,
    claim_mono_ms: i64,
}

/// The brokers, which go on while the command waits.
struct Production {
    timing: Arc<SimTiming>,
    membership: Arc<ClusterMembership>,
    metrics: Arc<Metrics>,
    config: Config,
    leader: Option<Leader>,
    successor: Option<Successor>,
    is_cut_off: bool,
}

/// The command's clock.
struct Operator {
    production: Mutex<Production>,
    skew_ms: i64,
}

impl ClusterTiming for Operator {
    fn now(&self) -> Now {
        let now = self.production.lock().timing.now();
        Now { wall_ms: now.wall_ms + self.skew_ms, ..now }
    }

    fn pause(&self, ms: u64) {
        self.production.lock().run_for(ms.cast_signed());
    }
}

impl Production {
    fn pace(&self) -> LeaderIntervals {
        LeaderIntervals { checkpoint_interval_ms: self.config.cluster.checkpoint_interval_ms, lease_ms: LEASE_MS }
    }

    fn lead(&mut self, writer: Arc<LeaderWriter>, release: Release) {
        let leadership = Arc::new(Leadership::new(writer, Arc::clone(&self.membership), &self.config.cluster));
        let interval_ms = self.config.cluster.checkpoint_interval_ms;
        let schedule = CheckpointSchedule { interval_ms, journal_bytes: 1 << 30, history_ms: DAY_MS };
        let now = self.timing.now();
        self.leader = Some(Leader {
            checkpointer: Checkpointer::new(Arc::clone(&leadership), schedule, Arc::clone(&self.metrics), now),
            bucket_heartbeat: (release == Release::This)
                .then(|| BucketHeartbeat::new(Arc::clone(&leadership), self.pace())),
            sign_mono_ms: now.mono_ms,
            leadership,
        });
    }

    fn run_for(&mut self, ms: i64) {
        (0..ms / TICK_MS).for_each(|_| self.tick());
    }

    fn tick(&mut self) {
        let before = self.timing.now();
        let now = Now { mono_ms: before.mono_ms + TICK_MS, wall_ms: before.wall_ms + TICK_MS };
        self.timing.set(now);
        if let Some(Successor { follower, release, .. }) = self.successor.take_if(|it| it.claim_mono_ms <= now.mono_ms)
        {
            let Ok(ClaimResult::Won(writer)) = follower.claim() else { panic!("nobody takes over") };
            self.lead(writer, release);
        }
        let Some(leader) = &mut self.leader else { return };
        if !self.is_cut_off {
            leader.leadership.writer.confirm().unwrap();
            while leader.checkpointer.step(now).unwrap() == 0 {}
        }
        if let Some(bucket_heartbeat) = leader.bucket_heartbeat.as_mut().filter(|_| leader.sign_mono_ms <= now.mono_ms)
        {
            leader.sign_mono_ms = now.mono_ms + bucket_heartbeat.step().cast_signed();
        }
    }

    fn meet(&mut self, fate: Fate, cluster: &mut Cluster) {
        let writer = Arc::clone(&self.leader.as_ref().expect("a leader").leadership.writer);
        match fate {
            Fate::Idle => return,
            Fate::CutOff => {
                self.is_cut_off = true;
                return self.run_for(2 * LEASE_MS);
            }
            Fate::Resigned => writer.resign().unwrap(),
            Fate::Killed => writer.end(KILLED),
            Fate::Replaced(release) => {
                writer.end(KILLED);
                let (mut follower, _) = cluster.start_follower().expect("a follower");
                while follower.poll().unwrap().frames > 0 {}
                let claim_mono_ms = self.timing.now().mono_ms + 4 * LEASE_MS;
                self.successor = Some(Successor { follower, release, claim_mono_ms });
            }
        }
        self.leader = None;
    }
}

/// Plays all cases, and panics at a wrong outcome.
pub fn run(seed: u64) {
    let mut dice = Dice::new(seed);
    for case in CASES {
        vfs::begin_again();
        play(&mut dice, case);
    }
}

fn play(dice: &mut Dice, case: (Release, Fate, Given, Option<&str>)) {
    let (release, fate, given, refusal) = case;
    let mut cluster = Cluster::new(dice.draw(), Rates::default());
    cluster.set_time(Now { mono_ms: 0, wall_ms: 10 * DAY_MS });
    let mut config = Config::builtin();
    config.cluster.lease_ms = LEASE_MS;
    config.cluster.checkpoint_interval_ms = dice.pick(&[1_000, 20_000, 60_000]);
    let mut production = Production {
        timing: Arc::clone(&cluster.timing),
        membership: cluster.membership(),
        metrics: Arc::new(Metrics::new(&config, &[]).unwrap()),
        config,
        leader: None,
        successor: None,
        is_cut_off: false,
    };
    production.lead(cluster.take_over().0, release);
    // After four intervals the leader takes its checkpoints hourly.
    let pace = production.pace();
    production.run_for(3 * pace.checkpoint_interval_ms + dice.ms(4 * pace.checkpoint_interval_ms));
    let journal = match given {
        Given::Empty => MemJournal::default(),
        Given::Copy => cluster.journal.fork(),
        Given::Own => cluster.journal.clone(),
    };
    production.meet(fate, &mut cluster);
    let bucket = Bucket::new(Arc::new(cluster.objects.clone()), ID);
    let signs = cluster.objects.with(|objects| objects.keys().filter(|name| name.contains("/signs/")).count());
    assert_eq!(signs, usize::from(release == Release::This), "{case:?}");

    let skew_ms = dice.pick(&[0, -DAY_MS, DAY_MS]);
    let timing: Arc<dyn ClusterTiming> = Arc::new(Operator { production: Mutex::new(production), skew_ms });
    let mut setup =
        || ClusterSetup { connect: journal.unaffected(), timing: Arc::clone(&timing), ..cluster.process().setup() };
    // The command's own interval says nothing about the cluster.
    let request = RestoreRequest { lease_ms: LEASE_MS.unsigned_abs(), ..RestoreRequest::default() };
    let said = restore(&setup(), request, &|_| {}).err().map(|error| error.to_string());
    let Some(refusal) = refusal else { return assert_eq!(said, None, "{case:?}") };
    assert!(said.as_ref().is_some_and(|said| said.contains(refusal)), "{case:?} with a skew of {skew_ms} ms: {said:?}");
    if given == Given::Copy && release == Release::This {
        assert!(leave(&setup(), request, &|_| {}).is_err(), "{case:?}: a copy of the database takes a checkpoint");
    }
    assert_eq!(journal.halted(), None, "{case:?}");
    assert!(bucket.usage().unwrap().checkpoints.iter().all(|checkpoint| !checkpoint.is_root), "{case:?}");
}
