//! Aborts by WriteTxnMarkers and by operators. Afterwards the logs must always agree with the coordinator.

use oncelog_config::Durability;
use oncelog_engine::coordinator::describe::KafkaTxnState;
use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::dice::one_seed;
use oncelog_engine::partition::{AdminMarker, MarkerRequest, TxnProtocol, WriteGrant};
use oncelog_engine::{Offset, Outcome, PartitionId, Producer, Refusal, ReplyTo};
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
use oncelog_store::mem_disk::PowerCut;

use super::journal::{JOURNALS, with};
use super::ordering::ready;
use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::harness::invariants::{all_idle, nothing_hangs};
use crate::harness::store::DbMode;
use crate::messages::{Command, CoordinatorMessage, Outgoing, PartitionMessage};

impl Harness {
    fn send_tool_abort(&mut self, producer: Producer, parts: &[PartitionId]) -> Vec<ReplyTo> {
        let mark =
            AdminMarker { producer, outcome: Outcome::Abort, coordinator_epoch: 9, protocol: TxnProtocol::Classic };
        let parts: Vec<(PartitionId, ReplyTo)> = parts.iter().map(|part| (*part, self.next_reply_to())).collect();
        let waiting: Vec<ReplyTo> = parts.iter().map(|(_, to)| *to).collect();
        self.deliver(Outgoing::Coordinator(CoordinatorMessage::Request(
            waiting[0],
            Command::WriteMarkers { mark, parts }.into(),
        )));
        waiting
    }

    fn tool(&mut self, producer: Producer, parts: &[PartitionId]) -> Vec<Result<(), Refusal>> {
        let waiting = self.send_tool_abort(producer, parts);
        self.run_until_idle();
        waiting.into_iter().map(|to| self.status(to)).collect()
    }

    fn operator_abort(&mut self, id: &str) -> Result<(), Refusal> {
        let requested = self.send(Command::AbortTxn { id: id.into(), seen: Default::default() });
        self.run_until_idle();
        self.status(requested)
    }

