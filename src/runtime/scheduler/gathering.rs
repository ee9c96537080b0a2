//! Waits briefly before a cluster's next frame for the clients that the last one has answered.
//!
//! One frame is in flight at a time. If the next were formed at once, those clients would just miss it, and wait for it and
//! then for their own. A lone client misses no frame, and so nothing waits for it.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

/// A database that commits faster is not worth a wait, because the broker's own work then counts more.
const LEAST_COMMIT: Duration = Duration::from_millis(2);
/// The wait takes at most a commit's time divided by this.
const LIMIT_DIVISOR: u32 = 3;
const LONGEST_WAIT: Duration = Duration::from_millis(50);
/// Once most clients are back, it ends when none has come for this share of its limit.
const PAUSE_DIVISOR: u32 = 4;
/// After waits from which most clients have stayed away, up to this many frames follow without one.
const MAX_SKIPPED: u32 = 16;

/// Counts the requests whose answers wait for a commit.
#[derive(Debug, Default)]
pub struct CommitWaiterCount {
    connections: AtomicUsize,
    arrived: AtomicU64,
    answered: AtomicU64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Counts {
    /// Those that have such a request.
    pub(super) connections: usize,
    pub(super) arrived: u64,
    answered: u64,
}

impl CommitWaiterCount {
    /// `waiting` is the number of the connection's own requests before this one.
    #[inline]
    pub fn arrive(&self, waiting: usize) {
        self.arrived.fetch_add(1, Ordering::Relaxed);
        if waiting == 0 {
            self.connections.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// `waiting` is the number of the connection's own requests that are left.
    #[inline]
    pub fn answer(&self, waiting: usize) {
        self.answered.fetch_add(1, Ordering::Relaxed);
        if waiting == 0 {
            self.connections.fetch_sub(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn counts(&self) -> Counts {
        Counts {
            connections: self.connections.load(Ordering::Relaxed),
            arrived: self.arrived.load(Ordering::Relaxed),
            answered: self.answered.load(Ordering::Relaxed),
        }
    }
}

/// What the journal's thread knows across frames.
#[derive(Default)]
pub(crate) struct Gathering {
    /// About the shortest of the last commits. A large frame or a busy machine says nothing about the next.
    commit: Option<Duration>,
    /// How many frames follow without a wait, and how many did the last time.
    to_skip: u32,
    skipped: u32,
}

/// One wait.
pub(crate) struct Wait {
    /// The counts just before the answers left.
    before: Counts,
    until: Duration,
    pause: Duration,
    /// How many clients were back at the last look that found more, and its time.
    returned: u64,
    returned_at: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The next look is due after this time, or after a turn.
    Waits(Duration),
    /// Enough clients are back. Their turns may still be running.
    Gathered,
    TimedOut,
}

impl Gathering {
    /// Call it after each frame that has released anything, with the counts from before that.
    pub(crate) fn begin(&mut self, before: Counts, commit: Duration, now: Duration) -> Option<Wait> {
        let commit = self.commit.map_or(commit, |known| commit.min(known + known / 4));
        self.commit = Some(commit.max(LEAST_COMMIT / 2));
        if before.connections < 2 || commit < LEAST_COMMIT {
            return None;
        }
        if self.to_skip > 0 {
            self.to_skip -= 1;
            return None;
        }
        let limit = (commit / LIMIT_DIVISOR).min(LONGEST_WAIT);
        Some(Wait { before, until: now + limit, pause: limit / PAUSE_DIVISOR, returned: 0, returned_at: now })
    }

    pub(crate) fn end(&mut self, wait: &Wait, counts: Counts) {
        // One miss may be chance.
        self.to_skip = if wait.are_most_back(counts) { 0 } else { self.skipped };
        self.skipped = if wait.are_most_back(counts) { 0 } else { (2 * self.skipped).clamp(1, MAX_SKIPPED) };
    }
}

impl Wait {
    fn are_most_back(&self, counts: Counts) -> bool {
        2 * (counts.arrived - self.before.arrived) >= (counts.answered - self.before.answered).max(1)
    }

    pub(crate) fn look(&mut self, counts: Counts, now: Duration) -> Verdict {
        let returned = counts.arrived - self.before.arrived;
        let answered = counts.answered - self.before.answered;
        if returned > self.returned {
            self.returned = returned;
            self.returned_at = now;
        }
        let has_paused = now >= self.returned_at + self.pause;
        if now >= self.until {
            Verdict::TimedOut
        } else if returned >= answered.max(1) || has_paused && self.are_most_back(counts) {
            Verdict::Gathered
        } else {
            let pause_end = if has_paused { now } else { self.returned_at } + self.pause;
            Verdict::Waits(pause_end.min(self.until) - now)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Returns how long the wait takes if the answered clients come back after these times.
    fn waited(gathering: &mut Gathering, connections: usize, commit_ms: u64, answered: u64, returns_ms: &[u64]) -> u64 {
        let before = Counts { connections, ..Counts::default() };
        let Some(mut wait) = gathering.begin(before, ms(commit_ms), ms(0)) else { return 0 };
        let at = |now_ms| Counts {
            answered,
            arrived: returns_ms.iter().filter(|it| **it <= now_ms).count() as u64,
            ..before
        };
        let end_ms = (0..).find(|now_ms| !matches!(wait.look(at(*now_ms), ms(*now_ms)), Verdict::Waits(_))).unwrap();
        gathering.end(&wait, at(end_ms));
        end_ms
    }

    #[test]
    fn a_frame_waits_for_the_clients_that_come_back_at_once() {
        for (what, connections, commit_ms, answered, returns_ms, expected_ms) in [
            ("a lone client", 1, 60, 5, &[][..], 0),
            ("a quick database", 4, 1, 4, &[], 0),
            ("all come back", 4, 60, 4, &[1, 1, 2, 3], 3),
            ("one stays away", 4, 60, 4, &[1, 2, 3], 8),
            ("most stay away", 4, 60, 4, &[1], 20),
            ("they are slow", 4, 60, 4, &[12, 16, 19, 23], 20),
            ("a database that has stalled", 4, 9_000, 4, &[], 50),
        ] {
            assert_eq!(
                waited(&mut Gathering::default(), connections, commit_ms, answered, returns_ms),
                expected_ms,
                "{what}"
            );
        }
    }

    #[test]
    fn clients_that_do_not_come_back_are_seldom_waited_for() {
        let mut gathering = Gathering::default();
        assert!((0..340).filter(|_| waited(&mut gathering, 4, 60, 4, &[]) > 0).count() <= 25);
        let later: Vec<u64> = (0..30).map(|_| waited(&mut gathering, 4, 60, 2, &[1, 2])).collect();
        assert!(later.ends_with(&[2; 10]), "{later:?}");
    }
}
