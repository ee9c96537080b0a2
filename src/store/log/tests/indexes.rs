//! Readers get the same results if any file other than a segment is lost or wrong.

use oncelog_engine::log::IndexEntry as EntryBytes;
use oncelog_engine::log::segments::{FileKind, file_name, parse_file_name};

use super::*;
use crate::disk::Disk;
use crate::mem_disk::PowerCut;

type Change<'a> = &'a dyn Fn(&mut Vec<u8>);

/// Everything that a reader can observe.
#[derive(Debug, PartialEq, Eq)]
struct Observed {
    bytes: Vec<u8>,
    single: Vec<usize>,
    aborted: Vec<Vec<(i64, Offset)>>,
    times: Vec<Option<Offset>>,
    latest: Option<(Offset, i64)>,
    producers: Vec<u8>,
    epochs: (i32, Offset),
}

fn observe(log: &Log, state: &State) -> Observed {
    let (reader, end) = (log.reader(), log.next_offset());
    let read = |from| match reader.read(&LogRead { max_bytes: 1, ..request(from, end) }).unwrap() {
        ReadOutcome::Bytes { bytes, .. } => bytes.len(),
        ReadOutcome::WouldBlock | ReadOutcome::Gone | ReadOutcome::TooLarge(_) => panic!("nothing at {from}"),
    };
    let time =
        |at| reader.offset_for_timestamp(at, 0..end, CodecBudget::MAX).unwrap().found().map(|found| found.offset);
    Observed {
        bytes: read_all(&reader, end),
        single: (0..end).map(read).collect(),
        aborted: (0..end).step_by(7).map(|from| reader.aborted(from, end, ReadMode::Block).unwrap().unwrap()).collect(),
        times: (900..1000 + end + 20).step_by(5).map(time).collect(),
        latest: reader
            .max_timestamp(0..end, CodecBudget::MAX)
            .unwrap()
            .found()
            .map(|found| (found.offset, found.timestamp)),
        producers: state.0.snapshot(),
        epochs: reader.epoch_end(1, 9, end),
    }
}

#[test]
fn an_index_entry_that_points_past_its_segment_hides_no_records() {
    let mut rig = Rig::new();
    busy(&mut rig, 100, 31);
    let (disk, _, _, point) = rig.close();
    let facts = LogFacts {
        point: Some(point),
        log_start: 0,
        clean: true,
        proven_end: 0,
        tail: CrashTail::MayBeTorn,
        starts: &ANY,
    };
    let answered = || {
        let (log, _, state) = open(&disk.crash(PowerCut::LoseNothing), facts).unwrap();
        observe(&log, &state)
    };
    let right = answered();
    let index = Path::new(DIR).join(file_name(0, FileKind::OffsetIndex));
    disk.damage(&index, |bytes| bytes.chunks_mut(8).for_each(|entry| entry[4] = 1)).unwrap();
    assert_eq!(answered(), right);
}

