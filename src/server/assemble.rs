//! The owners, their threads, and the order in which they come and go.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

use super::{Dependencies, StartError, restart, stage, thread};
use crate::clock::Clock;
use crate::config::{Config, Durability, Storage};
use crate::engine::catalog::{BrokerLevels, Catalog, Defaults, Replication, Topic};
use crate::engine::coordinator::CoordinatorState;
use crate::engine::coordinator::limits::CoordinatorLimits;
use crate::engine::coordinator::rows::PartitionRow;
use crate::engine::group;
use crate::engine::log::epochs::topic_id_text;
use crate::engine::log::segments::jittered_segment_ms;
use crate::engine::log::{Incarnations, Retention, SegmentSettings};
use crate::engine::{PartitionId, TopicId};
use crate::metrics::Metrics;
use crate::runtime::broker::{Broker, Identity};
use crate::runtime::coordinator::inbox::Inbox;
use crate::runtime::coordinator::{Coordinator, CoordinatorSettings};
use crate::runtime::disk_space::SpaceMonitor;
use crate::runtime::events::Events;
use crate::runtime::faults::Faults;
use crate::runtime::group_commit::{self, GroupCommit};
use crate::runtime::history::History;
use crate::runtime::messages::{CatalogUpdate, CoordinatorMessage, PartitionConfig};
use crate::runtime::partition::load::PartitionSource;
use crate::runtime::partition::{CHECKPOINT_BYTES, PartitionSettings as PartSettings};
use crate::runtime::partitions::Partitions;
use crate::runtime::recovery::PartitionRecovery;
use crate::runtime::retention::{self, SweepMessage};
use crate::runtime::router::{Router, RouterParts};
use crate::runtime::tracks::TxnTracer;
use crate::store::StoreError;
use crate::store::disk::Disk;
use crate::store::journal::{self, OpenedJournal};
use crate::store::log::remove_leftovers;
use crate::store::meta::{Boot, CacheTrust, CoordinatorStore, DirContents, Meta, WalFile};
use crate::store::os_disk::OsDisk;
use crate::store::space::{Space, SpaceLimits, StoreWithReserve};
use crate::wire::Api;

/// The one node there is.
const NODE_ID: i32 = 1;
/// Threads that carry out partitions' turns and sync what they wrote. Most of the time they wait for the disk, and a file
/// system takes that many commits at once with profit.
const PARTITION_THREADS: usize = 16;
/// How often the disk's room is looked at under a clock that is moved by hand: it does not say when.
const LOOK_BY_HAND: Duration = Duration::from_millis(50);
/// How long a clean stop waits for partitions to become quiet.
const QUIET: Duration = Duration::from_secs(20);

/// The threads behind the broker.
pub(super) struct Engines {
    router: Arc<Router>,
    coordinator: JoinHandle<()>,
    store: Arc<Mutex<Option<Box<dyn CoordinatorStore>>>>,
    journal: [JoinHandle<()>; 2],
    owners: JoinHandle<()>,
    sweeper: JoinHandle<()>,
    sweeps: Sender<SweepMessage>,
    /// Dropped to end the thread that looks after the disk's room.
    watching: Option<(Sender<()>, JoinHandle<()>)>,
}

