//! A partition with damage in flushed data is readable up to the damage, and other partitions are not affected.

use std::path::PathBuf;
use std::sync::Arc;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::fetch::Isolation::{ReadCommitted, ReadUncommitted};
use oncelog_engine::{Offset, Outcome, PartitionId, Refusal};
use oncelog_store::disk::Disk;
use oncelog_store::log::{LogReader, ReadMode};

use super::ordering::ready;
use super::retention::small;
use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::owners::partition::published::Availability;
use crate::owners::partition::readable::{ReadableLog, bounds, bounds_at, whole_bounds};

impl Harness {
    fn log_of(&self, part: PartitionId) -> PathBuf {
        self.log_dir(part).join("00000000000000000000.log")
    }

    /// Flips a bit in the length of the batch at `offset`, which every header scan notices. A second call repairs it.
    fn flip(&self, part: PartitionId, offset: Offset) {
        let flip = |bytes: &mut Vec<u8>| {
            let mut at = 0;
            while let Some(header) = BatchHeader::read(&bytes[at..])
                && header.base_offset < offset
            {
                at += header.size().unwrap();
            }
            bytes[at + 8] ^= 0x40;
        };
        self.disk.damage(&self.log_of(part), flip).unwrap();
    }
}

/// Writes a committed, an aborted and an open transaction at offsets 0-1, 2-3 and 5, among plain records.
fn filled() -> (Harness, PartitionId, PartitionId) {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    let (b, c) = (harness.init("b"), harness.init("c"));
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
    harness.add("b", b, &[p]);
    harness.produce("b", (b, 0), p);
    assert_eq!(harness.end("b", b, Outcome::Abort), Ok(()));
    assert_eq!(harness.plain("4", p), Ok(4));
    harness.add("c", c, &[p, q]);
    harness.produce("c", (c, 0), p);
    harness.produce("c", (c, 0), q);
    for n in 6..9 {
        assert_eq!(harness.plain(&n.to_string(), p), Ok(n));
    }
    harness.close(p);
    (harness, p, q)
}

/// Checks that readers of both isolation levels get everything below their limit, and a refusal from there on.
fn check(harness: &Harness, part: PartitionId, damage: Offset, last_stable: Offset, delivered: usize) {
    let view = harness.published(part);
    assert_eq!(
        (view.availability, view.high_watermark, view.last_stable),
        (Availability::Damaged, damage, last_stable)
    );
    let refused = Err(Refusal::KafkaStorageError);
    for (isolation, limit) in [(ReadUncommitted, damage), (ReadCommitted, last_stable)] {
        for from in 0..damage + 3 {
            let found = bounds_at(&view, from, isolation);
            assert_eq!(found, if from < limit { bounds(&view) } else { refused }, "{isolation:?} from {from}");
        }
    }
    assert_eq!(whole_bounds(&view), refused, "its end is not known");
    assert_eq!(harness.read(part, false).last().map_or(0, |last| last.header.next_offset()), damage);
    assert_eq!(harness.read_committed(part).len(), delivered, "below {damage}");
}

#[test]
fn a_partition_is_readable_up_to_the_damage_c_70_d() {
    // Where the damage is, the last stable offset there, and the records that a read_committed reader is given.
    let cases = [(1, 0, 0), (2, 2, 1), (3, 2, 1), (4, 4, 1), (5, 5, 2), (6, 5, 2), (8, 5, 2)];
    for (damage, last_stable, delivered) in cases {
        let (mut harness, p, q) = filled();
        let whole = harness.disk.content(&harness.log_of(p)).unwrap();
        harness.flip(p, damage);
        harness.kill_and_restart();
        check(&harness, p, damage, last_stable, delivered);
        for _ in 0..2 {
            let refused = harness.send_plain("x", p);
            harness.run_until_idle();
            assert_eq!(harness.produced(refused), Err(Refusal::KafkaStorageError), "at {damage}");
        }
        let why = harness.parts[&p].lifecycle.damage().unwrap().to_string();
        assert!(why.contains("0000.log at byte") && why.contains(&format!("offset {damage}")), "{why}");
        assert_eq!(harness.disk.size(&harness.log_of(p)).unwrap(), whole.len() as u64, "never cut");
        // The other partition serves, its transaction goes on, and its id is not stuck.
        assert!(harness.plain("y", q).is_ok());
        let ended = harness.send_init("c", 60_000);
        harness.run_for(10_000);
        harness.take_reply(ended);
        assert_eq!(harness.last_stable(q), harness.high_watermark(q), "aborted by its new owner");
        // A restart finds the same damage. After the file is repaired, a restart serves everything, including the
        // marker.
        harness.kill_and_restart();
        check(&harness, p, damage, last_stable, delivered);
        harness.flip(p, damage);
        harness.kill_and_restart();
        assert_eq!(harness.published(p).availability, Availability::Open);
        assert_eq!(harness.last_stable(p), harness.high_watermark(p));
        assert_eq!(harness.read_committed(p).len(), 5, "what c wrote was aborted");
        assert_eq!(harness.disk.content(&harness.log_of(p)).unwrap()[..whole.len()], whole);
        assert!(harness.plain("z", p).is_ok());
    }
}

