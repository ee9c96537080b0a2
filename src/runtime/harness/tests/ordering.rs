//! The order of storing, delivering and publishing, with one test for each rule.

use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::{Outcome, PartitionId, Producer, Refusal};

use super::journal::{JOURNALS, with};
use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::harness::requests::at;

/// Returns a harness with a topic `t` of two partitions and a producer with the transactional id `a`.
pub(super) fn ready(options: HarnessOptions) -> (Harness, PartitionId, PartitionId, Producer) {
    let mut harness = Harness::new(options);
    let parts = harness.topic("t", 2);
    harness.warm(&parts);
    let producer = harness.init("a");
    (harness, parts[0], parts[1], producer)
}

#[test]
fn a_grant_is_delivered_before_its_add_is_answered() {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    let added = harness.send_add("a", a, &[p]);
    harness.turn_coordinator();
    assert_eq!(harness.when("grant") + 1, harness.when(&format!("reply {}", added.0)));
}

#[test]
fn an_add_is_answered_when_its_row_is_written_not_flushed_and_the_first_produce_when_row_and_log_are_on_disk() {
    for (journal_bytes, row_first) in JOURNALS.into_iter().flat_map(|bytes| [(bytes, false), (bytes, true)]) {
        let (mut harness, p, _, a) = ready(with(journal_bytes));
        let added = harness.send_add("a", a, &[p]);
        harness.turn_coordinator();
        assert_eq!(harness.status(added), Ok(()), "the row is written");
        let (flushed, written) = harness.fake().may_keep();
        assert!(flushed < written, "and not flushed");
        harness.take_frame();
        let produced = harness.send_produce("a", (a, 0), p);
        harness.turn_part(p);
        assert!(!harness.has_reply(produced));
        if row_first {
            harness.write_frame()
        } else {
            harness.sync_part(p)
        }
        assert!(!harness.has_reply(produced), "at most one of two is on disk, row first: {row_first}");
        harness.flush(p);
        assert!(harness.produced(produced).is_ok());
    }
}

#[test]
fn a_staged_offset_is_answered_when_it_is_flushed() {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    let added = harness.send_add_group("a", a, "g");
    let staged = harness.send_stage("a", a, "g", (p, 5));
    harness.turn_coordinator();
    assert_eq!(harness.status(added), Ok(()));
    assert!(!harness.has_reply(staged), "the row is not on disk");
    harness.write_queued();
    assert_eq!(harness.status(staged), Ok(()));
}

#[test]
fn a_refusal_waits_until_its_cause_is_on_disk() {
    let (mut harness, p, _, old) = ready(HarnessOptions::default());
    let taken = harness.send_init("a", 60_000);
    let fenced = harness.send_add("a", old, &[p]);
    harness.turn_coordinator();
    assert!(!harness.has_reply(fenced), "a power cut could make the old owner the owner again");
    harness.write_queued();
    assert_eq!(harness.status(fenced), Err(Refusal::ProducerFenced));
    let new = harness.producer_reply(taken).expect("the owner");
    harness.add("a", new, &[p]);
    // In a partition: out of order after a batch that is not on disk.
    let first = harness.send_produce("a", (new, 0), p);
    let third = harness.send_produce("a", (new, 2), p);
    harness.turn_part(p);
    assert!(!harness.has_reply(third), "the batch that makes it wrong could be lost");
    harness.flush(p);
    assert_eq!(harness.produced(third), Err(Refusal::OutOfOrderSequence));
    assert!(harness.produced(first).is_ok());
}

#[test]
fn a_commit_is_decided_when_all_that_was_sealed_is_on_disk_and_an_abort_without_waiting() {
    for journal_bytes in JOURNALS {
        for outcome in [Outcome::Commit, Outcome::Abort] {
            let (mut harness, p, q, a) = ready(with(journal_bytes));
            harness.add("a", a, &[p, q]);
            let data = [harness.send_produce("a", (a, 0), p), harness.send_produce("a", (a, 0), q)];
            harness.turn_part(p);
            harness.take_frame();
            harness.turn_part(q);
            harness.send_end("a", a, outcome);
            harness.turn_coordinator();
            let before = harness.written;
            harness.turn_part(p);
            harness.turn_part(q);
            harness.turn_coordinator();
            let decided = |harness: &Harness| harness.written > before;
            assert_eq!(decided(&harness), outcome == Outcome::Abort, "{outcome:?}: nothing is on disk");
            harness.flush_only(p);
            harness.turn_coordinator();
            assert_eq!(decided(&harness), outcome == Outcome::Abort, "{outcome:?}: one partition is on disk");
            harness.flush(q);
            harness.turn_coordinator();
            assert!(decided(&harness), "{outcome:?}: everything is on disk");
            harness.run_until_idle();
            assert!(data.into_iter().all(|to| harness.produced(to).is_ok()));
        }
    }
}

