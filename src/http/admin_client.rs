//! The blocking client with which the `oncelog` commands call a broker's admin port.

use std::error::Error;
use std::io;
use std::net::ToSocketAddrs;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::header::{AUTHORIZATION, CONNECTION, CONTENT_LENGTH, HOST};
use hyper::{Request, Response, Version};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;
use tokio::time::{Sleep, sleep};

use oncelog_auth::{advice, tls};
use oncelog_config::{HostPort, Secret};

use super::caller::OPERATOR_HEADER;
use super::v1::Problem;

/// The connect timeout and the minimum read timeout. A container's health check allows about this much in total.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);
/// The read timeout for requests that the broker can serve without waiting.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_RESPONSE_BYTES: usize = 64 << 20;
/// The first bytes that a TLS server sends in response to plain HTTP.
const TLS_ALERT: [u8; 2] = [0x15, 3];

/// The address and credentials of an admin port.
#[derive(Clone)]
pub struct AdminPort {
    pub address: HostPort,
    pub tls: Option<Arc<ClientConfig>>,
    pub authorization: Option<Authorization>,
    /// The file whose token is sent if there is no other credential. It is read for each request, because a leader that
    /// hands over starts again, and writes another.
    pub local_token: Option<PathBuf>,
}

#[derive(Debug, Clone)]
pub enum Authorization {
    Bearer(Secret),
    /// A user and its password.
    Basic(String, Secret),
}

pub struct AdminRequest<'a> {
    pub method: &'a str,
    pub path: &'a str,
    /// The name for the audit log, which every change needs.
    pub operator: Option<&'a str>,
}

pub struct AdminResponse {
    pub status: u16,
    pub body: String,
}

impl AdminResponse {
    /// Returns the body if the request succeeded, and otherwise the broker's reason.
    pub fn success(self) -> Result<String, String> {
        let Self { status, body } = self;
        if matches!(status, 200 | 202) {
            return Ok(body);
        }
        let problem = serde_json::from_str::<Problem>(&body).map(|problem| problem.error);
        Err(problem.unwrap_or_else(|_| format!("the broker responded with {status}: {}", body.trim_end())))
    }
}

pub fn parse_body<T: DeserializeOwned>(body: &str) -> Result<T, String> {
    serde_json::from_str(body).map_err(|error| format!("cannot parse the broker's response: {error}"))
}

#[derive(Debug, thiserror::Error)]
pub enum AdminError {
    /// No admin port responds at the address.
    #[error("{0}")]
    Unreachable(String),
    /// TLS or authentication failed, or the request or the response is unusable.
    #[error("{0}")]
    Refused(String),
}

impl AdminError {
    /// Returns the message for a command that has the flag `--admin`.
    pub fn with_advice(self) -> String {
        match self {
            Self::Unreachable(why) => format!("{why}; --admin HOST:PORT says where a broker's admin port is"),
            Self::Refused(why) => why,
        }
    }
}

/// Sends a request without a body. `timeout` applies to each read. This function blocks on its own runtime, so it must
/// not be called from async code.
pub fn call_admin(
    port: &AdminPort,
    request: &AdminRequest<'_>,
    timeout: Duration,
) -> Result<AdminResponse, AdminError> {
    if timeout > RESPONSE_TIMEOUT {
        // A quick request detects an unresponsive broker without waiting for the long timeout.
        call_admin(port, &AdminRequest { method: "GET", path: "/livez", operator: None }, RESPONSE_TIMEOUT)?;
    }
    let request = port.build(request).map_err(|error| AdminError::Refused(format!("invalid request: {error}")))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| port.unreachable(&error))?;
    let response = runtime.block_on(port.send(request, timeout.max(STEP_TIMEOUT)))?;
    if response.version() != Version::HTTP_11 {
        return Err(port.wrong_service());
    }
    let status = response.status().as_u16();
    let body = String::from_utf8_lossy(response.body()).into_owned();
    if status == 401 {
        let why = serde_json::from_str::<Problem>(&body).map_or(body, |problem| problem.error);
        let address = &port.address;
        let why = why.trim_end().trim_end_matches('.');
        if let Some(unreadable) = port.unreadable_token() {
            return Err(AdminError::Refused(format!(
                "{address}: {why}, and {unreadable}; run the command as the broker's user, or give --token-file, or \
                 --user and --password-file"
            )));
        }
        return Err(AdminError::Refused(format!(
            "{address}: {why}; give --token-file, or --user and --password-file. The broker's own user needs neither if it \
             gives the broker's --config or --data-dir in place of --admin"
        )));
    }
    Ok(AdminResponse { status, body })
}

