//! The journal between the owners and the disk: what shares a flush, who waits for it, and what a start makes of it.

use std::path::{Path, PathBuf};

use super::World;
use super::build::How;
use super::ordering::{ready, to_markers};
use crate::config::Durability;
use crate::engine::{Outcome, PartId, Refusal, ReplyTo, TopicId};
use crate::runtime::partition::published::Availability;
use crate::runtime::post::PartLetter;
use crate::store::disk::Disk;
use crate::store::faults::{Fault, Operation, Rule};
use crate::store::journal::{FILES, SMALL_BYTES, is_kept_file};
use crate::store::mem_disk::Cut;

/// Values of `journal_bytes`: with a journal and without.
pub(super) const JOURNALS: [u64; 2] = [1 << 20, 0];

pub(super) fn with(journal_bytes: u64) -> How {
    How { journal_bytes, ..How::default() }
}

impl World {
    /// A partition's last turn reaches the disk, with everything else that is queued.
    pub(super) fn flush(&mut self, part: PartId) {
        self.sync_part(part);
        self.write_queued();
    }

    /// The same without other partitions' turns. With a journal, the turn must be in the group that was taken.
    pub(super) fn flush_only(&mut self, part: PartId) {
        if self.how.journal_bytes == 0 {
            self.flush(part)
        } else {
            self.write_group()
        }
        assert_eq!(self.watermark(part), self.log_end(part));
    }

    fn write_with_acks_1(&mut self, part: PartId) -> ReplyTo {
        let to = self.ask_plain("acks=1", part);
        let Some(PartLetter::Append(append)) = self.parts.get_mut(&part).unwrap().mail.back_mut() else { panic!() };
        append.durable = false;
        self.turn_part(part);
        to
    }

    fn first_segment(&self, part: PartId) -> PathBuf {
        self.log_dir(part).join("00000000000000000000.log")
    }

    fn cut_and_load(&mut self, part: PartId) {
        self.cut_and_restart(Cut::LoseAll, 0);
        assert_eq!(self.broken, None);
        self.load(part);
    }

    fn kept_files(&self) -> usize {
        self.disk.list(Path::new("")).unwrap().iter().filter(|name| is_kept_file(name)).count()
    }
}

#[test]
fn end_txn_takes_exactly_one_group_and_no_other_flush() {
    for outcome in [Outcome::Commit, Outcome::Abort] {
        let mut world = World::on_sqlite(How::default());
        let (parts, a) = (world.topic("t", 8), world.init("a"));
        world.add("a", a, &parts);
        for part in &parts {
            world.produce("a", (a, 0), *part);
        }
        world.stage("a", a, "g", (parts[0], 1));
        world.disk.faults().note();
        let ended = world.ask_end("a", a, outcome);
        to_markers(&mut world);
        parts.iter().for_each(|part| world.turn_part(*part));
        world.turn_ledger();
        assert!(!world.is_answered(ended) && world.take_group());
        assert!(!world.group.as_ref().unwrap().flushes_rows);
        world.write_group();
        world.turn_ledger();
        assert_eq!(world.verdict(ended), Ok(()));
        let flushed = world.disk.faults().noted().into_iter().filter(|(operation, _)| *operation == Operation::Sync);
        assert_eq!(flushed.map(|(_, path)| path).collect::<Vec<_>>(), [Path::new(FILES[0])]);
        let shown = world.read(parts[7], true);
        world.cut_and_load(parts[7]);
        assert_eq!((shown.len(), world.read(parts[7], true)), (2, shown));
    }
}

/// Every sequence of five steps out of: a small append, a large one, a flush of the file, a group.
#[test]
fn small_and_large_appends_are_answered_in_order_and_nobody_is_left_waiting() {
    for steps in 0..4_u32.pow(5) {
        let (mut world, p, ..) = ready(How::default());
        world.load(p);
        let mut asked = Vec::new();
        for step in (0..5).map(|n| steps >> (2 * n) & 3) {
            match step {
                0 => asked.push(world.ask_plain("small", p)),
                1 => asked.push(world.ask_plain(&"L".repeat(SMALL_BYTES), p)),
                2 => world.sync_part(p),
                _ => world.write_group(),
            }
            world.turn_part(p);
            let shown = world.watermark(p);
            assert!(asked.iter().zip(0..).all(|(to, offset)| world.is_answered(*to) == (offset < shown)), "{steps}");
        }
        let (shown, disk) = (world.read(p, false), world.disk.crash(Cut::LoseAll));
        world.run_to_rest();
        assert!(asked.iter().all(|to| world.produced(*to).is_ok()), "{steps}");
        world.restart(disk, 0);
        world.load(p);
        assert_eq!(world.published(p).availability, Availability::Open, "{steps}");
        assert!(world.read(p, false).starts_with(&shown), "{steps}");
    }
}

#[test]
fn acks_1_waits_only_behind_a_marker_that_a_start_would_cut() {
    for is_proven in [false, true] {
        let (mut world, p, _, a) = ready(How::default());
        world.add("a", a, &[p]);
        world.produce("a", (a, 0), p);
        world.ask_end("a", a, Outcome::Commit);
        world.turn_ledger();
        world.turn_part(p);
        let before = world.write_with_acks_1(p);
        world.turn_ledger();
        world.turn_part(p);
        let behind = world.write_with_acks_1(p);
        if is_proven {
            world.write_group();
        }
        assert_eq!((world.log_end(p), world.is_answered(before), world.is_answered(behind)), (4, true, is_proven));
        // The log keeps the marker, while the decision is lost unless it was flushed.
        world.cut_and_restart(Cut::LoseNothing, 0);
        assert_eq!((world.watermark(p), world.last_stable(p)), if is_proven { (4, 4) } else { (2, 0) });
        assert_eq!(world.end("a", a, Outcome::Abort).is_err(), is_proven);
    }
}

