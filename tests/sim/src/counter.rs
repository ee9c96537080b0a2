//! Runs an `async` part of the broker one request at a time, without threads.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// Where the future leaves a request, and finds its answer.
pub(crate) struct Counter<Request, Answer>(Rc<Slots<Request, Answer>>);

struct Slots<Request, Answer> {
    request: RefCell<Option<Request>>,
    answer: RefCell<Option<Answer>>,
}

impl<Request, Answer> Counter<Request, Answer> {
    pub(crate) fn new() -> Self {
        Self(Rc::new(Slots { request: RefCell::new(None), answer: RefCell::new(None) }))
    }

    pub(crate) async fn ask(&self, request: Request) -> Answer {
        self.0.request.replace(Some(request));
        poll_fn(|_| self.0.answer.take().map_or(Poll::Pending, Poll::Ready)).await
    }

    pub(crate) fn take_request(&self) -> Option<Request> {
        self.0.request.take()
    }

    pub(crate) fn answer(&self, answer: Answer) {
        self.0.answer.replace(Some(answer));
    }
}

impl<Request, Answer> Clone for Counter<Request, Answer> {
    fn clone(&self) -> Self {
        Self(Rc::clone(&self.0))
    }
}

/// Lets the future go on to its next request, or to its end.
pub(crate) fn resume<T>(future: &mut Pin<Box<dyn Future<Output = T>>>) -> Poll<T> {
    future.as_mut().poll(&mut Context::from_waker(Waker::noop()))
}
