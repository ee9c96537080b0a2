//! One connection: its two halves, its clock, and what becomes of requests in flight when it ends.

use super::answers;
use super::end::CloseReason;
use super::frames::{self, FrameReader};
use super::listener::Network;
use super::outlet::ResponseWriter;
use super::repoll::repolled;
use super::session::SaslSession;
use crate::api::service::Peer;
use std::ops::ControlFlow::{Break, Continue};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

/// When something last went over a connection.
#[derive(Debug)]
pub(super) struct Activity {
    opened: Instant,
    last_ms: AtomicU64,
}

impl Activity {
    fn new() -> Self {
        Self { opened: Instant::now(), last_ms: AtomicU64::new(0) }
    }

    pub(super) fn touch(&self) {
        let since = u64::try_from(self.opened.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.last_ms.store(since, Ordering::Relaxed);
    }

    /// Comes when nothing went over the connection for `limit`.
    async fn idle(&self, limit: Duration) {
        loop {
            let until = self.opened + Duration::from_millis(self.last_ms.load(Ordering::Relaxed)) + limit;
            if Instant::now() >= until {
                return;
            }
            tokio::time::sleep_until(until).await;
        }
    }
}

/// Serves a connection to its end.
pub(super) async fn run<R, W>(
    (read, write): (R, ResponseWriter<W>),
    session: Option<&mut SaslSession<'_>>,
    peer: &Arc<Peer>,
    edge: &Network,
    shutdown: watch::Receiver<bool>,
) -> CloseReason
where
    R: AsyncRead + Unpin + Send,
    W: AsyncWrite + Unpin + Send,
{
    let activity = Activity::new();
    let (ready, requests) = mpsc::channel(usize::try_from(edge.limits.max_ahead).unwrap_or(1).max(1));
    let reading = frames::read(FrameReader::new(read, &activity, edge.limits.linger), session, edge, ready, shutdown);
    let answering = answers::write(write, requests, peer, edge, &activity);
    tokio::pin!(reading, answering);
    let both = async {
        tokio::select! {
            biased;
            end = &mut answering => Break(end),
            end = &mut reading => Continue(end),
            () = activity.idle(edge.limits.idle_timeout) => Break(CloseReason::Idle(edge.limits.idle_timeout)),
        }
    };
    let end = match repolled(pin!(both)).await {
        Break(end) => return end,
        Continue(end) => end,
    };
    let patience = match end {
        CloseReason::ClientClosed => edge.limits.linger,
        // What was asked while the session lasted is answered, and so is a re-authentication that failed.
        CloseReason::Stopping | CloseReason::Denied(_) => edge.limits.drain,
        // A broken or hostile connection: what is in flight is lost with it (V-104).
        CloseReason::Broken(_)
        | CloseReason::Idle(_)
        | CloseReason::SlowFrame(_)
        | CloseReason::SlowReader
        | CloseReason::BadFrame(_)
        | CloseReason::Malformed { .. }
        | CloseReason::Refused(_)
        | CloseReason::ResponseTooLong(_) => return end,
    };
    // Reading is over, so answering ends by itself once everything is answered; what is not answered in time is dropped.
    match tokio::time::timeout(patience, answering).await {
        Ok(CloseReason::ClientClosed) | Err(_) => end,
        Ok(other) => other,
    }
}
