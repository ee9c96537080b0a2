use super::*;
use crate::faults::{DiskFault, DiskFaultRule, Operation};
use crate::mem_disk::PowerCut;

/// The new recovery point is never stored, so the previous one must still work.
fn write_unstored_point(rig: &mut Rig) {
    let stored = rig.point;
    rig.write_recovery_point();
    rig.point = stored;
}

/// The power fails in the middle of a recovery point.
fn fail_recovery_point(rig: &mut Rig, seed: u64) {
    rig.sync();
    let after = u32::try_from(seed / 3 % 9).unwrap();
    rig.disk.faults().add(DiskFaultRule { after, ..DiskFaultRule::once(Operation::Sync, "", DiskFault::Io) });
    let snapshot = rig.state.0.snapshot();
    if let Ok(point) = rig.log.write_recovery_point(&snapshot, rig.log.next_offset()) {
        rig.point = point;
    }
}

/// Uses a log until a power cut and checks what recovery finds.
fn live_and_crash(seed: u64) {
    let mut rig = Rig::new();
    let steps = seed % 7 + 3;
    for step in 0..steps {
        busy(&mut rig, 15, seed * 31 + step);
        match (seed + step * 5) % 6 {
            0 => rig.write_recovery_point(),
            1 | 2 => rig.sync(),
            3 => write_unstored_point(&mut rig),
            _ => {}
        }
    }
    if seed.is_multiple_of(3) {
        fail_recovery_point(&mut rig, seed);
    }
    let synced = rig.log.synced_offset();
    let cut = match seed % 10 {
        0 => PowerCut::LoseAll,
        1 => PowerCut::LoseNothing,
        _ => PowerCut::Seed(seed),
    };
    let disk = rig.disk.crash(cut);
    let (log, opened, state) = match rig.reopened(&disk, synced) {
        Ok(found) => found,
        Err(error) => panic!("seed {seed}: {error}"),
    };
    let end = opened.next_offset;
    assert!(end >= synced, "durable data was lost, seed {seed}: {end} < {synced}");
    let kept: Vec<_> =
        rig.batches.iter().take_while(|batch| BatchHeader::read(batch).unwrap().base_offset < end).cloned().collect();
    assert_eq!(split(&read_all(&log.reader(), end)), kept, "seed {seed}");
    let mut right = State::new();
    let aborted: Vec<_> =
        kept.iter().filter_map(|batch| right.batch(&BatchHeader::read(batch).unwrap(), Some(batch))).collect();
    assert_eq!(state.0.snapshot(), right.0.snapshot(), "seed {seed}");
    for from in (0..end).step_by(11) {
        let list = log.reader().aborted(from, end, ReadMode::Block).unwrap().unwrap();
        assert_eq!(list, aborted_oracle(&aborted, from, end), "T-513, seed {seed}, from {from}");
    }
    live_on(Rig { state: right, batches: kept, aborted, epoch: 2, ..rig }, &disk, seed);
}

/// A second power cut loses nothing that recovery accepted, and the log remains usable.
fn live_on(rig: Rig, disk: &MemDisk, seed: u64) {
    let disk = disk.crash(PowerCut::Seed(seed + 1));
    let end = rig.batches.last().map_or(0, |batch| BatchHeader::read(batch).unwrap().next_offset());
    let (log, again, _) = rig.reopened(&disk, end).unwrap();
    assert_eq!(again.next_offset, end, "seed {seed}");
    let mut rig = Rig { disk, log, ..rig };
    busy(&mut rig, 30, seed + 7);
    rig.write_recovery_point();
    let end = rig.log.next_offset();
    assert_eq!(split(&read_all(&rig.log.reader(), end)), rig.batches, "seed {seed}");
    let (log, ..) = rig.reopened(&rig.disk.crash(PowerCut::LoseAll), end).unwrap();
    assert_eq!(split(&read_all(&log.reader(), end)), rig.batches, "seed {seed}");
    let list = log.reader().aborted(0, end, ReadMode::Block).unwrap().unwrap();
    assert_eq!(list, aborted_oracle(&rig.aborted, 0, end), "seed {seed}");
}

/// C-72, and C-76 for the roll. The segments are so small that many power cuts hit a roll.
#[test]
fn nothing_synced_is_lost() {
    for seed in seeds(100) {
        live_and_crash(seed);
    }
}
