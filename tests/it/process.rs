//! Startup, kill, shutdown and restart of the broker as a separate process.

mod bad_starts;
pub(crate) mod copies;
mod idle;
mod missing_data_dir;
mod open_files;
mod replaced_program;
mod restarts;
mod run;
mod stop;
mod sync_failure;
mod takeovers;

use std::path::Path;
use std::process::Command;

pub(crate) use oncelog_test_support::child;

use child::Server;

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_oncelog");

/// The broker command without arguments.
pub(crate) fn oncelog(dir: &Path) -> Command {
    child::quiet(Path::new(PROGRAM), dir)
}

/// Starts a broker process on a new temporary directory.
pub(crate) fn serve(settings: &[&str]) -> Server {
    serve_among(settings, &[])
}

/// Like `serve`, with environment variables.
pub(crate) fn serve_among(settings: &[&str], variables: &[(&str, &str)]) -> Server {
    // Otherwise each broker computes and flushes 64 MiB.
    // With the console's default port taken, it would also search every process for the holder. A later setting wins.
    let settings = [&["storage.reserve_bytes=1048576", "console.bind=127.0.0.1:0"], settings].concat();
    Server::among(Path::new(PROGRAM), &settings, variables)
}
