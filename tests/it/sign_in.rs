//! Whole SASL exchanges for the raw client.

use kafka_protocol::messages::SaslAuthenticateResponse;
use oncelog_auth::{oauth, plain, scram};
use oncelog_engine::access::ScramMechanism;

use crate::raw::Client;

pub(crate) trait SignIn {
    /// Runs a SASL exchange and returns its last response. `secret` is the password or the OAUTHBEARER token.
    fn sign_in(&mut self, mechanism: &str, user: &str, secret: &str) -> SaslAuthenticateResponse;

    /// Authenticates and asserts success.
    fn signed_in(self, mechanism: &str, user: &str, secret: &str) -> Self;
}

impl SignIn for Client {
    fn sign_in(&mut self, mechanism: &str, user: &str, secret: &str) -> SaslAuthenticateResponse {
        assert_eq!(self.sasl_handshake(1, mechanism).error_code, 0, "SaslHandshake for {mechanism}");
        let Some(hash) = ScramMechanism::parse(mechanism) else {
            let message = if mechanism == "PLAIN" { plain::message(user, secret) } else { oauth::message(secret) };
            let answer = self.sasl_authenticate(message);
            return if answer.auth_bytes.is_empty() { answer } else { self.sasl_authenticate([1]) };
        };
        let mut exchange = scram::ScramClient::new(hash, user, secret);
        let challenge = self.sasl_authenticate(exchange.first());
        if challenge.error_code != 0 {
            return challenge;
        }
        let last = self.sasl_authenticate(exchange.prove(&challenge.auth_bytes).unwrap());
        assert_eq!(exchange.verify(&last.auth_bytes).is_ok(), last.error_code == 0, "the server's signature");
        last
    }

    fn signed_in(mut self, mechanism: &str, user: &str, secret: &str) -> Self {
        let answer = self.sign_in(mechanism, user, secret);
        assert_eq!(answer.error_code, 0, "{user} with {mechanism}: {:?}", answer.error_message);
        self
    }
}
