//! Brokers of one cluster on the back ends in memory: a leader, followers, and deposed leaders that go on.
//!
//! The other simulations run their harness on `Cluster::db`, where every restart is a take-over, and call
//! [`Cluster::step`] between their own steps. `files.rs` tests the replicated disk alone, `answers.rs` a deposed leader,
//! `losses.rs` a database that loses confirmed groups, `schedule.rs` when claims and checkpoints are due, and `members.rs`
//! leases, warming and formats. `strictness.rs` tests mixed settings, and `making_way.rs` a leader that lacks the bucket or
//! sends a large entry. `setbacks.rs` sets the database back, `forsaken.rs` keeps the rescues that a cluster lacks, and
//! `lagging.rs` restores from copies of different ages. `ageing.rs` lets data grow old and loses pages, and `objects.rs`
//! loses records. `erasure.rs` checks the deadline for deleted bytes.
//! Beside a harness, `reading.rs` runs consumers on followers, and appends go to the bucket.

pub mod ageing;
pub mod answers;
pub mod buckets;
mod copies;
pub mod deletions;
pub mod erasure;
pub mod files;
pub mod forsaken;
pub mod lagging;
pub mod losses;
mod making_way;
pub mod members;
mod moving;
pub mod objects;
mod outages;
mod process;
pub mod reading;
pub mod schedule;
pub mod setbacks;
pub mod signs;
mod strictness;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use oncelog_cluster::memory::{BucketFault, JournalFault, MemJournal, MemObjects};
use oncelog_cluster::{
    Bucket, BucketPurge, CheckpointRun, ClaimResult, ClusterLimits, CollectedGarbage, FORMAT, FinishedCheckpoint,
    GarbageCollection, JournalFollower, LeaderWriter, NextPurgeStep, PendingUploadObject, RestoreRequest,
    RestoreResult, TransferLimits, restore,
};
use oncelog_engine::Now;
use oncelog_runtime::cluster::ClusterMembership;
use oncelog_runtime::harness::{Db, Harness};
use oncelog_store::StoreError;
use oncelog_store::mem_disk::MemDisk;

use crate::dice::Dice;
pub use copies::BucketCopy;
pub use process::KILLED;
use process::{Process, SimTiming};

const ID: &str = "cluster";

/// A rate of n means once in n steps of the cluster, and 0 means never.
#[derive(Debug, Clone, Copy, Default)]
pub struct Rates {
    pub checkpoints: u64,
    pub evictions: u64,
    pub followers: u64,
    /// These two are rates among the steps beside a harness.
    pub reads: u64,
    pub uploads: u64,
    pub database_faults: u64,
    pub bucket_faults: u64,
    /// Fail-overs that lose confirmed groups, which the leader still has.
    pub lossy_fail_overs: u64,
    /// These three are rates among take-overs: the old leader lives on, the database fails over, a restore comes first.
    pub zombies: u64,
    pub fail_overs: u64,
    pub restores: u64,
    /// Unless this is 0, the cluster begins in format 1, and is upgraded at this rate.
    pub upgrades: u64,
}

impl Rates {
    pub fn new(dice: &mut Dice) -> Self {
        let mut some = |chances: &[u64]| if dice.once_in(4) { 0 } else { dice.pick(chances) };
        Self {
            checkpoints: some(&[3, 10, 40]),
            evictions: some(&[5, 40]),
            followers: some(&[3, 10, 60]),
            reads: some(&[1, 3]),
            uploads: some(&[1, 4]),
            database_faults: some(&[6, 40]),
            bucket_faults: some(&[10, 60]),
            lossy_fail_overs: some(&[20, 100]),
            zombies: some(&[1, 3]),
            fail_overs: some(&[2, 4]),
            restores: some(&[4, 15]),
            upgrades: dice.pick(&[0, 0, 0, 20, 100]),
        }
    }
}

/// A process that has led, with its work on checkpoints.
pub struct Leader {
    pub writer: Arc<LeaderWriter>,
    pub process: Process,
    pub checkpoint: Option<CheckpointRun>,
    /// The objects of appends that are being uploaded.
    packs: Vec<PendingUploadObject>,
    /// The checkpoint after which the journal is still to be trimmed, and that whose garbage is still to be collected.
    untrimmed: Option<FinishedCheckpoint>,
    uncollected: Option<FinishedCheckpoint>,
    collection: Option<(GarbageCollection, FinishedCheckpoint)>,
    purge: Option<BucketPurge>,
    cuts: u64,
    claimed_at: i64,
    has_lagged: bool,
}

