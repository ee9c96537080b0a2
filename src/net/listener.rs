//! Accepts connections, as many as it may, and sees them off when the broker stops.

use super::admission::{AddressCounts, AddressPermit, LoginSlot, LoginSlots};
use super::budget::RequestBudget;
use super::connection;
use super::denial::ConnectionDenial;
use super::end::{CloseReason, ConnectionLog};
use super::limits::NetLimits;
use super::observer::Observer;
use super::outlet::{ResponseWriter, Socket};
use super::secured::{PendingConnection, Security};
use crate::api::service::{Peer, Service};
use crate::config::ListenerName;
use crate::engine::access::Principal;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::DuplexStream;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

/// What all listeners share.
pub struct Network {
    pub(super) service: Arc<dyn Service>,
    pub(super) observer: Arc<dyn Observer>,
    pub(super) limits: NetLimits,
    pub(super) budget: RequestBudget,
    pub(super) complaints: ConnectionLog,
    connections: AtomicU64,
    places: Arc<Semaphore>,
    addresses: Arc<AddressCounts>,
    lobby: Arc<LoginSlots>,
}

impl Network {
    /// An edge in front of `service`.
    #[must_use]
    pub fn new(service: Arc<dyn Service>, observer: Arc<dyn Observer>, limits: NetLimits) -> Arc<Self> {
        Arc::new(Self {
            service,
            observer,
            budget: RequestBudget::new(&limits),
            places: Arc::new(Semaphore::new(limits.max_connections.min(Semaphore::MAX_PERMITS))),
            addresses: Arc::default(),
            lobby: LoginSlots::new(limits.max_unauthenticated()),
            limits,
            complaints: ConnectionLog::default(),
            connections: AtomicU64::new(0),
        })
    }

    fn peer(&self, stream: &TcpStream, address: SocketAddr, listener: &ListenerName) -> Arc<Peer> {
        let connection = self.connections.fetch_add(1, Ordering::Relaxed);
        let local_port = stream.local_addr().map_or(0, |local| local.port());
        Arc::new(Peer {
            address,
            listener: listener.clone(),
            connection,
            local_port,
            principal: Principal::anonymous(),
        })
    }

    /// Waits for one of `net.max_connections`. The semaphore is never closed.
    pub(super) async fn connection_permit(&self, listener: &ListenerName) -> Option<OwnedSemaphorePermit> {
        if self.places.available_permits() == 0 {
            self.complaints.full(listener.as_str(), self.limits.max_connections);
        }
        Arc::clone(&self.places).acquire_owned().await.ok()
    }

    fn closed(&self, peer: &Peer, end: &CloseReason) {
        self.complaints.connection_ended(peer, end);
        self.observer.closed(peer, end);
    }

    /// Serves a connection from within this process, whose user the caller has authenticated, until its other half is
    /// dropped. It does not count as a connection.
    pub async fn serve_local(
        &self,
        stream: DuplexStream,
        address: SocketAddr,
        listener: ListenerName,
        principal: Principal,
    ) {
        let connection = self.connections.fetch_add(1, Ordering::Relaxed);
        let peer = Arc::new(Peer { address, listener, connection, local_port: 0, principal });
        let (_never, shutdown) = watch::channel(false);
        let (read, stream) = tokio::io::split(stream);
        let end = connection::run((read, ResponseWriter { stream, socket: None }), None, &peer, self, shutdown).await;
        self.complaints.connection_ended(&peer, &end);
    }

    /// The memory that requests in flight may take.
    #[must_use]
    pub const fn budget(&self) -> &RequestBudget {
        &self.budget
    }
}

/// Serves one listener until `shutdown` says true (or its sender is gone): then accepts no more, lets requests in
/// flight finish within [`NetLimits::drain`], and returns when every connection is closed.
pub async fn serve(
    listener: TcpListener,
    name: ListenerName,
    security: Security,
    edge: Arc<Network>,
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
            accepted = accept(&listener, &name, &security, &edge) => accepted,
        };
        match accepted {
            Ok(accepted) => {
                pause = SHORTEST_PAUSE;
                connections.spawn(serve_connection(
                    accepted,
                    Arc::clone(&security),
                    Arc::clone(&edge),
                    shutdown.clone(),
                ));
            }
            Err(error) => {
                edge.complaints.accept_failed(name.as_str(), &error);
                edge.observer.accept_failed(name.as_str());
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(LONGEST_PAUSE);
            }
        }
    }
    drop(listener);
    // Each connection keeps the deadline itself; the second only catches one whose handler does not yield.
    let all_ended = async { while connections.join_next().await.is_some() {} };
    if tokio::time::timeout(edge.limits.drain + Duration::from_secs(1), all_ended).await.is_err() {
        connections.shutdown().await;
    }
}

/// Between attempts when accepting fails: for want of file descriptors, each attempt fails until some are closed.
const SHORTEST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// Comes when the broker stops.
pub(super) async fn stopped(shutdown: &mut watch::Receiver<bool>) {
    // An error means that the sender is gone: nobody could tell us any more.
    drop(shutdown.wait_for(|stop| *stop).await);
}

struct AcceptedConnection {
    stream: TcpStream,
    peer: Arc<Peer>,
    room: ConnectionSlot,
    _counted: AddressPermit,
}

enum ConnectionSlot {
    /// One of `net.max_connections`, on a listener that asks nothing of its clients.
    Admitted(Option<OwnedSemaphorePermit>),
    Login(LoginSlot),
}

/// The next connection that there is room for. While it waits for room, later ones wait in the kernel's backlog.
async fn accept(
    listener: &TcpListener,
    name: &ListenerName,
    security: &Security,
    edge: &Network,
) -> io::Result<AcceptedConnection> {
    loop {
        let (stream, address) = listener.accept().await?;
        let (peer, limit) = (edge.peer(&stream, address, name), edge.limits.max_connections_per_ip);
        let Some(counted) = edge.addresses.count(address.ip(), limit) else {
            edge.observer.opened(&peer);
            edge.closed(&peer, &ConnectionDenial::AddressLimit(limit).into());
            continue;
        };
        let room = match security {
            Security { tls: None, sasl: None } => ConnectionSlot::Admitted(edge.connection_permit(name).await),
            Security { .. } => ConnectionSlot::Login(edge.lobby.acquire(&peer).await),
        };
        return Ok(AcceptedConnection { stream, peer, room, _counted: counted });
    }
}

/// Serves one connection and says how it ended.
async fn serve_connection(
    accepted: AcceptedConnection,
    security: Arc<Security>,
    edge: Arc<Network>,
    shutdown: watch::Receiver<bool>,
) {
    let (stream, peer, edge) = (accepted.stream, &accepted.peer, &*edge);
    edge.observer.opened(peer);
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(address = %peer.address, "answers may be delayed: {error}");
    }
    match accepted.room {
        ConnectionSlot::Admitted(_place) => {
            let (read, socket) = Socket::split(stream);
            let outlet = ResponseWriter { stream: socket.clone(), socket: Some(socket) };
            edge.closed(peer, &connection::run((read, outlet), None, peer, edge, shutdown).await)
        }
        ConnectionSlot::Login(seat) => {
            let candidate =
                PendingConnection { peer, edge, security: &security, seat, since: Instant::now(), shutdown };
            let (Ok(end) | Err(end)) = Box::pin(candidate.run(stream)).await;
            edge.closed(peer, &end);
        }
    }
}
