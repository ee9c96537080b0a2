//! Lost commits and their replays, on one node and in a cluster.

use oncelog_sim::bugs::OF_REPLAYS;
use oncelog_sim::replays::{Totals, run};
use oncelog_sim::run::Mode;
use oncelog_sim::seeds::violation_of;

use super::{fresh_skip, say};

const SEEDS: u64 = 30;

#[test]
fn a_lost_commit_is_replayed_whole_and_once() {
    let number = |name| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let first = number("SIM_REPLAY_FROM").unwrap_or((fresh_skip(usize::MAX) as u64) << 20);
    let count = number("SIM_REPLAY_SEEDS").unwrap_or(SEEDS);
    for mode in [Mode::Node, Mode::Cluster] {
        let mut totals = Totals::default();
        for seed in first..first + count {
            let violation = violation_of(None, || run(mode, seed, &mut totals));
            assert_eq!(violation, None, "{mode:?}: SIM_REPLAY_FROM={seed} SIM_REPLAY_SEEDS=1");
        }
        say(&format!("replays, {mode:?}, {count} seeds from {first}: {totals:?}"));
        let Totals { lost, replayed, dismissed, gone, overtaken, interrupted, restores } = totals;
        let counts = [lost, replayed, dismissed, gone, overtaken, interrupted, restores];
        assert!(count < SEEDS || !counts.contains(&0), "{totals:?}");
    }
}

#[test]
fn every_known_bug_of_replays_is_seen() {
    let play = |seed, bug| violation_of(bug, || run(Mode::Node, seed, &mut Totals::default()));
    for (bug, name) in OF_REPLAYS {
        let found = (1..=200).find_map(|seed| Some((seed, play(seed, Some(bug))?)));
        let (seed, violation) = found.unwrap_or_else(|| panic!("{name} is put back and not seen"));
        say(&format!("{name}: seed {seed}: {:.120}", violation.lines().nth(1).unwrap_or_default()));
        assert_eq!(play(seed, None), None, "the seed fails without {name} too");
    }
}
