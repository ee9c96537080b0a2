//! What must be stored, delivered or shown before what: one test for each rule of order.

use super::World;
use super::ask::at;
use super::build::How;
use super::journal::{JOURNALS, with};
use crate::engine::ledger::offsets::Seen;
use crate::engine::{Outcome, PartId, Producer, Refusal};

/// A world with a topic `t` of two partitions and an owner of the id `a`.
pub(super) fn ready(how: How) -> (World, PartId, PartId, Producer) {
    let mut world = World::new(how);
    let parts = world.topic("t", 2);
    world.warm(&parts);
    let producer = world.init("a");
    (world, parts[0], parts[1], producer)
}

#[test]
fn a_grant_is_delivered_before_its_add_is_answered() {
    let (mut world, p, _, a) = ready(How::default());
    let added = world.ask_add("a", a, &[p]);
    world.turn_ledger();
    assert_eq!(world.when("grant") + 1, world.when(&format!("answer {}", added.0)));
}

#[test]
fn an_add_is_answered_when_its_row_is_written_not_flushed_and_the_first_produce_when_row_and_log_are_on_disk() {
    for (journal_bytes, row_first) in JOURNALS.into_iter().flat_map(|bytes| [(bytes, false), (bytes, true)]) {
        let (mut world, p, _, a) = ready(with(journal_bytes));
        let added = world.ask_add("a", a, &[p]);
        world.turn_ledger();
        assert_eq!(world.verdict(added), Ok(()), "the row is written");
        let (flushed, written) = world.fake().may_keep();
        assert!(flushed < written, "and not flushed");
        world.take_group();
        let produced = world.ask_produce("a", (a, 0), p);
        world.turn_part(p);
        assert!(!world.is_answered(produced));
        if row_first {
            world.write_group()
        } else {
            world.sync_part(p)
        }
        assert!(!world.is_answered(produced), "at most one of two is on disk, row first: {row_first}");
        world.flush(p);
        assert!(world.produced(produced).is_ok());
    }
}

#[test]
fn a_staged_offset_is_answered_when_it_is_flushed() {
    let (mut world, p, _, a) = ready(How::default());
    let added = world.ask_add_group("a", a, "g");
    let staged = world.ask_stage("a", a, "g", (p, 5));
    world.turn_ledger();
    assert_eq!(world.verdict(added), Ok(()));
    assert!(!world.is_answered(staged), "the row is not on disk");
    world.write_queued();
    assert_eq!(world.verdict(staged), Ok(()));
}

#[test]
fn a_refusal_waits_for_what_it_rests_on() {
    let (mut world, p, _, old) = ready(How::default());
    let taken = world.ask_init("a", 60_000);
    let fenced = world.ask_add("a", old, &[p]);
    world.turn_ledger();
    assert!(!world.is_answered(fenced), "a power cut could make the old owner the owner again");
    world.write_queued();
    assert_eq!(world.verdict(fenced), Err(Refusal::ProducerFenced));
    let new = world.owner_answered(taken).expect("the owner");
    world.add("a", new, &[p]);
    // In a partition: out of order behind a batch that is not on disk.
    let first = world.ask_produce("a", (new, 0), p);
    let third = world.ask_produce("a", (new, 2), p);
    world.turn_part(p);
    assert!(!world.is_answered(third), "the batch that makes it wrong could be lost");
    world.flush(p);
    assert_eq!(world.produced(third), Err(Refusal::OutOfOrderSequence));
    assert!(world.produced(first).is_ok());
}

#[test]
fn a_commit_is_decided_when_all_that_was_sealed_is_on_disk_and_an_abort_without_waiting() {
    for journal_bytes in JOURNALS {
        for outcome in [Outcome::Commit, Outcome::Abort] {
            let (mut world, p, q, a) = ready(with(journal_bytes));
            world.add("a", a, &[p, q]);
            let data = [world.ask_produce("a", (a, 0), p), world.ask_produce("a", (a, 0), q)];
            world.turn_part(p);
            world.take_group();
            world.turn_part(q);
            world.ask_end("a", a, outcome);
            world.turn_ledger();
            let before = world.written;
            world.turn_part(p);
            world.turn_part(q);
            world.turn_ledger();
            let decided = |world: &World| world.written > before;
            assert_eq!(decided(&world), outcome == Outcome::Abort, "{outcome:?}: nothing is on disk");
            world.flush_only(p);
            world.turn_ledger();
            assert_eq!(decided(&world), outcome == Outcome::Abort, "{outcome:?}: one partition is on disk");
            world.flush(q);
            world.turn_ledger();
            assert!(decided(&world), "{outcome:?}: everything is on disk");
            world.run_to_rest();
            assert!(data.into_iter().all(|to| world.produced(to).is_ok()));
        }
    }
}

