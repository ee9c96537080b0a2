//! Broker processes in cluster mode, on PostgreSQL and SeaweedFS. See `conformance/cluster/README.md`.
//!
//! Each scenario has a thread, a database and a prefix in the bucket. It fails by panicking.

#![expect(clippy::unwrap_used, reason = "a run that cannot go on has failed")]
#![expect(clippy::indexing_slicing, reason = "a run that finds less than it asked for has failed")]

mod brokers;
mod bucket;
mod database;
mod fixture;
mod followers;
mod half_dead;
mod link;
mod load;
mod moving;
mod network;
mod node;
mod partitions;
mod records;
mod renewal;
mod restore;
mod rolling;
mod settings;
mod three;

use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use lexopt::Arg::{Long, Short, Value};
use oncelog_test_support::dice::first_seed;
use oncelog_test_support::servers::{Servers, Standby};
use oncelog_test_support::{child, raw};
use parking_lot::Mutex;
use workload::{ballast, checker, clients, dice, history, librdkafka, process, proxy, readers, route};

use child::{Wait, now};
use fixture::Cluster;

/// For anything that a scenario waits for. It only finds hangs, so it allows for an unoptimized broker on a busy machine.
const WAIT: Wait = Wait::new(Duration::from_secs(180), Duration::from_millis(40));
/// More would use up the ports that one process may take.
const MOST_JOBS: usize = 12;

type Scenario = (&'static str, fn(&mut Cluster<'_>));

const ROUNDS: &[Scenario] = &[
    ("lost-disk", brokers::lost_disk),
    ("take-over", brokers::take_over),
    ("pause", brokers::pause),
    ("partitions", partitions::rounds),
];

/// The long ones stand first, so that the others run beside them.
const FAILURES: &[Scenario] = &[
    ("bucket-away", bucket::away),
    ("old-release", rolling::from_format_1),
    ("format-2-release", rolling::from_format_2),
    ("latest-release", rolling::from_latest_release),
    ("mixed-settings", rolling::mixed_settings),
    ("old-primary-runs-on", half_dead::old_primary_runs_on),
    ("renewed-secrets", renewal::renewed_secrets),
    ("old-primary-returns", half_dead::old_primary_returns),
    ("leader-without-bucket", half_dead::leader_without_bucket),
    ("unreachable-tunnel", followers::unreachable_tunnel),
    ("silent-database", database::silent),
    ("lost-answers", database::lost_answers),
    ("wrong-settings", settings::wrong),
    ("wrong-string", renewal::wrong_string),
    ("database-restart", database::restart),
    ("promoted-standby", database::promoted_standby),
    ("promoted-while-stopped", database::promoted_while_stopped),
    ("loss-repaired", database::loss_repaired),
    ("loss-halted", restore::loss_halted),
    ("journal-limit", bucket::journal_limit),
    ("take-over-without-bucket", bucket::take_over_without),
    ("lost-object", bucket::lost_object),
    ("cut-off", database::cut_off),
    ("request-in-flight", database::request_in_flight),
    ("read-only-database", database::read_only),
    ("full-database", database::full),
    ("held-table", database::held_table),
    ("hidden-timeline", database::hidden_timeline),
    ("shared-prefix", restore::shared_prefix),
    ("promoted-while-vacant", database::promoted_while_vacant),
    ("dropped-database", restore::dropped),
    ("empty-database", restore::empty),
    ("old-database", restore::old),
    ("moved-database", restore::moved),
    ("in-and-out", moving::in_and_out),
    ("long-log", brokers::long_log),
    ("silent-leader", brokers::silent_leader),
    ("warm-follower", followers::warm),
    ("changed-password", followers::changed_password),
    ("cold-follower", brokers::cold_follower),
    ("failing-cache", brokers::failing_cache),
    ("full-cache", brokers::full_cache),
    ("one-node-id", brokers::one_node_id),
    ("secrets", settings::secrets),
    ("log-level", followers::log_level),
];

/// A short run without names plays this third of the failures. They cover the database, the bucket, followers, restores
/// and moves, with two brokers and with three.
const SAMPLE: [&str; 13] = [
    "bucket-away",
    "old-primary-returns",
    "lost-answers",
    "loss-repaired",
    "loss-halted",
    "journal-limit",
    "lost-object",
    "cut-off",
    "dropped-database",
    "in-and-out",
    "warm-follower",
    "changed-password",
    "secrets",
];

/// A short run plays these only if they are named, because they take minutes.
const SLOW: [&str; 7] = [
    "partitions",
    "renewed-secrets",
    "old-release",
    "format-2-release",
    "latest-release",
    "mixed-settings",
    "old-primary-runs-on",
];

struct Options {
    broker: PathBuf,
    dir: PathBuf,
    /// A file system that a scenario may fill.
    small_volume: Option<PathBuf>,
    /// The releases from which the cluster is upgraded: one that writes format 1, one that writes format 2, and the latest.
    old_release: Option<PathBuf>,
    format_2_release: Option<PathBuf>,
    latest_release: Option<PathBuf>,
    /// What is missing for network namespaces, if anything.
    no_namespaces: Option<String>,
    is_short: bool,
    rounds: Option<u32>,
    seed: u64,
    /// How many failures are played at a time, beside the rounds.
    jobs: usize,
    names: Vec<String>,
}

