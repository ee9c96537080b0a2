//! A SASL connection until it has authenticated. One frame is read at a time and no byte beyond it, and none of the memory
//! of authenticated connections is used.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::Instant;

use super::denial::Denial;
use super::end::End;
use super::frames;
use super::listener::Edge;
use super::session::Session;
use crate::api::service::{Peer, Reply};
use crate::engine::access::Principal;
use crate::wire::frame::{self, Foreign, Opening};
use crate::wire::{Api, header};

/// How often a client may ask for ApiVersions until it finds a version that is served (S-803).
const VERSION_TRIES: u8 = 4;

struct Login<'a, S> {
    stream: &'a mut S,
    peer: &'a Arc<Peer>,
    edge: &'a Edge,
    version_tries: u8,
    /// After SaslHandshake v0, messages travel without Kafka's headers (S-805).
    is_raw: bool,
}

/// Serves the connection until it has proved who it is.
pub(super) async fn run<S>(
    stream: &mut S,
    session: &mut Session<'_>,
    peer: &Arc<Peer>,
    edge: &Edge,
) -> Result<Principal, End>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut login = Login { stream, peer, edge, version_tries: VERSION_TRIES, is_raw: false };
    loop {
        let served = if login.is_raw { login.raw_message(session).await } else { login.request(session).await };
        served.map_err(|end| session.take_failure().map_or(end, End::Denied))?;
        if let Some(principal) = session.principal() {
            return Ok(principal.clone());
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Login<'_, S> {
    async fn request(&mut self, session: &mut Session<'_>) -> Result<(), End> {
        let limits = &self.edge.limits.frame;
        let length = match frame::length(self.four_bytes().await?, limits) {
            Err(Foreign::Tls) => return Err(Denial::UnexpectedTls.into()),
            length => self.allowed(length?)?,
        };
        let first = self.four_bytes().await?;
        let opening = frame::opening(first, length, limits)?;
        let api = opening.api();
        session.admit(api, length)?;
        if api == Api::ApiVersions {
            self.version_tries = self.version_tries.checked_sub(1).ok_or(Denial::OutOfOrder(api))?;
        }
        let frame = self.rest(&first, length).await?;
        let Opening::Request(_, version) = opening else {
            return self.answer(api, 0, frames::correlation_id(&frame)?, &header::unsupported_api_versions()).await;
        };
        let (request, _) = frames::checked(api, version, frame, self.edge)?;
        let (correlation_id, since) = (request.correlation_id, Instant::now());
        self.edge.observer.started(api, length);
        let (body, denial) = if api == Api::ApiVersions {
            let reply = self.edge.service.call(self.peer, request).await;
            (self.versions(reply)?, None)
        } else {
            session.answer(request).await?
        };
        self.edge.observer.answered(api, since.elapsed(), body.len());
        self.is_raw = api == Api::SaslHandshake && version == 0;
        let sent = self.answer(api, version, correlation_id, &body).await;
        denial.map_or(sent, |denial| Err(denial.into()))
    }

    fn versions(&mut self, reply: Reply) -> Result<Bytes, End> {
        let body = match reply {
            Reply::Answer(pieces) => pieces.concat(),
            Reply::WithFiles(_) | Reply::Nothing => return Err(End::Refused("ApiVersions got no answer".into())),
            Reply::Close(why) => return Err(End::Refused(why)),
        };
        // The error code comes first in every version.
        if body.starts_with(&[0, 0]) {
            self.version_tries = 0;
        }
        Ok(body.into())
    }

    async fn raw_message(&mut self, session: &mut Session<'_>) -> Result<(), End> {
        let length = usize::try_from(u32::from_be_bytes(self.four_bytes().await?)).unwrap_or(usize::MAX);
        let message = self.rest(&[], self.allowed(length)?).await?;
        let (answer, _) = session.exchange(&message).await?;
        let length = i32::try_from(answer.len()).map_err(|_| End::LongAnswer(Api::SaslAuthenticate))?;
        self.send(&length.to_be_bytes(), &answer).await
    }

    const fn allowed(&self, length: usize) -> Result<usize, Denial> {
        if length > self.edge.limits.unauthenticated_bytes { Err(Denial::LongFrame(length)) } else { Ok(length) }
    }

    async fn four_bytes(&mut self) -> Result<[u8; 4], End> {
        self.stream.read_u32().await.map(u32::to_be_bytes).map_err(End::of_read)
    }

    /// The frame that begins with `first`.
    async fn rest(&mut self, first: &[u8], length: usize) -> Result<Bytes, End> {
        let share = self.edge.budget.unauthenticated(length).await;
        let mut frame = BytesMut::with_capacity(length);
        frame.put(first);
        while let missing @ 1.. = length.saturating_sub(frame.len()) {
            if self.stream.read_buf(&mut (&mut frame).limit(missing)).await.map_err(End::of_read)? == 0 {
                return Err(End::Left);
            }
        }
        Ok(share.bind(frame))
    }

    async fn answer(&mut self, api: Api, version: i16, correlation_id: i32, body: &[u8]) -> Result<(), End> {
        let head = header::response(api, version, correlation_id, body.len()).ok_or(End::LongAnswer(api))?;
        self.send(&head, body).await
    }

    async fn send(&mut self, head: &[u8], body: &[u8]) -> Result<(), End> {
        self.stream.write_all(&[head, body].concat()).await.map_err(End::Broken)?;
        self.stream.flush().await.map_err(End::Broken)
    }
}
