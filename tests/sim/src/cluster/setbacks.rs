//! Sets the database back to an earlier copy, for `run/setbacks.rs`. The server's own [`Candidate`] and [`Signing`] then
//! decide how the cluster goes on, and an operator restores it only if they say so.

use std::sync::Arc;

use oncelog_cluster::memory::MemJournal;
use oncelog_cluster::{BEHIND, ClusterDisk, Follower, JoinError, Pace, REPAIR_MS, Rescue, Writer};
use oncelog_config::{Config, DatabaseReplication};
use oncelog_engine::Now;
use oncelog_metrics::Metrics;
use oncelog_runtime::cluster::{Candidacy, Candidate, Leadership, Signing};
use oncelog_runtime::harness::Harness;
use oncelog_store::{StoreError, restored};

use super::process::{LEASE_MS, Process};
use super::{Cluster, KILLED, Leader};

const TICK_MS: i64 = 500;
const PACE: Pace = Pace { checkpoint_interval_ms: 1_000, lease_ms: LEASE_MS };
/// By then a broker has repaired the loss, halted the cluster or claimed the lead, if any does.
const SETTLED_MS: i64 = REPAIR_MS + 5 * LEASE_MS;

/// The database as a replica or a backup has it.
pub struct DatabaseCopy {
    journal: MemJournal,
    /// The leader at that time, its position, and the bytes that it had appended.
    writer: i64,
    position: i64,
    appended_bytes: u64,
}

/// What becomes of the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// It appends the lost frames again, once the others have had time to do harm.
    Survives,
    /// These two end it, after it has left that trace of its last frame.
    Rescued,
    Signed,
    /// It dies with the database, and leaves no further trace.
    Vanished,
}

/// How the cluster has gone on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sequel {
    /// Nobody was told anything, so nothing may be lost.
    Silent,
    /// The brokers have waited for a restore, whose rescue has everything.
    Rescued,
    /// The brokers have waited for a restore, which has fenced the clients.
    Restored,
    /// A broker has claimed without the bucket and then halted the cluster, which was restored.
    HaltedLate,
    /// A new leader has found another timeline, and has fenced the clients.
    Fenced,
}

struct Setback<'a> {
    cluster: &'a mut Cluster,
    config: Arc<Config>,
    metrics: Arc<Metrics>,
    now: Now,
    candidates: Vec<(Box<Candidate>, Process)>,
    /// Whether a broker has said that the database is behind.
    is_told: bool,
}

impl Cluster {
    /// Returns `None` if a fault prevents it, or if there is no checkpoint, before which no client is served.
    pub(crate) fn copy_database(&mut self, harness: &mut Harness) -> Option<DatabaseCopy> {
        let writer = Arc::clone(&self.leader().writer);
        if writer.mirror().counts().last_checkpoint.is_none() {
            self.copy_bucket(harness)?;
        }
        // A broker's leader notes the timeline with each announcement. The first may meet a broken connection.
        self.journal.clear_faults();
        let config = Config::builtin();
        let leadership = Leadership::new(Arc::clone(&writer), self.membership(), &config.cluster);
        let metrics = Metrics::new(&config, &[]).unwrap();
        if let Err(error) = (0..2).try_for_each(|_| leadership.announce(&metrics)).and_then(|()| writer.confirm()) {
            harness.fail(&error.to_string());
            return None;
        }
        let (position, appended_bytes) = (writer.position(), writer.appended_bytes());
        Some(DatabaseCopy {
            journal: self.journal.fork(),
            writer: writer.mirror().writer_id(),
            position,
            appended_bytes,
        })
    }

    /// Returns how the cluster has gone on, and how long that has taken. The next take-over continues from there.
    pub(crate) fn set_database_back(&mut self, copy: &DatabaseCopy, now: Now) -> (Sequel, i64) {
        self.set_time(now);
        self.journal.clear_faults();
        self.zombies.drain(..).for_each(|zombie| zombie.writer.end(KILLED));
        self.reading.forget();
        let mut config = Config::builtin();
        config.cluster.lease_ms = LEASE_MS;
        let metrics = Arc::new(Metrics::new(&config, &[]).unwrap());
        let mut setback =
            Setback { cluster: self, config: Arc::new(config), metrics, now, candidates: Vec::new(), is_told: false };
        let sequel = setback.play(copy);
        (sequel, setback.now.mono_ms - now.mono_ms)
    }
}

fn is_rescued(writer: &Writer) -> bool {
    let Ok(mut rescue) = Rescue::begin(writer) else { return false };
    loop {
        match rescue.step(writer) {
            Ok(true) => return true,
            Ok(false) => {}
            Err(_) => return false,
        }
    }
}

