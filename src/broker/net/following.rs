//! Serves the Kafka connections of a cluster's broker. While it follows, a request is answered as `api/routing.rs` says, or
//! is forwarded. Once it leads, the same connections reach its own handlers, until it resigns.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, timeout, timeout_at};

use oncelog_config::Config;
use oncelog_engine::txn::late::{ArrivalOrder, UNKNOWN};
use oncelog_engine::{Refusal, SortedMap};
use oncelog_metrics::{FollowerResult, Metrics};
use oncelog_runtime::broker::response_memory::{ResponseMemory, ResponsePool};
use oncelog_runtime::cluster::{BrokerDescription, ClusterMembership, CurrentLeader, RESIGNING};
use oncelog_runtime::scheduler::rounds::RoundQueue;
use oncelog_wire::Api;
use oncelog_wire::header::{self, RequestHeader};

use super::tunnel::{LeaderTunnel, ReachedLeader, TunnelDialer, TunnelHello};
use crate::api::Call;
use crate::api::FollowerFetch;
use crate::api::routing::{self, Route};
use crate::api::service::{
    ClientPeer, HandledRequest, HandlerFuture, IncomingRequest, RequestService, SHORT_RESPONSE_BYTES,
};

/// A tunnel takes one of the leader's connections, and most clients need theirs only now and then.
const IDLE: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub struct FollowerService(Arc<Shared>);

struct Shared {
    config: Arc<Config>,
    metrics: Arc<Metrics>,
    dialer: Arc<TunnelDialer>,
    fetch: Arc<FollowerFetch>,
    handlers: OnceLock<Arc<dyn RequestService>>,
    rounds: Arc<RoundQueue>,
    /// The unused tunnel of each connection, and since when. One in use belongs to its request, and ends with it.
    idle: Mutex<SortedMap<u64, (Box<LeaderTunnel>, Instant)>>,
    responses: ResponseMemory,
}

impl FollowerService {
    pub fn new(
        config: Arc<Config>,
        metrics: Arc<Metrics>,
        dialer: Arc<TunnelDialer>,
        rounds: Arc<RoundQueue>,
        fetch: Arc<FollowerFetch>,
    ) -> Self {
        let responses = ResponseMemory::of(config.memory.answer_bytes);
        Self(Arc::new(Shared {
            config,
            metrics,
            dialer,
            rounds,
            fetch,
            handlers: OnceLock::new(),
            idle: Mutex::default(),
            responses,
        }))
    }

    /// Call this before the lead becomes [`CurrentLeader::Own`].
    pub fn lead_with(&self, handlers: Arc<dyn RequestService>) {
        self.0.handlers.get_or_init(|| handlers);
    }

    /// Closes the tunnels that have been idle for long, or that lead to an earlier leader.
    pub fn sweep(&self) {
        let lead = self.0.membership().lead();
        self.0.idle.lock().retain(|_, (tunnel, since)| tunnel.lead == lead && since.elapsed() < IDLE);
    }

    /// Returns the handlers, unless the request is a Produce that could overtake one that was refused before.
    fn handlers_for(&self, peer: &ClientPeer, api: Api) -> Option<&Arc<dyn RequestService>> {
        self.0.leading().filter(|_| api != Api::Produce || peer.state.has_refused_produce.get().is_none())
    }

    /// Never waits, so that pipelined requests stay in order.
    fn refuse_produce(&self, peer: &Arc<ClientPeer>, request: IncomingRequest) -> HandlerFuture {
        peer.state.has_refused_produce.get_or_init(|| ());
        let refused = self.0.leading().is_none().then(|| self.0.answer(peer, request)).flatten();
        let handled = refused.unwrap_or(HandledRequest::Close("a Produce came while this broker did not lead".into()));
        Box::pin(std::future::ready(handled))
    }
}

impl RequestService for FollowerService {
    fn call(&self, peer: &Arc<ClientPeer>, request: IncomingRequest) -> HandlerFuture {
        match self.handlers_for(peer, request.api) {
            Some(handlers) => handlers.call(peer, request),
            None if request.api == Api::Produce => self.refuse_produce(peer, request),
            None if self.0.serves_records(peer, &request) => {
                self.0.metrics.follower_request(FollowerResult::Answered);
                Arc::clone(&self.0.fetch).call(peer, request)
            }
            None => Box::pin(Arc::clone(&self.0).serve(Arc::clone(peer), request)),
        }
    }

