//! Recovery points keep the unverified bytes low, even with busy partitions or many of them.

use crate::engine::{Outcome, PartitionId};
use crate::runtime::harness::Harness;
use crate::runtime::harness::build::HarnessOptions;
use crate::runtime::harness::requests::id;
use crate::store::mem_disk::PowerCut;

/// The value of `checkpoint_bytes`. A batch here has about eighty bytes.
const ONE_MAY: u64 = 800;
const A_BATCH: u64 = 100;

fn harness() -> Harness {
    Harness::new(HarnessOptions { checkpoint_bytes: ONE_MAY, ..HarnessOptions::default() })
}

impl Harness {
    /// The disk is always one turn behind the partition.
    fn turn_behind_a_group(&mut self, part: PartitionId) {
        self.settle();
        let is_writing = self.take_group();
        self.turn_part(part);
        if is_writing {
            self.write_group();
        }
        assert!(self.high_watermark(part) < self.log_end(part));
    }
}

fn unverified(harness: &Harness) -> u64 {
    harness.part_settings.unverified.bytes()
}

#[test]
fn a_busy_partition_writes_recovery_points() {
    let mut harness = harness();
    let p = harness.topic("t", 1)[0];
    harness.warm(&[p]);
    let mut requested = Vec::new();
    for n in 0..100 {
        requested.push((n, harness.send_plain(&format!("v{n}"), p)));
        harness.turn_behind_a_group(p);
        assert!(unverified(&harness) <= 2 * ONE_MAY + A_BATCH, "{} unverified after {n}", unverified(&harness));
    }
    let synced = harness.high_watermark(p);
    assert!(synced > 50, "what a recovery point covers is on disk, and shown: {synced}");
    let mut acknowledged = Vec::new();
    for (n, to) in requested {
        if harness.has_reply(to) {
            acknowledged.push((n, harness.produced(to).expect("produced").base_offset));
        }
    }
    assert_eq!(acknowledged.len(), usize::try_from(synced).unwrap(), "P1");
    harness.run_until_idle();
    harness.cut_and_restart(PowerCut::LoseAll, 0);
    harness.load(p);
    assert!(harness.high_watermark(p) >= synced, "P1");
    assert_eq!(
        unverified(&harness),
        unverified(&harness).min(2 * ONE_MAY + A_BATCH),
        "verified bytes count until the next recovery point"
    );
}

#[test]
fn many_partitions_make_recovery_points_sooner() {
    let mut harness = harness();
    let parts = harness.topic("t", 64);
    let all_may = 16 * ONE_MAY;
    for n in 0..30 {
        for part in &parts {
            harness.plain(&format!("v{n}"), *part).expect("produced");
        }
        let slack = u64::try_from(parts.len()).unwrap() * A_BATCH;
        assert!(unverified(&harness) <= all_may + slack, "{} unverified in round {n}", unverified(&harness));
    }
    assert!(unverified(&harness) > all_may / 4, "and not all the time: {}", unverified(&harness));
}

#[test]
fn a_transaction_outlives_a_recovery_point_in_the_middle_of_syncs() {
    for outcome in [Outcome::Commit, Outcome::Abort] {
        let mut harness = harness();
        let p = harness.topic("t", 1)[0];
        harness.warm(&[p]);
        let a = harness.init("a");
        harness.add("a", a, &[p]);
        for n in 0..40 {
            harness.send_produce("a", (a, n), p);
            harness.turn_behind_a_group(p);
        }
        assert!(harness.happened("to coordinator Checkpoint"), "a point was made");
        harness.run_until_idle();
        harness.cut_and_restart(PowerCut::LoseAll, 0);
        assert_eq!(harness.end("a", a, outcome), Ok(()));
        let count = if outcome == Outcome::Commit { 40 } else { 0 };
        assert_eq!(harness.read_committed(p).len(), count, "P2, {outcome:?} of {:?}", id("a"));
    }
}
