//! The owner of a partition. It handles messages in order, admits batches and markers, and writes once per turn.
//!
//! The high watermark and the last stable offset are *published* only when a turn's data is on disk. Replies that wait
//! for the disk are sent after that, so a client that fetches after such a response finds the records.

mod compact;
pub mod lifecycle;
pub mod load;
pub(crate) mod ownerless;
pub mod producer_count;
pub mod published;
pub mod readable;
mod recovery_point;
pub mod restore_gap;
pub mod subscriptions;
mod traffic;
mod trim;
pub mod turn;

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use oncelog_config::{Config, Durability};
use oncelog_engine::batch::{BatchHeader, BatchWithOffsets};
use oncelog_engine::log::Incarnations;
use oncelog_engine::partition::PartitionState;
use oncelog_engine::{Now, Offset, PartitionId};
use oncelog_engine::{SortedSet, TransactionalId};
use oncelog_store::StoreError;
use oncelog_store::disk::{FlushRoute, FlushedAppends};
use oncelog_store::error::DataDamage;
use oncelog_store::log::{Log, SyncJob};
use oncelog_store::space::DiskSpace;
use oncelog_store::this_boot::BootNotesFile;

use crate::events::EventReaders;
use crate::messages::{Outgoing, PartitionConfig};
use crate::owners::backup::BackupState;
use crate::owners::group_commit::GroupCommit;
use published::{PartitionView, SharedPartition};
use recovery_point::UnverifiedBytes;
pub use recovery_point::{IDLE_POINT_BYTES, UnverifiedTotal, recovery_point_bytes_within};
use traffic::TrafficCounter;

/// The number of unverified bytes at which a partition writes a recovery point. See `recovery_point`.
pub const RECOVERY_POINT_BYTES: u64 = 64 << 20;

/// The settings and services that all partitions share.
#[derive(Clone)]
pub struct PartitionSettings {
    /// The number of this startup. Markers carry it as the coordinator epoch.
    pub incarnation: i32,
    /// The leader epochs that the logs may hold.
    pub starts: Incarnations,
    pub config: Arc<Config>,
    /// [`RECOVERY_POINT_BYTES`], except with a small cache in cluster mode, and in tests.
    pub recovery_point_bytes: u64,
    pub unverified: Arc<UnverifiedTotal>,
    /// How many producers all open partitions remember.
    pub producers: Arc<AtomicUsize>,
    pub commits: Arc<GroupCommit>,
    pub events: EventReaders,
    pub space: Arc<DiskSpace>,
    pub backups: Arc<BackupState>,
    pub this_boot: Arc<BootNotesFile>,
}

/// A turn is light, and may run in a round, if it appends no more than this.
pub(crate) const LIGHT_BYTES: usize = 64 << 10;

/// The only writer of one partition's log. Its methods are grouped by job, in the order in which they are called:
///
/// 1. `load` opens the files, and reads them again after a failed write. After a restore, `restore_gap` is a step of it.
/// 2. `turn` handles the mailbox: appends, grants, seals and markers.
/// 3. `write_recovery_point` writes a recovery point at the beginning of a turn, if one is due.
/// 4. `trim` moves the log start, when a turn finds a message of retention or DeleteRecords.
/// 5. `compact` serves the cleaner, which compacts the log on its own thread.
///
/// [`lifecycle::PartitionLifecycle`] creates the owner, and replies for the partition while there is none.
pub struct PartitionOwner {
    part: PartitionId,
    engine: PartitionState,
    producers: producer_count::ProducerCount,
    log: Log,
    shared: Arc<SharedPartition>,
    settings: PartitionSettings,
    source: load::PartitionOpenArgs,
    /// The seals that found no grant, by producer id and transaction number. A grant that waited for the disk can arrive
    /// after its seal, and must not reopen the transaction.
    early_seals: SortedSet<(i64, u64)>,
    /// A new log start that is not stored yet.
    moving: Option<Offset>,
    /// The config by which the last check has found segments expired.
    expiry: Option<&'static str>,
    preparing: Option<compact::Preparing>,
    memory: MemoryState,
    /// The offset after the last marker that this process has written.
    marker_end: Offset,
    /// A producer snapshot that becomes a recovery point when the log is on disk up to its offset.
    next_point: Option<(Offset, Vec<u8>)>,
    unverified: UnverifiedBytes,
    postponed: Option<recovery_point::Postponed>,
    traffic: TrafficCounter,
    last_turn: Now,
    next_expiry_mono_ms: i64,
}

