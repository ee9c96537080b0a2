//! `log.max_lines_per_second`: clients that provoke a line with every request cannot fill the disk with them.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tracing::{Level, Metadata};

/// Decides which lines are written.
pub(super) struct Throttle {
    /// Lines in a second; 0 for no limit.
    limit: u32,
    second: Mutex<Second>,
    begun: Condvar,
}

/// What was logged in the current second, which begins with its first line.
#[derive(Default)]
struct Second {
    written: u32,
    dropped: u64,
    /// The places in the code that have written.
    sources: BTreeSet<&'static str>,
}

impl Throttle {
    /// Starts the thread that ends each second and reports what was dropped. It sleeps while nothing is logged.
    pub(super) fn start(limit: u32) -> io::Result<Arc<Self>> {
        let throttle = Arc::new(Self { limit, second: Mutex::default(), begun: Condvar::new() });
        if limit > 0 {
            let own = Arc::clone(&throttle);
            std::thread::Builder::new().name("log-limit".to_owned()).spawn(move || own.keep_time())?;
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

    /// Whether a line is written. The first from each place in the code always is, so that a flood hides nothing else.
    pub(super) fn admits(&self, line: &Metadata<'_>) -> bool {
        // Debug lines are there only because the operator asked for them, and no client causes those of the start.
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
