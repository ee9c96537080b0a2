//! Translates Kafka's listener variables. As in Kafka, case and surrounding whitespace are ignored, and hosts may be
//! empty. Controller listeners are skipped, because oncelog has no controller quorum.

use std::net::{IpAddr, Ipv6Addr};

use super::kafka_env::{Given, Vars};
use super::listeners::sounds_secure;
use super::sources::{Entry, ValueOrigin, entry, unquoted};
use super::syntax::Syntax;
use super::{ConfigError, HostPort, SecurityProtocol};

const LISTENERS: &str = "LISTENERS";
const ADVERTISED: &str = "ADVERTISED_LISTENERS";
const PROTOCOLS: &str = "LISTENER_SECURITY_PROTOCOL_MAP";
const BETWEEN_BROKERS: &str = "INTER_BROKER_LISTENER_NAME";
const CONTROLLERS: &str = "CONTROLLER_LISTENER_NAMES";
/// Older images use `HOST` and `PORT` to advertise their single listener.
const HOST: &str = "ADVERTISED_HOST_NAME";
const PORT: &str = "ADVERTISED_PORT";
const ABOUT_LISTENERS: &[&str] = &[LISTENERS, ADVERTISED, PROTOCOLS, BETWEEN_BROKERS, CONTROLLERS, HOST, PORT];
/// The variable prefixes, highest priority first.
const PREFIXES: [&str; 2] = ["KAFKA_", "KAFKA_CFG_"];

pub(super) fn is_listener_variable(name: &str) -> bool {
    PREFIXES.iter().filter_map(|prefix| name.strip_prefix(prefix)).any(|rest| ABOUT_LISTENERS.contains(&rest))
}

/// Returns the variable that sets `property`, and its value without quotes.
fn variable<'a>(vars: &'a Vars, property: &str) -> Option<(&'a Given, &'a str)> {
    let given = PREFIXES.iter().find_map(|prefix| vars.get(&format!("{prefix}{property}")))?;
    Some((given, unquoted(&given.value)))
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// One `NAME://host:port`.
struct Endpoint<'a> {
    /// The name as written. Comparisons ignore case.
    name: &'a str,
    /// An empty host binds all interfaces or advertises the machine's host name.
    host: &'a str,
    port: u16,
}

impl Endpoint<'_> {
    fn is(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }

    /// Returns the name in the form that setting keys allow.
    fn key(&self) -> String {
        let fits = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c.to_ascii_lowercase() } else { '-' };
        self.name.chars().map(fits).collect()
    }
}

/// The endpoints for clients that one variable lists.
struct List<'a> {
    variable: String,
    origin: ValueOrigin,
    endpoints: Vec<Endpoint<'a>>,
}

/// Converts the variables into `listeners.*` entries.
pub(super) fn entries(vars: &Vars) -> Result<Vec<Entry>, ConfigError> {
    let protocols = Protocols::read(vars)?;
    let bound = read(vars, LISTENERS, &protocols)?;
    let advertised = read(vars, ADVERTISED, &protocols)?;
    if bound.endpoints.is_empty() && advertised.endpoints.is_empty() {
        return Ok(host_name(vars, "external")?.into_iter().collect());
    }
    let from_advertised = bound.endpoints.is_empty();
    let list = if from_advertised { &advertised } else { &bound };
    check_distinct(list, from_advertised)?;
    if let Some(lost) =
        advertised.endpoints.iter().find(|other| !list.endpoints.iter().any(|endpoint| endpoint.is(other.name)))
    {
        let advertised = &advertised.variable;
        let listeners = &bound.variable;
        let name = lost.name;
        return Err(ConfigError(format!("{advertised} names {name}, {listeners} does not: write {name} in both")));
    }
    let mut entries = Vec::new();
    let names = names(vars, &list.endpoints);
    if advertised.endpoints.is_empty() {
        let plaintext = list.endpoints.iter().zip(&names).find(|(endpoint, _)| endpoint.is("PLAINTEXT"));
        entries.extend(host_name(vars, plaintext.map_or("external", |(_, ours)| ours))?);
    }
    for (endpoint, ours) in list.endpoints.iter().zip(names) {
        let host = match endpoint.host.parse::<IpAddr>() {
            Ok(IpAddr::V6(_)) if from_advertised => "::",
            _ if from_advertised || endpoint.host.is_empty() => "0.0.0.0",
            _ => endpoint.host,
        };
        let bind = HostPort::new(host, endpoint.port).to_string();
        entries.push(entry(&format!("listeners.{ours}.bind"), &bind, list.origin.clone())?);
        let protocol = protocols.of(&list.variable, endpoint.name)?;
        if protocol != SecurityProtocol::Plaintext {
            let origin = list.origin.clone();
            entries.push(entry(&format!("listeners.{ours}.protocol"), protocol.as_str(), origin)?);
        }
        if let Some(public) = advertised.endpoints.iter().find(|other| other.is(endpoint.name)) {
            let host = if public.host.is_empty() { "{hostname}" } else { public.host };
            let address = HostPort::new(host, public.port).to_string();
            let origin = advertised.origin.clone();
            entries.push(entry(&format!("listeners.{ours}.advertised"), &address, origin)?);
        }
    }
    Ok(entries)
}

