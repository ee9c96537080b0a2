//! Requests that arrive while markers are pending, and transaction timeouts.

use oncelog_engine::coordinator::describe::KafkaTxnState;
use oncelog_engine::{Outcome, PartitionId, Producer, Refusal};

use super::ordering::ready;
use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::messages::{Command, CoordinatorMessage, MarkerStatus, Outgoing};

/// Returns a transaction of `a` on `p` whose decision is stored and whose marker is requested but not written.
fn with_pending_marker(outcome: Outcome) -> (Harness, PartitionId, Producer, oncelog_engine::ReplyTo) {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    let ended = harness.send_end("a", a, outcome);
    while !harness.happened("mark at") {
        harness.step_anything();
    }
    (harness, p, a, ended)
}

/// Runs only the coordinator.
fn coordinator_for(harness: &mut Harness, ms: i64) {
    for _ in 0..ms {
        harness.advance(1);
        harness.turn_coordinator();
        harness.write_queued();
    }
}

#[test]
fn waiting_is_bounded() {
    let (mut harness, p, a, ended) = with_pending_marker(Outcome::Commit);
    let waiting = [
        harness.send_add("a", a, &[p]),
        harness.send_add_group("a", a, "g"),
        harness.send_stage("a", a, "g", (p, 1)),
        harness.send_init("a", 60_000),
    ];
    let ends = [harness.send_end("a", a, Outcome::Commit), ended];
    harness.turn_coordinator();
    coordinator_for(&mut harness, 499);
    assert!(waiting.iter().all(|to| !harness.has_reply(*to)), "they wait");
    coordinator_for(&mut harness, 1);
    for to in waiting {
        let reply = harness.status(to);
        assert_eq!(reply, Err(Refusal::ConcurrentTransactions), "{to:?}");
    }
    coordinator_for(&mut harness, 24_499);
    assert!(ends.iter().all(|to| !harness.has_reply(*to)), "an EndTxn waits longer for a marker that is merely slow");
    coordinator_for(&mut harness, 1);
    assert_eq!(ends.map(|to| harness.status(to)), [Err(Refusal::ConcurrentTransactions); 2]);
    harness.run_until_idle();
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()), "it completes all the same");
}

#[test]
fn an_end_succeeds_after_slow_markers_t_020() {
    for (outcome, slow_ms) in [(Outcome::Commit, 501), (Outcome::Abort, 2_000), (Outcome::Commit, 24_999)] {
        let (mut harness, _, _, ended) = with_pending_marker(outcome);
        coordinator_for(&mut harness, slow_ms);
        harness.run_until_idle();
        assert_eq!(harness.status(ended), Ok(()), "{outcome:?} after {slow_ms} ms");
    }
}

#[test]
fn an_end_stops_waiting_when_a_slow_marker_fails_t_020() {
    for failure in [MarkerStatus::Failed(Refusal::KafkaStorageError), MarkerStatus::Parked] {
        let (mut harness, p, _, ended) = with_pending_marker(Outcome::Commit);
        coordinator_for(&mut harness, 2_000);
        assert!(!harness.has_reply(ended));
        let decisions = harness.coordinator().pending_decisions().map(|(decision_id, _)| decision_id).collect();
        harness.deliver(Outgoing::Coordinator(CoordinatorMessage::MarkersWritten(p, decisions, failure)));
        coordinator_for(&mut harness, 500);
        assert_eq!(harness.status(ended), Err(Refusal::ConcurrentTransactions), "{failure:?}");
    }
}

#[test]
fn waiting_requests_are_validated_again_after_the_markers() {
    let (mut harness, p, a, ended) = with_pending_marker(Outcome::Commit);
    let added = harness.send_add("a", a, &[p]);
    let taken = harness.send_init("a", 60_000);
    harness.run_until_idle();
    assert_eq!(harness.status(ended), Ok(()));
    assert_eq!(harness.status(added), Ok(()), "the next transaction");
    assert_eq!(harness.producer_reply(taken), Err(Refusal::ConcurrentTransactions), "T-147: it met an open one");
}

#[test]
fn a_new_producer_that_comes_while_markers_are_written_waits_for_them() {
    let (mut harness, _, a, _) = with_pending_marker(Outcome::Abort);
    let taken = harness.send_init("a", 60_000);
    harness.run_until_idle();
    assert_eq!(harness.producer_reply(taken), Ok(Producer { epoch: a.epoch + 1, ..a }));
}

