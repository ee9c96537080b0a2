//! Admits the requests of the admin port, and passes them to their routes.

use hyper::body::Incoming;
use hyper::header::{ALLOW, HeaderValue, ORIGIN};
use hyper::http::request::Parts;
use hyper::{Request, StatusCode};

use oncelog_broker::net::tunnel::HttpPort;
use oncelog_engine::access::Operation;

use super::{AdminAuthenticator, AdminState, Purpose, health};
use crate::ApiReply;
use crate::connections::Remote;
use crate::parameters::Parameters;
use crate::response::SHUTTING_DOWN;
use crate::response::{FullResponse, build_response, text};
use crate::routes::{self, Memory, Names, NoRoute, Reader, Sent, Site, Target, run_detached};
use crate::{ApiError, Caller, request_body};

const NOT_FOUND: &str = "not found: /metrics, /livez, /readyz, /v1/transactions, /v1/partitions/blocked, /v1/listeners, \
                         /v1/history, /v1/lost-commits and /v1/client-metrics are here\n";
const MAX_BODY_BYTES: usize = 16 << 10;

/// Handles one request.
pub(super) async fn route(
    state: AdminState,
    gate: &AdminAuthenticator,
    request: Request<Incoming>,
    remote: &Remote,
) -> FullResponse {
    let (head, body) = request.into_parts();
    match routes::find(HttpPort::Admin, head.method.as_str(), head.uri.path()) {
        Ok(found) => admit(state, gate, found, head, body, remote).await.unwrap_or_else(|error| gate.challenge(error)),
        Err(NoRoute::UnknownPath) => text(StatusCode::NOT_FOUND, NOT_FOUND),
        Err(NoRoute::Invalid(why)) => ApiError::invalid(why).response(),
        Err(NoRoute::OtherMethod(method)) => {
            let mut refused = text(StatusCode::METHOD_NOT_ALLOWED, &format!("only {method} is allowed here\n"));
            refused.headers_mut().insert(ALLOW, HeaderValue::from_static(method));
            refused
        }
    }
}

async fn admit(
    state: AdminState,
    gate: &AdminAuthenticator,
    (target, names): (Target, Names),
    head: Parts,
    body: Incoming,
    remote: &Remote,
) -> Result<FullResponse, ApiError> {
    gate.refuse_other_pages(&head.method, &head.headers)?;
    let identify = |purpose| gate.identify(&head.headers, remote, purpose);
    let reply = match target {
        Target::Live => return Ok(health::live(&state, head.uri.query())),
        // A probe without valid credentials learns the status, but not the reasons.
        Target::Ready => return Ok(health::ready(&state, identify(Purpose::Other).await.ok().as_ref())),
        Target::Metrics => {
            if !gate.settings.open_metrics {
                // Metrics name topics and groups, so they need the right of DescribeLogDirs and ListGroups.
                identify(Purpose::Scrape).await?.needs_on_cluster(Operation::Describe)?;
            }
            return Ok(health::scrape(&state).await);
        }
        Target::Read(reader) => {
            let caller = identify(Purpose::Other).await?;
            // A disconnect must not end the turn of work that is still running.
            let answered =
                run_detached(async move { answer(&Site::Admin(state), reader, &caller, &names, &head).await });
            return answered.await.unwrap_or_else(|| Err(ApiError::unavailable(SHUTTING_DOWN)));
        }
        Target::Change(changer) => {
            let caller = identify(Purpose::Other).await?;
            if gate.settings.read_only {
                return Err(ApiError::forbidden(super::READ_ONLY));
            }
            // Browsers send `Origin` with every POST, whatever host name they use.
            if head.headers.contains_key(ORIGIN) {
                return Err(ApiError::forbidden("requests from web pages are not allowed"));
            }
            let requester = caller.requester(&head.headers).map_err(ApiError::forbidden)?;
            let body = request_body::read(body, MAX_BODY_BYTES, "The body is larger than 16 KiB.").await?;
            // Rights are read again, because they may have been revoked while a slow client sent the body.
            let caller = if let AdminState::Running(ops) = &state { caller.renewed(&ops.broker)? } else { caller };
            let work = async move {
                let author = caller.author(&requester);
                let query = head.uri.query().unwrap_or_default();
                let sent = Sent { query, body: &body, requester: &requester, author: &author };
                let site = Site::Admin(state);
                changer(&site, &caller, &names, sent)?.run(&requester).await
            };
            run_detached(work).await.unwrap_or_else(|| Err(ApiError::unavailable(SHUTTING_DOWN)))?
        }
        Target::Session | Target::ConsoleRead(_) | Target::ConsoleChange(_) => {
            return Err(NoRoute::UnknownPath.error(&head));
        }
    };
    let (status, bytes) = json_of(reply)?;
    Ok(build_response(status, "application/json", bytes))
}

async fn answer(
    site: &Site,
    reader: Reader<Site>,
    caller: &Caller,
    names: &Names,
    head: &Parts,
) -> Result<FullResponse, ApiError> {
    let mut parameters = Parameters::of(head)?;
    let read = reader(site, caller, names, &mut parameters)?;
    parameters.finish()?;
    // Without a broker there is no state.
    let budget = site.ops().ok().map(|ops| &ops.budget);
    let _turn = match budget.filter(|_| read.memory == Memory::State) {
        Some(budget) => Some(budget.turn().await?),
        None => None,
    };
    let (status, bytes) = json_of(read.run().await?)?;
    let bytes = match budget {
        Some(budget) => budget.count(bytes).await?,
        None => bytes.into(),
    };
    Ok(build_response(status, "application/json", bytes))
}

fn json_of(reply: ApiReply) -> Result<(StatusCode, Vec<u8>), ApiError> {
    let ApiReply::Json(status, bytes) = reply else { return Err(ApiError::internal("the admin port sends only JSON")) };
    Ok((status, bytes))
}

#[cfg(test)]
mod tests {
    use oncelog_engine::coordinator::describe::KafkaTxnState;

    use super::*;
    use crate::query::{Query, txn_filter};

    #[test]
    fn addresses() {
        let cases = [
            ("GET", "/metrics", Ok("")),
            ("GET", "/%6detrics", Err(NoRoute::UnknownPath)),
            ("GET", "/v1/transactions", Ok("")),
            ("POST", "/v1/backup/begin", Ok("begin")),
            ("POST", "/v1/backup", Err(NoRoute::UnknownPath)),
            ("GET", "/v1/transactions/a%2Fb", Ok("a/b")),
            ("POST", "/v1/transactions/a/abort", Ok("a")),
            ("POST", "/v1/transactions/%2E%2E;/abort", Ok("..")),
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
            assert_eq!(
                routes::find(HttpPort::Admin, method, path).map(|(_, [name, ..])| name),
                name.map(str::to_owned),
                "{path}"
            );
        }
    }

    #[test]
    fn filters() {
        let filter = |query| txn_filter(&Query::of(query).0);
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
