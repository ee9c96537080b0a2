//! When an EndTxn is sealed and decided in one turn, and what its seals must not overtake.

use oncelog_engine::{Outcome, PartitionId, Producer, Refusal};

use super::ordering::ready;
use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::harness::store::DbMode;
use crate::messages::Reply;

/// What happens before the EndTxn of `a`, given the partition and the producers of `a` and `b`.
type Before = fn(&mut Harness, PartitionId, Producer, Producer);

#[test]
fn a_commit_takes_one_turn_unless_something_of_its_own_comes_first() {
    // Each row has the records of `a` that are committed in the end, and whether the first turn decides.
    let rows: [(&str, Before, usize, bool); 7] = [
        ("nothing", |_, _, _, _| {}, 1, true),
        ("another producer's batch", |harness, p, _, b| _ = harness.send_produce("b", (b, 0), p), 1, true),
        ("another producer's addition", |harness, _, _, b| _ = harness.send_add_group("b", b, "g"), 1, true),
        ("its batch in the mailbox", |harness, p, a, _| _ = harness.send_produce("a", (a, 1), p), 2, false),
        (
            "its unflushed batch",
            |harness, p, a, _| {
                harness.send_produce("a", (a, 1), p);
                harness.turn_part(p);
            },
            2,
            false,
        ),
        ("its addition", |harness, _, a, _| _ = harness.send_add_group("a", a, "g"), 1, false),
        ("a turn of the partition", |harness, p, _, _| harness.busy.push(p), 1, false),
    ];
    for (name, before, records, decides) in rows {
        let (mut harness, p, _, a) = ready(HarnessOptions::default());
        let b = harness.init("b");
        harness.add("a", a, &[p]);
        harness.add("b", b, &[p]);
        harness.produce("a", (a, 0), p);
        before(&mut harness, p, a, b);
        let ended = harness.send_end("a", a, Outcome::Commit);
        harness.turn_coordinator();
        assert_eq!((harness.happened("mark at"), harness.happened("seal")), (decides, !decides), "{name}");
        let late = harness.send_produce("a", (a, i32::try_from(records).unwrap()), p);
        harness.run_until_idle();
        assert!(
            !matches!(harness.take_reply(late), Reply::Produced(_) | Reply::Duplicate(_)),
            "{name}: a batch after the seal is refused"
        );
        assert_eq!(harness.status(ended), Ok(()), "{name}");
        assert_eq!(harness.end("b", b, Outcome::Abort), Ok(()), "{name}");
        assert_eq!(harness.read_committed(p).len(), records, "{name}");
    }
}

#[test]
fn a_seal_does_not_overtake_the_undoing_of_an_earlier_one() {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    harness.fake().set(DbMode::Full);
    let refused = harness.send_end("a", a, Outcome::Commit);
    harness.turn_coordinator();
    assert_eq!(harness.status(refused), Err(Refusal::NotCoordinator));
    harness.fake().set(DbMode::Healthy);
    let ended = harness.send_end("a", a, Outcome::Commit);
    harness.turn_coordinator();
    assert!(harness.happened("seal") && !harness.happened("mark at"), "{:#?}", harness.tail());
    let late = harness.send_produce("a", (a, 1), p);
    harness.run_until_idle();
    assert_eq!(harness.produced(late), Err(Refusal::ConcurrentTransactions));
    assert_eq!((harness.status(ended), harness.read_committed(p).len()), (Ok(()), 1));
}

#[test]
fn a_timeout_that_is_due_comes_before_the_commit() {
    let (mut harness, p, _, _) = ready(HarnessOptions::default());
    let a = harness.init_with("a", 10_000);
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    harness.advance(10_000);
    assert_eq!(harness.end("a", a, Outcome::Commit), Err(Refusal::ProducerFenced));
    assert_eq!(harness.read_committed(p).len(), 0);
}