#[test]
fn a_marker_waits_for_its_decisions_flush_unless_the_journal_knows_its_log() {
    for journal_bytes in JOURNALS {
        for outcome in [Outcome::Commit, Outcome::Abort] {
            let (mut harness, p, q, a) = ready(with(journal_bytes));
            harness.add("a", a, &[p, q]);
            harness.produce("a", (a, 0), p);
            harness.send_end("a", a, outcome);
            harness.turn_coordinator();
            harness.turn_part(p);
            harness.turn_part(q);
            harness.turn_coordinator();
            assert_eq!(harness.fake().load().pending_markers.len(), 1, "decided");
            let requested = |harness: &Harness| [p, q].map(|part| harness.happened(&format!("mark at {}", part.0)));
            assert_eq!(requested(&harness), [journal_bytes > 0, false]);
            harness.write_queued();
            assert_eq!(requested(&harness), [true; 2]);
        }
    }
}

#[test]
fn readers_see_what_is_synced_and_see_it_before_the_answer() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, _, a) = ready(with(journal_bytes));
        let plain = harness.send_plain("x", p);
        harness.turn_part(p);
        assert_eq!((harness.high_watermark(p), harness.has_reply(plain)), (0, false), "written, not synced");
        harness.flush(p);
        assert_eq!(harness.high_watermark(p), 1);
        assert!(harness.has_reply(plain));
        harness.add("a", a, &[p]);
        harness.produce("a", (a, 0), p);
        assert_eq!((harness.high_watermark(p), harness.last_stable(p)), (2, 1));
        let ended = harness.send_end("a", a, Outcome::Commit);
        while !harness.happened("mark at") {
            harness.step_anything();
        }
        harness.turn_part(p);
        assert_eq!(harness.last_stable(p), 1, "the marker is written, not synced");
        harness.flush(p);
        assert_eq!((harness.high_watermark(p), harness.last_stable(p)), (3, 3));
        assert!(!harness.has_reply(ended));
        harness.turn_coordinator();
        assert_eq!(harness.status(ended), Ok(()));
    }
}

/// Runs until the marker requests are sent.
pub(super) fn to_markers(harness: &mut Harness) {
    while !harness.happened("mark at") {
        assert!(harness.step_anything());
    }
}

#[test]
fn end_txn_is_answered_when_every_marker_is_synced() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, q, a) = ready(with(journal_bytes));
        harness.add("a", a, &[p, q]);
        harness.produce("a", (a, 0), p);
        harness.produce("a", (a, 0), q);
        let ended = harness.send_end("a", a, Outcome::Commit);
        to_markers(&mut harness);
        harness.turn_part(p);
        harness.take_frame();
        harness.turn_part(q);
        harness.flush_only(p);
        harness.turn_coordinator();
        assert!(!harness.has_reply(ended), "a marker is not on disk");
        harness.flush(q);
        harness.turn_coordinator();
        assert_eq!(harness.status(ended), Ok(()));
    }
}

#[test]
fn offsets_of_a_commit_are_seen_when_its_markers_are_written_and_before_end_txn_is_answered() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    harness.stage("a", a, "g", (q, 9));
    assert_eq!(harness.offset("g", q, false), OffsetLookup::Absent, "T-247: staged is not committed");
    assert_eq!(harness.offset("g", q, true), OffsetLookup::Unstable, "T-821");
    let ended = harness.send_end("a", a, Outcome::Commit);
    to_markers(&mut harness);
    let command = |harness: &mut Harness| {
        let to = harness.send(crate::messages::Command::FetchOffsets {
            member: None,
            group: crate::harness::requests::group("g"),
            parts: Some(vec![q]),
            require_stable: false,
        });
        harness.turn_coordinator();
        harness.write_queued();
        let crate::messages::Reply::Offsets(offsets) = harness.take_reply(to) else { panic!("not offsets") };
        offsets[0].1.clone()
    };
    assert_eq!(command(&mut harness), OffsetLookup::Absent, "decided and stored, its marker is not written");
    harness.turn_part(p);
    harness.flush(p);
    // The offset is visible in the same turn that replies to EndTxn.
    assert_eq!(command(&mut harness), OffsetLookup::At(at(9)));
    assert_eq!(harness.status(ended), Ok(()));
    assert_eq!(harness.offset("g", q, true), OffsetLookup::At(at(9)));
}

