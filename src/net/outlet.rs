//! Writes the pieces of answers, from memory and from files, at the pace of the client.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Buf;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::time::{Instant, timeout_at};

use super::connection::Activity;
use super::end::CloseReason;
use super::listener::Network;
use crate::api::service::Piece;
use crate::wire::fetch_response::Payload;

/// Pieces in one system call.
const SLICES: usize = 64;

/// Where a connection's answers go.
pub(super) struct ResponseWriter<W> {
    pub(super) stream: W,
    /// The socket below, if the stream passes bytes to it unchanged and keeps none back.
    pub(super) socket: Option<Socket>,
}

impl<W: AsyncWrite + Unpin> ResponseWriter<W> {
    /// Writes all pieces, each of which is let go when it is written. See [`stall`](super::Limits::stall) for clients that
    /// do not take them.
    pub(super) async fn write(
        &mut self,
        mut pieces: VecDeque<Piece>,
        edge: &Network,
        activity: &Activity,
    ) -> Result<(), CloseReason> {
        let remaining = |pieces: &VecDeque<Piece>| pieces.iter().map(Piece::size).sum::<usize>();
        let mut before = remaining(&pieces);
        let least = (before / 30).max(1);
        while !self.write_until(&mut pieces, Instant::now() + edge.limits.stall).await? {
            let taken = before.saturating_sub(remaining(&pieces));
            before -= taken;
            if taken > 0 {
                activity.touch();
            }
            let is_deleted = |piece: &Piece| matches!(piece, Piece::File(transfer) if transfer.is_deleted());
            if taken < least && (edge.service.has_memory_waiters() || pieces.iter().any(is_deleted)) {
                return Err(CloseReason::SlowReader);
            }
        }
        self.stream.flush().await.map_err(CloseReason::Broken)
    }

    /// Says whether all was written. The deadline ends only waits for the client: a transfer must not be interrupted.
    async fn write_until(&mut self, pieces: &mut VecDeque<Piece>, deadline: Instant) -> Result<bool, CloseReason> {
        let mut direct = self.socket.as_ref();
        while let Some(front) = pieces.front_mut() {
            match (front, direct) {
                (front, _) if front.size() == 0 => drop(pieces.pop_front()),
                (Piece::Bytes(_), _) => {
                    let write = poll_fn(|context| write_front(&mut self.stream, pieces, context));
                    let Ok(written) = timeout_at(deadline, write).await else { return Ok(false) };
                    written.map_err(CloseReason::Broken)?;
                }
                (Piece::File(transfer), Some(socket)) => {
                    let Ok(ready) = timeout_at(deadline, socket.as_ref().writable()).await else { return Ok(false) };
                    ready.map_err(CloseReason::Broken)?;
                    if let Err(error) = transfer.send(socket.clone()).await {
                        tracing::debug!("records are copied, because sendfile failed: {error}");
                        direct = None;
                    }
                }
                (Piece::File(transfer), None) => {
                    let failed =
                        |error| CloseReason::Refused(format!("the rest of an answer cannot be read: {error}").into());
                    let chunk = transfer.chunk().await.map_err(failed)?;
                    pieces.push_front(Piece::Bytes(chunk));
                }
            }
        }
        Ok(true)
    }
}

/// Writes with one call from the pieces before the first file, and takes off what was written.
fn write_front<W: AsyncWrite + Unpin>(
    stream: &mut W,
    pieces: &mut VecDeque<Piece>,
    context: &mut Context<'_>,
) -> Poll<io::Result<()>> {
    let (mut slices, mut filled) = ([IoSlice::new(&[]); SLICES], 0);
    for (slice, bytes) in slices.iter_mut().zip(pieces.iter().map_while(Piece::in_memory)) {
        *slice = IoSlice::new(bytes);
        filled += 1;
    }
    let mut written = ready!(Pin::new(stream).poll_write_vectored(context, slices.get(..filled).unwrap_or_default()))?;
    if written == 0 {
        return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
    }
    while let Some(Piece::Bytes(front)) = pieces.front_mut() {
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
pub(super) struct Socket(Arc<OwnedWriteHalf>);

impl Socket {
    pub(super) fn split(stream: TcpStream) -> (OwnedReadHalf, Self) {
        let (read, write) = stream.into_split();
        (read, Self(Arc::new(write)))
    }
}

impl AsRef<TcpStream> for Socket {
    fn as_ref(&self) -> &TcpStream {
        (*self.0).as_ref()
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
            ready!(stream.poll_write_ready(context))?;
            match stream.try_write_vectored(slices) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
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

    /// The half shuts down when its last clone is dropped.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
