//! After a mere kill, only an incomplete last batch is a torn tail.

use super::*;
use crate::disk::Disk;
use crate::mem_disk::PowerCut;

const LOG: &str = "t-0/00000000000000000000.log";

/// A recovery point, then a transaction and a plain batch that are written but not flushed. Returns their position too.
fn killed() -> (Rig, usize) {
    let mut rig = Rig::new();
    rig.append_data(1, 10, None);
    rig.write_recovery_point();
    rig.epoch = 64;
    rig.append_data(2, 3, Some(7));
    let marker = rig.end(7, Outcome::Commit);
    rig.append(marker);
    rig.append_data(1, 9, None);
    let start = rig.batches[0].len();
    (rig, start)
}

/// Opens the log with a `meta.db` that knows the epochs up to 1, and 64.
fn reopen(rig: &Rig, disk: &MemDisk, tail: CrashTail) -> Result<LogOpenReport, StoreError> {
    let starts = Incarnations::up_to(2).at(64);
    let facts = LogFacts { point: rig.point, log_start: 0, clean: false, proven_end: 0, tail, starts: &starts };
    open(disk, facts).map(|(_, opened, _)| opened)
}

#[test]
fn every_flipped_bit_is_damage_and_stays_damage_after_a_power_cut() {
    let (mut rig, start) = killed();
    let whole = rig.batches.concat();
    let next = rig.data(1, 30, 0, None);
    // The kill may also have interrupted the next append.
    for unfinished in [0, 3, 70] {
        for bit in start * 8..whole.len() * 8 {
            let disk = rig.disk.killed();
            let mut damaged = [&whole[..], &next[..unfinished]].concat();
            damaged[bit / 8] ^= 1 << (bit % 8);
            disk.open(Path::new(LOG)).unwrap().write_at(&[std::io::IoSlice::new(&damaged)], 0).unwrap();
            let first = reopen(&rig, &disk, CrashTail::AsWritten);
            let disk = disk.crash(PowerCut::LoseAll);
            for found in [first, reopen(&rig, &disk, CrashTail::MayBeTorn)] {
                let is_damage = matches!(&found, Err(StoreError::Damaged(damage)) if damage.why.contains(LOG));
                // A lower unknown epoch changes no record, so after a power cut it is no reason to refuse them.
                let is_whole = found.as_ref().is_ok_and(|opened| opened.next_offset == rig.log.next_offset());
                let is_epoch = (start + 12..start + 16).contains(&(bit / 8));
                assert!(is_damage || is_epoch && is_whole, "bit {bit}, {unfinished} more bytes: {found:?}");
            }
            assert!(disk.content(Path::new(LOG)).unwrap().starts_with(&damaged[..whole.len()]), "bit {bit}");
        }
    }
}

#[test]
fn a_write_that_ends_anywhere_is_a_torn_tail() {
    let (rig, start) = killed();
    let whole = rig.batches.concat();
    for length in start..=whole.len() {
        let disk = rig.disk.killed();
        disk.open(Path::new(LOG)).unwrap().truncate(length as u64).unwrap();
        let kept =
            (1..=rig.batches.len()).map(|count| rig.batches[..count].concat()).rfind(|kept| kept.len() <= length);
        let opened = reopen(&rig, &disk, CrashTail::AsWritten).unwrap();
        assert_eq!(opened.torn.is_some(), kept.as_ref().unwrap().len() < length, "{length} bytes");
        assert_eq!(disk.content(Path::new(LOG)).ok(), kept, "{length} bytes");
    }
}

#[test]
fn an_unfinished_batch_that_carries_a_valid_one_is_a_torn_tail() {
    let (mut rig, _) = killed();
    let (mut outer, inner) = (rig.data(1, 500, 0, None), rig.data(1, 5, 0, None));
    outer[100..100 + inner.len()].copy_from_slice(&inner);
    rig.disk.damage(Path::new(LOG), |bytes| bytes.extend(&outer[..400])).unwrap();
    assert_eq!(reopen(&rig, &rig.disk, CrashTail::AsWritten).unwrap().torn.map(|torn| torn.bytes), Some(400));
}

#[test]
fn what_only_a_power_cut_can_leave_is_damage_after_a_kill() {
    type Change = fn(&mut Vec<u8>, usize);
    let changes: [(&str, Change); 5] = [
        ("zeros after the last batch", |bytes, _| bytes.extend([0; 512])),
        ("other bytes after it", |bytes, _| bytes.extend([7; 100])),
        ("zeros in place of a header", |bytes, start| bytes[start..start + 61].fill(0)),
        ("another length", |bytes, start| bytes[start + 8..start + 12].copy_from_slice(&[0, 9, 9, 9])),
        ("zeros at the end", |bytes, start| bytes[start + 70..].fill(0)),
    ];
    for (what, change) in changes {
        let (mut rig, start) = killed();
        rig.sync();
        rig.disk.damage(Path::new(LOG), |bytes| change(bytes, start)).unwrap();
        assert!(reopen(&rig, &rig.disk.killed(), CrashTail::MayBeTorn).unwrap().torn.is_some(), "{what}");
        assert!(matches!(reopen(&rig, &rig.disk, CrashTail::AsWritten), Err(StoreError::Damaged(_))), "{what}");
    }
}

#[test]
fn a_wrong_length_is_noticed_in_a_batch_that_is_longer_than_one_read() {
    for value_bytes in (0..16).map(|more| segment::WALK_BYTES - 60 + more).chain([3 * segment::WALK_BYTES]) {
        let (mut rig, _) = killed();
        let mut large = rig.data(1, value_bytes, 0, None);
        let next = BatchHeader::read(&large).unwrap().next_offset().to_be_bytes();
        large[8] ^= 1;
        rig.disk.damage(Path::new(LOG), |bytes| bytes.extend(large.iter().chain(&next).chain(&[0, 0]))).unwrap();
        assert!(matches!(reopen(&rig, &rig.disk, CrashTail::AsWritten), Err(StoreError::Damaged(_))), "{value_bytes}");
    }
}
