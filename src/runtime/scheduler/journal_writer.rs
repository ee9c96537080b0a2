//! The journal's thread. It writes one frame after another, holds the rounds' turns back meanwhile, and runs the round after
//! a flush itself if both threads are otherwise idle. In a cluster it [gathers](super::gathering) between two frames.

use std::time::Duration;

use oncelog_clock::Clock;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;
use oncelog_store::journal::JournalFrame;

use crate::scheduler::gathering::{Counts, Gathering, Verdict, Wait};
use crate::scheduler::rounds::RoundRunner;
use crate::scheduler::router::Router;

/// A frame with this many entries shows that several producers are busy. Rounds hold turns back while it is written.
const SHARED_ENTRIES: usize = 4;
const ROUND_POLL: Duration = Duration::from_micros(100);
const MAX_LOOKS: usize = 200;

/// Writes frames until group commit is closed.
pub fn run(router: &Router, clock: &Clock) -> Result<(), StoreError> {
    let mut writer = JournalWriter::new(router, clock);
    let mut gathering = Gathering::default();
    let commits = router.partitions.commits();
    while let Some(frame) = commits.await_frame()
        && router.failure().is_none()
    {
        let began = commits.is_replicated().then(|| clock.exact());
        commits.set_writing(true);
        writer.begin(&frame);
        if writer.write(&frame)? {
            writer.stand_in(&frame);
        }
        if let Some((began, released)) = began.zip(writer.released.take())
            && let Some(wait) = gathering.begin(released.counts, released.at.saturating_sub(began), released.at)
        {
            gather(&mut gathering, wait, router, clock);
        }
        commits.set_writing(false);
    }
    Ok(())
}

fn gather(gathering: &mut Gathering, mut wait: Wait, router: &Router, clock: &Clock) {
    let counts = || router.rounds.commit_waiters.counts();
    // The looks are counted too, because a test's clock may stand still.
    for _ in 0..MAX_LOOKS {
        let pause = match wait.look(counts(), clock.exact()) {
            Verdict::Waits(pause) => pause,
            Verdict::Gathered if !router.rounds.is_idle(&router.coordinator) => ROUND_POLL,
            Verdict::Gathered | Verdict::TimedOut => break,
        };
        router.partitions.commits().await_turn(pause);
    }
    gathering.end(&wait, counts());
}

/// The moment at which a cluster's frame began to release its waiters.
struct Released {
    at: Duration,
    counts: Counts,
}

/// The steps of the thread, between which other threads run.
pub struct JournalWriter<'a> {
    router: &'a Router,
    runner: RoundRunner<'a>,
    clock: &'a Clock,
    buffer: Vec<u8>,
    released: Option<Released>,
}

fn is_shared(frame: &JournalFrame) -> bool {
    frame.has_file() && frame.entry_count() >= SHARED_ENTRIES
}

impl<'a> JournalWriter<'a> {
    pub fn new(router: &'a Router, clock: &'a Clock) -> Self {
        Self { router, runner: RoundRunner::new(router, clock), clock, buffer: Vec::new(), released: None }
    }

    pub fn begin(&self, frame: &JournalFrame) {
        if is_shared(frame) {
            self.router.rounds.begin_flush();
        }
    }

    /// Writes the frame and delivers what has waited for it. Returns whether this thread has replaced that of the rounds,
    /// and so must call [`stand_in`](Self::stand_in).
    pub fn write(&mut self, frame: &JournalFrame) -> Result<bool, StoreError> {
        let router = self.router;
        let commits = router.partitions.commits();
        let mut stands_in = false;
        commits.write(frame, &mut self.buffer, |outbox| {
            if commits.is_replicated() && self.released.is_none() {
                self.released =
                    Some(Released { at: self.clock.exact(), counts: router.rounds.commit_waiters.counts() });
            }
            stands_in |= !commits.is_awaited() && router.rounds.replace_thread();
            router.deliver_all(outbox);
        })?;
        if is_shared(frame) && !stands_in {
            router.rounds.end_flush();
        }
        Ok(stands_in)
    }

    pub fn stand_in(&mut self, frame: &JournalFrame) {
        if is_shared(frame) {
            // The responses go first, so that the requests which arrive meanwhile join the next frame.
            self.runner.round();
            if !is_in(Bug::StandInKeepsTurnsHeld) {
                self.router.rounds.end_flush();
            }
        }
        self.runner.stand_in();
    }
}
