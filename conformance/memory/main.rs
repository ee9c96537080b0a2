//! Overloads a broker under small memory limits (see `load.rs`). The broker must stay up, keep all acknowledged records
//! and return no fatal error.
//!
//! usage: memory --broker PROGRAM [--sizes MIB,…] [--seconds N] [--without-docker]

#![expect(clippy::unwrap_used, reason = "a run that cannot go on has failed")]
#![expect(clippy::indexing_slicing, reason = "a run that finds less than it asked for has failed")]

mod host;
mod load;
mod readers;
mod writers;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use lexopt::Arg::{Long, Short, Value};
use lexopt::ValueExt;
use oncelog_test_support::{child, raw};

use host::Host;
use load::Figures;

struct Options {
    broker: PathBuf,
    sizes_mib: Vec<u64>,
    time: Duration,
    in_container: bool,
}

fn main() -> ExitCode {
    let options = match parse() {
        Ok(options) => options,
        Err(wrong) => {
            eprintln!("memory: {wrong}");
            return ExitCode::FAILURE;
        }
    };
    say(&Figures::heading());
    let mut code = ExitCode::SUCCESS;
    for mib in &options.sizes_mib {
        let host = Host::start(&options.broker, *mib, options.in_container);
        let figures = load::run(&host, options.time);
        let mut wrong = figures.wrong.clone();
        wrong.extend(host.end());
        say(&figures.line(*mib));
        for (what, count) in &figures.retried {
            say(&format!("tried again, {mib} MiB: {count} times after {what}"));
        }
        for wrong in wrong {
            say(&format!("WRONG, {mib} MiB: {wrong}"));
            code = ExitCode::FAILURE;
        }
    }
    code
}

fn parse() -> Result<Options, lexopt::Error> {
    let mut options = Options {
        broker: PathBuf::new(),
        sizes_mib: vec![64, 128, 256],
        time: Duration::from_secs(600),
        in_container: true,
    };
    let mut parser = lexopt::Parser::from_env();
    while let Some(arg) = parser.next()? {
        match arg {
            Long("broker") => options.broker = PathBuf::from(parser.value()?).canonicalize().unwrap(),
            Long("sizes") => {
                let list = parser.value()?.string()?;
                options.sizes_mib = list
                    .split(',')
                    .map(|mib| mib.parse().map_err(|_| list.clone().into()))
                    .collect::<Result<_, lexopt::Error>>()?;
            }
            Long("seconds") => options.time = Duration::from_secs(parser.value()?.parse()?),
            Long("without-docker") => options.in_container = false,
            Long(_) | Short(_) | Value(_) => return Err(arg.unexpected()),
        }
    }
    Ok(options)
}

/// Prints a line and flushes it.
fn say(line: &str) {
    writeln!(std::io::stdout().lock(), "{line}").unwrap();
}
