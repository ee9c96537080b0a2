//! Builds everything once, in order; ends everything once, in order.

mod assemble;
mod declared;
mod declared_access;
mod fingerprint;
mod http_ports;
mod kafka_volume;
mod listener_security;
mod listening;
mod missing_data;
mod ops;
mod restart;
mod serve;
mod wrong_listener;

use std::net::SocketAddr;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::net::{TcpListener, TcpSocket};
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tracing::{Instrument, Span};

use crate::api::{self, Ctx, Handlers};
use crate::backup::refuse_unfinished;
use crate::clock::Clock;
use crate::config::{Config, HostPort, ListenerName, MarkerSync};
use crate::net::{NetLimits, Network};
use crate::runtime::broker::Broker;
use crate::runtime::messages::CoordinatorMessage;
use crate::runtime::router::OnBroken;
use crate::store::StoreError;
use crate::store::dir_lock::{self, DirLock};
use crate::store::disk::Disk;
use crate::store::meta::CoordinatorStore;
use crate::telemetry::{self, Traces};
use assemble::Engines;
use http_ports::{ConsolePort, HttpTls};
use wrong_listener::WrongListener;

pub use restart::register_signals;
pub use serve::serve;

/// Why the broker could not start, or had to end, in one sentence.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct StartError(String);

impl From<StoreError> for StartError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Full(_) => Self(format!(
                "{error}: a start must store a little, and what was set aside for that is used up: free some space where \
                 data_dir is, and start again"
            )),
            StoreError::Busy(_) | StoreError::Damaged(_) | StoreError::Broken(_) => Self(error.to_string()),
        }
    }
}

/// Puts something around a part.
pub type Wrap<T> = Box<dyn FnOnce(T) -> T + Send>;

/// What a broker is built on; tests put their own in.
pub struct Dependencies {
    /// The clock.
    pub clock: Clock,
    /// Changes the disk that logs are written to.
    pub wrap_disk: Wrap<Arc<dyn Disk>>,
    /// Changes the store that the coordinator writes to.
    pub wrap_store: Wrap<Box<dyn CoordinatorStore>>,
    /// What happens when it is not known any more what is on disk.
    pub on_broken: OnBroken,
    /// Whoever keeps traces, if they are kept.
    pub traces: Option<Arc<Traces>>,
}

impl Dependencies {
    /// The real ones.
    #[must_use]
    pub fn real(config: &Config) -> Self {
        let clock = Clock::system();
        let (policy, since) = (config.on_sync_failure, clock.clone());
        Self {
            clock,
            wrap_disk: Box::new(|disk| disk),
            wrap_store: Box::new(|store| store),
            on_broken: Box::new(move |error| restart::start_over(error, policy, since.now())),
            traces: None,
        }
    }
}

/// A broker that serves.
pub struct Running {
    /// Where each listener listens.
    pub listening: Vec<(ListenerName, SocketAddr)>,
    /// Where the admin port listens.
    pub admin: SocketAddr,
    /// Where the console listens, if it does.
    pub console: Option<SocketAddr>,
    /// The broker itself.
    pub broker: Arc<Broker>,
    stop: watch::Sender<bool>,
    edges: JoinSet<()>,
    engines: Engines,
    _lock: DirLock,
}

/// Runs the broker until `stop` is ready and everything under way has been finished.
async fn run(config: Config, parts: Dependencies, stop: impl Future<Output = ()>) -> Result<(), StartError> {
    let welcome = config.clone();
    let is_listening = Arc::new(AtomicBool::new(false));
    let (mut stop, mut starting) = (pin!(stop), pin!(begin(config, parts, Arc::clone(&is_listening))));
    let running = tokio::select! {
        biased;
        begun = starting.as_mut() => begun?,
        () = stop.as_mut() => {
            // Once a port is open clients may have been served, and the rest of the start waits for nothing.
            if is_listening.load(Ordering::SeqCst) {
                return starting.await?.stop().await;
            }
            tracing::info!("stopped before anybody was served: the next start begins where this one did");
            return Ok(());
        }
    };
    let bound: Vec<(ListenerName, u16)> =
        running.listening.iter().map(|(name, at)| (name.clone(), at.port())).collect();
    for line in welcome.listener_summary(&bound) {
        tracing::info!("{line}");
    }
    if let Some(at) = running.console {
        http_ports::announce(at, &welcome.console);
    }
    tracing::info!(admin = %running.admin, data_dir = %welcome.data_dir.display(), "ready");
    stop.await;
    running.stop().await
}

