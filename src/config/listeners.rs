//! The listeners that Kafka clients connect to, and their advertised addresses.

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;

use oncelog_engine::{SortedMap, SortedSet};

use super::address::{AdvertisedAddress, HostPort};
use super::sources::{Entry, Environment, ValueOrigin};
use super::values::Values;
use super::{Config, ConfigError, ConsoleBind, Mechanism, OAuthConfig, SecurityProtocol, TlsConfig, nearest};

/// The listeners that are open, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListenerConfigs(SortedMap<ListenerName, ListenerConfig>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerConfig {
    /// Port 0 selects any free port.
    pub bind: HostPort,
    pub advertised: AdvertisedAddress,
    /// Set if connections are encrypted.
    pub tls: Option<TlsConfig>,
    /// The SASL mechanisms that it offers; empty if it does not use SASL.
    pub mechanisms: Vec<Mechanism>,
    /// This and the following are set only if the listener overrides the general setting.
    pub oauth: Option<OAuthConfig>,
    pub max_reauth_ms: Option<i64>,
    /// It applies in addition to `net.max_connections`.
    pub max_connections: Option<usize>,
    /// It applies in addition to `net.max_connections_per_second`.
    pub max_connections_per_second: Option<i64>,
    pub proxy: Option<ProxyConfig>,
}

/// A listener's second port, for proxies that name each client with the PROXY protocol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProxyConfig {
    pub bind: HostPort,
    pub sources: Vec<IpNet>,
}

impl ProxyConfig {
    /// A port on `[::]` sees its IPv4 peers as mapped addresses. They count as IPv4.
    pub fn trusts(&self, peer: IpAddr) -> bool {
        self.sources.iter().any(|network| network.contains(&peer.to_canonical()))
    }
}

impl ListenerConfig {
    /// The addresses of its ports, each after the last word of its setting.
    pub(super) fn binds(&self) -> impl Iterator<Item = (&'static str, &HostPort)> {
        [("bind", &self.bind)].into_iter().chain(self.proxy.iter().map(|proxy| ("proxy_bind", &proxy.bind)))
    }

    /// The `security.protocol` that its clients need.
    pub fn protocol(&self) -> SecurityProtocol {
        match (&self.tls, self.mechanisms.as_slice()) {
            (None, []) => SecurityProtocol::Plaintext,
            (Some(_), []) => SecurityProtocol::Ssl,
            (None, _) => SecurityProtocol::SaslPlaintext,
            (Some(_), _) => SecurityProtocol::SaslSsl,
        }
    }
}

/// Which listener a connection came through. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ListenerName {
    /// The listener for clients on the host or on other machines.
    External,
    /// The listener for clients in the same container network.
    Internal,
    /// A listener that the user named.
    Other(Arc<str>),
}

impl ListenerName {
    /// The name as it is written in settings and labels.
    pub fn as_str(&self) -> &str {
        match self {
            Self::External => "external",
            Self::Internal => "internal",
            Self::Other(name) => name,
        }
    }

    /// Parses a name. It becomes part of setting keys, so only `a-z`, `0-9`, `-` and `_` are allowed.
    pub fn read(text: &str) -> Option<Self> {
        let fits = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '_';
        match text {
            "external" => Some(Self::External),
            "internal" => Some(Self::Internal),
            _ => (!text.is_empty() && text.chars().all(fits)).then(|| Self::Other(text.into())),
        }
    }
}

impl AsRef<str> for ListenerName {
    fn as_ref(&self) -> &str {
        self.as_str()
    }
}

impl ListenerConfigs {
    /// Iterates over `external`, `internal`, and then the other listeners by name.
    pub fn iter(&self) -> impl Iterator<Item = (&ListenerName, &ListenerConfig)> {
        self.0.iter()
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&ListenerName, &mut ListenerConfig)> {
        self.0.iter_mut()
    }

