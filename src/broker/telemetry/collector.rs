//! Sends traces to the OTLP collector, one request at a time, on the exporter's thread.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::time::Duration;

use hyper::header::{CONNECTION, HeaderValue};
use opentelemetry_http::{Bytes, HttpClient, HttpError, Request, Response};
use tokio::runtime::{Builder, Runtime};

use oncelog_auth::http_client;

/// A response only reports rejected spans, so it is small.
const MAX_RESPONSE_BYTES: usize = 64 << 10;
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// The environment variables that override the timeout, in milliseconds.
const TIMEOUT_VARIABLES: [&str; 2] = ["OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "OTEL_EXPORTER_OTLP_TIMEOUT"];

/// An HTTP client with its own runtime, so that the last spans can be sent after the broker's runtime has stopped.
#[derive(Debug)]
pub(super) struct Collector {
    runtime: Runtime,
    timeout: Duration,
}

impl Collector {
    pub(super) fn new() -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let set = TIMEOUT_VARIABLES.iter().find_map(|name| std::env::var(name).ok()?.trim().parse().ok());
        Ok(Self { runtime, timeout: set.map_or(DEFAULT_TIMEOUT, Duration::from_millis) })
    }
}

type ResponseFuture<'a> = Pin<Box<dyn Future<Output = Result<Response<Bytes>, HttpError>> + Send + 'a>>;

impl HttpClient for Collector {
    /// The future blocks when polled, which is harmless because the exporter's thread has no other work.
    fn send_bytes<'a, 'f>(&'a self, request: Request<Bytes>) -> ResponseFuture<'f>
    where
        'a: 'f,
        Self: 'f,
    {
        Box::pin(async move {
            let exchange = async { tokio::time::timeout(self.timeout, exchange(request)).await };
            self.runtime.block_on(exchange).map_err(|_| HttpError::from(format!("no answer in {:?}", self.timeout)))?
        })
    }
}

async fn exchange(mut request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
    let socket = http_client::connect(request.uri(), 80).await?;
    request.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    http_client::send(socket, request, MAX_RESPONSE_BYTES).await
}
