//! The topic `__transactions`, and the commands that read it (T-630 to T-635).

use std::sync::Arc;

use oncelog_store::faults::{DiskFault, DiskFaultRule, DiskFaults, FaultyDisk, Operation};
use oncelog_test_support::error_codes::{
    INVALID_REQUEST, INVALID_TOPIC_EXCEPTION, TOPIC_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_OR_PARTITION,
};
use serde_json::{Value, json};

use crate::broker::TestBroker;
use crate::commands::produce_consume::json_lines;
use crate::commands::topic_and_group::ask;
use crate::console::fields;
use crate::process::child::{Said, until};
use crate::raw::Client;
use crate::raw::batch::{Batch, Codec, Pid};
use crate::raw::data::Isolation::{ReadCommitted, ReadUncommitted};
use crate::raw::txn::{Member, txn_offset_commit_request};
use crate::storage::backup::{self, said, text, well};
use crate::transactions::lost_commits::{self, with_clock};
use crate::transactions::operators::series;

pub(crate) const HISTORY: &str = "__transactions";

fn with_topics(change: impl FnOnce(&mut oncelog_config::Config)) -> (TestBroker, Client) {
    let broker = TestBroker::with(change);
    let mut client = broker.connect();
    assert_eq!(["in", "out"].map(|topic| client.create_topic(topic, 1)), [0, 0]);
    (broker, client)
}

/// Opens a transaction that has one record in `out`, whose value begins with its id.
fn begin(client: &mut Client, id: &str) -> Pid {
    let owner = client.patient_owner(id);
    assert_eq!(client.add_partitions(id, owner, &[("out", 0)]), [0]);
    assert_eq!(client.produce("out", 0, Some(id), &Batch::transactional(owner, 0, 1).values(id, 1)).code, 0);
    owner
}

fn commit(client: &mut Client, id: &str) {
    let owner = begin(client, id);
    client.end_txn_surely(id, owner, true);
}

/// Ends a transaction that has read `in` up to this offset.
fn process(client: &mut Client, id: &str, end: i64, commits: bool) {
    let owner = begin(client, id);
    assert_eq!(client.add_offsets(id, owner, "g"), 0);
    assert_eq!(client.txn_offset_commit(id, owner, "g", &Member::default(), ("in", 0, end)), 0);
    client.end_txn_surely(id, owner, commits);
}

/// Reads the topic as a Kafka client does.
fn records(broker: &TestBroker) -> Vec<Value> {
    assert_eq!(broker.get("history?limit=1")["scanned"]["state"], "current");
    let said = ask(broker.address(), &format!("consume {HISTORY}"));
    assert_eq!(said.code, Some(0), "{said:?}");
    json_lines(&said.stdout)
}

/// Returns the id of each entry, and the reason of each gap.
fn story(broker: &TestBroker) -> Vec<String> {
    let name = |record: &Value| record["id"].as_str().or(record["gap"].as_str()).unwrap().to_owned();
    records(broker).iter().map(name).collect()
}

fn txn(broker: &TestBroker, line: &str) -> Said {
    let admin = broker.admin().to_string();
    let said = said(&[&["txn", "--admin", &admin], &line.split(' ').collect::<Vec<_>>()[..]].concat());
    assert_eq!(said.code, Some(0), "{line}: {said:?}");
    said
}

fn ids(lines: &str) -> Vec<String> {
    json_lines(lines).iter().map(|line| line["id"].as_str().unwrap().to_owned()).collect()
}

fn listed(broker: &TestBroker, line: &str) -> Vec<String> {
    ids(&txn(broker, &format!("{line} --json")).stdout)
}

fn whole(broker: &TestBroker, line: &str) -> Said {
    ask(broker.address(), &format!("consume --whole-transactions {line}"))
}

