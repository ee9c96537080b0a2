//! The writing half of a connection: starts each request and writes the responses in request order.
//!
//! [`write()`] drives the requests in flight, [`Output`] frames their responses, and [`ResponseWriter`] writes the bytes
//! from memory or from segment files.

use oncelog_runtime::reading::log_reads::ReadAhead;
use oncelog_runtime::waiting::futures::{noting_wait, within};
use oncelog_wire::fetch_response::FetchPayload;
use oncelog_wire::{Api, header};

use super::budget::RequestMemory;
use super::close::CloseReason;
use super::connection::Activity;
use super::listener::NetworkState;
use super::pipeline::Pipeline;
use super::requests::{FrameAction, ReadyRequest};
use crate::api::presence::{ClientPresence, HangupCheck};
use crate::api::service::{ClientPeer, HandledRequest, HandlerFuture, ResponsePiece, SHORT_RESPONSE_BYTES};
use bytes::{Buf, Bytes};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use smallvec::SmallVec;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::time::{Instant, timeout_at};

/// Starts requests as they arrive and writes their responses, until the reader has stopped and none is in flight.
pub(super) async fn write<W: AsyncWrite + Unpin>(
    mut writer: ResponseWriter<W>,
    pipeline: &Pipeline,
    peer: &Arc<ClientPeer>,
    net: &NetworkState,
    activity: &Activity,
) -> CloseReason {
    let mut in_flight = InFlightRequests::default();
    let mut output = Output::default();
    let mut close = CloseReason::ClientClosed;
    while poll_fn(|context| in_flight.poll_responses(pipeline, peer, net, context)).await {
        let now = activity.touch();
        let (count, end) = output.frame(&mut in_flight, now, net);
        let (written, has_waited) = match poll_fn(|context| Poll::Ready(writer.try_write(&mut output, context))).await {
            Poll::Ready(written) => (written.map_err(CloseReason::Broken), false),
            Poll::Pending => noting_wait(writer.write(output.all_pieces(), now, net, activity)).await,
        };
        match written {
            Ok(()) => {}
            // The client's last requests may still be unread. The reader meets the close after them.
            Err(reason) if reason.is_hangup() => {
                peer.state.presence.set_gone();
                output = Output::default();
                close = reason;
            }
            Err(reason) => return reason,
        }
        if peer.state.presence.resets() && in_flight.0.iter().take(count).any(|(slot, _)| slot.api != Api::ApiVersions)
        {
            peer.state.presence.set_reset(false);
        }
        if let Some(end) = end {
            return end;
        }
        output.pieces.shrink_to(KEPT_PIECES);
        output.tail.shrink_to(SHORT_RESPONSE_BYTES);
        for (slot, _) in in_flight.0.drain(..count) {
            pipeline.release(slot.api);
        }
        if has_waited {
            activity.touch();
            // These requests have waited for the client to read.
            if pipeline.has_ready() {
                peer.state.presence.look();
            }
        }
    }
    close
}

/// Whether a request must not start (V-134). The socket is asked only now that the whole frame is read, because the end
/// of the stream comes after it.
fn is_given_up(ready: &ReadyRequest, peer: &ClientPeer) -> bool {
    if ready.has_waited {
        peer.state.presence.look();
    }
    peer.state.presence.is_gone() && !ready.action.outlives_close()
}

fn start(ready: ReadyRequest, peer: &Arc<ClientPeer>, net: &NetworkState) -> (RequestSlot, RequestState) {
    let (api, version, correlation_id, state, memory) = match ready.action {
        FrameAction::Dispatch { request, memory, is_long } => {
            if let RequestMemory::Reserved(reservation) = &memory {
                *peer.state.reservation.lock() = Arc::downgrade(reservation);
            }
            if let Some(listed) = peer.state.listed.get() {
                listed.identify(request.client_id.as_deref(), &peer.principal);
            }
            let api = request.api;
            let version = request.version;
            let correlation_id = request.correlation_id;
            let handler = if is_long {
                net.log.long_request(peer, ready.frame_bytes, net.limits.frame.max_bytes);
                net.service.refuse_long(peer, request)
            } else {
                net.service.call(peer, request)
            };
            (api, version, correlation_id, RequestState::Running(handler), Some(memory))
        }
        FrameAction::Respond { api, version, correlation_id, body } => {
            (api, version, correlation_id, RequestState::Done(HandledRequest::Response(vec![body])), None)
        }
    };
    net.observer.started(api, ready.frame_bytes);
    (RequestSlot { api, version, correlation_id, since: ready.since, memory }, state)
}

