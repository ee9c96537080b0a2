//! Integration tests whose client is librdkafka or kcat.
//!
//! They run `ONCELOG_BINARY`, or else the `oncelog` that Cargo has built with them.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![expect(clippy::indexing_slicing, reason = "a test that finds less than it asked for has failed")]

mod attempts;
mod consumers;
mod exactly_once;
mod kcat;
mod producers;

use std::path::PathBuf;

use oncelog_test_support::{child, raw};
use workload::librdkafka;

use child::Server;

/// Prevents rolling by age. A Fetch reads only one segment, and the test batches are older than the default age limit.
const ONE_SEGMENT: [(&str, &str); 1] = [("segment.ms", "9000000000000000")];

fn program() -> PathBuf {
    let program = match std::env::var_os("ONCELOG_BINARY") {
        Some(given) => PathBuf::from(given),
        // Cargo puts tests into `deps`, one folder below the programs.
        None => std::env::current_exe().unwrap().ancestors().nth(2).unwrap().join("oncelog"),
    };
    program.canonicalize().unwrap_or_else(|error| {
        panic!(
            "{}: {error}; run `cargo build --workspace`, or set ONCELOG_BINARY to the broker's absolute path",
            program.display()
        )
    })
}

/// Starts a broker process on a new temporary directory.
fn serve(settings: &[&str]) -> Server {
    // The raw client's batches have old timestamps.
    Server::of(&program(), &[settings, &["topics.retention_ms=-1"]].concat())
}

/// Runs a command in the broker's folder. It must succeed.
fn command(server: &Server, words: &[&str]) {
    let said = child::run(child::quiet(&program(), server.dir()).args(words));
    assert_eq!(said.code, Some(0), "{words:?}: {said:?}");
}
