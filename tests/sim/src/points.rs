//! Exhaustive fault injection. It tries a full disk, an I/O error, a kill and a power cut at every disk change of a
//! transaction, and then at every change of the startup after a crash.
//!
//! Nothing here is random. A history first runs without faults to list its changes, and then once for each change and
//! fault. The client retries after a retriable error or a crash, and relies on every acknowledgment.

mod judge;
mod known;
mod play;
mod script;
mod strike;

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use oncelog_engine::Outcome;
use oncelog_runtime::harness::build::HarnessOptions;
use oncelog_store::faults::{DiskCall, Operation};
use oncelog_store::journal::FILES;
use oncelog_store::mem_disk::{MemDisk, PowerCut};

use crate::cluster::{Cluster, Rates};
use crate::seeds::{limit_time, violation_of};
use crate::sizes::small_disk;
use crate::sizes::small_options;
pub(crate) use play::is_retriable;
use play::{Order, Play};
use script::Scenario;
use strike::{CrashKind, FaultKind, Strike};

#[derive(Debug, Default)]
pub struct Report {
    /// The number of histories run with a fault.
    pub points: usize,
    /// The number of disk changes in each history without faults.
    pub changes: Vec<(String, usize)>,
    /// The number of points that hit each known limitation.
    pub known: BTreeMap<&'static str, usize>,
    /// The violations found.
    pub findings: Vec<String>,
}

/// A history in one of its settings, and the disk it begins on.
#[derive(Clone)]
struct Stage {
    scenario: Scenario,
    how: HarnessOptions,
    order: Order,
    disk: MemDisk,
}

/// A history and the faults to inject into it.
struct Point {
    stage: Arc<Stage>,
    first: Strike,
    second: Option<Strike>,
}

/// A history that was played to its end.
struct Played {
    changes: Vec<DiskCall>,
    recovery: Vec<DiskCall>,
    known: Vec<&'static str>,
}

/// The search stops after this many findings.
const FINDINGS_MAX: usize = 10;

/// A history, its journal size, its flush order, and the interval in changes between the crashes whose recovery is also
/// tested change by change.
type ScenarioSpec = (Scenario, u64, Order, Option<usize>);

/// Each half grows once.
const JOURNAL: u64 = 56 << 10;

const TESTED: [ScenarioSpec; 7] = [
    (Scenario::Birth, JOURNAL, Order::Rows, None),
    (Scenario::Ends(Outcome::Commit), JOURNAL, Order::Logs, Some(97)),
    (Scenario::Ends(Outcome::Commit), 0, Order::Rows, None),
    (Scenario::Ends(Outcome::Abort), JOURNAL, Order::Rows, None),
    (Scenario::Abandoned, JOURNAL, Order::Logs, None),
    (Scenario::TimesOut, JOURNAL, Order::Rows, None),
    (Scenario::NewOwner, JOURNAL, Order::Logs, None),
];

/// Tries one point in `every`, after the first `skip`.
#[must_use]
pub fn run(every: usize, skip: usize, threads: usize) -> Report {
    let mut report = Report::default();
    let mut points = Vec::new();
    play::name_thread(0);
    let used = used_disk();
    for (scenario, journal_bytes, order, apart) in TESTED {
        let disk = if scenario == Scenario::Birth { small_disk() } else { used.clone() };
        let stage = Arc::new(Stage { scenario, how: how(journal_bytes), order, disk });
        let changes = stage.play((None, None), false).map(|played| played.changes);
        let changes = changes.unwrap_or_else(|why| panic!("{scenario:?} in peace: {why}"));
        if journal_bytes > 0 && scenario != Scenario::Birth {
            assert!(reuses_a_half(&changes), "{scenario:?} is too short to reuse a half of the journal");
        }
        report.changes.push((format!("{scenario:?}, journal {journal_bytes}, {order:?}"), changes.len()));
        points.extend(points_of(&stage, apart, &changes));
    }
    let points: Vec<Point> = points.into_iter().skip(skip).step_by(every).collect();
    let (next, shared) = (AtomicUsize::new(0), Mutex::new(report));
    std::thread::scope(|scope| {
        for number in 1..=threads.max(1) {
            let (next, shared, points) = (&next, &shared, &points);
            scope.spawn(move || work(number, next, points, shared));
        }
    });
    shared.into_inner()
}