/// A request's position in the order of responses.
struct RequestSlot {
    api: Api,
    version: i16,
    correlation_id: i32,
    since: Instant,
    /// Released as soon as the response is built, so a client that does not read cannot hold this memory.
    memory: Option<RequestMemory>,
}

enum RequestState {
    Running(HandlerFuture),
    Done(HandledRequest),
}

/// The requests that have started and whose responses are not written yet, oldest first.
#[derive(Default)]
struct InFlightRequests(VecDeque<(RequestSlot, RequestState)>);

impl InFlightRequests {
    /// Starts the requests that are ready and polls all, in order. Returns true when the oldest is complete, and false when
    /// none is left.
    fn poll_responses(
        &mut self,
        pipeline: &Pipeline,
        peer: &Arc<ClientPeer>,
        net: &NetworkState,
        context: &mut Context<'_>,
    ) -> Poll<bool> {
        for (slot, state) in &mut self.0 {
            state.poll(slot, context);
        }
        while !matches!(self.0.front(), Some((_, RequestState::Done(_)))) {
            match ready!(pipeline.poll_next(context)) {
                Some(ready) if is_given_up(&ready, peer) => {
                    tracing::debug!(address = %peer.address, "a request is dropped, because its connection is closed");
                    pipeline.release(ready.action.api());
                }
                Some(ready) => {
                    let (mut slot, mut state) = start(ready, peer, net);
                    state.poll(&mut slot, context);
                    self.0.push_back((slot, state));
                }
                None if self.0.is_empty() => return Poll::Ready(false),
                None => return Poll::Pending,
            }
        }
        Poll::Ready(true)
    }
}

impl RequestState {
    fn poll(&mut self, slot: &mut RequestSlot, context: &mut Context<'_>) {
        if let Self::Running(handler) = self
            && let Poll::Ready(handled) = handler.as_mut().poll(context)
        {
            *self = Self::Done(handled);
            slot.memory = None;
        }
    }
}

/// The responses of the next write.
#[derive(Default)]
struct Output {
    pieces: VecDeque<ResponsePiece>,
    /// The headers and short bodies that follow the pieces.
    tail: Vec<u8>,
}

impl Output {
    /// Adds the oldest responses that are complete, up to the first request that closes the connection. Returns their
    /// number, and the reason for that close.
    fn frame(
        &mut self,
        in_flight: &mut InFlightRequests,
        now: Instant,
        net: &NetworkState,
    ) -> (usize, Option<CloseReason>) {
        let mut count = 0;
        for (slot, state) in &mut in_flight.0 {
            let RequestState::Done(handled) = state else { break };
            let bytes = match std::mem::replace(handled, HandledRequest::Nothing) {
                HandledRequest::Response(body) => self.push(slot, body),
                HandledRequest::Short(body) => {
                    self.push_header(slot, body.len()).inspect(|_| self.tail.extend_from_slice(&body))
                }
                HandledRequest::WithFiles(body) => self.push(slot, body),
                HandledRequest::Nothing => Ok(0),
                HandledRequest::Close(reason) => Err(CloseReason::Refused(reason)),
            };
            match bytes {
                Ok(bytes) => net.observer.responded(slot.api, now.duration_since(slot.since), bytes),
                Err(reason) => return (count, Some(reason)),
            }
            count += 1;
        }
        (count, None)
    }

