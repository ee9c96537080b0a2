//! Checks the journal's guarantees after startup, before the coordinator's first turn.

use std::collections::BTreeSet;

use oncelog_engine::{Offset, Outcome, PartitionId};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::owners::partition::published::Availability;

use crate::history::History;

/// What may explain a marker that the coordinator's state does not.
#[derive(Debug, Default)]
pub struct Excuses {
    /// An abort marker may be a tool's, which has no decision.
    pub has_tools: bool,
    /// The partitions that have been out of service. A deferred marker is written after the producer's next transaction
    /// has begun, and the abort of an orphan raises the epoch. The final checks still cover their transactions.
    pub late: BTreeSet<PartitionId>,
}

/// Checks every partition that is open.
pub fn check(harness: &Harness, history: &History, excuses: &Excuses) {
    for part in harness.parts.keys().filter(|part| harness.published(**part).availability == Availability::Open) {
        answered_batches_are_in_the_log(harness, history, *part);
        if !excuses.late.contains(part) {
            markers_have_decisions(harness, *part, excuses.has_tools);
        }
    }
}

fn answered_batches_are_in_the_log(harness: &Harness, history: &History, part: PartitionId) {
    let end = harness.high_watermark(part);
    for batch in history.batches.iter().filter(|batch| batch.part == part) {
        let is_below = batch.acked.is_none_or(|at| at + Offset::from(batch.records) <= end);
        assert!(is_below, "P1: after a start {part:?} ends at {end}, before {batch:?}");
    }
}

/// A marker whose decision was lost has an epoch that the coordinator never reached, or ends a transaction that is still open.
fn markers_have_decisions(harness: &Harness, part: PartitionId, has_tools: bool) {
    let coordinator = harness.coordinator();
    for found in harness.read(part, false) {
        let (Some(outcome), header) = (found.marker, found.header) else { continue };
        let Some((_, txn)) = coordinator.txns.iter().find(|(_, txn)| txn.producer.id == header.producer_id) else {
            continue;
        };
        let is_open = txn.ongoing().is_some_and(|open| header.max_timestamp > open.started_wall_ms);
        let may_be_a_tools = has_tools && outcome == Outcome::Abort;
        assert!(
            header.producer_epoch <= txn.producer.epoch && (!is_open || may_be_a_tools),
            "P2: a marker without a stored decision in {part:?}: {outcome:?} {header:?}, {txn:?}"
        );
    }
}
