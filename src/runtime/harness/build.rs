//! Startup of the harness, which runs the broker's own recovery, and its shutdown, in the same order as in `server`.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use oncelog_clock::Clock;
use oncelog_cluster::{ClusterDisk, ClusterRows};
use oncelog_config::{Config, Durability};
use oncelog_engine::batch::check::TimestampType;
use oncelog_engine::catalog::{BrokerConfigLevels, Catalog, NameCase, ReplicationPolicy, TopicDefaults};
use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::coordinator::{CoordinatorLimits, WorkPerTurn};
use oncelog_engine::log::segments::partition_dir;
use oncelog_engine::log::{Incarnations, RetentionLimits, SegmentSettings};
use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::{Now, PartitionId, SortedMap};
use oncelog_metrics::Metrics;
use oncelog_store::StoreError;
use oncelog_store::StoreSizes;
use oncelog_store::disk::Disk;
use oncelog_store::journal::{self, Journal};
use oncelog_store::mem_disk::MemDisk;
use oncelog_store::meta::{BootFacts, CacheTrust, CoordinatorStore, DirContents, MetaDb, WalFile};

use super::store::{BuggyStore, FakeDb};
use super::{Db, Harness, HarnessPartition};
use crate::events::EventReaders;
use crate::messages::{CoordinatorMessage, Outgoing, PartitionConfig, PartitionMessage};
use crate::owners::coordinator::{Coordinator, CoordinatorSettings};
use crate::owners::group_commit::{CommitStorage, FlushRows, GroupCommit};
use crate::owners::partition::load::PartitionOpenArgs;
use crate::owners::partition::{PartitionSettings, RECOVERY_POINT_BYTES, UnverifiedTotal};
use crate::recovery::startup::{DataDir, RecoveredState, RecoveryInputs, RowStore, replay_journal};
use crate::scheduler::partitions::PartitionTable;
use oncelog_store::os_disk::OsDisk;
use oncelog_store::space::{DiskSpace, SpaceLimits};
use oncelog_store::this_boot;

#[derive(Debug, Clone, Copy)]
pub struct HarnessOptions {
    pub durability: Durability,
    /// With 0 the journal has no files.
    pub journal_bytes: u64,
    pub id_expiration_ms: i64,
    pub protocol: TxnProtocol,
    pub segment_bytes: u32,
    pub recovery_point_bytes: u64,
    pub limits: SpaceLimits,
    pub portions: WorkPerTurn,
    /// Those of the disk that the harness creates.
    pub sizes: StoreSizes,
    /// It follows from the harness's [`Db`].
    pub is_cluster: bool,
    /// Its entries wait for ever unless the test runs a writer.
    pub history: HistorySetting,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HistorySetting {
    Off,
    On,
}

impl Default for HarnessOptions {
    fn default() -> Self {
        Self {
            durability: Durability::Strict,
            journal_bytes: 1 << 20,
            id_expiration_ms: 604_800_000,
            protocol: TxnProtocol::Classic,
            segment_bytes: 1 << 20,
            recovery_point_bytes: RECOVERY_POINT_BYTES,
            limits: SpaceLimits::OFF,
            portions: WorkPerTurn { rows_per_commit: 3, ..WorkPerTurn::default() },
            sizes: StoreSizes { threads: 1, ..StoreSizes::REAL },
            is_cluster: false,
            history: HistorySetting::Off,
        }
    }
}

impl Harness {
    /// A harness whose coordinator writes into memory.
    pub fn new(options: HarnessOptions) -> Self {
        Self::on(options, Db::Fake(FakeDb::default()))
    }

    /// A harness whose coordinator writes into SQLite, in a directory of its own.
    pub fn on_sqlite(options: HarnessOptions) -> Self {
        let root = Arc::new(tempfile::tempdir().unwrap());
        let (_, _, wal) = open_meta(OsDisk::new(root.path()).unwrap(), root.path(), 0).unwrap();
        Self::on(options, Db::Real { root, wal })
    }

    pub fn on(options: HarnessOptions, db: Db) -> Self {
        Self::on_disk(options, db, MemDisk::with_sizes(options.sizes))
    }

