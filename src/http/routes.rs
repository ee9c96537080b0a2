//! Routes and authorizes the requests of the admin port.

use std::sync::Arc;

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{ALLOW, HeaderValue, ORIGIN, WWW_AUTHENTICATE};
use hyper::{Method, Request, Response, StatusCode};

use super::backup::BackupStep;
use super::client_metrics::{ClientReport, ReportingClient};
use super::connections::Remote;
use super::console::ApiError;
use super::faults::{self, FaultRequest, FaultResponse};
use super::v1::{Action, Filter, Page, Requester, SHUTTING_DOWN, acted, decoded, error_response, json, problem};
use super::{Admin, Caller, Gate, build_response, health, text};
use crate::engine::access::{Operation, ResourceType};
use crate::metrics;

type RouteResult = Result<Response<Full<Bytes>>, ApiError>;

#[derive(Debug, PartialEq, Eq)]
enum Route<'a> {
    Metrics,
    Live,
    Ready,
    Transactions,
    Transaction(&'a str),
    Act(&'a str, Action),
    Blocked,
    Listeners,
    ReportingClients,
    ClientReport(&'a str),
    Faults,
    Fault(&'a str),
    Backup(&'a str),
}

impl<'a> Route<'a> {
    fn at(path: &'a str) -> Option<Self> {
        Some(match path {
            "/metrics" => Self::Metrics,
            "/livez" => Self::Live,
            "/readyz" => Self::Ready,
            "/v1/transactions" => Self::Transactions,
            "/v1/partitions/blocked" => Self::Blocked,
            "/v1/listeners" => Self::Listeners,
            "/v1/faults" => Self::Faults,
            "/v1/client-metrics" => Self::ReportingClients,
            _ => match (path.strip_prefix("/v1/faults/"), path.strip_prefix("/v1/backup/")) {
                (Some(fault), _) => Self::Fault(fault),
                (None, Some(step)) => Self::Backup(step),
                (None, None) => match path.strip_prefix("/v1/client-metrics/") {
                    Some(id) => Self::ClientReport(id),
                    None => return Self::of_transaction(path.strip_prefix("/v1/transactions/")?),
                },
            },
        })
    }

    fn of_transaction(rest: &'a str) -> Option<Self> {
        match rest.split_once('/') {
            None if rest.is_empty() => None,
            None => Some(Self::Transaction(rest)),
            Some((id, "abort")) => Some(Self::Act(id, Action::Abort)),
            Some((id, "fence")) => Some(Self::Act(id, Action::Fence)),
            Some(_) => None,
        }
    }

    /// Metrics need Describe on the cluster, like DescribeLogDirs and ListGroups, because they name topics and groups.
    /// Faults and backups have no Kafka request, so they need Alter on the cluster, which can grant all other rights.
    fn authorize(&self, caller: &Caller) -> Result<(), ApiError> {
        match self {
            // The broker filters the lists, and checks an action where it writes the audit log.
            Self::Live | Self::Ready | Self::Transactions | Self::Blocked | Self::Act(..) => Ok(()),
            Self::Transaction(id) => caller.needs(
                Operation::Describe,
                ResourceType::TransactionalId,
                &decoded(id).map_err(ApiError::invalid)?,
            ),
            Self::Metrics | Self::ReportingClients | Self::ClientReport(_) => {
                caller.needs_on_cluster(Operation::Describe)
            }
            Self::Listeners => caller.needs_on_cluster(Operation::DescribeConfigs),
            Self::Faults | Self::Fault(_) | Self::Backup(_) => caller.needs_on_cluster(Operation::Alter),
        }
    }

    fn method(&self) -> Method {
        if matches!(self, Self::Act(..) | Self::Fault(_) | Self::Backup(_)) { Method::POST } else { Method::GET }
    }
}

/// Handles one request. The body is not read.
pub(super) async fn route<B>(
    shared: &Arc<dyn Admin>,
    gate: &Gate,
    request: &Request<B>,
    remote: &Remote,
) -> Response<Full<Bytes>>
where
    B: Sync,
{
    let Some(route) = Route::at(request.uri().path()) else {
        return text(StatusCode::NOT_FOUND, NOT_FOUND);
    };
    let method = route.method();
    if request.method() != method {
        let mut refused = text(StatusCode::METHOD_NOT_ALLOWED, &format!("only {method} is answered here\n"));
        let allowed = if method == Method::POST { "POST" } else { "GET" };
        refused.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
        return refused;
    }
    admit(shared, gate, route, request, remote).await.unwrap_or_else(|ApiError { status, sentence }| {
        let mut refused = problem(status, sentence);
        if status == StatusCode::UNAUTHORIZED {
            for challenge in ["Basic realm=\"oncelog\", charset=\"UTF-8\"", "Bearer realm=\"oncelog\""] {
                refused.headers_mut().append(WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
            }
        }
        refused
    })
}

async fn admit<B: Sync>(
    admin: &Arc<dyn Admin>,
    gate: &Gate,
    route: Route<'_>,
    request: &Request<B>,
    remote: &Remote,
) -> RouteResult {
    gate.refuse_other_pages(request, remote)?;
    if route == Route::Live {
        return Ok(health::live());
    } else if route == Route::Metrics && gate.settings.open_metrics {
        return Ok(scrape(&**admin).await);
    }
    let caller = match gate.identify(request.headers(), remote).await {
        Err(_) if route == Route::Ready => return Ok(health::ready(&admin.readiness().redacted_for(None))),
        identified => identified?,
    };
    let is_change = route.method() == Method::POST;
    if is_change && gate.settings.read_only {
        return Err(ApiError::forbidden("the admin port only reads: admin.read_only is set"));
    }
    route.authorize(&caller).inspect_err(|ApiError { sentence: why, .. }| {
        if let (true, Ok(Requester { operator, address })) = (is_change, requester(request, &caller)) {
            let action = format!("{:.128}", request.uri().path());
            tracing::warn!(target: "oncelog::audit", action, ?operator, address, why, "operator action refused");
        }
    })?;
    serve(admin, route, request, caller).await
}

async fn serve<B: Sync>(
    shared: &Arc<dyn Admin>,
    route: Route<'_>,
    request: &Request<B>,
    caller: Caller,
) -> RouteResult {
    let admin = &**shared;
    Ok(match route {
        Route::Metrics => scrape(admin).await,
        Route::Live => health::live(),
        Route::Ready => health::ready(&admin.readiness().redacted_for(Some(&caller))),
        Route::Transactions => transactions(admin, request.uri().query().unwrap_or_default(), caller).await?,
        Route::Transaction(id) => transaction(admin, id, &caller).await?,
        Route::Blocked => match admin.blocked(caller).await {
            Ok(page) => json(StatusCode::OK, &page),
            Err(why) => error_response(why),
        },
        Route::Listeners => json(StatusCode::OK, &admin.listeners()),
        Route::ReportingClients => {
            let mut items: Vec<_> = admin.client_reports().iter().map(|report| ReportingClient::of(report)).collect();
            items.sort_by(|a, b| a.client_id.cmp(&b.client_id));
            json(StatusCode::OK, &Page { total: items.len(), items })
        }
        Route::ClientReport(id) => client_report(admin, &decoded(id).map_err(ApiError::invalid)?),
        Route::Act(id, action) => act(shared, id, action, request, caller).await?,
        Route::Faults => match admin.faults() {
            Some(page) => json(StatusCode::OK, &page),
            None => problem(StatusCode::FORBIDDEN, faults::DISABLED),
        },
        Route::Fault(name) => fault(shared, name, request, caller).await?,
        Route::Backup(name) => backup(shared, name, request, caller).await?,
    })
}

const NOT_FOUND: &str = "not found: /metrics, /livez, /readyz, /v1/transactions, /v1/partitions/blocked, /v1/listeners \
                         and /v1/client-metrics are here\n";

async fn scrape(admin: &dyn Admin) -> Response<Full<Bytes>> {
    admin.before_scrape().await;
    match admin.metrics().render() {
        Ok(body) => build_response(StatusCode::OK, metrics::CONTENT_TYPE, body),
        Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, &format!("metrics cannot be rendered: {error}\n")),
    }
}

async fn transactions(admin: &dyn Admin, query: &str, caller: Caller) -> RouteResult {
    let filter = Filter::of(query).map_err(ApiError::invalid)?;
    Ok(match admin.transactions(filter, caller).await {
        Ok(page) => json(StatusCode::OK, &page),
        Err(why) => error_response(why),
    })
}

async fn transaction(admin: &dyn Admin, id: &str, caller: &Caller) -> RouteResult {
    let id = decoded(id).map_err(ApiError::invalid)?;
    Ok(match admin.transaction(id).await {
        Ok(mut transaction) => {
            caller.redact(&mut transaction);
            json(StatusCode::OK, &transaction)
        }
        Err(why) => error_response(why),
    })
}

fn client_report(admin: &dyn Admin, id: &str) -> Response<Full<Bytes>> {
    // librdkafka logs its instance id in the other alphabet of base64.
    let id = id.replace('+', "-").replace('/', "_");
    match admin.client_reports().iter().find(|report| report.client.id == id).map(|report| ClientReport::of(report)) {
        Some(Ok(report)) => json(StatusCode::OK, &report),
        Some(Err(why)) => problem(StatusCode::INTERNAL_SERVER_ERROR, format!("the metrics cannot be read: {why}")),
        None => problem(StatusCode::NOT_FOUND, "no client with this instance id has pushed metrics recently"),
    }
}

/// Identifies the sender of a change for the audit log. Browsers and requests without an operator name are refused.
fn requester<B>(request: &Request<B>, caller: &Caller) -> Result<Requester, String> {
    // Browsers send `Origin` with every POST, whatever host name they use.
    if request.headers().contains_key(ORIGIN) {
        return Err("requests from web pages are not allowed".to_owned());
    }
    caller.requester(request.headers())
}

/// Runs `work` in its own task, so that a change is still counted and logged if the client disconnects. Returns `None`
/// if the broker shuts down first.
pub(super) async fn run_detached<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> Option<T> {
    #[expect(clippy::disallowed_methods, reason = "it outlives its connection")]
    let working = tokio::spawn(work);
    working.await.ok()
}

async fn act<B: Sync>(
    admin: &Arc<dyn Admin>,
    id: &str,
    action: Action,
    request: &Request<B>,
    caller: Caller,
) -> RouteResult {
    let requester = requester(request, &caller).map_err(ApiError::forbidden)?;
    let id = decoded(id).map_err(ApiError::invalid)?;
    let admin = Arc::clone(admin);
    Ok(match run_detached(async move { admin.act(action, id, requester, caller).await }).await {
        Some(result) => acted(result),
        None => problem(StatusCode::SERVICE_UNAVAILABLE, SHUTTING_DOWN),
    })
}

async fn fault<B: Sync>(admin: &Arc<dyn Admin>, name: &str, request: &Request<B>, caller: Caller) -> RouteResult {
    if admin.faults().is_none() {
        return Err(ApiError::forbidden(faults::DISABLED));
    }
    let requester = requester(request, &caller).map_err(ApiError::forbidden)?;
    let spec = FaultRequest::of(name, request.uri().query().unwrap_or_default()).map_err(ApiError::invalid)?;
    let admin = Arc::clone(admin);
    Ok(match run_detached(async move { admin.fault(spec, requester).await }).await {
        Some(Ok(mut done)) => {
            if let FaultResponse::Acted(acted) = &mut done {
                caller.redact(&mut acted.transaction);
            }
            json(StatusCode::OK, &done)
        }
        Some(Err(why)) => error_response(why),
        None => problem(StatusCode::SERVICE_UNAVAILABLE, SHUTTING_DOWN),
    })
}

async fn backup<B: Sync>(admin: &Arc<dyn Admin>, name: &str, request: &Request<B>, caller: Caller) -> RouteResult {
    let requester = requester(request, &caller).map_err(ApiError::forbidden)?;
    let step = BackupStep::of(name, request.uri().query().unwrap_or_default()).map_err(ApiError::invalid)?;
    let admin = Arc::clone(admin);
    Ok(match run_detached(async move { admin.backup(step, requester).await }).await {
        Some(Ok(response)) => json(StatusCode::OK, &response),
        Some(Err(why)) => error_response(why),
        None => problem(StatusCode::SERVICE_UNAVAILABLE, SHUTTING_DOWN),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::coordinator::describe::KafkaTxnState;

    #[test]
    fn addresses() {
        let cases = [
            ("/metrics", Some(Route::Metrics)),
            ("/v1/transactions", Some(Route::Transactions)),
            ("/v1/backup/begin", Some(Route::Backup("begin"))),
            ("/v1/transactions/", None),
            ("/v1/transactions/a%2Fb", Some(Route::Transaction("a%2Fb"))),
            ("/v1/transactions/a/abort", Some(Route::Act("a", Action::Abort))),
            ("/v1/transactions/a/fence", Some(Route::Act("a", Action::Fence))),
            ("/v1/transactions/a/commit", None),
            ("/v1/transactions/a/abort/", None),
            ("/v1/partitions/blocked", Some(Route::Blocked)),
            ("/v1/listeners", Some(Route::Listeners)),
            ("/v1/faults", Some(Route::Faults)),
            ("/v1/faults/reset", Some(Route::Fault("reset"))),
            ("/", None),
        ];
        for (path, route) in cases {
            assert_eq!(Route::at(path), route, "{path}");
        }
    }

    #[test]
    fn filters() {
        let filter = |query| Filter::of(query);
        let all = filter("").unwrap();
        assert!(all.states.is_empty() && all.limit == 1_000);
        let some =
            filter("state=ongoing&state=PrepareCommit&prefix=a%20b+c&open_longer_than_ms=5&limit=99999").unwrap();
        assert_eq!(
            (&*some.states, &*some.prefix),
            (&[KafkaTxnState::Ongoing, KafkaTxnState::PrepareCommit][..], "a b c")
        );
        assert_eq!((some.open_longer_than_ms, some.limit), (Some(5), 10_000));
        for wrong in ["state=open", "limit=x", "age=5", "prefix=%FF"] {
            assert!(filter(wrong).is_err(), "{wrong}");
        }
    }
}
