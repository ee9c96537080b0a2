//! Serves a SASL connection until it has authenticated. Frames are read one at a time without read-ahead, and do not
//! use the memory budget of authenticated connections.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::Instant;

use oncelog_engine::access::Principal;
use oncelog_wire::frame::{self, FrameError, FrameKind};
use oncelog_wire::{Api, header};

use super::close::{CloseReason, ConnectionDenial};
use super::listener::NetworkState;
use super::requests;
use super::session::SaslSession;
use crate::api::service::{ClientPeer, HandledRequest};

/// How many ApiVersions requests a client may send to find a supported version (S-803).
const VERSION_TRIES: u8 = 4;

struct Login<'a, S> {
    stream: &'a mut S,
    peer: &'a Arc<ClientPeer>,
    net: &'a NetworkState,
    version_tries: u8,
    /// After SaslHandshake v0, messages travel without Kafka's headers (S-805).
    is_raw: bool,
}

/// Call this before each SASL message. It waits while requests are held. After that the connection is closed without
/// an error, which clients would take as final.
pub(super) async fn check_outage(net: &NetworkState) -> Result<(), CloseReason> {
    while !net.service.only_redirects() {
        let Some(released) = net.service.hold() else { return check_credentials(net) };
        released.await;
    }
    Ok(())
}

/// Call this before a client is told that its login has failed.
pub(super) fn check_credentials(net: &NetworkState) -> Result<(), CloseReason> {
    net.service.outage().map_or(Ok(()), |why| Err(CloseReason::Refused(why.into())))
}

/// Serves the connection until it has authenticated, and returns its principal.
pub(super) async fn run<S>(
    stream: &mut S,
    session: &mut SaslSession<'_>,
    peer: &Arc<ClientPeer>,
    net: &NetworkState,
) -> Result<Principal, CloseReason>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut login = Login { stream, peer, net, version_tries: VERSION_TRIES, is_raw: false };
    loop {
        let served = if login.is_raw { login.raw_message(session).await } else { login.request(session).await };
        served.map_err(|reason| session.take_failure().map_or(reason, CloseReason::Denied))?;
        if let Some(principal) = session.principal() {
            return Ok(principal.clone());
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Login<'_, S> {
    async fn request(&mut self, session: &mut SaslSession<'_>) -> Result<(), CloseReason> {
        let limits = &self.net.limits.frame;
        let length = match frame::length(self.four_bytes().await?, limits) {
            Err(FrameError::Tls) => return Err(ConnectionDenial::UnexpectedTls.into()),
            length => self.check_length(length?)?,
        };
        let first = self.four_bytes().await?;
        let kind = frame::classify(first, length, limits)?;
        let api = kind.api();
        session.admit(api, length)?;
        if api == Api::ApiVersions {
            self.version_tries = self.version_tries.checked_sub(1).ok_or(ConnectionDenial::OutOfOrder(api))?;
        }
        let frame = self.read_frame(&first, length).await?;
        let FrameKind::Request(_, version) = kind else {
            return self.respond(api, 0, requests::correlation_id(&frame)?, &header::unsupported_api_versions()).await;
        };
        let (request, _) = requests::parse_request(api, version, frame, None, self.net)?;
        let correlation_id = request.correlation_id;
        let since = Instant::now();
        self.net.observer.started(api, length);
        let (body, denial) = if api == Api::ApiVersions {
            let handled = self.net.service.call(self.peer, request).await;
            (self.versions(handled)?, None)
        } else {
            check_outage(self.net).await?;
            session.respond(request).await?
        };
        if denial.is_some() {
            check_credentials(self.net)?;
        }
        self.net.observer.responded(api, since.elapsed(), body.len());
        self.is_raw = api == Api::SaslHandshake && version == 0;
        let sent = self.respond(api, version, correlation_id, &body).await;
        denial.map_or(sent, |denial| Err(denial.into()))
    }

    fn versions(&mut self, handled: HandledRequest) -> Result<Bytes, CloseReason> {
        let body = match handled {
            HandledRequest::Response(pieces) => pieces.concat(),
            HandledRequest::Short(body) => body,
            HandledRequest::WithFiles(_) | HandledRequest::Nothing => {
                return Err(CloseReason::Refused("ApiVersions got no response".into()));
            }
            HandledRequest::Close(why) => return Err(CloseReason::Refused(why)),
        };
        // The error code comes first in every version.
        if body.starts_with(&[0, 0]) {
            self.version_tries = 0;
        }
        Ok(body.into())
    }

    async fn raw_message(&mut self, session: &mut SaslSession<'_>) -> Result<(), CloseReason> {
        let length = usize::try_from(u32::from_be_bytes(self.four_bytes().await?)).unwrap_or(usize::MAX);
        let message = self.read_frame(&[], self.check_length(length)?).await?;
        check_outage(self.net).await?;
        let (response, _) = session.exchange(&message).await?;
        let length = i32::try_from(response.len()).map_err(|_| CloseReason::ResponseTooLong(Api::SaslAuthenticate))?;
        self.send(&length.to_be_bytes(), &response).await
    }

    const fn check_length(&self, length: usize) -> Result<usize, ConnectionDenial> {
        if length > self.net.limits.config.max_unauthenticated_bytes {
            Err(ConnectionDenial::LongFrame(length))
        } else {
            Ok(length)
        }
    }

    async fn four_bytes(&mut self) -> Result<[u8; 4], CloseReason> {
        self.stream.read_u32().await.map(u32::to_be_bytes).map_err(CloseReason::from_read_error)
    }

    /// Reads the rest of the frame that begins with `first`.
    async fn read_frame(&mut self, first: &[u8], length: usize) -> Result<Bytes, CloseReason> {
        let memory = self.net.budget.unauthenticated(length).await;
        let mut frame = BytesMut::with_capacity(length);
        frame.put(first);
        while let missing @ 1.. = length.saturating_sub(frame.len()) {
            if self.stream.read_buf(&mut (&mut frame).limit(missing)).await.map_err(CloseReason::from_read_error)? == 0
            {
                return Err(CloseReason::ClientClosed);
            }
        }
        Ok(memory.bind(frame))
    }

    async fn respond(&mut self, api: Api, version: i16, correlation_id: i32, body: &[u8]) -> Result<(), CloseReason> {
        let mut head = Vec::new();
        header::put_response(&mut head, api, version, correlation_id, body.len())
            .ok_or(CloseReason::ResponseTooLong(api))?;
        self.send(&head, body).await
    }

    async fn send(&mut self, head: &[u8], body: &[u8]) -> Result<(), CloseReason> {
        self.stream.write_all(&[head, body].concat()).await.map_err(CloseReason::Broken)?;
        self.stream.flush().await.map_err(CloseReason::Broken)
    }
}
