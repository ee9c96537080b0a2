//! The journal: which writes share a flush, which replies wait for it, and how it is replayed.

use std::path::{Path, PathBuf};

use oncelog_config::Durability;
use oncelog_engine::group::{GroupReply, LeavingMember};
use oncelog_engine::{Outcome, PartitionId, Refusal, ReplyTo, TopicId};
use oncelog_store::StoreSizes;
use oncelog_store::disk::Disk;
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
use oncelog_store::journal::{FILES, is_kept_file};
use oncelog_store::mem_disk::PowerCut;

use super::ordering::{ready, to_markers};
use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::harness::requests::group;
use crate::messages::{Command, PartitionMessage};
use crate::owners::partition::published::Availability;

/// Values of `journal_bytes`: with a journal and without.
pub(super) const JOURNALS: [u64; 2] = [1 << 20, 0];

pub(super) fn with(journal_bytes: u64) -> HarnessOptions {
    HarnessOptions { journal_bytes, ..HarnessOptions::default() }
}

impl Harness {
    /// A partition's last turn reaches the disk, with everything else that is queued.
    pub(super) fn flush(&mut self, part: PartitionId) {
        self.sync_part(part);
        self.write_queued();
    }

    /// The same without other partitions' turns. With a journal, the turn must be in the frame that was taken.
    pub(super) fn flush_only(&mut self, part: PartitionId) {
        if self.options.journal_bytes == 0 {
            self.flush(part)
        } else {
            self.write_frame()
        }
        assert_eq!(self.high_watermark(part), self.log_end(part));
    }

    fn write_with_acks_1(&mut self, part: PartitionId) -> ReplyTo {
        let to = self.send_plain("acks=1", part);
        let Some(PartitionMessage::Append(append)) = self.parts.get_mut(&part).unwrap().mailbox.back_mut() else {
            panic!()
        };
        append.durable = false;
        self.turn_part(part);
        to
    }

    fn first_segment(&self, part: PartitionId) -> PathBuf {
        self.log_dir(part).join("00000000000000000000.log")
    }

    fn cut_and_load(&mut self, part: PartitionId) {
        self.cut_and_restart(PowerCut::LoseAll, 0);
        assert_eq!(self.broken, None);
        self.load(part);
    }

    fn kept_files(&self) -> usize {
        self.disk.list(Path::new("")).unwrap().iter().filter(|name| is_kept_file(name)).count()
    }
}

#[test]
fn end_txn_takes_exactly_one_frame_and_no_other_flush() {
    for outcome in [Outcome::Commit, Outcome::Abort] {
        let mut harness = Harness::on_sqlite(HarnessOptions::default());
        let (parts, a) = (harness.topic("t", 8), harness.init("a"));
        harness.add("a", a, &parts);
        for part in &parts {
            harness.produce("a", (a, 0), *part);
        }
        harness.stage("a", a, "g", (parts[0], 1));
        harness.disk.faults().start_recording();
        let ended = harness.send_end("a", a, outcome);
        to_markers(&mut harness);
        parts.iter().for_each(|part| harness.turn_part(*part));
        harness.turn_coordinator();
        assert!(!harness.has_reply(ended) && harness.take_frame());
        assert!(!harness.frame.as_ref().unwrap().flushes_rows);
        harness.write_frame();
        harness.turn_coordinator();
        assert_eq!(harness.status(ended), Ok(()));
        let flushed =
            harness.disk.faults().recorded().into_iter().filter(|(operation, _)| *operation == Operation::Sync);
        assert_eq!(flushed.map(|(_, path)| path).collect::<Vec<_>>(), [Path::new(FILES[0])]);
        let shown = harness.read(parts[7], true);
        harness.cut_and_load(parts[7]);
        assert_eq!((shown.len(), harness.read(parts[7], true)), (2, shown));
    }
}

