//! Kafka's variables about listeners, read as Kafka and its images read them: any message case, blanks around what is
//! listed, empty hosts, and the listeners of controllers left out, for they have nobody to serve here.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

use super::listeners::sounds_secure;
use super::sources::{Entry, Origin, entry, unquoted};
use super::syntax::Syntax;
use super::{ConfigError, HostPort, Protocol};

const LISTENERS: &str = "LISTENERS";
const ADVERTISED: &str = "ADVERTISED_LISTENERS";
const PROTOCOLS: &str = "LISTENER_SECURITY_PROTOCOL_MAP";
const BETWEEN_BROKERS: &str = "INTER_BROKER_LISTENER_NAME";
const CONTROLLERS: &str = "CONTROLLER_LISTENER_NAMES";
/// Older images have these two instead, for the one listener there was.
const HOST: &str = "ADVERTISED_HOST_NAME";
const PORT: &str = "ADVERTISED_PORT";
const ABOUT_LISTENERS: &[&str] = &[LISTENERS, ADVERTISED, PROTOCOLS, BETWEEN_BROKERS, CONTROLLERS, HOST, PORT];
/// How images spell Kafka's properties, the one that wins first.
const PREFIXES: [&str; 2] = ["KAFKA_", "KAFKA_CFG_"];

type Vars = BTreeMap<String, String>;

/// Whether a variable is read here.
pub(super) fn is_listener_variable(name: &str) -> bool {
    PREFIXES.iter().filter_map(|prefix| name.strip_prefix(prefix)).any(|rest| ABOUT_LISTENERS.contains(&rest))
}

/// A variable as it is set: its whole name and what it says.
fn variable<'a>(vars: &'a Vars, property: &str) -> Option<(String, &'a str)> {
    let set = |prefix: &&str| {
        let name = format!("{prefix}{property}");
        vars.get(&name).map(|value| unquoted(value)).filter(|value| !value.is_empty()).map(|value| (name, value))
    };
    PREFIXES.iter().find_map(set)
}

/// The items of a list, without the blanks around them.
fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// One `NAME://host:port`.
struct Endpoint<'a> {
    /// As it is written. Message case makes no difference.
    name: &'a str,
    /// Empty where Kafka would take any address to listen on, and this machine's name to advertise.
    host: &'a str,
    port: u16,
}

impl Endpoint<'_> {
    fn is(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }

    /// Its name as a setting's key can hold it.
    fn key(&self) -> String {
        let fits = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c.to_ascii_lowercase() } else { '-' };
        self.name.chars().map(fits).collect()
    }
}

/// The endpoints for clients that one variable lists.
struct List<'a> {
    variable: String,
    endpoints: Vec<Endpoint<'a>>,
}

/// What the variables say of listeners, as settings of ours.
pub(super) fn entries(vars: &Vars) -> Result<Vec<Entry>, ConfigError> {
    let protocols = Protocols::read(vars)?;
    let (open, told) = (read(vars, LISTENERS, &protocols)?, read(vars, ADVERTISED, &protocols)?);
    if open.endpoints.is_empty() && told.endpoints.is_empty() {
        return Ok(host_name(vars, "external")?.into_iter().collect());
    }
    let from_told = open.endpoints.is_empty();
    let list = if from_told { &told } else { &open };
    check_distinct(list, from_told)?;
    if let Some(lost) = told.endpoints.iter().find(|told| !list.endpoints.iter().any(|own| own.is(told.name))) {
        let (advertised, listeners, name) = (&told.variable, &open.variable, lost.name);
        return Err(ConfigError(format!("{advertised} names {name}, {listeners} does not: write {name} in both")));
    }
    let mut entries = Vec::new();
    let names = names(vars, &list.endpoints);
    if told.endpoints.is_empty() {
        let plaintext = list.endpoints.iter().zip(&names).find(|(own, _)| own.is("PLAINTEXT"));
        entries.extend(host_name(vars, plaintext.map_or("external", |(_, ours)| ours))?);
    }
    for (own, ours) in list.endpoints.iter().zip(names) {
        let host = match own.host.parse::<IpAddr>() {
            Ok(IpAddr::V6(_)) if from_told => "::",
            _ if from_told || own.host.is_empty() => "0.0.0.0",
            _ => own.host,
        };
        let bind = HostPort::new(host, own.port).to_string();
        entries.push(entry(&format!("listeners.{ours}.bind"), &bind, Origin::Env(list.variable.clone()))?);
        let protocol = protocols.of(&list.variable, own.name)?;
        if protocol != Protocol::Plaintext {
            let origin = Origin::Env(list.variable.clone());
            entries.push(entry(&format!("listeners.{ours}.protocol"), protocol.as_str(), origin)?);
        }
        if let Some(advertised) = told.endpoints.iter().find(|told| told.is(own.name)) {
            let host = if advertised.host.is_empty() { "{hostname}" } else { advertised.host };
            let address = HostPort::new(host, advertised.port).to_string();
            let origin = Origin::Env(told.variable.clone());
            entries.push(entry(&format!("listeners.{ours}.advertised"), &address, origin)?);
        }
    }
    Ok(entries)
}

