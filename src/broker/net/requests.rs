//! The reading half of a connection: reads frames, validates them and passes them to the writing half.

use oncelog_engine::txn::late::ConnectionOpening;
use oncelog_runtime::waiting::futures::{unless, when_woken, within};
use oncelog_wire::frame::{self, FrameKind, LENGTH_BYTES};
use oncelog_wire::skim::{KEPT_BYTES, ProduceSkim};
use oncelog_wire::{Api, Malformed, guard, header, last_requests};

use super::budget::RequestMemory;
use super::close::CloseReason;
use super::connection::Activity;
use super::listener::{NetworkState, stopped};
use super::pipeline::Pipeline;
use super::session::SaslSession;
use crate::api::presence::ClientPresence;
use crate::api::reservation::has_reservation;
use crate::api::service::{ClientPeer, IncomingRequest, MAX_REMEMBERED_ID_BYTES};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::future::Future;
use std::mem::take;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::watch;
use tokio::time::Instant;

/// The size of the read-ahead buffer. It lets one read fetch many small frames, and lets the reader see the end of the
/// stream while a request is waiting.
const READ_AHEAD_BYTES: usize = 8 << 10;

/// The size of that buffer once a connection has sent a Produce that fits only into this. Such a frame then takes one
/// read, and takes the buffer over instead of being copied.
const WIDE_READ_AHEAD_BYTES: usize = 2 * READ_AHEAD_BYTES;

/// The length, API key and version, which are enough to classify a frame.
const PREFIX_BYTES: usize = LENGTH_BYTES + 4;

/// The longest request that is handled in a round.
const LIGHT_FRAME_BYTES: usize = 64 << 10;

/// A light request of up to this length is copied into a buffer that its connection uses again, unless it has records.
const TINY_FRAME_BYTES: usize = 512;

/// A request that may start now.
pub(super) struct ReadyRequest {
    pub(super) action: FrameAction,
    pub(super) frame_bytes: usize,
    /// Whether it had to wait for earlier requests, a throttle time or memory.
    pub(super) has_waited: bool,
    /// When it became ready.
    pub(super) since: Instant,
}

pub(super) enum FrameAction {
    /// Passes the request to its handler.
    Dispatch {
        request: IncomingRequest,
        memory: RequestMemory,
        /// Whether the request was too long. Its records were discarded, and it must be refused.
        is_long: bool,
    },
    /// Sends a response that `net` built itself, for re-authentication or an unknown ApiVersions version (V-120).
    Respond { api: Api, version: i16, correlation_id: i32, body: Bytes },
}

impl FrameAction {
    pub(super) fn api(&self) -> Api {
        match self {
            Self::Dispatch { request, .. } => request.api,
            Self::Respond { api, .. } => *api,
        }
    }

    /// Whether this is a request that a close does not cancel.
    pub(super) fn outlives_close(&self) -> bool {
        matches!(self, Self::Dispatch { request, .. } if outlives_close(request))
    }
}

fn outlives_close(request: &IncomingRequest) -> bool {
    last_requests::outlives_close(request.api, request.version, &request.body)
}

/// Whether a request is short work that gains from sharing a commit or a write with others, or is sent between those.
fn is_light(api: Api, length: usize) -> bool {
    let writes = [Api::Produce, Api::AddPartitionsToTxn, Api::AddOffsetsToTxn, Api::TxnOffsetCommit, Api::EndTxn];
    length <= LIGHT_FRAME_BYTES && (writes.contains(&api) || matches!(api, Api::Heartbeat | Api::OffsetCommit))
}

/// See [`WIDE_READ_AHEAD_BYTES`].
fn is_wide(api: Api, length: usize) -> bool {
    api == Api::Produce && (READ_AHEAD_BYTES..=WIDE_READ_AHEAD_BYTES - LENGTH_BYTES).contains(&length)
}

