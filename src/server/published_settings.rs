//! Chooses the settings that a broker publishes for the other members to compare: those that decide who may do what, and
//! what is kept. Lists and names are published as digests.

use ring::digest::{SHA256, digest};

use oncelog_cluster::members::settings::{AclStrictness, LoginMethod, PublishedSettings};
use oncelog_config::{
    ClientAuth, Config, IsolationLevel, JwksLocation, ListenerConfig, Mechanism, OAuthConfig, TlsConfig,
};
use oncelog_engine::{SortedMap, SortedSet};

/// The previous release lacks these, so that its members would always differ.
const UNPUBLISHED: [&str; 2] = ["topics.max_compaction_lag_ms", "producers.id_expiration_ms"];

pub(super) fn of(config: &Config) -> PublishedSettings {
    let strictness = match (config.acl.enabled, config.acl.allow_everyone_if_no_acl_found) {
        (false, _) => AclStrictness::Off,
        (true, true) => AclStrictness::AllowsUnlisted,
        (true, false) => AclStrictness::Strict,
    };
    let mut values = general_values(config);
    let mut logins = Vec::new();
    for (name, listener) in config.listeners.iter() {
        let own = logins_of(name.as_str(), listener, config);
        values.insert(format!("listeners.{}", name.as_str()), listener_text(listener, &own));
        logins.extend(own);
    }
    let client_auth = config.admin.tls.as_ref().map_or(ClientAuth::None, |tls| tls.client_auth);
    values.insert("admin.client_auth".to_owned(), format!("{client_auth:?}").to_lowercase());
    values.insert("admin.auth".to_owned(), format!("{:?}", config.admin.auth).to_lowercase());
    if client_auth != ClientAuth::Required {
        logins.push(LoginMethod {
            port: LoginMethod::ADMIN_PORT.to_owned(),
            credential: LoginMethod::ANONYMOUS.to_owned(),
            terms: String::new(),
            needs_certificate: false,
        });
    }
    logins.extend(config.admin.tls.as_ref().and_then(|tls| by_certificate(LoginMethod::ADMIN_PORT, tls)));
    PublishedSettings { strictness, transaction_version: config.transactions.version, values, logins }
}

fn general_values(config: &Config) -> SortedMap<String, String> {
    let Config { acl, topics, transactions, .. } = config;
    let values = [
        ("acl.enabled", acl.enabled.to_string()),
        ("acl.allow_everyone_if_no_acl_found", acl.allow_everyone_if_no_acl_found.to_string()),
        ("acl.super_users", summary(acl.super_users.iter().cloned())),
        ("acls", summary(config.acls.iter().map(ToString::to_string))),
        ("users", summary(config.users.iter().map(|user| user.name.clone()))),
        ("remove_undeclared", config.remove_undeclared.to_string()),
        ("topics.allow_delete", topics.allow_delete.to_string()),
        ("transactions.version", transactions.version.to_string()),
        ("cluster.relax_acls", config.cluster.relax_acls.to_string()),
        ("cluster.reads", format!("{:?}", config.cluster.reads).to_lowercase()),
    ];
    // Earlier releases lack these, and do not differ from a broker that has the defaults.
    let is_hiding = topics.isolation_level == IsolationLevel::ReadCommitted;
    let isolation = is_hiding.then(|| (PublishedSettings::ISOLATION, topics.isolation_level.as_str().to_owned()));
    let prefixes = &transactions.max_timeout_ms_by_prefix;
    let limits = prefixes.iter().map(|limit| format!("{}:{}", limit.prefix, limit.max_ms));
    let timeouts = (!prefixes.is_empty()).then(|| ("transactions.max_timeout_ms_by_prefix", summary(limits)));
    let mut lifetimes = config.lifetimes();
    lifetimes.retain(|key, _| !UNPUBLISHED.contains(&key.as_str()));
    let values = values.into_iter().chain(isolation).chain(timeouts);
    values.map(|(key, value)| (key.to_owned(), value)).chain(lifetimes).collect()
}

fn logins_of(port: &str, listener: &ListenerConfig, config: &Config) -> Vec<LoginMethod> {
    let needs_certificate = listener.tls.as_ref().is_some_and(|tls| tls.client_auth == ClientAuth::Required);
    let login = |credential: &str, terms: String| LoginMethod {
        port: port.to_owned(),
        credential: credential.to_owned(),
        terms,
        needs_certificate,
    };
    if listener.mechanisms.is_empty() {
        let anonymous = (!needs_certificate).then(|| login(LoginMethod::ANONYMOUS, String::new()));
        return anonymous.into_iter().chain(listener.tls.as_ref().and_then(|tls| by_certificate(port, tls))).collect();
    }
    // Passwords are stored in the cluster, so all members verify them alike.
    let oauth = listener.oauth.as_ref().or(config.sasl.oauth.as_ref());
    let terms = |mechanism| oauth.filter(|_| mechanism == Mechanism::OAuthBearer).map(token_terms).unwrap_or_default();
    let mechanisms: SortedSet<Mechanism> = listener.mechanisms.iter().copied().collect();
    mechanisms.into_iter().map(|mechanism| login(mechanism.as_str(), terms(mechanism))).collect()
}

fn by_certificate(port: &str, tls: &TlsConfig) -> Option<LoginMethod> {
    (tls.client_auth != ClientAuth::None).then(|| LoginMethod {
        port: port.to_owned(),
        credential: LoginMethod::CERTIFICATE.to_owned(),
        terms: short_digest(&tls.principal_rules),
        needs_certificate: true,
    })
}

/// The path of a file says nothing about its keys, and may differ between machines.
fn token_terms(OAuthConfig { jwks, issuer, audience, subject_claim, .. }: &OAuthConfig) -> String {
    let keys = match jwks {
        JwksLocation::Url(url) => url.as_str(),
        JwksLocation::File(_) => "",
    };
    let audience: SortedSet<&String> = audience.iter().collect();
    short_digest(&format!("{:?}", (keys, issuer, Vec::from_iter(audience), subject_claim)))
}

fn listener_text(listener: &ListenerConfig, logins: &[LoginMethod]) -> String {
    let text =
        |LoginMethod { credential, terms, .. }: &LoginMethod| format!("{credential} {terms}").trim_end().to_owned();
    let credentials: Vec<String> = logins.iter().map(text).collect();
    let needs_both = logins.iter().any(|login| login.needs_certificate && login.credential != LoginMethod::CERTIFICATE);
    let more = if needs_both { ", each with a certificate" } else { "" };
    format!("{} ({}{more})", listener.protocol().as_str(), credentials.join(", "))
}

/// Describes a set without its items.
fn summary(items: impl Iterator<Item = String>) -> String {
    let items: Vec<String> = items.collect::<SortedSet<String>>().into_iter().collect();
    match items.len() {
        0 => "none".to_owned(),
        count => format!("{count} with the digest {}", short_digest(&items.join("\n"))),
    }
}

fn short_digest(text: &str) -> String {
    digest(&SHA256, text.as_bytes()).as_ref().iter().take(6).map(|byte| format!("{byte:02x}")).collect()
}
