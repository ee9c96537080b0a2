//! The reading half: bytes to requests, each in its turn.

use super::budget::BudgetPermit;
use super::connection::Activity;
use super::end::CloseReason;
use super::listener::{Network, stopped};
use super::session::SaslSession;
use crate::api::service::Incoming;
use crate::wire::frame::{self, FrameKind, LENGTH_BYTES};
use crate::wire::skim::{KEPT_BYTES, Skim};
use crate::wire::{Api, Malformed, Order, guard, header};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};

/// Bytes that are read ahead of the frame in hand: small frames come many at a time, and the end of the stream is
/// seen behind them while a request is parked.
const READ_AHEAD_BYTES: usize = 8 << 10;

/// Length, key and version: what a frame is judged by.
const OPENING_BYTES: usize = LENGTH_BYTES + 4;

/// A request whose turn it is.
pub(super) struct ReadyRequest {
    pub(super) work: FrameAction,
    pub(super) frame_bytes: usize,
    /// Given back when the answer is written: then the next may start.
    pub(super) turn: OwnedSemaphorePermit,
}

/// What is to be done about a frame.
pub(super) enum FrameAction {
    /// Ask the service.
    Dispatch {
        /// The request.
        request: Incoming,
        /// What decoding may allocate.
        decoded: BudgetPermit,
        /// Whether it was too long, and its records are left out: it is refused.
        is_long: bool,
    },
    /// Send an answer that the edge made itself: a step of re-authentication, or the versions of ApiVersions (V-120).
    Respond { api: Api, version: i16, correlation_id: i32, body: Bytes },
}

/// Reads requests until the connection ends, and hands on each when its turn has come.
///
/// Turns keep the order: a connection has `max_ahead` of them, a request that may run ahead takes one and any other
/// takes all, first come, first served. So the one that takes all waits for every answer before it, and holds back
/// whatever is behind it (V-131). A frame whose turn has not come stays in the socket.
pub(super) async fn read<R: AsyncRead + Unpin>(
    mut frames: FrameReader<'_, R>,
    mut session: Option<&mut SaslSession<'_>>,
    edge: &Network,
    ready: mpsc::Sender<ReadyRequest>,
    mut shutdown: watch::Receiver<bool>,
) -> CloseReason {
    let turns = Arc::new(Semaphore::new(usize::try_from(edge.limits.max_ahead).unwrap_or(1).max(1)));
    loop {
        let next = tokio::select! {
            biased;
            () = stopped(&mut shutdown) => return CloseReason::Stopping,
            next = next_frame(&mut frames, edge, &turns) => next,
        };
        let served = async {
            let (length, opening, turn) = next?;
            if let Some(session) = &session {
                session.admit(opening.api(), length)?;
            }
            let (work, denial) = match (read_request(&mut frames, edge, length, opening).await?, &mut session) {
                // It holds all turns: earlier requests are answered, and later ones stay unread until it is decided.
                (FrameAction::Dispatch { request, .. }, Some(session)) if SaslSession::handles(request.api) => {
                    let Incoming { api, version, correlation_id, .. } = request;
                    let (body, denial) = Box::pin(session.respond(request)).await?;
                    (FrameAction::Respond { api, version, correlation_id, body }, denial)
                }
                (work, _) => (work, None),
            };
            ready
                .send(ReadyRequest { work, frame_bytes: length, turn })
                .await
                .map_err(|_| CloseReason::ClientClosed)?;
            denial.map_or(Ok(()), |denial| Err(CloseReason::Denied(denial)))
        };
        if let Err(end) = served.await {
            return end;
        }
    }
}

/// What the next frame is, once it may be read.
async fn next_frame<R: AsyncRead + Unpin>(
    frames: &mut FrameReader<'_, R>,
    edge: &Network,
    turns: &Arc<Semaphore>,
) -> Result<(usize, FrameKind, OwnedSemaphorePermit), CloseReason> {
    frames.fill_to(LENGTH_BYTES).await?;
    let length = frame::length(frames.peek(0)?, &edge.limits.frame)?;
    frames.fill_to(OPENING_BYTES).await?;
    let opening = frame::classify(frames.peek(LENGTH_BYTES)?, length, &edge.limits.frame)?;
    let count = match opening.api().versions().order {
        Order::Ahead => 1,
        Order::Alone => edge.limits.max_ahead.max(1),
    };
    let turn = frames.while_connected(Arc::clone(turns).acquire_many_owned(count)).await?;
    // The semaphore is never closed.
    turn.map(|turn| (length, opening, turn)).map_err(|_| CloseReason::ClientClosed)
}

/// Reads the frame whose turn it is and proves that it may be decoded.
async fn read_request<R: AsyncRead + Unpin>(
    frames: &mut FrameReader<'_, R>,
    edge: &Network,
    length: usize,
    opening: FrameKind,
) -> Result<FrameAction, CloseReason> {
    let asked = tokio::time::Instant::now();
    let is_long = matches!(opening, FrameKind::LongProduce(_));
    let room = if is_long { KEPT_BYTES } else { length };
    let share = frames.while_connected(edge.budget.frame(room)).await?;
    edge.observer.queued(asked.elapsed());
    let time = edge.limits.frame_time(length);
    let most_bytes = edge.limits.frame.max_bytes;
    let reading = async {
        match opening {
            FrameKind::LongProduce(version) => frames.skimmed(length, Skim::new(version, most_bytes)).await,
            FrameKind::Request(..) | FrameKind::UnknownApiVersions => frames.frame(length).await,
        }
    };
    let bytes = match tokio::time::timeout(time, reading).await {
        Ok(read) => read?,
        Err(_late) => return Err(CloseReason::SlowFrame(time)),
    };
    let frame = share.bind(bytes);
    let (api, version) = match opening {
        FrameKind::Request(api, version) => (api, version),
        FrameKind::LongProduce(version) => (Api::Produce, version),
        FrameKind::UnknownApiVersions => {
            let (correlation_id, body) = (correlation_id(&frame)?, header::unsupported_api_versions());
            return Ok(FrameAction::Respond { api: Api::ApiVersions, version: 0, correlation_id, body });
        }
    };
    let (request, decoded_bytes) = parse_request(api, version, frame, edge)?;
    let decoded = frames.while_connected(edge.budget.decoded(decoded_bytes)).await?;
    Ok(FrameAction::Dispatch { request, decoded, is_long })
}

