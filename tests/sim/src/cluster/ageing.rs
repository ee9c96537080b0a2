//! Logs grow through the bucket, roll and expire, some never, under one leader and through many checkpoints.
//!
//! - A collection that lists only what has changed leaves no garbage, and knows the size of the bucket.
//! - Objects that are mostly unused are repacked, also if only pages name them.
//! - Any one object with pages can be lost or damaged. All is still read, and a collection replaces a lost one.
//! - If both objects of a layer are lost, a later checkpoint does without them.

use std::collections::BTreeMap;
use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use oncelog_cluster::{
    CheckpointRun, ClusterDisk, CollectedGarbage, CommandProgress, FinishedCheckpoint, GarbageCollection, LeaderWriter,
    PendingUploadObject, RestoreRequest, backend, restore_into,
};
use oncelog_engine::Now;
use oncelog_store::StoreError;
use oncelog_store::disk::{Disk, FlushRoute, FlushedAppends, read_file};

use super::{Cluster, Did, ID, Rates};
use crate::vfs;

const LOGS: usize = 5;
const CHECKPOINTS: usize = 60;
const DAY_MS: i64 = 86_400_000;

type Objects = Vec<(String, Bytes)>;

struct World {
    cluster: Cluster,
    now: Now,
    writer: Arc<LeaderWriter>,
    disk: ClusterDisk,
    files: BTreeMap<String, Vec<u8>>,
    /// The number of each log's last segment.
    active: [usize; LOGS],
}

/// Panics on a violation. Returns the number of objects whose loss it has tried.
pub fn run(seed: u64) -> usize {
    vfs::begin_again();
    let mut cluster = Cluster::new(seed, Rates::default());
    cluster.limits.history_ms = cluster.dice.pick(&[0, 3_000]);
    let (writer, _) = cluster.take_over();
    let disk = ClusterDisk::new(Arc::clone(&writer));
    let mut world = World { cluster, now: Now::default(), writer, disk, files: BTreeMap::new(), active: [0; LOGS] };
    for log in 0..LOGS {
        world.disk.create_dir(Path::new(&format!("t-{log}"))).unwrap();
        world.roll(log);
    }
    for _ in 0..CHECKPOINTS {
        (0..world.cluster.dice.roll(8)).for_each(|_| world.change());
        let (finished, collected) = world.checkpoint();
        if world.cluster.dice.once_in(10) {
            assert_eq!(world.collect_all(&finished).deleted_objects, 0, "a collection has left garbage");
        }
        assert_eq!(collected.stored_bytes, world.stored_bytes(), "a collection is wrong about the bucket's size");
    }
    world.check_repacking();
    world.check_copy();
    let tried = world.check_losses();
    world.check_lost_layers();
    tried
}

/// Appends a fifth more than the database's rate for six seconds, most of it while uploads wait for further offers.
/// Returns whether each offer went to the bucket.
#[must_use]
pub fn routes_just_above_the_rate() -> Vec<bool> {
    vfs::begin_again();
    let mut cluster = Cluster::new(1, Rates::default());
    cluster.limits.database_bytes_per_second = 1_000;
    let (writer, _) = cluster.take_over();
    let disk = ClusterDisk::new(Arc::clone(&writer));
    disk.create_dir(Path::new("t-0")).unwrap();
    let file = disk.create(Path::new("t-0/0.log")).unwrap();
    let append = |bytes| file.write_at(&[IoSlice::new(&vec![7; bytes])], file.size().unwrap()).unwrap();
    let mut routes = Vec::new();
    for step in 0..60 {
        cluster.set_time(Now { mono_ms: step * 100, wall_ms: step * 100 });
        append(40);
        routes.push(matches!(file.flush_route(file.size().unwrap(), FlushedAppends::Plain), FlushRoute::Upload(_)));
        append(80);
        PendingUploadObject::of(&writer, &writer.bulk_files()).unwrap().unwrap().upload().unwrap();
    }
    routes
}

impl World {
    fn path(&self, log: usize) -> String {
        format!("t-{log}/{:04}.log", self.active[log])
    }

    fn roll(&mut self, log: usize) {
        self.active[log] += 1;
        self.disk.create(Path::new(&self.path(log))).unwrap();
        self.files.insert(self.path(log), Vec::new());
    }

    /// The first log keeps all its segments.
    fn change(&mut self) {
        for log in 0..LOGS {
            let bytes: Vec<u8> = (0..=self.cluster.dice.roll(100)).map(|_| self.cluster.dice.draw() as u8).collect();
            let file = self.disk.open(Path::new(&self.path(log))).unwrap();
            file.write_at(&[IoSlice::new(&bytes)], file.size().unwrap()).unwrap();
            self.files.get_mut(&self.path(log)).unwrap().extend(bytes);
        }
        while let Some(pack) = PendingUploadObject::of(&self.writer, &self.writer.bulk_files()).unwrap() {
            pack.upload().unwrap();
        }
        let log = self.cluster.dice.index(LOGS);
        if self.cluster.dice.once_in(3) {
            self.roll(log);
            self.expire(log, if log == 0 { usize::MAX } else { 3 });
        }
    }

    fn expire(&mut self, log: usize, kept: usize) {
        let paths: Vec<String> = self.files.keys().filter(|it| it.starts_with(&format!("t-{log}/"))).cloned().collect();
        for path in &paths[..paths.len().saturating_sub(kept)] {
            self.disk.remove(Path::new(path)).unwrap();
            self.files.remove(path);
        }
    }