#[test]
fn a_damage_at_the_first_byte_leaves_nothing_to_read() {
    let (mut harness, p, _) = filled();
    harness.flip(p, 0);
    harness.kill_and_restart();
    let view = harness.published(p);
    assert_eq!(bounds(&view), Err(Refusal::KafkaStorageError));
    assert_eq!(bounds_at(&view, 0, ReadUncommitted), Err(Refusal::KafkaStorageError));
    assert!(harness.read(p, false).is_empty());
}

#[test]
fn damage_found_while_serving_hides_only_later_records() {
    use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
    let (mut harness, p, _) = filled();
    assert_eq!(harness.high_watermark(p), 9);
    harness.flip(p, 7);
    let dir = format!("{}/", harness.log_dir(p).display());
    harness.disk.faults().add(DiskFaultRule::once(Operation::Write, &dir, DiskFault::NoSpace));
    assert_eq!(harness.plain("x", p), Err(Refusal::KafkaStorageError));
    check(&harness, p, 7, 5, 2);
}

#[test]
fn nothing_is_salvaged_if_the_rows_are_older_than_the_log() {
    let (mut harness, p, _) = filled();
    harness.flip(p, 6);
    // Set the incarnation back, so that the log's leader epoch is in the future.
    harness.incarnation = -2;
    harness.kill_and_restart();
    assert_eq!(harness.published(p).high_watermark, -1);
    let why = harness.parts[&p].lifecycle.damage().unwrap().to_string();
    assert!(why.contains("nothing of it is served"), "{why}");
}

/// Aborted transactions in several segments, four of them since the last snapshot, and one record that is not.
pub(super) fn aborting() -> (Harness, PartitionId) {
    let (mut harness, p, _, a) = ready(small());
    for sequence in 0..8 {
        if sequence == 4 {
            harness.close(p);
        }
        harness.add("a", a, &[p]);
        harness.produce("a", (a, sequence), p);
        assert_eq!(harness.end("a", a, Outcome::Abort), Ok(()));
    }
    assert!(harness.plain("committed", p).is_ok());
    (harness, p)
}

#[test]
fn a_reload_on_a_full_disk_exposes_no_aborted_records_t_513() {
    use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
    let (mut harness, p) = aborting();
    harness.disk.faults().add(DiskFaultRule::always(Operation::Create, ".snapshot", DiskFault::NoSpace));
    harness.close(p);
    harness.disk.faults().clear();
    harness.disk.faults().add(DiskFaultRule::always(Operation::Write, ".log", DiskFault::NoSpace));
    assert!(harness.plain("x", p).is_err());
    let then = ReadableLog::of(p, Arc::clone(&harness.parts[&p].shared));
    for after in 0..4 {
        harness
            .disk
            .faults()
            .add(DiskFaultRule { after, ..DiskFaultRule::always(Operation::Create, ".txnindex", DiskFault::NoSpace) });
        assert!(harness.plain("x", p).is_err());
        assert_eq!(harness.read_committed(p).len(), 1);
        for from in [0, 2, 4] {
            assert_eq!(harness.committed_span(p, from, from + 2).len(), 0, "from {from}");
        }
    }
    assert!(then.is_replaced(), "a reader of the old files gets a retriable error");
    harness.disk.faults().clear();
    harness.advance(60_000);
    assert!(harness.plain("x", p).is_ok());
    assert_eq!(harness.read_committed(p).len(), 2);
}

#[test]
fn a_read_during_a_quarantine_gets_a_retriable_error_t_513() {
    use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
    let (mut harness, p, _) = filled();
    let shared = Arc::clone(&harness.parts[&p].shared);
    let then = ReadableLog::of(p, Arc::clone(&shared));
    assert!(!then.is_replaced() && then.published.last_stable > 3);
    // The marker of what b wrote at offset 2 is where the damage is.
    harness.flip(p, 3);
    let dir = format!("{}/", harness.log_dir(p).display());
    harness.disk.faults().add(DiskFaultRule::once(Operation::Write, &dir, DiskFault::NoSpace));
    assert_eq!(harness.plain("x", p), Err(Refusal::KafkaStorageError));
    assert_eq!(harness.published(p).last_stable, 2);
    let aborted = |reader: &LogReader| reader.aborted(2, 3, ReadMode::Block).unwrap().unwrap().len();
    assert_eq!(aborted(&shared.reader().unwrap()), 0, "nothing of the damage is known");
    assert_eq!(aborted(&then.reader().unwrap()), 1, "the files of the view that was taken");
    assert!(then.is_replaced());
    let now = ReadableLog::of(p, shared);
    assert!(!now.is_replaced() && now.published == harness.published(p));
}
