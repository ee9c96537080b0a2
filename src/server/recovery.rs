//! Steps 3 to 6 of `startup.rs`: opens the rows, and gives the runtime's [`RecoveryInputs`] the real disk and clock.

use super::serving::Shared;
use super::settings::{PartitionSources, coordinator_limits, defaults, space_limits};
use super::startup::stage;
use super::{StartError, TestWrap, lifetimes, restart};
use oncelog_broker::telemetry::BrokerTracer;
use oncelog_clock::Clock;
use oncelog_config::{Config, RetentionSettings};
use oncelog_engine::TopicId;
use oncelog_engine::log::epochs::topic_id_text;
use oncelog_runtime::events::timelines::TxnTimelines;
use oncelog_runtime::events::{EventReaders, TxnTracer};
use oncelog_runtime::owners::partition::{RECOVERY_POINT_BYTES, UnverifiedTotal};
use oncelog_runtime::recovery::startup::{self, DataDir, RecoveryInputs, RowStore};
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::log::case_of;
use oncelog_store::meta::{BootFacts, CacheTrust, CoordinatorStore, DirContents, MetaDb};
use oncelog_store::os_disk::OsDisk;
use oncelog_store::space::DiskSpace;
use oncelog_store::this_boot;
use std::sync::Arc;
use std::time::Duration;

/// What recovery needs besides the data.
pub(super) struct Inputs {
    pub(super) config: Arc<Config>,
    pub(super) clock: Clock,
    pub(super) shared: Shared,
    pub(super) wrap_store: TestWrap<Box<dyn CoordinatorStore>>,
    pub(super) traces: Option<Arc<BrokerTracer>>,
    pub(super) timelines: Option<Arc<TxnTimelines>>,
}

/// Step 3: opens or creates `meta.db`. That writes a little, so it may free `reserve.bin` on a full disk.
pub(super) fn open_data_dir(
    config: &Config,
    clock: &Clock,
    wrap_disk: TestWrap<Arc<dyn Disk>>,
    traces: Option<&Arc<BrokerTracer>>,
) -> Result<DataDir, StartError> {
    let disk = wrap_disk(Arc::new(OsDisk::new(&config.data_dir).map_err(|error| StartError(error.to_string()))?));
    let fresh_cluster_id = topic_id_text(TopicId(*uuid::Uuid::new_v4().as_bytes()));
    let space = Arc::new(DiskSpace::new(Arc::clone(&disk), space_limits(config)));
    let wall_ms = clock.now().wall_ms;
    if restart::may_have_lost_writes() {
        // The previous process may have been unable to do this on its failing disk.
        this_boot::forget(&*disk)?;
    }
    let open = || MetaDb::open(&disk, &config.data_dir, &fresh_cluster_id, wall_ms);
    let (meta, boot, wal) = stage(traces, "open data directory")
        .in_scope(|| match open() {
            Err(StoreError::Full(_)) if space.spend_reserve()? => open(),
            opened => opened,
        })
        .inspect_err(|error| this_boot::forget_after(&*disk, error))?;
    restart::record_data_dir(&boot.cluster_id, &disk);
    log_opened(&boot, config);
    let rows = RowStore::Local { store: Box::new(meta), journal_id: uuid::Uuid::new_v4().as_u64_pair().1 };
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
fn log_opened(boot: &BootFacts, config: &Config) {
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

/// The recovered owners, and where their logs are.
pub(super) struct Recovered {
    pub(super) owners: startup::RecoveredState,
    pub(super) sources: PartitionSources,
}

/// Steps 4 to 6: brings `meta.db` and the logs into agreement.
pub(super) fn recover(
    inputs: Inputs,
    data_dir: DataDir,
    of_last_leader: Option<&RetentionSettings>,
) -> Result<Recovered, StartError> {
    let Inputs { config, clock, shared, wrap_store, traces, timelines } = inputs;
    let _span = stage(traces.as_ref(), "recover").entered();
    let tracer = traces.map(|traces| traces as Arc<dyn TxnTracer>);
    let defaults = defaults(&config, case_of(&*data_dir.disk)?);
    defaults.levels.check().map_err(StartError)?;
    let sources = PartitionSources { disk: Arc::clone(&data_dir.disk), defaults, clean: data_dir.boot.clean };
    let recovery = RecoveryInputs {
        limits: coordinator_limits(&config),
        config: Arc::clone(&config),
        clock: clock.clone(),
        events: EventReaders::new(shared.metrics)
            .with_connected(shared.connected)
            .with_tracer(tracer)
            .with_timelines(timelines),
        defaults: sources.defaults.clone(),
        wrap_store: Box::new(|store, _| wrap_store(store)),
        source: &|catalog, row| sources.of(catalog, row),
        busy_pause: Duration::from_millis(100),
    };
    let recovered = Recovered { owners: recovery.run(data_dir)?, sources };
    lifetimes::check(&config, &recovered, of_last_leader, clock.now().wall_ms)?;
    Ok(recovered)
}
