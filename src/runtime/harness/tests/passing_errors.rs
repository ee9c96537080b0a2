//! A failed call is never taken for an answer, and nothing stays stuck once the calls succeed again.

use std::path::Path;

use oncelog_engine::{Outcome, PartitionId, Producer, Refusal};
use oncelog_store::damage_notes::RepeatableRead;
use oncelog_store::disk::Disk;
use oncelog_store::error::DataDamage;
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
use oncelog_store::log::dirs_with_records;
use oncelog_store::mem_disk::PowerCut;
use oncelog_store::{StoreError, StoreSizes};

use super::journal::{JOURNALS, with};
use super::ordering::ready;
use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::harness::invariants::{all_idle, nothing_hangs};
use crate::messages::Reply;
use crate::owners::damage::DamageRegistry;
use crate::owners::partition::published::Availability;

/// Returns a harness with a transaction of `a` that has written to both partitions.
fn with_open_transaction(options: HarnessOptions) -> (Harness, PartitionId, PartitionId, Producer) {
    let (mut harness, p, q, a) = ready(options);
    harness.add("a", a, &[p, q]);
    harness.produce("a", (a, 0), p);
    harness.produce("a", (a, 0), q);
    (harness, p, q, a)
}

impl Harness {
    /// Restarts on a disk where every such call on the partition's files fails.
    fn restart_failing(&mut self, part: PartitionId, operation: Operation, fault: DiskFault) {
        let disk = self.disk.killed();
        disk.faults().add(DiskFaultRule::always(operation, &self.log_dir(part).display().to_string(), fault));
        self.restart(disk, usize::MAX);
        assert_eq!(self.broken, None);
    }
}

#[test]
fn a_seal_waits_until_its_log_opens() {
    let causes = [
        (Operation::Open, DiskFault::TooManyFiles),
        (Operation::List, DiskFault::TooManyFiles),
        (Operation::Read, DiskFault::NoMemory),
        (Operation::Stat, DiskFault::NoMemory),
    ];
    for (operation, fault) in causes {
        for (outcome, visible) in [(Outcome::Commit, 1), (Outcome::Abort, 0)] {
            let what = format!("{operation:?} {fault:?} {outcome:?}");
            let (mut harness, p, q, a) = with_open_transaction(HarnessOptions::default());
            harness.stop();
            harness.restart_failing(p, operation, fault);
            let ended = harness.send_end("a", a, outcome);
            harness.run_for(3_000);
            assert!(!harness.has_reply(ended) && harness.markers(q).is_empty(), "{what}");
            harness.disk.faults().clear();
            harness.run_for(2_000);
            assert_eq!(harness.status(ended), Ok(()), "{what}");
            for part in [p, q] {
                assert_eq!((harness.markers(part).len(), harness.read_committed(part).len()), (1, visible), "{what}");
            }
            all_idle(&harness);
        }
    }
}

#[test]
fn a_kept_seal_is_reported_when_its_topic_is_deleted() {
    let (mut harness, p, _, a) = with_open_transaction(HarnessOptions::default());
    let topic = harness.catalog.part(p).unwrap().0.name.to_string();
    harness.stop();
    harness.restart_failing(p, Operation::List, DiskFault::TooManyFiles);
    let ended = harness.send_end("a", a, Outcome::Commit);
    harness.run_for(100);
    assert!(!harness.has_reply(ended));
    harness.delete(&topic);
    assert_eq!(harness.status(ended), Ok(()));
}

#[test]
fn a_transaction_that_cannot_have_written_to_an_unopened_log_ends_and_stays_sealed() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    harness.stop();
    harness.restart_failing(p, Operation::Stat, DiskFault::NoMemory);
    harness.add("a", a, &[p, q]);
    harness.produce("a", (a, 0), q);
    harness.send_end("a", a, Outcome::Commit);
    harness.run_for(100);
    assert_eq!(harness.read_committed(q).len(), 1);
    harness.disk.faults().clear();
    harness.run_for(5_000);
    assert_eq!(harness.markers(p).len(), 1);
    all_idle(&harness);
}

