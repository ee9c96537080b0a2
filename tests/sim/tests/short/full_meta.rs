//! `meta.db` on a disk without a free byte. Only the simulated disk can be that full for SQLite too.

use std::path::Path;
use std::sync::Arc;

use oncelog_engine::PartitionId;
use oncelog_engine::coordinator::offsets::StoredOffset;
use oncelog_engine::coordinator::rows::{ChangedRows, RowKey, RowValue};
use oncelog_engine::txn::ConsumerOffset;
use oncelog_sim::sizes::small_disk;
use oncelog_sim::vfs;
use oncelog_store::disk::Disk;
use oncelog_store::journal;
use oncelog_store::mem_disk::MemDisk;
use oncelog_store::meta::{CoordinatorStore, MetaDb, StoreWithReserve};
use oncelog_store::space::{DiskSpace, SpaceLimits};

const PARTS: i64 = 3_000;

fn offsets(parts: impl Iterator<Item = i64>, offset: i64) -> ChangedRows {
    let mut rows = ChangedRows::default();
    for part in parts {
        let position = ConsumerOffset { offset, leader_epoch: -1, metadata: String::new() };
        let stored =
            StoredOffset { last_move: Default::default(), order: 1, position, at_wall_ms: 0, expires_wall_ms: None };
        rows.put(RowKey::Offset("g".into(), PartitionId(part)), Some(RowValue::Offset(stored)));
    }
    rows
}

/// Returns the store, and the sum of its offsets.
fn start(disk: &MemDisk, journal_id: u64) -> (Box<StoreWithReserve>, i64) {
    // Tests run side by side, each on a thread with its name.
    let mount = std::thread::current().name().unwrap().replace("::", "-");
    vfs::mount(&mount, disk);
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    let (mut meta, ..) = MetaDb::open(&disk, &Path::new("/").join(mount), "cluster", 0).unwrap();
    let space = Arc::new(DiskSpace::new(Arc::clone(&disk), SpaceLimits::OFF));
    let rows = journal::start(&disk, &space, &mut meta, journal_id, 1 << 20).unwrap().rows;
    let sum = rows.offsets.iter().map(|(_, stored)| stored.position.offset).sum();
    (Box::new(StoreWithReserve::new(Box::new(meta), space, Box::new(|| false))), sum)
}

/// A fold writes the pages of several commits, for which the write-ahead log is too short here.
#[test]
fn commits_that_overwrite_rows_and_the_shutdown_need_no_space() {
    let disk = small_disk();
    let mut store = start(&disk, 1).0;
    // The slots get their pages, and the large commit folds them.
    (0..5).for_each(|part| assert!(store.commit(&offsets(part..=part, 0)).is_ok()));
    store.commit(&offsets(0..PARTS, 0)).unwrap();
    store.close().unwrap();
    let mut store = start(&disk, 2).0;
    // The first commit creates all slots, and the second makes the log long enough for one of the commits below.
    store.commit(&offsets(0..15, 0)).unwrap();
    assert!(store.reuse_wal().unwrap());
    store.commit(&offsets(0..20, 0)).unwrap();
    disk.set_capacity(disk.used_bytes());
    for number in 0..24 {
        let on_different_pages = [0, PARTS / 2].map(|first| first + number * 40);
        store.commit(&offsets(on_different_pages.into_iter(), 1)).unwrap_or_else(|error| panic!("{number}: {error}"));
    }
    store.close().unwrap();
    disk.set_capacity(u64::MAX);
    assert_eq!(start(&disk, 3).1, 2 * 24);
}

/// A new slot makes the database grow, after which no checkpoint fits and the write-ahead log cannot be reused.
#[test]
fn a_full_disk_gets_no_new_slots() {
    let disk = small_disk();
    let mut store = start(&disk, 1).0;
    store.commit(&offsets(0..20, 0)).unwrap();
    assert!(store.reuse_wal().unwrap());
    disk.set_capacity(disk.used_bytes());
    for number in 1..=24 {
        store.commit(&offsets(0..1, number)).unwrap_or_else(|error| panic!("{number}: {error}"));
    }
    store.close().unwrap();
    disk.set_capacity(u64::MAX);
    assert_eq!(start(&disk, 2).1, 24);
}
