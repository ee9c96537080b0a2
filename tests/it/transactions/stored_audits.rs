//! The broker checks a stored rule unasked, and its findings last until they are repaired or accepted.

use serde_json::{Value, json};

use oncelog_config::Config;
use oncelog_engine::group::audits::{AuditCheckpoint, AuditStatus, StoredAudit};

use crate::broker::TestBroker;
use crate::commands::topic_and_group::{ask, told, told_json};
use crate::process::child::{page, until};
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::txn::Member;
use crate::transactions::operators::series;

const RULE: &str = "--match key --inputs orders --results payments --within 0";

fn quick(config: &mut Config) {
    config.groups.audit_interval_ms = 20;
}

/// A broker with the topics of the rule.
fn shop(change: impl FnOnce(&mut Config)) -> (TestBroker, Client) {
    let broker = TestBroker::with(|config| {
        quick(config);
        change(config);
    });
    let mut client = broker.connect();
    assert_eq!(["orders", "payments"].map(|topic| client.create_topic(topic, 1)), [0, 0]);
    (broker, client)
}

fn send(client: &mut Client, topic: &str, keys: &str) -> i64 {
    let records: Vec<_> = keys.split(' ').map(|key| (Some(key.into()), Some(b"{}".to_vec()))).collect();
    let count = i64::try_from(records.len()).unwrap();
    let timestamp = oncelog_clock::Clock::system().wall_ms() - count;
    let appended = client.produce(topic, 0, None, &Batch { records, timestamp, ..Batch::plain(0) });
    assert_eq!(appended.code, 0);
    appended.base_offset + count
}

/// The service passes these orders, and writes these payments.
fn serve(client: &mut Client, orders: &str, payments: &str) {
    let end = send(client, "orders", orders);
    send(client, "payments", payments);
    assert_eq!(client.offset_commit("billing", &Member::default(), "orders", 0, end), 0);
}

pub(crate) fn status(broker: &TestBroker, group: &str) -> Value {
    let settings = told_json(broker, &format!("group settings {group}"));
    let found = settings.as_array().unwrap().iter().find(|it| it["name"] == "audit.status.default");
    found.map_or(Value::Null, |it| serde_json::from_str(it["value"].as_str().unwrap()).unwrap())
}

/// Waits until the status has these fields, and findings at these records.
fn reaches(broker: &TestBroker, fields: &Value, records: &[&str]) {
    until(&format!("the status has {fields} and {records:?}"), || {
        let status = status(broker, "billing");
        let found = status["findings"].as_array().into_iter().flatten().map(|it| it["record"].as_str().unwrap());
        fields.as_object().unwrap().iter().all(|(name, value)| status[name] == *value)
            && found.eq(records.iter().copied())
    });
}

