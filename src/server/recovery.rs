//! Steps 3 to 6 of `startup.rs`: opens the rows, replays the journal, and brings `meta.db` and the logs into agreement.

use super::serving::Shared;
use super::settings::{PartitionSources, coordinator_limits, defaults, partition_settings, space_limits};
use super::startup::stage;
use super::{StartError, Wrap, restart};
use oncelog_broker::telemetry::Traces;
use oncelog_clock::Clock;
use oncelog_cluster::ClusterRows;
use oncelog_config::{Config, Durability};
use oncelog_engine::catalog::{Catalog, Topic};
use oncelog_engine::coordinator::CoordinatorState;
use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::coordinator::rows::Rows;
use oncelog_engine::log::Incarnations;
use oncelog_engine::log::epochs::topic_id_text;
use oncelog_engine::log::segments::partition_dir;
use oncelog_engine::{SortedMap, TopicId};
use oncelog_runtime::events::history::History;
use oncelog_runtime::events::{Events, TxnTracer};
use oncelog_runtime::owners::coordinator::CoordinatorSettings;
use oncelog_runtime::owners::group_commit::{CommitStorage, FlushRows, GroupCommit};
use oncelog_runtime::owners::partition::{PartitionSettings, RECOVERY_POINT_BYTES, UnverifiedTotal};
use oncelog_runtime::recovery::PartitionRecovery;
use oncelog_runtime::scheduler::partitions::Partitions;
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::journal::{self, OpenedJournal};
use oncelog_store::log::{case_of, remove_leftovers};
use oncelog_store::meta::{Boot, CacheTrust, CoordinatorStore, DirContents, Meta, StoreWithReserve};
use oncelog_store::os_disk::OsDisk;
use oncelog_store::space::Space;
use oncelog_store::this_boot;
use std::sync::Arc;
use std::time::Duration;

/// How many times to retry a commit that a cluster's store is too busy for.
const BUSY_TRIES: u32 = 600;
const BUSY_PAUSE: Duration = Duration::from_millis(100);

/// A data directory whose rows can be read, before recovery.
pub(super) struct DataDir {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) space: Arc<Space>,
    pub(super) rows: RowStore,
    pub(super) boot: Boot,
    pub(super) flush_rows: FlushRows,
    pub(super) recovery_point_bytes: u64,
    pub(super) unverified: UnverifiedTotal,
}

pub(super) enum RowStore {
    /// Its journal is still to be replayed.
    Local(Box<Meta>),
    Cluster(ClusterRows, Box<LoadedRows>),
}

/// What recovery needs besides the data.
pub(super) struct Inputs {
    pub(super) config: Arc<Config>,
    pub(super) clock: Clock,
    pub(super) shared: Shared,
    pub(super) wrap_store: Wrap<Box<dyn CoordinatorStore>>,
    pub(super) traces: Option<Arc<Traces>>,
    pub(super) history: Option<Arc<History>>,
}

/// Step 3: opens or creates `meta.db`. That writes a little, so it may free `reserve.bin` on a full disk.
pub(super) fn open_data_dir(
    config: &Config,
    clock: &Clock,
    wrap_disk: Wrap<Arc<dyn Disk>>,
    traces: Option<&Arc<Traces>>,
) -> Result<DataDir, StartError> {
    let disk = wrap_disk(Arc::new(OsDisk::new(&config.data_dir).map_err(|error| StartError(error.to_string()))?));
    let fresh_cluster_id = topic_id_text(TopicId(*uuid::Uuid::new_v4().as_bytes()));
    let space = Arc::new(Space::new(Arc::clone(&disk), space_limits(config)));
    let wall_ms = clock.now().wall_ms;
    if restart::may_have_lost_writes() {
        // The previous process may have been unable to do this on its failing disk.
        this_boot::forget(&*disk)?;
    }
    let open = || Meta::open(&disk, &config.data_dir, &fresh_cluster_id, wall_ms);
    let (meta, boot, wal) = stage(traces, "open data directory")
        .in_scope(|| match open() {
            Err(StoreError::Full(_)) if space.spend_reserve()? => open(),
            opened => opened,
        })
        .inspect_err(|error| this_boot::forget_after(&*disk, error))?;
    restart::record_data_dir(&boot.cluster_id, &disk);
    log_opened(&boot, config);
    let rows = RowStore::Local(Box::new(meta));
    let flush_rows = Arc::new(move || wal.sync());
    Ok(DataDir {
        disk,
        space,
        rows,
        boot,
        flush_rows,
        recovery_point_bytes: RECOVERY_POINT_BYTES,
        unverified: UnverifiedTotal::default(),
    })
}

/// Logs whether the last shutdown was clean, which explains the time that recovery takes, and the durability in effect.
fn log_opened(boot: &Boot, config: &Config) {
    let clean = boot.clean;
    let incarnation = boot.starts.current();
    let durability = config.durability;
    let cluster_id = &boot.cluster_id;
    let path = config.data_dir.display();
    if boot.found == DirContents::Empty {
        let hint = "if there should be data, check that its volume is mounted";
        tracing::info!(%path, %cluster_id, "starting with an empty data directory; {hint}");
    }
    tracing::info!(clean, incarnation, ?durability, %cluster_id, "data directory opened");
    if boot.cache == CacheTrust::Assumed {
        tracing::warn!(
            "the file system can neither evict meta.db from the page cache nor bypass the cache: startup had to trust the cache"
        );
    }
}

