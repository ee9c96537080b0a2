//! Copies of the bucket, and the loss of the database, for the restores of `run/restores.rs`.

use oncelog_cluster::memory::MemObjects;
use oncelog_runtime::harness::Harness;
use oncelog_store::StoreError;

use super::{Cluster, Did, KILLED};

/// A checkpoint that takes more steps than this, because of faults, is no backup.
const STEPS_MAX: usize = 400;

pub struct BucketCopy(pub(super) MemObjects);

impl Cluster {
    /// Takes a checkpoint of the present, and copies the bucket. Returns `None` if a fault prevents that.
    pub(crate) fn copy_bucket(&mut self, harness: &mut Harness) -> Option<BucketCopy> {
        self.set_time(harness.now);
        let mut is_cut = false;
        for _ in 0..STEPS_MAX {
            match self.leader().upkeep(true) {
                Ok(Did::Cut) => is_cut = true,
                Ok(Did::Collect(..) | Did::Other) => {}
                Err(StoreError::Busy(_)) => return None,
                Err(error) => {
                    harness.fail(&error.to_string());
                    return None;
                }
            }
            if is_cut && self.leader().checkpoint.is_none() {
                return Some(BucketCopy(self.objects.fork()));
            }
        }
        None
    }

    /// Stops all brokers, drops the database, and restores from the bucket or from a copy of it.
    pub(crate) fn lose_database(&mut self, copy: Option<&BucketCopy>) {
        for leader in self.leader.take().into_iter().chain(self.zombies.drain(..)) {
            leader.writer.end(KILLED);
        }
        self.followers.clear();
        self.reading.forget();
        self.journal.clear();
        if let Some(BucketCopy(objects)) = copy {
            self.objects = objects.fork();
        }
        self.restore(None).expect("the bucket has a checkpoint");
    }
}
