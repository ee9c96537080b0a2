//! The HTTP/1.1 client for the admin commands, the trace exporter and the JWKS refresh.
//!
//! It sends one request per connection and follows no redirects. The caller sets the timeouts, and wraps the socket in
//! TLS if it needs to.

use std::pin::pin;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper::header::HOST;
use hyper::{Request, Response, Uri};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

pub type HttpError = Box<dyn std::error::Error + Send + Sync>;

/// Returns the URL's host, without the brackets of an IPv6 address.
pub fn host(url: &Uri) -> Result<&str, HttpError> {
    Ok(url.host().ok_or("the URL has no host")?.trim_matches(['[', ']']))
}

pub async fn connect(url: &Uri, default_port: u16) -> Result<TcpStream, HttpError> {
    let address = (host(url)?, url.port_u16().unwrap_or(default_port));
    Ok(TcpStream::connect(address).await?)
}

/// Sends `request` and reads the whole response. Fails if the body exceeds `max_body_bytes`.
///
/// An absolute URL is split into the `Host` header and the path. A request with only a path must have that header.
pub async fn send(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    mut request: Request<Bytes>,
    max_body_bytes: usize,
) -> Result<Response<Bytes>, HttpError> {
    let url = request.uri().clone();
    if let Some(authority) = url.authority() {
        request.headers_mut().insert(HOST, authority.as_str().parse()?);
        *request.uri_mut() = url.path_and_query().map_or("/", |path| path.as_str()).parse()?;
    }
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let mut response = pin!(async move {
        let (head, body) = sender.send_request(request.map(Full::new)).await?.into_parts();
        let body = Limited::new(body, max_body_bytes).collect().await?.to_bytes();
        Ok(Response::from_parts(head, body))
    });
    tokio::select! {
        biased;
        result = &mut response => result,
        // If the connection failed, hyper passes the error on to the response.
        _closed = connection => response.await,
    }
}
