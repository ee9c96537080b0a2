use oncelog_engine::log::scan::TailVerdict;

use super::*;
use crate::disk::Disk;

type Change<'a> = &'a dyn Fn(&mut Vec<u8>);

fn last_log(rig: &Rig) -> String {
    format!("{DIR}/{:020}.log", rig.log.extents().last().unwrap().base)
}

/// A log with a recovery point in the middle and its last batch in the active segment, all of it on the disk.
fn grown(seed: u64) -> Rig {
    let mut rig = Rig::new();
    busy(&mut rig, 60, seed);
    rig.write_recovery_point();
    busy(&mut rig, 40, seed + 1);
    rig.sync();
    rig
}

/// Checks that recovery keeps all but the last batch.
fn check_cut(rig: &Rig, disk: &MemDisk, what: &str) {
    let kept = &rig.batches[..rig.batches.len() - 1];
    let end = BatchHeader::read(&rig.batches[kept.len()]).unwrap().base_offset;
    let (log, opened, _) = rig.reopened(disk, 0).unwrap();
    assert_eq!(opened.next_offset, end, "{what}");
    assert_eq!(read_all(&log.reader(), end), kept.concat(), "{what}");
    assert!(!opened.cache_kept);
    let (_, again, _) = rig.reopened(disk, 0).unwrap();
    assert_eq!((again.next_offset, again.torn), (end, None), "{what}");
}

#[test]
fn a_torn_tail_at_every_cut() {
    let rig = grown(3);
    let path = last_log(&rig);
    let whole = rig.disk.content(Path::new(&path)).unwrap();
    let last = rig.batches.last().unwrap();
    let end = BatchHeader::read(last).unwrap().base_offset;
    for missing in 1..=last.len() {
        let disk = rig.disk.crash(crate::mem_disk::PowerCut::LoseNothing);
        disk.damage(Path::new(&path), |bytes| bytes.truncate(whole.len() - missing)).unwrap();
        let (_, opened, _) = rig.reopened(&disk, 0).unwrap();
        assert_eq!(opened.next_offset, end);
        match opened.torn {
            None => assert_eq!(missing, last.len()),
            Some(torn) => {
                assert_eq!((torn.verdict, torn.bytes), (TailVerdict::TornTail, (last.len() - missing) as u64));
                let kept = disk.content(&torn.kept.unwrap()).unwrap();
                assert_eq!(kept, last[..last.len() - missing]);
            }
        }
        check_cut(&rig, &disk, &format!("{missing} bytes missing"));
        let disk = rig.disk.crash(crate::mem_disk::PowerCut::LoseNothing);
        disk.damage(Path::new(&path), |bytes| bytes.truncate(whole.len() - missing)).unwrap();
        let error = rig.reopened(&disk, end + 1).err().unwrap();
        assert!(
            matches!(&error, StoreError::Damaged(damage) if damage.why.contains(&path) && damage.why.contains("byte")),
            "{error}"
        );
        assert_eq!(disk.size(Path::new(&path)).unwrap(), (whole.len() - missing) as u64, "never cut");
    }
}

#[test]
fn every_flipped_bit_of_the_last_batch() {
    let rig = grown(4);
    let path = last_log(&rig);
    let last = rig.batches.last().unwrap();
    let start = rig.disk.content(Path::new(&path)).unwrap().len() - last.len();
    for bit in 0..last.len() * 8 {
        let disk = rig.disk.crash(crate::mem_disk::PowerCut::LoseNothing);
        disk.damage(Path::new(&path), |bytes| bytes[start + bit / 8] ^= 1 << (bit % 8)).unwrap();
        // A flip that raises the leader epoch cannot be detected.
        if (12..16).contains(&(bit / 8)) && bit / 8 * 8 + 7 - bit % 8 != 15 * 8 + 7 {
            continue;
        }
        check_cut(&rig, &disk, &format!("bit {bit}"));
    }
}

#[test]
fn a_hole_is_truncated_and_reported() {
    let mut rig = Rig::new();
    for _ in 0..6 {
        rig.append_data(1, 100, None);
    }
    rig.sync();
    let size = rig.batches[0].len();
    rig.disk.damage(Path::new(&last_log(&rig)), |bytes| bytes[2 * size..3 * size].fill(0)).unwrap();
    let (log, opened, _) = rig.reopened(&rig.disk, 2).unwrap();
    let torn = opened.torn.unwrap();
    assert_eq!((torn.verdict, torn.position, opened.next_offset), (TailVerdict::Hole, 2 * size as u64, 2));
    assert_eq!(read_all(&log.reader(), 2), rig.batches[..2].concat());
}

