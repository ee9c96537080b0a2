//! The seal attempt, and the events that can come between the seals and the decision.

use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::{Outcome, Refusal};

use super::ordering::ready;
use crate::harness::build::HarnessOptions;
use crate::harness::invariants::nothing_hangs;
use crate::harness::store::DbMode;
use crate::messages::Command;

#[test]
fn a_seal_takes_effect_in_mailbox_order() {
    // batches before the seal belong to the transaction, and batches after it do not.
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    let ahead = harness.send_produce("a", (a, 1), p);
    let ended = harness.send_end("a", a, Outcome::Commit);
    harness.turn_coordinator();
    let after = harness.send_produce("a", (a, 2), p);
    harness.turn_part(p);
    assert_eq!(harness.produced(after), Err(Refusal::ConcurrentTransactions), "T-373");
    harness.run_until_idle();
    assert!(harness.produced(ahead).is_ok());
    assert_eq!(harness.status(ended), Ok(()));
    assert_eq!(harness.read_committed(p).len(), 2);
    assert_eq!(harness.last_stable(p), 3, "nothing is left open");
}

#[test]
fn an_add_after_end_txn_in_the_same_turn_does_not_join_the_ending_transaction() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    let ended = harness.send_end("a", a, Outcome::Commit);
    let added = harness.send_add("a", a, &[q]);
    let staged = harness.send_stage("a", a, "g", (q, 1));
    let verified = harness.send_verify("a", a, p);
    harness.turn_coordinator();
    assert!(!harness.happened(&format!("seal 1 at {}", q.0)) && !harness.happened(&format!("grant 1 to {}", q.0)));
    harness.run_until_idle();
    assert_eq!(harness.status(ended), Ok(()));
    assert_eq!(harness.status(verified), Err(Refusal::ConcurrentTransactions));
    assert_eq!(harness.status(added), Ok(()), "validated again: it begins the next one");
    assert_eq!(harness.status(staged), Err(Refusal::InvalidTxnState), "the group is not in the next one");
    harness.produce("a", (a, 0), q);
    assert_eq!(harness.last_stable(q), 0, "the next transaction is open");
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
    assert_eq!(harness.last_stable(q), 2);
}

#[test]
fn an_add_after_a_new_producer_in_the_same_turn_is_refused() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    let taken = harness.send_init("a", 60_000);
    let added = harness.send_add("a", a, &[q]);
    harness.run_until_idle();
    assert_eq!(harness.producer_reply(taken), Err(Refusal::ConcurrentTransactions));
    assert_eq!(harness.status(added), Err(Refusal::ProducerFenced));
}

#[test]
fn the_two_messages_of_a_seal_may_overtake_each_other() {
    for outcome in [Outcome::Commit, Outcome::Abort] {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        harness.add("a", a, &[p]);
        harness.send_produce("a", (a, 0), p);
        let ended = harness.send_end("a", a, outcome);
        harness.turn_coordinator();
        harness.turn_part(p);
        harness.flush(p);
        assert_eq!(harness.inbox.len(), 2, "closed, and on disk");
        harness.inbox.make_contiguous().reverse();
        harness.turn_coordinator_with(1);
        harness.turn_coordinator_with(1);
        harness.run_until_idle();
        assert_eq!(harness.status(ended), Ok(()), "{outcome:?}");
    }
}

#[test]
fn the_earlier_message_of_a_seal_takes_nothing_back_when_it_comes_later() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p, q]);
    harness.send_produce("a", (a, 0), p);
    let ended = harness.send_end("a", a, Outcome::Commit);
    harness.turn_coordinator();
    harness.turn_part(p);
    harness.flush(p);
    assert_eq!(harness.inbox.len(), 2, "closed, and on disk");
    harness.inbox.make_contiguous().reverse();
    harness.turn_coordinator();
    harness.run_until_idle();
    assert_eq!(harness.status(ended), Ok(()));
}

#[test]
fn a_transaction_can_time_out_during_the_seal_attempt() {
    let (mut harness, p, _, _) = ready(HarnessOptions::default());
    let a = harness.init_with("a", 10_000);
    harness.add("a", a, &[p]);
    let data = harness.send_produce("a", (a, 0), p);
    harness.turn_part(p);
    // The sync does not come back, so the commit cannot be decided.
    let ended = harness.send_end("a", a, Outcome::Commit);
    harness.turn_coordinator();
    harness.turn_part(p);
    harness.turn_coordinator();
    harness.advance(10_000);
    harness.turn_coordinator();
    harness.turn_coordinator();
    harness.run_until_idle();
    assert!(harness.produced(data).is_ok());
    assert_eq!(harness.status(ended), Err(Refusal::ProducerFenced), "the timeout won, T-607d");
    assert_eq!(harness.read_committed(p).len(), 0);
    assert_eq!(harness.markers(p)[0].0.epoch, a.epoch + 1, "T-603");
}

#[test]
fn a_new_producer_during_a_seal_attempt_wins() {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.send_produce("a", (a, 0), p);
    harness.turn_part(p);
    let ended = harness.send_end("a", a, Outcome::Commit);
    harness.turn_coordinator();
    harness.turn_part(p);
    harness.turn_coordinator();
    let taken = harness.send_init("a", 60_000);
    harness.run_until_idle();
    assert_eq!(harness.producer_reply(taken), Err(Refusal::ConcurrentTransactions), "T-147");
    assert_eq!(harness.status(ended), Err(Refusal::ProducerFenced));
    assert_eq!(harness.markers(p), [(oncelog_engine::Producer { epoch: 1, ..a }, Outcome::Abort, 1)]);
    assert_eq!(harness.init("a").epoch, 2);
}