    fn refuse_long(&self, peer: &Arc<ClientPeer>, request: IncomingRequest) -> HandlerFuture {
        match self.handlers_for(peer, request.api) {
            Some(handlers) => handlers.refuse_long(peer, request),
            None => self.refuse_produce(peer, request),
        }
    }

    fn rounds(&self) -> Option<&Arc<RoundQueue>> {
        Some(&self.0.rounds)
    }

    fn cut_off<'a>(&'a self, peer: &'a ClientPeer) -> Option<Pin<Box<dyn Future<Output = String> + Send + 'a>>> {
        let as_leader = || self.0.handlers.get().and_then(|handlers| handlers.cut_off(peer));
        let as_follower = async move {
            tokio::select! {
                biased;
                _ = self.0.membership().view_when(|view| view.lead == CurrentLeader::Own) => {}
                why = self.0.membership().cut_off() => return why,
            }
            let Some(cut_off) = as_leader() else { return std::future::pending().await };
            cut_off.await
        };
        as_leader().or_else(|| Some(Box::pin(as_follower)))
    }

    fn user_deleted<'a>(&'a self, user: &'a str) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(async move {
            if self.0.handlers.get().is_none() {
                tokio::select! {
                    biased;
                    _ = self.0.membership().view_when(|view| view.lead == CurrentLeader::Own) => {}
                    () = self.0.membership().user_deleted(user) => return,
                }
            }
            let Some(handlers) = self.0.handlers.get() else { return std::future::pending().await };
            handlers.user_deleted(user).await;
        })
    }

    fn hold(&self) -> Option<Pin<Box<dyn Future<Output = ()> + Send + '_>>> {
        match self.0.handlers.get() {
            Some(handlers) => handlers.hold(),
            None if self.0.membership().holds_requests() => Some(Box::pin(self.0.membership().released())),
            None => None,
        }
    }

    fn outage(&self) -> Option<String> {
        self.0.outage()
    }

    fn only_redirects(&self) -> bool {
        self.0.is_cut_off()
    }

    fn closed(&self, peer: &ClientPeer) {
        self.0.idle.lock().remove(&peer.connection);
    }

    fn has_memory_waiters(&self) -> bool {
        self.0.responses.has_waiters()
            || self.0.fetch.reader.reads().waiting() > 0
            || self.0.handlers.get().is_some_and(|handlers| handlers.has_memory_waiters())
    }

    fn catalog_entries(&self) -> usize {
        if let Some(handlers) = self.0.handlers.get() {
            return handlers.catalog_entries();
        }
        let catalog = self.0.fetch.reader.catalog();
        catalog.len().saturating_add(catalog.partition_count())
    }

    fn take_tick(&self) -> ArrivalOrder {
        self.0.handlers.get().map_or(UNKNOWN, |handlers| handlers.take_tick())
    }
}

impl Shared {
    fn membership(&self) -> &ClusterMembership {
        &self.dialer.membership
    }

    fn leading(&self) -> Option<&Arc<dyn RequestService>> {
        self.handlers.get().filter(|handlers| handlers.outage().is_none())
    }

    fn outage(&self) -> Option<String> {
        self.handlers.get().map_or_else(|| self.membership().outage(), |handlers| handlers.outage())
    }

    /// Whether this broker has led, and has lost its database.
    fn is_cut_off(&self) -> bool {
        !self.membership().is_resigning() && self.handlers.get().is_some_and(|handlers| handlers.outage().is_some())
    }

    fn serves_records(&self, peer: &Arc<ClientPeer>, request: &IncomingRequest) -> bool {
        let membership = self.membership();
        request.api == Api::Fetch
            && self.handlers.get().is_none()
            && membership.has_lease()
            && membership.fetches_as_leader()
            && membership.is_login_valid_at(membership.lead(), peer.listener.as_str(), peer.credential())
            && routing::is_for_follower(&Call::new(peer, request.clone()), &self.config)
    }

