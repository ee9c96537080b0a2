//! Failed writes, failed flushes and damaged partitions.

use oncelog_engine::coordinator::describe::KafkaTxnState;
use oncelog_engine::{Outcome, PartitionId, Refusal};
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
use oncelog_store::mem_disk::PowerCut;

use super::journal::{JOURNALS, with};
use super::ordering::ready;
use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::harness::requests::id;
use crate::harness::store::DbMode;
use crate::messages::{Outgoing, PartitionMessage};
use crate::owners::partition::published::Availability;

fn strike(harness: &Harness, operation: Operation, part: PartitionId, fault: DiskFault) {
    let dir = harness.log_dir(part).display().to_string();
    harness.disk.faults().add(DiskFaultRule::always(operation, &format!("{dir}/"), fault));
}

#[test]
fn an_append_on_a_full_disk_is_refused_and_the_partition_keeps_its_grants() {
    for fault in [DiskFault::NoSpace, DiskFault::Short(40)] {
        let (mut harness, p, q, a) = ready(HarnessOptions::default());
        let b = harness.init("b");
        harness.add("a", a, &[p]);
        harness.add("b", b, &[p]);
        harness.produce("a", (a, 0), p);
        harness.produce("b", (b, 0), p);
        // b's grant is sealed, and the decision is held up.
        harness.add("b", b, &[q]);
        harness.send_produce("b", (b, 0), q);
        harness.turn_part(q);
        let ended = harness.send_end("b", b, Outcome::Commit);
        harness.turn_coordinator();
        harness.turn_part(p);
        strike(&harness, Operation::Write, p, fault);
        let refused = [harness.send_produce("a", (a, 1), p), harness.send_plain("x", p)];
        let described = harness.next_reply_to();
        harness.deliver(Outgoing::Partition(p, PartitionMessage::Describe(described)));
        harness.turn_part(p);
        harness.sync_part(p);
        for to in refused {
            assert_eq!(harness.produced(to), Err(Refusal::KafkaStorageError), "{fault:?}");
        }
        assert!(harness.has_reply(described));
        assert_eq!(harness.high_watermark(p), 2, "nothing moved");
        let sealed = harness.send_produce("b", (b, 1), p);
        harness.turn_part(p);
        harness.sync_part(p);
        assert_eq!(harness.produced(sealed), Err(Refusal::ConcurrentTransactions), "the seal holds, {fault:?}");
        harness.disk.faults().clear();
        assert_eq!(harness.produce("a", (a, 1), p), 2, "the grant holds, and the sequence is free, {fault:?}");
        harness.run_until_idle();
        assert_eq!(harness.status(ended), Ok(()));
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
        assert_eq!(harness.read_committed(p).len(), 3);
    }
}

#[test]
fn a_seal_in_a_failed_turn_reports_the_true_log_end() {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    let lost = harness.send_produce("a", (a, 1), p);
    let ended = harness.send_end("a", a, Outcome::Commit);
    harness.turn_coordinator();
    strike(&harness, Operation::Write, p, DiskFault::NoSpace);
    harness.turn_part(p);
    harness.disk.faults().clear();
    harness.run_until_idle();
    assert_eq!(harness.produced(lost), Err(Refusal::KafkaStorageError));
    assert_eq!(harness.status(ended), Ok(()));
    assert!(harness.happened(&format!("sealed at {} Durable(1)", p.0)), "{:#?}", harness.trace);
    assert!(!harness.happened(&format!("sealed at {} Closed(2)", p.0)));
}

#[test]
fn a_failed_sync_stops_the_process_without_a_reply() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, _, a) = ready(with(journal_bytes));
        harness.add("a", a, &[p]);
        let produced = harness.send_produce("a", (a, 0), p);
        harness.disk.faults().add(DiskFaultRule::always(Operation::Sync, "", DiskFault::Io));
        harness.run_until_idle();
        assert!(harness.broken.is_some());
        assert!(!harness.has_reply(produced));
        assert_eq!(harness.high_watermark(p), 0, "nothing of it was shown");
        harness.cut_and_restart(PowerCut::LoseAll, usize::MAX);
        assert_eq!(harness.read(p, false).len(), 0);
        harness.produce("a", (a, 0), p);
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
    }
}

