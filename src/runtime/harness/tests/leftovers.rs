//! Files that disagree with `meta.db`: reused topic names, leftover directories and old recovery points.

use std::path::{Path, PathBuf};

use oncelog_clock::Clock;
use oncelog_engine::batch::CodecBudget;
use oncelog_engine::log::Incarnations;
use oncelog_engine::log::epochs::partition_metadata;
use oncelog_engine::{PartitionId, Refusal, TopicId};
use oncelog_store::disk::Disk;
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
use oncelog_store::journal::FILES;
use oncelog_store::mem_disk::PowerCut;
use oncelog_store::names::THIS_BOOT;

use crate::harness::build::{HarnessOptions, part_settings, source};
use crate::harness::store::FakeDb;
use crate::harness::{Db, Harness};
use crate::messages::{Outgoing, PartitionMessage};
use crate::owners::partition::published::Availability;
use crate::scheduler::partitions::PartitionTable;

/// Differs from the topic ids that the harness generates.
const AGAIN: TopicId = TopicId([9; 16]);

fn harness_with(topics: &[&str]) -> (Harness, Vec<PartitionId>) {
    let mut harness = Harness::new(HarnessOptions::default());
    let parts = topics.iter().map(|name| harness.topic(name, 1)[0]).collect();
    (harness, parts)
}

impl Harness {
    pub(super) fn delete(&mut self, name: &str) {
        self.send_delete(name);
        self.run_until_idle();
    }

    /// The topic is deleted, and its directories stay.
    fn delete_without_files(&mut self, name: &str) {
        self.disk.faults().add(DiskFaultRule::always(Operation::Rename, &format!("{name}-"), DiskFault::Io));
        self.delete(name);
        self.disk.faults().clear();
    }

    pub(super) fn close(&mut self, part: PartitionId) {
        self.deliver(Outgoing::Partition(part, PartitionMessage::Close));
        self.run_until_idle();
    }

    fn clean_restart(&mut self) {
        self.start(true);
    }

    fn metadata(&self, dir: &str) -> Option<String> {
        let content = self.disk.content(&Path::new(dir).join("partition.metadata")).ok()?;
        String::from_utf8(content).ok()
    }

    fn has(&self, dir: &str) -> bool {
        self.disk.exists(Path::new(dir)).unwrap()
    }

    pub(super) fn availability(&mut self, part: PartitionId) -> Availability {
        self.load(part);
        self.published(part).availability
    }
}

#[test]
fn a_recreated_topic_does_not_get_the_old_records() {
    for restart in [false, true] {
        let (mut harness, parts) = harness_with(&["t"]);
        assert_eq!(harness.plain("old", parts[0]), Ok(0));
        harness.delete_without_files("t");
        assert!(harness.has("t-0"));
        let again = harness.topic_as(AGAIN, "t", 1)[0];
        if restart {
            harness.cut_and_restart(PowerCut::LoseAll, usize::MAX);
        }
        assert_eq!(harness.plain("new", again), Ok(0), "restart {restart}");
        assert_eq!(harness.metadata("t-0"), Some(partition_metadata(AGAIN)));
        harness.cut_and_restart(PowerCut::LoseAll, usize::MAX);
        harness.load(again);
        assert_eq!(harness.read(again, false).len(), 1);
    }
}

#[test]
fn a_drop_that_comes_late_leaves_the_new_topics_files_alone() {
    for loaded in [false, true] {
        let (mut harness, parts) = harness_with(&["t"]);
        if loaded {
            assert_eq!(harness.plain("old", parts[0]), Ok(0));
        }
        let mut old = harness.parts.remove(&parts[0]).unwrap();
        harness.delete("t");
        let again = harness.topic_as(AGAIN, "t", 1)[0];
        assert_eq!(harness.plain("new", again), Ok(0), "loaded {loaded}");
        old.lifecycle.turn(vec![PartitionMessage::Drop], harness.now).expect("dropped");
        assert_eq!(harness.metadata("t-0"), Some(partition_metadata(AGAIN)), "loaded {loaded}");
        assert_eq!(harness.plain("new", again), Ok(1));
        harness.cut_and_restart(PowerCut::LoseAll, usize::MAX);
        harness.load(again);
        assert_eq!(harness.read(again, false).len(), 2, "loaded {loaded}");
    }
}

