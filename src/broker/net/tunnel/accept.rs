//! The leader's end of the tunnels.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use oncelog_auth::tls::CertFingerprint;
use oncelog_config::ListenerName;
use oncelog_metrics::Metrics;
use oncelog_runtime::cluster::{KnownMembers, Leadership};
use oncelog_runtime::events::fencing::ConnectedClients;

use super::{ACCEPTED, SHARED_OUTAGE, TunnelDialer, TunnelHello, TunnelTransport, TunneledHttpPeer};
use crate::api::service::ClientPeer;
use crate::net::admission::{LoginSlot, LoginSlots};
use crate::net::connection;
use crate::net::listener::{NetworkState, stopped};
use crate::net::responses::{ResponseWriter, Socket};

/// How many connections may be in their handshake. Strangers are displaced from these slots as on a secured listener.
const HANDSHAKES: usize = 256;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const ROSTER_TIMEOUT: Duration = Duration::from_secs(1);
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const PORT_NAME: &str = "cluster";

/// Serves a tunnel of an HTTP port until it closes.
pub type HttpTunnel =
    Box<dyn Fn(Box<dyn TunnelTransport>, TunneledHttpPeer) -> Pin<Box<dyn Future<Output = ()> + Send>> + Send + Sync>;

pub struct TunnelPort {
    pub dialer: Arc<TunnelDialer>,
    pub leadership: Arc<Leadership>,
    pub net: Arc<NetworkState>,
    pub metrics: Arc<Metrics>,
    pub connected: Arc<ConnectedClients>,
    pub http: HttpTunnel,
}

impl TunnelPort {
    /// Serves until shutdown, and until the requests in flight are answered.
    pub async fn serve(self, listener: TcpListener, mut shutdown: watch::Receiver<bool>) {
        let port = Arc::new(self);
        let slots = LoginSlots::new(HANDSHAKES);
        let mut tunnels = JoinSet::new();
        let name = ListenerName::Other(PORT_NAME.into());
        loop {
            let accept = async {
                let (stream, address) = listener.accept().await?;
                let member = port.net.peer(&stream, address, &name);
                io::Result::Ok((slots.acquire(&member).await, stream, member))
            };
            let accepted = tokio::select! {
                biased;
                () = stopped(&mut shutdown) => break,
                accepted = accept => accepted,
            };
            while tunnels.try_join_next().is_some() {}
            match accepted {
                Ok((slot, stream, member)) => {
                    tunnels.spawn(Arc::clone(&port).run(stream, member, slot, shutdown.clone()));
                }
                Err(error) => {
                    port.net.log.accept_failed(PORT_NAME, &error);
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
        drop(listener);
        drop(timeout(port.net.limits.drain, tunnels.join_all()).await);
    }

    /// A member that has just joined is known only after the roster is read again.
    async fn is_member(&self, certificate: CertFingerprint) -> bool {
        let membership = &self.leadership.membership;
        let lists = |view: &KnownMembers| {
            view.members.iter().flat_map(|it| &it.contact).any(|it| it.certificate == certificate)
        };
        if lists(&membership.view()) {
            return true;
        }
        self.leadership.refresh_members();
        timeout(ROSTER_TIMEOUT, membership.view_when(lists)).await.is_ok()
    }

    /// A member's row expires when it, or this leader, loses the database. It gets no tunnel then, but is no stranger.
    fn may_be_member(&self, certificate: &CertFingerprint) -> bool {
        let Leadership { membership, writer, .. } = &*self.leadership;
        membership.has_known(certificate) || self.leadership.is_cut_off() || writer.outage().is_some()
    }

    async fn run(
        self: Arc<Self>,
        stream: TcpStream,
        member: Arc<ClientPeer>,
        mut slot: LoginSlot,
        mut shutdown: watch::Receiver<bool>,
    ) {
        let presented = OnceLock::new();
        let is_known = async |certificate| {
            self.leadership.membership.has_known(presented.get_or_init(|| certificate))
                || self.is_member(certificate).await
        };
        let greeting = async {
            stream.set_nodelay(true)?;
            let (read, write) = Socket::split(stream, &member.state.presence);
            let mut stream = self.dialer.key.accept(tokio::io::join(read, write), is_known).await?;
            let hello = TunnelHello::read(&mut stream).await?;
            // A member whose row has expired may only say that it lacks the database.
            match presented.get() {
                Some(certificate) if hello == TunnelHello::WithoutDatabase || self.is_member(*certificate).await => {
                    Ok((stream, hello))
                }
                Some(_) | None => Err(io::Error::from(io::ErrorKind::PermissionDenied)),
            }
        };
        let greeted = tokio::select! {
            greeted = Box::pin(timeout(HANDSHAKE_TIMEOUT, greeting)) => greeted.unwrap_or_else(|late| Err(late.into())),
            _ = &mut slot.displaced => return,
            () = stopped(&mut shutdown) => return,
        };
        let (mut stream, hello) = match greeted {
            Ok(greeted) => greeted,
            Err(_) if presented.get().is_some_and(|certificate| self.may_be_member(certificate)) => return,
            Err(error) => return self.refused(member.address, &error),
        };
        // The followers limit their HTTP connections, and an operator must get through when Kafka's are all taken.
        let needs_permit = matches!(hello, TunnelHello::Kafka { .. });
        let _permit = tokio::select! {
            permit = self.net.connection_permit(&member.listener), if needs_permit => permit,
            () = std::future::ready(()), if !needs_permit => [None, None],
            _ = &mut slot.displaced => return,
        };
        drop(slot);
        let is_shared_outage = hello == TunnelHello::WithoutDatabase
            && presented.get().is_some_and(|certificate| self.leadership.note_without_database(*certificate));
        let answer: &[u8] = if is_shared_outage { &[ACCEPTED, SHARED_OUTAGE] } else { &[ACCEPTED] };
        if stream.write_all(answer).await.is_err() || stream.flush().await.is_err() {
            return;
        }
        match hello {
            TunnelHello::Probe | TunnelHello::WithoutDatabase => {}
            TunnelHello::Clients(report) => {
                if let Some(follower) = presented.get() {
                    self.connected.clients.take_report(*follower, report);
                }
            }
            TunnelHello::Http(client) => (self.http)(Box::new(stream), client).await,
            TunnelHello::Kafka { address, listener, principal, software } => {
                // Its age stays unknown, because the client may have opened its own connection long before the tunnel.
                let peer = Arc::new(ClientPeer { address, listener, principal, ..ClientPeer::clone(&member) });
                if let Some(software) = software {
                    _ = peer.state.software.get_or_init(|| software);
                }
                let (read, stream) = tokio::io::split(stream);
                let served =
                    connection::run(read, ResponseWriter { stream, socket: None }, None, &peer, &self.net, shutdown);
                self.net.log.connection_ended(&peer, &Box::pin(served).await);
            }
        }
    }

    /// A follower that gives up, or a probe that only connects, is no refusal.
    fn refused(&self, address: SocketAddr, error: &io::Error) {
        if error.kind() == io::ErrorKind::InvalidData {
            self.metrics.tunnel_refused();
            self.net.log.tunnel_refused(address, error);
        }
    }
}
