//! The parts of ECDSA that ring lacks: the curve P-521, SHA-512, and private keys without their public key, as keytool
//! writes them.

use std::sync::{Arc, LazyLock};

use p521::ecdsa::signature::hazmat::{PrehashSigner, PrehashVerifier};
use p521::pkcs8::{DecodePrivateKey, EncodePrivateKey, EncodePublicKey};
use ring::digest::{self, Algorithm, SHA256, SHA384, SHA512};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer,
    alg_id,
};
use rustls::sign::{Signer, SigningKey};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

use super::provider;
use super::stand_in::OverOriginal;

type Verification = &'static dyn SignatureVerificationAlgorithm;

#[derive(Debug)]
struct Ecdsa {
    curve: Curve,
    hash: Hash,
}

type Verify = fn(&[u8], &[u8], &[u8]) -> Option<()>;

#[derive(Debug)]
struct Curve {
    id: AlgorithmIdentifier,
    verify: Verify,
}

#[derive(Debug)]
struct Hash {
    signature_id: AlgorithmIdentifier,
    digest: &'static Algorithm,
}

macro_rules! curve {
    ($id:ident, $curve:ident) => {
        Curve {
            id: alg_id::$id,
            verify: |key, hash, signature| {
                let signature = $curve::ecdsa::Signature::from_der(signature).ok()?;
                $curve::ecdsa::VerifyingKey::from_sec1_bytes(key).ok()?.verify_prehash(hash, &signature).ok()
            },
        }
    };
}

const P256: Curve = curve!(ECDSA_P256, p256);
const P384: Curve = curve!(ECDSA_P384, p384);
const P521: Curve = curve!(ECDSA_P521, p521);
const WITH_SHA512: Hash = Hash { signature_id: alg_id::ECDSA_SHA512, digest: &SHA512 };

/// In TLS 1.3 the scheme names the curve, and rustls then uses only the first of these.
static SHA512_SCHEME: [Verification; 3] = [
    &Ecdsa { curve: P521, hash: WITH_SHA512 },
    &Ecdsa { curve: P384, hash: WITH_SHA512 },
    &Ecdsa { curve: P256, hash: WITH_SHA512 },
];
static SHORTER_HASHES: [(SignatureScheme, Verification); 2] = [
    (
        SignatureScheme::ECDSA_NISTP256_SHA256,
        &Ecdsa { curve: P521, hash: Hash { signature_id: alg_id::ECDSA_SHA256, digest: &SHA256 } },
    ),
    (
        SignatureScheme::ECDSA_NISTP384_SHA384,
        &Ecdsa { curve: P521, hash: Hash { signature_id: alg_id::ECDSA_SHA384, digest: &SHA384 } },
    ),
];

/// All algorithms that certificates and handshakes may be signed with.
pub(super) static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> = LazyLock::new(|| {
    let of_ring = provider().signature_verification_algorithms;
    let all = of_ring.all.iter().chain(&SHA512_SCHEME).chain(SHORTER_HASHES.iter().map(|(_, it)| it));
    let all: Vec<Verification> = all.map(|it| -> Verification { Box::leak(Box::new(OverOriginal(*it))) }).collect();
    let extended = |(scheme, known): &(SignatureScheme, &[Verification])| {
        let more = SHORTER_HASHES.iter().filter(|(own, _)| own == scheme).map(|(_, it)| it);
        (*scheme, &*known.iter().chain(more).copied().collect::<Vec<_>>().leak())
    };
    let mut mapping: Vec<_> = of_ring.mapping.iter().map(extended).collect();
    mapping.push((SignatureScheme::ECDSA_NISTP521_SHA512, &SHA512_SCHEME));
    WebPkiSupportedAlgorithms { all: all.leak(), mapping: mapping.leak() }
});

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        // P-521 takes no hash below half of its size. Leading zeros leave the hash's number as it is.
        let hash = digest::digest(self.hash.digest, message);
        let padding = vec![0; SHA512.output_len() - hash.as_ref().len()];
        (self.curve.verify)(key, &[&padding, hash.as_ref()].concat(), signature).ok_or(InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.curve.id
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.hash.signature_id
    }
}

/// Returns `None` for a key of another kind or size.
pub(super) fn signing_key(key: &PrivateKeyDer<'_>) -> Option<Arc<dyn SigningKey>> {
    macro_rules! secret {
        ($curve:ident) => {
            $curve::SecretKey::from_pkcs8_der(key.secret_der())
                .or_else(|_| $curve::SecretKey::from_sec1_der(key.secret_der()))
                .ok()
        };
    }
    let completed = || {
        let whole = secret!(p256).map(|it| it.to_pkcs8_der()).or_else(|| secret!(p384).map(|it| it.to_pkcs8_der()))?;
        by_ring(PrivateKeyDer::Pkcs8(whole.ok()?.as_bytes().to_vec().into()))
    };
    let large = || secret!(p521).map(|secret| -> Arc<dyn SigningKey> { Arc::new(P521Key(secret.into())) });
    by_ring(key.clone_key()).or_else(completed).or_else(large)
}

#[derive(Debug, Clone)]
struct P521Key(p521::ecdsa::SigningKey);

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme()).then(|| -> Box<dyn Signer> { Box::new(self.clone()) })
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(p521::PublicKey::from(self.0.verifying_key()).to_public_key_der().ok()?.into_vec().into())
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signed: Result<p521::ecdsa::Signature, _> = self.0.sign_prehash(digest::digest(&SHA512, message).as_ref());
        signed.map(|it| it.to_der().as_bytes().to_vec()).map_err(|_| Error::General("the key cannot sign".to_owned()))
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}

fn by_ring(key: PrivateKeyDer<'static>) -> Option<Arc<dyn SigningKey>> {
    provider().key_provider.load_private_key(key).ok()
}