/// Reads requests until the connection closes, and passes each one on when it may start. A frame stays in the socket until
/// the pipeline has room for it.
pub(super) async fn read<R: AsyncRead + Unpin>(
    mut reader: FrameReader<'_, R>,
    mut session: Option<&mut SaslSession<'_>>,
    peer: &ClientPeer,
    net: &NetworkState,
    pipeline: &Pipeline,
    mut shutdown: watch::Receiver<bool>,
) -> CloseReason {
    let mut last_outlives_close = false;
    if session.is_some() {
        peer.state.presence.liveness().opening = ConnectionOpening::Confirmed;
        reader.next_proves = None;
    }
    let mut stopping = pin!(when_woken(stopped(&mut shutdown)));
    let reason = loop {
        let Some(next) = unless(stopping.as_mut(), pin!(next_frame(&mut reader, peer, net, pipeline))).await else {
            return CloseReason::Stopping;
        };
        let served = async {
            let (length, kind) = next?;
            if !is_light(kind.api(), length) {
                peer.state.placement.leave_rounds().await;
            } else if pipeline.is_idle() {
                // No earlier request is left, which might be a heavy one that has not started.
                peer.state.placement.join_rounds();
            }
            if let Some(session) = &session {
                session.admit(kind.api(), length)?;
                peer.state.changes_users.store(kind.api() == Api::AlterUserScramCredentials, Ordering::Relaxed);
            }
            let (action, denial) = match (read_request(&mut reader, net, length, kind).await?, &mut session) {
                // This request is alone in the pipeline, so earlier requests are complete and later ones stay unread.
                (FrameAction::Dispatch { request, .. }, Some(session)) if SaslSession::handles(request.api) => {
                    let IncomingRequest { api, version, correlation_id, .. } = request;
                    super::login::check_outage(net).await?;
                    let (body, denial) = Box::pin(session.respond(request)).await?;
                    if denial.is_some() {
                        super::login::check_credentials(net)?;
                    }
                    (FrameAction::Respond { api, version, correlation_id, body }, denial)
                }
                (action, _) => (action, None),
            };
            last_outlives_close = action.outlives_close();
            let has_waited = take(&mut reader.has_waited);
            let since = if has_waited { Instant::now() } else { reader.read_at };
            pipeline.push(ReadyRequest { action, frame_bytes: length, has_waited, since });
            denial.map_or(Ok(()), |denial| Err(CloseReason::Denied(denial)))
        };
        if let Err(reason) = served.await {
            break reason;
        }
    };
    if last_outlives_close && reason.is_hangup() {
        // The client has left, and its last requests may take any time to be stored.
        return unless(stopping, pin!(pipeline.idle())).await.map_or(CloseReason::Stopping, |()| reason);
    }
    reason
}

/// Classifies the next frame, and waits for room in the pipeline, for the end of a throttle time, and for the database. The
/// frame has no memory of the budget yet, and shutdown ends the wait.
async fn next_frame<R: AsyncRead + Unpin>(
    reader: &mut FrameReader<'_, R>,
    peer: &ClientPeer,
    net: &NetworkState,
    pipeline: &Pipeline,
) -> Result<(usize, FrameKind), CloseReason> {
    while reader.ahead.len() < LENGTH_BYTES {
        reader.fill().await?;
    }
    let length = frame::length(reader.peek(0)?, &net.limits.frame)?;
    while reader.ahead.len() < PREFIX_BYTES {
        reader.fill().await?;
    }
    let kind = frame::classify(reader.peek(LENGTH_BYTES)?, length, &net.limits.frame)?;
    reader.note_opening(kind.api(), pipeline);
    if !pipeline.has_room_for(kind.api()) {
        reader.while_connected(pipeline.room_for(kind.api()), None).await?;
    }
    while let Some(until) = peer.state.mute.take() {
        reader.stay_muted(until).await?;
    }
    // Clients give up on a connection whose ApiVersions request waits, and that response depends on no state.
    while let Some(released) = net.service.hold().filter(|_| kind.api() != Api::ApiVersions) {
        reader.while_connected(released, None).await?;
    }
    Ok((length, kind))
}

