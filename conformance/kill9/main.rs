//! Repeatedly kills the real broker while clients work through a faulty network. See `README.md`.
//!
//! usage: kill9 --broker PROGRAM --dir DIR [--fill] [--rounds N] [--seconds-a-round S] [--seed N] [--clients N]
//! [--transaction-version 1|2] [--group-protocol classic|consumer]

#![expect(clippy::unwrap_used, reason = "a run that cannot go on has failed")]
#![expect(clippy::indexing_slicing, reason = "a run that finds less than it asked for has failed")]

mod fault;
mod rounds;

use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lexopt::Arg::{Long, Short, Value};
use oncelog_test_support::dice::first_seed;
use oncelog_test_support::{child, raw};
use workload::{ballast, checker, clients, dice, history, process, proxy, readers, route};

use clients::{Mode, Run};
use history::{PRINTED, View};
use process::{Broker, Failed};
use proxy::Proxy;
use rounds::{Plan, Rounds};
use route::Route;

struct Options {
    broker: PathBuf,
    dir: PathBuf,
    can_fill: bool,
    rounds: u32,
    work: Duration,
    seed: u64,
    clients: usize,
    transaction_version: i16,
    group_protocol: String,
}

fn main() -> ExitCode {
    let options = match parse() {
        Ok(options) => options,
        Err(wrong) => {
            eprintln!("kill9: {wrong}");
            return ExitCode::FAILURE;
        }
    };
    match act(&options) {
        Ok(code) => code,
        Err(failed) => {
            eprintln!("kill9: {failed}");
            ExitCode::FAILURE
        }
    }
}

fn parse() -> Result<Options, lexopt::Error> {
    use lexopt::ValueExt;
    let mut options = Options {
        broker: PathBuf::new(),
        dir: PathBuf::new(),
        can_fill: false,
        rounds: 20,
        work: Duration::from_millis(2_000),
        seed: first_seed(),
        clients: 7,
        transaction_version: 1,
        group_protocol: "classic".to_owned(),
    };
    let mut words = lexopt::Parser::from_env();
    while let Some(word) = words.next()? {
        match word {
            Long("broker") => options.broker = words.value()?.into(),
            Long("dir") => options.dir = words.value()?.into(),
            Long("fill") => options.can_fill = true,
            Long("rounds") => options.rounds = words.value()?.parse()?,
            Long("seconds-a-round") => {
                options.work = words.value()?.parse_with(|text| text.parse().map(Duration::from_secs_f64))?;
            }
            Long("seed") => options.seed = words.value()?.parse()?,
            Long("clients") => options.clients = words.value()?.parse()?,
            Long("transaction-version") => options.transaction_version = words.value()?.parse()?,
            Long("group-protocol") => {
                let read = |text: &str| {
                    ["classic", "consumer"].contains(&text).then(|| text.to_owned()).ok_or("classic or consumer")
                };
                options.group_protocol = words.value()?.parse_with(read)?;
            }
            Short(_) | Long(_) | Value(_) => return Err(word.unexpected()),
        }
    }
    let there = |path: &Path| path.canonicalize().map_err(|error| format!("{}: {error}", path.display()));
    options.broker = there(&options.broker)?;
    options.dir = there(&options.dir)?;
    Ok(options)
}

fn act(options: &Options) -> Result<ExitCode, Failed> {
    let volume = options.dir.join("volume");
    let port = child::free_port();
    let broker = SocketAddr::from(([127, 0, 0, 1], port));
    let route = Route::to(&[broker]);
    let proxy = Proxy::start(options.seed, SocketAddr::from(([127, 0, 0, 1], child::free_port())), route.clone())
        .map_err(|error| Failed::new(&error.to_string()))?;
    let mut process =
        Broker::new(&options.broker, &volume, &options.dir, port, proxy.address(), options.transaction_version);
    let run = Run {
        group_protocol: options.group_protocol.clone(),
        offers_version_2: options.transaction_version >= 2,
        ..Run::new(options.seed, Mode::SingleNode, Route::to(&[proxy.address()]), route)
    };
    let plan = Plan {
        rounds: options.rounds,
        work: options.work,
        volume,
        can_fill: options.can_fill,
        clients: clients::names(options.clients),
    };
    eprintln!("seed {}, clients {}, in {}", options.seed, plan.clients.join(" "), options.dir.display());
    process.spawn();
    process.serves()?;
    clients::prepare(&mut raw::Client::connect(broker));
    Ok(play(&run, &plan, Rounds::new(&run, &plan, process)))
}

/// Runs all threads. After a failure the process exits without waiting for hung clients.
fn play(run: &Run, plan: &Plan, mut rounds: Rounds<'_>) -> ExitCode {
    let over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for (number, name) in (0..).zip(&plan.clients) {
            scope.spawn(move || clients::work(run, name, number));
        }
        let over = &over;
        for view in [View::Committed, View::Uncommitted] {
            scope.spawn(move || readers::consume(run, view, over));
        }
        scope.spawn(move || readers::poll(run, over));
        let driven = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| rounds.drive()));
        rounds.end();
        over.store(true, Ordering::Release);
        run.gate.close();
        let right = driven.is_ok_and(|done| report(run, plan, done));
        if !right {
            std::process::exit(1);
        }
    });
    ExitCode::SUCCESS
}

/// Prints the anomalies and the summary. Returns true if there are no anomalies.
fn report(run: &Run, plan: &Plan, done: u32) -> bool {
    eprintln!("deliveries to the share group: {}", run.queue.lock().deliveries);
    let history = run.history.lock();
    let (count, anomalies) = (history.count(), history.anomalies());
    for anomaly in anomalies.iter().take(PRINTED) {
        eprintln!("WRONG: {anomaly}");
    }
    if anomalies.len() > PRINTED {
        eprintln!("and {} more", anomalies.len() - PRINTED);
    }
    if !anomalies.is_empty() {
        eprintln!("seed {}, clients {}", run.seed, plan.clients.len());
    }
    eprintln!("refusals that raw clients met (code: times): {:?}", run.refusals.lock());
    if run.offers_version_2 {
        eprintln!("transactions ended with version 2: {}", run.version_2_ends.load(Ordering::Relaxed));
    }
    let said = writeln!(
        std::io::stdout(),
        "rounds {done} transactions {} committed {} aborted {} records {} anomalies {}",
        count.transactions,
        count.committed,
        count.aborted,
        count.records,
        anomalies.len()
    );
    said.is_ok() && anomalies.is_empty()
}
