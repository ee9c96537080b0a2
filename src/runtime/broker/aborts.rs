//! The latest aborts that left the producer's epoch as it was.
//!
//! After such an abort, a batch of the old transaction looks like one of the next. Only its time of arrival tells them
//! apart: a producer sends for the next transaction after the abort is answered, so a batch that was waiting in the
//! broker by then has been given up (V-134).

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

/// The number of aborts that are remembered, in 256 KiB.
const KEPT: usize = 16 << 10;

#[derive(Default)]
pub struct Aborts {
    count: AtomicU64,
    /// Oldest first.
    latest: Mutex<VecDeque<Abort>>,
}

struct Abort {
    producer_id: i64,
    connection: u64,
}

impl Aborts {
    /// Records an abort that came over this connection. Call it before the response leaves.
    pub fn record(&self, producer_id: i64, connection: u64) {
        let mut latest = self.latest.lock();
        if latest.len() == KEPT {
            latest.pop_front();
        }
        latest.push_back(Abort { producer_id, connection });
        self.count.fetch_add(1, Ordering::SeqCst);
    }

    pub fn count(&self) -> u64 {
        self.count.load(Ordering::SeqCst)
    }

    /// Whether the producer may have aborted since the count was `before`. An abort on the request's own connection
    /// does not count, because the order of the two is known.
    pub fn overtook(&self, before: u64, producer_id: i64, connection: u64) -> bool {
        if self.count() == before {
            return false;
        }
        let latest = self.latest.lock();
        let since = usize::try_from(self.count().saturating_sub(before)).unwrap_or(usize::MAX);
        let is_it = |abort: &Abort| abort.producer_id == producer_id && abort.connection != connection;
        since > latest.len() || latest.iter().rev().take(since).any(is_it)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_abort_of_the_producer_on_another_connection_overtakes() {
        let aborts = Aborts::default();
        aborts.record(7, 1);
        aborts.record(8, 1);
        for (before, producer_id, connection, expected) in
            [(0, 7, 2, true), (1, 7, 2, false), (1, 8, 2, true), (2, 8, 2, false), (0, 7, 1, false), (0, 9, 2, false)]
        {
            assert_eq!(aborts.overtook(before, producer_id, connection), expected, "{before} {producer_id}");
        }
        (0..KEPT).for_each(|_| aborts.record(9, 1));
        assert_eq!(aborts.latest.lock().len(), KEPT);
        assert_eq!([1, 2].map(|before| aborts.overtook(before, 8, 2)), [true, false], "a forgotten abort may be its");
    }
}
