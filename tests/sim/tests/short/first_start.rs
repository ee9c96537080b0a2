//! The first startup builds `meta.db` without SQLite's own protection against crashes.

use std::path::Path;
use std::sync::Arc;

use oncelog_engine::dice::seeds;
use oncelog_sim::sizes::small_disk;
use oncelog_sim::vfs;
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::journal;
use oncelog_store::mem_disk::{MemDisk, PowerCut};
use oncelog_store::meta::MetaDb;
use oncelog_store::space::{DiskSpace, SpaceLimits};

/// Returns the cluster id that the directory has afterwards.
fn start(disk: &MemDisk, cluster_id: &str, journal_id: u64) -> Result<String, StoreError> {
    vfs::mount("first-start", disk);
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    let (mut meta, boot, _) = MetaDb::open(&disk, Path::new("/first-start"), cluster_id, 0)?;
    journal::start(&disk, &DiskSpace::new(Arc::clone(&disk), SpaceLimits::OFF), &mut meta, journal_id, 1 << 20)?;
    Ok(boot.cluster_id)
}

#[test]
fn a_crash_at_any_change_of_the_first_startup_leaves_a_directory_that_starts() {
    let whole = small_disk();
    start(&whole, "first", 1).unwrap();
    let changes = whole.power().spent();
    assert_eq!(start(&whole.crash(PowerCut::LoseAll), "second", 2).unwrap(), "first");
    for change in 0..changes {
        let disk = small_disk();
        disk.power().off_after(change);
        drop(start(&disk, "first", 1));
        let cuts = [PowerCut::LoseAll, PowerCut::LoseNothing].into_iter().chain(seeds(8).map(PowerCut::Seed));
        for (at, left) in cuts.map(|cut| disk.crash(cut)).chain([disk.killed()]).enumerate() {
            let cluster_id = start(&left, "second", 2).unwrap_or_else(|error| panic!("{change}, {at}: {error}"));
            assert!(!left.exists(Path::new("meta.db.tmp")).unwrap(), "{change}, {at}");
            let again = start(&left.crash(PowerCut::LoseAll), "third", 3);
            assert_eq!(again.unwrap(), cluster_id, "{change}, {at}");
        }
    }
}