#[test]
fn any_file_but_a_segment_may_be_lost_or_wrong_c_70_e_f() {
    let mut rig = Rig::new();
    busy(&mut rig, 250, 31);
    rig.write_recovery_point();
    // A scan recovers the entries after the recovery point. After a clean shutdown there are none.
    let (disk, _, aborted, point) = rig.close();
    assert!(aborted.len() > 8);
    let names = disk.list(Path::new(DIR)).unwrap();
    let foreign = |kind: &str| {
        let of = names.iter().filter(|name| name.ends_with(kind)).nth(1).unwrap();
        disk.content(&Path::new(DIR).join(of)).unwrap()
    };
    for clean in [true, false] {
        let facts = LogFacts {
            point: Some(point),
            log_start: 0,
            clean,
            proven_end: 0,
            tail: CrashTail::MayBeTorn,
            starts: &ANY,
        };
        let fresh = || disk.crash(PowerCut::LoseNothing);
        let (log, opened, state) = open(&fresh(), facts).unwrap();
        assert_eq!(opened.aborted, TxnIndexes::Intact, "nothing is wrong yet");
        let right = observe(&log, &state);
        for kind in [".index", ".timeindex", ".txnindex", ".snapshot", "leader-epoch-checkpoint", "txnindex-checkpoint"]
        {
            let foreign = if kind.starts_with('.') && kind != ".snapshot" { foreign(kind) } else { vec![1, 2, 3] };
            let zeros = |bytes: &mut Vec<u8>| bytes.fill(0);
            let empty = |bytes: &mut Vec<u8>| bytes.clear();
            let long = |bytes: &mut Vec<u8>| bytes.extend([0; 4096]);
            let odd = |bytes: &mut Vec<u8>| bytes.extend([7; 5]);
            let other = |bytes: &mut Vec<u8>| bytes.clone_from(&foreign);
            let changes: [(&str, Option<Change<'_>>); 6] = [
                ("deleted", None),
                ("zeroed", Some(&zeros)),
                ("empty", Some(&empty)),
                ("too long", Some(&long)),
                ("too long by a piece", Some(&odd)),
                ("another one's", Some(&other)),
            ];
            for (what, change) in changes {
                let disk = fresh();
                for name in names.iter().filter(|name| name.ends_with(kind)) {
                    let path = Path::new(DIR).join(name);
                    match change {
                        Some(change) => disk.damage(&path, change).unwrap(),
                        None => disk.remove(&path).unwrap(),
                    }
                }
                let what = format!("{kind} {what}, clean {clean}");
                let (log, _, state) = open(&disk, facts).unwrap_or_else(|error| panic!("{what}: {error}"));
                assert_eq!(observe(&log, &state), right, "{what}");
                // The same holds after another startup, which reads the rebuilt files.
                let point = log.close(&state.0.snapshot()).unwrap();
                let (log, opened, state) = open(&disk, LogFacts { point: Some(point), ..facts }).unwrap();
                assert_eq!(observe(&log, &state), right, "again: {what}");
                assert_eq!(opened.aborted, TxnIndexes::Intact, "once: {what}");
            }
        }
    }
}

/// Indexes that are copied after their segments have entries for newer batches.
#[test]
fn a_later_copy_opens_as_the_log_was_at_the_backup_point() {
    for seed in seeds(12) {
        let mut rig = Rig::new();
        busy(&mut rig, 120, seed);
        rig.write_recovery_point();
        busy(&mut rig, 30, seed + 100);
        let (span, point) = (rig.log.span(), rig.point);
        let (log, _, state) = rig.reopened(&rig.disk.crash(PowerCut::LoseNothing), 0).unwrap();
        let right = observe(&log, &state);
        rig.log.keep_snapshots(SnapshotsToKeep::All);
        for more in 200..204 {
            busy(&mut rig, 40, seed + more);
            rig.write_recovery_point();
        }
        let copy = rig.disk.crash(PowerCut::LoseNothing);
        let mut lists = TxnIndexTrimmer::default();
        for name in copy.list(Path::new(DIR)).unwrap() {
            let path = Path::new(DIR).join(&name);
            match parse_file_name(&name) {
                Some((base, kind)) if base > span.active && kind != FileKind::Snapshot => copy.remove(&path).unwrap(),
                Some((base, FileKind::Log)) if base == span.active => {
                    copy.damage(&path, |bytes| bytes.truncate(usize::try_from(span.bytes).unwrap())).unwrap();
                }
                Some((base, FileKind::TransactionIndex)) => {
                    copy.damage(&path, |bytes| *bytes = lists.trim(base, bytes, span.end)).unwrap();
                }
                Some(_) | None => {}
            }
        }
        copy.damage(&Path::new(DIR).join(COUNTS_FILE), |bytes| *bytes = lists.counts().into_bytes()).unwrap();
        let facts =
            LogFacts { point, log_start: 0, clean: false, proven_end: 0, tail: CrashTail::MayBeTorn, starts: &ANY };
        let (log, opened, state) = open(&copy, facts).unwrap();
        assert_eq!(opened.aborted, TxnIndexes::Intact, "seed {seed}: no rebuild was needed");
        assert_eq!(observe(&log, &state), right, "seed {seed}");
    }
}

#[test]
fn five_batches_of_a_producer_survive_without_any_snapshot_c_60_c_61() {
    use oncelog_engine::partition::AdmittedBatch;
    for keep_snapshots in [true, false] {
        let mut rig = Rig::new();
        for _ in 0..9 {
            rig.append_data(2, 10, Some(5));
            rig.append_data(1, 10, None);
        }
        rig.write_recovery_point();
        let disk = rig.disk.crash(PowerCut::LoseAll);
        if !keep_snapshots {
            for name in disk.list(Path::new(DIR)).unwrap().iter().filter(|name| name.ends_with(".snapshot")) {
                disk.remove(&Path::new(DIR).join(name)).unwrap();
            }
        }
        let (_, _, mut state) = rig.reopened(&disk, 0).unwrap();
        let sent: Vec<BatchHeader> = rig.batches.iter().map(|batch| BatchHeader::read(batch).unwrap()).collect();
        let of_producer: Vec<&BatchHeader> = sent.iter().filter(|header| header.producer_id == 5).collect();
        for (at, header) in of_producer.iter().enumerate() {
            let again = BatchHeader { attributes: header.attributes & !(1 << 4), ..**header };
            let admitted = state.0.admit(&again, None, oncelog_engine::partition::TxnProtocol::Classic, Now::default());
            if at + 5 >= of_producer.len() {
                let original = matches!(admitted, Ok(AdmittedBatch::Duplicate { base_offset, .. }) if base_offset == header.base_offset);
                assert!(original, "T-357, snapshots {keep_snapshots}, batch {at}: {admitted:?}");
            } else {
                assert!(admitted.is_err(), "C-61: older than the last five: {admitted:?}");
            }
        }
    }
}

/// Builds a log with two segments after its second newest snapshot. Its recovery point names a snapshot before its end.
fn past_its_snapshot(seed: u64) -> (Rig, LogFacts<'static>) {
    let mut rig = Rig::new();
    busy(&mut rig, 200, seed);
    rig.write_recovery_point();
    busy(&mut rig, 20, seed + 100);
    let segments = rig.log.extents().len();
    while rig.log.extents().len() == segments {
        rig.append_data(1, 90, None);
    }
    let (snapshot, at) = (rig.state.0.snapshot(), rig.log.next_offset());
    busy(&mut rig, 40, seed + 200);
    rig.sync();
    let point = rig.log.write_recovery_point(&snapshot, at).unwrap();
    let facts = LogFacts {
        point,
        log_start: 0,
        clean: false,
        proven_end: rig.log.next_offset(),
        tail: CrashTail::MayBeTorn,
        starts: &ANY,
    };
    (rig, facts)
}

#[test]
fn reloading_a_log_does_not_affect_existing_readers_t_513() {
    for seed in seeds(40) {
        // The newest snapshot is lost, so replay produces entries that the index files already have.
        let (mut rig, facts) = past_its_snapshot(seed);
        let end = rig.log.next_offset();
        rig.write_recovery_point();
        rig.disk.remove(&Path::new(DIR).join(file_name(end, FileKind::Snapshot))).unwrap();
        let spans = [(0, end), (0, 40), (facts.point.unwrap().snapshot_at, end)];
        let mut readers = vec![rig.log.reader()];
        for turn in 0..3 {
            let (log, opened, _) = open(&rig.disk, facts).unwrap();
            assert_eq!(opened.aborted, TxnIndexes::Intact, "seed {seed}, turn {turn}: nothing is short");
            readers.push(log.reader());
            for (at, reader) in readers.iter().enumerate() {
                for (from, upper) in spans {
                    let found = reader.aborted(from, upper, ReadMode::Block).unwrap().unwrap();
                    let want = aborted_oracle(&rig.aborted, from, upper);
                    assert_eq!(found, want, "seed {seed}, turn {turn}, reader {at}, {from}..{upper}");
                }
            }
        }
    }
}

#[test]
fn rebuilt_transaction_indexes_are_written_only_with_a_recovery_point_t_513() {
    let names = |disk: &MemDisk| -> Vec<String> {
        let names = disk.list(Path::new(DIR)).unwrap();
        names.into_iter().filter(|name| name.ends_with(".txnindex")).collect()
    };
    for seed in seeds(20) {
        let (rig, facts) = past_its_snapshot(seed);
        let (disk, end) = (rig.disk.clone(), rig.log.next_offset());
        let path = Path::new(DIR).join(names(&disk).remove(0));
        disk.damage(&path, |bytes: &mut Vec<u8>| bytes.truncate(bytes.len() - <AbortedTxn as EntryBytes>::BYTES))
            .unwrap();
        let before: Vec<_> =
            names(&disk).iter().map(|name| disk.content(&Path::new(DIR).join(name)).unwrap()).collect();
        let (mut log, opened, state) = open(&disk, facts).unwrap();
        assert_eq!(opened.aborted, TxnIndexes::Rebuilt, "seed {seed}");
        let after: Vec<_> = names(&disk).iter().map(|name| disk.content(&Path::new(DIR).join(name)).unwrap()).collect();
        assert_eq!(before, after, "seed {seed}: no index file changed");
        let want = aborted_oracle(&rig.aborted, 0, end);
        let found = |log: &Log| log.reader().aborted(0, end, ReadMode::Block).unwrap().unwrap();
        assert_eq!(found(&log), want, "seed {seed}");
        let point = log.write_recovery_point(&state.0.snapshot(), end).unwrap();
        assert_eq!(found(&log), want, "seed {seed}: written");
        let (log, opened, _) = open(&disk, LogFacts { point, ..facts }).unwrap();
        assert_eq!((opened.aborted, found(&log)), (TxnIndexes::Intact, want), "seed {seed}: once only");
    }
}

#[test]
fn a_damaged_log_with_short_indexes_exposes_no_aborted_records_c_70_t_513() {
    let mut visible = 0;
    for seed in seeds(40) {
        let mut rig = Rig::new();
        busy(&mut rig, 200, seed);
        rig.write_recovery_point();
        rig.append_data(1, 90, None);
        rig.append_data(1, 90, None);
        rig.sync();
        let disk = rig.disk.crash(PowerCut::LoseNothing);
        let names = disk.list(Path::new(DIR)).unwrap();
        let list = names.iter().rfind(|name| name.ends_with(".txnindex")).unwrap();
        let log = names.iter().rfind(|name| name.ends_with(".log")).unwrap();
        // The last transaction index is lost, and the last batch is corrupt below the proven end.
        disk.remove(&Path::new(DIR).join(list)).unwrap();
        let flip = |bytes: &mut Vec<u8>| *bytes.last_mut().unwrap() ^= 1;
        disk.damage(&Path::new(DIR).join(log), flip).unwrap();
        let facts = LogFacts {
            point: rig.point,
            log_start: 0,
            clean: false,
            proven_end: rig.log.next_offset(),
            tail: CrashTail::MayBeTorn,
            starts: &ANY,
        };
        assert!(open(&disk, facts).is_err());
        let mut state = State::new();
        let salvaged = Log::open_damaged(Arc::new(disk.clone()), Path::new(DIR), SETTINGS, facts, &mut state).unwrap();
        let below: Vec<_> = rig.aborted.iter().copied().filter(|entry| entry.last_offset < salvaged.end).collect();
        for (from, upper) in [(0, salvaged.end), (0, 40), (salvaged.end - 20, salvaged.end)] {
            let found = salvaged.reader.aborted(from, upper, ReadMode::Block).unwrap().unwrap();
            assert_eq!(found, aborted_oracle(&below, from, upper), "seed {seed}, {from}..{upper}");
            visible += found.len();
        }
    }
    assert!(visible > 0);
}

#[test]
fn opening_leaves_no_sealed_segment_open() {
    let mut rig = Rig::new();
    busy(&mut rig, 250, 31);
    rig.write_recovery_point();
    let (disk, _, _, point) = rig.close();
    for lost in [false, true] {
        if lost {
            disk.remove(&Path::new(DIR).join("00000000000000000000.txnindex")).unwrap();
        }
        let facts = LogFacts {
            point: Some(point),
            log_start: 0,
            clean: true,
            proven_end: 0,
            tail: CrashTail::MayBeTorn,
            starts: &ANY,
        };
        let (log, opened, _) = open(&disk, facts).unwrap();
        assert_eq!(opened.aborted == TxnIndexes::Rebuilt, lost);
        let segments = log.shared.segments();
        assert!(segments.len() > 5 && segments.iter().rev().skip(1).all(|segment| !segment.is_open()), "lost {lost}");
    }
}

#[test]
fn the_readable_prefix_of_a_damaged_log_survives_a_power_cut_c_70() {
    let mut rig = Rig::new();
    busy(&mut rig, 5, 3);
    rig.write_recovery_point();
    let synced = rig.log.next_offset();
    for _ in 0..3 {
        rig.append_data(1, 90, None);
    }
    let facts = LogFacts {
        point: rig.point,
        log_start: 0,
        clean: false,
        proven_end: rig.log.next_offset(),
        tail: CrashTail::MayBeTorn,
        starts: &ANY,
    };
    let names = rig.disk.list(Path::new(DIR)).unwrap();
    let log = names.iter().rfind(|name| name.ends_with(".log")).unwrap();
    let flip = |bytes: &mut Vec<u8>| *bytes.last_mut().unwrap() ^= 1;
    rig.disk.damage(&Path::new(DIR).join(log), flip).unwrap();
    let salvage = |disk: &MemDisk| {
        let disk = Arc::new(disk.clone());
        Log::open_damaged(disk, Path::new(DIR), SETTINGS, facts, &mut State::new()).unwrap().end
    };
    let visible = salvage(&rig.disk);
    assert!(visible > synced);
    assert_eq!(salvage(&rig.disk.crash(PowerCut::LoseAll)), visible);
}
