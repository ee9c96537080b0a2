//! The broker, on a disk where some files fail while a switch is there: what a run of the alerts needs to see markers fail, and one
//! of stops to see the process start over. The switch is a file. It holds the text that is in the failing files' paths, which then
//! find no room; with `sync ` before it their next sync fails instead. Nothing of this is in the program that ships.
//!
//! usage: faulty SWITCH [the broker's own flags]

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use oncelog::cli;
use oncelog::config::{Config, Environment};
use oncelog::server::{self, Dependencies};
use oncelog::store::faults::{Fault, Faults, FaultyDisk, Operation, Rule};
use oncelog::telemetry;

/// How often it is looked whether the switch is there.
const LOOK: Duration = Duration::from_millis(50);

type Failure = Box<dyn std::error::Error>;

fn main() -> Result<(), Failure> {
    server::register_signals()?;
    let mut words = std::env::args_os().skip(1);
    let switch = PathBuf::from(words.next().ok_or("usage: faulty SWITCH [the broker's own flags]")?);
    let config = load(words)?;
    let _telemetry = telemetry::init(&config)?;
    let faults = Faults::default();
    let own = faults.clone();
    let mut parts = Dependencies::real(&config);
    parts.wrap_disk = Box::new(move |disk| Arc::new(FaultyDisk::new(disk, own)));
    tracing::info!(switch = %switch.display(), "fails as this file says");
    std::thread::spawn(move || follow(&switch, &faults));
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    Ok(runtime.block_on(server::serve(config, parts))?)
}

fn load(words: impl Iterator<Item = OsString>) -> Result<Config, Failure> {
    let (_, flags) = cli::parse(words)?;
    Ok(Config::load(&flags, &Environment::of_process())?.config)
}

/// Keeps the disk as the switch says, for ever.
fn follow(switch: &Path, faults: &Faults) {
    let mut failing = None;
    loop {
        // Written in one go or not there: an empty text would strike everything.
        let wanted = std::fs::read_to_string(switch).ok().filter(|path| !path.is_empty());
        if wanted != failing {
            faults.clear();
            if let Some(text) = &wanted {
                faults.add(match text.strip_prefix("sync ") {
                    Some(path) => Rule::once(Operation::Sync, path, Fault::Io),
                    None => Rule::always(Operation::Write, text, Fault::NoSpace),
                });
            }
            failing = wanted;
        }
        std::thread::sleep(LOOK);
    }
}
