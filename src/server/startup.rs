//! Startup, from the configuration to a broker that serves clients. [`open`] runs these steps in order:
//!
//! 1. **Bind** all ports without listening, so that a taken port is reported before the data directory is touched.
//! 2. **Lock** the data directory, unless it holds Kafka's data or an unfinished restore or repair. Then write the
//!    token of local commands, and read the certificates and token keys, so that a mistake in them is reported before a long recovery. If the directory
//!    is empty, the ports open now.
//! 3. **Open `meta.db`.** This assigns the incarnation and shows whether the last shutdown was clean.
//! 4. **Replay the journal** (`journal::start`), which restores the commits and appends that were durable only there.
//! 5. **Load the coordinator's state** from the replayed rows: topics, transactions, groups, offsets and ACLs.
//! 6. **Recover the partitions** (`PartitionRecovery::run`). After the files of deleted topics are removed, all
//!    clients are fenced if the data was restored, and the logs that may hold unfinished transactions are opened.
//!    Pending markers are written, orphans are aborted and grants are restored. The changed rows are flushed last.
//!    Every other partition is opened at its first use. Damage that an earlier run has found is reported again.
//!    The startup ends here if a default would delete what earlier settings have kept (`lifetimes.rs`).
//! 7. **Start the threads** of the coordinator, the journal, the partition pool, retention, compaction and disk space.
//! 8. **Apply the topics, group configs, users and ACLs** from the configuration, with the same commands that client requests use.
//! 9. **Listen and accept.** No request is read earlier, so no client sees a partly recovered state.
//!
//! The steps are the same after a crash and after a clean shutdown. If startup is interrupted, the next one repeats it.
//!
//! In cluster mode, steps 3 and 4 are replaced: the broker follows the cluster's journal until it may lead, and `take_over.rs`
//! tells the rest.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::recovery::{Inputs, Recovered, open_data_dir, recover};
use super::take_over::take_over;
use tokio::sync::watch;
use tracing::Span;

use oncelog_broker::api::{self, ApiHandlers, Ctx};
use oncelog_broker::telemetry::{self, BrokerTracer};
use oncelog_clock::Clock;
use oncelog_config::{Config, ListenerName};
use oncelog_http::admin::BrokerOps;
use oncelog_http::console;
use oncelog_metrics::Metrics;
use oncelog_runtime::broker::{Broker, BrokerIdentity};
use oncelog_runtime::cluster::Leadership;
use oncelog_runtime::owners::coordinator::Coordinator;
use oncelog_runtime::owners::faults::InjectedFaults;
use oncelog_runtime::owners::partition::PartitionSettings;
use oncelog_runtime::recovery::startup;
use oncelog_runtime::scheduler::inbox::CoordinatorInbox;
use oncelog_runtime::scheduler::rounds::RoundQueue;
use oncelog_runtime::scheduler::router::{BrokenStoreHandler, Router, RouterParts};
use oncelog_runtime::scheduler::stalls::StallWatch;
use oncelog_runtime::{dead_letters, history};
use oncelog_store::dir_lock::{self, DirLock, LockHolder};
use oncelog_store::disk::Disk;
use oncelog_store::names::UNUSED;
use oncelog_store::os_disk::{OsDisk, is_on_network};
use oncelog_wire::Api;

use super::http_ports::HttpTls;
use super::listener_security::Keys;
use super::member_ports::ClusterPorts;
use super::serving::{Serving, Shared};
use super::settings::PartitionSources;
use super::shutdown::stop_owners;
use super::sockets::{self, BoundSockets, Ports};
use super::{
    BrokerDependencies, RunningBroker, StartError, Threads, check, declared, declared_access, local_token, open_files,
};

/// How many times to retry if the data directory is already locked.
const LOCK_TRIES: u32 = 20;
const LOCK_PAUSE: Duration = Duration::from_millis(25);

/// What a startup and its process tell each other.
#[derive(Default)]
pub(super) struct Progress {
    /// Set just before a broker that is not a follower opens its first port for clients.
    pub(super) is_listening: AtomicBool,
    /// Asks a follower to leave its cluster.
    pub(super) is_leaving: Arc<AtomicBool>,
}

