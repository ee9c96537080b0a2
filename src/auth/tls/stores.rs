//! Reads certificates and keys from PEM and PKCS#12. The parsers' errors are not passed on, because they may quote a key.

use std::sync::Arc;

use p12_keystore::error::Error as StoreError;
use p12_keystore::{CertificateBag, Pkcs12Archive};
use regex_lite::Regex;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use x509_parser::asn1_rs::{FromDer, Sequence};

use oncelog_config::{KeyPairFiles, KeyStore, Secret, SecretSource};

use super::curves::signing_key;
use crate::certificate::Fields;
use crate::der::{INTEGER, OBJECT_ID, OCTET_STRING, SEQUENCE, encode};
use crate::read;

const JAVA_MAGIC: [[u8; 4]; 2] = [[0xfe, 0xed, 0xfe, 0xed], [0xce; 4]];
const ENCRYPTED_KEY: &str = "ENCRYPTED PRIVATE KEY";

pub(super) type Chain = Vec<CertificateDer<'static>>;

enum Content {
    Pem(String),
    Pkcs12(Pkcs12Archive),
}

pub(super) fn bytes(source: &SecretSource) -> Result<Vec<u8>, String> {
    match source {
        SecretSource::File(path) => read(path),
        // A variable often has its line breaks as escapes.
        SecretSource::Text(text) => {
            Ok(text.expose().replace("\\n", "\n").replace("\\r", "").replace('\\', "").into_bytes())
        }
    }
}

fn open(store: &KeyStore) -> Result<Content, String> {
    let name = &store.source;
    let bytes = bytes(&store.source)?;
    if JAVA_MAGIC.iter().any(|magic| bytes.starts_with(magic)) {
        return Err(format!(
            "{name} is a store of the type JKS or JCEKS, which cannot be read: convert it with `keytool -importkeystore \
             -srckeystore {name} -destkeystore store.p12 -deststoretype PKCS12`"
        ));
    }
    if Fields::of(&bytes).is_some() {
        return Err(format!(
            "{name} is a certificate in DER format: convert it with `openssl x509 -inform DER -in {name} -out cert.pem`"
        ));
    }
    if is_pkcs12(&bytes) {
        let convert = format!("openssl pkcs12 -legacy -nodes -in {name} -out store.pem");
        return decrypt(&bytes, store, &convert).map(Content::Pkcs12);
    }
    // Kafka also takes PEM that is indented, or on one line.
    let marker = Regex::new(r"\s*(-----(BEGIN|END) [A-Z0-9 ]+-----)\s*").expect("the pattern is valid");
    Ok(Content::Pem(marker.replace_all(&String::from_utf8_lossy(&bytes), "\n$1\n").into_owned()))
}

/// Some programs write a store without lengths, which has the same beginning.
fn is_pkcs12(bytes: &[u8]) -> bool {
    const VERSION_3: &[u8] = &[INTEGER, 1, 3];
    match bytes.strip_prefix(&[SEQUENCE, 0x80]) {
        Some(content) => content.starts_with(VERSION_3),
        None => Sequence::from_der(bytes).is_ok_and(|(_, store)| store.content.starts_with(VERSION_3)),
    }
}

fn decrypt(pkcs12: &[u8], store: &KeyStore, convert: &str) -> Result<Pkcs12Archive, String> {
    let KeyStore { source: name, password, password_setting } = store;
    let secret = match password {
        Some(SecretSource::File(path)) => Secret::from_file(path)?,
        Some(SecretSource::Text(text)) => text.clone(),
        None => Secret::new(""),
    };
    Pkcs12Archive::from_pkcs12(pkcs12, secret.expose()).map_err(|error| {
        let is_certain = matches!(error, StoreError::MacError(_));
        let is_unknown = matches!(error, StoreError::UnsupportedEncryptionScheme | StoreError::UnsupportedMacAlgorithm);
        match (password, is_certain, is_unknown) {
            (_, _, true) => format!("{name} uses an encryption that is not supported: convert it with `{convert}`"),
            (None, ..) => format!("{name} is encrypted: give its password in {password_setting}"),
            (Some(_), true, _) => format!("{password_setting} is not the password of {name}"),
            (Some(_), false, _) => {
                format!(
                    "{name} cannot be decrypted with {password_setting}: if that is right, convert it with `{convert}`"
                )
            }
        }
    })
}