/// Starts the broker, after a storage failure with a pause and not without the data that it had.
///
/// The start has a thread of its own, for it may have gigabytes to verify, and the process must hear meanwhile that it is to
/// stop. One that is cut short is as good as one that was killed: the next start does it again.
async fn begin(config: Config, parts: Dependencies, is_listening: Arc<AtomicBool>) -> Result<Running, StartError> {
    restart::pause().await;
    if let Some(known) = restart::previous_data_dir() {
        missing_data::wait_for_data(&config, known).await?;
    }
    let span = stage(parts.traces.as_ref(), "start");
    let (done, started) = oneshot::channel();
    let here = Handle::current();
    thread("start", move || {
        // Nobody waits for it any more if the process is to end.
        drop(done.send(here.block_on(open(config, parts, &is_listening).instrument(span))));
    })?;
    started.await.map_err(|_| StartError("the start ended with a panic".to_owned()))?
}

/// Starts a broker: when this returns, clients are served.
///
/// # Errors
/// One sentence that says what is wrong.
pub async fn start(config: Config, parts: Dependencies) -> Result<Running, StartError> {
    open(config, parts, &AtomicBool::new(false)).await
}

/// Sets `is_listening` just before the first port opens.
async fn open(config: Config, parts: Dependencies, is_listening: &AtomicBool) -> Result<Running, StartError> {
    let config = Arc::new(config);
    let doors = BoundSockets::bind(&config)?;
    let console = ConsolePort::bind(&config.console)?;
    let history = console.is_some().then(|| ops::history(&config, &parts.clock));
    let root = config.data_dir.clone();
    kafka_volume::refuse(&root)?;
    refuse_unfinished(&root).map_err(StartError)?;
    let lock = lock(&root)?;
    if config.marker_sync == MarkerSync::Redo {
        tracing::warn!("marker_sync = redo has no effect: EndTxn always waits for its markers. Remove the setting");
    }
    declared_access::certificates(&config)?;
    let http_tls = HttpTls::open(&config)?;
    let keys = listener_security::Keys::open(&config, parts.clock.clone()).await?;
    let traces = parts.traces.clone();
    let (engines, mut broker) = assemble::engines(&config, parts, history.clone())?;
    let (bound, told) = doors.addresses(&config)?;
    broker.set_property("listeners", bound);
    broker.set_property("advertised.listeners", told);
    let broker = Arc::new(broker);
    if let Err(wrong) = declared::declare(&broker, &config).await {
        end(engines).await?;
        return Err(wrong);
    }
    let (stop, stopping) = watch::channel(false);
    let mut edges = JoinSet::new();
    is_listening.store(true, Ordering::SeqCst);
    let (listeners, admin) = doors.listen()?;
    let (console, console_at) = console.map(ConsolePort::listen).transpose()?.flatten().unzip();
    let mut listening = Vec::new();
    let mut advertised = Vec::new();
    for (name, listener) in &listeners {
        let at = listener.local_addr().map_err(|error| StartError(format!("{}: {error}", name.as_str())))?;
        let told = config.listener(name).map(|own| own.advertised.at(at.port()));
        advertised.extend(told.map(|told| (name.clone(), told.host, told.port)));
        listening.push((name.clone(), at));
    }
    let bound: Vec<(ListenerName, u16)> = listening.iter().map(|(name, at)| (name.clone(), at.port())).collect();
    let wrong_listener = WrongListener::new(&config, &bound);
    let ctx = Ctx { broker: Arc::clone(&broker), config: Arc::clone(&config), advertised };
    let observer = Arc::new(ops::ConnectionObserver::new(Arc::clone(&broker), wrong_listener));
    let requests = traces.clone().map(|traces| traces as Arc<dyn api::traces::Traces>);
    let handlers = Handlers::new(Arc::new(ctx)).traced(requests);
    let edge = Network::new(Arc::new(handlers), observer, limits(&config));
    for ((name, listener), security) in listeners.into_iter().zip(keys.into_security(&config, &broker)) {
        let (edge, stopping) = (Arc::clone(&edge), stopping.clone());
        edges.spawn(crate::net::serve(listener, name, security, edge, stopping));
    }
    let admin_at = admin.local_addr().map_err(|error| StartError(format!("admin: {error}")))?;
    let operations =
        Arc::new(ops::Ops::new(Arc::clone(&broker), Arc::clone(&config), (bound, traces)).with_history(history));
    edges.spawn(ops::watch_open_transactions(Arc::clone(&operations), stopping.clone()));
    edges.spawn(ops::open_queued_partitions(Arc::clone(&operations), stopping.clone()));
    http_tls.serve((admin, console), (operations, edge), &mut edges, stopping);
    broker.metrics().started(broker.clock().exact(), broker.clock().now().wall_ms);
    Ok(Running { listening, admin: admin_at, console: console_at, broker, stop, edges, engines, _lock: lock })
}

