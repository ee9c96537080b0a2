//! The ports of a cluster's broker. The admin port opens at once. Those for clients open as soon as the broker can pass
//! them on to a leader, and stay open, with their connections, when it becomes the leader itself.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use oncelog_broker::api::FollowerFetch;
use oncelog_cluster::ClusterTiming;
use oncelog_runtime::reading::{FetchReader, LogSource};
use tokio::net::TcpListener;
use tokio::sync::watch;

use oncelog_auth::tls::TunnelKeyPair;
use oncelog_broker::api::service::RequestService;
use oncelog_broker::net::tunnel::{TunnelDialer, TunnelPort};
use oncelog_broker::net::{FollowerService, NetLimits, NetworkState};
use oncelog_clock::Clock;
use oncelog_config::{Config, HostPort, ListenerName};
use oncelog_engine::access::AccessRules;
use oncelog_http::admin::{self, AdminAuthenticator, AdminState, BrokerOps};
use oncelog_http::console::Console;
use oncelog_http::member::MemberPorts;
use oncelog_runtime::broker::Broker;
use oncelog_runtime::cluster::{
    BrokerAddress, BrokerContact, ClusterMembership, CurrentLeader, Leadership, RealTiming,
};
use oncelog_runtime::events::fencing::ConnectedClients;

use super::TestWrap;
use super::following::Member;
use super::http_ports::HttpTls;
use super::listener_security::Keys;
use super::observer::ConnectionObserver;
use super::serving::{Serving, Shared};
use super::sockets::{self, BoundSockets, ClientSockets};
use super::wrong_listener::WrongListener;
use super::{StartError, published_settings};

const TICK: Duration = Duration::from_millis(100);
const TICKS_PER_SWEEP: u8 = 10;
/// How long the requests of a follower that leaves may take to finish.
const DRAIN: Duration = Duration::from_millis(500);

pub(super) struct ClusterPorts {
    pub(super) member: Member,
    serving: Serving,
    /// Until they are opened.
    closed: Option<(ClientSockets, Keys)>,
    tunnels: TcpListener,
    http_tls: HttpTls,
    dialer: Arc<TunnelDialer>,
    following: FollowerService,
    network: Arc<NetworkState>,
    connected: Arc<ConnectedClients>,
    http: Arc<MemberPorts>,
    broker: Arc<OnceLock<Arc<Broker>>>,
}

fn contact(
    config: &Config,
    listening: &[(ListenerName, SocketAddr)],
    tunnel_port: u16,
    key: &TunnelKeyPair,
) -> BrokerContact {
    let address = |HostPort { host, port }| BrokerAddress { host, port };
    let listeners = sockets::advertised(config, listening).into_iter();
    BrokerContact {
        rack: config.cluster.rack.clone(),
        listeners: listeners.map(|(name, at)| (name.as_str().to_owned(), address(at))).collect(),
        tunnel: address(config.cluster.advertised.at(tunnel_port)),
        certificate: key.fingerprint,
        lease_ms: config.cluster.lease_ms,
        settings: Some(Arc::new(published_settings::of(config))),
    }
}

/// Holds or closes connections when the lease has passed, and closes tunnels when they are idle, until the broker leads.
async fn keep(
    following: FollowerService,
    dialer: Arc<TunnelDialer>,
    report: impl Fn() -> String,
    mut stopping: watch::Receiver<bool>,
) {
    let ticking = async {
        while dialer.membership.lead() != CurrentLeader::Own {
            for _ in 0..TICKS_PER_SWEEP {
                tokio::time::sleep(TICK).await;
                dialer.membership.check_lease();
            }
            following.sweep();
        }
        // This releases the requests that were held until then.
        dialer.membership.check_lease();
    };
    tokio::select! {
        _ = async { tokio::join!(ticking, dialer.probe(report), dialer.report_outages()) } => {}
        _ = stopping.wait_for(|stop| *stop) => {}
    }
}

