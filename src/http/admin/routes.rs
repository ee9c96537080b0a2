//! Admits and authorizes the requests of the admin port, and passes them to their handlers.

use std::sync::Arc;

use hyper::body::Incoming;
use hyper::header::{ALLOW, HeaderValue, ORIGIN};
use hyper::{Method, Request, StatusCode};
use serde::Serialize;

use oncelog_engine::access::{Operation, ResourceType};

use super::{
    Gate, Ops, Purpose, State, backup, client_metrics, cluster, faults, health, history, log_level, lost_commits, ops,
    transactions, whole,
};
use crate::connections::Remote;
use crate::query::{Query, decoded};
use crate::response::{FullResponse, json, text};
use crate::router::{self, Names, NoRoute, Pending, run_detached};
use crate::v1::{OpsError, Requester, SHUTTING_DOWN};
use crate::{ApiError, Caller};

const ROUTES: &[&[Route]] = &[
    health::ROUTES,
    transactions::ROUTES,
    lost_commits::ROUTES,
    whole::ROUTES,
    history::ROUTES,
    ops::ROUTES,
    client_metrics::ROUTES,
    faults::ROUTES,
    backup::ROUTES,
    cluster::ROUTES,
    log_level::ROUTES,
];

const NOT_FOUND: &str = "not found: /metrics, /livez, /readyz, /v1/transactions, /v1/partitions/blocked, /v1/listeners, \
                         /v1/history, /v1/lost-commits and /v1/client-metrics are here\n";

pub(super) type Route = router::Route<Endpoint>;
pub(super) type RouteResult = Result<FullResponse, ApiError>;
type Handler = fn(Call) -> Pending<'static, RouteResult>;

/// Probes and scrapers may come without credentials, so each of their routes has its own rule in [`admit`].
pub(super) enum Endpoint {
    Live,
    Ready,
    Metrics,
    Api(Right, Handler),
}

/// What the caller needs before a handler runs.
#[derive(Clone, Copy)]
pub(super) enum Right {
    /// The handler filters its list, or checks its action where it writes the audit log.
    ByHandler,
    /// Describe on the transactional id in the path.
    DescribeId,
    OnCluster(Operation),
}

pub(super) const fn get(path: &'static str, right: Right, handler: Handler) -> Route {
    Route { method: "GET", path, target: Endpoint::Api(right, handler) }
}

pub(super) const fn post(path: &'static str, right: Right, handler: Handler) -> Route {
    Route { method: "POST", path, target: Endpoint::Api(right, handler) }
}

/// An admitted request.
pub(super) struct Call {
    pub(super) state: State,
    pub(super) caller: Caller,
    /// The variable part of the path, before decoding.
    pub(super) name: String,
    pub(super) body: Incoming,
    query: String,
    requester: Result<Requester, String>,
}

impl Call {
    pub(super) fn ops(&self) -> Result<&Arc<Ops>, ApiError> {
        match &self.state {
            State::Running(ops) => Ok(ops),
            State::Waiting { why, .. } => Err(ApiError::unavailable(why.lock().clone())),
        }
    }

    pub(super) fn id(&self) -> Result<String, ApiError> {
        decoded(&self.name).map_err(ApiError::invalid)
    }

    pub(super) fn query(&self) -> Query<'_> {
        Query::of(&self.query)
    }

    pub(super) fn requester(&self) -> Result<Requester, ApiError> {
        self.requester.clone().map_err(ApiError::forbidden)
    }

    fn authorize(&self, right: Right) -> Result<(), ApiError> {
        match right {
            Right::ByHandler => Ok(()),
            Right::DescribeId => self.caller.needs(Operation::Describe, ResourceType::TransactionalId, &self.id()?),
            Right::OnCluster(operation) => self.caller.needs_on_cluster(operation),
        }
    }
}

pub(super) fn ok(body: &impl Serialize) -> RouteResult {
    Ok(json(StatusCode::OK, body))
}

/// Converts an error with the admin port's wording. `From` has the console's.
pub(super) fn refused(why: OpsError) -> ApiError {
    if why == OpsError::Unknown {
        ApiError::unknown("there is no such transactional id (`oncelog txn list` shows those that exist)")
    } else {
        why.into()
    }
}

/// Segments are matched as they are written, without decoding.
fn find(method: &str, path: &str) -> Result<(&'static Endpoint, Names), NoRoute> {
    if path == "/v1/transactions/" {
        // A slash after the list does not name an empty id.
        return Err(NoRoute::UnknownPath);
    }
    router::find(ROUTES, method, &path.split('/').map(str::to_owned).collect::<Vec<_>>())
}

/// Handles one request.
pub(super) async fn route(state: State, gate: &Gate, request: Request<Incoming>, remote: &Remote) -> FullResponse {
    let (endpoint, [name, ..]) = match find(request.method().as_str(), request.uri().path()) {
        Ok(found) => found,
        Err(NoRoute::UnknownPath) => return text(StatusCode::NOT_FOUND, NOT_FOUND),
        Err(NoRoute::OtherMethod(method)) => {
            let mut refused = text(StatusCode::METHOD_NOT_ALLOWED, &format!("only {method} is allowed here\n"));
            refused.headers_mut().insert(ALLOW, HeaderValue::from_static(method));
            return refused;
        }
    };
    admit(state, gate, endpoint, name, request, remote).await.unwrap_or_else(|error| gate.challenge(error))
}

