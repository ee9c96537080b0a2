//! Power cuts, disk errors and topic deletion while the log start moves.

use std::path::Path;

use oncelog_config::Durability;
use oncelog_engine::dice::seeds;
use oncelog_engine::log::segments::FileKind;
use oncelog_engine::{Outcome, PartitionId, Refusal, SortedSet, TopicId};
use oncelog_store::disk::Disk;
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
use oncelog_store::mem_disk::PowerCut;

use super::ordering::ready;
use super::retention::{ALL_OLD, small};
use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::harness::store::DbMode;
use crate::owners::partition::published::Availability;

/// Checks that the log has the old start or the new one, all records from there on, and the producer's sequence.
fn check_after_a_crash(harness: &mut Harness, p: PartitionId, what: &str) {
    harness.load(p);
    assert_eq!(harness.published(p).availability, Availability::Open, "C-76 {what}: no damage: {:#?}", harness.tail());
    let log_start = harness.log_start(p);
    // The active segment begins at 8. It stays if the disk is too full for a new one.
    assert!([0, 8, 10].contains(&log_start), "{what}: {log_start}");
    assert_eq!(harness.offsets(p), (log_start..10).collect::<Vec<_>>(), "{what}");
    harness.check_files(p, &format!("C-76 {what}"));
    assert_eq!(harness.idempotent(7, p), Ok(7), "C-64 {what}");
    harness.retain(p, ALL_OLD);
    harness.run_until_idle();
    assert_eq!((harness.log_start(p), harness.offsets(p)), (10, vec![]), "{what}");
    harness.check_files(p, what);
    assert_eq!(harness.idempotent(7, p), Ok(7), "C-64 {what}");
    assert_eq!(harness.idempotent(10, p), Ok(10), "{what}");
}

#[test]
fn a_crash_between_any_two_steps_loses_nothing_and_damages_nothing() {
    let cuts = [PowerCut::LoseAll, PowerCut::LoseNothing].into_iter().chain(seeds(12).map(PowerCut::Seed));
    let mut moved = SortedSet::new();
    for cut in cuts {
        for steps in 0..9 {
            for extra in [0, usize::MAX] {
                let (mut harness, p, ..) = ready(small());
                harness.fill(p, 10);
                harness.retain(p, ALL_OLD);
                for _ in 0..steps {
                    harness.step_anything();
                }
                let shown = harness.log_start(p);
                harness.cut_and_restart(cut, extra);
                harness.load(p);
                assert!(harness.log_start(p) >= shown, "what was shown is on disk");
                moved.insert((steps, harness.log_start(p)));
                check_after_a_crash(&mut harness, p, &format!("{cut:?} after {steps} steps, commits kept {extra}"));
            }
        }
    }
    assert!(moved.contains(&(0, 0)) && moved.contains(&(8, 10)), "{moved:?}");
}

#[test]
fn a_fault_at_any_write_of_it_loses_nothing_and_damages_nothing() {
    let operations = [Operation::Write, Operation::Sync, Operation::Create, Operation::Rename, Operation::Remove];
    let mut broke = 0;
    for (operation, fault) in
        operations.iter().flat_map(|o| [DiskFault::NoSpace, DiskFault::Io].map(|fault| (*o, fault)))
    {
        for after in 0..12 {
            let (mut harness, p, ..) = ready(small());
            harness.fill(p, 10);
            let dir = harness.log_dir(p).display().to_string();
            harness.disk.faults().add(DiskFaultRule { after, ..DiskFaultRule::once(operation, &dir, fault) });
            harness.retain(p, ALL_OLD);
            harness.run_until_idle();
            let what = format!("{fault:?} at {operation:?} {after}");
            if harness.broken.is_some() {
                broke += 1;
                assert!(fault == DiskFault::Io || operation == Operation::Sync, "{what}");
            } else {
                harness.disk.faults().clear();
                assert_eq!(harness.idempotent(7, p), Ok(7), "C-64 {what}");
                assert_eq!(harness.published(p).availability, Availability::Open, "{what}");
            }
            harness.cut_and_restart(if after % 2 == 0 { PowerCut::LoseAll } else { PowerCut::LoseNothing }, 0);
            check_after_a_crash(&mut harness, p, &what);
        }
    }
    assert!(broke > 3, "{broke}");
}

