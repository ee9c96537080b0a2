//! Damage that anything has found is reported across restarts and take-overs, until it is gone.

#![expect(clippy::disallowed_methods, reason = "the tests damage files")]

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::PathBuf;
use std::sync::Arc;

use oncelog_store::faults::{DiskFault, DiskFaultRule, DiskFaults, FaultyDisk, Operation};
use oncelog_test_support::child::side_by_side;
use oncelog_test_support::error_codes::KAFKA_STORAGE_ERROR;

use crate::broker::TestBroker;
use crate::cluster::{self, evict, large};
use crate::commands::produce_consume::start;
use crate::process::child::{eventually, output_of, page, series};
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::ReadCommitted;
use crate::raw::http::request;
use crate::storage::backup::{said, text, well};
use crate::storage::scrub::flip_last_byte;

const NOBODY: u32 = 65_534;
const FIRST_MS: i64 = 1_700_000_000_000;
/// The offset of the batch that the tests damage, which is a segment of its own.
const HARMED: i64 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Finder {
    Fetch,
    SearchByTime,
    Console,
    Compaction,
    Opening,
}

/// Starts a broker whose topic `t` has two partitions of five segments, all below their recovery points.
fn filled() -> TestBroker {
    let mut broker = TestBroker::with(|config| config.topics.compaction_check_interval_ms = 5);
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("t", 2, &[("internal.segment.bytes", "100"), ("retention.ms", "-1")]), 0);
    for offset in 0..5 {
        let records = vec![(Some(format!("key {offset}").into_bytes()), Some(b"value".to_vec()))];
        let batch = Batch { records, timestamp: FIRST_MS + offset, ..Batch::plain(1) };
        (0..2).for_each(|part| assert_eq!(client.produce("t", part, None, &batch).code, 0));
    }
    broker.stop();
    broker.start_again(|_| {});
    broker
}

fn segment(broker: &TestBroker, part: i32) -> PathBuf {
    broker.config().data_dir.join(format!("t-{part}/{HARMED:020}.log"))
}

/// Returns the partitions of `t` that the metrics name, after checking that the readiness agrees.
pub(crate) fn reported(broker: &TestBroker) -> Vec<i32> {
    let damaged = || {
        let all = series(&page(&broker.admin().to_string(), "/metrics").unwrap());
        let is_named =
            |part: &i32| all.contains_key(&format!("oncelog_partition_damaged{{partition=\"{part}\",topic=\"t\"}}"));
        (0..2).filter(is_named).collect::<Vec<i32>>()
    };
    eventually("the readiness to agree with the metrics", || {
        let parts = damaged();
        let status = request(broker.admin(), "GET /readyz", &["Host: localhost"], "").status;
        (status == if parts.is_empty() { 200 } else { 503 }).then_some(parts)
    })
}

fn await_reported(broker: &TestBroker, parts: &[i32]) {
    eventually(&format!("damage in {parts:?}"), || (reported(broker) == parts).then_some(()));
}

fn console(broker: &TestBroker, path: &str) -> serde_json::Value {
    request(broker.running().console.unwrap(), &format!("GET /v1/{path}"), &["Host: localhost:1"], "").json()
}

/// Damages both partitions, and has the damage found.
fn harm(broker: &TestBroker, finder: Finder) {
    let mut client = broker.connect();
    for part in 0..2 {
        if finder == Finder::Opening {
            fs::remove_file(segment(broker, part)).unwrap();
        } else {
            flip_last_byte(&segment(broker, part));
        }
    }
    for part in 0..2 {
        match finder {
            Finder::Fetch | Finder::Opening => {
                assert_eq!(client.fetch("t", part, HARMED, ReadCommitted).code, KAFKA_STORAGE_ERROR);
            }
            Finder::SearchByTime => {
                assert_eq!(client.list_offsets("t", part, FIRST_MS + HARMED, ReadCommitted).0, KAFKA_STORAGE_ERROR);
            }
            Finder::Console => drop(console(broker, "topics/t/records?from=oldest")),
            Finder::Compaction => assert_eq!(client.set_topic("t", &[("cleanup.policy", "compact")]), 0),
        }
    }
    await_reported(broker, &[0, 1]);
}

