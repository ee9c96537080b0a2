//! Admits the requests of the console's port, limits how many run at once, and sends their responses.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::Arc;

use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::future::BoxFuture;
use http_body_util::{Either, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::{ACCEPT_ENCODING, CONTENT_DISPOSITION, CONTENT_ENCODING, HeaderMap, HeaderValue};
use hyper::{Method, Request, Response, StatusCode};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};

use oncelog_auth::tls::TlsServer;
use oncelog_broker::net::tunnel::HttpPort;

use super::sign_in::SignIn;
use super::{ApiError, ApiReply, Console, files, guard};
use crate::connections::{self, Listening, Remote};
use crate::parameters::{Parameters, Waiting};
use crate::request_body::read;
use crate::response::SHUTTING_DOWN;
use crate::response::build_response;
use crate::routes::{self, Memory, NoRoute, Sent, Site, Target, acquire, run_detached};
use crate::stream;

/// A browser keeps up to six connections open.
pub(crate) const MAX_CONNECTIONS: usize = 128;
pub(crate) const READ_ONLY: &str = "This console is read-only: console.read_only is set.";
const QUERIES_AT_ONCE: usize = 8;
/// Changes have their own permits, so that an abort does not wait for searches.
const CHANGES_AT_ONCE: usize = 4;
const MAX_BODY_BYTES: usize = 1 << 20;
/// An unauthenticated client may send this much on each connection.
const MAX_SIGN_IN_BYTES: usize = 16 << 10;
const COMPRESSED_FROM_BYTES: usize = 4_096;

pub(crate) type Body = Either<Full<Bytes>, stream::Stream>;

pub(crate) struct Port {
    console: Arc<Console>,
    sign_in: SignIn,
    queries: Semaphore,
    /// Searches wait for one another, and other reads must not wait for them.
    searches: Semaphore,
    changes: Semaphore,
}

/// Serves until `stop` becomes true.
pub fn serve(
    listener: TcpListener,
    console: Console,
    tls: Option<Arc<TlsServer>>,
    stop: watch::Receiver<bool>,
) -> BoxFuture<'static, ()> {
    let listening = Listening { listener, name: "console", tls, is_secured: console.ops.config.is_secured() };
    let port = Port::new(console);
    let route = move |request, remote: Remote| Arc::clone(&port).handle(request, remote.address);
    Box::pin(connections::serve(listening, MAX_CONNECTIONS, route, stop))
}

impl Port {
    pub(crate) fn new(console: Console) -> Arc<Self> {
        let config = Arc::clone(&console.ops.config);
        Arc::new(Self {
            sign_in: SignIn::new(config, Arc::clone(&console.broker)),
            console: Arc::new(console),
            queries: Semaphore::new(QUERIES_AT_ONCE),
            searches: Semaphore::new(QUERIES_AT_ONCE),
            changes: Semaphore::new(CHANGES_AT_ONCE),
        })
    }

    pub(crate) async fn handle(self: Arc<Self>, mut request: Request<Incoming>, peer: SocketAddr) -> Response<Body> {
        // A disconnect drops this future, and with it what a scan looks at.
        let waiting = Arc::new(());
        request.extensions_mut().insert(Waiting(Arc::downgrade(&waiting)));
        // A disconnect must neither cancel a change nor release a permit whose work is still running.
        let routed = run_detached(async move { self.route(request, peer).await }).await;
        let routed = routed.unwrap_or_else(|| Err(ApiError::unavailable(SHUTTING_DOWN)));
        let mut response = routed.unwrap_or_else(|error| error.response().map(Either::Left));
        guard::protect(response.headers_mut());
        response
    }

