//! A network namespace for each broker, on a bridge in the suite's own namespace. Packet filters cut the links.
//!
//! No namespace has a name. Each lasts only as long as its processes, so none is left however the suite ends.

use std::io::Read;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// The addresses are reserved for examples (RFC 5737), and no route leads out of the namespaces.
const fn address(host: u8) -> Ipv4Addr {
    Ipv4Addr::new(192, 0, 2, host)
}

/// It is the bridge's first address, so the suite's connections come from it.
pub(super) const CLIENTS: Ipv4Addr = address(1);
pub(super) const DATABASE: Ipv4Addr = address(2);
pub(super) const BUCKET: Ipv4Addr = address(3);

/// Which packets of a link vanish, as the broker sees them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Both,
    Sent,
    Received,
}

pub(super) struct Host {
    /// It holds the namespace while the broker is down, and ends when its input is closed.
    holder: Child,
    pub(super) address: Ipv4Addr,
    /// The admin port's address is never cut off, so that the suite can watch the broker.
    pub(super) admin: Ipv4Addr,
}

pub(super) struct Network {
    pub(super) hosts: [Host; 3],
}

/// Runs a command in a namespace, or else in the suite's, and returns its output.
#[track_caller]
fn run(namespace: Option<&Path>, line: &str) -> String {
    let mut command = Command::new("nsenter");
    command.arg(format!("--net={}", namespace.unwrap_or(Path::new("/proc/self/ns/net")).display()));
    let ended = command.args(line.split(' ')).stdin(Stdio::null()).output().unwrap();
    assert!(ended.status.success(), "{line}: {}", String::from_utf8_lossy(&ended.stderr));
    String::from_utf8(ended.stdout).unwrap()
}

impl Host {
    fn attach(number: u8) -> Self {
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", "echo; exec cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut host =
            Self { holder: command.spawn().unwrap(), address: address(10 + number), admin: address(20 + number) };
        host.holder.stdout.as_mut().unwrap().read_exact(&mut [0]).expect("a new network namespace");
        let (link, pid) = (format!("broker{number}"), host.holder.id());
        run(None, &format!("ip link add name {link} type veth peer name eth0 netns {pid}"));
        run(None, &format!("ip link set dev {link} master hub up"));
        let addresses = [host.address, host.admin].map(|address| format!("ip address add {address}/24 dev eth0"));
        for line in addresses.iter().map(String::as_str).chain(["ip link set dev lo up", "ip link set dev eth0 up"]) {
            run(Some(&host.namespace()), line);
        }
        host
    }

    pub(super) fn namespace(&self) -> PathBuf {
        format!("/proc/{}/ns/net", self.holder.id()).into()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        // This closes its input first.
        self.holder.wait().unwrap();
    }
}

impl Network {
    pub(super) fn build() -> Self {
        assert_eq!(run(None, "ip route show"), "", "the suite must run in a network namespace of its own");
        run(None, "ip link add name hub type bridge");
        // A bridge would otherwise change its hardware address with its ports.
        run(None, "ip link set dev hub address 02:00:00:00:00:01 up");
        for address in [CLIENTS, DATABASE, BUCKET] {
            run(None, &format!("ip address add {address}/24 dev hub"));
        }
        Self { hosts: [1, 2, 3].map(Host::attach) }
    }

    /// Drops the packets between a broker and these addresses where they arrive, so that their sender learns nothing.
    pub(super) fn cut(&self, node: usize, others: &[Ipv4Addr], direction: Direction) {
        let own = self.hosts[node].address;
        for other in others {
            let ways = [(own, *other, Direction::Sent), (*other, own, Direction::Received)];
            for (from, to, _) in ways.into_iter().filter(|(.., way)| [Direction::Both, *way].contains(&direction)) {
                let receiver = self.hosts.iter().find(|host| host.address == to).map(Host::namespace);
                run(receiver.as_deref(), &format!("iptables -w -A INPUT -s {from} -d {to} -j DROP"));
            }
        }
    }

    fn everywhere(&self, line: &str) -> String {
        let namespaces = self.hosts.iter().map(|host| Some(host.namespace())).chain([None]);
        namespaces.map(|namespace| run(namespace.as_deref(), line)).collect()
    }

    /// How many packets the present cuts have dropped.
    pub(super) fn dropped(&self) -> u64 {
        let rules = self.everywhere("iptables -w -n -v -x -L INPUT");
        let packets = |rule: &str| rule.split_whitespace().next().unwrap().parse::<u64>().unwrap();
        rules.lines().filter(|line| line.contains("DROP")).map(packets).sum()
    }

    pub(super) fn heal(&self) {
        self.everywhere("iptables -w -F INPUT");
    }
}
