//! Enforces `log.max_lines_per_second`, so that a client that causes a line with every request cannot fill the disk.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tracing::{Level, Metadata};

use oncelog_engine::SortedSet;

/// Decides which lines are written.
pub(super) struct Throttle {
    /// Lines per second, or 0 for no limit.
    limit: u32,
    second: Mutex<Second>,
    begun: Condvar,
}

/// The counters of the current second, which begins with its first line.
#[derive(Default)]
struct Second {
    written: u32,
    dropped: u64,
    /// The call sites that have logged.
    sources: SortedSet<&'static str>,
}

impl Throttle {
    /// Starts the thread that ends each second and reports what was dropped. It sleeps while nothing is logged.
    pub(super) fn start(limit: u32) -> io::Result<Arc<Self>> {
        let throttle = Arc::new(Self { limit, second: Mutex::default(), begun: Condvar::new() });
        if limit > 0 {
            let timer = Arc::clone(&throttle);
            std::thread::Builder::new().name("log-limit".to_owned()).spawn(move || timer.keep_time())?;
        }
        Ok(throttle)
    }

    fn keep_time(&self) {
        loop {
            self.begun.wait_while(&mut self.second.lock(), |second| second.written == 0);
            std::thread::sleep(Duration::from_secs(1));
            let Second { dropped, .. } = std::mem::take(&mut *self.second.lock());
            if dropped > 0 {
                tracing::warn!(dropped, limit = self.limit, "lines beyond log.max_lines_per_second were dropped");
            }
        }
    }

    /// Whether a line is written. The first from each call site always is, so that a flood hides nothing else.
    pub(super) fn admits(&self, line: &Metadata<'_>) -> bool {
        // Debug lines appear only at the operator's request, and clients cannot cause startup lines.
        let is_exempt =
            line.target().ends_with("audit") || line.target() == "oncelog::server" || *line.level() > Level::INFO;
        if self.limit == 0 || is_exempt {
            return true;
        }
        let mut second = self.second.lock();
        let is_admitted = second.sources.insert(line.name()) || second.written < self.limit;
        if is_admitted {
            second.written = second.written.saturating_add(1);
            self.begun.notify_one();
        } else {
            second.dropped += 1;
        }
        is_admitted
    }
}
