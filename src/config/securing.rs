//! Resolves the raw security settings for each port, and runs the checks that span several settings.

use std::path::{Path, PathBuf};

use figment::value::Value;
use serde::{Deserialize, Serialize};

use super::settings::{RawConfig, RawListener};
use super::{
    Admin, AdminAuth, Authorizer, ClientAuth, Config, HostPort, Listener, ListenerName, Mechanism, OAuth, Protocol,
    Sasl, Secret, Tls, console, syntax, users,
};

/// The `tls.*` settings, or a listener's overrides of them.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct RawTls {
    cert_file: Option<PathBuf>,
    key_file: Option<PathBuf>,
    client_ca_file: Option<PathBuf>,
    client_auth: Option<ClientAuth>,
    principal_rules: Option<String>,
    dev_certs: bool,
    dev_hosts: Option<Value>,
}

/// `listeners.NAME.sasl.*`.
#[derive(Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ListenerSasl {
    mechanisms: Option<Value>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RawSasl {
    mechanisms: Option<Value>,
    max_reauth_ms: i64,
    failure_delay_ms: i64,
    max_users: usize,
    oauth: RawOAuth,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawOAuth {
    jwks: Option<String>,
    ca_file: Option<PathBuf>,
    issuer: Option<String>,
    audience: Value,
    subject_claim: String,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "each field is a separate boolean setting")]
pub(super) struct RawAcl {
    enabled: bool,
    super_users: Value,
    allow_everyone_if_no_acl_found: bool,
    max_acls: usize,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "each field is a separate boolean setting")]
pub(super) struct RawAdmin {
    bind: HostPort,
    token: Option<String>,
    token_file: Option<PathBuf>,
    auth: AdminAuth,
    open_metrics: bool,
    read_only: bool,
    hosts: Value,
    tls: bool,
    client_auth: ClientAuth,
}

impl RawTls {
    pub(super) fn builtin() -> Self {
        Self { client_auth: Some(ClientAuth::None), principal_rules: Some("DEFAULT".to_owned()), ..Self::default() }
    }

    /// Returns the certificate and key files, which must be set together. `prefix` names the settings in errors.
    fn pair(&self, prefix: &str) -> Result<Option<(PathBuf, PathBuf)>, String> {
        match (&self.cert_file, &self.key_file) {
            (Some(_), None) => Err(format!("{prefix}.cert_file is set without its key: set {prefix}.key_file too")),
            (None, Some(_)) => {
                Err(format!("{prefix}.key_file is set without its certificate: set {prefix}.cert_file too"))
            }
            (cert, key) => Ok(cert.clone().zip(key.clone())),
        }
    }
}

impl RawSasl {
    pub(super) fn builtin() -> Self {
        let subject_claim = "sub".to_owned();
        let oauth = RawOAuth { jwks: None, ca_file: None, issuer: None, audience: "".into(), subject_claim };
        Self { mechanisms: None, max_reauth_ms: 0, failure_delay_ms: 100, max_users: 10_000, oauth }
    }

    /// Converts the fields that need no further validation. [`secure`] fills in the rest.
    pub(super) fn resolve(self) -> Sasl {
        let Self { max_reauth_ms, failure_delay_ms, max_users, .. } = self;
        Sasl { max_reauth_ms, failure_delay_ms, max_users, oauth: None }
    }
}

impl RawAcl {
    pub(super) fn builtin() -> Self {
        Self { enabled: false, super_users: "".into(), allow_everyone_if_no_acl_found: false, max_acls: 100_000 }
    }

    pub(super) fn resolve(self) -> Authorizer {
        let Self { enabled, super_users, allow_everyone_if_no_acl_found, max_acls } = self;
        let super_users = syntax::principals(&super_users).unwrap_or_default();
        Authorizer { enabled, super_users, allow_everyone_if_no_acl_found, max_acls }
    }
}

impl RawAdmin {
    pub(super) fn builtin() -> Self {
        Self {
            bind: HostPort::new("127.0.0.1", 9644),
            token: None,
            token_file: None,
            auth: AdminAuth::Auto,
            open_metrics: true,
            read_only: false,
            hosts: "".into(),
            tls: false,
            client_auth: ClientAuth::None,
        }
    }

    /// Converts the fields that need no further validation. [`secure`] fills in the rest.
    pub(super) fn resolve(self) -> Admin {
        let Self { bind, auth, open_metrics, read_only, hosts, .. } = self;
        let hosts = console::hosts(&hosts).unwrap_or_default();
        Admin { bind, token: None, auth, open_metrics, read_only, hosts, tls: None }
    }