/// The socket is the caller's, which needs its first bytes to tell a port that wants TLS from another service.
async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Bytes>,
) -> Result<Response<Bytes>, Box<dyn Error + Send + Sync>> {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let mut response = std::pin::pin!(async move {
        let (head, body) = sender.send_request(request.map(Full::new)).await?.into_parts();
        let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await?.to_bytes();
        Ok(Response::from_parts(head, body))
    });
    tokio::select! {
        biased;
        result = &mut response => result,
        // If the connection failed, hyper passes the error on to the response.
        _closed = connection => response.await,
    }
}

impl AdminPort {
    /// Describes a port without TLS or authentication, given the address that it is bound to.
    pub fn open(bind: &HostPort) -> Self {
        Self { address: bind.local(), tls: None, authorization: None, local_token: None }
    }

    /// Returns why the local token was not sent, unless there is none.
    fn unreadable_token(&self) -> Option<String> {
        let path = self.local_token.as_ref().filter(|_| self.authorization.is_none())?;
        Secret::from_file(path).err().filter(|_| !matches!(path.try_exists(), Ok(false)))
    }

    fn build(&self, request: &AdminRequest<'_>) -> hyper::http::Result<Request<Bytes>> {
        let mut builder = Request::builder().method(request.method).uri(request.path);
        builder = builder.header(HOST, self.address.to_string()).header(CONTENT_LENGTH, 0).header(CONNECTION, "close");
        if let Some(operator) = request.operator {
            builder = builder.header(OPERATOR_HEADER, operator);
        }
        // An unsecured broker needs no token, so a file that cannot be read matters only after a 401.
        let local = || Secret::from_file(self.local_token.as_ref()?).ok().map(Authorization::Bearer);
        let credential = match self.authorization.clone().or_else(local) {
            None => return builder.body(Bytes::new()),
            Some(Authorization::Bearer(token)) => format!("Bearer {}", token.expose()),
            Some(Authorization::Basic(user, password)) => {
                format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{}", password.expose())))
            }
        };
        builder.header(AUTHORIZATION, credential).body(Bytes::new())
    }

    async fn send(&self, request: Request<Bytes>, timeout: Duration) -> Result<Response<Bytes>, AdminError> {
        let (socket, writer) = self.connect().await.map_err(|error| self.unreachable(&error))?.into_split();
        let mut reader = TimedReader { socket, timeout, timer: Box::pin(sleep(timeout)), first_bytes: Vec::new() };
        let stream = tokio::io::join(&mut reader, writer);
        let result = match &self.tls {
            None => exchange(stream, request).await,
            Some(config) => {
                let stream = tls::connect(Arc::clone(config), &self.address.host, stream).await;
                let stream = stream.map_err(|error| self.tls_error(&advice::on_handshake(&error)))?;
                exchange(stream, request).await
            }
        };
        if self.tls.is_none() && reader.first_bytes == TLS_ALERT {
            return Err(self.tls_error("the port wants TLS: give --tls or --ca-file"));
        }
        result.map_err(|error| self.explain(&*error, timeout))
    }

    /// Tries each address of the host with its own timeout, so that a silent one does not hide the next.
    async fn connect(&self) -> io::Result<TcpStream> {
        let mut last = io::Error::from(io::ErrorKind::AddrNotAvailable);
        for candidate in (self.address.host.as_str(), self.address.port).to_socket_addrs()? {
            last = match tokio::time::timeout(STEP_TIMEOUT, TcpStream::connect(candidate)).await {
                Ok(Ok(socket)) => return Ok(socket),
                Ok(Err(error)) => error,
                Err(_) => io::Error::new(io::ErrorKind::TimedOut, "connection timed out"),
            };
        }
        Err(last)
    }

