//! Deletion of records by age, by size and by DeleteRecords, and the state that must outlive them.

#![expect(clippy::wildcard_enum_match_arm, reason = "any other reply fails the test")]

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::samples::header;
use oncelog_engine::log::RetentionLimits;
use oncelog_engine::log::segments::{FileKind, parse_file_name};
use oncelog_engine::{Offset, Outcome, PartitionId, Producer, Refusal, ReplyTo, SortedSet};
use oncelog_store::disk::Disk;
use oncelog_store::log::has_deleted_segment;
use oncelog_store::mem_disk::PowerCut;

use super::ordering::ready;
use crate::harness::Harness;
use crate::harness::build::{HarnessOptions, log_config};
use crate::messages::{Outgoing, PartitionMessage, Reply};
use crate::owners::partition::published::Availability;

/// A producer without a transactional id.
const PLAIN: Producer = Producer { id: 4_000, epoch: 0 };
/// Expires every record by age.
pub(super) const ALL_OLD: RetentionLimits = RetentionLimits { age_ms: Some(10), bytes: None };
/// Expires every record by size.
const NO_BYTES: RetentionLimits = RetentionLimits { age_ms: None, bytes: Some(0) };

/// Returns options with two or three batches per segment.
pub(super) fn small() -> HarnessOptions {
    HarnessOptions { segment_bytes: 200, ..HarnessOptions::default() }
}

impl Harness {
    pub(super) fn send_idempotent(&mut self, sequence: i32, part: PartitionId) -> ReplyTo {
        let Producer { id, epoch } = PLAIN;
        let header = BatchHeader { producer_id: id, producer_epoch: epoch, base_sequence: sequence, ..header(1) };
        self.send_append(header, None, &format!("plain {sequence}"), part)
    }

    pub(super) fn idempotent(&mut self, sequence: i32, part: PartitionId) -> Result<Offset, Refusal> {
        let to = self.send_idempotent(sequence, part);
        self.run_until_idle();
        self.produced(to).map(|produced| produced.base_offset)
    }

    /// Writes `count` batches from sequence and offset 0, and lets them age.
    pub(super) fn fill(&mut self, part: PartitionId, count: i32) {
        for sequence in 0..count {
            assert_eq!(self.idempotent(sequence, part), Ok(Offset::from(sequence)));
        }
        self.advance(1_000);
    }

    /// Changes the topic's retention between a sweep and the arrival of its message.
    fn retain_after(&mut self, part: PartitionId, retention: Option<RetentionLimits>) {
        let config = log_config(&self.options, retention);
        self.deliver(Outgoing::Partition(part, PartitionMessage::Configure(config)));
        self.deliver(Outgoing::Partition(part, PartitionMessage::ApplyRetention));
        self.run_until_idle();
        self.load(part);
    }

    pub(super) fn send_delete_records(&mut self, part: PartitionId, offset: Offset) -> ReplyTo {
        let to = self.next_reply_to();
        self.deliver(Outgoing::Partition(part, PartitionMessage::DeleteRecords { offset, to }));
        to
    }

    pub(super) fn log_started(&mut self, to: ReplyTo) -> Result<Offset, Refusal> {
        match self.take_reply(to) {
            Reply::LogStart(log_start) => Ok(log_start),
            Reply::Refused(refusal) => Err(refusal),
            other => panic!("{to:?}: {other:?}"),
        }
    }

    pub(super) fn delete_records(&mut self, part: PartitionId, offset: Offset) -> Result<Offset, Refusal> {
        let to = self.send_delete_records(part, offset);
        self.run_until_idle();
        self.log_started(to)
    }

    pub(super) fn log_start(&self, part: PartitionId) -> Offset {
        self.published(part).log_start
    }

    pub(super) fn offsets(&self, part: PartitionId) -> Vec<Offset> {
        self.read(part, false).iter().map(|found| found.header.base_offset).collect()
    }

    /// First offsets of the segments that have files of this kind.
    pub(super) fn bases(&self, part: PartitionId, wanted: impl Fn(FileKind) -> bool) -> SortedSet<Offset> {
        let names = self.disk.list(&self.log_dir(part)).unwrap_or_default();
        let named = names.iter().filter_map(|name| parse_file_name(name));
        named.filter(|(_, kind)| wanted(*kind)).map(|(base, _)| base).collect()
    }

