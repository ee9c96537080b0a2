//! The scrub finds damage that no consumer has reached.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use oncelog_clock::Clock;

use crate::broker::TestBroker;
use crate::process::child::{eventually, page, series};
use crate::raw::batch::Batch;
use crate::raw::http::request;
use crate::topics::retention::START_MS;

const MINUTE_MS: u32 = 60_000;
const DAY_MS: u32 = 86_400_000;
const FINISHED: &str = "oncelog_scrub_finished_timestamp_seconds";
const SCRUBBED: &str = "oncelog_scrub_bytes_total";

pub(crate) fn flip_last_byte(path: &Path) {
    let (file, mut byte) = (File::options().read(true).write(true).open(path).unwrap(), [0]);
    let at = file.metadata().unwrap().len() - 1;
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[byte[0] ^ 1], at).unwrap();
}

#[expect(clippy::disallowed_methods, reason = "the test damages the broker's files")]
pub(crate) fn remove(path: &Path) {
    std::fs::remove_file(path).unwrap();
}

/// Starts a broker whose topic `t` has two partitions of four segments each.
fn filled() -> (TestBroker, Clock) {
    let clock = Clock::manual(START_MS);
    let broker = TestBroker::on(|_| {}, |parts| parts.clock = clock.clone());
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("t", 2, &[("internal.segment.bytes", "100"), ("retention.ms", "-1")]), 0);
    (0..8).for_each(|at| assert_eq!(client.produce("t", at % 2, None, &Batch::plain(1)).code, 0));
    (broker, clock)
}

fn restart(broker: &mut TestBroker, clock: &Clock) {
    broker.stop();
    broker.start_again(|parts| parts.clock = clock.clone());
}

fn segment(broker: &TestBroker, base: i64) -> PathBuf {
    broker.config().data_dir.join(format!("t-1/{base:020}.log"))
}

fn metric(broker: &TestBroker, name: &str) -> Option<f64> {
    series(&page(&broker.admin().to_string(), "/metrics").unwrap()).get(name).copied()
}

/// Moves the clock, and waits for the pass that is then due.
fn pass_after(broker: &TestBroker, clock: &Clock, ms: u32) {
    clock.advance(ms);
    let now = clock.now().wall_ms as f64 / 1000.0;
    eventually("the end of a pass", || (metric(broker, FINISHED) == Some(now)).then_some(()));
}

fn readiness(broker: &TestBroker) -> (u16, String) {
    let answer = request(broker.admin(), "GET /readyz", &["Host: localhost"], "");
    (answer.status, String::from_utf8(answer.bytes()).unwrap())
}

#[test]
fn a_pass_reads_unused_partitions_without_opening_them_and_its_schedule_survives_restarts() {
    let (mut broker, clock) = filled();
    let bytes = 8.0 * Batch::plain(1).bytes().len() as f64;
    restart(&mut broker, &clock);
    pass_after(&broker, &clock, 10 * MINUTE_MS);
    assert_eq!((metric(&broker, SCRUBBED), metric(&broker, "oncelog_log_segments")), (Some(bytes), Some(0.0)));
    let finished = metric(&broker, FINISHED);
    clock.advance(6 * DAY_MS);
    restart(&mut broker, &clock);
    eventually("the stored time", || (metric(&broker, FINISHED) == finished).then_some(()));
    clock.advance(10 * MINUTE_MS);
    pass_after(&broker, &clock, DAY_MS);
    assert_eq!((metric(&broker, SCRUBBED), readiness(&broker).0), (Some(bytes), 200));
}

#[test]
fn damage_is_named_and_stays_reported_after_a_restart() {
    let flip: fn(&Path) = flip_last_byte;
    for (harm, base, is_open) in
        [(flip, 0, true), (flip, 1, false), (flip, 3, true), (remove, 2, true), (remove, 1, false)]
    {
        let (mut broker, clock) = filled();
        if !is_open {
            restart(&mut broker, &clock);
        }
        let sound = broker.dir().path().join("sound");
        std::fs::copy(segment(&broker, base), &sound).unwrap();
        harm(&segment(&broker, base));
        pass_after(&broker, &clock, 10 * MINUTE_MS);
        let named = "oncelog_partition_damaged{partition=\"1\",topic=\"t\"}";
        let ((status, why), offline) = (readiness(&broker), metric(&broker, "oncelog_partitions_offline"));
        assert_eq!((status, offline, metric(&broker, named)), (503, Some(1.0), Some(1.0)), "{base}");
        assert!(why.contains("t-1/") && why.contains(".log"), "{why}");
        restart(&mut broker, &clock);
        assert_eq!(metric(&broker, named), Some(1.0), "{base}");

        broker.stop();
        std::fs::copy(&sound, segment(&broker, base)).unwrap();
        broker.start_again(|parts| parts.clock = clock.clone());
        eventually("the damage to be gone", || metric(&broker, named).is_none().then_some(()));
        pass_after(&broker, &clock, 8 * DAY_MS);
        assert_eq!((readiness(&broker).0, metric(&broker, named)), (200, None), "{base}");
    }
}