#[test]
fn a_marker_waits_for_its_decisions_flush_unless_the_journal_knows_its_log() {
    for journal_bytes in JOURNALS {
        for outcome in [Outcome::Commit, Outcome::Abort] {
            let (mut world, p, q, a) = ready(with(journal_bytes));
            world.add("a", a, &[p, q]);
            world.produce("a", (a, 0), p);
            world.ask_end("a", a, outcome);
            world.turn_ledger();
            world.turn_part(p);
            world.turn_part(q);
            world.turn_ledger();
            assert_eq!(world.fake().load().owed.len(), 1, "decided");
            let asked = |world: &World| [p, q].map(|part| world.happened(&format!("mark at {}", part.0)));
            assert_eq!(asked(&world), [journal_bytes > 0, false]);
            world.write_queued();
            assert_eq!(asked(&world), [true; 2]);
        }
    }
}

#[test]
fn readers_see_what_is_synced_and_see_it_before_the_answer() {
    for journal_bytes in JOURNALS {
        let (mut world, p, _, a) = ready(with(journal_bytes));
        let plain = world.ask_plain("x", p);
        world.turn_part(p);
        assert_eq!((world.watermark(p), world.is_answered(plain)), (0, false), "written, not synced");
        world.flush(p);
        assert_eq!(world.watermark(p), 1);
        assert!(world.is_answered(plain));
        world.add("a", a, &[p]);
        world.produce("a", (a, 0), p);
        assert_eq!((world.watermark(p), world.last_stable(p)), (2, 1));
        let ended = world.ask_end("a", a, Outcome::Commit);
        while !world.happened("mark at") {
            world.step_anything();
        }
        world.turn_part(p);
        assert_eq!(world.last_stable(p), 1, "the marker is written, not synced");
        world.flush(p);
        assert_eq!((world.watermark(p), world.last_stable(p)), (3, 3));
        assert!(!world.is_answered(ended));
        world.turn_ledger();
        assert_eq!(world.verdict(ended), Ok(()));
    }
}

/// Runs until the markers' letters are out.
pub(super) fn to_markers(world: &mut World) {
    while !world.happened("mark at") {
        assert!(world.step_anything());
    }
}

#[test]
fn end_txn_is_answered_when_every_marker_is_synced() {
    for journal_bytes in JOURNALS {
        let (mut world, p, q, a) = ready(with(journal_bytes));
        world.add("a", a, &[p, q]);
        world.produce("a", (a, 0), p);
        world.produce("a", (a, 0), q);
        let ended = world.ask_end("a", a, Outcome::Commit);
        to_markers(&mut world);
        world.turn_part(p);
        world.take_group();
        world.turn_part(q);
        world.flush_only(p);
        world.turn_ledger();
        assert!(!world.is_answered(ended), "a marker is not on disk");
        world.flush(q);
        world.turn_ledger();
        assert_eq!(world.verdict(ended), Ok(()));
    }
}

#[test]
fn offsets_of_a_commit_are_seen_when_its_markers_are_written_and_before_end_txn_is_answered() {
    let (mut world, p, q, a) = ready(How::default());
    world.add("a", a, &[p]);
    world.produce("a", (a, 0), p);
    world.stage("a", a, "g", (q, 9));
    assert_eq!(world.offset("g", q, false), Seen::Absent, "T-247: staged is not committed");
    assert_eq!(world.offset("g", q, true), Seen::Unstable, "T-821");
    let ended = world.ask_end("a", a, Outcome::Commit);
    to_markers(&mut world);
    let command = |world: &mut World| {
        let to = world.ask(crate::runtime::post::Command::FetchOffsets {
            group: super::ask::group("g"),
            parts: Some(vec![q]),
            require_stable: false,
        });
        world.turn_ledger();
        world.write_queued();
        let crate::runtime::post::Answer::Offsets(offsets) = world.answer(to) else { panic!("not offsets") };
        offsets[0].1.clone()
    };
    assert_eq!(command(&mut world), Seen::Absent, "decided and stored, its marker is not written");
    world.turn_part(p);
    world.flush(p);
    // In the very turn that answers EndTxn the offset is there.
    assert_eq!(command(&mut world), Seen::At(at(9)));
    assert_eq!(world.verdict(ended), Ok(()));
    assert_eq!(world.offset("g", q, true), Seen::At(at(9)));
}