/// Reserves memory for the frame, reads it and checks that it is safe to decode.
async fn read_request<R: AsyncRead + Unpin>(
    reader: &mut FrameReader<'_, R>,
    net: &NetworkState,
    length: usize,
    kind: FrameKind,
) -> Result<FrameAction, CloseReason> {
    let is_long = matches!(kind, FrameKind::LongProduce(_));
    let capacity = match kind {
        FrameKind::LongProduce(_) => KEPT_BYTES,
        FrameKind::Request(..) | FrameKind::UnknownApiVersions if is_wide(kind.api(), length) => WIDE_READ_AHEAD_BYTES,
        FrameKind::Request(..) | FrameKind::UnknownApiVersions => length,
    };
    let pool = net.budget.for_frame(capacity);
    let (memory, queued) = match pool.try_take(capacity) {
        Some(memory) => (memory, Duration::ZERO),
        None => {
            let queued_at = if reader.has_waited { Instant::now() } else { reader.read_at };
            (reader.while_connected(pool.take(capacity), None).await?, queued_at.elapsed())
        }
    };
    net.observer.queued(queued);
    let (frame, unbound) = match reader.tiny_frame(kind.api(), length) {
        Some(frame) => (frame, Some(memory)),
        None if has_reservation(kind.api()) => (reader.frame_in_time(kind, length, net).await?.freeze(), Some(memory)),
        None => match reader.wide_frame(kind.api(), length) {
            Some(frame) => (memory.bind(frame), None),
            None => (memory.bind(reader.frame_in_time(kind, length, net).await?), None),
        },
    };
    let (api, version) = match kind {
        FrameKind::Request(api, version) => (api, version),
        FrameKind::LongProduce(version) => (Api::Produce, version),
        FrameKind::UnknownApiVersions => {
            let correlation_id = correlation_id(&frame)?;
            let body = header::unsupported_api_versions();
            return Ok(FrameAction::Respond { api: Api::ApiVersions, version: 0, correlation_id, body });
        }
    };
    let (request, size) = parse_request(api, version, frame, reader.client_id.as_ref(), net)?;
    if reader.client_id.is_none() {
        reader.client_id = request.client_id.clone().filter(|id| id.len() <= MAX_REMEMBERED_ID_BYTES);
    }
    let pool = net.budget.for_decoding(size.work_bytes);
    let decoded = match pool.try_take(size.work_bytes) {
        Some(decoded) => decoded,
        None => reader.while_connected(pool.take(size.work_bytes), Some(&request)).await?,
    };
    let memory = match unbound {
        Some(frame) if has_reservation(api) => net.budget.reservation([frame, decoded], length, size.decoded_bytes),
        frame => RequestMemory::Decoded { _permit: decoded, _frame: frame },
    };
    Ok(FrameAction::Dispatch { request, memory, is_long })
}

/// Returns the request in a frame, and what handling it may allocate.
pub(super) fn parse_request(
    api: Api,
    version: i16,
    mut body: Bytes,
    usual_client_id: Option<&Arc<str>>,
    net: &NetworkState,
) -> Result<(IncomingRequest, guard::BodySize), CloseReason> {
    let malformed = |client: Option<&str>, why| CloseReason::Malformed { api, version, client: shorten(client), why };
    let head = header::take_request(api, version, &mut body, usual_client_id).map_err(|why| malformed(None, why))?;
    let passed = guard::check(api, version, &body).map_err(|why| malformed(head.client_id.as_deref(), why))?;
    // A consumer cannot split its requests, so any request may be as large as one that names all that exists.
    let exceeds_catalog = || passed.work_bytes > guard::work_bytes_of(net.service.catalog_entries());
    if passed.decoded_bytes > net.limits.decoded_bytes
        || passed.work_bytes > net.limits.max_work_bytes() && exceeds_catalog()
    {
        return Err(CloseReason::TooLarge { api, client: shorten(head.client_id.as_deref()) });
    }
    let request =
        IncomingRequest { api, version, correlation_id: head.correlation_id, client_id: head.client_id, body };
    Ok((request, passed))
}

/// Reads the correlation id of an ApiVersions request of an unknown version.
pub(super) fn correlation_id(frame: &Bytes) -> Result<i32, CloseReason> {
    let unreadable =
        |why: Malformed| CloseReason::Malformed { api: Api::ApiVersions, version: -1, client: String::new(), why };
    header::correlation_id(frame).map_err(unreadable)
}

/// Truncates a client id for the log.
fn shorten(client: Option<&str>) -> String {
    client.unwrap_or_default().chars().take(64).collect()
}

