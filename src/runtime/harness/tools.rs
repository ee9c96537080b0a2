//! Markers that a tool asks for: whatever they meet, the logs say afterwards what the coordinator says.

use super::Harness;
use super::build::HarnessOptions;
use super::invariants::{all_idle, nothing_hangs};
use super::journal::{JOURNALS, with};
use super::ordering::ready;
use super::store::DbMode;
use crate::config::Durability;
use crate::engine::coordinator::describe::KafkaTxnState;
use crate::engine::coordinator::offsets::OffsetLookup;
use crate::engine::partition::{AdminMarker, Grant, MarkerRequest, TxnProtocol};
use crate::engine::{Offset, Outcome, PartitionId, Producer, Refusal, ReplyTo};
use crate::runtime::messages::{Command, CoordinatorMessage, Outgoing, PartitionMessage};
use crate::store::faults::{Fault, Operation, Rule};
use crate::store::mem_disk::PowerCut;

impl Harness {
    fn ask_tool(&mut self, producer: Producer, parts: &[PartitionId]) -> Vec<ReplyTo> {
        let mark =
            AdminMarker { producer, outcome: Outcome::Abort, coordinator_epoch: 9, protocol: TxnProtocol::Classic };
        let parts: Vec<(PartitionId, ReplyTo)> = parts.iter().map(|part| (*part, self.next_reply_to())).collect();
        let waiting: Vec<ReplyTo> = parts.iter().map(|(_, to)| *to).collect();
        self.deliver(Outgoing::Coordinator(CoordinatorMessage::Request(
            waiting[0],
            Command::WriteMarkers { mark, parts },
        )));
        waiting
    }

    fn tool(&mut self, producer: Producer, parts: &[PartitionId]) -> Vec<Result<(), Refusal>> {
        let waiting = self.ask_tool(producer, parts);
        self.run_until_idle();
        waiting.into_iter().map(|to| self.status(to)).collect()
    }

    fn operator_abort(&mut self, id: &str) -> Result<(), Refusal> {
        let asked = self.send(Command::AbortTxn { id: id.into() });
        self.run_until_idle();
        self.status(asked)
    }

    /// Leaves a transaction open in a log that no coordinator knows of: one record, which must be the producer's next.
    fn hang(&mut self, producer: Producer, sequence: i32, part: PartitionId) -> Offset {
        let grant = Grant { txn: "lost".into(), producer, txn_no: 1 << 40, started_wall_ms: i64::MAX };
        let number = grant.txn_no;
        self.deliver(Outgoing::Partition(part, PartitionMessage::Grant(grant)));
        let first = self.produce("lost", (producer, sequence), part);
        // An order about what lies below: nothing is written for it, and the permission is gone.
        let order = MarkerRequest {
            producer,
            outcome: Outcome::Abort,
            coordinator_epoch: 0,
            sealed_end: 0,
            txn_no: Some(number),
            redo: true,
        };
        self.deliver(Outgoing::Partition(part, PartitionMessage::WriteMarkers(vec![(1 << 41, order)])));
        self.run_until_idle();
        assert_eq!(self.last_stable(part), first, "it hangs");
        first
    }
}

#[test]
fn a_transaction_that_the_coordinator_knows_is_aborted_as_a_whole() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, q, a) = ready(with(journal_bytes));
        harness.add("a", a, &[p, q]);
        harness.produce("a", (a, 0), p);
        harness.produce("a", (a, 0), q);
        harness.stage("a", a, "g", (q, 7));
        let asked = harness.ask_tool(a, &[p])[0];
        while !harness.happened("mark at") {
            harness.step_anything();
        }
        harness.turn_part(p);
        harness.turn_part(q);
        assert!(!harness.has_reply(asked), "T-409: its markers are not on disk");
        harness.run_until_idle();
        assert_eq!(harness.status(asked), Ok(()), "T-846 R");
        let fence = Producer { epoch: a.epoch + 1, ..a };
        for part in [p, q] {
            assert_eq!(harness.markers(part), [(fence, Outcome::Abort, 1)], "T-846 R");
            assert_eq!((harness.read_committed(part).len(), harness.last_stable(part)), (0, 2));
        }
        assert_eq!(harness.offset("g", q, true), OffsetLookup::Absent);
        assert_eq!(harness.described("a").state, KafkaTxnState::CompleteAbort);
        assert_eq!(harness.end("a", a, Outcome::Commit), Err(Refusal::ProducerFenced), "its producer is told");
        assert_eq!(harness.tool(a, &[p]), [Err(Refusal::InvalidProducerEpoch)], "T-406: there is a newer epoch");
        let next = harness.init("a");
        harness.add("a", next, &[p]);
        harness.produce("a", (next, 0), p);
        assert_eq!(harness.end("a", next, Outcome::Commit), Ok(()));
        assert_eq!(harness.read_committed(p).len(), 1);
        nothing_hangs(&harness);
        harness.run_for(2_000);
        all_idle(&harness);
    }
}