    async fn route(&self, request: Request<Incoming>, peer: SocketAddr) -> Result<Response<Body>, ApiError> {
        let (head, body) = request.into_parts();
        let settings = &self.console.ops.config.console;
        guard::admit(&head, peer, settings)?;
        let is_read = matches!(head.method, Method::GET | Method::HEAD);
        let method = if is_read { "GET" } else { head.method.as_str() };
        let found = routes::find(HttpPort::Console, method, head.uri.path()).map_err(|why| why.error(&head));
        let site = Site::Console(Arc::clone(&self.console));
        if let Ok((Target::Session, _)) = found {
            guard::admit_change(&head)?;
            let body = read(body, MAX_SIGN_IN_BYTES, "The user name or the password is too long.").await?;
            let response = match head.method {
                Method::POST => self.sign_in.begin(&head.headers, &body, peer).await,
                _ => self.sign_in.end(&head.headers, peer),
            };
            Ok(response?.map(Either::Left))
        } else if !is_read {
            let caller = self.sign_in.identify(&head.headers, peer)?;
            if settings.read_only {
                return Err(ApiError::forbidden(READ_ONLY));
            }
            guard::admit_change(&head)?;
            let requester = caller.requester(&head.headers).map_err(ApiError::forbidden)?;
            let _permit = acquire(&self.changes).await?;
            let too_large = "The request is larger than 1 MiB. Send large records with a Kafka client.";
            let body = read(body, MAX_BODY_BYTES, too_large).await?;
            Parameters::of(&head)?.finish()?;
            let (target, names) = found?;
            // Rights are read again, because they may have been revoked while a slow client sent the body.
            let caller = caller.renewed(&self.console.broker)?;
            let author = caller.author(&requester);
            let sent = Sent { query: "", body: &body, requester: &requester, author: &author };
            let change = match target {
                Target::Change(changer) => changer(&site, &caller, &names, sent)?,
                Target::ConsoleChange(changer) => changer(&self.console, &caller, &names, sent)?,
                Target::Live
                | Target::Ready
                | Target::Metrics
                | Target::Session
                | Target::Read(_)
                | Target::ConsoleRead(_) => return Err(NoRoute::UnknownPath.error(&head)),
            };
            self.respond(change.run(&requester).await?, &head.headers).await
        } else if head.uri.path().starts_with("/v1/") {
            let caller = self.sign_in.identify(&head.headers, peer)?;
            let (target, names) = found?;
            let mut parameters = Parameters::of(&head)?;
            let query = match target {
                Target::Read(reader) => reader(&site, &caller, &names, &mut parameters)?,
                Target::ConsoleRead(reader) => reader(&self.console, &caller, &names, &mut parameters)?,
                Target::Live
                | Target::Ready
                | Target::Metrics
                | Target::Session
                | Target::Change(_)
                | Target::ConsoleChange(_) => return Err(NoRoute::UnknownPath.error(&head)),
            };
            parameters.finish()?;
            let _permit = match query.memory {
                Memory::State => self.console.ops.budget.turn().await?,
                Memory::Bounded => acquire(&self.queries).await?,
                Memory::Search => acquire(&self.searches).await?,
            };
            self.respond(query.run().await?, &head.headers).await
        } else {
            Ok(files::serve(&head)?.map(Either::Left))
        }
    }

    async fn respond(&self, reply: ApiReply, request_headers: &HeaderMap) -> Result<Response<Body>, ApiError> {
        let (status, kind, bytes, header) = match reply {
            ApiReply::Events(events) => return Ok(stream::response("text/event-stream", events).map(Either::Right)),
            ApiReply::Export { file_name, kind, pieces } => {
                let mut response = stream::response(kind, pieces);
                response.headers_mut().insert(CONTENT_DISPOSITION, attachment(&file_name)?);
                return Ok(response.map(Either::Right));
            }
            ApiReply::Json(status, text) if text.len() >= COMPRESSED_FROM_BYTES && accepts_gzip(request_headers) => {
                let compressed = oncelog_runtime::waiting::futures::blocking(move || gzip(&text))
                    .await
                    .map_err(ApiError::internal)?;
                let encoding = (CONTENT_ENCODING, HeaderValue::from_static("gzip"));
                (status, "application/json", compressed.map_err(ApiError::internal)?, Some(encoding))
            }
            ApiReply::Json(status, text) => (status, "application/json", text, None),
            ApiReply::Download { file_name, bytes } => (
                StatusCode::OK,
                "application/octet-stream",
                bytes,
                Some((CONTENT_DISPOSITION, attachment(&file_name)?)),
            ),
        };
        let mut response = build_response(status, kind, self.console.ops.budget.count(bytes).await?);
        response.headers_mut().extend(header);
        Ok(response.map(Either::Left))
    }
}

fn attachment(file_name: &str) -> Result<HeaderValue, ApiError> {
    format!("attachment; filename=\"{file_name}\"").parse().map_err(ApiError::internal)
}

pub(super) fn accepts_gzip(headers: &HeaderMap) -> bool {
    let accepted = headers.get(ACCEPT_ENCODING).and_then(|value| value.to_str().ok()).unwrap_or_default();
    accepted.split(',').any(|coding| coding.trim() == "gzip")
}

fn gzip(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut compressed = GzEncoder::new(Vec::new(), Compression::fast());
    compressed.write_all(bytes)?;
    compressed.finish()
}
