//! TLS and SASL for the raw client.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::Path;

use kafka_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use oncelog::auth::tls::{Trust, client_config, connect_blocking};
use oncelog::auth::{oauth, plain, scram};
use oncelog::engine::access::ScramMechanism;
use rustls::ClientConnection;

use super::{Client, text};

/// A socket, with or without TLS.
pub(super) struct Stream {
    pub(super) socket: TcpStream,
    pub(super) tls: Option<Box<ClientConnection>>,
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.tls {
            Some(tls) => rustls::Stream::new(&mut **tls, &mut self.socket).read(buffer),
            None => self.socket.read(buffer),
        }
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else { return self.socket.write(bytes) };
        let mut stream = rustls::Stream::new(&mut **tls, &mut self.socket);
        let written = stream.write(bytes)?;
        stream.flush().map(|()| written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.socket.flush()
    }
}

impl Client {
    /// Performs a TLS handshake with `localhost`. `identity` holds the paths of a client certificate and its key.
    pub(crate) fn tls(self, ca_file: &Path, identity: Option<(&Path, &Path)>) -> Self {
        self.try_tls(ca_file, identity).unwrap()
    }

    /// In TLS 1.3 a client learns that its certificate was refused only when it reads.
    pub(crate) fn try_tls(mut self, ca_file: &Path, identity: Option<(&Path, &Path)>) -> io::Result<Self> {
        let config = client_config(Trust::CaFile(ca_file), identity).unwrap();
        self.stream.tls = Some(Box::new(connect_blocking(config, "localhost", &mut self.stream.socket)?.conn));
        Ok(self)
    }

    pub(crate) fn sasl_handshake(&mut self, version: i16, mechanism: &str) -> SaslHandshakeResponse {
        self.call(version, &SaslHandshakeRequest::default().with_mechanism(text(mechanism)))
    }

    pub(crate) fn sasl_authenticate(&mut self, message: impl Into<Vec<u8>>) -> SaslAuthenticateResponse {
        self.call(2, &SaslAuthenticateRequest::default().with_auth_bytes(message.into().into()))
    }

    /// Runs a SASL exchange and returns its last response. `secret` is the password or the OAUTHBEARER token.
    pub(crate) fn sign_in(&mut self, mechanism: &str, user: &str, secret: &str) -> SaslAuthenticateResponse {
        assert_eq!(self.sasl_handshake(1, mechanism).error_code, 0, "SaslHandshake for {mechanism}");
        let Some(hash) = ScramMechanism::parse(mechanism) else {
            let message = if mechanism == "PLAIN" { plain::message(user, secret) } else { oauth::message(secret) };
            let answer = self.sasl_authenticate(message);
            return if answer.auth_bytes.is_empty() { answer } else { self.sasl_authenticate([1]) };
        };
        let mut exchange = scram::Client::new(hash, user, secret);
        let challenge = self.sasl_authenticate(exchange.first());
        if challenge.error_code != 0 {
            return challenge;
        }
        let last = self.sasl_authenticate(exchange.prove(&challenge.auth_bytes).unwrap());
        assert_eq!(exchange.verify(&last.auth_bytes).is_ok(), last.error_code == 0, "the server's signature");
        last
    }

    /// Authenticates and asserts success.
    pub(crate) fn signed_in(mut self, mechanism: &str, user: &str, secret: &str) -> Self {
        let answer = self.sign_in(mechanism, user, secret);
        assert_eq!(answer.error_code, 0, "{user} with {mechanism}: {:?}", answer.error_message);
        self
    }
}
