//! Cluster mode: seeds of each simulation, a take-over after every entry, and the known bugs.

use oncelog_engine::known_bugs::Bug;
use oncelog_sim::bugs::{
    OF_CLUSTER_AGEING, OF_CLUSTER_ANSWERS, OF_CLUSTER_BUCKETS, OF_CLUSTER_CAPACITY, OF_CLUSTER_DELETIONS,
    OF_CLUSTER_FILES, OF_CLUSTER_FORSAKEN, OF_CLUSTER_LAGGING, OF_CLUSTER_LOSSES, OF_CLUSTER_MEMBERS,
    OF_CLUSTER_OBJECTS, OF_CLUSTER_RESCUES, OF_CLUSTER_RUNS, OF_CLUSTER_SETBACKS, OF_CLUSTER_SIGNS,
};
use oncelog_sim::cluster::setbacks::Sequel;
use oncelog_sim::cluster::{
    ageing, answers, buckets, deletions, erasure, files, forsaken, lagging, losses, members, objects, reading,
    schedule, signs,
};
use oncelog_sim::dice::first_seed;
use oncelog_sim::run::{Mode, setbacks};
use oncelog_sim::seeds::{run_in, violation_of};
use oncelog_sim::{compaction, points};

use super::{SEEN_WITHIN, play_seeds, say, transactions};

/// The bugs that few seeds show, and a seed that did. The search begins there, which only saves time.
/// `SIM_CLUSTER_BUG=NAME` searches for one bug from `TEST_SEED` on.
const RARE: &[(&str, u64)] = &[("trim-without-position", 332), ("trim-of-live-table", 353)];

#[test]
fn files_and_rows_survive_take_overs() {
    let mut restored = 0;
    let is_enough = play_seeds("cluster-files", 100, |seed| restored += files::run(seed));
    assert!(!is_enough || restored > 0);
}

#[test]
fn a_rescue_has_exactly_what_was_confirmed() {
    let mut restored = 0;
    let is_enough = play_seeds("cluster-rescues", 8, |seed| restored += files::run_with_rescues(seed));
    assert!(!is_enough || restored > 0);
}

#[test]
fn a_restore_takes_no_cluster_whose_leader_lives() {
    play_seeds("cluster-signs", 3, signs::run);
}

#[test]
fn every_pair_of_ages_can_be_restored() {
    let mut totals = lagging::Totals::default();
    if play_seeds("cluster-lagging", 10, |seed| lagging::run(seed, &mut totals)) {
        assert!(
            totals.from_journals > 0 && totals.offers > 0 && totals.repeated > 0 && totals.undone > 0,
            "{totals:?}"
        );
    }
    say(&format!("{totals:?}"));
}

#[test]
fn transactions_survive_take_overs() {
    let mut committed = 0;
    let is_enough = play_seeds("cluster-transactions", 150, |seed| committed += transactions(Mode::Cluster, seed));
    assert!(!is_enough || committed > 0);
}

#[test]
fn compaction_and_groups_survive_take_overs() {
    let mut totals = compaction::Totals::default();
    if play_seeds("cluster-compaction", 20, |seed| compaction::run(Mode::Cluster, seed, &mut totals)) {
        assert!(totals.declarations > 0, "{totals:?}");
        assert!(totals.crashes_in_swaps > 0 && totals.removed_records > 0 && totals.letters > 0, "{totals:?}");
        assert!(totals.follower_batches > 0 && totals.bulk_bytes > 0, "{totals:?}");
    }
}

#[test]
fn a_take_over_after_every_entry() {
    let report = points::run_take_overs(1, 0);
    say(&format!("{} take-overs: {:?}", report.points, report.changes));
    assert!(report.points > 0 && report.findings.is_empty(), "{}", report.findings.join("\n\n"));
}

#[test]
fn a_deposed_leader_answers_nothing() {
    assert_eq!(violation_of(0, None, answers::run), None);
}

#[test]
fn only_a_loss_that_nobody_can_repair_halts_the_cluster() {
    assert_eq!(violation_of(0, None, losses::run), None);
}

#[test]
fn copies_that_lag_lose_nothing_in_silence() {
    let mut sequels = Vec::new();
    let mut turns = 0;
    let is_enough = play_seeds("cluster-setbacks", 40, |seed| {
        let (seen, played) = setbacks::run(seed);
        sequels.extend(seen);
        turns += played;
    });
    let all = [
        Sequel::Silent,
        Sequel::Rescued,
        Sequel::Restored,
        Sequel::HaltedLate,
        Sequel::Fenced,
        Sequel::Bridged,
        Sequel::Earlier,
    ];
    let counts = all.map(|sequel| (sequel, sequels.iter().filter(|seen| **seen == sequel).count()));
    say(&format!("setbacks in {turns} turns: {counts:?}"));
    assert!(!is_enough || counts.iter().all(|(_, count)| *count > 0));
}

#[test]
fn a_follower_serves_no_fillers_of_an_unfinished_gap() {
    assert_eq!(violation_of(0, None, reading::through_an_unfinished_gap), None);
}

#[test]
fn a_rescue_stays_until_the_cluster_has_it_or_has_given_it_up() {
    assert_eq!(violation_of(0, None, forsaken::run), None);
}

#[test]
fn a_bucket_that_is_replaced_for_a_while_costs_nothing() {
    play_seeds("cluster-buckets", 20, buckets::run);
}

