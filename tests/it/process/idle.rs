//! What a broker without clients takes.

use super::child::{Server, eventually};
use super::{serve, serve_among};

/// Freed memory that is used again stays, which is about half of this. Startup frees about 1,400 KiB.
const SLACK_KIB: u64 = 900;

fn anonymous_kib(server: &Server) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid())).unwrap();
    let line = status.lines().find(|line| line.starts_with("RssAnon:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

#[test]
fn an_idle_broker_returns_the_memory_that_startup_has_freed() {
    // With less memory, the allocator returns it at once in any case.
    let settings = ["memory.limit_bytes=4294967296"];
    let (idle, eager) = (serve(&settings), serve_among(&settings, &[("MIMALLOC_PURGE_DELAY", "0")]));
    // Startup is over when the reserve is written.
    for server in [&idle, &eager] {
        eventually("the end of startup", || server.log().contains("disk space reserved").then_some(()));
    }
    eventually("as little memory as a broker that returns it at once", || {
        (anonymous_kib(&idle) <= anonymous_kib(&eager) + SLACK_KIB).then_some(())
    });
}
