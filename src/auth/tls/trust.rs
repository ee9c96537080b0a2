//! Decides whether the other side's certificate is trusted: it is in the trusted file itself, or a CA from there vouches
//! for it. Its dates count in both cases, and so does the name of a server.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};

use oncelog_config::KeyStore;

use super::curves::ALGORITHMS;
use super::stores::{Chain, certificates};
use super::{provider, stand_in};
use crate::certificate::Fields;

/// The content of a file of trusted certificates.
#[derive(Debug)]
pub(super) struct Trusted {
    listed: Chain,
    /// Those that may vouch for others. Otherwise a listed client could issue a certificate in any name.
    authorities: Arc<RootCertStore>,
}

impl Trusted {
    pub(super) fn read(store: &KeyStore) -> Result<Self, String> {
        let mut listed = certificates(store)?;
        let mut authorities = RootCertStore::empty();
        let all = listed.len();
        listed.retain(|certificate| Fields::of(certificate).is_some());
        if listed.is_empty() {
            return Err(format!("{} holds no usable certificate", store.source));
        }
        if let malformed @ 1.. = all - listed.len() {
            tracing::warn!(malformed, "{} has malformed certificates, which are not trusted", store.source);
        }
        let is_authority =
            |certificate: &&CertificateDer<'_>| Fields::of(certificate).is_some_and(|it| it.is_authority());
        authorities.add_parsable_certificates(listed.iter().filter(is_authority).map(stand_in::of));
        Ok(Self { listed, authorities: Arc::new(authorities) })
    }

    /// How many of the certificates vouch only for themselves.
    pub(super) fn leaves(&self) -> usize {
        self.listed.len().saturating_sub(self.authorities.len())
    }

    /// Returns `None` unless the certificate itself is listed.
    fn check_listed(&self, presented: &CertificateDer<'_>, now: UnixTime) -> Option<Result<(), Error>> {
        let validity_s = Fields::of(self.listed.iter().find(|listed| *listed == presented)?)?.validity_s();
        Some(match i64::try_from(now.as_secs()).unwrap_or(i64::MAX) {
            now_s if now_s < *validity_s.start() => Err(CertificateError::NotValidYet.into()),
            now_s if now_s > *validity_s.end() => Err(CertificateError::Expired.into()),
            _ => Ok(()),
        })
    }

    /// Whether a CA that may have a part in a chain with these intermediates is limited to some names.
    fn constrains_names(&self, intermediates: &[CertificateDer<'_>]) -> bool {
        self.listed.iter().chain(intermediates).any(|it| Fields::of(it).is_none_or(|it| it.constrains_names()))
    }
}

/// The methods that the verifiers of both sides have.
macro_rules! verify_handshakes {
    () => {
        verify_handshakes!(verify_tls12_signature);
        verify_handshakes!(verify_tls13_signature);

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            ALGORITHMS.supported_schemes()
        }
    };
    ($verify:ident) => {
        fn $verify(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            $verify(message, &stand_in::of(certificate), signature, &ALGORITHMS)
        }
    };
}

/// The servers that a client accepts.
#[derive(Debug)]
pub(super) enum Servers {
    /// Their certificates must have alternative names.
    OfPublicCas(Trusted),
    /// A certificate without alternative names may have the host as its CN, as for Java and OpenSSL.
    Of(Trusted),
    /// The certificate need not name the host.
    WithAnyName(Trusted),
    /// Only this certificate, under any host name and at any time.
    Pinned(Chain),
}

impl ServerCertVerifier for Servers {
    fn verify_server_cert(
        &self,
        presented: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let trusted = match self {
            Self::Pinned(chain) if chain.first() == Some(presented) => return Ok(ServerCertVerified::assertion()),
            Self::Pinned(_) => return Err(CertificateError::UnknownIssuer.into()),
            Self::OfPublicCas(trusted) | Self::Of(trusted) | Self::WithAnyName(trusted) => trusted,
        };
        let leaf = stand_in::of(presented);
        let leaf = ParsedCertificate::try_from(&leaf)?;
        trusted.check_listed(presented, now).unwrap_or_else(|| {
            let between: Vec<_> = intermediates.iter().map(stand_in::of).collect();
            verify_server_cert_signed_by_trust_anchor(&leaf, &trusted.authorities, &between, now, ALGORITHMS.all)
        })?;
        if matches!(self, Self::WithAnyName(_)) {
            return Ok(ServerCertVerified::assertion());
        }
        // rustls applies a CA's limits only to alternative names.
        let may_use_subject = matches!(self, Self::Of(_)) && !trusted.constrains_names(intermediates);
        let in_subject = Fields::of(presented).filter(|_| may_use_subject).and_then(|it| it.host_in_subject());
        match (in_subject, name) {
            (Some(pattern), ServerName::DnsName(host)) if names_host(&pattern, host.as_ref()) => {}
            _ => verify_server_name(&leaf, name)?,
        }
        Ok(ServerCertVerified::assertion())
    }

    verify_handshakes!();
}

fn names_host(pattern: &str, host: &str) -> bool {
    match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, rest))) => domain.contains('.') && domain.eq_ignore_ascii_case(rest),
        _ => pattern.eq_ignore_ascii_case(host),
    }
}

/// The clients that a server accepts.
#[derive(Debug)]
pub(super) struct Clients {
    trusted: Trusted,
    /// `None` if the file has no CA.
    chains: Option<Arc<dyn ClientCertVerifier>>,
    /// Java presents a certificate only if its issuer is among these.
    issuers: Vec<DistinguishedName>,
    is_required: bool,
}

impl Clients {
    pub(super) fn new(trusted: Trusted, is_required: bool) -> Self {
        let provider = CryptoProvider { signature_verification_algorithms: *ALGORITHMS, ..(*provider()).clone() };
        let chains = WebPkiClientVerifier::builder_with_provider(Arc::clone(&trusted.authorities), provider.into());
        let listed = trusted.listed.iter().filter_map(|certificate| Fields::of(certificate));
        let issuer = |it: Fields<'_>| Some(DistinguishedName::from(it.issuer_of_clients()?.to_vec()));
        Self { chains: chains.build().ok(), issuers: listed.filter_map(issuer).collect(), trusted, is_required }
    }
}

impl ClientCertVerifier for Clients {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.issuers
    }

    fn verify_client_cert(
        &self,
        presented: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if let Some(checked) = self.trusted.check_listed(presented, now) {
            return checked.map(|()| ClientCertVerified::assertion());
        }
        let between: Vec<_> = intermediates.iter().map(stand_in::of).collect();
        let chains = self.chains.as_ref().ok_or(CertificateError::UnknownIssuer)?;
        chains.verify_client_cert(&stand_in::of(presented), &between, now)
    }

    verify_handshakes!();
}
