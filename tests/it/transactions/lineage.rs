//! `group audit`, `trace`, and the records of `txn history`. The verdicts' own rules are tested in their crate.

use serde_json::{Value, json};

use crate::broker::TestBroker;
use crate::commands::produce_consume::json_lines;
use crate::commands::topic_and_group::ask;
use crate::process::child::{Said, eventually};
use crate::raw::batch::Batch;
use crate::raw::data::Isolation;
use crate::raw::txn::Member;
use crate::storage::backup::said;

/// Writes each key as a record to `to`, in one transaction of the group with the same name, which has read `from` up to `end`.
pub(crate) fn process(broker: &TestBroker, (from, to): (&str, &str), keys: &[&str], end: i64, commits: bool) {
    let mut client = broker.connect();
    let owner = client.patient_owner(to);
    assert_eq!(client.add_partitions(to, owner, &[(to, 0)]), [0]);
    for (sequence, key) in (0..).zip(keys) {
        assert_eq!(client.produce(to, 0, Some(to), &keyed(Batch::transactional(owner, sequence, 1), key)).code, 0);
    }
    assert_eq!(client.add_offsets(to, owner, to), 0);
    assert_eq!(client.txn_offset_commit(to, owner, to, &Member::default(), (from, 0, end)), 0);
    client.end_txn_surely(to, owner, commits);
}

fn keyed(mut batch: Batch, key: &str) -> Batch {
    batch.records[0].0 = Some(key.as_bytes().to_vec());
    batch
}

/// Five orders become invoices at the offsets 0, 1, 3 and 4, and one waits. The ledger loses `key-b` in an abort.
pub(crate) fn fill(broker: &TestBroker) {
    let mut client = broker.connect();
    assert_eq!(["orders", "invoices", "ledger"].map(|topic| client.create_topic(topic, 1)), [0; 3]);
    for key in ["key-a", "key-b", "key-c", "key-d", "key-e"] {
        assert_eq!(client.produce("orders", 0, None, &keyed(Batch::plain(1), key)).code, 0);
    }
    process(broker, ("orders", "invoices"), &["key-a", "key-b"], 2, true);
    process(broker, ("orders", "invoices"), &["key-c", "key-d"], 4, true);
    process(broker, ("invoices", "ledger"), &["key-a"], 1, true);
    process(broker, ("invoices", "ledger"), &["key-b"], 2, false);
    process(broker, ("invoices", "ledger"), &["key-c", "key-d"], 5, true);
}

fn pipeline() -> TestBroker {
    let broker = TestBroker::with(|_| {});
    fill(&broker);
    broker
}

fn run(broker: &TestBroker, line: &str) -> String {
    let said = ask(broker.address(), line);
    assert_eq!(said.code, Some(0), "{line}: {said:?}");
    said.stdout
}