/// What a step has done, as far as a model must know.
#[derive(Debug)]
pub enum Did {
    Cut,
    Collect(FinishedCheckpoint, CollectedGarbage),
    Other,
}

pub struct Cluster {
    pub dice: Dice,
    pub rates: Rates,
    pub journal: MemJournal,
    pub objects: MemObjects,
    pub leader: Option<Leader>,
    pub reading: reading::Reading,
    /// How many bytes of appends went to the bucket.
    pub bulk_bytes: usize,
    /// How many take-overs have followed a restore that lost nothing, and fenced all the same.
    pub restores: u64,
    /// The next leader dies after this many entries.
    pub next_dies_after: Option<usize>,
    /// Whether no fault strikes a cache, so that upkeep cannot end a leader.
    has_sound_caches: bool,
    /// Whether the bucket was set back. A manifest of the history may then lack its pages, and no garbage is collected while
    /// it is the oldest.
    has_lagged: bool,
    timing: Arc<SimTiming>,
    limits: ClusterLimits,
    followers: Vec<(Box<JournalFollower>, Process)>,
    zombies: Vec<Leader>,
    /// A leader that has claimed while the harness still runs on the one before.
    successor: Option<Leader>,
    processes: i64,
}

pub type Shared = Rc<RefCell<Cluster>>;

impl Leader {
    /// Takes the next step of a checkpoint, or begins one if it `may_cut`.
    pub fn upkeep(&mut self, may_cut: bool) -> Result<Did, StoreError> {
        if let Some(checkpoint) = &mut self.checkpoint {
            if let Some(finished) = checkpoint.step(&self.writer)? {
                (self.checkpoint, self.untrimmed, self.uncollected) = (None, Some(finished.clone()), Some(finished));
            }
        } else if let Some(finished) = self.untrimmed.take() {
            self.writer.trim(finished.at)?;
        } else if let Some(finished) = self.uncollected.take() {
            match GarbageCollection::begin(&self.writer, &finished) {
                Err(StoreError::Damaged(_)) if self.has_lagged => {}
                begun => self.collection = Some((begun?, finished)),
            }
        } else if let Some((collection, _)) = &mut self.collection {
            if let Some(collected) = (0..4).find_map(|_| collection.step(&self.writer).transpose()).transpose()? {
                return Ok(Did::Collect(self.collection.take().unwrap().1, collected));
            }
        } else if may_cut {
            self.purge()?;
            self.checkpoint = Some(CheckpointRun::begin(&self.writer)?);
            self.cuts += 1;
            return Ok(Did::Cut);
        }
        Ok(Did::Other)
    }

