//! Runs the server's own [`LeaderCandidate`] and [`Checkpointer`] in simulated time, through kills and outages.
//!
//! A leader that lives keeps the lead, one that ends is replaced in time, and checkpoints keep the journal small.

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use oncelog_cluster::memory::{BucketFault, JournalFault};
use oncelog_cluster::{ClusterDisk, LeaderWriter};
use oncelog_config::Config;
use oncelog_engine::Now;
use oncelog_metrics::Metrics;
use oncelog_runtime::cluster::{
    CandidacyStep, CheckpointSchedule, Checkpointer, JournalUpkeep, LeaderCandidate, Leadership,
};
use oncelog_store::StoreError;
use oncelog_store::disk::{Disk, File, read_file};

use super::process::{LEASE_MS, Process};
use super::{Cluster, KILLED, Rates};

const TICK_MS: i64 = 200;
const SCHEDULE: CheckpointSchedule =
    CheckpointSchedule { interval_ms: 4_000, journal_bytes: 1 << 20, history_ms: 20_000 };
const PATH: &str = "t-0/0.log";

struct Leader {
    leadership: Arc<Leadership>,
    checkpointer: Checkpointer,
    file: Arc<dyn File>,
}

struct World {
    cluster: Cluster,
    config: Config,
    metrics: Arc<Metrics>,
    now: Now,
    leader: Option<Leader>,
    candidates: Vec<(Box<LeaderCandidate>, Process)>,
    /// The file as it was confirmed. Each tick of a leader adds a byte.
    confirmed: Vec<u8>,
    is_database_away: bool,
}

/// Returns the number of take-overs.
pub fn run(seed: u64) -> usize {
    let (cluster, mut config) = (Cluster::new(seed, Rates::default()), Config::builtin());
    config.cluster.lease_ms = LEASE_MS;
    let metrics = Arc::new(Metrics::new(&config, &[]).unwrap());
    let (now, candidates, confirmed) = (Now::default(), Vec::new(), Vec::new());
    let mut world =
        World { cluster, config, metrics, now, leader: None, candidates, confirmed, is_database_away: false };
    world.await_leader(0);
    let mut take_overs = 0;
    for _ in 0..6 {
        world.calm();
        let outage_ms = world.cluster.dice.ms(5 * LEASE_MS);
        let fault = world.cluster.dice.roll(5);
        match fault {
            0 => world.kill(),
            1 => world.resign(),
            2 => world.without_database(outage_ms),
            3 => world.without_bucket(outage_ms),
            _ => world.with_errors(outage_ms),
        }
        take_overs += usize::from(fault < 2);
    }
    world.calm();
    take_overs
}

impl World {
    fn leader(&self) -> &Leader {
        self.leader.as_ref().expect("a leader")
    }

    fn writer(&self) -> &Arc<LeaderWriter> {
        &self.leader().leadership.writer
    }

    /// The leader's threads wait while the database is away.
    fn tick(&mut self, leader_runs: bool) {
        self.now = Now { mono_ms: self.now.mono_ms + TICK_MS, wall_ms: self.now.wall_ms + TICK_MS };
        self.cluster.set_time(self.now);
        if let Some(leader) = self.leader.as_mut().filter(|_| leader_runs && !self.is_database_away) {
            let byte = [self.confirmed.len().to_le_bytes()[0]];
            leader.file.write_at(&[IoSlice::new(&byte)], self.confirmed.len() as u64).unwrap();
            leader.file.sync_data().unwrap();
            leader.leadership.heartbeat(leader.leadership.writer.position()).unwrap();
            self.confirmed.extend(byte);
            leader.leadership.announce(&self.metrics).unwrap();
            while leader.checkpointer.step(self.now).unwrap() == 0 {}
        }
        for (candidate, process) in std::mem::take(&mut self.candidates) {
            match candidate.step(self.now) {
                Ok(CandidacyStep::Follows(candidate, _)) => self.candidates.push((candidate, process)),
                Ok(CandidacyStep::Leads(writer)) => self.lead(writer),
                Err(StoreError::Broken(why)) if why.contains("fallen behind") => {}
                Err(error) => panic!("a follower fails: {error}"),
            }
        }
    }

    fn run_for(&mut self, ms: i64) {
        (0..ms / TICK_MS).for_each(|_| self.tick(true));
    }

    fn lead(&mut self, writer: Arc<LeaderWriter>) {
        assert!(self.leader.is_none(), "a leader that lives is deposed at {} ms", self.now.mono_ms);
        let (disk, path) = (ClusterDisk::new(Arc::clone(&writer)), Path::new(PATH));
        let file = if self.confirmed.is_empty() {
            disk.create_dir(path.parent().unwrap()).and_then(|()| disk.create(path))
        } else {
            assert_eq!(read_file(&disk, path, u64::MAX).unwrap(), self.confirmed);
            disk.open(path)
        };
        let leadership = Arc::new(Leadership::new(writer, self.cluster.membership(), &self.config.cluster));
        let checkpointer = Checkpointer::new(Arc::clone(&leadership), SCHEDULE, Arc::clone(&self.metrics), self.now);
        self.leader = Some(Leader { leadership, checkpointer, file: file.unwrap() });
    }