    fn answer(&self, peer: &Arc<ClientPeer>, request: IncomingRequest) -> Option<HandledRequest> {
        let is_redirect = matches!(routing::route(request.api), Route::NotLeader | Route::NotCoordinator);
        let rules = self.membership().rules()?;
        let view = self.membership().view();
        let leaders_version = view.leader().and_then(BrokerDescription::settings).map(|it| it.transaction_version);
        let handled = routing::answer(&Call::new(peer, request), &self.config, &rules, leaders_version)?;
        self.metrics.follower_request(if is_redirect { FollowerResult::Redirected } else { FollowerResult::Answered });
        Some(handled)
    }

    async fn serve(self: Arc<Self>, peer: Arc<ClientPeer>, request: IncomingRequest) -> HandledRequest {
        let served = match self.outage() {
            _ if self.membership().is_resigning() => self.send_away(&peer, request.clone()).await,
            Some(why) => self.redirect(&peer, request.clone()).ok_or(why),
            None => self.try_serve(&peer, request.clone()).await,
        };
        served.unwrap_or_else(|why| {
            self.metrics.follower_request(FollowerResult::Failed);
            routing::answer_without_leader(&Call::new(&peer, request)).unwrap_or(HandledRequest::Close(why.into()))
        })
    }

    /// Answers for a broker that cannot serve. Clients look for another coordinator after an error code, but some only
    /// try again when a connection closes.
    fn redirect(&self, peer: &Arc<ClientPeer>, request: IncomingRequest) -> Option<HandledRequest> {
        match routing::route(request.api) {
            Route::Empty => routing::refuse(&Call::new(peer, request), Refusal::NotCoordinator),
            Route::Local | Route::NotLeader | Route::NotCoordinator | Route::Forward | Route::Lookup => {
                self.answer(peer, request)
            }
        }
    }

    /// Serves for a leader that resigns. It forwards requests once its successor serves, because an error doubles a client's backoff,
    /// and some clients give up if a connection closes.
    async fn send_away(&self, peer: &Arc<ClientPeer>, request: IncomingRequest) -> Result<HandledRequest, String> {
        if let Some(handled) = self.redirect(peer, request.clone()) {
            return Ok(handled);
        }
        let route = routing::route(request.api);
        let passed_on = async {
            self.membership().view_when(|view| view.lead != CurrentLeader::Own).await;
            self.pass_on(peer, request, route).await
        };
        tokio::select! {
            biased;
            () = self.membership().leaves() => Err(RESIGNING.to_owned()),
            handled = passed_on => handled,
        }
    }

    async fn try_serve(&self, peer: &Arc<ClientPeer>, request: IncomingRequest) -> Result<HandledRequest, String> {
        let route = routing::route(request.api);
        // The winner of a claim will have the answer. And an empty list is true only while another broker has the whole,
        // which its tunnel shows.
        let is_answered = match self.membership().lead() {
            CurrentLeader::Other(_) | CurrentLeader::Vacant => route != Route::Empty,
            CurrentLeader::Recovering | CurrentLeader::Own => route == Route::Local,
        };
        if let Some(handled) = is_answered.then(|| self.answer(peer, request.clone())).flatten() {
            return Ok(handled);
        }
        self.pass_on(peer, request, route).await
    }

    /// Holds a request until a leader is reached, which may be this broker by then.
    async fn pass_on(
        &self,
        peer: &Arc<ClientPeer>,
        request: IncomingRequest,
        route: Route,
    ) -> Result<HandledRequest, String> {
        let deadline = TunnelDialer::deadline();
        let first_lead = self.membership().lead();
        loop {
            let reached = peer.state.presence.look_after(self.tunnel_of(peer, deadline)).await?;
            let tunnel = match (reached, self.handlers.get()) {
                _ if peer.state.presence.is_gone() => return Ok(HandledRequest::Nothing),
                (ReachedLeader::Itself, Some(handlers)) => return Ok(handlers.call(peer, request).await),
                (ReachedLeader::Itself, None) => return Err("the broker is starting".to_owned()),
                (ReachedLeader::Leader(tunnel), _) => tunnel,
            };
            let lead = tunnel.lead;
            let own_answer = match route {
                Route::Forward | Route::Lookup => None,
                // The client may have asked the new leader while that still followed.
                Route::Empty if lead != first_lead => {
                    routing::refuse(&Call::new(peer, request.clone()), Refusal::CoordinatorLoadInProgress)
                }
                Route::Local | Route::Empty | Route::NotLeader | Route::NotCoordinator => {
                    self.answer(peer, request.clone())
                }
            };
            if let Some(handled) = own_answer {
                self.idle.lock().insert(peer.connection, (tunnel, Instant::now()));
                return Ok(handled);
            }
            if !self.membership().is_login_valid_at(lead, peer.listener.as_str(), peer.credential()) {
                return Err(format!("the leader's listeners would not admit this client ({})", peer.credential()));
            }
            let forwarded = self.forward(peer, tunnel, &request);
            let forwarded = match route {
                Route::Lookup => timeout_at(deadline, forwarded).await.unwrap_or_else(|late| Err(late.into())),
                Route::Local | Route::Empty | Route::NotLeader | Route::NotCoordinator | Route::Forward => {
                    forwarded.await
                }
            };
            match forwarded {
                Ok(handled) => return Ok(handled),
                Err(_) if route == Route::Lookup && Instant::now() < deadline => self.dialer.pause(lead).await,
                Err(error) => {
                    return Err(format!("the leader has not responded to a forwarded {}: {error}", request.api));
                }
            }
        }
    }

