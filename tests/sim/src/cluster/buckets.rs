//! The bucket is replaced for a while by an empty one or a stale copy, under the server's own [`Checkpointer`].
//!
//! Appends, bulk appends, rewritten files, evictions, reads and take-overs go on. The leader must report the bucket, and
//! trim and delete nothing. When the real bucket is back, a broker with an empty cache must find all that was confirmed.

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use oncelog_cluster::{Bucket, ClusterDisk, PendingUploadObject};
use oncelog_config::Config;
use oncelog_engine::{Now, SortedMap};
use oncelog_metrics::Metrics;
use oncelog_runtime::cluster::{CheckpointSchedule, Checkpointer, Leadership};
use oncelog_store::StoreError;
use oncelog_store::disk::{Disk, read_file};

use super::{Cluster, ID, Rates};
use crate::vfs;

const TICK_MS: i64 = 100;
const SCHEDULE: CheckpointSchedule = CheckpointSchedule { interval_ms: 1_000, journal_bytes: 1 << 20, history_ms: 0 };
const LOG: &str = "t-0/0.log";
const REWRITTEN: &str = "t-0/1.tmp";

type Objects = SortedMap<String, Bytes>;

struct Leader {
    leadership: Arc<Leadership>,
    checkpointer: Checkpointer,
    disk: ClusterDisk,
}

struct World {
    cluster: Cluster,
    now: Now,
    leader: Leader,
    /// The files as they were confirmed.
    confirmed: BTreeMap<&'static str, Vec<u8>>,
}

/// Panics on a violation.
pub fn run(seed: u64) {
    vfs::begin_again();
    let mut cluster = Cluster::new(seed, Rates::default());
    let leader = lead(&mut cluster, Now::default());
    leader.disk.create_dir(Path::new("t-0")).and_then(|()| leader.disk.create(Path::new(LOG))).unwrap();
    let mut world = World { cluster, now: Now::default(), leader, confirmed: BTreeMap::from([(LOG, Vec::new())]) };
    for _ in 0..3 {
        world.run_until_checkpoint();
        let copy = world.cluster.objects.with(|objects| objects.clone());
        world.run_until_checkpoint();
        // So the bucket is replaced at any step of a checkpoint.
        (0..world.cluster.dice.roll(25)).for_each(|_| world.tick());
        let other = if world.cluster.dice.once_in(2) { copy } else { Objects::new() };
        world.run_with(other);
        world.check_recovery();
    }
}

fn lead(cluster: &mut Cluster, now: Now) -> Leader {
    let (writer, _) = cluster.take_over();
    let config = Config::builtin();
    let disk = ClusterDisk::new(Arc::clone(&writer));
    let leadership = Arc::new(Leadership::new(writer, cluster.membership(), &config.cluster));
    let metrics = Arc::new(Metrics::new(&config, &[]).unwrap());
    Leader { checkpointer: Checkpointer::new(Arc::clone(&leadership), SCHEDULE, metrics, now), leadership, disk }
}

/// Whether the operation has succeeded. It may only have to wait for the bucket.
fn is_done(result: io::Result<()>) -> bool {
    match result.map_err(|error| StoreError::from_read("a file", &error)) {
        Ok(()) => true,
        Err(StoreError::Busy(_)) => false,
        Err(error) => panic!("the leader finds damage: {error}"),
    }
}

impl World {
    fn tick(&mut self) {
        self.now = Now { mono_ms: self.now.mono_ms + TICK_MS, wall_ms: self.now.wall_ms + TICK_MS };
        self.cluster.set_time(self.now);
        match self.cluster.dice.roll(12) {
            0 | 1 => self.append(),
            2 => self.rewrite(),
            3 => self.read(),
            _ => {}
        }
        self.leader.leadership.writer.confirm().unwrap();
        for _ in 0..self.cluster.dice.roll(6) {
            self.leader.checkpointer.step(self.now).unwrap();
        }
    }

