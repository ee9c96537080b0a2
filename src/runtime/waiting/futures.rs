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

enum Part<F: Future> {
    Running(F),
    Done(F::Output),
}

/// Up to this many futures are all polled whenever one is woken.
const FEW: usize = 16;

/// The futures that were woken, and the task that awaits them.
struct Woken {
    positions: Vec<usize>,
    task: Waker,
}

struct PartWaker {
    woken: Arc<Mutex<Woken>>,
    position: usize,
}

impl Wake for PartWaker {
    fn wake(self: Arc<Self>) {
        let task = {
            let mut woken = self.woken.lock();
            woken.positions.push(self.position);
            woken.task.clone()
        };
        task.wake();
    }
}

impl<F: Future + Unpin> Part<F> {
    /// Returns whether this call has completed it.
    fn poll(&mut self, context: &mut Context<'_>) -> bool {
        let Self::Running(future) = self else { return false };
        let Poll::Ready(output) = Pin::new(future).poll(context) else { return false };
        *self = Self::Done(output);
        true
    }
}

/// Awaits all futures and returns their outputs in order. The first poll starts all of them, in order.
pub async fn join_all<F: Future>(futures: Vec<F>) -> Vec<F::Output> {
    join_unpinned(futures.into_iter().map(Box::pin)).await
}

/// Like [`join_all`], for futures that need no box. It runs the iterator at once, and not at the first poll.
pub fn join_unpinned<F: Future + Unpin>(futures: impl Iterator<Item = F>) -> impl Future<Output = Vec<F::Output>> {
    join_parts(futures.map(Part::Running).collect())
}

async fn join_parts<F: Future + Unpin>(mut parts: Vec<Part<F>>) -> Vec<F::Output> {
    let mut running = parts.len();
    let all_woken = || Woken { positions: (0..running).collect(), task: Waker::noop().clone() };
    let woken = (running > FEW).then(|| Arc::new(Mutex::new(all_woken())));
    poll_fn(|context| {
        if let Some(woken) = &woken {
            let none_woken = Woken { positions: Vec::new(), task: context.waker().clone() };
            let due = std::mem::replace(&mut *woken.lock(), none_woken);
            for at in due.positions {
                let waker = Waker::from(Arc::new(PartWaker { woken: Arc::clone(woken), position: at }));
                running -=
                    usize::from(parts.get_mut(at).is_some_and(|part| part.poll(&mut Context::from_waker(&waker))));
            }
        } else {
            parts.iter_mut().for_each(|part| running -= usize::from(part.poll(context)));
        }
        if running > 0 { Poll::Pending } else { Poll::Ready(()) }
    })
    .await;
    let mut outputs = Vec::with_capacity(parts.len());
    for part in parts {
        if let Part::Done(output) = part {
            outputs.push(output);
        }
    }
    outputs
}

/// Returns the output of the first future to complete.
pub async fn first<F: Future>(futures: Vec<F>) -> F::Output {
    let mut running: Vec<Pin<Box<F>>> = futures.into_iter().map(Box::pin).collect();
    poll_fn(|context| {
        let mut ready = running.iter_mut().filter_map(|future| match future.as_mut().poll(context) {
            Poll::Ready(output) => Some(output),
            Poll::Pending => None,
        });
        ready.next().map_or(Poll::Pending, Poll::Ready)
    })
    .await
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
