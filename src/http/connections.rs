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

use crate::auth::tls::Acceptor;
use crate::engine::access::Principal;

/// Bytes a request's head may have.
pub(super) const MAX_HEAD_BYTES: usize = 16_384;
/// How long a head may take to come, which is also how long a kept connection may be idle.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a whole connection may live, so that a reader that does not read cannot keep its place.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(600);
/// How long open requests are given at the end.
const FAREWELL: Duration = Duration::from_secs(2);
/// Pause after a failed accept: out of descriptors, most likely, which passes.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Listening {
    pub(super) listener: TcpListener,
    pub(super) name: &'static str,
    pub(super) tls: Option<Arc<Acceptor>>,
    /// One address then gets three quarters of the connections, so that it cannot keep out probes and operators.
    pub(super) is_secured: bool,
}

/// The addresses of the open connections.
#[derive(Default)]
struct Addresses(Vec<Weak<IpAddr>>);

impl Addresses {
    /// Counts a connection until the result is dropped. `None` if the address has `most` already.
    fn count(&mut self, address: IpAddr, most: usize) -> Option<Arc<IpAddr>> {
        self.0.retain(|own| own.strong_count() > 0);
        let open = self.0.iter().filter_map(Weak::upgrade).filter(|own| **own == address).count();
        (open < most).then(|| Arc::new(address)).inspect(|counted| self.0.push(Arc::downgrade(counted)))
    }
}

/// The other end of a connection.
#[derive(Clone)]
pub(super) struct Remote {
    pub(super) address: SocketAddr,
    /// The principal of its client certificate.
    pub(super) certificate: Option<Principal>,
}

trait Transport: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Transport for T {}

/// Serves until `stop` says true, then gives open requests a moment to end.
pub(super) async fn serve<F, B>(
    Listening { listener, name, tls, is_secured }: Listening,
    most_connections: usize,
    route: impl Fn(Request<Incoming>, Remote) -> F + Clone + Send + 'static,
    mut stop: watch::Receiver<bool>,
) where
    F: Future<Output = Response<B>> + Send + 'static,
    B: Body<Data = Bytes, Error: Into<Box<dyn Error + Send + Sync>>> + Send + 'static,
{
    let places = Arc::new(Semaphore::new(most_connections));
    let most_per_address = if is_secured { most_connections * 3 / 4 } else { usize::MAX };
    let mut addresses = Addresses::default();
    let mut connections = JoinSet::new();
    // One line, however long it lasts.
    let mut fails = false;
    loop {
        let next = async {
            let place = Arc::clone(&places).acquire_owned().await;
            (place, listener.accept().await)
        };
        tokio::select! {
            (place, accepted) = next => match accepted {
                Ok((socket, peer)) => {
                    fails = false;
                    let Some(counted) = addresses.count(peer.ip(), most_per_address) else {
                        tracing::debug!(%peer, "an address has too many connections to the {name} port");
                        continue;
                    };
                    let (route, stop, tls) = (route.clone(), stop.clone(), tls.clone());
                    connections.spawn(async move {
                        match handshake(socket, peer, tls).await {
                            Ok((socket, remote)) => connection(socket, move |own| route(own, remote.clone()), stop).await,
                            Err(error) => tracing::debug!(%error, %peer, "a TLS handshake failed on the {name} port"),
                        }
                        drop((counted, place));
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
    let all_over = async { while connections.join_next().await.is_some() {} };
    if timeout(FAREWELL, all_over).await.is_err() {
        connections.shutdown().await;
    }
}

/// Comes back once `stop` says true, or nobody is left who could say it.
async fn stopped(stop: &mut watch::Receiver<bool>) {
    if stop.wait_for(|over| *over).await.is_err() {
        tracing::debug!("an HTTP port ends because its owner is gone");
    }
}

async fn handshake(
    socket: TcpStream,
    address: SocketAddr,
    tls: Option<Arc<Acceptor>>,
) -> std::io::Result<(Box<dyn Transport>, Remote)> {
    let Some(tls) = tls else { return Ok((Box::new(socket), Remote { address, certificate: None })) };
    socket.set_nodelay(true)?;
    let (stream, certificate) = timeout(HANDSHAKE_TIMEOUT, tls.accept(socket, address.ip())).await??;
    Ok((Box::new(stream), Remote { address, certificate }))
}

async fn connection<F, B>(
    socket: Box<dyn Transport>,
    route: impl Fn(Request<Incoming>) -> F,
    mut stop: watch::Receiver<bool>,
) where
    F: Future<Output = Response<B>> + Send + 'static,
    B: Body<Data = Bytes, Error: Into<Box<dyn Error + Send + Sync>>> + Send + 'static,
{
    let service = service_fn(move |request| {
        let answer = route(request);
        async move { Ok::<_, Infallible>(answer.await) }
    });
    let serving = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(MAX_HEAD_BYTES)
        .max_headers(64)
        .serve_connection(TokioIo::new(socket), service);
    let mut serving = pin!(serving);
    let whole = async {
        tokio::select! {
            ended = serving.as_mut() => return ended,
            () = stopped(&mut stop) => serving.as_mut().graceful_shutdown(),
        }
        serving.await
    };
    match timeout(CONNECTION_TIMEOUT, whole).await {
        Ok(Ok(())) => {}
        // A scraper that hangs up in the middle is not worth more.
        Ok(Err(error)) => tracing::debug!(%error, "a connection to an HTTP port ended early"),
        Err(_) => tracing::debug!("a connection to an HTTP port was open too long"),
    }
}
