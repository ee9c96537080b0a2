//! Compares the verdicts with a plain model, which counts how often each input was really processed.

mod world;

use crate::marks::Matching;
use crate::verdicts::{Report, Verdict};
use oncelog_engine::dice::{Dice, seeds};
use world::{Keys, Program, Results, World};

const WINDOW: usize = 100_000;

fn verdict_at(report: &Report, partition: usize, offset: usize) -> Option<Verdict> {
    let offset = i64::try_from(offset).unwrap();
    let mut rows = report.ranges.iter().filter(|row| usize::try_from(row.partition) == Ok(partition));
    rows.find(|row| (row.first_offset..=row.last_offset).contains(&offset)).map(|row| row.verdict)
}

/// Plays a random order of events, and then lets the service finish. A careful run has no forgotten rewind and no reset.
fn play(seed: u64, results: Results, with_retention: bool) -> World {
    let mut dice = Dice::new(seed);
    let keys = dice.pick(&[Keys::Unique, Keys::Few, Keys::None]);
    let program = Program { results, keys, has_traces: dice.once_in(2), has_fresh_values: dice.once_in(2) };
    let is_careful = dice.once_in(3);
    let mut world = World::new(program, 1 + dice.index(3));
    for partition in 0..world.logs.len() {
        world.feed(partition, 2, &mut dice);
    }
    // What a program does with its input can only be learned from a commit.
    if results == Results::Two || dice.once_in(2) {
        world.commit(2);
    }
    for _ in 0..dice.roll(30) {
        let partition = dice.index(world.logs.len());
        match dice.roll(20) {
            0..6 => world.feed(partition, 1 + dice.index(4), &mut dice),
            6..12 => world.commit(1 + dice.index(4)),
            12..16 => {
                world.abort(1 + dice.index(4), &mut dice);
                if is_careful || !dice.once_in(4) {
                    world.restart();
                } else {
                    world.has_forgotten = true;
                }
            }
            16 => world.restart_with_new_id(),
            17 if !is_careful => world.reset(partition, &mut dice),
            18 if with_retention => world.delete(partition, is_careful, &mut dice),
            _ => {}
        }
    }
    for partition in 0..world.logs.len() {
        world.feed(partition, 1, &mut dice);
    }
    world.commit(usize::MAX);
    world
}

#[test]
fn no_loss_or_repeat_passes_and_no_right_run_is_accused() {
    for seed in seeds(300) {
        for results in [Results::One, Results::Rekeyed, Results::Two, Results::Filtered, Results::Totals] {
            let world = play(seed, results, seed % 4 == 0);
            let is_right = world.records().all(|(.., times)| times == 1);
            for window in [WINDOW, 40] {
                let report = world.audit(None, window);
                // A reset can undo a loss, and a loss can undo a reset.
                let is_lucky = world.has_forgotten && world.was_reset;
                let allowed: &[u8] = if !is_right {
                    &[1, 3]
                } else if is_lucky {
                    &[0, 1, 3]
                } else {
                    &[0, 3]
                };
                assert!(allowed.contains(&report.exit_code), "{world}\n{report:?}");
                for (partition, offset, times) in world.records() {
                    let is_true = match verdict_at(&report, partition, offset).unwrap() {
                        Verdict::Skipped => times == 0,
                        Verdict::Waiting => false,
                        Verdict::Again | Verdict::NoResult => !is_right || is_lucky,
                        Verdict::Once | Verdict::BeforeItsStart | Verdict::Unverified | Verdict::NotOnRecord => true,
                    };
                    assert!(is_true, "{partition}:{offset}\n{world}\n{report:?}");
                }
            }
        }
    }
}

#[test]
fn a_right_program_with_one_result_for_each_input_is_verified() {
    let mut verified = 0;
    for seed in seeds(300) {
        for results in [Results::One, Results::Rekeyed] {
            let world = play(seed, results, false);
            let has_marks = world.program.has_traces || world.program.keys != Keys::None && results == Results::One;
            if has_marks && world.records().all(|(.., times)| times == 1) && !world.was_reset {
                let report = world.audit(None, WINDOW);
                assert_eq!(report.exit_code, 0, "{world}\n{report:?}");
                verified += 1;
            }
        }
    }
    assert!(verified > 100, "{verified}");
}

#[test]
fn matching_by_trace_id_finds_exactly_the_records_that_were_hit() {
    let mut hit = 0;
    for seed in seeds(600) {
        let world = play(seed, Results::Rekeyed, false);
        if !world.program.has_traces || world.has_unknown_loss {
            continue;
        }
        let report = world.audit(Some(Matching::Trace), WINDOW);
        for (partition, offset, times) in world.records() {
            let allowed: &[Verdict] = match times {
                0 => &[Verdict::NoResult, Verdict::Skipped],
                1 => &[Verdict::Once],
                _ => &[Verdict::Again],
            };
            let verdict = verdict_at(&report, partition, offset).unwrap();
            assert!(allowed.contains(&verdict), "{partition}:{offset}\n{world}\n{report:?}");
            hit += u32::from(times != 1);
        }
    }
    assert!(hit > 100, "{hit}");
}

#[test]
fn too_many_findings_are_joined_and_keep_their_exit_code() {
    let program = Program { results: Results::Filtered, keys: Keys::Unique, has_traces: true, has_fresh_values: false };
    let mut world = World::new(program, 1);
    let mut dice = Dice::new(1);
    for _ in 0..300 {
        world.feed(0, 3, &mut dice);
        world.commit(usize::MAX);
    }
    let report = world.audit(Some(Matching::Trace), 100);
    assert!(report.exit_code == 1 && report.ranges.len() <= 32, "{report:?}");
}
