//! One simulated process of a cluster: its cache, and its connections to the back ends.

use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;

use oncelog_cluster::backend::{
    BrokerRoster, BucketObjects, ClusterIdentity, FramePosition, FrameRow, HaltReason, JournalBounds, ListedObject,
    RosterRow, SharedJournal, Unavailable,
};
use oncelog_cluster::members::BrokerContact;
use oncelog_cluster::members::settings::PublishedSettings;
use oncelog_cluster::memory::{JournalFault, MemJournal, MemObjects, first_entries};
use oncelog_cluster::{ClusterLimits, ClusterSetup, ClusterTiming, FORMAT, LeaderWriter};
use oncelog_engine::Now;
use oncelog_store::faults::Operation;
use oncelog_store::mem_disk::MemDisk;

use crate::run::mount;
use crate::sizes::small_disk;

/// Why a leader ends that the simulator has killed.
pub const KILLED: &str = "the process is killed";

/// Far more retries than any injected outage needs.
const MAX_PAUSES: u64 = 100_000;
pub(super) const LEASE_MS: i64 = 2_000;

#[derive(Default)]
pub(super) struct SimTiming {
    now: Mutex<Now>,
    /// How often a process has paused since the time was last set.
    pauses: AtomicU64,
}

impl SimTiming {
    pub(super) fn set(&self, now: Now) {
        *self.now.lock() = now;
        self.pauses.store(0, Ordering::Relaxed);
    }
}

impl ClusterTiming for SimTiming {
    fn now(&self) -> Now {
        *self.now.lock()
    }

    fn pause(&self, _ms: u64) {
        assert!(self.pauses.fetch_add(1, Ordering::Relaxed) < MAX_PAUSES, "P8: a process retries for ever");
    }
}

#[derive(Clone)]
pub struct Process {
    pub cache: MemDisk,
    pub(super) node: i32,
    /// The highest format of its release.
    pub(super) format: u8,
    /// A read returns at most this many groups, as if they were large.
    pub(super) frames_per_read: usize,
    pub(super) settings: Option<Arc<PublishedSettings>>,
    number: i64,
    journal: MemJournal,
    objects: MemObjects,
    timing: Arc<SimTiming>,
    limits: ClusterLimits,
    life: Arc<Mutex<Life>>,
}

#[derive(Default)]
struct Life {
    writer: Weak<LeaderWriter>,
    /// How many more entries it appends before it dies.
    entries_left: Option<usize>,
    /// The highest group that it has tried to append, and the entries up to there.
    highest: i64,
    entries: usize,
    before_bounds: Option<Box<dyn FnOnce() + Send>>,
    before_append: Option<Box<dyn FnOnce() + Send>>,
    lacks_bucket: bool,
}

impl Process {
    pub(super) fn new(
        number: i64,
        (journal, objects): (&MemJournal, &MemObjects),
        timing: &Arc<SimTiming>,
        limits: ClusterLimits,
    ) -> Self {
        let (journal, objects, timing) = (journal.clone(), objects.clone(), Arc::clone(timing));
        let (cache, life, frames_per_read) = (small_disk(), Arc::default(), usize::MAX);
        Self {
            cache,
            node: 1,
            format: FORMAT,
            frames_per_read,
            settings: None,
            number,
            journal,
            objects,
            timing,
            limits,
            life,
        }
    }

    pub(super) fn setup(&self) -> ClusterSetup {
        let connection = self.clone();
        ClusterSetup {
            connect: Arc::new(move || Box::new(connection.clone())),
            objects: Arc::new(self.clone()),
            cache: Arc::new(self.cache.clone()),
            cache_root: mount(&self.cache),
            timing: self.timing.clone(),
            node: self.node,
            writer: self.number,
            fresh_id: super::ID.to_owned(),
            limits: self.limits,
            sizes: crate::sizes::CLUSTER,
            format: self.format,
            contact: Some(BrokerContact {
                lease_ms: LEASE_MS,
                certificate: self.certificate(),
                settings: self.settings.clone(),
                ..BrokerContact::default()
            }),
            has_download_threads: false,
        }
    }

    pub(super) fn certificate(&self) -> [u8; 32] {
        [self.number.to_le_bytes()[0]; 32]
    }

    pub(super) fn leads_as(&self, writer: &Arc<LeaderWriter>) {
        *self.life.lock() = Life { writer: Arc::downgrade(writer), highest: writer.position(), ..Life::default() };
    }

    /// Kills the leader when it has appended so many more entries. A group could end after any entry, so the last is cut.
    pub fn die_after(&self, entries: Option<usize>) {
        self.life.lock().entries_left = entries;
    }

