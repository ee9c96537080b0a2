//! Recovery from the opened store to the owners. The server and the simulator both run it.
//!
//! It replays the journal, loads the coordinator's state, and brings that state and the logs into agreement.

use std::sync::Arc;
use std::time::Duration;

use oncelog_clock::Clock;
use oncelog_cluster::ClusterRows;
use oncelog_config::{Config, Durability};
use oncelog_engine::catalog::{Catalog, Topic, TopicDefaults};
use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::coordinator::rows::{ChangedRows, PartitionRow};
use oncelog_engine::coordinator::{CoordinatorLimits, CoordinatorState};
use oncelog_engine::log::Incarnations;
use oncelog_engine::log::segments::partition_dir;
use oncelog_engine::{SortedMap, TopicId};
use oncelog_store::disk::Disk;
use oncelog_store::journal::{self, JournaledRows, OpenedJournal};
use oncelog_store::log::remove_leftovers;
use oncelog_store::meta::{BootFacts, CoordinatorStore, StoreWithReserve};
use oncelog_store::space::DiskSpace;
use oncelog_store::{StoreError, this_boot};

use super::PartitionRecovery;
use crate::events::EventReaders;
use crate::owners::coordinator::CoordinatorSettings;
use crate::owners::group_commit::{CommitStorage, FlushRows, GroupCommit};
use crate::owners::partition::load::PartitionOpenArgs;
use crate::owners::partition::{PartitionSettings, UnverifiedTotal};
use crate::scheduler::partitions::PartitionTable;

/// How many times to retry a commit that a cluster's store is too busy for.
const BUSY_TRIES: u32 = 600;

/// A data directory whose rows can be read, before recovery.
pub struct DataDir {
    pub disk: Arc<dyn Disk>,
    pub space: Arc<DiskSpace>,
    pub rows: RowStore,
    pub boot: BootFacts,
    pub flush_rows: FlushRows,
    pub recovery_point_bytes: u64,
    pub unverified: UnverifiedTotal,
}

pub enum RowStore {
    /// Its journal is still to be replayed. The next journal gets `journal_id`, which no earlier one may have had.
    Local {
        store: Box<dyn LocalStore>,
        journal_id: u64,
    },
    Cluster(ClusterRows, Box<LoadedRows>),
}

/// The store of a single node.
pub trait LocalStore: CoordinatorStore + JournaledRows {}

impl<T: CoordinatorStore + JournaledRows> LocalStore for T {}

/// Lets a test put something between the coordinator and its store, given the rows that were loaded.
pub type WrapStore<'a> = Box<dyn FnOnce(Box<dyn CoordinatorStore>, &LoadedRows) -> Box<dyn CoordinatorStore> + 'a>;

/// What recovery needs besides the data.
pub struct RecoveryInputs<'a> {
    pub config: Arc<Config>,
    pub clock: Clock,
    pub events: EventReaders,
    pub defaults: TopicDefaults,
    pub limits: CoordinatorLimits,
    pub wrap_store: WrapStore<'a>,
    pub source: &'a dyn Fn(&Catalog, &PartitionRow) -> Option<PartitionOpenArgs>,
    /// The pause before each of the [`BUSY_TRIES`].
    pub busy_pause: Duration,
}

/// The recovered state, all of it on disk. No thread uses it yet.
pub struct RecoveredState {
    pub state: CoordinatorState,
    pub store: Box<dyn CoordinatorStore>,
    pub settings: CoordinatorSettings,
    pub partitions: PartitionTable,
    pub part_settings: PartitionSettings,
    pub boot: BootFacts,
}