#[test]
fn many_partitions_of_one_request_are_judged_on_one_state() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    let gone = PartitionId(99);
    harness.add("a", a, &[p, q]);
    harness.produce("a", (a, 0), p);
    assert_eq!(harness.tool(a, &[q, p, gone, q]), [Ok(()), Ok(()), Err(Refusal::UnknownTopicOrPartition), Ok(())]);
    assert_eq!((harness.markers(p).len(), harness.markers(q).len()), (1, 1));
}

/// A commit and a tool's abort meet after any number of steps, and the power goes after any number of more: both
/// partitions show the transaction or neither does, and who was told something was told the truth.
#[test]
fn a_tool_tears_no_transaction_whenever_it_comes() {
    let mut met = std::collections::BTreeSet::new();
    for journal_bytes in JOURNALS {
        for (before, after) in (0..18).flat_map(|before| [1, 2, 3, 5, 8, 13, 99].map(|after| (before, after))) {
            for cut in
                [None, Some(PowerCut::LoseAll), Some(PowerCut::LoseNothing), Some(PowerCut::Seed(before + 31 * after))]
            {
                let (mut harness, p, q, a) = ready(with(journal_bytes));
                harness.add("a", a, &[p, q]);
                harness.send_produce("a", (a, 0), p);
                harness.send_produce("a", (a, 0), q);
                let committed = harness.send_end("a", a, Outcome::Commit);
                for _ in 0..before {
                    harness.step_anything();
                }
                let aborted = harness.ask_tool(a, &[q])[0];
                for _ in 0..after {
                    harness.step_anything();
                }
                let told = |harness: &mut Harness, to| harness.has_reply(to).then(|| harness.status(to));
                let told = (told(&mut harness, committed), told(&mut harness, aborted));
                let line = format!("{journal_bytes} {before} {after} {cut:?}: {told:?}");
                if let Some(cut) = cut {
                    harness.cut_and_restart(cut, 0);
                    harness.load(p);
                    harness.load(q);
                }
                nothing_hangs(&harness);
                harness.run_for(120_000);
                let seen = (harness.read_committed(p).len(), harness.read_committed(q).len());
                assert!(seen == (0, 0) || seen == (1, 1), "P2, {line}: {seen:?}");
                match told.0 {
                    Some(Ok(())) => assert_eq!(seen, (1, 1), "P1, {line}"),
                    Some(Err(Refusal::ProducerFenced)) => assert_eq!(seen, (0, 0), "{line}"),
                    Some(Err(other)) => panic!("{line}: {other:?}"),
                    None => {}
                }
                // Told that it was done, a tool that came when all was over has ended nothing.
                let over = harness.markers(q).len() > 1;
                assert!(told.1 != Some(Ok(())) || over || seen == (0, 0), "{line}");
                assert!(told.1 != Some(Err(Refusal::InvalidTxnState)) || seen == (1, 1), "{line}");
                met.insert((told, seen));
                all_idle(&harness);
            }
        }
    }
    let fenced = Some(Err(Refusal::ProducerFenced));
    for outcome in
        [(fenced, Some(Ok(()))), (Some(Ok(())), Some(Err(Refusal::InvalidTxnState))), (Some(Ok(())), Some(Ok(())))]
    {
        assert!(met.iter().any(|(told, _)| *told == outcome), "never met: {outcome:?} in {met:?}");
    }
}

