//! Exactly once, from end to end: the committed attempts of a group take its input from the beginning to the committed
//! offset, each position once. Offsets without records, records without offsets, and a zombie member's work would all
//! show here.

use std::collections::BTreeSet;

use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::{Offset, Outcome, PartitionId};
use oncelog_runtime::harness::Harness;

use super::FinalState;
use crate::history::{Attempt, Batch, History};

pub fn check(harness: &mut Harness, history: &History, found: &FinalState, group: &str, input: PartitionId) {
    let committed = match harness.offset(group, input, true) {
        OffsetLookup::Absent => 0,
        OffsetLookup::At(position) => position.offset,
        OffsetLookup::Unstable => panic!("P6: the offset of {group} stays unstable"),
    };
    let own: Vec<&Attempt> = history.attempts.iter().filter(|attempt| attempt.group == group).collect();
    let visible = |attempt: &Attempt| attempt.batches.iter().any(|number| found.visible.contains(number));
    let certain = |attempt: &&&Attempt| attempt.reported == Some(Outcome::Commit) || visible(attempt);
    // An attempt may have committed if its outcome was not acknowledged and none of its batches can show it.
    let kept = |batch: &Batch| is_kept(harness, batch.part, batch.acked);
    let acked = |attempt: &Attempt| attempt.batches.iter().any(|number| kept(history.of(*number)));
    let perhaps =
        |attempt: &&&Attempt| attempt.reported.is_none() && attempt.asked == Some(Outcome::Commit) && !acked(attempt);
    let sure: Vec<(Offset, Offset)> = own.iter().filter(certain).map(|attempt| (attempt.from, attempt.to)).collect();
    let maybe: Vec<(Offset, Offset)> = (own.iter())
        .filter(|attempt| perhaps(attempt) && !visible(attempt))
        .map(|attempt| (attempt.from, attempt.to))
        .collect();
    let once: BTreeSet<Offset> = sure.iter().map(|span| span.0).collect();
    assert_eq!(once.len(), sure.len(), "exactly once: {group} took a position twice: {sure:?}");
    assert!(
        leads_to(0, committed, &sure, &maybe, 0),
        "exactly once: {group} is at {committed}, committed {sure:?}, perhaps {maybe:?}"
    );
}

/// Whether a batch was acknowledged and has not been removed by topic deletion or retention.
pub fn is_kept(harness: &Harness, part: PartitionId, acked: Option<Offset>) -> bool {
    let start = harness.parts.get(&part).map(|entry| entry.shared.published().log_start);
    acked.is_some_and(|at| start.is_some_and(|start| at >= start))
}

/// Whether all ranges of `sure` and some of `maybe` form a contiguous chain from `at` to `end`.
fn leads_to(at: Offset, end: Offset, sure: &[(Offset, Offset)], maybe: &[(Offset, Offset)], used: usize) -> bool {
    if at == end && used == sure.len() {
        return true;
    }
    if let Some(span) = sure.iter().find(|span| span.0 == at) {
        return leads_to(span.1, end, sure, maybe, used + 1);
    }
    let mut next: Vec<Offset> = maybe.iter().filter(|span| span.0 == at).map(|span| span.1).collect();
    next.sort_unstable();
    next.dedup();
    next.into_iter().any(|to| leads_to(to, end, sure, maybe, used))
}