#[test]
fn a_failed_sync_of_a_marker_ends_the_process_and_the_next_one_writes_it() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, _, a) = ready(with(journal_bytes));
        harness.add("a", a, &[p]);
        harness.produce("a", (a, 0), p);
        let ended = harness.send_end("a", a, Outcome::Commit);
        while !harness.happened("mark at") {
            harness.step_anything();
        }
        harness.disk.faults().add(DiskFaultRule::always(Operation::Sync, "", DiskFault::Io));
        harness.run_until_idle();
        assert!(harness.broken.is_some() && !harness.has_reply(ended));
        harness.cut_and_restart(PowerCut::LoseAll, 0);
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
        assert_eq!(harness.read_committed(p).len(), 1);
    }
}

/// Damages the log of a partition below what is synced, so that its next load finds it.
fn damage(harness: &Harness, part: PartitionId) {
    let path = harness.log_dir(part).join("00000000000000000000.log");
    harness.disk.damage(&path, |bytes| bytes[20] ^= 0xff).unwrap();
}

#[test]
fn a_marker_for_a_damaged_partition_is_parked_and_the_id_is_free_after_five_seconds() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p, q]);
    harness.produce("a", (a, 0), p);
    harness.produce("a", (a, 1), p);
    harness.produce("a", (a, 0), q);
    harness.stage("a", a, "g", (q, 1));
    // Otherwise recovery would repair the damage from the journal.
    harness.settle();
    let ended = harness.send_end("a", a, Outcome::Commit);
    while !harness.happened("mark at") {
        harness.step_anything();
    }
    // The partition is read again after a write that failed, and that shows the damage.
    damage(&harness, p);
    strike(&harness, Operation::Write, p, DiskFault::NoSpace);
    let refused = harness.send_plain("x", p);
    harness.run_until_idle();
    assert_eq!(harness.produced(refused), Err(Refusal::KafkaStorageError));
    assert_eq!(harness.published(p).availability, Availability::Damaged);
    harness.run_for(501);
    assert_eq!(harness.status(ended), Err(Refusal::ConcurrentTransactions));
    assert_eq!(harness.described("a").state, KafkaTxnState::PrepareCommit);
    let turns = harness.coordinator_turns;
    harness.run_for(4_500);
    assert!(harness.coordinator_turns - turns < 50, "{} turns", harness.coordinator_turns - turns);
    assert_eq!(harness.described("a").state, KafkaTxnState::CompleteCommit);
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
    assert_eq!(harness.read_committed(q).len(), 1);
    harness.add("a", a, &[q]);
    harness.produce("a", (a, 1), q);
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()), "the id goes on");
    harness.run_for(10_000);
    assert_eq!(harness.fake().load().pending_markers.len(), 1, "the marker stays pending");
    // After a restart the id is again busy for a while and then free, and nothing spins.
    harness.disk.faults().clear();
    harness.kill_and_restart();
    assert_eq!(harness.published(p).availability, Availability::Damaged);
    harness.run_for(10_000);
    assert_eq!(harness.fake().load().pending_markers.len(), 1);
    harness.add("a", a, &[q]);
    assert_eq!(harness.end("a", a, Outcome::Abort), Ok(()));
    harness.send_delete("t");
    harness.run_for(10_000);
    assert_eq!(harness.fake().load().pending_markers.len(), 0, "a deleted partition needs no marker");
}

#[test]
fn damage_found_during_a_seal_or_marker_leaves_no_request_waiting() {
    for at_marker in [false, true] {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        harness.add("a", a, &[p]);
        harness.produce("a", (a, 0), p);
        let ended = harness.send_end("a", a, Outcome::Commit);
        harness.turn_coordinator();
        if at_marker {
            while !harness.happened("mark at") {
                harness.step_anything();
            }
        }
        damage(&harness, p);
        strike(&harness, Operation::Write, p, DiskFault::NoSpace);
        let refused = harness.send_plain("x", p);
        harness.run_until_idle();
        assert_eq!(harness.produced(refused), Err(Refusal::KafkaStorageError), "at the marker: {at_marker}");
        harness.run_for(6_000);
        assert_eq!(harness.status(ended), Err(Refusal::ConcurrentTransactions));
        assert_eq!(harness.described("a").state, KafkaTxnState::CompleteCommit);
    }
}

