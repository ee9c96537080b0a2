//! Kafka's variables about TLS, SASL and ACLs. They are read only if a listener is not PLAINTEXT or `acl.enabled` is set,
//! because compose files with plaintext listeners carry them too, and rely on their being ignored.

use super::kafka_env::Variable;
use super::sources::{Entry, Origin, SourceEntries, entry, unquoted};
use super::{ConfigError, Protocol, listeners};
use crate::engine::{SortedMap, SortedSet};

/// Properties and the settings that they become.
pub(super) const PROPERTIES: &[(&str, &str)] = &[
    ("allow.everyone.if.no.acl.found", "acl.allow_everyone_if_no_acl_found"),
    ("authorizer.class.name", "acl.enabled"),
    ("connection.failed.authentication.delay.ms", "sasl.failure_delay_ms"),
    ("connections.max.reauth.ms", "sasl.max_reauth_ms"),
    ("max.connections.per.ip", "net.max_connections_per_ip"),
    ("sasl.enabled.mechanisms", "sasl.mechanisms"),
    ("sasl.oauthbearer.expected.audience", "sasl.oauth.audience"),
    ("sasl.oauthbearer.expected.issuer", "sasl.oauth.issuer"),
    ("sasl.oauthbearer.jwks.endpoint.url", "sasl.oauth.jwks"),
    ("sasl.oauthbearer.sub.claim.name", "sasl.oauth.subject_claim"),
    ("sasl.server.max.receive.size", "net.max_unauthenticated_bytes"),
    ("ssl.client.auth", "tls.client_auth"),
    ("ssl.keystore.location", "tls.cert_file"),
    ("ssl.keystore.location", "tls.key_file"),
    ("ssl.principal.mapping.rules", "tls.principal_rules"),
    ("ssl.truststore.location", "tls.client_ca_file"),
    ("super.users", "acl.super_users"),
];

const AUTHORIZERS: &[&str] =
    &["org.apache.kafka.metadata.authorizer.StandardAuthorizer", "kafka.security.authorizer.AclAuthorizer"];
const SCOPE: &str = "listener.name.";

type Given<'a> = SortedMap<String, Variable<'a>>;

/// The security that the configuration requests, not counting these variables.
pub(super) struct RequestedSecurity {
    protocols: Vec<Protocol>,
    /// The settings that are set to anything but `false`.
    keys: SortedSet<String>,
}

impl RequestedSecurity {
    /// Returns `None` if all listeners are plaintext and ACLs are off.
    pub(super) fn of(entries: &[Entry]) -> Option<Self> {
        let winners: SortedMap<_, _> = entries.iter().map(|entry| (&entry.key, entry)).collect();
        let protocols: Vec<_> = winners.values().filter_map(|entry| listeners::secure_protocol(entry)).collect();
        let set = winners.values().filter(|entry| entry.value.to_bool() != Some(false));
        let keys: SortedSet<_> = set.map(|entry| entry.key.clone()).collect();
        (!protocols.is_empty() || keys.contains("acl.enabled")).then_some(Self { protocols, keys })
    }

    fn has_any(&self, endings: &[&str]) -> bool {
        self.keys.iter().any(|key| endings.iter().any(|ending| key == ending || key.ends_with(&format!(".{ending}"))))
    }