#[test]
fn repeated_sweeps_move_the_log_start_once() {
    let (mut harness, p, ..) = ready(small());
    harness.fill(p, 10);
    for _ in 0..5 {
        harness.retain(p, ALL_OLD);
        harness.turn_part(p);
        harness.retain(p, ALL_OLD);
    }
    harness.run_until_idle();
    let moves = harness.trace.iter().filter(|line| line.starts_with("to coordinator MoveLogStart")).count();
    assert_eq!((moves, harness.log_start(p)), (1, 10));
    assert_eq!(harness.idempotent(10, p), Ok(10));
    harness.advance(1_000);
    harness.retain(p, ALL_OLD);
    harness.run_until_idle();
    assert_eq!(harness.log_start(p), 11, "a later sweep works again");
    // The log start is at the end of the active segment, which is deleted only now.
    assert_eq!(harness.idempotent(11, p), Ok(11));
    assert_eq!(harness.delete_records(p, -1), Ok(12));
    harness.advance(1_000);
    harness.retain(p, ALL_OLD);
    harness.run_until_idle();
    assert_eq!(harness.bases(p, |kind| kind == FileKind::Log), SortedSet::from([12]));
    harness.check_files(p, "in the end");
}

#[test]
fn a_row_that_hits_a_full_disk_moves_nothing() {
    let (mut harness, p, ..) = ready(small());
    harness.fill(p, 10);
    let files = harness.bases(p, |kind| kind == FileKind::Log);
    harness.fake().set(DbMode::Full);
    harness.retain(p, ALL_OLD);
    harness.run_until_idle();
    assert_eq!(harness.delete_records(p, 8), Err(Refusal::KafkaStorageError));
    assert_eq!((harness.log_start(p), harness.stored_log_start(p)), (0, 0));
    assert!(harness.bases(p, |kind| kind == FileKind::Log).is_superset(&files));
    harness.fake().set(DbMode::Healthy);
    assert_eq!(harness.delete_records(p, 8), Ok(8));
    harness.retain(p, ALL_OLD);
    harness.run_until_idle();
    assert_eq!(harness.log_start(p), 10);
    harness.check_files(p, "with free space");
}

#[test]
fn a_turn_that_hits_a_full_disk_moves_nothing() {
    let (mut harness, p, ..) = ready(small());
    harness.fill(p, 10);
    let requested = harness.send_delete_records(p, 8);
    let refused = harness.send_idempotent(10, p);
    let dir = harness.log_dir(p).display().to_string();
    harness.disk.faults().add(DiskFaultRule::once(Operation::Write, &dir, DiskFault::NoSpace));
    harness.run_until_idle();
    assert_eq!(harness.produced(refused), Err(Refusal::KafkaStorageError));
    assert_eq!(harness.log_started(requested), Err(Refusal::KafkaStorageError), "its snapshot included the batch");
    assert_eq!((harness.log_start(p), harness.offsets(p).len()), (0, 10));
    assert_eq!(harness.idempotent(10, p), Ok(10), "the sequence is free");
    assert_eq!(harness.delete_records(p, 8), Ok(8));
    assert_eq!(harness.offsets(p), (8..11).collect::<Vec<_>>());
}

