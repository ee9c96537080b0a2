//! Settings of TLS, SASL, ACLs and the admin port, as the rest of the broker reads them.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{Config, HostPort, Secret};

/// The folder of the data directory that holds the development certificates.
pub const CERTS_DIR: &str = "certs";

/// Kafka's `security.protocol`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Protocol {
    #[default]
    Plaintext,
    Ssl,
    SaslPlaintext,
    SaslSsl,
}

impl Protocol {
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

/// Kafka's `ssl.client.auth`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientAuth {
    /// Clients are not asked for a certificate.
    #[default]
    None,
    /// A client without a certificate is anonymous.
    Requested,
    /// A client without a certificate is refused.
    Required,
}

impl ClientAuth {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Requested => "requested",
            Self::Required => "required",
        }
    }
}

/// The TLS settings of one port. The files are PEM, and have not been opened yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tls {
    /// The certificate, followed by its intermediates.
    pub cert_file: PathBuf,
    /// The private key. It may be in the same file.
    pub key_file: PathBuf,
    /// The CAs of client certificates. It is set wherever clients are asked for one.
    pub client_ca_file: Option<PathBuf>,
    pub client_auth: ClientAuth,
    /// Kafka's `ssl.principal.mapping.rules`.
    pub principal_rules: String,
}

impl Tls {
    /// TLS with the development certificates of a data directory.
    pub fn dev(data_dir: &Path) -> Self {
        let dir = data_dir.join(CERTS_DIR);
        Self {
            cert_file: dir.join("server.crt"),
            key_file: dir.join("server.key"),
            client_ca_file: Some(dir.join("ca.crt")),
            client_auth: ClientAuth::None,
            principal_rules: "DEFAULT".to_owned(),
        }
    }
}

/// The settings that all SASL listeners share, including re-authentication (KIP-368).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sasl {
    pub max_reauth_ms: i64,
    pub failure_delay_ms: i64,
    pub max_users: usize,
    pub oauth: Option<OAuth>,
}

/// How OAUTHBEARER tokens are checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OAuth {
    /// The keys that sign tokens.
    pub jwks: Jwks,
    /// The CAs of an https URL, in place of the system's.
    pub ca_file: Option<PathBuf>,
    /// The required value of the `iss` claim.
    pub issuer: Option<String>,
    /// `aud` must name one of these.
    pub audience: Vec<String>,
    /// The claim that names the user.
    pub subject_claim: String,
}

/// The location of a JSON Web Key Set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Jwks {
    File(PathBuf),
    Url(String),
}

/// How requests are authorized.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "each field is a separate boolean setting")]
pub struct Authorizer {
    pub enabled: bool,
    /// Principals that may do everything, such as `User:admin`.
    pub super_users: Vec<String>,
    pub allow_everyone_if_no_acl_found: bool,
    pub max_acls: usize,
}

/// When the HTTP ports require a credential.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AdminAuth {
    /// Like `Required` if [`Config::is_secured`], and otherwise like `Off`.
    Auto,
    /// Clients need a credential except on loopback.
    Required,
    /// Clients need a credential on loopback too.
    Always,
    /// Clients never need a credential.
    Off,
}

/// The HTTP port for metrics, health and operators.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "each field is a separate boolean setting")]
pub struct Admin {
    /// Port 0 selects any free port.
    pub bind: HostPort,
    /// The bearer token that allows everything.
    pub token: Option<Secret>,
    pub auth: AdminAuth,
    pub open_metrics: bool,
    pub read_only: bool,
    /// The host names that browsers may use besides `localhost` and IP addresses.
    pub hosts: Vec<String>,
    /// Set if the port uses HTTPS.
    pub tls: Option<Tls>,
}

impl Config {
    /// Whether any access control is configured: SASL, client certificates, ACLs or an admin credential.
    pub fn is_secured(&self) -> bool {
        let is_mutual = |tls: &Option<Tls>| tls.as_ref().is_some_and(|tls| tls.client_auth != ClientAuth::None);
        self.acl.enabled
            || self.admin.token.is_some()
            || matches!(self.admin.auth, AdminAuth::Required | AdminAuth::Always)
            || is_mutual(&self.admin.tls)
            || self.listeners.iter().any(|(_, open)| open.protocol().has_sasl() || is_mutual(&open.tls))
    }
}
