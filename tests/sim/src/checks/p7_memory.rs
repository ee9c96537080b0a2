//! P7: memory never leads. What readers were given before a crash is what they are given after it.

use std::collections::BTreeSet;

use crate::engine::PartitionId;
use crate::reader::Readers;
use crate::runtime::harness::Harness;
use crate::runtime::partition::published::Availability;

/// Partitions that were not looked at since the start.
#[derive(Debug, Default)]
pub struct Unseen(BTreeSet<PartitionId>);

impl Unseen {
    /// The broker was started again.
    pub fn all(&mut self, harness: &Harness) {
        self.0 = harness.parts.keys().copied().collect();
    }

    /// Looks at a partition once it is open.
    pub fn look(&mut self, harness: &Harness, part: PartitionId, readers: &mut Readers) {
        if harness.published(part).availability == Availability::Open && self.0.remove(&part) {
            readers.look_again(harness, part);
        }
    }
}