#[test]
fn what_hangs_in_a_log_is_ended_there_alone() {
    for durability in [Durability::Strict, Durability::Relaxed] {
        let (mut harness, p, q, a) = ready(HarnessOptions { durability, ..HarnessOptions::default() });
        harness.add("a", a, &[q]);
        harness.produce("a", (a, 0), q);
        let first = harness.hang(a, 0, p);
        harness.plain("behind", p).expect("stored");
        let asked = harness.ask_tool(a, &[p])[0];
        harness.turn_coordinator();
        harness.turn_part(p);
        if durability == Durability::Strict {
            assert!(!harness.has_reply(asked) && harness.last_stable(p) == first, "T-409: it is not on disk");
        }
        harness.run_until_idle();
        assert_eq!(harness.status(asked), Ok(()));
        assert_eq!(harness.markers(p), [(a, Outcome::Abort, 2)], "T-404: the epoch is the tool's");
        assert_eq!((harness.last_stable(p), harness.read_committed(p).len()), (3, 1), "T-505");
        assert_eq!(harness.last_stable(q), 0, "what the ledger knows stays as it is");
        let again = harness.ask_tool(a, &[p])[0];
        harness.run_until_idle();
        assert_eq!(harness.status(again), Ok(()), "T-408: nothing is open, and it is written all the same");
        assert_eq!(harness.markers(p).len(), 2);
        if durability == Durability::Strict {
            harness.cut_and_restart(PowerCut::LoseAll, usize::MAX);
            harness.load(p);
            assert_eq!((harness.markers(p).len(), harness.read_committed(p).len()), (2, 1), "P1");
        }
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
        assert_eq!(harness.read_committed(q).len(), 1);
        nothing_hangs(&harness);
    }
}

/// The permission of a transaction that begins behind the tool's request comes behind its marker.
#[test]
fn a_transaction_that_begins_behind_a_tool_is_not_ended_by_it() {
    for together in [false, true] {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        let first = harness.hang(a, 0, p);
        let asked = harness.ask_tool(a, &[p])[0];
        if !together {
            harness.turn_coordinator();
        }
        let added = harness.send_add("a", a, &[p]);
        harness.turn_coordinator();
        assert_eq!(harness.status(added), Ok(()));
        let produced = harness.send_produce("a", (a, 1), p);
        harness.run_until_idle();
        assert_eq!(harness.status(asked), Ok(()));
        assert_eq!(harness.produced(produced).map(|produced| produced.base_offset), Ok(first + 2));
        assert_eq!(harness.last_stable(p), first + 2, "the next transaction is open, together: {together}");
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
        assert_eq!(harness.read_committed(p).len(), 1);
        // And one that had begun before it ends as a whole.
        harness.add("a", a, &[p]);
        harness.produce("a", (a, 2), p);
        assert_eq!(harness.tool(a, &[p]), [Ok(())]);
        assert_eq!(harness.described("a").state, KafkaTxnState::CompleteAbort);
    }
}

#[test]
fn without_room_for_the_decision_a_tool_is_told_to_come_again_and_it_is_taken_later() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p, q]);
    harness.produce("a", (a, 0), p);
    harness.fake().set(DbMode::Full);
    let committed = harness.send_end("a", a, Outcome::Commit);
    let aborted = harness.ask_tool(a, &[p])[0];
    harness.run_until_idle();
    assert_eq!(harness.status(aborted), Err(Refusal::NotCoordinator));
    assert_eq!(harness.status(committed), Err(Refusal::NotCoordinator));
    assert_eq!(harness.last_stable(p), 0);
    harness.fake().set(DbMode::Healthy);
    harness.run_for(2_000);
    assert_eq!(harness.described("a").state, KafkaTxnState::CompleteAbort);
    assert_eq!((harness.last_stable(p), harness.markers(q).len()), (2, 1));
    nothing_hangs(&harness);
}

