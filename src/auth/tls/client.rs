//! Client-side TLS, for the `oncelog` commands and for fetching a JWKS.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::crypto::ring::kx_group::SECP384R1;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use oncelog_config::{KeyPairFiles, KeyStore};

use super::provider_with;
use super::stores::{certificates, identity};
use super::trust::{Servers, Trusted};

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
#[derive(Debug, Clone)]
pub enum ServerTrust {
    /// Accepts certificates signed by the system's CAs, or by those in `SSL_CERT_FILE`.
    System,
    /// Accepts the certificates in this store, and those signed by a CA in it.
    Store(KeyStore),
    /// Like `KeyStore`, under any host name.
    StoreWithAnyName(KeyStore),
    /// Accepts only the first certificate in this store, under any host name.
    Pinned(KeyStore),
}

impl ServerTrust {
    /// Trusts a file that has no password, or else the system's CAs.
    pub fn file(path: Option<&Path>) -> Self {
        path.map_or(Self::System, |path| Self::Store(KeyStore::file(path)))
    }
}

/// Builds a client configuration. `own` is the client's certificate and key.
pub fn client_config(trust: &ServerTrust, own: Option<&KeyPairFiles>) -> Result<Arc<ClientConfig>, String> {
    let servers = match trust {
        ServerTrust::System => Servers::OfPublicCas(Trusted::read(&KeyStore::file(&system_bundle()?))?),
        ServerTrust::Store(store) => Servers::Of(Trusted::read(store)?),
        ServerTrust::StoreWithAnyName(store) => Servers::WithAnyName(Trusted::read(store)?),
        ServerTrust::Pinned(store) => Servers::Pinned(certificates(store)?),
    };
    configure(servers, own)
}

/// For an HTTP client that needs a configuration but uses no TLS, perhaps on a machine without CAs.
pub fn trusting_nobody() -> Result<Arc<ClientConfig>, String> {
    configure(Servers::Pinned(Vec::new()), None)
}

fn configure(servers: Servers, own: Option<&KeyPairFiles>) -> Result<Arc<ClientConfig>, String> {
    let builder =
        ClientConfig::builder_with_provider(provider_with(&[SECP384R1])).with_safe_default_protocol_versions();
    let builder =
        builder.map_err(|error| error.to_string())?.dangerous().with_custom_certificate_verifier(Arc::new(servers));
    Ok(Arc::new(match own {
        Some(files) => builder.with_client_cert_resolver(identity(files)?.0),
        None => builder.with_no_client_auth(),
    }))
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
