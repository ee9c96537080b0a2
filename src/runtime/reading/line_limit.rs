//! Limits the log lines that clients cause. They retry, so most of their errors are only counted (C-105).

use parking_lot::Mutex;

use oncelog_engine::{SortedMap, SortedSet};

/// The same line is logged once in this time, in milliseconds.
const WINDOW_MS: i64 = 10_000;
/// The maximum number of lines of one source in a window, so that it cannot crowd out the others.
const LINES_PER_SOURCE: usize = 10;
/// The maximum number of sources that are logged in a window.
const SOURCES: usize = 20;

/// The lines that were logged in the current window. A source is a principal or a cause.
#[derive(Debug)]
pub struct LogLineLimit<Source, Line>(Mutex<Window<Source, Line>>);

#[derive(Debug)]
struct Window<Source, Line> {
    began_ms: i64,
    logged: SortedMap<Source, SortedSet<Line>>,
    silenced: u64,
}

impl<Source: Ord + Clone, Line: Ord> LogLineLimit<Source, Line> {
    pub(super) fn new() -> Self {
        Self(Mutex::new(Window { began_ms: 0, logged: SortedMap::new(), silenced: 0 }))
    }

    /// If the line may be logged now, returns how many were suppressed since the last one.
    pub fn admit(&self, source: &Source, line: Line, now_ms: i64) -> Option<u64> {
        let mut window = self.0.lock();
        if now_ms.saturating_sub(window.began_ms) >= WINDOW_MS {
            window.began_ms = now_ms;
            window.logged.clear();
        }
        if window.logged.len() < SOURCES || window.logged.contains_key(source) {
            let logged = window.logged.entry(source.clone()).or_default();
            if logged.len() < LINES_PER_SOURCE && logged.insert(line) {
                return Some(std::mem::take(&mut window.silenced));
            }
        }
        window.silenced = window.silenced.saturating_add(1);
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_line_is_logged_once_in_a_window() {
        let limit = LogLineLimit::new();
        for (topic, now_ms, logged) in
            [("a", 0, Some(0)), ("a", 1, None), ("b", 2, Some(1)), ("a", 9_999, None), ("a", 10_000, Some(1))]
        {
            assert_eq!(limit.admit(&"alice", topic, now_ms), logged, "{topic} at {now_ms}");
        }
    }

    #[test]
    fn a_flood_is_bounded_and_leaves_room_for_other_sources() {
        let limit = LogLineLimit::new();
        assert_eq!((0..1_000).filter_map(|topic| limit.admit(&0, topic, 0)).count(), LINES_PER_SOURCE);
        assert_eq!((1..1_000).filter_map(|user| limit.admit(&user, 0, 0)).count(), SOURCES - 1);
    }
}
