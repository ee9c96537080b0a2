//! The threads of the scheduler in seeded orders.

use oncelog_sim::bugs::OF_SCHEDULER;
use oncelog_sim::scheduler;
use oncelog_sim::seeds::violation_of;

use crate::{SEEN_WITHIN, play_seeds, say};

#[test]
fn no_order_of_the_threads_loses_a_request_or_a_reply() {
    play_seeds("scheduler", 150, |seed| _ = scheduler::run(seed));
}

#[test]
fn every_known_bug_of_the_scheduler_is_seen() {
    for (bug, name) in OF_SCHEDULER {
        let play = |seed| violation_of(seed, Some(bug), || _ = scheduler::run(seed)).map(|violation| (seed, violation));
        let (seed, violation) = (0..SEEN_WITHIN).find_map(play).unwrap_or_else(|| panic!("{name} is not seen"));
        assert_eq!(violation_of(seed, None, || _ = scheduler::run(seed)), None, "seed {seed} fails without {name} too");
        say(&format!("{name}: seed {seed}: {violation}"));
    }
}