#[test]
fn an_orphan_is_aborted_even_if_its_log_stayed_closed_for_a_whole_run() {
    let (mut harness, p, _, a) = ready(with(0));
    harness.warm(&[p]);
    harness.add("a", a, &[p]);
    let sent = harness.send_produce("a", (a, 0), p);
    harness.turn_part(p);
    assert!(!harness.has_reply(sent));
    // The batch reaches the disk, and the row that allowed it does not.
    let disk = harness.disk.crash(PowerCut::LoseNothing);
    disk.faults().add(DiskFaultRule::always(
        Operation::List,
        &harness.log_dir(p).display().to_string(),
        DiskFault::NoMemory,
    ));
    harness.restart(disk, 0);
    harness.stop();
    harness.disk.faults().clear();
    harness.start(true);
    harness.load(p);
    assert_eq!(harness.markers(p), [(Producer { epoch: a.epoch + 1, ..a }, Outcome::Abort, 1)]);
    nothing_hangs(&harness);
    // The producer must not get an acknowledgment for the aborted batch.
    harness.add("a", a, &[p]);
    let again = harness.send_produce("a", (a, 0), p);
    harness.run_until_idle();
    assert!(!matches!(harness.take_reply(again), Reply::Produced(_) | Reply::Duplicate(_)));
}

#[test]
fn a_partition_returns_to_service_when_its_reads_succeed_again() {
    for journal_bytes in JOURNALS {
        for operation in [Operation::Open, Operation::List, Operation::Read, Operation::Stat] {
            let what = format!("{journal_bytes} {operation:?}");
            let (mut harness, p, q, a) = with_open_transaction(with(journal_bytes));
            harness.restart_failing(p, operation, DiskFault::Io);
            assert_eq!(harness.published(p).availability, Availability::Damaged, "{what}");
            harness.send_end("a", a, Outcome::Commit);
            harness.run_for(200_000);
            assert_eq!(harness.plain("x", p), Err(Refusal::KafkaStorageError), "{what}");
            assert_eq!((harness.read_committed(q).len(), &harness.broken), (1, &None), "{what}");
            harness.disk.faults().clear();
            harness.run_for(62_000);
            assert!(harness.broken.as_ref().is_some_and(|why| why.contains("can be read now")), "{what}");
            harness.kill_and_restart();
            assert_eq!(harness.read_committed(p).len(), 1, "{what}");
            all_idle(&harness);
        }
    }
}

#[test]
fn a_deferred_marker_does_not_end_the_next_transaction_while_another_partition_stays_damaged() {
    for (first, second, visible) in [(Outcome::Commit, Outcome::Abort, 1), (Outcome::Abort, Outcome::Commit, 1)] {
        let (mut harness, p, q, a) = with_open_transaction(with(0));
        let disk = harness.disk.killed();
        disk.faults().add(DiskFaultRule::always(Operation::Read, ".log", DiskFault::Io));
        harness.restart(disk, usize::MAX);
        harness.send_end("a", a, first);
        harness.run_for(6_000);
        harness.restart_failing(q, Operation::Read, DiskFault::Io);
        harness.run_for(6_000);
        harness.add("a", a, &[p]);
        let offset = harness.produce("a", (a, 1), p);
        harness.restart_failing(q, Operation::Read, DiskFault::Io);
        assert_eq!(harness.last_stable(p), offset, "the second transaction is still open");
        harness.run_for(6_000);
        assert_eq!(harness.end("a", a, second), Ok(()));
        assert_eq!(harness.read_committed(p).len(), visible);
    }
}

