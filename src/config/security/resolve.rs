//! Combines the security settings for each port, and runs the checks that span several settings.

use std::path::{Path, PathBuf};

use super::ineffective::{ANY_ISSUER, NO_AUDIENCE};
use crate::syntax::{self, Syntax};
use crate::values::Values;
use crate::{
    AdminAuth, ClientAuth, Config, ConfigError, ConsoleBind, Environment, KeyPairFiles, KeyStore, ListenerConfig,
    Mechanism, OAuthConfig, Secret, SecretSource, SecurityProtocol, TlsConfig, users,
};

fn refuse<T>(why: impl Into<String>) -> Result<T, ConfigError> {
    Err(ConfigError(why.into()))
}

/// Completes `config`, and reads the files that hold passwords and the token.
pub(crate) fn resolve(
    config: &mut Config,
    values: &Values,
    environment: &Environment,
    notes: &mut Vec<String>,
) -> Result<(), ConfigError> {
    let dir = &environment.dir;
    let dev_certs = values.get::<bool>("tls.dev_certs")?;
    if key_pair(values, "tls")?.is_some() && dev_certs {
        return refuse("tls.cert_file and tls.dev_certs are both set: keep one of them");
    }
    let hosts = syntax::certificate_hosts(&values.value("tls.dev_hosts")).map_err(ConfigError)?;
    config.dev_certs = dev_certs.then_some(hosts);
    config.sasl.oauth = oauth(values, "", environment)?;
    let has_keys = values.entries().any(|entry| entry.key.ends_with("sasl.oauth.jwks"));
    if !has_keys && ["ca_file", "issuer", "audience"].iter().any(|name| is_set(values, &format!("sasl.oauth.{name}"))) {
        return refuse("sasl.oauth has no keys to check tokens with: set sasl.oauth.jwks");
    }
    for (name, open) in config.listeners.iter_mut() {
        listener(open, &format!("listeners.{}", name.as_str()), values, environment)?;
    }
    let client_auth = values.get("admin.client_auth")?;
    if values.get("admin.tls")? {
        config.admin.tls = Some(port_tls(values, "admin", "tls", client_auth)?);
    } else if client_auth != ClientAuth::None {
        return refuse("admin.client_auth needs TLS on the admin port: set admin.tls = true");
    }
    if values.get("console.tls")? {
        config.console.tls = Some(port_tls(values, "console", "tls", ClientAuth::None)?);
    }
    config.admin.token = token(values, "admin.token", dir, notes)?;
    config.admin.metrics_token = token(values, "admin.metrics_token", dir, notes)?;
    if config.admin.token.is_some() && config.admin.token == config.admin.metrics_token {
        return refuse("admin.metrics_token equals admin.token, so a scraper could do everything: choose another one");
    }
    let users_file: Option<PathBuf> = values.get("users_file")?;
    config.users =
        users::load(&values.value("users"), users_file.as_deref(), environment, notes).map_err(ConfigError)?;
    config.acls = syntax::rules(&values.value("acls")).map_err(ConfigError)?;
    config.acl.super_users = syntax::principals(&values.value("acl.super_users")).map_err(ConfigError)?;
    if !config.acls.is_empty() && !config.acl.enabled {
        return refuse("acls declares rules that would not be enforced: set acl.enabled = true");
    }
    if values.given("admin.open_metrics").is_some() && !config.admin.open_metrics && !config.admin_needs_credentials() {
        return refuse(
            "admin.open_metrics = false would not be enforced: set admin.token, and do not turn admin.auth off",
        );
    }
    let is_encrypted = config.listeners.iter().all(|(_, open)| open.tls.is_some());
    let needs_tls = config.is_secured() && is_encrypted && !values.get::<bool>("admin.tls_proxy")?;
    config.admin.refuses_remote_passwords = needs_tls && config.admin.tls.is_none();
    config.console.refuses_remote_passwords = needs_tls && config.console.tls.is_none();
    let is_local =
        matches!(&config.console.bind, ConsoleBind::IfFree(at) | ConsoleBind::Required(at) if at.is_loopback());
    let read_only: Option<bool> = values.get("console.read_only")?;
    config.console.read_only = read_only.unwrap_or(!is_local && !config.is_secured());
    Ok(())
}

/// Returns the certificate and key files under `prefix`, which must be set together.
fn key_pair(values: &Values, prefix: &str) -> Result<Option<KeyPairFiles>, ConfigError> {
    let file = |name: &str| store(values, &format!("{prefix}.{name}"), prefix, "tls.key_password");
    match (file("cert_file")?, file("key_file")?) {
        (Some(_), None) => refuse(format!(
            "{prefix}.cert_file is set without its key: set {prefix}.key_file too, which may be the same file"
        )),
        (None, Some(_)) => {
            refuse(format!("{prefix}.key_file is set without its certificate: set {prefix}.cert_file too"))
        }
        (cert, key) => Ok(cert.zip(key).map(|(cert, key)| KeyPairFiles { cert, key })),
    }
}

