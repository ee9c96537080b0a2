//! The console's port: its pages, and the JSON API behind them.
//!
//! It is not the admin port, because that one is often open to a whole network for its metrics, and because health
//! probes must not wait behind browsers.

mod files;
mod guard;
mod live;
pub(crate) mod requests;
mod routes;
mod sign_in;

use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use http_body_util::{BodyExt, Either, Full, LengthLimitError, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{ACCEPT_ENCODING, CONTENT_DISPOSITION, CONTENT_ENCODING, HeaderMap, HeaderValue};
use hyper::{Method, Request, Response, StatusCode};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc, watch};
use tokio::time::timeout;

pub(crate) use live::Event;
pub(crate) use sign_in::SignIn;

use super::connections::{self, Listening, Remote};
use super::routes::run_detached;
use super::v1::{OpsError, Requester, SHUTTING_DOWN, problem};
use super::{Caller, Pending, build_response};
use crate::auth::tls::Acceptor;
use crate::config;
use crate::runtime::reading::Reads;
use requests::{Change, Query};

/// A browser keeps up to six connections open.
const MAX_CONNECTIONS: usize = 128;
const QUERIES_AT_ONCE: usize = 8;
/// Changes have their own permits, so that an abort does not wait behind searches.
const CHANGES_AT_ONCE: usize = 4;
const MAX_BODY_BYTES: usize = 1 << 20;
/// An unauthenticated client may send this much on each connection.
const MAX_SIGN_IN_BYTES: usize = 16 << 10;
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a request waits for a permit, and a response for memory.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
const COMPRESSED_FROM_BYTES: usize = 4_096;

/// The broker's interface to the console's port.
pub(crate) trait Backend: Send + Sync {
    fn query(self: Arc<Self>, query: Query, caller: Caller) -> Pending<'static, Result<ApiReply, ApiError>>;

    /// Executes a change that has passed the guard, and writes the audit log.
    fn change(
        self: Arc<Self>,
        change: Change,
        requester: Requester,
        caller: Caller,
    ) -> Pending<'static, Result<ApiReply, ApiError>>;

    /// In a debug build, reads an embedded file from the source tree, so that a reload shows an edit.
    fn source_file(&self, path: &'static str) -> Option<Vec<u8>>;
}

pub(crate) enum ApiReply {
    Json(StatusCode, Vec<u8>),
    Download { file_name: String, bytes: Vec<u8> },
    Events(mpsc::Receiver<Event>),
}

/// A status, and one sentence that says what is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ApiError {
    pub(crate) status: StatusCode,
    pub(crate) sentence: String,
}

impl ApiError {
    pub(crate) fn new(status: StatusCode, sentence: impl Into<String>) -> Self {
        Self { status, sentence: sentence.into() }
    }

    pub(crate) fn invalid(sentence: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, sentence)
    }

    pub(crate) fn unauthorized(sentence: impl Into<String>) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, sentence)
    }

    pub(crate) fn forbidden(sentence: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, sentence)
    }

    pub(crate) fn unknown(sentence: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, sentence)
    }

    pub(crate) fn conflict(sentence: impl Into<String>) -> Self {
        Self::new(StatusCode::CONFLICT, sentence)
    }

    pub(crate) fn unavailable(sentence: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, sentence)
    }

    pub(crate) fn internal(error: impl std::fmt::Display) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, format!("The response could not be built: {error}."))
    }
}

impl From<OpsError> for ApiError {
    fn from(why: OpsError) -> Self {
        match why {
            OpsError::Unknown => Self::unknown("There is no such transactional id."),
            OpsError::Forbidden(why) => Self::forbidden(why),
            OpsError::Conflict(why) => Self::conflict(why),
            OpsError::Unavailable(why) => Self::unavailable(why),
        }
    }
}

type Body = Either<Full<Bytes>, live::Stream>;

struct Port {
    backend: Arc<dyn Backend>,
    settings: config::Console,
    sign_in: SignIn,
    queries: Semaphore,
    /// Searches wait for one another, and other reads must not wait behind them.
    searches: Semaphore,
    changes: Semaphore,
    /// The memory budget for unsent responses. Consumers have a separate budget and never wait for this one.
    unsent: Reads,
}

/// Serves until `stop` becomes true.
pub(crate) async fn serve(
    listener: TcpListener,
    backend: Arc<dyn Backend>,
    sign_in: SignIn,
    tls: Option<Arc<Acceptor>>,
    stop: watch::Receiver<bool>,
) {
    let config = Arc::clone(&sign_in.config);
    let port = Arc::new(Port {
        sign_in,
        backend,
        settings: config.console.clone(),
        queries: Semaphore::new(QUERIES_AT_ONCE),
        searches: Semaphore::new(QUERIES_AT_ONCE),
        changes: Semaphore::new(CHANGES_AT_ONCE),
        unsent: Reads::of(config.memory.answer_bytes / 2),
    });
    let route = move |request, Remote { address: peer, .. }| {
        let port = Arc::clone(&port);
        async move {
            // A disconnect must neither cancel a change nor release a permit whose work is still running.
            let routed = run_detached(async move { port.route(request, peer).await }).await;
            let routed = routed.unwrap_or_else(|| Err(ApiError::unavailable(SHUTTING_DOWN)));
            let mut response = routed.unwrap_or_else(|error| problem(error.status, error.sentence).map(Either::Left));
            guard::protect(response.headers_mut());
            response
        }
    };
    let listening = Listening { listener, name: "console", tls, is_secured: config.is_secured() };
    connections::serve(listening, MAX_CONNECTIONS, route, stop).await;
}

