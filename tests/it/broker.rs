//! An in-process broker on free ports and a temporary directory.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::JoinHandle;

use oncelog_cluster::LeaderWriter;
use oncelog_config::{Config, ConsoleBind, HostPort, ListenerName};
use oncelog_server::{BrokerDependencies, RunningBroker, start};
use oncelog_store::disk::Disk;
use oncelog_store::log::is_partition;
use oncelog_store::names::{partition_file, root_file};
use oncelog_store::os_disk::OsDisk;
use oncelog_test_support::child::until;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};

use crate::cluster::members;
use crate::cluster::{self, MemBackEnds};
use crate::raw::Client;

/// Dropping the broker simulates a crash.
pub(crate) struct TestBroker {
    runtime: Runtime,
    running: Option<RunningBroker>,
    config: Config,
    broken: Arc<AtomicBool>,
    dir: Arc<TempDir>,
    /// The files of unknown names that the test has put there before the startup.
    planted: BTreeSet<PathBuf>,
    /// The database and the bucket, which only a broker in cluster mode uses.
    pub(crate) back_ends: MemBackEnds,
    /// The replicated disk of the last startup in cluster mode.
    cluster_disk: Arc<OnceLock<Arc<dyn Disk>>>,
    /// The followers that `ONCELOG_TEST_CLUSTER=spread` adds.
    readers: Vec<members::Follower>,
}

/// The built-in configuration on free ports, with this directory and with open metrics.
pub(crate) fn config(dir: &TempDir) -> Config {
    let mut config = Config::builtin();
    config.data_dir = dir.path().join("data");
    config.listeners.open(ListenerName::External).bind = HostPort::new("127.0.0.1", 0);
    config.listeners.open(ListenerName::External).advertised.host = "127.0.0.1".to_owned();
    config.admin.bind = HostPort::new("127.0.0.1", 0);
    config.console.bind = ConsoleBind::Required(HostPort::new("127.0.0.1", 0));
    config.storage.reserve_bytes = 0;
    // Tests watch a secured broker through its metrics too. `security::http` tests the default.
    config.admin.open_metrics = true;
    if std::env::var(oncelog_test_support::child::OFFLOAD).is_ok_and(|value| value == "always") {
        config.net.offload = oncelog_config::Offload::Always;
    }
    config
}

impl TestBroker {
    pub(crate) fn start() -> Self {
        Self::with(|_| {})
    }

    pub(crate) fn with(change: impl FnOnce(&mut Config)) -> Self {
        Self::on(change, |_| {})
    }