/// A follower runs on a thread, which must not outlive a startup that is given up.
impl Drop for Progress {
    fn drop(&mut self) {
        self.is_leaving.store(true, Ordering::Relaxed);
    }
}

/// Starts a broker. When this returns, clients are served, in cluster mode by this broker as the leader.
pub async fn start(config: Config, dependencies: BrokerDependencies) -> Result<RunningBroker, StartError> {
    open(config, dependencies, &Progress::default()).await?.ok_or_else(|| StartError("the broker has left".to_owned()))
}

/// Runs all steps. Returns `None` if a follower has left as it was asked to.
pub(super) async fn open(
    mut config: Config,
    dependencies: BrokerDependencies,
    progress: &Progress,
) -> Result<Option<RunningBroker>, StartError> {
    let BrokerDependencies { clock, wrap_disk, wrap_store, wrap_timing, on_broken, traces, back_ends } = dependencies;
    check::refuse_ignored_settings(&config)?;

    // 1. Bind.
    let sockets = BoundSockets::bind(&config)?;
    let listening = sockets.clients.addresses()?;
    let timelines = sockets.clients.has_console().then(|| console::timelines(&config, &clock));

    // 2. Lock the data directory and read the keys.
    check::data_dir(&config)?;
    let lock = lock(&config.data_dir)?;
    config.admin.local_token = local_token::generate(&config);
    let config = Arc::new(config);
    if is_on_network(&config.data_dir) {
        tracing::warn!(
            "data_dir is on a network file system, so durability and the lock depend on its server and mount options: \
             see docs/reference/durability.md"
        );
    }
    declared_access::certificates(&config)?;
    let http_tls = HttpTls::open(&config)?;
    let keys = Keys::open(&config, clock.clone()).await?;
    let token_keys = keys.status();

    // 3 to 7. Open meta.db or take the lead, recover, and start the threads.
    let shared = Shared { metrics: new_metrics(&config)?, connected: Arc::default(), rounds: Arc::default() };
    let inputs = Inputs {
        config: Arc::clone(&config),
        clock: clock.clone(),
        shared: shared.clone(),
        wrap_store,
        traces: traces.clone(),
        timelines: timelines.clone(),
    };
    declared::check(&config)?;
    let (waiting, recovered, mut leader) = if config.cluster.is_enabled {
        let is_leaving = Arc::clone(&progress.is_leaving);
        let mut ports =
            Box::new(ClusterPorts::new(&config, (&clock, wrap_timing), &shared, sockets, keys, http_tls, is_leaving)?);
        let lead = take_over(ports.member.clone(), inputs, back_ends, wrap_disk, &on_broken);
        let Some((recovered, leader)) = Box::pin(ports.follow_until(lead)).await?? else {
            ports.close().await;
            return Ok(None);
        };
        (Waiting::Member(ports, Arc::clone(&leader.leadership)), recovered, Some(leader))
    } else {
        let ports = open_if_empty(sockets, &config.data_dir, &progress.is_listening)?;
        let data_dir = open_data_dir(&config, &clock, wrap_disk, traces.as_ref())?;
        (Waiting::Single(Box::new((ports, keys, http_tls))), recover(inputs, data_dir, None)?, None)
    };
    let on_broken = if let Some(leader) = &leader { leader.rescuing_before(on_broken) } else { on_broken };
    let leadership = leader.as_ref().map(|leader| Arc::clone(&leader.leadership));
    let disk = Arc::clone(&recovered.sources.disk);
    let (threads, mut broker) =
        start_owners(&config, clock, recovered, Arc::clone(&shared.rounds), leadership, on_broken)?;
    broker.set_property("listeners", sockets::as_property(&listening));
    broker.set_property("advertised.listeners", sockets::as_property(&sockets::advertised(&config, &listening)));
    let broker = Arc::new(broker);
    if let Some(leader) = &mut leader {
        leader.serve(&broker)?;
    }

    // 8. Apply the declarations.
    if let Err(error) = declared::declare(&broker, &config).await {
        stop_owners(threads, leader).await?;
        return Err(error);
    }
    open_files::warn_if_too_few(&*disk, broker.catalog().iter().map(|topic| topic.parts.len()).sum());

    // 9. Listen.
    progress.is_listening.store(true, Ordering::SeqCst);
    let mut ops = BrokerOps::new(Arc::clone(&broker), config, sockets::ports(&listening), traces.clone(), timelines);
    ops.token_keys = token_keys;
    let Serving { listening, admin, console, network, stop, tasks } = accept(waiting, listening, ops, shared, traces)?;
    let waited = leader.as_ref().map(|leader| leader.waited).unwrap_or_default();
    broker.metrics().started(broker.clock().exact().saturating_sub(waited), broker.clock().now().wall_ms);
    Ok(Some(RunningBroker { listening, admin, console, broker, network, stop, tasks, threads, leader, _lock: lock }))
}

