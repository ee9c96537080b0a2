//! Time in which the broker cannot serve counts against nobody (T-615).
//!
//! The coordinator's timers run on *serving time*, which is monotonic time without the broker's pauses. Whatever goes by
//! the wall clock, such as the expiry of offsets, is not affected.

use crate::Now;

/// This much of each stall does count. Ordinary waits then move no timer, and however often the broker pauses, a dead
/// producer's transaction still times out.
pub const COUNTED_MS: i64 = 1_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PauseCause {
    /// The coordinator has had no turn, as in a stopped process.
    Process,
    Disk,
    Database,
}

/// Something that the broker is waiting for, and without which it serves nobody.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BrokerStall {
    pub cause: PauseCause,
    pub since_mono_ms: i64,
}

/// A stall that has lasted longer than [`COUNTED_MS`], and has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BrokerPause {
    pub cause: PauseCause,
    pub duration_ms: i64,
}

#[derive(Debug, Default)]
pub struct PauseFreeClock {
    /// How far serving time lags behind monotonic time.
    paused_ms: i64,
    observed_mono_ms: i64,
    /// The stall with which the current pause has begun.
    pause: Option<BrokerStall>,
}

impl PauseFreeClock {
    /// Takes the stalls that have lasted until `mono_ms`, of which the first long one is blamed. Returns the pause that has
    /// ended since the last call, if any.
    pub fn observe(&mut self, mono_ms: i64, stalls: impl IntoIterator<Item = BrokerStall>) -> Option<BrokerPause> {
        let before_ms = self.observed_mono_ms;
        self.observed_mono_ms = before_ms.max(mono_ms);
        let Some(stall) = stalls.into_iter().find(|stall| mono_ms.saturating_sub(stall.since_mono_ms) > COUNTED_MS)
        else {
            let BrokerStall { cause, since_mono_ms } = self.pause.take()?;
            return Some(BrokerPause { cause, duration_ms: before_ms.saturating_sub(since_mono_ms) });
        };
        let from_ms = before_ms.max(stall.since_mono_ms.saturating_add(COUNTED_MS));
        self.paused_ms = self.paused_ms.saturating_add(self.observed_mono_ms.saturating_sub(from_ms));
        self.pause.get_or_insert(stall);
        None
    }

    pub fn is_paused(&self) -> bool {
        self.pause.is_some()
    }

    pub fn paused_ms(&self) -> i64 {
        self.paused_ms
    }

    /// A thread may have read `now` before a pause that another has observed, and must not go back by that pause.
    pub fn serving_time(&self, now: Now) -> Now {
        Now { mono_ms: now.mono_ms.max(self.observed_mono_ms).saturating_sub(self.paused_ms), ..now }
    }

    pub fn real_time(&self, serving: Now) -> Now {
        Now { mono_ms: serving.mono_ms.saturating_add(self.paused_ms), ..serving }
    }
}

#[cfg(test)]
mod tests {
    use super::PauseCause::{Database, Disk, Process};
    use super::*;

    /// The time of an observation and its stalls, then the serving time and the pause that has ended.
    type Row = (i64, &'static [(PauseCause, i64)], i64, Option<(PauseCause, i64)>);

    #[test]
    fn serving_time_leaves_out_all_but_the_first_second_of_each_stall() {
        let histories: [(&str, &[Row]); 6] = [
            ("a short wait", &[(1_000, &[(Disk, 0)], 1_000, None), (1_200, &[], 1_200, None)]),
            (
                "a stopped leader has also missed its database",
                &[
                    (15_200, &[(Process, 200), (Database, 100)], 1_200, None),
                    (15_300, &[(Process, 15_200), (Database, 100)], 1_200, None),
                    (15_500, &[], 1_400, Some((Process, 15_100))),
                    (15_700, &[], 1_600, None),
                ],
            ),
            (
                "an outage that is seen at each turn",
                &[
                    (900, &[(Database, 0)], 900, None),
                    (1_100, &[(Database, 0)], 1_000, None),
                    (20_000, &[(Database, 0)], 1_000, None),
                    (20_200, &[(Database, 20_100)], 1_200, Some((Database, 20_000))),
                ],
            ),
            (
                "one slow flush after another",
                &[(2_000, &[(Disk, 0)], 1_000, None), (4_000, &[(Disk, 2_000)], 2_000, None)],
            ),
            ("time that was seen to pass stays", &[(3_000, &[], 3_000, None), (3_200, &[(Disk, 0)], 3_000, None)]),
            (
                "a time that was read before the pause",
                &[(9_000, &[(Process, 0)], 1_000, None), (1, &[], 1_000, Some((Process, 9_000)))],
            ),
        ];
        for (what, rows) in histories {
            let mut clock = PauseFreeClock::default();
            for &(mono_ms, stalls, serving_ms, pause) in rows {
                let stalls = stalls.iter().map(|&(cause, since_mono_ms)| BrokerStall { cause, since_mono_ms });
                let ended = clock.observe(mono_ms, stalls).map(|pause| (pause.cause, pause.duration_ms));
                let serving = clock.serving_time(Now { mono_ms, wall_ms: 7 });
                assert_eq!((serving, ended), (Now { mono_ms: serving_ms, wall_ms: 7 }, pause), "{what} at {mono_ms}");
            }
        }
    }
}