impl Setback<'_> {
    fn leadership(&self, writer: &Arc<Writer>) -> Arc<Leadership> {
        Arc::new(Leadership::new(Arc::clone(writer), self.cluster.membership(), &self.config.cluster))
    }

    fn sign(&self, writer: &Arc<Writer>) {
        let mut signing = Signing::new(self.leadership(writer), PACE);
        // A fail-over may have broken the connection of the first attempt.
        (0..2).for_each(|_| _ = signing.step());
    }

    fn play(&mut self, copy: &DatabaseCopy) -> Sequel {
        let old = self.cluster.leader.take().expect("a leader");
        let fate = self.choose_fate(&old, copy);
        if fate != Fate::Survives {
            old.writer.end(KILLED);
        }
        // Only where the brokers may fence in doubt is a loss without a trace covered.
        let settings = &mut Arc::get_mut(&mut self.config).unwrap().cluster;
        match self.cluster.dice.roll(if fate == Fate::Vanished { 2 } else { 5 }) {
            0 => settings.database_replication = DatabaseReplication::None,
            1 => settings.fence_in_doubt = true,
            _ => {}
        }
        let is_blind = fate != Fate::Survives && self.cluster.dice.once_in(3);
        for (mut follower, process) in std::mem::take(&mut self.cluster.followers) {
            let is_current = self.cluster.dice.once_in(2);
            if self.cluster.dice.once_in(3) || is_current && super::unless_behind(follower.poll()).is_none() {
                continue;
            }
            // A follower that cannot repair the loss waits only a few seconds for the leader.
            if fate != Fate::Survives {
                self.add(*follower, process, is_blind);
            }
        }
        self.cluster.journal.go_back_to(&copy.journal);

        let Some((writer, process)) = self.await_leader() else {
            assert!(self.is_told || self.cluster.journal.halted().is_some(), "P6: nobody leads, and nobody says why");
            if fate == Fate::Survives {
                old.writer.confirm().expect("a leader that appends the lost frames again");
                old.writer.resign().unwrap();
                let (writer, process) = self.await_leader().expect("P6: brokers wait although the loss is repaired");
                self.cluster.successor = Some(self.cluster.won(writer, process));
                return Sequel::Silent;
            }
            self.cluster.restore(None).expect("a checkpoint");
            return if fate == Fate::Rescued { Sequel::Rescued } else { Sequel::Restored };
        };
        old.writer.end(KILLED);
        self.sign(&writer);
        if let Err(error) = writer.check() {
            assert!(is_blind && error.why().contains(BEHIND), "a leader ends: {error}");
            self.cluster.restore(None).expect("a checkpoint");
            return Sequel::HaltedLate;
        }
        let is_marked = restored::is_marked(&ClusterDisk::new(Arc::clone(&writer))).unwrap();
        self.cluster.successor = Some(self.cluster.won(writer, process));
        // With a trace of the last frame, no broker leads unless the journal has that.
        if is_marked && fate == Fate::Vanished { Sequel::Fenced } else { Sequel::Silent }
    }

    fn choose_fate(&mut self, old: &Leader, copy: &DatabaseCopy) -> Fate {
        let writer = &old.writer;
        old.process.die_after(None);
        old.process.cache.faults().clear();
        let has_copies = || {
            let frames = (writer.position() - copy.position).unsigned_abs();
            let bytes = writer.appended_bytes() - copy.appended_bytes + 200 * frames;
            bytes < writer.mirror().limits().copies_bytes as u64 / 2
        };
        let can_repair = writer.mirror().writer_id() == copy.writer && has_copies() && writer.check().is_ok();
        let fate = match self.cluster.dice.pick(&[Fate::Survives, Fate::Rescued, Fate::Signed, Fate::Vanished]) {
            // A later leader would have given a sign at its claim.
            Fate::Vanished if writer.mirror().writer_id() == copy.writer => return Fate::Vanished,
            Fate::Survives if can_repair => Fate::Survives,
            Fate::Rescued if is_rescued(writer) => return Fate::Rescued,
            Fate::Survives | Fate::Rescued | Fate::Signed | Fate::Vanished => Fate::Signed,
        };
        self.sign(writer);
        fate
    }

    /// The bucket does not answer a candidate that `is_blind` in time.
    fn add(&mut self, follower: Follower, process: Process, is_blind: bool) {
        let (membership, config) = (self.cluster.membership(), Arc::clone(&self.config));
        let mut candidate = Candidate::new(follower, membership, config, Arc::clone(&self.metrics));
        if is_blind {
            candidate.read_traces_with(Box::new(|_| None));
        }
        self.candidates.push((candidate, process));
    }

    /// Tries to start a broker, and returns whether it has joined.
    fn start(&mut self) -> bool {
        let process = self.cluster.process();
        match Follower::join(&process.setup()) {
            Ok(follower) => self.add(follower, process, false),
            Err(JoinError::Behind(..)) => {
                self.is_told = true;
                return false;
            }
            Err(JoinError::Store(StoreError::Busy(why))) if why.contains("does not answer") => return false,
            Err(error) => panic!("a broker cannot start: {error:?}"),
        }
        true
    }

    fn await_leader(&mut self) -> Option<(Arc<Writer>, Process)> {
        let mut has_started = false;
        for _ in 0..SETTLED_MS / TICK_MS {
            self.now = Now { mono_ms: self.now.mono_ms + TICK_MS, wall_ms: self.now.wall_ms + TICK_MS };
            self.cluster.set_time(self.now);
            has_started = has_started || self.start();
            for (candidate, process) in std::mem::take(&mut self.candidates) {
                match candidate.step(self.now) {
                    Ok(Candidacy::Leads(writer)) => return Some((writer, process)),
                    Ok(Candidacy::Follows(candidate, _)) => {
                        self.is_told |= candidate.status().contains(BEHIND);
                        self.candidates.push((candidate, process));
                    }
                    Err(StoreError::Broken(why)) if why.contains("fallen behind") || why.contains("is halted") => {}
                    Err(error) => panic!("a follower fails: {error}"),
                }
            }
        }
        None
    }
}
