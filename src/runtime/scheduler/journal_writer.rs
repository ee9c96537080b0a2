//! The journal's thread. It writes one group after another, holds the rounds' turns back meanwhile, and runs the round after
//! a flush itself if both threads are otherwise idle.

use oncelog_clock::Clock;
use oncelog_store::StoreError;
use oncelog_store::journal::Group;

use crate::scheduler::rounds::Runner;
use crate::scheduler::router::Router;

/// A group with this many entries shows that several producers are busy. Rounds hold turns back while it is written.
const SHARED_ENTRIES: usize = 4;

/// Writes groups until group commit is closed.
pub fn run(router: &Router, clock: &Clock) -> Result<(), StoreError> {
    let mut writer = JournalWriter::new(router, clock);
    while let Some(group) = router.partitions.commits().await_group()
        && router.failure().is_none()
    {
        writer.begin(&group);
        if writer.write(&group)? {
            writer.stand_in(&group);
        }
    }
    Ok(())
}

/// The steps of the thread, between which other threads run.
pub struct JournalWriter<'a> {
    router: &'a Router,
    runner: Runner<'a>,
    buffer: Vec<u8>,
}

fn is_shared(group: &Group) -> bool {
    group.has_file() && group.entry_count() >= SHARED_ENTRIES
}

impl<'a> JournalWriter<'a> {
    pub fn new(router: &'a Router, clock: &'a Clock) -> Self {
        Self { router, runner: Runner::new(router, clock), buffer: Vec::new() }
    }

    pub fn begin(&self, group: &Group) {
        if is_shared(group) {
            self.router.rounds.begin_flush();
        }
    }

    /// Writes the group and delivers what has waited for it. Returns whether this thread has replaced that of the rounds,
    /// and so must call [`stand_in`](Self::stand_in).
    pub fn write(&mut self, group: &Group) -> Result<bool, StoreError> {
        let router = self.router;
        let commits = router.partitions.commits();
        let mut stands_in = false;
        commits.write(group, &mut self.buffer, |outbox| {
            stands_in |= !commits.is_awaited() && router.rounds.replace_thread();
            router.deliver_all(outbox);
        })?;
        if is_shared(group) && !stands_in {
            router.rounds.end_flush();
        }
        Ok(stands_in)
    }

    pub fn stand_in(&mut self, group: &Group) {
        if is_shared(group) {
            // The responses go first, so that the requests which arrive meanwhile join the next group.
            self.runner.round();
            self.router.rounds.end_flush();
        }
        self.runner.stand_in();
    }
}
