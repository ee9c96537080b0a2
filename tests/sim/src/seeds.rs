//! Runs a seed and captures its result.

use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook, take_hook};
use std::sync::Once;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

use oncelog_engine::known_bugs::{Bug, put_in};

use crate::run::{Mode, RestoreTotals, Run};

/// Runs end within seconds. Their limits on turns and retries do not cover a deadlock, or a loop inside one step.
const TIME_LIMIT: Duration = Duration::from_secs(600);

/// The result of one seed.
#[derive(Debug, Clone)]
pub struct Verdict {
    pub seed: u64,
    /// Steps taken.
    pub turns: u64,
    /// The numbers of attempts, acknowledged commits, acknowledged aborts and batches.
    pub counts: [usize; 4],
    pub restores: RestoreTotals,
    pub violation: Option<String>,
    /// The last events, if tracing was on.
    pub trace: Vec<String>,
}

thread_local! {
    static RUNS: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
    static SAID: std::cell::RefCell<Option<String>> = const { std::cell::RefCell::new(None) };
}

/// Installs a hook that captures panics inside runs instead of printing them. Other panics are unaffected.
fn listen() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let others = take_hook();
        set_hook(Box::new(move |panic| {
            if !RUNS.with(std::cell::Cell::get) {
                return others(panic);
            }
            SAID.with(|said| {
                // Only the first panic is kept, because later ones during unwinding result from it.
                said.borrow_mut().get_or_insert_with(|| panic.to_string());
            });
        }));
    });
}

/// Runs one seed, optionally with a known bug enabled.
#[must_use]
pub fn run(seed: u64, bug: Option<Bug>, tracing: bool) -> Verdict {
    run_in(Mode::Node, seed, bug, tracing)
}

#[must_use]
pub fn run_in(mode: Mode, seed: u64, bug: Option<Bug>, tracing: bool) -> Verdict {
    let mut run = None;
    let violation = violation_of(seed, bug, || run.insert(Run::new(seed, mode, tracing)).go());
    let counts = run.as_ref().map_or([0; 4], Run::counts);
    let restores = run.as_ref().map(Run::restore_totals).unwrap_or_default();
    let (turns, trace) = run.map_or((0, Vec::new()), |run| (run.turns, run.harness.trace));
    Verdict { seed, turns, counts, restores, violation, trace }
}

/// Ends the process with a message that names `run`, unless the result is dropped within the time limit.
pub(crate) fn limit_time(run: String) -> Sender<()> {
    let (running, ended) = mpsc::channel();
    let thread = std::thread::current();
    std::thread::spawn(move || {
        if ended.recv_timeout(TIME_LIMIT) == Err(RecvTimeoutError::Timeout) {
            // The test harness would lose what it captures from `eprintln!`.
            drop(writeln!(std::io::stderr(), "FAILED: {}: {run} does not end", thread.name().unwrap_or("a run")));
            std::process::exit(1);
        }
    });
    running
}

/// Runs `play` with a known bug or none, and returns the message of its panic.
pub fn violation_of(seed: u64, bug: Option<Bug>, play: impl FnOnce()) -> Option<String> {
    let _limit = limit_time(format!("seed {seed} with the known bug {bug:?}"));
    listen();
    SAID.with(|said| *said.borrow_mut() = None);
    put_in(bug);
    RUNS.with(|runs| runs.set(true));
    let outcome = catch_unwind(AssertUnwindSafe(play));
    RUNS.with(|runs| runs.set(false));
    put_in(None);
    let said = SAID.with(|said| said.borrow_mut().take());
    outcome.err().map(|_| said.unwrap_or_else(|| "it ended without a word".to_owned()))
}
