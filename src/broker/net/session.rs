//! The SASL state of one connection, for authentication and re-authentication (KIP-368).

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use oncelog_auth::{AuthError, SaslAuthenticator, SaslExchange, SaslIdentity, SaslStep};
use oncelog_config::{Mechanism, SecurityProtocol};
use oncelog_engine::Refusal;
use oncelog_engine::access::Principal;
use oncelog_metrics::{AuthenticationResult, CredentialKind};
use oncelog_wire::{Api, sasl};

use super::close::ConnectionDenial;
use super::listener::NetworkState;
use crate::api::service::IncomingRequest;

/// The minimum time between two re-authentications (S-816). It is capped at half the session's lifetime.
const RENEWAL_PAUSE: Duration = Duration::from_secs(1);
/// Clients convert a lifetime to nanoseconds or to 32-bit milliseconds, which a long-lived token would overflow.
const LONGEST_SESSION: Duration = Duration::from_millis(i32::MAX as u64);

/// The SASL settings of a listener.
pub struct ListenerSasl {
    /// The listener's protocol, for the log.
    pub protocol: SecurityProtocol,
    pub mechanisms: Vec<Mechanism>,
    pub authenticator: Arc<SaslAuthenticator>,
    /// The maximum lifetime of a session.
    pub max_lifetime: Option<Duration>,
    /// The delay before the response to a wrong credential.
    pub failure_delay: Duration,
}

pub(super) struct SaslSession<'a> {
    sasl: &'a ListenerSasl,
    net: &'a NetworkState,
    address: SocketAddr,
    state: State,
    /// The last authentication that succeeded.
    current: Option<SessionIdentity>,
}

enum State {
    New,
    Exchanging(Mechanism, SaslExchange),
    /// The next message is answered with this failure.
    Failing(ConnectionDenial),
    Authenticated,
    Closed,
}

struct SessionIdentity {
    principal: Principal,
    mechanism: Mechanism,
    expires: Option<Instant>,
    renewable_from: Instant,
}

/// A response body, and the reason to close the connection after it, if any.
pub(super) type SaslResponse = (Bytes, Option<ConnectionDenial>);

impl<'a> SaslSession<'a> {
    pub(super) const fn new(sasl: &'a ListenerSasl, net: &'a NetworkState, address: SocketAddr) -> Self {
        Self { sasl, net, address, state: State::New, current: None }
    }

    pub(super) fn principal(&self) -> Option<&Principal> {
        self.current.as_ref().map(|current| &current.principal)
    }

    pub(super) fn mechanism(&self) -> Option<Mechanism> {
        self.current.as_ref().map(|current| current.mechanism)
    }

    /// Takes a failure that the client has not acknowledged yet. Some clients disconnect instead of acknowledging.
    pub(super) fn take_failure(&mut self) -> Option<ConnectionDenial> {
        if let State::Failing(denial) = std::mem::replace(&mut self.state, State::Closed) { Some(denial) } else { None }
    }

    /// Whether the session handles this API itself.
    pub(super) const fn handles(api: Api) -> bool {
        matches!(api, Api::SaslHandshake | Api::SaslAuthenticate)
    }

    /// Checks that the session's state allows this request. Every request on a SASL listener is checked here.
    pub(super) fn admit(&self, api: Api, length: usize) -> Result<(), ConnectionDenial> {
        if Self::handles(api) && length > self.net.limits.config.max_unauthenticated_bytes {
            return Err(ConnectionDenial::LongFrame(length));
        }
        let is_live = |current: &SessionIdentity| current.expires.is_none_or(|end| Instant::now() < end);
        match self.state {
            State::New if matches!(api, Api::ApiVersions | Api::SaslHandshake) => Ok(()),
            State::New => Err(ConnectionDenial::Unauthenticated { api, protocol: self.sasl.protocol }),
            State::Exchanging(..) | State::Failing(_) if api == Api::SaslAuthenticate => Ok(()),
            State::Exchanging(..) | State::Failing(_) | State::Closed => Err(ConnectionDenial::OutOfOrder(api)),
            State::Authenticated if api == Api::SaslHandshake || self.current.as_ref().is_some_and(is_live) => Ok(()),
            State::Authenticated => Err(ConnectionDenial::Expired),
        }
    }

    /// Handles a SaslHandshake or SaslAuthenticate request that `admit` has accepted.
    pub(super) async fn respond(&mut self, request: IncomingRequest) -> Result<SaslResponse, ConnectionDenial> {
        let IncomingRequest { api, version, body, .. } = request;
        let response = if api == Api::SaslHandshake {
            self.handshake(version, body)
        } else {
            self.authenticate(version, body).await.transpose()?
        };
        response.ok_or(ConnectionDenial::OutOfOrder(api))
    }

