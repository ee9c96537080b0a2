//! The checked properties, one per file. Any panic, in a check or in the broker, is a violation.
//!
//! Some checks run continuously: `history` (responses), `reader` (records), `p4_fenced` (requests of fenced producers),
//! and `p7_memory` and `after_start` (after startup). The others run once all work has finished.

pub mod after_start;
pub mod end_to_end;
pub mod erased;
pub mod p1_durable;
pub mod p2_atomic;
pub mod p3_isolated;
pub mod p4_fenced;
pub mod p5_once;
pub mod p6_live;
pub mod p7_memory;
pub mod rebuilt;
pub mod recorded;

use std::collections::{BTreeMap, BTreeSet};

use oncelog_engine::{Offset, PartitionId};
use oncelog_runtime::harness::Harness;

use crate::edge::number_in;

/// The final contents of all partitions.
#[derive(Debug, Default)]
pub struct FinalState {
    /// The locations of every batch in the logs.
    pub stored: BTreeMap<u64, Vec<(PartitionId, Offset)>>,
    /// The batches visible to `read_committed` consumers.
    pub visible: BTreeSet<u64>,
}

impl FinalState {
    #[must_use]
    pub fn read(harness: &Harness) -> Self {
        let mut found = Self::default();
        for part in harness.parts.keys() {
            for batch in harness.read(*part, false) {
                if let Some(number) = number_in(&batch.payload) {
                    found.stored.entry(number).or_default().push((*part, batch.header.base_offset));
                }
            }
            found.visible.extend(harness.read_committed(*part).iter().filter_map(|batch| number_in(&batch.payload)));
        }
        found
    }
}
pub mod unused_offsets;
