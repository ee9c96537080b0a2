//! A leader and two followers lose and regain the bucket, each on its own, while the database has errors.
//!
//! - The leader makes way only for a follower that has reached the bucket while it has not, and then soon.
//! - No follower claims the lead while a large entry is on its way, unless the leader dies.

use std::sync::Arc;

use parking_lot::Mutex;

use oncelog_cluster::backend::MEMBER_MS;
use oncelog_cluster::memory::MemJournal;
use oncelog_cluster::{CheckpointRun, ClusterRows, ClusterTiming, JournalFollower, LeaderIntervals};
use oncelog_config::Config;
use oncelog_engine::coordinator::rows::{ChangedRows, RowKey, RowValue};
use oncelog_engine::{GroupId, Now};
use oncelog_metrics::Metrics;
use oncelog_runtime::cluster::{
    BucketHeartbeat, BucketProbe, CandidacyStep, ClusterMembership, LeaderCandidate, Leadership, WarmingJob,
};
use oncelog_store::meta::CoordinatorStore;

use super::process::{LEASE_MS, Process, SimTiming};
use super::{Cluster, Rates};

const TICK_MS: i64 = 250;
/// After so many ticks without an error, every member knows how the others are.
const SETTLED: usize = 12;

struct Member {
    process: Process,
    membership: Arc<ClusterMembership>,
    /// It is gone once it has claimed the lead.
    candidate: Option<Box<LeaderCandidate>>,
    probe: BucketProbe,
    warming: WarmingJob,
}

struct World {
    timing: Arc<SimTiming>,
    journal: MemJournal,
    metrics: Arc<Metrics>,
    leadership: Arc<Leadership>,
    followers: Vec<Member>,
}

fn join(cluster: &mut Cluster, node: i32, metrics: &Arc<Metrics>) -> Member {
    let mut process = cluster.process();
    process.node = node;
    process.settings = Some(Arc::default());
    let (follower, membership) = (JournalFollower::start(&process.setup()).unwrap(), cluster.membership());
    let probe = BucketProbe::new(Arc::clone(follower.replicated_state()), Arc::clone(&membership));
    let warming = WarmingJob::new(Arc::clone(follower.replicated_state()), Arc::clone(&membership));
    let candidate =
        LeaderCandidate::new(follower, Arc::clone(&membership), Arc::new(Config::builtin()), Arc::clone(metrics));
    Member { process, membership, candidate: Some(candidate), probe, warming }
}

impl World {
    /// Also returns the leader's process.
    fn new(cluster: &mut Cluster) -> (Self, Process) {
        let metrics = Arc::new(Metrics::new(&Config::builtin(), &[]).unwrap());
        let Member { process, membership, candidate, .. } = join(cluster, 1, &metrics);
        let mut candidacy = CandidacyStep::Follows(candidate.unwrap(), 0);
        let writer = loop {
            match candidacy {
                CandidacyStep::Follows(candidate, _) => candidacy = candidate.step(cluster.timing.now()).unwrap(),
                CandidacyStep::Leads(writer) => break writer,
            }
        };
        drop(ClusterRows::open(&writer).unwrap());
        let mut checkpoint = CheckpointRun::begin(&writer).unwrap();
        while checkpoint.step(&writer).unwrap().is_none() {}
        let leadership = Arc::new(Leadership::new(writer, membership, &Config::builtin().cluster));
        let followers = [2, 3].map(|node| join(cluster, node, &metrics)).into();
        let (timing, journal) = (cluster.timing.clone(), cluster.journal.clone());
        (Self { timing, journal, metrics, leadership, followers }, process)
    }

    fn tick(&mut self, leader_lives: bool) {
        let Now { mono_ms, wall_ms } = self.timing.now();
        let now = Now { mono_ms: mono_ms + TICK_MS, wall_ms: wall_ms + TICK_MS };
        self.timing.set(now);
        self.journal.set_time(now.mono_ms);
        if leader_lives {
            self.leadership.announce(&self.metrics).unwrap();
        }
        for Member { candidate, probe, warming, .. } in &mut self.followers {
            probe.step();
            warming.step();
            *candidate = candidate.take().and_then(|candidate| match candidate.step(now).unwrap() {
                CandidacyStep::Follows(candidate, _) => Some(candidate),
                CandidacyStep::Leads(_) => None,
            });
        }
    }

    fn has_claim(&self) -> bool {
        self.followers.iter().any(|follower| follower.candidate.is_none())
    }
}

pub(super) fn run(seed: u64) {
    lost_bucket(seed);
    large_entry(seed);
}

fn lost_bucket(seed: u64) {
    let mut cluster = Cluster::new(seed, Rates::default());
    let (mut world, leader) = World::new(&mut cluster);
    let mut bucket_heartbeat = BucketHeartbeat::new(
        Arc::clone(&world.leadership),
        LeaderIntervals { checkpoint_interval_ms: 1_000, lease_ms: LEASE_MS },
    );
    let mut settle = |world: &mut World, ticks| {
        for _ in 0..ticks {
            world.leadership.writer.confirm().unwrap();
            bucket_heartbeat.step();
            world.tick(true);
        }
    };
    settle(&mut world, SETTLED);
    assert!(world.followers.iter().all(|follower| follower.membership.is_warm()));
    for _ in 0..8 {
        let is_away = [(); 3].map(|()| cluster.dice.once_in(2));
        let processes = [&leader, &world.followers[0].process, &world.followers[1].process];
        processes.into_iter().zip(is_away).for_each(|(process, is_away)| process.set_bucket_away(is_away));
        if cluster.dice.once_in(3) {
            cluster.journal.inject(oncelog_cluster::memory::JournalFault::Refused);
        }
        settle(&mut world, SETTLED);
        let is_alone = is_away[0] && !(is_away[1] && is_away[2]);
        assert_eq!(world.leadership.must_make_way(), is_alone, "the bucket is away for {is_away:?}");
        assert!(!world.has_claim(), "a follower deposes a leader that has the database");
    }
}

fn large_entry(seed: u64) {
    let mut cluster = Cluster::new(seed, Rates::default());
    let (mut world, leader) = World::new(&mut cluster);
    let (writer, dies) = (Arc::clone(&world.leadership.writer), cluster.dice.once_in(2));
    let mut store = ClusterRows::open(&writer).unwrap().0;
    for _ in 0..SETTLED {
        writer.confirm().unwrap();
        world.tick(true);
    }
    let mut rows = ChangedRows::default();
    rows.put(RowKey::Group(GroupId::from("large")), Some(RowValue::Group(vec![0; 1 << 17])));
    store.commit(&rows).unwrap();
    let world = Arc::new(Mutex::new(world));
    let meanwhile = Arc::clone(&world);
    leader.before_append(move || {
        let mut world = meanwhile.lock();
        (0..3 * LEASE_MS / TICK_MS).for_each(|_| world.tick(true));
        assert!(!world.has_claim(), "a follower deposes a leader that is sending");
        (0..(MEMBER_MS + 2 * LEASE_MS) / TICK_MS).filter(|_| dies).for_each(|_| world.tick(false));
    });
    assert_eq!((writer.confirm().is_err(), world.lock().has_claim()), (dies, dies));
}
