//! The ports of a listener. On its proxy port, each connection begins with a PROXY header, which names the client (V-148).
//!
//! A peer that may send that header can spoof any client address, so the port is separate and only for trusted networks.

use std::io;
use std::net::SocketAddr;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use proxy_header::{Error, ParseConfig, ProxyHeader};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use oncelog_config::ProxyConfig;
use oncelog_engine::txn::late::ArrivalOrder;

use super::close::{CloseReason, ConnectionDenial};
use super::listener::NetworkState;

/// The headers of cloud balancers, with their extensions, have about a hundred bytes.
const MAX_HEADER_BYTES: usize = 1_024;

pub struct ListenerPorts {
    direct: TcpListener,
    proxy: Option<(TcpListener, ProxyConfig)>,
    /// The connections whose header has not arrived yet. A slow one must not hold up the others.
    reading: FuturesUnordered<BoxFuture<'static, ArrivedConnection>>,
}

pub(super) struct ArrivedConnection {
    pub(super) stream: TcpStream,
    /// The client's, or the proxy's if that has named no client.
    pub(super) address: SocketAddr,
    /// It is taken before the header is read, so that a header which comes late does not make its connection newer.
    pub(super) tick: ArrivalOrder,
    pub(super) refusal: Option<CloseReason>,
}

impl ListenerPorts {
    pub fn new(direct: TcpListener, proxy: Option<(TcpListener, ProxyConfig)>) -> Self {
        Self { direct, proxy, reading: FuturesUnordered::new() }
    }

    pub(super) async fn next(&mut self, net: &NetworkState) -> io::Result<ArrivedConnection> {
        let arrived =
            |(stream, address)| ArrivedConnection { stream, address, tick: net.service.take_tick(), refusal: None };
        let Some((proxy, config)) = &self.proxy else { return self.direct.accept().await.map(arrived) };
        loop {
            tokio::select! {
                accepted = self.direct.accept() => return accepted.map(arrived),
                accepted = proxy.accept(), if self.reading.len() < net.limits.max_unauthenticated() => {
                    let mut connection = arrived(accepted?);
                    if !config.trusts(connection.address.ip()) {
                        connection.refusal = Some(ConnectionDenial::UnknownProxy.into());
                        return Ok(connection);
                    }
                    let limit = net.limits.authentication_timeout();
                    self.reading.push(Box::pin(async move {
                        let read = timeout(limit, read_header(&mut connection.stream)).await;
                        match read.unwrap_or_else(|_| Err(ConnectionDenial::NoProxyHeader.into())) {
                            Ok(client) => connection.address = client.unwrap_or(connection.address),
                            Err(reason) => connection.refusal = Some(reason),
                        }
                        connection
                    }));
                }
                Some(connection) = self.reading.next() => return Ok(connection),
            }
        }
    }
}

/// Returns the client's address, which the header of a health check lacks. The bytes after the header stay in the socket.
async fn read_header(stream: &mut TcpStream) -> Result<Option<SocketAddr>, CloseReason> {
    let mut header = Vec::new();
    let mut next = [0; MAX_HEADER_BYTES];
    loop {
        let taken = header.len();
        let seen = stream.peek(&mut next).await.map_err(CloseReason::from_read_error)?;
        header.extend(next.iter().take(seen));
        let (client, end) = match ProxyHeader::parse(&header, ParseConfig::default()) {
            Ok((parsed, end)) => (Some(parsed.proxied_address().map(|addresses| addresses.source)), end),
            Err(Error::BufferTooShort) if seen == 0 => return Err(CloseReason::ClientClosed),
            Err(Error::BufferTooShort) if header.len() < MAX_HEADER_BYTES => (None, header.len()),
            Err(_) => return Err(ConnectionDenial::NoProxyHeader.into()),
        };
        let used = header.get_mut(taken..end).unwrap_or_default();
        stream.read_exact(used).await.map_err(CloseReason::from_read_error)?;
        if let Some(client) = client {
            return Ok(client);
        }
    }
}
