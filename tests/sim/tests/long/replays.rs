//! Lost commits and their replays, on one node and in a cluster.

use oncelog_sim::bugs::OF_REPLAYS;
use oncelog_sim::replays::{Totals, run};
use oncelog_sim::run::Mode;
use oncelog_sim::seeds::violation_of;
use oncelog_sim::simulations::in_mode;

use super::{play_seeds, say};

#[test]
fn a_lost_commit_is_replayed_whole_and_once() {
    for mode in [Mode::Node, Mode::Cluster] {
        let mut totals = Totals::default();
        if play_seeds(&in_mode(mode, "replays"), 50, |seed| run(mode, seed, &mut totals)) {
            let Totals {
                lost,
                replayed,
                dismissed,
                gone,
                overtaken,
                interrupted,
                restores,
                repeated,
                expired,
                skipped,
            } = totals;
            let counts =
                [lost, replayed, dismissed, gone, overtaken, interrupted, restores, repeated, expired, skipped];
            assert!(!counts.contains(&0), "{totals:?}");
        }
    }
}

#[test]
fn every_known_bug_of_replays_is_seen() {
    let play = |seed, bug| violation_of(seed, bug, || run(Mode::Node, seed, &mut Totals::default()));
    for (bug, name) in OF_REPLAYS {
        let found = (1..=200).find_map(|seed| Some((seed, play(seed, Some(bug))?)));
        let (seed, violation) = found.unwrap_or_else(|| panic!("{name} is put back and not seen"));
        say(&format!("{name}: seed {seed}: {:.120}", violation.lines().nth(1).unwrap_or_default()));
        assert_eq!(play(seed, None), None, "the seed fails without {name} too");
    }
}