    /// A harness that starts from what is on a disk.
    pub fn on_disk(options: HarnessOptions, db: Db, disk: MemDisk) -> Self {
        let options = HarnessOptions { is_cluster: matches!(db, Db::Cluster { .. }), ..options };
        let mut harness = Self {
            now: Now { mono_ms: 0, wall_ms: 1_700_000_000_000 },
            options,
            incarnation: -1,
            part_settings: part_settings(&options, &Incarnations::up_to(0), &disk),
            disk,
            db,
            wrap_store: None,
            owner: None,
            frame: None,
            settlement: None,
            written: 0,
            parts: SortedMap::new(),
            busy: Vec::new(),
            catalog: Arc::new(Catalog::of(Vec::new())),
            inbox: VecDeque::new(),
            request_count: 0,
            replies: SortedMap::new(),
            trace: Vec::new(),
            tracing: true,
            broken: None,
            unrecorded_failure: None,
            coordinator_turns: 0,
            overdue_turns: 0,
        };
        harness.start(true);
        harness
    }

    /// Starts from the contents of the store and the disk. A failure sets `broken`.
    pub fn start(&mut self, clean: bool) {
        self.incarnation += 1;
        self.broken = None;
        self.owner = None;
        self.inbox.clear();
        self.parts.clear();
        self.frame = None;
        self.settlement = None;
        self.written = 0;
        if let Err(error) = self.try_start(clean) {
            self.fail(&error.to_string());
        }
        // Startup continues after a failed read, so it may not have noticed a power cut.
        self.lost_power();
    }

    /// The disk of the partitions.
    pub fn log_disk(&self) -> Arc<dyn Disk> {
        let Db::Cluster { writer: Some(writer), .. } = &self.db else { return Arc::new(self.disk.clone()) };
        Arc::new(ClusterDisk::new(Arc::clone(writer)))
    }

    fn try_start(&mut self, clean: bool) -> Result<(), StoreError> {
        let (partitions, coordinator) = self.recover(clean)?;
        let part = |(part, (shared, lifecycle))| {
            (part, HarnessPartition { lifecycle, shared, mailbox: VecDeque::new(), sync: None })
        };
        self.parts = partitions.into_lifecycles().into_iter().map(part).collect();
        self.owner = Some(coordinator);
        Ok(())
    }

    /// Runs recovery, and returns the owners to a caller that schedules them. The harness must have none.
    pub fn recover(&mut self, clean: bool) -> Result<(PartitionTable, Coordinator), StoreError> {
        // The monotonic clock's zero is the process's start.
        self.now.mono_ms = 0;
        if let Db::Cluster { take_over, writer } = &mut self.db {
            let (leader, cache) = take_over(self.now);
            *writer = Some(leader);
            self.disk = cache;
        }
        if self.unrecorded_failure.is_some() {
            this_boot::forget(&self.disk)?;
            self.unrecorded_failure = None;
        }
        let data_dir = self.open_data_dir(clean)?;
        self.incarnation = data_dir.boot.starts.current();
        let clean = data_dir.boot.clean;
        let disk = Arc::clone(&data_dir.disk);
        let options = self.options;
        let recovery = RecoveryInputs {
            config: Arc::new(config(&options)),
            clock: Clock::manual(self.now.wall_ms),
            events: EventReaders::new(METRICS.with(Arc::clone)),
            defaults: coordinator_settings(&options, self.incarnation).topics,
            limits: CoordinatorLimits { portions: options.portions, ..CoordinatorLimits::default() },
            wrap_store: Box::new(|store, rows| self.wrapped(store, rows)),
            source: &|catalog, row| Some(PartitionOpenArgs { clean, ..source(&disk, &options, catalog, row)? }),
            busy_pause: Duration::ZERO,
        };
        let RecoveredState { state, store, settings, partitions, part_settings, .. } = recovery.run(data_dir)?;
        self.part_settings = part_settings;
        self.catalog = Arc::clone(state.stored_catalog());
        self.commits().confirm_sent()?;
        if let Some(reclaimer) = self.disk.reclaimer() {
            reclaimer.start(Box::new(|| {}));
        }
        self.written = store.written();
        Ok((partitions, Coordinator::new(state, store, settings, self.part_settings.events.clone())))
    }