    pub(super) fn stored_log_start(&self, part: PartitionId) -> Offset {
        let loaded = self.fake().load();
        loaded.parts.iter().find(|(id, _)| *id == part).map(|(_, row)| row.log_start).expect("a row")
    }

    /// Checks that no files remain below the log start, and that a segment contains it.
    pub(super) fn check_files(&self, part: PartitionId, what: &str) {
        let logs = self.bases(part, |kind| kind == FileKind::Log);
        let indexes = self.bases(part, |kind| !matches!(kind, FileKind::Log | FileKind::Snapshot));
        let first = *logs.first().expect("a segment");
        let log_start = self.log_start(part);
        assert!(first <= log_start, "{what}: {logs:?}, {log_start}");
        assert!(logs.range(first + 1..).next().is_none_or(|next| *next > log_start), "{what}: {logs:?}, {log_start}");
        assert!(indexes.is_subset(&logs), "{what}: orphans {indexes:?} beside {logs:?}");
        assert!(first == 0 || self.bases(part, |kind| kind == FileKind::Snapshot).last() >= Some(&first), "{what}");
    }
}

#[test]
fn a_check_seals_a_segment_with_deleted_records_and_removes_one_that_has_no_others() {
    for (log_start, bases) in [(0, vec![0]), (1, vec![0, 2]), (2, vec![2])] {
        let (mut harness, p, ..) = ready(HarnessOptions::default());
        harness.fill(p, 2);
        let saved = ["0-7.torn", "0-7-9.removed"].map(|name| harness.log_dir(p).join("0".repeat(19) + name));
        for path in &saved {
            harness.disk.create(path).unwrap();
        }
        assert_eq!(harness.delete_records(p, log_start), Ok(log_start));
        let is_due = |harness: &Harness| has_deleted_segment(&harness.disk, &harness.log_dir(p), log_start).unwrap();
        assert_eq!(is_due(&harness), log_start > 0);
        harness.retain_after(p, None);
        assert!(harness.bases(p, |kind| kind == FileKind::Log).iter().eq(&bases), "{log_start}");
        assert!(!is_due(&harness));
        assert_eq!(saved.map(|path| harness.disk.exists(&path).unwrap()), [bases.contains(&0); 2]);
        harness.cut_and_restart(PowerCut::LoseAll, 0);
        assert_eq!(harness.idempotent(1, p), Ok(1), "C-64");
        assert_eq!(harness.offsets(p), (log_start..2).collect::<Vec<_>>());
    }
}

#[test]
fn nothing_is_deleted_before_the_new_log_start_is_on_disk() {
    let (mut harness, p, ..) = ready(small());
    harness.fill(p, 10);
    let before = harness.bases(p, |_| true);
    assert!(before.len() >= 4, "{before:?}");
    let stands = |harness: &Harness, step: &str| {
        assert_eq!((harness.log_start(p), harness.offsets(p).len()), (0, 10), "{step}");
        assert!(harness.bases(p, |_| true).is_superset(&before), "{step}");
    };
    harness.retain(p, NO_BYTES);
    harness.turn_part(p);
    stands(&harness, "decided");
    assert!(
        harness.bases(p, |kind| kind == FileKind::Log).contains(&10),
        "T-543: all of it has expired, so a new segment"
    );
    harness.turn_part(p);
    stands(&harness, "the snapshot is written");
    assert!(harness.bases(p, |kind| kind == FileKind::Snapshot).contains(&10), "T-542");
    harness.turn_coordinator();
    stands(&harness, "the row is written");
    harness.write_queued();
    stands(&harness, "the row is on disk");
    harness.turn_part(p);
    assert_eq!((harness.log_start(p), harness.stored_log_start(p)), (10, 10));
    assert!(harness.offsets(p).is_empty());
    harness.run_until_idle();
    assert_eq!(harness.bases(p, |kind| kind == FileKind::Log), SortedSet::from([10]));
    harness.check_files(p, "in the end");
    assert_eq!(harness.idempotent(10, p), Ok(10), "and it goes on");
}

