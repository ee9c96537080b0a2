//! Keeps track of running replays, whose transactions may stay open for any time.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use oncelog_engine::PartitionId;
use oncelog_engine::coordinator::unfinished::NumberedTxn;

/// The lost commits that requests are replaying now.
#[derive(Default)]
pub struct RunningReplays(Mutex<Vec<Weak<NumberedTxn>>>);

impl RunningReplays {
    /// The replay counts as running until the result is dropped.
    pub fn begin(&self, lost: &NumberedTxn) -> Arc<NumberedTxn> {
        let running = Arc::new(lost.clone());
        let mut all = self.0.lock();
        all.retain(|earlier| earlier.strong_count() > 0);
        all.push(Arc::downgrade(&running));
        running
    }

    pub fn any(&self, matches: impl Fn(&NumberedTxn) -> bool) -> bool {
        self.0.lock().iter().filter_map(Weak::upgrade).any(|running| matches(&running))
    }

    pub(super) fn write_to(&self, part: PartitionId) -> bool {
        self.any(|running| running.txn.parts.iter().any(|(written, _)| *written == part))
    }
}