#[test]
fn a_topic_deleted_during_a_trim_leaves_no_files() {
    for steps in 0..9 {
        let mut harness = Harness::new(small());
        let p = harness.topic("t", 1)[0];
        harness.fill(p, 10);
        harness.retain(p, ALL_OLD);
        let requested = harness.send_delete_records(p, 9);
        for _ in 0..steps {
            harness.step_anything();
        }
        harness.send_delete("t");
        // A recreated topic reuses the directory, and the old topic's remaining steps must not touch it.
        let again = harness.topic_as(TopicId([9; 16]), "t", 1)[0];
        harness.fill(again, 10);
        harness.run_until_idle();
        assert!(harness.broken.is_none(), "C-76 after {steps} steps: {:?}", harness.broken);
        let answered = harness.log_started(requested);
        assert!([Ok(9), Ok(10), Err(Refusal::UnknownTopicOrPartition)].contains(&answered), "{steps}: {answered:?}");
        assert_eq!(harness.offsets(again), (0..10).collect::<Vec<_>>(), "C-76 after {steps} steps");
        harness.kill_and_restart();
        harness.load(again);
        assert_eq!(harness.offsets(again), (0..10).collect::<Vec<_>>(), "C-76 after {steps} steps");
        let left = harness.disk.list(Path::new("")).unwrap();
        assert_eq!(left, ["journal-0", "journal-1", "t-0", "this-boot"], "C-76: no files of the old one");
    }
}

/// A log start inside the last segment needs no snapshot. After a roll that segment can be wholly below the start, but
/// it must stay until a snapshot covers its producers.
#[test]
fn a_segment_below_the_log_start_stays_until_a_snapshot_covers_its_producers() {
    for early in [false, true] {
        let (mut harness, p, ..) = ready(small());
        assert_eq!(harness.idempotent(0, p), Ok(0));
        harness.send_plain("fills the segment", p);
        harness.run_until_idle();
        let to = harness.send_delete_records(p, 2);
        if early {
            harness.turn_part(p);
        } else {
            harness.run_until_idle();
        }
        // Another segment, before or after the start has been stored.
        for n in 0..6 {
            harness.send_plain(&format!("plain {n}"), p);
            harness.turn_part(p);
        }
        harness.run_until_idle();
        assert_eq!(harness.log_started(to), Ok(2));
        assert!(harness.bases(p, |kind| kind == FileKind::Log).contains(&2), "the next segment begins at the start");
        for life in 0..2 {
            assert_eq!(harness.idempotent(0, p), Ok(0), "C-64: a duplicate, life {life}, early {early}");
            assert_eq!(harness.idempotent(2, p), Err(Refusal::OutOfOrderSequence), "C-64 life {life}, early {early}");
            harness.cut_and_restart(PowerCut::LoseAll, usize::MAX);
            harness.load(p);
            assert_eq!(harness.log_start(p), 2);
        }
        assert_eq!(harness.idempotent(1, p), Ok(8), "C-64: and it goes on, early {early}");
    }
}

/// Readers can see more than is flushed in the log's file. A log start stored above the flushed end would exceed the
/// log end after a power cut, and the log would count as damaged or refuse all writes.
#[test]
fn a_log_start_is_not_stored_above_what_is_on_disk() {
    let (mut harness, p, ..) = ready(HarnessOptions { durability: Durability::Relaxed, ..HarnessOptions::default() });
    for n in 0..3 {
        assert_eq!(harness.plain(&format!("{n}"), p), Ok(n));
    }
    assert_eq!(harness.delete_records(p, -1), Ok(3));
    harness.cut_and_restart(PowerCut::LoseAll, usize::MAX);
    harness.load(p);
    assert_eq!((harness.log_start(p), harness.high_watermark(p)), (3, 3), "relaxed");
    assert_eq!(harness.plain("after", p), Ok(3), "relaxed");

    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    harness.send_end("a", a, Outcome::Commit);
    harness.run_until_idle();
    assert_eq!(harness.delete_records(p, -1), Ok(2), "both batches are on disk only in the journal");
    harness.cut_and_restart(PowerCut::LoseAll, usize::MAX);
    harness.load(p);
    assert_eq!(harness.published(p).availability, Availability::Open);
    assert_eq!((harness.log_start(p), harness.plain("after", p)), (2, Ok(2)));
}
