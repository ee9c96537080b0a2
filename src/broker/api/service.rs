//! The interface between `net` and the handlers, which turn each request into a response, or into none.

use oncelog_config::{ListenerName, Mechanism};
use oncelog_engine::TransactionalId;
use oncelog_engine::access::Principal;
use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_engine::txn::late::{ArrivalOrder, UNKNOWN};
use oncelog_runtime::audit::ConsumerCountGuard;
use oncelog_runtime::broker::share_groups::ShareSessionsGuard;
use oncelog_runtime::clients::ClientConnection;
use oncelog_runtime::cluster::LoginMethod;
use oncelog_runtime::reading::log_reads::FileTransfer;
use oncelog_runtime::scheduler::rounds::{ConnectionPlacement, RoundQueue};
use oncelog_wire::Api;
use oncelog_wire::fetch_response::FetchPayload;

use super::presence::ClientPresence;
use super::reservation::MemoryReservation;
use super::stuck_producer::AwaitedTxnOffsets;
use super::throttle::ConnectionMute;
use super::waiting_member::LastHeartbeatMember;
use bytes::Bytes;
use parking_lot::Mutex;
use std::borrow::Cow;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};

/// A request in a supported version, whose body has passed [`oncelog_wire::guard`].
#[derive(Debug, Clone)]
pub struct IncomingRequest {
    pub api: Api,
    pub version: i16,
    pub correlation_id: i32,
    /// The client chooses this freely, so it is never a metric label and is escaped in logs (C-119).
    pub client_id: Option<Arc<str>>,
    /// Every slice of the body keeps the whole frame alive, which the request budget may not count once the handler has
    /// ended. Data that outlives the request must be copied.
    pub body: Bytes,
}

/// The client of a connection.
#[derive(Debug, Clone)]
pub struct ClientPeer {
    pub address: SocketAddr,
    pub listener: ListenerName,
    /// A connection number that is unique within this process.
    pub connection: u64,
    pub local_port: u16,
    /// The authenticated principal. Re-authentication cannot change it (S-816).
    pub principal: Principal,
    pub state: Arc<ConnectionState>,
}

/// A connection remembers a client id or transactional id of up to this length.
pub(crate) const MAX_REMEMBERED_ID_BYTES: usize = 256;

/// What the requests of one connection leave for later ones.
#[derive(Debug, Default)]
pub struct ConnectionState {
    pub mute: ConnectionMute,
    pub presence: ClientPresence,
    pub placement: Arc<ConnectionPlacement>,
    /// The memory of the request in progress, if it may wait. Such a request is the only one of its connection.
    pub reservation: Mutex<Weak<MemoryReservation>>,
    /// The name and version of the client's software, from its first ApiVersions request that has them.
    pub software: OnceLock<(String, String)>,
    /// Its entry in the list of clients. A tunnel has none, because its follower lists the client.
    pub listed: OnceLock<Arc<ClientConnection>>,
    /// The client as its first transactional request named it. Later requests rarely use another client id.
    pub txn_client: OnceLock<Arc<TxnClient>>,
    /// The first transactional id that it named, which later requests share.
    pub transactional_id: OnceLock<TransactionalId>,
    pub awaited_offsets: AwaitedTxnOffsets,
    pub last_member: LastHeartbeatMember,
    /// Set once the connection has opened a share session.
    pub share_sessions: OnceLock<ShareSessionsGuard>,
    /// Set once the client has fetched on this connection, or has committed on it as a consumer.
    pub consumer: OnceLock<ConsumerCountGuard>,
    pub sent_away: Mutex<oncelog_engine::fetch::replicas::RedirectedPartitions>,
    pub uncounted: Mutex<oncelog_engine::fetch::uncounted::UncountedFetches>,
    /// The SASL mechanism of its login, or the word for a certificate. An anonymous client has none.
    pub credential: OnceLock<&'static str>,
    /// Whether its latest request changes passwords, and so may delete its own user.
    pub changes_users: AtomicBool,
    /// Set once this broker has refused a Produce as a follower.
    pub has_refused_produce: OnceLock<()>,
}

impl ClientPeer {
    /// How the client has got its principal, as in [`LoginMethod::credential`].
    pub fn credential(&self) -> &'static str {
        self.state.credential.get().copied().unwrap_or(LoginMethod::ANONYMOUS)
    }

    /// Returns the user whose password the client has given.
    pub(crate) fn password_user(&self) -> Option<&str> {
        Mechanism::read(self.credential()).filter(|mechanism| *mechanism != Mechanism::OAuthBearer)?;
        self.principal.as_str().strip_prefix("User:")
    }

    /// Returns the principal, which is `User:ANONYMOUS` without SASL or a client certificate (S-801).
    pub const fn principal(&self) -> &Principal {
        &self.principal
    }
}

