//! Runs one connection: its reading and writing halves, its idle timeout, and the draining of requests at its close.

use super::close::CloseReason;
use super::listener::Network;
use super::requests::{self, FrameReader};
use super::responses::{self, ResponseWriter};
use super::session::SaslSession;
use crate::api::service::Peer;
use parking_lot::Mutex;
use std::future::poll_fn;
use std::ops::ControlFlow::{Break, Continue};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

/// The time at which a connection last read or wrote.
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

    /// Resolves when the connection has been idle for `limit`.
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

/// Serves a connection until it closes.
pub(super) async fn run<R, W>(
    read: R,
    write: ResponseWriter<W>,
    session: Option<&mut SaslSession<'_>>,
    peer: &Arc<Peer>,
    net: &Network,
    shutdown: watch::Receiver<bool>,
) -> CloseReason
where
    R: AsyncRead + Unpin + Send,
    W: AsyncWrite + Unpin + Send,
{
    let activity = Activity::new();
    let (sender, receiver) = mpsc::channel(usize::try_from(net.limits.max_ahead).unwrap_or(1).max(1));
    let reading =
        requests::read(FrameReader::new(read, &activity, &peer.state.presence), session, peer, net, sender, shutdown);
    let writing = responses::write(write, receiver, peer, net, &activity);
    tokio::pin!(reading, writing);
    let both = async {
        tokio::select! {
            biased;
            reason = &mut writing => Break(reason),
            reason = &mut reading => Continue(reason),
            () = activity.idle(net.limits.idle_timeout()) => Break(CloseReason::Idle(net.limits.idle_timeout())),
        }
    };
    let reason = match repolled(pin!(both)).await {
        Break(reason) => return reason,
        Continue(reason) => reason,
    };
    let grace = match reason {
        CloseReason::ClientClosed => net.limits.linger,
        // Requests read while the session was valid get their responses, and so does a failed re-authentication.
        CloseReason::Stopping | CloseReason::Denied(_) => net.limits.drain,
        // The connection is broken or misbehaves, so the requests in flight are dropped (V-104).
        CloseReason::Broken(_)
        | CloseReason::Idle(_)
        | CloseReason::SlowFrame(_)
        | CloseReason::SlowReader
        | CloseReason::BadFrame(_)
        | CloseReason::Malformed { .. }
        | CloseReason::TooLarge { .. }
        | CloseReason::Refused(_)
        | CloseReason::ResponseTooLong(_) => return reason,
    };
    // The reader has stopped, so the writer ends after the last response. Requests that take too long are dropped.
    match tokio::time::timeout(grace, writing).await {
        Ok(CloseReason::ClientClosed) | Err(_) => reason,
        Ok(other) => other,
    }
}

/// After this many consecutive polls the task yields to others.
const MAX_POLLS: usize = 8;

enum PollState {
    Polling,
    Woken,
    Waiting(Waker),
}

struct Relay(Mutex<PollState>);

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        let before = std::mem::replace(&mut *self.0.lock(), PollState::Woken);
        if let PollState::Waiting(task) = before {
            task.wake();
        }
    }
}

/// Polls a future again at once when it has woken itself.
///
/// The two halves of a connection wake each other twice for every request. Tokio treats that as a yield, so it queues
/// the task and wakes another worker thread to steal it, which costs more than most requests.
async fn repolled<F: Future>(mut future: Pin<&mut F>) -> F::Output {
    let relay = Arc::new(Relay(Mutex::new(PollState::Polling)));
    let waker = Waker::from(Arc::clone(&relay));
    poll_fn(|task| {
        for _ in 0..MAX_POLLS {
            *relay.0.lock() = PollState::Polling;
            if let ready @ Poll::Ready(_) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
                return ready;
            }
            let mut state = relay.0.lock();
            if matches!(*state, PollState::Polling) {
                *state = PollState::Waiting(task.waker().clone());
                return Poll::Pending;
            }
        }
        task.waker().wake_by_ref();
        Poll::Pending
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_self_waking_future_is_repolled_up_to_the_limit() {
        for (wakes, is_ready) in [(MAX_POLLS - 1, true), (MAX_POLLS, false)] {
            let mut left = 0..wakes;
            let future = pin!(poll_fn(|context| {
                context.waker().wake_by_ref();
                left.next().map_or(Poll::Ready(()), |_| Poll::Pending)
            }));
            let task = Arc::new(Relay(Mutex::new(PollState::Polling)));
            let polled = pin!(repolled(future)).poll(&mut Context::from_waker(&Arc::clone(&task).into()));
            assert_eq!((polled.is_ready(), matches!(*task.0.lock(), PollState::Woken)), (is_ready, !is_ready));
        }
    }
}