    pub fn get(&self, name: &ListenerName) -> Option<&ListenerConfig> {
        self.0.get(name)
    }

    /// Returns the listener, first adding it on a free loopback port if it does not exist.
    pub fn open(&mut self, name: ListenerName) -> &mut ListenerConfig {
        self.0.entry(name).or_insert_with(|| ListenerConfig {
            oauth: None,
            max_reauth_ms: None,
            max_connections: None,
            max_connections_per_second: None,
            proxy: None,
            bind: HostPort::new("127.0.0.1", 0),
            advertised: AdvertisedAddress { host: "localhost".to_owned(), port: None },
            tls: None,
            mechanisms: Vec::new(),
        })
    }
}

/// Splits `listeners.NAME.FIELD` into the name and the field.
pub(super) fn parts(key: &str) -> Option<(&str, &str)> {
    key.strip_prefix("listeners.")?.split_once('.')
}

/// The protocol that an entry gives a listener, unless that is PLAINTEXT.
pub(super) fn secure_protocol(entry: &Entry) -> Option<SecurityProtocol> {
    parts(&entry.key).filter(|(_, field)| *field == "protocol")?;
    SecurityProtocol::read(entry.value.as_str()?).filter(|protocol| *protocol != SecurityProtocol::Plaintext)
}

/// Whether a name such as `SSL_HOST` suggests TLS or SASL. Kafka rejects such a name without a protocol map.
pub(super) fn sounds_secure(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ["ssl", "sasl", "tls"].iter().any(|word| name.contains(word))
}

/// Rejects a listener whose name suggests TLS or SASL, unless a setting or Kafka's protocol map gives its protocol.
pub(super) fn check_protocols(entries: &[Entry]) -> Result<(), ConfigError> {
    let binds =
        || entries.iter().filter_map(|entry| Some((parts(&entry.key).filter(|(_, field)| *field == "bind")?.0, entry)));
    let mapped = |name: &str| binds().any(|(other, entry)| other == name && entry.origin.is_kafka_property());
    let has_protocol = |name: &str| entries.iter().any(|entry| parts(&entry.key) == Some((name, "protocol")));
    match binds().find(|(name, _)| sounds_secure(name) && !mapped(name) && !has_protocol(name)) {
        None => Ok(()),
        Some((name, Entry { key, origin, .. })) => Err(ConfigError(format!(
            "{key} ({origin}) would open as plaintext: set listeners.{name}.protocol, to PLAINTEXT if that is meant"
        ))),
    }
}

/// Builds the listeners that have a bind address and resolves their advertised addresses.
pub(super) fn resolve(values: &Values, environment: &Environment) -> Result<ListenerConfigs, ConfigError> {
    let mut open = ListenerConfigs::default();
    let fields = || values.entries().filter_map(|entry| parts(&entry.key));
    for written in fields().map(|(name, _)| name).collect::<SortedSet<_>>() {
        let Some(name) = ListenerName::read(written) else {
            return Err(ConfigError(format!("listeners.{written} cannot be a name: write only a-z and 0-9")));
        };
        let key = format!("listeners.{written}.advertised");
        let Some(bind) = values.get::<Option<HostPort>>(&format!("listeners.{written}.bind"))? else {
            let field = fields().find(|(other, _)| *other == written).map_or("", |(_, field)| field);
            return Err(without_bind(&name, field));
        };
        let automatic = AdvertisedAddress::automatic(&bind, fallback(&name, environment));
        let advertised = match &values.get::<Option<String>>(&key)? {
            Some(template) => automatic.or(template, environment).map_err(|why| {
                let origin = values.entry(&key).map_or(ValueOrigin::Default, |entry| entry.origin.clone());
                let instead = "write a name clients can reach, such as broker.example.com:9092 or {hostname}";
                ConfigError(format!("{key} is {template:?} ({origin}), but {why}: {instead}"))
            })?,
            None => automatic,
        };
        let listener = open.open(name);
        listener.bind = bind;
        listener.advertised = advertised;
        listener.proxy = proxy(values, written)?;
    }
    Ok(open)
}