/// The request in a frame, and how many bytes decoding it may allocate.
pub(super) fn parse_request(
    api: Api,
    version: i16,
    mut body: Bytes,
    edge: &Network,
) -> Result<(Incoming, usize), CloseReason> {
    let malformed = |client: Option<&str>, why| CloseReason::Malformed { api, version, client: shorten(client), why };
    let head = header::take_request(api, version, &mut body).map_err(|why| malformed(None, why))?;
    let passed = guard::check(api, version, &body).map_err(|why| malformed(head.client_id.as_deref(), why))?;
    if passed.decoded_bytes > edge.limits.decoded_bytes {
        return Err(malformed(head.client_id.as_deref(), Malformed::TooManyElements));
    }
    let request = Incoming { api, version, correlation_id: head.correlation_id, client_id: head.client_id, body };
    Ok((request, passed.decoded_bytes))
}

/// The correlation id of an ApiVersions in an unknown version.
pub(super) fn correlation_id(frame: &Bytes) -> Result<i32, CloseReason> {
    let unreadable =
        |why: Malformed| CloseReason::Malformed { api: Api::ApiVersions, version: -1, client: String::new(), why };
    header::correlation_id(frame).map_err(unreadable)
}

/// A client's name for itself, as much as fits in a line of the log.
fn shorten(client: Option<&str>) -> String {
    client.unwrap_or_default().chars().take(64).collect()
}

/// The bytes of a connection as they come in.
pub(super) struct FrameReader<'a, R> {
    stream: R,
    ahead: BytesMut,
    activity: &'a Activity,
    linger: Duration,
}

impl<'a, R: AsyncRead + Unpin> FrameReader<'a, R> {
    pub(super) fn new(stream: R, activity: &'a Activity, linger: Duration) -> Self {
        Self { stream, ahead: BytesMut::new(), activity, linger }
    }

    /// Reads once, no further ahead than it may. Nothing is lost if it is dropped while it waits.
    async fn fill(&mut self) -> Result<(), CloseReason> {
        let room = READ_AHEAD_BYTES.saturating_sub(self.ahead.len());
        self.ahead.reserve(room);
        let read = self.stream.read_buf(&mut (&mut self.ahead).limit(room)).await;
        self.activity.touch();
        match read {
            Ok(0) => Err(CloseReason::ClientClosed),
            Ok(_) => Ok(()),
            Err(error) => Err(CloseReason::from_read_error(error)),
        }
    }

    async fn fill_to(&mut self, length: usize) -> Result<(), CloseReason> {
        while self.ahead.len() < length {
            self.fill().await?;
        }
        Ok(())
    }

    /// Four bytes that have come in and stay where they are.
    fn peek(&self, at: usize) -> Result<[u8; 4], CloseReason> {
        self.ahead.get(at..).and_then(|bytes| bytes.first_chunk()).copied().ok_or(CloseReason::ClientClosed)
    }

    /// Waits for something else, and ends when the client is gone first (V-134). What it sent before it left is still
    /// owed a try: a producer with acks = 0 may well send and leave.
    async fn while_connected<T>(&mut self, wait: impl Future<Output = T>) -> Result<T, CloseReason> {
        tokio::pin!(wait);
        let end = tokio::select! {
            biased;
            done = &mut wait => return Ok(done),
            end = self.disconnected() => end,
        };
        if !matches!(end, CloseReason::ClientClosed) {
            return Err(end);
        }
        tokio::time::timeout(self.linger, wait).await.map_err(|_| end)
    }

    /// Comes when the client is gone. It is not seen behind more bytes than are read ahead.
    async fn disconnected(&mut self) -> CloseReason {
        while self.ahead.len() < READ_AHEAD_BYTES {
            if let Err(end) = self.fill().await {
                return end;
            }
        }
        std::future::pending().await
    }

    /// Takes a frame out without its length and its records, which are never held.
    async fn skimmed(&mut self, length: usize, mut skim: Skim) -> Result<BytesMut, CloseReason> {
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

    /// Takes a frame out, without its length. Its room has been asked for before: here it is allocated.
    async fn frame(&mut self, length: usize) -> Result<BytesMut, CloseReason> {
        self.ahead.advance(LENGTH_BYTES.min(self.ahead.len()));
        let mut frame = BytesMut::with_capacity(length);
        frame.put((&mut self.ahead).take(length));
        while frame.len() < length {
            let missing = length.saturating_sub(frame.len());
            let read = self.stream.read_buf(&mut (&mut frame).limit(missing)).await;
            self.activity.touch();
            match read {
                Ok(0) => return Err(CloseReason::ClientClosed),
                Ok(_) => {}
                Err(error) => return Err(CloseReason::from_read_error(error)),
            }
        }
        Ok(frame)
    }
}