#[test]
fn a_deferred_marker_that_is_written_after_startup_is_retired_on_disk_before_the_next_grant() {
    for (operation, fault) in [(Operation::Open, DiskFault::TooManyFiles), (Operation::Write, DiskFault::NoSpace)] {
        let (mut harness, p, _, a) = with_open_transaction(with(0));
        harness.restart_failing(p, Operation::Read, DiskFault::Io);
        harness.send_end("a", a, Outcome::Commit);
        harness.run_for(6_000);
        harness.add("a", a, &[p]);
        harness.restart_failing(p, operation, fault);
        let early = harness.send_verify("a", a, p);
        assert_eq!(harness.run_until_reply(early), Err(Refusal::ConcurrentTransactions), "{operation:?}");

        harness.disk.faults().clear();
        let batch = harness.send_produce("a", (a, 1), p);
        harness.turn_part(p);
        assert!(matches!(harness.take_reply(batch), Reply::Unverified), "{operation:?}");
        harness.turn_coordinator();
        let late = harness.send_verify("a", a, p);
        harness.turn_coordinator();
        assert!(!harness.has_reply(late), "{operation:?}");
        assert_eq!(harness.run_until_reply(late), Ok(()));

        harness.send_produce("a", (a, 1), p);
        harness.turn_part(p);
        harness.cut_and_restart(PowerCut::LoseNothing, 0);
        assert_eq!((harness.read_committed(p).len(), harness.last_stable(p)), (1, 2), "{operation:?}");
    }
}

#[test]
fn an_abort_whose_records_a_power_cut_removed_does_not_end_the_next_transaction() {
    let (mut harness, p, q, a) = with_open_transaction(with(0));
    (1..4).for_each(|sequence| {
        harness.send_produce("a", (a, sequence), p);
    });
    harness.turn_part(p);
    harness.send_end("a", a, Outcome::Abort);
    harness.turn_coordinator();
    [p, q].into_iter().for_each(|part| harness.turn_part(part));
    harness.turn_coordinator();
    harness.write_queued();
    assert_eq!(harness.fake().load().pending_markers[0].1.parts[&p].sealed_end, 4);
    // The damaged partition keeps the decision's row.
    let disk = harness.disk.crash(PowerCut::LoseAll);
    disk.faults().add(DiskFaultRule::always(Operation::Read, &harness.log_dir(q).display().to_string(), DiskFault::Io));
    harness.restart(disk, usize::MAX);
    harness.run_for(6_000);
    harness.add("a", a, &[p]);
    assert_eq!(harness.produce("a", (a, 1), p), 2);
    harness.restart_failing(q, Operation::Read, DiskFault::Io);
    harness.run_for(6_000);
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
    assert_eq!(harness.read_committed(p).len(), 1);
}

#[test]
fn a_single_failed_read_does_not_take_a_partition_out_of_service() {
    for operation in [Operation::Open, Operation::List, Operation::Read, Operation::Stat] {
        let (mut harness, p, ..) = ready(HarnessOptions::default());
        harness.plain("x", p).unwrap();
        harness.stop();
        harness.start(true);
        harness.disk.faults().add(DiskFaultRule::once(operation, "", DiskFault::Io));
        assert_eq!(harness.plain("y", p), Ok(1), "{operation:?}");
        assert_eq!(harness.disk.faults().struck(), 1, "{operation:?}");
    }
}

#[test]
fn a_failed_read_of_a_consumer_is_reported_until_it_succeeds() {
    let StoreError::Damaged(failed) = StoreError::from_read("t-0", &DiskFault::Io.error()) else {
        panic!("not damage")
    };
    let flipped = &DataDamage::of_content("t-0 at byte 0: a wrong checksum".to_owned());
    for (errors, stays) in [([&failed, &failed], false), ([&failed, flipped], true), ([flipped, &failed], true)] {
        let (mut harness, p, ..) = ready(HarnessOptions::default());
        harness.plain("x", p).unwrap();
        let damages = DamageRegistry::default();
        let logged = errors.map(|why| damages.record(p, RepeatableRead::batch(0), why));
        assert_eq!(logged, [true, errors[0] != errors[1]], "{errors:?}");
        harness.disk.faults().add(DiskFaultRule::always(Operation::Read, ".log", DiskFault::Io));
        damages.recheck(p, &harness.parts[&p].shared, 0, &mut || Ok(())).unwrap();
        assert_eq!(damages.count(), 1, "{errors:?}");
        harness.disk.faults().clear();
        damages.recheck(p, &harness.parts[&p].shared, 0, &mut || Ok(())).unwrap();
        assert_eq!(damages.reasons(), Vec::from_iter(stays.then_some(flipped.why.as_str())), "{errors:?}");
    }
}

