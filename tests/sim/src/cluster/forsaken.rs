//! A rescue that checkpoints have passed. It and its objects must stay until the cluster has its frames, or until the history
//! has passed since a restore.

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use oncelog_cluster::backend::BucketObjects;
use oncelog_cluster::{
    BEHIND, Bucket, CheckpointRun, ClusterDisk, EmergencySnapshot, EmergencySnapshotUse, GarbageCollection,
    LeaderWriter, RestorePointKind, SnapshotFate, passed_rescues, reachable_states,
};
use oncelog_engine::Now;
use oncelog_store::StoreError;
use oncelog_store::disk::{Disk, read_file};

use super::{Cluster, ID, Rates};

const HISTORY_MS: i64 = 60_000;
const STEP_MS: i64 = 10_000;
/// The files that the rescue has, each with its byte. Only the first is in a checkpoint too.
const FILES: [(&str, u8); 2] = [("t-0/shared", 0xa1), ("t-0/rescued", 0xb2)];
const FILE_BYTES: usize = 300;

struct World {
    cluster: Cluster,
    writer: Arc<LeaderWriter>,
    now_ms: i64,
}

/// Panics at a wrong outcome.
pub fn run() {
    a_leader_has_gone_on_without_it();
    an_operator_goes_back_to_it();
    a_restore_has_left_it_out();
    it_is_damaged();
    it_arrives_after_its_frame_is_trimmed();
    it_arrives_after_the_claim_and_goes_further();
}

fn upload(mut rescue: EmergencySnapshot, writer: &LeaderWriter) {
    while !rescue.step(writer).unwrap() {}
}

impl World {
    /// The rescue is not uploaded yet. If the database `loses` its frames, the next leader claims in their place.
    fn after_a_take_over(loses: bool) -> (Self, EmergencySnapshot, Arc<LeaderWriter>) {
        let mut cluster = Cluster::new(0, Rates::default());
        cluster.limits.history_ms = HISTORY_MS;
        let (old, _) = cluster.take_over();
        let mut world = Self { cluster, writer: Arc::clone(&old), now_ms: 0 };
        ClusterDisk::new(Arc::clone(&old)).create_dir(Path::new("t-0")).unwrap();
        world.write(FILES[0]);
        world.checkpoint().unwrap();
        let copy = world.cluster.journal.fork();
        world.write(FILES[1]);
        (0..20).for_each(|_| old.confirm().unwrap());
        let rescue = EmergencySnapshot::begin(&old).unwrap();
        if loses {
            world.cluster.journal.go_back_to(&copy);
        }
        let last = world.cluster.journal.positions().pop().unwrap();
        world.lead();
        world.writer.note_predecessor(last).unwrap();
        (world, rescue, old)
    }

    fn write(&self, (path, byte): (&str, u8)) {
        let file = ClusterDisk::new(Arc::clone(&self.writer)).create(Path::new(path)).unwrap();
        file.write_at(&[IoSlice::new(&[byte; FILE_BYTES])], 0).unwrap();
        file.sync_data().unwrap();
        self.writer.confirm().unwrap();
    }

    /// The new leader removes the files, so that only the rescue needs their objects.
    fn lead(&mut self) {
        self.writer = self.cluster.take_over().0;
        let disk = ClusterDisk::new(Arc::clone(&self.writer));
        for name in disk.list(Path::new("t-0")).unwrap() {
            disk.remove(&Path::new("t-0").join(name)).unwrap();
        }
    }

    fn checkpoint(&mut self) -> Result<(), StoreError> {
        self.now_ms += STEP_MS;
        self.cluster.set_time(Now { mono_ms: self.now_ms, wall_ms: self.now_ms });
        let writer = &self.writer;
        let mut checkpoint = CheckpointRun::begin(writer)?;
        let finished = std::iter::repeat_with(|| checkpoint.step(writer).unwrap()).flatten().next().unwrap();
        writer.trim(finished.at)?;
        let mut collection = GarbageCollection::begin(writer, &finished)?;
        while collection.step(writer)?.is_none() {}
        Ok(())
    }

    fn run_for(&mut self, ms: i64) {
        for _ in 0..ms / STEP_MS {
            (0..30).for_each(|_| self.writer.confirm().unwrap());
            self.checkpoint().unwrap();
        }
    }

    fn bucket(&self) -> Bucket {
        Bucket::new(Arc::new(self.cluster.objects.clone()), ID)
    }

    fn fates(&self) -> Vec<SnapshotFate> {
        let passed = passed_rescues(&self.bucket(), Some(&mut self.cluster.journal.fork())).unwrap();
        passed.into_iter().map(|(_, fate)| fate).collect()
    }

