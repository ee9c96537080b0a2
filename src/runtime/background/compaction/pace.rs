//! Decides how long the cleaner rests after a step.
//!
//! It makes way for commits, because a low priority is not enough: they also wait for the disk and the page cache. It
//! does not rest while it is behind the writers of compacted topics, or those topics would grow without limit.

use std::time::Duration;

/// A step counts as at most this much work. One that took longer has waited, for example while the process was suspended.
const LONGEST_STEP: Duration = Duration::from_millis(100);

/// Commits count as under way for this long after the last one.
const COMMITTING_MS: i64 = 1_000;

/// The cleaner keeps up if it reads this many bytes for each that is appended. A pass reads a dirty byte up to three
/// times, and the clean ones too.
const READS_PER_APPEND: u64 = 4;

/// Adding up the appends visits every compacted partition, so it is done only this often.
const COUNT_EVERY_MS: i64 = 100;

/// The pace of one sweep.
#[derive(Debug)]
pub(super) struct Pace {
    pub(super) began_mono_ms: i64,
    busy_percent: u32,
    /// The bytes that had been appended to compacted topics at the last count.
    appended: u64,
    counted_mono_ms: i64,
    /// The bytes to read before the next rest.
    owed: u64,
}

impl Pace {
    pub(super) fn new(busy_percent: u32, appended: u64, now_mono_ms: i64) -> Self {
        Self { began_mono_ms: now_mono_ms, busy_percent, appended, counted_mono_ms: now_mono_ms, owed: 0 }
    }

    /// Records a step that read `bytes`.
    pub(super) fn count(&mut self, bytes: u64, appended: &dyn Fn() -> u64, now_mono_ms: i64) {
        if now_mono_ms.saturating_sub(self.counted_mono_ms) >= COUNT_EVERY_MS {
            let before = std::mem::replace(&mut self.appended, appended());
            self.owed = self.owed.saturating_add(self.appended.saturating_sub(before).saturating_mul(READS_PER_APPEND));
            self.counted_mono_ms = now_mono_ms;
        }
        self.owed = self.owed.saturating_sub(bytes);
    }

    /// Returns the pause that makes `worked` the cleaner's share of the time, if it should pause at all.
    pub(super) fn rest(&self, worked: Duration, since_commit_ms: i64) -> Option<Duration> {
        let idle = worked.min(LONGEST_STEP).saturating_mul(100_u32.saturating_sub(self.busy_percent));
        idle.checked_div(self.busy_percent).filter(|_| self.owed == 0 && since_commit_ms < COMMITTING_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cleaner_rests_only_for_commits_and_while_it_keeps_up() {
        for (case, percent, worked_ms, since_commit_ms, appended, rest_ms) in [
            ("all the time", 100, 30, 0, 0, Some(0)),
            ("half", 50, 30, 0, 0, Some(30)),
            ("the default", 15, 30, 0, 0, Some(170)),
            ("a stalled step", 10, 600_000, 0, 0, Some(900)),
            ("a recent commit", 50, 30, 999, 0, Some(30)),
            ("no commits, whatever is open", 50, 30, 1_000, 0, None),
            ("a slow writer", 50, 30, 0, 250, Some(30)),
            ("a fast writer", 50, 30, 0, 251, None),
        ] {
            let mut pace = Pace::new(percent, 7_000, 0);
            pace.count(1_000, &|| 7_000 + appended, COUNT_EVERY_MS);
            let rest = pace.rest(Duration::from_millis(worked_ms), since_commit_ms);
            assert_eq!(rest, rest_ms.map(Duration::from_millis), "{case}");
        }
    }
}
