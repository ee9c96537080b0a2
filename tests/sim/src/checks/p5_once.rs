//! P5: a batch of a sequence is stored once, however often it was sent (T-1202 (4)).

use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::invariants::nothing_twice;

use super::FinalState;
use crate::history::{History, Origin};

pub fn check(harness: &Harness, history: &History, found: &FinalState) {
    for part in harness.parts.keys() {
        nothing_twice(harness, *part);
    }
    for (number, places) in &found.stored {
        let once = history.of(*number).of == Origin::Plain || places.len() == 1;
        assert!(once, "P5: batch {number} is at {places:?}");
        let part = history.of(*number).part;
        assert!(places.iter().all(|place| place.0 == part), "batch {number} of {part:?} is at {places:?}");
    }
}
