//! TLS between the members of a cluster. Each makes a key at startup, and publishes the hash of its certificate in the
//! database. So only those who may write there can take part, and no operator has to manage these certificates.

use std::io;
use std::sync::Arc;

use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256};
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::version::TLS13;
use rustls::{
    ClientConfig, CommonState, DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;

use super::{ClientStream, MeteredSocket, ServerStream, connect, provider};
use crate::sha256;

const NAME: &str = "member.oncelog";

/// The SHA-256 of a certificate.
pub type CertFingerprint = [u8; 32];

pub struct TunnelKeyPair {
    pub fingerprint: CertFingerprint,
    client: Arc<ClientConfig>,
    server: TlsAcceptor,
}

impl TunnelKeyPair {
    pub fn generate() -> Result<Self, Box<dyn std::error::Error>> {
        let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let certificate = CertificateParams::new([NAME.to_owned()])?.self_signed(&pair)?;
        let chain = vec![certificate.der().clone()];
        let key = PrivateKeyDer::Pkcs8(pair.serialize_der().into());
        let verifier = Arc::new(OwnerOfKey(provider().signature_verification_algorithms));
        let mut client = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(Arc::<OwnerOfKey>::clone(&verifier))
            .with_client_auth_cert(chain.clone(), key.clone_key())?;
        let mut server = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain, key)?;
        client.resumption = Resumption::disabled();
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        Ok(Self { fingerprint: sha256(certificate.der()), client: Arc::new(client), server: Arc::new(server).into() })
    }

    /// Fails with `InvalidData` unless the other side has the key of the certificate with this hash.
    pub async fn connect<S>(&self, socket: S, expected: &CertFingerprint) -> io::Result<ClientStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let stream = connect(Arc::clone(&self.client), NAME, socket).await?;
        let (_, connection) = stream.get_ref();
        if fingerprint(connection)? == *expected { Ok(stream) } else { Err(stranger()) }
    }

    /// Fails with `InvalidData` unless the other side has the key of a certificate for which `is_member` holds.
    pub async fn accept<S, F>(
        &self,
        socket: S,
        is_member: impl FnOnce(CertFingerprint) -> F,
    ) -> io::Result<ServerStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
        F: Future<Output = bool>,
    {
        let mut stream = self.server.accept(MeteredSocket::new(socket)).await?;
        let (_, connection) = stream.get_ref();
        let found = fingerprint(connection)?;
        if !is_member(found).await {
            return Err(stranger());
        }
        stream.get_mut().0.lift();
        Ok(stream)
    }
}

fn fingerprint(connection: &CommonState) -> io::Result<CertFingerprint> {
    if let Some([certificate]) = connection.peer_certificates() { Ok(sha256(certificate)) } else { Err(stranger()) }
}

fn stranger() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "its certificate is not the one in the database")
}

/// Verifies only that the other side owns the key of its certificate. Its hash then decides whether that is a member's.
#[derive(Debug)]
struct OwnerOfKey(WebPkiSupportedAlgorithms);

/// The methods that the verifiers of both sides have.
macro_rules! verify_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(Error::General("members use TLS 1.3".to_owned()))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(message, certificate, signature, &self.0)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ECDSA_NISTP256_SHA256]
        }
    };
}

impl ServerCertVerifier for OwnerOfKey {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    verify_signatures!();
}

impl ClientCertVerifier for OwnerOfKey {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    verify_signatures!();
}