/// Reads at least one certificate. The first of a key store is that of its key.
pub(super) fn certificates(store: &KeyStore) -> Result<Chain, String> {
    let name = &store.source;
    let found = open(store)?;
    let all = match &found {
        Content::Pem(text) => CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Chain, _>>().ok(),
        Content::Pkcs12(archive) => Some(chain(archive).map(|bag| bag.cert.as_der().to_vec().into()).collect()),
    };
    let missing = || format!("{name} does not hold complete certificates in PEM format or as PKCS#12");
    all.filter(|all| !all.is_empty()).ok_or_else(missing)
}

/// Returns the key's certificate and its issuers in order, and then all others. One that is there twice comes once.
fn chain(archive: &Pkcs12Archive) -> impl Iterator<Item = &CertificateBag> {
    let id = archive.keys.first().and_then(|key| key.local_key_id.as_ref());
    let mut next =
        archive.certs.iter().find(|bag| id.is_some_and(|id| bag.local_key_id.as_deref() == Some(id.as_ref())));
    let mut rest: Vec<&CertificateBag> = archive.certs.iter().collect();
    std::iter::from_fn(move || {
        let bag = next.or(rest.first().copied())?;
        rest.retain(|other| other.cert != bag.cert);
        next = rest.iter().copied().find(|issuer| issuer.cert.subject() == bag.cert.issuer());
        Some(bag)
    })
}

fn key(store: &KeyStore) -> Result<PrivateKeyDer<'static>, String> {
    let name = &store.source;
    let missing = || format!("{name} does not hold a private key in PEM format or as PKCS#12");
    let convert = format!("openssl pkcs8 -topk8 -v2 aes256 -in {name} -out key.pem");
    let archive = match open(store)? {
        Content::Pkcs12(archive) => archive,
        Content::Pem(text) if text.contains("Proc-Type: 4,ENCRYPTED") => {
            return Err(format!(
                "{name} is encrypted in OpenSSL's old way, which is weak: convert it with `{convert}`"
            ));
        }
        Content::Pem(text) => {
            if let Ok(key) = PrivateKeyDer::from_pem_slice(text.as_bytes()) {
                return Ok(key);
            }
            let relabelled = text.replace(ENCRYPTED_KEY, "PRIVATE KEY");
            let encrypted = PrivateKeyDer::from_pem_slice(relabelled.as_bytes()).map_err(|_| missing())?;
            decrypt(&as_pkcs12(encrypted.secret_der()), store, &convert)?
        }
    };
    archive.keys.first().map(|bag| PrivateKeyDer::Pkcs8(bag.key.as_der().to_vec().into())).ok_or_else(missing)
}

/// Wraps an encrypted key in a store (RFC 7292). Only the library for stores knows PBE-SHA1-3DES, which Kafka's manual uses.
fn as_pkcs12(encrypted_key: &[u8]) -> Vec<u8> {
    const DATA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 1];
    const SHROUDED_KEY: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 12, 10, 1, 2];
    let typed = |id: &[u8], value: &[u8]| encode(SEQUENCE, &[&encode(OBJECT_ID, &[id]), &encode(0xa0, &[value])]);
    let list_of = |item: &[u8]| typed(DATA, &encode(OCTET_STRING, &[&encode(SEQUENCE, &[item])]));
    encode(SEQUENCE, &[&[INTEGER, 1, 3], &list_of(&list_of(&typed(SHROUDED_KEY, encrypted_key)))])
}

/// Returns what a side presents in its handshakes, and when its certificate expires.
pub(super) fn identity(files: &KeyPairFiles) -> Result<(Arc<SingleCertAndKey>, i64), String> {
    let cert_name = &files.cert.source;
    let key_name = &files.key.source;
    let chain = certificates(&files.cert)?;
    let malformed = || format!("the certificate in {cert_name} is malformed");
    let leaf = chain.first().and_then(|leaf| Fields::of(leaf)).ok_or_else(malformed)?;
    let not_after_s = *leaf.validity_s().end();
    let key = signing_key(&key(&files.key)?).ok_or_else(|| {
        format!(
            "the key in {key_name} is not RSA with 2048 to 4096 bits, P-256, P-384, P-521 or Ed25519: have a certificate \
             issued for a new key from `openssl genpkey -algorithm RSA -out key.pem`"
        )
    })?;
    if key.public_key().is_some_and(|public| public.as_ref() != leaf.signed.subject_pki.raw) {
        return Err(format!(
            "the certificate in {cert_name} and the key in {key_name} cannot be used: the key does not belong to the first \
             certificate"
        ));
    }
    Ok((Arc::new(CertifiedKey::new(chain, key).into()), not_after_s))
}
