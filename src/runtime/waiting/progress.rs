//! Shows other threads for how long one kind of work has made no progress.

use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;

use oncelog_clock::Clock;

pub(crate) struct Progress {
    running: Mutex<usize>,
    since_mono_ms: AtomicI64,
}

impl Default for Progress {
    fn default() -> Self {
        Self { running: Mutex::new(0), since_mono_ms: AtomicI64::new(i64::MAX) }
    }
}

impl Progress {
    /// Several threads may do such work at once.
    pub(crate) fn during<T>(&self, clock: &Clock, work: impl FnOnce() -> T) -> T {
        let mut running = self.running.lock();
        *running += 1;
        self.since_mono_ms.fetch_min(clock.latest_us() / 1_000, Ordering::Relaxed);
        drop(running);
        let done = work();
        let mut running = self.running.lock();
        *running -= 1;
        self.since_mono_ms.store(if *running == 0 { i64::MAX } else { clock.latest_us() / 1_000 }, Ordering::Relaxed);
        done
    }

    /// Since when some work is under way and none has ended, or `i64::MAX`.
    pub(crate) fn since_mono_ms(&self) -> i64 {
        self.since_mono_ms.load(Ordering::Relaxed)
    }
}
