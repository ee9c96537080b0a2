//! A partition's owner: takes messages in order, admits batches and markers, writes once, answers when it is on disk.
//!
//! A plain value that its thread drives; nothing in it waits. What a turn wrote is *published* (high watermark, last stable
//! offset) only when synced, and only after that do answers leave: a reader who asks after an answer finds
//! what it promised.

mod checkpoint;
pub mod lifecycle;
pub mod load;
pub mod published;
mod room;
mod traffic;
mod trim;
pub mod turn;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::config::Durability;
use crate::engine::log::Incarnations;
use crate::engine::partition::{Grant, Partition};
use crate::engine::{Now, Offset, PartitionId};
use crate::runtime::backup::Backups;
use crate::runtime::events::Events;
use crate::runtime::group_commit::GroupCommit;
use crate::runtime::messages::{Outgoing, PartitionConfig};
use crate::store::StoreError;
use crate::store::journal::SMALL_BYTES;
use crate::store::log::{Log, SyncJob};
use crate::store::space::Space;
use checkpoint::UnverifiedBytes;
pub use checkpoint::UnverifiedTotal;
use published::{OldestOpen, Published, SharedPartition};
use room::MemoryState;
use traffic::TrafficCounter;

/// Bytes after a recovery point from which a partition makes another one, sooner where all together owe sixteen times that.
pub const CHECKPOINT_BYTES: u64 = 64 << 20;

/// How often idle producers are looked for, in milliseconds.
const EXPIRY_MS: i64 = 600_000;
/// The same while new producers are refused for lack of room.
const EXPIRY_AT_LIMIT_MS: i64 = 10_000;

/// What every partition's owner is told once.
#[derive(Clone)]
pub struct PartitionSettings {
    /// The leader epoch of everything appended from now on.
    pub incarnation: i32,
    /// The leader epochs that the logs may hold.
    pub starts: Incarnations,
    /// Whether answers wait for the disk.
    pub durability: Durability,
    /// Producers idle for this long, in milliseconds, are forgotten (T-611).
    pub producer_expiration_ms: i64,
    /// A partition that knows this many producers refuses new idempotent ones. 0 means no limit.
    pub max_producer_ids: usize,
    /// Whether ACLs are enforced, so that writers must not use the producer id of another user's transactional id.
    pub checks_ownership: bool,
    /// Bytes after a recovery point from which another one is made: [`CHECKPOINT_BYTES`].
    pub checkpoint_bytes: u64,
    /// What all partitions have written after their recovery points.
    pub unverified: Arc<UnverifiedTotal>,
    /// Brings appends to disk.
    pub commits: Arc<GroupCommit>,
    /// Where events go.
    pub events: Events,
    /// The disk's room, and what of it is set aside for markers.
    pub space: Arc<Space>,
    /// What is not to go away while it is copied.
    pub backups: Arc<Backups>,
}

/// One partition's owner.
pub struct PartitionOwner {
    part: PartitionId,
    engine: Partition,
    log: Log,
    shared: Arc<SharedPartition>,
    settings: PartitionSettings,
    source: load::PartitionSource,
    /// Permissions, to be given again to a partition that was reloaded after a failed write.
    grants: Vec<Grant>,
    /// Permissions that a decision under way has closed, by producer id and number.
    sealed: BTreeSet<(i64, u64)>,
    /// The log start that is on its way to be stored.
    moving: Option<Offset>,
    memory: MemoryState,
    /// The offset after the last marker that this process has written.
    marker_end: Offset,
    /// A producer snapshot that becomes a recovery point when the log is on disk up to its offset.
    next_point: Option<(Offset, Vec<u8>)>,
    unverified: UnverifiedBytes,
    tally: TrafficCounter,
    last_turn: Now,
    next_expiry_mono_ms: i64,
}

/// What a turn sends, and what it wants done.
#[derive(Default)]
pub struct PartitionTurn {
    /// Leaves now.
    pub at_once: Vec<Outgoing>,
    /// Bytes to bring to disk, and what may be published then.
    pub sync: Option<PendingFlush>,
    /// The partition's files are not what they should be: this was its owner's last turn.
    pub damaged: Option<String>,
}

