//! Client-side TLS, for the `oncelog` commands and for fetching a JWKS.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use super::{certificates, key, provider, roots, unusable_pair};

/// Where Debian, Red Hat, SUSE and Alpine keep their CAs.
const SYSTEM_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// A connection after its handshake. Writes must be flushed.
pub type ClientStream<S> = tokio_rustls::client::TlsStream<S>;

/// Which servers a client accepts.
#[derive(Debug, Clone, Copy)]
pub enum Trust<'a> {
    /// Accepts certificates signed by the system's CAs, or by those in `SSL_CERT_FILE`.
    System,
    /// Accepts certificates signed by a CA in this file.
    CaFile(&'a Path),
    /// Accepts only the first certificate in this file, under any host name.
    Pinned(&'a Path),
}

/// Builds a client configuration. `identity` holds the paths of the client's certificate and key.
pub fn client_config(trust: Trust<'_>, identity: Option<(&Path, &Path)>) -> Result<Arc<ClientConfig>, String> {
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| error.to_string())?;
    let builder = match trust {
        Trust::System => builder.with_root_certificates(roots(&system_bundle()?)?),
        Trust::CaFile(path) => builder.with_root_certificates(roots(path)?),
        Trust::Pinned(path) => {
            let pinned =
                Pinned { chain: certificates(path)?, algorithms: provider().signature_verification_algorithms };
            builder.dangerous().with_custom_certificate_verifier(Arc::new(pinned))
        }
    };
    let Some((cert_file, key_file)) = identity else { return Ok(Arc::new(builder.with_no_client_auth())) };
    let config = builder.with_client_auth_cert(certificates(cert_file)?, key(key_file)?);
    config.map(Arc::new).map_err(|error| unusable_pair(cert_file, key_file, &error))
}

fn system_bundle() -> Result<PathBuf, &'static str> {
    let named = std::env::var_os("SSL_CERT_FILE").map(PathBuf::from);
    let found = named.or_else(|| SYSTEM_BUNDLES.iter().map(PathBuf::from).find(|path| path.exists()));
    found.ok_or("this system has no CA certificates: name a CA file")
}

fn server_name(host: &str) -> io::Result<ServerName<'static>> {
    ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)
}

/// Performs the handshake with `host`.
pub async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
    config: Arc<ClientConfig>,
    host: &str,
    socket: S,
) -> io::Result<ClientStream<S>> {
    TlsConnector::from(config).connect(server_name(host)?, socket).await
}

#[derive(Debug)]
struct Pinned {
    chain: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        presented: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.chain.first() == Some(presented) {
            Ok(ServerCertVerified::assertion())
        } else {
            Err(CertificateError::UnknownIssuer.into())
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
