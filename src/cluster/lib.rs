//! Cluster mode: the broker's files and rows live in a database and a bucket, and the local disk is only a cache.
//!
//! This crate must not be async, read a clock, or know which database and bucket it runs on.
//!
//! Every change to a partition's files, and every commit of the coordinator, is an *entry* of one journal in the database.
//! Every prefix of that journal is a state that a power cut could leave, so a take-over is ordinary recovery.
//!
//! | Files | Job |
//! |---|---|
//! | `backend`, `memory`, `bucket` | The database and the bucket; both in memory; the names of a cluster's objects |
//! | `format`, `manifest` | The encodings of frames and of checkpoints |
//! | `layers`, `pages` | What checkpoints share: records that have not changed, and long lists of pieces |
//! | `mirror`, `directory`, `file`, `spans` | A broker's copy of the state, which changes only by applying entries |
//! | `cache`, `reading`, `downloads`, `eviction`, `warming` | The bytes on the local disk |
//! | `view` | The disk on which a follower opens a log |
//! | `bulk` | Appends and compacted files that go to the bucket, past the database |
//! | `witness` | Checking that the bucket is not an empty mount point or a stale copy |
//! | `members`, `settings`, `differences` | What brokers tell each other, and where they disagree |
//! | `chain`, `follower`, `writer` | Appending and its repair; reading and claiming; queueing and confirming |
//! | `disk`, `rows` | The leader's [`Disk`] and `CoordinatorStore` |
//! | `checkpoint`, `cut`, `packing`, `history`, `garbage`, `restore` | Moving bytes to the bucket, deleting them there, and starting over from it |
//! | `tails` | Keeping the state before a topic's deletion, and going back to it |
//! | `signs`, `rescue`, `unconfirmed` | What a leader leaves in the bucket for a restore: that it lives, and its confirmed state |
//! | `adopt`, `export` | Moving a single node's files in and out |
//!
//! Nothing here starts a thread, except for parallel transfers. `runtime/cluster` says when each step is due.

mod adopt;
pub mod backend;
mod bucket;
mod bulk;
mod cache;
mod chain;
mod checkpoint;
mod cut;
pub mod differences;
mod directory;
mod disk;
mod downloads;
mod eviction;
mod export;
mod file;
pub mod findings;
mod follower;
mod format;
mod garbage;
mod halt;
mod history;
mod layers;
mod manifest;
pub mod members;
#[cfg(any(test, feature = "testing"))]
pub mod memory;
mod mirror;
mod packing;
mod pages;
mod reading;
mod rescue;
mod restore;
mod rows;
pub mod settings;
mod signs;
mod sizes;
mod spans;
mod tails;
mod unconfirmed;
mod view;
mod warming;
mod witness;
mod writer;

use std::path::PathBuf;
use std::sync::Arc;

pub use adopt::{Adopted, Adoption, adopt};
pub use bucket::{Bucket, BucketUsage};
pub use bulk::Pack;
pub use chain::REPAIR_MS;
pub use checkpoint::{Checkpoint, Finished};
pub use disk::ClusterDisk;
pub use export::{Exported, export};
pub use follower::{Claimed, Follower, JoinError, Polled};
pub use format::{FORMAT, FileNumber, Retained};
pub use garbage::{Collected, Collection};
pub use mirror::{Counts, Mirror};
pub use rescue::Rescue;
pub use restore::{Fenced, Loss, Preview, RescueUse, RestoreRequest, Restored, leave, preview, restore, restore_into};
pub use rows::ClusterRows;
pub use signs::{Pace, Sign, Signer};
pub use sizes::Sizes;
pub use view::{Freshness, VIEW_SETTINGS, View};
pub use warming::Warmer;
pub use writer::{DEPOSED, Writer};

use backend::{Objects, SharedJournal};
use members::Contact;
use oncelog_engine::Now;
use oncelog_store::disk::Disk;

/// A command repeats a failed call no sooner than this, so a quicker answer shows that there was no outage.
pub const FIRST_RETRY_MS: u64 = 500;

/// The time, as the caller knows it.
pub trait Timing: Send + Sync {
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
pub enum Progress<'a> {
    /// What it is doing, perhaps with a count after a colon.
    Stage(&'a str),
    Bytes {
        doing: &'a str,
        done: u64,
        total: u64,
    },
}

/// Opens another connection to the database.
pub type Connect = Arc<dyn Fn() -> Box<dyn SharedJournal> + Send + Sync>;

/// Everything that one process needs to take part in a cluster.
#[derive(Clone)]
pub struct Setup {
    pub connect: Connect,
    pub objects: Arc<dyn Objects>,
    /// The cache's folder, which must be empty.
    pub cache: Arc<dyn Disk>,
    /// The path under which SQLite finds that folder.
    pub cache_root: PathBuf,
    pub timing: Arc<dyn Timing>,
    pub node: i32,
    /// A random number above 0 that no other process has.
    pub writer: i64,
    /// The id of the cluster if this process is the one to create it.
    pub fresh_id: String,
    pub limits: Limits,
    pub sizes: Sizes,
    /// The highest format that this release knows.
    pub format: u8,
    /// `None` for a command, which is no member.
    pub contact: Option<Contact>,
    /// Whether threads run [`Mirror::run_downloads`]. Otherwise each read downloads for itself.
    pub has_download_threads: bool,
}

#[derive(Debug, Clone, Copy)]
pub struct Limits {
    pub cache_bytes: u64,
    pub journal_bytes: u64,
    /// The memory for copies of the newest frames.
    pub copies_bytes: usize,
    pub history_ms: i64,
    /// Large appends beyond this rate go to the bucket.
    pub database_bytes_per_second: u64,
    pub transfers: Transfers,
}

/// What a process may spend on requests to the bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Transfers {
    pub download_threads: usize,
    /// The memory for running downloads. A larger one runs alone.
    pub download_bytes: u64,
    /// The memory for the pages that were read last.
    pub page_bytes: u64,
    /// Each holds an object of appends in memory.
    pub upload_threads: usize,
}

impl Transfers {
    pub fn within(memory_bytes: u64) -> Self {
        let threads = |bytes_each: u64| cache::as_usize(memory_bytes / bytes_each);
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