#[test]
fn each_kind_of_decision_has_one_entry_through_crashes_t_631() {
    let (mut broker, mut client, clock) = with_clock(|_| {});
    for (id, commits) in [("good", true), ("sorry", false)] {
        let owner = lost_commits::begin(&mut client, id, "v");
        client.end_txn_surely(id, owner, commits);
    }
    lost_commits::begin(&mut client, "replaced", "v");
    client.owner("replaced");
    broker.crash();
    broker.start_again(|parts| parts.clock = clock.clone());
    let mut client = broker.connect().named(Some("billing"));
    lost_commits::begin(&mut client, "stopped", "v");
    txn(&broker, "abort stopped");
    lost_commits::begin(&mut client, "slow", "v");
    lost_commits::time_out(&mut client, &clock, "slow");
    let expected = json!([
        ["good", "committed", null],
        ["sorry", "aborted", "client"],
        ["replaced", "aborted", "fenced"],
        ["stopped", "aborted", "admin"],
        ["slow", "aborted", "timeout"],
    ]);
    for _ in 0..2 {
        let records: Vec<Value> = records(&broker).into_iter().filter(|it| it["outcome"].is_string()).collect();
        assert_eq!(records.iter().map(|it| fields(it, "id outcome cause")).collect::<Value>(), expected);
        assert_eq!(records[0]["wrote"], json!({"t": [[0, 0, 5], [1, 0, 2]]}));
        let address = client.own_address().to_string();
        assert_eq!(fields(&records[4], "client address"), json!(["billing", address]));
        broker.crash();
        broker.start_again(|parts| parts.clock = clock.clone());
    }
    assert_eq!(listed(&broker, "history --aborted --prefix s"), ["slow", "stopped", "sorry"]);
    assert_eq!(listed(&broker, "history good"), ["good"]);
    assert_eq!(listed(&broker, "history --limit 2"), ["slow", "stopped"]);
    let ended_ms = clock.now().wall_ms;
    let at = |ms: i64| jiff::Timestamp::from_millisecond(ms).unwrap();
    assert_eq!(listed(&broker, &format!("history --since {}", at(ended_ms))), ["slow"]);
    assert_eq!(listed(&broker, &format!("history --until {}", at(ended_ms - 1))).len(), 4);
    let summary: Value = serde_json::from_str(&txn(&broker, "history --summary --json").stdout).unwrap();
    let billing = summary.as_array().unwrap().iter().find(|row| row["client"] == "billing").unwrap();
    assert_eq!(fields(billing, "commits aborts p99_ms"), json!([0, {"timeout": 1, "admin": 1}, 10_000]));
}

#[test]
fn a_result_leads_to_its_input_and_back_after_a_restart() {
    let (mut broker, mut client) = with_topics(|_| {});
    // The times of these records lie before and after all decisions.
    for timestamp in [1, 4_000_000_000_000] {
        assert_eq!(client.set_topic("in", &[("message.timestamp.after.max.ms", "9000000000000")]), 0);
        assert_eq!(client.produce("in", 0, None, &Batch { timestamp, ..Batch::plain(3) }).code, 0);
    }
    process(&mut client, "first", 2, true);
    process(&mut client, "sorry", 5, false);
    process(&mut client, "second", 4, true);
    broker.crash();
    broker.start_again(|_| {});
    let readers = |offset: i64| listed(&broker, &format!("show --input in:0:{offset}"));
    assert_eq!(readers(1), ["first"], "the start of a group's first commit is not known");
    assert_eq!(readers(2), ["sorry", "second"]);
    assert_eq!(readers(4), ["sorry"]);
    assert_eq!(readers(5), [""; 0]);
    let shown: Value = serde_json::from_str(&txn(&broker, "show --record out:0:2 --json").stdout).unwrap();
    assert_eq!(
        fields(&shown["entry"], "id number cause read"),
        json!(["sorry", 1, "client", {"g": {"in": [[0, 2, 5]]}}])
    );
    let described = txn(&broker, "show --number 2").stdout;
    assert!(["second", "READ IN THIS TRANSACTION", "2-3"].iter().all(|it| described.contains(it)), "{described}");
}

#[test]
fn the_records_of_a_recreated_topic_belong_to_no_earlier_transaction() {
    let (broker, mut client) = with_topics(|_| {});
    process(&mut client, "old", 1, true);
    for topic in ["in", "out"] {
        assert_eq!((client.delete_topic(topic), client.create_topic(topic, 1)), (0, 0));
    }
    assert_eq!(client.produce("in", 0, None, &Batch::plain(1)).code, 0);
    commit(&mut client, "new");
    assert_eq!(listed(&broker, "show --input in:0:0"), [""; 0]);
    assert!(txn(&broker, "show --record out:0:0").stdout.contains("new"));
    let old = txn(&broker, &format!("show --number 0 --bootstrap {}", broker.address()));
    assert!(!old.stdout.contains("new"), "{old:?}");
    assert_eq!(
        broker.get("history?id=old")["items"][0]["gone"][1],
        json!({"topic": "out", "partition": 0, "below_offset": null})
    );
    assert_eq!(ids(&whole(&broker, "out").stdout), ["new"]);
    let from_old = whole(&broker, "out --from 0");
    assert!(from_old.stdout.is_empty() && from_old.stderr.contains("has lost records in out-0"), "{from_old:?}");
}

