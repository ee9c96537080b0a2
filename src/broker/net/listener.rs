//! Accepts connections within the limits, and drains them at shutdown.

use oncelog_config::ListenerName;
use oncelog_engine::access::Principal;
use oncelog_engine::txn::late::ConnectionLiveness;
use oncelog_runtime::waiting::futures::noting_wait;

use super::admission::{AddressCounts, AddressPermit, ConnectionRate, LoginSlot, LoginSlots};
use super::budget::RequestBudget;
use super::close::{CloseReason, ConnectionDenial, ConnectionLog};
use super::connection;
use super::limits::NetLimits;
use super::observer::NetworkObserver;
use super::ports::{ArrivedConnection, ListenerPorts};
use super::responses::{ResponseWriter, Socket};
use super::secured::{ListenerSecurity, PendingConnection};
use crate::api::service::{ClientPeer, RequestService};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::DuplexStream;
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

/// The permits of the listener, if it has a limit, and of the broker.
pub(super) type ConnectionPermit = [Option<OwnedSemaphorePermit>; 2];

/// The state that all listeners share.
pub struct NetworkState {
    pub(super) service: Arc<dyn RequestService>,
    pub(super) observer: Arc<dyn NetworkObserver>,
    pub(super) limits: NetLimits,
    pub(super) budget: RequestBudget,
    pub(super) log: ConnectionLog,
    connections: AtomicU64,
    connection_permits: Arc<Semaphore>,
    listener_permits: Vec<(ListenerName, usize, Arc<Semaphore>)>,
    /// The rate of the broker, which has no name, and those of listeners.
    rates: Vec<(Option<ListenerName>, ConnectionRate)>,
    addresses: Arc<AddressCounts>,
    login_slots: Arc<LoginSlots>,
}

impl NetworkState {
    pub fn new(service: Arc<dyn RequestService>, observer: Arc<dyn NetworkObserver>, limits: NetLimits) -> Arc<Self> {
        let of_listeners = limits.rates_of_listeners.iter().map(|(name, rate)| (Some(name.clone()), *rate));
        let rates = of_listeners.chain([(None, limits.config.max_connections_per_second)]);
        Arc::new(Self {
            service,
            observer,
            budget: RequestBudget::new(&limits),
            connection_permits: Arc::new(Semaphore::new(limits.config.max_connections.min(Semaphore::MAX_PERMITS))),
            listener_permits: limits
                .of_listeners
                .iter()
                .map(|(name, most)| (name.clone(), *most, Semaphore::new(*most).into()))
                .collect(),
            rates: rates
                .map(|(name, rate)| (name, ConnectionRate::new(rate, limits.config.quota_burst_ms())))
                .collect(),
            addresses: Arc::default(),
            login_slots: LoginSlots::new(limits.max_unauthenticated()),
            limits,
            log: ConnectionLog::default(),
            connections: AtomicU64::new(0),
        })
    }

    pub(super) fn peer(&self, stream: &TcpStream, address: SocketAddr, listener: &ListenerName) -> Arc<ClientPeer> {
        let connection = self.connections.fetch_add(1, Ordering::Relaxed);
        let local_port = stream.local_addr().map_or(0, |local| local.port());
        Arc::new(ClientPeer {
            address,
            listener: listener.clone(),
            connection,
            local_port,
            principal: Principal::anonymous(),
            state: Arc::default(),
        })
    }

    /// Has the thread of the rounds wait for the socket.
    fn register(&self, stream: TcpStream) -> io::Result<TcpStream> {
        let Some(runtime) = self.service.rounds().and_then(|rounds| rounds.runtime()) else { return Ok(stream) };
        let stream = stream.into_std()?;
        let _context = runtime.enter();
        TcpStream::from_std(stream)
    }

    /// Waits for one of the `net.max_connections` permits. The semaphore is never closed.
    pub(super) async fn connection_permit(&self, listener: &ListenerName) -> ConnectionPermit {
        let acquire = async |permits: &Arc<Semaphore>, setting, most| {
            if permits.available_permits() == 0 {
                self.log.full(listener.as_str(), setting, most);
            }
            Arc::clone(permits).acquire_owned().await.ok()
        };
        // A connection that waits for its listener must not hold a permit that the others need.
        let own = match self.listener_permits.iter().find(|(name, ..)| name == listener) {
            Some((_, most, permits)) => acquire(permits, "the listener's max_connections", *most).await,
            None => None,
        };
        [own, acquire(&self.connection_permits, "net.max_connections", self.limits.config.max_connections).await]
    }

    /// Waits until the rates of new connections allow one more on this listener.
    async fn pace(&self, listener: &ListenerName) {
        let rates = self.rates.iter().filter(|(name, _)| name.as_ref().is_none_or(|name| name == listener));
        let longest = rates.map(|(_, rate)| (rate.count(), rate.per_second())).max();
        if let Some((wait, per_second)) = longest.filter(|(wait, _)| !wait.is_zero()) {
            self.log.full(listener.as_str(), "max_connections_per_second", per_second);
            tokio::time::sleep(wait).await;
        }
    }

    fn closed(&self, peer: &ClientPeer, reason: &CloseReason) {
        self.log.connection_ended(peer, reason);
        self.observer.closed(peer, reason);
        self.service.closed(peer);
    }

    /// Serves an in-process connection until its other half is dropped. The caller has authenticated `principal`. The
    /// connection does not count against the connection limits.
    pub async fn serve_local(
        &self,
        stream: DuplexStream,
        address: SocketAddr,
        listener: ListenerName,
        principal: Principal,
    ) {
        let connection = self.connections.fetch_add(1, Ordering::Relaxed);
        let peer =
            Arc::new(ClientPeer { address, listener, connection, local_port: 0, principal, state: Arc::default() });
        *peer.state.presence.liveness() = ConnectionLiveness::opened(self.service.take_tick());
        let (_never, shutdown) = watch::channel(false);
        let (read, stream) = tokio::io::split(stream);
        let reason = connection::run(read, ResponseWriter { stream, socket: None }, None, &peer, self, shutdown).await;
        self.log.connection_ended(&peer, &reason);
    }

