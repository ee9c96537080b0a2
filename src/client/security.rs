//! TLS and SASL on the client's side.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest};
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio::time::timeout;

use oncelog_auth::{advice, oauth, plain, scram, tls};
use oncelog_config::{Mechanism, Secret};
use oncelog_engine::access::ScramMechanism;

use super::ClientError;
use super::cluster::text;
use super::codes::{ILLEGAL_SASL_STATE, UNSUPPORTED_SASL_MECHANISM};
use super::connection::{BrokerConnection, BrokerStream};

/// How connections are secured. The default is PLAINTEXT.
#[derive(Clone, Default)]
pub struct ClientSecurity {
    /// Set for SSL and SASL_SSL.
    pub tls: Option<Arc<ClientConfig>>,
    /// Set for SASL_PLAINTEXT and SASL_SSL.
    pub login: Option<SaslLogin>,
}

/// A SASL credential.
#[derive(Debug, Clone)]
pub struct SaslLogin {
    pub mechanism: Mechanism,
    /// The user; empty for OAUTHBEARER, where the token names it.
    pub user: String,
    /// The password or the token.
    pub secret: Secret,
}

impl ClientSecurity {
    /// Performs the TLS handshake with `host`, if TLS is configured.
    pub async fn encrypt(
        &self,
        host: &str,
        socket: TcpStream,
        within: Duration,
    ) -> Result<Box<dyn BrokerStream>, ClientError> {
        let Some(config) = &self.tls else { return Ok(Box::new(socket)) };
        let done = timeout(within, tls::connect(Arc::clone(config), host, socket)).await;
        match done.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => Err(ClientError::Tls(advice::on_handshake(&error))),
        }
    }
}

impl SaslLogin {
    /// Authenticates, and returns the lifetime of the session if it has one (KIP-368).
    pub(super) async fn authenticate(
        &self,
        connection: &mut BrokerConnection,
    ) -> Result<Option<Duration>, ClientError> {
        let name = self.mechanism.as_str();
        let response =
            connection.call_unchecked(1..=1, &SaslHandshakeRequest::default().with_mechanism(text(name))).await?;
        match response.error_code {
            0 => {}
            UNSUPPORTED_SASL_MECHANISM => {
                let offered = response.mechanisms.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(", ");
                return Err(ClientError::Sasl(format!(
                    "the listener does not offer {name}: choose from {offered} with --mechanism"
                )));
            }
            ILLEGAL_SASL_STATE => {
                return Err(ClientError::Sasl(
                    "the listener does not use SASL: leave out --user and --token-file".to_owned(),
                ));
            }
            code => return Err(ClientError::Refused { what: "SaslHandshake", code }),
        }
        let last = match self.mechanism {
            Mechanism::Plain => step(connection, plain::message(&self.user, self.secret.expose())).await?,
            Mechanism::ScramSha256 => self.scram(connection, ScramMechanism::Sha256).await?,
            Mechanism::ScramSha512 => self.scram(connection, ScramMechanism::Sha512).await?,
            Mechanism::OAuthBearer => self.bearer(connection).await?,
        };
        Ok(u64::try_from(last.session_lifetime_ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis))
    }

    async fn scram(
        &self,
        connection: &mut BrokerConnection,
        hash: ScramMechanism,
    ) -> Result<SaslAuthenticateResponse, ClientError> {
        let unproven = |why| ClientError::Sasl(format!("the broker did not prove that it knows the user: {why}"));
        let mut client = scram::ScramClient::new(hash, &self.user, self.secret.expose());
        let first = step(connection, client.first()).await?;
        let proof = client.prove(&first.auth_bytes).map_err(unproven)?;
        let last = step(connection, proof).await?;
        client.verify(&last.auth_bytes).map_err(unproven)?;
        Ok(last)
    }

    async fn bearer(&self, connection: &mut BrokerConnection) -> Result<SaslAuthenticateResponse, ClientError> {
        let response = step(connection, oauth::message(self.secret.expose())).await?;
        if response.auth_bytes.is_empty() {
            return Ok(response);
        }
        // RFC 7628: a refusal comes as a challenge, and the error code follows once that is acknowledged.
        step(connection, vec![1]).await?;
        Err(ClientError::Sasl("the token is refused".to_owned()))
    }
}

async fn step(connection: &mut BrokerConnection, message: Vec<u8>) -> Result<SaslAuthenticateResponse, ClientError> {
    let response = connection
        .call_unchecked(0..=2, &SaslAuthenticateRequest::default().with_auth_bytes(Bytes::from(message)))
        .await?;
    ClientError::check_code("SaslAuthenticate", response.error_code, response.error_message.as_ref()).map_err(
        |refusal| match response.error_code == kafka_protocol::ResponseError::SaslAuthenticationFailed.code() {
            true => ClientError::LoginRefused(refusal.to_string()),
            false => ClientError::Sasl(refusal.to_string()),
        },
    )?;
    Ok(response)
}
