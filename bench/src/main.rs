//! Measures the startup time, memory use and transaction speed of a broker process from a client on loopback.
//! It prints the results. Only `budget` asserts limits, and those are on counts. `--help` lists the benchmarks.

#![expect(clippy::unwrap_used, reason = "a measurement that cannot go on has failed")]
#![expect(clippy::indexing_slicing, reason = "a measurement that finds less than it asked for has failed")]

mod abuse;
mod audit;
mod cluster;
mod compaction;
mod console;
mod counts;
mod figures;
mod fill;
mod growth;
mod history;
mod isolation;
mod load;
mod noise;
mod only;
mod paired;
mod recovery;
mod recovery_ids;
mod restart;
mod scale;
mod scrub;
mod security;
mod starts;
mod stored_audits;
mod transactions;

use std::path::PathBuf;
use std::time::Duration;

use oncelog_test_support::{child, raw};

fn main() {
    let default = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/release/oncelog");
    let mut words: Vec<_> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    if words.iter().any(|word| matches!(word.to_str(), Some("-h" | "--help"))) {
        return figures::heading(include_str!("usage.txt").trim_end());
    }
    let data = (words.len() == 3 && words[0].as_os_str() == "--fill").then(|| words.remove(1));
    let mode = words.first().and_then(|word| word.to_str()).and_then(Mode::of);
    let (partitions, connections) = if matches!(mode, Some(Mode::Scale)) { (10_000, 5_000) } else { (100, 10_000) };
    let gigabytes = number(&mut words, "--gigabytes", 10.0);
    let fill = recovery::Fill {
        gigabytes,
        partitions: number(&mut words, "--partitions", partitions),
        transactional_percent: number(&mut words, "--transactional", 25),
    };
    let (rounds, seconds) = if matches!(mode, Some(Mode::Cluster)) { (2, 2.0) } else { (20, 75.0) };
    let seconds = if matches!(mode, Some(Mode::Compaction)) { 60.0 } else { seconds };
    let rounds = number(&mut words, "--rounds", rounds);
    let only = option::<String>(&mut words, "--only");
    let ids = number(&mut words, "--ids", 100_000);
    let time = Duration::from_secs_f64(number(&mut words, "--seconds", seconds));
    let connections = number(&mut words, "--connections", connections);
    let minutes = number(&mut words, "--minutes", 30);
    let transactions = number(&mut words, "--transactions", 100_000);
    let records = number(&mut words, "--records", 100);
    let groups = number(&mut words, "--groups", 1_000);
    let scale = scale::Scale { partitions: fill.partitions, groups, connections: connections as usize };
    let before = option::<PathBuf>(&mut words, "--before").map(|old| old.canonicalize().expect("the older program"));
    let program = option::<PathBuf>(&mut words, "--broker");
    let mut rest = words.into_iter().skip(usize::from(mode.is_some() || data.is_some())).peekable();
    let program = program.or_else(|| rest.next_if(|word| word.is_file()));
    if let Some(unknown) = rest.next() {
        panic!("{} is neither an option nor a program; see --help", unknown.display());
    }
    let program = program.unwrap_or_else(|| built().unwrap_or_else(|| PathBuf::from(default)));
    let program = program.canonicalize().unwrap_or_else(|error| panic!("{}: {error}", program.display()));
    if let Some(data) = data {
        return fill::fill(&program, &data);
    }
    figures::heading(&format!("{} {}", program.display(), figures::machine()));
    match mode {
        Some(Mode::Counts) => return counts::print(&program),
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
        Some(Mode::StoredAudits) => return stored_audits::run(&program),
        Some(Mode::Audit) => return audit::run(&program, transactions, records),
        Some(Mode::History) => return history::run(&program, time),
        Some(Mode::Scrub) => return scrub::run(&program, gigabytes, time),
        Some(Mode::Abuse) => return abuse::run(&program, connections, time),
        Some(Mode::Scale) => return scale::run(&program, scale, time),
        None => {}
    }
    starts::empty(&program);
    starts::with_partitions(&program, 1_000);
}

/// The benchmark to run instead of that of startup.
#[derive(Debug, Clone, Copy)]
enum Mode {
    Counts,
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
    History,
    Audit,
    StoredAudits,
    Isolation,
}

impl Mode {
    fn of(word: &str) -> Option<Self> {
        match word {
            "counts" => Some(Self::Counts),
            "cluster" => Some(Self::Cluster),
            "budget" => Some(Self::Budget),
            "recovery" => Some(Self::Recovery),
            "recovery-ids" => Some(Self::RecoveryIds),
            "console" => Some(Self::Console),
            "security" => Some(Self::Security),
            "compaction" => Some(Self::Compaction),
            "growth" => Some(Self::Growth),
            "isolation" => Some(Self::Isolation),
            "audit" => Some(Self::Audit),
            "stored-audits" => Some(Self::StoredAudits),
            "history" => Some(Self::History),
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
