//! Topics are deleted between appends, checkpoints, take-overs and faults of both back ends.
//!
//! For the whole history, the time of each confirmed deletion must give exactly the state before it, from the bucket alone.

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use oncelog_cluster::{ClusterDisk, ClusterRows, LeaderWriter, export};
use oncelog_engine::coordinator::rows::{ChangedRows, IdCounters, RowKey, RowValue};
use oncelog_engine::{Now, TopicId};
use oncelog_store::StoreError;
use oncelog_store::disk::{Disk, read_file};
use oncelog_store::meta::CoordinatorStore;

use super::{Cluster, Did, Rates};
use crate::sizes::small_disk;
use crate::vfs;

const STEPS: usize = 500;
/// Longer than a run, in which checkpoints get old enough to be thinned out.
const HISTORY_MS: i64 = 86_400_000;
const LOG: &str = "t-0/0.log";

#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct State {
    /// The topic's one file, which its deletion replaces with an empty one.
    log: Vec<u8>,
    /// A row.
    counter: i64,
}

struct World {
    cluster: Cluster,
    now: Now,
    disk: ClusterDisk,
    rows: ClusterRows,
    sent: State,
    /// The time of each deletion, and the state before it.
    deletions: Vec<(i64, State)>,
}

/// Panics on a violation. Returns the number of deletions that it has undone.
pub fn run(seed: u64) -> usize {
    vfs::begin_again();
    let rates = Rates {
        checkpoints: 3,
        evictions: 10,
        followers: 5,
        database_faults: 30,
        bucket_faults: 20,
        zombies: 3,
        ..Rates::default()
    };
    let mut cluster = Cluster::new(seed, rates);
    cluster.limits.history_ms = HISTORY_MS;
    let (writer, _) = cluster.take_over();
    let disk = ClusterDisk::new(Arc::clone(&writer));
    disk.create_dir(Path::new("t-0")).and_then(|()| disk.create(Path::new(LOG))).unwrap();
    let rows = ClusterRows::open(&writer).unwrap().0;
    let mut world = World { cluster, now: Now::default(), disk, rows, sent: State::default(), deletions: Vec::new() };
    // A broker serves only once there is a checkpoint.
    world.finish_checkpoint();
    (0..STEPS).for_each(|_| world.step());
    world.cluster.calm();
    for _ in 0..3 {
        world.pass(700_000);
        world.finish_checkpoint();
    }
    world.deletions.iter().for_each(|(wall_ms, state)| world.check(*wall_ms, state));
    world.deletions.len()
}

impl World {
    fn pass(&mut self, ms: i64) {
        self.now.wall_ms += ms;
        self.cluster.set_time(self.now);
    }

    fn writer(&mut self) -> Arc<LeaderWriter> {
        Arc::clone(&self.cluster.leader().writer)
    }

    /// Many steps share their millisecond.
    fn step(&mut self) {
        let ms = self.cluster.dice.pick(&[0, 0, 0, 1, 20_000]);
        self.pass(ms);
        match self.cluster.dice.roll(60) {
            0 | 1 => self.delete(),
            2 => self.take_over(),
            3 | 4 => assert!(matches!(self.writer().save_deletions(), Ok(_) | Err(StoreError::Busy(_)))),
            5..=9 => self.commit(ChangedRows::default()),
            10..=19 => self.append(),
            _ => drop(self.cluster.step().unwrap()),
        }
    }

    fn finish_checkpoint(&mut self) {
        while !matches!(self.cluster.step().unwrap(), Did::Collect(..)) {}
    }

    fn commit(&mut self, mut rows: ChangedRows) {
        self.sent.counter += 1;
        let ids = IdCounters { producer_ids_end: 0, next_producer_id: 0, next_part: self.sent.counter };
        rows.put(RowKey::IdCounters, Some(RowValue::IdCounters(ids)));
        self.rows.commit(&rows).unwrap();
    }

    fn append(&mut self) {
        let dice = &mut self.cluster.dice;
        let bytes: Vec<u8> = (0..dice.roll(400)).map(|_| dice.draw().to_le_bytes()[0]).collect();
        let file = self.disk.open(Path::new(LOG)).unwrap();
        file.write_at(&[IoSlice::new(&bytes)], self.sent.log.len() as u64).unwrap();
        if self.cluster.dice.once_in(3) {
            self.cluster.step_upload();
        }
        file.sync_data().unwrap();
        self.sent.log.extend(bytes);
    }

    fn delete(&mut self) {
        let before = self.sent.clone();
        let mut rows = ChangedRows::default();
        rows.put(RowKey::Topic(TopicId([1; 16])), None);
        self.commit(rows);
        self.deletions.push((self.rows.before_deletion_wall_ms().unwrap(), before));
        self.disk.create(Path::new(LOG)).unwrap();
        self.sent.log.clear();
    }

    /// A take-over lasts longer than the deletions of one millisecond can put the leader's time ahead.
    fn take_over(&mut self) {
        self.writer().confirm().unwrap();
        self.pass(100);
        let (writer, _) = self.cluster.take_over();
        self.rows = ClusterRows::open(&writer).unwrap().0;
        self.disk = ClusterDisk::new(writer);
    }

    fn check(&self, wall_ms: i64, expected: &State) {
        let mut alone = self.cluster.fork_bucket();
        let files = small_disk();
        let exported = export(&alone.process().setup(), Some(wall_ms), &files, &|_| {}).unwrap();
        assert_eq!(exported.wall_ms, wall_ms, "the state before a deletion is not saved");
        assert_eq!(files.content(Path::new(LOG)).unwrap(), expected.log, "the export as of {wall_ms}");
        alone.restore(Some(wall_ms)).unwrap();
        let (writer, _) = alone.take_over();
        let counter = writer.replicated_state().rows().unwrap().id_counters.next_part;
        let log = read_file(&ClusterDisk::new(writer), Path::new(LOG), u64::MAX).unwrap();
        assert_eq!(&State { log, counter }, expected, "the restore as of {wall_ms}");
    }
}
