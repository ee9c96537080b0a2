//! Finds the security settings that protect nothing, or less than they say, because another one is missing.
//!
//! Each rule has an explicit value with which an operator says that this is meant.

use crate::listeners::parts;
use crate::sources::Entry;
use crate::values::Values;
use crate::{
    AdminAuth, ClientAuth, Config, ConfigError, ListenerConfig, ListenerName, Mechanism, SecurityProtocol, TlsConfig,
};

/// The value of `sasl.oauth.issuer` that admits every issuer.
pub(super) const ANY_ISSUER: &str = "any";
/// The value of `sasl.oauth.audience` that admits only tokens without an audience.
pub(super) const NO_AUDIENCE: &str = "none";

/// Returns a sentence with the remedy for each such setting.
pub(crate) fn ineffective(config: &Config, values: &Values) -> Result<Vec<String>, ConfigError> {
    let any = |test: &dyn Fn(&ListenerConfig) -> bool| config.listeners.iter().any(|(_, open)| test(open));
    let has_sasl = any(&|open| open.protocol().has_sasl());
    let ports = config.listeners.iter().map(|(_, open)| &open.tls).chain([&config.admin.tls, &config.console.tls]);
    let tls: Vec<&TlsConfig> = ports.flatten().collect();
    let is_protocol = |entry: &&Entry| parts(&entry.key).is_some_and(|(_, field)| field == "protocol");
    let chosen: Vec<SecurityProtocol> = values
        .entries()
        .filter(is_protocol)
        .filter_map(|entry| SecurityProtocol::read(entry.value.as_str()?))
        .collect();
    let is_plaintext_meant = chosen.contains(&SecurityProtocol::Plaintext);
    let is_auth_off = config.admin.auth == AdminAuth::Off;
    // Kafka's brokers also have a trust store for each other.
    let has_client_cas = values.given("tls.client_ca_file").is_some_and(|entry| !entry.origin.is_kafka_property());
    let has_client_auth = values.entries().any(|entry| entry.key.ends_with("client_auth") && is_given(values, entry));
    let rules = [
        (
            !config.acl.super_users.is_empty() && values.given("acl.enabled").is_none(),
            "acl.super_users has no effect, because every client may do everything: set acl.enabled = true, or to false \
             if that is meant",
        ),
        (
            !config.users.is_empty()
                && !has_sasl
                && !config.takes_http_passwords()
                && !is_plaintext_meant
                && !is_auth_off,
            "users are declared, but no port asks for a password: set listeners.external.protocol to SASL_SSL or \
             SASL_PLAINTEXT. If that is meant, set it to PLAINTEXT, or admin.auth to off",
        ),
        (
            is_external_forgotten(config, values) && (has_sasl || !config.users.is_empty() && !is_auth_off),
            "clients of the external listener need no credential and may do everything, even change passwords: set \
             listeners.external.protocol to SASL_SSL or SASL_PLAINTEXT, or to PLAINTEXT if that is meant",
        ),
        (
            (values.entry("sasl.mechanisms").is_some() || config.sasl.oauth.is_some())
                && !has_sasl
                && !is_plaintext_meant,
            "no listener uses the SASL settings: set listeners.external.protocol to SASL_SSL or SASL_PLAINTEXT, or to \
             PLAINTEXT if that is meant",
        ),
        (
            (config.dev_certs.is_some() || values.entry("tls.cert_file").is_some())
                && tls.is_empty()
                && !is_plaintext_meant,
            "no port uses the TLS certificate: set listeners.external.protocol to SSL or SASL_SSL. If that is meant, \
             remove the certificate, or set it to PLAINTEXT",
        ),
        (
            is_client_auth_unused(config, values)? && (any(&|open| open.tls.is_some()) || !is_plaintext_meant),
            "tls.client_auth has no effect, because it applies only to SSL listeners: set listeners.NAME.protocol = SSL, \
             or listeners.NAME.tls.client_auth = required for a SASL_SSL listener, or remove it",
        ),
        (
            has_client_cas && !has_client_auth,
            "tls.client_ca_file has no effect, because no client is asked for a certificate: set tls.client_auth = \
             required, or to none if that is meant",
        ),
        (
            config.admin.metrics_token.is_some() && !config.is_secured() && !is_auth_off && !config.admin.open_metrics,
            "admin.metrics_token has no effect, because the admin port asks for no credential: set admin.token, or \
             admin.open_metrics = true if that is meant",
        ),
        (
            oauth_lacks(config, values, "issuer")?,
            "sasl.oauth.issuer is not set, so a token of another tenant that signs with the same keys would be admitted: \
             set it to the tokens' iss claim, or to any if that is meant",
        ),
        (
            oauth_lacks(config, values, "audience")?,
            "sasl.oauth.audience is not set, so a token that was issued for another service would be admitted: set it to \
             the tokens' aud claim, or to none if they have no such claim",
        ),
    ];
    Ok(rules.into_iter().filter(|(applies, _)| *applies).map(|(_, why)| why.to_owned()).collect())
}

fn is_given(values: &Values, entry: &Entry) -> bool {
    values.given(&entry.key).is_some()
}

/// Whether other machines reach the external listener, and no setting says who may use it. Kafka's properties name a
/// listener's protocol with its address.
fn is_external_forgotten(config: &Config, values: &Values) -> bool {
    config.listeners.get(&ListenerName::External).is_some_and(|open| open.binds().any(|(_, bind)| !bind.is_loopback()))
        && values.entry("listeners.external.protocol").is_none()
        && !values.entry("listeners.external.bind").is_some_and(|entry| entry.origin.is_kafka_property())
        && values.given("acl.enabled").is_none()
}

/// Whether `tls.client_auth` asks for certificates, and neither applies to a listener nor is overridden by one.
fn is_client_auth_unused(config: &Config, values: &Values) -> Result<bool, ConfigError> {
    let is_overridden = values.entries().any(|entry| parts(&entry.key).is_some_and(|(_, it)| it == "tls.client_auth"));
    let applies = config.listeners.iter().any(|(_, open)| open.protocol() == SecurityProtocol::Ssl);
    Ok(values.get::<ClientAuth>("tls.client_auth")? != ClientAuth::None && !applies && !is_overridden)
}

/// Whether a listener offers OAUTHBEARER without a value for `sasl.oauth.SETTING`.
fn oauth_lacks(config: &Config, values: &Values, setting: &str) -> Result<bool, ConfigError> {
    for (name, _) in config.listeners.iter().filter(|(_, open)| open.mechanisms.contains(&Mechanism::OAuthBearer)) {
        let key = super::resolve::oauth_key(values, &format!("listeners.{}.", name.as_str()), setting);
        if values.get::<Option<Vec<String>>>(&key)?.unwrap_or_default().is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