    pub const fn budget(&self) -> &RequestBudget {
        &self.budget
    }
}

/// Serves one listener until `shutdown` becomes true or its sender is dropped. Requests in flight then have
/// [`NetLimits::drain`] to finish, and the function returns when every connection is closed.
pub async fn serve(
    mut ports: ListenerPorts,
    name: ListenerName,
    security: ListenerSecurity,
    net: Arc<NetworkState>,
    mut shutdown: watch::Receiver<bool>,
) {
    let security = Arc::new(security);
    let mut connections = JoinSet::new();
    let mut pause = SHORTEST_PAUSE;
    loop {
        let reap = async {
            while connections.join_next().await.is_some() {}
            std::future::pending().await
        };
        let accepted = tokio::select! {
            biased;
            () = stopped(&mut shutdown) => break,
            never = reap => never,
            accepted = accept(&mut ports, &name, &security, &net) => accepted,
        };
        match accepted {
            Ok(accepted) => {
                pause = SHORTEST_PAUSE;
                let placement = Arc::clone(&accepted.peer.state.placement);
                let work = serve_connection(accepted, Arc::clone(&security), Arc::clone(&net), shutdown.clone());
                let work = Box::pin(work);
                connections.spawn(net.service.rounds().cloned().unwrap_or_default().serve(placement, work));
            }
            Err(error) => {
                net.log.accept_failed(name.as_str(), &error);
                net.observer.accept_failed(name.as_str());
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(LONGEST_PAUSE);
            }
        }
    }
    drop(ports);
    // Each connection enforces the drain timeout itself. The extra second catches one whose handler does not yield.
    let all_ended = async { while connections.join_next().await.is_some() {} };
    if tokio::time::timeout(net.limits.drain + Duration::from_secs(1), all_ended).await.is_err() {
        connections.shutdown().await;
    }
}

/// The initial backoff after a failed accept. Without free file descriptors, every attempt fails at once.
const SHORTEST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// Resolves at shutdown.
pub(super) async fn stopped(shutdown: &mut watch::Receiver<bool>) {
    // An error means that the sender was dropped, which also counts as shutdown.
    drop(shutdown.wait_for(|stop| *stop).await);
}

struct AcceptedConnection {
    stream: TcpStream,
    peer: Arc<ClientPeer>,
    slot: ConnectionSlot,
    _address_permit: AddressPermit,
}

enum ConnectionSlot {
    /// A `net.max_connections` permit, on a listener without TLS or SASL.
    Admitted {
        permit: ConnectionPermit,
        has_waited: bool,
    },
    Login(LoginSlot),
}

/// Accepts the next connection and waits for a slot for it. Meanwhile later ones wait in the kernel's backlog.
async fn accept(
    ports: &mut ListenerPorts,
    name: &ListenerName,
    security: &ListenerSecurity,
    net: &NetworkState,
) -> io::Result<AcceptedConnection> {
    loop {
        let ArrivedConnection { stream, address, tick, refusal } = ports.next(net).await?;
        let stream = net.register(stream)?;
        let peer = net.peer(&stream, address, name);
        *peer.state.presence.liveness() = ConnectionLiveness::opened(tick);
        let limit = net.limits.of_address(address.ip());
        let count = || net.addresses.count(address.ip(), limit).ok_or(ConnectionDenial::AddressLimit(limit).into());
        let address_permit = match refusal.map_or_else(count, Err) {
            Ok(permit) => permit,
            Err(reason) => {
                net.observer.opened(&peer);
                net.closed(&peer, &reason);
                continue;
            }
        };
        net.pace(name).await;
        let slot = match security {
            ListenerSecurity { tls: None, sasl: None } => {
                let (permit, has_waited) = noting_wait(net.connection_permit(name)).await;
                ConnectionSlot::Admitted { permit, has_waited }
            }
            ListenerSecurity { .. } => ConnectionSlot::Login(net.login_slots.acquire(&peer).await),
        };
        return Ok(AcceptedConnection { stream, peer, slot, _address_permit: address_permit });
    }
}

/// Serves one connection and reports why it closed.
async fn serve_connection(
    accepted: AcceptedConnection,
    security: Arc<ListenerSecurity>,
    net: Arc<NetworkState>,
    shutdown: watch::Receiver<bool>,
) {
    let stream = accepted.stream;
    let peer = &accepted.peer;
    let net = &*net;
    net.observer.opened(peer);
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(address = %peer.address, "cannot set TCP_NODELAY, so responses may be delayed: {error}");
    }
    let (read, socket) = Socket::split(stream, &peer.state.presence);
    peer.state.presence.set_reset(true);
    let reason = match accepted.slot {
        ConnectionSlot::Admitted { permit: _permit, has_waited } => {
            if has_waited {
                peer.state.presence.look();
            }
            let writer = ResponseWriter { stream: socket.clone(), socket: Some(socket.clone()) };
            connection::run(read, writer, None, peer, net, shutdown).await
        }
        ConnectionSlot::Login(slot) => {
            let pending = PendingConnection { peer, net, security: &security, slot, since: Instant::now(), shutdown };
            let (Ok(reason) | Err(reason)) = Box::pin(pending.run(read, socket.clone())).await;
            reason
        }
    };
    if !reason.may_pass() {
        peer.state.presence.set_reset(false);
    }
    net.closed(peer, &reason);
}
