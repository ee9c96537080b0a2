//! A connection to one broker, with framing, version negotiation and re-authentication.

use std::fmt::Display;
use std::io;
use std::ops::RangeInclusive;
use std::pin::{Pin, pin};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{ApiVersionsRequest, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, sleep_until, timeout};

use oncelog_auth::advice;
use oncelog_engine::SortedMap;
use oncelog_wire::Api;

use super::{ClientError, SaslLogin};

const MAX_RESPONSE_BYTES: usize = 32 << 20;

/// A boxed future is compiled once. Any other would be compiled into every type of request that awaits it.
pub(super) type Boxed<'a, T> = Pin<Box<dyn Future<Output = Result<T, ClientError>> + Send + 'a>>;

/// A byte stream to a broker, with or without TLS.
pub trait BrokerStream: AsyncRead + AsyncWrite + Unpin + Send + Sync {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + Sync> BrokerStream for S {}

/// The authentication state of a connection.
enum AuthState {
    /// Only ApiVersions has succeeded, which needs no authentication.
    Untried,
    Accepted,
    /// It must authenticate again from this time on (KIP-368).
    Until(Instant, SaslLogin),
}

/// A connection to a broker whose API versions are known.
pub struct BrokerConnection {
    stream: Box<dyn BrokerStream>,
    client_id: StrBytes,
    next_id: i32,
    request_timeout: Duration,
    /// The lowest and the highest version, by API key.
    served: SortedMap<i16, (i16, i16)>,
    auth: AuthState,
    /// The broker reads no request before this time, because of a quota (KIP-219).
    muted_until: Option<Instant>,
}

impl BrokerConnection {
    /// Requests the broker's API versions. `request_timeout` limits the wait for each response.
    pub async fn open(
        stream: Box<dyn BrokerStream>,
        client_id: &str,
        request_timeout: Duration,
    ) -> Result<Self, ClientError> {
        let client_id = StrBytes::from_string(client_id.to_owned());
        let served = SortedMap::new();
        let auth = AuthState::Untried;
        let mut connection = Self { stream, client_id, next_id: 1, request_timeout, served, auth, muted_until: None };
        // Every broker supports version 0.
        let response = connection.exchange(0, &ApiVersionsRequest::default()).await?;
        if response.error_code != 0 {
            return Err(ClientError::Refused { what: named::<ApiVersionsRequest>(), code: response.error_code });
        }
        let rows = response.api_keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version)));
        connection.served = rows.collect();
        Ok(connection)
    }

    /// Authenticates with SASL. Later calls re-authenticate before the session expires.
    pub async fn log_in(&mut self, login: SaslLogin) -> Result<(), ClientError> {
        // The broker refuses to renew a short session in its first half, which it counts from its response.
        let renewal = login.authenticate(self).await?.and_then(|lifetime| Instant::now().checked_add(lifetime / 5 * 3));
        self.auth = renewal.map_or(AuthState::Accepted, |at| AuthState::Until(at, login));
        Ok(())
    }

    /// Records that the broker has accepted this client before, so a broken connection does not point to missing SASL.
    pub(super) fn expect_acceptance(&mut self) {
        if matches!(self.auth, AuthState::Untried) {
            self.auth = AuthState::Accepted;
        }
    }

    /// Delays the next request, whose timeout would otherwise include the throttle time.
    pub(super) fn mute(&mut self, throttle_time_ms: i32) {
        let pause = u64::try_from(throttle_time_ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis);
        self.muted_until = pause.map(|pause| Instant::now() + pause);
    }

    /// Returns whether the broker supports any version of this request.
    pub(super) fn serves<R: Request>(&self) -> bool {
        self.served.contains_key(&R::KEY)
    }

    /// Sends a request in the highest of `versions` that the broker supports. The caller must check the error codes in
    /// the response. After an `Err` the connection is unusable.
    pub async fn call<R: Request>(
        &mut self,
        versions: RangeInclusive<i16>,
        request: &R,
    ) -> Result<R::Response, ClientError> {
        let is_first = self.renew_session().await?;
        let response = self.call_unchecked(versions, request).await;
        if is_first { response.map_err(perhaps_unauthenticated) } else { response }
    }

    /// Authenticates again if that is due. Returns whether the next request is the first that needs authentication.
    fn renew_session(&mut self) -> Boxed<'_, bool> {
        Box::pin(async move {
            match &self.auth {
                AuthState::Until(at, login) if *at <= Instant::now() => self.log_in(login.clone()).await?,
                AuthState::Until(..) | AuthState::Accepted => {}
                AuthState::Untried => {
                    self.auth = AuthState::Accepted;
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }

    /// Works like [`Self::call`], but ignores the authentication state.
    pub(super) async fn call_unchecked<R: Request>(
        &mut self,
        versions: RangeInclusive<i16>,
        request: &R,
    ) -> Result<R::Response, ClientError> {
        self.exchange(self.version_of(R::KEY, named::<R>(), versions)?, request).await
    }

    fn version_of(&self, key: i16, what: &'static str, versions: RangeInclusive<i16>) -> Result<i16, ClientError> {
        let (lowest, highest) = self.served.get(&key).copied().unwrap_or((0, -1));
        let version = highest.min(*versions.end());
        if version < lowest || !versions.contains(&version) {
            let (from, to) = versions.into_inner();
            let why = format!("the broker serves versions {lowest} to {highest}, this client supports {from} to {to}");
            return Err(ClientError::protocol(what, why));
        }
        Ok(version)
    }

    async fn exchange<R: Request>(&mut self, version: i16, request: &R) -> Result<R::Response, ClientError> {
        let mut body = self.send(version, request)?.await?;
        R::Response::decode(&mut body, version).map_err(|error| unreadable(named::<R>(), &error))
    }

    fn send<R: Request>(&mut self, version: i16, request: &R) -> Result<Boxed<'_, Bytes>, ClientError> {
        let what = named::<R>();
        let id = self.next_id;
        let frame = framed(&self.next_header(R::KEY, version), R::header_version(version), &|bytes| {
            request.encode(bytes, version).map_err(|error| error.to_string())
        });
        let frame = frame.map_err(|why| ClientError::protocol(what, why))?;
        Ok(self.round_trip(what, frame, id, R::Response::header_version(version)))
    }

    fn next_header(&mut self, key: i16, version: i16) -> RequestHeader {
        let id = self.next_id;
        self.next_id = id.wrapping_add(1);
        RequestHeader::default()
            .with_request_api_key(key)
            .with_request_api_version(version)
            .with_correlation_id(id)
            .with_client_id(Some(self.client_id.clone()))
    }

    /// Sends a frame and returns the body of its response.
    fn round_trip(&mut self, what: &'static str, frame: BytesMut, id: i32, header_version: i16) -> Boxed<'_, Bytes> {
        Box::pin(async move {
            if let Some(end) = self.muted_until.take() {
                sleep_until(end).await;
            }
            let request_timeout = self.request_timeout;
            let pending = within_running_time(request_timeout, async {
                let sent = async {
                    self.stream.write_all(&frame).await?;
                    self.stream.flush().await
                };
                let sent = sent.await;
                // After a failed write, a TLS alert with the reason may still be readable.
                let response = read_frame(&mut self.stream).await?;
                sent.map(|()| response)
            });
            let mut response = match pending.await {
                None => return Err(ClientError::TimedOut { what, after: request_timeout }),
                Some(Err(error)) => return Err(classify_io_error(what, error)),
                Some(Ok(response)) => response,
            };
            let header = ResponseHeader::decode(&mut response, header_version);
            if header.map_err(|error| unreadable(what, &error))?.correlation_id != id {
                return Err(ClientError::protocol(what, "the response has the wrong correlation id"));
            }
            Ok(response)
        })
    }
}

/// Waits in ten parts. While the process is suspended, as by Ctrl-Z, only one of them runs out.
async fn within_running_time<T>(limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    let mut work = pin!(work);
    for _ in 0..10 {
        if let Ok(done) = timeout(limit / 10, &mut work).await {
            return Some(done);
        }
    }
    None
}

pub(super) fn unreadable(what: &'static str, error: &dyn Display) -> ClientError {
    ClientError::protocol(what, format!("the response cannot be decoded: {error}"))
}

fn classify_io_error(what: &'static str, error: io::Error) -> ClientError {
    if let Some(why) = advice::on_error(&error) {
        return ClientError::Tls(why);
    }
    match error.downcast::<ClientError>() {
        Ok(failure) => failure,
        Err(error) if error.kind() == io::ErrorKind::InvalidData => ClientError::protocol(what, error.to_string()),
        Err(error) => ClientError::Disconnected { what, error },
    }
}

/// A SASL listener closes the connection at the first request that needs authentication, and gives no reason.
fn perhaps_unauthenticated(failure: ClientError) -> ClientError {
    let ClientError::Disconnected { what, .. } = failure else { return failure };
    ClientError::Sasl(format!(
        "the connection broke at {what}, which happens if clients must authenticate: give --user or --token-file. A \
         cluster's broker also closes connections while it has no database"
    ))
}

/// Kafka's name for a request.
pub(super) fn named<R: Request>() -> &'static str {
    Api::from_key(R::KEY).map_or("a request", Api::name)
}

fn framed(
    header: &RequestHeader,
    header_version: i16,
    body: &dyn Fn(&mut BytesMut) -> Result<(), String>,
) -> Result<BytesMut, String> {
    let mut frame = BytesMut::new();
    frame.put_i32(0);
    header.encode(&mut frame, header_version).map_err(|error| error.to_string())?;
    body(&mut frame)?;
    let length = i32::try_from(frame.len().saturating_sub(4)).map_err(|error| error.to_string())?;
    if let Some(prefix) = frame.get_mut(..4) {
        prefix.copy_from_slice(&length.to_be_bytes());
    }
    Ok(frame)
}

async fn read_frame(stream: &mut impl BrokerStream) -> io::Result<Bytes> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).await?;
    let invalid = |why: &str| Err(io::Error::new(io::ErrorKind::InvalidData, why));
    if &length == b"HTTP" {
        return invalid("the server speaks HTTP, not Kafka's protocol: is it the admin port?");
    }
    if length.starts_with(&[0x15, 3]) {
        return Err(io::Error::other(ClientError::Tls("the listener wants TLS: give --tls or --ca-file".to_owned())));
    }
    let length = usize::try_from((&length[..]).get_i32()).unwrap_or(usize::MAX);
    if length > MAX_RESPONSE_BYTES {
        return invalid("the server does not speak Kafka's protocol");
    }
    let mut frame = vec![0; length];
    stream.read_exact(&mut frame).await?;
    Ok(Bytes::from(frame))
}
