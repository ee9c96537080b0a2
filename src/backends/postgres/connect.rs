//! Opens a connection, and connects again after every failure. `primary.rs` chooses the server.

use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream, lookup_host};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, timeout};
use tokio_postgres::config::{SslMode, SslNegotiation};
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Config, NoTls};
use tokio_postgres_rustls::MakeRustlsConnect;

use oncelog_cluster::backend::Unavailable;

use super::PostgresDatabase;
use super::address::{Address, Host};
use super::failure::Failure;
use super::primary::{self, Wanted};
use super::session::{Connection, PATIENCE, Server, Session, Socket, Watched};
use super::sql::{OLDEST_SERVER, PROCESS, SET_UP};
use super::tls::TlsMode;
use super::warnings::Warnings;

const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];

/// The least time between two checks or two comparisons of the servers.
const CHECK_PAUSE: Duration = Duration::from_secs(2);

pub(super) struct Connector {
    pub(super) database: PostgresDatabase,
    connection: Option<Connection>,
    /// When the server was last checked, or connected to.
    checked_at: Option<Instant>,
    compared_at: Option<Instant>,
    runtime: Option<Runtime>,
}

impl Connector {
    pub(super) fn new(database: PostgresDatabase) -> Self {
        Self { database, connection: None, checked_at: None, compared_at: None, runtime: None }
    }

    /// Runs `work` on the calling thread. Any failure closes the connection. A change of the server is a failure too,
    /// because only then does the caller find out what the new one has.
    pub(super) fn call<T>(
        &mut self,
        wanted: Wanted,
        work: impl AsyncFnOnce(&mut Session) -> Result<T, Failure>,
    ) -> Result<T, Unavailable> {
        if self.connection.as_ref().is_some_and(|connection| !self.database.chosen.is(&connection.session.server)) {
            return Err(self.give_up(&Failure::LeftBehind));
        }
        let (runtime, connection) = self.connected(wanted)?;
        runtime.block_on(connection.run(work)).map_err(|failure| self.give_up(&failure))
    }

    /// Looks for a better server if the connected one completes no commit. A connection that only reads, or whose commits
    /// do not wait, would never notice that.
    pub(super) fn check_server(&mut self) -> Result<(), Unavailable> {
        if self.checked_at.is_none_or(|at| at.elapsed() < CHECK_PAUSE) {
            return Ok(());
        }
        let has_replicated_storage = self.database.has_replicated_storage;
        if self.call(Wanted::Writable, async |session| primary::is_stalled(session, has_replicated_storage).await)? {
            self.choose_again();
        }
        self.checked_at = Some(Instant::now());
        Ok(())
    }

    /// Call this before a take-over. The journal may only look silent, because it goes on on another of the hosts.
    pub(super) fn compare_hosts(&mut self) {
        if self.has_several_hosts() && self.compared_at.is_none_or(|at| at.elapsed() >= CHECK_PAUSE) {
            self.choose_again();
            self.compared_at = Some(Instant::now());
        }
    }

    fn has_several_hosts(&self) -> bool {
        self.database.source.last().hosts.len() > 1
    }

    pub(super) fn note_frame(&self, number: i64) {
        self.database.chosen.note_frame(number);
    }

    /// If another server is better, the next call of every connection fails.
    fn choose_again(&self) {
        let (Some(runtime), Some(_)) = (&self.runtime, &self.connection) else { return };
        if let Err(why) = runtime.block_on(Box::pin(primary::find(&self.database, Wanted::Writable))) {
            tracing::debug!(%why, "the connection stays with its server");
        }
    }

    fn connected(&mut self, wanted: Wanted) -> Result<(&Runtime, &mut Connection), Unavailable> {
        let runtime = match &mut self.runtime {
            Some(runtime) => runtime,
            none => none.insert(new_runtime()?),
        };
        let connection = match &mut self.connection {
            Some(connection) => connection,
            none => {
                let found = runtime.block_on(Box::pin(primary::find(&self.database, wanted)))?;
                self.checked_at = Some(Instant::now());
                none.insert(found)
            }
        };
        Ok((runtime, connection))
    }

    fn give_up(&mut self, failure: &Failure) -> Unavailable {
        let host = self.connection.take().map(|connection| connection.session.server.host).unwrap_or_default();
        Unavailable {
            why: format!("the database at {host} {}", failure.predicate(self.database.source.last().name())),
            outage: failure.outage(),
        }
    }
}