/// Plays each history in cluster mode, with a take-over after one entry in `every` of the cluster's journal. Checkpoints and
/// evictions run beside it.
#[must_use]
pub fn run_take_overs(every: usize, skip: usize) -> Report {
    let mut report = Report::default();
    for (scenario, _, order, _) in TESTED {
        let play = |entries: Option<usize>| {
            let mut cluster = Cluster::new(1, Rates { checkpoints: 2, evictions: 3, followers: 1, ..Rates::default() });
            cluster.next_dies_after = entries;
            let cluster = cluster.shared();
            let mut play = Play::in_cluster(how(0), order, &cluster);
            let first = cluster.borrow_mut().leader().process.clone();
            play.scenario(scenario);
            cluster.borrow_mut().calm();
            play.epilogue();
            play.judge();
            first.entries()
        };
        let entries = play(None);
        report.changes.push((format!("{scenario:?}, {order:?}"), entries));
        for after in (skip..=entries).step_by(every) {
            let violation = violation_of(after as u64, None, || _ = play(Some(after)));
            report.points += 1;
            report.findings.extend(violation.map(|why| format!("{scenario:?}, {order:?}, after entry {after}: {why}")));
        }
    }
    report
}

fn work(number: usize, next: &AtomicUsize, points: &[Point], shared: &Mutex<Report>) {
    play::name_thread(u64::try_from(number).unwrap_or(0));
    while let Some(point) = points.get(next.fetch_add(1, Ordering::Relaxed)) {
        if shared.lock().findings.len() >= FINDINGS_MAX {
            return;
        }
        let strikes = || (Some(point.first.clone()), point.second.clone());
        let played = point.stage.play(strikes(), false);
        // A failed history is repeated with tracing on.
        let again = played.as_ref().err().map(|_| point.stage.play(strikes(), true).err().unwrap_or_default());
        let mut report = shared.lock();
        report.points += 1;
        match played {
            Ok(played) => {
                played.known.into_iter().for_each(|known| *report.known.entry(known).or_default() += 1);
            }
            Err(why) => report.findings.push(format!("{point}: {why}\n{}", again.unwrap_or_default())),
        }
    }
}

fn how(journal_bytes: u64) -> HarnessOptions {
    HarnessOptions { journal_bytes, segment_bytes: 1_400, ..small_options() }
}

/// Returns a disk that holds the topic after a clean shutdown.
fn used_disk() -> MemDisk {
    let mut play = Play::on(how(JOURNAL), Order::Rows, small_disk(), (None, None), false);
    play.create();
    play.harness.stop();
    assert_eq!(play.harness.broken, None);
    play.harness.disk.killed()
}

/// Lists every fault at every change, including the changes of sampled startups.
fn points_of(stage: &Arc<Stage>, apart: Option<usize>, changes: &[DiskCall]) -> Vec<Point> {
    let mut points = Vec::new();
    for at in 1..=changes.len() {
        for first in Strike::all_at(at, changes) {
            points.push(Point { stage: Arc::clone(stage), first, second: None });
        }
        if apart.is_some_and(|apart| at % apart == 0) {
            let after = [CrashKind::Kill, CrashKind::Cut(PowerCut::LoseAll)];
            points.extend(after.into_iter().flat_map(|after| recovery_points(stage, at, after, changes)));
        }
    }
    if apart.is_some() && stage.how.journal_bytes > 0 && stage.scenario != Scenario::Birth {
        points.extend(replay_points(stage, CrashKind::Cut(PowerCut::LoseAll), Operation::Write, changes));
        if stage.order == Order::Logs {
            // Replay removes no marker after a mere kill.
            points.extend(replay_points(stage, CrashKind::Cut(PowerCut::LoseNothing), Operation::Truncate, changes));
        }
    }
    points
}

