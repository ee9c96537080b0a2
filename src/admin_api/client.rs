//! The blocking client with which the `oncelog` commands call a broker's admin port.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use reqwest::header::CONTENT_LENGTH;
use reqwest::{Client, Method, RequestBuilder, Version};
use rustls::ClientConfig;
use serde::de::DeserializeOwned;

use oncelog_auth::{advice, causes, tls, web};
use oncelog_config::{HostPort, Secret};

use crate::{ErrorBody, OPERATOR_HEADER};

/// The shortest timeout for connecting and for a read. A container's health check allows about this much in total.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);
/// The read timeout for requests that the broker can serve without waiting.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// The address and credentials of an admin port.
#[derive(Clone)]
pub struct AdminEndpoint {
    pub address: HostPort,
    pub tls: Option<Arc<ClientConfig>>,
    pub authorization: Option<AdminAuthorization>,
    /// The file whose token is sent if there is no other credential. It is read for each request, because a leader that
    /// hands over starts again, and writes another.
    pub local_token: Option<PathBuf>,
}

#[derive(Debug, Clone)]
pub enum AdminAuthorization {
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
        let problem = serde_json::from_str::<ErrorBody>(&body).map(|problem| problem.error);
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
    port: &AdminEndpoint,
    request: &AdminRequest<'_>,
    timeout: Duration,
) -> Result<AdminResponse, AdminError> {
    if timeout > RESPONSE_TIMEOUT {
        // A quick request detects an unresponsive broker without waiting for the long timeout.
        call_admin(port, &AdminRequest { method: "GET", path: "/livez", operator: None }, RESPONSE_TIMEOUT)?;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| port.unreachable(&error))?;
    let AdminResponse { status, body } = runtime.block_on(Box::pin(port.send(request, timeout.max(STEP_TIMEOUT))))?;
    if status == 401 {
        let why = serde_json::from_str::<ErrorBody>(&body).map_or(body, |problem| problem.error);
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

impl AdminEndpoint {
    /// Describes a port without TLS or authentication, given the address that it is bound to.
    pub fn open(bind: &HostPort) -> Self {
        Self { address: bind.local(), tls: None, authorization: None, local_token: None }
    }

    /// Returns why the local token was not sent, unless there is none.
    fn unreadable_token(&self) -> Option<String> {
        let path = self.local_token.as_ref().filter(|_| self.authorization.is_none())?;
        Secret::from_file(path).err().filter(|_| !matches!(path.try_exists(), Ok(false)))
    }

    /// Requests `/readyz`. Returns the body, including warnings, if the broker is ready, and otherwise the reason.
    pub fn check_ready(&self) -> Result<String, String> {
        if self.address.port == 0 {
            return Err("admin.bind has port 0, so the actual port is unknown: set a fixed port".to_owned());
        }
        let request = AdminRequest { method: "GET", path: "/readyz", operator: None };
        let response = call_admin(self, &request, Duration::ZERO).map_err(|why| why.to_string())?;
        match response.status {
            200 => Ok(response.body),
            403 | 503 => Err(response.body.trim_end().replace("\n- ", "; ")),
            _ => Err(self.wrong_service("").to_string()),
        }
    }

    fn build(&self, client: &Client, request: &AdminRequest<'_>) -> RequestBuilder {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        // A URL drops the segments `.` and `..` even if they are encoded, and a transactional id may be one of them.
        let keep =
            |segment| if ["%2E", "%2E%2E"].contains(&segment) { [segment, ";"].concat() } else { segment.into() };
        let path = request.path.split('/').map(keep).collect::<Vec<String>>().join("/");
        let method = if request.method == "POST" { Method::POST } else { Method::GET };
        let mut builder =
            client.request(method, format!("{scheme}://{}{path}", self.address)).header(CONTENT_LENGTH, 0);
        if let Some(operator) = request.operator {
            builder = builder.header(OPERATOR_HEADER, operator);
        }
        // An unsecured broker needs no token, so a file that cannot be read matters only after a 401.
        let local = || Secret::from_file(self.local_token.as_ref()?).ok().map(AdminAuthorization::Bearer);
        match self.authorization.clone().or_else(local) {
            None => builder,
            Some(AdminAuthorization::Bearer(token)) => builder.bearer_auth(token.expose()),
            Some(AdminAuthorization::Basic(user, password)) => builder.basic_auth(user, Some(password.expose())),
        }
    }

    async fn send(&self, request: &AdminRequest<'_>, timeout: Duration) -> Result<AdminResponse, AdminError> {
        let config = self.tls.clone().map_or_else(tls::trusting_nobody, Ok).map_err(AdminError::Refused)?;
        let client = web::builder(config).connect_timeout(timeout.min(RESPONSE_TIMEOUT)).read_timeout(timeout).build();
        let client = client.map_err(|error| self.explain(&error, timeout))?;
        let response = self.build(&client, request).send().await.map_err(|error| self.explain(&error, timeout))?;
        if response.version() != Version::HTTP_11 {
            return Err(self.wrong_service(""));
        }
        let status = response.status().as_u16();
        let body = web::body(response, MAX_RESPONSE_BYTES).await.map_err(|why| self.unreachable(&why))?;
        let body = body.ok_or_else(|| AdminError::Refused(format!("{}: response too large", self.address)))?;
        Ok(AdminResponse { status, body: String::from_utf8_lossy(&body).into_owned() })
    }

    fn explain(&self, error: &reqwest::Error, timeout: Duration) -> AdminError {
        let address = &self.address;
        let of_socket = || causes(error).filter_map(|cause| cause.downcast_ref::<io::Error>());
        // While connecting, only a handshake reads.
        let unanswered = of_socket().find(|cause| error.is_connect() && cause.kind() == io::ErrorKind::UnexpectedEof);
        if let Some(why) = of_socket().find_map(advice::on_error).or_else(|| unanswered.map(advice::on_handshake)) {
            AdminError::Refused(format!("TLS with {address}: {why}"))
        } else if error.is_builder() {
            AdminError::Refused(format!("invalid request: {}", web::explain(error)))
        } else if error.is_timeout() && !error.is_connect() {
            let seconds = timeout.as_secs();
            AdminError::Unreachable(format!(
                "{address} (admin.bind) accepted the connection and did not respond in {seconds} s"
            ))
        } else if of_socket().next().is_some() || error.is_connect() {
            self.unreachable(&web::explain(error))
        } else {
            self.wrong_service(if self.tls.is_none() { ", or the port wants TLS: give --tls or --ca-file" } else { "" })
        }
    }

    fn unreachable(&self, error: &dyn std::fmt::Display) -> AdminError {
        AdminError::Unreachable(format!("cannot connect to {} (admin.bind): {error}", self.address))
    }

    fn wrong_service(&self, doubt: &str) -> AdminError {
        AdminError::Unreachable(format!("the service at {} is not oncelog's admin port{doubt}", self.address))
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
        let port = AdminEndpoint::open(&HostPort::new("127.0.0.1", listener.local_addr().unwrap().port()));
        let server = std::thread::spawn(move || {
            let (mut socket, _) = listener.accept().unwrap();
            let lines = BufReader::new(&socket).lines().map(Result::unwrap);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            socket.write_all(response).unwrap();
            head.join("\n")
        });
        let request = AdminRequest { method: "POST", path: "/%2E%2E/a%2Fb?c=1", operator: Some("zoë") };
        let result = call_admin(&port, &request, RESPONSE_TIMEOUT);
        let head = server.join().unwrap();
        assert!(
            head.starts_with("POST /%2E%2E;/a%2Fb?c=1 HTTP/1.1\n") && head.contains("x-oncelog-operator: zoë"),
            "{head}"
        );
        result.map_or_else(|error| error.to_string(), |response| format!("{} {}", response.status, response.body))
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the file that a broker would have written")]
    fn the_local_token_is_read_for_each_request() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let port =
            AdminEndpoint { local_token: Some(file.path().into()), ..AdminEndpoint::open(&HostPort::new("::1", 1)) };
        for token in ["first", "second"] {
            std::fs::write(file.path(), token).unwrap();
            let client = web::builder(tls::trusting_nobody().unwrap()).build().unwrap();
            let request =
                port.build(&client, &AdminRequest { method: "GET", path: "/", operator: None }).build().unwrap();
            assert_eq!(request.headers()["authorization"], format!("Bearer {token}"));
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
