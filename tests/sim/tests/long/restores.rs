//! Restores under living clients. Other seeds have them too, so this shows that they happen, and that their bugs are found.

use oncelog_engine::known_bugs::Bug;
use oncelog_sim::bugs::OF_RESTORES;
use oncelog_sim::compaction;
use oncelog_sim::run::Mode;
use oncelog_sim::seeds::{run_in, violation_of};

use super::{SEEN_WITHIN, say};

const TORN_COMMIT: &str = "P1, P2: committed, without";

/// Returns the words of the violation that a client would suffer, and the seed at which the search for it begins. Most seeds
/// meet an epoch that is given out twice before they meet a torn commit, so a later beginning saves time.
fn symptom(bug: Bug, mode: Mode) -> (&'static str, u64) {
    match (bug, mode) {
        (Bug::RestoreKeepsProducers, Mode::Node) => (TORN_COMMIT, 2_233),
        (Bug::RestoreKeepsProducers, Mode::Cluster) => (TORN_COMMIT, 211),
        (Bug::RestoreOnlyRaisesEpoch, _) => ("and was told to", 1),
        (Bug::RestoreKeepsMembers, _) => ("a member goes on after a restore", 1),
        (Bug::RestoreUsesOffsetsAgain, _) => ("T-753", 1),
        (Bug::ProducerIdRepeated, _) => ("is handed out twice", 1),
        (other, _) => panic!("no symptom is named for {other:?}"),
    }
}

#[test]
fn restores_lose_writes_and_are_repeated() {
    for mode in [Mode::Node, Mode::Cluster] {
        let is_rich = |seed: &u64| {
            let verdict = run_in(mode, *seed, None, false);
            assert_eq!(verdict.violation, None, "{mode:?}, seed {seed}");
            verdict.restores.repeated > 0 && verdict.restores.lost_batches > 0 && verdict.restores.crossed_gaps > 0
        };
        assert!((1..=50).any(|seed| is_rich(&seed)), "{mode:?}: no run restores one backup twice");
    }
}

#[test]
fn readers_cross_hidden_gaps() {
    for mode in [Mode::Node, Mode::Cluster] {
        let crosses = |seed| {
            let verdict = run_in(mode, seed, None, false);
            assert_eq!(verdict.violation, None, "{mode:?}, seed {seed}");
            verdict.restores.crossed_hidden_gaps > 0
        };
        assert!((1..=50).any(crosses), "{mode:?}: no run crosses a hidden gap");
    }
}

#[test]
fn every_known_bug_of_restores_is_seen() {
    for mode in [Mode::Node, Mode::Cluster] {
        for (bug, name) in OF_RESTORES {
            let play = |seed, put_in| match bug {
                Bug::RestoreKeepsMembers => {
                    violation_of(seed, put_in, || compaction::run(mode, seed, &mut compaction::Totals::default()))
                }
                _ => run_in(mode, seed, put_in, false).violation,
            };
            let (words, first) = symptom(bug, mode);
            let shows = |seed: &u64| play(*seed, Some(bug)).is_some_and(|violation| violation.contains(words));
            let found = (first..first + SEEN_WITHIN).find(shows);
            let seed = found.unwrap_or_else(|| panic!("{mode:?}: {name} is not seen"));
            say(&format!("{name}: {mode:?}, seed {seed}: {words}"));
            assert_eq!(play(seed, None), None, "the seed fails without {name} too");
        }
    }
}