/// Returns the store that `key` names. A password under the prefix `own` overrides the general one.
fn store(
    values: &Values,
    key: &str,
    own: &str,
    password_setting: &'static str,
) -> Result<Option<KeyStore>, ConfigError> {
    let password = |key: &str| match (values.get::<Option<String>>(key)?, values.get(&format!("{key}_file"))?) {
        (Some(_), Some(_)) => refuse(format!("{key} and {key}_file are both set: keep one of them")),
        (text, file) => {
            Ok(text.map(|text| SecretSource::Text(Secret::new(text))).or(Option::map(file, SecretSource::File)))
        }
    };
    let password = password(&password_setting.replacen("tls", own, 1))?.or(password(password_setting)?);
    Ok(values.get::<Option<String>>(key)?.map(|value| KeyStore {
        source: SecretSource::of(&value),
        password,
        password_setting,
    }))
}

/// Reads the token that `key` holds, or the file that `key` with `_file` names.
fn token(values: &Values, key: &str, dir: &Path, notes: &mut Vec<String>) -> Result<Option<Secret>, ConfigError> {
    let token = match (values.get::<Option<String>>(key)?, values.get::<Option<PathBuf>>(&format!("{key}_file"))?) {
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => return refuse(format!("{key} and {key}_file are both set: keep one of them")),
        (Some(text), None) => Secret::new(text),
        (None, Some(path)) => {
            let token = Secret::from_file(&dir.join(&path)).map_err(|why| ConfigError(format!("{key}_file: {why}")))?;
            if !token.is_token() {
                return refuse(format!("{key}_file: {} must hold {}", path.display(), Syntax::Token.expected()));
            }
            token
        }
    };
    token.check(key, notes).map_err(ConfigError)?;
    Ok(Some(token))
}

fn is_set(values: &Values, key: &str) -> bool {
    values.get::<Vec<String>>(key).is_ok_and(|items| !items.is_empty())
}

/// The settings under `prefix` override the general ones.
pub(super) fn oauth_key(values: &Values, prefix: &str, name: &str) -> String {
    let general = format!("sasl.oauth.{name}");
    Some(format!("{prefix}{general}")).filter(|key| values.entry(key).is_some()).unwrap_or(general)
}

/// Returns `None` if there are no keys.
fn oauth(values: &Values, prefix: &str, environment: &Environment) -> Result<Option<OAuthConfig>, ConfigError> {
    let key = |name: &str| oauth_key(values, prefix, name);
    let Some(jwks) = values.get::<Option<String>>(&key("jwks"))? else { return Ok(None) };
    let variable = |name: &str| {
        let given = [name.to_lowercase(), name.to_owned()].map(|name| environment.vars.get(&name).cloned());
        given.into_iter().flatten().find(|value| !value.is_empty())
    };
    Ok(Some(OAuthConfig {
        jwks: syntax::jwks(&jwks).map_err(ConfigError)?,
        ca_file: values.get(&key("ca_file"))?,
        issuer: values.get::<Option<String>>(&key("issuer"))?.filter(|issuer| issuer != ANY_ISSUER),
        audience: Some(values.get::<Vec<String>>(&key("audience"))?)
            .filter(|all| *all != [NO_AUDIENCE])
            .unwrap_or_default(),
        subject_claim: values.get(&key("subject_claim"))?,
        clock_skew_seconds: values.get(&key("clock_skew_seconds"))?,
        refresh_ms: values.get(&key("refresh_ms"))?,
        proxy: variable("HTTPS_PROXY").map(Secret::new),
        no_proxy: variable("NO_PROXY").unwrap_or_default(),
    }))
}

