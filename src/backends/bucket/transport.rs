//! Sends the requests of the S3 library.
//!
//! The library's own client limits a request's whole time, and cannot tell a slow upload from a silent server. Its errors
//! also quote the server's answer, which can repeat keys and signatures. Here every error becomes a [`Failure`] first.

use std::convert::Infallible;
use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream;
use http_body_util::BodyExt;
use hyper::header::{CONTENT_LENGTH, HeaderValue};
use object_store::ClientOptions;
use object_store::client::{HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService};
use parking_lot::Mutex;
use reqwest::{Body, Client, Method, Proxy, Request, Response, Url};
use tokio::time::{Instant, timeout, timeout_at};

use super::failure::{Failure, has_parameter};
use super::listing::without_odd_keys;

/// How long a request may be without progress.
pub(super) const PATIENCE: Duration = Duration::from_secs(8);
/// After the last part of an upload, the socket's buffer must drain and the server must store the object, which shows no
/// progress. The wait for the answer is therefore longer by this much for each MiB.
const PATIENCE_PER_MIB: Duration = Duration::from_millis(1_500);
/// This ends a request that only trickles.
const LONGEST_REQUEST: Duration = Duration::from_secs(300);
const PART_BYTES: usize = 64 << 10;
/// A larger answer gets its memory as it arrives, whatever length it announces.
const RESERVED_BYTES: u64 = 64 << 20;

#[derive(Debug, Clone)]
pub(super) struct Transport(Client);

impl Transport {
    /// No redirect can lead a request to an address that the settings do not name.
    pub(super) fn new(tls: rustls::ClientConfig, proxy: Option<Proxy>) -> Result<Self, String> {
        let builder = Client::builder()
            .tls_backend_preconfigured(tls)
            .http1_only()
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .user_agent(concat!("oncelog/", env!("CARGO_PKG_VERSION")))
            .timeout(LONGEST_REQUEST)
            .pool_idle_timeout(Duration::from_secs(15))
            .pool_max_idle_per_host(8);
        let builder = proxy.into_iter().fold(builder, reqwest::ClientBuilder::proxy);
        builder.build().map(Self).map_err(|_| "the HTTP client for the bucket cannot be set up".to_owned())
    }

    async fn exchange(&self, request: HttpRequest) -> Result<HttpResponse, Failure> {
        let (head, body) = request.into_parts();
        // The library's bodies are one buffer each, so this copies nothing.
        let body = body.collect().await.map_err(|_| Failure::Closed)?.to_bytes();
        let mut request =
            Request::new(head.method.clone(), Url::parse(&head.uri.to_string()).map_err(|_| Failure::NotS3)?);
        *request.headers_mut() = head.headers.clone();
        let mut response = self.send(request, body).await?;
        let mut body = download(&mut response).await?;
        if let Some(failure) = Failure::of_answer(&head, &response, &body) {
            return Err(failure);
        }
        if has_parameter(&head, "list-type") {
            body = without_odd_keys(&String::from_utf8_lossy(&body)).into();
        }
        let mut answer = HttpResponse::new(body.into());
        *answer.status_mut() = response.status();
        *answer.headers_mut() = std::mem::take(response.headers_mut());
        Ok(answer)
    }

    /// Waits for the head of the answer as long as the connection takes parts of the body.
    async fn send(&self, mut request: Request, body: Bytes) -> Result<Response, Failure> {
        let deadline = Arc::new(Mutex::new(Instant::now() + PATIENCE));
        if request.method() != Method::GET {
            request.headers_mut().insert(CONTENT_LENGTH, HeaderValue::from(body.len()));
            *request.body_mut() = Some(in_parts(body, Arc::clone(&deadline)));
        }
        let mut response = pin!(self.0.execute(request));
        loop {
            let until = *deadline.lock();
            match timeout_at(until, &mut response).await {
                Ok(response) => return response.map_err(|error| Failure::of_client(&error)),
                Err(_) if *deadline.lock() == until => return Err(Failure::Silent),
                Err(_) => {}
            }
        }
    }
}

/// Returns a body that moves the deadline whenever a part of it is taken.
fn in_parts(mut rest: Bytes, deadline: Arc<Mutex<Instant>>) -> Body {
    let to_store = PATIENCE_PER_MIB * u32::try_from(rest.len() >> 20).unwrap_or(u32::MAX);
    Body::wrap_stream(stream::iter(std::iter::from_fn(move || {
        let part = rest.split_to(rest.len().min(PART_BYTES));
        *deadline.lock() = Instant::now() + PATIENCE + if rest.is_empty() { to_store } else { Duration::ZERO };
        (!part.is_empty()).then_some(Ok::<_, Infallible>(part))
    })))
}

/// Reads the body into one buffer of its size, which the library passes on as it is.
async fn download(response: &mut Response) -> Result<Bytes, Failure> {
    let announced = response.content_length().unwrap_or(0).min(RESERVED_BYTES);
    let mut body = Vec::with_capacity(usize::try_from(announced).unwrap_or(0));
    loop {
        match timeout(PATIENCE, response.chunk()).await.map_err(|_| Failure::Silent)? {
            Ok(Some(part)) => body.extend_from_slice(&part),
            Ok(None) => return Ok(body.into()),
            Err(error) => return Err(Failure::of_client(&error)),
        }
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

impl HttpService for Transport {
    fn call<'this: 'call, 'call>(
        &'this self,
        request: HttpRequest,
    ) -> Pin<Box<dyn Future<Output = Result<HttpResponse, HttpError>> + Send + 'call>> {
        Box::pin(async { self.exchange(request).await.map_err(Failure::into_library_error) })
    }
}
