//! Cluster mode: the broker's files and rows live in a database and a bucket, and the local disk is only a cache.
//!
//! This crate must not be async, read a clock, or know which database and bucket it runs on.
//!
//! Every change to a partition's files, and every commit of the coordinator, is an *entry* of one journal in the database.
//! Every prefix of that journal is a state that a power cut could leave, so a take-over is ordinary recovery.
//!
//! | Folder | Job |
//! |---|---|
//! | `services` | The database and the bucket, both also in memory, and the checks that they are the right ones |
//! | `journal` | Encoding, appending, confirming and following frames; the leader's [`Disk`] and `CoordinatorStore` |
//! | `state` | A broker's copy of the files and rows, which changes only by applying entries |
//! | `cache` | The bytes on the local disk, and the view on which a follower opens a log |
//! | `checkpoints` | Moving bytes to the bucket, keeping earlier states, and deleting what is no longer needed |
//! | `gaps` | Giving up the records whose objects are gone |
//! | `members` | What brokers tell each other, and where they disagree |
//! | `restore` | Starting over from the bucket, what a leader leaves there for that, and moving a single node's files in and out |
//!
//! Nothing here starts a thread, except for parallel transfers. `runtime/cluster` says when each step is due.
//!
//! `README.md` in this folder has the terms and the invariants, and names the files of each operation.

mod cache;
mod checkpoints;
mod gaps;
mod journal;
pub mod members;
mod restore;
mod services;
mod sizes;
mod state;

use std::path::PathBuf;
use std::sync::Arc;

pub use cache::scrub::CacheScrub;
pub use cache::view::{CachedLogView, VIEW_SETTINGS, ViewFreshness};
pub use cache::warming::CacheWarmer;
pub use checkpoints::checkpoint::{CheckpointRun, FinishedCheckpoint};
pub use checkpoints::emergency_snapshots::{SnapshotFate, passed_rescues};
pub use checkpoints::garbage::{CollectedGarbage, GarbageCollection};
pub use checkpoints::inventory::ObjectInventory;
pub use checkpoints::lifetime::{RecordRetention, RetentionLookup};
pub use checkpoints::purge::{BucketPurge, NextPurgeStep};
pub use gaps::LogRepair;
pub use journal::bulk::PendingUploadObject;
pub use journal::chain::REPAIR_MS;
pub use journal::disk::ClusterDisk;
pub use journal::evidence::{BEHIND, DatabaseBehind, JournalEvidence};
pub use journal::follower::{ClaimResult, JoinError, JournalFollower, PolledFrames};
pub use journal::format::{FORMAT, FileNumber, RetainedCheckpoint, outdated_format};
pub use journal::rows::ClusterRows;
pub use journal::writer::{DEPOSED, LeaderWriter};
pub use restore::adopt::{AdoptedBytes, NodeAdoption, adopt};
pub use restore::emergency_snapshot::EmergencySnapshot;
pub use restore::export::{ExportedBackup, export};
pub use restore::heartbeat_objects::{HeartbeatObject, HeartbeatWriter, LeaderIntervals};
pub use restore::listing::{RestorePoint, RestorePointKind, RestorePoints, reachable_states};
pub use restore::replica::{BucketReplicaState, CompleteCheckpoint, inspect_replica};
pub use restore::{
    AccessChanges, EmergencySnapshotUse, PartitionLoss, RestoreFencing, RestorePreview, RestoreRequest, RestoreResult,
    leave, preview, restore, restore_into, timestamp,
};
pub use services::bucket::{Bucket, BucketUsage};
#[cfg(any(test, feature = "testing"))]
pub use services::memory;
pub use services::{backend, findings};
pub use sizes::ClusterSizes;
pub use state::notes::{PossibleLoss, PurgeNote, TakeoverDoubt};
pub use state::replicated_state::{ReplicatedState, StateCounts};

use backend::{BucketObjects, SharedJournal};
use members::BrokerContact;
use oncelog_engine::Now;
use oncelog_store::disk::Disk;

/// A command repeats a failed call no sooner than this, so a quicker answer shows that there was no outage.
pub const FIRST_RETRY_MS: u64 = 500;

/// The time, as the caller knows it.
pub trait ClusterTiming: Send + Sync {
    fn now(&self) -> Now;
    /// The monotonic time, for measurements.
    fn mono_us(&self) -> i64 {
        self.now().mono_ms.saturating_mul(1_000)
    }
    /// Waits before a retry.
    fn pause(&self, ms: u64);
}

/// How far a command has come.
#[derive(Debug, Clone, Copy)]
pub enum CommandProgress<'a> {
    /// What it is doing, perhaps with a count after a colon.
    Stage(&'a str),
    Bytes {
        doing: &'a str,
        done: u64,
        total: u64,
    },
}

/// Opens another connection to the database.
pub type ConnectDatabase = Arc<dyn Fn() -> Box<dyn SharedJournal> + Send + Sync>;

/// Everything that one process needs to take part in a cluster.
#[derive(Clone)]
pub struct ClusterSetup {
    pub connect: ConnectDatabase,
    pub objects: Arc<dyn BucketObjects>,
    /// The cache's folder, which must be empty.
    pub cache: Arc<dyn Disk>,
    /// The path under which SQLite finds that folder.
    pub cache_root: PathBuf,
    pub timing: Arc<dyn ClusterTiming>,
    pub node: i32,
    /// A random number above 0 that no other process has.
    pub writer: i64,
    /// The id of the cluster if this process is the one to create it.
    pub fresh_id: String,
    pub limits: ClusterLimits,
    pub sizes: ClusterSizes,
    /// The highest format that this release knows.
    pub format: u8,
    /// `None` for a command, which is no member.
    pub contact: Option<BrokerContact>,
    /// Whether threads run [`ReplicatedState::run_downloads`]. Otherwise each read downloads for itself.
    pub has_download_threads: bool,
}

#[derive(Debug, Clone, Copy)]
pub struct ClusterLimits {
    pub cache_bytes: u64,
    pub journal_bytes: u64,
    /// The memory for copies of the newest frames.
    pub copies_bytes: usize,
    pub history_ms: i64,
    /// Large appends beyond this rate go to the bucket.
    pub database_bytes_per_second: u64,
    pub transfers: TransferLimits,
}

/// What a process may spend on requests to the bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransferLimits {
    pub download_threads: usize,
    /// The memory for running downloads. A larger one runs alone.
    pub download_bytes: u64,
    /// The memory for the pages that were read last.
    pub page_bytes: u64,
    /// Each holds an object of appends in memory.
    pub upload_threads: usize,
}

impl TransferLimits {
    pub fn within(memory_bytes: u64) -> Self {
        let threads = |bytes_each: u64| cache::chunks::as_usize(memory_bytes / bytes_each);
        Self {
            download_threads: threads(8 << 20).clamp(4, 32),
            download_bytes: (memory_bytes / 8).clamp(8 << 20, 128 << 20),
            page_bytes: (memory_bytes / 64).clamp(1 << 20, 16 << 20),
            upload_threads: threads(32 << 20).clamp(4, 16),
        }
    }
}

#[cfg(test)]
mod tests;
