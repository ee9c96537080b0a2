//! Recovery points keep the unverified bytes low, even with busy partitions or many of them.

use oncelog_engine::{Outcome, PartitionId, Refusal};
use oncelog_store::StoreSizes;
use oncelog_store::mem_disk::PowerCut;

use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::harness::requests::id;

/// The value of `recovery_point_bytes`. A batch here has about eighty bytes.
const ONE_MAY: u64 = 800;
const A_BATCH: u64 = 100;

fn harness() -> Harness {
    Harness::new(HarnessOptions { recovery_point_bytes: ONE_MAY, ..HarnessOptions::default() })
}

impl Harness {
    /// The disk is always one turn behind the partition.
    fn turn_after_a_group(&mut self, part: PartitionId) {
        self.settle();
        let is_writing = self.take_frame();
        self.turn_part(part);
        if is_writing {
            self.write_frame();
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
        harness.turn_after_a_group(p);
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
            harness.turn_after_a_group(p);
        }
        assert!(harness.happened("to coordinator RecoveryPoint"), "a point was made");
        harness.run_until_idle();
        harness.cut_and_restart(PowerCut::LoseAll, 0);
        assert_eq!(harness.end("a", a, outcome), Ok(()));
        let count = if outcome == Outcome::Commit { 40 } else { 0 };
        assert_eq!(harness.read_committed(p).len(), count, "P2, {outcome:?} of {:?}", id("a"));
    }
}

impl Harness {
    /// Runs everything but the journal's writer.
    fn run_without_journal(&mut self, parts: &[PartitionId]) {
        for part in parts.iter().chain(parts) {
            self.turn_part(*part);
            self.sync_part(*part);
        }
        self.turn_coordinator();
    }
}

#[test]
fn a_stalled_journal_stops_appends_at_the_bound_and_loses_none() {
    const LARGE: usize = StoreSizes::REAL.entry_bytes + 1;
    // The bytes of the first value and of the later ones, the number of partitions, and their bound in points.
    for (first, later, partitions, points) in [(1, 1, 1, 2), (1, LARGE, 1, 2), (LARGE, LARGE, 1, 3), (1, 1, 64, 32)] {
        let (one, attempts) = (later as u64 + A_BATCH, 40);
        let mut harness = Harness::new(HarnessOptions { recovery_point_bytes: 8 * one, ..HarnessOptions::default() });
        let parts = harness.topic("t", partitions);
        harness.warm(&parts);
        let (mut sent, mut written) = (Vec::new(), 0);
        for n in 0..attempts {
            let value = "v".repeat(if n == 0 { first } else { later });
            sent.extend(parts.iter().map(|part| (n, harness.send_plain(&value, *part))));
            harness.run_without_journal(&parts);
            written = parts.iter().map(|part| harness.log_end(*part)).sum();
        }
        // Each batch has at least two thirds of `one`. No point that was made in the stall would survive a power cut.
        let most = points * 8 * 3 / 2 + i64::from(partitions);
        assert!(written <= most, "{written} batches of {later} bytes in {partitions} partitions");
        harness.run_until_idle();
        for (n, to) in sent {
            assert_eq!(harness.produced(to).map(|produced| produced.base_offset), Ok(n));
        }
    }
}

#[test]
fn a_burst_in_one_turn_gets_its_recovery_point_without_another_write() {
    let mut harness = harness();
    let p = harness.topic("t", 1)[0];
    harness.warm(&[p]);
    (0..60).for_each(|_| _ = harness.send_plain("v", p));
    harness.turn_part(p);
    assert_eq!(harness.log_end(p), 60);
    assert!(unverified(&harness) > 4 * ONE_MAY, "the total does not have the last write");
    harness.run_until_idle();
    assert_eq!(unverified(&harness), 0);
}

#[test]
fn what_waits_for_a_stalled_journal_keeps_its_order_and_is_answered() {
    for outcome in [Some(Outcome::Commit), Some(Outcome::Abort), None] {
        let mut harness = harness();
        let p = harness.topic("t", 1)[0];
        harness.warm(&[p]);
        let a = harness.init("a");
        harness.add("a", a, &[p]);
        let mut last = None;
        for n in 0..40 {
            last = Some(harness.send_produce("a", (a, n), p));
            harness.run_without_journal(&[p]);
        }
        assert!(harness.log_end(p) < 30, "{}", harness.log_end(p));
        let ended = match outcome {
            Some(outcome) => harness.send_end("a", a, outcome),
            None => harness.send_delete("t"),
        };
        harness.turn_coordinator();
        harness.run_without_journal(&[p]);
        harness.run_until_idle();
        assert!(harness.has_reply(ended));
        let last = harness.produced(last.unwrap()).map(|produced| produced.base_offset);
        match outcome {
            Some(Outcome::Commit) => assert_eq!((last, harness.read_committed(p).len()), (Ok(39), 40)),
            Some(Outcome::Abort) => assert_eq!((last, harness.read_committed(p).len()), (Ok(39), 0)),
            None => assert!(matches!(last, Ok(39) | Err(Refusal::UnknownTopicOrPartition)), "{last:?}"),
        }
    }
}