#[test]
fn whatever_has_found_it_the_next_start_reports_it_until_the_file_is_put_back() {
    for finder in [Finder::Fetch, Finder::SearchByTime, Finder::Console, Finder::Compaction, Finder::Opening] {
        println!("{finder:?}");
        let mut broker = filled();
        let sound = fs::read(segment(&broker, 1)).unwrap();
        harm(&broker, finder);
        // Only a client's read waits until its finding is stored.
        match finder {
            Finder::Fetch | Finder::SearchByTime | Finder::Console => broker.crash(),
            Finder::Compaction | Finder::Opening => broker.stop(),
        }
        broker.reconfigure(|config| config.topics.compaction_check_interval_ms = 3_600_000);
        broker.start_again(|_| {});
        assert_eq!(reported(&broker), [0, 1]);
        assert_eq!(console(&broker, "topics/t")["damaged"], 2);

        broker.stop();
        fs::write(segment(&broker, 1), sound).unwrap();
        broker.start_again(|_| {});
        // The partitions are checked in order, so the first has been checked by now too.
        await_reported(&broker, &[0]);
        assert!(!broker.is_broken());
    }
}

#[test]
fn consume_prints_what_is_readable_before_it_names_the_damage() {
    let broker = filled();
    flip_last_byte(&segment(&broker, 0));
    side_by_side([("", 7), (" --partition 0", 2), (" --from 1 --json", 5)], |(flags, records)| {
        let said = output_of(start(&broker, &format!("consume t{flags}"), ""));
        assert_eq!((said.status.code(), String::from_utf8_lossy(&said.stdout).lines().count()), (Some(1), records));
        let error = String::from_utf8_lossy(&said.stderr);
        // A client cannot tell whether the broker is part of a cluster, where `oncelog repair` does not work.
        assert!(error.contains("t-0 from offset 2 on (its /readyz") && !error.contains("oncelog repair"), "{error}");
    });
}

#[test]
fn damage_goes_with_its_records_and_with_its_topic() {
    let mut broker = filled();
    harm(&broker, Finder::Fetch);
    let mut client = broker.connect();
    assert_eq!(client.delete_records(2, "t", 0, HARMED), (0, HARMED));
    assert_eq!(client.delete_records(2, "t", 1, HARMED + 1), (0, HARMED + 1));
    await_reported(&broker, &[0]);
    broker.stop();
    broker.start_again(|_| {});
    assert_eq!(reported(&broker), [0]);
    let mut client = broker.connect();
    assert_eq!(client.delete_topic("t"), 0);
    assert_eq!(client.create_topic("t", 2), 0);
    await_reported(&broker, &[]);
    broker.stop();
    assert!(!broker.config().data_dir.join("damage").exists());
}

#[test]
fn a_broker_is_ready_after_a_repair_or_a_restore_only_if_that_has_worked() {
    for cure in ["--from", "--give-up", "restore"] {
        let mut broker = filled();
        let [linked, apart] = ["linked", "apart"].map(|name| broker.dir().path().join(name));
        well(&["backup", text(&linked), "--link", "--admin", &broker.admin().to_string()]);
        well(&["backup", text(&apart), "--admin", &broker.admin().to_string()]);
        // No read finds this. Both backups are on the same disk, but only the linked one shares it.
        flip_last_byte(&segment(&broker, 1));
        broker.stop();
        let data = text(&broker.config().data_dir).to_owned();
        let meta = broker.config().data_dir.join("meta.db");
        if rustix::process::geteuid().is_root() {
            chown(&meta, Some(NOBODY), Some(NOBODY)).unwrap();
        }
        assert_eq!(said(&["repair", &data, "--from", text(&linked)]).code, Some(1));
        for name in ["damage", "damage/partitions"] {
            let owner = fs::metadata(broker.config().data_dir.join(name)).unwrap().uid();
            assert_eq!(owner, fs::metadata(&meta).unwrap().uid(), "the broker's user cannot read {name}");
        }
        broker.start_again(|_| {});
        assert_eq!(reported(&broker), [1], "{cure}");
        broker.stop();
        match cure {
            "--from" => well(&["repair", &data, cure, text(&apart)]),
            "--give-up" => well(&["repair", &data, cure]),
            _ => well(&[cure, text(&apart), &data, "--replace"]),
        };
        assert!(!broker.config().data_dir.join("damage").exists(), "{cure}");
        broker.start_again(|_| {});
        assert_eq!(reported(&broker), [0; 0], "{cure}");
    }
}

