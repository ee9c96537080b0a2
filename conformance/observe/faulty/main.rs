//! A test-only broker whose disk fails on demand, for the growth, observe, runbooks and stops suites.
//!
//! While the file SWITCH exists, writes fail with a full disk for all paths that contain its text. If the text starts
//! with `sync `, their next fsync fails instead. The text `heap` fails nothing, and has the allocator print its statistics.
//!
//! usage: faulty SWITCH [--data-dir DIR] [--set KEY=VALUE]...

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use lexopt::{Arg, Parser, ValueExt};
use oncelog_broker::telemetry;
use oncelog_config::{Config, ConfigFlags, Environment};
use oncelog_server::BrokerDependencies;
use oncelog_store::faults::{DiskFault, DiskFaultRule, DiskFaults, FaultyDisk, Operation};

/// The polling interval for the switch file.
const LOOK: Duration = Duration::from_millis(50);

type Failure = Box<dyn std::error::Error>;

// Unlike the shipped program, this one has glibc's allocator, which counts the bytes in use.
#[cfg(target_env = "gnu")]
#[expect(unsafe_code, reason = "the function is in C, takes no arguments, and locks what it reads")]
unsafe extern "C" {
    safe fn malloc_stats();
}

fn main() -> Result<(), Failure> {
    oncelog_server::register_signals()?;
    let mut words = std::env::args_os().skip(1);
    let switch = PathBuf::from(words.next().ok_or("usage: faulty SWITCH [--data-dir DIR] [--set KEY=VALUE]...")?);
    let config = load(words)?;
    let _telemetry = telemetry::init(&config)?;
    let faults = DiskFaults::default();
    let own = faults.clone();
    let mut parts = BrokerDependencies::real(&config);
    parts.wrap_disk = Box::new(move |disk| Arc::new(FaultyDisk::new(disk, own)));
    tracing::info!(switch = %switch.display(), "fails as this file says");
    std::thread::spawn(move || follow(&switch, &faults));
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    Ok(runtime.block_on(oncelog_server::serve(config, parts))?)
}

fn load(words: impl Iterator<Item = OsString>) -> Result<Config, Failure> {
    let (mut parser, mut flags) = (Parser::from_args(words), ConfigFlags::default());
    while let Some(flag) = parser.next()? {
        let setting = match flag {
            Arg::Long("data-dir") => format!("data_dir={}", parser.value()?.string()?),
            Arg::Long("set") => parser.value()?.string()?,
            Arg::Long(_) | Arg::Short(_) | Arg::Value(_) => return Err(flag.unexpected().into()),
        };
        let (key, value) = setting.split_once('=').ok_or("--set needs KEY=VALUE")?;
        flags.set.push((key.to_owned(), value.to_owned(), format!("--set {key}")));
    }
    Ok(Config::load(&flags, &Environment::of_process())?.config)
}

/// Applies the switch file to the disk, forever.
fn follow(switch: &Path, faults: &DiskFaults) {
    let mut failing = None;
    loop {
        // An empty file is ignored, because it would match every path.
        let wanted = std::fs::read_to_string(switch).ok().filter(|path| !path.is_empty());
        if wanted != failing {
            faults.clear();
            if wanted.as_deref() == Some("heap") {
                #[cfg(target_env = "gnu")]
                malloc_stats();
            } else if let Some(text) = &wanted {
                faults.add(match text.strip_prefix("sync ") {
                    Some(path) => DiskFaultRule::once(Operation::Sync, path, DiskFault::Io),
                    None => DiskFaultRule::always(Operation::Write, text, DiskFault::NoSpace),
                });
            }
            failing = wanted;
        }
        std::thread::sleep(LOOK);
    }
}