/// Returns the Kafka name and the oncelog name of each client listener.
pub(super) fn renamed(vars: &Vars) -> Result<Vec<(String, String)>, ConfigError> {
    let protocols = Protocols::read(vars)?;
    let bound = read(vars, LISTENERS, &protocols)?;
    let list = if bound.endpoints.is_empty() { read(vars, ADVERTISED, &protocols)? } else { bound };
    Ok(list.endpoints.iter().map(|endpoint| endpoint.name.to_owned()).zip(names(vars, &list.endpoints)).collect())
}

/// Builds the advertised address of listener `ours` from [`HOST`] and [`PORT`]. Kafka 2 applies them to its PLAINTEXT
/// listener if `advertised.listeners` is not set.
fn host_name(vars: &Vars, ours: &str) -> Result<Option<Entry>, ConfigError> {
    // Kubernetes sets this variable to a URL if a Service is named kafka-advertised.
    let port = variable(vars, PORT).filter(|(_, port)| !port.contains("://"));
    let host = variable(vars, HOST);
    let Some((variable, _)) = host.as_ref().or(port.as_ref()) else {
        return Ok(None);
    };
    let host = host.as_ref().map_or("", |(_, host)| host);
    let host = if host.parse::<Ipv6Addr>().is_ok() { format!("[{host}]") } else { host.to_owned() };
    let port = port.as_ref().map(|(_, port)| format!(":{port}")).unwrap_or_default();
    entry(&format!("listeners.{ours}.advertised"), &format!("{host}{port}"), variable.origin.clone()).map(Some)
}

/// Assigns oncelog's listener names. With two listeners, the inter-broker one becomes `internal` and the other
/// `external`. With more, listeners that already have those names take priority, and the remaining ones keep their
/// names.
fn names(vars: &Vars, endpoints: &[Endpoint<'_>]) -> Vec<String> {
    let position = |name: &str| endpoints.iter().position(|endpoint| endpoint.is(name));
    let between = variable(vars, BETWEEN_BROKERS);
    let (external, internal) = match endpoints {
        [] | [_] => (Some(0), None),
        [_, _] => {
            let internal = position(between.map_or("internal", |(_, name)| name)).unwrap_or(1);
            (Some(1 - internal), Some(internal))
        }
        _ => {
            let external = position("external");
            let between = between.and_then(|(_, name)| position(name)).filter(|at| Some(*at) != external);
            let second = if external == Some(1) { 0 } else { 1 };
            let internal = position("internal").or(between).unwrap_or(second);
            (external.or(Some(usize::from(internal == 0))), Some(internal))
        }
    };
    let name = |(at, endpoint): (usize, &Endpoint<'_>)| match Some(at) {
        at if at == external => "external".to_owned(),
        at if at == internal => "internal".to_owned(),
        _ => endpoint.key(),
    };
    endpoints.iter().enumerate().map(name).collect()
}

/// Requires distinct names and ports. As in Kafka, an IPv4 and an IPv6 address may share a port.
fn check_distinct(list: &List<'_>, from_advertised: bool) -> Result<(), ConfigError> {
    let List { variable, endpoints, .. } = list;
    for (i, endpoint) in endpoints.iter().enumerate() {
        for other in endpoints.iter().take(i) {
            let first = other.name;
            let second = endpoint.name;
            let port = endpoint.port;
            if endpoint.key() == other.key() {
                return Err(ConfigError(format!(
                    "{variable} names {first} and {second}, which are one name: give each listener a name of its own"
                )));
            }
            let family = |endpoint: &Endpoint<'_>| endpoint.host.parse::<IpAddr>().ok().map(|ip| ip.is_ipv4());
            let both_families = matches!((family(endpoint), family(other)), (Some(a), Some(b)) if a != b);
            if port == 0 || port != other.port || (both_families && !from_advertised) {
                continue;
            }
            let instead = if from_advertised { ", and say in KAFKA_LISTENERS which port each listens on" } else { "" };
            return Err(ConfigError(format!(
                "{variable} has {first} and {second} on port {port}: give each listener a port of its own{instead}"
            )));
        }
    }
    Ok(())
}

fn read<'a>(vars: &'a Vars, property: &str, protocols: &Protocols<'_>) -> Result<List<'a>, ConfigError> {
    let Some((Given { name: variable, origin, .. }, list)) = variable(vars, property) else {
        return Ok(List { variable: format!("KAFKA_{property}"), origin: ValueOrigin::Default, endpoints: Vec::new() });
    };
    let controllers = self::variable(vars, CONTROLLERS).map_or("CONTROLLER", |(_, names)| names);
    let mut endpoints = Vec::new();
    for item in items(list) {
        let Some(endpoint) = endpoint(item) else {
            return Err(ConfigError(format!("{variable} holds {item:?}: write NAME://host:port")));
        };
        if !items(controllers).any(|name| endpoint.is(name)) {
            protocols.of(variable, endpoint.name)?;
            endpoints.push(endpoint);
        }
    }
    Ok(List { variable: variable.clone(), origin: origin.clone(), endpoints })
}

/// The port follows the last colon, so an IPv6 address needs no brackets, as in Kafka.
fn endpoint(item: &str) -> Option<Endpoint<'_>> {
    let (name, rest) = item.split_once("://")?;
    let (host, port) = rest.rsplit_once(':')?;
    let name = name.trim();
    let host = host.trim();
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    (!name.is_empty()).then_some(Endpoint { name, host, port: port.trim().parse().ok()? })
}

