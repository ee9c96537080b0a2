//! A disk without room below the partitions: markers get what was set aside, debts are kept, nothing ends the process.

use super::Harness;
use super::build::HarnessOptions;
use super::journal::{JOURNALS, with};
use super::ordering::ready;
use super::retention::{ALL_OLD, small};
use super::store::DbMode;
use crate::engine::coordinator::describe::KafkaTxnState;
use crate::engine::{Outcome, PartitionId, Producer, Refusal};
use crate::runtime::partition::published::Availability;
use crate::store::disk::Disk;
use crate::store::faults::{Fault, Operation, Rule};
use crate::store::mem_disk::PowerCut;
use crate::store::space::{ReserveRenewal, SpaceLimits};

/// A harness that sets aside room for markers.
fn spared(journal_bytes: u64) -> (Harness, PartitionId, PartitionId, Producer) {
    let limits = SpaceLimits { reserve_bytes: 4096, ..SpaceLimits::OFF };
    ready(HarnessOptions { journal_bytes, limits, ..HarnessOptions::default() })
}

impl Harness {
    /// The disk holds no byte more than it does.
    fn fill_disk(&self) {
        self.disk.set_capacity(self.disk.used_bytes());
    }

    fn make_room(&self) {
        self.disk.set_capacity(u64::MAX);
    }

    fn set_aside(&self) {
        self.part_settings.space.measure().unwrap();
        assert!(matches!(self.part_settings.space.renew_reserve(), Ok(ReserveRenewal::Created)));
    }

    /// Until markers are asked for, and no further.
    fn until_marked(&mut self) {
        while !self.happened("mark at") {
            self.step_anything();
        }
    }
}

#[test]
fn a_marker_gets_what_was_set_aside_and_records_do_not_c_66() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, q, a) = spared(journal_bytes);
        harness.add("a", a, &[p, q]);
        harness.produce("a", (a, 0), p);
        harness.produce("a", (a, 0), q);
        harness.set_aside();
        harness.fill_disk();
        assert_eq!(harness.plain("x", p), Err(Refusal::KafkaStorageError), "{journal_bytes}");
        assert_eq!(harness.part_settings.space.times_spent(), 0, "8.2: not for records");
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()), "{journal_bytes}");
        assert_eq!((harness.part_settings.space.times_spent(), harness.markers(p).len()), (1, 1));
        assert_eq!(harness.read_committed(q).len(), 1);
        harness.make_room();
        assert_eq!(harness.plain("x", p), Ok(2));
    }
}

#[test]
fn a_marker_without_any_room_is_written_when_there_is_some_c_66() {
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
        harness.make_room();
        harness.run_for(2_000);
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
        assert_eq!(harness.read_committed(p).len(), 1);
    }
}

#[test]
fn a_start_that_has_no_room_for_a_marker_keeps_the_debt_and_serves_nobody_there_before_it_is_paid_c_66() {
    for journal_bytes in JOURNALS {
        for cut in [PowerCut::LoseAll, PowerCut::LoseNothing] {
            let (mut harness, p, q, a) = ready(with(journal_bytes));
            harness.plain("other", q).unwrap();
            harness.add("a", a, &[p]);
            harness.produce("a", (a, 0), p);
            harness.stage("a", a, "g", (q, 1));
            harness.send_end("a", a, Outcome::Commit);
            harness.until_marked();
            harness.fill_disk();
            harness.cut_and_restart(cut, usize::MAX);
            let what = format!("{journal_bytes} {cut:?}");
            for _ in 0..3 {
                assert_eq!(harness.published(p).availability, Availability::Unloaded, "storage rule O: {what}");
                assert_eq!(harness.plain("x", p), Err(Refusal::KafkaStorageError), "{what}");
                harness.load(p);
                harness.run_for(3_000);
            }
            assert_eq!(harness.fake().load().pending_markers.len(), 1, "{what}");
            assert_eq!(harness.described("a").state, KafkaTxnState::PrepareCommit, "{what}");
            // A restart over a full disk again keeps it, too.
            harness.cut_and_restart(cut, usize::MAX);
            assert_eq!(harness.published(p).availability, Availability::Unloaded, "{what}");
            harness.make_room();
            let to = harness.send_plain("x", p);
            harness.run_until_idle();
            assert_eq!(harness.produced(to).map(|produced| produced.base_offset), Ok(2), "behind the marker: {what}");
            harness.run_for(3_000);
            assert_eq!(harness.markers(p), [(a, Outcome::Commit, 1)], "once: {what}");
            assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()), "{what}");
            assert!(harness.fake().load().pending_markers.is_empty(), "{what}");
            assert_eq!(harness.read_committed(p).len(), 2, "{what}");
        }
    }
}

