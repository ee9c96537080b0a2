//! Backs up a broker under transactional load, restores the backup and checks it. See `README.md`.
//!
//! usage: backups --broker PROGRAM [--rounds N] [--seconds S] [--writers N] [--megabytes N] [--target DIR]

#![expect(clippy::unwrap_used, reason = "a run that cannot go on has failed")]
#![expect(clippy::indexing_slicing, reason = "a run that finds less than it asked for has failed")]

mod check;
mod load;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lexopt::Arg::{Long, Short, Value};
use lexopt::ValueExt;
use oncelog_test_support::{child, raw};
use tempfile::TempDir;

use check::{Violations, check};
use child::{Server, quiet};
use load::{Answers, PARTITIONS, Stalls, TOPICS, Writer};
use raw::batch::Batch;

/// Segments of this size are full after a second or so.
const SETTINGS: &[&str] = &["topics.segment_bytes=1048576", "topics.retention_ms=-1", "storage.reserve_bytes=0"];

struct Options {
    broker: PathBuf,
    rounds: u32,
    /// How long the load runs without a backup, and as long again with one.
    length: Duration,
    writers: i32,
    /// The amount of extra data to copy.
    megabytes: usize,
    /// The directory for backups. By default they are stored beside the broker's data.
    target: Option<PathBuf>,
}

fn main() -> ExitCode {
    match parse() {
        Ok(options) => run(&options),
        Err(wrong) => {
            eprintln!("backups: {wrong}");
            ExitCode::FAILURE
        }
    }
}

fn parse() -> Result<Options, lexopt::Error> {
    let length = Duration::from_secs(2);
    let mut options = Options { broker: PathBuf::new(), rounds: 3, length, writers: 6, megabytes: 0, target: None };
    let mut words = lexopt::Parser::from_env();
    while let Some(word) = words.next()? {
        match word {
            Long("broker") => options.broker = words.value()?.into(),
            Long("rounds") => options.rounds = words.value()?.parse()?,
            Long("seconds") => {
                options.length = words.value()?.parse_with(|text| text.parse().map(Duration::from_secs_f64))?;
            }
            Long("writers") => options.writers = words.value()?.parse()?,
            Long("megabytes") => options.megabytes = words.value()?.parse()?,
            Long("target") => options.target = Some(words.value()?.into()),
            Short(_) | Long(_) | Value(_) => return Err(word.unexpected()),
        }
    }
    options.broker = options.broker.canonicalize().map_err(|error| error.to_string())?;
    Ok(options)
}

/// Runs each round on a new broker. Every second one is killed first, so that its logs are opened during the backup.
fn run(options: &Options) -> ExitCode {
    let (mut wrong, mut quiet_felt, mut stalls) = (Violations::default(), Vec::new(), Vec::new());
    for round in 1..=options.rounds {
        let (found, quietly, meanwhile) = play(options, round.is_multiple_of(2));
        eprintln!(
            "round {round:>3}  without a backup: silence {:>5.1} ms, wait {:>5.1} ms, {} answers; with one: {:>5.1} ms, {:>5.1} ms, {}",
            quietly.silence, quietly.wait, quietly.answers, meanwhile.silence, meanwhile.wait, meanwhile.answers
        );
        wrong = wrong.and(found);
        quiet_felt.push(quietly);
        stalls.push(meanwhile);
    }
    let said = writeln!(
        std::io::stdout(),
        "rounds {} torn {} lost {} aborted but shown {}; longest silence {} without a backup, {} with one; longest wait {} and {}",
        options.rounds,
        wrong.torn,
        wrong.lost,
        wrong.aborted,
        spread(&quiet_felt, |stalls| stalls.silence),
        spread(&stalls, |stalls| stalls.silence),
        spread(&quiet_felt, |stalls| stalls.wait),
        spread(&stalls, |stalls| stalls.wait),
    );
    if said.is_ok() && wrong.nothing() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Formats the median and the maximum over all rounds.
fn spread(all: &[Stalls], of: impl Fn(&Stalls) -> f64) -> String {
    let mut values: Vec<f64> = all.iter().map(of).collect();
    values.sort_by(f64::total_cmp);
    match values.as_slice() {
        [] => "-".to_owned(),
        some => format!("{:.1} ms ({:.1} at worst)", some[some.len() / 2], some[some.len() - 1]),
    }
}

fn play(options: &Options, killed: bool) -> (Violations, Stalls, Stalls) {
    let mut server = Server::of(&options.broker, SETTINGS);
    let mut client = server.connect();
    for topic in TOPICS {
        assert_eq!(client.create_topic(topic, PARTITIONS), 0, "{topic}");
    }
    // An active segment has to be copied on every file system.
    assert_eq!(client.create_topic_with("ballast", 1, &[("segment.bytes", "2000000000")]), 0);
    let mut ballast = Batch::plain(0);
    ballast.records = vec![(None, Some(vec![b'b'; 1_000_000]))];
    for _ in 0..options.megabytes {
        assert_eq!(client.produce("ballast", 0, None, &ballast).code, 0);
    }
    let writers: Vec<Writer> = (0..options.writers).map(Writer::new).collect();
    let (quietly, ()) = loaded(&server, &writers, || std::thread::sleep(options.length));
    if killed {
        server.kill();
        server.start_again();
    }
    let place = options.target.as_ref().map_or_else(TempDir::new, TempDir::new_in).unwrap();
    let backup = place.path().join("backup");
    let (stalls, before) = loaded(&server, &writers, || {
        std::thread::sleep(options.length / 4);
        let before: Vec<u32> = writers.iter().map(|writer| writer.answered.load(Ordering::Acquire)).collect();
        let admin = server.admin();
        say(options, &["backup", "--admin", &admin, &backup.display().to_string()]);
        std::thread::sleep(options.length * 3 / 4);
        before
    });
    let elsewhere = TempDir::new().unwrap();
    say(options, &["restore", &backup.display().to_string(), &elsewhere.path().join("data").display().to_string()]);
    let restored = Server::on(elsewhere, &options.broker, SETTINGS, &[]);
    let wrong = check(&restored, &writers, &before);
    // The broker that was backed up has lost nothing either.
    let last: Vec<u32> = writers.iter().map(|writer| writer.answered.load(Ordering::Acquire)).collect();
    (wrong.and(check(&server, &writers, &last)), quietly, stalls)
}

/// Runs the command, which must succeed.
fn say(options: &Options, words: &[&str]) {
    let said = child::run(quiet(&options.broker, Path::new("/")).args(words));
    assert_eq!(said.code, Some(0), "{words:?}: {}", said.stderr);
    eprint!("           {}", said.stdout.lines().next().unwrap_or_default());
    eprintln!();
}

/// Runs an action while all writers are working.
fn loaded<T>(server: &Server, writers: &[Writer], what: impl FnOnce() -> T) -> (Stalls, T) {
    let (stop, address) = (AtomicBool::new(false), server.address());
    std::thread::scope(|scope| {
        let stop = &stop;
        let working: Vec<_> = writers.iter().map(|writer| scope.spawn(move || writer.work(address, stop))).collect();
        let done = what();
        stop.store(true, Ordering::Relaxed);
        let answers: Vec<Answers> = working.into_iter().map(|writer| writer.join().unwrap()).collect();
        (Answers::stalls(&answers), done)
    })
}
