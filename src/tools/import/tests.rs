//! The copy of a log through power cuts and I/O errors, and the pure rules. `tests/it/storage/import.rs` runs the command.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use oncelog_client::{SettingOrigin, TopicSetting};
use oncelog_config::Config;
use oncelog_engine::batch::marker::{self, TxnMarker};
use oncelog_engine::batch::{BatchHeader, samples};
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::dice::one_seed;
use oncelog_engine::log::SegmentSettings;
use oncelog_engine::{Offset, Outcome, Producer, TopicId};
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
use oncelog_store::log::{DirOwner, dir_owner};
use oncelog_store::mem_disk::{MemDisk, PowerCut};

use super::log_copy::{Fetched, LogCopy};
use super::selection::matches;
use super::topics::translate;

const SMALL: SegmentSettings = SegmentSettings {
    segment_bytes: 900,
    segment_index_bytes: 1 << 16,
    index_interval_bytes: 200,
    segment_ms: 1 << 50,
};
const EMPTY: PartitionRow =
    PartitionRow { topic: TopicId([7; 16]), index: 0, log_start: 0, transactional: true, point: None };
const END: Offset = 130;
const OPEN_AT: Offset = 120;

fn written(base_offset: Offset, producer_id: i64) -> Vec<u8> {
    let (leader_epoch, base_sequence) = (i32::try_from(base_offset / 50).unwrap(), 0);
    let header = BatchHeader { base_offset, leader_epoch, producer_id, base_sequence, ..samples::header(2) };
    samples::assemble(&BatchHeader { attributes: 1 << 4, producer_epoch: 0, ..header }, &[9; 150])
}

/// Transactions that abort and commit in turn, with gaps between them. The last is open.
fn source() -> Vec<Vec<u8>> {
    let ended = (1..12).flat_map(|id| {
        let outcome = if id % 2 == 0 { Outcome::Commit } else { Outcome::Abort };
        let marker = TxnMarker { producer: Producer { id, epoch: 0 }, outcome, coordinator_epoch: 0 };
        let end = marker::write(&marker, id * 10 + 2, i32::try_from(id / 5).unwrap(), 0, false);
        [written(id * 10, id), end.to_vec()]
    });
    ended.chain([written(OPEN_AT, 12)]).collect()
}

fn base(batch: &[u8]) -> Offset {
    BatchHeader::read(batch).unwrap().base_offset
}

/// Goes on where the copy ends, with a checkpoint in `row` after every seven batches. Returns where transactions are open.
fn resume(disk: &MemDisk, row: &mut PartitionRow) -> Result<Vec<Offset>, StoreError> {
    let (disk, dir): (Arc<dyn Disk>, _) = (Arc::new(disk.clone()), Path::new("t-0"));
    loop {
        let is_new = !matches!(dir_owner(&*disk, dir)?, DirOwner::Topic(_));
        let mut copy = LogCopy::open(&disk, dir, row, is_new, SMALL, 0)?;
        let rest: Vec<_> = source().into_iter().filter(|batch| base(batch) >= copy.end()).take(7).collect();
        let fetched = Fetched::split(rest.concat().into()).unwrap();
        let until = fetched.end().unwrap_or(END);
        copy.append(fetched, until)?;
        let open = copy.open_transactions().iter().map(|open| open.first_offset).collect();
        row.point = Some(copy.close()?);
        if until == END {
            return Ok(open);
        }
    }
}

/// The records and the aborted transactions of all segments.
fn content(disk: &MemDisk) -> [Vec<u8>; 2] {
    let mut names = disk.list(Path::new("t-0")).unwrap();
    names.sort();
    [".log", ".txnindex"].map(|kind| {
        let files = names.iter().filter(|name| name.ends_with(kind));
        files.flat_map(|name| disk.content(&Path::new("t-0").join(name)).unwrap()).collect()
    })
}

fn undisturbed() -> MemDisk {
    let disk = MemDisk::default();
    assert_eq!(resume(&disk, &mut EMPTY.clone()).unwrap(), [OPEN_AT]);
    disk
}

#[test]
fn a_copy_has_the_sources_bytes_and_an_empty_batch_for_each_gap() {
    let [log, aborted] = content(&undisturbed().crash(PowerCut::LoseAll));
    let (mut rest, mut next, mut with_records) = (log.as_slice(), 0, Vec::new());
    while let Some(header) = BatchHeader::read(rest) {
        let batch;
        (batch, rest) = rest.split_at(header.size().unwrap());
        assert_eq!(header.base_offset, next);
        next = header.next_offset();
        with_records.extend((header.count > 0).then(|| batch.to_vec()));
    }
    assert_eq!((with_records, next, aborted.len()), (source(), END, 6 * 34));
}