/// The recovered state, all of it on disk. No thread uses it yet.
pub(super) struct Recovered {
    pub(super) state: CoordinatorState,
    pub(super) store: Box<dyn CoordinatorStore>,
    pub(super) settings: CoordinatorSettings,
    pub(super) catalog: Arc<Catalog>,
    pub(super) partitions: Arc<Partitions>,
    pub(super) sources: PartitionSources,
    pub(super) space: Arc<Space>,
    pub(super) events: Events,
    pub(super) boot: Boot,
}

/// Steps 4 to 6: brings `meta.db` and the logs into agreement.
pub(super) fn recover(inputs: Inputs, data_dir: DataDir) -> Result<Recovered, StartError> {
    let Inputs { config, clock, shared, wrap_store, traces, history } = inputs;
    let DataDir { disk, space, rows, boot, flush_rows, recovery_point_bytes, unverified } = data_dir;
    let Shared { metrics, connected, .. } = shared;
    let config = &*config;
    let span = stage(traces.as_ref(), "recover");
    let tracer = traces.map(|traces| traces as Arc<dyn TxnTracer>);
    let events = Events::new(Arc::clone(&metrics)).with_connected(connected).with_tracer(tracer).with_history(history);
    let defaults = defaults(config, case_of(&*disk)?);
    defaults.levels.check().map_err(StartError)?;
    let settings = CoordinatorSettings::new(config, boot.starts.current(), defaults.clone());

    // 4. Replay the journal.
    let failed = |error: &StoreError| this_boot::forget_after(&*disk, error);
    let (store, OpenedJournal { journal, rows, logs, this_boot }) =
        span.in_scope(|| replay_journal(config, &disk, &space, rows)).inspect_err(failed)?;

    // 5. Load the coordinator's state.
    let mut state = CoordinatorState::load(rows, &settings.groups, clock.now())
        .with_limits(coordinator_limits(config))
        .with_policy(config.groups.policy());

    // 6. Recover the partitions.
    let storage = CommitStorage {
        disk: Arc::clone(&disk),
        space: Arc::clone(&space),
        flush_rows: Arc::clone(&flush_rows),
        durability: config.durability,
        is_replicated: config.cluster.is_enabled,
    };
    let commits = GroupCommit::new(journal, storage, clock.clone(), metrics);
    let part_settings = PartitionSettings {
        recovery_point_bytes,
        unverified: Arc::new(unverified),
        ..partition_settings(config, &boot.starts, commits, events.clone(), Arc::clone(&space), this_boot)
    };
    let mut store = with_reserve(wrap_store(store), &part_settings);
    let partitions = Arc::new(Partitions::new(part_settings.clone(), clock.clone()));
    let catalog = Arc::clone(state.stored_catalog());
    remove_deleted_topics(&*disk, &catalog, &boot.starts).inspect_err(failed)?;
    let sources = PartitionSources { disk: Arc::clone(&disk), defaults, clean: boot.clean };
    let recovery = PartitionRecovery {
        coordinator: &mut state,
        store: &mut |rows| commit_at_startup(&mut *store, rows, config).and_then(|()| flush_rows()),
        disk: &*disk,
        settings: &part_settings,
        clean: boot.clean,
        source: &|_, row| sources.of(&catalog, row),
        replayed: &logs,
        now: clock.now(),
    };
    span.in_scope(|| recovery.run(&partitions)).inspect_err(failed)?;
    drop(span);
    partitions.damages().recall(&disk, &|part| partitions.slot(part).is_some());
    part_settings.this_boot.record_reconciled().inspect_err(failed)?;
    Ok(Recovered { state, store, settings, catalog, partitions, sources, space, events, boot })
}

/// A cluster refuses commits while its replica of `meta.db` is behind, as it can be when a restore changes every row.
fn commit_at_startup(store: &mut dyn CoordinatorStore, rows: &Rows, config: &Config) -> Result<(), StoreError> {
    for _ in 0..BUSY_TRIES {
        match store.commit(rows) {
            Err(StoreError::Busy(_)) if config.cluster.is_enabled => std::thread::sleep(BUSY_PAUSE),
            committed => return committed.map(drop),
        }
    }
    store.commit(rows).map(drop)
}

fn replay_journal(
    config: &Config,
    disk: &Arc<dyn Disk>,
    space: &Space,
    rows: RowStore,
) -> Result<(Box<dyn CoordinatorStore>, OpenedJournal), StoreError> {
    let mut meta = match rows {
        RowStore::Local(meta) => meta,
        RowStore::Cluster(store, rows) => return Ok((Box::new(store), OpenedJournal::without_files(*rows))),
    };
    let bytes = match config.durability {
        Durability::Strict => u64::try_from(config.storage.journal_bytes).unwrap_or(0),
        Durability::Relaxed => 0,
    };
    let opened = journal::start(disk, space, &mut *meta, uuid::Uuid::new_v4().as_u64_pair().1, bytes)?;
    Ok((meta, opened))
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
