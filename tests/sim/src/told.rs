//! The highest start, stable offset and end of each partition that a client may have been told. None goes back (T-1202).

use std::collections::BTreeMap;

use oncelog_engine::fetch::Isolation::ReadCommitted;
use oncelog_engine::{Offset, PartitionId};
use oncelog_runtime::owners::partition::published::{Availability, PartitionView};
use oncelog_runtime::owners::partition::readable::bounds;

#[derive(Debug, Clone, Copy, Default)]
struct Offsets {
    start: Offset,
    stable: Offset,
    end: Offset,
}

#[derive(Debug, Clone, Default)]
pub struct Told(BTreeMap<PartitionId, Offsets>);

impl Told {
    /// Checks and remembers what Fetch and ListOffsets report of this view.
    pub fn view(&mut self, part: PartitionId, view: PartitionView) {
        if view.availability != Availability::Open {
            return;
        }
        assert!(view.last_stable <= view.high_watermark, "T-1202 (1): {part:?} {view:?}");
        let stable = bounds(&view).expect("an open view").limit(ReadCommitted);
        let now = Offsets { start: view.log_start, stable, end: view.high_watermark };
        let before = self.0.insert(part, now).unwrap_or_default();
        assert!(
            before.start <= now.start && before.stable <= now.stable && before.end <= now.end,
            "P7, T-1202 (1): {part:?} back from {before:?} to {now:?}"
        );
    }

    /// Remembers the answer to a DeleteRecords.
    pub fn start(&mut self, part: PartitionId, start: Offset) {
        let told = self.0.entry(part).or_default();
        told.start = told.start.max(start);
    }

    pub fn forget(&mut self, part: PartitionId) {
        self.0.remove(&part);
    }
}