#[test]
fn whole_transactions_come_in_the_order_of_their_decisions_past_an_open_one() {
    let (broker, mut client) = with_topics(|_| {});
    begin(&mut client, "open");
    let early = begin(&mut client, "early");
    commit(&mut client, "quick");
    process(&mut client, "sorry", 1, false);
    assert_eq!(client.add_partitions("early", early, &[("in", 0)]), [0]);
    for (topic, sequence) in [("out", 1), ("in", 0)] {
        let batch = Batch::transactional(early, sequence, 1).values(topic, 1).compressed(Codec::Gzip);
        assert_eq!(client.produce(topic, 0, Some("early"), &batch).code, 0);
    }
    client.end_txn_surely("early", early, true);
    assert!(client.read_all("out", 0, ReadCommitted).is_empty());
    let values = |line: &Value| line["records"].as_array().unwrap().iter().map(|it| it["value"].clone()).collect();
    let lines = |line: &str| -> Value {
        let said = whole(&broker, line);
        assert_eq!(said.code, Some(0), "{said:?}");
        json_lines(&said.stdout).iter().map(|line| Value::from([line["number"].clone(), values(line)])).collect()
    };
    assert_eq!(lines("out in"), json!([[0, ["quick-0"]], [2, ["in-0", "early-0", "out-0"]]]));
    assert_eq!(lines("in"), json!([[2, ["in-0"]]]));
    assert_eq!(lines("out --from 1"), json!([[2, ["early-0", "out-0"]]]));
    assert_eq!(client.delete_records(2, "out", 0, 2).0, 0);
    let torn = whole(&broker, "out --from 0");
    assert!(torn.code == Some(1) && ids(&torn.stdout) == ["quick"] && torn.stderr.contains("--from 3"), "{torn:?}");
}

#[test]
fn reading_whole_transactions_is_no_read_of_aborted_records() {
    let (broker, mut client) = with_topics(|_| {});
    commit(&mut client, "before");
    process(&mut client, "sorry", 1, false);
    commit(&mut client, "after");
    assert_eq!(ids(&whole(&broker, "out").stdout), ["before", "after"]);
    assert!(!broker.connect().named(Some("careless")).read_all("out", 0, ReadUncommitted).is_empty());
    let readers = || broker.get("topics/out")["aborted_readers"].as_array().cloned().unwrap_or_default();
    until("the uncommitted reader is known", || !readers().is_empty());
    assert_eq!(readers().len(), 1, "{:?}", readers());
}

#[test]
fn a_reader_learns_that_the_start_of_the_history_is_gone() {
    let (broker, mut client) = with_topics(|_| {});
    process(&mut client, "sorry", 1, false);
    commit(&mut client, "old");
    commit(&mut client, "new");
    assert_eq!(whole(&broker, "out").stderr, "");
    assert_eq!(client.delete_records(2, HISTORY, 0, 2).0, 0);
    let started = whole(&broker, "out");
    assert!(ids(&started.stdout) == ["new"] && started.stderr.contains("starting at number 2"), "{started:?}");
    let refused = whole(&broker, "out --from 1h");
    assert!(refused.code == Some(1) && refused.stderr.contains("--from 2 starts"), "{refused:?}");
}

#[test]
fn an_offset_of_zero_covers_no_input() {
    let (broker, mut client) = with_topics(|_| {});
    process(&mut client, "first", 0, true);
    assert_eq!(records(&broker)[0]["read"], json!({}));
}

