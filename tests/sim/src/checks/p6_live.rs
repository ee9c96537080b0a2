//! P6: after the faults stop, no markers stay pending, no consumer stays blocked, and every id is usable.

use oncelog_engine::{Outcome, PartitionId, Refusal};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::invariants::{all_idle, nothing_hangs};
use oncelog_runtime::messages::Reply;

/// Checks the state in memory after all work has finished.
pub fn check(harness: &Harness) {
    nothing_hangs(harness);
    all_idle(harness);
}

/// Checks that the store has no pending markers either. A later startup would apply a leftover row again.
pub fn nothing_stored(harness: &mut Harness) {
    harness.stop();
    assert_eq!(harness.broken, None, "P8: the last stop");
    let decisions = harness.stored_decisions().unwrap_or_else(|error| panic!("P8: {error}"));
    assert_eq!(decisions, 0, "P6: pending markers stay in the store");
}

/// Checks that a new producer for `id` can commit a transaction in each of `parts`.
pub fn still_works(harness: &mut Harness, id: &str, parts: &[PartitionId]) {
    let mut producer = None;
    for _ in 0..20 {
        let to = harness.send_init(id, 60_000);
        harness.run_for(700);
        match harness.take_reply(to) {
            Reply::Producer(reported) => {
                producer = Some(reported);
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
