//! Asks a running broker's admin port, in a process of its own and without a runtime.

use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use rustls::ClientConfig;

use super::v1::Problem;
use crate::auth::{advice, tls};
use crate::config::{HostPort, Secret};

/// How long each step may take; a container's health check gives about this much in all.
const STEP: Duration = Duration::from_secs(2);
/// How long a broker may take to begin its answer where it has nothing to wait for.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// A page longer than this is not asked for.
const MAX_ANSWER_BYTES: u64 = 64 << 20;
/// How a TLS server begins its answer to plain HTTP.
const TLS_ALERT: [u8; 2] = [0x15, 3];

/// An admin port, and what is needed to use it.
#[derive(Clone)]
pub struct AdminPort {
    /// Where to connect.
    pub address: HostPort,
    /// Set if it speaks HTTPS.
    pub tls: Option<Arc<ClientConfig>>,
    /// What is sent with each request.
    pub authorization: Option<Authorization>,
}

impl AdminPort {
    /// A port without TLS that needs no credential, by the address that it is bound to.
    #[must_use]
    pub fn open(bind: &HostPort) -> Self {
        Self { address: bind.local(), tls: None, authorization: None }
    }
}

/// A credential for HTTP.
#[derive(Debug, Clone)]
pub enum Authorization {
    /// A token.
    Bearer(Secret),
    /// A user and its password.
    Basic(String, Secret),
}

impl Authorization {
    fn header(&self) -> String {
        match self {
            Self::Bearer(token) => format!("Authorization: Bearer {}\r\n", token.expose()),
            Self::Basic(user, password) => {
                format!("Authorization: Basic {}\r\n", BASE64_STANDARD.encode(format!("{user}:{}", password.expose())))
            }
        }
    }
}

/// Why a request was not served, in one sentence.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AdminError {
    /// No admin port answers at the address.
    #[error("{0}")]
    Unreachable(String),
    /// TLS or authentication failed.
    #[error("{0}")]
    Refused(String),
}

impl AdminError {
    /// The sentence for a command that has the flag `--admin`.
    pub(crate) fn with_advice(self) -> String {
        match self {
            Self::Unreachable(why) => format!("{why}; --admin HOST:PORT says where a broker's admin port is"),
            Self::Refused(why) => why,
        }
    }
}

/// What came back.
pub(crate) struct AdminResponse {
    /// The status, as a number.
    pub(crate) status: u16,
    /// The body.
    pub(crate) body: String,
}

/// A request without a body. `patience` is how long the answer may take to begin.
///
/// # Errors
/// Why there is no answer, or that it is no answer of ours, in one sentence.
pub(crate) fn call_admin(
    port: &AdminPort,
    request: &AdminRequest<'_>,
    patience: Duration,
) -> Result<AdminResponse, AdminError> {
    if patience > RESPONSE_TIMEOUT {
        // What is to be done may take long; that nobody is there to do it is known sooner.
        call_admin(port, &AdminRequest { method: "GET", path: "/livez", operator: None }, RESPONSE_TIMEOUT)?;
    }
    let (address, patience) = (&port.address, patience.max(STEP));
    let absent =
        |error: io::Error| AdminError::Unreachable(format!("nobody answers at {address} (admin.bind): {error}"));
    let insecure = |why: String| AdminError::Refused(format!("TLS with {address}: {why}"));
    let socket = connect(address).map_err(absent)?;
    socket.set_read_timeout(Some(patience)).and_then(|()| socket.set_write_timeout(Some(STEP))).map_err(absent)?;
    let mut received = Vec::new();
    let ended = match &port.tls {
        None => exchange(socket, port, request, &mut received),
        Some(config) => {
            let stream = tls::connect_blocking(Arc::clone(config), &address.host, socket);
            exchange(stream.map_err(|error| insecure(advice::on_handshake(&error)))?, port, request, &mut received)
        }
    };
    if received.starts_with(&TLS_ALERT) {
        return Err(insecure("the port wants TLS: give --tls or --ca-file".to_owned()));
    }
    match ended.map(|()| parsed(&String::from_utf8_lossy(&received))) {
        Ok(Some(AdminResponse { status: 401, body })) => {
            let why = serde_json::from_str::<Problem>(&body).map_or(body, |problem| problem.error);
            let why = why.trim_end().trim_end_matches('.');
            Err(AdminError::Refused(format!("{address}: {why}; give --token-file, or --user and --password-file")))
        }
        Ok(Some(answer)) => Ok(answer),
        Ok(None) => Err(AdminError::Unreachable(format!("what answers at {address} is not oncelog's admin port"))),
        Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
            let seconds = patience.as_secs();
            let why = format!("{address} (admin.bind) accepted the connection and did not answer in {seconds} s");
            Err(AdminError::Unreachable(why))
        }
        Err(error) => Err(advice::on_error(&error).map_or_else(|| absent(error), insecure)),
    }
}

/// What is asked for.
pub(crate) struct AdminRequest<'a> {
    /// `GET` or `POST`.
    pub(crate) method: &'a str,
    /// The address on the port.
    pub(crate) path: &'a str,
    /// Who asks, where something is to be done.
    pub(crate) operator: Option<&'a str>,
}

fn exchange(
    mut stream: impl Read + Write,
    port: &AdminPort,
    request: &AdminRequest<'_>,
    received: &mut Vec<u8>,
) -> io::Result<()> {
    let (AdminRequest { method, path, operator }, address) = (request, &port.address);
    let mut who = operator.map(|name| format!("X-Oncelog-Operator: {name}\r\n")).unwrap_or_default();
    who.extend(port.authorization.as_ref().map(Authorization::header));
    let head =
        format!("{method} {path} HTTP/1.1\r\nHost: {address}\r\n{who}Content-Length: 0\r\nConnection: close\r\n\r\n");
    stream.write_all(head.as_bytes())?;
    stream.flush()?;
    stream.take(MAX_ANSWER_BYTES).read_to_end(received).map(drop)
}

fn connect(address: &HostPort) -> io::Result<TcpStream> {
    let mut last = io::Error::from(io::ErrorKind::AddrNotAvailable);
    for candidate in (address.host.as_str(), address.port).to_socket_addrs()? {
        match TcpStream::connect_timeout(&candidate, STEP) {
            Ok(socket) => return Ok(socket),
            Err(error) => last = error,
        }
    }
    Err(last)
}

fn parsed(answer: &str) -> Option<AdminResponse> {
    let (head, body) = answer.split_once("\r\n\r\n")?;
    let first = head.lines().next()?.strip_prefix("HTTP/1.1 ")?;
    Some(AdminResponse { status: first.split(' ').next()?.parse().ok()?, body: body.to_owned() })
}