/// Every sequence of five steps out of: a small append, a large one, a flush of the file, a frame.
#[test]
fn small_and_large_appends_are_all_acknowledged_in_order() {
    for steps in 0..4_u32.pow(5) {
        let (mut harness, p, ..) = ready(HarnessOptions::default());
        harness.load(p);
        let mut requested = Vec::new();
        for step in (0..5).map(|n| steps >> (2 * n) & 3) {
            match step {
                0 => requested.push(harness.send_plain("small", p)),
                1 => requested.push(harness.send_plain(&"L".repeat(StoreSizes::REAL.entry_bytes), p)),
                2 => harness.sync_part(p),
                _ => harness.write_frame(),
            }
            harness.turn_part(p);
            let shown = harness.high_watermark(p);
            assert!(
                requested.iter().zip(0..).all(|(to, offset)| harness.has_reply(*to) == (offset < shown)),
                "{steps}"
            );
        }
        let (shown, disk) = (harness.read(p, false), harness.disk.crash(PowerCut::LoseAll));
        harness.run_until_idle();
        assert!(requested.iter().all(|to| harness.produced(*to).is_ok()), "{steps}");
        harness.restart(disk, 0);
        harness.load(p);
        assert_eq!(harness.published(p).availability, Availability::Open, "{steps}");
        assert!(harness.read(p, false).starts_with(&shown), "{steps}");
    }
}

#[test]
fn acks_1_waits_only_after_a_marker_that_startup_would_cut() {
    for is_proven in [false, true] {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        harness.add("a", a, &[p]);
        harness.produce("a", (a, 0), p);
        let before = harness.write_with_acks_1(p);
        harness.send_end("a", a, Outcome::Commit);
        harness.turn_coordinator();
        harness.turn_part(p);
        let after = harness.write_with_acks_1(p);
        if is_proven {
            harness.write_frame();
        }
        assert_eq!((harness.log_end(p), harness.has_reply(before), harness.has_reply(after)), (4, true, is_proven));
        // The log keeps the marker, while the decision is lost unless it was flushed.
        harness.cut_and_restart(PowerCut::LoseNothing, 0);
        assert_eq!((harness.high_watermark(p), harness.last_stable(p)), if is_proven { (4, 4) } else { (2, 0) });
        assert_eq!(harness.end("a", a, Outcome::Abort).is_err(), is_proven);
    }
}

#[test]
fn a_flipped_bit_below_the_journals_end_is_repaired_or_is_damage_and_is_never_cut() {
    for (is_settled, availability) in [(false, Availability::Open), (true, Availability::Damaged)] {
        let (mut harness, p, q, _) = ready(HarnessOptions::default());
        assert_eq!((harness.plain("first", p), harness.plain("last", p)), (Ok(0), Ok(1)));
        if is_settled {
            harness.settle();
        }
        harness.plain("the next frame says what is settled", q).unwrap();
        let path = harness.first_segment(p);
        let whole = harness.disk.content(&path).unwrap();
        harness.disk.sync_all().unwrap();
        harness.disk.damage(&path, |file| *file.last_mut().unwrap() ^= 1).unwrap();
        for start in 1..=2 {
            harness.cut_and_load(p);
            let found = harness.disk.content(&path).unwrap();
            let state = (harness.published(p).availability, found.len(), found == whole);
            assert_eq!(state, (availability, whole.len(), !is_settled), "start {start}");
        }
        let witness = harness.log_dir(p).join("00000000000000000002.reached");
        assert!(harness.disk.exists(&witness).unwrap());
        harness.disk.damage(&path, |file| *file = whole).unwrap();
        harness.cut_and_load(p);
        assert_eq!(harness.plain("x", p), Ok(2));
        harness.close(p);
        harness.cut_and_load(p);
        assert!(!harness.disk.exists(&witness).unwrap(), "the recovery point has passed it");
    }
}

#[test]
fn the_entries_of_a_damaged_partition_are_kept_until_its_file_is_back() {
    let (mut harness, p, q, _) = ready(HarnessOptions::default());
    harness.plain("settled", p).unwrap();
    harness.settle();
    let path = harness.first_segment(p);
    let settled = harness.disk.content(&path).unwrap();
    for _ in 0..40 {
        harness.plain("only in the journal", p).unwrap();
    }
    let shown = harness.read(p, false);
    harness.disk.damage(&path, Vec::clear).unwrap();
    for offset in 0..2 {
        harness.cut_and_load(p);
        assert_eq!((harness.plain("x", p), harness.plain("x", q)), (Err(Refusal::KafkaStorageError), Ok(offset)));
        assert_eq!(harness.kept_files(), 1);
    }
    harness.stop();
    harness.disk.damage(&path, |file| *file = settled).unwrap();
    harness.start(true);
    harness.load(p);
    assert_eq!((harness.kept_files(), harness.read(p, false)), (0, shown));
    assert_eq!(harness.plain("x", p), Ok(41));
    harness.cut_and_load(p);
    assert_eq!(harness.high_watermark(p), 42);
}

