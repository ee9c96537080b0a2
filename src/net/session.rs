//! The SASL state of one connection: its first authentication, and each further one (KIP-368).

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::denial::ConnectionDenial;
use super::listener::Network;
use crate::api::service::Incoming;
use crate::auth::{Authenticator, Exchange, Identity, Step};
use crate::config::{Mechanism, Protocol};
use crate::engine::Refusal;
use crate::engine::access::Principal;
use crate::metrics::{AuthenticationResult, Credential};
use crate::wire::{Api, sasl};

/// The least time between two re-authentications (S-816), unless sessions are shorter than twice that.
const RENEWAL_PAUSE: Duration = Duration::from_secs(1);
/// Clients turn a lifetime into nanoseconds or 32 bits of milliseconds; a token that is valid for years must not overflow.
const LONGEST_SESSION: Duration = Duration::from_millis(i32::MAX as u64);

/// The SASL settings of a listener.
pub struct Sasl {
    /// The listener's protocol, for the log.
    pub protocol: Protocol,
    /// What clients may choose from.
    pub mechanisms: Vec<Mechanism>,
    /// Checks their credentials.
    pub authenticator: Arc<Authenticator>,
    /// How long a session lasts at most.
    pub max_lifetime: Option<Duration>,
    /// How long after a wrong credential the client is told.
    pub failure_delay: Duration,
}

pub(super) struct SaslSession<'a> {
    sasl: &'a Sasl,
    edge: &'a Network,
    address: SocketAddr,
    state: State,
    /// The last authentication that succeeded.
    granted: Option<SessionIdentity>,
}

enum State {
    New,
    Exchanging(Mechanism, Exchange),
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

/// The body of an answer, and why the connection is closed after it, if it is.
pub(super) type SaslResponse = (Bytes, Option<ConnectionDenial>);

impl<'a> SaslSession<'a> {
    pub(super) const fn new(sasl: &'a Sasl, edge: &'a Network, address: SocketAddr) -> Self {
        Self { sasl, edge, address, state: State::New, granted: None }
    }

    pub(super) fn principal(&self) -> Option<&Principal> {
        self.granted.as_ref().map(|grant| &grant.principal)
    }

    /// Why the exchange has failed, if the client has yet to acknowledge it. Some leave instead.
    pub(super) fn take_failure(&mut self) -> Option<ConnectionDenial> {
        if let State::Failing(denial) = std::mem::replace(&mut self.state, State::Closed) { Some(denial) } else { None }
    }

    /// Whether the session answers such requests itself.
    pub(super) const fn handles(api: Api) -> bool {
        matches!(api, Api::SaslHandshake | Api::SaslAuthenticate)
    }

    /// Whether such a request may be read now. Every request of a SASL listener passes here.
    pub(super) fn admit(&self, api: Api, length: usize) -> Result<(), ConnectionDenial> {
        if Self::handles(api) && length > self.edge.limits.unauthenticated_bytes {
            return Err(ConnectionDenial::LongFrame(length));
        }
        let is_live = |grant: &SessionIdentity| grant.expires.is_none_or(|end| Instant::now() < end);
        match self.state {
            State::New if matches!(api, Api::ApiVersions | Api::SaslHandshake) => Ok(()),
            State::New => Err(ConnectionDenial::Unauthenticated { api, protocol: self.sasl.protocol }),
            State::Exchanging(..) | State::Failing(_) if api == Api::SaslAuthenticate => Ok(()),
            State::Exchanging(..) | State::Failing(_) | State::Closed => Err(ConnectionDenial::OutOfOrder(api)),
            State::Authenticated if api == Api::SaslHandshake || self.granted.as_ref().is_some_and(is_live) => Ok(()),
            State::Authenticated => Err(ConnectionDenial::Expired),
        }
    }

    /// Answers a SaslHandshake or SaslAuthenticate that was admitted.
    pub(super) async fn respond(&mut self, request: Incoming) -> Result<SaslResponse, ConnectionDenial> {
        let Incoming { api, version, body, .. } = request;
        let answer = if api == Api::SaslHandshake {
            self.handshake(version, body)
        } else {
            self.authenticate(version, body).await
        };
        answer.ok_or(ConnectionDenial::OutOfOrder(api))
    }

    fn handshake(&mut self, version: i16, body: Bytes) -> Option<SaslResponse> {
        let name = sasl::mechanism(version, body)?;
        if let Some(grant) = &self.granted
            && (version == 0 || grant.expires.is_none() || Instant::now() < grant.renewable_from)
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
        self.state = if self.granted.as_ref().is_some_and(|grant| grant.mechanism != mechanism) {
            self.count(mechanism, AuthenticationResult::Failed);
            State::Failing(ConnectionDenial::Changed("mechanisms"))
        } else {
            State::Exchanging(mechanism, Exchange::new(mechanism))
        };
        Some((sasl::handshake(None, offered)?, None))
    }

    async fn authenticate(&mut self, version: i16, body: Bytes) -> Option<SaslResponse> {
        if matches!(self.state, State::Authenticated) {
            let why = "This connection is authenticated already.".to_owned();
            return Some((sasl::refused(version, Refusal::IllegalSaslState, why)?, None));
        }
        let denial = match self.exchange(&sasl::message(version, body)?).await {
            Ok((message, lifetime_ms)) => return Some((sasl::accepted(version, message, lifetime_ms)?, None)),
            Err(denial) => denial,
        };
        let why = if let ConnectionDenial::Failed { mechanism, failure } = &denial {
            failure.for_client(*mechanism)
        } else {
            format!("Authentication failed: {denial}")
        };
        Some((sasl::refused(version, Refusal::SaslAuthenticationFailed, why)?, Some(denial)))
    }

    /// Takes a message of the mechanism. Gives the server's, and the session's lifetime in milliseconds or 0.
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
            Ok(Step::Challenge(exchange, challenge)) => {
                self.state = State::Exchanging(mechanism, exchange);
                return Ok((challenge, 0));
            }
            Ok(Step::Done(identity, last)) if self.principal().is_none_or(|known| *known == identity.principal) => {
                return Ok((last, self.complete(mechanism, identity)));
            }
            Ok(Step::Done(..)) => Err(ConnectionDenial::Changed("principals")),
            Ok(Step::Rejected(failure, notice)) => {
                self.state = State::Failing(ConnectionDenial::Failed { mechanism, failure });
                Ok((notice, 0))
            }
            Err(failure) => Err(ConnectionDenial::Failed { mechanism, failure }),
        };
        self.count(mechanism, AuthenticationResult::Failed);
        delay.await;
        failed
    }

    fn complete(&mut self, mechanism: Mechanism, Identity { principal, lifetime }: Identity) -> i64 {
        let lifetime = lifetime.into_iter().chain(self.sasl.max_lifetime).min().map(|time| time.min(LONGEST_SESSION));
        let (result, pause) = match self.granted {
            None => (AuthenticationResult::Succeeded, Duration::ZERO),
            Some(_) => (AuthenticationResult::Reauthenticated, RENEWAL_PAUSE.min(lifetime.unwrap_or_default() / 2)),
        };
        self.count(mechanism, result);
        tracing::debug!(address = %self.address, principal = principal.as_str(), mechanism = mechanism.as_str(), "authenticated");
        let now = Instant::now();
        self.granted = Some(SessionIdentity {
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
            Mechanism::Plain => Credential::Plain,
            Mechanism::ScramSha256 => Credential::ScramSha256,
            Mechanism::ScramSha512 => Credential::ScramSha512,
            Mechanism::OAuthBearer => Credential::OAuthBearer,
        };
        self.edge.observer.authenticated(credential, result);
    }
}