fn proxy(values: &Values, name: &str) -> Result<Option<ProxyConfig>, ConfigError> {
    let [bind, sources] = ["bind", "sources"].map(|field| format!("listeners.{name}.proxy_{field}"));
    match (values.get(&bind)?, values.get(&sources)?) {
        (Some(bind), Some(sources)) => Ok(Some(ProxyConfig { bind, sources })),
        (None, None) => Ok(None),
        (Some(_), None) => Err(ConfigError(format!(
            "{bind} lets a peer claim any address: write the networks of your proxies in {sources}"
        ))),
        (None, Some(_)) => Err(ConfigError(format!("{sources} has no effect: write {bind} as well"))),
    }
}

/// Returns the default advertised host for a listener that binds a wildcard address.
fn fallback<'a>(name: &ListenerName, environment: &'a Environment) -> &'a str {
    match name {
        ListenerName::External => "localhost",
        ListenerName::Internal | ListenerName::Other(_) => &environment.hostname,
    }
}

fn without_bind(name: &ListenerName, field: &str) -> ConfigError {
    let name = name.as_str();
    let why = format!("has no effect while the {name} listener is off");
    let instead = match nearest::listener(name) {
        Some(meant) => format!("did you mean listeners.{meant}.{field}?"),
        None => format!("write listeners.{name}.bind as well, such as 0.0.0.0:29092"),
    };
    ConfigError(format!("listeners.{name}.{field} {why}: {instead}"))
}

/// No two listeners may share an address, or the second could not open.
pub(super) fn check_distinct(config: &Config) -> Result<(), ConfigError> {
    let listeners = config.listeners.iter().flat_map(|(name, open)| {
        open.binds().map(move |(field, bind)| (format!("listeners.{}.{field}", name.as_str()), bind))
    });
    let mut all = listeners.chain([("admin.bind".to_owned(), &config.admin.bind)]).collect::<Vec<_>>();
    if let ConsoleBind::Required(bind) = &config.console.bind {
        all.push(("console.bind".to_owned(), bind));
    }
    let tunnel = config.given.contains("cluster.bind").then_some(&config.cluster.bind);
    all.extend(tunnel.map(|bind| ("cluster.bind".to_owned(), bind)));
    for (i, (key, bind)) in all.iter().enumerate() {
        for (other, taken) in all.iter().take(i) {
            if bind.port != 0
                && bind.port == taken.port
                && (bind.host == taken.host || is_wildcard(bind) || is_wildcard(taken))
            {
                return Err(ConfigError(format!("{key} is {bind}, but {other} is {taken}: write another port")));
            }
        }
    }
    Ok(())
}

/// Lets a Pod with an IPv6 address listen on it. A chart cannot write `[::]` itself: it does not know the Pod's addresses,
/// and a kernel without IPv6 refuses that address.
pub(super) fn cover_pod_addresses(config: &mut Config, environment: &Environment) {
    if !environment.vars.get("POD_IPS").is_some_and(|addresses| addresses.contains(':')) {
        return;
    }
    let console = match &mut config.console.bind {
        ConsoleBind::IfFree(bind) | ConsoleBind::Required(bind) => Some(bind),
        ConsoleBind::Off => None,
    };
    let listeners = config.listeners.iter_mut().flat_map(|(_, listener)| {
        [&mut listener.bind].into_iter().chain(listener.proxy.iter_mut().map(|proxy| &mut proxy.bind))
    });
    let binds = listeners.chain([&mut config.admin.bind, &mut config.cluster.bind]).chain(console);
    binds.filter(|bind| bind.host == "0.0.0.0").for_each(|bind| bind.host = "::".to_owned());
}

fn is_wildcard(address: &HostPort) -> bool {
    address.local() != *address
}
