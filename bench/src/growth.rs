//! Runs the same work at a usual size and at ten times that. Linear work then costs ten times as much.

mod groups;
mod logs;

use std::path::Path;

use crate::child::Server;
use crate::figures::{heading, peak_kib, resident_kib};
use crate::only::chosen;

const RUNS: usize = 3;

const SETTINGS: [&str; 7] = [
    "acl.enabled=true",
    "acl.super_users=User:ANONYMOUS",
    "groups.consumer_session_timeout_ms=600000",
    "groups.initial_rebalance_delay_ms=1000",
    "topics.compaction_check_interval_ms=50",
    // The smallest map, so that both numbers of keys exceed it.
    "memory.compaction_bytes=1048576",
    // Otherwise the CPU time would mostly be that of flushes.
    "durability=relaxed",
];

/// Each kind with its usual size. The work returns the part whose CPU time counts, after preparing for it.
const KINDS: [(&str, usize, Work); 12] = [
    ("topics", 1_000, logs::topics),
    ("partitions", 300, logs::partitions),
    ("groups", 1_000, groups::groups),
    ("members", 100, groups::members),
    ("stream threads", 100, groups::stream_threads),
    ("classic members", 100, groups::classic_members),
    ("patterns", 100, groups::patterns),
    ("offsets", 10_000, groups::offsets),
    ("ACLs", 5_000, logs::acls),
    ("share groups", 200, groups::share_groups),
    ("aborted transactions", 1_000, logs::aborted),
    ("keys", 80_000, logs::keys),
];

type Measured<'a> = Box<dyn FnOnce() + 'a>;
type Work = for<'a> fn(&'a Server, usize) -> Measured<'a>;

pub(crate) fn run(program: &Path, only: Option<&str>) {
    let kinds = chosen(&KINDS, only, |(name, ..)| name);
    heading("| kind | usual number | CPU, ms | at ten times | growth | memory, MiB | at ten times | growth |");
    heading("|---|---:|---:|---:|---:|---:|---:|---:|");
    for (kind, usual, work) in kinds {
        let [(cpu, memory), (more_cpu, more_memory)] = [usual, 10 * usual].map(|size| {
            let runs = (0..RUNS).map(|_| measure(program, work, size));
            runs.fold((f64::MAX, f64::MAX), |best, (cpu, memory)| (best.0.min(cpu), best.1.min(memory)))
        });
        let (cpu_growth, memory_growth) = (more_cpu / cpu, more_memory / memory);
        heading(&format!(
            "| {kind} | {usual} | {cpu:.0} | {more_cpu:.0} | {cpu_growth:.1} | {memory:.1} | {more_memory:.1} | {memory_growth:.1} |"
        ));
    }
}

/// Returns the CPU time in milliseconds, and by how many MiB the peak memory exceeds that of the idle broker.
fn measure(program: &Path, work: Work, size: usize) -> (f64, f64) {
    let server = Server::of(program, &SETTINGS);
    server.connect().api_versions();
    let idle_kib = resident_kib(server.pid());
    let measured = work(&server, size);
    let before_ms = cpu_ms(&server);
    measured();
    (cpu_ms(&server) - before_ms, (peak_kib(server.pid()) - idle_kib) as f64 / 1024.0)
}

fn cpu_ms(server: &Server) -> f64 {
    let stat = procfs::process::Process::new(server.pid().cast_signed()).unwrap().stat().unwrap();
    (stat.utime + stat.stime) as f64 * 1e3 / procfs::ticks_per_second() as f64
}

fn names(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("name-{number}")).collect()
}

fn all_right(mut codes: impl Iterator<Item = i16>) {
    assert_eq!(codes.find(|code| *code != 0), None);
}