#[test]
fn a_start_on_a_full_disk_gives_up_what_was_set_aside_for_what_is_owed() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, _, a) = spared(journal_bytes);
        harness.add("a", a, &[p]);
        harness.produce("a", (a, 0), p);
        harness.set_aside();
        harness.send_end("a", a, Outcome::Abort);
        harness.until_marked();
        harness.fill_disk();
        harness.cut_and_restart(PowerCut::LoseNothing, usize::MAX);
        assert_eq!(harness.published(p).availability, Availability::Open, "{journal_bytes}");
        assert_eq!(harness.markers(p), [(a, Outcome::Abort, 1)], "{journal_bytes}");
        assert_eq!(harness.part_settings.space.times_spent(), 1, "{journal_bytes}");
    }
}

#[test]
fn an_orphan_that_a_start_had_no_room_to_close_is_closed_before_anybody_is_served() {
    let (mut harness, p, _, _) = ready(HarnessOptions::default());
    let b = harness.init("b");
    harness.add("b", b, &[p]);
    assert_eq!(harness.end("b", b, Outcome::Abort), Ok(()));
    harness.run_for(2_000);
    let older = harness.fake().after_cut(harness.fake().may_keep().1);
    let c = harness.init("c");
    harness.add("c", c, &[p]);
    harness.produce("c", (c, 0), p);
    harness.db = super::Db::Fake(older);
    harness.fill_disk();
    harness.kill_and_restart();
    assert_eq!(harness.published(p).availability, Availability::Unloaded);
    harness.make_room();
    harness.load(p);
    assert_eq!(harness.published(p).availability, Availability::Open);
    assert_eq!(harness.last_stable(p), harness.high_watermark(p));
    assert_eq!(harness.read_committed(p).len(), 0);
}

#[test]
fn no_room_to_read_a_partition_again_ends_nothing_and_forgets_no_permission_c_66() {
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
        // The write fails, and so does whatever a reading again would have to write.
        harness.disk.faults().add(Rule::always(Operation::Write, &format!("{dir}/"), Fault::NoSpace));
        harness.disk.remove(&harness.log_dir(p).join("partition.metadata")).unwrap();
        assert_eq!(harness.plain("x", p), Err(Refusal::KafkaStorageError));
        assert!(harness.broken.is_none() && harness.parts[&p].lifecycle.waits_for_space());
        // Messages of every kind meanwhile.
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
        assert_eq!(harness.produce("b", (b, 1), p), 4, "the permission holds");
        assert_eq!(harness.end("b", b, Outcome::Commit), Ok(()));
    }
}

#[test]
fn the_coordinator_is_no_longer_said_to_refuse_when_all_steps_found_room_one_by_one() {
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
    harness.deliver(crate::runtime::messages::Outgoing::Coordinator(
        crate::runtime::messages::CoordinatorMessage::SpaceAvailable,
    ));
    harness.run_until_idle();
    assert_eq!(harness.owner.as_ref().unwrap().disk_full_reason(), None, "there is room by measure");
}

#[test]
fn an_orphan_in_a_partition_that_a_start_had_no_room_to_open_is_closed_when_it_is_opened() {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    harness.close(p);
    let older = harness.fake().after_cut(harness.fake().may_keep().1);
    let c = harness.init("c");
    harness.add("c", c, &[p]);
    harness.produce("c", (c, 0), p);
    harness.db = super::Db::Fake(older);
    let dir = harness.log_dir(p);
    let disk = harness.disk.killed();
    // What an opening has to write finds no room.
    disk.remove(&dir.join("partition.metadata")).unwrap();
    disk.faults().add(Rule::always(Operation::Write, &format!("{}/", dir.display()), Fault::NoSpace));
    harness.restart(disk, usize::MAX);
    assert_eq!(harness.published(p).availability, Availability::Unloaded, "no room");
    harness.disk.faults().clear();
    harness.load(p);
    assert_eq!(harness.published(p).availability, Availability::Open);
    assert_eq!(harness.markers(p), [(c, Outcome::Abort, 2)], "and not the one that the ledger knows");
    // Its permission is given again when it is asked for.
    let verified = harness.send_verify("a", a, p);
    harness.run_until_idle();
    assert_eq!(harness.status(verified), Ok(()));
    harness.produce("a", (a, 1), p);
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
    assert_eq!((harness.last_stable(p), harness.read_committed(p).len()), (harness.high_watermark(p), 2));
}

#[test]
fn what_has_expired_goes_though_the_disk_is_full() {
    for reserve_bytes in [0, 4096] {
        let limits = SpaceLimits { reserve_bytes, ..SpaceLimits::OFF };
        let (mut harness, p, ..) = ready(HarnessOptions { limits, ..small() });
        harness.fill(p, 12);
        if reserve_bytes > 0 {
            harness.set_aside();
        }
        harness.fill_disk();
        harness.retain(p, ALL_OLD);
        harness.run_until_idle();
        let gone = harness.log_start(p) > 0;
        assert_eq!(gone, reserve_bytes > 0, "its snapshot needs room, and is what frees some");
        assert!(harness.broken.is_none());
        harness.make_room();
        harness.retain(p, ALL_OLD);
        harness.run_until_idle();
        assert_eq!(harness.log_start(p), 12, "with room all of it goes");
    }
}