/// Appends on their way to the disk.
pub struct PendingFlush {
    /// Their partition.
    pub part: PartitionId,
    /// Flushes their file.
    pub job: SyncJob,
    /// A copy for the journal, if they are small and within one segment.
    pub batches: Option<Vec<u8>>,
    /// Whether a marker or a transaction's batch is among them. Those rest on rows of `meta.db`.
    pub is_transactional: bool,
    /// What readers may see when they are on disk.
    pub view: Published,
}

impl PendingFlush {
    /// These appends and the next ones as one.
    pub(super) fn merge(self, later: Self) -> Self {
        let both = self.batches.zip(later.batches).filter(|(first, second)| first.len() + second.len() <= SMALL_BYTES);
        Self {
            batches: both.map(|(mut first, second)| {
                first.extend(second);
                first
            }),
            job: self.job.merge(later.job),
            is_transactional: self.is_transactional || later.is_transactional,
            ..later
        }
    }
}

/// A outgoing message, and what must be true before it leaves.
struct DeferredSend {
    outgoing: Outgoing,
    until: Until,
}

/// How far the turn's bytes, and what they rest on, must be.
enum Until {
    /// In the file, and behind no marker at which a start could cut the log.
    Written,
    /// On disk.
    Synced,
    /// The outgoing message does not rest on them.
    Nothing,
}

impl DeferredSend {
    fn until_synced(outgoing: Outgoing) -> Self {
        Self { outgoing, until: Until::Synced }
    }
}

impl PartitionSettings {
    fn is_strict(&self) -> bool {
        self.durability == Durability::Strict
    }
}

impl PartitionOwner {
    /// The view of the log as it stands in this owner's memory: to be published when that is on disk.
    fn view(&self) -> Published {
        let log_end = self.engine.log_end();
        let last_stable = self.engine.first_unstable().unwrap_or(log_end).min(log_end);
        let oldest = self.engine.open_transactions().next();
        let oldest = oldest.map(|open| OldestOpen { producer: open.producer, started_wall_ms: open.started_wall_ms });
        Published::open(self.engine.log_start(), log_end, last_stable, oldest)
    }

    /// Lets a outgoing message go when the log is on disk as far as it needs.
    fn defer(&self, held: DeferredSend, turn: &mut PartitionTurn) {
        // Memory that is ahead of the file says nothing about where it ends.
        let end = if self.waits_for_space() { self.log.next_offset() } else { self.engine.log_end() };
        let end = match held.until {
            Until::Nothing => 0,
            Until::Written => self.marker_end,
            Until::Synced => end,
        };
        turn.at_once.extend(self.shared.flush_queue.wait(u64::try_from(end).unwrap_or(0), held.outgoing));
    }

    /// Brings to disk what was written and is in no sync's hands: where answers do not wait for the disk, all of it.
    ///
    /// # Errors
    /// `Broken`.
    pub fn sync_written(&mut self) -> Result<(), StoreError> {
        match self.log.take_unsynced() {
            Some(job) => {
                job.run()?;
                self.log.record_synced(job.end());
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Keeps the log otherwise, from the next append on.
    fn configure(&mut self, keeping: PartitionConfig) {
        self.source.configure(keeping);
        self.log.set_settings(keeping.log);
    }

    /// Which partition this is.
    #[must_use]
    pub fn part(&self) -> PartitionId {
        self.part
    }

    /// The log's end in this owner's memory, on disk or not.
    #[must_use]
    pub fn log_end(&self) -> Offset {
        self.engine.log_end()
    }

    /// Producers idle too long are forgotten, once in a while.
    fn expire_producers(&mut self, now: Now) {
        let at_limit = self.engine.is_at_limit(self.settings.max_producer_ids);
        let early_ms = if at_limit { EXPIRY_MS - EXPIRY_AT_LIMIT_MS } else { 0 };
        if now.mono_ms.saturating_add(early_ms) >= self.next_expiry_mono_ms {
            self.next_expiry_mono_ms = now.mono_ms.saturating_add(EXPIRY_MS);
            self.engine.expire(now, self.settings.producer_expiration_ms);
            self.shared.set_producers(self.engine.producer_count());
        }
    }
}