/// The parsed `listener.security.protocol.map` and the variable that set it.
struct Protocols<'a> {
    variable: String,
    /// `None` where no map is given.
    map: Option<Vec<(&'a str, &'a str)>>,
}

impl<'a> Protocols<'a> {
    fn read(vars: &'a Vars) -> Result<Self, ConfigError> {
        let Some((Given { name: variable, .. }, list)) = variable(vars, PROTOCOLS) else {
            return Ok(Self { variable: format!("KAFKA_{PROTOCOLS}"), map: None });
        };
        let pair = |item: &'a str| {
            mapped(item).ok_or_else(|| {
                ConfigError(format!(
                    "{variable} holds {item:?}: write NAME:PROTOCOL, with commas between the listeners"
                ))
            })
        };
        let map = items(list).map(pair).collect::<Result<_, _>>()?;
        Ok(Self { variable: variable.clone(), map: Some(map) })
    }

    /// Returns a listener's protocol. An ambiguous listener is rejected rather than opened as plaintext.
    fn of(&self, variable: &str, name: &str) -> Result<SecurityProtocol, ConfigError> {
        let mut mapped = self.map.iter().flatten().filter(|(mapped, _)| mapped.eq_ignore_ascii_case(name));
        if let Some((_, protocol)) = mapped.next() {
            let asks = format!("{} asks for {protocol} on {name}", self.variable);
            if let Some((_, other)) = mapped.find(|(_, other)| !other.eq_ignore_ascii_case(protocol)) {
                return Err(ConfigError(format!("{asks}, and for {other} too: keep one of them")));
            }
            return SecurityProtocol::read(protocol)
                .ok_or_else(|| ConfigError(format!("{asks}: write {}", Syntax::Protocol.expected())));
        }
        if let Some(protocol) = SecurityProtocol::read(name) {
            return Ok(protocol);
        }
        // Any other name needs its protocol once there is a map, as in Kafka.
        if self.map.is_some() || sounds_secure(name) {
            let map = &self.variable;
            return Err(ConfigError(format!(
                "{variable} names {name}, and {map} does not say its protocol: write {name}:PLAINTEXT there if it needs \
                 neither encryption nor passwords"
            )));
        }
        Ok(SecurityProtocol::Plaintext)
    }
}

/// Parses one `NAME:PROTOCOL`. Any other punctuation, such as `;` between two pairs, makes the item ambiguous.
fn mapped(item: &str) -> Option<(&str, &str)> {
    let (name, protocol) = item.split_once(':')?;
    let name = name.trim();
    let protocol = protocol.trim();
    let fits = |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    (fits(name) && fits(protocol)).then_some((name, protocol))
}

#[cfg(test)]
mod tests;