    fn handshake(&mut self, version: i16, body: Bytes) -> Option<SaslResponse> {
        let name = sasl::mechanism(version, body)?;
        if let Some(current) = &self.current
            && (version == 0 || current.expires.is_none() || Instant::now() < current.renewable_from)
        {
            let expired = self.admit(Api::SaslAuthenticate, 0).err();
            return Some((sasl::handshake(Some(Refusal::IllegalSaslState), [])?, expired));
        }
        let offered = self.sasl.mechanisms.iter().map(|mechanism| mechanism.as_str());
        let Some(&mechanism) = self.sasl.mechanisms.iter().find(|mechanism| mechanism.as_str() == name) else {
            self.state = State::Closed;
            return Some((
                sasl::handshake(Some(Refusal::UnsupportedSaslMechanism), offered)?,
                Some(ConnectionDenial::Mechanism(name)),
            ));
        };
        self.state = if self.current.as_ref().is_some_and(|current| current.mechanism != mechanism) {
            self.count(mechanism, AuthenticationResult::Failed);
            State::Failing(ConnectionDenial::Changed("mechanisms"))
        } else {
            State::Exchanging(mechanism, SaslExchange::new(mechanism))
        };
        Some((sasl::handshake(None, offered)?, None))
    }

    /// After an `Err`, the connection closes without a response.
    async fn authenticate(&mut self, version: i16, body: Bytes) -> Option<Result<SaslResponse, ConnectionDenial>> {
        if matches!(self.state, State::Authenticated) {
            let why = "This connection is authenticated already.".to_owned();
            return Some(Ok((sasl::refused(version, Refusal::IllegalSaslState, why)?, None)));
        }
        let denial = match self.exchange(&sasl::message(version, body)?).await {
            Ok((message, lifetime_ms)) => return Some(Ok((sasl::accepted(version, message, lifetime_ms)?, None))),
            Err(ConnectionDenial::NoKeys) => return Some(Err(ConnectionDenial::NoKeys)),
            Err(denial) => denial,
        };
        let why = if let ConnectionDenial::Failed { mechanism, failure } = &denial {
            failure.for_client(*mechanism)
        } else {
            format!("Authentication failed: {denial}")
        };
        Some(Ok((sasl::refused(version, Refusal::SaslAuthenticationFailed, why)?, Some(denial))))
    }

    /// Processes a client message. Returns the server's message, and the session's lifetime in milliseconds or 0.
    pub(super) async fn exchange(&mut self, message: &[u8]) -> Result<(Vec<u8>, i64), ConnectionDenial> {
        let (mechanism, exchange) = match std::mem::replace(&mut self.state, State::Closed) {
            State::Exchanging(mechanism, exchange) => (mechanism, exchange),
            State::Failing(denial) => return Err(denial),
            State::New | State::Authenticated | State::Closed => {
                return Err(ConnectionDenial::OutOfOrder(Api::SaslAuthenticate));
            }
        };
        // The delay runs from before the check, so it also hides how long the check took.
        let delay = tokio::time::sleep(self.sasl.failure_delay);
        let failed = match self.sasl.authenticator.step(exchange, message, self.address.ip()).await {
            Ok(SaslStep::Challenge(exchange, challenge)) => {
                self.state = State::Exchanging(mechanism, exchange);
                return Ok((challenge, 0));
            }
            Ok(SaslStep::Done(identity, last)) if self.principal().is_none_or(|known| *known == identity.principal) => {
                return Ok((last, self.complete(mechanism, identity)));
            }
            Ok(SaslStep::Done(..)) => Err(ConnectionDenial::Changed("principals")),
            Ok(SaslStep::Rejected(failure, notice)) => {
                self.state = State::Failing(ConnectionDenial::Failed { mechanism, failure });
                Ok((notice, 0))
            }
            Err(AuthError::NoKeys) => return Err(ConnectionDenial::NoKeys),
            Err(failure) => Err(ConnectionDenial::Failed { mechanism, failure }),
        };
        self.count(mechanism, AuthenticationResult::Failed);
        delay.await;
        failed
    }

    fn complete(&mut self, mechanism: Mechanism, SaslIdentity { principal, lifetime }: SaslIdentity) -> i64 {
        let lifetime = lifetime.into_iter().chain(self.sasl.max_lifetime).min().map(|time| time.min(LONGEST_SESSION));
        let (result, pause) = match self.current {
            None => (AuthenticationResult::Succeeded, Duration::ZERO),
            Some(_) => (AuthenticationResult::Reauthenticated, RENEWAL_PAUSE.min(lifetime.unwrap_or_default() / 2)),
        };
        self.count(mechanism, result);
        tracing::debug!(address = %self.address, principal = principal.as_str(), mechanism = mechanism.as_str(), "authenticated");
        let now = Instant::now();
        self.current = Some(SessionIdentity {
            principal,
            mechanism,
            expires: lifetime.map(|time| now + time),
            renewable_from: now + pause,
        });
        self.state = State::Authenticated;
        lifetime.map_or(0, |time| i64::try_from(time.as_millis()).unwrap_or(i64::MAX))
    }

    fn count(&self, mechanism: Mechanism, result: AuthenticationResult) {
        let credential = match mechanism {
            Mechanism::Plain => CredentialKind::Plain,
            Mechanism::ScramSha256 => CredentialKind::ScramSha256,
            Mechanism::ScramSha512 => CredentialKind::ScramSha512,
            Mechanism::OAuthBearer => CredentialKind::OAuthBearer,
        };
        self.net.observer.authenticated(credential, result);
    }
}