    /// Takes a purge as far as it gets without a checkpoint. The checkpoints between two purges let layers pile up.
    fn purge(&mut self) -> Result<(), StoreError> {
        if self.purge.is_none() && self.cuts % 6 == 2 {
            self.purge = Some(BucketPurge::begin(&self.writer)?);
        }
        while let Some(purge) = &mut self.purge {
            match purge.step(&self.writer) {
                Ok(NextPurgeStep::Step) => {}
                Ok(NextPurgeStep::Time | NextPurgeStep::Checkpoint) => break,
                // Some simulations lose objects, or give a checkpoint up.
                Ok(NextPurgeStep::Nothing) | Err(StoreError::Damaged(_)) => self.purge = None,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl Cluster {
    pub fn new(seed: u64, rates: Rates) -> Self {
        let mut dice = Dice::new(seed);
        let (cache_bytes, history_ms) = (dice.pick(&[4_000, 30_000, 1 << 30]), dice.pick(&[0, 300, 5_000]));
        Self {
            dice,
            rates,
            journal: MemJournal::default(),
            objects: MemObjects::default(),
            leader: None,
            reading: reading::Reading::default(),
            bulk_bytes: 0,
            restores: 0,
            next_dies_after: None,
            has_sound_caches: false,
            has_lagged: false,
            timing: Arc::default(),
            limits: ClusterLimits {
                cache_bytes,
                journal_bytes: 1 << 30,
                copies_bytes: 100_000,
                history_ms,
                database_bytes_per_second: 0,
                transfers: TransferLimits { page_bytes: 1_000, ..TransferLimits::within(0) },
            },
            followers: Vec::new(),
            zombies: Vec::new(),
            successor: None,
            processes: 0,
        }
    }

    pub fn shared(self) -> Shared {
        Rc::new(RefCell::new(self))
    }

    /// Returns another cluster with a copy of the bucket, and an empty database.
    #[must_use]
    pub fn fork_bucket(&self) -> Self {
        Self {
            objects: self.objects.fork(),
            processes: self.processes,
            timing: Arc::clone(&self.timing),
            ..Self::new(0, Rates::default())
        }
    }

    pub(crate) fn db(cluster: &Shared) -> Db {
        let cluster = Rc::clone(cluster);
        let take_over = move |now| {
            let mut cluster = cluster.borrow_mut();
            cluster.set_time(now);
            cluster.take_over()
        };
        Db::Cluster { take_over: Rc::new(take_over), writer: None }
    }

    pub fn set_time(&self, now: Now) {
        self.timing.set(now);
        self.journal.set_time(now.mono_ms);
    }

    pub fn leader(&mut self) -> &mut Leader {
        self.leader.as_mut().expect("a leader")
    }

    fn membership(&self) -> Arc<ClusterMembership> {
        Arc::new(ClusterMembership::new(self.timing.clone(), Arc::default()))
    }

    fn process(&mut self) -> Process {
        self.processes += 1;
        let mut process = Process::new(self.processes, (&self.journal, &self.objects), &self.timing, self.limits);
        // The first leader sets the format.
        if self.rates.upgrades > 0 && self.processes == 1 {
            process.format = 1;
        }
        process
    }

    /// Runs one step beside a harness, which ends if its leader must.
    pub(crate) fn step_beside(cluster: &Shared, harness: &mut Harness) {
        let mut cluster = cluster.borrow_mut();
        cluster.set_time(harness.now);
        if let Err(error) = cluster.step() {
            harness.fail(&error.to_string());
        }
        let Rates { reads, uploads, .. } = cluster.rates;
        if !harness.lost_power() && harness.broken.is_none() {
            if cluster.dice.once_in(reads) {
                cluster.step_reading(harness);
            }
            if cluster.dice.once_in(uploads) {
                cluster.step_upload();
            }
            if cluster.dice.once_in(8) {
                harness.tell_idle(cluster.dice.draw());
            }
            harness.lost_power();
        }
    }

    /// Reads unsent appends into an object, and uploads objects in any order. A flush sends what a failed upload leaves.
    fn step_upload(&mut self) {
        let Self { dice, leader: Some(Leader { writer, packs, .. }), bulk_bytes, .. } = self else { return };
        packs.extend(PendingUploadObject::of(writer, &writer.bulk_files()).into_iter().flatten());
        *bulk_bytes += packs.extract_if(.., |_| dice.once_in(2)).flat_map(PendingUploadObject::upload).sum::<usize>();
    }

    /// Runs one step of any process, or injects a fault. An error ends the leader.
    pub fn step(&mut self) -> Result<Did, StoreError> {
        self.inject_faults();
        let rates = self.rates;
        let did = match self.dice.roll(6) {
            0 | 1 => {
                let may_cut = self.dice.once_in(rates.checkpoints);
                self.leader().upkeep(may_cut)
            }
            2 => self.step_follower().map(|()| Did::Other),
            3 => self.step_zombie().map(|()| Did::Other),
            4 if self.dice.once_in(rates.lossy_fail_overs) => self.lose_groups(),
            4 if self.dice.once_in(rates.upgrades) => {
                self.leader().writer.raise_format(FORMAT).expect("a claim that can be applied");
                Ok(Did::Other)
            }
            4 if self.dice.once_in(8) => self.leader().writer.confirm().map(|()| Did::Other),
            _ => {
                let (evicts, replicated_state) =
                    (self.dice.once_in(rates.evictions), Arc::clone(self.leader().writer.replicated_state()));
                if evicts {
                    replicated_state.evict_down_to(0);
                }
                replicated_state.tidy().map(|()| Did::Other)
            }
        };
        if self.dice.once_in(5) {
            self.check_journal();
        }
        match did {
            Err(StoreError::Busy(_)) => Ok(Did::Other),
            Err(StoreError::Damaged(why)) => panic!("the leader finds damage: {why}"),
            did => did,
        }
    }

    /// The leader must live until it has confirmed them again, because nobody else need have them.
    fn lose_groups(&mut self) -> Result<Did, StoreError> {
        self.leader().writer.check()?;
        self.leader().process.die_after(None);
        let led = self.leader().writer.position() - self.leader().claimed_at;
        self.journal.fail_over(self.dice.ms(4).min(led));
        // Any other connection can meet the loss first.
        let mut did = Ok(Did::Other);
        for _ in 0..self.dice.roll(6) {
            match !self.has_sound_caches || self.dice.once_in(2) {
                true => self.poll_follower(),
                false if matches!(did, Ok(Did::Other) | Err(StoreError::Busy(_))) => did = self.leader().upkeep(true),
                false => {}
            }
        }
        self.leader().writer.confirm().and(did)
    }

    fn inject_faults(&mut self) {
        use JournalFault::{AnswerLost, FailOver, Late, Pass, Refused, Unconfirmed};
        if self.dice.once_in(self.rates.database_faults) {
            for _ in 0..=self.dice.roll(3) {
                self.journal.inject(self.dice.pick(&[
                    Pass,
                    Refused,
                    AnswerLost,
                    Unconfirmed,
                    Unconfirmed,
                    Late(0),
                    Late(2),
                    FailOver,
                ]));
            }
        }
        if self.dice.once_in(self.rates.bucket_faults) {
            self.objects.inject(self.dice.pick(&[BucketFault::Refused, BucketFault::AnswerLost]));
        }
    }

    fn step_follower(&mut self) -> Result<(), StoreError> {
        if self.followers.len() < 2 && self.dice.once_in(self.rates.followers) {
            let follower = self.start_follower();
            self.followers.extend(follower);
        } else {
            self.poll_follower();
        }
        Ok(())
    }

    fn poll_follower(&mut self) {
        if !self.followers.is_empty() {
            let chosen = self.dice.index(self.followers.len());
            if unless_behind(self.followers[chosen].0.poll()).is_none() {
                self.followers.remove(chosen);
            }
        }
    }

    fn start_follower(&mut self) -> Option<(Box<JournalFollower>, Process)> {
        let process = self.process();
        match JournalFollower::start(&process.setup()) {
            Ok(follower) => Some((Box::new(follower), process)),
            Err(StoreError::Busy(why)) if why.contains("does not answer") => None,
            Err(error) => panic!("a broker cannot start: {error}"),
        }
    }

    /// A deposed leader may go on with anything but a confirm. It often sleeps through several checkpoints first.
    fn step_zombie(&mut self) -> Result<(), StoreError> {
        if self.zombies.is_empty() || !self.dice.once_in(12) {
            return Ok(());
        }
        let chosen = self.dice.index(self.zombies.len());
        let zombie = &mut self.zombies[chosen];
        if self.dice.once_in(2) {
            assert!(zombie.writer.confirm().is_err(), "a deposed leader confirms a group");
        } else if !matches!(zombie.upkeep(true), Err(StoreError::Broken(_) | StoreError::Deposed(_))) {
            return Ok(());
        }
        self.zombies.remove(chosen);
        Ok(())
    }

    /// The journal is one chain without gaps, it reaches back to the newest manifest, and nobody has halted it.
    pub fn check_journal(&self) {
        let positions = self.journal.positions();
        for pair in positions.windows(2) {
            assert_eq!(pair[0].number + 1, pair[1].number, "the journal has a fork or a gap: {pair:?}");
        }
        let folder = format!("{ID}/checkpoints/");
        let newest = self
            .objects
            .with(|objects| objects.keys().rev().find_map(|name| name.strip_prefix(&folder)?[..20].parse().ok()));
        let newest: i64 = newest.unwrap_or(0);
        assert!(positions.iter().any(|at| at.number == newest), "the journal lacks the newest checkpoint {newest}");
        assert_eq!(self.journal.halted(), None, "the cluster is halted");
    }

    /// Stops all faults for good.
    pub fn calm(&mut self) {
        self.rates = Rates { checkpoints: self.rates.checkpoints, evictions: self.rates.evictions, ..Rates::default() };
        self.next_dies_after = None;
        self.leader.iter().for_each(|leader| leader.process.die_after(None));
        self.journal.clear_faults();
        self.objects.clear_faults();
    }

    /// Lets another broker claim while the leader still runs. The next take-over continues with it.
    pub fn depose(&mut self) {
        self.successor = Some(self.claim());
    }

    /// Ends the leader, or leaves it running as deposed. Returns the next one and its cache.
    pub fn take_over(&mut self) -> (Arc<LeaderWriter>, MemDisk) {
        let old = self.leader.take().filter(|old| {
            let lives = old.writer.check().is_ok() && self.dice.once_in(self.rates.zombies);
            if !lives {
                old.writer.end(KILLED);
            }
            lives
        });
        if self.successor.is_none() && self.dice.once_in(self.rates.fail_overs) {
            self.followers.retain_mut(|(follower, _)| unless_behind(follower.poll()).is_some());
            self.journal.fail_over(0);
            self.followers.retain(|_| self.dice.once_in(2));
        }
        if self.successor.is_none() && self.dice.once_in(self.rates.restores) {
            self.restores += u64::from(self.restore(None).is_some());
        }
        let leader = self.successor.take().unwrap_or_else(|| self.claim());
        self.zombies.extend(old);
        self.zombies.drain(..self.zombies.len().saturating_sub(3)).for_each(drop);
        leader.process.die_after(self.next_dies_after.take());
        self.check_journal();
        let leader = self.leader.insert(leader);
        (Arc::clone(&leader.writer), leader.process.cache.clone())
    }

    /// Runs the operator's command, unless there is no checkpoint to restore.
    pub fn restore(&mut self, at_wall_ms: Option<i64>) -> Option<RestoreResult> {
        self.journal.clear_faults();
        self.objects.clear_faults();
        Bucket::new(Arc::new(self.objects.clone()), ID).manifests().unwrap().pop()?;
        let restored = restore(
            &self.process().setup(),
            RestoreRequest { at_wall_ms, skips_leader_check: true, accepts_loss: true, ..RestoreRequest::default() },
            &|_| {},
        );
        let restored = restored.unwrap_or_else(|error| panic!("a restore fails: {error}"));
        assert_eq!(restored.missing_objects, 0, "objects are lost");
        Some(restored)
    }

    fn claim(&mut self) -> Leader {
        for _ in 0..1_000 {
            let kept = (!self.followers.is_empty() && !self.dice.once_in(4)).then(|| self.followers.remove(0));
            let Some((mut follower, process)) = kept.or_else(|| self.start_follower()) else { continue };
            let polled =
                if follower.is_claiming() { Some(Some(Default::default())) } else { unless_behind(follower.poll()) };
            let Some(polled) = polled else { continue };
            if polled.is_some_and(|polled| polled.frames == 0) {
                follower = match unless_behind(follower.claim()).flatten() {
                    Some(ClaimResult::Won(writer)) => return self.won(writer, process),
                    Some(ClaimResult::NotYet(follower, _)) => follower,
                    None => continue,
                };
            }
            self.followers.insert(0, (follower, process));
        }
        panic!("P6: nobody takes over");
    }

    fn won(&mut self, writer: Arc<LeaderWriter>, process: Process) -> Leader {
        process.leads_as(&writer);
        let claimed_at = writer.position();
        Leader {
            writer,
            process,
            checkpoint: None,
            packs: Vec::new(),
            untrimmed: None,
            uncollected: None,
            collection: None,
            purge: None,
            cuts: 0,
            claimed_at,
            has_lagged: self.has_lagged,
        }
    }
}

/// A follower may fail only by falling behind a trim, which gives `None`. An outage gives `Some(None)`.
fn unless_behind<T>(result: Result<T, StoreError>) -> Option<Option<T>> {
    match result {
        Ok(value) => Some(Some(value)),
        Err(StoreError::Busy(_)) => Some(None),
        Err(StoreError::Broken(why)) if why.contains("fallen behind") => None,
        Err(error) => panic!("a follower fails: {error}"),
    }
}