    async fn tunnel_of(&self, peer: &ClientPeer, deadline: Instant) -> Result<ReachedLeader, String> {
        let idle = self.idle.lock().remove(&peer.connection);
        // After an outage the leader's row may still be missing, and the dialer waits for it.
        let view = self.membership().view();
        if let Some((mut tunnel, _)) = idle.filter(|(tunnel, _)| tunnel.lead == view.lead && view.leader().is_some()) {
            // The leader sends nothing unasked, so a tunnel that can be read is closed.
            if timeout(Duration::ZERO, tunnel.stream.read_u8()).await.is_err() {
                return Ok(ReachedLeader::Leader(tunnel));
            }
        }
        let listener = peer.listener.clone();
        let principal = peer.principal.clone();
        let software = peer.state.software.get();
        let hello = TunnelHello::Kafka { address: peer.address, listener, principal, software: software.cloned() };
        self.dialer.reach(&hello, deadline).await
    }

    async fn forward(
        &self,
        peer: &ClientPeer,
        mut tunnel: Box<LeaderTunnel>,
        request: &IncomingRequest,
    ) -> io::Result<HandledRequest> {
        let lead = tunnel.lead;
        let handled = tokio::select! {
            biased;
            handled = self.exchange(&mut tunnel, request) => handled?,
            () = self.dialer.lead_ends(lead) => return Err(io::Error::other("it no longer leads")),
        };
        self.metrics.follower_request(FollowerResult::Forwarded);
        self.idle.lock().insert(peer.connection, (tunnel, Instant::now()));
        Ok(handled)
    }

    async fn exchange(
        &self,
        LeaderTunnel { stream, .. }: &mut LeaderTunnel,
        request: &IncomingRequest,
    ) -> io::Result<HandledRequest> {
        let IncomingRequest { api, version, correlation_id, ref client_id, ref body } = *request;
        let head = RequestHeader { correlation_id, client_id: client_id.clone() };
        stream
            .write_all(&header::request_head(api, version, &head, body.len()).ok_or(io::ErrorKind::InvalidInput)?)
            .await?;
        stream.write_all(body).await?;
        stream.flush().await?;
        let length = usize::try_from(stream.read_u32().await?).unwrap_or(usize::MAX);
        let has_tags = api.has_response_tags(version);
        let is_expected = stream.read_i32().await? == correlation_id && !(has_tags && stream.read_u8().await? != 0);
        let length =
            length.checked_sub(4 + usize::from(has_tags)).filter(|_| is_expected).ok_or(io::ErrorKind::InvalidData)?;
        let lane = if routing::route(api) == Route::Lookup { ResponsePool::Lookups } else { ResponsePool::Reports };
        let reserved = match length {
            ..=SHORT_RESPONSE_BYTES => None,
            _ => Some(self.responses.reserve(lane, length).await),
        };
        let mut body = vec![0; length];
        stream.read_exact(&mut body).await?;
        Ok(match reserved {
            Some(mut reserved) => HandledRequest::Response(vec![reserved.bind(Bytes::from(body))]),
            None => HandledRequest::Short(body),
        })
    }
}