/// Opens the store, recovers, and sets every owner going.
pub(super) fn engines(
    config: &Arc<Config>,
    parts: Dependencies,
    history: Option<Arc<History>>,
) -> Result<(Engines, Broker), StartError> {
    let Dependencies { clock, wrap_disk, wrap_store, on_broken, traces } = parts;
    let real: Arc<dyn Disk> = Arc::new(OsDisk::new(&config.data_dir).map_err(|error| StartError(error.to_string()))?);
    let disk = wrap_disk(real);
    let fresh_cluster_id = topic_id_text(TopicId(*uuid::Uuid::new_v4().as_bytes()));
    let space = Arc::new(Space::new(Arc::clone(&disk), limits(config)));
    let open = || open_meta(&disk, config, (&fresh_cluster_id, clock.now().wall_ms), &space);
    let (mut meta, boot, wal) = stage(traces.as_ref(), "open data directory").in_scope(open)?;
    say_opened(&boot, config, &disk);
    let apis: Vec<(i16, &'static str)> = Api::ALL.iter().map(|api| (api.key(), api.name())).collect();
    let metrics = Arc::new(Metrics::new(config, &apis).map_err(|error| StartError(format!("metrics: {error}")))?);
    metrics.hide_state();
    let recovery = stage(traces.as_ref(), "recover");
    let tracks = traces.map(|traces| traces as Arc<dyn TxnTracer>);
    let (events, defaults) =
        (Events::new(Arc::clone(&metrics)).with_tracer(tracks).with_history(history), defaults(config));
    let connected = events.connected();
    defaults.levels.check().map_err(StartError)?;
    let settings = coordinator_settings(config, boot.starts.current(), &defaults);
    let OpenedJournal { journal, rows, logs } =
        recovery.in_scope(|| start_journal(config, &disk, &space, &mut meta))?;
    let mut coordinator =
        CoordinatorState::load(rows, &settings.groups, clock.now()).with_limits(coordinator_limits(config));
    let commits = GroupCommit::new(journal, storage(config, &disk, &space, &wal), clock.clone(), Arc::clone(&metrics));
    let part_settings = part_settings(config, &boot.starts, commits, events.clone(), Arc::clone(&space));
    let mut store = spared(wrap_store(Box::new(meta)), &part_settings);
    let partitions = Arc::new(Partitions::new(part_settings.clone(), clock.clone()));
    let catalog = Arc::clone(coordinator.stored_catalog());
    let source = Sources { disk, defaults: defaults.clone(), clean: boot.clean };
    source.remove_leftovers(&catalog, &boot.starts)?;
    let start = PartitionRecovery {
        coordinator: &mut coordinator,
        settings: &part_settings,
        clean: boot.clean,
        source: &|_, row| source.of(&catalog, row),
        replayed: &logs,
        now: clock.now(),
    };
    recovery.in_scope(|| start.run(&partitions))?;
    drop(recovery);
    if !coordinator.rows().is_empty() {
        store.commit(coordinator.rows())?;
        wal.sync()?;
    }
    coordinator.commit();

    let faults = faults(config, &metrics);
    let made = Sources { clean: true, ..source };
    let addresses = RouterParts {
        coordinator: Inbox::new(clock.clone()),
        catalog: watch::Sender::new(catalog),
        access: Arc::clone(coordinator.access()),
        metrics,
        add_partitions: Box::new(move |news, partitions| made.add(news, partitions)),
        on_broken,
    };
    let router = Arc::new(Router::new(partitions, addresses));
    let owner = Coordinator::new(coordinator, store, settings, events).with_faults(faults.clone());
    let mut engines = set_going(owner, config, &clock, &router)?;
    engines.watch_room(space, &clock)?;
    let (cluster_id, incarnation) = (boot.cluster_id, boot.starts.current());
    let identity = Identity { cluster_id, node_id: NODE_ID, incarnation, auto_create: config.topics.auto_create };
    let broker = Broker::new(router, clock, (identity, defaults), &config.memory);
    Ok((engines, broker.with_faults(faults).with_connected(connected).with_authorizer(&config.acl)))
}

fn start_journal(
    config: &Config,
    disk: &Arc<dyn Disk>,
    space: &Space,
    meta: &mut Meta,
) -> Result<OpenedJournal, StoreError> {
    let bytes = match config.durability {
        Durability::Strict => u64::try_from(config.storage.journal_bytes).unwrap_or(0),
        Durability::Relaxed => 0,
    };
    journal::start(disk, space, meta, uuid::Uuid::new_v4().as_u64_pair().1, bytes)
}

fn storage(config: &Config, disk: &Arc<dyn Disk>, space: &Arc<Space>, wal: &WalFile) -> group_commit::CommitStorage {
    let (disk, space, wal) = (Arc::clone(disk), Arc::clone(space), wal.clone());
    group_commit::CommitStorage { disk, space, flush_rows: Box::new(move || wal.sync()), durability: config.durability }
}

/// Faults on demand, where they are switched on.
fn faults(config: &Config, metrics: &Arc<Metrics>) -> Option<Arc<Faults>> {
    if !config.faults.enabled {
        return None;
    }
    tracing::warn!("faults.enabled: whoever reaches admin.bind can make this broker fail, and empty it");
    Some(Arc::new(Faults::new(Arc::clone(metrics))))
}

fn part_settings(
    config: &Config,
    starts: &Incarnations,
    commits: GroupCommit,
    events: Events,
    space: Arc<Space>,
) -> PartSettings {
    PartSettings {
        incarnation: starts.current(),
        starts: starts.clone(),
        durability: config.durability,
        producer_expiration_ms: config.producers.id_expiration_ms,
        max_producer_ids: config.producers.max_ids,
        checks_ownership: config.acl.enabled,
        checkpoint_bytes: CHECKPOINT_BYTES,
        unverified: Arc::default(),
        commits: Arc::new(commits),
        events,
        space,
        backups: Arc::default(),
    }
}

/// The coordinator's store, which finds room on a full disk, and leaves its files alone while a backup copies them.
fn spared(store: Box<dyn CoordinatorStore>, settings: &PartSettings) -> Box<dyn CoordinatorStore> {
    let backups = Arc::clone(&settings.backups);
    Box::new(StoreWithReserve::new(store, Arc::clone(&settings.space), Box::new(move || backups.keeps_meta())))
}

/// On a full disk a start needs a little room itself, and gets what was set aside.
fn open_meta(
    disk: &Arc<dyn Disk>,
    config: &Config,
    begin: (&str, i64),
    space: &Space,
) -> Result<(Meta, Boot, WalFile), StoreError> {
    match Meta::open(disk, &config.data_dir, begin) {
        Err(StoreError::Full(_)) if space.spend_reserve()? => Meta::open(disk, &config.data_dir, begin),
        opened => opened,
    }
}

/// Negative numbers leave it to the size of the disk.
fn limits(config: &Config) -> SpaceLimits {
    let Storage { reserve_bytes, low_free_bytes, high_free_bytes, .. } = config.storage;
    SpaceLimits {
        reserve_bytes: u64::try_from(reserve_bytes).unwrap_or(0),
        low_bytes: u64::try_from(low_free_bytes).ok(),
        high_bytes: u64::try_from(high_free_bytes).ok(),
    }
}

/// Notes whose data these are, and tells: whether the end before was clean says how much there is to recover; `relaxed` is said so that nobody is surprised.
fn say_opened(boot: &Boot, config: &Config, disk: &Arc<dyn Disk>) {
    restart::record_data_dir(&boot.cluster_id, disk);
    let (clean, incarnation, durability) = (boot.clean, boot.starts.current(), config.durability);
    let (cluster_id, path) = (&boot.cluster_id, config.data_dir.display());
    if boot.found == DirContents::Empty {
        let hint = "if there should be data, look whether its volume is mounted";
        tracing::info!(%path, %cluster_id, "begins with an empty data directory; {hint}");
    }
    tracing::info!(clean, incarnation, ?durability, %cluster_id, "data directory opened");
    if boot.cache == CacheTrust::Assumed {
        tracing::warn!("the file system neither drops its cache of meta.db nor reads past it: it had to be believed");
    }
}

fn set_going(owner: Coordinator, config: &Config, clock: &Clock, router: &Arc<Router>) -> Result<Engines, StartError> {
    let store = Arc::new(Mutex::new(None));
    let coordinator = {
        let (router, store) = (Arc::clone(router), Arc::clone(&store));
        thread("ledger", move || *store.lock() = router.coordinator.run(owner, &router))?
    };
    let spawn = |name, run: fn(&Router) -> Result<(), StoreError>| {
        let router = Arc::clone(router);
        thread(name, move || run(&router).unwrap_or_else(|error| router.broken(&error)))
    };
    let journal = [
        spawn("journal", |router| router.partitions.commits().run_writer(router))?,
        spawn("settle", |router| router.partitions.commits().run_settler())?,
    ];
    let owners = {
        let router = Arc::clone(router);
        thread("partitions", move || router.partitions.run_pool(&router, PARTITION_THREADS))?
    };
    let (sweeps, messages) = channel();
    let sweeper = {
        let (clock, router, levels) = (clock.clone(), Arc::clone(router), defaults(config).levels);
        let interval_ms = config.topics.retention_check_interval_ms;
        thread("retention", move || retention::drive(&messages, &levels, interval_ms, &clock, &router))?
    };
    let (waker, woken) = (Arc::downgrade(router), sweeps.clone());
    clock.subscribe(Box::new(move || {
        if let Some(router) = waker.upgrade() {
            router.to_coordinator(CoordinatorMessage::Wake);
        }
        // Nobody reads it any more once the broker has ended.
        drop(woken.send(SweepMessage::Wake));
    }));
    Ok(Engines { router: Arc::clone(router), coordinator, store, journal, owners, sweeper, sweeps, watching: None })
}

impl Engines {
    /// Measures the disk before anybody is served, then now and again on a thread of its own.
    fn watch_room(&mut self, space: Arc<Space>, clock: &Clock) -> Result<(), StartError> {
        let (mut watch, router, clock) =
            (SpaceMonitor::new(space, self.sweeps.clone()), Arc::clone(&self.router), clock.clone());
        let mut next = watch.measure(clock.now(), &router);
        let (end, ended) = channel();
        let thread = thread("disk-space", move || {
            loop {
                let wait = clock.sleep_until(next).unwrap_or(LOOK_BY_HAND);
                if !matches!(ended.recv_timeout(wait), Err(RecvTimeoutError::Timeout)) {
                    return;
                }
                next = watch.turn(clock.now(), &router);
            }
        })?;
        self.watching = Some((end, thread));
        Ok(())
    }

    /// Everything to disk, then the clean mark. Blocks.
    pub(super) fn end(self) -> Result<(), StartError> {
        // First: a message of its own behind the last checkpoint would have the next start look into logs.
        drop(self.sweeps.send(SweepMessage::Stop));
        join(self.sweeper)?;
        if let Some((end, thread)) = self.watching {
            drop(end);
            join(thread)?;
        }
        let partitions = &self.router.partitions;
        partitions.close_logs();
        let mut waited = Duration::ZERO;
        let step = Duration::from_millis(1);
        while !partitions.is_idle() && waited < QUIET {
            std::thread::sleep(step);
            waited = waited.saturating_add(step);
        }
        let quiet = partitions.is_idle();
        self.router.to_coordinator(CoordinatorMessage::Stop);
        join(self.coordinator)?;
        partitions.commits().close();
        self.journal.into_iter().try_for_each(join)?;
        partitions.close();
        join(self.owners)?;
        let store = self.store.lock().take();
        match (store, quiet, self.router.failure()) {
            (_, _, Some(why)) => Err(StartError(format!("storage failed: {why}"))),
            (Some(store), true, None) => Ok(partitions.commits().settle().and_then(|()| store.close())?),
            (Some(_), false, None) => Err(StartError("partitions did not come to rest; not marked clean".to_owned())),
            (None, _, None) => Err(StartError("the ledger ended before its time".to_owned())),
        }
    }

    /// Leaves everything as it stands. Threads end when they find nothing to do.
    pub(super) fn abandon(self) {
        self.router.abandon();
        drop(self.sweeps.send(SweepMessage::Stop));
        self.router.partitions.close();
        self.router.to_coordinator(CoordinatorMessage::Stop);
        self.router.partitions.commits().close();
    }
}

fn join(thread: JoinHandle<()>) -> Result<(), StartError> {
    thread.join().map_err(|_| StartError("a thread of the broker ended with a panic".to_owned()))
}

/// How a partition's source is made from its row.
struct Sources {
    disk: Arc<dyn Disk>,
    defaults: Defaults,
    clean: bool,
}

impl Sources {
    /// Files of topics that were deleted when the process ended.
    fn remove_leftovers(&self, catalog: &Catalog, starts: &Incarnations) -> Result<(), StoreError> {
        let leftovers = remove_leftovers(&*self.disk, starts, &dirs(catalog))?;
        if !leftovers.removed.is_empty() {
            tracing::info!(directories = ?leftovers.removed, "removed what was left of deleted topics");
        }
        if !leftovers.kept.is_empty() {
            tracing::warn!(directories = ?leftovers.kept, "directories of topics that meta.db does not know are kept");
        }
        Ok(())
    }

    /// Adds the partitions that are new, and tells those of topics that are set otherwise.
    fn add(&self, news: &CatalogUpdate, partitions: &Partitions) {
        for (part, row) in &news.created {
            if let Some(source) = self.of(&news.catalog, row) {
                partitions.add(*part, source);
            }
        }
        for topic in news.changed.iter().filter_map(|id| news.catalog.topic_by_id(*id)) {
            topic.parts.iter().for_each(|part| partitions.configure(*part, self.keeping(topic, *part)));
        }
    }

    fn of(&self, catalog: &Catalog, row: &PartitionRow) -> Option<PartitionSource> {
        let topic: &Arc<Topic> = catalog.topic_by_id(row.topic)?;
        let part = topic.part(row.index)?;
        let PartitionConfig { log, timestamp_type: times, retention } = self.keeping(topic, part);
        Some(PartitionSource {
            disk: Arc::clone(&self.disk),
            dir: PathBuf::from(format!("{}-{}", topic.name, row.index)),
            topic: Arc::clone(topic),
            row: *row,
            log,
            clean: self.clean,
            timestamp_type: times,
            retention,
            durable_end: 0,
            replay_error: None,
        })
    }

    fn keeping(&self, topic: &Topic, part: PartitionId) -> PartitionConfig {
        let settings = topic.settings.in_effect(&self.defaults.levels);
        let log = SegmentSettings {
            segment_bytes: u32::try_from(settings.segment_bytes).unwrap_or(1 << 30),
            segment_index_bytes: u32::try_from(settings.segment_index_bytes).unwrap_or(10 << 20),
            index_interval_bytes: u32::try_from(settings.index_interval_bytes).unwrap_or(4096),
            segment_ms: jittered_segment_ms(settings.segment_ms, settings.segment_jitter_ms, part),
        };
        let times = settings.timestamp_type;
        PartitionConfig { log, timestamp_type: times, retention: Retention::of(&settings) }
    }
}

/// Every partition's directory, and its topic.
fn dirs(catalog: &Catalog) -> BTreeMap<String, TopicId> {
    let of = |topic: &Arc<Topic>| {
        let (name, id, count) = (topic.name.clone(), topic.id, topic.parts.len());
        (0..count).map(move |index| (format!("{name}-{index}"), id))
    };
    catalog.iter().flat_map(of).collect()
}

fn coordinator_limits(config: &Config) -> CoordinatorLimits {
    CoordinatorLimits {
        groups: config.groups.max_groups,
        transactional_ids: config.transactions.max_ids,
        acls: config.acl.max_acls,
        users: config.sasl.max_users,
    }
}

fn coordinator_settings(config: &Config, incarnation: i32, defaults: &Defaults) -> CoordinatorSettings {
    let ms = |ms: i64| i32::try_from(ms).unwrap_or(i32::MAX);
    CoordinatorSettings {
        incarnation,
        max_timeout_ms: ms(config.transactions.max_timeout_ms),
        id_expiration_ms: config.transactions.id_expiration_ms,
        offsets_retention_ms: i64::from(config.groups.offsets_retention_minutes).saturating_mul(60_000),
        upkeep_ms: config.groups.offsets_retention_check_interval_ms,
        groups: group::GroupConfig {
            min_session_timeout_ms: ms(config.groups.min_session_timeout_ms),
            max_session_timeout_ms: ms(config.groups.max_session_timeout_ms),
            initial_rebalance_delay_ms: ms(config.groups.initial_rebalance_delay_ms),
            max_size: usize::try_from(config.groups.max_size).unwrap_or(usize::MAX),
        },
        topics: defaults.clone(),
    }
}

/// The broker's settings under the names that Kafka's tools know. What nobody set is not told as if it were: tools copy
/// what was set.
fn defaults(config: &Config) -> Defaults {
    let set = config.properties().into_iter().filter(|property| property.set);
    let mut stated: BTreeMap<_, _> = set.map(|property| (property.name.to_owned(), property.value)).collect();
    stated.insert("log.dirs".to_owned(), config.data_dir.display().to_string());
    Defaults {
        partitions: config.topics.default_partitions,
        node_id: NODE_ID,
        replication: Replication::Refuse,
        levels: BrokerLevels { configured: stated, ..BrokerLevels::default() },
    }
}