/// Expects the exit code, and a part of each line with single blanks.
#[track_caller]
fn check(broker: &TestBroker, line: &str, code: i32, parts: &[&str]) {
    let said = ask(broker.address(), line);
    let lines: Vec<String> =
        said.stdout.lines().map(|it| it.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    let are_there = lines.len() >= parts.len() && lines.iter().zip(parts).all(|(line, part)| line.contains(part));
    assert!(said.code == Some(code) && are_there, "{line}: {said:?}");
}

#[test]
fn an_audit_names_the_lost_record_and_who_moved_the_offsets() {
    let broker = pipeline();
    check(&broker, "group audit invoices --match key", 0, &["orders-0 0-3 once", "orders-0 4 waiting"]);
    check(&broker, "group audit ledger", 1, &["0 once", "invoices-0 1 no result: aborted in", "once"]);
    check(&broker, "group audit invoices --match trace", 3, &["unverified: it has no trace id"]);
    check(&broker, "group audit ledger --until 2020-01-01T00:00", 3, &["not on record"]);
    check(&broker, "group audit ledger --since 2999-01-01T00:00", 0, &[]);
    check(&broker, "group audit nobody", 2, &[]);
    run(&broker, "group reset invoices --to-latest --execute");
    check(&broker, "group audit invoices", 1, &["0-3 once", "4 skipped: passed by a reset at"]);
    run(&broker, "group reset invoices --to-offset 3 --execute");
    process(&broker, ("orders", "invoices"), &["key-d", "key-e"], 5, true);
    check(&broker, "group audit invoices", 1, &["0-2 once", "3 again: moved back by a reset", "4 once"]);
}

#[test]
fn what_is_deleted_or_older_than_the_history_has_its_own_word() {
    let broker = pipeline();
    run(&broker, "topic delete-records invoices --all");
    check(&broker, "group audit ledger --match key", 3, &["unverified: its records are deleted"]);
    let report: Value = serde_json::from_str(&ask(broker.address(), "group audit ledger --json").stdout).unwrap();
    assert_eq!(report["exit_code"], 3, "the marker at the end is no finding: {report}");
    run(&broker, "topic delete-records orders --all");
    check(
        &broker,
        "group audit invoices",
        1,
        &["before its start", "once: by offsets alone", "4 skipped: deleted before"],
    );
    run(&broker, "topic delete-records __transactions --before 1");
    check(&broker, "group audit invoices", 3, &["0-1 not on record: it is older than the history"]);
}

#[test]
fn a_deleted_topic_may_have_had_input_waiting() {
    let broker = pipeline();
    assert_eq!(broker.connect().delete_topic("orders"), 0);
    let said = ask(broker.address(), "group audit invoices");
    assert!(said.code == Some(3) && said.stdout.contains("unverified: its topic is deleted"), "{said:?}");
    assert!(said.stdout.contains("Unverified: an unknown number"), "{said:?}");
    check(&broker, "group audit invoices --since 2999-01-01T00:00", 3, &["its topic is deleted"]);
}

#[test]
fn input_that_is_compacted_away_is_not_called_processed() {
    let broker = TestBroker::with(|config| config.topics.compaction_check_interval_ms = 5);
    let mut client = broker.connect();
    assert_eq!(["prices", "offers"].map(|topic| client.create_topic(topic, 1)), [0; 2]);
    for key in ["key-a", "key-b", "key-c", "key-c"] {
        assert_eq!(client.produce("prices", 0, None, &keyed(Batch::plain(1), key)).code, 0);
    }
    process(&broker, ("prices", "offers"), &["key-a"], 1, true);
    assert_eq!(client.set_topic("prices", &[("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1")]), 0);
    eventually("compaction", || (client.read_all("prices", 0, Isolation::ReadCommitted).len() == 3).then_some(()));
    process(&broker, ("prices", "offers"), &["key-b", "key-c"], 4, true);
    check(&broker, "group audit offers", 3, &["0 once", "1-3 unverified: its records are deleted or compacted away"]);
}

#[test]
fn a_trace_says_where_the_way_ends() {
    let broker = pipeline();
    let invoice = ["orders:0:1 key key-b", "invoices: committed in 0", "invoices:0:1 key key-b"];
    check(
        &broker,
        "trace orders --key key-b",
        0,
        &[&invoice[..], &["ledger: aborted in", "ledger: no result in"]].concat(),
    );
    check(&broker, "trace orders:0:4", 0, &["key-e", "invoices: waiting: the group stands at offset 4"]);
    let back =
        ["key-d", "ledger: committed", "invoices:0:4", "invoices: committed", "orders:0:3", "outside a transaction"];
    check(&broker, "trace ledger --key key-d --back", 0, &back);
    run(&broker, "group reset invoices --to-latest --execute");
    check(&broker, "trace orders:0:4", 0, &["key-e", "invoices: skipped: passed by a reset"]);
    for wrong in ["orders:0:5", "orders:1:0", "invoices:0:2", "none:0:0", "orders", "orders --key none"] {
        check(&broker, &format!("trace {wrong}"), 1, &[]);
    }
}

#[test]
fn a_trace_leaves_a_circle() {
    let broker = TestBroker::with(|_| {});
    let mut client = broker.connect();
    assert_eq!(client.create_topic("circle", 1), 0);
    assert_eq!(client.produce("circle", 0, None, &keyed(Batch::plain(1), "k")).code, 0);
    for round in 0..20 {
        process(&broker, ("circle", "circle"), &["k"], (2 * round).max(1), true);
    }
    let way = run(&broker, "trace circle:0:0");
    assert!(way.matches("committed in").count() == 17 && way.contains("and 1 more, which are not followed"), "{way}");
}

#[test]
fn the_history_gives_the_records_of_selected_transactions() {
    let broker = pipeline();
    let records = |line: &str| ask(broker.address(), &format!("txn history {line}"));
    let keys = |said: &Said| json_lines(&said.stdout).iter().map(|it| it["key"].clone()).collect::<Value>();
    for (line, code, expected) in [
        ("--group ledger --results", 0, json!(["key-a", "key-c", "key-d"])),
        ("--group ledger --results --aborted", 0, json!(["key-b"])),
        ("--results --topic invoices --numbers 0", 0, json!(["key-a", "key-b"])),
        ("invoices --inputs --numbers 1-", 0, json!(["key-c", "key-d"])),
        ("invoices --inputs --client nobody", 0, json!([])),
        // The group's first input has no known start.
        ("invoices --inputs", 1, json!(["key-a", "key-b", "key-c", "key-d"])),
    ] {
        let said = records(line);
        assert_eq!((said.code, keys(&said)), (Some(code), expected), "{line}: {said:?}");
    }
    assert!(records("invoices").stderr.contains("name the broker with --admin"));
    let admin = broker.admin().to_string();
    for (line, count) in
        [("--group ledger", 3), ("--group ledger --committed", 2), ("--topic invoices", 5), ("--numbers 0", 1)]
    {
        let listed = said(
            &[&["txn", "--admin", &admin, "--json", "history"], &line.split(' ').collect::<Vec<_>>()[..]].concat(),
        );
        assert_eq!(json_lines(&listed.stdout).len(), count, "{line}: {listed:?}");
    }
}
