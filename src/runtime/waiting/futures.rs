//! Ways to await futures on the caller's task, and work on another thread.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Starts `work` on a blocking thread, and fails only if it panics or the runtime ends first. Unlike `spawn_blocking`,
/// this does not have a whole task compiled for each caller.
pub fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> oneshot::Receiver<T> {
    let (done, result) = oneshot::channel();
    let work: Box<dyn FnOnce() + Send> = Box::new(move || drop(done.send(work())));
    drop(tokio::task::spawn_blocking(work));
    result
}

/// Awaits `step`, and also returns whether it was not ready at once.
pub async fn noting_wait<T>(step: impl Future<Output = T>) -> (T, bool) {
    let mut step = pin!(step);
    let mut has_waited = false;
    poll_fn(|context| {
        let polled = step.as_mut().poll(context).map(|done| (done, has_waited));
        has_waited = true;
        polled
    })
    .await
}

/// Awaits `step`, or returns `None` once `end` is complete, which is checked first.
pub async fn unless<T>(mut end: Pin<&mut impl Future>, mut step: Pin<&mut impl Future<Output = T>>) -> Option<T> {
    poll_fn(|context| match end.as_mut().poll(context) {
        Poll::Ready(_) => Poll::Ready(None),
        Poll::Pending => step.as_mut().poll(context).map(Some),
    })
    .await
}

/// Whether a future was woken since its last poll, and the task that awaits it.
struct Flagged {
    is_woken: AtomicBool,
    task: Mutex<Waker>,
}

impl Wake for Flagged {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        let task = self.task.lock().clone();
        task.wake();
    }
}

/// Awaits a rare event beside busy work, without polling it each time that the work is polled.
pub async fn when_woken<T>(event: impl Future<Output = T>) -> T {
    let mut event = pin!(event);
    let mut task = Waker::noop().clone();
    let flagged = Arc::new(Flagged { is_woken: AtomicBool::new(true), task: Mutex::new(task.clone()) });
    let waker = Waker::from(Arc::clone(&flagged));
    poll_fn(|context| {
        if !task.will_wake(context.waker()) {
            task = context.waker().clone();
            *flagged.task.lock() = task.clone();
        }
        let is_woken = flagged.is_woken.load(Ordering::Acquire) && flagged.is_woken.swap(false, Ordering::AcqRel);
        if is_woken { event.as_mut().poll(&mut Context::from_waker(&waker)) } else { Poll::Pending }
    })
    .await
}

/// Awaits `step`, or returns `None` at the deadline, which is asked for only if there is a wait.
pub async fn within<T>(deadline: impl FnOnce() -> Instant, step: impl Future<Output = T>) -> Option<T> {
    let mut step = pin!(step);
    if let Poll::Ready(done) = poll_fn(|context| Poll::Ready(step.as_mut().poll(context))).await {
        return Some(done);
    }
    tokio::time::timeout_at(deadline(), step).await.ok()
}

#[cfg(test)]
mod tests;
