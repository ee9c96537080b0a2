//! Settings of TLS, SASL, ACLs and the admin port, as the rest of the broker reads them.

mod ineffective;
mod resolve;
mod stores;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use super::{AdminAuth, ClientAuth, Config, ListenerConfig, Secret};

pub(super) use ineffective::ineffective;
pub(super) use resolve::{resolve, warnings};
pub use stores::{KeyPairFiles, KeyStore, SecretSource};

/// The folder of the data directory that holds the development certificates.
pub const CERTS_DIR: &str = "certs";

pub(super) const TLS_VERSIONS: &[&str] = &["TLSv1.2", "TLSv1.3"];

/// Kafka's `security.protocol`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SecurityProtocol {
    #[default]
    Plaintext,
    Ssl,
    SaslPlaintext,
    SaslSsl,
}

impl SecurityProtocol {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Plaintext => "PLAINTEXT",
            Self::Ssl => "SSL",
            Self::SaslPlaintext => "SASL_PLAINTEXT",
            Self::SaslSsl => "SASL_SSL",
        }
    }

    /// Reads Kafka's name in upper or lower case.
    pub fn read(text: &str) -> Option<Self> {
        let all = [Self::Plaintext, Self::Ssl, Self::SaslPlaintext, Self::SaslSsl];
        all.into_iter().find(|protocol| protocol.as_str().eq_ignore_ascii_case(text))
    }

    pub const fn has_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    pub const fn has_sasl(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }
}

/// A SASL mechanism.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mechanism {
    /// The client sends its password (RFC 4616).
    Plain,
    /// The client proves that it knows its password (RFC 7677).
    ScramSha256,
    /// SCRAM with SHA-512.
    ScramSha512,
    /// The client sends a signed token (RFC 7628).
    OAuthBearer,
}

impl Mechanism {
    /// Every mechanism, in the order in which they are offered.
    pub const ALL: [Self; 4] = [Self::Plain, Self::ScramSha256, Self::ScramSha512, Self::OAuthBearer];

    /// The name in a SaslHandshake.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha512 => "SCRAM-SHA-512",
            Self::OAuthBearer => "OAUTHBEARER",
        }
    }

    /// Parses the name, which must be in upper case.
    pub fn read(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.as_str() == text)
    }
}

/// The TLS settings of one port. The files have not been opened yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsConfig {
    pub own: KeyPairFiles,
    /// The trusted certificates of clients and their CAs. It is set wherever clients are asked for one.
    pub client_cas: Option<KeyStore>,
    pub client_auth: ClientAuth,
    /// Kafka's `ssl.principal.mapping.rules`.
    pub principal_rules: String,
    /// Such as `TLSv1.3`.
    pub versions: Vec<String>,
    /// By their IANA names. If there are none, all are offered.
    pub cipher_suites: Vec<String>,
}

impl TlsConfig {
    /// TLS with the development certificates of a data directory.
    pub fn dev(data_dir: &Path) -> Self {
        let dir = data_dir.join(CERTS_DIR);
        Self {
            own: KeyPairFiles::files(&dir.join("server.crt"), &dir.join("server.key")),
            client_cas: Some(KeyStore::file(&dir.join("ca.crt"))),
            client_auth: ClientAuth::None,
            principal_rules: "DEFAULT".to_owned(),
            versions: TLS_VERSIONS.iter().map(ToString::to_string).collect(),
            cipher_suites: Vec::new(),
        }
    }
}

/// How OAUTHBEARER tokens are checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OAuthConfig {
    /// The keys that sign tokens.
    pub jwks: JwksLocation,
    /// The CAs of an https URL, in place of the system's.
    pub ca_file: Option<PathBuf>,
    /// The required value of the `iss` claim.
    pub issuer: Option<String>,
    /// `aud` must name one of these. If there are none, a token must have no `aud`.
    pub audience: Vec<String>,
    /// The claim that names the user.
    pub subject_claim: String,
    /// How far the issuer's clock may differ from ours (S-843).
    pub clock_skew_seconds: i64,
    /// How often a URL is read when no unknown key triggers a read.
    pub refresh_ms: u64,
    /// `HTTPS_PROXY`, which may hold a password.
    pub proxy: Option<Secret>,
    /// `NO_PROXY`.
    pub no_proxy: String,
}

/// The location of a JSON Web Key Set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JwksLocation {
    File(PathBuf),
    Url(String),
}

impl Config {
    /// Whether any access control is configured: SASL, client certificates, ACLs or an admin credential.
    pub fn is_secured(&self) -> bool {
        let is_mutual = |tls: &Option<TlsConfig>| tls.as_ref().is_some_and(|tls| tls.client_auth != ClientAuth::None);
        self.acl.enabled
            || self.admin.token.is_some()
            || matches!(self.admin.auth, AdminAuth::Required | AdminAuth::Always)
            || is_mutual(&self.admin.tls)
            || self.listeners.iter().any(|(_, open)| open.protocol().has_sasl() || is_mutual(&open.tls))
    }

    pub fn admin_needs_credentials(&self) -> bool {
        self.is_secured() && self.admin.auth != AdminAuth::Off
    }

    /// Whether a user's password opens the admin port. Any client can create a user on an open listener without ACLs. A
    /// password must then not give access to a port that a token or a certificate protects.
    pub fn takes_http_passwords(&self) -> bool {
        let client_auth = |tls: &Option<TlsConfig>| tls.as_ref().map_or(ClientAuth::None, |tls| tls.client_auth);
        let is_open = |listener: &ListenerConfig| {
            listener.mechanisms.is_empty() && client_auth(&listener.tls) != ClientAuth::Required
        };
        let is_guarded = self.admin.token.is_some() || client_auth(&self.admin.tls) != ClientAuth::None;
        let proves_nothing = !self.acl.enabled && self.listeners.iter().any(|(_, listener)| is_open(listener));
        self.admin_needs_credentials() && !(is_guarded && proves_nothing)
    }

    /// Whether the HTTP ports admit a request from this machine without a credential.
    pub fn trusts_loopback(&self) -> bool {
        matches!(self.admin.auth, AdminAuth::Required | AdminAuth::Off)
    }

    /// By default, metrics name transactional ids only if everyone who may read them may also list all ids.
    pub fn has_ids_in_metrics(&self) -> bool {
        let has_other_readers = self.admin.open_metrics || self.admin.metrics_token.is_some() || self.acl.enabled;
        let are_hidden = self.admin_needs_credentials() && has_other_readers;
        self.admin.ids_in_metrics.unwrap_or(!are_hidden)
    }
}
