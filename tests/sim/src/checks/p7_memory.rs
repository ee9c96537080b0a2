//! P7: memory is never ahead of the disk. Records read before a crash are the same after it.

use std::collections::BTreeSet;

use oncelog_engine::PartitionId;
use oncelog_runtime::harness::Harness;
use oncelog_runtime::owners::partition::published::Availability;

use crate::reader::Readers;

/// The partitions not yet checked since startup.
#[derive(Debug, Default)]
pub struct Unseen(BTreeSet<PartitionId>);

impl Unseen {
    /// Marks all partitions as unchecked after a restart.
    pub fn all(&mut self, harness: &Harness) {
        self.0 = harness.parts.keys().copied().collect();
    }

    /// Checks a partition once it is open.
    pub fn look(&mut self, harness: &Harness, part: PartitionId, readers: &mut Readers) {
        if harness.published(part).availability == Availability::Open && self.0.remove(&part) {
            readers.check_after_restart(harness, part);
        }
    }
}
