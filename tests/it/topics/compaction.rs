//! End-to-end tests of log compaction.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::broker::TestBroker;
use crate::process::child::{eventually, page, series};
use crate::raw::Client;
use crate::raw::batch::{Batch, Codec, Pid};
use crate::raw::data::Isolation;
use crate::raw::http::request;
use crate::storage::backup::{on, step, well};
use crate::storage::verify::verify;
use crate::topics::retention::{by_hand, earliest, names};

const COMMITTED: Isolation = Isolation::ReadCommitted;
const ALL: Isolation = Isolation::ReadUncommitted;
const CHECK_MS: u32 = 15_000;
const COMPACT: (&str, &str) = ("cleanup.policy", "compact");
const SMALL: (&str, &str) = ("internal.segment.bytes", "400");
const EAGER: (&str, &str) = ("min.cleanable.dirty.ratio", "0");
/// With this, the cleaner also seals the active segment.
const SOON: (&str, &str) = ("max.compaction.lag.ms", "1");

/// Gives the batch one record for each text. The text is the value, and its part before `=` is the key.
fn keyed(mut batch: Batch, texts: &[&str]) -> Batch {
    let record = |text: &&str| {
        let (key, value) = text.split_once('=').unwrap();
        (Some(key.as_bytes().to_vec()), (!value.is_empty()).then(|| text.as_bytes().to_vec()))
    };
    batch.records = texts.iter().map(record).collect();
    batch
}

fn put(client: &mut Client, texts: &[&str]) {
    assert_eq!(client.produce("t", 0, None, &keyed(Batch::plain(1), texts)).code, 0);
}

fn write_txn(client: &mut Client, owner: Pid, sequence: i32, texts: &[&str], codec: Codec) {
    assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [0]);
    let batch = keyed(Batch::transactional(owner, sequence, 1), texts).compressed(codec);
    assert_eq!(client.produce("t", 0, Some("id"), &batch).code, 0);
}

fn metric(broker: &TestBroker, name: &str) -> f64 {
    series(&page(&broker.admin().to_string(), "/metrics").unwrap())[name]
}

fn eager_broker() -> TestBroker {
    TestBroker::with(|config| config.topics.compaction_check_interval_ms = 5)
}

fn wait_for(client: &mut Client, isolation: Isolation, wanted: &[&str]) {
    eventually(&format!("the topic holds {wanted:?}"), || (client.read_all("t", 0, isolation) == wanted).then_some(()));
}

#[test]
fn the_latest_committed_value_stays_and_a_tombstone_goes_after_its_time() {
    let (mut broker, clock) = by_hand();
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("t", 1, &[COMPACT, SOON, ("delete.retention.ms", "60000")]), 0);
    let owner = client.owner("id");
    write_txn(&mut client, owner, 0, &["a=1", "b=1", "c=1"], Codec::Zstd);
    client.end_txn_surely("id", owner, true);
    put(&mut client, &["a=2", "c="]);
    write_txn(&mut client, owner, 3, &["a=aborted", "b=aborted"], Codec::Lz4);
    client.end_txn_surely("id", owner, false);
    clock.advance(CHECK_MS);
    wait_for(&mut client, ALL, &["b=1", "a=2", ""]);
    let mut waited_ms = 0;
    eventually("the tombstone is gone", || {
        clock.advance(CHECK_MS);
        waited_ms += CHECK_MS;
        (client.read_all("t", 0, ALL) == ["b=1", "a=2"]).then_some(())
    });
    assert!(waited_ms > 60_000, "T-552: its time starts with a later pass, and it went after {waited_ms} ms");
    assert!(metric(&broker, "oncelog_compaction_removed_bytes_total") > 0.0);

    broker.crash();
    let checked = verify(&broker.config().data_dir, &[]);
    assert_eq!(checked.code, Some(0), "{}{}", checked.stdout, checked.stderr);
    broker.start_again(|parts| parts.clock = clock);
    let mut client = broker.connect();
    assert_eq!(client.read_from(("t", 0), 0, COMMITTED), [(1, "b=1".to_owned()), (4, "a=2".to_owned())]);
    write_txn(&mut client, owner, 5, &["d=1"], Codec::None);
    client.end_txn_surely("id", owner, true);
    assert_eq!(client.read_from(("t", 0), 5, COMMITTED), [(9, "d=1".to_owned())], "T-555, C-77");
}

