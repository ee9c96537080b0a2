//! Cluster mode: fresh seeds of each simulation, a take-over after every entry, and the known bugs.

use oncelog_engine::known_bugs::Bug;
use oncelog_sim::bugs::{
    OF_CLUSTER_AGEING, OF_CLUSTER_ANSWERS, OF_CLUSTER_BUCKETS, OF_CLUSTER_CAPACITY, OF_CLUSTER_DELETIONS,
    OF_CLUSTER_FILES, OF_CLUSTER_LOSSES, OF_CLUSTER_MEMBERS, OF_CLUSTER_RESCUES, OF_CLUSTER_RUNS, OF_CLUSTER_SIGNS,
};
use oncelog_sim::cluster::{ageing, answers, buckets, deletions, files, losses, members, reading, schedule, signs};
use oncelog_sim::run::Mode;
use oncelog_sim::seeds::{run_in, violation_of};
use oncelog_sim::{compaction, points};

use super::{SEEN_WITHIN, fresh_skip, say};

/// The bugs that few seeds show, and a seed that did. The search begins there, which only saves time.
/// `SIM_CLUSTER_BUG=NAME` searches other [`seeds`] for one bug.
const RARE: &[(&str, u64)] = &[("trim-without-position", 940), ("trim-of-live-table", 302)];

/// Returns `SIM_CLUSTER_SEEDS` seeds from `SIM_CLUSTER_FROM` on, or a few fresh ones.
fn seeds(few: u64) -> std::ops::Range<u64> {
    let number = |name| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let first = number("SIM_CLUSTER_FROM").unwrap_or((fresh_skip(usize::MAX) as u64) << 20);
    first..first + number("SIM_CLUSTER_SEEDS").unwrap_or(few)
}

fn check(seed: u64, violation: Option<String>) {
    assert!(violation.is_none(), "SIM_CLUSTER_FROM={seed} SIM_CLUSTER_SEEDS=1: {}", violation.unwrap_or_default());
}

#[test]
fn files_and_rows_survive_take_overs() {
    let (seeds, mut restored) = (seeds(100), 0);
    seeds.clone().for_each(|seed| check(seed, violation_of(None, || restored += files::run(seed))));
    say(&format!("cluster files, seeds {seeds:?}: {restored} checkpoints restored"));
    assert!(seeds.count() < 100 || restored > 0);
}

#[test]
fn a_rescue_has_exactly_what_was_confirmed() {
    let seeds = seeds(8);
    let mut restored = 0;
    seeds.clone().for_each(|seed| check(seed, violation_of(None, || restored += files::run_with_rescues(seed))));
    say(&format!("cluster rescues, seeds {seeds:?}: {restored} rescues restored"));
    assert!(seeds.count() < 8 || restored > 0);
}

#[test]
fn a_restore_takes_no_cluster_whose_leader_lives() {
    let seeds = seeds(3);
    seeds.clone().for_each(|seed| check(seed, violation_of(None, || signs::run(seed))));
    say(&format!("cluster signs, seeds {seeds:?}"));
}

#[test]
fn transactions_survive_take_overs() {
    let (seeds, mut committed) = (seeds(150), 0);
    for verdict in seeds.clone().map(|seed| run_in(Mode::Cluster, seed, None, false)) {
        committed += verdict.counts[1];
        check(verdict.seed, verdict.violation);
    }
    say(&format!("cluster transactions, seeds {seeds:?}: {committed} commits"));
    assert!(seeds.count() < 100 || committed > 0);
}

#[test]
fn compaction_and_groups_survive_take_overs() {
    let (seeds, mut totals) = (seeds(20), compaction::Totals::default());
    seeds
        .clone()
        .for_each(|seed| check(seed, violation_of(None, || compaction::run(Mode::Cluster, seed, &mut totals))));
    say(&format!("cluster compaction, seeds {seeds:?}: {totals:?}"));
    assert!(
        seeds.clone().count() < 20 || totals.crashes_in_swaps > 0 && totals.removed_records > 0 && totals.letters > 0,
        "{totals:?}"
    );
    assert!(seeds.end - seeds.start < 20 || totals.follower_batches > 0 && totals.bulk_bytes > 0, "{totals:?}");
}

#[test]
fn a_take_over_after_every_entry() {
    let report = points::run_take_overs(1, 0);
    say(&format!("{} take-overs: {:?}", report.points, report.changes));
    assert!(report.points > 0 && report.findings.is_empty(), "{}", report.findings.join("\n\n"));
}