/// `key` is `listeners.NAME`.
fn listener(
    open: &mut ListenerConfig,
    key: &str,
    values: &Values,
    environment: &Environment,
) -> Result<(), ConfigError> {
    open.max_connections = values.get(&format!("{key}.max_connections"))?;
    open.max_connections_per_second = values.get(&format!("{key}.max_connections_per_second"))?;
    let protocol: Option<String> = values.get(&format!("{key}.protocol"))?;
    let protocol = protocol.as_deref().and_then(SecurityProtocol::read).unwrap_or_default();
    let check_unused = |part: &str, protocols: &str| {
        if !values.entries().any(|entry| entry.key.starts_with(&format!("{key}.{part}."))) {
            return Ok(());
        }
        refuse(format!("{key}.{part} has no effect with {}: set {key}.protocol to {protocols}", protocol.as_str()))
    };
    if protocol.has_tls() {
        // The broker-wide setting does not apply to SASL_SSL listeners (KIP-684).
        let general = if protocol == SecurityProtocol::Ssl { values.get("tls.client_auth")? } else { ClientAuth::None };
        let own: Option<ClientAuth> = values.get(&format!("{key}.tls.client_auth"))?;
        open.tls = Some(port_tls(values, key, &format!("{key}.tls"), own.unwrap_or(general))?);
    } else {
        check_unused("tls", "SSL or SASL_SSL")?;
    }
    if !protocol.has_sasl() {
        return check_unused("sasl", "SASL_SSL or SASL_PLAINTEXT");
    }
    open.max_reauth_ms = values.get(&format!("{key}.sasl.max_reauth_ms"))?;
    if values.entries().any(|entry| entry.key.starts_with(&format!("{key}.sasl.oauth."))) {
        open.oauth = oauth(values, &format!("{key}."), environment)?;
    }
    let has_keys = open.oauth.is_some() || values.entry("sasl.oauth.jwks").is_some();
    let is_possible = |mechanism: &Mechanism| *mechanism != Mechanism::OAuthBearer || has_keys;
    open.mechanisms = match values.entry(&format!("{key}.sasl.mechanisms")).or(values.entry("sasl.mechanisms")) {
        Some(named) => syntax::mechanisms(&named.value).map_err(ConfigError)?,
        None => Mechanism::ALL.into_iter().filter(is_possible).collect(),
    };
    if !open.mechanisms.iter().all(is_possible) {
        return refuse(format!("{key} offers OAUTHBEARER without keys to check tokens with: set sasl.oauth.jwks"));
    }
    Ok(())
}

/// The settings under the port's `own` prefix override `tls.*`, which overrides the development certificates.
fn port_tls(values: &Values, port: &str, own: &str, client_auth: ClientAuth) -> Result<TlsConfig, ConfigError> {
    let key = |name: &str| {
        Some(format!("{own}.{name}")).filter(|key| values.entry(key).is_some()).unwrap_or_else(|| format!("tls.{name}"))
    };
    let data_dir: PathBuf = values.get("data_dir")?;
    let dev = values.get::<bool>("tls.dev_certs")?.then(|| TlsConfig::dev(&data_dir));
    let (dev_pair, dev_ca) = dev.map(|dev| (dev.own, dev.client_cas)).unzip();
    let Some(pair) = key_pair(values, own)?.or(key_pair(values, "tls")?).or(dev_pair) else {
        return refuse(format!(
            "{port} uses TLS and has no certificate: set tls.cert_file and tls.key_file, or tls.dev_certs = true for tests"
        ));
    };
    let client_cas = store(values, &key("client_ca_file"), own, "tls.client_ca_password")?.or(dev_ca.flatten());
    if client_auth != ClientAuth::None && client_cas.is_none() {
        return refuse(format!(
            "{port} asks clients for a certificate and has no CA to check it with: set tls.client_ca_file"
        ));
    }
    Ok(TlsConfig {
        own: pair,
        client_cas,
        client_auth,
        principal_rules: values.get(&key("principal_rules"))?,
        versions: values.get(&key("versions"))?,
        cipher_suites: values.get(&key("cipher_suites"))?,
    })
}

/// Warnings about settings that are valid but protect less than they seem to.
pub(crate) fn warnings(config: &Config) -> Vec<String> {
    let mut notes = Vec::new();
    let requires_cert =
        |open: &ListenerConfig| open.tls.as_ref().is_some_and(|tls| tls.client_auth == ClientAuth::Required);
    let authenticates = |open: &ListenerConfig| open.protocol().has_sasl() || requires_cert(open);
    let any = |test: &dyn Fn(&ListenerConfig) -> bool| config.listeners.iter().any(|(_, open)| test(open));
    if !config.acl.enabled && (any(&authenticates) || !config.users.is_empty()) {
        notes.extend(config.listeners.iter().filter(|(_, open)| !authenticates(open)).map(|(name, _)| {
            let name = name.as_str();
            format!(
                "clients of the {name} listener need no credential and may do everything, even change passwords: set \
                 listeners.{name}.protocol or acl.enabled"
            )
        }));
    }
    if config.is_secured() && config.admin.auth == AdminAuth::Off && !config.admin.bind.is_loopback() {
        notes.push("admin.auth is off: anybody who reaches the admin port may use it without a credential".to_owned());
    }
    notes
}
