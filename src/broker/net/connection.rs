//! Runs one connection: its reading and writing halves, its idle timeout, and the draining of requests at its close.

use super::close::{CloseReason, ConnectionDenial};
use super::listener::NetworkState;
use super::pipeline::Pipeline;
use super::requests::{self, FrameReader};
use super::responses::{self, ResponseWriter};
use super::session::SaslSession;
use crate::api::service::ClientPeer;
use oncelog_runtime::waiting::futures::{unless, when_woken};
use parking_lot::Mutex;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio::time::Instant;

/// The time at which a connection last read or wrote.
#[derive(Debug)]
pub(super) struct Activity(Mutex<Instant>);

impl Activity {
    pub(super) fn new() -> Self {
        Self(Mutex::new(Instant::now()))
    }

    /// Returns the time, so that the caller need not read the clock again.
    pub(super) fn touch(&self) -> Instant {
        let now = Instant::now();
        *self.0.lock() = now;
        now
    }

    /// Resolves when the connection has been idle for `limit`.
    async fn idle(&self, limit: Duration) {
        loop {
            let until = *self.0.lock() + limit;
            if Instant::now() >= until {
                return;
            }
            tokio::time::sleep_until(until).await;
        }
    }
}

/// The position of the reading half among the futures of a connection.
const READING: usize = 1;

/// Serves a connection until it closes.
pub(super) async fn run<R, W>(
    read: R,
    write: ResponseWriter<W>,
    session: Option<&mut SaslSession<'_>>,
    peer: &Arc<ClientPeer>,
    net: &NetworkState,
    shutdown: watch::Receiver<bool>,
) -> CloseReason
where
    R: AsyncRead + Unpin + Send,
    W: AsyncWrite + Unpin + Send,
{
    let activity = Activity::new();
    let pipeline = Pipeline::new(net.limits.max_ahead, net.service.rounds().cloned());
    let reading = async {
        let reader = FrameReader::new(read, &activity, &peer.state.presence);
        let deleted = pin!(when_woken(user_deleted(peer, net)));
        let read = unless(deleted, pin!(requests::read(reader, session, peer, net, &pipeline, shutdown))).await;
        let reason = read.unwrap_or_else(|| after_deletion(peer));
        pipeline.close();
        reason
    };
    let writing = responses::write(write, &pipeline, peer, net, &activity);
    tokio::pin!(reading, writing);
    let idle = async {
        let cut_off = async { Some(net.service.cut_off(peer)?.await) };
        tokio::select! {
            biased;
            () = activity.idle(net.limits.idle_timeout()) => CloseReason::Idle(net.limits.idle_timeout()),
            Some(why) = cut_off => CloseReason::Refused(why.into()),
        }
    };
    let (ended, reason) = first_of([writing.as_mut(), reading, pin!(idle)]).await;
    if ended != READING {
        return reason;
    }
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

async fn user_deleted(peer: &ClientPeer, net: &NetworkState) {
    let Some(user) = peer.password_user() else { return std::future::pending().await };
    net.service.user_deleted(user).await;
}

/// A user who deletes itself gets the response. Any other request is dropped, because a Fetch may wait for later records.
fn after_deletion(peer: &ClientPeer) -> CloseReason {
    let denial = ConnectionDenial::UserDeleted;
    if peer.state.changes_users.load(Ordering::Relaxed) {
        denial.into()
    } else {
        CloseReason::Refused(denial.to_string().into())
    }
}

/// After this many rounds of polls in a row the task yields to others.
const MAX_POLLS: usize = 8;

/// The parts of a task that were woken, and whom to tell.
struct Woken {
    parts: u8,
    /// `None` while the task is being polled.
    task: Option<Waker>,
}

struct PartWaker {
    woken: Arc<Mutex<Woken>>,
    bit: u8,
}

impl Wake for PartWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let task = {
            let mut woken = self.woken.lock();
            woken.parts |= self.bit;
            woken.task.take()
        };
        if let Some(task) = task {
            task.wake();
        }
    }
}

/// Returns the position and output of the first future to complete. It polls only those that were woken, in order, and does so again at
/// once if they have woken each other.
///
/// The two halves of a connection wake each other twice for every request. Each time would otherwise take another round,
/// or make Tokio wake a second worker thread.
async fn first_of<T>(mut parts: [Pin<&mut (dyn Future<Output = T> + Send)>; 3]) -> (usize, T) {
    let woken = Arc::new(Mutex::new(Woken { parts: u8::MAX, task: None }));
    let wakers = [1, 2, 4].map(|bit| Waker::from(Arc::new(PartWaker { woken: Arc::clone(&woken), bit })));
    poll_fn(|task| {
        for _ in 0..MAX_POLLS {
            let due = {
                let mut woken = woken.lock();
                woken.task = (woken.parts == 0).then(|| task.waker().clone());
                std::mem::take(&mut woken.parts)
            };
            if due == 0 {
                return Poll::Pending;
            }
            let mut poll = |at: usize| match (parts.get_mut(at), wakers.get(at)) {
                (Some(part), Some(waker)) if due & (1 << at) != 0 => {
                    part.as_mut().poll(&mut Context::from_waker(waker)).map(|output| (at, output))
                }
                _ => Poll::Pending,
            };
            for at in 0..3 {
                if let ready @ Poll::Ready(_) = poll(at) {
                    return ready;
                }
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
    use std::sync::atomic::AtomicU64;

    #[test]
    fn only_the_part_that_woke_itself_is_polled_again_up_to_the_limit() {
        for (wakes, is_ready) in [(MAX_POLLS - 1, true), (MAX_POLLS, false)] {
            let (mut left, others) = (0..wakes, AtomicU64::new(0));
            let busy = poll_fn(|context| {
                context.waker().wake_by_ref();
                left.next().map_or(Poll::Ready(()), |_| Poll::Pending)
            });
            let other = || {
                poll_fn(|_| {
                    others.fetch_add(1, Ordering::Relaxed);
                    Poll::Pending
                })
            };
            let task = Arc::new(Mutex::new(Woken { parts: 0, task: None }));
            let waker = Waker::from(Arc::new(PartWaker { woken: Arc::clone(&task), bit: 1 }));
            let polled =
                pin!(first_of([pin!(other()), pin!(busy), pin!(other())])).poll(&mut Context::from_waker(&waker));
            let seen = (polled.is_ready(), task.lock().parts == 1, others.load(Ordering::Relaxed));
            assert_eq!(seen, (is_ready, !is_ready, 2));
        }
    }
}
