//! Binds the sockets of the broker, and names the process that holds a port if one is taken.

use std::net::SocketAddr;

use procfs::net::{TcpState, tcp, tcp6};
use procfs::process::{FDTarget, all_processes};
use tokio::net::{TcpListener, TcpSocket};

use oncelog_broker::net::ListenerPorts;
use oncelog_config::{Config, HostPort, ListenerName, ProxyConfig};
use oncelog_store::dir_lock::HolderProcess;

use super::StartError;
use super::http_ports::ConsolePort;

/// The sockets of the broker, bound but not listening yet.
pub(super) struct BoundSockets {
    pub(super) clients: ClientSockets,
    admin: TcpSocket,
}

/// Those that a cluster's broker opens only once it can serve clients.
pub(super) struct ClientSockets {
    listeners: Vec<ListenerSockets>,
    console: Option<ConsolePort>,
}

struct ListenerSockets {
    name: ListenerName,
    direct: TcpSocket,
    proxy: Option<(TcpSocket, ProxyConfig)>,
}

const BACKLOG: u32 = 1024;

fn cannot_listen(error: std::io::Error) -> StartError {
    StartError(format!("cannot listen: {error}"))
}

/// The same sockets once clients can connect. They wait in the kernel's backlog until they are accepted.
pub(super) struct OpenPorts {
    pub(super) clients: ClientPorts,
    pub(super) admin: TcpListener,
}

pub(super) struct ClientPorts {
    pub(super) listeners: Vec<(ListenerName, ListenerPorts)>,
    pub(super) console: Option<(TcpListener, SocketAddr)>,
}

pub(super) enum Ports {
    Bound(BoundSockets),
    Open(OpenPorts),
}

impl Ports {
    pub(super) fn open(self) -> Result<OpenPorts, StartError> {
        match self {
            Self::Bound(sockets) => sockets.listen(),
            Self::Open(ports) => Ok(ports),
        }
    }
}

impl BoundSockets {
    pub(super) fn bind(config: &Config) -> Result<Self, StartError> {
        let mut listeners = Vec::new();
        for (name, listener) in config.listeners.iter() {
            let bound = |field: &str, at: &HostPort| {
                let socket = bind(&format!("listeners.{}.{field}", name.as_str()), at);
                socket.inspect(|socket| limit_send_buffer(socket, config.memory.limit_bytes))
            };
            let direct = bound("bind", &listener.bind)?;
            let proxy = listener.proxy.clone().map(|proxy| bound("proxy_bind", &proxy.bind).map(|it| (it, proxy)));
            listeners.push(ListenerSockets { name: name.clone(), direct, proxy: proxy.transpose()? });
        }
        let admin = bind("admin.bind", &config.admin.bind)?;
        Ok(Self { clients: ClientSockets { listeners, console: ConsolePort::bind(&config.console)? }, admin })
    }

    /// Opens the admin port ahead of the others.
    pub(super) fn listen_on_admin(self) -> Result<(ClientSockets, TcpListener), StartError> {
        Ok((self.clients, self.admin.listen(BACKLOG).map_err(cannot_listen)?))
    }

    pub(super) fn listen(self) -> Result<OpenPorts, StartError> {
        let (clients, admin) = self.listen_on_admin()?;
        Ok(OpenPorts { clients: clients.listen()?, admin })
    }
}

impl ClientSockets {
    pub(super) fn has_console(&self) -> bool {
        self.console.is_some()
    }

    /// Returns the address that each listener is bound to.
    pub(super) fn addresses(&self) -> Result<Vec<(ListenerName, SocketAddr)>, StartError> {
        let address = |ListenerSockets { name, direct, .. }: &ListenerSockets| match direct.local_addr() {
            Ok(at) => Ok((name.clone(), at)),
            Err(error) => Err(StartError(format!("{}: {error}", name.as_str()))),
        };
        self.listeners.iter().map(address).collect()
    }

    pub(super) fn listen(self) -> Result<ClientPorts, StartError> {
        let mut listeners = Vec::new();
        for ListenerSockets { name, direct, proxy } in self.listeners {
            let proxy = proxy.map(|(socket, config)| socket.listen(BACKLOG).map(|port| (port, config)));
            let proxy = proxy.transpose().map_err(cannot_listen)?;
            listeners.push((name, ListenerPorts::new(direct.listen(BACKLOG).map_err(cannot_listen)?, proxy)));
        }
        Ok(ClientPorts { listeners, console: self.console.map(ConsolePort::listen).transpose()?.flatten() })
    }
}

/// Returns the port that each listener is bound to.
pub(super) fn ports(listening: &[(ListenerName, SocketAddr)]) -> Vec<(ListenerName, u16)> {
    listening.iter().map(|(name, at)| (name.clone(), at.port())).collect()
}

/// Returns what each listener advertises.
pub(super) fn advertised(config: &Config, listening: &[(ListenerName, SocketAddr)]) -> Vec<(ListenerName, HostPort)> {
    let of =
        |(name, at): &(ListenerName, SocketAddr)| Some((name.clone(), config.listener(name)?.advertised.at(at.port())));
    listening.iter().filter_map(of).collect()
}

