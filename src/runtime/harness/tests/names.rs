//! Directories whose names need care: those that earlier releases gave the topic `journal`, and very long ones.

use std::path::Path;
use std::sync::Arc;

use oncelog_engine::log::segments::partition_dir;
use oncelog_engine::{PartitionId, TopicId};
use oncelog_store::disk::Disk;
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
use oncelog_store::journal::FILES;
use oncelog_store::log::{condemn_dir_of, write_topic_id};
use oncelog_store::mem_disk::{MemDisk, PowerCut};
use oncelog_store::os_disk::OsDisk;

use super::journal::{JOURNALS, with};
use crate::harness::Harness;

/// A stopped broker whose topic `journal` is where an earlier release would have it. With `has_gone_back`, a later
/// release had moved the directories of a topic of that name that is deleted by now.
fn earlier(journal_bytes: u64, has_gone_back: bool) -> (Harness, Vec<PartitionId>) {
    let mut harness = Harness::new(with(0));
    let parts = harness.topic("journal", 3);
    parts.iter().for_each(|part| assert_eq!(harness.plain("kept", *part), Ok(0)));
    harness.stop();
    for (index, name) in (0..).zip(FILES) {
        let moved = partition_dir("journal", index);
        harness.disk.rename(Path::new(&moved), Path::new(name)).unwrap();
        if has_gone_back {
            harness.disk.create_dir(Path::new(&moved)).unwrap();
            write_topic_id(Arc::new(harness.disk.clone()), Path::new(&moved), TopicId([9; 16])).unwrap();
        }
    }
    harness.disk.sync_all().unwrap();
    harness.options.journal_bytes = journal_bytes;
    (harness, parts)
}

fn is_whole(harness: &mut Harness, parts: &[PartitionId]) {
    assert_eq!(harness.broken, None);
    parts.iter().for_each(|part| assert_eq!(harness.plain("next", *part), Ok(1)));
    harness.cut_and_restart(PowerCut::LoseAll, 0);
    for part in parts {
        harness.load(*part);
        assert_eq!(harness.read_committed(*part).len(), 2);
    }
}

#[test]
fn the_move_survives_a_crash_at_every_step() {
    let ends: [fn(&MemDisk) -> MemDisk; 2] = [MemDisk::killed, |disk| disk.crash(PowerCut::LoseAll)];
    for (journal_bytes, has_gone_back) in JOURNALS.into_iter().flat_map(|bytes| [(bytes, false), (bytes, true)]) {
        for end in ends {
            let is_interrupted = |step: &u64| {
                let (mut harness, parts) = earlier(journal_bytes, has_gone_back);
                harness.disk.power().off_after(*step);
                harness.start(true);
                let was_cut = harness.disk.power().is_off();
                harness.restart(end(&harness.disk), 0);
                is_whole(&mut harness, &parts);
                was_cut
            };
            assert!((1..).take_while(is_interrupted).count() >= 4, "two renames and their flushes");
        }
    }
}

#[test]
fn a_move_that_fails_stops_startup_and_is_finished_by_the_next() {
    for (operation, after) in [Operation::Rename, Operation::Sync].into_iter().flat_map(|one| [(one, 0), (one, 1)]) {
        let (mut harness, parts) = earlier(JOURNALS[0], false);
        harness.disk.faults().add(DiskFaultRule { after, ..DiskFaultRule::once(operation, "", DiskFault::Io) });
        harness.start(true);
        assert!(harness.broken.is_some(), "{operation:?} {after}");
        harness.kill_and_restart();
        is_whole(&mut harness, &parts);
    }
}

/// A backup keeps all deleted directories until it ends, so their names must differ.
#[test]
fn every_partition_of_a_long_name_has_a_directory_of_its_own_even_when_deleted() {
    let root = tempfile::tempdir().unwrap();
    let disk: Arc<dyn Disk> = Arc::new(OsDisk::new(root.path()).unwrap());
    let names = ["a".repeat(249), "a".repeat(248) + "b", "a".repeat(244), "a".repeat(214)];
    let indexes = [0, 1, 99_999, 100_000, 100_001, i32::MAX];
    let dirs =
        || (1..).zip(&names).flat_map(|(id, name)| indexes.map(|at| (TopicId([id; 16]), partition_dir(name, at))));
    for (topic, dir) in dirs() {
        disk.create_dir(Path::new(&dir)).unwrap();
        write_topic_id(Arc::clone(&disk), Path::new(&dir), topic).unwrap();
    }
    dirs().for_each(|(topic, dir)| assert!(condemn_dir_of(&*disk, Path::new(&dir), topic).unwrap().is_some()));
    assert_eq!(disk.list(Path::new("")).unwrap().len(), dirs().count());
    assert_eq!(partition_dir(&names[0], 99_999), format!("{}-99999", names[0]), "as in earlier releases");
}