#[test]
fn a_flipped_bit_below_the_journals_end_is_repaired_or_is_damage_and_is_never_cut() {
    for (is_settled, availability) in [(false, Availability::Open), (true, Availability::Damaged)] {
        let (mut world, p, q, _) = ready(How::default());
        assert_eq!((world.plain("first", p), world.plain("last", p)), (Ok(0), Ok(1)));
        if is_settled {
            world.settle();
        }
        world.plain("the next group says what is settled", q).unwrap();
        let path = world.first_segment(p);
        let whole = world.disk.content(&path).unwrap();
        world.disk.sync_all().unwrap();
        world.disk.damage(&path, |file| *file.last_mut().unwrap() ^= 1).unwrap();
        for start in 1..=2 {
            world.cut_and_load(p);
            let found = world.disk.content(&path).unwrap();
            let state = (world.published(p).availability, found.len(), found == whole);
            assert_eq!(state, (availability, whole.len(), !is_settled), "start {start}");
        }
        let witness = world.log_dir(p).join("00000000000000000002.reached");
        assert_eq!(world.disk.exists(&witness).unwrap(), is_settled);
        world.disk.damage(&path, |file| *file = whole).unwrap();
        world.cut_and_load(p);
        assert_eq!((world.plain("x", p), world.disk.exists(&witness).unwrap()), (Ok(2), false));
    }
}

#[test]
fn the_entries_of_a_damaged_partition_are_kept_until_its_file_is_back() {
    let (mut world, p, q, _) = ready(How::default());
    world.plain("settled", p).unwrap();
    world.settle();
    let path = world.first_segment(p);
    let settled = world.disk.content(&path).unwrap();
    for _ in 0..40 {
        world.plain("only in the journal", p).unwrap();
    }
    let shown = world.read(p, false);
    world.disk.damage(&path, Vec::clear).unwrap();
    for offset in 0..2 {
        world.cut_and_load(p);
        assert_eq!((world.plain("x", p), world.plain("x", q)), (Err(Refusal::KafkaStorageError), Ok(offset)));
        assert_eq!(world.kept_files(), 1);
    }
    world.stop();
    world.disk.damage(&path, |file| *file = settled).unwrap();
    world.start(true);
    world.load(p);
    assert_eq!((world.kept_files(), world.read(p, false)), (0, shown));
    assert_eq!(world.plain("x", p), Ok(41));
    world.cut_and_load(p);
    assert_eq!(world.watermark(p), 42);
}

#[test]
fn a_recreated_topic_gets_no_entry_of_the_deleted_one() {
    let (mut world, old, ..) = ready(How::default());
    world.fill(old, 3);
    world.ask_delete("t");
    world.run_to_rest();
    let new = world.topic_as(TopicId([9; 16]), "t", 1)[0];
    assert_eq!(world.plain("new", new), Ok(0));
    let (shown, bytes) = (world.read(new, false), world.disk.content(&world.first_segment(new)).unwrap());
    world.cut_and_load(new);
    assert_eq!((world.read(new, false), world.kept_files()), (shown, 0));
    assert_eq!(world.disk.content(&world.first_segment(new)).unwrap(), bytes);
}

#[test]
fn a_start_without_a_journal_replays_the_last_one_and_removes_it() {
    for how in [How { durability: Durability::Relaxed, ..How::default() }, with(0)] {
        let (mut world, p, ..) = ready(How::default());
        world.fill(p, 3);
        assert_eq!(world.disk.crash(Cut::LoseAll).size(&world.first_segment(p)).unwrap(), 0);
        world.how = how;
        for _ in 0..2 {
            world.cut_and_load(p);
            assert_eq!(world.watermark(p), 3);
            assert!(FILES.iter().all(|name| !world.disk.exists(Path::new(name)).unwrap()));
        }
    }
}

#[test]
fn a_group_that_fails_is_neither_answered_nor_shown() {
    for (operation, fault) in [(Operation::Write, Fault::NoSpace), (Operation::Sync, Fault::Io)] {
        let (mut world, p, ..) = ready(How::default());
        world.plain("kept", p).unwrap();
        world.disk.faults().add(Rule::once(operation, "journal-", fault));
        let lost = world.ask_plain("lost", p);
        world.run_to_rest();
        assert!(world.broken.is_some() && !world.is_answered(lost) && world.watermark(p) == 1);
        world.cut_and_load(p);
        assert_eq!(world.watermark(p), 1);
    }
}

#[test]
fn the_first_marker_of_a_partition_waits_until_it_is_stored_as_transactional() {
    let mut world = World::new(How::default());
    let (p, a) = (world.topic("t", 1)[0], world.init("a"));
    world.ask_plain("the journal knows this log", p);
    world.run_to_rest();
    world.ask_add("a", a, &[p]);
    world.ask_init("a", 60_000);
    for _ in 0..3 {
        world.turn_ledger();
        world.turn_part(p);
    }
    assert_eq!(world.log_end(p), 1);
    world.run_to_rest();
    assert_eq!(world.markers(p).len(), 1);
}