/// What `net` does about a request that has been handled.
#[derive(Debug)]
pub enum HandledRequest {
    /// The response body, in pieces that are written without copying. `net` prepends the length and the header.
    Response(Vec<Bytes>),
    /// A body so short that it is cheaper to copy it after its header.
    Short(Vec<u8>),
    /// A Fetch response with some records still in their segment files.
    WithFiles(Vec<ResponsePiece>),
    /// No response is sent, because the request is a Produce with acks=0 (V-135), or its client has left (V-134).
    Nothing,
    /// Closes the connection after the earlier responses are written, and logs the reason. Examples are a body that
    /// does not decode (V-104) and an error with acks=0 (T-312).
    Close(Cow<'static, str>),
}

/// The reason for a close that stands in for a retriable error. The request has its own line in the log.
pub(crate) const MAY_BE_LATE: &str = "a request may be late, so its client must send it again";

/// See [`HandledRequest::Short`].
pub(crate) const SHORT_RESPONSE_BYTES: usize = 512;

impl HandledRequest {
    pub(crate) fn of_body(body: Vec<u8>) -> Self {
        if body.len() <= SHORT_RESPONSE_BYTES { Self::Short(body) } else { Self::Response(vec![body.into()]) }
    }

    /// Copies the body of a response that is wholly in memory.
    pub fn to_body(&self) -> Option<Bytes> {
        match self {
            Self::Response(pieces) => Some(pieces.concat().into()),
            Self::Short(body) => Some(Bytes::copy_from_slice(body)),
            Self::WithFiles(_) | Self::Nothing | Self::Close(_) => None,
        }
    }
}

impl From<Vec<ResponsePiece>> for HandledRequest {
    fn from(pieces: Vec<ResponsePiece>) -> Self {
        let in_memory: Option<Vec<Bytes>> = pieces.iter().map(|piece| piece.in_memory().cloned()).collect();
        in_memory.map_or(Self::WithFiles(pieces), Self::Response)
    }
}

/// A piece of a response.
#[derive(Debug)]
pub enum ResponsePiece {
    Bytes(Bytes),
    /// Batches in a segment file.
    File(FileTransfer),
}

impl From<Bytes> for ResponsePiece {
    fn from(bytes: Bytes) -> Self {
        Self::Bytes(bytes)
    }
}

impl FetchPayload for ResponsePiece {
    fn size(&self) -> usize {
        match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::File(transfer) => transfer.remaining(),
        }
    }

    fn in_memory(&self) -> Option<&Bytes> {
        match self {
            Self::Bytes(bytes) => Some(bytes),
            Self::File(_) => None,
        }
    }
}

/// A running handler. It is dropped when the client disconnects, so it must be cancel-safe.
pub type HandlerFuture = Pin<Box<dyn Future<Output = HandledRequest> + Send>>;

pub trait RequestService: Send + Sync + 'static {
    /// Starts a request. The futures of a connection are first polled at once and in request order, so messages that
    /// they send to an owner before their first wait arrive in that order (V-133).
    fn call(&self, peer: &Arc<ClientPeer>, request: IncomingRequest) -> HandlerFuture;

    /// Refuses an oversized Produce request whose records [`oncelog_wire::skim`] has discarded.
    fn refuse_long(&self, peer: &Arc<ClientPeer>, request: IncomingRequest) -> HandlerFuture;

    /// The rounds that run connections with small requests. Without them, each runs on its own task.
    fn rounds(&self) -> Option<&Arc<RoundQueue>> {
        None
    }

    /// Resolves with the reason once the connection must close, so that its client looks for its brokers again.
    fn cut_off<'a>(&'a self, _peer: &'a ClientPeer) -> Option<Pin<Box<dyn Future<Output = String> + Send + 'a>>> {
        None
    }

    /// Resolves once this user has no password. A new password does not end it, or a rotation would be an outage.
    fn user_deleted<'a>(&'a self, _user: &'a str) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(std::future::pending())
    }

    /// In cluster mode, returns a wait if no request may start now, because the database is away.
    fn hold(&self) -> Option<Pin<Box<dyn Future<Output = ()> + Send + '_>>> {
        None
    }

    /// In cluster mode, why the broker's credentials may be out of date.
    fn outage(&self) -> Option<String> {
        None
    }

    /// Whether it is a leader that has lost its database, and only holds clients or sends them away. It logs them in for
    /// that. If its credentials are out of date, another broker has led, and this process serves nothing again.
    fn only_redirects(&self) -> bool {
        false
    }

    /// No further request of this connection follows.
    fn closed(&self, _peer: &ClientPeer) {}

    /// Whether any request is waiting for memory that unwritten responses hold.
    fn has_memory_waiters(&self) -> bool {
        false
    }

    /// How many topics and partitions exist.
    fn catalog_entries(&self) -> usize {
        0
    }

    /// Returns the age of a connection that opens now, for the rule on late requests.
    fn take_tick(&self) -> ArrivalOrder {
        UNKNOWN
    }
}
