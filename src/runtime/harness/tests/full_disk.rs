//! Partitions on a full disk: markers use the reserve or stay pending, and the process keeps running.

use oncelog_engine::coordinator::describe::KafkaTxnState;
use oncelog_engine::history::HistoryRecord;
use oncelog_engine::{Outcome, PartitionId, Producer, Refusal};
use oncelog_store::disk::Disk;
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
use oncelog_store::mem_disk::PowerCut;
use oncelog_store::space::{ReserveRenewal, SpaceLimits};

use super::journal::{JOURNALS, with};
use super::ordering::ready;
use super::retention::{ALL_OLD, small};
use crate::harness::Harness;
use crate::harness::build::{HarnessOptions, HistorySetting};
use crate::harness::store::DbMode;
use crate::owners::partition::published::Availability;

/// Returns a harness with a disk reserve.
fn with_reserve(journal_bytes: u64) -> (Harness, PartitionId, PartitionId, Producer) {
    let limits = SpaceLimits { reserve_bytes: 4096, ..SpaceLimits::OFF };
    ready(HarnessOptions { journal_bytes, limits, ..HarnessOptions::default() })
}

impl Harness {
    /// Limits the disk to its current contents.
    fn fill_disk(&self) {
        self.disk.set_capacity(self.disk.used_bytes());
    }

    fn free_disk(&self) {
        self.disk.set_capacity(u64::MAX);
    }

    fn renew_reserve(&self) {
        self.part_settings.space.measure().unwrap();
        assert!(matches!(self.part_settings.space.renew_reserve(&|| false), Ok(ReserveRenewal::Created)));
    }

    /// Runs until the markers are requested.
    fn until_markers_requested(&mut self) {
        while !self.happened("mark at") {
            self.step_anything();
        }
    }
}

#[test]
fn markers_may_use_the_reserve_and_records_may_not_c_66() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, q, a) = with_reserve(journal_bytes);
        harness.add("a", a, &[p, q]);
        harness.produce("a", (a, 0), p);
        harness.produce("a", (a, 0), q);
        harness.renew_reserve();
        harness.fill_disk();
        assert_eq!(harness.plain("x", p), Err(Refusal::KafkaStorageError), "{journal_bytes}");
        assert_eq!(harness.part_settings.space.times_spent(), 0, "not for records");
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()), "{journal_bytes}");
        assert_eq!((harness.part_settings.space.times_spent(), harness.markers(p).len()), (1, 1));
        assert_eq!(harness.read_committed(q).len(), 1);
        harness.free_disk();
        assert_eq!(harness.plain("x", p), Ok(2));
    }
}

#[test]
fn a_marker_is_written_once_disk_space_is_free_c_66() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, _, a) = ready(with(journal_bytes));
        harness.add("a", a, &[p]);
        harness.produce("a", (a, 0), p);
        harness.fill_disk();
        let ended = harness.send_end("a", a, Outcome::Commit);
        harness.run_for(20_000);
        assert_eq!(harness.status(ended), Err(Refusal::ConcurrentTransactions));
        assert_eq!(harness.described("a").state, KafkaTxnState::PrepareCommit);
        assert!(harness.read_committed(p).is_empty() && harness.broken.is_none());
        harness.free_disk();
        harness.run_for(2_000);
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
        assert_eq!(harness.read_committed(p).len(), 1);
    }
}

#[test]
fn a_partition_is_not_served_until_the_markers_pending_at_startup_are_written_c_66() {
    for journal_bytes in JOURNALS {
        for cut in [PowerCut::LoseAll, PowerCut::LoseNothing] {
            let (mut harness, p, q, a) = ready(with(journal_bytes));
            harness.plain("other", q).unwrap();
            harness.add("a", a, &[p]);
            harness.produce("a", (a, 0), p);
            harness.stage("a", a, "g", (q, 1));
            harness.send_end("a", a, Outcome::Commit);
            harness.until_markers_requested();
            harness.fill_disk();
            harness.cut_and_restart(cut, usize::MAX);
            let what = format!("{journal_bytes} {cut:?}");
            for _ in 0..3 {
                assert_eq!(
                    harness.published(p).availability,
                    Availability::Unloaded,
                    "not served before its markers: {what}"
                );
                assert_eq!(harness.plain("x", p), Err(Refusal::KafkaStorageError), "{what}");
                harness.load(p);
                harness.run_for(3_000);
            }
            assert_eq!(harness.fake().load().pending_markers.len(), 1, "{what}");
            assert_eq!(harness.described("a").state, KafkaTxnState::PrepareCommit, "{what}");
            // The marker stays pending through another restart on the full disk.
            harness.cut_and_restart(cut, usize::MAX);
            assert_eq!(harness.published(p).availability, Availability::Unloaded, "{what}");
            harness.free_disk();
            let to = harness.send_plain("x", p);
            harness.run_until_idle();
            assert_eq!(harness.produced(to).map(|produced| produced.base_offset), Ok(2), "after the marker: {what}");
            harness.run_for(3_000);
            assert_eq!(harness.markers(p), [(a, Outcome::Commit, 1)], "once: {what}");
            assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()), "{what}");
            assert!(harness.fake().load().pending_markers.is_empty(), "{what}");
            assert_eq!(harness.read_committed(p).len(), 2, "{what}");
        }
    }
}

