//! The server's side of one SASL exchange, for every mechanism.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use oncelog_config::Mechanism;
use oncelog_engine::access::{AccessRules, Principal, ScramMechanism};

use super::passwords::credential_or_decoy;
use super::{AuthError, PasswordChecker, TokenChecker, oauth, plain, scram};

const INVALID_TOKEN: &str = r#"{"status":"invalid_token"}"#;

/// Checks the credentials of SASL clients.
pub struct SaslAuthenticator {
    /// Returns the current users.
    pub access: Arc<dyn Fn() -> Arc<AccessRules> + Send + Sync>,
    /// Present if OAUTHBEARER is configured.
    pub tokens: Option<Arc<TokenChecker>>,
}

/// An exchange that waits for the client's next message.
pub struct SaslExchange(State);

enum State {
    First(Mechanism),
    Proof(Box<scram::ScramServer>),
}

/// The identity that a client has proved.
pub struct SaslIdentity {
    pub principal: Principal,
    /// How much longer its credential is valid, if it expires.
    pub lifetime: Option<Duration>,
}

/// The result of one client message, with the bytes to send back.
pub enum SaslStep {
    /// The client must send another message.
    Challenge(SaslExchange, Vec<u8>),
    /// The client is authenticated.
    Done(SaslIdentity, Vec<u8>),
    /// The token is refused; the client acknowledges these bytes before it gets the error (S-842).
    Rejected(AuthError, Vec<u8>),
}

impl SaslExchange {
    pub const fn new(mechanism: Mechanism) -> Self {
        Self(State::First(mechanism))
    }
}

impl AuthError {
    /// Returns the error message for the client, in Kafka's wording. It never reveals whether a user exists (S-806).
    pub fn for_client(&self, mechanism: Mechanism) -> String {
        match self {
            Self::AuthorizationId => {
                "Authentication failed: Client requested an authorization id that is different from username".to_owned()
            }
            Self::Token(_) | Self::UnknownKey => INVALID_TOKEN.to_owned(),
            Self::Malformed(_) | Self::Unsupported(_) | Self::NoKeys => format!("Authentication failed: {self}"),
            Self::Credentials(_) if mechanism == Mechanism::Plain => {
                "Authentication failed: Invalid username or password".to_owned()
            }
            Self::Credentials(_) | Self::Nonce | Self::ServerSignature => format!(
                "Authentication failed during authentication due to invalid credentials with SASL mechanism {}",
                mechanism.as_str()
            ),
        }
    }
}

impl SaslAuthenticator {
    /// Handles the client's next message. An error ends the exchange.
    pub async fn step(&self, exchange: SaslExchange, message: &[u8], from: IpAddr) -> Result<SaslStep, AuthError> {
        let access = (self.access)();
        let done =
            |user: &str, last| SaslStep::Done(SaslIdentity { principal: Principal::user(user), lifetime: None }, last);
        match exchange.0 {
            State::First(Mechanism::Plain) => {
                let (user, password) = plain::parse(message)?;
                let is_right = PasswordChecker::new().check(&access, from, user, password).await;
                if is_right { Ok(done(user, Vec::new())) } else { Err(AuthError::credentials(user)) }
            }
            State::First(Mechanism::ScramSha256) => challenge(&access, ScramMechanism::Sha256, message),
            State::First(Mechanism::ScramSha512) => challenge(&access, ScramMechanism::Sha512, message),
            State::First(Mechanism::OAuthBearer) => self.bearer(message, from).await,
            State::Proof(server) => {
                // The credential is looked up again, so that a user who was deleted since the challenge is refused.
                let stored = credential_or_decoy(&access, &server.user, server.mechanism);
                Ok(done(&server.user, server.verify(message, &stored)?))
            }
        }
    }

    async fn bearer(&self, message: &[u8], from: IpAddr) -> Result<SaslStep, AuthError> {
        let bearer = oauth::parse(message)?;
        let tokens = self.tokens.as_ref().ok_or(AuthError::Unsupported("OAUTHBEARER without sasl.oauth.jwks"))?;
        let claims = match tokens.verify(bearer.token, from).await {
            Ok(claims) => claims,
            Err(AuthError::NoKeys) => return Err(AuthError::NoKeys),
            Err(failure) => return Ok(SaslStep::Rejected(failure, INVALID_TOKEN.into())),
        };
        if !bearer.acts_as.is_empty() && bearer.acts_as != claims.subject {
            return Err(AuthError::AuthorizationId);
        }
        let lifetime = Some(Duration::from_millis(claims.lifetime_ms.unsigned_abs()));
        Ok(SaslStep::Done(SaslIdentity { principal: Principal::user(&claims.subject), lifetime }, Vec::new()))
    }
}

fn challenge(access: &AccessRules, mechanism: ScramMechanism, message: &[u8]) -> Result<SaslStep, AuthError> {
    let first = scram::parse_client_first(message)?;
    let stored = credential_or_decoy(access, &first.user, mechanism);
    let (server, challenge) = scram::ScramServer::new(mechanism, first, &stored);
    Ok(SaslStep::Challenge(SaslExchange(State::Proof(Box::new(server))), challenge))
}