#[test]
fn a_topic_that_becomes_compacted_keeps_its_keyless_records_and_is_found_unopened() {
    let mut broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(2)).code, 0);
    put(&mut client, &["a=1", "a=2"]);
    assert_eq!(client.set_topic("t", &[COMPACT, SOON]), 0);
    broker.stop();
    broker.reconfigure(|config| config.topics.compaction_check_interval_ms = 5);
    broker.start_again(|_| {});
    eventually("a pass", || (metric(&broker, "oncelog_compaction_passes_total") > 0.0).then_some(()));
    assert_eq!(broker.connect().read_all("t", 0, ALL), ["value-0", "value-1", "a=2"], "C-78");
    let shown =
        eventually("the console", || Some(broker.get("topics/t")).filter(|it| it["compaction"]["dirty_bytes"] == 0));
    assert!(shown["may_purge"] == false && shown["compaction"]["freed_bytes"].as_u64() > Some(0), "{shown}");
}

#[test]
fn an_open_transaction_holds_compaction_back() {
    let broker = eager_broker();
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("t", 1, &[COMPACT, EAGER, SOON]), 0);
    put(&mut client, &["a=1", "a=2"]);
    wait_for(&mut client, ALL, &["a=2"]);
    let owner = client.owner("id");
    write_txn(&mut client, owner, 0, &["a=3", "a=4"], Codec::None);
    eventually("a roll", || (names(&broker, "t-0", ".log").len() == 3).then_some(()));
    assert_eq!(client.read_all("t", 0, ALL), ["a=2", "a=3", "a=4"], "T-550, C-26");
    client.end_txn_surely("id", owner, true);
    wait_for(&mut client, ALL, &["a=4"]);
}

/// Reads the topic from its start again and again, and returns how often it got to the end.
fn read_until(broker: &TestBroker, over: &AtomicBool) -> usize {
    let (mut client, mut rounds) = (broker.connect(), 0);
    while !over.load(Ordering::Acquire) || rounds == 0 {
        let values = client.read_all("t", 0, COMMITTED);
        assert!(values.iter().all(|value| !value.contains("aborted")), "T-551: {values:?}");
        rounds += 1;
    }
    rounds
}

#[test]
fn readers_never_see_aborted_records_while_segments_are_swapped() {
    let broker = eager_broker();
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("t", 1, &[COMPACT, EAGER, SMALL, SOON, ("delete.retention.ms", "0")]), 0);
    let (over, owner, mut latest) = (AtomicBool::new(false), client.owner("id"), BTreeMap::new());
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| read_until(&broker, &over));
        for round in 0..80 {
            let commits = round % 3 == 0;
            let text = format!("k{}={}{round}", round % 7, if commits { "" } else { "aborted" });
            write_txn(&mut client, owner, round, &[&text], Codec::None);
            client.end_txn_surely("id", owner, commits);
            latest.extend(commits.then_some((round % 7, (round, text))));
        }
        over.store(true, Ordering::Release);
        assert!(reader.join().unwrap() > 0);
    });
    let in_order: BTreeMap<i32, String> = latest.into_values().collect();
    wait_for(&mut client, ALL, &in_order.values().map(String::as_str).collect::<Vec<_>>());
    assert!(!broker.is_broken());
}

#[test]
fn compaction_goes_along_with_retention_and_the_deletion_of_records_and_topics() {
    let mut broker = TestBroker::with(|config| {
        (config.topics.compaction_check_interval_ms, config.topics.retention_check_interval_ms) = (1, 2);
    });
    let mut client = broker.connect();
    let settings =
        [("cleanup.policy", "compact,delete"), EAGER, SMALL, ("retention.ms", "-1"), ("retention.bytes", "900")];
    for life in 0..4 {
        assert_eq!(client.create_topic_with("t", 1, &settings), 0);
        for round in 0..30 {
            put(&mut client, &["hot=1", &format!("k{round}={life}"), "hot=2"]);
            if round == 10 {
                assert_eq!(client.delete_records(1, "t", 0, 16).0, 0);
            }
        }
        eventually("retention", || (earliest(&mut client, "t", 0) > 16).then_some(()));
        assert_eq!(client.read_from(("t", 0), 88, ALL)[0], (88, format!("k29={life}")));
        assert_eq!(client.delete_topic("t"), 0);
    }
    assert_eq!(metric(&broker, "oncelog_compaction_failed_partitions"), 0.0);
    broker.stop();
    assert!(!broker.is_broken());
}