/// The ports while the broker recovers.
enum Waiting {
    Single(Box<(Ports, Keys, HttpTls)>),
    Member(Box<ClusterPorts>, Arc<Leadership>),
}

/// Step 9: builds the request handlers, and passes the connections of all ports to them.
fn accept(
    waiting: Waiting,
    listening: Vec<(ListenerName, SocketAddr)>,
    ops: BrokerOps,
    shared: Shared,
    traces: Option<Arc<BrokerTracer>>,
) -> Result<Serving, StartError> {
    let advertised = sockets::advertised(&ops.config, &listening).into_iter();
    let advertised = advertised.map(|(name, address)| (name, address.host, address.port)).collect();
    let ctx = Ctx { broker: Arc::clone(&ops.broker), config: Arc::clone(&ops.config), advertised };
    let handlers =
        ApiHandlers::new(Arc::new(ctx)).traced(traces.map(|traces| traces as Arc<dyn api::traces::RequestTracer>));
    let ops = Arc::new(ops);
    let handlers = Arc::new(handlers);
    let mut serving = match waiting {
        Waiting::Member(ports, leadership) => ports.lead(&ops, handlers, leadership)?,
        Waiting::Single(parts) => {
            let (ports, keys, http_tls) = *parts;
            Serving::single_node(ports.open()?, listening, keys, http_tls, &ops, handlers, shared)?
        }
    };
    serving.spawn(|stopping| Arc::clone(&ops.monitor).run(stopping));
    if let Some((network, (listener, _))) = serving.network.upgrade().zip(ops.bound.first()) {
        serving.spawn(|stopping| Arc::clone(&ops.monitor).check_audit_rules(network, listener.clone(), stopping));
    }
    serving.spawn(|stopping| dead_letters::task::run(Arc::clone(&ops.broker), Arc::clone(&ops.config), stopping));
    if ops.config.transactions.history {
        serving.spawn(|stopping| history::task::run(Arc::clone(&ops.broker), stopping));
    }
    Ok(serving)
}

/// Step 2: locks the data directory against a second broker.
fn lock(root: &Path) -> Result<DirLock, StartError> {
    let path = root.display();
    // Errors name the user, because in a container it often differs from the directory's owner.
    let user = rustix::process::geteuid().as_raw();
    OsDisk::new(root)
        .map_err(|error| StartError(format!("data_dir = {path} cannot be used by user {user}: {error}")))?;
    // Retry, because a child process that another thread is spawning briefly holds copies of all descriptors.
    let mut taken = DirLock::take(root);
    for _ in 0..LOCK_TRIES {
        match &taken {
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => std::thread::sleep(LOCK_PAUSE),
            Ok(_) | Err(_) => break,
        }
        taken = DirLock::take(root);
    }
    taken.map_err(|error| {
        StartError(if error.kind() == std::io::ErrorKind::WouldBlock {
            let holder = dir_lock::holder(root);
            let kind = match holder {
                LockHolder::Here(_) | LockHolder::Elsewhere { .. } => "another broker, ",
                LockHolder::FileServerClient(_) | LockHolder::Reader | LockHolder::Unknown => "",
            };
            format!("data_dir = {path} is in use by {kind}{holder}: stop it, or set another directory")
        } else {
            format!("data_dir = {path} cannot be written by user {user}: {error}")
        })
    })
}