pub(super) struct FrameReader<'a, R> {
    stream: R,
    ahead: BytesMut,
    /// How many bytes `ahead` may hold.
    ahead_limit: usize,
    /// See [`TINY_FRAME_BYTES`].
    tiny: BytesMut,
    /// The first client id, which later requests share.
    client_id: Option<Arc<str>>,
    activity: &'a Activity,
    presence: &'a ClientPresence,
    /// Whether the frame that is being read has waited.
    has_waited: bool,
    /// What the next frame shows if it arrives after all earlier ones were answered, until the opening is confirmed.
    next_proves: Option<ConnectionOpening>,
    /// When bytes were last read.
    read_at: Instant,
}

impl<'a, R: AsyncRead + Unpin> FrameReader<'a, R> {
    pub(super) fn new(stream: R, activity: &'a Activity, presence: &'a ClientPresence) -> Self {
        let (ahead, tiny) = Default::default();
        Self {
            stream,
            ahead,
            ahead_limit: READ_AHEAD_BYTES,
            tiny,
            client_id: None,
            activity,
            presence,
            has_waited: false,
            next_proves: Some(ConnectionOpening::Unconfirmed),
            read_at: Instant::now(),
        }
    }

    /// Tells the rule on late requests whether the client has waited for a response. Call this as soon as a frame begins.
    fn note_opening(&mut self, api: Api, pipeline: &Pipeline) {
        let Some(proves) = self.next_proves else { return };
        let has_waited = pipeline.is_idle();
        if has_waited {
            self.presence.liveness().opening = proves;
        }
        let at_least = if api == Api::ApiVersions { ConnectionOpening::Confirmed } else { ConnectionOpening::Answered };
        self.next_proves = (!has_waited || proves != ConnectionOpening::Confirmed).then_some(proves.max(at_least));
    }

    /// Reads once into the read-ahead buffer. This is cancel-safe.
    async fn fill(&mut self) -> Result<(), CloseReason> {
        let capacity = self.ahead_limit.saturating_sub(self.ahead.len());
        // `reserve` could double the buffer, beyond what the connection and its frames are counted as.
        if !self.ahead.try_reclaim(capacity) {
            let kept = std::mem::replace(&mut self.ahead, BytesMut::with_capacity(self.ahead_limit));
            self.ahead.extend_from_slice(&kept);
        }
        let read = self.stream.read_buf(&mut (&mut self.ahead).limit(capacity)).await;
        self.read_at = self.activity.touch();
        match read {
            Ok(0) => Err(CloseReason::ClientClosed),
            Ok(_) => Ok(()),
            Err(error) => Err(CloseReason::from_read_error(error)),
        }
    }

    #[inline]
    fn peek(&self, at: usize) -> Result<[u8; 4], CloseReason> {
        let Some(bytes) = self.ahead.get(at..).and_then(|bytes| bytes.first_chunk()) else {
            return Err(CloseReason::ClientClosed);
        };
        Ok(*bytes)
    }

    /// Awaits `wait`, but fails if the client disconnects first (V-134). `read` is the waiting request, if it has left
    /// the read-ahead buffer.
    async fn while_connected<T>(
        &mut self,
        wait: impl Future<Output = T>,
        read: Option<&IncomingRequest>,
    ) -> Result<T, CloseReason> {
        tokio::pin!(wait);
        let reason = tokio::select! {
            biased;
            done = &mut wait => return Ok(done),
            reason = self.disconnected() => reason,
        };
        self.outlive(reason, read)?;
        Ok(wait.await)
    }

    /// Waits out a throttle time (V-161). A close ends the wait. No client escapes its quota by much that way, because
    /// only what is in the read-ahead buffer can still be stored.
    async fn stay_muted(&mut self, until: Instant) -> Result<(), CloseReason> {
        match tokio::time::timeout_at(until, self.disconnected()).await {
            Err(_) => Ok(()),
            Ok(reason) => self.outlive(reason, None),
        }
    }

    /// Goes on after a close only for the sake of a request that outlives it. The writer drops every other request.
    fn outlive(&self, reason: CloseReason, read: Option<&IncomingRequest>) -> Result<(), CloseReason> {
        let has_work = read.is_some_and(outlives_close) || last_requests::any_outlives_close(&self.ahead);
        if !reason.is_hangup() || !has_work {
            return Err(reason);
        }
        self.presence.set_gone();
        Ok(())
    }

    /// Resolves when the client disconnects while a request waits. With a full read-ahead buffer, a disconnect is
    /// found only after the wait.
    async fn disconnected(&mut self) -> CloseReason {
        self.has_waited = true;
        while self.ahead.len() < self.ahead_limit {
            if let Err(reason) = self.fill().await {
                return reason;
            }
        }
        std::future::pending().await
    }

