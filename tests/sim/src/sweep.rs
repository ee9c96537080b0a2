//! The sweep fails every single call of `Disk` and `File` that a script makes, with several errors, once and for a while.
//!
//! Nothing here is random. A script first runs without faults to list its calls, and then once for each call and fault.
//! Its client retries until it gets an answer, so it knows exactly what the logs must hold.

mod broker;
mod client;
mod fault;
mod scripts;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use oncelog_engine::known_bugs::{Bug, put_in};
use oncelog_store::faults::DiskCall;

use crate::points::said;
use client::Client;
use fault::Fault;
use scripts::SCRIPTS;

/// Which points are tried.
#[derive(Debug, Clone, Copy)]
pub struct Selection<'a> {
    /// Only the script of this name.
    pub script: Option<&'a str>,
    /// One point in this many. A prime spreads the sample over all kinds of fault.
    pub every: usize,
    /// The number of points to skip first.
    pub skip: usize,
    /// The search stops after this many violations.
    pub violations_max: usize,
}

#[derive(Debug, Default)]
pub struct Report {
    /// The name of each script, its number of calls and its number of points.
    pub scripts: Vec<(&'static str, usize, usize)>,
    /// The number of points that were tried.
    pub tried: usize,
    pub violations: Vec<Violation>,
}

#[derive(Debug)]
pub struct Violation {
    pub script: &'static str,
    /// The point's number within its script.
    pub point: usize,
    /// The fault, and the promise that was broken.
    pub what: String,
    /// The last steps of the broker.
    pub trace: String,
}

impl Selection<'_> {
    pub const ALL: Self = Self { script: None, every: 1, skip: 0, violations_max: 10 };
}

impl Report {
    /// The number of points of the scripts, whether they were tried or not.
    #[must_use]
    pub fn points(&self) -> usize {
        self.scripts.iter().map(|(_, _, points)| points).sum()
    }
}

/// A name, the steps before the faults, and the steps whose calls fail.
type Script = (&'static str, fn(&mut Client), fn(&mut Client));

/// Tries the selected points, optionally with a known bug enabled.
#[must_use]
pub fn run(selection: Selection<'_>, threads: usize, bug: Option<Bug>) -> Report {
    let mut report = Report::default();
    let mut points = Vec::new();
    for script in SCRIPTS.iter().filter(|(name, ..)| selection.script.is_none_or(|wanted| wanted == *name)) {
        let calls = play(script, None, true);
        let calls = calls.unwrap_or_else(|(why, trace)| panic!("{} fails without a fault: {why}\n{trace}", script.0));
        let faults = Fault::all(&calls);
        report.scripts.push((script.0, calls.len(), faults.len()));
        points.extend(faults.into_iter().enumerate().map(|(point, fault)| (script, point, fault)));
    }
    let points: Vec<_> = points.into_iter().skip(selection.skip).step_by(selection.every).collect();
    let (next, report) = (AtomicUsize::new(0), Mutex::new(report));
    let work = || {
        put_in(bug);
        while let Some((script, point, fault)) = points.get(next.fetch_add(1, Ordering::Relaxed))
            && report.lock().violations.len() < selection.violations_max
        {
            let violation = play(script, Some(fault), false).err().map(|(why, _)| {
                let trace = play(script, Some(fault), true).err().unwrap_or_default().1;
                Violation { script: script.0, point: *point, what: format!("{fault}: {why}"), trace }
            });
            let mut report = report.lock();
            report.tried += 1;
            report.violations.extend(violation);
        }
    };
    std::thread::scope(|scope| (0..threads.max(1)).for_each(|_| drop(scope.spawn(work))));
    report.into_inner()
}

/// Runs a script and checks the outcome. Returns its calls, or the violation and the end of the trace.
fn play(
    (name, prepare, steps): &Script,
    fault: Option<&Fault>,
    tracing: bool,
) -> Result<Vec<DiskCall>, (String, String)> {
    let _limit = crate::seeds::limit_time(format!("{name} with {:?}", fault.map(Fault::to_string)));
    let mut client = Client::new(tracing);
    let played = catch_unwind(AssertUnwindSafe(|| {
        prepare(&mut client);
        client.broker.arm(fault);
        steps(&mut client);
        let calls = client.broker.faults.calls();
        assert!(fault.is_none() || client.broker.faults.struck() > 0, "the script does not repeat its calls");
        scripts::epilogue(&mut client);
        calls
    }));
    played.map_err(|why| (said(&*why), client.broker.harness.tail().join("\n")))
}