/// An empty directory has nothing to recover, so a client does better to wait in the backlog than to be refused and
/// back off.
fn open_if_empty(sockets: BoundSockets, root: &Path, is_listening: &AtomicBool) -> Result<Ports, StartError> {
    let unreadable = |error| StartError(format!("data_dir = {} cannot be read: {error}", root.display()));
    let names = OsDisk::existing(root).and_then(|disk| disk.list(Path::new(""))).map_err(unreadable)?;
    if names.iter().any(|name| !UNUSED.contains(&name.as_str())) {
        return Ok(Ports::Bound(sockets));
    }
    is_listening.store(true, Ordering::SeqCst);
    sockets.listen().map(Ports::Open)
}

fn new_metrics(config: &Config) -> Result<Arc<Metrics>, StartError> {
    let apis: Vec<(i16, &'static str)> = Api::ALL.iter().map(|api| (api.key(), api.name())).collect();
    let metrics = Metrics::new(config, &apis).map_err(|error| StartError(format!("metrics: {error}")))?;
    metrics.hide_state();
    Ok(Arc::new(metrics))
}

/// Step 7: connects the coordinator and the partitions through a router, and starts their threads.
fn start_owners(
    config: &Config,
    clock: Clock,
    recovered: Recovered,
    rounds: Arc<RoundQueue>,
    leadership: Option<Arc<Leadership>>,
    on_broken: BrokenStoreHandler,
) -> Result<(Threads, Broker), StartError> {
    let Recovered { owners, sources } = recovered;
    let startup::RecoveredState { state, store, settings, partitions, part_settings, boot } = owners;
    let PartitionSettings { space, events, .. } = part_settings;
    let connected = events.connected();
    let defaults = sources.defaults.clone();
    let faults = faults(config, events.metrics());
    let disk = Arc::clone(&sources.disk);
    // Partitions that are created from now on have nothing to recover.
    let sources = PartitionSources { clean: true, ..sources };
    let router_parts = RouterParts {
        coordinator: CoordinatorInbox::new(
            clock.clone(),
            StallWatch::new(leadership.as_ref().map(|it| Arc::clone(&it.writer))),
        ),
        catalog: watch::Sender::new(Arc::clone(state.stored_catalog())),
        access: Arc::clone(state.access()),
        metrics: Arc::clone(events.metrics()),
        add_partitions: Box::new(move |update, partitions| sources.add(update, partitions)),
        on_broken,
    };
    let router = Arc::new(Router::new(Arc::new(partitions), router_parts).with_rounds(rounds));
    let coordinator = Coordinator::new(state, store, settings, events).with_faults(faults.clone());
    let mut threads = Threads::spawn(coordinator, config, &clock, &router)?;
    let replicated_state = leadership.as_ref().map(|leadership| Arc::clone(leadership.writer.replicated_state()));
    threads.spawn_sleepers(config, &clock, disk, Arc::clone(&space), replicated_state)?;
    threads.spawn_space_monitor(space, &clock)?;
    let cluster_id = boot.cluster_id;
    let incarnation = boot.starts.current();
    let identity = BrokerIdentity { cluster_id, node_id: config.cluster.node_id, incarnation };
    let broker = Broker::new(router, leadership, clock, identity, defaults, config);
    Ok((threads, broker.with_faults(faults).with_connected(connected)))
}

fn faults(config: &Config, metrics: &Arc<Metrics>) -> Option<Arc<InjectedFaults>> {
    config.faults.enabled.then(|| Arc::new(InjectedFaults::new(Arc::clone(metrics))))
}

/// Returns the span for a stage of startup, if tracing is enabled.
pub(super) fn stage(traces: Option<&Arc<BrokerTracer>>, name: &'static str) -> Span {
    traces.map_or_else(Span::none, |_| telemetry::stage(name))
}
