//! The console's socket, and the TLS of both HTTP ports. If the console's default port is taken, startup continues.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;
use tokio::task::JoinSet;

use oncelog_auth::tls::TlsServer;
use oncelog_broker::net::NetworkState;
use oncelog_config::{Config, Console, ConsoleBind, HostPort, TlsConfig};
use oncelog_http::admin::{self, AdminAuthenticator, AdminState, BrokerOps};
use oncelog_http::console;
use oncelog_metrics::Metrics;

use super::StartError;
use super::sockets::bind;

/// A socket that is bound but not listening yet.
pub(super) struct ConsolePort {
    socket: TcpSocket,
    at: HostPort,
    is_required: bool,
}

impl ConsolePort {
    pub(super) fn bind(settings: &Console) -> Result<Option<Self>, StartError> {
        console::check_registry(settings).map_err(StartError)?;
        let (at, is_required) = match &settings.bind {
            ConsoleBind::Off => return Ok(None),
            ConsoleBind::IfFree(at) => (at, false),
            ConsoleBind::Required(at) => (at, true),
        };
        unless_optional(
            bind("console.bind", at).map(|socket| Self { socket, at: at.clone(), is_required }),
            is_required,
        )
    }

    /// Call this after all other ports listen. Two sockets can be bound to one port, and the second to listen fails.
    pub(super) fn listen(self) -> Result<Option<(TcpListener, SocketAddr)>, StartError> {
        let Self { socket, at, is_required } = self;
        let listening = socket.local_addr().and_then(|address| Ok((socket.listen(1024)?, address)));
        unless_optional(
            listening.map_err(|why| StartError(format!("console.bind = {at} cannot be bound: {why}"))),
            is_required,
        )
    }
}

fn unless_optional<T>(opened: Result<T, StartError>, is_required: bool) -> Result<Option<T>, StartError> {
    match opened {
        Err(why) if !is_required => {
            tracing::warn!("the broker runs without its console: {why}");
            Ok(None)
        }
        opened => opened.map(Some),
    }
}

/// The certificates of both HTTP ports. They are read before the recovery, so that a wrong path is reported at once.
pub(super) struct HttpTls {
    pub(super) admin: Option<Arc<TlsServer>>,
    pub(super) console: Option<Arc<TlsServer>>,
}

impl HttpTls {
    pub(super) fn open(config: &Config) -> Result<Self, StartError> {
        let console = config.console.tls.as_ref().filter(|_| config.console.bind != ConsoleBind::Off);
        Ok(Self { admin: http_tls("admin", config.admin.tls.as_ref())?, console: http_tls("console", console)? })
    }

    pub(super) fn report_to(&self, metrics: &Metrics) {
        self.admin.iter().chain(&self.console).for_each(|tls| tls.report_to(metrics));
    }

    pub(super) fn serve(
        self,
        admin_port: TcpListener,
        console_port: Option<TcpListener>,
        ops: Arc<BrokerOps>,
        network: Arc<NetworkState>,
        tasks: &mut JoinSet<()>,
        stopping: watch::Receiver<bool>,
    ) {
        self.report_to(ops.broker.metrics());
        if let Some(listener) = console_port {
            let state = console::Console::new(Arc::clone(&ops), network);
            tasks.spawn(console::serve(listener, state, self.console, stopping.clone()));
        }
        let gate = AdminAuthenticator::new(&ops.config, self.admin, Some(Arc::clone(&ops.broker)));
        tasks.spawn(admin::serve(admin_port, AdminState::Running(ops), gate, stopping));
    }
}

/// Reads the certificate of an HTTP port that has TLS.
pub(super) fn http_tls(port: &str, settings: Option<&TlsConfig>) -> Result<Option<Arc<TlsServer>>, StartError> {
    settings.map(|tls| TlsServer::open(port, tls.clone()).map_err(StartError)).transpose()
}

/// Logs the address to open in a browser.
pub(super) fn announce(at: SocketAddr, settings: &Console) {
    let address = if at.ip().is_unspecified() { format!("localhost:{}", at.port()) } else { at.to_string() };
    let scheme = if settings.tls.is_some() { "https" } else { "http" };
    tracing::info!(read_only = settings.read_only, "the console is at {scheme}://{address}");
}
