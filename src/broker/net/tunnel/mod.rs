//! A *tunnel* is a TLS connection from a follower to the leader's `cluster.bind`, on behalf of one client.
//!
//! The follower sends a [`TunnelHello`], and the leader one byte. What follows is what the client would send the leader itself:
//! Kafka's frames, or HTTP. The leader believes the hello because the certificate is a member's.

mod accept;
mod dial;

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};

pub use accept::{HttpTunnel, TunnelPort};
pub use dial::{LeaderTunnel, ReachedLeader, TunnelDialer};
use oncelog_config::ListenerName;
use oncelog_engine::access::Principal;
use oncelog_engine::fields::{RowReader, RowWriter};

/// Members of two releases talk to each other during an upgrade, so later ones may only add fields at the end.
const VERSION: u8 = 1;
const ACCEPTED: u8 = 1;
const SHARED_OUTAGE: u8 = 1;
/// A principal comes from a certificate or a token, which are shorter, and so is a list of clients.
const MAX_HELLO_BYTES: usize = 1 << 20;

pub trait TunnelTransport: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> TunnelTransport for T {}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TunnelHello {
    /// The follower only checks that it reaches the leader.
    Probe,
    /// The follower lacks the database. The leader answers with a second byte if all members do. A leader of an earlier
    /// release takes this for a probe.
    WithoutDatabase,
    /// A probe with the follower's list of clients. A leader of an earlier release takes it for a plain probe.
    Clients(String),
    Kafka {
        address: SocketAddr,
        listener: ListenerName,
        principal: Principal,
        /// The name and version from its ApiVersions request.
        software: Option<(String, String)>,
    },
    /// The leader checks the request's own credentials.
    Http(TunneledHttpPeer),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TunneledHttpPeer {
    pub port: HttpPort,
    pub address: SocketAddr,
    /// The principal of its client certificate.
    pub certificate: Option<Principal>,
    /// Whether it has sent the token of the follower's data directory, which the leader does not know.
    pub has_local_token: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HttpPort {
    Admin,
    Console,
}

impl TunnelHello {
    /// The bytes begin with their length.
    fn encode(&self) -> Vec<u8> {
        let mut out = RowWriter::versioned(VERSION);
        match self {
            Self::Probe => out.u8(0),
            Self::WithoutDatabase => out.u8(0).u8(1),
            Self::Clients(report) => out.u8(0).u8(2).text(report),
            Self::Kafka { address, listener, principal, software } => {
                let (name, version) = software.as_ref().map(|(name, version)| (&**name, &**version)).unzip();
                out.u8(1).text(&address.to_string()).text(listener.as_str()).text(principal.as_str());
                out.optional_text(name).optional_text(version)
            }
            Self::Http(TunneledHttpPeer { port, address, certificate, has_local_token }) => {
                out.u8(if *port == HttpPort::Admin { 2 } else { 3 }).text(&address.to_string());
                out.optional_text(certificate.as_ref().map(Principal::as_str)).u8((*has_local_token).into())
            }
        };
        let body = out.finish();
        [&(body.len() as u64).to_be_bytes(), body.as_slice()].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut from = RowReader::versioned(bytes, VERSION)?;
        let port = match from.u8()? {
            0 => {
                return Some(match from.u8() {
                    Some(1) => Self::WithoutDatabase,
                    Some(2) => Self::Clients(from.text()?.to_owned()),
                    Some(_) | None => Self::Probe,
                });
            }
            1 => {
                let address = from.text()?.parse().ok()?;
                let listener = ListenerName::read(from.text()?)?;
                let principal = Principal::parse(from.text()?)?;
                let software = from.optional_text()?.map(str::to_owned).zip(from.optional_text()?.map(str::to_owned));
                return Some(Self::Kafka { address, listener, principal, software });
            }
            2 => HttpPort::Admin,
            3 => HttpPort::Console,
            _ => return None,
        };
        let address = from.text()?.parse().ok()?;
        let certificate = from.optional_text()?.and_then(Principal::parse);
        Some(Self::Http(TunneledHttpPeer { port, address, certificate, has_local_token: from.u8() == Some(1) }))
    }

    async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let unknown = || io::Error::new(io::ErrorKind::InvalidData, "its greeting is not understood");
        let length = usize::try_from(stream.read_u64().await?).ok().filter(|length| *length <= MAX_HELLO_BYTES);
        let mut bytes = vec![0; length.ok_or_else(unknown)?];
        stream.read_exact(&mut bytes).await?;
        Self::decode(&bytes).ok_or_else(unknown)
    }
}
