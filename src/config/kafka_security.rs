//! Kafka's variables about TLS, SASL and ACLs. They are read only if a listener is not PLAINTEXT or `acl.enabled` is set,
//! because compose files with plaintext listeners carry them too, and rely on their being ignored.

use oncelog_engine::{SortedMap, SortedSet};

use super::kafka_env::{self, Variable};
use super::kafka_scopes::{Scoped, key_in};
use super::security::TLS_VERSIONS;
use super::sources::{Entry, SourceEntries, unquoted};
use super::table::find;
use super::{ConfigError, SecurityProtocol, kafka_stores, kafka_users, listeners};

/// Properties and the settings that they become.
pub(super) const PROPERTIES: &[(&str, &str)] = &[
    ("allow.everyone.if.no.acl.found", "acl.allow_everyone_if_no_acl_found"),
    ("authorizer.class.name", "acl.enabled"),
    ("connection.failed.authentication.delay.ms", "sasl.failure_delay_ms"),
    ("connections.max.reauth.ms", "sasl.max_reauth_ms"),
    ("sasl.enabled.mechanisms", "sasl.mechanisms"),
    ("sasl.oauthbearer.clock.skew.seconds", "sasl.oauth.clock_skew_seconds"),
    ("sasl.oauthbearer.expected.audience", "sasl.oauth.audience"),
    ("sasl.oauthbearer.expected.issuer", "sasl.oauth.issuer"),
    ("sasl.oauthbearer.jwks.endpoint.refresh.ms", "sasl.oauth.refresh_ms"),
    ("sasl.oauthbearer.jwks.endpoint.url", "sasl.oauth.jwks"),
    ("sasl.oauthbearer.sub.claim.name", "sasl.oauth.subject_claim"),
    ("sasl.server.max.receive.size", "net.max_unauthenticated_bytes"),
    ("ssl.cipher.suites", "tls.cipher_suites"),
    ("ssl.client.auth", "tls.client_auth"),
    ("ssl.enabled.protocols", "tls.versions"),
    ("ssl.principal.mapping.rules", "tls.principal_rules"),
    ("super.users", "acl.super_users"),
];

const AUTHORIZERS: &[&str] =
    &["org.apache.kafka.metadata.authorizer.StandardAuthorizer", "kafka.security.authorizer.AclAuthorizer"];

/// The security that the configuration requests, not counting these variables.
pub(super) struct RequestedSecurity {
    /// The secure protocols, by the key of their setting.
    protocols: Vec<(String, SecurityProtocol)>,
    /// The settings that are set to anything but `false`.
    keys: SortedSet<String>,
}

impl RequestedSecurity {
    /// Returns `None` if all listeners are plaintext and ACLs are off.
    pub(super) fn of(entries: &[Entry]) -> Option<Self> {
        let winners: SortedMap<_, _> = entries.iter().map(|entry| (&entry.key, entry)).collect();
        let protocols: Vec<_> = winners
            .values()
            .filter_map(|entry| Some((entry.key.clone(), listeners::secure_protocol(entry)?)))
            .collect();
        let set = winners.values().filter(|entry| entry.value.to_bool() != Some(false));
        let keys: SortedSet<_> = set.map(|entry| entry.key.clone()).collect();
        (!protocols.is_empty() || keys.contains("acl.enabled")).then_some(Self { protocols, keys })
    }

    /// Whether this listener, or without one any listener, has such a protocol.
    fn has(&self, listener: Option<&str>, is_wanted: fn(SecurityProtocol) -> bool) -> bool {
        let is_meant = |key: &str| listener.is_none() || key == key_in(listener, "protocol");
        self.protocols.iter().any(|(key, protocol)| is_meant(key) && is_wanted(*protocol))
    }

    pub(super) fn has_tls(&self, listener: Option<&str>) -> bool {
        self.has(listener, SecurityProtocol::has_tls)
    }