    fn wrapped(&self, store: Box<dyn CoordinatorStore>, rows: &LoadedRows) -> Box<dyn CoordinatorStore> {
        let store = if matches!(self.db, Db::Simulated { .. }) { BuggyStore::or_sound(store) } else { store };
        match &self.wrap_store {
            Some(wrap) => wrap(store, rows, self.options.history),
            None => store,
        }
    }

    /// Opens the coordinator's store.
    fn open_data_dir(&mut self, clean: bool) -> Result<DataDir, StoreError> {
        let disk = self.log_disk();
        let space = Arc::new(DiskSpace::new(Arc::clone(&disk), self.options.limits));
        let starts = Incarnations::up_to(self.incarnation);
        let boot = BootFacts {
            starts,
            clean,
            found: DirContents::Data,
            cluster_id: String::new(),
            cache: CacheTrust::Verified,
        };
        let wall_ms = self.now.wall_ms;
        let local = |store| RowStore::Local { store, journal_id: new_journal_id() };
        let (rows, boot) = match &mut self.db {
            Db::Fake(db) => (local(Box::new(db.clone())), boot),
            Db::Real { root, wal } => {
                let (meta, _, fresh) = open_meta(OsDisk::new(root.path()).unwrap(), root.path(), wall_ms)?;
                *wal = fresh;
                (local(Box::new(meta)), boot)
            }
            Db::Simulated { mount, wal } => {
                let root = mount(&self.disk);
                let (meta, boot, fresh) = open_meta(self.disk.clone(), &root, wall_ms)?;
                *wal = Some(fresh);
                (local(Box::new(meta)), boot)
            }
            Db::Cluster { writer, .. } => {
                let (store, rows, starts) = ClusterRows::open(writer.as_ref().expect("a leader"))?;
                (RowStore::Cluster(store, Box::new(rows)), BootFacts { starts, clean: false, ..boot })
            }
        };
        Ok(DataDir {
            disk,
            space,
            rows,
            boot,
            flush_rows: self.rows_flusher(),
            recovery_point_bytes: self.options.recovery_point_bytes,
            unverified: UnverifiedTotal::default(),
        })
    }

    /// Counts the stored decisions with pending markers. The harness must be stopped.
    pub fn stored_decisions(&mut self) -> Result<usize, StoreError> {
        let DataDir { disk, space, rows, .. } = self.open_data_dir(true)?;
        let (_, replayed) = replay_journal(&config(&self.options), &disk, &space, rows)?;
        Ok(replayed.rows.pending_markers.len())
    }

    /// Flushes the store's own files without releasing any waiter.
    pub fn sync_rows(&self) -> Result<(), StoreError> {
        self.rows_flusher()()
    }

    fn rows_flusher(&self) -> FlushRows {
        let wal = match &self.db {
            Db::Fake(db) => {
                let db = db.clone();
                return Arc::new(move || {
                    db.flush();
                    Ok(())
                });
            }
            Db::Real { wal, .. } => wal.clone(),
            Db::Simulated { wal, .. } => wal.clone().expect("an open store"),
            Db::Cluster { writer, .. } => {
                let writer = writer.clone().expect("a leader");
                return Arc::new(move || writer.confirm());
            }
        };
        Arc::new(move || wal.sync())
    }

    /// Shuts down as the server does: releases waiting requests, closes the logs and marks the store clean.
    pub fn stop(&mut self) {
        self.deliver(Outgoing::Coordinator(CoordinatorMessage::PrepareStop));
        self.run_until_idle();
        self.deliver(Outgoing::Coordinator(CoordinatorMessage::RefuseUnfinished));
        self.run_until_idle();
        // A cluster's leader writes no recovery points.
        let parts: Vec<PartitionId> = self.parts.keys().copied().filter(|_| !self.options.is_cluster).collect();
        for part in parts {
            if self.parts.get(&part).is_some_and(|entry| !entry.lifecycle.is_unloaded()) {
                self.deliver(Outgoing::Partition(part, PartitionMessage::Close));
            }
        }
        self.run_until_idle();
        self.deliver(Outgoing::Coordinator(CoordinatorMessage::Stop));
        self.run_until_idle();
        self.write_queued();
        self.settle();
        if self.broken.is_some() {
            return;
        }
        let closed = self.owner.take().map(|owner| owner.into_store().close());
        // A store that is not on the harness's disk cannot remove the journal's files itself.
        let remove =
            |()| if matches!(self.db, Db::Simulated { .. }) { Ok(()) } else { journal::remove_files(&self.disk) };
        if let Some(Err(error)) = closed.map(|closed| closed.and_then(remove)) {
            self.fail(&error.to_string());
        }
    }
}

/// The incarnation is no usable id, because startups within one second share it. All ids have the same size in SQLite,
/// so a run does not depend on which ones it gets.
fn new_journal_id() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1 << 62);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

