//! Inspecting and ending transactions through `/v1/…` and `oncelog txn`, and the related metrics.

use std::io::{Read, Write};
use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;

use oncelog_clock::Clock;
use oncelog_store::faults::{DiskFault, DiskFaultRule, DiskFaults, FaultyDisk, Operation};
use oncelog_test_support::error_codes::{CONCURRENT_TRANSACTIONS, PRODUCER_FENCED};
use serde_json::Value;

use crate::broker::TestBroker;
use crate::process::child::{connect, eventually};
use crate::process::{oncelog, serve};
use crate::raw::batch::Batch;
use crate::raw::data::Isolation;
use crate::raw::txn::Member;
use crate::storage::recovery::admin;

fn json(broker: &TestBroker, page: &str) -> Value {
    let answer = admin(broker, page);
    assert!(answer.starts_with("HTTP/1.1 200"), "{page}: {answer}");
    serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap()
}

/// Returns the value of a metric series.
pub(crate) fn series(broker: &TestBroker, name: &str) -> f64 {
    let text = admin(broker, "/metrics");
    let line = text.lines().find(|line| line.strip_prefix(name).is_some_and(|rest| rest.starts_with(' ')));
    line.unwrap_or_else(|| panic!("no {name}")).rsplit_once(' ').unwrap().1.parse().unwrap()
}

/// Runs `oncelog txn …`. Returns whether it succeeded, and its output.
pub(crate) fn txn(admin: SocketAddr, words: &[&str]) -> (bool, String) {
    let dir = tempfile::tempdir().unwrap();
    let mut command: Command = oncelog(dir.path());
    let said = crate::process::child::run(command.arg("txn").args(["--admin", &admin.to_string()]).args(words));
    if said.code == Some(0) { (true, said.stdout) } else { (false, said.stderr) }
}

#[test]
fn a_blocking_transaction_is_listed_with_owner_age_and_time_left() {
    let clock = oncelog_clock::Clock::manual(Batch::plain(1).timestamp);
    let broker = TestBroker::on(|_| {}, |parts| parts.clock = clock.clone());
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    let id = "billing/7 \u{e4}";
    let owner = client.owner(id);
    assert_eq!(client.add_partitions(id, owner, &[("t", 1)]), [0]);
    assert_eq!(client.produce("t", 1, Some(id), &Batch::transactional(owner, 0, 2).values("held", 2)).code, 0);
    assert_eq!(client.add_offsets(id, owner, "g"), 0);
    assert_eq!(client.produce("t", 1, None, &Batch::plain(3).values("after", 3)).code, 0);

    let blocked = json(&broker, "/v1/partitions/blocked");
    assert_eq!(blocked["total"], 1);
    let part = &blocked["items"][0];
    assert_eq!((&part["topic"], &part["partition"]), (&"t".into(), &1.into()));
    assert_eq!(
        (&part["last_stable_offset"], &part["watermark"], &part["held_records"]),
        (&0.into(), &5.into(), &5.into())
    );
    let holder = &part["holder"];
    assert_eq!(holder["transactional_id"], id);
    assert_eq!((&holder["producer_id"], &holder["producer_epoch"]), (&owner.id.into(), &owner.epoch.into()));
    assert_eq!(holder["state"], "Ongoing");
    assert!(holder["client"]["address"].as_str().unwrap().starts_with("127.0.0.1:"), "{holder}");
    assert!(holder["time_left_ms"].as_i64().unwrap() > 0 && holder["age_ms"].as_i64().unwrap() >= 0, "{holder}");

    let shown = json(&broker, "/v1/transactions/billing%2F7%20%C3%A4");
    assert_eq!((&shown["state"], &shown["groups"][0]), (&"Ongoing".into(), &"g".into()));
    assert_eq!(shown["partitions"][0]["partition"], 1);
    assert_eq!(json(&broker, "/v1/transactions?state=ongoing&prefix=bill")["total"], 1);
    assert_eq!(json(&broker, "/v1/transactions?state=Empty")["total"], 0);

    assert_eq!(series(&broker, "oncelog_partitions_held_back"), 1.0);
    assert_eq!(series(&broker, "oncelog_partition_lso_lag_records{topic=\"t\"}"), 5.0);
    assert_eq!(series(&broker, "oncelog_partitions_with_late_transactions"), 0.0);

    clock.advance(999);
    assert!(txn(broker.admin(), &["blocked"]).1.starts_with("no partition"), "a healthy transaction is this young");
    clock.advance(1);
    let (done, table) = txn(broker.admin(), &["blocked"]);
    assert!(done && table.contains("t-1") && table.contains("billing/7 \u{e4}"), "{table}");
    let (done, table) = txn(broker.admin(), &["list", "--state", "ongoing"]);
    assert!(done && table.contains("Ongoing"), "{table}");

    client.end_txn_surely(id, owner, true);
    assert_eq!(json(&broker, "/v1/partitions/blocked")["total"], 0);
    let (done, none) = txn(broker.admin(), &["blocked"]);
    assert!(done && none.contains("no partition holds read_committed readers back"), "{none}");
    assert_eq!(series(&broker, "oncelog_transactions_completed_total{outcome=\"commit\",reason=\"client\"}"), 1.0);
    assert_eq!(series(&broker, "oncelog_transaction_commit_phase_seconds_count{phase=\"markers\"}"), 1.0);
    assert_eq!(series(&broker, "oncelog_transaction_marker_writes_total{result=\"ok\",type=\"commit\"}"), 1.0);
}

