//! The coordinator's store on a full disk: nothing changes, clients get retriable errors, and nothing spins.

use oncelog_engine::coordinator::describe::KafkaTxnState;
use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::{Outcome, Refusal};

use super::ordering::ready;
use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::harness::store::DbMode;
use crate::messages::Reply;

#[test]
fn a_full_disk_refuses_every_request_without_side_effects() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.fake().set(DbMode::Full);
    let refused = [
        ("InitProducerId", harness.send_init("new", 1_000)),
        ("InitProducerId of an idle id", harness.send_init("b", 1_000)),
        ("AddPartitionsToTxn", harness.send_add("a", a, &[q])),
        ("AddOffsetsToTxn", harness.send_add_group("a", a, "g")),
        ("OffsetCommit", harness.send_commit("g", p, 3)),
        ("DeleteTopics", harness.send_delete("t")),
    ];
    let tried = harness.fake().tried();
    harness.run_until_idle();
    assert_eq!(harness.fake().tried() - tried, 1 + refused.len(), "together, then each once alone");
    for (what, to) in refused {
        let reply = harness.take_reply(to);
        assert!(matches!(reply, Reply::Refused(Refusal::NotCoordinator)), "{what}: {reply:?}");
    }
    assert!(harness.owner.as_ref().unwrap().disk_full_reason().is_some());
    harness.fake().set(DbMode::Healthy);
    assert_eq!(harness.described("a").parts, [p], "nothing changed");
    assert!(!harness.happened(&format!("grant 1 to {}", q.0)));
    assert_eq!(harness.offset("g", p, false), OffsetLookup::Absent);
    harness.add("a", a, &[q]);
    assert_eq!(harness.described("a").parts, [p, q]);
    let new = harness.init("new");
    assert_eq!((new.id, new.epoch), (a.id + 1, 0), "no producer id was lost and none is given twice");
    assert!(harness.owner.as_ref().unwrap().disk_full_reason().is_none());
    harness.produce("a", (a, 0), q);
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
}

#[test]
fn only_steps_that_do_not_fit_alone_are_refused() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p, q]);
    harness.fake().set(DbMode::FullAbove(2));
    let small = harness.send_commit("g", p, 3);
    let large = harness.send_delete("t");
    harness.run_until_idle();
    assert_eq!(harness.status(small), Ok(()));
    assert!(matches!(harness.take_reply(large), Reply::Refused(Refusal::NotCoordinator)));
}

#[test]
fn a_decision_on_a_full_disk_leaves_the_transaction_open_and_writable() {
    for outcome in [Outcome::Commit, Outcome::Abort] {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        harness.add("a", a, &[p]);
        harness.produce("a", (a, 0), p);
        harness.fake().set(DbMode::Full);
        let ended = harness.send_end("a", a, outcome);
        harness.turn_coordinator();
        let waits = harness.send_add("a", a, &[p]);
        harness.run_until_idle();
        assert_eq!(harness.status(ended), Err(Refusal::NotCoordinator));
        assert_eq!(harness.status(waits), Ok(()), "validated again at once: it is in already");
        assert!(harness.happened("unseal"));
        assert_eq!(harness.described("a").state, KafkaTxnState::Ongoing);
        harness.produce("a", (a, 1), p);
        harness.fake().set(DbMode::Healthy);
        assert_eq!(harness.end("a", a, outcome), Ok(()));
        assert_eq!(harness.read_committed(p).len(), if outcome == Outcome::Commit { 2 } else { 0 });
        harness.run_for(120_000);
        assert_eq!(harness.markers(p).len(), 1);
    }
}

#[test]
fn a_transaction_whose_end_hit_a_full_disk_still_times_out() {
    let (mut harness, p, _, _) = ready(HarnessOptions::default());
    let a = harness.init_with("a", 5_000);
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    harness.fake().set(DbMode::Full);
    assert_eq!(harness.end("a", a, Outcome::Commit), Err(Refusal::NotCoordinator));
    let (turns, tried) = (harness.coordinator_turns, harness.fake().tried());
    harness.run_for(65_000);
    assert!(harness.coordinator_turns - turns < 400, "{} turns in a minute", harness.coordinator_turns - turns);
    assert!(harness.fake().tried() - tried < 250, "{} tries in a minute", harness.fake().tried() - tried);
    assert_eq!(harness.described("a").state, KafkaTxnState::Ongoing);
    let late = harness.send_produce("a", (a, 1), p);
    harness.run_until_idle();
    assert_eq!(harness.produced(late), Err(Refusal::ConcurrentTransactions), "a fencing abort keeps its seal");
    harness.fake().set(DbMode::Healthy);
    harness.run_for(1_001);
    assert_eq!(harness.described("a").state, KafkaTxnState::CompleteAbort);
    assert_eq!(harness.end("a", a, Outcome::Commit), Err(Refusal::ProducerFenced));
}

#[test]
fn a_groups_timer_on_a_full_disk_does_not_spin() {
    let mut harness = Harness::new(HarnessOptions::default());
    harness.member("g", "m-1");
    harness.fake().set(DbMode::Full);
    let turns = harness.coordinator_turns;
    harness.run_for(70_000);
    assert!(harness.coordinator_turns - turns < 300, "{} turns", harness.coordinator_turns - turns);
}

#[test]
fn a_broken_store_stops_the_process_without_a_reply() {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.fake().set(DbMode::Broken);
    let to = harness.send_add("a", a, &[p]);
    harness.run_until_idle();
    assert!(harness.broken.is_some() && !harness.has_reply(to));
}
