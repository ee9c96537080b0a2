//! Restores under living clients. Fresh seeds have them too, so this shows that they happen, and that their bugs are found.

use oncelog_sim::known_bugs::{Bug, OF_RESTORES};
use oncelog_sim::run::Mode;
use oncelog_sim::seeds::run_in;

use super::{SEEN_WITHIN, say};

/// Returns the words of the violation that a client would suffer.
fn symptom(bug: Bug) -> &'static str {
    match bug {
        Bug::RestoreKeepsProducers | Bug::RestoreOnlyRaisesEpoch => "P1, P2: committed, without",
        Bug::RestoreKeepsMembers => "exactly once",
        Bug::ProducerIdRepeated => "is handed out twice",
        other => panic!("no symptom is named for {other:?}"),
    }
}

#[test]
fn restores_lose_writes_and_are_repeated() {
    for mode in [Mode::Node, Mode::Cluster] {
        let is_rich = |seed: &u64| {
            let verdict = run_in(mode, *seed, None, false);
            assert_eq!(verdict.violation, None, "{mode:?}, seed {seed}");
            verdict.restores.repeated > 0 && verdict.restores.lost_batches > 0
        };
        assert!((1..=50).any(|seed| is_rich(&seed)), "{mode:?}: no run restores one backup twice");
    }
}

#[test]
fn every_known_bug_of_restores_is_seen() {
    for mode in [Mode::Node, Mode::Cluster] {
        for (bug, name) in OF_RESTORES {
            let shows = |seed: &u64| {
                run_in(mode, *seed, Some(bug), false)
                    .violation
                    .is_some_and(|violation| violation.contains(symptom(bug)))
            };
            let seed = (1..=SEEN_WITHIN).find(shows).unwrap_or_else(|| panic!("{mode:?}: {name} is not seen"));
            say(&format!("{name}: {mode:?}, seed {seed}: {}", symptom(bug)));
            assert_eq!(run_in(mode, seed, None, false).violation, None, "the seed fails without {name} too");
        }
    }
}