    /// Lets another process act just before this one next asks for the journal's bounds.
    pub(super) fn before_bounds(&self, act: impl FnOnce() + Send + 'static) {
        self.life.lock().before_bounds = Some(Box::new(act));
    }

    /// Lets time pass while this process's next group is on its way.
    pub(super) fn before_append(&self, act: impl FnOnce() + Send + 'static) {
        self.life.lock().before_append = Some(Box::new(act));
    }

    pub(super) fn set_bucket_away(&self, is_away: bool) {
        self.life.lock().lacks_bucket = is_away;
    }

    /// The number of entries that it has appended as the leader.
    pub fn entries(&self) -> usize {
        self.life.lock().entries
    }

    /// The rules for the cache's disk also strike the bucket, so that checks can suspend the faults of both.
    fn bucket(&self) -> Result<&MemObjects, Unavailable> {
        let struck = self.cache.faults().check(Operation::Read, Path::new("bucket"));
        let answers = struck.is_ok() && !self.life.lock().lacks_bucket;
        answers.then_some(&self.objects).ok_or_else(|| Unavailable::new("the bucket does not answer".to_owned()))
    }
}

impl SharedJournal for Process {
    fn identity(&mut self) -> Result<Option<ClusterIdentity>, Unavailable> {
        self.journal.identity()
    }

    fn create(&mut self, id: &str, first: &FrameRow) -> Result<(), Unavailable> {
        self.journal.create(id, first)
    }

    fn recreate(&mut self, id: &str, first: &FrameRow) -> Result<(), Unavailable> {
        self.journal.recreate(id, first)
    }

    fn append(&mut self, after: FramePosition, row: &FrameRow) -> Result<bool, Unavailable> {
        let act = self.life.lock().before_append.take();
        act.into_iter().for_each(|act| act());
        let mut life = self.life.lock();
        let Some(writer) = life.writer.upgrade().filter(|_| row.at.number > life.highest) else {
            return self.journal.append(after, row);
        };
        let (shorter, count) = first_entries(row, life.entries_left.unwrap_or(usize::MAX));
        (life.highest, life.entries) = (row.at.number, life.entries + count);
        life.entries_left = life.entries_left.map(|left| left - count);
        if life.entries_left != Some(0) {
            return self.journal.append(after, row);
        }
        writer.end(KILLED);
        // Followers can read this last group, and a fail-over can still lose it.
        self.journal.inject(JournalFault::Unconfirmed);
        self.journal.append(after, &shorter).and(Err(Unavailable::new(KILLED.to_owned())))
    }

    fn read(&mut self, after: FramePosition) -> Result<Vec<FrameRow>, Unavailable> {
        Ok(self.journal.read(after)?.into_iter().take(self.frames_per_read).collect())
    }

    fn contains(&mut self, at: FramePosition) -> Result<bool, Unavailable> {
        self.journal.contains(at)
    }

    fn bounds(&mut self) -> Result<JournalBounds, Unavailable> {
        let act = self.life.lock().before_bounds.take();
        act.into_iter().for_each(|act| act());
        self.journal.bounds()
    }

    fn trim(&mut self, at: FramePosition) -> Result<bool, Unavailable> {
        self.journal.trim(at)
    }

    fn announce(&mut self, me: Option<&RosterRow>, leads: bool) -> Result<BrokerRoster, Unavailable> {
        self.journal.announce(me, leads)
    }

    fn withdraw(&mut self, node: i32, writer: i64) -> Result<(), Unavailable> {
        self.journal.withdraw(node, writer)
    }

    fn forget(&mut self, node: i32, trace: Option<&[u8]>) -> Result<(), Unavailable> {
        self.journal.forget(node, trace)
    }

    fn halt(&mut self, halt: &HaltReason) -> Result<(), Unavailable> {
        self.journal.halt(halt)
    }
}

impl BucketObjects for Process {
    fn put(&self, name: &str, bytes: Bytes) -> Result<(), Unavailable> {
        self.bucket()?.put(name, bytes)
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Unavailable> {
        self.bucket()?.get(name, range)
    }

    fn list(&self, folder: &str) -> Result<Vec<ListedObject>, Unavailable> {
        self.bucket()?.list(folder)
    }

    fn list_after(&self, folder: &str, after: &str, most: usize) -> Result<Vec<ListedObject>, Unavailable> {
        self.bucket()?.list_after(folder, after, most)
    }

    fn folders(&self) -> Result<Vec<String>, Unavailable> {
        self.bucket()?.folders()
    }

    fn delete(&self, names: &[String]) -> Result<(), Unavailable> {
        self.bucket()?.delete(names)
    }
}
