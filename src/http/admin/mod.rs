//! The admin port, which serves metrics, health checks and `/v1` over HTTP/1.1. The console has its own port.
//!
//! HTTP clients cannot stall the broker: request bodies are not read, heads are limited in size and time, and the
//! number of connections is bounded.

pub mod backup;
pub mod client_metrics;
mod fault_request;
pub mod faults;
mod gate;
pub(super) mod gauges;
mod health;
pub(super) mod lags;
mod ops;
mod routes;
pub(super) mod transactions;
mod watchdog;

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::connections::{self, Listening};
use crate::metrics::Metrics;
pub(crate) use gate::Gate;
pub(crate) use lags::open_queued_partitions;
pub(crate) use ops::Ops;
pub(crate) use watchdog::watch_open_transactions;

/// Further connections wait in the listen backlog.
const MAX_CONNECTIONS: usize = 64;

/// What is behind the port.
#[derive(Clone)]
pub(crate) enum State {
    Running(Arc<Ops>),
    /// There is no broker until its data directory is back, or until it leads its cluster.
    Waiting {
        metrics: Arc<Metrics>,
        why: Arc<Mutex<String>>,
    },
}

/// Serves until `stop` becomes true, then waits briefly for running requests.
pub(crate) async fn serve(listener: TcpListener, state: State, gate: Gate, stop: watch::Receiver<bool>) {
    let listening = Listening { listener, name: "admin", tls: gate.tls.clone(), is_secured: gate.is_secured() };
    let gate = Arc::new(gate);
    let route = move |request, remote| {
        let (state, gate) = (state.clone(), Arc::clone(&gate));
        async move { routes::route(state, &gate, &request, &remote).await }
    };
    connections::serve(listening, MAX_CONNECTIONS, route, stop).await;
}

#[cfg(test)]
mod tests;