#[test]
fn the_opposite_outcome_is_concurrent_while_markers_are_pending_and_invalid_afterwards() {
    for (outcome, other) in [(Outcome::Commit, Outcome::Abort), (Outcome::Abort, Outcome::Commit)] {
        let (mut harness, _, a, ended) = with_pending_marker(outcome);
        let wrong = harness.send_end("a", a, other);
        let right = harness.send_end("a", a, outcome);
        harness.turn_coordinator();
        harness.write_queued();
        assert_eq!(harness.status(wrong), Err(Refusal::ConcurrentTransactions));
        harness.run_until_idle();
        assert_eq!((harness.status(ended), harness.status(right)), (Ok(()), Ok(())));
        assert_eq!(harness.end("a", a, other), Err(Refusal::InvalidTxnState));
        assert_eq!(harness.end("a", a, outcome), Ok(()));
    }
}

#[test]
fn a_new_producer_that_finds_an_open_transaction_gets_a_reply_at_once_and_raises_the_epoch_by_two() {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    let taken = harness.send_init("a", 60_000);
    harness.turn_coordinator();
    harness.write_queued();
    assert_eq!(harness.producer_reply(taken), Err(Refusal::ConcurrentTransactions), "T-147");
    harness.run_until_idle();
    assert_eq!(harness.init("a"), Producer { epoch: 2, ..a });
    assert_eq!(harness.markers(p), [(Producer { epoch: 1, ..a }, Outcome::Abort, 1)], "T-141");
    let zombie = harness.send_produce("a", (a, 1), p);
    harness.run_until_idle();
    assert_eq!(harness.produced(zombie), Err(Refusal::InvalidProducerEpoch), "T-607a");
}

#[test]
fn a_wrong_producer_id_or_epoch_changes_nothing() {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    let expected = Some(Producer { epoch: a.epoch + 3, ..a });
    let command = Command::InitProducer {
        id: Some(crate::harness::requests::id("a")),
        timeout_ms: 60_000,
        expected,
        client: None,
    };
    let to = harness.send(command);
    harness.run_until_idle();
    assert_eq!(harness.producer_reply(to), Err(Refusal::ProducerFenced), "T-145 R");
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
}

#[test]
fn a_timeout_aborts_and_fences() {
    let (mut harness, p, q, _) = ready(HarnessOptions::default());
    let a = harness.init_with("a", 1_000);
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    harness.run_for(500);
    harness.add("a", a, &[q]);
    harness.run_for(499);
    assert_eq!(harness.described("a").state, KafkaTxnState::Ongoing, "T-602: nothing prolongs it");
    harness.run_for(2);
    assert_eq!(harness.described("a").state, KafkaTxnState::CompleteAbort);
    assert_eq!(harness.markers(p), [(Producer { epoch: a.epoch + 1, ..a }, Outcome::Abort, 1)], "T-603");
    for (what, reply) in [
        ("EndTxn", harness.send_end("a", a, Outcome::Commit)),
        ("AddPartitionsToTxn", harness.send_add("a", a, &[p])),
        ("AddOffsetsToTxn", harness.send_add_group("a", a, "g")),
        ("TxnOffsetCommit", harness.send_stage("a", a, "g", (p, 1))),
    ] {
        harness.run_until_idle();
        assert_eq!(harness.status(reply), Err(Refusal::ProducerFenced), "T-607 {what}");
    }
}

#[test]
fn states_are_shown_by_kafkas_names() {
    let (mut harness, p, a, _) = with_pending_marker(Outcome::Commit);
    let to = harness.send(crate::messages::Command::Query(crate::messages::StateQuery::AllTxns));
    harness.turn_coordinator();
    harness.write_queued();
    let crate::messages::Reply::Txns(txns) = harness.take_reply(to) else { panic!("not transactions") };
    let shown = txns[0].as_ref().unwrap();
    assert_eq!((shown.state, shown.parts.as_slice()), (KafkaTxnState::PrepareCommit, [p].as_slice()), "T-802");
    harness.run_until_idle();
    let shown = harness.described("a");
    assert_eq!((shown.state, shown.parts.as_slice()), (KafkaTxnState::CompleteCommit, [].as_slice()));
    harness.add("a", a, &[p]);
    assert_eq!(harness.described("a").state, KafkaTxnState::Ongoing);
    assert_eq!(harness.init("b"), harness.described("b").producer);
    assert_eq!(
        (harness.described("b").state, harness.described("b").started_wall_ms),
        (KafkaTxnState::Empty, -1),
        "T-803"
    );
}

#[test]
fn shutdown_releases_waiting_requests_g_484() {
    let (mut harness, _, _, _) = ready(HarnessOptions::default());
    harness.member("g", "first");
    let before = harness.send_join("g", "second");
    harness.turn_coordinator();
    assert!(!harness.has_reply(before), "the first member is to come again");
    harness.deliver(Outgoing::Coordinator(CoordinatorMessage::PrepareStop));
    let after = harness.send_join("g", "third");
    harness.turn_coordinator();
    let later = harness.send_join("g", "fourth");
    harness.turn_coordinator();
    harness.write_queued();
    assert!([before, after, later].iter().all(|to| harness.has_reply(*to)));
}
