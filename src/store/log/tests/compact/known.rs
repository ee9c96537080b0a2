//! Small logs whose batches after compaction are known.

use oncelog_engine::Outcome::{Abort, Commit};

use super::Act::{End, Roll, Wait};
use super::*;

const PASS: Act = Act::Compact(1 << 16);
const EXPIRE: Act = Wait(RETENTION_MS);

fn put(key: u8) -> Act {
    Act::Write(None, 0, vec![(key, true)])
}

fn txn(producer: i64, key: u8) -> Act {
    Act::Write(Some(producer), 0, vec![(key, true)])
}

/// Describes each batch by its base offset, its record count or its marker, and `h` for a delete horizon.
fn outline(log: &Compacted) -> String {
    let describe = |batch: &Vec<u8>| {
        let header = BatchHeader::read(batch).unwrap();
        let what = match marker::read(batch).and_then(|marker| marker.outcome) {
            Some(Commit) => "C".to_owned(),
            Some(Abort) => "A".to_owned(),
            None => header.count.to_string(),
        };
        format!("{}:{what}{}", header.base_offset, if header.has_delete_horizon() { "h" } else { "" })
    };
    log.batches().iter().map(describe).collect::<Vec<_>>().join(" ")
}

#[test]
fn each_rule_keeps_its_batches() {
    let delete = || Act::Write(None, 0, vec![(1, false)]);
    let twice = || vec![txn(7, 1), End(7, Commit), txn(7, 1), End(7, Commit), Roll, PASS];
    let last_expired = || vec![put(1), delete(), Roll, PASS, EXPIRE, PASS];
    let mixed = vec![(1, true), (2, false), (3, true), (1, false)];
    let rows = [
        ("the latest record stays", vec![put(1), put(2), put(1), Roll, PASS], "1:1 2:1"),
        ("T-550: the active segment", vec![put(1), Roll, put(1), put(1), PASS], "0:1 1:1 2:1"),
        ("T-550, C-26: an open transaction", vec![put(1), Roll, txn(7, 2), put(1), Roll, PASS], "0:1 1:1 2:1"),
        ("T-551, T-555", vec![put(1), txn(7, 1), txn(7, 1), End(7, Abort), Roll, PASS], "0:1 2:0 3:A"),
        ("T-552: a tombstone", vec![put(1), delete(), put(2), Roll, PASS, Wait(RETENTION_MS - 1), PASS], "1:1h 2:1"),
        ("T-552: its end", vec![put(1), delete(), put(2), Roll, PASS, EXPIRE, PASS], "2:1"),
        ("T-552, T-553: a marker", twice(), "1:Ch 2:1 3:C"),
        ("T-552: its end", [twice(), vec![EXPIRE, PASS]].concat(), "2:1 3:C"),
        ("C-25", vec![txn(7, 1), End(7, Abort), put(2), Roll, PASS, EXPIRE, PASS, Act::Restart(false)], "0:0 1:A 2:1"),
        ("T-555: a marker alone", vec![End(7, Commit), put(2), Roll, PASS, EXPIRE, PASS], "0:Ch 1:1"),
        ("T-556: the last record", last_expired(), "1:1h"),
        ("T-556: once it is not the last", [last_expired(), vec![put(2), PASS]].concat(), "2:1"),
        ("T-556: before an open transaction", vec![put(1), delete(), Roll, txn(7, 2), PASS, EXPIRE, PASS], "1:1h 2:1"),
        ("T-556: the rest of its batch", vec![Act::Write(None, 4, mixed), Roll, PASS, EXPIRE, PASS], "0:2h"),
        ("T-557", vec![put(1), txn(7, 1), put(2), Roll, txn(7, 1), End(7, Abort), PASS], "0:1 2:1 3:1 4:A"),
        ("C-78", vec![put(0), Act::Write(None, 0, vec![(0, false)]), Roll, PASS, EXPIRE, PASS], "0:1 1:1"),
    ];
    for (rule, acts, wanted) in rows {
        let log = Compacted::after(&acts);
        assert_eq!(outline(&log), wanted, "{rule}");
        log.check();
    }
}

