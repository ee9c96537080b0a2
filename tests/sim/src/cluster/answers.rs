//! Asks a leader that was deposed a moment ago, and does not know it. It must answer nothing.

use oncelog_engine::{Outcome, PartitionId, Producer, ReplyTo};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::requests::group;
use oncelog_runtime::messages::Command;

use super::{Cluster, Rates};
use crate::sizes::small_options;

/// The producer of id `a`, which has written to the only partition of a topic that is deleted since; that of `b`, which
/// has written to `part`; and `part`.
type Question = fn(&mut Harness, [Producer; 2], PartitionId) -> ReplyTo;

const QUESTIONS: [(&str, Question); 8] = [
    ("Confirm", |harness, _, _| harness.send(Command::Confirm)),
    ("InitProducerId", |harness, _, _| harness.send_init("c", 1_000)),
    ("AddPartitionsToTxn", |harness, [a, _], part| harness.send_add("a", a, &[part])),
    ("Produce", |harness, [_, b], part| harness.send_produce("b", (b, 1), part)),
    ("Produce without an id", |harness, _, part| harness.send_plain("late", part)),
    ("EndTxn", |harness, [_, b], _| harness.send_end("b", b, Outcome::Commit)),
    ("OffsetFetch", |harness, _, _| {
        harness.send(Command::FetchOffsets { group: group("g"), member: None, parts: None, require_stable: true })
    }),
    ("EndTxn whose partition is deleted after its seal", |harness, [a, _], _| {
        let to = harness.send_end("a", a, Outcome::Commit);
        harness.turn_coordinator();
        let gone = harness.catalog.topic("gone").expect("a topic").parts[0];
        let messages: Vec<_> = harness.parts.remove(&gone).expect("a partition").mailbox.into();
        messages
            .into_iter()
            .for_each(|message| harness.deliver(oncelog_runtime::messages::Outgoing::Partition(gone, message)));
        harness.turn_coordinator();
        to
    }),
];

/// Panics if any question is answered.
pub fn run() {
    for (name, question) in QUESTIONS {
        let cluster = Cluster::new(0, Rates::default()).shared();
        let mut harness = Harness::on(small_options(), Cluster::db(&cluster));
        let (gone, part) = (harness.topic("gone", 1)[0], harness.topic("kept", 1)[0]);
        let producers = [harness.init("a"), harness.init("b")];
        for (id, producer, part) in [("a", producers[0], gone), ("b", producers[1], part)] {
            harness.add(id, producer, &[part]);
            harness.produce(id, (producer, 0), part);
        }
        cluster.borrow_mut().depose();
        let to = question(&mut harness, producers, part);
        harness.run_until_idle();
        assert!(!harness.has_reply(to), "a deposed leader answers {name}: {:?}", harness.take_reply(to));
        assert!(harness.broken.as_ref().is_some_and(|why| why.contains("taken over")), "{name}: {:?}", harness.broken);
        harness.kill_and_restart();
        assert_eq!(harness.end("b", producers[1], Outcome::Commit), Ok(()), "{name}: the transaction goes on");
        assert_eq!(harness.read_committed(part).len(), 1, "{name}: nothing of the deposed leader is left");
    }
}