#[test]
fn a_tool_waits_for_the_abort_that_is_being_carried_out_and_longer_than_a_client() {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    let dir = harness.log_dir(p).display().to_string();
    harness.disk.faults().add(Rule::always(Operation::Write, &format!("{dir}/"), Fault::NoSpace));
    let ended = harness.send_end("a", a, Outcome::Abort);
    harness.run_until_idle();
    let asked = harness.ask_tool(a, &[p])[0];
    harness.run_for(10_000);
    assert_eq!(harness.status(ended), Err(Refusal::ConcurrentTransactions));
    assert!(!harness.has_reply(asked));
    harness.disk.faults().clear();
    harness.run_for(2_000);
    assert_eq!(harness.status(asked), Ok(()));
    assert_eq!(harness.markers(p).len(), 1, "one marker, the decision's");
}

#[test]
fn where_nothing_can_be_written_a_tool_is_told_so() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    let first = harness.hang(a, 0, p);
    let dir = harness.log_dir(p).display().to_string();
    harness.disk.faults().add(Rule::always(Operation::Write, &format!("{dir}/"), Fault::NoSpace));
    assert_eq!(harness.tool(a, &[p]), [Err(Refusal::KafkaStorageError)]);
    assert_eq!((harness.last_stable(p), harness.markers(p).len()), (first, 0), "it hangs as before");
    harness.disk.faults().clear();
    assert_eq!(harness.tool(Producer { id: a.id, epoch: a.epoch + 1 }, &[p]), [Err(Refusal::InvalidProducerEpoch)]);
    assert_eq!(harness.tool(a, &[p, q]), [Ok(()), Ok(())]);
    assert_eq!(harness.last_stable(p), 2);
    harness.send_delete("t");
    harness.run_until_idle();
    assert_eq!(harness.tool(a, &[p]), [Err(Refusal::UnknownTopicOrPartition)]);
}

#[test]
fn an_operators_abort_is_answered_when_the_markers_are_on_disk() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, _, a) = ready(with(journal_bytes));
        harness.add("a", a, &[p]);
        harness.produce("a", (a, 0), p);
        let asked = harness.send(Command::AbortTxn { id: "a".into() });
        while !harness.happened("mark at") {
            assert!(!harness.has_reply(asked), "nothing is decided");
            harness.step_anything();
        }
        harness.turn_part(p);
        assert!(!harness.has_reply(asked), "its marker is not on disk");
        harness.run_until_idle();
        assert_eq!(harness.status(asked), Ok(()));
        assert_eq!(harness.markers(p), [(Producer { epoch: a.epoch + 1, ..a }, Outcome::Abort, 1)]);
        assert_eq!(harness.end("a", a, Outcome::Commit), Err(Refusal::ProducerFenced));
        assert_eq!(harness.operator_abort("a"), Err(Refusal::InvalidTxnState), "nothing is open");
        assert_eq!(harness.operator_abort("b"), Err(Refusal::TransactionalIdNotFound));
    }
}

/// A transaction of `a` on `p`, whose abort an operator asked for in vain.
fn refused_for_want_of_room() -> (Harness, PartitionId, Producer) {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    harness.fake().set(DbMode::Full);
    assert_eq!(harness.operator_abort("a"), Err(Refusal::NotCoordinator));
    harness.fake().set(DbMode::Healthy);
    (harness, p, a)
}

#[test]
fn an_operator_who_was_refused_for_want_of_room_has_changed_nothing() {
    let (mut harness, p, a) = refused_for_want_of_room();
    harness.run_for(10_000);
    assert_eq!((harness.described("a").state, harness.markers(p)), (KafkaTxnState::Ongoing, vec![]), "nor later");
    harness.produce("a", (a, 1), p);
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
    assert_eq!(harness.read_committed(p).len(), 2);
}

#[test]
fn a_transaction_still_times_out_after_an_operator_was_refused() {
    let (mut harness, p, _) = refused_for_want_of_room();
    let timeout_ms = harness.described("a").timeout_ms;
    harness.run_for(i64::from(timeout_ms) + 1_000);
    assert_eq!(harness.described("a").state, KafkaTxnState::CompleteAbort);
    assert_eq!(harness.last_stable(p), 2);
    nothing_hangs(&harness);
}
