//! Repairs of compacted logs, with lists of their gaps and, as earlier releases wrote them, without.

use std::path::PathBuf;

use oncelog_engine::SortedSet;

use super::*;
use crate::disk::Disk;
use crate::log::repair::{self, LossPolicy, RepairInputs, RepairKind};

/// Returns a log with thinned batches, gaps and markers, and its files from before the last compaction.
fn compacted(has_lists: bool) -> (Compacted, MemDisk) {
    let mut acts = Vec::new();
    for round in 0..14_u8 {
        let producer = (round % 3 > 0).then_some(i64::from(round % 3));
        let records = vec![(1 + round % 4, true), (if round % 2 == 0 { 13 + round * 6 } else { 7 }, round != 8)];
        acts.extend([Act::Write(producer, i16::from(round % 5), records), Act::Write(None, 0, vec![(2, true)])]);
        acts.extend(producer.map(|id| Act::End(id, if round % 4 == 1 { Outcome::Abort } else { Outcome::Commit })));
        acts.extend((round % 4 == 3).then_some(Act::Roll));
        acts.extend((round == 5).then_some(Act::Restart(true)));
    }
    let mut log = Compacted::after(&acts);
    log.settings.segment_bytes = 600;
    log.rig.write_recovery_point();
    let before = log.rig.disk.killed();
    log.play(&Act::Compact(1 << 16));
    for path in files(&log.rig.disk, ".gaps").into_keys().filter(|_| !has_lists) {
        log.rig.disk.remove(&path).unwrap();
    }
    (log, before)
}

fn files(disk: &MemDisk, suffix: &str) -> SortedMap<PathBuf, Vec<u8>> {
    let paths = names(disk).into_iter().filter(|name| name.ends_with(suffix)).map(|name| Path::new(DIR).join(name));
    paths.map(|path| (path.clone(), disk.content(&path).unwrap())).collect()
}

/// Repairs a copy of `disk`, checks that consumers get all but the lost offsets, and returns the copy and those offsets.
fn repaired(log: &Compacted, disk: &MemDisk, backup: Option<&MemDisk>, case: &str) -> (MemDisk, Vec<Offset>) {
    let (copy, dir) = (disk.killed(), Path::new(DIR));
    let (disk, backup) = (Arc::new(copy.clone()) as _, backup.map(|backup| Arc::new(backup.killed()) as _));
    let (point, tail, backup) = (log.rig.point, CrashTail::MayBeTorn, backup.as_ref().map(|backup| (backup, dir)));
    let starts = Incarnations::up_to(log.rig.epoch);
    let facts = LogFacts { point, log_start: 0, clean: true, proven_end: 0, tail, starts: &starts };
    let (decided, ongoing, chosen) = (Vec::new(), SortedSet::new(), SortedMap::new());
    let state = RepairInputs { topic: TOPIC, facts, is_transactional: true, decided, ongoing, chosen };
    let plan = repair::plan(&disk, dir, &state, backup).unwrap();
    let case = format!("{case}: {:?}", plan.mends);
    assert!(plan.is_complete(LossPolicy::Accept), "{case}");
    let damaged: Vec<PathBuf> = log.damage(&copy).into_iter().map(|finding| finding.path).collect();
    let point = plan.apply(&disk, dir, &state, backup, &damaged).unwrap();
    let (opened, _, state) = open(&copy, LogFacts { point, ..facts }).unwrap();
    assert_eq!(opened.next_offset(), log.rig.log.next_offset(), "{case}");
    let after = Compacted { rig: Rig { log: opened, state, point, ..Rig::new() }, model: Vec::new(), ..*log };
    assert_eq!(after.damage(&copy), [], "{case}");
    let lost = plan.mends.iter().filter(|mend| matches!(mend.kind, RepairKind::Lost(_)));
    let lost: Vec<Offset> = lost.flat_map(|mend| mend.offsets.clone()).collect();
    let (gone, left): (Vec<Seen>, _) = log.expected().into_iter().partition(|seen| lost.contains(&seen.offset));
    assert_eq!(after.consume(0, usize::MAX), left, "{case}");
    (copy, gone.into_iter().map(|seen| seen.offset).collect())
}

