//! Measures the startup time, memory use and transaction speed of a broker process from a client on loopback.
//! It prints the results. Only `budget` asserts limits, and those are on counts.
//!
//! ```text
//! usage: bench [PROGRAM]
//!        bench costs [--only start,counts,producers,relaxed,partitions,paced,bulk] [--rounds N] [--seconds S] [PROGRAM]
//!                                        time, flushes and CPU of a transaction under several loads; about 2 minutes
//!        bench budget [PROGRAM]          fails if a transaction needs too many instructions, allocations or writes
//!        bench recovery [--gigabytes N] [--partitions N] [--transactional PERCENT] [PROGRAM]
//!                                        fills a directory, kills the broker under load, and measures its restarts
//!        bench recovery-ids [--ids N] [PROGRAM]   the same with many transactional ids
//!        bench console [--rounds N] [PROGRAM]     the overhead of the console and of its searches
//!        bench security [--seconds N] [--before OLD_PROGRAM] [PROGRAM]   what TLS, SASL and ACLs cost
//!        bench isolation [--rounds N] [--before OLD_PROGRAM] [PROGRAM]   what it costs to hide aborted records
//!        bench abuse [--seconds N] [--connections N] [PROGRAM]   memory and commits while other clients misbehave
//!        bench scale [--partitions N] [--groups N] [--connections N] [--seconds S] [PROGRAM]
//!                                        latency, memory and startup with very many of each
//!        bench compaction [--gigabytes N] [--seconds S] [PROGRAM]   compacts a topic with 1 % live keys beside transactions
//!        bench growth [--only topics,keys,…] [PROGRAM]   CPU and memory at a usual size and at ten times that
//!        bench scrub [--gigabytes N] [--seconds LIMIT] [PROGRAM]    scrubs a topic beside transactions
//!        bench cluster [--only speed,volume,garbage,journal] [--gigabytes N] [--minutes N] [--rounds N] [PROGRAM]
//!                                        cluster mode beside a single node, with much data, and over time
//!        bench cluster --only commits,age,warming,cold [--seconds S] [PROGRAM]
//!                                        with a distant database, with terabytes, and with a distant bucket
//!        bench cluster --only speed --before OLD_PROGRAM [PROGRAM]   beside a cluster of another build
//!        bench --fill DATA_DIR PROGRAM   writes batches of every kind into a directory, and measures nothing
//! ```
//!
//! The counts and the budget need Valgrind, and `cluster` needs what `conformance/back-ends/install` installs.
//!
//! PROGRAM, which may also be given as `--broker PROGRAM`, is any build of the broker. The default is the one that
//! `cargo build --release` has built. Directories are created in `TMPDIR`, which should be on a real disk.

#![expect(clippy::unwrap_used, reason = "a measurement that cannot go on has failed")]
#![expect(clippy::indexing_slicing, reason = "a measurement that finds less than it asked for has failed")]

mod abuse;
mod cluster;
mod compaction;
mod console;
mod costs;
mod counts;
mod figures;
mod fill;
mod growth;
mod isolation;
mod load;
mod noise;
mod paired;
mod recovery;
mod recovery_ids;
mod restart;
mod scale;
mod scrub;
mod security;
mod starts;
mod transactions;

use std::path::PathBuf;
use std::time::Duration;

use oncelog_test_support::{child, raw};