    fn token(&self, dir: &Path) -> Result<Option<Secret>, String> {
        let Some(path) = &self.token_file else { return Ok(self.token.as_ref().map(Secret::new)) };
        if self.token.is_some() {
            return Err("admin.token and admin.token_file are both set: keep one of them".to_owned());
        }
        let token = Secret::from_file(&dir.join(path)).map_err(|why| format!("admin.token_file: {why}"))?;
        if !token.is_token() {
            return Err(format!("admin.token_file: {} must hold {}", path.display(), syntax::Syntax::Token.expected()));
        }
        Ok(Some(token))
    }
}

/// Completes `config`, and reads the files that hold passwords and the token. Relative paths begin at `dir`.
pub(super) fn secure(config: &mut Config, settings: &RawConfig, dir: &Path) -> Result<(), String> {
    let RawConfig { tls, admin, .. } = settings;
    if tls.pair("tls")?.is_some() && tls.dev_certs {
        return Err("tls.cert_file and tls.dev_certs are both set: keep one of them".to_owned());
    }
    let hosts = tls.dev_hosts.as_ref().map(syntax::certificate_hosts).transpose()?.unwrap_or_default();
    config.dev_certs = tls.dev_certs.then_some(hosts);
    config.sasl.oauth = oauth(settings.sasl.oauth.clone())?;
    for (name, raw) in &settings.listeners {
        if let Some(open) = ListenerName::read(name).filter(|_| raw.bind.is_some()) {
            listener(config.listeners.open(open), &format!("listeners.{name}"), raw, settings)?;
        }
    }
    if !admin.tls && admin.client_auth != ClientAuth::None {
        return Err("admin.client_auth needs TLS on the admin port: set admin.tls = true".to_owned());
    }
    let https = |port: &str, client_auth| port_tls(settings, port, &RawTls::default(), client_auth);
    config.admin.tls = admin.tls.then(|| https("admin", admin.client_auth)).transpose()?;
    config.console.tls = settings.console.tls.then(|| https("console", ClientAuth::None)).transpose()?;
    config.admin.token = admin.token(dir)?;
    config.users = users::load(&settings.users, settings.users_file.as_deref(), dir)?;
    config.acls = syntax::rules(&settings.acls)?;
    if !config.acls.is_empty() && !config.acl.enabled {
        return Err("acls declares rules that would not be enforced: set acl.enabled = true".to_owned());
    }
    if !admin.open_metrics && (!config.is_secured() || admin.auth == AdminAuth::Off) {
        return Err(
            "admin.open_metrics = false would not be enforced: set admin.token, and do not turn admin.auth off"
                .to_owned(),
        );
    }
    if config.is_secured() && !config.given.contains("console.read_only") {
        config.console.read_only = false;
    }
    Ok(())
}

fn oauth(raw: RawOAuth) -> Result<Option<OAuth>, String> {
    let RawOAuth { jwks, ca_file, issuer, audience, subject_claim } = raw;
    let audience = syntax::list(&audience, ',')?;
    match jwks {
        None if ca_file.is_none() && issuer.is_none() && audience.is_empty() => Ok(None),
        None => Err("sasl.oauth has no keys to check tokens with: set sasl.oauth.jwks".to_owned()),
        Some(_) if audience.is_empty() => {
            Err("sasl.oauth.jwks would admit tokens that were issued for other services: set sasl.oauth.audience"
                .to_owned())
        }
        Some(jwks) => Ok(Some(OAuth { jwks: syntax::jwks(&jwks)?, ca_file, issuer, audience, subject_claim })),
    }
}

fn listener(open: &mut Listener, key: &str, raw: &RawListener, settings: &RawConfig) -> Result<(), String> {
    let protocol = raw.protocol.as_deref().and_then(Protocol::read).unwrap_or_default();
    let unused = |part: &str, protocols: &str| {
        Err(format!("{key}.{part} has no effect with {}: set {key}.protocol to {protocols}", protocol.as_str()))
    };
    if protocol.has_tls() {
        let overrides = raw.tls.clone().unwrap_or_default();
        // The broker-wide setting does not apply to SASL_SSL listeners (KIP-684).
        let general = settings.tls.client_auth.filter(|_| protocol == Protocol::Ssl);
        open.tls = Some(port_tls(settings, key, &overrides, overrides.client_auth.or(general).unwrap_or_default())?);
    } else if raw.tls.is_some() {
        return unused("tls", "SSL or SASL_SSL");
    }
    if !protocol.has_sasl() {
        return if raw.sasl.is_some() { unused("sasl", "SASL_SSL or SASL_PLAINTEXT") } else { Ok(()) };
    }
    let is_possible =
        |mechanism: &Mechanism| *mechanism != Mechanism::OAuthBearer || settings.sasl.oauth.jwks.is_some();
    let overrides = raw.sasl.as_ref().and_then(|sasl| sasl.mechanisms.as_ref());
    open.mechanisms = match overrides.or(settings.sasl.mechanisms.as_ref()) {
        Some(named) => syntax::mechanisms(named)?,
        None => Mechanism::ALL.into_iter().filter(is_possible).collect(),
    };
    if !open.mechanisms.iter().all(is_possible) {
        return Err(format!("{key} offers OAUTHBEARER without keys to check tokens with: set sasl.oauth.jwks"));
    }
    Ok(())
}