    /// Takes a tiny frame if all of it has arrived.
    fn tiny_frame(&mut self, api: Api, length: usize) -> Option<Bytes> {
        if length > TINY_FRAME_BYTES || api == Api::Produce || !is_light(api, length) {
            return None;
        }
        self.tiny.extend_from_slice(self.ahead.get(LENGTH_BYTES..LENGTH_BYTES + length)?);
        self.consume(LENGTH_BYTES + length);
        Some(self.tiny.split().freeze())
    }

    /// Takes the read-ahead buffer if it holds just this frame. See [`WIDE_READ_AHEAD_BYTES`].
    fn wide_frame(&mut self, api: Api, length: usize) -> Option<BytesMut> {
        if !is_wide(api, length) {
            return None;
        }
        self.ahead_limit = WIDE_READ_AHEAD_BYTES;
        if self.ahead.len() != LENGTH_BYTES + length || self.ahead.capacity() > WIDE_READ_AHEAD_BYTES {
            return None;
        }
        self.ahead.advance(LENGTH_BYTES);
        Some(take(&mut self.ahead))
    }

    /// An empty buffer is reset, so that the next read finds all of its room.
    fn consume(&mut self, bytes: usize) {
        if bytes < self.ahead.len() { self.ahead.advance(bytes) } else { self.ahead.clear() }
    }

    /// Moves the bytes from `start` on into `frame`, until that has `length`.
    fn move_into(&mut self, frame: &mut BytesMut, start: usize, length: usize) {
        let end = self.ahead.len().min(start + length - frame.len());
        frame.extend_from_slice(self.ahead.get(start..end).unwrap_or_default());
        self.consume(end);
    }

    async fn frame_in_time(
        &mut self,
        kind: FrameKind,
        length: usize,
        net: &NetworkState,
    ) -> Result<BytesMut, CloseReason> {
        let deadline = || Instant::now() + net.limits.frame_time(length);
        let frame = match kind {
            FrameKind::LongProduce(version) => {
                within(deadline, self.skimmed(length, ProduceSkim::new(version, net.limits.frame.max_bytes))).await
            }
            FrameKind::Request(..) | FrameKind::UnknownApiVersions => within(deadline, self.frame(length)).await,
        };
        frame.unwrap_or_else(|| Err(CloseReason::SlowFrame(net.limits.frame_time(length))))
    }

    /// Reads an oversized Produce frame, and discards its length prefix and its records as they arrive.
    async fn skimmed(&mut self, length: usize, mut skim: ProduceSkim) -> Result<BytesMut, CloseReason> {
        self.ahead.advance(LENGTH_BYTES.min(self.ahead.len()));
        let mut missing = length;
        while missing > 0 {
            if self.ahead.is_empty() {
                self.fill().await?;
            }
            let piece = self.ahead.split_to(missing.min(self.ahead.len()));
            missing = missing.saturating_sub(piece.len());
            skim.take(&piece).map_err(|why| CloseReason::Malformed {
                api: Api::Produce,
                version: skim.version(),
                client: String::new(),
                why,
            })?;
        }
        Ok(BytesMut::from(skim.end().as_slice()))
    }

    /// Reads a frame without its length prefix. The caller must have reserved the memory that is allocated here.
    async fn frame(&mut self, length: usize) -> Result<BytesMut, CloseReason> {
        let mut frame = BytesMut::with_capacity(length);
        self.move_into(&mut frame, LENGTH_BYTES, length);
        while frame.len() < length {
            let missing = length.saturating_sub(frame.len());
            // A read that leaves room shows that the socket is empty, which saves the call that would find nothing.
            if missing < READ_AHEAD_BYTES {
                self.fill().await?;
                self.move_into(&mut frame, 0, length);
                continue;
            }
            let read = self.stream.read_buf(&mut (&mut frame).limit(missing)).await;
            self.read_at = self.activity.touch();
            match read {
                Ok(0) => return Err(CloseReason::ClientClosed),
                Ok(_) => {}
                Err(error) => return Err(CloseReason::from_read_error(error)),
            }
        }
        Ok(frame)
    }
}

#[cfg(test)]
mod tests;
