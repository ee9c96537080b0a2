//! The HTTP ports of a cluster's broker. A follower answers probes, scrapes and requests for its log level itself, and
//! forwards all else through a tunnel. The leader then checks the request as if it had arrived on its own port, from
//! the same address.

use std::error::Error;
use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;
use http_body_util::BodyExt;
use http_body_util::combinators::UnsyncBoxBody;
use hyper::body::{Body, Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::header::HeaderValue;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::Instant;

use oncelog_auth::tls::TlsServer;
use oncelog_broker::net::tunnel::{
    HttpPort, HttpTunnel, LeaderTunnel, ReachedLeader, TunnelDialer, TunnelHello, TunneledHttpPeer,
};
use oncelog_config::{ClientAuth, Config};
use oncelog_runtime::cluster::{CurrentLeader, LoginMethod};

use super::connections::{self, Listening, Remote};
use super::console::{Console, NEEDS_SESSION, files, guard, port as console};
use super::{ApiError, admin};

/// These describe the broker that is asked.
const OWN_PATHS: [&str; 4] = ["/livez", "/readyz", "/metrics", oncelog_admin_api::LOG_LEVEL_PATH];

type AnyError = Box<dyn Error + Send + Sync>;
type AnyResponse = Response<UnsyncBoxBody<Bytes, AnyError>>;

pub struct MemberPorts {
    config: Arc<Config>,
    dialer: Arc<TunnelDialer>,
    following: Arc<admin::AdminServer>,
    leading: OnceLock<(Arc<admin::AdminServer>, Option<Arc<console::Port>>)>,
}

fn boxed(response: Response<impl Body<Data = Bytes, Error: Into<AnyError>> + Send + 'static>) -> AnyResponse {
    response.map(|body| body.map_err(Into::into).boxed_unsync())
}

fn is_own_path(port: HttpPort, request: &Request<Incoming>) -> bool {
    port == HttpPort::Admin && OWN_PATHS.contains(&request.uri().path())
}

fn refusal(port: HttpPort, error: ApiError) -> AnyResponse {
    let mut response = error.response();
    if port == HttpPort::Console {
        guard::protect(response.headers_mut());
    }
    boxed(response)
}

/// A browser still gets the console's pages, which then say why they have no data, and ask again.
fn without_leader(port: HttpPort, request: Request<Incoming>, why: String) -> AnyResponse {
    let path = request.uri().path();
    if port == HttpPort::Console && (path == "/" || files::is_own(path)) {
        return own_file(request);
    }
    refusal(port, ApiError::unavailable(why))
}

fn own_file(request: Request<Incoming>) -> AnyResponse {
    let (head, _) = request.into_parts();
    let mut response = files::serve(&head).unwrap_or_else(|error| error.response());
    guard::protect(response.headers_mut());
    boxed(response)
}

impl MemberPorts {
    pub fn new(config: Arc<Config>, dialer: Arc<TunnelDialer>, following: admin::AdminServer) -> Arc<Self> {
        Arc::new(Self { config, dialer, following: Arc::new(following), leading: OnceLock::new() })
    }

    /// Call this before the lead becomes [`CurrentLeader::Own`].
    pub fn lead_with(&self, admin: admin::AdminServer, console: Option<Console>) {
        self.leading.get_or_init(|| (Arc::new(admin), console.map(console::Port::new)));
    }

    pub fn serve_admin(self: Arc<Self>, listener: TcpListener, stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
        let listening = self.following.listening(listener);
        Box::pin(self.serve(HttpPort::Admin, listening, admin::MAX_CONNECTIONS, stop))
    }

    pub fn serve_console(
        self: Arc<Self>,
        listener: TcpListener,
        tls: Option<Arc<TlsServer>>,
        stop: watch::Receiver<bool>,
    ) -> BoxFuture<'static, ()> {
        let listening = Listening { listener, name: "console", tls, is_secured: self.config.is_secured() };
        Box::pin(self.serve(HttpPort::Console, listening, console::MAX_CONNECTIONS, stop))
    }

    async fn serve(self: Arc<Self>, port: HttpPort, listening: Listening, most: usize, stop: watch::Receiver<bool>) {
        let route = move |request, remote| Arc::clone(&self).route(port, request, remote);
        connections::serve(listening, most, route, stop).await;
    }

    /// Serves the requests that followers forward to this broker.
    pub fn tunnels(self: Arc<Self>, stop: watch::Receiver<bool>) -> HttpTunnel {
        Box::new(move |stream, TunneledHttpPeer { port, address, certificate, has_local_token }| {
            let ports = Arc::clone(&self);
            let remote = Remote { address, certificate, has_local_token };
            let route = move |request| Arc::clone(&ports).route(port, request, remote.clone());
            Box::pin(connections::connection(Box::new(stream), route, stop.clone()))
        })
    }

    async fn route(self: Arc<Self>, port: HttpPort, mut request: Request<Incoming>, mut remote: Remote) -> AnyResponse {
        if self.leading.get().is_none() {
            if is_own_path(port, &request) || port == HttpPort::Admin && !self.dialer.membership.view().is_open {
                return boxed(Arc::clone(&self.following).respond(request, remote).await);
            }
            if port == HttpPort::Admin
                && let Err(refused) = self.following.authenticate(&mut request, &mut remote).await
            {
                return boxed(*refused);
            }
            let reached = match self.admit(port, request, &remote) {
                Ok(admitted) if port == HttpPort::Console && files::is_own(admitted.uri().path()) => {
                    return own_file(admitted);
                }
                Ok(admitted) => (admitted, self.reach(port, &remote).await),
                Err(error) => return refusal(port, error),
            };
            request = match reached {
                (request, Ok(ReachedLeader::Itself)) => request,
                (request, Ok(ReachedLeader::Leader(tunnel))) => {
                    let failed =
                        |why| refusal(port, ApiError::unavailable(format!("the leader has not responded: {why}")));
                    return self.forward(*tunnel, request).await.map_or_else(failed, boxed);
                }
                (request, Err(why)) => return without_leader(port, request, why),
            };
        }
        if let Some(why) = self.may_be_deposed().filter(|_| !is_own_path(port, &request)) {
            return without_leader(port, request, why);
        }
        match (port, self.leading.get()) {
            (HttpPort::Admin, Some((admin, _))) => boxed(Arc::clone(admin).respond(request, remote).await),
            (HttpPort::Console, Some((_, Some(console)))) => {
                boxed(Arc::clone(console).handle(request, remote.address).await)
            }
            _ => refusal(port, ApiError::unavailable("The leader runs without its console: check its console.bind.")),
        }
    }

    /// A leader that is cut off cannot learn that another has taken over, and has changed records, users or ACLs.
    fn may_be_deposed(&self) -> Option<String> {
        let admin::AdminState::Running(ops) = &self.leading.get()?.0.state else { return None };
        let membership = &self.dialer.membership;
        ops.broker.leadership()?.outage().filter(|_| membership.is_resigning() || membership.view().members.len() > 1)
    }

    /// A port that only reads, has its own host names or does not trust loopback stays so whatever the leader's settings are.
    fn admit(
        &self,
        port: HttpPort,
        request: Request<Incoming>,
        remote: &Remote,
    ) -> Result<Request<Incoming>, ApiError> {
        let (mut head, body) = request.into_parts();
        if self.config.is_secured() && !self.config.trusts_loopback() {
            head.headers.insert(NEEDS_SESSION, HeaderValue::from_static("true"));
        }
        let is_change = !matches!(head.method, Method::GET | Method::HEAD);
        match port {
            HttpPort::Admin if is_change && self.config.admin.read_only => Err(ApiError::forbidden(admin::READ_ONLY)),
            HttpPort::Console if is_change && self.config.console.read_only && head.uri.path() != "/v1/session" => {
                Err(ApiError::forbidden(console::READ_ONLY))
            }
            HttpPort::Console => guard::admit(&head, remote.address, &self.config.console),
            HttpPort::Admin => Ok(()),
        }
        .map(|()| Request::from_parts(head, body))
    }

    async fn reach(&self, port: HttpPort, remote: &Remote) -> Result<ReachedLeader, String> {
        let Remote { address, ref certificate, has_local_token } = *remote;
        self.dialer.membership.outage().map_or(Ok(()), Err)?;
        let admits =
            |lead, credential| self.dialer.membership.is_login_valid_at(lead, LoginMethod::ADMIN_PORT, credential);
        // Only a leader that would have taken the certificate is told of it. It may not be known yet who leads.
        let vouched = |lead| certificate.clone().filter(|_| admits(lead, LoginMethod::CERTIFICATE));
        let deadline = TunnelDialer::deadline();
        while Instant::now() < deadline {
            let sent = vouched(self.dialer.membership.lead());
            let hello =
                TunnelHello::Http(TunneledHttpPeer { port, address, certificate: sent.clone(), has_local_token });
            let tunnel = match self.dialer.reach(&hello, deadline).await? {
                ReachedLeader::Leader(tunnel) if sent != vouched(tunnel.lead) => continue,
                ReachedLeader::Leader(tunnel) => tunnel,
                ReachedLeader::Itself => return Ok(ReachedLeader::Itself),
            };
            // Where both ports require a certificate, one that names no user may still come with a token.
            let has_shown_one =
                sent.is_some() || self.requires_certificate() && admits(tunnel.lead, LoginMethod::CERTIFICATE);
            if port == HttpPort::Admin && !has_shown_one && !admits(tunnel.lead, LoginMethod::ANONYMOUS) {
                return Err("the leader's admin port takes other client certificates: see admin.client_auth".to_owned());
            }
            return Ok(ReachedLeader::Leader(tunnel));
        }
        Err("the leader has changed while the request was held".to_owned())
    }

    fn requires_certificate(&self) -> bool {
        self.config.admin.tls.as_ref().is_some_and(|tls| tls.client_auth == ClientAuth::Required)
    }

    /// The tunnel closes when the response is dropped, or when another broker leads.
    async fn forward(
        &self,
        LeaderTunnel { stream, lead }: LeaderTunnel,
        request: Request<Incoming>,
    ) -> hyper::Result<Response<Incoming>> {
        debug_assert!(matches!(lead, CurrentLeader::Other(_)), "a tunnel leads to another broker");
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        let dialer = Arc::clone(&self.dialer);
        #[expect(clippy::disallowed_methods, reason = "it carries the response's body after this call")]
        tokio::spawn(async move {
            tokio::select! {
                biased;
                // The response reports an error.
                _ = connection => {}
                () = dialer.lead_ends(lead) => {}
            }
        });
        sender.send_request(request).await
    }
}