#[test]
fn a_deposed_leader_answers_nothing() {
    answers::run();
}

#[test]
fn only_a_loss_that_nobody_can_repair_halts_the_cluster() {
    losses::run();
}

#[test]
fn a_bucket_that_is_replaced_for_a_while_costs_nothing() {
    seeds(20).for_each(|seed| check(seed, violation_of(None, || buckets::run(seed))));
}

#[test]
fn the_state_before_each_deletion_can_be_had_back() {
    let seeds = seeds(10);
    let mut undone = 0;
    seeds.clone().for_each(|seed| check(seed, violation_of(None, || undone += deletions::run(seed))));
    say(&format!("cluster deletions, seeds {seeds:?}: {undone} undone"));
    assert!(seeds.count() < 10 || undone > 0);
}

#[test]
fn old_data_leaves_no_garbage_and_survives_the_loss_of_a_page() {
    let seeds = seeds(6);
    let mut lost = 0;
    seeds.clone().for_each(|seed| check(seed, violation_of(None, || lost += ageing::run(seed))));
    say(&format!("cluster ageing, seeds {seeds:?}: {lost} objects lost"));
    assert!(lost > 0);
}

#[test]
fn claims_and_checkpoints_come_in_time() {
    let (seeds, mut take_overs) = (seeds(10), 0);
    seeds.clone().for_each(|seed| check(seed, violation_of(None, || take_overs += schedule::run(seed))));
    say(&format!("cluster schedule, seeds {seeds:?}: {take_overs} take-overs"));
    assert!(seeds.count() < 10 || take_overs > 0);
}

#[test]
fn members_keep_their_leases_their_caches_and_their_format() {
    let (seeds, mut checked) = (seeds(20), 0);
    seeds.clone().for_each(|seed| check(seed, violation_of(None, || checked += members::run(seed))));
    say(&format!("cluster members, seeds {seeds:?}: {checked} answered changes checked on a follower"));
    assert!(seeds.count() < 20 || checked > 0);
}

#[test]
fn every_known_bug_of_the_cluster_is_seen() {
    type Play = fn(u64, Option<Bug>) -> Option<String>;
    type Bugs = &'static [(Bug, &'static str)];
    let plays: [(Bugs, Play, u64); 11] = [
        (
            &OF_CLUSTER_CAPACITY,
            |seed, bug| {
                violation_of(bug, || reading::through_a_lost_append(seed))
                    .or_else(|| run_in(Mode::Cluster, seed, bug, false).violation)
            },
            SEEN_WITHIN,
        ),
        (&OF_CLUSTER_FILES, |seed, bug| violation_of(bug, || _ = files::run(seed)), SEEN_WITHIN),
        (&OF_CLUSTER_RESCUES, |seed, bug| violation_of(bug, || _ = files::run_with_rescues(seed)), 100),
        (&OF_CLUSTER_AGEING, |seed, bug| violation_of(bug, || _ = ageing::run(seed)), 10),
        (&OF_CLUSTER_SIGNS, |seed, bug| violation_of(bug, || signs::run(seed)), 1),
        (&OF_CLUSTER_RUNS, |seed, bug| run_in(Mode::Cluster, seed, bug, false).violation, SEEN_WITHIN),
        (&OF_CLUSTER_ANSWERS, |_, bug| violation_of(bug, answers::run), 1),
        (&OF_CLUSTER_LOSSES, |_, bug| violation_of(bug, losses::run), 1),
        (&OF_CLUSTER_BUCKETS, |seed, bug| violation_of(bug, || buckets::run(seed)), 100),
        (&OF_CLUSTER_DELETIONS, |seed, bug| violation_of(bug, || _ = deletions::run(seed)), 100),
        (&OF_CLUSTER_MEMBERS, |seed, bug| violation_of(bug, || _ = members::run(seed)), 100),
    ];
    let mut unseen = Vec::new();
    let only = std::env::var("SIM_CLUSTER_BUG").into_iter().next();
    for (bugs, play, within) in plays {
        for (bug, name) in bugs.iter().filter(|(_, name)| only.as_ref().is_none_or(|only| only == name)) {
            let first = RARE.iter().find(|(rare, _)| rare == name).map_or(1, |(_, seed)| *seed);
            let mut seeds = if only.is_some() { seeds(within) } else { first..first + within };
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
