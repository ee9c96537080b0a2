//! P1: an acknowledged batch is stored unchanged at the acknowledged offset.

use oncelog_runtime::harness::Harness;

use super::FinalState;
use crate::history::{History, Origin};

/// Checks non-transactional batches. P2 covers the transactional ones.
pub fn check(harness: &Harness, history: &History, found: &FinalState) {
    for (number, batch) in (0_u64..).zip(&history.batches) {
        let (Some(at), false) = (batch.acked, matches!(batch.of, Origin::Attempt(_))) else { continue };
        if !harness.parts.contains_key(&batch.part) || at < harness.published(batch.part).log_start {
            continue;
        }
        let there = found.stored.get(&number).is_some_and(|places| places.contains(&(batch.part, at)));
        assert!(there, "P1: batch {number} was acknowledged at {at} and is not there: {batch:?}");
    }
}