    /// Returns an error text if a property is unsupported and ignoring it would change who has access. The text never
    /// quotes the value, which may contain secrets.
    fn objection(&self, given: &Given<'_>, property: &str, value: &str) -> Option<&'static str> {
        let is = |ending: &str| property.ends_with(ending);
        let tls = self.protocols.iter().any(|protocol| protocol.has_tls());
        let sasl = self.protocols.iter().any(|protocol| protocol.has_sasl());
        let is_store = is("ssl.keystore.filename") || is("ssl.keystore.key") || is("ssl.keystore.location");
        let is_class =
            is("principal.builder.class") || is("server.callback.handler.class") || is("ssl.engine.factory.class");
        let has_users = (is("sasl.jaas.config") && value.contains("user_"))
            || (property == "opts" && value.contains("java.security.auth.login.config"))
            || property == "client.users";
        if is("authorizer.class.name") && !AUTHORIZERS.contains(&value) {
            Some(
                "names an authorizer that cannot run here: remove it, and set ONCELOG_ACL__ENABLED=true for Kafka's ACLs",
            )
        } else if is_class && !value.starts_with("org.apache.kafka.") {
            Some("names a Java class, which cannot run here: remove it")
        } else if tls && is_store && !is_pem(given, property) && !self.has_any(&["tls.cert_file", "tls.dev_certs"]) {
            Some("does not name a store of type PEM: set ONCELOG_TLS__CERT_FILE and ONCELOG_TLS__KEY_FILE to PEM files")
        } else if tls && (is("ssl.cipher.suites") || (is("ssl.enabled.protocols") && !value.contains("TLSv1.2"))) {
            Some("cannot be honoured, because TLS 1.2 and 1.3 are offered with a fixed set of ciphers: remove it")
        } else if tls && property.starts_with("tls.") && is("client.auth") && value != "none" {
            Some("is not read here: set ONCELOG_LISTENERS__NAME__TLS__CLIENT_AUTH in its place")
        } else if sasl && has_users && !self.has_any(&["users", "users_file"]) {
            Some("declares users in a way that is not read here: set ONCELOG_USERS=NAME:PASSWORD,NAME:PASSWORD")
        } else {
            None
        }
    }
}

/// Adds entries for the security variables and removes those variables from `given`. `names` maps Kafka's listener
/// names to oncelog's.
pub(super) fn add(
    given: &mut Given<'_>,
    security: &RequestedSecurity,
    names: &[(String, String)],
    sources: &mut SourceEntries,
) -> Result<(), ConfigError> {
    let mut read = SortedSet::new();
    for (property, Variable { name, value }) in given.iter() {
        let scope = property.strip_prefix(SCOPE).map(alphanumeric);
        if scope.is_some_and(|scope| !names.iter().any(|(theirs, _)| scope.starts_with(&alphanumeric(theirs)))) {
            continue;
        }
        if let Some(why) = security.objection(given, property, unquoted(value)) {
            return Err(ConfigError(format!("{name} {why}")));
        }
        for (known, key) in PROPERTIES {
            let Some(key) = setting(property, known, key, names).map_err(|why| ConfigError(format!("{name} {why}")))?
            else {
                continue;
            };
            let value = match *known {
                "authorizer.class.name" => "true".to_owned(),
                "ssl.client.auth" => value.to_lowercase(),
                _ if known.ends_with("store.location") && !is_pem(given, property) => continue,
                _ => (*value).to_owned(),
            };
            sources.entries.push(entry(&key, &value, Origin::Env((*name).to_owned()))?);
            read.extend([
                property.clone(),
                property.replace(".location", ".type"),
                known.replace(".location", ".type"),
            ]);
        }
    }
    given.retain(|property, _| !read.contains(property));
    Ok(())
}

/// Returns the setting's key if `property` is `known`, with or without the prefix `listener.name.NAME.`.
fn setting(property: &str, known: &str, key: &str, names: &[(String, String)]) -> Result<Option<String>, String> {
    let Some(scope) = property.strip_suffix(known).and_then(|rest| rest.strip_prefix(SCOPE)) else {
        return Ok((property == known).then(|| key.to_owned()));
    };
    if !key.starts_with("tls.") && key != "sasl.mechanisms" {
        return Err(format!("cannot be set for one listener: write KAFKA_{}", known.replace('.', "_").to_uppercase()));
    }
    let listener = names.iter().find(|(theirs, _)| alphanumeric(theirs) == alphanumeric(scope));
    Ok(listener.map(|(_, ours)| format!("listeners.{ours}.{key}")))
}

/// Images differ in how they write the `_` and `-` of a listener's name into a variable.
fn alphanumeric(name: &str) -> String {
    name.to_lowercase().chars().filter(char::is_ascii_alphanumeric).collect()
}

/// Whether a property is the location of a store whose type is PEM.
fn is_pem(given: &Given<'_>, property: &str) -> bool {
    let Some(store) = property.strip_suffix(".location") else { return false };
    let general = if store.ends_with("keystore") { "ssl.keystore.type" } else { "ssl.truststore.type" };
    let kind = given.get(&format!("{store}.type")).or(given.get(general));
    kind.is_some_and(|kind| unquoted(kind.value).eq_ignore_ascii_case("PEM"))
}