async fn admit(
    state: State,
    gate: &Gate,
    endpoint: &Endpoint,
    name: String,
    request: Request<Incoming>,
    remote: &Remote,
) -> RouteResult {
    gate.refuse_other_pages(request.method(), request.headers())?;
    let purpose = if matches!(endpoint, Endpoint::Metrics) { Purpose::Scrape } else { Purpose::Other };
    let identify = gate.identify(request.headers(), remote, purpose);
    let (right, handler) = match *endpoint {
        Endpoint::Live => return Ok(health::live()),
        // A probe without valid credentials learns the status, but not the reasons.
        Endpoint::Ready => return Ok(health::ready(&state, identify.await.ok().as_ref())),
        Endpoint::Metrics => {
            if !gate.settings.open_metrics {
                // Metrics name topics and groups, so they need the right of DescribeLogDirs and ListGroups.
                identify.await?.needs_on_cluster(Operation::Describe)?;
            }
            return Ok(health::scrape(&state).await);
        }
        Endpoint::Api(right, handler) => (right, handler),
    };
    let caller = identify.await?;
    let query = request.uri().query().unwrap_or_default().to_owned();
    let requester = requester(&request, &caller);
    let (head, body) = request.into_parts();
    let call = Call { state, caller, name, body, query, requester };
    if head.method == Method::GET {
        call.authorize(right)?;
        return handler(call).await;
    }
    if gate.settings.read_only {
        return Err(ApiError::forbidden(super::READ_ONLY));
    }
    call.authorize(right).inspect_err(|ApiError { sentence: why, .. }| {
        if let Ok(Requester { operator, address }) = &call.requester {
            let action = format!("{:.128}", head.uri.path());
            tracing::warn!(target: "oncelog::audit", action, operator, address, why, "operator action refused");
        }
    })?;
    run_detached(handler(call)).await.unwrap_or_else(|| Err(ApiError::unavailable(SHUTTING_DOWN)))
}

/// Identifies the sender of a change for the audit log. Browsers and requests without an operator name are refused.
fn requester(request: &Request<Incoming>, caller: &Caller) -> Result<Requester, String> {
    // Browsers send `Origin` with every POST, whatever host name they use.
    if request.headers().contains_key(ORIGIN) {
        return Err("requests from web pages are not allowed".to_owned());
    }
    caller.requester(request.headers())
}

#[cfg(test)]
mod tests {
    use oncelog_engine::coordinator::describe::KafkaTxnState;

    use super::*;
    use crate::v1::Filter;

    #[test]
    fn addresses() {
        let cases = [
            ("GET", "/metrics", Ok("")),
            ("GET", "/%6detrics", Err(NoRoute::UnknownPath)),
            ("GET", "/v1/transactions", Ok("")),
            ("POST", "/v1/backup/begin", Ok("begin")),
            ("POST", "/v1/backup", Err(NoRoute::UnknownPath)),
            ("GET", "/v1/transactions/", Err(NoRoute::UnknownPath)),
            ("GET", "/v1/transactions/a%2Fb", Ok("a%2Fb")),
            ("POST", "/v1/transactions/a/abort", Ok("a")),
            ("POST", "/v1/transactions/a/fence", Ok("a")),
            ("GET", "/v1/transactions/a/fence", Err(NoRoute::OtherMethod("POST"))),
            ("POST", "/v1/transactions/a/commit", Err(NoRoute::UnknownPath)),
            ("POST", "/v1/transactions/a/abort/", Err(NoRoute::UnknownPath)),
            ("GET", "/v1/partitions/blocked", Ok("")),
            ("GET", "/v1/listeners", Ok("")),
            ("GET", "/v1/faults", Ok("")),
            ("POST", "/v1/faults/reset", Ok("reset")),
            ("GET", "/v1/client-metrics/a/b", Ok("a/b")),
            ("GET", "/", Err(NoRoute::UnknownPath)),
        ];
        for (method, path, name) in cases {
            assert_eq!(find(method, path).map(|(_, [name, ..])| name), name.map(str::to_owned), "{path}");
        }
    }

    #[test]
    fn filters() {
        let filter = |query| Filter::of(&Query::of(query).0);
        let all = filter("").unwrap();
        assert!(all.states.is_empty() && all.limit == 1_000);
        let some =
            filter("state=ongoing&state=PrepareCommit&prefix=a%20b+c&open_longer_than_ms=5&limit=99999").unwrap();
        assert_eq!(
            (&*some.states, &*some.prefix),
            (&[KafkaTxnState::Ongoing, KafkaTxnState::PrepareCommit][..], "a b c")
        );
        assert_eq!((some.open_longer_than_ms, some.limit), (Some(5), 10_000));
        for wrong in ["state=shut", "limit=x", "age=5", "prefix=%FF"] {
            assert!(filter(wrong).is_err(), "{wrong}");
        }
    }
}
