//! Lets rustls check two kinds of certificate that its parser refuses: those of X.509 version 1, and those with
//! critical extensions about policies. Any policy is acceptable here, as it is for Kafka.
//!
//! rustls gets a *stand-in*, which says version 3 or "not critical" and is otherwise the same. The issuer has signed the
//! original, so the check of that signature first undoes the change. Both forms mean the same, and one of version 1 can
//! still be no CA, because it has no extension that says so.

use std::borrow::Cow;

use rustls::pki_types::{AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm};
use x509_parser::asn1_rs::{Any, FromDer};
use x509_parser::nom::Offset;
use x509_parser::oid_registry::{
    OID_X509_EXT_CERTIFICATE_POLICIES, OID_X509_EXT_INHIBIT_ANY_POLICY, OID_X509_EXT_POLICY_CONSTRAINTS,
};

use crate::certificate::Fields;
use crate::der::{BOOLEAN, INTEGER, SEQUENCE, encode};

const VERSION: u8 = 0xa0;
const VERSION_3: &[u8] = &[VERSION, 3, INTEGER, 1, 2];
const REQUIRE_EXPLICIT_POLICY: u8 = 0x80;
const TRUE: u8 = 0xff;
const FALSE: u8 = 0;

/// Returns the certificate itself if it needs no stand-in.
pub(super) fn of<'a>(certificate: &'a CertificateDer<'_>) -> CertificateDer<'a> {
    let changed = || {
        let parts = content_of(certificate)?;
        let fields = Fields::of_signed(parts)?;
        let (signed, signature) = parts.split_at_checked(fields.signed.as_ref().len())?;
        let content = content_of(signed)?;
        let signed = match content.first() != Some(&VERSION) && fields.signed.extensions().is_empty() {
            true => encode(SEQUENCE, &[VERSION_3, content]),
            false => with_policy_flags(signed, &fields, TRUE, FALSE)?,
        };
        Some(encode(SEQUENCE, &[&signed, signature]))
    };
    changed().map_or_else(|| CertificateDer::from(certificate.as_ref()), CertificateDer::from)
}

/// Returns the signed part that `signed` would stand in for.
fn original(signed: &[u8]) -> Option<Vec<u8>> {
    let fields = Fields::of_signed(signed)?;
    match fields.signed.extensions() {
        [] => Some(encode(SEQUENCE, &[content_of(signed)?.strip_prefix(VERSION_3)?])),
        _ => with_policy_flags(signed, &fields, FALSE, TRUE),
    }
}

/// Returns `None` unless the bytes are one sequence.
fn content_of(sequence: &[u8]) -> Option<&[u8]> {
    let (rest, value) = Any::from_der(sequence).ok()?;
    (rest.is_empty() && sequence.first() == Some(&SEQUENCE)).then_some(value.data)
}

/// Returns `None` unless an extension about policies has the flag `from`. The flag follows the extension's id.
///
/// Constraints that require an explicit policy stay critical, so rustls refuses them: nothing here compares the policies
/// of a chain. Without that requirement, the other constraints cannot make a chain invalid (RFC 5280, 6.1.5).
fn with_policy_flags(signed: &[u8], fields: &Fields<'_>, from: u8, to: u8) -> Option<Vec<u8>> {
    let constraints = fields.extension(&OID_X509_EXT_POLICY_CONSTRAINTS).filter(|constraints| {
        content_of(constraints.value).is_some_and(|content| content.first() != Some(&REQUIRE_EXPLICIT_POLICY))
    });
    let others = [OID_X509_EXT_CERTIFICATE_POLICIES, OID_X509_EXT_INHIBIT_ANY_POLICY].map(|id| fields.extension(&id));
    let mut changed = signed.to_vec();
    for extension in others.into_iter().chain([constraints]).flatten() {
        let id = extension.oid.as_bytes();
        if let Some([BOOLEAN, 1, flag, ..]) = changed.get_mut(signed.offset(id) + id.len()..)
            && *flag == from
        {
            *flag = to;
        }
    }
    (changed != signed).then_some(changed)
}

/// Checks the signatures of certificates that may be stand-ins. It must not check those of a handshake.
#[derive(Debug)]
pub(super) struct OverOriginal(pub(super) &'static dyn SignatureVerificationAlgorithm);

impl SignatureVerificationAlgorithm for OverOriginal {
    fn verify_signature(&self, key: &[u8], signed: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        // A certificate may also have been issued in the form of a stand-in.
        let mut forms = original(signed).map(Cow::Owned).into_iter().chain([Cow::Borrowed(signed)]);
        forms.find_map(|form| self.0.verify_signature(key, &form, signature).ok()).ok_or(InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.0.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.0.signature_alg_id()
    }
}
