//! A producer sends its first two batches to a partition together, and the first gets a retriable error. The second
//! must not be stored before it (KAFKA-14920).

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::samples::header;
use oncelog_engine::partition::RetryCause;
use oncelog_engine::{PartitionId, Producer, Refusal, ReplyTo};
use oncelog_store::disk::Disk;
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};

use super::ordering::ready;
use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::messages::{Outgoing, PartitionMessage};

const DISK_FULL: Refusal = Refusal::KafkaStorageError;

/// The kind of producer.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Transactional,
    Idempotent,
}

fn submit(harness: &mut Harness, kind: Kind, (producer, sequence): (Producer, i32), part: PartitionId) -> ReplyTo {
    match kind {
        Kind::Transactional => harness.send_produce("a", (producer, sequence), part),
        Kind::Idempotent => {
            let (producer_id, producer_epoch) = (producer.id, producer.epoch);
            let header = BatchHeader { producer_id, producer_epoch, base_sequence: sequence, ..header(1) };
            harness.send_append(header, None, "x", part)
        }
    }
}

fn send(harness: &mut Harness, kind: Kind, batch: (Producer, i32), part: PartitionId) -> Result<i64, Refusal> {
    let to = submit(harness, kind, batch, part);
    harness.run_until_idle();
    harness.produced(to).map(|produced| produced.base_offset)
}

/// Checks that the second batch is refused until the first one has been sent again.
fn in_order(harness: &mut Harness, kind: Kind, producer: Producer, part: PartitionId) {
    let end = harness.high_watermark(part);
    assert_eq!(send(harness, kind, (producer, 1), part), Err(DISK_FULL), "{kind:?}");
    assert_eq!(send(harness, kind, (producer, 0), part), Ok(end), "{kind:?}");
    assert_eq!(send(harness, kind, (producer, 1), part), Ok(end + 1), "{kind:?}");
}

#[test]
fn when_its_write_hit_a_full_disk() {
    for kind in [Kind::Transactional, Kind::Idempotent] {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        harness.add("a", a, &[p]);
        harness.disk.set_capacity(harness.disk.used_bytes());
        assert_eq!(send(&mut harness, kind, (a, 0), p), Err(DISK_FULL), "{kind:?}");
        harness.disk.set_capacity(u64::MAX);
        in_order(&mut harness, kind, a, p);
    }
}

#[test]
fn when_there_is_no_disk_space_to_reload_the_partition() {
    for kind in [Kind::Transactional, Kind::Idempotent] {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        harness.add("a", a, &[p]);
        // The partition has a recovery point, and the reload must rewrite its metadata file.
        harness.plain("1", p).unwrap();
        harness.close(p);
        harness.plain("2", p).unwrap();
        let dir = harness.log_dir(p);
        harness.disk.faults().add(DiskFaultRule::always(
            Operation::Write,
            &format!("{}/", dir.display()),
            DiskFault::NoSpace,
        ));
        harness.disk.remove(&dir.join("partition.metadata")).unwrap();
        assert_eq!(harness.plain("x", p), Err(DISK_FULL));
        assert!(harness.parts[&p].lifecycle.waits_for_space());
        assert_eq!(send(&mut harness, kind, (a, 0), p), Err(DISK_FULL), "{kind:?}");
        harness.disk.faults().clear();
        in_order(&mut harness, kind, a, p);
    }
}

#[test]
fn when_there_is_no_disk_space_to_open_the_partition() {
    for kind in [Kind::Transactional, Kind::Idempotent] {
        let (mut harness, _, q, a) = ready(HarnessOptions::default());
        harness.add("a", a, &[q]);
        let dir = harness.log_dir(q);
        let disk = harness.disk.killed();
        disk.faults().add(DiskFaultRule::always(Operation::Write, &format!("{}/", dir.display()), DiskFault::NoSpace));
        harness.restart(disk, usize::MAX);
        assert_eq!(send(&mut harness, kind, (a, 0), q), Err(DISK_FULL), "{kind:?}");
        harness.disk.faults().clear();
        if kind == Kind::Transactional {
            let verified = harness.send_verify("a", a, q);
            harness.run_until_idle();
            assert_eq!(harness.status(verified), Ok(()));
        }
        in_order(&mut harness, kind, a, q);
    }
}

#[test]
fn when_the_first_batch_was_refused_before_the_partition() {
    for kind in [Kind::Transactional, Kind::Idempotent] {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        harness.add("a", a, &[p]);
        let missed = BatchHeader { producer_id: a.id, producer_epoch: a.epoch, base_sequence: 0, ..header(1) };
        harness.deliver(Outgoing::Partition(p, PartitionMessage::Missed(Box::new(missed), RetryCause::Storage)));
        harness.run_until_idle();
        in_order(&mut harness, kind, a, p);
    }
}

#[test]
fn the_later_batches_of_a_known_producer_get_the_storage_error_too() {
    for kind in [Kind::Transactional, Kind::Idempotent] {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        harness.add("a", a, &[p]);
        let first = send(&mut harness, kind, (a, 0), p).unwrap();
        let dir = format!("{}/", harness.log_dir(p).display());
        harness.disk.faults().add(DiskFaultRule::always(Operation::Write, &dir, DiskFault::NoSpace));
        assert_eq!(send(&mut harness, kind, (a, 1), p), Err(DISK_FULL), "{kind:?}");
        harness.disk.faults().clear();
        for sequence in 2..=5 {
            assert_eq!(send(&mut harness, kind, (a, sequence), p), Err(DISK_FULL), "{kind:?}");
        }
        for sequence in 1..=5 {
            assert_eq!(send(&mut harness, kind, (a, sequence), p), Ok(first + i64::from(sequence)), "{kind:?}");
        }
    }
}