impl Running {
    /// Where the external listener listens.
    #[must_use]
    pub fn external(&self) -> Option<SocketAddr> {
        self.listening.iter().find(|(name, _)| *name == ListenerName::External).map(|(_, at)| *at)
    }

    /// Ends in order: no new requests, those under way finish, logs and rows go to disk, the directory is marked clean.
    ///
    /// # Errors
    /// What went wrong; the next start then recovers as after a crash.
    pub async fn stop(mut self) -> Result<(), StartError> {
        // Parked fetches, joins and waiting ends are let go first, or their connections would not finish.
        self.broker.begin_shutdown();
        self.broker.router().to_coordinator(CoordinatorMessage::PrepareStop);
        self.stop.send_replace(true);
        while self.edges.join_next().await.is_some() {}
        end(self.engines).await
    }

    /// Ends as a crash would: nothing is flushed, nothing is marked. For tests.
    pub async fn crash(mut self) {
        self.edges.shutdown().await;
        self.engines.abandon();
    }
}

async fn end(engines: Engines) -> Result<(), StartError> {
    let ended = tokio::task::spawn_blocking(move || engines.end()).await;
    ended.map_err(|error| StartError(format!("the end was cut short: {error}")))?
}

/// A part of a start, as a span if traces are kept.
fn stage(traces: Option<&Arc<Traces>>, name: &'static str) -> Span {
    traces.map_or_else(Span::none, |_| telemetry::stage(name))
}

/// Sockets bound before anything is opened, so that a taken port is said before the data directory is touched, and
/// listened on only when clients can be served.
struct BoundSockets {
    listeners: Vec<(ListenerName, TcpSocket)>,
    admin: TcpSocket,
}

impl BoundSockets {
    fn bind(config: &Config) -> Result<Self, StartError> {
        let mut listeners = Vec::new();
        for (name, own) in config.listeners.iter() {
            let socket = bind(&format!("listeners.{}.bind", name.as_str()), &own.bind)?;
            bound_buffers(&socket, config.memory.limit_bytes);
            listeners.push((name.clone(), socket));
        }
        Ok(Self { listeners, admin: bind("admin.bind", &config.admin.bind)? })
    }

    /// Where each listener is bound and what its clients are told, as Kafka writes such lists.
    fn addresses(&self, config: &Config) -> Result<(String, String), StartError> {
        let (mut bound, mut told) = (Vec::new(), Vec::new());
        for (name, socket) in &self.listeners {
            let at = socket.local_addr().map_err(|error| StartError(format!("{}: {error}", name.as_str())))?;
            let name_there = name.as_str().to_uppercase();
            told.extend(config.listener(name).map(|own| format!("{name_there}://{}", own.advertised.at(at.port()))));
            bound.push(format!("{name_there}://{at}"));
        }
        Ok((bound.join(","), told.join(",")))
    }