/// Whether there are three runs of groups in alternating halves. A single write may be one that grows a file.
fn reuses_a_half(changes: &[DiskCall]) -> bool {
    let writes = changes.iter().filter(|(operation, _)| *operation == Operation::Write);
    let halves: Vec<usize> =
        writes.filter_map(|(_, path)| FILES.iter().position(|name| path.ends_with(name))).collect();
    let mut runs: Vec<usize> = halves.chunk_by(usize::eq).filter(|run| run.len() > 1).map(|run| run[0]).collect();
    runs.dedup();
    runs.len() >= 3
}

/// The points of the start that does most of `operation` to segments: writes put batches back, truncations remove markers.
fn replay_points(stage: &Arc<Stage>, after: CrashKind, operation: Operation, changes: &[DiskCall]) -> Vec<Point> {
    let is_of_log =
        |change: &DiskCall, wanted| change.0 == wanted && change.1.extension().is_some_and(|end| end == "log");
    let count = |at: usize| {
        let played = stage.play((Some(Strike::new(at, FaultKind::Gone(after), changes)), None), false);
        played.map_or(0, |played| played.recovery.iter().filter(|change| is_of_log(change, operation)).count())
    };
    let appends = (1..=changes.len()).filter(|at| is_of_log(&changes[at - 1], Operation::Write));
    let (most, at) = appends.map(|at| (count(at), at)).max().unwrap_or_default();
    assert!(most > 0, "no start in {:?} does a {operation:?} of a segment", stage.scenario);
    recovery_points(stage, at, after, changes)
}

fn recovery_points(stage: &Arc<Stage>, at: usize, after: CrashKind, changes: &[DiskCall]) -> Vec<Point> {
    let first = Strike::new(at, FaultKind::Gone(after), changes);
    // If that fails it is found as a point of its own.
    let Ok(played) = stage.play((Some(first.clone()), None), false) else { return Vec::new() };
    let of = |at| Strike::all_at(at, &played.recovery);
    let second = (1..=played.recovery.len()).flat_map(of);
    second.map(|second| Point { stage: Arc::clone(stage), first: first.clone(), second: Some(second) }).collect()
}

impl Stage {
    /// Plays it to its end, and judges; the error says what must not be.
    fn play(&self, strikes: (Option<Strike>, Option<Strike>), tracing: bool) -> Result<Played, String> {
        let _limit = limit_time(format!("{:?} with {strikes:?}", self.scenario));
        let begun =
            catch_unwind(AssertUnwindSafe(|| Play::on(self.how, self.order, self.disk.killed(), strikes, tracing)));
        let mut play = begun.map_err(|why| said(&*why))?;
        let reported = catch_unwind(AssertUnwindSafe(|| {
            play.scenario(self.scenario);
            let changes = play.harness.disk.faults().recorded();
            play.make_space();
            play.epilogue();
            play.judge();
            changes
        }));
        let changes = reported.map_err(|why| format!("{}\n{}", said(&*why), play.harness.tail().join("\n")))?;
        let (recovery, known) = (std::mem::take(&mut play.recovery), std::mem::take(&mut play.known));
        Ok(Played { changes, recovery, known })
    }
}

/// Returns a panic's message.
pub(crate) fn said(why: &dyn Any) -> String {
    let text = why.downcast_ref::<String>().cloned();
    text.or_else(|| why.downcast_ref::<&str>().map(|text| (*text).to_owned())).unwrap_or_default()
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:?}, journal {}, {:?}: {}",
            self.stage.scenario, self.stage.how.journal_bytes, self.stage.order, self.first
        )?;
        self.second.as_ref().map_or(Ok(()), |second| write!(f, "; then, at the start after it, {second}"))
    }
}
