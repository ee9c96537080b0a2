//! The requests between the two halves of a connection, and the count that keeps them in order.
//!
//! A Produce takes one of the pipeline's places, so that several can be in flight. Any other request takes all of them, so
//! it waits for every earlier response and blocks later requests (V-131).

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use oncelog_runtime::scheduler::gathering::CommitWaiterCount;
use oncelog_runtime::scheduler::rounds::RoundQueue;
use oncelog_wire::{Api, RequestOrder};

use super::requests::ReadyRequest;

/// Both halves run in one task, so the lock is never contended.
pub(super) struct Pipeline {
    places: usize,
    rounds: Option<Arc<RoundQueue>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The requests that the writer has not started.
    ready: VecDeque<ReadyRequest>,
    /// The places of those, and of the requests whose responses are not written.
    taken: usize,
    /// How many of those requests wait for a commit.
    committing: usize,
    is_closed: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

fn register(slot: &mut Option<Waker>, context: &Context<'_>) {
    if !slot.as_ref().is_some_and(|waker| waker.will_wake(context.waker())) {
        *slot = Some(context.waker().clone());
    }
}

impl Pipeline {
    pub(super) fn new(max_ahead: u32, rounds: Option<Arc<RoundQueue>>) -> Self {
        Self { places: usize::try_from(max_ahead).unwrap_or(1).max(1), rounds, state: Mutex::default() }
    }

    fn waiters_of(&self, api: Api) -> Option<&CommitWaiterCount> {
        use Api::{AddOffsetsToTxn, AddPartitionsToTxn, EndTxn, OffsetCommit, Produce, TxnOffsetCommit};
        let commits =
            matches!(api, Produce | AddPartitionsToTxn | AddOffsetsToTxn | TxnOffsetCommit | EndTxn | OffsetCommit);
        self.rounds.as_ref().filter(|_| commits).map(|rounds| &rounds.commit_waiters)
    }

    fn places_of(&self, api: Api) -> usize {
        match api.versions().order {
            RequestOrder::Pipelined => 1,
            RequestOrder::Exclusive => self.places,
        }
    }
}

/// The reader's side.
impl Pipeline {
    /// Whether every request has its response.
    pub(super) fn is_idle(&self) -> bool {
        self.state.lock().taken == 0
    }

    #[inline]
    pub(super) fn has_room_for(&self, api: Api) -> bool {
        self.state.lock().taken + self.places_of(api) <= self.places
    }

    pub(super) async fn room_for(&self, api: Api) {
        self.free(self.places_of(api)).await;
    }

    pub(super) async fn idle(&self) {
        self.free(self.places).await;
    }

    async fn free(&self, places: usize) {
        poll_fn(|context| {
            let mut state = self.state.lock();
            if state.taken + places <= self.places {
                return Poll::Ready(());
            }
            register(&mut state.reader, context);
            Poll::Pending
        })
        .await;
    }

    /// There must be room for the request.
    #[inline(always)]
    pub(super) fn push(&self, request: ReadyRequest) {
        let mut state = self.state.lock();
        state.taken += self.places_of(request.action.api());
        if let Some(waiters) = self.waiters_of(request.action.api()) {
            waiters.arrive(state.committing);
            state.committing += 1;
        }
        state.ready.push_back(request);
        if let Some(writer) = &state.writer {
            writer.wake_by_ref();
        }
    }

    /// No further request follows.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        if let Some(writer) = &state.writer {
            writer.wake_by_ref();
        }
    }
}

/// The writer's side.
impl Pipeline {
    pub(super) fn has_ready(&self) -> bool {
        !self.state.lock().ready.is_empty()
    }

    /// Returns `None` after the last request.
    #[inline(always)]
    pub(super) fn poll_next(&self, context: &Context<'_>) -> Poll<Option<ReadyRequest>> {
        let mut state = self.state.lock();
        if state.ready.is_empty() && !state.is_closed {
            register(&mut state.writer, context);
            return Poll::Pending;
        }
        Poll::Ready(state.ready.pop_front())
    }

    /// Frees the places of a request whose response is written, or which is dropped.
    pub(super) fn release(&self, api: Api) {
        let mut state = self.state.lock();
        state.taken -= self.places_of(api);
        if let Some(waiters) = self.waiters_of(api) {
            state.committing -= 1;
            waiters.answer(state.committing);
        }
        if let Some(reader) = state.reader.take() {
            reader.wake();
        }
    }
}

impl Drop for Pipeline {
    fn drop(&mut self) {
        if let Some(rounds) = &self.rounds {
            (0..self.state.get_mut().committing).rev().for_each(|left| rounds.commit_waiters.answer(left));
        }
    }
}