#[test]
fn a_parked_marker_and_one_that_is_tried_again_do_not_make_the_coordinator_spin() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p, q]);
    harness.produce("a", (a, 0), p);
    harness.produce("a", (a, 0), q);
    damage(&harness, p);
    strike(&harness, Operation::Write, p, DiskFault::NoSpace);
    harness.send_plain("x", p);
    harness.run_until_idle();
    strike(&harness, Operation::Write, q, DiskFault::NoSpace);
    harness.send_end("a", a, Outcome::Commit);
    let turns = harness.coordinator_turns;
    harness.run_for(20_000);
    assert!(harness.coordinator_turns - turns < 100, "{} turns", harness.coordinator_turns - turns);
    harness.disk.faults().clear();
    harness.run_for(1_001);
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()), "both are over");
}

#[test]
fn a_topic_deleted_during_the_seal_attempt_leaves_no_overdue_deadline() {
    let (mut harness, p, q, _) = ready(HarnessOptions::default());
    let gone = harness.topic("gone", 1)[0];
    let a = harness.init_with("a", 2_000);
    harness.add("a", a, &[p]);
    harness.stage("a", a, "g", (gone, 1));
    harness.stage("a", a, "g", (q, 1));
    harness.fake().set(DbMode::Healthy);
    // The producer is fenced and the seal is outstanding while the removal of the staged offset changes the id.
    let taken = harness.send_init("a", 2_000);
    harness.turn_coordinator();
    harness.send_delete("gone");
    harness.turn_coordinator();
    harness.advance(2_500);
    harness.turn_coordinator();
    let deadline = harness.owner.as_ref().unwrap().deadline_mono_ms().unwrap();
    assert!(deadline > harness.now.mono_ms, "deadline {deadline} stays in the past");
    harness.run_until_idle();
    assert_eq!(harness.producer_reply(taken), Err(Refusal::ConcurrentTransactions));
    assert_eq!(harness.described("a").id, id("a"));
    assert_eq!(harness.described("a").state, KafkaTxnState::CompleteAbort);
}

#[test]
fn a_clean_shutdown_writes_its_recovery_point_after_the_last_flush() {
    let (mut harness, p, _, _) = ready(HarnessOptions::default());
    let first = harness.send_plain("x", p);
    harness.deliver(Outgoing::Partition(p, PartitionMessage::Close));
    harness.turn_part(p);
    assert!(!harness.has_reply(first), "not on disk");
    assert_eq!(harness.high_watermark(p), 0);
    assert!(!harness.happened("to coordinator RecoveryPoint"));
    harness.run_until_idle();
    assert!(harness.produced(first).is_ok());
    assert!(harness.happened("to coordinator RecoveryPoint"));
}

#[test]
fn a_partition_whose_creation_hit_a_full_disk_is_durable_when_it_is_opened_later() {
    for after in 0..4 {
        let mut harness = Harness::new(HarnessOptions::default());
        let p = harness.topic("t", 1)[0];
        for operation in [Operation::Create, Operation::Write, Operation::Rename] {
            harness
                .disk
                .faults()
                .add(DiskFaultRule { after, ..DiskFaultRule::once(operation, "t-0", DiskFault::NoSpace) });
        }
        let mut answered = Vec::new();
        for n in 0..8 {
            let to = harness.send_plain(&n.to_string(), p);
            harness.run_until_idle();
            match harness.produced(to) {
                Ok(produced) => answered.push(produced.base_offset),
                Err(refusal) => assert_eq!(refusal, Refusal::KafkaStorageError),
            }
        }
        assert!(!answered.is_empty());
        harness.cut_and_restart(PowerCut::LoseAll, usize::MAX);
        harness.load(p);
        assert_eq!(harness.read(p, false).len(), answered.len(), "P1, after {after}");
    }
}
