//! The totals for the demo's progress lines.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use oncelog_client::{ClientError, Isolation};

#[derive(Debug, Default)]
pub(super) struct Count(AtomicU64);

impl Count {
    pub(super) fn add(&self, more: u64) {
        self.0.fetch_add(more, Ordering::Relaxed);
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) committed: Count,
    pub(super) aborted: Count,
    pub(super) timed_out: Count,
    /// Requests that were refused because their producer was fenced.
    pub(super) fenced: Count,
    /// Transactional batches that were sent outside a transaction.
    pub(super) stray: Count,
    pub(super) sent_twice: Count,
    pub(super) out_of_order: Count,
    read_committed: Count,
    read_uncommitted: Count,
    failures: Count,
    last: Mutex<String>,
}

impl Counters {
    pub(super) fn ended(&self, commit: bool) {
        if commit { &self.committed } else { &self.aborted }.add(1);
    }

    pub(super) fn read(&self, isolation: Isolation, records: u64) {
        match isolation {
            Isolation::ReadCommitted => self.read_committed.add(records),
            Isolation::ReadUncommitted => self.read_uncommitted.add(records),
        }
    }

    /// Records an unexpected error.
    pub(super) fn failed(&self, failure: &ClientError) {
        self.failures.add(1);
        *self.last.lock() = failure.to_string();
    }

    pub(super) fn committed(&self) -> u64 {
        self.committed.get()
    }

    pub(super) fn last_failure(&self) -> String {
        let last = self.last.lock().clone();
        if last.is_empty() { "there was too little time".to_owned() } else { last }
    }
}

impl fmt::Display for Counters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let n = Count::get;
        write!(
            f,
            "{} committed, {} aborted, {} timed out, {} fenced, {} stray, {} sent twice, {} out of order; \
             read {} committed and {} of all",
            n(&self.committed),
            n(&self.aborted),
            n(&self.timed_out),
            n(&self.fenced),
            n(&self.stray),
            n(&self.sent_twice),
            n(&self.out_of_order),
            n(&self.read_committed),
            n(&self.read_uncommitted),
        )?;
        match n(&self.failures) {
            0 => Ok(()),
            failures => write!(f, "; restarted {failures} times, last error: {}", self.last.lock()),
        }
    }
}