    /// Leaves a transaction open in a log that no coordinator knows of: one record, which must be the producer's next.
    fn hang(&mut self, producer: Producer, sequence: i32, part: PartitionId) -> Offset {
        let grant = WriteGrant {
            txn: "lost".into(),
            producer,
            txn_no: 1 << 40,
            started_wall_ms: i64::MAX,
            carrier: Default::default(),
        };
        let number = grant.txn_no;
        self.deliver(Outgoing::Partition(part, PartitionMessage::Grant(grant)));
        let first = self.produce("lost", (producer, sequence), part);
        // A marker request for earlier offsets writes nothing, but removes the grant.
        let request = MarkerRequest {
            producer,
            outcome: Outcome::Abort,
            coordinator_epoch: 0,
            sealed_end: 0,
            txn_no: Some(number),
            redo: true,
        };
        self.deliver(Outgoing::Partition(part, PartitionMessage::WriteMarkers(vec![(1 << 41, request)])));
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
        let requested = harness.send_tool_abort(a, &[p])[0];
        while !harness.happened("mark at") {
            harness.step_anything();
        }
        harness.turn_part(p);
        harness.turn_part(q);
        assert!(!harness.has_reply(requested), "T-409: its markers are not on disk");
        harness.run_until_idle();
        assert_eq!(harness.status(requested), Ok(()), "T-846 R");
        let fence = Producer { epoch: a.epoch + 1, ..a };
        for part in [p, q] {
            assert_eq!(harness.markers(part), [(fence, Outcome::Abort, 1)], "T-846 R");
            assert_eq!((harness.read_committed(part).len(), harness.last_stable(part)), (0, 2));
        }
        assert_eq!(harness.offset("g", q, true), OffsetLookup::Absent);
        assert_eq!(harness.described("a").state, KafkaTxnState::CompleteAbort);
        assert_eq!(harness.end("a", a, Outcome::Commit), Err(Refusal::ProducerFenced), "its producer is fenced");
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

/// A tool's abort meets a commit after any number of steps, and the power fails after any number more. Both partitions
/// must show the transaction or neither, and every reply must have been true.
#[test]
fn an_abort_by_a_tool_never_breaks_atomicity() {
    let cut_seed = one_seed();
    let mut met = oncelog_engine::SortedSet::new();
    for journal_bytes in JOURNALS {
        for (before, after) in (0..18).flat_map(|before| [1, 2, 3, 5, 8, 13, 99].map(|after| (before, after))) {
            for cut in [
                None,
                Some(PowerCut::LoseAll),
                Some(PowerCut::LoseNothing),
                Some(PowerCut::Seed(cut_seed + before + 31 * after)),
            ] {
                let (mut harness, p, q, a) = ready(with(journal_bytes));
                harness.add("a", a, &[p, q]);
                harness.send_produce("a", (a, 0), p);
                harness.send_produce("a", (a, 0), q);
                let committed = harness.send_end("a", a, Outcome::Commit);
                for _ in 0..before {
                    harness.step_anything();
                }
                let aborted = harness.send_tool_abort(a, &[q])[0];
                for _ in 0..after {
                    harness.step_anything();
                }
                let results = |harness: &mut Harness, to| harness.has_reply(to).then(|| harness.status(to));
                let results = (results(&mut harness, committed), results(&mut harness, aborted));
                let line = format!("{journal_bytes} {before} {after} {cut:?}: {results:?}");
                if let Some(cut) = cut {
                    harness.cut_and_restart(cut, 0);
                    harness.load(p);
                    harness.load(q);
                }
                nothing_hangs(&harness);
                harness.run_for(120_000);
                let seen = (harness.read_committed(p).len(), harness.read_committed(q).len());
                assert!(seen == (0, 0) || seen == (1, 1), "P2, {line}: {seen:?}");
                match results.0 {
                    Some(Ok(())) => assert_eq!(seen, (1, 1), "P1, {line}"),
                    Some(Err(Refusal::ProducerFenced)) => assert_eq!(seen, (0, 0), "{line}"),
                    Some(Err(other)) => panic!("{line}: {other:?}"),
                    None => {}
                }
                // A tool that arrives after the commit has completed gets success, but aborts nothing.
                let over = harness.markers(q).len() > 1;
                assert!(results.1 != Some(Ok(())) || over || seen == (0, 0), "{line}");
                assert!(results.1 != Some(Err(Refusal::InvalidTxnState)) || seen == (1, 1), "{line}");
                met.insert((results, seen));
                all_idle(&harness);
            }
        }
    }
    let fenced = Some(Err(Refusal::ProducerFenced));
    for outcome in
        [(fenced, Some(Ok(()))), (Some(Ok(())), Some(Err(Refusal::InvalidTxnState))), (Some(Ok(())), Some(Ok(())))]
    {
        assert!(met.iter().any(|(results, _)| *results == outcome), "never met: {outcome:?} in {met:?}");
    }
}

#[test]
fn a_hanging_transaction_is_aborted_only_in_its_log() {
    for durability in [Durability::Strict, Durability::Relaxed] {
        let (mut harness, p, q, a) = ready(HarnessOptions { durability, ..HarnessOptions::default() });
        harness.add("a", a, &[q]);
        harness.produce("a", (a, 0), q);
        let first = harness.hang(a, 0, p);
        harness.plain("after", p).expect("stored");
        let requested = harness.send_tool_abort(a, &[p])[0];
        harness.turn_coordinator();
        harness.turn_part(p);
        if durability == Durability::Strict {
            assert!(!harness.has_reply(requested) && harness.last_stable(p) == first, "T-409: it is not on disk");
        }
        harness.run_until_idle();
        assert_eq!(harness.status(requested), Ok(()));
        assert_eq!(harness.markers(p), [(a, Outcome::Abort, 2)], "T-404: the epoch is the tool's");
        assert_eq!((harness.last_stable(p), harness.read_committed(p).len()), (3, 1), "T-505");
        assert_eq!(harness.last_stable(q), 0, "what the coordinator knows stays as it is");
        let again = harness.send_tool_abort(a, &[p])[0];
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

/// If a transaction begins after the tool's request, its grant arrives after the tool's marker.
#[test]
fn a_transaction_that_begins_after_a_tool_is_not_ended_by_it() {
    for together in [false, true] {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        let first = harness.hang(a, 0, p);
        let requested = harness.send_tool_abort(a, &[p])[0];
        if !together {
            harness.turn_coordinator();
        }
        let added = harness.send_add("a", a, &[p]);
        harness.turn_coordinator();
        assert_eq!(harness.status(added), Ok(()));
        let produced = harness.send_produce("a", (a, 1), p);
        harness.run_until_idle();
        assert_eq!(harness.status(requested), Ok(()));
        assert_eq!(harness.produced(produced).map(|produced| produced.base_offset), Ok(first + 2));
        assert_eq!(harness.last_stable(p), first + 2, "the next transaction is open, together: {together}");
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
        assert_eq!(harness.read_committed(p).len(), 1);
        // A transaction that began before the request is aborted in all its partitions.
        harness.add("a", a, &[p]);
        harness.produce("a", (a, 2), p);
        assert_eq!(harness.tool(a, &[p]), [Ok(())]);
        assert_eq!(harness.described("a").state, KafkaTxnState::CompleteAbort);
    }
}

#[test]
fn a_tool_gets_a_retriable_error_on_a_full_disk_and_the_abort_is_decided_later() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p, q]);
    harness.produce("a", (a, 0), p);
    harness.fake().set(DbMode::Full);
    let committed = harness.send_end("a", a, Outcome::Commit);
    let aborted = harness.send_tool_abort(a, &[p])[0];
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
fn a_tool_waits_longer_than_a_client_for_pending_abort_markers() {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    let dir = harness.log_dir(p).display().to_string();
    harness.disk.faults().add(DiskFaultRule::always(Operation::Write, &format!("{dir}/"), DiskFault::NoSpace));
    let ended = harness.send_end("a", a, Outcome::Abort);
    harness.run_until_idle();
    let requested = harness.send_tool_abort(a, &[p])[0];
    harness.run_for(10_000);
    assert_eq!(harness.status(ended), Err(Refusal::ConcurrentTransactions));
    assert!(!harness.has_reply(requested));
    harness.disk.faults().clear();
    harness.run_for(2_000);
    assert_eq!(harness.status(requested), Ok(()));
    assert_eq!(harness.markers(p).len(), 1, "one marker, the decision's");
}

#[test]
fn a_tool_gets_an_error_if_the_marker_cannot_be_written() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    let first = harness.hang(a, 0, p);
    let dir = harness.log_dir(p).display().to_string();
    harness.disk.faults().add(DiskFaultRule::always(Operation::Write, &format!("{dir}/"), DiskFault::NoSpace));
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
        let requested = harness.send(Command::AbortTxn { id: "a".into(), seen: Default::default() });
        while !harness.happened("mark at") {
            assert!(!harness.has_reply(requested), "nothing is decided");
            harness.step_anything();
        }
        harness.turn_part(p);
        assert!(!harness.has_reply(requested), "its marker is not on disk");
        harness.run_until_idle();
        assert_eq!(harness.status(requested), Ok(()));
        assert_eq!(harness.markers(p), [(Producer { epoch: a.epoch + 1, ..a }, Outcome::Abort, 1)]);
        assert_eq!(harness.end("a", a, Outcome::Commit), Err(Refusal::ProducerFenced));
        assert_eq!(harness.operator_abort("a"), Err(Refusal::InvalidTxnState), "nothing is open");
        assert_eq!(harness.operator_abort("b"), Err(Refusal::TransactionalIdNotFound));
    }
}

/// Returns a transaction of `a` on `p` whose abort by an operator failed on a full disk.
fn refused_on_a_full_disk() -> (Harness, PartitionId, Producer) {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    harness.fake().set(DbMode::Full);
    assert_eq!(harness.operator_abort("a"), Err(Refusal::NotCoordinator));
    harness.fake().set(DbMode::Healthy);
    (harness, p, a)
}

#[test]
fn an_operators_abort_on_a_full_disk_changes_nothing() {
    let (mut harness, p, a) = refused_on_a_full_disk();
    harness.run_for(10_000);
    assert_eq!((harness.described("a").state, harness.markers(p)), (KafkaTxnState::Ongoing, vec![]), "nor later");
    harness.produce("a", (a, 1), p);
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
    assert_eq!(harness.read_committed(p).len(), 2);
}

#[test]
fn a_transaction_still_times_out_after_an_operator_was_refused() {
    let (mut harness, p, _) = refused_on_a_full_disk();
    let timeout_ms = harness.described("a").timeout_ms;
    harness.run_for(i64::from(timeout_ms) + 1_000);
    assert_eq!(harness.described("a").state, KafkaTxnState::CompleteAbort);
    assert_eq!(harness.last_stable(p), 2);
    nothing_hangs(&harness);
}