    fn bytes(&mut self) -> Vec<u8> {
        (0..self.cluster.dice.roll(600)).map(|_| self.cluster.dice.draw().to_le_bytes()[0]).collect()
    }

    /// A flush sends what a failed upload leaves.
    fn append(&mut self) {
        let bytes = self.bytes();
        let file = self.leader.disk.open(Path::new(LOG)).unwrap();
        file.write_at(&[IoSlice::new(&bytes)], file.size().unwrap()).unwrap();
        if self.cluster.dice.once_in(2)
            && let Some(pack) =
                PendingUploadObject::of(&self.leader.leadership.writer, &self.leader.leadership.writer.bulk_files())
                    .unwrap()
        {
            is_done(pack.upload().map(drop));
        }
        file.sync_data().unwrap();
        self.confirmed.entry(LOG).or_default().extend(bytes);
    }

    /// Writes a file as compaction does, which gives it up after a failed upload.
    fn rewrite(&mut self) {
        let bytes = self.bytes();
        let file = self.leader.disk.create_bulk(Path::new(REWRITTEN)).unwrap();
        file.write_at(&[IoSlice::new(&bytes)], 0).unwrap();
        if is_done(file.sync_data()) {
            self.confirmed.insert(REWRITTEN, bytes);
        } else {
            self.leader.disk.remove(Path::new(REWRITTEN)).unwrap();
            self.confirmed.remove(REWRITTEN);
        }
    }

    fn read(&self) {
        self.leader.leadership.writer.replicated_state().evict_down_to(0);
        let read = read_file(&self.leader.disk, Path::new(LOG), u64::MAX);
        is_done(read.map(|bytes| assert_eq!(bytes, self.confirmed[LOG])));
    }

    fn run_until_checkpoint(&mut self) {
        let replicated_state = Arc::clone(self.leader.leadership.writer.replicated_state());
        let began_ms = self.now.wall_ms;
        while replicated_state.counts().last_checkpoint.is_none_or(|last| last.wall_ms <= began_ms) {
            self.tick();
            assert!(self.now.wall_ms < began_ms + 60 * SCHEDULE.interval_ms, "no checkpoint is taken");
        }
    }

    fn run_with(&mut self, other: Objects) {
        let first = self.cluster.journal.positions()[0];
        let real = self.cluster.objects.with(|objects| std::mem::replace(objects, other.clone()));
        let mut has_reported = false;
        for tick in 0..self.cluster.dice.pick(&[3, 60]) {
            self.tick();
            has_reported |= self.leader.leadership.alarms().iter().any(|it| it.contains("the journal is kept"));
            assert!(has_reported || tick < 40, "the leader does not report the bucket");
        }
        // A broker can start from a stale copy while the journal reaches back to it, and must notice it too.
        let newest = Bucket::new(Arc::new(self.cluster.objects.clone()), ID).manifests().unwrap();
        let has_strays = self.cluster.objects.with(|objects| objects.len() > other.len());
        if !has_strays && newest.last().is_some_and(|at| self.cluster.journal.positions().contains(at)) {
            self.leader = lead(&mut self.cluster, self.now);
            (0..20).for_each(|_| self.tick());
        }
        assert_eq!(self.cluster.journal.positions()[0], first, "the journal is trimmed");
        let left = self.cluster.objects.with(|objects| std::mem::replace(objects, real));
        assert!(other.keys().all(|name| left.contains_key(name)), "objects of the copy are deleted");
    }

    fn check_recovery(&mut self) {
        if self.cluster.dice.once_in(2) {
            self.run_until_checkpoint();
            assert_eq!(self.leader.leadership.alarms(), Vec::<String>::new());
        }
        self.leader = lead(&mut self.cluster, self.now);
        for (path, bytes) in &self.confirmed {
            let read = read_file(&self.leader.disk, Path::new(path), u64::MAX);
            assert_eq!(&read.unwrap_or_else(|error| panic!("{path} is lost: {error}")), bytes, "{path}");
        }
    }
}