#[test]
fn an_operator_aborts_and_fences() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let owner = client.owner("id");
    assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(owner, 0, 2).values("dropped", 2)).code, 0);
    let (done, said) = txn(broker.admin(), &["abort", "id"]);
    assert!(done && said.contains("aborted") && said.contains("CompleteAbort"), "{said}");
    assert_eq!(client.read_all("t", 0, Isolation::ReadCommitted), Vec::<String>::new());
    assert_eq!(client.end_txn("id", owner, true), PRODUCER_FENCED, "its producer is fenced");
    let (done, said) = txn(broker.admin(), &["abort", "id"]);
    assert!(!done && said.contains("no transaction is open"), "{said}");
    let (done, said) = txn(broker.admin(), &["abort", "nobody"]);
    assert!(!done && said.contains("no such transactional id"), "{said}");
    assert_eq!(series(&broker, "oncelog_fencing_events_total{reason=\"admin\"}"), 1.0);
    assert_eq!(series(&broker, "oncelog_operator_actions_total{action=\"abort\"}"), 1.0);
    assert_eq!(series(&broker, "oncelog_transactions_completed_total{outcome=\"abort\",reason=\"admin\"}"), 1.0);
    assert_eq!(series(&broker, "oncelog_aborted_batches_total{topic=\"t\"}"), 1.0);

    let owner = client.owner("id");
    let (done, said) = txn(broker.admin(), &["fence", "id"]);
    assert!(done && said.contains("fenced"), "{said}");
    assert_eq!(
        client.add_partitions("id", owner, &[("t", 0)]),
        [PRODUCER_FENCED],
        "nothing was open, and it is fenced all the same"
    );
    assert_eq!(series(&broker, "oncelog_operator_actions_total{action=\"fence\"}"), 1.0);
}

/// C-122: a group at the last stable offset has no lag to that offset, but still lags behind the high watermark.
#[test]
fn a_groups_lag_is_counted_to_both_ends() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(3).values("kept", 3)).code, 0);
    let owner = client.owner("id");
    assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(owner, 0, 4).values("open", 4)).code, 0);
    let lag = |to: &str| series(&broker, &format!("oncelog_group_lag_records{{group=\"g\",to=\"{to}\"}}"));
    assert_eq!(client.offset_commit("g", &Member::default(), "t", 0, 1), 0);
    assert_eq!((lag("last_stable_offset"), lag("watermark")), (2.0, 6.0));
    assert_eq!(client.offset_commit("g", &Member::default(), "t", 0, 3), 0);
    assert_eq!((lag("last_stable_offset"), lag("watermark")), (0.0, 4.0));
    assert_eq!(client.offset_commit("g", &Member::default(), "t", 0, 900), 0);
    assert_eq!((lag("last_stable_offset"), lag("watermark")), (0.0, 0.0), "never negative");
}

#[test]
fn a_broker_that_is_never_scraped_drops_the_counters_of_a_deleted_topic() {
    let broker = TestBroker::with(|config| config.topics.retention_check_interval_ms = 50);
    let has_counters = |topic: &str| {
        let text = String::from_utf8(broker.running().broker.metrics().render().unwrap()).unwrap();
        text.contains(&format!("oncelog_produced_records_total{{topic=\"{topic}\"}} 1"))
    };
    let mut client = broker.connect();
    for topic in ["kept", "deleted"] {
        assert_eq!(client.create_topic(topic, 1), 0);
        assert_eq!(client.produce(topic, 0, None, &Batch::plain(1)).code, 0);
        eventually("the record is counted", || has_counters(topic).then_some(()));
    }
    assert_eq!(client.delete_topic("deleted"), 0);
    eventually("the counters are dropped", || (!has_counters("deleted")).then_some(()));
    assert!(has_counters("kept"));
}