#[test]
fn losing_durable_data_is_damage() {
    let rig = grown(5);
    let point = rig.point.unwrap();
    let point_log = format!("{DIR}/{:020}.log", point.active_base);
    let first_sealed = rig.log.extents().iter().find(|s| s.base > point.active_base).unwrap().base;
    let sealed = format!("{DIR}/{first_sealed:020}.log");
    let cases: [(&str, &str, Change<'_>); 3] = [
        ("below the synced position", &point_log, &|bytes| {
            bytes.truncate(usize::try_from(point.synced_pos).unwrap() - 1)
        }),
        ("in a sealed segment", &sealed, &|bytes| bytes[100] ^= 1),
        ("at the end of a sealed segment", &sealed, &|bytes| bytes.truncate(bytes.len() - 1)),
    ];
    for (what, path, change) in cases {
        let disk = rig.disk.crash(crate::mem_disk::PowerCut::LoseNothing);
        disk.damage(Path::new(path), change).unwrap();
        let error = rig.reopened(&disk, 0).err();
        assert!(matches!(&error, Some(StoreError::Damaged(damage)) if damage.why.contains(path)), "{what}: {error:?}");
    }
    let disk = rig.disk.crash(crate::mem_disk::PowerCut::LoseNothing);
    disk.remove(Path::new(&sealed)).unwrap();
    assert!(matches!(rig.reopened(&disk, 0), Err(StoreError::Damaged(_))), "a segment is missing");
    disk.remove(Path::new(&point_log)).unwrap();
    assert!(matches!(rig.reopened(&disk, 0), Err(StoreError::Damaged(_))), "the point's segment is missing");
}

#[test]
fn a_snapshot_that_is_not_valid_costs_a_longer_replay_only() {
    let mut rig = grown(6);
    rig.write_recovery_point();
    let whole = rig.state.0.snapshot();
    for spoiled in [1, 2] {
        let disk = rig.disk.crash(crate::mem_disk::PowerCut::LoseNothing);
        let snapshots: Vec<String> =
            disk.list(Path::new(DIR)).unwrap().into_iter().filter(|name| name.ends_with(".snapshot")).collect();
        assert_eq!(snapshots.len(), 2);
        for name in snapshots.iter().rev().take(spoiled) {
            disk.damage(&Path::new(DIR).join(name), |bytes| bytes.push(0)).unwrap();
        }
        let (log, opened, state) = rig.reopened(&disk, 0).unwrap();
        assert_eq!(opened.rejected_snapshots, u32::try_from(spoiled).unwrap(), "T-713");
        assert_eq!(state.0.snapshot(), whole, "T-714");
        let end = log.next_offset();
        let list = log.reader().aborted(0, end, ReadMode::Block).unwrap().unwrap();
        assert_eq!(list, aborted_oracle(&rig.aborted, 0, end), "T-715");
    }
}

#[test]
fn recovery_does_not_trust_the_page_cache() {
    use crate::faults::{DiskFault, DiskFaultRule, Operation};
    let mut rig = Rig::new();
    rig.append_data(1, 1000, None);
    rig.sync();
    rig.append_data(1, 1000, None);
    let job = rig.log.take_unsynced().unwrap();
    rig.disk.faults().add(DiskFaultRule::once(Operation::Sync, ".log", DiskFault::Io));
    assert!(job.run().is_err());
    // Only the process restarts, so the page cache still returns what was written.
    let (log, opened, _) = rig.reopened(&rig.disk, 1).unwrap();
    assert_eq!(opened.next_offset, 1);
    assert_eq!(read_all(&log.reader(), 1), rig.batches[0]);
}

/// The checksum does not cover the leader epoch. An unknown epoch is a torn tail unless the next batch has one too. In
/// that case `meta.db` is older than the log, which the caller handles.
#[test]
fn one_batch_with_an_unknown_epoch_is_a_torn_tail_and_two_are_not() {
    for (epochs, kept) in
        [([1, 9], 1), ([9, 1], 0), ([9, 9], 2), ([3, 9], 2), ([9, 8], 0), ([1, 2], 2), ([2, 3], 1), ([1, 1], 2)]
    {
        let mut rig = Rig::new();
        rig.append_data(1, 10, None);
        rig.write_recovery_point();
        epochs.iter().for_each(|_| rig.append_data(1, 10, None));
        let size = rig.batches[0].len();
        rig.disk
            .damage(Path::new(&last_log(&rig)), |bytes| {
                for (at, epoch) in epochs.iter().enumerate() {
                    let from = (at + 1) * size + 12;
                    bytes[from..from + 4].copy_from_slice(&i32::to_be_bytes(*epoch));
                }
            })
            .unwrap();
        let starts = Incarnations::up_to(2);
        let facts = LogFacts {
            point: rig.point,
            log_start: 0,
            clean: false,
            proven_end: 1,
            tail: CrashTail::MayBeTorn,
            starts: &starts,
        };
        let (log, opened, _) = open(&rig.disk, facts).unwrap();
        assert_eq!((opened.next_offset, opened.torn.is_some()), (1 + kept, kept < 2), "{epochs:?}");
        let highest = epochs.iter().take(usize::try_from(kept).unwrap()).max().copied().unwrap_or(1);
        assert_eq!(log.leader_epoch(), Some(highest), "{epochs:?}");
    }
}