/// Kafka's name of each listener for clients, and ours.
pub(super) fn renamed(vars: &Vars) -> Result<Vec<(String, String)>, ConfigError> {
    let protocols = Protocols::read(vars)?;
    let open = read(vars, LISTENERS, &protocols)?;
    let list = if open.endpoints.is_empty() { read(vars, ADVERTISED, &protocols)? } else { open };
    Ok(list.endpoints.iter().map(|own| own.name.to_owned()).zip(names(vars, &list.endpoints)).collect())
}

/// What the clients of the listener `ours` are told by the two variables of older images, or by one of them. Kafka 2 reads
/// them wherever `advertised.listeners` is not set, and takes them for its listener PLAINTEXT.
fn host_name(vars: &Vars, ours: &str) -> Result<Option<Entry>, ConfigError> {
    // Kubernetes makes such a variable as well, with an address in it, for a Service called kafka-advertised.
    let port = variable(vars, PORT).filter(|(_, port)| !port.contains("://"));
    let host = variable(vars, HOST);
    let Some((variable, _)) = host.as_ref().or(port.as_ref()) else {
        return Ok(None);
    };
    let host = host.as_ref().map_or("", |(_, host)| host);
    let host = if host.parse::<Ipv6Addr>().is_ok() { format!("[{host}]") } else { host.to_owned() };
    let port = port.as_ref().map(|(_, port)| format!(":{port}")).unwrap_or_default();
    entry(&format!("listeners.{ours}.advertised"), &format!("{host}{port}"), Origin::Env(variable.clone())).map(Some)
}

