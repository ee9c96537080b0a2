//! The history of transactions. Half of all seeds check it, so this shows that they meet its gaps, and that its bugs are found.

use std::collections::BTreeSet;

use oncelog_engine::history::GapReason;
use oncelog_sim::bugs::OF_HISTORY;
use oncelog_sim::run::{Mode, Run};
use oncelog_sim::seeds::run_in;

use super::{SEEN_WITHIN, say};

#[test]
fn histories_have_entries_and_each_kind_of_gap() {
    for mode in [Mode::Node, Mode::Cluster] {
        let mut unseen = BTreeSet::from([GapReason::NotRecorded, GapReason::NoSpace, GapReason::Restore]);
        let mut has_whole = false;
        let sees_all = (1..200).step_by(2).any(|seed| {
            let mut run = Run::new(seed, mode, false);
            run.go();
            unseen.retain(|gap| !run.recorded.gaps.contains_key(gap));
            has_whole |= run.recorded.gaps.is_empty() && run.recorded.entries >= 20 && run.recorded.rebuilt >= 20;
            has_whole && unseen.is_empty()
        });
        assert!(sees_all, "{mode:?}: no history has {unseen:?}, or none is whole");
    }
}

#[test]
fn every_known_bug_of_the_history_is_seen() {
    for mode in [Mode::Node, Mode::Cluster] {
        for (bug, name) in OF_HISTORY {
            let shows = |seed: &u64| {
                run_in(mode, *seed, Some(bug), false)
                    .violation
                    .is_some_and(|it| it.contains("T-631") || it.contains("T-636"))
            };
            let seed =
                (1..SEEN_WITHIN).step_by(2).find(shows).unwrap_or_else(|| panic!("{mode:?}: {name} is not seen"));
            say(&format!("{name}: {mode:?}, seed {seed}"));
            assert_eq!(run_in(mode, seed, None, false).violation, None, "the seed fails without {name} too");
        }
    }
}