    fn listen(self) -> Result<(Vec<(ListenerName, TcpListener)>, TcpListener), StartError> {
        let listen =
            |socket: TcpSocket| socket.listen(1024).map_err(|error| StartError(format!("cannot listen: {error}")));
        let mut listeners = Vec::new();
        for (name, socket) in self.listeners {
            listeners.push((name, listen(socket)?));
        }
        Ok((listeners, listen(self.admin)?))
    }
}

fn bind(setting: &str, at: &HostPort) -> Result<TcpSocket, StartError> {
    let failed = |error: std::io::Error| StartError(format!("{setting} = {at} cannot be bound: {error}"));
    let mut found = std::net::ToSocketAddrs::to_socket_addrs(&(at.host.as_str(), at.port)).map_err(failed)?;
    let address = found.next().ok_or_else(|| StartError(format!("{setting} = {at} names no address")))?;
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }.map_err(failed)?;
    socket.set_reuseaddr(true).map_err(failed)?;
    socket.bind(address).map_err(|error| {
        let is_taken = error.kind() == std::io::ErrorKind::AddrInUse;
        let StartError(what) = failed(error);
        if !is_taken {
            return StartError(what);
        }
        let holder = listening::listener_at(address).map_or("another process".to_owned(), |own| own.to_string());
        StartError(format!("{what}; {holder} has the port: end it, or set another one"))
    })?;
    Ok(socket)
}

/// Below this much memory, what the kernel holds of answers that clients have not taken is bounded: it counts as the broker's,
/// and a connection may have megabytes of it. What clients send is bounded by the kernel itself when memory is short.
const BOUNDED_BELOW_BYTES: i64 = 512 << 20;

/// Connections have the buffers of the socket that they were accepted from.
fn bound_buffers(socket: &TcpSocket, memory_bytes: i64) {
    if !(1..BOUNDED_BELOW_BYTES).contains(&memory_bytes) {
        return;
    }
    let bytes = u32::try_from(memory_bytes / 512).unwrap_or(u32::MAX).max(64 << 10);
    if let Err(error) = socket.set_send_buffer_size(bytes) {
        tracing::warn!(%error, "the buffers of connections stay as large as the system makes them");
    }
}

/// How often, and with which pauses, a lock is tried again that somebody has.
const LOCK_TRIES: u32 = 20;
const LOCK_PAUSE: Duration = Duration::from_millis(25);

fn lock(root: &Path) -> Result<DirLock, StartError> {
    let shown = root.display();
    // In a container the user is often not the one that the directory was made for.
    let user = rustix::process::geteuid().as_raw();
    crate::store::os_disk::OsDisk::new(root)
        .map_err(|error| StartError(format!("data_dir = {shown} cannot be used by user {user}: {error}")))?;
    // A process that is being started by another thread holds copies of all descriptors for a moment: not every lock that is
    // held is another broker's.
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
            format!("data_dir = {shown} is in use by another broker, {holder}: end it, or set another directory")
        } else {
            format!("data_dir = {shown} cannot be written by user {user}: {error}")
        })
    })
}

fn limits(config: &Config) -> NetLimits {
    let net = &config.net;
    let mut limits = NetLimits {
        max_connections: net.max_connections,
        max_connections_per_ip: net.max_connections_per_ip,
        unauthenticated_bytes: net.max_unauthenticated_bytes,
        authentication_timeout: Duration::from_millis(net.authentication_timeout_ms.unsigned_abs()),
        in_flight_bytes: net.request_memory_bytes,
        decoded_bytes: config.memory.decoding_bytes,
        idle_timeout: Duration::from_millis(u64::try_from(net.idle_timeout_ms).unwrap_or(u64::MAX)),
        ..NetLimits::default()
    };
    limits.frame.max_bytes = net.max_request_bytes;
    limits.frame.plain_max_bytes = limits.frame.plain_max_bytes.min(net.max_request_bytes);
    limits
}

/// A thread by name, or one sentence.
fn thread(name: &str, work: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>, StartError> {
    std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(work)
        .map_err(|error| StartError(format!("thread {name} cannot start: {error}")))
}