#[test]
fn a_finding_shows_everywhere_and_ends_with_its_result_or_a_note() {
    let (broker, mut client) = shop(|_| {});
    told(&broker, &format!("group audit billing {RULE} --save"));
    reaches(&broker, &json!({"state": "waiting"}), &[]);
    serve(&mut client, "alice bob carol dave", "alice carol carol");
    let records = ["orders:0:1", "orders:0:3", "payments:0:2"];
    reaches(&broker, &json!({"state": "broken", "passed": 4, "missing": 2, "extra": 1}), &records);
    let gauge = |verdict| {
        series(&broker, &format!("oncelog_audit_findings{{group=\"billing\",rule=\"default\",verdict=\"{verdict}\"}}"))
    };
    until("the gauges", || ["missing", "extra"].map(gauge) == [2.0, 1.0]);
    assert!(told(&broker, "group show billing").contains("broken; 4 passed, 2 missing, 1 extra, as at orders:0:1"));
    let exported = page(&broker.admin().to_string(), "/metrics").unwrap() + &told(&broker, "group settings billing");
    assert!(!exported.contains("bob") && !exported.contains("ledger.default"), "{exported}");
    assert!(told(&broker, "trace orders:0:1").contains("billing: no result"));

    let findings = || {
        let said = ask(broker.address(), "group audit billing --json");
        let report: Value = serde_json::from_str(&said.stdout).expect(&said.stderr);
        (
            said.code,
            Vec::from_iter(report["findings"].as_array().unwrap().iter().map(|it| it["id"].to_string())).join(" "),
        )
    };
    assert_eq!(findings(), (Some(1), r#""bob" "dave" "carol""#.to_owned()));
    send(&mut client, "payments", "dave");
    told(&broker, "group audit billing --accept refunded --record payments:0:2");
    reaches(&broker, &json!({"missing": 1, "extra": 0}), &["orders:0:1"]);
    assert_eq!(findings(), (Some(1), r#""bob""#.to_owned()));
    assert!(told(&broker, "group audit billing --accept cancelled").contains("accepted: 1"));
    reaches(&broker, &json!({"state": "holds"}), &[]);
    assert_eq!(findings(), (Some(0), String::new()));

    serve(&mut client, "erin frank", "frank bob");
    reaches(&broker, &json!({"passed": 6, "missing": 1, "extra": 0}), &["orders:0:4"]);
    told(&broker, "group audit billing --forget");
    assert!(!told(&broker, "group settings billing").contains("audit."));
    until("the series end", || !page(&broker.admin().to_string(), "/metrics").unwrap().contains("oncelog_audit_"));
}

#[test]
fn a_ledger_that_cannot_be_read_keeps_the_findings_and_says_so() {
    let (broker, mut client) = shop(|_| {});
    told(&broker, &format!("group audit billing {RULE} --save"));
    serve(&mut client, "alice bob", "alice");
    reaches(&broker, &json!({"state": "broken"}), &["orders:0:1"]);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let inside = &broker.running().broker;
    let (group, configs) = runtime.block_on(inside.audited_groups()).unwrap().remove(0);
    let StoredAudit { name, rule, status, .. } = StoredAudit::all_in(configs.configs()).remove(0);
    let status = json!(AuditStatus { passed: 77, ..status.unwrap() }).to_string();
    let checkpoint = AuditCheckpoint { group, name, rule, status, ledger: "[7]".to_owned() };
    until("the check has met the ledger", || {
        let stored = self::status(&broker, "billing");
        if stored["passed"] != 77 {
            runtime.block_on(inside.store_audit(checkpoint.clone())).unwrap();
        }
        stored["why"].as_str().is_some_and(|why| why.contains("cannot read what it has stored"))
    });
    reaches(&broker, &json!({"state": "broken", "passed": 77}), &["orders:0:1"]);
}

#[test]
fn a_restart_keeps_the_findings_and_needs_no_old_record() {
    let declared = |config: &mut Config| {
        config.group_configs.insert("billing".to_owned(), [("audit.rule.default".to_owned(), RULE.to_owned())].into());
    };
    let (mut broker, mut client) = shop(declared);
    serve(&mut client, "a b c", "a c");
    reaches(&broker, &json!({"passed": 3}), &["orders:0:1"]);
    assert_eq!([("orders", 3), ("payments", 2)].map(|(topic, end)| client.delete_records(2, topic, 0, end).0), [0, 0]);
    broker.stop();
    broker.start_again(|_| {});
    serve(&mut broker.connect(), "d e", "d");
    reaches(&broker, &json!({"passed": 5, "missing": 2, "unchecked": 0}), &["orders:0:1", "orders:0:4"]);
}

#[test]
fn a_rule_on_old_logs_begins_with_the_input_that_arrives() {
    let (broker, mut client) = shop(|_| {});
    serve(&mut client, "a b", "a b c");
    send(&mut client, "orders", "c d");
    assert_eq!(client.delete_records(2, "payments", 0, 3).0, 0);
    told(&broker, &format!("group audit billing {RULE} --save"));
    until("the check begins", || status(&broker, "billing")["since_unix_ms"].is_i64());
    serve(&mut client, "e f", "d e");
    reaches(&broker, &json!({"passed": 4, "missing": 1, "extra": 0}), &["orders:0:5"]);
}

#[test]
fn an_acceptance_of_many_findings_hides_no_later_one_and_ends_with_its_rule() {
    let (broker, mut client) = shop(|_| {});
    told(&broker, &format!("group audit billing {RULE} --save"));
    serve(&mut client, "a", "a");
    let end = send(&mut client, "orders", &Vec::from_iter((0..61).map(|number| number.to_string())).join(" "));
    assert_eq!(client.offset_commit("billing", &Member::default(), "orders", 0, end - 1), 0);
    until("the findings", || status(&broker, "billing")["missing"] == 60);
    told(&broker, "group audit billing --accept cancelled");
    assert_eq!(client.offset_commit("billing", &Member::default(), "orders", 0, end), 0);
    reaches(&broker, &json!({"missing": 1}), &["orders:0:61"]);
    let copies = ask(broker.address(), "group audit billing --missing").stdout;
    assert!(copies.lines().count() == 1 && copies.contains("\"60\""), "{copies}");
    told(&broker, &format!("group audit billing {RULE} --expect some --save"));
    until("the new rule's findings", || status(&broker, "billing")["missing"] == 61);
}

#[test]
fn deleted_records_and_topics_neither_make_a_finding_nor_end_one() {
    let (broker, mut client) = shop(|_| {});
    assert_eq!(client.create_topic("dlq", 1), 0);
    told(&broker, &format!("group audit billing {RULE} --results dlq --save"));
    send(&mut client, "dlq", "b");
    serve(&mut client, "a b c", "a");
    reaches(&broker, &json!({"passed": 3}), &["orders:0:2"]);
    assert_eq!(client.delete_topic("dlq"), 0);
    reaches(&broker, &json!({"why": "there is no topic dlq"}), &["orders:0:2"]);
    let end = send(&mut client, "orders", "d e");
    send(&mut client, "payments", "d e");
    assert_eq!(client.delete_records(2, "orders", 0, end).0, 0);
    reaches(&broker, &json!({"unchecked": 2}), &["orders:0:2"]);
    // An extra result takes longer to prove than those two would.
    serve(&mut client, "f", "f");
    reaches(&broker, &json!({"passed": 4}), &["orders:0:2"]);
    serve(&mut client, "g", "g g");
    reaches(&broker, &json!({"passed": 5}), &["orders:0:2", "payments:0:5"]);
}

#[test]
fn what_cannot_be_counted_is_said() {
    for (rule, state, records) in [
        ("--match order_id --inputs orders --results dlq", "unverified", &["orders:0:1"][..]),
        (
            "--match key --inputs orders --results payments --within 0",
            "unverified",
            &["orders:0:0", "orders:0:1", "payments:0:0"],
        ),
        ("--match key --inputs orders --results payments --expect two", "failing", &[]),
    ] {
        let (broker, mut client) = shop(|_| {});
        assert_eq!(client.alter_keys((32, "billing"), &[("audit.rule.default", 0, Some(rule))]), 0);
        until("the check begins", || !status(&broker, "billing").is_null());
        serve(&mut client, "a b", "x");
        reaches(&broker, &json!({"state": state, "missing": 0}), records);
    }
}

#[test]
fn a_wrong_config_of_an_audit_is_refused() {
    let (_broker, mut client) = shop(|_| {});
    let long = format!("{RULE} --where a={}", "b".repeat(5_000));
    for (key, value) in [
        ("audit.rule.default", "--match key --inputs orders"),
        ("audit.rule.default", "--match key --inputs orders --results-command ls"),
        ("audit.rule.default", "--match 'key --inputs orders --results payments"),
        ("audit.rule.default", &long),
        ("audit.rule.two words", RULE),
        ("audit.accepted.default", r#"{"note": " "}"#),
        ("audit.status.default", "{}"),
        ("audit.ledger.default", "{}"),
    ] {
        assert_eq!(client.alter_keys((32, "billing"), &[(key, 0, Some(value))]), 40, "{key}={value}");
    }
    let codes =
        (0..9).map(|number| client.alter_keys((32, "billing"), &[(&format!("audit.rule.{number}"), 0, Some(RULE))]));
    assert_eq!(Vec::from_iter(codes), [0, 0, 0, 0, 0, 0, 0, 0, 40]);
}
