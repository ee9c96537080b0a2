//! The admin port, which serves metrics, health checks and `/v1` over HTTP/1.1. The console has its own port.
//!
//! HTTP clients cannot stall the broker: request bodies are not read, heads are limited in size and time, and the
//! number of connections is bounded.

pub mod admin_client;
mod attempts;
pub mod backup;
pub(crate) mod caller;
pub mod client_metrics;
mod connections;
pub(crate) mod console;
pub mod faults;
mod gate;
mod health;
mod origin;
pub mod probe;
mod routes;
mod sessions;
pub mod v1;

use std::pin::Pin;
use std::sync::Arc;

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use tokio::net::TcpListener;
use tokio::sync::watch;

pub use caller::Caller;
pub use gate::Gate;

use crate::engine::client_metrics::Report;
use crate::metrics::Metrics;
use backup::{BackupResponse, BackupStep};
use faults::{FaultRequest, FaultResponse, FaultView};
use v1::{Action, ActionReport, BlockedPartition, Filter, ListenerView, OpsError, Page, Requester, Transaction};

pub type Pending<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The broker's interface to the admin port. The methods are called often, from any thread, and must not block.
pub trait Admin: Send + Sync {
    fn readiness(&self) -> Readiness;

    /// Updates the gauges that are computed from the broker's state.
    fn before_scrape(&self) -> Pending<'_, ()>;

    fn metrics(&self) -> &Metrics;

    /// Lists transactional ids, with the oldest open transaction first.
    fn transactions(&self, filter: Filter, caller: Caller) -> Pending<'_, Result<Page<Transaction>, OpsError>>;

    fn transaction(&self, id: String) -> Pending<'_, Result<Transaction, OpsError>>;

    /// Lists the partitions whose `read_committed` consumers are blocked, with the longest blocked first.
    fn blocked(&self, caller: Caller) -> Pending<'_, Result<Page<BlockedPartition>, OpsError>>;

    fn listeners(&self) -> Vec<ListenerView>;

    /// Returns the last push of each client that has pushed its metrics recently. A broker that serves no clients has none.
    fn client_reports(&self) -> Vec<Arc<Report>> {
        Vec::new()
    }

    /// Aborts a transaction or fences its producer, if the caller has the right to.
    fn act(
        &self,
        action: Action,
        id: String,
        requester: Requester,
        caller: Caller,
    ) -> Pending<'_, Result<ActionReport, OpsError>>;

    fn backup(&self, step: BackupStep, requester: Requester) -> Pending<'_, Result<BackupResponse, OpsError>>;

    /// Returns the active faults, or `None` if fault injection is disabled.
    fn faults(&self) -> Option<Page<FaultView>>;

    /// Injects or lifts a fault.
    fn fault(&self, request: FaultRequest, requester: Requester) -> Pending<'_, Result<FaultResponse, OpsError>>;
}

/// Whether clients can be served.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Readiness {
    pub ready: bool,
    /// One line for each problem. While the broker is ready, these are warnings.
    pub reasons: Vec<String>,
}

/// Further connections wait in the listen backlog.
const MAX_CONNECTIONS: usize = 64;

/// Serves until `stop` becomes true, then waits briefly for running requests.
pub async fn serve(listener: TcpListener, admin: Arc<dyn Admin>, gate: Gate, stop: watch::Receiver<bool>) {
    let listening =
        connections::Listening { listener, name: "admin", tls: gate.tls.clone(), is_secured: gate.is_secured() };
    let gate = Arc::new(gate);
    let route = move |request, remote| {
        let (admin, gate) = (Arc::clone(&admin), Arc::clone(&gate));
        async move { routes::route(&admin, &gate, &request, &remote).await }
    };
    connections::serve(listening, MAX_CONNECTIONS, route, stop).await;
}

fn text(status: StatusCode, body: &str) -> Response<Full<Bytes>> {
    build_response(status, "text/plain; charset=utf-8", body.to_owned())
}

fn build_response(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

#[cfg(test)]
mod tests;
