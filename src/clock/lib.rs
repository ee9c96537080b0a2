//! The only crate that reads the system clocks. All other code receives [`Now`] as an argument.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;

use oncelog_engine::Now;

/// A monotonic clock and a wall clock. Clones are cheap and share the same time.
#[derive(Clone, Debug)]
pub struct Clock(ClockSource);

#[derive(Clone, Debug)]
enum ClockSource {
    System(Arc<System>),
    Manual(Arc<Manual>),
}

#[derive(Debug)]
struct System {
    /// Monotonic time counts from here.
    start: Instant,
    /// The latest monotonic time that any thread has read.
    latest_us: AtomicU64,
}

impl System {
    fn elapsed(&self) -> Duration {
        let elapsed = self.start.elapsed();
        self.latest_us.fetch_max(u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
        elapsed
    }
}

struct Manual {
    now: Mutex<Now>,
    watchers: Mutex<Vec<Arc<dyn Fn() + Send + Sync>>>,
}

impl Clock {
    /// Returns the system clocks. Monotonic time starts at 0 with this call, so call it once and clone the result.
    #[expect(clippy::disallowed_methods, reason = "this file is where clocks are read")]
    pub fn system() -> Self {
        Self(ClockSource::System(Arc::new(System { start: Instant::now(), latest_us: AtomicU64::new(0) })))
    }

    /// Returns a test clock that starts at monotonic time 0 and moves only by `advance` and `set_wall`.
    pub fn manual(start_wall_ms: i64) -> Self {
        let now = Mutex::new(Now { mono_ms: 0, wall_ms: start_wall_ms });
        Self(ClockSource::Manual(Arc::new(Manual { now, watchers: Mutex::new(Vec::new()) })))
    }

    /// Whether a test sets the time, which then jumps although the process runs.
    pub fn is_manual(&self) -> bool {
        matches!(self.0, ClockSource::Manual(_))
    }

    /// Reads both clocks.
    pub fn now(&self) -> Now {
        match &self.0 {
            ClockSource::System(_) => Now { wall_ms: self.wall_ms(), mono_ms: self.mono_ms() },
            ClockSource::Manual(manual) => *manual.now.lock(),
        }
    }

    /// Reads only the wall clock. A time before 1970 reads as 0.
    #[expect(clippy::disallowed_methods, reason = "this file is where clocks are read")]
    pub fn wall_ms(&self) -> i64 {
        match &self.0 {
            ClockSource::System(_) => whole_ms(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()),
            ClockSource::Manual(manual) => manual.now.lock().wall_ms,
        }
    }

    /// Reads only the monotonic clock.
    pub fn mono_ms(&self) -> i64 {
        match &self.0 {
            ClockSource::System(system) => whole_ms(system.elapsed()),
            ClockSource::Manual(manual) => manual.now.lock().mono_ms,
        }
    }

    /// Returns monotonic time at full resolution. Use it for measurements, never for decisions.
    pub fn exact(&self) -> Duration {
        match &self.0 {
            ClockSource::System(system) => system.elapsed(),
            ClockSource::Manual(manual) => Duration::from_millis(u64::try_from(manual.now.lock().mono_ms).unwrap_or(0)),
        }
    }

    /// Returns the latest monotonic time that was read, without reading the clock. During a turn, that is no earlier than
    /// the turn's own time.
    #[inline]
    pub fn latest_us(&self) -> i64 {
        match &self.0 {
            ClockSource::System(system) => system.latest_us.load(Ordering::Relaxed).cast_signed(),
            ClockSource::Manual(_) => self.mono_ms().saturating_mul(1_000),
        }
    }

    /// Returns the time left until the monotonic `deadline_ms`, or zero if it has passed.
    ///
    /// A manual clock returns `None`. The caller must then sleep until its [`Clock::subscribe`] callback wakes it.
    pub fn sleep_until(&self, deadline_ms: i64) -> Option<Duration> {
        match &self.0 {
            ClockSource::System(_) => {
                let left_ms = deadline_ms.saturating_sub(self.mono_ms());
                Some(Duration::from_millis(u64::try_from(left_ms).unwrap_or(0)))
            }
            ClockSource::Manual(_) => None,
        }
    }

    /// Calls `watcher` after every change of a manual clock, on the thread that changed it. The system clock never
    /// calls it; see [`Clock::sleep_until`].
    pub fn subscribe(&self, watcher: Box<dyn Fn() + Send + Sync>) {
        match &self.0 {
            ClockSource::System(_) => drop(watcher),
            ClockSource::Manual(manual) => manual.watchers.lock().push(Arc::from(watcher)),
        }
    }

    /// Advances both times of a manual clock. Does nothing on the system clock.
    pub fn advance(&self, ms: u32) {
        self.moved(|now| Now {
            mono_ms: now.mono_ms.saturating_add(i64::from(ms)),
            wall_ms: now.wall_ms.saturating_add(i64::from(ms)),
        });
    }

    /// Sets only the wall time of a manual clock, possibly backwards. Does nothing on the system clock.
    pub fn set_wall(&self, wall_ms: i64) {
        self.moved(|now| Now { mono_ms: now.mono_ms, wall_ms });
    }

    fn moved(&self, next: impl FnOnce(Now) -> Now) {
        match &self.0 {
            ClockSource::System(_) => {}
            ClockSource::Manual(manual) => {
                {
                    let mut now = manual.now.lock();
                    *now = next(*now);
                }
                // Watchers run without the locks, because they may read the clock or subscribe.
                let watchers = manual.watchers.lock().clone();
                for watcher in watchers {
                    watcher();
                }
            }
        }
    }
}

impl fmt::Debug for Manual {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Manual").field("now", &*self.now.lock()).finish_non_exhaustive()
    }
}

fn whole_ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests;