/// Flips a bit of `batch`, which is at `start` in the file, and repairs it in both ways. Returns whether it was noticed.
fn flip_and_repair(log: &Compacted, before: &MemDisk, (path, start): (&Path, usize), batch: &[u8], bit: usize) -> bool {
    let is_unlisted_offset = bit < 64 && files(&log.rig.disk, ".gaps").is_empty();
    let (disk, case) = (log.rig.disk.killed(), format!("{path:?} at {start}, bit {bit}, {is_unlisted_offset}"));
    disk.damage(path, |bytes| bytes[start + bit / 8] ^= 1 << (bit % 8)).unwrap();
    // Without a list, a batch that has moved within a gap looks like a damaged index at most.
    let is_index = |finding: &FileFinding| finding.path.to_string_lossy().ends_with("index");
    if log.damage(&disk).iter().all(is_index) {
        assert!(is_unlisted_offset, "verify finds nothing: {case}");
        return false;
    }
    let (_, lost) = repaired(log, &disk, None, &case);
    let own: Vec<Offset> = records_of(batch).iter().map(|seen| seen.offset).collect();
    assert!(lost.iter().all(|it| own.contains(it)) || is_unlisted_offset, "{lost:?}: {case}");
    let backup = if bit.is_multiple_of(2) && !is_unlisted_offset { before } else { &log.rig.disk };
    assert!(files(&repaired(log, &disk, Some(backup), &case).0, ".log") == files(&log.rig.disk, ".log"), "{case}");
    true
}

#[test]
fn a_flipped_bit_costs_one_batch_at_most_and_none_with_a_backup_of_before_or_after_compaction() {
    let step = if std::env::var_os("REPAIR_SEEDS").is_some() { 1 } else { 61 };
    for has_lists in [true, false] {
        let ((log, before), mut found) = (compacted(has_lists), 0);
        for (path, bytes) in files(&log.rig.disk, ".log") {
            let mut start = 0;
            for batch in split(&bytes) {
                // The low bits of a base offset are those that can move a batch within a gap.
                let bits = (start % step..batch.len() * 8).step_by(step).chain(56..60);
                found += bits.filter(|bit| flip_and_repair(&log, &before, (&path, start), &batch, *bit)).count();
                start += batch.len();
            }
        }
        assert!(found > 150, "{found}");
    }
}

#[test]
fn a_backup_from_before_compaction_brings_back_no_removed_record() {
    for has_lists in [true, false] {
        let (log, before) = compacted(has_lists);
        let sound = files(&log.rig.disk, ".log");
        assert!(sound.len() > 2);
        for (path, is_missing) in sound.keys().rev().skip(1).flat_map(|path| [(path, true), (path, false)]) {
            let (disk, case) = (log.rig.disk.killed(), format!("{has_lists}, {path:?}, {is_missing}"));
            if is_missing { disk.remove(path) } else { disk.damage(path, |bytes| bytes[20..].fill(0)) }.unwrap();
            assert!(!repaired(&log, &disk, Some(&before), &case).1.is_empty(), "{case}");
            assert_eq!(files(&repaired(&log, &disk, Some(&log.rig.disk), &case).0, ".log"), sound, "{case}");
        }
    }
}

#[test]
fn gaps_are_no_damage_when_the_files_that_tell_of_them_are() {
    for (has_lists, suffix) in [(true, ".gaps"), (true, PROGRESS_FILE), (false, PROGRESS_FILE)] {
        let (log, before) = compacted(has_lists);
        let (disk, path) = (log.rig.disk.killed(), files(&log.rig.disk, suffix).into_keys().next().unwrap());
        disk.damage(&path, |bytes| bytes[3] ^= 1).unwrap();
        assert_ne!(log.damage(&disk), []);
        assert_eq!(files(&repaired(&log, &disk, Some(&before), suffix).0, ".log"), files(&log.rig.disk, ".log"));
    }
}