/// Whether an owner's memory matches its files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MemoryState {
    InSync,
    /// Memory includes a failed write, and the reload failed too. The owner refuses writes until a reload succeeds.
    Ahead,
}

/// The result of a turn.
#[derive(Default)]
pub struct PartitionTurn {
    /// The messages to send now.
    pub at_once: Vec<Outgoing>,
    /// The appends to pass to group commit.
    pub sync: Option<PendingFlush>,
    /// Describes damage that the turn found in the files. If it is set, this was the owner's last turn.
    pub damaged: Option<DataDamage>,
}

/// Appends that are written but not flushed.
pub struct PendingFlush {
    pub part: PartitionId,
    /// Flushes their file.
    pub job: SyncJob,
    /// The batches for the journal, if they are small and within one segment.
    pub batches: Option<Vec<BatchWithOffsets>>,
    /// Whether they count as flushed only once the rows of `meta.db` before them are. Markers and transactional batches
    /// depend on those rows. So does the first append after a recovery point, or a log could run far ahead of the last
    /// point that would survive a power cut.
    pub needs_rows: bool,
    /// The view to publish when they are on disk.
    pub view: PartitionView,
}

impl PendingFlush {
    /// See [`SyncJob::route`].
    pub(crate) fn route(&self) -> FlushRoute {
        self.job.route(if self.needs_rows { FlushedAppends::Other } else { FlushedAppends::Plain })
    }

    pub(crate) fn merge(self, later: Self, entry_bytes: usize) -> Self {
        let both = self.batches.zip(later.batches).map(|(mut first, second)| {
            first.extend(second);
            first
        });
        Self {
            batches: both.filter(|both| BatchWithOffsets::size_of(both) <= entry_bytes),
            job: self.job.merge(later.job),
            needs_rows: self.needs_rows || later.needs_rows,
            ..later
        }
    }
}

impl PartitionSettings {
    fn is_strict(&self) -> bool {
        self.config.durability == Durability::Strict
    }
}

impl PartitionOwner {
    /// Publishes the current state, all of which must be on disk.
    pub fn publish(&self) {
        self.shared.publish(self.view());
    }

    pub fn waits_for_space(&self) -> bool {
        self.memory == MemoryState::Ahead
    }

    /// Flushes the appends that no pending flush covers. With relaxed durability, that is all of them.
    pub(crate) fn sync_written(&mut self) -> Result<(), StoreError> {
        self.log.sync_now()
    }

    /// Gives the log's file back until its next use. An open transaction keeps it, so that its marker cannot lack one.
    pub(crate) fn close_file(&self) -> Result<(), StoreError> {
        if self.engine.open_transactions().next().is_some() { Ok(()) } else { self.log.close_file() }
    }

    /// Applies new topic settings from the next append on.
    fn configure(&mut self, config: PartitionConfig) {
        self.source.configure(config);
        self.log.set_settings(config.log);
    }

    pub fn part(&self) -> PartitionId {
        self.part
    }

    pub fn has_open_grant(&self, header: &BatchHeader, txn: Option<&TransactionalId>) -> bool {
        self.engine.has_open_grant(header, txn)
    }

    pub fn knows_only_others(&self, producer: oncelog_engine::Producer) -> bool {
        self.engine.knows_only_others(producer)
    }

    /// Whether all records of the producer's open transaction are on disk.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn has_flushed(&self, producer: oncelog_engine::Producer) -> bool {
        self.engine.is_transaction_below(producer.id, self.shared.synced_end())
    }

    /// Returns the log end in memory, which may not be on disk yet.
    pub fn log_end(&self) -> Offset {
        self.engine.log_end()
    }
}
