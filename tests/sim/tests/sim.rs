//! Runs the regression seeds, fresh seeds, the known bugs, and samples of the write points and of the sweep.

#![expect(clippy::disallowed_methods, reason = "how long it may take is asked of the real clock; no run sees it")]

mod cluster;
mod first_start;
mod full_meta;
mod replays;
mod restores;
mod scheduler;

use std::io::Write;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{available_parallelism, scope};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use oncelog_engine::known_bugs::Bug;
use oncelog_sim::bugs::{ALL, OF_FAILURES, OF_GROUPS, OF_HIDING, OF_STREAMS};
use oncelog_sim::compaction;
use oncelog_sim::damage;
use oncelog_sim::points;
use oncelog_sim::run::Mode;
use oncelog_sim::seeds::{KEPT, Verdict, run, violation_of};
use oncelog_sim::sweep::{self, Selection};

/// How long fresh seeds run, unless `SIM_SECONDS` is set.
const SECONDS: u64 = 20;
/// Seeds within which each known bug must be seen.
const SEEN_WITHIN: u64 = 1_000;
/// The test tries one point of the sweep in this many. `oncelog-sim --sweep` tries all.
const SWEEP_EVERY: usize = 17;
/// The test tries one write point in this many, unless `SIM_POINTS_EVERY` is set.
const POINTS_EVERY: usize = 7;

fn threads() -> usize {
    available_parallelism().map_or(1, usize::from)
}

/// Prints a line, bypassing the test harness's output capture.
fn say(line: &str) {
    let said = std::io::stderr().write_all(format!("{line}\n").as_bytes());
    assert!(said.is_ok(), "{said:?}");
}

/// Where a sample of one in `every` begins. It differs from run to run.
fn fresh_skip(every: usize) -> usize {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs() as usize) % every
}

/// Describes a violation and how to reproduce it.
fn shown(verdict: &Verdict) -> Option<String> {
    let violation = verdict.violation.as_ref()?;
    Some(format!("seed {}: {violation}\ncargo run -p oncelog-sim -- --seed {}", verdict.seed, verdict.seed))
}

#[test]
fn kept_seeds_then_fresh_ones() {
    let seconds = std::env::var("SIM_SECONDS").ok().and_then(|text| text.parse().ok()).unwrap_or(SECONDS);
    let kept: Vec<u64> = KEPT.lines().filter_map(|line| line.split_whitespace().next()?.parse().ok()).collect();
    assert!(!kept.is_empty(), "the list of kept seeds can be read");
    let first = SystemTime::now().duration_since(UNIX_EPOCH).map_or(1, |since| since.as_secs()) << 20;
    say(&format!("{} kept seeds, then fresh ones from {first}", kept.len()));
    let (next, turns, found) = (AtomicU64::new(0), AtomicU64::new(0), Mutex::new(Vec::new()));
    let began = SystemTime::now();
    let in_time = || began.elapsed().is_ok_and(|spent| spent < Duration::from_secs(seconds));
    let seed = || {
        let at = next.fetch_add(1, Ordering::Relaxed);
        let old = usize::try_from(at).ok().and_then(|at| kept.get(at)).copied();
        old.or_else(|| in_time().then(|| first.wrapping_add(at)))
    };
    let work = || {
        while let Some(seed) = seed() {
            let verdict = run(seed, None, false);
            turns.fetch_add(verdict.turns, Ordering::Relaxed);
            found.lock().unwrap().extend(shown(&verdict));
        }
    };
    scope(|scope| {
        for _ in 0..threads() {
            scope.spawn(work);
        }
    });
    let found = found.into_inner().unwrap();
    say(&format!("seeds {} turns {} violations {}", next.into_inner(), turns.into_inner(), found.len()));
    assert!(found.is_empty(), "{}", found.join("\n\n"));
}

/// Shows that the checks can detect real bugs.
#[test]
fn every_known_bug_is_seen() {
    let mut unseen = Vec::new();
    for (bug, name) in ALL {
        match (1..=SEEN_WITHIN).find_map(|seed| Some((seed, run(seed, Some(bug), false).violation?))) {
            Some((seed, violation)) => {
                say(&format!("{name}: seed {seed}: {:.120}", violation.lines().nth(1).unwrap_or_default()));
                assert_eq!(shown(&run(seed, None, false)), None, "the seed fails without {name} too");
            }
            None => unseen.push(name),
        }
    }
    assert!(unseen.is_empty(), "{unseen:?} are put back and not seen within {SEEN_WITHIN} seeds");
}

