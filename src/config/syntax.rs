//! The values that security settings accept. Errors never repeat a value that may be a secret.

use std::net::IpAddr;

use figment::value::Value;
use ipnet::IpNet;

use super::secret::HIDDEN;
use super::transactions::prefix_timeouts;
use super::{DeclaredAcl, JwksLocation, Mechanism, Secret, SecretSource, SecurityProtocol, acls, users};

#[derive(Debug, Clone, Copy)]
pub(super) enum Syntax {
    File,
    /// A file of certificates or a key, or their PEM text.
    Store,
    /// Any text, with a description of what is expected.
    Text(&'static str),
    /// The same, but it is never shown.
    SecretText(&'static str),
    /// A URL that is shown, and therefore must hold no password.
    PlainUrl(&'static str),
    /// The beginning of a name, which may be empty.
    Prefix,
    HttpUrl,
    Token,
    NodeId,
    Protocol,
    Mechanisms,
    Jwks,
    Names,
    CertificateHosts,
    AddressLimits,
    Networks,
    PrefixTimeouts,
    Principals,
    Users,
    Acls,
    GroupConfigs,
}

const ORDINAL: &str = "ordinal";

/// Returns `None` for the word that stands for the Pod's ordinal plus one.
pub(super) fn node_id(value: &Value) -> Result<Option<i32>, String> {
    let number = value.as_str().map_or_else(|| super::accepts::whole(value), |text| text.parse().ok());
    match number.and_then(|number| i32::try_from(number).ok()) {
        Some(id @ 0..) => Ok(Some(id)),
        _ if value.as_str() == Some(ORDINAL) => Ok(None),
        _ => Err("it is not a node id".to_owned()),
    }
}

impl Syntax {
    /// Validates a value and formats it for `oncelog config`.
    pub(super) fn show(self, value: &Value) -> Result<String, String> {
        Ok(match self {
            Self::File if text(value)?.contains("-----BEGIN") => return Err("it is PEM text".to_owned()),
            Self::PlainUrl(_) if text(value)?.contains(['@', '?']) => return Err("it has a user or a query".to_owned()),
            Self::Prefix => value.as_str().ok_or("it is not text")?.to_owned(),
            Self::HttpUrl => super::registry::url(text(value)?)?,
            Self::Store => SecretSource::of(text(value)?).to_string(),
            Self::File | Self::Text(_) | Self::PlainUrl(_) => text(value)?.to_owned(),
            Self::SecretText(_) => text(value).map(|_| HIDDEN.to_owned())?,
            Self::Token if Secret::new(text(value)?).is_token() => HIDDEN.to_owned(),
            Self::Token => return Err("it cannot be sent in an HTTP header".to_owned()),
            Self::NodeId => node_id(value)?.map_or(ORDINAL.to_owned(), |id| id.to_string()),
            Self::Protocol => {
                let name = text(value)?;
                SecurityProtocol::read(name).ok_or_else(|| format!("{name:?} is not a protocol"))?.as_str().to_owned()
            }
            Self::Mechanisms => mechanisms(value)?.into_iter().map(Mechanism::as_str).collect::<Vec<_>>().join(","),
            Self::Jwks => match jwks(text(value)?)? {
                JwksLocation::File(path) => path.display().to_string(),
                JwksLocation::Url(url) => url,
            },
            Self::Names => list(value, ',')?.join(","),
            Self::CertificateHosts => certificate_hosts(value)?.join(","),
            Self::AddressLimits => address_limits(value).and(list(value, ','))?.join(","),
            Self::Networks => networks(value).and(list(value, ','))?.join(","),
            Self::PrefixTimeouts => prefix_timeouts(value).and(list(value, ','))?.join(","),
            Self::Principals => principals(value)?.join(";"),
            Self::Users => users::show(value)?,
            Self::GroupConfigs => super::declared_groups::read(value)?.into_keys().collect::<Vec<_>>().join(","),
            Self::Acls => rules(value)?.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "),
        })
    }

    /// Describes the valid values, for the reference and for errors that end in "write …".
    pub(super) const fn expected(self) -> &'static str {
        match self {
            Self::File => "a path",
            Self::Store => "a path, or PEM text",
            Self::NodeId => "a whole number from 0 to 2147483647, or ordinal",
            Self::Text(wanted) | Self::SecretText(wanted) | Self::PlainUrl(wanted) => wanted,
            Self::Prefix => "the beginning of a name, or nothing",
            Self::HttpUrl => super::registry::EXPECTED,
            Self::Token => "a long random text of printable ASCII without spaces",
            Self::Protocol => "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL",
            Self::Mechanisms => "any of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER, with commas between them",
            Self::Jwks => "a path, or an http or https URL",
            Self::Names => "names with commas between them",
            Self::CertificateHosts => "host names or IP addresses, such as kafka,10.0.0.7",
            Self::AddressLimits => "addresses or host names with their limits, such as 10.0.0.7:500,[::1]:50,etl:9",
            Self::Networks => "IP addresses or CIDR ranges, such as 10.0.0.7,10.1.0.0/16",
            Self::PrefixTimeouts => "prefixes with their milliseconds, such as flink-:3600000,etl:1800000",
            Self::Principals => "principals with semicolons between them, such as User:admin;User:CN=ops",
            Self::Users => "NAME:PASSWORD for each user, as a list or with commas between them",
            Self::GroupConfigs => "name and configs for each group, or lines such as billing:batch.job=true",
            Self::Acls => {
                "rules such as allow alice Read,Write topic orders, as a list or with semicolons between them"
            }
        }
    }
}

fn text(value: &Value) -> Result<&str, String> {
    match value.as_str() {
        None => Err("it is not text".to_owned()),
        Some("") => Err("it is empty".to_owned()),
        Some(text) => Ok(text),
    }
}

/// Returns the items of a TOML list, or of a string split at `separator` and newlines.
pub(super) fn list(value: &Value, separator: char) -> Result<Vec<String>, String> {
    let items: Option<Vec<&str>> = match value.as_array() {
        Some(items) => items.iter().map(Value::as_str).collect(),
        None => value.as_str().map(|text| text.split([separator, '\n']).collect()),
    };
    let items = items.ok_or("it is neither text nor a list of texts")?;
    Ok(items.into_iter().map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect())
}

/// Rejects an empty list, because that would turn SASL off for the listener.
pub(super) fn mechanisms(value: &Value) -> Result<Vec<Mechanism>, String> {
    let mut all = Vec::new();
    for name in list(value, ',')? {
        let mechanism = Mechanism::read(&name.to_uppercase()).ok_or_else(|| format!("{name:?} is not supported"))?;
        if !all.contains(&mechanism) {
            all.push(mechanism);
        }
    }
    if all.is_empty() { Err("it is empty".to_owned()) } else { Ok(all) }
}

pub(super) fn jwks(text: &str) -> Result<JwksLocation, String> {
    if let Some(path) = text.strip_prefix("file://").or_else(|| text.strip_prefix("file:")) {
        return Ok(JwksLocation::File(path.into()));
    }
    match text.split_once("://").map(|(scheme, rest)| (scheme, rest.split('/').next().unwrap_or_default())) {
        None => Ok(JwksLocation::File(text.into())),
        Some((_, "")) => Err("the URL has no host".to_owned()),
        Some((_, host)) if host.contains('@') => Err("a user or password in the URL is not supported".to_owned()),
        Some(("http" | "https", _)) => Ok(JwksLocation::Url(text.to_owned())),
        Some((scheme, _)) => Err(format!("{scheme:?} is not supported")),
    }
}

/// Validates a name for a server certificate: an IP address, or a host name that may begin with `*.`.
pub fn certificate_host(host: &str) -> Result<String, String> {
    let is_label =
        |label: &str| !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    if host.parse::<IpAddr>().is_ok() || host.strip_prefix("*.").unwrap_or(host).split('.').all(is_label) {
        Ok(host.to_ascii_lowercase())
    } else {
        Err(format!("{host:?} is neither a host name nor an IP address"))
    }
}

pub(super) fn certificate_hosts(value: &Value) -> Result<Vec<String>, String> {
    list(value, ',')?.iter().map(|host| certificate_host(host)).collect()
}

pub(super) fn address_limits(value: &Value) -> Result<Vec<(String, usize)>, String> {
    let limit = |item: &str| {
        let (address, limit) = item.rsplit_once(':')?;
        let host = certificate_host(address.trim().trim_matches(['[', ']'])).ok()?;
        Some((host, limit.trim().parse().ok()?))
    };
    list(value, ',')?.iter().map(|item| limit(item).ok_or_else(|| format!("{item:?} is not ADDRESS:LIMIT"))).collect()
}

pub(super) fn networks(value: &Value) -> Result<Vec<IpNet>, String> {
    let network = |item: &String| {
        let parsed = item.parse().or_else(|_| item.parse::<IpAddr>().map(IpNet::from));
        parsed.map_err(|_| format!("{item:?} is not a network"))
    };
    let all = list(value, ',')?;
    if all.is_empty() { Err("it is empty".to_owned()) } else { all.iter().map(network).collect() }
}

pub(super) fn principals(value: &Value) -> Result<Vec<String>, String> {
    let checked = |name: &String| {
        let principal = DeclaredAcl::principal(name);
        acls::check_principal(&principal).map(|()| principal)
    };
    list(value, ';')?.iter().map(checked).collect()
}

pub(super) fn rules(value: &Value) -> Result<Vec<DeclaredAcl>, String> {
    DeclaredAcl::read_all(&list(value, '\n')?.join("\n"))
}
