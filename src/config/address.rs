//! Bind addresses and advertised addresses.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;

use super::sources::Environment;

/// An address of the form `host:port`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPort {
    /// A name, or an address without brackets.
    pub host: String,
    /// In a bind address, 0 selects any free port.
    pub port: u16,
}

impl HostPort {
    pub fn new(host: &str, port: u16) -> Self {
        Self { host: host.to_owned(), port }
    }

    /// The address to dial from this machine: a wildcard becomes loopback.
    pub fn local(&self) -> Self {
        match self.host.parse() {
            Ok(IpAddr::V4(ip)) if ip.is_unspecified() => Self::new("127.0.0.1", self.port),
            Ok(IpAddr::V6(ip)) if ip.is_unspecified() => Self::new("::1", self.port),
            Ok(_) | Err(_) => self.clone(),
        }
    }

    /// Whether the host is `localhost`, a subdomain of it, or a loopback address.
    pub fn is_loopback(&self) -> bool {
        let host = self.host.to_ascii_lowercase();
        let named = host == "localhost" || host.ends_with(".localhost");
        named || host.parse::<IpAddr>().is_ok_and(|ip| ip.to_canonical().is_loopback())
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

impl FromStr for HostPort {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (host, port) = split(text)?;
        let port = port.ok_or_else(|| format!("{text:?} names no port"))?;
        Ok(Self { host, port })
    }
}

/// The address that a listener advertises to its clients. The host is never empty or a wildcard.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AdvertisedAddress {
    /// A name, or an address without brackets.
    pub host: String,
    /// `None` advertises the bound port.
    pub port: Option<u16>,
}

impl AdvertisedAddress {
    /// Returns the complete address for a listener that is bound to `bound_port`.
    pub fn at(&self, bound_port: u16) -> HostPort {
        HostPort::new(&self.host, self.port.unwrap_or(bound_port))
    }

    /// Expands the placeholders and parses `host` or `host:port`.
    fn resolve(template: &str, environment: &Environment) -> Result<Self, String> {
        let text = expand(template, environment)?;
        let (host, port) = split(&text)?;
        if host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()) {
            return Err(format!("no client can connect to {host}"));
        }
        if port == Some(0) {
            return Err("no client can connect to port 0; leave the port out to advertise the bound one".to_owned());
        }
        Ok(Self { host, port })
    }

    /// Returns the default: the bind address, as in Kafka, or `fallback` for a wildcard. Only 127.0.0.1 becomes
    /// `localhost`, because that name may not resolve to any other loopback address.
    pub(super) fn automatic(bind: &HostPort, fallback: &str) -> Self {
        let host = match bind.host.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
            Ok(ip) if ip.is_unspecified() => fallback,
            Ok(IpAddr::V4(Ipv4Addr::LOCALHOST)) => "localhost",
            Ok(_) | Err(_) => &bind.host,
        };
        Self { host: host.to_owned(), port: None }
    }

    /// Overrides this default with a configured address. A bare `:port`, from `KAFKA_ADVERTISED_PORT`, keeps the host.
    pub(super) fn or(&self, template: &str, environment: &Environment) -> Result<Self, String> {
        if !template.starts_with(':') {
            return Self::resolve(template, environment);
        }
        let host = if self.host.contains(':') { format!("[{}]", self.host) } else { self.host.clone() };
        Self::resolve(&format!("{host}{template}"), environment)
    }
}

/// Splits `host`, `host:port`, `[v6]` or `[v6]:port`.
fn split(text: &str) -> Result<(String, Option<u16>), String> {
    if text.contains('@') {
        return Err("an address has no user or password".to_owned());
    }
    let (host, port) = match text.strip_prefix('[') {
        Some(rest) => {
            let (host, after) = rest.split_once(']').ok_or_else(|| format!("{text:?} has no closing bracket"))?;
            let port = if after.is_empty() { None } else { Some(after.strip_prefix(':').unwrap_or("?")) };
            (host, port)
        }
        None => match text.rsplit_once(':') {
            Some((host, _)) if host.contains(':') => return Err(format!("{text:?} needs brackets: [{text}]")),
            Some((host, port)) => (host, Some(port)),
            None => (text, None),
        },
    };
    let fits = |c: char| c.is_ascii_alphanumeric() || ".-_:".contains(c);
    if host.is_empty() || !host.chars().all(fits) {
        return Err(format!("{text:?} names no host"));
    }
    let port = port.map(|port| port.parse::<u16>().map_err(|_| format!("{port:?} is not a port"))).transpose()?;
    Ok((host.to_owned(), port))
}

const TEMPLATES: &str = "{hostname}, {pod_name}, {pod_ip}, {node_ip} and {ordinal}";

/// Replaces placeholders such as `{hostname}`.
fn expand(template: &str, environment: &Environment) -> Result<String, String> {
    let mut out = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once('{') {
        let (name, after) = after.split_once('}').ok_or("a { without its }")?;
        out.push_str(before);
        let value = filled(name, environment)?;
        let is_bare_ipv6 = value.contains(':') && !out.ends_with('[');
        out.push_str(&if is_bare_ipv6 { format!("[{value}]") } else { value });
        rest = after;
    }
    out.push_str(rest);
    Ok(out)
}

pub(super) fn filled(name: &str, environment: &Environment) -> Result<String, String> {
    let variable = |name: &str| environment.vars.get(name).filter(|value| !value.is_empty()).cloned();
    let needed = |var: &str| variable(var).ok_or_else(|| format!("{{{name}}} needs the environment variable {var}"));
    match name {
        "hostname" => Ok(environment.hostname.clone()),
        "pod_name" => needed("POD_NAME"),
        "pod_ip" => needed("POD_IP"),
        "node_ip" => needed("NODE_IP"),
        "ordinal" => {
            let pod = variable("POD_NAME").unwrap_or_else(|| environment.hostname.clone());
            let ordinal = pod.rsplit('-').next().filter(|last| last.parse::<u32>().is_ok());
            ordinal
                .map(str::to_owned)
                .ok_or_else(|| format!("{{ordinal}} needs a pod name like oncelog-0, not {pod:?}"))
        }
        _ => Err(format!("{{{name}}} is not known; the placeholders are {TEMPLATES}")),
    }
}
