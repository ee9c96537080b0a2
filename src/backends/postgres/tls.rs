//! Says whether a connection uses TLS, and with which certificates.
//!
//! With TLS the server's certificate is always verified, which libpq does not do below `verify-ca`. A variable can demand
//! more than the connection string does, but never less.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::ClientConfig;

use oncelog_auth::tls::{ServerTrust, client_config};
use oncelog_config::{KeyPairFiles, KeyStore, Secret, SecretSource};

use super::source::GivenSettings;

/// The name of the protocol in ALPN, without which a server refuses a direct handshake.
const PROTOCOL: &[u8] = b"postgresql";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TlsMode {
    Never,
    /// Only if the server refuses the login without it.
    IfNeeded,
    IfOffered,
    Always,
    /// The handshake begins without asking the server.
    Direct,
}

pub(super) struct Tls {
    pub(super) mode: TlsMode,
    /// Without one, the system's CAs are trusted.
    ca: Option<Ca>,
    own: Option<OwnCertificate>,
    sends_name: bool,
}

struct Ca {
    file: PathBuf,
    /// Where the user has named it.
    setting: &'static str,
    /// Whether the certificate must be for the host. Only `verify-ca` does without.
    checks_name: bool,
}

struct OwnCertificate {
    cert: PathBuf,
    key: PathBuf,
    password: Option<Secret>,
}

fn mode(given: &GivenSettings<'_>) -> Result<TlsMode, String> {
    let is_demand = |mode: &&str| ["require", "verify-ca", "verify-full"].contains(mode);
    let needs_tls = given.ca_file.is_some() || given.get("sslrootcert") == Some("system");
    let mode = match given.string.get("sslmode").or(given.variables.get("sslmode").filter(is_demand)) {
        Some("disable") => TlsMode::Never,
        Some("allow") => TlsMode::IfNeeded,
        Some("prefer") => TlsMode::IfOffered,
        Some(mode) if is_demand(&mode) => TlsMode::Always,
        Some(_) => {
            return Err(
                "sslmode in cluster.database must be disable, allow, prefer, require, verify-ca or verify-full".into(),
            );
        }
        None if needs_tls => TlsMode::Always,
        None => TlsMode::IfOffered,
    };
    match (given.get("sslnegotiation"), mode) {
        (None | Some("postgres"), mode) => Ok(mode),
        (Some("direct"), TlsMode::Always) => Ok(TlsMode::Direct),
        (Some(_), _) => {
            Err("sslnegotiation in cluster.database must be postgres, or direct with sslmode=require or more".into())
        }
    }
}

/// Anybody can get a certificate from a public CA, so with those `verify-ca` checks the name too.
fn ca(given: &GivenSettings<'_>) -> Result<Option<Ca>, String> {
    let checks_name = given.string.get("sslmode") != Some("verify-ca");
    let (file, setting) = match (given.ca_file, given.string.get("sslrootcert")) {
        (Some(_), Some(_)) => {
            return Err(
                "cluster.database has sslrootcert, and cluster.database_ca_file is set: keep one of them".into()
            );
        }
        (Some(file), None) => (Some(file.to_owned()), "cluster.database_ca_file"),
        (None, _) if given.get("sslrootcert") == Some("system") => return Ok(None),
        (None, _) => (given.file("sslrootcert", ".postgresql/root.crt"), "sslrootcert of cluster.database"),
    };
    Ok(file.map(|file| Ca { file, setting, checks_name }))
}

/// As in libpq, a certificate that does not exist is not presented.
fn own_certificate(given: &GivenSettings<'_>) -> Result<Option<OwnCertificate>, String> {
    let cert = given.file("sslcert", ".postgresql/postgresql.crt");
    let Some(cert) = cert.filter(|cert| cert.exists() && given.get("sslcertmode") != Some("disable")) else {
        return Ok(None);
    };
    let key = given.file("sslkey", ".postgresql/postgresql.key");
    let key = key.ok_or("cluster.database has a client certificate without its key: add sslkey")?;
    Ok(Some(OwnCertificate { cert, key, password: given.get("sslpassword").map(Secret::new) }))
}

impl Tls {
    pub(super) fn new(given: &GivenSettings<'_>) -> Result<Self, String> {
        let sends_name = given.get("sslsni") != Some("0");
        Ok(Self { mode: mode(given)?, ca: ca(given)?, own: own_certificate(given)?, sends_name })
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &Path> {
        let own = self.own.iter().flat_map(|own| [own.cert.as_path(), &own.key]);
        self.ca.iter().map(|ca| ca.file.as_path()).chain(own)
    }

    /// Reads the files for each connection, so that renewed ones take effect without a restart.
    pub(super) fn config(&self) -> Result<ClientConfig, String> {
        let trust = match &self.ca {
            None => ServerTrust::System,
            Some(Ca { file, checks_name: true, .. }) => ServerTrust::Store(KeyStore::file(file)),
            Some(Ca { file, checks_name: false, .. }) => ServerTrust::StoreWithAnyName(KeyStore::file(file)),
        };
        let mut config = client_config(&trust, None).map_err(|why| match &self.ca {
            None => format!("{why} in cluster.database_ca_file"),
            Some(ca) => format!("{}: {why}", ca.setting),
        })?;
        if let Some(OwnCertificate { cert, key, password }) = &self.own {
            let password = password.clone().map(SecretSource::Text);
            let key = KeyStore { password, password_setting: "sslpassword in cluster.database", ..KeyStore::file(key) };
            config = client_config(&trust, Some(&KeyPairFiles { cert: KeyStore::file(cert), key }))
                .map_err(|why| format!("sslcert and sslkey of cluster.database: {why}"))?;
        }
        let mut config = Arc::unwrap_or_clone(config);
        config.alpn_protocols = vec![PROTOCOL.to_vec()];
        config.enable_sni = self.sends_name;
        Ok(config)
    }
}
