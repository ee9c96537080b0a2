//! Admits a connection on a listener with TLS or SASL. It gets a connection permit only after handshake and login.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::tcp::OwnedReadHalf;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use oncelog_auth::tls::TlsServer;
use oncelog_config::SecurityProtocol;
use oncelog_engine::access::Principal;
use oncelog_metrics::{AuthenticationResult, CredentialKind};
use oncelog_runtime::cluster::LoginMethod;
use oncelog_wire::frame::{self, FrameError};

use super::admission::LoginSlot;
use super::close::{CloseReason, ConnectionDenial};
use super::listener::{NetworkState, stopped};
use super::responses::{ResponseWriter, Socket};
use super::session::{ListenerSasl, SaslSession};
use super::{connection, login};
use crate::api::service::ClientPeer;

/// The TLS and SASL settings of a listener. The default is PLAINTEXT.
#[derive(Default)]
pub struct ListenerSecurity {
    /// Present on SSL and SASL_SSL.
    pub tls: Option<Arc<TlsServer>>,
    /// Present on SASL_PLAINTEXT and SASL_SSL.
    pub sasl: Option<ListenerSasl>,
}

/// A connection that has not authenticated yet.
pub(super) struct PendingConnection<'a> {
    pub(super) peer: &'a Arc<ClientPeer>,
    pub(super) net: &'a NetworkState,
    pub(super) security: &'a ListenerSecurity,
    pub(super) slot: LoginSlot,
    pub(super) since: Instant,
    pub(super) shutdown: watch::Receiver<bool>,
}

impl PendingConnection<'_> {
    /// Serves the connection until it closes. Returns `Err` if it closed before it was admitted.
    pub(super) async fn run(mut self, mut read: OwnedReadHalf, socket: Socket) -> Result<CloseReason, CloseReason> {
        let ListenerSecurity { tls, sasl } = self.security;
        let Some(acceptor) = tls else {
            return self.serve(tokio::io::join(read, socket.clone()), Some(socket), Principal::anonymous()).await;
        };
        // The handshake would only say that the client does not use TLS.
        let mut first = [0; 4];
        self.in_time(read.peek(&mut first)).await?.map_err(CloseReason::from_read_error)?;
        if let Err(proxy @ FrameError::Proxy) = frame::length(first, &self.net.limits.frame) {
            return Err(proxy.into());
        }
        let plain = tokio::io::join(read, socket);
        let protocol = sasl.as_ref().map_or(SecurityProtocol::Ssl, |sasl| sasl.protocol);
        let failed = |error: io::Error| {
            let is_refusal = error.kind() == io::ErrorKind::InvalidData;
            if is_refusal {
                ConnectionDenial::Tls { why: error.to_string(), protocol }.into()
            } else {
                CloseReason::from_read_error(error)
            }
        };
        let stream = Box::new(self.in_time(Box::pin(acceptor.handshake(plain))).await?.map_err(failed)?);
        // With SASL the certificate's name is not used (S-801).
        let named = if sasl.is_some() { None } else { acceptor.principal(&stream).transpose() };
        if let Some(named) = &named {
            let result = if named.is_ok() { AuthenticationResult::Succeeded } else { AuthenticationResult::Failed };
            self.net.observer.authenticated(CredentialKind::Certificate, result);
            self.peer.state.credential.get_or_init(|| LoginMethod::CERTIFICATE);
        }
        self.serve(stream, None, named.transpose().map_err(failed)?.unwrap_or_else(Principal::anonymous)).await
    }

    async fn serve<S: AsyncRead + AsyncWrite + Unpin + Send>(
        self,
        mut stream: S,
        socket: Option<Socket>,
        principal: Principal,
    ) -> Result<CloseReason, CloseReason> {
        let peer = self.peer;
        let reason = self.admit(&mut stream, socket, principal).await;
        // Send the TLS `close_notify` only if the socket accepts it at once. The connection is closed either way.
        // It would hide a reset from the client.
        let (Ok(why) | Err(why)) = &reason;
        if !(why.may_pass() && peer.state.presence.resets()) {
            drop(timeout(Duration::ZERO, stream.shutdown()).await);
        }
        reason
    }

    async fn admit<S>(
        mut self,
        stream: &mut S,
        socket: Option<Socket>,
        mut principal: Principal,
    ) -> Result<CloseReason, CloseReason>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send,
    {
        let peer = self.peer;
        let net = self.net;
        let mut session = self.security.sasl.as_ref().map(|sasl| SaslSession::new(sasl, net, peer.address));
        if let Some(session) = &mut session {
            principal = self.in_time(Box::pin(login::run(stream, session, peer, net))).await??;
            if let Some(mechanism) = session.mechanism() {
                peer.state.credential.get_or_init(|| mechanism.as_str());
            }
        }
        let _permit = self.in_time(peer.state.presence.look_after(net.connection_permit(&peer.listener))).await?;
        drop(self.slot);
        let peer = Arc::new(ClientPeer { principal, ..ClientPeer::clone(peer) });
        let (read, stream) = tokio::io::split(stream);
        let writer = ResponseWriter { stream, socket };
        Ok(Box::pin(connection::run(read, writer, session.as_mut(), &peer, net, self.shutdown)).await)
    }

    async fn in_time<T>(&mut self, step: impl Future<Output = T>) -> Result<T, CloseReason> {
        let limit = self.net.limits.authentication_timeout();
        tokio::select! {
            biased;
            done = step => Ok(done),
            () = stopped(&mut self.shutdown) => Err(CloseReason::Stopping),
            _dropped = &mut self.slot.displaced => Err(ConnectionDenial::Displaced.into()),
            () = sleep(limit.saturating_sub(self.since.elapsed())) => Err(ConnectionDenial::Timeout(limit).into()),
        }
    }
}
