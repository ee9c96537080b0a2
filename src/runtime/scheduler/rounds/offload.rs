//! Decides when the rounds' thread gives work away, because it is the limit and the machine has other cores.
//!
//! An offloaded thread still waits for the sockets and runs the partitions' turns, which gain most from rounds. The
//! connections then run on their own tasks, and the coordinator on its own thread. That costs more CPU in all, so it lasts
//! only as long as the load that has caused it.

use std::time::Duration;

/// With fewer cores, the other threads would only take the same ones.
pub const LEAST_CORES: usize = 4;
/// The load is judged over at least this time.
const WINDOW_MS: i64 = 100;
/// The thread also waits for flushes, so it is the limit before it uses a whole core.
const BUSY_PERCENT: u128 = 60;
/// A few producers wait for each response, and gain nothing from threads that must be woken first.
const LEAST_CONNECTIONS: usize = 8;

/// What the thread knows at the end of a window.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Reading {
    pub(super) mono_ms: i64,
    /// Its own CPU time. A thread that lacks a core is slow too, but other threads would not get one either.
    pub(super) cpu: Duration,
    /// The requests so far that wait for a commit.
    pub(super) requests: u64,
    /// The connections that have such a request now.
    pub(super) connections: usize,
}

#[derive(Debug, Default)]
pub(super) struct LoadWatch {
    last: Reading,
    /// While the thread is offloaded, the requests a second that have kept it busy.
    limit_per_s: Option<u64>,
}

impl LoadWatch {
    pub(super) fn is_due(&self, mono_ms: i64) -> bool {
        mono_ms - self.last.mono_ms >= WINDOW_MS
    }

    /// Returns whether the thread is offloaded in the next window.
    pub(super) fn judge(&mut self, now: Reading) -> bool {
        let last = std::mem::replace(&mut self.last, now);
        let window_ms = now.mono_ms.abs_diff(last.mono_ms).max(1);
        let per_s = (now.requests - last.requests) * 1_000 / window_ms;
        let is_busy = now.cpu.saturating_sub(last.cpu).as_millis() * 100 >= BUSY_PERCENT * u128::from(window_ms);
        self.limit_per_s = match self.limit_per_s {
            _ if now.connections < LEAST_CONNECTIONS => None,
            // The CPU time of an offloaded thread does not say whether it could do all the work again.
            Some(limit_per_s) => (2 * per_s > limit_per_s).then_some(limit_per_s),
            None => is_busy.then_some(per_s),
        };
        self.limit_per_s.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_thread_is_offloaded_until_the_load_has_halved() {
        let mut watch = LoadWatch::default();
        let mut now = Reading::default();
        for (what, window_ms, cpu_ms, requests, connections, is_offloaded) in [
            ("a lone producer at full speed", 100, 90, 3_000, 1, false),
            ("many producers that wait for a slow disk", 100, 10, 300, 256, false),
            ("a thread that lacks a core", 400, 100, 3_000, 256, false),
            ("many producers at full speed", 100, 70, 3_000, 256, true),
            ("the thread has less to do, but the load is the same", 100, 20, 3_000, 256, true),
            ("the load rises", 100, 50, 9_000, 256, true),
            ("it falls a little below the limit", 100, 15, 2_000, 8, true),
            ("it has halved", 100, 10, 1_400, 256, false),
            ("it is back", 100, 70, 3_000, 256, true),
            ("one producer goes on at that rate", 100, 20, 3_000, 1, false),
            ("the others are back", 100, 70, 3_000, 256, true),
            ("the first request after an idle time", 60_000, 0, 1, 1, false),
        ] {
            now.mono_ms += window_ms;
            now.cpu += Duration::from_millis(cpu_ms);
            now.requests += requests;
            assert_eq!(watch.judge(Reading { connections, ..now }), is_offloaded, "{what}");
        }
    }
}