#[test]
fn a_recreated_topic_gets_no_entry_of_the_deleted_one() {
    let (mut harness, old, ..) = ready(HarnessOptions::default());
    harness.fill(old, 3);
    harness.send_delete("t");
    harness.run_until_idle();
    let new = harness.topic_as(TopicId([9; 16]), "t", 1)[0];
    assert_eq!(harness.plain("new", new), Ok(0));
    let (shown, bytes) = (harness.read(new, false), harness.disk.content(&harness.first_segment(new)).unwrap());
    harness.cut_and_load(new);
    assert_eq!((harness.read(new, false), harness.kept_files()), (shown, 0));
    assert_eq!(harness.disk.content(&harness.first_segment(new)).unwrap(), bytes);
}

#[test]
fn startup_without_a_journal_replays_the_last_one_and_removes_it() {
    for options in [HarnessOptions { durability: Durability::Relaxed, ..HarnessOptions::default() }, with(0)] {
        let (mut harness, p, ..) = ready(HarnessOptions::default());
        harness.fill(p, 3);
        assert_eq!(harness.disk.crash(PowerCut::LoseAll).size(&harness.first_segment(p)).unwrap(), 0);
        harness.options = options;
        for _ in 0..2 {
            harness.cut_and_load(p);
            assert_eq!(harness.high_watermark(p), 3);
            assert!(FILES.iter().all(|name| !harness.disk.exists(Path::new(name)).unwrap()));
        }
    }
}

#[test]
fn a_group_that_fails_is_neither_answered_nor_shown() {
    for (operation, fault) in [(Operation::Write, DiskFault::NoSpace), (Operation::Sync, DiskFault::Io)] {
        let (mut harness, p, ..) = ready(HarnessOptions::default());
        harness.plain("kept", p).unwrap();
        harness.disk.faults().add(DiskFaultRule::once(operation, "journal-", fault));
        let lost = harness.send_plain("lost", p);
        harness.run_until_idle();
        assert!(harness.broken.is_some() && !harness.has_reply(lost) && harness.high_watermark(p) == 1);
        harness.cut_and_load(p);
        assert_eq!(harness.high_watermark(p), 1);
    }
}

#[test]
fn the_first_marker_of_a_partition_waits_until_it_is_stored_as_transactional() {
    let mut harness = Harness::new(HarnessOptions::default());
    let (p, a) = (harness.topic("t", 1)[0], harness.init("a"));
    harness.send_plain("the journal knows this log", p);
    harness.run_until_idle();
    harness.send_add("a", a, &[p]);
    harness.send_init("a", 60_000);
    for _ in 0..3 {
        harness.turn_coordinator();
        harness.turn_part(p);
    }
    assert_eq!(harness.log_end(p), 1);
    harness.run_until_idle();
    assert_eq!(harness.markers(p).len(), 1);
}

#[test]
fn a_heartbeat_waits_for_the_flush_of_a_group_but_not_of_a_transaction() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, _, a) = ready(with(journal_bytes));
        let claim = harness.member("g", "m");
        harness.send_add("a", a, &[p]);
        let beat = harness.send(Command::Heartbeat(group("g"), claim.clone()));
        harness.turn_coordinator();
        assert!(matches!(harness.group_reply(beat), GroupReply::Heartbeat(Ok(()))));

        let leaving = LeavingMember { member: claim.member.clone(), instance: None, reason: None };
        harness.send(Command::Leave(group("g"), vec![leaving]));
        // The first one shares the commit that empties the group, and the second one follows it.
        let beats = [0, 1].map(|_| {
            let beat = harness.send(Command::Heartbeat(group("g"), claim.clone()));
            harness.turn_coordinator();
            beat
        });
        assert_eq!(beats.map(|beat| harness.has_reply(beat)), [false; 2]);
        harness.write_queued();
        for beat in beats {
            assert!(matches!(harness.group_reply(beat), GroupReply::Heartbeat(Err(Refusal::UnknownMemberId))));
        }
    }
}

#[test]
fn a_frame_that_is_behind_the_last_one_restarts_the_broker_and_answers_nobody() {
    let (mut harness, p, ..) = ready(HarnessOptions::default());
    harness.plain("x", p).unwrap();
    let to = harness.send_plain("y", p);
    harness.turn_part(p);
    assert!(harness.take_frame());
    harness.frame.as_mut().unwrap().last_entry = 0;
    harness.write_frame();
    assert!(harness.broken.as_ref().is_some_and(|why| why.contains("overtaken")), "{:?}", harness.broken);
    assert!(!harness.has_reply(to));
}