#[test]
fn the_state_before_each_deletion_can_be_had_back() {
    let mut undone = 0;
    let is_enough = play_seeds("cluster-deletions", 10, |seed| undone += deletions::run(seed));
    assert!(!is_enough || undone > 0);
}

#[test]
fn old_data_leaves_no_garbage_and_survives_the_loss_of_a_page() {
    let mut lost = 0;
    let is_enough = play_seeds("cluster-ageing", 6, |seed| lost += ageing::run(seed));
    assert!(!is_enough || lost > 0);
}

#[test]
fn deleted_bytes_are_gone_by_their_deadline() {
    let mut found_early = 0;
    let is_enough = play_seeds("cluster-erasure", 12, |seed| found_early += erasure::run(seed));
    assert!(!is_enough || found_early > 0);
}

#[test]
fn a_faulty_object_costs_only_its_own_records() {
    let mut totals = objects::Totals::default();
    if play_seeds("cluster-objects", 30, |seed| objects::run(seed, &mut totals)) {
        let objects::Totals { uploaded_again, damaged_starts, torn_commits, chosen_outcomes } = totals;
        assert!(uploaded_again > 0 && damaged_starts > 0 && torn_commits > 0 && chosen_outcomes > 0, "{totals:?}");
    }
}

#[test]
fn a_forced_restore_keeps_the_last_batch_after_a_lost_object() {
    let repairs = objects::lose_all_but_a_marker(1);
    let lost: Vec<_> = repairs.iter().flat_map(|log| &log.lost).collect();
    assert_eq!(lost, [&(0..4)], "{repairs:?}");
}

#[test]
fn claims_and_checkpoints_come_in_time() {
    let mut take_overs = 0;
    let is_enough = play_seeds("cluster-schedule", 10, |seed| take_overs += schedule::run(seed));
    assert!(!is_enough || take_overs > 0);
}

#[test]
fn members_keep_their_leases_their_caches_and_their_format() {
    let mut checked = 0;
    let is_enough = play_seeds("cluster-members", 20, |seed| checked += members::run(seed));
    assert!(!is_enough || checked > 0);
}

#[test]
fn every_known_bug_of_the_cluster_is_seen() {
    type Play = fn(u64, Option<Bug>) -> Option<String>;
    type Bugs = &'static [(Bug, &'static str)];
    let plays: [(Bugs, Play, u64); 15] = [
        (
            &OF_CLUSTER_CAPACITY,
            |seed, bug| {
                violation_of(seed, bug, || reading::through_a_lost_append(seed))
                    .or_else(|| run_in(Mode::Cluster, seed, bug, false).violation)
            },
            SEEN_WITHIN,
        ),
        (&OF_CLUSTER_FILES, |seed, bug| violation_of(seed, bug, || _ = files::run(seed)), SEEN_WITHIN),
        (&OF_CLUSTER_RESCUES, |seed, bug| violation_of(seed, bug, || _ = files::run_with_rescues(seed)), 100),
        (&OF_CLUSTER_AGEING, |seed, bug| violation_of(seed, bug, || _ = ageing::run(seed)), 10),
        (
            &OF_CLUSTER_OBJECTS,
            |seed, bug| violation_of(seed, bug, || objects::run(seed, &mut objects::Totals::default())),
            50,
        ),
        (&OF_CLUSTER_SIGNS, |seed, bug| violation_of(seed, bug, || signs::run(seed)), 1),
        (&OF_CLUSTER_RUNS, |seed, bug| run_in(Mode::Cluster, seed, bug, false).violation, SEEN_WITHIN),
        (&OF_CLUSTER_ANSWERS, |seed, bug| violation_of(seed, bug, answers::run), 1),
        (&OF_CLUSTER_LOSSES, |seed, bug| violation_of(seed, bug, losses::run), 1),
        (&OF_CLUSTER_SETBACKS, |seed, bug| violation_of(seed, bug, || drop(setbacks::run(seed))), 100),
        (&OF_CLUSTER_FORSAKEN, |seed, bug| violation_of(seed, bug, forsaken::run), 1),
        (&OF_CLUSTER_BUCKETS, |seed, bug| violation_of(seed, bug, || buckets::run(seed)), 100),
        (&OF_CLUSTER_DELETIONS, |seed, bug| violation_of(seed, bug, || _ = deletions::run(seed)), 100),
        (&OF_CLUSTER_LAGGING, |seed, bug| violation_of(seed, bug, || lagging::run(seed, &mut Default::default())), 20),
        (&OF_CLUSTER_MEMBERS, |seed, bug| violation_of(seed, bug, || _ = members::run(seed)), 100),
    ];
    let mut unseen = Vec::new();
    let only = std::env::var("SIM_CLUSTER_BUG").into_iter().next();
    for (bugs, play, within) in plays {
        for (bug, name) in bugs.iter().filter(|(_, name)| only.as_ref().is_none_or(|only| only == name)) {
            let first = RARE.iter().find(|(rare, _)| rare == name).map_or(1, |(_, seed)| *seed);
            let first = if only.is_some() { first_seed() } else { first };
            let mut seeds = first..first + within;
            let Some((seed, violation)) = seeds.find_map(|seed| Some((seed, play(seed, Some(*bug))?))) else {
                unseen.push(name);
                continue;
            };
            say(&format!("{name}: seed {seed}: {:.120}", violation.lines().nth(1).unwrap_or_default()));
            assert_eq!(play(seed, None), None, "the seed fails without {name} too");
        }
    }
    assert!(unseen.is_empty(), "{unseen:?} are put back and not seen");
}