#[test]
fn startup_on_a_full_disk_uses_the_reserve_for_pending_markers() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, _, a) = with_reserve(journal_bytes);
        harness.add("a", a, &[p]);
        harness.produce("a", (a, 0), p);
        harness.renew_reserve();
        harness.send_end("a", a, Outcome::Abort);
        harness.until_markers_requested();
        harness.fill_disk();
        harness.cut_and_restart(PowerCut::LoseNothing, usize::MAX);
        assert_eq!(harness.published(p).availability, Availability::Open, "{journal_bytes}");
        assert_eq!(harness.markers(p), [(a, Outcome::Abort, 1)], "{journal_bytes}");
        assert_eq!(harness.part_settings.space.times_spent(), 1, "{journal_bytes}");
    }
}

#[test]
fn an_orphan_found_on_a_full_disk_is_aborted_before_the_partition_is_served() {
    let (mut harness, p, _, _) = ready(HarnessOptions::default());
    let b = harness.init("b");
    harness.add("b", b, &[p]);
    assert_eq!(harness.end("b", b, Outcome::Abort), Ok(()));
    harness.run_for(2_000);
    let older = harness.fake().after_cut(harness.fake().may_keep().1);
    let c = harness.init("c");
    harness.add("c", c, &[p]);
    harness.produce("c", (c, 0), p);
    harness.db = crate::harness::Db::Fake(older);
    harness.fill_disk();
    harness.kill_and_restart();
    assert_eq!(harness.published(p).availability, Availability::Unloaded);
    harness.free_disk();
    harness.load(p);
    assert_eq!(harness.published(p).availability, Availability::Open);
    assert_eq!(harness.last_stable(p), harness.high_watermark(p));
    assert_eq!(harness.read_committed(p).len(), 0);
}

#[test]
fn a_reload_on_a_full_disk_is_not_fatal_and_keeps_grants_c_66() {
    for outcome in [Outcome::Commit, Outcome::Abort] {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        let b = harness.init("b");
        harness.add("a", a, &[p]);
        harness.add("b", b, &[p]);
        harness.produce("a", (a, 0), p);
        harness.produce("b", (b, 0), p);
        harness.close(p);
        harness.plain("2", p).unwrap();
        let dir = harness.log_dir(p).display().to_string();
        // The write fails, and so do the writes of the reload.
        harness.disk.faults().add(DiskFaultRule::always(Operation::Write, &format!("{dir}/"), DiskFault::NoSpace));
        harness.disk.remove(&harness.log_dir(p).join("partition.metadata")).unwrap();
        assert_eq!(harness.plain("x", p), Err(Refusal::KafkaStorageError));
        assert!(harness.broken.is_none() && harness.parts[&p].lifecycle.waits_for_space());
        // Messages of every kind arrive meanwhile.
        let ended = harness.send_end("a", a, outcome);
        let produced = harness.send_produce("b", (b, 1), p);
        harness.run_for(2_000);
        assert_eq!(harness.produced(produced), Err(Refusal::KafkaStorageError));
        assert!(harness.has_reply(ended));
        assert_eq!(harness.high_watermark(p), 3, "readers keep what they had");
        harness.disk.faults().clear();
        harness.load(p);
        harness.run_for(2_000);
        assert_eq!(harness.end("a", a, outcome), Ok(()), "{outcome:?}");
        assert_eq!(harness.produce("b", (b, 1), p), 4, "the grant holds");
        assert_eq!(harness.end("b", b, Outcome::Commit), Ok(()));
    }
}