#[test]
fn segments_expire_by_age_and_size() {
    let (mut harness, p, ..) = ready(small());
    harness.fill(p, 9);
    let young = RetentionLimits { age_ms: Some(1_000), bytes: None };
    harness.retain(p, young);
    harness.run_until_idle();
    assert_eq!(harness.log_start(p), 0, "T-543: not above the limit");
    harness.retain(p, RetentionLimits { age_ms: None, bytes: Some(250) });
    harness.run_until_idle();
    let kept = harness.log_start(p);
    assert!(kept > 0 && kept < 9, "{kept}");
    assert_eq!(harness.offsets(p), (kept..9).collect::<Vec<_>>());
    harness.check_files(p, "by size");
    harness.retain(p, RetentionLimits { age_ms: None, bytes: Some(250) });
    harness.run_until_idle();
    assert_eq!(harness.log_start(p), kept, "once");
    harness.advance(1);
    harness.retain(p, young);
    harness.run_until_idle();
    assert_eq!((harness.log_start(p), harness.offsets(p)), (9, vec![]), "by age");
    harness.check_files(p, "by age");
    let turns = harness.trace.len();
    harness.retain(p, young);
    harness.run_until_idle();
    assert!(harness.trace.len() < turns + 4, "T-543: an empty segment stays as it is");
    harness.kill_and_restart();
    harness.load(p);
    assert_eq!((harness.log_start(p), harness.high_watermark(p)), (9, 9));
    assert_eq!(harness.idempotent(9, p), Ok(9));
}

#[test]
fn unflushed_batches_keep_their_segment() {
    let (mut harness, p, ..) = ready(small());
    harness.fill(p, 7);
    let produced = harness.send_idempotent(7, p);
    harness.retain(p, NO_BYTES);
    harness.run_until_idle();
    assert_eq!(harness.produced(produced).map(|produced| produced.base_offset), Ok(7));
    let kept = harness.log_start(p);
    assert!(kept > 0 && kept < 7, "T-543: the active one is not rolled under a batch: {kept}");
    harness.check_files(p, "beside a batch");
    // A batch also arrives between the decision to trim and the storing of the row.
    harness.advance(1_000);
    harness.retain(p, NO_BYTES);
    harness.turn_part(p);
    let produced = harness.send_idempotent(8, p);
    harness.run_until_idle();
    assert_eq!(harness.produced(produced).map(|produced| produced.base_offset), Ok(8));
    assert_eq!((harness.log_start(p), harness.offsets(p)), (8, vec![8]));
    harness.check_files(p, "after the decision");
}

#[test]
fn an_open_transaction_holds_its_segments() {
    let (mut harness, p, _, a) = ready(small());
    harness.fill(p, 4);
    harness.add("a", a, &[p]);
    let first = harness.produce("a", (a, 0), p);
    for sequence in 4..9 {
        harness.idempotent(sequence, p).expect("stored");
    }
    harness.advance(1_000);
    for retention in [ALL_OLD, NO_BYTES] {
        harness.retain(p, retention);
        harness.run_until_idle();
        assert!(harness.log_start(p) > 0 && harness.log_start(p) <= first, "T-543: {}", harness.log_start(p));
        assert!(harness.offsets(p).contains(&first));
        harness.check_files(p, "open");
    }
    // This also holds after a restart, although the file names do not show the open transaction.
    harness.cut_and_restart(PowerCut::LoseAll, usize::MAX);
    harness.retain(p, NO_BYTES);
    harness.run_until_idle();
    assert!(harness.offsets(p).contains(&first), "T-543 R");
    // A marker that is not on disk decides nothing.
    let ended = harness.send_end("a", a, Outcome::Commit);
    while !harness.happened("mark at") {
        harness.step_anything();
    }
    harness.turn_part(p);
    harness.retain(p, NO_BYTES);
    harness.turn_part(p);
    harness.turn_part(p);
    assert!(harness.log_start(p) <= first);
    let moves = harness.trace.iter().filter(|line| line.contains("MoveLogStart {"));
    let starts = moves.map(|line| line.split("log_start: ").nth(1).unwrap().split(',').next().unwrap());
    assert!(starts.map(|start| start.parse::<i64>().unwrap()).all(|start| start <= first));
    harness.run_until_idle();
    assert_eq!(harness.status(ended), Ok(()));
    assert_eq!(harness.read_committed(p).iter().filter(|found| found.header.is_transactional()).count(), 1);
    harness.retain(p, NO_BYTES);
    harness.run_until_idle();
    assert_eq!(harness.log_start(p), harness.high_watermark(p), "decided, and old");
    harness.check_files(p, "ended");
}

