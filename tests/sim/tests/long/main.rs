//! Runs seeds of each simulation, samples of the write points and of the sweep, and the search for each known bug.
//!
//! The names of the searches contain `known_bug`. They test the simulator, so a landing leaves them out.

mod cluster;
mod history;
#[path = "../short/repeats.rs"]
mod repeats;
mod replays;
mod restores;
mod scheduler;

use std::io::Write;
use std::thread::available_parallelism;

use oncelog_engine::known_bugs::Bug;
use oncelog_sim::bugs::{ALL, OF_FAILURES, OF_GROUPS, OF_HIDING, OF_STREAMS};
use oncelog_sim::dice::first_seed;
use oncelog_sim::run::{Mode, Run};
use oncelog_sim::seeds::{run, violation_of};
use oncelog_sim::simulations::{finding, in_mode, named};
use oncelog_sim::sweep::{self, Selection};
use oncelog_sim::{compaction, damage, points};

/// Seeds within which each known bug must be seen.
const SEEN_WITHIN: u64 = 2_000;
/// The test tries one point of the sweep in this many. `oncelog-sim --sweep` tries all.
const SWEEP_EVERY: usize = 17;
/// The test tries one write point in this many, unless `SIM_POINTS_EVERY` is set.
const POINTS_EVERY: usize = 7;
/// The test plays one kept seed in this many.
const KEPT_EVERY: usize = 1;
/// How many seeds are played twice.
const REPEATED_SEEDS: u32 = 12;

fn threads() -> usize {
    available_parallelism().map_or(1, usize::from)
}

/// Prints a line, bypassing the test harness's output capture.
fn say(line: &str) {
    let said = std::io::stderr().write_all(format!("{line}\n").as_bytes());
    assert!(said.is_ok(), "{said:?}");
}

/// Where a sample of one in `every` begins.
fn first_point(every: usize) -> usize {
    first_seed() as usize % every
}

/// Plays `usual` seeds of a simulation, or as many as `SIM_SEEDS` says. Returns whether they were at least the usual
/// number, which must be enough to reach every kind of event.
fn play_seeds(name: &str, usual: u64, mut play: impl FnMut(u64)) -> bool {
    assert!(named(name).is_some(), "a seed of {name} could not be kept");
    let count = std::env::var("SIM_SEEDS").map_or(usual, |text| text.parse().unwrap());
    let seeds = first_seed()..first_seed() + count;
    say(&format!("{name}: seeds {seeds:?}"));
    for seed in seeds {
        if let Some(violation) = violation_of(seed, None, || play(seed)) {
            panic!("{}", finding(name, seed, &violation));
        }
    }
    count >= usual
}

/// Returns how many transactions were committed.
fn transactions(mode: Mode, seed: u64) -> usize {
    let mut run = Run::new(seed, mode, false);
    run.go();
    run.counts()[1]
}

#[test]
fn transactions_survive_crashes() {
    let mut committed = 0;
    let is_enough = play_seeds("transactions", 400, |seed| committed += transactions(Mode::Node, seed));
    assert!(!is_enough || committed > 0);
}

/// Shows that the checks can detect real bugs.
#[test]
fn every_known_bug_is_seen() {
    let mut unseen = Vec::new();
    for (bug, name) in ALL {
        match (1..=SEEN_WITHIN).find_map(|seed| Some((seed, run(seed, Some(bug), false).violation?))) {
            Some((seed, violation)) => {
                say(&format!("{name}: seed {seed}: {:.120}", violation.lines().nth(1).unwrap_or_default()));
                assert_eq!(run(seed, None, false).violation, None, "the seed fails without {name} too");
            }
            None => unseen.push(name),
        }
    }
    assert!(unseen.is_empty(), "{unseen:?} are put back and not seen within {SEEN_WITHIN} seeds");
}

