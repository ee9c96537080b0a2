//! What a broker without clients takes.

use super::child::{Server, eventually};
use super::{serve, serve_among};
use crate::raw::batch::Batch;

const REQUEST_BYTES: usize = 16 << 20;
/// Freed memory that is used again stays. How much that is depends on timing, but it is far less than the request.
const SLACK_KIB: u64 = 6 << 10;

fn anonymous_kib(server: &Server) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid())).unwrap();
    let line = status.lines().find(|line| line.starts_with("RssAnon:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

#[test]
fn an_idle_broker_returns_the_memory_that_its_last_request_has_freed() {
    // With less memory, the allocator returns it at once in any case.
    let settings = ["memory.limit_bytes=4294967296", "topics.max_message_bytes=20000000", "storage.reserve_bytes=0"];
    let (idle, eager) = (serve(&settings), serve_among(&settings, &[("MIMALLOC_PURGE_DELAY", "0")]));
    let batch = Batch::plain(1).values(&"x".repeat(REQUEST_BYTES), 1);
    for server in [&eager, &idle] {
        let mut client = server.connect();
        assert_eq!(client.create_topic("t", 1), 0);
        assert_eq!(client.produce("t", 0, None, &batch).code, 0);
    }
    eventually("as little memory as a broker that returns it at once", || {
        (anonymous_kib(&idle) <= anonymous_kib(&eager) + SLACK_KIB).then_some(())
    });
}
