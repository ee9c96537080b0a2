//! P6: when nothing is wrong any more nothing is owed, nothing is held back, and every id can be used.

use crate::engine::{Outcome, PartitionId, Refusal};
use crate::runtime::harness::Harness;
use crate::runtime::harness::invariants::{all_idle, nothing_hangs};
use crate::runtime::messages::Reply;

/// Everything has come to rest.
pub fn check(harness: &Harness) {
    nothing_hangs(harness);
    all_idle(harness);
}

/// And in the store nothing is owed either: a row that was forgotten there would be carried out again by a later start.
pub fn nothing_stored(harness: &mut Harness) {
    harness.stop();
    assert_eq!(harness.broken, None, "P8: the last stop");
    let debts = harness.stored_decisions().unwrap_or_else(|error| panic!("P8: {error}"));
    assert_eq!(debts, 0, "P6: debts stay in the store");
}

/// A new owner of `id` comes and commits a transaction in each of `parts`.
pub fn still_works(harness: &mut Harness, id: &str, parts: &[PartitionId]) {
    let mut producer = None;
    for _ in 0..20 {
        let to = harness.send_init(id, 60_000);
        harness.run_for(700);
        match harness.take_reply(to) {
            Reply::Producer(told) => {
                producer = Some(told);
                break;
            }
            Reply::Refused(Refusal::ConcurrentTransactions | Refusal::NotCoordinator) => {}
            other => panic!("P6: {id} gets no owner: {other:?}"),
        }
    }
    let producer = producer.unwrap_or_else(|| panic!("P6: {id} gets no owner"));
    harness.add(id, producer, parts);
    for part in parts {
        harness.produce(id, (producer, 0), *part);
    }
    harness.end(id, producer, Outcome::Commit).unwrap_or_else(|refusal| panic!("P6: {id}: {refusal:?}"));
}
