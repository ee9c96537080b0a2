//! A producer sends two batches at once as its first in a partition, and the first is refused for now (KAFKA-14920):
//! the second one must not get in before it.

use super::Harness;
use super::build::HarnessOptions;
use super::ordering::ready;
use crate::engine::batch::Header;
use crate::engine::batch::samples::header;
use crate::engine::{PartitionId, Producer, Refusal, ReplyTo};
use crate::runtime::messages::{Outgoing, PartitionMessage};
use crate::store::disk::Disk;
use crate::store::faults::{Fault, Operation, Rule};

const NO_ROOM: Refusal = Refusal::KafkaStorageError;

/// Who sends.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Transactional,
    Idempotent,
}

fn ask(harness: &mut Harness, kind: Kind, (producer, sequence): (Producer, i32), part: PartitionId) -> ReplyTo {
    match kind {
        Kind::Transactional => harness.send_produce("a", (producer, sequence), part),
        Kind::Idempotent => {
            let (producer_id, producer_epoch) = (producer.id, producer.epoch);
            let header = Header { producer_id, producer_epoch, base_sequence: sequence, ..header(1) };
            harness.send_append(header, None, "x", part)
        }
    }
}

fn send(harness: &mut Harness, kind: Kind, batch: (Producer, i32), part: PartitionId) -> Result<i64, Refusal> {
    let to = ask(harness, kind, batch, part);
    harness.run_until_idle();
    harness.produced(to).map(|produced| produced.base_offset)
}

/// The first one was refused and there is room again: the second one is sent back until the first one has come.
fn in_order(harness: &mut Harness, kind: Kind, producer: Producer, part: PartitionId) {
    let end = harness.high_watermark(part);
    assert_eq!(send(harness, kind, (producer, 1), part), Err(Refusal::OutOfOrderSequence), "{kind:?}");
    assert_eq!(send(harness, kind, (producer, 0), part), Ok(end), "{kind:?}");
    assert_eq!(send(harness, kind, (producer, 1), part), Ok(end + 1), "{kind:?}");
}

#[test]
fn when_its_write_found_no_room() {
    for kind in [Kind::Transactional, Kind::Idempotent] {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        harness.add("a", a, &[p]);
        harness.disk.set_capacity(harness.disk.used_bytes());
        assert_eq!(send(&mut harness, kind, (a, 0), p), Err(NO_ROOM), "{kind:?}");
        harness.disk.set_capacity(u64::MAX);
        in_order(&mut harness, kind, a, p);
    }
}

#[test]
fn when_there_is_no_room_to_reload_the_partition() {
    for kind in [Kind::Transactional, Kind::Idempotent] {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        harness.add("a", a, &[p]);
        // It has a recovery point, and a name to be written again.
        harness.plain("1", p).unwrap();
        harness.close(p);
        harness.plain("2", p).unwrap();
        let dir = harness.log_dir(p);
        harness.disk.faults().add(Rule::always(Operation::Write, &format!("{}/", dir.display()), Fault::NoSpace));
        harness.disk.remove(&dir.join("partition.metadata")).unwrap();
        assert_eq!(harness.plain("x", p), Err(NO_ROOM));
        assert!(harness.parts[&p].lifecycle.waits_for_space());
        assert_eq!(send(&mut harness, kind, (a, 0), p), Err(NO_ROOM), "{kind:?}");
        harness.disk.faults().clear();
        in_order(&mut harness, kind, a, p);
    }
}

#[test]
fn when_there_is_no_room_to_open_the_partition() {
    for kind in [Kind::Transactional, Kind::Idempotent] {
        let (mut harness, _, q, a) = ready(HarnessOptions::default());
        harness.add("a", a, &[q]);
        let dir = harness.log_dir(q);
        let disk = harness.disk.killed();
        disk.faults().add(Rule::always(Operation::Write, &format!("{}/", dir.display()), Fault::NoSpace));
        harness.restart(disk, usize::MAX);
        assert_eq!(send(&mut harness, kind, (a, 0), q), Err(NO_ROOM), "{kind:?}");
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
fn when_it_was_refused_on_its_way() {
    for kind in [Kind::Transactional, Kind::Idempotent] {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        harness.add("a", a, &[p]);
        let missed = Header { producer_id: a.id, producer_epoch: a.epoch, base_sequence: 0, ..header(1) };
        harness.deliver(Outgoing::Partition(p, PartitionMessage::Missed(Box::new(missed))));
        harness.run_until_idle();
        in_order(&mut harness, kind, a, p);
    }
}
