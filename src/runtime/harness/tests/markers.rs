//! Markers that cannot be written are retried with backoff until the transaction completes. The decision is final.

use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::{Outcome, PartitionId, Refusal};
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};

use super::journal::{JOURNALS, with};
use super::ordering::ready;
use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::harness::requests::at;

fn fail_writes(harness: &Harness, part: PartitionId) {
    let dir = harness.log_dir(part).display().to_string();
    harness.disk.faults().add(DiskFaultRule::always(Operation::Write, &format!("{dir}/"), DiskFault::NoSpace));
}

#[test]
fn a_marker_on_a_full_disk_is_tried_again_with_doubling_pauses_and_completes_by_itself() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, q, a) = ready(with(journal_bytes));
        harness.add("a", a, &[p, q]);
        harness.produce("a", (a, 0), p);
        harness.produce("a", (a, 0), q);
        harness.stage("a", a, "g", (q, 4));
        fail_writes(&harness, p);
        let ended = harness.send_end("a", a, Outcome::Commit);
        harness.run_until_idle();
        assert!(!harness.has_reply(ended), "it waits a bounded time");
        let before = harness.coordinator_turns;
        let marks = |harness: &Harness| harness.trace.iter().filter(|line| line.starts_with("mark at 0")).count();
        harness.run_for(499);
        assert!(!harness.has_reply(ended));
        harness.run_for(2);
        assert_eq!(harness.status(ended), Err(Refusal::ConcurrentTransactions));
        // 10, 20, 40, 80, 160, 320 ms: the seventh try begins at 630.
        assert_eq!(marks(&harness), 6, "{journal_bytes}");
        harness.run_for(60_000);
        let tries = marks(&harness);
        assert!((60..75).contains(&tries), "about one a second: {tries}");
        assert!(harness.coordinator_turns - before < 300, "{} turns in a minute", harness.coordinator_turns - before);
        assert_eq!(harness.last_stable(p), 0, "nothing of it is shown where its marker is missing");
        assert_eq!(harness.offset("g", q, false), OffsetLookup::Absent);
        assert_eq!(harness.end("a", a, Outcome::Abort), Err(Refusal::ConcurrentTransactions), "the decision stands");
        harness.disk.faults().clear();
        harness.run_for(1_001);
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
        assert_eq!(harness.read_committed(p).len(), 1);
        assert_eq!(harness.markers(p).len(), 1, "written once");
        assert_eq!(harness.offset("g", q, false), OffsetLookup::At(at(4)));
        harness.run_for(2_000);
        assert!(harness.fake().load().pending_markers.is_empty());
    }
}

#[test]
fn recovery_writes_the_marker_of_a_decision_after_a_power_cut() {
    for outcome in [Outcome::Commit, Outcome::Abort] {
        let (mut harness, p, q, a) = ready(HarnessOptions::default());
        harness.add("a", a, &[p, q]);
        harness.produce("a", (a, 0), p);
        harness.produce("a", (a, 0), q);
        fail_writes(&harness, p);
        harness.send_end("a", a, outcome);
        harness.run_until_idle();
        harness.write_queued();
        harness.cut_and_restart(oncelog_store::mem_disk::PowerCut::LoseAll, 0);
        assert_eq!(harness.markers(p).len(), 1);
        assert_eq!(harness.markers(q).len(), 1);
        assert_eq!(harness.end("a", a, outcome), Ok(()), "a retry succeeds");
        let committed = usize::from(outcome == Outcome::Commit);
        assert_eq!((harness.read_committed(p).len(), harness.read_committed(q).len()), (committed, committed));
    }
}

#[test]
fn one_partition_on_a_full_disk_holds_up_no_other_id() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    let b = harness.init("b");
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    harness.add("b", b, &[q]);
    harness.produce("b", (b, 0), q);
    fail_writes(&harness, p);
    let stuck = harness.send_end("a", a, Outcome::Commit);
    assert_eq!(harness.end("b", b, Outcome::Commit), Ok(()));
    assert!(!harness.has_reply(stuck));
}
