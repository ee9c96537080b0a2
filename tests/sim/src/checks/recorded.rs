//! T-630 to T-632: every stored decision has exactly one entry or lies in a gap, in the order of the decisions. No entry
//! lacks its decision, each gap has its reason, and an entry's ranges have the records of its transaction.

use std::collections::{BTreeMap, BTreeSet};

use oncelog_engine::PartitionId;
use oncelog_engine::batch::contents::BatchContents;
use oncelog_engine::batch::samples::assemble;
use oncelog_engine::history::{GapReason, HistoryEntry, HistoryRecord, RecordedOutcome};
use oncelog_engine::txn::lost::TxnBatchPicker;
use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::build::HistorySetting;

use crate::witness::{Commit, Decided};

/// What has happened in a run that can cause a gap, or a range without bounds.
pub struct Reasons {
    pub may_lack_space: bool,
    pub restores: u64,
    pub damaged: BTreeSet<PartitionId>,
}

/// How many entries and gaps a history had.
#[derive(Debug, Clone, Default)]
pub struct Recorded {
    pub entries: usize,
    /// The moves of offsets that were compared with the previous one.
    pub rebuilt: usize,
    pub gaps: BTreeMap<GapReason, usize>,
}

pub fn check(harness: &Harness, stored: &[Commit], reasons: &Reasons) -> Recorded {
    let mut recorded = Recorded::default();
    let mut unmatched: Vec<Vec<Decided>> = stored.iter().map(|commit| commit.decided.clone()).collect();
    let mut is_excused = vec![false; stored.len()];
    // The commit of the last entry, and the gaps since then. The decisions of one commit may come in any order.
    let mut at = 0;
    let mut gaps = Vec::new();
    for record in records(harness).into_iter().map(Some).chain([None]) {
        let next = match record {
            Some(HistoryRecord::Gap(gap)) => {
                gaps.push(gap);
                *recorded.gaps.entry(gap).or_default() += 1;
                continue;
            }
            Some(HistoryRecord::Entry(entry)) => {
                has_its_records(harness, &entry, reasons);
                let found = (at..stored.len()).find(|commit| take_decision(&mut unmatched[*commit], &entry));
                found.unwrap_or_else(|| panic!("T-631: an entry is repeated, late or without its decision: {entry:?}"))
            }
            Some(HistoryRecord::Moved(_) | HistoryRecord::Fenced(_)) => continue,
            None => stored.len() - 1,
        };
        let last_off = (at..=next).rfind(|commit| stored[*commit].history == HistorySetting::Off);
        if let Some(last_off) = last_off.filter(|_| recorded.entries == 0) {
            // A history that begins has no gap.
            is_excused[..=last_off].fill(true);
        }
        for gap in gaps.drain(..) {
            let has_reason = match gap {
                GapReason::NotRecorded => last_off.is_some(),
                GapReason::NoSpace => reasons.may_lack_space,
                GapReason::Restore => reasons.restores > 0,
                GapReason::PowerCut | GapReason::Repair => false,
            };
            assert!(has_reason, "T-632: nothing explains the gap {gap:?}");
            // A restore loses no entry of its own, but its gap also stands for those that are lost next to it.
            if last_off.is_some() || reasons.may_lack_space {
                is_excused[at..=next].fill(true);
            }
        }
        at = next;
        recorded.entries += 1;
    }
    // Two transactions of one producer can begin in the same millisecond, and the entry of one then also fits the other.
    let in_gaps = || stored.iter().zip(&is_excused).filter(|(_, is_excused)| **is_excused).map(|(commit, _)| commit);
    for left in unmatched.iter().flatten() {
        let is_in_gap = in_gaps().any(|commit| commit.decided.contains(left));
        assert!(is_in_gap, "T-631: a stored decision has no entry, and lies in no gap: {left:?}");
    }
    recorded.entries -= 1;
    recorded
}

pub(super) fn records(harness: &Harness) -> Vec<HistoryRecord> {
    let mut records = Vec::new();
    let batches = harness.read(harness.catalog.history().unwrap().parts[0], false);
    // A log remembers only its latest restore gaps, so the markers of older ones are no longer hidden.
    for batch in batches.into_iter().filter(|batch| !batch.header.is_control()) {
        let bytes = assemble(&batch.header, &batch.payload);
        let contents = BatchContents::of(&bytes, usize::MAX).unwrap();
        records.extend(contents.records().map(|record| HistoryRecord::read(record.unwrap().value.unwrap())));
    }
    records
}

fn take_decision(of_commit: &mut Vec<Decided>, entry: &HistoryEntry) -> bool {
    let is_same = |decided: &Decided| {
        (decided.id.as_str(), decided.producer, decided.began_ms) == (&entry.id, entry.producer(), entry.began_unix_ms)
            && decided.outcome.is_none_or(|outcome| entry.outcome == outcome.into())
    };
    of_commit.iter().position(is_same).map(|at| of_commit.remove(at)).is_some()
}

fn has_its_records(harness: &Harness, entry: &HistoryEntry, reasons: &Reasons) {
    for span in entry.wrote.get("out").into_iter().flatten().filter(|_| entry.outcome == RecordedOutcome::Committed) {
        let part = harness.catalog.part_id("out", span.partition).unwrap();
        let (Some(first), Some(end)) = (span.first, span.end) else {
            assert!(reasons.damaged.contains(&part), "T-630: a commit lacks a range: {entry:?}");
            continue;
        };
        if first >= harness.published(part).log_start {
            let mut picker = TxnBatchPicker::new(entry.producer(), first, end - 1);
            let picked = harness.read_span(part, first, end).iter().filter(|batch| picker.picks(&batch.header)).count();
            assert!(picked > 0 && picker.has_all(), "T-630: {part:?} lacks the records of {entry:?}");
        }
    }
}
