//! Sets the database, the bucket or both back to earlier copies, for `run/setbacks.rs`. The server's own [`LeaderCandidate`] and
//! [`BucketHeartbeat`] then decide how the cluster goes on. After a setback of the database alone, an operator restores only if they
//! say so. After one of the bucket, the operator follows the advice of `cluster restore`.

use std::sync::Arc;

use oncelog_cluster::backend::Outage;
use oncelog_cluster::memory::MemJournal;
use oncelog_cluster::{
    BEHIND, Bucket, ClusterDisk, EmergencySnapshot, JoinError, JournalFollower, LeaderIntervals, LeaderWriter,
    REPAIR_MS, RestoreFencing, RestoreRequest, RestoreResult, preview, restore,
};
use oncelog_config::{Config, DatabaseReplication};
use oncelog_engine::Now;
use oncelog_engine::log::loss::RestoreGapSize;
use oncelog_metrics::Metrics;
use oncelog_runtime::cluster::{BucketHeartbeat, CandidacyStep, LeaderCandidate, Leadership};
use oncelog_runtime::harness::Harness;
use oncelog_store::{StoreError, restored};

use super::process::{LEASE_MS, Process};
use super::{BucketCopy, Cluster, KILLED, Leader};

const TICK_MS: i64 = 500;
const PACE: LeaderIntervals = LeaderIntervals { checkpoint_interval_ms: 1_000, lease_ms: LEASE_MS };
/// By then a broker has repaired the loss, halted the cluster or claimed the lead, if any does.
const SETTLED_MS: i64 = REPAIR_MS + 5 * LEASE_MS;
/// This is more than any partition of a run receives.
const ADVISED_GAP: i64 = 10_000;

/// The database as a replica or a backup has it.
pub struct DatabaseCopy {
    journal: MemJournal,
    /// The leader at that time, its position, and the bytes that it had appended.
    writer: i64,
    position: i64,
    appended_bytes: u64,
    /// Whether that leader saw a synchronous standby.
    was_synchronous: bool,
}

impl DatabaseCopy {
    /// Whether the writer can append all later frames again.
    fn is_repaired_by(&self, writer: &LeaderWriter) -> bool {
        if writer.replicated_state().writer_id() != self.writer || writer.check().is_err() {
            return false;
        }
        let frames = (writer.position() - self.position).unsigned_abs();
        let bytes = writer.appended_bytes() - self.appended_bytes + 200 * frames;
        bytes < writer.replicated_state().limits().copies_bytes as u64 / 2
    }
}

/// What takes the place of the cluster's own database and bucket.
pub enum Copies<'a> {
    Database(&'a DatabaseCopy),
    Bucket(&'a BucketCopy, Option<&'a DatabaseCopy>),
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
    /// The bucket has lagged, and a restore has taken all that it lacked from the journal.
    Bridged,
    /// The bucket has lagged, and a restore has given an earlier state, which it has named.
    Earlier,
}

struct Setback<'a> {
    cluster: &'a mut Cluster,
    config: Arc<Config>,
    metrics: Arc<Metrics>,
    now: Now,
    candidates: Vec<(Box<LeaderCandidate>, Process)>,
    /// Whether a broker has said that the database is behind.
    is_told: bool,
    /// The leader that has claimed a vacant journal, as after a resignation.
    leader_after_vacancy: Option<i64>,
}

impl Cluster {
    pub(crate) fn has_root_after(&mut self, now: Now) -> bool {
        let last = self.leader().writer.replicated_state().counts().last_checkpoint;
        last.is_some_and(|last| last.is_root && last.wall_ms > now.wall_ms)
    }

    /// Returns `None` if a fault prevents it, or if there is no checkpoint, before which no client is served.
    pub(crate) fn copy_database(&mut self, harness: &mut Harness) -> Option<DatabaseCopy> {
        let writer = Arc::clone(&self.leader().writer);
        if writer.replicated_state().counts().last_checkpoint.is_none() {
            self.copy_bucket(harness)?;
        }
        // A broker's leader notes the timeline with each announcement. The first may meet a broken connection.
        self.journal.clear_faults();
        let was_synchronous = self.dice.once_in(2);
        self.journal.set_synchronous(was_synchronous);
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
            writer: writer.replicated_state().writer_id(),
            position,
            appended_bytes,
            was_synchronous,
        })
    }

    /// Returns how the cluster has gone on, and how long that has taken. The next take-over continues from there.
    pub(crate) fn set_back(&mut self, copies: &Copies<'_>, now: Now) -> (Sequel, i64) {
        self.set_time(now);
        self.journal.clear_faults();
        self.zombies.drain(..).for_each(|zombie| zombie.writer.end(KILLED));
        self.reading.disconnect();
        let mut config = Config::builtin();
        config.cluster.lease_ms = LEASE_MS;
        let metrics = Arc::new(Metrics::new(&config, &[]).unwrap());
        let mut setback = Setback {
            cluster: self,
            config: Arc::new(config),
            metrics,
            now,
            candidates: Vec::new(),
            is_told: false,
            leader_after_vacancy: None,
        };
        let sequel = match *copies {
            Copies::Database(database) => setback.play(database),
            Copies::Bucket(bucket, database) => setback.play_with_bucket(bucket, database),
        };
        (sequel, setback.now.mono_ms - now.mono_ms)
    }
}