/// Formats addresses like Kafka's `listeners` and `advertised.listeners` settings.
pub(super) fn as_property(addresses: &[(ListenerName, impl std::fmt::Display)]) -> String {
    let all = addresses.iter().map(|(name, address)| format!("{}://{address}", name.as_str().to_uppercase()));
    all.collect::<Vec<String>>().join(",")
}

/// Opens `cluster.bind`. Without that setting any port will do, because members learn it from the database.
pub(super) fn listen_for_tunnels(config: &Config) -> Result<TcpListener, StartError> {
    let listen = |at: &HostPort| bind("cluster.bind", at)?.listen(BACKLOG).map_err(cannot_listen);
    match listen(&config.cluster.bind) {
        Err(_) if !config.given.contains("cluster.bind") => listen(&HostPort::new(&config.cluster.bind.host, 0)),
        listening => listening,
    }
}

pub(super) fn bind(setting: &str, at: &HostPort) -> Result<TcpSocket, StartError> {
    let failed = |error: std::io::Error| StartError(format!("{setting} = {at} cannot be bound: {error}"));
    let mut found = std::net::ToSocketAddrs::to_socket_addrs(&(at.host.as_str(), at.port)).map_err(failed)?;
    let address = found.next().ok_or_else(|| StartError(format!("{setting} = {at} names no address")))?;
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }.map_err(failed)?;
    socket.set_reuseaddr(true).map_err(failed)?;
    // Connections inherit this. Its probes keep a load balancer from forgetting one that is idle.
    socket.set_keepalive(true).map_err(failed)?;
    socket.bind(address).map_err(|error| {
        let is_taken = error.kind() == std::io::ErrorKind::AddrInUse;
        let StartError(what) = failed(error);
        if !is_taken {
            return StartError(what);
        }
        let holder = listener_at(address).map_or("another process".to_owned(), |listener| listener.to_string());
        StartError(format!("{what}; {holder} has the port: stop it, or set another one"))
    })?;
    Ok(socket)
}

/// Below this memory limit, send buffers are capped. They count as the broker's memory and can reach megabytes per
/// connection. The kernel limits receive buffers itself when memory is short.
const BOUNDED_BELOW_BYTES: i64 = 512 << 20;

/// Connections inherit the buffer sizes of the listening socket.
fn limit_send_buffer(socket: &TcpSocket, memory_bytes: i64) {
    if !(1..BOUNDED_BELOW_BYTES).contains(&memory_bytes) {
        return;
    }
    let bytes = u32::try_from(memory_bytes / 512).unwrap_or(u32::MAX).max(64 << 10);
    if let Err(error) = socket.set_send_buffer_size(bytes) {
        tracing::warn!(%error, "cannot limit the send buffers of connections");
    }
}

/// Finds the process that listens at an address. Processes of other users or containers are not visible.
fn listener_at(wanted: SocketAddr) -> Option<HolderProcess> {
    let sockets = tcp().into_iter().chain(tcp6()).flatten();
    let found = sockets.filter(|socket| socket.state == TcpState::Listen && collide(socket.local_address, wanted));
    let inodes: Vec<u64> = found.map(|socket| socket.inode).collect();
    if inodes.is_empty() {
        return None;
    }
    let has_it = |process: &procfs::process::Process| {
        let targets = process.fd().into_iter().flatten().flatten().map(|open| open.target);
        targets.into_iter().any(|target| matches!(target, FDTarget::Socket(inode) if inodes.contains(&inode)))
    };
    let holder = all_processes().ok()?.flatten().find(has_it)?;
    u32::try_from(holder.pid).ok().map(HolderProcess::of)
}

/// Whether two sockets cannot listen at these addresses at the same time.
fn collide(one: SocketAddr, other: SocketAddr) -> bool {
    let one_ip = one.ip().to_canonical();
    let other_ip = other.ip().to_canonical();
    one.port() == other.port() && (one_ip == other_ip || one_ip.is_unspecified() || other_ip.is_unspecified())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn connections_of_clients_and_of_members_have_keepalive() {
        let any_port = HostPort::new("127.0.0.1", 0);
        let mut config = Config::builtin();
        config.listeners.open(ListenerName::External).bind = any_port.clone();
        config.admin.bind = any_port.clone();
        config.console.bind = oncelog_config::ConsoleBind::Required(any_port.clone());
        config.cluster.bind = any_port;
        let for_clients = BoundSockets::bind(&config).unwrap().clients.listeners.remove(0).direct.listen(1).unwrap();
        for (port, listener) in [("listeners", for_clients), ("cluster.bind", listen_for_tunnels(&config).unwrap())] {
            let _peer = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let (accepted, _) = listener.accept().await.unwrap();
            assert!(TcpSocket::from_std_stream(accepted.into_std().unwrap()).keepalive().unwrap(), "{port}");
        }
    }
}
