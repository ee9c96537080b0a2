//! Puts the errors of rustls into sentences. Its own texts are mostly the names of its variants.

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, OtherError, PeerIncompatible};

/// What is wrong with a certificate, as a predicate.
#[expect(clippy::wildcard_enum_match_arm, reason = "rustls may add errors")]
pub fn of_certificate(error: &CertificateError) -> &'static str {
    use CertificateError as E;
    match error {
        E::UnknownIssuer => "is neither trusted itself nor signed by a trusted CA",
        E::BadSignature => {
            "is neither trusted itself nor signed by a trusted CA, or its key or that of its CA is RSA below 2048 bits, which \
             needs a new one from `openssl genpkey -algorithm RSA`"
        }
        E::Expired | E::ExpiredContext { .. } => "has expired, or that of its CA has",
        E::NotValidYet | E::NotValidYetContext { .. } => "is not valid yet",
        E::NotValidForName | E::NotValidForNameContext { .. } => "is for another host name",
        E::InvalidPurpose | E::InvalidPurposeContext { .. } => {
            "is for another purpose: issue it with extendedKeyUsage=serverAuth,clientAuth"
        }
        E::UnsupportedSignatureAlgorithmContext { .. } | E::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "uses SHA-1, MD5, DSA or another algorithm that is not supported: issue it again with `openssl x509 -req -sha256`"
        }
        E::Other(OtherError(cause)) => match cause.downcast_ref() {
            Some(webpki::Error::CaUsedAsEndEntity) => {
                "is a CA's and not in the trusted file: add it there, or issue one with basicConstraints=CA:FALSE"
            }
            Some(webpki::Error::EndEntityUsedAsCa) => "is signed by a certificate that is not a CA's",
            Some(webpki::Error::UnsupportedCriticalExtension) => {
                "has a critical extension that is not supported: `openssl x509 -text` shows it"
            }
            Some(webpki::Error::NameConstraintViolation) => "has a name that its CA may not issue",
            _ => "is malformed, or breaks a limit of its CA",
        },
        _ => "is malformed",
    }
}

/// Why a handshake or a connection has failed. `peer` is "client", "broker" or "server".
#[expect(clippy::wildcard_enum_match_arm, reason = "rustls may add errors")]
pub fn of_protocol(error: &Error, peer: &str) -> String {
    use AlertDescription as Alert;
    use PeerIncompatible as Lacks;
    let predicate = match error {
        Error::InvalidCertificate(why) => return format!("the {peer}'s certificate {}", of_certificate(why)),
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => "does not use TLS",
        Error::NoCertificatesPresented => "sent no certificate, and client_auth is required",
        Error::AlertReceived(Alert::CertificateRequired) => "requires a client certificate",
        Error::AlertReceived(Alert::CertificateExpired) => "says that our certificate has expired",
        Error::AlertReceived(Alert::BadCertificate | Alert::CertificateUnknown | Alert::UnknownCA) => {
            "does not accept our certificate: it must trust its CA and use a host name that it lists"
        }
        Error::AlertReceived(Alert::ProtocolVersion)
        | Error::PeerIncompatible(
            Lacks::Tls12NotOffered
            | Lacks::Tls12NotOfferedOrEnabled
            | Lacks::SupportedVersionsExtensionRequired
            | Lacks::SignatureAlgorithmsExtensionRequired
            | Lacks::ServerDoesNotSupportTls12Or13,
        ) => "supports neither TLS 1.2 nor 1.3",
        Error::PeerIncompatible(Lacks::NoKxGroupsInCommon) => "offers neither X25519 nor P-256 for the key exchange",
        Error::PeerIncompatible(Lacks::NoSignatureSchemesInCommon) => "does not support the kind of key that we have",
        Error::PeerIncompatible(_) => "offers no cipher with ECDHE and AES-GCM or ChaCha20 for our kind of key",
        Error::AlertReceived(alert) => return format!("the {peer} has ended TLS with alert {}", u8::from(*alert)),
        _ => "has sent bytes that break the rules of TLS",
    };
    format!("the {peer} {predicate}")
}