    fn skip(&mut self, mono_ms: i64) {
        self.now = Now { mono_ms: self.now.mono_ms + mono_ms, wall_ms: self.now.wall_ms + 1_000 };
        self.cluster.set_time(self.now);
    }

    fn checkpoint(&mut self) -> (FinishedCheckpoint, CollectedGarbage) {
        self.skip(1_000);
        loop {
            if let Did::Collect(finished, collected) = self.cluster.leader().upkeep(true).unwrap() {
                return (finished, collected);
            }
        }
    }

    fn collect_all(&mut self, finished: &FinishedCheckpoint) -> CollectedGarbage {
        self.skip(DAY_MS);
        let mut collection = GarbageCollection::begin(&self.writer, finished).unwrap();
        std::iter::repeat_with(|| collection.step(&self.writer).unwrap()).flatten().next().unwrap()
    }

    fn data(&self) -> Objects {
        let all = self.cluster.objects.with(|objects| objects.clone()).into_iter();
        all.filter(|(name, _)| name.starts_with(&format!("{ID}/data/"))).collect()
    }

    fn stored_bytes(&self) -> u64 {
        self.data().iter().map(|(_, bytes)| bytes.len() as u64).sum()
    }

    /// Records are random, so only pages are there twice.
    fn partition_by_pages(&self) -> (Objects, Objects) {
        let all = self.data();
        all.iter().cloned().partition(|(name, bytes)| all.iter().any(|(other, same)| other != name && same == bytes))
    }

    /// A fifth of each object is left when the other logs have expired.
    fn check_repacking(&mut self) {
        for log in 1..LOGS {
            self.roll(log);
            self.expire(log, 1);
        }
        (0..25).for_each(|_| drop(self.checkpoint()));
        let stored: usize = self.partition_by_pages().1.iter().map(|(_, bytes)| bytes.len()).sum();
        let live: usize = self.files.values().map(Vec::len).sum();
        assert!(stored <= live + live / 2, "the bucket has {stored} bytes of records, of which {live} are used");
    }

    fn check_files(&self, cluster: &mut Cluster, what: &str) {
        let disk = ClusterDisk::new(cluster.take_over().0);
        for (path, written) in &self.files {
            let read = read_file(&disk, Path::new(path), u64::MAX);
            assert_eq!(&read.unwrap_or_else(|error| panic!("{path} {what}: {error}")), written, "{path}");
        }
    }

    /// The original loses its pages once the first records are being copied.
    fn check_copy(&mut self) {
        let (with_pages, _) = self.partition_by_pages();
        let mut copy = self.cluster.fork_bucket();
        let setup = copy.process().setup();
        let original = std::mem::take(&mut copy.objects);
        let progress = |progress: CommandProgress<'_>| {
            if matches!(progress, CommandProgress::Bytes { doing: "copying", .. }) {
                original.with(|all| with_pages.iter().for_each(|(name, _)| drop(all.remove(name))));
            }
        };
        let target: Arc<dyn backend::BucketObjects> = Arc::new(copy.objects.clone());
        restore_into(&setup, RestoreRequest::default(), &target, &progress).unwrap();
        self.check_files(&mut copy, "in a copy");
    }

    fn check_losses(&mut self) -> usize {
        let (finished, _) = self.checkpoint();
        let (with_pages, _) = self.partition_by_pages();
        let tried: Vec<_> = with_pages.iter().filter(|_| self.cluster.dice.once_in(4)).collect();
        for (name, bytes) in &tried {
            let mut alone = self.cluster.fork_bucket();
            let mut flipped = bytes.to_vec();
            flipped.iter_mut().for_each(|byte| *byte ^= 1);
            let is_lost = self.cluster.dice.once_in(2);
            alone.objects.with(|all| if is_lost { all.remove(name) } else { all.insert(name.clone(), flipped.into()) });
            assert_eq!(alone.restore(None).unwrap().given_up, [""; 0], "without {name}");
            self.check_files(&mut alone, &format!("without {name}"));
        }
        // The first is below the floor.
        let (name, bytes) = &with_pages[0];
        self.cluster.objects.with(|objects| objects.remove(name));
        self.collect_all(&finished);
        assert_eq!(self.cluster.objects.with(|objects| objects.get(name).cloned()).as_ref(), Some(bytes), "{name}");
        tried.len()
    }

    fn check_lost_layers(&mut self) {
        // Only layers are left in use.
        for log in 0..LOGS {
            self.expire(log, 0);
        }
        let (finished, _) = self.checkpoint();
        let is_lost = self.cluster.dice.once_in(2);
        for (name, _) in self.data() {
            self.cluster
                .objects
                .with(|all| if is_lost { all.remove(&name) } else { all.insert(name, "damaged".into()) });
        }
        self.skip(DAY_MS);
        assert!(matches!(GarbageCollection::begin(&self.writer, &finished), Err(StoreError::Damaged(_))));
        let mut checkpoint = CheckpointRun::begin(&self.writer).unwrap();
        while checkpoint.step(&self.writer).unwrap().is_none() {}
        assert_eq!(
            self.cluster.fork_bucket().restore(None).unwrap().given_up,
            [""; 0],
            "a checkpoint builds on lost layers"
        );
    }
}