#[test]
fn a_transaction_that_is_too_large_for_one_line_gets_an_error() {
    let (broker, mut client) = with_topics(|_| {});
    let owner = begin(&mut client, "large");
    for sequence in 1..=70 {
        let mut batch = Batch::transactional(owner, sequence, 1).compressed(Codec::Zstd);
        batch.records[0].1 = Some(vec![b'x'; 1_000_000]);
        assert_eq!(client.produce("out", 0, Some("large"), &batch).code, 0);
    }
    client.end_txn_surely("large", owner, true);
    commit(&mut client, "small");
    let refused = whole(&broker, "out");
    assert!(refused.stdout.is_empty() && refused.stderr.contains("too large for one line of 64 MiB"), "{refused:?}");
    assert_eq!(ids(&whole(&broker, "out --from 1").stdout), ["small"]);
}

#[test]
fn a_time_without_a_history_leaves_a_gap_t_632() {
    let (mut broker, mut client) = with_topics(|_| {});
    commit(&mut client, "before");
    assert_eq!(story(&broker), ["before"]);
    for (is_on, id) in [(false, "unseen"), (true, "after")] {
        broker.stop();
        broker.reconfigure(|config| config.transactions.history = is_on);
        broker.start_again(|_| {});
        commit(&mut broker.connect(), id);
        assert_eq!(txn(&broker, "history").stderr.contains("writes no history"), !is_on);
        for flags in ["out", "out --follow"].into_iter().filter(|_| !is_on) {
            let said = whole(&broker, flags);
            assert!(ids(&said.stdout) == ["before"] && said.code == Some(1), "{said:?}");
            assert!(said.stderr.contains("ends at number 1, because transactions.history is off"), "{said:?}");
        }
    }
    assert_eq!(story(&broker), ["before", "not_recorded", "after"]);
    assert!(txn(&broker, "history").stderr.contains("may be missing at number 1"));
    let stopped = whole(&broker, "out --from 0");
    assert!(ids(&stopped.stdout) == ["before"] && stopped.stderr.contains("gap at number 1"), "{stopped:?}");
    let started = whole(&broker, "out");
    assert!(ids(&started.stdout) == ["after"] && started.stderr.contains("starting at number 2"), "{started:?}");
}

#[test]
fn a_restore_leaves_a_gap_and_records_what_it_aborts_t_632() {
    let (broker, mut client) = with_topics(|_| {});
    commit(&mut client, "saved");
    assert_eq!(story(&broker), ["saved"]);
    begin(&mut client, "open");
    let place = tempfile::TempDir::new().unwrap();
    let [copy, data] = ["backup", "data"].map(|name| place.path().join(name));
    well(&["backup", text(&copy), "--admin", &broker.admin().to_string()]);
    commit(&mut client, "lost");
    well(&["restore", text(&copy), text(&data)]);
    let restored = backup::on(&data);
    assert_eq!(story(&restored), ["saved", "restore", "open"]);
    assert_eq!(records(&restored)[2]["cause"], "restore");
}

#[test]
fn a_reader_from_beyond_a_backup_gets_no_transaction_twice_after_the_restore() {
    let faults = DiskFaults::default();
    let own = faults.clone();
    let broker =
        TestBroker::on(|_| {}, |parts| parts.wrap_disk = Box::new(|disk| Arc::new(FaultyDisk::new(disk, own))));
    let mut client = broker.connect();
    assert_eq!(client.create_topic("out", 1), 0);
    commit(&mut client, "written");
    assert_eq!(story(&broker), ["written"]);
    faults.add(DiskFaultRule::always(Operation::Write, "__transactions-0/", DiskFault::NoSpace));
    commit(&mut client, "waits");
    let place = tempfile::TempDir::new().unwrap();
    let [copy, data] = ["backup", "data"].map(|name| place.path().join(name));
    well(&["backup", text(&copy), "--admin", &broker.admin().to_string()]);
    well(&["restore", text(&copy), text(&data)]);
    let restored = backup::on(&data);
    commit(&mut restored.connect(), "new");
    let at_the_backup = whole(&restored, "out --from 1");
    assert_eq!(ids(&at_the_backup.stdout), ["waits"], "{at_the_backup:?}");
    let beyond = whole(&restored, "out --from 2");
    assert!(beyond.stdout.is_empty() && beyond.stderr == at_the_backup.stderr, "{beyond:?}");
    let after_gap = beyond.stderr.split("--from ").nth(1).unwrap().split(' ').next().unwrap();
    assert_eq!(ids(&whole(&restored, &format!("out --from {after_gap}")).stdout), ["new"]);
}