/// What each listener is called here. Of two, the one that brokers would use among themselves is the internal one and the
/// other the external one, whatever their names. Of more, those that are called so are; where none is, it is chosen as of
/// two. The rest keep their names.
fn names(vars: &Vars, endpoints: &[Endpoint<'_>]) -> Vec<String> {
    let place = |name: &str| endpoints.iter().position(|own| own.is(name));
    let between = variable(vars, BETWEEN_BROKERS);
    let (external, internal) = match endpoints {
        [] | [_] => (Some(0), None),
        [_, _] => {
            let internal = place(between.map_or("internal", |(_, name)| name)).unwrap_or(1);
            (Some(1 - internal), Some(internal))
        }
        _ => {
            let external = place("external");
            let between = between.and_then(|(_, name)| place(name)).filter(|at| Some(*at) != external);
            let second = if external == Some(1) { 0 } else { 1 };
            let internal = place("internal").or(between).unwrap_or(second);
            (external.or(Some(usize::from(internal == 0))), Some(internal))
        }
    };
    let name = |(at, own): (usize, &Endpoint<'_>)| match Some(at) {
        at if at == external => "external".to_owned(),
        at if at == internal => "internal".to_owned(),
        _ => own.key(),
    };
    endpoints.iter().enumerate().map(name).collect()
}

/// Kafka asks for names and ports that differ, but for one IPv4 and one IPv6 address.
fn check_distinct(list: &List<'_>, from_told: bool) -> Result<(), ConfigError> {
    let List { variable, endpoints } = list;
    for (i, own) in endpoints.iter().enumerate() {
        for other in endpoints.iter().take(i) {
            let (first, second, port) = (other.name, own.name, own.port);
            if own.key() == other.key() {
                return Err(ConfigError(format!(
                    "{variable} names {first} and {second}, which are one name: give each listener a name of its own"
                )));
            }
            let family = |own: &Endpoint<'_>| own.host.parse::<IpAddr>().ok().map(|ip| ip.is_ipv4());
            let both_families = matches!((family(own), family(other)), (Some(a), Some(b)) if a != b);
            if port == 0 || port != other.port || (both_families && !from_told) {
                continue;
            }
            let instead = if from_told { ", and say in KAFKA_LISTENERS which port each listens on" } else { "" };
            return Err(ConfigError(format!(
                "{variable} has {first} and {second} on port {port}: give each listener a port of its own{instead}"
            )));
        }
    }
    Ok(())
}

fn read<'a>(vars: &'a Vars, property: &str, protocols: &Protocols<'_>) -> Result<List<'a>, ConfigError> {
    let Some((variable, list)) = variable(vars, property) else {
        return Ok(List { variable: format!("KAFKA_{property}"), endpoints: Vec::new() });
    };
    let controllers = self::variable(vars, CONTROLLERS).map_or("CONTROLLER", |(_, names)| names);
    let mut endpoints = Vec::new();
    for item in items(list) {
        let Some(endpoint) = endpoint(item) else {
            return Err(ConfigError(format!("{variable} holds {item:?}: write NAME://host:port")));
        };
        if !items(controllers).any(|name| endpoint.is(name)) {
            protocols.of(&variable, endpoint.name)?;
            endpoints.push(endpoint);
        }
    }
    Ok(List { variable, endpoints })
}

/// An IPv6 address may stand without its brackets, as in Kafka: the port is what follows the last colon.
fn endpoint(item: &str) -> Option<Endpoint<'_>> {
    let (name, rest) = item.split_once("://")?;
    let (host, port) = rest.rsplit_once(':')?;
    let (name, host) = (name.trim(), host.trim());
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    (!name.is_empty()).then_some(Endpoint { name, host, port: port.trim().parse().ok()? })
}

/// What `listener.security.protocol.map` says, and which variable that is.
struct Protocols<'a> {
    variable: String,
    /// `None` where no map is given.
    map: Option<Vec<(&'a str, &'a str)>>,
}

impl<'a> Protocols<'a> {
    fn read(vars: &'a Vars) -> Result<Self, ConfigError> {
        let Some((variable, list)) = variable(vars, PROTOCOLS) else {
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
        Ok(Self { variable, map: Some(map) })
    }

    /// The protocol of a listener. One that is in doubt is refused rather than opened as plaintext.
    fn of(&self, variable: &str, name: &str) -> Result<Protocol, ConfigError> {
        let mut mapped = self.map.iter().flatten().filter(|(mapped, _)| mapped.eq_ignore_ascii_case(name));
        if let Some((_, protocol)) = mapped.next() {
            let asks = format!("{} asks for {protocol} on {name}", self.variable);
            if let Some((_, other)) = mapped.find(|(_, other)| !other.eq_ignore_ascii_case(protocol)) {
                return Err(ConfigError(format!("{asks}, and for {other} too: keep one of them")));
            }
            return Protocol::read(protocol)
                .ok_or_else(|| ConfigError(format!("{asks}: write {}", Syntax::Protocol.expected())));
        }
        if let Some(protocol) = Protocol::read(name) {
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
        Ok(Protocol::Plaintext)
    }
}

/// One `NAME:PROTOCOL` of the map. With any other sign in it, such as `;` between two of them, it is not known what was
/// meant for which listener.
fn mapped(item: &str) -> Option<(&str, &str)> {
    let (name, protocol) = item.split_once(':')?;
    let (name, protocol) = (name.trim(), protocol.trim());
    let fits = |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    (fits(name) && fits(protocol)).then_some((name, protocol))
}

#[cfg(test)]
mod tests;
