//! Lets rustls check two kinds of certificate that its parser refuses: those of X.509 version 1, and those with a
//! critical list of policies. Any policy is acceptable here, as it is for Kafka.
//!
//! rustls gets a *stand-in*, which says version 3 or "not critical" and is otherwise the same. The issuer has signed the
//! original, so the check of that signature first undoes the change. Both forms mean the same, and one of version 1 can
//! still be no CA, because it has no extension that says so.

use std::borrow::Cow;

use rustls::pki_types::{AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm};

use crate::certificate::{Fields, VERSION};
use crate::der::{Der, INTEGER, SEQUENCE, encode};

const VERSION_3: &[u8] = &[VERSION, 3, INTEGER, 1, 2];
const POLICIES: &[u8] = &[0x55, 29, 32];
const TRUE: u8 = 0xff;
const FALSE: u8 = 0;

/// Returns the certificate itself if it needs no stand-in.
pub(super) fn of<'a>(certificate: &'a CertificateDer<'_>) -> CertificateDer<'a> {
    let changed = || {
        let mut whole = Der(certificate);
        let mut parts = whole.take(SEQUENCE).filter(|_| whole.0.is_empty())?;
        let signed = parts.whole()?;
        let fields = Fields::of_signed(signed)?;
        let signed = match fields.is_version_1 && fields.extensions().next().is_none() {
            true => encode(SEQUENCE, &[VERSION_3, fields.unversioned]),
            false => with_policies_flag(signed, &fields, TRUE, FALSE)?,
        };
        Some(encode(SEQUENCE, &[&signed, parts.0]))
    };
    changed().map_or_else(|| CertificateDer::from(certificate.as_ref()), CertificateDer::from)
}

/// Returns the signed part that `signed` would stand in for.
fn original(signed: &[u8]) -> Option<Vec<u8>> {
    let fields = Fields::of_signed(signed)?;
    match fields.extensions().next() {
        None => Some(encode(SEQUENCE, &[fields.unversioned])),
        Some(_) => with_policies_flag(signed, &fields, FALSE, TRUE),
    }
}

/// Returns `None` unless the list of policies has the flag `from`.
fn with_policies_flag(signed: &[u8], fields: &Fields<'_>, from: u8, to: u8) -> Option<Vec<u8>> {
    let flag = fields.extensions().find(|extension| extension.id == POLICIES)?.critical.filter(|it| **it == from)?;
    Some(signed.iter().map(|byte| if std::ptr::eq(byte, flag) { to } else { *byte }).collect())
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