#[test]
fn a_decision_stored_first_wins_over_a_new_producer_of_the_same_turn() {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    harness.busy.push(p);
    let ended = harness.send_end("a", a, Outcome::Commit);
    harness.turn_coordinator();
    let taken = harness.send_init("a", 60_000);
    harness.turn_part(p);
    // The coordinator reads the new producer's request first, then the seals that allow the commit.
    harness.run_until_idle();
    assert_eq!(harness.producer_reply(taken), Err(Refusal::ConcurrentTransactions));
    let ended = harness.status(ended);
    let committed = harness.markers(p)[0].1 == Outcome::Commit;
    assert_eq!(ended.is_ok(), committed, "the reply matches the outcome: {ended:?}");
}

#[test]
fn the_other_decision_during_a_seal_attempt_is_concurrent_and_the_same_one_joins() {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    let first = harness.send_end("a", a, Outcome::Commit);
    let same = harness.send_end("a", a, Outcome::Commit);
    let other = harness.send_end("a", a, Outcome::Abort);
    harness.run_until_idle();
    assert_eq!(harness.status(first), Ok(()));
    assert_eq!(harness.status(same), Ok(()));
    assert_eq!(harness.status(other), Err(Refusal::ConcurrentTransactions));
    assert_eq!(harness.end("a", a, Outcome::Abort), Err(Refusal::InvalidTxnState), "T-253: it is over");
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()), "T-253: a repeat");
}

#[test]
fn deleted_partitions_count_as_sealed_and_need_no_marker() {
    // The topic is deleted before EndTxn, or between the seal and the marker.
    for before_end in [true, false] {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        let gone = harness.topic("gone", 1)[0];
        harness.add("a", a, &[p, gone]);
        harness.produce("a", (a, 0), p);
        harness.produce("a", (a, 0), gone);
        let ended = if before_end {
            harness.send_delete("gone");
            harness.run_until_idle();
            harness.send_end("a", a, Outcome::Commit)
        } else {
            let ended = harness.send_end("a", a, Outcome::Commit);
            harness.turn_coordinator();
            harness.turn_part(p);
            harness.turn_part(gone);
            harness.send_delete("gone");
            ended
        };
        harness.run_until_idle();
        assert_eq!(harness.status(ended), Ok(()), "before the end: {before_end}");
        assert_eq!(harness.read_committed(p).len(), 1);
        harness.run_for(2_000);
        assert_eq!(harness.fake().load().pending_markers.len(), 0);
    }
}

#[test]
fn a_transaction_of_offsets_alone_needs_no_seal_and_no_marker() {
    for outcome in [Outcome::Commit, Outcome::Abort] {
        let (mut harness, _, q, a) = ready(HarnessOptions::default());
        harness.stage("a", a, "g", (q, 3));
        let ended = harness.send_end("a", a, outcome);
        // The coordinator reads EndTxn and the beginning of the next transaction in one turn.
        harness.turn_coordinator();
        let added = harness.send_add("a", a, &[q]);
        harness.run_until_idle();
        assert_eq!(harness.status(ended), Ok(()));
        assert_eq!(harness.status(added), Ok(()));
        let seen = harness.offset("g", q, true);
        assert_eq!(seen != oncelog_engine::coordinator::offsets::OffsetLookup::Absent, outcome == Outcome::Commit);
    }
}

#[test]
fn an_unseal_does_not_reopen_a_grant_after_the_next_seal() {
    use crate::messages::PartitionMessage;
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.fake().set(DbMode::Full);
    harness.busy.push(p);
    harness.send_end("a", a, Outcome::Commit);
    harness.turn_coordinator();
    // The client retries while the seal's report is under way. One turn handles both, and can store neither. After
    // another request, the retry does not join the first seal attempt.
    harness.send_init("b", 60_000);
    harness.send_end("a", a, Outcome::Commit);
    harness.turn_part(p);
    harness.turn_coordinator();
    let mail = &harness.parts[&p].mailbox;
    let at = |wanted: fn(&PartitionMessage) -> bool| mail.iter().position(wanted);
    let opened = at(|message| matches!(message, PartitionMessage::Unseal { .. })).expect("given back");
    let sealed = at(|message| matches!(message, PartitionMessage::Seal { .. })).expect("asked for again");
    assert!(opened < sealed, "{mail:?}");
    harness.fake().set(DbMode::Healthy);
    harness.run_until_idle();
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
    nothing_hangs(&harness);
}

#[test]
fn a_producer_continues_after_a_timeout_unless_an_operator_joins_the_abort() {
    let protocol = TxnProtocol::EpochPerTransaction;
    for has_operator in [false, true] {
        let (mut harness, p, _, a) = ready(HarnessOptions { protocol, ..HarnessOptions::default() });
        harness.add("a", a, &[p]);
        harness.advance(900_000);
        harness.turn_coordinator();
        let aborted =
            has_operator.then(|| harness.send(Command::AbortTxn { id: "a".into(), seen: Default::default() }));
        harness.turn_coordinator();
        harness.run_until_idle();
        assert!(aborted.is_none_or(|to| harness.status(to).is_ok()));
        let to = harness.send(Command::EndTxn {
            id: "a".into(),
            producer: a,
            outcome: Outcome::Abort,
            protocol,
            client: None,
        });
        harness.run_until_idle();
        let expected = if has_operator { Err(Refusal::ProducerFenced) } else { Ok(a.epoch + 1) };
        assert_eq!(harness.producer_reply(to).map(|next| next.epoch), expected, "T-607e, T-609");
    }
}