#[test]
fn time_runs_from_when_the_earlier_records_are_gone() {
    let delete = || Act::Write(None, 0, vec![(1, false)]);
    for (case, acts, offset) in [
        ("a tombstone", vec![put(1), delete()], 1),
        ("a tombstone in a later segment", vec![put(1), Roll, put(3), delete()], 2),
        ("a commit marker", vec![txn(7, 1), End(7, Commit), txn(7, 1), End(7, Commit)], 1),
        ("an abort marker", vec![txn(7, 1), End(7, Abort), txn(7, 1), End(7, Commit)], 1),
    ] {
        let mut log = Compacted::after(&[acts, vec![put(2), Roll]].concat());
        log.settings.follow_up_ms = 10;
        log.rig.write_recovery_point();
        let mut pass = log.pass(LIMITS).unwrap().unwrap();
        log.play(&Wait(5 * RETENTION_MS));
        while let Some(mut change) = next_change(&mut pass).unwrap() {
            assert!(log.rig.log.apply(&mut change).unwrap());
        }
        for (wait_ms, stays) in [(0, true), (RETENTION_MS - 1, true), (1, false)] {
            log.play(&Wait(wait_ms));
            log.compact(LIMITS).unwrap();
            let is_there = log.batches().iter().any(|batch| BatchHeader::read(batch).unwrap().base_offset == offset);
            assert_eq!(is_there, stays, "T-552: {case}, after {wait_ms} ms more");
        }
    }
}

#[test]
fn many_small_passes_equal_one_large_pass() {
    let (mut small, mut large) = (Compacted::after(&history(12)), Compacted::after(&history(12)));
    small.rig.write_recovery_point();
    large.rig.write_recovery_point();
    assert!(small.compact(PassLimits { map_bytes: 16, ..LIMITS }).unwrap() > 10);
    assert_eq!(large.compact(LIMITS).unwrap(), 2, "the second gives the delete horizons");
    assert_eq!(small.consume(0, usize::MAX), large.consume(0, usize::MAX));
}

#[test]
fn one_pass_covers_many_more_keys_than_its_map_holds() {
    for (keys, codec, map_bytes) in [(250_u8, 0, 512), (100, 4, 256), (30, 1, 64)] {
        let write = |first: u8| Act::Write(None, codec, (first..first + 10).map(|key| (key, true)).collect());
        let round = || (1..=keys).step_by(10).map(write).chain([Act::Roll]);
        let mut log = Compacted::after(&round().chain(round()).chain(round()).collect::<Vec<_>>());
        log.rig.write_recovery_point();
        assert_eq!(log.compact(PassLimits { map_bytes, ..LIMITS }).unwrap(), 1, "{keys} keys");
        let offsets = log.consume(0, usize::MAX).into_iter().map(|record| record.offset);
        assert!(offsets.eq(2 * i64::from(keys)..3 * i64::from(keys)), "{keys} keys");
    }
}

#[test]
fn segments_are_merged_within_their_limits() {
    let acts: Vec<Act> = (1..=6).flat_map(|number| [put(6 * number + 1), Roll]).collect();
    let size = Compacted::after(&acts).rig.log.extents()[0].bytes;
    for (segment_bytes, merge_span_ms, bases) in [
        (size * 6, None, vec![0, 6]),
        (size * 2, None, vec![0, 2, 4, 6]),
        (size, None, vec![0, 1, 2, 3, 4, 5, 6]),
        // The timestamps are 2000, 2020, 2029, 2049, 2008 and 2017.
        (size * 6, Some(25), vec![0, 2, 6]),
    ] {
        let mut log = Compacted {
            settings: CompactionConfig { segment_bytes, merge_span_ms, ..EAGER },
            ..Compacted::after(&acts)
        };
        log.play(&PASS);
        assert_eq!(log.rig.log.extents().iter().map(|span| span.base).collect::<Vec<_>>(), bases);
        log.check();
    }
}