#[test]
fn no_segment_is_replaced_during_a_backup_and_a_compacted_log_is_restored() {
    let broker = eager_broker();
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("t", 1, &[COMPACT, EAGER, SOON]), 0);
    let (status, begun) = step(broker.admin(), "begin");
    assert_eq!(status, 200, "{begun}");
    put(&mut client, &["b=0"]);
    put(&mut client, &["a=1", "b=1", "a=2"]);
    eventually("a pass waits", || (metric(&broker, "oncelog_compaction_read_bytes_total") > 0.0).then_some(()));
    assert_eq!(client.read_all("t", 0, ALL), ["b=0", "a=1", "b=1", "a=2"]);
    assert_eq!(step(broker.admin(), &format!("end?backup={}", begun["backup"])).0, 200);
    wait_for(&mut client, ALL, &["b=1", "a=2"]);

    let (copy, restored) = (broker.dir().path().join("copy"), broker.dir().path().join("restored"));
    let text = |path: &std::path::Path| path.to_str().unwrap().to_owned();
    well(&["backup", "--admin", &broker.admin().to_string(), &text(&copy)]);
    well(&["restore", &text(&copy), &text(&restored)]);
    assert_eq!(verify(&restored, &[]).code, Some(0));
    assert_eq!(on(&restored).connect().read_all("t", 0, ALL), ["b=1", "a=2"]);
}

#[test]
fn a_damaged_segment_is_reported_and_the_partition_is_still_served() {
    let (broker, clock) = by_hand();
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("t", 1, &[COMPACT, SOON]), 0);
    put(&mut client, &["a=1", "a=2"]);
    let path = broker.config().data_dir.join("t-0").join(&names(&broker, "t-0", ".log")[0]);
    let file = std::fs::OpenOptions::new().write(true).open(path).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, b"?", 70).unwrap();
    clock.advance(CHECK_MS);
    eventually("the failure", || (metric(&broker, "oncelog_compaction_failed_partitions") == 1.0).then_some(()));
    put(&mut client, &["a=3"]);
    assert_eq!(client.read_from(("t", 0), 2, ALL), [(2, "a=3".to_owned())]);
    assert!(!broker.is_broken());
}

#[test]
fn the_console_pages_across_gaps_in_both_directions() {
    let (broker, clock) = by_hand();
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("t", 1, &[COMPACT, SOON]), 0);
    put(&mut client, &["first=1"]);
    (0..6).for_each(|_| put(&mut client, &["a=1"; 2000]));
    put(&mut client, &["a=2", "last=1"]);
    clock.advance(CHECK_MS);
    eventually("a pass", || (metric(&broker, "oncelog_compaction_passes_total") > 0.0).then_some(()));
    for (from, wanted) in [("oldest", [0, 12_001, 12_002]), ("newest", [12_002, 12_001, 0])] {
        let (mut next, mut offsets) = (Some(from.to_owned()), Vec::new());
        while let Some(from) = next {
            let line = format!("GET /v1/topics/t/records?from={from}");
            let page = request(broker.running().console.unwrap(), &line, &["Host: localhost:1"], "").json();
            offsets.extend(page["items"].as_array().unwrap().iter().map(|item| item["offset"].as_i64().unwrap()));
            next = page["next"].as_str().map(str::to_owned);
        }
        assert_eq!(offsets, wanted);
    }
}

#[test]
fn a_fetch_skips_segments_that_have_no_records_left() {
    let (broker, clock) = by_hand();
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("t", 1, &[COMPACT, SMALL]), 0);
    let text = format!("a={}", "x".repeat(250));
    (0..14).for_each(|_| put(&mut client, &[&text]));
    clock.advance(CHECK_MS);
    eventually("a pass", || (metric(&broker, "oncelog_compaction_passes_total") > 0.0).then_some(()));
    assert_eq!(names(&broker, "t-0", ".log").len(), 14);
    assert_eq!(client.fetch("t", 0, 0, COMMITTED).shown(COMMITTED), [(12, text)]);
}