    /// Starts a broker with a changed configuration and dependencies, such as a manual clock or a failing disk.
    pub(crate) fn on(change: impl FnOnce(&mut Config), rebuild: impl FnOnce(&mut BrokerDependencies)) -> Self {
        // The program does this in `main`. Here many brokers and their clients share one process.
        let limit = getrlimit(Resource::Nofile);
        setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).unwrap();
        let dir = Arc::new(TempDir::new().unwrap());
        let mut config = config(&dir);
        if cluster::is_mode_of_this_test() {
            cluster::enable(&mut config);
            cluster::long_lease_until_crash(&mut config);
            // Some tests start their only broker again without ACLs.
            config.cluster.relax_acls = true;
            if cluster::spreads_reads() {
                config.cluster.reads = oncelog_config::Reads::Spread;
            }
        }
        change(&mut config);
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let mut broker = Self {
            runtime,
            running: None,
            config,
            broken: Arc::default(),
            dir,
            planted: BTreeSet::new(),
            back_ends: MemBackEnds::default(),
            cluster_disk: Arc::default(),
            readers: Vec::new(),
        };
        broker.start_again(rebuild);
        broker
    }

    /// Restarts a stopped or crashed broker on the same directory. The ports may change.
    pub(crate) fn start_again(&mut self, rebuild: impl FnOnce(&mut BrokerDependencies)) {
        assert!(self.running.is_none(), "the broker still runs");
        self.planted = self.unlisted_files();
        let broken = Arc::new(AtomicBool::new(false));
        self.broken = Arc::clone(&broken);
        let mut parts = BrokerDependencies::real(&self.config);
        parts.on_broken = Box::new(move |_| broken.store(true, Ordering::Release));
        parts.back_ends = Some(self.back_ends.connect());
        parts.wrap_timing = Box::new(cluster::QuickLease::wrap);
        rebuild(&mut parts);
        if self.config.cluster.is_enabled {
            self.cluster_disk = Arc::default();
            let (kept, wrap) = (Arc::clone(&self.cluster_disk), parts.wrap_disk);
            parts.wrap_disk = Box::new(move |disk| wrap(Arc::clone(kept.get_or_init(|| disk))));
        }
        let started = self.runtime.block_on(start(self.config.clone(), parts));
        self.running = Some(started.unwrap_or_else(|error| panic!("the broker does not start: {error}")));
        if self.config.cluster.is_enabled && cluster::spreads_reads() {
            self.readers = members::start_readers(self);
        }
    }

    /// A connection to the external listener.
    pub(crate) fn connect(&self) -> Client {
        Client::connect(self.address())
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.running().external().unwrap()
    }

    pub(crate) fn admin(&self) -> SocketAddr {
        self.running().admin
    }

    pub(crate) fn running(&self) -> &RunningBroker {
        self.running.as_ref().expect("a broker that runs")
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    /// Changes the configuration for the next startup.
    pub(crate) fn reconfigure(&mut self, change: impl FnOnce(&mut Config)) {
        let cluster = self.config.cluster.clone();
        change(&mut self.config);
        self.config.cluster = cluster;
    }

    /// The logs' files, wherever they are stored.
    pub(crate) fn disk(&self) -> Arc<dyn Disk> {
        self.cluster_disk.get().cloned().unwrap_or_else(|| Arc::new(OsDisk::new(&self.config.data_dir).unwrap()))
    }

    /// The parent of the broker's `data` directory.
    pub(crate) fn dir(&self) -> &TempDir {
        &self.dir
    }

    /// Whether the store has reported a failure that leaves the state on disk unknown.
    pub(crate) fn is_broken(&self) -> bool {
        self.broken.load(Ordering::Acquire)
    }

    fn take_running(&mut self) -> RunningBroker {
        let readers = std::mem::take(&mut self.readers);
        members::stop_readers(self, readers);
        self.running.take().expect("a broker that runs")
    }

    /// Shuts down cleanly.
    pub(crate) fn stop(&mut self) {
        let running = self.take_running();
        let writer = writer_of(&running);
        let stopped = self.runtime.block_on(running.stop());
        stopped.unwrap_or_else(|error| panic!("the broker does not stop in order: {error}"));
        await_leader_threads(&writer);
        self.check_names();
    }

    /// Whatever a test has made the broker write must be in the list that backups and restores go by.
    fn check_names(&self) {
        let written: Vec<PathBuf> = self.unlisted_files().difference(&self.planted).cloned().collect();
        assert!(written.is_empty() || std::thread::panicking(), "store/names.rs lacks {written:?}");
    }

    fn unlisted_files(&self) -> BTreeSet<PathBuf> {
        let entries = |dir: &Path| std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
        let name = |path: &Path| path.file_name().unwrap().to_string_lossy().into_owned();
        let root = &self.config.data_dir;
        let in_root = entries(root).filter(|path| root_file(&name(path)).is_none());
        let in_partitions = entries(root).filter(|path| is_partition(&name(path))).flat_map(|dir| entries(&dir));
        in_root
            .chain(in_partitions.filter(|path| partition_file(&name(path)).is_none()))
            .filter(|path| path.is_file())
            .collect()
    }

    /// Simulates a crash by stopping without a flush. It waits for the threads, so a test that holds one up must
    /// release it first.
    pub(crate) fn crash(&mut self) {
        let running = self.take_running();
        let writer = writer_of(&running);
        let threads = self.runtime.block_on(running.crash());
        until("the end of the broker's threads", || threads.iter().all(JoinHandle::is_finished));
        await_leader_threads(&writer);
        if self.config.cluster.lease_ms == cluster::UNTIL_CRASH_LEASE_MS {
            self.config.cluster.lease_ms = cluster::SHORT_LEASE_MS;
        }
        self.check_names();
    }
}

fn writer_of(running: &RunningBroker) -> Weak<LeaderWriter> {
    match running.broker.leadership() {
        Some(leadership) => Arc::downgrade(&leadership.writer),
        None => Weak::new(),
    }
}

/// A leader leaves it to the exit of its process to end its threads. Here they finish their step, and a restore would take
/// a late frame or sign for a living leader. The next startup would also share its cache with them.
fn await_leader_threads(writer: &Weak<LeaderWriter>) {
    // `TestBroker` keeps one reference for its disk. A test must drop its own clones of the writer and the broker first.
    until("the end of the leader's threads", || writer.strong_count() <= 1);
}

impl Drop for TestBroker {
    fn drop(&mut self) {
        if self.running.is_some() {
            // No broker follows, and a test that has failed may still hold a thread up.
            let running = self.take_running();
            self.runtime.block_on(running.crash());
            self.check_names();
        }
    }
}