    /// Adds the length, header and body of a response, and returns their size in bytes.
    fn push<P: FetchPayload + Into<ResponsePiece>>(
        &mut self,
        slot: &RequestSlot,
        body: Vec<P>,
    ) -> Result<usize, CloseReason> {
        let body_bytes = body.iter().fold(0_usize, |sum, piece| sum.saturating_add(piece.size()));
        let bytes = self.push_header(slot, body_bytes)?;
        self.all_pieces().extend(body.into_iter().filter(|piece| piece.size() > 0).map(Into::into));
        Ok(bytes)
    }

    /// Returns the size of the whole response.
    fn push_header(&mut self, slot: &RequestSlot, body_bytes: usize) -> Result<usize, CloseReason> {
        let before = self.tail.len();
        match header::put_response(&mut self.tail, slot.api, slot.version, slot.correlation_id, body_bytes) {
            Some(()) => Ok(self.tail.len() - before + body_bytes),
            None => Err(CloseReason::ResponseTooLong(slot.api)),
        }
    }

    /// Turns the tail into a piece.
    fn all_pieces(&mut self) -> &mut VecDeque<ResponsePiece> {
        if !self.tail.is_empty() {
            self.pieces.push_back(Bytes::copy_from_slice(&self.tail).into());
            self.tail.clear();
        }
        &mut self.pieces
    }
}

/// The maximum number of pieces in one vectored write.
const SLICES: usize = 64;
/// Between responses, a connection keeps room for this many pieces.
const KEPT_PIECES: usize = 4;

/// Writes the pieces of responses at the pace of the client.
pub(super) struct ResponseWriter<W> {
    pub(super) stream: W,
    /// The socket for `sendfile`. It is set only if the stream neither encrypts nor buffers.
    pub(super) socket: Option<Socket>,
}

impl<W: AsyncWrite + Unpin> ResponseWriter<W> {
    /// Writes short responses with one call. `Pending` means that the caller must [`write`](Self::write) what is left.
    fn try_write(&mut self, output: &mut Output, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !output.pieces.is_empty() || output.tail.is_empty() {
            return Poll::Pending;
        }
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, &output.tail))?;
        output.tail.drain(..written);
        if output.tail.is_empty() { Pin::new(&mut self.stream).poll_flush(context) } else { Poll::Pending }
    }

    /// Writes all pieces and releases each as it is written. [`stall`](super::NetLimits::stall) limits slow clients.
    pub(super) async fn write(
        &mut self,
        pieces: &mut VecDeque<ResponsePiece>,
        mut now: Instant,
        net: &NetworkState,
        activity: &Activity,
    ) -> Result<(), CloseReason> {
        let remaining = |pieces: &VecDeque<ResponsePiece>| pieces.iter().map(ResponsePiece::size).sum::<usize>();
        let mut before = remaining(pieces);
        let min_progress = (before / 30).max(1);
        while !self.write_until(pieces, now + net.limits.stall).await? {
            now = Instant::now();
            let taken = before.saturating_sub(remaining(pieces));
            before -= taken;
            if taken > 0 {
                activity.touch();
            }
            let is_deleted =
                |piece: &ResponsePiece| matches!(piece, ResponsePiece::File(transfer) if transfer.is_deleted());
            if taken < min_progress && (net.service.has_memory_waiters() || pieces.iter().any(is_deleted)) {
                return Err(CloseReason::SlowReader);
            }
        }
        self.stream.flush().await.map_err(CloseReason::Broken)
    }

    /// Returns whether everything was written. The deadline applies only to waits for the client, because a transfer
    /// must not be interrupted.
    async fn write_until(
        &mut self,
        pieces: &mut VecDeque<ResponsePiece>,
        deadline: Instant,
    ) -> Result<bool, CloseReason> {
        let mut direct = self.socket.as_ref();
        let mut ahead = ReadAhead::default();
        while let Some(front) = pieces.front_mut() {
            match (front, direct) {
                (front, _) if front.size() == 0 => {
                    if let Some(ResponsePiece::File(sent)) = pieces.pop_front() {
                        ahead.add(&sent);
                    }
                }
                (ResponsePiece::Bytes(_), _) => {
                    let write = poll_fn(|context| write_front(&mut self.stream, pieces, context));
                    let Some(written) = within(|| deadline, write).await else { return Ok(false) };
                    written.map_err(CloseReason::Broken)?;
                }
                (ResponsePiece::File(transfer), Some(socket)) => {
                    let Ok(ready) = timeout_at(deadline, socket.as_ref().writable()).await else { return Ok(false) };
                    ready.map_err(CloseReason::Broken)?;
                    if let Err(error) = transfer.send(socket.clone()).await {
                        tracing::debug!("records are copied, because sendfile failed: {error}");
                        direct = None;
                    }
                }
                (ResponsePiece::File(transfer), None) => {
                    let failed =
                        |error| CloseReason::Refused(format!("the rest of a response cannot be read: {error}").into());
                    let chunk = transfer.chunk().await.map_err(failed)?;
                    pieces.push_front(ResponsePiece::Bytes(chunk));
                }
            }
        }
        ahead.start();
        Ok(true)
    }
}