    pub(super) fn has_any(&self, endings: &[&str]) -> bool {
        self.keys.iter().any(|key| endings.iter().any(|ending| key == ending || key.ends_with(&format!(".{ending}"))))
    }

    /// Returns an error text if a property is unsupported and ignoring it would change who has access. The text never
    /// quotes the value, which may contain secrets.
    fn objection(&self, property: &str, value: &str) -> Option<&'static str> {
        let is = |ending: &str| property.ends_with(ending);
        let tls = self.has_tls(None);
        let is_class =
            is("principal.builder.class") || is("server.callback.handler.class") || is("ssl.engine.factory.class");
        if is("authorizer.class.name") && !AUTHORIZERS.contains(&value) {
            Some(
                "names an authorizer that cannot run here: remove it, and set ONCELOG_ACL__ENABLED=true for Kafka's ACLs",
            )
        } else if is_class && !value.starts_with("org.apache.kafka.") {
            Some("names a Java class, which cannot run here: remove it")
        } else if tls && is("ssl.enabled.protocols") && known_versions(value).is_empty() {
            Some("cannot be honoured, because only TLS 1.2 and 1.3 are supported: remove it")
        } else if tls && property.starts_with("tls.") && is("client.auth") && value != "none" {
            Some("is not read here: set ONCELOG_LISTENERS__NAME__TLS__CLIENT_AUTH in its place")
        } else {
            None
        }
    }
}

fn known_versions(list: &str) -> String {
    TLS_VERSIONS.iter().filter(|version| list.contains(**version)).copied().collect::<Vec<_>>().join(",")
}

/// Adds entries for the security variables.
pub(super) fn add(
    scoped: &mut Scoped<'_>,
    security: &RequestedSecurity,
    sources: &mut SourceEntries,
) -> Result<(), ConfigError> {
    for (property, Variable { name, value, .. }) in scoped.relevant() {
        security
            .objection(property, unquoted(value))
            .map_or(Ok(()), |why| Err(ConfigError(format!("{name} {why}"))))?;
    }
    let listeners = scoped.listeners();
    for listener in [None].into_iter().chain(listeners.iter().map(|name| Some(name.as_str()))) {
        for (known, key) in PROPERTIES {
            let is_unused = key.starts_with("tls.") && !security.has_tls(listener)
                || key.starts_with("sasl.") && !security.has(listener, SecurityProtocol::has_sasl);
            // These would only restrict the HTTP ports, which Kafka does not have.
            let is_general = listener.is_none() && !["tls.cipher_suites", "tls.versions"].contains(key);
            if let Some(variable) = (is_general || !is_unused).then(|| scoped.take(listener, known)).flatten() {
                take(variable, known, &key_in(listener, key), sources)?;
            }
        }
        kafka_stores::add(scoped, listener, security, sources)?;
    }
    // Users of our own settings have replaced these, and none may come back unnoticed.
    if security.has(None, SecurityProtocol::has_sasl) && !security.has_any(&["users", "users_file"]) {
        let with_sasl =
            listeners.iter().map(String::as_str).filter(|name| security.has(Some(name), SecurityProtocol::has_sasl));
        kafka_users::add(scoped, &with_sasl.collect::<Vec<_>>(), sources)?;
    }
    Ok(())
}

fn take(variable: Variable<'_>, known: &str, key: &str, sources: &mut SourceEntries) -> Result<(), ConfigError> {
    let name = variable.name;
    if find(key).is_none() {
        let general = known.replace('.', "_").to_uppercase();
        return Err(ConfigError(format!("{name} cannot be set for one listener: write KAFKA_{general}")));
    }
    let value = match known {
        "authorizer.class.name" => "true".to_owned(),
        "ssl.enabled.protocols" => known_versions(variable.value),
        _ => variable.value.to_owned(),
    };
    kafka_env::take(&Variable { value: &value, ..variable }, key, sources)
}