#[test]
fn a_resend_of_records_that_are_gone_is_a_duplicate() {
    for by_client in [false, true] {
        let (mut harness, p, ..) = ready(small());
        harness.fill(p, 10);
        if by_client {
            assert_eq!(harness.delete_records(p, -1), Ok(10), "T-540");
        } else {
            harness.retain(p, ALL_OLD);
            harness.run_until_idle();
        }
        let check = |harness: &mut Harness, when: &str| {
            assert_eq!((harness.log_start(p), harness.offsets(p)), (10, vec![]), "{when}");
            for sequence in 5..10 {
                assert_eq!(
                    harness.idempotent(sequence, p),
                    Ok(Offset::from(sequence)),
                    "C-64: the offset then, {when}"
                );
            }
            assert_eq!(harness.idempotent(11, p), Err(Refusal::OutOfOrderSequence), "C-64 {when}");
            harness.check_files(p, when);
        };
        check(&mut harness, "at once");
        harness.kill_and_restart();
        harness.load(p);
        check(&mut harness, "after a kill");
        harness.cut_and_restart(PowerCut::LoseAll, 0);
        harness.load(p);
        check(&mut harness, "after a cut");
        harness.deliver(Outgoing::Partition(p, PartitionMessage::Close));
        harness.run_until_idle();
        harness.start(true);
        harness.load(p);
        check(&mut harness, "after a clean shutdown");
        assert_eq!(harness.idempotent(10, p), Ok(10), "C-64: and then it goes on");
        assert_eq!(harness.offsets(p), [10]);
    }
}

#[test]
fn a_producer_that_is_forgotten_may_come_back_with_any_sequence() {
    for by_client in [false, true] {
        let (mut harness, p, ..) = ready(small());
        harness.fill(p, 7);
        if by_client {
            assert_eq!(harness.delete_records(p, 7), Ok(7));
        } else {
            harness.retain(p, ALL_OLD);
            harness.run_until_idle();
        }
        assert_eq!(harness.idempotent(8, p), Err(Refusal::OutOfOrderSequence), "its records are gone, it is not");
        harness.advance(86_400_001);
        assert_eq!(harness.idempotent(8, p), Ok(7), "C-63");
        harness.kill_and_restart();
        assert_eq!(harness.idempotent(9, p), Ok(8), "C-63");
    }
}

#[test]
fn a_fence_holds_when_nothing_but_its_marker_is_left() {
    for outcome in [Outcome::Commit, Outcome::Abort] {
        let (mut harness, p, _, a) = ready(small());
        harness.fill(p, 5);
        harness.add("a", a, &[p]);
        harness.produce("a", (a, 0), p);
        assert_eq!(harness.end("a", a, outcome), Ok(()));
        let marker = harness.high_watermark(p) - 1;
        assert_eq!(harness.delete_records(p, marker), Ok(marker));
        for restart in 0..2 {
            harness.cut_and_restart(PowerCut::LoseAll, usize::MAX);
            harness.load(p);
            assert_eq!(harness.published(p).availability, Availability::Open, "C-73 restart {restart}");
            assert_eq!(harness.markers(p), [(a, outcome, marker)]);
            harness.check_files(p, "C-73");
        }
        let next = harness.init("a");
        assert_eq!(next, Producer { epoch: a.epoch + 1, ..a });
        harness.add("a", next, &[p]);
        harness.produce("a", (next, 0), p);
        let old = harness.send_produce("a", (a, 1), p);
        harness.run_until_idle();
        assert_eq!(harness.produced(old), Err(Refusal::InvalidProducerEpoch), "C-73: the fence holds");
        assert_eq!(harness.end("a", next, Outcome::Commit), Ok(()));
        // The marker is deleted as well.
        harness.advance(1_000);
        harness.retain(p, ALL_OLD);
        harness.run_until_idle();
        harness.kill_and_restart();
        harness.load(p);
        assert_eq!(harness.log_start(p), harness.high_watermark(p));
        let old = harness.send_produce("a", (a, 1), p);
        harness.run_until_idle();
        assert_eq!(harness.produced(old), Err(Refusal::InvalidProducerEpoch), "C-73, {outcome:?}");
    }
}