impl ClusterPorts {
    pub(super) fn new(
        config: &Arc<Config>,
        (clock, wrap_timing): (&Clock, TestWrap<Arc<dyn ClusterTiming>>),
        shared: &Shared,
        sockets: BoundSockets,
        keys: Keys,
        http_tls: HttpTls,
        is_leaving: Arc<std::sync::atomic::AtomicBool>,
    ) -> Result<Self, StartError> {
        let Shared { metrics, connected, rounds } = shared;
        let (sockets, admin_port) = sockets.listen_on_admin()?;
        let mut serving = Serving::new(sockets.addresses()?, &admin_port)?;
        let tunnels = sockets::listen_for_tunnels(config)?;
        let key = TunnelKeyPair::generate()
            .map_err(|error| StartError(format!("no key for tunnels can be made: {error}")))?;
        let tunnel_at = tunnels.local_addr().map_err(|error| StartError(format!("cluster.bind: {error}")))?;
        let contact = contact(config, &serving.listening, tunnel_at.port(), &key);
        let membership = Arc::new(ClusterMembership::new(
            wrap_timing(Arc::new(RealTiming::new(clock.clone()))),
            contact.settings.clone().unwrap_or_default(),
        ));
        let dialer = Arc::new(TunnelDialer { key, membership: Arc::clone(&membership) });
        let reader =
            FetchReader::new(LogSource::Followed(Arc::clone(&membership)), config, clock.clone(), Arc::clone(metrics));
        let fetch = Arc::new(FollowerFetch { reader, config: Arc::clone(config) });
        let following = FollowerService::new(
            Arc::clone(config),
            Arc::clone(metrics),
            Arc::clone(&dialer),
            Arc::clone(rounds),
            fetch,
        );
        let observer = ConnectionObserver {
            metrics: Arc::clone(metrics),
            connected: Arc::clone(connected),
            wrong_listener: WrongListener::new(config, &sockets::ports(&serving.listening)),
            membership: Some(Arc::clone(&membership)),
        };
        let network = NetworkState::new(Arc::new(following.clone()), Arc::new(observer), NetLimits::new(config));
        let why = Arc::clone(&membership.status);
        let member = Some((Arc::clone(&membership), keys.status(), Arc::clone(connected)));
        let rules = Arc::clone(&membership);
        let gate = AdminAuthenticator::with_users(config, http_tls.admin.clone(), move || {
            Some(Arc::clone(&rules.rules()?.access))
        });
        let port =
            admin::AdminServer { state: AdminState::Waiting { metrics: Arc::clone(metrics), why, member }, gate };
        let http = MemberPorts::new(Arc::clone(config), Arc::clone(&dialer), port);
        http_tls.report_to(metrics);
        serving.spawn(|stopping| Arc::clone(&http).serve_admin(admin_port, stopping));
        let report = {
            let connected = Arc::clone(connected);
            let clock = clock.clone();
            move || connected.clients.report(clock.mono_ms())
        };
        serving.spawn(|stopping| keep(following.clone(), Arc::clone(&dialer), report, stopping));
        let config = Arc::clone(config);
        let clock = clock.clone();
        let metrics = Arc::clone(metrics);
        let member = Member { config, clock, metrics, membership, contact, is_leaving };
        let closed = Some((sockets, keys));
        Ok(Self {
            member,
            serving,
            closed,
            tunnels,
            http_tls,
            dialer,
            following,
            network,
            connected: Arc::clone(connected),
            http,
            broker: Arc::default(),
        })
    }

    /// Serves clients as a follower from when that is possible, until `lead` ends.
    pub(super) async fn follow_until<T>(&mut self, lead: impl Future<Output = T>) -> Result<T, StartError> {
        let mut lead = std::pin::pin!(lead);
        tokio::select! {
            biased;
            ended = &mut lead => return Ok(ended),
            _ = self.member.membership.view_when(|view| view.is_open) => {}
        }
        self.open()?;
        self.serving.log(&self.member.config);
        tracing::info!(target: "oncelog::server", admin = %self.serving.admin, "serving clients as a follower");
        Ok(lead.await)
    }

    /// Closes the ports of a follower, and lets the requests finish that it has forwarded.
    pub(super) async fn close(mut self) {
        self.serving.stop.send_replace(true);
        drop(tokio::time::timeout(DRAIN, async { while self.serving.tasks.join_next().await.is_some() {} }).await);
    }

    fn open(&mut self) -> Result<(), StartError> {
        let Some((sockets, keys)) = self.closed.take() else { return Ok(()) };
        let Member { config, metrics, membership, .. } = &self.member;
        let ports = sockets.listen()?;
        let membership = Arc::clone(membership);
        let broker = Arc::clone(&self.broker);
        let as_follower = move || membership.rules().map(|rules| Arc::clone(&rules.access)).unwrap_or_default();
        let access = move || -> Arc<AccessRules> { broker.get().map_or_else(&as_follower, |broker| broker.access()) };
        self.serving.serve_listeners(ports.listeners, keys.into_security(config, metrics, access), &self.network);
        if let Some((listener, at)) = ports.console {
            let http = Arc::clone(&self.http);
            let tls = self.http_tls.console.clone();
            self.serving.spawn(|stopping| http.serve_console(listener, tls, stopping));
            self.serving.console = Some(at);
        }
        Ok(())
    }

    /// Passes all requests to the broker from now on, also those that are held and those of the followers.
    pub(super) fn lead(
        mut self,
        ops: &Arc<BrokerOps>,
        handlers: Arc<dyn RequestService>,
        leadership: Arc<Leadership>,
    ) -> Result<Serving, StartError> {
        self.broker.get_or_init(|| Arc::clone(&ops.broker));
        self.following.lead_with(handlers);
        let gate = AdminAuthenticator::new(&ops.config, self.http_tls.admin.clone(), Some(Arc::clone(&ops.broker)));
        let console = ops.timelines.is_some().then(|| Console::new(Arc::clone(ops), Arc::clone(&self.network)));
        self.open()?;
        self.http.lead_with(admin::AdminServer { state: AdminState::Running(Arc::clone(ops)), gate }, console);
        self.member.membership.set_lead(CurrentLeader::Own);
        // The last leader redirects clients until this broker's row says that it serves.
        leadership.refresh_members();
        self.member.metrics.set_following(false, false);
        let Self { member, mut serving, tunnels, dialer, network: net, connected, http, .. } = self;
        serving.spawn(|stopping| {
            let http = http.tunnels(stopping.clone());
            TunnelPort { dialer, leadership, net, metrics: member.metrics, connected, http }.serve(tunnels, stopping)
        });
        Ok(serving)
    }
}