#[test]
fn compaction_and_groups_survive_crashes() {
    let mut totals = compaction::Totals::default();
    if play_seeds("compaction", 30, |seed| compaction::run(Mode::Node, seed, &mut totals)) {
        let compaction::Totals { crashes_in_swaps, scrubs, redeliveries, handovers, declarations, .. } = totals;
        assert!(![crashes_in_swaps, scrubs, redeliveries, handovers, declarations].contains(&0), "{totals:?}");
        assert!(totals.removed_records > 0 && totals.letters > 0, "{totals:?}");
        assert!(totals.hidden_batches > 0 && totals.task_moves > 0, "{totals:?}");
    }
}

#[test]
fn every_known_bug_of_groups_and_compaction_is_seen() {
    let play =
        |seed, bug| violation_of(seed, bug, || compaction::run(Mode::Node, seed, &mut compaction::Totals::default()));
    for (bug, name) in OF_GROUPS.into_iter().chain(OF_HIDING).chain(OF_STREAMS) {
        let found = (1..=200).find_map(|seed| Some((seed, play(seed, Some(bug))?)));
        let (seed, violation) = found.unwrap_or_else(|| panic!("{name} is put back and not seen"));
        say(&format!("{name}: seed {seed}: {:.120}", violation.lines().nth(1).unwrap_or_default()));
        assert_eq!(play(seed, None), None, "the seed fails without {name} too");
    }
}

/// Injects a full disk, an I/O error, a kill and a power cut at the disk changes of a transaction.
#[test]
fn write_points() {
    let every = std::env::var("SIM_POINTS_EVERY").map_or(POINTS_EVERY, |text| text.parse().unwrap());
    let skip = first_point(every);
    let report = points::run(every, skip, threads());
    say(&format!("{} points, one in {every} from {skip} on: {:?}", report.points, report.changes));
    say(&format!("known weaknesses met: {:?}", report.known));
    assert!(report.points > 0);
    assert!(report.findings.is_empty(), "{}", report.findings.join("\n\n"));
}

/// Fails single calls of the disk.
#[test]
fn a_sample_of_the_sweep() {
    let skip = first_point(SWEEP_EVERY);
    let report = sweep::run(Selection { every: SWEEP_EVERY, skip, ..Selection::ALL }, threads(), None);
    say(&format!("sweep: {} of {} points, from {skip} on: {:?}", report.tried, report.points(), report.scripts));
    let shown = |found: &sweep::Violation| {
        let sweep::Violation { script, point, what, .. } = found;
        format!("{what}\ncargo sim --sweep --script {script} --point {point}")
    };
    assert!(report.violations.is_empty(), "{}", report.violations.iter().map(shown).collect::<Vec<_>>().join("\n\n"));
    assert!(report.tried >= report.points() / SWEEP_EVERY && report.tried > 0);
}

#[test]
fn every_known_bug_that_takes_a_failure_for_an_answer_is_seen() {
    for (bug, name) in OF_FAILURES {
        let (script, every) = match bug {
            Bug::UnopenedSealedAtZero => (Some("restart"), SWEEP_EVERY),
            Bug::SyncfsErrorForgotten => (Some("settle"), 1),
            Bug::MissingSegmentSkipped => (Some("retention"), 1),
            other => panic!("no script is named for {other:?}"),
        };
        let report = sweep::run(Selection { script, every, skip: 0, violations_max: 1 }, threads(), Some(bug));
        let found = report.violations.first().unwrap_or_else(|| panic!("{name} is put back and not found"));
        say(&format!("{name}: {} point {}: {:.160}", found.script, found.point, found.what));
        let alone = sweep::run(Selection { script, every: usize::MAX, skip: found.point, violations_max: 1 }, 1, None);
        assert_eq!((alone.tried, alone.violations.len()), (1, 0), "the point fails without {name} too");
    }
}

#[test]
fn damage_stays_reported_until_it_is_gone() {
    for mode in [Mode::Node, Mode::Cluster] {
        let mut totals = damage::Totals::default();
        if play_seeds(&in_mode(mode, "damage"), 20, |seed| damage::run(mode, seed, &mut totals)) {
            assert!(totals.recalls > 0 && totals.cures > 0 && totals.interrupted_stores > 0, "{totals:?}");
        }
    }
}
