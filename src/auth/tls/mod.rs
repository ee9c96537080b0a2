//! TLS 1.2 and 1.3 from PEM files, for the broker's ports and for its own clients.

mod client;
mod members;
mod metered;
mod server;

use std::path::Path;
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

pub use client::{ClientStream, Trust, client_config, connect};
pub use members::{Fingerprint, MemberKey};
pub use metered::Metered;
pub use server::{Acceptor, ServerFiles, ServerStream};

#[expect(deprecated, reason = "ring has no post-quantum key exchange; clients that offer one fall back to X25519")]
fn provider() -> Arc<CryptoProvider> {
    // The client chooses the key exchange. With P-384, the first packet of an unauthenticated client would cost
    // milliseconds of CPU time.
    let kx_groups = vec![ring::kx_group::X25519, ring::kx_group::SECP256R1];
    Arc::new(CryptoProvider { kx_groups, ..ring::default_provider() })
}

/// Reads at least one certificate. The parser's errors are not passed on, here or for keys, because they quote the
/// file.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&super::read(path)?).collect();
    let missing = || format!("{} does not hold complete certificates in PEM format", path.display());
    all.ok().filter(|all| !all.is_empty()).ok_or_else(missing)
}

fn key(path: &Path) -> Result<PrivateKeyDer<'static>, String> {
    PrivateKeyDer::from_pem_slice(&super::read(path)?)
        .map_err(|_| format!("{} does not hold an unencrypted private key in PEM format", path.display()))
}

fn roots(path: &Path) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates(path)?);
    if roots.is_empty() { Err(format!("{} holds no usable CA certificate", path.display())) } else { Ok(roots) }
}

fn unusable_pair(cert_file: &Path, key_file: &Path, error: &rustls::Error) -> String {
    format!(
        "the certificate in {} and the key in {} cannot be used: {}",
        cert_file.display(),
        key_file.display(),
        explain(error)
    )
}

/// Explains the errors that common configuration mistakes cause.
fn explain(error: &rustls::Error) -> String {
    use rustls::AlertDescription::{BadCertificate, CertificateUnknown, UnknownCA};
    use rustls::{CertificateError, Error, InvalidMessage};
    let message = error.to_string();
    #[expect(clippy::wildcard_enum_match_arm, reason = "other errors keep the message of rustls")]
    let sentence = match error {
        Error::InconsistentKeys(_) => "the key does not belong to the first certificate",
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => "the client does not use TLS",
        Error::NoCertificatesPresented => "the client sent no certificate, and client_auth is required",
        Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            "the client's certificate is not signed by a CA in tls.client_ca_file"
        }
        Error::AlertReceived(BadCertificate | CertificateUnknown | UnknownCA) => {
            "the client does not accept the broker's certificate: it must trust its CA and use a host name that it lists"
        }
        _ if message.contains("UnsupportedCertVersion") => {
            "the certificate is not X.509 version 3: issue it with an extension"
        }
        _ => return message,
    };
    sentence.to_owned()
}