impl RecoveryInputs<'_> {
    pub fn run(self, data_dir: DataDir) -> Result<RecoveredState, StoreError> {
        let disk = Arc::clone(&data_dir.disk);
        self.recover(data_dir).inspect_err(|error| this_boot::forget_after(&*disk, error))
    }

    fn recover(self, data_dir: DataDir) -> Result<RecoveredState, StoreError> {
        let Self { config, clock, events, defaults, limits, wrap_store, source, busy_pause } = self;
        let DataDir { disk, space, rows, boot, flush_rows, recovery_point_bytes, unverified } = data_dir;
        let settings = CoordinatorSettings::new(&config, boot.starts.current(), defaults);

        let (store, OpenedJournal { journal, rows, logs, this_boot }) = replay_journal(&config, &disk, &space, rows)?;
        let store = wrap_store(store, &rows);
        let mut state = CoordinatorState::load(rows, &settings.groups, clock.now())
            .with_limits(limits)
            .with_policy(config.groups.policy());

        let storage = CommitStorage {
            disk: Arc::clone(&disk),
            space: Arc::clone(&space),
            flush_rows: Arc::clone(&flush_rows),
            durability: config.durability,
            is_replicated: config.cluster.is_enabled,
        };
        let part_settings = PartitionSettings {
            incarnation: boot.starts.current(),
            starts: boot.starts.clone(),
            config: Arc::clone(&config),
            recovery_point_bytes,
            unverified: Arc::new(unverified),
            producers: Arc::default(),
            commits: Arc::new(GroupCommit::new(journal, storage, clock.clone(), Arc::clone(events.metrics()))),
            events,
            space,
            backups: Arc::default(),
            this_boot,
        };
        let mut store = with_reserve(store, &part_settings);
        let partitions = PartitionTable::new(part_settings.clone(), clock.clone());
        let catalog = Arc::clone(state.stored_catalog());
        remove_deleted_topics(&*disk, &catalog, &boot.starts)?;
        let recovery = PartitionRecovery {
            coordinator: &mut state,
            store: &mut |rows| commit_at_startup(&mut *store, rows, &config, busy_pause).and_then(|()| flush_rows()),
            disk: &*disk,
            settings: &part_settings,
            clean: boot.clean,
            source: &|_, row| source(&catalog, row),
            replayed: &logs,
            now: clock.now(),
        };
        recovery.run(&partitions)?;
        partitions.damages().recall(&disk, &|part| partitions.slot(part).is_some());
        part_settings.this_boot.record_reconciled()?;
        Ok(RecoveredState { state, store, settings, partitions, part_settings, boot })
    }
}

/// A cluster refuses commits while its replica of `meta.db` is behind, as it can be when a restore changes every row.
fn commit_at_startup(
    store: &mut dyn CoordinatorStore,
    rows: &ChangedRows,
    config: &Config,
    pause: Duration,
) -> Result<(), StoreError> {
    for _ in 0..BUSY_TRIES {
        match store.commit(rows) {
            Err(StoreError::Busy(_)) if config.cluster.is_enabled => std::thread::sleep(pause),
            committed => return committed.map(drop),
        }
    }
    store.commit(rows).map(drop)
}

pub(crate) fn replay_journal(
    config: &Config,
    disk: &Arc<dyn Disk>,
    space: &DiskSpace,
    rows: RowStore,
) -> Result<(Box<dyn CoordinatorStore>, OpenedJournal), StoreError> {
    let (mut store, journal_id) = match rows {
        RowStore::Local { store, journal_id } => (store, journal_id),
        RowStore::Cluster(store, rows) => return Ok((Box::new(store), OpenedJournal::without_files(*rows))),
    };
    let bytes = match config.durability {
        Durability::Strict => u64::try_from(config.storage.journal_bytes).unwrap_or(0),
        Durability::Relaxed => 0,
    };
    let opened = journal::start(disk, space, &mut *store, journal_id, bytes)?;
    Ok((store, opened))
}

/// Wraps the store so that it uses the reserve on a full disk, and skips checkpoints while a backup copies it.
fn with_reserve(store: Box<dyn CoordinatorStore>, settings: &PartitionSettings) -> Box<dyn CoordinatorStore> {
    let backups = Arc::clone(&settings.backups);
    Box::new(StoreWithReserve::new(store, Arc::clone(&settings.space), Box::new(move || backups.keeps_meta())))
}

/// Removes the files of topics whose deletion the previous process did not finish.
fn remove_deleted_topics(disk: &dyn Disk, catalog: &Catalog, starts: &Incarnations) -> Result<(), StoreError> {
    let leftovers = remove_leftovers(disk, starts, &dirs(catalog))?;
    if !leftovers.removed.is_empty() {
        tracing::info!(directories = ?leftovers.removed, "removed what was left of deleted topics");
    }
    if !leftovers.kept.is_empty() {
        tracing::warn!(directories = ?leftovers.kept, "directories of topics that meta.db does not know are kept");
    }
    Ok(())
}

/// Maps the directory of every partition to its topic.
fn dirs(catalog: &Catalog) -> SortedMap<String, TopicId> {
    let of = |topic: &Arc<Topic>| {
        let name = topic.name.clone();
        let id = topic.id;
        let count = topic.partition_count();
        (0..count).map(move |index| (partition_dir(name.as_str(), index), id))
    };
    catalog.iter().flat_map(of).collect()
}
