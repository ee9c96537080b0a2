//! Recovery can be interrupted at any point, and repeating it changes nothing.

use super::*;
use crate::disk::Disk;
use crate::mem_disk::PowerCut;

/// The recovered state, which must not depend on interruptions.
#[derive(Debug, PartialEq, Eq)]
struct Recovered {
    next_offset: Offset,
    bytes: Vec<u8>,
    producers: Vec<u8>,
    aborted: Vec<(i64, Offset)>,
    epochs: (i32, Offset),
}

fn recovered(log: &Log, state: &State) -> Recovered {
    let (reader, end) = (log.reader(), log.next_offset());
    Recovered {
        next_offset: end,
        bytes: read_all(&reader, end),
        producers: state.0.snapshot(),
        aborted: reader.aborted(0, end, ReadMode::Block).unwrap().unwrap(),
        epochs: reader.epoch_end(1, 9, end),
    }
}

/// Builds a crashed log with a recovery point in the middle, a torn tail, surplus index entries, an incomplete snapshot
/// and temporary files.
fn torn(seed: u64) -> (Rig, MemDisk) {
    let mut rig = Rig::new();
    busy(&mut rig, 60, seed);
    rig.write_recovery_point();
    busy(&mut rig, 60, seed + 1);
    rig.sync();
    let disk = rig.disk.crash(PowerCut::LoseNothing);
    let in_dir = |name: &str| Path::new(DIR).join(name);
    let names = disk.list(Path::new(DIR)).unwrap();
    let last = |kind: &str| names.iter().rfind(|name| name.ends_with(kind)).unwrap().clone();
    disk.damage(&in_dir(&last(".log")), |bytes| {
        let half = bytes.len() - rig.batches.last().unwrap().len() / 2;
        bytes.truncate(half);
    })
    .unwrap();
    disk.damage(&in_dir(&last(".timeindex")), |bytes| bytes.extend([1; 25])).unwrap();
    disk.damage(&in_dir(&last(".snapshot")), |bytes| bytes.push(0)).unwrap();
    disk.create(&in_dir("leader-epoch-checkpoint.tmp")).unwrap();
    (rig, disk)
}

#[test]
fn recovery_interrupted_at_any_point_reaches_the_same_state_c_71() {
    for seed in seeds(3) {
        let (rig, disk) = torn(seed);
        let (log, opened, state) = rig.reopened(&disk.crash(PowerCut::LoseNothing), 0).unwrap();
        let right = recovered(&log, &state);
        assert!(opened.torn.is_some() && opened.rejected_snapshots == 1);
        let whole = disk.crash(PowerCut::LoseNothing);
        rig.reopened(&whole, 0).unwrap();
        let changes = whole.power().spent();
        assert!(changes > 3, "{changes} changes");
        for at in 1..=changes + 1 {
            for cut in [PowerCut::LoseAll, PowerCut::LoseNothing, PowerCut::Seed(seed * 1000 + at)] {
                let cut_short = disk.crash(PowerCut::LoseNothing);
                cut_short.power().off_after(at);
                let first = rig.reopened(&cut_short, 0);
                assert_eq!(first.is_ok(), at > changes, "after {at} of {changes}");
                let after = cut_short.crash(cut);
                let (log, _, state) = rig.reopened(&after, 0).unwrap_or_else(|error| panic!("{at} {cut:?}: {error}"));
                assert_eq!(recovered(&log, &state), right, "seed {seed}, after {at} of {changes}, {cut:?}");
                // Another recovery finds nothing to do.
                let again = after.crash(cut);
                let (log, opened, state) = rig.reopened(&again, right.next_offset).unwrap();
                assert_eq!(opened.torn, None, "seed {seed}, after {at}, {cut:?}");
                assert_eq!(recovered(&log, &state), right, "seed {seed}, after {at}, {cut:?}");
            }
        }
    }
}

#[test]
fn a_fence_outlives_the_data_it_came_with_c_73() {
    use oncelog_engine::partition::BatchRefusal;
    use oncelog_engine::{Producer, Refusal};
    let mut rig = Rig::new();
    rig.append_data(2, 100, Some(3));
    // The marker raises the epoch, as for a fenced producer, and is in a later segment than the data.
    while rig.log.extents().len() < 2 {
        rig.append_data(1, 500, None);
    }
    let fenced =
        marker::TxnMarker { producer: Producer { id: 3, epoch: 1 }, outcome: Outcome::Abort, coordinator_epoch: 1 };
    let bytes = marker::write(&fenced, rig.log.next_offset(), rig.epoch, 5_000, false).to_vec();
    rig.append(bytes);
    rig.sync();
    let start = rig.log.extents().last().unwrap().base;
    rig.log.drop_below(start);
    while rig.log.unlink(1).unwrap() == crate::log::UndeletedFiles::More {}
    let mut disk = rig.disk.crash(PowerCut::LoseNothing);
    let mut facts = LogFacts {
        point: None,
        log_start: start,
        clean: false,
        proven_end: 0,
        tail: CrashTail::MayBeTorn,
        starts: &ANY,
    };
    for life in 0..3 {
        let (log, _, mut state) = open(&disk, facts).unwrap_or_else(|error| panic!("life {life}: {error}"));
        let mut late = header(1);
        (late.producer_id, late.producer_epoch, late.base_sequence, late.attributes) = (3, 0, 2, 1 << 4);
        let refused = state.0.admit(&late, None, oncelog_engine::partition::TxnProtocol::Classic, Now::default());
        assert_eq!(refused.err(), Some(BatchRefusal::Refused(Refusal::InvalidProducerEpoch)), "life {life}");
        assert_eq!(state.0.first_unstable(), None, "life {life}");
        facts.point = Some(log.close(&state.0.snapshot()).unwrap());
        disk = disk.crash(PowerCut::LoseAll);
    }
}