#[test]
fn pending_markers_are_deleted_when_all_are_flushed() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, q, a) = ready(with(journal_bytes));
        harness.add("a", a, &[p, q]);
        harness.produce("a", (a, 0), p);
        harness.produce("a", (a, 0), q);
        harness.send_end("a", a, Outcome::Commit);
        to_markers(&mut harness);
        harness.turn_part(p);
        harness.take_frame();
        harness.turn_part(q);
        harness.flush_only(p);
        for _ in 0..5 {
            harness.turn_coordinator();
            harness.advance(1_000);
        }
        assert_eq!(harness.fake().load().pending_markers.len(), 1, "{journal_bytes}: a marker is not on disk");
        harness.flush(q);
        harness.run_for(2_000);
        assert_eq!(harness.fake().load().pending_markers.len(), 0, "{journal_bytes}");
    }
}

#[test]
fn transactions_back_to_back_never_meet_concurrent_transactions() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, q, a) = ready(with(journal_bytes));
        let mut replies = Vec::new();
        for n in 0..20 {
            // Each request is sent as soon as the previous one has its reply, while other work is still pending.
            let added = harness.send_add("a", a, &[p, q]);
            replies.push(harness.run_until_reply(added));
            let produced = harness.send_produce("a", (a, n), p);
            while !harness.has_reply(produced) {
                harness.step_anything();
            }
            assert!(harness.produced(produced).is_ok(), "{n}");
            let ended = harness.send_end("a", a, if n % 3 == 0 { Outcome::Abort } else { Outcome::Commit });
            replies.push(harness.run_until_reply(ended));
        }
        assert!(replies.iter().all(Result::is_ok), "{journal_bytes}: {replies:?}");
    }
}

#[test]
fn a_topic_is_published_when_it_is_on_disk() {
    let (mut harness, _, _, _) = ready(HarnessOptions::default());
    let spec = oncelog_engine::catalog::CreateTopic::by_defaults("later");
    harness.send(crate::messages::Command::CreateTopics(vec![(spec, oncelog_engine::TopicId([9; 16]))]));
    harness.turn_coordinator();
    assert!(harness.catalog.topic("later").is_none());
    harness.write_queued();
    assert!(harness.catalog.topic("later").is_some());
}

#[test]
fn topics_of_one_turn_are_published_with_all_their_partitions() {
    use oncelog_engine::catalog::CreateTopic;

    use crate::messages::{Command, TopicKey};
    let (mut harness, _, _, _) = ready(HarnessOptions::default());
    let make =
        |name: &str, n| Command::CreateTopics(vec![(CreateTopic::by_defaults(name), oncelog_engine::TopicId([n; 16]))]);
    let delete = |name: &str| Command::DeleteTopics(vec![TopicKey::Name(name.into())]);
    for command in [make("one", 1), make("two", 2), make("gone", 3), delete("gone"), delete("one"), make("one", 4)] {
        harness.send(command);
    }
    harness.turn_coordinator();
    harness.write_queued();
    let ids = ["one", "two"].map(|name| harness.catalog.topic(name).map(|topic| topic.id.0[0]));
    assert_eq!((ids, harness.catalog.topic("gone")), ([Some(4), Some(2)], None));
    harness.run_until_idle();
    let part = harness.catalog.topic("one").expect("made again").parts[0];
    assert!(harness.plain("x", part).is_ok());
}

#[test]
fn an_add_that_is_repeated_is_answered_after_the_grant_it_repeats() {
    let (mut harness, _, _, a) = ready(HarnessOptions::default());
    let p = harness.topic("unused", 1)[0];
    let first = harness.send_add("a", a, &[p]);
    harness.turn_coordinator();
    let again = harness.send_add("a", a, &[p]);
    harness.turn_coordinator();
    assert!(!harness.has_reply(again), "the grant has not reached the partition");
    harness.write_queued();
    assert!(harness.has_reply(first) && harness.has_reply(again));
    assert!(
        harness.parts[&p].mailbox.iter().any(|message| matches!(message, crate::messages::PartitionMessage::Grant(_)))
    );
}