/// A port's own settings override `tls.*`, which overrides the development certificates.
fn port_tls(settings: &RawConfig, port: &str, overrides: &RawTls, client_auth: ClientAuth) -> Result<Tls, String> {
    let general = &settings.tls;
    let dev = general.dev_certs.then(|| Tls::dev(&settings.data_dir));
    let (dev_pair, dev_ca) = dev.map(|dev| ((dev.cert_file, dev.key_file), dev.client_ca_file)).unzip();
    let Some((cert_file, key_file)) = overrides.pair(&format!("{port}.tls"))?.or(general.pair("tls")?).or(dev_pair)
    else {
        return Err(format!(
            "{port} uses TLS and has no certificate: set tls.cert_file and tls.key_file, or tls.dev_certs = true for tests"
        ));
    };
    let client_ca_file = overrides.client_ca_file.clone().or(general.client_ca_file.clone()).or(dev_ca.flatten());
    if client_auth != ClientAuth::None && client_ca_file.is_none() {
        return Err(format!(
            "{port} asks clients for a certificate and has no CA to check it with: set tls.client_ca_file"
        ));
    }
    let principal_rules = overrides.principal_rules.clone().or(general.principal_rules.clone()).unwrap_or_default();
    Ok(Tls { cert_file, key_file, client_ca_file, client_auth, principal_rules })
}

/// Warnings about settings that are valid but protect less than they seem to.
pub(super) fn warnings(config: &Config, settings: &RawConfig) -> Vec<String> {
    let mut notes = Vec::new();
    let requires_cert = |open: &Listener| open.tls.as_ref().is_some_and(|tls| tls.client_auth == ClientAuth::Required);
    let authenticates = |open: &Listener| open.protocol().has_sasl() || requires_cert(open);
    let any = |test: &dyn Fn(&Listener) -> bool| config.listeners.iter().any(|(_, open)| test(open));
    if !config.acl.enabled && (any(&authenticates) || !config.users.is_empty()) {
        notes.extend(config.listeners.iter().filter(|(_, open)| !authenticates(open)).map(|(name, _)| {
            let name = name.as_str();
            format!(
                "clients of the {name} listener need no credential and may do everything, even change passwords: set \
                 listeners.{name}.protocol or acl.enabled"
            )
        }));
    }
    let has_tls = any(&|open| open.tls.is_some()) || config.admin.tls.is_some() || config.console.tls.is_some();
    let general = [
        (
            (settings.sasl.mechanisms.is_some() || config.sasl.oauth.is_some())
                && !any(&|open| open.protocol().has_sasl()),
            "no listener uses the SASL settings: set listeners.external.protocol to SASL_SSL or SASL_PLAINTEXT",
        ),
        (
            !has_tls && (settings.tls.dev_certs || settings.tls.cert_file.is_some()),
            "no port uses the TLS certificate: set listeners.external.protocol to SSL or SASL_SSL",
        ),
        (
            settings.tls.client_auth == Some(ClientAuth::Required) && !any(&requires_cert),
            "tls.client_auth applies to SSL listeners only: a SASL_SSL listener needs listeners.NAME.tls.client_auth",
        ),
        (
            !config.acl.enabled && !config.acl.super_users.is_empty(),
            "acl.super_users has no effect, because every client may do everything: set acl.enabled = true",
        ),
        (
            config.is_secured() && config.admin.auth == AdminAuth::Off && !config.admin.bind.is_loopback(),
            "admin.auth is off: anybody who reaches the admin port may use it without a credential",
        ),
    ];
    notes.extend(general.into_iter().filter(|(applies, _)| *applies).map(|(_, note)| note.to_owned()));
    notes
}