#[test]
fn whole_transactions_fetch_each_byte_once_from_many_partitions() {
    let (broker, mut client) = with_topics(|_| {});
    assert_eq!(client.create_topic("wide", 40), 0);
    let parts: Vec<(&str, i32)> = (0..40).map(|partition| ("wide", partition)).collect();
    let owner = client.patient_owner("ledger");
    let mut stored = 0;
    for sequence in 0..20 {
        assert_eq!(client.add_partitions("ledger", owner, &parts), [0; 40]);
        for partition in 0..40 {
            let mut batch = Batch::transactional(owner, sequence, 1);
            batch.records[0].1 = Some(vec![b'x'; 1_000]);
            assert_eq!(client.produce("wide", partition, Some("ledger"), &batch).code, 0);
            stored += 1_200;
        }
        client.end_txn_surely("ledger", owner, true);
    }
    let lines = json_lines(&whole(&broker, "wide").stdout);
    assert_eq!(lines.iter().map(|line| line["records"].as_array().unwrap().len()).collect::<Vec<_>>(), [40; 20]);
    let fetched = series(&broker, r#"oncelog_fetched_bytes_total{topic="wide"}"#);
    assert!(fetched > 0.0 && fetched <= f64::from(stored), "{fetched} of {stored}");
}

#[test]
fn entries_wait_while_the_topic_cannot_be_written_and_no_commit_notices_t_632() {
    let faults = DiskFaults::default();
    let own = faults.clone();
    let mut broker =
        TestBroker::on(|_| {}, |parts| parts.wrap_disk = Box::new(|disk| Arc::new(FaultyDisk::new(disk, own))));
    let mut client = broker.connect();
    assert_eq!(client.create_topic("out", 1), 0);
    commit(&mut client, "written");
    assert_eq!(story(&broker), ["written"]);
    faults.add(DiskFaultRule::always(Operation::Write, "__transactions-0/", DiskFault::NoSpace));
    commit(&mut client, "waits");
    assert!(txn(&broker, "history").stderr.contains("the latest transactions are missing"));
    let cut_short = whole(&broker, "out");
    assert!(ids(&cut_short.stdout) == ["written"] && cut_short.code == Some(1), "{cut_short:?}");
    assert!(cut_short.stderr.contains("from number 1 on are missing"), "{cut_short:?}");
    assert!(series(&broker, "oncelog_history_waiting_bytes") > 0.0);
    broker.crash();
    broker.start_again(|_| {});
    assert_eq!(story(&broker), ["written", "waits"]);
    until("no waiting entry", || series(&broker, "oncelog_history_waiting_bytes") == 0.0);
}

#[test]
fn no_client_writes_to_the_history_or_finds_it_without_its_name_t_634() {
    let (mut broker, client) = with_topics(|_| {});
    let mut client = client.named(Some("__admin_client"));
    assert_eq!(client.metadata(Some(&[HISTORY]), true).topics[0].error_code, UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(client.create_topic(HISTORY, 1), INVALID_REQUEST);
    commit(&mut client, "real");
    assert_eq!(story(&broker), ["real"]);
    let owner = client.owner("forger");
    assert_eq!(client.produce(HISTORY, 0, None, &Batch::plain(1)).code, INVALID_TOPIC_EXCEPTION);
    assert_eq!(client.add_partitions("forger", owner, &[(HISTORY, 0)]), [TOPIC_AUTHORIZATION_FAILED]);
    assert_eq!(client.write_markers(owner, true, &[(HISTORY, 0)]), [UNKNOWN_TOPIC_OR_PARTITION]);
    let sent = broker.ask(&format!("POST /v1/topics/{HISTORY}/records"), &crate::console::OWN, "{}");
    assert!((400..500).contains(&sent.status), "{}", sent.status);
    assert_ne!(client.delete_topic(HISTORY), 0);
    assert_eq!(story(&broker), ["real"]);
    assert_eq!(client.metadata(None, false).topics.len(), 2);
    assert!(client.metadata(Some(&[HISTORY]), false).topics[0].is_internal);

    broker.stop();
    broker.reconfigure(|config| config.transactions.history = false);
    broker.start_again(|_| {});
    assert_eq!(broker.connect().delete_topic(HISTORY), 0);
}

#[test]
fn a_users_topic_of_that_name_is_never_taken_over_t_634() {
    let (mut broker, mut client) = with_topics(|config| config.transactions.history = false);
    assert_eq!(client.create_topic(HISTORY, 1), 0);
    broker.stop();
    broker.reconfigure(|config| config.transactions.history = true);
    broker.start_again(|_| {});
    let mut client = broker.connect();
    commit(&mut client, "unseen");
    assert!(txn(&broker, "history").stderr.contains("another topic is named __transactions"));
    assert_eq!(client.produce(HISTORY, 0, None, &Batch::plain(1).values("mine", 1)).code, 0);
    assert_eq!(client.read_all(HISTORY, 0, ReadCommitted), ["mine-0"]);
    assert_eq!(client.metadata(None, false).topics.len(), 3);
    assert_eq!(client.delete_topic(HISTORY), 0);
    commit(&mut client, "seen");
    assert_eq!(story(&broker), ["seen"]);
}

#[test]
fn a_reset_empties_the_history() {
    let (broker, mut client) = with_topics(|config| config.faults.enabled = true);
    commit(&mut client, "written");
    assert_eq!(story(&broker), ["written"]);
    commit(&mut client, "waits");
    well(&["fault", "reset", "--admin", &broker.admin().to_string()]);
    let mut client = broker.connect();
    assert_eq!(client.create_topic("out", 1), 0);
    commit(&mut client, "new");
    assert_eq!(story(&broker), ["new"]);
}

#[test]
fn ids_and_client_names_cannot_steer_a_terminal() {
    let (broker, client) = with_topics(|_| {});
    let mut client = client.named(Some("\u{1b}]0;client\u{7}"));
    process(&mut client, "\u{1b}[2J\nid", 1, true);
    for line in ["history", "history --summary", "show --input in:0:0", "show --record out:0:0", "show --number 0"] {
        let shown = txn(&broker, line).stdout;
        assert!(shown.contains("u{1b}") && !shown.contains(['\u{1b}', '\u{7}']), "{line}: {shown}");
    }
}

#[test]
fn an_answer_about_an_input_says_what_is_not_known() {
    let (broker, mut client) = with_topics(|_| {});
    assert_eq!(client.produce("in", 0, None, &Batch::plain(2)).code, 0);
    let owner = client.patient_owner("upstream");
    assert_eq!(client.add_partitions("upstream", owner, &[("in", 0)]), [0]);
    assert_eq!(client.produce("in", 0, Some("upstream"), &Batch::transactional(owner, 0, 1)).code, 0);
    client.end_txn_surely("upstream", owner, false);
    process(&mut client, "first", 1, true);
    process(&mut client, "second", 4, true);
    let doubt = |offset: i64| broker.get(&format!("history?input=in:0:{offset}"))["items"][0]["doubt"].clone();
    assert_eq!(Value::from([0, 1, 2].map(doubt)), json!(["unknown_start", null, "hidden"]));
    assert!(txn(&broker, "show --input in:0:0").stderr.contains("may not have read this record"));
    assert_eq!(txn(&broker, "show --input in:0:1").stderr, "");
    assert_eq!(client.delete_records(2, HISTORY, 0, 1).0, 0);
    for line in ["show --input in:0:1", "history", "history --summary"] {
        let said = txn(&broker, line);
        assert!(said.stderr.contains("earlier transactions have left it"), "{line}: {said:?}");
    }
}

#[test]
fn a_clock_that_is_set_back_hides_no_records_transaction() {
    let (mut broker, mut client, clock) = with_clock(|_| {});
    assert_eq!(client.create_topic("out", 1), 0);
    commit(&mut client, "before");
    assert_eq!(story(&broker), ["before"]);
    let owner = begin(&mut client, "across");
    clock.set_wall(clock.wall_ms() - 3_600_000);
    client.end_txn_surely("across", owner, true);
    commit(&mut client, "after");
    broker.crash();
    broker.start_again(|parts| parts.clock = clock.clone());
    for (offset, id) in [(0, "before"), (2, "across"), (4, "after")] {
        let found = broker.get(&format!("transaction-of-record?topic=out&partition=0&offset={offset}"));
        assert_eq!(found["entry"]["id"], id);
    }
}

#[test]
fn a_failed_read_is_named_in_the_answer_about_a_transaction() {
    let faults = DiskFaults::default();
    let own = faults.clone();
    let broker =
        TestBroker::on(|_| {}, |parts| parts.wrap_disk = Box::new(|disk| Arc::new(FaultyDisk::new(disk, own))));
    let mut client = broker.connect();
    assert_eq!(client.create_topic("out", 2), 0);
    commit(&mut client, "one");
    assert_eq!(client.produce("out", 1, None, &Batch::plain(1)).code, 0);
    assert_eq!(story(&broker), ["one"]);
    let newest = || broker.get("topics/out")["newest_unix_ms"].clone();
    assert!(broker.get("history/0")["problems"] == json!([]) && newest().is_i64());
    faults.add(DiskFaultRule::always(Operation::Read, "out-0/", DiskFault::Io));
    assert!(txn(&broker, "show --number 0").stdout.contains("out-0 cannot be read"));
    assert_eq!(newest(), Value::Null);
}

#[test]
fn a_group_that_reads_the_history_has_a_lag_and_can_be_reset() {
    let (broker, mut client) = with_topics(|_| {});
    commit(&mut client, "one");
    commit(&mut client, "two");
    assert_eq!(story(&broker), ["one", "two"]);
    let run = |line: &str| {
        let said = ask(broker.address(), line);
        assert_eq!(said.code, Some(0), "{line}: {said:?}");
        said.stdout
    };
    run(&format!("consume {HISTORY} --group audit --max-records 1"));
    let lag = || serde_json::from_str::<Value>(&run("group show audit --json")).unwrap()["offsets"][0]["lag"].clone();
    assert_eq!(lag(), 1);
    run("group reset audit --to-earliest --execute");
    assert_eq!(lag(), 2);
}

#[test]
fn a_page_stays_small_when_its_entries_name_a_deleted_topic() {
    let (broker, mut client) = with_topics(|_| {});
    let topic = "x".repeat(240);
    assert_eq!(client.create_topic(&topic, 200), 0);
    let owner = client.patient_owner("wide");
    for offset in 1..=40 {
        assert_eq!(client.add_offsets("wide", owner, "g"), 0);
        let mut request = txn_offset_commit_request("wide", owner, "g", &Member::default(), (&topic, 0, offset));
        let first = request.topics[0].partitions[0].clone();
        request.topics[0].partitions = (0..200).map(|index| first.clone().with_partition_index(index)).collect();
        assert_eq!(client.call(3, &request).topics[0].partitions[0].error_code, 0);
        client.end_txn_surely("wide", owner, true);
    }
    assert_eq!(client.delete_topic(&topic), 0);
    let page = broker.get("history");
    assert!(page.to_string().len() < 2 << 20 && page["scanned"]["next"].is_string(), "{}", page["scanned"]);
}

#[test]
fn the_commands_name_who_fenced_whom_and_who_moved_an_offset_after_a_restart() {
    let (mut broker, mut client) = with_topics(|_| {});
    assert_eq!(client.produce("in", 0, None, &Batch::plain(3)).code, 0);
    process(&mut client, "worker", 1, true);
    let mut first = broker.connect().named(Some("pod-a"));
    begin(&mut first, "shared");
    broker.connect().named(Some("pod-b")).patient_owner("shared");
    assert_eq!(ask(broker.address(), "group reset g --shift-by 1 --execute").code, Some(0));
    broker.crash();
    broker.start_again(|_| {});
    for line in ["history", "history shared", "show shared"] {
        let shown = txn(&broker, line).stdout;
        let takeover = shown.lines().find_map(|line| line.split_once(" took over from "));
        assert!(takeover.is_some_and(|(by, old)| by.contains("pod-b") && old.contains("pod-a")), "{line}: {shown}");
    }
    let shown = txn(&broker, "show shared").stdout;
    assert!(shown.contains("last abort") && shown.contains("a producer initialized the id again"), "{shown}");
    for (line, is_named) in [("history", true), ("show --input in:0:1", true), ("show --input in:0:2", false)] {
        let shown = txn(&broker, line).stdout;
        assert_eq!(shown.contains("group g moved in-0 from 1 to 2 (reset by 127.0.0.1:"), is_named, "{line}: {shown}");
    }
    assert_eq!(listed(&broker, "history"), ["shared", "worker"], "JSON has only transactions");
    process(&mut broker.connect().named(Some("rewinder")), "back", 0, true);
    let shown = txn(&broker, "show --input in:0:1").stdout;
    assert!(shown.contains("from 2 to 0 (transaction by rewinder"), "{shown}");
}
