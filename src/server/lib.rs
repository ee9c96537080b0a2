//! Builds a broker from its configuration and runs it. Begin reading at `startup`, then `shutdown`. `serve` runs both
//! for the process, and `restart` replaces the process after a storage failure.
//!
//! This crate must not know the commands.

mod check;
mod cluster;
mod declared;
mod declared_access;
mod fingerprint;
mod following;
mod http_ports;
mod kafka_volume;
mod leader;
mod lifetimes;
mod listener_security;
mod local_token;
mod member_ports;
mod missing_data;
mod observer;
mod open_files;
mod program;
mod published_settings;
mod recovery;
mod restart;
mod serve;
mod service_watch;
mod serving;
mod settings;
mod shutdown;
mod sockets;
mod startup;
mod take_over;
mod threads;
mod wrong_listener;

use std::net::SocketAddr;
use std::sync::mpsc::Sender;
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;

use oncelog_broker::net::NetworkState;
use oncelog_broker::telemetry::BrokerTracer;
use oncelog_clock::Clock;
use oncelog_cluster::ClusterTiming;
use oncelog_config::{Config, ListenerName, OnSyncFailure};
use oncelog_runtime::broker::Broker;
use oncelog_runtime::scheduler::partitions::ThreadPool;
use oncelog_runtime::scheduler::router::{BrokenStoreHandler, Router};
use oncelog_runtime::waiting::sleeper::SweepMessage;
use oncelog_store::StoreError;
use oncelog_store::dir_lock::DirLock;
use oncelog_store::disk::Disk;
use oncelog_store::meta::CoordinatorStore;

pub use check::check;
pub use cluster::{BackEnds, open_bucket, open_database};
pub use program::restore_name;
pub use restart::register_signals;
pub use serve::serve;
pub use service_watch::database_needs;
pub use startup::start;

/// The reason why startup or shutdown failed, as one sentence for the user.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct StartError(String);

impl From<StoreError> for StartError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Full(_) => Self(format!(
                "{error}: startup must write a little, and the disk reserve is used up: free some space where \
                 data_dir is, and start again"
            )),
            StoreError::Busy(_)
            | StoreError::Damaged(_)
            | StoreError::Broken(_)
            | StoreError::Deposed(_)
            | StoreError::NewerFormat(_) => Self(error.to_string()),
        }
    }
}

/// Wraps a dependency, so that a test can observe it or inject faults.
pub type TestWrap<T> = Box<dyn FnOnce(T) -> T + Send>;

/// The dependencies of a broker that tests can replace.
pub struct BrokerDependencies {
    pub clock: Clock,
    pub wrap_disk: TestWrap<Arc<dyn Disk>>,
    pub wrap_store: TestWrap<Box<dyn CoordinatorStore>>,
    pub wrap_timing: TestWrap<Arc<dyn ClusterTiming>>,
    /// Called after a storage failure that leaves the contents of the disk unknown.
    pub on_broken: BrokenStoreHandler,
    pub traces: Option<Arc<BrokerTracer>>,
    /// Replaces the database and the bucket of the settings.
    pub back_ends: Option<BackEnds>,
}

impl BrokerDependencies {
    pub fn real(config: &Config) -> Self {
        let clock = Clock::system();
        // A cluster's broker loses nothing by starting over, and is needed as a follower.
        let policy = if config.cluster.is_enabled { OnSyncFailure::Restart } else { config.on_sync_failure };
        let since = clock.clone();
        Self {
            clock,
            wrap_disk: Box::new(|disk| disk),
            wrap_store: Box::new(|store| store),
            wrap_timing: Box::new(|timing| timing),
            on_broken: Box::new(move |error| restart::start_over(error, policy, since.now())),
            traces: None,
            back_ends: None,
        }
    }
}

/// A running broker and the addresses at which it listens.
pub struct RunningBroker {
    pub listening: Vec<(ListenerName, SocketAddr)>,
    pub admin: SocketAddr,
    pub console: Option<SocketAddr>,
    pub broker: Arc<Broker>,
    /// It serves connections within this process.
    pub network: Weak<NetworkState>,
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
    threads: Threads,
    leader: Option<leader::Leader>,
    _lock: DirLock,
}

impl RunningBroker {
    /// Resolves when an operator has asked this broker to hand its cluster's lead over.
    pub async fn handover_requested(&self) {
        match &self.leader {
            Some(leader) => leader.leadership.handover_requested().await,
            None => std::future::pending().await,
        }
    }

    pub fn external(&self) -> Option<SocketAddr> {
        self.listening.iter().find(|(name, _)| *name == ListenerName::External).map(|(_, at)| *at)
    }
}

/// The background threads of a broker.
struct Threads {
    router: Arc<Router>,
    rounds: JoinHandle<()>,
    coordinator: JoinHandle<()>,
    /// The coordinator's thread leaves its store here when it stops, so that shutdown can close it.
    store: Arc<Mutex<Option<Box<dyn CoordinatorStore>>>>,
    journal: [JoinHandle<()>; 2],
    pools: Vec<(ThreadPool, JoinHandle<()>)>,
    sweeper: JoinHandle<()>,
    sweeps: Sender<SweepMessage>,
    /// The cleaner and the scrubber.
    sleepers: Vec<(Sender<SweepMessage>, JoinHandle<()>)>,
    /// Dropping the sender stops the disk space thread.
    space_monitor: Option<(Sender<()>, JoinHandle<()>)>,
}
