//! `oncelog-sim` runs the simulator for a given time, for one seed, or with a known bug enabled. It also runs the sweep.

#![expect(clippy::disallowed_methods, reason = "how long it may take is asked of the real clock; no run sees it")]

use std::process::ExitCode;
use std::time::{Duration, Instant};

use oncelog_engine::known_bugs::Bug;
use oncelog_sim::bugs::{ALL, OF_CLUSTER_RUNS, OF_FAILURES, OF_HISTORY, OF_RESTORES};
use oncelog_sim::dice::first_seed;
use oncelog_sim::run::Mode;
use oncelog_sim::seeds::{Verdict, run_in, violation_of};
use oncelog_sim::simulations::{self, finding, in_mode};
use oncelog_sim::sweep::{self, Selection};

/// The command-line options.
#[derive(Clone)]
struct Options {
    seconds: u64,
    seed: Option<u64>,
    first: u64,
    simulation: Option<String>,
    bug: Option<(Bug, &'static str)>,
    /// Seeds run until this many turns are reached, however long that takes.
    turns: Option<u64>,
    mode: Mode,
    sweeps: bool,
    script: Option<String>,
    point: Option<usize>,
    every: usize,
}

/// The totals over all runs.
#[derive(Default)]
struct Totals {
    seeds: u64,
    turns: u64,
    violations: u64,
    counts: [usize; 4],
}

const USAGE: &str = "usage: oncelog-sim [--cluster] [--seconds S | --turns N] [--seed N] [--from N] [--mutant NAME]
       oncelog-sim --simulation NAME --seed N
       oncelog-sim --sweep [--script NAME [--point N]] [--every N] [--mutant NAME]
       oncelog-sim --list-mutants";
/// The simulator stops after this many violations.
const VIOLATIONS_MAX: u64 = 10;
/// Lines of a run's trace that are printed.
const TRACED: usize = 3_000;

fn main() -> ExitCode {
    match asked() {
        Ok(Some(asked)) if asked.sweeps => sweep(&asked),
        Ok(Some(Options { simulation: Some(name), seed, first, .. })) => play(&name, seed.unwrap_or(first)),
        Ok(Some(asked)) => go(&asked),
        Ok(None) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("{why}\n{USAGE}");
            ExitCode::from(2)
        }
    }
}

fn asked() -> Result<Option<Options>, String> {
    let mut asked = Options {
        seconds: 60,
        seed: None,
        first: first_seed(),
        simulation: None,
        bug: None,
        turns: None,
        mode: Mode::Node,
        sweeps: false,
        script: None,
        point: None,
        every: 1,
    };
    let mut words = std::env::args().skip(1);
    while let Some(word) = words.next() {
        let mut number = || -> Result<u64, String> {
            let value = words.next().ok_or(format!("{word} wants a number"))?;
            value.parse().map_err(|_| format!("{word} wants a number, not {value}"))
        };
        match word.as_str() {
            "--list-mutants" => {
                for (_, name) in
                    ALL.iter().chain(&OF_FAILURES).chain(&OF_CLUSTER_RUNS).chain(&OF_RESTORES).chain(&OF_HISTORY)
                {
                    println!("{name}");
                }
                return Ok(None);
            }
            "--seconds" => asked.seconds = number()?,
            "--seed" => asked.seed = Some(number()?),
            "--from" => asked.first = number()?,
            "--turns" => (asked.turns, asked.seconds) = (Some(number()?), u64::MAX),
            "--cluster" => asked.mode = Mode::Cluster,
            "--sweep" => asked.sweeps = true,
            "--point" => asked.point = Some(number()? as usize),
            "--every" => asked.every = number()?.max(1) as usize,
            "--simulation" => asked.simulation = Some(words.next().ok_or("--simulation wants a name")?),
            "--script" => asked.script = Some(words.next().ok_or("--script wants a name")?),
            "--mutant" => {
                let name = words.next().ok_or("--mutant wants a name")?;
                let found = ALL
                    .iter()
                    .chain(&OF_FAILURES)
                    .chain(&OF_CLUSTER_RUNS)
                    .chain(&OF_RESTORES)
                    .chain(&OF_HISTORY)
                    .find(|(_, known)| *known == name);
                asked.bug = Some(*found.ok_or(format!("no mutant is called {name}"))?);
            }
            other => return Err(format!("{other} is not understood")),
        }
    }
    Ok(Some(asked))
}

