//! The follower's end of a tunnel.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use oncelog_auth::tls::{ClientStream, TunnelKeyPair};
use oncelog_runtime::cluster::{BrokerContact, ClusterMembership, CurrentLeader, HOLD_MS, KnownMembers};

use super::{ACCEPTED, SHARED_OUTAGE, TunnelHello};

/// A new leader ends this pause at once.
const RETRY: Duration = Duration::from_millis(200);
const PROBE_TIMEOUT: Duration = Duration::from_secs(4);
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
const PROBE_PAUSE: Duration = Duration::from_secs(2);

pub struct TunnelDialer {
    pub key: TunnelKeyPair,
    pub membership: Arc<ClusterMembership>,
}

pub struct LeaderTunnel {
    pub stream: ClientStream<TcpStream>,
    /// The leader at its other end.
    pub lead: CurrentLeader,
}

pub enum ReachedLeader {
    Leader(Box<LeaderTunnel>),
    /// This broker serves as the leader by now.
    Itself,
}

impl TunnelDialer {
    /// The time until which a request that arrives now is held.
    pub fn deadline() -> Instant {
        Instant::now() + Duration::from_millis(HOLD_MS.unsigned_abs())
    }

    /// Resolves when this is no longer the lead.
    pub async fn lead_ends(&self, lead: CurrentLeader) {
        self.membership.view_when(|view| view.lead != lead).await;
    }

    /// Waits before the same leader is tried again.
    pub async fn pause(&self, lead: CurrentLeader) {
        drop(timeout(RETRY, self.lead_ends(lead)).await);
    }

    /// Opens a tunnel to whichever broker leads, or comes to lead before `deadline`.
    pub async fn reach(&self, hello: &TunnelHello, deadline: Instant) -> Result<ReachedLeader, String> {
        let mut why = "no broker leads".to_owned();
        let reaching = async {
            loop {
                let view =
                    self.membership.view_when(|view| view.lead == CurrentLeader::Own || view.leader().is_some()).await;
                if view.lead == CurrentLeader::Own {
                    return Ok(ReachedLeader::Itself);
                }
                // The client does better to try its next address at once.
                contact_of(&view)?;
                why = "the leader does not respond".to_owned();
                tokio::select! {
                    dialed = self.dial(&view, hello) => match dialed {
                        Ok(stream) => return Ok(ReachedLeader::Leader(Box::new(LeaderTunnel { stream, lead: view.lead }))),
                        Err(failure) => why = failure,
                    },
                    () = self.lead_ends(view.lead) => {}
                }
                self.pause(view.lead).await;
            }
        };
        let reached = timeout_at(deadline, reaching).await;
        reached.unwrap_or_else(|_| Err(self.membership.unreached().unwrap_or(why)))
    }

    async fn dial(&self, view: &KnownMembers, hello: &TunnelHello) -> Result<ClientStream<TcpStream>, String> {
        let contact = contact_of(view)?;
        self.greet(contact, hello).await.map_err(|error| unreachable(contact, &error))
    }

    async fn greet(
        &self,
        BrokerContact { tunnel, certificate, .. }: &BrokerContact,
        hello: &TunnelHello,
    ) -> io::Result<ClientStream<TcpStream>> {
        let socket = TcpStream::connect((tunnel.host.as_str(), tunnel.port)).await?;
        socket.set_nodelay(true)?;
        let mut stream = self.key.connect(socket, certificate).await?;
        stream.write_all(&hello.encode()).await?;
        stream.flush().await?;
        match stream.read_u8().await {
            Ok(ACCEPTED) => Ok(stream),
            Ok(_) | Err(_) => Err(io::Error::other("it has refused the tunnel")),
        }
    }

    /// Checks the way to the leader until this broker leads, so that a fault shows before a client meets it.
    /// Each probe carries what `report` returns.
    pub async fn probe(&self, report: impl Fn() -> String) {
        loop {
            let is_due =
                |view: &KnownMembers| view.lead == CurrentLeader::Own || view.is_open && view.leader().is_some();
            let view = self.membership.view_when(is_due).await;
            let Some(leader) = view.leader() else { return };
            let silent = leader.contact.as_ref().map(|contact| unreachable(contact, &io::ErrorKind::TimedOut.into()));
            let hello = TunnelHello::Clients(report());
            let failure = timeout(PROBE_TIMEOUT, self.dial(&view, &hello)).await.map_or(silent, Result::err);
            let pause = if failure.is_some() { RETRY } else { PROBE_PAUSE };
            self.membership.set_reached(view.lead, failure);
            drop(timeout(pause, self.lead_ends(view.lead)).await);
        }
    }

    /// Until this broker leads, tells the leader whenever it lacks the database, and learns whether all members do. After
    /// a failure both send their clients away, and the probe reports the cause.
    pub async fn report_outages(&self) {
        while self.membership.lead() != CurrentLeader::Own {
            let view = self.membership.view();
            if view.is_open
                && self.membership.lacks_database()
                && let Ok(leader) = contact_of(&view)
            {
                let verdict = async { self.greet(leader, &TunnelHello::WithoutDatabase).await?.read_u8().await };
                if matches!(timeout(REPORT_TIMEOUT, verdict).await, Ok(Ok(SHARED_OUTAGE))) {
                    self.membership.note_shared_outage(leader.lease_ms);
                }
            }
            sleep(RETRY).await;
        }
    }
}

fn contact_of(view: &KnownMembers) -> Result<&BrokerContact, &'static str> {
    let contact = view.leader().and_then(|leader| leader.contact.as_ref());
    contact.ok_or("the leader has published no address for forwarded requests")
}

fn unreachable(leader: &BrokerContact, error: &io::Error) -> String {
    format!("the leader cannot be reached at {} (its cluster.advertised): {error}", leader.tunnel)
}