fn main() {
    let default = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/release/oncelog");
    let mut words: Vec<_> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    let data = (words.len() == 3 && words[0].as_os_str() == "--fill").then(|| words.remove(1));
    let mode = words.first().and_then(|word| word.to_str()).and_then(Mode::of);
    let (partitions, connections) = if matches!(mode, Some(Mode::Scale)) { (10_000, 5_000) } else { (100, 10_000) };
    let gigabytes = number(&mut words, "--gigabytes", 10.0);
    let fill = recovery::Fill {
        gigabytes,
        partitions: number(&mut words, "--partitions", partitions),
        transactional_percent: number(&mut words, "--transactional", 25),
    };
    let (rounds, seconds) = if matches!(mode, Some(Mode::Costs | Mode::Cluster)) { (2, 2.0) } else { (20, 75.0) };
    let seconds = if matches!(mode, Some(Mode::Compaction)) { 60.0 } else { seconds };
    let rounds = number(&mut words, "--rounds", rounds);
    let only = option::<String>(&mut words, "--only");
    let ids = number(&mut words, "--ids", 100_000);
    let time = Duration::from_secs_f64(number(&mut words, "--seconds", seconds));
    let connections = number(&mut words, "--connections", connections);
    let minutes = number(&mut words, "--minutes", 30);
    let groups = number(&mut words, "--groups", 1_000);
    let scale = scale::Scale { partitions: fill.partitions, groups, connections: connections as usize };
    let before = option::<PathBuf>(&mut words, "--before").map(|old| old.canonicalize().expect("the older program"));
    let program = option::<PathBuf>(&mut words, "--broker");
    let program = program.or_else(|| words.pop().filter(|word| word.to_str().and_then(Mode::of).is_none()));
    let program = program.unwrap_or_else(|| built().unwrap_or_else(|| PathBuf::from(default)));
    let program = program.canonicalize().unwrap_or_else(|error| panic!("{}: {error}", program.display()));
    if let Some(data) = data {
        return fill::fill(&program, &data);
    }
    figures::heading(&format!("{} {}", program.display(), figures::machine()));
    match mode {
        Some(Mode::Costs) => return costs::run(&costs::Plan { program: &program, rounds, time }, only.as_deref()),
        Some(Mode::Cluster) => {
            return cluster::run(
                &cluster::Plan { program: &program, before: before.as_deref(), rounds, time, gigabytes, minutes },
                only.as_deref(),
            );
        }
        Some(Mode::Budget) => return counts::check(&program),
        Some(Mode::Recovery) => return recovery::run(&program, fill),
        Some(Mode::RecoveryIds) => return recovery_ids::run(&program, ids),
        Some(Mode::Console) => return console::run(&program, rounds),
        Some(Mode::Security) => return security::run(&program, before.as_deref(), time),
        Some(Mode::Compaction) => return compaction::run(&program, gigabytes, time),
        Some(Mode::Growth) => return growth::run(&program, only.as_deref()),
        Some(Mode::Isolation) => return isolation::run(&program, before.as_deref(), rounds),
        Some(Mode::Scrub) => return scrub::run(&program, gigabytes, time),
        Some(Mode::Abuse) => return abuse::run(&program, connections, time),
        Some(Mode::Scale) => return scale::run(&program, scale, time),
        None => {}
    }
    starts::empty(&program);
    starts::with_partitions(&program, 1_000);
    transactions::visibility(&program);
    for producers in [1, 16] {
        transactions::rate(&program, producers);
    }
}

/// The benchmark to run instead of the quick default set.
#[derive(Debug, Clone, Copy)]
enum Mode {
    Costs,
    Budget,
    Cluster,
    Recovery,
    RecoveryIds,
    Console,
    Security,
    Abuse,
    Compaction,
    Scale,
    Scrub,
    Growth,
    Isolation,
}

impl Mode {
    fn of(word: &str) -> Option<Self> {
        match word {
            "costs" => Some(Self::Costs),
            "cluster" => Some(Self::Cluster),
            "budget" => Some(Self::Budget),
            "recovery" => Some(Self::Recovery),
            "recovery-ids" => Some(Self::RecoveryIds),
            "console" => Some(Self::Console),
            "security" => Some(Self::Security),
            "compaction" => Some(Self::Compaction),
            "growth" => Some(Self::Growth),
            "isolation" => Some(Self::Isolation),
            "scrub" => Some(Self::Scrub),
            "abuse" => Some(Self::Abuse),
            "scale" => Some(Self::Scale),
            _ => None,
        }
    }
}

/// Removes a numeric option from the arguments and returns its value, or `default`.
fn number<T: std::str::FromStr>(words: &mut Vec<PathBuf>, name: &str, default: T) -> T {
    option(words, name).unwrap_or(default)
}

fn option<T: std::str::FromStr>(words: &mut Vec<PathBuf>, name: &str) -> Option<T> {
    let at = words.iter().position(|word| word.as_os_str() == name)?;
    let value = words.get(at + 1).and_then(|word| word.to_str()?.parse().ok());
    words.drain(at..(at + 2).min(words.len()));
    Some(value.unwrap_or_else(|| panic!("{name} has no valid value")))
}

/// The broker that was built together with this program.
fn built() -> Option<PathBuf> {
    let program = std::env::current_exe().ok()?.parent()?.join("oncelog");
    program.exists().then_some(program)
}
