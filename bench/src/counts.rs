//! Counts the work of one transaction. Unlike times, counts hardly depend on the machine.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};

use procfs::process::Process;

use crate::child::{Server, free_port, quiet};
use crate::figures::{figure, heading};
use crate::load::Producer;
use crate::restart::TOPIC;

const PARTITIONS: i32 = 6;
/// The transactions of all producers together, before the counting and during it.
const WARM_UP: i32 = 480;
const COUNTED: i32 = 960;
/// A small journal has reached its size after the warm-up.
const SETTINGS: [&str; 1] = ["storage.journal_bytes=2097152"];

const INSTRUCTIONS: &str = "instructions";
const ALLOCATIONS: &str = "allocations";
const CLOCK_READS: &str = "clock reads";
const SYSTEM_CALLS: &str = "system calls";
const WRITES: &str = "writes to files, sockets and event descriptors";
const SWITCHES: &str = "thread switches";
const TURNS: &str = "coordinator turns";

/// What the binary of `packaging/build --pgo` may need with one producer, whose transactions share nothing and so are
/// all alike. Lower a limit when its count falls.
const BUDGET: [(&str, f64); 5] =
    [(INSTRUCTIONS, 170_000.0), (ALLOCATIONS, 64.0), (CLOCK_READS, 42.0), (WRITES, 16.5), (TURNS, 3.2)];

type Counts = BTreeMap<&'static str, f64>;

pub(crate) fn print(program: &Path) {
    for producers in [1, 16] {
        measure(program, producers);
    }
}

/// Panics if a count is above its budget.
pub(crate) fn check(program: &Path) {
    let counts = measure(program, 1);
    let above: Vec<_> = BUDGET.iter().filter(|(what, limit)| counts[what] > *limit).collect();
    assert!(above.is_empty(), "above the budget: {above:?}");
}

fn measure(program: &Path, producers: i32) -> Counts {
    heading(&format!("counts for each transaction, {producers} producers"));
    let counts: Counts = [profiled, native].into_iter().flat_map(|run| median(run, program, producers)).collect();
    for (what, count) in &counts {
        assert!(*count > 0.0, "no {what} were found");
        figure(what, &format!("{count:.1}"));
    }
    counts
}

/// Runs the warm-up, `begin`, and the counted transactions.
fn transact<T>(server: &Server, count: i32, begin: impl FnOnce() -> T) -> T {
    assert_eq!(server.connect().create_topic(TOPIC, PARTITIONS), 0, "CreateTopics");
    let mut producers: Vec<_> = (0..count).map(|number| Producer::new(server, number, PARTITIONS)).collect();
    let mut run = |transactions: i32| {
        std::thread::scope(|scope| {
            for producer in &mut producers {
                scope.spawn(|| (0..transactions / count).for_each(|_| producer.commit_anywhere()));
            }
        });
    };
    run(WARM_UP);
    let begun = begin();
    run(COUNTED);
    begun
}

/// A stall of the machine hands work to other threads, which changes these counts for one run.
fn median(run: fn(&Path, i32) -> Counts, program: &Path, producers: i32) -> Counts {
    let runs = [(); 5].map(|()| run(program, producers));
    let median = |what: &str| {
        let mut counts = runs.each_ref().map(|run| run[what]);
        counts.sort_by(f64::total_cmp);
        counts[2]
    };
    runs[0].keys().map(|what| (*what, median(what))).collect()
}

fn native(program: &Path, producers: i32) -> Counts {
    let server = Server::of(program, &SETTINGS);
    let process = Process::new(i32::try_from(server.pid()).unwrap()).unwrap();
    let totals = || {
        // Earlier releases do not count their turns.
        let turns = server.metrics().unwrap().get("oncelog_coordinator_turns_total").copied();
        let threads = process.tasks().unwrap().flatten().flat_map(|task| task.status());
        let switches = threads.flat_map(|status| [status.voluntary_ctxt_switches, status.nonvoluntary_ctxt_switches]);
        let switches = switches.flatten().sum::<u64>() as f64;
        let always = [(WRITES, process.io().unwrap().syscw as f64), (SWITCHES, switches)];
        always.into_iter().chain(turns.map(|turns| (TURNS, turns))).collect::<Counts>()
    };
    let before = transact(&server, producers, totals);
    totals().into_iter().map(|(what, total)| (what, (total - before[what]) / f64::from(COUNTED))).collect()
}

fn profiled(program: &Path, producers: i32) -> Counts {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let mut command = quiet(Path::new("valgrind"), dir.path());
    command.args(["--tool=callgrind", "--instr-atstart=no", "--collect-systime=yes", "--compress-strings=no"]);
    command.arg("--callgrind-out-file=profile").arg(program);
    let bind = format!("listeners.external.bind=127.0.0.1:{port}");
    for setting in ["data_dir=data", "admin.bind=127.0.0.1:0", &bind].into_iter().chain(SETTINGS) {
        command.args(["--set", setting]);
    }
    let server = Server::run(command, dir, port);
    let control = |action: &str| {
        let mut control = Command::new("callgrind_control");
        let done = control.arg(action).arg(server.pid().to_string()).stdout(Stdio::null()).stderr(Stdio::null());
        assert!(done.status().unwrap().success(), "callgrind_control {action}");
    };
    // Valgrind translates all code again from here on, which stalls the broker. The warm-up must cover that.
    control("--instr=on");
    // Only a dump also resets the count of system calls.
    transact(&server, producers, || control("--dump"));
    control("--dump");
    let counts = totals_of(&std::fs::read_to_string(server.dir().join("profile.2")).unwrap());
    counts.into_iter().map(|(what, total)| (what, total / f64::from(COUNTED))).collect()
}

/// Reads a profile in which `fn=` names a caller, `cfn=` a callee, and `calls=` counts the calls between the two.
fn totals_of(profile: &str) -> Counts {
    let (mut caller, mut callee, mut counts) = ("", "", Counts::from([(ALLOCATIONS, 0.0), (CLOCK_READS, 0.0)]));
    let number = |text: &str, at: usize| text.split_whitespace().nth(at).unwrap().parse::<f64>().unwrap();
    for (key, value) in profile.lines().filter_map(|line| line.split_once(['=', ':'])) {
        match key {
            "fn" => caller = value,
            "cfn" => callee = value,
            "calls" => counted_as(caller, callee).into_iter().for_each(|what| {
                *counts.entry(what).or_default() += number(value, 0);
            }),
            "totals" => counts.extend([(INSTRUCTIONS, number(value, 0)), (SYSTEM_CALLS, number(value, 1))]),
            _ => {}
        }
    }
    // Only under Valgrind is reading the clock a system call.
    counts.insert(SYSTEM_CALLS, counts[SYSTEM_CALLS] - counts[CLOCK_READS]);
    counts
}

fn counted_as(caller: &str, callee: &str) -> Option<&'static str> {
    let is_allocator = |name: &str| name.trim_start_matches('_').starts_with("mi_");
    let allocates = ["mi_malloc", "mi_zalloc", "mi_realloc", "malloc", "calloc", "realloc"];
    if allocates.iter().any(|name| callee.starts_with(name)) && !is_allocator(caller) {
        return Some(ALLOCATIONS);
    }
    callee.starts_with("clock_gettime").then_some(CLOCK_READS)
}