/// The same seed produces an identical trace.
#[test]
fn a_seed_repeats_itself() {
    for seed in 1..=12 {
        let (once, again) = (run(seed, None, true), run(seed, None, true));
        assert!(once.trace.len() > 100, "seed {seed} does something");
        assert_eq!((once.turns, once.counts, once.violation), (again.turns, again.counts, again.violation));
        let differs = once.trace.iter().zip(&again.trace).find(|(one, two)| one != two);
        assert_eq!((once.trace.len(), differs), (again.trace.len(), None), "seed {seed}");
    }
}

/// Runs `SIM_COMPACTION_SEEDS` seeds from `SIM_COMPACTION_FROM` on, or a few fresh ones.
#[test]
fn compaction_and_groups_survive_crashes() {
    let number = |name| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let fresh = SystemTime::now().duration_since(UNIX_EPOCH).map_or(1, |since| since.as_secs()) << 20;
    let (first, seeds) = (number("SIM_COMPACTION_FROM").unwrap_or(fresh), number("SIM_COMPACTION_SEEDS").unwrap_or(30));
    let mut totals = compaction::Totals::default();
    for seed in first..first + seeds {
        println!("SIM_COMPACTION_FROM={seed} SIM_COMPACTION_SEEDS=1");
        compaction::run(Mode::Node, seed, &mut totals);
    }
    say(&format!("compaction, {seeds} seeds from {first}: {totals:?}"));
    let compaction::Totals { crashes_in_swaps, removed_records, scrubs, redeliveries, handovers, letters, .. } = totals;
    assert!(
        seeds < 30
            || removed_records > 0 && letters > 0 && ![crashes_in_swaps, scrubs, redeliveries, handovers].contains(&0),
        "{totals:?}"
    );
    assert!(seeds < 30 || totals.hidden_batches > 0 && totals.task_moves > 0, "{totals:?}");
}

#[test]
fn every_known_bug_of_groups_and_compaction_is_seen() {
    let play = |seed, bug| violation_of(bug, || compaction::run(Mode::Node, seed, &mut compaction::Totals::default()));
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
    let skip = fresh_skip(every);
    let report = points::run(every, skip, threads());
    say(&format!("{} points, one in {every} from {skip} on: {:?}", report.points, report.changes));
    say(&format!("known weaknesses met: {:?}", report.known));
    assert!(report.points > 0);
    assert!(report.findings.is_empty(), "{}", report.findings.join("\n\n"));
}

/// Fails single calls of the disk. The sample begins at another point in each run.
#[test]
fn a_sample_of_the_sweep() {
    let skip = fresh_skip(SWEEP_EVERY);
    let report = sweep::run(Selection { every: SWEEP_EVERY, skip, ..Selection::ALL }, threads(), None);
    say(&format!("sweep: {} of {} points, from {skip} on: {:?}", report.tried, report.points(), report.scripts));
    let shown = |found: &sweep::Violation| {
        let sweep::Violation { script, point, what, .. } = found;
        format!("{what}\ncargo run -p oncelog-sim -- --sweep --script {script} --point {point}")
    };
    assert!(report.violations.is_empty(), "{}", report.violations.iter().map(shown).collect::<Vec<_>>().join("\n\n"));
    assert!(report.tried >= report.points() / SWEEP_EVERY && report.tried > 0);
}

#[test]
fn the_sweep_finds_each_failure_that_is_taken_for_an_answer() {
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
    let number = |name| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let first = number("SIM_DAMAGE_FROM").unwrap_or((fresh_skip(usize::MAX) as u64) << 20);
    let seeds = first..first + number("SIM_DAMAGE_SEEDS").unwrap_or(20);
    for mode in [Mode::Node, Mode::Cluster] {
        let mut totals = damage::Totals::default();
        for seed in seeds.clone() {
            let violation = violation_of(None, || damage::run(mode, seed, &mut totals));
            assert_eq!(violation, None, "{mode:?}: SIM_DAMAGE_FROM={seed} SIM_DAMAGE_SEEDS=1");
        }
        say(&format!("damage, {mode:?}, seeds {seeds:?}: {totals:?}"));
        let is_exercised = totals.recalls > 0 && totals.cures > 0 && totals.interrupted_stores > 0;
        assert!(seeds.clone().count() < 20 || is_exercised, "{totals:?}");
    }
}
