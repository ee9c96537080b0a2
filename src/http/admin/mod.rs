//! The admin port, which serves metrics, health checks and `/v1` over HTTP/1.1. The console has its own port.
//!
//! HTTP clients cannot stall the broker: heads and bodies are limited in size and time, and the
//! number of connections is bounded.

mod backup;
mod client_metrics;
mod clients;
pub(super) mod cluster;
mod dispatch;
mod fault_request;
mod faults;
mod gate;
mod health;
pub(super) mod history;
mod log_level;
mod lost_commits;
mod ops;
mod transactions;
mod whole;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use hyper::Request;
use hyper::body::Incoming;
use hyper::header::AUTHORIZATION;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::watch;

use oncelog_auth::TokenKeyStatus;
use oncelog_metrics::Metrics;
use oncelog_runtime::cluster::ClusterMembership;
use oncelog_runtime::events::fencing::ConnectedClients;

use super::caller::Identity;
use super::connections::{self, Listening, Remote};
use super::response::FullResponse;
use super::routes::HttpRoute;
pub use gate::AdminAuthenticator;
use gate::Purpose;
pub(crate) use health::redacted;
pub use ops::BrokerOps;

pub(crate) const ROUTES: &[&[HttpRoute]] = &[
    health::ROUTES,
    transactions::ROUTES,
    lost_commits::ROUTES,
    whole::ROUTES,
    history::ROUTES,
    ops::ROUTES,
    client_metrics::ROUTES,
    clients::ROUTES,
    faults::ROUTES,
    backup::ROUTES,
    cluster::ROUTES,
    log_level::ROUTES,
];

/// Further connections wait in the listen backlog.
pub(super) const MAX_CONNECTIONS: usize = 64;
pub(super) const READ_ONLY: &str = "the admin port is read-only: admin.read_only is set";

/// What the port serves.
#[derive(Clone)]
pub enum AdminState {
    Running(Arc<BrokerOps>),
    /// There is no broker until its data directory is back, or until it leads its cluster.
    Waiting {
        metrics: Arc<Metrics>,
        why: Arc<Mutex<String>>,
        /// A follower is ready if it can pass its clients on.
        member: Option<(Arc<ClusterMembership>, TokenKeyStatus, Arc<ConnectedClients>)>,
    },
}

pub struct AdminServer {
    pub state: AdminState,
    pub gate: AdminAuthenticator,
}

impl AdminServer {
    pub(super) fn listening(&self, listener: TcpListener) -> Listening {
        Listening { listener, name: "admin", tls: self.gate.tls.clone(), is_secured: self.gate.is_secured() }
    }

    /// Checks a request that is to be forwarded, in case this broker asks for more credentials than the leader. The
    /// token of this broker's data directory moves from the request to `remote`, because the leader would refuse it.
    pub(super) async fn authenticate(
        &self,
        request: &mut Request<Incoming>,
        remote: &mut Remote,
    ) -> Result<(), Box<FullResponse>> {
        let checked = async {
            self.gate.refuse_other_pages(request.method(), request.headers())?;
            self.gate.identify(request.headers(), remote, Purpose::Other).await
        };
        let caller = checked.await.map_err(|error| Box::new(self.gate.challenge(error)))?;
        if matches!(caller.identity, Identity::LocalToken) {
            request.headers_mut().remove(AUTHORIZATION);
            remote.has_local_token = true;
        }
        Ok(())
    }

    pub(super) async fn respond(self: Arc<Self>, request: Request<Incoming>, remote: Remote) -> FullResponse {
        dispatch::route(self.state.clone(), &self.gate, request, &remote).await
    }
}

/// Serves until `stop` becomes true, then waits briefly for running requests.
pub fn serve(
    listener: TcpListener,
    state: AdminState,
    gate: AdminAuthenticator,
    stop: watch::Receiver<bool>,
) -> BoxFuture<'static, ()> {
    let port = Arc::new(AdminServer { state, gate });
    let listening = port.listening(listener);
    Box::pin(connections::serve(
        listening,
        MAX_CONNECTIONS,
        move |request, remote| Arc::clone(&port).respond(request, remote),
        stop,
    ))
}

#[cfg(test)]
mod tests;