/// Writes the leading in-memory pieces with one call, and removes the written bytes from `pieces`.
fn write_front<W: AsyncWrite + Unpin>(
    stream: &mut W,
    pieces: &mut VecDeque<ResponsePiece>,
    context: &mut Context<'_>,
) -> Poll<io::Result<()>> {
    let mut slices = SmallVec::<[IoSlice<'_>; KEPT_PIECES]>::new();
    pieces.iter().map_while(ResponsePiece::in_memory).take(SLICES).for_each(|bytes| slices.push(IoSlice::new(bytes)));
    let mut written = ready!(Pin::new(stream).poll_write_vectored(context, &slices))?;
    drop(slices);
    if written == 0 {
        return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
    }
    while let Some(ResponsePiece::Bytes(front)) = pieces.front_mut() {
        if written < front.len() {
            front.advance(written);
            break;
        }
        written -= front.len();
        pieces.pop_front();
    }
    Poll::Ready(Ok(()))
}

/// The writing half of a socket, which another thread can share without a second descriptor.
#[derive(Clone)]
pub(super) struct Socket(Arc<WriteHalf>);

/// The stream ends when both halves are dropped. Tokio's own half would end it earlier, and so hide a reset.
struct WriteHalf(Option<OwnedWriteHalf>);

impl Drop for WriteHalf {
    fn drop(&mut self) {
        if let Some(half) = self.0.take() {
            half.forget();
        }
    }
}

impl WriteHalf {
    fn stream(&self) -> &TcpStream {
        self.0.as_ref().expect("the half is taken only when it is dropped").as_ref()
    }
}

impl Socket {
    /// Also lets `presence` ask the socket.
    pub(super) fn split(stream: TcpStream, presence: &ClientPresence) -> (OwnedReadHalf, Self) {
        let (read, write) = stream.into_split();
        let write = Arc::new(WriteHalf(Some(write)));
        presence.watch(Arc::<WriteHalf>::downgrade(&write));
        (read, Self(write))
    }
}

impl HangupCheck for WriteHalf {
    #[expect(deprecated, reason = "only a linger above zero blocks the thread")]
    fn set_reset(&self, resets: bool) {
        if let Err(error) = self.stream().set_linger(resets.then_some(Duration::ZERO)) {
            tracing::debug!("cannot choose how a connection ends: {error}");
        }
    }

    /// `POLLRDHUP` reports the end of the stream without reading up to it. A reset is always reported.
    fn has_hung_up(&self) -> bool {
        let mut socket = [PollFd::new(self.stream().as_fd(), PollFlags::from_bits_retain(nix::libc::POLLRDHUP))];
        loop {
            match poll(&mut socket, PollTimeout::ZERO) {
                Err(Errno::EINTR) => {}
                // If the socket cannot be asked, dropping the request is safe and applying it is not.
                polled => return polled != Ok(0),
            }
        }
    }
}

impl AsRef<TcpStream> for Socket {
    fn as_ref(&self) -> &TcpStream {
        self.0.stream()
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let stream = (*self).as_ref();
        loop {
            match stream.try_write_vectored(slices) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => ready!(stream.poll_write_ready(context))?,
                written => return Poll::Ready(written),
            }
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// The stream ends when the socket is dropped.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