#[test]
fn a_copy_resumes_after_a_power_cut_at_any_change() {
    let cut_seed = one_seed();
    let whole = undisturbed();
    for changes in 0..whole.power().spent() {
        for cut in [PowerCut::LoseAll, PowerCut::LoseNothing, PowerCut::Seed(cut_seed + changes)] {
            let (disk, mut row) = (MemDisk::default(), EMPTY);
            disk.power().off_after(changes);
            drop(resume(&disk, &mut row));
            disk.power().on();
            let disk = disk.crash(cut);
            assert_eq!(resume(&disk, &mut row).unwrap(), [OPEN_AT], "{changes} {cut:?}");
            assert!(content(&disk) == content(&whole), "{changes} {cut:?}");
        }
    }
}

#[test]
fn a_copy_resumes_after_any_failed_write_or_flush() {
    let whole = content(&undisturbed());
    let faults = [(Operation::Write, DiskFault::Short(40)), (Operation::Sync, DiskFault::Io)];
    for (operation, fault) in faults.into_iter().chain([(Operation::Create, DiskFault::NoSpace)]) {
        for after in 0.. {
            let (disk, mut row) = (MemDisk::default(), EMPTY);
            disk.faults().add(DiskFaultRule { after, ..DiskFaultRule::once(operation, "", fault) });
            disk.faults().start_recording();
            drop(resume(&disk, &mut row));
            if disk.faults().calls().iter().filter(|(called, _)| *called == operation).count() <= after as usize {
                assert!(after > 5, "{operation:?}");
                break;
            }
            let disk = disk.killed();
            assert_eq!(resume(&disk, &mut row).unwrap(), [OPEN_AT], "{operation:?} {after}");
            assert!(content(&disk.crash(PowerCut::LoseAll)) == whole, "{operation:?} {after}");
        }
    }
}

#[test]
fn only_whole_and_sound_batches_are_taken() {
    let split = |bytes: Vec<u8>| Fetched::split(Bytes::from(bytes)).map(|fetched| fetched.end());
    let two = [written(10, 1), written(20, 2)].concat();
    assert_eq!(split(two.clone()), Ok(Some(22)));
    assert_eq!(split(two[..two.len() - 1].to_vec()), Ok(Some(12)));
    let changed = |at: usize, byte: u8| split([&two[..at], &[byte], &two[at + 1..]].concat()).unwrap_err();
    assert_eq!(changed(two.len() - 1, 0), "has a damaged batch at offset 20");
    assert!(changed(16, 1).contains("Kafka 0.10"));
    assert_eq!(split([written(20, 1), written(10, 2)].concat()).unwrap_err(), "has a damaged batch at offset 10");
}

#[test]
fn a_star_stands_for_any_text() {
    for (pattern, name, is_match) in [
        ("*", "", true),
        ("orders", "orders-2", false),
        ("orders*", "orders", true),
        ("*-changelog", "app-store-changelog", true),
        ("a*a", "a", false),
        ("a*b*c*d", "a-c-b-d", false),
        ("a*b*c*d", "a-b-c-c-d", true),
        ("a.b", "a-b", false),
    ] {
        assert_eq!(matches(pattern, name), is_match, "{pattern} {name}");
    }
}

#[test]
fn a_topic_keeps_what_the_source_had_in_effect() {
    let levels = Config::builtin().broker_levels();
    let described = [
        ("retention.ms", "-1", SettingOrigin::Default),
        ("min.compaction.lag.ms", "0", SettingOrigin::Default),
        ("cleanup.policy", "compact", SettingOrigin::Topic),
        ("confluent.tier.enable", "true", SettingOrigin::Topic),
        ("confluent.placement", "", SettingOrigin::Default),
    ]
    .map(|(name, value, source)| TopicSetting { name: name.to_owned(), value: Some(value.to_owned()), source });
    let (settings, refused) = translate(&described, &levels);
    let own = [("retention.ms", "-1"), ("cleanup.policy", "compact")];
    let own = own.map(|(name, value)| (name.to_owned(), Some(value.to_owned())));
    assert_eq!(settings, oncelog_engine::catalog::TopicSettings::of(&own, &levels).unwrap());
    assert_eq!(refused, ["confluent.tier.enable=true"]);
}
