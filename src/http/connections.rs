//! Accepts HTTP/1.1 connections, bounded in number, in time and in the size of a request's head.

use std::convert::Infallible;
use std::error::Error;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use hyper::body::{Body, Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use oncelog_auth::tls::TlsServer;
use oncelog_engine::access::Principal;

pub(super) const MAX_HEAD_BYTES: usize = 16_384;
/// The timeout for reading a request head, which is also the idle timeout of a keep-alive connection.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum lifetime of a connection, so that a client that does not read cannot keep its slot. A request that is
/// still being handled then, such as a long replay, gets its response first.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(600);
/// How long running requests may take to finish at shutdown.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);
/// The pause after a failed accept. The usual cause is a temporary lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Listening {
    pub(super) listener: TcpListener,
    pub(super) name: &'static str,
    pub(super) tls: Option<Arc<TlsServer>>,
    /// If set, one address gets at most three quarters of the connections, so that it cannot lock out probes and
    /// operators.
    pub(super) is_secured: bool,
}

/// The addresses of the open connections.
#[derive(Default)]
struct Addresses(Vec<Weak<IpAddr>>);

impl Addresses {
    /// Counts a connection until the result is dropped. Returns `None` if the address already has `max` connections.
    fn count(&mut self, address: IpAddr, max: usize) -> Option<Arc<IpAddr>> {
        self.0.retain(|entry| entry.strong_count() > 0);
        let open = self.0.iter().filter_map(Weak::upgrade).filter(|entry| **entry == address).count();
        (open < max).then(|| Arc::new(address)).inspect(|counted| self.0.push(Arc::downgrade(counted)))
    }
}

/// The other end of a connection.
#[derive(Clone)]
pub(super) struct Remote {
    pub(super) address: SocketAddr,
    /// The principal of its client certificate.
    pub(super) certificate: Option<Principal>,
    /// Whether the follower that forwards the request has found the token of its own data directory in it.
    pub(super) has_local_token: bool,
}

pub(super) trait Transport: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Transport for T {}

/// Serves until `stop` becomes true, then waits briefly for running requests.
pub(super) async fn serve<F, B>(
    Listening { listener, name, tls, is_secured }: Listening,
    max_connections: usize,
    route: impl Fn(Request<Incoming>, Remote) -> F + Clone + Send + 'static,
    mut stop: watch::Receiver<bool>,
) where
    F: Future<Output = Response<B>> + Send + 'static,
    B: Body<Data = Bytes, Error: Into<Box<dyn Error + Send + Sync>>> + Send + 'static,
{
    let permits = Arc::new(Semaphore::new(max_connections));
    let max_per_address = if is_secured { max_connections * 3 / 4 } else { usize::MAX };
    let mut addresses = Addresses::default();
    let mut connections = JoinSet::new();
    // A series of accept errors is logged only once.
    let mut fails = false;
    loop {
        let next = async {
            let permit = Arc::clone(&permits).acquire_owned().await;
            (permit, listener.accept().await)
        };
        tokio::select! {
            (permit, accepted) = next => match accepted {
                Ok((socket, peer)) => {
                    fails = false;
                    let Some(counted) = addresses.count(peer.ip(), max_per_address) else {
                        tracing::debug!(%peer, "an address has too many connections to the {name} port");
                        continue;
                    };
                    let route = route.clone();
                    let stop = stop.clone();
                    let tls = tls.clone();
                    connections.spawn(async move {
                        match handshake(socket, peer, tls).await {
                            Ok((socket, remote)) => connection(socket, move |request| route(request, remote.clone()), stop).await,
                            Err(error) => tracing::debug!(%error, %peer, "a TLS handshake failed on the {name} port"),
                        }
                        drop((counted, permit));
                    });
                }
                Err(error) => {
                    if !std::mem::replace(&mut fails, true) {
                        tracing::warn!(%error, "the {name} port cannot accept connections");
                    }
                    sleep(ACCEPT_PAUSE).await;
                }
            },
            Some(_) = connections.join_next() => {}
            () = stopped(&mut stop) => break,
        }
    }
    let all_closed = async { while connections.join_next().await.is_some() {} };
    if timeout(SHUTDOWN_GRACE, all_closed).await.is_err() {
        connections.shutdown().await;
    }
}

/// Returns when `stop` becomes true or its sender is dropped.
async fn stopped(stop: &mut watch::Receiver<bool>) {
    if stop.wait_for(|over| *over).await.is_err() {
        tracing::debug!("an HTTP port is closing because the server was dropped");
    }
}

async fn handshake(
    socket: TcpStream,
    address: SocketAddr,
    tls: Option<Arc<TlsServer>>,
) -> std::io::Result<(Box<dyn Transport>, Remote)> {
    let Some(tls) = tls else {
        return Ok((Box::new(socket), Remote { address, certificate: None, has_local_token: false }));
    };
    socket.set_nodelay(true)?;
    let (stream, certificate) = timeout(HANDSHAKE_TIMEOUT, tls.accept(socket, address.ip())).await??;
    Ok((Box::new(stream), Remote { address, certificate, has_local_token: false }))
}

pub(super) async fn connection<F, B>(
    socket: Box<dyn Transport>,
    route: impl Fn(Request<Incoming>) -> F,
    mut stop: watch::Receiver<bool>,
) where
    F: Future<Output = Response<B>> + Send + 'static,
    B: Body<Data = Bytes, Error: Into<Box<dyn Error + Send + Sync>>> + Send + 'static,
{
    let handlers = Arc::new(());
    let running = Arc::downgrade(&handlers);
    let service = service_fn(move |request| {
        let response = route(request);
        let handler = running.upgrade();
        async move {
            let response = response.await;
            drop(handler);
            Ok::<_, Infallible>(response)
        }
    });
    let serving = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(MAX_HEAD_BYTES)
        .max_headers(64)
        .serve_connection(TokioIo::new(socket), service);
    let mut serving = pin!(serving);
    loop {
        let whole = async {
            tokio::select! {
                ended = serving.as_mut() => return ended,
                () = stopped(&mut stop) => serving.as_mut().graceful_shutdown(),
            }
            serving.as_mut().await
        };
        let ended = timeout(CONNECTION_TIMEOUT, whole).await;
        match ended {
            Ok(Ok(())) => return,
            // A scraper that disconnects early does not deserve a warning.
            Ok(Err(error)) => return tracing::debug!(%error, "a connection to an HTTP port ended early"),
            Err(_) if Arc::strong_count(&handlers) > 1 => serving.as_mut().graceful_shutdown(),
            Err(_) => return tracing::debug!("a connection to an HTTP port was open too long"),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_handler_outlasts_the_lifetime_of_a_connection_but_a_slow_reader_does_not() {
        for (handling_s, body_bytes, is_whole) in
            [(601, 10, true), (90_001, 10, true), (0, 9_999, false), (601, 9_999, false)]
        {
            let (mut client, server) = duplex(1_000);
            let (_running, stop) = watch::channel(false);
            let route = |_| async move {
                sleep(Duration::from_secs(handling_s)).await;
                Response::new("x".repeat(body_bytes) + "end")
            };
            client.write_all(b"POST / HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
            connection(Box::new(server), route, stop).await;
            let mut response = String::new();
            client.read_to_string(&mut response).await.unwrap();
            assert_eq!(response.ends_with("end"), is_whole, "{body_bytes} bytes after {handling_s} s");
        }
    }
}