impl Drop for Connector {
    /// A plain drop of the runtime would wait for a name lookup that hangs, and would panic in async code.
    fn drop(&mut self) {
        self.connection = None;
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

fn new_runtime() -> Result<Runtime, Unavailable> {
    let runtime = Builder::new_current_thread().enable_all().max_blocking_threads(4).thread_name("database").build();
    runtime.map_err(|error| Unavailable::lasting(format!("a connection to the database cannot be set up: {error}")))
}

/// Fails unless the server is a writable primary.
pub(super) async fn set_up(session: &mut Session) -> Result<(), Failure> {
    let row = session.message(SET_UP).await?.ok_or(Failure::NotPostgres)?;
    session.server.started = row.try_get(2)?.unwrap_or_default().to_owned();
    match (row.try_get(0)?, row.try_get(1)?) {
        (Some("f"), Some("f")) => session.identity().await.map(drop),
        (Some("f"), _) => Err(Failure::ReadOnly),
        _ => Err(Failure::Standby),
    }
}

async fn server_process(session: &mut Session) -> Result<String, Failure> {
    let row = session.message(PROCESS).await?.ok_or(Failure::NotPostgres)?;
    Ok(row.try_get(0)?.unwrap_or_default().to_owned())
}

/// Whether each of two connections has a server process to itself. A pooler in transaction mode hands out the process
/// that was used last, or each in turn, and this order of questions shows both.
pub(super) async fn keeps_sessions(first: &mut Connection, second: &mut Connection) -> Result<bool, Failure> {
    let of_first = first.run(server_process).await?;
    let is_kept = first.run(server_process).await? == of_first;
    let of_second = second.run(server_process).await?;
    Ok(is_kept
        && of_second != of_first
        && first.run(server_process).await? == of_first
        && second.run(server_process).await? == of_second)
}

/// `allow` tries TLS if the server does not admit the login without it. Unlike libpq, nothing goes back from TLS.
pub(super) async fn open(address: &Address, host: &Host, warnings: &Arc<Warnings>) -> Result<Connection, Failure> {
    let attempt = async |mode| {
        let socket = Watched { socket: dial(host).await?, has_moved: Arc::default() };
        negotiate(address, host, mode, socket, warnings).await
    };
    let mode = if host.is_local_socket() { TlsMode::Never } else { address.tls.mode };
    match (attempt(mode).await, mode) {
        (Err(failure), TlsMode::IfNeeded) if failure.is_not_admitted() => attempt(TlsMode::IfOffered).await,
        (outcome, _) => outcome,
    }
}

/// Resolves the name each time, because a fail-over may have moved it.
async fn dial(host: &Host) -> Result<Box<dyn Socket>, Failure> {
    if host.is_local_socket() {
        let folder = host.name.strip_prefix('@').map_or_else(|| host.name.clone(), |name| format!("\0{name}"));
        return Ok(Box::new(UnixStream::connect(format!("{folder}/.s.PGSQL.{}", host.port)).await?));
    }
    let name = host.ip.map_or_else(|| host.name.clone(), |ip| ip.to_string());
    let Ok(Ok(found)) = timeout(PATIENCE, lookup_host((name, host.port))).await else {
        return Err(Failure::UnknownHost);
    };
    let found: Vec<SocketAddr> = found.collect();
    let mut failure = Failure::UnknownHost;
    for address in &found {
        match timeout(PATIENCE / u32::try_from(found.len()).unwrap_or(u32::MAX), TcpStream::connect(address)).await {
            Ok(Ok(socket)) => {
                socket.set_nodelay(true)?;
                return Ok(Box::new(socket));
            }
            Ok(Err(error)) => failure = error.into(),
            Err(_) => failure = Failure::Silent,
        }
    }
    Err(failure)
}

/// Asks for TLS here and not in the library, so that the CAs are needed only if the server offers it. The time in which they
/// are read does not count as the server's silence.
async fn negotiate(
    address: &Address,
    host: &Host,
    mode: TlsMode,
    mut socket: Watched,
    warnings: &Arc<Warnings>,
) -> Result<Connection, Failure> {
    let mut login = address.login(host);
    let answer = match mode {
        TlsMode::Never | TlsMode::IfNeeded => b'N',
        TlsMode::Direct => b'S',
        TlsMode::IfOffered | TlsMode::Always => {
            socket.write_all(&SSL_REQUEST).await?;
            timeout(PATIENCE, socket.read_u8()).await.map_err(|_| Failure::Silent)??
        }
    };
    match answer {
        b'S' => {
            let config = address.tls.config().map_err(Failure::TlsFiles)?;
            let Ok(tls) = MakeTlsConnect::<Watched>::make_tls_connect(&mut MakeRustlsConnect::new(config), &host.name);
            // With these, the library begins with the handshake.
            login.ssl_mode(SslMode::Require).ssl_negotiation(SslNegotiation::Direct);
            sign_in(&login, host, socket, tls, warnings).await
        }
        b'N' if mode == TlsMode::Always => Err(Failure::NoTls),
        b'N' => sign_in(login.ssl_mode(SslMode::Disable), host, socket, NoTls, warnings).await,
        _ => Err(Failure::NotPostgres),
    }
}

async fn sign_in<T>(
    login: &Config,
    host: &Host,
    socket: Watched,
    tls: T,
    warnings: &Arc<Warnings>,
) -> Result<Connection, Failure>
where
    T: TlsConnect<Watched, Stream: Send + 'static>,
{
    let has_moved = Arc::clone(&socket.has_moved);
    let (client, mut connection) = timeout(PATIENCE, login.connect_raw(socket, tls))
        .await
        .map_err(|_| Failure::Silent)?
        .map_err(Failure::of_login)?;
    let version = connection.parameter("server_version").and_then(|text| text.split(' ').next()).unwrap_or_default();
    let major = version.split(|c: char| !c.is_ascii_digit()).next().and_then(|major| major.parse::<u32>().ok());
    if major.ok_or(Failure::NotPostgres)? < OLDEST_SERVER {
        return Err(Failure::TooOld(version.to_owned()));
    }
    let uses_tls = login.get_ssl_mode() == SslMode::Require;
    let server =
        Server { host: host.to_string().into(), version: version.to_owned(), uses_tls, started: String::new() };
    let session = Session { client, server, prepared: Vec::new(), doubt: Arc::default(), timeline: None };
    let poll_message = Box::new(move |cx: &mut Context<'_>| connection.poll_message(cx));
    Ok(Connection { session, poll_message, has_moved, warnings: Arc::clone(warnings) })
}