#[test]
fn a_debt_is_forgotten_when_every_partition_is_synced_beyond_its_marker() {
    for journal_bytes in JOURNALS {
        let (mut world, p, q, a) = ready(with(journal_bytes));
        world.add("a", a, &[p, q]);
        world.produce("a", (a, 0), p);
        world.produce("a", (a, 0), q);
        world.ask_end("a", a, Outcome::Commit);
        to_markers(&mut world);
        world.turn_part(p);
        world.take_group();
        world.turn_part(q);
        world.flush_only(p);
        for _ in 0..5 {
            world.turn_ledger();
            world.advance(1_000);
        }
        assert_eq!(world.fake().load().owed.len(), 1, "{journal_bytes}: a marker is not on disk");
        world.flush(q);
        world.run_for(2_000);
        assert_eq!(world.fake().load().owed.len(), 0, "{journal_bytes}");
    }
}

#[test]
fn transactions_back_to_back_never_meet_concurrent_transactions() {
    for journal_bytes in JOURNALS {
        let (mut world, p, q, a) = ready(with(journal_bytes));
        let mut answers = Vec::new();
        for n in 0..20 {
            // Each request leaves when the one before is answered, and nothing else has come to rest by then.
            let added = world.ask_add("a", a, &[p, q]);
            answers.push(world.until_answered(added));
            let produced = world.ask_produce("a", (a, n), p);
            while !world.is_answered(produced) {
                world.step_anything();
            }
            assert!(world.produced(produced).is_ok(), "{n}");
            let ended = world.ask_end("a", a, if n % 3 == 0 { Outcome::Abort } else { Outcome::Commit });
            answers.push(world.until_answered(ended));
        }
        assert!(answers.iter().all(Result::is_ok), "{journal_bytes}: {answers:?}");
    }
}

#[test]
fn a_topic_is_made_known_when_it_is_on_disk() {
    let (mut world, _, _, _) = ready(How::default());
    let spec = crate::engine::catalog::CreateTopic::by_defaults("later");
    world.ask(crate::runtime::post::Command::CreateTopics(vec![(spec, crate::engine::TopicId([9; 16]))]));
    world.turn_ledger();
    assert!(world.catalog.topic("later").is_none());
    world.write_queued();
    assert!(world.catalog.topic("later").is_some());
}

#[test]
fn topics_of_one_turn_are_made_known_with_all_their_partitions() {
    use crate::engine::catalog::CreateTopic;
    use crate::runtime::post::{Command, TopicKey};
    let (mut world, _, _, _) = ready(How::default());
    let make =
        |name: &str, n| Command::CreateTopics(vec![(CreateTopic::by_defaults(name), crate::engine::TopicId([n; 16]))]);
    let delete = |name: &str| Command::DeleteTopics(vec![TopicKey::Name(name.into())]);
    for command in [make("one", 1), make("two", 2), make("gone", 3), delete("gone"), delete("one"), make("one", 4)] {
        world.ask(command);
    }
    world.turn_ledger();
    world.write_queued();
    let ids = ["one", "two"].map(|name| world.catalog.topic(name).map(|topic| topic.id.0[0]));
    assert_eq!((ids, world.catalog.topic("gone")), ([Some(4), Some(2)], None));
    world.run_to_rest();
    let part = world.catalog.topic("one").expect("made anew").parts[0];
    assert!(world.plain("x", part).is_ok());
}

#[test]
fn an_add_that_is_repeated_is_answered_behind_the_permission_it_repeats() {
    let (mut world, _, _, a) = ready(How::default());
    let p = world.topic("unused", 1)[0];
    let first = world.ask_add("a", a, &[p]);
    world.turn_ledger();
    let again = world.ask_add("a", a, &[p]);
    world.turn_ledger();
    assert!(!world.is_answered(again), "the permission is not in the partition's hands");
    world.write_queued();
    assert!(world.is_answered(first) && world.is_answered(again));
    assert!(world.parts[&p].mail.iter().any(|letter| matches!(letter, crate::runtime::post::PartLetter::Grant(_))));
}
