//! Polls a future again at once when it has woken itself.
//!
//! The two halves of a connection run in one task and wake each other twice for every request. Tokio takes that for a yield:
//! it queues the task and wakes another worker thread to steal it, which costs more than most requests.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;

/// After this many polls in a row other tasks get their turn.
const MAX_POLLS: usize = 8;

enum State {
    Polling,
    Woken,
    Waiting(Waker),
}

struct Relay(Mutex<State>);

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        let before = std::mem::replace(&mut *self.0.lock(), State::Woken);
        if let State::Waiting(task) = before {
            task.wake();
        }
    }
}

pub(super) async fn repolled<F: Future>(mut future: Pin<&mut F>) -> F::Output {
    let relay = Arc::new(Relay(Mutex::new(State::Polling)));
    let waker = Waker::from(Arc::clone(&relay));
    poll_fn(|task| {
        for _ in 0..MAX_POLLS {
            *relay.0.lock() = State::Polling;
            if let ready @ Poll::Ready(_) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
                return ready;
            }
            let mut state = relay.0.lock();
            if matches!(*state, State::Polling) {
                *state = State::Waiting(task.waker().clone());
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
    use std::pin::pin;

    use super::*;

    #[test]
    fn a_future_that_wakes_itself_goes_on_but_not_for_ever() {
        for (wakes, is_ready) in [(MAX_POLLS - 1, true), (MAX_POLLS, false)] {
            let mut left = 0..wakes;
            let future = pin!(poll_fn(|context| {
                context.waker().wake_by_ref();
                left.next().map_or(Poll::Ready(()), |_| Poll::Pending)
            }));
            let task = Arc::new(Relay(Mutex::new(State::Polling)));
            let polled = pin!(repolled(future)).poll(&mut Context::from_waker(&Arc::clone(&task).into()));
            assert_eq!((polled.is_ready(), matches!(*task.0.lock(), State::Woken)), (is_ready, !is_ready));
        }
    }
}
