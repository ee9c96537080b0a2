//! A connection that is polled in rounds while its requests are small, and by its own task otherwise.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;

use super::RoundQueue;

/// Lets a connection choose where it is polled. It begins on its own task.
#[derive(Debug, Default)]
pub struct ConnectionPlacement {
    wants_round: AtomicBool,
    /// Whether a round is running the current poll.
    is_in_round: AtomicBool,
    is_banned: AtomicBool,
}

impl ConnectionPlacement {
    /// The next polls may be in rounds, so they must be short.
    pub fn join_rounds(&self) {
        self.wants_round.store(!self.is_banned.load(Ordering::Relaxed), Ordering::Relaxed);
    }

    /// Keeps a connection out of rounds for good, because even its small requests are much work.
    pub fn avoid_rounds(&self) {
        self.is_banned.store(true, Ordering::Relaxed);
        self.wants_round.store(false, Ordering::Relaxed);
    }

    pub fn is_in_round(&self) -> bool {
        self.is_in_round.load(Ordering::Relaxed)
    }

    /// Resolves on the connection's own task, where long work delays no other connection's commit.
    pub async fn leave_rounds(&self) {
        self.wants_round.store(false, Ordering::Relaxed);
        poll_fn(|context| {
            if !self.is_in_round() {
                return Poll::Ready(());
            }
            context.waker().wake_by_ref();
            Poll::Pending
        })
        .await;
    }
}

type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

pub(super) struct Member {
    rounds: Arc<RoundQueue>,
    placement: Arc<ConnectionPlacement>,
    /// `None` once it is complete or canceled.
    work: Mutex<Option<Work>>,
    state: Mutex<State>,
}

struct State {
    schedule: Schedule,
    /// Wakes the member's own task.
    task: Waker,
}

/// A member is due in at most one place, so two threads never poll it at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Schedule {
    Idle,
    DueInRound,
    DueOnTask,
    Polled,
    PolledAndWoken,
    Complete,
}

/// Cancels the work when its task ends. Wakers may keep the member itself alive for longer.
struct Membership(Arc<Member>);

impl Drop for Membership {
    fn drop(&mut self) {
        let work = self.0.work.lock().take();
        drop(work);
    }
}

impl RoundQueue {
    /// Runs `work` to its end, in the places that it chooses through `placement`.
    pub async fn serve(self: Arc<Self>, placement: Arc<ConnectionPlacement>, work: Work) {
        let state = Mutex::new(State { schedule: Schedule::DueOnTask, task: Waker::noop().clone() });
        let membership = Membership(Arc::new(Member { rounds: self, placement, work: Mutex::new(Some(work)), state }));
        poll_fn(|context| {
            let member = &membership.0;
            member.state.lock().task.clone_from(context.waker());
            member.poll_if(Schedule::DueOnTask);
            if member.state.lock().schedule == Schedule::Complete { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

impl Member {
    pub(super) fn poll_in_round(self: &Arc<Self>) {
        if self.poll_if(Schedule::DueInRound) {
            let task = self.state.lock().task.clone();
            task.wake();
        }
    }

    /// Returns whether this poll has completed the work.
    fn poll_if(self: &Arc<Self>, due: Schedule) -> bool {
        match &mut self.state.lock().schedule {
            schedule if *schedule == due => *schedule = Schedule::Polled,
            _ => return false,
        }
        self.placement.is_in_round.store(due == Schedule::DueInRound, Ordering::Relaxed);
        let waker = Waker::from(Arc::clone(self));
        let mut work = self.work.lock();
        drop(work.take_if(|work| work.as_mut().poll(&mut Context::from_waker(&waker)).is_ready()));
        let is_complete = work.is_none();
        drop(work);
        let next = if is_complete { Schedule::Complete } else { Schedule::Idle };
        let before = std::mem::replace(&mut self.state.lock().schedule, next);
        if before == Schedule::PolledAndWoken {
            waker.wake();
        }
        is_complete
    }
}

impl Wake for Member {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let mut state = self.state.lock();
        match state.schedule {
            Schedule::Idle => {}
            Schedule::Polled => {
                state.schedule = Schedule::PolledAndWoken;
                return;
            }
            Schedule::DueInRound | Schedule::DueOnTask | Schedule::PolledAndWoken | Schedule::Complete => return,
        }
        // The lock is released first, because the woken thread needs it at once.
        if self.placement.wants_round.load(Ordering::Relaxed) {
            state.schedule = Schedule::DueInRound;
            drop(state);
            if self.rounds.offer_connection(self) {
                return;
            }
            state = self.state.lock();
        }
        state.schedule = Schedule::DueOnTask;
        let task = state.task.clone();
        drop(state);
        task.wake();
    }
}
