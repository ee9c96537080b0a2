//! Exports and adoptions for `files.rs`, with failing calls. A command that fails is repeated by a new process.

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use oncelog_cluster::{JournalFollower, LeaderWriter, NodeAdoption, RestoreRequest};
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::mem_disk::MemDisk;
use oncelog_store::names::META;

use super::{Cluster, ID, Rates};
use crate::sizes::small_disk;

#[derive(Clone)]
pub(super) struct Files {
    disk: MemDisk,
    paths: Vec<String>,
}

/// Returns `None` if a call has failed.
pub(super) fn export(cluster: &mut Cluster) -> Option<Files> {
    let (disk, process) = (small_disk(), cluster.process());
    match oncelog_cluster::export(&process.setup(), None, &disk, &|_| {}) {
        Ok(exported) => Some(Files { disk, paths: exported.paths.into_iter().filter(|path| path != META).collect() }),
        Err(StoreError::Busy(_)) => None,
        Err(error) => panic!("an export fails: {error}"),
    }
}

/// Returns the first leader of the new cluster.
pub(super) fn adopt(seed: u64, draft: Option<&Files>, files: &Files) -> Arc<LeaderWriter> {
    let mut cluster = Cluster::new(seed, Rates { database_faults: 3, bucket_faults: 2, ..Rates::default() });
    if let Some(draft) = draft {
        while try_adopt(&mut cluster, draft, true).is_err() {}
        assert!(!is_served(&mut cluster), "a draft is served");
        let forced = RestoreRequest { skips_leader_check: true, accepts_loss: true, ..RestoreRequest::default() };
        let restored = oncelog_cluster::restore(&cluster.fork_bucket().process().setup(), forced, &|_| {});
        assert!(restored.is_err_and(|error| error.to_string().contains("the draft")), "a draft is restored");
        if cluster.dice.once_in(4) {
            cluster.journal.clear();
        }
    }
    // The last call can take effect although its answer is lost.
    while try_adopt(&mut cluster, files, false).is_err() && !is_served(&mut cluster) {}
    cluster.calm();
    let (writer, _) = cluster.take_over();
    let refusal = try_adopt(&mut cluster, files, false).expect_err("a cluster is adopted over");
    assert!(refusal.contains("not a draft of this data"), "{refusal}");
    writer
}

fn try_adopt(cluster: &mut Cluster, files: &Files, is_draft: bool) -> Result<(), String> {
    let process = cluster.process();
    let (name, setup) = (Path::new(META), process.setup());
    let meta = files.disk.content(name).unwrap();
    process.cache.create(name).and_then(|file| file.write_at(&[IoSlice::new(&meta)], 0)).unwrap();
    for _ in 0..cluster.dice.roll(8) {
        cluster.journal.inject(oncelog_cluster::memory::JournalFault::Pass);
        (0..4).for_each(|_| cluster.objects.inject(oncelog_cluster::memory::BucketFault::Pass));
    }
    cluster.inject_faults();
    let adoption = NodeAdoption { cluster_id: ID, disk: &files.disk, paths: &files.paths, is_draft, loss: None };
    let adopted = oncelog_cluster::adopt(&setup, &adoption, &|_| {});
    cluster.journal.clear_faults();
    cluster.objects.clear_faults();
    match adopted {
        Ok(_) => Ok(()),
        Err(StoreError::Busy(why)) => Err(why),
        Err(error) => panic!("an adoption fails: {error}"),
    }
}

/// Whether a broker would find adopted data, and no halt.
fn is_served(cluster: &mut Cluster) -> bool {
    let has_root = cluster.journal.positions().last().is_some_and(|at| at.number > 0);
    has_root && cluster.journal.halted().is_none() && JournalFollower::start(&cluster.process().setup()).is_ok()
}
