//! The threads of the scheduler in seeded orders.

use std::time::{SystemTime, UNIX_EPOCH};

use oncelog_sim::bugs::OF_SCHEDULER;
use oncelog_sim::scheduler;
use oncelog_sim::seeds::violation_of;

use crate::{SEEN_WITHIN, say};

/// How many fresh seeds run, unless `SIM_SCHEDULES` is set. `SIM_SEED` sets the first.
const SCHEDULES: u64 = 150;

fn number_in(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().expect(variable))
}

#[test]
fn no_order_of_the_threads_loses_a_request_or_a_reply() {
    let first =
        number_in("SIM_SEED").unwrap_or_else(|| SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() << 20);
    let count = number_in("SIM_SCHEDULES").unwrap_or(SCHEDULES);
    let mut steps = 0;
    for seed in first..first + count {
        let violation = violation_of(None, || steps += scheduler::run(seed));
        assert_eq!(violation, None, "SIM_SEED={seed} SIM_SCHEDULES=1 repeats it");
    }
    say(&format!("scheduler: {count} seeds from {first}, {steps} steps"));
}

#[test]
fn every_known_bug_of_the_scheduler_is_seen() {
    for (bug, name) in OF_SCHEDULER {
        let play = |seed| violation_of(Some(bug), || _ = scheduler::run(seed)).map(|violation| (seed, violation));
        let (seed, violation) = (0..SEEN_WITHIN).find_map(play).unwrap_or_else(|| panic!("{name} is not seen"));
        assert_eq!(violation_of(None, || _ = scheduler::run(seed)), None, "seed {seed} fails without {name} too");
        say(&format!("{name}: seed {seed}: {violation}"));
    }
}
