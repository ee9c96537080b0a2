//! Detects remote clients on a listener that advertises a loopback address, which sends them to their own machine.

use std::fs::read_to_string;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};

use oncelog_config::{Config, HostPort, ListenerName};
use oncelog_metrics::Metrics;

/// Where Linux lists the routes of IPv4.
const ROUTES: &str = "/proc/net/route";

/// The listeners that only local clients can use.
pub(super) struct WrongListener {
    listeners: Vec<LoopbackListener>,
    /// In a container with a published port, clients on the host appear to come from this address.
    gateway: Option<IpAddr>,
}

struct LoopbackListener {
    name: ListenerName,
    advertised: HostPort,
    /// The warning is logged once per listener.
    has_warned: AtomicBool,
}

impl WrongListener {
    /// `bound` holds the actual port of each listener.
    pub(super) fn new(config: &Config, bound: &[(ListenerName, u16)]) -> Self {
        let loopback = |(name, port): &(ListenerName, u16)| {
            let advertised = config.listener(name)?.advertised.at(*port);
            advertised.is_loopback().then_some(LoopbackListener {
                name: name.clone(),
                advertised,
                has_warned: AtomicBool::new(false),
            })
        };
        let routes = read_to_string(ROUTES).unwrap_or_default();
        Self {
            listeners: bound.iter().filter_map(loopback).collect(),
            gateway: default_gateway(&routes).map(IpAddr::V4),
        }
    }

    /// Counts a client that will get an unusable address, and logs once which setting to change.
    pub(super) fn check(&self, listener: &ListenerName, from: IpAddr, metrics: &Metrics) {
        let from = from.to_canonical();
        let Some(loopback) = self.listeners.iter().find(|loopback| loopback.name == *listener) else { return };
        if from.is_loopback() || self.gateway == Some(from) || is_local(from) {
            return;
        }
        metrics.wrong_listener(listener);
        if !loopback.has_warned.swap(true, Ordering::Relaxed) {
            let name = listener.as_str();
            let advertised = &loopback.advertised;
            let setting = format!("ONCELOG_LISTENERS__{}__ADVERTISED", name.to_ascii_uppercase());
            tracing::warn!(
                listener = name,
                %from,
                "a client of another machine or container came through the {name} listener, which tells its clients to \
                 connect to {advertised}, their own machine: set {setting} (listeners.{name}.advertised) to an address that \
                 reaches this broker from there, or let clients in the same container network use the internal listener"
            );
        }
    }
}

/// Whether the address is one of this machine's: only those can be bound to.
fn is_local(ip: IpAddr) -> bool {
    UdpSocket::bind((ip, 0)).is_ok()
}

/// Finds the gateway of the route whose destination and mask are 0. The addresses are in native byte order.
fn default_gateway(routes: &str) -> Option<Ipv4Addr> {
    let gateway = |line: &str| {
        let mut fields = line.split_whitespace().skip(1);
        let destination = fields.next()?;
        let gateway = fields.next()?;
        let mask = fields.nth(4)?;
        let gateway = u32::from_str_radix(gateway, 16).ok()?;
        let is_default = destination == "00000000" && mask == "00000000" && gateway != 0;
        is_default.then(|| Ipv4Addr::from(gateway.to_ne_bytes()))
    };
    routes.lines().skip(1).find_map(gateway)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_route_names_the_gateway() {
        let head = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n";
        let gateway = u32::from_ne_bytes([172, 17, 0, 1]);
        let default = format!("eth0\t00000000\t{gateway:08X}\t0003\t0\t0\t0\t00000000\t0\t0\t0\n");
        let local = "eth0\t000011AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n";
        for (routes, want) in [
            (format!("{head}{default}{local}"), Some(Ipv4Addr::new(172, 17, 0, 1))),
            (format!("{head}{local}{default}"), Some(Ipv4Addr::new(172, 17, 0, 1))),
            (format!("{head}{local}"), None),
            (head.to_owned(), None),
            (String::new(), None),
            ("a\nb c\n".to_owned(), None),
        ] {
            assert_eq!(default_gateway(&routes), want, "{routes}");
        }
    }

    #[test]
    fn only_remote_clients_of_a_loopback_listener_are_counted() {
        let metrics = |config: &Config| Metrics::new(config, &[]).unwrap();
        let mut config = Config::builtin();
        let count = |config: &Config, gateway: Option<&str>, from: &str| {
            let mut detector = WrongListener::new(config, &[(ListenerName::External, 9092)]);
            detector.gateway = gateway.map(|ip| ip.parse().unwrap());
            let metrics = metrics(config);
            detector.check(&ListenerName::External, from.parse().unwrap(), &metrics);
            let text = String::from_utf8(metrics.render().unwrap()).unwrap();
            text.contains("oncelog_wrong_door_connections_total{listener=\"external\"} 1")
        };
        assert!(count(&config, None, "203.0.113.7"));
        assert!(count(&config, Some("198.51.100.1"), "198.51.100.3"));
        assert!(count(&config, Some("198.51.100.1"), "::ffff:198.51.100.3"));
        assert!(!count(&config, Some("198.51.100.1"), "198.51.100.1"));
        assert!(!count(&config, None, "127.0.0.1"));
        assert!(!count(&config, None, "::1"));
        assert!(!count(&config, None, "::ffff:127.0.0.1"));
        config.listeners.open(ListenerName::External).advertised.host = "broker.example".to_owned();
        assert!(!count(&config, None, "203.0.113.7"));
    }
}
