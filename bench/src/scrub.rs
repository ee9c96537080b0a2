//! Measures what the scrub costs transactions at its default rate.

use std::path::Path;
use std::time::Duration;

use crate::child::{Server, now};
use crate::figures::{figure, heading, mib};
use crate::paired::under_load;
use crate::raw::batch::Batch;

const TOPIC: &str = "archive";
const PRODUCERS: i32 = 16;
const SCRUBBED: &str = "oncelog_scrub_bytes_total";

/// Compares a broker that scrubs with one that does not, until it has read `gigabytes` or `time` is over.
pub(crate) fn run(program: &Path, gigabytes: f64, time: Duration) {
    heading(&format!("a scrub over {gigabytes} GB; {PRODUCERS} producers beside it"));
    let mut server = Server::of(program, &["storage.scrub_interval_ms=1"]);
    let control = Server::of(program, &["storage.scrub_interval_ms=0"]);
    let mut client = server.connect();
    assert_eq!(client.create_topic_with(TOPIC, 1, &[("retention.ms", "-1")]), 0, "CreateTopics");
    let batch = Batch { records: vec![(None, Some(vec![b'v'; 1024])); 500], ..Batch::plain(1) }.bytes();
    let mut bytes = 0.0;
    while bytes < gigabytes * 1e9 {
        assert_eq!(client.produce_bytes(TOPIC, 0, None, batch.clone()).code, 0, "Produce");
        bytes += batch.len() as f64;
    }
    // A pass ends where the log did when it began.
    assert!(server.terminate().success());
    server.start_again();
    under_load(&server, &control, PRODUCERS, |pair| {
        let scrubbed = || server.metrics().unwrap()[SCRUBBED];
        let (before, began) = (scrubbed(), now());
        let rounds = pair.rounds(|| scrubbed() >= bytes || began.elapsed() >= time);
        #[expect(clippy::cast_possible_truncation, reason = "the counter holds whole bytes")]
        let read = (scrubbed() - before) as u64;
        figure("transactions a second, against the other broker", &rounds.summary());
        figure("verified meanwhile", &format!("{} in {} s", mib(read), rounds.subject_time().as_secs()));
    });
}