#[test]
fn a_log_that_a_failed_syncfs_lost_is_never_settled() {
    for (busy, later_settlements) in [(32, 1), (32, 3), (40, 1), (64, 2)] {
        let mut harness = Harness::new(HarnessOptions::default());
        let mut parts = harness.topic("t", busy + 1);
        parts.iter().for_each(|part| assert_eq!(harness.plain("first", *part), Ok(0)));
        harness.settle();
        let lost = parts.pop().unwrap();
        let write = |harness: &mut Harness| {
            for part in &parts {
                harness.send_plain("x", *part);
            }
            parts.iter().for_each(|part| harness.turn_part(*part));
            harness.run_until_idle();
        };
        write(&mut harness);
        harness.take_settlement();
        assert_eq!(harness.plain("during the syncfs", lost), Ok(1));
        harness.disk.faults().add(DiskFaultRule::once(Operation::Sync, "", DiskFault::Io));
        harness.flush_settlement();
        assert_eq!((harness.disk.faults().struck(), &harness.broken), (1, &None), "the busy logs are sound");
        for _ in 0..=later_settlements {
            write(&mut harness);
            harness.settle();
        }
        harness.cut_and_restart(PowerCut::LoseAll, 0);
        harness.load(lost);
        assert_eq!((harness.published(lost).availability, harness.read(lost, false).len()), (Availability::Open, 2));
    }
}

#[test]
fn a_busy_log_is_written_back_and_an_error_there_is_a_failed_flush() {
    for (records, fails, is_due) in [(1, false, false), (2, false, true), (2, true, true)] {
        let sizes = StoreSizes { write_back_bytes: 1_500, ..StoreSizes::REAL };
        let mut harness = Harness::new(HarnessOptions { sizes, ..HarnessOptions::default() });
        let part = harness.topic("t", 1)[0];
        assert_eq!(harness.plain("first", part), Ok(0));
        for _ in 0..records {
            harness.plain(&"x".repeat(1_000), part).unwrap();
        }
        if fails {
            harness.disk.faults().add(DiskFaultRule::once(Operation::Sync, ".log", DiskFault::Io));
        }
        assert_eq!([harness.write_back(), harness.write_back()], [is_due, false]);
        assert_eq!(harness.broken.is_some(), fails);
        assert_eq!(harness.commits().settle().is_err(), fails, "the log is still part of the settlement");
        harness.cut_and_restart(PowerCut::LoseAll, 0);
        harness.load(part);
        assert_eq!(harness.read(part, false).len(), 1 + records);
    }
}

#[test]
fn a_journal_that_cannot_be_examined_is_not_called_missing() {
    for fault in [DiskFault::Io, DiskFault::NoMemory] {
        let (mut harness, ..) = with_open_transaction(HarnessOptions::default());
        let disk = harness.disk.killed();
        disk.faults().add(DiskFaultRule::once(Operation::Stat, "journal-", fault));
        harness.restart(disk, usize::MAX);
        let why = harness.broken.clone().unwrap();
        assert!(why.contains("journal-0") && !why.contains("is missing"), "{why}");
    }
}

#[test]
fn a_log_that_cannot_be_examined_is_not_taken_to_be_empty() {
    for operation in [Operation::List, Operation::Stat] {
        let (harness, p, ..) = with_open_transaction(HarnessOptions::default());
        assert!(harness.disk.exists(Path::new("journal-0")).unwrap());
        assert_eq!(dirs_with_records(&harness.disk).unwrap().len(), 2);
        harness.disk.faults().add(DiskFaultRule::once(
            operation,
            &harness.log_dir(p).display().to_string(),
            DiskFault::Io,
        ));
        dirs_with_records(&harness.disk).unwrap_err();
    }
}