#[test]
fn a_segment_that_would_not_change_is_not_written() {
    let mut log = Compacted::after(&[put(1), put(2), Roll]);
    log.rig.disk.faults().start_recording();
    log.play(&PASS);
    assert!(!log.rig.disk.faults().recorded().iter().any(|(_, path)| path.to_string_lossy().contains(".cleaned")));
    assert_eq!(log.compact(LIMITS).unwrap(), 0);
}

#[test]
fn gaps_are_damage_unless_compaction_made_them() {
    let mut log = Compacted::after(&[put(1), put(2), put(1), Roll, put(3), put(4), put(5), PASS]);
    let second = Path::new(DIR).join(format!("{:020}.log", 3));
    let cut = log.rig.disk.killed();
    cut.damage(&second, |bytes| *bytes = split(bytes)[1..].concat()).unwrap();
    assert!(log.damage(&cut).iter().any(|finding| finding.path == second));

    // Without its progress file a compacted log is served as before, and the next pass writes the file again.
    crate::disk::Disk::remove(&log.rig.disk, &Path::new(DIR).join(PROGRESS_FILE)).unwrap();
    assert_eq!(log.damage(&log.rig.disk), [], "the segment has a list of its gaps");
    let unlisted = log.rig.disk.killed();
    crate::disk::Disk::remove(&unlisted, &Path::new(DIR).join(format!("{:020}.gaps", 0))).unwrap();
    assert_ne!(log.damage(&unlisted), []);
    log.play(&Act::Restart(true));
    log.play(&PASS);
    log.check();
}

#[test]
fn a_lost_or_shortened_compacted_segment_is_damage() {
    let mut log =
        Compacted { settings: CompactionConfig { segment_bytes: 600, ..EAGER }, ..Compacted::after(&history(12)) };
    log.play(&PASS);
    let spans = log.rig.log.extents();
    let second = Path::new(DIR).join(format!("{:020}.log", spans[1].base));
    let (lost, short) = (log.rig.disk.killed(), log.rig.disk.killed());
    crate::disk::Disk::remove(&lost, &second).unwrap();
    short.damage(&second, |bytes| bytes.truncate(bytes.len() - split(bytes).last().unwrap().len())).unwrap();
    for disk in [lost, short] {
        assert!(matches!(log.rig.reopened(&disk, 0), Err(StoreError::Damaged(_))));
        assert_ne!(log.damage(&disk), []);
        let facts = LogFacts {
            point: None,
            log_start: 0,
            clean: false,
            proven_end: 0,
            tail: CrashTail::MayBeTorn,
            starts: &ANY,
        };
        let salvaged = Log::open_damaged(Arc::new(disk), Path::new(DIR), SETTINGS, facts, &mut State::new()).unwrap();
        assert!((spans[1].base..spans[1].end).contains(&salvaged.end), "gaps do not end the readable part");
    }
}

#[test]
fn a_damaged_batch_stops_the_pass_and_changes_nothing() {
    let mut log = Compacted::after(&[put(1), put(2), put(1), Roll]);
    log.rig.write_recovery_point();
    let path = Path::new(DIR).join(format!("{:020}.log", 0));
    log.rig.disk.damage(&path, |bytes| bytes[70] ^= 1).unwrap();
    let before = (names(&log.rig.disk), log.rig.disk.content(&path).unwrap());
    assert!(
        matches!(log.compact(LIMITS), Err(StoreError::Damaged(damage)) if damage.why.contains("at byte 0: BadChecksum"))
    );
    assert_eq!((names(&log.rig.disk), log.rig.disk.content(&path).unwrap()), before);
}
