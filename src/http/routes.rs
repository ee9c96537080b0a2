//! Which address answers what.

use std::sync::Arc;

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{ALLOW, HeaderValue, ORIGIN, WWW_AUTHENTICATE};
use hyper::{Method, Request, Response, StatusCode};

use super::backup::BackupStep;
use super::connections::Remote;
use super::console::ApiError;
use super::faults::{self, FaultRequest, FaultResponse};
use super::v1::{Action, Filter, Requester, SHUTTING_DOWN, acted, decoded, json, not_acted, problem};
use super::{Admin, Caller, Gate, answer, health, text};
use crate::engine::access::{Operation, ResourceType};
use crate::metrics;

/// The pages there are.
#[derive(Debug, PartialEq, Eq)]
enum Page<'a> {
    Metrics,
    Live,
    Ready,
    Transactions,
    Transaction(&'a str),
    Act(&'a str, Action),
    Blocked,
    Listeners,
    Faults,
    Fault(&'a str),
    Backup(&'a str),
}

impl<'a> Page<'a> {
    fn at(path: &'a str) -> Option<Self> {
        Some(match path {
            "/metrics" => Self::Metrics,
            "/livez" => Self::Live,
            "/readyz" => Self::Ready,
            "/v1/transactions" => Self::Transactions,
            "/v1/partitions/blocked" => Self::Blocked,
            "/v1/listeners" => Self::Listeners,
            "/v1/faults" => Self::Faults,
            _ => match (path.strip_prefix("/v1/faults/"), path.strip_prefix("/v1/backup/")) {
                (Some(fault), _) => Self::Fault(fault),
                (None, Some(step)) => Self::Backup(step),
                (None, None) => return Self::of_transaction(path.strip_prefix("/v1/transactions/")?),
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

    /// Metrics name topics and groups, as DescribeLogDirs and ListGroups do for Describe on the cluster. Faults and backups
    /// have no Kafka request, and need the right that could grant all others.
    fn authorize(&self, caller: &Caller) -> Result<(), ApiError> {
        match self {
            // The broker filters the lists, and checks an action where it writes the audit log.
            Self::Live | Self::Ready | Self::Transactions | Self::Blocked | Self::Act(..) => Ok(()),
            Self::Transaction(id) => caller.needs(
                Operation::Describe,
                ResourceType::TransactionalId,
                &decoded(id).map_err(ApiError::invalid)?,
            ),
            Self::Metrics => caller.needs_on_cluster(Operation::Describe),
            Self::Listeners => caller.needs_on_cluster(Operation::DescribeConfigs),
            Self::Faults | Self::Fault(_) | Self::Backup(_) => caller.needs_on_cluster(Operation::Alter),
        }
    }

    fn method(&self) -> Method {
        if matches!(self, Self::Act(..) | Self::Fault(_) | Self::Backup(_)) { Method::POST } else { Method::GET }
    }
}

/// Answers one request. Bodies are not read.
pub(super) async fn route<B>(
    shared: &Arc<dyn Admin>,
    gate: &Gate,
    request: &Request<B>,
    remote: &Remote,
) -> Response<Full<Bytes>>
where
    B: Sync,
{
    let Some(page) = Page::at(request.uri().path()) else {
        return text(StatusCode::NOT_FOUND, NOT_FOUND);
    };
    let method = page.method();
    if request.method() != method {
        let mut refused = text(StatusCode::METHOD_NOT_ALLOWED, &format!("only {method} is answered here\n"));
        let allowed = if method == Method::POST { "POST" } else { "GET" };
        refused.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
        return refused;
    }
    admit(shared, gate, page, request, remote).await.unwrap_or_else(|ApiError { status, sentence }| {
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
    page: Page<'_>,
    request: &Request<B>,
    remote: &Remote,
) -> Result<Response<Full<Bytes>>, ApiError> {
    gate.refuse_other_pages(request, remote)?;
    if page == Page::Live {
        return Ok(health::live());
    } else if page == Page::Metrics && gate.settings.open_metrics {
        return Ok(scrape(&**admin).await);
    }
    let caller = match gate.identify(request.headers(), remote).await {
        Err(_) if page == Page::Ready => return Ok(health::ready(&admin.readiness().shown_to(None))),
        identified => identified?,
    };
    let is_change = page.method() == Method::POST;
    if is_change && gate.settings.read_only {
        return Err(ApiError::forbidden("the admin port only reads: admin.read_only is set"));
    }
    page.authorize(&caller).inspect_err(|ApiError { sentence: why, .. }| {
        if let (true, Ok(Requester { operator, address })) = (is_change, who(request, &caller)) {
            let action = format!("{:.128}", request.uri().path());
            tracing::warn!(target: "oncelog::audit", action, ?operator, address, why, "refused to an operator");
        }
    })?;
    Ok(serve(admin, page, request, caller).await)
}

async fn serve<B: Sync>(
    shared: &Arc<dyn Admin>,
    page: Page<'_>,
    request: &Request<B>,
    caller: Caller,
) -> Response<Full<Bytes>> {
    let admin = &**shared;
    match page {
        Page::Metrics => scrape(admin).await,
        Page::Live => health::live(),
        Page::Ready => health::ready(&admin.readiness().shown_to(Some(&caller))),
        Page::Transactions => transactions(admin, request.uri().query().unwrap_or_default(), caller).await,
        Page::Transaction(id) => transaction(admin, id, &caller).await,
        Page::Blocked => match admin.blocked(caller).await {
            Ok(page) => json(StatusCode::OK, &page),
            Err(why) => not_acted(why),
        },
        Page::Listeners => json(StatusCode::OK, &admin.listeners()),
        Page::Act(id, action) => act(shared, id, action, request, caller).await,
        Page::Faults => match admin.faults() {
            Some(page) => json(StatusCode::OK, &page),
            None => problem(StatusCode::FORBIDDEN, faults::OFF),
        },
        Page::Fault(name) => fault(shared, name, request, caller).await,
        Page::Backup(name) => backup(shared, name, request, caller).await,
    }
}

const NOT_FOUND: &str = "not found: /metrics, /livez, /readyz, /v1/transactions, /v1/partitions/blocked and /v1/listeners \
                         are here\n";

async fn scrape(admin: &dyn Admin) -> Response<Full<Bytes>> {
    admin.before_scrape().await;
    match admin.metrics().render() {
        Ok(body) => answer(StatusCode::OK, metrics::CONTENT_TYPE, body),
        Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, &format!("metrics cannot be shown: {error}\n")),
    }
}

async fn transactions(admin: &dyn Admin, query: &str, caller: Caller) -> Response<Full<Bytes>> {
    let filter = match Filter::of(query) {
        Ok(filter) => filter,
        Err(why) => return problem(StatusCode::BAD_REQUEST, why),
    };
    match admin.transactions(filter, caller).await {
        Ok(page) => json(StatusCode::OK, &page),
        Err(why) => not_acted(why),
    }
}

async fn transaction(admin: &dyn Admin, id: &str, caller: &Caller) -> Response<Full<Bytes>> {
    let id = match decoded(id) {
        Ok(id) => id,
        Err(why) => return problem(StatusCode::BAD_REQUEST, why),
    };
    match admin.transaction(id).await {
        Ok(mut transaction) => {
            caller.redact(&mut transaction);
            json(StatusCode::OK, &transaction)
        }
        Err(why) => not_acted(why),
    }
}

/// Who asks for something to be done.
///
/// # Errors
/// Why nothing is done for them.
fn who<B>(request: &Request<B>, caller: &Caller) -> Result<Requester, String> {
    // Pages in a browser send it with every POST, whatever name they were reached by: nothing here is for them.
    if request.headers().contains_key(ORIGIN) {
        return Err("pages in a browser are not served".to_owned());
    }
    caller.who(request.headers())
}

/// Runs to its end by itself: whoever asked may hang up, and what the coordinator has been asked for is counted and told all the
/// same. `None` when the broker ends under it.
pub(super) async fn outliving<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> Option<T> {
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
) -> Response<Full<Bytes>> {
    let who = match who(request, &caller) {
        Ok(who) => who,
        Err(why) => return problem(StatusCode::FORBIDDEN, why),
    };
    let id = match decoded(id) {
        Ok(id) => id,
        Err(why) => return problem(StatusCode::BAD_REQUEST, why),
    };
    let admin = Arc::clone(admin);
    match outliving(async move { admin.act(action, id, who, caller).await }).await {
        Some(result) => acted(result),
        None => problem(StatusCode::SERVICE_UNAVAILABLE, SHUTTING_DOWN),
    }
}

async fn fault<B: Sync>(
    admin: &Arc<dyn Admin>,
    name: &str,
    request: &Request<B>,
    caller: Caller,
) -> Response<Full<Bytes>> {
    if admin.faults().is_none() {
        return problem(StatusCode::FORBIDDEN, faults::OFF);
    }
    let who = match who(request, &caller) {
        Ok(who) => who,
        Err(why) => return problem(StatusCode::FORBIDDEN, why),
    };
    let wanted = match FaultRequest::of(name, request.uri().query().unwrap_or_default()) {
        Ok(wanted) => wanted,
        Err(why) => return problem(StatusCode::BAD_REQUEST, why),
    };
    let admin = Arc::clone(admin);
    match outliving(async move { admin.fault(wanted, who).await }).await {
        Some(Ok(mut done)) => {
            if let FaultResponse::Acted(acted) = &mut done {
                caller.redact(&mut acted.transaction);
            }
            json(StatusCode::OK, &done)
        }
        Some(Err(why)) => not_acted(why),
        None => problem(StatusCode::SERVICE_UNAVAILABLE, SHUTTING_DOWN),
    }
}

async fn backup<B: Sync>(
    admin: &Arc<dyn Admin>,
    name: &str,
    request: &Request<B>,
    caller: Caller,
) -> Response<Full<Bytes>> {
    let who = match who(request, &caller) {
        Ok(who) => who,
        Err(why) => return problem(StatusCode::FORBIDDEN, why),
    };
    let step = match BackupStep::of(name, request.uri().query().unwrap_or_default()) {
        Ok(step) => step,
        Err(why) => return problem(StatusCode::BAD_REQUEST, why),
    };
    let admin = Arc::clone(admin);
    match outliving(async move { admin.backup(step, who).await }).await {
        Some(Ok(told)) => json(StatusCode::OK, &told),
        Some(Err(why)) => not_acted(why),
        None => problem(StatusCode::SERVICE_UNAVAILABLE, SHUTTING_DOWN),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::coordinator::describe::KafkaTxnState;

    #[test]
    fn addresses() {
        let cases = [
            ("/metrics", Some(Page::Metrics)),
            ("/v1/transactions", Some(Page::Transactions)),
            ("/v1/backup/begin", Some(Page::Backup("begin"))),
            ("/v1/transactions/", None),
            ("/v1/transactions/a%2Fb", Some(Page::Transaction("a%2Fb"))),
            ("/v1/transactions/a/abort", Some(Page::Act("a", Action::Abort))),
            ("/v1/transactions/a/fence", Some(Page::Act("a", Action::Fence))),
            ("/v1/transactions/a/commit", None),
            ("/v1/transactions/a/abort/", None),
            ("/v1/partitions/blocked", Some(Page::Blocked)),
            ("/v1/listeners", Some(Page::Listeners)),
            ("/v1/faults", Some(Page::Faults)),
            ("/v1/faults/reset", Some(Page::Fault("reset"))),
            ("/", None),
        ];
        for (path, page) in cases {
            assert_eq!(Page::at(path), page, "{path}");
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