#[test]
fn delete_records_moves_the_log_start() {
    let (mut harness, p, _, a) = ready(small());
    harness.fill(p, 10);
    assert_eq!(harness.delete_records(p, 11), Err(Refusal::OffsetOutOfRange), "T-540");
    assert_eq!(harness.delete_records(p, -2), Err(Refusal::OffsetOutOfRange), "T-540");
    assert_eq!(harness.delete_records(p, 0), Ok(0));
    assert_eq!(harness.delete_records(p, 1), Ok(1), "within a segment");
    assert_eq!((harness.stored_log_start(p), harness.offsets(p)), (1, (1..10).collect()));
    assert!(harness.bases(p, |kind| kind == FileKind::Snapshot).is_empty(), "nothing but the row was written");
    assert_eq!(harness.delete_records(p, 7), Ok(7));
    assert_eq!(harness.delete_records(p, 3), Ok(7), "it does not go back");
    harness.check_files(p, "asked");
    harness.cut_and_restart(PowerCut::LoseAll, 0);
    harness.load(p);
    assert_eq!((harness.log_start(p), harness.offsets(p)), (7, (7..10).collect()));
    // The log start moves into an open transaction.
    harness.add("a", a, &[p]);
    let first = harness.produce("a", (a, 0), p);
    for sequence in 10..16 {
        harness.idempotent(sequence, p).expect("stored");
    }
    assert_eq!(harness.last_stable(p), first);
    let into = first + 4;
    assert_eq!(harness.delete_records(p, into), Ok(into), "T-540");
    assert_eq!((harness.log_start(p), harness.last_stable(p)), (into, into), "T-541: never below the log start");
    assert_eq!(harness.read(p, true).len(), 0);
    harness.check_files(p, "into a transaction");
    harness.cut_and_restart(PowerCut::LoseAll, 0);
    assert_eq!((harness.log_start(p), harness.last_stable(p)), (into, into), "T-541: it stays open");
    harness.produce("a", (a, 1), p);
    assert_eq!(harness.end("a", a, Outcome::Abort), Ok(()));
    let committed = harness.read_committed(p);
    assert!(committed.iter().all(|found| !found.header.is_transactional()), "T-541: its entry begins below");
    assert_eq!(harness.last_stable(p), harness.high_watermark(p));
}

#[test]
fn a_recovery_point_from_before_does_not_take_the_log_start_back() {
    let (mut harness, p, ..) = ready(small());
    harness.fill(p, 10);
    harness.retain(p, ALL_OLD);
    harness.turn_part(p);
    harness.turn_part(p);
    // A checkpoint with the old log start reaches the coordinator after the move, in the same turn and in a later one.
    harness.deliver(Outgoing::Partition(p, PartitionMessage::Close));
    harness.turn_part(p);
    harness.run_until_idle();
    assert!(harness.happened("to coordinator RecoveryPoint"));
    assert_eq!((harness.stored_log_start(p), harness.log_start(p)), (10, 10));
    harness.cut_and_restart(PowerCut::LoseAll, usize::MAX);
    harness.load(p);
    assert_eq!((harness.published(p).availability, harness.log_start(p)), (Availability::Open, 10));
}

#[test]
fn segments_are_unlinked_a_few_at_a_time() {
    let (mut harness, p, ..) = ready(HarnessOptions { segment_bytes: 100, ..HarnessOptions::default() });
    harness.fill(p, 30);
    assert!(harness.bases(p, |kind| kind == FileKind::Log).len() > 20);
    harness.retain(p, ALL_OLD);
    while harness.log_start(p) == 0 {
        assert!(harness.step_anything());
    }
    assert!(harness.bases(p, |kind| kind == FileKind::Log).len() > 20, "files go after the new start is shown");
    let produced = harness.send_idempotent(30, p);
    harness.turn_part(p);
    harness.flush(p);
    assert!(harness.produced(produced).is_ok());
    assert!(harness.bases(p, |kind| kind == FileKind::Log).len() > 10, "and others have their turn in between");
    harness.run_until_idle();
    assert_eq!(harness.bases(p, |kind| kind == FileKind::Log), SortedSet::from([30]));
}

#[test]
fn retention_uses_settings_that_changed_after_the_sweep() {
    for is_open in [true, false] {
        let (mut harness, p, ..) = ready(small());
        harness.fill(p, 10);
        if !is_open {
            harness.close(p);
        }
        harness.retain_after(p, None);
        assert_eq!(harness.log_start(p), 0, "open: {is_open}");
        harness.retain_after(p, Some(ALL_OLD));
        assert_eq!(harness.log_start(p), 10, "open: {is_open}");
    }
}
