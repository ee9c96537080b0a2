//! TLS and SASL for the raw client.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;

use kafka_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore};

use super::{Client, text};

/// Returns the client's side of a TLS connection with `localhost`, before the handshake. `identity` holds the paths of a
/// client certificate and its key.
#[expect(deprecated, reason = "ring has no post-quantum algorithms, and is the only provider here")]
pub fn tls_connection(ca_file: &Path, identity: Option<(&Path, &Path)>) -> ClientConnection {
    let certificates = |file: &Path| CertificateDer::pem_file_iter(file).unwrap().map(Result::unwrap);
    let mut roots = RootCertStore::empty();
    certificates(ca_file).for_each(|root| roots.add(root).unwrap());
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
    let config = match identity {
        Some((chain, key)) => builder
            .with_client_auth_cert(certificates(chain).collect(), PrivateKeyDer::from_pem_file(key).unwrap())
            .unwrap(),
        None => builder.with_no_client_auth(),
    };
    ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap()).unwrap()
}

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
    /// Performs the handshake of a [`tls_connection`].
    pub fn tls(self, ca_file: &Path, identity: Option<(&Path, &Path)>) -> Self {
        self.try_tls(ca_file, identity).unwrap()
    }

    /// In TLS 1.3 a client learns that its certificate was refused only when it reads.
    pub fn try_tls(mut self, ca_file: &Path, identity: Option<(&Path, &Path)>) -> io::Result<Self> {
        let mut tls = tls_connection(ca_file, identity);
        while tls.is_handshaking() {
            tls.complete_io(&mut self.stream.socket)?;
        }
        self.stream.tls = Some(Box::new(tls));
        Ok(self)
    }

    pub fn sasl_handshake(&mut self, version: i16, mechanism: &str) -> SaslHandshakeResponse {
        self.call(version, &SaslHandshakeRequest::default().with_mechanism(text(mechanism)))
    }

    pub fn sasl_authenticate(&mut self, message: impl Into<Vec<u8>>) -> SaslAuthenticateResponse {
        self.call(2, &SaslAuthenticateRequest::default().with_auth_bytes(message.into().into()))
    }
}