/// Covers counters that must exist before their first event so that rates work, and metrics that a restart sets.
#[test]
fn figures_of_topics_sizes_and_starts() {
    let mut broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 3), 0);
    assert_eq!(series(&broker, "oncelog_produced_records_total{topic=\"t\"}"), 0.0, "before its first batch");
    let owner = client.owner("id");
    assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(owner, 0, 2).values("a", 2)).code, 0);
    assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(owner, 0, 2).values("a", 2)).code, 0);
    assert_eq!(series(&broker, "oncelog_produced_records_total{topic=\"t\"}"), 2.0, "a duplicate is not produced");
    assert_eq!(series(&broker, "oncelog_producer_duplicate_batches_total"), 1.0);
    assert_eq!((series(&broker, "oncelog_topics"), series(&broker, "oncelog_partitions")), (1.0, 3.0));
    assert_eq!((series(&broker, "oncelog_producer_ids"), series(&broker, "oncelog_transactional_ids")), (1.0, 1.0));
    assert!(series(&broker, "oncelog_log_bytes") > 0.0 && series(&broker, "oncelog_log_segments") >= 1.0);
    assert_eq!(series(&broker, "oncelog_ready"), 1.0);
    eventually("the disk is measured", || (series(&broker, "oncelog_disk_total_bytes") > 0.0).then_some(()));
    assert_eq!(client.delete_topic("t"), 0);
    eventually("its series go", || {
        (!admin(&broker, "/metrics").contains("oncelog_produced_records_total{topic=\"t\"}")).then_some(())
    });
    drop(client);
    broker.crash();
    broker.start_again(|_| {});
    assert_eq!(series(&broker, "oncelog_transactional_ids"), 1.0);
}

#[test]
fn listeners_are_listed_with_advertised_addresses() {
    let broker = TestBroker::start();
    let shown = json(&broker, "/v1/listeners");
    assert_eq!(shown[0]["name"], "external");
    assert_eq!(shown[0]["advertised"], broker.address().to_string());
}

/// C-124: operators can detect a transaction that hangs because the disk is too full for its abort marker.
#[test]
fn a_late_transaction_and_markers_that_fail_are_counted_until_they_are_written() {
    let (clock, faults) = (Clock::manual(1_700_000_000_000), DiskFaults::default());
    let (own, hand) = (faults.clone(), clock.clone());
    let broker = TestBroker::on(
        |config| config.transactions.max_timeout_ms = 10_000,
        |parts| {
            parts.clock = hand;
            parts.wrap_disk = Box::new(|disk| Arc::new(FaultyDisk::new(disk, own)));
        },
    );
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let (code, owner) = client.init_producer(Some("id"), 1_000);
    assert_eq!((code, client.add_partitions("id", owner, &[("t", 0)])), (0, vec![0]));
    assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(owner, 0, 1).values("held", 1)).code, 0);
    faults.add(DiskFaultRule::always(Operation::Write, "t-0/", DiskFault::NoSpace));
    clock.advance(2_000);
    eventually("a marker fails", || {
        (series(&broker, "oncelog_transaction_marker_write_retries_total{error=\"storage_full\"}") > 0.0).then_some(())
    });
    assert_eq!(series(&broker, "oncelog_partitions_with_late_transactions"), 0.0, "not yet");
    clock.advance(310_000);
    let late = || series(&broker, "oncelog_partitions_with_late_transactions");
    assert_eq!(late(), 1.0, "T-607: more than five minutes beyond any timeout");
    assert_eq!(series(&broker, "oncelog_transaction_markers_pending"), 1.0);
    assert!(series(&broker, "oncelog_transaction_marker_oldest_pending_seconds") >= 310.0);
    assert!(series(&broker, "oncelog_transaction_marker_writes_total{result=\"error\",type=\"abort\"}") > 0.0);
    assert_eq!(json(&broker, "/v1/partitions/blocked")["items"][0]["holder"]["state"], "PrepareAbort");
    faults.clear();
    eventually("the marker is written", || {
        clock.advance(1_000);
        (late() == 0.0 && series(&broker, "oncelog_transaction_markers_pending") == 0.0).then_some(())
    });
    assert_eq!(series(&broker, "oncelog_transactions_completed_total{outcome=\"abort\",reason=\"timeout\"}"), 1.0);
    assert_eq!(series(&broker, "oncelog_fencing_events_total{reason=\"timeout_bump\"}"), 1.0);
}

