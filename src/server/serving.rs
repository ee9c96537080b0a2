//! The tasks that serve a broker's ports.

use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

use oncelog_broker::api::service::RequestService;
use oncelog_broker::net::{ListenerPorts, ListenerSecurity, NetLimits, NetworkState};
use oncelog_config::{Config, ListenerName};
use oncelog_http::admin::BrokerOps;
use oncelog_metrics::Metrics;
use oncelog_runtime::events::fencing::ConnectedClients;
use oncelog_runtime::scheduler::rounds::RoundQueue;

use super::StartError;
use super::http_ports::{self, HttpTls};
use super::listener_security::Keys;
use super::observer::ConnectionObserver;
use super::sockets::{self, OpenPorts};
use super::wrong_listener::WrongListener;

/// What the ports and the broker both use. A follower has it before there is a broker.
#[derive(Clone)]
pub(super) struct Shared {
    pub(super) metrics: Arc<Metrics>,
    pub(super) connected: Arc<ConnectedClients>,
    pub(super) rounds: Arc<RoundQueue>,
}

/// Dropping it ends the tasks.
pub(super) struct Serving {
    pub(super) listening: Vec<(ListenerName, SocketAddr)>,
    pub(super) admin: SocketAddr,
    pub(super) console: Option<SocketAddr>,
    pub(super) network: Weak<NetworkState>,
    pub(super) stop: watch::Sender<bool>,
    pub(super) tasks: JoinSet<()>,
}

impl Serving {
    pub(super) fn new(listening: Vec<(ListenerName, SocketAddr)>, admin: &TcpListener) -> Result<Self, StartError> {
        let admin = admin.local_addr().map_err(|error| StartError(format!("admin: {error}")))?;
        let stop = watch::Sender::new(false);
        Ok(Self { listening, admin, console: None, network: Weak::new(), stop, tasks: JoinSet::new() })
    }

    /// Serves all ports of a single node.
    pub(super) fn single_node(
        OpenPorts { clients, admin }: OpenPorts,
        listening: Vec<(ListenerName, SocketAddr)>,
        keys: Keys,
        http_tls: HttpTls,
        ops: &Arc<BrokerOps>,
        handlers: Arc<dyn RequestService>,
        Shared { metrics, connected, .. }: Shared,
    ) -> Result<Self, StartError> {
        let mut serving = Self::new(listening, &admin)?;
        let config = &ops.config;
        let broker = Arc::clone(&ops.broker);
        let security = keys.into_security(config, &metrics, move || broker.access());
        let wrong_listener = WrongListener::new(config, &ops.bound);
        let observer = ConnectionObserver { metrics, connected, wrong_listener, membership: None };
        let network = NetworkState::new(handlers, Arc::new(observer), NetLimits::new(config));
        serving.serve_listeners(clients.listeners, security, &network);
        let console;
        (console, serving.console) = clients.console.unzip();
        http_tls.serve(admin, console, Arc::clone(ops), network, &mut serving.tasks, serving.stop.subscribe());
        Ok(serving)
    }

    /// Starts a task, which must end soon after its argument becomes true.
    pub(super) fn spawn<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        task: impl FnOnce(watch::Receiver<bool>) -> F,
    ) {
        self.tasks.spawn(task(self.stop.subscribe()));
    }

    pub(super) fn serve_listeners(
        &mut self,
        listeners: Vec<(ListenerName, ListenerPorts)>,
        security: Vec<ListenerSecurity>,
        network: &Arc<NetworkState>,
    ) {
        self.network = Arc::downgrade(network);
        for ((name, listener), security) in listeners.into_iter().zip(security) {
            self.spawn(|stopping| oncelog_broker::net::serve(listener, name, security, Arc::clone(network), stopping));
        }
    }

    pub(super) fn log(&self, config: &Config) {
        log_ports(config, &self.listening, self.console);
    }
}

/// Says where clients connect.
pub(super) fn log_ports(config: &Config, listening: &[(ListenerName, SocketAddr)], console: Option<SocketAddr>) {
    // This target is exempt from `log.max_lines_per_second`.
    for line in config.listener_summary(&sockets::ports(listening)) {
        tracing::info!(target: "oncelog::server", "{line}");
    }
    if let Some(at) = console {
        http_ports::announce(at, &config.console);
    }
}