impl Leader {
    /// Goes as far as it can, but collects no garbage.
    fn try_checkpoint(&mut self) {
        self.collection = None;
        self.uncollected = None;
        while self.uncollected.is_none() && self.upkeep(true).is_ok() {}
    }
}

fn is_rescued(writer: &LeaderWriter) -> bool {
    let Ok(mut rescue) = EmergencySnapshot::begin(writer) else { return false };
    loop {
        match rescue.step(writer) {
            Ok(true) => return true,
            Ok(false) => {}
            Err(_) => return false,
        }
    }
}

impl Setback<'_> {
    fn leadership(&self, writer: &Arc<LeaderWriter>) -> Arc<Leadership> {
        Arc::new(Leadership::new(Arc::clone(writer), self.cluster.membership(), &self.config.cluster))
    }

    fn sign(&self, writer: &Arc<LeaderWriter>) {
        let mut bucket_heartbeat = BucketHeartbeat::new(self.leadership(writer), PACE);
        // A fail-over may have broken the connection of the first attempt.
        (0..2).for_each(|_| _ = bucket_heartbeat.step());
    }

    fn play(&mut self, copy: &DatabaseCopy) -> Sequel {
        let old = self.cluster.leader.take().expect("a leader");
        let fate = self.choose_fate(&old, copy);
        if fate != Fate::Survives {
            old.writer.end(KILLED);
        }
        // Only where the brokers may fence in doubt is a loss without a trace covered. By default they may if no standby was synchronous.
        let settings = &mut Arc::get_mut(&mut self.config).unwrap().cluster;
        match self.cluster.dice.roll(if fate == Fate::Vanished && copy.was_synchronous { 2 } else { 5 }) {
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
        if is_marked && fate == Fate::Vanished {
            assert!(
                writer.replicated_state().possible_loss().is_some(),
                "clients are fenced in doubt, and nobody is told"
            );
        }
        self.cluster.successor = Some(self.cluster.won(writer, process));
        // With a trace of the last frame, no broker leads unless the journal has that.
        if is_marked && fate == Fate::Vanished { Sequel::Fenced } else { Sequel::Silent }
    }

    fn play_with_bucket(&mut self, bucket: &BucketCopy, database: Option<&DatabaseCopy>) -> Sequel {
        let mut leader = self.cluster.leader.take().expect("a leader");
        leader.process.die_after(None);
        leader.process.cache.faults().clear();
        self.cluster.objects.clear_faults();
        self.cluster.has_lagged = true;
        let unreadable = self.let_bucket_lag(bucket);
        if let Some(copy) = database {
            self.cluster.journal.go_back_to(&copy.journal);
        }
        let followers = std::mem::take(&mut self.cluster.followers);
        let mut gap_size = RestoreGapSize::Automatic;
        match self.cluster.dice.roll(3) {
            0 if database.is_none_or(|copy| copy.is_repaired_by(&leader.writer)) => leader.try_checkpoint(),
            1 => {
                leader.writer.end(KILLED);
                for (follower, process) in followers {
                    self.add(*follower, process, false);
                }
                if let Some((writer, process)) = self.await_leader() {
                    // Both copies can lack all traces of a later leader. The new one's warning then asks for a gap.
                    let lacks_leader =
                        database.is_some_and(|copy| copy.writer != leader.writer.replicated_state().writer_id());
                    if lacks_leader && self.leader_after_vacancy == Some(writer.replicated_state().writer_id()) {
                        gap_size = RestoreGapSize::Offsets(ADVISED_GAP);
                    }
                    self.sign(&writer);
                    leader = self.cluster.won(writer, process);
                    leader.try_checkpoint();
                }
            }
            _ => {}
        }
        leader.writer.end(KILLED);

        // The operator has the object mended if a command names it.
        let restored = self.restore_as_advised(gap_size).or_else(|error| {
            let name = unreadable.as_ref().filter(|name| error.why().contains(*name)).ok_or(error)?;
            self.cluster.objects.set_unreadable(name, None);
            self.restore_as_advised(gap_size)
        });
        let restored = restored.unwrap_or_else(|error| panic!("a restore fails: {error}"));
        assert_eq!((restored.missing_objects, restored.fenced), (0, RestoreFencing::Everybody), "{restored:?}");
        if let Some(name) = unreadable {
            self.cluster.objects.set_unreadable(&name, None);
        }
        if restored.has_journal && database.is_none() { Sequel::Bridged } else { Sequel::Earlier }
    }

    /// Of the objects that have come after the copy, any have arrived. Returns an object that always fails, if one does.
    fn let_bucket_lag(&mut self, copy: &BucketCopy) -> Option<String> {
        let Cluster { dice, objects, .. } = &mut *self.cluster;
        let absent = dice.pick(&[1, 2, 8]);
        let copied = copy.0.with(|all| all.clone());
        let names = objects.with(|all| {
            all.retain(|_, _| !dice.once_in(absent));
            all.extend(copied);
            all.keys().filter(|name| Bucket::is_data(name)).cloned().collect::<Vec<_>>()
        });
        let unreadable = (!names.is_empty() && dice.once_in(3)).then(|| names[dice.index(names.len())].clone())?;
        objects.set_unreadable(&unreadable, Some(Outage::Failed));
        Some(unreadable)
    }

    /// It needs `force` to skip the watch for a leader, but takes the whole state that is offered.
    fn restore_as_advised(&mut self, gap_size: RestoreGapSize) -> Result<RestoreResult, StoreError> {
        let mut request =
            RestoreRequest { skips_leader_check: true, accepts_loss: true, gap_size, ..RestoreRequest::default() };
        self.cluster.journal.clear_faults();
        let said = preview(&self.cluster.process().setup(), request, None, &|_| {})?.outcome;
        if said.missing_objects > 0 {
            request.at_wall_ms = Some(said.whole_wall_ms.expect("no whole state is offered"));
        }
        restore(&self.cluster.process().setup(), request, &|_| {})
    }

    fn choose_fate(&mut self, old: &Leader, copy: &DatabaseCopy) -> Fate {
        let writer = &old.writer;
        old.process.die_after(None);
        old.process.cache.faults().clear();
        let fate = match self.cluster.dice.pick(&[Fate::Survives, Fate::Rescued, Fate::Signed, Fate::Vanished]) {
            // A later leader would have given a sign at its claim.
            Fate::Vanished if writer.replicated_state().writer_id() == copy.writer => return Fate::Vanished,
            Fate::Survives if copy.is_repaired_by(writer) => Fate::Survives,
            Fate::Rescued if is_rescued(writer) => return Fate::Rescued,
            Fate::Survives | Fate::Rescued | Fate::Signed | Fate::Vanished => Fate::Signed,
        };
        self.sign(writer);
        fate
    }

    /// The bucket does not answer a candidate that `is_blind` in time.
    fn add(&mut self, follower: JournalFollower, process: Process, is_blind: bool) {
        let (membership, config) = (self.cluster.membership(), Arc::clone(&self.config));
        let mut candidate = LeaderCandidate::new(follower, membership, config, Arc::clone(&self.metrics));
        if is_blind {
            candidate.read_evidence_with(Box::new(|_| None));
        }
        self.candidates.push((candidate, process));
    }

    /// Tries to start a broker, and returns whether it has joined.
    fn start(&mut self) -> bool {
        let process = self.cluster.process();
        match JournalFollower::join(&process.setup()) {
            Ok(follower) => self.add(follower, process, false),
            Err(JoinError::Behind(..)) => {
                self.is_told = true;
                return false;
            }
            Err(JoinError::Store(StoreError::Busy(why))) if why.contains("does not answer") => return false,
            Err(JoinError::NeedsRestore(_) | JoinError::Store(StoreError::Busy(_))) if self.cluster.has_lagged => {
                return false;
            }
            Err(error) => panic!("a broker cannot start: {error:?}"),
        }
        true
    }

    fn await_leader(&mut self) -> Option<(Arc<LeaderWriter>, Process)> {
        let mut has_started = false;
        for _ in 0..SETTLED_MS / TICK_MS {
            self.now = Now { mono_ms: self.now.mono_ms + TICK_MS, wall_ms: self.now.wall_ms + TICK_MS };
            self.cluster.set_time(self.now);
            has_started = has_started || self.start();
            for (candidate, process) in std::mem::take(&mut self.candidates) {
                let was_vacant = candidate.is_vacant();
                match candidate.step(self.now) {
                    Ok(CandidacyStep::Leads(writer)) if was_vacant => {
                        self.leader_after_vacancy = Some(writer.replicated_state().writer_id());
                        return Some((writer, process));
                    }
                    Ok(CandidacyStep::Leads(writer)) => return Some((writer, process)),
                    Ok(CandidacyStep::Follows(candidate, _)) => {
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
