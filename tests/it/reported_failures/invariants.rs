//! Invariants that are checked after each case, once no transaction is open.

use std::collections::BTreeMap;

use oncelog_clock::Clock;

use crate::raw::Client;
use crate::raw::data::Isolation;
use crate::txn_rules::{FREE, HELD, PARTS, Scene};

fn partitions() -> impl Iterator<Item = (&'static str, i32)> {
    [HELD, FREE].into_iter().flat_map(|topic| (0..PARTS).map(move |part| (topic, part)))
}

fn committed(client: &mut Client) -> BTreeMap<(&'static str, i32), Vec<String>> {
    partitions().map(|at| (at, client.read_all(at.0, at.1, Isolation::ReadCommitted))).collect()
}

/// Asserts that nothing is open and that committed records survive a kill. The restarted broker uses `clock`, if given.
pub(super) fn check_invariants(scene: &mut Scene, clock: Option<&Clock>) {
    let mut client = scene.connect();
    client.assert_nothing_is_open(partitions());
    let before = committed(&mut client);
    scene.crash_and_start(|parts| {
        if let Some(clock) = clock {
            parts.clock = clock.clone();
        }
    });
    client = scene.connect();
    client.assert_nothing_is_open(partitions());
    assert_eq!(committed(&mut client), before, "what read_committed shows after a kill");
}