impl Port {
    async fn route(&self, request: Request<Incoming>, peer: SocketAddr) -> Result<Response<Body>, ApiError> {
        let (head, body) = request.into_parts();
        guard::admit(&head, &self.settings)?;
        let backend = Arc::clone(&self.backend);
        if head.uri.path() == "/v1/session" && matches!(head.method, Method::POST | Method::DELETE) {
            guard::admit_change(&head)?;
            let body = read(body, MAX_SIGN_IN_BYTES, "The user name or the password is too long.").await?;
            let response = match head.method {
                Method::POST => self.sign_in.begin(&head.headers, &body, peer).await,
                _ => self.sign_in.end(&head.headers, peer),
            };
            Ok(response?.map(Either::Left))
        } else if head.method != Method::GET && head.method != Method::HEAD {
            let caller = self.sign_in.identify(&head.headers, peer)?;
            if self.settings.read_only {
                return Err(ApiError::forbidden("This console only reads: console.read_only is set."));
            }
            guard::admit_change(&head)?;
            let requester = caller.requester(&head.headers).map_err(ApiError::forbidden)?;
            let _permit = acquire(&self.changes).await?;
            let too_large = "The request is larger than 1 MiB. Send large records with a Kafka client.";
            let change = routes::change(&head, &read(body, MAX_BODY_BYTES, too_large).await?)?;
            self.respond(backend.change(change, requester, caller).await?, &head.headers).await
        } else if head.uri.path().starts_with("/v1/") {
            let caller = self.sign_in.identify(&head.headers, peer)?;
            let query = routes::query(&head)?;
            let is_search = matches!(&query, Query::Records { rows, .. } if !rows.search.is_empty());
            let _permit = acquire(if is_search { &self.searches } else { &self.queries }).await?;
            self.respond(backend.query(query, caller).await?, &head.headers).await
        } else {
            Ok(files::serve(&head, &*backend)?.map(Either::Left))
        }
    }

    async fn respond(&self, reply: ApiReply, request_headers: &HeaderMap) -> Result<Response<Body>, ApiError> {
        let (status, kind, bytes, header) = match reply {
            ApiReply::Events(events) => return Ok(live::response(events).map(Either::Right)),
            ApiReply::Json(status, text) if text.len() >= COMPRESSED_FROM_BYTES && accepts_gzip(request_headers) => {
                let compressed = tokio::task::spawn_blocking(move || gzip(&text)).await.map_err(ApiError::internal)?;
                let encoding = (CONTENT_ENCODING, HeaderValue::from_static("gzip"));
                (status, "application/json", compressed.map_err(ApiError::internal)?, Some(encoding))
            }
            ApiReply::Json(status, text) => (status, "application/json", text, None),
            ApiReply::Download { file_name, bytes } => {
                let name = format!("attachment; filename=\"{file_name}\"").parse().map_err(ApiError::internal)?;
                (StatusCode::OK, "application/octet-stream", bytes, Some((CONTENT_DISPOSITION, name)))
            }
        };
        let mut bytes = Bytes::from(bytes);
        // Small responses bypass the budget, so other browsers cannot block them. The connection limit bounds them.
        if bytes.len() >= COMPRESSED_FROM_BYTES {
            bytes =
                timeout(QUEUE_TIMEOUT, self.unsent.reserve_exact(bytes.len())).await.map_err(|_| busy())?.bind(bytes);
        }
        let mut response = build_response(status, kind, bytes);
        response.headers_mut().extend(header);
        Ok(response.map(Either::Left))
    }
}

async fn acquire(permits: &Semaphore) -> Result<SemaphorePermit<'_>, ApiError> {
    timeout(QUEUE_TIMEOUT, permits.acquire()).await.map_err(|_| busy())?.map_err(ApiError::internal)
}

fn busy() -> ApiError {
    ApiError::unavailable("The console has too many requests at once; try again.")
}

async fn read(body: Incoming, max_bytes: usize, too_large: &str) -> Result<Bytes, ApiError> {
    match timeout(BODY_TIMEOUT, Limited::new(body, max_bytes).collect()).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => {
            Err(ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, too_large))
        }
        Ok(Err(error)) => Err(ApiError::invalid(format!("The body cannot be read: {error}."))),
        Err(_) => Err(ApiError::new(StatusCode::REQUEST_TIMEOUT, "The body did not arrive within 10 seconds.")),
    }
}

fn accepts_gzip(headers: &HeaderMap) -> bool {
    let accepted = headers.get(ACCEPT_ENCODING).and_then(|value| value.to_str().ok()).unwrap_or_default();
    accepted.split(',').any(|coding| coding.trim() == "gzip")
}

fn gzip(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut compressed = GzEncoder::new(Vec::new(), Compression::fast());
    compressed.write_all(bytes)?;
    compressed.finish()
}
