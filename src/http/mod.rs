//! The admin port: metrics, health, and what operators ask, over HTTP/1.1. The console has a port of its own.
//!
//! Nothing here can hold the broker up: requests have no body worth reading, heads are small and must come in time, and
//! there are only so many connections.

pub mod admin_client;
mod attempts;
pub mod backup;
pub(crate) mod caller;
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

use crate::metrics::Metrics;
use backup::{BackupResponse, BackupStep};
use faults::{FaultRequest, FaultResponse, FaultView};
use v1::{Action, ActionReport, BlockedPartition, Filter, ListenerView, OpsError, Page, Requester, Transaction};

/// An answer that may take a moment.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// What the admin port needs from the broker. Called often and from any thread; must not block.
pub trait Admin: Send + Sync {
    /// Whether clients can be served, and if not, why; also what an operator should look after though they are.
    fn readiness(&self) -> Readiness;

    /// Sets the gauges that are read off the broker's state, just before they are shown.
    fn before_scrape(&self) -> Pending<'_, ()>;

    /// The broker's metrics.
    fn metrics(&self) -> &Metrics;

    /// Transactional ids and their transactions, the one open for longest first; else why they are not known.
    fn transactions(&self, filter: Filter, caller: Caller) -> Pending<'_, Result<Page<Transaction>, OpsError>>;

    /// One of them.
    fn transaction(&self, id: String) -> Pending<'_, Result<Transaction, OpsError>>;

    /// Partitions whose read_committed readers are held back, and by whom; the one held back for longest first;
    /// else why that is not known.
    fn blocked(&self, caller: Caller) -> Pending<'_, Result<Page<BlockedPartition>, OpsError>>;

    /// The doors, and what clients are told behind them.
    fn listeners(&self) -> Vec<ListenerView>;

    /// Does what an operator asks for, if the caller has the right to it.
    fn act(
        &self,
        action: Action,
        id: String,
        who: Requester,
        caller: Caller,
    ) -> Pending<'_, Result<ActionReport, OpsError>>;

    /// Takes a step of a backup.
    fn backup(&self, step: BackupStep, who: Requester) -> Pending<'_, Result<BackupResponse, OpsError>>;

    /// The faults that wait or last; `None` where they are not switched on.
    fn faults(&self) -> Option<Page<FaultView>>;

    /// Does to the broker what somebody tests an application with.
    fn fault(&self, wanted: FaultRequest, who: Requester) -> Pending<'_, Result<FaultResponse, OpsError>>;
}

/// Whether clients can be served.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Readiness {
    /// All is well.
    pub ready: bool,
    /// What is missing or out of order, one reason a line. May be given while ready, as a warning.
    pub reasons: Vec<String>,
}

/// Connections at one time; the next one waits in the system's queue.
const MAX_CONNECTIONS: usize = 64;

/// Serves until `stop` says true, then gives open requests a moment to end.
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
    answer(status, "text/plain; charset=utf-8", body.to_owned())
}

fn answer(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

#[cfg(test)]
mod tests;