#[test]
fn a_partition_that_was_never_used_makes_no_files_when_its_topic_is_deleted() {
    let (mut harness, _) = harness_with(&["t"]);
    harness.delete("t");
    assert!(!harness.has("t-0"));
    assert_eq!(harness.disk.list(Path::new("")).unwrap(), [FILES[0], FILES[1], THIS_BOOT]);
}

#[test]
fn a_damaged_partitions_files_go_with_its_topic() {
    let (mut harness, parts) = harness_with(&["t"]);
    assert_eq!(harness.plain("old", parts[0]), Ok(0));
    harness.close(parts[0]);
    harness.disk.damage(Path::new("t-0/00000000000000000000.log"), |bytes| bytes.truncate(10)).unwrap();
    harness.clean_restart();
    assert_eq!(harness.availability(parts[0]), Availability::Damaged);
    harness.delete("t");
    assert!(!harness.has("t-0"));
}

#[test]
fn a_log_with_a_point_that_names_another_topic_is_damaged_and_left_alone() {
    let (mut harness, parts) = harness_with(&["t"]);
    assert_eq!(harness.plain("a", parts[0]), Ok(0));
    harness.close(parts[0]);
    let path = Path::new("t-0/partition.metadata");
    harness.disk.damage(path, |bytes| *bytes = partition_metadata(AGAIN).into_bytes()).unwrap();
    for lost in [false, true] {
        harness.start(true);
        if lost {
            harness.disk.damage(path, Vec::clear).unwrap();
        }
        let wanted = if lost { Availability::Open } else { Availability::Damaged };
        assert_eq!(harness.availability(parts[0]), wanted, "lost {lost}");
    }
    assert_ne!(harness.metadata("t-0"), Some(partition_metadata(AGAIN)), "written again");
    assert_eq!(harness.read(parts[0], false).len(), 1);
}

#[test]
fn startup_removes_the_files_of_deleted_topics() {
    let (mut harness, parts) = harness_with(&["t", "u"]);
    for part in &parts {
        assert_eq!(harness.plain("a", *part), Ok(0));
    }
    let condemned = format!("v-0.{:032x}-delete", 5);
    for dir in [condemned.as_str(), "w-0", "x-delete", "y"] {
        harness.disk.create_dir(Path::new(dir)).unwrap();
    }
    harness.delete_without_files("t");
    harness.kill_and_restart();
    for (dir, stays) in
        [("t-0", false), ("u-0", true), (condemned.as_str(), false), ("w-0", true), ("x-delete", true), ("y", true)]
    {
        assert_eq!(harness.has(dir), stays, "{dir}");
    }
    harness.load(parts[1]);
    assert_eq!(harness.read(parts[1], false).len(), 1);
}

#[test]
fn rows_that_were_lost_take_no_logs_with_them() {
    let (mut harness, parts) = harness_with(&["t", "u"]);
    for part in &parts {
        assert_eq!(harness.plain("a", *part), Ok(0));
    }
    harness.db = Db::Fake(FakeDb::default());
    harness.kill_and_restart();
    assert!(harness.has("t-0") && harness.has("u-0"), "no topic is known");
    harness.topic("t", 1);
    harness.incarnation = -1;
    harness.kill_and_restart();
    assert!(harness.has("u-0"), "written by this start or a later one");
}

#[test]
fn rows_older_than_the_log_are_reported() {
    for (records, what) in [(1, "at byte 0: meta.db does not know the leader epoch"), (2, "written in leader epoch 1,")]
    {
        let (mut harness, parts) = harness_with(&["t"]);
        let older = harness.fake().after_cut(harness.fake().may_keep().1);
        harness.kill_and_restart();
        harness.fill(parts[0], records);
        (harness.db, harness.incarnation) = (crate::harness::Db::Fake(older), -1);
        harness.kill_and_restart();
        assert_eq!(harness.availability(parts[0]), Availability::Damaged);
        let why = harness.parts[&parts[0]].lifecycle.damage().unwrap().to_string();
        let words = [what, "meta.db is older than the logs", "nothing of it is served"];
        assert!(words.iter().all(|words| why.contains(words)), "{why}");
    }
}