fn open_meta(disk: impl Disk + 'static, root: &Path, wall_ms: i64) -> Result<(MetaDb, BootFacts, WalFile), StoreError> {
    let disk: Arc<dyn Disk> = Arc::new(disk);
    MetaDb::open(&disk, root, "cluster", wall_ms)
}

fn log_settings(options: &HarnessOptions) -> SegmentSettings {
    SegmentSettings {
        segment_bytes: options.segment_bytes,
        segment_index_bytes: 10 << 20,
        index_interval_bytes: 4096,
        segment_ms: i64::MAX,
    }
}

pub(crate) fn log_config(options: &HarnessOptions, retention: Option<RetentionLimits>) -> PartitionConfig {
    PartitionConfig { log: log_settings(options), timestamp_type: TimestampType::CreateTime, retention }
}

pub fn source(
    disk: &Arc<dyn Disk>,
    options: &HarnessOptions,
    catalog: &Catalog,
    row: &PartitionRow,
) -> Option<PartitionOpenArgs> {
    let topic = catalog.topic_by_id(row.topic)?;
    Some(PartitionOpenArgs {
        disk: Arc::clone(disk),
        dir: PathBuf::from(partition_dir(topic.name.as_str(), row.index)),
        topic: Arc::clone(topic),
        row: *row,
        log: log_settings(options),
        clean: true,
        timestamp_type: TimestampType::CreateTime,
        retention: None,
        durable_end: 0,
        replay_error: None,
        gap_order: None,
    })
}

/// Settings for partitions that have neither a journal nor a coordinator.
pub fn part_settings(options: &HarnessOptions, starts: &Incarnations, disk: &MemDisk) -> PartitionSettings {
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    let space = Arc::new(DiskSpace::new(Arc::clone(&disk), options.limits));
    let storage = CommitStorage {
        disk,
        space: Arc::clone(&space),
        flush_rows: Arc::new(|| Ok(())),
        durability: options.durability,
        is_replicated: false,
    };
    PartitionSettings {
        incarnation: starts.current(),
        starts: starts.clone(),
        config: Arc::new(config(options)),
        recovery_point_bytes: options.recovery_point_bytes,
        unverified: Arc::default(),
        producers: Arc::default(),
        commits: Arc::new(GroupCommit::new(Journal::default(), storage, Clock::manual(0), METRICS.with(Arc::clone))),
        events: EventReaders::new(METRICS.with(Arc::clone)),
        space,
        backups: Arc::default(),
        this_boot: Arc::default(),
    }
}

thread_local! {
    /// Tests do not read the metrics, and creating them takes longer than starting a harness.
    static METRICS: Arc<Metrics> = Arc::new(Metrics::new(&Config::builtin(), &[]).expect("no topic is named"));
}

fn config(options: &HarnessOptions) -> Config {
    let mut config = Config::builtin();
    config.durability = options.durability;
    config.storage.journal_bytes = options.journal_bytes.try_into().unwrap();
    config.cluster.is_enabled = options.is_cluster;
    config.transactions.history = options.history == HistorySetting::On;
    config.transactions.id_expiration_ms = options.id_expiration_ms;
    config.transactions.id_check_interval_ms = config.transactions.id_check_interval_ms.min(options.id_expiration_ms);
    config.transactions.version = match options.protocol {
        TxnProtocol::Classic => 1,
        TxnProtocol::EpochPerTransaction => 2,
    };
    config
}

pub fn coordinator_settings(options: &HarnessOptions, incarnation: i32) -> CoordinatorSettings {
    let topics = TopicDefaults {
        has_history: true,
        case: NameCase::Distinguished,
        partitions: 1,
        node_id: 1,
        replication: ReplicationPolicy::Refuse,
        levels: BrokerConfigLevels::default(),
    };
    CoordinatorSettings::new(&config(options), incarnation, topics)
}
