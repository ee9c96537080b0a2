//! Interrupts compaction at every change that it makes to the disk, and lets other work meet a swap.

use super::*;
use crate::faults::{DiskFault, DiskFaultRule, Operation};
use crate::mem_disk::PowerCut;

/// A log that was compacted once, and whose next pass merges segments, drops aborted records and removes tombstones.
fn due() -> Compacted {
    let mut log =
        Compacted::after(&[history(4), vec![Act::Compact(1 << 16), Act::Wait(RETENTION_MS)], history(6)].concat());
    log.rig.write_recovery_point();
    log
}

fn table(records: &[Seen]) -> SortedMap<Option<Vec<u8>>, Option<Vec<u8>>> {
    let mut table: SortedMap<_, _> = records.iter().map(|seen| (seen.key.clone(), seen.value.clone())).collect();
    table.retain(|_, value| value.is_some());
    table
}

/// Checks a log whose compaction was interrupted, and completes that.
fn check_interrupted(mut log: Compacted, before: &[Seen], what: &str) {
    let seen = log.consume(0, usize::MAX);
    assert_eq!(table(&seen), table(before), "{what}");
    assert!(seen.iter().all(|record| before.contains(record)), "{what}");
    log.play(&Act::Compact(1 << 16));
    assert_eq!(log.consume(0, usize::MAX), log.expected(), "{what}");
    let left: Vec<_> =
        names(&log.rig.disk).into_iter().filter(|name| name.ends_with(".cleaned") || is_swap_file(name)).collect();
    assert_eq!(left, [""; 0], "{what}");
}

#[test]
fn a_kill_or_a_power_cut_at_any_step_loses_nothing() {
    let cut_seed = one_seed();
    let (start, mut overlaps) = (due(), 0);
    let before = start.consume(0, usize::MAX);
    for step in 1.. {
        let mut log = start.on_disk(start.rig.disk.killed());
        log.rig.disk.power().off_after(step);
        if log.compact(LIMITS).is_ok() && !log.rig.disk.power().is_off() {
            assert!(step > 40 && overlaps > 0, "{step} steps, {overlaps} with old and new segments side by side");
            return;
        }
        let disk = &log.rig.disk;
        let cuts = [PowerCut::LoseAll, PowerCut::Seed(cut_seed + step), PowerCut::Seed(cut_seed + step + 1000)]
            .map(|cut| disk.crash(cut));
        for (kind, disk) in cuts.into_iter().chain([disk.killed()]).enumerate() {
            let what = format!("step {step}, crash {kind}");
            assert_eq!(start.damage(&disk), [], "{what}");
            let segments = names(&disk).iter().filter(|name| name.ends_with(".log")).count();
            let reopened = start.on_disk(disk);
            overlaps += usize::from(reopened.rig.log.extents().len() < segments);
            // A power cut after the repair must not undo half of it.
            check_interrupted(start.on_disk(reopened.rig.disk.crash(PowerCut::Seed(cut_seed + step))), &before, &what);
        }
    }
}

#[test]
fn a_full_disk_at_any_step_only_stops_the_pass() {
    let start = due();
    let before = start.consume(0, usize::MAX);
    for operation in [Operation::Create, Operation::Write, Operation::Rename, Operation::Remove] {
        for after in 0.. {
            let mut log = start.on_disk(start.rig.disk.killed());
            log.rig
                .disk
                .faults()
                .add(DiskFaultRule { after, ..DiskFaultRule::always(operation, "", DiskFault::NoSpace) });
            match log.compact(LIMITS) {
                Ok(_) if after > 0 => break,
                Ok(_) => panic!("compaction never does {operation:?}"),
                Err(error) => assert!(matches!(error, StoreError::Full(_)), "{error}"),
            }
            log.rig.disk.faults().clear();
            check_interrupted(log, &before, &format!("{operation:?} {after}"));
        }
    }
}

#[test]
fn compaction_leaves_the_last_free_space_to_records() {
    let mut log = due();
    log.rig.disk.set_capacity(log.rig.disk.used_bytes() + 10_100);
    assert!(matches!(log.compact(PassLimits { low_free_bytes: 10_000, ..LIMITS }), Err(StoreError::Full(_))));
    assert!(log.compact(PassLimits { low_free_bytes: 20_000, ..LIMITS }).is_ok(), "records are refused already");
}

#[test]
fn a_change_is_refused_if_the_log_has_moved_on() {
    let mut log = due();
    let mut change = next_change(&mut log.pass(LIMITS).unwrap().unwrap()).unwrap().unwrap();
    assert!(!log.on_disk(log.rig.disk.killed()).rig.log.apply(&mut change).unwrap(), "the log was reopened");
    let second = log.rig.log.extents()[1].base;
    log.rig.log.drop_below(second);
    assert!(!log.rig.log.apply(&mut change).unwrap(), "retention has removed a segment");
    drop(change);
    assert!(!names(&log.rig.disk).iter().any(|name| name.ends_with(".cleaned")));
}

#[test]
fn a_read_that_a_swap_overlaps_is_repeated() {
    let mut log = due();
    let (reader, mut reads) = (log.rig.log.reader(), 0);
    let read = || {
        reads += 1;
        log.compact(LIMITS)
    };
    assert_eq!(reader.steady(ReadMode::NoWait, || usize::MAX, read).unwrap(), 0);
    assert_eq!(reads, 2);
}
