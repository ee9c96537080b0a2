//! What cluster mode needs of a database and of a bucket. All calls block, and each ends within a bounded time.

use std::ops::Range;

use bytes::Bytes;

pub use oncelog_store::error::{Outage, Unavailable};

pub use crate::services::halt::HaltReason;

/// Identifies a frame of the journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct FramePosition {
    /// One more than that of the frame before.
    pub number: i64,
    /// The random number of the process that formed the frame.
    pub writer: i64,
    /// Modulo 3, the table that holds the frame's successor. Two successors therefore always collide.
    pub lap: i64,
}

/// A frame as the database stores it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FrameRow {
    pub at: FramePosition,
    pub body: Bytes,
}

/// The extent of a journal, which is never empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JournalBounds {
    pub first: FramePosition,
    pub last: FramePosition,
    /// The space that its tables take.
    pub bytes: u64,
}

/// The cluster that a database belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterIdentity {
    pub id: String,
    pub halted: Option<HaltReason>,
}

/// A broker's description of itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RosterRow {
    pub node: i32,
    pub writer: i64,
    pub body: Bytes,
}

/// The members that have announced themselves within [`MEMBER_MS`] by the database's clock, by node id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerRoster {
    pub members: Vec<RosterRow>,
    /// The rows that have expired or were withdrawn, and are not forgotten yet.
    pub absent: Vec<RosterRow>,
    pub halted: Option<HaltReason>,
    /// Whether commits wait for a standby, as far as the server's settings tell.
    pub has_synchronous_standby: bool,
    pub timeline: DatabaseTimeline,
}

/// Tells a database from one that may lack its last commits. A restart keeps it, and a promotion or a recovery from a backup
/// changes it. A part that the server does not tell is 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DatabaseTimeline {
    /// PostgreSQL's system identifier.
    pub system: i64,
    pub number: i64,
}

pub const MEMBER_MS: i64 = 5_000;
/// [`SharedJournal::read`] returns at most this much, or one frame.
pub const READ_BYTES: usize = 8 << 20;

/// One connection to the journal: a chain of frames in a ring of three tables. After `Unavailable`, the change that a call
/// asked for may have happened, or may still happen. The next call connects again.
pub trait SharedJournal: Send {
    /// Compares the servers again, if it chooses among several, because the journal may go on on another one. If so, the
    /// next call fails.
    fn look_for_primary(&mut self) {}

    /// Returns `None` if the database holds no cluster.
    fn identity(&mut self) -> Result<Option<ClusterIdentity>, Unavailable>;

    /// Creates the cluster with its first frame in one transaction, unless the database holds one. The frame goes into the
    /// table of its own lap.
    fn create(&mut self, id: &str, first: &FrameRow) -> Result<(), Unavailable>;

    /// Like [`create`](Self::create), but replaces whatever cluster is there, with its members and its halt.
    fn recreate(&mut self, id: &str, first: &FrameRow) -> Result<(), Unavailable>;

    /// Appends `row` if the journal contains `after` and that has no successor. True *confirms* the row and all before it:
    /// they survive a fail-over. An append of which that is uncertain is `Unavailable`.
    fn append(&mut self, after: FramePosition, row: &FrameRow) -> Result<bool, Unavailable>;

    /// Returns the first rows above `after`'s number in the table of its successor, in order. They may be unconfirmed, and
    /// the caller checks that they continue `after`.
    fn read(&mut self, after: FramePosition) -> Result<Vec<FrameRow>, Unavailable>;

    fn contains(&mut self, at: FramePosition) -> Result<bool, Unavailable>;

    fn bounds(&mut self) -> Result<JournalBounds, Unavailable>;

    /// Empties the table that follows the one of `at`'s successor, and returns whether it did. It does not if the journal
    /// lacks `at`, if the table has a row of `at`'s lap or a later one, or if the table is in use.
    fn trim(&mut self, at: FramePosition) -> Result<bool, Unavailable>;

    /// Renews the member's row, and returns all members. The row of another writer is replaced only if it has expired or the
    /// caller `leads`. Without `me`, this only reads.
    fn announce(&mut self, me: Option<&RosterRow>, leads: bool) -> Result<BrokerRoster, Unavailable>;

    /// Lets the row of a member that has stopped expire now, unless another writer has it.
    fn withdraw(&mut self, node: i32, writer: i64) -> Result<(), Unavailable>;

    /// If a row has expired, removes it, or replaces its body by `trace`. It stays expired then.
    fn forget(&mut self, node: i32, trace: Option<&[u8]>) -> Result<(), Unavailable>;

    /// Halts the cluster. An earlier reason is kept.
    fn halt(&mut self, halt: &HaltReason) -> Result<(), Unavailable>;
}

/// An object in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedObject {
    /// The name within the listed folder.
    pub name: String,
    pub bytes: u64,
}

/// The objects below the configured prefix. A finished `put` is durable, and every later call sees it.
pub trait BucketObjects: Send + Sync {
    fn put(&self, name: &str, bytes: Bytes) -> Result<(), Unavailable>;

    /// Returns the object or a range of it, which is cut short where the object ends. `None` means that the bucket exists
    /// and certainly lacks the object.
    fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Unavailable>;

    /// Returns all objects in a folder, such as `id/data`, sorted by name.
    fn list(&self, folder: &str) -> Result<Vec<ListedObject>, Unavailable>;

    /// Returns the first `most` objects of [`list`](Self::list) whose names sort above `after`. The folder must
    /// have no others in it.
    fn list_after(&self, folder: &str, after: &str, most: usize) -> Result<Vec<ListedObject>, Unavailable> {
        Ok(self.list(folder)?.into_iter().filter(|object| object.name.as_str() > after).take(most).collect())
    }

    /// Returns the sorted names of the top-level folders that hold objects.
    fn folders(&self) -> Result<Vec<String>, Unavailable>;

    /// An object that does not exist is no error.
    fn delete(&self, names: &[String]) -> Result<(), Unavailable>;

    /// Whether the last upload has shown that the bucket keeps deleted objects as old versions.
    fn keeps_versions(&self) -> bool {
        false
    }

    /// Returns a number that changes with keys that come from files, or says why those are unusable.
    fn keys_fingerprint(&self) -> Result<u64, String> {
        Ok(0)
    }
}