    fn start_candidates(&mut self) {
        while self.candidates.len() < 2 {
            let (follower, process) = self.cluster.start_follower().expect("a broker that starts");
            self.candidates.push((
                LeaderCandidate::new(
                    *follower,
                    self.cluster.membership(),
                    Arc::new(self.config.clone()),
                    Arc::clone(&self.metrics),
                ),
                process,
            ));
        }
    }

    /// A candidate needs one tick to read the journal's end, and one to find that nothing follows.
    fn await_leader(&mut self, silence_ms: i64) {
        let ended_ms = self.now.mono_ms;
        self.start_candidates();
        while self.leader.is_none() {
            self.tick(true);
            assert!(self.now.mono_ms <= ended_ms + silence_ms + 2 * TICK_MS, "nobody takes over");
        }
        assert!(self.now.mono_ms >= ended_ms + silence_ms, "a claim comes before the lease has passed");
    }

    /// Three checkpoints empty all tables of the journal, so what is left was written during the last four intervals.
    fn calm(&mut self) {
        self.start_candidates();
        self.run_for(4 * SCHEDULE.interval_ms);
        let began = self.writer().position();
        self.run_for(4 * SCHEDULE.interval_ms);
        let (leadership, last) = (&self.leader().leadership, self.writer().replicated_state().counts().last_checkpoint);
        assert!(last.is_some_and(|last| self.now.wall_ms - last.wall_ms <= SCHEDULE.interval_ms), "{last:?}");
        assert!(self.cluster.journal.positions()[0].number > began, "the journal is not trimmed");
        assert_eq!((leadership.alarms(), leadership.outage()), (Vec::new(), None));
        self.cluster.check_journal();
    }

    fn kill(&mut self) {
        self.writer().end(KILLED);
        self.leader = None;
        self.await_leader(LEASE_MS);
    }

    fn resign(&mut self) {
        let Leader { leadership, checkpointer, .. } = self.leader.take().expect("a leader");
        let writer = &leadership.writer;
        let is_last_broker = self.cluster.dice.once_in(2);
        if is_last_broker {
            // Its checkpoint may fail at any call, and new brokers start from what that leaves.
            self.candidates.clear();
            let Cluster { dice, objects, .. } = &mut self.cluster;
            (0..dice.roll(30)).for_each(|_| objects.inject(BucketFault::Pass));
            objects.inject(dice.pick(&[BucketFault::Refused, BucketFault::AnswerLost]));
            let position = writer.position();
            match checkpointer.take_last() {
                Ok(()) => {
                    assert!(writer.replicated_state().last_checkpoint_at().is_some_and(|at| at.number > position))
                }
                Err(error) => assert!(!error.is_fatal(), "the last checkpoint ends the leader: {error}"),
            }
            objects.clear_faults();
        }
        writer.resign().unwrap();
        if is_last_broker {
            // A new broker needs a tick for each further table of the journal.
            self.start_candidates();
            self.run_for(2 * TICK_MS);
        }
        self.await_leader(0);
    }

    /// The leader may need two leases longer than the followers to connect again.
    fn without_database(&mut self, ms: i64) {
        self.is_database_away = true;
        self.cluster.journal.set_away(true);
        self.run_for(ms + LEASE_MS + TICK_MS);
        assert!(self.leader().leadership.outage().is_some(), "the leader serves without the database");
        self.is_database_away = false;
        self.cluster.journal.set_away(false);
        (0..self.cluster.dice.ms(2 * LEASE_MS) / TICK_MS).for_each(|_| self.tick(false));
    }

    fn without_bucket(&mut self, ms: i64) {
        self.cluster.objects.set_away(true);
        self.run_for(ms + SCHEDULE.interval_ms);
        assert!(
            self.leader().leadership.problem(JournalUpkeep::Checkpoint).is_some(),
            "a failed checkpoint is not shown"
        );
        self.cluster.objects.set_away(false);
    }

    fn with_errors(&mut self, ms: i64) {
        use JournalFault::{AnswerLost, FailOver, Late, Pass, Refused, Unconfirmed};
        for _ in 0..ms / TICK_MS {
            let Cluster { dice, journal, objects, .. } = &mut self.cluster;
            (0..3).for_each(|_| {
                journal.inject(dice.pick(&[Pass, Pass, Refused, AnswerLost, Unconfirmed, Late(1), FailOver]))
            });
            objects.inject(dice.pick(&[BucketFault::Pass, BucketFault::Refused, BucketFault::AnswerLost]));
            self.tick(true);
        }
        self.cluster.journal.clear_faults();
        self.cluster.objects.clear_faults();
    }
}