    fn explain(&self, error: &(dyn Error + 'static), timeout: Duration) -> AdminError {
        let address = &self.address;
        let seconds = timeout.as_secs();
        let mut causes = std::iter::successors(Some(error), |&error| error.source());
        match causes.find_map(|cause| cause.downcast_ref::<io::Error>()) {
            Some(cause) if cause.kind() == io::ErrorKind::TimedOut => AdminError::Unreachable(format!(
                "{address} (admin.bind) accepted the connection and did not respond in {seconds} s"
            )),
            Some(cause) => advice::on_error(cause).map_or_else(|| self.unreachable(cause), |why| self.tls_error(&why)),
            None if error.is::<LengthLimitError>() => AdminError::Refused(format!("{address}: response too large")),
            None => self.wrong_service(),
        }
    }

    fn unreachable(&self, error: &io::Error) -> AdminError {
        AdminError::Unreachable(format!("cannot connect to {} (admin.bind): {error}", self.address))
    }

    fn tls_error(&self, why: &str) -> AdminError {
        AdminError::Refused(format!("TLS with {}: {why}", self.address))
    }

    pub(super) fn wrong_service(&self) -> AdminError {
        AdminError::Unreachable(format!("the service at {} is not oncelog's admin port", self.address))
    }
}

/// Fails a read after `timeout` without data. It also keeps the first bytes, because hyper's parse error does not show
/// whether they were a TLS alert.
struct TimedReader {
    socket: OwnedReadHalf,
    timeout: Duration,
    timer: Pin<Box<Sleep>>,
    first_bytes: Vec<u8>,
}

impl AsyncRead for TimedReader {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { socket, timeout, timer, first_bytes } = self.get_mut();
        let before = buffer.filled().len();
        if Pin::new(socket).poll_read(context, buffer)?.is_pending() {
            return timer.as_mut().poll(context).map(|()| Err(io::ErrorKind::TimedOut.into()));
        }
        timer.set(sleep(*timeout));
        first_bytes.extend(buffer.filled().iter().skip(before).take(TLS_ALERT.len() - first_bytes.len()));
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    use super::*;

    /// Calls a mock server that reads one request head, sends `response` and closes the connection.
    fn call_mock(response: &'static [u8]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = AdminPort::open(&HostPort::new("127.0.0.1", listener.local_addr().unwrap().port()));
        let server = std::thread::spawn(move || {
            let (mut socket, _) = listener.accept().unwrap();
            let lines = BufReader::new(&socket).lines().map(Result::unwrap);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            socket.write_all(response).unwrap();
            head.join("\n")
        });
        let request = AdminRequest { method: "POST", path: "/a%2Fb?c=1", operator: Some("zoë") };
        let result = call_admin(&port, &request, RESPONSE_TIMEOUT);
        let head = server.join().unwrap();
        assert!(head.starts_with("POST /a%2Fb?c=1 HTTP/1.1\n") && head.contains("x-oncelog-operator: zoë"), "{head}");
        result.map_or_else(|error| error.to_string(), |response| format!("{} {}", response.status, response.body))
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the file that a broker would have written")]
    fn the_local_token_is_read_for_each_request() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let port = AdminPort { local_token: Some(file.path().into()), ..AdminPort::open(&HostPort::new("::1", 1)) };
        for token in ["first", "second"] {
            std::fs::write(file.path(), token).unwrap();
            let request = port.build(&AdminRequest { method: "GET", path: "/", operator: None }).unwrap();
            assert_eq!(request.headers()[AUTHORIZATION], format!("Bearer {token}"));
        }
    }

    #[test]
    fn responses_are_returned_or_explained() {
        for (response, expected) in [
            (&b"HTTP/1.1 409 Conflict\r\nContent-Length: 4\r\n\r\nbusy"[..], "409 busy"),
            (b"HTTP/1.1 401 Unauthorized\r\n\r\n{\"error\":\"wrong.\"}", "wrong; give --token-file"),
            (b"\x15\x03\x03\x00\x02\x02\x32", "give --tls or --ca-file"),
            (b"HTTP/1.0 200 OK\r\n\r\n", "is not oncelog's admin port"),
            (b"not HTTP\r\n", "is not oncelog's admin port"),
            (b"", "is not oncelog's admin port"),
        ] {
            let result = call_mock(response);
            assert!(result.contains(expected), "{expected}: {result}");
        }
    }
}