#[test]
fn the_largest_timestamp_is_known_after_a_clean_shutdown() {
    let (mut harness, parts) = harness_with(&["t"]);
    let p = parts[0];
    for _ in 0..3 {
        harness.plain("a", p).expect("produced");
    }
    let largest = |harness: &Harness| {
        let reader = harness.parts.get(&p).unwrap().shared.reader().expect("loaded");
        reader.max_timestamp(0..3, CodecBudget::MAX).unwrap().found()
    };
    let before = largest(&harness);
    assert!(before.is_some());
    harness.close(p);
    harness.clean_restart();
    harness.load(p);
    assert_eq!(largest(&harness), before, "T-522");
}

#[test]
fn a_reload_begins_at_the_latest_recovery_point() {
    let (mut harness, parts) = harness_with(&["t"]);
    let p = parts[0];
    assert_eq!(harness.plain("a", p), Ok(0));
    harness.close(p);
    // Batches below the recovery point are not verified again, so a wrong checksum there goes unnoticed.
    harness.disk.damage(Path::new("t-0/00000000000000000000.log"), |bytes| bytes[20] ^= 0xff).unwrap();
    harness.disk.faults().add(DiskFaultRule::always(Operation::Write, "t-0/", DiskFault::NoSpace));
    assert_eq!(harness.plain("b", p), Err(Refusal::KafkaStorageError));
    harness.disk.faults().clear();
    assert_eq!(harness.plain("b", p), Ok(1));
}

#[test]
fn damage_is_listed_without_locking_the_partitions() {
    let (harness, parts) = harness_with(&["t"]);
    let partitions =
        PartitionTable::new(part_settings(&harness.options, &Incarnations::up_to(0), &harness.disk), Clock::manual(0));
    let row = *harness.owner.as_ref().unwrap().state.part(parts[0]).unwrap();
    let source = source(&harness.log_disk(), &harness.options, &harness.catalog, &row).unwrap();
    assert_eq!(source.dir, PathBuf::from("t-0"));
    partitions.add_damaged(parts[0], oncelog_store::error::DataDamage::of_content("why".to_owned()), source);
    assert_eq!(partitions.damages().reasons(), ["why; nothing of it is served"]);
    partitions.remove(&parts);
    assert_eq!(partitions.damages().count(), 0);
}

#[test]
fn a_deleted_partition_is_removed_before_its_directory_is_reused() {
    let (mut harness, parts) = harness_with(&["t"]);
    assert_eq!(harness.plain("a", parts[0]), Ok(0));
    let partitions =
        PartitionTable::new(part_settings(&harness.options, &Incarnations::up_to(0), &harness.disk), Clock::manual(0));
    let row = *harness.owner.as_ref().unwrap().state.part(parts[0]).unwrap();
    partitions.add(parts[0], source(&harness.log_disk(), &harness.options, &harness.catalog, &row).unwrap());
    partitions.finish_drops("t-0".as_ref());
    assert!(harness.has("t-0"), "it is in service");
    // The message waits: there are no threads here.
    partitions.remove(&parts);
    partitions.finish_drops("t-1".as_ref());
    assert!(harness.has("t-0"), "only a partition with the same directory waits for it");
    partitions.finish_drops("t-0".to_uppercase().as_ref());
    assert!(!harness.has("t-0"), "the volume may ignore case");
}

#[test]
fn a_flipped_bit_in_the_topic_id_does_not_delete_the_log() {
    for at in [21, 26, 33, 41] {
        let mut harness = Harness::new(HarnessOptions { journal_bytes: 0, ..HarnessOptions::default() });
        let part = harness.topic("t", 1)[0];
        harness.plain("kept", part).unwrap();
        let (disk, log) = (harness.disk.killed(), Path::new("t-0/00000000000000000000.log"));
        let written = disk.content(log).unwrap();
        disk.damage(Path::new("t-0/partition.metadata"), |bytes| bytes[at] ^= 1).unwrap();
        harness.restart(disk, usize::MAX);
        assert_eq!(harness.plain("next", part), Err(Refusal::KafkaStorageError), "byte {at}");
        assert_eq!(harness.disk.content(log).unwrap(), written, "byte {at}");
    }
}
