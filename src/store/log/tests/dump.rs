use super::*;
use crate::os_disk::OsDisk;

/// Writes real files for Kafka's tools to read, into `ONCELOG_DUMPLOG_DIR` if that is set. They cover several
/// producers, all kinds of index, a recovered segment, leader epochs and a clean shutdown.
#[test]
fn a_directory_for_kafkas_tools() {
    let temporary = tempfile::tempdir().unwrap();
    let root = std::env::var("ONCELOG_DUMPLOG_DIR").map_or(temporary.path().to_path_buf(), Into::into);
    let disk = Arc::new(OsDisk::new(&root).unwrap());
    let log = Log::create(disk.clone(), Path::new(DIR), TOPIC, 1, SETTINGS).unwrap();
    let mut rig = Rig { log, ..Rig::new() };
    busy(&mut rig, 200, 11);
    rig.write_recovery_point();
    busy(&mut rig, 100, 12);
    rig.sync();

    // The process crashes and its last write is torn.
    let (facts, kept) = (
        LogFacts {
            point: rig.point,
            log_start: 0,
            clean: false,
            proven_end: 0,
            tail: CrashTail::MayBeTorn,
            starts: &ANY,
        },
        rig.log.next_offset(),
    );
    rig.append_data(3, 100, None);
    let path = root.join(DIR).join(format!("{:020}.log", rig.log.extents().last().unwrap().base));
    let file = std::fs::OpenOptions::new().write(true).open(path).unwrap();
    file.set_len(file.metadata().unwrap().len() - 10).unwrap();
    rig.batches.pop();
    let mut state = State::new();
    let (log, opened) = Log::open(disk.clone(), Path::new(DIR), SETTINGS, facts, &mut state).unwrap();
    assert_eq!((opened.next_offset, opened.torn.is_some()), (kept, true));

    let mut rig = Rig { log, state, epoch: 2, ..rig };
    busy(&mut rig, 100, 13);
    assert_eq!(split(&read_all(&rig.log.reader(), rig.log.next_offset())), rig.batches);
    let snapshot = rig.state.0.snapshot();
    let point = rig.log.close(&snapshot).unwrap();
    let facts = LogFacts {
        point: Some(point),
        log_start: 0,
        clean: true,
        proven_end: 0,
        tail: CrashTail::MayBeTorn,
        starts: &ANY,
    };
    let (log, _) = Log::open(disk, Path::new(DIR), SETTINGS, facts, &mut State::new()).unwrap();
    assert_eq!(split(&read_all(&log.reader(), log.next_offset())), rig.batches);
    let list = log.reader().aborted(0, log.next_offset(), ReadMode::Block).unwrap().unwrap();
    assert_eq!(list, aborted_oracle(&rig.aborted, 0, log.next_offset()));
}

/// Writes a compacted log beside that one. It has every codec, gaps, delete horizons and batches without records.
#[test]
fn a_compacted_directory_for_kafkas_tools() {
    let temporary = tempfile::tempdir().unwrap();
    let root = std::env::var("ONCELOG_DUMPLOG_DIR").map_or(temporary.path().to_path_buf(), Into::into);
    let log = Log::create(Arc::new(OsDisk::new(&root).unwrap()), Path::new("compacted-0"), TOPIC, 1, SETTINGS).unwrap();
    let mut log = compact::Compacted::on(Rig { log, ..Rig::new() });
    compact::history(16).iter().chain(&[compact::Act::Compact(1 << 16)]).for_each(|act| log.play(act));
    let batches = split(&read_all(&log.rig.log.reader(), log.rig.log.next_offset()));
    let headers: Vec<BatchHeader> = batches.iter().map(|batch| BatchHeader::read(batch).unwrap()).collect();
    assert!(headers.iter().any(|header| header.count == 0));
    assert!(headers.iter().any(|header| header.has_delete_horizon() && header.is_control()));
    assert!(headers.iter().any(|header| header.has_delete_horizon() && !header.is_control()));
    assert!((0..=4).all(|codec| headers.iter().any(|header| header.codec() == codec && header.count == 1)));
    log.rig.write_recovery_point();
}

/// Writes a log with the gap of a restore, which is wider than an index can reach.
#[test]
fn a_restored_directory_for_kafkas_tools() {
    use oncelog_engine::batch::marker::{self, TxnMarker};
    use oncelog_engine::log::restore_gaps::{RestoreGap, RestoreGapKind};

    let temporary = tempfile::tempdir().unwrap();
    let root = std::env::var("ONCELOG_DUMPLOG_DIR").map_or(temporary.path().to_path_buf(), Into::into);
    let log = Log::create(Arc::new(OsDisk::new(&root).unwrap()), Path::new("restored-0"), TOPIC, 1, SETTINGS).unwrap();
    let mut rig = Rig { log, ..Rig::new() };
    busy(&mut rig, 20, 14);
    rig.sync();
    let gap = RestoreGap { start: rig.log.next_offset(), marker: 20_000_000_000, note: 1, kind: RestoreGapKind::Open };
    rig.log.leave_gap(gap, 2, 0).unwrap();
    let producer = oncelog_engine::Producer { id: 99, epoch: 0 };
    let ending = TxnMarker { producer, outcome: oncelog_engine::Outcome::Abort, coordinator_epoch: 2 };
    let ending = marker::write(&ending, gap.marker, 2, 1_000_000, false);
    rig.log.append(&[ending], 0).unwrap();
    let batches = split(&read_all(&rig.log.reader(), rig.log.next_offset()));
    assert_eq!((batches.len(), &batches[batches.len() - 1][..]), (rig.batches.len() + 1, &ending[..]));
    rig.log.close(&rig.state.0.snapshot()).unwrap();
}