#[test]
fn a_list_of_damaged_partitions_that_is_damaged_itself_is_reported() {
    let mut broker = filled();
    harm(&broker, Finder::Fetch);
    broker.stop();
    flip_last_byte(&broker.config().data_dir.join("damage/partitions"));
    broker.start_again(|_| {});
    let ready = page(&broker.admin().to_string(), "/readyz").unwrap();
    assert!(ready.contains("the list of damaged partitions was lost"), "{ready}");
}

#[test]
fn a_lost_object_is_reported_by_every_leader_until_it_is_put_back() {
    for finder in [Finder::Fetch, Finder::SearchByTime] {
        let mut broker = TestBroker::with(cluster::enable);
        let mut client = broker.connect();
        assert_eq!(client.create_topic_with("t", 1, &[("retention.ms", "-1")]), 0);
        assert_eq!(client.produce("t", 0, None, &large()).code, 0);
        evict(&broker);
        let whole = broker.back_ends.objects.with(|objects| objects.clone());
        broker.back_ends.objects.with(|objects| objects.retain(|_, bytes| bytes.len() < 400_000));
        let code = if finder == Finder::Fetch {
            client.fetch("t", 0, 0, ReadCommitted).code
        } else {
            client.list_offsets("t", 0, FIRST_MS, ReadCommitted).0
        };
        assert_eq!(code, KAFKA_STORAGE_ERROR, "{finder:?}");
        for _ in 0..2 {
            cluster::await_checkpoint(&broker);
            broker.crash();
            fs::remove_dir_all(&broker.config().data_dir).unwrap();
            broker.start_again(|_| {});
            assert_eq!(reported(&broker), [0], "{finder:?}");
        }
        broker.stop();
        broker
            .back_ends
            .objects
            .with(|objects| objects.extend(whole.into_iter().filter(|(name, _)| name.contains("/data/"))));
        broker.start_again(|_| {});
        await_reported(&broker, &[]);
        assert_eq!(broker.connect().read_all("t", 0, ReadCommitted).len(), 1);
    }
}

#[test]
fn a_partition_that_was_empty_when_it_was_closed_is_not_taken_for_empty_once_it_is_damaged() {
    let mut broker = TestBroker::start();
    assert_eq!(broker.connect().create_topic("t", 1), 0);
    broker.stop();
    let faults = DiskFaults::default();
    let own = faults.clone();
    broker.start_again(|parts| parts.wrap_disk = Box::new(|disk| Arc::new(FaultyDisk::new(disk, own))));
    let end = || console(&broker, "topics/t/records?limit=0")["partitions"][0]["high_watermark"].clone();
    assert_eq!(end(), 0);
    let mut client = broker.connect();
    assert_eq!(client.produce("t", 0, None, &Batch::plain(3)).code, 0);
    // After a write that has failed, the partition is read again.
    faults.add(DiskFaultRule::always(Operation::Write, "t-0/", DiskFault::NoSpace));
    faults.add(DiskFaultRule::always(Operation::List, "t-0", DiskFault::Io));
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, KAFKA_STORAGE_ERROR);
    await_reported(&broker, &[0]);
    let stricter = r#"{"dry_run": true, "settings": {"cleanup.policy": "compact"}}"#;
    assert_eq!(broker.call("POST /v1/topics/t/settings", stricter, 200)["deletes_records"], true);
}