fn parse() -> Result<Options, lexopt::Error> {
    use lexopt::ValueExt;
    let mut options = Options {
        broker: PathBuf::new(),
        dir: PathBuf::new(),
        small_volume: None,
        old_release: None,
        format_2_release: None,
        latest_release: None,
        no_namespaces: None,
        is_short: false,
        rounds: None,
        seed: first_seed(),
        jobs: 4,
        names: Vec::new(),
    };
    let known: Vec<_> = ROUNDS.iter().chain(FAILURES).map(|(name, _)| *name).chain(["rounds", "failures"]).collect();
    let mut words = lexopt::Parser::from_env();
    while let Some(word) = words.next()? {
        match word {
            Long("broker") => options.broker = words.value()?.into(),
            Long("dir") => options.dir = words.value()?.into(),
            Long("small-volume") => options.small_volume = Some(words.value()?.into()),
            Long("before") => options.old_release = Some(words.value()?.into()),
            Long("format-2") => options.format_2_release = Some(words.value()?.into()),
            Long("latest") => options.latest_release = Some(words.value()?.into()),
            Long("no-namespaces") => options.no_namespaces = Some(words.value()?.string()?),
            Long("short") => options.is_short = true,
            Long("rounds") => options.rounds = Some(words.value()?.parse()?),
            Long("seed") => options.seed = words.value()?.parse()?,
            Long("jobs") => options.jobs = words.value()?.parse::<std::num::NonZeroUsize>()?.get().min(MOST_JOBS),
            Value(name) if known.iter().any(|known| name == *known) => options.names.push(name.string()?),
            Value(name) => return Err(format!("{name:?} is none of: {}", known.join(" ")).into()),
            Short(_) | Long(_) => return Err(word.unexpected()),
        }
    }
    options.broker = options.broker.canonicalize().map_err(|error| format!("--broker: {error}"))?;
    options.dir = options.dir.canonicalize().map_err(|error| format!("--dir: {error}"))?;
    match options.names.iter().find_map(|name| Some((name, options.obstacle(name)?))) {
        Some((name, why)) => Err(format!("{name} cannot be played, because {why}").into()),
        None => Ok(options),
    }
}

impl Options {
    /// Why a scenario cannot be played.
    fn obstacle(&self, name: &str) -> Option<&str> {
        match name {
            "full-cache" if self.small_volume.is_none() => Some("only root may mount a small volume"),
            "old-release" if self.old_release.is_none() => Some("--before names no earlier release"),
            "format-2-release" if self.format_2_release.is_none() => Some("--format-2 names no earlier release"),
            "latest-release" if self.latest_release.is_none() => Some("--latest names no earlier release"),
            "partitions" => self.no_namespaces.as_deref(),
            _ => None,
        }
    }

    fn chosen(&self, group: &str, scenarios: &[Scenario]) -> Vec<Scenario> {
        let is_named = |name: &str| self.names.iter().any(|it| it == name);
        let is_default = |name| !self.is_short || group == "rounds" || SAMPLE.contains(&name);
        let is_chosen = |name| if self.names.is_empty() { is_default(name) } else { is_named(name) || is_named(group) };
        let can_run = |name| {
            let is_too_slow = self.is_short && SLOW.contains(&name) && !is_named(name);
            let why = if is_too_slow { Some("a short run plays it only by name") } else { self.obstacle(name) };
            why.inspect(|why| eprintln!("skipped: {name}, because {why}")).is_none()
        };
        scenarios.iter().copied().filter(|(name, _)| is_chosen(*name) && can_run(*name)).collect()
    }
}

fn main() -> ExitCode {
    let options = match parse() {
        Ok(options) => options,
        Err(wrong) => {
            eprintln!("cluster: {wrong}");
            return ExitCode::from(2);
        }
    };
    eprintln!("seed {}, in {}", options.seed, options.dir.display());
    let (rounds, failures) = (options.chosen("rounds", ROUNDS), options.chosen("failures", FAILURES));
    let (servers, waiting, failed) =
        (Servers::start(Standby::Synchronous), Mutex::new(failures.iter()), Mutex::default());
    let next = || waiting.lock().next();
    let play = |scenario: &Scenario| play(&options, &servers, *scenario, &failed);
    std::thread::scope(|scope| {
        for scenario in &rounds {
            scope.spawn(move || play(scenario));
        }
        for _ in 0..options.jobs {
            scope.spawn(|| std::iter::from_fn(next).for_each(play));
        }
    });
    let (count, failed) = (rounds.len() + failures.len(), failed.into_inner());
    let said = writeln!(
        std::io::stdout(),
        "seed {} scenarios {count} failed {} {}",
        options.seed,
        failed.len(),
        failed.join(" ")
    );
    if said.is_ok() && failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// The thread has the scenario's name, which a panic prints.
fn play(options: &Options, servers: &Servers, (name, scenario): Scenario, failed: &Mutex<Vec<&'static str>>) {
    let began = now();
    let played = || catch_unwind(AssertUnwindSafe(|| scenario(&mut Cluster::new(options, servers, name)))).is_ok();
    let has_passed = std::thread::scope(|scope| {
        std::thread::Builder::new().name(name.to_owned()).spawn_scoped(scope, played).unwrap().join().unwrap()
    });
    eprintln!("{} {name} ({:.0} s)", if has_passed { "ok" } else { "FAILED" }, began.elapsed().as_secs_f32());
    failed.lock().extend((!has_passed).then_some(name));
}

/// Polls until the condition holds.
#[track_caller]
fn wait(what: &str, holds: impl FnMut() -> bool) {
    WAIT.until(what, holds);
}

/// Repeats a check for as long as a fault is to last.
fn throughout(time: Duration, mut check: impl FnMut()) {
    let began = now();
    while began.elapsed() < time {
        check();
        std::thread::sleep(Duration::from_millis(200));
    }
}