#[test]
fn an_entry_of_the_history_leaves_out_refused_batches_t_630() {
    for (stored, can_reload, shares_turn) in
        [(0, false, false), (2, false, false), (0, true, true), (2, true, true), (2, false, true)]
    {
        let (mut harness, p, _, a) = ready(HarnessOptions { history: HistorySetting::On, ..HarnessOptions::default() });
        harness.add("a", a, &[p]);
        harness.plain("1", p).unwrap();
        harness.close(p);
        harness.plain("2", p).unwrap();
        for sequence in 0..stored {
            harness.produce("a", (a, sequence), p);
        }
        let dir = harness.log_dir(p);
        harness.disk.faults().add(DiskFaultRule::always(
            Operation::Write,
            &format!("{}/", dir.display()),
            DiskFault::NoSpace,
        ));
        if !can_reload {
            harness.disk.remove(&dir.join("partition.metadata")).unwrap();
        }
        let refused = harness.send_produce("a", (a, stored), p);
        if !shares_turn {
            harness.turn_part(p);
        }
        harness.send_end("a", a, Outcome::Abort);
        harness.turn_coordinator();
        harness.turn_part(p);
        let what = format!("stored {stored}, can_reload {can_reload}, shares_turn {shares_turn}");
        assert_eq!(harness.parts[&p].lifecycle.waits_for_space(), !can_reload, "{what}");
        harness.run_until_idle();
        assert_eq!(harness.produced(refused), Err(Refusal::KafkaStorageError), "{what}");
        let row = harness.coordinator().waiting_rows(0).next().unwrap();
        let HistoryRecord::Entry(entry) = HistoryRecord::read(&row.json) else { panic!("a gap: {what}") };
        let span = entry.wrote.values().flatten().next().map(|span| (span.first, span.end));
        assert_eq!(span, (stored > 0).then_some((Some(2), Some(4))), "{what}");
    }
}

#[test]
fn the_coordinator_stops_reporting_a_full_disk_when_each_step_fits_alone() {
    let (mut harness, p, q, _) = ready(HarnessOptions::default());
    harness.fake().set(DbMode::FullAbove(2));
    let commits = [harness.send_commit("g", p, 3), harness.send_commit("g", q, 4)];
    harness.run_until_idle();
    for to in commits {
        assert_eq!(harness.status(to), Ok(()));
    }
    assert_eq!(harness.owner.as_ref().unwrap().disk_full_reason(), None);
    harness.fake().set(DbMode::Full);
    let refused = harness.send_commit("g", p, 5);
    harness.run_until_idle();
    assert_eq!(harness.status(refused), Err(Refusal::NotCoordinator));
    assert!(harness.owner.as_ref().unwrap().disk_full_reason().is_some());
    harness.deliver(crate::messages::Outgoing::Coordinator(crate::messages::CoordinatorMessage::SpaceAvailable));
    harness.run_until_idle();
    assert_eq!(harness.owner.as_ref().unwrap().disk_full_reason(), None, "the disk has free space again");
}

#[test]
fn an_orphan_in_a_partition_that_opens_late_is_aborted_then() {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    harness.close(p);
    let older = harness.fake().after_cut(harness.fake().may_keep().1);
    let c = harness.init("c");
    harness.add("c", c, &[p]);
    harness.produce("c", (c, 0), p);
    harness.db = crate::harness::Db::Fake(older);
    let dir = harness.log_dir(p);
    let disk = harness.disk.killed();
    // The writes that opening the partition needs fail.
    disk.remove(&dir.join("partition.metadata")).unwrap();
    disk.faults().add(DiskFaultRule::always(Operation::Write, &format!("{}/", dir.display()), DiskFault::NoSpace));
    harness.restart(disk, usize::MAX);
    assert_eq!(harness.published(p).availability, Availability::Unloaded, "the disk is full");
    harness.disk.faults().clear();
    harness.load(p);
    assert_eq!(harness.published(p).availability, Availability::Open);
    let fencing = Producer { epoch: c.epoch + 1, ..c };
    assert_eq!(harness.markers(p), [(fencing, Outcome::Abort, 2)], "and not the one that the coordinator knows");
    // The coordinator repeats the grant on request.
    let verified = harness.send_verify("a", a, p);
    harness.run_until_idle();
    assert_eq!(harness.status(verified), Ok(()));
    harness.produce("a", (a, 1), p);
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
    assert_eq!((harness.last_stable(p), harness.read_committed(p).len()), (harness.high_watermark(p), 2));
}

#[test]
fn expired_segments_are_deleted_on_a_full_disk() {
    for reserve_bytes in [0, 4096] {
        let limits = SpaceLimits { reserve_bytes, ..SpaceLimits::OFF };
        let (mut harness, p, ..) = ready(HarnessOptions { limits, ..small() });
        harness.fill(p, 12);
        if reserve_bytes > 0 {
            harness.renew_reserve();
        }
        harness.fill_disk();
        harness.retain(p, ALL_OLD);
        harness.run_until_idle();
        let gone = harness.log_start(p) > 0;
        assert_eq!(gone, reserve_bytes > 0, "the snapshot uses the reserve");
        assert!(harness.broken.is_none());
        harness.free_disk();
        harness.retain(p, ALL_OLD);
        harness.run_until_idle();
        assert_eq!(harness.log_start(p), 12, "with free space everything is deleted");
    }
}
