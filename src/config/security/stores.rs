//! Where certificates and keys are. Nothing here opens them.

use std::fmt;
use std::path::{Path, PathBuf};

use crate::Secret;

/// Where a certificate, a key or a password is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecretSource {
    File(PathBuf),
    /// The setting has the content itself.
    Text(Secret),
}

/// Certificates or a key, as PEM or PKCS#12.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyStore {
    pub source: SecretSource,
    /// It is read only if the store is encrypted.
    pub password: Option<SecretSource>,
    /// Where a user gives the password, for messages.
    pub password_setting: &'static str,
}

/// What a side presents in its handshakes. Both may be in one file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyPairFiles {
    /// The certificate, followed by its intermediates.
    pub cert: KeyStore,
    pub key: KeyStore,
}

impl SecretSource {
    /// Takes the value of a setting for a file, which may also be PEM text.
    pub(crate) fn of(value: &str) -> Self {
        if value.contains("-----BEGIN") { Self::Text(Secret::new(value)) } else { Self::File(value.into()) }
    }
}

impl fmt::Display for SecretSource {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => path.display().fmt(out),
            Self::Text(_) => out.write_str("[PEM text]"),
        }
    }
}

impl KeyStore {
    /// A file for which no password can be given.
    pub fn file(path: &Path) -> Self {
        let password_setting =
            "a conversion with `openssl pkcs12 -nokeys -out ca.pem`, because this setting takes none";
        Self { source: SecretSource::File(path.to_owned()), password: None, password_setting }
    }
}

impl KeyPairFiles {
    pub fn files(cert: &Path, key: &Path) -> Self {
        Self { cert: KeyStore::file(cert), key: KeyStore::file(key) }
    }
}
