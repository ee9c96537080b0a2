//! Plays seeds again. The long tests include this file too, with higher counts.

use oncelog_engine::dice::seeds;
use oncelog_sim::seeds::{run, violation_of};
use oncelog_sim::simulations::named;

#[test]
fn the_kept_seeds_pass() {
    let kept = include_str!("../../seeds.txt");
    assert!(kept.lines().count() > 0);
    for line in kept.lines().step_by(super::KEPT_EVERY) {
        let mut words = line.split_whitespace();
        let play = words.next().and_then(named).expect(line);
        let seed = words.next().and_then(|seed| seed.parse().ok()).expect(line);
        assert_eq!(violation_of(seed, None, || play(seed)), None, "{line}");
    }
}

/// The same seed produces an identical trace.
#[test]
fn a_seed_repeats_itself() {
    for seed in seeds(super::REPEATED_SEEDS) {
        let (once, again) = (run(seed, None, true), run(seed, None, true));
        assert!(once.trace.len() > 100, "seed {seed} does something");
        assert_eq!((once.turns, once.counts, once.violation), (again.turns, again.counts, again.violation));
        let differs = once.trace.iter().zip(&again.trace).find(|(one, two)| one != two);
        assert_eq!((once.trace.len(), differs), (again.trace.len(), None), "seed {seed}");
    }
}