/// Plays one seed of any simulation.
fn play(name: &str, seed: u64) -> ExitCode {
    let Some(play) = simulations::named(name) else {
        eprintln!("no simulation is called {name}; tests/sim/src/simulations.rs names them");
        return ExitCode::from(2);
    };
    if let Some(violation) = violation_of(seed, None, || play(seed)) {
        println!("{violation}");
        return ExitCode::from(1);
    }
    println!("{name}, seed {seed}: no violation");
    ExitCode::SUCCESS
}

/// Runs the sweep on all cores.
fn sweep(asked: &Options) -> ExitCode {
    let (script, skip) = (asked.script.as_deref(), asked.point.unwrap_or(0));
    let every = if asked.point.is_some() { usize::MAX } else { asked.every };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let report =
        sweep::run(Selection { script, every, skip, ..Selection::ALL }, threads, asked.bug.map(|(bug, _)| bug));
    for (name, calls, points) in &report.scripts {
        println!("{name}: {calls} calls, {points} points");
    }
    for violation in &report.violations {
        if asked.point.is_some() {
            println!("{}", violation.trace);
        }
        println!("--sweep --script {} --point {}: {}", violation.script, violation.point, violation.what);
    }
    println!("points {} tried {} violations {}", report.points(), report.tried, report.violations.len());
    if report.tried > 0 && report.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(1) }
}

fn go(asked: &Options) -> ExitCode {
    let began = Instant::now();
    let mut sum = Totals::default();
    println!("from seed {}", asked.seed.unwrap_or(asked.first));
    run_seeds(asked, &mut sum);
    let rate = sum.turns as f64 / began.elapsed().as_secs_f64().max(0.001);
    let [attempts, committed, aborted, batches] = sum.counts;
    println!(
        "{rate:.0} turns per second; attempts {attempts}, committed {committed}, aborted {aborted}; batches {batches}"
    );
    println!("seeds {} turns {} violations {}", sum.seeds, sum.turns, sum.violations);
    if sum.violations == 0 { ExitCode::SUCCESS } else { ExitCode::from(1) }
}

impl Totals {
    fn is_enough(&self, asked: &Options, began: Instant) -> bool {
        let seen = asked.bug.is_some() && self.violations > 0;
        let late = began.elapsed() >= Duration::from_secs(asked.seconds)
            || asked.turns.is_some_and(|turns| self.turns >= turns);
        asked.seed.is_some() && self.seeds > 0 || seen || self.violations >= VIOLATIONS_MAX || late
    }

    fn add(&mut self, turns: u64, counts: [usize; 4]) {
        self.seeds += 1;
        self.turns += turns;
        self.counts.iter_mut().zip(counts).for_each(|(all, one)| *all += one);
    }
}

fn run_seeds(asked: &Options, sum: &mut Totals) {
    let began = Instant::now();
    let mut seed = asked.seed.unwrap_or(asked.first);
    while !sum.is_enough(asked, began) {
        let verdict = run_in(asked.mode, seed, asked.bug.map(|(bug, _)| bug), asked.seed.is_some());
        sum.add(verdict.turns, verdict.counts);
        if verdict.violation.is_some() {
            sum.violations += 1;
            report(asked.mode, &verdict);
        }
        seed = seed.wrapping_add(1);
    }
}

fn report(mode: Mode, verdict: &Verdict) {
    let last = verdict.trace.len().saturating_sub(TRACED);
    for line in &verdict.trace[last..] {
        println!("  {line}");
    }
    let violation = verdict.violation.as_deref().unwrap_or_default();
    println!("{}", finding(&in_mode(mode, "transactions"), verdict.seed, violation));
}