/// After a restart on a full disk the partition is unavailable, but its transaction and marker are still reported.
#[test]
fn a_marker_pending_on_a_full_disk_is_reported_after_a_restart() {
    const STARTED_MS: i64 = 1_700_000_000_000;
    let (clock, faults) = (Clock::manual(STARTED_MS), DiskFaults::default());
    let on = |clock: &Clock| {
        let (hand, own) = (clock.clone(), faults.clone());
        move |parts: &mut oncelog_server::BrokerDependencies| {
            parts.clock = hand;
            parts.wrap_disk = Box::new(|disk| Arc::new(FaultyDisk::new(disk, own)));
        }
    };
    let mut broker = TestBroker::on(|_| {}, on(&clock));
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let (code, owner) = client.init_producer(Some("id"), 1_000);
    assert_eq!((code, client.add_partitions("id", owner, &[("t", 0)])), (0, vec![0]));
    assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(owner, 0, 1).values("held", 1)).code, 0);
    faults.add(DiskFaultRule::always(Operation::Write, "t-0/", DiskFault::NoSpace));
    clock.advance(2_000);
    eventually("a marker fails", || {
        (series(&broker, "oncelog_transaction_marker_write_retries_total{error=\"storage_full\"}") > 0.0).then_some(())
    });
    clock.advance(60_000);
    let seen = |broker: &TestBroker| {
        [
            "oncelog_partitions_held_back",
            "oncelog_partition_lso_lag_records{topic=\"t\"}",
            "oncelog_partition_lso_lag_seconds{topic=\"t\"}",
            "oncelog_transaction_markers_pending",
            "oncelog_transaction_marker_oldest_pending_seconds",
        ]
        .map(|name| series(broker, name))
    };
    assert_eq!(seen(&broker), [1.0, 1.0, 62.0, 1.0, 60.0]);
    for down_ms in [10_000, 20_000] {
        broker.crash();
        let clock = Clock::manual(STARTED_MS + 62_000 + down_ms);
        broker.start_again(on(&clock));
        let down = f64::from(i32::try_from(down_ms).unwrap()) / 1_000.0;
        assert_eq!(seen(&broker), [1.0, 1.0, 62.0 + down, 1.0, 60.0 + down]);
        assert_eq!(json(&broker, "/v1/partitions/blocked")["items"][0]["holder"]["state"], "PrepareAbort");
    }
}

/// Fencing always bumps the epoch, even while the producer's own abort is in progress.
#[test]
fn a_fence_that_comes_after_the_producers_own_abort_fences() {
    let faults = DiskFaults::default();
    let own = faults.clone();
    let broker =
        TestBroker::on(|_| {}, |parts| parts.wrap_disk = Box::new(|disk| Arc::new(FaultyDisk::new(disk, own))));
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let owner = client.owner("id");
    assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(owner, 0, 1)).code, 0);
    faults.add(DiskFaultRule::always(Operation::Write, "t-0/", DiskFault::NoSpace));
    assert_eq!(client.end_txn("id", owner, false), CONCURRENT_TRANSACTIONS, "its marker finds no room");
    let admin = broker.admin();
    let retries = || series(&broker, "oncelog_transaction_marker_write_retries_total{error=\"storage_full\"}");
    let before = retries();
    let fencing = std::thread::spawn(move || txn(admin, &["fence", "id"]));
    eventually("the fence waits for the abort", || (retries() >= before + 3.0).then_some(()));
    faults.clear();
    let (done, said) = fencing.join().unwrap();
    assert!(done && said.contains("fenced"), "{said}");
    assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [PRODUCER_FENCED]);
}

/// C-119: no character in an id or name can split a log line.
#[test]
fn no_name_forges_a_line_of_the_log() {
    let mut server = serve(&[]);
    let id = "x%0A2026-01-01T00:00:00Z%20%20WARN%20oncelog::audit:%20forged";
    let request = format!(
        "POST /v1/transactions/{id}/abort HTTP/1.1\r\nHost: a\r\nX-Oncelog-Operator: ada address=10.0.0.1\r\n\
         Connection: close\r\nContent-Length: 0\r\n\r\n"
    );
    let mut stream = connect(server.admin()).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 404"), "{answer}");
    assert_eq!(server.terminate().code(), Some(0));
    let log = server.log();
    let line = log.lines().find(|line| line.contains("requested by an operator")).unwrap();
    assert!(line.contains("forged") && line.contains("operator=\"ada address=10.0.0.1\""), "{line}");
    assert!(log.lines().all(|line| !line.starts_with("2026-01-01")), "{log}");
}

#[test]
fn a_change_of_the_admin_port_ignores_no_parameter() {
    let broker = TestBroker::with(|config| config.faults.enabled = true);
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let owner = crate::console::open(&mut client, "a", 1);
    for (path, body) in [
        ("transactions/a/abort", r#"{"producerEpoch": 7}"#),
        ("transactions/a/abort?producer_epoch=7", ""),
        ("transactions/a/fence", "epoch=7"),
        ("lost-commits/0/dismiss?dry_run=true", ""),
        ("cluster/upgrade", r#"{"dry_run": true}"#),
        ("faults/reset", r#"{"dry_run": true}"#),
    ] {
        let line = format!("POST /v1/{path}");
        let answer = crate::raw::http::request(broker.admin(), &line, &["X-Oncelog-Operator: me"], body);
        assert_eq!(answer.status, 400, "{path}");
    }
    assert_eq!(client.end_txn_retrying("a", owner, true), 0);
}