    /// Whether the bucket has the bytes of each file.
    fn stored(&self) -> [bool; 2] {
        let has = |bytes: &[u8], byte: u8| bytes.windows(FILE_BYTES).any(|part| part == [byte; FILE_BYTES]);
        FILES.map(|(_, byte)| self.cluster.objects.with(|objects| objects.values().any(|bytes| has(bytes, byte))))
    }

    #[track_caller]
    fn assert_kept(&self, fate: SnapshotFate) {
        assert_eq!((self.fates(), self.stored()), (vec![fate], [true; 2]), "a rescue or its objects are deleted");
        assert_eq!(self.writer.waiting_rescue().is_some(), fate == SnapshotFate::Waiting);
    }

    #[track_caller]
    fn assert_deleted(&self) {
        assert_eq!((self.bucket().rescues().unwrap(), self.stored()), (Vec::new(), [false; 2]), "garbage is kept");
        assert_eq!(self.writer.waiting_rescue(), None);
    }

    fn restore_and_outlast_the_history(&mut self, at_wall_ms: Option<i64>) {
        let restored = self.cluster.restore(at_wall_ms).unwrap();
        assert!(
            at_wall_ms.is_some() || matches!(restored.rescue, EmergencySnapshotUse::PassedOver(_)),
            "a loss is not named"
        );
        self.lead();
        self.run_for(HISTORY_MS);
        self.assert_kept(SnapshotFate::Replaced);
        self.run_for(2 * STEP_MS);
        self.assert_deleted();
    }
}

fn a_leader_has_gone_on_without_it() {
    let (mut world, rescue, old) = World::after_a_take_over(true);
    upload(rescue, &old);
    world.run_for(3 * HISTORY_MS);
    world.assert_kept(SnapshotFate::Waiting);
    world.lead();
    world.run_for(STEP_MS);
    world.assert_kept(SnapshotFate::Waiting);
    world.restore_and_outlast_the_history(None);
}

fn an_operator_goes_back_to_it() {
    let (mut world, rescue, old) = World::after_a_take_over(true);
    upload(rescue, &old);
    world.run_for(3 * HISTORY_MS);
    let objects: Arc<dyn BucketObjects> = Arc::new(world.cluster.objects.clone());
    let states = reachable_states(&objects, None).unwrap().states;
    let listed = states.iter().find(|state| state.kind == RestorePointKind::Rescue).expect("a kept rescue is listed");
    assert_eq!(world.cluster.restore(Some(listed.last_wall_ms)).unwrap().rescue, EmergencySnapshotUse::Used);
    let disk = ClusterDisk::new(world.cluster.take_over().0);
    for (path, byte) in FILES {
        assert_eq!(read_file(&disk, Path::new(path), u64::MAX).unwrap(), [byte; FILE_BYTES]);
    }
}

fn a_restore_has_left_it_out() {
    let (mut world, rescue, old) = World::after_a_take_over(true);
    upload(rescue, &old);
    world.now_ms += STEP_MS;
    world.cluster.set_time(Now { mono_ms: world.now_ms, wall_ms: world.now_ms });
    world.restore_and_outlast_the_history(Some(STEP_MS));
}

fn it_is_damaged() {
    let (mut world, rescue, old) = World::after_a_take_over(true);
    upload(rescue, &old);
    world.cluster.objects.with(|objects| {
        let name = objects.keys().find(|name| name.contains("/rescues/")).unwrap().clone();
        objects.insert(name, "damaged".into());
    });
    world.run_for(2 * HISTORY_MS);
    assert_eq!(world.fates(), [SnapshotFate::Waiting]);
}

/// A leader that was cut off from both services has lost nothing, so nobody must be alarmed.
fn it_arrives_after_its_frame_is_trimmed() {
    let (mut world, rescue, old) = World::after_a_take_over(false);
    world.run_for(4 * STEP_MS);
    assert!(world.cluster.journal.positions()[0].number > rescue.at().number);
    upload(rescue, &old);
    world.lead();
    assert_eq!(world.fates(), [SnapshotFate::Needless]);
    world.run_for(2 * HISTORY_MS);
    world.assert_deleted();
}

fn it_arrives_after_the_claim_and_goes_further() {
    let (mut world, rescue, old) = World::after_a_take_over(true);
    upload(rescue, &old);
    assert!(world.checkpoint().is_err_and(|error| error.why().contains(BEHIND)), "a leader goes on behind the bucket");
    assert!(world.cluster.journal.halted().is_some());
}
