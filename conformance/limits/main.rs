//! Sends the worst legal requests of every API to a broker that has 64 MiB. `table.rs` has a row for each API.
//!
//! usage: limits --broker PROGRAM [--benchmark] [API...]

#![expect(clippy::unwrap_used, reason = "a run that cannot go on has failed")]
#![expect(clippy::indexing_slicing, reason = "a run that finds less than it asked for has failed")]

mod host;
mod loads;
mod shapes;
mod table;

use std::io::{ErrorKind, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use lexopt::Arg::{Long, Short, Value};
use lexopt::ValueExt;
use oncelog_test_support::{child, raw};
use oncelog_wire::Api;

use host::{Figures, Host};
use loads::Load;

const LONGEST_WAIT: Duration = Duration::from_millis(250);
/// How many clients send the same request at once.
const CROWD: usize = 12;

fn main() -> Result<ExitCode, lexopt::Error> {
    let (mut broker, mut is_benchmark, mut apis) = (PathBuf::new(), false, Vec::new());
    let mut parser = lexopt::Parser::from_env();
    while let Some(arg) = parser.next()? {
        match arg {
            Long("broker") => broker = PathBuf::from(parser.value()?).canonicalize().unwrap(),
            Long("benchmark") => is_benchmark = true,
            Value(name) => {
                apis.push(name.parse_with(|name| Api::ALL.iter().find(|api| api.name() == name).ok_or("no such API"))?)
            }
            Long(_) | Short(_) => return Err(arg.unexpected()),
        }
    }
    say("| API | state | peak MiB | after a restart | longest commit, ms | during |\n|---|---|---:|---:|---:|---|");
    let (mut rows, mut failed) = (0, 0);
    for api in Api::ALL.iter().filter(|api| apis.is_empty() || apis.contains(api)) {
        for loads in table::row(*api).states {
            let state = loads.iter().map(|load| format!("{load:?}")).collect::<Vec<_>>().join(", ");
            let played = catch_unwind(AssertUnwindSafe(|| play(&broker, *api, loads)));
            let is_right = played.as_ref().is_ok_and(|(figures, _)| !is_benchmark || figures.longest.0 <= LONGEST_WAIT);
            let figures = played.map_or(String::new(), |(Figures { peak_kib, longest: (wait, phase) }, again_kib)| {
                format!("{} | {} | {} | {phase} ", peak_kib >> 10, again_kib >> 10, wait.as_millis())
            });
            say(&format!("| {api} | {state} | {figures}|{}", if is_right { "" } else { " FAILED" }));
            (rows, failed) = (rows + 1, failed + usize::from(!is_right));
        }
    }
    say(&format!("rows {rows} failed {failed}"));
    Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Fills a new broker, sends the API's requests, and restarts it. Also returns the peak memory of the new process.
fn play(program: &Path, api: Api, loads: &[Load]) -> (Figures, u64) {
    let mut host = Host::start(program);
    let figures = host.watching(|host| {
        for load in loads {
            host.enter(format!("{load:?}"));
            load.run(host);
        }
        for (name, frame) in shapes::worst(api, &host.topic_ids()) {
            host.enter(name);
            send(host, &frame);
        }
    });
    host.restart();
    (figures, host.watching(|_| {}).peak_kib)
}

/// Sends a frame from a client that reads the response, and then from many that do not.
fn send(host: &Host, frame: &[u8]) {
    let (mut client, began) = (host.connect(), child::now());
    client.send_bytes(frame);
    let response = match client.try_receive_frame() {
        Ok(response) => response.len(),
        Err(error) => return assert_ne!(error.kind(), ErrorKind::WouldBlock, "the broker does not respond"),
    };
    if frame.len() + response > 32 << 10 {
        let (crowd, time) =
            ((0..CROWD).map(|_| host.connect()).collect::<Vec<_>>(), began.elapsed().min(LONGEST_WAIT) * 3);
        std::thread::scope(|scope| {
            for mut client in crowd {
                scope.spawn(move || client.send_and_ignore(frame, time));
            }
        });
    }
}

fn say(line: &str) {
    writeln!(std::io::stdout().lock(), "{line}").unwrap();
}
